//! An operator who changes the cluster during faults. A change may be refused or go unanswered.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminClient, ChangeRequest, ConfigureRequest, PartitionEntry,
};
use palisade_sidecar::types::{Duty, OperationId, Policy, VoterChange};
use palisade_testkit::{Check, Cluster, Fault, Member};
use palisade_workload::pace::Pace;
use palisade_workload::target::ADMIN_DEADLINE;
use tokio::time::sleep;

use crate::{node, probes, scratch};

/// The stream that has one replica.
pub(crate) const SINGLE: &str = "single";

/// These take about 90 s, after which a partition that lacks replicas counts as stuck. A node that
/// has crashed often gets no new replica for a minute.
const UNDO_ATTEMPTS: u64 = 13;

#[derive(Clone, Copy, Debug)]
enum Action {
    Settings,
    Move,
    Replicas,
    Drain,
    Declare,
    Replace,
    Restart,
    Voters,
    Inspect,
}

pub(crate) struct Operator<'a> {
    cluster: &'a Cluster,
    /// Each seed has a subset of the actions.
    actions: Vec<Action>,
    partitions: Vec<PartitionEntry>,
    /// The only node that is ever drained, so that others can always own partitions.
    drained: Member,
    admitted: Cell<usize>,
}

impl Operator<'_> {
    pub(crate) async fn new(cluster: &Cluster) -> anyhow::Result<Operator<'_>> {
        use Action::{Declare, Drain, Inspect, Move, Replace, Replicas, Restart, Settings, Voters};
        let all = [Settings, Move, Replicas, Drain, Declare, Replace, Restart, Voters, Inspect];
        let mut actions = fastrand::choose_multiple(all, fastrand::usize(1..=5));
        let mut partitions = cluster.admin().partitions(None, ADMIN_DEADLINE).await?;
        // Kafka's many coordinator partitions would otherwise get most of the changes.
        partitions.retain(|it| it.index < 2 && !it.name.starts_with(scratch::STREAM));
        actions.extend(partitions.iter().any(|it| it.name.starts_with(SINGLE)).then_some(Replicas));
        // Changes that pile up on few partitions meet each other, and a single replica is fragile.
        if fastrand::bool() {
            fastrand::shuffle(&mut partitions);
            partitions.sort_by_key(|partition| partition.replicas.len());
            partitions.truncate(2);
        }
        let drained = Member::Node(fastrand::u8(1..=3));
        Ok(Operator { cluster, actions, partitions, drained, admitted: Cell::new(0) })
    }

    pub(crate) fn admitted(&self) -> usize {
        self.admitted.get()
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&self) {
        let pause_ms_max = if fastrand::bool() { 400 } else { 2_000 };
        loop {
            tokio::select! {
                () = sleep(Duration::from_millis(fastrand::u64(..pause_ms_max))) => {}
                () = self.cluster.before_fault() => {}
            }
            if let Some(action) = fastrand::choice(&self.actions)
                && let Err(error) = self.act(*action).await
            {
                self.cluster.note(format!("the operator's {action:?} has failed: {error}"));
            }
        }
    }

    /// Undoes the changes that weaken the cluster until it is dropped, because a change with an
    /// unknown outcome may take effect late.
    pub(crate) async fn keep_undoing(&self) {
        let mut weakened = BTreeSet::new();
        for seconds in 1.. {
            // A stream that a restore has only just created lacks replicas too.
            let is_stuck = |stream: &str| seconds > UNDO_ATTEMPTS && weakened.contains(stream);
            match self.undo(is_stuck).await {
                Ok(streams) => weakened = streams,
                Err(error) => {
                    self.cluster.note(format!("the operator cannot undo a change: {error}"));
                }
            }
            sleep(Duration::from_secs(seconds)).await;
        }
    }

    /// Returns the streams that lacked replicas.
    async fn undo(&self, is_stuck: impl Fn(&str) -> bool) -> anyhow::Result<BTreeSet<String>> {
        let admin = self.cluster.admin();
        let mut changes = Vec::new();
        let status = admin.status(ADMIN_DEADLINE).await?;
        if status.nodes.iter().any(|node| node.duty != Duty::Serving) {
            changes.push(self.set_duty(Duty::Serving));
        }
        // The seed cannot wait for the default delay.
        changes.extend((status.failed_copies.count > 0).then(|| replace_after("3s")));
        for voter in status.voters.into_iter().filter(|voter| voter.in_maintenance) {
            changes
                .push(AdminChange::Voters(VoterChange::Maintain { name: voter.name, on: false }));
        }
        let mut weakened = BTreeSet::new();
        for partition in admin.partitions(None, ADMIN_DEADLINE).await? {
            let is_weak = partition.replicas.len() < 3
                || partition.replicas.len() == usize::from(partition.ack_quorum);
            if is_weak && !partition.name.starts_with(SINGLE) {
                if is_stuck(&stream_of(&partition.name)) {
                    changes.extend(self.recover(&partition));
                }
                weakened.insert(stream_of(&partition.name));
            }
        }
        for stream in &weakened {
            self.declare(admin, stream.clone(), (3, 2, 0)).await?;
        }
        for change in changes {
            self.change(admin, change).await?;
        }
        Ok(weakened)
    }

    /// Continues a stuck partition from its owner, so that its records can still be checked.
    fn recover(&self, stuck: &PartitionEntry) -> Option<AdminChange> {
        let PartitionEntry { name, owner, epoch, .. } = stuck.clone();
        self.cluster
            .fail(Check::Liveness, format!("after all faults, a change of {name} is stuck"));
        Some(AdminChange::AcceptLoss { partition: name, replica: owner?, expected_epoch: epoch })
    }

    async fn act(&self, action: Action) -> anyhow::Result<()> {
        let partition = fastrand::choice(&self.partitions).context("no partition")?.name.clone();
        let node = fastrand::choice(node::all(self.cluster)).context("no node")?;
        // Every member has the admin API, and passes changes on to the leader.
        let asked = fastrand::choice(self.cluster.members()).context("no member")?;
        let admin = AdminClient::new(vec![format!("http://{}", asked.admin_address())]);
        let change = match action {
            Action::Settings => AdminChange::AlterStream {
                name: stream_of(&partition),
                expected_version: None,
                policy: fastrand::choice([
                    Policy::FailClosed,
                    Policy::ServeSettled,
                    Policy::SelfElect,
                ])
                .filter(|_| !probes::keeps_policy(&stream_of(&partition))),
                segment_bytes: Some(1 << fastrand::u32(16..22)),
                retention_bytes: None,
                retention_ms: None,
            },
            Action::Move => {
                AdminChange::MovePartition { partition, to: node.to_string(), expected_epoch: None }
            }
            Action::Replicas if partition.starts_with(SINGLE) => self.change_replicas(partition, 1),
            Action::Replicas => self.change_replicas(partition, fastrand::usize(2..=3)),
            Action::Declare => {
                let shapes: &[_] = match partition.starts_with(SINGLE) {
                    true => &[(1, 1, 0), (3, 2, 0)],
                    // A replica that continues alone has the only copy of its new records.
                    false if destroys_data(self.cluster) => &[(2, 2, 0), (3, 2, 0), (3, 3, 2)],
                    false => &[(2, 2, 1), (2, 2, 1), (3, 2, 0), (3, 3, 1), (4, 3, 2)],
                };
                let shape = *fastrand::choice(shapes).context("no shape")?;
                return self.declare(&admin, stream_of(&partition), shape).await;
            }
            Action::Replace => replace_after(["1s", "3s", "never"][fastrand::usize(..3)]),
            Action::Drain => {
                // On two hosts, a coordinator of transactions continues alone too.
                let last = if destroys_data(self.cluster) { Duty::Drained } else { Duty::Emptying };
                self.set_duty([Duty::Serving, Duty::Drained, last][fastrand::usize(..3)])
            }
            Action::Voters => {
                let name = Member::Voter(fastrand::u8(1..=3)).to_string();
                AdminChange::Voters(if fastrand::bool() {
                    VoterChange::Transfer { name }
                } else {
                    VoterChange::Maintain { name, on: fastrand::bool() }
                })
            }
            Action::Restart => {
                self.cluster.note(format!("{node} is told to stop"));
                node::stop(node);
                return Ok(());
            }
            Action::Inspect => return inspect(&admin, asked, node).await,
        };
        self.change(&admin, change).await
    }

    fn set_duty(&self, duty: Duty) -> AdminChange {
        AdminChange::SetDuty { node: self.drained.to_string(), duty, expected_version: None }
    }

    fn change_replicas(&self, partition: String, count: usize) -> AdminChange {
        let names = node::all(self.cluster).into_iter().map(|node| node.to_string());
        let replicas = fastrand::choose_multiple(names, count);
        AdminChange::ChangeReplicas { partition, replicas, expected_epoch: None }
    }

    async fn declare(
        &self,
        admin: &AdminClient,
        name: String,
        (replicas, ack_quorum, min_replicas): (u8, u8, u8),
    ) -> anyhow::Result<()> {
        self.cluster.note(format!("{name} wants {ack_quorum} of {replicas}, min {min_replicas}"));
        let mut request = ConfigureRequest::new(AdminChange::AlterStream {
            name,
            expected_version: None,
            policy: None,
            segment_bytes: None,
            retention_bytes: None,
            retention_ms: None,
        });
        (request.replicas, request.ack_quorum, request.min_replicas) =
            (Some(replicas), Some(ack_quorum), Some(min_replicas));
        self.count(if replicas == ack_quorum {
            admin.configure_many(&[request], ADMIN_DEADLINE).await?.remove(0)
        } else {
            admin.configure(&request, ADMIN_DEADLINE).await?
        });
        Ok(())
    }

    async fn change(&self, admin: &AdminClient, change: AdminChange) -> anyhow::Result<()> {
        self.cluster.note(format!("{change:?}"));
        self.count(admin.change(&ChangeRequest::new(change), ADMIN_DEADLINE).await?);
        Ok(())
    }

    fn count(&self, answer: AdminAnswer) {
        match answer {
            AdminAnswer::Admitted { .. } => self.admitted.set(self.admitted() + 1),
            AdminAnswer::Refused { reason, .. } => self.cluster.note(format!("refused: {reason}")),
            _ => self.cluster.note("the outcome of that change is unknown"),
        }
    }
}

