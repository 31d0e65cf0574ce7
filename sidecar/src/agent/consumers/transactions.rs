//! A node's part in transactions: it hosts coordinators, asks them before a partition takes a
//! transaction's writes, and brings their decisions to the participants.
//!
//! A coordinator or a participant on this node is called directly, and any other through the data
//! port.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, Weak};

use futures_util::future::BoxFuture;
use palisade_engine::id::{PartitionIndex, StreamId, StreamName};
use palisade_engine::transactions::coordinator::{Participants, Requester, TransactionCoordinator};
use palisade_engine::transactions::{Decision, Participant, Ticket, TransactionId};
use palisade_engine::{Partition, PartitionId};
use palisade_sidecar_metadata::state::{StreamRole, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::transactions::{Claim, JoinedPartition};
use tokio::time::{Instant, timeout};

use super::errors::{state_failed, transaction_failed};
use super::{CLIENT_DEADLINE, ConsumerHost, Hosted, Hosting, new_client, voters};
use crate::agent::context::NodeContext;
use crate::agent::data::convert::append_error;
use crate::agent::sync::lock;
use crate::client::{ClientError, TransactionCalls};

/// The most streams for which the voters' last answer is remembered.
const DELETIONS_MAX: usize = 4096;

/// What a node knows and uses of the other nodes.
#[derive(Debug, Default)]
pub(super) struct Remote {
    /// The id of the coordinators' stream. Once it exists, every node supports transactions. It
    /// changes only if restored metadata has lost the stream.
    coordinators: Mutex<Option<u128>>,
    calls: Mutex<Option<TransactionCalls>>,
    /// Whether a stream was deleted, and when the voters were asked. One answer serves all
    /// partitions of a stream.
    deletions: tokio::sync::Mutex<BTreeMap<u128, (bool, Instant)>>,
}

impl Remote {
    /// The next call gets a new client.
    pub(super) fn disconnect(&self) {
        lock(&self.calls).take();
    }
}

/// The transactions of a node, for its data port and for a broker. It has no stable API.
#[derive(Clone, Debug)]
pub struct NodeTransactions {
    pub(crate) host: Arc<ConsumerHost>,
    pub(crate) context: Arc<NodeContext>,
}

impl NodeTransactions {
    /// Has the voters create the stream of the coordinators, unless it exists.
    ///
    /// # Errors
    ///
    /// The voters do not answer, or refuse the stream.
    pub async fn create_coordinators(&self) -> Result<(), DataError> {
        let context = self.context.clone();
        self.host.off_shard(async move { voters::create_coordinators(&context).await }).await
    }

    /// Returns the coordinator in a partition of that stream, if this node hosts it.
    ///
    /// # Errors
    ///
    /// [`DataError::NotOwner`]: another node hosts it, or none does yet.
    pub fn coordinator(&self, partition: u32) -> Result<TransactionCoordinator, DataError> {
        let stream = StreamId(lock(&self.host.remote.coordinators).ok_or(DataError::NotOwner)?);
        let id = PartitionId { stream, index: PartitionIndex(partition) };
        match self.host.get(&id).unwrap_or(Err(DataError::NotOwner))? {
            Hosted::Transactions(coordinator) => Ok(coordinator),
            _ => Err(DataError::NotOwner),
        }
    }

    /// Takes a partition's ticket. Call it before [`join`](Self::join).
    ///
    /// # Errors
    ///
    /// The coordinators are not known yet, or the partition takes no appends.
    pub async fn ticket(&self, partition: &Partition) -> Result<Ticket, DataError> {
        self.find_coordinators().await?;
        partition.ticket().await.map_err(append_error)
    }

    /// Has the coordinator confirm that the claim's transaction is undecided and includes these
    /// partitions.
    ///
    /// # Errors
    ///
    /// The coordinator does not answer, or has fenced the producer.
    pub async fn join(
        &self,
        claim: Claim,
        partitions: Vec<JoinedPartition>,
    ) -> Result<TransactionId, DataError> {
        let producer = claim.producer;
        let number = match self.coordinator(TransactionCalls::partition_of(&claim.name)) {
            Ok(coordinator) => {
                // An owner that is cut off from its replicas may have a successor, and never answer.
                let local = join_at(coordinator, claim.clone(), partitions.clone());
                let local = async {
                    timeout(CLIENT_DEADLINE, local).await.unwrap_or(Err(DataError::Unknown))
                };
                self.host.off_shard(local).await
            }
            Err(error) => Err(error),
        };
        let number = match number {
            Err(error) if !is_final(&error) => {
                let node = self.clone();
                let remote = async move {
                    let joined = node.calls().join(claim, partitions).await;
                    joined.map_err(|error| node.remote_failed(error))
                };
                self.host.off_shard(remote).await
            }
            number => number,
        };
        Ok(TransactionId::new(producer, number?))
    }

    /// Ends a transaction in a partition that this node owns.
    pub(crate) async fn end_here(
        &self,
        partition: &Partition,
        id: TransactionId,
        decision: Decision,
    ) -> Result<(), DataError> {
        partition.epoch().ok_or(DataError::NotOwner)?;
        if StreamRole::of(partition.id().stream.0) == StreamRole::Log {
            self.find_coordinators().await?;
            return partition.end_transaction(id, decision).await.map(drop).map_err(append_error);
        }
        match self
            .host
            .get(&partition.id())
            .unwrap_or(Err(DataError::Busy { retry_after_ms: 10 }))?
        {
            Hosted::Groups(service) => {
                service.groups.end_transaction(id, decision).await.map_err(state_failed)
            }
            _ => Err(DataError::NotALog),
        }
    }

    /// Checks that the stream of the coordinators exists, and remembers its id.
    async fn find_coordinators(&self) -> Result<(), DataError> {
        if lock(&self.host.remote.coordinators).is_some() {
            return Ok(());
        }
        let client = self.calls().0;
        let lookup = async move {
            match client.known_stream_id(TRANSACTIONS_STREAM).await {
                Ok(id) if StreamRole::of(id) == StreamRole::Groups => Ok(id),
                Ok(_) | Err(ClientError::UnknownStream { .. }) => {
                    Err(DataError::TransactionNotOpen)
                }
                Err(error) => Err(refusal_of(error)),
            }
        };
        // The client may have found an ordinary stream of that name, which can still be deleted.
        let found =
            self.host.off_shard(lookup).await.inspect_err(|_| self.host.remote.disconnect());
        self.note_coordinators(found?);
        Ok(())
    }

    fn note_coordinators(&self, stream: u128) {
        *lock(&self.host.remote.coordinators) = Some(stream);
    }

    fn calls(&self) -> TransactionCalls {
        let new = || TransactionCalls(new_client(&self.context));
        lock(&self.host.remote.calls).get_or_insert_with(new).clone()
    }

    /// Makes one attempt to end a transaction in a participant, wherever that is.
    async fn deliver(
        self,
        participant: Participant,
        id: TransactionId,
        decision: Decision,
    ) -> Result<(), DataError> {
        let key = participant.id;
        if let Some(partition) = self.context.engine().and_then(|it| it.partition(&participant.id))
            && !partition.lacks_quorum()
            && timeout(CLIENT_DEADLINE, self.end_here(&partition, id, decision)).await == Ok(Ok(()))
        {
            return Ok(());
        }
        let deletions = &self.host.remote.deletions;
        if deletions.try_lock().is_ok_and(|it| matches!(it.get(&key.stream.0), Some((true, _)))) {
            return Ok(());
        }
        let started = Instant::now();
        let calls = self.calls();
        let ended = calls.end_in(participant.stream.as_str(), key, id, decision).await;
        match ended.map_err(|error| self.remote_failed(error)) {
            Err(_) if self.is_deleted(key.stream.0, started).await => Ok(()),
            ended => ended,
        }
    }

    fn remote_failed(&self, error: ClientError) -> DataError {
        tracing::debug!(%error, "a call about a transaction has failed");
        if let ClientError::StreamReplaced { .. } = error {
            // That client would never reach the stream that has the name now.
            self.host.remote.disconnect();
        }
        refusal_of(error)
    }

    /// Asks the voters, unless they have been asked after `since`.
    async fn is_deleted(&self, stream: u128, since: Instant) -> bool {
        let mut deletions = self.host.remote.deletions.lock().await;
        match deletions.get(&stream) {
            Some(&(is_deleted, asked)) if is_deleted || asked >= since => return is_deleted,
            None if deletions.len() >= DELETIONS_MAX => deletions.clear(),
            _ => {}
        }
        let is_deleted = voters::is_deleted(&self.context, stream).await;
        deletions.insert(stream, (is_deleted, Instant::now()));
        is_deleted
    }
}

pub(crate) async fn join_at(
    coordinator: TransactionCoordinator,
    claim: Claim,
    partitions: Vec<JoinedPartition>,
) -> Result<u32, DataError> {
    let participant = |JoinedPartition { key, stream }| {
        let name = StreamName::new(&stream);
        let name = name.map_err(|error| DataError::Invalid { reason: error.to_string() })?;
        let holds_positions = StreamRole::of(key.stream.0) == StreamRole::Groups;
        Ok(Participant::new(key, name, holds_positions))
    };
    let participants = partitions.into_iter().map(participant).collect::<Result<_, DataError>>()?;
    let session = claim.session();
    let joining = claim.joining();
    let requester = Requester { name: claim.name, user: claim.user };
    let joined = coordinator.join(requester, session, participants, joining).await;
    joined.map(|id| id.number).map_err(transaction_failed)
}

/// Returns whether every owner of the coordinator would refuse in this way.
fn is_final(error: &DataError) -> bool {
    matches!(
        error,
        DataError::TransactionFenced
            | DataError::TransactionExpired
            | DataError::TransactionNotOpen
            | DataError::Denied { .. }
            | DataError::Invalid { .. }
    )
}

/// Converts the failure of another node, which must not read as one of this node.
fn refusal_of(error: ClientError) -> DataError {
    match error {
        ClientError::Data(error) if is_final(&error) => error,
        error => DataError::Unavailable { reason: error.to_string() },
    }
}

/// The host owns the coordinators, which must not keep it alive.
struct ClusterParticipants {
    host: Weak<ConsumerHost>,
    context: Weak<NodeContext>,
}

impl Participants for ClusterParticipants {
    fn end<'a>(
        &'a self,
        participant: &'a Participant,
        id: TransactionId,
        decision: Decision,
    ) -> BoxFuture<'a, Result<(), Box<dyn Error + Send + Sync>>> {
        Box::pin(async move {
            let (host, context) =
                self.host.upgrade().zip(self.context.upgrade()).ok_or(DataError::Stopping)?;
            let node = NodeTransactions { host: host.clone(), context };
            Ok(host.off_shard(node.deliver(participant.clone(), id, decision)).await?)
        })
    }
}

/// Serves a coordinator until it fails, and returns the reason.
pub(super) async fn host(Hosting { host, context, partition }: &Hosting) -> DataError {
    let node = NodeTransactions { host: host.clone(), context: context.clone() };
    node.note_coordinators(partition.id().stream.0);
    let participants =
        ClusterParticipants { host: Arc::downgrade(host), context: Arc::downgrade(context) };
    match TransactionCoordinator::open(partition.clone(), Arc::new(participants)).await {
        Ok(coordinator) => {
            host.publish(partition.id(), Ok(Hosted::Transactions(coordinator.clone())));
            state_failed(coordinator.closed().await)
        }
        Err(error) => state_failed(error),
    }
}
