//! A [`World`] of real files and this machine's io_uring.

use std::cell::{Cell, RefCell};
use std::fs;
use std::future::Future;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine::error::OpenError;
use palisade_engine::{Engine, EngineConfig, IoChoice};
pub use palisade_test_host::files_below;
use tempfile::TempDir;

use crate::world::{World, small_segments};

/// The time after which a test counts as hung.
pub const TIMEOUT: Duration = Duration::from_secs(30);

const ARENA_BYTES: usize = 8 << 20;

/// A temporary data directory on a real file system.
#[derive(Debug)]
pub struct RealWorld {
    scratch: TempDir,
    directory: RefCell<PathBuf>,
    kills: Cell<u32>,
    io: IoChoice,
}

impl RealWorld {
    /// Creates a directory under `target`, the test's `CARGO_TARGET_TMPDIR`.
    #[must_use]
    pub fn new(target: &str) -> RealWorld {
        RealWorld::with_io(target, IoChoice::Auto)
    }

    /// Like [`RealWorld::new`], with a choice between io_uring and blocking calls.
    #[must_use]
    pub fn with_io(target: &str, io: IoChoice) -> RealWorld {
        let scratch = tempfile::tempdir_in(target).expect("the target directory is writable");
        let directory = RefCell::new(scratch.path().join("data"));
        RealWorld { scratch, directory, kills: Cell::new(0), io }
    }

    /// The current data directory. It changes with each kill.
    #[must_use]
    pub fn directory(&self) -> PathBuf {
        self.directory.borrow().clone()
    }

    /// The settings every real scenario starts from.
    #[must_use]
    pub fn config(directory: &Path) -> EngineConfig {
        let mut config = EngineConfig::new(directory);
        config.shards = 1;
        config.io = IoChoice::Auto;
        config.arena_bytes = ARENA_BYTES;
        config.settings = small_segments();
        config
    }
}

impl World for RealWorld {
    fn open_as(&self, change: impl FnOnce(&mut EngineConfig)) -> Result<Engine, OpenError> {
        let mut config = RealWorld::config(&self.directory());
        config.io = self.io;
        change(&mut config);
        palisade_engine::io::raise_open_files();
        let engine = Engine::open(config)?;
        if self.io == IoChoice::Auto && !engine.report().is_ring {
            crate::skipped("no io_uring here: real scenarios ran on blocking calls");
        }
        Ok(engine)
    }

    fn run<F: Future>(&self, work: F) -> F::Output {
        run_real(work)
    }

    /// A process cannot kill a part of itself. Instead, this copies the files that a killed process
    /// would leave, and uses the copy as the data directory.
    fn kill(&self, engine: Engine) {
        self.kills.set(self.kills.get() + 1);
        let copy = self.scratch.path().join(format!("data-{}", self.kills.get()));
        copy_directory(&self.directory(), &copy);
        drop(engine);
        self.directory.replace(copy);
    }

    fn files(&self) -> Vec<PathBuf> {
        files_below(&self.directory())
    }

    fn read_file(&self, path: &Path) -> Vec<u8> {
        fs::read(path).expect("the file exists")
    }

    fn overwrite(&self, path: &Path, position: u64, bytes: &[u8]) {
        let file = fs::File::options().write(true).open(path).expect("the file exists");
        file.write_all_at(bytes, position).expect("the file is writable");
    }

    fn set_length(&self, path: &Path, length_bytes: u64) {
        let file = fs::File::options().write(true).open(path).expect("the file exists");
        file.set_len(length_bytes).expect("the file can be resized");
    }

    fn create_file(&self, path: &Path, bytes: &[u8]) {
        let directory = path.parent().expect("a file has a directory");
        fs::create_dir_all(directory)
            .and_then(|()| fs::write(path, bytes))
            .expect("it is writable");
    }

    fn remove_tree(&self, path: &Path) {
        fs::remove_dir_all(path).expect("the directory exists");
    }
}

/// Runs a future on this thread, and panics on a timeout.
pub fn run_real<F: Future>(work: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.expect("the runtime starts");
    runtime.block_on(async {
        tokio::time::timeout(TIMEOUT, work).await.expect("the future completes before the timeout")
    })
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir(to).expect("the scratch directory is writable");
    for entry in Vec::from_iter(fs::read_dir(from).expect("the directory exists")) {
        let entry = entry.expect("the directory can be listed");
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy_directory(&from, &to);
        } else if from.extension().is_some_and(|it| it == "end") {
            // A commit in the background may have renamed the table's end mark since the listing.
            fs::write(&to, []).expect("the scratch directory is writable");
        } else {
            fs::copy(&from, &to).expect("the file can be copied");
        }
    }
}
