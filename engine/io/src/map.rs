//! A read-only memory map of a file.
//!
//! Touching a page that is not resident blocks the calling thread on a read. A media error or a
//! truncated file raises SIGBUS.

use std::io;
use std::path::Path;

use memmap2::{Advice, Mmap, MmapOptions};
use rustix::fs::OFlags;

use super::regular::open_regular;

/// A map of a prefix of a file.
#[derive(Debug)]
pub struct FileMap {
    map: Mmap,
}

impl FileMap {
    /// Maps the first `length_bytes` of the file. The caller must ensure that these bytes do not
    /// change while the map lives.
    ///
    /// # Errors
    ///
    /// An OS error, or `UnexpectedEof` if the file is shorter.
    pub fn open(path: &Path, length_bytes: u64) -> io::Result<FileMap> {
        let file = open_regular(path, OFlags::RDONLY)?;
        if file.metadata()?.len() < length_bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let length = usize::try_from(length_bytes).map_err(io::Error::other)?;
        let mut options = MmapOptions::new();
        options.len(length);
        // SAFETY: a closed segment is never written while a `SegmentPin` on it exists, and the
        // caller keeps one next to the map. The lock on the data directory excludes the engines of
        // other processes.
        let map = unsafe { options.map(&file) }?;
        // This is only a hint. Without it the kernel does less read-ahead.
        map.advise(Advice::Sequential).ok();
        Ok(FileMap { map })
    }
}

impl AsRef<[u8]> for FileMap {
    fn as_ref(&self) -> &[u8] {
        &self.map
    }
}
