//! The options of the mount that holds a directory. Source: proc_pid_mountinfo(5).

use std::fs;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags};

/// With these options, ext4, btrfs and f2fs never flush the device's cache. Source: ext4_sync_file
/// in linux/fs/ext4/fsync.c, btrfs(5), and the kernel's filesystems/f2fs.rst.
const SKIP_FLUSHES: [&str; 3] = ["nobarrier", "barrier=0", "fsync_mode=nobarrier"];

/// With these options, overlayfs skips every sync. Source: the kernel's filesystems/overlayfs.rst.
const SKIP_SYNCS: [&str; 2] = ["volatile", "fsync=volatile"];

/// The options of a file system. There are none if `/proc` is not mounted.
#[derive(Debug, Default)]
pub(crate) struct MountOptions(Vec<String>);

impl MountOptions {
    /// Reads the options of the mount with `directory`, whose device number is `device`.
    pub(crate) fn of(directory: &Path, device: u64) -> MountOptions {
        let table = fs::read("/proc/thread-self/mountinfo").unwrap_or_default();
        let device = format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device));
        MountOptions::parse(&String::from_utf8_lossy(&table), mount_id(directory), &device)
    }

    /// A btrfs subvolume has a device number of its own, so only the id finds its mount.
    fn parse(table: &str, id: Option<u64>, device: &str) -> MountOptions {
        let id = id.map(|id| id.to_string());
        let is_meant = |line: &&str| match &id {
            Some(id) => line.split(' ').next() == Some(id),
            None => line.split(' ').nth(2) == Some(device),
        };
        let options = table.lines().find(is_meant).and_then(|line| line.rsplit(' ').next());
        MountOptions(options.unwrap_or_default().split(',').map(str::to_owned).collect())
    }

    /// Adds the options in `lines`, which has one on each line.
    pub(crate) fn add_lines(&mut self, lines: &str) {
        self.0.extend(lines.lines().map(str::to_owned));
    }

    /// Returns the option with which a sync writes to the device, but does not flush its cache.
    pub(crate) fn skipping_flushes(&self) -> Option<&'static str> {
        self.first_of(&SKIP_FLUSHES)
    }

    /// Returns the option with which a sync does nothing.
    pub(crate) fn skipping_syncs(&self) -> Option<&'static str> {
        self.first_of(&SKIP_SYNCS)
    }

    /// Returns the directory to which an overlay writes, as the process that mounted it named it.
    pub(crate) fn upper_directory(&self) -> Option<&Path> {
        let upper = self.0.iter().find_map(|option| option.strip_prefix("upperdir="));
        upper.map(Path::new).filter(|upper| upper.is_absolute())
    }

    fn first_of(&self, wanted: &[&'static str]) -> Option<&'static str> {
        wanted.iter().copied().find(|wanted| self.0.iter().any(|option| option == wanted))
    }
}

/// Linux reports the id since 5.8. Source: statx(2).
fn mount_id(directory: &Path) -> Option<u64> {
    let status = rustix::fs::statx(CWD, directory, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
    (status.stx_mask & StatxFlags::MNT_ID.bits() != 0).then_some(status.stx_mnt_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
        32 2 254:0 / / rw,relatime - ext4 /dev/vda rw,discard\n\
        40 32 7:1 / /my\\040disk rw shared:1 - ext4 /dev/loop1 rw,nobarrier,data=ordered\n\
        41 32 0:50 / /nobarrier rw - overlay volatile rw,lowerdir=/volatile,upperdir=/upper\n\
        42 32 0:51 / /scratch rw - overlay overlay rw,upperdir=upper,fsync=volatile\n";

    fn skipped(id: Option<u64>, device: &str) -> [Option<&'static str>; 2] {
        let options = MountOptions::parse(TABLE, id, device);
        [options.skipping_flushes(), options.skipping_syncs()]
    }

    #[test]
    fn only_whole_options_of_the_directorys_own_mount_count() {
        assert_eq!(skipped(Some(40), "0:99"), [Some("nobarrier"), None]);
        assert_eq!(skipped(None, "7:1"), [Some("nobarrier"), None]);
        assert_eq!(skipped(Some(42), "0:51"), [None, Some("fsync=volatile")]);

        for safe in [32, 41, 99] {
            assert_eq!(skipped(Some(safe), "7:1"), [None, None], "mount {safe}");
        }
    }

    #[test]
    fn upper_directory_is_known_only_if_its_path_is_absolute() {
        let options = |id| MountOptions::parse(TABLE, Some(id), "");

        assert_eq!(options(41).upper_directory(), Some(Path::new("/upper")));
        assert_eq!(options(42).upper_directory(), None);
    }
}
