//! Temporary directories for benchmarks, on the disk that is measured.

use std::path::{Path, PathBuf};

use rustix::fs::{Advice, fadvise};

/// The directory of one benchmark. It is removed when dropped.
#[derive(Debug)]
pub struct Scratch {
    directory: tempfile::TempDir,
}

impl Scratch {
    /// Creates a directory in `parent`, or in `PALISADE_BENCH_DIR` if that is set. Benchmarks pass
    /// `env!("CARGO_TARGET_TMPDIR")`, which is under the target directory and not on the system's
    /// tmpfs.
    ///
    /// # Panics
    ///
    /// If the directory cannot be created.
    #[must_use]
    pub fn new(parent: &str) -> Scratch {
        let parent = std::env::var_os("PALISADE_BENCH_DIR").unwrap_or_else(|| parent.into());
        let directory =
            tempfile::Builder::new().prefix("palisade-bench-").tempdir_in(&parent).unwrap_or_else(
                |error| panic!("no scratch directory in {}: {error}", parent.display()),
            );
        Scratch { directory }
    }

    /// Returns the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the path of `name` in it.
    #[must_use]
    pub fn join(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}

/// Lists the files below `directory` with their lengths, in the order of their paths.
///
/// # Panics
///
/// If a directory cannot be read.
#[must_use]
pub fn files_below(directory: &Path) -> Vec<(PathBuf, u64)> {
    let entries = walkdir::WalkDir::new(directory).sort_by_file_name().into_iter();
    let file_of = |entry: walkdir::Result<walkdir::DirEntry>| {
        let entry = entry.expect("a directory of this bench");
        let metadata = entry.metadata().ok().filter(|metadata| !metadata.is_dir())?;
        Some((entry.into_path(), metadata.len()))
    };
    entries.filter_map(file_of).collect()
}

/// Evicts the files below `directory` that match `is_selected` from the page cache, so that the
/// next read goes to the device. Dirty pages stay.
///
/// # Panics
///
/// If a file cannot be opened.
pub fn drop_pages(directory: &Path, is_selected: impl Fn(&Path) -> bool) {
    for (path, _) in files_below(directory).iter().filter(|(path, _)| is_selected(path)) {
        let file = std::fs::File::open(path).expect("a file of this bench");
        fadvise(&file, 0, None, Advice::DontNeed).expect("a file has pages");
    }
}

/// Copies a directory tree, which gives a crash image if the log is open. The copy is synced and
/// evicted from the page cache.
///
/// # Panics
///
/// If a file cannot be copied.
pub fn copy_directory(from: &Path, to: &Path) {
    for (path, _) in files_below(from) {
        let target = to.join(path.strip_prefix(from).expect("listed below it"));
        let parent = target.parent().expect("a file has a directory");
        std::fs::create_dir_all(parent).expect("a directory for the copy");
        std::fs::copy(&path, &target).expect("a copy of a file of this bench");
    }
    let copy = std::fs::File::open(to).expect("a directory that was just made");
    rustix::fs::syncfs(&copy).expect("a file system is synced");
    drop_pages(to, |_| true);
}
