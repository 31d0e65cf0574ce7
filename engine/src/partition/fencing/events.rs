//! What happens to partitions by itself and the coordinator must hear: kept until somebody takes it.
//!
//! Bounded without losing anything that matters: of each partition the newest state is kept, one alarm and one repair.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::format::Descriptor;
use crate::id::{Epoch, Offset, PartitionId};
use crate::replica::LogPoint;

/// Something a coordinator did not ask for, or not just now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GateEvent {
    /// An epoch's marker is durable on `w` members: this node serves the partition. Told again after [`GateEvent::CutOff`], once
    /// enough members can be reached.
    Ready {
        /// The partition.
        partition: PartitionId,
        /// The epoch.
        epoch: Epoch,
        /// Where the epoch's records begin.
        start: Offset,
        /// Whether the node elected itself (`PROTOCOL.md` 22).
        elected_itself: bool,
        /// The self-elected ones of the last 16 epochs in the log, in order, this one included: nobody may have been there to
        /// hear of them. Epochs that were trimmed away are not known any more.
        self_elected: Vec<Epoch>,
        /// The descriptor of the epoch's term: its set is settled (`PROTOCOL.md` 19).
        descriptor: Box<Descriptor>,
    },
    /// An epoch this node owned has ended: a higher one was promised, here or by a replica.
    Fenced {
        /// The partition.
        partition: PartitionId,
        /// The epoch that ended.
        epoch: Epoch,
        /// The promise that ended it.
        promised: Epoch,
    },
    /// The device failed: this copy takes no part until it is opened again.
    Stopped {
        /// The partition.
        partition: PartitionId,
        /// The epoch this node owned, or had promised.
        epoch: Epoch,
        /// The first error.
        reason: String,
    },
    /// A member has promised a higher epoch, and so takes no part in the one this node owns, which goes on as long as `w`
    /// others are there. A new term brings the member back (`PROTOCOL.md` 11).
    Refused {
        /// The partition.
        partition: PartitionId,
        /// The epoch that the member refuses.
        epoch: Epoch,
        /// What it has promised.
        promised: Epoch,
    },
    /// The owner of an epoch has reached too few members for a while to commit anything. If the others are well, they need a
    /// new term.
    CutOff {
        /// The partition.
        partition: PartitionId,
        /// The epoch, which goes on.
        epoch: Epoch,
    },
    /// An epoch granted to this node cannot begin here now, though the copy is well: a new term is needed.
    NotBegun {
        /// The partition.
        partition: PartitionId,
        /// The epoch.
        epoch: Epoch,
        /// What is in its way.
        reason: String,
    },
    /// Nobody can supply the point the epoch starts from: a new term is needed (`PROTOCOL.md` 9).
    NoSource {
        /// The partition.
        partition: PartitionId,
        /// The epoch that cannot begin.
        epoch: Epoch,
    },
    /// Records that were damaged here are whole again: another copy had them.
    Repaired {
        /// The partition.
        partition: PartitionId,
        /// From the first record that was lost to the last.
        offsets: Range<Offset>,
        /// How many other copies supplied.
        records: u64,
    },
    /// A batch of the epoch's owner is longer than the memory of this node's shards can hold: this copy takes no part until
    /// the engine was opened with a larger arena.
    TooLittleMemory {
        /// The partition.
        partition: PartitionId,
        /// The epoch that this copy follows no longer.
        epoch: Epoch,
        /// The piece of memory that the batch takes.
        bytes: usize,
    },
    /// The replica was asked to cut below what is committed and has halted itself: an alarm (`PROTOCOL.md` 15).
    Halted {
        /// The partition.
        partition: PartitionId,
        /// What is committed.
        committed: LogPoint,
        /// To where it was to be cut.
        asked: LogPoint,
    },
}

impl GateEvent {
    /// The partition it is about.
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

/// Which event of a partition: a newer one of the same kind takes its place.
type Key = (PartitionId, Kind);

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

/// The events nobody has taken yet.
#[derive(Debug, Default)]
pub(crate) struct EventBoard {
    waiting: Mutex<Waiting>,
    news: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    order: VecDeque<Key>,
    events: BTreeMap<Key, GateEvent>,
    is_closed: bool,
}

impl EventBoard {
    /// Notes an event.
    pub(crate) fn post(&self, event: GateEvent) {
        let key = (event.partition(), Kind::of(&event));
        {
            let mut waiting = self.waiting();
            if waiting.events.insert(key, event).is_none() {
                waiting.order.push_back(key);
            }
        }
        self.news.notify_one();
    }

    /// Waits for the oldest event; `None` once the engine has closed and all were taken.
    pub(crate) async fn next(&self) -> Option<GateEvent> {
        loop {
            {
                let mut waiting = self.waiting();
                if let Some(key) = waiting.order.pop_front() {
                    let event = waiting.events.remove(&key);
                    // Somebody else may wait, and was woken only once for several events.
                    self.news.notify_one();
                    return event;
                }
                if waiting.is_closed {
                    self.news.notify_one();
                    return None;
                }
            }
            self.news.notified().await;
        }
    }

    /// Ends the waiting: nothing more will come.
    pub(crate) fn close(&self) {
        self.waiting().is_closed = true;
        self.news.notify_one();
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        // Order and events change together in code that cannot panic in between.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{NodeId, PartitionIndex, StreamId};
    use futures_executor::block_on;

    fn fenced(index: u32, term: u32) -> GateEvent {
        GateEvent::Fenced {
            partition: PartitionId { stream: StreamId(1), index: PartitionIndex(index) },
            epoch: Epoch::named(term, NodeId::STANDALONE),
            promised: Epoch::promise_of(term + 1),
        }
    }

    #[test]
    fn newest_state_of_each_partition_is_kept_in_order() {
        let board = EventBoard::default();

        for term in 1..1_000 {
            board.post(fenced(0, term));
            board.post(fenced(1, term));
        }
        board.close();

        assert_eq!(block_on(board.next()), Some(fenced(0, 999)));
        assert_eq!(block_on(board.next()), Some(fenced(1, 999)));
        assert_eq!(block_on(board.next()), None);
    }

    #[test]
    fn alarm_is_not_replaced_by_what_comes_after() {
        let board = EventBoard::default();
        let partition = fenced(0, 1).partition();
        let point = LogPoint::START;
        let alarm = GateEvent::Halted { partition, committed: point, asked: point };

        board.post(alarm.clone());
        board.post(fenced(0, 2));

        assert_eq!(block_on(board.next()), Some(alarm));
        assert_eq!(block_on(board.next()), Some(fenced(0, 2)));
    }
}
