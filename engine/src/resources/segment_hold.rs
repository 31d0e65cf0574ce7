//! A claim that keeps a segment file from being recycled while it is read.

use std::sync::Arc;

use crate::id::SegmentId;

/// A counted claim on the file of a segment, from any thread. While one lives the file keeps its bytes: it may
/// lose its name, but it is not recycled.
#[derive(Clone, Debug)]
pub(crate) struct SegmentHold {
    _claim: Arc<SegmentId>,
}

impl SegmentHold {
    pub(crate) fn new(claim: Arc<SegmentId>) -> SegmentHold {
        SegmentHold { _claim: claim }
    }
}
