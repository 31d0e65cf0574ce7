//! The writers and the reader of one log. Each request goes to a replica of its own choice.

use std::cell::{Cell, RefCell};
use std::fmt;

use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::{AppendOptions, Freshness, Offset, Partition, Producer, Read, Wait};
use palisade_workload::pace::Pace;
use tokio::time::timeout;

use super::recorder::{Recorder, Replica, TIMEOUT};
use crate::invariants::content;
use crate::invariants::history::{BatchName, Event, Log, PlacedBatch, ReadKind, ReadResult};

/// A writer ignores one in this many answers, as if the network had lost it.
const LOST_ONE_OF: u32 = 30;

/// How a writer avoids duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deduplication {
    /// It numbers its batches, and retries each one until it is acknowledged.
    Sequence,
    /// It passes an expected offset, and never retries a batch that may have been appended.
    Expected,
}

enum Outcome {
    Acknowledged,
    Refused,
    Unknown,
}

pub(super) struct Writer<'a> {
    recorder: &'a Recorder<'a>,
    log: Log,
    client: u32,
    deduplication: Deduplication,
    acknowledged: Cell<usize>,
    last_error: RefCell<String>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(
        recorder: &'a Recorder,
        log: Log,
        client: u32,
        deduplication: Deduplication,
    ) -> Writer<'a> {
        let (acknowledged, last_error) = Default::default();
        Writer { recorder, log, client, deduplication, acknowledged, last_error }
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.acknowledged.get()
    }

    /// Appends until it is dropped.
    pub(super) async fn run(&self, pace: &Pace) {
        let mut batch = BatchName { client: self.client, number: 0 };
        loop {
            pace.wait().await;
            let Some(replica) = self.recorder.choose(self.log) else { continue };
            let outcome = self.append(&replica, batch).await;
            let is_done = match outcome {
                Outcome::Refused => false,
                _ if self.deduplication == Deduplication::Expected => true,
                Outcome::Acknowledged => fastrand::u32(..LOST_ONE_OF) > 0,
                Outcome::Unknown => false,
            };
            batch.number += u32::from(is_done);
        }
    }

    async fn append(&self, replica: &Replica, batch: BatchName) -> Outcome {
        let (log, by) = (self.log, replica.run);
        let options = self.options(replica, batch);
        self.recorder.note(Event::AppendRequested { log, of: by, batch });
        let appending = async {
            let records = content::batch_of(batch);
            if batch.number.is_multiple_of(3) {
                Partition::append_many([(&replica.partition, records, options)]).await.remove(0)
            } else {
                replica.partition.append(records, options).await
            }
        };
        let (outcome, error) = match timeout(TIMEOUT, appending).await {
            Ok(Ok(appended)) => {
                // The checkers must know the epoch in which the node has answered.
                self.recorder.sample(log);
                let start = appended.base_offset.0;
                let end = start + u64::from(appended.records);
                let placed = PlacedBatch { batch: Some(batch), start, end, epoch: appended.epoch };
                let expected = options.expected_offset.map(|offset| offset.0);
                self.recorder.note(Event::Acknowledged { log, by, placed, expected });
                self.acknowledged.update(|count| count + 1);
                return Outcome::Acknowledged;
            }
            Ok(Err(error @ AppendError::Unknown { .. })) => (Outcome::Unknown, error.to_string()),
            Ok(Err(error)) => (Outcome::Refused, error.to_string()),
            Err(elapsed) => (Outcome::Unknown, elapsed.to_string()),
        };
        self.last_error.replace(format!("{by}: {error}"));
        outcome
    }

    fn options(&self, replica: &Replica, batch: BatchName) -> AppendOptions {
        match self.deduplication {
            Deduplication::Sequence => {
                let producer =
                    Producer { id: self.client.into(), epoch: 1, sequence: batch.number.into() };
                AppendOptions { producer, ..AppendOptions::default() }
            }
            Deduplication::Expected => AppendOptions {
                expected_offset: Some(replica.partition.watermarks().log_end),
                ..AppendOptions::default()
            },
        }
    }
}

impl fmt::Display for Writer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stream = self.recorder.name(self.log);
        write!(f, "writer {} of {stream} ({})", self.client, self.last_error.borrow())
    }
}

/// Follows a log, asks for its end and reads at random offsets, until it is dropped.
pub(super) async fn read(recorder: &Recorder<'_>, log: Log, pace: &Pace) {
    let mut next = Offset::ZERO;
    loop {
        pace.wait().await;
        let Some(replica) = recorder.choose(log) else { continue };
        let watermarks = replica.partition.watermarks();
        let (kind, read) = match fastrand::u8(..3) {
            0 => (ReadKind::Committed, Read { wait: Wait::UpTo(TIMEOUT / 4), ..Read::from(next) }),
            1 => {
                let freshness = Freshness::Latest;
                (ReadKind::Fresh, Read { freshness, ..Read::from(watermarks.committed) })
            }
            _ => {
                let from = fastrand::u64(watermarks.log_start.0..=watermarks.committed.0);
                (ReadKind::Committed, Read::from(Offset(from)))
            }
        };
        let began = recorder.now();
        match timeout(TIMEOUT, replica.partition.read(read)).await {
            Ok(Ok(answer)) => {
                let batches = answer.batches.iter().map(content::placed).collect();
                let committed = answer.watermarks.committed.0;
                let found = ReadResult { log, by: replica.run, began, committed, batches };
                recorder.note(Event::Read { kind, found });
                next = answer.next_offset;
            }
            Ok(Err(ReadError::BelowLogStart { log_start, .. })) => next = log_start,
            // A replica may refuse a read. The whole logs must be readable at the end.
            _ => {}
        }
    }
}
