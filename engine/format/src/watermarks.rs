//! The four watermarks of a partition, and the atomics that publish them to other threads.
//!
//! Every change asserts their order, because records must never be served from inconsistent
//! watermarks.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::id::Offset;

/// The four watermarks of a partition.
///
/// `log_start <= committed <= durable <= log_end` always holds. Readers see the offsets
/// `log_start..committed`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Watermarks {
    /// The first offset that has not been trimmed (Kafka's log start offset).
    pub log_start: Offset,
    /// Every record below this offset is fsynced on this node.
    pub durable: Offset,
    /// The high watermark: every record below this offset is fsynced on an ack quorum and can be
    /// read.
    pub committed: Offset,
    /// The offset that the next record will get (Kafka's log end offset).
    pub log_end: Offset,
}

impl Watermarks {
    /// Returns the watermarks of a durable log that holds `start..end` and is committed up to
    /// `committed`.
    ///
    /// # Panics
    ///
    /// If the offsets are not in order.
    #[must_use]
    pub fn recovered(start: Offset, committed: Offset, end: Offset) -> Watermarks {
        Watermarks { log_start: start, durable: end, committed, log_end: end }.checked()
    }

    /// Advances the log end by `records`.
    ///
    /// # Panics
    ///
    /// If the offset overflows.
    #[inline]
    pub fn admit(&mut self, records: u64) {
        self.log_end = self.log_end.checked_add(records).expect("an offset past 2^64");
        *self = self.checked();
    }

    /// Advances `durable` to `end`. A lower value changes nothing.
    ///
    /// # Panics
    ///
    /// If `end` is above the log end.
    #[inline]
    pub fn make_durable(&mut self, end: Offset) {
        self.durable = self.durable.max(end);
        *self = self.checked();
    }

    /// Advances `committed` to `end`. A lower value changes nothing.
    ///
    /// # Panics
    ///
    /// If `end` is above `durable`.
    #[inline]
    pub fn commit(&mut self, end: Offset) {
        self.committed = self.committed.max(end);
        *self = self.checked();
    }

    /// Advances `log_start` to `start`. A lower value changes nothing.
    ///
    /// # Panics
    ///
    /// If `start` is above `committed`.
    pub fn trim(&mut self, start: Offset) {
        self.log_start = self.log_start.max(start);
        *self = self.checked();
    }

    /// Lowers the watermarks to `end`.
    ///
    /// # Panics
    ///
    /// If `end` is below `log_start` or above the log end, or if appends are in flight.
    pub fn truncate(&mut self, end: Offset) {
        assert!(self.durable == self.log_end, "a truncation with appends in flight");
        assert!(end <= self.log_end, "a truncation to {end} above the log end {}", self.log_end);
        self.log_end = end;
        self.durable = end;
        self.committed = self.committed.min(end);
        *self = self.checked();
    }

    /// Lowers the log end to `durable`, discarding the appends in flight when the log stops.
    pub fn stop_at_durable(&mut self) {
        self.log_end = self.durable;
        *self = self.checked();
    }

    #[inline]
    fn checked(self) -> Watermarks {
        assert!(self.log_start <= self.committed, "log start above committed: {self:?}");
        assert!(self.committed <= self.durable, "committed above durable: {self:?}");
        assert!(self.durable <= self.log_end, "durable above log end: {self:?}");
        self
    }
}

/// The watermarks as atomics, which the shard writes and any thread reads directly.
#[derive(Debug, Default)]
pub struct SharedWatermarks {
    log_start: AtomicU64,
    committed: AtomicU64,
    durable: AtomicU64,
    log_end: AtomicU64,
}

impl SharedWatermarks {
    /// Publishes new values, highest first. Readers load them lowest first, and so see them in
    /// order.
    #[inline]
    pub fn publish(&self, watermarks: Watermarks) {
        self.log_end.store(watermarks.log_end.0, Ordering::Release);
        self.durable.store(watermarks.durable.0, Ordering::Release);
        self.committed.store(watermarks.committed.0, Ordering::Release);
        self.log_start.store(watermarks.log_start.0, Ordering::Release);
    }

    /// Reads all four watermarks. Each value was current at some instant during the call, and they
    /// are always in order.
    pub fn load(&self) -> Watermarks {
        let log_start = self.log_start.load(Ordering::Acquire);
        let committed = self.committed.load(Ordering::Acquire).max(log_start);
        let durable = self.durable.load(Ordering::Acquire).max(committed);
        let log_end = self.log_end.load(Ordering::Acquire).max(durable);
        Watermarks {
            log_start: Offset(log_start),
            committed: Offset(committed),
            durable: Offset(durable),
            log_end: Offset(log_end),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watermarks_move_in_order() {
        let mut watermarks = Watermarks::default();

        watermarks.admit(10);
        watermarks.make_durable(Offset(7));
        watermarks.commit(Offset(7));
        watermarks.trim(Offset(3));

        assert_eq!(watermarks.log_end, Offset(10));
        assert_eq!(watermarks.durable, Offset(7));
        assert_eq!(watermarks.committed, Offset(7));
        assert_eq!(watermarks.log_start, Offset(3));
    }

    #[test]
    fn older_reports_change_nothing() {
        let mut watermarks = Watermarks::recovered(Offset(2), Offset(5), Offset(9));
        let before = watermarks;

        watermarks.make_durable(Offset(4));
        watermarks.commit(Offset(4));
        watermarks.trim(Offset(1));

        assert_eq!(watermarks, before);
    }

    #[test]
    #[should_panic(expected = "committed above durable")]
    fn committed_never_passes_durable() {
        let mut watermarks = Watermarks::default();
        watermarks.admit(10);
        watermarks.commit(Offset(1));
    }

    #[test]
    #[should_panic(expected = "log start above committed")]
    fn log_start_never_passes_committed() {
        let mut watermarks = Watermarks::recovered(Offset(0), Offset(5), Offset(9));
        watermarks.trim(Offset(6));
    }

    #[test]
    fn truncation_lowers_the_watermarks() {
        let mut watermarks = Watermarks::recovered(Offset(2), Offset(8), Offset(9));

        watermarks.truncate(Offset(4));

        assert_eq!(watermarks, Watermarks::recovered(Offset(2), Offset(4), Offset(4)));
    }

    #[test]
    fn stopped_log_ends_at_durable() {
        let mut watermarks = Watermarks::recovered(Offset(0), Offset(5), Offset(5));
        watermarks.admit(3);

        watermarks.stop_at_durable();

        assert_eq!(watermarks.log_end, Offset(5));
    }

    #[test]
    fn published_watermarks_are_read_back() {
        let shared = SharedWatermarks::default();
        let watermarks = Watermarks::recovered(Offset(2), Offset(5), Offset(9));

        shared.publish(watermarks);

        assert_eq!(shared.load(), watermarks);
    }
}
