//! The course of one seed: which clients run, when faults come, and when the checks are made.

use std::cell::Cell;
use std::time::Duration;

use anyhow::ensure;
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use palisade_engine::Epoch;
use palisade_sidecar::admin::{AdminClient, CreateStreamRequest};
use palisade_sidecar::client::DataClient;
use palisade_testkit::{Check, Cluster, Fault, Member};
use palisade_workload::clients::{Clients, Plan};
use palisade_workload::log_history::LogHistory;
use palisade_workload::pace::Pace;
use palisade_workload::target::{Target, until};

use crate::backups::{Backups, back_up_dying_jobs};
use crate::compaction::workload::Compacted;
use crate::deletions::{Success, delete_before_an_outage};
use crate::operator::{Operator, SINGLE, destroys_data};
use crate::scratch::Scratch;
use crate::transfers::{Episode, Transfers, transfer_through};
use crate::{calm, disasters, kafka, liveness, node, truth};

/// The clients are slow, so that virtual time is cheap. They are hurried before each fault.
pub(crate) const PACE: Duration = Duration::from_millis(300);

/// What the script's own clients have reached.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Reached {
    pub acknowledged: usize,
    /// The operator's changes that were admitted.
    pub changes: usize,
    /// The epochs in which a self-elected successor has acknowledged a record.
    pub self_elections: usize,
    pub redelivered_by_successors: usize,
    pub dead_letters: usize,
    /// The backups that have finished, with or without omissions.
    pub backups: usize,
    /// The transactions that have taken effect.
    pub transactions: usize,
    /// The elections whose winning log the probes have seen.
    pub seals: usize,
    /// The probes' linearizable reads that were answered.
    pub fresh_reads: usize,
    /// The replicas that the probes have seen stop after a device error.
    pub stopped_replicas: usize,
    /// The probes' trims and retention passes that have deleted records.
    pub deletions: usize,
}

struct Script<'a> {
    cluster: &'a Cluster,
    is_safety_only: bool,
    plan: Plan,
    /// The commits of the Kafka group, if this seed has one.
    kafka_commits: Option<Cell<usize>>,
}

pub(crate) async fn run(
    cluster: &Cluster,
    is_safety_only: bool,
    compacts: bool,
    has_transfers: bool,
) -> anyhow::Result<Reached> {
    let plan = Plan { has_transfers, ..choose_plan(cluster) };
    let kafka_commits = one_in(4).then(Cell::default);
    let script = Script { cluster, is_safety_only, plan, kafka_commits };
    let pace = &script.plan.pace;
    let mut scratch = Scratch::new(cluster, pace.clone());
    let mut compacted = compacts.then(|| Compacted::new(cluster));
    let background = FuturesUnordered::new();
    background.push(hurry_before_faults(cluster, pace).boxed_local());
    if let Some(commits) = &script.kafka_commits {
        background.push(if one_in(2) {
            kafka::consume_in_group(cluster, pace, commits).boxed_local()
        } else {
            kafka::take_turns_in_group(cluster, pace, commits).boxed_local()
        });
    }
    if one_in(3) {
        background.push(scratch.run().boxed_local());
    }
    if let Some(compacted) = &mut compacted {
        background.push(compacted.run(pace).boxed_local());
    }
    let reached = tokio::select! {
        reached = script.run() => reached?,
        _ = background.count() => unreachable!("these clients do not end"),
    };
    if let Err(error) = until(async || Ok(scratch.check().await?)).await {
        cluster.fail(Check::Safety, format!("the scratch stream cannot be read: {error:#}"));
    }
    if let Some(compacted) = compacted {
        compacted.check().await;
    }
    match fastrand::u8(..16) {
        0 => disasters::jump_clocks(cluster).await?,
        1 => disasters::restore_metadata(cluster).await?,
        2 => back_up_dying_jobs(cluster).await?,
        3..8 if !is_safety_only => calm::disturb_a_follower(cluster).await?,
        8..11 => delete_before_an_outage(cluster, Success::Admitted).await?,
        11..16 if !has_transfers => transfer_through(cluster, Episode::choose()).await?,
        _ => {}
    }
    Ok(reached)
}

