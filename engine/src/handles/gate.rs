//! The gate: the interface through which a coordinator grants, renews and revokes ownership.
//!
//! Promises fence writes and are durable. The lease bounds ownership in time and is kept in
//! atomics. The append path pays only a few atomic loads for the gate.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{Epoch, NodeId, Offset, PartitionId, StreamId};
use palisade_engine_format::{ClockReading, Member};
use palisade_engine_io::tls::Tls;
use palisade_engine_protocol::{CopyStatus, LeaseState, LeaseTerm, PushPoint};
use tokio::sync::oneshot;

use super::partition::MAILBOX_RETRY_AFTER;
use super::{OpenEngine, ShardIndex};
use crate::partition::{
    GateEvent, GateState, Grant, GrantError, GrantOutcome, HeldTerm, PromiseError, PromiseRequest,
    Promised, Renewal, SelfElectError,
};
use crate::shard::{PartitionRecord, Request, Sent};

/// A shard's loop runs at least ten times a second. A shard whose loop has not run for this long is
/// stalled.
const STALLED_AFTER: Duration = Duration::from_secs(1);

/// A node's lease, as confirmed by the coordinator. One lease covers all grants of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// This machine's clocks, read *before* the renewal request was sent.
    pub sent: ClockReading,
    /// How long the lease lasts, counted from `sent`.
    pub duration: Duration,
    /// The lineage of the metadata that confirmed the lease. A coordinator raises its lineage when
    /// it recovers from a permanent loss of its metadata.
    pub lineage: u64,
    /// The metadata index that must be [applied](Gate::applied) before the lease takes effect.
    pub index: u64,
}

/// A snapshot of the gate's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GateStatus {
    /// Whether the lease is valid, and for how much longer.
    pub lease: LeaseState,
    /// The point up to which the coordinator's updates have been applied.
    pub applied: PushPoint,
    /// The number of renewals and updates that were dropped as stale.
    pub dropped: u64,
}

/// The queue of events that a coordinator must react to. It does not keep the engine open.
#[derive(Clone, Debug)]
pub struct GateEvents(Arc<GateState>);

impl GateEvents {
    /// Waits for the next event, or returns `None` once the engine has closed.
    ///
    /// The newest event of each partition is kept until it is received, so a slow consumer still
    /// learns the current state. The future is cancel-safe.
    pub async fn next(&self) -> Option<GateEvent> {
        self.0.events.next().await
    }
}

/// The handle through which a coordinator grants, renews and revokes ownership of partitions.
///
/// Get it from [`Engine::gate`](super::Engine::gate). It is cheap to clone, can be used from any
/// thread, and keeps the engine open. The [`cluster`](crate::cluster) module describes the
/// protocol.
///
/// # Examples
///
/// Grant a partition that has one replica, and serve it under a lease:
///
/// ```
/// # use palisade_engine::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// use std::time::Duration;
///
/// use palisade_engine::cluster::{
///     Coordinator, Descriptor, Grant, Lease, Member, Policy, ReplicaSet,
/// };
/// use palisade_engine::error::AppendError;
/// use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
///
/// let node = NodeId::new(1).ok_or("node ids start at 1")?;
/// let builder = Engine::builder(directory.path());
/// let engine = builder.coordinator(Coordinator { node, cluster: 7 }).open()?;
/// let gate = engine.gate();
///
/// // The coordinator chooses the partition's id. Without a grant, appends are rejected.
/// let id = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
/// let spec = PartitionSpec { id, name: "orders/0".parse()?, settings: Default::default() };
/// let orders = engine.create_partition(spec).await?;
/// let batch = RecordBatch::single(b"tea")?;
/// let append = || orders.append(batch.clone(), AppendOptions::default());
/// assert!(matches!(append().await, Err(AppendError::NotOwner)));
///
/// // Grant term 1. `lineage` and `index` order the coordinator's decisions.
/// let term = 1;
/// let lineage = 1;
/// let index = 1;
/// let policy = Policy::FailClosed;
/// let members = vec![Member { node, storage: engine.storage() }];
/// let descriptor = Descriptor {
///     term,
///     set: ReplicaSet { members, ack_quorum: 1 },
///     seal_sets: Vec::new(),
///     policy,
///     loss_generation: 0,
///     successors: Vec::new(),
/// };
/// let epoch = Epoch::named(term, node);
/// let grant = Grant { partition: id, epoch, descriptor, policy, lineage, index, start: None };
/// gate.grant(grant).await?;
/// gate.applied(lineage, index);
///
/// // A fail-closed partition also needs a lease. Read the clock before requesting it.
/// assert!(matches!(append().await, Err(AppendError::LeaseExpired { .. })));
/// let sent = engine.clock().now();
/// gate.renew(Lease { sent, duration: Duration::from_secs(60), lineage, index });
/// assert_eq!(append().await?.epoch, epoch);
///
/// // After the revocation, nothing more is acknowledged in the epoch.
/// assert_eq!(gate.revoke(id, epoch).await?, Offset(1));
/// assert!(matches!(append().await, Err(AppendError::NotOwner)));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Gate {
    pub(super) engine: Arc<OpenEngine>,
}

