//! [`ConnectionLimit`]: bounds the connections of a port by evicting the one that has been idle
//! longest. Idle connections can then use up neither the file descriptors nor the port's slots.
//!
//! It reads no clock and spawns no task, so it works on both tokio and the engine's runtime.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A connection that a [`ConnectionLimit`] may close.
pub trait Evictable {
    /// A point in time, or a sequence number.
    type Time: Ord;

    /// Returns when the connection was last active. `None` protects the connection from eviction:
    /// it is waiting for a response, or has already been evicted.
    fn idle_since(&self) -> Option<Self::Time>;

    /// Tells the connection to close. It may drop its [`Slot`] later.
    fn evict(&self);
}

/// The right to keep one connection open. Dropping it frees the slot.
pub type Slot = OwnedSemaphorePermit;

/// The connection slots of one port.
#[derive(Debug)]
pub struct ConnectionLimit<C> {
    slots: Arc<Semaphore>,
    capacity: usize,
    /// How many slots may be in use now; at most `capacity`.
    limit: AtomicUsize,
    connections: Mutex<Vec<Weak<C>>>,
}

impl<C: Evictable> ConnectionLimit<C> {
    /// Creates `capacity` free slots.
    ///
    /// # Panics
    ///
    /// If `capacity` is zero.
    pub fn new(capacity: usize) -> ConnectionLimit<C> {
        assert!(capacity > 0, "a port accepts at least one connection");
        ConnectionLimit {
            slots: Arc::new(Semaphore::new(capacity)),
            capacity,
            limit: AtomicUsize::new(capacity),
            connections: Mutex::default(),
        }
    }

    /// Takes a slot if the port is below its limit.
    pub fn try_acquire(&self) -> Option<Slot> {
        if self.in_use() >= self.limit() {
            return None;
        }
        self.slots.clone().try_acquire_owned().ok()
    }

    /// Waits for a slot, to replace a connection that was just evicted. Only the capacity applies
    /// here, and not a lower limit.
    #[expect(clippy::missing_panics_doc, reason = "the semaphore is never closed")]
    pub async fn acquire(&self) -> Slot {
        self.slots.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Makes a connection a candidate for eviction until it is dropped.
    pub fn track(&self, connection: &Arc<C>) {
        let mut connections = self.connections();
        if connections.len() == connections.capacity() {
            connections.retain(|connection| connection.strong_count() > 0);
        }
        connections.push(Arc::downgrade(connection));
    }

    /// Evicts up to `count` connections, the longest idle first, and returns how many it evicted.
    pub fn evict(&self, count: usize) -> usize {
        if count == 0 {
            return 0;
        }
        let connections = self.connections();
        let open = connections.iter().filter_map(Weak::upgrade);
        let mut idle: Vec<_> = open.filter_map(|it| Some((it.idle_since()?, it))).collect();
        if count < idle.len() {
            idle.select_nth_unstable_by(count, |a, b| a.0.cmp(&b.0));
            idle.truncate(count);
        }
        for (_, connection) in &idle {
            connection.evict();
        }
        idle.len()
    }

    /// Changes the limit, evicts idle connections above it, and returns how many it evicted.
    ///
    /// # Panics
    ///
    /// If `limit` exceeds the capacity.
    pub fn set_limit(&self, limit: usize) -> usize {
        assert!(limit <= self.capacity, "the limit stays within the capacity");
        self.limit.store(limit, Ordering::Relaxed);
        self.evict(self.in_use().saturating_sub(limit))
    }

    pub fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    pub fn in_use(&self) -> usize {
        self.capacity - self.slots.available_permits()
    }

    /// Waits until every slot is free.
    pub async fn all_closed(&self) {
        let all = u32::try_from(self.capacity).unwrap_or(u32::MAX);
        drop(self.slots.acquire_many(all).await);
    }

    fn connections(&self) -> MutexGuard<'_, Vec<Weak<C>>> {
        // The list is valid at every step, so poisoning can be ignored.
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    struct Fake {
        idle_since: Option<u32>,
        is_evicted: AtomicBool,
        _slot: Slot,
    }

    impl Evictable for Fake {
        type Time = u32;

        fn idle_since(&self) -> Option<u32> {
            self.idle_since.filter(|_| !self.is_evicted.load(Ordering::Relaxed))
        }

        fn evict(&self) {
            self.is_evicted.store(true, Ordering::Relaxed);
        }
    }

    fn open(limit: &ConnectionLimit<Fake>, idle_since: Option<u32>) -> Arc<Fake> {
        let _slot = limit.try_acquire().unwrap();
        let connection = Arc::new(Fake { idle_since, is_evicted: AtomicBool::new(false), _slot });
        limit.track(&connection);
        connection
    }

    #[test]
    fn lower_limit_evicts_the_longest_idle_connections_and_no_busy_one() {
        let limit = ConnectionLimit::new(8);
        let open = [Some(9), Some(1), None, Some(2)].map(|since| open(&limit, since));

        assert_eq!(limit.set_limit(2), 2);

        let evicted = open.each_ref().map(|it| it.is_evicted.load(Ordering::Relaxed));
        assert_eq!(evicted, [false, true, false, true]);
        assert!(limit.try_acquire().is_none());
        assert_eq!(limit.evict(4), 1, "one idle connection was left");
    }

    #[test]
    fn closed_connection_frees_its_slot_and_is_not_evicted() {
        let limit = ConnectionLimit::new(1);
        let connection = open(&limit, Some(1));
        assert!(limit.try_acquire().is_none());

        drop(connection);

        assert_eq!((limit.in_use(), limit.evict(1)), (0, 0));
        assert!(limit.try_acquire().is_some());
    }
}
