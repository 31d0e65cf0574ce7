//! `palisade quickstart`: runs a whole cluster on this machine and demonstrates how it handles
//! failures.
//!
//! The demo has three voters and three nodes, and these steps:
//!
//! 1. Records are appended and read back.
//! 2. Owners fail, and other replicas take over. A queue redelivers the jobs that were in flight.
//! 3. The metadata majority is lost. Appends continue, a metadata change is refused with the
//!    reason, and a failed owner still gets a successor.
//! 4. Everything restarts, and every acknowledged record is verified.

mod cluster;
mod failures;
mod input;
mod load;
mod queue;
mod raw_device;
pub(crate) mod report;
mod verify;

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use indicatif::{ProgressBar, ProgressStyle};
use palisade_cli::QuickstartArgs;
use palisade_cluster::Scratch;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::admin::{AdminAnswer, CreateStreamRequest};
use palisade_sidecar::client::DataClient;
use palisade_sidecar::types::{Policy, StreamKind};

use crate::outcome::Outcome;
use crate::signals::StopSignals;
use cluster::{Cluster, NODES};
use failures::{Failure, bring_back, fail_owner};
use input::Input;
use load::{AckHistory, AppendStats};
use report::{FailoverMs, Latency, MajorityBack, MajorityLost, Report, grouped};
use verify::VerifyStats;

const STREAM: &str = "quickstart";
const PARTITIONS: u32 = 6;
/// The replicas of each partition, and how many must sync a batch before it is acknowledged.
const REPLICAS: u8 = 3;
const ACK_QUORUM: u8 = 2;

/// The stream that is refused while the majority is lost, and admitted afterwards.
const SECOND_STREAM: &str = "created-after-the-majority-is-back";

/// The number of records appended without a majority is the input size divided by this.
const LOST_SHARE: usize = 20;

/// The number of records that are appended one at a time, which is enough for a p99.
const LONE_APPENDS: u32 = 500;

/// The deadline of an admin call. A response arrives within it, whatever is down.
const ADMIN_DEADLINE: Duration = Duration::from_secs(2);

/// The time limit for the cluster to start or to recover.
const READY_DEADLINE: Duration = Duration::from_secs(30);

/// Runs the demo and prints the report.
pub(crate) async fn run(args: &QuickstartArgs, json: bool) -> anyhow::Result<Outcome> {
    let input = match &args.input {
        Some(path) => Input::from_path(path)?,
        None => Input::from_directory(
            &std::env::current_dir().context("getting the current directory")?,
        )?,
    };
    let scratch = Scratch::new("quickstart", args.data_dir.as_deref())?;
    let say = |text: &str| {
        if !json {
            // Ignore a closed pipe, because the cluster must still be stopped gracefully.
            drop(writeln!(std::io::stdout(), "{text}"));
        }
    };

    let raw_ns = raw_device::measure(scratch.path(), &SystemClock)?;
    say("Starting three voters and three nodes, each with its own directory and sockets.");
    let mut cluster = Cluster::start(scratch.path(), args.io).await?;
    let interrupted = StopSignals::listen()?.first();
    let outcome = tokio::select! {
        outcome = run_demo(&mut cluster, &input, &say, Latency::of(&raw_ns)) => outcome,
        Ok(()) = interrupted => Err(anyhow!("interrupted")),
    };
    match outcome {
        Ok(report) => {
            if json {
                println!("{}", serde_json::to_string(&report)?);
            } else {
                report.print_table();
            }
            if args.hold {
                hold(&cluster, scratch.path()).await?;
            }
            cluster.stop().await?;
            let is_intact = report.lost == 0 && report.duplicated == 0;
            Ok(if is_intact { Outcome::Done } else { Outcome::Failed })
        }
        Err(error) => {
            // The demo's own error is more useful than any error from stopping the cluster.
            if let Err(stopping) = cluster.stop().await {
                tracing::warn!("stopping the cluster: {stopping:#}");
            }
            Err(error)
        }
    }
}

