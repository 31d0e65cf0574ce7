//! Reads the CPU time and context switches of all threads of this process, and the machine's steal
//! time.

use std::fs;
use std::time::Duration;

use palisade_raw_ring::{MachineTicks, process_cpu_time};

/// Counters that only grow.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) cpu: Duration,
    pub(crate) switches: u64,
    pub(crate) machine: MachineTicks,
}

impl Usage {
    pub(crate) fn now() -> Usage {
        Usage { cpu: process_cpu_time(), switches: switches(), machine: MachineTicks::now() }
    }

    /// Returns the usage since `earlier`. Context switches of threads that have exited are not
    /// counted.
    pub(crate) fn since(self, earlier: Usage) -> Usage {
        Usage {
            cpu: self.cpu.saturating_sub(earlier.cpu),
            switches: self.switches.saturating_sub(earlier.switches),
            machine: self.machine.since(earlier.machine),
        }
    }
}

/// Sums the voluntary and involuntary context switches of the live threads. Source:
/// proc_pid_status(5).
fn switches() -> u64 {
    let Ok(tasks) = fs::read_dir("/proc/self/task") else { return 0 };
    let of_task = |status: String| -> u64 {
        let lines = status.lines().filter_map(|line| line.split_once("_ctxt_switches:"));
        lines.filter_map(|(_, count)| count.trim().parse::<u64>().ok()).sum()
    };
    tasks
        .flatten()
        .filter_map(|task| fs::read_to_string(task.path().join("status")).ok())
        .map(of_task)
        .sum()
}
