//! What sysfs says about a block device. Source: the kernel's sysfs-block ABI.

use std::fs;
use std::path::{Path, PathBuf};

/// A device's directory in sysfs. Some containers have none, and then every answer is `None`.
#[derive(Debug)]
pub(crate) struct BlockDevice(Option<PathBuf>);

impl BlockDevice {
    pub(crate) fn of(number: u64) -> BlockDevice {
        let major = rustix::fs::major(number);
        let minor = rustix::fs::minor(number);
        BlockDevice(fs::canonicalize(format!("/sys/dev/block/{major}:{minor}")).ok())
    }

    pub(crate) fn has_ext4_journal(&self) -> Option<bool> {
        let name = self.0.as_deref()?.file_name()?;
        read(&Path::new("/sys/fs/ext4").join(name).join("journal_task")).map(|it| it != "<none>")
    }

    /// Returns all options of an ext4, one on each line. The mount table omits those that
    /// `tune2fs` has made the defaults.
    pub(crate) fn ext4_options(&self) -> Option<String> {
        let name = self.0.as_deref()?.file_name()?;
        read(&Path::new("/proc/fs/ext4").join(name).join("options"))
    }

    pub(crate) fn has_write_cache(&self) -> Option<bool> {
        self.queue("write_cache").map(|mode| mode != "write through")
    }

    pub(crate) fn sector_bytes(&self) -> Option<u32> {
        self.queue("logical_block_size")?.parse().ok()
    }

    /// Returns whether a durable write is known to need a flush of the device's cache, because the
    /// device lacks FUA (force unit access).
    pub(crate) fn needs_flushes(&self) -> bool {
        self.has_write_cache() == Some(true) && self.queue("fua").is_some_and(|it| it == "0")
    }

    /// A disk partition has no `queue` directory; its parent disk has one.
    fn queue(&self, name: &str) -> Option<String> {
        let mut disks = self.0.as_ref()?.ancestors().take(2);
        disks.find_map(|disk| read(&disk.join("queue").join(name)))
    }
}

fn read(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok().map(|text| text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_write_cache_without_fua_needs_flushes() {
        let disk = crate::conformance::scratch_directory();
        let queue = disk.path().join("queue");
        fs::create_dir(&queue).unwrap();
        let partition = BlockDevice(Some(disk.path().join("sda1")));
        assert!(!partition.needs_flushes(), "nothing is known");

        for (cache, fua, expected) in
            [("write back", 0, true), ("write back", 1, false), ("write through", 0, false)]
        {
            fs::write(queue.join("write_cache"), format!("{cache}\n")).unwrap();
            fs::write(queue.join("fua"), format!("{fua}\n")).unwrap();

            assert_eq!(partition.needs_flushes(), expected, "{cache}, {fua}");
        }
    }
}
