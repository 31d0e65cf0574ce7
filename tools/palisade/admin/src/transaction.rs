//! `palisade transaction` and `palisade partition abort`. They ask the nodes, so they work without
//! the metadata majority. They never abort a transaction whose decision may still exist.

use std::fmt::Write;
use std::time::Duration;

use anyhow::Context;
use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use futures_util::future::join_all;
use palisade_cli::{
    AdminArgs, PartitionShowArgs, TransactionAbortArgs, TransactionAssignArgs, TransactionCommand,
};
use palisade_engine::id::PartitionId;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_process::outcome::{AnsweredRefusal, Outcome};
use palisade_sidecar::client::{
    ClientError, DataClient, DataClientConfig, DataError, Decision, TransactionCalls,
    TransactionSummary,
};
use palisade_sidecar_metadata::state::{StreamRole, TRANSACTIONS_STREAM};
use palisade_sidecar_metadata::wire::transactions::Fate;
use serde::Serialize;
use tokio::time::timeout;

use super::rescue::{Replica, is_given_up, replicas_of};
use super::{api_name, classify, not_found, show};

/// The reason of a refusal while nodes have coordinators that the metadata does not know.
const UNCLAIMED: &str = "coordinators_unclaimed";
/// How long a node has to list its replicas.
const NODE_WAIT: Duration = Duration::from_secs(3);

/// A transaction that was aborted in one partition.
#[derive(Serialize)]
struct Aborted {
    producer: u64,
    number: u32,
    first_offset: u64,
}

/// The result of `transaction abort`.
#[derive(Serialize)]
struct Decided<'a> {
    id: &'a str,
    /// `aborted` or `unknown`.
    outcome: &'static str,
    /// Why the outcome is unknown, or why some partition has not learned it yet.
    detail: Option<String>,
}

pub(crate) async fn run(command: &TransactionCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        TransactionCommand::List(args) => list(args, json).await,
        TransactionCommand::Abort(args) => abort(args, json).await,
        TransactionCommand::Assign(args) => assign(args, json).await,
    }
}

async fn list(args: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let calls = connect(args).await?;
    let mut listed = Vec::new();
    if has_coordinators(&calls, args).await? {
        listed = calls.list().await.map_err(refused)?;
    }
    show(&listed, json, |listed| table(listed))
}

async fn abort(args: &TransactionAbortArgs, json: bool) -> anyhow::Result<Outcome> {
    let id = args.id.as_str();
    let calls = connect(&args.admin).await?;
    let mut listed = Vec::new();
    if has_coordinators(&calls, &args.admin).await? {
        listed = calls.list_of(TransactionCalls::partition_of(id)).await.map_err(refused)?;
    }
    let Some(transaction) = listed.iter().find(|transaction| transaction.id == id) else {
        let message = format!("{id:?} has no open transaction; see `palisade transaction list`");
        return Err(AnsweredRefusal::new("transaction_not_found", &message).into());
    };
    let (outcome, detail) = match calls.abort(transaction).await {
        Ok(Fate::Aborted { unfinished }) => (Outcome::Done, unfinished),
        Ok(Fate::Committed) => {
            let message = format!("the transaction of {id:?} has committed, and was not aborted");
            return Err(AnsweredRefusal::new("transaction_committed", &message).into());
        }
        Ok(Fate::Unknown) => (Outcome::Unknown, Some("it has ended meanwhile".to_owned())),
        Err(
            error @ (ClientError::Data(DataError::Denied { .. }) | ClientError::NodeTooOld { .. }),
        ) => return Err(refused(error)),
        Err(error) => (Outcome::Unknown, Some(error.to_string())),
    };
    let is_aborted = outcome == Outcome::Done;
    let decided = Decided { id, outcome: if is_aborted { "aborted" } else { "unknown" }, detail };
    show(&decided, json, |decided| {
        let detail = decided.detail.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
        if is_aborted {
            format!("aborted the transaction of {id:?}, and fenced its producer{detail}\n")
        } else {
            format!("it is unknown whether the transaction of {id:?} was aborted{detail}\n")
        }
    })?;
    Ok(outcome)
}

