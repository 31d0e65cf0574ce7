//! The header of a batch. A batch is the log's unit of append, and has the same bytes on every
//! replica until it is compacted.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 12 | envelope, magic `PBAT`, version 1 to 4, header bytes 80 |
//! | 12 | 4 | total bytes, header and payload |
//! | 16 | 8 | base offset; for a marker, the log end offset where it was written |
//! | 24 | 8 | epoch, packed |
//! | 32 | 8 | append time: server microseconds since 1970, never decreasing in a partition |
//! | 40 | 8 | client time: microseconds since 1970, 0 if unknown; at least each record's timestamp |
//! | 48 | 8 | producer id, 0 for none |
//! | 56 | 8 | producer sequence |
//! | 64 | 4 | producer epoch |
//! | 68 | 4 | records, including those that compaction has removed; 0 in a marker |
//! | 72 | 4 | payload crc |
//! | 76 | 1 | kind: 1 records, 2 marker |
//! | 77 | 1 | encoding (`encoding.rs`): 0 in version 1; sparse or gap from version 3 |
//! | 78 | 1 | role in a transaction (`transaction/mod.rs`) in version 4, and otherwise 0 |
//! | 79 | 1 | 0 |
//! | 80 | | payload |
//!
//! A plain payload has, for each record, a `u32` length and that many bytes. A marker's payload is
//! the descriptor of its term, or empty if the replica received it after its epoch had ended. The
//! append time may decrease after such a marker.

use super::encoding::{Encoding, RecordLayout, has_valid_skips};
use super::envelope::{ENVELOPE_BYTES, Envelope};
use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldWriter};
use super::record_batch::{RECORD_PREFIX_BYTES, RECORDS_PER_BATCH_MAX};
use crate::WallTime;
use crate::id::{BLOCK_BYTES, Epoch, Offset};
use crate::transaction::{self, Role};

/// The maximum size of a batch, including its header.
pub const BATCH_BYTES_MAX: usize = 4 << 20;

/// The size of a batch header.
pub const BATCH_HEADER_BYTES: usize = 80;

const _: () = assert!(BATCH_BYTES_MAX.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(ENVELOPE.header_bytes as usize == BATCH_HEADER_BYTES);

pub(crate) const ENVELOPE: Envelope =
    Envelope { what: Structure::Batch, magic: *b"PBAT", version: 1, header_bytes: 80 };

/// Each batch has the lowest version that knows its encoding, so that older releases can read it.
const LATEST_ENVELOPE: Envelope = Envelope { version: 4, ..ENVELOPE };
const VERSION_AT: usize = 4;
const KIND_AT: usize = 76;
const ENCODING_AT: usize = 77;
const ROLE_AT: usize = 78;

/// The values of the field `kind`.
const RECORDS: u8 = 1;
const MARKER: u8 = 2;

/// The kind of content in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchKind {
    /// Application records.
    Records,
    /// The start of an epoch. A marker has no records, consumes no offset, and carries the term's
    /// descriptor.
    Marker,
}

/// The producer identity and sequence number of a batch, used to deduplicate retries. The default
/// value means that the batch has no producer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Producer {
    /// The producer id, or 0 for none.
    pub id: u64,
    /// The producer epoch. A higher epoch fences lower ones.
    pub epoch: u32,
    /// The batch's sequence number within that producer epoch.
    pub sequence: u64,
}

/// The header fields that the owner assigns when it appends a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchStamp {
    /// The offset of the first record. For a marker, the log end offset where it was written.
    pub base_offset: Offset,
    /// The owner's epoch.
    pub epoch: Epoch,
    /// The server's time, which never decreases within a partition.
    pub append_time: WallTime,
    /// The client's time, for information only.
    pub client_time: WallTime,
    /// The producer that sent the batch.
    pub producer: Producer,
}

/// The decoded header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Whether the batch holds records or is a marker.
    pub kind: BatchKind,
    /// The size of the header plus the payload.
    pub total_bytes: u32,
    /// The number of records; 0 for a marker.
    pub records: u32,
    /// The checksum of the payload.
    pub payload_crc: u32,
    /// The fields that the owner assigned.
    pub stamp: BatchStamp,
    /// The checksum of this header. It covers `payload_crc` and is mixed into the group's chain.
    pub header_crc: u32,
}

