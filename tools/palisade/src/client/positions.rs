//! The positions of `consume --group`: where each partition starts, and what has been written out.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_cli::{ConsumeArgs, Start};
use palisade_sidecar::client::{ClientError, DataClient, GroupClient, GroupMember};
use tokio::sync::Mutex;

/// The most partitions whose offsets are looked up at once.
pub(super) const LOOKUPS_AT_ONCE: usize = 256;
/// The most partitions of one member. The node stores a join or a commit in one batch, which has
/// room for this many positions even if the group's name is long.
const MEMBER_PARTITIONS_MAX: usize = 2048;
/// The node looks up the logs of one member while it syncs the positions of another.
const JOINS_AT_ONCE: usize = 2;

/// One consumer's hold on the partitions of a group. Without a group it stores nothing.
#[derive(Clone, Debug)]
pub(super) struct Positions {
    client: DataClient,
    stream: String,
    group: Option<String>,
    /// Whether the consumer may end before it has looked at every partition.
    may_stop_early: bool,
    /// The member that holds each partition. Partitions that were joined together share one.
    members: Arc<Mutex<Members>>,
}

#[derive(Debug, Default)]
struct Members {
    all: Vec<GroupMember>,
    by_partition: BTreeMap<u32, usize>,
}

impl Positions {
    pub(super) fn new(client: &DataClient, args: &ConsumeArgs) -> Positions {
        Positions {
            client: client.clone(),
            stream: args.stream.clone(),
            group: args.group.clone(),
            may_stop_early: args.max.is_some(),
            members: Arc::default(),
        }
    }

    /// Takes over partitions, and returns each with its start. `from` applies to a partition without
    /// a position.
    pub(super) async fn join(
        &self,
        partitions: &[u32],
        from: Start,
    ) -> Result<Vec<(u32, Start)>, ClientError> {
        let Some(group) = &self.group else {
            return Ok(partitions.iter().map(|partition| (*partition, from)).collect());
        };
        let chunks = partitions.chunks(MEMBER_PARTITIONS_MAX);
        let joins: Vec<_> = chunks.map(|some| self.add_member(group, some, from)).collect();
        stream::iter(joins).buffered(JOINS_AT_ONCE).try_concat().await
    }

    async fn add_member(
        &self,
        group: &str,
        partitions: &[u32],
        from: Start,
    ) -> Result<Vec<(u32, Start)>, ClientError> {
        let mut member =
            GroupClient::new(self.client.clone(), &self.stream).join(group, partitions).await?;
        // `end` and times move, so the next run must not resolve them again. The oldest offset moves
        // too, but a scan stores that one at less cost, if it gets to the partition.
        let is_oldest = from == Start::Oldest;
        if !matches!(from, Start::Offset(_)) && (!is_oldest || self.may_stop_early) {
            let mut new = partitions.to_vec();
            new.retain(|partition| member.position(*partition).is_none());
            let resolve = |partition| async move {
                match from.offset_in(&self.client, &self.stream, partition).await {
                    Ok(offset) => Ok(Some((partition, offset))),
                    // The scan reports the error, unless the other partitions have enough records.
                    Err(_) if is_oldest => Ok(None),
                    Err(error) => Err(error),
                }
            };
            let resolving = stream::iter(new).map(resolve).buffer_unordered(LOOKUPS_AT_ONCE);
            let first: Vec<_> = resolving.try_collect().await?;
            let first = Vec::from_iter(first.into_iter().flatten());
            if !first.is_empty() {
                member.commit(&first).await?;
            }
        }
        let start = |partition| (partition, member.position(partition).map_or(from, Start::Offset));
        let starts = partitions.iter().copied().map(start).collect();
        let members = &mut *self.members.lock().await;
        members.by_partition.extend(partitions.iter().map(|it| (*it, members.all.len())));
        members.all.push(member);
        Ok(starts)
    }

    pub(super) fn has_group(&self) -> bool {
        self.group.is_some()
    }

    /// Returns the group's position in a partition that this consumer has joined.
    pub(super) async fn stored(&self, partition: u32) -> Option<u64> {
        let members = self.members.lock().await;
        members.all[*members.by_partition.get(&partition)?].position(partition)
    }

    /// Stores for each partition that every record below its end has been written out. After an
    /// error, the positions of some partitions may be stored.
    pub(super) async fn commit(&self, ends: BTreeMap<u32, u64>) -> Result<(), ClientError> {
        let members = &mut *self.members.lock().await;
        let mut by_member = BTreeMap::<usize, Vec<_>>::new();
        for (partition, end) in ends {
            let member = members.by_partition[&partition];
            by_member.entry(member).or_default().push((partition, end));
        }
        let commits = members.all.iter_mut().enumerate().filter_map(|(index, member)| {
            let ends = by_member.remove(&index)?;
            Some(async move { member.commit(&ends).await })
        });
        join_all(commits).await.into_iter().collect()
    }
}