async fn assign(args: &TransactionAssignArgs, json: bool) -> anyhow::Result<Outcome> {
    let TransactionAssignArgs { id, to, admin } = args;
    let calls = connect(admin).await?;
    if !has_coordinators(&calls, admin).await? {
        return Err(not_found("transaction", id));
    }
    calls.assign(id, to).await.map_err(refused)?;
    let assigned = serde_json::json!({ "id": id, "user": to });
    show(&assigned, json, |_| format!("{id:?} now belongs to the user {to}\n"))
}

/// Returns whether the cluster has coordinators. It is an error if a node has, or may have,
/// coordinators that the metadata does not know.
async fn has_coordinators(calls: &TransactionCalls, args: &AdminArgs) -> anyhow::Result<bool> {
    if calls.coordinators().await.map_err(refused)?.is_some() {
        return Ok(true);
    }
    let message = if let Some(node) = holder_of_other_coordinators(None, args).await? {
        format!(
            "node {node} has transaction coordinators that the recovered metadata does not know; \
             take them back with `palisade stream adopt {TRANSACTIONS_STREAM}`"
        )
    } else {
        let findings = args.client()?.doctor(args.deadline).await.map_err(classify)?;
        if !findings.iter().any(|finding| finding.code == "nodes_unheard") {
            return Ok(false);
        }
        "a node that has not reported since the metadata recovery may have transaction \
         coordinators; see `palisade doctor`"
            .to_owned()
    };
    Err(AnsweredRefusal::new(UNCLAIMED, &message).into())
}

/// Refuses unless the coordinators that list the transactions have every decision that is left.
async fn check_has_all_decisions(calls: &TransactionCalls, args: &AdminArgs) -> anyhow::Result<()> {
    let message = match calls.coordinators().await.map_err(refused)? {
        None => format!(
            "the transaction may have committed, because the recovered metadata does not know its \
             coordinators; take them back with `palisade stream adopt {TRANSACTIONS_STREAM}`. If \
             all their nodes are lost, start a transactional producer, which creates new ones"
        ),
        known => match holder_of_other_coordinators(known, args).await? {
            None => return Ok(()),
            Some(node) => format!(
                "the transaction may have committed, because node {node} has earlier coordinators; \
                 to give their decisions up, replace that node's disk"
            ),
        },
    };
    Err(AnsweredRefusal::new(UNCLAIMED, &message).into())
}

/// Returns a node that has a stream of coordinators other than `known`. Nodes that do not answer
/// are left out, because the voters create coordinators only when no such node may have any.
async fn holder_of_other_coordinators(
    known: Option<u128>,
    args: &AdminArgs,
) -> anyhow::Result<Option<String>> {
    let mut nodes = args.client()?.nodes(args.deadline).await.map_err(classify)?;
    nodes.retain(|node| !node.gone && !is_given_up(node));
    let is_other = |replica: &Replica| {
        let stream = replica.id.stream.as_u128();
        replica.stream == TRANSACTIONS_STREAM
            && StreamRole::of(stream) == StreamRole::Groups
            && known != Some(stream)
    };
    let reports = join_all(nodes.iter().map(|node| timeout(NODE_WAIT, replicas_of(node, args))));
    let reports = reports.await;
    let holder = nodes.iter().zip(reports).find_map(|(node, report)| match report {
        Ok(Ok(replicas)) if replicas.iter().any(is_other) => Some(node.name.clone()),
        _ => None,
    });
    Ok(holder)
}

