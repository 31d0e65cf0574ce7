//! The operator commands of a voter that change no metadata: `doctor`, the drill and saving a
//! snapshot.

use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::{Duty, Refusal, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::status::Finding;

use super::doctor::{
    VoterSummary, check_failed_replicas, check_minimum_of_one, check_node_count, check_served,
    check_single_replicas, check_streams, examine,
};
use crate::member::context::VoterContext;
use crate::member::metadata_role::MetadataRole;
use crate::raft::{Member, Request, Response};

/// The maximum duration of a drill.
pub const DRILL_MAX: Duration = Duration::from_secs(600);

impl MetadataRole {
    /// Returns the findings of `palisade doctor`. It sends no requests, because the latest pings
    /// carry all the information that it needs.
    #[must_use]
    pub fn examine(&self) -> Vec<Finding> {
        let voter = &self.voter;
        let members = voter.members();
        let summaries: Vec<_> =
            members.voters().into_iter().map(|member| voter.summary(member)).collect();
        let view = voter.node.view();
        let streams = view.streams().map(|it| (it.name.as_str(), it.replicas, it.ack_quorum));
        let status = self.quorum_status();
        let mut findings = Vec::from_iter(Finding::of_majority(&status.majority));
        findings.extend(examine(&summaries));
        findings.extend(voter.peer_findings());
        let listening = [voter.config.listen, voter.config.admin_listen];
        findings.extend(Finding::of_security(voter.name(), &voter.security, listening));
        findings.extend(voter.ports.findings(voter.name()));
        findings.extend(voter.unflushed_syncs.clone());
        let nodes = view.nodes().filter(|node| node.duty != Duty::Retired).count();
        findings.extend(check_node_count(nodes));
        findings.extend(check_streams(streams));
        // Use the current replica sets, not the stream's setting. A partition may have gained
        // replicas since, or lost some in a recovery.
        let alone = view.streams().filter(|it| {
            it.partitions.iter().any(|partition| partition.descriptor.replica_set.len() == 1)
        });
        let alone = alone.map(|it| it.name.as_str());
        let serving = view.nodes().filter(|node| !node.gone && node.duty == Duty::Serving).count();
        findings.extend(check_single_replicas(alone, serving));
        // A stream's groups follow it, and no acknowledged transaction depends on one coordinator.
        let continuing = view.streams().filter(|stream| {
            !stream.stores_groups()
                && stream.name != TRANSACTIONS_STREAM
                && stream.replicas > 1
                && view.min_replicas(stream.uuid) == Some(1)
        });
        findings.extend(check_minimum_of_one(continuing.map(|stream| stream.name.as_str())));
        findings.extend(check_failed_replicas(&view.name_failed_copies()));
        findings.extend(super::replaced_directories::check(&view));
        findings.extend(super::paused_users::check(&view));
        findings.extend(super::unheard_nodes::check(&view));
        findings.extend(self.examine_health());
        findings.extend(check_served(&status.policies));
        findings
    }

    /// Makes every voter behave for `lasts` as if the majority were lost, which also stops lease
    /// renewals. A zero duration ends the drill. Returns the voters that did not answer, which
    /// continue as usual.
    ///
    /// # Errors
    ///
    /// Returns [`Refusal::NoMajority`] if the majority is really lost.
    pub async fn drill(&self, lasts: Duration) -> Result<Vec<String>, Refusal> {
        self.drill_boxed(lasts).await
    }

    #[inline(never)]
    fn drill_boxed(&self, lasts: Duration) -> BoxFuture<'_, Result<Vec<String>, Refusal>> {
        Box::pin(async move {
            let voter = &self.voter;
            let (quorum, _) = voter.observed_quorum();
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
        })
    }

    /// Returns the current metadata in the snapshot file format, as `palisade snapshot save` writes
    /// it.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        self.voter.node.machine().encode_now()
    }
}

impl VoterContext {
    fn summary(&self, member: &Member) -> VoterSummary {
        let (maintenance, _) = self.maintenance();
        let (live, clock_ahead_ms, facts, refused) = if member.id == self.node.id() {
            (true, 0, self.host_info(), self.observed_quorum().1.map(|refusal| refusal.to_string()))
        } else {
            let contact = self.contacts.get(&member.name).unwrap_or_default();
            let refused = contact.refused.as_ref().map(|(refusal, _)| refusal.to_string());
            // A voter that answers but is unusable gets its own finding in `peer_findings`.
            let live =
                contact.answers(self.config.timings.voter_silent) || contact.halted().is_some();
            (live, contact.clock_ahead_ms.unwrap_or(0), contact.report.facts, refused)
        };
        VoterSummary {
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
