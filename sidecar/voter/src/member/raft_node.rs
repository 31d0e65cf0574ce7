//! The openraft instance of a voter, with its log and its state machine.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::{RaftMetrics, ServerState, Vote};
use palisade_sidecar_metadata::state::View;
use tokio::sync::watch;
use tokio::time::Instant;
use uuid::Uuid;

use crate::raft::{Followers, LogStore, Raft, RaftId, StateMachine, VoterNode};

type Metrics = watch::Receiver<RaftMetrics<RaftId, VoterNode>>;

/// One member of the Raft group. It reports what the Raft core believes, which may be stale.
pub(crate) struct RaftNode {
    id: RaftId,
    raft: Raft,
    machine: StateMachine,
    log: LogStore,
    followers: Followers,
    /// The core's metrics, and the time at which their latest update was first seen.
    activity: Mutex<(Metrics, Instant)>,
}

impl RaftNode {
    pub(crate) fn new(
        id: RaftId,
        raft: Raft,
        machine: StateMachine,
        log: LogStore,
        followers: Followers,
    ) -> RaftNode {
        let activity = Mutex::new((raft.metrics(), Instant::now()));
        RaftNode { id, raft, machine, log, followers, activity }
    }

    pub(crate) fn id(&self) -> RaftId {
        self.id
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) fn machine(&self) -> &StateMachine {
        &self.machine
    }

    pub(crate) fn log(&self) -> &LogStore {
        &self.log
    }

    pub(crate) fn metrics(&self) -> Metrics {
        self.raft.metrics()
    }

    /// Returns the metadata that this voter has applied.
    pub(crate) fn view(&self) -> Arc<View> {
        self.machine.view()
    }

    /// Returns the current term if the Raft core is running and considers itself the leader.
    pub(crate) fn leader_term(&self) -> Option<u64> {
        let metrics = self.metrics();
        let metrics = metrics.borrow();
        let leads = metrics.state == ServerState::Leader && metrics.running_state.is_ok();
        leads.then_some(metrics.current_term)
    }

    /// Returns when the Raft core last published its metrics. It publishes them with every
    /// heartbeat, unless it is blocked on its disk.
    pub(crate) fn last_active(&self) -> Instant {
        let mut activity = self.activity.lock().unwrap_or_else(PoisonError::into_inner);
        let (metrics, seen_at) = &mut *activity;
        if metrics.has_changed().unwrap_or(false) {
            metrics.mark_unchanged();
            *seen_at = Instant::now();
        }
        *seen_at
    }

    /// Returns the current term, and when a majority last acknowledged a message of the Raft core.
    pub(crate) fn last_quorum_ack(&self) -> (u64, Option<Instant>) {
        let (term, age_ms) = {
            let metrics = self.metrics();
            let metrics = metrics.borrow();
            (metrics.current_term, metrics.millis_since_quorum_ack)
        };
        (term, age_ms.and_then(|ms| self.last_active().checked_sub(Duration::from_millis(ms))))
    }

    /// Returns the newest leader or candidate that this voter has accepted, or `None` once the Raft
    /// core has stopped.
    pub(crate) async fn vote(&self) -> Option<Vote<RaftId>> {
        self.raft.with_raft_state(|state| *state.vote_ref()).await.ok()
    }

    /// Returns an index that the process `run` of a member acknowledged to this leader and no
    /// longer has.
    pub(crate) fn lost_by(&self, id: RaftId, run: Uuid) -> Option<u64> {
        self.followers.lost(self.log.vote()?, id, run)
    }
}
