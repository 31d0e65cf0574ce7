//! The io_uring implementations. A shard's disk, sockets and tasks share one ring.
//!
//! This is the only module that names tokio-uring. An operation owns every buffer that it passes to
//! the kernel.

mod disk;
mod operation;
mod outgoing;
mod registration;
mod retries;
mod runtime;
mod transport;

#[cfg(test)]
pub(super) use disk::Caching;
pub use disk::{RingDisk, RingFile};
pub(super) use operation::RingTurn;
pub use runtime::RingRuntime;
pub use transport::{RingConnection, RingListener, RingTransport};
