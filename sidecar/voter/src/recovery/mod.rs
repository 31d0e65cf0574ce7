//! Disaster recovery from the directory of a stopped voter or from a snapshot file. Nothing here
//! runs inside a live voter.
//!
//! - It is offline, under the directory's lock. An admin request would modify a live Raft core, and
//!   could be sent to two survivors at once.
//! - It is atomic. It renames one snapshot into place, with the survivor as the only member.
//!   Entries that are not known to be committed are kept, because the lost voters may have
//!   committed them.
//! - Terms, node ids and stream identities skip ahead, because the lost voters may have assigned
//!   more than the survivor knows.

mod difference;
mod liveness;
mod new_lineage;
mod snapshot_file;
mod survivor;

pub use difference::{Difference, differences};
pub use new_lineage::{Plan, RecoveryError, apply, plan};
pub use snapshot_file::{RestoreTarget, restore};
pub use snapshot_file::{SnapshotSummary, inspect};
pub use survivor::{Survivor, probe, rank};
