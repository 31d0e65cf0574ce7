//! `palisade transaction list` and `palisade partition abort`. They ask the nodes, so they work
//! without the metadata majority.

use std::fmt::Write;
use std::time::Duration;

use anyhow::Context;
use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use palisade_cli::{AdminArgs, PartitionShowArgs};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_process::outcome::{AnsweredRefusal, Outcome};
use palisade_sidecar::client::{
    ClientError, DataClient, DataClientConfig, DataError, Decision, TransactionCalls,
    TransactionSummary,
};
use palisade_sidecar_metadata::wire::session::PartitionKey;
use serde::Serialize;

use super::{api_name, classify, not_found, show};

/// A transaction that was aborted in one partition.
#[derive(Serialize)]
struct Aborted {
    producer: u64,
    number: u32,
    first_offset: u64,
}

pub(crate) async fn list(args: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let listed = connect(args).await?.list().await.map_err(refused)?;
    show(&listed, json, |listed| table(listed))
}

pub(crate) async fn abort(args: &PartitionShowArgs, json: bool) -> anyhow::Result<Outcome> {
    let missing = || not_found("partition", &args.partition);
    let (stream, index) = args.partition.rsplit_once('/').ok_or_else(missing)?;
    let index = index.parse().ok().ok_or_else(missing)?;
    let calls = connect(&args.admin).await?;
    let key = PartitionKey { stream: calls.0.owners(stream).await.map_err(refused)?.stream, index };
    let mut aborted = Vec::new();
    // An owner lists only its oldest open transactions, so each round may uncover more.
    let running = loop {
        let count_before = aborted.len();
        let running = abort_listed(&calls, stream, key, &mut aborted).await.map_err(refused)?;
        if aborted.len() == count_before {
            break running;
        }
    };
    if let Some(running) = running.filter(|_| aborted.is_empty()) {
        let message = format!(
            "the transaction of {:?} is {}, and its coordinator will end it; see `palisade \
             transaction list --help`",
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
    key: PartitionKey,
    aborted: &mut Vec<Aborted>,
) -> Result<Option<TransactionSummary>, ClientError> {
    // A coordinator forgets a transaction only after its end. So one that is open here both before
    // and after the listing, but is not listed, will never end.
    let before = calls.open_in(stream, key.index).await?;
    let listed = calls.list().await?;
    let mut open = calls.open_in(stream, key.index).await?;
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
