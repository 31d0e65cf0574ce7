//! The released API of `palisade-engine`: this file compiles only while every public path, signature,
//! field, variant and trait implementation of the release is there. Nothing in it runs.
//!
//! Written by `.ci/freeze/api`; do not edit. An error here means that a change breaks users.

#![allow(warnings, clippy::all, clippy::pedantic, clippy::restriction, reason = "generated")]

#[rustfmt::skip]
mod api {
use palisade_engine as e;

/// A user's own implementation of a trait.
#[derive(Clone, Debug)]
struct Own<S>(S);

use e::Append as _;
use e::AppendError as _;
use e::AppendOptions as _;
use e::Appended as _;
use e::Durability as _;
use e::Engine as _;
use e::EngineBuilder as _;
use e::EngineConfig as _;
use e::Partition as _;
use e::Read as _;
use e::ReadError as _;
use e::RecordBatch as _;
use e::StoredBatch as _;
use e::Wait as _;
use e::engine as _;
use e::engine::ARENA_BYTES_MIN as _;
use e::engine::Append as _;
use e::engine::CloseError as _;
use e::engine::CloseReport as _;
use e::engine::Coordinator as _;
use e::engine::CreateError as _;
use e::engine::Engine as _;
use e::engine::EngineBuilder as _;
use e::engine::EngineConfig as _;
use e::engine::EngineMetrics as _;
use e::engine::Gate as _;
use e::engine::GateEvents as _;
use e::engine::GateStatus as _;
use e::engine::IoChoice as _;
use e::engine::JournalFault as _;
use e::engine::JournalFaultKind as _;
use e::engine::Lease as _;
use e::engine::ListenError as _;
use e::engine::MappedSegment as _;
use e::engine::OpenError as _;
use e::engine::OpenReport as _;
use e::engine::Partition as _;
use e::engine::PartitionOpened as _;
use e::engine::PartitionStatus as _;
use e::engine::Reader as _;
use e::engine::ReplicaPort as _;
use e::engine::Reservation as _;
use e::engine::SHARDS_MAX as _;
use e::engine::ShardIndex as _;
use e::engine::ShardMetrics as _;
use e::engine::SpawnError as _;
use e::format as _;
use e::format::ActiveSegment as _;
use e::format::BATCH_BYTES_MAX as _;
use e::format::BATCH_HEADER_BYTES as _;
use e::format::BatchError as _;
use e::format::BatchHeader as _;
use e::format::BatchKind as _;
use e::format::BatchStamp as _;
use e::format::BelievedCheckpoint as _;
use e::format::Chain as _;
use e::format::Checkpoint as _;
use e::format::ClosedSegment as _;
use e::format::CopyList as _;
use e::format::Descriptor as _;
use e::format::DirectoryMode as _;
use e::format::Doubt as _;
use e::format::DurableMark as _;
use e::format::EpochStart as _;
use e::format::FIRST_FRAME_POSITION as _;
use e::format::FIRST_GROUP_POSITION as _;
use e::format::FRAME_BYTES_MAX as _;
use e::format::FRAME_ENTRY_BYTES as _;
use e::format::FRAME_HEADER_BYTES as _;
use e::format::Footer as _;
use e::format::FormatError as _;
use e::format::FrameEntry as _;
use e::format::FrameHeader as _;
use e::format::FrameSequence as _;
use e::format::GENERATION_UNKNOWN as _;
use e::format::GROUP_BYTES_MAX as _;
use e::format::GROUP_HEADER_BYTES as _;
use e::format::GroupHeader as _;
use e::format::INDEX_ENTRIES_MAX as _;
use e::format::Identity as _;
use e::format::IndexEntry as _;
use e::format::JournalHeader as _;
use e::format::JournalMark as _;
use e::format::LedgerEntry as _;
use e::format::LostEnd as _;
use e::format::Member as _;
use e::format::NextSegment as _;
use e::format::PlacedSlot as _;
use e::format::Policy as _;
use e::format::Producer as _;
use e::format::ProducerEntry as _;
use e::format::QuarantinedRange as _;
use e::format::RECORDS_PER_BATCH_MAX as _;
use e::format::REPLICAS_MAX as _;
use e::format::RecordBatch as _;
use e::format::RecordBatchBuilder as _;
use e::format::Records as _;
use e::format::ReplicaSet as _;
use e::format::SLOT_BYTES_MIN as _;
use e::format::SegmentHeader as _;
use e::format::SegmentPoint as _;
use e::format::SegmentState as _;
use e::format::SlotWrite as _;
use e::format::SlotsError as _;
use e::format::StoredBatch as _;
use e::format::StoredSettings as _;
use e::format::Structure as _;
use e::format::batch as _;
use e::format::batch::BATCH_BYTES_MAX as _;
use e::format::batch::BATCH_HEADER_BYTES as _;
use e::format::batch::BatchHeader as _;
use e::format::batch::BatchKind as _;
use e::format::batch::BatchStamp as _;
use e::format::batch::Producer as _;
use e::format::believe_slots as _;
use e::format::checkpoint as _;
use e::format::checkpoint::ActiveSegment as _;
use e::format::checkpoint::CHECKPOINT_BYTES_MAX as _;
use e::format::checkpoint::Checkpoint as _;
use e::format::checkpoint::ClosedSegment as _;
use e::format::checkpoint::Doubt as _;
use e::format::checkpoint::EpochStart as _;
use e::format::checkpoint::LostEnd as _;
use e::format::checkpoint::NextSegment as _;
use e::format::checkpoint::ProducerEntry as _;
use e::format::checkpoint::QuarantinedRange as _;
use e::format::checkpoint::SegmentPoint as _;
use e::format::checkpoint::SegmentState as _;
use e::format::checkpoint::StoredSettings as _;
use e::format::checkpoint_slots as _;
use e::format::checkpoint_slots::BelievedCheckpoint as _;
use e::format::checkpoint_slots::PlacedSlot as _;
use e::format::checkpoint_slots::SLOT_BYTES_MIN as _;
use e::format::checkpoint_slots::SlotWrite as _;
use e::format::checkpoint_slots::SlotsError as _;
use e::format::checkpoint_slots::believe_slots as _;
use e::format::checkpoint_slots::place_checkpoint as _;
use e::format::copy_list as _;
use e::format::copy_list::CopyList as _;
use e::format::copy_list::GENERATION_UNKNOWN as _;
use e::format::copy_list::decode_copy_list as _;
use e::format::copy_list::encode_copy_list as _;
use e::format::decode_copy_list as _;
use e::format::decode_ledger as _;
use e::format::descriptor as _;
use e::format::descriptor::Descriptor as _;
use e::format::descriptor::Member as _;
use e::format::descriptor::Policy as _;
use e::format::descriptor::REPLICAS_MAX as _;
use e::format::descriptor::ReplicaSet as _;
use e::format::descriptor::SEAL_SETS_MAX as _;
use e::format::encode_copy_list as _;
use e::format::encode_ledger as _;
use e::format::error as _;
use e::format::error::FormatError as _;
use e::format::error::Structure as _;
use e::format::footer as _;
use e::format::footer::Footer as _;
use e::format::footer::INDEX_ENTRIES_MAX as _;
use e::format::footer::IndexEntry as _;
use e::format::group as _;
use e::format::group::Chain as _;
use e::format::group::DurableMark as _;
use e::format::group::GROUP_BYTES_MAX as _;
use e::format::group::GROUP_HEADER_BYTES as _;
use e::format::group::GroupHeader as _;
use e::format::identity as _;
use e::format::identity::DirectoryMode as _;
use e::format::identity::Identity as _;
use e::format::journal as _;
use e::format::journal::FIRST_FRAME_POSITION as _;
use e::format::journal::FRAME_BYTES_MAX as _;
use e::format::journal::FRAME_ENTRY_BYTES as _;
use e::format::journal::FRAME_HEADER_BYTES as _;
use e::format::journal::FrameEntry as _;
use e::format::journal::FrameHeader as _;
use e::format::journal::FrameSequence as _;
use e::format::journal::JournalHeader as _;
use e::format::journal::JournalMark as _;
use e::format::ledger as _;
use e::format::ledger::LedgerEntry as _;
use e::format::ledger::decode_ledger as _;
use e::format::ledger::encode_ledger as _;
use e::format::place_checkpoint as _;
use e::format::record_batch as _;
use e::format::record_batch::BatchError as _;
use e::format::record_batch::RECORDS_PER_BATCH_MAX as _;
use e::format::record_batch::RECORD_PREFIX_BYTES as _;
use e::format::record_batch::RecordBatch as _;
use e::format::record_batch::RecordBatchBuilder as _;
use e::format::segment_header as _;
use e::format::segment_header::FIRST_GROUP_POSITION as _;
use e::format::segment_header::SegmentHeader as _;
use e::format::stored_batch as _;
use e::format::stored_batch::Records as _;
use e::format::stored_batch::StoredBatch as _;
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
use e::io::Environment as _;
use e::io::FailedSyncs as _;
use e::io::ShardMain as _;
use e::io::StartError as _;
use e::io::SystemClock as _;
use e::io::ThreadOptions as _;
use e::io::arena as _;
use e::io::arena::Arena as _;
use e::io::arena::EXTENT_BYTES_MAX as _;
use e::io::arena::Extent as _;
use e::io::arena::SharedExtent as _;
use e::io::blocking as _;
use e::io::blocking::BlockingDisk as _;
use e::io::blocking::BlockingFile as _;
use e::io::blocking::BlockingRuntime as _;
use e::io::blocking::TokioConnection as _;
use e::io::blocking::TokioListener as _;
use e::io::blocking::TokioTransport as _;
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
use e::io::environment as _;
use e::io::environment::Environment as _;
use e::io::environment::ShardMain as _;
use e::io::environment::StartError as _;
use e::io::environment::ThreadOptions as _;
use e::io::probe as _;
use e::io::probe::Finding as _;
use e::io::probe::probe as _;
use e::io::ring as _;
use e::io::ring::RingConnection as _;
use e::io::ring::RingDisk as _;
use e::io::ring::RingFile as _;
use e::io::ring::RingListener as _;
use e::io::ring::RingRuntime as _;
use e::io::ring::RingTransport as _;
use e::io::runtime as _;
use e::io::runtime::LocalFuture as _;
use e::io::runtime::Runtime as _;
use e::io::runtime::Turn as _;
use e::io::simulated as _;
use e::io::simulated::Fault as _;
use e::io::simulated::FaultKind as _;
use e::io::simulated::PowerLoss as _;
use e::io::simulated::SimulatedClock as _;
use e::io::simulated::SimulatedClockKind as _;
use e::io::simulated::SimulatedConnection as _;
use e::io::simulated::SimulatedDisk as _;
use e::io::simulated::SimulatedFile as _;
use e::io::simulated::SimulatedListener as _;
use e::io::simulated::SimulatedMachine as _;
use e::io::simulated::SimulatedNetwork as _;
use e::io::simulated::SimulatedRuntime as _;
use e::io::simulated::SimulatedStorage as _;
use e::io::simulated::SimulatedTransport as _;
use e::io::simulated::TaskGroup as _;
use e::io::simulated::clock as _;
use e::io::simulated::clock::SimulatedClock as _;
use e::io::simulated::clock::SimulatedClockKind as _;
use e::io::simulated::disk as _;
use e::io::simulated::disk::SimulatedDisk as _;
use e::io::simulated::disk::SimulatedFile as _;
use e::io::simulated::environment as _;
use e::io::simulated::faults as _;
use e::io::simulated::faults::Fault as _;
use e::io::simulated::faults::FaultKind as _;
use e::io::simulated::machine as _;
use e::io::simulated::machine::SimulatedMachine as _;
use e::io::simulated::machine::environment as _;
use e::io::simulated::network as _;
use e::io::simulated::network::SimulatedNetwork as _;
use e::io::simulated::runtime as _;
use e::io::simulated::runtime::SimulatedRuntime as _;
use e::io::simulated::runtime::TaskGroup as _;
use e::io::simulated::storage as _;
use e::io::simulated::storage::SimulatedStorage as _;
use e::io::simulated::transport as _;
use e::io::simulated::transport::SimulatedConnection as _;
use e::io::simulated::transport::SimulatedListener as _;
use e::io::simulated::transport::SimulatedTransport as _;
use e::io::transport as _;
use e::io::transport::Connection as _;
use e::io::transport::FRAME_BYTES_MAX as _;
use e::io::transport::Listener as _;
use e::io::transport::Transport as _;
use e::io::transport::TransportError as _;
use e::offline as _;
use e::offline::CheckpointError as _;
use e::offline::DirectoryContents as _;
use e::offline::Fault as _;
use e::offline::FaultKind as _;
use e::offline::OfflineError as _;
use e::offline::PartitionContents as _;
use e::offline::PartitionReport as _;
use e::offline::ReadOutcome as _;
use e::offline::VerifyReport as _;
use e::offline::inspect as _;
use e::offline::read as _;
use e::offline::verify as _;
use e::partition as _;
use e::partition::AppendError as _;
use e::partition::AppendOptions as _;
use e::partition::Appended as _;
use e::partition::ChangeError as _;
use e::partition::CopyFault as _;
use e::partition::Durability as _;
use e::partition::Freshness as _;
use e::partition::GateEvent as _;
use e::partition::Grant as _;
use e::partition::GrantError as _;
use e::partition::GrantOutcome as _;
use e::partition::HeldTerm as _;
use e::partition::LeaseState as _;
use e::partition::LeaseTerm as _;
use e::partition::LostRecords as _;
use e::partition::PartitionSettings as _;
use e::partition::PartitionSpec as _;
use e::partition::PromiseError as _;
use e::partition::PromiseRequest as _;
use e::partition::Promised as _;
use e::partition::PushPoint as _;
use e::partition::Read as _;
use e::partition::ReadAnswer as _;
use e::partition::ReadError as _;
use e::partition::Recovery as _;
use e::partition::Renewal as _;
use e::partition::RetentionLimits as _;
use e::partition::SEGMENT_BYTES_MAX as _;
use e::partition::SEGMENT_BYTES_MIN as _;
use e::partition::SelfElectError as _;
use e::partition::SetAside as _;
use e::partition::SetAsideReason as _;
use e::partition::ShardLimits as _;
use e::partition::UnknownLog as _;
use e::partition::UnknownReason as _;
use e::partition::Verification as _;
use e::partition::Wait as _;
use e::partition::Watermarks as _;
use e::partition::admission_clock as _;
use e::partition::admission_clock::AdmissionClock as _;
use e::partition::authority as _;
use e::partition::authority::LeaseRule as _;
use e::partition::authority::Ownership as _;
use e::partition::authority::Shut as _;
use e::partition::authority::Standing as _;
use e::partition::epoch_history as _;
use e::partition::epoch_history::EpochHistory as _;
use e::partition::group_commit as _;
use e::partition::group_commit::GROUPS_IN_FLIGHT_MAX as _;
use e::partition::group_commit::GROUP_BYTES_TARGET as _;
use e::partition::group_commit::GatheredBytes as _;
use e::partition::group_commit::GroupDecision as _;
use e::partition::group_commit::GroupToWrite as _;
use e::partition::group_commit::GroupsInFlight as _;
use e::partition::group_commit::UNDURABLE_SYNCS_MAX as _;
use e::partition::group_commit::UNSYNCED_ARENA_SHARE as _;
use e::partition::group_commit::UNSYNCED_BYTES_MAX as _;
use e::partition::group_commit::Unsynced as _;
use e::partition::group_commit::decide as _;
use e::partition::group_commit::is_sync_due as _;
use e::partition::group_commit::write_mode as _;
use e::partition::in_flight as _;
use e::partition::in_flight::GroupNumber as _;
use e::partition::in_flight::InFlight as _;
use e::partition::judging as _;
use e::partition::judging::Judgement as _;
use e::partition::judging::Points as _;
use e::partition::lease as _;
use e::partition::lease::CLOCKS_PARTED_MAX as _;
use e::partition::lease::LeaseState as _;
use e::partition::lease::LeaseTerm as _;
use e::partition::lease::SharedLease as _;
use e::partition::producers as _;
use e::partition::producers::BATCHES_KEPT as _;
use e::partition::producers::Producers as _;
use e::partition::producers::Verdict as _;
use e::partition::promise as _;
use e::partition::promise::PromiseVerdict as _;
use e::partition::promise::judge_promise as _;
use e::partition::promise::judge_take_up as _;
use e::partition::push_order as _;
use e::partition::push_order::PushOrder as _;
use e::partition::push_order::PushPoint as _;
use e::partition::retention as _;
use e::partition::retention::RetentionLimits as _;
use e::partition::retention::SegmentSpan as _;
use e::partition::retention::must_roll_for_age as _;
use e::partition::retention::retained_start as _;
use e::partition::scan_rule as _;
use e::partition::scan_rule::PIECE_BYTES as _;
use e::partition::scan_rule::PIECE_BYTES_BESIDE_APPENDS as _;
use e::partition::scan_rule::SCANS_MAX as _;
use e::partition::scan_rule::ScanWindow as _;
use e::partition::scan_rule::next_piece as _;
use e::partition::watermarks as _;
use e::partition::watermarks::SharedWatermarks as _;
use e::partition::watermarks::Watermarks as _;
use e::partition::way as _;
use e::partition::way::DIRECT_BYTES_MIN as _;
use e::partition::way::Situation as _;
use e::partition::way::Way as _;
use e::partition::way::choose as _;
use e::replica as _;
use e::replica::CopyStatus as _;
use e::replica::LinkError as _;
use e::replica::LogPoint as _;
use e::replica::is_hello as _;
use e::replica::rules as _;
use e::replica::rules::Rule as _;
use e::replica::rules::Rules as _;
use e::replica::seal as _;
use e::replica::seal::Answer as _;
use e::replica::seal::decide as _;
use e::replica::seal::seal_quorum as _;
use e::segment as _;
use e::segment::CloseSegmentError as _;
use e::segment::CorruptRange as _;
use e::segment::DurableClaim as _;
use e::segment::MakeError as _;
use e::segment::OpenSegmentError as _;
use e::segment::PayloadCheck as _;
use e::segment::ReservedWrite as _;
use e::segment::ScanError as _;
use e::segment::ScanRange as _;
use e::segment::ScanReport as _;
use e::segment::SegmentCursor as _;
use e::segment::SegmentEnd as _;
use e::segment::SegmentFull as _;
use e::segment::SegmentMap as _;
use e::segment::SegmentRead as _;
use e::segment::SegmentReadAnswer as _;
use e::segment::SegmentReadError as _;
use e::segment::SegmentReader as _;
use e::segment::SegmentWriter as _;
use e::segment::Sharing as _;
use e::segment::SparseIndex as _;
use e::segment::Tail as _;
use e::segment::close_segment as _;
use e::segment::closing as _;
use e::segment::closing::CloseSegmentError as _;
use e::segment::closing::close_segment as _;
use e::segment::closing::load_footer as _;
use e::segment::closing::load_index as _;
use e::segment::closing::rebuild_footer as _;
use e::segment::closing::write_footer as _;
use e::segment::durable_claim as _;
use e::segment::group_walk as _;
use e::segment::group_walk::FoundGroup as _;
use e::segment::group_walk::GroupBatches as _;
use e::segment::group_walk::check_group as _;
use e::segment::group_walk::find_group as _;
use e::segment::index as _;
use e::segment::index::INDEX_SPACING_BYTES as _;
use e::segment::index::SparseIndex as _;
use e::segment::is_recycled_name as _;
use e::segment::load_footer as _;
use e::segment::load_index as _;
use e::segment::make_segment as _;
use e::segment::maker as _;
use e::segment::maker::MakeError as _;
use e::segment::maker::OpenSegmentError as _;
use e::segment::maker::is_recycled_name as _;
use e::segment::maker::make_segment as _;
use e::segment::maker::open_segment as _;
use e::segment::maker::recycled_path as _;
use e::segment::maker::reuse_segment as _;
use e::segment::maker::segment_id_of_name as _;
use e::segment::maker::segment_path as _;
use e::segment::mapped as _;
use e::segment::mapped::SegmentMap as _;
use e::segment::open_segment as _;
use e::segment::reader as _;
use e::segment::reader::PayloadCheck as _;
use e::segment::reader::READ_BYTES_MAX as _;
use e::segment::reader::READ_BYTES_MIN as _;
use e::segment::reader::SegmentCursor as _;
use e::segment::reader::SegmentEnd as _;
use e::segment::reader::SegmentRead as _;
use e::segment::reader::SegmentReadAnswer as _;
use e::segment::reader::SegmentReadError as _;
use e::segment::reader::SegmentReader as _;
use e::segment::reader::Sharing as _;
use e::segment::rebuild_footer as _;
use e::segment::recycled_path as _;
use e::segment::reuse_segment as _;
use e::segment::scan as _;
use e::segment::scan::CorruptRange as _;
use e::segment::scan::ScanError as _;
use e::segment::scan::ScanRange as _;
use e::segment::scan::ScanReport as _;
use e::segment::scan::Tail as _;
use e::segment::scan::scan_segment as _;
use e::segment::scan_segment as _;
use e::segment::segment_id_of_name as _;
use e::segment::segment_path as _;
use e::segment::survey as _;
use e::segment::survey::DurableClaim as _;
use e::segment::survey::durable_claim as _;
use e::segment::write_footer as _;
use e::segment::writer as _;
use e::segment::writer::ReservedWrite as _;
use e::segment::writer::SegmentFull as _;
use e::segment::writer::SegmentWriter as _;
use e::shard as _;
use e::shard::CloseError as _;
use e::shard::CreateError as _;
use e::shard::PartitionOpened as _;

fn Append_0(value: &e::Append) { match value { e::Append { .. } => { } } }
fn Append_1(a0: e::Append) { let _: Result<e::Appended, e::AppendError> = <e::Append>::wait(a0); }
fn Append_2() where e::Append: Future + Send + Sync + Unpin + std::fmt::Debug {}

fn AppendError_0(value: &e::AppendError) { match value {
    e::AppendError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::AppendError::LeaseExpired { epoch: f_epoch } => { let _: &e::id::Epoch = f_epoch; }
    e::AppendError::NotReady { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::AppendError::NotOwner {  } => { }
    e::AppendError::Fenced { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::AppendError::BatchTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::AppendError::EmptyBatch {  } => { }
    e::AppendError::OffsetMismatch { expected: f_expected, log_end: f_log_end } => { let _: &e::id::Offset = f_expected; let _: &e::id::Offset = f_log_end; }
    e::AppendError::OutOfOrder { expected: f_expected, got: f_got } => { let _: &u64 = f_expected; let _: &u64 = f_got; }
    e::AppendError::ProducerFenced { epoch: f_epoch } => { let _: &u32 = f_epoch; }
    e::AppendError::AlreadyAppended { oldest: f_oldest, got: f_got } => { let _: &u64 = f_oldest; let _: &u64 = f_got; }
    e::AppendError::ProducerForgotten { below: f_below } => { let _: &e::id::Offset = f_below; }
    e::AppendError::OffsetsExhausted { log_end: f_log_end } => { let _: &e::id::Offset = f_log_end; }
    e::AppendError::DiskFull { path: f_path, available_bytes: f_available_bytes, needed_bytes: f_needed_bytes } => { let _: &std::sync::Arc<std::path::Path> = f_path; let _: &u64 = f_available_bytes; let _: &u64 = f_needed_bytes; }
    e::AppendError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::AppendError::Closed {  } => { }
    e::AppendError::Unknown { base_offset: f_base_offset, reason: f_reason } => { let _: &Option<e::id::Offset> = f_base_offset; let _: &e::partition::UnknownReason = f_reason; }
    _ => {}
} }
fn AppendError_1() where e::AppendError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn AppendOptions_0(value: &e::AppendOptions) { match value { e::AppendOptions { durability: f_durability, expected_offset: f_expected_offset, client_time: f_client_time, producer: f_producer, is_first_try: f_is_first_try } => { let _: &e::Durability = f_durability; let _: &Option<e::id::Offset> = f_expected_offset; let _: &e::io::clock::WallTime = f_client_time; let _: &e::format::Producer = f_producer; let _: &bool = f_is_first_try; } } }
fn AppendOptions_1() where e::AppendOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Appended_0(value: &e::Appended) { match value { e::Appended { base_offset: f_base_offset, records: f_records, epoch: f_epoch, append_time: f_append_time } => { let _: &e::id::Offset = f_base_offset; let _: &u32 = f_records; let _: &e::id::Epoch = f_epoch; let _: &e::io::clock::WallTime = f_append_time; } } }
fn Appended_1() where e::Appended: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Durability_0(value: &e::Durability) { match value {
    e::Durability::Accepted {  } => { }
    e::Durability::Local {  } => { }
    e::Durability::Committed {  } => { }
} }
fn Durability_1() where e::Durability: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn Engine_0(value: &e::Engine) { match value { e::Engine { .. } => { } } }
fn Engine_1(a0: e::EngineConfig) { let _: Result<e::Engine, e::engine::OpenError> = <e::Engine>::open(a0); }
async fn Engine_2<D: e::io::disk::Disk, T: e::io::transport::Transport>(a0: Vec<e::io::Environment<D, T>>, a1: e::EngineConfig) { let _: Result<e::Engine, e::engine::OpenError> = <e::Engine>::open_on::<D, T>(a0, a1).await; }
fn Engine_3(a0: &e::Engine) { let _: e::engine::ReplicaPort = <e::Engine>::replica_port(a0); }
async fn Engine_4(a0: &e::Engine, a1: std::net::SocketAddr) { let _: Result<std::net::SocketAddr, e::engine::ListenError> = <e::Engine>::listen_for_replicas(a0, a1).await; }
async fn Engine_5(a0: &e::Engine) { let _: Result<e::engine::CloseReport, e::shard::CloseError> = <e::Engine>::close(a0).await; }
fn Engine_6(a0: impl std::convert::Into<std::path::PathBuf>) { let _: e::EngineBuilder = <e::Engine>::builder(a0); }
async fn Engine_7(a0: &e::Engine, a1: e::partition::PartitionSpec) { let _: Result<e::Partition, e::shard::CreateError> = <e::Engine>::create_partition(a0, a1).await; }
async fn Engine_8(a0: &e::Engine, a1: &e::id::PartitionName) { let _: Result<e::Partition, e::shard::CreateError> = <e::Engine>::open_partition(a0, a1).await; }
fn Engine_9(a0: &e::Engine, a1: &e::id::PartitionId) { let _: Option<e::Partition> = <e::Engine>::partition(a0, a1); }
fn Engine_10(a0: &e::Engine, a1: &e::id::PartitionName) { let _: Option<e::Partition> = <e::Engine>::find(a0, a1); }
fn Engine_11(a0: &e::Engine) { let _: Vec<e::engine::PartitionStatus> = <e::Engine>::partitions(a0); }
fn Engine_12(a0: &e::Engine, a1: &str) { let _: Vec<(e::id::PartitionId, e::id::Epoch)> = <e::Engine>::owned(a0, a1); }
fn Engine_13(a0: &e::Engine) { let _: Vec<e::id::PartitionId> = <e::Engine>::missing_copies(a0); }
fn Engine_14(a0: &e::Engine) { let _: Vec<(e::id::PartitionId, e::partition::CopyFault)> = <e::Engine>::failed_copies(a0); }
async fn Engine_15(a0: &e::Engine, a1: e::id::PartitionId) { let _: Result<(), e::partition::ChangeError> = <e::Engine>::delete_partition(a0, a1).await; }
fn Engine_16(a0: &e::Engine) { let _: e::engine::Gate = <e::Engine>::gate(a0); }
fn Engine_17(a0: &e::Engine) { let _: std::sync::Arc<dyn e::io::clock::Clock> = <e::Engine>::clock(a0); }
fn Engine_18(a0: &e::Engine) { let _: e::id::StorageId = <e::Engine>::storage(a0); }
fn Engine_19(a0: &e::Engine) { let _: &e::EngineConfig = <e::Engine>::config(a0); }
fn Engine_20(a0: &e::Engine) { let _: &e::engine::OpenReport = <e::Engine>::report(a0); }
fn Engine_21(a0: &e::Engine) { let _: e::engine::EngineMetrics = <e::Engine>::metrics(a0); }
fn Engine_22(a0: &e::Engine) { let _: usize = <e::Engine>::shards(a0); }
fn Engine_23<F, T>(a0: &e::Engine, a1: e::engine::ShardIndex, a2: F) where F: std::ops::FnOnce() -> T + Send + 'static, T: Future<Output = ()> + 'static { let _: Result<(), e::engine::SpawnError> = <e::Engine>::spawn_on::<F, T>(a0, a1, a2); }
fn Engine_24<M>(a0: &e::Engine, a1: e::engine::ShardIndex, a2: M) where M: e::io::ShardMain + Send + 'static { let _: Result<(), e::engine::SpawnError> = <e::Engine>::spawn_main::<M>(a0, a1, a2); }
fn Engine_25() where e::Engine: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn EngineBuilder_0(value: &e::EngineBuilder) { match value { e::EngineBuilder { .. } => { } } }
fn EngineBuilder_1(a0: e::EngineBuilder, a1: usize) { let _: e::EngineBuilder = <e::EngineBuilder>::shards(a0, a1); }
fn EngineBuilder_2(a0: e::EngineBuilder, a1: bool) { let _: e::EngineBuilder = <e::EngineBuilder>::pin_shards(a0, a1); }
fn EngineBuilder_3(a0: e::EngineBuilder, a1: e::engine::IoChoice) { let _: e::EngineBuilder = <e::EngineBuilder>::io(a0, a1); }
fn EngineBuilder_4(a0: e::EngineBuilder, a1: usize) { let _: e::EngineBuilder = <e::EngineBuilder>::arena_bytes(a0, a1); }
fn EngineBuilder_5(a0: e::EngineBuilder, a1: e::partition::ShardLimits) { let _: e::EngineBuilder = <e::EngineBuilder>::limits(a0, a1); }
fn EngineBuilder_6(a0: e::EngineBuilder, a1: bool) { let _: e::EngineBuilder = <e::EngineBuilder>::verify_payloads(a0, a1); }
fn EngineBuilder_7(a0: e::EngineBuilder, a1: e::partition::PartitionSettings) { let _: e::EngineBuilder = <e::EngineBuilder>::settings(a0, a1); }
fn EngineBuilder_8(a0: e::EngineBuilder, a1: e::engine::Coordinator) { let _: e::EngineBuilder = <e::EngineBuilder>::coordinator(a0, a1); }
fn EngineBuilder_9(a0: e::EngineBuilder, a1: e::id::StorageId) { let _: e::EngineBuilder = <e::EngineBuilder>::storage(a0, a1); }
fn EngineBuilder_10(a0: e::EngineBuilder, a1: u64) { let _: e::EngineBuilder = <e::EngineBuilder>::seed(a0, a1); }
fn EngineBuilder_11(a0: &e::EngineBuilder) { let _: &e::EngineConfig = <e::EngineBuilder>::config(a0); }
fn EngineBuilder_12(a0: e::EngineBuilder) { let _: Result<e::Engine, e::engine::OpenError> = <e::EngineBuilder>::open(a0); }
fn EngineBuilder_13() where e::EngineBuilder: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn EngineConfig_0(value: &e::EngineConfig) { match value { e::EngineConfig { data_directory: f_data_directory, shards: f_shards, pin_shards: f_pin_shards, io: f_io, arena_bytes: f_arena_bytes, limits: f_limits, verify_payloads: f_verify_payloads, settings: f_settings, coordinator: f_coordinator, storage: f_storage, seed: f_seed, .. } => { let _: &std::path::PathBuf = f_data_directory; let _: &usize = f_shards; let _: &bool = f_pin_shards; let _: &e::engine::IoChoice = f_io; let _: &usize = f_arena_bytes; let _: &e::partition::ShardLimits = f_limits; let _: &bool = f_verify_payloads; let _: &e::partition::PartitionSettings = f_settings; let _: &Option<e::engine::Coordinator> = f_coordinator; let _: &Option<e::id::StorageId> = f_storage; let _: &Option<u64> = f_seed; } } }
fn EngineConfig_1(a0: impl std::convert::Into<std::path::PathBuf>) { let _: e::EngineConfig = <e::EngineConfig>::new(a0); }
fn EngineConfig_2() where e::EngineConfig: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn Partition_0(value: &e::Partition) { match value { e::Partition { .. } => { } } }
fn Partition_1(a0: &e::Partition) { let _: e::id::PartitionId = <e::Partition>::id(a0); }
fn Partition_2(a0: &e::Partition) { let _: &e::id::PartitionName = <e::Partition>::name(a0); }
fn Partition_3(a0: &e::Partition) { let _: e::engine::ShardIndex = <e::Partition>::shard(a0); }
fn Partition_4(a0: &e::Partition) { let _: e::partition::Watermarks = <e::Partition>::watermarks(a0); }
fn Partition_5(a0: &e::Partition) { let _: Option<e::id::Epoch> = <e::Partition>::epoch(a0); }
fn Partition_6(a0: &e::Partition) { let _: Option<std::sync::Arc<e::io::disk::DiskError>> = <e::Partition>::stopped(a0); }
fn Partition_7(a0: &e::Partition, a1: e::RecordBatch, a2: e::AppendOptions) { let _: e::Append = <e::Partition>::append(a0, a1, a2); }
async fn Partition_8(a0: &e::Partition, a1: usize) { let _: Result<e::engine::Reservation, e::AppendError> = <e::Partition>::reserve(a0, a1).await; }
async fn Partition_9(a0: &e::Partition, a1: e::Read) { let _: Result<e::partition::ReadAnswer, e::ReadError> = <e::Partition>::read(a0, a1).await; }
async fn Partition_10(a0: &e::Partition, a1: e::id::Offset, a2: e::partition::Verification) { let _: Result<Option<e::engine::MappedSegment>, e::ReadError> = <e::Partition>::map_closed(a0, a1, a2).await; }
async fn Partition_11(a0: &e::Partition, a1: e::io::clock::WallTime) { let _: Result<e::id::Offset, e::ReadError> = <e::Partition>::offset_at(a0, a1).await; }
fn Partition_12(a0: &e::Partition, a1: e::id::Offset) { let _: e::engine::Reader = <e::Partition>::reader(a0, a1); }
async fn Partition_13(a0: &e::Partition, a1: e::id::Offset) { let _: Result<e::id::Offset, e::partition::ChangeError> = <e::Partition>::trim(a0, a1).await; }
async fn Partition_14(a0: &e::Partition, a1: e::partition::PartitionSettings) { let _: Result<(), e::partition::ChangeError> = <e::Partition>::alter(a0, a1).await; }
async fn Partition_15(a0: &e::Partition, a1: e::id::Offset) { let _: Result<e::id::Offset, e::partition::ChangeError> = <e::Partition>::truncate(a0, a1).await; }
async fn Partition_16(a0: &e::Partition) { let _: Result<e::id::Offset, e::partition::ChangeError> = <e::Partition>::roll(a0).await; }
async fn Partition_17(a0: &e::Partition) { let _: Result<e::id::Offset, e::partition::ChangeError> = <e::Partition>::apply_retention(a0).await; }
async fn Partition_18(a0: &e::Partition) { let _: Result<e::id::Offset, e::partition::ChangeError> = <e::Partition>::close_partition(a0).await; }
fn Partition_19() where e::Partition: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn Read_0(value: &e::Read) { match value { e::Read { from: f_from, bytes_max: f_bytes_max, wait: f_wait, verification: f_verification, freshness: f_freshness } => { let _: &e::id::Offset = f_from; let _: &usize = f_bytes_max; let _: &e::Wait = f_wait; let _: &e::partition::Verification = f_verification; let _: &e::partition::Freshness = f_freshness; } } }
fn Read_1(a0: e::id::Offset) { let _: e::Read = <e::Read>::from(a0); }
fn Read_2() where e::Read: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn ReadError_0(value: &e::ReadError) { match value {
    e::ReadError::BelowLogStart { from: f_from, log_start: f_log_start } => { let _: &e::id::Offset = f_from; let _: &e::id::Offset = f_log_start; }
    e::ReadError::BeyondEnd { from: f_from, committed: f_committed } => { let _: &e::id::Offset = f_from; let _: &e::id::Offset = f_committed; }
    e::ReadError::Corrupt { path: f_path, positions: f_positions, offsets: f_offsets } => { let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &std::ops::Range<e::id::Offset> = f_offsets; }
    e::ReadError::NewerVersion { path: f_path, position: f_position, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::id::Position = f_position; let _: &e::format::FormatError = f_source; }
    e::ReadError::LeaseExpired {  } => { }
    e::ReadError::NotOwner {  } => { }
    e::ReadError::NotConfirmed { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::ReadError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::ReadError::TooLittleMemory { bytes: f_bytes } => { let _: &usize = f_bytes; }
    e::ReadError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::ReadError::Closed {  } => { }
    _ => {}
} }
fn ReadError_1() where e::ReadError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn RecordBatch_0(value: &e::RecordBatch) { match value { e::RecordBatch { .. } => { } } }
fn RecordBatch_1() { let _: e::format::RecordBatchBuilder = <e::RecordBatch>::builder(); }
fn RecordBatch_2(a0: &[u8]) { let _: Result<e::RecordBatch, e::format::BatchError> = <e::RecordBatch>::single(a0); }
fn RecordBatch_3(a0: bytes::Bytes, a1: u32, a2: u32) { let _: Result<e::RecordBatch, e::format::BatchError> = <e::RecordBatch>::from_payload(a0, a1, a2); }
fn RecordBatch_4(a0: &e::RecordBatch) { let _: u32 = <e::RecordBatch>::records(a0); }
fn RecordBatch_5(a0: &e::RecordBatch) { let _: &[u8] = <e::RecordBatch>::payload(a0); }
fn RecordBatch_6(a0: &e::RecordBatch) { let _: u32 = <e::RecordBatch>::payload_crc(a0); }
fn RecordBatch_7(a0: &e::RecordBatch) { let _: bool = <e::RecordBatch>::is_empty(a0); }
fn RecordBatch_8(a0: &e::RecordBatch) { let _: usize = <e::RecordBatch>::bytes(a0); }
fn RecordBatch_9(a0: &e::RecordBatch, a1: &mut [u8], a2: &e::format::BatchStamp) { let _: usize = <e::RecordBatch>::write_into(a0, a1, a2); }
fn RecordBatch_10() where e::RecordBatch: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn StoredBatch_0(value: &e::StoredBatch) { match value { e::StoredBatch { .. } => { } } }
fn StoredBatch_1(a0: &bytes::Bytes) { let _: Result<e::StoredBatch, e::format::FormatError> = <e::StoredBatch>::decode(a0); }
fn StoredBatch_2(a0: &bytes::Bytes) { let _: Result<e::StoredBatch, e::format::FormatError> = <e::StoredBatch>::decode_trusted(a0); }
fn StoredBatch_3(a0: &e::StoredBatch) { let _: Result<(), e::format::FormatError> = <e::StoredBatch>::check_payload(a0); }
fn StoredBatch_4(a0: &e::StoredBatch) { let _: &bytes::Bytes = <e::StoredBatch>::bytes(a0); }
fn StoredBatch_5(a0: &e::StoredBatch) { let _: e::StoredBatch = <e::StoredBatch>::copied(a0); }
fn StoredBatch_6(a0: &e::StoredBatch) { let _: &e::format::BatchHeader = <e::StoredBatch>::header(a0); }
fn StoredBatch_7(a0: &e::StoredBatch) { let _: bool = <e::StoredBatch>::is_marker(a0); }
fn StoredBatch_8(a0: &e::StoredBatch) { let _: bytes::Bytes = <e::StoredBatch>::payload(a0); }
fn StoredBatch_9(a0: &e::StoredBatch) { let _: Result<Option<e::format::Descriptor>, e::format::FormatError> = <e::StoredBatch>::descriptor(a0); }
fn StoredBatch_10(a0: &e::StoredBatch) { let _: e::id::Offset = <e::StoredBatch>::base_offset(a0); }
fn StoredBatch_11(a0: &e::StoredBatch) { let _: e::id::Offset = <e::StoredBatch>::next_offset(a0); }
fn StoredBatch_12(a0: &e::StoredBatch) { let _: u32 = <e::StoredBatch>::records(a0); }
fn StoredBatch_13(a0: &e::StoredBatch) { let _: e::id::Epoch = <e::StoredBatch>::epoch(a0); }
fn StoredBatch_14(a0: &e::StoredBatch) { let _: e::io::clock::WallTime = <e::StoredBatch>::append_time(a0); }
fn StoredBatch_15(a0: &e::StoredBatch) { let _: e::io::clock::WallTime = <e::StoredBatch>::client_time(a0); }
fn StoredBatch_16(a0: &e::StoredBatch) { let _: e::format::Producer = <e::StoredBatch>::producer(a0); }
fn StoredBatch_17(a0: &e::StoredBatch) { let _: e::format::Records<'_> = <e::StoredBatch>::iter(a0); }
fn StoredBatch_18(a0: &e::StoredBatch, a1: e::id::Offset) { let _: Option<bytes::Bytes> = <e::StoredBatch>::record_bytes(a0, a1); }
fn StoredBatch_19() where e::StoredBatch: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn Wait_0(value: &e::Wait) { match value {
    e::Wait::No {  } => { }
    e::Wait::UpTo { 0: f_0 } => { let _: &std::time::Duration = f_0; }
    e::Wait::Forever {  } => { }
} }
fn Wait_1() where e::Wait: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::engine::ARENA_BYTES_MIN;

fn engine_CloseError_0(value: &e::engine::CloseError) { match value {
    e::engine::CloseError::ShardEnded {  } => { }
    e::engine::CloseError::AlreadyClosing {  } => { }
    _ => {}
} }
fn engine_CloseError_1() where e::shard::CloseError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn engine_CloseReport_0(value: &e::engine::CloseReport) { match value { e::engine::CloseReport { clean: f_clean, unclean: f_unclean } => { let _: &usize = f_clean; let _: &Vec<e::id::PartitionId> = f_unclean; } } }
fn engine_CloseReport_1() where e::engine::CloseReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_Coordinator_0(value: &e::engine::Coordinator) { match value { e::engine::Coordinator { node: f_node, cluster: f_cluster } => { let _: &e::id::NodeId = f_node; let _: &u128 = f_cluster; } } }
fn engine_Coordinator_1() where e::engine::Coordinator: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_CreateError_0(value: &e::engine::CreateError) { match value {
    e::engine::CreateError::NameTaken { name: f_name, id: f_id } => { let _: &e::id::PartitionName = f_name; let _: &e::id::PartitionId = f_id; }
    e::engine::CreateError::Unknown { name: f_name } => { let _: &e::id::PartitionName = f_name; }
    e::engine::CreateError::SetAside { id: f_id } => { let _: &e::id::PartitionId = f_id; }
    e::engine::CreateError::Missing { id: f_id } => { let _: &e::id::PartitionId = f_id; }
    e::engine::CreateError::NameSetAside { name: f_name, path: f_path } => { let _: &e::id::PartitionName = f_name; let _: &std::path::PathBuf = f_path; }
    e::engine::CreateError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::engine::CreateError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::engine::CreateError::Closed {  } => { }
    _ => {}
} }
fn engine_CreateError_1() where e::shard::CreateError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn engine_EngineMetrics_0(value: &e::engine::EngineMetrics) { match value { e::engine::EngineMetrics { shards: f_shards } => { let _: &Vec<e::engine::ShardMetrics> = f_shards; } } }
fn engine_EngineMetrics_1() where e::engine::EngineMetrics: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_Gate_0(value: &e::engine::Gate) { match value { e::engine::Gate { .. } => { } } }
async fn engine_Gate_1(a0: &e::engine::Gate, a1: Vec<e::partition::PromiseRequest>) { let _: Vec<Result<e::partition::Promised, e::partition::PromiseError>> = <e::engine::Gate>::promise(a0, a1).await; }
async fn engine_Gate_2(a0: &e::engine::Gate, a1: Vec<e::id::PartitionId>) { let _: Vec<Option<e::partition::HeldTerm>> = <e::engine::Gate>::terms(a0, a1).await; }
async fn engine_Gate_3(a0: &e::engine::Gate, a1: e::partition::PromiseRequest) { let _: Result<(), e::partition::PromiseError> = <e::engine::Gate>::remove_copy(a0, a1).await; }
fn engine_Gate_4(a0: &e::engine::Gate, a1: std::collections::BTreeMap<e::id::NodeId, std::net::SocketAddr>) { let _: () = <e::engine::Gate>::set_peers(a0, a1); }
fn engine_Gate_5(a0: &e::engine::Gate, a1: std::collections::BTreeMap<e::id::NodeId, String>) { let _: () = <e::engine::Gate>::name_peers(a0, a1); }
fn engine_Gate_6(a0: &e::engine::Gate) { let _: e::engine::GateEvents = <e::engine::Gate>::events(a0); }
async fn engine_Gate_7(a0: &e::engine::Gate, a1: e::id::PartitionId) { let _: Result<e::partition::GrantOutcome, e::partition::SelfElectError> = <e::engine::Gate>::self_elect(a0, a1).await; }
async fn engine_Gate_8(a0: &e::engine::Gate, a1: e::partition::Grant) { let _: Result<e::partition::GrantOutcome, e::partition::GrantError> = <e::engine::Gate>::grant(a0, a1).await; }
async fn engine_Gate_9(a0: &e::engine::Gate, a1: e::id::PartitionId, a2: e::id::Epoch) { let _: Result<e::id::Offset, e::partition::GrantError> = <e::engine::Gate>::revoke(a0, a1, a2).await; }
fn engine_Gate_10(a0: &e::engine::Gate, a1: e::id::PartitionId, a2: e::id::Epoch) { let _: () = <e::engine::Gate>::take_back(a0, a1, a2); }
fn engine_Gate_11(a0: &e::engine::Gate, a1: &e::id::PartitionId) { let _: bool = <e::engine::Gate>::stands_still(a0, a1); }
fn engine_Gate_12(a0: &e::engine::Gate, a1: &e::id::PartitionId) { let _: e::engine::ShardIndex = <e::engine::Gate>::shard_of(a0, a1); }
async fn engine_Gate_13(a0: &e::engine::Gate, a1: e::id::PartitionId, a2: e::id::Epoch, a3: Vec<e::format::Member>) { let _: Result<Vec<e::replica::CopyStatus>, e::partition::GrantError> = <e::engine::Gate>::set_learners(a0, a1, a2, a3).await; }
fn engine_Gate_14(a0: &e::engine::Gate, a1: e::engine::Lease) { let _: e::partition::Renewal = <e::engine::Gate>::renew(a0, a1); }
fn engine_Gate_15(a0: &e::engine::Gate, a1: u64, a2: u64) { let _: () = <e::engine::Gate>::applied(a0, a1, a2); }
fn engine_Gate_16(a0: &e::engine::Gate) { let _: () = <e::engine::Gate>::drop_lease(a0); }
fn engine_Gate_17(a0: &e::engine::Gate) { let _: e::engine::GateStatus = <e::engine::Gate>::status(a0); }
fn engine_Gate_18() where e::engine::Gate: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_GateEvents_0(value: &e::engine::GateEvents) { match value { e::engine::GateEvents { .. } => { } } }
async fn engine_GateEvents_1(a0: &e::engine::GateEvents) { let _: Option<e::partition::GateEvent> = <e::engine::GateEvents>::next(a0).await; }
fn engine_GateEvents_2() where e::engine::GateEvents: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_GateStatus_0(value: &e::engine::GateStatus) { match value { e::engine::GateStatus { lease: f_lease, applied: f_applied, dropped: f_dropped } => { let _: &e::partition::LeaseState = f_lease; let _: &e::partition::PushPoint = f_applied; let _: &u64 = f_dropped; } } }
fn engine_GateStatus_1() where e::engine::GateStatus: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_IoChoice_0(value: &e::engine::IoChoice) { match value {
    e::engine::IoChoice::Uring {  } => { }
    e::engine::IoChoice::Blocking {  } => { }
    e::engine::IoChoice::Auto {  } => { }
} }
fn engine_IoChoice_1() where e::engine::IoChoice: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_JournalFault_0(value: &e::engine::JournalFault) { match value { e::engine::JournalFault { journal: f_journal, path: f_path, positions: f_positions, kind: f_kind } => { let _: &e::id::JournalId = f_journal; let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &e::engine::JournalFaultKind = f_kind; } } }
fn engine_JournalFault_1() where e::engine::JournalFault: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}
fn engine_JournalFault_2() where e::offline::Fault: From<e::engine::JournalFault> {}

fn engine_JournalFaultKind_0(value: &e::engine::JournalFaultKind) { match value {
    e::engine::JournalFaultKind::Header {  } => { }
    e::engine::JournalFaultKind::Frame {  } => { }
    e::engine::JournalFaultKind::CutShort {  } => { }
    e::engine::JournalFaultKind::Torn {  } => { }
    _ => {}
} }
fn engine_JournalFaultKind_1(a0: e::engine::JournalFaultKind) { let _: bool = <e::engine::JournalFaultKind>::is_damage(a0); }
fn engine_JournalFaultKind_2() where e::engine::JournalFaultKind: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn engine_Lease_0(value: &e::engine::Lease) { match value { e::engine::Lease { sent: f_sent, duration: f_duration, lineage: f_lineage, index: f_index } => { let _: &e::io::clock::ClockReading = f_sent; let _: &std::time::Duration = f_duration; let _: &u64 = f_lineage; let _: &u64 = f_index; } } }
fn engine_Lease_1() where e::engine::Lease: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_ListenError_0(value: &e::engine::ListenError) { match value {
    e::engine::ListenError::Transport { 0: f_0 } => { let _: &e::io::transport::TransportError = f_0; }
    e::engine::ListenError::Shard { 0: f_0 } => { let _: &e::engine::SpawnError = f_0; }
    _ => {}
} }
fn engine_ListenError_1() where e::engine::ListenError: From<e::engine::SpawnError> + From<e::io::transport::TransportError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn engine_MappedSegment_0(value: &e::engine::MappedSegment) { match value { e::engine::MappedSegment { .. } => { } } }
fn engine_MappedSegment_1(a0: &e::engine::MappedSegment) { let _: std::ops::Range<e::id::Offset> = <e::engine::MappedSegment>::offsets(a0); }
fn engine_MappedSegment_2(a0: &e::engine::MappedSegment, a1: e::id::Offset, a2: usize) { let _: Result<(Vec<e::StoredBatch>, e::id::Offset), e::ReadError> = <e::engine::MappedSegment>::read(a0, a1, a2); }
fn engine_MappedSegment_3() where e::engine::MappedSegment: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_OpenError_0(value: &e::engine::OpenError) { match value {
    e::engine::OpenError::ProbeFailed { missing: f_missing } => { let _: &Vec<String> = f_missing; }
    e::engine::OpenError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::engine::OpenError::NotADirectory { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::sync::Arc<std::io::Error> = f_source; }
    e::engine::OpenError::OtherMode { path: f_path, is_cluster: f_is_cluster } => { let _: &std::path::PathBuf = f_path; let _: &bool = f_is_cluster; }
    e::engine::OpenError::OtherCluster { path: f_path, found_cluster: f_found_cluster, found_node: f_found_node, cluster: f_cluster, node: f_node } => { let _: &std::path::PathBuf = f_path; let _: &u128 = f_found_cluster; let _: &u32 = f_found_node; let _: &u128 = f_cluster; let _: &u32 = f_node; }
    e::engine::OpenError::OtherStorage { path: f_path, found: f_found, expected: f_expected } => { let _: &std::path::PathBuf = f_path; let _: &e::id::StorageId = f_found; let _: &e::id::StorageId = f_expected; }
    e::engine::OpenError::NewerVersion { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::engine::OpenError::BadIdentity { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::engine::OpenError::NotWritable { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::sync::Arc<e::io::disk::DiskError> = f_source; }
    e::engine::OpenError::BadPromises { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::engine::OpenError::BadCopyList { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::engine::OpenError::DiskFull { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::sync::Arc<e::io::disk::DiskError> = f_source; }
    e::engine::OpenError::TooFewFiles { source: f_source } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_source; }
    e::engine::OpenError::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::engine::OpenError::SetAside { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::engine::OpenError::Start { shard: f_shard, source: f_source } => { let _: &usize = f_shard; let _: &std::sync::Arc<e::io::StartError> = f_source; }
    e::engine::OpenError::Thread { shard: f_shard, source: f_source } => { let _: &usize = f_shard; let _: &std::sync::Arc<std::io::Error> = f_source; }
    e::engine::OpenError::ShardEnded { shard: f_shard } => { let _: &usize = f_shard; }
    _ => {}
} }
fn engine_OpenError_1() where e::engine::OpenError: Clone + From<e::io::disk::DiskError> + From<std::sync::Arc<e::io::disk::DiskError>> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn engine_OpenReport_0(value: &e::engine::OpenReport) { match value { e::engine::OpenReport { is_ring: f_is_ring, partitions: f_partitions, set_aside: f_set_aside, missing: f_missing, journal_faults: f_journal_faults } => { let _: &bool = f_is_ring; let _: &Vec<e::shard::PartitionOpened> = f_partitions; let _: &Vec<e::partition::SetAside> = f_set_aside; let _: &Vec<e::id::PartitionId> = f_missing; let _: &Vec<e::engine::JournalFault> = f_journal_faults; } } }
fn engine_OpenReport_1() where e::engine::OpenReport: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_PartitionOpened_0(value: &e::engine::PartitionOpened) { match value { e::engine::PartitionOpened { id: f_id, name: f_name, log_end: f_log_end, recovery: f_recovery } => { let _: &e::id::PartitionId = f_id; let _: &e::id::PartitionName = f_name; let _: &e::id::Offset = f_log_end; let _: &Option<e::partition::Recovery> = f_recovery; } } }
fn engine_PartitionOpened_1() where e::shard::PartitionOpened: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_PartitionStatus_0(value: &e::engine::PartitionStatus) { match value { e::engine::PartitionStatus { id: f_id, name: f_name, shard: f_shard, watermarks: f_watermarks, promised: f_promised, owned: f_owned, successors: f_successors, segments: f_segments, segment_bytes: f_segment_bytes, preallocated_bytes: f_preallocated_bytes, damaged_segments: f_damaged_segments, is_disk_full: f_is_disk_full, is_cut_off: f_is_cut_off, is_closed: f_is_closed, stopped: f_stopped } => { let _: &e::id::PartitionId = f_id; let _: &e::id::PartitionName = f_name; let _: &e::engine::ShardIndex = f_shard; let _: &e::partition::Watermarks = f_watermarks; let _: &e::id::Epoch = f_promised; let _: &Option<e::id::Epoch> = f_owned; let _: &Vec<e::id::NodeId> = f_successors; let _: &u64 = f_segments; let _: &u64 = f_segment_bytes; let _: &u64 = f_preallocated_bytes; let _: &u64 = f_damaged_segments; let _: &bool = f_is_disk_full; let _: &bool = f_is_cut_off; let _: &bool = f_is_closed; let _: &Option<std::sync::Arc<e::io::disk::DiskError>> = f_stopped; } } }
fn engine_PartitionStatus_1() where e::engine::PartitionStatus: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_Reader_0(value: &e::engine::Reader) { match value { e::engine::Reader { .. } => { } } }
fn engine_Reader_1(a0: e::engine::Reader) { let _: e::engine::Reader = <e::engine::Reader>::mapping_closed(a0); }
fn engine_Reader_2(a0: e::engine::Reader, a1: e::partition::Verification) { let _: e::engine::Reader = <e::engine::Reader>::verification(a0, a1); }
fn engine_Reader_3(a0: e::engine::Reader) { let _: e::engine::Reader = <e::engine::Reader>::tailing(a0); }
fn engine_Reader_4(a0: &e::engine::Reader) { let _: e::id::Offset = <e::engine::Reader>::next_offset(a0); }
fn engine_Reader_5(a0: &mut e::engine::Reader, a1: e::id::Offset) { let _: () = <e::engine::Reader>::seek(a0, a1); }
async fn engine_Reader_6(a0: &mut e::engine::Reader) { let _: Option<Result<e::StoredBatch, e::ReadError>> = <e::engine::Reader>::next(a0).await; }
fn engine_Reader_7() where e::engine::Reader: Send + Sync + Unpin + std::fmt::Debug {}

fn engine_ReplicaPort_0(value: &e::engine::ReplicaPort) { match value { e::engine::ReplicaPort { .. } => { } } }
async fn engine_ReplicaPort_1<C: e::io::transport::Connection>(a0: &e::engine::ReplicaPort, a1: std::rc::Rc<dyn e::io::runtime::Runtime>, a2: C, a3: bytes::Bytes) { let _: Result<(), e::replica::LinkError> = <e::engine::ReplicaPort>::serve::<C>(a0, a1, a2, a3).await; }
fn engine_ReplicaPort_2() where e::engine::ReplicaPort: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_Reservation_0(value: &e::engine::Reservation) { match value { e::engine::Reservation { .. } => { } } }
fn engine_Reservation_1(a0: &e::engine::Reservation) { let _: usize = <e::engine::Reservation>::len(a0); }
fn engine_Reservation_2(a0: &e::engine::Reservation) { let _: bool = <e::engine::Reservation>::is_empty(a0); }
fn engine_Reservation_3(a0: &e::engine::Reservation) { let _: &[u8] = <e::engine::Reservation>::as_slice(a0); }
fn engine_Reservation_4(a0: &mut e::engine::Reservation) { let _: &mut [u8] = <e::engine::Reservation>::as_mut_slice(a0); }
fn engine_Reservation_5(a0: &mut e::engine::Reservation, a1: usize) { let _: () = <e::engine::Reservation>::truncate(a0, a1); }
fn engine_Reservation_6(a0: &e::engine::Reservation) { let _: u32 = <e::engine::Reservation>::payload_crc(a0); }
fn engine_Reservation_7(a0: e::engine::Reservation, a1: u32, a2: u32, a3: e::AppendOptions) { let _: Result<e::Append, e::format::BatchError> = <e::engine::Reservation>::commit(a0, a1, a2, a3); }
fn engine_Reservation_8() where e::engine::Reservation: Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::engine::SHARDS_MAX;

fn engine_ShardIndex_0(value: &e::engine::ShardIndex) { match value { e::engine::ShardIndex { 0: f_0 } => { let _: &usize = f_0; } } }
fn engine_ShardIndex_1() where e::engine::ShardIndex: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn engine_ShardMetrics_0(value: &e::engine::ShardMetrics) { match value { e::engine::ShardMetrics { appends: f_appends, records: f_records, append_bytes: f_append_bytes, groups: f_groups, group_bytes: f_group_bytes, group_syncs: f_group_syncs, busy: f_busy, refused: f_refused, acknowledged: f_acknowledged, repeated: f_repeated, withheld: f_withheld, rolls: f_rolls, recycled_segments: f_recycled_segments, journal_frames: f_journal_frames, journal_groups: f_journal_groups, journal_bytes: f_journal_bytes, journal_memory_bytes: f_journal_memory_bytes, stored_groups: f_stored_groups, checkpoints: f_checkpoints, tail_reads: f_tail_reads, cold_reads: f_cold_reads, ahead_reads: f_ahead_reads, copied_reads: f_copied_reads, stopped: f_stopped, disk_full: f_disk_full, shortened_segments: f_shortened_segments, allocated_segments: f_allocated_segments, damaged_segments: f_damaged_segments, repaired_segments: f_repaired_segments, repaired_records: f_repaired_records, scrubbed_bytes: f_scrubbed_bytes, turns: f_turns, appends_in_flight: f_appends_in_flight, groups_in_flight: f_groups_in_flight, unfilled_bytes: f_unfilled_bytes, next_segment_bytes: f_next_segment_bytes, journal_file_bytes: f_journal_file_bytes, recycled_bytes: f_recycled_bytes, tail_bytes: f_tail_bytes, turn_latency: f_turn_latency, turn_latency_longest: f_turn_latency_longest, oldest_write: f_oldest_write, core: f_core } => { let _: &u64 = f_appends; let _: &u64 = f_records; let _: &u64 = f_append_bytes; let _: &u64 = f_groups; let _: &u64 = f_group_bytes; let _: &u64 = f_group_syncs; let _: &u64 = f_busy; let _: &u64 = f_refused; let _: &u64 = f_acknowledged; let _: &u64 = f_repeated; let _: &u64 = f_withheld; let _: &u64 = f_rolls; let _: &u64 = f_recycled_segments; let _: &u64 = f_journal_frames; let _: &u64 = f_journal_groups; let _: &u64 = f_journal_bytes; let _: &u64 = f_journal_memory_bytes; let _: &u64 = f_stored_groups; let _: &u64 = f_checkpoints; let _: &u64 = f_tail_reads; let _: &u64 = f_cold_reads; let _: &u64 = f_ahead_reads; let _: &u64 = f_copied_reads; let _: &u64 = f_stopped; let _: &u64 = f_disk_full; let _: &u64 = f_shortened_segments; let _: &u64 = f_allocated_segments; let _: &u64 = f_damaged_segments; let _: &u64 = f_repaired_segments; let _: &u64 = f_repaired_records; let _: &u64 = f_scrubbed_bytes; let _: &u64 = f_turns; let _: &u64 = f_appends_in_flight; let _: &u64 = f_groups_in_flight; let _: &u64 = f_unfilled_bytes; let _: &u64 = f_next_segment_bytes; let _: &u64 = f_journal_file_bytes; let _: &u64 = f_recycled_bytes; let _: &u64 = f_tail_bytes; let _: &std::time::Duration = f_turn_latency; let _: &std::time::Duration = f_turn_latency_longest; let _: &Option<std::time::Duration> = f_oldest_write; let _: &Option<usize> = f_core; } } }
fn engine_ShardMetrics_1(a0: &e::engine::ShardMetrics) { let _: u64 = <e::engine::ShardMetrics>::preallocated_bytes(a0); }
fn engine_ShardMetrics_2() where e::engine::ShardMetrics: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn engine_SpawnError_0(value: &e::engine::SpawnError) { match value {
    e::engine::SpawnError::NoSuchShard { shard: f_shard, shards: f_shards } => { let _: &e::engine::ShardIndex = f_shard; let _: &usize = f_shards; }
    e::engine::SpawnError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::engine::SpawnError::Closed {  } => { }
    _ => {}
} }
fn engine_SpawnError_1() where e::engine::ListenError: From<e::engine::SpawnError> {}
fn engine_SpawnError_2() where e::engine::SpawnError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn format_ActiveSegment_0(value: &e::format::ActiveSegment) { match value { e::format::ActiveSegment { segment: f_segment, file_bytes: f_file_bytes, base_offset: f_base_offset, first_time: f_first_time, last_time: f_last_time, durable: f_durable } => { let _: &e::id::SegmentId = f_segment; let _: &u64 = f_file_bytes; let _: &e::id::Offset = f_base_offset; let _: &e::io::clock::WallTime = f_first_time; let _: &e::io::clock::WallTime = f_last_time; let _: &e::format::SegmentPoint = f_durable; } } }
fn format_ActiveSegment_1() where e::format::ActiveSegment: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::format::BATCH_BYTES_MAX;

const _: usize = e::format::BATCH_HEADER_BYTES;

fn format_BatchError_0(value: &e::format::BatchError) { match value {
    e::format::BatchError::BatchTooLarge { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::format::BatchError::TooManyRecords { records_max: f_records_max } => { let _: &u32 = f_records_max; }
    e::format::BatchError::Malformed { payload_bytes: f_payload_bytes, records: f_records } => { let _: &usize = f_payload_bytes; let _: &u32 = f_records; }
    e::format::BatchError::Checksum { expected: f_expected, found: f_found } => { let _: &u32 = f_expected; let _: &u32 = f_found; }
    _ => {}
} }
fn format_BatchError_1() where e::format::BatchError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn format_BatchHeader_0(value: &e::format::BatchHeader) { match value { e::format::BatchHeader { kind: f_kind, total_bytes: f_total_bytes, records: f_records, payload_crc: f_payload_crc, stamp: f_stamp, header_crc: f_header_crc } => { let _: &e::format::BatchKind = f_kind; let _: &u32 = f_total_bytes; let _: &u32 = f_records; let _: &u32 = f_payload_crc; let _: &e::format::BatchStamp = f_stamp; let _: &u32 = f_header_crc; } } }
fn format_BatchHeader_1(a0: &mut [u8], a1: e::format::BatchKind, a2: u32, a3: u32, a4: &e::format::BatchStamp) { let _: u32 = <e::format::BatchHeader>::write(a0, a1, a2, a3, a4); }
fn format_BatchHeader_2(a0: &mut [u8], a1: &[u8], a2: &e::format::BatchStamp) { let _: usize = <e::format::BatchHeader>::write_marker(a0, a1, a2); }
fn format_BatchHeader_3(a0: &[u8]) { let _: Result<e::format::BatchHeader, e::format::FormatError> = <e::format::BatchHeader>::decode(a0); }
fn format_BatchHeader_4(a0: &e::format::BatchHeader) { let _: e::id::Offset = <e::format::BatchHeader>::next_offset(a0); }
fn format_BatchHeader_5(a0: &e::format::BatchHeader) { let _: usize = <e::format::BatchHeader>::total_bytes(a0); }
fn format_BatchHeader_6(a0: &e::format::BatchHeader, a1: &[u8]) { let _: Result<(), e::format::FormatError> = <e::format::BatchHeader>::check_payload(a0, a1); }
fn format_BatchHeader_7() where e::format::BatchHeader: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_BatchKind_0(value: &e::format::BatchKind) { match value {
    e::format::BatchKind::Records {  } => { }
    e::format::BatchKind::Marker {  } => { }
} }
fn format_BatchKind_1() where e::format::BatchKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_BatchStamp_0(value: &e::format::BatchStamp) { match value { e::format::BatchStamp { base_offset: f_base_offset, epoch: f_epoch, append_time: f_append_time, client_time: f_client_time, producer: f_producer } => { let _: &e::id::Offset = f_base_offset; let _: &e::id::Epoch = f_epoch; let _: &e::io::clock::WallTime = f_append_time; let _: &e::io::clock::WallTime = f_client_time; let _: &e::format::Producer = f_producer; } } }
fn format_BatchStamp_1() where e::format::BatchStamp: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_BelievedCheckpoint_0(value: &e::format::BelievedCheckpoint) { match value { e::format::BelievedCheckpoint { checkpoint: f_checkpoint, damaged: f_damaged } => { let _: &e::format::Checkpoint = f_checkpoint; let _: &Option<e::format::FormatError> = f_damaged; } } }
fn format_BelievedCheckpoint_1() where e::format::BelievedCheckpoint: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Chain_0(value: &e::format::Chain) { match value { e::format::Chain { 0: f_0 } => { let _: &u64 = f_0; } } }
fn format_Chain_1(a0: e::id::SegmentId, a1: e::format::Chain) { let _: e::format::Chain = <e::format::Chain>::seed(a0, a1); }
fn format_Chain_2(a0: e::format::Chain, a1: u32) { let _: e::format::Chain = <e::format::Chain>::with_crc(a0, a1); }
fn format_Chain_3() where e::format::Chain: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Checkpoint_0(value: &e::format::Checkpoint) { match value { e::format::Checkpoint { sequence: f_sequence, partition: f_partition, stream_name: f_stream_name, clean: f_clean, log_start: f_log_start, next_offset: f_next_offset, committed: f_committed, promise: f_promise, descriptor: f_descriptor, loss_generation: f_loss_generation, epochs: f_epochs, producers: f_producers, closed: f_closed, quarantined: f_quarantined, active: f_active, next: f_next, settings: f_settings, journal: f_journal, doubt: f_doubt, committed_generation: f_committed_generation, boot: f_boot } => { let _: &u64 = f_sequence; let _: &e::id::PartitionId = f_partition; let _: &e::id::StreamName = f_stream_name; let _: &bool = f_clean; let _: &e::id::Offset = f_log_start; let _: &e::id::Offset = f_next_offset; let _: &e::id::Offset = f_committed; let _: &e::id::Epoch = f_promise; let _: &Option<e::format::Descriptor> = f_descriptor; let _: &u64 = f_loss_generation; let _: &Vec<e::format::EpochStart> = f_epochs; let _: &Vec<e::format::ProducerEntry> = f_producers; let _: &Vec<e::format::ClosedSegment> = f_closed; let _: &Vec<e::format::QuarantinedRange> = f_quarantined; let _: &Option<e::format::ActiveSegment> = f_active; let _: &Option<e::format::NextSegment> = f_next; let _: &e::format::StoredSettings = f_settings; let _: &Option<e::format::JournalMark> = f_journal; let _: &e::format::Doubt = f_doubt; let _: &u64 = f_committed_generation; let _: &Option<e::id::BootId> = f_boot; } } }
fn format_Checkpoint_1(a0: &e::format::Checkpoint, a1: e::id::SegmentId) { let _: bool = <e::format::Checkpoint>::names(a0, a1); }
fn format_Checkpoint_2(a0: &e::format::Checkpoint) { let _: Vec<u8> = <e::format::Checkpoint>::encode(a0); }
fn format_Checkpoint_3(a0: &[u8]) { let _: Result<e::format::Checkpoint, e::format::FormatError> = <e::format::Checkpoint>::decode(a0); }
fn format_Checkpoint_4() where e::format::Checkpoint: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_ClosedSegment_0(value: &e::format::ClosedSegment) { match value { e::format::ClosedSegment { segment: f_segment, base_offset: f_base_offset, end_offset: f_end_offset, end_position: f_end_position, last_chain: f_last_chain, first_time: f_first_time, last_time: f_last_time, state: f_state } => { let _: &e::id::SegmentId = f_segment; let _: &e::id::Offset = f_base_offset; let _: &e::id::Offset = f_end_offset; let _: &e::id::Position = f_end_position; let _: &e::format::Chain = f_last_chain; let _: &e::io::clock::WallTime = f_first_time; let _: &e::io::clock::WallTime = f_last_time; let _: &e::format::SegmentState = f_state; } } }
fn format_ClosedSegment_1() where e::format::ClosedSegment: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_CopyList_0(value: e::format::CopyList) { let _: std::collections::BTreeMap<e::id::PartitionId, u64> = value; }

fn format_Descriptor_0(value: &e::format::Descriptor) { match value { e::format::Descriptor { term: f_term, set: f_set, seal_sets: f_seal_sets, policy: f_policy, loss_generation: f_loss_generation, successors: f_successors } => { let _: &u32 = f_term; let _: &e::format::ReplicaSet = f_set; let _: &Vec<e::format::ReplicaSet> = f_seal_sets; let _: &e::format::Policy = f_policy; let _: &u64 = f_loss_generation; let _: &Vec<e::id::NodeId> = f_successors; } } }
fn format_Descriptor_1(a0: &e::format::Descriptor, a1: Option<e::id::NodeId>) { let _: Vec<e::id::NodeId> = <e::format::Descriptor>::nodes_beside(a0, a1); }
fn format_Descriptor_2(a0: &e::format::Descriptor) { let _: Vec<u8> = <e::format::Descriptor>::encode(a0); }
fn format_Descriptor_3(a0: &[u8]) { let _: Result<e::format::Descriptor, e::format::FormatError> = <e::format::Descriptor>::decode(a0); }
fn format_Descriptor_4() where e::format::Descriptor: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn format_DirectoryMode_0(value: &e::format::DirectoryMode) { match value {
    e::format::DirectoryMode::Standalone {  } => { }
    e::format::DirectoryMode::Cluster { cluster: f_cluster } => { let _: &u128 = f_cluster; }
} }
fn format_DirectoryMode_1() where e::format::DirectoryMode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Doubt_0(value: &e::format::Doubt) { match value { e::format::Doubt { lost_end: f_lost_end, is_halted: f_is_halted } => { let _: &Option<e::format::LostEnd> = f_lost_end; let _: &bool = f_is_halted; } } }
fn format_Doubt_1() where e::format::Doubt: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_DurableMark_0(value: &e::format::DurableMark) { match value { e::format::DurableMark { offset: f_offset, position: f_position } => { let _: &e::id::Offset = f_offset; let _: &e::id::Position = f_position; } } }
fn format_DurableMark_1() where e::format::DurableMark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_EpochStart_0(value: &e::format::EpochStart) { match value { e::format::EpochStart { epoch: f_epoch, start: f_start } => { let _: &e::id::Epoch = f_epoch; let _: &e::id::Offset = f_start; } } }
fn format_EpochStart_1() where e::format::EpochStart: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: e::id::Position = e::format::FIRST_FRAME_POSITION;

const _: e::id::Position = e::format::FIRST_GROUP_POSITION;

const _: usize = e::format::FRAME_BYTES_MAX;

const _: usize = e::format::FRAME_ENTRY_BYTES;

const _: usize = e::format::FRAME_HEADER_BYTES;

fn format_Footer_0(value: &e::format::Footer) { match value { e::format::Footer { segment: f_segment, base_offset: f_base_offset, end_offset: f_end_offset, end_position: f_end_position, last_chain: f_last_chain, first_time: f_first_time, last_time: f_last_time, entries: f_entries } => { let _: &e::id::SegmentId = f_segment; let _: &e::id::Offset = f_base_offset; let _: &e::id::Offset = f_end_offset; let _: &e::id::Position = f_end_position; let _: &e::format::Chain = f_last_chain; let _: &e::io::clock::WallTime = f_first_time; let _: &e::io::clock::WallTime = f_last_time; let _: &Vec<e::format::IndexEntry> = f_entries; } } }
fn format_Footer_1(a0: &e::format::Footer) { let _: Vec<u8> = <e::format::Footer>::encode(a0); }
fn format_Footer_2(a0: &[u8]) { let _: Result<e::format::Footer, e::format::FormatError> = <e::format::Footer>::decode(a0); }
fn format_Footer_3(a0: &[u8]) { let _: Result<usize, e::format::FormatError> = <e::format::Footer>::padded_bytes(a0); }
fn format_Footer_4() where e::format::Footer: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_FormatError_0(value: &e::format::FormatError) { match value {
    e::format::FormatError::Truncated { what: f_what, bytes: f_bytes, needed: f_needed } => { let _: &e::format::Structure = f_what; let _: &usize = f_bytes; let _: &usize = f_needed; }
    e::format::FormatError::Magic { what: f_what, found: f_found } => { let _: &e::format::Structure = f_what; let _: &u32 = f_found; }
    e::format::FormatError::NewerVersion { what: f_what, found: f_found, supported: f_supported } => { let _: &e::format::Structure = f_what; let _: &u16 = f_found; let _: &u16 = f_supported; }
    e::format::FormatError::HeaderCrc { what: f_what, stored: f_stored, computed: f_computed } => { let _: &e::format::Structure = f_what; let _: &u32 = f_stored; let _: &u32 = f_computed; }
    e::format::FormatError::PayloadCrc { what: f_what, stored: f_stored, computed: f_computed } => { let _: &e::format::Structure = f_what; let _: &u32 = f_stored; let _: &u32 = f_computed; }
    e::format::FormatError::Field { what: f_what, field: f_field, value: f_value } => { let _: &e::format::Structure = f_what; let _: &&'static str = f_field; let _: &u64 = f_value; }
    e::format::FormatError::Name { what: f_what, source: f_source } => { let _: &e::format::Structure = f_what; let _: &Box<e::id::NameError> = f_source; }
    _ => {}
} }
fn format_FormatError_1() where e::format::FormatError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn format_FormatError_2() where e::replica::LinkError: From<e::format::FormatError> {}

fn format_FrameEntry_0(value: &e::format::FrameEntry) { match value { e::format::FrameEntry { partition: f_partition, batches_bytes: f_batches_bytes, base_offset: f_base_offset } => { let _: &e::id::PartitionId = f_partition; let _: &u32 = f_batches_bytes; let _: &e::id::Offset = f_base_offset; } } }
fn format_FrameEntry_1() where e::format::FrameEntry: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_FrameHeader_0(value: &e::format::FrameHeader) { match value { e::format::FrameHeader { entries: f_entries, journal: f_journal, sequence: f_sequence, position: f_position, durable: f_durable, tail: f_tail, table_at: f_table_at } => { let _: &u32 = f_entries; let _: &e::id::JournalId = f_journal; let _: &e::format::FrameSequence = f_sequence; let _: &e::id::Position = f_position; let _: &e::format::FrameSequence = f_durable; let _: &e::format::FrameSequence = f_tail; let _: &u32 = f_table_at; } } }
fn format_FrameHeader_1(a0: &e::format::FrameHeader, a1: &mut [u8], a2: impl Iterator<Item = e::format::FrameEntry>) { let _: () = <e::format::FrameHeader>::write(a0, a1, a2); }
fn format_FrameHeader_2(a0: &[u8]) { let _: Result<e::format::FrameHeader, e::format::FormatError> = <e::format::FrameHeader>::decode(a0); }
fn format_FrameHeader_3(a0: &[u8], a1: e::id::JournalId, a2: e::id::Position) { let _: bool = <e::format::FrameHeader>::is_remnant(a0, a1, a2); }
fn format_FrameHeader_4(a0: &[u8]) { let _: Result<(e::format::FrameHeader, Vec<e::format::FrameEntry>), e::format::FormatError> = <e::format::FrameHeader>::decode_table(a0); }
fn format_FrameHeader_5(a0: &e::format::FrameHeader) { let _: usize = <e::format::FrameHeader>::length_bytes(a0); }
fn format_FrameHeader_6(a0: &e::format::FrameHeader) { let _: usize = <e::format::FrameHeader>::padded_bytes(a0); }
fn format_FrameHeader_7() where e::format::FrameHeader: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_FrameSequence_0(value: &e::format::FrameSequence) { match value { e::format::FrameSequence { 0: f_0 } => { let _: &u64 = f_0; } } }
fn format_FrameSequence_1() where e::format::FrameSequence: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {}

const _: u64 = e::format::GENERATION_UNKNOWN;

const _: usize = e::format::GROUP_BYTES_MAX;

const _: usize = e::format::GROUP_HEADER_BYTES;

fn format_GroupHeader_0(value: &e::format::GroupHeader) { match value { e::format::GroupHeader { segment: f_segment, position: f_position, number: f_number, batches: f_batches, length_bytes: f_length_bytes, base_offset: f_base_offset, next_offset: f_next_offset, durable: f_durable, chain: f_chain } => { let _: &e::id::SegmentId = f_segment; let _: &e::id::Position = f_position; let _: &u64 = f_number; let _: &u32 = f_batches; let _: &u32 = f_length_bytes; let _: &e::id::Offset = f_base_offset; let _: &e::id::Offset = f_next_offset; let _: &e::format::DurableMark = f_durable; let _: &e::format::Chain = f_chain; } } }
fn format_GroupHeader_1(a0: &e::format::GroupHeader, a1: &mut [u8]) { let _: u32 = <e::format::GroupHeader>::write(a0, a1); }
fn format_GroupHeader_2(a0: &[u8]) { let _: Result<(e::format::GroupHeader, u32), e::format::FormatError> = <e::format::GroupHeader>::decode(a0); }
fn format_GroupHeader_3(a0: &[u8], a1: e::id::SegmentId, a2: e::id::Position) { let _: bool = <e::format::GroupHeader>::is_remnant(a0, a1, a2); }
fn format_GroupHeader_4(a0: &[u8], a1: e::format::Chain) { let _: bool = <e::format::GroupHeader>::carries(a0, a1); }
fn format_GroupHeader_5(a0: &e::format::GroupHeader) { let _: usize = <e::format::GroupHeader>::padded_bytes(a0); }
fn format_GroupHeader_6(a0: &e::format::GroupHeader) { let _: e::id::Position = <e::format::GroupHeader>::end_position(a0); }
fn format_GroupHeader_7() where e::format::GroupHeader: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::format::INDEX_ENTRIES_MAX;

fn format_Identity_0(value: &e::format::Identity) { match value { e::format::Identity { mode: f_mode, node: f_node, storage: f_storage } => { let _: &e::format::DirectoryMode = f_mode; let _: &e::id::NodeId = f_node; let _: &e::id::StorageId = f_storage; } } }
fn format_Identity_1(a0: &e::format::Identity) { let _: Vec<u8> = <e::format::Identity>::encode(a0); }
fn format_Identity_2(a0: &[u8]) { let _: Result<e::format::Identity, e::format::FormatError> = <e::format::Identity>::decode(a0); }
fn format_Identity_3() where e::format::Identity: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_IndexEntry_0(value: &e::format::IndexEntry) { match value { e::format::IndexEntry { offset: f_offset, position: f_position, time: f_time } => { let _: &e::id::Offset = f_offset; let _: &e::id::Position = f_position; let _: &e::io::clock::WallTime = f_time; } } }
fn format_IndexEntry_1() where e::format::IndexEntry: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}
fn format_IndexEntry_2() where e::segment::SegmentCursor: From<e::format::IndexEntry> {}

fn format_JournalHeader_0(value: &e::format::JournalHeader) { match value { e::format::JournalHeader { journal: f_journal, file_bytes: f_file_bytes, created: f_created } => { let _: &e::id::JournalId = f_journal; let _: &u64 = f_file_bytes; let _: &e::io::clock::WallTime = f_created; } } }
fn format_JournalHeader_1(a0: &e::format::JournalHeader, a1: &mut [u8]) { let _: () = <e::format::JournalHeader>::write(a0, a1); }
fn format_JournalHeader_2(a0: &[u8]) { let _: Result<e::format::JournalHeader, e::format::FormatError> = <e::format::JournalHeader>::decode(a0); }
fn format_JournalHeader_3() where e::format::JournalHeader: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_JournalMark_0(value: &e::format::JournalMark) { match value { e::format::JournalMark { journal: f_journal, from: f_from } => { let _: &e::id::JournalId = f_journal; let _: &e::format::FrameSequence = f_from; } } }
fn format_JournalMark_1() where e::format::JournalMark: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_LedgerEntry_0(value: &e::format::LedgerEntry) { match value { e::format::LedgerEntry { partition: f_partition, epoch: f_epoch, descriptor: f_descriptor } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &e::format::Descriptor = f_descriptor; } } }
fn format_LedgerEntry_1() where e::format::LedgerEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_LostEnd_0(value: &e::format::LostEnd) { match value { e::format::LostEnd { end: f_end, term: f_term } => { let _: &Option<e::id::Offset> = f_end; let _: &u32 = f_term; } } }
fn format_LostEnd_1() where e::format::LostEnd: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Member_0(value: &e::format::Member) { match value { e::format::Member { node: f_node, storage: f_storage } => { let _: &e::id::NodeId = f_node; let _: &e::id::StorageId = f_storage; } } }
fn format_Member_1() where e::format::Member: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn format_NextSegment_0(value: &e::format::NextSegment) { match value { e::format::NextSegment { segment: f_segment, file_bytes: f_file_bytes } => { let _: &e::id::SegmentId = f_segment; let _: &u64 = f_file_bytes; } } }
fn format_NextSegment_1() where e::format::NextSegment: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_PlacedSlot_0(value: &e::format::PlacedSlot) { match value { e::format::PlacedSlot { position: f_position, bytes: f_bytes } => { let _: &e::id::Position = f_position; let _: &Vec<u8> = f_bytes; } } }
fn format_PlacedSlot_1() where e::format::PlacedSlot: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Policy_0(value: &e::format::Policy) { match value {
    e::format::Policy::FailClosed {  } => { }
    e::format::Policy::ServeSettled {  } => { }
    e::format::Policy::SelfElect {  } => { }
} }
fn format_Policy_1() where e::format::Policy: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn format_Producer_0(value: &e::format::Producer) { match value { e::format::Producer { id: f_id, epoch: f_epoch, sequence: f_sequence } => { let _: &u64 = f_id; let _: &u32 = f_epoch; let _: &u64 = f_sequence; } } }
fn format_Producer_1() where e::format::Producer: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn format_ProducerEntry_0(value: &e::format::ProducerEntry) { match value { e::format::ProducerEntry { producer: f_producer, base_offset: f_base_offset, records: f_records, append_time: f_append_time, epoch: f_epoch } => { let _: &e::format::Producer = f_producer; let _: &e::id::Offset = f_base_offset; let _: &u32 = f_records; let _: &e::io::clock::WallTime = f_append_time; let _: &e::id::Epoch = f_epoch; } } }
fn format_ProducerEntry_1() where e::format::ProducerEntry: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_QuarantinedRange_0(value: &e::format::QuarantinedRange) { match value { e::format::QuarantinedRange { segment: f_segment, positions: f_positions, offsets: f_offsets } => { let _: &e::id::SegmentId = f_segment; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &std::ops::Range<e::id::Offset> = f_offsets; } } }
fn format_QuarantinedRange_1() where e::format::QuarantinedRange: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: u32 = e::format::RECORDS_PER_BATCH_MAX;

const _: usize = e::format::REPLICAS_MAX;

fn format_RecordBatchBuilder_0(value: &e::format::RecordBatchBuilder) { match value { e::format::RecordBatchBuilder { .. } => { } } }
fn format_RecordBatchBuilder_1(a0: usize) { let _: e::format::RecordBatchBuilder = <e::format::RecordBatchBuilder>::with_capacity(a0); }
fn format_RecordBatchBuilder_2(a0: &mut e::format::RecordBatchBuilder, a1: &[u8]) { let _: Result<(), e::format::BatchError> = <e::format::RecordBatchBuilder>::push(a0, a1); }
fn format_RecordBatchBuilder_3(a0: &e::format::RecordBatchBuilder) { let _: u32 = <e::format::RecordBatchBuilder>::records(a0); }
fn format_RecordBatchBuilder_4(a0: &e::format::RecordBatchBuilder) { let _: usize = <e::format::RecordBatchBuilder>::bytes(a0); }
fn format_RecordBatchBuilder_5(a0: e::format::RecordBatchBuilder) { let _: e::RecordBatch = <e::format::RecordBatchBuilder>::finish(a0); }
fn format_RecordBatchBuilder_6() where e::format::RecordBatchBuilder: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Records_0<'a>(value: &e::format::Records<'a>) { match value { e::format::Records { .. } => { } } }

fn format_ReplicaSet_0(value: &e::format::ReplicaSet) { match value { e::format::ReplicaSet { members: f_members, ack_quorum: f_ack_quorum } => { let _: &Vec<e::format::Member> = f_members; let _: &u8 = f_ack_quorum; } } }
fn format_ReplicaSet_1() where e::format::ReplicaSet: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

const _: usize = e::format::SLOT_BYTES_MIN;

fn format_SegmentHeader_0(value: &e::format::SegmentHeader) { match value { e::format::SegmentHeader { partition: f_partition, segment: f_segment, file_bytes: f_file_bytes, created: f_created } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::SegmentId = f_segment; let _: &u64 = f_file_bytes; let _: &e::io::clock::WallTime = f_created; } } }
fn format_SegmentHeader_1(a0: &e::format::SegmentHeader, a1: &mut [u8]) { let _: () = <e::format::SegmentHeader>::write(a0, a1); }
fn format_SegmentHeader_2(a0: &[u8]) { let _: Result<e::format::SegmentHeader, e::format::FormatError> = <e::format::SegmentHeader>::decode(a0); }
fn format_SegmentHeader_3() where e::format::SegmentHeader: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_SegmentPoint_0(value: &e::format::SegmentPoint) { match value { e::format::SegmentPoint { position: f_position, offset: f_offset, chain: f_chain, group: f_group } => { let _: &e::id::Position = f_position; let _: &e::id::Offset = f_offset; let _: &e::format::Chain = f_chain; let _: &u64 = f_group; } } }
fn format_SegmentPoint_1() where e::format::SegmentPoint: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_SegmentState_0(value: &e::format::SegmentState) { match value {
    e::format::SegmentState::Healthy {  } => { }
    e::format::SegmentState::Quarantined {  } => { }
} }
fn format_SegmentState_1() where e::format::SegmentState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_SlotWrite_0(value: &e::format::SlotWrite) { match value {
    e::format::SlotWrite::InPlace { slots: f_slots } => { let _: &[e::format::PlacedSlot; 2] = f_slots; }
    e::format::SlotWrite::NewFile { bytes: f_bytes } => { let _: &Vec<u8> = f_bytes; }
} }
fn format_SlotWrite_1() where e::format::SlotWrite: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_SlotsError_0(value: &e::format::SlotsError) { match value {
    e::format::SlotsError::BothDamaged { first: f_first, second: f_second } => { let _: &e::format::FormatError = f_first; let _: &e::format::FormatError = f_second; }
    e::format::SlotsError::Newer { newer: f_newer } => { let _: &e::format::FormatError = f_newer; }
    e::format::SlotsError::SameSequence { sequence: f_sequence } => { let _: &u64 = f_sequence; }
    _ => {}
} }
fn format_SlotsError_1() where e::format::SlotsError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn format_SlotsError_2() where e::offline::CheckpointError: From<e::format::SlotsError> {}

fn format_StoredSettings_0(value: &e::format::StoredSettings) { match value { e::format::StoredSettings { segment_bytes: f_segment_bytes, first_segment_bytes: f_first_segment_bytes, retention_bytes: f_retention_bytes, retention_age: f_retention_age } => { let _: &u64 = f_segment_bytes; let _: &u64 = f_first_segment_bytes; let _: &Option<u64> = f_retention_bytes; let _: &Option<std::time::Duration> = f_retention_age; } } }
fn format_StoredSettings_1() where e::format::StoredSettings: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn format_Structure_0(value: &e::format::Structure) { match value {
    e::format::Structure::Batch {  } => { }
    e::format::Structure::Group {  } => { }
    e::format::Structure::SegmentHeader {  } => { }
    e::format::Structure::Footer {  } => { }
    e::format::Structure::JournalHeader {  } => { }
    e::format::Structure::JournalFrame {  } => { }
    e::format::Structure::Checkpoint {  } => { }
    e::format::Structure::Ledger {  } => { }
    e::format::Structure::CopyList {  } => { }
    e::format::Structure::Descriptor {  } => { }
    e::format::Structure::Identity {  } => { }
    e::format::Structure::ReplicaMessage {  } => { }
    _ => {}
} }
fn format_Structure_1() where e::format::Structure: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn format_believe_slots_0(a0: &[u8]) { let _: Result<e::format::BelievedCheckpoint, e::format::SlotsError> = e::format::believe_slots(a0); }

const _: usize = e::format::checkpoint::CHECKPOINT_BYTES_MAX;

fn format_checkpoint_slots_place_checkpoint_0(a0: &e::format::Checkpoint, a1: u64) { let _: e::format::SlotWrite = e::format::checkpoint_slots::place_checkpoint(a0, a1); }

fn format_copy_list_decode_copy_list_0(a0: &[u8]) { let _: Result<e::format::CopyList, e::format::FormatError> = e::format::copy_list::decode_copy_list(a0); }

fn format_copy_list_encode_copy_list_0(a0: &e::format::CopyList) { let _: Vec<u8> = e::format::copy_list::encode_copy_list(a0); }

fn format_decode_ledger_0(a0: &[u8]) { let _: Result<Vec<e::format::LedgerEntry>, e::format::FormatError> = e::format::decode_ledger(a0); }

const _: usize = e::format::descriptor::SEAL_SETS_MAX;

fn format_encode_ledger_0(a0: &[e::format::LedgerEntry]) { let _: Vec<u8> = e::format::encode_ledger(a0); }

const _: usize = e::format::record_batch::RECORD_PREFIX_BYTES;

const _: usize = e::id::BLOCK_BYTES;

fn id_BootId_0(value: &e::id::BootId) { match value { e::id::BootId { 0: f_0 } => { let _: &u128 = f_0; } } }
fn id_BootId_1() where e::id::BootId: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn id_Epoch_0(value: &e::id::Epoch) { match value { e::id::Epoch { .. } => { } } }
fn id_Epoch_1() { let _: e::id::Epoch = <e::id::Epoch>::NONE; }
fn id_Epoch_2(a0: u32, a1: e::id::NodeId) { let _: e::id::Epoch = <e::id::Epoch>::named(a0, a1); }
fn id_Epoch_3(a0: u32, a1: u8, a2: e::id::NodeId) { let _: e::id::Epoch = <e::id::Epoch>::self_elected(a0, a1, a2); }
fn id_Epoch_4(a0: u32) { let _: e::id::Epoch = <e::id::Epoch>::promise_of(a0); }
fn id_Epoch_5(a0: u64) { let _: e::id::Epoch = <e::id::Epoch>::from_packed(a0); }
fn id_Epoch_6(a0: e::id::Epoch) { let _: u64 = <e::id::Epoch>::packed(a0); }
fn id_Epoch_7(a0: e::id::Epoch) { let _: u32 = <e::id::Epoch>::term(a0); }
fn id_Epoch_8(a0: e::id::Epoch) { let _: u8 = <e::id::Epoch>::ballot(a0); }
fn id_Epoch_9(a0: e::id::Epoch) { let _: Option<e::id::NodeId> = <e::id::Epoch>::node(a0); }
fn id_Epoch_10() where e::id::Epoch: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_JournalId_0(value: &e::id::JournalId) { match value { e::id::JournalId { 0: f_0 } => { let _: &u64 = f_0; } } }
fn id_JournalId_1() where e::id::JournalId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_NameError_0(value: &e::id::NameError) { match value {
    e::id::NameError::Empty {  } => { }
    e::id::NameError::TooLong { bytes: f_bytes, bytes_max: f_bytes_max } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; }
    e::id::NameError::LeadingDot {  } => { }
    e::id::NameError::Character { character: f_character } => { let _: &char = f_character; }
    e::id::NameError::NoPartition {  } => { }
    e::id::NameError::PartitionNumber { text: f_text, source: f_source } => { let _: &String = f_text; let _: &std::num::ParseIntError = f_source; }
    _ => {}
} }
fn id_NameError_1() where e::id::NameError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn id_NodeId_0(value: &e::id::NodeId) { match value { e::id::NodeId { .. } => { } } }
fn id_NodeId_1() { let _: u32 = <e::id::NodeId>::MAX; }
fn id_NodeId_2() { let _: e::id::NodeId = <e::id::NodeId>::STANDALONE; }
fn id_NodeId_3(a0: u32) { let _: Option<e::id::NodeId> = <e::id::NodeId>::new(a0); }
fn id_NodeId_4(a0: e::id::NodeId) { let _: u32 = <e::id::NodeId>::get(a0); }
fn id_NodeId_5() where e::id::NodeId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_Offset_0(value: &e::id::Offset) { match value { e::id::Offset { 0: f_0 } => { let _: &u64 = f_0; } } }
fn id_Offset_1() { let _: e::id::Offset = <e::id::Offset>::ZERO; }
fn id_Offset_2(a0: e::id::Offset, a1: u64) { let _: Option<e::id::Offset> = <e::id::Offset>::checked_add(a0, a1); }
fn id_Offset_3(a0: e::id::Offset, a1: e::id::Offset) { let _: u64 = <e::id::Offset>::records_since(a0, a1); }
fn id_Offset_4() where e::id::Offset: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_PartitionId_0(value: &e::id::PartitionId) { match value { e::id::PartitionId { stream: f_stream, index: f_index } => { let _: &e::id::StreamId = f_stream; let _: &e::id::PartitionIndex = f_index; } } }
fn id_PartitionId_1() where e::id::PartitionId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_PartitionIndex_0(value: &e::id::PartitionIndex) { match value { e::id::PartitionIndex { 0: f_0 } => { let _: &u32 = f_0; } } }
fn id_PartitionIndex_1() where e::id::PartitionIndex: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn id_PartitionName_0(value: &e::id::PartitionName) { match value { e::id::PartitionName { stream: f_stream, index: f_index } => { let _: &e::id::StreamName = f_stream; let _: &e::id::PartitionIndex = f_index; } } }
fn id_PartitionName_1() where e::id::PartitionName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr {}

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
fn io_StartError_2() where e::offline::OfflineError: From<e::io::StartError> {}

fn io_SystemClock_0(value: &e::io::SystemClock) { match value { e::io::SystemClock {  } => { } } }
fn io_SystemClock_1() where e::io::SystemClock: Clone + Copy + Default + Send + Sync + Unpin + e::io::clock::Clock + std::fmt::Debug {}

fn io_ThreadOptions_0(value: &e::io::ThreadOptions) { match value { e::io::ThreadOptions { arena_bytes: f_arena_bytes, clock: f_clock, failed_syncs: f_failed_syncs } => { let _: &usize = f_arena_bytes; let _: &std::sync::Arc<dyn e::io::clock::Clock> = f_clock; let _: &std::sync::Arc<e::io::FailedSyncs> = f_failed_syncs; } } }
fn io_ThreadOptions_1(a0: usize) { let _: e::io::ThreadOptions = <e::io::ThreadOptions>::new(a0); }
fn io_ThreadOptions_2() where e::io::ThreadOptions: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn io_arena_Arena_0(value: &e::io::arena::Arena) { match value { e::io::arena::Arena { .. } => { } } }
fn io_arena_Arena_1(a0: usize) { let _: e::io::arena::Arena = <e::io::arena::Arena>::new(a0); }
fn io_arena_Arena_2(a0: usize) { let _: std::io::Result<e::io::arena::Arena> = <e::io::arena::Arena>::map(a0); }
fn io_arena_Arena_3(a0: &e::io::arena::Arena, a1: usize) { let _: Option<e::io::arena::Extent> = <e::io::arena::Arena>::allocate(a0, a1); }
fn io_arena_Arena_4(a0: &e::io::arena::Arena, a1: usize) { let _: bool = <e::io::arena::Arena>::could_lend(a0, a1); }
fn io_arena_Arena_5(a0: &e::io::arena::Arena) { let _: usize = <e::io::arena::Arena>::capacity_bytes(a0); }
fn io_arena_Arena_6(a0: &e::io::arena::Arena) { let _: usize = <e::io::arena::Arena>::available_bytes(a0); }
fn io_arena_Arena_7(a0: &e::io::arena::Arena) { let _: usize = <e::io::arena::Arena>::lent_bytes(a0); }
fn io_arena_Arena_8(a0: &e::io::arena::Arena, a1: &[u8]) { let _: bool = <e::io::arena::Arena>::contains(a0, a1); }
fn io_arena_Arena_9() where e::io::arena::Arena: Clone + Unpin + std::fmt::Debug {}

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

fn io_blocking_BlockingDisk_0(value: &e::io::blocking::BlockingDisk) { match value { e::io::blocking::BlockingDisk { .. } => { } } }
fn io_blocking_BlockingDisk_1(a0: e::io::arena::Arena) { let _: e::io::blocking::BlockingDisk = <e::io::blocking::BlockingDisk>::new(a0); }
fn io_blocking_BlockingDisk_2() where e::io::blocking::BlockingDisk: Clone + Unpin + e::io::disk::Disk + std::fmt::Debug {}

fn io_blocking_BlockingFile_0(value: &e::io::blocking::BlockingFile) { match value { e::io::blocking::BlockingFile { .. } => { } } }
fn io_blocking_BlockingFile_1() where e::io::blocking::BlockingFile: Clone + Send + Sync + Unpin + e::io::disk::DiskFile + std::fmt::Debug {}

fn io_blocking_BlockingRuntime_0(value: &e::io::blocking::BlockingRuntime) { match value { e::io::blocking::BlockingRuntime { .. } => { } } }
fn io_blocking_BlockingRuntime_1<M: e::io::ShardMain>(a0: e::io::ThreadOptions, a1: M) { let _: Result<(), e::io::StartError> = <e::io::blocking::BlockingRuntime>::run::<M>(a0, a1); }
fn io_blocking_BlockingRuntime_2() where e::io::blocking::BlockingRuntime: Clone + Unpin + e::io::runtime::Runtime + std::fmt::Debug {}

fn io_blocking_TokioConnection_0(value: &e::io::blocking::TokioConnection) { match value { e::io::blocking::TokioConnection { .. } => { } } }
fn io_blocking_TokioConnection_1() where e::io::blocking::TokioConnection: Clone + Send + Sync + Unpin + e::io::transport::Connection + std::fmt::Debug {}

fn io_blocking_TokioListener_0(value: &e::io::blocking::TokioListener) { match value { e::io::blocking::TokioListener { .. } => { } } }
fn io_blocking_TokioListener_1() where e::io::blocking::TokioListener: Send + Sync + Unpin + e::io::transport::Listener + std::fmt::Debug {}

fn io_blocking_TokioTransport_0(value: &e::io::blocking::TokioTransport) { match value { e::io::blocking::TokioTransport {  } => { } } }
fn io_blocking_TokioTransport_1() { let _: e::io::blocking::TokioTransport = <e::io::blocking::TokioTransport>::new(); }
fn io_blocking_TokioTransport_2() where e::io::blocking::TokioTransport: Clone + Copy + Default + Send + Sync + Unpin + e::io::transport::Transport + std::fmt::Debug {}

fn io_clock_Clock_0<S: e::io::clock::Clock>(a0: &S) { let _: e::io::clock::ClockReading = <S as e::io::clock::Clock>::now(a0); }
fn io_clock_Clock_1<S: e::io::clock::Clock>(a0: &S) { let _: std::time::Duration = <S as e::io::clock::Clock>::tick(a0); }
fn io_clock_Clock_2<S: e::io::clock::Clock>(a0: &S) { let _: e::io::clock::WallTime = <S as e::io::clock::Clock>::wall(a0); }
impl<S: e::io::clock::Clock> e::io::clock::Clock for Own<S> {
    fn now(self: &Self) -> e::io::clock::ClockReading { unreachable!() }
    fn tick(self: &Self) -> std::time::Duration { unreachable!() }
    fn wall(self: &Self) -> e::io::clock::WallTime { unreachable!() }
}

fn io_clock_ClockReading_0(value: &e::io::clock::ClockReading) { match value { e::io::clock::ClockReading { boottime: f_boottime, monotonic_raw: f_monotonic_raw } => { let _: &std::time::Duration = f_boottime; let _: &std::time::Duration = f_monotonic_raw; } } }
fn io_clock_ClockReading_1(a0: e::io::clock::ClockReading, a1: e::io::clock::ClockReading) { let _: std::time::Duration = <e::io::clock::ClockReading>::elapsed_for_holder(a0, a1); }
fn io_clock_ClockReading_2(a0: e::io::clock::ClockReading, a1: e::io::clock::ClockReading) { let _: std::time::Duration = <e::io::clock::ClockReading>::elapsed_for_waiter(a0, a1); }
fn io_clock_ClockReading_3(a0: e::io::clock::ClockReading, a1: e::io::clock::ClockReading) { let _: std::time::Duration = <e::io::clock::ClockReading>::parted_since(a0, a1); }
fn io_clock_ClockReading_4() where e::io::clock::ClockReading: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_clock_WallTime_0(value: &e::io::clock::WallTime) { match value { e::io::clock::WallTime { 0: f_0 } => { let _: &u64 = f_0; } } }
fn io_clock_WallTime_1() { let _: e::io::clock::WallTime = <e::io::clock::WallTime>::UNKNOWN; }
fn io_clock_WallTime_2() where e::io::clock::WallTime: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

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
async fn io_disk_Disk_10<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::remove(a0, a1).await; }
async fn io_disk_Disk_11<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::remove_directory(a0, a1).await; }
async fn io_disk_Disk_12<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::sync_directory(a0, a1).await; }
async fn io_disk_Disk_13<S: e::io::disk::Disk>(a0: &S, a1: Vec<std::path::PathBuf>) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::sync_all(a0, a1).await; }
async fn io_disk_Disk_14<S: e::io::disk::Disk>(a0: &S, a1: &[<S as e::io::disk::Disk>::File]) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::Disk>::sync_in_place(a0, a1).await; }
async fn io_disk_Disk_15<S: e::io::disk::Disk>(a0: &S, a1: &std::path::Path) { let _: Result<e::io::disk::DiskSpace, e::io::disk::DiskError> = <S as e::io::disk::Disk>::space(a0, a1).await; }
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

