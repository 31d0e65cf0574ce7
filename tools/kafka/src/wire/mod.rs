//! The encoding of Kafka's protocol: values, headers and error codes. No I/O.

mod codec;
mod error;
mod header;
mod messages;
#[cfg(test)]
pub(crate) mod oracle;

pub(crate) use codec::Nullable;
pub use codec::{DecodeError, Decoder, ELEMENTS_MAX, Encoder, Records, Wire};
pub use error::{ErrorCode, Failure};
pub(crate) use header::{API_VERSIONS_KEY, Api, Header, Reply, Request, api};
pub(crate) use messages::messages;
