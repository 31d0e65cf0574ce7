//! Disaster recovery from the directory of a stopped voter or from a snapshot file. Nothing here
//! runs inside a live voter.

mod difference;
mod liveness;
mod new_lineage;
mod snapshot_file;
mod survivor;

pub use difference::{Difference, differences};
pub use new_lineage::{Plan, RecoveryError, apply, apply_with, plan};
pub use snapshot_file::{RestoreTarget, restore};
pub use snapshot_file::{SnapshotSummary, inspect};
pub use survivor::{Survivor, probe, rank};