fn io_disk_DiskError_0(value: &e::io::disk::DiskError) { match value { e::io::disk::DiskError { operation: f_operation, path: f_path, position: f_position, source: f_source } => { let _: &e::io::disk::DiskOperation = f_operation; let _: &std::path::PathBuf = f_path; let _: &Option<e::id::Position> = f_position; let _: &std::io::Error = f_source; } } }
fn io_disk_DiskError_1(a0: e::io::disk::DiskOperation, a1: &std::path::Path, a2: Option<e::id::Position>, a3: std::io::Error) { let _: e::io::disk::DiskError = <e::io::disk::DiskError>::new(a0, a1, a2, a3); }
fn io_disk_DiskError_2(a0: &e::io::disk::DiskError) { let _: bool = <e::io::disk::DiskError>::is_out_of_files(a0); }
fn io_disk_DiskError_3(a0: &e::io::disk::DiskError) { let _: bool = <e::io::disk::DiskError>::is_full(a0); }
fn io_disk_DiskError_4(a0: &e::io::disk::DiskError) { let _: bool = <e::io::disk::DiskError>::is_missing(a0); }
fn io_disk_DiskError_5() where e::engine::OpenError: From<e::io::disk::DiskError> {}
fn io_disk_DiskError_6() where e::io::disk::DiskError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn io_disk_DiskError_7() where e::offline::CheckpointError: From<e::io::disk::DiskError> {}
fn io_disk_DiskError_8() where e::offline::OfflineError: From<e::io::disk::DiskError> {}
fn io_disk_DiskError_9() where e::segment::CloseSegmentError: From<e::io::disk::DiskError> {}
fn io_disk_DiskError_10() where e::segment::MakeError: From<e::io::disk::DiskError> {}
fn io_disk_DiskError_11() where e::segment::OpenSegmentError: From<e::io::disk::DiskError> {}
fn io_disk_DiskError_12() where e::segment::SegmentReadError: From<e::io::disk::DiskError> {}

