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
    let (ended, end) = mpsc::channel();
    let printer = Printer::new(Selection {
        partition: name.index.0,
        from: from.unwrap_or(Offset(0)),
        from_time_us: args.from.time_us().unwrap_or(0),
        records_max: args.limit.unwrap_or(u64::MAX),
        is_raw: args.raw,
        is_json: json,
    });
    let out = BufWriter::with_capacity(1 << 20, std::io::stdout());
    let mut output = Output { printer, out, ended };
    // The output is dropped before this returns, so it has reported the result of its final flush.
    let read = offline::read_raw(&args.directory, &name, from, move |batch, status| {
        output.print(batch, status)
    });
    let outcome = end.try_recv().ok().transpose()?;
    read.map_err(super::offline_error)?;
    Ok(outcome.expect("the output has reported when it was dropped"))
}

/// Prints on the thread of the read, and sends its result back.
struct Output {
    printer: Printer,
    out: BufWriter<Stdout>,
    ended: mpsc::Sender<std::io::Result<Outcome>>,
}

impl Output {
    fn print(&mut self, batch: &StoredBatch, status: BatchStatus) -> ControlFlow<()> {
        self.printer.print(&mut self.out, batch, status).unwrap_or_else(|error| {
            self.report(Err(error));
            ControlFlow::Break(())
        })
    }

    fn report(&self, result: std::io::Result<Outcome>) {
        // Only the first result is used.
        let _ = self.ended.send(result);
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        let flushed = self.out.flush();
        self.report(flushed.map(|()| self.printer.finish()));
    }
}
