//! The closed segments of a partition that are open for reading, the most recently used last. Bounded.
//! And who uses a segment's file at all: reads in flight, open handles, maps on other threads.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, Weak};

use super::scan_table::Scans;
use crate::format::ClosedSegment;
use crate::id::{Offset, SegmentId};
use crate::io::disk::Disk;
use crate::resources::SegmentHold;
use crate::segment::{SegmentReader, SparseIndex};

/// A closed segment with its index.
#[derive(Debug)]
pub(crate) struct OpenSegment<D: Disk> {
    pub(crate) hold: SegmentHold,
    pub(crate) closed: ClosedSegment,
    pub(crate) reader: SegmentReader<D>,
    pub(crate) index: Arc<SparseIndex>,
}

/// The open ones of one partition.
#[derive(Debug)]
pub(crate) struct ReadSegments<D: Disk> {
    open: RefCell<Vec<std::rc::Rc<OpenSegment<D>>>>,
    open_max: usize,
    /// Who reads in order.
    pub(crate) scans: Scans,
    /// The segment that is being opened before a scan comes to it.
    opening: Cell<Option<SegmentId>>,
    /// Whether the index of a segment that an earlier run began is being found.
    is_indexing: Cell<bool>,
    /// The segment of an idle log that nobody has opened to write to it.
    idle: RefCell<Option<(SegmentId, D::File)>>,
    /// Claims given out; the dead ones go with the next claim.
    held: RefCell<Vec<(SegmentId, Weak<SegmentId>)>>,
}

impl<D: Disk> ReadSegments<D> {
    pub(crate) fn new(open_max: usize) -> ReadSegments<D> {
        ReadSegments {
            open: RefCell::default(),
            open_max: open_max.max(1),
            scans: Scans::default(),
            opening: Cell::default(),
            is_indexing: Cell::default(),
            idle: RefCell::default(),
            held: RefCell::default(),
        }
    }

    /// Claims the file of `segment`. To be called in the same stretch without awaits in which the log's state
    /// was seen to name it.
    pub(crate) fn hold(&self, segment: SegmentId) -> SegmentHold {
        let mut held = self.held.borrow_mut();
        held.retain(|(_, claim)| claim.strong_count() > 0);
        let found = held.iter().find(|(of, _)| *of == segment);
        if let Some(claim) = found.and_then(|(_, claim)| claim.upgrade()) {
            return SegmentHold::new(claim);
        }
        let claim = Arc::new(segment);
        held.push((segment, Arc::downgrade(&claim)));
        SegmentHold::new(claim)
    }

    /// Tells whether anybody reads the file of `segment`, holds it open or has it mapped. Once the log's state
    /// names it no more and it was [forgotten](Self::forget), a `false` stays `false`.
    pub(crate) fn is_in_use(&self, segment: SegmentId) -> bool {
        self.held.borrow().iter().any(|(of, claim)| *of == segment && claim.strong_count() > 0)
    }

    /// Returns the segment if it is open with an index that leads to `offset`, and is still what the checkpoint says.
    pub(crate) fn find(
        &self,
        closed: &ClosedSegment,
        offset: Offset,
    ) -> Option<std::rc::Rc<OpenSegment<D>>> {
        let mut open = self.open.borrow_mut();
        let leads =
            |segment: &OpenSegment<D>| segment.closed == *closed && segment.index.covers(offset);
        let place = open.iter().position(|segment| leads(segment))?;
        let found = open.remove(place);
        open.push(found.clone());
        Some(found)
    }

    /// Keeps an opened segment, and lets go of the one not used for longest.
    pub(crate) fn keep(&self, segment: std::rc::Rc<OpenSegment<D>>) {
        let mut open = self.open.borrow_mut();
        open.retain(|other| other.closed.segment != segment.closed.segment);
        if open.len() >= self.open_max {
            open.remove(0);
        }
        open.push(segment);
    }

    /// Returns the file of an idle log's last segment if it is open.
    pub(crate) fn find_idle(&self, segment: SegmentId) -> Option<D::File> {
        let idle = self.idle.borrow();
        idle.as_ref().filter(|(of, _)| *of == segment).map(|(_, file)| file.clone())
    }

    /// Keeps that file open.
    pub(crate) fn keep_idle(&self, segment: SegmentId, file: D::File) {
        *self.idle.borrow_mut() = Some((segment, file));
    }

    /// Closes it: the log is idle no more.
    pub(crate) fn let_go_of_idle(&self) {
        self.idle.take();
    }

    /// Claims the rebuilding of the active segment's index. A rebuild that fails is not tried again.
    pub(crate) fn begin_indexing(&self) -> bool {
        !self.is_indexing.replace(true)
    }

    pub(crate) fn end_indexing(&self) {
        self.is_indexing.set(false);
    }

    /// Claims the early opening of a segment. Returns `false` if it is being opened already.
    pub(crate) fn begin_opening(&self, segment: SegmentId) -> bool {
        self.opening.replace(Some(segment)) != Some(segment)
    }

    pub(crate) fn end_opening(&self, segment: SegmentId) {
        self.opening.set(self.opening.get().filter(|opening| *opening != segment));
    }

    /// Lets go of a segment that is removed or cut.
    pub(crate) fn forget(&self, segment: SegmentId) {
        self.idle.borrow_mut().take_if(|(of, _)| *of == segment);
        self.open.borrow_mut().retain(|other| other.closed.segment != segment);
        self.scans.forget(segment);
    }

    /// Lets go of all.
    pub(crate) fn clear(&self) {
        self.idle.take();
        self.open.borrow_mut().clear();
        self.scans.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::simulated::SimulatedDisk;

    #[test]
    fn segment_is_in_use_until_its_last_hold_drops() {
        let segments = ReadSegments::<SimulatedDisk>::new(1);
        let (one, other) = (SegmentId(1), SegmentId(2));
        assert!(!segments.is_in_use(one));

        let first = segments.hold(one);
        let second = segments.hold(one);
        let elsewhere = std::thread::spawn(move || drop(first));
        elsewhere.join().unwrap();

        assert!(segments.is_in_use(one));
        assert!(!segments.is_in_use(other));
        drop(second);
        assert!(!segments.is_in_use(one));
        let _again = segments.hold(one);
        assert!(segments.is_in_use(one));
    }
}
