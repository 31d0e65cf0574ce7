//! Knows which groups have offsets in which topics, so that a request for all offsets of a group
//! reads only that group's topics. Only the caller does I/O.
//!
//! Palisade's own clients store offsets without a Kafka coordinator. So the directory watches this
//! broker's replica of each topic's storage, and trusts a listing while that log has not grown.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Offset, Partition, PartitionId};
use palisade_sidecar::RoutingTable;

use super::GroupName;
use super::offset_cache::OffsetCache;
use super::positions::storage_of;
use crate::cluster::{Cluster, is_topic};

/// A request also looks into up to this many topics whose listings may be outdated.
const DOUBTFUL_MAX: usize = 8;

/// A look at all replicas serves the requests of this many times its duration.
const SURVEY_PAUSE_FACTOR: u32 = 100;

/// When a topic's storage was read, and where its log ended then, if known.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) at: Duration,
    log_end: Option<Offset>,
}

impl Reading {
    pub(super) fn has_same_log_end(self, other: Reading) -> bool {
        self.log_end.is_some() && self.log_end == other.log_end
    }
}

#[derive(Debug, Default)]
struct Listing {
    storage_id: u128,
    /// This broker's replica of the storage, if it is in sync.
    replica: Option<Partition>,
    groups: BTreeSet<GroupName>,
    /// The last attempt to list the groups, and when the last successful one began.
    reading: Option<Reading>,
    listed_at: Duration,
    /// When this broker last added or removed a group.
    changed_at: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Directory {
    table: Option<Arc<RoutingTable>>,
    has_majority: bool,
    by_topic: BTreeMap<String, Listing>,
    by_group: BTreeMap<GroupName, BTreeSet<String>>,
    /// The topics in which the last survey could rule out no group.
    unsure: Vec<String>,
    next_survey_at: Duration,
    pub(super) cache: OffsetCache,
}

impl Listing {
    fn log_end(&self) -> Option<Offset> {
        let watermarks = self.replica.as_ref().filter(|it| !it.is_closed())?.watermarks();
        Some(watermarks.log_end).filter(|end| *end == watermarks.committed)
    }

    /// Returns the last reading, unless this broker has changed the groups since.
    fn reading(&self) -> Option<Reading> {
        self.reading.filter(|reading| reading.at > self.changed_at)
    }

    /// Returns whether `groups` has all changes that this broker has made.
    fn is_known(&self) -> bool {
        self.listed_at > self.changed_at
    }

    fn is_current(&self) -> bool {
        self.reading().is_some_and(|it| it.log_end.is_some() && it.log_end == self.log_end())
    }
}

impl Directory {
    fn has_table(&self, table: &Arc<RoutingTable>) -> bool {
        self.table.as_ref().is_some_and(|known| Arc::ptr_eq(known, table))
    }

    /// Follows the cluster's topics and replicas.
    pub(super) fn update(&mut self, cluster: &Cluster) {
        let table = cluster.table();
        // Without the majority, the table does not show that a replica has fallen behind.
        let has_majority = cluster.node.majority().held;
        if self.has_table(&table) && has_majority == self.has_majority {
            return;
        }
        let mut previous = std::mem::take(&mut self.by_topic);
        for topic in table.streams().filter(|stream| is_topic(stream)) {
            let Some(storage) = storage_of(&table, &topic.name) else { continue };
            let known = previous.remove(&topic.name).filter(|it| it.storage_id == storage.id);
            let id = PartitionId { stream: StreamId(storage.id), index: PartitionIndex(0) };
            let is_in_sync = has_majority && table.is_in_sync(storage, 0, cluster.id);
            let replica = cluster.engine.partition(&id).filter(|_| is_in_sync);
            let listing = Listing { storage_id: storage.id, replica, ..known.unwrap_or_default() };
            self.by_topic.insert(topic.name.clone(), listing);
        }
        // An added partition, or an election that loses records, changes offsets without a write.
        self.cache.clear(cluster.now());
        self.by_group.clear();
        for (topic, listing) in &self.by_topic {
            for group in &listing.groups {
                self.by_group.entry(group.clone()).or_default().insert(topic.clone());
            }
        }
        self.table = Some(table);
        self.has_majority = has_majority;
        self.next_survey_at = Duration::ZERO;
    }

