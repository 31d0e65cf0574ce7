//! Small files that a node replaces as a whole: written aside, synced, renamed, their directory synced.
//!
//! | bytes | what |
//! |---|---|
//! | 8 | magic, one a kind of file |
//! | 4 | CRC-32 of the rest |
//! | rest | content |

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

const HEAD_BYTES: usize = 12;

/// Replaces the file; after an error the old one is there or the new one.
///
/// The file before stays aside, and the next content is written over it: once there were two, that takes no room on a disk
/// that is full.
pub(crate) fn replace(path: &Path, magic: &[u8; 8], content: &[u8]) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let aside = path.with_extension("new");
    let mut file = File::options().write(true).create(true).truncate(false).open(&aside)?;
    file.write_all(magic)?;
    file.write_all(&crc32fast::hash(content).to_le_bytes())?;
    file.write_all(content)?;
    file.set_len((HEAD_BYTES + content.len()) as u64)?;
    file.sync_all()?;
    match renameat_with(CWD, &aside, CWD, path, RenameFlags::EXCHANGE) {
        Ok(()) => {}
        // There is no file before, or the file system cannot exchange two.
        Err(Errno::NOENT | Errno::INVAL | Errno::NOSYS) => fs::rename(&aside, path)?,
        Err(error) => return Err(error.into()),
    }
    File::open(directory)?.sync_all()
}

/// The content of a file that was read; `None`: it is damaged, or of another kind.
pub(crate) fn content<'b>(magic: &[u8; 8], bytes: &'b [u8]) -> Option<&'b [u8]> {
    let (head, content) = bytes.split_at_checked(HEAD_BYTES)?;
    let crc = crc32fast::hash(content).to_le_bytes();
    (head[..8] == magic[..] && head[8..] == crc).then_some(content)
}
