//! Applies the metadata leader's decisions (grants, revocations, promises, deletions) to the
//! engine, and reports the results and the state of local replicas back.

pub(crate) mod apply;
pub(crate) mod apply_loop;
pub(crate) mod deleted_streams;
pub(crate) mod deletions;
pub(crate) mod failed_replicas;
mod inbox;
pub(crate) mod inventory;
pub(crate) mod learners;
pub(crate) mod promises;
pub(crate) mod reopener;
pub(crate) mod reports;
pub(crate) mod restoring;
pub(crate) mod state;
pub(crate) mod stray_replicas;
pub(crate) mod watchdog;
