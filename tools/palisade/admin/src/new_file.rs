//! Writes a key, a certificate or a token durably, and never leaves a part of one.

use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use anyhow::Context;
use palisade_process::outcome::Refusal;
use tempfile::NamedTempFile;

/// The file modes of a secret and of a certificate.
pub(crate) const SECRET: u32 = 0o600;
pub(crate) const PUBLIC: u32 = 0o644;

/// A complete, synced file under a temporary name. Dropping it removes the file.
pub(crate) struct NewFile<'p> {
    path: &'p Path,
    file: NamedTempFile,
}

impl<'p> NewFile<'p> {
    /// Writes `text` to a temporary file beside `path`.
    pub(crate) fn prepare(path: &'p Path, text: &str, mode: u32) -> anyhow::Result<Self> {
        let write = || {
            let mut file = NamedTempFile::new_in(directory_of(path))?;
            file.as_file().set_permissions(Permissions::from_mode(mode))?;
            file.write_all(text.as_bytes())?;
            file.as_file().sync_all()?;
            io::Result::Ok(NewFile { path, file })
        };
        write().with_context(|| format!("writing {}", path.display()))
    }

    /// Takes the owner, group and mode of the existing file, if there is one. Otherwise a service
    /// could no longer read a file that root has replaced.
    pub(crate) fn inherit_access(&self) -> anyhow::Result<()> {
        let inherit = || {
            let old = match self.path.metadata() {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
                old => old?,
            };
            let file = self.file.as_file();
            // After `chown USER`, a file has a group that its owner is not allowed to set.
            let group_matters = (old.mode() >> 3) & 0o7 != old.mode() & 0o7;
            match fchown(file, Some(old.uid()), Some(old.gid())) {
                Err(_) if !group_matters => fchown(file, Some(old.uid()), None),
                changed => changed,
            }?;
            file.set_permissions(Permissions::from_mode(old.mode() & 0o777))?;
            file.sync_all()
        };
        let path = self.path.display();
        inherit().with_context(|| format!("keeping the owner and group of {path} may need root"))
    }

    /// Gives the file its name. An existing file is a refusal, unless `replaces` is set.
    pub(crate) fn publish(self, replaces: bool) -> anyhow::Result<()> {
        let NewFile { path, file } = self;
        let publish = || {
            if replaces { file.persist(path) } else { file.persist_noclobber(path) }?;
            File::open(directory_of(path))?.sync_all()
        };
        match publish() {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                Err(exists(path, "choose another file").into())
            }
            published => published.with_context(|| format!("writing {}", path.display())),
        }
    }
}

/// Returns the refusal to overwrite a file.
pub(crate) fn exists(path: &Path, advice: &str) -> Refusal {
    Refusal(format!("{} exists already; {advice}", path.display()))
}

pub(crate) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."))
}
