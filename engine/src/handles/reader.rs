//! The sequential reader of a partition.

use std::collections::VecDeque;

use palisade_engine_format::StoredBatch;
use palisade_engine_format::id::Offset;
use palisade_engine_store::ReadError;

use super::mapped::MappedSegment;
use super::partition::{Partition, PendingRead};
use super::record_stream::RecordStream;
use super::tombstone_check::TombstoneCheck;
use crate::partition::{Read, ReadAnswer, ReadMode, TruncationWatch, Verification, Wait};

/// The size of each read that the reader submits.
const READ_BYTES: usize = 1 << 20;

/// The size of the first read of a search, which often needs only one batch. A reader with an end
/// expects records of at most this size.
const PROBE_BYTES: usize = 4 << 10;

/// Whether the reader maps closed segments, and the current map.
#[derive(Debug)]
enum Maps {
    Off,
    /// Below `unmappable_until` there is no further segment to map.
    On {
        mapped: Option<MappedSegment>,
        unmappable_until: Offset,
    },
}

/// Whether a reader can continue.
#[derive(Clone, Copy, Debug)]
enum Progress {
    Reading,
    /// The log was truncated to this offset, which the reader had passed.
    Truncated(Offset),
    /// The reader has already returned [`ReadError::Closed`].
    Ended,
}

/// Reads a partition's committed batches in order. Create one with [`Partition::reader`].
///
/// A reader returns each batch once, and never returns a batch that a completed truncation has
/// deleted. While more records are known to exist, it prefetches the next read as the caller
/// consumes the current one.
///
/// # Examples
///
/// ```
/// # use palisade_engine::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// # let engine = Engine::open(directory.path())?;
/// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
/// # orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
/// let mut reader = orders.reader(orders.watermarks().log_start);
/// while let Some(batch) = reader.next().await {
///     for (offset, record) in &batch? {
///         println!("{offset}: {}", String::from_utf8_lossy(record));
///     }
/// }
/// assert_eq!(reader.next_offset(), orders.watermarks().committed);
/// # Ok(())
/// # }
/// ```
///
/// Use [`tailing`](Self::tailing) to wait for new records at the end of the log.
#[derive(Debug)]
pub struct Reader {
    partition: Partition,
    next_offset: Offset,
    read_bytes: usize,
    wait: Wait,
    verification: Verification,
    maps: Maps,
    ready: VecDeque<StoredBatch>,
    /// The prefetched read of the batches after `ready`.
    pending: Option<PendingRead>,
    truncation_watches: TruncationWatch,
    progress: Progress,
    end: Option<Offset>,
    tombstones: Option<TombstoneCheck>,
}

impl Reader {
    pub(super) fn new(partition: Partition, from: Offset) -> Reader {
        let wait = Wait::No;
        let verification = Verification::AsConfigured;
        let ready = VecDeque::new();
        let maps = Maps::Off;
        let truncation_watches = partition.record.status.truncation_watches.watch();
        let progress = Progress::Reading;
        Reader {
            partition,
            next_offset: from,
            read_bytes: READ_BYTES,
            wait,
            verification,
            maps,
            ready,
            pending: None,
            truncation_watches,
            progress,
            end: None,
            tombstones: None,
        }
    }

    /// Makes the reader memory-map closed segments. The thread that calls [`next`](Self::next) then
    /// blocks on page faults. See [`MappedSegment`] for the costs and risks. A partition that has
    /// had transactions is read without maps, and so is a handle that is bound to an epoch.
    #[must_use]
    pub fn mapping_closed(mut self) -> Reader {
        if self.partition.fence().is_none() {
            self.maps = Maps::On { mapped: None, unmappable_until: Offset::ZERO };
        }
        self
    }

    /// Sets which checksums are verified on batches that are read from disk.
    #[must_use]
    pub fn verification(mut self, verification: Verification) -> Reader {
        self.verification = verification;
        self
    }

