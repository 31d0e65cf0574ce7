//! The envelope: the first twelve bytes of every structure in every format version.
//!
//! The header's checksum can be verified without knowing the version, so a flipped bit in the
//! version is reported as corruption and never as a newer format.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 4 | magic |
//! | 4 | 2 | version, from 1 |
//! | 6 | 2 | header bytes, these twelve included |
//! | 8 | 4 | header crc: CRC-32 of the header without this field |
//!
//! A *wrapped* structure has a header of 24 bytes and then its payload. After the envelope, that
//! header has the size of the payload (4), its crc (4) and 0 (4).

use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldWriter};

/// The size of the envelope. A structure's own fields start here.
pub(crate) const ENVELOPE_BYTES: usize = 12;

const CRC_AT: usize = 8;

/// The constants that identify one kind of structure.
#[derive(Clone, Copy)]
pub(crate) struct Envelope {
    pub(crate) what: Structure,
    pub(crate) magic: [u8; 4],
    pub(crate) version: u16,
    pub(crate) header_bytes: u16,
}

impl Envelope {
    /// Writes the envelope at the start of `header`, whose other fields are final, and returns the
    /// header's crc.
    pub(crate) fn seal(self, header: &mut [u8]) -> u32 {
        assert!(header.len() == usize::from(self.header_bytes));
        let mut fields = FieldWriter::at(header, 0);
        fields.raw(&self.magic);
        fields.u16(self.version);
        fields.u16(self.header_bytes);
        let crc = header_crc(header);
        header[CRC_AT..ENVELOPE_BYTES].copy_from_slice(&crc.to_le_bytes());
        crc
    }

    /// Validates the envelope at the start of `bytes`. Returns a reader over the header's other
    /// fields, and the header's crc.
    #[inline]
    pub(crate) fn open(self, bytes: &[u8]) -> Result<(FieldReader<'_>, u32), FormatError> {
        let what = self.what;
        let mut fields = FieldReader::at(bytes, 0, what);
        let magic = fields.u32()?;
        if magic != u32::from_le_bytes(self.magic) {
            return Err(FormatError::Magic { what, found: magic });
        }
        let version = fields.u16()?;
        let header_bytes = usize::from(fields.u16()?);
        let stored = fields.u32()?;
        if !(ENVELOPE_BYTES..=crate::id::BLOCK_BYTES).contains(&header_bytes) {
            return Err(self.field("header bytes", header_bytes as u64));
        }
        let Some(header) = bytes.get(..header_bytes) else {
            return Err(FormatError::Truncated { what, bytes: bytes.len(), needed: header_bytes });
        };
        let computed = header_crc(header);
        if stored != computed {
            return Err(FormatError::HeaderCrc { what, stored, computed });
        }
        if version > self.version {
            return Err(FormatError::NewerVersion {
                what,
                found: version,
                supported: self.version,
            });
        }
        if version != self.version {
            return Err(self.field("version", u64::from(version)));
        }
        if header_bytes != usize::from(self.header_bytes) {
            return Err(self.field("header bytes", header_bytes as u64));
        }
        Ok((FieldReader::at(header, ENVELOPE_BYTES, what), stored))
    }

    /// The envelope that opens `bytes`, for a structure whose earlier versions are still valid.
    pub(crate) fn or_earlier(self, bytes: &[u8]) -> Envelope {
        let found = FieldReader::at(bytes, self.magic.len(), self.what).u16();
        Envelope { version: found.unwrap_or(1).clamp(1, self.version), ..self }
    }

    /// Returns whether `bytes` start with the remains of a group or frame header, however corrupt.
    /// That is the case if the file's random id is intact, or if half of the id is intact along
    /// with the magic or the position. `id` and `position` are pairs of a field's position in the
    /// header and its expected value.
    ///
    /// The magic and position alone are not enough: a producer can put them into records, which
    /// remain from the file's previous use.
    pub(crate) fn is_remnant(self, bytes: &[u8], id: (usize, u64), position: (usize, u64)) -> bool {
        let is_placed = bytes.starts_with(&self.magic) || intact_bytes(bytes, position) == 8;
        intact_bytes(bytes, id) >= if is_placed { 4 } else { 8 }
    }

