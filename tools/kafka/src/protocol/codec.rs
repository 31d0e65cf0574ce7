//! Kafka's classic encoding of values, and the macro that declares messages.
//!
//! A length from the peer never allocates: an array grows as its elements are decoded, and one
//! message has at most [`ELEMENTS_MAX`] of them.

use bytes::{Buf, BufMut, Bytes, BytesMut};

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
    #[error("a length is negative")]
    Length,
    #[error("a string is not UTF-8")]
    Utf8,
    #[error("the message has more than {ELEMENTS_MAX} array elements")]
    TooManyElements,
}

/// Reads the values of one message.
#[derive(Debug)]
pub struct Decoder {
    rest: Bytes,
    pub version: i16,
    elements_left: usize,
}

impl Decoder {
    pub fn new(bytes: Bytes, version: i16) -> Decoder {
        Decoder { rest: bytes, version, elements_left: ELEMENTS_MAX }
    }

    /// Reads the next value.
    ///
    /// # Errors
    ///
    /// [`DecodeError`]: the bytes are not such a value.
    pub fn read<T: Wire>(&mut self) -> Result<T, DecodeError> {
        T::decode(self)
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
    /// The finished parts. The first one starts with room for the frame's length.
    parts: Vec<Bytes>,
    first: Option<BytesMut>,
    open: BytesMut,
}

impl Encoder {
    pub fn new(version: i16) -> Encoder {
        let mut open = BytesMut::with_capacity(256);
        open.put_u32(0);
        Encoder { version, parts: Vec::new(), first: None, open }
    }

    pub fn write<T: Wire>(&mut self, value: &T) {
        value.encode(self);
    }

    pub fn write_raw(&mut self, bytes: &[u8]) {
        self.open.extend_from_slice(bytes);
    }

    /// Returns the parts of the frame, which starts with its length.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.end_part();
        let mut first = self.first.unwrap_or_default();
        let bytes = first.len() - 4 + self.parts.iter().map(Bytes::len).sum::<usize>();
        first[..4].copy_from_slice(&length_of(bytes).to_be_bytes());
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

fn length_of(count: usize) -> i32 {
    i32::try_from(count).expect("messages are far below 2 GiB")
}

/// Returns `None` for the length of a null value.
fn nullable(length: i32) -> Result<Option<usize>, DecodeError> {
    if length == -1 {
        Ok(None)
    } else {
        usize::try_from(length).map(Some).or(Err(DecodeError::Length))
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
        encoder.write(&i16::try_from(text.len()).expect("it was cut"));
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
            None => encoder.write(&-1_i16),
        }
    }

    fn decode(decoder: &mut Decoder) -> Result<Option<String>, DecodeError> {
        let Some(bytes) = nullable(decoder.read::<i16>()?.into())? else { return Ok(None) };
        String::from_utf8(decoder.take(bytes)?.to_vec()).map(Some).or(Err(DecodeError::Utf8))
    }
}

/// The bytes are copied, because groups keep them long after the request.
impl Wire for Bytes {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(&length_of(self.len()));
        encoder.share(self);
    }

    fn decode(decoder: &mut Decoder) -> Result<Bytes, DecodeError> {
        let bytes = nullable(decoder.read()?)?.unwrap_or(0);
        Ok(Bytes::copy_from_slice(&decoder.take(bytes)?))
    }
}

/// Record batches, as parts that are sent back to back. Decoding shares the frame as one part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records(pub Vec<Bytes>);

impl Wire for Records {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(&length_of(self.0.iter().map(Bytes::len).sum()));
        self.0.iter().for_each(|part| encoder.share(part));
    }

    fn decode(decoder: &mut Decoder) -> Result<Records, DecodeError> {
        let bytes = nullable(decoder.read()?)?.unwrap_or(0);
        Ok(Records(vec![decoder.take(bytes)?]))
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn encode(&self, encoder: &mut Encoder) {
        encoder.write(&length_of(self.len()));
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
            None => encoder.write(&-1_i32),
        }
    }

    fn decode(decoder: &mut Decoder) -> Result<Option<Vec<T>>, DecodeError> {
        let Some(count) = nullable(decoder.read()?)? else { return Ok(None) };
        let left = decoder.elements_left.checked_sub(count);
        decoder.elements_left = left.ok_or(DecodeError::TooManyElements)?;
        (0..count).map(|_| decoder.read()).collect::<Result<_, _>>().map(Some)
    }
}

/// Declares structs with their encoding. After its type, a field may list the versions that have
/// it, such as `, in 3..`, and then a default, such as `, or -1`. A semicolon ends it.
macro_rules! messages {
    ($($name:ident {
        $($field:ident: $type:ty $(, in $versions:expr)? $(, or $default:expr)?;)*
    })*) => {$(
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $(pub $field: $type,)*
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: messages!(@default $($default)?),)* }
            }
        }

        #[allow(unused, reason = "a message may have no fields")]
        impl $crate::protocol::Wire for $name {
            fn encode(&self, encoder: &mut $crate::protocol::Encoder) {
                $(if messages!(@has encoder.version $(, $versions)?) {
                    encoder.write(&self.$field);
                })*
            }

            fn decode(
                decoder: &mut $crate::protocol::Decoder,
            ) -> Result<$name, $crate::protocol::DecodeError> {
                Ok($name { $($field: match messages!(@has decoder.version $(, $versions)?) {
                    true => decoder.read()?,
                    false => messages!(@default $($default)?),
                },)* })
            }
        }

        #[cfg(test)]
        #[allow(unused, reason = "a message may have no fields")]
        impl $crate::protocol::tests::Sample for $name {
            fn sample(sampler: &mut $crate::protocol::tests::Sampler) -> $name {
                $name { $($field: match messages!(@has sampler.version $(, $versions)?) {
                    true => sampler.field(stringify!($field)),
                    false => messages!(@default $($default)?),
                },)* }
            }
        }
    )*};
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@has $version:expr) => { true };
    (@has $version:expr, $versions:expr) => { $versions.contains(&$version) };
}

pub(crate) use messages;
