//! Wire version negotiation, so that a cluster can be upgraded one process at a time.
//!
//! The first byte of a frame is the version that introduced its message, and a message's layout
//! never changes. The hello is a version 9 message, which every build reads. The response,
//! [`Welcome`], names the newest version that the accepting side supports. The connecting side
//! sends a newer message only if the welcome allows it, and the accepting side only after it has
//! received one.

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};

use super::frame::{read_frame, send_encoded};
use super::hello::Welcome;
use super::{WIRE_VERSION, WireError, decode_as, encode_as};

/// The version of the messages that were added after [`WIRE_VERSION`].
pub const VERSION_10: u8 = 10;
/// The version of encoded batches, the choice of a shard, the routing table and labels.
pub const VERSION_11: u8 = 11;
/// The version of queues and consumer groups.
pub const VERSION_12: u8 = 12;
/// The version of tokens and users.
pub const VERSION_13: u8 = 13;
/// The version of stale reads, and of reads that notice a loss.
pub const VERSION_14: u8 = 14;
/// The version of probes, hosts, and the replicas that are out of sync.
pub const VERSION_15: u8 = 15;
/// The version of pre-votes, client ports, ranges of grants, and the lists of streams.
pub const VERSION_16: u8 = 16;
/// The version of transactions.
pub const VERSION_17: u8 = 17;
/// The version of the questions about Kafka's members and topics, of a node's offer of its users
/// and its inventory, and of an operator's calls to a transaction coordinator.
pub const VERSION_18: u8 = 18;
/// The newest version that this build supports.
pub const NEWEST_VERSION: u8 = VERSION_18;

/// A message of either version on one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Versioned<Old, New> {
    /// A message that every build reads.
    V9(Old),
    /// A message for peers that support version 10.
    V10(New),
}

impl Welcome {
    /// Returns whether the accepting side supports version 10.
    #[doc(hidden)]
    pub fn speaks_v10(&self) -> bool {
        self.version >= VERSION_10
    }
}

impl<Old: Serialize, New: Serialize> Versioned<Old, New> {
    /// Encodes the message after its version byte.
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Versioned::V9(message) => encode_as(WIRE_VERSION, message),
            Versioned::V10(message) => encode_as(VERSION_10, message),
        }
    }

    /// Writes the message as one frame.
    ///
    /// # Errors
    ///
    /// The message could not be sent. Close the connection.
    pub async fn send<W: AsyncWrite + Unpin>(&self, writer: &mut W) -> Result<(), WireError> {
        send_encoded(writer, &self.encode()).await
    }
}

impl<Old: DeserializeOwned, New: DeserializeOwned> Versioned<Old, New> {
    /// Reads the version byte first, and decodes the rest as a message of that version.
    ///
    /// # Errors
    ///
    /// The message is malformed or has an unsupported version.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        match *bytes.first().ok_or(WireError::Empty)? {
            WIRE_VERSION => decode_as(WIRE_VERSION, bytes).map(Versioned::V9),
            VERSION_10 => decode_as(VERSION_10, bytes).map(Versioned::V10),
            found => Err(WireError::Version { found, supported: NEWEST_VERSION }),
        }
    }

    /// Reads one frame of at most `bytes_max`. Fails with [`WireError::Closed`] if the peer closed.
    ///
    /// # Errors
    ///
    /// The connection failed, or the message is too large or does not decode.
    pub async fn receive<R: AsyncRead + Unpin>(
        reader: &mut R,
        bytes_max: usize,
    ) -> Result<Self, WireError> {
        Self::decode(&read_frame(reader, bytes_max).await?.ok_or(WireError::Closed)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Message = Versioned<u8, String>;

    #[tokio::test]
    async fn messages_of_both_versions_share_a_connection() {
        let messages = [Message::V9(7), Message::V10("new".to_owned())];
        let mut sent = Vec::new();

        for message in &messages {
            message.send(&mut sent).await.unwrap();
        }

        let mut reader = sent.as_slice();
        for message in messages {
            assert_eq!(Message::receive(&mut reader, 16).await.unwrap(), message);
        }
    }

    #[test]
    fn old_message_keeps_the_bytes_that_old_builds_read() {
        assert_eq!(Message::V9(7).encode(), crate::wire::encode(&7u8));
    }

    #[test]
    fn unknown_version_is_refused_before_the_message_is_read() {
        let refused = Message::decode(&[NEWEST_VERSION + 1, 0xff]);

        assert!(matches!(refused, Err(WireError::Version { supported: NEWEST_VERSION, .. })));
    }

    #[test]
    fn welcome_says_what_may_be_sent() {
        let welcome = Welcome::of_voter(1, "v1");

        assert!(!welcome.speaks_v10(), "the first release sends this welcome");
        assert!(Welcome { version: NEWEST_VERSION, ..welcome }.speaks_v10());
    }
}
