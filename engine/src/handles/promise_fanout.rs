//! Fans promise and term requests out to the shards, with one message for each shard, and returns
//! the results in request order.

use std::sync::Arc;

use palisade_engine_format::id::PartitionId;
use tokio::sync::oneshot;

use super::EngineShared;
use super::partition::MAILBOX_RETRY_AFTER;
use crate::partition::{HeldTerm, PromiseError, PromiseRequest, Promised};
use crate::shard::{PartitionRecord, PromiseAnswer, Request, Sent, shard_of};

/// The requests for one shard, with their indexes in the caller's list.
struct ShardRequests<Q> {
    indexes: Vec<usize>,
    items: Vec<Q>,
}

impl<Q> Default for ShardRequests<Q> {
    fn default() -> ShardRequests<Q> {
        ShardRequests { indexes: Vec::new(), items: Vec::new() }
    }
}

/// Groups items by the shard of their partition, and leaves out the shards that have none.
fn split<T>(
    items: Vec<T>,
    shards: usize,
    id: fn(&T) -> &PartitionId,
) -> Vec<(usize, ShardRequests<T>)> {
    let mut by_shard: Vec<_> = (0..shards).map(|shard| (shard, ShardRequests::default())).collect();
    for (index, item) in items.into_iter().enumerate() {
        let (_, requests) = &mut by_shard[shard_of(id(&item), shards)];
        requests.indexes.push(index);
        requests.items.push(item);
    }
    by_shard.retain(|(_, requests)| !requests.items.is_empty());
    by_shard
}

impl EngineShared {
    pub(super) async fn promise(
        &self,
        requests: Vec<PromiseRequest>,
    ) -> Vec<Result<Promised, PromiseError>> {
        let mut answers: Vec<Result<Promised, PromiseError>> =
            requests.iter().map(|_| Err(PromiseError::Closed)).collect();
        if self.config.coordinator.is_none() {
            return requests.iter().map(|_| Err(PromiseError::Standalone)).collect();
        }
        let by_shard = split(requests, self.shards.len(), |request| &request.partition);
        let mut waiting = Vec::new();
        for (shard, ShardRequests { indexes, items: requests }) in by_shard {
            // The results for deleted streams stay `Closed`.
            let (indexes, requests): (Vec<_>, Vec<_>) = indexes
                .into_iter()
                .zip(requests)
                .filter(|(_, request)| !self.gate.is_deleted(request.partition.stream))
                .unzip();
            let (reply, answer) = oneshot::channel();
            match self.shards[shard].try_send(Request::Promise { requests, reply }) {
                Sent::Taken => waiting.push((indexes, answer)),
                Sent::Full => {
                    let busy = PromiseError::Busy { retry_after: MAILBOX_RETRY_AFTER };
                    indexes.into_iter().for_each(|index| answers[index] = Err(busy.clone()));
                }
            }
        }
        for (indexes, answer) in waiting {
            // If the shard has ended, its results stay `Closed`.
            for (index, answer) in indexes.into_iter().zip(answer.await.unwrap_or_default()) {
                answers[index] = self.register_promised(answer);
            }
        }
        answers
    }

    pub(super) async fn terms(&self, partitions: Vec<PartitionId>) -> Vec<Option<HeldTerm>> {
        let mut answers = vec![None; partitions.len()];
        let by_shard = split(partitions, self.shards.len(), |id| id);
        let mut waiting = Vec::new();
        for (shard, ShardRequests { indexes, items: partitions }) in by_shard {
            let (reply, answer) = oneshot::channel();
            if let Sent::Taken = self.shards[shard].try_send(Request::Terms { partitions, reply }) {
                waiting.push((indexes, answer));
            }
        }
        for (indexes, answer) in waiting {
            // If the shard has ended, its results stay `None`.
            for (index, answer) in indexes.into_iter().zip(answer.await.unwrap_or_default()) {
                answers[index] = answer;
            }
        }
        answers
    }

    /// Adds the promising partition to the catalog if it is new. It was created for this promise,
    /// or for an earlier one whose caller dropped its future.
    fn register_promised(&self, answer: PromiseAnswer) -> Result<Promised, PromiseError> {
        if let Some(record) = answer.record {
            let stream = record.id.stream;
            self.register_if_new(record);
            // A deletion that began before the line above has not seen this replica.
            if self.gate.is_deleted(stream) {
                return Err(PromiseError::Closed);
            }
        }
        answer.promised
    }

    pub(super) fn register_if_new(&self, record: Arc<PartitionRecord>) {
        let is_known = self.catalog(|catalog| catalog.get(&record.id).is_some());
        if !record.status.is_closed() && !is_known {
            self.catalog_mut(|catalog| catalog.insert(record));
        }
    }
}
