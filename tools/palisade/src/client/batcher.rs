//! Splits the input of `palisade produce` into batches, and chooses the partition of each.
//!
//! A batch is sent when it is full, or when the input pauses for longer than the linger.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::OnceLock;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::{Context, bail};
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
use crate::lines::{is_utf16, starts_wide_text};
use crate::outcome::Refusal;

/// A batch is sent once it reaches this size, even if it has fewer than `--batch` records.
const BATCH_BYTES_TARGET: usize = 256 << 10;

/// All open batches are sent once they hold this much together.
const OPEN_BYTES_MAX: usize = 16 << 20;

const INPUT_BYTES: usize = 256 << 10;

/// Spreadsheets start a UTF-8 file with this mark. Concatenated files have it on later lines too.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Where the batches go.
pub(super) struct Destination {
    pub(super) partitions: Vec<u32>,
    /// The partitions that are added while the input is read.
    pub(super) grown: Receiver<u32>,
    /// Takes each batch with its partition.
    pub(super) queue: Sender<(u32, RecordBatch)>,
}

/// The blank lines since the last record.
#[derive(Default)]
struct BlankLines {
    empty: u64,
    /// Those of a file from Windows, which keep their carriage return.
    with_return: u64,
}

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
            partitioner: args.partitioner.unwrap_or_default(),
            has_tombstones: args.tombstones,
            linger: args.producer.is_none().then_some(args.linger),
            key_separator: args.key_separator.clone().map(String::into_bytes),
            headers: args.header.iter().cloned().chain(args.delay.map(delay_header)).collect(),
            compression: args.compression.into(),
            first_without_key: OnceLock::new(),
        }
    }

    /// Reads standard input to its end, or until nobody takes the batches. `needs_keys` finds out
    /// whether the stream refuses records without a key.
    pub(super) fn read_batches(
        &self,
        destination: Destination,
        needs_keys: impl Fn() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let mut input =
            BufReader::with_capacity(INPUT_BYTES, Input(OpenBatches::new(self, destination)));
        let outcome = self.read_records(&mut input, needs_keys);
        // The records before an error are complete, so send them.
        input.get_mut().0.send_all();
        outcome
    }

    fn read_records(
        &self,
        input: &mut BufReader<Input<'_>>,
        needs_keys: impl Fn() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let headers = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let headers = headers.collect::<Vec<_>>();
        let tombstone_headers = [&headers[..], &[(TOMBSTONE_HEADER, &[][..])]].concat();
        let push = |batches: &mut OpenBatches<'_>, number: u64, line: &[u8]| {
            let record = self.record_of(line, &headers);
            if record.key().is_none() {
                self.first_without_key.get_or_init(|| number);
            }
            let is_tombstone = self.is_tombstone(&record);
            let record =
                if is_tombstone { record.with_headers(&tombstone_headers) } else { record };
            batches.push(&record).with_context(|| format!("record {number} of standard input"))
        };
        // Blank lines between keyed ones are records, unless the stream would refuse them.
        let mut answer = None;
        let mut skips_blanks = || match answer {
            Some(known) => Ok(known),
            None => needs_keys().inspect(|needs_keys| answer = Some(*needs_keys)),
        };
        let mut blanks = BlankLines::default();
        let mut line = Vec::new();
        for number in 1u64.. {
            if !self.framing.read(input, &mut line).context("reading standard input")? {
                break;
            }
            self.check_line(input, number, &line)?;
            if self.has_text_keys() {
                match line[..] {
                    [] => blanks.empty += 1,
                    [b'\r'] => blanks.with_return += 1,
                    _ => {}
                }
                if matches!(line[..], [] | [b'\r'])
                    || line.trim_ascii_start().is_empty() && skips_blanks()?
                {
                    continue;
                }
            }
            let batches = &mut input.get_mut().0;
            let BlankLines { empty, with_return } = std::mem::take(&mut blanks);
            let count = empty + with_return;
            if count > 0 && !skips_blanks()? {
                for index in 0..count {
                    let blank: &[u8] = if index < empty { b"" } else { b"\r" };
                    push(batches, number - count + index, blank)?;
                }
            }
            push(batches, number, &line)?;
            if batches.has_failed {
                break;
            }
        }
        Ok(())
    }

    /// Refuses text whose line ends or keys would be misread.
    fn check_line(
        &self,
        input: &mut BufReader<impl Read>,
        number: u64,
        line: &[u8],
    ) -> anyhow::Result<()> {
        // Without keys, a later line is binary data rather than the start of another file.
        let is_text = self.has_text_keys() || (self.framing == Framing::Lines && number == 1);
        let is_wide =
            || if number == 1 { starts_wide_text(line, input.buffer()) } else { is_utf16(line) };
        if is_text && is_wide() {
            bail!(Refusal(format!(
                "line {number} of standard input is UTF-16 or UTF-32, by its byte order mark or its \
                 zero bytes; convert the input with `iconv -f UTF-16 -t UTF-8`, or send binary \
                 records with --framed"
            )));
        }
        if number == 1
            && self.has_text_keys()
            && line.split(|byte| *byte == b'\r').skip(1).any(|rest| self.split(rest).is_some())
            && input.fill_buf().context("reading standard input")?.is_empty()
        {
            bail!(Refusal(
                "the lines of standard input end with a carriage return alone; convert them with \
                 `tr '\\r' '\\n'`, or send one such record with --framed"
                    .to_owned()
            ));
        }
        Ok(())
    }

    fn is_tombstone(&self, record: &Record<'_>) -> bool {
        // A line of a file from Windows keeps its carriage return.
        let is_empty = record.value().is_empty()
            || (self.framing == Framing::Lines && record.value() == b"\r");
        self.has_tombstones && record.key().is_some() && is_empty
    }

    fn has_text_keys(&self) -> bool {
        self.key_separator.is_some() && self.framing == Framing::Lines
    }

    /// Returns the number of the first record that had no key.
    pub(super) fn first_without_key(&self) -> Option<u64> {
        self.first_without_key.get().copied()
    }

    /// Splits a line into its key and its value, if it has the separator.
    fn split<'a>(&self, line: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        let separator = self.key_separator.as_ref()?;
        let at = line.windows(separator.len()).position(|window| window == separator)?;
        Some((&line[..at], &line[at + separator.len()..]))
    }

    fn record_of<'a>(&self, line: &'a [u8], headers: &'a [(&'a str, &'a [u8])]) -> Record<'a> {
        let text = line.strip_prefix(BYTE_ORDER_MARK).filter(|_| self.framing == Framing::Lines);
        let separated =
            self.split(text.unwrap_or(line)).map(|(key, value)| Record::new(value).with_key(key));
        let is_plain = self.key_separator.is_none() && headers.is_empty();
        let timestamp = if is_plain { WallTime::UNKNOWN } else { SystemClock.wall() };
        separated.unwrap_or(Record::new(line)).with_headers(headers).with_timestamp(timestamp)
    }
}

