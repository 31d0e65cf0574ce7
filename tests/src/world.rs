//! The interface through which a scenario uses a simulated or real machine.

use std::future::Future;
use std::path::{Path, PathBuf};

use palisade_engine::error::OpenError;
use palisade_engine::{Engine, EngineConfig, Partition, PartitionName, PartitionSettings};

/// A machine with one data directory.
pub trait World {
    /// Opens the engine with a configuration that `change` has adjusted.
    ///
    /// # Errors
    ///
    /// As [`Engine::open`].
    fn open_as(&self, change: impl FnOnce(&mut EngineConfig)) -> Result<Engine, OpenError>;

    /// Runs a future to completion, and panics on a timeout.
    fn run<F: Future>(&self, work: F) -> F::Output;

    /// Kills the process of `engine` without a shutdown. Every acknowledged write has been written.
    fn kill(&self, engine: Engine);

    /// Lists every file of the data directory, sorted by path.
    fn files(&self) -> Vec<PathBuf>;

    /// The bytes of a file.
    fn read_file(&self, path: &Path) -> Vec<u8>;

    /// Overwrites bytes of a file, bypassing the engine.
    fn overwrite(&self, path: &Path, position: u64, bytes: &[u8]);

    /// Truncates or extends a file, bypassing the engine.
    fn set_length(&self, path: &Path, length_bytes: u64);

    /// Durably creates a file and its directories, bypassing the engine.
    fn create_file(&self, path: &Path, bytes: &[u8]);

    /// Removes a directory with all its content, bypassing the engine.
    fn remove_tree(&self, path: &Path);

    /// Opens the engine, and panics if that fails.
    fn open(&self) -> Engine {
        self.open_as(|_| {}).expect("the engine opens")
    }

    /// Opens the partition `s/0`, which every scenario uses.
    fn partition(&self, engine: &Engine) -> Partition {
        self.run(engine.open_partition(&name("s/0"))).expect("the partition opens")
    }

    /// Flips bits in one byte of a file, bypassing the engine.
    fn flip(&self, path: &Path, position: u64, mask: u8) {
        let at = usize::try_from(position).expect("test files are small");
        let byte = self.read_file(path)[at];
        self.overwrite(path, position, &[byte ^ mask]);
    }

    /// Closes the engine cleanly.
    fn close(&self, engine: Engine) {
        let report = self.run(engine.close()).expect("the engine closes");
        assert_eq!(report.unclean, Vec::new(), "partitions that could not be marked clean");
    }
}

/// Parses a partition name.
#[must_use]
pub fn name(text: &str) -> PartitionName {
    text.parse().expect("tests use valid names")
}

/// Segments small enough that a few appends fill one.
#[must_use]
pub fn small_segments() -> PartitionSettings {
    PartitionSettings {
        first_segment_bytes: 64 << 10,
        segment_bytes: 256 << 10,
        ..PartitionSettings::default()
    }
}
