//! Disaster recovery after a majority of the voters is permanently lost.
//!
//! Use [`probe`] and [`rank`] to find the best surviving voter, [`plan`] to see what a recovery
//! would lose, and [`apply`] to start a new lineage from that voter. Without a survivor,
//! [`restore`] starts one from a snapshot file.
//!
//! These functions work on the directories of stopped voters and on snapshot files, never inside a
//! running voter. `docs/PROTOCOL.md#membership` explains the design.

#[doc(inline)]
pub use palisade_sidecar_voter::recovery::{
    Plan, RecoveryError, RestoreTarget, Survivor, apply, plan, probe, rank, restore,
};

// The hidden items expose the metadata's internal types, for the command line.
#[doc(hidden)]
pub use palisade_sidecar_voter::recovery::{Difference, SnapshotSummary, differences, inspect};
