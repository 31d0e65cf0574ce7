//! Three voters in one process, each with its own directory and loopback sockets.

#![allow(unreachable_pub, reason = "part of tests only")]

pub mod cluster;
pub mod losing_proxy;

use std::path::PathBuf;
use std::time::Duration;

use palisade_cluster::Members;
use palisade_engine::id::StorageId;
use palisade_sidecar::types::{Policy, StreamKind};
use palisade_sidecar::{Timings, VoterConfig};
use palisade_sidecar_metadata::state::{Command, CreateStream, RegisterNode, StreamSettings};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_voter::member::MetadataRole;
use tokio::time::{Instant, sleep, timeout};

/// The time limit for any condition, generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// The deadline for a response without a majority.
pub const TWO_SECONDS: Duration = Duration::from_secs(2);

/// Returns timeouts that are short, but safe on a machine shared with other tests.
pub fn timings() -> Timings {
    Timings {
        heartbeat: Duration::from_millis(60),
        election_min: Duration::from_millis(250),
        election_max: Duration::from_millis(350),
        lease: Duration::from_millis(1500),
        ..Timings::fast()
    }
}

/// A group of voters by index, each running or stopped.
pub struct Voters {
    pub directory: tempfile::TempDir,
    pub configs: Vec<VoterConfig>,
    pub running: Vec<Option<MetadataRole>>,
}

impl Voters {
    /// Reserves addresses and directories; starts nothing.
    pub fn new(count: usize) -> Voters {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let members = Members::on_loopback(directory.path(), count, 0).unwrap();
        let configs = members.iter().map(|member| member.voter_config(timings())).collect();
        Voters { directory, configs, running: (0..count).map(|_| None).collect() }
    }

    /// Starts all voters and waits until the cluster is formed.
    pub async fn formed(count: usize) -> Voters {
        Voters::formed_with(count, timings()).await
    }

    /// Like `formed`, with other timeouts.
    pub async fn formed_with(count: usize, timings: Timings) -> Voters {
        let mut voters = Voters::new(count);
        voters.configs.iter_mut().for_each(|config| config.timings = timings);
        for position in 0..count {
            voters.start(position).await;
        }
        voters.leader().await;
        until("the cluster has its identity everywhere", || {
            voters.live().all(|voter| voter.view().cluster.is_some())
        })
        .await;
        voters
    }

    pub async fn start(&mut self, position: usize) {
        self.running[position] =
            Some(MetadataRole::start(self.configs[position].clone()).await.unwrap());
    }

    pub async fn stop(&mut self, position: usize) {
        self.running[position].take().unwrap().stop().await;
    }

    pub fn voter(&self, position: usize) -> &MetadataRole {
        self.running[position].as_ref().unwrap()
    }

    pub fn live(&self) -> impl Iterator<Item = &MetadataRole> {
        self.running.iter().flatten()
    }

    /// Returns the leader's index, once all running voters agree on the leader and see a majority.
    pub async fn leader(&self) -> usize {
        let started = Instant::now();
        loop {
            let leaders: Vec<_> = self.live().map(|voter| voter.quorum_status().majority).collect();
            if leaders.iter().all(|m| m.held && m.leader == leaders[0].leader) {
                let name = leaders[0].leader.clone().unwrap();
                let position = self.configs.iter().position(|config| config.name == name).unwrap();
                if self.running[position].is_some() {
                    return position;
                }
            }
            assert!(started.elapsed() < TIMEOUT, "no leader: {leaders:#?}");
            sleep(Duration::from_millis(10)).await;
        }
    }

    pub fn path(&self, position: usize) -> PathBuf {
        self.configs[position].data_directory.clone()
    }
}

/// Waits for a condition.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let met = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(timeout(TIMEOUT, met).await.is_ok(), "not within {TIMEOUT:?}: {what}");
}

/// Proposes a command that must commit, as part of a test's setup.
pub async fn admit(voter: &MetadataRole, command: Command) -> u64 {
    match voter.propose(command, TIMEOUT).await {
        Answer::Admitted { index, .. } => index,
        other => panic!("not admitted: {other:?}"),
    }
}

pub fn register(name: &str, incarnation: u64) -> Command {
    Command::RegisterNode(RegisterNode {
        name: name.into(),
        rack: String::new(),
        incarnation,
        storage: StorageId(name.len() as u128),
        data_address: "127.0.0.1:1".into(),
        admin_address: "127.0.0.1:2".into(),
        known_as: None,
    })
}

pub fn create(name: &str, partitions: u32) -> Command {
    Command::CreateStream(CreateStream {
        name: name.into(),
        kind: StreamKind::Log,
        partitions,
        replicas: 1,
        ack_quorum: 1,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    })
}
