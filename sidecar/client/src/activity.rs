//! Records every byte that a node sends or accepts as a sign of life, so that a large batch on a
//! slow link is not mistaken for silence.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::connection::RequestTable;

/// One half of a connection, which reports its progress.
#[derive(Debug)]
pub(crate) struct ActivityTracker<S> {
    stream: S,
    table: Arc<RequestTable>,
    /// Whether the last write found the socket buffer full. Only a write after that proves that the
    /// peer has received data, because a buffer with free space accepts bytes for a dead peer too.
    is_full: bool,
}

impl<S> ActivityTracker<S> {
    pub(crate) fn new(stream: S, table: Arc<RequestTable>) -> ActivityTracker<S> {
        ActivityTracker { stream, table, is_full: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ActivityTracker<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if buffer.filled().len() > before {
            self.table.record_activity();
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ActivityTracker<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        if written.is_ready() && self.is_full {
            self.table.record_activity();
        }
        self.is_full = written.is_pending();
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    const LONG: Duration = Duration::from_secs(4);

    fn is_silent(table: &RequestTable) -> bool {
        table.silence().is_some_and(|silence| silence >= LONG)
    }

    #[tokio::test]
    async fn partial_response_is_a_sign_of_life() {
        let table = RequestTable::silent_for(LONG);
        let (client, mut node) = duplex(64);
        let mut client = ActivityTracker::new(client, table.clone());
        assert!(is_silent(&table));

        node.write_all(b"a piece").await.unwrap();
        client.read_exact(&mut [0; 3]).await.unwrap();

        assert!(!is_silent(&table));
    }

    // A write that the socket buffer accepts at once may be addressed to a dead machine.
    #[tokio::test]
    async fn write_is_a_sign_of_life_only_after_the_buffer_was_full() {
        let table = RequestTable::silent_for(LONG);
        let (client, mut node) = duplex(4);
        let mut client = ActivityTracker::new(client, table.clone());

        client.write_all(b"four").await.unwrap();
        assert!(is_silent(&table));
        let mut taken = [0; 8];
        let (written, read) = tokio::join!(client.write_all(b"more"), node.read_exact(&mut taken));

        written.unwrap();
        read.unwrap();
        assert!(!is_silent(&table));
    }
}
