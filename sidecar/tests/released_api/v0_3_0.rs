//! The released API of `palisade-sidecar`: this file compiles only while every documented path,
//! signature, field, variant and trait implementation of the release is there. Nothing in it runs.
//!
//! Written by `.ci/freeze/api`; do not edit. An error here means that a change breaks users.

#![allow(warnings, clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]

#[rustfmt::skip]
mod api {
use {palisade_engine as e, palisade_sidecar as s};

/// A user's own implementation of a trait.
#[derive(Clone, Debug)]
struct Own<S>(S);

use s::IdentityError as _;
use s::LabelError as _;
use s::NodeAgent as _;
use s::NodeConfig as _;
use s::NodeError as _;
use s::NodeOptions as _;
use s::NodeRoute as _;
use s::PartitionRoute as _;
use s::Routes as _;
use s::RoutingTable as _;
use s::StartError as _;
use s::StopReport as _;
use s::StreamRoute as _;
use s::Timings as _;
use s::Voter as _;
use s::VoterConfig as _;
use s::VoterOptions as _;
use s::admin as _;
use s::admin::AdminAnswer as _;
use s::admin::AdminChange as _;
use s::admin::AdminClient as _;
use s::admin::AdminError as _;
use s::admin::CanStop as _;
use s::admin::Catalog as _;
use s::admin::CatalogEntry as _;
use s::admin::ChangeRequest as _;
use s::admin::ClusterStatus as _;
use s::admin::ConfigEntry as _;
use s::admin::ConfigureRequest as _;
use s::admin::CreateQueueRequest as _;
use s::admin::CreateStreamRequest as _;
use s::admin::DrillAnswer as _;
use s::admin::ElectionEntry as _;
use s::admin::Fate as _;
use s::admin::LatestElection as _;
use s::admin::NodeEntry as _;
use s::admin::OperationEntry as _;
use s::admin::Outlook as _;
use s::admin::PartitionEntry as _;
use s::admin::PartitionHealth as _;
use s::admin::RESTORING_LABEL as _;
use s::admin::StatusReport as _;
use s::admin::StreamEntry as _;
use s::admin::StreamHealth as _;
use s::admin::StreamOutlook as _;
use s::admin::UserEntry as _;
use s::admin::UserRequest as _;
use s::client as _;
use s::client::AppendOptions as _;
use s::client::Appended as _;
use s::client::BatchError as _;
use s::client::BatchHead as _;
use s::client::BatchingOptions as _;
use s::client::BatchingProducer as _;
use s::client::ClientError as _;
use s::client::CommitOrder as _;
use s::client::Compression as _;
use s::client::DELAY_HEADER as _;
use s::client::DataClient as _;
use s::client::DataClientConfig as _;
use s::client::DataError as _;
use s::client::Delivery as _;
use s::client::Durability as _;
use s::client::GroupClient as _;
use s::client::GroupMember as _;
use s::client::GroupPosition as _;
use s::client::PartitionOwner as _;
use s::client::PartitionReader as _;
use s::client::PendingAppend as _;
use s::client::Producer as _;
use s::client::ProducerClient as _;
use s::client::QueueClient as _;
use s::client::QueueCounts as _;
use s::client::QueueRecord as _;
use s::client::QueueStatus as _;
use s::client::ReadGroup as _;
use s::client::ReadOutcome as _;
use s::client::Receipt as _;
use s::client::ReceivedBatch as _;
use s::client::Record as _;
use s::client::RecordBatch as _;
use s::client::RecordBatchBuilder as _;
use s::client::RecordLayout as _;
use s::client::Settlement as _;
use s::client::StoredOffset as _;
use s::client::StreamOwners as _;
use s::client::TransferClient as _;
use s::client::WallTime as _;
use s::client::Watermarks as _;
use s::client::partition_of as _;
use s::random_uuid as _;
use s::recovery as _;
use s::recovery::Plan as _;
use s::recovery::RecoveryError as _;
use s::recovery::RestoreTarget as _;
use s::recovery::Survivor as _;
use s::recovery::apply as _;
use s::recovery::apply_with as _;
use s::recovery::plan as _;
use s::recovery::probe as _;
use s::recovery::rank as _;
use s::recovery::restore as _;
use s::security as _;
use s::security::AUDIT_TARGET as _;
use s::security::Access as _;
use s::security::AccessError as _;
use s::security::Action as _;
use s::security::Caller as _;
use s::security::Credentials as _;
use s::security::MEMBER_UNIT as _;
use s::security::PeerIdentity as _;
use s::security::Permissions as _;
use s::security::Rights as _;
use s::security::ScramExchange as _;
use s::security::ScramHash as _;
use s::security::Security as _;
use s::security::Tls as _;
use s::security::TlsError as _;
use s::security::TlsFiles as _;
use s::security::TlsMode as _;
use s::security::Token as _;
use s::security::TokenError as _;
use s::security::USERS_MAX as _;
use s::security::User as _;
use s::security::UserChange as _;
use s::security::Verifier as _;
use s::types as _;
use s::types::CompactionConfig as _;
use s::types::Consumers as _;
use s::types::DataLoad as _;
use s::types::Duty as _;
use s::types::FailedCopies as _;
use s::types::FailedCopy as _;
use s::types::Finding as _;
use s::types::GROUPS_SUFFIX as _;
use s::types::GroupSummary as _;
use s::types::HelloRefusal as _;
use s::types::Job as _;
use s::types::KAFKA_GROUPS_STREAM as _;
use s::types::Kept as _;
use s::types::KeptBecause as _;
use s::types::LABEL_BYTES_MAX as _;
use s::types::Lane as _;
use s::types::LeaseStatus as _;
use s::types::Load as _;
use s::types::Location as _;
use s::types::Majority as _;
use s::types::Membership as _;
use s::types::MetadataLoad as _;
use s::types::MetadataPoint as _;
use s::types::NodePartition as _;
use s::types::NodeStatus as _;
use s::types::OperationId as _;
use s::types::Policy as _;
use s::types::PolicyShape as _;
use s::types::Port as _;
use s::types::Progress as _;
use s::types::QueueConfig as _;
use s::types::QueueSummary as _;
use s::types::Reason as _;
use s::types::Refusal as _;
use s::types::ReplicaFault as _;
use s::types::ReplicaState as _;
use s::types::ReplicaStatus as _;
use s::types::ShardCounters as _;
use s::types::Stage as _;
use s::types::StreamKind as _;
use s::types::Tolerance as _;
use s::types::VoterChange as _;
use s::types::VoterStatus as _;
use s::types::WireError as _;

fn IdentityError_0(value: &s::IdentityError) { match value {
    s::IdentityError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::IdentityError::OtherNode { path: f_path, found: f_found, expected: f_expected } => { let _: &std::path::PathBuf = f_path; let _: &String = f_found; let _: &String = f_expected; }
    s::IdentityError::OtherCluster { path: f_path, mine: f_mine, reached: f_reached } => { let _: &std::path::PathBuf = f_path; let _: &u128 = f_mine; let _: &u128 = f_reached; }
    s::IdentityError::OtherId { path: f_path, mine: f_mine, given: f_given } => { let _: &std::path::PathBuf = f_path; let _: &u32 = f_mine; let _: &u32 = f_given; }
    s::IdentityError::Damaged { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::IdentityError::HistoryDamaged { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::IdentityError::Unreadable { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &s::types::WireError = f_source; }
    s::IdentityError::Io { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_source; }
    _ => {}
} }
fn IdentityError_1() where s::IdentityError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn IdentityError_2() where s::NodeError: From<s::IdentityError> {}

fn LabelError_0(value: &s::LabelError) { match value {
    s::LabelError::Refused { 0: f_0 } => { let _: &s::types::Refusal = f_0; }
    s::LabelError::Unconfirmed { last: f_last } => { let _: &String = f_last; }
    _ => {}
} }
fn LabelError_1() where s::LabelError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn NodeAgent_0(value: &s::NodeAgent) { match value { s::NodeAgent { .. } => { } } }
async fn NodeAgent_1(a0: s::NodeConfig) { let _: Result<s::NodeAgent, s::NodeError> = <s::NodeAgent>::start(a0).await; }
async fn NodeAgent_2(a0: s::NodeConfig, a1: s::NodeOptions) { let _: Result<s::NodeAgent, s::NodeError> = <s::NodeAgent>::start_with(a0, a1).await; }
async fn NodeAgent_3(a0: &s::NodeAgent, a1: std::time::Duration) { let _: Result<(), s::NodeError> = <s::NodeAgent>::ready(a0, a1).await; }
async fn NodeAgent_4(a0: &s::NodeAgent) { let _: s::NodeError = <s::NodeAgent>::failed(a0).await; }
async fn NodeAgent_5(a0: &s::NodeAgent) { let _: () = <s::NodeAgent>::restart_advised(a0).await; }
fn NodeAgent_6(a0: &s::NodeAgent) { let _: s::types::NodeStatus = <s::NodeAgent>::status(a0); }
fn NodeAgent_7(a0: &s::NodeAgent) { let _: s::types::Majority = <s::NodeAgent>::majority(a0); }
fn NodeAgent_8(a0: &s::NodeAgent) { let _: e::status::EngineMetrics = <s::NodeAgent>::metrics(a0); }
fn NodeAgent_9(a0: &s::NodeAgent) { let _: Option<std::net::SocketAddr> = <s::NodeAgent>::data_address(a0); }
fn NodeAgent_10(a0: &s::NodeAgent) { let _: std::net::SocketAddr = <s::NodeAgent>::admin_address(a0); }
fn NodeAgent_11(a0: &s::NodeAgent) { let _: Option<e::Engine> = <s::NodeAgent>::engine(a0); }
fn NodeAgent_12(a0: &s::NodeAgent) { let _: s::security::Access = <s::NodeAgent>::access(a0); }
fn NodeAgent_13(a0: &s::NodeAgent) { let _: s::Routes = <s::NodeAgent>::routes(a0); }
async fn NodeAgent_14(a0: &s::NodeAgent, a1: &str, a2: &[(&str, Option<&str>)], a3: std::time::Duration) { let _: Result<(), s::LabelError> = <s::NodeAgent>::set_stream_labels(a0, a1, a2, a3).await; }
async fn NodeAgent_15(a0: &s::NodeAgent, a1: &[(&str, Option<&str>)], a2: std::time::Duration) { let _: Result<(), s::LabelError> = <s::NodeAgent>::set_node_labels(a0, a1, a2).await; }
fn NodeAgent_16(a0: &s::NodeAgent) { let _: u64 = <s::NodeAgent>::forwarded_requests(a0); }
fn NodeAgent_17(a0: &s::NodeAgent) { let _: usize = <s::NodeAgent>::spare_connections(a0); }
fn NodeAgent_18(a0: &s::NodeAgent) { let _: &std::path::Path = <s::NodeAgent>::data_directory(a0); }
fn NodeAgent_19<M: s::admin::ProgramMetrics + 'static>(a0: &s::NodeAgent, a1: &std::sync::Arc<M>) { let _: () = <s::NodeAgent>::add_metrics::<M>(a0, a1); }
fn NodeAgent_20(a0: &s::NodeAgent, a1: &str, a2: Option<s::types::Finding>) { let _: () = <s::NodeAgent>::set_finding(a0, a1, a2); }
async fn NodeAgent_21(a0: &s::NodeAgent) { let _: Result<s::StopReport, s::NodeError> = <s::NodeAgent>::stop(a0).await; }
fn NodeAgent_22() where s::NodeAgent: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn NodeConfig_0(value: &s::NodeConfig) { match value { s::NodeConfig { name: f_name, data_directory: f_data_directory, listen: f_listen, admin_listen: f_admin_listen, sidecars: f_sidecars, rack: f_rack, shards: f_shards, pin_shards: f_pin_shards, io: f_io, arena_bytes: f_arena_bytes, scrub_bytes_per_second: f_scrub_bytes_per_second, settings: f_settings, timings: f_timings } => { let _: &String = f_name; let _: &std::path::PathBuf = f_data_directory; let _: &std::net::SocketAddr = f_listen; let _: &std::net::SocketAddr = f_admin_listen; let _: &Vec<String> = f_sidecars; let _: &String = f_rack; let _: &usize = f_shards; let _: &bool = f_pin_shards; let _: &e::IoChoice = f_io; let _: &usize = f_arena_bytes; let _: &usize = f_scrub_bytes_per_second; let _: &e::PartitionSettings = f_settings; let _: &s::Timings = f_timings; } } }
fn NodeConfig_1(a0: &str, a1: std::path::PathBuf, a2: Vec<String>) { let _: s::NodeConfig = <s::NodeConfig>::new(a0, a1, a2); }
fn NodeConfig_2() where s::NodeConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn NodeError_0(value: &s::NodeError) { match value {
    s::NodeError::Config { what: f_what } => { let _: &String = f_what; }
    s::NodeError::Identity { 0: f_0 } => { let _: &std::sync::Arc<s::IdentityError> = f_0; }
    s::NodeError::Open { 0: f_0 } => { let _: &e::error::OpenError = f_0; }
    s::NodeError::Listen { address: f_address, reason: f_reason } => { let _: &std::net::SocketAddr = f_address; let _: &String = f_reason; }
    s::NodeError::Refused { reason: f_reason } => { let _: &String = f_reason; }
    s::NodeError::DirectoryBehind { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::NodeError::Thread { 0: f_0 } => { let _: &std::sync::Arc<std::io::Error> = f_0; }
    s::NodeError::NotReady { waited_ms: f_waited_ms, reason: f_reason } => { let _: &u64 = f_waited_ms; let _: &String = f_reason; }
    s::NodeError::Stopped {  } => { }
    _ => {}
} }
fn NodeError_1() where s::NodeError: Clone + From<s::IdentityError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn NodeOptions_0(value: &s::NodeOptions) { match value { s::NodeOptions { advertise: f_advertise, advertise_admin: f_advertise_admin, labels: f_labels, refuses_clients: f_refuses_clients, security: f_security, other_ports: f_other_ports, polling_gap: f_polling_gap, host: f_host, rules: f_rules, .. } => { let _: &Option<String> = f_advertise; let _: &Option<String> = f_advertise_admin; let _: &Option<std::collections::BTreeMap<String, String>> = f_labels; let _: &bool = f_refuses_clients; let _: &s::security::Security = f_security; let _: &Vec<std::net::SocketAddr> = f_other_ports; let _: &Option<std::time::Duration> = f_polling_gap; let _: &Option<String> = f_host; let _: &e::replica::rules::Rules = f_rules; } } }
fn NodeOptions_1() where s::NodeOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn Routes_0(value: &s::Routes) { match value { s::Routes { .. } => { } } }
fn Routes_1(a0: &s::Routes) { let _: std::sync::Arc<s::RoutingTable> = <s::Routes>::current(a0); }
async fn Routes_2(a0: &mut s::Routes) { let _: Option<std::sync::Arc<s::RoutingTable>> = <s::Routes>::changed(a0).await; }
async fn Routes_3(a0: &mut s::Routes, a1: impl std::ops::FnMut(&s::RoutingTable) -> bool) { let _: Option<std::sync::Arc<s::RoutingTable>> = <s::Routes>::wait_for(a0, a1).await; }
fn Routes_4() where s::Routes: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn RoutingTable_0(value: &s::RoutingTable) { match value { s::RoutingTable { .. } => { } } }
fn RoutingTable_1(a0: &s::RoutingTable) { let _: s::types::MetadataPoint = <s::RoutingTable>::at(a0); }
fn RoutingTable_2(a0: &s::RoutingTable) { let _: _ = <s::RoutingTable>::nodes(a0); }
fn RoutingTable_3(a0: &s::RoutingTable, a1: u32) { let _: Option<&s::NodeRoute> = <s::RoutingTable>::node(a0, a1); }
fn RoutingTable_4(a0: &s::RoutingTable) { let _: _ = <s::RoutingTable>::streams(a0); }
fn RoutingTable_5(a0: &s::RoutingTable, a1: &str) { let _: Option<&s::StreamRoute> = <s::RoutingTable>::stream(a0, a1); }
fn RoutingTable_6(a0: &s::RoutingTable, a1: u128) { let _: Option<&s::StreamRoute> = <s::RoutingTable>::stream_by_id(a0, a1); }
fn RoutingTable_7(a0: &s::RoutingTable, a1: &str, a2: u32) { let _: Option<&s::NodeRoute> = <s::RoutingTable>::owner(a0, a1, a2); }
fn RoutingTable_8(a0: &s::RoutingTable, a1: &s::StreamRoute, a2: u32, a3: u32) { let _: bool = <s::RoutingTable>::is_in_sync(a0, a1, a2, a3); }
fn RoutingTable_9() where s::RoutingTable: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn StopReport_0(value: &s::StopReport) { match value { s::StopReport { released: f_released, closed: f_closed } => { let _: &usize = f_released; let _: &Option<e::status::CloseReport> = f_closed; } } }
fn StopReport_1() where s::StopReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn StreamRoute_0(value: &s::StreamRoute) { match value { s::StreamRoute { id: f_id, name: f_name, labels: f_labels, partitions: f_partitions, .. } => { let _: &u128 = f_id; let _: &String = f_name; let _: &std::collections::BTreeMap<String, String> = f_labels; let _: &Vec<s::PartitionRoute> = f_partitions; } } }
fn StreamRoute_1(a0: &s::StreamRoute) { let _: bool = <s::StreamRoute>::is_log(a0); }
fn StreamRoute_2() where s::StreamRoute: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Voter_0(value: &s::Voter) { match value { s::Voter { .. } => { } } }
async fn Voter_1(a0: s::VoterConfig) { let _: Result<s::Voter, s::StartError> = <s::Voter>::start(a0).await; }
async fn Voter_2(a0: s::VoterConfig, a1: s::VoterOptions) { let _: Result<s::Voter, s::StartError> = <s::Voter>::start_with(a0, a1).await; }
fn Voter_3(a0: &s::Voter) { let _: std::net::SocketAddr = <s::Voter>::admin_address(a0); }
async fn Voter_4(a0: &s::Voter) { let _: String = <s::Voter>::failed(a0).await; }
async fn Voter_5(a0: &s::Voter) { let _: () = <s::Voter>::hand_over(a0).await; }
async fn Voter_6(a0: s::Voter) { let _: () = <s::Voter>::stop(a0).await; }
fn Voter_7() where s::Voter: Send + Sync + Unpin + std::fmt::Debug {}

fn admin_AdminAnswer_0(value: &s::admin::AdminAnswer) { match value {
    s::admin::AdminAnswer::Admitted { index: f_index, operation_id: f_operation_id, stream: f_stream, dry_run: f_dry_run, keeps: f_keeps } => { let _: &u64 = f_index; let _: &s::types::OperationId = f_operation_id; let _: &Option<uuid::Uuid> = f_stream; let _: &bool = f_dry_run; let _: &Vec<s::types::Kept> = f_keeps; }
    s::admin::AdminAnswer::Refused { reason: f_reason, message: f_message, live: f_live, needed: f_needed, missing: f_missing, retry_after_ms: f_retry_after_ms } => { let _: &String = f_reason; let _: &String = f_message; let _: &usize = f_live; let _: &usize = f_needed; let _: &Vec<String> = f_missing; let _: &u64 = f_retry_after_ms; }
    s::admin::AdminAnswer::Unknown { operation_id: f_operation_id } => { let _: &s::types::OperationId = f_operation_id; }
} }
fn admin_AdminAnswer_1(a0: &s::admin::AdminAnswer) { let _: bool = <s::admin::AdminAnswer>::is_not_found(a0); }
fn admin_AdminAnswer_2() where s::admin::AdminAnswer: Clone + Eq + From<s::role::Answer> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_AdminChange_0(value: &s::admin::AdminChange) { match value {
    s::admin::AdminChange::CreateStream { 0: f_0 } => { let _: &s::admin::CreateStreamRequest = f_0; }
    s::admin::AdminChange::AlterStream { name: f_name, expected_version: f_expected_version, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms } => { let _: &String = f_name; let _: &Option<u64> = f_expected_version; let _: &Option<s::types::Policy> = f_policy; let _: &Option<u64> = f_segment_bytes; let _: &Option<u64> = f_retention_bytes; let _: &Option<u64> = f_retention_ms; }
    s::admin::AdminChange::GrowStream { name: f_name, partitions: f_partitions, expected_version: f_expected_version } => { let _: &String = f_name; let _: &u32 = f_partitions; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::DeleteStream { name: f_name, expected_version: f_expected_version } => { let _: &String = f_name; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::SetConfig { key: f_key, value: f_value, expected_version: f_expected_version } => { let _: &String = f_key; let _: &String = f_value; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::MovePartition { partition: f_partition, to: f_to, expected_epoch: f_expected_epoch } => { let _: &String = f_partition; let _: &String = f_to; let _: &Option<String> = f_expected_epoch; }
    s::admin::AdminChange::ChangeReplicas { partition: f_partition, replicas: f_replicas, expected_epoch: f_expected_epoch } => { let _: &String = f_partition; let _: &Vec<String> = f_replicas; let _: &Option<String> = f_expected_epoch; }
    s::admin::AdminChange::AcceptLoss { partition: f_partition, replica: f_replica, expected_epoch: f_expected_epoch } => { let _: &String = f_partition; let _: &String = f_replica; let _: &String = f_expected_epoch; }
    s::admin::AdminChange::SetDuty { node: f_node, duty: f_duty, expected_version: f_expected_version } => { let _: &String = f_node; let _: &s::types::Duty = f_duty; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::Voters { 0: f_0 } => { let _: &s::types::VoterChange = f_0; }
} }
fn admin_AdminChange_1() where s::admin::AdminChange: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_AdminClient_0(value: &s::admin::AdminClient) { match value { s::admin::AdminClient { .. } => { } } }
fn admin_AdminClient_1(a0: Vec<String>) { let _: s::admin::AdminClient = <s::admin::AdminClient>::new(a0); }
fn admin_AdminClient_2(a0: Vec<String>, a1: s::security::Credentials) { let _: s::admin::AdminClient = <s::admin::AdminClient>::with_credentials(a0, a1); }
async fn admin_AdminClient_3(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::admin::StatusReport, s::admin::AdminError> = <s::admin::AdminClient>::status(a0, a1).await; }
async fn admin_AdminClient_4(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::StreamEntry>, s::admin::AdminError> = <s::admin::AdminClient>::streams(a0, a1).await; }
async fn admin_AdminClient_5(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::NodeEntry>, s::admin::AdminError> = <s::admin::AdminClient>::nodes(a0, a1).await; }
async fn admin_AdminClient_6(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::types::NodeStatus, s::admin::AdminError> = <s::admin::AdminClient>::node(a0, a1).await; }
async fn admin_AdminClient_7(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::ConfigEntry>, s::admin::AdminError> = <s::admin::AdminClient>::config(a0, a1).await; }
async fn admin_AdminClient_8(a0: &s::admin::AdminClient, a1: Option<&str>, a2: std::time::Duration) { let _: Result<Vec<s::admin::PartitionEntry>, s::admin::AdminError> = <s::admin::AdminClient>::partitions(a0, a1, a2).await; }
async fn admin_AdminClient_9(a0: &s::admin::AdminClient, a1: &str, a2: u32, a3: std::time::Duration) { let _: Result<Option<s::admin::PartitionEntry>, s::admin::AdminError> = <s::admin::AdminClient>::partition(a0, a1, a2, a3).await; }
async fn admin_AdminClient_10(a0: &s::admin::AdminClient, a1: &str, a2: std::time::Duration) { let _: Result<Option<s::admin::StreamEntry>, s::admin::AdminError> = <s::admin::AdminClient>::stream(a0, a1, a2).await; }
async fn admin_AdminClient_11(a0: &s::admin::AdminClient, a1: &str, a2: std::time::Duration) { let _: Result<Option<s::admin::StreamHealth>, s::admin::AdminError> = <s::admin::AdminClient>::stream_health(a0, a1, a2).await; }
async fn admin_AdminClient_12(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::admin::Catalog, s::admin::AdminError> = <s::admin::AdminClient>::catalog(a0, a1).await; }
async fn admin_AdminClient_13(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<std::collections::BTreeMap<String, Vec<String>>, s::admin::AdminError> = <s::admin::AdminClient>::hosts(a0, a1).await; }
async fn admin_AdminClient_14(a0: &s::admin::AdminClient, a1: s::types::OperationId, a2: std::time::Duration) { let _: Result<Option<s::admin::OperationEntry>, s::admin::AdminError> = <s::admin::AdminClient>::operation(a0, a1, a2).await; }
async fn admin_AdminClient_15(a0: &s::admin::AdminClient, a1: &s::admin::CreateStreamRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::create_stream(a0, a1, a2).await; }
async fn admin_AdminClient_16(a0: &s::admin::AdminClient, a1: &str, a2: Option<u64>, a3: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::delete_stream(a0, a1, a2, a3).await; }
async fn admin_AdminClient_17(a0: &s::admin::AdminClient, a1: Option<&str>, a2: Option<u32>, a3: std::time::Duration) { let _: Result<Vec<s::admin::PartitionHealth>, s::admin::AdminError> = <s::admin::AdminClient>::partition_health(a0, a1, a2, a3).await; }
async fn admin_AdminClient_18(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::types::VoterStatus>, s::admin::AdminError> = <s::admin::AdminClient>::voters(a0, a1).await; }
async fn admin_AdminClient_19(a0: &s::admin::AdminClient, a1: s::types::VoterChange, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::change_voters(a0, a1, a2).await; }
async fn admin_AdminClient_20(a0: &s::admin::AdminClient, a1: &str, a2: std::time::Duration) { let _: Result<s::admin::CanStop, s::admin::AdminError> = <s::admin::AdminClient>::can_stop(a0, a1, a2).await; }
async fn admin_AdminClient_21(a0: &s::admin::AdminClient, a1: &[String], a2: std::time::Duration) { let _: Result<s::admin::Outlook, s::admin::AdminError> = <s::admin::AdminClient>::explain(a0, a1, a2).await; }
async fn admin_AdminClient_22(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::types::Finding>, s::admin::AdminError> = <s::admin::AdminClient>::doctor(a0, a1).await; }
async fn admin_AdminClient_23(a0: &s::admin::AdminClient, a1: std::time::Duration, a2: std::time::Duration) { let _: Result<s::admin::DrillAnswer, s::admin::AdminError> = <s::admin::AdminClient>::drill(a0, a1, a2).await; }
async fn admin_AdminClient_24(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<bytes::Bytes, s::admin::AdminError> = <s::admin::AdminClient>::snapshot(a0, a1).await; }
async fn admin_AdminClient_25(a0: &s::admin::AdminClient, a1: &s::admin::ChangeRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::change(a0, a1, a2).await; }
async fn admin_AdminClient_26(a0: &s::admin::AdminClient, a1: &s::admin::CreateQueueRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::create_queue(a0, a1, a2).await; }
async fn admin_AdminClient_27(a0: &s::admin::AdminClient, a1: &s::admin::ConfigureRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::configure(a0, a1, a2).await; }
async fn admin_AdminClient_28(a0: &s::admin::AdminClient, a1: &[s::admin::ConfigureRequest], a2: std::time::Duration) { let _: Result<Vec<s::admin::AdminAnswer>, s::admin::AdminError> = <s::admin::AdminClient>::configure_many(a0, a1, a2).await; }
async fn admin_AdminClient_29(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::UserEntry>, s::admin::AdminError> = <s::admin::AdminClient>::users(a0, a1).await; }
async fn admin_AdminClient_30(a0: &s::admin::AdminClient, a1: &s::admin::UserRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::change_user(a0, a1, a2).await; }
async fn admin_AdminClient_31(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::admin::ClusterStatus, s::admin::AdminError> = <s::admin::AdminClient>::cluster_status(a0, a1).await; }
fn admin_AdminClient_32() where s::admin::AdminClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_AdminError_0(value: &s::admin::AdminError) { match value {
    s::admin::AdminError::NoAddress {  } => { }
    s::admin::AdminError::BadUrl { url: f_url } => { let _: &String = f_url; }
    s::admin::AdminError::NoAuthority { url: f_url } => { let _: &String = f_url; }
    s::admin::AdminError::Unreachable { tried: f_tried } => { let _: &Vec<String> = f_tried; }
    s::admin::AdminError::NotThisApi { url: f_url, status: f_status, body: f_body } => { let _: &String = f_url; let _: &u16 = f_status; let _: &String = f_body; }
    s::admin::AdminError::Refused { url: f_url, answer: f_answer } => { let _: &String = f_url; let _: &Box<s::admin::AdminAnswer> = f_answer; }
    _ => {}
} }
fn admin_AdminError_1(a0: &s::admin::AdminError) { let _: bool = <s::admin::AdminError>::is_denied(a0); }
fn admin_AdminError_2() where s::admin::AdminError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn admin_CanStop_0(value: &s::admin::CanStop) { match value {
    s::admin::CanStop::Yes { can_stop: f_can_stop, name: f_name } => { let _: &bool = f_can_stop; let _: &String = f_name; }
    s::admin::CanStop::No { 0: f_0 } => { let _: &s::admin::AdminAnswer = f_0; }
} }
fn admin_CanStop_1() where s::admin::CanStop: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_Catalog_0(value: &s::admin::Catalog) { match value { s::admin::Catalog { cluster: f_cluster, index: f_index, has_majority: f_has_majority, streams: f_streams, .. } => { let _: &Option<uuid::Uuid> = f_cluster; let _: &u64 = f_index; let _: &bool = f_has_majority; let _: &Vec<s::admin::CatalogEntry> = f_streams; } } }
fn admin_Catalog_1() where s::admin::Catalog: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_CatalogEntry_0(value: &s::admin::CatalogEntry) { match value { s::admin::CatalogEntry { stream: f_stream, min_replicas: f_min_replicas, labels: f_labels, queue: f_queue, stores_groups: f_stores_groups, .. } => { let _: &s::admin::StreamEntry = f_stream; let _: &Option<u8> = f_min_replicas; let _: &std::collections::BTreeMap<String, String> = f_labels; let _: &Option<s::types::QueueConfig> = f_queue; let _: &bool = f_stores_groups; } } }
fn admin_CatalogEntry_1() where s::admin::CatalogEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ChangeRequest_0(value: &s::admin::ChangeRequest) { match value { s::admin::ChangeRequest { change: f_change, dry_run: f_dry_run, operation_id: f_operation_id } => { let _: &s::admin::AdminChange = f_change; let _: &bool = f_dry_run; let _: &Option<s::types::OperationId> = f_operation_id; } } }
fn admin_ChangeRequest_1(a0: s::admin::AdminChange) { let _: s::admin::ChangeRequest = <s::admin::ChangeRequest>::new(a0); }
fn admin_ChangeRequest_2() where s::admin::ChangeRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ClusterStatus_0(value: &s::admin::ClusterStatus) { match value { s::admin::ClusterStatus { report: f_report, consumers: f_consumers, survives: f_survives, .. } => { let _: &s::admin::StatusReport = f_report; let _: &s::types::Consumers = f_consumers; let _: &Vec<s::types::Tolerance> = f_survives; } } }
fn admin_ClusterStatus_1() where s::admin::ClusterStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ConfigEntry_0(value: &s::admin::ConfigEntry) { match value { s::admin::ConfigEntry { key: f_key, value: f_value, version: f_version, help: f_help, default: f_default } => { let _: &String = f_key; let _: &Option<String> = f_value; let _: &u64 = f_version; let _: &String = f_help; let _: &String = f_default; } } }
fn admin_ConfigEntry_1() where s::admin::ConfigEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ConfigureRequest_0(value: &s::admin::ConfigureRequest) { match value { s::admin::ConfigureRequest { change: f_change, ack_quorum: f_ack_quorum, replicas: f_replicas, min_replicas: f_min_replicas, compaction: f_compaction, labels: f_labels, dry_run: f_dry_run, operation_id: f_operation_id, .. } => { let _: &s::admin::AdminChange = f_change; let _: &Option<u8> = f_ack_quorum; let _: &Option<u8> = f_replicas; let _: &Option<u8> = f_min_replicas; let _: &Option<s::types::CompactionConfig> = f_compaction; let _: &std::collections::BTreeMap<String, Option<String>> = f_labels; let _: &bool = f_dry_run; let _: &Option<s::types::OperationId> = f_operation_id; } } }
fn admin_ConfigureRequest_1(a0: s::admin::AdminChange) { let _: s::admin::ConfigureRequest = <s::admin::ConfigureRequest>::new(a0); }
fn admin_ConfigureRequest_2() where s::admin::ConfigureRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_CreateQueueRequest_0(value: &s::admin::CreateQueueRequest) { match value { s::admin::CreateQueueRequest { stream: f_stream, config: f_config, .. } => { let _: &s::admin::CreateStreamRequest = f_stream; let _: &s::types::QueueConfig = f_config; } } }
fn admin_CreateQueueRequest_1(a0: s::admin::CreateStreamRequest, a1: s::types::QueueConfig) { let _: s::admin::CreateQueueRequest = <s::admin::CreateQueueRequest>::new(a0, a1); }
fn admin_CreateQueueRequest_2() where s::admin::CreateQueueRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_CreateStreamRequest_0(value: &s::admin::CreateStreamRequest) { match value { s::admin::CreateStreamRequest { name: f_name, kind: f_kind, partitions: f_partitions, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms, dry_run: f_dry_run, operation_id: f_operation_id } => { let _: &String = f_name; let _: &s::types::StreamKind = f_kind; let _: &u32 = f_partitions; let _: &u8 = f_replicas; let _: &Option<u8> = f_ack_quorum; let _: &s::types::Policy = f_policy; let _: &u64 = f_segment_bytes; let _: &u64 = f_retention_bytes; let _: &u64 = f_retention_ms; let _: &bool = f_dry_run; let _: &Option<s::types::OperationId> = f_operation_id; } } }
fn admin_CreateStreamRequest_1() where s::admin::CreateStreamRequest: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_DrillAnswer_0(value: &s::admin::DrillAnswer) { match value { s::admin::DrillAnswer { for_ms: f_for_ms, missed: f_missed } => { let _: &u64 = f_for_ms; let _: &Vec<String> = f_missed; } } }
fn admin_DrillAnswer_1() where s::admin::DrillAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ElectionEntry_0(value: &s::admin::ElectionEntry) { match value { s::admin::ElectionEntry { epoch: f_epoch, owner: f_owner, reason: f_reason, evidence: f_evidence, index: f_index } => { let _: &String = f_epoch; let _: &Option<String> = f_owner; let _: &s::types::Reason = f_reason; let _: &String = f_evidence; let _: &u64 = f_index; } } }
fn admin_ElectionEntry_1() where s::admin::ElectionEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_LatestElection_0(value: &s::admin::LatestElection) { match value { s::admin::LatestElection { partition: f_partition, election: f_election } => { let _: &String = f_partition; let _: &s::admin::ElectionEntry = f_election; } } }
fn admin_LatestElection_1() where s::admin::LatestElection: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_NodeEntry_0(value: &s::admin::NodeEntry) { match value { s::admin::NodeEntry { id: f_id, name: f_name, rack: f_rack, incarnation: f_incarnation, gone: f_gone, silent: f_silent, data_address: f_data_address, admin_address: f_admin_address, partitions_owned: f_partitions_owned, replicas: f_replicas, duty: f_duty, version: f_version, keeps: f_keeps } => { let _: &u32 = f_id; let _: &String = f_name; let _: &String = f_rack; let _: &u64 = f_incarnation; let _: &bool = f_gone; let _: &bool = f_silent; let _: &String = f_data_address; let _: &String = f_admin_address; let _: &usize = f_partitions_owned; let _: &u32 = f_replicas; let _: &s::types::Duty = f_duty; let _: &u64 = f_version; let _: &Vec<s::types::Kept> = f_keeps; } } }
fn admin_NodeEntry_1() where s::admin::NodeEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_OperationEntry_0(value: &s::admin::OperationEntry) { match value { s::admin::OperationEntry { operation_id: f_operation_id, index: f_index, outcome: f_outcome, reason: f_reason, message: f_message, stream: f_stream, progress: f_progress, keeps: f_keeps } => { let _: &s::types::OperationId = f_operation_id; let _: &u64 = f_index; let _: &String = f_outcome; let _: &Option<String> = f_reason; let _: &Option<String> = f_message; let _: &Option<uuid::Uuid> = f_stream; let _: &Option<s::types::Progress> = f_progress; let _: &Vec<s::types::Kept> = f_keeps; } } }
fn admin_OperationEntry_1() where s::admin::OperationEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_PartitionEntry_0(value: &s::admin::PartitionEntry) { match value { s::admin::PartitionEntry { name: f_name, stream: f_stream, index: f_index, epoch: f_epoch, owner: f_owner, owner_gone: f_owner_gone, replicas: f_replicas, joining: f_joining, ack_quorum: f_ack_quorum, loss_generation: f_loss_generation, history: f_history } => { let _: &String = f_name; let _: &uuid::Uuid = f_stream; let _: &u32 = f_index; let _: &String = f_epoch; let _: &Option<String> = f_owner; let _: &bool = f_owner_gone; let _: &Vec<String> = f_replicas; let _: &Vec<String> = f_joining; let _: &u8 = f_ack_quorum; let _: &u32 = f_loss_generation; let _: &Vec<s::admin::ElectionEntry> = f_history; } } }
fn admin_PartitionEntry_1() where s::admin::PartitionEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_PartitionHealth_0(value: &s::admin::PartitionHealth) { match value { s::admin::PartitionHealth { entry: f_entry, replica_states: f_replica_states, previous_sets: f_previous_sets, .. } => { let _: &s::admin::PartitionEntry = f_entry; let _: &Vec<s::types::ReplicaStatus> = f_replica_states; let _: &Vec<(Vec<String>, u8)> = f_previous_sets; } } }
fn admin_PartitionHealth_1() where s::admin::PartitionHealth: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: &str = s::admin::RESTORING_LABEL;

fn admin_StatusReport_0(value: &s::admin::StatusReport) { match value { s::admin::StatusReport { majority: f_majority, continues: f_continues, stops: f_stops, voters: f_voters, nodes: f_nodes, age_ms: f_age_ms, seen_by: f_seen_by, membership: f_membership, policies: f_policies, load: f_load, failed_copies: f_failed_copies } => { let _: &s::types::Majority = f_majority; let _: &Vec<String> = f_continues; let _: &Vec<String> = f_stops; let _: &Vec<s::types::VoterStatus> = f_voters; let _: &Vec<s::admin::NodeEntry> = f_nodes; let _: &u64 = f_age_ms; let _: &String = f_seen_by; let _: &s::types::Membership = f_membership; let _: &Vec<s::types::PolicyShape> = f_policies; let _: &s::types::Load = f_load; let _: &s::types::FailedCopies = f_failed_copies; } } }
fn admin_StatusReport_1() where s::admin::StatusReport: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_StreamEntry_0(value: &s::admin::StreamEntry) { match value { s::admin::StreamEntry { name: f_name, uuid: f_uuid, kind: f_kind, partitions: f_partitions, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms, version: f_version } => { let _: &String = f_name; let _: &uuid::Uuid = f_uuid; let _: &s::types::StreamKind = f_kind; let _: &usize = f_partitions; let _: &u8 = f_replicas; let _: &u8 = f_ack_quorum; let _: &s::types::Policy = f_policy; let _: &u64 = f_segment_bytes; let _: &u64 = f_retention_bytes; let _: &u64 = f_retention_ms; let _: &u64 = f_version; } } }
fn admin_StreamEntry_1() where s::admin::StreamEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + for<'a> From<&'a s::state::Stream> + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_StreamHealth_0(value: &s::admin::StreamHealth) { match value { s::admin::StreamHealth { entry: f_entry, min_replicas: f_min_replicas, survives: f_survives, compaction: f_compaction, .. } => { let _: &s::admin::StreamEntry = f_entry; let _: &Option<u8> = f_min_replicas; let _: &Option<s::types::Tolerance> = f_survives; let _: &Option<s::types::CompactionConfig> = f_compaction; } } }
fn admin_StreamHealth_1() where s::admin::StreamHealth: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_UserEntry_0(value: &s::admin::UserEntry) { match value { s::admin::UserEntry { name: f_name, rights: f_rights, has_token: f_has_token, .. } => { let _: &String = f_name; let _: &s::security::Rights = f_rights; let _: &bool = f_has_token; } } }
fn admin_UserEntry_1() where s::admin::UserEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_UserRequest_0(value: &s::admin::UserRequest) { match value { s::admin::UserRequest { change: f_change, dry_run: f_dry_run, operation_id: f_operation_id, .. } => { let _: &s::security::UserChange = f_change; let _: &bool = f_dry_run; let _: &Option<s::types::OperationId> = f_operation_id; } } }
fn admin_UserRequest_1(a0: s::security::UserChange) { let _: s::admin::UserRequest = <s::admin::UserRequest>::new(a0); }
fn admin_UserRequest_2() where s::admin::UserRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_AppendOptions_0(value: &s::client::AppendOptions) { match value { s::client::AppendOptions { durability: f_durability, expected_offset: f_expected_offset, client_time_us: f_client_time_us, producer: f_producer, is_first_try: f_is_first_try } => { let _: &s::client::Durability = f_durability; let _: &Option<u64> = f_expected_offset; let _: &u64 = f_client_time_us; let _: &Option<s::client::Producer> = f_producer; let _: &bool = f_is_first_try; } } }
fn client_AppendOptions_1() where s::client::AppendOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_BatchingOptions_0(value: &s::client::BatchingOptions) { match value { s::client::BatchingOptions { batch_bytes: f_batch_bytes, linger: f_linger, compression: f_compression, durability: f_durability, .. } => { let _: &usize = f_batch_bytes; let _: &std::time::Duration = f_linger; let _: &e::Compression = f_compression; let _: &s::client::Durability = f_durability; } } }
fn client_BatchingOptions_1() where s::client::BatchingOptions: Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn client_BatchingProducer_0(value: &s::client::BatchingProducer) { match value { s::client::BatchingProducer { .. } => { } } }
fn client_BatchingProducer_1(a0: s::client::ProducerClient, a1: s::client::BatchingOptions) { let _: Result<s::client::BatchingProducer, s::client::ClientError> = <s::client::BatchingProducer>::new(a0, a1); }
async fn client_BatchingProducer_2(a0: &mut s::client::BatchingProducer, a1: &e::Record<'_>) { let _: Result<s::client::Delivery, s::client::ClientError> = <s::client::BatchingProducer>::send(a0, a1).await; }
async fn client_BatchingProducer_3(a0: s::client::BatchingProducer) { let _: Result<(), s::client::ClientError> = <s::client::BatchingProducer>::close(a0).await; }
fn client_BatchingProducer_4() where s::client::BatchingProducer: Send + Sync + Unpin + std::fmt::Debug {}

fn client_ClientError_0(value: &s::client::ClientError) { match value {
    s::client::ClientError::Unreachable { last: f_last } => { let _: &std::sync::Arc<s::types::WireError> = f_last; }
    s::client::ClientError::Refused { address: f_address, refusal: f_refusal } => { let _: &String = f_address; let _: &s::types::HelloRefusal = f_refusal; }
    s::client::ClientError::UnknownStream { stream: f_stream } => { let _: &String = f_stream; }
    s::client::ClientError::StreamReplaced { stream: f_stream } => { let _: &String = f_stream; }
    s::client::ClientError::UnknownPartition { stream: f_stream, partition: f_partition, partitions: f_partitions } => { let _: &String = f_stream; let _: &u32 = f_partition; let _: &u32 = f_partitions; }
    s::client::ClientError::NotServed { waited_ms: f_waited_ms, last: f_last } => { let _: &u64 = f_waited_ms; let _: &String = f_last; }
    s::client::ClientError::Unknown { address: f_address } => { let _: &String = f_address; }
    s::client::ClientError::RunOver { run: f_run } => { let _: &u32 = f_run; }
    s::client::ClientError::Batch { 0: f_0 } => { let _: &e::error::BatchError = f_0; }
    s::client::ClientError::NodeTooOld { address: f_address } => { let _: &String = f_address; }
    s::client::ClientError::StaleReceipts { receipts: f_receipts } => { let _: &Vec<e::queue::Receipt> = f_receipts; }
    s::client::ClientError::Data { 0: f_0 } => { let _: &s::client::DataError = f_0; }
    s::client::ClientError::Wire { 0: f_0 } => { let _: &std::sync::Arc<s::types::WireError> = f_0; }
    s::client::ClientError::Truncated { stream: f_stream, partition: f_partition, from: f_from, to: f_to } => { let _: &String = f_stream; let _: &u32 = f_partition; let _: &u64 = f_from; let _: &u64 = f_to; }
    _ => {}
} }
fn client_ClientError_1() where s::client::ClientError: Clone + From<e::error::BatchError> + From<s::client::DataError> + From<s::types::WireError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn client_DataClient_0(value: &s::client::DataClient) { match value { s::client::DataClient { .. } => { } } }
fn client_DataClient_1(a0: s::client::DataClientConfig) { let _: s::client::DataClient = <s::client::DataClient>::new(a0); }
fn client_DataClient_2(a0: s::client::DataClientConfig, a1: s::security::Credentials) { let _: s::client::DataClient = <s::client::DataClient>::with_credentials(a0, a1); }
fn client_DataClient_3(a0: &s::client::DataClient) { let _: s::client::DataClient = <s::client::DataClient>::with_stale_reads(a0); }
fn client_DataClient_4(a0: &s::client::DataClient, a1: s::admin::AdminClient) { let _: () = <s::client::DataClient>::find_nodes_through(a0, a1); }
async fn client_DataClient_5(a0: &s::client::DataClient, a1: &str, a2: u32, a3: s::client::RecordBatch, a4: s::client::AppendOptions) { let _: Result<s::client::Appended, s::client::ClientError> = <s::client::DataClient>::append(a0, a1, a2, a3, a4).await; }
async fn client_DataClient_6(a0: &s::client::DataClient, a1: &str, a2: u32, a3: s::client::RecordBatch, a4: s::client::AppendOptions) { let _: Result<s::client::PendingAppend, s::client::ClientError> = <s::client::DataClient>::submit(a0, a1, a2, a3, a4).await; }
async fn client_DataClient_7(a0: &s::client::DataClient, a1: &str, a2: u32, a3: u64, a4: usize, a5: std::time::Duration) { let _: Result<s::client::ReadOutcome, s::client::ClientError> = <s::client::DataClient>::read(a0, a1, a2, a3, a4, a5).await; }
async fn client_DataClient_8(a0: &s::client::DataClient, a1: &str, a2: u32) { let _: Result<s::client::Watermarks, s::client::ClientError> = <s::client::DataClient>::watermarks(a0, a1, a2).await; }
async fn client_DataClient_9(a0: &s::client::DataClient, a1: &str, a2: u32) { let _: Result<s::client::Watermarks, s::client::ClientError> = <s::client::DataClient>::unconfirmed_watermarks(a0, a1, a2).await; }
async fn client_DataClient_10(a0: &s::client::DataClient, a1: &str, a2: u32, a3: u64) { let _: Result<u64, s::client::ClientError> = <s::client::DataClient>::offset_at(a0, a1, a2, a3).await; }
async fn client_DataClient_11(a0: &s::client::DataClient, a1: &str) { let _: Result<s::client::StreamOwners, s::client::ClientError> = <s::client::DataClient>::owners(a0, a1).await; }
async fn client_DataClient_12(a0: &s::client::DataClient, a1: &str) { let _: Result<Option<u32>, s::client::ClientError> = <s::client::DataClient>::partitions(a0, a1).await; }
async fn client_DataClient_13(a0: &s::client::DataClient, a1: &str) { let _: Result<bool, s::client::ClientError> = <s::client::DataClient>::is_queue(a0, a1).await; }
async fn client_DataClient_14(a0: &s::client::DataClient, a1: &str, a2: &str) { let _: Result<s::client::StreamOwners, s::client::ClientError> = <s::client::DataClient>::ask_owners_of(a0, a1, a2).await; }
fn client_DataClient_15() where s::client::DataClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_DataClientConfig_0(value: &s::client::DataClientConfig) { match value { s::client::DataClientConfig { name: f_name, cluster: f_cluster, nodes: f_nodes, in_flight_max: f_in_flight_max, in_flight_bytes_max: f_in_flight_bytes_max, connect_wait: f_connect_wait, deadline: f_deadline } => { let _: &String = f_name; let _: &Option<u128> = f_cluster; let _: &Vec<String> = f_nodes; let _: &usize = f_in_flight_max; let _: &usize = f_in_flight_bytes_max; let _: &std::time::Duration = f_connect_wait; let _: &std::time::Duration = f_deadline; } } }
fn client_DataClientConfig_1(a0: Vec<String>) { let _: s::client::DataClientConfig = <s::client::DataClientConfig>::new(a0); }
fn client_DataClientConfig_2() where s::client::DataClientConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_Delivery_0(value: &s::client::Delivery) { match value { s::client::Delivery { .. } => { } } }
async fn client_Delivery_1(a0: s::client::Delivery) { let _: Result<u64, s::client::ClientError> = <s::client::Delivery>::offset(a0).await; }
fn client_Delivery_2() where s::client::Delivery: Send + Sync + Unpin + std::fmt::Debug {}

fn client_GroupClient_0(value: &s::client::GroupClient) { match value { s::client::GroupClient { .. } => { } } }
fn client_GroupClient_1(a0: s::client::DataClient, a1: &str) { let _: s::client::GroupClient = <s::client::GroupClient>::new(a0, a1); }
fn client_GroupClient_2(a0: s::client::GroupClient, a1: u64) { let _: s::client::GroupClient = <s::client::GroupClient>::in_session(a0, a1); }
fn client_GroupClient_3(a0: s::client::GroupClient, a1: e::groups::CommitOrder) { let _: s::client::GroupClient = <s::client::GroupClient>::in_order(a0, a1); }
async fn client_GroupClient_4(a0: &s::client::GroupClient, a1: &str, a2: &[u32]) { let _: Result<s::client::GroupMember, s::client::ClientError> = <s::client::GroupClient>::join(a0, a1, a2).await; }
async fn client_GroupClient_5(a0: &s::client::GroupClient, a1: &str, a2: &[(u32, u64)]) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::reset(a0, a1, a2).await; }
async fn client_GroupClient_6(a0: &s::client::GroupClient, a1: &str, a2: Vec<(u32, Option<s::client::StoredOffset>)>) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::store(a0, a1, a2).await; }
async fn client_GroupClient_7(a0: &s::client::GroupClient, a1: &str) { let _: Result<std::collections::BTreeMap<u32, s::client::StoredOffset>, s::client::ClientError> = <s::client::GroupClient>::load(a0, a1).await; }
async fn client_GroupClient_8(a0: &s::client::GroupClient) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::create_storage(a0).await; }
async fn client_GroupClient_9(a0: &s::client::GroupClient, a1: &str) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::delete(a0, a1).await; }
async fn client_GroupClient_10(a0: &s::client::GroupClient, a1: Option<&str>) { let _: Result<Vec<s::client::GroupPosition>, s::client::ClientError> = <s::client::GroupClient>::positions(a0, a1).await; }
fn client_GroupClient_11() where s::client::GroupClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_GroupMember_0(value: &s::client::GroupMember) { match value { s::client::GroupMember { .. } => { } } }
fn client_GroupMember_1(a0: &s::client::GroupMember, a1: u32) { let _: Option<u64> = <s::client::GroupMember>::position(a0, a1); }
fn client_GroupMember_2(a0: &s::client::GroupMember) { let _: u64 = <s::client::GroupMember>::generation(a0); }
async fn client_GroupMember_3(a0: &mut s::client::GroupMember, a1: &[(u32, u64)]) { let _: Result<(), s::client::ClientError> = <s::client::GroupMember>::commit(a0, a1).await; }
fn client_GroupMember_4() where s::client::GroupMember: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_PartitionReader_0(value: &s::client::PartitionReader) { match value { s::client::PartitionReader { .. } => { } } }
async fn client_PartitionReader_1(a0: s::client::DataClient, a1: &str, a2: u32) { let _: Result<s::client::PartitionReader, s::client::ClientError> = <s::client::PartitionReader>::open(a0, a1, a2).await; }
fn client_PartitionReader_2(a0: &mut s::client::PartitionReader, a1: &s::client::ReadGroup) { let _: () = <s::client::PartitionReader>::share(a0, a1); }
fn client_PartitionReader_3(a0: &s::client::PartitionReader) { let _: u64 = <s::client::PartitionReader>::position(a0); }
fn client_PartitionReader_4(a0: &mut s::client::PartitionReader, a1: u64) { let _: () = <s::client::PartitionReader>::seek(a0, a1); }
fn client_PartitionReader_5(a0: &s::client::PartitionReader) { let _: s::client::Watermarks = <s::client::PartitionReader>::watermarks(a0); }
async fn client_PartitionReader_6(a0: &mut s::client::PartitionReader, a1: usize, a2: std::time::Duration) { let _: Result<s::client::ReadOutcome, s::client::ClientError> = <s::client::PartitionReader>::read(a0, a1, a2).await; }
fn client_PartitionReader_7() where s::client::PartitionReader: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_PendingAppend_0(value: &s::client::PendingAppend) { match value { s::client::PendingAppend { .. } => { } } }
async fn client_PendingAppend_1(a0: s::client::PendingAppend) { let _: Result<s::client::Appended, s::client::ClientError> = <s::client::PendingAppend>::acknowledged(a0).await; }
fn client_PendingAppend_2() where s::client::PendingAppend: Send + Sync + Unpin + std::fmt::Debug {}

fn client_ProducerClient_0(value: &s::client::ProducerClient) { match value { s::client::ProducerClient { .. } => { } } }
fn client_ProducerClient_1(a0: s::client::DataClient, a1: &str, a2: u32) { let _: s::client::ProducerClient = <s::client::ProducerClient>::new(a0, a1, a2); }
fn client_ProducerClient_2(a0: s::client::DataClient, a1: &str, a2: u32, a3: u64, a4: u32) { let _: s::client::ProducerClient = <s::client::ProducerClient>::named(a0, a1, a2, a3, a4); }
fn client_ProducerClient_3(a0: s::client::ProducerClient) { let _: s::client::ProducerClient = <s::client::ProducerClient>::never_sent(a0); }
async fn client_ProducerClient_4(a0: &mut s::client::ProducerClient, a1: s::client::RecordBatch, a2: s::client::AppendOptions) { let _: Result<s::client::Appended, s::client::ClientError> = <s::client::ProducerClient>::append(a0, a1, a2).await; }
async fn client_ProducerClient_5<T>(a0: &mut s::client::ProducerClient, a1: impl futures_util::Stream<Item = (s::client::RecordBatch, T)>, a2: s::client::AppendOptions, a3: impl std::ops::FnMut(T, Result<s::client::Appended, s::client::ClientError>)) { let _: Result<(), s::client::ClientError> = <s::client::ProducerClient>::append_all::<T>(a0, a1, a2, a3).await; }
fn client_ProducerClient_6() where s::client::ProducerClient: Send + Sync + Unpin + std::fmt::Debug {}

fn client_QueueClient_0(value: &s::client::QueueClient) { match value { s::client::QueueClient { .. } => { } } }
fn client_QueueClient_1(a0: s::client::DataClient, a1: &str) { let _: s::client::QueueClient = <s::client::QueueClient>::new(a0, a1); }
async fn client_QueueClient_2(a0: &mut s::client::QueueClient, a1: usize, a2: std::time::Duration) { let _: Result<Vec<s::client::QueueRecord>, s::client::ClientError> = <s::client::QueueClient>::receive(a0, a1, a2).await; }
async fn client_QueueClient_3(a0: &s::client::QueueClient, a1: &[e::queue::Receipt], a2: e::queue::Settlement) { let _: Result<(), s::client::ClientError> = <s::client::QueueClient>::settle(a0, a1, a2).await; }
async fn client_QueueClient_4(a0: &s::client::QueueClient) { let _: Result<s::types::QueueConfig, s::client::ClientError> = <s::client::QueueClient>::config(a0).await; }
async fn client_QueueClient_5(a0: &s::client::QueueClient) { let _: Result<s::client::QueueStatus, s::client::ClientError> = <s::client::QueueClient>::status(a0).await; }
async fn client_QueueClient_6(a0: &s::client::QueueClient) { let _: Result<u64, s::client::ClientError> = <s::client::QueueClient>::redrive(a0).await; }
fn client_QueueClient_7() where s::client::QueueClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_QueueRecord_0(value: &s::client::QueueRecord) { match value { s::client::QueueRecord { receipt: f_receipt, deliveries: f_deliveries, append_time_us: f_append_time_us, timestamp_us: f_timestamp_us, key: f_key, headers: f_headers, value: f_value, .. } => { let _: &e::queue::Receipt = f_receipt; let _: &u32 = f_deliveries; let _: &u64 = f_append_time_us; let _: &u64 = f_timestamp_us; let _: &Option<Vec<u8>> = f_key; let _: &Vec<(String, Vec<u8>)> = f_headers; let _: &bytes::Bytes = f_value; } } }
fn client_QueueRecord_1<T>(a0: &s::client::QueueRecord, a1: impl std::ops::FnOnce(&e::Record<'_>) -> T) { let _: T = <s::client::QueueRecord>::with_record::<T>(a0, a1); }
fn client_QueueRecord_2() where s::client::QueueRecord: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_QueueStatus_0(value: &s::client::QueueStatus) { match value { s::client::QueueStatus { config: f_config, counts: f_counts, partitions: f_partitions, .. } => { let _: &s::types::QueueConfig = f_config; let _: &s::client::QueueCounts = f_counts; let _: &std::collections::BTreeMap<u32, s::client::QueueCounts> = f_partitions; } } }
fn client_QueueStatus_1() where s::client::QueueStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_ReadGroup_0(value: &s::client::ReadGroup) { match value { s::client::ReadGroup { .. } => { } } }
fn client_ReadGroup_1() where s::client::ReadGroup: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn client_ReadOutcome_0(value: &s::client::ReadOutcome) { match value { s::client::ReadOutcome { batches: f_batches, next_offset: f_next_offset, watermarks: f_watermarks, metadata_age: f_metadata_age } => { let _: &Vec<s::client::ReceivedBatch> = f_batches; let _: &u64 = f_next_offset; let _: &s::client::Watermarks = f_watermarks; let _: &std::time::Duration = f_metadata_age; } } }
fn client_ReadOutcome_1() where s::client::ReadOutcome: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_TransferClient_0(value: &s::client::TransferClient) { match value { s::client::TransferClient { client: f_client, stream: f_stream, stream_id: f_stream_id, partition: f_partition } => { let _: &s::client::DataClient = f_client; let _: &String = f_stream; let _: &u128 = f_stream_id; let _: &u32 = f_partition; } } }
async fn client_TransferClient_1(a0: &s::client::TransferClient) { let _: Result<e::LogBounds, s::client::ClientError> = <s::client::TransferClient>::bounds(a0).await; }
async fn client_TransferClient_2(a0: &s::client::TransferClient, a1: u64, a2: u32) { let _: Result<e::transfer::Exported, s::client::ClientError> = <s::client::TransferClient>::export(a0, a1, a2).await; }
async fn client_TransferClient_3(a0: &s::client::TransferClient, a1: u64, a2: bytes::Bytes) { let _: Result<(), s::client::ClientError> = <s::client::TransferClient>::import(a0, a1, a2).await; }
fn client_TransferClient_4() where s::client::TransferClient: std::fmt::Debug {}

fn client_partition_of_0(a0: &[u8], a1: u32) { let _: u32 = s::client::partition_of(a0, a1); }

fn random_uuid_0() { let _: uuid::Uuid = s::random_uuid(); }

fn NodeRoute_0(value: &s::NodeRoute) { match value { s::NodeRoute { id: f_id, name: f_name, data_address: f_data_address, rack: f_rack, is_gone: f_is_gone, labels: f_labels, .. } => { let _: &u32 = f_id; let _: &String = f_name; let _: &String = f_data_address; let _: &String = f_rack; let _: &bool = f_is_gone; let _: &std::collections::BTreeMap<String, String> = f_labels; } } }
fn NodeRoute_1() where s::NodeRoute: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn PartitionRoute_0(value: &s::PartitionRoute) { match value { s::PartitionRoute { owner: f_owner, epoch: f_epoch, replicas: f_replicas, .. } => { let _: &Option<u32> = f_owner; let _: &u64 = f_epoch; let _: &Vec<u32> = f_replicas; } } }
fn PartitionRoute_1() where s::PartitionRoute: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn Timings_0(value: &s::Timings) { match value { s::Timings { heartbeat: f_heartbeat, election_min: f_election_min, election_max: f_election_max, ping: f_ping, voter_silent: f_voter_silent, lease: f_lease, renew: f_renew, node_silent: f_node_silent, canary: f_canary, retry_after: f_retry_after } => { let _: &std::time::Duration = f_heartbeat; let _: &std::time::Duration = f_election_min; let _: &std::time::Duration = f_election_max; let _: &std::time::Duration = f_ping; let _: &std::time::Duration = f_voter_silent; let _: &std::time::Duration = f_lease; let _: &std::time::Duration = f_renew; let _: &std::time::Duration = f_node_silent; let _: &std::time::Duration = f_canary; let _: &std::time::Duration = f_retry_after; } } }
fn Timings_1() { let _: s::Timings = <s::Timings>::fast(); }
fn Timings_2(a0: &s::Timings) { let _: std::time::Duration = <s::Timings>::unresponsive(a0); }
fn Timings_3() where s::Timings: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_Appended_0(value: &s::client::Appended) { match value { s::client::Appended { base_offset: f_base_offset, records: f_records, epoch: f_epoch, append_time_us: f_append_time_us } => { let _: &u64 = f_base_offset; let _: &u32 = f_records; let _: &u64 = f_epoch; let _: &u64 = f_append_time_us; } } }
fn client_Appended_1() where s::client::Appended: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_BatchHead_0(value: &s::client::BatchHead) { match value { s::client::BatchHead { base_offset: f_base_offset, records: f_records, epoch: f_epoch, append_time_us: f_append_time_us, payload_bytes: f_payload_bytes, payload_crc: f_payload_crc } => { let _: &u64 = f_base_offset; let _: &u32 = f_records; let _: &u64 = f_epoch; let _: &u64 = f_append_time_us; let _: &u32 = f_payload_bytes; let _: &u32 = f_payload_crc; } } }
fn client_BatchHead_1() where s::client::BatchHead: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_DataError_0(value: &s::client::DataError) { match value {
    s::client::DataError::NotOwner {  } => { }
    s::client::DataError::LeaseExpired {  } => { }
    s::client::DataError::Fenced { promised: f_promised } => { let _: &u64 = f_promised; }
    s::client::DataError::Busy { retry_after_ms: f_retry_after_ms } => { let _: &u64 = f_retry_after_ms; }
    s::client::DataError::BatchTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &u64 = f_bytes; let _: &u64 = f_bytes_max; }
    s::client::DataError::EmptyBatch {  } => { }
    s::client::DataError::Malformed { reason: f_reason } => { let _: &String = f_reason; }
    s::client::DataError::OffsetMismatch { expected: f_expected, log_end: f_log_end } => { let _: &u64 = f_expected; let _: &u64 = f_log_end; }
    s::client::DataError::DiskFull { available_bytes: f_available_bytes } => { let _: &u64 = f_available_bytes; }
    s::client::DataError::Stopped { reason: f_reason } => { let _: &String = f_reason; }
    s::client::DataError::Unknown {  } => { }
    s::client::DataError::BelowLogStart { log_start: f_log_start } => { let _: &u64 = f_log_start; }
    s::client::DataError::BeyondEnd { committed: f_committed } => { let _: &u64 = f_committed; }
    s::client::DataError::Corrupt { reason: f_reason, next_offset: f_next_offset, may_be_mended: f_may_be_mended } => { let _: &String = f_reason; let _: &u64 = f_next_offset; let _: &bool = f_may_be_mended; }
    s::client::DataError::UnknownStream { at: f_at } => { let _: &s::types::MetadataPoint = f_at; }
    s::client::DataError::Unavailable { reason: f_reason } => { let _: &String = f_reason; }
    s::client::DataError::Stopping {  } => { }
    s::client::DataError::OutOfOrder { expected: f_expected, got: f_got } => { let _: &u64 = f_expected; let _: &u64 = f_got; }
    s::client::DataError::ProducerFenced { epoch: f_epoch } => { let _: &u32 = f_epoch; }
    s::client::DataError::AlreadyAppended { oldest: f_oldest, got: f_got } => { let _: &u64 = f_oldest; let _: &u64 = f_got; }
    s::client::DataError::ProducerForgotten { below: f_below } => { let _: &u64 = f_below; }
    s::client::DataError::ClientsRefused {  } => { }
    s::client::DataError::NotAQueue {  } => { }
    s::client::DataError::NotALog {  } => { }
    s::client::DataError::ForeignReceipt { receipt: f_receipt } => { let _: &String = f_receipt; }
    s::client::DataError::GroupFenced { partition: f_partition } => { let _: &u32 = f_partition; }
    s::client::DataError::UnknownGroup {  } => { }
    s::client::DataError::PositionBeyondEnd { partition: f_partition, offset: f_offset, committed: f_committed } => { let _: &u32 = f_partition; let _: &u64 = f_offset; let _: &u64 = f_committed; }
    s::client::DataError::GroupsNotCreated { code: f_code, reason: f_reason } => { let _: &String = f_code; let _: &String = f_reason; }
    s::client::DataError::Invalid { reason: f_reason } => { let _: &String = f_reason; }
    s::client::DataError::Denied { reason: f_reason } => { let _: &String = f_reason; }
    _ => {}
} }
fn client_DataError_1() where s::client::DataError: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn client_Durability_0(value: &s::client::Durability) { match value {
    s::client::Durability::Accepted {  } => { }
    s::client::Durability::Local {  } => { }
    s::client::Durability::Committed {  } => { }
} }
fn client_Durability_1() where s::client::Durability: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_GroupPosition_0(value: &s::client::GroupPosition) { match value { s::client::GroupPosition { group: f_group, partition: f_partition, offset: f_offset, generation: f_generation, .. } => { let _: &String = f_group; let _: &u32 = f_partition; let _: &Option<u64> = f_offset; let _: &u64 = f_generation; } } }
fn client_GroupPosition_1() where s::client::GroupPosition: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_PartitionOwner_0(value: &s::client::PartitionOwner) { match value { s::client::PartitionOwner { index: f_index, epoch: f_epoch, node: f_node, address: f_address } => { let _: &u32 = f_index; let _: &u64 = f_epoch; let _: &u32 = f_node; let _: &String = f_address; } } }
fn client_PartitionOwner_1() where s::client::PartitionOwner: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_Producer_0(value: &s::client::Producer) { match value { s::client::Producer { id: f_id, epoch: f_epoch, sequence: f_sequence } => { let _: &u64 = f_id; let _: &u32 = f_epoch; let _: &u64 = f_sequence; } } }
fn client_Producer_1() where s::client::Producer: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_QueueCounts_0(value: &s::client::QueueCounts) { match value { s::client::QueueCounts { ready: f_ready, in_flight: f_in_flight, delayed: f_delayed, dead: f_dead, oldest_age_ms: f_oldest_age_ms, .. } => { let _: &u64 = f_ready; let _: &u64 = f_in_flight; let _: &u64 = f_delayed; let _: &u64 = f_dead; let _: &Option<u64> = f_oldest_age_ms; } } }
fn client_QueueCounts_1() where s::client::QueueCounts: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_ReceivedBatch_0(value: &s::client::ReceivedBatch) { match value { s::client::ReceivedBatch { .. } => { } } }
fn client_ReceivedBatch_1(a0: &s::client::ReceivedBatch) { let _: &s::client::BatchHead = <s::client::ReceivedBatch>::head(a0); }
fn client_ReceivedBatch_2(a0: &s::client::ReceivedBatch) { let _: u64 = <s::client::ReceivedBatch>::base_offset(a0); }
fn client_ReceivedBatch_3(a0: &s::client::ReceivedBatch) { let _: e::RecordLayout = <s::client::ReceivedBatch>::layout(a0); }
fn client_ReceivedBatch_4(a0: &s::client::ReceivedBatch) { let _: _ = <s::client::ReceivedBatch>::records(a0); }
fn client_ReceivedBatch_5(a0: &s::client::ReceivedBatch) { let _: _ = <s::client::ReceivedBatch>::full_records(a0); }
fn client_ReceivedBatch_6() where s::client::ReceivedBatch: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_RecordBatch_0(value: &s::client::RecordBatch) { match value { s::client::RecordBatch { .. } => { } } }
fn client_RecordBatch_1(a0: usize) { let _: s::client::RecordBatchBuilder = <s::client::RecordBatch>::builder(a0); }
fn client_RecordBatch_2(a0: bytes::Bytes, a1: u32, a2: Option<u32>) { let _: Result<s::client::RecordBatch, s::types::WireError> = <s::client::RecordBatch>::from_payload(a0, a1, a2); }
fn client_RecordBatch_3(a0: s::client::RecordBatch, a1: e::Compression) { let _: Result<s::client::RecordBatch, e::error::BatchError> = <s::client::RecordBatch>::compressed(a0, a1); }
fn client_RecordBatch_4(a0: &s::client::RecordBatch) { let _: e::Encoding = <s::client::RecordBatch>::encoding(a0); }
fn client_RecordBatch_5(a0: &s::client::RecordBatch) { let _: u32 = <s::client::RecordBatch>::records(a0); }
fn client_RecordBatch_6(a0: &s::client::RecordBatch) { let _: &bytes::Bytes = <s::client::RecordBatch>::payload(a0); }
fn client_RecordBatch_7(a0: &s::client::RecordBatch) { let _: u32 = <s::client::RecordBatch>::payload_crc(a0); }
fn client_RecordBatch_8() where s::client::RecordBatch: Clone + Eq + From<e::RecordBatch> + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_RecordBatchBuilder_0(value: &s::client::RecordBatchBuilder) { match value { s::client::RecordBatchBuilder { .. } => { } } }
fn client_RecordBatchBuilder_1(a0: &mut s::client::RecordBatchBuilder, a1: &[u8]) { let _: Result<(), s::types::WireError> = <s::client::RecordBatchBuilder>::push(a0, a1); }
fn client_RecordBatchBuilder_2(a0: &mut s::client::RecordBatchBuilder, a1: &e::Record<'_>) { let _: Result<(), e::error::BatchError> = <s::client::RecordBatchBuilder>::push_record(a0, a1); }
fn client_RecordBatchBuilder_3(a0: &s::client::RecordBatchBuilder) { let _: u32 = <s::client::RecordBatchBuilder>::records(a0); }
fn client_RecordBatchBuilder_4(a0: &s::client::RecordBatchBuilder) { let _: usize = <s::client::RecordBatchBuilder>::payload_bytes(a0); }
fn client_RecordBatchBuilder_5(a0: s::client::RecordBatchBuilder) { let _: s::client::RecordBatch = <s::client::RecordBatchBuilder>::finish(a0); }
fn client_RecordBatchBuilder_6() where s::client::RecordBatchBuilder: Send + Sync + Unpin + std::fmt::Debug {}

fn client_StoredOffset_0(value: &s::client::StoredOffset) { match value { s::client::StoredOffset { offset: f_offset, metadata: f_metadata, .. } => { let _: &u64 = f_offset; let _: &Vec<u8> = f_metadata; } } }
fn client_StoredOffset_1(a0: u64, a1: Vec<u8>) { let _: s::client::StoredOffset = <s::client::StoredOffset>::new(a0, a1); }
fn client_StoredOffset_2() where s::client::StoredOffset: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_StreamOwners_0(value: &s::client::StreamOwners) { match value { s::client::StreamOwners { stream: f_stream, at: f_at, partitions: f_partitions, owners: f_owners } => { let _: &u128 = f_stream; let _: &s::types::MetadataPoint = f_at; let _: &u32 = f_partitions; let _: &Vec<s::client::PartitionOwner> = f_owners; } } }
fn client_StreamOwners_1() where s::client::StreamOwners: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_Watermarks_0(value: &s::client::Watermarks) { match value { s::client::Watermarks { log_start: f_log_start, durable: f_durable, committed: f_committed, log_end: f_log_end } => { let _: &u64 = f_log_start; let _: &u64 = f_durable; let _: &u64 = f_committed; let _: &u64 = f_log_end; } } }
fn client_Watermarks_1() where s::client::Watermarks: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: &str = s::security::AUDIT_TARGET;

fn security_Access_0(value: &s::security::Access) { match value { s::security::Access { .. } => { } } }
fn security_Access_1(a0: &s::security::Access) { let _: &s::security::Security = <s::security::Access>::security(a0); }
fn security_Access_2(a0: &s::security::Access, a1: &e::io::tls::PeerIdentity, a2: Option<&str>) { let _: Result<s::security::Caller, s::security::AccessError> = <s::security::Access>::authenticate(a0, a1, a2); }
fn security_Access_3() where s::security::Access: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn security_AccessError_0(value: &s::security::AccessError) { match value {
    s::security::AccessError::TlsRequired {  } => { }
    s::security::AccessError::NoCredentials {  } => { }
    s::security::AccessError::BadCredentials {  } => { }
    s::security::AccessError::UnknownUser { name: f_name } => { let _: &String = f_name; }
    s::security::AccessError::Denied { who: f_who, action: f_action } => { let _: &String = f_who; let _: &String = f_action; }
    _ => {}
} }
fn security_AccessError_1() where s::security::AccessError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn security_Action_0<'a>(value: &s::security::Action<'a>) { match value {
    s::security::Action::Administer {  } => { }
    s::security::Action::ViewStatus {  } => { }
    s::security::Action::FindNodes {  } => { }
    s::security::Action::Produce { 0: f_0 } => { let _: &&'a str = f_0; }
    s::security::Action::Consume { 0: f_0 } => { let _: &&'a str = f_0; }
    s::security::Action::Describe { 0: f_0 } => { let _: &&'a str = f_0; }
    s::security::Action::JoinGroup {  } => { }
    _ => {}
} }

fn security_Caller_0(value: &s::security::Caller) { match value { s::security::Caller { .. } => { } } }
fn security_Caller_1(a0: &s::security::Caller) { let _: bool = <s::security::Caller>::is_unrestricted(a0); }
fn security_Caller_2(a0: &s::security::Caller, a1: s::security::Action<'_>) { let _: Result<(), s::security::AccessError> = <s::security::Caller>::check(a0, a1); }
fn security_Caller_3(a0: &s::security::Caller) { let _: s::security::Permissions = <s::security::Caller>::permissions(a0); }
fn security_Caller_4() where s::security::Caller: Send + Unpin + std::fmt::Debug {}

fn security_Credentials_0(value: &s::security::Credentials) { match value { s::security::Credentials { .. } => { } } }
fn security_Credentials_1(a0: e::io::tls::Tls) { let _: s::security::Credentials = <s::security::Credentials>::new(a0); }
fn security_Credentials_2(a0: s::security::Credentials, a1: s::security::Token) { let _: s::security::Credentials = <s::security::Credentials>::with_token(a0, a1); }
fn security_Credentials_3() where s::security::Credentials: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn security_Permissions_0(value: &s::security::Permissions) { match value { s::security::Permissions { .. } => { } } }
fn security_Permissions_1(a0: &s::security::Permissions) { let _: &str = <s::security::Permissions>::who(a0); }
fn security_Permissions_2(a0: &s::security::Permissions, a1: s::security::Action<'_>) { let _: Result<(), s::security::AccessError> = <s::security::Permissions>::check(a0, a1); }
fn security_Permissions_3() where s::security::Permissions: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn security_Rights_0(value: &s::security::Rights) { match value { s::security::Rights { admin: f_admin, status: f_status, produce: f_produce, consume: f_consume, .. } => { let _: &bool = f_admin; let _: &bool = f_status; let _: &Vec<String> = f_produce; let _: &Vec<String> = f_consume; } } }
fn security_Rights_1(a0: &s::security::Rights, a1: s::security::Action<'_>) { let _: bool = <s::security::Rights>::allow(a0, a1); }
fn security_Rights_2() where s::security::Rights: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn security_ScramExchange_0(value: &s::security::ScramExchange) { match value { s::security::ScramExchange { .. } => { } } }
fn security_ScramExchange_1(a0: &s::security::Access, a1: s::security::ScramHash, a2: &str) { let _: Result<(s::security::ScramExchange, String), s::security::AccessError> = <s::security::ScramExchange>::start(a0, a1, a2); }
fn security_ScramExchange_2(a0: s::security::ScramExchange, a1: &str) { let _: Result<(s::security::Caller, String), s::security::AccessError> = <s::security::ScramExchange>::finish(a0, a1); }
fn security_ScramExchange_3() where s::security::ScramExchange: Send + Sync + Unpin + std::fmt::Debug {}

fn security_ScramHash_0(value: &s::security::ScramHash) { match value {
    s::security::ScramHash::Sha256 {  } => { }
    s::security::ScramHash::Sha512 {  } => { }
    _ => {}
} }
fn security_ScramHash_1() where s::security::ScramHash: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn security_Security_0(value: &s::security::Security) { match value { s::security::Security { .. } => { } } }
fn security_Security_1(a0: e::io::tls::Tls) { let _: s::security::Security = <s::security::Security>::new(a0); }
fn security_Security_2(a0: s::security::Security) { let _: s::security::Security = <s::security::Security>::allow_anonymous(a0); }
fn security_Security_3(a0: &s::security::Security) { let _: Option<&e::io::tls::Tls> = <s::security::Security>::tls(a0); }
fn security_Security_4(a0: &s::security::Security) { let _: bool = <s::security::Security>::requires_tls(a0); }
fn security_Security_5(a0: &s::security::Security) { let _: bool = <s::security::Security>::requires_authentication(a0); }
fn security_Security_6(a0: &s::security::Security, a1: std::net::SocketAddr) { let _: bool = <s::security::Security>::is_open_at(a0, a1); }
fn security_Security_7(a0: &s::security::Security) { let _: s::security::Credentials = <s::security::Security>::credentials(a0); }
fn security_Security_8() where s::security::Security: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn security_Token_0(value: &s::security::Token) { match value { s::security::Token { .. } => { } } }
fn security_Token_1(a0: &str) { let _: Result<s::security::Token, s::security::TokenError> = <s::security::Token>::generate(a0); }
fn security_Token_2(a0: &s::security::Token) { let _: &str = <s::security::Token>::user(a0); }
fn security_Token_3(a0: &s::security::Token) { let _: &str = <s::security::Token>::expose(a0); }
fn security_Token_4(a0: &s::security::Token) { let _: s::security::Verifier = <s::security::Token>::verifier(a0); }
fn security_Token_5() where s::security::Token: Clone + Send + Sync + Unpin + std::fmt::Debug + std::str::FromStr {}

fn security_TokenError_0(value: &s::security::TokenError) { match value {
    s::security::TokenError::Malformed {  } => { }
    s::security::TokenError::BadName {  } => { }
    _ => {}
} }
fn security_TokenError_1() where s::security::TokenError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

const _: usize = s::security::USERS_MAX;

fn security_User_0(value: &s::security::User) { match value { s::security::User { name: f_name, rights: f_rights, verifier: f_verifier, .. } => { let _: &String = f_name; let _: &s::security::Rights = f_rights; let _: &Option<s::security::Verifier> = f_verifier; } } }
fn security_User_1(a0: &str, a1: s::security::Rights, a2: Option<s::security::Verifier>) { let _: s::security::User = <s::security::User>::new(a0, a1, a2); }
fn security_User_2() where s::security::User: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn security_UserChange_0(value: &s::security::UserChange) { match value {
    s::security::UserChange::Create { 0: f_0 } => { let _: &s::security::User = f_0; }
    s::security::UserChange::SetRights { name: f_name, rights: f_rights } => { let _: &String = f_name; let _: &s::security::Rights = f_rights; }
    s::security::UserChange::SetToken { name: f_name, verifier: f_verifier } => { let _: &String = f_name; let _: &s::security::Verifier = f_verifier; }
    s::security::UserChange::Delete { name: f_name } => { let _: &String = f_name; }
    _ => {}
} }
fn security_UserChange_1(a0: &s::security::UserChange) { let _: &str = <s::security::UserChange>::name(a0); }
fn security_UserChange_2() where s::security::UserChange: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn security_Verifier_0(value: &s::security::Verifier) { match value { s::security::Verifier { .. } => { } } }
fn security_Verifier_1() where s::security::Verifier: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_CompactionConfig_0(value: &s::types::CompactionConfig) { match value { s::types::CompactionConfig { dirty_percent: f_dirty_percent, lag_min_ms: f_lag_min_ms, lag_max_ms: f_lag_max_ms, tombstone_delay_ms: f_tombstone_delay_ms, .. } => { let _: &Option<u64> = f_dirty_percent; let _: &Option<u64> = f_lag_min_ms; let _: &Option<u64> = f_lag_max_ms; let _: &Option<u64> = f_tombstone_delay_ms; } } }
fn types_CompactionConfig_1(a0: &std::collections::BTreeMap<String, String>) { let _: Option<s::types::CompactionConfig> = <s::types::CompactionConfig>::of_labels(a0); }
fn types_CompactionConfig_2(a0: &s::types::CompactionConfig) { let _: e::compaction::Compaction = <s::types::CompactionConfig>::resolved(a0); }
fn types_CompactionConfig_3() where s::types::CompactionConfig: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Consumers_0(value: &s::types::Consumers) { match value { s::types::Consumers { queues: f_queues, groups: f_groups, .. } => { let _: &Vec<s::types::QueueSummary> = f_queues; let _: &Vec<s::types::GroupSummary> = f_groups; } } }
fn types_Consumers_1() where s::types::Consumers: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_DataLoad_0(value: &s::types::DataLoad) { match value { s::types::DataLoad { nodes: f_nodes, append_bytes_per_s: f_append_bytes_per_s, read_bytes_per_s: f_read_bytes_per_s, connections: f_connections, stored_bytes: f_stored_bytes, used_percent: f_used_percent, tightest: f_tightest } => { let _: &u64 = f_nodes; let _: &u64 = f_append_bytes_per_s; let _: &u64 = f_read_bytes_per_s; let _: &u64 = f_connections; let _: &u64 = f_stored_bytes; let _: &u8 = f_used_percent; let _: &String = f_tightest; } } }
fn types_DataLoad_1() where s::types::DataLoad: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Duty_0(value: &s::types::Duty) { match value {
    s::types::Duty::Serving {  } => { }
    s::types::Duty::Drained {  } => { }
    s::types::Duty::Retired {  } => { }
    s::types::Duty::Emptying {  } => { }
    s::types::Duty::Waiting {  } => { }
} }
fn types_Duty_1() where s::types::Duty: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_FailedCopies_0(value: &s::types::FailedCopies) { match value { s::types::FailedCopies { count: f_count, first: f_first } => { let _: &u64 = f_count; let _: &Vec<s::types::FailedCopy> = f_first; } } }
fn types_FailedCopies_1() where s::types::FailedCopies: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_FailedCopy_0(value: &s::types::FailedCopy) { match value { s::types::FailedCopy { partition: f_partition, node: f_node, fault: f_fault } => { let _: &String = f_partition; let _: &String = f_node; let _: &s::types::ReplicaFault = f_fault; } } }
fn types_FailedCopy_1() where s::types::FailedCopy: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_Finding_0(value: &s::types::Finding) { match value { s::types::Finding { code: f_code, what: f_what, advice: f_advice } => { let _: &String = f_code; let _: &String = f_what; let _: &String = f_advice; } } }
fn types_Finding_1() where s::types::Finding: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: &str = s::types::GROUPS_SUFFIX;

fn types_GroupSummary_0(value: &s::types::GroupSummary) { match value { s::types::GroupSummary { stream: f_stream, group: f_group, lag: f_lag, .. } => { let _: &String = f_stream; let _: &String = f_group; let _: &u64 = f_lag; } } }
fn types_GroupSummary_1() where s::types::GroupSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_HelloRefusal_0(value: &s::types::HelloRefusal) { match value {
    s::types::HelloRefusal::OtherCluster { yours: f_yours, mine: f_mine } => { let _: &u128 = f_yours; let _: &u128 = f_mine; }
    s::types::HelloRefusal::Name { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    s::types::HelloRefusal::Lane { asked: f_asked } => { let _: &s::types::Lane = f_asked; }
    s::types::HelloRefusal::Incarnation { incarnation: f_incarnation } => { let _: &u64 = f_incarnation; }
    s::types::HelloRefusal::NotReady {  } => { }
    s::types::HelloRefusal::TooMany { connections: f_connections } => { let _: &usize = f_connections; }
    s::types::HelloRefusal::Version { yours: f_yours, mine: f_mine } => { let _: &u8 = f_yours; let _: &u8 = f_mine; }
    s::types::HelloRefusal::OtherPort { reached: f_reached, wanted: f_wanted } => { let _: &s::types::Port = f_reached; let _: &s::types::Port = f_wanted; }
    s::types::HelloRefusal::Unauthenticated { reason: f_reason } => { let _: &String = f_reason; }
    _ => {}
} }
fn types_HelloRefusal_1() where s::types::HelloRefusal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn types_Job_0(value: &s::types::Job) { match value {
    s::types::Job::Data {  } => { }
    s::types::Job::Metadata {  } => { }
} }
fn types_Job_1() where s::types::Job: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: &str = s::types::KAFKA_GROUPS_STREAM;

fn types_Kept_0(value: &s::types::Kept) { match value { s::types::Kept { partition: f_partition, reason: f_reason } => { let _: &String = f_partition; let _: &s::types::KeptBecause = f_reason; } } }
fn types_Kept_1() where s::types::Kept: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_KeptBecause_0(value: &s::types::KeptBecause) { match value {
    s::types::KeptBecause::OnlyCopy {  } => { }
    s::types::KeptBecause::CopyFailed { copy: f_copy, fault: f_fault } => { let _: &String = f_copy; let _: &s::types::ReplicaFault = f_fault; }
    s::types::KeptBecause::NodeAway { copy: f_copy } => { let _: &String = f_copy; }
    s::types::KeptBecause::NodeDrained { copy: f_copy } => { let _: &String = f_copy; }
    s::types::KeptBecause::NoOtherNode {  } => { }
} }
fn types_KeptBecause_1() where s::types::KeptBecause: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::types::LABEL_BYTES_MAX;

fn types_Lane_0(value: &s::types::Lane) { match value {
    s::types::Lane::Control {  } => { }
    s::types::Lane::Lease {  } => { }
    s::types::Lane::Lookup {  } => { }
    s::types::Lane::Data {  } => { }
} }
fn types_Lane_1() where s::types::Lane: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_LeaseStatus_0(value: &s::types::LeaseStatus) { match value { s::types::LeaseStatus { is_usable: f_is_usable, left_ms: f_left_ms, lasts_ms: f_lasts_ms, renewed_every_ms: f_renewed_every_ms, renewals: f_renewals, dropped: f_dropped } => { let _: &bool = f_is_usable; let _: &u64 = f_left_ms; let _: &u64 = f_lasts_ms; let _: &u64 = f_renewed_every_ms; let _: &u64 = f_renewals; let _: &u64 = f_dropped; } } }
fn types_LeaseStatus_1() where s::types::LeaseStatus: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Load_0(value: &s::types::Load) { match value { s::types::Load { data: f_data, metadata: f_metadata, under_strain: f_under_strain } => { let _: &Option<s::types::DataLoad> = f_data; let _: &s::types::MetadataLoad = f_metadata; let _: &Option<s::types::Job> = f_under_strain; } } }
fn types_Load_1() where s::types::Load: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Location_0<'a>(value: &s::types::Location<'a>) { match value { s::types::Location { host: f_host, rack: f_rack, .. } => { let _: &&'a str = f_host; let _: &&'a str = f_rack; } } }
fn types_Location_1<'a>(a0: &'a str, a1: &'a str) { let _: s::types::Location<'a> = <s::types::Location<'a>>::new(a0, a1); }
fn types_Location_2<'a>(a0: s::types::Location<'a>, a1: impl std::iter::IntoIterator<Item = s::types::Location<'a>>) { let _: Option<usize> = <s::types::Location<'a>>::crowding(a0, a1); }

fn types_Majority_0(value: &s::types::Majority) { match value { s::types::Majority { held: f_held, live: f_live, needed: f_needed, margin: f_margin, leader: f_leader, leader_since_ms: f_leader_since_ms, missing: f_missing, last_admitted_age_ms: f_last_admitted_age_ms, drill_ms_left: f_drill_ms_left } => { let _: &bool = f_held; let _: &usize = f_live; let _: &usize = f_needed; let _: &i64 = f_margin; let _: &Option<String> = f_leader; let _: &u64 = f_leader_since_ms; let _: &Vec<String> = f_missing; let _: &Option<u64> = f_last_admitted_age_ms; let _: &Option<u64> = f_drill_ms_left; } } }
fn types_Majority_1() where s::types::Majority: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Membership_0(value: &s::types::Membership) { match value { s::types::Membership { index: f_index, voters: f_voters } => { let _: &Option<u64> = f_index; let _: &Vec<String> = f_voters; } } }
fn types_Membership_1() where s::types::Membership: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_MetadataLoad_0(value: &s::types::MetadataLoad) { match value { s::types::MetadataLoad { streams: f_streams, partitions: f_partitions, nodes: f_nodes, changes_per_s: f_changes_per_s, used_percent: f_used_percent, tightest: f_tightest } => { let _: &u64 = f_streams; let _: &u64 = f_partitions; let _: &u64 = f_nodes; let _: &u64 = f_changes_per_s; let _: &u8 = f_used_percent; let _: &String = f_tightest; } } }
fn types_MetadataLoad_1() where s::types::MetadataLoad: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_MetadataPoint_0(value: &s::types::MetadataPoint) { match value { s::types::MetadataPoint { lineage: f_lineage, index: f_index } => { let _: &u64 = f_lineage; let _: &u64 = f_index; } } }
fn types_MetadataPoint_1() where s::types::MetadataPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash {}

fn types_NodePartition_0(value: &s::types::NodePartition) { match value { s::types::NodePartition { name: f_name, stream: f_stream, epoch: f_epoch, is_granted: f_is_granted, watermarks: f_watermarks, segments: f_segments, segment_bytes: f_segment_bytes, damaged_segments: f_damaged_segments, is_disk_full: f_is_disk_full, is_cut_off: f_is_cut_off, stopped: f_stopped } => { let _: &String = f_name; let _: &String = f_stream; let _: &Option<String> = f_epoch; let _: &bool = f_is_granted; let _: &s::client::Watermarks = f_watermarks; let _: &u64 = f_segments; let _: &u64 = f_segment_bytes; let _: &u64 = f_damaged_segments; let _: &bool = f_is_disk_full; let _: &bool = f_is_cut_off; let _: &Option<String> = f_stopped; } } }
fn types_NodePartition_1() where s::types::NodePartition: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_NodeStatus_0(value: &s::types::NodeStatus) { match value { s::types::NodeStatus { name: f_name, node: f_node, cluster: f_cluster, incarnation: f_incarnation, data_address: f_data_address, admin_address: f_admin_address, is_serving: f_is_serving, reason: f_reason, voter: f_voter, sessions: f_sessions, lease: f_lease, metadata_age_ms: f_metadata_age_ms, applied: f_applied, pushes_dropped: f_pushes_dropped, is_ring: f_is_ring, partitions: f_partitions, set_aside: f_set_aside, missing: f_missing, shards: f_shards } => { let _: &String = f_name; let _: &Option<u32> = f_node; let _: &Option<String> = f_cluster; let _: &u64 = f_incarnation; let _: &Option<String> = f_data_address; let _: &String = f_admin_address; let _: &bool = f_is_serving; let _: &Option<String> = f_reason; let _: &Option<String> = f_voter; let _: &u64 = f_sessions; let _: &s::types::LeaseStatus = f_lease; let _: &Option<u64> = f_metadata_age_ms; let _: &s::types::MetadataPoint = f_applied; let _: &u64 = f_pushes_dropped; let _: &bool = f_is_ring; let _: &Vec<s::types::NodePartition> = f_partitions; let _: &Vec<String> = f_set_aside; let _: &Vec<String> = f_missing; let _: &Vec<s::types::ShardCounters> = f_shards; } } }
fn types_NodeStatus_1() where s::types::NodeStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_OperationId_0(value: &s::types::OperationId) { match value { s::types::OperationId { 0: f_0 } => { let _: &uuid::Uuid = f_0; } } }
fn types_OperationId_1() { let _: s::types::OperationId = <s::types::OperationId>::random(); }
fn types_OperationId_2() where s::types::OperationId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn types_Policy_0(value: &s::types::Policy) { match value {
    s::types::Policy::FailClosed {  } => { }
    s::types::Policy::ServeSettled {  } => { }
    s::types::Policy::SelfElect {  } => { }
} }
fn types_Policy_1() where s::types::Policy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_PolicyShape_0(value: &s::types::PolicyShape) { match value { s::types::PolicyShape { policy: f_policy, streams: f_streams, names: f_names, partitions: f_partitions, without_quorum: f_without_quorum, without_owner: f_without_owner, replaceable: f_replaceable } => { let _: &s::types::Policy = f_policy; let _: &u64 = f_streams; let _: &Vec<String> = f_names; let _: &u64 = f_partitions; let _: &u64 = f_without_quorum; let _: &u64 = f_without_owner; let _: &u64 = f_replaceable; } } }
fn types_PolicyShape_1() where s::types::PolicyShape: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Port_0(value: &s::types::Port) { match value {
    s::types::Port::Voter {  } => { }
    s::types::Port::Data {  } => { }
    s::types::Port::Admin {  } => { }
} }
fn types_Port_1() where s::types::Port: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_Progress_0(value: &s::types::Progress) { match value { s::types::Progress { stage: f_stage, left: f_left, all: f_all } => { let _: &s::types::Stage = f_stage; let _: &u32 = f_left; let _: &u32 = f_all; } } }
fn types_Progress_1() where s::types::Progress: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_QueueConfig_0(value: &s::types::QueueConfig) { match value { s::types::QueueConfig { visibility_ms: f_visibility_ms, max_deliveries: f_max_deliveries, retry_backoff_ms: f_retry_backoff_ms, dead_letter: f_dead_letter, .. } => { let _: &u64 = f_visibility_ms; let _: &u32 = f_max_deliveries; let _: &u64 = f_retry_backoff_ms; let _: &Option<String> = f_dead_letter; } } }
fn types_QueueConfig_1() where s::types::QueueConfig: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_QueueSummary_0(value: &s::types::QueueSummary) { match value { s::types::QueueSummary { name: f_name, partitions_counted: f_partitions_counted, counts: f_counts, .. } => { let _: &String = f_name; let _: &u32 = f_partitions_counted; let _: &s::client::QueueCounts = f_counts; } } }
fn types_QueueSummary_1() where s::types::QueueSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Reason_0(value: &s::types::Reason) { match value {
    s::types::Reason::Created {  } => { }
    s::types::Reason::NewIncarnation {  } => { }
    s::types::Reason::OwnerGone {  } => { }
    s::types::Reason::Requested {  } => { }
    s::types::Reason::SelfElected {  } => { }
    s::types::Reason::OwnerFailed {  } => { }
    s::types::Reason::Drained {  } => { }
    s::types::Reason::ReplicasChanged {  } => { }
    s::types::Reason::LossAccepted {  } => { }
    s::types::Reason::MetadataRecovered {  } => { }
    s::types::Reason::Returned {  } => { }
} }
fn types_Reason_1() where s::types::Reason: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Refusal_0(value: &s::types::Refusal) { match value {
    s::types::Refusal::NoMajority {  } => { }
    s::types::Refusal::NoLeader {  } => { }
    s::types::Refusal::Busy {  } => { }
    s::types::Refusal::TooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &u64 = f_bytes; let _: &u64 = f_bytes_max; }
    s::types::Refusal::Stopping {  } => { }
    s::types::Refusal::AlreadyFormed {  } => { }
    s::types::Refusal::BadName { name: f_name, rule: f_rule } => { let _: &String = f_name; let _: &String = f_rule; }
    s::types::Refusal::BadAddress { address: f_address } => { let _: &String = f_address; }
    s::types::Refusal::StreamExists { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::StreamNotFound { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::PartitionNotFound { partition: f_partition } => { let _: &String = f_partition; }
    s::types::Refusal::NodeNotFound { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::QueueNotServed {  } => { }
    s::types::Refusal::ReplicasNotServed { replicas: f_replicas } => { let _: &u8 = f_replicas; }
    s::types::Refusal::BadAckQuorum { ack_quorum: f_ack_quorum, replicas: f_replicas } => { let _: &u8 = f_ack_quorum; let _: &u8 = f_replicas; }
    s::types::Refusal::SelfElectNotAllowed { replicas: f_replicas, ack_quorum: f_ack_quorum } => { let _: &u8 = f_replicas; let _: &u8 = f_ack_quorum; }
    s::types::Refusal::BadPartitionCount { partitions: f_partitions, partitions_max: f_partitions_max } => { let _: &u32 = f_partitions; let _: &u32 = f_partitions_max; }
    s::types::Refusal::TooFewNodes { needed: f_needed, live: f_live } => { let _: &u32 = f_needed; let _: &u32 = f_live; }
    s::types::Refusal::StaleIncarnation { given: f_given, found: f_found } => { let _: &u64 = f_given; let _: &u64 = f_found; }
    s::types::Refusal::OtherStorage { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::EpochMismatch { expected: f_expected, found: f_found } => { let _: &s::state::Epoch = f_expected; let _: &s::state::Epoch = f_found; }
    s::types::Refusal::VersionMismatch { expected: f_expected, found: f_found } => { let _: &u64 = f_expected; let _: &u64 = f_found; }
    s::types::Refusal::TermsExhausted {  } => { }
    s::types::Refusal::LimitReached { limit: f_limit, value: f_value } => { let _: &String = f_limit; let _: &u64 = f_value; }
    s::types::Refusal::BadConfig { key: f_key, value: f_value } => { let _: &String = f_key; let _: &String = f_value; }
    s::types::Refusal::OperationReused {  } => { }
    s::types::Refusal::NewerVersion { found: f_found, supported: f_supported } => { let _: &u8 = f_found; let _: &u8 = f_supported; }
    s::types::Refusal::NotAReplica { node: f_node } => { let _: &String = f_node; }
    s::types::Refusal::ChangeUnderWay {  } => { }
    s::types::Refusal::BadReplicas { replicas: f_replicas, least: f_least, most: f_most } => { let _: &u32 = f_replicas; let _: &u32 = f_least; let _: &u32 = f_most; }
    s::types::Refusal::NodeRetired { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::NodeInUse { name: f_name, replicas: f_replicas } => { let _: &String = f_name; let _: &u32 = f_replicas; }
    s::types::Refusal::OnlyGrows { partitions: f_partitions, found: f_found } => { let _: &u32 = f_partitions; let _: &u32 = f_found; }
    s::types::Refusal::OutOfBounds { setting: f_setting, value: f_value, min: f_min, max: f_max } => { let _: &String = f_setting; let _: &u64 = f_value; let _: &u64 = f_min; let _: &u64 = f_max; }
    s::types::Refusal::VoterNotFound { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::VoterExists { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::VoterUnreachable { name: f_name, why: f_why } => { let _: &String = f_name; let _: &String = f_why; }
    s::types::Refusal::VoterNotWaiting { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::VoterChangeRunning {  } => { }
    s::types::Refusal::EndangersMajority { name: f_name, left: f_left, needed: f_needed } => { let _: &String = f_name; let _: &usize = f_left; let _: &usize = f_needed; }
    s::types::Refusal::LeavesNoMargin { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::StopsPartitions { name: f_name, partitions: f_partitions, first: f_first } => { let _: &String = f_name; let _: &u64 = f_partitions; let _: &String = f_first; }
    s::types::Refusal::CannotKnow { what: f_what } => { let _: &String = f_what; }
    s::types::Refusal::KeptOut { why: f_why } => { let _: &String = f_why; }
    s::types::Refusal::NodeAdmitted { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::NothingLost { partition: f_partition } => { let _: &String = f_partition; }
    s::types::Refusal::DirectoryBehind { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::NodeRunning { name: f_name, address: f_address } => { let _: &String = f_name; let _: &String = f_address; }
    s::types::Refusal::BadQueue { rule: f_rule } => { let _: &String = f_rule; }
    s::types::Refusal::DeadLetterMissing { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::VotersTooOld {  } => { }
    s::types::Refusal::UserExists { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::UserNotFound { name: f_name } => { let _: &String = f_name; }
    s::types::Refusal::BadUser { rule: f_rule } => { let _: &String = f_rule; }
    s::types::Refusal::BadChange { rule: f_rule } => { let _: &String = f_rule; }
    s::types::Refusal::TooFewHosts { replicas: f_replicas, hosts: f_hosts } => { let _: &u8 = f_replicas; let _: &u8 = f_hosts; }
    s::types::Refusal::SharedHost { host: f_host } => { let _: &String = f_host; }
    s::types::Refusal::NoIntactReplica {  } => { }
    s::types::Refusal::BadMinReplicas { min_replicas: f_min_replicas, least: f_least, ack_quorum: f_ack_quorum } => { let _: &u8 = f_min_replicas; let _: &u8 = f_least; let _: &u8 = f_ack_quorum; }
    s::types::Refusal::BadCompaction { rule: f_rule } => { let _: &String = f_rule; }
    s::types::Refusal::NodeTooOld { name: f_name } => { let _: &String = f_name; }
    _ => {}
} }
fn types_Refusal_1(a0: &s::types::Refusal) { let _: &'static str = <s::types::Refusal>::code(a0); }
fn types_Refusal_2() where s::types::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn types_ReplicaFault_0(value: &s::types::ReplicaFault) { match value {
    s::types::ReplicaFault::SetAside {  } => { }
    s::types::ReplicaFault::Missing {  } => { }
    s::types::ReplicaFault::Stopped {  } => { }
    s::types::ReplicaFault::Halted {  } => { }
    s::types::ReplicaFault::TooLittleMemory {  } => { }
    s::types::ReplicaFault::DiskFull {  } => { }
} }
fn types_ReplicaFault_1(a0: s::types::ReplicaFault) { let _: bool = <s::types::ReplicaFault>::may_promise(a0); }
fn types_ReplicaFault_2() where s::types::ReplicaFault: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_ShardCounters_0(value: &s::types::ShardCounters) { match value { s::types::ShardCounters { appends: f_appends, records: f_records, append_bytes: f_append_bytes, groups: f_groups, group_bytes: f_group_bytes, busy: f_busy, refused: f_refused, acknowledged: f_acknowledged, withheld: f_withheld, repaired_segments: f_repaired_segments, turns: f_turns, appends_in_flight: f_appends_in_flight, preallocated_bytes: f_preallocated_bytes, recycled_bytes: f_recycled_bytes } => { let _: &u64 = f_appends; let _: &u64 = f_records; let _: &u64 = f_append_bytes; let _: &u64 = f_groups; let _: &u64 = f_group_bytes; let _: &u64 = f_busy; let _: &u64 = f_refused; let _: &u64 = f_acknowledged; let _: &u64 = f_withheld; let _: &u64 = f_repaired_segments; let _: &u64 = f_turns; let _: &u64 = f_appends_in_flight; let _: &u64 = f_preallocated_bytes; let _: &u64 = f_recycled_bytes; } } }
fn types_ShardCounters_1() where s::types::ShardCounters: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Stage_0(value: &s::types::Stage) { match value {
    s::types::Stage::UnderWay {  } => { }
    s::types::Stage::Finished {  } => { }
    s::types::Stage::Replaced {  } => { }
} }
fn types_Stage_1() where s::types::Stage: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_StreamKind_0(value: &s::types::StreamKind) { match value {
    s::types::StreamKind::Log {  } => { }
    s::types::StreamKind::Queue {  } => { }
} }
fn types_StreamKind_1() where s::types::StreamKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_VoterChange_0(value: &s::types::VoterChange) { match value {
    s::types::VoterChange::Add { name: f_name, address: f_address } => { let _: &String = f_name; let _: &String = f_address; }
    s::types::VoterChange::Remove { name: f_name, force: f_force } => { let _: &String = f_name; let _: &bool = f_force; }
    s::types::VoterChange::Transfer { name: f_name } => { let _: &String = f_name; }
    s::types::VoterChange::Maintain { name: f_name, on: f_on } => { let _: &String = f_name; let _: &bool = f_on; }
} }
fn types_VoterChange_1() where s::types::VoterChange: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_VoterStatus_0(value: &s::types::VoterStatus) { match value { s::types::VoterStatus { name: f_name, address: f_address, admin_address: f_admin_address, live: f_live, last_contact_ms: f_last_contact_ms, applied_index: f_applied_index, leads: f_leads, learner: f_learner, in_maintenance: f_in_maintenance, failure_domain: f_failure_domain, version: f_version, refused: f_refused } => { let _: &String = f_name; let _: &String = f_address; let _: &Option<String> = f_admin_address; let _: &bool = f_live; let _: &Option<u64> = f_last_contact_ms; let _: &u64 = f_applied_index; let _: &bool = f_leads; let _: &bool = f_learner; let _: &bool = f_in_maintenance; let _: &String = f_failure_domain; let _: &String = f_version; let _: &Option<String> = f_refused; } } }
fn types_VoterStatus_1() where s::types::VoterStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_WireError_0(value: &s::types::WireError) { match value {
    s::types::WireError::Empty {  } => { }
    s::types::WireError::Version { found: f_found, supported: f_supported } => { let _: &u8 = f_found; let _: &u8 = f_supported; }
    s::types::WireError::Malformed { 0: f_0 } => { let _: &postcard::Error = f_0; }
    s::types::WireError::Trailing { bytes: f_bytes } => { let _: &usize = f_bytes; }
    s::types::WireError::TooLarge { what: f_what, found: f_found, limit: f_limit } => { let _: &&'static str = f_what; let _: &u64 = f_found; let _: &u64 = f_limit; }
    s::types::WireError::Http {  } => { }
    s::types::WireError::Payload { bytes: f_bytes, records: f_records } => { let _: &usize = f_bytes; let _: &u32 = f_records; }
    s::types::WireError::Checksum { found: f_found, expected: f_expected } => { let _: &u32 = f_found; let _: &u32 = f_expected; }
    s::types::WireError::Batch { 0: f_0 } => { let _: &e::error::BatchError = f_0; }
    s::types::WireError::Closed {  } => { }
    s::types::WireError::Unexpected { expected: f_expected } => { let _: &&'static str = f_expected; }
    s::types::WireError::TimedOut { waited_ms: f_waited_ms } => { let _: &u64 = f_waited_ms; }
    s::types::WireError::Io { 0: f_0 } => { let _: &std::io::Error = f_0; }
    _ => {}
} }
fn types_WireError_1() where s::types::WireError: From<e::error::BatchError> + From<postcard::Error> + From<std::io::Error> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn StartError_0(value: &s::StartError) { match value {
    s::StartError::Certificate { problem: f_problem } => { let _: &String = f_problem; }
    s::StartError::NotAPeer { name: f_name } => { let _: &String = f_name; }
    s::StartError::BadName { name: f_name } => { let _: &String = f_name; }
    s::StartError::BadAddress { name: f_name, address: f_address } => { let _: &String = f_name; let _: &String = f_address; }
    s::StartError::DuplicatePeer { name: f_name } => { let _: &String = f_name; }
    s::StartError::OtherVoter { path: f_path, found: f_found, expected: f_expected } => { let _: &std::path::PathBuf = f_path; let _: &String = f_found; let _: &String = f_expected; }
    s::StartError::NewerVersion { path: f_path, found: f_found, supported: f_supported } => { let _: &std::path::PathBuf = f_path; let _: &u32 = f_found; let _: &u32 = f_supported; }
    s::StartError::Damaged { path: f_path, what: f_what } => { let _: &std::path::PathBuf = f_path; let _: &String = f_what; }
    s::StartError::Superseded { path: f_path, lineage: f_lineage } => { let _: &std::path::PathBuf = f_path; let _: &u64 = f_lineage; }
    s::StartError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::StartError::NotADirectory { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::StartError::Io { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_source; }
    s::StartError::Listen { address: f_address, source: f_source } => { let _: &std::net::SocketAddr = f_address; let _: &std::io::Error = f_source; }
    s::StartError::Store { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &Box<dyn std::error::Error + Send + Sync> = f_source; }
    s::StartError::Raft { source: f_source } => { let _: &Box<dyn std::error::Error + Send + Sync> = f_source; }
    _ => {}
} }
fn StartError_1() where s::StartError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn VoterConfig_0(value: &s::VoterConfig) { match value { s::VoterConfig { name: f_name, data_directory: f_data_directory, listen: f_listen, admin_listen: f_admin_listen, peers: f_peers, failure_domain: f_failure_domain, timings: f_timings } => { let _: &String = f_name; let _: &std::path::PathBuf = f_data_directory; let _: &std::net::SocketAddr = f_listen; let _: &std::net::SocketAddr = f_admin_listen; let _: &Vec<(String, String)> = f_peers; let _: &String = f_failure_domain; let _: &s::Timings = f_timings; } } }
fn VoterConfig_1() where s::VoterConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn VoterOptions_0(value: &s::VoterOptions) { match value { s::VoterOptions { advertise: f_advertise, advertise_admin: f_advertise_admin, security: f_security, .. } => { let _: &Option<String> = f_advertise; let _: &Option<String> = f_advertise_admin; let _: &s::security::Security = f_security; } } }
fn VoterOptions_1() where s::VoterOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_Fate_0(value: &s::admin::Fate) { match value {
    s::admin::Fate::GoesOn {  } => { }
    s::admin::Fate::Moves {  } => { }
    s::admin::Fate::ElectsItself {  } => { }
    s::admin::Fate::UntilLeaseEnds {  } => { }
    s::admin::Fate::Waits {  } => { }
    s::admin::Fate::Stops {  } => { }
} }
fn admin_Fate_1() where s::admin::Fate: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_Outlook_0(value: &s::admin::Outlook) { match value { s::admin::Outlook { lost: f_lost, majority_held: f_majority_held, live: f_live, needed: f_needed, continues: f_continues, stops: f_stops, streams: f_streams, age_ms: f_age_ms } => { let _: &Vec<String> = f_lost; let _: &bool = f_majority_held; let _: &usize = f_live; let _: &usize = f_needed; let _: &Vec<String> = f_continues; let _: &Vec<String> = f_stops; let _: &Vec<s::admin::StreamOutlook> = f_streams; let _: &u64 = f_age_ms; } } }
fn admin_Outlook_1() where s::admin::Outlook: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_StreamOutlook_0(value: &s::admin::StreamOutlook) { match value { s::admin::StreamOutlook { stream: f_stream, policy: f_policy, partitions: f_partitions } => { let _: &String = f_stream; let _: &s::types::Policy = f_policy; let _: &std::collections::BTreeMap<s::admin::Fate, u32> = f_partitions; } } }
fn admin_StreamOutlook_1() where s::admin::StreamOutlook: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn recovery_Plan_0(value: &s::recovery::Plan) { match value { s::recovery::Plan { id: f_id, survivor: f_survivor, new_lineage: f_new_lineage, refused: f_refused, unsure_entries: f_unsure_entries, losses: f_losses } => { let _: &String = f_id; let _: &s::recovery::Survivor = f_survivor; let _: &u64 = f_new_lineage; let _: &Vec<String> = f_refused; let _: &u64 = f_unsure_entries; let _: &Vec<String> = f_losses; } } }
fn recovery_Plan_1() where s::recovery::Plan: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn recovery_RecoveryError_0(value: &s::recovery::RecoveryError) { match value {
    s::recovery::RecoveryError::Unreadable { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &Box<dyn std::error::Error + Send + Sync> = f_source; }
    s::recovery::RecoveryError::NoLog { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::recovery::RecoveryError::Superseded { path: f_path, lineage: f_lineage } => { let _: &std::path::PathBuf = f_path; let _: &u64 = f_lineage; }
    s::recovery::RecoveryError::OtherPlan { given: f_given, found: f_found } => { let _: &String = f_given; let _: &String = f_found; }
    s::recovery::RecoveryError::MajorityIsThere { live: f_live } => { let _: &Vec<String> = f_live; }
    s::recovery::RecoveryError::LeaderIsThere { name: f_name } => { let _: &String = f_name; }
    s::recovery::RecoveryError::KeptOut { name: f_name, reason: f_reason } => { let _: &String = f_name; let _: &String = f_reason; }
    s::recovery::RecoveryError::Removed { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::recovery::RecoveryError::ClusterIsThere { live: f_live } => { let _: &Vec<String> = f_live; }
    s::recovery::RecoveryError::NotEmpty { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    _ => {}
} }
fn recovery_RecoveryError_1() where s::recovery::RecoveryError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn recovery_RestoreTarget_0(value: &s::recovery::RestoreTarget) { match value { s::recovery::RestoreTarget { data_dir: f_data_dir, name: f_name, address: f_address, lineage_before: f_lineage_before } => { let _: &std::path::PathBuf = f_data_dir; let _: &String = f_name; let _: &String = f_address; let _: &u64 = f_lineage_before; } } }
fn recovery_RestoreTarget_1() where s::recovery::RestoreTarget: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn recovery_Survivor_0(value: &s::recovery::Survivor) { match value { s::recovery::Survivor { data_dir: f_data_dir, name: f_name, cluster: f_cluster, lineage: f_lineage, log_term: f_log_term, log_index: f_log_index, committed_index: f_committed_index, voters: f_voters, streams: f_streams, partitions: f_partitions, nodes: f_nodes } => { let _: &std::path::PathBuf = f_data_dir; let _: &String = f_name; let _: &uuid::Uuid = f_cluster; let _: &u64 = f_lineage; let _: &u64 = f_log_term; let _: &u64 = f_log_index; let _: &u64 = f_committed_index; let _: &Vec<String> = f_voters; let _: &usize = f_streams; let _: &u64 = f_partitions; let _: &usize = f_nodes; } } }
fn recovery_Survivor_1() where s::recovery::Survivor: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

async fn recovery_apply_0(a0: &std::path::Path, a1: &str) { let _: Result<s::recovery::Plan, s::recovery::RecoveryError> = s::recovery::apply(a0, a1).await; }

async fn recovery_apply_with_0(a0: &std::path::Path, a1: &str, a2: s::security::Credentials) { let _: Result<s::recovery::Plan, s::recovery::RecoveryError> = s::recovery::apply_with(a0, a1, a2).await; }

async fn recovery_plan_0(a0: &std::path::Path) { let _: Result<s::recovery::Plan, s::recovery::RecoveryError> = s::recovery::plan(a0).await; }

async fn recovery_probe_0(a0: &std::path::Path) { let _: Result<s::recovery::Survivor, s::recovery::RecoveryError> = s::recovery::probe(a0).await; }

fn recovery_rank_0(a0: &mut [s::recovery::Survivor]) { let _: () = s::recovery::rank(a0); }

async fn recovery_restore_0(a0: &std::path::Path, a1: &s::recovery::RestoreTarget) { let _: Result<u64, s::recovery::RecoveryError> = s::recovery::restore(a0, a1).await; }

fn types_ReplicaState_0(value: &s::types::ReplicaState) { match value {
    s::types::ReplicaState::InSync {  } => { }
    s::types::ReplicaState::Behind {  } => { }
    s::types::ReplicaState::Unreachable {  } => { }
    s::types::ReplicaState::DiskStalled {  } => { }
    s::types::ReplicaState::Failed {  } => { }
    s::types::ReplicaState::NodeAway {  } => { }
    s::types::ReplicaState::Unknown {  } => { }
    _ => {}
} }
fn types_ReplicaState_1() where s::types::ReplicaState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_ReplicaStatus_0(value: &s::types::ReplicaStatus) { match value { s::types::ReplicaStatus { node: f_node, state: f_state, lag_records: f_lag_records, lag_ms: f_lag_ms, .. } => { let _: &String = f_node; let _: &s::types::ReplicaState = f_state; let _: &Option<u64> = f_lag_records; let _: &Option<u64> = f_lag_ms; } } }
fn types_ReplicaStatus_1() where s::types::ReplicaStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_Tolerance_0(value: &s::types::Tolerance) { match value { s::types::Tolerance { stream: f_stream, replicas: f_replicas, nodes: f_nodes, hosts: f_hosts, racks: f_racks, not_in_sync: f_not_in_sync, .. } => { let _: &String = f_stream; let _: &u8 = f_replicas; let _: &usize = f_nodes; let _: &usize = f_hosts; let _: &usize = f_racks; let _: &Vec<String> = f_not_in_sync; } } }
fn types_Tolerance_1() where s::types::Tolerance: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}
}
