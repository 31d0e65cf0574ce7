//! What the broker remembers about the client on one connection. No I/O.
//!
//! The served versions of OffsetCommit carry no topic ids, so only the connection shows which state
//! of a log a consumer has seen.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_sidecar::{RoutingTable, StreamRoute};

use crate::cluster::is_topic;
use crate::topic_pattern::TopicPattern;

/// The most topics that a session remembers. Then it forgets them all.
const ENTRIES_MAX: usize = 100_000;

#[derive(Debug)]
pub(crate) struct ConsumerSession {
    id: u64,
    /// The id that each topic had when the consumer last fetched its committed offsets.
    topic_ids: Mutex<HashMap<String, u128>>,
    /// The lineage and the index of the routing table whose topics are all in `topic_ids`.
    all_fetched_at: Mutex<Option<(u64, u64)>>,
    /// The regular expression of its last heartbeat.
    pub(crate) pattern: tokio::sync::Mutex<Option<TopicPattern>>,
    /// Whether it has committed as the member of a group.
    pub(crate) has_committed: AtomicBool,
    /// How many missing topics it has asked to create on their first use.
    pub(crate) first_uses: AtomicUsize,
}

impl ConsumerSession {
    pub(crate) fn new() -> ConsumerSession {
        let id = palisade_sidecar::random_uuid().as_u64_pair().1;
        ConsumerSession {
            id,
            topic_ids: Mutex::default(),
            all_fetched_at: Mutex::default(),
            pattern: Default::default(),
            has_committed: AtomicBool::new(false),
            first_uses: AtomicUsize::new(0),
        }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn note_offsets_fetched(&self, topic: &StreamRoute) {
        let mut ids = lock(&self.topic_ids);
        if ids.len() >= ENTRIES_MAX && !ids.contains_key(&topic.name) {
            ids.clear();
        }
        ids.insert(topic.name.clone(), topic.id);
    }

    pub(crate) fn note_all_offsets_fetched(&self, table: &RoutingTable) {
        let at = (table.at().lineage, table.at().index);
        if lock(&self.all_fetched_at).replace(at) != Some(at) {
            table.streams().filter(|it| is_topic(it)).for_each(|it| self.note_offsets_fetched(it));
        }
    }

    pub(crate) fn has_fetched_offsets(&self) -> bool {
        !lock(&self.topic_ids).is_empty()
    }

    /// Returns whether the consumer has its offsets from a deleted topic of the same name.
    pub(crate) fn has_offsets_of_predecessor(&self, topic: &StreamRoute) -> bool {
        lock(&self.topic_ids).get(&topic.name).is_some_and(|id| *id != topic.id)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
