//! A queue whose jobs die one by one during a slow backup. The clients' own jobs rarely wait so long.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use palisade_backup::{Archive, RestoreOptions};
use palisade_object_store::{Faults, SimulatedStore};
use palisade_sidecar::admin::{AdminAnswer, CreateQueueRequest, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, QueueClient, Settlement};
use palisade_sidecar::types::QueueConfig;
use palisade_testkit::{Check, Cluster};
use palisade_workload::batch_of;
use palisade_workload::target::{RECOVERY_WAIT, until};
use tokio::time::sleep;

use super::promise::collect_jobs;
use super::{delete, deletion_of, site};
use crate::node;

/// Other streams come between these two, by their names.
const LETTERS: &str = "a-letters";
const QUEUE: &str = "z-queue";
const JOBS: u64 = 30;
const DELAY_MAX: Duration = Duration::from_millis(100);

/// The cluster must be healthy.
pub(crate) async fn back_up_dying_jobs(cluster: &Cluster) -> anyhow::Result<()> {
    let stream = |name: &str| CreateStreamRequest {
        name: name.to_owned(),
        // A seed that checks only safety can end with a node that is still drained.
        replicas: 2,
        ..Default::default()
    };
    let mut config = QueueConfig::default();
    config.dead_letter = Some(LETTERS.to_owned());
    let admin = cluster.admin();
    for answer in [
        admin.create_stream(&stream(LETTERS), RECOVERY_WAIT).await?,
        admin.create_queue(&CreateQueueRequest::new(stream(QUEUE), config), RECOVERY_WAIT).await?,
    ] {
        ensure!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
    }
    let client = node::new_client(cluster);
    let batch = batch_of((0..JOBS).map(|it| it.to_string()));
    client.append(QUEUE, 0, batch, AppendOptions::default()).await?;
    let store = Arc::new(SimulatedStore::new(fastrand::u64(..)));
    let mut faults = Faults::default();
    faults.delay_max = DELAY_MAX;
    store.set_faults(faults);
    let archive = Archive::in_store(store);
    let mut queue = QueueClient::new(client, QUEUE);
    let dying = async {
        for _ in 0..JOBS {
            sleep(DELAY_MAX / 3).await;
            let jobs = queue.receive(1, Duration::from_secs(1)).await?;
            queue
                .settle(&Vec::from_iter(jobs.iter().map(|it| it.receipt)), Settlement::Reject)
                .await?;
        }
        anyhow::Ok(())
    };
    let saving = until(async || Ok(archive.create(&site(cluster), &[]).await?));
    // A job that a failover keeps from dying must be restored all the same.
    let (_died, saved) = tokio::join!(dying, saving);
    saved?;

    let mut options = RestoreOptions::default();
    options.streams = vec![LETTERS.to_owned(), QUEUE.to_owned()];
    for name in &options.streams {
        delete(cluster, &deletion_of(name)).await?;
    }
    super::restore(cluster, &archive, &options).await?;
    let mut found = BTreeSet::new();
    until(async || collect_jobs(cluster, [QUEUE, LETTERS], &mut found).await).await?;
    let lost = Vec::from_iter((0..JOBS).filter(|job| !found.contains(job)));
    if !lost.is_empty() {
        cluster.fail(
            Check::Safety,
            format!("the jobs {lost:?} died during a backup, which lacks them"),
        );
    }
    Ok(())
}
