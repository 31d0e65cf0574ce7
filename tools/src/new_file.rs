//! Writes a key, a certificate or a token durably, and never leaves a part of one.

use std::fs::{File, Permissions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Context;

use crate::outcome::Refusal;

/// The file modes of a secret and of a certificate.
pub(crate) const SECRET: u32 = 0o600;
pub(crate) const PUBLIC: u32 = 0o644;

/// Writes `text` to `path`. An existing file is a refusal, unless `replaces` is set.
pub(crate) fn write(path: &Path, text: &str, mode: u32, replaces: bool) -> anyhow::Result<()> {
    let directory = path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
    let write = || {
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.as_file().set_permissions(Permissions::from_mode(mode))?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        if replaces { file.persist(path) } else { file.persist_noclobber(path) }?;
        File::open(directory)?.sync_all()
    };
    match write() {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(exists(path, "").into()),
        written => written.with_context(|| format!("writing {}", path.display())),
    }
}

/// Returns the refusal to overwrite a file.
pub(crate) fn exists(path: &Path, advice: &str) -> Refusal {
    Refusal(format!("{} exists already{advice}", path.display()))
}
