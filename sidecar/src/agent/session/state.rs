//! [`SessionState`]: the current session, shared by the control session and the lease thread.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_engine::io::clock::ClockReading;
use palisade_sidecar_metadata::wire::session::Leader;
use tokio::sync::watch;

use crate::agent::sync::lock;

/// The node's session with the metadata leader.
///
/// Sessions are numbered from 1 by their generation, and at most one is open. Either thread may
/// end it. The first reason given is the one that counts.
#[derive(Debug)]
pub(crate) struct SessionState {
    /// The open session.
    target: watch::Sender<Option<SessionTarget>>,
    /// The generation of the last session that ended, and the reason.
    ended: watch::Sender<(u64, SessionEnd)>,
    /// When the last confirmed renewal or registration was sent.
    confirmed: Mutex<Option<ClockReading>>,
    sessions: AtomicU64,
    renewals: AtomicU64,
    backoffs: AtomicU64,
}

/// Everything that the lease thread needs to renew the lease of one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionTarget {
    /// The number of the session within this process.
    pub(crate) generation: u64,
    pub(crate) address: String,
    pub(crate) voter: String,
    pub(crate) cluster: u128,
    pub(crate) node: NodeId,
    pub(crate) incarnation: u64,
    pub(crate) lease: Duration,
    pub(crate) renew_every: Duration,
}

/// How a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The connection broke, or the voter no longer knows the session.
    Lost,
    /// The voter is not the leader.
    NotLeading(Option<Leader>),
    /// This incarnation was declared gone, so the next one starts.
    DeclaredGone,
    /// The node's own registration has changed, so it registers again at once.
    Again,
    /// Another process has a session under this name.
    InUse {
        /// The data address of that process.
        address: String,
    },
    /// The registration was refused temporarily.
    Later {
        /// The delay before the next attempt.
        pause: Duration,
        /// A description for operators.
        reason: String,
    },
}

impl Default for SessionState {
    fn default() -> SessionState {
        SessionState {
            target: watch::channel(None).0,
            ended: watch::channel((0, SessionEnd::Lost)).0,
            confirmed: Mutex::default(),
            sessions: AtomicU64::new(0),
            renewals: AtomicU64::new(0),
            backoffs: AtomicU64::new(0),
        }
    }
}

impl SessionState {
    /// Opens the next session and returns its generation, which is also passed to `target`.
    pub(crate) fn begin(&self, target: impl FnOnce(u64) -> SessionTarget) -> u64 {
        let generation = self.sessions.fetch_add(1, Ordering::Relaxed) + 1;
        let target = target(generation);
        assert_eq!(target.generation, generation, "a session keeps the generation it was given");
        let before = self.target.send_replace(Some(target));
        assert!(before.is_none(), "a session ends before the next one begins");
        generation
    }

    /// Ends the session `generation`. Does nothing if that session has already ended.
    pub(crate) fn end(&self, generation: u64, end: SessionEnd) {
        self.target.send_if_modified(|target| {
            target.take_if(|target| target.generation == generation).is_some()
        });
        self.ended.send_if_modified(|ended| {
            let is_first = ended.0 < generation;
            if is_first {
                *ended = (generation, end);
            }
            is_first
        });
    }

    /// Waits until the session `generation` has ended, and returns the reason.
    pub(crate) async fn ended(&self, generation: u64) -> SessionEnd {
        let mut ended = self.ended.subscribe();
        let ended = ended.wait_for(|(last, _)| *last >= generation).await;
        ended.map_or(SessionEnd::Lost, |ended| ended.1.clone())
    }

    pub(crate) fn watch_target(&self) -> watch::Receiver<Option<SessionTarget>> {
        self.target.subscribe()
    }

    /// Returns the name of the voter that the open session is with.
    pub(crate) fn voter(&self) -> Option<String> {
        self.target.borrow().as_ref().map(|target| target.voter.clone())
    }

    /// Records that the leader confirmed a renewal or registration that was sent at `sent`.
    pub(crate) fn record_confirmation(&self, sent: ClockReading) {
        *lock(&self.confirmed) = Some(sent);
    }

    /// Returns the age of the last confirmation by the metadata majority, or `None` before the
    /// first.
    pub(crate) fn metadata_age(&self, now: ClockReading) -> Option<Duration> {
        lock(&self.confirmed).map(|sent| now.elapsed_for_holder(sent))
    }

    /// Counts a renewal that the engine accepted.
    pub(crate) fn count_renewal(&self) {
        self.renewals.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a connection attempt that was delayed by backoff.
    pub(crate) fn count_backoff(&self) {
        self.backoffs.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many sessions this process has opened.
    pub(crate) fn sessions(&self) -> u64 {
        self.sessions.load(Ordering::Relaxed)
    }

    pub(crate) fn renewals(&self) -> u64 {
        self.renewals.load(Ordering::Relaxed)
    }

    pub(crate) fn backoffs(&self) -> u64 {
        self.backoffs.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(generation: u64) -> SessionTarget {
        SessionTarget {
            generation,
            address: String::new(),
            voter: format!("v{generation}"),
            cluster: 1,
            node: NodeId::of(1),
            incarnation: 1,
            lease: Duration::ZERO,
            renew_every: Duration::ZERO,
        }
    }

    #[tokio::test]
    async fn first_reason_for_the_end_of_a_session_wins() {
        let state = SessionState::default();
        let generation = state.begin(target);

        state.end(generation, SessionEnd::DeclaredGone);
        state.end(generation, SessionEnd::Lost);

        assert_eq!(state.ended(generation).await, SessionEnd::DeclaredGone);
        assert_eq!(state.voter(), None);
    }

    #[test]
    fn late_end_of_an_old_session_leaves_the_new_one_open() {
        let state = SessionState::default();
        let old = state.begin(target);
        state.end(old, SessionEnd::Lost);
        state.begin(target);

        state.end(old, SessionEnd::Lost);

        assert_eq!((state.voter().as_deref(), state.sessions()), (Some("v2"), 2));
    }
}
