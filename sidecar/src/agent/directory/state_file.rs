//! Small files that are replaced atomically: write a temporary file, fsync it, rename it, and fsync
//! the directory.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | magic number of the file type |
//! | 4 | CRC-32 of the rest |
//! | rest | payload |

use std::io;
use std::path::Path;

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::{Exchange, Mode};
use serde::Serialize;
use serde::de::DeserializeOwned;

const HEAD_BYTES: usize = 12;

/// Replaces the file atomically. After an error, the file has either its old or its new content.
///
/// The old file becomes the next temporary file, and the first call creates a spare one. Later
/// calls therefore need no free disk space, unless the content grows.
pub(crate) fn replace(path: &Path, magic: &[u8; 8], content: &[u8]) -> io::Result<()> {
    replace_as(Mode::Update, path, magic, content)
}

/// Like [`replace`], for a file that only its owner may read.
pub(crate) fn replace_private(path: &Path, magic: &[u8; 8], content: &[u8]) -> io::Result<()> {
    replace_as(Mode::UpdatePrivate, path, magic, content)
}

fn replace_as(mode: Mode, path: &Path, magic: &[u8; 8], content: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let files = host::files();
    let temporary = path.with_extension("new");
    let bytes = [&magic[..], &crc32fast::hash(content).to_le_bytes(), content].concat();
    let write_temporary = || {
        let file = files.open(&temporary, mode)?;
        file.write(&bytes, 0)?;
        file.set_length(bytes.len() as u64)?;
        file.sync_all()
    };
    write_temporary()?;
    if files.exchange(&temporary, path)? == Exchange::NoTarget
        && let Err(error) = write_temporary()
        // The replacement has succeeded, even if the disk has no room for the spare.
        && !matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    {
        return Err(error);
    }
    files.sync_directory(directory)
}

/// Reads a file whose payload is a `version` byte and a value. Returns `None` if it does not exist.
pub(crate) fn load<T: DeserializeOwned>(
    path: &Path,
    magic: &[u8; 8],
    version: u8,
) -> io::Result<Option<T>> {
    let bytes = match host::files().read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let payload = content(magic, &bytes).ok_or_else(|| io::Error::other("the file is damaged"))?;
    decode(version, payload).map(Some)
}

/// Returns the payload for a value.
pub(crate) fn encode(version: u8, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, vec![version]).expect("every state can be encoded")
}

/// Decodes the output of [`encode`].
pub(crate) fn decode<T: DeserializeOwned>(version: u8, payload: &[u8]) -> io::Result<T> {
    match payload.split_first() {
        Some((found, value)) if *found == version => match postcard::take_from_bytes(value) {
            Ok((value, [])) => Ok(value),
            Ok(_) => Err(io::Error::other("the file goes on after its content")),
            Err(error) => Err(io::Error::other(error)),
        },
        Some((found, _)) => {
            Err(io::Error::other(format!("it has version {found}; this program reads {version}")))
        }
        None => Err(io::Error::other("the file is empty")),
    }
}

/// Returns the payload of a file's bytes, or `None` if the magic number or the checksum is wrong.
pub(crate) fn content<'b>(magic: &[u8; 8], bytes: &'b [u8]) -> Option<&'b [u8]> {
    let (head, content) = bytes.split_at_checked(HEAD_BYTES)?;
    let crc = crc32fast::hash(content).to_le_bytes();
    (head[..8] == magic[..] && head[8..] == crc).then_some(content)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    const MAGIC: &[u8; 8] = b"PALTEST1";

    #[test]
    fn second_replacement_uses_a_spare_file_that_is_as_private_as_the_first() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        assert_eq!(load::<u8>(&path, MAGIC, 1).unwrap(), None);
        replace_private(&path, MAGIC, &[1, 7]).unwrap();
        let first = path.metadata().unwrap();
        let spare = path.with_extension("new").metadata().unwrap();

        replace_private(&path, MAGIC, &[1, 8]).unwrap();

        assert_eq!((spare.len(), spare.mode() & 0o077), (first.len(), 0));
        assert_eq!(path.metadata().unwrap().ino(), spare.ino());
        assert_eq!(load::<u8>(&path, MAGIC, 1).unwrap(), Some(8));
    }
}
