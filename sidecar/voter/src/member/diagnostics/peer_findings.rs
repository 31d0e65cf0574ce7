//! Findings about voters that answer but have halted, have diverged, cannot reconnect or are too
//! far apart. Both `doctor` and the status show them.

use std::time::Duration;

use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::timings::Timings;

use crate::member::context::VoterContext;
use crate::member::leadership::duties::canary_interval;
use crate::member::metadata_role::MetadataRole;

impl VoterContext {
    /// Returns whether a change or the canary was admitted recently enough to expect that the next
    /// one will be too.
    pub(crate) fn has_admitted_recently(&self) -> bool {
        let within = canary_interval(self) + self.config.timings.voter_silent * 2;
        self.leadership.last_admitted().is_some_and(|admitted| admitted.elapsed() <= within)
    }

    /// Returns all such findings that this voter can see.
    pub(crate) fn peer_findings(&self) -> Vec<Finding> {
        let own = self.name();
        let timings = self.config.timings;
        if let Some(reason) = self.directory.halt_reason() {
            return vec![halted(own, reason)];
        }
        let mut findings = Vec::new();
        for (name, contact) in self.contacts.all() {
            findings.extend(contact.halted().map(|reason| halted(&name, reason)));
            if contact.answers(timings.voter_silent) {
                findings.extend(contact.differs_at.map(|index| differing(own, &name, index)));
                findings.extend(contact.lost_index.map(|index| rolled_back(&name, index)));
                let failed_handshake = contact.handshake_error.as_ref();
                findings.extend(failed_handshake.map(|error| cannot_reconnect(own, &name, error)));
                findings.extend(
                    contact.round_trip().and_then(|it| check_round_trip(own, &name, it, &timings)),
                );
            }
        }
        let members = self.members();
        let names = members.voters().into_iter().map(|member| member.name.as_str());
        findings.extend(names.filter(|name| self.progress.is_stalled(name)).map(stalled));
        let is_led = self.quorum().is_held() && self.leader().is_some();
        if is_led && !self.drill.is_active() && !self.has_admitted_recently() {
            let what =
                "a majority is live and has a leader, but no change has been admitted recently";
            let advice = "check the voters' disks and the round-trip time between them";
            findings.push(finding("nothing_admitted", what.to_owned(), advice));
        }
        findings
    }
}

impl MetadataRole {
    /// Returns why this voter has stopped voting permanently, if it has. Its metadata must not be
    /// served then.
    #[doc(hidden)]
    pub fn halted(&self) -> Option<&str> {
        self.voter.directory.halt_reason()
    }

    /// Returns why a majority of the voters rejects this one, if it does. This voter's metadata
    /// must not be served then.
    #[must_use]
    pub fn rejection(&self) -> Option<String> {
        let (quorum, refusal) = self.voter.observed_quorum();
        refusal.filter(|_| quorum.is_held()).map(|refusal| refusal.to_string())
    }

    /// Returns whether this voter's metadata has stopped following the cluster's.
    pub(crate) fn is_outdated(&self) -> bool {
        self.halted().is_some() || self.voter.progress.is_stalled(self.name())
    }

    /// Counts the members that answer but have diverged from this voter or lost entries.
    #[doc(hidden)]
    pub fn voters_differing(&self) -> usize {
        let silent = self.voter.config.timings.voter_silent;
        let contacts = self.voter.contacts.all();
        contacts.values().filter(|it| it.answers(silent) && !it.is_live(silent)).count()
    }
}

fn finding(code: &str, what: String, advice: &str) -> Finding {
    Finding { code: code.to_owned(), what, advice: advice.to_owned() }
}

fn halted(name: &str, reason: &str) -> Finding {
    let advice =
        "stop it, move its directory away, start it with `--join` and run `palisade voter replace`";
    finding(
        "voter_halted",
        format!("voter {name} has stopped voting permanently: {reason}"),
        advice,
    )
}

fn stalled(name: &str) -> Finding {
    let what = format!(
        "voter {name} answers, but applies no changes: its disk hangs, or the leader's entries do \
         not reach it"
    );
    finding("voter_stalled", what, "check its disk and its network, and stop no other voter")
}

fn differing(own: &str, other: &str, index: u64) -> Finding {
    let what = format!(
        "voters {own} and {other} have different metadata at index {index} and do not work together"
    );
    let advice = "start the missing voters: the one that a majority outvotes stops by itself. If \
                  they are permanently lost, choose one with `palisade recover`";
    finding("voters_differ", what, advice)
}

fn rolled_back(name: &str, index: u64) -> Finding {
    let what = format!(
        "voter {name} lacks entry {index}, which it had acknowledged, and receives no \
             further entries"
    );
    finding("voter_rolled_back", what, "replace it: `palisade voter replace`")
}

fn cannot_reconnect(own: &str, other: &str, error: &str) -> Finding {
    let what = format!(
        "voter {own} cannot open a new connection to {other}, and relies on an old one: {error}"
    );
    let advice = "renew the certificate that has expired or is no longer trusted, and restart no \
                  voter until then";
    finding("voters_cannot_reconnect", what, advice)
}

/// A vote and a leader check each wait for one round trip. Half of their timeout is reserved for
/// disks and queues.
fn check_round_trip(
    own: &str,
    other: &str,
    round_trip: Duration,
    timings: &Timings,
) -> Option<Finding> {
    let round_trip_max = timings.election_min.min(timings.lease / 8) / 2;
    (round_trip > round_trip_max).then(|| {
        let what = format!(
            "the round trip between voters {own} and {other} takes {} ms, and the timings allow \
             {} ms: elections and leases may fail",
            round_trip.as_millis(),
            round_trip_max.as_millis()
        );
        let advice = "move the voters closer together, or raise `--timings`: election-min to \
                      twice the round trip, voter-silent to four times and lease to sixteen times";
        finding("voters_far_apart", what, advice)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_timings_allow_a_round_trip_of_250_ms() {
        let found =
            |ms| check_round_trip("v1", "v2", Duration::from_millis(ms), &Timings::default());

        assert_eq!(found(250), None);
        assert!(found(300).unwrap().what.contains("takes 300 ms, and the timings allow 250 ms"));
    }
}
