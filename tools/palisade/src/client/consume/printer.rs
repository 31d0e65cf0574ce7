//! Prints what the scans of `palisade consume` have read, and commits a group's positions.
//!
//! A position is committed only after its records were flushed. Many share one synced write.

use std::collections::BTreeMap;
use std::io::{BufWriter, StdoutLock, Write};
use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::Context;
use palisade_cli::ConsumeArgs;
use palisade_sidecar::client::{ClientError, ReadOutcome};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, timeout_at};

use super::backlog::Backlog;
use crate::client::framing::Framing;
use crate::client::positions::Positions;
use crate::client::{classify, is_transient};
use crate::kafka_batch::{Shown, for_each_record};
use crate::outcome::Outcome;

/// The pause between two commits. A consumer that is killed repeats what it has printed since.
const COMMIT_PAUSE: Duration = Duration::from_millis(50);

/// What a scan reports, in the order of its partition.
pub(super) enum Event {
    /// A group without a position begins at the oldest record. Once that offset is stored, a later
    /// run can tell whether records were trimmed.
    Began {
        partition: u32,
        offset: u64,
    },
    /// The result of a read at the offset `from`. It counts towards the [`Backlog`].
    Read {
        partition: u32,
        from: u64,
        read: ReadOutcome,
    },
    /// The records from the offset `from` to `to` were deleted before they could be read.
    Trimmed {
        partition: u32,
        from: u64,
        to: u64,
    },
    /// An open transaction hides the records from the offset `from` on.
    HeldBack {
        partition: u32,
        from: u64,
    },
    Failed(anyhow::Error),
}

pub(super) struct Printer<'a> {
    args: &'a ConsumeArgs,
    json: bool,
    positions: &'a Positions,
    backlog: &'a Backlog,
    output: BufWriter<StdoutLock<'static>>,
    /// How many more records may be printed.
    left: u64,
    /// The positions that have not been committed yet.
    ends: BTreeMap<u32, u64>,
    commit_at: Instant,
    outcome: Outcome,
}

impl<'a> Printer<'a> {
    pub(super) fn new(
        args: &'a ConsumeArgs,
        json: bool,
        positions: &'a Positions,
        backlog: &'a Backlog,
    ) -> Printer<'a> {
        Printer {
            args,
            json,
            positions,
            backlog,
            output: BufWriter::new(std::io::stdout().lock()),
            left: args.max.unwrap_or(u64::MAX),
            ends: BTreeMap::new(),
            commit_at: Instant::now(),
            outcome: Outcome::Done,
        }
    }

    /// Handles events until the scans have ended. The outcome is unknown if they left records out.
    pub(super) async fn run(mut self, events: UnboundedReceiver<Event>) -> anyhow::Result<Outcome> {
        let printed = self.handle_all(events).await;
        let committed = self.commit().await.map_err(classify);
        printed.and(committed).map(|()| self.outcome)
    }

    async fn handle_all(&mut self, mut events: UnboundedReceiver<Event>) -> anyhow::Result<()> {
        while self.left > 0 {
            if !self.ends.is_empty() && Instant::now() >= self.commit_at {
                match self.commit().await {
                    Err(error) if self.args.follow && is_transient(&error) => {
                        eprintln!("the positions were not committed: {error}");
                    }
                    committed => committed.map_err(classify)?,
                }
            }
            let event = if self.ends.is_empty() {
                events.recv().await
            } else {
                let Ok(event) = timeout_at(self.commit_at, events.recv()).await else { continue };
                event
            };
            let Some(event) = event else { break };
            self.handle(event)?;
        }
        Ok(())
    }

    fn handle(&mut self, event: Event) -> anyhow::Result<()> {
        let stream = &self.args.stream;
        let (partition, end) = match event {
            Event::Began { partition, offset } => (partition, offset),
            Event::Read { partition, from, read } => {
                let end = self.print(partition, from, &read)?;
                self.backlog.remove(&read);
                (partition, end)
            }
            Event::Trimmed { partition, from, to } => {
                eprintln!(
                    "{stream}/{partition}: offset {from} has been trimmed; continuing at {to}. To \
                     keep records for longer, see `palisade stream set --help`"
                );
                self.outcome = Outcome::Unknown;
                (partition, to)
            }
            Event::HeldBack { partition, from } => {
                eprintln!(
                    "{stream}/{partition}: an open transaction holds back the records from offset \
                     {from} on"
                );
                self.outcome = Outcome::Unknown;
                return Ok(());
            }
            Event::Failed(error) => return Err(error),
        };
        if self.positions.has_group() {
            self.ends.insert(partition, end);
        }
        Ok(())
    }

    /// Prints and flushes the records from the offset `from` on, and returns the offset after them.
    fn print(&mut self, partition: u32, from: u64, read: &ReadOutcome) -> anyhow::Result<u64> {
        let framing = Framing::of(self.args.framed);
        let mut end = read.next_offset;
        for batch in &read.batches {
            let show = |shown: Shown<'_>| {
                let Some(fewer) = self.left.checked_sub(1) else { return Ok(Break(shown.offset)) };
                self.left = fewer;
                if self.json {
                    let line = shown.to_json(partition, batch.head().append_time_us);
                    writeln!(self.output, "{line}").map(Continue)
                } else {
                    framing.write(&mut self.output, shown.record.value()).map(Continue)
                }
            };
            let shape = (batch.layout(), batch.head().records);
            let flow = for_each_record(shape, batch.full_records(), from, show);
            if let Break(offset) = flow.context("writing a record")? {
                end = offset;
                break;
            }
        }
        self.output.flush().context("writing records")?;
        Ok(end)
    }

    async fn commit(&mut self) -> Result<(), ClientError> {
        let committed = self.positions.commit(self.ends.clone()).await;
        // A command that follows goes on after a passing error, and commits these positions again.
        if !(self.args.follow && committed.as_ref().is_err_and(is_transient)) {
            self.ends.clear();
        }
        self.commit_at = Instant::now() + COMMIT_PAUSE;
        committed
    }
}
