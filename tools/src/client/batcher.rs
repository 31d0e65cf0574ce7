//! Splits the input of `palisade produce` into batches, and passes each to a partition's writer.
//!
//! A batch is sent when it is full, or when the input pauses for longer than the linger.

use std::io::{self, BufReader, Read};
use std::sync::OnceLock;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::Context;
use palisade_cli::{Partitioner, ProduceArgs};
use palisade_engine::compaction::TOMBSTONE_HEADER;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_raw_ring::stopwatch::Stopwatch;
use palisade_sidecar::client::{Compression, Record, RecordBatch, RecordBatchBuilder, WallTime};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::sync::mpsc::Sender;

use super::framing::Framing;
use super::partitioner::partition_of;

/// A batch is sent once it reaches this size, even if it has fewer than `--batch` records.
const BATCH_BYTES_TARGET: usize = 256 << 10;

/// All open batches are sent once they hold this much together.
const OPEN_BYTES_MAX: usize = 16 << 20;

const INPUT_BYTES: usize = 256 << 10;

/// Spreadsheets start a UTF-8 file with this mark. Concatenated files have it on later lines too.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The queue that feeds one writer.
pub(super) type BatchQueue = Sender<RecordBatch>;

/// The rules for turning the input into batches.
pub(super) struct Batcher {
    framing: Framing,
    records_max: u32,
    /// `None` if the same input must produce the same batches, however slowly it arrives.
    linger: Option<Duration>,
    key_separator: Option<Vec<u8>>,
    partitioner: Partitioner,
    has_tombstones: bool,
    headers: Vec<(String, String)>,
    compression: Compression,
    first_without_key: OnceLock<u64>,
}

impl Batcher {
    pub(super) fn new(args: &ProduceArgs) -> Batcher {
        Batcher {
            framing: Framing::of(args.framed),
            records_max: args.batch,
            partitioner: args.partitioner,
            has_tombstones: args.tombstones,
            linger: args.producer.is_none().then_some(args.linger),
            key_separator: args.key_separator.clone().map(String::into_bytes),
            headers: args.header.iter().cloned().chain(args.delay.map(delay_header)).collect(),
            compression: args.compression.into(),
            first_without_key: OnceLock::new(),
        }
    }

    /// Reads standard input to its end, or until a writer has failed. `opened` has the queues of
    /// the writers, ordered by partition.
    pub(super) fn read_batches(&self, opened: Receiver<BatchQueue>) -> anyhow::Result<()> {
        let mut input =
            BufReader::with_capacity(INPUT_BYTES, Input(OpenBatches::new(self, opened)));
        let headers = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let headers = headers.collect::<Vec<_>>();
        let mut line = Vec::new();
        let tombstone_headers = [&headers[..], &[(TOMBSTONE_HEADER, &[][..])]].concat();
        // A file may end with blank lines, which a compacted stream would refuse for lack of a key.
        let mut blank_lines = Vec::new();
        let mut read_all = || {
            for number in 1u64.. {
                if !self.framing.read(&mut input, &mut line).context("reading standard input")? {
                    break;
                }
                if number == 1 && self.has_utf16_key(&line) {
                    eprintln!(
                        "palisade: the input starts with a UTF-16 byte order mark, so equal keys \
                         may not match; convert it with `iconv -f UTF-16 -t UTF-8`"
                    );
                }
                if self.has_text_keys() && matches!(line[..], [] | [b'\r']) {
                    blank_lines.push(line.clone());
                    continue;
                }
                let batches = &mut input.get_mut().0;
                let first = number - blank_lines.len() as u64;
                let held = std::mem::take(&mut blank_lines);
                for (number, line) in (first..).zip(held.iter().chain([&line])) {
                    let record = self.record_of(line, &headers);
                    if record.key().is_none() {
                        self.first_without_key.get_or_init(|| number);
                    }
                    let pushed = if self.is_tombstone(&record) {
                        batches.push(&record.with_headers(&tombstone_headers))
                    } else {
                        batches.push(&record)
                    };
                    pushed.with_context(|| format!("record {number} of standard input"))?;
                }
                if batches.has_failed {
                    break;
                }
            }
            anyhow::Ok(())
        };
        let outcome = read_all();
        // The records before an error are complete, so send them.
        input.get_mut().0.send_all();
        outcome
    }

    fn is_tombstone(&self, record: &Record<'_>) -> bool {
        // A line of a file from Windows keeps its carriage return.
        let is_empty = record.value().is_empty()
            || (self.framing == Framing::Lines && record.value() == b"\r");
        self.has_tombstones && record.key().is_some() && is_empty
    }

