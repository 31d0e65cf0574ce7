//! What the finished backups must contain, and the check of the streams that are restored from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use palisade_backup::{Archive, RestoreOptions};
use palisade_sidecar::client::{QueueClient, Settlement};
use palisade_testkit::{Check, Cluster};
use palisade_workload::clients::{Clients, DEAD_LETTERS, QUEUE};
use palisade_workload::log_workload::{LogWorkload, read_all};
use palisade_workload::queue_workload::QueueWorkload;
use palisade_workload::target::{RECOVERY_WAIT, until};
use palisade_workload::transfers::{self, TransferWorkload};

use super::{delete, deletion_of, restore};
use crate::node;
use crate::transfers::check_restored;

/// What had been acknowledged at one moment.
#[derive(Debug, Default)]
pub(super) struct Promise {
    /// The records of each partition of each log.
    records: BTreeMap<String, Vec<usize>>,
    jobs: BTreeSet<u64>,
    /// For each stream of the transfers, the transactions that had taken effect.
    transactions: BTreeMap<String, usize>,
}

#[derive(Debug, Default)]
pub(super) struct Promises {
    logs: Vec<Arc<LogWorkload>>,
    queue: Option<Arc<QueueWorkload>>,
    transfers: Option<Arc<TransferWorkload>>,
    /// For each stream, from before the last backup that is known to have it.
    kept: Promise,
}

impl Promises {
    pub(super) fn new(clients: &Clients) -> Promises {
        Promises {
            logs: clients.logs().into(),
            queue: clients.queue().cloned(),
            transfers: clients.transfers().cloned(),
            kept: Promise::default(),
        }
    }

    /// Returns the names for a backup of only some streams.
    pub(super) fn choose(&self) -> Vec<String> {
        Vec::from_iter(fastrand::choice(&self.logs).map(|log| log.stream.clone()))
    }

    pub(super) fn now(&self) -> Promise {
        let records = self.logs.iter().map(|log| (log.stream.clone(), log.acknowledged()));
        let jobs = self.queue.as_ref().map(|queue| queue.history().unacknowledged().collect());
        let transactions = self.transfers.iter().flat_map(|workload| {
            transfers::STREAMS.map(|stream| (stream.to_owned(), workload.history().effective()))
        });
        Promise {
            records: records.collect(),
            jobs: jobs.unwrap_or_default(),
            transactions: transactions.collect(),
        }
    }

    /// Notes a backup of `streams` that began after `promise`.
    pub(super) fn keep(&mut self, promise: Promise, streams: &[String]) {
        self.kept.records.extend(promise.records.into_iter().filter(|it| streams.contains(&it.0)));
        let transactions = promise.transactions.into_iter();
        self.kept.transactions.extend(transactions.filter(|it| streams.contains(&it.0)));
        if streams.iter().any(|it| it == QUEUE) {
            self.kept.jobs = promise.jobs;
        }
    }

    pub(super) async fn check(&self, cluster: &Cluster, archive: &Archive) -> anyhow::Result<()> {
        let mut options = RestoreOptions::default();
        // Each stream's promise is that of its newest backup.
        options.mix_backups = true;
        options.streams.extend(self.logs.iter().map(|log| log.stream.clone()));
        options
            .streams
            .extend(self.queue.iter().flat_map(|_| [QUEUE, DEAD_LETTERS].map(String::from)));
        options.streams.extend(self.kept.transactions.keys().cloned());
        for name in &options.streams {
            delete(cluster, &deletion_of(name)).await?;
        }
        let sources = restore(cluster, archive, &options).await?;
        for log in &self.logs {
            for (index, acknowledged) in (0..).zip(&self.kept.records[&log.stream]) {
                let read = async || {
                    Ok(read_all(&node::new_client(cluster), &log.stream, index, RECOVERY_WAIT)
                        .await?)
                };
                let copy = until(read).await?;
                for (_, text) in log.histories()[index as usize].check_copy(*acknowledged, copy) {
                    cluster.fail(
                        Check::Safety,
                        format!("the restored {}/{index}: {text}", log.stream),
                    );
                }
            }
        }
        if let Some(transfers) = &self.transfers {
            check_restored(cluster, transfers, &self.kept.transactions, &sources).await?;
        }
        // Only the streams of one backup are one cut.
        if let Some(queue) = self.queue.as_ref().filter(|_| sources[QUEUE] == sources[DEAD_LETTERS])
        {
            let mut found = BTreeSet::new();
            until(async || collect_jobs(cluster, [QUEUE, DEAD_LETTERS], &mut found).await).await?;
            let mut lost = Vec::from_iter(queue.history().unacknowledged());
            lost.retain(|job| self.kept.jobs.contains(job) && !found.contains(job));
            ensure!(lost.is_empty(), "the jobs {lost:?} are neither in the queue nor dead letters");
        }
        Ok(())
    }
}

/// Drains the queue, and reads its dead letters.
pub(super) async fn collect_jobs(
    cluster: &Cluster,
    [queue, letters]: [&str; 2],
    found: &mut BTreeSet<u64>,
) -> anyhow::Result<()> {
    let client = &node::new_client(cluster);
    let mut queue = QueueClient::new(client.clone(), queue);
    loop {
        let counts = queue.status().await?.counts;
        if counts.ready + counts.in_flight + counts.delayed == 0 {
            break;
        }
        let jobs = queue.receive(1_000, Duration::from_secs(1)).await?;
        for job in &jobs {
            found.insert(String::from_utf8_lossy(&job.value).parse()?);
        }
        queue
            .settle(&Vec::from_iter(jobs.iter().map(|it| it.receipt)), Settlement::Acknowledge)
            .await?;
    }
    for (_, letter) in read_all(client, letters, 0, RECOVERY_WAIT).await?.into_values() {
        found.insert(letter.parse()?);
    }
    Ok(())
}