fn io_disk_DiskFile_0<S: e::io::disk::DiskFile>(a0: &S) { let _: &std::path::Path = <S as e::io::disk::DiskFile>::path(a0); }
async fn io_disk_DiskFile_1<S: e::io::disk::DiskFile>(a0: &S, a1: e::io::arena::SharedExtent, a2: e::id::Position, a3: e::io::disk::WriteMode) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::write(a0, a1, a2, a3).await; }
async fn io_disk_DiskFile_2<S: e::io::disk::DiskFile>(a0: &S, a1: e::io::arena::Extent, a2: e::id::Position) { let _: Result<e::io::arena::Extent, e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::read(a0, a1, a2).await; }
fn io_disk_DiskFile_3<S: e::io::disk::DiskFile>(a0: &S) { let _: bool = <S as e::io::disk::DiskFile>::shares_syncs(a0); }
fn io_disk_DiskFile_4<S: e::io::disk::DiskFile>(a0: &S) { let _: bool = <S as e::io::disk::DiskFile>::is_prewritten(a0); }
async fn io_disk_DiskFile_5<S: e::io::disk::DiskFile>(a0: &S, a1: u64) { let _: Result<bool, e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::allocate(a0, a1).await; }
async fn io_disk_DiskFile_6<S: e::io::disk::DiskFile>(a0: &S) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::sync(a0).await; }
async fn io_disk_DiskFile_7<S: e::io::disk::DiskFile>(a0: &S) { let _: Result<u64, e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::length(a0).await; }
async fn io_disk_DiskFile_8<S: e::io::disk::DiskFile>(a0: &S, a1: u64) { let _: Result<(), e::io::disk::DiskError> = <S as e::io::disk::DiskFile>::set_length(a0, a1).await; }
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
    _ => {}
} }
fn io_disk_DiskOperation_1() where e::io::disk::DiskOperation: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_disk_DiskSpace_0(value: &e::io::disk::DiskSpace) { match value { e::io::disk::DiskSpace { available_bytes: f_available_bytes, total_bytes: f_total_bytes } => { let _: &u64 = f_available_bytes; let _: &u64 = f_total_bytes; } } }
fn io_disk_DiskSpace_1() where e::io::disk::DiskSpace: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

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