impl Gate {
    pub(crate) fn backdated(&self) -> &crate::partition::BackdatedStreams {
        &self.engine.gate.backdated
    }

    /// Makes this node's replicas durably promise to reject lower epochs, and reports where their
    /// logs end.
    ///
    /// Any number of requests can be passed at once, and the results are in the same order. A
    /// partition that does not exist on this node is created with its promise. A reply counts
    /// towards a [seal](crate::cluster::seal) only for the member with the reply's storage id.
    ///
    /// # Errors
    ///
    /// Each request can fail with its own [`PromiseError`]. Such a result is no promise, and says
    /// nothing about the partition's log.
    pub async fn promise(
        &self,
        requests: Vec<PromiseRequest>,
    ) -> Vec<Result<Promised, PromiseError>> {
        let answers = self.engine.promise(requests).await;
        answers.into_iter().map(|answer| answer.and_then(Promised::for_seal)).collect()
    }

    /// Replaces the set of deleted streams (`PROTOCOL.md` 38).
    ///
    /// A replica of such a stream makes no promise, takes no grant and does not elect itself, and a
    /// peer cannot create one. Epochs that have begun go on until you
    /// [delete](super::Engine::delete_partition) the replicas that the engine lists after this
    /// call. The set is not stored, so set it after each open, before you serve other replicas.
    pub fn set_deleted_streams(&self, streams: BTreeSet<StreamId>) {
        self.engine.gate.set_deleted_streams(streams);
    }

    /// Returns the term that each partition has promised on this node, without changing anything.
    ///
    /// This is for a coordinator whose metadata may lack its predecessor's last decisions
    /// (`PROTOCOL.md` 27). The results are in the order of `partitions`. A partition that this data
    /// directory never held has promised nothing.
    ///
    /// `None` means that the term is not known for sure right now: a promise is being written, the
    /// partition is offline or has stopped, or the shard is busy. Ask again later.
    pub async fn terms(&self, partitions: Vec<PartitionId>) -> Vec<Option<HeldTerm>> {
        self.engine.terms(partitions).await
    }

