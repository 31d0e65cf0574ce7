//! Who answers: pings between members on connections of their own, so that every voter knows the quorum without asking
//! a leader. Follows the membership: who joins is pinged, who leaves is forgotten.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::raft::{Account, CallError, Connection, Greeting, HelloRefusal, Member, PeerReport};
use crate::role::context::Voter;
use crate::role::diagnostics::host_info;

/// Of so many pings the quickest tells the round trip: the others may have waited for a busy
/// machine.
const ROUND_TRIPS_KEPT: usize = 5;

/// What is known of one other member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contact {
    /// When it last answered.
    pub(crate) heard: Option<Instant>,
    /// Whether the last attempt to reach it failed.
    pub(crate) is_broken: bool,
    /// What it said last.
    pub(crate) report: PeerReport,
    /// Its directory and cluster, as it told them in the handshake.
    pub(crate) greeting: Option<Greeting>,
    /// Why it last did not talk to this voter, and when.
    pub(crate) refused: Option<(HelloRefusal, Instant)>,
    /// How far its wall clock is ahead of this one's, in milliseconds.
    pub(crate) clock_ahead_ms: Option<i64>,
    /// The process that answers, for as long as the connection to it stands.
    pub(crate) run: Option<Uuid>,
    /// What it last told this voter in particular; empty from a voter of protocol version 6.
    pub(crate) account: Account,
    /// An index at which its metadata differs from this voter's.
    pub(crate) differs_at: Option<u64>,
    /// An index that it has acknowledged to this voter, as the leader, and no longer has.
    pub(crate) lost_index: Option<u64>,
    round_trips: VecDeque<Duration>,
}

impl Contact {
    /// Whether it answered lately.
    pub(crate) fn answers(&self, silent: Duration) -> bool {
        !self.is_broken && self.heard.is_some_and(|heard| heard.elapsed() < silent)
    }

    /// Whether it answered lately, and this voter can work with it.
    pub(crate) fn is_live(&self, silent: Duration) -> bool {
        self.answers(silent) && self.differs_at.is_none() && self.lost_index.is_none()
    }

    /// Why it has stopped voting for good, if it says so.
    pub(crate) fn halted(&self) -> Option<&str> {
        match &self.refused {
            Some((HelloRefusal::Halted { reason }, _)) => Some(reason),
            _ => None,
        }
    }

