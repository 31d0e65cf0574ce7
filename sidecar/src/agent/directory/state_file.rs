//! Small files that are replaced atomically: write a temporary file, fsync it, rename it, and fsync
//! the directory.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | magic number of the file type |
//! | 4 | CRC-32 of the rest |
//! | rest | payload |

use std::io;
use std::path::{Path, PathBuf};

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::Mode;

const HEAD_BYTES: usize = 12;

/// Replaces the file atomically. After an error, the file has either its old or its new content.
///
/// The old file becomes the next temporary file. Once both files exist, replacing needs no free
/// disk space.
pub(crate) fn replace(path: &Path, magic: &[u8; 8], content: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let files = host::files();
    let aside = temporary(path);
    let bytes = [&magic[..], &crc32fast::hash(content).to_le_bytes(), content].concat();
    let file = files.open(&aside, Mode::Update)?;
    file.write(&bytes, 0)?;
    file.set_length(bytes.len() as u64)?;
    file.sync_all()?;
    files.exchange(&aside, path)?;
    files.sync_directory(directory)
}

/// Returns the file that [`replace`] writes before it renames.
pub(crate) fn temporary(path: &Path) -> PathBuf {
    path.with_extension("new")
}

/// Returns the payload of a file's bytes, or `None` if the magic number or the checksum is wrong.
pub(crate) fn content<'b>(magic: &[u8; 8], bytes: &'b [u8]) -> Option<&'b [u8]> {
    let (head, content) = bytes.split_at_checked(HEAD_BYTES)?;
    let crc = crc32fast::hash(content).to_le_bytes();
    (head[..8] == magic[..] && head[8..] == crc).then_some(content)
}
