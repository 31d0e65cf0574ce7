//! The requests that a shard handles, each with its reply channel.

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

use palisade_engine_format::Member;
use palisade_engine_format::id::{Epoch, JournalId, Offset, PartitionId};
use palisade_engine_format::usage::Purpose;
use palisade_engine_io::runtime::LocalFuture;
use palisade_engine_protocol::{AppendTerms, CopyStatus, Message};
use palisade_engine_store::{
    AppendBatch, ChangeError, CompactionError, PartitionSettings, PartitionSpec, ReadError, Setting,
};
use tokio::sync::oneshot;

use super::feed_link::FeedLink;
use super::query::Query;
use super::record::{PartitionRecord, Slot};
use super::report::CreateError;
use crate::partition::{
    AppendError, AppendReply, Grant, GrantError, GrantOutcome, HeldTerm, PromiseError,
    PromiseRequest, Promised, Read, ReadMode, ReserveReply, SelfElectError, UncheckedAnswer,
};
use crate::replica::outbox::Outbox;

/// The reply channel of one request.
pub(crate) type Reply<T, E> = oneshot::Sender<Result<T, E>>;

/// A change to a partition other than an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Drop the prefix below the offset.
    Trim(Offset),
    /// Drop the suffix from the offset on.
    Truncate(Offset),
    /// Close the active segment.
    Roll,
    /// Delete the expired segments.
    ApplyRetention,
    /// Replace the settings.
    Alter(PartitionSettings),
    /// Change one setting.
    Set(Setting),
    /// Continue an empty log at the offset.
    StartAt(Offset),
    /// Reserve the log for state that was found up to the offset.
    Claim(Purpose, Offset),
    /// Take the usage from the last batch.
    Examine,
    /// Drain the partition, mark it clean and reject further requests.
    Close,
}

impl Change {
    /// Returns whether the change would delete records now or later.
    pub(super) fn deletes_records(self) -> bool {
        match self {
            Change::Trim(_) | Change::Truncate(_) | Change::StartAt(_) => true,
            Change::Alter(settings) => settings.retention.is_limited(),
            Change::Set(Setting::Compaction(compaction)) => compaction.is_some(),
            Change::Set(setting) => {
                PartitionSettings::default().with(setting).retention.is_limited()
            }
            Change::Roll
            | Change::ApplyRetention
            | Change::Claim(..)
            | Change::Examine
            | Change::Close => false,
        }
    }
}

/// What the handle that asks for a change may do.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    /// The only epoch in which the change may take effect, or `Epoch::NONE` for any.
    pub(crate) epoch: Epoch,
    /// Whether it is the task that keeps the partition's state.
    pub(crate) is_state: bool,
}

/// Builds a task on the shard's thread, given the shard's `Environment` as [`Any`].
pub(crate) type Task = Box<dyn FnOnce(&dyn Any) -> LocalFuture<()> + Send>;

/// Called on the shard's thread with the result of creating or reopening a partition.
pub(crate) type OnOpened = Box<dyn FnOnce(Result<Arc<PartitionRecord>, CreateError>) + Send>;

/// Called on the shard's thread once a partition is deleted. Returns whether its stream id is
/// unused from now on.
pub(crate) type OnDeleted = Box<dyn FnOnce() -> bool + Send>;

/// The result of one promise request.
#[derive(Debug)]
pub(crate) struct PromiseAnswer {
    pub(crate) promised: Result<Promised, PromiseError>,
    /// The partition, if it now exists on this shard.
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
        terms: AppendTerms,
        reply: AppendReply,
    },
    /// Several of `Append`, which take one place in the mailbox.
    Appends(Vec<Request>),
    Sync {
        slot: Slot,
        /// The only epoch in which the call may take effect, or `Epoch::NONE` for any.
        epoch: Epoch,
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
        mode: ReadMode,
        reply: Reply<UncheckedAnswer, ReadError>,
    },
    Query {
        slot: Slot,
        query: Query,
    },
    Change {
        slot: Slot,
        change: Change,
        caller: Caller,
        reply: Reply<Offset, ChangeError>,
    },
    Compact {
        slot: Slot,
        caller: Caller,
        reply: Reply<Offset, CompactionError>,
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
    /// The results are in request order.
    Promise {
        requests: Vec<PromiseRequest>,
        reply: oneshot::Sender<Vec<PromiseAnswer>>,
    },
    /// Replies with the partition, which may have been created to hold the promise.
    RemoveReplica {
        request: Box<PromiseRequest>,
        reply: Reply<Arc<PartitionRecord>, PromiseError>,
    },
    /// The results are in the order of the partitions.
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
    /// Messages from another replica. Replies go to the outbox.
    Replicate {
        messages: Vec<Message>,
        outbox: Arc<Outbox>,
    },
    Revoke {
        slot: Slot,
        epoch: Epoch,
        reply: Reply<Offset, GrantError>,
    },
    Subscribe(FeedLink),
    Spawn(Task),
    /// Deletes the journals of earlier incarnations and the imported files, which no partition
    /// needs any more. Damaged journals are moved to `set-aside/`.
    RemoveOldJournals {
        damaged: Vec<JournalId>,
        whole: Vec<JournalId>,
        imported: Vec<PathBuf>,
    },
    /// Removes the directories and table entries of streams that have no partition left.
    ForgetStreams(std::collections::BTreeSet<palisade_engine_format::id::StreamId>),
}

