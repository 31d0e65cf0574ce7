//! The model of a queue: the states that each unfinished job may be in. It does no I/O.
//!
//! A lock is not a state here. A locked job has the state that it gets when the lock is lost.

use std::collections::BTreeMap;

use bytes::Bytes;
use palisade_engine::queue::{Delivery, QueueStats};
use palisade_engine::{Record, WallTime};

use super::possible::Possible;

pub(super) const DELIVERIES_MAX: u32 = 3;

/// More than the headers of a job's batch and its entry in a snapshot.
const JOB_OVERHEAD_BYTES: u64 = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Waiting { deliveries: u32 },
    Dead,
    Gone,
}

impl State {
    pub(super) const NEW: State = State::Waiting { deliveries: 0 };

    pub(super) fn after_failure(deliveries: u32) -> State {
        if deliveries < DELIVERIES_MAX { State::Waiting { deliveries } } else { State::Dead }
    }
}

struct Job {
    value: Bytes,
    /// The job must not be delivered before this time.
    due: WallTime,
    state: Possible<State>,
}

#[derive(Default)]
pub(super) struct Jobs {
    jobs: BTreeMap<u64, Job>,
    id_last: u64,
}

impl Jobs {
    /// Adds a job that is about to be sent, and returns its id, which is the record's key.
    pub(super) fn add(&mut self, value: Bytes, due: WallTime) -> u64 {
        self.id_last += 1;
        self.jobs.insert(self.id_last, Job { value, due, state: Possible::only(State::Gone) });
        self.allow(self.id_last, State::NEW);
        self.id_last
    }

    pub(super) fn allow(&mut self, id: u64, state: State) {
        self.job(id).state.allow(state);
    }

    #[track_caller]
    pub(super) fn observe(&mut self, id: u64, state: State) {
        self.job(id).state.observe(state);
        if state == State::Gone {
            self.jobs.remove(&id);
        }
    }

    /// Checks the content of a record, and returns its id.
    pub(super) fn identify(&mut self, record: &Record<'_>) -> u64 {
        let key = record.key().and_then(|key| key.try_into().ok()).expect("the key is an id");
        let id = u64::from_le_bytes(key);
        assert!(self.job(id).value == record.value(), "job {id} has changed");
        id
    }

    pub(super) fn deliver(&mut self, delivery: &Delivery, now: WallTime) -> u64 {
        let id = self.identify(&delivery.record.as_record());
        assert!(self.job(id).due <= now, "job {id} was delivered early");
        self.observe(id, State::Waiting { deliveries: delivery.deliveries - 1 });
        self.job(id).state = Possible::only(State::after_failure(delivery.deliveries));
        id
    }

    /// Allows for a `receive` without an answer, which may have delivered any job that was due.
    pub(super) fn allow_delivery(&mut self, now: WallTime) {
        for job in self.jobs.values_mut().filter(|job| job.due <= now) {
            for state in job.state.values().to_vec() {
                if let State::Waiting { deliveries } = state {
                    job.state.allow(State::after_failure(deliveries + 1));
                }
            }
        }
    }

    pub(super) fn allow_redrive(&mut self) {
        let dead = self.jobs.values_mut().filter(|job| job.state.values().contains(&State::Dead));
        dead.for_each(|job| job.state.allow(State::NEW));
    }

    pub(super) fn finish_redrive(&mut self) {
        self.jobs.values_mut().for_each(|job| job.state.rule_out(&State::Dead));
    }

    /// Checks the counts of a queue without locks, of whose dead jobs none was forwarded.
    pub(super) fn check(&self, stats: QueueStats) {
        let range = |is_counted: fn(&State) -> bool| {
            let states = self.jobs.values().map(|job| job.state.values());
            let least = states.clone().filter(|it| it.iter().all(is_counted)).count();
            least as u64..=states.filter(|it| it.iter().any(is_counted)).count() as u64
        };
        let waiting = range(|state| matches!(state, State::Waiting { .. }));
        let dead = range(|it| *it == State::Dead);
        let all = range(|it| *it != State::Gone);
        assert!(waiting.contains(&(stats.ready + stats.delayed)), "{waiting:?} wait: {stats:?}");
        assert!(dead.contains(&stats.dead), "{dead:?} are dead: {stats:?}");
        assert!(all.contains(&(stats.ready + stats.delayed + stats.dead)), "{all:?}: {stats:?}");
    }

    pub(super) fn unfinished_bytes(&self) -> u64 {
        self.jobs.values().map(|job| job.value.len() as u64 + JOB_OVERHEAD_BYTES).sum()
    }

    fn job(&mut self, id: u64) -> &mut Job {
        self.jobs.get_mut(&id).unwrap_or_else(|| panic!("job {id} is finished, or was never sent"))
    }
}
