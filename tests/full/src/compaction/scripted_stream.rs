//! The compacted stream as a script drives it, and the records that each replica must then have.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, ChangeRequest, ConfigureRequest, PartitionEntry,
};
use palisade_sidecar::client::{BatchingOptions, BatchingProducer, ProducerClient, Record};
use palisade_testkit::{Check, Cluster, Member};
use palisade_workload::target::{ADMIN_DEADLINE, until};
use tokio::time::sleep;

use super::replica::Replica;
use super::{STREAM, Version, creation, with_passes};
use crate::node;

/// Time for three rounds of the owner: its own pass, those of the followers, and the purge.
pub(super) const ROUNDS: Duration = Duration::from_secs(35);

pub(super) struct ScriptedStream<'a> {
    cluster: &'a Cluster,
    latest: BTreeMap<u8, Version>,
}

impl ScriptedStream<'_> {
    /// Creates the stream without passes. Also returns its nodes, the owner first.
    pub(super) async fn create(
        cluster: &Cluster,
    ) -> anyhow::Result<(ScriptedStream<'_>, [Member; 3])> {
        let stream = ScriptedStream { cluster, latest: BTreeMap::new() };
        stream.configure(with_passes(creation(), false)).await?;
        let owner = stream.partition().await?.owner;
        let mut nodes = [1, 2, 3].map(Member::Node);
        nodes.sort_by_key(|node| Some(node.to_string()) != owner);
        Ok((stream, nodes))
    }

    /// Writes a record, and gives the followers time to commit it.
    pub(super) async fn write(&mut self, record: Record<'_>) -> anyhow::Result<()> {
        let producer = ProducerClient::new(node::new_client(self.cluster), STREAM, 0);
        let mut producer = BatchingProducer::new(producer, BatchingOptions::default())?;
        let offset = producer.send(&record).await?.offset().await?;
        self.latest
            .insert(record.key().context("no key")?[0], (offset, record.value().first().copied()));
        sleep(Duration::from_millis(300)).await;
        Ok(producer.close().await?)
    }

    pub(super) async fn set_passes(&self, has_passes: bool) -> anyhow::Result<()> {
        let change = AdminChange::AlterStream {
            name: STREAM.to_owned(),
            expected_version: None,
            policy: None,
            segment_bytes: None,
            retention_bytes: None,
            retention_ms: None,
        };
        self.configure(with_passes(change, has_passes)).await
    }

    /// Lets the replicas that are up clean their logs and purge what they may.
    pub(super) async fn compact(&self) -> anyhow::Result<()> {
        self.set_passes(true).await?;
        sleep(ROUNDS).await;
        self.set_passes(false).await
    }

    /// Continues from `winner` alone, whose records are the expected ones from then on.
    pub(super) async fn accept_loss(&mut self, winner: Member) -> anyhow::Result<()> {
        until(async || {
            let PartitionEntry { name: partition, epoch: expected_epoch, .. } =
                self.partition().await?;
            self.change(AdminChange::AcceptLoss {
                partition,
                replica: winner.to_string(),
                expected_epoch,
            })
            .await
        })
        .await?;
        self.write(Record::new(b"1").with_key(b"!")).await?;
        self.latest = Replica::read(winner, 0).await?.latest;
        Ok(())
    }

    pub(super) async fn set_replicas(&self, nodes: &[Member]) -> anyhow::Result<()> {
        let replicas = nodes.iter().map(Member::to_string).collect();
        let change = AdminChange::ChangeReplicas {
            partition: format!("{STREAM}/0"),
            replicas,
            expected_epoch: None,
        };
        until(async || self.change(change.clone()).await).await?;
        until(async || {
            ensure!(self.partition().await?.replicas.len() == nodes.len(), "the set is unchanged");
            Ok(())
        })
        .await
    }

    /// Checks that a replica has the last record of each key, except for the tombstones below its
    /// `purged` mark. Returns that mark.
    pub(super) async fn check(&self, node: Member) -> anyhow::Result<u64> {
        let end = self.latest.values().map(|it| it.0 + 1).max().context("nothing was written")?;
        let Replica { latest: found, purged } =
            until(async || Replica::read(node, end).await).await?;
        let mut expected = self.latest.clone();
        expected.retain(|key, it| it.1.is_some() || it.0 >= purged || found.contains_key(key));
        if found != expected {
            self.cluster.fail(Check::Safety, format!("{node} has {found:?}, not {expected:?}"));
        }
        Ok(purged)
    }

    async fn partition(&self) -> anyhow::Result<PartitionEntry> {
        self.cluster
            .admin()
            .partitions(Some(STREAM), ADMIN_DEADLINE)
            .await?
            .pop()
            .context("the stream is gone")
    }

    async fn change(&self, change: AdminChange) -> anyhow::Result<()> {
        self.settle(self.cluster.admin().change(&ChangeRequest::new(change), ADMIN_DEADLINE).await?)
            .await
    }

    async fn configure(&self, request: ConfigureRequest) -> anyhow::Result<()> {
        self.settle(self.cluster.admin().configure(&request, ADMIN_DEADLINE).await?).await
    }

    /// Gives the nodes time to learn of an admitted change.
    async fn settle(&self, answer: AdminAnswer) -> anyhow::Result<()> {
        self.cluster.note(format!("{answer:?}"));
        ensure!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
        sleep(Duration::from_secs(2)).await;
        Ok(())
    }
}
