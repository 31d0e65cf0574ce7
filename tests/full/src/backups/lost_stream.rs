//! A stream that is deleted by mistake, and restored during faults beside a reader. Its only copy is
//! in the backups meanwhile, which go on and are pruned.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use palisade_backup::{Archive, BackupError, RestoreOptions};
use palisade_sidecar::admin::{AdminAnswer, ChangeRequest, CreateStreamRequest};
use palisade_sidecar::client::AppendOptions;
use palisade_sidecar::types::Policy;
use palisade_testkit::{Check, Cluster};
use palisade_workload::batch_of;
use palisade_workload::log_workload::read_all;
use palisade_workload::target::{ADMIN_DEADLINE, RECOVERY_WAIT, until};
use tokio::time::sleep;

use super::{delete, deletion_of, interruptibly, pause, site};
use crate::node;

const STREAM: &str = "lost";
const RECORDS: usize = 3;

pub(super) struct LostStream {
    deletion: ChangeRequest,
    is_deleted: Cell<bool>,
}

impl LostStream {
    pub(super) async fn create(cluster: &Cluster) -> anyhow::Result<LostStream> {
        let request = CreateStreamRequest {
            name: STREAM.to_owned(),
            replicas: 3,
            policy: Some(Policy::SelfElect),
            ..Default::default()
        };
        let answer = cluster.admin().create_stream(&request, RECOVERY_WAIT).await?;
        ensure!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
        let batch = batch_of((0..RECORDS).map(|it| it.to_string()));
        node::new_client(cluster).append(STREAM, 0, batch, AppendOptions::default()).await?;
        Ok(LostStream { deletion: deletion_of(STREAM), is_deleted: Cell::new(false) })
    }

    /// Works until it is dropped.
    pub(super) async fn run(&self, cluster: &Cluster, archive: &Archive) {
        pause().await;
        if delete(cluster, &self.deletion).await.is_err() {
            return;
        }
        self.is_deleted.set(true);
        let restoring = async {
            loop {
                pause().await;
                interruptibly(cluster, "a restore", archive.restore(&site(cluster), &options()))
                    .await;
            }
        };
        tokio::join!(restoring, keep_reading(cluster));
    }

    pub(super) async fn check(&self, cluster: &Cluster, archive: &Archive) -> anyhow::Result<()> {
        if !self.is_deleted.get() {
            delete(cluster, &self.deletion).await?;
        }
        until(async || {
            // The read alone proves nothing: nodes that have missed the deletion may still serve
            // the original.
            let restored = match archive.restore(&site(cluster), &options()).await {
                Err(BackupError::Refused(why)) if why.contains("exists") => None,
                restored => Some(restored?),
            };
            let log = read_all(&node::new_client(cluster), STREAM, 0, ADMIN_DEADLINE).await;
            let log = log.with_context(|| format!("{STREAM} cannot be read after {restored:?}"))?;
            ensure!(log.len() == RECORDS, "{STREAM} has {} of {RECORDS} records", log.len());
            Ok(())
        })
        .await
    }
}

/// A read may fail, but must not find only a part of the stream.
async fn keep_reading(cluster: &Cluster) {
    loop {
        if let Ok(log) = read_all(&node::new_client(cluster), STREAM, 0, Duration::ZERO).await {
            if log.len() == RECORDS {
                pause().await;
                continue;
            }
            let text =
                format!("a client has read {} of the {RECORDS} records of {STREAM}", log.len());
            return cluster.fail(Check::Safety, text);
        }
        sleep(Duration::from_millis(fastrand::u64(..200))).await;
    }
}

fn options() -> RestoreOptions {
    let mut options = RestoreOptions::default();
    options.streams.push(STREAM.to_owned());
    options
}
