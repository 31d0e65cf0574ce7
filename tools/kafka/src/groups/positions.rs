//! Committed offsets. They are the positions of Palisade's own groups, which are stored beside each
//! topic with its policy, and with three replicas or more if the cluster has the hosts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_sidecar::client::{
    ClientError, CommitOrder, DataClient, DataError, GroupClient, StoredOffset,
};
use palisade_sidecar::types::GROUPS_SUFFIX;
use palisade_sidecar::{RoutingTable, StreamRoute};

use super::name::GroupName;
use crate::admin::VISIBLE_WAIT;
use crate::cluster::{Cluster, is_topic, partition_of, topic};
use crate::consumer_session::ConsumerSession;
use crate::wire::ErrorCode;

/// The most topics that one request works on at a time.
pub(crate) const TOPICS_AT_ONCE: usize = 32;

/// The committed offsets of one group in one topic, by partition.
pub(crate) type Offsets = BTreeMap<u32, StoredOffset>;

/// A partition, with its new offset, `None` to delete its offset, or the reason for no change.
pub(crate) type Change = (i32, Result<Option<StoredOffset>, ErrorCode>);

#[derive(Debug)]
pub(crate) struct Positions {
    cluster: Arc<Cluster>,
    /// A client, and the id of each stream that it was used for.
    client: Mutex<(DataClient, HashMap<String, u128>)>,
}

pub(crate) fn has_storage(table: &RoutingTable, topic: &str) -> bool {
    table.stream(&format!("{topic}{GROUPS_SUFFIX}")).is_some()
}

impl Positions {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Positions {
        Positions { client: Mutex::new((cluster.new_data_client(), HashMap::new())), cluster }
    }

    fn client(&self, topic: &StreamRoute) -> GroupClient {
        let (client, ids) = &mut *self.client.lock().unwrap_or_else(PoisonError::into_inner);
        let storage = format!("{}{GROUPS_SUFFIX}", topic.name);
        let storage_id = self.cluster.table().stream(&storage).map(|it| it.id);
        let current = [(topic.name.clone(), Some(topic.id)), (storage, storage_id)];
        // A client keeps the id of a deleted stream, and refuses another one of that name.
        if current.iter().any(|(name, id)| ids.get(name).is_some_and(|used| Some(*used) != *id)) {
            (*client, *ids) = (self.cluster.new_data_client(), HashMap::new());
        }
        ids.extend(current.into_iter().filter_map(|(name, id)| Some((name, id?))));
        GroupClient::new(client.clone(), &topic.name)
    }

    /// Creates the storage of a topic's offsets, unless it exists. This needs the majority.
    pub(crate) async fn prepare(&self, topic: &StreamRoute) -> Result<(), ClientError> {
        if !has_storage(&self.cluster.table(), &topic.name) {
            // The shared client must not learn an id that the table has never shown.
            GroupClient::new(self.cluster.new_data_client(), &topic.name).create_storage().await?;
            self.cluster.table_where(VISIBLE_WAIT, |table| has_storage(table, &topic.name)).await;
        }
        Ok(())
    }

    /// Stores those of a topic's changes that are valid, and returns the result of each.
    pub(crate) async fn change(
        &self,
        group: &GroupName,
        topic_name: &str,
        changes: Vec<Change>,
        order: CommitOrder,
        member: Option<&ConsumerSession>,
    ) -> Vec<(i32, ErrorCode)> {
        let table = self.cluster.table();
        let mut valid = Vec::new();
        let mut results = Vec::new();
        let stream = topic(&table, topic_name);
        for (index, change) in changes {
            let found = partition_of(stream, index);
            results.push((index, found.and_then(|(_, at)| change.map(|it| valid.push((at, it))))));
        }
        let stored = match stream.filter(|_| !valid.is_empty()) {
            Some(stream) => self.store(group, stream, valid, order, member).await,
            None => Ok(()),
        };
        results.into_iter().map(|(index, it)| (index, ErrorCode::of(&it.and(stored)))).collect()
    }

