//! Lists and reads the records that a replica saved before it truncated them after an unclean
//! election.
//!
//! Takes no lock. The files are immutable once they have their final names, so an engine may be
//! running.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use bytes::BytesMut;
use palisade_engine_format::id::{BLOCK_BYTES, Offset, PartitionName, Position};
use palisade_engine_format::{BATCH_HEADER_BYTES, BatchHeader, FormatError, IDENTITY, StoredBatch};
use palisade_engine_io::open_regular;
use palisade_engine_store::{SET_ASIDE, parse_kept_name};
use rustix::fs::OFlags;

use super::visibility::{BatchStatus, OutcomeScan, Outcomes};

/// A file of records that a replica truncated from its log after an unclean election, in which an
/// operator accepted the loss of data.
///
/// The records may have been acknowledged. The file stays until an operator removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeptFile {
    /// The file's path.
    pub path: PathBuf,
    /// The partition that held the records.
    pub partition: PartitionName,
    /// The offset at which the log was truncated.
    pub start: Offset,
}

/// An error from listing or reading kept records.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeptError {
    /// An I/O operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A batch is damaged or incomplete. The batches before it are valid.
    #[error("{} at byte {position}: {source}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position of the batch.
        position: Position,
        /// What is wrong with the file.
        source: FormatError,
    },
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> KeptError {
    move |source| KeptError::Io { path: path.to_owned(), source }
}

/// Lists the files of kept records in a data directory, sorted by name.
///
/// # Errors
///
/// Returns [`KeptError::Io`] if `directory` is not a data directory or cannot be listed.
pub fn kept_files(directory: &Path) -> Result<Vec<KeptFile>, KeptError> {
    let identity = directory.join(IDENTITY);
    std::fs::metadata(&identity).map_err(io_error(&identity))?;
    let aside = directory.join(SET_ASIDE);
    let entries = match std::fs::read_dir(&aside) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(io_error(&aside))?,
    };
    let mut files = Vec::new();
    for entry in entries {
        files.extend(KeptFile::at(&entry.map_err(io_error(&aside))?.path()));
    }
    files.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(files)
}

impl KeptFile {
    /// Recognises a file of kept records by its name, in any directory. Returns `None` for any
    /// other name.
    #[must_use]
    pub fn at(path: &Path) -> Option<KeptFile> {
        let (partition, start) = parse_kept_name(path.file_name()?.to_str()?)?;
        Some(KeptFile { path: path.to_owned(), partition, start })
    }

    /// Opens the file to read its batches in order. Records that were already damaged in the log
    /// are not in the file. This reads the file once, to find how its transactions ended.
    ///
    /// # Errors
    ///
    /// Returns [`KeptError::Io`] if the file cannot be read.
    pub fn batches(&self) -> Result<KeptBatches, KeptError> {
        let mut scan = OutcomeScan::default();
        for batch in BatchFile::open(&self.path)? {
            match batch {
                Ok(batch) => scan.add(&batch),
                // The second reading reports the damage, after the batches before it.
                Err(KeptError::Damaged { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        let file = BatchFile::open(&self.path)?;
        Ok(KeptBatches { file, outcomes: scan.finish(), log_start: self.start })
    }
}

/// An iterator over the batches of a [`KeptFile`]. It verifies each batch's checksums, and ends
/// after the first error.
///
/// A batch of a transaction is a gap without records, unless the file has the commit of that
/// transaction. Deleted records are removed as in [`read`](super::read()).
#[derive(Debug)]
pub struct KeptBatches {
    file: BatchFile,
    outcomes: Outcomes,
    log_start: Offset,
}

impl KeptBatches {
    /// Returns the next batch as it is stored, together with its status. No batch is held back,
    /// because a transaction in this file never ends later.
    pub fn next_raw(&mut self) -> Option<Result<(StoredBatch, BatchStatus), KeptError>> {
        let with_status = |batch| {
            let visibility = self.outcomes.of_batch(&batch);
            (batch, BatchStatus { log_start: self.log_start, visibility })
        };
        Some(self.file.next()?.map(with_status))
    }
}

impl Iterator for KeptBatches {
    type Item = Result<StoredBatch, KeptError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.next_raw()?.map(|(batch, status)| status.readable_part(&batch)))
    }
}

/// A file of batches that lie back to back.
#[derive(Debug)]
struct BatchFile {
    path: PathBuf,
    file: BufReader<File>,
    position: Position,
    length_bytes: u64,
}

impl BatchFile {
    fn open(path: &Path) -> Result<BatchFile, KeptError> {
        let file = open_regular(path, OFlags::RDONLY).map_err(io_error(path))?;
        let length_bytes = file.metadata().map_err(io_error(path))?.len();
        let file = BufReader::new(file);
        Ok(BatchFile { path: path.to_owned(), file, position: Position::ZERO, length_bytes })
    }

    fn read_batch(&mut self) -> Result<Option<StoredBatch>, KeptError> {
        let path = &self.path;
        let position = self.position;
        let damaged = |source| KeptError::Damaged { path: path.clone(), position, source };
        let left_bytes = usize::try_from(self.length_bytes - position.0).unwrap_or(usize::MAX);
        let mut bytes = BytesMut::zeroed(BATCH_HEADER_BYTES.min(left_bytes));
        self.file.read_exact(&mut bytes).map_err(io_error(path))?;
        if left_bytes < BLOCK_BYTES && bytes.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let total_bytes = BatchHeader::decode(&bytes).map_err(damaged)?.total_bytes();
        bytes.resize(total_bytes.min(left_bytes), 0);
        self.file.read_exact(&mut bytes[BATCH_HEADER_BYTES..]).map_err(io_error(path))?;
        StoredBatch::decode(&bytes.freeze()).map(Some).map_err(damaged)
    }
}

impl Iterator for BatchFile {
    type Item = Result<StoredBatch, KeptError>;

    fn next(&mut self) -> Option<Self::Item> {
        let batch = self.read_batch().transpose();
        self.position = match &batch {
            Some(Ok(batch)) => self.position.plus(batch.bytes().len() as u64),
            _ => Position(self.length_bytes),
        };
        batch
    }
}
