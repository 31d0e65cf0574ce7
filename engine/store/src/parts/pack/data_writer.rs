//! Writes the batches of a pack in chunks. Most are copied only once, into the chunk's own buffer.

use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{DiskError, DiskFile, WriteMode};

use crate::parts::files::file_io::FileIo;

/// The bytes that are not written yet are those in `chunk`, and then those in `overflow`.
pub(super) struct DataWriter<'a> {
    io: &'a FileIo,
    written_end: Position,
    /// `None` before the first write, because most packs are small, and while memory is short.
    chunk: Option<Extent>,
    chunk_filled_bytes: usize,
    overflow: Vec<u8>,
}

impl<'a> DataWriter<'a> {
    pub(super) fn new(io: &'a FileIo, start: Position) -> DataWriter<'a> {
        let overflow = Vec::new();
        DataWriter { io, written_end: start, chunk: None, chunk_filled_bytes: 0, overflow }
    }

    fn pending_bytes(&self) -> usize {
        self.chunk_filled_bytes + self.overflow.len()
    }

    /// The position of the next byte that is pushed.
    pub(super) fn end(&self) -> Position {
        self.written_end.plus(self.pending_bytes() as u64)
    }

    pub(super) fn push(&mut self, mut bytes: &[u8]) {
        if let Some(chunk) = &mut self.chunk {
            let room = &mut chunk.as_mut_slice()[self.chunk_filled_bytes..];
            let (first, rest) = bytes.split_at(bytes.len().min(room.len()));
            room[..first.len()].copy_from_slice(first);
            self.chunk_filled_bytes += first.len();
            bytes = rest;
        }
        self.overflow.extend_from_slice(bytes);
    }

    /// Returns whether enough has been pushed for one write.
    pub(super) fn is_write_due(&self) -> bool {
        self.pending_bytes() >= self.io.chunk_bytes()
    }

    /// Writes the whole chunks that have been pushed. There must be one.
    pub(super) async fn write_chunks(&mut self, file: &AnyFile) -> Result<(), DiskError> {
        assert!(self.is_write_due());
        self.write(file, self.overflow.len() - self.overflow.len() % self.io.chunk_bytes()).await?;
        self.chunk = self.io.spare_chunk();
        if let Some(chunk) = &mut self.chunk {
            chunk.as_mut_slice()[..self.overflow.len()].copy_from_slice(&self.overflow);
            self.chunk_filled_bytes = self.overflow.len();
            self.overflow.clear();
        }
        Ok(())
    }

    /// Writes the rest, padded with zeros, and returns its end.
    pub(super) async fn finish(mut self, file: &AnyFile) -> Result<Position, DiskError> {
        self.write(file, self.overflow.len()).await?;
        Ok(self.written_end)
    }

    async fn write(&mut self, file: &AnyFile, overflow_bytes: usize) -> Result<(), DiskError> {
        let filled_bytes = std::mem::take(&mut self.chunk_filled_bytes);
        if let Some(mut chunk) = self.chunk.take().filter(|_| filled_bytes > 0) {
            chunk.truncate(filled_bytes.next_multiple_of(BLOCK_BYTES));
            chunk.as_mut_slice()[filled_bytes..].fill(0);
            self.io.yield_to_appends().await;
            file.write(chunk.freeze(), self.written_end, WriteMode::Written).await?;
            self.written_end = self.written_end.plus(filled_bytes as u64);
        }
        let bytes = &self.overflow[..overflow_bytes];
        self.io.write_in_background(file, self.written_end, bytes).await?;
        self.overflow.drain(..overflow_bytes);
        self.written_end = self.written_end.plus(overflow_bytes as u64);
        Ok(())
    }
}
