//! The APIs that the broker serves. Each has one file with its versions, messages, rights and
//! handler, and one line in the list below. Fields have the names of Kafka's specification.

mod acls;
mod call;
mod cluster;
mod groups;
mod partitions;
mod topics;
mod transactions;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use self::acls::{create_acls, delete_acls, describe_acls};
pub(crate) use self::call::{Call, Peer};
pub(crate) use self::cluster::api_versions;
use self::cluster::{describe_cluster, describe_log_dirs, describe_quorum, metadata};
use self::groups::{
    consumer_group_describe, consumer_group_heartbeat, delete_groups, find_coordinator, heartbeat,
    leave_group, list_groups, offset_commit, offset_delete, offset_fetch,
};
pub(crate) use self::groups::{describe_groups, join_group, sync_group};
use self::partitions::{
    alter_partition_reassignments, delete_records, elect_leaders, list_offsets,
    list_partition_reassignments, offset_for_leader_epoch,
};
use self::topics::{
    alter_configs, create_partitions, create_topics, delete_topics, describe_configs,
    incremental_alter_configs,
};
use self::transactions::{
    add_offsets_to_txn, add_partitions_to_txn, describe_producers, describe_transactions, end_txn,
    init_producer_id, list_transactions, txn_offset_commit,
};
use crate::port::{fetch, login, produce};
use crate::wire::{Api, DecodeError, Decoder, Encoder, ErrorCode, Failure, Header, Reply, Request};

/// A request that runs on the Tokio runtime.
trait Handler: Request {
    /// Checks the caller's rights. A request that fails here is refused as a whole.
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode>;

    /// Returns the response in which the whole request has failed.
    fn refuse(&self, failure: &Failure) -> Self::Response;

    async fn answer(&self, call: &Call<'_>) -> Result<Self::Response, Failure>;
}

async fn handle<H: Handler>(call: &Call<'_>, mut body: Decoder) -> Result<Reply, DecodeError> {
    let request: H = body.read()?;
    let answered = match request.authorize(call) {
        Ok(()) => request.answer(call).await,
        Err(code) => Err(code.into()),
    };
    Ok(call.header.respond(&answered.unwrap_or_else(|failure| request.refuse(&failure))))
}

fn assert_round_trip<R: Request + PartialEq>(mut body: Decoder) {
    let Ok(request) = body.read::<R>() else { return };
    let mut encoder = Encoder::new(body.version);
    encoder.is_flexible = body.is_flexible;
    encoder.write(&request);
    let mut again = Decoder::new(Bytes::from(encoder.finish().concat()).slice(4..), body.version);
    again.is_flexible = body.is_flexible;
    assert!(again.read() == Ok(request), "{} changes in a round trip", R::API.name);
}

macro_rules! serve {
    (on_shard: [$($shard:tt)*], on_runtime: [$($module:ident::$request:ident,)*],) => {
        serve!($($shard)* $($module::$request,)*);

        /// Answers a request that no shard serves.
        pub(crate) fn dispatch<'a>(
            call: &'a Call<'a>,
            body: Decoder,
        ) -> BoxFuture<'a, Result<Reply, DecodeError>> {
            $(if call.header.is::<$module::$request>() {
                return Box::pin(handle::<$module::$request>(call, body));
            })*
            unreachable!("a shard serves API {}", call.header.key)
        }
    };
    ($($module:ident::$request:ident,)*) => {
        #[expect(unused_imports, unreachable_pub, reason = "`login` is listed twice")]
        pub(crate) mod messages {
            $(pub use super::$module::*;)*
        }

        pub(crate) const SERVED: &[Api] = &[$($module::$request::API),*];

        #[inline] // See `fuzzing::request`.
        pub(crate) fn round_trip(header: &Header, body: Decoder) {
            $(if header.is::<$module::$request>() {
                assert_round_trip::<$module::$request>(body.clone());
            })*
        }

        #[test]
        fn every_version_matches_the_oracle_and_survives_mutations() {
            use kafka_protocol::messages as oracle;
            $(crate::wire::oracle::check_api::<$module::$request, oracle::$request>();)*
        }
    };
}

serve! {
    on_shard: [
        produce::ProduceRequest,
        fetch::FetchRequest,
        api_versions::ApiVersionsRequest,
        login::SaslHandshakeRequest,
        login::SaslAuthenticateRequest,
    ],
    on_runtime: [
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::AddPartitionsToTxnRequest,
        alter_configs::AlterConfigsRequest,
        alter_partition_reassignments::AlterPartitionReassignmentsRequest,
        consumer_group_describe::ConsumerGroupDescribeRequest,
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        create_acls::CreateAclsRequest,
        create_partitions::CreatePartitionsRequest,
        create_topics::CreateTopicsRequest,
        delete_acls::DeleteAclsRequest,
        delete_groups::DeleteGroupsRequest,
        delete_records::DeleteRecordsRequest,
        delete_topics::DeleteTopicsRequest,
        describe_acls::DescribeAclsRequest,
        describe_cluster::DescribeClusterRequest,
        describe_configs::DescribeConfigsRequest,
        describe_groups::DescribeGroupsRequest,
        describe_log_dirs::DescribeLogDirsRequest,
        describe_producers::DescribeProducersRequest,
        describe_quorum::DescribeQuorumRequest,
        describe_transactions::DescribeTransactionsRequest,
        elect_leaders::ElectLeadersRequest,
        end_txn::EndTxnRequest,
        find_coordinator::FindCoordinatorRequest,
        heartbeat::HeartbeatRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
        init_producer_id::InitProducerIdRequest,
        join_group::JoinGroupRequest,
        leave_group::LeaveGroupRequest,
        list_groups::ListGroupsRequest,
        list_offsets::ListOffsetsRequest,
        list_partition_reassignments::ListPartitionReassignmentsRequest,
        list_transactions::ListTransactionsRequest,
        metadata::MetadataRequest,
        offset_commit::OffsetCommitRequest,
        offset_delete::OffsetDeleteRequest,
        offset_fetch::OffsetFetchRequest,
        offset_for_leader_epoch::OffsetForLeaderEpochRequest,
        sync_group::SyncGroupRequest,
        txn_offset_commit::TxnOffsetCommitRequest,
    ],
}
