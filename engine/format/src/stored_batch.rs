//! A batch that was read from the log. Its bytes are validated and shared without copying.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::batch::{BATCH_HEADER_BYTES, BatchHeader, BatchKind, Producer, encoding_of, role_of};
use super::compression::Compression;
use super::descriptor::Descriptor;
use super::encoding::{Encoding, PayloadRecords, RecordLayout};
use super::error::FormatError;
use super::record::{Record, StoredRecord};
use super::record_batch::BatchError;
use crate::WallTime;
use crate::id::{Epoch, Offset};
use crate::transaction::Role;

/// One batch of the log. `Clone` increments a reference count and does not copy the bytes.
///
/// The iterators of a batch that was read start at the requested offset. Its other methods describe
/// the whole batch.
///
/// A batch usually points into its shard's memory. It keeps the shard from reusing that memory, and
/// a forked child cannot access it. To keep a batch, take a [copy](Self::copied).
#[derive(Clone, Debug)]
pub struct StoredBatch {
    bytes: Bytes,
    header: BatchHeader,
    /// How many of its offsets lie before the one at which the iterators start.
    skipped: u32,
    /// For a compressed batch, its payload once a caller has asked for records.
    decompressed: Option<Arc<OnceLock<Result<Bytes, BatchError>>>>,
}

impl StoredBatch {
    /// Decodes and fully validates the batch at the start of `bytes`, including its payload. Bytes
    /// after the batch are ignored.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the bytes are not a valid batch.
    pub fn decode(bytes: &Bytes) -> Result<StoredBatch, FormatError> {
        let header = BatchHeader::decode(bytes)?;
        header.check_payload(bytes)?;
        Ok(StoredBatch::from_checked(bytes.slice(..header.total_bytes()), header))
    }

    /// Decodes the batch at the start of `bytes`, and validates only its header. Use this for bytes
    /// that this process has just written and still holds in memory.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the header is invalid, or the payload is truncated.
    #[doc(hidden)]
    pub fn decode_trusted(bytes: &Bytes) -> Result<StoredBatch, FormatError> {
        let header = BatchHeader::decode(bytes)?;
        let needed = header.total_bytes();
        if bytes.len() < needed {
            let what = super::error::Structure::Batch;
            return Err(FormatError::Truncated { what, bytes: bytes.len(), needed });
        }
        Ok(StoredBatch::from_checked(bytes.slice(..needed), header))
    }

    /// Wraps bytes that are exactly one batch and were already checked against `header`.
    #[doc(hidden)]
    #[inline]
    pub fn from_checked(bytes: Bytes, header: BatchHeader) -> StoredBatch {
        assert!(bytes.len() == header.total_bytes());
        let is_compressed = encoding_of(&bytes).compression != Compression::None;
        StoredBatch { bytes, header, skipped: 0, decompressed: is_compressed.then(Arc::default) }
    }

    /// Verifies the payload's checksum, for a batch that was read without verification.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the payload is corrupt.
    pub fn check_payload(&self) -> Result<(), FormatError> {
        self.header.check_payload(&self.bytes)
    }

    /// Returns the whole batch including its header, exactly as it is sent to a replica.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns a copy of the batch on the heap. Use this to keep a batch for long without pinning
    /// the engine's memory.
    #[must_use]
    pub fn copied(&self) -> StoredBatch {
        StoredBatch { bytes: Bytes::copy_from_slice(&self.bytes), ..self.clone() }
    }

    /// Makes the iterators start at `offset`, or at the first record if that is later. An opaque
    /// batch stays one value.
    pub fn start_at(&mut self, offset: Offset) {
        let skipped = offset.0.saturating_sub(self.base_offset().0);
        let is_opaque = self.encoding().layout == RecordLayout::Opaque;
        self.skipped = if is_opaque { 0 } else { u32::try_from(skipped).unwrap_or(u32::MAX) };
    }

    /// Returns the batch with iterators that start at its first record.
    #[must_use]
    pub fn whole(&self) -> StoredBatch {
        StoredBatch { skipped: 0, ..self.clone() }
    }

    /// Returns the decoded header.
    #[must_use]
    #[doc(hidden)]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns whether this is an epoch's marker, which has no records.
    #[must_use]
    #[doc(hidden)]
    pub fn is_marker(&self) -> bool {
        self.header.kind == BatchKind::Marker
    }

