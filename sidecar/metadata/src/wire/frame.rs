//! Length-prefixed frames on a tokio stream: a little-endian `u32` length, then that many bytes.
//!
//! The engine's transport uses the same framing, so a tokio client can talk to a shard.

use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::port::is_http;
use super::{Message, WireError, decode, encode};

/// The maximum size of a hello, which bounds what an unidentified peer can make us allocate.
pub const HELLO_BYTES_MAX: usize = 4 << 10;
/// The maximum size of a message on a lease connection.
pub const RENEWAL_BYTES_MAX: usize = 64 << 10;
/// The maximum size of a message on a session's other connections.
pub const MESSAGE_BYTES_MAX: usize = 8 << 20;
/// The maximum size of a data frame. The engine's transport has the same limit.
pub const DATA_FRAME_BYTES_MAX: usize = 16 << 20;

/// The buffer grows in steps of at least this size as a frame arrives, so that a length prefix
/// alone cannot cause a large allocation.
const READ_STEP_BYTES: usize = 256 << 10;

/// Reads one frame, or returns `None` if the peer closed the connection between frames.
///
/// # Errors
///
/// The connection is unusable after any error.
///
/// - [`WireError::TooLarge`]: the length exceeds `bytes_max`. The body is not read or allocated.
/// - [`WireError::Http`]: the peer is an admin API.
/// - [`WireError::Io`]: the connection failed.
pub async fn read_frame<R: AsyncRead + Unpin>(
    reader: &mut R,
    bytes_max: usize,
) -> Result<Option<Bytes>, WireError> {
    let mut length = [0; 4];
    if reader.read(&mut length[..1]).await? == 0 {
        return Ok(None);
    }
    reader.read_exact(&mut length[1..]).await?;
    if is_http(length) {
        return Err(WireError::Http);
    }
    let bytes = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if bytes > bytes_max {
        return Err(WireError::TooLarge {
            what: "a frame",
            found: bytes as u64,
            limit: bytes_max as u64,
        });
    }
    Ok(Some(read_bytes(reader, bytes).await?.into()))
}

/// Reads exactly `bytes` bytes, allocating memory only as they arrive.
///
/// # Errors
///
/// As for [`read_frame`].
pub async fn read_bytes<R: AsyncRead + Unpin>(
    reader: &mut R,
    bytes: usize,
) -> std::io::Result<Vec<u8>> {
    let mut read = Vec::new();
    while read.len() < bytes {
        let start = read.len();
        read.resize(bytes.min(start + READ_STEP_BYTES.max(start)), 0);
        reader.read_exact(&mut read[start..]).await?;
    }
    Ok(read)
}

/// Writes the concatenation of `parts` as one frame. It does not flush the writer.
///
/// # Errors
///
/// [`WireError`] if the frame exceeds [`DATA_FRAME_BYTES_MAX`], or if the connection failed, in
/// which case the frame may or may not have arrived.
pub async fn write_frame<W: AsyncWrite + Unpin>(
    writer: &mut W,
    parts: &[Bytes],
) -> Result<(), WireError> {
    let length = frame_length(parts.iter().map(Bytes::len).sum())?;
    writer.write_all(&length.to_le_bytes()).await?;
    for part in parts {
        writer.write_all(part).await?;
    }
    Ok(())
}

/// Reads one message.
///
/// # Errors
///
/// [`WireError::Closed`] if the peer closed the connection. The connection is unusable after any
/// error.
pub async fn receive<T: Message, R: AsyncRead + Unpin>(
    reader: &mut R,
    bytes_max: usize,
) -> Result<T, WireError> {
    let frame = read_frame(reader, bytes_max).await?.ok_or(WireError::Closed)?;
    decode(&frame)
}

/// Writes one message.
///
/// # Errors
///
/// [`WireError`] if the connection failed. The message may or may not have arrived.
pub async fn send<T: Message, W: AsyncWrite + Unpin>(
    writer: &mut W,
    message: &T,
) -> Result<(), WireError> {
    send_encoded(writer, &encode(message)).await
}

/// Writes one message that is already encoded.
///
/// # Errors
///
/// As for [`send`].
pub async fn send_encoded<W: AsyncWrite + Unpin>(
    writer: &mut W,
    body: &[u8],
) -> Result<(), WireError> {
    // Use one write per message, because these connections have Nagle's algorithm disabled.
    let length = frame_length(body.len())?;
    let mut frame = Vec::with_capacity(4 + body.len());
    frame.extend_from_slice(&length.to_le_bytes());
    frame.extend_from_slice(body);
    writer.write_all(&frame).await?;
    Ok(writer.flush().await?)
}

fn frame_length(bytes: usize) -> Result<u32, WireError> {
    u32::try_from(bytes).ok().filter(|_| bytes <= DATA_FRAME_BYTES_MAX).ok_or(WireError::TooLarge {
        what: "a frame",
        found: bytes as u64,
        limit: DATA_FRAME_BYTES_MAX as u64,
    })
}

/// Runs `step` with a timeout.
///
/// # Errors
///
/// [`WireError::TimedOut`], or the error of `step`.
pub async fn within<T>(
    duration: Duration,
    step: impl Future<Output = Result<T, WireError>>,
) -> Result<T, WireError> {
    match tokio::time::timeout(duration, step).await {
        Ok(outcome) => outcome,
        Err(_elapsed) => Err(WireError::TimedOut {
            waited_ms: u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block_on<T>(step: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(step)
    }

    #[test]
    fn a_frame_of_several_parts_arrives_as_one() {
        block_on(async {
            let mut sent = Vec::new();

            write_frame(&mut sent, &[Bytes::from_static(b"ab"), Bytes::from_static(b"c")])
                .await
                .unwrap();
            write_frame(&mut sent, &[]).await.unwrap();

            let mut reader = sent.as_slice();
            assert_eq!(read_frame(&mut reader, 8).await.unwrap().unwrap(), "abc");
            assert_eq!(read_frame(&mut reader, 8).await.unwrap().unwrap(), "");
            assert!(read_frame(&mut reader, 8).await.unwrap().is_none());
        });
    }

    #[test]
    fn a_length_over_the_limit_is_refused_unread() {
        block_on(async {
            let mut reader = [0xff; 64].as_slice();

            let refused = read_frame(&mut reader, HELLO_BYTES_MAX).await.unwrap_err();

            assert!(matches!(refused, WireError::TooLarge { found: 0xffff_ffff, .. }));
            assert_eq!(reader.len(), 60);
        });
    }

    #[test]
    fn truncated_frame_is_an_error() {
        block_on(async {
            let mut sent = Vec::from(8_000_000u32.to_le_bytes());
            sent.extend_from_slice(&[1; 100]);

            let cut = read_frame(&mut sent.as_slice(), MESSAGE_BYTES_MAX).await.unwrap_err();

            assert!(matches!(cut, WireError::Io(_)));
        });
    }
}