    /// Sets offsets in one topic atomically. `None` deletes one.
    ///
    /// A `member` that may still count lost or deleted records is told that its generation has
    /// ended. It then joins again, and fetches the committed offsets.
    pub(crate) async fn store(
        &self,
        group: &GroupName,
        topic: &StreamRoute,
        offsets: Vec<(u32, Option<StoredOffset>)>,
        order: CommitOrder,
        member: Option<&ConsumerSession>,
    ) -> Result<(), ErrorCode> {
        if member.is_some_and(|session| session.has_offsets_of_predecessor(topic)) {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        let storing = async {
            self.prepare(topic).await?;
            in_session(self.client(topic).in_order(order), member)
                .store(group.as_str(), offsets)
                .await
        };
        storing.await.map_err(|error| match error {
            ClientError::Data(DataError::Invalid { .. }) => {
                failed(&error, ErrorCode::INVALID_COMMIT_OFFSET_SIZE)
            }
            ClientError::Data(DataError::GroupFenced { partition }) => {
                tracing::warn!(
                    group = group.as_str(),
                    topic.name,
                    partition,
                    "the partition has lost records, or the group has a new coordinator; its \
                     consumer must fetch its offset again"
                );
                ErrorCode::ILLEGAL_GENERATION
            }
            // Clients retry a commit reliably only after this code.
            error => failed(&error, ErrorCode::NOT_COORDINATOR),
        })
    }

    /// Returns a group's offsets in those of the topics in which it has any.
    pub(crate) async fn load(
        &self,
        group: &GroupName,
        topics: Vec<String>,
    ) -> Result<BTreeMap<String, Offsets>, ErrorCode> {
        self.load_for(None, group, topics).await
    }

    /// Like [`load`](Self::load), for a consumer that may resume at these offsets.
    pub(crate) async fn load_for(
        &self,
        consumer: Option<&ConsumerSession>,
        group: &GroupName,
        topics: Vec<String>,
    ) -> Result<BTreeMap<String, Offsets>, ErrorCode> {
        if let Some(session) = consumer {
            let table = self.cluster.table();
            let found = topics.iter().filter_map(|name| topic(&table, name));
            found.for_each(|topic| session.note_offsets_fetched(topic));
        }
        let load = |client: GroupClient| async move {
            in_session(client, consumer).load(group.as_str()).await
        };
        let mut all = self.for_each(topics, load).await?;
        all.retain(|_, offsets| !offsets.is_empty());
        Ok(all)
    }

    /// Returns the groups that have offsets in any topic.
    pub(crate) async fn groups(&self) -> Result<BTreeSet<GroupName>, ErrorCode> {
        let list = |client: GroupClient| async move { client.positions(None).await };
        let all = self.for_each(self.all_topics(), list).await?;
        Ok(all.into_values().flatten().map(|it| GroupName::from_stored(it.group)).collect())
    }

    /// Deletes a group's offsets in all topics, and returns whether it had any.
    pub(crate) async fn delete(&self, group: &GroupName) -> Result<bool, ErrorCode> {
        let delete = |client: GroupClient| async move {
            match client.delete(group.as_str()).await {
                Err(ClientError::Data(DataError::UnknownGroup)) => Ok(false),
                deleted => deleted.map(|()| true),
            }
        };
        Ok(self.for_each(self.all_topics(), delete).await?.into_values().any(|had| had))
    }

    pub(crate) fn all_topics(&self) -> Vec<String> {
        let table = self.cluster.table();
        table.streams().filter(|stream| is_topic(stream)).map(|it| it.name.clone()).collect()
    }

    /// Calls `work` for each of the topics that stores offsets.
    async fn for_each<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        topics: Vec<String>,
        work: impl Fn(GroupClient) -> F,
    ) -> Result<BTreeMap<String, T>, ErrorCode> {
        let table = self.cluster.table();
        let mut calls = Vec::new();
        for name in topics {
            if let Some(topic) = topic(&table, &name).filter(|_| has_storage(&table, &name)) {
                let call = work(self.client(topic));
                calls.push(async move { Ok((name, call.await?)) });
            }
        }
        let results = stream::iter(calls).buffer_unordered(TOPICS_AT_ONCE).try_collect().await;
        results.map_err(|error| failed(&error, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))
    }
}

fn in_session(client: GroupClient, session: Option<&ConsumerSession>) -> GroupClient {
    match session {
        Some(session) => client.in_session(session.id()),
        None => client,
    }
}

fn failed(error: &ClientError, code: ErrorCode) -> ErrorCode {
    // Every consumer retries during an outage, which the cluster's status reports already.
    tracing::info!(%error, "the committed offsets of a topic are unavailable");
    code
}