    /// Returns the payload as it was appended, in its [`encoding`](Self::encoding), or a marker's
    /// descriptor.
    #[must_use]
    pub fn payload(&self) -> Bytes {
        self.bytes.slice(BATCH_HEADER_BYTES..)
    }

    /// Returns the descriptor of a marker, or `None` for a batch of records.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the marker is intact but its payload is not a valid descriptor, so the
    /// configuration of its epoch is unknown.
    pub fn descriptor(&self) -> Result<Option<Descriptor>, FormatError> {
        self.is_marker().then(|| Descriptor::decode(&self.payload())).transpose()
    }

    /// The offset of the first record.
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        self.header.stamp.base_offset
    }

    /// The offset after the last record.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.header.next_offset()
    }

    /// The number of offsets that the batch covers; 0 for a marker. After compaction, it may have
    /// fewer records.
    #[must_use]
    pub fn records(&self) -> u32 {
        self.header.records
    }

    /// The epoch of the owner that appended the batch.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.header.stamp.epoch
    }

    /// The server's time of the append.
    #[must_use]
    pub fn append_time(&self) -> WallTime {
        self.header.stamp.append_time
    }

    /// The client's time, or [`WallTime::UNKNOWN`] if the client set none.
    #[must_use]
    pub fn client_time(&self) -> WallTime {
        self.header.stamp.client_time
    }

    /// The producer that sent the batch.
    #[must_use]
    pub fn producer(&self) -> Producer {
        self.header.stamp.producer
    }

    /// Returns the part that the batch has in a transaction.
    #[doc(hidden)]
    #[inline]
    pub fn role(&self) -> Option<Role> {
        role_of(&self.bytes)
    }

    /// Returns the layout and the compression of the payload.
    #[must_use]
    pub fn encoding(&self) -> Encoding {
        encoding_of(&self.bytes)
    }

    /// Iterates over the values of the records with their offsets. An opaque batch is one value.
    ///
    /// A read fails if this build lacks a batch's codec. A batch from any other source then yields
    /// nothing, and [`full_records`](Self::full_records) reports why.
    #[must_use]
    pub fn iter(&self) -> Records<'_> {
        Records(self.records_of(self.uncompressed().unwrap_or_default()))
    }

    /// Iterates over the records with their offsets, keys, headers and timestamps. Nothing is
    /// copied, but the first call decompresses a compressed batch.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: this build lacks the codec, or an unverified payload is corrupt.
    pub fn full_records(&self) -> Result<FullRecords<'_>, BatchError> {
        Ok(self.records_of(self.uncompressed()?))
    }

    /// Returns the value at `offset` without copying it, or `None` if the offset is outside the
    /// batch.
    #[must_use]
    pub fn record_bytes(&self, offset: Offset) -> Option<Bytes> {
        let (_, record) = self.iter().find(|(at, _)| *at == offset)?;
        Some(self.owner().ok()?.slice_ref(record))
    }

    /// The buffer that contains the uncompressed records.
    fn owner(&self) -> Result<&Bytes, BatchError> {
        let Some(decompressed) = &self.decompressed else { return Ok(&self.bytes) };
        let payload = &self.bytes[BATCH_HEADER_BYTES..];
        let decompress = || self.encoding().compression.decompress(payload).map(Bytes::from);
        decompressed.get_or_init(decompress).as_ref().map_err(|error| *error)
    }

    #[inline]
    fn uncompressed(&self) -> Result<&[u8], BatchError> {
        match self.decompressed {
            None => Ok(&self.bytes[BATCH_HEADER_BYTES..]),
            Some(_) => Ok(self.owner()?),
        }
    }

    #[inline]
    fn records_of<'a>(&self, payload: &'a [u8]) -> FullRecords<'a> {
        let records = PayloadRecords::new(payload, self.encoding().layout, self.records());
        let mut records = FullRecords {
            end: Offset(self.base_offset().0 + u64::from(records.left)),
            records,
            client_time: self.client_time(),
        };
        if self.skipped > 0 {
            records.skip_below(Offset(self.base_offset().0.saturating_add(self.skipped.into())));
        }
        records
    }
}

/// Iterates over all records of a batch that it owns. Each record shares the batch's memory.
#[derive(Clone, Debug)]
pub struct OwnedRecords {
    batch: StoredBatch,
    next: RecordPlace,
}

/// Where a record is in the uncompressed payload of its batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordPlace {
    index: u32,
    position: usize,
}

