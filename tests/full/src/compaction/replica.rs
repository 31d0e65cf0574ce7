//! What one replica of the compacted stream holds. Clients would see that only if it were the owner.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use palisade_engine::Offset;
use palisade_testkit::Member;

use super::{STREAM, Version};
use crate::node;

#[derive(Debug)]
pub(super) struct Replica {
    /// The last committed record of each key.
    pub(super) latest: BTreeMap<u8, Version>,
    pub(super) purged: u64,
}

impl Replica {
    /// Fails unless the replica is readable, and has caught up with `end` and with its horizon.
    pub(super) async fn read(node: Member, end: u64) -> anyhow::Result<Replica> {
        let partition = node::replica(node, STREAM).with_context(|| format!("{node} is down"))?;
        let before = partition.compaction().await?;
        let committed = partition.watermarks().committed;
        ensure!(committed >= before.horizon.max(Offset(end)), "{node} ends at {committed}");
        let mut reader = partition.reader(Offset::ZERO);
        let mut latest = BTreeMap::new();
        while let Some(batch) = reader.next().await.transpose()? {
            for (offset, record) in batch.full_records()? {
                let key =
                    record.key().and_then(|key| key.first()).context("a record has no key")?;
                latest.insert(*key, (offset.0, record.value().first().copied()));
            }
        }
        let after = partition.compaction().await?;
        let is_whole = reader.next_offset() >= committed && after.horizon <= committed;
        ensure!(is_whole && after.purged == before.purged, "{node} has changed during the read");
        Ok(Replica { latest, purged: after.purged.0 })
    }
}
