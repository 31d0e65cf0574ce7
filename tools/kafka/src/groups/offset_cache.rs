//! The offsets that lag monitors have read. A read from a topic's storage passes through several
//! threads, which costs three times as much as the rest of the request. No I/O.

use std::collections::HashMap;
use std::time::Duration;

use super::GroupName;
use super::directory::Reading;
use super::positions::Offsets;

/// The cache is emptied when it has taken this much.
const BYTES_MAX: usize = 16 << 20;
const ENTRY_BYTES: usize = 512;
const OFFSET_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct OffsetCache {
    by_topic: HashMap<String, Topic>,
    bytes: usize,
    cleared_at: Duration,
}

#[derive(Debug, Default)]
struct Topic {
    groups: HashMap<GroupName, (Offsets, Reading)>,
    /// When this broker last stored offsets. Its own replica may show that a moment later.
    stored_at: Duration,
}

impl OffsetCache {
    /// Returns the offsets if the storage has not changed between their load and `now`.
    pub(super) fn get(&self, topic: &str, group: &GroupName, now: Reading) -> Option<Offsets> {
        let topic = self.by_topic.get(topic)?;
        let (offsets, loaded) = topic.groups.get(group)?;
        let is_current = loaded.at > topic.stored_at && loaded.has_same_log_end(now);
        is_current.then(|| offsets.clone())
    }

    /// `before` was taken before the load began.
    pub(super) fn insert(
        &mut self,
        topic: &str,
        group: &GroupName,
        offsets: Offsets,
        before: Reading,
        now: Duration,
    ) {
        let bytes: usize = offsets.values().map(|it| OFFSET_BYTES + it.metadata.len()).sum();
        self.bytes += ENTRY_BYTES + bytes;
        if self.bytes > BYTES_MAX {
            self.clear(now);
        } else if before.at > self.cleared_at {
            let topic = self.by_topic.entry(topic.to_owned()).or_default();
            topic.groups.insert(group.clone(), (offsets, before));
        }
    }

    pub(super) fn note_store(&mut self, topic: &str, now: Duration) {
        self.by_topic.entry(topic.to_owned()).or_default().stored_at = now;
    }

    pub(super) fn clear(&mut self, now: Duration) {
        *self = OffsetCache { cleared_at: now, ..OffsetCache::default() };
    }
}
