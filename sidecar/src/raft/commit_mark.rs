//! How many durable commits the Raft log has had, noted outside the log so that a log that fell
//! back is noticed.
//!
//! redb chooses between its last two commits by a bit that no checksum covers. The mark is written
//! after each commit and never synced, so it is a lower bound: a log with fewer commits has lost
//! some that this voter answered for.
//!
//! | bytes | what |
//! |---|---|
//! | 8 | the count, little endian |
//! | 4 | CRC-32 of the count |

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

const MARK_BYTES: usize = 12;

/// The open file.
#[derive(Debug)]
pub(super) struct CommitMark(File);

impl CommitMark {
    /// Opens or makes the file, and returns the count in it. A file that a power cut left empty or
    /// torn proves nothing.
    pub(super) fn open(path: &Path) -> io::Result<(CommitMark, u64)> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut bytes = Vec::new();
        (&file).take(MARK_BYTES as u64).read_to_end(&mut bytes)?;
        let count = bytes.first_chunk().map(|count| u64::from_le_bytes(*count));
        let count = count.filter(|count| bytes == encode(*count));
        if count.is_none() && !bytes.is_empty() {
            tracing::warn!(path = %path.display(), "the commit mark is damaged and begins anew");
        }
        Ok((CommitMark(file), count.unwrap_or(0)))
    }

    /// Notes that `count` commits are durable.
    pub(super) fn write(&self, count: u64) -> io::Result<()> {
        self.0.write_all_at(&encode(count), 0)
    }
}

fn encode(count: u64) -> Vec<u8> {
    let count = count.to_le_bytes();
    [&count[..], &crc32fast::hash(&count).to_le_bytes()].concat()
}
