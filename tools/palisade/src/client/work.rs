//! `palisade queue work`: runs a command for each record, and settles the record by its exit code.

mod command;
mod consumer;

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_cli::QueueWorkArgs;
use palisade_sidecar::client::{ClientError, DataError, QueueClient, QueueRecord, Settlement};
use palisade_sidecar::types::QueueConfig;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use self::command::RunningCommand;
use self::consumer::Consumer;
use super::{UNREACHABLE_PAUSE, classify, is_transient};
use crate::outcome::Outcome;
use crate::signals::StopSignals;

/// The length of one receive. A signal is noticed between two, so that no record is left locked.
const RECEIVE_WAIT: Duration = Duration::from_millis(500);
/// A lock is extended this many times within the visibility.
const EXTENSIONS_PER_LOCK: u32 = 3;
/// How long the result of a command is sent again, unless the visibility is shorter.
const SETTLE_WITHIN: Duration = Duration::from_secs(60);

/// How the deliveries have ended.
#[derive(Debug, Default, Serialize)]
struct Totals {
    acknowledged: u64,
    released: u64,
    /// The lock was lost, or the result did not reach the owner. The record may be delivered again.
    unsettled: u64,
}

pub(super) async fn run(
    queue: QueueClient,
    args: &QueueWorkArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    let mut signals = StopSignals::listen()?;
    let is_stopping = AtomicBool::new(false);
    let second_signal = async {
        signals.next().await;
        is_stopping.store(true, Ordering::Relaxed);
        signals.next().await;
    };
    tokio::select! {
        outcome = work(queue, args, json, &is_stopping) => outcome,
        () = second_signal => bail!("received a second signal: exiting immediately"),
    }
}

async fn work(
    queue: QueueClient,
    args: &QueueWorkArgs,
    json: bool,
    is_stopping: &AtomicBool,
) -> anyhow::Result<Outcome> {
    let config = queue.config().await.map_err(classify)?;
    let mut consumer = Consumer::new(&args.queue, queue);
    let mut jobs = FuturesUnordered::new();
    let mut totals = Totals::default();
    let mut left = args.max.unwrap_or(u64::MAX);
    let mut busy_at = Instant::now();
    let mut has_warned = false;
    let mut failure = None;
    while left > 0 && failure.is_none() && !is_stopping.load(Ordering::Relaxed) {
        let was_idle = jobs.is_empty();
        let wanted = (args.concurrency as usize - jobs.len())
            .min(usize::try_from(left).unwrap_or(usize::MAX));
        let received = {
            // A receive is never dropped, because that would leave its records locked.
            let mut receiving = pin!(receive(&mut consumer, args, wanted));
            loop {
                tokio::select! {
                    received = &mut receiving, if wanted > 0 => break received,
                    Some(ended) = jobs.next() => {
                        (failure, busy_at) = (failure.or(totals.add(ended).err()), Instant::now());
                        if wanted == 0 {
                            break Ok(Vec::new());
                        }
                    }
                }
            }
        };
        match received {
            Ok(records) => {
                (left, has_warned) = (left - records.len() as u64, false);
                for record in records {
                    jobs.push(work_on(consumer.clone(), args, record, &config));
                }
            }
            Err(error) if may_pass(&error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    eprintln!("{} is unavailable; retrying: {error}", args.queue.name);
                }
            }
            Err(error) => failure = Some(classify(error)),
        }
        let is_idle = was_idle && jobs.is_empty() && failure.is_none();
        if is_idle && args.wait.is_some_and(|wait| busy_at.elapsed() >= wait) {
            match consumer.has_ready().await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => failure = Some(error),
            }
        }
    }
    while let Some(ended) = jobs.next().await {
        failure = failure.or(totals.add(ended).err());
    }
    // The commands own standard output.
    let Totals { acknowledged, released, unsettled } = totals;
    if json {
        eprintln!("{}", serde_json::json!(totals))
    } else {
        eprintln!("{acknowledged} acknowledged, {released} released, {unsettled} unsettled")
    }
    failure.map_or(Ok(Outcome::Done), Err)
}

impl Totals {
    fn add(&mut self, ended: anyhow::Result<Option<Settlement>>) -> anyhow::Result<()> {
        match ended? {
            Some(Settlement::Acknowledge) => self.acknowledged += 1,
            Some(_) => self.released += 1,
            None => self.unsettled += 1,
        }
        Ok(())
    }
}

/// Receives once, and pauses after a failure.
async fn receive(
    consumer: &mut Consumer<'_>,
    args: &QueueWorkArgs,
    wanted: usize,
) -> Result<Vec<QueueRecord>, ClientError> {
    let wait = args.wait.unwrap_or(RECEIVE_WAIT).clamp(UNREACHABLE_PAUSE, RECEIVE_WAIT);
    let received = consumer.receive(wanted, wait).await;
    if received.is_err() {
        sleep(UNREACHABLE_PAUSE).await;
    }
    received
}

/// Returns whether a worker outlasts the error. The other partitions may have space meanwhile.
fn may_pass(error: &ClientError) -> bool {
    is_transient(error) || matches!(error, ClientError::Data(DataError::DiskFull { .. }))
}

/// Returns how the record was settled, or `None` if it could not be.
async fn work_on(
    mut consumer: Consumer<'_>,
    args: &QueueWorkArgs,
    record: QueueRecord,
    config: &QueueConfig,
) -> anyhow::Result<Option<Settlement>> {
    let receipt = record.receipt;
    let visibility = Duration::from_millis(config.visibility_ms);
    let mut command = match RunningCommand::start(args, &record) {
        Ok(command) => command,
        Err(error) => {
            if let Err(error) = consumer.settle(receipt, Settlement::Return).await {
                eprintln!("{receipt}: {error}");
            }
            return Err(error).with_context(|| format!("starting {}", args.command[0].display()));
        }
    };
    let extending = async {
        loop {
            sleep(visibility / EXTENSIONS_PER_LOCK).await;
            match consumer.settle(receipt, Settlement::Extend(None)).await {
                Ok(()) => {}
                Err(ClientError::StaleReceipts { .. }) => return,
                Err(error) => eprintln!("{receipt}: the lock was not extended: {error}"),
            }
        }
    };
    let status = tokio::select! {
        status = command.wait() => status,
        () = extending => command.wait().await,
    };
    let status = status.context("running the command")?;
    let how = if status.success() { Settlement::Acknowledge } else { Settlement::Release };
    if !status.success() {
        let number = record.deliveries;
        let last = config.max_deliveries;
        let fate = if number >= last { "; the record is dead" } else { "" };
        eprintln!("{receipt}: delivery {number} of {last} has failed with {status}{fate}");
    }
    // The lock outlasts an orderly restart of its owner.
    let give_up_at = Instant::now() + visibility.min(SETTLE_WITHIN);
    loop {
        match consumer.settle(receipt, how).await {
            Ok(()) => return Ok(Some(how)),
            Err(error) if may_pass(&error) && Instant::now() < give_up_at => {
                sleep(UNREACHABLE_PAUSE).await
            }
            Err(error) => {
                eprintln!("{receipt}: {error}");
                return Ok(None);
            }
        }
    }
}
