//! The read loop of one thread. It runs several readers, each of which loops over its own part of
//! the log.

use std::time::Duration;

use palisade_engine::error::ReadError;
use palisade_engine::id::Offset;
use palisade_engine::{Partition, Read};
use palisade_raw_ring::stopwatch::Stopwatch;

use super::calls::Calls;
use super::meter::Stop;
use super::recorder::Recorder;

const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The range of offsets that one reader loops over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Offset,
    pub(crate) end: Offset,
}

/// Splits `whole` into at most `parts` non-empty spans that start on batch boundaries.
pub(crate) fn split(whole: Span, batch_records: u64, parts: u64) -> Vec<Span> {
    let batches = (whole.end.0 - whole.from.0) / batch_records;
    let parts = parts.clamp(1, batches.max(1));
    let at = |part: u64| Offset(whole.from.0 + batches * part / parts * batch_records);
    (0..parts)
        .map(|part| Span {
            from: at(part),
            end: if part + 1 == parts { whole.end } else { at(part + 1) },
        })
        .collect()
}

/// The read workload of one thread.
pub(crate) struct Scanner<'a> {
    pub(crate) partition: &'a Partition,
    pub(crate) spans: Vec<Span>,
    pub(crate) bytes_max: usize,
    pub(crate) record_bytes: u64,
}

struct Completion {
    next: Offset,
    records: u64,
    latency: Duration,
}

impl Scanner<'_> {
    /// Reads until `stop` is set, then waits for the reads in flight.
    pub(crate) fn run(&self, recorder: &Recorder, stop: &Stop) {
        let clock = Stopwatch::start();
        let mut calls = Calls::new();
        // Reads that hit backpressure. They are retried when another read completes, or after a
        // timeout.
        let mut retries: Vec<(usize, Offset)> = Vec::new();
        for (reader, span) in self.spans.iter().enumerate() {
            calls.push(self.read(reader, span.from, &clock));
        }
        while calls.len() > 0 || !(retries.is_empty() || stop.is_set()) {
            let answer = calls.wait(STOP_CHECK_INTERVAL);
            if !stop.is_set() {
                for (reader, from) in retries.drain(..) {
                    calls.push(self.read(reader, from, &clock));
                }
            }
            let Some((reader, from, result)) = answer else { continue };
            match result {
                Ok(done) => {
                    recorder.record(done.latency, done.records, done.records * self.record_bytes);
                    let span = self.spans[reader];
                    let from = if done.next < span.end { done.next } else { span.from };
                    if !stop.is_set() {
                        calls.push(self.read(reader, from, &clock));
                    }
                }
                Err(ReadError::Busy { .. }) => {
                    recorder.record_busy();
                    retries.push((reader, from));
                }
                Err(error) => recorder.record_error(error),
            }
        }
    }

    async fn read(
        &self,
        reader: usize,
        from: Offset,
        clock: &Stopwatch,
    ) -> (usize, Offset, Result<Completion, ReadError>) {
        let started = clock.elapsed();
        let read = Read { bytes_max: self.bytes_max, ..Read::from(from) };
        let result = self.partition.try_read(read).await.map(|answer| Completion {
            next: answer.next_offset,
            records: answer.next_offset.0.saturating_sub(from.0),
            latency: clock.elapsed().saturating_sub(started),
        });
        (reader, from, result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_begin_at_batches_and_cover_the_whole() {
        let whole = Span { from: Offset(100), end: Offset(100 + 10 * 7) };

        let parts = split(whole, 7, 3);

        assert_eq!(parts.first().map(|span| span.from), Some(whole.from));
        assert_eq!(parts.last().map(|span| span.end), Some(whole.end));
        assert!(parts.windows(2).all(|pair| pair[0].end == pair[1].from));
        assert!(parts.iter().all(|span| (span.from.0 - 100) % 7 == 0 && span.from < span.end));
        assert_eq!(split(whole, 7, 100).len(), 10);
    }
}
