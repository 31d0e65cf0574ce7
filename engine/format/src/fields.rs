//! Sequential little-endian fields: writers for slices and vectors, and a bounds-checked reader.

use super::error::{FormatError, Structure};
use crate::id::NameError;

/// 64 PiB, or a million increments per second for two thousand years.
const BOUNDED_END: u64 = 1 << 56;

/// Writes fields into a slice that the caller has sized.
pub(crate) struct FieldWriter<'a> {
    bytes: &'a mut [u8],
    at: usize,
}

impl<'a> FieldWriter<'a> {
    pub(crate) fn at(bytes: &'a mut [u8], at: usize) -> FieldWriter<'a> {
        FieldWriter { bytes, at }
    }

    /// Returns the position of the next field.
    pub(crate) fn position(&self) -> usize {
        self.at
    }

    pub(crate) fn raw(&mut self, field: &[u8]) {
        self.bytes[self.at..self.at + field.len()].copy_from_slice(field);
        self.at += field.len();
    }

    pub(crate) fn u8(&mut self, field: u8) {
        self.raw(&[field]);
    }

    pub(crate) fn u16(&mut self, field: u16) {
        self.raw(&field.to_le_bytes());
    }

    pub(crate) fn u32(&mut self, field: u32) {
        self.raw(&field.to_le_bytes());
    }

    pub(crate) fn u64(&mut self, field: u64) {
        self.raw(&field.to_le_bytes());
    }
}

/// Appends fields to a vector that grows.
#[derive(Debug, Default)]
pub struct FieldVec {
    pub bytes: Vec<u8>,
}

impl FieldVec {
    pub fn raw(&mut self, field: &[u8]) {
        self.bytes.extend_from_slice(field);
    }

    pub fn u8(&mut self, field: u8) {
        self.raw(&[field]);
    }

    pub fn u32(&mut self, field: u32) {
        self.raw(&field.to_le_bytes());
    }

    pub fn u64(&mut self, field: u64) {
        self.raw(&field.to_le_bytes());
    }

    pub fn u128(&mut self, field: u128) {
        self.raw(&field.to_le_bytes());
    }

    /// Writes the length of the list or byte string that follows, as a `u32`.
    pub fn count(&mut self, count: usize) {
        self.u32(u32::try_from(count).expect("lists have limits far below 2^32"));
    }
}

/// Reads fields from a slice. Reading past its end returns [`FormatError::Truncated`].
#[derive(Debug)]
pub struct FieldReader<'a> {
    bytes: &'a [u8],
    at: usize,
    what: Structure,
}

impl<'a> FieldReader<'a> {
    pub fn at(bytes: &'a [u8], at: usize, what: Structure) -> FieldReader<'a> {
        FieldReader { bytes, at, what }
    }

    pub fn raw(&mut self, bytes: usize) -> Result<&'a [u8], FormatError> {
        let left = self.bytes.get(self.at..).unwrap_or_default();
        let Some(field) = left.get(..bytes) else {
            let needed = self.at.saturating_add(bytes);
            return Err(FormatError::Truncated {
                what: self.what,
                bytes: self.bytes.len(),
                needed,
            });
        };
        self.at += bytes;
        Ok(field)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], FormatError> {
        Ok(self.raw(N)?.try_into().expect("raw returns what was asked"))
    }

    pub(crate) fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.at..).unwrap_or_default()
    }

    pub fn u8(&mut self) -> Result<u8, FormatError> {
        Ok(self.array::<1>()?[0])
    }

    pub(crate) fn u16(&mut self) -> Result<u16, FormatError> {
        Ok(u16::from_le_bytes(self.array()?))
    }

    pub fn u32(&mut self) -> Result<u32, FormatError> {
        Ok(u32::from_le_bytes(self.array()?))
    }

    pub fn u64(&mut self) -> Result<u64, FormatError> {
        Ok(u64::from_le_bytes(self.array()?))
    }

    /// Reads a sequence number, a size or a position. Real ones stay far below the limit, which
    /// leaves room to add to them without an overflow.
    pub(crate) fn bounded(&mut self, field: &'static str) -> Result<u64, FormatError> {
        match self.u64()? {
            value if value < BOUNDED_END => Ok(value),
            value => Err(self.refuse(field, value)),
        }
    }

    pub fn u128(&mut self) -> Result<u128, FormatError> {
        Ok(u128::from_le_bytes(self.array()?))
    }

    /// Reads a count and then that many elements, each of at least `element_bytes_min`. A count
    /// that the remaining bytes cannot hold is rejected before anything is allocated.
    pub fn list<T>(
        &mut self,
        element_bytes_min: usize,
        mut element: impl FnMut(&mut Self) -> Result<T, FormatError>,
    ) -> Result<Vec<T>, FormatError> {
        let count = self.u32()? as usize;
        let needed = self.at.saturating_add(count.saturating_mul(element_bytes_min));
        if needed > self.bytes.len() {
            return Err(FormatError::Truncated {
                what: self.what,
                bytes: self.bytes.len(),
                needed,
            });
        }
        (0..count).map(|_| element(self)).collect()
    }

    /// Fails if any bytes follow the last field.
    pub fn end(&self) -> Result<(), FormatError> {
        match self.bytes.len().saturating_sub(self.at) {
            0 => Ok(()),
            left => Err(self.refuse("bytes after the last field", left as u64)),
        }
    }

    pub fn refuse(&self, field: &'static str, value: u64) -> FormatError {
        FormatError::Field { what: self.what, field, value }
    }

    pub fn refuse_name(&self, source: NameError) -> FormatError {
        FormatError::Name { what: self.what, source: Box::new(source) }
    }
}