    /// Returns the topics to list again: those that may have changed, unless they were listed after
    /// `recent`.
    pub(super) fn outdated(&self, recent: Duration, now: Duration) -> BTreeMap<String, Reading> {
        let is_recent = |it: &Listing| it.reading().is_some_and(|reading| reading.at > recent);
        let outdated = self.by_topic.iter().filter(|(_, it)| !is_recent(it) && !it.is_current());
        outdated
            .map(|(name, it)| (name.clone(), Reading { at: now, log_end: it.log_end() }))
            .collect()
    }

    pub(super) fn reading(&self, topic: &str, now: Duration) -> Reading {
        Reading { at: now, log_end: self.by_topic.get(topic).and_then(Listing::log_end) }
    }

    /// Without `groups`, the storage is unavailable. Nobody can commit then, so the last listing
    /// stays, and the groups of other topics are still served.
    pub(super) fn set(
        &mut self,
        topic: &str,
        groups: Option<BTreeSet<GroupName>>,
        reading: Reading,
    ) {
        let Some(listing) = self.by_topic.get_mut(topic) else { return };
        let log_end = reading.log_end.filter(|_| groups.is_some());
        listing.reading = Some(Reading { log_end, ..reading });
        if let Some(groups) = groups {
            for gone in listing.groups.difference(&groups) {
                let topics = self.by_group.get_mut(gone).expect("the two maps agree");
                topics.remove(topic);
                if topics.is_empty() {
                    self.by_group.remove(gone);
                }
            }
            for new in groups.difference(&listing.groups) {
                self.by_group.entry(new.clone()).or_default().insert(topic.to_owned());
            }
            listing.groups = groups;
            listing.listed_at = reading.at;
        }
    }

    /// Notes that this broker has stored offsets of a group or, if `removes`, deleted some.
    pub(super) fn note_change(
        &mut self,
        topic: &str,
        group: &GroupName,
        removes: bool,
        now: Duration,
    ) {
        let Some(listing) = self.by_topic.get_mut(topic) else { return };
        self.cache.note_store(topic, now);
        if removes || !listing.is_known() || !listing.groups.contains(group) {
            listing.changed_at = now;
            self.next_survey_at = Duration::ZERO;
        }
    }

    pub(super) fn is_survey_due(&self, cluster: &Cluster) -> bool {
        cluster.now() >= self.next_survey_at || !self.has_table(&cluster.table())
    }

    /// Finds the topics whose listings may lack a group.
    pub(super) fn survey(&mut self, cluster: &Cluster) {
        let began = cluster.now();
        let mut doubtful = Vec::new();
        self.unsure.clear();
        for (name, listing) in &self.by_topic {
            let has_failed = listing.reading.is_some_and(|it| it.at > listing.listed_at);
            if !listing.is_known() {
                self.unsure.push(name.clone());
            } else if !listing.is_current() && !has_failed {
                doubtful.push(name);
            }
        }
        if doubtful.len() <= DOUBTFUL_MAX {
            self.unsure.extend(doubtful.into_iter().cloned());
        }
        self.next_survey_at = began + (cluster.now() - began) * SURVEY_PAUSE_FACTOR;
    }

    /// Returns the topics in which a group may have offsets.
    pub(super) fn topics_of(&self, group: &GroupName) -> BTreeSet<String> {
        self.by_group.get(group).into_iter().flatten().chain(&self.unsure).cloned().collect()
    }

    /// Returns the groups of all topics, or `None` if those of a topic were never listed.
    pub(super) fn groups(&self) -> Option<BTreeSet<GroupName>> {
        let is_complete = self.by_topic.values().all(|listing| listing.listed_at > Duration::ZERO);
        is_complete.then(|| self.by_group.keys().cloned().collect())
    }
}
