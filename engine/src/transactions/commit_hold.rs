//! Lets a backup read all logs and positions between two commits of a coordinator.
//!
//! The backup's correctness rests only on the *mark*, which changes with every decision to commit.
//! The *hold* makes commits wait, so that the mark stays the same on a busy coordinator too.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_engine_format::transaction::Decision;
use tokio::sync::{Notify, oneshot};

use super::ledger::Ledger;
use super::record::Phase;
use crate::handles::Partition;
use crate::keyed::StateError;
use crate::keyed::table::Table;
use crate::keyed::table_task::TableHandle;
use crate::partition::Freshness;

/// The longest hold. Source: below the 10 s after which Kafka Streams lets a transaction expire.
const LENGTH_MAX: Duration = Duration::from_secs(8);
/// The longest wait for the commits that were decided before a hold.
const DELIVERY_WAIT_MAX: Duration = Duration::from_secs(1);

/// The state of a coordinator at one instant of a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// Two equal marks show that the coordinator has decided no commit in between.
    pub mark: u64,
    /// The streams of the commits that some participant may still lack.
    pub unfinished: BTreeSet<String>,
}

/// The hold of one coordinator.
#[derive(Debug)]
pub(crate) struct CommitHold {
    table: TableHandle,
    log: Partition,
    state: Mutex<State>,
    /// Fires when a hold is released, and after each attempt to deliver a decision.
    changed: Notify,
}

/// Its times are monotonic.
#[derive(Debug, Default)]
struct State {
    start: Duration,
    end: Duration,
    /// How many backups have joined the current hold, and have not released it.
    holders: usize,
    /// It is random, so that no other coordinator of the partition has it too.
    mark: Option<u64>,
}

impl State {
    /// Begins a hold, or joins the current one within its limit. Between two holds, commits get as
    /// much time as the first has taken; the error says how much of that is left.
    fn begin(&mut self, length: Duration, now: Duration) -> Result<(), Duration> {
        if now < self.end {
            self.end = self.end.max(now.saturating_add(length)).min(self.start + LENGTH_MAX);
            self.holders += 1;
            return Ok(());
        }
        let rest = (self.end - self.start).saturating_sub(now - self.end);
        if !rest.is_zero() {
            return Err(rest);
        }
        self.start = now;
        self.end = now + length.min(LENGTH_MAX);
        self.holders = 1;
        Ok(())
    }

    fn release(&mut self, now: Duration) {
        self.holders = self.holders.saturating_sub(1);
        if self.holders == 0 {
            self.end = self.end.min(now).max(self.start);
        }
    }

    fn admit_commit(&mut self, now: Duration) -> bool {
        let is_free = now >= self.end;
        if is_free {
            self.mark = None;
        }
        is_free
    }
}

impl CommitHold {
    pub(super) fn new(table: TableHandle, log: Partition) -> CommitHold {
        CommitHold { table, log, state: Mutex::default(), changed: Notify::new() }
    }

    /// Makes new commits wait for at most `length`, and waits a little for the decided ones to
    /// reach their participants. A `length` of zero releases the hold instead.
    pub(crate) async fn hold(self: &Arc<Self>, length: Duration) -> Result<Held, StateError> {
        if length.is_zero() {
            self.state().release(self.now());
            self.wake();
            return self.observe().await;
        }
        while let Some(rest) = self.begin(length) {
            self.sleep(rest).await?;
        }
        let give_up_at = self.now() + DELIVERY_WAIT_MAX.min(length / 2);
        loop {
            let changed = self.changed.notified();
            let held = self.observe().await?;
            let left = give_up_at.saturating_sub(self.now());
            if held.unfinished.is_empty() || left.is_zero() {
                return Ok(held);
            }
            tokio::select! {
                biased;
                () = changed => {}
                slept = self.sleep(left) => slept?,
            }
        }
    }

    /// Returns whether a commit may be decided now. Call it in the table's task, with the decision.
    pub(super) fn admit_commit(&self) -> bool {
        self.state().admit_commit(self.now())
    }

    /// Waits until the hold may have ended.
    pub(super) async fn wait(&self) -> Result<(), StateError> {
        let changed = self.changed.notified();
        let left = self.state().end.saturating_sub(self.now());
        if left.is_zero() {
            return Ok(());
        }
        tokio::select! {
            biased;
            () = changed => Ok(()),
            slept = self.sleep(left) => slept,
        }
    }

    pub(super) fn wake(&self) {
        self.changed.notify_waiters();
    }

    fn begin(&self, length: Duration) -> Option<Duration> {
        self.state().begin(length, self.now()).err()
    }

    async fn observe(self: &Arc<Self>) -> Result<Held, StateError> {
        let hold = self.clone();
        let fresh = u64::try_from(self.log.random_u128() >> 64).expect("it has 64 bits");
        let observe = move |table: &Table| {
            let mut unfinished = BTreeSet::new();
            for name in Ledger(table).names(false, "", usize::MAX) {
                let status = Ledger(table).status(&name)?;
                let committing =
                    status.iter().filter(|status| status.phase == Phase::Ending(Decision::Commit));
                let participants = committing.flat_map(|status| &status.participants);
                unfinished.extend(participants.map(|participant| participant.stream.to_string()));
            }
            let mark = *hold.state().mark.get_or_insert(fresh);
            Ok(Held { mark, unfinished })
        };
        self.table.read(Freshness::Latest, observe).await?
    }

    /// Uses the shard's timer, because the caller may have none.
    async fn sleep(&self, duration: Duration) -> Result<(), StateError> {
        let (mut sender, elapsed) = oneshot::channel();
        self.log.spawn(move |runtime| async move {
            let has_elapsed = tokio::select! {
                biased;
                () = sender.closed() => false,
                () = runtime.sleep(duration) => true,
            };
            if has_elapsed {
                _ = sender.send(());
            }
        });
        elapsed.await.or(Err(StateError::Closed))
    }

    fn now(&self) -> Duration {
        self.log.clock().now().monotonic_raw
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn hold_is_bounded_and_leaves_commits_as_much_time_as_it_took() {
        let mut state = State { mark: Some(7), ..State::default() };

        assert_eq!(state.begin(Duration::MAX, SECOND), Ok(()));
        assert_eq!(state.begin(Duration::MAX, 8 * SECOND), Ok(()));

        assert_eq!((state.admit_commit(8 * SECOND), state.mark), (false, Some(7)));
        assert_eq!((state.admit_commit(9 * SECOND), state.mark), (true, None));
        assert_eq!(state.begin(SECOND, 10 * SECOND), Err(7 * SECOND));
        assert_eq!(state.begin(SECOND, 17 * SECOND), Ok(()));
        state.release(17 * SECOND);
        assert!(state.admit_commit(17 * SECOND));
    }

    #[test]
    fn hold_lasts_until_each_backup_has_released_it() {
        let mut state = State::default();
        assert_eq!(state.begin(2 * SECOND, SECOND), Ok(()));
        assert_eq!(state.begin(4 * SECOND, 2 * SECOND), Ok(()));

        state.release(2 * SECOND);

        assert!(!state.admit_commit(5 * SECOND));
        state.release(5 * SECOND);
        assert!(state.admit_commit(5 * SECOND));
    }
}
