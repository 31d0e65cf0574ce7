//! The layout of the data directory, and the helpers that open, sync and remove its files.

pub(crate) mod budget;
pub(crate) mod cleaner;
pub(crate) mod descriptor_queue;
pub(crate) mod disk_account;
pub(crate) mod error;
pub(crate) mod file_io;
pub(crate) mod layout;
pub(crate) mod listing;
pub(crate) mod parent_syncs;
pub(crate) mod resource_wait;
pub(crate) mod shared_sync;
pub(crate) mod streams;
mod wait_queue;
