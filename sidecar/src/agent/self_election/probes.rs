//! Asks the owners of followed partitions whether they still serve them.
//!
//! Each owner is probed by its own task. A silent owner therefore delays neither the results of
//! other owners nor the successors' turns, which would otherwise all come due after the same
//! timeout.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::{self, StreamExt};
use palisade_engine::id::{Epoch, NodeId, PartitionId, StreamName};
use tokio::task::JoinSet;

use crate::agent::context::NodeContext;
use crate::agent::peers::PeerTable;
use crate::client::{ClientError, DataClient, DataClientConfig, DataError, StreamOwners};

/// The most requests in flight to one owner.
const REQUESTS_IN_FLIGHT_MAX: usize = 16;

/// A local replica that another node should own, and that this node may take over.
#[derive(Clone, Debug)]
pub(super) struct Followed {
    pub(super) id: PartitionId,
    pub(super) stream: StreamName,
    pub(super) promised: Epoch,
    /// How many successors come before this node.
    pub(super) rank: u32,
    pub(super) members: Vec<NodeId>,
}

/// Why the node of a promised epoch does not serve a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    /// The node refuses connections, or does not complete the handshake.
    Unreachable,
    /// The node is running, and says that it does not own the partition.
    NotServing,
    /// The node has owned the partition in this epoch, and says that it no longer serves it.
    Yielded,
}

/// One owner's conclusive answers, each with the promise that stood when the owner was asked.
/// `None` means that the owner serves the partition.
type Answers = BTreeMap<(PartitionId, Epoch), Option<Absence>>;

/// The last result from each owner, and the probes in flight.
#[derive(Debug, Default)]
pub(super) struct Probes {
    results: BTreeMap<NodeId, Answers>,
    /// The last epoch in which each partition was seen to be served.
    served: BTreeMap<PartitionId, Epoch>,
    /// The owners that `tasks` are asking.
    asked: BTreeSet<NodeId>,
    tasks: JoinSet<(NodeId, Answers)>,
}

impl Probes {
    /// Collects the finished probes, and starts one for each owner that has none in flight.
    pub(super) fn advance(
        &mut self,
        context: &NodeContext,
        peers: &PeerTable,
        followed: &[Followed],
        me: NodeId,
    ) {
        while let Some(ended) = self.tasks.try_join_next() {
            match ended {
                Ok((owner, answers)) => {
                    self.asked.remove(&owner);
                    let served = answers.iter().filter(|(_, absence)| absence.is_none());
                    self.served.extend(served.map(|(key, _)| *key));
                    self.results.insert(owner, answers);
                }
                Err(error) => {
                    tracing::error!(%error, "a probe of an owner failed; all are asked again");
                    *self = Probes::default();
                }
            }
        }
        let mut to_ask: BTreeMap<NodeId, Vec<Followed>> = BTreeMap::new();
        for replica in followed {
            let owner = replica.promised.node().filter(|it| *it != me && !self.asked.contains(it));
            if let Some(owner) = owner {
                to_ask.entry(owner).or_default().push(replica.clone());
            }
        }
        for (owner, replicas) in to_ask {
            // Each probe opens a new connection: a node that completes the handshake is alive.
            let config = DataClientConfig {
                name: context.config().name.clone(),
                connect_wait: context.timings().node_silent,
                ..DataClientConfig::new(Vec::new())
            };
            let client = DataClient::with_credentials(config, context.security().credentials());
            let address = peers.address_of(owner);
            self.asked.insert(owner);
            self.tasks.spawn(async move { (owner, probe(client, owner, address, replicas).await) });
        }
    }

    /// Returns whether the node of the promised epoch has said that it serves the partition.
    pub(super) fn has_served(&self, replica: &Followed) -> bool {
        self.served.get(&replica.id) == Some(&replica.promised)
    }

    /// Returns why a replica has no serving owner, or `None` if its owner serves it or might.
    pub(super) fn absence(&self, replica: &Followed, me: NodeId) -> Option<Absence> {
        let Some(owner) = replica.promised.node().filter(|owner| *owner != me) else {
            return Some(Absence::NotServing);
        };
        match *self.results.get(&owner)?.get(&(replica.id, replica.promised))? {
            Some(Absence::NotServing) if self.has_served(replica) => Some(Absence::Yielded),
            absence => absence,
        }
    }
}

/// Asks one owner about each stream, until it turns out to be unreachable.
async fn probe(
    client: DataClient,
    owner: NodeId,
    address: Option<String>,
    replicas: Vec<Followed>,
) -> Answers {
    let key = |replica: &Followed| (replica.id, replica.promised);
    let unreachable =
        || replicas.iter().map(|replica| (key(replica), Some(Absence::Unreachable))).collect();
    let Some(address) = address else { return unreachable() };
    let streams: BTreeSet<String> =
        replicas.iter().map(|replica| replica.stream.to_string()).collect();
    let asking = streams.into_iter().map(|stream| {
        let client = client.clone();
        let address = address.clone();
        async move {
            let answer = client.ask_owners_of(&address, &stream).await;
            (stream, answer)
        }
    });
    let mut answers = stream::iter(asking).buffer_unordered(REQUESTS_IN_FLIGHT_MAX);
    let mut served = BTreeMap::new();
    while let Some((stream, answer)) = answers.next().await {
        match answer {
            Err(ClientError::Unreachable { .. }) => return unreachable(),
            // The owner failed after the handshake, or is slow. The next probe's handshake shows
            // which.
            Err(ClientError::Unknown { .. }) => break,
            answer => served.extend(served_by(owner.get(), answer).map(|it| (stream, it))),
        }
    }
    let answered = replicas.iter().filter_map(|replica| {
        let is_served = served.get(replica.stream.as_str())?.contains(&replica.id.index.0);
        Some((key(replica), (!is_served).then_some(Absence::NotServing)))
    });
    answered.collect()
}

/// Returns the partitions of a stream that a node says it serves, or `None` if its answer is
/// inconclusive.
fn served_by(node: u32, answer: Result<StreamOwners, ClientError>) -> Option<BTreeSet<u32>> {
    match answer {
        Ok(reported) => {
            let own = reported.owners.iter().filter(|owner| owner.node == node);
            Some(own.map(|owner| owner.index).collect())
        }
        Err(
            ClientError::UnknownStream { .. } | ClientError::Data(DataError::Unavailable { .. }),
        ) => Some(BTreeSet::new()),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::wire::session::{MetadataPoint, PartitionOwner};

    use super::*;

    #[test]
    fn only_a_conclusive_answer_lists_the_served_partitions() {
        let owner = |index, node| PartitionOwner { index, epoch: 1, node, address: String::new() };
        let owners = vec![owner(0, 1), owner(1, 2)];
        let reported =
            StreamOwners { stream: 1, at: MetadataPoint::default(), partitions: 2, owners };
        let nothing = DataError::Unavailable { reason: String::new() };

        assert_eq!(served_by(2, Ok(reported)), Some(BTreeSet::from([1])));
        assert_eq!(served_by(2, Err(nothing.into())), Some(BTreeSet::new()));
        assert_eq!(served_by(2, Err(DataError::Busy { retry_after_ms: 1 }.into())), None);
    }
}
