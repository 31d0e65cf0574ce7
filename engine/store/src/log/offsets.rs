//! Where a stored log starts and ends, and how far it is durable.

use std::cell::Cell;

use palisade_engine_format::LogPoint;
use palisade_engine_format::id::Offset;

use crate::parts::journal::EntrySpan;

/// `start <= durable <= end` always holds.
#[derive(Debug)]
pub(crate) struct Offsets {
    end: Cell<LogPoint>,
    durable: Cell<LogPoint>,
    start: Cell<Offset>,
    truncations: Cell<u64>,
}

impl Offsets {
    /// The offsets of a log that is all durable.
    pub(crate) fn new(start: Offset, end: LogPoint) -> Offsets {
        assert!(start <= end.end, "the log starts at {start}, after its end {end}");
        let durable = Cell::new(end);
        let truncations = Cell::new(0);
        Offsets { end: Cell::new(end), durable, start: Cell::new(start), truncations }
    }

    pub(crate) fn start(&self) -> Offset {
        self.start.get()
    }

    pub(crate) fn end(&self) -> Offset {
        self.end.get().end
    }

    pub(crate) fn durable(&self) -> LogPoint {
        self.durable.get()
    }

    /// How often the log was truncated. A read that overlaps a truncation starts again.
    pub(crate) fn truncations(&self) -> u64 {
        self.truncations.get()
    }

    /// Returns whether no entry of the last epoch is durable yet.
    pub(crate) fn is_beginning_epoch(&self) -> bool {
        self.end.get().epoch > self.durable().epoch
    }

    #[inline]
    pub(crate) fn push(&self, span: EntrySpan) {
        assert!(span.base_offset == self.end(), "a log has no gaps");
        self.end.set(LogPoint::new(span.epoch, span.next_offset));
    }

    /// An earlier point changes nothing.
    #[inline]
    pub(crate) fn mark_durable(&self, point: LogPoint) {
        assert!(point.end <= self.end(), "a durable entry is in the log");
        self.durable.update(|it| LogPoint::new(it.epoch.max(point.epoch), it.end.max(point.end)));
    }

    pub(crate) fn trim(&self, start: Offset) {
        assert!(start <= self.durable().end, "only durable records are trimmed");
        self.start.update(|old| old.max(start));
    }

    /// Makes the log end at `end`, with nothing in flight.
    pub(crate) fn set_end(&self, end: LogPoint) {
        self.end.set(end);
        self.durable.set(end);
    }

    /// Applies a truncation or a reset.
    pub(crate) fn replace(&self, start: Offset, end: LogPoint) {
        assert!(start <= end.end, "the log starts at {start}, after its end {end}");
        self.start.set(start);
        self.set_end(end);
        self.truncations.update(|count| count + 1);
    }
}
