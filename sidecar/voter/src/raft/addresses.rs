//! The candidate addresses of the other members, and their introductions. It does no I/O.
//!
//! Trying several addresses is safe, because the handshake verifies the peer's identity.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::host::HashMap;
use serde::{Deserialize, Serialize};

use super::hello::Introduction;
use super::types::{Member, RaftId, is_founder};

/// The address at which a member last responded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reached {
    /// The address that worked.
    pub(crate) address: String,
    /// The member's address in the Raft membership at that time.
    pub(crate) recorded: String,
}

/// What this process has learned about the other members since it started.
#[derive(Debug)]
pub(super) struct AddressBook {
    /// The addresses from `--peers`, by name.
    configured: BTreeMap<String, String>,
    reached: HashMap<RaftId, Reached>,
    introductions: HashMap<RaftId, Introduction>,
}

impl AddressBook {
    pub(super) fn new(configured: BTreeMap<String, String>) -> AddressBook {
        AddressBook { configured, reached: HashMap::default(), introductions: HashMap::default() }
    }

    /// Returns the addresses to try for a member, most likely first. The list is never empty.
    ///
    /// The initial membership is only a copy of one voter's `--peers`, and each voter may have its
    /// own routes. So for a founder that `--peers` names, other addresses are tried only if it
    /// advertises one, or once the membership has changed (`is_first` is false).
    pub(super) fn candidates(&self, member: &Member, is_first: bool) -> Vec<String> {
        let configured = self.configured.get(&member.name);
        let as_founder = configured.filter(|_| is_founder(member.id));
        let recorded = Some(&member.address).filter(|_| as_founder.is_none() || !is_first);
        let introduced = self.introductions.get(&member.id).and_then(|it| it.address.as_ref());
        let introduced =
            introduced.filter(|introduced| introduced.is_advertised || as_founder.is_none());
        let latest = match self.reached.get(&member.id) {
            Some(reached) if reached.recorded == member.address => Some(&reached.address),
            // The membership has recorded a new address since then.
            Some(_) => recorded,
            None => None,
        };
        let all = [
            latest,
            as_founder,
            recorded,
            introduced.map(|introduced| &introduced.address),
            configured,
        ];
        let mut candidates = Vec::new();
        for address in all.into_iter().flatten() {
            if !candidates.contains(address) {
                candidates.push(address.clone());
            }
        }
        candidates
    }

    pub(super) fn note_reached(&mut self, member: &Member, address: String) {
        self.reached.insert(member.id, Reached { address, recorded: member.address.clone() });
    }

    pub(super) fn reached(&self, id: RaftId) -> Option<&Reached> {
        self.reached.get(&id)
    }

    pub(super) fn note_introduction(&mut self, id: RaftId, introduction: &Introduction) {
        self.introductions.insert(id, introduction.clone());
    }

    pub(super) fn introduction(&self, id: RaftId) -> Option<&Introduction> {
        self.introductions.get(&id)
    }

    /// Forgets every voter that is no longer a member.
    pub(super) fn retain(&mut self, is_member: impl Fn(RaftId) -> bool) {
        self.reached.retain(|id, _| is_member(*id));
        self.introductions.retain(|id, _| is_member(*id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::OwnAddress;

    fn member(id: RaftId, address: &str) -> Member {
        Member { id, name: "v1".into(), address: address.into() }
    }

    fn book(id: RaftId, is_advertised: bool) -> AddressBook {
        let mut book = AddressBook::new([("v1".to_owned(), "peers:1".to_owned())].into());
        let address = OwnAddress { address: "told:1".into(), is_advertised };
        book.note_introduction(id, &Introduction::new(Some(address)));
        book
    }

    #[test]
    fn founder_has_other_candidates_only_if_advertised_or_recorded() {
        let founder = member(1, "recorded:1");

        assert_eq!(book(1, false).candidates(&founder, true), ["peers:1"]);
        assert_eq!(book(1, true).candidates(&founder, true), ["peers:1", "told:1"]);
        assert_eq!(book(1, false).candidates(&founder, false), ["peers:1", "recorded:1"]);
    }

    #[test]
    fn the_address_that_answered_comes_first_until_another_is_recorded() {
        let id = u64::MAX;
        let mut book = book(u64::MAX, false);
        let added = member(id, "recorded:1");
        assert_eq!(book.candidates(&added, false), ["recorded:1", "told:1", "peers:1"]);

        book.note_reached(&added, "told:1".into());

        assert_eq!(book.candidates(&added, false)[0], "told:1");
        assert_eq!(book.candidates(&member(id, "recorded:2"), false)[0], "recorded:2");
    }
}
