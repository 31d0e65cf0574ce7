//! `palisade produce`: appends standard input to a stream. A batch is acknowledged when it is
//! committed.
//!
//! A thread splits the input into batches, and [`feed`] passes each to its partition's writer.

mod fingerprint;
mod probe;
mod resend;
mod totals;
mod writers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use palisade_cli::ProduceArgs;
use palisade_process::quantities::counted;
use palisade_sidecar::client::{DataClient, RecordBatch};
use serde::Serialize;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use self::probe::Probe;
use self::resend::Resend;
use self::totals::{Failure, Sent, Totals};
use self::writers::Writers;
use super::GROWTH_PAUSE;
use super::batcher::{Batcher, Destination};
use super::shared_transaction::SharedTransaction;
use crate::outcome::{Outcome, Refusal};
use crate::signals::StopSignals;

/// The maximum number of batches that wait for their writers.
const BATCHES_WAITING_MAX: usize = 8;

/// How long to wait when checking whether an owner is up after a batch got no response.
const OWNER_ANSWERS_WITHIN: Duration = Duration::from_millis(500);

/// Batches in the order of the input, each with its partition.
type Batches = Receiver<(u32, RecordBatch)>;

pub(crate) async fn run(args: &ProduceArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.stream).await?;
    let used = super::partitions_to_produce_to(&client, args).await?;
    if used.is_empty() {
        bail!(Refusal(format!("no partition of {} is currently available", args.stream)));
    }
    let totals = Arc::new(Totals::default());
    let interrupted = StopSignals::listen()?.first();
    let transaction = SharedTransaction::begin(&client, args).await?;
    let mut writers = Writers::new(client.clone(), args, transaction.clone(), totals.clone());
    let batcher = Arc::new(Batcher::new(args));
    let (mut batches, reading) = start_reading(&client, args, batcher.clone(), used.clone());
    let writing = async {
        let fed = tokio::select! {
            biased;
            () = totals.stopped() => Ok(()),
            fed = feed(&client, args, &used, &mut batches, &mut writers, &totals) => fed,
        };
        writers.finish().await.and(fed)
    };
    let interrupting = async {
        _ = interrupted.await;
        totals.interrupt();
        std::future::pending().await
    };
    let written = tokio::select! {
        written = writing => written,
        never = interrupting => never,
    };
    // Standard input may never end, so wait for its thread only if the thread has ended.
    let read = if batches.is_closed() {
        reading.await.context("the task that reads standard input failed")?
    } else {
        Ok(())
    };
    if let Err(error) = written {
        // Input that ends at an error only looks like other input.
        return read.and(Err(error));
    }
    let sent = totals.sent(&used);
    let failure = totals.failure();
    if let Some(transaction) = transaction {
        let written = match failure {
            None => read,
            Some(Failure { error: Some(error), .. }) => Err(super::classify(error)),
            Some(Failure { error: None, .. }) => Err(anyhow!("interrupted")),
        };
        return transaction.end(written, json, || report(args, &sent, json, "done", None)).await;
    }
    match (failure, read) {
        (Some(failure), _) => report_failure(&client, args, &batcher, &sent, failure, json).await,
        (None, Err(error)) if error.is::<Refusal>() && !is_any_sent(&sent) => Err(error),
        (None, Err(error)) => {
            report(args, &sent, json, "failed", Some(&format!("{error:#}")));
            Ok(Outcome::Failed)
        }
        (None, Ok(())) => {
            report(args, &sent, json, "done", None);
            Ok(Outcome::Done)
        }
    }
}

/// Starts the thread that splits standard input into batches for the partitions `used`.
fn start_reading(
    client: &DataClient,
    args: &ProduceArgs,
    batcher: Arc<Batcher>,
    used: Vec<u32>,
) -> (Batches, JoinHandle<anyhow::Result<()>>) {
    let (found, grown) = std::sync::mpsc::channel();
    // A key keeps its order only within one partition, and a named producer can resend its input
    // only if each batch goes to the same partition as before.
    let is_bound = args.key.is_some() || args.key_separator.is_some() || args.producer.is_some();
    if !is_bound && args.partition.is_none() && args.partitions.is_none() {
        tokio::spawn(follow_growth(client.clone(), args.stream.clone(), used.clone(), found));
    }
    let probe = Probe::new(client, args, used[0]);
    let needs_keys =
        move || Handle::current().block_on(probe.needs_keys()).map_err(super::classify);
    let (queue, batches) = channel(BATCHES_WAITING_MAX);
    let destination = Destination { partitions: used, grown, queue };
    (batches, tokio::task::spawn_blocking(move || batcher.read_batches(destination, needs_keys)))
}

