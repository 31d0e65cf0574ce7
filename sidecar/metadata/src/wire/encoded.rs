//! The data port's messages of wire version 11: batches in any encoding, and the choice of a shard.
//!
//! Their frames have the layout in `data.rs`. A response has the version of its request.

#![expect(missing_docs, reason = "internal to the sidecar")]

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::WireError;
use super::consumers::ConsumerResponse;
use super::data::{Request, Response, split, split_as};
use super::reads::{Bounds, CutAnswer, SharedPart};
use super::transactions::ResponseV17;
use super::version::VERSION_11;

/// A request from a client to a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RequestV11<R = Request> {
    /// A request of version 9. `encoding` is the byte of an append's encoding, and otherwise 0.
    Data { request: R, encoding: u8 },
    /// Asks to be served by this shard. It must be the first request after the hello, and the
    /// client sends nothing more before the response.
    Attach { shard: u32 },
}

/// A response from a node to a client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ResponseV11 {
    /// A response of version 9. A read has one format for each of its batches.
    Data { response: Response, formats: Vec<BatchFormat> },
    /// The node's number of shards. If the connection could not move, it still serves everything.
    Attached { shards: u32 },
}

/// A response of any version, without its framing.
#[derive(Debug)]
pub enum Reply {
    Data(Response),
    Consumer(ConsumerResponse),
    Bounds(Bounds),
    Shared(Vec<SharedPart>),
    Exported([u64; 3]),
    Cut(CutAnswer),
    Transaction(ResponseV17),
}

impl From<Response> for Reply {
    fn from(response: Response) -> Reply {
        Reply::Data(response)
    }
}

/// What version 9 does not say about a batch that was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchFormat {
    /// The byte of the payload's encoding.
    pub encoding: u8,
    pub client_time_us: u64,
}

/// Splits the frame of a request in either version.
///
/// # Errors
///
/// The frame is malformed or has another version.
#[inline]
pub fn split_request(frame: Bytes) -> Result<(u64, RequestV11, Bytes), WireError> {
    if frame.first() == Some(&VERSION_11) {
        return split_as(VERSION_11, frame);
    }
    let (number, request, payload) = split(frame)?;
    Ok((number, RequestV11::Data { request, encoding: 0 }, payload))
}

/// Splits the frame of a response in either version.
///
/// # Errors
///
/// The frame is malformed or has another version.
#[inline]
pub fn split_response(frame: Bytes) -> Result<(u64, ResponseV11, Bytes), WireError> {
    if frame.first() == Some(&VERSION_11) {
        return split_as(VERSION_11, frame);
    }
    let (number, response, payload) = split(frame)?;
    Ok((number, ResponseV11::Data { response, formats: Vec::new() }, payload))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::data::{DataError, head_as};
    use crate::wire::session::PartitionKey;

    #[test]
    fn messages_keep_their_bytes() {
        let request = Request::Watermarks(PartitionKey { stream: 7, index: 3 });
        let formats = vec![BatchFormat { encoding: 0x11, client_time_us: 9 }];
        let response = Response::Failed(DataError::NotOwner);

        let frames = [
            head_as(VERSION_11, 1, &RequestV11::Data { request, encoding: 2 }),
            head_as(VERSION_11, 1, &RequestV11::<Request>::Attach { shard: 5 }),
            head_as(VERSION_11, 1, &ResponseV11::Data { response, formats }),
            head_as(VERSION_11, 1, &ResponseV11::Attached { shards: 8 }),
        ];

        let expected: [&[u8]; 4] = [
            &[11, 6, 0, 0, 0, 1, 0, 3, 7, 3, 2],
            &[11, 3, 0, 0, 0, 1, 1, 5],
            &[11, 7, 0, 0, 0, 1, 0, 5, 0, 1, 0x11, 9],
            &[11, 3, 0, 0, 0, 1, 1, 8],
        ];
        assert_eq!(frames, expected);
    }
}
