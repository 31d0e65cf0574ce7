//! Detects voters whose metadata has diverged, and halts the one that is wrong.
//!
//! Voters exchange their [`History`] with every ping. Two voters that differ do not work together:
//! neither counts the other as live, votes for it or accepts its entries. A voter halts permanently
//! only when a majority agrees against it, because nothing else shows which of the two is wrong.

use std::sync::Arc;

use openraft::raft::AppendEntriesRequest;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::members::Members;
use crate::member::context::VoterContext;
use crate::raft::{Comparison, Digester, History, TypeConfig};

/// After a digest the task sleeps for this multiple of the time that it took, within one to four
/// ping intervals.
const PAUSE_FACTOR: u32 = 20;

/// Computes digests of recent indexes in the background. Applying entries never waits for it.
pub(crate) async fn run_digests(voter: Arc<VoterContext>) {
    let mut applied = voter.node.machine().applied();
    let mut digester = Digester::default();
    loop {
        let began = Instant::now();
        // Under load, each voter samples different indexes. The checkpoint is at an index that all
        // of them sample.
        for view in [voter.node.machine().checkpoint(), voter.node.view()] {
            let index = view.index;
            if index <= voter.digests.index_last() {
                continue;
            }
            let digested = spawn_blocking(move || (digester.digest(view), digester));
            let digest;
            (digest, digester) = match digested.await {
                Ok(digested) => digested,
                Err(error) => return tracing::error!(%error, "metadata comparison has stopped"),
            };
            voter.digests.record(index, digest);
        }
        let ping = voter.config.timings.ping;
        sleep((began.elapsed() * PAUSE_FACTOR).clamp(ping, ping * 4)).await;
        if applied.changed().await.is_err() {
            return;
        }
    }
}

impl VoterContext {
    /// Summarizes the entries that this voter has applied recently.
    pub(crate) fn history(&self) -> History {
        let digests = self.digests.recent();
        History { authors: self.node.machine().authors(), digests }
    }

    /// Compares this voter's history with another's. If the comparison is inconclusive, the
    /// previous result remains.
    pub(crate) fn note_comparison(&self, name: &str, theirs: &History) {
        match self.history().compare(theirs) {
            Comparison::Unknown => {}
            Comparison::Equal { .. } => self.contacts.note_difference(name, None),
            Comparison::Different { index } => self.contacts.note_difference(name, Some(index)),
        }
    }

    /// Halts because `leader` has found that this voter lost an entry. It may have lost votes as
    /// well.
    pub(crate) async fn halt_as_rolled_back(&self, leader: &str, index: u64) {
        let reason = format!(
            "it lacks entry {index}, which it had acknowledged to {leader}: its directory was \
             restored from a backup, or its disk lost writes"
        );
        self.directory.halt(reason).await;
    }

    /// Halts if a majority of the voters agrees on metadata that differs from this voter's.
    pub(crate) async fn halt_if_outvoted(&self) {
        let silent = self.config.timings.voter_silent;
        let contacts = self.contacts.all();
        let answering = contacts.iter().filter(|(_, contact)| contact.answers(silent));
        let peers = answering.map(|(name, contact)| Peer {
            name,
            history: &contact.account.history,
            differs: contact.differs_at.is_some(),
        });
        let peers: Vec<_> = peers.collect();
        if let Some(names) = majority_against(&self.members(), &self.history(), &peers) {
            let reason = format!(
                "its metadata differs from that of {}, which agree and are a majority: some voter \
                 was restored from a backup or copied, and admitted changes may be lost",
                names.join(", ")
            );
            self.directory.halt(reason).await;
        }
    }

    /// Returns whether a leader's append would replace an entry that this voter has applied.
    /// openraft would truncate the log but keep the metadata that was built from it.
    pub(crate) fn refuses_append(
        &self,
        from: &str,
        rpc: &AppendEntriesRequest<TypeConfig>,
    ) -> bool {
        // A former leader may have entries that were never committed. The response tells it about
        // the newer leader.
        if self.node.log().vote().is_some_and(|own| own > rpc.vote) {
            return false;
        }
        let authors = self.node.machine().authors();
        let mut ids = rpc.prev_log_id.iter().chain(rpc.entries.iter().map(|entry| &entry.log_id));
        let Some(id) = ids.find(|id| authors.contradicts(id)) else { return false };
        self.contacts.note_difference(from, Some(id.index));
        true
    }
}

