//! Leaves out the faults that a failure does not need.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::fault_mix::FaultNumbers;
use crate::seeds::{PROGRESS_EVERY, show_progress};
use crate::{Check, Report};

/// Returns a failure of the same kind from which no single fault can be removed, or the smallest one
/// that was found within `time_max`. `run` repeats the seed with only the given faults.
#[expect(clippy::disallowed_methods, reason = "the limit and the progress are in real time")]
pub(crate) fn shrink(
    failed: Report,
    time_max: Duration,
    run: impl Fn(FaultNumbers) -> Report,
) -> Report {
    let first = failed.violations[0].clone();
    let began = Instant::now();
    let shown_at = Cell::new(began);
    let runs = Cell::new(0);
    let attempt = |kept: FaultNumbers| {
        if began.elapsed() >= time_max {
            return None;
        }
        if shown_at.get().elapsed() >= PROGRESS_EVERY {
            shown_at.set(Instant::now());
            let left_s = time_max.saturating_sub(began.elapsed()).as_secs();
            show_progress(&format!(
                "shrinking: {} runs, trying {} faults, at most {left_s} s left",
                runs.get(),
                kept.len()
            ));
        }
        runs.set(runs.get() + 1);
        let report = run(kept);
        let found = report.violations.first()?;
        // A script may fail merely because one of its faults is missing.
        let is_same = found.check == first.check && (found.check != Check::Run || *found == first);
        is_same.then_some(report)
    };
    let numbers = Vec::from_iter(failed.fault_numbers.iter().copied());
    // A removal changes the timing of all that follows, so a failure can need a fault only by
    // chance. Short runs of faults avoid that, and most failures need no more.
    let short = (0..=2).flat_map(|length| match length {
        0 => vec![FaultNumbers::new()],
        _ => numbers.windows(length).map(|it| it.iter().copied().collect()).collect(),
    });
    let mut shrunk =
        short.filter(|it| it.len() < numbers.len()).find_map(attempt).unwrap_or(failed);
    loop {
        let kept = shrunk.fault_numbers.clone();
        let without = |number: &usize| kept.iter().copied().filter(|it| it != number).collect();
        match kept.iter().rev().map(without).find_map(attempt) {
            Some(smaller) => shrunk = smaller,
            None => return shrunk,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_needed_faults_stay_and_another_kind_of_failure_does_not_count() {
        let run = |kept: FaultNumbers| {
            let mut report = Report { fault_numbers: kept.clone(), ..Report::default() };
            if [1, 4, 6].iter().all(|needed| kept.contains(needed)) {
                report.fail(Check::Safety, "lost");
            }
            report.fail(Check::Run, "the script has missed a fault");
            report
        };

        let shrunk = |time_max| shrink(run((0..9).collect()), time_max, run).fault_numbers;

        assert_eq!(shrunk(Duration::MAX), [1, 4, 6].into());
        assert_eq!(shrunk(Duration::ZERO).len(), 9);
    }
}
