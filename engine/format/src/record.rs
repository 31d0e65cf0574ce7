//! A record with a key, headers and a timestamp, and its bytes in a keyed batch.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | timestamp: microseconds since 1970, 0 if unknown |
//! | 8 | 2 | key bytes, or 65,535 for no key |
//! | 10 | 2 | header bytes |
//! | 12 | | the key, the headers, and then the value |
//!
//! Each header has a `u16` name length, a `u16` value length, its UTF-8 name and its value.

use bytes::Bytes;

use super::record_batch::BatchError;
use crate::WallTime;
use crate::id::Offset;

/// The maximum size of a record's key.
pub const KEY_BYTES_MAX: usize = NO_KEY as usize - 1;

/// The maximum size of all headers of a record. Each header takes 4 bytes beside its name and
/// value.
pub const HEADERS_BYTES_MAX: usize = u16::MAX as usize;

/// The size of a keyed record without its key, headers and value.
pub(crate) const FIXED_BYTES: usize = 12;

/// The name of the header that marks a [tombstone](Record::is_tombstone).
pub const TOMBSTONE_HEADER: &str = "palisade-tombstone";

const NO_KEY: u16 = u16::MAX;
const HEADER_PREFIX_BYTES: usize = 4;

/// A record that borrows its bytes: a value, with an optional key, headers and a timestamp.
///
/// # Examples
///
/// ```
/// # use palisade_engine_format as palisade_engine;
/// use palisade_engine::{Record, RecordBatch, WallTime};
///
/// let mut builder = RecordBatch::builder();
/// builder.push_record(
///     &Record::new(b"one cup of tea")
///         .with_key(b"table 7")
///         .with_headers(&[("waiter", b"Robin")])
///         .with_timestamp(WallTime(1_800_000_000_000_000)),
/// )?;
/// let batch = builder.finish();
///
/// let record = batch.iter()?.next().ok_or("the batch is empty")?;
/// assert_eq!(record.key(), Some(&b"table 7"[..]));
/// assert_eq!(record.headers().next(), Some(("waiter", &b"Robin"[..])));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    value: &'a [u8],
    key: Option<&'a [u8]>,
    headers: HeaderList<'a>,
    timestamp: WallTime,
}