pub(crate) async fn abort_in_partition(
    args: &PartitionShowArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    let missing = || not_found("partition", &args.partition);
    let (stream, index) = args.partition.rsplit_once('/').ok_or_else(missing)?;
    let index = index.parse().ok().ok_or_else(missing)?;
    let calls = connect(&args.admin).await?;
    let key = PartitionId::new(calls.0.owners(stream).await.map_err(refused)?.stream, index);
    let mut aborted = Vec::new();
    // An owner lists only its oldest open transactions, so each round may uncover more.
    let running = loop {
        if calls.open_in(stream, index).await.map_err(refused)?.is_empty() {
            break None;
        }
        check_has_all_decisions(&calls, &args.admin).await?;
        let count_before = aborted.len();
        let running = abort_listed(&calls, stream, key, &mut aborted).await.map_err(refused)?;
        if aborted.len() == count_before {
            break running;
        }
    };
    if let Some(running) = running.filter(|_| aborted.is_empty()) {
        let message = format!(
            "the transaction of {:?} is {}, and its coordinator will end it; see `palisade \
             transaction abort --help`",
            running.id,
            api_name(&running.state)
        );
        return Err(AnsweredRefusal::new("transaction_running", &message).into());
    }
    show(&aborted, json, |aborted| {
        let mut text = String::new();
        for Aborted { first_offset, .. } in aborted {
            writeln!(text, "aborted the transaction that began at offset {first_offset}")
                .expect("a string takes any text");
        }
        if text.is_empty() { format!("{} has no open transaction\n", args.partition) } else { text }
    })
}

/// Aborts the open transactions that the owner lists and that no coordinator knows, and adds them
/// to `aborted`. Returns the oldest one that its coordinator will end.
async fn abort_listed(
    calls: &TransactionCalls,
    stream: &str,
    key: PartitionId,
    aborted: &mut Vec<Aborted>,
) -> Result<Option<TransactionSummary>, ClientError> {
    // A coordinator forgets a transaction only after its end. So one that is open here both before
    // and after the listing, but is not listed, will never end.
    let before = calls.open_in(stream, key.index.0).await?;
    let listed = calls.list().await?;
    let mut open = calls.open_in(stream, key.index.0).await?;
    open.retain(|transaction| before.contains(transaction));
    let mut running = None;
    for (id, first_offset) in open {
        let is_same = |producer, number| (producer, number) == (id.producer, id.number);
        if let Some(known) = listed.iter().find(|known| is_same(known.producer, known.number)) {
            running.get_or_insert(known);
        } else if !aborted.iter().any(|done| is_same(done.producer, done.number)) {
            calls.end_in(stream, key, id, Decision::Abort).await?;
            aborted.push(Aborted { producer: id.producer, number: id.number, first_offset });
        }
    }
    Ok(running.cloned())
}

async fn connect(args: &AdminArgs) -> anyhow::Result<TransactionCalls> {
    let nodes = args.client()?.nodes(args.deadline).await.map_err(classify)?;
    let addresses = nodes.into_iter().map(|node| node.data_address).collect();
    let config = DataClientConfig { deadline: args.deadline, ..DataClientConfig::new(addresses) };
    let credentials = args.credentials.load().context("loading the credentials")?;
    Ok(TransactionCalls(DataClient::with_credentials(config, credentials)))
}

fn refused(error: ClientError) -> anyhow::Error {
    let reason = match &error {
        ClientError::Data(DataError::Denied { .. }) => "denied",
        ClientError::Data(DataError::Invalid { .. }) => "invalid",
        ClientError::NodeTooOld { .. } => "node_too_old",
        ClientError::UnknownStream { .. } | ClientError::UnknownPartition { .. } => {
            "partition_not_found"
        }
        _ => return error.into(),
    };
    AnsweredRefusal::new(reason, &error.to_string()).into()
}

fn table(listed: &[TransactionSummary]) -> String {
    if listed.is_empty() {
        return "no transaction is open\n".to_owned();
    }
    let now_us = SystemClock.wall().0;
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    table.set_header(["id", "state", "age", "timeout", "partitions", "streams"]);
    for it in listed {
        let age = Duration::from_secs(now_us.saturating_sub(it.began_us) / 1_000_000);
        table.add_row([
            it.id.escape_debug().to_string(),
            api_name(&it.state),
            humantime::format_duration(age).to_string(),
            humantime::format_duration(Duration::from_millis(it.timeout_ms)).to_string(),
            it.partitions.to_string(),
            it.streams.join(", "),
        ]);
    }
    format!("{table}\n")
}
