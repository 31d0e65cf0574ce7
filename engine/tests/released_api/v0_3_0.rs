//! The released API of `palisade-engine`: this file compiles only while every documented path,
//! signature, field, variant and trait implementation of the release is there. Nothing in it runs.
//!
//! Written by `.ci/freeze/api`; do not edit. An error here means that a change breaks users.

#![allow(warnings, clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]

#[rustfmt::skip]
mod api {
use palisade_engine as e;

/// A user's own implementation of a trait.
#[derive(Clone, Debug)]
struct Own<S>(S);

use e::ARENA_BYTES_MIN as _;
use e::Append as _;
use e::AppendOptions as _;
use e::Appended as _;
use e::Appender as _;
use e::BATCHES_KEPT as _;
use e::BATCH_BYTES_MAX as _;
use e::Compression as _;
use e::Delivery as _;
use e::Durability as _;
use e::Encoding as _;
use e::Engine as _;
use e::EngineBuilder as _;
use e::EngineConfig as _;
use e::Epoch as _;
use e::EpochEnd as _;
use e::Freshness as _;
use e::FullRecords as _;
use e::HEADERS_BYTES_MAX as _;
use e::Headers as _;
use e::IoChoice as _;
use e::KEY_BYTES_MAX as _;
use e::LogBounds as _;
use e::MappedSegment as _;
use e::Offset as _;
use e::OwnershipEvent as _;
use e::OwnershipEvents as _;
use e::Partition as _;
use e::PartitionId as _;
use e::PartitionName as _;
use e::PartitionSettings as _;
use e::PartitionSpec as _;
use e::PayloadRecords as _;
use e::Producer as _;
use e::RECORDS_PER_BATCH_MAX as _;
use e::RECORD_PREFIX_BYTES as _;
use e::Read as _;
use e::ReadAnswer as _;
use e::Reader as _;
use e::Record as _;
use e::RecordBatch as _;
use e::RecordBatchBuilder as _;
use e::RecordLayout as _;
use e::RecordStream as _;
use e::Records as _;
use e::Reservation as _;
use e::RetentionLimits as _;
use e::SEGMENT_BYTES_MAX as _;
use e::SEGMENT_BYTES_MIN as _;
use e::SHARDS_MAX as _;
use e::Sequences as _;
use e::Setting as _;
use e::ShardIndex as _;
use e::ShardLimits as _;
use e::StoredBatch as _;
use e::StoredRecord as _;
use e::Subscription as _;
use e::Verification as _;
use e::Wait as _;
use e::WallTime as _;
use e::Watermarks as _;
use e::blocking as _;
use e::blocking::Appender as _;
use e::blocking::Engine as _;
use e::blocking::Partition as _;
use e::blocking::Records as _;
use e::blocking::wait as _;
use e::cluster as _;
use e::cluster::Coordinator as _;
use e::cluster::CopyStatus as _;
use e::cluster::Descriptor as _;
use e::cluster::Gate as _;
use e::cluster::GateEvent as _;
use e::cluster::GateEvents as _;
use e::cluster::GateStatus as _;
use e::cluster::Grant as _;
use e::cluster::GrantError as _;
use e::cluster::GrantOutcome as _;
use e::cluster::HeldTerm as _;
use e::cluster::Lease as _;
use e::cluster::LeaseState as _;
use e::cluster::LinkError as _;
use e::cluster::ListenError as _;
use e::cluster::LogPoint as _;
use e::cluster::Member as _;
use e::cluster::Policy as _;
use e::cluster::PromiseError as _;
use e::cluster::PromiseRequest as _;
use e::cluster::Promised as _;
use e::cluster::PushPoint as _;
use e::cluster::REPLICAS_MAX as _;
use e::cluster::Renewal as _;
use e::cluster::ReplicaPort as _;
use e::cluster::ReplicaSet as _;
use e::cluster::RetentionGate as _;
use e::cluster::SEAL_SETS_MAX as _;
use e::cluster::SelfElectError as _;
use e::cluster::UnknownLog as _;
use e::cluster::is_hello as _;
use e::cluster::seal as _;
use e::cluster::seal::Answer as _;
use e::cluster::seal::decide as _;
use e::cluster::seal::seal_quorum as _;
use e::compaction as _;
use e::compaction::Compaction as _;
use e::compaction::CompactionError as _;
use e::compaction::CompactionStatus as _;
use e::compaction::OpaqueFormat as _;
use e::compaction::RecordKey as _;
use e::compaction::TOMBSTONE_HEADER as _;
use e::error as _;
use e::error::AppendError as _;
use e::error::BatchError as _;
use e::error::ChangeError as _;
use e::error::CloseError as _;
use e::error::CreateError as _;
use e::error::DiskError as _;
use e::error::FormatError as _;
use e::error::NameError as _;
use e::error::OpenError as _;
use e::error::ReadError as _;
use e::error::SlotsError as _;
use e::error::SpawnError as _;
use e::error::Structure as _;
use e::error::UnknownReason as _;
use e::groups as _;
use e::groups::CommitOrder as _;
use e::groups::GroupError as _;
use e::groups::Groups as _;
use e::groups::Joined as _;
use e::groups::METADATA_BYTES_MAX as _;
use e::groups::Position as _;
use e::groups::StreamView as _;
use e::id as _;
use e::id::BLOCK_BYTES as _;
use e::id::BootId as _;
use e::id::Epoch as _;
use e::id::JournalId as _;
use e::id::NameError as _;
use e::id::NodeId as _;
use e::id::Offset as _;
use e::id::PartitionId as _;
use e::id::PartitionIndex as _;
use e::id::PartitionName as _;
use e::id::Position as _;
use e::id::SegmentId as _;
use e::id::StorageId as _;
use e::id::StreamId as _;
use e::id::StreamName as _;
use e::io as _;
use e::io::ByteStream as _;
use e::io::Environment as _;
use e::io::FailedSyncs as _;
use e::io::ShardMain as _;
use e::io::StartError as _;
use e::io::StorageFinding as _;
use e::io::SystemClock as _;
use e::io::ThreadOptions as _;
use e::io::arena as _;
use e::io::arena::Arena as _;
use e::io::arena::EXTENT_BYTES_MAX as _;
use e::io::arena::Extent as _;
use e::io::arena::SharedExtent as _;
use e::io::clock as _;
use e::io::clock::Clock as _;
use e::io::clock::ClockReading as _;
use e::io::clock::WallTime as _;
use e::io::disk as _;
use e::io::disk::DirectoryEntry as _;
use e::io::disk::DirectoryLook as _;
use e::io::disk::Disk as _;
use e::io::disk::DiskError as _;
use e::io::disk::DiskFile as _;
use e::io::disk::DiskOperation as _;
use e::io::disk::DiskSpace as _;
use e::io::disk::OpenMode as _;
use e::io::disk::WriteMode as _;
use e::io::probe_storage as _;
use e::io::runtime as _;
use e::io::runtime::LocalFuture as _;
use e::io::runtime::Runtime as _;
use e::io::runtime::Turn as _;
use e::io::tls as _;
use e::io::tls::MEMBER_UNIT as _;
use e::io::tls::MemberError as _;
use e::io::tls::PeerIdentity as _;
use e::io::tls::SecureConnection as _;
use e::io::tls::Tls as _;
use e::io::tls::TlsError as _;
use e::io::tls::TlsFiles as _;
use e::io::tls::TlsMode as _;
use e::io::transport as _;
use e::io::transport::Connection as _;
use e::io::transport::DetachedConnection as _;
use e::io::transport::FRAME_BYTES_MAX as _;
use e::io::transport::Listener as _;
use e::io::transport::SharedListener as _;
use e::io::transport::Transport as _;
use e::io::transport::TransportError as _;
use e::keyed as _;
use e::keyed::BATCH_BYTES_MAX as _;
use e::keyed::KEY_BYTES_MAX as _;
use e::keyed::KeyedState as _;
use e::keyed::STATE_BYTES_MAX as _;
use e::keyed::StateBatch as _;
use e::keyed::StateError as _;
use e::keyed::VALUE_BYTES_MAX as _;
use e::offline as _;
use e::offline::DirectoryContents as _;
use e::offline::DirectoryMode as _;
use e::offline::Fault as _;
use e::offline::FaultKind as _;
use e::offline::Identity as _;
use e::offline::KeptBatches as _;
use e::offline::KeptError as _;
use e::offline::KeptFile as _;
use e::offline::OfflineError as _;
use e::offline::OpenSegmentError as _;
use e::offline::PartitionContents as _;
use e::offline::PartitionReport as _;
use e::offline::ReadOutcome as _;
use e::offline::ScanError as _;
use e::offline::SegmentHeader as _;
use e::offline::SegmentReadError as _;
use e::offline::VerifyReport as _;
use e::offline::inspect as _;
use e::offline::kept_files as _;
use e::offline::read as _;
use e::offline::shard_count as _;
use e::offline::verify as _;
use e::queue as _;
use e::queue::BACKOFF_MAX as _;
use e::queue::DELAY_HEADER as _;
use e::queue::DELIVERIES_HEADER as _;
use e::queue::DeadLetters as _;
use e::queue::Delivery as _;
use e::queue::LOCK_MAX as _;
use e::queue::ORIGIN_HEADER as _;
use e::queue::ORIGIN_ID_HEADER as _;
use e::queue::Queue as _;
use e::queue::QueueError as _;
use e::queue::QueueSettings as _;
use e::queue::QueueStats as _;
use e::queue::REASON_HEADER as _;
use e::queue::RECEIVE_RECORDS_MAX as _;
use e::queue::RUNS_MAX as _;
use e::queue::Receipt as _;
use e::queue::Settlement as _;
use e::queue::delayed as _;
use e::queue::revived as _;
use e::shard_of as _;
use e::status as _;
use e::status::CloseReport as _;
use e::status::EngineMetrics as _;
use e::status::JournalFault as _;
use e::status::JournalFaultKind as _;
use e::status::LostRecords as _;
use e::status::OpenReport as _;
use e::status::PackMetrics as _;
use e::status::PartitionOpened as _;
use e::status::PartitionStatus as _;
use e::status::Recovery as _;
use e::status::ReplicaFault as _;
use e::status::ReplicaLag as _;
use e::status::SetAside as _;
use e::status::SetAsideReason as _;
use e::status::ShardMetrics as _;

const _: usize = e::ARENA_BYTES_MIN;

fn Append_0(value: &e::Append) { match value { e::Append { .. } => { } } }
fn Append_1(a0: e::Append) { let _: Result<e::Appended, e::error::AppendError> = <e::Append>::wait(a0); }
fn Append_2() where e::Append: Future + Send + Sync + Unpin + std::fmt::Debug {}

fn Appended_0(value: &e::Appended) { match value { e::Appended { base_offset: f_base_offset, records: f_records, epoch: f_epoch, append_time: f_append_time } => { let _: &e::Offset = f_base_offset; let _: &u32 = f_records; let _: &e::Epoch = f_epoch; let _: &e::WallTime = f_append_time; } } }
fn Appended_1() where e::Appended: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Appender_0(value: &e::Appender) { match value { e::Appender { .. } => { } } }
fn Appender_1(a0: e::Appender, a1: usize) { let _: e::Appender = <e::Appender>::window_bytes(a0, a1); }
async fn Appender_2(a0: &mut e::Appender, a1: e::RecordBatch, a2: e::AppendOptions) { let _: Result<e::Append, e::error::AppendError> = <e::Appender>::append(a0, a1, a2).await; }
async fn Appender_3(a0: &mut e::Appender, a1: e::RecordBatch, a2: e::AppendOptions) { let _: Result<(), e::error::AppendError> = <e::Appender>::send(a0, a1, a2).await; }
async fn Appender_4(a0: &mut e::Appender) { let _: Result<(), e::error::AppendError> = <e::Appender>::flush(a0).await; }
fn Appender_5() where e::Appender: Send + Sync + Unpin + std::fmt::Debug {}

fn Delivery_0(value: &e::Delivery) { match value { e::Delivery { token: f_token, result: f_result, .. } => { let _: &usize = f_token; let _: &Result<e::ReadAnswer, e::error::ReadError> = f_result; } } }
fn Delivery_1() where e::Delivery: Send + Sync + Unpin + std::fmt::Debug {}

fn Engine_0(value: &e::Engine) { match value { e::Engine { .. } => { } } }
fn Engine_1(a0: &std::path::Path, a1: e::id::StorageId, a2: e::id::StorageId) { let _: Result<(), e::error::OpenError> = <e::Engine>::change_storage_id(a0, a1, a2); }
async fn Engine_2(a0: &e::Engine, a1: e::PartitionSpec) { let _: Result<e::Partition, e::error::CreateError> = <e::Engine>::create_partition(a0, a1).await; }
async fn Engine_3(a0: &e::Engine, a1: &e::PartitionName) { let _: Result<e::Partition, e::error::CreateError> = <e::Engine>::open_partition(a0, a1).await; }
async fn Engine_4(a0: &e::Engine, a1: &e::PartitionName, a2: e::PartitionSettings) { let _: Result<e::Partition, e::error::CreateError> = <e::Engine>::open_partition_with(a0, a1, a2).await; }
async fn Engine_5(a0: &e::Engine, a1: e::PartitionId) { let _: Result<e::Partition, e::error::CreateError> = <e::Engine>::reopen_partition(a0, a1).await; }
async fn Engine_6(a0: &e::Engine, a1: e::PartitionId) { let _: Result<(), e::error::ChangeError> = <e::Engine>::delete_partition(a0, a1).await; }
fn Engine_7(a0: e::EngineConfig) { let _: Result<e::Engine, e::error::OpenError> = <e::Engine>::open(a0); }
fn Engine_8(a0: e::EngineConfig, a1: std::sync::Arc<dyn e::io::clock::Clock>) { let _: Result<e::Engine, e::error::OpenError> = <e::Engine>::open_with_clock(a0, a1); }
async fn Engine_9<D: e::io::disk::Disk, T: e::io::transport::Transport>(a0: Vec<e::io::Environment<D, T>>, a1: e::EngineConfig) { let _: Result<e::Engine, e::error::OpenError> = <e::Engine>::open_on::<D, T>(a0, a1).await; }
fn Engine_10(a0: &e::Engine) { let _: e::OwnershipEvents = <e::Engine>::ownership_events(a0); }
fn Engine_11(a0: &e::Engine) { let _: Vec<e::status::PackMetrics> = <e::Engine>::pack_metrics(a0); }
fn Engine_12(a0: &e::Engine) { let _: Vec<(e::PartitionId, e::status::ReplicaLag)> = <e::Engine>::lagging_replicas(a0); }
fn Engine_13(a0: &e::Engine) { let _: e::cluster::ReplicaPort = <e::Engine>::replica_port(a0); }
async fn Engine_14(a0: &e::Engine, a1: std::net::SocketAddr) { let _: Result<std::net::SocketAddr, e::cluster::ListenError> = <e::Engine>::listen_for_replicas(a0, a1).await; }
async fn Engine_15(a0: &e::Engine) { let _: Result<e::status::CloseReport, e::error::CloseError> = <e::Engine>::close(a0).await; }
fn Engine_16(a0: &e::Engine) { let _: Vec<e::id::StreamName> = <e::Engine>::streams(a0); }
fn Engine_17(a0: &e::Engine, a1: &str) { let _: Vec<e::Partition> = <e::Engine>::stream_partitions(a0, a1); }
async fn Engine_18(a0: &e::Engine, a1: &str) { let _: Result<usize, e::error::ChangeError> = <e::Engine>::delete_stream(a0, a1).await; }
fn Engine_19(a0: impl std::convert::Into<std::path::PathBuf>) { let _: e::EngineBuilder = <e::Engine>::builder(a0); }
fn Engine_20(a0: &e::Engine, a1: &e::PartitionId) { let _: Option<e::Partition> = <e::Engine>::partition(a0, a1); }
fn Engine_21(a0: &e::Engine, a1: &e::PartitionName) { let _: Option<e::Partition> = <e::Engine>::find(a0, a1); }
fn Engine_22(a0: &e::Engine) { let _: Vec<e::status::PartitionStatus> = <e::Engine>::partitions(a0); }
fn Engine_23(a0: &e::Engine, a1: &str) { let _: Vec<(e::PartitionId, e::Epoch)> = <e::Engine>::owned(a0, a1); }
fn Engine_24(a0: &e::Engine) { let _: Vec<e::PartitionId> = <e::Engine>::missing_copies(a0); }
fn Engine_25(a0: &e::Engine) { let _: Vec<(e::PartitionId, e::status::ReplicaFault)> = <e::Engine>::failed_copies(a0); }
fn Engine_26(a0: &e::Engine, a1: std::sync::Arc<dyn e::compaction::OpaqueFormat>) { let _: () = <e::Engine>::set_opaque_format(a0, a1); }
fn Engine_27(a0: &e::Engine) { let _: Vec<(e::PartitionId, e::compaction::CompactionError)> = <e::Engine>::compaction_errors(a0); }
fn Engine_28(a0: &e::Engine) { let _: e::cluster::Gate = <e::Engine>::gate(a0); }
fn Engine_29(a0: &e::Engine) { let _: std::sync::Arc<dyn e::io::clock::Clock> = <e::Engine>::clock(a0); }
fn Engine_30(a0: &e::Engine) { let _: e::id::StorageId = <e::Engine>::storage(a0); }
fn Engine_31(a0: &e::Engine) { let _: &e::EngineConfig = <e::Engine>::config(a0); }
fn Engine_32(a0: &e::Engine) { let _: &e::status::OpenReport = <e::Engine>::report(a0); }
fn Engine_33(a0: &e::Engine) { let _: e::status::EngineMetrics = <e::Engine>::metrics(a0); }
fn Engine_34(a0: &e::Engine, a1: std::time::Duration) { let _: () = <e::Engine>::set_polling(a0, a1); }
fn Engine_35(a0: &e::Engine) { let _: usize = <e::Engine>::shards(a0); }
fn Engine_36<F, T>(a0: &e::Engine, a1: e::ShardIndex, a2: F) where F: std::ops::FnOnce() -> T + Send + 'static, T: Future<Output = ()> + 'static { let _: Result<(), e::error::SpawnError> = <e::Engine>::spawn_on::<F, T>(a0, a1, a2); }
fn Engine_37<M>(a0: &e::Engine, a1: e::ShardIndex, a2: M) where M: e::io::ShardMain + Send + 'static { let _: Result<(), e::error::SpawnError> = <e::Engine>::spawn_main::<M>(a0, a1, a2); }
fn Engine_38<D: e::io::disk::Disk, T: e::io::transport::Transport>(a0: &e::Engine, a1: e::ShardIndex, a2: impl e::io::ShardMain + Send + 'static) { let _: Result<(), e::error::SpawnError> = <e::Engine>::spawn_main_as::<D, T>(a0, a1, a2); }
fn Engine_39() where e::Engine: Clone + Send + Sync + Unpin + std::fmt::Debug {}
fn Engine_40() where e::blocking::Engine: From<e::Engine> {}

fn EngineBuilder_0(value: &e::EngineBuilder) { match value { e::EngineBuilder { .. } => { } } }
fn EngineBuilder_1(a0: e::EngineBuilder, a1: usize) { let _: e::EngineBuilder = <e::EngineBuilder>::shards(a0, a1); }
fn EngineBuilder_2(a0: e::EngineBuilder, a1: bool) { let _: e::EngineBuilder = <e::EngineBuilder>::pin_shards(a0, a1); }
fn EngineBuilder_3(a0: e::EngineBuilder, a1: e::IoChoice) { let _: e::EngineBuilder = <e::EngineBuilder>::io(a0, a1); }
fn EngineBuilder_4(a0: e::EngineBuilder, a1: usize) { let _: e::EngineBuilder = <e::EngineBuilder>::arena_bytes(a0, a1); }
fn EngineBuilder_5(a0: e::EngineBuilder, a1: e::ShardLimits) { let _: e::EngineBuilder = <e::EngineBuilder>::limits(a0, a1); }
fn EngineBuilder_6(a0: e::EngineBuilder, a1: bool) { let _: e::EngineBuilder = <e::EngineBuilder>::verify_payloads(a0, a1); }
fn EngineBuilder_7(a0: e::EngineBuilder, a1: e::PartitionSettings) { let _: e::EngineBuilder = <e::EngineBuilder>::settings(a0, a1); }
fn EngineBuilder_8(a0: e::EngineBuilder, a1: e::cluster::Coordinator) { let _: e::EngineBuilder = <e::EngineBuilder>::coordinator(a0, a1); }
fn EngineBuilder_9(a0: e::EngineBuilder, a1: e::id::StorageId) { let _: e::EngineBuilder = <e::EngineBuilder>::storage(a0, a1); }
fn EngineBuilder_10(a0: e::EngineBuilder, a1: u64) { let _: e::EngineBuilder = <e::EngineBuilder>::seed(a0, a1); }
fn EngineBuilder_11(a0: &e::EngineBuilder) { let _: &e::EngineConfig = <e::EngineBuilder>::config(a0); }
fn EngineBuilder_12(a0: e::EngineBuilder) { let _: Result<e::Engine, e::error::OpenError> = <e::EngineBuilder>::open(a0); }
fn EngineBuilder_13() where e::EngineBuilder: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn EngineConfig_0(value: &e::EngineConfig) { match value { e::EngineConfig { data_directory: f_data_directory, shards: f_shards, pin_shards: f_pin_shards, io: f_io, arena_bytes: f_arena_bytes, limits: f_limits, verify_payloads: f_verify_payloads, settings: f_settings, coordinator: f_coordinator, storage: f_storage, seed: f_seed, rules: f_rules } => { let _: &std::path::PathBuf = f_data_directory; let _: &usize = f_shards; let _: &bool = f_pin_shards; let _: &e::IoChoice = f_io; let _: &usize = f_arena_bytes; let _: &e::ShardLimits = f_limits; let _: &bool = f_verify_payloads; let _: &e::PartitionSettings = f_settings; let _: &Option<e::cluster::Coordinator> = f_coordinator; let _: &Option<e::id::StorageId> = f_storage; let _: &Option<u64> = f_seed; let _: &e::replica::rules::Rules = f_rules; } } }
fn EngineConfig_1(a0: impl std::convert::Into<std::path::PathBuf>) { let _: e::EngineConfig = <e::EngineConfig>::new(a0); }
fn EngineConfig_2(a0: &std::path::Path) { let _: Option<usize> = <e::EngineConfig>::stored_shards(a0); }
fn EngineConfig_3() where e::EngineConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn EpochEnd_0(value: &e::EpochEnd) { match value { e::EpochEnd { epoch: f_epoch, end_offset: f_end_offset, .. } => { let _: &e::Epoch = f_epoch; let _: &e::Offset = f_end_offset; } } }
fn EpochEnd_1() where e::EpochEnd: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Freshness_0(value: &e::Freshness) { match value {
    e::Freshness::Known {  } => { }
    e::Freshness::Latest {  } => { }
} }
fn Freshness_1() where e::Freshness: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn IoChoice_0(value: &e::IoChoice) { match value {
    e::IoChoice::Uring {  } => { }
    e::IoChoice::Blocking {  } => { }
    e::IoChoice::Auto {  } => { }
} }
fn IoChoice_1() where e::IoChoice: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn LogBounds_0(value: &e::LogBounds) { match value { e::LogBounds { watermarks: f_watermarks, epochs: f_epochs, loss_generation: f_loss_generation, .. } => { let _: &e::Watermarks = f_watermarks; let _: &Vec<e::format::EpochStart> = f_epochs; let _: &u64 = f_loss_generation; } } }
fn LogBounds_1(a0: e::Watermarks, a1: Vec<e::format::EpochStart>, a2: u64) { let _: e::LogBounds = <e::LogBounds>::new(a0, a1, a2); }
fn LogBounds_2(a0: &e::LogBounds) { let _: e::Epoch = <e::LogBounds>::epoch(a0); }
fn LogBounds_3(a0: &e::LogBounds, a1: e::Offset, a2: &e::LogBounds) { let _: e::Offset = <e::LogBounds>::resume_offset(a0, a1, a2); }
fn LogBounds_4() where e::LogBounds: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn MappedSegment_0(value: &e::MappedSegment) { match value { e::MappedSegment { .. } => { } } }
fn MappedSegment_1(a0: &e::MappedSegment) { let _: std::ops::Range<e::Offset> = <e::MappedSegment>::offsets(a0); }
fn MappedSegment_2(a0: &e::MappedSegment, a1: e::Offset, a2: usize) { let _: Result<(Vec<e::StoredBatch>, e::Offset), e::error::ReadError> = <e::MappedSegment>::read(a0, a1, a2); }
fn MappedSegment_3() where e::MappedSegment: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn OwnershipEvent_0(value: &e::OwnershipEvent) { match value {
    e::OwnershipEvent::Gained { partition: f_partition, epoch: f_epoch } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; }
    e::OwnershipEvent::Lost { partition: f_partition, epoch: f_epoch } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; }
    _ => {}
} }
fn OwnershipEvent_1() where e::OwnershipEvent: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn OwnershipEvents_0(value: &e::OwnershipEvents) { match value { e::OwnershipEvents { .. } => { } } }
async fn OwnershipEvents_1(a0: &mut e::OwnershipEvents) { let _: Option<e::OwnershipEvent> = <e::OwnershipEvents>::next(a0).await; }
fn OwnershipEvents_2() where e::OwnershipEvents: Send + Sync + Unpin + std::fmt::Debug {}

