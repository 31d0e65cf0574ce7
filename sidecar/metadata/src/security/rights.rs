//! What a user may do.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::pattern::{self, EVERY_STREAM};

/// The most bytes in the stored patterns of one user, with one more for each pattern.
const PATTERNS_BYTES_MAX: usize = 4096;

/// Which rights a change may give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RightsRules {
    /// Before metadata layout 11. A refusal is stored, so its text must not change.
    PrefixesOnly,
    NamesAndPrefixes,
}

/// The rights of a user. The default is none. This type is stored as it is, so a new field needs a
/// new metadata layout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Rights {
    /// May do everything, which includes changing users.
    pub admin: bool,
    /// May read the status, the metrics and the lists of the admin API, but no records.
    pub status: bool,
    /// May append to these streams. `orders` is that stream alone, `orders*` is every stream whose
    /// name starts so, and `*` is all streams.
    #[serde(with = "pattern")]
    pub produce: Vec<String>,
    /// May read such streams, receive from such queues, and manage their consumer groups.
    #[serde(with = "pattern")]
    pub consume: Vec<String>,
}

/// Something that needs a right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action<'a> {
    /// Changing the metadata, or reading users or a snapshot.
    Administer,
    /// Reading the status of the whole cluster.
    ViewStatus,
    /// Learning the addresses of the nodes. Any right allows it.
    FindNodes,
    /// Appending to this stream.
    Produce(&'a str),
    /// Reading this stream.
    Consume(&'a str),
    /// Learning the owners and offsets of this stream. Any right on it allows that.
    Describe(&'a str),
    /// Using a broker's consumer groups at all, which the right to consume any stream allows. The
    /// broker also checks [`Consume`](Self::Consume) on the streams of each group.
    JoinGroup,
    /// Starting and ending transactions, which belong to no single stream. The right to produce to
    /// any stream allows it.
    Transact,
    /// Making commits wait for a backup's cut. It needs both rights of a backup: the status, and
    /// consuming some stream.
    HoldCommits,
}

impl Rights {
    /// Returns whether these rights allow `action`.
    #[must_use]
    pub fn allow(&self, action: Action<'_>) -> bool {
        let covers = |patterns: &[String], stream: &str| {
            patterns.iter().any(|text| pattern::covers(text, stream))
        };
        let Rights { admin, status, produce, consume } = self;
        *admin
            || match action {
                Action::Administer => false,
                Action::ViewStatus => *status,
                Action::FindNodes => *self != Rights::default(),
                Action::Produce(stream) => covers(produce, stream),
                Action::Consume(stream) => covers(consume, stream),
                Action::Describe(it) => *status || covers(produce, it) || covers(consume, it),
                Action::JoinGroup => !consume.is_empty(),
                Action::Transact => !produce.is_empty(),
                Action::HoldCommits => *status && !consume.is_empty(),
            }
    }

    /// Returns the patterns of both rights on streams.
    pub(super) fn patterns(&self) -> impl Iterator<Item = &String> {
        self.produce.iter().chain(&self.consume)
    }

    /// Returns the rule that these rights break, if any. An empty pattern is refused, because it is
    /// most likely an unset shell variable.
    pub(super) fn broken_rule(&self, rules: RightsRules) -> Option<String> {
        let mut stored = self.patterns().map(|text| pattern::to_stored(text));
        let bytes = self.patterns().map(|text| pattern::to_stored(text).len() + 1).sum::<usize>();
        match (rules, bytes > PATTERNS_BYTES_MAX) {
            (RightsRules::PrefixesOnly, true) => {
                Some(format!("a user's prefixes have at most {PATTERNS_BYTES_MAX} bytes in all"))
            }
            (RightsRules::PrefixesOnly, false) => {
                let text = stored.find(|text| text != EVERY_STREAM && !pattern::is_name(text))?;
                Some(format!(
                    "{text:?} is neither the start of a stream's name, nor `*` for all streams"
                ))
            }
            (RightsRules::NamesAndPrefixes, true) => Some(format!(
                "the names and prefixes in a user's rights have at most {PATTERNS_BYTES_MAX} bytes \
                 in all"
            )),
            (RightsRules::NamesAndPrefixes, false) => {
                let text = self.patterns().find(|text| !pattern::is_valid(text))?;
                Some(format!(
                    "{text:?} is not a stream's name, the start of one followed by `*`, or `*` for \
                     all streams"
                ))
            }
        }
    }
}

impl fmt::Display for Action<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Administer => f.write_str("administer the cluster"),
            Action::ViewStatus => f.write_str("read the status or the lists (the right --status)"),
            Action::FindNodes => f.write_str("list the nodes"),
            Action::Produce(stream) => write!(f, "produce to {stream:.200}"),
            Action::Consume(stream) => write!(f, "consume from {stream:.200}"),
            Action::Describe(stream) => {
                write!(f, "use {stream:.200} (the right --produce or --consume)")
            }
            Action::JoinGroup => f.write_str("use consumer groups"),
            Action::Transact => f.write_str("use transactions (the right --produce)"),
            Action::HoldCommits => f.write_str("take a backup (the rights --status and --consume)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_right_allows_only_its_own_actions() {
        use Action::{Administer, Consume, Describe, FindNodes, JoinGroup, Produce, ViewStatus};
        let all = [
            Administer,
            ViewStatus,
            FindNodes,
            JoinGroup,
            Produce("orders.eu"),
            Consume("orders.eu"),
            Describe("orders.eu"),
            Produce("order"),
            Consume("order"),
            Describe("order"),
        ];
        let allowed = |rights: Rights| all.map(|action| u8::from(rights.allow(action)));
        let none = Rights::default;
        let orders = || vec!["orders*".to_owned()];

        assert_eq!(allowed(none()), [0; 10]);
        assert_eq!(allowed(Rights { admin: true, ..none() }), [1; 10]);
        assert_eq!(allowed(Rights { status: true, ..none() }), [0, 1, 1, 0, 0, 0, 1, 0, 0, 1]);
        assert_eq!(allowed(Rights { produce: orders(), ..none() }), [0, 0, 1, 0, 1, 0, 1, 0, 0, 0]);
        assert_eq!(allowed(Rights { consume: orders(), ..none() }), [0, 0, 1, 1, 0, 1, 1, 0, 0, 0]);
        let produce = vec!["*".to_owned()];
        assert_eq!(allowed(Rights { produce, ..none() }), [0, 0, 1, 0, 1, 0, 1, 1, 0, 1]);
    }

    #[test]
    fn only_a_user_who_can_take_a_backup_holds_commits() {
        let holds = |status, consume: &[&str]| {
            let consume = consume.iter().map(ToString::to_string).collect();
            Rights { status, consume, ..Rights::default() }.allow(Action::HoldCommits)
        };

        assert!(holds(true, &["orders"]));
        assert!(!holds(true, &[]) && !holds(false, &["*"]));
    }

    #[test]
    fn empty_pattern_inner_star_and_long_list_are_refused() {
        let rule = |consume: &[&str]| {
            let consume = consume.iter().map(|it| (*it).to_owned()).collect();
            Rights { consume, ..Rights::default() }.broken_rule(RightsRules::NamesAndPrefixes)
        };

        assert_eq!([rule(&["*", "a.b-c_", "a*"]), rule(&["a*"; 2048])], [None, None]);
        for bad in [&[""][..], &["*a"], &["a**"], &["**"], &["=a"], &["a b"], &["a*"; 2049]] {
            assert!(rule(bad).is_some(), "{bad:?}");
        }
    }
}
