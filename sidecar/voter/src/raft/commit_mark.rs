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

use std::io;
use std::path::Path;

use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::files::{File, Mode};

const MARK_BYTES: usize = 12;

/// The open file.
#[derive(Debug)]
pub(super) struct CommitMark(Box<dyn File>);

impl CommitMark {
    /// Opens or creates the file, and returns its count. The count is 0 if a power loss left the
    /// file empty or torn.
    pub(super) fn open(path: &Path) -> io::Result<(CommitMark, u64)> {
        let file = host::files().open(path, Mode::Update)?;
        let mut bytes =
            vec![0; usize::try_from(file.length()?).unwrap_or(usize::MAX).min(MARK_BYTES)];
        file.read(&mut bytes, 0)?;
        let count = bytes.first_chunk().map(|count| u64::from_le_bytes(*count));
        let count = count.filter(|count| bytes == encode(*count));
        if count.is_none() && !bytes.is_empty() {
            tracing::warn!(path = %path.display(), "the commit mark is damaged and was reset");
        }
        Ok((CommitMark(file), count.unwrap_or(0)))
    }

    /// Records that `count` commits are durable.
    pub(super) fn write(&self, count: u64) -> io::Result<()> {
        self.0.write(&encode(count), 0)
    }
}

fn encode(count: u64) -> Vec<u8> {
    let count = count.to_le_bytes();
    [&count[..], &crc32fast::hash(&count).to_le_bytes()].concat()
}
