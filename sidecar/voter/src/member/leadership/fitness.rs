//! Makes a leader give way to a follower that would serve the nodes better. Raft's heartbeats show
//! only that the voters can exchange small messages.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::wire::probe::PADDING_BYTES;
use tokio::time::sleep;

use crate::member::MetadataRole;
use crate::member::context::VoterContext;
use crate::raft::{Member, Request, Response};

/// A follower must be better in this many comparisons in a row.
const COMPARISONS: u32 = 3;
/// The pause after a transfer, in leases. The next leader may have the same problem.
const PAUSE_LEASES: u32 = 3;

/// What the leader has learnt from one follower.
struct Probed<'m> {
    member: &'m Member,
    nodes: usize,
    passes_large_frames: bool,
}

/// Runs until it is dropped. `renewing` returns the nodes that renew their lease with this voter.
pub(crate) async fn run(role: &MetadataRole, renewing: impl Fn() -> BTreeSet<NodeId>) {
    let voter = &role.voter;
    let timings = role.timings();
    let mut lost_comparisons = 0;
    loop {
        sleep(timings.unresponsive() / 6).await;
        let members = voter.members();
        let may_lead = voter.leading_term().is_some() && !voter.drill.is_active();
        let followers = members.voters().into_iter();
        let followers = followers.filter(|member| may_lead && member.id != voter.node.id());
        let probed = join_all(followers.map(|member| probe(voter, member))).await;
        let mut probed: Vec<_> = probed.into_iter().flatten().collect();
        // With a single follower, the fault may lie with either voter.
        let drops_large_frames =
            probed.len() > 1 && probed.iter().all(|it| !it.passes_large_frames);
        // A busy leader reads reports late, but renews leases in time.
        let mut heard = renewing();
        heard.extend(voter.reporting_nodes());
        probed
            .retain(|it| drops_large_frames || (it.passes_large_frames && it.nodes > heard.len()));
        probed.retain(|follower| !voter.progress.is_stalled(&follower.member.name));
        // A voter in maintenance is the last choice, but it is better than an outage. It hands the
        // leadership on when it stops.
        let (in_maintenance, _) = voter.maintenance();
        let merit = |follower: &&Probed<'_>| {
            (follower.nodes, !in_maintenance.contains(&follower.member.name))
        };
        lost_comparisons = if probed.is_empty() { 0 } else { lost_comparisons + 1 };
        if lost_comparisons >= COMPARISONS
            && let Some(best) = probed.iter().max_by_key(merit)
        {
            tracing::warn!(
                nodes_here = heard.len(),
                nodes_there = best.nodes,
                drops_large_frames,
                "voter {} is better connected than this leader",
                best.member.name
            );
            voter.hand_over(best.member).await;
            sleep(timings.lease * PAUSE_LEASES).await;
            lost_comparisons = 0;
        }
    }
}

async fn probe<'m>(voter: &VoterContext, member: &'m Member) -> Option<Probed<'m>> {
    let timings = voter.config.timings;
    voter.contacts.get(&member.name).filter(|contact| contact.is_live(timings.voter_silent))?;
    for bytes in [PADDING_BYTES, 0] {
        let request = Request::Probe { padding: " ".repeat(bytes) };
        if let Ok(Response::Probe { nodes, .. }) =
            voter.peers.call(member, request, timings.unresponsive() / 3).await
        {
            return Some(Probed { member, nodes, passes_large_frames: bytes > 0 });
        }
    }
    None
}