impl BatchHeader {
    /// Writes a header at the start of `batch`, whose payload is already in place, and returns the
    /// header's crc.
    ///
    /// # Panics
    ///
    /// If `batch` is shorter than a header or longer than [`BATCH_BYTES_MAX`].
    pub fn write(
        batch: &mut [u8],
        kind: BatchKind,
        records: u32,
        payload_crc: u32,
        stamp: &BatchStamp,
    ) -> u32 {
        let content = (kind, Encoding::PLAIN, transaction::NONE);
        BatchHeader::write_encoded(batch, content, records, payload_crc, stamp)
    }

    /// Like [`write`](Self::write), for a payload in any encoding, and with any role.
    pub(crate) fn write_encoded(
        batch: &mut [u8],
        (kind, encoding, role): (BatchKind, Encoding, u8),
        records: u32,
        payload_crc: u32,
        stamp: &BatchStamp,
    ) -> u32 {
        assert!(batch.len() >= BATCH_HEADER_BYTES);
        assert!(batch.len() <= BATCH_BYTES_MAX);
        let total_bytes = u32::try_from(batch.len()).expect("below BATCH_BYTES_MAX");
        let header = &mut batch[..BATCH_HEADER_BYTES];
        let mut fields = FieldWriter::at(header, ENVELOPE_BYTES);
        fields.u32(total_bytes);
        fields.u64(stamp.base_offset.0);
        fields.u64(stamp.epoch.packed());
        fields.u64(stamp.append_time.0);
        fields.u64(stamp.client_time.0);
        fields.u64(stamp.producer.id);
        fields.u64(stamp.producer.sequence);
        fields.u32(stamp.producer.epoch);
        fields.u32(records);
        fields.u32(payload_crc);
        fields.u8(match kind {
            BatchKind::Records => RECORDS,
            BatchKind::Marker => MARKER,
        });
        fields.u8(encoding.to_byte());
        fields.u16(role.into());
        debug_assert!(fields.position() == BATCH_HEADER_BYTES);
        Envelope { version: version_for(encoding, role), ..ENVELOPE }.seal(header)
    }

    /// Writes the marker that starts the stamp's epoch at the start of `target`, and returns its
    /// size. `descriptor` is the encoded descriptor of the term.
    ///
    /// # Panics
    ///
    /// If `target` is too short.
    pub fn write_marker(target: &mut [u8], descriptor: &[u8], stamp: &BatchStamp) -> usize {
        let batch = &mut target[..BATCH_HEADER_BYTES + descriptor.len()];
        batch[BATCH_HEADER_BYTES..].copy_from_slice(descriptor);
        let payload_crc = crc32fast::hash(descriptor);
        BatchHeader::write(batch, BatchKind::Marker, 0, payload_crc, stamp);
        batch.len()
    }

    /// Decodes and validates the header at the start of `bytes`. The payload is not checked, and
    /// `bytes` may hold less or more than the whole batch.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the header is invalid, and the bytes cannot be used as a batch.
    #[inline]
    pub fn decode(bytes: &[u8]) -> Result<BatchHeader, FormatError> {
        Ok(BatchHeader::read(validate(bytes)?))
    }

    /// Like [`decode`](Self::decode), but validates nothing. Use it only for a header that this
    /// process wrote or already validated, never for bytes from a disk or a peer.
    #[doc(hidden)]
    #[inline]
    pub fn decode_own(bytes: &[u8]) -> Result<BatchHeader, FormatError> {
        let Some(header) = BatchHeader::first_of(bytes) else {
            let needed = BATCH_HEADER_BYTES;
            return Err(FormatError::Truncated { what: ENVELOPE.what, bytes: bytes.len(), needed });
        };
        Ok(header)
    }

    /// Returns the first header of validated batches, or `None` at their end.
    #[inline]
    pub(crate) fn first_of(batches: &[u8]) -> Option<BatchHeader> {
        let header = batches.first_chunk()?;
        debug_assert!(validate(header).is_ok());
        Some(BatchHeader::read(header))
    }

