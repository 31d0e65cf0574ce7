//! The io_uring implementations. A shard's disk, sockets and tasks share one ring.
//!
//! This is the only module that names tokio-uring. An operation owns every buffer that it passes to
//! the kernel.
//!
//! The engine submits raw ring entries. tokio-uring's own files cannot write from registered memory
//! with `RWF_DSYNC`, and would cost a copy and a sync per group. The ring's runtime keeps buffers
//! alive until their operations complete.
//!
//! Files are not registered, because tokio-uring hides its ring's descriptor, and `DEFER_TASKRUN`
//! hangs it. A second, bare ring could have both, but its completions would reach the runtime
//! through an eventfd, which cancels the gain. A single write pays for the sleep in epoll and the
//! task's wake-up, and only a runtime that waits on its own ring would remove those.

mod disk;
mod operation;
mod outgoing;
mod registration;
mod resubmitter;
mod retries;
mod runtime;
mod submission_queue;
mod transport;

#[cfg(test)]
pub(super) use disk::Caching;
pub use disk::{RingDisk, RingFile};
pub(super) use operation::RingTurn;
pub use runtime::RingRuntime;
pub use transport::{RingConnection, RingListener, RingTransport};
