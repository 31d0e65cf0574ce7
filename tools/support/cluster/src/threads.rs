//! Runs members on threads of this process.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use palisade_sidecar::security::Security;
use palisade_sidecar::{NodeAgent, NodeConfig, Timings, Voter, VoterConfig};
use tokio::runtime::{Builder, Runtime};

use crate::Members;

/// The time limit for a node to get its first lease.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a crash waits for blocking calls, which hold the voter's files.
const CRASH_TIMEOUT: Duration = Duration::from_secs(5);

/// One voter on the caller's runtime, and its nodes.
#[derive(Debug)]
pub struct InProcess {
    pub voter: Voter,
    pub nodes: Vec<NodeAgent>,
}

impl InProcess {
    /// Starts the members under `directory`, and waits until every node has a lease.
    pub async fn start(
        directory: &Path,
        nodes: usize,
        configure: impl Fn(&mut NodeConfig),
        security_of: impl Fn(&str) -> Security,
    ) -> anyhow::Result<InProcess> {
        let members = Members::on_loopback(directory, 1, nodes)?;
        let mut config = members[0].voter_config(Timings::default());
        // These clusters hold only disposable data.
        config.allows_unflushed_syncs = true;
        config.security = security_of(&members[0].name);
        let voter = Voter::start(config).await;
        let mut cluster =
            InProcess { voter: voter.context("starting a voter")?, nodes: Vec::new() };
        for member in members.nodes() {
            let mut config = member.node_config();
            // Several nodes would all choose the same cores.
            config.pin_shards = nodes == 1;
            configure(&mut config);
            config.allows_unflushed_syncs = true;
            config.security = security_of(&member.name);
            let starting = || format!("starting {}", member.name);
            let node = NodeAgent::start(config).await.with_context(starting)?;
            node.ready(READY_TIMEOUT).await.with_context(starting)?;
            cluster.nodes.push(node);
        }
        Ok(cluster)
    }

    pub fn admin_urls(&self) -> Vec<String> {
        vec![format!("http://{}", self.voter.admin_address())]
    }

    /// Stops the nodes gracefully, and then the voter.
    pub async fn stop(self) -> anyhow::Result<()> {
        for node in &self.nodes {
            node.stop().await?;
        }
        self.voter.stop().await;
        Ok(())
    }
}

/// A voter on its own runtime, so that it can crash like a process. Every method blocks.
#[derive(Debug)]
pub struct VoterThreads {
    pub runtime: Runtime,
    pub voter: Voter,
}

impl VoterThreads {
    pub fn start(config: VoterConfig) -> anyhow::Result<VoterThreads> {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let voter = runtime.block_on(Voter::start(config))?;
        Ok(VoterThreads { runtime, voter })
    }

    /// Ends the voter at an arbitrary point. There is no leadership transfer, and its connections
    /// break.
    pub fn crash(self) {
        self.runtime.shutdown_timeout(CRASH_TIMEOUT);
    }

    pub fn stop(self) {
        self.runtime.block_on(self.voter.stop());
    }
}
