//! What the simulation adds to the transfers of `palisade torture`: trims, Kafka's clients, and
//! the checks of each replica and of the restored streams.

mod episodes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use palisade_engine::Offset;
use palisade_engine::io::as_other_thread;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::DataClient;
use palisade_testkit::{Check, Cluster, Member};
use palisade_workload::pace::Pace;
use palisade_workload::target::{ADMIN_DEADLINE, until};
use palisade_workload::transfers::history::{Place, Records, Violation};
use palisade_workload::transfers::{
    INPUT, OUTPUT, PLACES, TRIMMED, TransferWorkload, read_position, read_whole,
};
use tokio::time::sleep;
use uuid::Uuid;

pub(crate) use self::episodes::{Episode, transfer_through};
use crate::{kafka, node};

pub(crate) struct Transfers<'a> {
    cluster: &'a Cluster,
    workload: Arc<TransferWorkload>,
    has_trims: bool,
    processors: Option<kafka::Processors>,
    loads: kafka::Loads,
}

impl Transfers<'_> {
    pub(crate) fn new(cluster: &Cluster, workload: Arc<TransferWorkload>) -> Transfers<'_> {
        let has_trims = fastrand::bool();
        let processors = fastrand::bool().then(kafka::Processors::new);
        Transfers { cluster, workload, has_trims, processors, loads: kafka::Loads::new() }
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&self, pace: &Pace) {
        let processing = async {
            if let Some(processors) = &self.processors {
                processors.run(self.cluster, &self.workload, pace).await;
            }
        };
        let trimming = async {
            if !self.has_trims {
                return;
            }
            let client = node::new_client(self.cluster);
            loop {
                sleep(Duration::from_millis(fastrand::u64(..3_000))).await;
                // Errors are expected during a fault, and only the owner trims.
                drop(self.trim(&client).await);
            }
        };
        tokio::join!(processing, trimming, self.loads.run(self.cluster, pace));
    }

    /// Trims close to the end, which is often within an open transaction.
    async fn trim(&self, client: &DataClient) -> anyhow::Result<()> {
        let Place { stream, partition } = TRIMMED;
        let id = Uuid::from_u128(client.owners(stream).await?.stream);
        let end = client.watermarks(stream, partition).await?.committed;
        let before = end.saturating_sub(fastrand::u64(..8));
        self.workload.history().allow_trim(TRIMMED, before);
        for node in node::all(self.cluster) {
            let admin = AdminClient::new(vec![format!("http://{}", node.admin_address())]);
            if admin.trim(id, partition, before, ADMIN_DEADLINE).await.is_ok() {
                self.cluster.note(format!("{node} has trimmed {TRIMMED} to {before}"));
                break;
            }
        }
        Ok(())
    }

    pub(crate) async fn wait_for_recovery(&self) -> anyhow::Result<()> {
        let processed = || self.processors.as_ref().map(kafka::Processors::commits);
        let processed_before = processed();
        let loaded_before = self.loads.commits();
        until(async || {
            let is_processing = processed_before.is_none() || processed() > processed_before;
            ensure!(is_processing, "Kafka's processors are stuck");
            ensure!(self.loads.commits() > loaded_before, "Kafka's loads are stuck");
            Ok(())
        })
        .await
    }

    /// The clients must have ended, and their own check must have read the logs.
    pub(crate) async fn check(&self) {
        let checking = async {
            if let Some(processors) = &self.processors {
                report(self.cluster, "through Kafka", processors.check(&self.workload).await?);
            }
            report(self.cluster, "in Kafka's loads", self.loads.check().await?);
            for place in PLACES {
                self.check_replicas(place).await?;
            }
            anyhow::Ok(())
        };
        if let Err(error) = checking.await {
            self.cluster.fail(Check::Safety, format!("the transfers: {error:#}"));
        }
    }

    /// Clients would see a follower's records only if it became the owner.
    async fn check_replicas(&self, place: Place) -> anyhow::Result<()> {
        let client = node::new_client(self.cluster);
        let marks = until(async || Ok(client.watermarks(place.stream, place.partition).await?));
        let end = Offset(marks.await?.committed);
        for node in node::all(self.cluster) {
            // Otherwise the engine would read in this process, and check its lease on this clock.
            let mut reading = pin!(until(async || read_replica(node, place, end).await));
            let read = poll_fn(|context| as_other_thread(|| reading.as_mut().poll(context))).await;
            if let Some(records) = read.with_context(|| format!("{place} on {node}"))? {
                let violations = self.workload.history().check_copy(place, &records, usize::MAX);
                report(self.cluster, &format!("on {node}"), violations);
            }
        }
        Ok(())
    }
}

/// Returns `None` unless the node has the log up to `end`, because it need not be a member.
async fn read_replica(node: Member, place: Place, end: Offset) -> anyhow::Result<Option<Records>> {
    let replica = node::replica_of(node, &place.to_string());
    let has_log = |marks: palisade_engine::Watermarks| marks.committed >= end;
    let Some(replica) = replica.filter(|it| has_log(it.watermarks())) else { return Ok(None) };
    let stable = replica.stable_offset();
    ensure!(stable >= end, "a transaction stays open at offset {stable}");
    let mut reader = replica.reader(replica.watermarks().log_start);
    let mut records = Records::new();
    while let Some(batch) = reader.next().await.transpose()? {
        for (offset, record) in batch.full_records()? {
            records.insert(offset.0, String::from_utf8_lossy(record.value()).trim_end().to_owned());
        }
    }
    Ok(Some(records))
}

/// Checks the restored streams. Each has the `promised` transactions, and comes from the backup that
/// `sources` names.
pub(crate) async fn check_restored(
    cluster: &Cluster,
    workload: &TransferWorkload,
    promised: &BTreeMap<String, usize>,
    sources: &BTreeMap<String, String>,
) -> anyhow::Result<()> {
    // Only the streams of one backup are one cut.
    let mut cuts = BTreeMap::<_, Vec<_>>::new();
    for place in PLACES {
        let records = until(async || read_whole(&node::new_client(cluster), place).await).await?;
        let mut violations = workload.history().check_copy(place, &records, promised[place.stream]);
        if place == OUTPUT && sources[INPUT.stream] == sources[OUTPUT.stream] {
            let position = until(async || read_position(&node::new_client(cluster)).await).await?;
            let history = workload.history();
            violations.extend(history.check_processed([INPUT, OUTPUT], position, &records));
        }
        report(cluster, "after a restore", violations);
        cuts.entry(&sources[place.stream]).or_default().push((place, records));
    }
    for logs in cuts.values() {
        report(cluster, "after a restore", workload.history().check_cut(logs));
    }
    Ok(())
}

fn report(cluster: &Cluster, view: &str, violations: Vec<Violation>) {
    for (fault, text) in violations {
        cluster
            .fail(Check::Safety, format!("{view}, the transfers have the fault {fault:?}: {text}"));
    }
}