    pub(crate) fn field(self, field: &'static str, value: u64) -> FormatError {
        FormatError::Field { what: self.what, field, value }
    }
}

/// The size of the header of a structure that consists of only an envelope and a payload:
///
/// | at | bytes | field |
/// |---|---|---|
/// | 0 | 12 | envelope, header bytes 24 |
/// | 12 | 4 | payload bytes |
/// | 16 | 4 | payload crc |
/// | 20 | 4 | 0 |
/// | 24 | | payload |
pub(crate) const WRAPPED_HEADER_BYTES: usize = 24;

impl Envelope {
    /// Returns the envelope of a structure that is encoded with [`wrap`](Self::wrap).
    pub(crate) const fn of_payload(what: Structure, magic: [u8; 4], version: u16) -> Envelope {
        Envelope { what, magic, version, header_bytes: 24 }
    }

    /// Returns `payload` with a header prepended.
    pub(crate) fn wrap(self, payload: &[u8]) -> Vec<u8> {
        let mut bytes = vec![0; WRAPPED_HEADER_BYTES + payload.len()];
        self.wrap_into(payload, &mut bytes);
        bytes
    }

    /// Fills `target`, which must be large enough, with a header, `payload` and zero padding.
    pub(crate) fn wrap_into(self, payload: &[u8], target: &mut [u8]) {
        let (header, rest) = target.split_at_mut(WRAPPED_HEADER_BYTES);
        rest[..payload.len()].copy_from_slice(payload);
        rest[payload.len()..].fill(0);
        self.write_header(header, [payload]);
    }

    /// Writes the header of a payload that is given in pieces.
    pub(crate) fn write_header<'a>(
        self,
        header: &mut [u8],
        payload: impl IntoIterator<Item = &'a [u8]>,
    ) {
        let mut payload_bytes = 0;
        let mut checksum = crc32fast::Hasher::new();
        for piece in payload {
            payload_bytes += piece.len();
            checksum.update(piece);
        }
        let mut fields = FieldWriter::at(header, ENVELOPE_BYTES);
        fields.u32(u32::try_from(payload_bytes).expect("payloads have limits far below 4 GiB"));
        fields.u32(checksum.finalize());
        fields.u32(0);
        self.seal(header);
    }

    /// Returns the size of the whole structure, according to the header at the start of `bytes`.
    pub(crate) fn wrapped_bytes(self, bytes: &[u8]) -> Result<usize, FormatError> {
        let (mut fields, _) = self.open(bytes)?;
        Ok(WRAPPED_HEADER_BYTES.saturating_add(fields.u32()? as usize))
    }

    /// Validates the wrapped structure at the start of `bytes`, and returns a reader over its
    /// payload.
    pub(crate) fn unwrap(self, bytes: &[u8]) -> Result<FieldReader<'_>, FormatError> {
        let (mut fields, _) = self.open(bytes)?;
        let payload_bytes = fields.u32()? as usize;
        let stored = fields.u32()?;
        let reserved = fields.u32()?;
        if reserved != 0 {
            return Err(self.field("reserved", u64::from(reserved)));
        }
        let needed = WRAPPED_HEADER_BYTES.saturating_add(payload_bytes);
        let Some(payload) = bytes.get(WRAPPED_HEADER_BYTES..needed) else {
            return Err(FormatError::Truncated { what: self.what, bytes: bytes.len(), needed });
        };
        let computed = crc32fast::hash(payload);
        if computed != stored {
            return Err(FormatError::PayloadCrc { what: self.what, stored, computed });
        }
        Ok(FieldReader::at(payload, 0, self.what))
    }
}

fn header_crc(header: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&header[..CRC_AT]);
    crc.update(&header[ENVELOPE_BYTES..]);
    crc.finalize()
}

/// Counts the bytes of the field at position `at` that match `value`.
fn intact_bytes(bytes: &[u8], (at, value): (usize, u64)) -> usize {
    let pairs = bytes.iter().skip(at).zip(value.to_le_bytes());
    pairs.filter(|(found, expected)| *found == expected).count()
}