fn io_probe_Finding_0(value: &e::io::probe::Finding) { match value {
    e::io::probe::Finding::KernelTooOld { release: f_release, lacks: f_lacks } => { let _: &String = f_release; let _: &&'static str = f_lacks; }
    e::io::probe::Finding::RingDisabled { io_uring_disabled: f_io_uring_disabled } => { let _: &u32 = f_io_uring_disabled; }
    e::io::probe::Finding::RingForbidden { source: f_source } => { let _: &std::io::Error = f_source; }
    e::io::probe::Finding::RingRefused { source: f_source } => { let _: &std::io::Error = f_source; }
    e::io::probe::Finding::MemlockTooLow { limit_bytes: f_limit_bytes, needed_bytes: f_needed_bytes } => { let _: &u64 = f_limit_bytes; let _: &u64 = f_needed_bytes; }
    e::io::probe::Finding::DirectRefused { directory: f_directory } => { let _: &std::path::PathBuf = f_directory; }
    e::io::probe::Finding::AlignmentTooLarge { directory: f_directory, alignment_bytes: f_alignment_bytes } => { let _: &std::path::PathBuf = f_directory; let _: &u32 = f_alignment_bytes; }
    e::io::probe::Finding::DirectoryUnusable { directory: f_directory, source: f_source } => { let _: &std::path::PathBuf = f_directory; let _: &std::io::Error = f_source; }
    _ => {}
} }
fn io_probe_Finding_1(a0: &e::io::probe::Finding) { let _: bool = <e::io::probe::Finding>::forbids_ring(a0); }
fn io_probe_Finding_2() where e::io::probe::Finding: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn io_probe_probe_0(a0: &std::path::Path, a1: u64) { let _: Vec<e::io::probe::Finding> = e::io::probe::probe(a0, a1); }

fn io_ring_RingConnection_0(value: &e::io::ring::RingConnection) { match value { e::io::ring::RingConnection { .. } => { } } }
fn io_ring_RingConnection_1() where e::io::ring::RingConnection: Clone + Unpin + e::io::transport::Connection + std::fmt::Debug {}

fn io_ring_RingDisk_0(value: &e::io::ring::RingDisk) { match value { e::io::ring::RingDisk { .. } => { } } }
fn io_ring_RingDisk_1(a0: &e::io::ring::RingDisk) { let _: bool = <e::io::ring::RingDisk>::is_registered(a0); }
fn io_ring_RingDisk_2() where e::io::ring::RingDisk: Clone + Unpin + e::io::disk::Disk + std::fmt::Debug {}

fn io_ring_RingFile_0(value: &e::io::ring::RingFile) { match value { e::io::ring::RingFile { .. } => { } } }
fn io_ring_RingFile_1() where e::io::ring::RingFile: Clone + Unpin + e::io::disk::DiskFile + std::fmt::Debug {}

fn io_ring_RingListener_0(value: &e::io::ring::RingListener) { match value { e::io::ring::RingListener { .. } => { } } }
fn io_ring_RingListener_1() where e::io::ring::RingListener: Unpin + e::io::transport::Listener + std::fmt::Debug {}

fn io_ring_RingRuntime_0(value: &e::io::ring::RingRuntime) { match value { e::io::ring::RingRuntime { .. } => { } } }
fn io_ring_RingRuntime_1<M: e::io::ShardMain>(a0: e::io::ThreadOptions, a1: M) { let _: Result<(), e::io::StartError> = <e::io::ring::RingRuntime>::run::<M>(a0, a1); }
fn io_ring_RingRuntime_2() where e::io::ring::RingRuntime: Clone + Unpin + e::io::runtime::Runtime + std::fmt::Debug {}

fn io_ring_RingTransport_0(value: &e::io::ring::RingTransport) { match value { e::io::ring::RingTransport { .. } => { } } }
fn io_ring_RingTransport_1() where e::io::ring::RingTransport: Clone + Unpin + e::io::transport::Transport + std::fmt::Debug {}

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

fn io_simulated_Fault_0(value: &e::io::simulated::Fault) { match value { e::io::simulated::Fault { .. } => { } } }
fn io_simulated_Fault_1(a0: e::io::disk::DiskOperation, a1: e::io::simulated::FaultKind) { let _: e::io::simulated::Fault = <e::io::simulated::Fault>::new(a0, a1); }
fn io_simulated_Fault_2(a0: e::io::simulated::Fault, a1: impl std::convert::Into<std::path::PathBuf>) { let _: e::io::simulated::Fault = <e::io::simulated::Fault>::under(a0, a1); }
fn io_simulated_Fault_3(a0: e::io::simulated::Fault, a1: &str) { let _: e::io::simulated::Fault = <e::io::simulated::Fault>::with_extension(a0, a1); }
fn io_simulated_Fault_4(a0: e::io::simulated::Fault, a1: u64) { let _: e::io::simulated::Fault = <e::io::simulated::Fault>::after(a0, a1); }
fn io_simulated_Fault_5(a0: e::io::simulated::Fault) { let _: e::io::simulated::Fault = <e::io::simulated::Fault>::for_ever(a0); }
fn io_simulated_Fault_6() where e::io::simulated::Fault: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn io_simulated_FaultKind_0(value: &e::io::simulated::FaultKind) { match value {
    e::io::simulated::FaultKind::Io {  } => { }
    e::io::simulated::FaultKind::CacheLost {  } => { }
    e::io::simulated::FaultKind::NoSpace {  } => { }
    e::io::simulated::FaultKind::OpenFiles {  } => { }
    e::io::simulated::FaultKind::Hang {  } => { }
    e::io::simulated::FaultKind::Delay { 0: f_0 } => { let _: &std::time::Duration = f_0; }
} }
fn io_simulated_FaultKind_1() where e::io::simulated::FaultKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_simulated_PowerLoss_0(value: &e::io::simulated::PowerLoss) { match value {
    e::io::simulated::PowerLoss::Random {  } => { }
    e::io::simulated::PowerLoss::Mixed {  } => { }
    e::io::simulated::PowerLoss::LoseUnsynced {  } => { }
    e::io::simulated::PowerLoss::KeepUnsynced {  } => { }
} }
fn io_simulated_PowerLoss_1() where e::io::simulated::PowerLoss: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_simulated_SimulatedClock_0(value: &e::io::simulated::SimulatedClock) { match value { e::io::simulated::SimulatedClock { .. } => { } } }
fn io_simulated_SimulatedClock_1(a0: &e::io::simulated::SimulatedRuntime) { let _: e::io::simulated::SimulatedClock = <e::io::simulated::SimulatedClock>::new(a0); }
fn io_simulated_SimulatedClock_2(a0: &e::io::simulated::SimulatedClock, a1: e::io::simulated::SimulatedClockKind, a2: i32) { let _: () = <e::io::simulated::SimulatedClock>::set_drift(a0, a1, a2); }
fn io_simulated_SimulatedClock_3(a0: &e::io::simulated::SimulatedClock, a1: e::io::simulated::SimulatedClockKind, a2: std::time::Duration) { let _: () = <e::io::simulated::SimulatedClock>::jump(a0, a1, a2); }
fn io_simulated_SimulatedClock_4(a0: &e::io::simulated::SimulatedClock, a1: std::time::Duration) { let _: () = <e::io::simulated::SimulatedClock>::jump_wall_back(a0, a1); }
fn io_simulated_SimulatedClock_5(a0: &e::io::simulated::SimulatedClock) { let _: () = <e::io::simulated::SimulatedClock>::reboot(a0); }
fn io_simulated_SimulatedClock_6() where e::io::simulated::SimulatedClock: Clone + Send + Sync + Unpin + e::io::clock::Clock + std::fmt::Debug {}

fn io_simulated_SimulatedClockKind_0(value: &e::io::simulated::SimulatedClockKind) { match value {
    e::io::simulated::SimulatedClockKind::Boottime {  } => { }
    e::io::simulated::SimulatedClockKind::MonotonicRaw {  } => { }
    e::io::simulated::SimulatedClockKind::Wall {  } => { }
} }
fn io_simulated_SimulatedClockKind_1() where e::io::simulated::SimulatedClockKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn io_simulated_SimulatedConnection_0(value: &e::io::simulated::SimulatedConnection) { match value { e::io::simulated::SimulatedConnection { .. } => { } } }
fn io_simulated_SimulatedConnection_1() where e::io::simulated::SimulatedConnection: Clone + Unpin + e::io::transport::Connection + std::fmt::Debug {}

fn io_simulated_SimulatedDisk_0(value: &e::io::simulated::SimulatedDisk) { match value { e::io::simulated::SimulatedDisk { .. } => { } } }
fn io_simulated_SimulatedDisk_1() where e::io::simulated::SimulatedDisk: Clone + Unpin + e::io::disk::Disk + std::fmt::Debug {}

fn io_simulated_SimulatedFile_0(value: &e::io::simulated::SimulatedFile) { match value { e::io::simulated::SimulatedFile { .. } => { } } }
fn io_simulated_SimulatedFile_1() where e::io::simulated::SimulatedFile: Clone + Unpin + e::io::disk::DiskFile + std::fmt::Debug {}

fn io_simulated_SimulatedListener_0(value: &e::io::simulated::SimulatedListener) { match value { e::io::simulated::SimulatedListener { .. } => { } } }
fn io_simulated_SimulatedListener_1() where e::io::simulated::SimulatedListener: Unpin + e::io::transport::Listener + std::fmt::Debug {}

fn io_simulated_SimulatedMachine_0(value: &e::io::simulated::SimulatedMachine) { match value { e::io::simulated::SimulatedMachine { .. } => { } } }
fn io_simulated_SimulatedMachine_1(a0: &e::io::simulated::SimulatedRuntime, a1: &e::io::simulated::SimulatedNetwork, a2: std::net::IpAddr) { let _: e::io::simulated::SimulatedMachine = <e::io::simulated::SimulatedMachine>::new(a0, a1, a2); }
fn io_simulated_SimulatedMachine_2(a0: &e::io::simulated::SimulatedRuntime) { let _: e::io::simulated::SimulatedMachine = <e::io::simulated::SimulatedMachine>::alone(a0); }
fn io_simulated_SimulatedMachine_3(a0: &e::io::simulated::SimulatedMachine, a1: usize) { let _: e::io::Environment<e::io::simulated::SimulatedDisk, e::io::simulated::SimulatedTransport> = <e::io::simulated::SimulatedMachine>::environment(a0, a1); }
fn io_simulated_SimulatedMachine_4(a0: &e::io::simulated::SimulatedMachine) { let _: () = <e::io::simulated::SimulatedMachine>::kill_process(a0); }
fn io_simulated_SimulatedMachine_5(a0: &e::io::simulated::SimulatedMachine, a1: e::io::simulated::PowerLoss) { let _: () = <e::io::simulated::SimulatedMachine>::lose_power(a0, a1); }
fn io_simulated_SimulatedMachine_6(a0: &e::io::simulated::SimulatedMachine) { let _: &e::io::simulated::SimulatedStorage = <e::io::simulated::SimulatedMachine>::storage(a0); }
fn io_simulated_SimulatedMachine_7(a0: &e::io::simulated::SimulatedMachine) { let _: &e::io::simulated::SimulatedClock = <e::io::simulated::SimulatedMachine>::clock(a0); }
fn io_simulated_SimulatedMachine_8(a0: &e::io::simulated::SimulatedMachine) { let _: &e::io::simulated::SimulatedNetwork = <e::io::simulated::SimulatedMachine>::network(a0); }
fn io_simulated_SimulatedMachine_9(a0: &e::io::simulated::SimulatedMachine) { let _: std::net::IpAddr = <e::io::simulated::SimulatedMachine>::host(a0); }
fn io_simulated_SimulatedMachine_10(a0: &e::io::simulated::SimulatedMachine) { let _: e::io::simulated::TaskGroup = <e::io::simulated::SimulatedMachine>::group(a0); }
fn io_simulated_SimulatedMachine_11() where e::io::simulated::SimulatedMachine: Clone + Unpin + std::fmt::Debug {}

fn io_simulated_SimulatedNetwork_0(value: &e::io::simulated::SimulatedNetwork) { match value { e::io::simulated::SimulatedNetwork { .. } => { } } }
fn io_simulated_SimulatedNetwork_1(a0: &e::io::simulated::SimulatedRuntime) { let _: e::io::simulated::SimulatedNetwork = <e::io::simulated::SimulatedNetwork>::new(a0); }
fn io_simulated_SimulatedNetwork_2(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr) { let _: e::io::simulated::SimulatedTransport = <e::io::simulated::SimulatedNetwork>::transport(a0, a1); }
fn io_simulated_SimulatedNetwork_3(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr, a2: std::net::IpAddr, a3: std::ops::Range<std::time::Duration>) { let _: () = <e::io::simulated::SimulatedNetwork>::set_delay(a0, a1, a2, a3); }
fn io_simulated_SimulatedNetwork_4(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr, a2: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::cut(a0, a1, a2); }
fn io_simulated_SimulatedNetwork_5(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr, a2: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::cut_both(a0, a1, a2); }
fn io_simulated_SimulatedNetwork_6(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr, a2: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::heal(a0, a1, a2); }
fn io_simulated_SimulatedNetwork_7(a0: &e::io::simulated::SimulatedNetwork) { let _: () = <e::io::simulated::SimulatedNetwork>::heal_all(a0); }
fn io_simulated_SimulatedNetwork_8(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr, a2: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::reset(a0, a1, a2); }
fn io_simulated_SimulatedNetwork_9(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::kill_process(a0, a1); }
fn io_simulated_SimulatedNetwork_10(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::lose_power(a0, a1); }
fn io_simulated_SimulatedNetwork_11(a0: &e::io::simulated::SimulatedNetwork, a1: std::net::IpAddr) { let _: () = <e::io::simulated::SimulatedNetwork>::start(a0, a1); }
fn io_simulated_SimulatedNetwork_12() where e::io::simulated::SimulatedNetwork: Clone + Unpin + std::fmt::Debug {}

fn io_simulated_SimulatedRuntime_0(value: &e::io::simulated::SimulatedRuntime) { match value { e::io::simulated::SimulatedRuntime { .. } => { } } }
fn io_simulated_SimulatedRuntime_1(a0: u64) { let _: e::io::simulated::SimulatedRuntime = <e::io::simulated::SimulatedRuntime>::new(a0); }
fn io_simulated_SimulatedRuntime_2(a0: &e::io::simulated::SimulatedRuntime) { let _: u64 = <e::io::simulated::SimulatedRuntime>::seed(a0); }
fn io_simulated_SimulatedRuntime_3(a0: &e::io::simulated::SimulatedRuntime) { let _: std::time::Duration = <e::io::simulated::SimulatedRuntime>::now(a0); }
fn io_simulated_SimulatedRuntime_4(a0: &e::io::simulated::SimulatedRuntime) { let _: u64 = <e::io::simulated::SimulatedRuntime>::fingerprint(a0); }
fn io_simulated_SimulatedRuntime_5(a0: &e::io::simulated::SimulatedRuntime) { let _: fastrand::Rng = <e::io::simulated::SimulatedRuntime>::fork_random(a0); }
fn io_simulated_SimulatedRuntime_6(a0: &e::io::simulated::SimulatedRuntime, a1: std::time::Duration, a2: impl std::ops::FnOnce() + 'static) { let _: () = <e::io::simulated::SimulatedRuntime>::call_after(a0, a1, a2); }
fn io_simulated_SimulatedRuntime_7(a0: &e::io::simulated::SimulatedRuntime, a1: u64, a2: impl std::ops::FnOnce() + 'static) { let _: () = <e::io::simulated::SimulatedRuntime>::call_after_polls(a0, a1, a2); }
fn io_simulated_SimulatedRuntime_8(a0: &e::io::simulated::SimulatedRuntime) { let _: e::io::simulated::TaskGroup = <e::io::simulated::SimulatedRuntime>::group(a0); }
fn io_simulated_SimulatedRuntime_9<F: Future>(a0: &e::io::simulated::SimulatedRuntime, a1: F) { let _: <F as Future>::Output = <e::io::simulated::SimulatedRuntime>::block_on::<F>(a0, a1); }
fn io_simulated_SimulatedRuntime_10(a0: &e::io::simulated::SimulatedRuntime, a1: std::time::Duration) { let _: () = <e::io::simulated::SimulatedRuntime>::run_until(a0, a1); }
fn io_simulated_SimulatedRuntime_11(a0: &e::io::simulated::SimulatedRuntime, a1: std::time::Duration) { let _: () = <e::io::simulated::SimulatedRuntime>::run_for(a0, a1); }
fn io_simulated_SimulatedRuntime_12() where e::io::simulated::SimulatedRuntime: Unpin + e::io::runtime::Runtime + std::fmt::Debug {}

fn io_simulated_SimulatedStorage_0(value: &e::io::simulated::SimulatedStorage) { match value { e::io::simulated::SimulatedStorage { .. } => { } } }
fn io_simulated_SimulatedStorage_1(a0: &e::io::simulated::SimulatedRuntime) { let _: e::io::simulated::SimulatedStorage = <e::io::simulated::SimulatedStorage>::new(a0); }
fn io_simulated_SimulatedStorage_2(a0: &e::io::simulated::SimulatedStorage, a1: e::io::arena::Arena) { let _: e::io::simulated::SimulatedDisk = <e::io::simulated::SimulatedStorage>::disk(a0, a1); }
fn io_simulated_SimulatedStorage_3(a0: &e::io::simulated::SimulatedStorage) { let _: () = <e::io::simulated::SimulatedStorage>::kill_process(a0); }
fn io_simulated_SimulatedStorage_4(a0: &e::io::simulated::SimulatedStorage, a1: e::io::simulated::PowerLoss) { let _: () = <e::io::simulated::SimulatedStorage>::lose_power(a0, a1); }
fn io_simulated_SimulatedStorage_5(a0: &e::io::simulated::SimulatedStorage) { let _: u64 = <e::io::simulated::SimulatedStorage>::operations(a0); }
fn io_simulated_SimulatedStorage_6(a0: &e::io::simulated::SimulatedStorage) { let _: u64 = <e::io::simulated::SimulatedStorage>::syncs(a0); }
fn io_simulated_SimulatedStorage_7(a0: &e::io::simulated::SimulatedStorage, a1: u64) { let _: () = <e::io::simulated::SimulatedStorage>::crash_at(a0, a1); }
fn io_simulated_SimulatedStorage_8(a0: &e::io::simulated::SimulatedStorage) { let _: () = <e::io::simulated::SimulatedStorage>::cancel_crash(a0); }
fn io_simulated_SimulatedStorage_9(a0: &e::io::simulated::SimulatedStorage) { let _: e::io::runtime::LocalFuture<()> = <e::io::simulated::SimulatedStorage>::crashed(a0); }
fn io_simulated_SimulatedStorage_10(a0: &e::io::simulated::SimulatedStorage) { let _: bool = <e::io::simulated::SimulatedStorage>::has_crashed(a0); }
fn io_simulated_SimulatedStorage_11(a0: &e::io::simulated::SimulatedStorage, a1: e::io::simulated::Fault) { let _: () = <e::io::simulated::SimulatedStorage>::inject(a0, a1); }
fn io_simulated_SimulatedStorage_12(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path) { let _: () = <e::io::simulated::SimulatedStorage>::fail_sync_once(a0, a1); }
fn io_simulated_SimulatedStorage_13(a0: &e::io::simulated::SimulatedStorage) { let _: () = <e::io::simulated::SimulatedStorage>::clear_faults(a0); }
fn io_simulated_SimulatedStorage_14(a0: &e::io::simulated::SimulatedStorage, a1: u64) { let _: () = <e::io::simulated::SimulatedStorage>::set_capacity_bytes(a0, a1); }
fn io_simulated_SimulatedStorage_15(a0: &e::io::simulated::SimulatedStorage) { let _: e::io::disk::DiskSpace = <e::io::simulated::SimulatedStorage>::space(a0); }
fn io_simulated_SimulatedStorage_16(a0: &e::io::simulated::SimulatedStorage, a1: usize) { let _: () = <e::io::simulated::SimulatedStorage>::set_open_files_max(a0, a1); }
fn io_simulated_SimulatedStorage_17(a0: &e::io::simulated::SimulatedStorage) { let _: usize = <e::io::simulated::SimulatedStorage>::open_files(a0); }
fn io_simulated_SimulatedStorage_18(a0: &e::io::simulated::SimulatedStorage) { let _: usize = <e::io::simulated::SimulatedStorage>::in_flight(a0); }
fn io_simulated_SimulatedStorage_19(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path) { let _: Vec<std::path::PathBuf> = <e::io::simulated::SimulatedStorage>::files(a0, a1); }
fn io_simulated_SimulatedStorage_20(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path) { let _: std::io::Result<Vec<u8>> = <e::io::simulated::SimulatedStorage>::read_file(a0, a1); }
fn io_simulated_SimulatedStorage_21(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path, a2: e::id::Position, a3: &[u8]) { let _: std::io::Result<()> = <e::io::simulated::SimulatedStorage>::corrupt(a0, a1, a2, a3); }
fn io_simulated_SimulatedStorage_22(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path, a2: e::id::Position) { let _: std::io::Result<()> = <e::io::simulated::SimulatedStorage>::flip_bit(a0, a1, a2); }
fn io_simulated_SimulatedStorage_23(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path, a2: u64) { let _: std::io::Result<()> = <e::io::simulated::SimulatedStorage>::cut(a0, a1, a2); }
fn io_simulated_SimulatedStorage_24(a0: &e::io::simulated::SimulatedStorage, a1: &std::path::Path, a2: &std::path::Path) { let _: std::io::Result<()> = <e::io::simulated::SimulatedStorage>::move_away(a0, a1, a2); }
fn io_simulated_SimulatedStorage_25() where e::io::simulated::SimulatedStorage: Clone + Unpin + std::fmt::Debug {}

fn io_simulated_SimulatedTransport_0(value: &e::io::simulated::SimulatedTransport) { match value { e::io::simulated::SimulatedTransport { .. } => { } } }
fn io_simulated_SimulatedTransport_1() where e::io::simulated::SimulatedTransport: Clone + Unpin + e::io::transport::Transport + std::fmt::Debug {}

fn io_simulated_TaskGroup_0(value: &e::io::simulated::TaskGroup) { match value { e::io::simulated::TaskGroup { .. } => { } } }
fn io_simulated_TaskGroup_1(a0: &e::io::simulated::TaskGroup) { let _: () = <e::io::simulated::TaskGroup>::kill(a0); }
fn io_simulated_TaskGroup_2(a0: &e::io::simulated::TaskGroup) { let _: () = <e::io::simulated::TaskGroup>::pause(a0); }
fn io_simulated_TaskGroup_3(a0: &e::io::simulated::TaskGroup) { let _: () = <e::io::simulated::TaskGroup>::resume(a0); }
fn io_simulated_TaskGroup_4(a0: &e::io::simulated::TaskGroup) { let _: bool = <e::io::simulated::TaskGroup>::is_killed(a0); }
fn io_simulated_TaskGroup_5(a0: &e::io::simulated::TaskGroup) { let _: usize = <e::io::simulated::TaskGroup>::tasks(a0); }
fn io_simulated_TaskGroup_6() where e::io::simulated::TaskGroup: Clone + Unpin + e::io::runtime::Runtime + std::fmt::Debug {}

fn io_simulated_environment_0(a0: &e::io::simulated::SimulatedRuntime, a1: usize) { let _: e::io::Environment<e::io::simulated::SimulatedDisk, e::io::simulated::SimulatedTransport> = e::io::simulated::environment(a0, a1); }

fn io_transport_Connection_0<S: e::io::transport::Connection>(a0: &S) { let _: std::net::SocketAddr = <S as e::io::transport::Connection>::peer(a0); }
async fn io_transport_Connection_1<S: e::io::transport::Connection>(a0: &S, a1: Vec<bytes::Bytes>) { let _: Result<(), e::io::transport::TransportError> = <S as e::io::transport::Connection>::send(a0, a1).await; }
async fn io_transport_Connection_2<S: e::io::transport::Connection>(a0: &S) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <S as e::io::transport::Connection>::receive(a0).await; }
async fn io_transport_Connection_3<S: e::io::transport::Connection>(a0: &S, a1: usize) { let _: Result<Option<bytes::Bytes>, e::io::transport::TransportError> = <S as e::io::transport::Connection>::receive_up_to(a0, a1).await; }
fn io_transport_Connection_4<S: e::io::transport::Connection>(a0: &S) { let _: () = <S as e::io::transport::Connection>::close(a0); }
impl<S: e::io::transport::Connection> e::io::transport::Connection for Own<S> {
    fn peer(self: &Self) -> std::net::SocketAddr { unreachable!() }
    fn send(self: &Self, _: Vec<bytes::Bytes>) -> impl Future<Output = Result<(), e::io::transport::TransportError>> { std::future::pending() }
    fn receive_up_to(self: &Self, _: usize) -> impl Future<Output = Result<Option<bytes::Bytes>, e::io::transport::TransportError>> { std::future::pending() }
    fn close(self: &Self) -> () { unreachable!() }
}

const _: usize = e::io::transport::FRAME_BYTES_MAX;

fn io_transport_Listener_0<S: e::io::transport::Listener>(a0: &S) { let _: std::net::SocketAddr = <S as e::io::transport::Listener>::local_address(a0); }
async fn io_transport_Listener_1<S: e::io::transport::Listener>(a0: &S) { let _: Result<<S as e::io::transport::Listener>::Connection, e::io::transport::TransportError> = <S as e::io::transport::Listener>::accept(a0).await; }
impl<S: e::io::transport::Listener> e::io::transport::Listener for Own<S> {
    type Connection = S::Connection;
    fn local_address(self: &Self) -> std::net::SocketAddr { unreachable!() }
    fn accept(self: &Self) -> impl Future<Output = Result<<Self as e::io::transport::Listener>::Connection, e::io::transport::TransportError>> { std::future::pending() }
}

async fn io_transport_Transport_0<S: e::io::transport::Transport>(a0: &S, a1: std::net::SocketAddr) { let _: Result<<S as e::io::transport::Transport>::Listener, e::io::transport::TransportError> = <S as e::io::transport::Transport>::listen(a0, a1).await; }
async fn io_transport_Transport_1<S: e::io::transport::Transport>(a0: &S, a1: std::net::SocketAddr) { let _: Result<<S as e::io::transport::Transport>::Connection, e::io::transport::TransportError> = <S as e::io::transport::Transport>::connect(a0, a1).await; }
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
fn io_transport_TransportError_1() where e::engine::ListenError: From<e::io::transport::TransportError> {}
fn io_transport_TransportError_2() where e::io::transport::TransportError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn io_transport_TransportError_3() where e::replica::LinkError: From<e::io::transport::TransportError> {}

fn offline_CheckpointError_0(value: &e::offline::CheckpointError) { match value {
    e::offline::CheckpointError::Slots { 0: f_0 } => { let _: &e::format::SlotsError = f_0; }
    e::offline::CheckpointError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    _ => {}
} }
fn offline_CheckpointError_1() where e::offline::CheckpointError: From<e::format::SlotsError> + From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_DirectoryContents_0(value: &e::offline::DirectoryContents) { match value { e::offline::DirectoryContents { identity: f_identity, partitions: f_partitions } => { let _: &e::format::Identity = f_identity; let _: &Vec<e::offline::PartitionContents> = f_partitions; } } }
fn offline_DirectoryContents_1() where e::offline::DirectoryContents: Send + Sync + Unpin + std::fmt::Debug {}

fn offline_Fault_0(value: &e::offline::Fault) { match value { e::offline::Fault { path: f_path, positions: f_positions, kind: f_kind } => { let _: &std::path::PathBuf = f_path; let _: &Option<std::ops::Range<e::id::Position>> = f_positions; let _: &e::offline::FaultKind = f_kind; } } }
fn offline_Fault_1() where e::offline::Fault: Clone + Eq + From<e::engine::JournalFault> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn offline_FaultKind_0(value: &e::offline::FaultKind) { match value {
    e::offline::FaultKind::Corrupt { offsets: f_offsets } => { let _: &std::ops::Range<e::id::Offset> = f_offsets; }
    e::offline::FaultKind::CutShort { offsets: f_offsets } => { let _: &std::ops::Range<e::id::Offset> = f_offsets; }
    e::offline::FaultKind::EndInDoubt { end: f_end } => { let _: &e::id::Offset = f_end; }
    e::offline::FaultKind::Journal { fault: f_fault } => { let _: &e::engine::JournalFaultKind = f_fault; }
    e::offline::FaultKind::JournalUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::SegmentUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::EndDiffers { expected: f_expected, found: f_found } => { let _: &e::id::Offset = f_expected; let _: &e::id::Offset = f_found; }
    e::offline::FaultKind::CheckpointUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::CheckpointSlot { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::Missing {  } => { }
    e::offline::FaultKind::CopyListUnreadable { reason: f_reason } => { let _: &String = f_reason; }
    e::offline::FaultKind::Torn {  } => { }
    e::offline::FaultKind::Footer {  } => { }
    e::offline::FaultKind::UnknownFile {  } => { }
    _ => {}
} }
fn offline_FaultKind_1(a0: &e::offline::FaultKind) { let _: bool = <e::offline::FaultKind>::is_damage(a0); }
fn offline_FaultKind_2(a0: &e::offline::FaultKind) { let _: &'static str = <e::offline::FaultKind>::word(a0); }
fn offline_FaultKind_3() where e::offline::FaultKind: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {}

fn offline_OfflineError_0(value: &e::offline::OfflineError) { match value {
    e::offline::OfflineError::NotADataDirectory { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::offline::OfflineError::Locked { path: f_path } => { let _: &std::path::PathBuf = f_path; }
    e::offline::OfflineError::Identity { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::offline::OfflineError::UnknownPartition { path: f_path, name: f_name } => { let _: &std::path::PathBuf = f_path; let _: &e::id::PartitionName = f_name; }
    e::offline::OfflineError::Checkpoint { path: f_path, reason: f_reason } => { let _: &std::path::PathBuf = f_path; let _: &String = f_reason; }
    e::offline::OfflineError::BelowLogStart { name: f_name, from: f_from, log_start: f_log_start } => { let _: &e::id::PartitionName = f_name; let _: &u64 = f_from; let _: &u64 = f_log_start; }
    e::offline::OfflineError::BeyondEnd { name: f_name, from: f_from, end: f_end } => { let _: &e::id::PartitionName = f_name; let _: &u64 = f_from; let _: &u64 = f_end; }
    e::offline::OfflineError::EndInDoubt { name: f_name, end: f_end, path: f_path, positions: f_positions } => { let _: &e::id::PartitionName = f_name; let _: &u64 = f_end; let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; }
    e::offline::OfflineError::NewerVersion { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::offline::OfflineError::Segment { 0: f_0 } => { let _: &e::segment::OpenSegmentError = f_0; }
    e::offline::OfflineError::Scan { 0: f_0 } => { let _: &e::segment::ScanError = f_0; }
    e::offline::OfflineError::Read { 0: f_0 } => { let _: &e::segment::SegmentReadError = f_0; }
    e::offline::OfflineError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::offline::OfflineError::Io { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &std::io::Error = f_source; }
    e::offline::OfflineError::Start { 0: f_0 } => { let _: &e::io::StartError = f_0; }
    _ => {}
} }
fn offline_OfflineError_1() where e::offline::OfflineError: From<e::io::StartError> + From<e::io::disk::DiskError> + From<e::segment::OpenSegmentError> + From<e::segment::ScanError> + From<e::segment::SegmentReadError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn offline_PartitionContents_0(value: &e::offline::PartitionContents) { match value { e::offline::PartitionContents { path: f_path, checkpoint: f_checkpoint } => { let _: &std::path::PathBuf = f_path; let _: &Result<e::format::BelievedCheckpoint, e::offline::CheckpointError> = f_checkpoint; } } }
fn offline_PartitionContents_1(a0: &e::offline::PartitionContents) { let _: Option<e::id::PartitionName> = <e::offline::PartitionContents>::name(a0); }
fn offline_PartitionContents_2(a0: &e::offline::PartitionContents) { let _: std::path::PathBuf = <e::offline::PartitionContents>::checkpoint_path(a0); }
fn offline_PartitionContents_3() where e::offline::PartitionContents: Send + Sync + Unpin + std::fmt::Debug {}

fn offline_PartitionReport_0(value: &e::offline::PartitionReport) { match value { e::offline::PartitionReport { path: f_path, name: f_name, segments: f_segments, bytes: f_bytes, records: f_records, faults: f_faults } => { let _: &std::path::PathBuf = f_path; let _: &Option<e::id::PartitionName> = f_name; let _: &u64 = f_segments; let _: &u64 = f_bytes; let _: &u64 = f_records; let _: &Vec<e::offline::Fault> = f_faults; } } }
fn offline_PartitionReport_1() where e::offline::PartitionReport: Send + Sync + Unpin + std::fmt::Debug {}

fn offline_ReadOutcome_0(value: &e::offline::ReadOutcome) { match value { e::offline::ReadOutcome { log_start: f_log_start, end: f_end } => { let _: &e::id::Offset = f_log_start; let _: &e::id::Offset = f_end; } } }
fn offline_ReadOutcome_1() where e::offline::ReadOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_VerifyReport_0(value: &e::offline::VerifyReport) { match value { e::offline::VerifyReport { partitions: f_partitions, journal_faults: f_journal_faults } => { let _: &Vec<e::offline::PartitionReport> = f_partitions; let _: &Vec<e::offline::Fault> = f_journal_faults; } } }
fn offline_VerifyReport_1(a0: &e::offline::VerifyReport) { let _: bool = <e::offline::VerifyReport>::has_damage(a0); }
fn offline_VerifyReport_2() where e::offline::VerifyReport: Default + Send + Sync + Unpin + std::fmt::Debug {}

fn offline_inspect_0(a0: &std::path::Path) { let _: Result<e::offline::DirectoryContents, e::offline::OfflineError> = e::offline::inspect(a0); }

fn offline_read_0(a0: &std::path::Path, a1: &e::id::PartitionName, a2: Option<e::id::Offset>, a3: impl std::ops::FnMut(&e::StoredBatch) -> std::ops::ControlFlow<()> + Send + 'static) { let _: Result<e::offline::ReadOutcome, e::offline::OfflineError> = e::offline::read(a0, a1, a2, a3); }

fn offline_verify_0(a0: &std::path::Path, a1: Option<&e::id::PartitionName>) { let _: Result<e::offline::VerifyReport, e::offline::OfflineError> = e::offline::verify(a0, a1); }

fn partition_ChangeError_0(value: &e::partition::ChangeError) { match value {
    e::partition::ChangeError::OutOfRange { offset: f_offset, start: f_start, end: f_end } => { let _: &e::id::Offset = f_offset; let _: &e::id::Offset = f_start; let _: &e::id::Offset = f_end; }
    e::partition::ChangeError::NotOwner {  } => { }
    e::partition::ChangeError::Fenced { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::partition::ChangeError::LeaseExpired {  } => { }
    e::partition::ChangeError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::partition::ChangeError::DiskFull { path: f_path, available_bytes: f_available_bytes, needed_bytes: f_needed_bytes } => { let _: &std::sync::Arc<std::path::Path> = f_path; let _: &u64 = f_available_bytes; let _: &u64 = f_needed_bytes; }
    e::partition::ChangeError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::partition::ChangeError::Closed {  } => { }
    _ => {}
} }
fn partition_ChangeError_1() where e::partition::ChangeError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn partition_CopyFault_0(value: &e::partition::CopyFault) { match value {
    e::partition::CopyFault::SetAside {  } => { }
    e::partition::CopyFault::Missing {  } => { }
    e::partition::CopyFault::Stopped {  } => { }
    e::partition::CopyFault::Halted {  } => { }
    e::partition::CopyFault::TooLittleMemory {  } => { }
    e::partition::CopyFault::DiskFull {  } => { }
    _ => {}
} }
fn partition_CopyFault_1() where e::partition::CopyFault: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_Freshness_0(value: &e::partition::Freshness) { match value {
    e::partition::Freshness::Known {  } => { }
    e::partition::Freshness::Latest {  } => { }
} }
fn partition_Freshness_1() where e::partition::Freshness: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_GateEvent_0(value: &e::partition::GateEvent) { match value {
    e::partition::GateEvent::Ready { partition: f_partition, epoch: f_epoch, start: f_start, elected_itself: f_elected_itself, self_elected: f_self_elected, descriptor: f_descriptor } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &e::id::Offset = f_start; let _: &bool = f_elected_itself; let _: &Vec<e::id::Epoch> = f_self_elected; let _: &Box<e::format::Descriptor> = f_descriptor; }
    e::partition::GateEvent::Fenced { partition: f_partition, epoch: f_epoch, promised: f_promised } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &e::id::Epoch = f_promised; }
    e::partition::GateEvent::Stopped { partition: f_partition, epoch: f_epoch, reason: f_reason } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &String = f_reason; }
    e::partition::GateEvent::Refused { partition: f_partition, epoch: f_epoch, promised: f_promised } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &e::id::Epoch = f_promised; }
    e::partition::GateEvent::CutOff { partition: f_partition, epoch: f_epoch } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; }
    e::partition::GateEvent::NotBegun { partition: f_partition, epoch: f_epoch, reason: f_reason } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &String = f_reason; }
    e::partition::GateEvent::NoSource { partition: f_partition, epoch: f_epoch } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; }
    e::partition::GateEvent::Repaired { partition: f_partition, offsets: f_offsets, records: f_records } => { let _: &e::id::PartitionId = f_partition; let _: &std::ops::Range<e::id::Offset> = f_offsets; let _: &u64 = f_records; }
    e::partition::GateEvent::TooLittleMemory { partition: f_partition, epoch: f_epoch, bytes: f_bytes } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &usize = f_bytes; }
    e::partition::GateEvent::Halted { partition: f_partition, committed: f_committed, asked: f_asked } => { let _: &e::id::PartitionId = f_partition; let _: &e::replica::LogPoint = f_committed; let _: &e::replica::LogPoint = f_asked; }
    _ => {}
} }
fn partition_GateEvent_1(a0: &e::partition::GateEvent) { let _: e::id::PartitionId = <e::partition::GateEvent>::partition(a0); }
fn partition_GateEvent_2() where e::partition::GateEvent: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_Grant_0(value: &e::partition::Grant) { match value { e::partition::Grant { partition: f_partition, epoch: f_epoch, descriptor: f_descriptor, policy: f_policy, lineage: f_lineage, index: f_index, start: f_start } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &e::format::Descriptor = f_descriptor; let _: &e::format::Policy = f_policy; let _: &u64 = f_lineage; let _: &u64 = f_index; let _: &Option<e::replica::LogPoint> = f_start; } } }
fn partition_Grant_1(a0: &e::partition::Grant) { let _: e::partition::PushPoint = <e::partition::Grant>::point(a0); }
fn partition_Grant_2() where e::partition::Grant: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_GrantError_0(value: &e::partition::GrantError) { match value {
    e::partition::GrantError::Older { push: f_push, applied: f_applied } => { let _: &e::partition::PushPoint = f_push; let _: &e::partition::PushPoint = f_applied; }
    e::partition::GrantError::Fenced { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::partition::GrantError::UnknownPartition { id: f_id } => { let _: &e::id::PartitionId = f_id; }
    e::partition::GrantError::OtherNode { epoch: f_epoch, node: f_node } => { let _: &e::id::Epoch = f_epoch; let _: &e::id::NodeId = f_node; }
    e::partition::GrantError::NotMember { storage: f_storage } => { let _: &e::id::StorageId = f_storage; }
    e::partition::GrantError::StartMissing { last: f_last } => { let _: &e::replica::LogPoint = f_last; }
    e::partition::GrantError::LogUnknown {  } => { }
    e::partition::GrantError::NotOwner { epoch: f_epoch } => { let _: &e::id::Epoch = f_epoch; }
    e::partition::GrantError::Standalone {  } => { }
    e::partition::GrantError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::partition::GrantError::DiskFull {  } => { }
    e::partition::GrantError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::partition::GrantError::Closed {  } => { }
    _ => {}
} }
fn partition_GrantError_1() where e::partition::GrantError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}
fn partition_GrantError_2() where e::partition::SelfElectError: From<e::partition::GrantError> {}

