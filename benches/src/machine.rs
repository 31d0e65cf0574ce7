//! Records the machine, commit and load that a result was measured with.

use std::fmt;
use std::fs;
use std::path::Path;
use std::process::Command;

use palisade_raw_ring::{Host, MachineTicks, steal_line};
use serde::{Deserialize, Serialize};

const UNKNOWN: &str = "unknown";

/// The machine, its software and the state of the sources at the start of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Machine {
    /// The hardware, kernel and file system.
    #[serde(flatten)]
    pub host: Host,
    /// The commit of the sources, followed by `+` if they have uncommitted changes.
    pub commit: String,
    /// The one-minute load average at the start. Above 0.5, the machine was not idle.
    pub load: f64,
}

impl Machine {
    /// Describes the machine under `directory`. A value that cannot be determined is `unknown`.
    #[must_use]
    pub fn of(directory: &Path) -> Machine {
        Machine { host: Host::of(directory), commit: commit(), load: load() }
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Host { device, kernel, file_system, cpu, cores } = &self.host;
        writeln!(f, "machine: {cpu}, {cores} cores, load {:.2}", self.load)?;
        writeln!(f, "kernel: {kernel}; file system: {file_system}")?;
        write!(f, "device: {device}; commit: {}", self.commit)
    }
}

fn commit() -> String {
    let git = |arguments: &[&str]| {
        let output = Command::new("git")
            .args(arguments)
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .output()
            .ok()
            .filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let Some(commit) = git(&["rev-parse", "--short=12", "HEAD"]) else { return UNKNOWN.into() };
    let changed = git(&["status", "--porcelain", "--untracked-files=no"])
        .is_none_or(|changes| !changes.is_empty());
    if changed { format!("{commit}+") } else { commit }
}

fn load() -> f64 {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().and_then(|first| first.parse().ok()).unwrap_or(f64::NAN)
}

/// The CPU time of the whole machine and of this process, in clock ticks. It shows how busy other
/// processes were.
#[derive(Clone, Copy, Debug)]
pub struct BusyTime {
    machine: MachineTicks,
    own: u64,
}

impl BusyTime {
    /// Reads the counters.
    #[must_use]
    pub fn now() -> BusyTime {
        let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
        // These are the user and system times. Source: proc_pid_stat(5).
        let times = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
        let own = times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
        BusyTime { machine: MachineTicks::now(), own }
    }

    /// Returns the fraction of the machine's CPU time that other processes have used since
    /// `earlier`.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "the fraction is only displayed")]
    pub fn used_by_others_since(self, earlier: BusyTime) -> f64 {
        let machine = self.machine.since(earlier.machine);
        let own = self.own.saturating_sub(earlier.own);
        machine.all.saturating_sub(machine.idle + own) as f64 / machine.all.max(1) as f64
    }

    /// Returns the line that reports the steal time since this reading.
    #[must_use]
    pub fn steal_line(self) -> String {
        steal_line(MachineTicks::now().since(self.machine).steal_percent())
    }
}

/// Returns the bytes that this process has read from block devices. Source: proc_pid_io(5),
/// `read_bytes`.
///
/// # Panics
///
/// If `/proc/self/io` cannot be read.
#[must_use]
pub fn device_bytes_read() -> u64 {
    let text = fs::read_to_string("/proc/self/io").expect("/proc/self/io of a Linux kernel");
    let line = text.lines().find_map(|line| line.strip_prefix("read_bytes: "));
    line.and_then(|count| count.parse().ok()).expect("a read_bytes line")
}

/// Returns how often the other threads of this process go to sleep, and so have been woken, while
/// `work` runs. A thread that ends meanwhile does not count.
///
/// # Panics
///
/// If `/proc` is not mounted.
#[must_use]
pub fn wake_ups_during(work: impl FnOnce()) -> u64 {
    let before = sleeps_by_thread();
    work();
    let added = |(thread, count)| count - before.get(&thread).unwrap_or(&0);
    sleeps_by_thread().into_iter().map(added).sum()
}

fn sleeps_by_thread() -> std::collections::HashMap<std::path::PathBuf, u64> {
    let count_of = |thread: &Path| {
        // A thread may have ended since it was listed.
        let status = fs::read_to_string(thread.join("status")).ok()?;
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        count?.trim().parse::<u64>().ok()
    };
    let own = fs::canonicalize("/proc/thread-self").expect("/proc of a Linux kernel");
    let threads = fs::read_dir(own.parent().expect("a thread is in `task`")).expect("the threads");
    let others = threads.flatten().map(|thread| thread.path()).filter(|thread| *thread != own);
    others.filter_map(|thread| count_of(&thread).map(|count| (thread, count))).collect()
}

/// Returns the resident memory of this process. Source: `proc_pid_status(5)`.
///
/// # Panics
///
/// If `/proc` is not mounted.
#[must_use]
pub fn resident_kib() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("a Linux kernel");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).expect("a VmRSS line")
}
