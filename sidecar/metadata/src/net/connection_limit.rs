//! [`ConnectionLimit`]: the one rule for idle connections, which every port follows. At its limit,
//! a port evicts the connections that have been idle longest. It closes any connection that has
//! been idle for ten minutes, and refuses a new one only while all others are in use.
//!
//! It reads no clock and spawns no task, so it works on both tokio and the engine's runtime.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::Notify;

/// The interval between two calls of [`ConnectionLimit::sweep`].
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// A connection is closed after ten idle minutes. Source: Kafka's `connections.max.idle.ms`.
const IDLE_SWEEPS_MAX: usize = 120;
/// A refusal counts as recent for five minutes.
const RECENT_SWEEPS: usize = 60;
/// At the limit, one in this many connections is evicted at once. Each eviction scans all of them,
/// so single evictions would keep the port busy during a flood.
const CONNECTIONS_PER_EVICTED: usize = 128;
/// A connection must have been idle for a grace period before a new one evicts it. A port can
/// replace all of its connections once in that period, so the period grows with the limit: any port
/// then clears a full backlog of 4,096 silent connections in about half a second.
const GRACE_PER_CONNECTION: Duration = Duration::from_micros(125);
const GRACE_MIN: Duration = Duration::from_millis(1);
const GRACE_MAX: Duration = Duration::from_millis(50);

/// Bounds the connections of a port, and closes its idle ones. Clones share the connections.
#[derive(Clone, Debug)]
pub struct ConnectionLimit(Arc<Shared>);

/// A connection's slot in a [`ConnectionLimit`]. Dropping it frees the slot.
#[derive(Debug)]
pub struct ConnectionSlot(Arc<Activity>);

#[derive(Debug, Default)]
struct Shared {
    limit: AtomicUsize,
    open: AtomicUsize,
    freed: Notify,
    connections: Mutex<Vec<Weak<Activity>>>,
    /// Stands in for a clock. It advances with each new connection, grace period and sweep, and
    /// requests only read it.
    epoch: AtomicU64,
    /// A connection whose last activity is below this epoch has been idle for the grace period.
    graced_end: AtomicU64,
    /// The latest sweeps, the newest first.
    sweeps: Mutex<VecDeque<Sweep>>,
    evicted: AtomicU64,
    refused: AtomicU64,
}

/// The epoch that a sweep began, and the number of refusals until then.
#[derive(Clone, Copy, Debug)]
struct Sweep {
    epoch: u64,
    refused: u64,
}

#[derive(Debug)]
struct Activity {
    shared: Arc<Shared>,
    last_epoch: AtomicU64,
    is_busy: AtomicBool,
    /// The connection must close unless it has been active in this epoch or later. Zero if it has
    /// not been evicted.
    evicted_end: AtomicU64,
    eviction: Notify,
}

impl ConnectionLimit {
    /// How long a new connection usually waits at the limit, before it is refused.
    pub const ADMIT_WITHIN: Duration = Duration::from_millis(250);

    pub(super) fn new(limit: usize) -> ConnectionLimit {
        ConnectionLimit(Arc::new(Shared { limit: limit.into(), ..Shared::default() }))
    }

    /// Returns a slot for a new connection, if necessary by evicting idle ones. `sleep` is the
    /// timer of the caller's runtime.
    ///
    /// Returns `None`, and counts a refusal, if all connections stay in use for the time `within`.
    pub async fn admit<F: Future<Output = ()>>(
        &self,
        within: Duration,
        sleep: impl Fn(Duration) -> F,
    ) -> Option<ConnectionSlot> {
        if let Some(slot) = self.try_acquire() {
            return Some(slot);
        }
        let limit = self.limit();
        let grace = GRACE_PER_CONNECTION * u32::try_from(limit).unwrap_or(u32::MAX);
        let grace = grace.clamp(GRACE_MIN, GRACE_MAX);
        let mut waited = Duration::ZERO;
        while waited < within {
            let began = self.advance();
            let count = limit.div_ceil(CONNECTIONS_PER_EVICTED);
            let evicted = self.evict(count, self.0.graced_end.load(Relaxed));
            // Evicted connections get time to close, so that no more are evicted than needed.
            let pause = if evicted > 0 { GRACE_MAX } else { grace };
            tokio::select! {
                biased;
                slot = self.acquire() => return Some(slot),
                () = sleep(pause) => waited += pause,
            }
            self.0.graced_end.fetch_max(began, Relaxed);
        }
        self.0.refused.fetch_add(1, Relaxed);
        None
    }

    /// Returns a slot that is never evicted, for a connection whose protocol has its own
    /// heartbeats. Returns `None`, and counts a refusal, at the limit.
    pub fn reserve(&self) -> Option<ConnectionSlot> {
        let slot = self.try_acquire();
        match &slot {
            Some(slot) => slot.set_busy(true),
            None => _ = self.0.refused.fetch_add(1, Relaxed),
        }
        slot
    }

    /// Changes the limit, and evicts the idle connections above it.
    pub fn set_limit(&self, limit: usize) {
        if self.0.limit.swap(limit, Relaxed) < limit {
            self.0.freed.notify_waiters();
        }
        self.evict_idlest(self.open().saturating_sub(limit));
    }

