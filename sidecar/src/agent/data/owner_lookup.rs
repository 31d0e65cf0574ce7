//! Looks up the owners of a stream's partitions. It asks any reachable voter, and falls back to the
//! partitions that this node owns, and to the successors that it has seen serve.

use std::time::Duration;

use palisade_engine::id::StreamName;
use palisade_engine::{Epoch, PartitionId};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::session::{MetadataPoint, PartitionOwner, StreamOwners};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::agent::context::NodeContext;
use crate::agent::peers::PeerTable;
use crate::agent::session::lookup::{AnswerQuality, LookupConnection};
use crate::agent::session::quorum_view::QuorumView;

/// The most queued lookups. Beyond that, clients get a busy error.
const LOOKUPS_QUEUED_MAX: usize = 256;
/// How long lookups are answered locally after no voter could be reached.
const LOCAL_ANSWER_PERIOD: Duration = Duration::from_millis(500);

/// A lookup that is queued for the session thread, because shards must never wait for a voter.
#[derive(Debug)]
pub(crate) struct QueuedLookup {
    stream: String,
    response: oneshot::Sender<Result<StreamOwners, DataError>>,
}

/// The sending side of the lookup queue.
#[derive(Clone, Debug)]
pub(crate) struct OwnerLookups(mpsc::Sender<QueuedLookup>);

impl OwnerLookups {
    /// Creates the queue. Pass the receiver to [`run`].
    pub(crate) fn new() -> (OwnerLookups, mpsc::Receiver<QueuedLookup>) {
        let (sender, receiver) = mpsc::channel(LOOKUPS_QUEUED_MAX);
        (OwnerLookups(sender), receiver)
    }

    /// Looks up the owners of a stream's partitions. Any thread may call this.
    pub(crate) async fn ask(&self, stream: String) -> Result<StreamOwners, DataError> {
        let (response, answer) = oneshot::channel();
        match self.0.try_send(QueuedLookup { stream, response }) {
            Ok(()) => answer.await.unwrap_or(Err(DataError::Stopping)),
            Err(mpsc::error::TrySendError::Full(_)) => Err(DataError::Busy { retry_after_ms: 50 }),
            Err(mpsc::error::TrySendError::Closed(_)) => Err(DataError::Stopping),
        }
    }
}

/// Answers lookups one at a time over one connection, until the node stops. All lookups of a stream
/// that are already queued share one answer, because every client asks when an owner fails.
pub(crate) async fn run(
    context: &NodeContext,
    quorum: &QuorumView,
    peers: &PeerTable,
    mut lookups: mpsc::Receiver<QueuedLookup>,
) {
    let mut stopping = context.lifecycle().watch_stop();
    let link = LookupConnection::new(context.config().sidecars.clone());
    let mut voters = Voters { link, down_until: None };
    let mut waiting: Vec<QueuedLookup> = Vec::new();
    loop {
        if waiting.is_empty() {
            let lookup = tokio::select! {
                lookup = lookups.recv() => lookup,
                () = raised(&mut stopping) => return,
            };
            let Some(lookup) = lookup else { return };
            waiting.push(lookup);
        }
        while waiting.len() < LOOKUPS_QUEUED_MAX
            && let Ok(lookup) = lookups.try_recv()
        {
            waiting.push(lookup);
        }
        let stream = waiting[0].stream.clone();
        let answer = voters.ask(context, quorum, peers, stream.clone()).await;
        for lookup in waiting.extract_if(.., |lookup| lookup.stream == stream) {
            // The client may have disconnected.
            drop(lookup.response.send(answer.clone()));
        }
    }
}

struct Voters {
    link: LookupConnection,
    down_until: Option<Instant>,
}

