//! Closes a refused connection so that the peer can still read the reason.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

/// How long a refused peer has to read the reason.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum bytes to discard from a refused peer in that time.
const DRAIN_BYTES_MAX: u64 = 64 << 10;

/// Ends the output, and discards the input until the peer closes. Input that reaches a closed
/// socket resets the connection, and the peer's next write then fails before it reads the reason.
pub(crate) async fn drain(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    stream.shutdown().await?;
    let mut rest = stream.take(DRAIN_BYTES_MAX);
    let mut nowhere = tokio::io::sink();
    // A peer that stays connected past the timeout has had time to read the reason.
    drop(timeout(DRAIN_TIMEOUT, tokio::io::copy(&mut rest, &mut nowhere)).await);
    Ok(())
}
