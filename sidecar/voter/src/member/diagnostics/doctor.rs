//! The checks of `palisade doctor` on voters and streams. Each finding comes with advice. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_sidecar_metadata::state::{FailedCopies, ReplicaFault};
use palisade_sidecar_metadata::status::{Finding, PolicyShape};

/// Wall clocks that differ by more than this make logs and retention hard to interpret.
const CLOCKS_APART_MAX: Duration = Duration::from_millis(500);
/// On a healthy disk, the average fsync of the log takes less than this.
const SYNC_TIME_MAX: Duration = Duration::from_millis(50);

/// What the examining voter knows about one voter. For a voter that has never answered, only the
/// name and the liveness are known.
#[derive(Clone, Debug, Default)]
pub(crate) struct VoterSummary {
    pub(crate) name: String,
    pub(crate) live: bool,
    pub(crate) in_maintenance: bool,
    pub(crate) failure_domain: String,
    pub(crate) version: String,
    pub(crate) clock_ahead_ms: i64,
    pub(crate) file_system: String,
    pub(crate) sync_us: u64,
    /// Zero if it has not been reported.
    pub(crate) lease_ms: u64,
    /// Why the voter is rejected, if it is.
    pub(crate) refused: Option<String>,
}

/// Checks the voters as a group, and then each one's disk.
pub(crate) fn examine(voters: &[VoterSummary]) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(check_count(voters));
    findings.extend(check_live(voters));
    findings.extend(check_maintenance(voters));
    findings.extend(check_domains(voters));
    findings.extend(check_versions(voters));
    findings.extend(check_leases(voters));
    findings.extend(check_clocks(voters));
    findings.extend(voters.iter().flat_map(check_disk));
    findings
}

/// Finds replicated streams with an ack quorum of one. Each item is (name, replicas, `ack_quorum`).
pub(crate) fn check_streams<'s>(
    streams: impl Iterator<Item = (&'s str, u8, u8)>,
) -> Option<Finding> {
    // A seal needs `replicas - ack_quorum + 1` replicas (`PROTOCOL.md` 7), which is all of them
    // here.
    let stuck: Vec<_> =
        streams.filter(|(_, replicas, quorum)| *replicas > 1 && *quorum == 1).collect();
    let (name, replicas, _) = stuck.first()?;
    let more = and_more(stuck.len());
    let what = format!(
        "acknowledged by one replica: {name}{more}; if the owner fails, all {replicas} replicas \
         must answer before a new owner can be elected"
    );
    let advice = "`palisade stream set --ack-quorum` raises it to a majority of the replicas";
    Some(Finding::new("single_acknowledgement", what, advice))
}

/// Reports the streams with single-replica partitions, if there are enough nodes for a second
/// replica.
pub(crate) fn check_single_replicas<'s>(
    alone: impl Iterator<Item = &'s str>,
    nodes: usize,
) -> Option<Finding> {
    let alone: Vec<_> = alone.filter(|_| nodes > 1).collect();
    let name = alone.first()?;
    let more = and_more(alone.len());
    let what = format!(
        "partitions with one replica: {name}{more}; while its node is down, such a partition \
         cannot be written or read"
    );
    let advice = "if the stream declares more, repair the failed node; otherwise \
                  `palisade stream set NAME --replicas 3`";
    Some(Finding::new("single_copy", what, advice))
}

/// Reports the streams that go on acknowledging when only one of their replicas is left.
pub(crate) fn check_minimum_of_one<'s>(streams: impl Iterator<Item = &'s str>) -> Option<Finding> {
    let streams: Vec<_> = streams.collect();
    let name = streams.first()?;
    let more = and_more(streams.len());
    let what = format!(
        "streams that continue on one replica: {name}{more}; records that are acknowledged then \
         are lost with that one disk"
    );
    let advice = "`palisade stream set NAME --min-replicas 0` makes a stream wait for its ack \
                  quorum, and so does Kafka's `min.insync.replicas=2`";
    Some(Finding::new("continues_on_one_disk", what, advice))
}

