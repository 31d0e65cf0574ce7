//! Small files that are replaced atomically: write a temporary file, fsync it, rename it, and fsync
//! the directory.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | magic number of the file type |
//! | 4 | CRC-32 of the rest |
//! | rest | payload |

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

const HEAD_BYTES: usize = 12;

/// Replaces the file atomically. After an error, the file has either its old or its new content.
///
/// The old file becomes the next temporary file. Once both files exist, replacing needs no free
/// disk space.
pub(crate) fn replace(path: &Path, magic: &[u8; 8], content: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let aside = temporary(path);
    let mut file = File::options().write(true).create(true).truncate(false).open(&aside)?;
    file.write_all(magic)?;
    file.write_all(&crc32fast::hash(content).to_le_bytes())?;
    file.write_all(content)?;
    file.set_len((HEAD_BYTES + content.len()) as u64)?;
    file.sync_all()?;
    match renameat_with(CWD, &aside, CWD, path, RenameFlags::EXCHANGE) {
        Ok(()) => {}
        // The target does not exist yet, or the file system does not support `RENAME_EXCHANGE`.
        Err(Errno::NOENT | Errno::INVAL | Errno::NOSYS) => fs::rename(&aside, path)?,
        Err(error) => return Err(error.into()),
    }
    File::open(directory)?.sync_all()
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
