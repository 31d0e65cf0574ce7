//! `palisade rebalance`: reads the current placement, plans the moves, and executes them. Only a
//! few large partitions are copied at a time.

mod mover;
mod plan;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use futures_util::{StreamExt, stream};
use palisade_cli::RebalanceArgs;
use palisade_process::outcome::{AnsweredRefusal, Outcome};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::{AdminClient, AdminError, PartitionHealth};
use palisade_sidecar::types::Duty;
use serde::Serialize;

use super::{classify, show};
use mover::{MoveError, Mover};
use plan::{Move, Node, Partition, Plan, Share};

/// The moves in progress that copy a large partition, unless `--parallel` says otherwise.
const LARGE_MOVES_MAX: usize = 4;
/// The moves in progress that copy little or nothing. They mostly wait for the voters, whose work
/// for one round of changes is about the same for one partition as for hundreds.
const SMALL_MOVES_MAX: usize = 256;
/// A partition up to this size is small, so all small moves together copy at most 256 MiB at once.
const SMALL_BYTES_MAX: u64 = 1 << 20;
/// A node gets at least this long to list the sizes of its partitions.
const SIZES_DEADLINE_MIN: Duration = Duration::from_secs(30);

/// The output of the command.
#[derive(Debug, Serialize)]
struct Report {
    /// `failed` if any move is not done, `partial` if a partition was skipped, or else `done`.
    outcome: &'static str,
    dry_run: bool,
    moves: Vec<MoveReport>,
    /// The load of each node before and after the planned moves.
    nodes: Vec<Share>,
    skipped: Vec<String>,
}

#[derive(Debug, Serialize)]
struct MoveReport {
    #[serde(flatten)]
    change: Move,
    state: State,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    /// The move was not started, because this is a dry run or an earlier move got stuck.
    Planned,
    Done,
    Failed,
}

pub(crate) async fn run(args: &RebalanceArgs, json: bool) -> anyhow::Result<Outcome> {
    let admin = args.admin.client()?;
    let deadline = args.admin.deadline;
    let Plan { moves, nodes, skipped } = make_plan(&admin, deadline).await.map_err(classify)?;
    let planned = |change| MoveReport { change, state: State::Planned, error: None };
    let moves = moves.into_iter().map(planned).collect();
    let outcome = if skipped.is_empty() { "done" } else { "partial" };
    let mut report = Report { outcome, dry_run: args.dry_run, moves, nodes, skipped };
    if !args.dry_run && !report.moves.is_empty() {
        // An operator who sets the pace gets it for all moves.
        let small = if args.parallel.is_none() && args.pause.is_zero() {
            find_small(&admin, &report.moves, args).await?
        } else {
            BTreeSet::new()
        };
        let mover = Mover::new(admin, deadline, args.move_within);
        execute(&mover, &mut report.moves, &small, args, json).await;
        let failed = report.moves.iter().find_map(|one| Some((&one.change, one.error.as_ref()?)));
        if let Some((change, error)) = failed {
            if !mover.has_changed() {
                let message = format!("nothing was moved: {}: {error}", change.partition);
                return Err(AnsweredRefusal::new("nothing_moved", &message).into());
            }
            report.outcome = "failed";
        }
    }
    show(&report, json, text_of)?;
    Ok(match report.outcome {
        "done" => Outcome::Done,
        "partial" => Outcome::Unknown,
        _ => Outcome::Failed,
    })
}

async fn make_plan(admin: &AdminClient, deadline: Duration) -> Result<Plan, AdminError> {
    let nodes = admin.nodes(deadline).await?;
    let hosts = admin.hosts(deadline).await?;
    let host_of = |name: &String| hosts.iter().find(|(_, nodes)| nodes.contains(name));
    let nodes = nodes.into_iter().filter(|node| node.duty != Duty::Retired).map(|node| Node {
        is_live: !node.gone && !node.silent,
        is_serving: node.duty == Duty::Serving,
        host: host_of(&node.name).map(|(host, _)| host.clone()).unwrap_or_default(),
        name: node.name,
        rack: node.rack,
    });
    let mut partitions = Vec::new();
    let note = |partition: PartitionHealth| partitions.push(partition_of(partition));
    admin.for_each_partition(None, deadline, note).await?;
    Ok(plan::plan(&nodes.collect::<Vec<_>>(), &partitions))
}

fn partition_of(PartitionHealth { entry, awaits_resizing, .. }: PartitionHealth) -> Partition {
    // A move would pin the partition to its present number of replicas.
    let is_changing = awaits_resizing || !entry.joining.is_empty();
    let replicas = if entry.joining.is_empty() { entry.replicas } else { entry.joining };
    let stream = entry.name.rsplit_once('/').map_or(&*entry.name, |(name, _)| name).to_owned();
    let index = entry.index;
    let owner = entry.owner;
    Partition { stream, index, replicas, owner, is_changing }
}

