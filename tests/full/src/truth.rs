//! `doctor` names the cause of an outage, and has no finding on a healthy cluster.

use std::time::Duration;

use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::types::Finding;
use palisade_testkit::{Check, Cluster, Fault, Member};
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::time::{Instant, sleep};

/// These describe the operator's choices, not the cluster's health.
const ADVISORY_CODES: [&str; 4] =
    ["single_copy", "continues_on_one_disk", "node_underused", "node_crashing"];

/// Some findings stay for a minute by design.
const CLEARED_WITHIN: Duration = Duration::from_secs(70);

/// Returns a violation unless `doctor` names any of the faulty members with its fault, or each of
/// them if `needs_each`.
pub(crate) async fn check_outage(
    admin: &AdminClient,
    faults: &[(Fault, Member)],
    needs_each: bool,
) -> anyhow::Result<Option<String>> {
    let findings = findings(admin).await?;
    let is_named = |(_, member): &(Fault, Member)| {
        let mut own = faults.iter().filter(|(_, faulty)| faulty == member);
        // A lack of redundancy lists replicas, but does not explain why requests fail.
        let causes = findings.iter().filter(|it| it.code != "under_replicated");
        own.any(|(fault, _)| causes.clone().any(|it| names(&it.what, *fault, *member)))
    };
    let is_true = faults.iter().any(is_named) && (!needs_each || faults.iter().all(is_named));
    let faults = describe(faults);
    let found = list(&findings);
    Ok((!is_true).then(|| format!("requests fail during {faults}, but doctor finds {found}")))
}

pub(crate) async fn check_healthy(cluster: &Cluster) -> anyhow::Result<()> {
    let deadline = Instant::now() + CLEARED_WITHIN;
    loop {
        match findings(cluster.admin()).await? {
            found if found.is_empty() => return Ok(()),
            found if Instant::now() >= deadline => {
                cluster
                    .fail(Check::Truth, format!("without a fault, doctor finds {}", list(&found)));
                return Ok(());
            }
            _ => sleep(Duration::from_millis(500)).await,
        }
    }
}

pub(crate) fn describe(faults: &[(Fault, Member)]) -> String {
    let each: Vec<_> =
        faults.iter().map(|(fault, at)| format!("{} of {at}", fault.name())).collect();
    if each.is_empty() { "no fault".to_owned() } else { each.join(" and ") }
}

/// Whether a finding would lead an operator to this fault.
fn names(finding: &str, fault: Fault, member: Member) -> bool {
    let words: &[&str] = match fault {
        Fault::FullDisk => &["full", "space"],
        Fault::HungDisk => &["disk", "fsync"],
        Fault::LostFiles | Fault::Restore => &["directory", "missing", "deleted", "storage"],
        _ => &["reach", "connect", "round trip"],
    };
    // Any fault can keep a process from running at all.
    let mut words = words.iter().chain(&["is gone", "is silent", "does not answer"]);
    finding.contains(&member.to_string()) && words.any(|word| finding.contains(word))
}

async fn findings(admin: &AdminClient) -> anyhow::Result<Vec<Finding>> {
    let mut findings = admin.doctor(ADMIN_DEADLINE).await?;
    findings.retain(|finding| !ADVISORY_CODES.contains(&finding.code.as_str()));
    Ok(findings)
}

fn list(findings: &[Finding]) -> String {
    let each: Vec<_> = findings.iter().map(|it| format!("{} ({})", it.code, it.what)).collect();
    if each.is_empty() { "nothing".to_owned() } else { each.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finding_must_have_both_the_member_and_the_cause() {
        let finding = "the disk of node n1 is full";

        assert!(names(finding, Fault::FullDisk, Member::Node(1)));
        assert!(!names(finding, Fault::FullDisk, Member::Node(2)));
        assert!(!names(finding, Fault::BlockedPorts, Member::Node(1)));
    }
}