#[derive(Clone, Copy, Debug)]
enum HeaderList<'a> {
    Pairs(&'a [(&'a str, &'a [u8])]),
    /// These pairs, followed by the header of a tombstone.
    TombstonePairs(&'a [(&'a str, &'a [u8])]),
    Encoded(&'a [u8]),
}

impl<'a> Record<'a> {
    /// Creates a record that has only a value.
    #[must_use]
    #[inline]
    pub fn new(value: &'a [u8]) -> Record<'a> {
        Record { value, key: None, headers: HeaderList::Encoded(&[]), timestamp: WallTime::UNKNOWN }
    }

    /// Creates a record that deletes `key` from a compacted partition. It has an empty value and
    /// the header [`TOMBSTONE_HEADER`].
    #[must_use]
    pub fn tombstone(key: &'a [u8]) -> Record<'a> {
        Record { headers: HeaderList::TombstonePairs(&[]), ..Record::new(&[]).with_key(key) }
    }

    /// Returns whether the record deletes its key: its value is empty or a lone carriage return,
    /// and it has the header [`TOMBSTONE_HEADER`] with the value `true`, `1` or none.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        let marks_tombstone = |(name, value): (&str, &[u8])| {
            name == TOMBSTONE_HEADER && matches!(value, b"" | b"true" | b"1")
        };
        // `palisade produce --tombstones` stores the carriage return of a line that ends in CRLF.
        matches!(self.value, b"" | b"\r") && self.headers().any(marks_tombstone)
    }

    /// Sets the key. An empty key differs from no key.
    #[must_use]
    pub fn with_key(self, key: &'a [u8]) -> Record<'a> {
        Record { key: Some(key), ..self }
    }

    /// Sets the headers. Their order is kept, and a name may repeat. A tombstone keeps its
    /// [`TOMBSTONE_HEADER`], unless `headers` has that name too.
    #[must_use]
    pub fn with_headers(self, headers: &'a [(&'a str, &'a [u8])]) -> Record<'a> {
        if self.is_tombstone() && headers.iter().all(|(name, _)| *name != TOMBSTONE_HEADER) {
            return Record { headers: HeaderList::TombstonePairs(headers), ..self };
        }
        Record { headers: HeaderList::Pairs(headers), ..self }
    }

    /// Sets the client's timestamp, which need not increase along the log.
    #[must_use]
    pub fn with_timestamp(self, timestamp: WallTime) -> Record<'a> {
        Record { timestamp, ..self }
    }

    /// Returns the value.
    #[must_use]
    #[inline]
    pub fn value(&self) -> &'a [u8] {
        self.value
    }

    /// Returns the key, if the record has one.
    #[must_use]
    pub fn key(&self) -> Option<&'a [u8]> {
        self.key
    }

    /// Iterates over the names and values of the headers.
    #[must_use]
    pub fn headers(&self) -> Headers<'a> {
        Headers(self.headers)
    }

    /// Sets the timestamp, unless the record has one.
    #[must_use]
    pub fn or_timestamp(self, timestamp: WallTime) -> Record<'a> {
        if self.timestamp == WallTime::UNKNOWN { self.with_timestamp(timestamp) } else { self }
    }

    /// Returns the client's timestamp, or [`WallTime::UNKNOWN`]. A stored record without its own
    /// has that of its batch: the `client_time`, or the
    /// highest timestamp of the other records if that is later.
    #[must_use]
    pub fn timestamp(&self) -> WallTime {
        self.timestamp
    }

    /// Returns whether the plain layout can hold this record.
    pub(crate) fn is_plain(&self) -> bool {
        self.key.is_none() && self.timestamp == WallTime::UNKNOWN && self.headers().next().is_none()
    }

    /// Returns the size in a keyed batch, without the length prefix.
    pub(crate) fn encoded_bytes(&self) -> Result<usize, BatchError> {
        let key_bytes = self.key.map_or(0, <[u8]>::len);
        let headers_bytes = self.headers_bytes();
        if key_bytes > KEY_BYTES_MAX {
            return Err(BatchError::KeyTooLarge { bytes: key_bytes, bytes_max: KEY_BYTES_MAX });
        }
        if headers_bytes > HEADERS_BYTES_MAX {
            let bytes = headers_bytes;
            let bytes_max = HEADERS_BYTES_MAX;
            return Err(BatchError::HeadersTooLarge { bytes, bytes_max });
        }
        Ok(FIXED_BYTES + key_bytes + headers_bytes + self.value.len())
    }

    fn headers_bytes(&self) -> usize {
        let sizes = self.headers().map(|(name, value)| name.len() + value.len());
        sizes.fold(0, |sum: usize, bytes| sum.saturating_add(HEADER_PREFIX_BYTES + bytes))
    }

    /// Appends a record that has passed [`encoded_bytes`](Self::encoded_bytes) to `target`.
    pub(crate) fn encode(&self, target: &mut Vec<u8>) {
        let length = |bytes: usize| u16::try_from(bytes).expect("the size was checked");
        target.extend_from_slice(&self.timestamp.0.to_le_bytes());
        target.extend_from_slice(&self.key.map_or(NO_KEY, |key| length(key.len())).to_le_bytes());
        target.extend_from_slice(&length(self.headers_bytes()).to_le_bytes());
        target.extend_from_slice(self.key.unwrap_or_default());
        for (name, value) in self.headers() {
            target.extend_from_slice(&length(name.len()).to_le_bytes());
            target.extend_from_slice(&length(value.len()).to_le_bytes());
            target.extend_from_slice(name.as_bytes());
            target.extend_from_slice(value);
        }
        target.extend_from_slice(self.value);
    }

    /// Decodes a keyed record, without looking into its headers.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Record<'a>> {
        let (timestamp, rest) = bytes.split_first_chunk()?;
        let (key_bytes, rest) = split_length(rest)?;
        let (headers_bytes, rest) = split_length(rest)?;
        let has_key = key_bytes != usize::from(NO_KEY);
        let (key, rest) = rest.split_at_checked(if has_key { key_bytes } else { 0 })?;
        let (headers, value) = rest.split_at_checked(headers_bytes)?;
        Some(Record {
            value,
            key: has_key.then_some(key),
            headers: HeaderList::Encoded(headers),
            timestamp: WallTime(u64::from_le_bytes(*timestamp)),
        })
    }

    fn encoded_headers(&self) -> &'a [u8] {
        let HeaderList::Encoded(headers) = self.headers else {
            unreachable!("a decoded record has encoded headers")
        };
        headers
    }

    /// Returns whether the headers of a decoded record can all be read.
    pub(crate) fn has_valid_headers(&self) -> bool {
        match self.headers {
            HeaderList::Pairs(_) | HeaderList::TombstonePairs(_) => true,
            HeaderList::Encoded(bytes) => self.headers_bytes() == bytes.len(),
        }
    }
}

