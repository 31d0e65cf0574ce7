//! Detects voters that answer pings but apply nothing, as when their disk hangs. No I/O.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A voter is stalled once it has stood still behind another at this many samples in a row.
pub(crate) const SAMPLES: u32 = 6;

/// The applied index of each live voter, and for how many samples it has stood still.
#[derive(Debug, Default)]
pub(crate) struct Progress(Mutex<BTreeMap<String, (u64, u32)>>);

impl Progress {
    pub(crate) fn sample(&self, applied: Vec<(String, u64)>) {
        let highest = applied.iter().map(|(_, index)| *index).max().unwrap_or(0);
        let mut voters = self.lock();
        let before = std::mem::take(&mut *voters);
        for (name, index) in applied {
            let stuck = before.get(&name).filter(|(known, _)| *known == index && index < highest);
            voters.insert(name, (index, stuck.map_or(0, |(_, count)| count.saturating_add(1))));
        }
    }

    pub(crate) fn is_stalled(&self, name: &str) -> bool {
        self.lock().get(name).is_some_and(|(_, samples)| *samples >= SAMPLES)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (u64, u32)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_voter_that_stands_still_behind_another_is_stalled() {
        let progress = Progress::default();
        let names = ["idle", "slow", "hung"];

        for step in 0..=u64::from(SAMPLES) {
            assert!(!progress.is_stalled("hung"));
            progress.sample(names.map(str::to_owned).into_iter().zip([99, step, 5]).collect());
        }

        assert_eq!(names.map(|name| progress.is_stalled(name)), [false, false, true]);
    }
}
