//! Passes the connections of nodes from the voter's listener to the session server.

use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpStream;
use tokio::sync::mpsc;

/// The number of connections that may wait for the session server.
const QUEUED_MAX: usize = 1024;

/// The first bytes that a node sends to a voter's `--listen` address to reach the session server.
/// The voter's listener consumes them before it passes the connection on.
pub const SESSION_MAGIC: [u8; 8] = *b"PALSESS1";

/// A connection from a node that began with [`SESSION_MAGIC`].
#[derive(Debug)]
pub struct SessionConnection {
    /// The socket. The magic has already been read.
    pub stream: TcpStream,
    /// The node's address.
    pub from: SocketAddr,
}

/// A bounded queue whose receiver can be taken once.
#[derive(Debug)]
pub(crate) struct SessionQueue {
    sender: mpsc::Sender<SessionConnection>,
    receiver: Mutex<Option<mpsc::Receiver<SessionConnection>>>,
}

impl SessionQueue {
    pub(crate) fn new() -> SessionQueue {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        SessionQueue { sender, receiver: Mutex::new(Some(receiver)) }
    }

    /// Queues a connection. If the queue is full, the connection is closed and the node retries.
    pub(crate) fn push(&self, connection: SessionConnection) {
        let _ = self.sender.try_send(connection);
    }

    pub(crate) fn take_receiver(&self) -> Option<mpsc::Receiver<SessionConnection>> {
        self.receiver.lock().unwrap_or_else(PoisonError::into_inner).take()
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