fn partition_GrantOutcome_0(value: &e::partition::GrantOutcome) { match value { e::partition::GrantOutcome { epoch: f_epoch, start: f_start, repeated: f_repeated, ready: f_ready } => { let _: &e::id::Epoch = f_epoch; let _: &e::id::Offset = f_start; let _: &bool = f_repeated; let _: &bool = f_ready; } } }
fn partition_GrantOutcome_1() where e::partition::GrantOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_HeldTerm_0(value: &e::partition::HeldTerm) { match value { e::partition::HeldTerm { storage: f_storage, promised: f_promised, descriptor: f_descriptor } => { let _: &e::id::StorageId = f_storage; let _: &e::id::Epoch = f_promised; let _: &Option<e::format::Descriptor> = f_descriptor; } } }
fn partition_HeldTerm_1() where e::partition::HeldTerm: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_LeaseState_0(value: &e::partition::LeaseState) { match value {
    e::partition::LeaseState::Usable { left: f_left } => { let _: &std::time::Duration = f_left; }
    e::partition::LeaseState::Expired {  } => { }
    e::partition::LeaseState::ClocksParted {  } => { }
} }
fn partition_LeaseState_1() where e::partition::LeaseState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_LeaseTerm_0(value: &e::partition::LeaseTerm) { match value { e::partition::LeaseTerm { sent: f_sent, duration: f_duration } => { let _: &e::io::clock::ClockReading = f_sent; let _: &std::time::Duration = f_duration; } } }
fn partition_LeaseTerm_1(a0: e::partition::LeaseTerm, a1: e::io::clock::ClockReading) { let _: e::partition::LeaseState = <e::partition::LeaseTerm>::state_at(a0, a1); }
fn partition_LeaseTerm_2() where e::partition::LeaseTerm: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_LostRecords_0(value: &e::partition::LostRecords) { match value { e::partition::LostRecords { path: f_path, positions: f_positions, start: f_start, end: f_end } => { let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &e::id::Offset = f_start; let _: &Option<e::id::Offset> = f_end; } } }
fn partition_LostRecords_1() where e::partition::LostRecords: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_PartitionSettings_0(value: &e::partition::PartitionSettings) { match value { e::partition::PartitionSettings { segment_bytes: f_segment_bytes, first_segment_bytes: f_first_segment_bytes, retention: f_retention } => { let _: &u64 = f_segment_bytes; let _: &u64 = f_first_segment_bytes; let _: &e::partition::RetentionLimits = f_retention; } } }
fn partition_PartitionSettings_1(a0: e::partition::PartitionSettings) { let _: e::partition::PartitionSettings = <e::partition::PartitionSettings>::bounded(a0); }
fn partition_PartitionSettings_2() where e::partition::PartitionSettings: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_PartitionSpec_0(value: &e::partition::PartitionSpec) { match value { e::partition::PartitionSpec { id: f_id, name: f_name, settings: f_settings } => { let _: &e::id::PartitionId = f_id; let _: &e::id::PartitionName = f_name; let _: &e::partition::PartitionSettings = f_settings; } } }
fn partition_PartitionSpec_1() where e::partition::PartitionSpec: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_PromiseError_0(value: &e::partition::PromiseError) { match value {
    e::partition::PromiseError::Refused { promised: f_promised, descriptor: f_descriptor } => { let _: &e::id::Epoch = f_promised; let _: &Option<Box<e::format::Descriptor>> = f_descriptor; }
    e::partition::PromiseError::Unknown { reason: f_reason } => { let _: &e::partition::UnknownLog = f_reason; }
    e::partition::PromiseError::OtherTerm { epoch: f_epoch, descriptor: f_descriptor } => { let _: &e::id::Epoch = f_epoch; let _: &u32 = f_descriptor; }
    e::partition::PromiseError::IsMember { epoch: f_epoch } => { let _: &e::id::Epoch = f_epoch; }
    e::partition::PromiseError::Standalone {  } => { }
    e::partition::PromiseError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::partition::PromiseError::DiskFull {  } => { }
    e::partition::PromiseError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::partition::PromiseError::Closed {  } => { }
    _ => {}
} }
fn partition_PromiseError_1() where e::partition::PromiseError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn partition_PromiseRequest_0(value: &e::partition::PromiseRequest) { match value { e::partition::PromiseRequest { partition: f_partition, name: f_name, epoch: f_epoch, descriptor: f_descriptor, settings: f_settings } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::PartitionName = f_name; let _: &e::id::Epoch = f_epoch; let _: &e::format::Descriptor = f_descriptor; let _: &e::partition::PartitionSettings = f_settings; } } }
fn partition_PromiseRequest_1() where e::partition::PromiseRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_Promised_0(value: &e::partition::Promised) { match value { e::partition::Promised { partition: f_partition, epoch: f_epoch, storage: f_storage, last: f_last, committed: f_committed, log_start: f_log_start, .. } => { let _: &e::id::PartitionId = f_partition; let _: &e::id::Epoch = f_epoch; let _: &e::id::StorageId = f_storage; let _: &e::replica::LogPoint = f_last; let _: &e::replica::LogPoint = f_committed; let _: &e::id::Offset = f_log_start; } } }
fn partition_Promised_1() where e::partition::Promised: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_PushPoint_0(value: &e::partition::PushPoint) { match value { e::partition::PushPoint { lineage: f_lineage, index: f_index } => { let _: &u64 = f_lineage; let _: &u64 = f_index; } } }
fn partition_PushPoint_1() where e::partition::PushPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn partition_ReadAnswer_0(value: &e::partition::ReadAnswer) { match value { e::partition::ReadAnswer { batches: f_batches, next_offset: f_next_offset, watermarks: f_watermarks } => { let _: &Vec<e::StoredBatch> = f_batches; let _: &e::id::Offset = f_next_offset; let _: &e::partition::Watermarks = f_watermarks; } } }
fn partition_ReadAnswer_1() where e::partition::ReadAnswer: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_Recovery_0(value: &e::partition::Recovery) { match value { e::partition::Recovery { walked_bytes: f_walked_bytes, torn_bytes: f_torn_bytes, journal_bytes: f_journal_bytes, lost_end: f_lost_end, is_cut: f_is_cut, is_end_damaged: f_is_end_damaged, quarantined: f_quarantined, mended_headers: f_mended_headers, lost: f_lost } => { let _: &u64 = f_walked_bytes; let _: &u64 = f_torn_bytes; let _: &u64 = f_journal_bytes; let _: &Option<e::id::Offset> = f_lost_end; let _: &bool = f_is_cut; let _: &bool = f_is_end_damaged; let _: &u64 = f_quarantined; let _: &u64 = f_mended_headers; let _: &Vec<e::partition::LostRecords> = f_lost; } } }
fn partition_Recovery_1() where e::partition::Recovery: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_Renewal_0(value: &e::partition::Renewal) { match value {
    e::partition::Renewal::InUse {  } => { }
    e::partition::Renewal::Waiting {  } => { }
    e::partition::Renewal::Dropped {  } => { }
} }
fn partition_Renewal_1() where e::partition::Renewal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_RetentionLimits_0(value: &e::partition::RetentionLimits) { match value { e::partition::RetentionLimits { bytes_max: f_bytes_max, age_max: f_age_max } => { let _: &Option<u64> = f_bytes_max; let _: &Option<std::time::Duration> = f_age_max; } } }
fn partition_RetentionLimits_1() where e::partition::RetentionLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: u64 = e::partition::SEGMENT_BYTES_MAX;

