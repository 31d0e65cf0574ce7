//! Kafka's messages in the versions of release 0.2.0, for programs that act as clients. No I/O.
//!
//! Programs build these structs by literal, so they never gain a field or a version. The broker
//! serves all of these versions, and declares its own messages beside each handler.

mod admin;
mod data;
mod groups;
mod sasl;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

pub use admin::*;
use bytes::Bytes;
pub use data::*;
pub use groups::*;
pub use sasl::*;

use crate::wire::messages;
pub use crate::wire::{
    DecodeError, Decoder, ELEMENTS_MAX, Encoder, ErrorCode, Failure, Records, Wire,
};

/// The body of a request.
pub trait Request: Wire {
    const API: Api;
    type Response: Wire;
}

macro_rules! apis {
    ($($api:ident = $key:literal, $versions:expr, $request:ty => $response:ty;)*) => {
        /// An API that the broker serves. Its value is its key.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Api {
            $($api = $key,)*
        }

        impl Api {
            pub const ALL: &[Api] = &[$(Api::$api),*];

            pub fn versions(self) -> RangeInclusive<i16> {
                match self {
                    $(Api::$api => $versions,)*
                }
            }
        }

        $(impl Request for $request {
            const API: Api = Api::$api;
            type Response = $response;
        })*
    };
}

apis! {
    // Older librdkafka compresses only if version 0 is advertised. Its message format is refused.
    Produce = 0, 0..=8, ProduceRequest => ProduceResponse;
    Fetch = 1, 4..=11, FetchRequest => FetchResponse;
    ListOffsets = 2, 1..=5, ListOffsetsRequest => ListOffsetsResponse;
    Metadata = 3, 0..=8, MetadataRequest => MetadataResponse;
    OffsetCommit = 8, 2..=7, OffsetCommitRequest => OffsetCommitResponse;
    OffsetFetch = 9, 1..=7, OffsetFetchRequest => OffsetFetchResponse;
    FindCoordinator = 10, 0..=2, FindCoordinatorRequest => FindCoordinatorResponse;
    JoinGroup = 11, 0..=5, JoinGroupRequest => JoinGroupResponse;
    Heartbeat = 12, 0..=3, HeartbeatRequest => HeartbeatResponse;
    LeaveGroup = 13, 0..=3, LeaveGroupRequest => LeaveGroupResponse;
    SyncGroup = 14, 0..=3, SyncGroupRequest => SyncGroupResponse;
    DescribeGroups = 15, 0..=4, DescribeGroupsRequest => DescribeGroupsResponse;
    ListGroups = 16, 0..=4, ListGroupsRequest => ListGroupsResponse;
    SaslHandshake = 17, 0..=1, SaslHandshakeRequest => SaslHandshakeResponse;
    ApiVersions = 18, 0..=3, ApiVersionsRequest => ApiVersionsResponse;
    CreateTopics = 19, 0..=4, CreateTopicsRequest => CreateTopicsResponse;
    DeleteTopics = 20, 0..=3, DeleteTopicsRequest => DeleteTopicsResponse;
    DeleteRecords = 21, 0..=1, DeleteRecordsRequest => DeleteRecordsResponse;
    InitProducerId = 22, 0..=1, InitProducerIdRequest => InitProducerIdResponse;
    OffsetForLeaderEpoch = 23, 2..=3, OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse;
    DescribeConfigs = 32, 0..=3, DescribeConfigsRequest => DescribeConfigsResponse;
    AlterConfigs = 33, 0..=1, AlterConfigsRequest => AlterConfigsResponse;
    SaslAuthenticate = 36, 0..=1, SaslAuthenticateRequest => SaslAuthenticateResponse;
    CreatePartitions = 37, 0..=1, CreatePartitionsRequest => CreatePartitionsResponse;
    DeleteGroups = 42, 0..=1, DeleteGroupsRequest => DeleteGroupsResponse;
    IncrementalAlterConfigs = 44, 0..=0, IncrementalAlterConfigsRequest => AlterConfigsResponse;
    OffsetDelete = 47, 0..=0, OffsetDeleteRequest => OffsetDeleteResponse;
}

