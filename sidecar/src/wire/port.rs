//! Handles connections to the wrong port: the caller is told, in its own protocol, which port it
//! reached and which it needs.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::net::stream::Stream;

/// How long a refused caller has to read the reason.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum bytes to discard from a refused caller in that time.
const DRAIN_BYTES_MAX: u64 = 64 << 10;

/// The purpose of a listening port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Port {
    /// A voter's port for other voters and for nodes.
    Voter,
    /// A node's port for clients and for replication.
    Data,
    /// The admin API and the status page.
    Admin,
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Port::Voter => "a voter's port for voters and nodes (its --listen)",
            Port::Data => "a node's port for records (its --listen)",
            Port::Admin => "an admin API (--admin-listen)",
        })
    }
}

impl Port {
    /// Infers the port that a caller needs from its first bytes. Returns `None` for the data
    /// protocol and for unknown protocols.
    pub(crate) fn wanted_by(first: [u8; 4]) -> Option<Port> {
        match &first {
            b"PALV" | b"PALS" => Some(Port::Voter),
            b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" => {
                Some(Port::Admin)
            }
            _ => None,
        }
    }
}

/// Returns whether a length prefix is really the start of an HTTP response from an admin API.
pub(crate) fn is_http(length: [u8; 4]) -> bool {
    length == *b"HTTP"
}

/// Returns the response to an HTTP request that arrived at a port other than the admin API's.
pub(crate) fn http_refusal(reached: Port, admin: &str) -> String {
    let message = format!("this is {reached}; the admin API is at http://{admin}");
    let body = serde_json::json!({
        "outcome": "refused", "reason": "other_port", "message": message,
        "live": 0, "needed": 0, "missing": [], "retry_after_ms": 0,
    });
    let body = body.to_string();
    format!(
        "HTTP/1.1 421 Misdirected Request\r\ncontent-type: application/json\r\ncontent-length: \
         {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Sends a final message and drains the connection. Closing a socket with unread input resets it,
/// and the peer could lose the message.
pub(crate) async fn send_and_drain(mut stream: Stream, message: &[u8]) -> std::io::Result<()> {
    stream.write_all(message).await?;
    stream.shutdown().await?;
    let mut rest = stream.take(DRAIN_BYTES_MAX);
    let mut nowhere = tokio::io::sink();
    // A peer that stays connected past the timeout has had time to read the message.
    drop(timeout(DRAIN_TIMEOUT, tokio::io::copy(&mut rest, &mut nowhere)).await);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_are_known_by_their_first_bytes() {
        assert_eq!(Port::wanted_by(*b"GET "), Some(Port::Admin));
        assert_eq!(Port::wanted_by(*b"PALS"), Some(Port::Voter));
        // The length of a short frame.
        assert_eq!(Port::wanted_by([40, 0, 0, 0]), None);
        assert!(is_http(*b"HTTP") && !is_http([40, 0, 0, 0]));
    }
}
