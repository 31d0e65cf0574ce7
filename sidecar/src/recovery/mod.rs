//! Disaster recovery after a majority of the voters is permanently lost.
//!
//! Use [`probe`] and [`rank`] to find the best surviving voter, [`plan`] to see what a recovery
//! would lose, and [`apply`] to start a new lineage from that voter. Without a survivor,
//! [`restore`] starts one from a snapshot file.
//!
//! These functions work on the directories of stopped voters and on snapshot files, never inside a
//! running voter. `docs/PROTOCOL.md#membership` explains the design.

mod difference;
mod liveness;
mod new_lineage;
mod snapshot_file;
mod survivor;

// The hidden items expose the metadata's internal types, for the command line.
#[doc(hidden)]
pub use difference::{Difference, differences};
pub use new_lineage::{Plan, RecoveryError, apply, apply_with, plan};
pub use snapshot_file::{RestoreTarget, restore};
#[doc(hidden)]
pub use snapshot_file::{SnapshotSummary, inspect};
pub use survivor::{Survivor, probe, rank};
