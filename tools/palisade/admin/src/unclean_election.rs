//! `palisade partition recover`: lets partitions continue from one replica.

use palisade_cli::{ChangeArgs, PartitionRecoverArgs, parse_partition};
use palisade_engine::Epoch;
use palisade_process::outcome::{Outcome, Refusal, UsageError};
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, ChangeRequest, PartitionHealth, ToolChange,
};
use palisade_sidecar::types::{OperationId, ReplicaState, ReplicaStatus};
use palisade_sidecar_metadata::state::PartitionId;
use tokio::sync::OnceCell;

use crate::losses::warn_and_confirm;
use crate::rescue::{Replica, propose, replicas_of};
use crate::{classify, not_found, print_answer, show};

/// The most partitions that the warning names.
const NAMES_MAX: usize = 8;

/// A partition with the epoch in which it was found lost.
struct Lost {
    partition: String,
    epoch: String,
}

struct Recovery<'a> {
    args: &'a PartitionRecoverArgs,
    /// The replicas on `--from`, which are needed only if it has left a partition.
    replicas: OnceCell<Vec<Replica>>,
}

pub(crate) async fn run(args: &PartitionRecoverArgs, json: bool) -> anyhow::Result<Outcome> {
    let (named, streams): (Vec<_>, Vec<_>) =
        args.partitions.iter().partition(|it| it.contains('/'));
    let is_single = args.partitions.len() == 1 && streams.is_empty();
    named.iter().try_for_each(|it| parse_partition(it).map(drop)).map_err(UsageError)?;
    if named.len() != args.expected_epoch.len() {
        let text = "--expected-epoch needs one epoch for each STREAM/NUMBER; see `partition show`";
        return Err(UsageError(text.to_owned()).into());
    }
    if args.change.operation_id.is_some() && !is_single {
        return Err(UsageError("--operation-id needs a single STREAM/NUMBER".to_owned()).into());
    }
    let recovery = Recovery { args, replicas: OnceCell::new() };
    let named = named.into_iter().cloned().zip(args.expected_epoch.iter().cloned());
    let mut lost: Vec<_> = named.map(|(partition, epoch)| Lost { partition, epoch }).collect();
    for stream in streams {
        lost.extend(recovery.find_lost(stream).await?);
    }
    let mut names = Vec::from_iter(lost.iter().take(NAMES_MAX).map(|it| &*it.partition)).join(", ");
    if lost.len() > NAMES_MAX {
        names += &format!(" and {} more", lost.len() - NAMES_MAX);
    }
    let loss = format!("this gives up the records of {names} that {} does not have", args.from);
    warn_and_confirm(Some(loss), &args.change, &args.confirm, json)?;
    if is_single {
        return print_answer(&recovery.accept(&lost[0], args.change.dry_run).await?, json);
    }
    recovery.accept_all(&lost, json).await
}

/// Returns whether enough replicas are up to elect an owner and to acknowledge. The voters would
/// admit the recovery of such a partition during an ordinary election.
fn can_continue(partition: &PartitionHealth) -> bool {
    let is_up =
        |it: &&ReplicaStatus| !matches!(it.state, ReplicaState::Failed | ReplicaState::NodeAway);
    let up = partition.replica_states.iter().filter(is_up).count();
    let ack_quorum = usize::from(partition.entry.ack_quorum);
    up >= ack_quorum && up + ack_quorum > partition.entry.replicas.len()
}

/// A closed pipe must not end the command, which still has partitions to recover.
fn print_named(lost: &Lost, answer: &AdminAnswer, json: bool) -> anyhow::Result<()> {
    let mut line = serde_json::to_value(answer)?;
    line["partition"] = lost.partition.as_str().into();
    let result = match answer {
        AdminAnswer::Admitted { dry_run: true, .. } => "would be recovered".to_owned(),
        AdminAnswer::Admitted { index, .. } => format!("admitted at index {index}"),
        AdminAnswer::Refused { reason, message, .. } => format!("refused ({reason}): {message}"),
        AdminAnswer::Unknown { .. } => "the outcome is unknown; see `partition show`".to_owned(),
    };
    show(&line, json, |_| format!("{}: {result}\n", lost.partition)).map(drop)
}

