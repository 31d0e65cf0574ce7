//! `palisade produce`: appends standard input to a stream. A batch is acknowledged when it is
//! committed.
//!
//! Each partition has a writer task that keeps several batches in flight. Sequence numbers keep
//! them in order, and make retries idempotent.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use futures_util::stream::{self, StreamExt};
use palisade_cli::{ProduceArgs, ProducerName};
use palisade_process::quantities::counted;
use palisade_sidecar::client::{
    Appended, ClientError, DataClient, DataError, ProducerClient, RecordBatch,
};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::GROWTH_PAUSE;
use super::batcher::{BatchQueue, Batcher};
use super::shared_transaction::SharedTransaction;
use crate::outcome::{Outcome, Refusal};
use crate::signals::StopSignals;

/// The maximum number of batches queued for one writer, in addition to those in flight.
const BATCHES_WAITING_MAX: usize = 4;

/// How long to wait when checking whether an owner is up after a batch got no response.
const OWNER_ANSWERS_WITHIN: Duration = Duration::from_millis(500);

/// The totals of one partition.
#[derive(Clone, Copy, Debug, Default)]
struct Sent {
    partition: u32,
    records: u64,
    /// Records that an earlier attempt by the same producer had already appended.
    repeated: u64,
    next_offset: Option<u64>,
    /// The last batch got no response.
    is_unanswered: bool,
}

/// The totals of one writer. They are shared so that they survive if the task fails or is aborted.
type Counts = Arc<Mutex<Sent>>;

pub(crate) async fn run(args: &ProduceArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = super::connect(&args.client, &args.stream).await?;
    let used = super::partitions_to_produce_to(&client, args).await?;
    if used.is_empty() {
        bail!(Refusal(format!("no partition of {} is currently available", args.stream)));
    }
    let interrupted = StopSignals::listen()?.first();
    let transaction = SharedTransaction::begin(&client, args).await?;
    let (mut writers, queues) = Writers::new(&client, args, transaction.clone());
    for partition in &used {
        // Records below this offset were in the log before this command started.
        let begins_at = match args.producer {
            Some(ProducerName { run, .. }) => {
                let watermarks = client.watermarks(&args.stream, *partition).await;
                (run, watermarks.map_err(super::classify)?.log_end)
            }
            None => (0, 0),
        };
        writers.open(*partition, begins_at);
    }
    let (found, grown) = channel(1);
    // A key keeps its order only within one partition, and a named producer can resend its input
    // only if each batch goes to the same partition as before.
    let is_bound = args.key.is_some() || args.key_separator.is_some() || args.producer.is_some();
    if !is_bound && args.partition.is_none() && args.partitions.is_none() {
        tokio::spawn(follow_growth(client.clone(), args.stream.clone(), used, found));
    }
    let batcher = Arc::new(Batcher::new(args));
    let reader = batcher.clone();
    let reading = tokio::task::spawn_blocking(move || reader.read_batches(queues));
    let failure = writers.finish(interrupted, grown).await?;
    let sent: Vec<Sent> = writers.counts.iter().map(|sent| *lock(sent)).collect();
    if let Some(transaction) = transaction {
        writers.close().await;
        let written = match failure {
            None => reading.await.context("the task that reads standard input failed")?,
            Some(Failure { error: Some(error), .. }) => Err(super::classify(error)),
            Some(Failure { error: None, .. }) => Err(anyhow!("interrupted")),
        };
        return transaction.end(written, json, || report(args, &sent, json, "done", None)).await;
    }
    let Some(failure) = failure else {
        if let Err(error) = reading.await.context("the task that reads standard input failed")? {
            report(args, &sent, json, "failed", Some(&format!("{error:#}")));
            return Ok(Outcome::Failed);
        }
        report(args, &sent, json, "done", None);
        return Ok(Outcome::Done);
    };
    // Standard input may never end, so do not wait for the reader thread.
    let is_any_sent = sent.iter().any(|sent| sent.records + sent.repeated > 0);
    let Failure { error, is_outcome_unknown } = failure;
    if let Some(number) =
        batcher.first_without_key().filter(|_| error.as_ref().is_some_and(super::is_missing_key))
    {
        eprintln!("palisade: record {number} of standard input has no key");
    }
    let why = match &error {
        None => "interrupted".to_owned(),
        Some(error) => match waiting_owner(&client, &args.stream, &sent).await {
            Some(waiting) => waiting,
            None => super::classify(error.clone()).to_string(),
        },
    };
    let (outcome, word) = match (is_outcome_unknown, error) {
        (true, _) => (Outcome::Unknown, "unknown"),
        (false, Some(error)) if !is_any_sent => return Err(super::classify(error)),
        (false, _) => (Outcome::Failed, "failed"),
    };
    report(args, &sent, json, word, Some(&why));
    Ok(outcome)
}

