//! Serves the requests of one connection about transactions. Their rights have been checked.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine::error::AppendError;
use palisade_engine::id::PartitionId;
use palisade_engine::transactions::coordinator::{Requester, SessionRule, TransactionCoordinator};
use palisade_engine::transactions::{Decision, TransactionError, TransactionId};
use palisade_engine::{AppendOptions, Partition, RecordBatch};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::state::{StreamRole, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::wire::consumers::{ConsumerResponse, GroupCall};
use palisade_sidecar_metadata::wire::data::{DataError, Response};
use palisade_sidecar_metadata::wire::reads::Origin;
use palisade_sidecar_metadata::wire::transactions::{
    Claim, CoordinatorCall, Ended, Fate, JoinedPartition, LISTED_MAX, ParticipantCall,
    TransactionResponse, TransactionSummary, decision_of,
};

use super::consumer_calls::{hosted, with_epochs};
use super::convert::{append_error, appended, read_failed};
use super::shard_port::ShardPort;
use crate::agent::consumers::Hosted;
use crate::agent::consumers::errors::{group_failed, state_failed, transaction_failed};
use crate::agent::consumers::groups::GroupService;
use crate::agent::consumers::transactions::{NodeTransactions, join_at};
use crate::client::TransactionCalls;

/// The most tickets that a connection keeps. An append without one asks the coordinator again.
const WRITERS_MAX: usize = 4096;

pub(super) struct TransactionServer {
    port: Rc<ShardPort>,
    node: NodeTransactions,
    /// For each partition and producer id, the producer epoch and the handle of its transaction.
    writers: RefCell<HashMap<(PartitionId, u64), (u16, Partition)>>,
}

impl TransactionServer {
    pub(super) fn new(port: Rc<ShardPort>) -> TransactionServer {
        let host = port.service.consumers.clone();
        let node = NodeTransactions { host, context: port.service.context.clone() };
        TransactionServer { port, node, writers: RefCell::default() }
    }

    pub(super) async fn create_coordinators(&self) -> Result<Response, DataError> {
        self.node
            .create_coordinators()
            .await
            .map(|()| Response::Transaction(TransactionResponse::Done))
    }

    /// Submits a batch at once if its transaction has a ticket here, so that pipelined batches keep
    /// their order.
    pub(super) fn append(
        self: Rc<Self>,
        claim: Claim,
        partition: Rc<Partition>,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> LocalBoxFuture<'static, Result<Response, DataError>> {
        let joined = JoinedPartition::of(&partition);
        let slot = (joined.key, claim.producer);
        let writers = self.writers.borrow();
        let known = writers.get(&slot).filter(|(epoch, _)| *epoch == claim.epoch);
        let first_attempt = known.map(|(_, writer)| writer.try_append(batch.clone(), options));
        drop(writers);
        Box::pin(async move {
            if let Some(append) = first_attempt {
                match append.await {
                    // Only the coordinator can tell an outdated ticket from a fenced producer.
                    Err(
                        AppendError::TransactionEnded
                        | AppendError::Fenced { .. }
                        | AppendError::ProducerFenced { .. }
                        | AppendError::Closed,
                    ) => {}
                    result => return Ok(appended(result.map_err(append_error)?)),
                }
            }
            let bytes = u32::try_from(batch.bytes()).expect("a batch is bounded");
            let permit = self.port.joining_budget.try_acquire_many(bytes).ok();
            let permit = permit.ok_or(DataError::Busy { retry_after_ms: 10 })?;
            let ticket = self.node.ticket(&partition).await?;
            let epoch = claim.epoch;
            let id = self.node.join(claim, vec![joined]).await?;
            drop(permit);
            let writer = ticket.for_transaction(id.number);
            let append = writer.try_append(batch, options);
            self.remember(slot, (epoch, writer));
            match append.await {
                // The next attempt gets a new ticket, or the coordinator's reason.
                Err(AppendError::TransactionEnded) => Err(DataError::Busy { retry_after_ms: 0 }),
                result => Ok(appended(result.map_err(append_error)?)),
            }
        })
    }

    fn remember(&self, slot: (PartitionId, u64), writer: (u16, Partition)) {
        let mut writers = self.writers.borrow_mut();
        if writers.len() >= WRITERS_MAX && !writers.contains_key(&slot) {
            writers.clear();
        }
        writers.insert(slot, writer);
    }

    /// `user` owns the ids that the call may use, and `owner` gets a new one.
    pub(super) async fn coordinate(
        &self,
        key: PartitionId,
        call: CoordinatorCall,
        user: Option<String>,
        owner: String,
    ) -> Result<Response, DataError> {
        let response = match call {
            CoordinatorCall::Start { name, timeout_ms } => {
                let coordinator = self.coordinator(key, Some(&name))?;
                let timeout = Duration::from_millis(timeout_ms);
                let access = self.port.service.access.clone();
                let is_deleted = move |owner: &str| access.is_deleted(owner);
                let started = coordinator.start_producer(
                    Requester { name, user },
                    timeout,
                    None,
                    owner,
                    is_deleted,
                );
                let (session, previous) = started.await.map_err(transaction_failed)?;
                previous.wait_for_previous().await.map_err(transaction_failed)?;
                TransactionResponse::Started { producer: session.producer, epoch: session.epoch }
            }
            CoordinatorCall::Join { claim, participants } => {
                let coordinator = self.coordinator(key, Some(&claim.name))?;
                TransactionResponse::Joined {
                    number: join_at(coordinator, claim, participants).await?,
                }
            }
            CoordinatorCall::End { claim, commits } => {
                let coordinator = self.coordinator(key, Some(&claim.name))?;
                let claim = Claim { user, ..claim };
                TransactionResponse::Ended(end(&coordinator, claim, decision_of(commits)).await?)
            }
            CoordinatorCall::List { after } => {
                let listed = self.coordinator(key, None)?.list(false, after, LISTED_MAX).await;
                let listed = listed.map_err(state_failed)?.into_iter();
                TransactionResponse::Listed(listed.map(TransactionSummary::of).collect())
            }
            CoordinatorCall::Abort { name, transaction: (producer, number) } => {
                let coordinator = self.coordinator(key, Some(&name))?;
                let id = TransactionId::new(producer, number);
                TransactionResponse::Fate(abort(&coordinator, Requester { name, user }, id).await?)
            }
            CoordinatorCall::Assign { name, user } => {
                self.assign(&self.coordinator(key, Some(&name))?, name, &user).await?;
                TransactionResponse::Done
            }
        };
        Ok(Response::Transaction(response))
    }

    async fn assign(
        &self,
        coordinator: &TransactionCoordinator,
        name: String,
        user: &str,
    ) -> Result<(), DataError> {
        let owner = format!("user {user}");
        if self.port.service.access.is_deleted(&owner) {
            let reason = format!("there is no user {user:?}; see `palisade user list`");
            return Err(DataError::Invalid { reason });
        }
        if coordinator.assign(name, owner).await.map_err(decision_failed)? {
            return Ok(());
        }
        let reason = "no producer has this transactional id, so it goes to the first user of it";
        Err(DataError::Invalid { reason: reason.to_owned() })
    }

    fn coordinator(
        &self,
        key: PartitionId,
        name: Option<&str>,
    ) -> Result<TransactionCoordinator, DataError> {
        let invalid = |reason: String| Err(DataError::Invalid { reason });
        if name.is_some_and(|name| TransactionCalls::partition_of(name) != key.index.0) {
            return invalid("this transactional id belongs to another coordinator".into());
        }
        let partition = self.port.find_to_read(key)?;
        if StreamRole::of(key.stream.0) == StreamRole::Groups
            && let Hosted::Transactions(coordinator) = hosted(&self.port, &partition)?
        {
            return Ok(coordinator);
        }
        let stream = &partition.name().stream;
        invalid(format!(
            "{stream} stores no transactions; if it is an ordinary stream named \
             {TRANSACTIONS_STREAM}, delete it, because transactions need that name"
        ))
    }

    pub(super) async fn participate(
        &self,
        key: PartitionId,
        call: ParticipantCall,
    ) -> Result<Response, DataError> {
        let partition = self.port.find_to_read(key)?;
        let response = match call {
            ParticipantCall::Store { claim, origin, call } => {
                self.store(&partition, claim, origin, call).await?;
                return Ok(Response::Consumer(ConsumerResponse::Done));
            }
            ParticipantCall::Pending { group } => {
                let pending = self.groups(&partition)?.groups.pending(&group).await;
                TransactionResponse::Pending(pending.map_err(group_failed)?.into_iter().collect())
            }
            ParticipantCall::Open => {
                let open = partition.open_transactions().await;
                let open = open.map_err(|error| read_failed(error, false))?.into_iter();
                let open = open.map(|it| (it.id.producer, it.id.number, it.first_offset.0));
                TransactionResponse::Open(open.take(LISTED_MAX).collect())
            }
            ParticipantCall::End { transaction: (producer, number), commits } => {
                let id = TransactionId::new(producer, number);
                self.node.end_here(&partition, id, decision_of(commits)).await?;
                TransactionResponse::Done
            }
        };
        Ok(Response::Transaction(response))
    }

    async fn store(
        &self,
        partition: &Partition,
        claim: Claim,
        origin: Origin,
        call: GroupCall,
    ) -> Result<(), DataError> {
        let service = self.groups(partition)?;
        let ticket = service.groups.ticket();
        let id = self.node.join(claim, vec![JoinedPartition::of(partition)]).await?;
        let groups = ticket.for_transaction(id);
        let stored = match call {
            GroupCall::Commit { group, generation, offsets } => {
                service.commit(&groups, &group, generation, &offsets, origin).await
            }
            GroupCall::Store { group, offsets } => {
                service.store(&groups, &group, offsets, origin).await
            }
            GroupCall::StoreWithEpochs { group, offsets, epochs } => {
                service.store(&with_epochs(groups, epochs), &group, offsets, origin).await
            }
            _ => {
                Err(DataError::Invalid { reason: "a transaction can only store positions".into() })
            }
        };
        match stored {
            // The next attempt gets a new ticket, or the coordinator's reason.
            Err(DataError::TransactionNotOpen) => Err(DataError::Busy { retry_after_ms: 0 }),
            stored => stored,
        }
    }

    fn groups(&self, partition: &Partition) -> Result<std::sync::Arc<GroupService>, DataError> {
        if StreamRole::of(partition.id().stream.0) == StreamRole::Groups
            && let Hosted::Groups(service) = hosted(&self.port, partition)?
        {
            return Ok(service);
        }
        let reason = format!("{} stores no consumer groups", partition.name().stream);
        Err(DataError::Invalid { reason })
    }
}

async fn end(
    coordinator: &TransactionCoordinator,
    claim: Claim,
    wanted: Decision,
) -> Result<Ended, DataError> {
    let session = claim.session();
    let requester = Requester { name: claim.name, user: claim.user };
    let decided = coordinator.end(requester, session, wanted, SessionRule::NewSession).await;
    let (outcome, delivery) = decided.map_err(decision_failed)?;
    Ok(Ended {
        has_committed: outcome.decision == Decision::Commit,
        next: (outcome.next.producer, outcome.next.epoch),
        unfinished: delivery.wait().await.err().map(|error| error.to_string()),
    })
}

async fn abort(
    coordinator: &TransactionCoordinator,
    requester: Requester,
    id: TransactionId,
) -> Result<Fate, DataError> {
    let (decision, delivery) = coordinator.abort(requester, id).await.map_err(decision_failed)?;
    Ok(match decision {
        Some(Decision::Abort) => {
            Fate::Aborted { unfinished: delivery.wait().await.err().map(|error| error.to_string()) }
        }
        Some(Decision::Commit) => Fate::Committed,
        None => Fate::Unknown,
    })
}

fn decision_failed(error: TransactionError) -> DataError {
    match error {
        // A successor may find the decision in the log.
        TransactionError::State(_) => DataError::Unknown,
        error => transaction_failed(error),
    }
}