const _: u64 = e::partition::SEGMENT_BYTES_MIN;

fn partition_SelfElectError_0(value: &e::partition::SelfElectError) { match value {
    e::partition::SelfElectError::NotAllowed { policy: f_policy } => { let _: &e::format::Policy = f_policy; }
    e::partition::SelfElectError::NoDescriptor {  } => { }
    e::partition::SelfElectError::NotMember { storage: f_storage } => { let _: &e::id::StorageId = f_storage; }
    e::partition::SelfElectError::BallotsExhausted { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::partition::SelfElectError::LogUnknown {  } => { }
    e::partition::SelfElectError::NotSealed { answers: f_answers } => { let _: &usize = f_answers; }
    e::partition::SelfElectError::Fenced { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::partition::SelfElectError::UnknownPartition { id: f_id } => { let _: &e::id::PartitionId = f_id; }
    e::partition::SelfElectError::Busy { retry_after: f_retry_after } => { let _: &std::time::Duration = f_retry_after; }
    e::partition::SelfElectError::DiskFull {  } => { }
    e::partition::SelfElectError::Stopped { error: f_error } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_error; }
    e::partition::SelfElectError::Closed {  } => { }
    _ => {}
} }
fn partition_SelfElectError_1() where e::partition::SelfElectError: Clone + From<e::partition::GrantError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn partition_SetAside_0(value: &e::partition::SetAside) { match value { e::partition::SetAside { path: f_path, partition: f_partition, reason: f_reason } => { let _: &std::path::PathBuf = f_path; let _: &Option<e::id::PartitionName> = f_partition; let _: &e::partition::SetAsideReason = f_reason; } } }
fn partition_SetAside_1() where e::partition::SetAside: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_SetAsideReason_0(value: &e::partition::SetAsideReason) { match value {
    e::partition::SetAsideReason::BadCheckpoint { 0: f_0 } => { let _: &e::format::SlotsError = f_0; }
    e::partition::SetAsideReason::NewerVersion { 0: f_0 } => { let _: &e::format::FormatError = f_0; }
    e::partition::SetAsideReason::BadSegmentHeader { 0: f_0 } => { let _: &e::format::FormatError = f_0; }
    e::partition::SetAsideReason::UnknownFile {  } => { }
    e::partition::SetAsideReason::TooLittleMemory { bytes: f_bytes } => { let _: &usize = f_bytes; }
    e::partition::SetAsideReason::Disk { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    _ => {}
} }
fn partition_SetAsideReason_1() where e::partition::SetAsideReason: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn partition_ShardLimits_0(value: &e::partition::ShardLimits) { match value { e::partition::ShardLimits { mailbox_slots: f_mailbox_slots, appends_in_flight_max: f_appends_in_flight_max, gathered_bytes_max: f_gathered_bytes_max, tail_bytes_max: f_tail_bytes_max, journal_bytes: f_journal_bytes, recycled_bytes_max: f_recycled_bytes_max, reads_in_flight_max: f_reads_in_flight_max, cold_reads_in_flight_max: f_cold_reads_in_flight_max, cold_bytes_in_flight_max: f_cold_bytes_in_flight_max, cold_bytes_beside_appends_max: f_cold_bytes_beside_appends_max, catch_up_bytes_per_second: f_catch_up_bytes_per_second, scrub_bytes_per_second: f_scrub_bytes_per_second, scrub_every: f_scrub_every, read_ahead_bytes_max: f_read_ahead_bytes_max, lent_percent_max: f_lent_percent_max, reserved_percent_max: f_reserved_percent_max, background_share: f_background_share, producers_max: f_producers_max, readers_waiting_max: f_readers_waiting_max, open_segments_max: f_open_segments_max } => { let _: &usize = f_mailbox_slots; let _: &usize = f_appends_in_flight_max; let _: &usize = f_gathered_bytes_max; let _: &usize = f_tail_bytes_max; let _: &u64 = f_journal_bytes; let _: &u64 = f_recycled_bytes_max; let _: &usize = f_reads_in_flight_max; let _: &usize = f_cold_reads_in_flight_max; let _: &usize = f_cold_bytes_in_flight_max; let _: &usize = f_cold_bytes_beside_appends_max; let _: &usize = f_catch_up_bytes_per_second; let _: &usize = f_scrub_bytes_per_second; let _: &std::time::Duration = f_scrub_every; let _: &usize = f_read_ahead_bytes_max; let _: &usize = f_lent_percent_max; let _: &usize = f_reserved_percent_max; let _: &usize = f_background_share; let _: &usize = f_producers_max; let _: &usize = f_readers_waiting_max; let _: &usize = f_open_segments_max; } } }
fn partition_ShardLimits_1() where e::partition::ShardLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_UnknownLog_0(value: &e::partition::UnknownLog) { match value {
    e::partition::UnknownLog::SetAside {  } => { }
    e::partition::UnknownLog::Missing {  } => { }
    e::partition::UnknownLog::Halted {  } => { }
    e::partition::UnknownLog::EndLost {  } => { }
    _ => {}
} }
fn partition_UnknownLog_1() where e::partition::UnknownLog: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn partition_UnknownReason_0(value: &e::partition::UnknownReason) { match value {
    e::partition::UnknownReason::LeaseExpired {  } => { }
    e::partition::UnknownReason::EpochEnded { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::partition::UnknownReason::Device { 0: f_0 } => { let _: &std::sync::Arc<e::io::disk::DiskError> = f_0; }
    e::partition::UnknownReason::Closed {  } => { }
    e::partition::UnknownReason::ShardEnded {  } => { }
    _ => {}
} }
fn partition_UnknownReason_1() where e::partition::UnknownReason: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn partition_Verification_0(value: &e::partition::Verification) { match value {
    e::partition::Verification::AsConfigured {  } => { }
    e::partition::Verification::Full {  } => { }
    e::partition::Verification::HeadersOnly {  } => { }
} }
fn partition_Verification_1() where e::partition::Verification: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_Watermarks_0(value: &e::partition::Watermarks) { match value { e::partition::Watermarks { log_start: f_log_start, durable: f_durable, committed: f_committed, log_end: f_log_end } => { let _: &e::id::Offset = f_log_start; let _: &e::id::Offset = f_durable; let _: &e::id::Offset = f_committed; let _: &e::id::Offset = f_log_end; } } }
fn partition_Watermarks_1(a0: e::id::Offset, a1: e::id::Offset, a2: e::id::Offset) { let _: e::partition::Watermarks = <e::partition::Watermarks>::recovered(a0, a1, a2); }
fn partition_Watermarks_2(a0: &mut e::partition::Watermarks, a1: u64) { let _: () = <e::partition::Watermarks>::admit(a0, a1); }
fn partition_Watermarks_3(a0: &mut e::partition::Watermarks, a1: e::id::Offset) { let _: () = <e::partition::Watermarks>::make_durable(a0, a1); }
fn partition_Watermarks_4(a0: &mut e::partition::Watermarks, a1: e::id::Offset) { let _: () = <e::partition::Watermarks>::commit(a0, a1); }
fn partition_Watermarks_5(a0: &mut e::partition::Watermarks, a1: e::id::Offset) { let _: () = <e::partition::Watermarks>::trim(a0, a1); }
fn partition_Watermarks_6(a0: &mut e::partition::Watermarks, a1: e::id::Offset) { let _: () = <e::partition::Watermarks>::truncate(a0, a1); }
fn partition_Watermarks_7(a0: &mut e::partition::Watermarks) { let _: () = <e::partition::Watermarks>::stop_at_durable(a0); }
fn partition_Watermarks_8() where e::partition::Watermarks: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_admission_clock_AdmissionClock_0(value: &e::partition::admission_clock::AdmissionClock) { match value { e::partition::admission_clock::AdmissionClock { .. } => { } } }
fn partition_admission_clock_AdmissionClock_1(a0: std::sync::Arc<dyn e::io::clock::Clock>) { let _: e::partition::admission_clock::AdmissionClock = <e::partition::admission_clock::AdmissionClock>::new(a0); }
fn partition_admission_clock_AdmissionClock_2(a0: &e::partition::admission_clock::AdmissionClock) { let _: e::io::clock::ClockReading = <e::partition::admission_clock::AdmissionClock>::now(a0); }
fn partition_admission_clock_AdmissionClock_3() where e::partition::admission_clock::AdmissionClock: Send + Unpin + std::fmt::Debug {}

fn partition_authority_LeaseRule_0(value: &e::partition::authority::LeaseRule) { match value {
    e::partition::authority::LeaseRule::Unbounded {  } => { }
    e::partition::authority::LeaseRule::UntilDeadline {  } => { }
} }
fn partition_authority_LeaseRule_1(a0: e::format::Policy) { let _: e::partition::authority::LeaseRule = <e::partition::authority::LeaseRule>::of(a0); }
fn partition_authority_LeaseRule_2() where e::partition::authority::LeaseRule: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_authority_Ownership_0(value: &e::partition::authority::Ownership) { match value { e::partition::authority::Ownership { epoch: f_epoch, rule: f_rule } => { let _: &e::id::Epoch = f_epoch; let _: &e::partition::authority::LeaseRule = f_rule; } } }
fn partition_authority_Ownership_1() where e::partition::authority::Ownership: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_authority_Shut_0(value: &e::partition::authority::Shut) { match value {
    e::partition::authority::Shut::NotOwner {  } => { }
    e::partition::authority::Shut::Fenced { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
    e::partition::authority::Shut::LeaseExpired { epoch: f_epoch } => { let _: &e::id::Epoch = f_epoch; }
} }
fn partition_authority_Shut_1() where e::partition::authority::Shut: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_authority_Standing_0(value: &e::partition::authority::Standing) { match value { e::partition::authority::Standing { promised: f_promised, owned: f_owned } => { let _: &e::id::Epoch = f_promised; let _: &Option<e::partition::authority::Ownership> = f_owned; } } }
fn partition_authority_Standing_1(a0: e::partition::authority::Standing, a1: impl std::ops::FnOnce() -> e::partition::LeaseState) { let _: Result<e::id::Epoch, e::partition::authority::Shut> = <e::partition::authority::Standing>::admit(a0, a1); }
fn partition_authority_Standing_2(a0: e::partition::authority::Standing, a1: e::id::Epoch, a2: impl std::ops::FnOnce() -> e::partition::LeaseState) { let _: Result<(), e::partition::authority::Shut> = <e::partition::authority::Standing>::acknowledge(a0, a1, a2); }
fn partition_authority_Standing_3(a0: e::partition::authority::Standing, a1: impl std::ops::FnOnce() -> e::partition::LeaseState) { let _: Result<(), e::partition::authority::Shut> = <e::partition::authority::Standing>::read(a0, a1); }
fn partition_authority_Standing_4() where e::partition::authority::Standing: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_epoch_history_EpochHistory_0(value: &e::partition::epoch_history::EpochHistory) { match value { e::partition::epoch_history::EpochHistory { .. } => { } } }
fn partition_epoch_history_EpochHistory_1(a0: impl std::iter::IntoIterator<Item = e::format::EpochStart>) { let _: e::partition::epoch_history::EpochHistory = <e::partition::epoch_history::EpochHistory>::from_entries(a0); }
fn partition_epoch_history_EpochHistory_2(a0: &mut e::partition::epoch_history::EpochHistory, a1: e::id::Epoch, a2: e::id::Offset) { let _: () = <e::partition::epoch_history::EpochHistory>::begin(a0, a1, a2); }
fn partition_epoch_history_EpochHistory_3(a0: &mut e::partition::epoch_history::EpochHistory, a1: e::id::Epoch, a2: e::id::Offset) { let _: () = <e::partition::epoch_history::EpochHistory>::push(a0, a1, a2); }
fn partition_epoch_history_EpochHistory_4(a0: &mut e::partition::epoch_history::EpochHistory, a1: e::replica::LogPoint) { let _: () = <e::partition::epoch_history::EpochHistory>::cut(a0, a1); }
fn partition_epoch_history_EpochHistory_5(a0: &mut e::partition::epoch_history::EpochHistory, a1: e::id::Offset) { let _: () = <e::partition::epoch_history::EpochHistory>::truncate(a0, a1); }
fn partition_epoch_history_EpochHistory_6(a0: &mut e::partition::epoch_history::EpochHistory, a1: e::id::Offset) { let _: () = <e::partition::epoch_history::EpochHistory>::end_at(a0, a1); }
fn partition_epoch_history_EpochHistory_7(a0: &mut e::partition::epoch_history::EpochHistory, a1: e::id::Offset) { let _: () = <e::partition::epoch_history::EpochHistory>::trim(a0, a1); }
fn partition_epoch_history_EpochHistory_8(a0: &e::partition::epoch_history::EpochHistory, a1: e::id::Offset) { let _: Option<e::id::Epoch> = <e::partition::epoch_history::EpochHistory>::epoch_at(a0, a1); }
fn partition_epoch_history_EpochHistory_9(a0: &e::partition::epoch_history::EpochHistory, a1: e::id::Offset) { let _: e::id::Epoch = <e::partition::epoch_history::EpochHistory>::epoch_below(a0, a1); }
fn partition_epoch_history_EpochHistory_10(a0: &e::partition::epoch_history::EpochHistory) { let _: Option<e::format::EpochStart> = <e::partition::epoch_history::EpochHistory>::last(a0); }
fn partition_epoch_history_EpochHistory_11(a0: &e::partition::epoch_history::EpochHistory) { let _: &[e::format::EpochStart] = <e::partition::epoch_history::EpochHistory>::entries(a0); }
fn partition_epoch_history_EpochHistory_12() where e::partition::epoch_history::EpochHistory: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::partition::group_commit::GROUPS_IN_FLIGHT_MAX;

const _: usize = e::partition::group_commit::GROUP_BYTES_TARGET;

fn partition_group_commit_GatheredBytes_0(value: &e::partition::group_commit::GatheredBytes) { match value { e::partition::group_commit::GatheredBytes { 0: f_0 } => { let _: &usize = f_0; } } }
fn partition_group_commit_GatheredBytes_1() where e::partition::group_commit::GatheredBytes: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_group_commit_GroupDecision_0(value: &e::partition::group_commit::GroupDecision) { match value {
    e::partition::group_commit::GroupDecision::Submit {  } => { }
    e::partition::group_commit::GroupDecision::Gather {  } => { }
} }
fn partition_group_commit_GroupDecision_1() where e::partition::group_commit::GroupDecision: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_group_commit_GroupToWrite_0(value: &e::partition::group_commit::GroupToWrite) { match value { e::partition::group_commit::GroupToWrite { bytes: f_bytes, is_awaited: f_is_awaited } => { let _: &usize = f_bytes; let _: &bool = f_is_awaited; } } }
fn partition_group_commit_GroupToWrite_1() where e::partition::group_commit::GroupToWrite: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_group_commit_GroupsInFlight_0(value: &e::partition::group_commit::GroupsInFlight) { match value { e::partition::group_commit::GroupsInFlight { 0: f_0 } => { let _: &usize = f_0; } } }
fn partition_group_commit_GroupsInFlight_1() where e::partition::group_commit::GroupsInFlight: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::partition::group_commit::UNDURABLE_SYNCS_MAX;

const _: usize = e::partition::group_commit::UNSYNCED_ARENA_SHARE;

const _: usize = e::partition::group_commit::UNSYNCED_BYTES_MAX;

fn partition_group_commit_Unsynced_0(value: &e::partition::group_commit::Unsynced) { match value { e::partition::group_commit::Unsynced { bytes: f_bytes, bytes_max: f_bytes_max, is_awaited: f_is_awaited, is_writing: f_is_writing } => { let _: &usize = f_bytes; let _: &usize = f_bytes_max; let _: &bool = f_is_awaited; let _: &bool = f_is_writing; } } }
fn partition_group_commit_Unsynced_1() where e::partition::group_commit::Unsynced: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_group_commit_decide_0(a0: e::partition::group_commit::GatheredBytes, a1: e::partition::group_commit::GroupsInFlight) { let _: e::partition::group_commit::GroupDecision = e::partition::group_commit::decide(a0, a1); }

fn partition_group_commit_is_sync_due_0(a0: e::partition::group_commit::Unsynced) { let _: bool = e::partition::group_commit::is_sync_due(a0); }

fn partition_group_commit_write_mode_0(a0: e::partition::group_commit::GroupToWrite) { let _: e::io::disk::WriteMode = e::partition::group_commit::write_mode(a0); }

fn partition_in_flight_GroupNumber_0(value: &e::partition::in_flight::GroupNumber) { match value { e::partition::in_flight::GroupNumber { 0: f_0 } => { let _: &u64 = f_0; } } }
fn partition_in_flight_GroupNumber_1() where e::partition::in_flight::GroupNumber: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_in_flight_InFlight_0<T>(value: &e::partition::in_flight::InFlight<T>) { match value { e::partition::in_flight::InFlight { .. } => { } } }
fn partition_in_flight_InFlight_1<T>(a0: &mut e::partition::in_flight::InFlight<T>, a1: T, a2: usize, a3: e::io::disk::WriteMode) { let _: e::partition::in_flight::GroupNumber = <e::partition::in_flight::InFlight<T>>::submit(a0, a1, a2, a3); }
fn partition_in_flight_InFlight_2<T>(a0: &mut e::partition::in_flight::InFlight<T>, a1: e::partition::in_flight::GroupNumber) { let _: () = <e::partition::in_flight::InFlight<T>>::complete(a0, a1); }
fn partition_in_flight_InFlight_3<T>(a0: &mut e::partition::in_flight::InFlight<T>, a1: impl std::ops::Fn(&T) -> bool) { let _: () = <e::partition::in_flight::InFlight<T>>::begin_sync(a0, a1); }
fn partition_in_flight_InFlight_4<T>(a0: &mut e::partition::in_flight::InFlight<T>) { let _: () = <e::partition::in_flight::InFlight<T>>::complete_sync(a0); }
fn partition_in_flight_InFlight_5<T>(a0: &mut e::partition::in_flight::InFlight<T>) { let _: Option<T> = <e::partition::in_flight::InFlight<T>>::pop_durable(a0); }
fn partition_in_flight_InFlight_6<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: Option<&T> = <e::partition::in_flight::InFlight<T>>::oldest(a0); }
fn partition_in_flight_InFlight_7<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: Option<&T> = <e::partition::in_flight::InFlight<T>>::oldest_written(a0); }
fn partition_in_flight_InFlight_8<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: _ = <e::partition::in_flight::InFlight<T>>::iter(a0); }
fn partition_in_flight_InFlight_9<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: usize = <e::partition::in_flight::InFlight<T>>::submitted(a0); }
fn partition_in_flight_InFlight_10<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: usize = <e::partition::in_flight::InFlight<T>>::writing(a0); }
fn partition_in_flight_InFlight_11<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: usize = <e::partition::in_flight::InFlight<T>>::written_bytes(a0); }
fn partition_in_flight_InFlight_12<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: usize = <e::partition::in_flight::InFlight<T>>::undurable_bytes(a0); }
fn partition_in_flight_InFlight_13<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: bool = <e::partition::in_flight::InFlight<T>>::is_syncing(a0); }
fn partition_in_flight_InFlight_14<T>(a0: &e::partition::in_flight::InFlight<T>) { let _: bool = <e::partition::in_flight::InFlight<T>>::is_empty(a0); }

