//! The state of a follower in one epoch: what it has received, matched and reported. It does no disk I/O.

use std::sync::Arc;

use super::follower_backlog::{Backlog, Untaken};
use crate::id::{Epoch, Offset, PartitionId};
use crate::io::arena::Extent;
use crate::replica::LogPoint;
use crate::replica::message::{Append, Body, Message};
use crate::replica::outbox::Outbox;

/// What a follower knows of the epoch it follows.
#[derive(Debug)]
pub(crate) struct Following {
    epoch: Epoch,
    /// Where the last message came from: reports go there.
    outbox: Arc<Outbox>,
    /// Behind the last entry found the same, or appended, in this epoch.
    matched: LogPoint,
    /// What the owner says is committed, and where its log begins.
    committed: LogPoint,
    log_start: Offset,
    /// What was committed when the owner first spoke to this run: the most that reports of an earlier run can have counted for.
    owed: LogPoint,
    /// The last message taken.
    number: u64,
    reported: LogPoint,
    must_report: bool,
    waiting: Backlog,
    is_cutting: bool,
    /// Memory for the next group.
    lent: Option<Extent>,
}

impl Following {
    pub(crate) fn new(epoch: Epoch, owed: LogPoint, outbox: Arc<Outbox>) -> Following {
        Following {
            epoch,
            outbox,
            matched: LogPoint::START,
            committed: LogPoint::START,
            log_start: Offset::ZERO,
            owed,
            number: 0,
            reported: LogPoint::START,
            must_report: false,
            waiting: Backlog::default(),
            is_cutting: false,
            lent: None,
        }
    }

    /// Notes that the log is as the owner's up to the end of a message.
    pub(crate) fn note_taken(&mut self, message: Untaken) {
        self.must_report |= message.must_report;
        self.matched = self.matched.max(message.end());
        // One that is late comes from a connection that the owner has given up.
        if message.number >= self.number {
            self.number = message.number;
            self.outbox = message.outbox;
        }
    }

    /// Tells whether the owner may wait for what this log, which ends at `last`, has not synced yet: all of it that is not
    /// committed without this replica.
    pub(crate) fn is_awaited(&self, last: LogPoint) -> bool {
        self.committed < last
    }

    /// Tells whether something waits to be appended.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Tells the owner why this replica says nothing more in its epoch.
    pub(crate) fn leave(&self, partition: PartitionId, reason: Body) {
        self.outbox.send(Message { partition, epoch: self.epoch, body: reason });
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The point that the owner says is committed.
    pub(crate) fn committed(&self) -> LogPoint {
        self.committed
    }

    /// The log start of the owner.
    pub(crate) fn log_start(&self) -> Offset {
        self.log_start
    }

    /// The point that a replica which lost its tail must reach before it is trusted again.
    pub(crate) fn owed(&self) -> LogPoint {
        self.owed
    }

    /// Queues a message from the owner.
    pub(crate) fn receive(&mut self, append: Append, outbox: Arc<Outbox>) {
        // At once: what the owner has dropped may be the room that the entries wait for.
        self.committed = self.committed.max(append.committed);
        self.log_start = self.log_start.max(append.log_start);
        self.waiting.push(Untaken::new(append, outbox));
    }

    /// Takes the next message, unless the log is being truncated.
    pub(crate) fn next_message(&mut self) -> Option<Untaken> {
        if self.is_cutting { None } else { self.waiting.pop() }
    }

    /// Returns a message of which only a part was appended.
    pub(crate) fn put_back(&mut self, message: Untaken) {
        self.waiting.put_back(message);
    }

    /// Drops the messages that the owner sent before it reset this log with message `number`.
    pub(crate) fn forget_before(&mut self, number: u64) {
        self.waiting.forget_before(number);
    }

    pub(crate) fn set_truncating(&mut self, is_truncating: bool) {
        self.is_cutting = is_truncating;
    }

    pub(crate) fn keep_buffer(&mut self, buffer: Extent) {
        self.lent = Some(buffer);
    }

    pub(crate) fn take_buffer(&mut self) -> Option<Extent> {
        self.lent.take()
    }

    /// Reports to the owner how far the log is both matched and durable, if that is new or was asked for. Returns that point.
    pub(crate) fn report(&mut self, partition: PartitionId, durable: LogPoint) -> LogPoint {
        let matched = self.matched.min(durable);
        if self.must_report || matched > self.reported {
            self.must_report = false;
            self.reported = matched;
            let body = Body::Report { number: self.number, durable: matched };
            self.outbox.send(Message { partition, epoch: self.epoch, body });
        }
        matched
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::message::Entries;

    #[test]
    fn reports_go_where_the_newest_message_came_from() {
        let (old, new) = (Arc::<Outbox>::default(), Arc::<Outbox>::default());
        let message = |number, outbox: &Arc<Outbox>| {
            let entries = Entries { before: LogPoint::START, parts: Vec::new() };
            let (committed, log_start) = (LogPoint::START, Offset::ZERO);
            let append = Append { number, entries, committed, log_start, asks: true };
            Untaken::new(append, outbox.clone())
        };
        let mut following = Following::new(Epoch::NONE, LogPoint::START, old.clone());

        following.note_taken(message(3, &old));
        following.note_taken(message(5, &new));
        following.note_taken(message(4, &old));

        assert!(Arc::ptr_eq(&following.outbox, &new), "the old connection is gone");
        assert_eq!(following.number, 5);
    }
}
