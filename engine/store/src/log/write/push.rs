//! Takes the entries of a log. The log checks for space and reserves memory before it assigns an
//! offset, so the push itself cannot fail.

use std::rc::Rc;

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_format::{BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::DiskError;

use super::batch::AppendBatch;
use crate::log::StoredLog;
use crate::log::start::Marker;
use crate::log::state::{StoredState, buffer_bytes_min};
use crate::parts::journal::EntrySpan;
use crate::parts::memory::queues::Need;

/// The memory for one entry. It is valid until the next call to the store.
#[derive(Debug)]
pub struct Space(Target);

#[derive(Debug)]
enum Target {
    /// The shard's open journal frame.
    OpenFrame,
    /// The open group, which has space left.
    OpenGroup,
    /// A new group in this extent.
    NewGroup(Extent),
    /// The batch's own reservation, which becomes a group without a copy.
    InPlace,
}

impl StoredLog {
    /// The bytes that have offsets and have not been submitted to the disk.
    #[inline]
    pub fn buffered_bytes(&self) -> usize {
        self.state.borrow().buffer.bytes()
    }

    /// Returns whether disk space is allocated for everything buffered and one more batch.
    #[inline]
    pub fn has_space(&self, batch_bytes: usize) -> bool {
        let state = self.state.borrow();
        state.has_space(&self.store, batch_bytes) && !self.needs_packed_roll(&state)
    }

    /// Returns whether appends must wait for a flush, which rolls the packed segment.
    ///
    /// A packed segment ends only at a flush, so its size follows the shard's traffic. That matters
    /// only to retention by size and to compaction, which work on closed segments.
    #[inline]
    pub(crate) fn needs_packed_roll(&self, state: &StoredState) -> bool {
        let settings = self.settings.get();
        (self.needs_keys() || settings.retention.bytes_max.is_some())
            && state.is_packed_segment_full(settings.segment_bytes)
    }

    /// Finds memory for a caller's batch. Returns `None` if the arena has none.
    #[inline]
    pub fn reserve(&self, batch: &AppendBatch) -> Option<Space> {
        if batch.is_in_place() {
            return Some(Space(Target::InPlace));
        }
        let in_place =
            || matches!(batch, AppendBatch::Reserved(_)).then_some(Space(Target::InPlace));
        self.reserve_entry(BatchKind::Records, batch.bytes()).or_else(in_place)
    }

    /// Finds memory for an entry of another replica. Returns `None` if the arena has none.
    pub fn reserve_entry(&self, kind: BatchKind, bytes: usize) -> Option<Space> {
        if kind == BatchKind::Records && self.reserve_in_frame(&self.state.borrow(), bytes) {
            return Some(Space(Target::OpenFrame));
        }
        let Some(buffer_bytes) = self.state.borrow().buffer_needed(bytes) else {
            return Some(Space(Target::OpenGroup));
        };
        // If the arena is fragmented, fall back to the smallest extent that fits.
        let memory = &self.store.memory;
        let buffer = memory.allocate_for_append(buffer_bytes);
        let buffer = buffer.or_else(|| memory.allocate_for_append(buffer_bytes_min(bytes)))?;
        Some(Space(Target::NewGroup(buffer)))
    }

    /// Adds a batch that has its offsets, and schedules its write.
    pub fn push(self: &Rc<Self>, space: Space, batch: AppendBatch, stamp: &BatchStamp) {
        let state = &mut *self.state.borrow_mut();
        let span = self.extend(stamp, batch.records(), batch.bytes());
        match (space.0, batch) {
            (Target::OpenFrame, batch) => {
                return self.push_to_frame(state, span, batch.bytes(), |target| {
                    batch.write_into(target, stamp);
                });
            }
            (Target::InPlace, AppendBatch::Reserved(batch)) => {
                state.buffer.push_in_place(batch, stamp)
            }
            (Target::NewGroup(extent), batch) => {
                state.buffer.open(extent, span.base_offset);
                state.buffer.push(&batch, stamp);
            }
            (_, batch) => state.buffer.push(&batch, stamp),
        }
        self.claim_journal_space(state);
        self.schedule_submit();
    }

    /// Adds an entry of another replica unchanged, and schedules its write.
    pub fn push_replicated(self: &Rc<Self>, space: Space, entry: &[u8], header: &BatchHeader) {
        let state = &mut *self.state.borrow_mut();
        let span = self.extend(&header.stamp, header.records, entry.len());
        match space.0 {
            Target::OpenFrame => {
                return self
                    .push_to_frame(state, span, entry.len(), |it| it.copy_from_slice(entry));
            }
            Target::NewGroup(extent) => state.buffer.open(extent, span.base_offset),
            Target::OpenGroup => {}
            Target::InPlace => unreachable!("an entry of another replica has no reservation"),
        }
        state.buffer.push_replicated(entry, header);
        self.claim_journal_space(state);
        self.schedule_submit();
    }

    /// Waits for the memory for a marker with the encoded `descriptor`.
    pub(crate) async fn reserve_marker(
        self: &Rc<Self>,
        descriptor: Vec<u8>,
    ) -> Result<Marker, DiskError> {
        let bytes = BATCH_HEADER_BYTES + descriptor.len();
        // The first appends share the marker's write. Packed logs start by the thousand.
        let blocks_min = if self.state.borrow().is_packed() { 1 } else { 4 };
        let buffer_bytes = buffer_bytes_min(bytes).max(blocks_min * BLOCK_BYTES);
        let buffer = self.store.memory.allocate_waiting_for(Need::Marker, buffer_bytes).await;
        // Nothing times out a standalone log's drain, so its marker must not wait for disk space.
        if self.store.env.is_standalone() && self.state.borrow().is_packed() {
            self.wait_for_journal_space(bytes).await?;
            self.check_space_for_marker()?;
        }
        Ok(Marker { buffer, descriptor })
    }

    /// Buffers the marker of an epoch. The next submit writes it.
    pub(crate) fn push_marker(self: &Rc<Self>, marker: Marker, stamp: &BatchStamp) {
        let state = &mut *self.state.borrow_mut();
        self.extend(stamp, 0, 0);
        state.buffer.open(marker.buffer, stamp.base_offset);
        state.buffer.push_marker(&marker.descriptor, stamp);
        if self.store.env.is_standalone() {
            self.claim_journal_space(state);
        }
    }

    #[inline]
    fn extend(&self, stamp: &BatchStamp, records: u32, bytes: usize) -> EntrySpan {
        let BatchStamp { base_offset, epoch, .. } = *stamp;
        let next_offset = base_offset.checked_add(records.into()).expect("the log has checked it");
        let span = EntrySpan { base_offset, next_offset, epoch };
        self.offsets.push(span);
        if records > 0 {
            self.timestamps.borrow_mut().push(stamp, next_offset, bytes);
        }
        span
    }
}
