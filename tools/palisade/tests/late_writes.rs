//! A process is killed while a slow device has only half of its last write, and the next process
//! starts at once. See docs/STORAGE.md#crash-recovery.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate, major, minor};
use serde_json::Value;

use crate::harness::{TIMEOUT, writes_directly_or_skips};
use crate::log_commands::{palisade, scratch, segments};

/// A cgroup that limits writes to one device to 100 kB per second. It is removed when dropped.
struct Throttle(PathBuf);

impl Throttle {
    fn of(directory: &Path) -> std::io::Result<Throttle> {
        let group = format!("/sys/fs/cgroup/blkio/palisade-{}", std::process::id());
        std::fs::create_dir(&group)?;
        let throttle = Throttle(group.into());
        let device = directory.metadata()?.dev();
        let limit = format!("{}:{} 100000", major(device), minor(device));
        std::fs::write(throttle.0.join("blkio.throttle.write_bps_device"), limit)?;
        Ok(throttle)
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        drop(std::fs::remove_dir(&self.0));
    }
}

/// Returns whether the start of the record is on the device, bypassing the page cache.
fn has_begun_to_land(segment: &PathBuf) -> bool {
    let file = File::open(segment).unwrap();
    let mut byte = [0];
    fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    fadvise(&file, 0, None, Advice::Random).unwrap();
    file.read_at(&mut byte, 16 << 10).unwrap();
    byte == *b"x"
}

#[test]
fn write_still_in_flight_is_not_mistaken_for_damage() {
    if !writes_directly_or_skips("a late write") {
        return;
    }
    let scratch = scratch();
    let throttle = match Throttle::of(scratch.path()) {
        Ok(throttle) => throttle,
        Err(error) => return palisade_test_host::skipped(&format!("a blkio cgroup: {error}")),
    };
    let directory = scratch.path().join("d");
    let path = directory.to_str().unwrap();
    assert!(palisade(&["log", "append", path, "s/0"], b"first\n").status.success());
    // A write that spans several extents reaches the device as several requests.
    let segment = File::options().write(true).open(&segments(&directory)[0]).unwrap();
    fallocate(&segment, FallocateFlags::ZERO_RANGE, 32 << 10, 4096).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
    command.args(["log", "append", path, "s/0"]).stdin(Stdio::piped());
    let mut appending = command.spawn().unwrap();
    std::fs::write(throttle.0.join("cgroup.procs"), appending.id().to_string()).unwrap();
    // The record is too short to trigger allocating the next segment, which would delay the
    // process's exit.
    writeln!(appending.stdin.as_ref().unwrap(), "{}", "x".repeat(200_000)).unwrap();
    let started = Instant::now();
    while !segments(&directory).iter().any(has_begun_to_land) {
        assert!(started.elapsed() < TIMEOUT, "the record is never written");
        std::thread::sleep(Duration::from_millis(10));
    }

    appending.kill().unwrap();
    appending.wait().unwrap();
    let repaired = palisade(&["log", "repair", path, "--json"], b"");

    let report: Value = serde_json::from_slice(&repaired.stdout).unwrap();
    assert_eq!(report["partitions"][0]["recovery"]["end_damaged"], false, "{report}");
    assert_eq!(report["partitions"][0]["log_end"], 2, "{report}");
}
