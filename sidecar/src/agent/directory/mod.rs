//! The node's own files in its data directory: identity, generation history, and the checks that
//! detect a directory that was restored from a backup or cloned.

pub(crate) mod history;
pub(crate) mod identity;
pub(crate) mod rollback;
pub(crate) mod state_file;
