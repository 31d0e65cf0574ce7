//! Deletes the offsets of the abandoned groups that this broker coordinates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::positions::Committer;
use super::positions::Offsets;
use super::usage::{Retention, Usage};
use super::{Group, GroupName, Groups};
use crate::cluster::topic;
use crate::lists::each;
use crate::wire::ErrorCode;

const PAUSE_MIN: Duration = Duration::from_millis(100);

pub(super) async fn run(groups: Arc<Groups>, retention: Retention) {
    loop {
        sleep(retention.precision().max(PAUSE_MIN)).await;
        for partition in groups.coordinators.partitions() {
            // If the coordinator has moved, its successor does this.
            for (name, usage) in groups.coordinators.due(partition).await.unwrap_or_default() {
                if let Err(code) = advance(&groups, &name, usage).await {
                    tracing::info!(group = name.id(), ?code, "cannot expire a group's offsets yet");
                }
            }
        }
    }
}

async fn advance(groups: &Groups, name: &GroupName, usage: Usage) -> Result<(), ErrorCode> {
    let offsets = groups.positions.load(name, each(&usage.topics, String::clone)).await?;
    let mut next = None;
    if usage.checksums.is_some() {
        expire(groups, name, &usage, offsets).await?;
    } else {
        let checksums = offsets.into_iter().map(|(topic, it)| (topic, checksum(&it))).collect();
        next.insert(usage.clone()).checksums = Some(checksums);
    }
    let update = move |group: &mut Group, _| {
        if group.is_unused_since(&usage) {
            group.set_usage(next);
        }
        Ok(())
    };
    groups.coordinators.call(name, update).await
}

async fn expire(
    groups: &Groups,
    name: &GroupName,
    usage: &Usage,
    offsets: BTreeMap<String, Offsets>,
) -> Result<(), ErrorCode> {
    let seen = usage.clone();
    let check = move |group: &mut Group, _| Ok(group.is_unused_since(&seen));
    // The order protects every commit that arrives after this check.
    let (true, order) = groups.coordinators.call_in_order(name, check).await? else {
        return Ok(());
    };
    for (topic_name, expected) in usage.checksums.iter().flatten() {
        if let Some(offsets) = offsets.get(topic_name).filter(|it| checksum(it) == *expected)
            && let Some(topic) = topic(&groups.cluster.table(), topic_name)
        {
            let deletions = each(offsets.keys(), |index| (*index, None));
            groups.positions.store(name, topic, deletions, order, Committer::Operator).await?;
            tracing::info!(group = name.id(), topic.name, "the offsets of a group have expired");
        }
    }
    Ok(())
}

/// The offset 0 is left out, because every group gets it in an added partition.
fn checksum(offsets: &Offsets) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    for (index, stored) in offsets.iter().filter(|(_, stored)| stored.offset > 0) {
        hasher.update(&index.to_le_bytes());
        hasher.update(&stored.offset.to_le_bytes());
    }
    hasher.finalize()
}
