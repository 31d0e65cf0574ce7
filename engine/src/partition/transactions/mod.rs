//! A log's part in transactions (`PROTOCOL.md`, "Transactions"). The sequencer's table decides; the
//! workflows here keep that table durable, complete after a crash, and at hand for reads.

mod aborted;
mod participant;
mod replay;

pub(crate) use aborted::{AbortSearch, ListCache};
pub use participant::OpenTransaction;
pub(crate) use participant::as_append_error;
pub(crate) use participant::{DueList, JoinedLog};
pub(crate) use replay::{REPLAY_RETRY_AFTER, Replayer};
