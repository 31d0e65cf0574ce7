//! The timings that `--timings` can set, and the constraints between them.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use palisade_sidecar::Timings;
use serde::Deserialize;

use crate::args::Profile;
use crate::quantities::parse_duration;

/// Selects one field of [`Timings`].
type Field = fn(&mut Timings) -> &mut Duration;

/// The settable timings, by name.
const FIELDS: [(&str, Field); 10] = [
    ("heartbeat", |timings| &mut timings.heartbeat),
    ("election-min", |timings| &mut timings.election_min),
    ("election-max", |timings| &mut timings.election_max),
    ("ping", |timings| &mut timings.ping),
    ("voter-silent", |timings| &mut timings.voter_silent),
    ("lease", |timings| &mut timings.lease),
    ("renew", |timings| &mut timings.renew),
    ("node-silent", |timings| &mut timings.node_silent),
    ("canary", |timings| &mut timings.canary),
    ("retry-after", |timings| &mut timings.retry_after),
];

/// Overrides for individual timings, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "BTreeMap<String, String>")]
pub struct TimingChanges(BTreeMap<String, Duration>);

impl TimingChanges {
    /// Merges two sets of overrides. `first` wins where both set a value.
    pub(crate) fn over(
        first: Option<TimingChanges>,
        second: Option<TimingChanges>,
    ) -> Option<TimingChanges> {
        let (Some(first), Some(mut second)) = (first.clone(), second.clone()) else {
            return first.or(second);
        };
        second.0.extend(first.0);
        Some(second)
    }

    fn insert(&mut self, name: &str, time: &str) -> Result<(), String> {
        let time = parse_duration(time)?;
        if !FIELDS.iter().any(|(known, _)| *known == name) {
            let known = FIELDS.map(|(known, _)| known).join(", ");
            return Err(format!("unknown timing {name:?}; the valid names are {known}"));
        }
        self.0.insert(name.to_owned(), time);
        Ok(())
    }
}

impl FromStr for TimingChanges {
    type Err = String;

    fn from_str(text: &str) -> Result<TimingChanges, String> {
        let mut changes = TimingChanges::default();
        for change in text.split(',') {
            let (name, time) = change.split_once('=').ok_or("expected NAME=TIME")?;
            changes.insert(name.trim(), time.trim())?;
        }
        Ok(changes)
    }
}

impl TryFrom<BTreeMap<String, String>> for TimingChanges {
    type Error = String;

    fn try_from(texts: BTreeMap<String, String>) -> Result<TimingChanges, String> {
        let mut changes = TimingChanges::default();
        texts.iter().try_for_each(|(name, time)| changes.insert(name, time))?;
        Ok(changes)
    }
}

/// Applies the overrides to the profile's timings, and validates the result.
pub(crate) fn timings_of(
    profile: Option<Profile>,
    changes: Option<&TimingChanges>,
) -> Result<Timings, String> {
    let mut timings = match profile.unwrap_or_default() {
        Profile::Default => Timings::default(),
        Profile::Fast => Timings::fast(),
    };
    for (name, time) in changes.iter().flat_map(|changes| &changes.0) {
        let field = FIELDS.iter().find(|(known, _)| known == name);
        let (_, field) = field.expect("names are checked when they are read");
        *field(&mut timings) = *time;
    }
    check(&timings)?;
    Ok(timings)
}

/// Checks the constraints that keep a healthy cluster from being mistaken for a failed one.
fn check(timings: &Timings) -> Result<(), String> {
    let t = timings;
    let rules = [
        (!t.heartbeat.is_zero() && !t.ping.is_zero(), "heartbeat and ping cannot be 0"),
        (t.heartbeat * 2 <= t.election_min, "election-min must be at least two heartbeats"),
        (t.election_min < t.election_max, "election-max must be above election-min"),
        (t.ping * 2 <= t.voter_silent, "voter-silent must be at least two pings"),
        (!t.renew.is_zero() && t.renew * 3 <= t.lease, "lease must be at least three times renew"),
        (t.renew * 2 <= t.node_silent, "node-silent must be at least twice renew"),
        (t.node_silent < t.lease, "node-silent must be below lease"),
        // A lease must outlast the slowest election plus one renewal before and after it. See
        // docs/PROTOCOL.md#the-metadata-raft-group.
        (
            t.election_max * 3 + t.heartbeat * 3 + t.renew * 2 <= t.lease,
            "lease must be at least 3 * (election-max + heartbeat) + 2 * renew, so that a new \
             leader is elected before leases expire",
        ),
        (!t.canary.is_zero(), "canary cannot be 0"),
    ];
    match rules.iter().find(|(holds, _)| !holds) {
        Some((_, rule)) => Err(format!("invalid timings: {rule}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_profiles_are_valid() {
        for profile in [Profile::Default, Profile::Fast] {
            assert!(timings_of(Some(profile), None).is_ok());
        }
    }

    #[test]
    fn override_replaces_one_value_of_the_profile() {
        let changes = "lease=9s, renew=1s".parse().unwrap();

        let timings = timings_of(Some(Profile::Fast), Some(&changes));

        // The profile's node-silent of 500 ms conflicts with renewing once per second.
        assert!(timings.unwrap_err().contains("node-silent"));
        let changes = "lease=9s,renew=1s,node-silent=3s".parse().unwrap();
        let timings = timings_of(Some(Profile::Fast), Some(&changes)).unwrap();
        assert_eq!(timings.lease, Duration::from_secs(9));
        assert_eq!(timings.heartbeat, Timings::fast().heartbeat);
    }

    #[test]
    fn unknown_names_and_times_without_a_unit_are_refused() {
        assert!("leese=4s".parse::<TimingChanges>().unwrap_err().contains("lease"));
        assert!("lease=4".parse::<TimingChanges>().is_err());
        assert!("lease".parse::<TimingChanges>().is_err());
    }

    #[test]
    fn the_first_of_two_sources_wins_value_by_value() {
        let flags = "lease=9s".parse().ok();
        let file = "lease=5s,canary=2s".parse().ok();

        let both = TimingChanges::over(flags, file);

        assert_eq!(both, "lease=9s,canary=2s".parse().ok());
    }
}
