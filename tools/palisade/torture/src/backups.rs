//! Takes backups during the faults, and checks that the last one restores what it must.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use palisade_backup::{Archive, RestoreOptions, Site};
use palisade_sidecar::client::DataClient;
use palisade_workload::clients::{Clients, QUEUE};
use palisade_workload::log_workload::read_all;
use palisade_workload::target::{RECOVERY_WAIT, Target as _, until};

use super::cluster::Cluster;

const ADMIN_DEADLINE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Backups {
    archive: Archive,
    site: Site,
    client: DataClient,
    pub(super) finished: usize,
    /// The last backup's id, and the ends that each stream had acknowledged before it.
    last: Option<(String, Ends)>,
}

type Ends = Vec<(String, Vec<u64>)>;

impl Backups {
    pub(super) fn new(cluster: &Cluster, directory: &Path) -> Backups {
        let client = cluster.new_operator_client();
        let site = Site::cluster(cluster.admin.clone(), client.clone(), ADMIN_DEADLINE);
        Backups {
            archive: Archive::in_directory(directory.join("backups")),
            site,
            client,
            finished: 0,
            last: None,
        }
    }

    pub(super) async fn take_repeatedly(&mut self, clients: &Clients) -> Infallible {
        loop {
            // A fault may outlast its deadlines.
            if let Err(error) = self.take(clients).await {
                eprintln!("a backup has stopped: {error:#}");
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn take(&mut self, clients: &Clients) -> anyhow::Result<()> {
        let ends = clients.logs().iter().map(|log| {
            (log.stream.clone(), log.histories().iter().map(|it| it.acknowledged_end()).collect())
        });
        let ends = ends.collect();
        self.last = Some((self.archive.create(&self.site, &[]).await?.id, ends));
        self.finished += 1;
        Ok(())
    }

    /// The original logs are the reference, because the other checks cover them.
    pub(super) async fn check(&mut self, clients: &Clients) -> anyhow::Result<()> {
        // A short run may have ended during the first backup.
        if self.last.is_none() {
            until(async || self.take(clients).await).await?;
        }
        let (id, ends) = self.last.clone().context("no backup has finished")?;
        for (stream, ends) in ends.into_iter().chain([(QUEUE.to_owned(), Vec::new())]) {
            let mut options = RestoreOptions::default();
            let copy = format!("restored-{stream}");
            (options.backup, options.rename, options.streams) =
                (Some(id.clone()), Some(copy.clone()), vec![stream.clone()]);
            until(async || Ok(self.archive.restore(&self.site, &options).await?)).await?;
            for (index, end) in (0..).zip(ends) {
                let original = read_all(&self.client, &stream, index, RECOVERY_WAIT).await?;
                let restored = read_all(&self.client, &copy, index, RECOVERY_WAIT).await?;
                let expected =
                    original.iter().take(original.range(..end).count().max(restored.len()));
                ensure!(
                    expected
                        .map(|(at, it)| (at, &it.1))
                        .eq(restored.iter().map(|(at, it)| (at, &it.1))),
                    "backup {id} does not restore {stream}/{index} up to offset {end}"
                );
            }
        }
        Ok(())
    }
}