/// The reason why some of the input was not appended.
struct Failure {
    /// The first error, or `None` if a signal interrupted the command.
    error: Option<ClientError>,
    /// At least one batch has an unknown outcome.
    is_outcome_unknown: bool,
}

/// Sends the index of each partition that gets an owner and is not in `used` yet.
async fn follow_growth(client: DataClient, stream: String, used: Vec<u32>, found: Sender<u32>) {
    let mut used: BTreeSet<u32> = used.into_iter().collect();
    loop {
        sleep(GROWTH_PAUSE).await;
        // The writers report the error if the cluster stays unreachable.
        let Ok(known) = client.owners(&stream).await else { continue };
        for owner in known.owners.iter().filter(|owner| used.insert(owner.index)) {
            if found.send(owner.index).await.is_err() {
                return;
            }
        }
    }
}

/// The writer tasks of all partitions in use.
struct Writers<'a> {
    client: &'a DataClient,
    args: &'a ProduceArgs,
    transaction: Option<SharedTransaction>,
    tasks: JoinSet<Result<(), ClientError>>,
    counts: Vec<Counts>,
    /// Passes the queue of each new writer to the input thread. There is at most one per partition.
    opened: std::sync::mpsc::Sender<BatchQueue>,
    stop: watch::Sender<bool>,
}

impl<'a> Writers<'a> {
    fn new(
        client: &'a DataClient,
        args: &'a ProduceArgs,
        transaction: Option<SharedTransaction>,
    ) -> (Writers<'a>, std::sync::mpsc::Receiver<BatchQueue>) {
        let (opened, queues) = std::sync::mpsc::channel();
        let tasks = JoinSet::new();
        let counts = Vec::new();
        let stop = watch::channel(false).0;
        (Writers { client, args, transaction, tasks, counts, opened, stop }, queues)
    }

    /// Starts the writer of a partition, unless the input has ended.
    fn open(&mut self, partition: u32, begins_at: (u32, u64)) {
        let (queue, batches) = channel(BATCHES_WAITING_MAX);
        if self.opened.send(queue).is_err() {
            return;
        }
        let sink = match &self.transaction {
            Some(shared) => Sink::Transaction(shared.clone(), self.args.stream.clone(), partition),
            None => Sink::Plain(producer_for(self.client, self.args, partition)),
        };
        let sent: Counts = Arc::new(Mutex::new(Sent { partition, ..Sent::default() }));
        self.tasks.spawn(send_all(sink, begins_at, sent.clone(), batches, self.stop.subscribe()));
        self.counts.push(sent);
    }

    /// Ends the writers that are still running, which releases the transaction.
    async fn close(mut self) {
        self.tasks.shutdown().await;
    }

