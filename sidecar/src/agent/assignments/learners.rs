//! Has copies brought up that are to become members: the owner sends them its log before any term counts on them
//! (`PROTOCOL.md` 21), and says when they follow.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::engine::{Engine, Gate};
use palisade_engine::format::Member;
use palisade_engine::id::{Epoch, NodeId, StorageId};
use palisade_engine::partition::GrantError;
use tokio::sync::mpsc;

use super::apply::{partition_id, unless_still};
use super::state::Assignments;
use crate::agent::context::NodeContext;
use crate::wire::session::{CopiesReport, FromNode, GrantFrame, PartitionKey};

/// Looks after the partitions of this node whose set is to change, until the session ends.
pub(crate) async fn bring_up(
    context: Arc<NodeContext>,
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let gate = engine.gate();
    // Partitions whose owner was told of newcomers, and in which epoch.
    let mut watched: BTreeMap<PartitionKey, u64> = BTreeMap::new();
    loop {
        tokio::time::sleep(context.timings().renew).await;
        let changing: BTreeMap<PartitionKey, GrantFrame> = {
            let inbox = assignments.inbox();
            let changing = inbox.held().filter(|grant| !grant.joining.is_empty());
            changing.map(|grant| (grant.partition, grant.clone())).collect()
        };
        for (partition, epoch) in &watched {
            // The change was withdrawn, or the epoch is over and there is nobody to tell.
            if !changing.contains_key(partition) {
                drop(follow(&gate, *partition, *epoch, Vec::new()).await);
            }
        }
        let mut reports = Vec::new();
        for grant in changing.values() {
            match follow(&gate, grant.partition, grant.epoch, newcomers(grant)).await {
                Ok(report) => reports.push(report),
                Err(error) => {
                    tracing::debug!(partition = ?grant.partition, %error, "no copy is brought up yet");
                }
            }
        }
        watched = changing.into_iter().map(|(partition, grant)| (partition, grant.epoch)).collect();
        if !reports.is_empty() && outbox.send(FromNode::Copies(reports)).await.is_err() {
            return;
        }
    }
}

/// Those who are to be members and are not.
fn newcomers(grant: &GrantFrame) -> Vec<Member> {
    let newcomers = grant.joining.iter().filter(|member| !grant.replicas.contains(member));
    let member = |replica: &crate::wire::session::Replica| {
        let storage = StorageId(replica.storage_id);
        NodeId::new(replica.node).map(|node| Member { node, storage })
    };
    newcomers.filter_map(member).collect()
}

async fn follow(
    gate: &Gate,
    partition: PartitionKey,
    epoch: u64,
    newcomers: Vec<Member>,
) -> Result<CopiesReport, GrantError> {
    let id = partition_id(partition);
    let asked = gate.set_learners(id, Epoch::from_packed(epoch), newcomers);
    let is_still = GrantError::Busy { retry_after: Duration::ZERO };
    let copies = unless_still(gate, &id, asked).await.ok_or(is_still)??;
    let following = copies.iter().filter(|copy| copy.is_following);
    let following = following.map(|copy| copy.member.node.get()).collect();
    Ok(CopiesReport { partition, epoch, following })
}