    /// How long a round trip to it takes, once enough pings have told.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let quickest = self.round_trips.iter().min().copied();
        quickest.filter(|_| self.round_trips.len() == ROUND_TRIPS_KEPT)
    }

    /// Whether it has been asked at least once, with whatever result.
    pub(crate) fn is_tried(&self) -> bool {
        self.is_broken || self.heard.is_some()
    }

    /// Why it keeps this voter out, if it does.
    pub(crate) fn keeps_out(&self, silent: Duration) -> Option<&HelloRefusal> {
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

    /// Wakes when somebody is heard or lost.
    pub(crate) fn changed(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Contact> {
        self.lock().get(name).cloned()
    }

    pub(crate) fn all(&self) -> BTreeMap<String, Contact> {
        self.lock().clone()
    }

    /// Notes an index at which a member differs from this voter, or that the two are equal.
    pub(crate) fn note_difference(&self, name: &str, index: Option<u64>) {
        let mut contacts = self.lock();
        let Some(contact) = contacts.get_mut(name) else { return };
        if let (None, Some(index)) = (contact.differs_at, index) {
            tracing::error!(voter = name, index, "another voter has different metadata");
        }
        contact.differs_at = index;
    }

    fn update(&self, name: &str, change: impl FnOnce(&mut Contact)) {
        if let Some(contact) = self.lock().get_mut(name) {
            change(contact);
        }
        self.changed.send_replace(());
    }

    /// Begins anew with a member, or forgets it.
    fn reset(&self, name: &str, is_member: bool) {
        if is_member {
            self.lock().insert(name.to_owned(), Contact::default());
        } else {
            self.lock().remove(name);
        }
        self.changed.send_replace(());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Contact>> {
        self.by_name.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Pings every other member for ever, following the membership.
pub(crate) async fn run_contacts(voter: Arc<Voter>) {
    let mut metrics = voter.raft.metrics();
    let mut pings = JoinSet::new();
    let mut running: BTreeMap<String, (Member, AbortHandle)> = BTreeMap::new();
    loop {
        let members = voter.members();
        voter.peers.retain(|id| members.by_id(id).is_some());
        let wanted = |name: &str| members.by_name(name).filter(|member| member.id != voter.id);
        running.retain(|name, (member, task)| {
            let is_wanted = wanted(name) == Some(&*member);
            if !is_wanted {
                task.abort();
                voter.contacts.reset(name, false);
            }
            is_wanted
        });
        for member in members.all().filter(|member| member.id != voter.id) {
            // Of two members of one name, the one that votes.
            let Some(member) = wanted(&member.name) else { continue };
            if !running.contains_key(&member.name) {
                voter.contacts.reset(&member.name, true);
                let task = pings.spawn(run_pings(Arc::clone(&voter), member.clone()));
                running.insert(member.name.clone(), (member.clone(), task));
            }
        }
        while pings.try_join_next().is_some() {}
        let is_same = |voter: &Voter| *voter.members() == *members;
        while is_same(&voter) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

async fn run_pings(voter: Arc<Voter>, member: Member) {
    let timings = voter.config.timings;
    let (mut told, mut run) = (String::new(), None);
    loop {
        let error = match voter.peers.connect(&member).await {
            Ok(connection) => {
                told.clear();
                // What was known of its metadata may not hold for a process that has started since.
                if connection.run().is_none() || connection.run() != run {
                    voter.contacts.note_difference(&member.name, None);
                }
                run = connection.run();
                let has_answered = ping_until_lost(&voter, &member, connection).await;
                voter.contacts.update(&member.name, |contact| contact.run = None);
                if !has_answered {
                    // It greets and says no more, as one does that has given way: it would be called again at once.
                    sleep(timings.ping).await;
                }
                // Reached a moment ago: only a failed attempt to come back says that it is gone.
                continue;
            }
            Err(error) => error,
        };
        tell_once(&error, &mut told);
        let refused = match error {
            CallError::Refused { source, .. } => Some((source, Instant::now())),
            _ => None,
        };
        if let Some((HelloRefusal::OlderLineage { lineage }, _)) = refused {
            voter.give_way(lineage).await;
        }
        voter.contacts.update(&member.name, |contact| {
            contact.is_broken = true;
            contact.refused = refused;
        });
        sleep(timings.ping).await;
    }
}

/// A voter that is away is worth one line, not one a ping.
fn tell_once(error: &CallError, told: &mut String) {
    let text = error.to_string();
    if *told != text {
        tracing::warn!(reason = %text, "a voter cannot be reached");
        *told = text;
    }
}

/// Returns whether it ever answered.
async fn ping_until_lost(voter: &Voter, member: &Member, mut connection: Connection) -> bool {
    let (timings, name) = (voter.config.timings, &member.name);
    let mut has_answered = false;
    loop {
        let own = voter.report();
        let asked = Instant::now();
        let answered = timeout(timings.voter_silent, connection.ping(own)).await;
        let Ok(Ok((report, account))) = answered else { return has_answered };
        has_answered = true;
        let round_trip = asked.elapsed();
        let clock_ahead_ms = host_info::clock_ahead_ms(report.facts.clock_ms, round_trip);
        let account = account.unwrap_or_default();
        // Before it counts as live: a voter that differs must not make a majority for a moment.
        voter.note_comparison(name, &account.history);
        let lost_index = voter.lost_by(member.id, connection.run());
        let own_lost_index = account.lost_index;
        voter.note_report(&report);
        voter.contacts.update(name, |contact| {
            contact.heard = Some(Instant::now());
            contact.is_broken = false;
            contact.refused = None;
            contact.report = report;
            contact.greeting = Some(connection.greeting);
            contact.clock_ahead_ms = Some(clock_ahead_ms);
            (contact.run, contact.account) = (connection.run(), account);
            contact.lost_index = lost_index;
            contact.round_trips.push_front(round_trip);
            contact.round_trips.truncate(ROUND_TRIPS_KEPT);
        });
        match own_lost_index {
            Some(index) => voter.halt_as_rolled_back(name, index).await,
            None => voter.halt_if_outvoted().await,
        }
        voter.join_drill();
        tokio::select! {
            () = sleep(timings.ping) => {}
            () = connection.closed() => return has_answered,
        }
    }
}
