//! The halt state: a voter stops voting permanently if its directory contradicts the cluster's
//! history.
//!
//! The reason is stored as text in the file `halted`, so that the voter stays halted after a
//! restart.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::task::spawn_blocking;

use super::directory::{DirectoryError, replace_file};

/// A handle to the halt state. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Halt {
    path: Arc<PathBuf>,
    reason: Arc<OnceLock<String>>,
}

impl Halt {
    /// Reads the file, if there is one.
    pub(super) fn open(path: PathBuf) -> Result<Halt, DirectoryError> {
        let reason = match host::files().read(&path) {
            Ok(bytes) => OnceLock::from(String::from_utf8_lossy(&bytes).trim().to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => OnceLock::new(),
            Err(source) => return Err(DirectoryError::Io { path, source }),
        };
        Ok(Halt { path: Arc::new(path), reason: Arc::new(reason) })
    }

    /// Returns the reason if the voter has halted.
    pub(crate) fn reason(&self) -> Option<&str> {
        self.reason.get().map(String::as_str)
    }

    /// Halts the voter at once, then persists the reason. Only the first reason is kept.
    pub(crate) async fn begin(&self, reason: String) -> io::Result<()> {
        let path = Arc::clone(&self.path);
        let text = format!("{reason}\n");
        if self.reason.set(reason).is_err() {
            return Ok(());
        }
        spawn_blocking(move || replace_file(&path, text.as_bytes()).map(drop)).await?
    }

    /// Removes the file, when a recovery starts a new lineage from this directory.
    pub(super) fn clear(self) -> Result<(), DirectoryError> {
        if self.reason().is_none() {
            return Ok(());
        }
        let directory = self.path.parent().expect("a file has a parent directory");
        let removed =
            host::files().remove(&self.path).and_then(|()| host::files().sync_directory(directory));
        removed.map_err(|source| DirectoryError::Io { path: self.path.to_path_buf(), source })
    }
}
