//! What can be asked of a shard, each request with the place its answer goes to.

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::format::Member;
use crate::id::{Epoch, JournalId, Offset, PartitionId};
use crate::io::clock::WallTime;
use crate::io::runtime::LocalFuture;
use crate::partition::{
    AppendBatch, AppendError, AppendOptions, AppendReply, ChangeError, Grant, GrantError,
    GrantOutcome, HeldTerm, MapSource, PartitionSettings, PartitionSpec, PromiseError,
    PromiseRequest, Promised, Read, ReadError, ReserveReply, SelfElectError, UncheckedAnswer,
};
use crate::replica::CopyStatus;
use crate::replica::message::Message;
use crate::replica::outbox::Outbox;
use crate::segment::PayloadCheck;

use super::record::PartitionRecord;
use super::report::CreateError;

/// Where one answer goes.
pub(crate) type Reply<T, E> = oneshot::Sender<Result<T, E>>;

/// The number of a partition on its shard, never reused while the engine is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Slot(pub(crate) usize);

/// A change of a partition other than an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Drop the prefix below the offset.
    Trim(Offset),
    /// Drop the suffix from the offset on.
    Truncate(Offset),
    /// Close the active segment.
    Roll,
    /// Let expired segments go.
    ApplyRetention,
    /// Take other settings from here on.
    Alter(PartitionSettings),
    /// Drain and mark clean; the partition takes nothing more.
    Close,
}

/// Makes a task on the shard's thread, from the shard's `Environment` as [`Any`].
pub(crate) type Task = Box<dyn FnOnce(&dyn Any) -> LocalFuture<()> + Send>;

/// Called on the shard's thread with a partition that was created or reopened, or with the reason
/// why not.
pub(crate) type OnOpened = Box<dyn FnOnce(Result<Arc<PartitionRecord>, CreateError>) + Send>;

/// Called on the shard's thread once a partition is deleted. Returns whether its stream id is
/// unused from now on.
pub(crate) type OnDeleted = Box<dyn FnOnce() -> bool + Send>;

/// The answer to a request for a promise.
#[derive(Debug)]
pub(crate) struct PromiseAnswer {
    pub(crate) promised: Result<Promised, PromiseError>,
    /// The partition, if it is here now.
    pub(crate) record: Option<Arc<PartitionRecord>>,
}

impl PromiseAnswer {
    pub(crate) fn refused(error: PromiseError) -> PromiseAnswer {
        PromiseAnswer { promised: Err(error), record: None }
    }
}

/// One request to a shard.
pub(crate) enum Request {
    Append {
        slot: Slot,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    },
    Reserve {
        slot: Slot,
        payload_bytes: usize,
        reply: ReserveReply,
    },
    Read {
        slot: Slot,
        read: Read,
        payloads: PayloadCheck,
        reply: Reply<UncheckedAnswer, ReadError>,
    },
    Map {
        slot: Slot,
        offset: Offset,
        reply: Reply<Option<MapSource>, ReadError>,
    },
    OffsetAt {
        slot: Slot,
        time: WallTime,
        reply: Reply<Offset, ReadError>,
    },
    Change {
        slot: Slot,
        change: Change,
        reply: Reply<Offset, ChangeError>,
    },
    Create {
        spec: Box<PartitionSpec>,
        done: OnOpened,
    },
    Reopen {
        id: PartitionId,
        done: OnOpened,
    },
    Delete {
        id: PartitionId,
        forget: OnDeleted,
        reply: Reply<(), ChangeError>,
    },
    Grant {
        slot: Slot,
        grant: Box<Grant>,
        reply: Reply<GrantOutcome, GrantError>,
    },
    /// The answers come in the order of the requests.
    Promise {
        requests: Vec<PromiseRequest>,
        reply: oneshot::Sender<Vec<PromiseAnswer>>,
    },
    /// Answers with the partition, which may have had to be made for its promise.
    RemoveCopy {
        request: Box<PromiseRequest>,
        reply: Reply<Arc<PartitionRecord>, PromiseError>,
    },
    /// The answers come in the order of the partitions.
    Terms {
        partitions: Vec<PartitionId>,
        reply: oneshot::Sender<Vec<Option<HeldTerm>>>,
    },
    Learners {
        slot: Slot,
        epoch: Epoch,
        learners: Vec<Member>,
        reply: Reply<Vec<CopyStatus>, GrantError>,
    },
    SelfElect {
        slot: Slot,
        reply: Reply<GrantOutcome, SelfElectError>,
    },
    /// What another replica says. Answers go to the outbox.
    Replicate {
        messages: Vec<Message>,
        outbox: Arc<Outbox>,
    },
    Revoke {
        slot: Slot,
        epoch: Epoch,
        reply: Reply<Offset, GrantError>,
    },
    Spawn(Task),
    /// No partition needs the journals and shared promises of earlier runs any more. Damaged journals are kept aside.
    RetireJournals {
        damaged: Vec<JournalId>,
        whole: Vec<JournalId>,
        ledgers: Vec<PathBuf>,
    },
}