/// Returns the words after the first of `count` names.
fn and_more(count: usize) -> String {
    match count - 1 {
        0 => String::new(),
        more => format!(" and {more} more"),
    }
}

/// Reports a cluster that can store nothing. `nodes` counts those that are not retired.
pub(crate) fn check_node_count(nodes: usize) -> Option<Finding> {
    let what = "the cluster has no node, so it cannot store records";
    let advice = "start one with `palisade node run`, or a broker with `palisade-kafka run`";
    (nodes == 0).then(|| Finding::new("no_nodes", what.to_owned(), advice))
}

/// Reports the replicas that are offline because of a fault.
pub(crate) fn check_failed_replicas(failed: &FailedCopies) -> Option<Finding> {
    let first = failed.first.first()?;
    let more = match failed.count - 1 {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let what = format!("a replica is offline: {first}{more}");
    let advice = match failed.first.iter().find(|copy| copy.fault == ReplicaFault::Halted) {
        Some(halted) => format!(
            "the halted replica of {0} on {1} may be the only one with some acknowledged \
             records: stop {1} and read them with `palisade log read DIR {0}` before you replace \
             the replica with `palisade partition replicas` or continue from it with `palisade \
             partition recover`",
            halted.partition, halted.node
        ),
        None if first.fault == ReplicaFault::DiskFull => {
            "free space on its node; the replica then catches up by itself".to_owned()
        }
        None => "see the log of its node; a restart checks the replica again, and `palisade \
             partition replicas` replaces it"
            .to_owned(),
    };
    Some(Finding::new("copy_failed", what, &advice))
}

/// Reports the partitions that cannot acknowledge appends now.
pub(crate) fn check_served(policies: &[PolicyShape]) -> Option<Finding> {
    let without_owner: u64 = policies.iter().map(|shape| shape.without_owner).sum();
    let without_quorum: u64 = policies.iter().map(|shape| shape.without_quorum).sum();
    (without_owner + without_quorum > 0).then(|| {
        let what = format!(
            "partitions without a live owner: {without_owner}; with one, and too few live \
             replicas to acknowledge: {without_quorum}"
        );
        let advice = "bring back the replicas that `palisade partition list` shows as not in \
                      sync; a restarted owner needs a majority of voters to be elected again";
        Finding::new("partitions_not_served", what, advice)
    })
}

fn check_count(voters: &[VoterSummary]) -> Option<Finding> {
    let count = voters.len();
    if count == 1 {
        let advice = "add two more: `palisade voter add`";
        return Some(Finding::new(
            "single_voter",
            "there is one voter: losing it stops everything".into(),
            advice,
        ));
    }
    count.is_multiple_of(2).then(|| {
        let what = format!("{count} voters tolerate no more failures than {} would", count - 1);
        Finding::new("even_voters", what, "add or remove one, so that their number is odd")
    })
}

fn check_live(voters: &[VoterSummary]) -> Vec<Finding> {
    let away = voters.iter().filter(|voter| !voter.live && !voter.in_maintenance);
    away.map(|voter| match &voter.refused {
        Some(why) => {
            let what = format!("voter {} is rejected: {why}", voter.name);
            let advice =
                "remove it, then add it again on an empty directory: `palisade voter replace`";
            Finding::new("voter_kept_out", what, advice)
        }
        None => {
            let what = format!("voter {} does not answer", voter.name);
            Finding::new(
                "voter_silent",
                what,
                "start it again, or replace it: `palisade voter replace`",
            )
        }
    })
    .collect()
}

fn check_maintenance(voters: &[VoterSummary]) -> Option<Finding> {
    let away: Vec<_> = voters.iter().filter(|v| v.in_maintenance).map(|v| &*v.name).collect();
    let needed = voters.len() / 2 + 1;
    (!away.is_empty() && voters.len() - away.len() <= needed).then(|| {
        let what = format!(
            "{} is in maintenance: the other {} of {} voters survive no failure",
            away.join(", "),
            voters.len() - away.len(),
            voters.len()
        );
        let advice = "end it soon: `palisade voter maintenance NAME --end`; five voters would \
                      survive one more";
        Finding::new("no_margin_in_maintenance", what, advice)
    })
}

fn check_domains(voters: &[VoterSummary]) -> Vec<Finding> {
    let mut by_domain: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    // A voter that has not answered yet has reported neither its version nor its domain.
    for voter in voters.iter().filter(|voter| !voter.version.is_empty()) {
        by_domain.entry(&voter.failure_domain).or_default().push(&voter.name);
    }
    let majority = voters.len() / 2 + 1;
    let mut findings = Vec::new();
    if let Some(names) = by_domain.remove("")
        && voters.len() > 1
    {
        let what = format!("no failure domain is set for {}", names.join(", "));
        let advice = "start each voter with `--failure-domain`, the name of its rack, zone or host";
        findings.push(Finding::new("failure_domain_unknown", what, advice));
    }
    for (domain, names) in by_domain.into_iter().filter(|(_, names)| names.len() > 1) {
        let names = (names.len(), names.join(", "));
        let what = if names.0 >= majority {
            format!("{} share {domain}: if it fails, the majority is lost", names.1)
        } else {
            format!("{} share {domain} and fail together", names.1)
        };
        let advice = "move one of them: `palisade voter replace`";
        findings.push(Finding::new("shared_failure_domain", what, advice));
    }
    findings
}

fn check_versions(voters: &[VoterSummary]) -> Option<Finding> {
    let versions: BTreeSet<_> =
        voters.iter().map(|voter| &*voter.version).filter(|version| !version.is_empty()).collect();
    (versions.len() > 1).then(|| {
        let each = voters.iter().filter(|voter| !voter.version.is_empty());
        let each: Vec<_> = each.map(|voter| format!("{} {}", voter.name, voter.version)).collect();
        let what = format!("the voters run different versions: {}", each.join(", "));
        Finding::new("versions_differ", what, "finish the upgrade, one voter at a time")
    })
}

fn check_leases(voters: &[VoterSummary]) -> Option<Finding> {
    let told = || voters.iter().filter(|voter| voter.lease_ms > 0);
    let leases: BTreeSet<_> = told().map(|voter| voter.lease_ms).collect();
    (leases.len() > 1).then(|| {
        let each: Vec<_> = told().map(|v| format!("{} {} ms", v.name, v.lease_ms)).collect();
        let what = format!("the voters grant leases of different length: {}", each.join(", "));
        let advice =
            "start all voters with the same `--profile` and `--timings`, one after the other";
        Finding::new("leases_differ", what, advice)
    })
}

fn check_clocks(voters: &[VoterSummary]) -> Option<Finding> {
    let live = || voters.iter().filter(|voter| voter.live);
    let first = live().max_by_key(|voter| voter.clock_ahead_ms)?;
    let last = live().min_by_key(|voter| voter.clock_ahead_ms)?;
    let apart = Duration::from_millis(first.clock_ahead_ms.abs_diff(last.clock_ahead_ms));
    (apart > CLOCKS_APART_MAX).then(|| {
        let what =
            format!("the clock of {} is {apart:?} ahead of that of {}", first.name, last.name);
        Finding::new(
            "clocks_apart",
            what,
            "synchronize both with the same time servers; retention uses the majority of the \
             clocks",
        )
    })
}

fn check_disk(voter: &VoterSummary) -> Vec<Finding> {
    let mut findings = Vec::new();
    let name = &voter.name;
    if ["tmpfs", "ramfs"].contains(&&*voter.file_system) {
        let what = format!("the directory of {name} is in memory: a power cut erases its votes");
        let advice = "move it to a disk: replace the voter with one whose --data-dir is on a disk";
        findings.push(Finding::new("directory_in_memory", what, advice));
    }
    if ["nfs", "smb", "fuse"].contains(&&*voter.file_system) {
        let what =
            format!("the directory of {name} is on {}, not on a local disk", voter.file_system);
        let advice = "replace the voter with one whose --data-dir is on a local disk";
        findings.push(Finding::new("directory_on_network", what, advice));
    }
    let sync = Duration::from_micros(voter.sync_us);
    if sync > SYNC_TIME_MAX {
        let what = format!("an fsync on {name} takes {sync:?} on average");
        let advice = "give it a faster disk, or a less busy one; a slow leader slows every change";
        findings.push(Finding::new("slow_disk", what, advice));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy(count: usize) -> Vec<VoterSummary> {
        let voter = |number: usize| VoterSummary {
            name: format!("v{number}"),
            live: true,
            failure_domain: format!("rack-{number}"),
            version: "1.0.0".into(),
            file_system: "ext4".into(),
            sync_us: 900,
            lease_ms: 4000,
            ..VoterSummary::default()
        };
        (1..=count).map(voter).collect()
    }

    fn codes(voters: &[VoterSummary]) -> Vec<String> {
        examine(voters).into_iter().map(|finding| finding.code).collect()
    }

    #[test]
    fn three_healthy_voters_have_no_finding() {
        assert_eq!(examine(&healthy(3)), []);
        assert_eq!(examine(&healthy(5)), []);
    }

    #[test]
    fn single_replica_is_a_finding_if_there_is_a_second_node() {
        let found = check_single_replicas(["a", "c"].into_iter(), 2).unwrap();

        assert!(found.what.contains("a and 1 more"), "{}", found.what);
        assert_eq!(check_single_replicas(["a", "c"].into_iter(), 1), None);
        assert_eq!(check_single_replicas([].into_iter(), 2), None);
    }

    #[test]
    fn each_fault_is_found_alone() {
        type Fault = fn(&mut Vec<VoterSummary>);
        let faults: [(&str, Fault); 13] = [
            ("even_voters", |voters| voters.extend(healthy(4).pop())),
            ("single_voter", |voters| voters.truncate(1)),
            ("voter_silent", |voters| voters[1].live = false),
            ("voter_silent", |voters| {
                let unheard = &mut voters[1];
                (unheard.live, unheard.version, unheard.failure_domain) = Default::default();
            }),
            ("no_margin_in_maintenance", |voters| voters[0].in_maintenance = true),
            ("shared_failure_domain", |voters| voters[2].failure_domain = "rack-1".into()),
            ("failure_domain_unknown", |voters| voters[2].failure_domain.clear()),
            ("versions_differ", |voters| voters[2].version = "1.1.0".into()),
            ("leases_differ", |voters| voters[2].lease_ms = 1000),
            ("clocks_apart", |voters| voters[2].clock_ahead_ms = -700),
            ("directory_in_memory", |voters| voters[2].file_system = "tmpfs".into()),
            ("directory_on_network", |voters| voters[2].file_system = "nfs".into()),
            ("slow_disk", |voters| voters[2].sync_us = 80_000),
        ];
        for (code, fault) in faults {
            let mut voters = healthy(3);
            fault(&mut voters);

            assert_eq!(codes(&voters), [code]);
        }
    }

    #[test]
    fn advice_is_to_read_a_halted_replica_before_replacing_it() {
        let partition = "s/0".to_owned();
        let node = "n1".to_owned();
        let first = vec![palisade_sidecar_metadata::state::FailedCopy {
            partition,
            node,
            fault: ReplicaFault::Halted,
        }];

        let found = check_failed_replicas(&FailedCopies { count: 1, first }).unwrap();

        assert!(found.advice.contains("`palisade log read DIR s/0` before"), "{found:?}");
    }

    #[test]
    fn streams_whose_owner_cannot_be_replaced_are_named() {
        let streams = [("a", 1, 1), ("b", 3, 2), ("c", 3, 1)];

        let found = check_streams(streams.into_iter()).unwrap();

        assert!(found.what.starts_with("acknowledged by one replica: c;"), "{found:?}");
        assert_eq!(check_streams([("a", 1, 1), ("b", 3, 2)].into_iter()), None);
    }

    #[test]
    fn rejected_voter_is_distinguished_from_a_silent_one() {
        let mut voters = healthy(3);
        voters[2].live = false;
        voters[2].refused = Some("its disk was wiped".into());

        assert_eq!(codes(&voters), ["voter_kept_out"]);
    }
}
