//! The records of a batch. Each is a length, an attribute byte, the deltas of its timestamp and its
//! offset, a key, a value and headers. Lengths and deltas are zigzag varints; -1 is null.

use std::borrow::Cow;

use crate::BatchError;

/// The uncompressed records of a batch.
#[derive(Debug)]
pub struct Body<'a> {
    pub(crate) bytes: Cow<'a, [u8]>,
    pub(crate) count: u32,
    pub(crate) span: u32,
    pub(crate) timestamps: Timestamps,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Timestamps {
    RelativeTo(i64),
    All(i64),
}

/// One record.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Record<'a> {
    /// Milliseconds since 1970, or -1.
    pub timestamp: i64,
    /// The key, unless it is null.
    pub key: Option<&'a [u8]>,
    /// The value, unless it is null.
    pub value: Option<&'a [u8]>,
    /// The headers, whose names may repeat.
    pub headers: Headers<'a>,
    /// The record's offset minus the base offset of its batch.
    pub offset_delta: u32,
    pub(crate) encoded: &'a [u8],
}

impl Record<'_> {
    /// Returns the record's size in an uncompressed batch.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.encoded.len()
    }
}

/// Iterates over the names and the nullable values of a record's headers.
#[derive(Clone, Debug)]
pub struct Headers<'a>(Cursor<'a>);

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.header()
    }
}

impl Body<'_> {
    /// Iterates over the records, whose offsets rise. It ends after the first error.
    pub fn records(&self) -> impl Iterator<Item = Result<Record<'_>, BatchError>> {
        let mut rest = Cursor(&self.bytes);
        let mut next = Some(0);
        let mut delta_min = 0;
        std::iter::from_fn(move || {
            let index = next.take()?;
            if index == self.count || rest.0.is_empty() {
                let is_complete = index == self.count && rest.0.is_empty();
                return (!is_complete).then_some(Err(BatchError::Count));
            }
            let deltas = delta_min..=self.span - self.count + index;
            let record =
                rest.record(self.timestamps).filter(|it| deltas.contains(&it.offset_delta));
            delta_min = record.as_ref().map_or(0, |it| it.offset_delta + 1);
            next = record.is_some().then_some(index + 1);
            Some(record.ok_or(BatchError::Record))
        })
    }
}

/// The bytes that are left. A method returns `None` if they are malformed.
#[derive(Clone, Debug)]
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    #[inline]
    fn record(&mut self, timestamps: Timestamps) -> Option<Record<'a>> {
        let before = self.0;
        let mut fields = Cursor(self.nullable()??.get(1..)?);
        let encoded = &before[..before.len() - self.0.len()];
        let timestamp = match (timestamps, fields.varint()?) {
            (Timestamps::RelativeTo(base), delta) => base.wrapping_add(delta),
            (Timestamps::All(timestamp), _) => timestamp,
        };
        let offset_delta = u32::try_from(fields.varint()?).ok()?;
        let key = fields.nullable()?;
        let value = fields.nullable()?;
        let count = u32::try_from(fields.varint()?).ok()?;
        let headers = Headers(fields.clone());
        (0..count).try_for_each(|_| fields.header().map(drop))?;
        fields.0.is_empty().then_some(Record {
            timestamp,
            key,
            value,
            headers,
            offset_delta,
            encoded,
        })
    }

    fn header(&mut self) -> Option<(&'a [u8], Option<&'a [u8]>)> {
        Some((self.nullable()??, self.nullable()?))
    }

    #[inline]
    fn nullable(&mut self) -> Option<Option<&'a [u8]>> {
        match self.varint()? {
            -1 => Some(None),
            length => self.0.split_off(..usize::try_from(length).ok()?).map(Some),
        }
    }

    #[inline]
    fn varint(&mut self) -> Option<i64> {
        let mut zigzag = 0_u64;
        let mut shift = 0;
        while shift < u64::BITS {
            let byte = *self.0.split_off_first()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
            shift += 7;
        }
        None
    }
}