/// Passes the batches to the writers, except those that an earlier run has stored.
async fn feed(
    client: &DataClient,
    args: &ProduceArgs,
    used: &[u32],
    batches: &mut Batches,
    writers: &mut Writers<'_>,
    totals: &Totals,
) -> anyhow::Result<()> {
    let mut held = Vec::new().into_iter();
    if let Some(name) = args.producer {
        // Before the stream grew, the key may have hashed to another partition.
        let all = if args.key.is_some() && args.partitions.is_none() {
            client.partitions(&args.stream).await.map_err(super::classify)?
        } else {
            None
        };
        let searched = all.map_or_else(|| used.to_vec(), |count| (0..count).collect());
        let resumed = Resend { client, args, name }.skip_repeated(&searched, batches).await?;
        for (partition, repeated) in resumed.repeated {
            writers.resume(partition, repeated.batches);
            totals.update(partition, |sent| sent.repeated = repeated.records);
        }
        held = resumed.new.into_iter();
    }
    loop {
        let next = match held.next() {
            None => batches.recv().await,
            held => held,
        };
        let Some((partition, batch)) = next else { return Ok(()) };
        if writers.send(partition, batch).await?.is_break() {
            return Ok(());
        }
    }
}

fn is_any_sent(sent: &[Sent]) -> bool {
    sent.iter().any(|sent| sent.records + sent.repeated > 0)
}

async fn report_failure(
    client: &DataClient,
    args: &ProduceArgs,
    batcher: &Batcher,
    sent: &[Sent],
    Failure { error, is_outcome_unknown }: Failure,
    json: bool,
) -> anyhow::Result<Outcome> {
    if let Some(number) =
        batcher.first_without_key().filter(|_| error.as_ref().is_some_and(super::is_missing_key))
    {
        eprintln!("palisade: record {number} of standard input has no key");
    }
    let why = match &error {
        None => "interrupted".to_owned(),
        Some(error) => match waiting_owner(client, &args.stream, sent).await {
            Some(waiting) => waiting,
            None => super::classify(error.clone()).to_string(),
        },
    };
    let (outcome, word) = match (is_outcome_unknown, error) {
        (true, _) => (Outcome::Unknown, "unknown"),
        (false, Some(error)) if !is_any_sent(sent) => return Err(super::classify(error)),
        (false, _) => (Outcome::Failed, "failed"),
    };
    report(args, sent, json, word, Some(&why));
    Ok(outcome)
}

/// Sends the index of each partition that gets an owner and is not in `used` yet.
async fn follow_growth(
    client: DataClient,
    stream: String,
    used: Vec<u32>,
    found: std::sync::mpsc::Sender<u32>,
) {
    let mut used: BTreeSet<u32> = used.into_iter().collect();
    loop {
        sleep(GROWTH_PAUSE).await;
        // The writers report the error if the cluster stays unreachable.
        let Ok(known) = client.owners(&stream).await else { continue };
        for owner in known.owners.iter().filter(|owner| used.insert(owner.index)) {
            if found.send(owner.index).is_err() {
                return;
            }
        }
    }
}

/// Returns an explanation if the owner that did not respond is up, but has records that its
/// replicas have not confirmed.
async fn waiting_owner(client: &DataClient, stream: &str, sent: &[Sent]) -> Option<String> {
    let partition = sent.iter().find(|sent| sent.is_unanswered)?.partition;
    let marks = timeout(OWNER_ANSWERS_WITHIN, client.unconfirmed_watermarks(stream, partition))
        .await
        .ok()?
        .ok()?;
    (marks.log_end > marks.committed).then(|| {
        format!(
            "unknown outcome: the owner of {stream}/{partition} is up, but too few of its replicas \
             have confirmed the batch; see `palisade partition show {stream}/{partition}`"
        )
    })
}

/// The output of `--json`.
#[derive(Serialize)]
struct Report<'a> {
    outcome: &'a str,
    stream: &'a str,
    records: u64,
    repeated: u64,
    partitions: &'a [Sent],
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

fn report(args: &ProduceArgs, sent: &[Sent], json: bool, outcome: &str, error: Option<&str>) {
    let records: u64 = sent.iter().map(|sent| sent.records).sum();
    let repeated: u64 = sent.iter().map(|sent| sent.repeated).sum();
    if json {
        let stream = &args.stream;
        let report = Report { outcome, stream, records, repeated, partitions: sent, error };
        println!("{}", serde_json::to_string(&report).expect("it has only numbers and text"));
        return;
    }
    eprintln!("{}: {} acknowledged", args.stream, counted(records, "record"));
    if repeated > 0 {
        eprintln!("  {} had already been appended", counted(repeated, "record"));
    }
    if let Some(error) = error {
        eprintln!("palisade: {error}");
    }
    if outcome == "unknown" {
        let advice = match args.producer {
            Some(_) => {
                "resend the same input with the same --producer; nothing will be appended twice"
            }
            None => "check the end of the stream before you resend it",
        };
        eprintln!(
            "up to five more batches of each partition may or may not have been appended; {advice}"
        );
    }
}
