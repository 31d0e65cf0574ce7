//! The cluster that a workload runs on: real processes, or simulated ones.

#![expect(clippy::missing_errors_doc, reason = "every error fails the run")]

use std::time::Duration;

use anyhow::{Context as _, bail};
use palisade_sidecar::admin::{AdminClient, CanStop};
use palisade_sidecar::client::DataClient;
use tokio::time::{Instant, sleep};

/// How long the cluster may take to form, or to recover from a fault.
pub const RECOVERY_WAIT: Duration = Duration::from_secs(120);

pub const ADMIN_DEADLINE: Duration = Duration::from_secs(2);

const POLL_MIN: Duration = Duration::from_millis(50);

pub trait Target {
    fn admin(&self) -> &AdminClient;
    fn new_client(&self) -> DataClient;
    /// A client with all rights.
    fn new_operator_client(&self) -> DataClient {
        self.new_client()
    }
    /// The voters and nodes that the cluster must be able to lose once it has recovered.
    fn names(&self) -> Vec<String>;
    /// Fails if a process has ended by itself, and nothing else would notice that.
    fn check_running(&mut self) -> anyhow::Result<()> {
        Ok(())
    }
}

/// Fails unless the cluster could lose any one process.
pub(crate) async fn check_redundant(cluster: &dyn Target) -> anyhow::Result<()> {
    for name in cluster.names() {
        if let CanStop::No(refusal) = cluster.admin().can_stop(&name, ADMIN_DEADLINE).await? {
            bail!("the cluster could not lose {name}: {refusal:?}");
        }
    }
    Ok(())
}

/// Polls `attempt` until it succeeds. After [`RECOVERY_WAIT`], returns its last error.
pub async fn until<T>(mut attempt: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        match attempt().await {
            Err(_) if started.elapsed() < RECOVERY_WAIT => {
                sleep(POLL_MIN.max(started.elapsed() / 10)).await
            }
            ended => return ended.with_context(|| format!("gave up after {RECOVERY_WAIT:?}")),
        }
    }
}
