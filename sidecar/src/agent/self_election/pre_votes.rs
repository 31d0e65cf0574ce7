//! Asks the other members whether they also miss an owner (`PROTOCOL.md` 22). Each member is asked
//! by its own task, because the owner is a member too, and may be silent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::{Epoch, NodeId, PartitionId};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, MESSAGE_BYTES_MAX, receive, send};
use palisade_sidecar_metadata::wire::pre_vote::{
    Consents, PARTITIONS_MAX, PreVote, PreVoteAccepted, Questions,
};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::probes::Followed;
use crate::agent::context::NodeContext;
use crate::agent::peers::PeerTable;

/// A partition, and this node's promise when it asked.
type Question = (PartitionId, Epoch);

/// One member's last answer.
#[derive(Debug)]
struct Consent {
    at: Instant,
    given: BTreeSet<Question>,
}

#[derive(Debug, Default)]
pub(super) struct PreVotes {
    consents: BTreeMap<NodeId, Consent>,
    /// The members that `tasks` are asking.
    asked: BTreeSet<NodeId>,
    tasks: JoinSet<(NodeId, Consent)>,
}

impl PreVotes {
    /// Collects the answers, and asks each member again that has no question in flight.
    pub(super) fn advance<'a>(
        &mut self,
        context: &Arc<NodeContext>,
        peers: &Arc<PeerTable>,
        vacant: impl Iterator<Item = &'a Followed>,
        me: NodeId,
    ) {
        while let Some(ended) = self.tasks.try_join_next() {
            match ended {
                Ok((member, consent)) => {
                    self.asked.remove(&member);
                    self.consents.insert(member, consent);
                }
                Err(error) => {
                    tracing::error!(%error, "a pre-vote failed; all members are asked again");
                    *self = PreVotes::default();
                }
            }
        }
        let timings = context.timings();
        self.consents.retain(|_, consent| consent.at.elapsed() < 2 * timings.renew);
        let mut to_ask: BTreeMap<NodeId, Vec<Question>> = BTreeMap::new();
        for replica in vacant {
            for member in replica.members.iter().filter(|it| **it != me && !self.asked.contains(it))
            {
                to_ask.entry(*member).or_default().push((replica.id, replica.promised));
            }
        }
        for (member, questions) in to_ask {
            self.asked.insert(member);
            let asking =
                ask(context.clone(), peers.clone(), member, questions, timings.node_silent);
            self.tasks.spawn(async move {
                let given = asking.await;
                (member, Consent { at: Instant::now(), given })
            });
        }
    }

    /// Counts the members that miss the replica's owner, including this node.
    pub(super) fn count(&self, replica: &Followed) -> usize {
        let question = (replica.id, replica.promised);
        1 + self.consents.values().filter(|consent| consent.given.contains(&question)).count()
    }
}

/// Returns the questions to which `member` consents.
async fn ask(
    context: Arc<NodeContext>,
    peers: Arc<PeerTable>,
    member: NodeId,
    questions: Vec<Question>,
    silent_after: Duration,
) -> BTreeSet<Question> {
    let mut given = BTreeSet::new();
    for part in questions.chunks(PARTITIONS_MAX) {
        // The member may wait for its own probes before it answers.
        let wait = silent_after + context.timings().renew;
        match timeout(wait, exchange(&context, &peers, member, part)).await {
            Ok(Ok(answers)) => {
                given.extend(part.iter().zip(answers).filter(|it| it.1).map(|it| it.0))
            }
            failed => {
                tracing::debug!(%member, ?failed, "a member has not answered a pre-vote");
                break;
            }
        }
    }
    given
}

async fn exchange(
    context: &NodeContext,
    peers: &PeerTable,
    member: NodeId,
    questions: &[Question],
) -> Result<Vec<bool>, WireError> {
    let known = peers.address_of(member).zip(context.directory().identity().membership);
    let (address, own) = known.ok_or(WireError::Closed)?;
    let mut stream = context.connector().connect(&address).await?;
    stream.check_server(&peers.name_of(member))?;
    send(&mut stream, &PreVote { cluster: own.cluster, to: member }).await?;
    let PreVoteAccepted = receive(&mut stream, HELLO_BYTES_MAX).await?;
    send(&mut stream, &Questions(questions.iter().map(|(id, _)| *id).collect())).await?;
    let Consents(consents) = receive(&mut stream, MESSAGE_BYTES_MAX).await?;
    Ok(consents)
}
