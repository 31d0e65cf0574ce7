//! Compares the released messages with the `kafka-protocol` crate.

use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::messages as oracle;
use kafka_protocol::protocol::Decodable;

use super::{Api, DecodeError, Decoder, Request, RequestHeader};
use crate::wire::oracle::{Sample, check};

#[test]
fn every_version_matches_the_oracle_and_survives_mutations() {
    let mut checked = vec![Api::ApiVersions];
    macro_rules! check {
        ($($request:ident),*) => {$(
            type_of::<super::$request, oracle::$request>(&mut checked);
        )*};
    }
    fn type_of<R, O>(checked: &mut Vec<Api>)
    where
        R: Request<Response: Sample + PartialEq> + Sample + PartialEq,
        O: kafka_protocol::protocol::Request<Response: Debug> + Debug,
    {
        assert_eq!(R::API as i16, O::KEY);
        for version in R::API.versions() {
            let format = (version, R::API.is_flexible(version));
            assert_eq!(format.1, O::header_version(version) == 2);
            check::<R, O>(format);
            check::<R::Response, O::Response>(format);
        }
        checked.push(R::API);
    }

    check! {
        ProduceRequest, FetchRequest, ListOffsetsRequest, MetadataRequest, OffsetCommitRequest,
        OffsetFetchRequest, FindCoordinatorRequest, JoinGroupRequest, HeartbeatRequest,
        LeaveGroupRequest, SyncGroupRequest, DescribeGroupsRequest, ListGroupsRequest,
        CreateTopicsRequest, DeleteTopicsRequest, DeleteRecordsRequest, InitProducerIdRequest,
        OffsetForLeaderEpochRequest, DescribeConfigsRequest, AlterConfigsRequest,
        CreatePartitionsRequest, DeleteGroupsRequest, IncrementalAlterConfigsRequest,
        OffsetDeleteRequest, SaslHandshakeRequest, SaslAuthenticateRequest
    }

    assert_eq!(checked.len(), Api::ALL.len());
}

#[test]
fn api_versions_answers_a_newer_client_in_version_0() {
    for (asked, version, error_code) in [(0, 0, 0), (2, 2, 0), (3, 3, 0), (4, 0, 35)] {
        let header = RequestHeader {
            api_key: Api::ApiVersions as i16,
            api_version: asked,
            ..Default::default()
        };

        let mut body = Bytes::from(header.respond_with_versions().concat()).slice(8..);

        let response = oracle::ApiVersionsResponse::decode(&mut body, version).unwrap();
        assert_eq!((response.error_code, response.api_keys.len()), (error_code, Api::ALL.len()));
        assert!(body.is_empty());
    }
}

#[test]
fn huge_array_length_allocates_nothing() {
    let mut decoder = Decoder::new(Bytes::from_static(b"\x7f\xff\xff\xff"), 1);

    assert_eq!(decoder.read::<super::MetadataRequest>(), Err(DecodeError::TooManyElements));
}
