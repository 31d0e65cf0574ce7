//! Passes the connections of nodes from the voter's listener to the session server.

use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

use palisade_sidecar_metadata::net::stream::Stream;
use tokio::net::TcpStream;
use tokio::sync::mpsc;

/// The number of connections that may wait for the session server.
const QUEUED_MAX: usize = 1024;

/// A connection from a node that began with
/// [`SESSION_MAGIC`](palisade_sidecar_metadata::wire::hello::SESSION_MAGIC).
#[derive(Debug)]
pub struct SessionConnection {
    /// The socket. The magic has already been read.
    pub stream: TcpStream,
    /// The node's address.
    pub from: SocketAddr,
}

/// Two bounded queues whose receivers can be taken once. [`SessionConnection`] is public, and
/// holds only plain TCP connections.
#[derive(Debug)]
pub(crate) struct SessionQueue {
    plain: mpsc::Sender<SessionConnection>,
    other: mpsc::Sender<(Stream, SocketAddr)>,
    receivers: Mutex<Option<IncomingSessions>>,
}

/// The receivers of both queues.
#[derive(Debug)]
pub(crate) struct IncomingSessions {
    plain: mpsc::Receiver<SessionConnection>,
    other: mpsc::Receiver<(Stream, SocketAddr)>,
}

impl SessionQueue {
    pub(crate) fn new() -> SessionQueue {
        let plain = mpsc::channel(QUEUED_MAX);
        let other = mpsc::channel(QUEUED_MAX);
        let receivers = Mutex::new(Some(IncomingSessions { plain: plain.1, other: other.1 }));
        SessionQueue { plain: plain.0, other: other.0, receivers }
    }

    /// Queues a connection. If the queue is full, the connection is closed and the node retries.
    pub(crate) fn push(&self, stream: Stream, from: SocketAddr) {
        match stream {
            Stream::Plain(stream) => drop(self.plain.try_send(SessionConnection { stream, from })),
            _ => drop(self.other.try_send((stream, from))),
        }
    }

    pub(crate) fn take_all(&self) -> Option<IncomingSessions> {
        self.receivers.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Takes the receiver of the plaintext connections. TLS connections are then closed.
    pub(crate) fn take_receiver(&self) -> Option<mpsc::Receiver<SessionConnection>> {
        self.take_all().map(|receivers| receivers.plain)
    }
}

impl IncomingSessions {
    /// Returns the next connection, or `None` once the voter is gone. This is cancel safe.
    pub(crate) async fn next(&mut self) -> Option<(Stream, SocketAddr)> {
        tokio::select! {
            plain = self.plain.recv() => plain.map(|it| (Stream::Plain(it.stream), it.from)),
            other = self.other.recv() => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_session_server_gets_the_connections() {
        let queue = SessionQueue::new();

        assert!(queue.take_receiver().is_some());
        assert!(queue.take_receiver().is_none());
    }
}