    fn has_utf16_key(&self, line: &[u8]) -> bool {
        self.has_text_keys() && matches!(line, [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
    }

    fn has_text_keys(&self) -> bool {
        self.key_separator.is_some() && self.framing == Framing::Lines
    }

    /// Returns the number of the first record that had no key.
    pub(super) fn first_without_key(&self) -> Option<u64> {
        self.first_without_key.get().copied()
    }

    fn record_of<'a>(&self, line: &'a [u8], headers: &'a [(&'a str, &'a [u8])]) -> Record<'a> {
        let separated = self.key_separator.as_ref().and_then(|separator| {
            let text =
                line.strip_prefix(BYTE_ORDER_MARK).filter(|_| self.framing == Framing::Lines);
            let line = text.unwrap_or(line);
            let at = line.windows(separator.len()).position(|window| window == separator)?;
            Some(Record::new(&line[at + separator.len()..]).with_key(&line[..at]))
        });
        let is_plain = self.key_separator.is_none() && headers.is_empty();
        let timestamp = if is_plain { WallTime::UNKNOWN } else { SystemClock.wall() };
        separated.unwrap_or(Record::new(line)).with_headers(headers).with_timestamp(timestamp)
    }
}

/// The batch that is being filled for each writer.
struct OpenBatches<'a> {
    rules: &'a Batcher,
    opened: Receiver<BatchQueue>,
    writers: Vec<(BatchQueue, RecordBatchBuilder)>,
    /// The writer that gets the records without a key.
    turn: usize,
    open_bytes: usize,
    /// The age of the oldest record that has not been sent.
    oldest: Stopwatch,
    /// Whether a writer has failed. It reports its own error.
    has_failed: bool,
}

impl<'a> OpenBatches<'a> {
    fn new(rules: &'a Batcher, opened: Receiver<BatchQueue>) -> OpenBatches<'a> {
        let writers: Vec<_> =
            opened.try_iter().map(|queue| (queue, RecordBatch::builder(0))).collect();
        // Start at a random partition, so that many short runs do not all go to the first one.
        let turn = if rules.linger.is_some() { fastrand::usize(..writers.len()) } else { 0 };
        OpenBatches {
            rules,
            opened,
            writers,
            turn,
            open_bytes: 0,
            oldest: Stopwatch::start(),
            has_failed: false,
        }
    }

    fn push(&mut self, record: &Record<'_>) -> anyhow::Result<()> {
        let partitions = u32::try_from(self.writers.len())?;
        let hashed = record.key().map(|key| partition_of(self.rules.partitioner, key, partitions));
        let choose = |turn| hashed.map_or(turn, |index| index as usize);
        let mut index = choose(self.turn);
        if self.try_push(index, record).is_err() {
            // The record may fit into an empty batch.
            self.send(index);
            index = choose(self.turn);
            self.send(index);
            self.try_push(index, record)?;
        }
        let batch = &self.writers[index].1;
        if batch.records() >= self.rules.records_max || batch.payload_bytes() >= BATCH_BYTES_TARGET
        {
            self.send(index);
        } else if self.open_bytes >= OPEN_BYTES_MAX {
            self.send_all();
        }
        Ok(())
    }

    fn try_push(&mut self, index: usize, record: &Record<'_>) -> anyhow::Result<()> {
        let batch = &mut self.writers[index].1;
        let before = batch.payload_bytes();
        batch.push_record(record)?;
        if self.open_bytes == 0 {
            self.oldest = Stopwatch::start();
        }
        self.open_bytes += batch.payload_bytes() - before;
        Ok(())
    }

    fn send(&mut self, index: usize) {
        let (queue, open) = &mut self.writers[index];
        if open.records() == 0 {
            return;
        }
        self.open_bytes -= open.payload_bytes();
        let batch = std::mem::replace(open, RecordBatch::builder(0)).finish();
        let batch =
            batch.compressed(self.rules.compression).expect("the flag names a codec of this build");
        self.has_failed = self.has_failed || queue.blocking_send(batch).is_err();
        if index == self.turn {
            self.writers
                .extend(self.opened.try_iter().map(|queue| (queue, RecordBatch::builder(0))));
            self.turn = (self.turn + 1) % self.writers.len();
        }
    }

    fn send_all(&mut self) {
        (0..self.writers.len()).for_each(|index| self.send(index));
    }
}

/// Standard input. Before a read would block beyond the linger, it sends the open batches.
struct Input<'a>(OpenBatches<'a>);

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let stdin = io::stdin();
        let batches = &mut self.0;
        if let Some(linger) = batches.rules.linger.filter(|_| batches.open_bytes > 0) {
            let left = Timespec::try_from(linger.saturating_sub(batches.oldest.elapsed())).ok();
            if poll(&mut [PollFd::new(&stdin, PollFlags::IN)], left.as_ref())? == 0 {
                batches.send_all();
            }
        }
        Ok(rustix::io::read(&stdin, buffer)?)
    }
}

fn delay_header(delay: std::time::Duration) -> (String, String) {
    (palisade_sidecar::client::DELAY_HEADER.to_owned(), delay.as_millis().to_string())
}