    /// It is inlined, so that the compiler drops the fields that a caller does not use.
    #[inline]
    fn read(header: &[u8; BATCH_HEADER_BYTES]) -> BatchHeader {
        let u32_at = |at: usize| u32::from_le_bytes(field_at(header, at));
        let u64_at = |at: usize| u64::from_le_bytes(field_at(header, at));
        let fields = producer_fields(header);
        let producer = match header[ROLE_AT] {
            transaction::NONE => fields,
            transaction::DATA => {
                Producer { sequence: fields.sequence & u64::from(u32::MAX), ..fields }
            }
            _ => Producer::default(),
        };
        BatchHeader {
            kind: if header[KIND_AT] == MARKER { BatchKind::Marker } else { BatchKind::Records },
            total_bytes: u32_at(12),
            records: u32_at(68),
            payload_crc: u32_at(72),
            stamp: BatchStamp {
                base_offset: Offset(u64_at(16)),
                epoch: Epoch::from_packed(u64_at(24)),
                append_time: WallTime(u64_at(32)),
                client_time: WallTime(u64_at(40)),
                producer,
            },
            header_crc: u32_at(8),
        }
    }

    /// Returns the offset after the last record. For a marker, this equals the base offset.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        // Decoding has checked that the sum fits.
        Offset(self.stamp.base_offset.0 + u64::from(self.records))
    }

    /// Returns the size of the whole batch.
    #[must_use]
    pub fn total_bytes(&self) -> usize {
        self.total_bytes as usize
    }

    /// Validates the payload of `batch`, which starts with this header.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the payload is truncated or corrupt, or its record lengths do not match the
    /// header.
    pub fn check_payload(&self, batch: &[u8]) -> Result<(), FormatError> {
        let needed = self.total_bytes();
        let Some(payload) = batch.get(BATCH_HEADER_BYTES..needed) else {
            return Err(FormatError::Truncated { what: ENVELOPE.what, bytes: batch.len(), needed });
        };
        let computed = crc32fast::hash(payload);
        if computed != self.payload_crc {
            return Err(FormatError::PayloadCrc {
                what: ENVELOPE.what,
                stored: self.payload_crc,
                computed,
            });
        }
        match self.kind {
            BatchKind::Records if encoding_of(batch).is_framed() => {
                check_records(payload, self.records)
            }
            BatchKind::Records if batch[ROLE_AT] == transaction::LIST => {
                transaction::AbortList::decode(payload).map(drop)
            }
            BatchKind::Records if !has_valid_skips(encoding_of(batch), payload, self.records) => {
                Err(ENVELOPE.field("records", u64::from(self.records)))
            }
            BatchKind::Records | BatchKind::Marker => Ok(()),
        }
    }

    #[inline]
    fn check_limits(&self, encoding: Encoding) -> Result<(), FormatError> {
        let total_bytes = self.total_bytes();
        let records_fit = match self.kind {
            BatchKind::Records => (1..=RECORDS_PER_BATCH_MAX).contains(&self.records),
            BatchKind::Marker => self.records == 0,
        };
        if !records_fit {
            return Err(ENVELOPE.field("records", u64::from(self.records)));
        }
        let prefixes = if encoding.is_framed() { self.records as usize } else { 0 };
        let least_bytes = BATCH_HEADER_BYTES + prefixes * RECORD_PREFIX_BYTES;
        if !(least_bytes..=BATCH_BYTES_MAX).contains(&total_bytes) {
            return Err(ENVELOPE.field("total bytes", u64::from(self.total_bytes)));
        }
        if self.stamp.base_offset.checked_add(u64::from(self.records)).is_none() {
            return Err(ENVELOPE.field("base offset", self.stamp.base_offset.0));
        }
        Ok(())
    }
}

#[inline]
fn envelope_of(batch: &[u8]) -> Envelope {
    match batch.get(VERSION_AT..VERSION_AT + 2) {
        Some([1, 0]) => ENVELOPE,
        Some([2, 0]) => Envelope { version: 2, ..ENVELOPE },
        Some([3, 0]) => Envelope { version: 3, ..ENVELOPE },
        _ => LATEST_ENVELOPE,
    }
}

#[inline]
fn version_for(encoding: Encoding, role: u8) -> u16 {
    if role == transaction::NONE { encoding.batch_version() } else { LATEST_ENVELOPE.version }
}

