//! `palisade partition`: shows and changes owners and replicas, and shows the election history.

use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use palisade_cli::{PartitionCommand, PartitionListArgs, PartitionShowArgs};
use palisade_process::outcome::Outcome;
use palisade_sidecar::admin::{AdminChange, PartitionEntry, PartitionHealth};
use palisade_sidecar::types::ReplicaState;
use palisade_sidecar_metadata::state::{FIRST_EVIDENCE, HISTORY_MAX};

use super::{api_name, classify, not_found, show, submit_and_print};

pub(crate) async fn run(command: &PartitionCommand, json: bool) -> anyhow::Result<Outcome> {
    let (change, args) = match command {
        PartitionCommand::List(args) => return list(args, json).await,
        PartitionCommand::Show(args) => {
            return show(&find(args).await?, json, |found| table(std::slice::from_ref(found)));
        }
        PartitionCommand::History(args) => {
            return show(&find(args).await?.entry.history, json, |history| {
                table_of_elections(history)
            });
        }
        PartitionCommand::Move(args) => {
            let partition = args.partition.clone();
            let to = args.to.clone();
            let expected_epoch = args.expected_epoch.clone();
            (AdminChange::MovePartition { partition, to, expected_epoch }, &args.change)
        }
        PartitionCommand::Replicas(args) => {
            let partition = args.partition.clone();
            let replicas = args.nodes.clone();
            let expected_epoch = args.expected_epoch.clone();
            (AdminChange::ChangeReplicas { partition, replicas, expected_epoch }, &args.change)
        }
        PartitionCommand::Abort(args) => {
            return crate::transaction::abort_in_partition(args, json).await;
        }
        PartitionCommand::Recover(args) => return crate::unclean_election::run(args, json).await,
    };
    submit_and_print(change, args, json).await
}

async fn list(args: &PartitionListArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = args.admin.client()?;
    let partitions =
        client.partition_health(args.stream.as_deref(), None, args.admin.deadline).await;
    let partitions = partitions.map_err(classify)?;
    // An empty list would pass for a stream without faults.
    if let Some(stream) = args.stream.as_ref().filter(|_| partitions.is_empty()) {
        return Err(not_found("stream", stream));
    }
    show(&partitions, json, |partitions| table(partitions))
}

async fn find(args: &PartitionShowArgs) -> anyhow::Result<PartitionHealth> {
    let missing = || not_found("partition", &args.partition);
    let (stream, index) = args.partition.rsplit_once('/').ok_or_else(missing)?;
    let index = index.parse().map_err(|_not_a_number: std::num::ParseIntError| missing())?;
    let client = args.admin.client()?;
    let found = client.partition_health(Some(stream), Some(index), args.admin.deadline).await;
    found.map_err(classify)?.pop().ok_or_else(missing)
}

fn table(partitions: &[PartitionHealth]) -> String {
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    table.set_header([
        "partition",
        "owner",
        "epoch",
        "replicas",
        "ack quorum",
        "losses",
        "not in sync",
    ]);
    for PartitionHealth { entry: partition, replica_states, copies, .. } in partitions {
        let faulty = replica_states.iter().filter(|it| it.state != ReplicaState::InSync);
        let copies = copies.iter().map(ToString::to_string);
        let faulty: Vec<_> = faulty.map(ToString::to_string).chain(copies).collect();
        let faulty = match (replica_states.is_empty(), faulty.is_empty()) {
            (true, _) => "unknown".to_owned(),
            (false, true) => "none".to_owned(),
            (false, false) => faulty.join(", "),
        };
        table.add_row([
            partition.name.clone(),
            partition.owner.clone().unwrap_or_else(|| "(electing)".to_owned()),
            partition.epoch.clone(),
            describe_replicas(partition),
            partition.ack_quorum.to_string(),
            partition.loss_generation.to_string(),
            faulty,
        ]);
    }
    format!("{table}\n")
}

pub(crate) fn describe_replicas(partition: &PartitionEntry) -> String {
    let replicas = partition.replicas.join(", ");
    if partition.joining.is_empty() {
        replicas
    } else {
        format!("{replicas} (changing to {})", partition.joining.join(", "))
    }
}

fn table_of_elections(history: &[palisade_sidecar::admin::ElectionEntry]) -> String {
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    table.set_header(["index", "epoch", "owner", "reason", "evidence"]);
    for election in history {
        table.add_row([
            election.index.to_string(),
            election.epoch.clone(),
            election.owner.clone().unwrap_or_else(|| "(electing)".to_owned()),
            api_name(&election.reason),
            election.evidence.clone(),
        ]);
    }
    if history.len() >= HISTORY_MAX && history[0].evidence != FIRST_EVIDENCE {
        return format!(
            "{table}\nOlder entries were dropped. Unclean elections are always kept.\n"
        );
    }
    format!("{table}\n")
}
