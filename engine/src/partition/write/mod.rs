//! The append path above the store: admission, offset assignment and acknowledgement.

pub(crate) mod acknowledge;
pub(crate) mod admission;
pub(crate) mod append;
pub(crate) mod append_reply;
pub(crate) mod batch;
pub(crate) mod pipeline;
pub(crate) mod reservation;
mod sync;
