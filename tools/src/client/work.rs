//! `palisade queue work`: runs a command for each record, and settles the record by its exit code.

use std::ffi::OsStr;
use std::io::{ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::pin::pin;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context;
use palisade_sidecar::client::{ClientError, QueueClient, QueueRecord, Settlement};
use palisade_sidecar::types::QueueConfig;
use serde::Serialize;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep};

use super::{UNREACHABLE_PAUSE, classify, is_transient};
use crate::cli::QueueWorkArgs;
use crate::outcome::Outcome;
use crate::signals::StopSignals;

/// The length of one receive. A signal is noticed between two, so that no record is left locked.
const RECEIVE_WAIT: Duration = Duration::from_millis(500);
/// A lock is extended this many times within the visibility.
const EXTENSIONS_PER_LOCK: u32 = 3;

/// How the deliveries have ended.
#[derive(Debug, Default, Serialize)]
struct Totals {
    acknowledged: u64,
    released: u64,
    /// The lock was lost, or the result did not reach the owner. The record may be delivered again.
    unsettled: u64,
}

pub(super) async fn run(
    mut queue: QueueClient,
    args: &QueueWorkArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    let mut stop = StopSignals::listen()?.first();
    let config = queue.status().await.map_err(classify)?.config;
    let (mut jobs, mut totals) = (JoinSet::new(), Totals::default());
    let mut left = args.max.unwrap_or(u64::MAX);
    let (mut busy_at, mut has_warned, mut failure) = (Instant::now(), false, None);
    while left > 0 && failure.is_none() && stop.try_recv().is_err() {
        let is_full = jobs.len() == args.concurrency as usize;
        if let Some(ended) = if is_full { jobs.join_next().await } else { jobs.try_join_next() } {
            failure = totals.add(ended).err();
            busy_at = Instant::now();
            continue;
        }
        let wanted = (args.concurrency as usize - jobs.len())
            .min(usize::try_from(left).unwrap_or(usize::MAX));
        match queue
            .receive(
                wanted,
                args.wait
                    .map_or(RECEIVE_WAIT, |wait| wait.min(RECEIVE_WAIT).max(UNREACHABLE_PAUSE)),
            )
            .await
        {
            Ok(records) => {
                (left, has_warned) = (left - records.len() as u64, false);
                for record in records {
                    jobs.spawn(work_on(
                        queue.clone(),
                        command_for(args, &record),
                        record,
                        config.clone(),
                    ));
                }
                if jobs.is_empty() && args.wait.is_some_and(|wait| busy_at.elapsed() >= wait) {
                    break;
                }
            }
            Err(error) if is_transient(&error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    eprintln!("{} is unavailable; retrying: {error}", args.queue.name);
                }
                sleep(UNREACHABLE_PAUSE).await;
            }
            Err(error) => failure = Some(classify(error)),
        }
    }
    while let Some(ended) = jobs.join_next().await {
        failure = failure.or(totals.add(ended).err());
    }
    // The commands own standard output.
    let Totals { acknowledged, released, unsettled } = totals;
    match json {
        true => eprintln!("{}", serde_json::json!(totals)),
        false => {
            eprintln!("{acknowledged} acknowledged, {released} released, {unsettled} unsettled")
        }
    }
    failure.map_or(Ok(Outcome::Done), Err)
}

impl Totals {
    fn add(
        &mut self,
        ended: Result<anyhow::Result<Option<Settlement>>, tokio::task::JoinError>,
    ) -> anyhow::Result<()> {
        match ended?? {
            Some(Settlement::Acknowledge) => self.acknowledged += 1,
            Some(_) => self.released += 1,
            None => self.unsettled += 1,
        }
        Ok(())
    }
}

fn command_for(args: &QueueWorkArgs, record: &QueueRecord) -> Command {
    let mut command = Command::new(&args.command[0]);
    command.args(&args.command[1..]).stdin(Stdio::piped()).env_remove("PALISADE_KEY");
    command.env("PALISADE_QUEUE", &args.queue.name);
    command.env("PALISADE_RECEIPT", record.receipt.to_string());
    command.env("PALISADE_DELIVERIES", record.deliveries.to_string());
    // A variable cannot hold a zero byte.
    if let Some(key) = record.key.as_ref().filter(|key| !key.contains(&0)) {
        command.env("PALISADE_KEY", OsStr::from_bytes(key));
    }
    command
}

/// Returns how the record was settled, or `None` if it could not be.
async fn work_on(
    queue: QueueClient,
    mut command: Command,
    record: QueueRecord,
    config: QueueConfig,
) -> anyhow::Result<Option<Settlement>> {
    let (receipts, visibility) = ([record.receipt], Duration::from_millis(config.visibility_ms));
    let child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            if let Err(error) = queue.settle(&receipts, Settlement::Return).await {
                eprintln!("{}: {error}", record.receipt);
            }
            return Err(error)
                .with_context(|| format!("starting {}", command.get_program().display()));
        }
    };
    let mut running = pin!(spawn_blocking(move || feed_and_wait(child, &record.value)));
    let extending = async {
        loop {
            sleep(visibility / EXTENSIONS_PER_LOCK).await;
            match queue.settle(&receipts, Settlement::Extend(None)).await {
                Ok(()) => {}
                Err(ClientError::StaleReceipts { .. }) => return,
                Err(error) => eprintln!("{}: the lock was not extended: {error}", receipts[0]),
            }
        }
    };
    let status = tokio::select! {
        status = &mut running => status,
        () = extending => running.await,
    };
    let status = status?.context("running the command")?;
    let how = if status.success() { Settlement::Acknowledge } else { Settlement::Release };
    if !status.success() {
        let (receipt, number, last) = (receipts[0], record.deliveries, config.max_deliveries);
        let fate = if number >= last { "; the record is dead" } else { "" };
        eprintln!("{receipt}: delivery {number} of {last} has failed with {status}{fate}");
    }
    let settled = queue.settle(&receipts, how).await;
    Ok(settled.inspect_err(|error| eprintln!("{}: {error}", receipts[0])).ok().map(|()| how))
}

fn feed_and_wait(mut child: Child, value: &[u8]) -> std::io::Result<ExitStatus> {
    let fed = child.stdin.take().map_or(Ok(()), |mut input| input.write_all(value));
    let status = child.wait()?;
    match fed {
        // A command need not read its input.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error),
        _ => Ok(status),
    }
}