fn partition_judging_Judgement_0(value: &e::partition::judging::Judgement) { match value {
    e::partition::judging::Judgement::Missing { has: f_has } => { let _: &e::replica::LogPoint = f_has; }
    e::partition::judging::Judgement::Present {  } => { }
    e::partition::judging::Judgement::New { present: f_present } => { let _: &usize = f_present; }
    e::partition::judging::Judgement::Differs { at: f_at } => { let _: &e::replica::LogPoint = f_at; }
} }
fn partition_judging_Judgement_1() where e::partition::judging::Judgement: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_judging_Points_0<'a>(value: &e::partition::judging::Points<'a>) { match value { e::partition::judging::Points { .. } => { } } }
fn partition_judging_Points_1<'a>(a0: &'a e::partition::epoch_history::EpochHistory, a1: e::id::Offset, a2: e::id::Offset) { let _: e::partition::judging::Points<'a> = <e::partition::judging::Points<'a>>::new(a0, a1, a2); }
fn partition_judging_Points_2<'a>(a0: &e::partition::judging::Points<'a>) { let _: e::replica::LogPoint = <e::partition::judging::Points<'a>>::last(a0); }
fn partition_judging_Points_3<'a>(a0: &e::partition::judging::Points<'a>) { let _: e::replica::LogPoint = <e::partition::judging::Points<'a>>::first(a0); }
fn partition_judging_Points_4<'a>(a0: &e::partition::judging::Points<'a>, a1: e::replica::LogPoint) { let _: bool = <e::partition::judging::Points<'a>>::has(a0, a1); }
fn partition_judging_Points_5<'a>(a0: &e::partition::judging::Points<'a>, a1: e::replica::LogPoint) { let _: e::replica::LogPoint = <e::partition::judging::Points<'a>>::floor(a0, a1); }
fn partition_judging_Points_6<'a>(a0: &e::partition::judging::Points<'a>, a1: e::replica::LogPoint, a2: impl std::iter::IntoIterator<Item = e::replica::LogPoint>) { let _: e::partition::judging::Judgement = <e::partition::judging::Points<'a>>::judge(a0, a1, a2); }
fn partition_judging_Points_7<'a>(a0: &e::partition::judging::Points<'a>, a1: e::replica::LogPoint) { let _: Option<e::replica::LogPoint> = <e::partition::judging::Points<'a>>::marker_after(a0, a1); }
fn partition_judging_Points_8<'a>(a0: &e::partition::judging::Points<'a>, a1: e::replica::LogPoint) { let _: e::id::Offset = <e::partition::judging::Points<'a>>::records_end(a0, a1); }

const _: std::time::Duration = e::partition::lease::CLOCKS_PARTED_MAX;

fn partition_lease_SharedLease_0(value: &e::partition::lease::SharedLease) { match value { e::partition::lease::SharedLease { .. } => { } } }
fn partition_lease_SharedLease_1(a0: &e::partition::lease::SharedLease, a1: e::partition::LeaseTerm) { let _: () = <e::partition::lease::SharedLease>::set(a0, a1); }
fn partition_lease_SharedLease_2(a0: &e::partition::lease::SharedLease) { let _: () = <e::partition::lease::SharedLease>::clear(a0); }
fn partition_lease_SharedLease_3(a0: &e::partition::lease::SharedLease, a1: e::io::clock::ClockReading) { let _: e::partition::LeaseState = <e::partition::lease::SharedLease>::state_at(a0, a1); }
fn partition_lease_SharedLease_4() where e::partition::lease::SharedLease: Default + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::partition::producers::BATCHES_KEPT;

fn partition_producers_Producers_0(value: &e::partition::producers::Producers) { match value { e::partition::producers::Producers { .. } => { } } }
fn partition_producers_Producers_1(a0: &[e::format::ProducerEntry], a1: usize) { let _: e::partition::producers::Producers = <e::partition::producers::Producers>::from_entries(a0, a1); }
fn partition_producers_Producers_2(a0: &e::partition::producers::Producers, a1: e::format::Producer) { let _: e::partition::producers::Verdict = <e::partition::producers::Producers>::judge(a0, a1); }
fn partition_producers_Producers_3(a0: &e::partition::producers::Producers, a1: e::format::Producer) { let _: Option<e::id::Offset> = <e::partition::producers::Producers>::may_have_forgotten(a0, a1); }
fn partition_producers_Producers_4(a0: &mut e::partition::producers::Producers, a1: e::format::ProducerEntry) { let _: () = <e::partition::producers::Producers>::note(a0, a1); }
fn partition_producers_Producers_5(a0: &mut e::partition::producers::Producers, a1: e::id::Offset) { let _: () = <e::partition::producers::Producers>::settle(a0, a1); }
fn partition_producers_Producers_6(a0: &mut e::partition::producers::Producers, a1: &e::format::BatchHeader) { let _: () = <e::partition::producers::Producers>::note_settled(a0, a1); }
fn partition_producers_Producers_7(a0: &mut e::partition::producers::Producers, a1: e::id::Offset) { let _: () = <e::partition::producers::Producers>::truncate(a0, a1); }
fn partition_producers_Producers_8(a0: &e::partition::producers::Producers, a1: e::id::Offset) { let _: Vec<e::format::ProducerEntry> = <e::partition::producers::Producers>::entries_below(a0, a1); }
fn partition_producers_Producers_9() where e::partition::producers::Producers: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_producers_Verdict_0(value: &e::partition::producers::Verdict) { match value {
    e::partition::producers::Verdict::New {  } => { }
    e::partition::producers::Verdict::Repeated { 0: f_0 } => { let _: &e::format::ProducerEntry = f_0; }
    e::partition::producers::Verdict::Gap { expected: f_expected } => { let _: &u64 = f_expected; }
    e::partition::producers::Verdict::Fenced { epoch: f_epoch } => { let _: &u32 = f_epoch; }
    e::partition::producers::Verdict::Forgotten { oldest: f_oldest } => { let _: &u64 = f_oldest; }
} }
fn partition_producers_Verdict_1() where e::partition::producers::Verdict: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_promise_PromiseVerdict_0(value: &e::partition::promise::PromiseVerdict) { match value {
    e::partition::promise::PromiseVerdict::Raise {  } => { }
    e::partition::promise::PromiseVerdict::Repeat {  } => { }
    e::partition::promise::PromiseVerdict::Refuse { promised: f_promised } => { let _: &e::id::Epoch = f_promised; }
} }
fn partition_promise_PromiseVerdict_1() where e::partition::promise::PromiseVerdict: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_promise_judge_promise_0(a0: e::id::Epoch, a1: e::id::Epoch) { let _: e::partition::promise::PromiseVerdict = e::partition::promise::judge_promise(a0, a1); }

fn partition_promise_judge_take_up_0(a0: e::id::Epoch, a1: Option<e::id::Epoch>, a2: e::id::Epoch) { let _: e::partition::promise::PromiseVerdict = e::partition::promise::judge_take_up(a0, a1, a2); }

fn partition_push_order_PushOrder_0(value: &e::partition::push_order::PushOrder) { match value { e::partition::push_order::PushOrder { .. } => { } } }
fn partition_push_order_PushOrder_1(a0: &mut e::partition::push_order::PushOrder, a1: e::partition::PushPoint) { let _: bool = <e::partition::push_order::PushOrder>::accept(a0, a1); }
fn partition_push_order_PushOrder_2(a0: &e::partition::push_order::PushOrder) { let _: e::partition::PushPoint = <e::partition::push_order::PushOrder>::applied(a0); }
fn partition_push_order_PushOrder_3() where e::partition::push_order::PushOrder: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_retention_SegmentSpan_0(value: &e::partition::retention::SegmentSpan) { match value { e::partition::retention::SegmentSpan { end: f_end, bytes: f_bytes, last_time: f_last_time } => { let _: &e::id::Offset = f_end; let _: &u64 = f_bytes; let _: &e::io::clock::WallTime = f_last_time; } } }
fn partition_retention_SegmentSpan_1() where e::partition::retention::SegmentSpan: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_retention_must_roll_for_age_0(a0: e::partition::RetentionLimits, a1: e::io::clock::WallTime, a2: e::io::clock::WallTime) { let _: bool = e::partition::retention::must_roll_for_age(a0, a1, a2); }

fn partition_retention_retained_start_0(a0: e::partition::RetentionLimits, a1: &[e::partition::retention::SegmentSpan], a2: u64, a3: e::id::Offset, a4: e::io::clock::WallTime) { let _: Option<e::id::Offset> = e::partition::retention::retained_start(a0, a1, a2, a3, a4); }

const _: u64 = e::partition::scan_rule::PIECE_BYTES;

const _: u64 = e::partition::scan_rule::PIECE_BYTES_BESIDE_APPENDS;

const _: usize = e::partition::scan_rule::SCANS_MAX;

fn partition_scan_rule_ScanWindow_0(value: &e::partition::scan_rule::ScanWindow) { match value { e::partition::scan_rule::ScanWindow { .. } => { } } }
fn partition_scan_rule_ScanWindow_1(a0: e::partition::scan_rule::ScanWindow, a1: usize) { let _: e::partition::scan_rule::ScanWindow = <e::partition::scan_rule::ScanWindow>::grown(a0, a1); }
fn partition_scan_rule_ScanWindow_2(a0: e::partition::scan_rule::ScanWindow, a1: usize) { let _: bool = <e::partition::scan_rule::ScanWindow>::wants_more(a0, a1); }
fn partition_scan_rule_ScanWindow_3() where e::partition::scan_rule::ScanWindow: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_scan_rule_next_piece_0(a0: &[e::format::IndexEntry], a1: e::id::Position, a2: e::id::Position, a3: u64) { let _: Option<std::ops::Range<e::id::Position>> = e::partition::scan_rule::next_piece(a0, a1, a2, a3); }

fn partition_watermarks_SharedWatermarks_0(value: &e::partition::watermarks::SharedWatermarks) { match value { e::partition::watermarks::SharedWatermarks { .. } => { } } }
fn partition_watermarks_SharedWatermarks_1(a0: &e::partition::watermarks::SharedWatermarks, a1: e::partition::Watermarks) { let _: () = <e::partition::watermarks::SharedWatermarks>::publish(a0, a1); }
fn partition_watermarks_SharedWatermarks_2(a0: &e::partition::watermarks::SharedWatermarks) { let _: e::partition::Watermarks = <e::partition::watermarks::SharedWatermarks>::load(a0); }
fn partition_watermarks_SharedWatermarks_3() where e::partition::watermarks::SharedWatermarks: Default + Send + Sync + Unpin + std::fmt::Debug {}

const _: usize = e::partition::way::DIRECT_BYTES_MIN;

fn partition_way_Situation_0(value: &e::partition::way::Situation) { match value { e::partition::way::Situation { gathered: f_gathered, in_flight: f_in_flight, has_journaled: f_has_journaled, must_be_direct: f_must_be_direct, is_crowded: f_is_crowded, is_allocated: f_is_allocated, has_journal: f_has_journal, is_expecting: f_is_expecting } => { let _: &e::partition::group_commit::GatheredBytes = f_gathered; let _: &e::partition::group_commit::GroupsInFlight = f_in_flight; let _: &bool = f_has_journaled; let _: &bool = f_must_be_direct; let _: &bool = f_is_crowded; let _: &bool = f_is_allocated; let _: &bool = f_has_journal; let _: &bool = f_is_expecting; } } }
fn partition_way_Situation_1(a0: e::partition::way::Situation) { let _: bool = <e::partition::way::Situation>::wants_journal(a0); }
fn partition_way_Situation_2() where e::partition::way::Situation: Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_way_Way_0(value: &e::partition::way::Way) { match value {
    e::partition::way::Way::Direct {  } => { }
    e::partition::way::Way::Journal {  } => { }
    e::partition::way::Way::Gather {  } => { }
    e::partition::way::Way::Expect {  } => { }
} }
fn partition_way_Way_1() where e::partition::way::Way: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn partition_way_choose_0(a0: e::partition::way::Situation) { let _: e::partition::way::Way = e::partition::way::choose(a0); }

fn replica_CopyStatus_0(value: &e::replica::CopyStatus) { match value { e::replica::CopyStatus { member: f_member, is_voter: f_is_voter, matched: f_matched, is_following: f_is_following } => { let _: &e::format::Member = f_member; let _: &bool = f_is_voter; let _: &e::replica::LogPoint = f_matched; let _: &bool = f_is_following; } } }
fn replica_CopyStatus_1() where e::replica::CopyStatus: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn replica_LinkError_0(value: &e::replica::LinkError) { match value {
    e::replica::LinkError::Transport { 0: f_0 } => { let _: &e::io::transport::TransportError = f_0; }
    e::replica::LinkError::Format { 0: f_0 } => { let _: &e::format::FormatError = f_0; }
    e::replica::LinkError::OtherCluster { address: f_address } => { let _: &std::net::SocketAddr = f_address; }
    e::replica::LinkError::OtherNode { address: f_address, expected: f_expected, found: f_found } => { let _: &std::net::SocketAddr = f_address; let _: &e::id::NodeId = f_expected; let _: &e::id::NodeId = f_found; }
    e::replica::LinkError::Silent { address: f_address } => { let _: &std::net::SocketAddr = f_address; }
    _ => {}
} }
fn replica_LinkError_1() where e::replica::LinkError: From<e::format::FormatError> + From<e::io::transport::TransportError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn replica_LogPoint_0(value: &e::replica::LogPoint) { match value { e::replica::LogPoint { epoch: f_epoch, end: f_end } => { let _: &e::id::Epoch = f_epoch; let _: &e::id::Offset = f_end; } } }
fn replica_LogPoint_1() { let _: e::replica::LogPoint = <e::replica::LogPoint>::START; }
fn replica_LogPoint_2(a0: e::id::Epoch, a1: e::id::Offset) { let _: e::replica::LogPoint = <e::replica::LogPoint>::new(a0, a1); }
fn replica_LogPoint_3() where e::replica::LogPoint: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {}

fn replica_is_hello_0(a0: &[u8]) { let _: bool = e::replica::is_hello(a0); }

fn replica_rules_Rule_0(value: &e::replica::rules::Rule) { match value {
    e::replica::rules::Rule::PromiseDurable {  } => { }
    e::replica::rules::Rule::MarkerFirst {  } => { }
    e::replica::rules::Rule::SealQuorum {  } => { }
    e::replica::rules::Rule::StorageMatched {  } => { }
    e::replica::rules::Rule::NeverResumed {  } => { }
    e::replica::rules::Rule::LateWritesIgnored {  } => { }
    e::replica::rules::Rule::StartsFromWinner {  } => { }
    e::replica::rules::Rule::CommittedOnlyMatched {  } => { }
    e::replica::rules::Rule::CutAtDifference {  } => { }
    e::replica::rules::Rule::EpochBeforeLength {  } => { }
    e::replica::rules::Rule::LearnersIgnored {  } => { }
    e::replica::rules::Rule::FreshReadAsksQuorum {  } => { }
    _ => {}
} }
fn replica_rules_Rule_1() { let _: [e::replica::rules::Rule; 12] = <e::replica::rules::Rule>::ALL; }
fn replica_rules_Rule_2() where e::replica::rules::Rule: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {}

fn replica_rules_Rules_0(value: &e::replica::rules::Rules) { match value { e::replica::rules::Rules { .. } => { } } }
fn replica_rules_Rules_1(a0: e::replica::rules::Rule) { let _: e::replica::rules::Rules = <e::replica::rules::Rules>::without(a0); }
fn replica_rules_Rules_2(a0: e::replica::rules::Rules, a1: e::replica::rules::Rule) { let _: bool = <e::replica::rules::Rules>::keeps(a0, a1); }
fn replica_rules_Rules_3() where e::replica::rules::Rules: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn replica_seal_Answer_0(value: &e::replica::seal::Answer) { match value { e::replica::seal::Answer { member: f_member, last: f_last } => { let _: &e::format::Member = f_member; let _: &e::replica::LogPoint = f_last; } } }
fn replica_seal_Answer_1() where e::replica::seal::Answer: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn replica_seal_decide_0(a0: &[e::format::ReplicaSet], a1: &[e::replica::seal::Answer]) { let _: Option<e::replica::LogPoint> = e::replica::seal::decide(a0, a1); }

fn replica_seal_seal_quorum_0(a0: &e::format::ReplicaSet) { let _: usize = e::replica::seal::seal_quorum(a0); }

fn segment_CloseSegmentError_0(value: &e::segment::CloseSegmentError) { match value {
    e::segment::CloseSegmentError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::segment::CloseSegmentError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    _ => {}
} }
fn segment_CloseSegmentError_1() where e::segment::CloseSegmentError: From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn segment_CorruptRange_0(value: &e::segment::CorruptRange) { match value { e::segment::CorruptRange { positions: f_positions, offsets: f_offsets } => { let _: &std::ops::Range<e::id::Position> = f_positions; let _: &std::ops::Range<e::id::Offset> = f_offsets; } } }
fn segment_CorruptRange_1() where e::segment::CorruptRange: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_DurableClaim_0(value: &e::segment::DurableClaim) { match value { e::segment::DurableClaim { own: f_own, before: f_before, is_empty: f_is_empty } => { let _: &e::format::DurableMark = f_own; let _: &e::id::Offset = f_before; let _: &bool = f_is_empty; } } }
fn segment_DurableClaim_1() { let _: e::segment::DurableClaim = <e::segment::DurableClaim>::EMPTY; }
fn segment_DurableClaim_2() where e::segment::DurableClaim: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_MakeError_0(value: &e::segment::MakeError) { match value {
    e::segment::MakeError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::segment::MakeError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    _ => {}
} }
fn segment_MakeError_1() where e::segment::MakeError: From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn segment_OpenSegmentError_0(value: &e::segment::OpenSegmentError) { match value {
    e::segment::OpenSegmentError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::segment::OpenSegmentError::Header { path: f_path, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::format::FormatError = f_source; }
    e::segment::OpenSegmentError::Foreign { path: f_path, found: f_found } => { let _: &std::path::PathBuf = f_path; let _: &e::format::SegmentHeader = f_found; }
    e::segment::OpenSegmentError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    _ => {}
} }
fn segment_OpenSegmentError_1() where e::offline::OfflineError: From<e::segment::OpenSegmentError> {}
fn segment_OpenSegmentError_2() where e::segment::OpenSegmentError: From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn segment_PayloadCheck_0(value: &e::segment::PayloadCheck) { match value {
    e::segment::PayloadCheck::Now {  } => { }
    e::segment::PayloadCheck::Later {  } => { }
} }
fn segment_PayloadCheck_1() where e::segment::PayloadCheck: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_ReservedWrite_0(value: &e::segment::ReservedWrite) { match value { e::segment::ReservedWrite { position: f_position, bytes: f_bytes, base_offset: f_base_offset, after: f_after } => { let _: &e::id::Position = f_position; let _: &usize = f_bytes; let _: &e::id::Offset = f_base_offset; let _: &e::format::SegmentPoint = f_after; } } }
fn segment_ReservedWrite_1() where e::segment::ReservedWrite: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_ScanError_0(value: &e::segment::ScanError) { match value {
    e::segment::ScanError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::segment::ScanError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    e::segment::ScanError::NewerVersion { position: f_position, source: f_source } => { let _: &e::id::Position = f_position; let _: &e::format::FormatError = f_source; }
    _ => {}
} }
fn segment_ScanError_1() where e::offline::OfflineError: From<e::segment::ScanError> {}
fn segment_ScanError_2() where e::segment::ScanError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn segment_ScanRange_0(value: &e::segment::ScanRange) { match value { e::segment::ScanRange { segment: f_segment, start: f_start, is_chain_known: f_is_chain_known, durable: f_durable, end: f_end } => { let _: &e::id::SegmentId = f_segment; let _: &e::format::SegmentPoint = f_start; let _: &bool = f_is_chain_known; let _: &e::format::DurableMark = f_durable; let _: &Option<e::id::Position> = f_end; } } }
fn segment_ScanRange_1() where e::segment::ScanRange: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_ScanReport_0(value: &e::segment::ScanReport) { match value { e::segment::ScanReport { end: f_end, is_chain_known: f_is_chain_known, tail: f_tail, has_broken_end: f_has_broken_end, corrupt: f_corrupt, groups: f_groups, in_flight: f_in_flight, index: f_index, first_time: f_first_time, last_time: f_last_time, epochs: f_epochs, markers: f_markers } => { let _: &e::format::SegmentPoint = f_end; let _: &bool = f_is_chain_known; let _: &e::segment::Tail = f_tail; let _: &bool = f_has_broken_end; let _: &Vec<e::segment::CorruptRange> = f_corrupt; let _: &u64 = f_groups; let _: &std::collections::VecDeque<e::format::GroupHeader> = f_in_flight; let _: &e::segment::SparseIndex = f_index; let _: &e::io::clock::WallTime = f_first_time; let _: &e::io::clock::WallTime = f_last_time; let _: &Vec<e::format::EpochStart> = f_epochs; let _: &Vec<e::format::EpochStart> = f_markers; } } }
fn segment_ScanReport_1() where e::segment::ScanReport: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SegmentCursor_0(value: &e::segment::SegmentCursor) { match value { e::segment::SegmentCursor { position: f_position, offset: f_offset } => { let _: &e::id::Position = f_position; let _: &e::id::Offset = f_offset; } } }
fn segment_SegmentCursor_1(a0: e::id::Offset) { let _: e::segment::SegmentCursor = <e::segment::SegmentCursor>::first(a0); }
fn segment_SegmentCursor_2() where e::segment::SegmentCursor: Clone + Copy + Eq + From<e::format::IndexEntry> + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SegmentEnd_0(value: &e::segment::SegmentEnd) { match value { e::segment::SegmentEnd { position: f_position, offset: f_offset } => { let _: &e::id::Position = f_position; let _: &e::id::Offset = f_offset; } } }
fn segment_SegmentEnd_1() where e::segment::SegmentEnd: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SegmentFull_0(value: &e::segment::SegmentFull) { match value { e::segment::SegmentFull { needed_bytes: f_needed_bytes, left_bytes: f_left_bytes } => { let _: &u64 = f_needed_bytes; let _: &u64 = f_left_bytes; } } }
fn segment_SegmentFull_1() where e::segment::SegmentFull: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn segment_SegmentMap_0(value: &e::segment::SegmentMap) { match value { e::segment::SegmentMap { .. } => { } } }
fn segment_SegmentMap_1(a0: bytes::Bytes, a1: std::path::PathBuf, a2: e::id::SegmentId, a3: e::id::Offset, a4: e::segment::SegmentEnd, a5: std::sync::Arc<e::segment::SparseIndex>) { let _: e::segment::SegmentMap = <e::segment::SegmentMap>::new(a0, a1, a2, a3, a4, a5); }
fn segment_SegmentMap_2(a0: &e::segment::SegmentMap) { let _: std::ops::Range<e::id::Offset> = <e::segment::SegmentMap>::offsets(a0); }
fn segment_SegmentMap_3(a0: &e::segment::SegmentMap, a1: e::id::Offset, a2: usize, a3: e::segment::PayloadCheck) { let _: Result<e::segment::SegmentReadAnswer, e::segment::SegmentReadError> = <e::segment::SegmentMap>::read(a0, a1, a2, a3); }
fn segment_SegmentMap_4() where e::segment::SegmentMap: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SegmentRead_0(value: &e::segment::SegmentRead) { match value { e::segment::SegmentRead { from: f_from, cursor: f_cursor, end: f_end, bytes_max: f_bytes_max, markers: f_markers, payloads: f_payloads, sharing: f_sharing } => { let _: &e::id::Offset = f_from; let _: &e::segment::SegmentCursor = f_cursor; let _: &e::segment::SegmentEnd = f_end; let _: &usize = f_bytes_max; let _: &bool = f_markers; let _: &e::segment::PayloadCheck = f_payloads; let _: &e::segment::Sharing = f_sharing; } } }
fn segment_SegmentRead_1() where e::segment::SegmentRead: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SegmentReadAnswer_0(value: &e::segment::SegmentReadAnswer) { match value { e::segment::SegmentReadAnswer { batches: f_batches, next_offset: f_next_offset, cursor: f_cursor } => { let _: &Vec<e::StoredBatch> = f_batches; let _: &e::id::Offset = f_next_offset; let _: &e::segment::SegmentCursor = f_cursor; } } }
fn segment_SegmentReadAnswer_1() where e::segment::SegmentReadAnswer: Clone + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SegmentReadError_0(value: &e::segment::SegmentReadError) { match value {
    e::segment::SegmentReadError::Corrupt { path: f_path, positions: f_positions, offsets: f_offsets } => { let _: &std::path::PathBuf = f_path; let _: &std::ops::Range<e::id::Position> = f_positions; let _: &std::ops::Range<e::id::Offset> = f_offsets; }
    e::segment::SegmentReadError::NewerVersion { path: f_path, position: f_position, source: f_source } => { let _: &std::path::PathBuf = f_path; let _: &e::id::Position = f_position; let _: &e::format::FormatError = f_source; }
    e::segment::SegmentReadError::Disk { 0: f_0 } => { let _: &e::io::disk::DiskError = f_0; }
    e::segment::SegmentReadError::ArenaFull { bytes: f_bytes } => { let _: &usize = f_bytes; }
    _ => {}
} }
fn segment_SegmentReadError_1() where e::offline::OfflineError: From<e::segment::SegmentReadError> {}
fn segment_SegmentReadError_2() where e::segment::SegmentReadError: From<e::io::disk::DiskError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {}

fn segment_SegmentReader_0<D: e::io::disk::Disk>(value: &e::segment::SegmentReader<D>) { match value { e::segment::SegmentReader { .. } => { } } }
fn segment_SegmentReader_1<D: e::io::disk::Disk>(a0: D, a1: <D as e::io::disk::Disk>::File, a2: e::id::SegmentId) { let _: e::segment::SegmentReader<D> = <e::segment::SegmentReader<D>>::new(a0, a1, a2); }
fn segment_SegmentReader_2<D: e::io::disk::Disk>(a0: &e::segment::SegmentReader<D>) { let _: &<D as e::io::disk::Disk>::File = <e::segment::SegmentReader<D>>::file(a0); }
fn segment_SegmentReader_3<D: e::io::disk::Disk>(a0: &e::segment::SegmentReader<D>) { let _: e::id::SegmentId = <e::segment::SegmentReader<D>>::segment(a0); }
async fn segment_SegmentReader_4<D: e::io::disk::Disk>(a0: &e::segment::SegmentReader<D>, a1: e::segment::SegmentRead) { let _: Result<e::segment::SegmentReadAnswer, e::segment::SegmentReadError> = <e::segment::SegmentReader<D>>::read(a0, a1).await; }
fn segment_SegmentReader_5<D: e::io::disk::Disk>(a0: &e::segment::SegmentReader<D>, a1: &e::segment::SegmentRead, a2: &e::io::arena::SharedExtent, a3: e::id::Position) { let _: Option<e::segment::SegmentReadAnswer> = <e::segment::SegmentReader<D>>::read_piece_of(a0, a1, a2, a3); }
async fn segment_SegmentReader_6<D: e::io::disk::Disk>(a0: &e::segment::SegmentReader<D>, a1: e::io::clock::WallTime, a2: e::segment::SegmentCursor, a3: e::segment::SegmentEnd) { let _: Result<Option<e::id::Offset>, e::segment::SegmentReadError> = <e::segment::SegmentReader<D>>::offset_at(a0, a1, a2, a3).await; }

fn segment_SegmentWriter_0(value: &e::segment::SegmentWriter) { match value { e::segment::SegmentWriter { .. } => { } } }
fn segment_SegmentWriter_1(a0: e::format::NextSegment, a1: e::id::Offset, a2: e::format::Chain) { let _: e::segment::SegmentWriter = <e::segment::SegmentWriter>::begin(a0, a1, a2); }
fn segment_SegmentWriter_2(a0: &e::format::ActiveSegment) { let _: e::segment::SegmentWriter = <e::segment::SegmentWriter>::resume(a0); }
fn segment_SegmentWriter_3(a0: &mut e::segment::SegmentWriter, a1: &mut e::io::arena::Extent, a2: usize, a3: e::format::DurableMark) { let _: Result<e::segment::ReservedWrite, e::segment::SegmentFull> = <e::segment::SegmentWriter>::frame(a0, a1, a2, a3); }
fn segment_SegmentWriter_4(a0: &mut e::segment::SegmentWriter, a1: e::id::Offset) { let _: std::ops::Range<e::id::Position> = <e::segment::SegmentWriter>::leave_out(a0, a1); }
fn segment_SegmentWriter_5(a0: &e::segment::SegmentWriter, a1: usize) { let _: bool = <e::segment::SegmentWriter>::fits(a0, a1); }
fn segment_SegmentWriter_6(a0: &e::segment::SegmentWriter) { let _: e::format::SegmentPoint = <e::segment::SegmentWriter>::point(a0); }
fn segment_SegmentWriter_7(a0: &e::segment::SegmentWriter) { let _: e::id::SegmentId = <e::segment::SegmentWriter>::segment(a0); }
fn segment_SegmentWriter_8(a0: &e::segment::SegmentWriter) { let _: e::id::Offset = <e::segment::SegmentWriter>::base_offset(a0); }
fn segment_SegmentWriter_9(a0: &e::segment::SegmentWriter) { let _: u64 = <e::segment::SegmentWriter>::file_bytes(a0); }
fn segment_SegmentWriter_10(a0: &e::segment::SegmentWriter) { let _: e::io::clock::WallTime = <e::segment::SegmentWriter>::first_time(a0); }
fn segment_SegmentWriter_11(a0: &e::segment::SegmentWriter) { let _: e::io::clock::WallTime = <e::segment::SegmentWriter>::last_time(a0); }
fn segment_SegmentWriter_12(a0: &e::segment::SegmentWriter) { let _: &e::segment::SparseIndex = <e::segment::SegmentWriter>::index(a0); }
fn segment_SegmentWriter_13(a0: &e::segment::SegmentWriter) { let _: Option<&e::format::ClosedSegment> = <e::segment::SegmentWriter>::unindexed(a0); }
fn segment_SegmentWriter_14(a0: &mut e::segment::SegmentWriter, a1: &e::segment::SparseIndex) { let _: () = <e::segment::SegmentWriter>::add_index(a0, a1); }
fn segment_SegmentWriter_15(a0: &e::segment::SegmentWriter) { let _: e::format::Footer = <e::segment::SegmentWriter>::footer(a0); }
fn segment_SegmentWriter_16() where e::segment::SegmentWriter: Send + Sync + Unpin + std::fmt::Debug {}

fn segment_Sharing_0(value: &e::segment::Sharing) { match value {
    e::segment::Sharing::Lend {  } => { }
    e::segment::Sharing::Copy {  } => { }
} }
fn segment_Sharing_1() where e::segment::Sharing: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_SparseIndex_0(value: &e::segment::SparseIndex) { match value { e::segment::SparseIndex { .. } => { } } }
fn segment_SparseIndex_1(a0: Vec<e::format::IndexEntry>) { let _: e::segment::SparseIndex = <e::segment::SparseIndex>::from_entries(a0); }
fn segment_SparseIndex_2(a0: &mut e::segment::SparseIndex, a1: e::format::IndexEntry) { let _: () = <e::segment::SparseIndex>::note(a0, a1); }
fn segment_SparseIndex_3(a0: &e::segment::SparseIndex, a1: e::id::Offset) { let _: bool = <e::segment::SparseIndex>::covers(a0, a1); }
fn segment_SparseIndex_4(a0: &e::segment::SparseIndex, a1: e::id::Offset) { let _: Option<e::format::IndexEntry> = <e::segment::SparseIndex>::locate(a0, a1); }
fn segment_SparseIndex_5(a0: &e::segment::SparseIndex, a1: e::io::clock::WallTime) { let _: Option<e::format::IndexEntry> = <e::segment::SparseIndex>::locate_time(a0, a1); }
fn segment_SparseIndex_6(a0: &mut e::segment::SparseIndex, a1: e::id::Position) { let _: () = <e::segment::SparseIndex>::truncate(a0, a1); }
fn segment_SparseIndex_7(a0: &e::segment::SparseIndex) { let _: &[e::format::IndexEntry] = <e::segment::SparseIndex>::entries(a0); }
fn segment_SparseIndex_8() where e::segment::SparseIndex: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_Tail_0(value: &e::segment::Tail) { match value {
    e::segment::Tail::Clean {  } => { }
    e::segment::Tail::Torn { bytes: f_bytes } => { let _: &u64 = f_bytes; }
    e::segment::Tail::CutShort { bytes: f_bytes, durable: f_durable } => { let _: &u64 = f_bytes; let _: &e::id::Offset = f_durable; }
} }
fn segment_Tail_1() where e::segment::Tail: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

async fn segment_close_segment_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: &e::format::Footer, a3: impl std::ops::AsyncFn(&<D as e::io::disk::Disk>::File) -> Result<(), e::io::disk::DiskError>) { let _: Result<(), e::segment::CloseSegmentError> = e::segment::close_segment::<D>(a0, a1, a2, a3).await; }

