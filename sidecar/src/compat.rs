//! The released paths of items that the inner crates define. The tools and tests use them too.
//!
//! Each name is listed, because re-exporting a module would publish its internals for good.

pub mod role {
    pub use palisade_sidecar_metadata::status::{
        Answer, Confirmed, DataLoad, Finding, Job, Load, Majority, Membership, MetadataLoad,
        NodeLoad, NotLeading, PolicyShape, QuorumStatus, STRAIN_PERCENT, VoterChange, VoterHint,
        VoterRequest, VoterStatus,
    };
    pub use palisade_sidecar_metadata::timings::Timings;
    pub use palisade_sidecar_metadata::wire::hello::SESSION_MAGIC;
    pub use palisade_sidecar_voter::member::{
        DRILL_MAX, MetadataRole, ReplicaState, ReplicaStatus, SessionConnection, StartError,
        VoterConfig, VoterOptions,
    };
}

pub mod session {
    pub use palisade_sidecar_voter::controller::{
        DRIFT_PER_MILLE, Decision, Decisions, Elector, ElectorRules, EpochEvent,
        EpochEvent as News, GrantSet, HANDED_OVER_MAX, LeaseRules, LeaseTable, NotRenewed, Promise,
        Reading, ReportedTerm, ReportedTerm as ToldTerm, ReportedTerms, ReportedTerms as Told, Run,
    };
    pub use palisade_sidecar_voter::session::{
        LANES_MAX, NodeHealth, SessionObserver, SessionServer, SessionStatus,
    };
}

pub mod state {
    pub use palisade_sidecar_metadata::state::{
        Adopted, AlterStream, Command, ConfigEntry, Configuration, CopiesTold, CreateStream,
        Creation, DecodeError, Deposed, Descriptor, DirectoryCommand, DirectoryHistory, Done, Duty,
        ElectOwner, Election, Epoch, FIRST_EVIDENCE, FailedCopies, FailedCopy, GROUPS_SUFFIX,
        GrantView, GrowStream, HISTORY_MAX, KAFKA_GROUPS_STREAM, Kept, KeptBecause,
        LABEL_BYTES_MAX, LabelChange, LogPoint, Moved, NODES_MAX, Node, NodeId, OPERATIONS_MAX,
        Operation, OperationId, Outcome, PARTITIONS_MAX, Partition, PartitionId, Policy, Progress,
        Proposal, QueueConfig, REPLICAS_MAX, Reason, RecordOwner, Recovery, Refusal, RegisterNode,
        ReplicaFault as CopyFault, ReplicaSet, SETTINGS, STATE_VERSION, STREAM_PARTITIONS_MAX,
        STREAMS_MAX, Setting, Stage, Stamp, StorageId, Stream, StreamKind, StreamSettings,
        TOMBSTONES_MAX, UserCommand, VOTERS_MAX, View, Won, Work,
    };
}

pub mod wire {
    pub use palisade_sidecar_metadata::wire::{WIRE_VERSION, WireError, decode, encode};

    pub mod data {
        pub use palisade_sidecar_metadata::wire::data::{
            AppendRequest, Appended, BatchHead, DataError, Durability, HEAD_BYTES_MAX, Producer,
            ReadAnswer, ReadRequest, Request, Response, Watermarks, head, split,
        };
    }

    pub mod frame {
        pub use palisade_sidecar_metadata::wire::frame::{
            DATA_FRAME_BYTES_MAX, HELLO_BYTES_MAX, MESSAGE_BYTES_MAX, RENEWAL_BYTES_MAX,
            read_frame, receive, send, within, write_frame,
        };
    }

    pub mod hello {
        pub use palisade_sidecar_metadata::wire::hello::{
            Hello, HelloAnswer, HelloRefusal, Lane, NAME_BYTES_MAX, Welcome,
        };
    }

    pub mod port {
        pub use palisade_sidecar_metadata::wire::port::Port;
    }

    pub mod records {
        pub use palisade_sidecar_metadata::wire::records::{
            PAYLOAD_BYTES_MAX, RECORDS_PER_BATCH_MAX, ReceivedBatch, RecordBatch,
            RecordBatchBuilder,
        };
    }

    pub mod session {
        pub use palisade_sidecar_metadata::wire::session::{
            CopiesReport, FailedCopy, FromNode, FromVoter, GRANTS_PER_PUSH_MAX, GrantChange,
            GrantFrame, GrantReport, GrantReportOutcome, Leader, LogPlace, Lookup, LookupAnswer,
            MetadataPoint, NotLeading, PartitionKey, PartitionOwner, Peer, Policy, PromiseOutcome,
            PromiseReport, Push, Registered, Registration, RegistrationRefusal, Renewal,
            RenewalAnswer, RenewalOutcome, Replica, Retention, Revocation, SealSet, ShardProgress,
            StreamOwners, TermFrame, TermReport,
        };
    }
}
