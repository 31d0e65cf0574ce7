//! `palisade log read`: prints the records of a partition as raw bytes, one per line.

use std::io::{BufWriter, Stdout, Write};
use std::ops::ControlFlow;
use std::sync::mpsc;

use palisade_cli::LogReadArgs;
use palisade_cli::Start;
use palisade_engine::StoredBatch;
use palisade_engine::id::Offset;
use palisade_engine::offline::{self, BatchStatus};

use super::printer::{Printer, Selection};
use crate::outcome::{Outcome, UsageError};

pub(crate) fn run(args: &LogReadArgs, json: bool) -> anyhow::Result<Outcome> {
    let name = super::parse_name(&args.partition)?;
    let from = match args.from {
        Start::Offset(offset) => Some(Offset(offset)),
        Start::End => {
            return Err(UsageError(
                "--from end: a stopped log has nothing after its end".to_owned(),
            )
            .into());
        }
        Start::Oldest | Start::Time(_) | Start::Ago(_) => None,
    };
    args.from.warn_if_ahead();
    let (failed, failure) = mpsc::channel();
    let printer = Printer::new(Selection {
        partition: name.index.0,
        from: from.unwrap_or(Offset(0)),
        from_time_us: args.from.time_us().unwrap_or(0),
        records_max: args.limit.unwrap_or(u64::MAX),
        is_raw: args.raw,
        is_json: json,
    });
    let out = BufWriter::with_capacity(1 << 20, std::io::stdout());
    let mut output = Output { printer, out, failed };
    // The output is dropped before this returns, so it has reported the result of its final flush.
    let outcome = offline::read_raw(&args.directory, &name, from, move |batch, status| {
        output.print(batch, status)
    });
    if let Ok(error) = failure.try_recv() {
        return Err(error.into());
    }
    outcome.map_err(super::offline_error)?;
    Ok(Outcome::Done)
}

/// Prints on the thread of the read, and sends its errors back.
struct Output {
    printer: Printer,
    out: BufWriter<Stdout>,
    failed: mpsc::Sender<std::io::Error>,
}

impl Output {
    fn print(&mut self, batch: &StoredBatch, status: BatchStatus) -> ControlFlow<()> {
        self.printer.print(&mut self.out, batch, status).unwrap_or_else(|error| {
            self.fail(error);
            ControlFlow::Break(())
        })
    }

    fn fail(&self, error: std::io::Error) {
        // Only the first error is used.
        let _ = self.failed.send(error);
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Err(error) = self.out.flush() {
            self.fail(error);
        }
        self.printer.warn_if_withheld();
    }
}
