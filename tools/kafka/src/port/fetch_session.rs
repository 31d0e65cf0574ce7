//! The partitions that one connection fetches. They stay subscribed from request to request, so a
//! request costs the engine only what has changed.
//!
//! A client that asks for a fetch session (KIP-227) also lists, and is told, only what has changed.
//! The session ends with its connection, and the client then starts a new one.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_engine::{Delivery, Isolation, RecordLayout, ShardIndex, Subscription};
use palisade_sidecar::security::{Action, Caller};

use super::connection::only_shard;
use super::fetch::{FetchRequest, FetchResponse, FetchTopic, FetchedTopic};
use super::fetch_cursor::{Cursor, Room};
use super::leader_hints::LeaderHints;
use crate::cluster::topic_key::TopicKey;
use crate::cluster::{CONFIRMATIONS_MAX, Cluster};
use crate::stored::isolation_of;
use crate::wire::ErrorCode;

/// The most partitions that a connection remembers, counting one more for each 64 bytes of topic
/// names. Then it forgets them all.
const ENTRIES_MAX: usize = 250_000;
const NAME_BYTES_PER_ENTRY: usize = 64;

/// The epochs of a full request with a new session, and without any.
const NEW_SESSION: i32 = 0;
const NO_SESSION: i32 = -1;
const TOPIC_IDS_SINCE: i16 = 13;

struct Topic {
    /// The id of its stream, as of the last request.
    access: Result<u128, ErrorCode>,
    tokens: HashMap<i32, usize>,
}

struct Entry {
    cursor: Cursor,
    /// The request that last named the partition, or 0 if the client has dropped it.
    named_in: u64,
    /// The last request whose response includes it.
    answered_in: u64,
}

/// Requests are numbered from 1.
#[derive(Default)]
pub(super) struct FetchSession {
    /// The session's id and the epoch of its next request.
    session: Option<(i32, i32)>,
    request: u64,
    last_full_request: u64,
    pub(super) subscription: Subscription,
    topics: HashMap<TopicKey, Topic>,
    uses_topic_ids: bool,
    isolation: Isolation,
    name_bytes: usize,
    /// Indexed by token.
    entries: Vec<Entry>,
    /// The tokens of the response, in its order. They include every backlog.
    answered: Vec<usize>,
    /// No partition outside the response has an older confirmation.
    confirmed_at: Option<Duration>,
    backlog_bytes: usize,
    skipped_bytes: usize,
    /// The tokens whose cursors may have come to offsets without records.
    at_gaps: Vec<usize>,
    has_failure: bool,
}

impl FetchSession {
    /// Applies a request. After an error, the client sends a full one.
    pub(super) fn begin(
        &mut self,
        cluster: &Cluster,
        caller: &Caller,
        request: &FetchRequest,
        version: i16,
    ) -> Result<(), ErrorCode> {
        self.check_epoch(request.session_id, request.session_epoch)?;
        if request.session_epoch > NEW_SESSION
            && self.uses_topic_ids != (version >= TOPIC_IDS_SINCE)
        {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        self.uses_topic_ids = version >= TOPIC_IDS_SINCE;
        let previous = std::mem::take(&mut self.answered);
        request.topics.iter().for_each(|asked| self.add_topic(asked));
        for forgotten in request.forgotten_topics_data.iter().filter(|_| request.session_epoch > 0)
        {
            let key = self.key(&forgotten.topic, forgotten.topic_id);
            let Some(topic) = self.topics.get(&key) else { continue };
            for token in forgotten.partitions.iter().filter_map(|index| topic.tokens.get(index)) {
                self.entries[*token].named_in = 0;
            }
        }
        let table = cluster.table();
        let mut changed = Vec::new();
        let may_read = |name: &str| caller.check(Action::Consume(name)).is_ok();
        let isolation = isolation_of(request.isolation_level);
        let is_other_isolation = std::mem::replace(&mut self.isolation, isolation) != isolation;
        for (key, known) in &mut self.topics {
            let access = key.find_allowed(&table, may_read).map(|topic| topic.id);
            if std::mem::replace(&mut known.access, access) != access || is_other_isolation {
                changed.extend(known.tokens.values().copied());
            }
        }
        // The order of a hash table would differ in the replay of a simulation.
        changed.sort_unstable();
        changed.iter().for_each(|token| self.entries[*token].cursor.forget_partition());
        // A partition that the client has not moved gets its last batches, or its error, again.
        for token in previous.into_iter().chain(changed) {
            let Entry { cursor, named_in, .. } = &self.entries[token];
            let is_wanted = *named_in >= self.last_full_request;
            if cursor.backlog_bytes() > 0 || (is_wanted && !cursor.is_waiting()) {
                self.answer_if_wanted(token);
            }
        }
        for token in &self.answered {
            let cursor = &mut self.entries[*token].cursor;
            let serve = |key: &TopicKey, index| {
                let (partition, epoch) =
                    cluster.served(table.stream_by_id(self.topics[key].access?), index)?;
                // A client takes the stable offset for the end of the log.
                if isolation == Isolation::Stable && partition.is_replaying_transactions() {
                    return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
                }
                Ok((partition.with_isolation(isolation), epoch))
            };
            cursor.seek(&mut self.subscription, serve);
        }
        Ok(())
    }

    fn check_epoch(&mut self, id: i32, epoch: i32) -> Result<(), ErrorCode> {
        self.session = match (epoch, self.session) {
            (NO_SESSION, _) => None,
            (NEW_SESSION, _) => {
                Some(((palisade_sidecar::random_uuid().as_fields().0 >> 1 | 1).cast_signed(), 1))
            }
            (_, Some(known)) if known == (id, epoch) => {
                Some((id, epoch.checked_add(1).unwrap_or(1)))
            }
            (_, Some((known, _))) if known == id => {
                return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
            }
            _ => return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND),
        };
        self.request += 1;
        if epoch <= NEW_SESSION {
            self.last_full_request = self.request;
        }
        Ok(())
    }

