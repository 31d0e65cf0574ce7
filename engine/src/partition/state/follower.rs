//! The state of a follower in one epoch: how far it has received, matched and reported the owner's
//! log. It does no disk I/O.

use std::sync::Arc;

use palisade_engine_format::LogPoint;
use palisade_engine_format::id::{Epoch, Offset, PartitionId};
use palisade_engine_protocol::{Append, Body, Message};

use super::follower_backlog::{Backlog, PendingMessage};
use crate::replica::outbox::Outbox;

/// A follower's state in one epoch.
#[derive(Debug)]
pub(crate) struct Follower {
    epoch: Epoch,
    /// The connection of the newest message, where reports are sent.
    outbox: Arc<Outbox>,
    /// The end of the prefix known to match the owner's log in this epoch.
    matched: LogPoint,
    /// The owner's committed point. The next field is the owner's log start.
    committed: LogPoint,
    log_start: Offset,
    /// The owner's committed point in its first message to this incarnation. No earlier
    /// incarnation's report can have committed more, so a lost tail is restored once the log
    /// reaches it.
    lost_tail_target: LogPoint,
    /// The number of the last message processed.
    number: u64,
    reported: LogPoint,
    must_report: bool,
    waiting: Backlog,
    is_truncating: bool,
}

impl Follower {
    pub(crate) fn new(epoch: Epoch, lost_tail_target: LogPoint, outbox: Arc<Outbox>) -> Follower {
        Follower {
            epoch,
            outbox,
            matched: LogPoint::START,
            committed: LogPoint::START,
            log_start: Offset::ZERO,
            lost_tail_target,
            number: 0,
            reported: LogPoint::START,
            must_report: false,
            waiting: Backlog::default(),
            is_truncating: false,
        }
    }

    /// Records that the log matches the owner's up to the end of `message`.
    pub(crate) fn record_applied(&mut self, message: PendingMessage) {
        self.must_report |= message.must_report;
        self.matched = self.matched.max(message.end());
        // An older message comes from a connection that the owner has abandoned.
        if message.number >= self.number {
            self.number = message.number;
            self.outbox = message.outbox;
        }
    }

    /// Returns whether the owner may be waiting for this replica's fsync: the log, which ends at
    /// `last`, has entries that are not committed yet.
    pub(crate) fn is_awaited(&self, last: LogPoint) -> bool {
        self.committed < last
    }

    /// Returns whether the backlog has messages.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(crate) fn backlog(&self) -> &Backlog {
        &self.waiting
    }

    /// Tells the owner why this replica stops following its epoch.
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
    pub(crate) fn lost_tail_target(&self) -> LogPoint {
        self.lost_tail_target
    }

    /// Queues a message from the owner.
    pub(crate) fn receive(&mut self, append: Append, outbox: Arc<Outbox>) {
        // Apply the watermarks at once: the owner's trim may free the disk space that the backlog
        // is waiting for.
        self.committed = self.committed.max(append.committed);
        self.log_start = self.log_start.max(append.log_start);
        self.waiting.push(PendingMessage::new(append, outbox));
    }

    /// Takes the next message, unless the log is being truncated.
    pub(crate) fn next_message(&mut self) -> Option<PendingMessage> {
        if self.is_truncating { None } else { self.waiting.pop() }
    }

    /// Puts a partly applied message back at the front of the backlog.
    pub(crate) fn put_back(&mut self, message: PendingMessage) {
        self.waiting.put_back(message);
    }

    /// Drops the messages that the owner sent before it reset this log with message `number`.
    pub(crate) fn forget_before(&mut self, number: u64) {
        self.waiting.forget_before(number);
    }

    pub(crate) fn set_truncating(&mut self, is_truncating: bool) {
        self.is_truncating = is_truncating;
    }

    /// Reports to the owner how far the log is both matched and durable, if that is new or was
    /// asked for. Returns that point.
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
    use palisade_engine_format::entries::Entries;

    use super::*;

    #[test]
    fn reports_use_the_newest_connection() {
        let old = Arc::<Outbox>::default();
        let new = Arc::<Outbox>::default();
        let message = |number, outbox: &Arc<Outbox>| {
            let entries = Entries::new(LogPoint::START, Vec::new());
            let committed = LogPoint::START;
            let log_start = Offset::ZERO;
            let append = Append { number, entries, committed, log_start, wants_report: true };
            PendingMessage::new(append, outbox.clone())
        };
        let mut following = Follower::new(Epoch::NONE, LogPoint::START, old.clone());

        following.record_applied(message(3, &old));
        following.record_applied(message(5, &new));
        following.record_applied(message(4, &old));

        assert!(Arc::ptr_eq(&following.outbox, &new), "the old connection is gone");
        assert_eq!(following.number, 5);
    }
}