impl Voters {
    async fn ask(
        &mut self,
        context: &NodeContext,
        quorum: &QuorumView,
        peers: &PeerTable,
        stream: String,
    ) -> Result<StreamOwners, DataError> {
        let owned = context.engine().map(|engine| engine.owned(&stream)).unwrap_or_default();
        let successors = context.owners().latest();
        let name = StreamName::new(&stream).ok();
        let successors =
            name.and_then(|name| successors.successors.get(&name)).into_iter().flatten();
        let known: Vec<_> = successors.chain(&owned).copied().collect();
        let own = |reported| known_owners(context, peers, of_one_stream(&known, reported));
        // Successors and clients that look for an owner must not wait for voters that are known to
        // be silent.
        let must_answer_locally = !owned.is_empty() && quorum.is_silent();
        if must_answer_locally || self.down_until.is_some_and(|until| Instant::now() < until) {
            return own(None).ok_or_else(no_voter_answers);
        }
        // Prefer the voter that sees the most other voters.
        let voter = quorum.voter();
        voter.iter().for_each(|voter| self.link.follow(voter));
        match self
            .link
            .ask(context, &Lookup::Stream { name: stream }, |_answer| AnswerQuality::Authoritative)
            .await
        {
            Some(mut answer) => {
                if !quorum.is_held() {
                    mark_uncertain(
                        &mut answer,
                        context
                            .directory()
                            .identity()
                            .membership
                            .map(|position| position.node.get()),
                    );
                }
                let reported = match &answer {
                    LookupAnswer::Stream(it) => Some(it.stream),
                    _ => None,
                };
                merge(answer, own(reported))
            }
            None => {
                self.down_until = Some(Instant::now() + LOCAL_ANSWER_PERIOD);
                own(None).ok_or_else(no_voter_answers)
            }
        }
    }
}

/// Selects among the owned partitions with one name. A node that has missed a deletion can elect
/// itself in the deleted stream, and clients would keep those epochs for the new one. The stream
/// that a voter has `reported` is preferred, and then one with a granted epoch.
fn of_one_stream(
    owned: &[(PartitionId, Epoch)],
    reported: Option<u128>,
) -> Vec<(PartitionId, Epoch)> {
    let best =
        owned.iter().max_by_key(|(id, epoch)| (Some(id.stream.0) == reported, epoch.ballot() == 0));
    owned
        .iter()
        .filter(|(id, _)| best.is_some_and(|it| it.0.stream == id.stream))
        .copied()
        .collect()
}

/// Describes the owners of one stream that this node knows of by itself, if there are any.
///
/// The node leaves out its `self-elect` partitions that are stalled or have no quorum, so that
/// their successors take over.
fn known_owners(
    context: &NodeContext,
    peers: &PeerTable,
    known: Vec<(PartitionId, Epoch)>,
) -> Option<StreamOwners> {
    let own = context.directory().identity().membership?.node;
    let own_address = context.addresses().advertised_data_if_open()?;
    let engine = context.engine()?;
    let stream = known.first()?.0.stream.0;
    let stalled = context.stalls().latest();
    let gate = engine.gate();
    let is_given_up = |id: &PartitionId| {
        stalled.yielded.contains(id)
            || (gate.seal_quorum(*id).is_some()
                && engine.partition(id).is_some_and(|it| it.lacks_quorum()))
    };
    let owners = known.into_iter().filter_map(|(id, epoch)| {
        let node = epoch.node()?;
        let address = if node == own {
            (!is_given_up(&id)).then(|| own_address.clone())?
        } else {
            peers.address_of(node)?
        };
        Some(PartitionOwner { index: id.index.0, epoch: epoch.packed(), node: node.get(), address })
    });
    Some(StreamOwners {
        stream,
        at: MetadataPoint::default(),
        partitions: 0,
        owners: owners.collect(),
    })
}

/// Marks a voter's answer as not authoritative, because the majority is lost. Successors may have
/// elected themselves without any voter knowing, so this node trusts only itself about its own
/// partitions. An unknown stream may also have been created through other voters.
fn mark_uncertain(answer: &mut LookupAnswer, own: Option<u32>) {
    match answer {
        LookupAnswer::Stream(reported) => {
            reported.at = MetadataPoint::default();
            reported.owners.retain(|owner| Some(owner.node) != own);
        }
        LookupAnswer::UnknownStream { at } => *at = MetadataPoint::default(),
        _ => {}
    }
}