async fn run_demo(
    cluster: &mut Cluster,
    input: &Input,
    say: &impl Fn(&str),
    raw_write_us: Latency,
) -> anyhow::Result<Report> {
    let client = cluster.data_client();
    let stream = CreateStreamRequest {
        replicas: REPLICAS,
        ack_quorum: Some(ACK_QUORUM),
        policy: Some(Policy::SelfElect),
        ..request(STREAM, PARTITIONS)
    };
    create(cluster, &stream, READY_DEADLINE).await?;

    let lost_records = (input.records() / LOST_SHARE).max(1);
    let all = input.records() + lost_records;
    let mut history = AckHistory::new(PARTITIONS);
    say(&format!(
        "Appending {} records to {PARTITIONS} partitions; a batch is acknowledged when \
         {ACK_QUORUM} of {REPLICAS} replicas have synced it.",
        grouped(input.records() as u64)
    ));
    let stats = append(&client, input, 0..input.records(), &mut history).await?;
    let group_bytes_mean = cluster.group_bytes_mean().await?;

    say(&format!("Appending {LONE_APPENDS} more records one at a time, to measure the latency."));
    let lone_ns = load::append_singly(&client, STREAM, input, LONE_APPENDS, &mut history).await?;

    say("Reading everything back and comparing it.");
    let read_back = compare(&client, input, &mut history).await?;
    ensure!(
        (read_back.lost, read_back.duplicated) == (0, 0),
        "of {} acknowledged records, {} are missing; {} unacknowledged records were found",
        history.records(),
        read_back.lost,
        read_back.duplicated
    );

    let failover_ms = fail_over(cluster, &client, input, &mut history, say).await?;

    let jobs = CreateStreamRequest {
        name: queue::QUEUE.to_owned(),
        kind: StreamKind::Queue,
        partitions: 1,
        ..stream
    };
    let queue = fail_queue(cluster, &client, &jobs, &mut history, say).await?;

    say("Stopping two of the three voters.");
    let majority_lost = lose_majority(cluster, &client, input, &mut history, all).await?;
    print_majority_loss(&majority_lost, say);
    say("Killing an owner as well. The voters cannot replace it, so a replica elects itself.");
    let last = fail_owner(cluster, &client, STREAM, Failure::Closed, input, &mut history).await?;
    say(&format!(
        "  Node {} is killed. Its successors take over in {:.0} ms.",
        last.node,
        ms(last.gap)
    ));

    say("Restarting everything and retrying the stream creation.");
    let majority_back = regain_majority(cluster).await?;
    bring_back(cluster, STREAM, &last, Failure::Closed, &mut history).await?;

    say("Reading everything back again, including the records appended during the failures.");
    let verified = compare(&client, input, &mut history).await?;
    let seconds = stats.elapsed.as_secs_f64();
    Ok(Report {
        records_appended: history.records(),
        records_verified: verified.records,
        bytes: history.bytes(input),
        records_per_s: stats.records as f64 / seconds,
        mb_per_s: stats.bytes as f64 / seconds / 1e6,
        read_records_per_s: read_back.records as f64 / read_back.elapsed.as_secs_f64(),
        ack_us: Latency::of(&stats.ack_ns),
        lone_ack_us: Latency::of(&lone_ns),
        group_bytes_mean,
        raw_write_us,
        majority_lost,
        majority_back,
        failover_ms,
        queue,
        self_elect_ms: ms(last.gap),
        acknowledged: history.records(),
        lost: verified.lost,
        duplicated: verified.duplicated,
        input: input.source.clone(),
    })
}

/// Kills one owner, then pauses one, and brings each back.
async fn fail_over(
    cluster: &mut Cluster,
    client: &DataClient,
    input: &Input,
    history: &mut AckHistory,
    say: &impl Fn(&str),
) -> anyhow::Result<FailoverMs> {
    let mut gaps = [0.0; 2];
    for (gap, (failure, what)) in gaps.iter_mut().zip([
        (Failure::Closed, "killed"),
        (Failure::Silent, "frozen, so its connections stay open"),
    ]) {
        let failed = fail_owner(cluster, client, STREAM, failure, input, history).await?;
        *gap = ms(failed.gap);
        say(&format!("Node {} is {what}. Other replicas take over in {gap:.0} ms.", failed.node));
        bring_back(cluster, STREAM, &failed, failure, history).await?;
    }
    Ok(FailoverMs { closed: gaps[0], silent: gaps[1] })
}

/// Kills the owner of a new queue, and brings it back.
async fn fail_queue(
    cluster: &mut Cluster,
    client: &DataClient,
    request: &CreateStreamRequest,
    history: &mut AckHistory,
    say: &impl Fn(&str),
) -> anyhow::Result<queue::QueueReport> {
    create(cluster, request, READY_DEADLINE).await?;
    let (report, failed) = queue::lose_owner(cluster, client).await?;
    say(&format!(
        "Node {} owns a queue, and is killed with {} of its {} jobs in flight.\n  {} jobs are \
         delivered again, and all {} are done after {:.0} ms.",
        failed.node,
        report.in_flight,
        report.sent,
        report.redelivered,
        report.acknowledged,
        ms(failed.gap)
    ));
    bring_back(cluster, STREAM, &failed, Failure::Closed, history).await?;
    Ok(report)
}

