//! The scrubber: periodically reads a shard's segments at a limited rate, to find damage
//! while other replicas can still repair it.

use std::rc::{Rc, Weak};
use std::time::Duration;

use palisade_engine_format::{ClosedSegment, StoredBatch};

use super::rebuild_segment::RepairError;
use super::verified_reader::{Verified, VerifiedReader};
use crate::log::StoredLog;
use crate::parts::segment::Sharing;
use crate::store::Store;

/// The delay before the first round, which leaves the device to clients right after a start.
const FIRST_AFTER: Duration = Duration::from_secs(60);

impl Store {
    /// Starts the scrubber for the lifetime of the shard, if the limits enable it.
    pub fn scrub_in_background(self: &Rc<Self>) {
        let rate = self.env.limits.scrub_bytes_per_second;
        let every = self.env.limits.scrub_every;
        if rate == 0 {
            return;
        }
        let store = Rc::downgrade(self);
        let runtime = self.env.runtime.clone();
        self.env.runtime.spawn(Box::pin(async move {
            runtime.sleep(FIRST_AFTER.min(every)).await;
            while let Some(store) = store.upgrade() {
                let began = store.env.clock.now();
                store.scrub_all().await;
                let took = store.env.clock.now().elapsed_for_holder(began);
                let is_over = store.env.is_closing();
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
                let Some(log) = log.upgrade().filter(|_| !self.env.is_closing()) else { break };
                match scrub(&log, closed).await {
                    Ok(()) | Err(RepairError::Trimmed) => {}
                    Err(error) => {
                        let partition = log.id;
                        let segment = closed.segment;
                        tracing::warn!(%partition, %segment, %error, "cannot scrub a segment");
                    }
                }
            }
        }
    }
}

/// The minimum pause between two rounds.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// Verifies the untrimmed records of a segment, and reports any damage.
async fn scrub(log: &Rc<StoredLog>, segment: ClosedSegment) -> Result<(), RepairError> {
    let store = &log.store;
    let mut from = segment.base_offset.max(log.offsets.start());
    let is_in_log = || log.state.borrow().segments.contains(&segment);
    if from >= segment.end_offset || !is_in_log() {
        return Ok(());
    }
    let mut reader = VerifiedReader::open(log, segment).await?;
    while from < segment.end_offset && !store.env.is_closing() {
        let bytes = match reader.read(from..segment.end_offset, Sharing::Lend).await? {
            Verified::Batches { batches, device_bytes } => {
                from = batches.last().map_or(segment.end_offset, StoredBatch::next_offset);
                device_bytes
            }
            Verified::Lost { .. } if !is_in_log() => break,
            Verified::Lost { cause, .. } => {
                let error = cause.map(tracing::field::display);
                tracing::error!(partition = %log.id, %from, error, "scrubbing found damage");
                log.report_damage(segment.segment);
                break;
            }
        };
        store.env.counters.scrubbed_bytes.add(bytes);
        let rate = store.env.limits.scrub_bytes_per_second.max(1) as u64;
        store.env.runtime.sleep(Duration::from_micros(bytes * 1_000_000 / rate)).await;
    }
    Ok(())
}
