//! The data port's calls on transactions, and their results.

#![expect(missing_docs, reason = "internal to the sidecar")]

use palisade_engine::Partition;
use palisade_engine::id::PartitionId;
use palisade_engine::transactions::coordinator::Joining;
use palisade_engine::transactions::{Decision, Phase, Session, TransactionId, TransactionStatus};
use serde::{Deserialize, Serialize};

use super::consumers::GroupCall;
use super::data::AppendRequest;
use super::reads::Origin;
use crate::millis::millis;

/// The most transactions in one response.
pub const LISTED_MAX: usize = 256;
/// The most streams that the summary of a transaction names.
const NAMED_STREAMS_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionRequest {
    /// Has the voters create the stream of the coordinators. Any node serves this.
    CreateCoordinators,
    Coordinator(PartitionId, CoordinatorCall),
    /// The owner first has the coordinator add the partition to the claim's transaction.
    Append {
        claim: Claim,
        request: AppendRequest,
    },
    Participant(PartitionId, ParticipantCall),
}

/// A call to the owner of a partition of the coordinators' stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CoordinatorCall {
    Start {
        name: String,
        timeout_ms: u64,
    },
    /// Only nodes send this, after they have taken a ticket.
    Join {
        claim: Claim,
        participants: Vec<JoinedPartition>,
    },
    End {
        claim: Claim,
        commits: bool,
    },
    /// Lists the unfinished transactions whose ids come after this one.
    List {
        after: String,
    },
    /// Aborts this transaction of the id, unless it is decided.
    Abort {
        name: String,
        transaction: (u64, u32),
    },
    /// Hands the id over to a user.
    Assign {
        name: String,
        user: String,
    },
}

/// A call to the owner of a partition that takes part in transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParticipantCall {
    /// Stores positions, which wait for the claim's transaction.
    Store {
        claim: Claim,
        origin: Origin,
        call: GroupCall,
    },
    /// Asks for the partitions in which a position of the group waits.
    Pending {
        group: String,
    },
    /// Asks for the transactions that hold back the readers of a log.
    Open,
    End {
        transaction: (u64, u32),
        commits: bool,
    },
}

/// Says which transaction a request belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The transactional id.
    pub name: String,
    /// The user that a node or a broker acts for. It is ignored unless the sender may administer.
    pub user: Option<String>,
    pub producer: u64,
    pub epoch: u16,
    pub joining: WireJoining,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WireJoining {
    Verify,
    Extend,
    Begin,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinedPartition {
    pub key: PartitionId,
    pub stream: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionResponse {
    Done,
    Started {
        producer: u64,
        epoch: u16,
    },
    Joined {
        number: u32,
    },
    Ended(Ended),
    Listed(Vec<TransactionSummary>),
    Pending(Vec<u32>),
    /// The producer id, the number and the first offset of each transaction.
    Open(Vec<(u64, u32, u64)>),
    /// Answers [`CoordinatorCall::Abort`].
    Fate(Fate),
}

/// What has become of a transaction that an operator wanted to abort.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    /// `unfinished` says why some participant has not learned that yet.
    Aborted {
        unfinished: Option<String>,
    },
    Committed,
    /// It has ended, and the coordinator no longer knows how.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// The decision that holds, which an earlier request may have made.
    pub has_committed: bool,
    /// The producer id and the epoch for the next transaction.
    pub next: (u64, u16),
    /// Why some participant has not learned the decision yet.
    pub unfinished: Option<String>,
}

/// A transaction that has not ended everywhere. It is sent as it is, so a new field needs a new
/// wire version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TransactionSummary {
    /// The transactional id.
    pub id: String,
    /// The user that the id belongs to, or empty.
    pub user: String,
    /// The producer id of its batches.
    pub producer: u64,
    /// Its number among the transactions of that producer id.
    pub number: u32,
    /// Whether it is open, or which decision is on its way to the participants.
    pub state: TransactionState,
    /// When it began, in microseconds since the Unix epoch.
    pub began_us: u64,
    /// How long it may stay open.
    pub timeout_ms: u64,
    /// The number of partitions in it, including those that store positions.
    pub partitions: u64,
    /// The first 16 streams of those partitions.
    pub streams: Vec<String>,
}

/// How far an unfinished transaction has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TransactionState {
    /// It is undecided.
    Open,
    /// It has committed, but some partition has not learned that.
    Committing,
    /// It was aborted, but some partition has not learned that.
    Aborting,
}

impl Claim {
    pub fn new(name: String, user: Option<String>, session: Session, joining: Joining) -> Claim {
        let joining = match joining {
            Joining::Verify => WireJoining::Verify,
            Joining::Extend => WireJoining::Extend,
            Joining::Begin => WireJoining::Begin,
        };
        Claim { name, user, producer: session.producer, epoch: session.epoch, joining }
    }

    pub fn session(&self) -> Session {
        Session::new(self.producer, self.epoch)
    }

    pub fn joining(&self) -> Joining {
        match self.joining {
            WireJoining::Verify => Joining::Verify,
            WireJoining::Extend => Joining::Extend,
            WireJoining::Begin => Joining::Begin,
        }
    }
}

impl JoinedPartition {
    pub fn of(partition: &Partition) -> JoinedPartition {
        JoinedPartition { key: partition.id(), stream: partition.name().stream.to_string() }
    }
}

impl ParticipantCall {
    pub fn end(id: TransactionId, decision: Decision) -> ParticipantCall {
        let commits = decision == Decision::Commit;
        ParticipantCall::End { transaction: (id.producer, id.number), commits }
    }
}

pub fn decision_of(commits: bool) -> Decision {
    if commits { Decision::Commit } else { Decision::Abort }
}

impl TransactionSummary {
    #[doc(hidden)]
    pub fn of(status: TransactionStatus) -> TransactionSummary {
        let streams = status.participants.chunk_by(|one, next| one.stream == next.stream);
        let streams = streams.take(NAMED_STREAMS_MAX).map(|all| all[0].stream.to_string());
        TransactionSummary {
            streams: streams.collect(),
            id: status.name,
            user: status.user,
            producer: status.transaction.producer,
            number: status.transaction.number,
            state: match status.phase {
                Phase::Ending(Decision::Commit) => TransactionState::Committing,
                Phase::Ending(Decision::Abort) => TransactionState::Aborting,
                _ => TransactionState::Open,
            },
            began_us: status.since.0,
            timeout_ms: millis(status.timeout),
            partitions: status.participants.len() as u64,
        }
    }
}