/// Merges a voter's answer with this node's own partitions. The voter may lag, so its older epoch
/// never replaces one that this node owns.
fn merge(answer: LookupAnswer, own: Option<StreamOwners>) -> Result<StreamOwners, DataError> {
    match (answer, own) {
        (LookupAnswer::Stream(mut reported), Some(own)) if reported.stream == own.stream => {
            // An index avoids a quadratic search. Streams have thousands of partitions, and all
            // clients ask at once during a failover.
            let positions =
                reported.owners.iter().enumerate().map(|(position, known)| (known.index, position));
            let positions: HashMap<u32, usize> = positions.collect();
            for owner in own.owners {
                match positions.get(&owner.index) {
                    Some(position) if reported.owners[*position].epoch <= owner.epoch => {
                        reported.owners[*position] = owner;
                    }
                    Some(_) => {}
                    None => reported.owners.push(owner),
                }
            }
            Ok(reported)
        }
        (LookupAnswer::Stream(reported), _) => Ok(reported),
        (LookupAnswer::UnknownStream { .. }, Some(own)) => Ok(own),
        (LookupAnswer::UnknownStream { at }, None) if at == MetadataPoint::default() => {
            let reason = "the voters cannot tell whether the stream exists, because they have no \
                          majority, or because their metadata was recovered; see `palisade doctor`";
            Err(DataError::Unavailable { reason: reason.to_owned() })
        }
        (LookupAnswer::UnknownStream { at }, None) => Err(DataError::UnknownStream { at }),
        (_, own) => own.ok_or_else(no_voter_answers),
    }
}

fn no_voter_answers() -> DataError {
    let reason = "no majority of voters answers, and this node owns no partition of the stream";
    let reason = reason.to_owned();
    DataError::Unavailable { reason }
}

#[cfg(test)]
mod tests {
    use palisade_engine::id::{NodeId, PartitionIndex, StreamId};

    use super::*;

    fn owners(index: u64, epoch: u64, address: &str) -> StreamOwners {
        StreamOwners {
            stream: 1,
            at: MetadataPoint { lineage: 0, index },
            partitions: if index == 0 { 0 } else { 1 },
            owners: vec![PartitionOwner { index: 0, epoch, node: 1, address: address.to_owned() }],
        }
    }

    #[test]
    fn a_lagging_voter_does_not_hide_what_the_node_owns() {
        let reported = LookupAnswer::Stream(owners(5, 3, "old"));

        let merged = merge(reported, Some(owners(0, 4, "mine"))).unwrap();

        assert_eq!(merged.owners[0].address, "mine");
        assert_eq!((merged.at.index, merged.partitions), (5, 1));
        let unknown = LookupAnswer::UnknownStream { at: MetadataPoint::default() };
        assert_eq!(merge(unknown, Some(owners(0, 4, "mine"))).unwrap().owners.len(), 1);
    }

    #[test]
    fn without_a_majority_a_voters_answer_is_not_authoritative() {
        let mut reported = LookupAnswer::Stream(owners(5, 3, "old"));

        mark_uncertain(&mut reported, Some(2));
        assert_eq!(
            reported,
            LookupAnswer::Stream(StreamOwners { partitions: 1, ..owners(0, 3, "old") })
        );
        mark_uncertain(&mut reported, Some(1));
        assert!(merge(reported, None).unwrap().owners.is_empty());
    }

    #[test]
    fn newer_owner_overrides_the_local_epoch() {
        let reported = LookupAnswer::Stream(owners(5, 6, "new"));

        let merged = merge(reported, Some(owners(0, 4, "mine"))).unwrap();

        assert_eq!(merged.owners[0].address, "new");
    }

    #[test]
    fn streams_of_the_same_name_are_never_mixed() {
        let id = |stream| PartitionId { stream: StreamId(stream), index: PartitionIndex(0) };
        let node = NodeId::new(1).unwrap();
        let owned = [(id(1), Epoch::named(1, node)), (id(2), Epoch::self_elected(1, 1, node))];

        assert_eq!(of_one_stream(&owned, None), owned[..1]);
        assert_eq!(of_one_stream(&owned, Some(2)), owned[1..]);
    }
}
