//! The released paths that are not part of the documented API. Each name is listed, so that the
//! inner crates can make items public to each other without releasing them.
#![allow(missing_docs, reason = "these modules are hidden")]

pub mod engine {
    pub use crate::handles::{
        ARENA_BYTES_MIN, Append, Appender, CloseError, CloseReport, Coordinator, CreateError,
        Engine, EngineBuilder, EngineConfig, EngineMetrics, Gate, GateEvents, GateStatus, IoChoice,
        Lease, ListenError, LockedFile, MappedSegment, OpenError, OpenReport, OwnershipEvent,
        OwnershipEvents, PackMetrics, Partition, PartitionOpened, PartitionStatus, Reader,
        RecordStream, ReplicaPort, Reservation, RetentionGate, SHARDS_MAX, ShardIndex,
        ShardMetrics, SpawnError, shard_of,
    };
    pub use palisade_engine_store::{JournalFault, JournalFaultKind};
}

pub mod format {
    pub use palisade_engine_format::{
        ActiveSegment, BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchError, BatchHeader, BatchKind,
        BatchStamp, BelievedCheckpoint, Chain, Checkpoint, ClosedSegment, Compression, CopyList,
        Descriptor, DirectoryMode, DurableMark, Encoding, EpochStart, FIRST_FRAME_POSITION,
        FIRST_GROUP_POSITION, FRAME_BYTES_MAX, FRAME_ENTRY_BYTES, FRAME_HEADER_BYTES, Footer,
        FormatError, FrameEntry, FrameHeader, FrameSequence, FullRecords, GENERATION_UNKNOWN,
        GROUP_BYTES_MAX, GROUP_HEADER_BYTES, GroupHeader, HEADERS_BYTES_MAX, Headers,
        INDEX_ENTRIES_MAX, Identity, IndexEntry, JournalHeader, JournalMark, KEY_BYTES_MAX,
        LedgerEntry, LostEnd, Member, NextSegment, PayloadRecords, PlacedSlot, Policy, Producer,
        ProducerEntry, QuarantinedRange, RECORDS_PER_BATCH_MAX, REPLICAS_MAX, Record, RecordBatch,
        RecordBatchBuilder, RecordLayout, Records, ReplicaSet, SLOT_BYTES_MIN, SegmentHeader,
        SegmentPoint, SegmentState, SlotWrite, SlotsError, StoredBatch, StoredRecord,
        StoredSettings, Structure, SuspectFlags as Doubt, believe_slots, decode_copy_list,
        decode_ledger, encode_copy_list, encode_ledger, place_checkpoint,
    };
    pub mod batch {
        pub use palisade_engine_format::batch::{
            BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp, Producer,
        };
    }
    pub mod checkpoint {
        pub use palisade_engine_format::checkpoint::{
            ActiveSegment, CHECKPOINT_BYTES_MAX, Checkpoint, ClosedSegment, EpochStart, LostEnd,
            NextSegment, ProducerEntry, QuarantinedRange, SegmentPoint, SegmentState,
            StoredSettings, SuspectFlags as Doubt,
        };
    }
    pub mod checkpoint_slots {
        pub use palisade_engine_format::checkpoint_slots::{
            BelievedCheckpoint, PlacedSlot, SLOT_BYTES_MIN, SlotWrite, SlotsError, believe_slots,
            place_checkpoint,
        };
    }
    pub mod copy_list {
        pub use palisade_engine_format::copy_list::{
            CopyList, GENERATION_UNKNOWN, decode_copy_list, encode_copy_list,
        };
    }
    pub mod descriptor {
        pub use palisade_engine_format::descriptor::{
            Descriptor, Member, Policy, REPLICAS_MAX, ReplicaSet, SEAL_SETS_MAX,
        };
    }
    pub mod error {
        pub use palisade_engine_format::error::{FormatError, Structure};
    }
    pub mod footer {
        pub use palisade_engine_format::footer::{Footer, INDEX_ENTRIES_MAX, IndexEntry};
    }
    pub mod group {
        pub use palisade_engine_format::group::{
            Chain, DurableMark, GROUP_BYTES_MAX, GROUP_HEADER_BYTES, GroupHeader,
        };
    }
    pub mod identity {
        pub use palisade_engine_format::identity::{DirectoryMode, Identity};
    }
    pub mod journal {
        pub use palisade_engine_format::journal::{
            FIRST_FRAME_POSITION, FRAME_BYTES_MAX, FRAME_ENTRY_BYTES, FRAME_HEADER_BYTES,
            FrameEntry, FrameHeader, FrameSequence, JournalHeader, JournalMark,
        };
    }
    pub mod ledger {
        pub use palisade_engine_format::ledger::{LedgerEntry, decode_ledger, encode_ledger};
    }
    pub mod record_batch {
        pub use palisade_engine_format::record_batch::{
            BatchError, RECORD_PREFIX_BYTES, RECORDS_PER_BATCH_MAX, RecordBatch, RecordBatchBuilder,
        };
    }
    pub mod segment_header {
        pub use palisade_engine_format::segment_header::{FIRST_GROUP_POSITION, SegmentHeader};
    }
    pub mod stored_batch {
        pub use palisade_engine_format::stored_batch::{FullRecords, Records, StoredBatch};
    }
}

