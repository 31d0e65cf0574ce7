//! The released API of `palisade-sidecar`: this file compiles only while every public path, signature,
//! field, variant and trait implementation of the release is there. Nothing in it runs.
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
use s::admin::AGE_HEADER as _;
use s::admin::AdminAnswer as _;
use s::admin::AdminChange as _;
use s::admin::AdminClient as _;
use s::admin::AdminError as _;
use s::admin::AdminServer as _;
use s::admin::AdminSource as _;
use s::admin::BODY_BYTES_MAX as _;
use s::admin::BoxFuture as _;
use s::admin::CanStop as _;
use s::admin::ChangeRequest as _;
use s::admin::ClusterStatus as _;
use s::admin::ConfigEntry as _;
use s::admin::CreateQueueRequest as _;
use s::admin::CreateStreamRequest as _;
use s::admin::DrillAnswer as _;
use s::admin::ElectionEntry as _;
use s::admin::Fate as _;
use s::admin::LatestElection as _;
use s::admin::MetricKind as _;
use s::admin::MetricsText as _;
use s::admin::NodeEntry as _;
use s::admin::OperationEntry as _;
use s::admin::Outlook as _;
use s::admin::Page as _;
use s::admin::PartitionEntry as _;
use s::admin::PartitionHealth as _;
use s::admin::Readiness as _;
use s::admin::Ready as _;
use s::admin::StatusReport as _;
use s::admin::StreamEntry as _;
use s::admin::StreamOutlook as _;
use s::admin::UserEntry as _;
use s::admin::UserRequest as _;
use s::admin::VoterAdmin as _;
use s::admin::can_stop as _;
use s::admin::explain as _;
use s::admin::seconds as _;
use s::agent as _;
use s::agent::CONNECTIONS_MAX as _;
use s::agent::IdentityError as _;
use s::agent::LabelError as _;
use s::agent::LeaseAccount as _;
use s::agent::LeaseStatus as _;
use s::agent::Membership as _;
use s::agent::NodeAgent as _;
use s::agent::NodeConfig as _;
use s::agent::NodeError as _;
use s::agent::NodeIdentity as _;
use s::agent::NodeOptions as _;
use s::agent::NodePartition as _;
use s::agent::NodeStatus as _;
use s::agent::READS_IN_FLIGHT_MAX as _;
use s::agent::READ_BYTES_MAX as _;
use s::agent::REQUESTS_IN_FLIGHT_MAX as _;
use s::agent::Routes as _;
use s::agent::RoutingTable as _;
use s::agent::ShardCounters as _;
use s::agent::SimulatedNode as _;
use s::agent::StopReport as _;
use s::agent::StreamRoute as _;
use s::client as _;
use s::client::AppendOptions as _;
use s::client::Appended as _;
use s::client::BatchError as _;
use s::client::BatchHead as _;
use s::client::BatchingOptions as _;
use s::client::BatchingProducer as _;
use s::client::ClientError as _;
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
use s::client::PendingAppend as _;
use s::client::Producer as _;
use s::client::ProducerClient as _;
use s::client::QueueClient as _;
use s::client::QueueCounts as _;
use s::client::QueueRecord as _;
use s::client::QueueStatus as _;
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
use s::client::WallTime as _;
use s::client::Watermarks as _;
use s::client::partition_of as _;
use s::recovery as _;
use s::recovery::Difference as _;
use s::recovery::Plan as _;
use s::recovery::RecoveryError as _;
use s::recovery::RestoreTarget as _;
use s::recovery::SnapshotSummary as _;
use s::recovery::Survivor as _;
use s::recovery::apply as _;
use s::recovery::apply_with as _;
use s::recovery::differences as _;
use s::recovery::inspect as _;
use s::recovery::plan as _;
use s::recovery::probe as _;
use s::recovery::rank as _;
use s::recovery::restore as _;
use s::role as _;
use s::role::Answer as _;
use s::role::Confirmed as _;
use s::role::DRILL_MAX as _;
use s::role::DataLoad as _;
use s::role::Finding as _;
use s::role::Job as _;
use s::role::Load as _;
use s::role::Majority as _;
use s::role::Membership as _;
use s::role::MetadataLoad as _;
use s::role::MetadataRole as _;
use s::role::NodeLoad as _;
use s::role::NotLeading as _;
use s::role::PolicyShape as _;
use s::role::QuorumStatus as _;
use s::role::ReplicaState as _;
use s::role::ReplicaStatus as _;
use s::role::SESSION_MAGIC as _;
use s::role::STRAIN_PERCENT as _;
use s::role::SessionConnection as _;
use s::role::StartError as _;
use s::role::Timings as _;
use s::role::VoterChange as _;
use s::role::VoterConfig as _;
use s::role::VoterHint as _;
use s::role::VoterOptions as _;
use s::role::VoterRequest as _;
use s::role::VoterStatus as _;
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
use s::session as _;
use s::session::DRIFT_PER_MILLE as _;
use s::session::Decision as _;
use s::session::Decisions as _;
use s::session::Elector as _;
use s::session::ElectorRules as _;
use s::session::EpochEvent as _;
use s::session::GrantSet as _;
use s::session::HANDED_OVER_MAX as _;
use s::session::LANES_MAX as _;
use s::session::LeaseRules as _;
use s::session::LeaseTable as _;
use s::session::News as _;
use s::session::NodeHealth as _;
use s::session::NotRenewed as _;
use s::session::Promise as _;
use s::session::Reading as _;
use s::session::ReportedTerm as _;
use s::session::ReportedTerms as _;
use s::session::Run as _;
use s::session::SessionObserver as _;
use s::session::SessionServer as _;
use s::session::SessionStatus as _;
use s::session::Told as _;
use s::session::ToldTerm as _;
use s::state as _;
use s::state::Adopted as _;
use s::state::AlterStream as _;
use s::state::Command as _;
use s::state::ConfigEntry as _;
use s::state::CopiesTold as _;
use s::state::CopyFault as _;
use s::state::CreateStream as _;
use s::state::Creation as _;
use s::state::DecodeError as _;
use s::state::Deposed as _;
use s::state::Descriptor as _;
use s::state::DirectoryCommand as _;
use s::state::DirectoryHistory as _;
use s::state::Done as _;
use s::state::Duty as _;
use s::state::ElectOwner as _;
use s::state::Election as _;
use s::state::Epoch as _;
use s::state::FIRST_EVIDENCE as _;
use s::state::FailedCopies as _;
use s::state::FailedCopy as _;
use s::state::GROUPS_SUFFIX as _;
use s::state::GrantView as _;
use s::state::GrowStream as _;
use s::state::HISTORY_MAX as _;
use s::state::Kept as _;
use s::state::KeptBecause as _;
use s::state::LABEL_BYTES_MAX as _;
use s::state::LabelChange as _;
use s::state::LogPoint as _;
use s::state::Moved as _;
use s::state::NODES_MAX as _;
use s::state::Node as _;
use s::state::NodeId as _;
use s::state::OPERATIONS_MAX as _;
use s::state::Operation as _;
use s::state::OperationId as _;
use s::state::Outcome as _;
use s::state::PARTITIONS_MAX as _;
use s::state::Partition as _;
use s::state::PartitionId as _;
use s::state::Policy as _;
use s::state::Progress as _;
use s::state::Proposal as _;
use s::state::QueueConfig as _;
use s::state::REPLICAS_MAX as _;
use s::state::Reason as _;
use s::state::RecordOwner as _;
use s::state::Recovery as _;
use s::state::Refusal as _;
use s::state::RegisterNode as _;
use s::state::ReplicaSet as _;
use s::state::SETTINGS as _;
use s::state::STATE_VERSION as _;
use s::state::STREAMS_MAX as _;
use s::state::STREAM_PARTITIONS_MAX as _;
use s::state::Setting as _;
use s::state::Stage as _;
use s::state::Stamp as _;
use s::state::StorageId as _;
use s::state::Stream as _;
use s::state::StreamKind as _;
use s::state::StreamSettings as _;
use s::state::TOMBSTONES_MAX as _;
use s::state::UserCommand as _;
use s::state::VOTERS_MAX as _;
use s::state::View as _;
use s::state::Won as _;
use s::state::Work as _;
use s::types as _;
use s::types::Consumers as _;
use s::types::CopyFault as _;
use s::types::DataLoad as _;
use s::types::Duty as _;
use s::types::FailedCopies as _;
use s::types::FailedCopy as _;
use s::types::Finding as _;
use s::types::GROUPS_SUFFIX as _;
use s::types::GroupSummary as _;
use s::types::HelloRefusal as _;
use s::types::Job as _;
use s::types::Kept as _;
use s::types::KeptBecause as _;
use s::types::LABEL_BYTES_MAX as _;
use s::types::Lane as _;
use s::types::LeaseStatus as _;
use s::types::Load as _;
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
use s::types::ReplicaState as _;
use s::types::ReplicaStatus as _;
use s::types::ShardCounters as _;
use s::types::Stage as _;
use s::types::StreamKind as _;
use s::types::VoterChange as _;
use s::types::VoterStatus as _;
use s::types::WireError as _;
use s::voter as _;
use s::voter::Voter as _;
use s::wire as _;
use s::wire::WIRE_VERSION as _;
use s::wire::WireError as _;
use s::wire::data as _;
use s::wire::data::AppendRequest as _;
use s::wire::data::Appended as _;
use s::wire::data::BatchHead as _;
use s::wire::data::DataError as _;
use s::wire::data::Durability as _;
use s::wire::data::HEAD_BYTES_MAX as _;
use s::wire::data::Producer as _;
use s::wire::data::ReadAnswer as _;
use s::wire::data::ReadRequest as _;
use s::wire::data::Request as _;
use s::wire::data::Response as _;
use s::wire::data::Watermarks as _;
use s::wire::data::head as _;
use s::wire::data::split as _;
use s::wire::decode as _;
use s::wire::encode as _;
use s::wire::frame as _;
use s::wire::frame::DATA_FRAME_BYTES_MAX as _;
use s::wire::frame::HELLO_BYTES_MAX as _;
use s::wire::frame::MESSAGE_BYTES_MAX as _;
use s::wire::frame::RENEWAL_BYTES_MAX as _;
use s::wire::frame::read_frame as _;
use s::wire::frame::receive as _;
use s::wire::frame::send as _;
use s::wire::frame::within as _;
use s::wire::frame::write_frame as _;
use s::wire::hello as _;
use s::wire::hello::Hello as _;
use s::wire::hello::HelloAnswer as _;
use s::wire::hello::HelloRefusal as _;
use s::wire::hello::Lane as _;
use s::wire::hello::NAME_BYTES_MAX as _;
use s::wire::hello::Welcome as _;
use s::wire::port as _;
use s::wire::port::Port as _;
use s::wire::records as _;
use s::wire::records::PAYLOAD_BYTES_MAX as _;
use s::wire::records::RECORDS_PER_BATCH_MAX as _;
use s::wire::records::ReceivedBatch as _;
use s::wire::records::RecordBatch as _;
use s::wire::records::RecordBatchBuilder as _;
use s::wire::session as _;
use s::wire::session::CopiesReport as _;
use s::wire::session::FailedCopy as _;
use s::wire::session::FromNode as _;
use s::wire::session::FromVoter as _;
use s::wire::session::GRANTS_PER_PUSH_MAX as _;
use s::wire::session::GrantChange as _;
use s::wire::session::GrantFrame as _;
use s::wire::session::GrantReport as _;
use s::wire::session::GrantReportOutcome as _;
use s::wire::session::Leader as _;
use s::wire::session::LogPlace as _;
use s::wire::session::Lookup as _;
use s::wire::session::LookupAnswer as _;
use s::wire::session::MetadataPoint as _;
use s::wire::session::NotLeading as _;
use s::wire::session::PartitionKey as _;
use s::wire::session::PartitionOwner as _;
use s::wire::session::Peer as _;
use s::wire::session::Policy as _;
use s::wire::session::PromiseOutcome as _;
use s::wire::session::PromiseReport as _;
use s::wire::session::Push as _;
use s::wire::session::Registered as _;
use s::wire::session::Registration as _;
use s::wire::session::RegistrationRefusal as _;
use s::wire::session::Renewal as _;
use s::wire::session::RenewalAnswer as _;
use s::wire::session::RenewalOutcome as _;
use s::wire::session::Replica as _;
use s::wire::session::Retention as _;
use s::wire::session::Revocation as _;
use s::wire::session::SealSet as _;
use s::wire::session::ShardProgress as _;
use s::wire::session::StreamOwners as _;
use s::wire::session::TermFrame as _;
use s::wire::session::TermReport as _;