#[doc(hidden)]
impl OwnedRecords {
    pub fn new(batch: StoredBatch) -> Result<OwnedRecords, BatchError> {
        batch.owner()?;
        Ok(OwnedRecords { batch, next: RecordPlace::default() })
    }

    /// Returns an iterator over the same batch that starts at one of its [`places`](Self::places).
    pub fn at(&self, next: RecordPlace) -> OwnedRecords {
        OwnedRecords { batch: self.batch.clone(), next }
    }

    /// Skips the records below `offset`.
    pub fn skip_below(&mut self, offset: Offset) {
        let skipped = offset.0.saturating_sub(self.batch.base_offset().0);
        while let Some((_, next)) = self.decode(self.next)
            && u64::from(next.index) <= skipped
        {
            self.next = next;
        }
    }

    /// Returns the next record with bytes of its own.
    pub fn next_copy(&mut self) -> Option<StoredRecord> {
        self.next_as(|_, record, append_time| StoredRecord::copy(record, append_time))
    }

    fn next_as(
        &mut self,
        keep: impl FnOnce(&Bytes, (Offset, Record<'_>), WallTime) -> StoredRecord,
    ) -> Option<StoredRecord> {
        let batch = &self.batch;
        let (record, next) = self.decode(self.next)?;
        let offset = Offset(batch.base_offset().0 + u64::from(next.index - 1));
        let owner = batch.owner().expect("`new` has decompressed the batch");
        let record = (offset, record.or_timestamp(batch.client_time()));
        let record = keep(owner, record, batch.append_time());
        self.next = next;
        Some(record)
    }

    /// Iterates over the places of the remaining records.
    pub fn places(&self) -> impl Iterator<Item = RecordPlace> {
        let mut place = self.next;
        std::iter::from_fn(move || {
            let (_, next) = self.decode(place)?;
            Some(std::mem::replace(&mut place, next))
        })
    }

    /// Returns a record, and the place after it.
    fn decode(&self, place: RecordPlace) -> Option<(Record<'_>, RecordPlace)> {
        let payload = self.batch.uncompressed().expect("`new` has decompressed the batch");
        let layout = self.batch.encoding().layout;
        let count = self.batch.records();
        let count = if layout == RecordLayout::Opaque { count.min(1) } else { count };
        let mut records =
            PayloadRecords::new(&payload[place.position..], layout, count - place.index);
        let record = records.next()?;
        let position = payload.len() - records.rest_bytes();
        Some((record, RecordPlace { index: count - records.left, position }))
    }
}

impl Iterator for OwnedRecords {
    type Item = StoredRecord;

    fn next(&mut self) -> Option<StoredRecord> {
        self.next_as(StoredRecord::share)
    }

    fn nth(&mut self, skipped: usize) -> Option<StoredRecord> {
        for _ in 0..skipped {
            self.next = self.decode(self.next)?.1;
        }
        self.next()
    }
}

impl<'a> IntoIterator for &'a StoredBatch {
    type Item = (Offset, &'a [u8]);
    type IntoIter = Records<'a>;

    fn into_iter(self) -> Records<'a> {
        self.iter()
    }
}

/// An iterator over the records of a batch and their offsets. It ends early only if an unverified
/// payload is corrupt.
#[derive(Clone, Debug)]
pub struct Records<'a>(FullRecords<'a>);

impl<'a> Iterator for Records<'a> {
    type Item = (Offset, &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<(Offset, &'a [u8])> {
        self.0.next().map(|(offset, record)| (offset, record.value()))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

/// Like [`Records`], with the key, the headers and the timestamp of each record.
#[derive(Clone, Debug)]
pub struct FullRecords<'a> {
    records: PayloadRecords<'a>,
    end: Offset,
    client_time: WallTime,
}

impl FullRecords<'_> {
    #[cold]
    fn skip_below(&mut self, start: Offset) {
        let mut ahead = self.clone();
        while ahead.next().is_some_and(|(offset, _)| offset < start) {
            *self = ahead.clone();
        }
    }
}

impl<'a> Iterator for FullRecords<'a> {
    type Item = (Offset, Record<'a>);

    #[inline]
    fn next(&mut self) -> Option<(Offset, Record<'a>)> {
        let record = self.records.next()?;
        let offset = Offset(self.end.0 - u64::from(self.records.left) - 1);
        Some((offset, record.or_timestamp(self.client_time)))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.records.size_hint()
    }
}