    /// Deletes the records of a replica that no replica set needs any more, and keeps its promise
    /// (`PROTOCOL.md` 8).
    ///
    /// The request names the partition's current term, whose replica set must be settled and must
    /// not include this data directory. That term is promised first, so a stale request that
    /// arrives after the replica has become a member again changes nothing. A learner of the same
    /// term loses its copy, and catches up again if its owner still wants it.
    ///
    /// A partition that is not on this node counts as already removed. A
    /// [missing](super::Engine::missing_copies) replica is reset to an empty log with that promise.
    ///
    /// # Errors
    ///
    /// After any [`PromiseError`] the records are still there. [`PromiseError::Refused`] means that
    /// the request was stale.
    pub async fn remove_copy(&self, request: PromiseRequest) -> Result<(), PromiseError> {
        if self.engine.config.coordinator.is_none() {
            return Err(PromiseError::Standalone);
        }
        let id = request.partition;
        let is_known = self
            .engine
            .catalog(|catalog| catalog.get(&id).is_some() || catalog.missing().contains(&id));
        if !is_known {
            return Ok(());
        }
        let (reply, answer) = oneshot::channel();
        let request = Request::RemoveReplica { request: Box::new(request), reply };
        match self.engine.shard_of(&id).try_send(request) {
            Sent::Taken => {
                let removed = answer.await.unwrap_or(Err(PromiseError::Closed))?;
                self.engine.register_if_new(removed);
                Ok(())
            }
            Sent::Full => Err(PromiseError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    /// Sets the addresses of the other nodes' data ports, replacing the previous ones.
    pub fn set_peers(&self, peers: BTreeMap<NodeId, SocketAddr>) {
        self.engine.gate.set_peers(peers);
    }

    /// Sets the names of the other nodes for use in log messages, replacing the previous ones.
    pub fn name_peers(&self, names: BTreeMap<NodeId, String>) {
        self.engine.gate.name_peers(names);
    }

    /// Uses TLS for the connections between replicas. Call this before
    /// [`set_peers`](Self::set_peers) and before the engine listens for replicas.
    ///
    /// A node's certificate must have the name that [`name_peers`](Self::name_peers) gives it.
    pub fn secure_peers(&self, tls: Tls) {
        self.engine.gate.set_tls(tls);
    }

    /// Returns the queue of events for the coordinator. All handles share one queue, so each event
    /// is delivered only once.
    #[must_use]
    pub fn events(&self) -> GateEvents {
        GateEvents(self.engine.gate.clone())
    }

    /// Returns how many members, counting this node, must miss the owner before this node calls
    /// [`self_elect`](Self::self_elect). Returns `None` unless the policy is `self-elect`.
    #[must_use]
    pub fn seal_quorum(&self, partition: PartitionId) -> Option<usize> {
        let (record, _) = self.engine.locate(&partition)?;
        Some(record.status.seal_quorum()).filter(|quorum| *quorum > 0)
    }

    /// Elects this node owner of a partition without the coordinator, at the next ballot of the
    /// current term (`PROTOCOL.md` 22).
    ///
    /// The caller must have established that the metadata majority is lost, that it is this node's
    /// turn, and that a [seal quorum](Self::seal_quorum) misses the owner. The future resolves once
    /// the replica sets are sealed. [`GateEvent::Ready`] reports when the epoch starts to serve.
    ///
    /// # Errors
    ///
    /// Returns a [`SelfElectError`] if this node was not elected.
    pub async fn self_elect(&self, partition: PartitionId) -> Result<GrantOutcome, SelfElectError> {
        let id = partition;
        let located = self.engine.locate(&id).filter(|_| !self.engine.gate.is_deleted(id.stream));
        let (record, shard) = located.ok_or(SelfElectError::UnknownPartition { id })?;
        let (reply, answer) = oneshot::channel();
        match shard.try_send(Request::SelfElect { slot: record.slot, reply }) {
            Sent::Taken => answer.await.unwrap_or(Err(SelfElectError::Closed)),
            Sent::Full => Err(SelfElectError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    /// Activates an epoch that the coordinator has granted to this node.
    ///
    /// The engine makes the promise and the descriptor durable, then the epoch's marker, and then
    /// the future resolves. No append is acknowledged in the epoch before that. Granting the same
    /// epoch again changes nothing. [`Gate`] has an example.
    ///
    /// # Errors
    ///
    /// After any [`GrantError`] the epoch is not active; each variant gives the reason.
    pub async fn grant(&self, grant: Grant) -> Result<GrantOutcome, GrantError> {
        let Some(coordinator) = self.engine.config.coordinator else {
            return Err(GrantError::Standalone);
        };
        if grant.epoch.node() != Some(coordinator.node) {
            return Err(GrantError::OtherNode { epoch: grant.epoch, node: coordinator.node });
        }
        let id = grant.partition;
        let located = self.engine.locate(&id).filter(|_| !self.engine.gate.is_deleted(id.stream));
        let (record, shard) = located.ok_or(GrantError::UnknownPartition { id })?;
        let (reply, answer) = oneshot::channel();
        let request = Request::Grant { slot: record.slot, grant: Box::new(grant), reply };
        match shard.try_send(request) {
            Sent::Taken => answer.await.unwrap_or(Err(GrantError::Closed)),
            Sent::Full => Err(GrantError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    /// Releases an epoch: rejects new appends and drains those in flight. Resolves with the log end
    /// once nothing more will be acknowledged in the epoch.
    ///
    /// Open [keyed state](crate::keyed) first gets up to half a second to close. In that time, a
    /// [`Queue`](crate::queue::Queue) stores its locks for the next owner.
    ///
    /// # Errors
    ///
    /// [`GrantError::NotOwner`] means that this node does not own the epoch, so it acknowledges
    /// nothing in it either.
    pub async fn revoke(&self, partition: PartitionId, epoch: Epoch) -> Result<Offset, GrantError> {
        let id = partition;
        let (record, shard) = self.engine.locate(&id).ok_or(GrantError::UnknownPartition { id })?;
        let is_served = record.status.served() == Some(epoch);
        let _state_stays_closed = match self.engine.state_claims.handover(&id) {
            Some(handover) if is_served => {
                let (reply, ended) = oneshot::channel();
                let main = |runtime| async { drop(reply.send(handover.run(runtime).await)) };
                let task = self.engine.environment.runtime_task(main);
                shard.send(Request::Spawn(task));
                ended.await.or(Err(GrantError::Closed))?
            }
            _ => None,
        };
        let (reply, answer) = oneshot::channel();
        match shard.try_send(Request::Revoke { slot: record.slot, epoch, reply }) {
            Sent::Taken => answer.await.unwrap_or(Err(GrantError::Closed)),
            Sent::Full => Err(GrantError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    /// Immediately ends an epoch and all lower ones, without waiting for the shard.
    ///
    /// No more appends are admitted or acknowledged in these epochs, and appends in flight get an
    /// unknown outcome. Use this when a shard is [stalled](Self::stands_still) and cannot complete
    /// a [`revoke`](Self::revoke).
    pub fn take_back(&self, partition: PartitionId, epoch: Epoch) {
        if let Some((record, _shard)) = self.engine.locate(&partition) {
            record.status.revoke(epoch);
        }
    }

    /// Like [`take_back`](Self::take_back), for each replica of a stream and every epoch of the term
    /// that it has promised. Returns whether any of them may elect itself after a restart.
    #[must_use]
    pub fn take_back_stream(&self, stream: StreamId) -> bool {
        self.engine.catalog(|catalog| {
            let mut may_elect = false;
            for PartitionRecord { status, .. } in catalog.records_of(stream) {
                // A grant of that term may be on its way to the shard.
                status.revoke(Epoch::from_packed(status.promised().packed() | u64::from(u32::MAX)));
                may_elect |= !status.successors().is_empty();
            }
            may_elect
        })
    }

    /// Returns whether the shard of a partition is stalled: its thread has been blocked for a
    /// second, in a system call or in a caller's task.
    ///
    /// A stalled shard replies to no request. It processes its pending requests when it resumes.
    #[must_use]
    pub fn stands_still(&self, partition: &PartitionId) -> bool {
        let ShardIndex(shard) = self.shard_of(partition);
        self.engine.counters[shard].is_stalled(self.engine.clock.now(), STALLED_AFTER)
    }

    /// Returns the shard that a partition maps to, even if the partition is not on this node.
    ///
    /// A call that spans several shards completes only when the slowest one has replied, so a
    /// coordinator may want to group its requests by shard.
    #[must_use]
    pub fn shard_of(&self, partition: &PartitionId) -> ShardIndex {
        self.engine.shard_of(partition).index
    }

    /// Makes the owner of an epoch replicate its log to `learners`, and returns the progress of all
    /// replicas.
    ///
    /// Learners are future members, and count towards no quorum until a term names them. The list
    /// replaces the previous one. Repeat the call to poll the progress.
    ///
    /// # Errors
    ///
    /// [`GrantError::NotOwner`] means that this node does not own the epoch, or that the only
    /// member of a set has never been given a learner in it.
    pub async fn set_learners(
        &self,
        partition: PartitionId,
        epoch: Epoch,
        learners: Vec<Member>,
    ) -> Result<Vec<CopyStatus>, GrantError> {
        let id = partition;
        let (record, shard) = self.engine.locate(&id).ok_or(GrantError::UnknownPartition { id })?;
        let (reply, answer) = oneshot::channel();
        match shard.try_send(Request::Learners { slot: record.slot, epoch, learners, reply }) {
            Sent::Taken => answer.await.unwrap_or(Err(GrantError::Closed)),
            Sent::Full => Err(GrantError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    /// Extends this node's lease. Call it from a thread that is not a shard.
    pub fn renew(&self, lease: Lease) -> Renewal {
        let term = LeaseTerm { sent: lease.sent, duration: lease.duration };
        let needs = PushPoint { lineage: lease.lineage, index: lease.index };
        self.engine.gate.renew(term, needs)
    }

    /// Reports that every revocation up to (`lineage`, `index`) has been applied and has resolved.
    ///
    /// A [`Lease`] takes effect only once its index has been reported here. Grants up to that point
    /// may still be in flight.
    pub fn applied(&self, lineage: u64, index: u64) {
        self.engine.gate.applied(PushPoint { lineage, index });
    }

    /// Drops the lease immediately. `fail-closed` partitions serve nothing until the next renewal.
    pub fn drop_lease(&self) {
        self.engine.gate.drop_lease();
    }

    /// Returns the gate's state, with the lease checked against the current time.
    #[must_use]
    pub fn status(&self) -> GateStatus {
        let (applied, dropped) = self.engine.gate.pushes();
        let lease = self.engine.gate.lease.state_at(self.engine.clock.now());
        GateStatus { lease, applied, dropped }
    }
}
