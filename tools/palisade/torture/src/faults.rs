//! The faults, and the seeded choice among them. Each fault is over when its injection returns.

use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use palisade_cluster::Filter;
use serde::Serialize;
use tokio::time::sleep;

use super::cluster::{Cluster, NODES, ON_VOLUME, VOTERS, copy};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    KillNode,
    KillLeader,
    KillAll,
    StopNode,
    PauseNode,
    PauseLeader,
    RestoreNode,
    LoseMajority,
    /// A node loses both other replicas and is killed. They restart without it.
    StrandNode,
    FailWrites,
    CutNode,
    CutLeader,
    BlockNodePort,
    BlockLeaderPort,
    DropLargeFrames,
    HangDisk,
    FillDisk,
}

const PROCESS_FAULTS: [Fault; 10] = [
    Fault::KillNode,
    Fault::KillLeader,
    Fault::KillAll,
    Fault::StopNode,
    Fault::PauseNode,
    Fault::PauseLeader,
    Fault::RestoreNode,
    Fault::LoseMajority,
    Fault::StrandNode,
    Fault::FailWrites,
];
const NETWORK_FAULTS: [Fault; 5] = [
    Fault::CutNode,
    Fault::CutLeader,
    Fault::BlockNodePort,
    Fault::BlockLeaderPort,
    Fault::DropLargeFrames,
];
const DISK_FAULTS: [Fault; 2] = [Fault::HangDisk, Fault::FillDisk];

/// How long a fault lasts: from well within a lease to beyond it.
const LASTS_MS: Range<u64> = 100..3_500;
/// Long enough for the other nodes to take over.
const TAKEOVER: Duration = Duration::from_secs(3);
/// Long enough for a planned move.
const HANDOVER: Duration = Duration::from_secs(1);
/// Long enough for the probes to detect a partial fault, and for the cluster to act.
const PARTIAL_LASTS: Duration = Duration::from_secs(6);

pub(super) struct Injector<'a> {
    cluster: &'a mut Cluster,
    random: fastrand::Rng,
    /// The faults that are left in this round. Each round has every fault once.
    round: Vec<Fault>,
    /// Only one node is ever restored. Two could lose a record that only they had acknowledged.
    restored: usize,
}