impl Script<'_> {
    async fn run(mut self: &Self) -> anyhow::Result<Reached> {
        let cluster = self.cluster;
        let plan = &self.plan;
        let clients = Clients::start(&mut self, plan).await?;
        let operator = Operator::new(cluster).await?;
        let backups = Backups::start(cluster, &clients).await?;
        let transfers = clients.transfers().map(|it| Transfers::new(cluster, it.clone()));
        let mut transferring = Box::pin(async {
            match &transfers {
                Some(transfers) => transfers.run(&plan.pace).await,
                None => std::future::pending().await,
            }
        });
        tokio::select! {
            injected = self.inject_faults(&clients, &operator) => injected?,
            () = backups.run() => unreachable!("the backups do not end"),
            () = &mut transferring => unreachable!("the transfers do not end"),
        }
        cluster.heal_all();
        let recovering = async {
            backups.finish_restore().await;
            self.recover(&clients).await?;
            match &transfers {
                Some(transfers) => transfers.wait_for_recovery().await,
                None => Ok(()),
            }
        };
        let recovered = tokio::select! {
            recovered = recovering => recovered,
            () = operator.keep_undoing() => unreachable!("the operator does not end"),
            () = transferring => unreachable!("the transfers do not end"),
        };
        if let Err(error) = recovered {
            cluster.fail(Check::Liveness, format!("after all faults: {error:#}"));
        }
        let changes = operator.admitted();
        let self_elections = count_self_elections(&clients);
        let checked = clients.finish_and_check(&self).await;
        checked.violations.iter().for_each(|text| cluster.fail(Check::Safety, text));
        if let Some(transfers) = &transfers {
            transfers.check().await;
        }
        backups.check().await;
        let [_, redelivered_by_successors, dead_letters] = checked.queue_coverage;
        let acknowledged = checked.acknowledged;
        Ok(Reached {
            acknowledged,
            changes,
            self_elections,
            redelivered_by_successors,
            dead_letters,
            backups: backups.finished(),
            transactions: checked.transactions,
            ..Reached::default()
        })
    }

    /// One fault lasts, either before the rounds of overlapping faults or after them. Only a
    /// settled cluster must also do without the majority, or survive beside a node that lost data.
    async fn inject_faults(
        &self,
        clients: &Clients,
        operator: &Operator<'_>,
    ) -> anyhow::Result<()> {
        let cluster = self.cluster;
        let lasts_first = destroys_data(cluster) || one_in(3);
        if lasts_first {
            if one_in(2) {
                cluster.lose_majority().await;
            }
            cluster.inject_random().await;
            self.let_faults_last(clients).await?;
        }
        let rounds = async {
            cluster.inject_rounds().await;
            if !lasts_first {
                leave_one_faulty(cluster).await;
            }
        };
        tokio::select! {
        () = rounds => {}
        () = operator.run() => unreachable!("the operator does not end"),
        }
        if lasts_first { Ok(()) } else { self.let_faults_last(clients).await }
    }

    async fn let_faults_last(&self, clients: &Clients) -> anyhow::Result<()> {
        if !self.is_safety_only {
            return liveness::check(self.cluster, clients).await;
        }
        tokio::time::sleep(Duration::from_millis(fastrand::u64(..8_000))).await;
        Ok(())
    }

    async fn recover(mut self: &Self, clients: &Clients) -> anyhow::Result<()> {
        let before = self.kafka_commits.clone();
        clients.wait_for_recovery(&mut self).await?;
        until(async || {
            ensure!(before.is_none() || self.kafka_commits > before, "the Kafka group is stuck");
            Ok(())
        })
        .await?;
        if self.is_safety_only { Ok(()) } else { truth::check_healthy(self.cluster).await }
    }
}

impl Target for &Script<'_> {
    fn admin(&self) -> &AdminClient {
        self.cluster.admin()
    }

    fn new_client(&self) -> DataClient {
        node::new_client(self.cluster)
    }

    /// The cluster cannot lose a node that has the only replica of a partition.
    fn names(&self) -> Vec<String> {
        if self.is_safety_only {
            return Vec::new();
        }
        let has_single = self.plan.logs.iter().any(|log| log.replicas == 1);
        let members = self.cluster.members().into_iter();
        members
            .filter(|it| !has_single || matches!(it, Member::Voter(_)))
            .map(|it| it.to_string())
            .collect()
    }
}

/// Heals all members but one. Some seeds then restart the other nodes, which forces elections.
async fn leave_one_faulty(cluster: &Cluster) {
    let lasting = fastrand::choice(cluster.faults()).map(|(_, member)| member);
    let is_healthy = |member: &Member| Some(*member) != lasting;
    cluster.members().into_iter().filter(is_healthy).for_each(|member| cluster.heal(member));
    if cluster.enabled_faults().contains(&Fault::Kill) && one_in(2) {
        for node in node::all(cluster).into_iter().filter(is_healthy) {
            tokio::time::sleep(Duration::from_secs(1)).await;
            cluster.inject(Fault::Kill, node).await;
            cluster.heal(node);
        }
    }
}

fn choose_plan(cluster: &Cluster) -> Plan {
    let mut plan = Plan::new(Pace::new(PACE), fastrand::u64(..));
    fastrand::shuffle(&mut plan.logs);
    plan.logs.truncate(fastrand::usize(1..=2));
    (plan.has_group, plan.has_queue) = (one_in(2), one_in(3));
    if !destroys_data(cluster) && one_in(2) {
        let name = SINGLE.to_owned();
        plan.logs.push(CreateStreamRequest {
            name,
            partitions: 2,
            replicas: 1,
            ..Default::default()
        });
    }
    plan
}

fn one_in(count: u8) -> bool {
    fastrand::u8(..count) == 0
}

pub(crate) async fn hurry_before_faults(cluster: &Cluster, pace: &Pace) {
    loop {
        cluster.before_fault().await;
        pace.hurry();
    }
}

fn count_self_elections(clients: &Clients) -> usize {
    let count = |history: &LogHistory| {
        let epochs = history.acknowledged.chunk_by(|one, next| one.1 == next.1);
        epochs.filter(|records| Epoch::from_packed(records[0].1).ballot() > 0).count()
    };
    clients.logs().iter().map(|log| log.histories().iter().map(count).sum::<usize>()).sum()
}