fn print_majority_loss(lost: &MajorityLost, say: &impl Fn(&str)) {
    say(&format!(
        "  The majority is lost, and {} more records are appended all the same.\n  Creating a \
         stream is refused, because it needs {} live voters. Missing: {}.\n  The status \
         says:",
        grouped(lost.appended),
        lost.needed,
        lost.missing.join(" and "),
    ));
    for (word, list) in [("continues", &lost.continues), ("stops", &lost.stops)] {
        say(&format!("  {word}:"));
        list.iter().for_each(|line| say(&format!("    {line}")));
    }
}

/// Reads back every acknowledged record and compares it with the input.
async fn compare(
    client: &DataClient,
    input: &Input,
    history: &mut AckHistory,
) -> anyhow::Result<VerifyStats> {
    let bar = progress(history.records(), "read back");
    let verified = verify::verify(client, STREAM, input, history, &bar).await?;
    bar.finish_and_clear();
    Ok(verified)
}

async fn append(
    client: &DataClient,
    input: &Input,
    numbers: std::ops::Range<usize>,
    history: &mut AckHistory,
) -> anyhow::Result<AppendStats> {
    let bar = progress(numbers.len() as u64, "append");
    let stats = load::append(client, STREAM, input, numbers, history, &bar).await?;
    bar.finish_and_clear();
    Ok(stats)
}

/// Stops two voters, requests a change that must be refused, and keeps appending.
async fn lose_majority(
    cluster: &mut Cluster,
    client: &DataClient,
    input: &Input,
    history: &mut AckHistory,
    all: usize,
) -> anyhow::Result<MajorityLost> {
    cluster.stop_voters(&[1, 2]).await?;
    let asked = SystemClock.now();
    let answer = cluster.admin().create_stream(&request(SECOND_STREAM, 1), ADMIN_DEADLINE).await;
    let create_refused_ms = ms(SystemClock.now().elapsed_for_holder(asked));
    let AdminAnswer::Refused { live, needed, missing, .. } = answer.context("creating a stream")?
    else {
        anyhow::bail!("creating a stream was not refused although two of three voters are down");
    };
    let status = cluster.admin().status(ADMIN_DEADLINE).await.context("asking for the status")?;
    ensure!(!status.majority.held, "the majority is lost, but the status says it is held");
    let stats = append(client, input, input.records()..all, history).await?;
    Ok(MajorityLost {
        appended: stats.records,
        create_refused_ms,
        live,
        needed,
        missing,
        continues: status.continues,
        stops: status.stops,
    })
}

/// Restarts the voters and retries the refused change until it is admitted.
async fn regain_majority(cluster: &mut Cluster) -> anyhow::Result<MajorityBack> {
    let started = SystemClock.now();
    cluster.start_voters(&[1, 2]).await?;
    let index = create(cluster, &request(SECOND_STREAM, 1), READY_DEADLINE).await?;
    let create_admitted_ms = ms(SystemClock.now().elapsed_for_holder(started));
    Ok(MajorityBack { create_admitted_ms, index })
}

/// Retries creating a stream until it is admitted, because a majority takes a moment to form.
async fn create(
    cluster: &Cluster,
    request: &CreateStreamRequest,
    deadline: Duration,
) -> anyhow::Result<u64> {
    let started = SystemClock.now();
    loop {
        let answer = cluster
            .admin()
            .create_stream(request, ADMIN_DEADLINE)
            .await
            .context("creating a stream")?;
        let reason = match answer {
            AdminAnswer::Admitted { index, .. } => return Ok(index),
            AdminAnswer::Refused { message, .. } => message,
            AdminAnswer::Unknown { operation_id, .. } => {
                format!("operation {operation_id} is unknown")
            }
        };
        let waited = SystemClock.now().elapsed_for_holder(started);
        let name = &request.name;
        ensure!(waited < deadline, "stream {name} was not admitted within {deadline:?}: {reason}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn request(name: &str, partitions: u32) -> CreateStreamRequest {
    CreateStreamRequest {
        name: name.to_owned(),
        partitions,
        replicas: 1,
        ..CreateStreamRequest::default()
    }
}

/// Keeps the cluster up until a signal arrives. Writes to standard error, so that `--json` still
/// prints a single object.
async fn hold(cluster: &Cluster, directory: &Path) -> anyhow::Result<()> {
    eprintln!("Holding. Directory: {}.", directory.display());
    for (name, url) in cluster.admin_urls() {
        eprintln!("  {name}: {url}");
    }
    eprintln!("  {NODES} nodes are serving; press Ctrl-C to stop.");
    StopSignals::listen()?.next().await;
    Ok(())
}

/// Creates a progress bar, which is drawn only if standard error is a terminal.
fn progress(records: u64, what: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg:>9} {bar:40} {human_pos}/{human_len} {per_sec}")
        .expect("the template is well formed");
    ProgressBar::new(records).with_style(style).with_message(what)
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
