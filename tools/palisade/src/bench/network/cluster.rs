//! The cluster of a network benchmark, and the benchmark's stream in it.

use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_cli::bench::{ClusterArgs, CommonArgs};
use palisade_cluster::InProcess;
use palisade_sidecar::NodeConfig;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig, RecordBatch};
use palisade_sidecar::security::{Credentials, Security};
use tokio::runtime::Runtime;

use crate::bench::scratch::{Scratch, settings_of};
use crate::outcome::Refusal;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The appends in flight while the partitions are filled.
const FILL_IN_FLIGHT: usize = 32;

/// A cluster with a stream that only this benchmark uses. Dropping it deletes the stream from a
/// cluster that it did not start.
pub(super) struct Cluster {
    pub(super) stream: String,
    pub(super) partitions: u32,
    addresses: Vec<String>,
    admin: AdminClient,
    credentials: Credentials,
    local: Option<InProcess>,
    is_remote: bool,
    runtime: Runtime,
}

impl Cluster {
    /// Uses the cluster at `--admin`, or starts one in this process. The stream retains about
    /// `keep_bytes`, or everything.
    pub(super) fn open(
        args: &ClusterArgs,
        common: &CommonArgs,
        scratch: &Scratch,
        keep_bytes: Option<u64>,
    ) -> anyhow::Result<Cluster> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let local = args
            .admin
            .is_empty()
            .then(|| runtime.block_on(start_local(args, common, scratch)))
            .transpose()?;
        let urls = local.as_ref().map(InProcess::admin_urls);
        let credentials =
            if local.is_some() { Credentials::default() } else { args.credentials.load()? };
        let urls = urls.unwrap_or_else(|| args.admin.clone());
        let admin = AdminClient::with_credentials(urls, credentials.clone());
        let nodes = runtime
            .block_on(admin.nodes(Duration::from_secs(5)))
            .context("asking for the nodes")?;
        let addresses =
            nodes.into_iter().filter(|node| !node.gone).map(|node| node.data_address).collect();
        let request = CreateStreamRequest {
            name: format!("bench-{:08x}", fastrand::u32(..)),
            partitions: u32::try_from(args.partitions)?,
            replicas: args.replicas,
            segment_bytes: keep_bytes
                .map_or(0, |keep| settings_of(args.partitions, keep).segment_bytes),
            retention_bytes: Some(keep_bytes.map_or(0, |keep| (keep / args.partitions).max(1))),
            ..CreateStreamRequest::default()
        };
        match runtime.block_on(admin.create_stream(&request, TIMEOUT))? {
            AdminAnswer::Admitted { .. } => {}
            AdminAnswer::Refused { message, .. } => bail!(Refusal(message)),
            _ => bail!("it is unknown whether the stream {} was created", request.name),
        }
        Ok(Cluster {
            stream: request.name,
            partitions: request.partitions,
            addresses,
            admin,
            credentials,
            local,
            is_remote: !args.admin.is_empty(),
            runtime,
        })
    }

    /// Returns a client with its own connections, which allows `depth` requests in flight.
    pub(super) fn client(&self, depth: usize) -> DataClient {
        let config = DataClientConfig::new(self.addresses.clone());
        let config = DataClientConfig { in_flight_max: depth, deadline: TIMEOUT, ..config };
        DataClient::with_credentials(config, self.credentials.clone())
    }

    /// Appends `batch` to each partition `count` times.
    pub(super) fn fill(&self, batch: &RecordBatch, count: u64) -> anyhow::Result<()> {
        let client = self.client(FILL_IN_FLIGHT);
        let partitions = (0..count).flat_map(|_| 0..self.partitions);
        let append = |partition| {
            client.append(&self.stream, partition, batch.clone(), AppendOptions::default())
        };
        let appends = stream::iter(partitions).map(append).buffer_unordered(FILL_IN_FLIGHT);
        self.runtime.block_on(appends.try_for_each(async |_| Ok(()))).context("filling the stream")
    }

    /// Stops a local cluster, and returns the disk space of its nodes.
    pub(super) fn close(mut self, scratch: &Scratch) -> anyhow::Result<Option<u64>> {
        let Some(local) = self.local.take() else { return Ok(None) };
        self.runtime.block_on(local.stop())?;
        scratch.used_bytes("nodes").map(Some)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let deleted =
            || self.runtime.block_on(self.admin.delete_stream(&self.stream, None, TIMEOUT));
        if self.is_remote && !matches!(deleted(), Ok(AdminAnswer::Admitted { .. })) {
            eprintln!(
                "palisade: the stream {} was not deleted; use `palisade stream delete`",
                self.stream
            );
        }
    }
}

/// Starts one voter, and one node for each replica.
async fn start_local(
    args: &ClusterArgs,
    common: &CommonArgs,
    scratch: &Scratch,
) -> anyhow::Result<InProcess> {
    let arena_bytes = usize::try_from(common.arena).context("--arena")?;
    let configure = |config: &mut NodeConfig| {
        config.data_directory = scratch.join("nodes").join(&config.name);
        config.shards = common.shards.into();
        config.io = common.io.into();
        config.arena_bytes = arena_bytes;
    };
    let directory = scratch.join("voter");
    InProcess::start(&directory, args.replicas.into(), configure, |_| Security::default()).await
}
