//! The messages between nodes, voters and data clients, and their framing.
//!
//! Bytes from the network are validated and never cause a panic, and lengths are checked before
//! memory is allocated.

mod codec;
pub mod connector;
pub mod consumers;
pub mod data;
pub mod directory;
pub mod frame;
pub mod grant_ranges;
pub mod hello;
pub mod lookup;
pub mod port;
pub mod pre_vote;
pub mod probe;
pub mod reads;
pub mod records;
pub mod resolver;
pub mod routes;
pub mod session;
pub mod transactions;
pub mod users;

pub use codec::{HELLO_VERSION, Message, NEWEST_VERSION, OLDEST_VERSION, decode, encode};

/// What an operator must do about a process that is too old for this build.
pub const UPGRADE_STEP: &str = "upgrade every process to release 0.4.0 first, or stop the whole \
                                cluster and upgrade its processes and clients together";

/// An error from encoding, decoding or transporting a message.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The frame is empty.
    #[error("the frame is empty")]
    Empty,
    /// This build does not know the message, or does not expect it on this connection.
    #[error(
        "unknown message of wire version {version}; if the peer is older than 0.4.0, {UPGRADE_STEP}"
    )]
    UnknownMessage {
        /// The first byte of the frame.
        version: u8,
    },
    /// The peer runs a release before 0.4.0.
    #[error("the peer runs a release before 0.4.0; {UPGRADE_STEP}")]
    PeerTooOld,
    /// The message is malformed.
    #[error("malformed message: {0}")]
    Malformed(#[from] postcard::Error),
    /// The message is followed by trailing bytes.
    #[error("{bytes} trailing bytes after the message")]
    Trailing {
        /// The number of trailing bytes.
        bytes: usize,
    },
    /// A length or count exceeds its limit. No memory was allocated for it.
    #[error("{what} of {found}; at most {limit} are allowed")]
    TooLarge {
        /// The item that was too large.
        what: &'static str,
        /// The actual size.
        found: u64,
        /// The maximum size.
        limit: u64,
    },
    /// The peer is an admin API, which speaks HTTP.
    #[error("this is {}; another port is wanted", port::Port::Admin)]
    Http,
    /// The payload does not match the record count in its header.
    #[error("a payload of {bytes} bytes does not hold {records} records")]
    Payload {
        /// The payload's length.
        bytes: usize,
        /// The record count in the header.
        records: u32,
    },
    /// The payload's checksum does not match: it was corrupted in transit.
    #[error("payload checksum {found:08x}; its header says {expected:08x}")]
    Checksum {
        /// The computed checksum.
        found: u32,
        /// The checksum in the header.
        expected: u32,
    },
    /// A batch cannot be decoded, for example because this build lacks its codec.
    #[error(transparent)]
    Batch(#[from] palisade_engine::error::BatchError),
    /// The peer closed the connection.
    #[error("the connection was closed")]
    Closed,
    /// The peer sent a message that the protocol does not allow at this point.
    #[error("expected {expected}")]
    Unexpected {
        /// The expected message.
        expected: &'static str,
    },
    /// The peer did not respond in time.
    #[error("no answer within {waited_ms} ms")]
    TimedOut {
        /// The timeout.
        waited_ms: u64,
    },
    /// The connection failed with an I/O error.
    #[error("connection: {0}")]
    Io(#[from] std::io::Error),
}