/// What this voter knows about the metadata of another.
#[derive(Clone, Copy, Debug)]
struct Peer<'a> {
    name: &'a str,
    history: &'a History,
    /// Whether the last conclusive comparison with this voter found a difference.
    differs: bool,
}

impl Peer<'_> {
    /// Returns whether its metadata equals that of `other` at the index `since`, or at a later one.
    fn agrees_since(&self, since: u64, other: &History) -> bool {
        matches!(self.history.compare(other), Comparison::Equal { index } if index >= since)
    }
}

/// Returns peers that agree with each other, differ from `own`, and are a majority of all voters.
///
/// A voter stops applying entries once it differs from the leader, so the other followers may have
/// no digest to compare with its last ones. They count if they agree with the leader since then.
/// That needs a difference that the leader's history still shows, as it may have converged.
fn majority_against<'a>(
    members: &Members,
    own: &History,
    peers: &[Peer<'a>],
) -> Option<Vec<&'a str>> {
    peers.iter().filter(|peer| peer.differs).find_map(|first| {
        let comparison = own.compare(first.history);
        let agreeing = peers.iter().filter(|peer| match comparison {
            _ if peer.differs => peer.name == first.name || peer.agrees_since(0, first.history),
            Comparison::Different { index } => {
                peer.agrees_since(index, first.history) && !peer.agrees_since(index, own)
            }
            Comparison::Equal { .. } | Comparison::Unknown => false,
        });
        let names: Vec<&str> = agreeing.map(|peer| peer.name).collect();
        members.quorum(|name| names.contains(&name)).is_held().then_some(names)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    type Samples = &'static [(u64, u64)];

    fn members() -> Members {
        Members::founding(&["v1", "v2", "v3"].map(|it| (it.into(), it.into())))
    }

    /// Returns whether these peers outvote v1. Each voter is given by its digests.
    fn is_outvoted(own: Samples, peers: &[(&str, Samples)]) -> bool {
        let own = History::of(&[1], own);
        let histories: Vec<_> = peers.iter().map(|it| History::of(&[1], it.1)).collect();
        let peers = peers.iter().zip(&histories).map(|((name, _), history)| {
            let differs = matches!(own.compare(history), Comparison::Different { .. });
            Peer { name, history, differs }
        });
        majority_against(&members(), &own, &peers.collect::<Vec<_>>()).is_some()
    }

    #[test]
    fn only_a_majority_that_agrees_outvotes_a_voter() {
        let [own, one, other]: [Samples; 3] = [&[(1, 6)], &[(1, 7)], &[(1, 8)]];

        assert!(is_outvoted(own, &[("v2", one), ("v3", one)]));
        assert!(!is_outvoted(own, &[("v2", one)]));
        assert!(!is_outvoted(own, &[("v2", one), ("v3", own)]));
        assert!(!is_outvoted(own, &[("v2", one), ("v3", other)]));
        assert!(!is_outvoted(own, &[("v2", one), ("learner", one)]));
    }

    #[test]
    fn peer_without_a_digest_at_the_difference_counts_once_it_agrees_with_the_leader_after_it() {
        let own: Samples = &[(5, 50), (7, 71), (8, 81)];
        let leader: Samples = &[(5, 50), (7, 70), (9, 90)];
        let with_follower = |follower| is_outvoted(own, &[("v2", leader), ("v3", follower)]);

        assert!(with_follower(&[(5, 50), (9, 90)]));
        assert!(!with_follower(&[(5, 50)]), "the leader may be the one that is wrong");
        assert!(!with_follower(&[(5, 50), (9, 91)]));
        assert!(!with_follower(&[(8, 81), (9, 90)]), "only the leader was wrong, for a while");
    }

    #[test]
    fn past_difference_with_one_peer_does_not_outvote_a_voter_that_is_far_behind() {
        let own = History::of(&[1], &[(5, 50)]);
        let history = &History::of(&[1], &[(90, 900)]);
        let peers = [("v2", true), ("v3", false)];

        let peers = peers.map(|(name, differs)| Peer { name, history, differs });

        assert_eq!(majority_against(&members(), &own, &peers), None);
    }
}
