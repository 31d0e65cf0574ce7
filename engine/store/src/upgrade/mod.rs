//! Reads the files of release 0.1.0 that the table has replaced, and imports them. Nothing writes
//! such files any more.

pub(crate) mod checkpoint_file;
pub(crate) mod promise_batches;
pub(crate) mod replica_lists;
pub(crate) mod rows;
