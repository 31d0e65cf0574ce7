//! A partition's LRU cache of closed segments that are open for reading. Also tracks which segment
//! files are in use by reads, cached handles or memory maps, so that they are not recycled.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, Weak};

use palisade_engine_format::ClosedSegment;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_io::{AnyDisk, AnyFile};

use super::scan_table::Scans;
use crate::parts::segment::pin::SegmentPin;
use crate::parts::segment::{SegmentReader, SparseIndex};

/// A closed segment with its index.
#[derive(Debug)]
pub(crate) struct OpenSegment {
    pub(crate) pin: SegmentPin,
    pub(crate) closed: ClosedSegment,
    pub(crate) reader: SegmentReader<AnyDisk>,
    pub(crate) index: Arc<SparseIndex>,
}

/// One partition's open segments, most recently used last.
#[derive(Debug)]
pub(crate) struct ReadSegments {
    open: RefCell<Vec<std::rc::Rc<OpenSegment>>>,
    /// The sequential readers.
    pub(crate) scans: Scans,
    /// The segment that is being opened ahead of a scan.
    opening: Cell<Option<SegmentId>>,
    /// Whether an index rebuild is running or has failed.
    is_indexing: Cell<bool>,
    /// Set once the saved index of the active segment has been loaded, or found useless.
    pub(crate) saved_index_sought: tokio::sync::OnceCell<()>,
    /// A read-only handle to the active segment of an idle log.
    idle: RefCell<Option<(SegmentId, AnyFile)>>,
    /// The pins handed out. Released ones are pruned when the next pin is taken.
    held: RefCell<Vec<(SegmentId, Weak<SegmentId>)>>,
}

impl ReadSegments {
    pub(crate) fn new() -> ReadSegments {
        ReadSegments {
            open: RefCell::default(),
            scans: Scans::default(),
            opening: Cell::default(),
            is_indexing: Cell::default(),
            saved_index_sought: tokio::sync::OnceCell::new(),
            idle: RefCell::default(),
            held: RefCell::default(),
        }
    }

    /// Pins the file of `segment`. There must be no await between finding the segment in the log's
    /// state and this call.
    pub(crate) fn pin(&self, segment: SegmentId) -> SegmentPin {
        let mut held = self.held.borrow_mut();
        held.retain(|(_, claim)| claim.strong_count() > 0);
        let found = held.iter().find(|(of, _)| *of == segment);
        if let Some(claim) = found.and_then(|(_, claim)| claim.upgrade()) {
            return SegmentPin::new(claim);
        }
        let claim = Arc::new(segment);
        held.push((segment, Arc::downgrade(&claim)));
        SegmentPin::new(claim)
    }

    /// Returns whether the file of `segment` is pinned. Once the segment has left the log's state
    /// and has been [forgotten](Self::forget), `false` is final.
    pub(crate) fn is_in_use(&self, segment: SegmentId) -> bool {
        self.held.borrow().iter().any(|(of, claim)| *of == segment && claim.strong_count() > 0)
    }

    /// Returns the cached segment, if it still equals `closed` and its index covers `offset`.
    pub(crate) fn find(
        &self,
        closed: &ClosedSegment,
        offset: Offset,
    ) -> Option<std::rc::Rc<OpenSegment>> {
        let mut open = self.open.borrow_mut();
        let leads =
            |segment: &OpenSegment| segment.closed == *closed && segment.index.covers(offset);
        let found_index = open.iter().position(|segment| leads(segment))?;
        let found = open.remove(found_index);
        open.push(found.clone());
        Some(found)
    }

    /// Caches an open segment, evicting the least recently used one if the cache is full.
    pub(crate) fn keep(&self, segment: std::rc::Rc<OpenSegment>, open_max: usize) {
        let mut open = self.open.borrow_mut();
        open.retain(|other| other.closed.segment != segment.closed.segment);
        if open.len() >= open_max.max(1) {
            open.remove(0);
        }
        open.push(segment);
    }

    /// Returns the cached file of an idle log's active segment.
    pub(crate) fn find_idle(&self, segment: SegmentId) -> Option<AnyFile> {
        let idle = self.idle.borrow();
        idle.as_ref().filter(|(of, _)| *of == segment).map(|(_, file)| file.clone())
    }

    /// Caches the file of an idle log's active segment.
    pub(crate) fn keep_idle(&self, segment: SegmentId, file: AnyFile) {
        *self.idle.borrow_mut() = Some((segment, file));
    }

    /// Closes that file, because the log has started.
    pub(crate) fn close_idle(&self) {
        self.idle.take();
    }

    /// Claims the rebuilding of the active segment's index. A rebuild that fails is not tried
    /// again.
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

    /// Evicts a segment that was deleted or truncated.
    pub(crate) fn forget(&self, segment: SegmentId) {
        self.idle.borrow_mut().take_if(|(of, _)| *of == segment);
        self.open.borrow_mut().retain(|other| other.closed.segment != segment);
        self.scans.forget(segment);
    }

    /// Evicts all segments and scans.
    pub(crate) fn clear(&self) {
        self.idle.take();
        self.open.borrow_mut().clear();
        self.scans.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_is_in_use_until_its_last_pin_drops() {
        let segments = ReadSegments::new();
        let one = SegmentId(1);
        let other = SegmentId(2);
        assert!(!segments.is_in_use(one));

        let first = segments.pin(one);
        let second = segments.pin(one);
        let elsewhere = std::thread::spawn(move || drop(first));
        elsewhere.join().unwrap();

        assert!(segments.is_in_use(one));
        assert!(!segments.is_in_use(other));
        drop(second);
        assert!(!segments.is_in_use(one));
        let _again = segments.pin(one);
        assert!(segments.is_in_use(one));
    }
}
