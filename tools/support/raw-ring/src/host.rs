//! Describes the hardware, kernel and file system that a measurement runs on.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

const UNKNOWN: &str = "unknown";

/// The machine under a directory. The field names are keys of `palisade bench --json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Host {
    /// The block device that holds the directory, with its cache mode.
    pub device: String,
    /// The name and release of the kernel.
    pub kernel: String,
    /// The type and mount options of the file system that holds the directory.
    pub file_system: String,
    /// The CPU model.
    pub cpu: String,
    /// The number of cores that this process may use.
    pub cores: usize,
}

impl Host {
    /// Describes the machine under `directory`. A value that cannot be determined is `unknown`.
    #[must_use]
    pub fn of(directory: &Path) -> Host {
        let (file_system, device) = mount_of(directory);
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Host { device, kernel: kernel(), file_system, cpu: cpu_model(), cores }
    }
}

fn cpu_model() -> String {
    let text = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = text.lines().find_map(|line| line.strip_prefix("model name"));
    model.map_or(UNKNOWN.into(), |rest| rest.trim_start_matches([' ', '\t', ':']).to_owned())
}

fn kernel() -> String {
    let name = rustix::system::uname();
    format!("{} {}", name.sysname().to_string_lossy(), name.release().to_string_lossy())
}

/// Finds the mount that holds `directory`: the entry of `/proc/self/mountinfo` with the longest
/// matching path. Source: proc_pid_mountinfo(5).
fn mount_of(directory: &Path) -> (String, String) {
    let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    let text = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mut found = (UNKNOWN.to_owned(), UNKNOWN.to_owned());
    let mut longest = 0;
    for line in text.lines() {
        let Some((mount, source)) = line.split_once(" - ") else { continue };
        let mount: Vec<&str> = mount.split(' ').collect();
        let source: Vec<&str> = source.split(' ').collect();
        let ([_, _, number, _, point, options, ..], [kind, name, ..]) =
            (mount.as_slice(), source.as_slice())
        else {
            continue;
        };
        if directory.starts_with(point) && point.len() >= longest {
            longest = point.len();
            found = (format!("{kind} ({options})"), device(name, number));
        }
    }
    found
}

fn device(name: &str, number: &str) -> String {
    let queue = Path::new("/sys/dev/block").join(number).join("queue");
    let read = |file| fs::read_to_string(queue.join(file)).map(|text| text.trim().to_owned());
    match (read("write_cache"), read("fua")) {
        (Ok(cache), Ok(fua)) => format!("{name} ({cache}, fua {fua})"),
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_host_is_described() {
        let host = Host::of(Path::new("."));

        assert_ne!(host.file_system, UNKNOWN);
        assert!(host.kernel.starts_with("Linux"), "{host:?}");
        assert!(host.cores > 0);
    }
}
