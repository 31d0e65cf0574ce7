//! The messages that the handlers declare, for tests and benchmarks that act as clients. No I/O.
//!
//! A struct has the fields of every version that is served, and gains fields with new versions.

use bytes::Bytes;

pub use crate::api::messages::*;
pub use crate::cluster::{Endpoint, Leader};
use crate::wire::API_VERSIONS_KEY;
pub use crate::wire::{
    Api, DecodeError, Decoder, ELEMENTS_MAX, Encoder, ErrorCode, Nullable, Records, Request, Wire,
};

/// Encodes the frame of a request, with an empty client id.
pub fn encode_request<R: Request>(request: &R, version: i16, correlation_id: i32) -> Vec<Bytes> {
    let mut encoder = Encoder::new(version);
    encoder.write(&R::API.key);
    encoder.write(&version);
    encoder.write(&correlation_id);
    encoder.write(&String::new());
    encoder.is_flexible = R::API.is_flexible(version);
    encoder.end_struct();
    encoder.write(request);
    encoder.finish()
}

/// Decodes the frame of a response, and returns it with its correlation id.
///
/// # Errors
///
/// [`DecodeError`]: the frame is not such a response.
pub fn decode_response<R: Request>(
    frame: Bytes,
    version: i16,
) -> Result<(i32, R::Response), DecodeError> {
    let mut decoder = Decoder::new(frame, version);
    decoder.is_flexible = R::API.is_flexible(version);
    let correlation_id = decoder.read()?;
    if R::API.key != API_VERSIONS_KEY {
        decoder.end_struct()?;
    }
    Ok((correlation_id, decoder.read()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_array_length_allocates_nothing() {
        let mut decoder = Decoder::new(Bytes::from_static(b"\x7f\xff\xff\xff"), 1);

        assert_eq!(decoder.read::<MetadataRequest>(), Err(DecodeError::TooManyElements));
    }
}