fn Partition_0(value: &e::Partition) { match value { e::Partition { .. } => { } } }
fn Partition_1(a0: &e::Partition) { let _: e::PartitionId = <e::Partition>::id(a0); }
fn Partition_2(a0: &e::Partition) { let _: &e::PartitionName = <e::Partition>::name(a0); }
fn Partition_3(a0: &e::Partition) { let _: e::ShardIndex = <e::Partition>::shard(a0); }
fn Partition_4(a0: &e::Partition) { let _: e::Watermarks = <e::Partition>::watermarks(a0); }
fn Partition_5(a0: &e::Partition) { let _: Option<e::Epoch> = <e::Partition>::epoch(a0); }
fn Partition_6(a0: &e::Partition) { let _: Option<e::Epoch> = <e::Partition>::serving_epoch(a0); }
fn Partition_7(a0: &e::Partition) { let _: bool = <e::Partition>::lacks_quorum(a0); }
fn Partition_8(a0: &e::Partition) { let _: Option<std::sync::Arc<e::io::disk::DiskError>> = <e::Partition>::stopped(a0); }
fn Partition_9(a0: &e::Partition) { let _: bool = <e::Partition>::is_closed(a0); }
fn Partition_10(a0: e::Partition, a1: e::Sequences) { let _: e::Partition = <e::Partition>::with_sequences(a0, a1); }
fn Partition_11(a0: &e::Partition) { let _: e::Appender = <e::Partition>::appender(a0); }
async fn Partition_12(a0: &e::Partition) { let _: Result<e::Offset, e::error::AppendError> = <e::Partition>::sync(a0).await; }
fn Partition_13(a0: &e::Partition, a1: e::RecordBatch, a2: e::AppendOptions) { let _: e::Append = <e::Partition>::append(a0, a1, a2); }
async fn Partition_14(a0: &e::Partition, a1: usize) { let _: Result<e::Reservation, e::error::AppendError> = <e::Partition>::reserve(a0, a1).await; }
async fn Partition_15(a0: &e::Partition, a1: e::Read) { let _: Result<e::ReadAnswer, e::error::ReadError> = <e::Partition>::read(a0, a1).await; }
async fn Partition_16(a0: &e::Partition, a1: e::Epoch, a2: e::Read) { let _: Result<e::ReadAnswer, e::error::ReadError> = <e::Partition>::read_fenced(a0, a1, a2).await; }
async fn Partition_17(a0: &e::Partition, a1: e::Offset, a2: e::Verification) { let _: Result<Option<e::MappedSegment>, e::error::ReadError> = <e::Partition>::map_closed(a0, a1, a2).await; }
async fn Partition_18(a0: &e::Partition, a1: e::Offset) { let _: Result<e::Watermarks, e::error::ReadError> = <e::Partition>::wait_for(a0, a1).await; }
async fn Partition_19(a0: &e::Partition, a1: e::Freshness) { let _: Result<e::LogBounds, e::error::ReadError> = <e::Partition>::bounds(a0, a1).await; }
async fn Partition_20(a0: &e::Partition, a1: e::Epoch) { let _: Result<Option<e::EpochEnd>, e::error::ReadError> = <e::Partition>::epoch_end(a0, a1).await; }
async fn Partition_21(a0: &e::Partition, a1: e::WallTime) { let _: Result<Option<e::Offset>, e::error::ReadError> = <e::Partition>::offset_at_timestamp(a0, a1).await; }
async fn Partition_22(a0: &e::Partition, a1: e::WallTime) { let _: Result<e::Offset, e::error::ReadError> = <e::Partition>::offset_at(a0, a1).await; }
fn Partition_23(a0: &e::Partition, a1: e::Offset) { let _: e::RecordStream = <e::Partition>::records(a0, a1); }
fn Partition_24(a0: &e::Partition, a1: e::Offset) { let _: e::Reader = <e::Partition>::reader(a0, a1); }
async fn Partition_25(a0: &e::Partition, a1: e::Offset) { let _: Result<e::Offset, e::error::ChangeError> = <e::Partition>::trim(a0, a1).await; }
async fn Partition_26(a0: &e::Partition, a1: e::PartitionSettings) { let _: Result<(), e::error::ChangeError> = <e::Partition>::alter(a0, a1).await; }
async fn Partition_27(a0: &e::Partition) { let _: Result<e::PartitionSettings, e::error::ReadError> = <e::Partition>::settings(a0).await; }
async fn Partition_28(a0: &e::Partition, a1: e::Setting) { let _: Result<(), e::error::ChangeError> = <e::Partition>::set(a0, a1).await; }
async fn Partition_29(a0: &e::Partition, a1: e::Offset) { let _: Result<(), e::error::ChangeError> = <e::Partition>::start_at(a0, a1).await; }
async fn Partition_30(a0: &e::Partition, a1: e::Offset) { let _: Result<e::Offset, e::error::ChangeError> = <e::Partition>::truncate(a0, a1).await; }
async fn Partition_31(a0: &e::Partition) { let _: Result<e::Offset, e::error::ChangeError> = <e::Partition>::roll(a0).await; }
async fn Partition_32(a0: &e::Partition) { let _: Result<e::Offset, e::error::ChangeError> = <e::Partition>::apply_retention(a0).await; }
async fn Partition_33(a0: &e::Partition) { let _: Result<e::Offset, e::compaction::CompactionError> = <e::Partition>::compact(a0).await; }
async fn Partition_34(a0: &e::Partition) { let _: Result<e::compaction::CompactionStatus, e::error::ReadError> = <e::Partition>::compaction(a0).await; }
async fn Partition_35(a0: &e::Partition) { let _: Result<e::Offset, e::error::ChangeError> = <e::Partition>::close_partition(a0).await; }
fn Partition_36() where e::Partition: Clone + Send + Sync + Unpin + std::fmt::Debug {}
fn Partition_37() where e::blocking::Partition: From<e::Partition> {}

fn Read_0(value: &e::Read) { match value { e::Read { from: f_from, bytes_max: f_bytes_max, wait: f_wait, verification: f_verification, freshness: f_freshness } => { let _: &e::Offset = f_from; let _: &usize = f_bytes_max; let _: &e::Wait = f_wait; let _: &e::Verification = f_verification; let _: &e::Freshness = f_freshness; } } }
fn Read_1(a0: e::Offset) { let _: e::Read = <e::Read>::from(a0); }
fn Read_2() where e::Read: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn ReadAnswer_0(value: &e::ReadAnswer) { match value { e::ReadAnswer { batches: f_batches, next_offset: f_next_offset, watermarks: f_watermarks } => { let _: &Vec<e::StoredBatch> = f_batches; let _: &e::Offset = f_next_offset; let _: &e::Watermarks = f_watermarks; } } }
fn ReadAnswer_1() where e::ReadAnswer: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn Reader_0(value: &e::Reader) { match value { e::Reader { .. } => { } } }
fn Reader_1(a0: e::Reader) { let _: e::Reader = <e::Reader>::mapping_closed(a0); }
fn Reader_2(a0: e::Reader, a1: e::Verification) { let _: e::Reader = <e::Reader>::verification(a0, a1); }
fn Reader_3(a0: e::Reader) { let _: e::Reader = <e::Reader>::tailing(a0); }
fn Reader_4(a0: e::Reader) { let _: e::RecordStream = <e::Reader>::into_records(a0); }
fn Reader_5(a0: &e::Reader) { let _: e::Offset = <e::Reader>::next_offset(a0); }
fn Reader_6(a0: &mut e::Reader, a1: e::Offset) { let _: () = <e::Reader>::seek(a0, a1); }
async fn Reader_7(a0: &mut e::Reader) { let _: Option<Result<e::StoredBatch, e::error::ReadError>> = <e::Reader>::next(a0).await; }
fn Reader_8() where e::Reader: Send + Sync + Unpin + std::fmt::Debug {}

fn RecordStream_0(value: &e::RecordStream) { match value { e::RecordStream { .. } => { } } }
async fn RecordStream_1(a0: &mut e::RecordStream) { let _: Option<Result<e::StoredRecord, e::error::ReadError>> = <e::RecordStream>::next(a0).await; }
fn RecordStream_2() where e::RecordStream: Send + Unpin + futures_util::Stream + std::fmt::Debug {}

fn Reservation_0(value: &e::Reservation) { match value { e::Reservation { .. } => { } } }
fn Reservation_1(a0: &e::Reservation) { let _: usize = <e::Reservation>::len(a0); }
fn Reservation_2(a0: &e::Reservation) { let _: bool = <e::Reservation>::is_empty(a0); }
fn Reservation_3(a0: &e::Reservation) { let _: &[u8] = <e::Reservation>::as_slice(a0); }
fn Reservation_4(a0: &mut e::Reservation) { let _: &mut [u8] = <e::Reservation>::as_mut_slice(a0); }
fn Reservation_5(a0: &mut e::Reservation, a1: usize) { let _: () = <e::Reservation>::truncate(a0, a1); }
fn Reservation_6(a0: &e::Reservation) { let _: u32 = <e::Reservation>::payload_crc(a0); }
fn Reservation_7(a0: e::Reservation, a1: u32, a2: u32, a3: e::AppendOptions) { let _: Result<e::Append, e::error::BatchError> = <e::Reservation>::commit(a0, a1, a2, a3); }
fn Reservation_8(a0: e::Reservation, a1: e::Encoding, a2: u32, a3: u32, a4: e::AppendOptions) { let _: Result<e::Append, e::error::BatchError> = <e::Reservation>::commit_encoded(a0, a1, a2, a3, a4); }
fn Reservation_9() where e::Reservation: Send + Sync + Unpin + std::convert::AsMut<[u8]> + std::fmt::Debug {}

const _: usize = e::SHARDS_MAX;

fn ShardIndex_0(value: &e::ShardIndex) { match value { e::ShardIndex { 0: f_0 } => { let _: &usize = f_0; } } }
fn ShardIndex_1() where e::ShardIndex: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn Subscription_0(value: &e::Subscription) { match value { e::Subscription { .. } => { } } }
fn Subscription_1() { let _: e::Subscription = <e::Subscription>::new(); }
fn Subscription_2(a0: &e::Subscription) { let _: usize = <e::Subscription>::len(a0); }
fn Subscription_3(a0: &e::Subscription) { let _: bool = <e::Subscription>::is_empty(a0); }
fn Subscription_4(a0: &mut e::Subscription, a1: usize, a2: &e::Partition, a3: e::Offset) { let _: () = <e::Subscription>::insert(a0, a1, a2, a3); }
fn Subscription_5(a0: &mut e::Subscription, a1: usize, a2: &e::Partition, a3: e::Offset, a4: usize) { let _: () = <e::Subscription>::insert_sized(a0, a1, a2, a3, a4); }
fn Subscription_6(a0: &mut e::Subscription, a1: usize) { let _: bool = <e::Subscription>::remove(a0, a1); }
async fn Subscription_7(a0: &mut e::Subscription) { let _: Vec<e::Delivery> = <e::Subscription>::next(a0).await; }
async fn Subscription_8(a0: &mut e::Subscription) { let _: Vec<e::Delivery> = <e::Subscription>::read(a0).await; }
fn Subscription_9() where e::Subscription: Default + Send + Unpin + std::fmt::Debug {}

fn Verification_0(value: &e::Verification) { match value {
    e::Verification::AsConfigured {  } => { }
    e::Verification::Full {  } => { }
    e::Verification::HeadersOnly {  } => { }
} }
fn Verification_1() where e::Verification: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Wait_0(value: &e::Wait) { match value {
    e::Wait::No {  } => { }
    e::Wait::UpTo { 0: f_0 } => { let _: &std::time::Duration = f_0; }
    e::Wait::Forever {  } => { }
} }
fn Wait_1() where e::Wait: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn blocking_Appender_0(value: &e::blocking::Appender) { match value { e::blocking::Appender { .. } => { } } }
fn blocking_Appender_1(a0: &mut e::blocking::Appender, a1: e::RecordBatch, a2: e::AppendOptions) { let _: Result<(), e::error::AppendError> = <e::blocking::Appender>::send(a0, a1, a2); }
fn blocking_Appender_2(a0: &mut e::blocking::Appender) { let _: Result<(), e::error::AppendError> = <e::blocking::Appender>::flush(a0); }
fn blocking_Appender_3() where e::blocking::Appender: Send + Sync + Unpin + std::fmt::Debug {}

fn blocking_Engine_0(value: &e::blocking::Engine) { match value { e::blocking::Engine { .. } => { } } }
fn blocking_Engine_1(a0: &e::blocking::Engine) { let _: &e::Engine = <e::blocking::Engine>::as_async(a0); }
fn blocking_Engine_2(a0: &e::blocking::Engine, a1: &e::PartitionName) { let _: Result<e::blocking::Partition, e::error::CreateError> = <e::blocking::Engine>::open_partition(a0, a1); }
fn blocking_Engine_3(a0: &e::blocking::Engine) { let _: Result<e::status::CloseReport, e::error::CloseError> = <e::blocking::Engine>::close(a0); }
fn blocking_Engine_4() where e::blocking::Engine: Clone + From<e::Engine> + Send + Sync + Unpin + std::fmt::Debug {}

fn blocking_Partition_0(value: &e::blocking::Partition) { match value { e::blocking::Partition { .. } => { } } }
fn blocking_Partition_1(a0: &e::blocking::Partition) { let _: &e::Partition = <e::blocking::Partition>::as_async(a0); }
fn blocking_Partition_2(a0: &e::blocking::Partition) { let _: e::Watermarks = <e::blocking::Partition>::watermarks(a0); }
fn blocking_Partition_3(a0: &e::blocking::Partition, a1: e::RecordBatch, a2: e::AppendOptions) { let _: Result<e::Appended, e::error::AppendError> = <e::blocking::Partition>::append(a0, a1, a2); }
fn blocking_Partition_4(a0: &e::blocking::Partition) { let _: e::blocking::Appender = <e::blocking::Partition>::appender(a0); }
fn blocking_Partition_5(a0: &e::blocking::Partition) { let _: Result<e::Offset, e::error::AppendError> = <e::blocking::Partition>::sync(a0); }
fn blocking_Partition_6(a0: &e::blocking::Partition, a1: e::Read) { let _: Result<e::ReadAnswer, e::error::ReadError> = <e::blocking::Partition>::read(a0, a1); }
fn blocking_Partition_7(a0: &e::blocking::Partition, a1: e::Offset) { let _: e::blocking::Records = <e::blocking::Partition>::records(a0, a1); }
fn blocking_Partition_8(a0: &e::blocking::Partition, a1: e::Offset) { let _: e::blocking::Records = <e::blocking::Partition>::follow(a0, a1); }
fn blocking_Partition_9(a0: &e::blocking::Partition, a1: e::Offset) { let _: Result<e::Offset, e::error::ChangeError> = <e::blocking::Partition>::trim(a0, a1); }
fn blocking_Partition_10() where e::blocking::Partition: Clone + From<e::Partition> + Send + Sync + Unpin + std::fmt::Debug {}

fn blocking_Records_0(value: &e::blocking::Records) { match value { e::blocking::Records { .. } => { } } }
fn blocking_Records_1() where e::blocking::Records: Iterator + Send + Unpin + std::fmt::Debug {}

fn blocking_wait_0<F: Future>(a0: F) { let _: <F as Future>::Output = e::blocking::wait::<F>(a0); }

fn cluster_Coordinator_0(value: &e::cluster::Coordinator) { match value { e::cluster::Coordinator { node: f_node, cluster: f_cluster } => { let _: &e::id::NodeId = f_node; let _: &u128 = f_cluster; } } }
fn cluster_Coordinator_1() where e::cluster::Coordinator: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_Gate_0(value: &e::cluster::Gate) { match value { e::cluster::Gate { .. } => { } } }
async fn cluster_Gate_1(a0: &e::cluster::Gate, a1: Vec<e::cluster::PromiseRequest>) { let _: Vec<Result<e::cluster::Promised, e::cluster::PromiseError>> = <e::cluster::Gate>::promise(a0, a1).await; }
async fn cluster_Gate_2(a0: &e::cluster::Gate, a1: Vec<e::PartitionId>) { let _: Vec<Option<e::cluster::HeldTerm>> = <e::cluster::Gate>::terms(a0, a1).await; }
async fn cluster_Gate_3(a0: &e::cluster::Gate, a1: e::cluster::PromiseRequest) { let _: Result<(), e::cluster::PromiseError> = <e::cluster::Gate>::remove_copy(a0, a1).await; }
fn cluster_Gate_4(a0: &e::cluster::Gate, a1: std::collections::BTreeMap<e::id::NodeId, std::net::SocketAddr>) { let _: () = <e::cluster::Gate>::set_peers(a0, a1); }
fn cluster_Gate_5(a0: &e::cluster::Gate, a1: std::collections::BTreeMap<e::id::NodeId, String>) { let _: () = <e::cluster::Gate>::name_peers(a0, a1); }
fn cluster_Gate_6(a0: &e::cluster::Gate, a1: e::io::tls::Tls) { let _: () = <e::cluster::Gate>::secure_peers(a0, a1); }
fn cluster_Gate_7(a0: &e::cluster::Gate) { let _: e::cluster::GateEvents = <e::cluster::Gate>::events(a0); }
async fn cluster_Gate_8(a0: &e::cluster::Gate, a1: e::PartitionId) { let _: Result<e::cluster::GrantOutcome, e::cluster::SelfElectError> = <e::cluster::Gate>::self_elect(a0, a1).await; }
async fn cluster_Gate_9(a0: &e::cluster::Gate, a1: e::cluster::Grant) { let _: Result<e::cluster::GrantOutcome, e::cluster::GrantError> = <e::cluster::Gate>::grant(a0, a1).await; }
async fn cluster_Gate_10(a0: &e::cluster::Gate, a1: e::PartitionId, a2: e::Epoch) { let _: Result<e::Offset, e::cluster::GrantError> = <e::cluster::Gate>::revoke(a0, a1, a2).await; }
fn cluster_Gate_11(a0: &e::cluster::Gate, a1: e::PartitionId, a2: e::Epoch) { let _: () = <e::cluster::Gate>::take_back(a0, a1, a2); }
fn cluster_Gate_12(a0: &e::cluster::Gate, a1: &e::PartitionId) { let _: bool = <e::cluster::Gate>::stands_still(a0, a1); }
fn cluster_Gate_13(a0: &e::cluster::Gate, a1: &e::PartitionId) { let _: e::ShardIndex = <e::cluster::Gate>::shard_of(a0, a1); }
async fn cluster_Gate_14(a0: &e::cluster::Gate, a1: e::PartitionId, a2: e::Epoch, a3: Vec<e::cluster::Member>) { let _: Result<Vec<e::cluster::CopyStatus>, e::cluster::GrantError> = <e::cluster::Gate>::set_learners(a0, a1, a2, a3).await; }
fn cluster_Gate_15(a0: &e::cluster::Gate, a1: e::cluster::Lease) { let _: e::cluster::Renewal = <e::cluster::Gate>::renew(a0, a1); }
fn cluster_Gate_16(a0: &e::cluster::Gate, a1: u64, a2: u64) { let _: () = <e::cluster::Gate>::applied(a0, a1, a2); }
fn cluster_Gate_17(a0: &e::cluster::Gate) { let _: () = <e::cluster::Gate>::drop_lease(a0); }
fn cluster_Gate_18(a0: &e::cluster::Gate) { let _: e::cluster::GateStatus = <e::cluster::Gate>::status(a0); }
fn cluster_Gate_19() where e::cluster::Gate: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_GateEvent_0(value: &e::cluster::GateEvent) { match value {
    e::cluster::GateEvent::Ready { partition: f_partition, epoch: f_epoch, start: f_start, elected_itself: f_elected_itself, self_elected: f_self_elected, descriptor: f_descriptor } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &e::Offset = f_start; let _: &bool = f_elected_itself; let _: &Vec<e::Epoch> = f_self_elected; let _: &Box<e::cluster::Descriptor> = f_descriptor; }
    e::cluster::GateEvent::Fenced { partition: f_partition, epoch: f_epoch, promised: f_promised } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &e::Epoch = f_promised; }
    e::cluster::GateEvent::Stopped { partition: f_partition, epoch: f_epoch, reason: f_reason } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &String = f_reason; }
    e::cluster::GateEvent::Refused { partition: f_partition, epoch: f_epoch, promised: f_promised } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &e::Epoch = f_promised; }
    e::cluster::GateEvent::CutOff { partition: f_partition, epoch: f_epoch } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; }
    e::cluster::GateEvent::NotBegun { partition: f_partition, epoch: f_epoch, reason: f_reason } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &String = f_reason; }
    e::cluster::GateEvent::NoSource { partition: f_partition, epoch: f_epoch } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; }
    e::cluster::GateEvent::Repaired { partition: f_partition, offsets: f_offsets, records: f_records } => { let _: &e::PartitionId = f_partition; let _: &std::ops::Range<e::Offset> = f_offsets; let _: &u64 = f_records; }
    e::cluster::GateEvent::TooLittleMemory { partition: f_partition, epoch: f_epoch, bytes: f_bytes } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &usize = f_bytes; }
    e::cluster::GateEvent::Halted { partition: f_partition, committed: f_committed, asked: f_asked } => { let _: &e::PartitionId = f_partition; let _: &e::cluster::LogPoint = f_committed; let _: &e::cluster::LogPoint = f_asked; }
    _ => {}
} }
fn cluster_GateEvent_1(a0: &e::cluster::GateEvent) { let _: e::PartitionId = <e::cluster::GateEvent>::partition(a0); }
fn cluster_GateEvent_2() where e::cluster::GateEvent: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_GateEvents_0(value: &e::cluster::GateEvents) { match value { e::cluster::GateEvents { .. } => { } } }
async fn cluster_GateEvents_1(a0: &e::cluster::GateEvents) { let _: Option<e::cluster::GateEvent> = <e::cluster::GateEvents>::next(a0).await; }
fn cluster_GateEvents_2() where e::cluster::GateEvents: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_GateStatus_0(value: &e::cluster::GateStatus) { match value { e::cluster::GateStatus { lease: f_lease, applied: f_applied, dropped: f_dropped } => { let _: &e::cluster::LeaseState = f_lease; let _: &e::cluster::PushPoint = f_applied; let _: &u64 = f_dropped; } } }
fn cluster_GateStatus_1() where e::cluster::GateStatus: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_Grant_0(value: &e::cluster::Grant) { match value { e::cluster::Grant { partition: f_partition, epoch: f_epoch, descriptor: f_descriptor, policy: f_policy, lineage: f_lineage, index: f_index, start: f_start } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &e::cluster::Descriptor = f_descriptor; let _: &e::cluster::Policy = f_policy; let _: &u64 = f_lineage; let _: &u64 = f_index; let _: &Option<e::cluster::LogPoint> = f_start; } } }
fn cluster_Grant_1(a0: &e::cluster::Grant) { let _: e::cluster::PushPoint = <e::cluster::Grant>::point(a0); }
fn cluster_Grant_2() where e::cluster::Grant: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_GrantError_0(value: &e::cluster::GrantError) { match value {
    e::cluster::GrantError::Older { push: f_push, applied: f_applied } => { let _: &e::cluster::PushPoint = f_push; let _: &e::cluster::PushPoint = f_applied; }
    e::cluster::GrantError::Fenced { promised: f_promised } => { let _: &e::Epoch = f_promised; }
    e::cluster::GrantError::UnknownPartition { id: f_id } => { let _: &e::PartitionId = f_id; }
    e::cluster::GrantError::OtherNode { epoch: f_epoch, node: f_node } => { let _: &e::Epoch = f_epoch; let _: &e::id::NodeId = f_node; }
    e::cluster::GrantError::NotMember { storage: f_storage } => { let _: &e::id::StorageId = f_storage; }
    e::cluster::GrantError::StartMissing { last: f_last } => { let _: &e::cluster::LogPoint = f_last; }
    e::cluster::GrantError::LogUnknown {  } => { }
    e::cluster::GrantError::NotOwner { epoch: f_epoch } => { let _: &e::Epoch = f_epoch; }
    e::cluster::GrantError::Standalone {  } => { }
    e::cluster::GrantError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::cluster::GrantError::DiskFull {  } => { }
    e::cluster::GrantError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::cluster::GrantError::Closed {  } => { }
    _ => {}
} }
fn cluster_GrantError_1() where e::cluster::GrantError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn cluster_GrantError_2() where e::cluster::SelfElectError: From<e::cluster::GrantError> {}

