//! Reads the CPU time of this process and of the whole machine.

use std::fs;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// Returns the CPU time that all threads of this process have used.
#[must_use]
pub fn process_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::try_from(time).unwrap_or_default()
}

/// The time of all cores, in clock ticks. All counts are 0 if `/proc` is not mounted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MachineTicks {
    /// All of the time.
    pub all: u64,
    /// The time in which a core had nothing to run.
    pub idle: u64,
    /// The time in which a virtual core had work, but its host ran something else.
    pub stolen: u64,
}

impl MachineTicks {
    /// Reads the counts since the machine started.
    #[must_use]
    pub fn now() -> MachineTicks {
        MachineTicks::parse(&fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    /// The fields after the name are: user nice system idle iowait irq softirq steal. The later
    /// fields are parts of the first two. Source: proc_stat(5).
    fn parse(stat: &str) -> MachineTicks {
        let fields = stat.lines().next().unwrap_or_default().split_whitespace().skip(1);
        let ticks: Vec<u64> = fields.map_while(|field| field.parse().ok()).collect();
        match ticks.first_chunk::<8>() {
            Some(all @ [_, _, _, idle, iowait, _, _, stolen]) => {
                MachineTicks { all: all.iter().sum(), idle: idle + iowait, stolen: *stolen }
            }
            None => MachineTicks::default(),
        }
    }

    /// Returns the counts since `earlier`.
    #[must_use]
    pub fn since(self, earlier: MachineTicks) -> MachineTicks {
        MachineTicks {
            all: self.all.saturating_sub(earlier.all),
            idle: self.idle.saturating_sub(earlier.idle),
            stolen: self.stolen.saturating_sub(earlier.stolen),
        }
    }

    /// Returns the steal time as a percentage of all of the time.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "the percentage is only displayed")]
    pub fn steal_percent(self) -> f64 {
        100.0 * self.stolen as f64 / self.all.max(1) as f64
    }
}

impl std::iter::Sum for MachineTicks {
    fn sum<I: Iterator<Item = MachineTicks>>(parts: I) -> MachineTicks {
        parts.fold(MachineTicks::default(), |sum, part| MachineTicks {
            all: sum.all + part.all,
            idle: sum.idle + part.idle,
            stolen: sum.stolen + part.stolen,
        })
    }
}

/// Formats a steal time as the line that every benchmark prints.
#[must_use]
pub fn steal_line(percent: f64) -> String {
    format!("steal time: {percent:.1} % of the machine's CPU time")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steal_time_is_a_share_of_the_interval_without_guest_time() {
        let before = MachineTicks::parse("cpu  100 0 50 800 10 0 0 40 77 0\ncpu0 1 2 3\n");
        let after = MachineTicks::parse("cpu  200 0 70 840 20 0 0 70 99 0\ncpu0 1 2 3\n");

        let interval = after.since(before);

        assert_eq!(interval, MachineTicks { all: 200, idle: 50, stolen: 30 });
        assert_eq!(
            steal_line(interval.steal_percent()),
            "steal time: 15.0 % of the machine's CPU time"
        );
    }

    #[test]
    fn this_machine_has_counts() {
        assert!(MachineTicks::now().all > 0);
        assert_eq!(MachineTicks::parse(""), MachineTicks::default());
    }
}
