//! Where the other members may be reached, and what each said when it introduced itself. No I/O.
//!
//! Trying several addresses is safe because the handshake checks who answers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::hello::Introduction;
use super::types::{Member, RaftId, is_founder};

/// The metadata layout that a voter of protocol version 6 reads. No voter that can be talked to
/// reads less.
pub(super) const LAYOUT_OLDEST: u8 = 2;

/// Where a member answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reached {
    /// The address at which it answered.
    pub(crate) address: String,
    /// Its address in the membership at that time.
    pub(crate) recorded: String,
}

/// What this process has learned about the other members since it started.
#[derive(Debug)]
pub(super) struct AddressBook {
    /// `--peers`, by name.
    configured: BTreeMap<String, String>,
    reached: BTreeMap<RaftId, Reached>,
    introductions: BTreeMap<RaftId, Introduction>,
}

impl AddressBook {
    pub(super) fn new(configured: BTreeMap<String, String>) -> AddressBook {
        AddressBook { configured, reached: BTreeMap::new(), introductions: BTreeMap::new() }
    }

    /// The addresses to try for a member, the most likely first; never empty.
    ///
    /// The first membership only copies the `--peers` of one voter, and each voter may have routes
    /// of its own. So a founder that is named in `--peers` is looked for elsewhere only once the
    /// membership has changed (`is_first` is false), or where it advertises.
    pub(super) fn candidates(&self, member: &Member, is_first: bool) -> Vec<String> {
        let configured = self.configured.get(&member.name);
        let as_founder = configured.filter(|_| is_founder(member.id));
        let recorded = Some(&member.address).filter(|_| as_founder.is_none() || !is_first);
        let told = self.introductions.get(&member.id).and_then(|it| it.address.as_ref());
        let told = told.filter(|told| told.is_advertised || as_founder.is_none());
        let latest = match self.reached.get(&member.id) {
            Some(reached) if reached.recorded == member.address => Some(&reached.address),
            // The address was changed in the membership since.
            Some(_) => recorded,
            None => None,
        };
        let all = [latest, as_founder, recorded, told.map(|told| &told.address), configured];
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

    /// `None` stands for a voter of protocol version 6, which may have taken the place of a later
    /// build.
    pub(super) fn note_introduction(&mut self, id: RaftId, introduction: Option<&Introduction>) {
        match introduction {
            Some(introduction) => self.introductions.insert(id, introduction.clone()),
            None => self.introductions.remove(&id),
        };
    }

    pub(super) fn introduction(&self, id: RaftId) -> Option<&Introduction> {
        self.introductions.get(&id)
    }

    /// Forgets everybody who is no member.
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
        book.note_introduction(id, Some(&Introduction::new(Some(address))));
        book
    }

    #[test]
    fn a_founder_is_looked_for_elsewhere_only_when_an_operator_has_said_so() {
        let founder = member(1, "recorded:1");

        assert_eq!(book(1, false).candidates(&founder, true), ["peers:1"]);
        assert_eq!(book(1, true).candidates(&founder, true), ["peers:1", "told:1"]);
        assert_eq!(book(1, false).candidates(&founder, false), ["peers:1", "recorded:1"]);
    }

    #[test]
    fn the_address_that_answered_comes_first_until_another_is_recorded() {
        let (id, mut book) = (u64::MAX, book(u64::MAX, false));
        let added = member(id, "recorded:1");
        assert_eq!(book.candidates(&added, false), ["recorded:1", "told:1", "peers:1"]);

        book.note_reached(&added, "told:1".into());

        assert_eq!(book.candidates(&added, false)[0], "told:1");
        assert_eq!(book.candidates(&member(id, "recorded:2"), false)[0], "recorded:2");
    }
}
