//! `palisade log read`: prints the records of a partition as raw bytes, one per line.

use std::io::{BufWriter, Write};
use std::ops::ControlFlow;
use std::sync::mpsc;

use palisade_cli::LogReadArgs;
use palisade_cli::Start;
use palisade_engine::id::Offset;
use palisade_engine::offline;

use crate::kafka_batch::{Shown, for_each_record};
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
    let mut printer = Printer {
        out: BufWriter::with_capacity(1 << 20, std::io::stdout()),
        partition: name.index.0,
        from: from.unwrap_or(Offset(0)),
        from_time_us: args.from.time_us().unwrap_or(0),
        left: args.limit.unwrap_or(u64::MAX),
        json,
        failed,
    };
    let visit = move |batch: &palisade_engine::StoredBatch| match printer.print(batch) {
        Ok(flow) => flow,
        Err(error) => {
            printer.fail(error);
            ControlFlow::Break(())
        }
    };
    // The printer is dropped before this returns, so it has reported the result of its final flush.
    let outcome = offline::read(&args.directory, &name, from, visit);
    if let Ok(error) = failure.try_recv() {
        return Err(error.into());
    }
    outcome.map_err(super::offline_error)?;
    Ok(Outcome::Done)
}

struct Printer<W: Write> {
    out: W,
    partition: u32,
    from: Offset,
    from_time_us: u64,
    left: u64,
    json: bool,
    failed: mpsc::Sender<std::io::Error>,
}

impl<W: Write> Printer<W> {
    fn print(&mut self, batch: &palisade_engine::StoredBatch) -> std::io::Result<ControlFlow<()>> {
        if batch.append_time().0 < self.from_time_us {
            return Ok(ControlFlow::Continue(()));
        }
        let records = batch.full_records().map_err(std::io::Error::other)?;
        let records = records.map(|(offset, record)| (offset.0, record));
        let from = self.from.0;
        let show = |shown: Shown<'_>| {
            let Some(fewer) = self.left.checked_sub(1) else { return Ok(ControlFlow::Break(())) };
            self.left = fewer;
            if self.json {
                let mut line = shown.to_json(self.partition, batch.append_time().0);
                line["epoch"] = batch.epoch().to_string().into();
                writeln!(self.out, "{line}")?;
            } else {
                self.out.write_all(shown.record.value())?;
                self.out.write_all(b"\n")?;
            }
            Ok(ControlFlow::Continue(()))
        };
        let flow =
            for_each_record((batch.encoding().layout, batch.records()), records, from, show)?;
        Ok(if self.left == 0 { ControlFlow::Break(()) } else { flow })
    }

    fn fail(&self, error: std::io::Error) {
        // Only the first error is used.
        let _ = self.failed.send(error);
    }
}

impl<W: Write> Drop for Printer<W> {
    fn drop(&mut self) {
        if let Err(error) = self.out.flush() {
            self.fail(error);
        }
    }
}
