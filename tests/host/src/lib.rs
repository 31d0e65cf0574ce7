//! What tests need from the real machine and their environment. This crate must not depend on
//! Palisade.
#![expect(clippy::missing_panics_doc, reason = "a harness fails its test by panicking")]

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

pub mod mounted;
pub mod sweep;

/// Reports that this machine cannot run a test, or a part of one. `.ci/run` prints the reasons.
pub fn skipped(reason: &str) {
    eprintln!("skipped: {reason}");
    if let Some(path) = std::env::var_os("PALISADE_SKIPS") {
        let file = fs::File::options().create(true).append(true).open(path);
        file.and_then(|mut file| writeln!(file, "{reason}")).expect("the skips file is writable");
    }
}

/// Lists every file under `directory`, sorted by path.
#[must_use]
pub fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut visit = vec![directory.to_path_buf()];
    while let Some(directory) = visit.pop() {
        for entry in fs::read_dir(&directory).expect("the directory exists") {
            let path = entry.expect("the directory can be listed").path();
            if path.is_dir() { visit.push(path) } else { files.push(path) }
        }
    }
    files.sort();
    files
}
