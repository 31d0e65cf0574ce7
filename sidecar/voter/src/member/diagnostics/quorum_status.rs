//! Builds a voter's [`QuorumStatus`].

use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::status::{
    Load, Majority, MajorityView, Membership, MetadataLoad, QuorumStatus, VoterStatus,
    describe_impact,
};
use tokio::time::Instant;

use super::stats::Policies;
use crate::member::context::VoterContext;
use crate::member::membership::members::Quorum;
use crate::raft::Member;

impl VoterContext {
    pub(crate) fn quorum_status(&self) -> QuorumStatus {
        let quorum = self.quorum();
        let drill_left = self.drill.remaining();
        let leader = self.leader().filter(|_| drill_left.is_none());
        let is_led = quorum.is_held() && leader.is_some() && !self.lifecycle.is_stopping();
        let held = is_led && self.has_admitted_recently();
        let margin = quorum.margin();
        let Quorum { live, needed, missing } = quorum;
        let now = Instant::now();
        let leader_since = self.leadership.leader_since(leader.as_deref()).unwrap_or(now);
        let admitted = self.leadership.last_admitted();
        let age = now.saturating_duration_since(self.leadership.last_led());
        let ((policies, by_state), counted) = self.counts_by_policy();
        let seen = MajorityView { held, live, needed, age, lease: self.config.timings.lease };
        let (continues, mut stops) = describe_impact(&seen, &by_state);
        stops.extend(self.peer_findings().into_iter().map(|finding| finding.what));
        QuorumStatus {
            majority: Majority {
                held,
                live,
                needed,
                margin,
                leader_since_ms: millis(now.saturating_duration_since(leader_since)),
                last_admitted_age_ms: admitted.map(|at| millis(now.saturating_duration_since(at))),
                missing,
                leader: leader.clone(),
                drill_ms_left: drill_left.map(millis),
            },
            continues,
            stops,
            voters: self.voter_statuses(&leader),
            age_ms: millis(age),
            membership: self.membership(),
            policies,
            load: Load::new(counted, self.stats.load()),
            failed_copies: self.node.view().name_failed_copies(),
        }
    }

    /// Counts streams and partitions. With very many of them the result may be slightly stale.
    fn counts_by_policy(&self) -> (Policies, MetadataLoad) {
        let view = self.node.view();
        let heard = self.live_nodes();
        self.stats.counts(view.index, heard.as_ref(), self.config.timings.renew, || {
            (self.health().policies(heard.as_ref()), MetadataLoad::counted(&view))
        })
    }

    fn membership(&self) -> Membership {
        let members = self.members();
        let voters = members.voters().into_iter().map(|member| member.name.clone()).collect();
        Membership { index: members.log_id().map(|id| id.index), voters }
    }

    /// Lists the voters by name, followed by the learners.
    fn voter_statuses(&self, leader: &Option<String>) -> Vec<VoterStatus> {
        let members = self.members();
        let (maintenance, _) = self.maintenance();
        let voters = members.voters().into_iter().map(|member| (member, false));
        let learners = members.learners().map(|member| (member, true));
        let status = |(member, learner): (&Member, bool)| VoterStatus {
            learner,
            in_maintenance: maintenance.contains(&member.name),
            leads: leader.as_ref() == Some(&member.name),
            ..self.voter_status(member)
        };
        voters.chain(learners).map(status).collect()
    }

    fn voter_status(&self, member: &Member) -> VoterStatus {
        let name = member.name.clone();
        // This voter's own `--peers` may be older than the address at which the others reach it.
        let is_recorded =
            member.id == self.node.id() && self.is_reached_at(member, &member.address);
        let address =
            if is_recorded { member.address.clone() } else { self.peers.address_of(member) };
        let seen = if member.id == self.node.id() {
            let refused = self.observed_quorum().1.map(|refusal| refusal.to_string());
            let report = self.report();
            (!self.lifecycle.is_stopping() && !self.directory.is_halted(), Some(0), report, refused)
        } else {
            let contact = self.contacts.get(&name).unwrap_or_default();
            let refused = contact.refused.as_ref().map(|(refusal, _)| refusal.to_string());
            let differs = contact.differs_at.filter(|_| !self.directory.is_halted());
            let refused =
                refused.or(differs.map(|at| format!("its metadata differs at index {at}")));
            let last_contact_ms = contact.heard.map(|heard| millis(heard.elapsed()));
            (self.counts_as_live(&contact), last_contact_ms, contact.report, refused)
        };
        let (live, last_contact_ms, report, refused) = seen;
        VoterStatus {
            name,
            address,
            admin_address: Some(report.admin_address).filter(|told| !told.is_empty()),
            live,
            last_contact_ms,
            applied_index: report.applied_index,
            failure_domain: report.facts.failure_domain,
            version: report.facts.version,
            refused,
            ..VoterStatus::default()
        }
    }
}
