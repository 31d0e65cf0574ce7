//! Committed offsets. They are the positions of Palisade's own groups, which are stored beside each
//! topic with its policy, and with three replicas or more if the cluster has the hosts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt, TryStreamExt};
use palisade_sidecar::client::{
    ClientError, CommitOrder, DataClient, DataError, GroupClient, StoredOffset,
};
use palisade_sidecar::types::{Claim, GROUPS_SUFFIX};
use palisade_sidecar::{RoutingTable, StreamRoute};

use super::directory::Directory;
use super::name::GroupName;
use crate::admin::VISIBLE_WAIT;
use crate::cluster::{Cluster, is_topic, partition_of, topic};
use crate::consumer_session::ConsumerSession;
use crate::transactions::refusal_of;
use crate::wire::ErrorCode;

/// The most topics that one request works on at a time.
pub(crate) const TOPICS_AT_ONCE: usize = 32;

/// The groups of a busy topic are listed again after this many times the duration of the last
/// listing, within these limits.
const LISTING_PAUSE_FACTOR: u32 = 10;
const LISTING_PAUSE_MIN: Duration = Duration::from_secs(1);
const LISTING_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The committed offsets of one group in one topic, by partition.
pub(crate) type Offsets = BTreeMap<u32, StoredOffset>;

/// A partition, with its new offset, `None` to delete its offset, or the reason for no change.
pub(crate) type Change = (i32, Result<Option<StoredOffset>, ErrorCode>);

/// Who changes offsets.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Committer<'a> {
    /// The change always applies.
    Operator,
    /// The change is refused if the consumer may still count lost or deleted records.
    Member(&'a ConsumerSession),
    /// The change waits for the end of the transaction. A member's is also refused as above.
    Transaction(&'a Claim, Option<&'a ConsumerSession>),
}

impl<'a> Committer<'a> {
    fn session(self) -> Option<&'a ConsumerSession> {
        match self {
            Committer::Operator => None,
            Committer::Member(session) => Some(session),
            Committer::Transaction(_, session) => session,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Positions {
    cluster: Arc<Cluster>,
    /// A client, and the id of each stream that it was used for.
    client: Mutex<(DataClient, HashMap<String, u128>)>,
    directory: Mutex<Directory>,
    /// How long the last listing took. It is locked during a listing.
    listing_time: tokio::sync::Mutex<Duration>,
}

pub(super) fn storage_of<'a>(table: &'a RoutingTable, topic: &str) -> Option<&'a StreamRoute> {
    table.stream(&format!("{topic}{GROUPS_SUFFIX}"))
}

pub(crate) fn has_storage(table: &RoutingTable, topic: &str) -> bool {
    storage_of(table, topic).is_some()
}

fn may_have_unclaimed_storage(table: &RoutingTable, topic: &str) -> bool {
    table.may_be_unclaimed(&format!("{topic}{GROUPS_SUFFIX}"))
}

impl Positions {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Positions {
        Positions {
            client: Mutex::new((cluster.new_data_client(), HashMap::new())),
            directory: Mutex::default(),
            listing_time: tokio::sync::Mutex::default(),
            cluster,
        }
    }

