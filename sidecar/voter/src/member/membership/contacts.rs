//! What a voter has learned about the other members from its pings. Readers get copies.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use uuid::Uuid;

use crate::raft::{Greeting, HelloRefusal, PeerReport, PingDetails};

/// The round-trip time is the minimum over this many pings, because the slower ones may have waited
/// for a busy machine.
const ROUND_TRIPS_KEPT: usize = 5;

/// The last known state of one other member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contact {
    /// When it last answered.
    pub(crate) heard: Option<Instant>,
    /// Whether the last attempt to reach it failed.
    pub(crate) is_broken: bool,
    /// Its latest report.
    pub(crate) report: PeerReport,
    /// Its storage and cluster, from the handshake.
    pub(crate) greeting: Option<Greeting>,
    /// The reason and the time of its latest refusal of this voter.
    pub(crate) refused: Option<(HelloRefusal, Instant)>,
    /// How far its wall clock is ahead of this one's, in milliseconds.
    pub(crate) clock_ahead_ms: Option<i64>,
    /// The id of the process that answers, while the connection to it is open.
    pub(crate) run: Option<Uuid>,
    /// The part of its latest answer that concerns this voter.
    pub(crate) account: PingDetails,
    /// An index at which its metadata differs from this voter's.
    pub(crate) differs_at: Option<u64>,
    /// An index that it acknowledged to this voter as the leader, and no longer has.
    pub(crate) lost_index: Option<u64>,
    /// Why a new TLS handshake with it fails, while an earlier connection is still open.
    pub(crate) handshake_error: Option<String>,
    round_trips: VecDeque<Duration>,
}

impl Contact {
    /// Whether the member has answered recently.
    pub(crate) fn answers(&self, silent: Duration) -> bool {
        !self.is_broken && self.heard.is_some_and(|heard| heard.elapsed() < silent)
    }

    /// Returns whether the member has answered recently, and has neither diverged nor lost entries.
    pub(crate) fn is_live(&self, silent: Duration) -> bool {
        self.answers(silent) && self.differs_at.is_none() && self.lost_index.is_none()
    }

    /// Returns whether the member is shown as live. A halted observer differs from the others, but
    /// they are still the majority, so it counts every member that answers.
    pub(crate) fn counts_as_live(&self, silent: Duration, is_observer_halted: bool) -> bool {
        if is_observer_halted { self.answers(silent) } else { self.is_live(silent) }
    }

    /// Returns why the member has stopped voting permanently, if it has reported that.
    pub(crate) fn halted(&self) -> Option<&str> {
        match &self.refused {
            Some((HelloRefusal::Halted { reason }, _)) => Some(reason),
            _ => None,
        }
    }

    /// Returns the round-trip time, once enough pings have been answered.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let quickest = self.round_trips.iter().min().copied();
        quickest.filter(|_| self.round_trips.len() == ROUND_TRIPS_KEPT)
    }

    /// Returns whether at least one attempt to reach the member has ended, successfully or not.
    pub(crate) fn is_tried(&self) -> bool {
        self.is_broken || self.heard.is_some()
    }

    /// Returns why the member has recently rejected this voter, if it has.
    pub(crate) fn rejection(&self, silent: Duration) -> Option<&HelloRefusal> {
        let (refusal, at) = self.refused.as_ref()?;
        let is_about_us = matches!(
            refusal,
            HelloRefusal::UnknownVoter { .. }
                | HelloRefusal::OtherStorage { .. }
                | HelloRefusal::OlderLineage { .. }
                | HelloRefusal::Duplicate { .. }
        );
        (is_about_us && at.elapsed() < silent).then_some(refusal)
    }
}

/// The result of one answered ping. [`Contact`] describes the fields.
#[derive(Debug)]
pub(crate) struct Pong {
    pub(crate) report: PeerReport,
    pub(crate) account: PingDetails,
    pub(crate) greeting: Greeting,
    pub(crate) run: Uuid,
    pub(crate) round_trip: Duration,
    pub(crate) clock_ahead_ms: i64,
    pub(crate) lost_index: Option<u64>,
}

/// The contacts to all other members, by name.
#[derive(Debug)]
pub(crate) struct Contacts {
    by_name: Mutex<BTreeMap<String, Contact>>,
    changed: watch::Sender<()>,
}

impl Contacts {
    pub(crate) fn new() -> Contacts {
        Contacts { by_name: Mutex::default(), changed: watch::channel(()).0 }
    }

    /// Subscribes to answers from members and to failures to reach them.
    pub(crate) fn changed(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Contact> {
        self.lock().get(name).cloned()
    }

    pub(crate) fn all(&self) -> BTreeMap<String, Contact> {
        self.lock().clone()
    }

    /// Records an index at which a member's metadata differs from this voter's. `None` means that
    /// the two are equal.
    pub(crate) fn note_difference(&self, name: &str, index: Option<u64>) {
        let mut contacts = self.lock();
        let Some(contact) = contacts.get_mut(name) else { return };
        if let (None, Some(index)) = (contact.differs_at, index) {
            tracing::error!(voter = name, index, "another voter has different metadata");
        }
        contact.differs_at = index;
    }

    /// Starts to track a member, and forgets anything known under its name.
    pub(crate) fn add(&self, name: &str) {
        self.lock().insert(name.to_owned(), Contact::default());
        self.changed.send_replace(());
    }

    pub(crate) fn remove(&self, name: &str) {
        self.lock().remove(name);
        self.changed.send_replace(());
    }

    pub(crate) fn record_pong(&self, name: &str, pong: Pong) {
        self.update(name, |contact| {
            contact.heard = Some(Instant::now());
            contact.is_broken = false;
            contact.refused = None;
            contact.report = pong.report;
            contact.greeting = Some(pong.greeting);
            contact.clock_ahead_ms = Some(pong.clock_ahead_ms);
            contact.run = Some(pong.run);
            contact.account = pong.account;
            contact.lost_index = pong.lost_index;
            contact.round_trips.push_front(pong.round_trip);
            contact.round_trips.truncate(ROUND_TRIPS_KEPT);
        });
    }

    /// Records that the connection has ended. That alone does not make the member unreachable.
    pub(crate) fn record_disconnect(&self, name: &str) {
        self.update(name, |contact| (contact.run, contact.handshake_error) = (None, None));
    }

    /// Records the outcome of a new TLS handshake with a member that is connected.
    pub(crate) fn record_handshake(&self, name: &str, error: Option<String>) {
        self.update(name, |contact| contact.handshake_error = error);
    }

    /// Records a failed connection attempt, with the member's refusal if it sent one.
    pub(crate) fn record_failure(&self, name: &str, refusal: Option<HelloRefusal>) {
        self.update(name, |contact| {
            contact.is_broken = true;
            contact.refused = refusal.map(|refusal| (refusal, Instant::now()));
        });
    }

    fn update(&self, name: &str, change: impl FnOnce(&mut Contact)) {
        if let Some(contact) = self.lock().get_mut(name) {
            change(contact);
        }
        self.changed.send_replace(());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Contact>> {
        self.by_name.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