fn cluster_GrantOutcome_0(value: &e::cluster::GrantOutcome) { match value { e::cluster::GrantOutcome { epoch: f_epoch, start: f_start, repeated: f_repeated, ready: f_ready } => { let _: &e::Epoch = f_epoch; let _: &e::Offset = f_start; let _: &bool = f_repeated; let _: &bool = f_ready; } } }
fn cluster_GrantOutcome_1() where e::cluster::GrantOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_HeldTerm_0(value: &e::cluster::HeldTerm) { match value { e::cluster::HeldTerm { storage: f_storage, promised: f_promised, descriptor: f_descriptor } => { let _: &e::id::StorageId = f_storage; let _: &e::Epoch = f_promised; let _: &Option<e::cluster::Descriptor> = f_descriptor; } } }
fn cluster_HeldTerm_1() where e::cluster::HeldTerm: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_Lease_0(value: &e::cluster::Lease) { match value { e::cluster::Lease { sent: f_sent, duration: f_duration, lineage: f_lineage, index: f_index } => { let _: &e::io::clock::ClockReading = f_sent; let _: &std::time::Duration = f_duration; let _: &u64 = f_lineage; let _: &u64 = f_index; } } }
fn cluster_Lease_1() where e::cluster::Lease: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_LinkError_0(value: &e::cluster::LinkError) { match value {
    e::cluster::LinkError::Transport { 0: f_0 } => { let _: &e::io::transport::TransportError = f_0; }
    e::cluster::LinkError::Format { 0: f_0 } => { let _: &e::error::FormatError = f_0; }
    e::cluster::LinkError::OtherCluster { address: f_address } => { let _: &std::net::SocketAddr = f_address; }
    e::cluster::LinkError::OtherNode { address: f_address, expected: f_expected, found: f_found } => { let _: &std::net::SocketAddr = f_address; let _: &e::id::NodeId = f_expected; let _: &e::id::NodeId = f_found; }
    e::cluster::LinkError::NotAMember { address: f_address, source: f_source } => { let _: &std::net::SocketAddr = f_address; let _: &e::io::tls::MemberError = f_source; }
    e::cluster::LinkError::Silent { address: f_address } => { let _: &std::net::SocketAddr = f_address; }
    _ => {}
} }
fn cluster_LinkError_1() where e::cluster::LinkError: From<e::error::FormatError> + From<e::io::transport::TransportError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn cluster_ListenError_0(value: &e::cluster::ListenError) { match value {
    e::cluster::ListenError::Transport { 0: f_0 } => { let _: &e::io::transport::TransportError = f_0; }
    e::cluster::ListenError::Shard { 0: f_0 } => { let _: &e::error::SpawnError = f_0; }
    _ => {}
} }
fn cluster_ListenError_1() where e::cluster::ListenError: From<e::error::SpawnError> + From<e::io::transport::TransportError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn cluster_PromiseError_0(value: &e::cluster::PromiseError) { match value {
    e::cluster::PromiseError::Refused { promised: f_promised, descriptor: f_descriptor } => { let _: &e::Epoch = f_promised; let _: &Option<Box<e::cluster::Descriptor>> = f_descriptor; }
    e::cluster::PromiseError::Unknown { reason: f_reason } => { let _: &e::cluster::UnknownLog = f_reason; }
    e::cluster::PromiseError::OtherTerm { epoch: f_epoch, descriptor: f_descriptor } => { let _: &e::Epoch = f_epoch; let _: &u32 = f_descriptor; }
    e::cluster::PromiseError::IsMember { epoch: f_epoch } => { let _: &e::Epoch = f_epoch; }
    e::cluster::PromiseError::Standalone {  } => { }
    e::cluster::PromiseError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::cluster::PromiseError::DiskFull {  } => { }
    e::cluster::PromiseError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::cluster::PromiseError::Closed {  } => { }
    _ => {}
} }
fn cluster_PromiseError_1() where e::cluster::PromiseError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn cluster_PromiseRequest_0(value: &e::cluster::PromiseRequest) { match value { e::cluster::PromiseRequest { partition: f_partition, name: f_name, epoch: f_epoch, descriptor: f_descriptor, settings: f_settings } => { let _: &e::PartitionId = f_partition; let _: &e::PartitionName = f_name; let _: &e::Epoch = f_epoch; let _: &e::cluster::Descriptor = f_descriptor; let _: &e::PartitionSettings = f_settings; } } }
fn cluster_PromiseRequest_1() where e::cluster::PromiseRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_Promised_0(value: &e::cluster::Promised) { match value { e::cluster::Promised { partition: f_partition, epoch: f_epoch, storage: f_storage, last: f_last, committed: f_committed, log_start: f_log_start, .. } => { let _: &e::PartitionId = f_partition; let _: &e::Epoch = f_epoch; let _: &e::id::StorageId = f_storage; let _: &e::cluster::LogPoint = f_last; let _: &e::cluster::LogPoint = f_committed; let _: &e::Offset = f_log_start; } } }
fn cluster_Promised_1() where e::cluster::Promised: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_Renewal_0(value: &e::cluster::Renewal) { match value {
    e::cluster::Renewal::InUse {  } => { }
    e::cluster::Renewal::Waiting {  } => { }
    e::cluster::Renewal::Dropped {  } => { }
} }
fn cluster_Renewal_1() where e::cluster::Renewal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_ReplicaPort_0(value: &e::cluster::ReplicaPort) { match value { e::cluster::ReplicaPort { .. } => { } } }
async fn cluster_ReplicaPort_1<C: e::io::transport::Connection>(a0: &e::cluster::ReplicaPort, a1: std::rc::Rc<dyn e::io::runtime::Runtime>, a2: C, a3: bytes::Bytes) { let _: Result<(), e::cluster::LinkError> = <e::cluster::ReplicaPort>::serve::<C>(a0, a1, a2, a3).await; }
fn cluster_ReplicaPort_2() where e::cluster::ReplicaPort: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_RetentionGate_0(value: &e::cluster::RetentionGate) { match value { e::cluster::RetentionGate { .. } => { } } }
fn cluster_RetentionGate_1(a0: &e::cluster::Gate) { let _: e::cluster::RetentionGate = <e::cluster::RetentionGate>::enable(a0); }
fn cluster_RetentionGate_2(a0: &e::cluster::RetentionGate, a1: e::PartitionId, a2: e::RetentionLimits) { let _: () = <e::cluster::RetentionGate>::set(a0, a1, a2); }
fn cluster_RetentionGate_3(a0: &e::cluster::RetentionGate, a1: e::PartitionId) { let _: () = <e::cluster::RetentionGate>::clear(a0, a1); }
fn cluster_RetentionGate_4() where e::cluster::RetentionGate: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_SelfElectError_0(value: &e::cluster::SelfElectError) { match value {
    e::cluster::SelfElectError::NotAllowed { policy: f_policy } => { let _: &e::cluster::Policy = f_policy; }
    e::cluster::SelfElectError::NoDescriptor {  } => { }
    e::cluster::SelfElectError::NotMember { storage: f_storage } => { let _: &e::id::StorageId = f_storage; }
    e::cluster::SelfElectError::BallotsExhausted { promised: f_promised } => { let _: &e::Epoch = f_promised; }
    e::cluster::SelfElectError::LogUnknown {  } => { }
    e::cluster::SelfElectError::NotSealed { answers: f_answers } => { let _: &usize = f_answers; }
    e::cluster::SelfElectError::Fenced { promised: f_promised } => { let _: &e::Epoch = f_promised; }
    e::cluster::SelfElectError::UnknownPartition { id: f_id } => { let _: &e::PartitionId = f_id; }
    e::cluster::SelfElectError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::cluster::SelfElectError::DiskFull {  } => { }
    e::cluster::SelfElectError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::cluster::SelfElectError::Closed {  } => { }
    _ => {}
} }
fn cluster_SelfElectError_1() where e::cluster::SelfElectError: Clone + From<e::cluster::GrantError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn cluster_UnknownLog_0(value: &e::cluster::UnknownLog) { match value {
    e::cluster::UnknownLog::SetAside {  } => { }
    e::cluster::UnknownLog::Missing {  } => { }
    e::cluster::UnknownLog::Halted {  } => { }
    e::cluster::UnknownLog::EndLost {  } => { }
    e::cluster::UnknownLog::FilesLost {  } => { }
    _ => {}
} }
fn cluster_UnknownLog_1() where e::cluster::UnknownLog: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn compaction_CompactionStatus_0(value: &e::compaction::CompactionStatus) { match value { e::compaction::CompactionStatus { settings: f_settings, cleaned: f_cleaned, purged: f_purged, horizon: f_horizon, waits_for: f_waits_for, error: f_error, .. } => { let _: &Option<e::compaction::Compaction> = f_settings; let _: &e::Offset = f_cleaned; let _: &e::Offset = f_purged; let _: &e::Offset = f_horizon; let _: &Vec<e::id::NodeId> = f_waits_for; let _: &Option<e::compaction::CompactionError> = f_error; } } }
fn compaction_CompactionStatus_1() where e::compaction::CompactionStatus: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn error_AppendError_0(value: &e::error::AppendError) { match value {
    e::error::AppendError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::AppendError::LeaseExpired { epoch: f_epoch } => { let _: &e::Epoch = f_epoch; }
    e::error::AppendError::NotReady { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::AppendError::NotOwner {  } => { }
    e::error::AppendError::Fenced { promised: f_promised } => { let _: &e::Epoch = f_promised; }
    e::error::AppendError::BatchTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::error::AppendError::EarlierFailed {  } => { }
    e::error::AppendError::EmptyBatch {  } => { }
    e::error::AppendError::MissingKey {  } => { }
    e::error::AppendError::OffsetMismatch { expected: f_expected, log_end: f_log_end } => { let _: &e::Offset = f_expected; let _: &e::Offset = f_log_end; }
    e::error::AppendError::OutOfOrder { expected: f_expected, got: f_got } => { let _: &u64 = f_expected; let _: &u64 = f_got; }
    e::error::AppendError::ProducerFenced { epoch: f_epoch } => { let _: &u32 = f_epoch; }
    e::error::AppendError::AlreadyAppended { oldest: f_oldest, got: f_got } => { let _: &u64 = f_oldest; let _: &u64 = f_got; }
    e::error::AppendError::SequenceReused { sequence: f_sequence, records: f_records } => { let _: &u64 = f_sequence; let _: &u32 = f_records; }
    e::error::AppendError::ProducerForgotten { below: f_below } => { let _: &e::Offset = f_below; }
    e::error::AppendError::OffsetsExhausted { log_end: f_log_end } => { let _: &e::Offset = f_log_end; }
    e::error::AppendError::DiskFull { path: f_path, available_bytes: f_available_bytes, needed_bytes: f_needed_bytes } => { let _: &std::sync::Arc<std::path::Path> = f_path; let _: &u64 = f_available_bytes; let _: &u64 = f_needed_bytes; }
    e::error::AppendError::TooFewFiles { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::error::AppendError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::error::AppendError::Closed {  } => { }
    e::error::AppendError::Unknown { base_offset: f_base_offset, reason: f_reason } => { let _: &Option<e::Offset> = f_base_offset; let _: &e::error::UnknownReason = f_reason; }
    _ => {}
} }
fn error_AppendError_1() where e::error::AppendError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn error_AppendError_2() where e::keyed::StateError: From<e::error::AppendError> {}
fn error_AppendError_3() where e::queue::QueueError: From<e::error::AppendError> {}
fn error_AppendError_4() where e::transfer::ImportError: From<e::error::AppendError> {}

fn error_CloseError_0(value: &e::error::CloseError) { match value {
    e::error::CloseError::ShardEnded {  } => { }
    e::error::CloseError::AlreadyClosing {  } => { }
    _ => {}
} }
fn error_CloseError_1() where e::error::CloseError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_CreateError_0(value: &e::error::CreateError) { match value {
    e::error::CreateError::NameTaken { name: f_name, id: f_id } => { let _: &e::PartitionName = f_name; let _: &e::PartitionId = f_id; }
    e::error::CreateError::NameAmbiguous { name: f_name, ids: f_ids } => { let _: &e::PartitionName = f_name; let _: &Vec<e::PartitionId> = f_ids; }
    e::error::CreateError::IndexMismatch { name: f_name, id: f_id } => { let _: &e::PartitionName = f_name; let _: &e::PartitionId = f_id; }
    e::error::CreateError::IdTaken { id: f_id, name: f_name } => { let _: &e::PartitionId = f_id; let _: &e::PartitionName = f_name; }
    e::error::CreateError::UnknownId { id: f_id } => { let _: &e::PartitionId = f_id; }
    e::error::CreateError::NotReopened { id: f_id, reason: f_reason } => { let _: &e::PartitionId = f_id; let _: &e::status::SetAsideReason = f_reason; }
    e::error::CreateError::TooFewFiles { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::error::CreateError::Unknown { name: f_name } => { let _: &e::PartitionName = f_name; }
    e::error::CreateError::SetAside { id: f_id } => { let _: &e::PartitionId = f_id; }
    e::error::CreateError::Missing { id: f_id } => { let _: &e::PartitionId = f_id; }
    e::error::CreateError::NameSetAside { name: f_name, path: f_path } => { let _: &e::PartitionName = f_name; let _: &std::path::PathBuf = f_path; }
    e::error::CreateError::TooManyPartitions { partitions_max: f_partitions_max } => { let _: &usize = f_partitions_max; }
    e::error::CreateError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::CreateError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::error::CreateError::Closed {  } => { }
    _ => {}
} }
fn error_CreateError_1() where e::error::CreateError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_OpenError_0(value: &e::error::OpenError) { match value {
    e::error::OpenError::ProbeFailed { missing: f_missing } => { let _: &Vec<String> = f_missing; }
    e::error::OpenError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::error::OpenError::NotADirectory { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::sync::Arc<std::io::Error> = f_source; }
    e::error::OpenError::OtherMode { path: f_path, is_cluster: f_is_cluster } => { let _: &std::path::PathBuf = f_path; let _: &bool = f_is_cluster; }
    e::error::OpenError::OtherCluster { path: f_path, found_cluster: f_found_cluster, found_node: f_found_node, cluster: f_cluster, node: f_node } => { let _: &std::path::PathBuf = f_path; let _: &u128 = f_found_cluster; let _: &u32 = f_found_node; let _: &u128 = f_cluster; let _: &u32 = f_node; }
    e::error::OpenError::OtherStorage { path: f_path, found: f_found, expected: f_expected } => { let _: &std::path::PathBuf = f_path; let _: &e::id::StorageId = f_found; let _: &e::id::StorageId = f_expected; }
    e::error::OpenError::NewerVersion { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::error::OpenError::BadIdentity { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::error::OpenError::NotWritable { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::sync::Arc<e::io::disk::DiskError> = f_source; }
    e::error::OpenError::BadPromises { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::error::OpenError::BadCopyList { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::error::OpenError::BadSharedFile { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::error::OpenError::DiskFull { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::sync::Arc<e::io::disk::DiskError> = f_source; }
    e::error::OpenError::TooFewFiles { source: f_source } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_source; }
    e::error::OpenError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::error::OpenError::SetAside { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::error::OpenError::Start { shard: f_shard, source: f_source } => { let _: &usize = f_shard; let _: &std::sync::Arc<e::io::StartError> = f_source; }
    e::error::OpenError::Thread { shard: f_shard, source: f_source } => { let _: &usize = f_shard; let _: &std::sync::Arc<std::io::Error> = f_source; }
    e::error::OpenError::ShardEnded { shard: f_shard } => { let _: &usize = f_shard; }
    _ => {}
} }
fn error_OpenError_1() where e::error::OpenError: Clone + From<e::io::disk::DiskError> + From<std::sync::Arc<e::io::disk::DiskError>> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_SpawnError_0(value: &e::error::SpawnError) { match value {
    e::error::SpawnError::NoSuchShard { shard: f_shard, shards: f_shards } => { let _: &e::ShardIndex = f_shard; let _: &usize = f_shards; }
    e::error::SpawnError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::SpawnError::Closed {  } => { }
    e::error::SpawnError::OtherEnvironment {  } => { }
    _ => {}
} }
fn error_SpawnError_1() where e::cluster::ListenError: From<e::error::SpawnError> {}
fn error_SpawnError_2() where e::error::SpawnError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_UnknownReason_0(value: &e::error::UnknownReason) { match value {
    e::error::UnknownReason::LeaseExpired {  } => { }
    e::error::UnknownReason::EpochEnded { promised: f_promised } => { let _: &e::Epoch = f_promised; }
    e::error::UnknownReason::Device { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::error::UnknownReason::TooFewFiles { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::error::UnknownReason::Closed {  } => { }
    e::error::UnknownReason::ShardEnded {  } => { }
    _ => {}
} }
fn error_UnknownReason_1() where e::error::UnknownReason: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn groups_CommitOrder_0(value: &e::groups::CommitOrder) { match value { e::groups::CommitOrder { writer: f_writer, epoch: f_epoch, sequence: f_sequence, .. } => { let _: &u64 = f_writer; let _: &u64 = f_epoch; let _: &u64 = f_sequence; } } }
fn groups_CommitOrder_1(a0: u64, a1: u64, a2: u64) { let _: e::groups::CommitOrder = <e::groups::CommitOrder>::new(a0, a1, a2); }
fn groups_CommitOrder_2() where e::groups::CommitOrder: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn groups_GroupError_0(value: &e::groups::GroupError) { match value {
    e::groups::GroupError::BadName {  } => { }
    e::groups::GroupError::Fenced { partition: f_partition } => { let _: &u32 = f_partition; }
    e::groups::GroupError::NotFound {  } => { }
    e::groups::GroupError::State { 0: f_0 } => { let _: &e::keyed::StateError = f_0; }
    _ => {}
} }
fn groups_GroupError_1() where e::groups::GroupError: Clone + From<e::keyed::StateError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn groups_Groups_0(value: &e::groups::Groups) { match value { e::groups::Groups { .. } => { } } }
async fn groups_Groups_1(a0: e::Partition) { let _: Result<e::groups::Groups, e::keyed::StateError> = <e::groups::Groups>::open(a0).await; }
fn groups_Groups_2(a0: &e::groups::Groups, a1: e::groups::StreamView) { let _: e::groups::Groups = <e::groups::Groups>::against(a0, a1); }
fn groups_Groups_3(a0: e::groups::Groups, a1: e::groups::CommitOrder) { let _: e::groups::Groups = <e::groups::Groups>::in_order(a0, a1); }
async fn groups_Groups_4(a0: &e::groups::Groups, a1: &str, a2: Vec<u32>) { let _: Result<e::groups::Joined, e::groups::GroupError> = <e::groups::Groups>::join(a0, a1, a2).await; }
async fn groups_Groups_5(a0: &e::groups::Groups, a1: &str, a2: u64, a3: Vec<(u32, e::Offset)>) { let _: Result<(), e::groups::GroupError> = <e::groups::Groups>::commit(a0, a1, a2, a3).await; }
async fn groups_Groups_6(a0: &e::groups::Groups, a1: &str, a2: Vec<(u32, e::Offset)>) { let _: Result<(), e::groups::GroupError> = <e::groups::Groups>::reset(a0, a1, a2).await; }
async fn groups_Groups_7(a0: &e::groups::Groups, a1: &str, a2: Vec<(u32, Option<(e::Offset, bytes::Bytes)>)>) { let _: Result<(), e::groups::GroupError> = <e::groups::Groups>::store(a0, a1, a2).await; }
async fn groups_Groups_8(a0: &e::groups::Groups, a1: &str, a2: Vec<(u32, Option<(e::Offset, bytes::Bytes)>)>, a3: std::collections::BTreeSet<u32>) { let _: Result<(), e::groups::GroupError> = <e::groups::Groups>::store_unless_lost(a0, a1, a2, a3).await; }
async fn groups_Groups_9(a0: &e::groups::Groups, a1: &str) { let _: Result<(), e::groups::GroupError> = <e::groups::Groups>::delete(a0, a1).await; }
async fn groups_Groups_10(a0: &e::groups::Groups) { let _: Result<(), e::keyed::StateError> = <e::groups::Groups>::catch_up(a0).await; }
async fn groups_Groups_11(a0: &e::groups::Groups, a1: Option<&str>, a2: Option<(&str, u32)>, a3: usize) { let _: Result<Vec<e::groups::Position>, e::groups::GroupError> = <e::groups::Groups>::positions(a0, a1, a2, a3).await; }
fn groups_Groups_12(a0: &e::groups::Groups) { let _: bool = <e::groups::Groups>::is_closed(a0); }
async fn groups_Groups_13(a0: &e::groups::Groups) { let _: e::keyed::StateError = <e::groups::Groups>::closed(a0).await; }
async fn groups_Groups_14(a0: &e::groups::Groups) { let _: () = <e::groups::Groups>::close(a0).await; }
fn groups_Groups_15() where e::groups::Groups: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn groups_Joined_0(value: &e::groups::Joined) { match value { e::groups::Joined { generation: f_generation, offsets: f_offsets, .. } => { let _: &u64 = f_generation; let _: &Vec<Option<e::Offset>> = f_offsets; } } }
fn groups_Joined_1() where e::groups::Joined: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::groups::METADATA_BYTES_MAX;

fn groups_Position_0(value: &e::groups::Position) { match value { e::groups::Position { group: f_group, partition: f_partition, offset: f_offset, generation: f_generation, metadata: f_metadata, predates_loss: f_predates_loss, .. } => { let _: &String = f_group; let _: &u32 = f_partition; let _: &Option<e::Offset> = f_offset; let _: &u64 = f_generation; let _: &bytes::Bytes = f_metadata; let _: &bool = f_predates_loss; } } }
fn groups_Position_1() where e::groups::Position: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn groups_StreamView_0(value: &e::groups::StreamView) { match value { e::groups::StreamView { partitions: f_partitions, logs: f_logs, .. } => { let _: &Option<u32> = f_partitions; let _: &std::collections::BTreeMap<u32, std::sync::Arc<e::LogBounds>> = f_logs; } } }
fn groups_StreamView_1() where e::groups::StreamView: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::keyed::BATCH_BYTES_MAX;

const _: usize = e::keyed::KEY_BYTES_MAX;

fn keyed_KeyedState_0(value: &e::keyed::KeyedState) { match value { e::keyed::KeyedState { .. } => { } } }
async fn keyed_KeyedState_1(a0: e::Partition) { let _: Result<e::keyed::KeyedState, e::keyed::StateError> = <e::keyed::KeyedState>::open(a0).await; }
fn keyed_KeyedState_2(a0: e::keyed::KeyedState, a1: e::Freshness) { let _: e::keyed::KeyedState = <e::keyed::KeyedState>::with_freshness(a0, a1); }
async fn keyed_KeyedState_3(a0: &e::keyed::KeyedState, a1: impl std::convert::AsRef<[u8]>) { let _: Result<Option<bytes::Bytes>, e::keyed::StateError> = <e::keyed::KeyedState>::get(a0, a1).await; }
async fn keyed_KeyedState_4(a0: &e::keyed::KeyedState, a1: impl std::convert::AsRef<[u8]>) { let _: Result<Vec<(bytes::Bytes, bytes::Bytes)>, e::keyed::StateError> = <e::keyed::KeyedState>::scan(a0, a1).await; }
async fn keyed_KeyedState_5(a0: &e::keyed::KeyedState, a1: impl std::convert::AsRef<[u8]>, a2: impl std::convert::AsRef<[u8]>) { let _: Result<(), e::keyed::StateError> = <e::keyed::KeyedState>::put(a0, a1, a2).await; }
async fn keyed_KeyedState_6(a0: &e::keyed::KeyedState, a1: impl std::convert::AsRef<[u8]>) { let _: Result<(), e::keyed::StateError> = <e::keyed::KeyedState>::delete(a0, a1).await; }
async fn keyed_KeyedState_7(a0: &e::keyed::KeyedState, a1: impl std::convert::AsRef<[u8]>, a2: Option<&[u8]>, a3: Option<&[u8]>) { let _: Result<(), e::keyed::StateError> = <e::keyed::KeyedState>::compare_and_set(a0, a1, a2, a3).await; }
async fn keyed_KeyedState_8(a0: &e::keyed::KeyedState, a1: e::keyed::StateBatch) { let _: Result<(), e::keyed::StateError> = <e::keyed::KeyedState>::write(a0, a1).await; }
fn keyed_KeyedState_9(a0: &e::keyed::KeyedState) { let _: bool = <e::keyed::KeyedState>::is_closed(a0); }
async fn keyed_KeyedState_10(a0: &e::keyed::KeyedState) { let _: () = <e::keyed::KeyedState>::close(a0).await; }
fn keyed_KeyedState_11() where e::keyed::KeyedState: Clone + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::keyed::STATE_BYTES_MAX;

fn keyed_StateBatch_0(value: &e::keyed::StateBatch) { match value { e::keyed::StateBatch { .. } => { } } }
fn keyed_StateBatch_1() { let _: e::keyed::StateBatch = <e::keyed::StateBatch>::new(); }
fn keyed_StateBatch_2(a0: e::keyed::StateBatch, a1: impl std::convert::AsRef<[u8]>, a2: Option<&[u8]>) { let _: e::keyed::StateBatch = <e::keyed::StateBatch>::expect(a0, a1, a2); }
fn keyed_StateBatch_3(a0: e::keyed::StateBatch, a1: impl std::convert::AsRef<[u8]>, a2: impl std::convert::AsRef<[u8]>) { let _: e::keyed::StateBatch = <e::keyed::StateBatch>::put(a0, a1, a2); }
fn keyed_StateBatch_4(a0: e::keyed::StateBatch, a1: impl std::convert::AsRef<[u8]>) { let _: e::keyed::StateBatch = <e::keyed::StateBatch>::delete(a0, a1); }
fn keyed_StateBatch_5() where e::keyed::StateBatch: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn keyed_StateError_0(value: &e::keyed::StateError) { match value {
    e::keyed::StateError::Mismatch { key: f_key, found: f_found } => { let _: &bytes::Bytes = f_key; let _: &Option<bytes::Bytes> = f_found; }
    e::keyed::StateError::TooLarge { what: f_what, bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &&'static str = f_what; let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::keyed::StateError::Full { bytes_max: f_bytes_max } => { let _: &usize = f_bytes_max; }
    e::keyed::StateError::InUse {  } => { }
    e::keyed::StateError::NotOwner {  } => { }
    e::keyed::StateError::HasRetention {  } => { }
    e::keyed::StateError::Foreign { offset: f_offset } => { let _: &e::Offset = f_offset; }
    e::keyed::StateError::Undecodable { offset: f_offset } => { let _: &e::Offset = f_offset; }
    e::keyed::StateError::SnapshotMissing { log_start: f_log_start } => { let _: &e::Offset = f_log_start; }
    e::keyed::StateError::Append { 0: f_0 } => { let _: &e::error::AppendError = f_0; }
    e::keyed::StateError::Read { 0: f_0 } => { let _: &e::error::ReadError = f_0; }
    e::keyed::StateError::Closed {  } => { }
    _ => {}
} }
fn keyed_StateError_1() where e::groups::GroupError: From<e::keyed::StateError> {}
fn keyed_StateError_2() where e::keyed::StateError: Clone + From<e::error::AppendError> + From<e::error::ReadError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn keyed_StateError_3() where e::queue::QueueError: From<e::keyed::StateError> {}

const _: usize = e::keyed::VALUE_BYTES_MAX;

fn offline_DirectoryContents_0(value: &e::offline::DirectoryContents) { match value { e::offline::DirectoryContents { identity: f_identity, partitions: f_partitions } => { let _: &e::offline::Identity = f_identity; let _: &Vec<e::offline::PartitionContents> = f_partitions; } } }
fn offline_DirectoryContents_1(a0: &e::offline::DirectoryContents, a1: &std::path::Path, a2: &e::PartitionName) { let _: Result<e::PartitionId, e::offline::OfflineError> = <e::offline::DirectoryContents>::id_of(a0, a1, a2); }
fn offline_DirectoryContents_2() where e::offline::DirectoryContents: Send + Sync + Unpin + std::fmt::Debug {}

fn offline_Fault_0(value: &e::offline::Fault) { match value { e::offline::Fault { path: f_path, positions: f_positions, kind: f_kind } => { let _: &std::path::PathBuf = f_path; let _: &Option<std::ops::Range<e::id::Position>> = f_positions; let _: &e::offline::FaultKind = f_kind; } } }
fn offline_Fault_1() where e::offline::Fault: Clone + Eq + From<e::status::JournalFault> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn offline_FaultKind_0(value: &e::offline::FaultKind) { match value {
    e::offline::FaultKind::Corrupt { offsets: f_offsets } => { let _: &std::ops::Range<e::Offset> = f_offsets; }
    e::offline::FaultKind::CutShort { offsets: f_offsets } => { let _: &std::ops::Range<e::Offset> = f_offsets; }
    e::offline::FaultKind::EndInDoubt { end: f_end } => { let _: &e::Offset = f_end; }
    e::offline::FaultKind::Journal { fault: f_fault } => { let _: &e::status::JournalFaultKind = f_fault; }
    e::offline::FaultKind::JournalUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::SegmentUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::EndDiffers { expected: f_expected, found: f_found } => { let _: &e::Offset = f_expected; let _: &e::Offset = f_found; }
    e::offline::FaultKind::CheckpointUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::CheckpointSlot { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::TableCopy {  } => { }
    e::offline::FaultKind::IndexCopy {  } => { }
    e::offline::FaultKind::Missing {  } => { }
    e::offline::FaultKind::CopyListUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::Torn {  } => { }
    e::offline::FaultKind::Footer {  } => { }
    e::offline::FaultKind::UnknownFile {  } => { }
    e::offline::FaultKind::DuplicateName { other: f_other } => { let _: &std::path::PathBuf = f_other; }
    _ => {}
} }
fn offline_FaultKind_1(a0: &e::offline::FaultKind) { let _: bool = <e::offline::FaultKind>::is_damage(a0); }
fn offline_FaultKind_2(a0: &e::offline::FaultKind) { let _: &'static str = <e::offline::FaultKind>::word(a0); }
fn offline_FaultKind_3() where e::offline::FaultKind: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn offline_KeptBatches_0(value: &e::offline::KeptBatches) { match value { e::offline::KeptBatches { .. } => { } } }
fn offline_KeptBatches_1() where e::offline::KeptBatches: Iterator + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_KeptError_0(value: &e::offline::KeptError) { match value {
    e::offline::KeptError::Io { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_source; }
    e::offline::KeptError::Damaged { path: f_path, position: f_position, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::id::Position = f_position; let _: &e::error::FormatError = f_source; }
    _ => {}
} }
fn offline_KeptError_1() where e::offline::KeptError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_KeptFile_0(value: &e::offline::KeptFile) { match value { e::offline::KeptFile { path: f_path, partition: f_partition, start: f_start, .. } => { let _: &std::path::PathBuf = f_path; let _: &e::PartitionName = f_partition; let _: &e::Offset = f_start; } } }
fn offline_KeptFile_1(a0: &std::path::Path) { let _: Option<e::offline::KeptFile> = <e::offline::KeptFile>::at(a0); }
fn offline_KeptFile_2(a0: &e::offline::KeptFile) { let _: Result<e::offline::KeptBatches, e::offline::KeptError> = <e::offline::KeptFile>::batches(a0); }
fn offline_KeptFile_3() where e::offline::KeptFile: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_OfflineError_0(value: &e::offline::OfflineError) { match value {
    e::offline::OfflineError::NotADataDirectory { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::offline::OfflineError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::offline::OfflineError::Identity { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::offline::OfflineError::UnknownPartition { path: f_path, name: f_name } => { let _: &std::path::PathBuf = f_path; let _: &e::PartitionName = f_name; }
    e::offline::OfflineError::AmbiguousName { name: f_name, paths: f_paths } => { let _: &e::PartitionName = f_name; let _: &Vec<std::path::PathBuf> = f_paths; }
    e::offline::OfflineError::Checkpoint { path: f_path, reason: f_reason } => { let _: &std::path::PathBuf = f_path; let _: &String = f_reason; }
    e::offline::OfflineError::BelowLogStart { name: f_name, from: f_from, log_start: f_log_start } => { let _: &e::PartitionName = f_name; let _: &u64 = f_from; let _: &u64 = f_log_start; }
    e::offline::OfflineError::BeyondEnd { name: f_name, from: f_from, end: f_end } => { let _: &e::PartitionName = f_name; let _: &u64 = f_from; let _: &u64 = f_end; }
    e::offline::OfflineError::EndInDoubt { name: f_name, end: f_end, path: f_path, positions: f_positions } => { let _: &e::PartitionName = f_name; let _: &u64 = f_end; let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; }
    e::offline::OfflineError::NewerVersion { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::offline::OfflineError::Segment { 0: f_0 } => { let _: &e::offline::OpenSegmentError = f_0; }
    e::offline::OfflineError::Scan { 0: f_0 } => { let _: &e::offline::ScanError = f_0; }
    e::offline::OfflineError::Read { 0: f_0 } => { let _: &e::offline::SegmentReadError = f_0; }
    e::offline::OfflineError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::offline::OfflineError::Io { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_source; }
    e::offline::OfflineError::Start { 0: f_0 } => { let _: &e::io::StartError = f_0; }
    _ => {}
} }
fn offline_OfflineError_1() where e::offline::OfflineError: From<e::io::StartError> + From<e::io::disk::DiskError> + From<e::offline::OpenSegmentError> + From<e::offline::ScanError> + From<e::offline::SegmentReadError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_PartitionContents_0(value: &e::offline::PartitionContents) { match value { e::offline::PartitionContents { path: f_path, checkpoint: f_checkpoint } => { let _: &std::path::PathBuf = f_path; let _: &Result<e::format::BelievedCheckpoint, e::offline::CheckpointError> = f_checkpoint; } } }
fn offline_PartitionContents_1(a0: &e::offline::PartitionContents) { let _: Option<e::PartitionName> = <e::offline::PartitionContents>::name(a0); }
fn offline_PartitionContents_2(a0: &e::offline::PartitionContents) { let _: std::path::PathBuf = <e::offline::PartitionContents>::checkpoint_path(a0); }
fn offline_PartitionContents_3() where e::offline::PartitionContents: Send + Sync + Unpin + std::fmt::Debug {}

fn offline_PartitionReport_0(value: &e::offline::PartitionReport) { match value { e::offline::PartitionReport { path: f_path, name: f_name, segments: f_segments, bytes: f_bytes, records: f_records, faults: f_faults } => { let _: &std::path::PathBuf = f_path; let _: &Option<e::PartitionName> = f_name; let _: &u64 = f_segments; let _: &u64 = f_bytes; let _: &u64 = f_records; let _: &Vec<e::offline::Fault> = f_faults; } } }
fn offline_PartitionReport_1() where e::offline::PartitionReport: Send + Sync + Unpin + std::fmt::Debug {}

fn offline_ReadOutcome_0(value: &e::offline::ReadOutcome) { match value { e::offline::ReadOutcome { log_start: f_log_start, end: f_end } => { let _: &e::Offset = f_log_start; let _: &e::Offset = f_end; } } }
fn offline_ReadOutcome_1() where e::offline::ReadOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_VerifyReport_0(value: &e::offline::VerifyReport) { match value { e::offline::VerifyReport { partitions: f_partitions, journal_faults: f_journal_faults } => { let _: &Vec<e::offline::PartitionReport> = f_partitions; let _: &Vec<e::offline::Fault> = f_journal_faults; } } }
fn offline_VerifyReport_1(a0: &e::offline::VerifyReport) { let _: bool = <e::offline::VerifyReport>::has_damage(a0); }
fn offline_VerifyReport_2() where e::offline::VerifyReport: Default + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_inspect_0(a0: &std::path::Path) { let _: Result<e::offline::DirectoryContents, e::offline::OfflineError> = e::offline::inspect(a0); }

fn offline_kept_files_0(a0: &std::path::Path) { let _: Result<Vec<e::offline::KeptFile>, e::offline::KeptError> = e::offline::kept_files(a0); }

fn offline_read_0(a0: &std::path::Path, a1: &e::PartitionName, a2: Option<e::Offset>, a3: impl std::ops::FnMut(&e::StoredBatch) -> std::ops::ControlFlow<()> + Send + 'static) { let _: Result<e::offline::ReadOutcome, e::offline::OfflineError> = e::offline::read(a0, a1, a2, a3); }

fn offline_shard_count_0(a0: &std::path::Path) { let _: Result<Option<usize>, e::offline::OfflineError> = e::offline::shard_count(a0); }

fn offline_verify_0(a0: &std::path::Path, a1: Option<&e::PartitionName>) { let _: Result<e::offline::VerifyReport, e::offline::OfflineError> = e::offline::verify(a0, a1); }

const _: std::time::Duration = e::queue::BACKOFF_MAX;

const _: &str = e::queue::DELAY_HEADER;

const _: &str = e::queue::DELIVERIES_HEADER;

fn queue_DeadLetters_0(value: &e::queue::DeadLetters) { match value { e::queue::DeadLetters { batch: f_batch, .. } => { let _: &e::RecordBatch = f_batch; } } }
fn queue_DeadLetters_1() where e::queue::DeadLetters: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn queue_Delivery_0(value: &e::queue::Delivery) { match value { e::queue::Delivery { receipt: f_receipt, deliveries: f_deliveries, record: f_record, .. } => { let _: &e::queue::Receipt = f_receipt; let _: &u32 = f_deliveries; let _: &e::StoredRecord = f_record; } } }
fn queue_Delivery_1() where e::queue::Delivery: Clone + Send + Sync + Unpin + std::fmt::Debug {}

const _: std::time::Duration = e::queue::LOCK_MAX;

const _: &str = e::queue::ORIGIN_HEADER;

const _: &str = e::queue::ORIGIN_ID_HEADER;

fn queue_Queue_0(value: &e::queue::Queue) { match value { e::queue::Queue { .. } => { } } }
async fn queue_Queue_1(a0: e::Partition, a1: e::queue::QueueSettings) { let _: Result<e::queue::Queue, e::queue::QueueError> = <e::queue::Queue>::open(a0, a1).await; }
async fn queue_Queue_2(a0: e::Partition) { let _: Result<e::queue::Queue, e::queue::QueueError> = <e::queue::Queue>::reopen(a0).await; }
fn queue_Queue_3(a0: &e::queue::Queue) { let _: &e::queue::QueueSettings = <e::queue::Queue>::settings(a0); }
fn queue_Queue_4(a0: &e::queue::Queue) { let _: &e::Partition = <e::queue::Queue>::partition(a0); }
async fn queue_Queue_5(a0: &e::queue::Queue, a1: e::RecordBatch) { let _: Result<e::Appended, e::queue::QueueError> = <e::queue::Queue>::send(a0, a1).await; }
async fn queue_Queue_6(a0: &e::queue::Queue, a1: &e::RecordBatch) { let _: Result<(), e::queue::QueueError> = <e::queue::Queue>::admit(a0, a1).await; }
fn queue_Queue_7(a0: &e::queue::Queue, a1: e::RecordLayout) { let _: Result<(), e::queue::QueueError> = <e::queue::Queue>::admit_layout(a0, a1); }
async fn queue_Queue_8(a0: &e::queue::Queue, a1: usize, a2: std::time::Duration) { let _: Result<Vec<e::queue::Delivery>, e::queue::QueueError> = <e::queue::Queue>::receive(a0, a1, a2).await; }
async fn queue_Queue_9(a0: &e::queue::Queue, a1: std::time::Duration) { let _: Result<bool, e::queue::QueueError> = <e::queue::Queue>::wait_ready(a0, a1).await; }
async fn queue_Queue_10(a0: &e::queue::Queue, a1: Vec<e::queue::Receipt>, a2: e::queue::Settlement) { let _: Result<(), e::queue::QueueError> = <e::queue::Queue>::settle(a0, a1, a2).await; }
async fn queue_Queue_11(a0: &e::queue::Queue) { let _: Result<e::queue::QueueStats, e::queue::QueueError> = <e::queue::Queue>::stats(a0).await; }
async fn queue_Queue_12(a0: &e::queue::Queue) { let _: Result<e::queue::DeadLetters, e::queue::QueueError> = <e::queue::Queue>::dead_letters(a0).await; }
async fn queue_Queue_13(a0: &e::queue::Queue, a1: e::id::StreamId, a2: e::Offset) { let _: Result<(), e::queue::QueueError> = <e::queue::Queue>::note_letter_stream(a0, a1, a2).await; }
async fn queue_Queue_14(a0: &e::queue::Queue, a1: e::queue::DeadLetters) { let _: Result<(), e::queue::QueueError> = <e::queue::Queue>::forwarded(a0, a1).await; }
async fn queue_Queue_15(a0: &e::queue::Queue) { let _: Result<u64, e::queue::QueueError> = <e::queue::Queue>::redrive(a0).await; }
async fn queue_Queue_16(a0: &e::queue::Queue, a1: u64, a2: e::Offset) { let _: Result<(), e::queue::QueueError> = <e::queue::Queue>::note_redriven(a0, a1, a2).await; }
fn queue_Queue_17(a0: &e::queue::Queue) { let _: bool = <e::queue::Queue>::is_closed(a0); }
async fn queue_Queue_18(a0: &e::queue::Queue) { let _: e::keyed::StateError = <e::queue::Queue>::closed(a0).await; }
async fn queue_Queue_19(a0: &e::queue::Queue) { let _: () = <e::queue::Queue>::close(a0).await; }
fn queue_Queue_20() where e::queue::Queue: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn queue_QueueError_0(value: &e::queue::QueueError) { match value {
    e::queue::QueueError::Stale { receipts: f_receipts } => { let _: &Vec<e::queue::Receipt> = f_receipts; }
    e::queue::QueueError::ForeignReceipt { receipt: f_receipt } => { let _: &e::queue::Receipt = f_receipt; }
    e::queue::QueueError::MalformedReceipt { text: f_text } => { let _: &String = f_text; }
    e::queue::QueueError::OutOfRange { rule: f_rule } => { let _: &&'static str = f_rule; }
    e::queue::QueueError::NoSettings {  } => { }
    e::queue::QueueError::OpaqueBatch {  } => { }
    e::queue::QueueError::TooManyDelayed { batches_max: f_batches_max } => { let _: &usize = f_batches_max; }
    e::queue::QueueError::Batch { 0: f_0 } => { let _: &e::error::BatchError = f_0; }
    e::queue::QueueError::Send { 0: f_0 } => { let _: &e::error::AppendError = f_0; }
    e::queue::QueueError::State { 0: f_0 } => { let _: &e::keyed::StateError = f_0; }
    _ => {}
} }
fn queue_QueueError_1() where e::queue::QueueError: Clone + From<e::error::AppendError> + From<e::error::BatchError> + From<e::keyed::StateError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn queue_QueueSettings_0(value: &e::queue::QueueSettings) { match value { e::queue::QueueSettings { visibility: f_visibility, deliveries_max: f_deliveries_max, retry_backoff: f_retry_backoff, dead_letter: f_dead_letter, .. } => { let _: &std::time::Duration = f_visibility; let _: &u32 = f_deliveries_max; let _: &std::time::Duration = f_retry_backoff; let _: &Option<e::id::StreamName> = f_dead_letter; } } }
fn queue_QueueSettings_1(a0: &e::queue::QueueSettings) { let _: Result<(), e::queue::QueueError> = <e::queue::QueueSettings>::check(a0); }
fn queue_QueueSettings_2() where e::queue::QueueSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn queue_QueueStats_0(value: &e::queue::QueueStats) { match value { e::queue::QueueStats { ready: f_ready, in_flight: f_in_flight, delayed: f_delayed, dead: f_dead, oldest_age: f_oldest_age, redriven_end: f_redriven_end, is_stalled: f_is_stalled, .. } => { let _: &u64 = f_ready; let _: &u64 = f_in_flight; let _: &u64 = f_delayed; let _: &u64 = f_dead; let _: &Option<std::time::Duration> = f_oldest_age; let _: &e::Offset = f_redriven_end; let _: &bool = f_is_stalled; } } }
fn queue_QueueStats_1() where e::queue::QueueStats: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: &str = e::queue::REASON_HEADER;

const _: usize = e::queue::RECEIVE_RECORDS_MAX;

const _: usize = e::queue::RUNS_MAX;

fn queue_Receipt_0(value: &e::queue::Receipt) { match value { e::queue::Receipt { .. } => { } } }
fn queue_Receipt_1() { let _: usize = <e::queue::Receipt>::BYTES; }
fn queue_Receipt_2(a0: e::queue::Receipt) { let _: u32 = <e::queue::Receipt>::partition(a0); }
fn queue_Receipt_3(a0: e::queue::Receipt) { let _: e::Offset = <e::queue::Receipt>::offset(a0); }
fn queue_Receipt_4(a0: e::queue::Receipt) { let _: u64 = <e::queue::Receipt>::generation(a0); }
fn queue_Receipt_5(a0: e::queue::Receipt, a1: e::id::StreamId) { let _: bool = <e::queue::Receipt>::is_from(a0, a1); }
fn queue_Receipt_6(a0: e::queue::Receipt) { let _: [u8; 24] = <e::queue::Receipt>::to_bytes(a0); }
fn queue_Receipt_7(a0: [u8; 24]) { let _: e::queue::Receipt = <e::queue::Receipt>::from_bytes(a0); }
fn queue_Receipt_8() where e::queue::Receipt: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr {}

fn queue_Settlement_0(value: &e::queue::Settlement) { match value {
    e::queue::Settlement::Acknowledge {  } => { }
    e::queue::Settlement::Release {  } => { }
    e::queue::Settlement::Reject {  } => { }
    e::queue::Settlement::Return {  } => { }
    e::queue::Settlement::Extend { 0: f_0 } => { let _: &Option<std::time::Duration> = f_0; }
    _ => {}
} }
fn queue_Settlement_1() where e::queue::Settlement: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn queue_delayed_0(a0: e::RecordBatch, a1: std::time::Duration) { let _: Result<e::RecordBatch, e::error::BatchError> = e::queue::delayed(a0, a1); }

fn queue_revived_0(a0: &mut e::RecordBatchBuilder, a1: &e::Record<'_>) { let _: Result<(), e::error::BatchError> = e::queue::revived(a0, a1); }

fn shard_of_0(a0: &e::PartitionId, a1: usize) { let _: e::ShardIndex = e::shard_of(a0, a1); }

fn status_CloseReport_0(value: &e::status::CloseReport) { match value { e::status::CloseReport { clean: f_clean, unclean: f_unclean } => { let _: &usize = f_clean; let _: &Vec<e::PartitionId> = f_unclean; } } }
fn status_CloseReport_1() where e::status::CloseReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn status_EngineMetrics_0(value: &e::status::EngineMetrics) { match value { e::status::EngineMetrics { shards: f_shards } => { let _: &Vec<e::status::ShardMetrics> = f_shards; } } }
fn status_EngineMetrics_1() where e::status::EngineMetrics: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn status_OpenReport_0(value: &e::status::OpenReport) { match value { e::status::OpenReport { is_ring: f_is_ring, partitions: f_partitions, set_aside: f_set_aside, missing: f_missing, journal_faults: f_journal_faults } => { let _: &bool = f_is_ring; let _: &Vec<e::status::PartitionOpened> = f_partitions; let _: &Vec<e::status::SetAside> = f_set_aside; let _: &Vec<e::PartitionId> = f_missing; let _: &Vec<e::status::JournalFault> = f_journal_faults; } } }
fn status_OpenReport_1() where e::status::OpenReport: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn status_PackMetrics_0(value: &e::status::PackMetrics) { match value { e::status::PackMetrics { packs: f_packs, pack_bytes: f_pack_bytes, reclaimable_bytes: f_reclaimable_bytes, flushes: f_flushes, in_place_bytes: f_in_place_bytes, rewritten_bytes: f_rewritten_bytes, promotions: f_promotions, has_lost_journal: f_has_lost_journal, .. } => { let _: &u64 = f_packs; let _: &u64 = f_pack_bytes; let _: &u64 = f_reclaimable_bytes; let _: &u64 = f_flushes; let _: &u64 = f_in_place_bytes; let _: &u64 = f_rewritten_bytes; let _: &u64 = f_promotions; let _: &bool = f_has_lost_journal; } } }
fn status_PackMetrics_1() where e::status::PackMetrics: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn status_PartitionOpened_0(value: &e::status::PartitionOpened) { match value { e::status::PartitionOpened { id: f_id, name: f_name, log_end: f_log_end, recovery: f_recovery } => { let _: &e::PartitionId = f_id; let _: &e::PartitionName = f_name; let _: &e::Offset = f_log_end; let _: &Option<e::status::Recovery> = f_recovery; } } }
fn status_PartitionOpened_1() where e::status::PartitionOpened: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn status_PartitionStatus_0(value: &e::status::PartitionStatus) { match value { e::status::PartitionStatus { id: f_id, name: f_name, shard: f_shard, watermarks: f_watermarks, promised: f_promised, owned: f_owned, successors: f_successors, segments: f_segments, segment_bytes: f_segment_bytes, preallocated_bytes: f_preallocated_bytes, damaged_segments: f_damaged_segments, is_disk_full: f_is_disk_full, is_cut_off: f_is_cut_off, is_closed: f_is_closed, stopped: f_stopped } => { let _: &e::PartitionId = f_id; let _: &e::PartitionName = f_name; let _: &e::ShardIndex = f_shard; let _: &e::Watermarks = f_watermarks; let _: &e::Epoch = f_promised; let _: &Option<e::Epoch> = f_owned; let _: &Vec<e::id::NodeId> = f_successors; let _: &u64 = f_segments; let _: &u64 = f_segment_bytes; let _: &u64 = f_preallocated_bytes; let _: &u64 = f_damaged_segments; let _: &bool = f_is_disk_full; let _: &bool = f_is_cut_off; let _: &bool = f_is_closed; let _: &Option<std::sync::Arc<e::io::disk::DiskError>> = f_stopped; } } }
fn status_PartitionStatus_1() where e::status::PartitionStatus: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn status_ReplicaFault_0(value: &e::status::ReplicaFault) { match value {
    e::status::ReplicaFault::SetAside {  } => { }
    e::status::ReplicaFault::Missing {  } => { }
    e::status::ReplicaFault::Stopped {  } => { }
    e::status::ReplicaFault::Halted {  } => { }
    e::status::ReplicaFault::TooLittleMemory {  } => { }
    e::status::ReplicaFault::DiskFull {  } => { }
    e::status::ReplicaFault::FilesLost {  } => { }
    _ => {}
} }
fn status_ReplicaFault_1() where e::status::ReplicaFault: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn status_ShardMetrics_0(value: &e::status::ShardMetrics) { match value { e::status::ShardMetrics { appends: f_appends, records: f_records, append_bytes: f_append_bytes, groups: f_groups, group_bytes: f_group_bytes, group_syncs: f_group_syncs, busy: f_busy, refused: f_refused, acknowledged: f_acknowledged, repeated: f_repeated, withheld: f_withheld, rolls: f_rolls, recycled_segments: f_recycled_segments, journal_frames: f_journal_frames, journal_groups: f_journal_groups, journal_bytes: f_journal_bytes, journal_memory_bytes: f_journal_memory_bytes, stored_groups: f_stored_groups, checkpoints: f_checkpoints, tail_reads: f_tail_reads, cold_reads: f_cold_reads, ahead_reads: f_ahead_reads, copied_reads: f_copied_reads, stopped: f_stopped, disk_full: f_disk_full, shortened_segments: f_shortened_segments, allocated_segments: f_allocated_segments, damaged_segments: f_damaged_segments, repaired_segments: f_repaired_segments, repaired_records: f_repaired_records, scrubbed_bytes: f_scrubbed_bytes, turns: f_turns, appends_in_flight: f_appends_in_flight, groups_in_flight: f_groups_in_flight, unfilled_bytes: f_unfilled_bytes, next_segment_bytes: f_next_segment_bytes, journal_file_bytes: f_journal_file_bytes, recycled_bytes: f_recycled_bytes, tail_bytes: f_tail_bytes, turn_latency: f_turn_latency, turn_latency_longest: f_turn_latency_longest, oldest_write: f_oldest_write, core: f_core } => { let _: &u64 = f_appends; let _: &u64 = f_records; let _: &u64 = f_append_bytes; let _: &u64 = f_groups; let _: &u64 = f_group_bytes; let _: &u64 = f_group_syncs; let _: &u64 = f_busy; let _: &u64 = f_refused; let _: &u64 = f_acknowledged; let _: &u64 = f_repeated; let _: &u64 = f_withheld; let _: &u64 = f_rolls; let _: &u64 = f_recycled_segments; let _: &u64 = f_journal_frames; let _: &u64 = f_journal_groups; let _: &u64 = f_journal_bytes; let _: &u64 = f_journal_memory_bytes; let _: &u64 = f_stored_groups; let _: &u64 = f_checkpoints; let _: &u64 = f_tail_reads; let _: &u64 = f_cold_reads; let _: &u64 = f_ahead_reads; let _: &u64 = f_copied_reads; let _: &u64 = f_stopped; let _: &u64 = f_disk_full; let _: &u64 = f_shortened_segments; let _: &u64 = f_allocated_segments; let _: &u64 = f_damaged_segments; let _: &u64 = f_repaired_segments; let _: &u64 = f_repaired_records; let _: &u64 = f_scrubbed_bytes; let _: &u64 = f_turns; let _: &u64 = f_appends_in_flight; let _: &u64 = f_groups_in_flight; let _: &u64 = f_unfilled_bytes; let _: &u64 = f_next_segment_bytes; let _: &u64 = f_journal_file_bytes; let _: &u64 = f_recycled_bytes; let _: &u64 = f_tail_bytes; let _: &std::time::Duration = f_turn_latency; let _: &std::time::Duration = f_turn_latency_longest; let _: &Option<std::time::Duration> = f_oldest_write; let _: &Option<usize> = f_core; } } }
fn status_ShardMetrics_1(a0: &e::status::ShardMetrics) { let _: u64 = <e::status::ShardMetrics>::preallocated_bytes(a0); }
fn status_ShardMetrics_2() where e::status::ShardMetrics: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::BATCHES_KEPT;

const _: usize = e::BATCH_BYTES_MAX;

fn Compression_0(value: &e::Compression) { match value {
    e::Compression::None {  } => { }
    e::Compression::Lz4 {  } => { }
    e::Compression::Zstd {  } => { }
    _ => {}
} }
fn Compression_1(a0: e::Compression) { let _: bool = <e::Compression>::is_available(a0); }
fn Compression_2() where e::Compression: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn Encoding_0(value: &e::Encoding) { match value { e::Encoding { layout: f_layout, compression: f_compression, .. } => { let _: &e::RecordLayout = f_layout; let _: &e::Compression = f_compression; } } }
fn Encoding_1(a0: e::Encoding) { let _: u8 = <e::Encoding>::to_byte(a0); }
fn Encoding_2(a0: u8) { let _: Result<e::Encoding, e::error::BatchError> = <e::Encoding>::from_byte(a0); }
fn Encoding_3() where e::Encoding: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Epoch_0(value: &e::Epoch) { match value { e::Epoch { .. } => { } } }
fn Epoch_1() { let _: e::Epoch = <e::Epoch>::NONE; }
fn Epoch_2(a0: u32, a1: e::id::NodeId) { let _: e::Epoch = <e::Epoch>::named(a0, a1); }
fn Epoch_3(a0: u32, a1: u8, a2: e::id::NodeId) { let _: e::Epoch = <e::Epoch>::self_elected(a0, a1, a2); }
fn Epoch_4(a0: u32) { let _: e::Epoch = <e::Epoch>::promise_of(a0); }
fn Epoch_5(a0: u64) { let _: e::Epoch = <e::Epoch>::from_packed(a0); }
fn Epoch_6(a0: e::Epoch) { let _: u64 = <e::Epoch>::packed(a0); }
fn Epoch_7(a0: e::Epoch) { let _: u32 = <e::Epoch>::term(a0); }
fn Epoch_8(a0: e::Epoch) { let _: u8 = <e::Epoch>::ballot(a0); }
fn Epoch_9(a0: e::Epoch) { let _: Option<e::id::NodeId> = <e::Epoch>::node(a0); }
fn Epoch_10() where e::Epoch: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn FullRecords_0<'a>(value: &e::FullRecords<'a>) { match value { e::FullRecords { .. } => { } } }

const _: usize = e::HEADERS_BYTES_MAX;

fn Headers_0<'a>(value: &e::Headers<'a>) { match value { e::Headers { .. } => { } } }

const _: usize = e::KEY_BYTES_MAX;

fn Offset_0(value: &e::Offset) { match value { e::Offset { 0: f_0 } => { let _: &u64 = f_0; } } }
fn Offset_1() { let _: e::Offset = <e::Offset>::ZERO; }
fn Offset_2(a0: e::Offset, a1: u64) { let _: Option<e::Offset> = <e::Offset>::checked_add(a0, a1); }
fn Offset_3(a0: e::Offset, a1: e::Offset) { let _: u64 = <e::Offset>::records_since(a0, a1); }
fn Offset_4() where e::Offset: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn PartitionId_0(value: &e::PartitionId) { match value { e::PartitionId { stream: f_stream, index: f_index } => { let _: &e::id::StreamId = f_stream; let _: &e::id::PartitionIndex = f_index; } } }
fn PartitionId_1() where e::PartitionId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn PartitionName_0(value: &e::PartitionName) { match value { e::PartitionName { stream: f_stream, index: f_index } => { let _: &e::id::StreamName = f_stream; let _: &e::id::PartitionIndex = f_index; } } }
fn PartitionName_1() where e::PartitionName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr {}

fn PayloadRecords_0<'a>(value: &e::PayloadRecords<'a>) { match value { e::PayloadRecords { .. } => { } } }

fn Producer_0(value: &e::Producer) { match value { e::Producer { id: f_id, epoch: f_epoch, sequence: f_sequence } => { let _: &u64 = f_id; let _: &u32 = f_epoch; let _: &u64 = f_sequence; } } }
fn Producer_1() where e::Producer: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

const _: u32 = e::RECORDS_PER_BATCH_MAX;

const _: usize = e::RECORD_PREFIX_BYTES;

fn Record_0<'a>(value: &e::Record<'a>) { match value { e::Record { .. } => { } } }
fn Record_1<'a>(a0: &'a [u8]) { let _: e::Record<'a> = <e::Record<'a>>::new(a0); }
fn Record_2<'a>(a0: &'a [u8]) { let _: e::Record<'a> = <e::Record<'a>>::tombstone(a0); }
fn Record_3<'a>(a0: &e::Record<'a>) { let _: bool = <e::Record<'a>>::is_tombstone(a0); }
fn Record_4<'a>(a0: e::Record<'a>, a1: &'a [u8]) { let _: e::Record<'a> = <e::Record<'a>>::with_key(a0, a1); }
fn Record_5<'a>(a0: e::Record<'a>, a1: &'a [(&'a str, &'a [u8])]) { let _: e::Record<'a> = <e::Record<'a>>::with_headers(a0, a1); }
fn Record_6<'a>(a0: e::Record<'a>, a1: e::WallTime) { let _: e::Record<'a> = <e::Record<'a>>::with_timestamp(a0, a1); }
fn Record_7<'a>(a0: &e::Record<'a>) { let _: &'a [u8] = <e::Record<'a>>::value(a0); }
fn Record_8<'a>(a0: &e::Record<'a>) { let _: Option<&'a [u8]> = <e::Record<'a>>::key(a0); }
fn Record_9<'a>(a0: &e::Record<'a>) { let _: e::Headers<'a> = <e::Record<'a>>::headers(a0); }
fn Record_10<'a>(a0: e::Record<'a>, a1: e::WallTime) { let _: e::Record<'a> = <e::Record<'a>>::or_timestamp(a0, a1); }
fn Record_11<'a>(a0: &e::Record<'a>) { let _: e::WallTime = <e::Record<'a>>::timestamp(a0); }

fn RecordBatch_0(value: &e::RecordBatch) { match value { e::RecordBatch { .. } => { } } }
fn RecordBatch_1() { let _: e::RecordBatchBuilder = <e::RecordBatch>::builder(); }
fn RecordBatch_2(a0: &[u8]) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::single(a0); }
fn RecordBatch_3(a0: bytes::Bytes, a1: u32, a2: u32) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::from_payload(a0, a1, a2); }
fn RecordBatch_4(a0: e::Encoding, a1: bytes::Bytes, a2: u32, a3: u32) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::from_encoded(a0, a1, a2, a3); }
fn RecordBatch_5(a0: e::Encoding, a1: bytes::Bytes, a2: u32, a3: u32) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::decode(a0, a1, a2, a3); }
fn RecordBatch_6(a0: bytes::Bytes, a1: u32) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::opaque(a0, a1); }
fn RecordBatch_7(a0: e::RecordBatch, a1: e::Compression) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::compressed(a0, a1); }
fn RecordBatch_8(a0: e::RecordBatch) { let _: Result<e::RecordBatch, e::error::BatchError> = <e::RecordBatch>::decompressed(a0); }
fn RecordBatch_9(a0: &e::RecordBatch) { let _: Result<e::PayloadRecords<'_>, e::error::BatchError> = <e::RecordBatch>::iter(a0); }
fn RecordBatch_10(a0: &e::RecordBatch) { let _: e::Encoding = <e::RecordBatch>::encoding(a0); }
fn RecordBatch_11(a0: &e::RecordBatch) { let _: &bytes::Bytes = <e::RecordBatch>::shared_payload(a0); }
fn RecordBatch_12(a0: &e::RecordBatch) { let _: u32 = <e::RecordBatch>::records(a0); }
fn RecordBatch_13(a0: &e::RecordBatch) { let _: &[u8] = <e::RecordBatch>::payload(a0); }
fn RecordBatch_14(a0: &e::RecordBatch) { let _: u32 = <e::RecordBatch>::payload_crc(a0); }
fn RecordBatch_15(a0: &e::RecordBatch) { let _: bool = <e::RecordBatch>::is_empty(a0); }
fn RecordBatch_16(a0: &e::RecordBatch) { let _: usize = <e::RecordBatch>::bytes(a0); }
fn RecordBatch_17() where e::RecordBatch: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn RecordBatchBuilder_0(value: &e::RecordBatchBuilder) { match value { e::RecordBatchBuilder { .. } => { } } }
fn RecordBatchBuilder_1(a0: usize) { let _: e::RecordBatchBuilder = <e::RecordBatchBuilder>::with_capacity(a0); }
fn RecordBatchBuilder_2(a0: &mut e::RecordBatchBuilder, a1: &[u8]) { let _: Result<(), e::error::BatchError> = <e::RecordBatchBuilder>::push(a0, a1); }
fn RecordBatchBuilder_3(a0: &mut e::RecordBatchBuilder, a1: &e::Record<'_>) { let _: Result<(), e::error::BatchError> = <e::RecordBatchBuilder>::push_record(a0, a1); }
fn RecordBatchBuilder_4(a0: &e::RecordBatchBuilder) { let _: u32 = <e::RecordBatchBuilder>::records(a0); }
fn RecordBatchBuilder_5(a0: &e::RecordBatchBuilder) { let _: usize = <e::RecordBatchBuilder>::bytes(a0); }
fn RecordBatchBuilder_6(a0: e::RecordBatchBuilder) { let _: e::RecordBatch = <e::RecordBatchBuilder>::finish(a0); }
fn RecordBatchBuilder_7() where e::RecordBatchBuilder: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn RecordLayout_0(value: &e::RecordLayout) { match value {
    e::RecordLayout::Plain {  } => { }
    e::RecordLayout::Keyed {  } => { }
    e::RecordLayout::Opaque {  } => { }
    e::RecordLayout::Sparse {  } => { }
    e::RecordLayout::Gap {  } => { }
    _ => {}
} }
fn RecordLayout_1() where e::RecordLayout: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Records_0<'a>(value: &e::Records<'a>) { match value { e::Records { .. } => { } } }

fn StoredBatch_0(value: &e::StoredBatch) { match value { e::StoredBatch { .. } => { } } }
fn StoredBatch_1(a0: &bytes::Bytes) { let _: Result<e::StoredBatch, e::error::FormatError> = <e::StoredBatch>::decode(a0); }
fn StoredBatch_2(a0: &bytes::Bytes) { let _: Result<e::StoredBatch, e::error::FormatError> = <e::StoredBatch>::decode_trusted(a0); }
fn StoredBatch_3(a0: &e::StoredBatch) { let _: Result<(), e::error::FormatError> = <e::StoredBatch>::check_payload(a0); }
fn StoredBatch_4(a0: &e::StoredBatch) { let _: &bytes::Bytes = <e::StoredBatch>::bytes(a0); }
fn StoredBatch_5(a0: &e::StoredBatch) { let _: e::StoredBatch = <e::StoredBatch>::copied(a0); }
fn StoredBatch_6(a0: &e::StoredBatch) { let _: bool = <e::StoredBatch>::is_marker(a0); }
fn StoredBatch_7(a0: &e::StoredBatch) { let _: bytes::Bytes = <e::StoredBatch>::payload(a0); }
fn StoredBatch_8(a0: &e::StoredBatch) { let _: Result<Option<e::cluster::Descriptor>, e::error::FormatError> = <e::StoredBatch>::descriptor(a0); }
fn StoredBatch_9(a0: &e::StoredBatch) { let _: e::Offset = <e::StoredBatch>::base_offset(a0); }
fn StoredBatch_10(a0: &e::StoredBatch) { let _: e::Offset = <e::StoredBatch>::next_offset(a0); }
fn StoredBatch_11(a0: &e::StoredBatch) { let _: u32 = <e::StoredBatch>::records(a0); }
fn StoredBatch_12(a0: &e::StoredBatch) { let _: e::Epoch = <e::StoredBatch>::epoch(a0); }
fn StoredBatch_13(a0: &e::StoredBatch) { let _: e::WallTime = <e::StoredBatch>::append_time(a0); }
fn StoredBatch_14(a0: &e::StoredBatch) { let _: e::WallTime = <e::StoredBatch>::client_time(a0); }
fn StoredBatch_15(a0: &e::StoredBatch) { let _: e::Producer = <e::StoredBatch>::producer(a0); }
fn StoredBatch_16(a0: &e::StoredBatch) { let _: e::Encoding = <e::StoredBatch>::encoding(a0); }
fn StoredBatch_17(a0: &e::StoredBatch) { let _: e::Records<'_> = <e::StoredBatch>::iter(a0); }
fn StoredBatch_18(a0: &e::StoredBatch) { let _: Result<e::FullRecords<'_>, e::error::BatchError> = <e::StoredBatch>::full_records(a0); }
fn StoredBatch_19(a0: &e::StoredBatch) { let _: _ = <e::StoredBatch>::stored_records(a0); }
fn StoredBatch_20(a0: &e::StoredBatch, a1: e::Offset) { let _: Option<bytes::Bytes> = <e::StoredBatch>::record_bytes(a0, a1); }
fn StoredBatch_21() where e::StoredBatch: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn StoredRecord_0(value: &e::StoredRecord) { match value { e::StoredRecord { .. } => { } } }
fn StoredRecord_1(a0: &e::StoredRecord) { let _: e::Offset = <e::StoredRecord>::offset(a0); }
fn StoredRecord_2(a0: &e::StoredRecord) { let _: e::WallTime = <e::StoredRecord>::append_time(a0); }
fn StoredRecord_3(a0: &e::StoredRecord) { let _: &bytes::Bytes = <e::StoredRecord>::value(a0); }
fn StoredRecord_4(a0: &e::StoredRecord) { let _: Option<&bytes::Bytes> = <e::StoredRecord>::key(a0); }
fn StoredRecord_5(a0: &e::StoredRecord) { let _: e::Headers<'_> = <e::StoredRecord>::headers(a0); }
fn StoredRecord_6(a0: &e::StoredRecord) { let _: e::WallTime = <e::StoredRecord>::timestamp(a0); }
fn StoredRecord_7(a0: &e::StoredRecord) { let _: e::Record<'_> = <e::StoredRecord>::as_record(a0); }
fn StoredRecord_8() where e::StoredRecord: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn WallTime_0(value: &e::WallTime) { match value { e::WallTime { 0: f_0 } => { let _: &u64 = f_0; } } }
fn WallTime_1() { let _: e::WallTime = <e::WallTime>::UNKNOWN; }
fn WallTime_2() where e::WallTime: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn Watermarks_0(value: &e::Watermarks) { match value { e::Watermarks { log_start: f_log_start, durable: f_durable, committed: f_committed, log_end: f_log_end } => { let _: &e::Offset = f_log_start; let _: &e::Offset = f_durable; let _: &e::Offset = f_committed; let _: &e::Offset = f_log_end; } } }
fn Watermarks_1(a0: e::Offset, a1: e::Offset, a2: e::Offset) { let _: e::Watermarks = <e::Watermarks>::recovered(a0, a1, a2); }
fn Watermarks_2(a0: &mut e::Watermarks, a1: u64) { let _: () = <e::Watermarks>::admit(a0, a1); }
fn Watermarks_3(a0: &mut e::Watermarks, a1: e::Offset) { let _: () = <e::Watermarks>::make_durable(a0, a1); }
fn Watermarks_4(a0: &mut e::Watermarks, a1: e::Offset) { let _: () = <e::Watermarks>::commit(a0, a1); }
fn Watermarks_5(a0: &mut e::Watermarks, a1: e::Offset) { let _: () = <e::Watermarks>::trim(a0, a1); }
fn Watermarks_6(a0: &mut e::Watermarks, a1: e::Offset) { let _: () = <e::Watermarks>::truncate(a0, a1); }
fn Watermarks_7(a0: &mut e::Watermarks) { let _: () = <e::Watermarks>::stop_at_durable(a0); }
fn Watermarks_8() where e::Watermarks: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_Descriptor_0(value: &e::cluster::Descriptor) { match value { e::cluster::Descriptor { term: f_term, set: f_set, seal_sets: f_seal_sets, policy: f_policy, loss_generation: f_loss_generation, successors: f_successors } => { let _: &u32 = f_term; let _: &e::cluster::ReplicaSet = f_set; let _: &Vec<e::cluster::ReplicaSet> = f_seal_sets; let _: &e::cluster::Policy = f_policy; let _: &u64 = f_loss_generation; let _: &Vec<e::id::NodeId> = f_successors; } } }
fn cluster_Descriptor_1(a0: &e::cluster::Descriptor, a1: Option<e::id::NodeId>) { let _: Vec<e::id::NodeId> = <e::cluster::Descriptor>::nodes_beside(a0, a1); }
fn cluster_Descriptor_2(a0: &e::cluster::Descriptor) { let _: Vec<u8> = <e::cluster::Descriptor>::encode(a0); }
fn cluster_Descriptor_3(a0: &[u8]) { let _: Result<e::cluster::Descriptor, e::error::FormatError> = <e::cluster::Descriptor>::decode(a0); }
fn cluster_Descriptor_4() where e::cluster::Descriptor: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn cluster_LogPoint_0(value: &e::cluster::LogPoint) { match value { e::cluster::LogPoint { epoch: f_epoch, end: f_end } => { let _: &e::Epoch = f_epoch; let _: &e::Offset = f_end; } } }
fn cluster_LogPoint_1() { let _: e::cluster::LogPoint = <e::cluster::LogPoint>::START; }
fn cluster_LogPoint_2(a0: e::Epoch, a1: e::Offset) { let _: e::cluster::LogPoint = <e::cluster::LogPoint>::new(a0, a1); }
fn cluster_LogPoint_3() where e::cluster::LogPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn cluster_Member_0(value: &e::cluster::Member) { match value { e::cluster::Member { node: f_node, storage: f_storage } => { let _: &e::id::NodeId = f_node; let _: &e::id::StorageId = f_storage; } } }
fn cluster_Member_1() where e::cluster::Member: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn cluster_Policy_0(value: &e::cluster::Policy) { match value {
    e::cluster::Policy::FailClosed {  } => { }
    e::cluster::Policy::ServeSettled {  } => { }
    e::cluster::Policy::SelfElect {  } => { }
} }
fn cluster_Policy_1() where e::cluster::Policy: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

const _: usize = e::cluster::REPLICAS_MAX;

fn cluster_ReplicaSet_0(value: &e::cluster::ReplicaSet) { match value { e::cluster::ReplicaSet { members: f_members, ack_quorum: f_ack_quorum } => { let _: &Vec<e::cluster::Member> = f_members; let _: &u8 = f_ack_quorum; } } }
fn cluster_ReplicaSet_1() where e::cluster::ReplicaSet: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

const _: usize = e::cluster::SEAL_SETS_MAX;

fn compaction_Compaction_0(value: &e::compaction::Compaction) { match value { e::compaction::Compaction { dirty_percent: f_dirty_percent, lag_min: f_lag_min, lag_max: f_lag_max, tombstone_delay: f_tombstone_delay, .. } => { let _: &u8 = f_dirty_percent; let _: &std::time::Duration = f_lag_min; let _: &Option<std::time::Duration> = f_lag_max; let _: &std::time::Duration = f_tombstone_delay; } } }
fn compaction_Compaction_1() where e::compaction::Compaction: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: &str = e::compaction::TOMBSTONE_HEADER;

fn error_BatchError_0(value: &e::error::BatchError) { match value {
    e::error::BatchError::BatchTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::error::BatchError::TooManyRecords { records_max: f_records_max } => { let _: &u32 = f_records_max; }
    e::error::BatchError::Malformed { payload_bytes: f_payload_bytes, records: f_records } => { let _: &usize = f_payload_bytes; let _: &u32 = f_records; }
    e::error::BatchError::Checksum { expected: f_expected, found: f_found } => { let _: &u32 = f_expected; let _: &u32 = f_found; }
    e::error::BatchError::KeyTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::error::BatchError::HeadersTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::error::BatchError::UnknownEncoding { byte: f_byte } => { let _: &u8 = f_byte; }
    e::error::BatchError::CompressionUnavailable { compression: f_compression } => { let _: &e::Compression = f_compression; }
    e::error::BatchError::Decompression { compression: f_compression, stated_bytes: f_stated_bytes } => { let _: &e::Compression = f_compression; let _: &usize = f_stated_bytes; }
    e::error::BatchError::Compacted {  } => { }
    e::error::BatchError::Compressed { compression: f_compression } => { let _: &e::Compression = f_compression; }
    _ => {}
} }
fn error_BatchError_1() where e::error::BatchError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_FormatError_0(value: &e::error::FormatError) { match value {
    e::error::FormatError::Truncated { what: f_what, bytes: f_bytes, needed: f_needed } => { let _: &e::error::Structure = f_what; let _: &usize = f_bytes; let _: &usize = f_needed; }
    e::error::FormatError::Magic { what: f_what, found: f_found } => { let _: &e::error::Structure = f_what; let _: &u32 = f_found; }
    e::error::FormatError::NewerVersion { what: f_what, found: f_found, supported: f_supported } => { let _: &e::error::Structure = f_what; let _: &u16 = f_found; let _: &u16 = f_supported; }
    e::error::FormatError::HeaderCrc { what: f_what, stored: f_stored, computed: f_computed } => { let _: &e::error::Structure = f_what; let _: &u32 = f_stored; let _: &u32 = f_computed; }
    e::error::FormatError::PayloadCrc { what: f_what, stored: f_stored, computed: f_computed } => { let _: &e::error::Structure = f_what; let _: &u32 = f_stored; let _: &u32 = f_computed; }
    e::error::FormatError::Field { what: f_what, field: f_field, value: f_value } => { let _: &e::error::Structure = f_what; let _: &&'static str = f_field; let _: &u64 = f_value; }
    e::error::FormatError::Name { what: f_what, source: f_source } => { let _: &e::error::Structure = f_what; let _: &Box<e::id::NameError> = f_source; }
    _ => {}
} }
fn error_FormatError_1() where e::error::FormatError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_NameError_0(value: &e::error::NameError) { match value {
    e::error::NameError::Empty {  } => { }
    e::error::NameError::TooLong { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::error::NameError::LeadingDot {  } => { }
    e::error::NameError::Character { character: f_character } => { let _: &char = f_character; }
    e::error::NameError::NoPartition {  } => { }
    e::error::NameError::PartitionNumber { text: f_text, source: f_source } => { let _: &String = f_text; let _: &std::num::ParseIntError = f_source; }
    _ => {}
} }
fn error_NameError_1() where e::id::NameError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_SlotsError_0(value: &e::error::SlotsError) { match value {
    e::error::SlotsError::BothDamaged { first: f_first, second: f_second } => { let _: &e::error::FormatError = f_first; let _: &e::error::FormatError = f_second; }
    e::error::SlotsError::Newer { newer: f_newer } => { let _: &e::error::FormatError = f_newer; }
    e::error::SlotsError::SameSequence { sequence: f_sequence } => { let _: &u64 = f_sequence; }
    _ => {}
} }
fn error_SlotsError_1() where e::error::SlotsError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_Structure_0(value: &e::error::Structure) { match value {
    e::error::Structure::Batch {  } => { }
    e::error::Structure::Group {  } => { }
    e::error::Structure::SegmentHeader {  } => { }
    e::error::Structure::Footer {  } => { }
    e::error::Structure::JournalHeader {  } => { }
    e::error::Structure::JournalFrame {  } => { }
    e::error::Structure::Checkpoint {  } => { }
    e::error::Structure::Ledger {  } => { }
    e::error::Structure::CopyList {  } => { }
    e::error::Structure::Descriptor {  } => { }
    e::error::Structure::Identity {  } => { }
    e::error::Structure::ReplicaMessage {  } => { }
    e::error::Structure::Table {  } => { }
    e::error::Structure::PackIndex {  } => { }
    _ => {}
} }
fn error_Structure_1() where e::error::Structure: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

const _: usize = e::id::BLOCK_BYTES;

fn id_BootId_0(value: &e::id::BootId) { match value { e::id::BootId { 0: f_0 } => { let _: &u128 = f_0; } } }
fn id_BootId_1() where e::id::BootId: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn id_JournalId_0(value: &e::id::JournalId) { match value { e::id::JournalId { 0: f_0 } => { let _: &u64 = f_0; } } }
fn id_JournalId_1() where e::id::JournalId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_NodeId_0(value: &e::id::NodeId) { match value { e::id::NodeId { .. } => { } } }
fn id_NodeId_1() { let _: u32 = <e::id::NodeId>::MAX; }
fn id_NodeId_2() { let _: e::id::NodeId = <e::id::NodeId>::STANDALONE; }
fn id_NodeId_3(a0: u32) { let _: Option<e::id::NodeId> = <e::id::NodeId>::new(a0); }
fn id_NodeId_4(a0: e::id::NodeId) { let _: u32 = <e::id::NodeId>::get(a0); }
fn id_NodeId_5() where e::id::NodeId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_PartitionIndex_0(value: &e::id::PartitionIndex) { match value { e::id::PartitionIndex { 0: f_0 } => { let _: &u32 = f_0; } } }
fn id_PartitionIndex_1() where e::id::PartitionIndex: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_Position_0(value: &e::id::Position) { match value { e::id::Position { 0: f_0 } => { let _: &u64 = f_0; } } }
fn id_Position_1() { let _: e::id::Position = <e::id::Position>::ZERO; }
fn id_Position_2(a0: e::id::Position, a1: u64) { let _: e::id::Position = <e::id::Position>::plus(a0, a1); }
fn id_Position_3(a0: e::id::Position) { let _: bool = <e::id::Position>::is_block_aligned(a0); }
fn id_Position_4() where e::id::Position: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_SegmentId_0(value: &e::id::SegmentId) { match value { e::id::SegmentId { 0: f_0 } => { let _: &u64 = f_0; } } }
fn id_SegmentId_1() where e::id::SegmentId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_StorageId_0(value: &e::id::StorageId) { match value { e::id::StorageId { 0: f_0 } => { let _: &u128 = f_0; } } }
fn id_StorageId_1() where e::id::StorageId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_StreamId_0(value: &e::id::StreamId) { match value { e::id::StreamId { 0: f_0 } => { let _: &u128 = f_0; } } }
fn id_StreamId_1() where e::id::StreamId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_StreamName_0(value: &e::id::StreamName) { match value { e::id::StreamName { .. } => { } } }
fn id_StreamName_1() { let _: usize = <e::id::StreamName>::BYTES_MAX; }
fn id_StreamName_2(a0: impl std::convert::Into<String>) { let _: Result<e::id::StreamName, e::id::NameError> = <e::id::StreamName>::new(a0); }
fn id_StreamName_3(a0: &e::id::StreamName) { let _: &str = <e::id::StreamName>::as_str(a0); }
fn id_StreamName_4() where e::id::StreamName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn io_clock_ClockReading_0(value: &e::io::clock::ClockReading) { match value { e::io::clock::ClockReading { boottime: f_boottime, monotonic_raw: f_monotonic_raw } => { let _: &std::time::Duration = f_boottime; let _: &std::time::Duration = f_monotonic_raw; } } }
fn io_clock_ClockReading_1(a0: e::io::clock::ClockReading, a1: e::io::clock::ClockReading) { let _: std::time::Duration = <e::io::clock::ClockReading>::elapsed_for_holder(a0, a1); }
fn io_clock_ClockReading_2(a0: e::io::clock::ClockReading, a1: e::io::clock::ClockReading) { let _: std::time::Duration = <e::io::clock::ClockReading>::elapsed_for_waiter(a0, a1); }
fn io_clock_ClockReading_3(a0: e::io::clock::ClockReading, a1: e::io::clock::ClockReading) { let _: std::time::Duration = <e::io::clock::ClockReading>::parted_since(a0, a1); }
fn io_clock_ClockReading_4() where e::io::clock::ClockReading: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_DirectoryMode_0(value: &e::offline::DirectoryMode) { match value {
    e::offline::DirectoryMode::Standalone {  } => { }
    e::offline::DirectoryMode::Cluster { cluster: f_cluster } => { let _: &u128 = f_cluster; }
} }
fn offline_DirectoryMode_1() where e::offline::DirectoryMode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_Identity_0(value: &e::offline::Identity) { match value { e::offline::Identity { mode: f_mode, node: f_node, storage: f_storage } => { let _: &e::offline::DirectoryMode = f_mode; let _: &e::id::NodeId = f_node; let _: &e::id::StorageId = f_storage; } } }
fn offline_Identity_1(a0: &e::offline::Identity) { let _: Vec<u8> = <e::offline::Identity>::encode(a0); }
fn offline_Identity_2(a0: &[u8]) { let _: Result<e::offline::Identity, e::error::FormatError> = <e::offline::Identity>::decode(a0); }
fn offline_Identity_3() where e::offline::Identity: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_SegmentHeader_0(value: &e::offline::SegmentHeader) { match value { e::offline::SegmentHeader { partition: f_partition, segment: f_segment, file_bytes: f_file_bytes, created: f_created } => { let _: &e::PartitionId = f_partition; let _: &e::id::SegmentId = f_segment; let _: &u64 = f_file_bytes; let _: &e::WallTime = f_created; } } }
fn offline_SegmentHeader_1(a0: &e::offline::SegmentHeader, a1: &mut [u8]) { let _: () = <e::offline::SegmentHeader>::write(a0, a1); }
fn offline_SegmentHeader_2(a0: &[u8]) { let _: Result<e::offline::SegmentHeader, e::error::FormatError> = <e::offline::SegmentHeader>::decode(a0); }
fn offline_SegmentHeader_3() where e::offline::SegmentHeader: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn error_DiskError_0(value: &e::error::DiskError) { match value { e::error::DiskError { operation: f_operation, path: f_path, position: f_position, source: f_source } => { let _: &e::io::disk::DiskOperation = f_operation; let _: &std::path::PathBuf = f_path; let _: &Option<e::id::Position> = f_position; let _: &std::io::Error = f_source; } } }
fn error_DiskError_1(a0: e::io::disk::DiskOperation, a1: &std::path::Path, a2: Option<e::id::Position>, a3: std::io::Error) { let _: e::io::disk::DiskError = <e::io::disk::DiskError>::new(a0, a1, a2, a3); }
fn error_DiskError_2(a0: &e::io::disk::DiskError) { let _: bool = <e::io::disk::DiskError>::is_out_of_files(a0); }
fn error_DiskError_3(a0: &e::io::disk::DiskError) { let _: bool = <e::io::disk::DiskError>::is_full(a0); }
fn error_DiskError_4(a0: &e::io::disk::DiskError) { let _: bool = <e::io::disk::DiskError>::is_missing(a0); }
fn error_DiskError_5() where e::io::disk::DiskError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn io_ByteStream_0<C>(value: &e::io::ByteStream<C>) { match value { e::io::ByteStream { .. } => { } } }
fn io_ByteStream_1<C: e::io::transport::Connection>(a0: C) { let _: e::io::ByteStream<C> = <e::io::ByteStream<C>>::new(a0); }
fn io_ByteStream_2<C: e::io::transport::Connection>(a0: C, a1: bytes::Bytes) { let _: e::io::ByteStream<C> = <e::io::ByteStream<C>>::resume(a0, a1); }
fn io_ByteStream_3<C: e::io::transport::Connection>(a0: &e::io::ByteStream<C>) { let _: &C = <e::io::ByteStream<C>>::connection(a0); }
fn io_ByteStream_4<C: e::io::transport::Connection>(a0: &e::io::ByteStream<C>) { let _: usize = <e::io::ByteStream<C>>::buffered_bytes(a0); }
async fn io_ByteStream_5<C: e::io::transport::Connection>(a0: &e::io::ByteStream<C>, a1: Vec<bytes::Bytes>) { let _: Result<(), e::io::transport::TransportError> = <e::io::ByteStream<C>>::write(a0, a1).await; }
async fn io_ByteStream_6<C: e::io::transport::Connection>(a0: &mut e::io::ByteStream<C>, a1: usize) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <e::io::ByteStream<C>>::read_exact(a0, a1).await; }
async fn io_ByteStream_7<C: e::io::transport::Connection>(a0: &mut e::io::ByteStream<C>, a1: u8, a2: usize) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <e::io::ByteStream<C>>::read_until(a0, a1, a2).await; }
async fn io_ByteStream_8<C: e::io::transport::Connection, B>(a0: &mut e::io::ByteStream<C>, a1: B) where B: std::convert::AsMut<[u8]> + 'static { let _: Result<B, e::io::transport::TransportError> = <e::io::ByteStream<C>>::read_into::<B>(a0, a1).await; }

fn io_Environment_0<D: e::io::disk::Disk, T: e::io::transport::Transport>(value: &e::io::Environment<D, T>) { match value { e::io::Environment { disk: f_disk, transport: f_transport, runtime: f_runtime, clock: f_clock } => { let _: &D = f_disk; let _: &T = f_transport; let _: &std::rc::Rc<dyn e::io::runtime::Runtime> = f_runtime; let _: &std::sync::Arc<dyn e::io::clock::Clock> = f_clock; } } }

fn io_FailedSyncs_0(value: &e::io::FailedSyncs) { match value { e::io::FailedSyncs { .. } => { } } }
fn io_FailedSyncs_1(a0: &e::io::FailedSyncs) { let _: Option<&std::sync::Arc<e::io::disk::DiskError>> = <e::io::FailedSyncs>::first(a0); }
fn io_FailedSyncs_2(a0: &e::io::FailedSyncs) { let _: u64 = <e::io::FailedSyncs>::count(a0); }
fn io_FailedSyncs_3() where e::io::FailedSyncs: Default + Send + Sync + Unpin + std::fmt::Debug {}

async fn io_ShardMain_0<D: e::io::disk::Disk, T: e::io::transport::Transport, S: e::io::ShardMain>(a0: S, a1: e::io::Environment<D, T>) { let _: () = <S as e::io::ShardMain>::run::<D, T>(a0, a1).await; }
impl<S: e::io::ShardMain> e::io::ShardMain for Own<S> {
    fn run<D: e::io::disk::Disk, T: e::io::transport::Transport>(self: Self, _: e::io::Environment<D, T>) -> impl Future<Output = ()> { std::future::pending() }
}

fn io_StartError_0(value: &e::io::StartError) { match value {
    e::io::StartError::Arena { bytes: f_bytes, source: f_source } => { let _: &usize = f_bytes; let _: &std::io::Error = f_source; }
    e::io::StartError::Ring { source: f_source } => { let _: &std::io::Error = f_source; }
    e::io::StartError::Runtime { source: f_source } => { let _: &std::io::Error = f_source; }
    _ => {}
} }
fn io_StartError_1() where e::io::StartError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn io_StorageFinding_0(value: &e::io::StorageFinding) { match value {
    e::io::StorageFinding::InMemory { file_system: f_file_system, .. } => { let _: &&'static str = f_file_system; }
    e::io::StorageFinding::NotLocal { file_system: f_file_system, .. } => { let _: &&'static str = f_file_system; }
    e::io::StorageFinding::CacheNotFlushed {  } => { }
    e::io::StorageFinding::SectorsTooLarge { sector_bytes: f_sector_bytes, .. } => { let _: &u32 = f_sector_bytes; }
    e::io::StorageFinding::CopyOnWrite { file_system: f_file_system, .. } => { let _: &&'static str = f_file_system; }
    _ => {}
} }
fn io_StorageFinding_1(a0: &e::io::StorageFinding) { let _: &'static str = <e::io::StorageFinding>::code(a0); }
fn io_StorageFinding_2(a0: &e::io::StorageFinding) { let _: bool = <e::io::StorageFinding>::endangers_records(a0); }
fn io_StorageFinding_3(a0: &e::io::StorageFinding) { let _: &'static str = <e::io::StorageFinding>::advice(a0); }
fn io_StorageFinding_4() where e::io::StorageFinding: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn io_SystemClock_0(value: &e::io::SystemClock) { match value { e::io::SystemClock {  } => { } } }
fn io_SystemClock_1() where e::io::SystemClock: Clone + Copy + Default + Send + Sync + Unpin + e::io::clock::Clock + std::fmt::Debug {}

fn io_ThreadOptions_0(value: &e::io::ThreadOptions) { match value { e::io::ThreadOptions { arena_bytes: f_arena_bytes, clock: f_clock, failed_syncs: f_failed_syncs } => { let _: &usize = f_arena_bytes; let _: &std::sync::Arc<dyn e::io::clock::Clock> = f_clock; let _: &std::sync::Arc<e::io::FailedSyncs> = f_failed_syncs; } } }
fn io_ThreadOptions_1(a0: usize) { let _: e::io::ThreadOptions = <e::io::ThreadOptions>::new(a0); }
fn io_ThreadOptions_2() where e::io::ThreadOptions: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn io_arena_Arena_0(value: &e::io::arena::Arena) { match value { e::io::arena::Arena { .. } => { } } }
fn io_arena_Arena_1(a0: usize) { let _: e::io::arena::Arena = <e::io::arena::Arena>::new(a0); }
fn io_arena_Arena_2(a0: usize) { let _: std::io::Result<e::io::arena::Arena> = <e::io::arena::Arena>::map(a0); }
fn io_arena_Arena_3(a0: &e::io::arena::Arena, a1: usize) { let _: Option<e::io::arena::Extent> = <e::io::arena::Arena>::allocate(a0, a1); }
fn io_arena_Arena_4(a0: &e::io::arena::Arena, a1: usize) { let _: Option<e::io::arena::Extent> = <e::io::arena::Arena>::allocate_padded(a0, a1); }
fn io_arena_Arena_5(a0: &e::io::arena::Arena, a1: usize) { let _: bool = <e::io::arena::Arena>::could_lend(a0, a1); }
fn io_arena_Arena_6(a0: &e::io::arena::Arena) { let _: usize = <e::io::arena::Arena>::capacity_bytes(a0); }
fn io_arena_Arena_7(a0: &e::io::arena::Arena) { let _: usize = <e::io::arena::Arena>::available_bytes(a0); }
fn io_arena_Arena_8(a0: &e::io::arena::Arena) { let _: usize = <e::io::arena::Arena>::lent_bytes(a0); }
fn io_arena_Arena_9(a0: &e::io::arena::Arena, a1: &[u8]) { let _: bool = <e::io::arena::Arena>::contains(a0, a1); }
fn io_arena_Arena_10() where e::io::arena::Arena: Clone + Unpin + std::fmt::Debug {}

const _: usize = e::io::arena::EXTENT_BYTES_MAX;

fn io_arena_Extent_0(value: &e::io::arena::Extent) { match value { e::io::arena::Extent { .. } => { } } }
fn io_arena_Extent_1(a0: &e::io::arena::Extent) { let _: &[u8] = <e::io::arena::Extent>::as_slice(a0); }
fn io_arena_Extent_2(a0: &mut e::io::arena::Extent) { let _: &mut [u8] = <e::io::arena::Extent>::as_mut_slice(a0); }
fn io_arena_Extent_3(a0: &e::io::arena::Extent) { let _: usize = <e::io::arena::Extent>::len(a0); }
fn io_arena_Extent_4(a0: &e::io::arena::Extent) { let _: bool = <e::io::arena::Extent>::is_empty(a0); }
fn io_arena_Extent_5(a0: &mut e::io::arena::Extent, a1: usize) { let _: () = <e::io::arena::Extent>::truncate(a0, a1); }
fn io_arena_Extent_6(a0: e::io::arena::Extent) { let _: e::io::arena::SharedExtent = <e::io::arena::Extent>::freeze(a0); }
fn io_arena_Extent_7() where e::io::arena::Extent: Send + Sync + Unpin + std::fmt::Debug {}

fn io_arena_SharedExtent_0(value: &e::io::arena::SharedExtent) { match value { e::io::arena::SharedExtent { .. } => { } } }
fn io_arena_SharedExtent_1(a0: &e::io::arena::SharedExtent) { let _: &[u8] = <e::io::arena::SharedExtent>::as_slice(a0); }
fn io_arena_SharedExtent_2(a0: &e::io::arena::SharedExtent, a1: std::ops::Range<usize>) { let _: e::io::arena::SharedExtent = <e::io::arena::SharedExtent>::slice(a0, a1); }
fn io_arena_SharedExtent_3(a0: &e::io::arena::SharedExtent) { let _: usize = <e::io::arena::SharedExtent>::len(a0); }
fn io_arena_SharedExtent_4(a0: &e::io::arena::SharedExtent) { let _: bool = <e::io::arena::SharedExtent>::is_empty(a0); }
fn io_arena_SharedExtent_5(a0: &e::io::arena::SharedExtent) { let _: () = <e::io::arena::SharedExtent>::mark_lent(a0); }
fn io_arena_SharedExtent_6(a0: &e::io::arena::SharedExtent) { let _: bool = <e::io::arena::SharedExtent>::is_lent(a0); }
fn io_arena_SharedExtent_7(a0: &e::io::arena::SharedExtent) { let _: usize = <e::io::arena::SharedExtent>::held_bytes(a0); }
fn io_arena_SharedExtent_8(a0: e::io::arena::SharedExtent) { let _: bytes::Bytes = <e::io::arena::SharedExtent>::into_bytes(a0); }
fn io_arena_SharedExtent_9() where e::io::arena::SharedExtent: Clone + Send + Sync + Unpin + std::convert::AsRef<[u8]> + std::fmt::Debug {}

fn io_clock_Clock_0<S: e::io::clock::Clock>(a0: &S) { let _: e::io::clock::ClockReading = <S as e::io::clock::Clock>::now(a0); }
fn io_clock_Clock_1<S: e::io::clock::Clock>(a0: &S) { let _: std::time::Duration = <S as e::io::clock::Clock>::tick(a0); }
fn io_clock_Clock_2<S: e::io::clock::Clock>(a0: &S) { let _: e::WallTime = <S as e::io::clock::Clock>::wall(a0); }
fn io_clock_Clock_3<S: e::io::clock::Clock>(a0: &S) { let _: bool = <S as e::io::clock::Clock>::is_wall_trusted(a0); }
impl<S: e::io::clock::Clock> e::io::clock::Clock for Own<S> {
    fn now(self: &Self) -> e::io::clock::ClockReading { unreachable!() }
    fn tick(self: &Self) -> std::time::Duration { unreachable!() }
    fn wall(self: &Self) -> e::WallTime { unreachable!() }
}

fn io_disk_DirectoryEntry_0(value: &e::io::disk::DirectoryEntry) { match value { e::io::disk::DirectoryEntry { name: f_name, is_directory: f_is_directory, length_bytes: f_length_bytes, file_system: f_file_system } => { let _: &String = f_name; let _: &bool = f_is_directory; let _: &u64 = f_length_bytes; let _: &u64 = f_file_system; } } }
fn io_disk_DirectoryEntry_1() where e::io::disk::DirectoryEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_disk_DirectoryLook_0(value: &e::io::disk::DirectoryLook) { match value { e::io::disk::DirectoryLook { entries: f_entries, content: f_content } => { let _: &Result<Vec<e::io::disk::DirectoryEntry>, e::io::disk::DiskError> = f_entries; let _: &Result<Vec<u8>, e::io::disk::DiskError> = f_content; } } }
fn io_disk_DirectoryLook_1() where e::io::disk::DirectoryLook: Send + Sync + Unpin + std::fmt::Debug {}

fn io_disk_Disk_0<S: e::io::disk::Disk>(a0: &S) { let _: &e::io::arena::Arena = <S as e::io::disk::Disk>::arena(a0); }
fn io_disk_Disk_1<S: e::io::disk::Disk>(a0: &S) { let _: &e::io::FailedSyncs = <S as e::io::disk::Disk>::failed_syncs(a0); }
fn io_disk_Disk_2<S: e::io::disk::Disk>(a0: &S) { let _: Option<e::id::BootId> = <S as e::io::disk::Disk>::boot(a0); }
async fn io_disk_Disk_3<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::wait_for_writes(a0, a1).await; }
async fn io_disk_Disk_4<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path, a2: e::io::disk::OpenMode) { let _: Result<<S as e::io::disk::Disk>::File, e::io::disk::DiskError> = <S as e::io::disk::Disk>::open(a0, a1, a2).await; }
async fn io_disk_Disk_5<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::create_directory(a0, a1).await; }
async fn io_disk_Disk_6<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<Vec<u8>, e::io::disk::DiskError> = <S as e::io::disk::Disk>::read_file(a0, a1).await; }
async fn io_disk_Disk_7<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<Vec<e::io::disk::DirectoryEntry>, e::io::disk::DiskError> = <S as e::io::disk::Disk>::list(a0, a1).await; }
async fn io_disk_Disk_8<S: e::io::disk::Disk>(a0: &S, a1: Vec<std::path::PathBuf>, a2: &'static str) { let _: Result<Vec<e::io::disk::DirectoryLook>, e::io::disk::DiskError> = <S as e::io::disk::Disk>::look_into(a0, a1, a2).await; }
async fn io_disk_Disk_9<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path, a2: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::rename(a0, a1, a2).await; }
async fn io_disk_Disk_10<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path, a2: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::link(a0, a1, a2).await; }
async fn io_disk_Disk_11<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::remove(a0, a1).await; }
async fn io_disk_Disk_12<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::remove_directory(a0, a1).await; }
async fn io_disk_Disk_13<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::sync_directory(a0, a1).await; }
async fn io_disk_Disk_14<S: e::io::disk::Disk>(a0: &S, a1: Vec<std::path::PathBuf>) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::sync_all(a0, a1).await; }
async fn io_disk_Disk_15<S: e::io::disk::Disk>(a0: &S, a1: &[<S as e::io::disk::Disk>::File]) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::sync_in_place(a0, a1).await; }
async fn io_disk_Disk_16<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<e::io::disk::DiskSpace, e::io::disk::DiskError> = <S as e::io::disk::Disk>::space(a0, a1).await; }
impl<S: e::io::disk::Disk> e::io::disk::Disk for Own<S> {
    type File = S::File;
    fn arena(self: &Self) -> &e::io::arena::Arena { unreachable!() }
    fn failed_syncs(self: &Self) -> &e::io::FailedSyncs { unreachable!() }
    fn boot(self: &Self) -> Option<e::id::BootId> { unreachable!() }
    fn wait_for_writes(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn open(self: &Self, _: &std::path::Path, _: e::io::disk::OpenMode) -> impl Future<Output = Result<<Self as e::io::disk::Disk>::File, e::io::disk::DiskError>> { std::future::pending() }
    fn create_directory(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn read_file(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<Vec<u8>, e::io::disk::DiskError>> { std::future::pending() }
    fn list(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<Vec<e::io::disk::DirectoryEntry>, e::io::disk::DiskError>> { std::future::pending() }
    fn rename(self: &Self, _: &std::path::Path, _: &std::path::Path) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn remove(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn remove_directory(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn sync_directory(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn sync_all(self: &Self, _: Vec<std::path::PathBuf>) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn space(self: &Self, _: &std::path::Path) -> impl Future<Output = Result<e::io::disk::DiskSpace, e::io::disk::DiskError>> { std::future::pending() }
}

fn io_disk_DiskFile_0<S: e::io::disk::DiskFile>(a0: &S) { let _: &std::path::Path = <S as e::io::disk::DiskFile>::path(a0); }
async fn io_disk_DiskFile_1<S: e::io::disk::DiskFile>(a0: &S, a1: e::io::arena::SharedExtent, a2: e::id::Position, a3: e::io::disk::WriteMode) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::write(a0, a1, a2, a3).await; }
async fn io_disk_DiskFile_2<S: e::io::disk::DiskFile>(a0: &S, a1: e::io::arena::Extent, a2: e::id::Position) { let _: Result<e::io::arena::Extent, e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::read(a0, a1, a2).await; }
fn io_disk_DiskFile_3<S: e::io::disk::DiskFile>(a0: &S) { let _: bool = <S as e::io::disk::DiskFile>::shares_syncs(a0); }
fn io_disk_DiskFile_4<S: e::io::disk::DiskFile>(a0: &S) { let _: bool = <S as e::io::disk::DiskFile>::is_prewritten(a0); }
fn io_disk_DiskFile_5<S: e::io::disk::DiskFile>(a0: &S) { let _: bool = <S as e::io::disk::DiskFile>::has_one_name(a0); }
async fn io_disk_DiskFile_6<S: e::io::disk::DiskFile>(a0: &S, a1: u64) { let _: Result<bool, e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::allocate(a0, a1).await; }
async fn io_disk_DiskFile_7<S: e::io::disk::DiskFile>(a0: &S) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::sync(a0).await; }
async fn io_disk_DiskFile_8<S: e::io::disk::DiskFile>(a0: &S) { let _: Result<u64, e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::length(a0).await; }
async fn io_disk_DiskFile_9<S: e::io::disk::DiskFile>(a0: &S, a1: u64) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::set_length(a0, a1).await; }
impl<S: e::io::disk::DiskFile> e::io::disk::DiskFile for Own<S> {
    fn path(self: &Self) -> &std::path::Path { unreachable!() }
    fn write(self: &Self, _: e::io::arena::SharedExtent, _: e::id::Position, _: e::io::disk::WriteMode) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn read(self: &Self, _: e::io::arena::Extent, _: e::id::Position) -> impl Future<Output = Result<e::io::arena::Extent, e::io::disk::DiskError>> { std::future::pending() }
    fn is_prewritten(self: &Self) -> bool { unreachable!() }
    fn allocate(self: &Self, _: u64) -> impl Future<Output = Result<bool, e::io::disk::DiskError>> { std::future::pending() }
    fn sync(self: &Self) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
    fn length(self: &Self) -> impl Future<Output = Result<u64, e::io::disk::DiskError>> { std::future::pending() }
    fn set_length(self: &Self, _: u64) -> impl Future<Output = Result<(), e::io::disk::DiskError>> { std::future::pending() }
}

fn io_disk_DiskOperation_0(value: &e::io::disk::DiskOperation) { match value {
    e::io::disk::DiskOperation::Open {  } => { }
    e::io::disk::DiskOperation::Read {  } => { }
    e::io::disk::DiskOperation::Write {  } => { }
    e::io::disk::DiskOperation::Sync {  } => { }
    e::io::disk::DiskOperation::Length {  } => { }
    e::io::disk::DiskOperation::CreateDirectory {  } => { }
    e::io::disk::DiskOperation::List {  } => { }
    e::io::disk::DiskOperation::Rename {  } => { }
    e::io::disk::DiskOperation::Remove {  } => { }
    e::io::disk::DiskOperation::SyncDirectory {  } => { }
    e::io::disk::DiskOperation::SyncAll {  } => { }
    e::io::disk::DiskOperation::Space {  } => { }
    e::io::disk::DiskOperation::Link {  } => { }
    _ => {}
} }
fn io_disk_DiskOperation_1() where e::io::disk::DiskOperation: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_disk_DiskSpace_0(value: &e::io::disk::DiskSpace) { match value { e::io::disk::DiskSpace { available_bytes: f_available_bytes, total_bytes: f_total_bytes } => { let _: &u64 = f_available_bytes; let _: &u64 = f_total_bytes; } } }
fn io_disk_DiskSpace_1(a0: &std::path::Path) { let _: std::io::Result<e::io::disk::DiskSpace> = <e::io::disk::DiskSpace>::of(a0); }
fn io_disk_DiskSpace_2() where e::io::disk::DiskSpace: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_disk_OpenMode_0(value: &e::io::disk::OpenMode) { match value {
    e::io::disk::OpenMode::Read {  } => { }
    e::io::disk::OpenMode::Write {  } => { }
    e::io::disk::OpenMode::CreateNew {  } => { }
} }
fn io_disk_OpenMode_1() where e::io::disk::OpenMode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_disk_WriteMode_0(value: &e::io::disk::WriteMode) { match value {
    e::io::disk::WriteMode::Written {  } => { }
    e::io::disk::WriteMode::Durable {  } => { }
} }
fn io_disk_WriteMode_1() where e::io::disk::WriteMode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_probe_storage_0(a0: &std::path::Path) { let _: std::io::Result<Vec<e::io::StorageFinding>> = e::io::probe_storage(a0); }

fn io_runtime_Runtime_0<S: e::io::runtime::Runtime>(a0: &S, a1: e::io::runtime::LocalFuture<()>) { let _: () = <S as e::io::runtime::Runtime>::spawn(a0, a1); }
fn io_runtime_Runtime_1<S: e::io::runtime::Runtime>(a0: &S, a1: e::io::runtime::LocalFuture<()>) { let _: () = <S as e::io::runtime::Runtime>::spawn_guest(a0, a1); }
fn io_runtime_Runtime_2<S: e::io::runtime::Runtime>(a0: &S, a1: std::time::Duration) { let _: e::io::runtime::LocalFuture<()> = <S as e::io::runtime::Runtime>::sleep(a0, a1); }
fn io_runtime_Runtime_3<S: e::io::runtime::Runtime>(a0: &S, a1: std::time::Duration) { let _: e::io::runtime::LocalFuture<()> = <S as e::io::runtime::Runtime>::rest(a0, a1); }
fn io_runtime_Runtime_4<S: e::io::runtime::Runtime>(a0: &S) { let _: std::time::Duration = <S as e::io::runtime::Runtime>::rest_min(a0); }
fn io_runtime_Runtime_5<S: e::io::runtime::Runtime>(a0: &S) { let _: u32 = <S as e::io::runtime::Runtime>::awake_turns_max(a0); }
fn io_runtime_Runtime_6<S: e::io::runtime::Runtime>(a0: &S) { let _: e::io::runtime::Turn = <S as e::io::runtime::Runtime>::turn(a0); }
fn io_runtime_Runtime_7<S: e::io::runtime::Runtime>(a0: &S) { let _: e::io::runtime::Turn = <S as e::io::runtime::Runtime>::busy_turn(a0); }
impl<S: e::io::runtime::Runtime> e::io::runtime::Runtime for Own<S> {
    fn spawn(self: &Self, _: e::io::runtime::LocalFuture<()>) -> () { unreachable!() }
    fn sleep(self: &Self, _: std::time::Duration) -> e::io::runtime::LocalFuture<()> { unreachable!() }
    fn turn(self: &Self) -> e::io::runtime::Turn { unreachable!() }
}

fn io_runtime_Turn_0(value: &e::io::runtime::Turn) { match value { e::io::runtime::Turn { .. } => { } } }
fn io_runtime_Turn_1(a0: e::io::runtime::LocalFuture<()>) { let _: e::io::runtime::Turn = <e::io::runtime::Turn>::new(a0); }
fn io_runtime_Turn_2() where e::io::runtime::Turn: Future + Unpin + std::fmt::Debug {}

const _: &str = e::io::tls::MEMBER_UNIT;

fn io_tls_MemberError_0(value: &e::io::tls::MemberError) { match value {
    e::io::tls::MemberError::Plaintext {  } => { }
    e::io::tls::MemberError::NotAMember {  } => { }
    e::io::tls::MemberError::OtherName { found: f_found, claimed: f_claimed } => { let _: &String = f_found; let _: &String = f_claimed; }
    _ => {}
} }
fn io_tls_MemberError_1() where e::io::tls::MemberError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn io_tls_PeerIdentity_0(value: &e::io::tls::PeerIdentity) { match value {
    e::io::tls::PeerIdentity::Plaintext {  } => { }
    e::io::tls::PeerIdentity::Anonymous {  } => { }
    e::io::tls::PeerIdentity::User { 0: f_0 } => { let _: &String = f_0; }
    e::io::tls::PeerIdentity::Member { 0: f_0 } => { let _: &String = f_0; }
    _ => {}
} }
fn io_tls_PeerIdentity_1() where e::io::tls::PeerIdentity: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_tls_SecureConnection_0<C>(value: &e::io::tls::SecureConnection<C>) { match value { e::io::tls::SecureConnection { .. } => { } } }
async fn io_tls_SecureConnection_1<C: e::io::transport::Connection>(a0: C, a1: Option<&e::io::tls::Tls>) { let _: Result<e::io::tls::SecureConnection<C>, e::io::transport::TransportError> = <e::io::tls::SecureConnection<C>>::connect(a0, a1).await; }
async fn io_tls_SecureConnection_2<C: e::io::transport::Connection>(a0: C, a1: Option<&e::io::tls::Tls>) { let _: Result<e::io::tls::SecureConnection<C>, e::io::transport::TransportError> = <e::io::tls::SecureConnection<C>>::accept(a0, a1).await; }
fn io_tls_SecureConnection_3<C: e::io::transport::Connection>(a0: &(impl e::io::transport::Transport<Connection = C>), a1: e::io::transport::DetachedConnection) { let _: Result<e::io::tls::SecureConnection<C>, e::io::transport::TransportError> = <e::io::tls::SecureConnection<C>>::attach(a0, a1); }

fn io_tls_Tls_0(value: &e::io::tls::Tls) { match value { e::io::tls::Tls { .. } => { } } }
fn io_tls_Tls_1(a0: e::io::tls::TlsFiles, a1: e::io::tls::TlsMode) { let _: Result<e::io::tls::Tls, e::io::tls::TlsError> = <e::io::tls::Tls>::load(a0, a1); }
fn io_tls_Tls_2(a0: &e::io::tls::Tls) { let _: e::io::tls::TlsMode = <e::io::tls::Tls>::mode(a0); }
fn io_tls_Tls_3(a0: &e::io::tls::Tls) { let _: Option<&e::io::tls::Tls> = <e::io::tls::Tls>::outgoing(a0); }
fn io_tls_Tls_4(a0: &e::io::tls::Tls) { let _: e::io::tls::PeerIdentity = <e::io::tls::Tls>::identity(a0); }
fn io_tls_Tls_5(a0: &e::io::tls::Tls) { let _: Option<std::time::Duration> = <e::io::tls::Tls>::valid_for(a0); }
fn io_tls_Tls_6(a0: &e::io::tls::Tls) { let _: bool = <e::io::tls::Tls>::is_renewal_overdue(a0); }
fn io_tls_Tls_7(a0: &e::io::tls::Tls) { let _: Option<String> = <e::io::tls::Tls>::reload_error(a0); }
fn io_tls_Tls_8(a0: &e::io::tls::Tls, a1: &e::io::tls::PeerIdentity, a2: Option<&str>) { let _: Result<(), e::io::tls::MemberError> = <e::io::tls::Tls>::check_member(a0, a1, a2); }
fn io_tls_Tls_9() where e::io::tls::Tls: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn io_tls_TlsError_0(value: &e::io::tls::TlsError) { match value {
    e::io::tls::TlsError::NotBuilt {  } => { }
    e::io::tls::TlsError::Read { path: f_path, reason: f_reason } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_reason; }
    e::io::tls::TlsError::Invalid { path: f_path, problem: f_problem } => { let _: &std::path::PathBuf = f_path; let _: &String = f_problem; }
    e::io::tls::TlsError::OtherSubject {  } => { }
    e::io::tls::TlsError::Thread { source: f_source } => { let _: &std::io::Error = f_source; }
    _ => {}
} }
fn io_tls_TlsError_1() where e::io::tls::TlsError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn io_tls_TlsFiles_0(value: &e::io::tls::TlsFiles) { match value { e::io::tls::TlsFiles { .. } => { } } }
fn io_tls_TlsFiles_1(a0: impl std::convert::Into<std::path::PathBuf>) { let _: e::io::tls::TlsFiles = <e::io::tls::TlsFiles>::new(a0); }
fn io_tls_TlsFiles_2(a0: e::io::tls::TlsFiles, a1: impl std::convert::Into<std::path::PathBuf>, a2: impl std::convert::Into<std::path::PathBuf>) { let _: e::io::tls::TlsFiles = <e::io::tls::TlsFiles>::with_certificate(a0, a1, a2); }
fn io_tls_TlsFiles_3() where e::io::tls::TlsFiles: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_tls_TlsMode_0(value: &e::io::tls::TlsMode) { match value {
    e::io::tls::TlsMode::Accept {  } => { }
    e::io::tls::TlsMode::Prefer {  } => { }
    e::io::tls::TlsMode::Require {  } => { }
    _ => {}
} }
fn io_tls_TlsMode_1() where e::io::tls::TlsMode: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_transport_Connection_0<S: e::io::transport::Connection>(a0: &S) { let _: std::net::SocketAddr = <S as e::io::transport::Connection>::peer(a0); }
fn io_transport_Connection_1<S: e::io::transport::Connection>(a0: &S) { let _: e::io::tls::PeerIdentity = <S as e::io::transport::Connection>::peer_identity(a0); }
async fn io_transport_Connection_2<S: e::io::transport::Connection>(a0: &S, a1: Vec<bytes::Bytes>) { let _: Result<(), e::io::transport::TransportError> = <S as e::io::transport::Connection>::send(a0, a1).await; }
async fn io_transport_Connection_3<S: e::io::transport::Connection>(a0: &S) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <S as e::io::transport::Connection>::receive(a0).await; }
async fn io_transport_Connection_4<S: e::io::transport::Connection>(a0: &S, a1: usize) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <S as e::io::transport::Connection>::receive_up_to(a0, a1).await; }
async fn io_transport_Connection_5<S: e::io::transport::Connection>(a0: &S, a1: Vec<bytes::Bytes>) { let _: Result<(), e::io::transport::TransportError> = <S as e::io::transport::Connection>::send_bytes(a0, a1).await; }
async fn io_transport_Connection_6<S: e::io::transport::Connection>(a0: &S) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <S as e::io::transport::Connection>::receive_bytes(a0).await; }
async fn io_transport_Connection_7<B: std::convert::AsMut<[u8]> + 'static, S: e::io::transport::Connection>(a0: &S, a1: B, a2: std::ops::Range<usize>) { let _: Result<(B, bytes::Bytes), e::io::transport::TransportError> = <S as e::io::transport::Connection>::receive_into::<B>(a0, a1, a2).await; }
fn io_transport_Connection_8<S: e::io::transport::Connection>(a0: &S) { let _: Option<e::io::transport::DetachedConnection> = <S as e::io::transport::Connection>::detach(a0); }
fn io_transport_Connection_9<S: e::io::transport::Connection>(a0: &S) { let _: () = <S as e::io::transport::Connection>::close(a0); }
impl<S: e::io::transport::Connection> e::io::transport::Connection for Own<S> {
    fn peer(self: &Self) -> std::net::SocketAddr { unreachable!() }
    fn send(self: &Self, _: Vec<bytes::Bytes>) -> impl Future<Output = Result<(), e::io::transport::TransportError>> { std::future::pending() }
    fn receive_up_to(self: &Self, _: usize) -> impl Future<Output = Result<Option<bytes::Bytes>, e::io::transport::TransportError>> { std::future::pending() }
    fn close(self: &Self) -> () { unreachable!() }
}

