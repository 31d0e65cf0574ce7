//! Advanced: the interfaces between the engine and the machine.
//!
//! Most applications do not need this module, because [`Engine::open`](crate::Engine::open) sets up
//! the I/O. Use it to supply your own clock or disk, or to run your own code on a shard's thread.
//!
//! The engine reaches the machine through four traits, called seams. Each has real implementations
//! (io_uring, or blocking calls) and a deterministic simulated one.
//!
//! | seam | provides |
//! |---|---|
//! | [`disk::Disk`] | files, directories and syncs, with buffers from an [`arena::Arena`] |
//! | [`transport::Transport`] | connections that carry frames, or a [`ByteStream`] |
//! | [`runtime::Runtime`] | single-threaded tasks and timers |
//! | [`clock::Clock`] | lease clocks and wall time |
//!
//! An [`Environment`] bundles the four for one thread, and a [`ShardMain`] runs on it.
//!
//! This is the only module with `unsafe` code. No tokio-uring type appears in a public signature.

mod any_disk;
mod any_file;
pub mod arena;
#[doc(hidden)]
pub mod blocking;
mod byte_stream;
pub mod clock;
#[doc(hidden)]
pub mod conformance;
pub(crate) mod cores;
pub mod disk;
mod disk_calls;
#[doc(hidden)]
pub mod environment;
#[expect(unsafe_code, reason = "the FIEMAP ioctl has no safe wrapper")]
mod extents;
mod failed_syncs;
mod file_system;
mod frame;
mod in_flight;
mod interrupts;
#[expect(unsafe_code, reason = "a memory map of an immutable file")]
mod map;
pub(crate) mod memory_limit;
pub(crate) mod prefetch;
#[doc(hidden)]
pub mod probe;
mod regular;
#[expect(unsafe_code, reason = "operations whose buffers the kernel uses until they complete")]
#[doc(hidden)]
pub mod ring;
pub mod runtime;
#[cfg(test)]
mod runtime_tests;
#[doc(hidden)]
pub mod simulated;
mod sockets;
mod syncfs;
mod system_clock;
mod tasks;
pub mod tls;
pub mod transport;
pub(crate) mod zeros;

pub(crate) use any_disk::AnyDisk;
pub(crate) use any_file::AnyFile;
pub use byte_stream::ByteStream;
#[doc(inline)]
pub use environment::{Environment, ShardMain, StartError, ThreadOptions};
pub use failed_syncs::FailedSyncs;
pub use file_system::{StorageFinding, probe_storage};
pub(crate) use map::FileMap;
pub(crate) use regular::open_regular;
pub use system_clock::SystemClock;
