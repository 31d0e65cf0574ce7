//! Opening a partition after a clean close or a crash.

mod create;
pub(crate) mod find_end;
pub(crate) mod found;
pub(crate) mod open;
mod open_table;
pub(crate) mod rebuild_header;
pub(crate) mod recover;
mod recover_packed;
pub(crate) mod reopen;
pub(crate) mod replay_journal;

pub(crate) mod rewrite_tail;
pub(crate) mod spare_segment;
