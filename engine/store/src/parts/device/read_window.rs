//! Decides how many bytes of reads may be in flight beside appends, from the latency of their
//! writes. No I/O and no clock.
//!
//! The window grows while writes take less than 1.5 times as long as they do without reads, and
//! shrinks faster when they take longer. Linux's Kyber scheduler works alike, with fixed targets.

use std::ops::RangeInclusive;
use std::time::Duration;

use palisade_engine_format::id::BLOCK_BYTES;

/// Writes are compared with those of the same power of two in blocks.
const SIZE_CLASSES: usize = 11;

/// The fractions (1/n) by which one write changes the window. It settles where about one write in
/// five is slow.
const GROWTH_SHARE: usize = 32;
const SHRINK_SHARE: usize = 8;

#[derive(Debug)]
pub(super) struct ReadWindow {
    limits: RangeInclusive<usize>,
    bytes: usize,
    /// The moving average of the latency that reads have hardly affected. Zero is unknown.
    baselines: [Duration; SIZE_CLASSES],
}

impl ReadWindow {
    pub(super) fn new(bytes_min: usize, bytes_max: usize) -> ReadWindow {
        let limits = bytes_min..=bytes_max.max(bytes_min);
        ReadWindow { limits, bytes: bytes_min, baselines: Default::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    fn is_smallest(&self) -> bool {
        self.bytes == *self.limits.start()
    }

    /// Records a durable write, and the bytes of reads that were in flight beside it.
    pub(super) fn record(&mut self, write_bytes: usize, latency: Duration, read_bytes: usize) {
        let class = ((write_bytes / BLOCK_BYTES).max(1).ilog2() as usize).min(SIZE_CLASSES - 1);
        let baseline = self.baselines[class];
        let (min, max) = self.limits.clone().into_inner();
        // Reads may never pause, so the smallest window must also correct the baseline.
        if read_bytes == 0 || self.is_smallest() {
            self.baselines[class] = if baseline.is_zero() {
                latency
            } else {
                (baseline * 15 + latency.min(baseline * 2)) / 16
            };
        }
        if read_bytes > 0 && latency > baseline * 3 / 2 {
            self.bytes = (self.bytes - self.bytes / SHRINK_SHARE).max(min);
        } else if 2 * read_bytes >= self.bytes {
            // A window that the reads do not use proves nothing.
            self.bytes = (self.bytes + self.bytes / GROWTH_SHARE + 1).min(max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The window in KiB on a device whose writes take 1 ms, plus a delay for each KiB of reads.
    fn settled_kib(delay_nanos: u64) -> usize {
        let mut window = ReadWindow::new(128 << 10, 4 << 20);
        for round in 0..1_000 {
            let read_bytes = if round < 10 { 0 } else { window.bytes() };
            let nanos = 1_000_000 + delay_nanos * (read_bytes >> 10) as u64;
            window.record(16 << 10, Duration::from_nanos(nanos), read_bytes);
        }
        window.bytes() >> 10
    }

    #[test]
    fn window_settles_where_reads_add_half_of_the_latency() {
        assert_eq!(settled_kib(0), 4096);
        assert!((850..1_050).contains(&settled_kib(500)));
        assert!(settled_kib(50_000) < 160);
    }
}