    /// Waits for all writers, and starts one for each partition that arrives on `grown`. After the
    /// first error or a signal, each writer has until the deadline to finish its batches in flight.
    async fn finish(
        &mut self,
        mut interrupted: oneshot::Receiver<()>,
        mut grown: Receiver<u32>,
    ) -> anyhow::Result<Option<Failure>> {
        let timeout_after = self.args.client.deadline;
        let mut failure: Option<Failure> = None;
        let mut until = None;
        loop {
            let next = match until {
                None => tokio::select! {
                    next = self.tasks.join_next() => next,
                    Some(partition) = grown.recv() => {
                        self.open(partition, (0, 0));
                        continue;
                    }
                    _ = &mut interrupted => {
                        self.stop.send_replace(true);
                        until = Some(Instant::now() + timeout_after);
                        failure = Some(Failure { error: None, is_outcome_unknown: false });
                        continue;
                    }
                },
                Some(until) => match timeout_at(until, self.tasks.join_next()).await {
                    Ok(next) => next,
                    Err(_elapsed) => {
                        // Abandon the batches that are still in flight.
                        self.tasks.abort_all();
                        return Ok(
                            failure.map(|failure| Failure { is_outcome_unknown: true, ..failure })
                        );
                    }
                },
            };
            let Some(writer) = next else { return Ok(failure) };
            let Err(error) = writer.context("a writer task failed")? else { continue };
            let is_unknown = matches!(
                error,
                ClientError::Unknown { .. } | ClientError::Data(DataError::Unknown)
            );
            self.stop.send_replace(true);
            until.get_or_insert(Instant::now() + timeout_after);
            let failure = failure.get_or_insert(Failure { error: None, is_outcome_unknown: false });
            failure.error.get_or_insert(error);
            failure.is_outcome_unknown |= is_unknown;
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

fn lock(sent: &Counts) -> MutexGuard<'_, Sent> {
    // The totals are consistent after every update, so a poisoned lock is safe to use.
    sent.lock().unwrap_or_else(PoisonError::into_inner)
}

fn producer_for(client: &DataClient, args: &ProduceArgs, partition: u32) -> ProducerClient {
    match args.producer {
        Some(ProducerName { id, run }) => {
            let named = ProducerClient::named(client.clone(), &args.stream, partition, id, run);
            if args.first { named.never_sent() } else { named }
        }
        None => ProducerClient::new(client.clone(), &args.stream, partition),
    }
}

/// Where a writer sends its batches.
enum Sink {
    Plain(ProducerClient),
    /// With the stream and the partition.
    Transaction(SharedTransaction, String, u32),
}

/// Appends batches in order, retrying each until it is acknowledged or fails permanently.
async fn send_all(
    sink: Sink,
    (run, begins_at): (u32, u64),
    sent: Counts,
    mut batches: Receiver<RecordBatch>,
    mut is_stopped: watch::Receiver<bool>,
) -> Result<(), ClientError> {
    let has_differed = AtomicBool::new(false);
    let batches = stream::poll_fn(|context| {
        if has_differed.load(Ordering::Relaxed) {
            Poll::Ready(None)
        } else {
            batches.poll_recv(context)
        }
    });
    let stopped = async move { drop(is_stopped.wait_for(|is_stopped| *is_stopped).await) };
    let batches = batches.take_until(stopped).map(|batch| {
        let records = u64::from(batch.records());
        (batch, records)
    });
    let count = |records, answer| {
        let mut sent = lock(&sent);
        match answer {
            // This is the stored response to the batch that an earlier invocation sent with this
            // sequence number.
            Ok(Appended { base_offset, records: first, .. }) if base_offset < begins_at => {
                if u64::from(first) == records {
                    sent.repeated += records
                } else {
                    has_differed.store(true, Ordering::Relaxed)
                }
            }
            Ok(Appended { base_offset, .. }) => {
                sent.records += records;
                sent.next_offset = sent.next_offset.max(Some(base_offset + records));
            }
            // The batch is a duplicate, and too old for the partition to remember its offset.
            Err(ClientError::Data(DataError::AlreadyAppended { .. })) => sent.repeated += records,
            Err(error) => sent.is_unanswered = matches!(error, ClientError::Unknown { .. }),
        }
    };
    match sink {
        Sink::Plain(mut producer) => {
            producer.append_all(batches, Default::default(), count).await?
        }
        Sink::Transaction(shared, stream, partition) => {
            shared.get().append_all(&stream, partition, batches, count).await?;
        }
    }
    if has_differed.into_inner() { Err(ClientError::RunOver { run }) } else { Ok(()) }
}

fn report(args: &ProduceArgs, sent: &[Sent], json: bool, outcome: &str, error: Option<&str>) {
    let records: u64 = sent.iter().map(|sent| sent.records).sum();
    let repeated: u64 = sent.iter().map(|sent| sent.repeated).sum();
    if json {
        let partition = |sent: &Sent| {
            serde_json::json!({
                "partition": sent.partition, "records": sent.records,
                "next_offset": sent.next_offset,
            })
        };
        let mut line = serde_json::json!({
            "outcome": outcome,
            "stream": args.stream, "records": records, "repeated": repeated,
            "partitions": sent.iter().map(partition).collect::<Vec<_>>(),
        });
        if let Some(error) = error {
            line["error"] = error.into();
        }
        println!("{line}");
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
