//! The engine's disk, transport, runtime and clock: on io_uring and on blocking calls.
//! This is the only crate with `unsafe` code.
//!
//! This crate is a part of `palisade-engine`, and has no stable API of its own.
#![deny(unsafe_code)]

pub mod admission_clock;
mod any_disk;
mod any_file;
pub mod arena;
mod block_device;
#[doc(hidden)]
pub mod blocking;
mod byte_stream;
pub mod clock;
#[cfg(any(test, feature = "conformance"))]
pub mod conformance;
#[doc(hidden)]
pub mod cores;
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
#[doc(hidden)]
mod map;
#[doc(hidden)]
pub mod memory_limit;
mod mount_options;
#[doc(hidden)]
pub mod prefetch;
#[doc(hidden)]
pub mod probe;
#[doc(hidden)]
mod regular;
#[expect(unsafe_code, reason = "operations whose buffers the kernel uses until they complete")]
#[doc(hidden)]
pub mod ring;
mod running_syncs;
pub mod runtime;
#[cfg(test)]
mod runtime_tests;
mod sockets;
mod syncfs;
mod system_clock;
mod tasks;
pub mod tls;
pub mod transport;
mod unflushed_syncs;
#[doc(hidden)]
pub mod zeros;

pub use any_disk::AnyDisk;
pub use any_file::AnyFile;
pub use byte_stream::ByteStream;
#[doc(inline)]
pub use environment::{Environment, ShardMain, StartError, ThreadOptions};
pub use failed_syncs::FailedSyncs;
pub use file_system::{StorageFinding, probe_storage};
pub use map::FileMap;
pub use regular::open_regular;
pub use system_clock::SystemClock;
pub use unflushed_syncs::UnflushedSyncs;
