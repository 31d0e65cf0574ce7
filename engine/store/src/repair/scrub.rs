//! The scrubber: periodically reads a shard's segments at a limited rate, to find damage
//! while other replicas can still repair it.

use std::rc::{Rc, Weak};
use std::time::Duration;

use palisade_engine_format::ClosedSegment;
use palisade_engine_io::disk::{Disk, OpenMode};

use crate::log::StoredLog;
use crate::read::disk_read::bytes_of;
use crate::read::read_queue::ReadPriority;
use crate::segment::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadError, SegmentReader, Sharing,
    chunk_bytes_for, segment_path,
};
use crate::store::Store;

/// The size of one read.
const CHUNK_BYTES: usize = 256 << 10;

/// The delay before the first round, which leaves the device to clients right after a start.
const FIRST_AFTER: Duration = Duration::from_secs(60);

impl Store {
    /// Starts the scrubber for the lifetime of the shard, if the limits enable it.
    pub fn scrub_in_background(self: &Rc<Self>) {
        let (rate, every) = (self.limits.scrub_bytes_per_second, self.limits.scrub_every);
        if rate == 0 {
            return;
        }
        let (store, runtime) = (Rc::downgrade(self), self.runtime.clone());
        self.runtime.spawn(Box::pin(async move {
            runtime.sleep(FIRST_AFTER.min(every)).await;
            while let Some(store) = store.upgrade() {
                let began = store.clock.now();
                store.scrub_all().await;
                let took = store.clock.now().elapsed_for_holder(began);
                let is_over = store.is_closing();
                drop(store);
                if is_over {
                    return;
                }
                runtime.sleep(every.saturating_sub(took).max(PAUSE_MIN)).await;
            }
        }));
    }

    async fn scrub_all(&self) {
        // Weak references, so that partitions deleted during the round are freed.
        let logs: Vec<Weak<StoredLog>> = self.members.all().iter().map(Rc::downgrade).collect();
        for log in logs {
            // A slow partition's last segment may stay open for years.
            let closed = log
                .upgrade()
                .map(|log| Vec::from_iter(log.state.borrow().segments.durable_parts()));
            for closed in closed.unwrap_or_default() {
                let Some(log) = log.upgrade().filter(|_| !self.is_closing()) else { break };
                let is_damaged = match closed.is_packed() {
                    true => log.is_packed_damaged(&closed).await,
                    false => log.is_damaged(&closed).await,
                };
                if is_damaged {
                    log.report_damage(closed.segment);
                }
            }
        }
    }
}

/// The minimum pause between two rounds.
const PAUSE_MIN: Duration = Duration::from_millis(100);

impl StoredLog {
    /// Verifies a whole segment, and returns whether it is damaged. Returns `false` if it has left
    /// the log.
    async fn is_damaged(&self, closed: &ClosedSegment) -> bool {
        let _pin = {
            let state = self.state.borrow();
            if closed.base_offset == closed.end_offset || !state.segments.contains(closed) {
                return false;
            }
            self.files.read_segments.pin(closed.segment)
        };
        let path = segment_path(&self.directory, closed.segment);
        let open = async || self.store.disk.open(&path, OpenMode::Read).await;
        let file = match self.store.with_file_descriptor(open).await {
            Ok(file) => file,
            Err(error) => {
                return error.is_missing() && self.state.borrow().segments.contains(closed);
            }
        };
        let reader = SegmentReader::new(self.store.disk.clone(), file, closed.segment);
        let mut read = SegmentRead {
            from: closed.base_offset,
            cursor: SegmentCursor::first(closed.base_offset),
            end: SegmentEnd { position: closed.end_position, offset: closed.end_offset },
            bytes_max: CHUNK_BYTES,
            markers: false,
            payloads: PayloadCheck::Now,
            sharing: Sharing::Lend,
        };
        while read.from < closed.end_offset && !self.store.is_closing() {
            let permit = self
                .store
                .read_queue
                .acquire(chunk_bytes_for(&read), ReadPriority::Background)
                .await;
            let answer = reader.read(read).await;
            drop(permit);
            match answer {
                Ok(answer) if answer.batches.is_empty() => return true,
                Ok(answer) => {
                    let bytes = answer.cursor.position.0 - read.cursor.position.0;
                    (read.from, read.cursor) = (answer.next_offset, answer.cursor);
                    drop(answer);
                    self.store.counters.scrubbed_bytes.add(bytes);
                    self.throttle_scrub(bytes).await;
                }
                Err(SegmentReadError::ArenaFull { bytes })
                    if !self.store.disk.arena().could_lend(bytes) =>
                {
                    tracing::warn!(partition = %self.id, segment = %closed.segment, bytes,
                        "cannot scrub a segment: its groups do not fit in the shard's memory");
                    return false;
                }
                Err(SegmentReadError::ArenaFull { .. }) => {
                    self.store.memory.wait_for_memory().await
                }
                Err(SegmentReadError::NewerVersion { .. }) => return false,
                Err(error) => {
                    tracing::error!(partition = %self.id, %error, "scrubbing found damage");
                    return true;
                }
            }
        }
        false
    }

    /// Like [`is_damaged`](Self::is_damaged), for a packed segment.
    async fn is_packed_damaged(&self, segment: &ClosedSegment) -> bool {
        let mut from = segment.base_offset.max(self.offsets.start());
        while from < segment.end_offset && !self.store.is_closing() {
            let offsets = from..segment.end_offset;
            match self.read_packed(segment, offsets, CHUNK_BYTES, ReadPriority::Background).await {
                Ok(batches) => {
                    let bytes = bytes_of(&batches) as u64;
                    from = batches.last().map_or(segment.end_offset, |last| last.next_offset());
                    self.store.counters.scrubbed_bytes.add(bytes);
                    self.throttle_scrub(bytes).await;
                }
                Err(_) if !self.has_packed(segment, from) => return false,
                Err(SegmentReadError::NewerVersion { .. }) => return false,
                Err(SegmentReadError::Disk(error)) if error.is_out_of_files() => return false,
                Err(error) => {
                    tracing::error!(partition = %self.id, %error, "scrubbing found damage");
                    return true;
                }
            }
        }
        false
    }

    async fn throttle_scrub(&self, bytes: u64) {
        let rate = self.store.limits.scrub_bytes_per_second.max(1) as u64;
        self.store.runtime.sleep(Duration::from_micros(bytes * 1_000_000 / rate)).await;
    }
}