/// Returns the partitions whose moves copy little or nothing.
async fn find_small(
    admin: &AdminClient,
    moves: &[MoveReport],
    args: &RebalanceArgs,
) -> anyhow::Result<BTreeSet<String>> {
    let changes = moves.iter().map(|report| &report.change);
    let (handovers, copies): (Vec<_>, Vec<_>) =
        changes.partition(|change| change.replicas == change.replicas_before);
    let mut small = BTreeSet::from_iter(handovers.iter().map(|change| change.partition.clone()));
    let owners = BTreeSet::from_iter(copies.iter().map(|change| &change.owner_before));
    let credentials = args.admin.credentials.load()?;
    let mut nodes = admin.nodes(args.admin.deadline).await.map_err(classify)?;
    nodes.retain(|node| owners.contains(&node.name));
    for node in nodes {
        let owner = AdminClient::with_credentials(vec![node.admin_address], credentials.clone());
        match owner.node(args.admin.deadline.max(SIZES_DEADLINE_MIN)).await {
            Ok(status) => {
                let owned = status.partitions.into_iter().filter(|log| log.epoch.is_some());
                let light = owned.filter(|log| log.segment_bytes <= SMALL_BYTES_MAX);
                small.extend(light.map(|log| log.name));
            }
            Err(error) => eprintln!(
                "palisade: the partitions of {} count as large, and move slowly: {error}",
                node.name
            ),
        }
    }
    Ok(small)
}

/// Runs the moves of the `small` partitions beside the others, each kind in its order, and records
/// the result of each.
async fn execute(
    mover: &Mover,
    moves: &mut [MoveReport],
    small: &BTreeSet<String>,
    args: &RebalanceArgs,
    json: bool,
) {
    let all = moves.len();
    let started = Cell::new(0);
    let ended = Cell::new(0);
    let is_stuck = Cell::new(false);
    let run_move = async |one: &mut MoveReport| {
        if is_stuck.get() {
            return;
        }
        started.set(started.get() + 1);
        let moved = mover.execute(&one.change).await;
        is_stuck.set(is_stuck.get() || matches!(moved, Err(MoveError::Stuck(_))));
        (one.state, one.error) = match moved {
            Ok(()) => (State::Done, None),
            Err(MoveError::Refused(why) | MoveError::Stuck(why)) => (State::Failed, Some(why)),
        };
        ended.set(ended.get() + 1);
        if !json {
            eprintln!("[{}/{all}] {}", ended.get(), line_of(one));
        }
        if started.get() < all && !is_stuck.get() {
            tokio::time::sleep(args.pause).await;
        }
    };
    let (small_moves, large_moves): (Vec<_>, Vec<_>) =
        moves.iter_mut().partition(|one| small.contains(&one.change.partition));
    let large_moves_max = args.parallel.map_or(LARGE_MOVES_MAX, usize::from);
    tokio::join!(
        stream::iter(small_moves).for_each_concurrent(SMALL_MOVES_MAX, &run_move),
        stream::iter(large_moves).for_each_concurrent(large_moves_max, &run_move),
    );
}

fn line_of(report: &MoveReport) -> String {
    let change = &report.change;
    let mut parts = Vec::new();
    if change.replicas != change.replicas_before {
        let before = change.replicas_before.join(",");
        let after = change.replicas.join(",");
        parts.push(format!("replicas {before} -> {after}"));
    }
    if change.owner != change.owner_before {
        parts.push(format!("owner {} -> {}", change.owner_before, change.owner));
    }
    parts.extend(report.error.iter().map(|error| format!("FAILED: {error}")));
    format!("{}: {}", change.partition, parts.join("; "))
}

fn text_of(report: &Report) -> String {
    let mut lines: Vec<String> = Vec::new();
    let all = counted(report.moves.len(), "partition");
    let done = report.moves.iter().filter(|one| one.state == State::Done).count();
    if report.dry_run {
        lines.extend(report.moves.iter().map(line_of));
    }
    if report.dry_run || done == report.moves.len() {
        lines.push(table_of(&report.nodes));
    }
    lines.push(match report.moves.len() {
        0 => "nothing to move".to_owned(),
        _ if report.dry_run => format!("would move {all}; nothing was changed"),
        planned if planned == done => format!("moved {all}"),
        _ => format!("moved {done} of {all}; run the command again for the rest"),
    });
    if let Some(first) = report.skipped.first() {
        lines.push(format!(
            "skipped {} with no owner, a replica that is down or a change in progress, such as \
             {first}; run the command again when they are healthy",
            counted(report.skipped.len(), "partition")
        ));
    }
    lines.join("\n") + "\n"
}

fn table_of(nodes: &[Share]) -> String {
    let change = |before: usize, after: usize| {
        if before == after { before.to_string() } else { format!("{before} -> {after}") }
    };
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    table.set_header(["node", "replicas", "owns"]);
    for node in nodes {
        let replicas = change(node.replicas_before, node.replicas);
        table.add_row([node.name.clone(), replicas, change(node.owns_before, node.owns)]);
    }
    table.to_string()
}