fn IdentityError_0(value: &s::IdentityError) { match value {
    s::IdentityError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::IdentityError::OtherNode { path: f_path, found: f_found, expected: f_expected } => { let _: &std::path::PathBuf = f_path; let _: &String = f_found; let _: &String = f_expected; }
    s::IdentityError::OtherCluster { path: f_path, mine: f_mine, reached: f_reached } => { let _: &std::path::PathBuf = f_path; let _: &u128 = f_mine; let _: &u128 = f_reached; }
    s::IdentityError::OtherId { path: f_path, mine: f_mine, given: f_given } => { let _: &std::path::PathBuf = f_path; let _: &u32 = f_mine; let _: &u32 = f_given; }
    s::IdentityError::Damaged { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::IdentityError::HistoryDamaged { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::IdentityError::Unreadable { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &s::wire::WireError = f_source; }
    s::IdentityError::Io { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_source; }
    _ => {}
} }
fn IdentityError_1() where s::IdentityError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn IdentityError_2() where s::NodeError: From<s::IdentityError> {}

fn LabelError_0(value: &s::LabelError) { match value {
    s::LabelError::Refused { 0: f_0 } => { let _: &s::state::Refusal = f_0; }
    s::LabelError::Unconfirmed { last: f_last } => { let _: &String = f_last; }
    _ => {}
} }
fn LabelError_1() where s::LabelError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn NodeAgent_0(value: &s::NodeAgent) { match value { s::NodeAgent { .. } => { } } }
async fn NodeAgent_1(a0: s::NodeConfig) { let _: Result<s::NodeAgent, s::NodeError> = <s::NodeAgent>::start(a0).await; }
async fn NodeAgent_2(a0: s::NodeConfig, a1: s::NodeOptions) { let _: Result<s::NodeAgent, s::NodeError> = <s::NodeAgent>::start_with(a0, a1).await; }
async fn NodeAgent_3(a0: &s::NodeAgent, a1: std::time::Duration) { let _: Result<(), s::NodeError> = <s::NodeAgent>::ready(a0, a1).await; }
async fn NodeAgent_4(a0: &s::NodeAgent) { let _: s::NodeError = <s::NodeAgent>::failed(a0).await; }
fn NodeAgent_5(a0: &s::NodeAgent) { let _: s::agent::NodeStatus = <s::NodeAgent>::status(a0); }
fn NodeAgent_6(a0: &s::NodeAgent) { let _: s::role::Majority = <s::NodeAgent>::majority(a0); }
fn NodeAgent_7(a0: &s::NodeAgent) { let _: e::engine::EngineMetrics = <s::NodeAgent>::metrics(a0); }
fn NodeAgent_8(a0: &s::NodeAgent) { let _: Option<std::net::SocketAddr> = <s::NodeAgent>::data_address(a0); }
fn NodeAgent_9(a0: &s::NodeAgent) { let _: std::net::SocketAddr = <s::NodeAgent>::admin_address(a0); }
fn NodeAgent_10(a0: &s::NodeAgent) { let _: Option<e::Engine> = <s::NodeAgent>::engine(a0); }
fn NodeAgent_11(a0: &s::NodeAgent) { let _: s::security::Access = <s::NodeAgent>::access(a0); }
fn NodeAgent_12(a0: &s::NodeAgent) { let _: s::Routes = <s::NodeAgent>::routes(a0); }
async fn NodeAgent_13(a0: &s::NodeAgent, a1: &str, a2: &[(&str, Option<&str>)], a3: std::time::Duration) { let _: Result<(), s::LabelError> = <s::NodeAgent>::set_stream_labels(a0, a1, a2, a3).await; }
async fn NodeAgent_14(a0: &s::NodeAgent, a1: &[(&str, Option<&str>)], a2: std::time::Duration) { let _: Result<(), s::LabelError> = <s::NodeAgent>::set_node_labels(a0, a1, a2).await; }
fn NodeAgent_15(a0: &s::NodeAgent) { let _: u64 = <s::NodeAgent>::forwarded_requests(a0); }
async fn NodeAgent_16(a0: &s::NodeAgent) { let _: Result<s::StopReport, s::NodeError> = <s::NodeAgent>::stop(a0).await; }
fn NodeAgent_17() where s::NodeAgent: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn NodeConfig_0(value: &s::NodeConfig) { match value { s::NodeConfig { name: f_name, data_directory: f_data_directory, listen: f_listen, admin_listen: f_admin_listen, sidecars: f_sidecars, rack: f_rack, shards: f_shards, pin_shards: f_pin_shards, io: f_io, arena_bytes: f_arena_bytes, scrub_bytes_per_second: f_scrub_bytes_per_second, settings: f_settings, timings: f_timings } => { let _: &String = f_name; let _: &std::path::PathBuf = f_data_directory; let _: &std::net::SocketAddr = f_listen; let _: &std::net::SocketAddr = f_admin_listen; let _: &Vec<String> = f_sidecars; let _: &String = f_rack; let _: &usize = f_shards; let _: &bool = f_pin_shards; let _: &e::IoChoice = f_io; let _: &usize = f_arena_bytes; let _: &usize = f_scrub_bytes_per_second; let _: &e::PartitionSettings = f_settings; let _: &s::Timings = f_timings; } } }
fn NodeConfig_1(a0: &str, a1: std::path::PathBuf, a2: Vec<String>) { let _: s::NodeConfig = <s::NodeConfig>::new(a0, a1, a2); }
fn NodeConfig_2() where s::NodeConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn NodeError_0(value: &s::NodeError) { match value {
    s::NodeError::Config { what: f_what } => { let _: &String = f_what; }
    s::NodeError::Identity { 0: f_0 } => { let _: &std::sync::Arc<s::IdentityError> = f_0; }
    s::NodeError::Open { 0: f_0 } => { let _: &e::engine::OpenError = f_0; }
    s::NodeError::Listen { address: f_address, reason: f_reason } => { let _: &std::net::SocketAddr = f_address; let _: &String = f_reason; }
    s::NodeError::Refused { reason: f_reason } => { let _: &String = f_reason; }
    s::NodeError::DirectoryBehind { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    s::NodeError::Thread { 0: f_0 } => { let _: &std::sync::Arc<std::io::Error> = f_0; }
    s::NodeError::NotReady { waited_ms: f_waited_ms, reason: f_reason } => { let _: &u64 = f_waited_ms; let _: &String = f_reason; }
    s::NodeError::Stopped {  } => { }
    _ => {}
} }
fn NodeError_1() where s::NodeError: Clone + From<s::IdentityError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn NodeOptions_0(value: &s::NodeOptions) { match value { s::NodeOptions { advertise: f_advertise, advertise_admin: f_advertise_admin, labels: f_labels, refuses_clients: f_refuses_clients, security: f_security, other_ports: f_other_ports, .. } => { let _: &Option<String> = f_advertise; let _: &Option<String> = f_advertise_admin; let _: &Option<std::collections::BTreeMap<String, String>> = f_labels; let _: &bool = f_refuses_clients; let _: &s::security::Security = f_security; let _: &Vec<std::net::SocketAddr> = f_other_ports; } } }
fn NodeOptions_1() where s::NodeOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn NodeRoute_0(value: &s::NodeRoute) { match value { s::NodeRoute { id: f_id, name: f_name, data_address: f_data_address, rack: f_rack, is_gone: f_is_gone, labels: f_labels, .. } => { let _: &u32 = f_id; let _: &String = f_name; let _: &String = f_data_address; let _: &String = f_rack; let _: &bool = f_is_gone; let _: &std::collections::BTreeMap<String, String> = f_labels; } } }
fn NodeRoute_1() where s::NodeRoute: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn PartitionRoute_0(value: &s::PartitionRoute) { match value { s::PartitionRoute { owner: f_owner, epoch: f_epoch, replicas: f_replicas, .. } => { let _: &Option<u32> = f_owner; let _: &u64 = f_epoch; let _: &Vec<u32> = f_replicas; } } }
fn PartitionRoute_1() where s::PartitionRoute: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn Routes_0(value: &s::Routes) { match value { s::Routes { .. } => { } } }
fn Routes_1(a0: &s::Routes) { let _: std::sync::Arc<s::RoutingTable> = <s::Routes>::current(a0); }
async fn Routes_2(a0: &mut s::Routes) { let _: Option<std::sync::Arc<s::RoutingTable>> = <s::Routes>::changed(a0).await; }
async fn Routes_3(a0: &mut s::Routes, a1: impl std::ops::FnMut(&s::RoutingTable) -> bool) { let _: Option<std::sync::Arc<s::RoutingTable>> = <s::Routes>::wait_for(a0, a1).await; }
fn Routes_4() where s::Routes: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn RoutingTable_0(value: &s::RoutingTable) { match value { s::RoutingTable { .. } => { } } }
fn RoutingTable_1(a0: &s::RoutingTable) { let _: s::wire::session::MetadataPoint = <s::RoutingTable>::at(a0); }
fn RoutingTable_2(a0: &s::RoutingTable) { let _: _ = <s::RoutingTable>::nodes(a0); }
fn RoutingTable_3(a0: &s::RoutingTable, a1: u32) { let _: Option<&s::NodeRoute> = <s::RoutingTable>::node(a0, a1); }
fn RoutingTable_4(a0: &s::RoutingTable) { let _: _ = <s::RoutingTable>::streams(a0); }
fn RoutingTable_5(a0: &s::RoutingTable, a1: &str) { let _: Option<&s::StreamRoute> = <s::RoutingTable>::stream(a0, a1); }
fn RoutingTable_6(a0: &s::RoutingTable, a1: &str, a2: u32) { let _: Option<&s::NodeRoute> = <s::RoutingTable>::owner(a0, a1, a2); }
fn RoutingTable_7() where s::RoutingTable: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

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

fn StopReport_0(value: &s::StopReport) { match value { s::StopReport { released: f_released, closed: f_closed } => { let _: &usize = f_released; let _: &Option<e::engine::CloseReport> = f_closed; } } }
fn StopReport_1() where s::StopReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn StreamRoute_0(value: &s::StreamRoute) { match value { s::StreamRoute { id: f_id, name: f_name, labels: f_labels, partitions: f_partitions, .. } => { let _: &u128 = f_id; let _: &String = f_name; let _: &std::collections::BTreeMap<String, String> = f_labels; let _: &Vec<s::PartitionRoute> = f_partitions; } } }
fn StreamRoute_1(a0: &s::StreamRoute) { let _: bool = <s::StreamRoute>::is_log(a0); }
fn StreamRoute_2() where s::StreamRoute: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Timings_0(value: &s::Timings) { match value { s::Timings { heartbeat: f_heartbeat, election_min: f_election_min, election_max: f_election_max, ping: f_ping, voter_silent: f_voter_silent, lease: f_lease, renew: f_renew, node_silent: f_node_silent, canary: f_canary, retry_after: f_retry_after } => { let _: &std::time::Duration = f_heartbeat; let _: &std::time::Duration = f_election_min; let _: &std::time::Duration = f_election_max; let _: &std::time::Duration = f_ping; let _: &std::time::Duration = f_voter_silent; let _: &std::time::Duration = f_lease; let _: &std::time::Duration = f_renew; let _: &std::time::Duration = f_node_silent; let _: &std::time::Duration = f_canary; let _: &std::time::Duration = f_retry_after; } } }
fn Timings_1() { let _: s::Timings = <s::Timings>::fast(); }
fn Timings_2() where s::Timings: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Voter_0(value: &s::Voter) { match value { s::Voter { .. } => { } } }
async fn Voter_1(a0: s::VoterConfig) { let _: Result<s::Voter, s::StartError> = <s::Voter>::start(a0).await; }
async fn Voter_2(a0: s::VoterConfig, a1: s::VoterOptions) { let _: Result<s::Voter, s::StartError> = <s::Voter>::start_with(a0, a1).await; }
fn Voter_3(a0: &s::Voter) { let _: &s::role::MetadataRole = <s::Voter>::role(a0); }
fn Voter_4(a0: &s::Voter) { let _: &s::session::SessionServer = <s::Voter>::sessions(a0); }
fn Voter_5(a0: &s::Voter) { let _: std::net::SocketAddr = <s::Voter>::admin_address(a0); }
async fn Voter_6(a0: &s::Voter) { let _: String = <s::Voter>::failed(a0).await; }
async fn Voter_7(a0: &s::Voter) { let _: () = <s::Voter>::hand_over(a0).await; }
async fn Voter_8(a0: s::Voter) { let _: () = <s::Voter>::stop(a0).await; }
fn Voter_9() where s::Voter: Send + Sync + Unpin + std::fmt::Debug {}

fn VoterConfig_0(value: &s::VoterConfig) { match value { s::VoterConfig { name: f_name, data_directory: f_data_directory, listen: f_listen, admin_listen: f_admin_listen, peers: f_peers, failure_domain: f_failure_domain, timings: f_timings } => { let _: &String = f_name; let _: &std::path::PathBuf = f_data_directory; let _: &std::net::SocketAddr = f_listen; let _: &std::net::SocketAddr = f_admin_listen; let _: &Vec<(String, String)> = f_peers; let _: &String = f_failure_domain; let _: &s::Timings = f_timings; } } }
fn VoterConfig_1() where s::VoterConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn VoterOptions_0(value: &s::VoterOptions) { match value { s::VoterOptions { advertise: f_advertise, advertise_admin: f_advertise_admin, security: f_security, .. } => { let _: &Option<String> = f_advertise; let _: &Option<String> = f_advertise_admin; let _: &s::security::Security = f_security; } } }
fn VoterOptions_1() where s::VoterOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

const _: &str = s::admin::AGE_HEADER;

fn admin_AdminAnswer_0(value: &s::admin::AdminAnswer) { match value {
    s::admin::AdminAnswer::Admitted { index: f_index, operation_id: f_operation_id, stream: f_stream, dry_run: f_dry_run, keeps: f_keeps } => { let _: &u64 = f_index; let _: &s::state::OperationId = f_operation_id; let _: &Option<uuid::Uuid> = f_stream; let _: &bool = f_dry_run; let _: &Vec<s::state::Kept> = f_keeps; }
    s::admin::AdminAnswer::Refused { reason: f_reason, message: f_message, live: f_live, needed: f_needed, missing: f_missing, retry_after_ms: f_retry_after_ms } => { let _: &String = f_reason; let _: &String = f_message; let _: &usize = f_live; let _: &usize = f_needed; let _: &Vec<String> = f_missing; let _: &u64 = f_retry_after_ms; }
    s::admin::AdminAnswer::Unknown { operation_id: f_operation_id } => { let _: &s::state::OperationId = f_operation_id; }
} }
fn admin_AdminAnswer_1(a0: &s::admin::AdminAnswer) { let _: bool = <s::admin::AdminAnswer>::is_not_found(a0); }
fn admin_AdminAnswer_2(a0: &s::state::Refusal, a1: &s::role::Majority, a2: u64) { let _: s::admin::AdminAnswer = <s::admin::AdminAnswer>::refused(a0, a1, a2); }
fn admin_AdminAnswer_3() where s::admin::AdminAnswer: Clone + Eq + From<s::role::Answer> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_AdminChange_0(value: &s::admin::AdminChange) { match value {
    s::admin::AdminChange::CreateStream { 0: f_0 } => { let _: &s::admin::CreateStreamRequest = f_0; }
    s::admin::AdminChange::AlterStream { name: f_name, expected_version: f_expected_version, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms } => { let _: &String = f_name; let _: &Option<u64> = f_expected_version; let _: &Option<s::state::Policy> = f_policy; let _: &Option<u64> = f_segment_bytes; let _: &Option<u64> = f_retention_bytes; let _: &Option<u64> = f_retention_ms; }
    s::admin::AdminChange::GrowStream { name: f_name, partitions: f_partitions, expected_version: f_expected_version } => { let _: &String = f_name; let _: &u32 = f_partitions; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::DeleteStream { name: f_name, expected_version: f_expected_version } => { let _: &String = f_name; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::SetConfig { key: f_key, value: f_value, expected_version: f_expected_version } => { let _: &String = f_key; let _: &String = f_value; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::MovePartition { partition: f_partition, to: f_to, expected_epoch: f_expected_epoch } => { let _: &String = f_partition; let _: &String = f_to; let _: &Option<String> = f_expected_epoch; }
    s::admin::AdminChange::ChangeReplicas { partition: f_partition, replicas: f_replicas, expected_epoch: f_expected_epoch } => { let _: &String = f_partition; let _: &Vec<String> = f_replicas; let _: &Option<String> = f_expected_epoch; }
    s::admin::AdminChange::AcceptLoss { partition: f_partition, replica: f_replica, expected_epoch: f_expected_epoch } => { let _: &String = f_partition; let _: &String = f_replica; let _: &String = f_expected_epoch; }
    s::admin::AdminChange::SetDuty { node: f_node, duty: f_duty, expected_version: f_expected_version } => { let _: &String = f_node; let _: &s::state::Duty = f_duty; let _: &Option<u64> = f_expected_version; }
    s::admin::AdminChange::Voters { 0: f_0 } => { let _: &s::role::VoterChange = f_0; }
} }
fn admin_AdminChange_1(a0: &s::admin::AdminChange, a1: &s::state::View) { let _: Result<s::state::Command, s::state::Refusal> = <s::admin::AdminChange>::command(a0, a1); }
fn admin_AdminChange_2() where s::admin::AdminChange: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_AdminClient_0(value: &s::admin::AdminClient) { match value { s::admin::AdminClient { .. } => { } } }
fn admin_AdminClient_1(a0: Vec<String>) { let _: s::admin::AdminClient = <s::admin::AdminClient>::new(a0); }
fn admin_AdminClient_2(a0: Vec<String>, a1: s::security::Credentials) { let _: s::admin::AdminClient = <s::admin::AdminClient>::with_credentials(a0, a1); }
async fn admin_AdminClient_3(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::admin::StatusReport, s::admin::AdminError> = <s::admin::AdminClient>::status(a0, a1).await; }
async fn admin_AdminClient_4(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::StreamEntry>, s::admin::AdminError> = <s::admin::AdminClient>::streams(a0, a1).await; }
async fn admin_AdminClient_5(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::NodeEntry>, s::admin::AdminError> = <s::admin::AdminClient>::nodes(a0, a1).await; }
async fn admin_AdminClient_6(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::agent::NodeStatus, s::admin::AdminError> = <s::admin::AdminClient>::node(a0, a1).await; }
async fn admin_AdminClient_7(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::ConfigEntry>, s::admin::AdminError> = <s::admin::AdminClient>::config(a0, a1).await; }
async fn admin_AdminClient_8(a0: &s::admin::AdminClient, a1: Option<&str>, a2: std::time::Duration) { let _: Result<Vec<s::admin::PartitionEntry>, s::admin::AdminError> = <s::admin::AdminClient>::partitions(a0, a1, a2).await; }
async fn admin_AdminClient_9(a0: &s::admin::AdminClient, a1: &str, a2: u32, a3: std::time::Duration) { let _: Result<Option<s::admin::PartitionEntry>, s::admin::AdminError> = <s::admin::AdminClient>::partition(a0, a1, a2, a3).await; }
async fn admin_AdminClient_10(a0: &s::admin::AdminClient, a1: &str, a2: std::time::Duration) { let _: Result<Option<s::admin::StreamEntry>, s::admin::AdminError> = <s::admin::AdminClient>::stream(a0, a1, a2).await; }
async fn admin_AdminClient_11(a0: &s::admin::AdminClient, a1: s::state::OperationId, a2: std::time::Duration) { let _: Result<Option<s::admin::OperationEntry>, s::admin::AdminError> = <s::admin::AdminClient>::operation(a0, a1, a2).await; }
async fn admin_AdminClient_12(a0: &s::admin::AdminClient, a1: &s::admin::CreateStreamRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::create_stream(a0, a1, a2).await; }
async fn admin_AdminClient_13(a0: &s::admin::AdminClient, a1: &str, a2: Option<u64>, a3: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::delete_stream(a0, a1, a2, a3).await; }
async fn admin_AdminClient_14(a0: &s::admin::AdminClient, a1: Option<&str>, a2: Option<u32>, a3: std::time::Duration) { let _: Result<Vec<s::admin::PartitionHealth>, s::admin::AdminError> = <s::admin::AdminClient>::partition_health(a0, a1, a2, a3).await; }
async fn admin_AdminClient_15(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::role::VoterStatus>, s::admin::AdminError> = <s::admin::AdminClient>::voters(a0, a1).await; }
async fn admin_AdminClient_16(a0: &s::admin::AdminClient, a1: s::role::VoterChange, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::change_voters(a0, a1, a2).await; }
async fn admin_AdminClient_17(a0: &s::admin::AdminClient, a1: &str, a2: std::time::Duration) { let _: Result<s::admin::CanStop, s::admin::AdminError> = <s::admin::AdminClient>::can_stop(a0, a1, a2).await; }
async fn admin_AdminClient_18(a0: &s::admin::AdminClient, a1: &[String], a2: std::time::Duration) { let _: Result<s::admin::Outlook, s::admin::AdminError> = <s::admin::AdminClient>::explain(a0, a1, a2).await; }
async fn admin_AdminClient_19(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::role::Finding>, s::admin::AdminError> = <s::admin::AdminClient>::doctor(a0, a1).await; }
async fn admin_AdminClient_20(a0: &s::admin::AdminClient, a1: std::time::Duration, a2: std::time::Duration) { let _: Result<s::admin::DrillAnswer, s::admin::AdminError> = <s::admin::AdminClient>::drill(a0, a1, a2).await; }
async fn admin_AdminClient_21(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<bytes::Bytes, s::admin::AdminError> = <s::admin::AdminClient>::snapshot(a0, a1).await; }
async fn admin_AdminClient_22(a0: &s::admin::AdminClient, a1: &s::admin::ChangeRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::change(a0, a1, a2).await; }
async fn admin_AdminClient_23(a0: &s::admin::AdminClient, a1: &s::admin::CreateQueueRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::create_queue(a0, a1, a2).await; }
async fn admin_AdminClient_24(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<Vec<s::admin::UserEntry>, s::admin::AdminError> = <s::admin::AdminClient>::users(a0, a1).await; }
async fn admin_AdminClient_25(a0: &s::admin::AdminClient, a1: &s::admin::UserRequest, a2: std::time::Duration) { let _: Result<s::admin::AdminAnswer, s::admin::AdminError> = <s::admin::AdminClient>::change_user(a0, a1, a2).await; }
async fn admin_AdminClient_26(a0: &s::admin::AdminClient, a1: std::time::Duration) { let _: Result<s::admin::ClusterStatus, s::admin::AdminError> = <s::admin::AdminClient>::cluster_status(a0, a1).await; }
fn admin_AdminClient_27() where s::admin::AdminClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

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

fn admin_AdminServer_0(value: &s::admin::AdminServer) { match value { s::admin::AdminServer { .. } => { } } }
async fn admin_AdminServer_1(a0: std::net::SocketAddr, a1: std::sync::Arc<dyn s::admin::AdminSource>) { let _: std::io::Result<s::admin::AdminServer> = <s::admin::AdminServer>::start(a0, a1).await; }
fn admin_AdminServer_2(a0: tokio::net::TcpListener, a1: std::sync::Arc<dyn s::admin::AdminSource>) { let _: std::io::Result<s::admin::AdminServer> = <s::admin::AdminServer>::start_on(a0, a1); }
fn admin_AdminServer_3(a0: &s::admin::AdminServer) { let _: std::net::SocketAddr = <s::admin::AdminServer>::address(a0); }
async fn admin_AdminServer_4(a0: s::admin::AdminServer) { let _: () = <s::admin::AdminServer>::stop(a0).await; }
fn admin_AdminServer_5() where s::admin::AdminServer: Send + Sync + Unpin + std::fmt::Debug {}

fn admin_AdminSource_0<S: s::admin::AdminSource>(a0: &S) { let _: s::admin::StatusReport = <S as s::admin::AdminSource>::status(a0); }
fn admin_AdminSource_1<S: s::admin::AdminSource>(a0: &S) { let _: Option<std::sync::Arc<s::state::View>> = <S as s::admin::AdminSource>::view(a0); }
fn admin_AdminSource_2<S: s::admin::AdminSource>(a0: &S, a1: s::admin::ChangeRequest, a2: std::time::Duration) { let _: s::admin::BoxFuture<'_, s::admin::AdminAnswer> = <S as s::admin::AdminSource>::change(a0, a1, a2); }
fn admin_AdminSource_3<S: s::admin::AdminSource>(a0: &S, a1: s::admin::CreateQueueRequest, a2: std::time::Duration) { let _: s::admin::BoxFuture<'_, s::admin::AdminAnswer> = <S as s::admin::AdminSource>::create_queue(a0, a1, a2); }
fn admin_AdminSource_4<S: s::admin::AdminSource>(a0: &S, a1: s::admin::UserRequest, a2: std::time::Duration) { let _: s::admin::BoxFuture<'_, s::admin::AdminAnswer> = <S as s::admin::AdminSource>::change_user(a0, a1, a2); }
fn admin_AdminSource_5<S: s::admin::AdminSource>(a0: &S) { let _: s::security::Access = <S as s::admin::AdminSource>::access(a0); }
fn admin_AdminSource_6<S: s::admin::AdminSource>(a0: &S) { let _: s::types::Consumers = <S as s::admin::AdminSource>::consumers(a0); }
fn admin_AdminSource_7<S: s::admin::AdminSource>(a0: &S) { let _: s::admin::Readiness = <S as s::admin::AdminSource>::readiness(a0); }
fn admin_AdminSource_8<S: s::admin::AdminSource>(a0: &S) { let _: Option<&s::role::MetadataRole> = <S as s::admin::AdminSource>::role(a0); }
fn admin_AdminSource_9<S: s::admin::AdminSource>(a0: &S) { let _: Option<s::agent::NodeStatus> = <S as s::admin::AdminSource>::node(a0); }
fn admin_AdminSource_10<S: s::admin::AdminSource>(a0: &S) { let _: Option<String> = <S as s::admin::AdminSource>::advertised(a0); }
fn admin_AdminSource_11<S: s::admin::AdminSource>(a0: &S) { let _: Option<serde_json::Value> = <S as s::admin::AdminSource>::node_health(a0); }
fn admin_AdminSource_12<S: s::admin::AdminSource>(a0: &S, a1: &mut s::admin::MetricsText) { let _: () = <S as s::admin::AdminSource>::metrics(a0, a1); }
fn admin_AdminSource_13<S: s::admin::AdminSource>(a0: &S, a1: String) { let _: s::admin::BoxFuture<'_, Option<s::admin::Page>> = <S as s::admin::AdminSource>::elsewhere(a0, a1); }
impl<S: s::admin::AdminSource> s::admin::AdminSource for Own<S> {
    fn status(self: &Self) -> s::admin::StatusReport { unreachable!() }
    fn view(self: &Self) -> Option<std::sync::Arc<s::state::View>> { unreachable!() }
    fn change(self: &Self, _: s::admin::ChangeRequest, _: std::time::Duration) -> s::admin::BoxFuture<'_, s::admin::AdminAnswer> { unreachable!() }
    fn readiness(self: &Self) -> s::admin::Readiness { unreachable!() }
    fn metrics(self: &Self, _: &mut s::admin::MetricsText) -> () { unreachable!() }
}

const _: usize = s::admin::BODY_BYTES_MAX;

fn admin_CanStop_0(value: &s::admin::CanStop) { match value {
    s::admin::CanStop::Yes { can_stop: f_can_stop, name: f_name } => { let _: &bool = f_can_stop; let _: &String = f_name; }
    s::admin::CanStop::No { 0: f_0 } => { let _: &s::admin::AdminAnswer = f_0; }
} }
fn admin_CanStop_1() where s::admin::CanStop: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ChangeRequest_0(value: &s::admin::ChangeRequest) { match value { s::admin::ChangeRequest { change: f_change, dry_run: f_dry_run, operation_id: f_operation_id } => { let _: &s::admin::AdminChange = f_change; let _: &bool = f_dry_run; let _: &Option<s::state::OperationId> = f_operation_id; } } }
fn admin_ChangeRequest_1(a0: s::admin::AdminChange) { let _: s::admin::ChangeRequest = <s::admin::ChangeRequest>::new(a0); }
fn admin_ChangeRequest_2() where s::admin::ChangeRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ClusterStatus_0(value: &s::admin::ClusterStatus) { match value { s::admin::ClusterStatus { report: f_report, consumers: f_consumers, .. } => { let _: &s::admin::StatusReport = f_report; let _: &s::types::Consumers = f_consumers; } } }
fn admin_ClusterStatus_1() where s::admin::ClusterStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ConfigEntry_0(value: &s::admin::ConfigEntry) { match value { s::admin::ConfigEntry { key: f_key, value: f_value, version: f_version, help: f_help, default: f_default } => { let _: &String = f_key; let _: &Option<String> = f_value; let _: &u64 = f_version; let _: &String = f_help; let _: &String = f_default; } } }
fn admin_ConfigEntry_1(a0: &s::state::View, a1: std::time::Duration) { let _: Vec<s::admin::ConfigEntry> = <s::admin::ConfigEntry>::all(a0, a1); }
fn admin_ConfigEntry_2() where s::admin::ConfigEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_CreateQueueRequest_0(value: &s::admin::CreateQueueRequest) { match value { s::admin::CreateQueueRequest { stream: f_stream, config: f_config, .. } => { let _: &s::admin::CreateStreamRequest = f_stream; let _: &s::state::QueueConfig = f_config; } } }
fn admin_CreateQueueRequest_1(a0: s::admin::CreateStreamRequest, a1: s::state::QueueConfig) { let _: s::admin::CreateQueueRequest = <s::admin::CreateQueueRequest>::new(a0, a1); }
fn admin_CreateQueueRequest_2() where s::admin::CreateQueueRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_CreateStreamRequest_0(value: &s::admin::CreateStreamRequest) { match value { s::admin::CreateStreamRequest { name: f_name, kind: f_kind, partitions: f_partitions, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms, dry_run: f_dry_run, operation_id: f_operation_id } => { let _: &String = f_name; let _: &s::state::StreamKind = f_kind; let _: &u32 = f_partitions; let _: &u8 = f_replicas; let _: &Option<u8> = f_ack_quorum; let _: &s::state::Policy = f_policy; let _: &u64 = f_segment_bytes; let _: &u64 = f_retention_bytes; let _: &u64 = f_retention_ms; let _: &bool = f_dry_run; let _: &Option<s::state::OperationId> = f_operation_id; } } }
fn admin_CreateStreamRequest_1(a0: &s::admin::CreateStreamRequest) { let _: s::state::Command = <s::admin::CreateStreamRequest>::command(a0); }
fn admin_CreateStreamRequest_2() where s::admin::CreateStreamRequest: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_DrillAnswer_0(value: &s::admin::DrillAnswer) { match value { s::admin::DrillAnswer { for_ms: f_for_ms, missed: f_missed } => { let _: &u64 = f_for_ms; let _: &Vec<String> = f_missed; } } }
fn admin_DrillAnswer_1() where s::admin::DrillAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_ElectionEntry_0(value: &s::admin::ElectionEntry) { match value { s::admin::ElectionEntry { epoch: f_epoch, owner: f_owner, reason: f_reason, evidence: f_evidence, index: f_index } => { let _: &String = f_epoch; let _: &Option<String> = f_owner; let _: &s::state::Reason = f_reason; let _: &String = f_evidence; let _: &u64 = f_index; } } }
fn admin_ElectionEntry_1() where s::admin::ElectionEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_Fate_0(value: &s::admin::Fate) { match value {
    s::admin::Fate::GoesOn {  } => { }
    s::admin::Fate::Moves {  } => { }
    s::admin::Fate::ElectsItself {  } => { }
    s::admin::Fate::UntilLeaseEnds {  } => { }
    s::admin::Fate::Waits {  } => { }
    s::admin::Fate::Stops {  } => { }
} }
fn admin_Fate_1() where s::admin::Fate: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_LatestElection_0(value: &s::admin::LatestElection) { match value { s::admin::LatestElection { partition: f_partition, election: f_election } => { let _: &String = f_partition; let _: &s::admin::ElectionEntry = f_election; } } }
fn admin_LatestElection_1() where s::admin::LatestElection: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_MetricKind_0(value: &s::admin::MetricKind) { match value {
    s::admin::MetricKind::Gauge {  } => { }
    s::admin::MetricKind::Counter {  } => { }
} }
fn admin_MetricKind_1() where s::admin::MetricKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_MetricsText_0(value: &s::admin::MetricsText) { match value { s::admin::MetricsText { .. } => { } } }
fn admin_MetricsText_1(a0: &mut s::admin::MetricsText, a1: &str, a2: &str, a3: impl std::fmt::Display) { let _: () = <s::admin::MetricsText>::gauge(a0, a1, a2, a3); }
fn admin_MetricsText_2(a0: &mut s::admin::MetricsText, a1: &str, a2: &str, a3: u64) { let _: () = <s::admin::MetricsText>::counter(a0, a1, a2, a3); }
fn admin_MetricsText_3<V: std::fmt::Display>(a0: &mut s::admin::MetricsText, a1: &str, a2: &str, a3: &str, a4: impl std::iter::IntoIterator<Item = (String, V)>) { let _: () = <s::admin::MetricsText>::gauges::<V>(a0, a1, a2, a3, a4); }
fn admin_MetricsText_4(a0: s::admin::MetricsText) { let _: String = <s::admin::MetricsText>::into_text(a0); }
fn admin_MetricsText_5() where s::admin::MetricsText: Default + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_NodeEntry_0(value: &s::admin::NodeEntry) { match value { s::admin::NodeEntry { id: f_id, name: f_name, rack: f_rack, incarnation: f_incarnation, gone: f_gone, silent: f_silent, data_address: f_data_address, admin_address: f_admin_address, partitions_owned: f_partitions_owned, replicas: f_replicas, duty: f_duty, version: f_version, keeps: f_keeps } => { let _: &u32 = f_id; let _: &String = f_name; let _: &String = f_rack; let _: &u64 = f_incarnation; let _: &bool = f_gone; let _: &bool = f_silent; let _: &String = f_data_address; let _: &String = f_admin_address; let _: &usize = f_partitions_owned; let _: &u32 = f_replicas; let _: &s::state::Duty = f_duty; let _: &u64 = f_version; let _: &Vec<s::state::Kept> = f_keeps; } } }
fn admin_NodeEntry_1(a0: &s::state::View) { let _: Vec<s::admin::NodeEntry> = <s::admin::NodeEntry>::all(a0); }
fn admin_NodeEntry_2() where s::admin::NodeEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_OperationEntry_0(value: &s::admin::OperationEntry) { match value { s::admin::OperationEntry { operation_id: f_operation_id, index: f_index, outcome: f_outcome, reason: f_reason, message: f_message, stream: f_stream, progress: f_progress, keeps: f_keeps } => { let _: &s::state::OperationId = f_operation_id; let _: &u64 = f_index; let _: &String = f_outcome; let _: &Option<String> = f_reason; let _: &Option<String> = f_message; let _: &Option<uuid::Uuid> = f_stream; let _: &Option<s::state::Progress> = f_progress; let _: &Vec<s::state::Kept> = f_keeps; } } }
fn admin_OperationEntry_1() where s::admin::OperationEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_Outlook_0(value: &s::admin::Outlook) { match value { s::admin::Outlook { lost: f_lost, majority_held: f_majority_held, live: f_live, needed: f_needed, continues: f_continues, stops: f_stops, streams: f_streams, age_ms: f_age_ms } => { let _: &Vec<String> = f_lost; let _: &bool = f_majority_held; let _: &usize = f_live; let _: &usize = f_needed; let _: &Vec<String> = f_continues; let _: &Vec<String> = f_stops; let _: &Vec<s::admin::StreamOutlook> = f_streams; let _: &u64 = f_age_ms; } } }
fn admin_Outlook_1() where s::admin::Outlook: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_Page_0(value: &s::admin::Page) { match value { s::admin::Page { status: f_status, age: f_age, body: f_body } => { let _: &axum::http::StatusCode = f_status; let _: &Option<axum::http::HeaderValue> = f_age; let _: &bytes::Bytes = f_body; } } }
fn admin_Page_1() where s::admin::Page: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_PartitionEntry_0(value: &s::admin::PartitionEntry) { match value { s::admin::PartitionEntry { name: f_name, stream: f_stream, index: f_index, epoch: f_epoch, owner: f_owner, owner_gone: f_owner_gone, replicas: f_replicas, joining: f_joining, ack_quorum: f_ack_quorum, loss_generation: f_loss_generation, history: f_history } => { let _: &String = f_name; let _: &uuid::Uuid = f_stream; let _: &u32 = f_index; let _: &String = f_epoch; let _: &Option<String> = f_owner; let _: &bool = f_owner_gone; let _: &Vec<String> = f_replicas; let _: &Vec<String> = f_joining; let _: &u8 = f_ack_quorum; let _: &u32 = f_loss_generation; let _: &Vec<s::admin::ElectionEntry> = f_history; } } }
fn admin_PartitionEntry_1() where s::admin::PartitionEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_PartitionHealth_0(value: &s::admin::PartitionHealth) { match value { s::admin::PartitionHealth { entry: f_entry, replica_states: f_replica_states, .. } => { let _: &s::admin::PartitionEntry = f_entry; let _: &Vec<s::role::ReplicaStatus> = f_replica_states; } } }
fn admin_PartitionHealth_1() where s::admin::PartitionHealth: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_Readiness_0(value: &s::admin::Readiness) { match value { s::admin::Readiness { data: f_data, admin: f_admin, voter: f_voter } => { let _: &s::admin::Ready = f_data; let _: &s::admin::Ready = f_admin; let _: &s::admin::Ready = f_voter; } } }
fn admin_Readiness_1() where s::admin::Readiness: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_Ready_0(value: &s::admin::Ready) { match value {
    s::admin::Ready::Yes {  } => { }
    s::admin::Ready::No { reason: f_reason } => { let _: &String = f_reason; }
    s::admin::Ready::NotHere {  } => { }
} }
fn admin_Ready_1() where s::admin::Ready: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn admin_StatusReport_0(value: &s::admin::StatusReport) { match value { s::admin::StatusReport { majority: f_majority, continues: f_continues, stops: f_stops, voters: f_voters, nodes: f_nodes, age_ms: f_age_ms, seen_by: f_seen_by, membership: f_membership, policies: f_policies, load: f_load, failed_copies: f_failed_copies } => { let _: &s::role::Majority = f_majority; let _: &Vec<String> = f_continues; let _: &Vec<String> = f_stops; let _: &Vec<s::role::VoterStatus> = f_voters; let _: &Vec<s::admin::NodeEntry> = f_nodes; let _: &u64 = f_age_ms; let _: &String = f_seen_by; let _: &s::role::Membership = f_membership; let _: &Vec<s::role::PolicyShape> = f_policies; let _: &s::role::Load = f_load; let _: &s::state::FailedCopies = f_failed_copies; } } }
fn admin_StatusReport_1(a0: &str, a1: s::role::QuorumStatus, a2: Vec<s::admin::NodeEntry>) { let _: s::admin::StatusReport = <s::admin::StatusReport>::new(a0, a1, a2); }
fn admin_StatusReport_2() where s::admin::StatusReport: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_StreamEntry_0(value: &s::admin::StreamEntry) { match value { s::admin::StreamEntry { name: f_name, uuid: f_uuid, kind: f_kind, partitions: f_partitions, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms, version: f_version } => { let _: &String = f_name; let _: &uuid::Uuid = f_uuid; let _: &s::state::StreamKind = f_kind; let _: &usize = f_partitions; let _: &u8 = f_replicas; let _: &u8 = f_ack_quorum; let _: &s::state::Policy = f_policy; let _: &u64 = f_segment_bytes; let _: &u64 = f_retention_bytes; let _: &u64 = f_retention_ms; let _: &u64 = f_version; } } }
fn admin_StreamEntry_1() where s::admin::StreamEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + for<'a> From<&'a s::state::Stream> + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_StreamOutlook_0(value: &s::admin::StreamOutlook) { match value { s::admin::StreamOutlook { stream: f_stream, policy: f_policy, partitions: f_partitions } => { let _: &String = f_stream; let _: &s::state::Policy = f_policy; let _: &std::collections::BTreeMap<s::admin::Fate, u32> = f_partitions; } } }
fn admin_StreamOutlook_1() where s::admin::StreamOutlook: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_UserEntry_0(value: &s::admin::UserEntry) { match value { s::admin::UserEntry { name: f_name, rights: f_rights, has_token: f_has_token, .. } => { let _: &String = f_name; let _: &s::security::Rights = f_rights; let _: &bool = f_has_token; } } }
fn admin_UserEntry_1() where s::admin::UserEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_UserRequest_0(value: &s::admin::UserRequest) { match value { s::admin::UserRequest { change: f_change, dry_run: f_dry_run, operation_id: f_operation_id, .. } => { let _: &s::security::UserChange = f_change; let _: &bool = f_dry_run; let _: &Option<s::state::OperationId> = f_operation_id; } } }
fn admin_UserRequest_1(a0: s::security::UserChange) { let _: s::admin::UserRequest = <s::admin::UserRequest>::new(a0); }
fn admin_UserRequest_2() where s::admin::UserRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn admin_VoterAdmin_0(value: &s::admin::VoterAdmin) { match value { s::admin::VoterAdmin { .. } => { } } }
fn admin_VoterAdmin_1(a0: s::role::MetadataRole, a1: s::session::SessionObserver) { let _: s::admin::VoterAdmin = <s::admin::VoterAdmin>::new(a0, a1); }
fn admin_VoterAdmin_2() where s::admin::VoterAdmin: Send + Sync + Unpin + s::admin::AdminSource + std::fmt::Debug {}

fn admin_can_stop_0(a0: &s::state::View, a1: &s::role::QuorumStatus, a2: &str) { let _: Result<(), s::state::Refusal> = s::admin::can_stop(a0, a1, a2); }

fn admin_explain_0(a0: &s::state::View, a1: &s::role::QuorumStatus, a2: &[String]) { let _: Result<s::admin::Outlook, s::state::Refusal> = s::admin::explain(a0, a1, a2); }

fn admin_seconds_0(a0: u64) { let _: String = s::admin::seconds(a0); }

const _: usize = s::agent::CONNECTIONS_MAX;

fn agent_LeaseAccount_0(value: &s::agent::LeaseAccount) { match value { s::agent::LeaseAccount { renewals: f_renewals, lapses: f_lapses, declared_gone: f_declared_gone, sessions: f_sessions, .. } => { let _: &Vec<std::time::Duration> = f_renewals; let _: &u64 = f_lapses; let _: &u64 = f_declared_gone; let _: &u64 = f_sessions; } } }
fn agent_LeaseAccount_1() where s::agent::LeaseAccount: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn agent_LeaseStatus_0(value: &s::agent::LeaseStatus) { match value { s::agent::LeaseStatus { is_usable: f_is_usable, left_ms: f_left_ms, lasts_ms: f_lasts_ms, renewed_every_ms: f_renewed_every_ms, renewals: f_renewals, dropped: f_dropped } => { let _: &bool = f_is_usable; let _: &u64 = f_left_ms; let _: &u64 = f_lasts_ms; let _: &u64 = f_renewed_every_ms; let _: &u64 = f_renewals; let _: &u64 = f_dropped; } } }
fn agent_LeaseStatus_1() where s::agent::LeaseStatus: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn agent_Membership_0(value: &s::agent::Membership) { match value { s::agent::Membership { cluster: f_cluster, node: f_node } => { let _: &u128 = f_cluster; let _: &u32 = f_node; } } }
fn agent_Membership_1() where s::agent::Membership: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn agent_NodeIdentity_0(value: &s::agent::NodeIdentity) { match value { s::agent::NodeIdentity { name: f_name, storage_id: f_storage_id, incarnation: f_incarnation, membership: f_membership } => { let _: &String = f_name; let _: &u128 = f_storage_id; let _: &u64 = f_incarnation; let _: &Option<s::agent::Membership> = f_membership; } } }
fn agent_NodeIdentity_1() where s::agent::NodeIdentity: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn agent_NodePartition_0(value: &s::agent::NodePartition) { match value { s::agent::NodePartition { name: f_name, stream: f_stream, epoch: f_epoch, is_granted: f_is_granted, watermarks: f_watermarks, segments: f_segments, segment_bytes: f_segment_bytes, damaged_segments: f_damaged_segments, is_disk_full: f_is_disk_full, is_cut_off: f_is_cut_off, stopped: f_stopped } => { let _: &String = f_name; let _: &String = f_stream; let _: &Option<String> = f_epoch; let _: &bool = f_is_granted; let _: &s::wire::data::Watermarks = f_watermarks; let _: &u64 = f_segments; let _: &u64 = f_segment_bytes; let _: &u64 = f_damaged_segments; let _: &bool = f_is_disk_full; let _: &bool = f_is_cut_off; let _: &Option<String> = f_stopped; } } }
fn agent_NodePartition_1() where s::agent::NodePartition: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn agent_NodeStatus_0(value: &s::agent::NodeStatus) { match value { s::agent::NodeStatus { name: f_name, node: f_node, cluster: f_cluster, incarnation: f_incarnation, data_address: f_data_address, admin_address: f_admin_address, is_serving: f_is_serving, reason: f_reason, voter: f_voter, sessions: f_sessions, lease: f_lease, metadata_age_ms: f_metadata_age_ms, applied: f_applied, pushes_dropped: f_pushes_dropped, is_ring: f_is_ring, partitions: f_partitions, set_aside: f_set_aside, missing: f_missing, shards: f_shards } => { let _: &String = f_name; let _: &Option<u32> = f_node; let _: &Option<String> = f_cluster; let _: &u64 = f_incarnation; let _: &Option<String> = f_data_address; let _: &String = f_admin_address; let _: &bool = f_is_serving; let _: &Option<String> = f_reason; let _: &Option<String> = f_voter; let _: &u64 = f_sessions; let _: &s::agent::LeaseStatus = f_lease; let _: &Option<u64> = f_metadata_age_ms; let _: &s::wire::session::MetadataPoint = f_applied; let _: &u64 = f_pushes_dropped; let _: &bool = f_is_ring; let _: &Vec<s::agent::NodePartition> = f_partitions; let _: &Vec<String> = f_set_aside; let _: &Vec<String> = f_missing; let _: &Vec<s::agent::ShardCounters> = f_shards; } } }
fn agent_NodeStatus_1() where s::agent::NodeStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::agent::READS_IN_FLIGHT_MAX;

const _: usize = s::agent::READ_BYTES_MAX;

const _: usize = s::agent::REQUESTS_IN_FLIGHT_MAX;

fn agent_ShardCounters_0(value: &s::agent::ShardCounters) { match value { s::agent::ShardCounters { appends: f_appends, records: f_records, append_bytes: f_append_bytes, groups: f_groups, group_bytes: f_group_bytes, busy: f_busy, refused: f_refused, acknowledged: f_acknowledged, withheld: f_withheld, repaired_segments: f_repaired_segments, turns: f_turns, appends_in_flight: f_appends_in_flight, preallocated_bytes: f_preallocated_bytes, recycled_bytes: f_recycled_bytes } => { let _: &u64 = f_appends; let _: &u64 = f_records; let _: &u64 = f_append_bytes; let _: &u64 = f_groups; let _: &u64 = f_group_bytes; let _: &u64 = f_busy; let _: &u64 = f_refused; let _: &u64 = f_acknowledged; let _: &u64 = f_withheld; let _: &u64 = f_repaired_segments; let _: &u64 = f_turns; let _: &u64 = f_appends_in_flight; let _: &u64 = f_preallocated_bytes; let _: &u64 = f_recycled_bytes; } } }
fn agent_ShardCounters_1() where s::agent::ShardCounters: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn agent_SimulatedNode_0(value: &s::agent::SimulatedNode) { match value { s::agent::SimulatedNode { name: f_name, incarnation: f_incarnation, sidecars: f_sidecars, timings: f_timings } => { let _: &String = f_name; let _: &u64 = f_incarnation; let _: &Vec<String> = f_sidecars; let _: &s::Timings = f_timings; } } }
async fn agent_SimulatedNode_1(a0: s::agent::SimulatedNode, a1: tokio::sync::watch::Receiver<bool>) { let _: s::agent::LeaseAccount = <s::agent::SimulatedNode>::run(a0, a1).await; }
fn agent_SimulatedNode_2() where s::agent::SimulatedNode: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_AppendOptions_0(value: &s::client::AppendOptions) { match value { s::client::AppendOptions { durability: f_durability, expected_offset: f_expected_offset, client_time_us: f_client_time_us, producer: f_producer, is_first_try: f_is_first_try } => { let _: &s::wire::data::Durability = f_durability; let _: &Option<u64> = f_expected_offset; let _: &u64 = f_client_time_us; let _: &Option<s::wire::data::Producer> = f_producer; let _: &bool = f_is_first_try; } } }
fn client_AppendOptions_1() where s::client::AppendOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_Appended_0(value: &s::client::Appended) { match value { s::client::Appended { base_offset: f_base_offset, records: f_records, epoch: f_epoch, append_time_us: f_append_time_us } => { let _: &u64 = f_base_offset; let _: &u32 = f_records; let _: &u64 = f_epoch; let _: &u64 = f_append_time_us; } } }
fn client_Appended_1() where s::wire::data::Appended: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_BatchHead_0(value: &s::client::BatchHead) { match value { s::client::BatchHead { base_offset: f_base_offset, records: f_records, epoch: f_epoch, append_time_us: f_append_time_us, payload_bytes: f_payload_bytes, payload_crc: f_payload_crc } => { let _: &u64 = f_base_offset; let _: &u32 = f_records; let _: &u64 = f_epoch; let _: &u64 = f_append_time_us; let _: &u32 = f_payload_bytes; let _: &u32 = f_payload_crc; } } }
fn client_BatchHead_1() where s::wire::data::BatchHead: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_BatchingOptions_0(value: &s::client::BatchingOptions) { match value { s::client::BatchingOptions { batch_bytes: f_batch_bytes, linger: f_linger, compression: f_compression, durability: f_durability, .. } => { let _: &usize = f_batch_bytes; let _: &std::time::Duration = f_linger; let _: &e::Compression = f_compression; let _: &s::wire::data::Durability = f_durability; } } }
fn client_BatchingOptions_1() where s::client::BatchingOptions: Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn client_BatchingProducer_0(value: &s::client::BatchingProducer) { match value { s::client::BatchingProducer { .. } => { } } }
fn client_BatchingProducer_1(a0: s::client::ProducerClient, a1: s::client::BatchingOptions) { let _: Result<s::client::BatchingProducer, s::client::ClientError> = <s::client::BatchingProducer>::new(a0, a1); }
async fn client_BatchingProducer_2(a0: &mut s::client::BatchingProducer, a1: &e::Record<'_>) { let _: Result<s::client::Delivery, s::client::ClientError> = <s::client::BatchingProducer>::send(a0, a1).await; }
async fn client_BatchingProducer_3(a0: s::client::BatchingProducer) { let _: Result<(), s::client::ClientError> = <s::client::BatchingProducer>::close(a0).await; }
fn client_BatchingProducer_4() where s::client::BatchingProducer: Send + Sync + Unpin + std::fmt::Debug {}

fn client_ClientError_0(value: &s::client::ClientError) { match value {
    s::client::ClientError::Unreachable { last: f_last } => { let _: &std::sync::Arc<s::wire::WireError> = f_last; }
    s::client::ClientError::Refused { address: f_address, refusal: f_refusal } => { let _: &String = f_address; let _: &s::wire::hello::HelloRefusal = f_refusal; }
    s::client::ClientError::UnknownStream { stream: f_stream } => { let _: &String = f_stream; }
    s::client::ClientError::StreamReplaced { stream: f_stream } => { let _: &String = f_stream; }
    s::client::ClientError::UnknownPartition { stream: f_stream, partition: f_partition, partitions: f_partitions } => { let _: &String = f_stream; let _: &u32 = f_partition; let _: &u32 = f_partitions; }
    s::client::ClientError::NotServed { waited_ms: f_waited_ms, last: f_last } => { let _: &u64 = f_waited_ms; let _: &String = f_last; }
    s::client::ClientError::Unknown { address: f_address } => { let _: &String = f_address; }
    s::client::ClientError::RunOver { run: f_run } => { let _: &u32 = f_run; }
    s::client::ClientError::Batch { 0: f_0 } => { let _: &e::format::BatchError = f_0; }
    s::client::ClientError::NodeTooOld { address: f_address } => { let _: &String = f_address; }
    s::client::ClientError::StaleReceipts { receipts: f_receipts } => { let _: &Vec<e::queue::Receipt> = f_receipts; }
    s::client::ClientError::Data { 0: f_0 } => { let _: &s::wire::data::DataError = f_0; }
    s::client::ClientError::Wire { 0: f_0 } => { let _: &std::sync::Arc<s::wire::WireError> = f_0; }
    _ => {}
} }
fn client_ClientError_1() where s::client::ClientError: Clone + From<e::format::BatchError> + From<s::wire::WireError> + From<s::wire::data::DataError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn client_DataClient_0(value: &s::client::DataClient) { match value { s::client::DataClient { .. } => { } } }
fn client_DataClient_1(a0: s::client::DataClientConfig) { let _: s::client::DataClient = <s::client::DataClient>::new(a0); }
fn client_DataClient_2(a0: s::client::DataClientConfig, a1: s::security::Credentials) { let _: s::client::DataClient = <s::client::DataClient>::with_credentials(a0, a1); }
fn client_DataClient_3(a0: &s::client::DataClient, a1: s::admin::AdminClient) { let _: () = <s::client::DataClient>::find_nodes_through(a0, a1); }
async fn client_DataClient_4(a0: &s::client::DataClient, a1: &str, a2: u32, a3: s::wire::records::RecordBatch, a4: s::client::AppendOptions) { let _: Result<s::wire::data::Appended, s::client::ClientError> = <s::client::DataClient>::append(a0, a1, a2, a3, a4).await; }
async fn client_DataClient_5(a0: &s::client::DataClient, a1: &str, a2: u32, a3: s::wire::records::RecordBatch, a4: s::client::AppendOptions) { let _: Result<s::client::PendingAppend, s::client::ClientError> = <s::client::DataClient>::submit(a0, a1, a2, a3, a4).await; }
async fn client_DataClient_6(a0: &s::client::DataClient, a1: &str, a2: u32, a3: u64, a4: usize, a5: std::time::Duration) { let _: Result<s::client::ReadOutcome, s::client::ClientError> = <s::client::DataClient>::read(a0, a1, a2, a3, a4, a5).await; }
async fn client_DataClient_7(a0: &s::client::DataClient, a1: &str, a2: u32) { let _: Result<s::wire::data::Watermarks, s::client::ClientError> = <s::client::DataClient>::watermarks(a0, a1, a2).await; }
async fn client_DataClient_8(a0: &s::client::DataClient, a1: &str, a2: u32, a3: u64) { let _: Result<u64, s::client::ClientError> = <s::client::DataClient>::offset_at(a0, a1, a2, a3).await; }
async fn client_DataClient_9(a0: &s::client::DataClient, a1: &str) { let _: Result<s::wire::session::StreamOwners, s::client::ClientError> = <s::client::DataClient>::owners(a0, a1).await; }
async fn client_DataClient_10(a0: &s::client::DataClient, a1: &str) { let _: Result<Option<u32>, s::client::ClientError> = <s::client::DataClient>::partitions(a0, a1).await; }
async fn client_DataClient_11(a0: &s::client::DataClient, a1: &str) { let _: Result<bool, s::client::ClientError> = <s::client::DataClient>::is_queue(a0, a1).await; }
async fn client_DataClient_12(a0: &s::client::DataClient, a1: &str, a2: &str) { let _: Result<s::wire::session::StreamOwners, s::client::ClientError> = <s::client::DataClient>::ask_owners_of(a0, a1, a2).await; }
fn client_DataClient_13() where s::client::DataClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_DataClientConfig_0(value: &s::client::DataClientConfig) { match value { s::client::DataClientConfig { name: f_name, cluster: f_cluster, nodes: f_nodes, in_flight_max: f_in_flight_max, in_flight_bytes_max: f_in_flight_bytes_max, connect_wait: f_connect_wait, deadline: f_deadline } => { let _: &String = f_name; let _: &Option<u128> = f_cluster; let _: &Vec<String> = f_nodes; let _: &usize = f_in_flight_max; let _: &usize = f_in_flight_bytes_max; let _: &std::time::Duration = f_connect_wait; let _: &std::time::Duration = f_deadline; } } }
fn client_DataClientConfig_1(a0: Vec<String>) { let _: s::client::DataClientConfig = <s::client::DataClientConfig>::new(a0); }
fn client_DataClientConfig_2() where s::client::DataClientConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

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
    s::client::DataError::UnknownStream { at: f_at } => { let _: &s::wire::session::MetadataPoint = f_at; }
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
fn client_DataError_1() where s::client::ClientError: From<s::wire::data::DataError> {}
fn client_DataError_2() where s::wire::data::DataError: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn client_Delivery_0(value: &s::client::Delivery) { match value { s::client::Delivery { .. } => { } } }
async fn client_Delivery_1(a0: s::client::Delivery) { let _: Result<u64, s::client::ClientError> = <s::client::Delivery>::offset(a0).await; }
fn client_Delivery_2() where s::client::Delivery: Send + Sync + Unpin + std::fmt::Debug {}

fn client_Durability_0(value: &s::client::Durability) { match value {
    s::client::Durability::Accepted {  } => { }
    s::client::Durability::Local {  } => { }
    s::client::Durability::Committed {  } => { }
} }
fn client_Durability_1() where s::wire::data::Durability: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_GroupClient_0(value: &s::client::GroupClient) { match value { s::client::GroupClient { .. } => { } } }
fn client_GroupClient_1(a0: s::client::DataClient, a1: &str) { let _: s::client::GroupClient = <s::client::GroupClient>::new(a0, a1); }
async fn client_GroupClient_2(a0: &s::client::GroupClient, a1: &str, a2: &[u32]) { let _: Result<s::client::GroupMember, s::client::ClientError> = <s::client::GroupClient>::join(a0, a1, a2).await; }
async fn client_GroupClient_3(a0: &s::client::GroupClient, a1: &str, a2: &[(u32, u64)]) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::reset(a0, a1, a2).await; }
async fn client_GroupClient_4(a0: &s::client::GroupClient, a1: &str, a2: Vec<(u32, Option<s::client::StoredOffset>)>) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::store(a0, a1, a2).await; }
async fn client_GroupClient_5(a0: &s::client::GroupClient, a1: &str) { let _: Result<std::collections::BTreeMap<u32, s::client::StoredOffset>, s::client::ClientError> = <s::client::GroupClient>::load(a0, a1).await; }
async fn client_GroupClient_6(a0: &s::client::GroupClient) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::create_storage(a0).await; }
async fn client_GroupClient_7(a0: &s::client::GroupClient, a1: &str) { let _: Result<(), s::client::ClientError> = <s::client::GroupClient>::delete(a0, a1).await; }
async fn client_GroupClient_8(a0: &s::client::GroupClient, a1: Option<&str>) { let _: Result<Vec<s::client::GroupPosition>, s::client::ClientError> = <s::client::GroupClient>::positions(a0, a1).await; }
fn client_GroupClient_9() where s::client::GroupClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_GroupMember_0(value: &s::client::GroupMember) { match value { s::client::GroupMember { .. } => { } } }
fn client_GroupMember_1(a0: &s::client::GroupMember, a1: u32) { let _: Option<u64> = <s::client::GroupMember>::position(a0, a1); }
fn client_GroupMember_2(a0: &s::client::GroupMember) { let _: u64 = <s::client::GroupMember>::generation(a0); }
async fn client_GroupMember_3(a0: &mut s::client::GroupMember, a1: &[(u32, u64)]) { let _: Result<(), s::client::ClientError> = <s::client::GroupMember>::commit(a0, a1).await; }
fn client_GroupMember_4() where s::client::GroupMember: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_GroupPosition_0(value: &s::client::GroupPosition) { match value { s::client::GroupPosition { group: f_group, partition: f_partition, offset: f_offset, generation: f_generation, .. } => { let _: &String = f_group; let _: &u32 = f_partition; let _: &Option<u64> = f_offset; let _: &u64 = f_generation; } } }
fn client_GroupPosition_1() where s::client::GroupPosition: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_PartitionOwner_0(value: &s::client::PartitionOwner) { match value { s::client::PartitionOwner { index: f_index, epoch: f_epoch, node: f_node, address: f_address } => { let _: &u32 = f_index; let _: &u64 = f_epoch; let _: &u32 = f_node; let _: &String = f_address; } } }
fn client_PartitionOwner_1() where s::wire::session::PartitionOwner: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_PendingAppend_0(value: &s::client::PendingAppend) { match value { s::client::PendingAppend { .. } => { } } }
async fn client_PendingAppend_1(a0: s::client::PendingAppend) { let _: Result<s::wire::data::Appended, s::client::ClientError> = <s::client::PendingAppend>::acknowledged(a0).await; }
fn client_PendingAppend_2() where s::client::PendingAppend: Send + Sync + Unpin + std::fmt::Debug {}

fn client_Producer_0(value: &s::client::Producer) { match value { s::client::Producer { id: f_id, epoch: f_epoch, sequence: f_sequence } => { let _: &u64 = f_id; let _: &u32 = f_epoch; let _: &u64 = f_sequence; } } }
fn client_Producer_1() where s::wire::data::Producer: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_ProducerClient_0(value: &s::client::ProducerClient) { match value { s::client::ProducerClient { .. } => { } } }
fn client_ProducerClient_1(a0: s::client::DataClient, a1: &str, a2: u32) { let _: s::client::ProducerClient = <s::client::ProducerClient>::new(a0, a1, a2); }
fn client_ProducerClient_2(a0: s::client::DataClient, a1: &str, a2: u32, a3: u64, a4: u32) { let _: s::client::ProducerClient = <s::client::ProducerClient>::named(a0, a1, a2, a3, a4); }
fn client_ProducerClient_3(a0: s::client::ProducerClient) { let _: s::client::ProducerClient = <s::client::ProducerClient>::never_sent(a0); }
async fn client_ProducerClient_4(a0: &mut s::client::ProducerClient, a1: s::wire::records::RecordBatch, a2: s::client::AppendOptions) { let _: Result<s::wire::data::Appended, s::client::ClientError> = <s::client::ProducerClient>::append(a0, a1, a2).await; }
async fn client_ProducerClient_5<T>(a0: &mut s::client::ProducerClient, a1: impl futures_util::Stream<Item = (s::wire::records::RecordBatch, T)>, a2: s::client::AppendOptions, a3: impl std::ops::FnMut(T, Result<s::wire::data::Appended, s::client::ClientError>)) { let _: Result<(), s::client::ClientError> = <s::client::ProducerClient>::append_all::<T>(a0, a1, a2, a3).await; }
fn client_ProducerClient_6() where s::client::ProducerClient: Send + Sync + Unpin + std::fmt::Debug {}

fn client_QueueClient_0(value: &s::client::QueueClient) { match value { s::client::QueueClient { .. } => { } } }
fn client_QueueClient_1(a0: s::client::DataClient, a1: &str) { let _: s::client::QueueClient = <s::client::QueueClient>::new(a0, a1); }
async fn client_QueueClient_2(a0: &mut s::client::QueueClient, a1: usize, a2: std::time::Duration) { let _: Result<Vec<s::client::QueueRecord>, s::client::ClientError> = <s::client::QueueClient>::receive(a0, a1, a2).await; }
async fn client_QueueClient_3(a0: &s::client::QueueClient, a1: &[e::queue::Receipt], a2: e::queue::Settlement) { let _: Result<(), s::client::ClientError> = <s::client::QueueClient>::settle(a0, a1, a2).await; }
async fn client_QueueClient_4(a0: &s::client::QueueClient) { let _: Result<s::client::QueueStatus, s::client::ClientError> = <s::client::QueueClient>::status(a0).await; }
async fn client_QueueClient_5(a0: &s::client::QueueClient) { let _: Result<u64, s::client::ClientError> = <s::client::QueueClient>::redrive(a0).await; }
fn client_QueueClient_6() where s::client::QueueClient: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_QueueCounts_0(value: &s::client::QueueCounts) { match value { s::client::QueueCounts { ready: f_ready, in_flight: f_in_flight, delayed: f_delayed, dead: f_dead, oldest_age_ms: f_oldest_age_ms, .. } => { let _: &u64 = f_ready; let _: &u64 = f_in_flight; let _: &u64 = f_delayed; let _: &u64 = f_dead; let _: &Option<u64> = f_oldest_age_ms; } } }
fn client_QueueCounts_1() where s::client::QueueCounts: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_QueueRecord_0(value: &s::client::QueueRecord) { match value { s::client::QueueRecord { receipt: f_receipt, deliveries: f_deliveries, append_time_us: f_append_time_us, timestamp_us: f_timestamp_us, key: f_key, headers: f_headers, value: f_value, .. } => { let _: &e::queue::Receipt = f_receipt; let _: &u32 = f_deliveries; let _: &u64 = f_append_time_us; let _: &u64 = f_timestamp_us; let _: &Option<Vec<u8>> = f_key; let _: &Vec<(String, Vec<u8>)> = f_headers; let _: &bytes::Bytes = f_value; } } }
fn client_QueueRecord_1<T>(a0: &s::client::QueueRecord, a1: impl std::ops::FnOnce(&e::Record<'_>) -> T) { let _: T = <s::client::QueueRecord>::with_record::<T>(a0, a1); }
fn client_QueueRecord_2() where s::client::QueueRecord: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_QueueStatus_0(value: &s::client::QueueStatus) { match value { s::client::QueueStatus { config: f_config, counts: f_counts, partitions: f_partitions, .. } => { let _: &s::state::QueueConfig = f_config; let _: &s::client::QueueCounts = f_counts; let _: &std::collections::BTreeMap<u32, s::client::QueueCounts> = f_partitions; } } }
fn client_QueueStatus_1() where s::client::QueueStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_ReadOutcome_0(value: &s::client::ReadOutcome) { match value { s::client::ReadOutcome { batches: f_batches, next_offset: f_next_offset, watermarks: f_watermarks, metadata_age: f_metadata_age } => { let _: &Vec<s::wire::records::ReceivedBatch> = f_batches; let _: &u64 = f_next_offset; let _: &s::wire::data::Watermarks = f_watermarks; let _: &std::time::Duration = f_metadata_age; } } }
fn client_ReadOutcome_1() where s::client::ReadOutcome: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn client_ReceivedBatch_0(value: &s::client::ReceivedBatch) { match value { s::client::ReceivedBatch { .. } => { } } }
fn client_ReceivedBatch_1(a0: &[s::wire::data::BatchHead], a1: bytes::Bytes) { let _: Result<Vec<s::wire::records::ReceivedBatch>, s::wire::WireError> = <s::wire::records::ReceivedBatch>::cut(a0, a1); }
fn client_ReceivedBatch_2(a0: &s::wire::records::ReceivedBatch) { let _: &s::wire::data::BatchHead = <s::wire::records::ReceivedBatch>::head(a0); }
fn client_ReceivedBatch_3(a0: &s::wire::records::ReceivedBatch) { let _: u64 = <s::wire::records::ReceivedBatch>::base_offset(a0); }
fn client_ReceivedBatch_4(a0: &s::wire::records::ReceivedBatch) { let _: e::RecordLayout = <s::wire::records::ReceivedBatch>::layout(a0); }
fn client_ReceivedBatch_5(a0: &s::wire::records::ReceivedBatch) { let _: _ = <s::wire::records::ReceivedBatch>::records(a0); }
fn client_ReceivedBatch_6(a0: &s::wire::records::ReceivedBatch) { let _: _ = <s::wire::records::ReceivedBatch>::full_records(a0); }
fn client_ReceivedBatch_7() where s::wire::records::ReceivedBatch: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_RecordBatch_0(value: &s::client::RecordBatch) { match value { s::client::RecordBatch { .. } => { } } }
fn client_RecordBatch_1(a0: usize) { let _: s::wire::records::RecordBatchBuilder = <s::wire::records::RecordBatch>::builder(a0); }
fn client_RecordBatch_2(a0: bytes::Bytes, a1: u32, a2: Option<u32>) { let _: Result<s::wire::records::RecordBatch, s::wire::WireError> = <s::wire::records::RecordBatch>::from_payload(a0, a1, a2); }
fn client_RecordBatch_3(a0: s::wire::records::RecordBatch, a1: e::Compression) { let _: Result<s::wire::records::RecordBatch, e::format::BatchError> = <s::wire::records::RecordBatch>::compressed(a0, a1); }
fn client_RecordBatch_4(a0: &s::wire::records::RecordBatch) { let _: e::Encoding = <s::wire::records::RecordBatch>::encoding(a0); }
fn client_RecordBatch_5(a0: &s::wire::records::RecordBatch) { let _: u32 = <s::wire::records::RecordBatch>::records(a0); }
fn client_RecordBatch_6(a0: &s::wire::records::RecordBatch) { let _: &bytes::Bytes = <s::wire::records::RecordBatch>::payload(a0); }
fn client_RecordBatch_7(a0: &s::wire::records::RecordBatch) { let _: u32 = <s::wire::records::RecordBatch>::payload_crc(a0); }
fn client_RecordBatch_8() where s::wire::records::RecordBatch: Clone + Eq + From<e::RecordBatch> + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn client_RecordBatchBuilder_0(value: &s::client::RecordBatchBuilder) { match value { s::client::RecordBatchBuilder { .. } => { } } }
fn client_RecordBatchBuilder_1(a0: &mut s::wire::records::RecordBatchBuilder, a1: &[u8]) { let _: Result<(), s::wire::WireError> = <s::wire::records::RecordBatchBuilder>::push(a0, a1); }
fn client_RecordBatchBuilder_2(a0: &mut s::wire::records::RecordBatchBuilder, a1: &e::Record<'_>) { let _: Result<(), e::format::BatchError> = <s::wire::records::RecordBatchBuilder>::push_record(a0, a1); }
fn client_RecordBatchBuilder_3(a0: &s::wire::records::RecordBatchBuilder) { let _: u32 = <s::wire::records::RecordBatchBuilder>::records(a0); }
fn client_RecordBatchBuilder_4(a0: &s::wire::records::RecordBatchBuilder) { let _: usize = <s::wire::records::RecordBatchBuilder>::payload_bytes(a0); }
fn client_RecordBatchBuilder_5(a0: s::wire::records::RecordBatchBuilder) { let _: s::wire::records::RecordBatch = <s::wire::records::RecordBatchBuilder>::finish(a0); }
fn client_RecordBatchBuilder_6() where s::wire::records::RecordBatchBuilder: Send + Sync + Unpin + std::fmt::Debug {}

fn client_StoredOffset_0(value: &s::client::StoredOffset) { match value { s::client::StoredOffset { offset: f_offset, metadata: f_metadata, .. } => { let _: &u64 = f_offset; let _: &Vec<u8> = f_metadata; } } }
fn client_StoredOffset_1(a0: u64, a1: Vec<u8>) { let _: s::client::StoredOffset = <s::client::StoredOffset>::new(a0, a1); }
fn client_StoredOffset_2() where s::client::StoredOffset: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_StreamOwners_0(value: &s::client::StreamOwners) { match value { s::client::StreamOwners { stream: f_stream, at: f_at, partitions: f_partitions, owners: f_owners } => { let _: &u128 = f_stream; let _: &s::wire::session::MetadataPoint = f_at; let _: &u32 = f_partitions; let _: &Vec<s::wire::session::PartitionOwner> = f_owners; } } }
fn client_StreamOwners_1() where s::wire::session::StreamOwners: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_Watermarks_0(value: &s::client::Watermarks) { match value { s::client::Watermarks { log_start: f_log_start, durable: f_durable, committed: f_committed, log_end: f_log_end } => { let _: &u64 = f_log_start; let _: &u64 = f_durable; let _: &u64 = f_committed; let _: &u64 = f_log_end; } } }
fn client_Watermarks_1() where s::wire::data::Watermarks: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn client_partition_of_0(a0: &[u8], a1: u32) { let _: u32 = s::client::partition_of(a0, a1); }

fn recovery_Difference_0(value: &s::recovery::Difference) { match value { s::recovery::Difference { what: f_what, first: f_first, second: f_second } => { let _: &String = f_what; let _: &Option<String> = f_first; let _: &Option<String> = f_second; } } }
fn recovery_Difference_1() where s::recovery::Difference: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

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

fn recovery_SnapshotSummary_0(value: &s::recovery::SnapshotSummary) { match value { s::recovery::SnapshotSummary { cluster: f_cluster, lineage: f_lineage, index: f_index, voters: f_voters, streams: f_streams, partitions: f_partitions, nodes: f_nodes } => { let _: &Option<uuid::Uuid> = f_cluster; let _: &u64 = f_lineage; let _: &u64 = f_index; let _: &Vec<String> = f_voters; let _: &usize = f_streams; let _: &u64 = f_partitions; let _: &usize = f_nodes; } } }
fn recovery_SnapshotSummary_1() where s::recovery::SnapshotSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn recovery_Survivor_0(value: &s::recovery::Survivor) { match value { s::recovery::Survivor { data_dir: f_data_dir, name: f_name, cluster: f_cluster, lineage: f_lineage, log_term: f_log_term, log_index: f_log_index, committed_index: f_committed_index, voters: f_voters, streams: f_streams, partitions: f_partitions, nodes: f_nodes } => { let _: &std::path::PathBuf = f_data_dir; let _: &String = f_name; let _: &uuid::Uuid = f_cluster; let _: &u64 = f_lineage; let _: &u64 = f_log_term; let _: &u64 = f_log_index; let _: &u64 = f_committed_index; let _: &Vec<String> = f_voters; let _: &usize = f_streams; let _: &u64 = f_partitions; let _: &usize = f_nodes; } } }
fn recovery_Survivor_1() where s::recovery::Survivor: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

async fn recovery_apply_0(a0: &std::path::Path, a1: &str) { let _: Result<s::recovery::Plan, s::recovery::RecoveryError> = s::recovery::apply(a0, a1).await; }

async fn recovery_apply_with_0(a0: &std::path::Path, a1: &str, a2: s::security::Credentials) { let _: Result<s::recovery::Plan, s::recovery::RecoveryError> = s::recovery::apply_with(a0, a1, a2).await; }

fn recovery_differences_0(a0: &s::state::View, a1: &s::state::View) { let _: Vec<s::recovery::Difference> = s::recovery::differences(a0, a1); }

fn recovery_inspect_0(a0: &std::path::Path) { let _: Result<(s::recovery::SnapshotSummary, s::state::View), s::recovery::RecoveryError> = s::recovery::inspect(a0); }

async fn recovery_plan_0(a0: &std::path::Path) { let _: Result<s::recovery::Plan, s::recovery::RecoveryError> = s::recovery::plan(a0).await; }

async fn recovery_probe_0(a0: &std::path::Path) { let _: Result<s::recovery::Survivor, s::recovery::RecoveryError> = s::recovery::probe(a0).await; }

fn recovery_rank_0(a0: &mut [s::recovery::Survivor]) { let _: () = s::recovery::rank(a0); }

async fn recovery_restore_0(a0: &std::path::Path, a1: &s::recovery::RestoreTarget) { let _: Result<u64, s::recovery::RecoveryError> = s::recovery::restore(a0, a1).await; }

fn role_Answer_0(value: &s::role::Answer) { match value {
    s::role::Answer::Admitted { index: f_index, operation_id: f_operation_id, response: f_response } => { let _: &u64 = f_index; let _: &s::state::OperationId = f_operation_id; let _: &s::state::Done = f_response; }
    s::role::Answer::Refused { reason: f_reason, live: f_live, needed: f_needed, missing: f_missing, retry_after: f_retry_after } => { let _: &s::state::Refusal = f_reason; let _: &usize = f_live; let _: &usize = f_needed; let _: &Vec<String> = f_missing; let _: &std::time::Duration = f_retry_after; }
    s::role::Answer::Unknown { operation_id: f_operation_id } => { let _: &s::state::OperationId = f_operation_id; }
} }
fn role_Answer_1() where s::admin::AdminAnswer: From<s::role::Answer> {}
fn role_Answer_2() where s::role::Answer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_Confirmed_0(value: &s::role::Confirmed) { match value { s::role::Confirmed { lineage: f_lineage, index: f_index, term: f_term } => { let _: &u64 = f_lineage; let _: &u64 = f_index; let _: &u64 = f_term; } } }
fn role_Confirmed_1() where s::role::Confirmed: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: std::time::Duration = s::role::DRILL_MAX;

fn role_DataLoad_0(value: &s::role::DataLoad) { match value { s::role::DataLoad { nodes: f_nodes, append_bytes_per_s: f_append_bytes_per_s, read_bytes_per_s: f_read_bytes_per_s, connections: f_connections, stored_bytes: f_stored_bytes, used_percent: f_used_percent, tightest: f_tightest } => { let _: &u64 = f_nodes; let _: &u64 = f_append_bytes_per_s; let _: &u64 = f_read_bytes_per_s; let _: &u64 = f_connections; let _: &u64 = f_stored_bytes; let _: &u8 = f_used_percent; let _: &String = f_tightest; } } }
fn role_DataLoad_1<'a>(a0: impl Iterator<Item = (String, &'a s::role::NodeLoad)>) { let _: Option<s::role::DataLoad> = <s::role::DataLoad>::of(a0); }
fn role_DataLoad_2() where s::role::DataLoad: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_Finding_0(value: &s::role::Finding) { match value { s::role::Finding { code: f_code, what: f_what, advice: f_advice } => { let _: &String = f_code; let _: &String = f_what; let _: &String = f_advice; } } }
fn role_Finding_1() where s::role::Finding: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_Job_0(value: &s::role::Job) { match value {
    s::role::Job::Data {  } => { }
    s::role::Job::Metadata {  } => { }
} }
fn role_Job_1() where s::role::Job: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_Load_0(value: &s::role::Load) { match value { s::role::Load { data: f_data, metadata: f_metadata, under_strain: f_under_strain } => { let _: &Option<s::role::DataLoad> = f_data; let _: &s::role::MetadataLoad = f_metadata; let _: &Option<s::role::Job> = f_under_strain; } } }
fn role_Load_1() where s::role::Load: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_Majority_0(value: &s::role::Majority) { match value { s::role::Majority { held: f_held, live: f_live, needed: f_needed, margin: f_margin, leader: f_leader, leader_since_ms: f_leader_since_ms, missing: f_missing, last_admitted_age_ms: f_last_admitted_age_ms, drill_ms_left: f_drill_ms_left } => { let _: &bool = f_held; let _: &usize = f_live; let _: &usize = f_needed; let _: &i64 = f_margin; let _: &Option<String> = f_leader; let _: &u64 = f_leader_since_ms; let _: &Vec<String> = f_missing; let _: &Option<u64> = f_last_admitted_age_ms; let _: &Option<u64> = f_drill_ms_left; } } }
fn role_Majority_1() where s::role::Majority: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_Membership_0(value: &s::role::Membership) { match value { s::role::Membership { index: f_index, voters: f_voters } => { let _: &Option<u64> = f_index; let _: &Vec<String> = f_voters; } } }
fn role_Membership_1() where s::role::Membership: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_MetadataLoad_0(value: &s::role::MetadataLoad) { match value { s::role::MetadataLoad { streams: f_streams, partitions: f_partitions, nodes: f_nodes, changes_per_s: f_changes_per_s, used_percent: f_used_percent, tightest: f_tightest } => { let _: &u64 = f_streams; let _: &u64 = f_partitions; let _: &u64 = f_nodes; let _: &u64 = f_changes_per_s; let _: &u8 = f_used_percent; let _: &String = f_tightest; } } }
fn role_MetadataLoad_1() where s::role::MetadataLoad: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_MetadataRole_0(value: &s::role::MetadataRole) { match value { s::role::MetadataRole { .. } => { } } }
fn role_MetadataRole_1(a0: &s::role::MetadataRole) { let _: Vec<s::role::Finding> = <s::role::MetadataRole>::examine(a0); }
async fn role_MetadataRole_2(a0: &s::role::MetadataRole, a1: std::time::Duration) { let _: Result<Vec<String>, s::state::Refusal> = <s::role::MetadataRole>::drill(a0, a1).await; }
fn role_MetadataRole_3(a0: &s::role::MetadataRole) { let _: Vec<u8> = <s::role::MetadataRole>::snapshot(a0); }
async fn role_MetadataRole_4(a0: s::VoterConfig) { let _: Result<s::role::MetadataRole, s::StartError> = <s::role::MetadataRole>::start(a0).await; }
async fn role_MetadataRole_5(a0: s::VoterConfig, a1: s::VoterOptions) { let _: Result<s::role::MetadataRole, s::StartError> = <s::role::MetadataRole>::start_with(a0, a1).await; }
async fn role_MetadataRole_6(a0: s::VoterConfig, a1: tokio::net::TcpListener) { let _: Result<s::role::MetadataRole, s::StartError> = <s::role::MetadataRole>::start_on(a0, a1).await; }
async fn role_MetadataRole_7(a0: &s::role::MetadataRole, a1: s::state::Command, a2: std::time::Duration) { let _: s::role::Answer = <s::role::MetadataRole>::propose(a0, a1, a2).await; }
async fn role_MetadataRole_8(a0: &s::role::MetadataRole, a1: s::state::OperationId, a2: s::state::Command, a3: std::time::Duration) { let _: s::role::Answer = <s::role::MetadataRole>::propose_as(a0, a1, a2, a3).await; }
async fn role_MetadataRole_9(a0: &s::role::MetadataRole, a1: Vec<s::state::Command>, a2: std::time::Duration) { let _: Vec<s::role::Answer> = <s::role::MetadataRole>::propose_many(a0, a1, a2).await; }
async fn role_MetadataRole_10(a0: &s::role::MetadataRole, a1: s::role::VoterRequest, a2: std::time::Duration) { let _: s::role::Answer = <s::role::MetadataRole>::change_voters(a0, a1, a2).await; }
async fn role_MetadataRole_11(a0: &s::role::MetadataRole) { let _: bool = <s::role::MetadataRole>::hand_over(a0).await; }
fn role_MetadataRole_12(a0: &s::role::MetadataRole, a1: &s::state::Command) { let _: s::state::Outcome = <s::role::MetadataRole>::dry_run(a0, a1); }
async fn role_MetadataRole_13(a0: &s::role::MetadataRole, a1: std::time::Duration) { let _: Result<s::role::Confirmed, s::role::NotLeading> = <s::role::MetadataRole>::confirm_leadership(a0, a1).await; }
fn role_MetadataRole_14(a0: &s::role::MetadataRole) { let _: std::sync::Arc<s::state::View> = <s::role::MetadataRole>::view(a0); }
fn role_MetadataRole_15(a0: &s::role::MetadataRole) { let _: tokio::sync::watch::Receiver<u64> = <s::role::MetadataRole>::applied(a0); }
fn role_MetadataRole_16(a0: &s::role::MetadataRole) { let _: Vec<s::state::NodeId> = <s::role::MetadataRole>::silent_nodes(a0); }
fn role_MetadataRole_17(a0: &s::role::MetadataRole) { let _: s::role::QuorumStatus = <s::role::MetadataRole>::quorum_status(a0); }
fn role_MetadataRole_18(a0: &s::role::MetadataRole) { let _: u64 = <s::role::MetadataRole>::throttled(a0); }
async fn role_MetadataRole_19(a0: &s::role::MetadataRole) { let _: Result<(), s::StartError> = <s::role::MetadataRole>::begin_snapshot(a0).await; }
fn role_MetadataRole_20(a0: &s::role::MetadataRole) { let _: u64 = <s::role::MetadataRole>::changes_admitted(a0); }
fn role_MetadataRole_21(a0: &s::role::MetadataRole) { let _: Option<s::role::VoterHint> = <s::role::MetadataRole>::leader_hint(a0); }
fn role_MetadataRole_22(a0: &s::role::MetadataRole) { let _: Option<tokio::sync::mpsc::Receiver<s::role::SessionConnection>> = <s::role::MetadataRole>::session_connections(a0); }
fn role_MetadataRole_23(a0: &s::role::MetadataRole) { let _: &str = <s::role::MetadataRole>::name(a0); }
fn role_MetadataRole_24(a0: &s::role::MetadataRole) { let _: s::Timings = <s::role::MetadataRole>::timings(a0); }
async fn role_MetadataRole_25(a0: &s::role::MetadataRole) { let _: Option<String> = <s::role::MetadataRole>::ended(a0).await; }
async fn role_MetadataRole_26(a0: &s::role::MetadataRole) { let _: () = <s::role::MetadataRole>::stop(a0).await; }
fn role_MetadataRole_27() where s::role::MetadataRole: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn role_NodeLoad_0(value: &s::role::NodeLoad) { match value { s::role::NodeLoad { append_bytes_per_s: f_append_bytes_per_s, read_bytes_per_s: f_read_bytes_per_s, connections: f_connections, connections_max: f_connections_max, stored_bytes: f_stored_bytes, disk_bytes: f_disk_bytes, disk_free_bytes: f_disk_free_bytes } => { let _: &u64 = f_append_bytes_per_s; let _: &u64 = f_read_bytes_per_s; let _: &u32 = f_connections; let _: &u32 = f_connections_max; let _: &u64 = f_stored_bytes; let _: &u64 = f_disk_bytes; let _: &u64 = f_disk_free_bytes; } } }
fn role_NodeLoad_1() where s::role::NodeLoad: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_NotLeading_0(value: &s::role::NotLeading) { match value { s::role::NotLeading { leader: f_leader, live: f_live, needed: f_needed } => { let _: &Option<s::role::VoterHint> = f_leader; let _: &usize = f_live; let _: &usize = f_needed; } } }
fn role_NotLeading_1() where s::role::NotLeading: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn role_PolicyShape_0(value: &s::role::PolicyShape) { match value { s::role::PolicyShape { policy: f_policy, streams: f_streams, names: f_names, partitions: f_partitions, without_quorum: f_without_quorum, without_owner: f_without_owner, replaceable: f_replaceable } => { let _: &s::state::Policy = f_policy; let _: &u64 = f_streams; let _: &Vec<String> = f_names; let _: &u64 = f_partitions; let _: &u64 = f_without_quorum; let _: &u64 = f_without_owner; let _: &u64 = f_replaceable; } } }
fn role_PolicyShape_1(a0: &s::state::View, a1: Option<&std::collections::BTreeMap<s::state::NodeId, u64>>) { let _: Vec<s::role::PolicyShape> = <s::role::PolicyShape>::all(a0, a1); }
fn role_PolicyShape_2() where s::role::PolicyShape: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_QuorumStatus_0(value: &s::role::QuorumStatus) { match value { s::role::QuorumStatus { majority: f_majority, continues: f_continues, stops: f_stops, voters: f_voters, age_ms: f_age_ms, membership: f_membership, policies: f_policies, load: f_load, failed_copies: f_failed_copies } => { let _: &s::role::Majority = f_majority; let _: &Vec<String> = f_continues; let _: &Vec<String> = f_stops; let _: &Vec<s::role::VoterStatus> = f_voters; let _: &u64 = f_age_ms; let _: &s::role::Membership = f_membership; let _: &Vec<s::role::PolicyShape> = f_policies; let _: &s::role::Load = f_load; let _: &s::state::FailedCopies = f_failed_copies; } } }
fn role_QuorumStatus_1() where s::role::QuorumStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_ReplicaState_0(value: &s::role::ReplicaState) { match value {
    s::role::ReplicaState::InSync {  } => { }
    s::role::ReplicaState::Behind {  } => { }
    s::role::ReplicaState::Unreachable {  } => { }
    s::role::ReplicaState::DiskStalled {  } => { }
    s::role::ReplicaState::Failed {  } => { }
    s::role::ReplicaState::NodeAway {  } => { }
    s::role::ReplicaState::Unknown {  } => { }
    _ => {}
} }
fn role_ReplicaState_1() where s::role::ReplicaState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn role_ReplicaStatus_0(value: &s::role::ReplicaStatus) { match value { s::role::ReplicaStatus { node: f_node, state: f_state, lag_records: f_lag_records, lag_ms: f_lag_ms, .. } => { let _: &String = f_node; let _: &s::role::ReplicaState = f_state; let _: &Option<u64> = f_lag_records; let _: &Option<u64> = f_lag_ms; } } }
fn role_ReplicaStatus_1() where s::role::ReplicaStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

const _: [u8; 8] = s::role::SESSION_MAGIC;

const _: u8 = s::role::STRAIN_PERCENT;

fn role_SessionConnection_0(value: &s::role::SessionConnection) { match value { s::role::SessionConnection { stream: f_stream, from: f_from } => { let _: &tokio::net::TcpStream = f_stream; let _: &std::net::SocketAddr = f_from; } } }
fn role_SessionConnection_1() where s::role::SessionConnection: Send + Sync + Unpin + std::fmt::Debug {}

fn role_VoterChange_0(value: &s::role::VoterChange) { match value {
    s::role::VoterChange::Add { name: f_name, address: f_address } => { let _: &String = f_name; let _: &String = f_address; }
    s::role::VoterChange::Remove { name: f_name, force: f_force } => { let _: &String = f_name; let _: &bool = f_force; }
    s::role::VoterChange::Transfer { name: f_name } => { let _: &String = f_name; }
    s::role::VoterChange::Maintain { name: f_name, on: f_on } => { let _: &String = f_name; let _: &bool = f_on; }
} }
fn role_VoterChange_1() where s::role::VoterChange: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn role_VoterHint_0(value: &s::role::VoterHint) { match value { s::role::VoterHint { name: f_name, address: f_address, admin_address: f_admin_address } => { let _: &String = f_name; let _: &String = f_address; let _: &Option<String> = f_admin_address; } } }
fn role_VoterHint_1() where s::role::VoterHint: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_VoterRequest_0(value: &s::role::VoterRequest) { match value { s::role::VoterRequest { operation: f_operation, change: f_change, dry_run: f_dry_run } => { let _: &s::state::OperationId = f_operation; let _: &s::role::VoterChange = f_change; let _: &bool = f_dry_run; } } }
fn role_VoterRequest_1() where s::role::VoterRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn role_VoterStatus_0(value: &s::role::VoterStatus) { match value { s::role::VoterStatus { name: f_name, address: f_address, admin_address: f_admin_address, live: f_live, last_contact_ms: f_last_contact_ms, applied_index: f_applied_index, leads: f_leads, learner: f_learner, in_maintenance: f_in_maintenance, failure_domain: f_failure_domain, version: f_version, refused: f_refused } => { let _: &String = f_name; let _: &String = f_address; let _: &Option<String> = f_admin_address; let _: &bool = f_live; let _: &Option<u64> = f_last_contact_ms; let _: &u64 = f_applied_index; let _: &bool = f_leads; let _: &bool = f_learner; let _: &bool = f_in_maintenance; let _: &String = f_failure_domain; let _: &String = f_version; let _: &Option<String> = f_refused; } } }
fn role_VoterStatus_1() where s::role::VoterStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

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

const _: u32 = s::session::DRIFT_PER_MILLE;

fn session_Decision_0(value: &s::session::Decision) { match value { s::session::Decision { gone: f_gone, suspected: f_suspected, is_doubting: f_is_doubting } => { let _: &Vec<s::session::Run> = f_gone; let _: &Vec<s::session::Run> = f_suspected; let _: &bool = f_is_doubting; } } }
fn session_Decision_1() where s::session::Decision: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_Decisions_0(value: &s::session::Decisions) { match value { s::session::Decisions { elect: f_elect, ask: f_ask, record: f_record, unseen: f_unseen, settle: f_settle, moved: f_moved, join: f_join, describe: f_describe, adopt: f_adopt, stranded: f_stranded } => { let _: &Vec<s::state::ElectOwner> = f_elect; let _: &std::collections::BTreeMap<s::state::NodeId, Vec<s::state::PartitionId>> = f_ask; let _: &Vec<s::state::Won> = f_record; let _: &Vec<(s::state::PartitionId, s::state::Epoch)> = f_unseen; let _: &Vec<(s::state::PartitionId, u32)> = f_settle; let _: &Vec<s::state::Moved> = f_moved; let _: &Vec<(s::state::PartitionId, s::state::Epoch)> = f_join; let _: &std::collections::BTreeMap<s::state::NodeId, Vec<s::state::PartitionId>> = f_describe; let _: &Vec<s::state::Adopted> = f_adopt; let _: &usize = f_stranded; } } }
fn session_Decisions_1() where s::session::Decisions: Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_Elector_0(value: &s::session::Elector) { match value { s::session::Elector { .. } => { } } }
fn session_Elector_1(a0: &mut s::session::Elector, a1: s::state::PartitionId, a2: impl std::iter::IntoIterator<Item = s::state::Epoch>) { let _: () = <s::session::Elector>::tell_self_elected(a0, a1, a2); }
fn session_Elector_2(a0: s::session::ElectorRules) { let _: s::session::Elector = <s::session::Elector>::new(a0); }
fn session_Elector_3(a0: &mut s::session::Elector) { let _: () = <s::session::Elector>::reset(a0); }
fn session_Elector_4(a0: &mut s::session::Elector, a1: std::time::Duration) { let _: () = <s::session::Elector>::expect_leases(a0, a1); }
fn session_Elector_5(a0: &mut s::session::Elector, a1: s::session::Run, a2: s::session::Reading) { let _: () = <s::session::Elector>::connect(a0, a1, a2); }
fn session_Elector_6(a0: &mut s::session::Elector, a1: s::session::Run, a2: s::session::Reading) { let _: () = <s::session::Elector>::disconnect(a0, a1, a2); }
fn session_Elector_7(a0: &mut s::session::Elector, a1: s::session::Run, a2: s::state::PartitionId, a3: u32, a4: s::session::Promise, a5: s::session::Reading) { let _: () = <s::session::Elector>::answer(a0, a1, a2, a3, a4, a5); }
fn session_Elector_8(a0: &mut s::session::Elector, a1: s::state::PartitionId, a2: s::state::Epoch, a3: std::collections::BTreeSet<s::state::NodeId>) { let _: () = <s::session::Elector>::follow(a0, a1, a2, a3); }
fn session_Elector_9(a0: &mut s::session::Elector, a1: s::session::Run, a2: s::state::PartitionId, a3: s::session::Told) { let _: () = <s::session::Elector>::describe(a0, a1, a2, a3); }
fn session_Elector_10(a0: &mut s::session::Elector, a1: s::session::Run, a2: s::state::PartitionId, a3: s::state::Epoch, a4: s::session::News) { let _: () = <s::session::Elector>::tell(a0, a1, a2, a3, a4); }
fn session_Elector_11(a0: &mut s::session::Elector, a1: &s::state::View, a2: &std::collections::BTreeSet<s::state::NodeId>, a3: s::session::Reading) { let _: s::session::Decisions = <s::session::Elector>::look(a0, a1, a2, a3); }
fn session_Elector_12() where s::session::Elector: Send + Sync + Unpin + std::fmt::Debug {}

fn session_ElectorRules_0(value: &s::session::ElectorRules) { match value { s::session::ElectorRules { reconnect: f_reconnect, retry: f_retry, drain: f_drain, lease_over: f_lease_over, begin: f_begin } => { let _: &std::time::Duration = f_reconnect; let _: &std::time::Duration = f_retry; let _: &std::time::Duration = f_drain; let _: &std::time::Duration = f_lease_over; let _: &std::time::Duration = f_begin; } } }
fn session_ElectorRules_1() where s::session::ElectorRules: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

fn session_EpochEvent_0(value: &s::session::EpochEvent) { match value {
    s::session::EpochEvent::Ready {  } => { }
    s::session::EpochEvent::Released {  } => { }
    s::session::EpochEvent::Fenced {  } => { }
    s::session::EpochEvent::Failed {  } => { }
    s::session::EpochEvent::CutOff {  } => { }
} }
fn session_EpochEvent_1() where s::session::News: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_GrantSet_0(value: &s::session::GrantSet) { match value { s::session::GrantSet { .. } => { } } }
fn session_GrantSet_1(a0: &s::session::GrantSet) { let _: Option<s::wire::session::MetadataPoint> = <s::session::GrantSet>::pushed(a0); }
fn session_GrantSet_2(a0: &s::session::GrantSet) { let _: usize = <s::session::GrantSet>::len(a0); }
fn session_GrantSet_3(a0: &s::session::GrantSet) { let _: bool = <s::session::GrantSet>::is_empty(a0); }
fn session_GrantSet_4(a0: &mut s::session::GrantSet, a1: s::wire::session::MetadataPoint, a2: Vec<s::wire::session::GrantFrame>) { let _: Vec<s::wire::session::Push> = <s::session::GrantSet>::bring_to(a0, a1, a2); }
fn session_GrantSet_5(a0: &mut s::session::GrantSet, a1: s::wire::session::MetadataPoint) { let _: Option<s::wire::session::Push> = <s::session::GrantSet>::advance(a0, a1); }
fn session_GrantSet_6() where s::session::GrantSet: Default + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = s::session::HANDED_OVER_MAX;

const _: usize = s::session::LANES_MAX;

fn session_LeaseRules_0(value: &s::session::LeaseRules) { match value { s::session::LeaseRules { lease: f_lease, node_silent: f_node_silent, tick_gap_max: f_tick_gap_max } => { let _: &std::time::Duration = f_lease; let _: &std::time::Duration = f_node_silent; let _: &std::time::Duration = f_tick_gap_max; } } }
fn session_LeaseRules_1(a0: &s::session::LeaseRules) { let _: std::time::Duration = <s::session::LeaseRules>::wait(a0); }
fn session_LeaseRules_2() where s::session::LeaseRules: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_LeaseTable_0(value: &s::session::LeaseTable) { match value { s::session::LeaseTable { .. } => { } } }
fn session_LeaseTable_1(a0: s::session::LeaseRules) { let _: s::session::LeaseTable = <s::session::LeaseTable>::new(a0); }
fn session_LeaseTable_2(a0: &mut s::session::LeaseTable, a1: u64, a2: s::session::Reading, a3: impl Iterator<Item = s::session::Run>) { let _: () = <s::session::LeaseTable>::lead(a0, a1, a2, a3); }
fn session_LeaseTable_3(a0: &mut s::session::LeaseTable) { let _: () = <s::session::LeaseTable>::depose(a0); }
fn session_LeaseTable_4(a0: &s::session::LeaseTable) { let _: Option<u64> = <s::session::LeaseTable>::leading_term(a0); }
fn session_LeaseTable_5(a0: &s::session::LeaseTable) { let _: bool = <s::session::LeaseTable>::is_leading(a0); }
fn session_LeaseTable_6(a0: &mut s::session::LeaseTable, a1: s::session::Run, a2: s::session::Reading) { let _: () = <s::session::LeaseTable>::register(a0, a1, a2); }
fn session_LeaseTable_7(a0: &mut s::session::LeaseTable, a1: s::session::Run, a2: s::session::Reading) { let _: () = <s::session::LeaseTable>::adopt(a0, a1, a2); }
fn session_LeaseTable_8(a0: &mut s::session::LeaseTable, a1: s::session::Run) { let _: () = <s::session::LeaseTable>::disconnect(a0, a1); }
fn session_LeaseTable_9(a0: &mut s::session::LeaseTable, a1: s::session::Run, a2: s::session::Reading) { let _: Result<(), s::session::NotRenewed> = <s::session::LeaseTable>::renew(a0, a1, a2); }
fn session_LeaseTable_10(a0: &mut s::session::LeaseTable, a1: s::session::Reading, a2: s::session::Reading) { let _: s::session::Decision = <s::session::LeaseTable>::tick(a0, a1, a2); }
fn session_LeaseTable_11(a0: &mut s::session::LeaseTable, a1: s::session::Run) { let _: () = <s::session::LeaseTable>::forget(a0, a1); }
fn session_LeaseTable_12(a0: &s::session::LeaseTable) { let _: Vec<s::session::Run> = <s::session::LeaseTable>::condemned(a0); }
fn session_LeaseTable_13(a0: &s::session::LeaseTable) { let _: usize = <s::session::LeaseTable>::sessions(a0); }
fn session_LeaseTable_14(a0: &s::session::LeaseTable) { let _: Vec<s::session::Run> = <s::session::LeaseTable>::suspected(a0); }
fn session_LeaseTable_15(a0: &s::session::LeaseTable, a1: s::session::Reading) { let _: std::collections::BTreeSet<s::state::NodeId> = <s::session::LeaseTable>::silent(a0, a1); }
fn session_LeaseTable_16(a0: &s::session::LeaseTable, a1: s::state::NodeId, a2: s::session::Reading) { let _: bool = <s::session::LeaseTable>::is_renewing(a0, a1, a2); }
fn session_LeaseTable_17() where s::session::LeaseTable: Send + Sync + Unpin + std::fmt::Debug {}

fn session_NodeHealth_0(value: &s::session::NodeHealth) { match value { s::session::NodeHealth { node: f_node, incarnation: f_incarnation, applied: f_applied, oldest_io_us: f_oldest_io_us, ready: f_ready, load: f_load } => { let _: &u32 = f_node; let _: &u64 = f_incarnation; let _: &s::wire::session::MetadataPoint = f_applied; let _: &u64 = f_oldest_io_us; let _: &usize = f_ready; let _: &s::role::NodeLoad = f_load; } } }
fn session_NodeHealth_1() where s::session::NodeHealth: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn session_NotRenewed_0(value: &s::session::NotRenewed) { match value {
    s::session::NotRenewed::NotLeading {  } => { }
    s::session::NotRenewed::NotRegistered {  } => { }
    s::session::NotRenewed::Condemned {  } => { }
} }
fn session_NotRenewed_1() where s::session::NotRenewed: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_Promise_0(value: &s::session::Promise) { match value {
    s::session::Promise::Given { storage: f_storage, last: f_last } => { let _: &s::state::StorageId = f_storage; let _: &s::state::LogPoint = f_last; }
    s::session::Promise::Refused { promised: f_promised } => { let _: &s::state::Epoch = f_promised; }
    s::session::Promise::Unable {  } => { }
} }
fn session_Promise_1() where s::session::Promise: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_Reading_0(value: &s::session::Reading) { match value { s::session::Reading { .. } => { } } }
fn session_Reading_1(a0: std::time::Duration) { let _: s::session::Reading = <s::session::Reading>::at(a0); }
fn session_Reading_2(a0: s::session::Reading, a1: std::time::Duration) { let _: s::session::Reading = <s::session::Reading>::after(a0, a1); }
fn session_Reading_3(a0: s::session::Reading, a1: s::session::Reading) { let _: std::time::Duration = <s::session::Reading>::since(a0, a1); }
fn session_Reading_4() { let _: s::session::Reading = <s::session::Reading>::now(); }
fn session_Reading_5() where s::session::Reading: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_ReportedTerm_0(value: &s::session::ReportedTerm) { match value { s::session::ReportedTerm { term: f_term, replica_set: f_replica_set, seal_sets: f_seal_sets, loss_generation: f_loss_generation } => { let _: &u32 = f_term; let _: &s::state::ReplicaSet = f_replica_set; let _: &Vec<s::state::ReplicaSet> = f_seal_sets; let _: &u32 = f_loss_generation; } } }
fn session_ReportedTerm_1() where s::session::ToldTerm: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_ReportedTerms_0(value: &s::session::ReportedTerms) { match value { s::session::ReportedTerms { storage: f_storage, promised: f_promised, newest: f_newest } => { let _: &s::state::StorageId = f_storage; let _: &u32 = f_promised; let _: &Option<s::session::ToldTerm> = f_newest; } } }
fn session_ReportedTerms_1() where s::session::Told: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn session_Run_0(value: &s::session::Run) { match value { s::session::Run { node: f_node, incarnation: f_incarnation } => { let _: &u32 = f_node; let _: &u64 = f_incarnation; } } }
fn session_Run_1() where s::session::Run: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {}

fn session_SessionObserver_0(value: &s::session::SessionObserver) { match value { s::session::SessionObserver { .. } => { } } }
fn session_SessionObserver_1(a0: &s::session::SessionObserver) { let _: s::session::SessionStatus = <s::session::SessionObserver>::status(a0); }
fn session_SessionObserver_2() where s::session::SessionObserver: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn session_SessionServer_0(value: &s::session::SessionServer) { match value { s::session::SessionServer { .. } => { } } }
fn session_SessionServer_1(a0: s::role::MetadataRole) { let _: s::session::SessionServer = <s::session::SessionServer>::start(a0); }
fn session_SessionServer_2(a0: &s::session::SessionServer) { let _: s::session::SessionObserver = <s::session::SessionServer>::observer(a0); }
fn session_SessionServer_3(a0: &s::session::SessionServer) { let _: s::session::SessionStatus = <s::session::SessionServer>::status(a0); }
async fn session_SessionServer_4(a0: s::session::SessionServer) { let _: () = <s::session::SessionServer>::stop(a0).await; }
fn session_SessionServer_5() where s::session::SessionServer: Send + Sync + Unpin + std::fmt::Debug {}

fn session_SessionStatus_0(value: &s::session::SessionStatus) { match value { s::session::SessionStatus { is_leading: f_is_leading, sessions: f_sessions, suspected: f_suspected, is_doubting: f_is_doubting, renewals: f_renewals, renewals_refused: f_renewals_refused, pushes: f_pushes, declared_gone: f_declared_gone, stranded: f_stranded, unclaimed_streams: f_unclaimed_streams, nodes: f_nodes } => { let _: &bool = f_is_leading; let _: &usize = f_sessions; let _: &Vec<u32> = f_suspected; let _: &bool = f_is_doubting; let _: &u64 = f_renewals; let _: &u64 = f_renewals_refused; let _: &u64 = f_pushes; let _: &u64 = f_declared_gone; let _: &usize = f_stranded; let _: &usize = f_unclaimed_streams; let _: &Vec<s::session::NodeHealth> = f_nodes; } } }
fn session_SessionStatus_1() where s::session::SessionStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Adopted_0(value: &s::state::Adopted) { match value { s::state::Adopted { partition: f_partition, expected_epoch: f_expected_epoch, replica_set: f_replica_set, loss_generation: f_loss_generation, seal_sets: f_seal_sets, promised: f_promised } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::Epoch = f_expected_epoch; let _: &s::state::ReplicaSet = f_replica_set; let _: &u32 = f_loss_generation; let _: &Vec<s::state::ReplicaSet> = f_seal_sets; let _: &u32 = f_promised; } } }
fn state_Adopted_1() where s::state::Adopted: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_AlterStream_0(value: &s::state::AlterStream) { match value { s::state::AlterStream { stream: f_stream, expected_version: f_expected_version, policy: f_policy, segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms } => { let _: &uuid::Uuid = f_stream; let _: &Option<u64> = f_expected_version; let _: &Option<s::state::Policy> = f_policy; let _: &Option<u64> = f_segment_bytes; let _: &Option<u64> = f_retention_bytes; let _: &Option<u64> = f_retention_ms; } } }
fn state_AlterStream_1() where s::state::AlterStream: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Command_0(value: &s::state::Command) { match value {
    s::state::Command::Noop {  } => { }
    s::state::Command::FormCluster { cluster: f_cluster, voters: f_voters } => { let _: &uuid::Uuid = f_cluster; let _: &Vec<(String, s::state::StorageId)> = f_voters; }
    s::state::Command::RegisterNode { 0: f_0 } => { let _: &s::state::RegisterNode = f_0; }
    s::state::Command::NodeGone { node: f_node, incarnation: f_incarnation } => { let _: &s::state::NodeId = f_node; let _: &u64 = f_incarnation; }
    s::state::Command::CreateStream { 0: f_0 } => { let _: &s::state::CreateStream = f_0; }
    s::state::Command::DeleteStream { stream: f_stream, expected_version: f_expected_version } => { let _: &uuid::Uuid = f_stream; let _: &Option<u64> = f_expected_version; }
    s::state::Command::ElectOwner { 0: f_0 } => { let _: &s::state::ElectOwner = f_0; }
    s::state::Command::RecordOwner { 0: f_0 } => { let _: &s::state::RecordOwner = f_0; }
    s::state::Command::SetConfig { key: f_key, value: f_value, expected_version: f_expected_version } => { let _: &String = f_key; let _: &String = f_value; let _: &Option<u64> = f_expected_version; }
    s::state::Command::CreateUnserved { 0: f_0 } => { let _: &s::state::CreateStream = f_0; }
    s::state::Command::ElectOwners { 0: f_0 } => { let _: &Vec<s::state::ElectOwner> = f_0; }
    s::state::Command::RecordOwners { 0: f_0 } => { let _: &Vec<s::state::Won> = f_0; }
    s::state::Command::SettleTerms { 0: f_0 } => { let _: &Vec<(s::state::PartitionId, u32)> = f_0; }
    s::state::Command::HandOver { partition: f_partition, expected_epoch: f_expected_epoch, to: f_to } => { let _: &s::state::PartitionId = f_partition; let _: &Option<s::state::Epoch> = f_expected_epoch; let _: &s::state::NodeId = f_to; }
    s::state::Command::ChangeReplicas { partition: f_partition, expected_epoch: f_expected_epoch, replicas: f_replicas } => { let _: &s::state::PartitionId = f_partition; let _: &Option<s::state::Epoch> = f_expected_epoch; let _: &Vec<s::state::NodeId> = f_replicas; }
    s::state::Command::AcceptLoss { partition: f_partition, expected_epoch: f_expected_epoch, replica: f_replica } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::Epoch = f_expected_epoch; let _: &s::state::NodeId = f_replica; }
    s::state::Command::SetDuty { node: f_node, duty: f_duty, expected_version: f_expected_version } => { let _: &s::state::NodeId = f_node; let _: &s::state::Duty = f_duty; let _: &Option<u64> = f_expected_version; }
    s::state::Command::AlterStream { 0: f_0 } => { let _: &s::state::AlterStream = f_0; }
    s::state::Command::GrowStream { 0: f_0 } => { let _: &s::state::GrowStream = f_0; }
    s::state::Command::RecordVoterChange { change: f_change } => { let _: &String = f_change; }
    s::state::Command::AdoptTerms { 0: f_0 } => { let _: &Vec<s::state::Adopted> = f_0; }
    s::state::Command::JoinReplicas { 0: f_0 } => { let _: &Vec<(s::state::PartitionId, s::state::Epoch)> = f_0; }
    s::state::Command::MoveReplicas { 0: f_0 } => { let _: &Vec<s::state::Moved> = f_0; }
    s::state::Command::NoteCopies { 0: f_0 } => { let _: &Vec<s::state::CopiesTold> = f_0; }
    s::state::Command::RecordUnseen { 0: f_0 } => { let _: &Vec<(s::state::PartitionId, s::state::Epoch)> = f_0; }
} }
fn state_Command_1(a0: &s::state::Command) { let _: bool = <s::state::Command>::is_recorded(a0); }
fn state_Command_2() where s::state::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_ConfigEntry_0(value: &s::state::ConfigEntry) { match value { s::state::ConfigEntry { value: f_value, version: f_version } => { let _: &String = f_value; let _: &u64 = f_version; } } }
fn state_ConfigEntry_1() where s::state::ConfigEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_CopiesTold_0(value: &s::state::CopiesTold) { match value { s::state::CopiesTold { node: f_node, incarnation: f_incarnation, failed: f_failed, well: f_well } => { let _: &s::state::NodeId = f_node; let _: &u64 = f_incarnation; let _: &Vec<(s::state::PartitionId, s::state::CopyFault)> = f_failed; let _: &Vec<s::state::PartitionId> = f_well; } } }
fn state_CopiesTold_1() where s::state::CopiesTold: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_CopyFault_0(value: &s::state::CopyFault) { match value {
    s::state::CopyFault::SetAside {  } => { }
    s::state::CopyFault::Missing {  } => { }
    s::state::CopyFault::Stopped {  } => { }
    s::state::CopyFault::Halted {  } => { }
    s::state::CopyFault::TooLittleMemory {  } => { }
    s::state::CopyFault::DiskFull {  } => { }
} }
fn state_CopyFault_1(a0: s::state::CopyFault) { let _: bool = <s::state::CopyFault>::may_promise(a0); }
fn state_CopyFault_2() where s::state::CopyFault: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn state_CreateStream_0(value: &s::state::CreateStream) { match value { s::state::CreateStream { name: f_name, kind: f_kind, partitions: f_partitions, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, settings: f_settings } => { let _: &String = f_name; let _: &s::state::StreamKind = f_kind; let _: &u32 = f_partitions; let _: &u8 = f_replicas; let _: &u8 = f_ack_quorum; let _: &s::state::Policy = f_policy; let _: &s::state::StreamSettings = f_settings; } } }
fn state_CreateStream_1() where s::state::CreateStream: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Creation_0(value: &s::state::Creation) { match value { s::state::Creation { .. } => { } } }
fn state_Creation_1() where s::state::Creation: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_DecodeError_0(value: &s::state::DecodeError) { match value {
    s::state::DecodeError::Empty {  } => { }
    s::state::DecodeError::NewerVersion { found: f_found, supported: f_supported } => { let _: &u8 = f_found; let _: &u8 = f_supported; }
    s::state::DecodeError::Malformed { source: f_source } => { let _: &postcard::Error = f_source; }
    _ => {}
} }
fn state_DecodeError_1() where s::state::DecodeError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn state_Deposed_0(value: &s::state::Deposed) { match value { s::state::Deposed { node: f_node, incarnation: f_incarnation, policy: f_policy } => { let _: &s::state::NodeId = f_node; let _: &u64 = f_incarnation; let _: &s::state::Policy = f_policy; } } }
fn state_Deposed_1() where s::state::Deposed: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Descriptor_0(value: &s::state::Descriptor) { match value { s::state::Descriptor { term: f_term, replica_set: f_replica_set, ack_quorum: f_ack_quorum, seal_sets: f_seal_sets, policy: f_policy, loss_generation: f_loss_generation, successors: f_successors } => { let _: &u32 = f_term; let _: &Vec<(s::state::NodeId, s::state::StorageId)> = f_replica_set; let _: &u8 = f_ack_quorum; let _: &Vec<s::state::ReplicaSet> = f_seal_sets; let _: &s::state::Policy = f_policy; let _: &u32 = f_loss_generation; let _: &Vec<s::state::NodeId> = f_successors; } } }
fn state_Descriptor_1() where s::state::Descriptor: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_DirectoryCommand_0(value: &s::state::DirectoryCommand) { match value {
    s::state::DirectoryCommand::Register { 0: f_0, 1: f_1 } => { let _: &s::state::RegisterNode = f_0; let _: &s::state::DirectoryHistory = f_1; }
    s::state::DirectoryCommand::NoteStamps { 0: f_0 } => { let _: &Vec<(s::state::NodeId, u64, s::state::Stamp)> = f_0; }
    s::state::DirectoryCommand::SetLabels { 0: f_0 } => { let _: &s::state::LabelChange = f_0; }
    s::state::DirectoryCommand::Create { 0: f_0 } => { let _: &s::state::Creation = f_0; }
    s::state::DirectoryCommand::ChangeUser { 0: f_0 } => { let _: &s::state::UserCommand = f_0; }
    _ => {}
} }
fn state_DirectoryCommand_1() where s::state::DirectoryCommand: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_DirectoryHistory_0(value: &s::state::DirectoryHistory) { match value { s::state::DirectoryHistory { .. } => { } } }
fn state_DirectoryHistory_1(a0: s::state::StorageId, a1: u128) { let _: s::state::DirectoryHistory = <s::state::DirectoryHistory>::new(a0, a1); }
fn state_DirectoryHistory_2(a0: &s::state::DirectoryHistory) { let _: s::state::StorageId = <s::state::DirectoryHistory>::storage(a0); }
fn state_DirectoryHistory_3(a0: &s::state::DirectoryHistory) { let _: s::state::Stamp = <s::state::DirectoryHistory>::stamp(a0); }
fn state_DirectoryHistory_4(a0: &mut s::state::DirectoryHistory, a1: u128) { let _: () = <s::state::DirectoryHistory>::begin(a0, a1); }
fn state_DirectoryHistory_5(a0: &mut s::state::DirectoryHistory) { let _: () = <s::state::DirectoryHistory>::advance(a0); }
fn state_DirectoryHistory_6(a0: &mut s::state::DirectoryHistory) { let _: () = <s::state::DirectoryHistory>::admit(a0); }
fn state_DirectoryHistory_7(a0: &s::state::DirectoryHistory, a1: s::state::Stamp) { let _: bool = <s::state::DirectoryHistory>::contains(a0, a1); }
fn state_DirectoryHistory_8() where s::state::DirectoryHistory: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Done_0(value: &s::state::Done) { match value {
    s::state::Done::Nothing {  } => { }
    s::state::Done::NodeRegistered { node: f_node, cluster: f_cluster } => { let _: &s::state::NodeId = f_node; let _: &uuid::Uuid = f_cluster; }
    s::state::Done::StreamCreated { stream: f_stream } => { let _: &uuid::Uuid = f_stream; }
    s::state::Done::OwnerElected { epoch: f_epoch } => { let _: &s::state::Epoch = f_epoch; }
    s::state::Done::Changed { partitions: f_partitions } => { let _: &u32 = f_partitions; }
} }
fn state_Done_1() where s::state::Done: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Duty_0(value: &s::state::Duty) { match value {
    s::state::Duty::Serving {  } => { }
    s::state::Duty::Drained {  } => { }
    s::state::Duty::Retired {  } => { }
    s::state::Duty::Emptying {  } => { }
    s::state::Duty::Waiting {  } => { }
} }
fn state_Duty_1() where s::state::Duty: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_ElectOwner_0(value: &s::state::ElectOwner) { match value { s::state::ElectOwner { partition: f_partition, expected_epoch: f_expected_epoch, reason: f_reason } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::Epoch = f_expected_epoch; let _: &s::state::Reason = f_reason; } } }
fn state_ElectOwner_1() where s::state::ElectOwner: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Election_0(value: &s::state::Election) { match value { s::state::Election { epoch: f_epoch, reason: f_reason, evidence: f_evidence, index: f_index } => { let _: &s::state::Epoch = f_epoch; let _: &s::state::Reason = f_reason; let _: &String = f_evidence; let _: &u64 = f_index; } } }
fn state_Election_1() where s::state::Election: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Epoch_0(value: &s::state::Epoch) { match value { s::state::Epoch { 0: f_0 } => { let _: &u64 = f_0; } } }
fn state_Epoch_1() { let _: s::state::Epoch = <s::state::Epoch>::NONE; }
fn state_Epoch_2(a0: u32, a1: s::state::NodeId) { let _: s::state::Epoch = <s::state::Epoch>::named(a0, a1); }
fn state_Epoch_3(a0: u32) { let _: s::state::Epoch = <s::state::Epoch>::promise_of(a0); }
fn state_Epoch_4(a0: &str) { let _: Option<s::state::Epoch> = <s::state::Epoch>::parse(a0); }
fn state_Epoch_5(a0: s::state::Epoch) { let _: u64 = <s::state::Epoch>::packed(a0); }
fn state_Epoch_6(a0: s::state::Epoch) { let _: u32 = <s::state::Epoch>::term(a0); }
fn state_Epoch_7(a0: s::state::Epoch) { let _: u8 = <s::state::Epoch>::ballot(a0); }
fn state_Epoch_8(a0: s::state::Epoch) { let _: Option<s::state::NodeId> = <s::state::Epoch>::node(a0); }
fn state_Epoch_9() where s::state::Epoch: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

const _: &str = s::state::FIRST_EVIDENCE;

fn state_FailedCopies_0(value: &s::state::FailedCopies) { match value { s::state::FailedCopies { count: f_count, first: f_first } => { let _: &u64 = f_count; let _: &Vec<s::state::FailedCopy> = f_first; } } }
fn state_FailedCopies_1() where s::state::FailedCopies: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_FailedCopy_0(value: &s::state::FailedCopy) { match value { s::state::FailedCopy { partition: f_partition, node: f_node, fault: f_fault } => { let _: &String = f_partition; let _: &String = f_node; let _: &s::state::CopyFault = f_fault; } } }
fn state_FailedCopy_1() where s::state::FailedCopy: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

const _: &str = s::state::GROUPS_SUFFIX;

fn state_GrantView_0(value: &s::state::GrantView) { match value { s::state::GrantView { partition: f_partition, stream_name: f_stream_name, epoch: f_epoch, incarnation: f_incarnation, descriptor: f_descriptor, start: f_start, joining: f_joining, policy: f_policy, settings: f_settings, index: f_index } => { let _: &s::state::PartitionId = f_partition; let _: &String = f_stream_name; let _: &s::state::Epoch = f_epoch; let _: &u64 = f_incarnation; let _: &s::state::Descriptor = f_descriptor; let _: &Option<s::state::LogPoint> = f_start; let _: &Option<s::state::ReplicaSet> = f_joining; let _: &s::state::Policy = f_policy; let _: &s::state::StreamSettings = f_settings; let _: &u64 = f_index; } } }
fn state_GrantView_1() where s::state::GrantView: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_GrowStream_0(value: &s::state::GrowStream) { match value { s::state::GrowStream { stream: f_stream, expected_version: f_expected_version, partitions: f_partitions } => { let _: &uuid::Uuid = f_stream; let _: &Option<u64> = f_expected_version; let _: &u32 = f_partitions; } } }
fn state_GrowStream_1() where s::state::GrowStream: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::state::HISTORY_MAX;

fn state_Kept_0(value: &s::state::Kept) { match value { s::state::Kept { partition: f_partition, reason: f_reason } => { let _: &String = f_partition; let _: &s::state::KeptBecause = f_reason; } } }
fn state_Kept_1() where s::state::Kept: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn state_KeptBecause_0(value: &s::state::KeptBecause) { match value {
    s::state::KeptBecause::OnlyCopy {  } => { }
    s::state::KeptBecause::CopyFailed { copy: f_copy, fault: f_fault } => { let _: &String = f_copy; let _: &s::state::CopyFault = f_fault; }
    s::state::KeptBecause::NodeAway { copy: f_copy } => { let _: &String = f_copy; }
    s::state::KeptBecause::NodeDrained { copy: f_copy } => { let _: &String = f_copy; }
    s::state::KeptBecause::NoOtherNode {  } => { }
} }
fn state_KeptBecause_1() where s::state::KeptBecause: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::state::LABEL_BYTES_MAX;

fn state_LabelChange_0(value: &s::state::LabelChange) { match value { s::state::LabelChange { .. } => { } } }
fn state_LabelChange_1() where s::state::LabelChange: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_LogPoint_0(value: &s::state::LogPoint) { match value { s::state::LogPoint { epoch: f_epoch, end: f_end } => { let _: &s::state::Epoch = f_epoch; let _: &u64 = f_end; } } }
fn state_LogPoint_1() where s::state::LogPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn state_Moved_0(value: &s::state::Moved) { match value { s::state::Moved { partition: f_partition, expected_epoch: f_expected_epoch, from: f_from, to: f_to } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::Epoch = f_expected_epoch; let _: &s::state::NodeId = f_from; let _: &s::state::NodeId = f_to; } } }
fn state_Moved_1() where s::state::Moved: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: u64 = s::state::NODES_MAX;

fn state_Node_0(value: &s::state::Node) { match value { s::state::Node { id: f_id, name: f_name, rack: f_rack, incarnation: f_incarnation, storage: f_storage, data_address: f_data_address, admin_address: f_admin_address, gone: f_gone, version: f_version, grants_index: f_grants_index, duty: f_duty, opened: f_opened } => { let _: &s::state::NodeId = f_id; let _: &String = f_name; let _: &String = f_rack; let _: &u64 = f_incarnation; let _: &s::state::StorageId = f_storage; let _: &String = f_data_address; let _: &String = f_admin_address; let _: &bool = f_gone; let _: &u64 = f_version; let _: &u64 = f_grants_index; let _: &s::state::Duty = f_duty; let _: &u64 = f_opened; } } }
fn state_Node_1(a0: &s::state::Node, a1: u64) { let _: bool = <s::state::Node>::is_over(a0, a1); }
fn state_Node_2() where s::state::Node: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_NodeId_0(value: &s::state::NodeId) { match value { s::state::NodeId { 0: f_0 } => { let _: &u32 = f_0; } } }
fn state_NodeId_1() { let _: s::state::NodeId = <s::state::NodeId>::MAX; }
fn state_NodeId_2() where s::state::NodeId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

const _: usize = s::state::OPERATIONS_MAX;

fn state_Operation_0(value: &s::state::Operation) { match value { s::state::Operation { sequence: f_sequence, id: f_id, command_crc: f_command_crc, index: f_index, outcome: f_outcome, work: f_work } => { let _: &u64 = f_sequence; let _: &s::state::OperationId = f_id; let _: &u32 = f_command_crc; let _: &u64 = f_index; let _: &s::state::Outcome = f_outcome; let _: &Option<s::state::Work> = f_work; } } }
fn state_Operation_1() where s::state::Operation: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_OperationId_0(value: &s::state::OperationId) { match value { s::state::OperationId { 0: f_0 } => { let _: &uuid::Uuid = f_0; } } }
fn state_OperationId_1() { let _: s::state::OperationId = <s::state::OperationId>::random(); }
fn state_OperationId_2() where s::state::OperationId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn state_Outcome_0(value: &s::state::Outcome) { match value {
    s::state::Outcome::Done { 0: f_0 } => { let _: &s::state::Done = f_0; }
    s::state::Outcome::Refused { 0: f_0 } => { let _: &s::state::Refusal = f_0; }
} }
fn state_Outcome_1() where s::state::Outcome: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: u64 = s::state::PARTITIONS_MAX;

fn state_Partition_0(value: &s::state::Partition) { match value { s::state::Partition { descriptor: f_descriptor, epoch: f_epoch, incarnation: f_incarnation, version: f_version, history: f_history, is_settled: f_is_settled, start: f_start, deposed: f_deposed, wanted: f_wanted, must_ask: f_must_ask, preferred: f_preferred, joining: f_joining } => { let _: &s::state::Descriptor = f_descriptor; let _: &s::state::Epoch = f_epoch; let _: &u64 = f_incarnation; let _: &u64 = f_version; let _: &std::collections::VecDeque<s::state::Election> = f_history; let _: &bool = f_is_settled; let _: &Option<s::state::LogPoint> = f_start; let _: &Option<s::state::Deposed> = f_deposed; let _: &Option<s::state::NodeId> = f_wanted; let _: &Option<u32> = f_must_ask; let _: &Option<s::state::NodeId> = f_preferred; let _: &Option<s::state::ReplicaSet> = f_joining; } } }
fn state_Partition_1(a0: &s::state::Partition) { let _: Option<s::state::NodeId> = <s::state::Partition>::owner(a0); }
fn state_Partition_2(a0: &s::state::Partition) { let _: Option<s::state::NodeId> = <s::state::Partition>::preferred_owner(a0); }
fn state_Partition_3(a0: &s::state::Partition) { let _: usize = <s::state::Partition>::replicas_to_elect(a0); }
fn state_Partition_4(a0: &s::state::Partition) { let _: bool = <s::state::Partition>::is_away(a0); }
fn state_Partition_5(a0: &s::state::Partition) { let _: Vec<s::state::ReplicaSet> = <s::state::Partition>::open_sets(a0); }
fn state_Partition_6(a0: &s::state::Partition, a1: impl std::ops::Fn(s::state::NodeId) -> bool, a2: bool) { let _: bool = <s::state::Partition>::can_go_on(a0, a1, a2); }
fn state_Partition_7(a0: &s::state::Partition) { let _: Option<s::state::Deposed> = <s::state::Partition>::awaited_lease(a0); }
fn state_Partition_8(a0: &s::state::Partition) { let _: Vec<s::state::NodeId> = <s::state::Partition>::holders(a0); }
fn state_Partition_9(a0: &s::state::Partition, a1: s::state::NodeId) { let _: bool = <s::state::Partition>::has_replica(a0, a1); }
fn state_Partition_10() where s::state::Partition: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_PartitionId_0(value: &s::state::PartitionId) { match value { s::state::PartitionId { stream: f_stream, index: f_index } => { let _: &uuid::Uuid = f_stream; let _: &u32 = f_index; } } }
fn state_PartitionId_1() where s::state::PartitionId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn state_Policy_0(value: &s::state::Policy) { match value {
    s::state::Policy::FailClosed {  } => { }
    s::state::Policy::ServeSettled {  } => { }
    s::state::Policy::SelfElect {  } => { }
} }
fn state_Policy_1() where s::state::Policy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Progress_0(value: &s::state::Progress) { match value { s::state::Progress { stage: f_stage, left: f_left, all: f_all } => { let _: &s::state::Stage = f_stage; let _: &u32 = f_left; let _: &u32 = f_all; } } }
fn state_Progress_1() where s::state::Progress: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Proposal_0(value: &s::state::Proposal) { match value { s::state::Proposal { operation: f_operation, command: f_command } => { let _: &s::state::OperationId = f_operation; let _: &s::state::Command = f_command; } } }
fn state_Proposal_1(a0: &s::state::Proposal) { let _: bool = <s::state::Proposal>::repeats_safely(a0); }
fn state_Proposal_2() where s::state::Proposal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_QueueConfig_0(value: &s::state::QueueConfig) { match value { s::state::QueueConfig { visibility_ms: f_visibility_ms, max_deliveries: f_max_deliveries, retry_backoff_ms: f_retry_backoff_ms, dead_letter: f_dead_letter, .. } => { let _: &u64 = f_visibility_ms; let _: &u32 = f_max_deliveries; let _: &u64 = f_retry_backoff_ms; let _: &Option<String> = f_dead_letter; } } }
fn state_QueueConfig_1() where s::state::QueueConfig: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: u8 = s::state::REPLICAS_MAX;

fn state_Reason_0(value: &s::state::Reason) { match value {
    s::state::Reason::Created {  } => { }
    s::state::Reason::NewIncarnation {  } => { }
    s::state::Reason::OwnerGone {  } => { }
    s::state::Reason::Requested {  } => { }
    s::state::Reason::SelfElected {  } => { }
    s::state::Reason::OwnerFailed {  } => { }
    s::state::Reason::Drained {  } => { }
    s::state::Reason::ReplicasChanged {  } => { }
    s::state::Reason::LossAccepted {  } => { }
    s::state::Reason::MetadataRecovered {  } => { }
    s::state::Reason::Returned {  } => { }
} }
fn state_Reason_1() where s::state::Reason: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_RecordOwner_0(value: &s::state::RecordOwner) { match value { s::state::RecordOwner { partition: f_partition, expected_epoch: f_expected_epoch, epoch: f_epoch, incarnation: f_incarnation, evidence: f_evidence } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::Epoch = f_expected_epoch; let _: &s::state::Epoch = f_epoch; let _: &u64 = f_incarnation; let _: &String = f_evidence; } } }
fn state_RecordOwner_1() where s::state::RecordOwner: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Recovery_0(value: &s::state::Recovery) { match value { s::state::Recovery { lineage: f_lineage, index: f_index, voter: f_voter, refused: f_refused, plan: f_plan } => { let _: &u64 = f_lineage; let _: &u64 = f_index; let _: &String = f_voter; let _: &Vec<String> = f_refused; let _: &String = f_plan; } } }
fn state_Recovery_1() where s::state::Recovery: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Refusal_0(value: &s::state::Refusal) { match value {
    s::state::Refusal::NoMajority {  } => { }
    s::state::Refusal::NoLeader {  } => { }
    s::state::Refusal::Busy {  } => { }
    s::state::Refusal::TooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &u64 = f_bytes; let _: &u64 = f_bytes_max; }
    s::state::Refusal::Stopping {  } => { }
    s::state::Refusal::AlreadyFormed {  } => { }
    s::state::Refusal::BadName { name: f_name, rule: f_rule } => { let _: &String = f_name; let _: &String = f_rule; }
    s::state::Refusal::BadAddress { address: f_address } => { let _: &String = f_address; }
    s::state::Refusal::StreamExists { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::StreamNotFound { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::PartitionNotFound { partition: f_partition } => { let _: &String = f_partition; }
    s::state::Refusal::NodeNotFound { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::QueueNotServed {  } => { }
    s::state::Refusal::ReplicasNotServed { replicas: f_replicas } => { let _: &u8 = f_replicas; }
    s::state::Refusal::BadAckQuorum { ack_quorum: f_ack_quorum, replicas: f_replicas } => { let _: &u8 = f_ack_quorum; let _: &u8 = f_replicas; }
    s::state::Refusal::SelfElectNotAllowed { replicas: f_replicas, ack_quorum: f_ack_quorum } => { let _: &u8 = f_replicas; let _: &u8 = f_ack_quorum; }
    s::state::Refusal::BadPartitionCount { partitions: f_partitions, partitions_max: f_partitions_max } => { let _: &u32 = f_partitions; let _: &u32 = f_partitions_max; }
    s::state::Refusal::TooFewNodes { needed: f_needed, live: f_live } => { let _: &u32 = f_needed; let _: &u32 = f_live; }
    s::state::Refusal::StaleIncarnation { given: f_given, found: f_found } => { let _: &u64 = f_given; let _: &u64 = f_found; }
    s::state::Refusal::OtherStorage { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::EpochMismatch { expected: f_expected, found: f_found } => { let _: &s::state::Epoch = f_expected; let _: &s::state::Epoch = f_found; }
    s::state::Refusal::VersionMismatch { expected: f_expected, found: f_found } => { let _: &u64 = f_expected; let _: &u64 = f_found; }
    s::state::Refusal::TermsExhausted {  } => { }
    s::state::Refusal::LimitReached { limit: f_limit, value: f_value } => { let _: &String = f_limit; let _: &u64 = f_value; }
    s::state::Refusal::BadConfig { key: f_key, value: f_value } => { let _: &String = f_key; let _: &String = f_value; }
    s::state::Refusal::OperationReused {  } => { }
    s::state::Refusal::NewerVersion { found: f_found, supported: f_supported } => { let _: &u8 = f_found; let _: &u8 = f_supported; }
    s::state::Refusal::NotAReplica { node: f_node } => { let _: &String = f_node; }
    s::state::Refusal::ChangeUnderWay {  } => { }
    s::state::Refusal::BadReplicas { replicas: f_replicas, least: f_least, most: f_most } => { let _: &u32 = f_replicas; let _: &u32 = f_least; let _: &u32 = f_most; }
    s::state::Refusal::NodeRetired { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::NodeInUse { name: f_name, replicas: f_replicas } => { let _: &String = f_name; let _: &u32 = f_replicas; }
    s::state::Refusal::OnlyGrows { partitions: f_partitions, found: f_found } => { let _: &u32 = f_partitions; let _: &u32 = f_found; }
    s::state::Refusal::OutOfBounds { setting: f_setting, value: f_value, min: f_min, max: f_max } => { let _: &String = f_setting; let _: &u64 = f_value; let _: &u64 = f_min; let _: &u64 = f_max; }
    s::state::Refusal::VoterNotFound { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::VoterExists { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::VoterUnreachable { name: f_name, why: f_why } => { let _: &String = f_name; let _: &String = f_why; }
    s::state::Refusal::VoterNotWaiting { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::VoterChangeRunning {  } => { }
    s::state::Refusal::EndangersMajority { name: f_name, left: f_left, needed: f_needed } => { let _: &String = f_name; let _: &usize = f_left; let _: &usize = f_needed; }
    s::state::Refusal::LeavesNoMargin { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::StopsPartitions { name: f_name, partitions: f_partitions, first: f_first } => { let _: &String = f_name; let _: &u64 = f_partitions; let _: &String = f_first; }
    s::state::Refusal::CannotKnow { what: f_what } => { let _: &String = f_what; }
    s::state::Refusal::KeptOut { why: f_why } => { let _: &String = f_why; }
    s::state::Refusal::NodeAdmitted { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::NothingLost { partition: f_partition } => { let _: &String = f_partition; }
    s::state::Refusal::DirectoryBehind { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::NodeRunning { name: f_name, address: f_address } => { let _: &String = f_name; let _: &String = f_address; }
    s::state::Refusal::BadQueue { rule: f_rule } => { let _: &String = f_rule; }
    s::state::Refusal::DeadLetterMissing { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::VotersTooOld {  } => { }
    s::state::Refusal::UserExists { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::UserNotFound { name: f_name } => { let _: &String = f_name; }
    s::state::Refusal::BadUser { rule: f_rule } => { let _: &String = f_rule; }
    _ => {}
} }
fn state_Refusal_1(a0: &s::state::Refusal) { let _: &'static str = <s::state::Refusal>::code(a0); }
fn state_Refusal_2() where s::state::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn state_RegisterNode_0(value: &s::state::RegisterNode) { match value { s::state::RegisterNode { name: f_name, rack: f_rack, incarnation: f_incarnation, storage: f_storage, data_address: f_data_address, admin_address: f_admin_address, known_as: f_known_as } => { let _: &String = f_name; let _: &String = f_rack; let _: &u64 = f_incarnation; let _: &s::state::StorageId = f_storage; let _: &String = f_data_address; let _: &String = f_admin_address; let _: &Option<s::state::NodeId> = f_known_as; } } }
fn state_RegisterNode_1() where s::state::RegisterNode: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_ReplicaSet_0(value: s::state::ReplicaSet) { let _: (Vec<(s::state::NodeId, s::state::StorageId)>, u8) = value; }

const _: &[s::state::Setting] = s::state::SETTINGS;

const _: u8 = s::state::STATE_VERSION;

const _: u64 = s::state::STREAMS_MAX;

const _: u32 = s::state::STREAM_PARTITIONS_MAX;

fn state_Setting_0(value: &s::state::Setting) { match value { s::state::Setting { key: f_key, help: f_help, default: f_default, rule: f_rule, .. } => { let _: &&'static str = f_key; let _: &&'static str = f_help; let _: &&'static str = f_default; let _: &&'static str = f_rule; } } }
fn state_Setting_1() where s::state::Setting: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

fn state_Stage_0(value: &s::state::Stage) { match value {
    s::state::Stage::UnderWay {  } => { }
    s::state::Stage::Finished {  } => { }
    s::state::Stage::Replaced {  } => { }
} }
fn state_Stage_1() where s::state::Stage: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Stamp_0(value: &s::state::Stamp) { match value { s::state::Stamp { .. } => { } } }
fn state_Stamp_1(a0: s::state::Stamp, a1: s::state::Stamp) { let _: bool = <s::state::Stamp>::is_same_start(a0, a1); }
fn state_Stamp_2() where s::state::Stamp: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_StorageId_0(value: &s::state::StorageId) { match value { s::state::StorageId { 0: f_0 } => { let _: &uuid::Uuid = f_0; } } }
fn state_StorageId_1() where s::state::StorageId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash {}

fn state_Stream_0(value: &s::state::Stream) { match value { s::state::Stream { uuid: f_uuid, name: f_name, kind: f_kind, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, settings: f_settings, version: f_version, created_index: f_created_index, partitions: f_partitions } => { let _: &uuid::Uuid = f_uuid; let _: &String = f_name; let _: &s::state::StreamKind = f_kind; let _: &u8 = f_replicas; let _: &u8 = f_ack_quorum; let _: &s::state::Policy = f_policy; let _: &s::state::StreamSettings = f_settings; let _: &u64 = f_version; let _: &u64 = f_created_index; let _: &Vec<std::sync::Arc<s::state::Partition>> = f_partitions; } } }
fn state_Stream_1() where s::admin::StreamEntry: for<'a> From<&'a s::state::Stream> {}
fn state_Stream_2() where s::state::Stream: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_StreamKind_0(value: &s::state::StreamKind) { match value {
    s::state::StreamKind::Log {  } => { }
    s::state::StreamKind::Queue {  } => { }
} }
fn state_StreamKind_1() where s::state::StreamKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_StreamSettings_0(value: &s::state::StreamSettings) { match value { s::state::StreamSettings { segment_bytes: f_segment_bytes, retention_bytes: f_retention_bytes, retention_ms: f_retention_ms } => { let _: &u64 = f_segment_bytes; let _: &u64 = f_retention_bytes; let _: &u64 = f_retention_ms; } } }
fn state_StreamSettings_1() where s::state::StreamSettings: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: u64 = s::state::TOMBSTONES_MAX;

fn state_UserCommand_0(value: &s::state::UserCommand) { match value { s::state::UserCommand { .. } => { } } }
fn state_UserCommand_1() where s::state::UserCommand: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: u64 = s::state::VOTERS_MAX;

fn state_View_0(value: &s::state::View) { match value { s::state::View { index: f_index, lineage: f_lineage, cluster: f_cluster, .. } => { let _: &u64 = f_index; let _: &u64 = f_lineage; let _: &Option<uuid::Uuid> = f_cluster; } } }
fn state_View_1(a0: &s::state::View) { let _: _ = <s::state::View>::recoveries(a0); }
fn state_View_2(a0: &mut s::state::View, a1: u64, a2: &[s::state::Proposal]) { let _: Vec<s::state::Outcome> = <s::state::View>::apply(a0, a1, a2); }
fn state_View_3(a0: &mut s::state::View, a1: u64, a2: &s::state::DirectoryCommand) { let _: s::state::Outcome = <s::state::View>::apply_directory(a0, a1, a2); }
fn state_View_4(a0: &s::state::View, a1: &s::state::Command) { let _: s::state::Outcome = <s::state::View>::dry_run(a0, a1); }
fn state_View_5(a0: &s::state::View, a1: s::state::NodeId, a2: s::state::PartitionId) { let _: bool = <s::state::View>::serves(a0, a1, a2); }
fn state_View_6(a0: &s::state::View, a1: s::state::NodeId, a2: s::state::PartitionId) { let _: Option<s::state::CopyFault> = <s::state::View>::copy_fault(a0, a1, a2); }
fn state_View_7(a0: &s::state::View, a1: &s::state::Node) { let _: Vec<s::state::Kept> = <s::state::View>::kept_by(a0, a1); }
fn state_View_8(a0: &s::state::View) { let _: s::state::FailedCopies = <s::state::View>::name_failed_copies(a0); }
fn state_View_9(a0: &s::state::View) { let _: _ = <s::state::View>::failed_copies(a0); }
fn state_View_10(a0: &s::state::View) { let _: Vec<u8> = <s::state::View>::encode(a0); }
fn state_View_11(a0: &[u8]) { let _: Result<s::state::View, s::state::DecodeError> = <s::state::View>::decode(a0); }
fn state_View_12(a0: &s::state::View, a1: &str) { let _: Option<s::state::StorageId> = <s::state::View>::voter_storage(a0, a1); }
fn state_View_13(a0: &s::state::View) { let _: _ = <s::state::View>::nodes(a0); }
fn state_View_14(a0: &s::state::View, a1: s::state::NodeId) { let _: Option<&s::state::Node> = <s::state::View>::node(a0, a1); }
fn state_View_15(a0: &s::state::View, a1: s::state::NodeId) { let _: String = <s::state::View>::node_name(a0, a1); }
fn state_View_16(a0: &s::state::View, a1: &str) { let _: Option<&s::state::Node> = <s::state::View>::node_by_name(a0, a1); }
fn state_View_17(a0: &s::state::View) { let _: _ = <s::state::View>::streams(a0); }
fn state_View_18(a0: &s::state::View, a1: uuid::Uuid) { let _: Option<&s::state::Stream> = <s::state::View>::stream(a0, a1); }
fn state_View_19(a0: &s::state::View, a1: &str) { let _: Option<&s::state::Stream> = <s::state::View>::stream_by_name(a0, a1); }
fn state_View_20(a0: &s::state::View, a1: s::state::PartitionId) { let _: Option<&s::state::Partition> = <s::state::View>::partition(a0, a1); }
fn state_View_21(a0: &s::state::View) { let _: _ = <s::state::View>::partitions(a0); }
fn state_View_22(a0: &s::state::View, a1: s::state::NodeId) { let _: Vec<s::state::GrantView> = <s::state::View>::grants_for(a0, a1); }
fn state_View_23(a0: &s::state::View, a1: s::state::NodeId) { let _: _ = <s::state::View>::owned(a0, a1); }
fn state_View_24(a0: &s::state::View) { let _: _ = <s::state::View>::electing(a0); }
fn state_View_25(a0: &s::state::View) { let _: _ = <s::state::View>::away(a0); }
fn state_View_26(a0: &s::state::View, a1: s::state::PartitionId) { let _: bool = <s::state::View>::is_away(a0, a1); }
fn state_View_27(a0: &s::state::View) { let _: Option<std::time::Duration> = <s::state::View>::owners_return_after(a0); }
fn state_View_28(a0: &s::state::View) { let _: bool = <s::state::View>::is_replicated(a0); }
fn state_View_29(a0: &s::state::View) { let _: u64 = <s::state::View>::nodes_index(a0); }
fn state_View_30(a0: &s::state::View, a1: s::state::NodeId) { let _: u32 = <s::state::View>::replica_count(a0, a1); }
fn state_View_31(a0: &s::state::View, a1: s::state::NodeId) { let _: usize = <s::state::View>::owned_count(a0, a1); }
fn state_View_32(a0: &s::state::View) { let _: u64 = <s::state::View>::partition_count(a0); }
fn state_View_33(a0: &s::state::View, a1: s::state::PartitionId) { let _: Option<s::state::GrantView> = <s::state::View>::grant(a0, a1); }
fn state_View_34(a0: &s::state::View, a1: s::state::PartitionId) { let _: Option<s::state::GrantView> = <s::state::View>::term(a0, a1); }
fn state_View_35(a0: &s::state::View, a1: uuid::Uuid) { let _: Option<u64> = <s::state::View>::tombstone(a0, a1); }
fn state_View_36(a0: &s::state::View) { let _: _ = <s::state::View>::config(a0); }
fn state_View_37(a0: &s::state::View, a1: s::state::OperationId) { let _: Option<&s::state::Operation> = <s::state::View>::operation(a0, a1); }
fn state_View_38(a0: &s::state::View, a1: &s::state::Operation) { let _: Option<s::state::Progress> = <s::state::View>::progress(a0, a1); }
fn state_View_39(a0: &s::state::View, a1: &s::state::Operation) { let _: Vec<s::state::Kept> = <s::state::View>::kept_in(a0, a1); }
fn state_View_40() where s::state::View: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Won_0(value: &s::state::Won) { match value { s::state::Won { partition: f_partition, epoch: f_epoch, incarnation: f_incarnation, start: f_start, evidence: f_evidence } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::Epoch = f_epoch; let _: &u64 = f_incarnation; let _: &Option<s::state::LogPoint> = f_start; let _: &String = f_evidence; } } }
fn state_Won_1() where s::state::Won: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn state_Work_0(value: &s::state::Work) { match value {
    s::state::Work::Leave { node: f_node, duty: f_duty, all: f_all } => { let _: &s::state::NodeId = f_node; let _: &s::state::Duty = f_duty; let _: &u32 = f_all; }
    s::state::Work::HandOver { partition: f_partition, to: f_to } => { let _: &s::state::PartitionId = f_partition; let _: &s::state::NodeId = f_to; }
    s::state::Work::Replace { partition: f_partition, replicas: f_replicas } => { let _: &s::state::PartitionId = f_partition; let _: &Vec<s::state::NodeId> = f_replicas; }
} }
fn state_Work_1() where s::state::Work: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_Consumers_0(value: &s::types::Consumers) { match value { s::types::Consumers { queues: f_queues, groups: f_groups, .. } => { let _: &Vec<s::types::QueueSummary> = f_queues; let _: &Vec<s::types::GroupSummary> = f_groups; } } }
fn types_Consumers_1() where s::types::Consumers: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_GroupSummary_0(value: &s::types::GroupSummary) { match value { s::types::GroupSummary { stream: f_stream, group: f_group, lag: f_lag, .. } => { let _: &String = f_stream; let _: &String = f_group; let _: &u64 = f_lag; } } }
fn types_GroupSummary_1() where s::types::GroupSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_HelloRefusal_0(value: &s::types::HelloRefusal) { match value {
    s::types::HelloRefusal::OtherCluster { yours: f_yours, mine: f_mine } => { let _: &u128 = f_yours; let _: &u128 = f_mine; }
    s::types::HelloRefusal::Name { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    s::types::HelloRefusal::Lane { asked: f_asked } => { let _: &s::wire::hello::Lane = f_asked; }
    s::types::HelloRefusal::Incarnation { incarnation: f_incarnation } => { let _: &u64 = f_incarnation; }
    s::types::HelloRefusal::NotReady {  } => { }
    s::types::HelloRefusal::TooMany { connections: f_connections } => { let _: &usize = f_connections; }
    s::types::HelloRefusal::Version { yours: f_yours, mine: f_mine } => { let _: &u8 = f_yours; let _: &u8 = f_mine; }
    s::types::HelloRefusal::OtherPort { reached: f_reached, wanted: f_wanted } => { let _: &s::wire::port::Port = f_reached; let _: &s::wire::port::Port = f_wanted; }
    s::types::HelloRefusal::Unauthenticated { reason: f_reason } => { let _: &String = f_reason; }
    _ => {}
} }
fn types_HelloRefusal_1() where s::wire::hello::HelloRefusal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn types_Lane_0(value: &s::types::Lane) { match value {
    s::types::Lane::Control {  } => { }
    s::types::Lane::Lease {  } => { }
    s::types::Lane::Lookup {  } => { }
    s::types::Lane::Data {  } => { }
} }
fn types_Lane_1() where s::wire::hello::Lane: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_MetadataPoint_0(value: &s::types::MetadataPoint) { match value { s::types::MetadataPoint { lineage: f_lineage, index: f_index } => { let _: &u64 = f_lineage; let _: &u64 = f_index; } } }
fn types_MetadataPoint_1() where s::wire::session::MetadataPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash {}

fn types_Port_0(value: &s::types::Port) { match value {
    s::types::Port::Voter {  } => { }
    s::types::Port::Data {  } => { }
    s::types::Port::Admin {  } => { }
} }
fn types_Port_1() where s::wire::port::Port: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display {}

fn types_QueueSummary_0(value: &s::types::QueueSummary) { match value { s::types::QueueSummary { name: f_name, partitions_counted: f_partitions_counted, counts: f_counts, .. } => { let _: &String = f_name; let _: &u32 = f_partitions_counted; let _: &s::client::QueueCounts = f_counts; } } }
fn types_QueueSummary_1() where s::types::QueueSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn types_WireError_0(value: &s::types::WireError) { match value {
    s::types::WireError::Empty {  } => { }
    s::types::WireError::Version { found: f_found, supported: f_supported } => { let _: &u8 = f_found; let _: &u8 = f_supported; }
    s::types::WireError::Malformed { 0: f_0 } => { let _: &postcard::Error = f_0; }
    s::types::WireError::Trailing { bytes: f_bytes } => { let _: &usize = f_bytes; }
    s::types::WireError::TooLarge { what: f_what, found: f_found, limit: f_limit } => { let _: &&'static str = f_what; let _: &u64 = f_found; let _: &u64 = f_limit; }
    s::types::WireError::Http {  } => { }
    s::types::WireError::Payload { bytes: f_bytes, records: f_records } => { let _: &usize = f_bytes; let _: &u32 = f_records; }
    s::types::WireError::Checksum { found: f_found, expected: f_expected } => { let _: &u32 = f_found; let _: &u32 = f_expected; }
    s::types::WireError::Batch { 0: f_0 } => { let _: &e::format::BatchError = f_0; }
    s::types::WireError::Closed {  } => { }
    s::types::WireError::Unexpected { expected: f_expected } => { let _: &&'static str = f_expected; }
    s::types::WireError::TimedOut { waited_ms: f_waited_ms } => { let _: &u64 = f_waited_ms; }
    s::types::WireError::Io { 0: f_0 } => { let _: &std::io::Error = f_0; }
    _ => {}
} }
fn types_WireError_1() where s::client::ClientError: From<s::wire::WireError> {}
fn types_WireError_2() where s::wire::WireError: From<e::format::BatchError> + From<postcard::Error> + From<std::io::Error> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

const _: u8 = s::wire::WIRE_VERSION;

fn wire_data_AppendRequest_0(value: &s::wire::data::AppendRequest) { match value { s::wire::data::AppendRequest { partition: f_partition, records: f_records, payload_crc: f_payload_crc, durability: f_durability, expected_offset: f_expected_offset, client_time_us: f_client_time_us, producer: f_producer, is_first_try: f_is_first_try } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u32 = f_records; let _: &u32 = f_payload_crc; let _: &s::wire::data::Durability = f_durability; let _: &Option<u64> = f_expected_offset; let _: &u64 = f_client_time_us; let _: &Option<s::wire::data::Producer> = f_producer; let _: &bool = f_is_first_try; } } }
fn wire_data_AppendRequest_1() where s::wire::data::AppendRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::wire::data::HEAD_BYTES_MAX;

fn wire_data_ReadAnswer_0(value: &s::wire::data::ReadAnswer) { match value { s::wire::data::ReadAnswer { batches: f_batches, next_offset: f_next_offset, watermarks: f_watermarks, metadata_age_ms: f_metadata_age_ms } => { let _: &Vec<s::wire::data::BatchHead> = f_batches; let _: &u64 = f_next_offset; let _: &s::wire::data::Watermarks = f_watermarks; let _: &u64 = f_metadata_age_ms; } } }
fn wire_data_ReadAnswer_1() where s::wire::data::ReadAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_data_ReadRequest_0(value: &s::wire::data::ReadRequest) { match value { s::wire::data::ReadRequest { partition: f_partition, from: f_from, bytes_max: f_bytes_max, wait_ms: f_wait_ms } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u64 = f_from; let _: &u32 = f_bytes_max; let _: &u32 = f_wait_ms; } } }
fn wire_data_ReadRequest_1() where s::wire::data::ReadRequest: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_data_Request_0(value: &s::wire::data::Request) { match value {
    s::wire::data::Request::Hello { 0: f_0 } => { let _: &s::wire::hello::Hello = f_0; }
    s::wire::data::Request::Append { 0: f_0 } => { let _: &s::wire::data::AppendRequest = f_0; }
    s::wire::data::Request::Read { 0: f_0 } => { let _: &s::wire::data::ReadRequest = f_0; }
    s::wire::data::Request::Watermarks { 0: f_0 } => { let _: &s::wire::session::PartitionKey = f_0; }
    s::wire::data::Request::Owners { stream: f_stream } => { let _: &String = f_stream; }
} }
fn wire_data_Request_1() where s::wire::data::Request: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_data_Response_0(value: &s::wire::data::Response) { match value {
    s::wire::data::Response::Hello { 0: f_0 } => { let _: &s::wire::hello::HelloAnswer = f_0; }
    s::wire::data::Response::Appended { 0: f_0 } => { let _: &s::wire::data::Appended = f_0; }
    s::wire::data::Response::Read { 0: f_0 } => { let _: &s::wire::data::ReadAnswer = f_0; }
    s::wire::data::Response::Watermarks { 0: f_0 } => { let _: &s::wire::data::Watermarks = f_0; }
    s::wire::data::Response::Owners { 0: f_0 } => { let _: &s::wire::session::StreamOwners = f_0; }
    s::wire::data::Response::Failed { 0: f_0 } => { let _: &s::wire::data::DataError = f_0; }
} }
fn wire_data_Response_1() where s::wire::data::Response: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_data_head_0<T: serde::Serialize>(a0: u64, a1: &T) { let _: bytes::Bytes = s::wire::data::head::<T>(a0, a1); }

fn wire_data_split_0<T: serde::de::DeserializeOwned>(a0: bytes::Bytes) { let _: Result<(u64, T, bytes::Bytes), s::wire::WireError> = s::wire::data::split::<T>(a0); }

fn wire_decode_0<T: serde::de::DeserializeOwned>(a0: &[u8]) { let _: Result<T, s::wire::WireError> = s::wire::decode::<T>(a0); }

fn wire_encode_0<T: serde::Serialize>(a0: &T) { let _: Vec<u8> = s::wire::encode::<T>(a0); }

const _: usize = s::wire::frame::DATA_FRAME_BYTES_MAX;

const _: usize = s::wire::frame::HELLO_BYTES_MAX;

const _: usize = s::wire::frame::MESSAGE_BYTES_MAX;

const _: usize = s::wire::frame::RENEWAL_BYTES_MAX;

async fn wire_frame_read_frame_0<R: tokio::io::AsyncRead + Unpin>(a0: &mut R, a1: usize) { let _: Result<Option<bytes::Bytes>, s::wire::WireError> = s::wire::frame::read_frame::<R>(a0, a1).await; }

async fn wire_frame_receive_0<T: serde::de::DeserializeOwned, R: tokio::io::AsyncRead + Unpin>(a0: &mut R, a1: usize) { let _: Result<T, s::wire::WireError> = s::wire::frame::receive::<T, R>(a0, a1).await; }

async fn wire_frame_send_0<T: serde::Serialize, W: tokio::io::AsyncWrite + Unpin>(a0: &mut W, a1: &T) { let _: Result<(), s::wire::WireError> = s::wire::frame::send::<T, W>(a0, a1).await; }

async fn wire_frame_within_0<T>(a0: std::time::Duration, a1: impl Future<Output = Result<T, s::wire::WireError>>) { let _: Result<T, s::wire::WireError> = s::wire::frame::within::<T>(a0, a1).await; }

async fn wire_frame_write_frame_0<W: tokio::io::AsyncWrite + Unpin>(a0: &mut W, a1: &[bytes::Bytes]) { let _: Result<(), s::wire::WireError> = s::wire::frame::write_frame::<W>(a0, a1).await; }

fn wire_hello_Hello_0(value: &s::wire::hello::Hello) { match value { s::wire::hello::Hello { lane: f_lane, cluster: f_cluster, name: f_name, node: f_node, incarnation: f_incarnation } => { let _: &s::wire::hello::Lane = f_lane; let _: &Option<u128> = f_cluster; let _: &String = f_name; let _: &Option<u32> = f_node; let _: &u64 = f_incarnation; } } }
fn wire_hello_Hello_1(a0: &str, a1: Option<u128>) { let _: s::wire::hello::Hello = <s::wire::hello::Hello>::of_client(a0, a1); }
fn wire_hello_Hello_2(a0: &s::wire::hello::Hello, a1: u128, a2: &[s::wire::hello::Lane]) { let _: Result<(), s::wire::hello::HelloRefusal> = <s::wire::hello::Hello>::check(a0, a1, a2); }
fn wire_hello_Hello_3() where s::wire::hello::Hello: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_hello_HelloAnswer_0(value: &s::wire::hello::HelloAnswer) { match value {
    s::wire::hello::HelloAnswer::Welcome { 0: f_0 } => { let _: &s::wire::hello::Welcome = f_0; }
    s::wire::hello::HelloAnswer::Refused { 0: f_0 } => { let _: &s::wire::hello::HelloRefusal = f_0; }
} }
fn wire_hello_HelloAnswer_1() where s::wire::hello::HelloAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::wire::hello::NAME_BYTES_MAX;

fn wire_hello_Welcome_0(value: &s::wire::hello::Welcome) { match value { s::wire::hello::Welcome { cluster: f_cluster, name: f_name, node: f_node, incarnation: f_incarnation, version: f_version } => { let _: &u128 = f_cluster; let _: &String = f_name; let _: &u32 = f_node; let _: &u64 = f_incarnation; let _: &u8 = f_version; } } }
fn wire_hello_Welcome_1(a0: u128, a1: &str) { let _: s::wire::hello::Welcome = <s::wire::hello::Welcome>::of_voter(a0, a1); }
fn wire_hello_Welcome_2() where s::wire::hello::Welcome: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::wire::records::PAYLOAD_BYTES_MAX;

const _: u32 = s::wire::records::RECORDS_PER_BATCH_MAX;

fn wire_session_CopiesReport_0(value: &s::wire::session::CopiesReport) { match value { s::wire::session::CopiesReport { partition: f_partition, epoch: f_epoch, following: f_following } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u64 = f_epoch; let _: &Vec<u32> = f_following; } } }
fn wire_session_CopiesReport_1() where s::wire::session::CopiesReport: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_FailedCopy_0(value: &s::wire::session::FailedCopy) { match value { s::wire::session::FailedCopy { partition: f_partition, fault: f_fault } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &s::state::CopyFault = f_fault; } } }
fn wire_session_FailedCopy_1() where s::wire::session::FailedCopy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_FromNode_0(value: &s::wire::session::FromNode) { match value {
    s::wire::session::FromNode::Register { 0: f_0 } => { let _: &s::wire::session::Registration = f_0; }
    s::wire::session::FromNode::Applied { 0: f_0 } => { let _: &s::wire::session::MetadataPoint = f_0; }
    s::wire::session::FromNode::Reports { 0: f_0 } => { let _: &Vec<s::wire::session::GrantReport> = f_0; }
    s::wire::session::FromNode::Promised { 0: f_0 } => { let _: &Vec<s::wire::session::PromiseReport> = f_0; }
    s::wire::session::FromNode::Holds { 0: f_0 } => { let _: &Vec<u128> = f_0; }
    s::wire::session::FromNode::Described { 0: f_0 } => { let _: &Vec<s::wire::session::TermReport> = f_0; }
    s::wire::session::FromNode::Copies { 0: f_0 } => { let _: &Vec<s::wire::session::CopiesReport> = f_0; }
    s::wire::session::FromNode::HasCopies { 0: f_0 } => { let _: &Vec<s::wire::session::PartitionKey> = f_0; }
    s::wire::session::FromNode::Failed { 0: f_0 } => { let _: &Vec<s::wire::session::FailedCopy> = f_0; }
} }
fn wire_session_FromNode_1() where s::wire::session::FromNode: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_FromVoter_0(value: &s::wire::session::FromVoter) { match value {
    s::wire::session::FromVoter::Registered { 0: f_0 } => { let _: &s::wire::session::Registered = f_0; }
    s::wire::session::FromVoter::NotLeading { 0: f_0 } => { let _: &s::wire::session::NotLeading = f_0; }
    s::wire::session::FromVoter::Refused { 0: f_0 } => { let _: &s::wire::session::RegistrationRefusal = f_0; }
    s::wire::session::FromVoter::Push { 0: f_0 } => { let _: &s::wire::session::Push = f_0; }
    s::wire::session::FromVoter::Promise { 0: f_0 } => { let _: &Vec<s::wire::session::GrantFrame> = f_0; }
    s::wire::session::FromVoter::Peers { 0: f_0 } => { let _: &Vec<s::wire::session::Peer> = f_0; }
    s::wire::session::FromVoter::Deleted { 0: f_0 } => { let _: &Vec<u128> = f_0; }
    s::wire::session::FromVoter::Describe { 0: f_0 } => { let _: &Vec<s::wire::session::PartitionKey> = f_0; }
    s::wire::session::FromVoter::Remove { 0: f_0 } => { let _: &Vec<s::wire::session::GrantFrame> = f_0; }
} }
fn wire_session_FromVoter_1() where s::wire::session::FromVoter: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

const _: usize = s::wire::session::GRANTS_PER_PUSH_MAX;

fn wire_session_GrantChange_0(value: &s::wire::session::GrantChange) { match value {
    s::wire::session::GrantChange::Full { 0: f_0 } => { let _: &Vec<s::wire::session::GrantFrame> = f_0; }
    s::wire::session::GrantChange::Delta { granted: f_granted, revoked: f_revoked } => { let _: &Vec<s::wire::session::GrantFrame> = f_granted; let _: &Vec<s::wire::session::Revocation> = f_revoked; }
} }
fn wire_session_GrantChange_1() where s::wire::session::GrantChange: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_GrantFrame_0(value: &s::wire::session::GrantFrame) { match value { s::wire::session::GrantFrame { partition: f_partition, stream_name: f_stream_name, epoch: f_epoch, replicas: f_replicas, ack_quorum: f_ack_quorum, policy: f_policy, loss_generation: f_loss_generation, seal_sets: f_seal_sets, successors: f_successors, retention: f_retention, start: f_start, joining: f_joining } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &String = f_stream_name; let _: &u64 = f_epoch; let _: &Vec<s::wire::session::Replica> = f_replicas; let _: &u8 = f_ack_quorum; let _: &s::wire::session::Policy = f_policy; let _: &u32 = f_loss_generation; let _: &Vec<s::wire::session::SealSet> = f_seal_sets; let _: &Vec<u32> = f_successors; let _: &s::wire::session::Retention = f_retention; let _: &Option<s::wire::session::LogPlace> = f_start; let _: &Vec<s::wire::session::Replica> = f_joining; } } }
fn wire_session_GrantFrame_1() where s::wire::session::GrantFrame: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_GrantReport_0(value: &s::wire::session::GrantReport) { match value { s::wire::session::GrantReport { partition: f_partition, epoch: f_epoch, outcome: f_outcome } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u64 = f_epoch; let _: &s::wire::session::GrantReportOutcome = f_outcome; } } }
fn wire_session_GrantReport_1() where s::wire::session::GrantReport: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_GrantReportOutcome_0(value: &s::wire::session::GrantReportOutcome) { match value {
    s::wire::session::GrantReportOutcome::Ready {  } => { }
    s::wire::session::GrantReportOutcome::Released {  } => { }
    s::wire::session::GrantReportOutcome::Fenced { promised: f_promised } => { let _: &u64 = f_promised; }
    s::wire::session::GrantReportOutcome::Failed { reason: f_reason } => { let _: &String = f_reason; }
    s::wire::session::GrantReportOutcome::Taken {  } => { }
    s::wire::session::GrantReportOutcome::DiskFull {  } => { }
    s::wire::session::GrantReportOutcome::CutOff {  } => { }
    s::wire::session::GrantReportOutcome::ReadyWith { self_elected: f_self_elected } => { let _: &Vec<u64> = f_self_elected; }
} }
fn wire_session_GrantReportOutcome_1() where s::wire::session::GrantReportOutcome: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Leader_0(value: &s::wire::session::Leader) { match value { s::wire::session::Leader { name: f_name, address: f_address } => { let _: &String = f_name; let _: &String = f_address; } } }
fn wire_session_Leader_1() where s::wire::session::Leader: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_LogPlace_0(value: &s::wire::session::LogPlace) { match value { s::wire::session::LogPlace { epoch: f_epoch, end: f_end } => { let _: &u64 = f_epoch; let _: &u64 = f_end; } } }
fn wire_session_LogPlace_1() where s::wire::session::LogPlace: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Lookup_0(value: &s::wire::session::Lookup) { match value {
    s::wire::session::Lookup::Stream { name: f_name } => { let _: &String = f_name; }
    s::wire::session::Lookup::Quorum {  } => { }
} }
fn wire_session_Lookup_1() where s::wire::session::Lookup: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_LookupAnswer_0(value: &s::wire::session::LookupAnswer) { match value {
    s::wire::session::LookupAnswer::Stream { 0: f_0 } => { let _: &s::wire::session::StreamOwners = f_0; }
    s::wire::session::LookupAnswer::UnknownStream { at: f_at } => { let _: &s::wire::session::MetadataPoint = f_at; }
    s::wire::session::LookupAnswer::Quorum { 0: f_0 } => { let _: &Box<s::role::QuorumStatus> = f_0; }
} }
fn wire_session_LookupAnswer_1() where s::wire::session::LookupAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_NotLeading_0(value: &s::wire::session::NotLeading) { match value { s::wire::session::NotLeading { leader: f_leader } => { let _: &Option<s::wire::session::Leader> = f_leader; } } }
fn wire_session_NotLeading_1() where s::wire::session::NotLeading: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_PartitionKey_0(value: &s::wire::session::PartitionKey) { match value { s::wire::session::PartitionKey { stream: f_stream, index: f_index } => { let _: &u128 = f_stream; let _: &u32 = f_index; } } }
fn wire_session_PartitionKey_1() where s::wire::session::PartitionKey: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash {}

fn wire_session_Peer_0(value: &s::wire::session::Peer) { match value { s::wire::session::Peer { node: f_node, address: f_address, name: f_name } => { let _: &u32 = f_node; let _: &String = f_address; let _: &String = f_name; } } }
fn wire_session_Peer_1() where s::wire::session::Peer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Policy_0(value: &s::wire::session::Policy) { match value {
    s::wire::session::Policy::FailClosed {  } => { }
    s::wire::session::Policy::ServeSettled {  } => { }
    s::wire::session::Policy::SelfElect {  } => { }
} }
fn wire_session_Policy_1() where s::wire::session::Policy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_PromiseOutcome_0(value: &s::wire::session::PromiseOutcome) { match value {
    s::wire::session::PromiseOutcome::Given { storage_id: f_storage_id, last: f_last } => { let _: &u128 = f_storage_id; let _: &s::wire::session::LogPlace = f_last; }
    s::wire::session::PromiseOutcome::Refused { promised: f_promised } => { let _: &u64 = f_promised; }
    s::wire::session::PromiseOutcome::Unable { reason: f_reason } => { let _: &String = f_reason; }
} }
fn wire_session_PromiseOutcome_1() where s::wire::session::PromiseOutcome: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_PromiseReport_0(value: &s::wire::session::PromiseReport) { match value { s::wire::session::PromiseReport { partition: f_partition, epoch: f_epoch, outcome: f_outcome } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u64 = f_epoch; let _: &s::wire::session::PromiseOutcome = f_outcome; } } }
fn wire_session_PromiseReport_1() where s::wire::session::PromiseReport: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Push_0(value: &s::wire::session::Push) { match value { s::wire::session::Push { at: f_at, change: f_change, more: f_more } => { let _: &s::wire::session::MetadataPoint = f_at; let _: &s::wire::session::GrantChange = f_change; let _: &bool = f_more; } } }
fn wire_session_Push_1() where s::wire::session::Push: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Registered_0(value: &s::wire::session::Registered) { match value { s::wire::session::Registered { node: f_node, cluster: f_cluster, at: f_at, lease_us: f_lease_us, renew_every_us: f_renew_every_us, lease_at: f_lease_at } => { let _: &u32 = f_node; let _: &u128 = f_cluster; let _: &s::wire::session::MetadataPoint = f_at; let _: &u64 = f_lease_us; let _: &u64 = f_renew_every_us; let _: &Option<s::wire::session::MetadataPoint> = f_lease_at; } } }
fn wire_session_Registered_1() where s::wire::session::Registered: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Registration_0(value: &s::wire::session::Registration) { match value { s::wire::session::Registration { name: f_name, incarnation: f_incarnation, storage_id: f_storage_id, data_address: f_data_address, admin_address: f_admin_address, rack: f_rack } => { let _: &String = f_name; let _: &u64 = f_incarnation; let _: &u128 = f_storage_id; let _: &String = f_data_address; let _: &String = f_admin_address; let _: &String = f_rack; } } }
fn wire_session_Registration_1() where s::wire::session::Registration: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_RegistrationRefusal_0(value: &s::wire::session::RegistrationRefusal) { match value {
    s::wire::session::RegistrationRefusal::Later { reason: f_reason, retry_after_ms: f_retry_after_ms } => { let _: &String = f_reason; let _: &u64 = f_retry_after_ms; }
    s::wire::session::RegistrationRefusal::Superseded { current: f_current } => { let _: &u64 = f_current; }
    s::wire::session::RegistrationRefusal::DeclaredGone {  } => { }
    s::wire::session::RegistrationRefusal::Never { reason: f_reason } => { let _: &String = f_reason; }
    _ => {}
} }
fn wire_session_RegistrationRefusal_1() where s::wire::session::RegistrationRefusal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn wire_session_Renewal_0(value: &s::wire::session::Renewal) { match value { s::wire::session::Renewal { sequence: f_sequence, applied: f_applied, shards: f_shards, load: f_load } => { let _: &u64 = f_sequence; let _: &s::wire::session::MetadataPoint = f_applied; let _: &Vec<s::wire::session::ShardProgress> = f_shards; let _: &s::role::NodeLoad = f_load; } } }
fn wire_session_Renewal_1() where s::wire::session::Renewal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_RenewalAnswer_0(value: &s::wire::session::RenewalAnswer) { match value { s::wire::session::RenewalAnswer { sequence: f_sequence, outcome: f_outcome } => { let _: &u64 = f_sequence; let _: &s::wire::session::RenewalOutcome = f_outcome; } } }
fn wire_session_RenewalAnswer_1() where s::wire::session::RenewalAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_RenewalOutcome_0(value: &s::wire::session::RenewalOutcome) { match value {
    s::wire::session::RenewalOutcome::Renewed { at: f_at, lease_us: f_lease_us } => { let _: &s::wire::session::MetadataPoint = f_at; let _: &u64 = f_lease_us; }
    s::wire::session::RenewalOutcome::NotLeading { 0: f_0 } => { let _: &s::wire::session::NotLeading = f_0; }
    s::wire::session::RenewalOutcome::NotRegistered {  } => { }
    s::wire::session::RenewalOutcome::DeclaredGone {  } => { }
    s::wire::session::RenewalOutcome::Later {  } => { }
} }
fn wire_session_RenewalOutcome_1() where s::wire::session::RenewalOutcome: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Replica_0(value: &s::wire::session::Replica) { match value { s::wire::session::Replica { node: f_node, storage_id: f_storage_id } => { let _: &u32 = f_node; let _: &u128 = f_storage_id; } } }
fn wire_session_Replica_1() where s::wire::session::Replica: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Retention_0(value: &s::wire::session::Retention) { match value { s::wire::session::Retention { bytes: f_bytes, age_ms: f_age_ms, segment_bytes: f_segment_bytes } => { let _: &Option<u64> = f_bytes; let _: &Option<u64> = f_age_ms; let _: &Option<u64> = f_segment_bytes; } } }
fn wire_session_Retention_1() where s::wire::session::Retention: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_Revocation_0(value: &s::wire::session::Revocation) { match value { s::wire::session::Revocation { partition: f_partition, epoch: f_epoch } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u64 = f_epoch; } } }
fn wire_session_Revocation_1() where s::wire::session::Revocation: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_SealSet_0(value: &s::wire::session::SealSet) { match value { s::wire::session::SealSet { replicas: f_replicas, ack_quorum: f_ack_quorum } => { let _: &Vec<s::wire::session::Replica> = f_replicas; let _: &u8 = f_ack_quorum; } } }
fn wire_session_SealSet_1() where s::wire::session::SealSet: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_ShardProgress_0(value: &s::wire::session::ShardProgress) { match value { s::wire::session::ShardProgress { turns: f_turns, oldest_io_us: f_oldest_io_us } => { let _: &u64 = f_turns; let _: &u64 = f_oldest_io_us; } } }
fn wire_session_ShardProgress_1() where s::wire::session::ShardProgress: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_TermFrame_0(value: &s::wire::session::TermFrame) { match value { s::wire::session::TermFrame { term: f_term, set: f_set, seal_sets: f_seal_sets, loss_generation: f_loss_generation } => { let _: &u32 = f_term; let _: &s::wire::session::SealSet = f_set; let _: &Vec<s::wire::session::SealSet> = f_seal_sets; let _: &u32 = f_loss_generation; } } }
fn wire_session_TermFrame_1() where s::wire::session::TermFrame: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}

fn wire_session_TermReport_0(value: &s::wire::session::TermReport) { match value { s::wire::session::TermReport { partition: f_partition, storage_id: f_storage_id, promised: f_promised, term: f_term } => { let _: &s::wire::session::PartitionKey = f_partition; let _: &u128 = f_storage_id; let _: &u64 = f_promised; let _: &Option<s::wire::session::TermFrame> = f_term; } } }
fn wire_session_TermReport_1() where s::wire::session::TermReport: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug {}
}
