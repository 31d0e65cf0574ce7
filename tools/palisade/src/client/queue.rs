//! `palisade queue`: receives, settles, shows and redrives the records of a queue.

use std::io::{BufWriter, Write, stdout};
use std::time::Duration;

use anyhow::{Context, bail};
use palisade_cli::{QueueArgs, QueueCommand, QueueReceiveArgs, QueueSettleArgs};
use palisade_process::quantities::counted;
use palisade_sidecar::client::{
    ClientError, DataClient, QueueClient, QueueStatus, Receipt, Settlement,
};
use serde_json::json;
use tokio::time::sleep;

use super::{UNREACHABLE_PAUSE, classify, is_transient};
use crate::outcome::{AnsweredRefusal, Outcome, UnknownOutcome};
use crate::output::RecordLine;

pub(crate) async fn run(command: &QueueCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        QueueCommand::Receive(args) => receive(args, json).await,
        QueueCommand::Ack(args) => {
            settle(args, Settlement::Acknowledge, "acknowledged", json).await
        }
        QueueCommand::Release(args) => settle(args, Settlement::Release, "released", json).await,
        QueueCommand::Reject(args) => settle(args, Settlement::Reject, "rejected", json).await,
        QueueCommand::Extend(args) => {
            settle(&args.settle, Settlement::Extend(args.by), "extended", json).await
        }
        QueueCommand::Show(args) => show(args, json).await,
        QueueCommand::Redrive(args) => redrive(args, json).await,
        QueueCommand::Work(args) => super::work::run(connect(&args.queue).await?, args, json).await,
    }
}

pub(super) async fn connect(args: &QueueArgs) -> anyhow::Result<QueueClient> {
    Ok(QueueClient::new(super::connect(&args.client, &args.name).await?, &args.name))
}

/// Returns whether a record is ready. Fails with an unknown outcome if some partition cannot tell.
pub(super) async fn has_ready(queue: &QueueClient, name: &str) -> anyhow::Result<bool> {
    let why = match queue.has_ready().await {
        Ok(Some(has_ready)) => return Ok(has_ready),
        Ok(None) => "no voter is reachable to list its partitions".to_owned(),
        Err(error) if is_transient(&error) => error.to_string(),
        Err(error) => return Err(classify(error)),
    };
    bail!(UnknownOutcome(format!(
        "records may be waiting in a part of {name} that is unavailable: {why}; see `palisade \
         status`"
    )))
}

/// Returns the outcome of a command that is about to cover the partitions which it can find.
/// `doing` describes the command in the warning that it may miss some.
async fn coverage(client: &DataClient, name: &str, doing: &str) -> anyhow::Result<Outcome> {
    if client.partitions(name).await.map_err(classify)?.is_some() {
        return Ok(Outcome::Done);
    }
    eprintln!("no voter is reachable: {doing} only the partitions that a node currently serves");
    Ok(Outcome::Unknown)
}

async fn receive(args: &QueueReceiveArgs, json: bool) -> anyhow::Result<Outcome> {
    let mut queue = connect(&args.queue).await?;
    let mut records = queue.receive(args.max as usize, args.wait).await.map_err(classify)?;
    while records.is_empty() && has_ready(&queue, &args.queue.name).await? {
        sleep(UNREACHABLE_PAUSE).await;
        records = queue.receive(args.max as usize, Duration::ZERO).await.map_err(classify)?;
    }
    let mut output = BufWriter::new(stdout().lock());
    for record in &records {
        let receipt = record.receipt;
        let time_us = record.append_time_us;
        let written = if json {
            record.with_record(|job| {
                let mut line =
                    RecordLine::new(receipt.partition(), receipt.offset().0, time_us, *job);
                line["receipt"] = receipt.to_string().into();
                line["deliveries"] = record.deliveries.into();
                writeln!(output, "{line}")
            })
        } else {
            output.write_all(&[format!("{receipt}\t").as_bytes(), &record.value, b"\n"].concat())
        };
        written.context("writing a record")?;
    }
    output.flush().context("writing records")?;
    Ok(Outcome::Done)
}