fn io_transport_DetachedConnection_0(value: &e::io::transport::DetachedConnection) { match value { e::io::transport::DetachedConnection { .. } => { } } }
fn io_transport_DetachedConnection_1() where e::io::transport::DetachedConnection: Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::io::transport::FRAME_BYTES_MAX;

fn io_transport_Listener_0<S: e::io::transport::Listener>(a0: &S) { let _: std::net::SocketAddr = <S as e::io::transport::Listener>::local_address(a0); }
async fn io_transport_Listener_1<S: e::io::transport::Listener>(a0: &S) { let _: Result<<S as e::io::transport::Listener>::Connection, e::io::transport::TransportError> = <S as e::io::transport::Listener>::accept(a0).await; }
fn io_transport_Listener_2<S: e::io::transport::Listener>(a0: &S) { let _: Result<e::io::transport::SharedListener, e::io::transport::TransportError> = <S as e::io::transport::Listener>::share(a0); }
impl<S: e::io::transport::Listener> e::io::transport::Listener for Own<S> {
    type Connection = S::Connection;
    fn local_address(self: &Self) -> std::net::SocketAddr { unreachable!() }
    fn accept(self: &Self) -> impl Future<Output = Result<<Self as e::io::transport::Listener>::Connection, e::io::transport::TransportError>> { std::future::pending() }
}

