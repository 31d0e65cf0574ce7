//! The fallback without io_uring: blocking system calls on a few helper threads, and tokio's
//! sockets.

mod disk;
mod runtime;
mod transport;

pub use disk::{BlockingDisk, BlockingFile};
pub use runtime::BlockingRuntime;
pub use transport::{TokioConnection, TokioListener, TokioTransport};
