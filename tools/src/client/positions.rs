//! The positions of `consume --group`: where each partition starts, and what has been written out.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::try_join_all;
use palisade_cli::Start;
use palisade_sidecar::client::{ClientError, DataClient, GroupClient, GroupMember};
use tokio::sync::Mutex;

/// One consumer's hold on the partitions of a group. Without a group it stores nothing.
#[derive(Clone, Debug)]
pub(super) struct Positions {
    client: DataClient,
    stream: String,
    group: Option<String>,
    /// The member that holds each partition. Partitions that were joined together share one.
    members: Arc<Mutex<Members>>,
}

#[derive(Debug, Default)]
struct Members {
    all: Vec<GroupMember>,
    by_partition: BTreeMap<u32, usize>,
}

impl Positions {
    pub(super) fn new(client: &DataClient, stream: &str, group: Option<String>) -> Positions {
        Positions {
            client: client.clone(),
            stream: stream.to_owned(),
            group,
            members: Arc::default(),
        }
    }

    /// Takes over partitions, and returns where each starts. `from` applies to a partition without
    /// a position.
    pub(super) async fn join(
        &self,
        partitions: &[u32],
        from: Start,
    ) -> Result<Vec<Start>, ClientError> {
        let Some(group) = self.group.as_ref().filter(|_| !partitions.is_empty()) else {
            return Ok(vec![from; partitions.len()]);
        };
        let mut member =
            GroupClient::new(self.client.clone(), &self.stream).join(group, partitions).await?;
        // `end` and times move, so the next run must not resolve them again.
        if !matches!(from, Start::Oldest | Start::Offset(_)) {
            let new = partitions.iter().copied().filter(|it| member.position(*it).is_none());
            let resolve = |partition| async move {
                from.offset_in(&self.client, &self.stream, partition)
                    .await
                    .map(|at| (partition, at))
            };
            let resolving: Vec<_> = new.map(resolve).collect();
            let first = try_join_all(resolving).await?;
            member.commit(&first).await?;
        }
        let starts =
            partitions.iter().map(|it| member.position(*it).map_or(from, Start::Offset)).collect();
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

    /// Stores that every record of a partition below `end` has been written out.
    pub(super) async fn commit(&self, partition: u32, end: u64) -> Result<(), ClientError> {
        let members = &mut *self.members.lock().await;
        match members.by_partition.get(&partition) {
            Some(index) => members.all[*index].commit(&[(partition, end)]).await,
            None => Ok(()),
        }
    }
}