async fn segment_closing_load_footer_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: &e::format::ClosedSegment) { let _: Result<Option<e::format::Footer>, e::segment::ScanError> = e::segment::closing::load_footer::<D>(a0, a1, a2).await; }

async fn segment_closing_load_index_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: &e::format::ClosedSegment, a3: e::id::Offset) { let _: Result<e::segment::SparseIndex, e::segment::ScanError> = e::segment::closing::load_index::<D>(a0, a1, a2, a3).await; }

async fn segment_closing_rebuild_footer_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: &e::format::ClosedSegment) { let _: Result<(e::format::Footer, e::segment::ScanReport), e::segment::ScanError> = e::segment::closing::rebuild_footer::<D>(a0, a1, a2).await; }

async fn segment_closing_write_footer_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: &e::format::Footer, a3: impl std::ops::AsyncFn(&<D as e::io::disk::Disk>::File) -> Result<(), e::io::disk::DiskError>) { let _: Result<e::id::Position, e::segment::CloseSegmentError> = e::segment::closing::write_footer::<D>(a0, a1, a2, a3).await; }

async fn segment_durable_claim_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: e::id::SegmentId, a3: u64) { let _: Result<e::segment::DurableClaim, e::segment::ScanError> = e::segment::durable_claim::<D>(a0, a1, a2, a3).await; }

fn segment_group_walk_FoundGroup_0(value: &e::segment::group_walk::FoundGroup) { match value { e::segment::group_walk::FoundGroup { header: f_header, header_crc: f_header_crc } => { let _: &e::format::GroupHeader = f_header; let _: &u32 = f_header_crc; } } }
fn segment_group_walk_FoundGroup_1() where e::segment::group_walk::FoundGroup: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {}

fn segment_group_walk_GroupBatches_0<'a>(value: &e::segment::group_walk::GroupBatches<'a>) { match value { e::segment::group_walk::GroupBatches { .. } => { } } }
fn segment_group_walk_GroupBatches_1<'a>(a0: &'a [u8], a1: &e::format::GroupHeader) { let _: e::segment::group_walk::GroupBatches<'a> = <e::segment::group_walk::GroupBatches<'a>>::new(a0, a1); }
fn segment_group_walk_GroupBatches_2<'a>(a0: &e::segment::group_walk::GroupBatches<'a>) { let _: e::id::Offset = <e::segment::group_walk::GroupBatches<'a>>::next_offset(a0); }
fn segment_group_walk_GroupBatches_3<'a>(a0: &e::segment::group_walk::GroupBatches<'a>) { let _: usize = <e::segment::group_walk::GroupBatches<'a>>::next_at(a0); }

fn segment_group_walk_check_group_0(a0: &[u8], a1: &e::segment::group_walk::FoundGroup, a2: impl std::ops::FnMut(&e::format::BatchHeader)) { let _: Result<e::format::Chain, e::format::FormatError> = e::segment::group_walk::check_group(a0, a1, a2); }

fn segment_group_walk_find_group_0(a0: &[u8], a1: e::id::SegmentId, a2: e::id::Position) { let _: Result<e::segment::group_walk::FoundGroup, e::format::FormatError> = e::segment::group_walk::find_group(a0, a1, a2); }

const _: u64 = e::segment::index::INDEX_SPACING_BYTES;

fn segment_is_recycled_name_0(a0: &str) { let _: bool = e::segment::is_recycled_name(a0); }

async fn segment_make_segment_0<D: e::io::disk::Disk>(a0: &D, a1: &std::path::Path, a2: &e::format::SegmentHeader) { let _: Result<<D as e::io::disk::Disk>::File, e::segment::MakeError> = e::segment::make_segment::<D>(a0, a1, a2).await; }

async fn segment_maker_open_segment_0<D: e::io::disk::Disk>(a0: &D, a1: &std::path::Path, a2: e::id::PartitionId, a3: e::id::SegmentId, a4: e::io::disk::OpenMode) { let _: Result<(<D as e::io::disk::Disk>::File, e::format::SegmentHeader), e::segment::OpenSegmentError> = e::segment::maker::open_segment::<D>(a0, a1, a2, a3, a4).await; }

fn segment_maker_recycled_path_0(a0: &std::path::Path, a1: e::id::SegmentId) { let _: std::path::PathBuf = e::segment::maker::recycled_path(a0, a1); }

async fn segment_maker_reuse_segment_0<D: e::io::disk::Disk>(a0: &D, a1: &std::path::Path, a2: &std::path::Path, a3: &e::format::SegmentHeader) { let _: Result<<D as e::io::disk::Disk>::File, e::segment::MakeError> = e::segment::maker::reuse_segment::<D>(a0, a1, a2, a3).await; }

fn segment_maker_segment_id_of_name_0(a0: &str) { let _: Option<e::id::SegmentId> = e::segment::maker::segment_id_of_name(a0); }

fn segment_maker_segment_path_0(a0: &std::path::Path, a1: e::id::SegmentId) { let _: std::path::PathBuf = e::segment::maker::segment_path(a0, a1); }

const _: usize = e::segment::reader::READ_BYTES_MAX;

const _: usize = e::segment::reader::READ_BYTES_MIN;

async fn segment_scan_scan_segment_0<D: e::io::disk::Disk>(a0: &D, a1: &<D as e::io::disk::Disk>::File, a2: e::segment::ScanRange, a3: impl std::ops::FnMut(&e::format::BatchHeader)) { let _: Result<e::segment::ScanReport, e::segment::ScanError> = e::segment::scan::scan_segment::<D>(a0, a1, a2, a3).await; }
}
