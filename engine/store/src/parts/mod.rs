//! The lowest layer of the store: files, memory and the device. It knows no log and no job.

pub(crate) mod device;
pub(crate) mod files;
pub(crate) mod journal;
pub(crate) mod memory;
pub(crate) mod pack;
pub(crate) mod segment;
pub(crate) mod table;
