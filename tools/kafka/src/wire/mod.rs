//! The encoding of Kafka's protocol: values, headers and error codes. No I/O.

mod codec;
mod error;
mod header;
mod messages;
#[cfg(test)]
pub(crate) mod oracle;

pub use codec::{DecodeError, Decoder, ELEMENTS_MAX, Encoder, Nullable, Records, Wire};
pub use error::ErrorCode;
pub(crate) use error::Failure;
pub(crate) use header::{API_VERSIONS_KEY, Header, Reply, api};
pub use header::{Api, Request};
pub(crate) use messages::messages;