fn io_transport_SharedListener_0(value: &e::io::transport::SharedListener) { match value { e::io::transport::SharedListener { .. } => { } } }
fn io_transport_SharedListener_1() where e::io::transport::SharedListener: Send + Sync + Unpin + std::fmt::Debug {}

async fn io_transport_Transport_0<S: e::io::transport::Transport>(a0: &S, a1: std::net::SocketAddr) { let _: Result<<S as e::io::transport::Transport>::Listener, e::io::transport::TransportError> = <S as e::io::transport::Transport>::listen(a0, a1).await; }
async fn io_transport_Transport_1<S: e::io::transport::Transport>(a0: &S, a1: std::net::SocketAddr) { let _: Result<<S as e::io::transport::Transport>::Connection, e::io::transport::TransportError> = <S as e::io::transport::Transport>::connect(a0, a1).await; }
fn io_transport_Transport_2<S: e::io::transport::Transport>(a0: &S, a1: e::io::transport::DetachedConnection) { let _: Result<<S as e::io::transport::Transport>::Connection, e::io::transport::TransportError> = <S as e::io::transport::Transport>::attach(a0, a1); }
fn io_transport_Transport_3<S: e::io::transport::Transport>(a0: &S, a1: e::io::transport::SharedListener) { let _: Result<<S as e::io::transport::Transport>::Listener, e::io::transport::TransportError> = <S as e::io::transport::Transport>::attach_listener(a0, a1); }
impl<S: e::io::transport::Transport> e::io::transport::Transport for Own<S> {
    type Listener = S::Listener;
    type Connection = S::Connection;
    fn listen(self: &Self, _: std::net::SocketAddr) -> impl Future<Output = Result<<Self as e::io::transport::Transport>::Listener, e::io::transport::TransportError>> { std::future::pending() }
    fn connect(self: &Self, _: std::net::SocketAddr) -> impl Future<Output = Result<<Self as e::io::transport::Transport>::Connection, e::io::transport::TransportError>> { std::future::pending() }
}

