//! The number of durable redb commits of the Raft log, stored outside the log so that a rollback is
//! detected.
//!
//! redb chooses between its last two commits by a bit that no checksum covers. The mark is written
//! after each commit and never synced, so it is a lower bound. A log with fewer commits has lost
//! data that this voter acknowledged.
//!
//! | bytes | content |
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
    /// Opens or creates the file, and returns its count. The count is 0 if a power loss left the
    /// file empty or torn.
    pub(super) fn open(path: &Path) -> io::Result<(CommitMark, u64)> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut bytes = Vec::new();
        (&file).take(MARK_BYTES as u64).read_to_end(&mut bytes)?;
        let count = bytes.first_chunk().map(|count| u64::from_le_bytes(*count));
        let count = count.filter(|count| bytes == encode(*count));
        if count.is_none() && !bytes.is_empty() {
            tracing::warn!(path = %path.display(), "the commit mark is damaged and was reset");
        }
        Ok((CommitMark(file), count.unwrap_or(0)))
    }

    /// Records that `count` commits are durable.
    pub(super) fn write(&self, count: u64) -> io::Result<()> {
        self.0.write_all_at(&encode(count), 0)
    }
}

fn encode(count: u64) -> Vec<u8> {
    let count = count.to_le_bytes();
    [&count[..], &crc32fast::hash(&count).to_le_bytes()].concat()
}
