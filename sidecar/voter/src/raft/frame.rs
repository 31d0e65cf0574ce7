//! The frames between voters. The length is checked before any memory is allocated.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | length of the payload, little endian |
//! | 4 | CRC-32 of the payload |
//! | n | the payload, in postcard |

use palisade_sidecar_metadata::wire::frame::read_bytes;
use palisade_sidecar_metadata::wire::port::{Port, is_http};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The maximum payload size. It fits a snapshot chunk, or the entries of one AppendEntries request.
pub(crate) const FRAME_BYTES_MAX: usize = 8 << 20;
/// The size of the length and checksum.
const HEADER_BYTES: usize = 8;

/// An error from reading or writing a frame. The connection is unusable afterwards.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("the connection failed: {source}")]
    Io {
        #[from]
        source: std::io::Error,
    },
    #[error("this is {}; a voter's --listen is wanted", Port::Admin)]
    Http,
    #[error("a frame of {bytes} bytes is over the limit of {bytes_max}")]
    TooLong { bytes: usize, bytes_max: usize },
    #[error("a frame does not match its checksum")]
    Checksum,
    #[error("a frame does not decode: {source}")]
    Malformed {
        #[from]
        source: postcard::Error,
    },
}

/// Writes one value as a frame.
pub(crate) async fn write_frame<T: Serialize + Sync>(
    stream: &mut (impl AsyncWrite + Unpin),
    value: &T,
) -> Result<(), FrameError> {
    let mut frame = postcard::to_extend(value, vec![0; HEADER_BYTES])?;
    let bytes = frame.len() - HEADER_BYTES;
    let length = u32::try_from(bytes).ok().filter(|_| bytes <= FRAME_BYTES_MAX);
    let Some(length) = length else {
        return Err(FrameError::TooLong { bytes, bytes_max: FRAME_BYTES_MAX });
    };
    let crc = crc32fast::hash(&frame[HEADER_BYTES..]);
    frame[..4].copy_from_slice(&length.to_le_bytes());
    frame[4..HEADER_BYTES].copy_from_slice(&crc.to_le_bytes());
    stream.write_all(&frame).await?;
    Ok(stream.flush().await?)
}

/// Reads one value of at most `bytes_max` payload bytes.
pub(crate) async fn read_frame<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> Result<T, FrameError> {
    Ok(postcard::from_bytes(&read_payload(stream, bytes_max).await?)?)
}

/// Reads and checks one frame of at most `bytes_max` payload bytes, without decoding it.
pub(super) async fn read_payload(
    stream: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> Result<Vec<u8>, FrameError> {
    let mut header = [0; HEADER_BYTES];
    stream.read_exact(&mut header).await?;
    let [a, b, c, d, e, f, g, h] = header;
    if is_http([a, b, c, d]) {
        return Err(FrameError::Http);
    }
    let bytes = u32::from_le_bytes([a, b, c, d]) as usize;
    if bytes > bytes_max {
        return Err(FrameError::TooLong { bytes, bytes_max });
    }
    let payload = read_bytes(stream, bytes).await?;
    if crc32fast::hash(&payload) != u32::from_le_bytes([e, f, g, h]) {
        return Err(FrameError::Checksum);
    }
    Ok(payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frame_round_trips() {
        let mut bytes = Vec::new();
        write_frame(&mut bytes, &("name".to_owned(), 7u64)).await.unwrap();

        let back: (String, u64) = read_frame(&mut bytes.as_slice(), 100).await.unwrap();

        assert_eq!(back, ("name".to_owned(), 7));
    }

    #[tokio::test]
    async fn an_oversized_length_is_refused_before_any_byte_is_read() {
        let bytes = [0xff; 8];

        let error = read_frame::<u64>(&mut bytes.as_slice(), FRAME_BYTES_MAX).await.unwrap_err();

        assert!(matches!(error, FrameError::TooLong { bytes: 0xffff_ffff, .. }), "{error}");
    }

    #[tokio::test]
    async fn every_flipped_bit_and_every_truncation_is_an_error() {
        let mut bytes = Vec::new();
        write_frame(&mut bytes, &"some value of some length").await.unwrap();

        for bit in 32..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(read_frame::<String>(&mut flipped.as_slice(), 1000).await.is_err());
        }
        for cut in 0..bytes.len() {
            assert!(read_frame::<String>(&mut &bytes[..cut], 1000).await.is_err());
        }
    }
}
