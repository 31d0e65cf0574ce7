//! The periodic duties of a shard towards its partitions. None of them walks all partitions.
//!
//! Code that changes a partition calls `note_changed`. The next inspection lists the partition for
//! the slower duties that concern it, and each duty keeps it for as long as there is work.

use std::time::Duration;

use crate::partition::context::LogContext;
use crate::partition::log::PartitionLog;
use crate::resources::Duty;

impl PartitionLog {
    /// Lists the partition for the next inspection.
    #[inline]
    pub(crate) fn note_changed(&self) {
        self.watch(Duty::Inspect);
    }

    #[inline]
    pub(crate) fn watch(&self, duty: Duty) {
        self.context.watched.add(duty, self);
    }

    /// Returns whether a new record can give the shard's watchdog something to do.
    pub(crate) fn has_duties(&self) -> bool {
        !self.state.borrow().role.is_sole() || self.stored.settings.get().retention.is_limited()
    }

    /// Updates the partition's gauges and lists it for its duties. Returns when its oldest write in
    /// flight was submitted, on CLOCK_BOOTTIME.
    fn inspect(&self) -> Option<Duration> {
        let state = self.state.borrow();
        self.status.set_preallocated(self.stored.update_preallocated());
        // The failed write of a stopped log stays at the front of its queue.
        if self.stored.lifecycle.is_stopped() {
            return None;
        }
        let oldest_write = self.stored.oldest_write();
        let duties = [
            (Duty::Inspect, oldest_write.is_some()),
            (Duty::SampleLag, state.role.is_leader()),
            (Duty::Repair, self.stored.has_damage()),
            (Duty::Retention, self.stored.settings.get().retention.is_limited()),
            (Duty::SaveCommitted, !self.context.is_standalone()),
        ];
        for (duty, _) in duties.into_iter().filter(|(_, is_needed)| *is_needed) {
            self.watch(duty);
        }
        oldest_write
    }
}

impl LogContext {
    /// Inspects the partitions that have changed, and publishes the shard's gauges. Lease renewals
    /// report a stalled disk by the age of the oldest write.
    pub(crate) fn inspect_changed(&self) {
        let oldest = self.watched.take(Duty::Inspect).filter_map(|log| log.inspect());
        let oldest = oldest.chain(self.store.oldest_write()).min();
        let micros =
            oldest.map_or(0, |at| u64::try_from(at.as_micros()).unwrap_or(u64::MAX).max(1));
        self.counters.oldest_write_us.set(micros);
        self.store.publish_preallocated();
    }

    /// Samples the replica lag of the owned partitions that have changed or are lagging. The
    /// previous round was at `before`. Both times are on CLOCK_BOOTTIME.
    pub(crate) fn sample_lag(&self, before: Duration, now: Duration) {
        self.watched.take(Duty::SampleLag).for_each(|log| log.sample_lag(before, now));
    }

    /// Starts or retries the repair of damaged segments.
    pub(crate) fn start_repairs(&self) {
        self.watched.take(Duty::Repair).for_each(|log| log.repair_if_due());
    }

    /// Starts retention for the partitions that have changed, or whose oldest record has expired.
    pub(crate) fn start_retention(&self) {
        if self.retention.has_timers() {
            let now = self.retention_time();
            while let Some(log) = self.retention.pop_expired(now) {
                log.watch(Duty::Retention);
            }
        }
        self.watched.take(Duty::Retention).for_each(|log| log.apply_retention_if_due());
    }
}