/// Returns the part that a batch with a validated header has in a transaction.
#[inline]
pub fn role_of(batch: &[u8]) -> Option<Role> {
    let header = batch.first_chunk()?;
    Role::decode(header[ROLE_AT], producer_fields(header))
}

/// Returns the three producer fields as they are stored.
#[inline]
fn producer_fields(header: &[u8; BATCH_HEADER_BYTES]) -> Producer {
    Producer {
        id: u64::from_le_bytes(field_at(header, 48)),
        sequence: u64::from_le_bytes(field_at(header, 56)),
        epoch: u32::from_le_bytes(field_at(header, 64)),
    }
}

/// Returns the encoding of a batch whose header has been validated.
#[inline]
pub(crate) fn encoding_of(batch: &[u8]) -> Encoding {
    match batch[ENCODING_AT] {
        0 => Encoding::PLAIN,
        byte => Encoding::from_byte(byte).unwrap_or(Encoding::PLAIN),
    }
}

#[inline]
fn field_at<const N: usize>(header: &[u8; BATCH_HEADER_BYTES], at: usize) -> [u8; N] {
    *header[at..].first_chunk().expect("the field is inside the header")
}

/// Validates the header at the start of `bytes`, and returns its bytes.
fn validate(bytes: &[u8]) -> Result<&[u8; BATCH_HEADER_BYTES], FormatError> {
    let envelope = envelope_of(bytes);
    envelope.open(bytes)?;
    let bytes = bytes.first_chunk().expect("the envelope has checked the size");
    let header = BatchHeader::read(bytes);
    if !matches!(bytes[KIND_AT], RECORDS | MARKER) {
        return Err(ENVELOPE.field("kind", u64::from(bytes[KIND_AT])));
    }
    let encoding = match (bytes[ENCODING_AT], u16::from_le_bytes(field_at(bytes, ROLE_AT))) {
        (0, 0) if envelope.version == ENVELOPE.version => Encoding::PLAIN,
        _ => decode_encoding(&header, envelope, bytes)?,
    };
    header.check_limits(encoding)?;
    Ok(bytes)
}

/// Decodes the end of a header that is not that of a valid plain batch.
#[cold]
fn decode_encoding(
    header: &BatchHeader,
    envelope: Envelope,
    bytes: &[u8; BATCH_HEADER_BYTES],
) -> Result<Encoding, FormatError> {
    let byte = bytes[ENCODING_AT];
    let role = if envelope.version == LATEST_ENVELOPE.version { bytes[ROLE_AT] } else { 0 };
    let is_expected = |it: &Encoding| {
        version_for(*it, role) == envelope.version
            && (envelope.version == ENVELOPE.version || header.kind == BatchKind::Records)
    };
    let Some(encoding) = Encoding::from_byte(byte).ok().filter(is_expected) else {
        return Err(ENVELOPE.field("flags", u64::from(byte)));
    };
    let last_bytes = u16::from_le_bytes(field_at(bytes, ROLE_AT));
    if last_bytes != u16::from(role) {
        return Err(ENVELOPE.field("reserved", u64::from(last_bytes)));
    }
    let fits_role = match role_of(bytes) {
        None => role == transaction::NONE,
        Some(Role::Data(id)) => id.producer != 0,
        Some(Role::End { .. } | Role::List { .. }) => {
            encoding.layout == RecordLayout::Gap && header.records == 1
        }
    };
    if fits_role { Ok(encoding) } else { Err(ENVELOPE.field("role", u64::from(role))) }
}

fn check_records(payload: &[u8], records: u32) -> Result<(), FormatError> {
    let mut fields = FieldReader::at(payload, 0, ENVELOPE.what);
    let mut used = 0;
    for _ in 0..records {
        let bytes = fields.u32()? as usize;
        fields.raw(bytes)?;
        used += RECORD_PREFIX_BYTES + bytes;
    }
    if used != payload.len() {
        return Err(ENVELOPE.field("bytes after the last record", (payload.len() - used) as u64));
    }
    Ok(())
}

#[cfg(test)]
#[path = "batch_tests.rs"]
mod tests;
