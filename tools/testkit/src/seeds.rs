//! Runs a range of seeds on several threads, and shows the progress.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::Report;

pub(crate) const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// Returns the reports in the order of their seeds. If a seed fails, the last report is that of the
/// lowest one that does, however many threads there are.
#[expect(clippy::disallowed_methods, reason = "progress is shown in real time")]
pub(crate) fn run_all(
    seeds: Range<u64>,
    threads: usize,
    run: impl Fn(u64) -> Report + Sync,
) -> Vec<Report> {
    let next = AtomicU64::new(seeds.start);
    let end = AtomicU64::new(seeds.end);
    let take = || {
        let advance = |seed| (seed < end.load(Ordering::SeqCst)).then(|| seed + 1);
        next.fetch_update(Ordering::SeqCst, Ordering::SeqCst, advance).ok()
    };
    let (sender, finished) = mpsc::channel();
    let mut reports = BTreeMap::new();
    std::thread::scope(|scope| {
        for sender in vec![sender; threads] {
            scope.spawn(|| {
                let sender = sender;
                while let Some(seed) = take() {
                    let report = run(seed);
                    if report.has_failed() {
                        end.fetch_min(seed + 1, Ordering::SeqCst);
                    }
                    sender.send(report).expect("the receiver outlives the threads");
                }
            });
        }
        let began = Instant::now();
        let mut shown_at = began;
        for report in finished {
            reports.insert(report.seed, report);
            if shown_at.elapsed() >= PROGRESS_EVERY {
                shown_at = Instant::now();
                let total = seeds.end - seeds.start;
                let left = total - reports.len() as u64;
                let left_s = began.elapsed().as_secs().saturating_mul(left) / reports.len() as u64;
                show_progress(&format!(
                    "{} of {total} seeds, about {left_s} s left",
                    reports.len()
                ));
            }
        }
    });
    reports.split_off(&end.into_inner());
    reports.into_values().collect()
}

/// Writes to standard error itself, because the test harness holds back what `eprintln!` prints.
pub(crate) fn show_progress(text: &str) {
    let thread = std::thread::current();
    // A run must not fail because nobody reads its progress.
    let _ = writeln!(std::io::stderr(), "{}: {text}", thread.name().unwrap_or("simulation"));
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;
    use crate::Check;

    #[test]
    fn seeds_run_at_the_same_time_and_end_at_the_lowest_failure() {
        let together = Barrier::new(3);
        let run = |seed| {
            let mut report = Report { seed, ..Report::default() };
            if seed < 13 {
                together.wait();
            }
            if seed >= 11 {
                report.fail(Check::Safety, "lost");
            }
            report
        };

        let seeds: Vec<_> = run_all(10..1000, 3, run).iter().map(|it| it.seed).collect();

        assert_eq!(seeds, [10, 11]);
    }
}
