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
            Comparison::Equal => self.contacts.note_difference(name, None),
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
        let differing = contacts.iter().filter(|(_, it)| it.answers(silent));
        let differing: Vec<_> = differing
            .filter(|(_, contact)| contact.differs_at.is_some())
            .map(|(name, contact)| (name.as_str(), &contact.account.history))
            .collect();
        if let Some(names) = majority_among(&self.members(), &differing) {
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

/// Returns a subset of `voters` that agree with each other and form a majority of all voters.
fn majority_among<'n>(members: &Members, voters: &[(&'n str, &History)]) -> Option<Vec<&'n str>> {
    voters.iter().find_map(|(first, history)| {
        let agreeing = voters
            .iter()
            .filter(|(name, other)| name == first || history.compare(other) == Comparison::Equal);
        let names: Vec<&str> = agreeing.map(|(name, _)| *name).collect();
        members.quorum(|name| names.contains(&name)).is_held().then_some(names)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_that_agrees_outvotes_a_voter() {
        let peers = ["v1", "v2", "v3"].map(|name| (name.to_owned(), format!("{name}:1")));
        let members = Members::founding(&peers);
        let [one, other] = [7, 8].map(|digest| History::of(&[1], &[(1, digest)]));

        let agreeing = majority_among(&members, &[("v2", &one), ("v3", &one)]);

        assert_eq!(agreeing, Some(vec!["v2", "v3"]));
        assert_eq!(majority_among(&members, &[("v2", &one)]), None);
        assert_eq!(majority_among(&members, &[("v2", &one), ("v3", &other)]), None);
        assert_eq!(majority_among(&members, &[("v2", &one), ("learner", &one)]), None);
    }
}
