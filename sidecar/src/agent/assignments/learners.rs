//! Catches up learners. The owner replicates its log to them before any term counts them as members
//! (`PROTOCOL.md` 21), and reports when they are following.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::cluster::{CopyStatus, Gate, GrantError, Member};
use palisade_engine::id::{Epoch, Offset, PartitionId};
use palisade_sidecar_metadata::wire::session::health::{LISTED_LEARNERS_MAX, LearnerProgress};
use palisade_sidecar_metadata::wire::session::{CopiesReport, FromNode, GrantFrame, Replica};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::apply::unless_stalled;
use super::state::Assignments;
use crate::agent::context::NodeContext;
use crate::agent::disk_usage::id_of;

/// The shortest pause between two polls of the learners' progress.
const PAUSE_MIN: Duration = Duration::from_millis(25);
/// The pause grows with the age of the newest change, and delays its end by at most this fraction
/// (1/n). A change that waits for a node is polled once for each renewal.
const PAUSE_SHARE: u32 = 16;

/// Manages the learners of this node's partitions until the session ends.
pub(crate) async fn run(
    context: Arc<NodeContext>,
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let gate = engine.gate();
    // The partitions whose engine was given learners, with the epoch.
    let mut watched: BTreeMap<PartitionId, u64> = BTreeMap::new();
    let mut granted_at = Instant::now();
    let mut polled_at = Instant::now();
    loop {
        let renew = context.timings().renew;
        // Thousands of changes make a poll slow.
        let rest = (polled_at.elapsed() * PAUSE_SHARE).max(PAUSE_MIN).min(renew);
        let pause =
            if watched.is_empty() { renew } else { renew.min(granted_at.elapsed() / PAUSE_SHARE) };
        if timeout(pause.saturating_sub(rest), assignments.change_granted()).await.is_ok() {
            granted_at = Instant::now();
        }
        sleep(rest).await;
        polled_at = Instant::now();
        let changing: BTreeMap<PartitionId, GrantFrame> = {
            let inbox = assignments.inbox();
            let changing = inbox.held().filter(|grant| !grant.joining.is_empty());
            changing.map(|grant| (grant.partition, grant.clone())).collect()
        };
        for (partition, epoch) in &watched {
            // The change was withdrawn, or the epoch has ended and the call has no effect.
            if !changing.contains_key(partition) {
                drop(follow(&gate, *partition, *epoch, Vec::new()).await);
            }
        }
        let mut reports = Vec::new();
        let mut progress = Vec::new();
        for grant in changing.values() {
            match follow(&gate, grant.partition, grant.epoch, learners(grant)).await {
                Ok(replicas) => {
                    reports.push(report(grant, &replicas));
                    progress.extend(measure(&engine, grant, &replicas));
                }
                Err(error) => {
                    tracing::debug!(
                        partition = ?grant.partition, %error,
                        "cannot set the learners yet"
                    );
                }
            }
        }
        progress.truncate(LISTED_LEARNERS_MAX);
        assignments.set_learners(progress);
        watched = changing.into_iter().map(|(partition, grant)| (partition, grant.epoch)).collect();
        if !reports.is_empty() && outbox.send(FromNode::Copies(reports)).await.is_err() {
            return;
        }
    }
}

/// Returns the joining replicas that are not members yet.
fn learners(grant: &GrantFrame) -> Vec<Member> {
    let learners = grant.joining.iter().filter(|member| !grant.replicas.contains(member));
    learners.map(Replica::member).collect()
}

async fn follow(
    gate: &Gate,
    partition: PartitionId,
    epoch: u64,
    learners: Vec<Member>,
) -> Result<Vec<CopyStatus>, GrantError> {
    let asked = gate.set_learners(partition, Epoch::from_packed(epoch), learners);
    let is_stalled = GrantError::Busy { retry_after: Duration::ZERO };
    unless_stalled(gate, &partition, asked).await.ok_or(is_stalled)?
}

fn report(
    &GrantFrame { partition, epoch, .. }: &GrantFrame,
    replicas: &[CopyStatus],
) -> CopiesReport {
    let following =
        replicas.iter().filter(|it| it.is_following && it.matched.epoch.packed() == epoch);
    let following = following.map(|replica| replica.member.node).collect();
    CopiesReport { partition, epoch, following }
}

fn measure(engine: &Engine, grant: &GrantFrame, replicas: &[CopyStatus]) -> Vec<LearnerProgress> {
    let id = grant.partition;
    let Some(log) = engine.partition(&id).map(|it| it.watermarks()) else { return Vec::new() };
    let records_below = |end: Offset| end.min(log.durable).0.saturating_sub(log.log_start.0);
    let progress = |learner: &CopyStatus| LearnerProgress {
        partition: id_of(id),
        node: learner.member.node,
        copied_records: records_below(learner.matched.end),
        total_records: records_below(log.durable),
    };
    replicas.iter().filter(|it| !it.is_voter).map(progress).collect()
}