impl Recovery<'_> {
    /// Recovers the partitions one by one. If only some are refused, the command has failed.
    async fn accept_all(&self, all: &[Lost], json: bool) -> anyhow::Result<Outcome> {
        let dry_run = self.args.change.dry_run;
        let (mut admitted, mut unknown) = (0, 0);
        for lost in all {
            let answer = self.accept(lost, dry_run).await?;
            admitted += usize::from(matches!(answer, AdminAnswer::Admitted { .. }));
            unknown += usize::from(matches!(answer, AdminAnswer::Unknown { .. }));
            print_named(lost, &answer, json)?;
        }
        Ok(if unknown > 0 {
            Outcome::Unknown
        } else if admitted == all.len() {
            Outcome::Done
        } else if admitted == 0 || dry_run {
            Outcome::Refused
        } else {
            Outcome::Failed
        })
    }

    /// Returns the partitions of a stream whose recovery the voters would admit.
    async fn find_lost(&self, stream: &str) -> anyhow::Result<Vec<Lost>> {
        let admin = &self.args.change.admin;
        let partitions = admin.client()?.partition_health(Some(stream), None, admin.deadline).await;
        let partitions = partitions.map_err(classify)?;
        if partitions.is_empty() {
            return Err(not_found("stream", stream));
        }
        let mut found = Vec::new();
        let mut refusal = None;
        for PartitionHealth { entry, .. } in partitions.into_iter().filter(|it| !can_continue(it)) {
            let lost = Lost { partition: entry.name, epoch: entry.epoch };
            match self.accept(&lost, true).await? {
                AdminAnswer::Admitted { .. } => found.push(lost),
                AdminAnswer::Refused { message, .. } => {
                    eprintln!("palisade: {} is left as it is: {message}", lost.partition);
                    refusal = Some(message);
                }
                AdminAnswer::Unknown { .. } => {
                    anyhow::bail!("no voter has checked {}", lost.partition)
                }
            }
        }
        if found.is_empty() {
            let why = refusal.unwrap_or_else(|| "each has enough replicas that are up".to_owned());
            return Err(Refusal(format!("no partition of {stream} is recovered: {why}")).into());
        }
        Ok(found)
    }

    async fn accept(&self, lost: &Lost, dry_run: bool) -> anyhow::Result<AdminAnswer> {
        let ChangeArgs { operation_id, admin, .. } = &self.args.change;
        let change = AdminChange::AcceptLoss {
            partition: lost.partition.clone(),
            replica: self.args.from.clone(),
            expected_epoch: lost.epoch.clone(),
        };
        let request =
            ChangeRequest { change, dry_run, operation_id: operation_id.map(OperationId) };
        let answer = admin.client()?.change(&request, admin.deadline).await.map_err(classify)?;
        if matches!(&answer, AdminAnswer::Refused { reason, .. } if reason == "not_a_replica")
            && let Some(expected_epoch) = Epoch::parse(&lost.epoch)
            && let Some(&Replica { node, id, .. }) = self.find_former(&lost.partition).await?
        {
            let accept = ToolChange::AcceptLoss { partition: id, expected_epoch, replica: node };
            // The expected epoch makes a repetition harmless.
            return propose(accept, None, dry_run, admin).await;
        }
        Ok(answer)
    }

    /// Returns the replica that a live node still has, although it has left the partition.
    async fn find_former(&self, partition: &str) -> anyhow::Result<Option<&Replica>> {
        let admin = &self.args.change.admin;
        let client = admin.client()?;
        let Some((name, index)) = partition.rsplit_once('/') else { return Ok(None) };
        let stream = client.stream(name, admin.deadline).await.map_err(classify)?;
        let Some(stream) = stream else { return Ok(None) };
        let id = PartitionId { stream: stream.uuid, index: index.parse()? };
        let replicas = self.replicas.get_or_try_init(async || {
            let nodes = client.nodes(admin.deadline).await.map_err(classify)?;
            match nodes.iter().find(|it| it.name == self.args.from && !it.gone) {
                Some(node) => replicas_of(node, admin).await,
                None => Ok(Vec::new()),
            }
        });
        Ok(replicas.await?.iter().find(|it| it.id == id && !it.is_empty))
    }
}
