//! Handles connections to the wrong port: the caller is told, in its own protocol, which port it
//! reached and which it needs.

use std::fmt;

use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt as _;

use crate::net::drain::drain;
use crate::net::stream::Stream;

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
    #[doc(hidden)]
    pub fn wanted_by(first: [u8; 4]) -> Option<Port> {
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
pub fn is_http(length: [u8; 4]) -> bool {
    length == *b"HTTP"
}

/// Returns the response to an HTTP request that arrived at a port other than the admin API's.
pub fn http_refusal(reached: Port, admin: &str) -> String {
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

/// Sends a final message, and gives the peer time to read it.
///
/// # Errors
///
/// The connection failed.
pub async fn send_and_drain(mut stream: Stream, message: &[u8]) -> std::io::Result<()> {
    stream.write_all(message).await?;
    drain(stream).await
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
