//! Opening a partition after a clean close or a crash.

pub(crate) mod create;
pub(crate) mod error;
pub(crate) mod find_end;
pub(crate) mod found;
pub(crate) mod open;
pub(crate) mod open_table;
pub(crate) mod rebuild_header;
pub(crate) mod recover;
pub(crate) mod recover_packed;
pub(crate) mod recoverer;
pub(crate) mod reopen;
pub(crate) mod replay_journal;
pub(crate) mod rewrite_tail;
pub(crate) mod spare_segment;
