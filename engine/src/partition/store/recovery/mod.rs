//! Opening a partition after a clean close or a crash.

pub(crate) mod find_end;
pub(crate) mod open;
pub(crate) mod preopen;
pub(crate) mod rebuild_header;
pub(crate) mod recover;
pub(crate) mod reopen;
pub(crate) mod replay_journal;
pub(crate) mod restore;
pub(crate) mod rewrite_tail;
pub(crate) mod spare_segment;