pub mod segment {
    pub use palisade_engine_store::{
        CloseSegmentError, CorruptRange, DurableClaim, MakeError, OpenSegmentError, PayloadCheck,
        ReservedWrite, ScanError, ScanRange, ScanReport, SegmentCursor, SegmentEnd, SegmentFull,
        SegmentMap, SegmentRead, SegmentReadAnswer, SegmentReadError, SegmentReader, SegmentWriter,
        Sharing, SparseIndex, Tail, close_segment, durable_claim, is_recycled_name, load_footer,
        load_index, make_segment, open_segment, rebuild_footer, recycled_path, reuse_segment,
        scan_segment, segment_id_of_name, segment_path, write_footer,
    };
    pub mod closing {
        pub use palisade_engine_store::{
            CloseSegmentError, close_segment, load_footer, load_index, rebuild_footer, write_footer,
        };
    }
    pub mod file {
        pub use palisade_engine_store::{
            MakeError, OpenSegmentError, is_recycled_name, make_segment, open_segment,
            recycled_path, reuse_segment, segment_id_of_name, segment_path,
        };
    }
    pub mod group_check {
        pub use palisade_engine_store::{FoundGroup, GroupBatches, check_group, find_group};
    }
    pub mod group_walk {
        pub use palisade_engine_store::{FoundGroup, GroupBatches, check_group, find_group};
    }
    pub mod index {
        pub use palisade_engine_store::{INDEX_SPACING_BYTES, SparseIndex};
    }
    pub mod maker {
        pub use palisade_engine_store::{
            MakeError, OpenSegmentError, is_recycled_name, make_segment, open_segment,
            recycled_path, reuse_segment, segment_id_of_name, segment_path,
        };
    }
    pub mod mapped {
        pub use palisade_engine_store::SegmentMap;
    }
    pub mod reader {
        pub use palisade_engine_store::{
            PayloadCheck, READ_BYTES_MAX, READ_BYTES_MIN, SegmentCursor, SegmentEnd, SegmentRead,
            SegmentReadAnswer, SegmentReadError, SegmentReader, Sharing,
        };
    }
    pub mod scan {
        pub use palisade_engine_store::{
            CorruptRange, ScanError, ScanRange, ScanReport, Tail, scan_segment,
        };
    }
    pub mod survey {
        pub use palisade_engine_store::{DurableClaim, durable_claim};
    }
    pub mod writer {
        pub use palisade_engine_store::{ReservedWrite, SegmentFull, SegmentWriter};
    }
}

