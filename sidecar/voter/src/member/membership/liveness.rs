//! Decides from the contacts whether a majority is live, and whether it accepts this voter.

use std::collections::BTreeMap;
use std::time::Duration;

use super::contacts::Contact;
use super::members::{Members, Quorum};
use crate::raft::HelloRefusal;

/// What one voter knows about itself and the other members at one instant.
#[derive(Debug)]
pub(crate) struct Liveness<'a> {
    pub(crate) own_name: &'a str,
    pub(crate) members: &'a Members,
    pub(crate) contacts: BTreeMap<String, Contact>,
    /// A member that has not answered for this long is not live.
    pub(crate) silent: Duration,
    /// Why this voter's directory is excluded permanently, if it is.
    pub(crate) exclusion: Option<HelloRefusal>,
    pub(crate) is_halted: bool,
}

impl Liveness<'_> {
    /// Counts the live voters, and returns why they reject this voter, if they do.
    ///
    /// A voter that was removed, or whose disk was wiped, does not count itself. It does count the
    /// voters that reject it.
    pub(crate) fn quorum(&self) -> (Quorum, Option<HelloRefusal>) {
        let Liveness { own_name, members, silent, is_halted, .. } = *self;
        let contacts = &self.contacts;
        let rejection = || contacts.values().find_map(|it| it.rejection(silent).cloned());
        let Some(refusal) = self.exclusion.clone().or_else(rejection) else {
            let is_live = |name: &str| contacts.get(name).is_some_and(|it| it.is_live(silent));
            return (members.quorum(|name| name == own_name || is_live(name)), None);
        };
        // A rejection shows that a cluster exists, so a voter that was never in one does not count.
        let accepts = |name: &str| {
            let contact = contacts.get(name).filter(|it| it.counts_as_live(silent, is_halted));
            contact.is_some_and(|it| it.greeting.is_some_and(|theirs| theirs.cluster.is_some()))
        };
        let accepting = members.quorum(|name| name == own_name || accepts(name));
        if accepting.is_held() && self.exclusion.is_none() {
            return (accepting, None);
        }
        let rejects =
            |name: &str| contacts.get(name).is_some_and(|it| it.rejection(silent).is_some());
        (members.quorum(|name| accepts(name) || rejects(name)), Some(refusal))
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::StorageId;
    use uuid::Uuid;

    use super::*;
    use crate::member::membership::contacts::{Contacts, Pong};
    use crate::raft::{Greeting, PeerReport, PingDetails};

    fn contacts() -> Contacts {
        let contacts = Contacts::new();
        contacts.add("v2");
        contacts.add("v3");
        contacts
    }

    fn pong(cluster: Option<Uuid>) -> Pong {
        let storage = StorageId(0);
        Pong {
            report: PeerReport::default(),
            account: PingDetails::default(),
            greeting: Greeting {
                id: 2,
                storage,
                cluster,
                lineage: 0,
                membership: Default::default(),
            },
            run: uuid::Uuid::nil(),
            round_trip: Duration::ZERO,
            clock_ahead_ms: 0,
            lost_index: None,
        }
    }

    fn unknown_voter() -> HelloRefusal {
        HelloRefusal::UnknownVoter { name: "v1".into() }
    }

    /// Returns the voters that v1 does not count, and why v1 is rejected.
    fn missing(contacts: &Contacts, is_halted: bool) -> (Vec<String>, Option<HelloRefusal>) {
        let peers = ["v1", "v2", "v3"].map(|name| (name.to_owned(), format!("{name}:1")));
        let members = Members::founding(&peers);
        let liveness = Liveness {
            own_name: "v1",
            members: &members,
            contacts: contacts.all(),
            silent: Duration::MAX,
            exclusion: is_halted.then(|| HelloRefusal::Halted { reason: String::new() }),
            is_halted,
        };
        let (quorum, refusal) = liveness.quorum();
        (quorum.missing, refusal)
    }

    #[test]
    fn peer_is_live_from_its_answer_until_a_failed_connection() {
        let contacts = contacts();

        contacts.record_pong("v2", pong(None));
        assert_eq!(missing(&contacts, false).0, ["v3"]);

        contacts.record_failure("v2", None);
        assert_eq!(missing(&contacts, false).0, ["v2", "v3"]);
    }

    #[test]
    fn rejection_stands_unless_a_majority_of_the_cluster_accepts_the_voter() {
        let contacts = contacts();
        contacts.record_failure("v3", Some(unknown_voter()));

        contacts.record_pong("v2", pong(None));
        assert_eq!(missing(&contacts, false).1, Some(unknown_voter()));

        contacts.record_pong("v2", pong(Some(Uuid::nil())));
        assert_eq!(missing(&contacts, false).1, None);
    }

    #[test]
    fn diverged_peers_count_only_for_a_voter_that_has_halted() {
        let contacts = contacts();

        for name in ["v2", "v3"] {
            contacts.record_pong(name, pong(Some(Uuid::nil())));
            contacts.note_difference(name, Some(9));
        }

        assert_eq!(missing(&contacts, false).0, ["v2", "v3"]);
        assert_eq!(missing(&contacts, true).0, ["v1"]);
    }
}