async fn settle(
    args: &QueueSettleArgs,
    how: Settlement,
    done: &str,
    json: bool,
) -> anyhow::Result<Outcome> {
    let receipts: Result<Vec<Receipt>, _> = args.receipts.iter().map(|text| text.parse()).collect();
    let mut receipts =
        receipts.map_err(|error| AnsweredRefusal::new("malformed_receipt", &error.to_string()))?;
    receipts.sort_unstable();
    receipts.dedup();
    connect(&args.queue).await?.settle(&receipts, how).await.map_err(classify)?;
    print_count(done, receipts.len() as u64, json)?;
    Ok(Outcome::Done)
}

fn print_count(done: &str, records: u64, json: bool) -> anyhow::Result<()> {
    if json {
        writeln!(stdout(), "{}", json!({ done: records }))?
    } else {
        writeln!(stdout(), "{done} {}", counted(records, "record"))?
    }
    Ok(())
}

async fn redrive(args: &QueueArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.name).await?;
    let outcome = coverage(&client, &args.name, "redriving").await?;
    let (records, outcome) = match QueueClient::new(client, &args.name).redrive().await {
        Err(error @ ClientError::DeadLettersLost { redriven, .. }) => {
            eprintln!("palisade: {error}");
            (redriven, Outcome::Unknown)
        }
        records => (records.map_err(classify)?, outcome),
    };
    print_count("redriven", records, json)?;
    Ok(outcome)
}

async fn show(args: &QueueArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.name).await?;
    let outcome = coverage(&client, &args.name, "counting").await?;
    let status = QueueClient::new(client.clone(), &args.name).status().await.map_err(classify)?;
    // Any other error, such as a lack of rights, does not show that the stream is gone.
    let lacks_letters = match &status.config.dead_letter {
        Some(letters) => {
            matches!(client.owners(letters).await, Err(ClientError::UnknownStream { .. }))
        }
        None => false,
    };
    let text = if json {
        let mut all = json_of(&args.name, &status);
        all["dead_letter_missing"] = lacks_letters.into();
        format!("{all}\n")
    } else {
        text_of(&args.name, &status, lacks_letters)
    };
    stdout().write_all(text.as_bytes())?;
    Ok(outcome)
}

fn json_of(name: &str, status: &QueueStatus) -> serde_json::Value {
    let partition = |(index, counts)| {
        let mut entry = json!(counts);
        entry["partition"] = json!(index);
        entry
    };
    let mut all = json!(status.counts);
    (all["name"], all["config"]) = (name.into(), json!(status.config));
    all["partitions"] = status.partitions.iter().map(partition).collect();
    all
}

fn text_of(
    name: &str,
    QueueStatus { config, counts, partitions, .. }: &QueueStatus,
    lacks_letters: bool,
) -> String {
    let time = |ms| humantime::format_duration(Duration::from_millis(ms)).to_string();
    let missing = if lacks_letters { ", which does not exist; they stay in the queue" } else { "" };
    let lines = [
        format!("queue {name}, {}", counted(partitions.len(), "partition")),
        format!("  ready           {}", counts.ready),
        format!("  in flight       {}", counts.in_flight),
        format!("  delayed         {}", counts.delayed),
        format!("  dead            {}", counts.dead),
        format!(
            "  oldest          {}",
            counts.oldest_age_ms.map_or_else(|| "none".to_owned(), time)
        ),
        format!("  visibility      {}", time(config.visibility_ms)),
        format!("  max deliveries  {}", config.max_deliveries),
        format!("  retry backoff   {}", time(config.retry_backoff_ms)),
        format!(
            "  dead letters    {}{missing}",
            config.dead_letter.as_deref().unwrap_or("stay in the queue")
        ),
    ];
    lines.join("\n") + "\n"
}
