//! The connections of a shard to other nodes, and the partitions that use them or wait to send.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use palisade_engine_format::id::{NodeId, PartitionId};
use palisade_engine_format::{DirectoryMode, Identity};
use palisade_engine_io::disk::Disk;
use palisade_engine_protocol::Hello;
use palisade_engine_store::Gauge;

use super::log::PartitionLog;
use crate::replica::connection::{ConnectionOwner, PeerConnection};
use crate::replica::environment::{Connector, Introduction, ShardEnvironment};
use crate::replica::queue_limits::QueueLimits;

const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// One shard's replication connections.
pub(crate) struct Connections {
    connector: Connector,
    introduction: Introduction,
    limits: QueueLimits,
    /// The size of the entries that are queued on all connections.
    queued_bytes: Rc<Gauge>,
    by_node: RefCell<BTreeMap<NodeId, Rc<PeerConnection>>>,
    /// The partitions that receive replies: those that own a replicated epoch, are about to, or are
    /// repairing.
    subscribers: RefCell<BTreeMap<PartitionId, Weak<PartitionLog>>>,
    /// The partitions that may have entries to send at the end of this loop iteration.
    senders: RefCell<Vec<Weak<PartitionLog>>>,
    /// The partitions that are blocked by a full connection.
    blocked: RefCell<Vec<Weak<PartitionLog>>>,
    /// The partitions whose followers may not know the committed point.
    announcers: RefCell<Vec<Weak<PartitionLog>>>,
    /// When the last warning about each node was logged, on CLOCK_BOOTTIME.
    warned_at: RefCell<BTreeMap<NodeId, Duration>>,
}

impl Connections {
    pub(crate) fn new(
        environment: &ShardEnvironment,
        identity: &Identity,
        shard: (u32, u32),
    ) -> Connections {
        let cluster = match identity.mode {
            DirectoryMode::Standalone => 0,
            DirectoryMode::Cluster { cluster } => cluster,
        };
        let hello = Hello { cluster, node: identity.node, storage: identity.storage };
        let arena_bytes = environment.disk.arena().capacity_bytes();
        Connections {
            limits: QueueLimits::of(arena_bytes),
            queued_bytes: Rc::default(),
            connector: environment.connector.clone(),
            introduction: (hello, shard),
            by_node: RefCell::default(),
            subscribers: RefCell::default(),
            senders: RefCell::default(),
            blocked: RefCell::default(),
            announcers: RefCell::default(),
            warned_at: RefCell::default(),
        }
    }

    /// Returns the connection to `node`. The first call opens it, and `owner` then receives its
    /// events.
    pub(crate) fn connection(
        &self,
        node: NodeId,
        owner: impl FnOnce() -> Weak<dyn ConnectionOwner>,
    ) -> Rc<PeerConnection> {
        if let Some(connection) = self.by_node.borrow().get(&node) {
            return connection.clone();
        }
        let connection = Rc::new(PeerConnection::new(node, self.queued_bytes.clone()));
        self.by_node.borrow_mut().insert(node, connection.clone());
        (self.connector)(self.introduction, connection.clone(), owner());
        connection
    }

    pub(crate) fn close(&self) {
        self.by_node.borrow().values().for_each(|connection| connection.close());
    }

    pub(crate) fn is_warning_due(&self, node: NodeId, now: Duration) -> bool {
        let mut warned_at = self.warned_at.borrow_mut();
        let is_due = warned_at.get(&node).is_none_or(|at| now >= *at + WARNING_INTERVAL);
        warned_at.extend(is_due.then_some((node, now)));
        is_due
    }

    /// Returns whether a connection applies backpressure: nothing more may be queued on it.
    pub(crate) fn is_full(&self, connection: &PeerConnection) -> bool {
        self.limits.is_full(connection.waiting_bytes(), self.queued_bytes.get())
    }

    /// Wakes the tasks that wait for entries in flight, because a partition has given some up.
    pub(crate) fn note_abandoned(&self) {
        self.by_node.borrow().values().for_each(|connection| connection.changed.notify_waiters());
    }

    /// Routes the messages about partition `id` to `log`.
    pub(crate) fn subscribe(&self, id: PartitionId, log: &Rc<PartitionLog>) {
        self.subscribers.borrow_mut().insert(id, Rc::downgrade(log));
    }

    pub(crate) fn unsubscribe(&self, id: PartitionId) {
        self.subscribers.borrow_mut().remove(&id);
    }

    pub(crate) fn subscriber(&self, id: &PartitionId) -> Option<Rc<PartitionLog>> {
        self.subscribers.borrow().get(id).and_then(Weak::upgrade)
    }

    pub(crate) fn subscribers(&self) -> Vec<Rc<PartitionLog>> {
        self.subscribers.borrow().values().filter_map(Weak::upgrade).collect()
    }

    /// Queues a partition that has entries to send at the end of this loop iteration.
    pub(crate) fn push_sender(&self, log: &Rc<PartitionLog>) {
        self.senders.borrow_mut().push(Rc::downgrade(log));
    }

    pub(crate) fn has_senders(&self) -> bool {
        !self.senders.borrow().is_empty()
    }

    pub(crate) fn take_senders(&self) -> Vec<Weak<PartitionLog>> {
        self.senders.take()
    }

    /// Queues a partition that is waiting for a full connection to drain.
    pub(crate) fn push_blocked(&self, log: &Rc<PartitionLog>) {
        self.blocked.borrow_mut().push(Rc::downgrade(log));
    }

    pub(crate) fn take_blocked(&self) -> Vec<Weak<PartitionLog>> {
        self.blocked.take()
    }

    /// Queues a partition whose followers lack its committed offset. Returns `true` for the first
    /// one: the caller then schedules the announcement.
    pub(crate) fn push_announcer(&self, log: &Rc<PartitionLog>) -> bool {
        let mut announcers = self.announcers.borrow_mut();
        announcers.push(Rc::downgrade(log));
        announcers.len() == 1
    }

    pub(crate) fn take_announcers(&self) -> Vec<Weak<PartitionLog>> {
        self.announcers.take()
    }
}
