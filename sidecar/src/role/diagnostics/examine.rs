//! What operators ask of a voter beside changes: an examination, a drill, a copy of the metadata.

use std::time::Duration;

use super::doctor::{
    Checkup, check_copies, check_copies_kept, check_served, check_streams, examine,
};
use crate::raft::{Member, Request, Response};
use crate::role::context::{VoterContext, millis};
use crate::role::metadata_role::MetadataRole;
use crate::state::{Duty, Refusal};
use crate::status::Finding;

/// The longest drill; it ends by itself at the latest after this.
pub const DRILL_MAX: Duration = Duration::from_secs(600);

impl MetadataRole {
    /// Looks for what will hurt one day. Asks nobody: what the other voters told with their last pings is enough.
    #[must_use]
    pub fn examine(&self) -> Vec<Finding> {
        let voter = &self.voter;
        let members = voter.members();
        let checkups: Vec<_> =
            members.voters().into_iter().map(|member| voter.checkup(member)).collect();
        let view = voter.node.view();
        let streams = view.streams().map(|it| (it.name.as_str(), it.replicas, it.ack_quorum));
        let mut findings = examine(&checkups);
        findings.extend(voter.troubles());
        findings.extend(check_streams(streams));
        // Not what the stream was created with: a partition may have got copies since, or lost them to a recovery.
        let alone = view.streams().filter(|it| {
            it.partitions.iter().any(|partition| partition.descriptor.replica_set.len() == 1)
        });
        let alone = alone.map(|it| it.name.as_str());
        let serving = view.nodes().filter(|node| !node.gone && node.duty == Duty::Serving).count();
        findings.extend(check_copies_kept(alone, serving));
        findings.extend(check_copies(&view.name_failed_copies()));
        findings.extend(super::replaced_directories::check(&view));
        findings.extend(self.examine_health());
        findings.extend(check_served(&self.quorum_status().policies));
        findings
    }

    /// Makes every voter behave for a while as if the majority were lost, leases included; zero ends it. Returns the
    /// voters that did not answer and go on as usual.
    ///
    /// # Errors
    ///
    /// [`Refusal`]: there is no majority to rehearse with.
    pub async fn drill(&self, lasts: Duration) -> Result<Vec<String>, Refusal> {
        let voter = &self.voter;
        let (quorum, _) = voter.seen();
        if !quorum.is_held() {
            return Err(Refusal::NoMajority);
        }
        let lasts = lasts.min(DRILL_MAX);
        let for_ms = millis(lasts);
        let members = voter.members();
        let others = members.all().filter(|member| member.id != voter.node.id());
        let asked = others.map(|member| async {
            let silent = voter.config.timings.voter_silent;
            match voter.peers.call(member, Request::Drill { for_ms }, silent).await {
                Ok(Response::Understood) => None,
                _ => Some(member.name.clone()),
            }
        });
        let missed = futures_util::future::join_all(asked).await;
        voter.drill.set(lasts);
        Ok(missed.into_iter().flatten().collect())
    }

    /// The metadata as of now, in the form of a snapshot file: what `palisade snapshot save` writes.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        self.voter.node.machine().encode_now()
    }
}

impl VoterContext {
    fn checkup(&self, member: &Member) -> Checkup {
        let (maintenance, _) = self.maintenance();
        let (live, clock_ahead_ms, facts, refused) = if member.id == self.node.id() {
            (true, 0, self.facts(), self.seen().1.map(|refusal| refusal.to_string()))
        } else {
            let contact = self.contacts.get(&member.name).unwrap_or_default();
            let refused = contact.refused.as_ref().map(|(refusal, _)| refusal.to_string());
            // One that answers and is of no use has a finding of its own among the troubles.
            let live =
                contact.answers(self.config.timings.voter_silent) || contact.halted().is_some();
            (live, contact.clock_ahead_ms.unwrap_or(0), contact.report.facts, refused)
        };
        Checkup {
            name: member.name.clone(),
            live,
            in_maintenance: maintenance.contains(&member.name),
            failure_domain: facts.failure_domain,
            version: facts.version,
            clock_ahead_ms,
            file_system: facts.file_system,
            sync_us: facts.sync_us,
            lease_ms: facts.lease_ms,
            refused,
        }
    }
}