    /// Evicts up to `count` idle connections, for example to free file descriptors.
    pub fn evict_idlest(&self, count: usize) {
        if count > 0 {
            self.evict(count, self.advance());
        }
    }

    /// Returns the most connections that may be open.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.limit.load(Relaxed)
    }

    /// Returns the number of slots in use.
    #[must_use]
    pub fn open(&self) -> usize {
        self.0.open.load(Relaxed)
    }

    /// Waits until every slot is free.
    pub async fn all_closed(&self) {
        loop {
            let freed = self.0.freed.notified();
            if self.open() == 0 {
                return;
            }
            freed.await;
        }
    }

    pub(super) fn evicted(&self) -> u64 {
        self.0.evicted.load(Relaxed)
    }

    pub(super) fn refused(&self) -> u64 {
        self.0.refused.load(Relaxed)
    }

    pub(super) fn refused_recently(&self) -> u64 {
        let before = lock(&self.0.sweeps).get(RECENT_SWEEPS).map_or(0, |sweep| sweep.refused);
        self.refused().saturating_sub(before)
    }

    /// Evicts the connections that have been idle for too long.
    pub(super) fn sweep(&self) {
        let mut sweeps = lock(&self.0.sweeps);
        if let Some(previous) = sweeps.front() {
            self.0.graced_end.fetch_max(previous.epoch, Relaxed);
        }
        sweeps.push_front(Sweep { epoch: self.advance(), refused: self.refused() });
        sweeps.truncate(IDLE_SWEEPS_MAX + 1);
        if let Some(oldest) = sweeps.get(IDLE_SWEEPS_MAX) {
            self.evict(usize::MAX, oldest.epoch);
        }
    }

    /// Returns an epoch that is later than all activity so far.
    fn advance(&self) -> u64 {
        self.0.epoch.fetch_add(1, Relaxed) + 1
    }

    fn try_acquire(&self) -> Option<ConnectionSlot> {
        let take = |open: usize| (open < self.limit()).then_some(open + 1);
        self.0.open.fetch_update(Relaxed, Relaxed, take).ok()?;
        let activity = Arc::new(Activity {
            shared: self.0.clone(),
            last_epoch: AtomicU64::new(self.advance()),
            is_busy: AtomicBool::new(false),
            evicted_end: AtomicU64::new(0),
            eviction: Notify::new(),
        });
        // A connection that is active from now on has been idle for less time than this one.
        self.advance();
        let mut connections = lock(&self.0.connections);
        if connections.len() == connections.capacity() {
            connections.retain(|connection| connection.strong_count() > 0);
        }
        connections.push(Arc::downgrade(&activity));
        Some(ConnectionSlot(activity))
    }

    async fn acquire(&self) -> ConnectionSlot {
        loop {
            let freed = self.0.freed.notified();
            if let Some(slot) = self.try_acquire() {
                return slot;
            }
            freed.await;
        }
    }

    /// Evicts up to `count` of the connections that have been idle since before `epoch_end`, the
    /// longest idle first. Returns their number.
    fn evict(&self, count: usize, epoch_end: u64) -> usize {
        let mut idle: Vec<_> = lock(&self.0.connections)
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|activity| activity.evicted_end.load(Relaxed) == 0)
            .filter(|activity| activity.is_idle_before(epoch_end))
            .map(|activity| (activity.last_epoch.load(Relaxed), activity))
            .collect();
        if count < idle.len() {
            idle.select_nth_unstable_by_key(count, |(last_epoch, _)| *last_epoch);
            idle.truncate(count);
        }
        for (_, activity) in &idle {
            activity.evicted_end.store(epoch_end, Relaxed);
            activity.eviction.notify_one();
        }
        idle.len()
    }
}

impl ConnectionSlot {
    /// Records that the connection is in use now, which cancels an eviction.
    pub fn touch(&self) {
        self.0.last_epoch.store(self.0.shared.epoch.load(Relaxed), Relaxed);
    }

    /// Records whether the peer waits for a response. A busy connection is never evicted.
    pub fn set_busy(&self, is_busy: bool) {
        self.touch();
        self.0.is_busy.store(is_busy, Relaxed);
    }

    /// Resolves when the connection must close. The future does not hold the slot, and never
    /// resolves once the slot is dropped.
    pub fn evicted(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        let activity = self.0.clone();
        async move {
            loop {
                activity.eviction.notified().await;
                if activity.is_idle_before(activity.evicted_end.load(Relaxed)) {
                    activity.shared.evicted.fetch_add(1, Relaxed);
                    return;
                }
                activity.evicted_end.store(0, Relaxed);
            }
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        // A future from `evicted` may outlive the slot.
        self.0.is_busy.store(true, Relaxed);
        self.0.shared.open.fetch_sub(1, Relaxed);
        self.0.shared.freed.notify_waiters();
    }
}

impl Activity {
    fn is_idle_before(&self, epoch_end: u64) -> bool {
        !self.is_busy.load(Relaxed) && self.last_epoch.load(Relaxed) < epoch_end
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The values are valid at every step, so poisoning can be ignored.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
#[path = "connection_limit_tests.rs"]
mod tests;
