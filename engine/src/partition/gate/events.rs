//! Events that partitions report to the coordinator, queued until it receives them.
//!
//! The queue is bounded by coalescing: each partition keeps only its newest epoch event, halt alarm
//! and repair.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_engine_format::id::{Epoch, Offset, PartitionId};
use palisade_engine_format::{Descriptor, LogPoint};
use tokio::sync::Notify;

/// An asynchronous notification from a partition to the coordinator.
///
/// Events that have not been received yet are coalesced. For each partition, the gate keeps the
/// newest `Halted`, the newest `Repaired`, and the newest of all other variants.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GateEvent {
    /// The epoch's marker is durable on an ack quorum, so this node now serves the partition. Sent
    /// again after [`GateEvent::CutOff`] when the quorum is reachable again.
    Ready {
        /// The partition.
        partition: PartitionId,
        /// The epoch.
        epoch: Epoch,
        /// The offset of the epoch's first record.
        start: Offset,
        /// Whether the node elected itself (`PROTOCOL.md` 22).
        elected_itself: bool,
        /// The self-elected epochs among the last 16 in the log, in order and including this one.
        /// The coordinator may have been down when they began. Trimmed epochs are not listed.
        self_elected: Vec<Epoch>,
        /// The descriptor of the epoch's term, whose replica set is now settled (`PROTOCOL.md` 19).
        descriptor: Box<Descriptor>,
    },
    /// An epoch that this node owned has ended, because this replica or too many others promised a
    /// higher one.
    Fenced {
        /// The partition.
        partition: PartitionId,
        /// The epoch that ended.
        epoch: Epoch,
        /// The higher epoch that ended it.
        promised: Epoch,
    },
    /// A write or fsync failed. This replica is offline until the partition is reopened.
    Stopped {
        /// The partition.
        partition: PartitionId,
        /// The epoch this node owned, or had promised.
        epoch: Epoch,
        /// The I/O error that stopped the partition.
        reason: String,
    },
    /// A member or a learner has promised a higher epoch and rejects this node's. The epoch
    /// continues as long as an ack quorum accepts it. Start a new term to bring the replica back
    /// (`PROTOCOL.md` 11).
    Refused {
        /// The partition.
        partition: PartitionId,
        /// The epoch that the member rejects.
        epoch: Epoch,
        /// The epoch that the member has promised.
        promised: Epoch,
    },
    /// The owner has been unable to reach an ack quorum for two seconds, so it cannot commit. If
    /// the other replicas are healthy, start a new term for them.
    CutOff {
        /// The partition.
        partition: PartitionId,
        /// The epoch, which this node still owns.
        epoch: Epoch,
    },
    /// A granted epoch cannot start on this node, although the replica is intact. Start a new term.
    NotBegun {
        /// The partition.
        partition: PartitionId,
        /// The epoch.
        epoch: Epoch,
        /// The cause, such as a full disk.
        reason: String,
    },
    /// No replica could supply the entries up to the epoch's start point. Start a new term
    /// (`PROTOCOL.md` 9).
    NoSource {
        /// The partition.
        partition: PartitionId,
        /// The epoch that cannot start.
        epoch: Epoch,
    },
    /// Damaged records on this replica were restored from another replica.
    Repaired {
        /// The partition.
        partition: PartitionId,
        /// The range from the first restored record to the last.
        offsets: Range<Offset>,
        /// The number of records fetched from other replicas.
        records: u64,
    },
    /// The owner sent a batch that does not fit in this node's arena. This replica is offline until
    /// the engine is opened with a larger arena.
    TooLittleMemory {
        /// The partition.
        partition: PartitionId,
        /// The epoch that this replica has stopped following.
        epoch: Epoch,
        /// The size of the buffer that the batch needs.
        bytes: usize,
    },
    /// Alarm: the replica was asked to truncate committed records and has halted (`PROTOCOL.md`
    /// 15). This indicates a bug or lost storage.
    Halted {
        /// The partition.
        partition: PartitionId,
        /// The replica's committed point.
        committed: LogPoint,
        /// The point that it was asked to truncate to.
        asked: LogPoint,
    },
}