fn split_length(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    Some((usize::from(u16::from_le_bytes(*length)), rest))
}

/// An iterator over the names and values of a record's headers.
#[derive(Clone, Debug)]
pub struct Headers<'a>(HeaderList<'a>);

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a str, &'a [u8]);

    fn next(&mut self) -> Option<(&'a str, &'a [u8])> {
        match self.0 {
            HeaderList::Pairs(pairs) => {
                let (first, rest) = pairs.split_first()?;
                self.0 = HeaderList::Pairs(rest);
                Some(*first)
            }
            HeaderList::TombstonePairs([first, rest @ ..]) => {
                self.0 = HeaderList::TombstonePairs(rest);
                Some(*first)
            }
            HeaderList::TombstonePairs([]) => {
                self.0 = HeaderList::Pairs(&[]);
                Some((TOMBSTONE_HEADER, &[]))
            }
            HeaderList::Encoded(bytes) => {
                let (name_bytes, rest) = split_length(bytes)?;
                let (value_bytes, rest) = split_length(rest)?;
                let (name, rest) = rest.split_at_checked(name_bytes)?;
                let (value, rest) = rest.split_at_checked(value_bytes)?;
                let name = std::str::from_utf8(name).ok()?;
                self.0 = HeaderList::Encoded(rest);
                Some((name, value))
            }
        }
    }
}

/// A record of the log with its offset.
#[derive(Clone, Debug)]
pub struct StoredRecord {
    offset: Offset,
    append_time: WallTime,
    timestamp: WallTime,
    key: Option<Bytes>,
    headers: Bytes,
    value: Bytes,
}

impl StoredRecord {
    /// Shares a `record` that was decoded from `payload`.
    pub(crate) fn share(
        payload: &Bytes,
        (offset, record): (Offset, Record<'_>),
        append_time: WallTime,
    ) -> StoredRecord {
        StoredRecord {
            offset,
            append_time,
            timestamp: record.timestamp,
            key: record.key.map(|key| payload.slice_ref(key)),
            headers: payload.slice_ref(record.encoded_headers()),
            value: payload.slice_ref(record.value),
        }
    }

    /// Copies a decoded `record`.
    pub(crate) fn copy(
        (offset, record): (Offset, Record<'_>),
        append_time: WallTime,
    ) -> StoredRecord {
        StoredRecord {
            offset,
            append_time,
            timestamp: record.timestamp,
            key: record.key.map(Bytes::copy_from_slice),
            headers: Bytes::copy_from_slice(record.encoded_headers()),
            value: Bytes::copy_from_slice(record.value),
        }
    }

    /// Returns the record's offset.
    #[must_use]
    pub fn offset(&self) -> Offset {
        self.offset
    }

    /// Returns the server's time of the append.
    #[must_use]
    pub fn append_time(&self) -> WallTime {
        self.append_time
    }

    /// Returns the value.
    #[must_use]
    pub fn value(&self) -> &Bytes {
        &self.value
    }

    /// Returns the key, if the record has one.
    #[must_use]
    pub fn key(&self) -> Option<&Bytes> {
        self.key.as_ref()
    }

    /// Iterates over the names and values of the headers.
    #[must_use]
    pub fn headers(&self) -> Headers<'_> {
        Headers(HeaderList::Encoded(&self.headers))
    }

    /// Returns the client's timestamp; see [`Record::timestamp`].
    #[must_use]
    pub fn timestamp(&self) -> WallTime {
        self.timestamp
    }

    /// Borrows the record, for example to append it to another log.
    #[must_use]
    pub fn as_record(&self) -> Record<'_> {
        Record {
            value: &self.value,
            key: self.key.as_deref(),
            headers: HeaderList::Encoded(&self.headers),
            timestamp: self.timestamp,
        }
    }
}