impl Request {
    /// Answers a request that will not be looked at because the shard is closed.
    pub(crate) fn refuse_closed(self) {
        // A receiver that is gone wanted no answer.
        match self {
            Request::Append { reply, .. } => reply.send(Err(AppendError::Closed)),
            Request::Reserve { reply, .. } => reply.send(Err(AppendError::Closed)),
            Request::Read { reply, .. } => drop(reply.send(Err(ReadError::Closed))),
            Request::Map { reply, .. } => drop(reply.send(Err(ReadError::Closed))),
            Request::OffsetAt { reply, .. } => drop(reply.send(Err(ReadError::Closed))),
            Request::Change { reply, .. } => drop(reply.send(Err(ChangeError::Closed))),
            Request::Create { done, .. } | Request::Reopen { done, .. } => {
                done(Err(CreateError::Closed))
            }
            Request::Delete { reply, .. } => drop(reply.send(Err(ChangeError::Closed))),
            Request::Grant { reply, .. } => drop(reply.send(Err(GrantError::Closed))),
            Request::Revoke { reply, .. } => drop(reply.send(Err(GrantError::Closed))),
            Request::Promise { requests, reply } => {
                let closed = requests.iter().map(|_| PromiseAnswer::refused(PromiseError::Closed));
                drop(reply.send(closed.collect()));
            }
            Request::RemoveCopy { reply, .. } => drop(reply.send(Err(PromiseError::Closed))),
            Request::Terms { partitions, reply } => {
                drop(reply.send(vec![None; partitions.len()]));
            }
            Request::Learners { reply, .. } => drop(reply.send(Err(GrantError::Closed))),
            Request::SelfElect { reply, .. } => drop(reply.send(Err(SelfElectError::Closed))),
            // The connection ends with the engine.
            Request::Replicate { outbox, .. } => outbox.close(),
            // The next open finds the journals again.
            Request::Spawn(_) | Request::RetireJournals { .. } => {}
        }
    }
}

impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Request::Append { .. } => "Append",
            Request::Reserve { .. } => "Reserve",
            Request::Read { .. } => "Read",
            Request::Map { .. } => "Map",
            Request::OffsetAt { .. } => "OffsetAt",
            Request::Change { .. } => "Change",
            Request::Create { .. } => "Create",
            Request::Reopen { .. } => "Reopen",
            Request::Delete { .. } => "Delete",
            Request::Grant { .. } => "Grant",
            Request::Revoke { .. } => "Revoke",
            Request::Promise { .. } => "Promise",
            Request::RemoveCopy { .. } => "RemoveCopy",
            Request::Terms { .. } => "Terms",
            Request::Replicate { .. } => "Replicate",
            Request::SelfElect { .. } => "SelfElect",
            Request::Learners { .. } => "Learners",
            Request::Spawn(_) => "Spawn",
            Request::RetireJournals { .. } => "RetireJournals",
        })
    }
}