/// Returns `None` if the change is refused at once. Otherwise repeats it until it is admitted.
pub(crate) async fn insist(
    cluster: &Cluster,
    pace: &Pace,
    change: AdminChange,
) -> Option<AdminAnswer> {
    cluster.note(format!("{change:?}"));
    let request =
        ChangeRequest { operation_id: Some(OperationId::random()), ..ChangeRequest::new(change) };
    let mut answer = cluster.admin().change(&request, ADMIN_DEADLINE).await;
    if let Ok(AdminAnswer::Refused { reason, .. }) = &answer {
        cluster.note(format!("refused: {reason}"));
        return None;
    }
    while !matches!(answer, Ok(AdminAnswer::Admitted { .. })) {
        pace.wait().await;
        answer = cluster.admin().change(&request, ADMIN_DEADLINE).await;
    }
    answer.ok()
}

/// Makes the calls that only read, so that they meet every state of the cluster.
async fn inspect(admin: &AdminClient, asked: Member, node: Member) -> anyhow::Result<()> {
    admin.cluster_status(ADMIN_DEADLINE).await?;
    admin.partition_health(None, None, ADMIN_DEADLINE).await?;
    if let Member::Node(_) = asked {
        admin.node(ADMIN_DEADLINE).await?;
    } else {
        admin.explain(&[node.to_string(), asked.to_string()], ADMIN_DEADLINE).await?;
        admin.snapshot(ADMIN_DEADLINE).await?;
    }
    Ok(())
}

pub(crate) fn destroys_data(cluster: &Cluster) -> bool {
    cluster.enabled_faults().iter().any(|it| matches!(it, Fault::LostFiles | Fault::Restore))
}

pub(crate) fn stream_of(partition: &str) -> String {
    partition.split_once('/').map_or(partition, |(stream, _)| stream).to_owned()
}

pub(crate) fn replace_after(delay: &str) -> AdminChange {
    AdminChange::SetConfig {
        key: "replicas.replace".to_owned(),
        value: delay.to_owned(),
        expected_version: None,
    }
}
