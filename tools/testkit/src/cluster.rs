//! Three voters and three nodes with default timings, each on a simulated machine.

use std::cell::Cell;
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;

use anyhow::bail;
use futures_util::FutureExt as _;
use palisade_engine_io::simulated::SimulatedMachine;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_sidecar::{NodeAgent, NodeConfig, Timings, Voter, VoterConfig};
use palisade_workload::target::Target;

use crate::process::Process;
use crate::world::World;

/// Indexes into [`NAMES`] and [`Cluster::members`].
pub(crate) const VOTERS: Range<usize> = 0..3;
pub(crate) const NODES: Range<usize> = 3..6;
pub(crate) const NAMES: [&str; 6] = ["v1", "v2", "v3", "n1", "n2", "n3"];

const PORT: u16 = 7400;
const ADMIN_PORT: u16 = 7401;
const DIRECTORY: &str = "/simulated/data";
const ARENA_BYTES: usize = 16 << 20;

pub(crate) struct Member {
    pub(crate) machine: SimulatedMachine,
    pub(crate) process: Option<Process>,
    /// Why a process has ended by itself.
    ended: Rc<Cell<Option<String>>>,
}

impl Member {
    fn address(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.machine.host(), port)
    }
}

pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
    admin: AdminClient,
}

impl Cluster {
    pub(crate) fn start(world: &World) -> Cluster {
        let member =
            |number| Member { machine: world.machine(number), process: None, ended: Rc::default() };
        let members: Vec<_> = (1..).take(NAMES.len()).map(member).collect();
        let urls = members[VOTERS].iter().map(|it| format!("http://{}", it.address(ADMIN_PORT)));
        let mut cluster = Cluster { admin: AdminClient::new(urls.collect()), members };
        cluster.start_missing();
        cluster
    }

    /// Starts a process on each machine that has none.
    pub(crate) fn start_missing(&mut self) {
        for (index, name) in NAMES.into_iter().enumerate() {
            if self.members[index].process.is_some() {
                continue;
            }
            let main = match VOTERS.contains(&index) {
                true => run_voter(self.voter_config(index)).boxed_local(),
                false => run_node(self.node_config(index)).boxed_local(),
            };
            let Member { machine, process, ended } = &mut self.members[index];
            let ended = ended.clone();
            *process =
                Some(Process::start(machine, name, main.map(move |why| ended.set(Some(why)))));
        }
    }

    fn addresses(&self, members: Range<usize>) -> Vec<String> {
        self.members[members].iter().map(|member| member.address(PORT).to_string()).collect()
    }

    fn voter_config(&self, index: usize) -> VoterConfig {
        VoterConfig {
            name: NAMES[index].to_owned(),
            data_directory: DIRECTORY.into(),
            listen: self.members[index].address(PORT),
            admin_listen: self.members[index].address(ADMIN_PORT),
            peers: self.names().into_iter().zip(self.addresses(VOTERS)).collect(),
            failure_domain: NAMES[index].to_owned(),
            timings: Timings::default(),
        }
    }

    /// Each start chooses a shard count.
    fn node_config(&self, index: usize) -> NodeConfig {
        NodeConfig {
            listen: self.members[index].address(PORT),
            admin_listen: self.members[index].address(ADMIN_PORT),
            shards: fastrand::usize(1..=2),
            arena_bytes: ARENA_BYTES,
            ..NodeConfig::new(NAMES[index], DIRECTORY.into(), self.addresses(VOTERS))
        }
    }
}

impl Target for Cluster {
    fn admin(&self) -> &AdminClient {
        &self.admin
    }

    fn new_client(&self) -> DataClient {
        DataClient::new(DataClientConfig::new(self.addresses(NODES)))
    }

    fn names(&self) -> Vec<String> {
        NAMES.map(str::to_owned).into()
    }

    fn check_running(&mut self) -> anyhow::Result<()> {
        for (member, name) in self.members.iter().zip(NAMES) {
            if let Some(why) = member.ended.take() {
                bail!("{name} has ended: {why}");
            }
        }
        Ok(())
    }
}

async fn run_voter(config: VoterConfig) -> String {
    match Voter::start(config).await {
        Ok(voter) => voter.failed().await,
        Err(error) => error.to_string(),
    }
}

async fn run_node(config: NodeConfig) -> String {
    match NodeAgent::start(config).await {
        Ok(node) => node.failed().await.to_string(),
        Err(error) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use palisade_engine_io::simulated::PowerLoss;

    use super::*;

    /// The voters record a node's storage id before its engine opens and syncs anything.
    #[test]
    fn identity_of_a_new_node_survives_a_power_cut() {
        let files = World::run(1, |world| {
            let mut cluster = Cluster::start(world);
            cluster.members[VOTERS].iter_mut().for_each(|voter| voter.process = None);
            world.runtime.run_for(Duration::from_secs(1));
            let Member { machine, process, .. } = &mut cluster.members[NODES.start];
            let before = machine.storage().files(DIRECTORY.as_ref());
            process.take().unwrap().lose_power(PowerLoss::LoseUnsynced);
            (before, machine.storage().files(DIRECTORY.as_ref()))
        });

        let (before, after) = files.unwrap();
        assert!(!before.is_empty());
        assert_eq!(before, after);
    }
}