messages! {
    pub;
    RequestHeader { api_key: i16; api_version: i16; correlation_id: i32; client_id: String; }

    ApiVersionsRequest {}
    ApiVersion { api_key: i16; min_version: i16; max_version: i16; }
    ApiVersionsResponse {
        error_code: ErrorCode;
        api_keys: Vec<ApiVersion>;
        throttle_time_ms: i32, in 1..;
    }
}

impl Api {
    /// Returns whether a version that is served has the flexible encoding.
    pub fn is_flexible(self, version: i16) -> bool {
        matches!(
            (self, version),
            (Api::ApiVersions | Api::ListGroups, 3..) | (Api::OffsetFetch, 6..)
        )
    }
}

impl RequestHeader {
    /// Reads the header of a request, and returns it with a decoder for the body.
    ///
    /// # Errors
    ///
    /// [`DecodeError`]: the frame does not start with a header.
    pub fn split(frame: Bytes) -> Result<(RequestHeader, Decoder), DecodeError> {
        let mut decoder = Decoder::new(frame, 0);
        // Its fields always have the classic encoding, but tagged fields may follow them.
        let header: RequestHeader = decoder.read()?;
        (decoder.version, decoder.is_flexible) = (header.api_version, header.is_flexible());
        decoder.end_struct().map(|()| (header, decoder))
    }

    fn is_flexible(&self) -> bool {
        self.api().is_some_and(|api| api.is_flexible(self.api_version))
    }

    /// Returns the API, if the broker serves it in this version.
    pub fn api(&self) -> Option<Api> {
        let api = Api::ALL.iter().copied().find(|api| *api as i16 == self.api_key)?;
        api.versions().contains(&self.api_version).then_some(api)
    }

    /// Encodes the response to this request.
    pub fn respond(&self, response: &impl Wire) -> Vec<Bytes> {
        let mut encoder = Encoder::new(self.api_version);
        encoder.is_flexible = self.is_flexible();
        encoder.write(&self.correlation_id);
        // A client must be able to read this one header before it knows the broker's versions.
        if self.api() != Some(Api::ApiVersions) {
            encoder.end_struct();
        }
        encoder.write(response);
        encoder.finish()
    }

    /// Encodes the response to ApiVersions. A version that is too new is answered in version 0, so
    /// that the client can choose another.
    pub fn respond_with_versions(&self) -> Vec<Bytes> {
        let version = |api: &Api| ApiVersion {
            api_key: *api as i16,
            min_version: *api.versions().start(),
            max_version: *api.versions().end(),
        };
        let api_keys = Api::ALL.iter().map(version).collect();
        let response = ApiVersionsResponse { api_keys, ..Default::default() };
        match self.api() {
            Some(_) => self.respond(&response),
            None => {
                RequestHeader { api_version: 0, ..self.clone() }.respond(&ApiVersionsResponse {
                    error_code: ErrorCode::UNSUPPORTED_VERSION,
                    ..response
                })
            }
        }
    }
}

/// Decodes the frame of a response as a client would, and returns it with its correlation id.
///
/// # Errors
///
/// [`DecodeError`]: the frame is not such a response.
pub fn decode_response<R: Request>(
    frame: Bytes,
    version: i16,
) -> Result<(i32, R::Response), DecodeError> {
    let mut decoder = Decoder::new(frame, version);
    decoder.is_flexible = R::API.is_flexible(version);
    let correlation_id = decoder.read()?;
    if R::API != Api::ApiVersions {
        decoder.end_struct()?;
    }
    Ok((correlation_id, decoder.read()?))
}

/// Encodes a request as a client would. The tests and the benchmark use this.
pub fn encode_request<R: Request>(request: &R, version: i16, correlation_id: i32) -> Vec<Bytes> {
    let api_key = R::API as i16;
    let client_id = String::new();
    let mut encoder = Encoder::new(version);
    encoder.write(&RequestHeader { api_key, api_version: version, correlation_id, client_id });
    encoder.is_flexible = R::API.is_flexible(version);
    encoder.end_struct();
    encoder.write(request);
    encoder.finish()
}
