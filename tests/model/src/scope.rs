//! The bounds of one search: the nodes, their replica sets, and how often each fault may occur.

use std::fmt;
use std::str::FromStr;

use crate::log::ENTRIES_MAX;
use crate::state::{Counts, EPOCHS_MAX, Member, SetId, TERMS_MAX};

// The bits of members. `A2` is node A under its second storage id.
const A: u8 = 1;
const B: u8 = 2;
const C: u8 = 4;
const D: u8 = 8;
const A2: u8 = A << 4;
const C2: u8 = C << 4;

/// Members, and how many of them commit a record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaSet {
    pub(crate) members: u8,
    pub(crate) ack_quorum: u32,
}

impl ReplicaSet {
    pub(crate) fn has(self, member: Member) -> bool {
        self.members & member.bit() != 0
    }

    pub(crate) fn seal_quorum(self) -> u32 {
        self.members.count_ones() - self.ack_quorum + 1
    }
}

/// The bounds of a search. Parsed from a name and optional limits: `"3w2 terms=3 crashes=1"`.
#[derive(Clone, Debug)]
pub struct Scope {
    pub(crate) nodes: u8,
    /// The partition begins on the first set.
    sets: Vec<ReplicaSet>,
    /// The changes of set that the metadata may make: (from, to).
    pub(crate) changes: Vec<(SetId, SetId)>,
    /// The members of which one directory may be copied.
    pub(crate) copied: u8,
    pub(crate) terms_max: u8,
    pub(crate) epochs_max: u8,
    pub(crate) limits: Counts,
    /// Replicas may learn of a descriptor without a request for their promise.
    pub(crate) pushes_descriptors: bool,
    /// The metadata may withdraw a change that has not settled (rule 20).
    pub(crate) withdraws_changes: bool,
    /// The metadata may replace a set that has not settled with a third one (rule 20).
    pub(crate) falls_back: bool,
    /// An owner syncs in the step that appends. Fewer states, for scopes with many epochs.
    pub(crate) syncs_at_once: bool,
    /// No witness remembers a generation, so no copy is detected as stale (rule 33). Records can
    /// then be lost, and the only invariant is that an epoch has one owner.
    pub(crate) is_unwitnessed: bool,
    /// A successor needs a pre-vote (rule 22). Otherwise it may stand at any time, which allows more
    /// than the real system does.
    pub(crate) has_pre_votes: bool,
    pub(crate) states_max: usize,
}

/// Why a scope could not be parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScopeError {
    /// No scope has this name.
    UnknownName(String),
    /// This word is not a known limit followed by `=` and a number.
    BadLimit(String),
    /// The limits exceed the capacity of the model's state.
    TooLarge,
}