    /// Makes the reader wait for new records at the end of the committed log instead of returning
    /// `None`.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let mut reader = orders.reader(orders.watermarks().committed).tailing();
    /// let tail = tokio::spawn(async move { reader.next().await });
    ///
    /// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
    ///
    /// let batch = tail.await?.ok_or("the partition was closed")??;
    /// assert_eq!(batch.iter().next(), Some((Offset(0), &b"tea"[..])));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn tailing(mut self) -> Reader {
        self.wait = Wait::Forever;
        self
    }

    /// Makes the reader stop at `end`, even if compaction has removed the records just below it. A
    /// [`tailing`](Self::tailing) reader waits until the log has reached `end`. Any other fails with
    /// [`ReadError::BeyondEnd`] if the log ends earlier.
    ///
    /// The last batch may go beyond `end`, but a [stream of records](Self::into_records) does not.
    #[must_use]
    pub fn until(mut self, end: Offset) -> Reader {
        let count = usize::try_from(end.0.saturating_sub(self.next_offset().0));
        let bytes = count.map_or(READ_BYTES, |count| count.saturating_mul(PROBE_BYTES));
        self.read_bytes = bytes.clamp(PROBE_BYTES, READ_BYTES);
        self.end = Some(end);
        self
    }

    /// Makes the reader fail with [`ReadError::TombstonesPurged`] if it may have missed a
    /// tombstone. Use it to build a table from a [compacted](crate::compaction) log.
    ///
    /// A reader that starts above the log's start counts as having read the records below.
    #[must_use]
    pub fn checking_tombstones(mut self) -> Reader {
        self.tombstones = Some(TombstoneCheck::default());
        self
    }

    /// Turns the reader into a stream of single records, from exactly its next offset.
    pub fn into_records(self) -> RecordStream {
        let from = self.next_offset();
        let end = self.end.unwrap_or(Offset(u64::MAX));
        RecordStream::new(self, from..end)
    }

    pub(super) fn is_endless(&self) -> bool {
        self.wait == Wait::Forever && self.end.is_none()
    }

    /// Returns the offset of the next record that the reader will return.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.ready.front().map_or(self.next_offset, StoredBatch::base_offset)
    }

    /// Moves the reader to `offset`, for example past a damaged range. The reader no longer reports
    /// truncations that happened before this call.
    pub fn seek(&mut self, offset: Offset) {
        self.truncation_watches.take();
        self.progress = Progress::Reading;
        self.tombstones = self.tombstones.map(|_| TombstoneCheck::default());
        self.restart_at(offset);
    }

    /// Continues at `offset` with small reads, which grow to the usual size.
    pub(super) fn probe_at(&mut self, offset: Offset) {
        self.restart_at(offset);
        self.read_bytes = PROBE_BYTES;
    }

    /// Discards the prefetched batches and continues at `offset`.
    pub(super) fn restart_at(&mut self, offset: Offset) {
        self.ready.clear();
        self.pending = None;
        self.next_offset = offset;
        if matches!(self.maps, Maps::On { .. }) {
            self.maps = Maps::On { mapped: None, unmappable_until: Offset::ZERO };
        }
    }

    /// Returns the next batch, or `None` at the end of the committed log unless the reader is
    /// [`tailing`](Reader::tailing). The iterators of the first batch start at the requested offset.
    ///
    /// An error does not move the reader; call [`seek`](Reader::seek) to continue elsewhere.
    /// [`ReadError::Truncated`] is repeated until then. [`ReadError::Closed`] is returned once, and
    /// `None` after it.
    pub async fn next(&mut self) -> Option<Result<StoredBatch, ReadError>> {
        self.apply_truncations();
        loop {
            match self.progress {
                Progress::Reading => {}
                Progress::Truncated(to) => {
                    return Some(Err(ReadError::Truncated { from: self.next_offset, to }));
                }
                Progress::Ended => return None,
            }
            if self.end.is_some_and(|end| self.next_offset() >= end) {
                return None;
            }
            if let Some(batch) = self.ready.pop_front() {
                return Some(Ok(batch));
            }
            let answer = self.read_checked().await;
            if self.apply_truncations() {
                // Discard the result, which may predate the truncation.
                continue;
            }
            match answer {
                Ok(answer)
                    if answer.batches.is_empty() && answer.next_offset == self.next_offset =>
                {
                    let committed = self.next_offset;
                    return self.end.map(|from| Err(ReadError::BeyondEnd { from, committed }));
                }
                Ok(answer) => {
                    self.next_offset = answer.next_offset;
                    let committed = answer.watermarks.committed;
                    let has_more =
                        answer.next_offset < self.end.map_or(committed, |end| end.min(committed));
                    if self.read_bytes < READ_BYTES {
                        self.read_bytes = READ_BYTES.min(4 * self.read_bytes);
                    } else if has_more && !answer.batches.is_empty() && !self.has_map() {
                        self.pending =
                            Some(self.partition.start_read(self.next_read(), ReadMode::ORDINARY));
                    }
                    self.ready.extend(answer.batches);
                }
                Err(ReadError::Closed) => {
                    self.progress = Progress::Ended;
                    return Some(Err(ReadError::Closed));
                }
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Applies the truncations since the last call. Returns whether there were any.
    fn apply_truncations(&mut self) -> bool {
        let Some(to) = self.truncation_watches.take() else { return false };
        let reached = self.next_offset();
        self.restart_at(reached);
        self.progress = match self.progress {
            Progress::Reading if to < reached => Progress::Truncated(to),
            Progress::Truncated(earlier) => Progress::Truncated(earlier.min(to)),
            unchanged => unchanged,
        };
        true
    }

    fn has_map(&self) -> bool {
        matches!(self.maps, Maps::On { mapped: Some(_), .. })
    }

    async fn read_checked(&mut self) -> Result<ReadAnswer, ReadError> {
        if let Some(check) = &mut self.tombstones {
            check.begin(&self.partition, self.next_offset).await?;
        }
        let answer = self.read_more().await?;
        if let Some(check) = self.tombstones {
            check.check(&self.partition, self.next_offset).await?;
        }
        Ok(answer)
    }

    async fn read_more(&mut self) -> Result<ReadAnswer, ReadError> {
        if let Some(answer) = self.read_mapped().await? {
            return Ok(answer);
        }
        // Use the prefetched read only if it returned batches. An error or an empty result may be
        // stale.
        if let Some(pending) = &mut self.pending {
            let answer = self.partition.finish_read(pending).await;
            self.pending = None;
            if let Ok(answer) = answer
                && !answer.batches.is_empty()
            {
                return Ok(answer);
            }
        }
        self.partition.read(self.next_read()).await
    }

    /// Reads from a map of the current segment. Returns `None` if mapping is off or the segment
    /// cannot be mapped.
    async fn read_mapped(&mut self) -> Result<Option<ReadAnswer>, ReadError> {
        let from = self.next_offset;
        let Maps::On { mapped, unmappable_until } = &mut self.maps else { return Ok(None) };
        if mapped.as_ref().is_none_or(|mapped| !mapped.offsets().contains(&from)) {
            *mapped = None;
            let has_transactions = || self.partition.has_transactions();
            if from < *unmappable_until || self.pending.is_some() || has_transactions() {
                return Ok(None);
            }
            let watermarks = self.partition.watermarks();
            *mapped = match self.partition.map_closed(from, self.verification).await {
                // An ordinary read can wait for room, and for a record that is not committed yet.
                Err(ReadError::Busy { .. } | ReadError::BeyondEnd { .. }) => return Ok(None),
                mapped => mapped?.filter(|_| !has_transactions()),
            };
            *unmappable_until = watermarks.committed;
        }
        let Some(mapped) = mapped else { return Ok(None) };
        *unmappable_until = Offset::ZERO;
        let (batches, next_offset) = mapped.read(from, READ_BYTES)?;
        let watermarks = self.partition.watermarks();
        ReadAnswer { batches, next_offset, watermarks }.iterable_from(from).map(Some)
    }

    fn next_read(&self) -> Read {
        Read {
            bytes_max: self.read_bytes,
            wait: self.wait,
            verification: self.verification,
            ..Read::from(self.next_offset)
        }
    }
}
