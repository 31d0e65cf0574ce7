//! The requests about transactions, as clients, nodes and the tools send them. They have no stable
//! API.

#![expect(clippy::missing_errors_doc, reason = "internal to the sidecar and its tools")]

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use palisade_engine::id::PartitionId;
use palisade_engine::transactions::{Decision, Session, TransactionId};
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::{StreamRole, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::wire::data::{DataError, Request, Response};
use palisade_sidecar_metadata::wire::transactions::{
    Claim, CoordinatorCall, Ended, Fate, JoinedPartition, LISTED_MAX, ParticipantCall,
    TransactionRequest, TransactionResponse, TransactionSummary,
};
use tokio::time::{Instant, timeout};

use crate::data_client::{partition_of, unexpected};
use crate::nodes::closed;
use crate::retry::{Repeat, may_have_executed};
use crate::{ClientError, DataClient};

#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct TransactionCalls(pub DataClient);

impl TransactionCalls {
    /// Returns the partition of the coordinators' stream that a transactional id belongs to.
    #[must_use]
    pub fn partition_of(name: &str) -> u32 {
        partition_of(name.as_bytes(), TRANSACTION_PARTITIONS)
    }

    /// Returns the id of the coordinators' stream, if the metadata has one.
    pub async fn coordinators(&self) -> Result<Option<u128>, ClientError> {
        match self.0.known_stream_id(TRANSACTIONS_STREAM).await {
            Ok(id) if StreamRole::of(id) == StreamRole::Groups => Ok(Some(id)),
            Ok(_) | Err(ClientError::UnknownStream { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the unfinished transactions, ordered by their ids.
    pub async fn list(&self) -> Result<Vec<TransactionSummary>, ClientError> {
        let mut all = Vec::new();
        if self.coordinators().await?.is_some() {
            for partition in 0..TRANSACTION_PARTITIONS {
                all.extend(self.list_of(partition).await?);
            }
        }
        all.sort_unstable_by(|one, other| one.id.cmp(&other.id));
        Ok(all)
    }

    /// Returns the unfinished transactions of one coordinator.
    pub async fn list_of(&self, partition: u32) -> Result<Vec<TransactionSummary>, ClientError> {
        let mut all = Vec::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let list = CoordinatorCall::List { after };
            let TransactionResponse::Listed(page) = self.ask_coordinator(partition, list).await?
            else {
                return Err(unexpected("transactions"));
            };
            next = page.get(LISTED_MAX - 1).map(|last| last.id.clone());
            all.extend(page);
        }
        Ok(all)
    }

    /// Has the coordinator abort a listed transaction, unless that is decided.
    pub async fn abort(&self, listed: &TransactionSummary) -> Result<Fate, ClientError> {
        let transaction = (listed.producer, listed.number);
        let abort = CoordinatorCall::Abort { name: listed.id.clone(), transaction };
        match self.ask_coordinator(Self::partition_of(&listed.id), abort).await? {
            TransactionResponse::Fate(fate) => Ok(fate),
            _ => Err(unexpected("a decision")),
        }
    }

    /// Hands a transactional id over to a user.
    pub async fn assign(&self, name: &str, user: &str) -> Result<(), ClientError> {
        let assign = CoordinatorCall::Assign { name: name.to_owned(), user: user.to_owned() };
        self.ask_coordinator(Self::partition_of(name), assign).await.map(drop)
    }

    /// Returns the transactions that hold back the readers of a partition, each with its first
    /// offset.
    pub async fn open_in(
        &self,
        stream: &str,
        partition: u32,
    ) -> Result<Vec<(TransactionId, u64)>, ClientError> {
        let ask = self.ask(stream, partition, |key| {
            TransactionRequest::Participant(key, ParticipantCall::Open)
        });
        let TransactionResponse::Open(open) = ask.await? else {
            return Err(unexpected("transactions"));
        };
        let convert = |(producer, number, first)| (TransactionId::new(producer, number), first);
        Ok(open.into_iter().map(convert).collect())
    }

    /// Returns the oldest transaction that keeps readers from an offset.
    pub async fn holding_back(
        &self,
        stream: &str,
        partition: u32,
        offset: u64,
    ) -> Result<Option<TransactionId>, ClientError> {
        let open = self.open_in(stream, partition).await?;
        Ok(open.first().filter(|(_, first)| *first <= offset).map(|(id, _)| *id))
    }

    /// Moves an end back to the first record of an open transaction. A reader that started at
    /// `committed` would get only the rest of it. A client with stale reads asks no owner.
    pub async fn stable_end(
        &self,
        stream: &str,
        partition: u32,
        committed: u64,
    ) -> Result<u64, ClientError> {
        if self.0.owners_to_read().is_none() {
            return Ok(committed);
        }
        match self.open_in(stream, partition).await {
            Ok(open) => Ok(open.first().map_or(committed, |(_, first)| committed.min(*first))),
            Err(ClientError::NodeTooOld { .. }) => Ok(committed),
            Err(error) => Err(error),
        }
    }

    /// Ends a transaction in one partition of the stream that has this name and id.
    pub async fn end_in(
        &self,
        stream: &str,
        key: PartitionId,
        id: TransactionId,
        decision: Decision,
    ) -> Result<(), ClientError> {
        let end = move |_| TransactionRequest::Participant(key, ParticipantCall::end(id, decision));
        self.ask(stream, key.index.0, end).await.map(drop)
    }

    pub(crate) async fn pending(
        &self,
        storage: &str,
        group: &str,
    ) -> Result<Vec<u32>, ClientError> {
        let pending = |key| {
            TransactionRequest::Participant(key, ParticipantCall::Pending { group: group.into() })
        };
        match self.ask(storage, 0, pending).await? {
            TransactionResponse::Pending(partitions) => Ok(partitions),
            _ => Err(unexpected("partitions")),
        }
    }

    /// Starts a session. The first one in a cluster creates the coordinators.
    pub(crate) async fn start(
        &self,
        name: &str,
        timeout: Duration,
    ) -> Result<Session, ClientError> {
        if !self.0.has_stream(TRANSACTIONS_STREAM).await {
            let created = self.create_coordinators().await;
            // The stream may exist although the first lookup has missed it.
            if created.is_err() && !self.0.has_stream(TRANSACTIONS_STREAM).await {
                created?;
            }
        }
        let start = CoordinatorCall::Start { name: name.to_owned(), timeout_ms: millis(timeout) };
        match self.ask_coordinator(Self::partition_of(name), start).await? {
            TransactionResponse::Started { producer, epoch } => Ok(Session::new(producer, epoch)),
            _ => Err(unexpected("a producer id")),
        }
    }

    #[doc(hidden)]
    pub async fn join(
        &self,
        claim: Claim,
        participants: Vec<JoinedPartition>,
    ) -> Result<u32, ClientError> {
        let partition = Self::partition_of(&claim.name);
        match self.ask_coordinator(partition, CoordinatorCall::Join { claim, participants }).await?
        {
            TransactionResponse::Joined { number } => Ok(number),
            _ => Err(unexpected("a transaction's number")),
        }
    }

    /// Decides a transaction, and repeats that until it has ended everywhere or the deadline has
    /// passed. If an attempt to commit may have been executed, any later error is
    /// [`ClientError::CommitUnknown`].
    #[inline(never)]
    pub(crate) fn end(
        &self,
        claim: Claim,
        commits: bool,
    ) -> BoxFuture<'_, Result<Ended, ClientError>> {
        Box::pin(async move {
            let partition = Self::partition_of(&claim.name);
            let end = CoordinatorCall::End { claim, commits };
            let make = |key| {
                Request::Transaction(Box::new(TransactionRequest::Coordinator(key, end.clone())))
            };
            let mut call = self.0.call(
                TRANSACTIONS_STREAM,
                partition,
                Repeat::Idempotent,
                Duration::ZERO,
                Instant::now(),
            );
            let mut decided = None;
            let mut is_unknown = false;
            let error = loop {
                let submitted = match call.send(make, Bytes::new()).await {
                    Ok(submitted) => submitted,
                    Err(error) => break error,
                };
                let last = match call.answer(submitted).await.and_then(|it| response_of(it.0)) {
                    Ok(TransactionResponse::Ended(ended)) if ended.unfinished.is_none() => {
                        return Ok(ended);
                    }
                    Ok(TransactionResponse::Ended(ended)) => {
                        decided = Some(ended);
                        DataError::Busy { retry_after_ms: 50 }.into()
                    }
                    Ok(_) => unexpected("a decision"),
                    Err(error) => error,
                };
                is_unknown |= may_have_executed(&last);
                if let Err(error) = call.recover(last).await {
                    break error;
                }
            };
            decided.ok_or_else(|| match error {
                error if commits && is_unknown => {
                    ClientError::CommitUnknown { cause: Arc::new(error) }
                }
                error => error,
            })
        })
    }

    /// Asks one node after another, until one has an answer from the voters.
    async fn create_coordinators(&self) -> Result<(), ClientError> {
        let nodes = self.0.nodes();
        let ask = async |address: String| {
            let connection = nodes.connection(&address, PartitionId::new(0, 0)).await?;
            let request = Request::Transaction(Box::new(TransactionRequest::CreateCoordinators));
            let submitted = connection.submit(&request, Bytes::new(), None).await;
            let mut submitted = submitted.ok_or_else(closed)?;
            match timeout(nodes.config.deadline, submitted.answer()).await {
                Ok(answer) => response_of(answer?.0).map(drop),
                Err(_elapsed) => Err(submitted.unknown()),
            }
        };
        let mut result = Err(closed());
        for address in nodes.addresses() {
            result = ask(address).await;
            if matches!(
                result,
                Ok(())
                    | Err(ClientError::Data(
                        DataError::TransactionsNotCreated { .. } | DataError::Denied { .. }
                    ))
            ) {
                break;
            }
        }
        result
    }

    async fn ask_coordinator(
        &self,
        partition: u32,
        call: CoordinatorCall,
    ) -> Result<TransactionResponse, ClientError> {
        self.ask(TRANSACTIONS_STREAM, partition, |key| {
            TransactionRequest::Coordinator(key, call.clone())
        })
        .await
    }

    async fn ask(
        &self,
        stream: &str,
        partition: u32,
        make: impl Fn(PartitionId) -> TransactionRequest + Send + Sync,
    ) -> Result<TransactionResponse, ClientError> {
        self.ask_boxed(stream, partition, &make).await
    }

    #[inline(never)]
    fn ask_boxed<'a>(
        &'a self,
        stream: &'a str,
        partition: u32,
        make: &'a (dyn Fn(PartitionId) -> TransactionRequest + Send + Sync),
    ) -> BoxFuture<'a, Result<TransactionResponse, ClientError>> {
        Box::pin(async move {
            let make = |key| Request::Transaction(Box::new(make(key)));
            response_of(
                self.0.ask_with(stream, partition, make, Bytes::new(), Duration::ZERO).await?.0,
            )
        })
    }
}

fn response_of(response: Response) -> Result<TransactionResponse, ClientError> {
    match response {
        Response::Transaction(response) => Ok(response),
        Response::Failed(error) => Err(error.into()),
        _ => Err(unexpected("the result of a call on a transaction")),
    }
}