fn io_transport_TransportError_0(value: &e::io::transport::TransportError) { match value {
    e::io::transport::TransportError::Io { operation: f_operation, address: f_address, source: f_source } => { let _: &&'static str = f_operation; let _: &std::net::SocketAddr = f_address; let _: &std::io::Error = f_source; }
    e::io::transport::TransportError::FrameTooLarge { address: f_address, bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &std::net::SocketAddr = f_address; let _: &u64 = f_bytes; let _: &u64 = f_bytes_max; }
    _ => {}
} }
fn io_transport_TransportError_1() where e::io::transport::TransportError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn AppendOptions_0(value: &e::AppendOptions) { match value { e::AppendOptions { durability: f_durability, expected_offset: f_expected_offset, client_time: f_client_time, producer: f_producer, is_first_try: f_is_first_try } => { let _: &e::Durability = f_durability; let _: &Option<e::Offset> = f_expected_offset; let _: &e::WallTime = f_client_time; let _: &e::Producer = f_producer; let _: &bool = f_is_first_try; } } }
fn AppendOptions_1() where e::AppendOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Durability_0(value: &e::Durability) { match value {
    e::Durability::Accepted {  } => { }
    e::Durability::Local {  } => { }
    e::Durability::Committed {  } => { }
} }
fn Durability_1() where e::Durability: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Sequences_0(value: &e::Sequences) { match value {
    e::Sequences::CountBatches {  } => { }
    e::Sequences::CountRecords {  } => { }
    _ => {}
} }
fn Sequences_1() where e::Sequences: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_CopyStatus_0(value: &e::cluster::CopyStatus) { match value { e::cluster::CopyStatus { member: f_member, is_voter: f_is_voter, matched: f_matched, is_following: f_is_following } => { let _: &e::cluster::Member = f_member; let _: &bool = f_is_voter; let _: &e::cluster::LogPoint = f_matched; let _: &bool = f_is_following; } } }
fn cluster_CopyStatus_1() where e::cluster::CopyStatus: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_LeaseState_0(value: &e::cluster::LeaseState) { match value {
    e::cluster::LeaseState::Usable { left: f_left } => { let _: &std::time::Duration = f_left; }
    e::cluster::LeaseState::Expired {  } => { }
    e::cluster::LeaseState::ClocksParted {  } => { }
} }
fn cluster_LeaseState_1() where e::cluster::LeaseState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_PushPoint_0(value: &e::cluster::PushPoint) { match value { e::cluster::PushPoint { lineage: f_lineage, index: f_index } => { let _: &u64 = f_lineage; let _: &u64 = f_index; } } }
fn cluster_PushPoint_1() where e::cluster::PushPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn cluster_is_hello_0(a0: &[u8]) { let _: bool = e::cluster::is_hello(a0); }

fn cluster_seal_Answer_0(value: &e::cluster::seal::Answer) { match value { e::cluster::seal::Answer { member: f_member, last: f_last } => { let _: &e::cluster::Member = f_member; let _: &e::cluster::LogPoint = f_last; } } }
fn cluster_seal_Answer_1() where e::cluster::seal::Answer: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn cluster_seal_decide_0(a0: &[e::cluster::ReplicaSet], a1: &[e::cluster::seal::Answer]) { let _: Option<e::cluster::LogPoint> = e::cluster::seal::decide(a0, a1); }

fn cluster_seal_seal_quorum_0(a0: &e::cluster::ReplicaSet) { let _: usize = e::cluster::seal::seal_quorum(a0); }

fn status_ReplicaLag_0(value: &e::status::ReplicaLag) { match value { e::status::ReplicaLag { node: f_node, is_reached: f_is_reached, records: f_records, duration: f_duration, .. } => { let _: &e::id::NodeId = f_node; let _: &bool = f_is_reached; let _: &Option<u64> = f_records; let _: &std::time::Duration = f_duration; } } }
fn status_ReplicaLag_1() where e::status::ReplicaLag: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn PartitionSettings_0(value: &e::PartitionSettings) { match value { e::PartitionSettings { segment_bytes: f_segment_bytes, first_segment_bytes: f_first_segment_bytes, retention: f_retention } => { let _: &u64 = f_segment_bytes; let _: &u64 = f_first_segment_bytes; let _: &e::RetentionLimits = f_retention; } } }
fn PartitionSettings_1(a0: e::PartitionSettings) { let _: e::PartitionSettings = <e::PartitionSettings>::bounded(a0); }
fn PartitionSettings_2(a0: e::PartitionSettings, a1: e::Setting) { let _: e::PartitionSettings = <e::PartitionSettings>::with(a0, a1); }
fn PartitionSettings_3() where e::PartitionSettings: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn PartitionSpec_0(value: &e::PartitionSpec) { match value { e::PartitionSpec { id: f_id, name: f_name, settings: f_settings } => { let _: &e::PartitionId = f_id; let _: &e::PartitionName = f_name; let _: &e::PartitionSettings = f_settings; } } }
fn PartitionSpec_1() where e::PartitionSpec: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn RetentionLimits_0(value: &e::RetentionLimits) { match value { e::RetentionLimits { bytes_max: f_bytes_max, age_max: f_age_max } => { let _: &Option<u64> = f_bytes_max; let _: &Option<std::time::Duration> = f_age_max; } } }
fn RetentionLimits_1() where e::RetentionLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: u64 = e::SEGMENT_BYTES_MAX;

const _: u64 = e::SEGMENT_BYTES_MIN;

fn Setting_0(value: &e::Setting) { match value {
    e::Setting::SegmentBytes { 0: f_0 } => { let _: &u64 = f_0; }
    e::Setting::FirstSegmentBytes { 0: f_0 } => { let _: &u64 = f_0; }
    e::Setting::RetentionBytes { 0: f_0 } => { let _: &Option<u64> = f_0; }
    e::Setting::RetentionAge { 0: f_0 } => { let _: &Option<std::time::Duration> = f_0; }
    e::Setting::Compaction { 0: f_0 } => { let _: &Option<e::compaction::Compaction> = f_0; }
    _ => {}
} }
fn Setting_1() where e::Setting: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn ShardLimits_0(value: &e::ShardLimits) { match value { e::ShardLimits { mailbox_slots: f_mailbox_slots, appends_in_flight_max: f_appends_in_flight_max, gathered_bytes_max: f_gathered_bytes_max, tail_bytes_max: f_tail_bytes_max, journal_bytes: f_journal_bytes, recycled_bytes_max: f_recycled_bytes_max, reads_in_flight_max: f_reads_in_flight_max, cold_reads_in_flight_max: f_cold_reads_in_flight_max, cold_bytes_in_flight_max: f_cold_bytes_in_flight_max, cold_bytes_beside_appends_max: f_cold_bytes_beside_appends_max, catch_up_bytes_per_second: f_catch_up_bytes_per_second, scrub_bytes_per_second: f_scrub_bytes_per_second, scrub_every: f_scrub_every, read_ahead_bytes_max: f_read_ahead_bytes_max, lent_percent_max: f_lent_percent_max, reserved_percent_max: f_reserved_percent_max, background_share: f_background_share, producers_max: f_producers_max, readers_waiting_max: f_readers_waiting_max, open_segments_max: f_open_segments_max } => { let _: &usize = f_mailbox_slots; let _: &usize = f_appends_in_flight_max; let _: &usize = f_gathered_bytes_max; let _: &usize = f_tail_bytes_max; let _: &u64 = f_journal_bytes; let _: &u64 = f_recycled_bytes_max; let _: &usize = f_reads_in_flight_max; let _: &usize = f_cold_reads_in_flight_max; let _: &usize = f_cold_bytes_in_flight_max; let _: &usize = f_cold_bytes_beside_appends_max; let _: &usize = f_catch_up_bytes_per_second; let _: &usize = f_scrub_bytes_per_second; let _: &std::time::Duration = f_scrub_every; let _: &usize = f_read_ahead_bytes_max; let _: &usize = f_lent_percent_max; let _: &usize = f_reserved_percent_max; let _: &usize = f_background_share; let _: &usize = f_producers_max; let _: &usize = f_readers_waiting_max; let _: &usize = f_open_segments_max; } } }
fn ShardLimits_1(a0: e::ShardLimits, a1: usize) { let _: e::ShardLimits = <e::ShardLimits>::with_producer_bytes(a0, a1); }
fn ShardLimits_2() where e::ShardLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn compaction_CompactionError_0(value: &e::compaction::CompactionError) { match value {
    e::compaction::CompactionError::NotEnabled {  } => { }
    e::compaction::CompactionError::NoOpaqueFormat { offset: f_offset } => { let _: &e::Offset = f_offset; }
    e::compaction::CompactionError::Undecodable { offset: f_offset, source: f_source } => { let _: &e::Offset = f_offset; let _: &std::sync::Arc<dyn std::error::Error + Send + Sync> = f_source; }
    e::compaction::CompactionError::Damaged { offset: f_offset } => { let _: &e::Offset = f_offset; }
    e::compaction::CompactionError::Grown {  } => { }
    e::compaction::CompactionError::Interrupted {  } => { }
    e::compaction::CompactionError::Read { 0: f_0 } => { let _: &e::error::ReadError = f_0; }
    e::compaction::CompactionError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::compaction::CompactionError::Change { 0: f_0 } => { let _: &e::error::ChangeError = f_0; }
    _ => {}
} }
fn compaction_CompactionError_1() where e::compaction::CompactionError: Clone + From<e::error::ChangeError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn compaction_OpaqueFormat_0<S: e::compaction::OpaqueFormat>(a0: &S, a1: &bytes::Bytes, a2: &mut (dyn std::ops::FnMut(e::compaction::RecordKey<'_>))) { let _: Result<(), Box<dyn std::error::Error + Send + Sync>> = <S as e::compaction::OpaqueFormat>::keys(a0, a1, a2); }
fn compaction_OpaqueFormat_1<S: e::compaction::OpaqueFormat>(a0: &S, a1: &bytes::Bytes, a2: &[bool]) { let _: Result<bytes::Bytes, Box<dyn std::error::Error + Send + Sync>> = <S as e::compaction::OpaqueFormat>::retain(a0, a1, a2); }
impl<S: e::compaction::OpaqueFormat> e::compaction::OpaqueFormat for Own<S> {
    fn keys(self: &Self, _: &bytes::Bytes, _: &mut (dyn std::ops::FnMut(e::compaction::RecordKey<'_>))) -> Result<(), Box<dyn std::error::Error + Send + Sync>> { unreachable!() }
    fn retain(self: &Self, _: &bytes::Bytes, _: &[bool]) -> Result<bytes::Bytes, Box<dyn std::error::Error + Send + Sync>> { unreachable!() }
}

fn compaction_RecordKey_0<'a>(value: &e::compaction::RecordKey<'a>) { match value { e::compaction::RecordKey { offset_delta: f_offset_delta, key: f_key, is_tombstone: f_is_tombstone, .. } => { let _: &u32 = f_offset_delta; let _: &Option<&'a [u8]> = f_key; let _: &bool = f_is_tombstone; } } }
fn compaction_RecordKey_1<'a>(a0: u32, a1: Option<&'a [u8]>, a2: bool) { let _: e::compaction::RecordKey<'a> = <e::compaction::RecordKey<'a>>::new(a0, a1, a2); }

fn error_ChangeError_0(value: &e::error::ChangeError) { match value {
    e::error::ChangeError::OutOfRange { offset: f_offset, start: f_start, end: f_end } => { let _: &e::Offset = f_offset; let _: &e::Offset = f_start; let _: &e::Offset = f_end; }
    e::error::ChangeError::Compacted { horizon: f_horizon } => { let _: &e::Offset = f_horizon; }
    e::error::ChangeError::NotEmpty { log_start: f_log_start, log_end: f_log_end } => { let _: &e::Offset = f_log_start; let _: &e::Offset = f_log_end; }
    e::error::ChangeError::StandaloneOnly {  } => { }
    e::error::ChangeError::NotOwner {  } => { }
    e::error::ChangeError::Fenced { promised: f_promised } => { let _: &e::Epoch = f_promised; }
    e::error::ChangeError::LeaseExpired {  } => { }
    e::error::ChangeError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::ChangeError::DiskFull { path: f_path, available_bytes: f_available_bytes, needed_bytes: f_needed_bytes } => { let _: &std::sync::Arc<std::path::Path> = f_path; let _: &u64 = f_available_bytes; let _: &u64 = f_needed_bytes; }
    e::error::ChangeError::TooFewFiles { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::error::ChangeError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::error::ChangeError::Closed {  } => { }
    _ => {}
} }
fn error_ChangeError_1() where e::compaction::CompactionError: From<e::error::ChangeError> {}
fn error_ChangeError_2() where e::error::ChangeError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn error_ReadError_0(value: &e::error::ReadError) { match value {
    e::error::ReadError::BelowLogStart { from: f_from, log_start: f_log_start } => { let _: &e::Offset = f_from; let _: &e::Offset = f_log_start; }
    e::error::ReadError::BeyondEnd { from: f_from, committed: f_committed } => { let _: &e::Offset = f_from; let _: &e::Offset = f_committed; }
    e::error::ReadError::Truncated { from: f_from, to: f_to } => { let _: &e::Offset = f_from; let _: &e::Offset = f_to; }
    e::error::ReadError::Corrupt { path: f_path, positions: f_positions, offsets: f_offsets } => { let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &std::ops::Range<e::Offset> = f_offsets; }
    e::error::ReadError::Undecodable { offsets: f_offsets, source: f_source } => { let _: &std::ops::Range<e::Offset> = f_offsets; let _: &e::error::BatchError = f_source; }
    e::error::ReadError::NewerVersion { path: f_path, position: f_position, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::id::Position = f_position; let _: &e::error::FormatError = f_source; }
    e::error::ReadError::LeaseExpired {  } => { }
    e::error::ReadError::NotOwner {  } => { }
    e::error::ReadError::NotConfirmed { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::ReadError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::error::ReadError::TooLittleMemory { bytes: f_bytes } => { let _: &usize = f_bytes; }
    e::error::ReadError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::error::ReadError::Closed {  } => { }
    _ => {}
} }
fn error_ReadError_1() where e::error::ReadError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_OpenSegmentError_0(value: &e::offline::OpenSegmentError) { match value {
    e::offline::OpenSegmentError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::offline::OpenSegmentError::Header { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::error::FormatError = f_source; }
    e::offline::OpenSegmentError::Foreign { path: f_path, found: f_found } => { let _: &std::path::PathBuf = f_path; let _: &e::offline::SegmentHeader = f_found; }
    e::offline::OpenSegmentError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    _ => {}
} }
fn offline_OpenSegmentError_1() where e::offline::OpenSegmentError: From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_ScanError_0(value: &e::offline::ScanError) { match value {
    e::offline::ScanError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::offline::ScanError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    e::offline::ScanError::NewerVersion { position: f_position, source: f_source } => { let _: &e::id::Position = f_position; let _: &e::error::FormatError = f_source; }
    _ => {}
} }
fn offline_ScanError_1() where e::offline::ScanError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_SegmentReadError_0(value: &e::offline::SegmentReadError) { match value {
    e::offline::SegmentReadError::Corrupt { path: f_path, positions: f_positions, offsets: f_offsets } => { let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &std::ops::Range<e::Offset> = f_offsets; }
    e::offline::SegmentReadError::NewerVersion { path: f_path, position: f_position, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::id::Position = f_position; let _: &e::error::FormatError = f_source; }
    e::offline::SegmentReadError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::offline::SegmentReadError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    _ => {}
} }
fn offline_SegmentReadError_1() where e::offline::SegmentReadError: From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn status_JournalFault_0(value: &e::status::JournalFault) { match value { e::status::JournalFault { journal: f_journal, path: f_path, positions: f_positions, kind: f_kind } => { let _: &e::id::JournalId = f_journal; let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &e::status::JournalFaultKind = f_kind; } } }
fn status_JournalFault_1() where e::status::JournalFault: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn status_JournalFaultKind_0(value: &e::status::JournalFaultKind) { match value {
    e::status::JournalFaultKind::Header {  } => { }
    e::status::JournalFaultKind::Frame {  } => { }
    e::status::JournalFaultKind::CutShort {  } => { }
    e::status::JournalFaultKind::Torn {  } => { }
    _ => {}
} }
fn status_JournalFaultKind_1(a0: e::status::JournalFaultKind) { let _: bool = <e::status::JournalFaultKind>::is_damage(a0); }
fn status_JournalFaultKind_2() where e::status::JournalFaultKind: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn status_LostRecords_0(value: &e::status::LostRecords) { match value { e::status::LostRecords { path: f_path, positions: f_positions, start: f_start, end: f_end } => { let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &e::Offset = f_start; let _: &Option<e::Offset> = f_end; } } }
fn status_LostRecords_1() where e::status::LostRecords: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn status_Recovery_0(value: &e::status::Recovery) { match value { e::status::Recovery { walked_bytes: f_walked_bytes, torn_bytes: f_torn_bytes, journal_bytes: f_journal_bytes, lost_end: f_lost_end, is_cut: f_is_cut, is_end_damaged: f_is_end_damaged, quarantined: f_quarantined, mended_headers: f_mended_headers, lost: f_lost } => { let _: &u64 = f_walked_bytes; let _: &u64 = f_torn_bytes; let _: &u64 = f_journal_bytes; let _: &Option<e::Offset> = f_lost_end; let _: &bool = f_is_cut; let _: &bool = f_is_end_damaged; let _: &u64 = f_quarantined; let _: &u64 = f_mended_headers; let _: &Vec<e::status::LostRecords> = f_lost; } } }
fn status_Recovery_1() where e::status::Recovery: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn status_SetAside_0(value: &e::status::SetAside) { match value { e::status::SetAside { path: f_path, partition: f_partition, reason: f_reason } => { let _: &std::path::PathBuf = f_path; let _: &Option<e::PartitionName> = f_partition; let _: &e::status::SetAsideReason = f_reason; } } }
fn status_SetAside_1() where e::status::SetAside: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn status_SetAsideReason_0(value: &e::status::SetAsideReason) { match value {
    e::status::SetAsideReason::BadCheckpoint { 0: f_0 } => { let _: &e::error::SlotsError = f_0; }
    e::status::SetAsideReason::NewerVersion { 0: f_0 } => { let _: &e::error::FormatError = f_0; }
    e::status::SetAsideReason::BadSegmentHeader { 0: f_0 } => { let _: &e::error::FormatError = f_0; }
    e::status::SetAsideReason::UnknownFile {  } => { }
    e::status::SetAsideReason::TooLittleMemory { bytes: f_bytes } => { let _: &usize = f_bytes; }
    e::status::SetAsideReason::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::status::SetAsideReason::Inconsistent { 0: f_0 } => { let _: &e::error::FormatError = f_0; }
    _ => {}
} }
fn status_SetAsideReason_1() where e::status::SetAsideReason: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
}