impl Request {
    /// Fails an `Append`, or each of `Appends`.
    pub(crate) fn refuse_appends(self, error: &AppendError) {
        match self {
            Request::Append { reply, .. } => reply.send(Err(error.clone())),
            Request::Appends(all) => all.into_iter().for_each(|it| it.refuse_appends(error)),
            other => unreachable!("{other:?} is no append"),
        }
    }

    /// Fails a request because a local engine would not run while its sender waits.
    #[cold]
    pub(crate) fn refuse_other_thread(self) {
        match self {
            Request::Append { .. } | Request::Appends(_) => {
                self.refuse_appends(&AppendError::OtherThread)
            }
            Request::Sync { reply, .. } => reply.send(Err(AppendError::OtherThread)),
            Request::Reserve { reply, .. } => reply.send(Err(AppendError::OtherThread)),
            Request::Read { reply, .. } => drop(reply.send(Err(ReadError::OtherThread))),
            Request::Change { reply, .. } => drop(reply.send(Err(ChangeError::OtherThread))),
            Request::Compact { reply, .. } => {
                drop(reply.send(Err(ChangeError::OtherThread.into())))
            }
            Request::Delete { reply, .. } => drop(reply.send(Err(ChangeError::OtherThread))),
            Request::Create { done, .. } | Request::Reopen { done, .. } => {
                done(Err(CreateError::OtherThread))
            }
            other => other.refuse_closed(),
        }
    }

    /// Fails a request because the shard is closed.
    pub(crate) fn refuse_closed(self) {
        // Send errors are ignored: they only mean that the caller is no longer waiting.
        match self {
            Request::Append { .. } | Request::Appends(_) => {
                self.refuse_appends(&AppendError::Closed)
            }
            Request::Sync { reply, .. } => reply.send(Err(AppendError::Closed)),
            Request::Reserve { reply, .. } => reply.send(Err(AppendError::Closed)),
            Request::Read { reply, .. } => drop(reply.send(Err(ReadError::Closed))),
            // The caller sees the dropped reply as `Closed`.
            Request::Query { .. } | Request::Subscribe(_) | Request::Compact { .. } => {}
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
            Request::RemoveReplica { reply, .. } => drop(reply.send(Err(PromiseError::Closed))),
            Request::Terms { partitions, reply } => {
                drop(reply.send(vec![None; partitions.len()]));
            }
            Request::Learners { reply, .. } => drop(reply.send(Err(GrantError::Closed))),
            Request::SelfElect { reply, .. } => drop(reply.send(Err(SelfElectError::Closed))),
            // The connection closes with the engine.
            Request::Replicate { outbox, .. } => outbox.close(),
            // The next open finds the journals again.
            Request::Spawn(_) | Request::RemoveOldJournals { .. } | Request::ForgetStreams(_) => {}
        }
    }
}

impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Request::Append { .. } => "Append",
            Request::Appends(_) => "Appends",
            Request::Reserve { .. } => "Reserve",
            Request::Read { .. } => "Read",
            Request::Sync { .. } => "Sync",
            Request::Query { .. } => "Query",
            Request::Change { .. } => "Change",
            Request::Compact { .. } => "Compact",
            Request::Create { .. } => "Create",
            Request::Reopen { .. } => "Reopen",
            Request::Delete { .. } => "Delete",
            Request::Grant { .. } => "Grant",
            Request::Revoke { .. } => "Revoke",
            Request::Promise { .. } => "Promise",
            Request::RemoveReplica { .. } => "RemoveReplica",
            Request::Terms { .. } => "Terms",
            Request::Replicate { .. } => "Replicate",
            Request::SelfElect { .. } => "SelfElect",
            Request::Learners { .. } => "Learners",
            Request::Subscribe(_) => "Subscribe",
            Request::Spawn(_) => "Spawn",
            Request::RemoveOldJournals { .. } => "RemoveOldJournals",
            Request::ForgetStreams(_) => "ForgetStreams",
        })
    }
}
