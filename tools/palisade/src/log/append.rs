//! `palisade log append`: appends standard input to a partition in order, and syncs it before
//! exiting.

use std::io::{BufReader, Read, Write};

use anyhow::{Context, anyhow};
use palisade_cli::LogAppendArgs;
use palisade_engine::error::{AppendError, CreateError};
use palisade_engine::id::Offset;
use palisade_engine::{AppendOptions, Partition, RecordBatch};
use palisade_process::quantities::counted;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::oneshot;

use crate::lines::{read_line, starts_wide_text};
use crate::outcome::{Outcome, Refusal, UnknownOutcome};
use crate::signals::StopSignals;

/// A batch is sent once it reaches this size, even if it has fewer than `--batch` records.
const BATCH_BYTES_TARGET: usize = 256 << 10;

/// The maximum number of batches that are queued while the pipeline is full.
const BATCHES_WAITING_MAX: usize = 4;

/// The size of the buffer for standard input.
const INPUT_BYTES: usize = 256 << 10;

/// The next batch, or the reason why the next line cannot be appended.
type NextBatch = anyhow::Result<RecordBatch>;

pub(crate) async fn run(args: &LogAppendArgs, json: bool) -> anyhow::Result<Outcome> {
    let name = super::parse_name(&args.partition)?;
    let engine = super::open_standalone(&args.directory, args.io, args.disk)?;
    let partition = engine.open_partition(&name).await.map_err(|error| match error {
        CreateError::NameSetAside { .. } | CreateError::NameAmbiguous { .. } => {
            anyhow!(Refusal(error.to_string()))
        }
        error => anyhow!(error).context(format!("opening {name}")),
    })?;
    let first = partition.watermarks().log_end;
    let interrupted = StopSignals::listen()?.first();
    let (sender, batches) = channel(BATCHES_WAITING_MAX);
    let batch_records_max = args.batch;
    // Standard input may never end, so this thread is never joined.
    std::thread::spawn(move || batch_lines(std::io::stdin(), batch_records_max, &sender));
    let appended = append_all(&partition, batches, interrupted).await;
    // Close the engine even after an error, so that the acknowledged records are left in a clean
    // state.
    let closed = super::close_engine(engine).await;
    let (next, is_complete) = appended?;
    closed?;
    let records = next.records_since(first);
    if json {
        let mut line = serde_json::json!({
            "outcome": "done", "partition": name.to_string(), "records": records,
            "first_offset": first.0, "next_offset": next.0,
        });
        if !is_complete {
            line["outcome"] = "failed".into();
            line["error"] = "interrupted".into();
        }
        super::print(|out| writeln!(out, "{line}"))?;
    } else {
        let records = counted(records, "record");
        let line = format!("{name}: {records}, offsets {first} to {next} (exclusive)");
        super::print(|out| writeln!(out, "{line}"))?;
        if !is_complete {
            eprintln!("palisade: interrupted; the unread input was not appended");
        }
    }
    Ok(if is_complete { Outcome::Done } else { Outcome::Failed })
}

/// Splits lines into batches until the receiver is dropped. A batch is sent as soon as no more
/// input is buffered.
fn batch_lines(
    input: impl Read,
    batch_records_max: u32,
    batches: &Sender<NextBatch>,
) -> Option<()> {
    let mut input = BufReader::with_capacity(INPUT_BYTES, input);
    let mut batch = RecordBatch::builder();
    let mut line = Vec::new();
    let mut is_first = true;
    loop {
        let read = read_line(&mut input, &mut line).context("reading standard input");
        if std::mem::take(&mut is_first) && starts_wide_text(&line, input.buffer()) {
            let text = "standard input is UTF-16; convert it with `iconv -f UTF-16 -t UTF-8`";
            return batches.blocking_send(Err(anyhow!(Refusal(text.to_owned())))).ok();
        }
        let is_more = matches!(read, Ok(true));
        if is_more && batch.push(&line).is_err() {
            // The line may fit into an empty batch.
            if batch.records() > 0 {
                batches.blocking_send(Ok(std::mem::take(&mut batch).finish())).ok()?;
            }
            if let Err(error) = batch.push(&line) {
                return batches.blocking_send(Err(anyhow!(error))).ok();
            }
        }
        let is_full = batch.records() >= batch_records_max
            || batch.bytes() >= BATCH_BYTES_TARGET
            || input.buffer().is_empty();
        if batch.records() > 0 && (is_full || !is_more) {
            batches.blocking_send(Ok(std::mem::take(&mut batch).finish())).ok()?;
        }
        match read {
            Ok(false) => return Some(()),
            Ok(true) => {}
            Err(error) => return batches.blocking_send(Err(error)).ok(),
        }
    }
}

/// Appends batches until the input ends or a signal arrives. Returns the end offset of the log, and
/// whether all input was appended.
async fn append_all(
    partition: &Partition,
    mut batches: Receiver<NextBatch>,
    mut interrupted: oneshot::Receiver<()>,
) -> anyhow::Result<(Offset, bool)> {
    let mut appender = partition.appender();
    let ended = loop {
        let next_batch = tokio::select! {
            next_batch = batches.recv() => next_batch,
            _ = &mut interrupted => break Ok(false),
        };
        match next_batch {
            // The flush below reports a failure.
            Some(Ok(batch)) => match appender.send(batch, AppendOptions::default()).await {
                Ok(()) => {}
                Err(_) => break Ok(false),
            },
            Some(Err(error)) => break Err(error),
            None => break Ok(true),
        }
    };
    let flushed = appender.flush().await;
    let end = partition.watermarks().committed;
    flushed.map_err(|error| append_error(error, end))?;
    let text =
        || format!("cannot append the line for offset {end}, after appending all earlier lines");
    Ok((end, ended.with_context(text)?))
}

/// Wraps an append error in the error type that selects its exit code. All records before
/// `expected` have been appended.
fn append_error(error: AppendError, expected: Offset) -> anyhow::Error {
    let text =
        format!("appending at offset {expected}, after appending all earlier records: {error}");
    match error {
        AppendError::Unknown { .. } => {
            anyhow!(UnknownOutcome(format!(
                "{text}; read the log from offset {expected} to find out"
            )))
        }
        AppendError::DiskFull { .. } => anyhow!(Refusal(text)),
        error => anyhow!(error).context(format!("appending at offset {expected}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_does_not_wait_for_more_input() {
        let (sender, mut batches) = channel(8);
        let input = b"one\ntwo\n".as_slice().chain(b"three\n".as_slice());

        batch_lines(input, 1000, &sender).unwrap();

        let next_batch = std::iter::from_fn(|| batches.try_recv().ok());
        let records: Vec<_> = next_batch.map(|batch| batch.unwrap().records()).collect();
        assert_eq!(records, [2, 1]);
    }
}
