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
//! No tokio-uring type appears in a public signature.

#[doc(inline)]
pub use palisade_engine_io::{
    ByteStream, Environment, FailedSyncs, ShardMain, StartError, StorageFinding, SystemClock,
    ThreadOptions, UnflushedSyncs, arena, clock, disk, probe_storage, runtime, tls, transport,
};

#[doc(inline)]
pub use palisade_engine_io::probe::raise_open_files;

#[doc(inline)]
pub use crate::handles::LockedFile;
#[doc(inline)]
pub use crate::shard::as_other_thread;
