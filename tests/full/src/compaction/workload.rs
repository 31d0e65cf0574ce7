//! A compacted stream whose few keys are overwritten and deleted, with a pass in every round.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use palisade_sidecar::admin::AdminAnswer;
use palisade_sidecar::client::{
    BatchingOptions, BatchingProducer, ClientError, DataClient, ProducerClient, Record,
};
use palisade_testkit::{Check, Cluster};
use palisade_workload::pace::Pace;
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::time::{Instant, sleep};

use super::replica::Replica;
use super::{STREAM, Version, creation, with_passes};
use crate::node;

const KEYS: u8 = 12;
/// A replica pauses for a minute after a failed pass.
const CLEAN_WITHIN: Duration = Duration::from_secs(90);

pub(crate) struct Compacted<'a> {
    cluster: &'a Cluster,
    client: DataClient,
    /// The last acknowledged record of each key.
    latest: BTreeMap<u8, Version>,
    /// The keys with a tombstone whose outcome is unknown. It may arrive at any time.
    doubtful: BTreeSet<u8>,
}

impl Compacted<'_> {
    pub(crate) fn new(cluster: &Cluster) -> Compacted<'_> {
        let (latest, doubtful) = Default::default();
        Compacted { cluster, client: node::new_client(cluster), latest, doubtful }
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&mut self, pace: &Pace) {
        let request = with_passes(creation(), true);
        while !matches!(
            self.cluster.admin().configure(&request, ADMIN_DEADLINE).await,
            Ok(AdminAnswer::Admitted { .. })
        ) {
            pace.wait().await;
        }
        loop {
            // Errors are expected during a fault. The last check finds what they have broken.
            drop(self.write().await);
            pace.wait().await;
        }
    }

    async fn write(&mut self) -> Result<(), ClientError> {
        let producer = ProducerClient::new(self.client.clone(), STREAM, 0);
        let mut producer = BatchingProducer::new(producer, BatchingOptions::default())?;
        let mut sent = Vec::new();
        let doubtful = self.doubtful.clone();
        for _ in 0..fastrand::u8(1..=3) {
            // The higher keys are rare, so that some stay deleted.
            let key = [fastrand::u8(..=fastrand::u8(..KEYS))];
            let value = fastrand::bool().then(|| fastrand::u8(..));
            let record = match value {
                Some(_) => Record::new(value.as_slice()).with_key(&key),
                None => Record::tombstone(&key),
            };
            self.doubtful.extend(value.is_none().then_some(key[0]));
            sent.push((key[0], value, producer.send(&record).await?));
        }
        for (key, value, delivery) in sent {
            self.latest.insert(key, (delivery.offset().await?, value));
        }
        self.doubtful = doubtful;
        producer.close().await
    }

    /// Waits until each key has at most one record, and compares that with the acknowledged one.
    pub(crate) async fn check(&self) {
        let deadline = Instant::now() + CLEAN_WITHIN;
        let found = loop {
            match self.read_clean().await {
                Ok(found) => break found,
                Err(_) if Instant::now() < deadline => sleep(Duration::from_secs(1)).await,
                Err(error) => {
                    return self.cluster.fail(Check::Liveness, format!("{STREAM}: {error:#}"));
                }
            }
        };
        self.compare("the owner", &found);
        let Some(last) = self.latest.values().map(|it| it.0).max() else { return };
        for node in node::all(self.cluster) {
            match Replica::read(node, last + 1).await {
                Ok(replica) => self.compare(&node.to_string(), &replica.latest),
                // It need not be a member.
                Err(error) => self.cluster.note(format!("{STREAM} is not checked: {error}")),
            }
        }
    }

    fn compare(&self, replica: &str, found: &BTreeMap<u8, Version>) {
        for (key, latest) in &self.latest {
            let found = found.get(key);
            let may_be_gone = latest.1.is_none() || self.doubtful.contains(key);
            if !found.map_or(may_be_gone, |found| found == latest || found.0 > latest.0) {
                self.cluster.fail(
                    Check::Safety,
                    format!("{STREAM}: key {key} is {found:?} on {replica}, not {latest:?}"),
                );
            }
        }
    }

    async fn read_clean(&self) -> anyhow::Result<BTreeMap<u8, Version>> {
        if self.latest.is_empty() {
            return Ok(BTreeMap::new());
        }
        // Tombstones have no delay, so a pass between two segments could show a log that never was.
        let found = self.read_all().await?;
        ensure!(found == self.read_all().await?, "its records are still changing");
        Ok(found)
    }

    async fn read_all(&self) -> anyhow::Result<BTreeMap<u8, Version>> {
        let mut found = BTreeMap::new();
        let end = self.client.watermarks(STREAM, 0).await?.committed;
        let mut next = 0;
        while next < end {
            let read = self.client.read(STREAM, 0, next, 1 << 20, Duration::ZERO).await?;
            ensure!(read.next_offset > next, "the read at {next} has found nothing");
            for (offset, record) in read.batches.iter().flat_map(|batch| batch.full_records()) {
                let key = record.key().and_then(|key| key.first()).copied().unwrap_or(KEYS);
                ensure!(
                    found.insert(key, (offset, record.value().first().copied())).is_none(),
                    "key {key} has several records"
                );
            }
            next = read.next_offset;
        }
        Ok(found)
    }
}