pub(crate) mod partition {
    pub use crate::status::ReplicaFault as CopyFault;
    pub use palisade_engine_format::Watermarks;
    pub use palisade_engine_protocol::{
        AppendOptions, Durability, LeaseState, LeaseTerm, PushPoint, ReplicaLag, Sequences,
    };
    pub use palisade_engine_store::{
        ChangeError, LostRecords, PartitionSettings, PartitionSpec, ReadError, Recovery,
        RetentionLimits, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, SetAside, SetAsideReason, Setting,
        ShardLimits,
    };
    pub mod admission_clock {
        pub use crate::partition::gate::admission_clock::AdmissionClock;
    }
    pub mod authority {
        pub use palisade_engine_protocol::{GateError as Shut, LeaseRule, Ownership, Standing};
    }
    pub mod epoch_history {
        pub use palisade_engine_format::epoch_history::EpochHistory;
    }
    pub mod group_commit {
        pub use palisade_engine_store::{
            GROUP_BYTES_TARGET, GROUPS_IN_FLIGHT_MAX, GatheredBytes, GroupDecision, GroupToWrite,
            GroupsInFlight, UNDURABLE_SYNCS_MAX, UNSYNCED_ARENA_SHARE, UNSYNCED_BYTES_MAX,
            Unsynced, decide, is_sync_due, write_mode,
        };
    }
    pub mod in_flight {
        pub use palisade_engine_store::{GroupNumber, InFlight};
    }
    pub mod judging {
        pub use palisade_engine_protocol::{Judgement, Points};
    }
    pub mod lease {
        pub use palisade_engine_protocol::{CLOCKS_PARTED_MAX, LeaseState, LeaseTerm, SharedLease};
    }
    pub mod producers {
        pub use palisade_engine_format::producers::{BATCHES_KEPT, Producers, Verdict};
    }
    pub mod promise {
        pub use palisade_engine_protocol::{PromiseVerdict, judge_promise, judge_take_up};
    }
    pub mod push_order {
        pub use palisade_engine_protocol::{PushOrder, PushPoint};
    }
    pub mod retention {
        pub use palisade_engine_store::{
            RetentionLimits, SegmentSpan, must_roll_for_age, retained_start,
        };
    }
    pub mod scan_rule {
        pub use palisade_engine_store::{
            PIECE_BYTES, PIECE_BYTES_BESIDE_APPENDS, SCANS_MAX, ScanWindow, next_piece,
        };
    }
    pub mod watermarks {
        pub use palisade_engine_format::Watermarks;
        pub use palisade_engine_format::watermarks::SharedWatermarks;
    }
    pub mod way {
        pub use palisade_engine_store::{
            DIRECT_BYTES_MIN, Route as Way, RouteInputs as Situation, choose,
        };
    }
}

pub(crate) mod replica {
    pub use palisade_engine_format::LogPoint;
    pub use palisade_engine_protocol::{CopyStatus, is_hello};
    pub mod rules {
        pub use palisade_engine_format::rules::{Rule, Rules, StorageRule};
    }
    pub mod seal {
        pub use palisade_engine_protocol::seal::{Answer, decide, seal_quorum};
    }
}

pub(crate) mod io {
    pub mod blocking {
        pub use palisade_engine_io::blocking::{
            BlockingDisk, BlockingFile, BlockingRuntime, TokioConnection, TokioListener,
            TokioTransport,
        };
    }
    pub mod conformance {
        pub use palisade_engine_io::conformance::{check_disk, check_runtime, check_transport};
    }
    pub mod environment {
        pub use palisade_engine_io::environment::{
            Environment, ShardMain, StartError, ThreadOptions,
        };
    }
    pub mod probe {
        pub use palisade_engine_io::probe::{Finding, StorageFinding, probe, probe_storage};
    }
    pub mod ring {
        pub use palisade_engine_io::ring::{
            RingConnection, RingDisk, RingFile, RingListener, RingRuntime, RingTransport,
        };
    }
    pub mod simulated {
        pub use palisade_engine_io::simulated::{
            Fault, FaultKind, PowerLoss, SimulatedClock, SimulatedClockKind, SimulatedConnection,
            SimulatedDisk, SimulatedFile, SimulatedListener, SimulatedMachine, SimulatedNetwork,
            SimulatedRuntime, SimulatedStorage, SimulatedTransport, TaskGroup, environment,
        };
        pub mod clock {
            pub use palisade_engine_io::simulated::clock::{SimulatedClock, SimulatedClockKind};
        }
        pub mod disk {
            pub use palisade_engine_io::simulated::disk::{SimulatedDisk, SimulatedFile};
        }
        pub mod faults {
            pub use palisade_engine_io::simulated::faults::{Fault, FaultKind};
        }
        pub mod machine {
            pub use palisade_engine_io::simulated::machine::{SimulatedMachine, environment};
        }
        pub mod network {
            pub use palisade_engine_io::simulated::network::SimulatedNetwork;
        }
        pub mod runtime {
            pub use palisade_engine_io::simulated::runtime::{SimulatedRuntime, TaskGroup};
        }
        pub mod storage {
            pub use palisade_engine_io::simulated::storage::SimulatedStorage;
        }
        pub mod transport {
            pub use palisade_engine_io::simulated::transport::{
                SimulatedConnection, SimulatedListener, SimulatedTransport,
            };
        }
    }
}
