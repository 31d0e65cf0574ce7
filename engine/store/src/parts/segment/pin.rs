//! A pin that keeps a segment file from being recycled while it is read.

use std::sync::Arc;

use palisade_engine_format::id::SegmentId;

/// A reference-counted pin on a segment's file, usable from any thread. A pinned file may be
/// unlinked, but is never recycled.
#[derive(Clone, Debug)]
pub struct SegmentPin {
    _claim: Arc<SegmentId>,
}

impl SegmentPin {
    pub(crate) fn new(claim: Arc<SegmentId>) -> SegmentPin {
        SegmentPin { _claim: claim }
    }
}