    fn key(&self, name: &str, id: u128) -> TopicKey {
        if self.uses_topic_ids { TopicKey::Id(id) } else { TopicKey::Name(name.into()) }
    }

    fn add_topic(&mut self, asked: &FetchTopic) {
        let entry = self.topics.entry(self.key(&asked.topic, asked.topic_id));
        let key = entry.key().clone();
        let topic = entry.or_insert_with(|| {
            self.name_bytes += asked.topic.len() + NAME_BYTES_PER_ENTRY;
            Topic { access: Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), tokens: HashMap::new() }
        });
        for partition in &asked.partitions {
            let token = *topic.tokens.entry(partition.partition).or_insert(self.entries.len());
            if token == self.entries.len() {
                let cursor = Cursor::new(key.clone(), partition.partition, token);
                self.entries.push(Entry { cursor, named_in: 0, answered_in: 0 });
            }
            let entry = &mut self.entries[token];
            entry.cursor.asked = (
                partition.fetch_offset,
                usize::try_from(partition.partition_max_bytes).unwrap_or(0),
            );
            entry.cursor.ask_in_epoch(partition.current_leader_epoch);
            entry.named_in = self.request;
            if std::mem::replace(&mut entry.answered_in, self.request) != self.request {
                self.answered.push(token);
            }
        }
    }

    /// Adds a partition to the response. One that the client has dropped is paused instead: clients
    /// often drop a partition for only one request, so that waits until it has records.
    fn answer_if_wanted(&mut self, token: usize) -> bool {
        let entry = &mut self.entries[token];
        let is_wanted = entry.named_in >= self.last_full_request;
        if !is_wanted {
            entry.cursor.pause(&mut self.subscription);
        } else if std::mem::replace(&mut entry.answered_in, self.request) != self.request {
            self.answered.push(token);
        }
        is_wanted
    }

    pub(super) fn only_shard(&self) -> Option<ShardIndex> {
        only_shard(
            self.answered
                .iter()
                .filter_map(|it| Some(self.entries[*it].cursor.partition()?.shard())),
        )
    }

    /// The bytes that were read and do not fit into the response.
    pub(super) fn backlog_bytes(&self) -> usize {
        self.backlog_bytes
    }

    /// The bytes that this request has read, and that hold no record for the client.
    pub(super) fn skipped_bytes(&self) -> usize {
        self.skipped_bytes
    }

    pub(super) fn has_failure(&self) -> bool {
        self.has_failure
    }

    /// Begins the response with what earlier ones had no room for.
    pub(super) fn fill(&mut self, room: &mut Room<'_>) {
        self.backlog_bytes = 0;
        self.skipped_bytes = 0;
        self.has_failure = false;
        // In a session the broker decides the order. The partitions that got nothing come first.
        if self.request > self.last_full_request {
            let is_named = |token: &&usize| self.entries[**token].named_in == self.request;
            let named = self.answered.iter().take_while(is_named).count();
            self.answered.rotate_left(named);
        }
        for token in &self.answered {
            let cursor = &mut self.entries[*token].cursor;
            cursor.fill(room);
            self.at_gaps.extend(cursor.is_at_gap().then_some(*token));
            self.backlog_bytes += cursor.backlog_bytes();
            self.has_failure |= cursor.has_failed();
        }
    }

    pub(super) fn receive(&mut self, deliveries: Vec<Delivery>, room: &mut Room<'_>) {
        for Delivery { token, result, aborted_bytes, .. } in deliveries {
            let batches = result.iter().flat_map(|answer| &answer.batches);
            let gaps = batches.filter(|batch| batch.encoding().layout == RecordLayout::Gap);
            self.skipped_bytes += aborted_bytes + gaps.map(|gap| gap.bytes().len()).sum::<usize>();
            if self.answer_if_wanted(token) {
                let cursor = &mut self.entries[token].cursor;
                self.backlog_bytes -= cursor.backlog_bytes();
                cursor.receive(&mut self.subscription, result);
                cursor.fill(room);
                self.at_gaps.extend(cursor.is_at_gap().then_some(token));
                self.backlog_bytes += cursor.backlog_bytes();
                self.has_failure |= cursor.has_failed();
            }
        }
    }

    /// Moves the client on in each partition where it has found only removed records.
    pub(super) async fn pass_gaps(&mut self, room: &mut Room<'_>) {
        for token in std::mem::take(&mut self.at_gaps) {
            let cursor = &mut self.entries[token].cursor;
            if cursor.is_at_gap() {
                Box::pin(cursor.pass_gap(room)).await;
                self.has_failure |= cursor.has_failed();
            }
        }
    }

    /// Confirms the leadership of every partition whose last confirmation is not after `since`.
    pub(super) async fn confirm(&mut self, since: Duration, now: Duration) {
        let answered = self.answered.iter().map(|it| self.entries[*it].cursor.confirmed_at());
        self.confirmed_at = answered.fold(self.confirmed_at, Option::min);
        if self.confirmed_at > Some(since) {
            return;
        }
        let wanted = self.entries.iter_mut().filter(|it| it.named_in >= self.last_full_request);
        let (due, recent): (Vec<_>, Vec<_>) =
            wanted.map(|it| &mut it.cursor).partition(|it| it.confirmed_at() <= Some(since));
        self.confirmed_at = recent.iter().map(|it| it.confirmed_at()).fold(Some(now), Option::min);
        let rounds = stream::iter(due).map(|cursor| cursor.confirm(now));
        let changed: Vec<_> = rounds.buffer_unordered(CONFIRMATIONS_MAX).collect().await;
        for token in changed.into_iter().flatten() {
            self.has_failure |=
                self.answer_if_wanted(token) && self.entries[token].cursor.has_failed();
        }
    }

    pub(super) fn finish(&mut self, mut hints: LeaderHints<'_>) -> FetchResponse {
        let mut responses = Vec::<FetchedTopic>::new();
        let mut places = HashMap::new();
        let mut place = 0;
        let mut last = None;
        for token in &self.answered {
            let cursor = &mut self.entries[*token].cursor;
            if last.as_ref() != Some(&cursor.topic) {
                last = Some(cursor.topic.clone());
                place = *places.entry(cursor.topic.clone()).or_insert(responses.len());
            }
            if place == responses.len() {
                let (name, topic_id) = cursor.topic.fields();
                responses.push(FetchedTopic {
                    topic: name.unwrap_or_default(),
                    topic_id,
                    partitions: Vec::new(),
                });
            }
            let mut fetched = cursor.take_response();
            let leader =
                hints.leader(fetched.error_code, |it| cursor.topic.find(it).ok(), cursor.index);
            fetched.current_leader = leader.unwrap_or_default();
            responses[place].partitions.push(fetched);
        }
        let session_id = self.session.map_or(0, |(id, _)| id);
        if self.entries.len() + self.name_bytes / NAME_BYTES_PER_ENTRY > ENTRIES_MAX {
            *self = FetchSession::default();
        }
        FetchResponse {
            session_id,
            responses,
            node_endpoints: hints.into_endpoints(),
            ..Default::default()
        }
    }
}
