//! `palisade queue`: receives, settles, shows and redrives the records of a queue.

use std::io::{BufWriter, Write, stdout};
use std::time::Duration;

use anyhow::Context;
use palisade_cli::{QueueArgs, QueueCommand, QueueReceiveArgs, QueueSettleArgs};
use palisade_process::quantities::counted;
use palisade_sidecar::client::{QueueClient, QueueStatus, Receipt, Settlement};
use serde_json::json;

use super::classify;
use crate::outcome::{AnsweredRefusal, Outcome};
use crate::output::record_to_json;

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

async fn receive(args: &QueueReceiveArgs, json: bool) -> anyhow::Result<Outcome> {
    let mut queue = connect(&args.queue).await?;
    let records = queue.receive(args.max as usize, args.wait).await.map_err(classify)?;
    let mut output = BufWriter::new(stdout().lock());
    for record in &records {
        let receipt = record.receipt;
        let time_us = record.append_time_us;
        let written = if json {
            let mut line = record.with_record(|it| {
                record_to_json(receipt.partition(), receipt.offset().0, time_us, it)
            });
            (line["receipt"], line["deliveries"]) =
                (receipt.to_string().into(), record.deliveries.into());
            writeln!(output, "{line}")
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
    print_count(done, receipts.len() as u64, json)
}

fn print_count(done: &str, records: u64, json: bool) -> anyhow::Result<Outcome> {
    if json {
        writeln!(stdout(), "{}", json!({ done: records }))?
    } else {
        writeln!(stdout(), "{done} {}", counted(records, "record"))?
    }
    Ok(Outcome::Done)
}

async fn redrive(args: &QueueArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.name).await?;
    let is_complete = client.partitions(&args.name).await.map_err(classify)?.is_some();
    if !is_complete {
        eprintln!(
            "no voter is reachable: redriving only the partitions that a node currently serves"
        );
    }
    let records = QueueClient::new(client, &args.name).redrive().await.map_err(classify)?;
    print_count("redriven", records, json)
}

async fn show(args: &QueueArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.name).await?;
    let status = QueueClient::new(client.clone(), &args.name).status().await.map_err(classify)?;
    let is_complete = client.partitions(&args.name).await.map_err(classify)?.is_some();
    if !is_complete {
        eprintln!(
            "no voter is reachable: counting only the partitions that a node currently serves"
        );
    }
    let text = if json {
        format!("{}\n", json_of(&args.name, &status))
    } else {
        text_of(&args.name, &status)
    };
    stdout().write_all(text.as_bytes())?;
    Ok(Outcome::Done)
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

fn text_of(name: &str, QueueStatus { config, counts, partitions, .. }: &QueueStatus) -> String {
    let time = |ms| humantime::format_duration(Duration::from_millis(ms)).to_string();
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
            "  dead letters    {}",
            config.dead_letter.as_deref().unwrap_or("stay in the queue")
        ),
    ];
    lines.join("\n") + "\n"
}