impl<'a> Injector<'a> {
    pub(super) fn new(cluster: &'a mut Cluster, seed: u64) -> Injector<'a> {
        let mut random = fastrand::Rng::with_seed(seed);
        Injector {
            cluster,
            // A mount point cannot be replaced.
            restored: random.usize(NODES[0]..ON_VOLUME),
            random,
            round: Vec::new(),
        }
    }

    pub(super) fn cluster(&mut self) -> &mut Cluster {
        self.cluster
    }

    pub(super) fn choose(&mut self) -> Fault {
        loop {
            if let Some(fault) = self.round.pop() {
                return fault;
            }
            self.round = PROCESS_FAULTS.into();
            self.round.extend(NETWORK_FAULTS.iter().filter(|_| self.cluster.can_cut()));
            self.round.extend(DISK_FAULTS.iter().filter(|_| self.cluster.volume.is_ok()));
            self.random.shuffle(&mut self.round);
        }
    }

    /// Returns a description of what was done.
    pub(super) async fn inject(&mut self, fault: Fault) -> anyhow::Result<String> {
        let mut nodes = NODES;
        let mut voters = VOTERS;
        self.random.shuffle(&mut nodes);
        self.random.shuffle(&mut voters);
        let lasts = Duration::from_millis(self.random.u64(LASTS_MS));
        let target = self.target_of(fault, nodes[0], voters[0]).await;
        let role = if VOTERS.contains(&target) { "the leader " } else { "" };
        let name = format!("{role}{}", self.cluster.members[target].name);
        let time = format!("for {:.1} s", lasts.as_secs_f64());
        Ok(match fault {
            Fault::KillNode | Fault::KillLeader => {
                self.kill(&[target], lasts).await?;
                self.restart(&[target], Duration::ZERO).await?;
                format!("kill {name} {time}")
            }
            Fault::KillAll => {
                let all = [nodes, voters].concat();
                self.kill(&all, Duration::ZERO).await?;
                self.restart(&all, Duration::ZERO).await?;
                "kill all processes".to_owned()
            }
            Fault::StopNode => {
                self.cluster.members[target].process.stop().await?;
                self.restart(&[target], Duration::ZERO).await?;
                format!("restart {name} gracefully")
            }
            Fault::PauseNode | Fault::PauseLeader => {
                self.cluster.members[target].process.set_paused(true)?;
                sleep(lasts).await;
                self.cluster.members[target].process.set_paused(false)?;
                format!("pause {name} {time}")
            }
            Fault::FailWrites => {
                self.cluster.members[target].process.set_writes_failing(true)?;
                sleep(lasts).await;
                self.cluster.members[target].process.set_writes_failing(false)?;
                format!("fail the writes of {name} {time}")
            }
            Fault::CutNode | Fault::CutLeader => {
                self.filter(Filter::Members, target, lasts).await?;
                format!("cut off {name} {time}")
            }
            Fault::BlockNodePort | Fault::BlockLeaderPort => {
                self.filter(Filter::Inbound, target, PARTIAL_LASTS).await?;
                format!("block the port of {name}")
            }
            Fault::DropLargeFrames => {
                self.filter(Filter::LargeFrames, target, PARTIAL_LASTS).await?;
                format!("drop the large frames to {name}")
            }
            Fault::RestoreNode => {
                self.restore(target).await?;
                format!("restore {name} from a backup")
            }
            Fault::LoseMajority => {
                self.kill(&voters[1..], lasts).await?;
                self.kill(&[target], TAKEOVER).await?;
                self.restart(&[voters[1], voters[2], target], Duration::ZERO).await?;
                format!("kill two voters, and then {name}")
            }
            Fault::StrandNode => self.strand().await?,
            Fault::HangDisk | Fault::FillDisk => self.impair_disk(fault).await?,
        })
    }

    /// `node` and `voter` were drawn at random.
    async fn target_of(&self, fault: Fault, node: usize, voter: usize) -> usize {
        match fault {
            Fault::KillLeader | Fault::PauseLeader | Fault::CutLeader | Fault::BlockLeaderPort => {
                self.cluster.leader().await.unwrap_or(voter)
            }
            Fault::RestoreNode => self.restored,
            _ => node,
        }
    }

    async fn impair_disk(&self, fault: Fault) -> anyhow::Result<String> {
        let volume = self.cluster.volume.as_ref().expect("only then are these faults chosen");
        self.cluster.move_partitions_to(ON_VOLUME).await?;
        sleep(HANDOVER).await;
        let (verb, _frozen, _filler) = match fault {
            Fault::HangDisk => ("hang", Some(volume.freeze()?), None),
            _ => ("fill", None, Some(volume.fill()?)),
        };
        sleep(PARTIAL_LASTS).await;
        Ok(format!("{verb} the disk of {}", self.cluster.members[ON_VOLUME].name))
    }

    /// Strands the node that owns the most partitions.
    async fn strand(&mut self) -> anyhow::Result<String> {
        let mut nodes = NODES;
        let owned = self.cluster.partitions_owned().await?;
        nodes.sort_by_key(|node| owned.get(&self.cluster.members[*node].name));
        let [one, other, stranded] = nodes;
        self.kill(&[one, other], Duration::from_millis(300)).await?;
        self.kill(&[stranded], Duration::ZERO).await?;
        self.restart(&[one, other], TAKEOVER).await?;
        self.restart(&[stranded], Duration::ZERO).await?;
        Ok(format!(
            "kill {} after the other nodes, and restart it last",
            self.cluster.members[stranded].name
        ))
    }

    /// Backs a node up, lets it run on, and then puts the backup in its place.
    async fn restore(&mut self, node: usize) -> anyhow::Result<()> {
        let directory = self.cluster.members[node].directory.clone();
        let backup = directory.with_extension("backup");
        self.cluster.members[node].process.stop().await?;
        let from = directory.clone();
        let to = backup.clone();
        let copied = tokio::task::spawn_blocking(move || copy(&from, &to)).await?;
        copied.with_context(|| format!("copying {}", directory.display()))?;
        self.restart(&[node], TAKEOVER).await?;
        self.kill(&[node], Duration::ZERO).await?;
        let replaced =
            std::fs::remove_dir_all(&directory).and_then(|()| std::fs::rename(&backup, &directory));
        replaced.with_context(|| format!("replacing {}", directory.display()))?;
        self.restart(&[node], TAKEOVER).await
    }

    async fn filter(&self, filter: Filter, target: usize, lasts: Duration) -> anyhow::Result<()> {
        self.cluster.cut_off(Some((filter, target)))?;
        sleep(lasts).await;
        self.cluster.cut_off(None)
    }

    async fn kill(&mut self, indexes: &[usize], then_wait: Duration) -> anyhow::Result<()> {
        for index in indexes {
            let process = &mut self.cluster.members[*index].process;
            process.check_running().and_then(|()| process.kill())?;
        }
        sleep(then_wait).await;
        Ok(())
    }

    async fn restart(&mut self, indexes: &[usize], then_wait: Duration) -> anyhow::Result<()> {
        indexes.iter().try_for_each(|index| self.cluster.restart(*index))?;
        sleep(then_wait).await;
        Ok(())
    }
}