impl GateEvent {
    /// Returns the partition that the event is about.
    #[must_use]
    pub fn partition(&self) -> PartitionId {
        match self {
            GateEvent::Ready { partition, .. }
            | GateEvent::Fenced { partition, .. }
            | GateEvent::Stopped { partition, .. }
            | GateEvent::Refused { partition, .. }
            | GateEvent::CutOff { partition, .. }
            | GateEvent::NotBegun { partition, .. }
            | GateEvent::NoSource { partition, .. }
            | GateEvent::Repaired { partition, .. }
            | GateEvent::TooLittleMemory { partition, .. }
            | GateEvent::Halted { partition, .. } => *partition,
        }
    }
}

/// The coalescing key: a newer event with the same key replaces the older one.
type Key = (PartitionId, Kind);

/// The class of an event, for coalescing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Kind {
    Epoch,
    Alarm,
    Repair,
}

impl Kind {
    fn of(event: &GateEvent) -> Kind {
        match event {
            GateEvent::Halted { .. } => Kind::Alarm,
            GateEvent::Repaired { .. } => Kind::Repair,
            _ => Kind::Epoch,
        }
    }
}

/// The events that the coordinator has not received yet.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    waiting: Mutex<Waiting>,
    posted: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    order: VecDeque<Key>,
    events: HashMap<Key, GateEvent>,
    is_closed: bool,
}

impl EventQueue {
    /// Queues an event, replacing an older one with the same key.
    pub(crate) fn post(&self, event: GateEvent) {
        let key = (event.partition(), Kind::of(&event));
        {
            let mut waiting = self.waiting();
            if waiting.events.insert(key, event).is_none() {
                waiting.order.push_back(key);
            }
        }
        self.posted.notify_one();
    }

    /// Waits for the oldest event. Returns `None` once the engine has closed and the queue is
    /// empty.
    pub(crate) async fn next(&self) -> Option<GateEvent> {
        loop {
            {
                let mut waiting = self.waiting();
                if let Some(key) = waiting.order.pop_front() {
                    let event = waiting.events.remove(&key);
                    // Pass the wake-up on: several events may have caused only one, and another
                    // receiver may be waiting.
                    self.posted.notify_one();
                    return event;
                }
                if waiting.is_closed {
                    self.posted.notify_one();
                    return None;
                }
            }
            self.posted.notified().await;
        }
    }

    /// Closes the queue and wakes its receivers.
    pub(crate) fn close(&self) {
        self.waiting().is_closed = true;
        self.posted.notify_one();
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        // Nothing can panic between the updates of `order` and `events`, so a poisoned lock is
        // harmless.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_executor::block_on;
    use palisade_engine_format::id::{NodeId, PartitionIndex, StreamId};

    use super::*;

    fn fenced(index: u32, term: u32) -> GateEvent {
        GateEvent::Fenced {
            partition: PartitionId { stream: StreamId(1), index: PartitionIndex(index) },
            epoch: Epoch::named(term, NodeId::STANDALONE),
            promised: Epoch::promise_of(term + 1),
        }
    }

    #[test]
    fn newest_state_of_each_partition_is_kept_in_order() {
        let queue = EventQueue::default();

        for term in 1..1_000 {
            queue.post(fenced(0, term));
            queue.post(fenced(1, term));
        }
        queue.close();

        assert_eq!(block_on(queue.next()), Some(fenced(0, 999)));
        assert_eq!(block_on(queue.next()), Some(fenced(1, 999)));
        assert_eq!(block_on(queue.next()), None);
    }

    #[test]
    fn alarm_is_not_replaced_by_later_events() {
        let queue = EventQueue::default();
        let partition = fenced(0, 1).partition();
        let point = LogPoint::START;
        let alarm = GateEvent::Halted { partition, committed: point, asked: point };

        queue.post(alarm.clone());
        queue.post(fenced(0, 2));

        assert_eq!(block_on(queue.next()), Some(alarm));
        assert_eq!(block_on(queue.next()), Some(fenced(0, 2)));
    }
}
