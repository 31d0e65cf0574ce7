//! Chooses the size of new bulk files. No I/O.
//!
//! Each pack costs several syncs, so heavy traffic gets large files. Light traffic gets small ones,
//! which take less disk space and are recovered sooner.

/// A new file has room for this many times the frames of the last one.
const GROWTH: u64 = 4;

/// The traffic is light if it does not fill the smallest file within this many ticks.
const WINDOW_TICKS: u32 = 10;

/// All sizes are the bytes for frames in one file. They are zero if there are no bulk files.
#[derive(Debug)]
pub(super) struct BulkSizes {
    pub(super) bytes_min: u64,
    bytes_max: u64,
    next_bytes: u64,
    window_bytes: u64,
    window_ticks: u32,
    is_light: bool,
}

impl BulkSizes {
    pub(super) fn new(bytes_min: u64, bytes_max: u64) -> BulkSizes {
        BulkSizes {
            bytes_min,
            bytes_max,
            next_bytes: bytes_min,
            window_bytes: 0,
            window_ticks: 0,
            is_light: false,
        }
    }

    /// Records a frame that belongs in a bulk file.
    pub(super) fn note_frame(&mut self, bytes: usize) {
        self.window_bytes += bytes as u64;
        if self.window_bytes >= self.bytes_min {
            self.end_window();
        }
    }

    /// Advances the time by a second, and returns whether the traffic is light.
    pub(super) fn tick(&mut self) -> bool {
        self.window_ticks += 1;
        if self.window_ticks == WINDOW_TICKS {
            self.end_window();
        }
        self.is_light
    }

    fn end_window(&mut self) {
        self.is_light = self.window_bytes < self.bytes_min;
        self.window_bytes = 0;
        self.window_ticks = 0;
    }

    pub(super) fn note_closed(&mut self, used_bytes: u64) {
        self.next_bytes = (GROWTH * used_bytes).min(self.bytes_max);
    }

    /// The size of the largest file that the traffic is worth.
    pub(super) fn largest_bytes(&self) -> u64 {
        if self.is_light { self.bytes_min } else { self.bytes_max }
    }

    /// The size of the next file, which grows only up to `spare_bytes`.
    pub(super) fn next_bytes(&self, spare_bytes: u64) -> u64 {
        self.next_bytes.min(spare_bytes).min(self.largest_bytes()).max(self.bytes_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_grow_up_to_the_limit_and_the_spare_space() {
        let mut sizes = BulkSizes::new(100, 1_000);

        let next =
            [(10, 5_000), (90, 5_000), (350, 5_000), (990, 500), (990, 0)].map(|(used, spare)| {
                sizes.note_closed(used);
                sizes.next_bytes(spare)
            });

        assert_eq!(next, [100, 360, 1_000, 500, 100]);
    }

    #[test]
    fn trickle_gets_small_files() {
        for (bytes_per_tick, expected) in [(9, 100), (11, 1_000)] {
            let mut sizes = BulkSizes::new(100, 1_000);
            sizes.note_closed(900);

            for _ in 0..3 * WINDOW_TICKS {
                sizes.note_frame(bytes_per_tick);
                sizes.tick();
            }

            assert_eq!(sizes.next_bytes(u64::MAX), expected);
        }
    }
}