    fn directory(&self) -> MutexGuard<'_, Directory> {
        self.directory.lock().unwrap_or_else(PoisonError::into_inner)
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
        committer: Committer<'_>,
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
            Some(stream) => self.store(group, stream, valid, order, committer).await,
            None => Ok(()),
        };
        results.into_iter().map(|(index, it)| (index, ErrorCode::of(&it.and(stored)))).collect()
    }

    /// Sets offsets in one topic atomically. `None` deletes one.
    ///
    /// A member that may still count lost or deleted records is told that its generation has
    /// ended. It then joins again, and fetches the committed offsets.
    pub(crate) async fn store(
        &self,
        group: &GroupName,
        topic: &StreamRoute,
        offsets: Vec<(u32, Option<StoredOffset>)>,
        order: CommitOrder,
        committer: Committer<'_>,
    ) -> Result<(), ErrorCode> {
        if committer.session().is_some_and(|session| session.has_offsets_of_predecessor(topic)) {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        let removes = offsets.iter().any(|(_, offset)| offset.is_none());
        let storing = async {
            self.prepare(topic).await?;
            let client = in_session(self.client(topic).in_order(order), committer.session());
            let client = match committer {
                Committer::Operator | Committer::Member(_) => client,
                Committer::Transaction(claim, _) => client.with_claim(claim.clone()),
            };
            client.store(group.as_str(), offsets).await
        };
        let stored = storing.await;
        self.directory().note_change(&topic.name, group, removes, self.cluster.now());
        stored.map_err(|error| match error {
            ClientError::Data(error) if let Some(code) = refusal_of(&error) => code,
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

    /// Returns the partitions of each topic in which an offset waits for its transaction.
    pub(crate) async fn pending(
        &self,
        group: &GroupName,
        topics: Vec<String>,
    ) -> Result<BTreeMap<String, Vec<u32>>, ErrorCode> {
        let ask = |client: GroupClient| async move {
            match client.pending(group.as_str()).await {
                // A cluster with such a node has no transactions.
                Err(ClientError::NodeTooOld { .. }) => Ok(Vec::new()),
                pending => pending,
            }
        };
        let mut all = self.for_each(topics, ask).await?;
        all.retain(|_, partitions| !partitions.is_empty());
        Ok(all)
    }

    /// Like [`load`](Self::load), but an unchanged storage is not read again.
    pub(crate) async fn load_cached(
        &self,
        group: &GroupName,
        topics: Vec<String>,
    ) -> Result<BTreeMap<String, Offsets>, ErrorCode> {
        let mut all = BTreeMap::new();
        let mut missing = BTreeMap::new();
        for name in topics {
            let directory = self.directory();
            let reading = directory.reading(&name, self.cluster.now());
            match directory.cache.get(&name, group, reading) {
                Some(offsets) => drop(all.insert(name, offsets)),
                None => drop(missing.insert(name, reading)),
            }
        }
        let mut loaded = self.load(group, missing.keys().cloned().collect()).await?;
        for (name, before) in missing {
            let offsets = loaded.remove(&name).unwrap_or_default();
            self.directory().cache.insert(
                &name,
                group,
                offsets.clone(),
                before,
                self.cluster.now(),
            );
            all.insert(name, offsets);
        }
        all.retain(|_, offsets| !offsets.is_empty());
        Ok(all)
    }

    /// Returns the groups that have offsets in any topic.
    pub(crate) async fn groups(&self) -> Result<BTreeSet<GroupName>, ErrorCode> {
        self.list_outdated(|_| Duration::ZERO).await;
        self.directory().groups().ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }

    /// Returns the topics in which a group may have offsets.
    pub(super) async fn topics_of(&self, group: &GroupName) -> BTreeSet<String> {
        let pause = |took: Duration| {
            (LISTING_PAUSE_FACTOR * took).clamp(LISTING_PAUSE_MIN, LISTING_PAUSE_MAX)
        };
        if self.directory().is_survey_due(&self.cluster) {
            self.list_outdated(pause).await;
            self.directory().survey(&self.cluster);
        }
        self.directory().topics_of(group)
    }

    /// Lists the groups of the topics that may have changed. `pause` gives the age up to which a
    /// listing is kept anyway, from the duration of the last one.
    async fn list_outdated(&self, pause: impl Fn(Duration) -> Duration) {
        let mut listing_time = self.listing_time.lock().await;
        let now = self.cluster.now();
        let readings = {
            let mut directory = self.directory();
            directory.update(&self.cluster);
            directory.outdated(now.saturating_sub(pause(*listing_time)), now)
        };
        if readings.is_empty() {
            return;
        }
        let list = |client: GroupClient| async move {
            let positions = client.positions(None).await?;
            Ok(positions.into_iter().map(|it| GroupName::from_stored(it.group)).collect())
        };
        let mut results = self.calls(readings.keys().cloned().collect(), list);
        while let Some((topic, groups)) = results.next().await {
            self.directory().set(&topic, groups.ok(), readings[&topic]);
        }
        *listing_time = self.cluster.now() - now;
    }

    /// Deletes a group's offsets in all topics, and returns whether it had any.
    pub(crate) async fn delete(&self, group: &GroupName) -> Result<bool, ErrorCode> {
        let delete = |client: GroupClient| async move {
            match client.delete(group.as_str()).await {
                Err(ClientError::Data(DataError::UnknownGroup)) => Ok(false),
                deleted => deleted.map(|()| true),
            }
        };
        let mut results = self.for_each(self.all_topics(), delete).await?;
        results.retain(|_, had_offsets| *had_offsets);
        for topic in results.keys() {
            self.directory().note_change(topic, group, true, self.cluster.now());
        }
        Ok(!results.is_empty())
    }

    fn all_topics(&self) -> Vec<String> {
        let table = self.cluster.table();
        table.streams().filter(|stream| is_topic(stream)).map(|it| it.name.clone()).collect()
    }

    /// Calls `work` for each of the topics that stores offsets.
    async fn for_each<T: Default, F: Future<Output = Result<T, ClientError>>>(
        &self,
        topics: Vec<String>,
        work: impl Fn(GroupClient) -> F,
    ) -> Result<BTreeMap<String, T>, ErrorCode> {
        self.calls(topics, work).map(|(name, result)| Ok((name, result?))).try_collect().await
    }

    /// Yields the result for each of the topics that stores offsets. One that is deleted meanwhile
    /// has the default result, and one whose offsets may be unclaimed has an error.
    fn calls<T: Default, F: Future<Output = Result<T, ClientError>>>(
        &self,
        topics: Vec<String>,
        work: impl Fn(GroupClient) -> F,
    ) -> impl Stream<Item = (String, Result<T, ErrorCode>)> {
        let table = self.cluster.table();
        let mut calls = Vec::new();
        let mut unclaimed = Vec::new();
        for name in topics {
            let Some((topic, storage)) = topic(&table, &name).zip(storage_of(&table, &name)) else {
                if may_have_unclaimed_storage(&table, &name) {
                    unclaimed.push((name, Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)));
                }
                continue;
            };
            let call = work(self.client(topic));
            let ids = [topic.id, storage.id];
            calls.push(async move {
                let result = call.await.or_else(|error| {
                    let table = self.cluster.table();
                    let is_gone = ids.iter().any(|id| table.stream_by_id(*id).is_none());
                    if is_gone && !may_have_unclaimed_storage(&table, &name) {
                        return Ok(T::default());
                    }
                    Err(failed(&error, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))
                });
                (name, result)
            });
        }
        stream::iter(unclaimed).chain(stream::iter(calls).buffer_unordered(TOPICS_AT_ONCE))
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
