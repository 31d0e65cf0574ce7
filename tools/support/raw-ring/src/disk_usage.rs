//! Measures what a workload costs the disk: the bytes that the device transfers, and the space that
//! its files take.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{major, minor};

/// The unit of the kernel's block counts, whatever the device's sector size.
const SECTOR_BYTES: u64 = 512;

/// Counts the bytes that the device under a directory reads and writes.
#[derive(Clone, Debug)]
pub struct DeviceCounter {
    /// The device's statistics, which include the file system's metadata and other processes.
    stat: Option<PathBuf>,
}

impl DeviceCounter {
    /// Finds the device under `directory`. If the file system has no single block device, as on
    /// btrfs or in a container, the counter covers the I/O of this process instead.
    #[must_use]
    pub fn of(directory: &Path) -> DeviceCounter {
        let device = fs::metadata(directory).ok().map(|metadata| metadata.dev());
        let stat = device.map(|id| format!("/sys/dev/block/{}:{}/stat", major(id), minor(id)));
        DeviceCounter { stat: stat.map(PathBuf::from).filter(|stat| stat.exists()) }
    }

    /// Returns the bytes so far, or `None` if the kernel does not count them.
    #[must_use]
    pub fn bytes(&self) -> Option<u64> {
        self.read_and_written().map(|(read, written)| read + written)
    }

    /// Like [`bytes`](Self::bytes), but counts only writes.
    #[must_use]
    pub fn written_bytes(&self) -> Option<u64> {
        self.read_and_written().map(|(_, written)| written)
    }

    fn read_and_written(&self) -> Option<(u64, u64)> {
        match &self.stat {
            Some(stat) => device_bytes(&fs::read_to_string(stat).ok()?),
            None => process_bytes(&fs::read_to_string("/proc/self/io").ok()?),
        }
    }

    /// Returns the bytes since an `earlier` reading.
    #[must_use]
    pub fn bytes_since(&self, earlier: Option<u64>) -> Option<u64> {
        self.bytes()?.checked_sub(earlier?)
    }
}

/// Source: `Documentation/block/stat.rst` of Linux.
fn device_bytes(stat: &str) -> Option<(u64, u64)> {
    let sectors = |field| stat.split_whitespace().nth(field)?.parse::<u64>().ok();
    Some((sectors(2)? * SECTOR_BYTES, sectors(6)? * SECTOR_BYTES))
}

/// Source: proc_pid_io(5).
fn process_bytes(io: &str) -> Option<(u64, u64)> {
    let bytes = |key| io.lines().find_map(|line| line.strip_prefix(key))?.parse::<u64>().ok();
    Some((bytes("read_bytes: ")?, bytes("write_bytes: ")?))
}

/// Returns the disk space of `path` and everything below it, as `du` does. Files that are deleted
/// during the walk are skipped.
///
/// # Errors
///
/// Returns any other error of listing a directory or reading a file's metadata.
pub fn disk_bytes(path: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in walkdir::WalkDir::new(path).follow_root_links(false) {
        match entry.and_then(|entry| entry.metadata()) {
            Ok(metadata) => bytes += metadata.blocks() * SECTOR_BYTES,
            Err(error)
                if error.depth() > 0
                    && error.io_error().map(io::Error::kind) == Some(io::ErrorKind::NotFound) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_writes_are_parsed() {
        assert_eq!(device_bytes("  10 0 3 7  20 1 5 9  0 1 2\n"), Some((3 * 512, 5 * 512)));
        assert_eq!(device_bytes("10 0 3"), None);
        let io = "rchar: 1\nread_bytes: 20\nwrite_bytes: 300\ncancelled_write_bytes: 4000\n";
        assert_eq!(process_bytes(io), Some((20, 300)));
    }

    #[test]
    fn disk_space_counts_nested_files_but_not_holes() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("nested")).unwrap();
        let mut noise = vec![0; 1 << 20];
        crate::fill_with_noise(&mut noise, 1);
        fs::write(directory.path().join("nested/written"), noise).unwrap();
        fs::File::create(directory.path().join("sparse")).unwrap().set_len(1 << 30).unwrap();

        let bytes = disk_bytes(directory.path()).unwrap();

        assert!((1 << 20..4 << 20).contains(&bytes), "{bytes}");
    }
}
