//! Limits the connections of a voter's port that have not completed their handshake, so that silent
//! connections cannot block lease renewals or votes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::task::{AbortHandle, JoinSet};

use super::connection_limit::{ConnectionLimit, Evictable, Slot};

/// The pre-handshake connections of one port. At the limit, the oldest one is evicted.
#[derive(Debug)]
pub struct PendingHandshakes {
    limit: ConnectionLimit<Pending>,
    accepted: u64,
}

/// A connection's task holds this until the handshake is complete.
#[derive(Debug)]
pub struct PendingHandshake {
    _pending: Arc<Pending>,
}

#[derive(Debug)]
struct Pending {
    sequence: u64,
    /// `None` before the task is spawned, and after it is evicted.
    task: Mutex<Option<(AbortHandle, Slot)>>,
}

impl PendingHandshakes {
    pub fn new(connections_max: usize) -> PendingHandshakes {
        PendingHandshakes { limit: ConnectionLimit::new(connections_max), accepted: 0 }
    }

    /// Spawns the task of a new connection into `tasks`.
    pub fn serve<T: Future<Output = ()> + Send + 'static>(
        &mut self,
        tasks: &mut JoinSet<()>,
        connection: impl FnOnce(PendingHandshake) -> T,
    ) {
        // Every slot in use can be evicted, and an eviction frees its slot at once.
        let slot = loop {
            if let Some(slot) = self.limit.try_acquire() {
                break slot;
            }
            self.limit.evict(1);
        };
        self.accepted += 1;
        let pending = Arc::new(Pending { sequence: self.accepted, task: Mutex::default() });
        let task = tasks.spawn(connection(PendingHandshake { _pending: pending.clone() }));
        *pending.task() = Some((task, slot));
        self.limit.track(&pending);
    }
}

impl Pending {
    fn task(&self) -> MutexGuard<'_, Option<(AbortHandle, Slot)>> {
        self.task.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Evictable for Pending {
    type Time = u64;

    fn idle_since(&self) -> Option<u64> {
        self.task().is_some().then_some(self.sequence)
    }

    fn evict(&self) {
        if let Some((task, _slot)) = self.task().take() {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn oldest_pending_connection_is_evicted_and_an_identified_one_stays() {
        let mut pending = PendingHandshakes::new(2);
        let mut tasks = JoinSet::new();
        let (ended, mut ends) = tokio::sync::mpsc::unbounded_channel();
        for number in 0..5 {
            let ended = ended.clone();
            pending.serve(&mut tasks, |handshake| async move {
                // The second connection completes its handshake.
                let _handshake = (number != 1).then_some(handshake);
                struct End(i32, tokio::sync::mpsc::UnboundedSender<i32>);
                impl Drop for End {
                    fn drop(&mut self) {
                        let _ = self.1.send(self.0);
                    }
                }
                let _end = End(number, ended);
                std::future::pending::<()>().await;
            });
            tokio::task::yield_now().await;
        }

        let gone = [ends.recv().await, ends.recv().await];

        assert_eq!(gone, [Some(0), Some(2)]);
        assert_eq!(tasks.len(), 5, "no task has been joined");
        assert!(ends.try_recv().is_err(), "two pending connections and an identified one are left");
    }
}