/// The batch that is being filled for each partition.
struct OpenBatches<'a> {
    rules: &'a Batcher,
    destination: Destination,
    /// Has one entry for each of the destination's partitions, most of which may never be used.
    open: Vec<Option<Box<RecordBatchBuilder>>>,
    /// The index of the partition that gets the records without a key.
    turn: usize,
    open_bytes: usize,
    /// The age of the oldest record that has not been sent.
    oldest: Stopwatch,
    /// Whether the batches are no longer taken. The receiver reports its own error.
    has_failed: bool,
}

impl<'a> OpenBatches<'a> {
    fn new(rules: &'a Batcher, destination: Destination) -> OpenBatches<'a> {
        let open: Vec<_> = destination.partitions.iter().map(|_| None).collect();
        // Start at a random partition, so that many short runs do not all go to the first one.
        let turn = if rules.linger.is_some() { fastrand::usize(..open.len()) } else { 0 };
        OpenBatches {
            rules,
            destination,
            open,
            turn,
            open_bytes: 0,
            oldest: Stopwatch::start(),
            has_failed: false,
        }
    }

    fn push(&mut self, record: &Record<'_>) -> anyhow::Result<()> {
        let partitions = u32::try_from(self.open.len())?;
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
        let is_full = self.open[index].as_ref().is_some_and(|batch| {
            batch.records() >= self.rules.records_max || batch.payload_bytes() >= BATCH_BYTES_TARGET
        });
        if is_full {
            self.send(index);
        } else if self.open_bytes >= OPEN_BYTES_MAX {
            self.send_all();
        }
        Ok(())
    }

    fn try_push(&mut self, index: usize, record: &Record<'_>) -> anyhow::Result<()> {
        let batch = self.open[index].get_or_insert_with(|| Box::new(RecordBatch::builder()));
        let before = batch.payload_bytes();
        batch.push_record(record)?;
        if self.open_bytes == 0 {
            self.oldest = Stopwatch::start();
        }
        self.open_bytes += batch.payload_bytes() - before;
        Ok(())
    }

    fn send(&mut self, index: usize) {
        let Some(open) = self.open[index].take().filter(|open| open.records() > 0) else { return };
        self.open_bytes -= open.payload_bytes();
        let batch = open.finish().compressed(self.rules.compression);
        let batch = batch.expect("the flag names a codec of this build");
        let Destination { partitions, grown, queue } = &mut self.destination;
        self.has_failed =
            self.has_failed || queue.blocking_send((partitions[index], batch)).is_err();
        if index == self.turn {
            partitions.extend(grown.try_iter());
            self.open.resize_with(partitions.len(), || None);
            self.turn = (self.turn + 1) % self.open.len();
        }
    }

    fn send_all(&mut self) {
        (0..self.open.len()).for_each(|index| self.send(index));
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
