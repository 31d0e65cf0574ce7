//! The directory of a local cluster. It must be empty, so that nothing of the user's is touched.

use std::path::{Path, PathBuf};

use anyhow::Context;
use palisade_process::outcome::Refusal;

/// The directory for all files: either the user's, or a temporary one.
#[derive(Debug)]
pub enum Scratch {
    Given(PathBuf),
    Temporary(tempfile::TempDir),
}

impl Scratch {
    pub fn new(command: &str, given: Option<&Path>) -> anyhow::Result<Scratch> {
        if let Some(path) = given {
            std::fs::create_dir_all(path)
                .with_context(|| format!("creating {}", path.display()))?;
            let mut entries =
                std::fs::read_dir(path).with_context(|| format!("listing {}", path.display()))?;
            // The root of a new file system has `lost+found`.
            if entries.any(|entry| !entry.is_ok_and(|it| it.file_name() == "lost+found")) {
                let text = format!(
                    "{} is not empty: {command} needs a new cluster; choose another directory",
                    path.display()
                );
                anyhow::bail!(Refusal(text));
            }
            return Ok(Scratch::Given(path.to_owned()));
        }
        // /tmp may be in memory, which would inflate the results. Use the disk of the build or of
        // the current directory.
        let beside = ["target", "."].into_iter().map(Path::new).find(|path| path.is_dir());
        let parent = beside.context("no directory to work in; choose one with --data-dir")?;
        tempfile::Builder::new()
            .prefix(&format!("{command}-"))
            .tempdir_in(parent)
            .map(Scratch::Temporary)
            .with_context(|| {
                format!("creating a directory in {}; choose one with --data-dir", parent.display())
            })
    }

    /// Keeps a temporary directory, and returns the path.
    pub fn keep(self) -> PathBuf {
        match self {
            Scratch::Given(path) => path,
            Scratch::Temporary(directory) => directory.keep(),
        }
    }

    pub fn path(&self) -> &Path {
        match self {
            Scratch::Given(path) => path,
            Scratch::Temporary(directory) => directory.path(),
        }
    }
}
