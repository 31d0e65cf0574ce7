//! Asks the owners of followed partitions whether they still serve them.
//!
//! Each owner is asked by a task of its own. A silent owner therefore delays neither the news of
//! the others nor the successors' turns, which would otherwise all come due at the end of the same
//! wait.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::{self, StreamExt};
use palisade_engine::id::{Epoch, NodeId, PartitionId, StreamName};
use tokio::task::JoinSet;

use crate::agent::context::NodeContext;
use crate::agent::peers::PeerTable;
use crate::client::{ClientError, DataClient, DataClientConfig, DataError, StreamOwners};

/// Questions to one owner under way at a time.
const ASKED_AT_A_TIME: usize = 16;

/// A copy on this node that another node is to serve, and that this node may take over.
#[derive(Clone, Debug)]
pub(super) struct Followed {
    pub(super) id: PartitionId,
    pub(super) stream: StreamName,
    pub(super) promised: Epoch,
    /// How many successors come before this node.
    pub(super) rank: u32,
}

/// Why the node of a promised epoch does not serve a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    /// It refuses connections, or does not answer a greeting.
    Unreachable,
    /// It runs, and says that it does not own the partition.
    NotServing,
}

/// The partitions that one owner does not serve, each with the promise that stood when the owner
/// was asked.
type Unserved = BTreeMap<(PartitionId, Epoch), Absence>;

/// The last result from each owner, and the probes under way.
#[derive(Debug, Default)]
pub(super) struct Probes {
    results: BTreeMap<NodeId, Unserved>,
    /// The owners that `tasks` are asking.
    asked: BTreeSet<NodeId>,
    tasks: JoinSet<(NodeId, Unserved)>,
}

impl Probes {
    /// Collects the probes that have ended, and starts one for each owner that has none under way.
    pub(super) fn advance(
        &mut self,
        context: &NodeContext,
        peers: &PeerTable,
        followed: &[Followed],
        me: NodeId,
    ) {
        while let Some(ended) = self.tasks.try_join_next() {
            match ended {
                Ok((owner, unserved)) => {
                    self.asked.remove(&owner);
                    self.results.insert(owner, unserved);
                }
                Err(error) => {
                    tracing::error!(%error, "a probe of an owner failed; all are asked again");
                    *self = Probes::default();
                }
            }
        }
        let mut to_ask: BTreeMap<NodeId, Vec<Followed>> = BTreeMap::new();
        for copy in followed {
            let owner = copy.promised.node().filter(|it| *it != me && !self.asked.contains(it));
            if let Some(owner) = owner {
                to_ask.entry(owner).or_default().push(copy.clone());
            }
        }
        for (owner, copies) in to_ask {
            // Each probe connects anew: a node that still answers a greeting is alive.
            let client = DataClient::new(DataClientConfig {
                name: context.config().name.clone(),
                connect_wait: context.timings().node_silent,
                ..DataClientConfig::new(Vec::new())
            });
            let address = peers.address_of(owner.get());
            self.asked.insert(owner);
            self.tasks.spawn(async move { (owner, probe(client, owner, address, copies).await) });
        }
    }

    /// Why nobody serves a copy; `None` if its owner does, or may.
    pub(super) fn absence(&self, copy: &Followed, me: NodeId) -> Option<Absence> {
        match copy.promised.node().filter(|owner| *owner != me) {
            Some(owner) => self.results.get(&owner)?.get(&(copy.id, copy.promised)).copied(),
            None => Some(Absence::NotServing),
        }
    }
}

/// Asks one owner about each stream, until it turns out to be unreachable.
async fn probe(
    client: DataClient,
    owner: NodeId,
    address: Option<String>,
    copies: Vec<Followed>,
) -> Unserved {
    let key = |copy: &Followed| (copy.id, copy.promised);
    let unreachable = || copies.iter().map(|copy| (key(copy), Absence::Unreachable)).collect();
    let Some(address) = address else { return unreachable() };
    let streams: BTreeSet<String> = copies.iter().map(|copy| copy.stream.to_string()).collect();
    let asking = streams.into_iter().map(|stream| {
        let (client, address) = (client.clone(), address.clone());
        async move {
            let answer = client.ask_owners_of(&address, &stream).await;
            (stream, answer)
        }
    });
    let mut answers = stream::iter(asking).buffer_unordered(ASKED_AT_A_TIME);
    let mut served = BTreeMap::new();
    while let Some((stream, answer)) = answers.next().await {
        match answer {
            Err(ClientError::Unreachable { .. }) => return unreachable(),
            // It fell silent after the greeting, or is slow. The next probe's greeting tells which.
            Err(ClientError::Unknown { .. }) => break,
            answer => served.extend(served_by(owner.get(), answer).map(|it| (stream, it))),
        }
    }
    let unserved = copies.iter().filter(|copy| {
        served.get(copy.stream.as_str()).is_some_and(|it| !it.contains(&copy.id.index.0))
    });
    unserved.map(|copy| (key(copy), Absence::NotServing)).collect()
}

/// The partitions of a stream that a node serves, by its own answer; `None` if it is there and does
/// not say.
fn served_by(node: u32, answer: Result<StreamOwners, ClientError>) -> Option<BTreeSet<u32>> {
    match answer {
        Ok(told) => {
            let own = told.owners.iter().filter(|owner| owner.node == node);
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
    use super::*;
    use crate::wire::session::{MetadataPoint, PartitionOwner};

    #[test]
    fn an_owner_serves_what_it_says_and_in_doubt_everything() {
        let owner = |index, node| PartitionOwner { index, epoch: 1, node, address: String::new() };
        let owners = vec![owner(0, 1), owner(1, 2)];
        let told = StreamOwners { stream: 1, at: MetadataPoint::default(), partitions: 2, owners };
        let nothing = DataError::Unavailable { reason: String::new() };

        assert_eq!(served_by(2, Ok(told)), Some(BTreeSet::from([1])));
        assert_eq!(served_by(2, Err(nothing.into())), Some(BTreeSet::new()));
        assert_eq!(served_by(2, Err(DataError::Busy { retry_after_ms: 1 }.into())), None);
    }
}
