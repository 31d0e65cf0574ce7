//! Kafka's encodings of values.
//!
//! The classic encoding has lengths of fixed width. The *flexible* one has a varint of the length
//! plus one, and ends each struct with tagged fields.
//!
//! A length from the peer never allocates: an array grows as its elements are decoded, and one
//! message has at most [`ELEMENTS_MAX`] of them.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::ErrorCode;

/// The most array elements in one message, counted over all of its arrays.
pub const ELEMENTS_MAX: usize = 1 << 17;

/// A smaller part is copied, which costs less than another entry in a vectored write.
const SHARED_BYTES_MIN: usize = 1 << 10;

/// Why some bytes are not a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    #[error("the message is truncated")]
    Truncated,
    #[error("a length is invalid")]
    Length,
    #[error("a string is not UTF-8")]
    Utf8,
    #[error("the message has more than {ELEMENTS_MAX} array elements")]
    TooManyElements,
}

/// Reads the values of one message.
#[derive(Clone, Debug)]
pub struct Decoder {
    rest: Bytes,
    pub version: i16,
    pub is_flexible: bool,
    elements_left: usize,
}

impl Decoder {
    pub fn new(bytes: Bytes, version: i16) -> Decoder {
        Decoder { rest: bytes, version, is_flexible: false, elements_left: ELEMENTS_MAX }
    }

    /// Reads the next value.
    ///
    /// # Errors
    ///
    /// [`DecodeError`]: the bytes are not such a value.
    pub fn read<T: Wire>(&mut self) -> Result<T, DecodeError> {
        T::decode(self)
    }

    /// Skips the tagged fields at the end of a struct.
    ///
    /// # Errors
    ///
    /// [`DecodeError`]: they are malformed.
    pub fn end_struct(&mut self) -> Result<(), DecodeError> {
        self.read_tagged(|_, _| Ok(()))
    }

    /// Ends a struct, and passes each tag to `read` with a decoder for its value.
    pub(crate) fn read_tagged(
        &mut self,
        mut read: impl FnMut(usize, &mut Decoder) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        for _ in 0..count {
            let tag = self.varint()?;
            let bytes = self.varint()?;
            let mut value = Decoder { rest: self.take(bytes)?, ..*self };
            read(tag, &mut value)?;
            self.elements_left = value.elements_left;
        }
        Ok(())
    }

    /// Reads a length, which is a `C` in the classic encoding. Returns `None` for a null value.
    fn length<C: Wire + Into<i32>>(&mut self) -> Result<Option<usize>, DecodeError> {
        if self.is_flexible {
            return Ok(self.varint()?.checked_sub(1));
        }
        match self.read::<C>()?.into() {
            -1 => Ok(None),
            length => usize::try_from(length).map(Some).or(Err(DecodeError::Length)),
        }
    }

    fn varint(&mut self) -> Result<usize, DecodeError> {
        let mut value = 0;
        for shift in (0..u32::BITS).step_by(7) {
            let byte = self.read::<i8>()?.cast_unsigned();
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(DecodeError::Length)
    }

    fn take(&mut self, bytes: usize) -> Result<Bytes, DecodeError> {
        if bytes > self.rest.len() {
            Err(DecodeError::Truncated)
        } else {
            Ok(self.rest.split_to(bytes))
        }
    }
}

/// Writes one frame. Large payloads are shared instead of copied.
#[derive(Debug)]
pub struct Encoder {
    pub version: i16,
    pub is_flexible: bool,
    /// The finished parts. The first one starts with room for the frame's length.
    parts: Vec<Bytes>,
    first: Option<BytesMut>,
    open: BytesMut,
    /// The first error code that was written, for the metrics.
    pub(super) first_error: ErrorCode,
}

impl Encoder {
    pub fn new(version: i16) -> Encoder {
        let mut open = BytesMut::with_capacity(256);
        open.put_u32(0);
        Encoder {
            version,
            is_flexible: false,
            parts: Vec::new(),
            first: None,
            open,
            first_error: ErrorCode::NONE,
        }
    }

    pub fn write<T: Wire>(&mut self, value: &T) {
        value.encode(self);
    }

    pub fn write_raw(&mut self, bytes: &[u8]) {
        self.open.extend_from_slice(bytes);
    }

    pub fn end_struct(&mut self) {
        self.write_tagged(&[]);
    }

    /// Ends a struct with the tagged fields that are present, in the order of their tags.
    pub(crate) fn write_tagged(&mut self, fields: &[Option<(usize, Bytes)>]) {
        if self.is_flexible {
            self.varint(fields.iter().flatten().count());
            for (tag, value) in fields.iter().flatten() {
                self.varint(*tag);
                self.varint(value.len());
                self.write_raw(value);
            }
        }
    }

    /// Encodes the value of a tagged field.
    pub(crate) fn tagged(&self, value: &impl Wire) -> Bytes {
        let mut encoder = Encoder { is_flexible: true, ..Encoder::new(self.version) };
        encoder.write(value);
        Bytes::from(encoder.finish().concat()).slice(size_of::<u32>()..)
    }

    /// Writes a length, which is a `C` in the classic encoding, or `None` for a null value.
    fn length<C: Wire + From<i8> + TryFrom<usize>>(&mut self, length: Option<usize>) {
        if !self.is_flexible {
            let classic = length.map_or(Some(C::from(-1)), |length| length.try_into().ok());
            return self.write(&classic.expect("strings are cut, and messages are below 2 GiB"));
        }
        self.varint(length.map_or(0, |length| length + 1));
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.write_raw(&[value.to_le_bytes()[0] | 0x80]);
            value >>= 7;
        }
        self.write_raw(&value.to_le_bytes()[..1]);
    }

