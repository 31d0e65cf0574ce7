//! Finds the closed segment that a caller may map into memory.

use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Offset, SegmentId};

use crate::error::ReadError;
use crate::log::StoredLog;
use crate::parts::segment::pin::SegmentPin;
use crate::parts::segment::{SegmentEnd, SparseIndex, segment_path};

/// A closed segment that a caller may memory-map, and its readable range.
#[derive(Debug)]
pub struct MapSource {
    pub path: PathBuf,
    pub segment: SegmentId,
    pub base_offset: Offset,
    /// The first readable record.
    pub first_offset: Offset,
    pub end: SegmentEnd,
    pub index: Arc<SparseIndex>,
    pub pin: SegmentPin,
}

impl StoredLog {
    /// Finds the closed segment that contains `offset`, for a caller to map. Returns `None` if
    /// there is none or if part of it is quarantined. A packed one is copied to a file first.
    pub fn map_source(
        self: &Rc<Self>,
        offset: Offset,
    ) -> LocalBoxFuture<'_, Result<Option<MapSource>, ReadError>> {
        Box::pin(async move {
            self.unpack_closed(offset).await?;
            let (closed, pin) = {
                let state = self.state.borrow();
                let found_index =
                    state.segments.closed().partition_point(|closed| closed.end_offset <= offset);
                let Some(closed) = state.segments.closed().get(found_index).copied() else {
                    return Ok(None);
                };
                let is_whole = state
                    .segments
                    .quarantined()
                    .iter()
                    .all(|range| range.segment != closed.segment);
                if !is_whole
                    || closed.is_packed()
                    || closed.base_offset > offset
                    || offset >= self.demand().committed
                {
                    return Ok(None);
                }
                (closed, self.files.read_segments.pin(closed.segment))
            };
            let open = self.open_closed(closed, closed.base_offset, pin.clone()).await;
            let state = self.state.borrow();
            if !state.segments.closed().contains(&closed) {
                return Err(ReadError::Busy { retry_after: Duration::ZERO });
            }
            Ok(Some(MapSource {
                path: segment_path(&self.directory, closed.segment),
                segment: closed.segment,
                base_offset: closed.base_offset,
                first_offset: closed.base_offset.max(self.offsets.start()),
                end: SegmentEnd {
                    position: closed.end_position,
                    offset: closed.end_offset.min(self.demand().committed),
                },
                index: open?.index.clone(),
                pin,
            }))
        })
    }
}
