//! How much of a long sweep runs: a sample by default, and all of it with `PALISADE_FULL_SWEEPS`,
//! which `.ci/run` sets.

use std::ops::Range;

/// A sample takes one in this many operations or seeds.
const STRIDE: u64 = 10;

/// A sample takes all of this many first operations, so that a short sweep is complete.
const FIRST_OPERATIONS: u64 = 8;

/// The part of a sweep that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sweep {
    /// Every case.
    Full,
    /// About a tenth of the cases, always the same ones.
    Sample,
}

impl Sweep {
    /// Returns the choice of this test run.
    #[must_use]
    pub fn chosen() -> Sweep {
        if std::env::var_os("PALISADE_FULL_SWEEPS").is_some() { Sweep::Full } else { Sweep::Sample }
    }

    /// Returns the numbers of the operations to crash at, from 1 and without end. Samples with
    /// different `phase`s take different operations.
    pub fn operations(self, phase: u64) -> impl Iterator<Item = u64> {
        (1..).filter(move |operation| {
            self == Sweep::Full
                || *operation <= FIRST_OPERATIONS
                || operation % STRIDE == phase % STRIDE
        })
    }

    /// Returns the cases to run, starting with the first.
    pub fn cases<T>(self, all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        let numbered = (0..).zip(all);
        numbered
            .filter(move |(at, _)| self == Sweep::Full || at % STRIDE == 0)
            .map(|(_, case)| case)
    }

    /// Returns the seeds to run, of which there is at least one.
    #[must_use]
    pub fn seeds(self, all: Range<u64>) -> Range<u64> {
        match self {
            Sweep::Full => all,
            Sweep::Sample => all.start..all.start + (all.end - all.start).div_ceil(STRIDE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_sweep_leaves_nothing_out() {
        assert!(Sweep::Full.operations(3).take(100).eq(1..=100));
        assert!(Sweep::Full.cases(0..20).eq(0..20));
        assert_eq!(Sweep::Full.seeds(10..70), 10..70);
    }

    #[test]
    fn sample_takes_the_first_operations_and_then_every_tenth() {
        let operations: Vec<u64> = Sweep::Sample.operations(2).take(11).collect();

        assert_eq!(operations, [1, 2, 3, 4, 5, 6, 7, 8, 12, 22, 32]);
        assert!(Sweep::Sample.cases(3..14).eq([3, 13]));
        assert_eq!(Sweep::Sample.seeds(10..70), 10..16);
        assert_eq!(Sweep::Sample.seeds(0..1), 0..1);
    }
}