    /// Returns the parts of the frame, which starts with its length.
    ///
    /// # Panics
    ///
    /// If the frame exceeds 2 GiB.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.end_part();
        let mut first = self.first.unwrap_or_default();
        let bytes = first.len() - 4 + self.parts.iter().map(Bytes::len).sum::<usize>();
        first[..4].copy_from_slice(&i32::try_from(bytes).expect("it is below 2 GiB").to_be_bytes());
        self.parts.insert(0, first.freeze());
        self.parts
    }

    fn share(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_BYTES_MIN {
            return self.write_raw(bytes);
        }
        self.end_part();
        self.parts.push(bytes.clone());
    }

    fn end_part(&mut self) {
        match self.open.split() {
            part if self.first.is_none() => self.first = Some(part),
            part if part.is_empty() => {}
            part => self.parts.push(part.freeze()),
        }
    }
}

/// A value in a message.
pub trait Wire: Sized {
    fn encode(&self, encoder: &mut Encoder);

    /// Reads the value.
    ///
    /// # Errors
    ///
    /// [`DecodeError`]: the bytes are not such a value.
    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError>;
}

macro_rules! integers {
    ($($integer:ty: $get:ident),*) => {$(
        impl Wire for $integer {
            fn encode(&self, encoder: &mut Encoder) {
                encoder.write_raw(&self.to_be_bytes());
            }

            fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
                decoder.rest.$get().or(Err(DecodeError::Truncated))
            }
        }
    )*};
}

integers!(i8: try_get_i8, i16: try_get_i16, i32: try_get_i32, i64: try_get_i64);
// A port, and a UUID.
integers!(u16: try_get_u16, u128: try_get_u128);

impl Wire for bool {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(&i8::from(*self));
    }

    fn decode(decoder: &mut Decoder) -> Result<bool, DecodeError> {
        Ok(decoder.read::<i8>()? != 0)
    }
}

/// A string that is too long for its length field is cut. Only error messages can be.
impl Wire for String {
    fn encode(&self, encoder: &mut Encoder) {
        let text = &self[..self.floor_char_boundary(i16::MAX as usize)];
        encoder.length::<i16>(Some(text.len()));
        encoder.write_raw(text.as_bytes());
    }

    fn decode(decoder: &mut Decoder) -> Result<String, DecodeError> {
        decoder.read().map(Option::unwrap_or_default)
    }
}

impl Wire for Option<String> {
    fn encode(&self, encoder: &mut Encoder) {
        match self {
            Some(text) => encoder.write(text),
            None => encoder.length::<i16>(None),
        }
    }

    fn decode(decoder: &mut Decoder) -> Result<Option<String>, DecodeError> {
        let Some(bytes) = decoder.length::<i16>()? else { return Ok(None) };
        i16::try_from(bytes).or(Err(DecodeError::Length))?;
        String::from_utf8(decoder.take(bytes)?.to_vec()).map(Some).or(Err(DecodeError::Utf8))
    }
}

/// The bytes are copied, because groups keep them long after the request.
impl Wire for Bytes {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.length::<i32>(Some(self.len()));
        encoder.share(self);
    }

    fn decode(decoder: &mut Decoder) -> Result<Bytes, DecodeError> {
        let bytes = decoder.length::<i32>()?.unwrap_or(0);
        Ok(Bytes::copy_from_slice(&decoder.take(bytes)?))
    }
}

/// Record batches, as parts that are sent back to back. Decoding shares the frame as one part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records(pub Vec<Bytes>);

impl Wire for Records {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.length::<i32>(Some(self.0.iter().map(Bytes::len).sum()));
        self.0.iter().for_each(|part| encoder.share(part));
    }

    fn decode(decoder: &mut Decoder) -> Result<Records, DecodeError> {
        let bytes = decoder.length::<i32>()?.unwrap_or(0);
        Ok(Records(vec![decoder.take(bytes)?]))
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.length::<i32>(Some(self.len()));
        self.iter().for_each(|element| encoder.write(element));
    }

    fn decode(decoder: &mut Decoder) -> Result<Vec<T>, DecodeError> {
        decoder.read().map(Option::unwrap_or_default)
    }
}

impl<T: Wire> Wire for Option<Vec<T>> {
    fn encode(&self, encoder: &mut Encoder) {
        match self {
            Some(elements) => encoder.write(elements),
            None => encoder.length::<i32>(None),
        }
    }

    fn decode(decoder: &mut Decoder) -> Result<Option<Vec<T>>, DecodeError> {
        let Some(count) = decoder.length::<i32>()? else { return Ok(None) };
        let left = decoder.elements_left.checked_sub(count);
        decoder.elements_left = left.ok_or(DecodeError::TooManyElements)?;
        (0..count).map(|_| decoder.read()).collect::<Result<_, _>>().map(Some)
    }
}

/// A struct that may be null.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Nullable<T>(pub Option<T>);

impl<T: Wire> Wire for Nullable<T> {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write::<i8>(if self.0.is_some() { &1 } else { &-1 });
        self.0.iter().for_each(|value| encoder.write(value));
    }

    fn decode(decoder: &mut Decoder) -> Result<Nullable<T>, DecodeError> {
        (decoder.read::<i8>()? >= 0).then(|| decoder.read()).transpose().map(Nullable)
    }
}