type Layout = (&'static str, &'static [(u8, u32)], &'static [(SetId, SetId)]);

/// Name, sets as (members, `w`), and changes.
const LAYOUTS: [Layout; 20] = [
    ("2w2", &[(A | B, 2)], &[]),
    ("3w2", &[(A | B | C, 2)], &[]),
    ("3w3", &[(A | B | C, 3)], &[]),
    ("4w2", &[(A | B | C | D, 2)], &[]),
    ("4w3", &[(A | B | C | D, 3)], &[]),
    ("grow", &[(A | B | C, 2), (A | B | C | D, 3)], &[(0, 1)]),
    ("grow-shrink", &[(A | B | C, 2), (A | B | C | D, 3), (B | C | D, 2)], &[(0, 1), (1, 2)]),
    ("grow-raise", &[(A | B, 2), (A | B | C, 2), (A | B | C, 3)], &[(0, 1), (1, 2), (1, 0)]),
    ("shrink", &[(A | B | C, 2), (A | B, 2)], &[(0, 1), (1, 0)]),
    ("drop-owner", &[(A | B | C, 3), (B | C, 2)], &[(0, 1)]),
    ("pair-alone", &[(A | B, 2), (A, 1), (B, 1)], &[(0, 1), (0, 2), (1, 0), (2, 0)]),
    ("move-single", &[(A, 1), (A | B, 2), (B, 1)], &[(0, 1), (1, 2), (1, 0)]),
    ("swap-alone", &[(A | B, 2), (A | C, 2), (C, 1)], &[(0, 1), (1, 2)]),
    ("swap-twice", &[(A | B, 2), (A | C, 2), (A | D, 2)], &[(0, 1), (1, 2)]),
    ("swap", &[(A | B | C, 2), (A | B | D, 2)], &[(0, 1)]),
    ("swap-shrink", &[(A | B | C, 2), (A | B | D, 2), (A | B, 2)], &[(0, 1), (1, 2)]),
    ("raise-w", &[(A | B | C, 2), (A | B | C, 3)], &[(0, 1), (1, 0)]),
    ("lower-w", &[(A | B | C, 3), (A | B | C, 2)], &[(0, 1), (1, 0)]),
    ("new-follower-disk", &[(A | B | C, 2), (A | B | C2, 2)], &[(0, 1), (1, 0)]),
    ("new-owner-disk", &[(A | B | C, 2), (A2 | B | C, 2)], &[(0, 1), (1, 0)]),
];

const LIMITS: &str = "terms, epochs, appends, crashes, wipes, starts, self-elections, reads, \
    states; and, as 0 or 1, pushes, withdrawals, fallbacks, sync-at-once, unwitnessed, pre-votes";

impl Scope {
    pub(crate) fn set(&self, id: SetId) -> ReplicaSet {
        self.sets[usize::from(id)]
    }

    /// The members of any of these sets.
    pub(crate) fn members_of(&self, sets: &[SetId]) -> u8 {
        sets.iter().fold(0, |members, id| members | self.set(*id).members)
    }

    fn new((_, sets, changes): &Layout) -> Scope {
        let members = sets.iter().fold(0, |all, (members, _)| all | members);
        let nodes = Member::all().filter(|member| members & member.bit() != 0).map(Member::node);
        let set = |&(members, ack_quorum)| ReplicaSet { members, ack_quorum };
        Scope {
            nodes: nodes.max().map_or(0, |last| last + 1),
            sets: sets.iter().map(set).collect(),
            changes: changes.to_vec(),
            // The node that a set names under a second storage id; without such a node, any.
            copied: if members >> 4 == 0 { members } else { members >> 4 },
            terms_max: 2,
            epochs_max: 4,
            limits: Counts { appends: 1, deletions: 1, ..Counts::default() },
            pushes_descriptors: false,
            withdraws_changes: false,
            falls_back: false,
            syncs_at_once: false,
            is_unwitnessed: false,
            has_pre_votes: false,
            states_max: 20_000_000,
        }
    }

    fn set_limit(&mut self, word: &str) -> Option<()> {
        let (name, number) = word.split_once('=')?;
        if name == "states" {
            self.states_max = number.parse().ok()?;
            return Some(());
        }
        let number = number.parse().ok()?;
        match name {
            "terms" => self.terms_max = number,
            "epochs" => self.epochs_max = number,
            "appends" => self.limits.appends = number,
            "crashes" => self.limits.crashes = number,
            "wipes" => self.limits.wipes = number,
            "starts" => self.limits.starts = number,
            "self-elections" => self.limits.self_elections = number,
            "reads" => self.limits.reads = number,
            "pushes" => self.pushes_descriptors = number != 0,
            "withdrawals" => self.withdraws_changes = number != 0,
            "fallbacks" => self.falls_back = number != 0,
            "sync-at-once" => self.syncs_at_once = number != 0,
            "unwitnessed" => self.is_unwitnessed = number != 0,
            "pre-votes" => self.has_pre_votes = number != 0,
            _ => return None,
        }
        Some(())
    }
}

impl FromStr for Scope {
    type Err = ScopeError;

    fn from_str(text: &str) -> Result<Scope, ScopeError> {
        let mut words = text.split_whitespace();
        let name = words.next().unwrap_or_default();
        let layout = LAYOUTS.iter().find(|(known, ..)| *known == name);
        let mut scope = Scope::new(layout.ok_or_else(|| ScopeError::UnknownName(name.to_owned()))?);
        for word in words {
            scope.set_limit(word).ok_or_else(|| ScopeError::BadLimit(word.to_owned()))?;
        }
        let epochs = usize::from(scope.epochs_max);
        let fits = usize::from(scope.terms_max) <= TERMS_MAX
            && (1..=EPOCHS_MAX).contains(&epochs)
            && epochs + usize::from(scope.limits.appends) <= ENTRIES_MAX;
        if fits { Ok(scope) } else { Err(ScopeError::TooLarge) }
    }
}

impl fmt::Display for ScopeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ScopeError::UnknownName(name) => {
                let known = LAYOUTS.map(|(name, ..)| name).join(", ");
                write!(f, "unknown scope {name:?}; the scopes are {known}")
            }
            ScopeError::BadLimit(word) => {
                write!(f, "{word:?} is not LIMIT=NUMBER; the limits are {LIMITS}")
            }
            ScopeError::TooLarge => write!(
                f,
                "the model holds up to {TERMS_MAX} terms, 1 to {EPOCHS_MAX} epochs, and \
                 {ENTRIES_MAX} epochs and appends together"
            ),
        }
    }
}

impl std::error::Error for ScopeError {}
