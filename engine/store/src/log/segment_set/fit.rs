//! Extends a segment that is too short for its first group.
//!
//! A batch may be longer than the preallocated segment: at the start of a small partition, or when
//! the disk was filling up. Its write would extend the file, and a full disk would then stop the
//! partition.

use std::rc::Rc;

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use palisade_engine_io::zeros::{write_zeros, zeros};

use super::allocate::file_bytes_for;
use super::disk_space::{SegmentPlan, choose_bytes};
use crate::log::StoredLog;
use crate::log::state::ShortSegment;
use crate::parts::segment::segment_path;

impl StoredLog {
    pub(super) fn plan_extension(&self, short: &ShortSegment) -> SegmentPlan {
        let missing_bytes = short.needed_end.0 - short.allocated_end.0;
        let opened_bytes = self.reserve_opened_for.get().map_or(0, file_bytes_for);
        SegmentPlan {
            planned_bytes: missing_bytes,
            needed_bytes: missing_bytes,
            is_refusing: false,
            has_marker: false,
            from_reserve_bytes: (missing_bytes <= opened_bytes).then_some(missing_bytes),
            reserve: self.disk_reserve(),
            owed_bytes: self.owed_bytes(),
        }
    }

    /// Extends a segment with zeros up to the end of its first group.
    ///
    /// # Errors
    ///
    /// A full disk, not counting the reserve. The segment stays as usable as before.
    pub(super) async fn extend_segment(
        self: &Rc<Self>,
        short: ShortSegment,
    ) -> Result<(), DiskError> {
        let wanted = self.plan_extension(&short);
        let ShortSegment { segment, allocated_end, needed_end } = short;
        let disk = &self.store.env.disk;
        while choose_bytes(wanted, disk.space(&self.directory).await?).is_err() {
            if self.store.release_recycled().await == 0 {
                let full = std::io::ErrorKind::StorageFull.into();
                return Err(DiskError::new(DiskOperation::Space, &self.directory, None, full));
            }
        }
        let path = segment_path(&self.directory, segment);
        let open = async || disk.open(&path, OpenMode::Write).await;
        let file = self.store.env.with_file_descriptor(open).await?;
        let zeros = loop {
            match zeros(disk.arena(), wanted.needed_bytes) {
                Some(zeros) => break zeros,
                None => self.store.memory.wait_for_memory(BLOCK_BYTES).await,
            }
        };
        write_zeros(&file, &zeros, allocated_end, needed_end).await?;
        file.sync().await?;
        self.state.borrow_mut().segments.set_allocated_end(segment, needed_end);
        self.close_reserve();
        Ok(())
    }
}
