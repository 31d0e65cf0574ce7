//! Detects file systems and devices that weaken the durability of a data directory.
//!
//! This module only reports. `Storage::under` collects the facts, and `Storage::findings` evaluates
//! them.

use std::fmt;
use std::fs;
use std::io;
use std::os::linux::fs::MetadataExt as _;
use std::path::Path;

use palisade_engine_format::id::BLOCK_BYTES;

use crate::block_device::BlockDevice;
use crate::mount_options::MountOptions;

/// The major and minor version of a kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KernelVersion(pub(crate) u32, pub(crate) u32);

impl KernelVersion {
    /// `syncfs` reports failed write-backs. Source: syncfs(2).
    const SYNCFS_REPORTS: KernelVersion = KernelVersion(5, 8);
    /// ext4 without a journal flushes the device's cache in every `fsync`. Source: Linux commit
    /// 5b5b4ff8f92d.
    const EXT4_ALWAYS_FLUSHES: KernelVersion = KernelVersion(6, 5);

    pub(crate) fn running() -> KernelVersion {
        KernelVersion::of(&kernel_release())
    }

    /// Parses a release such as `6.1.0-59-amd64`. A part that is not a number counts as 0, the
    /// oldest.
    pub(crate) fn of(release: &str) -> KernelVersion {
        let parts = release.split(|character: char| !character.is_ascii_digit());
        let mut numbers = parts.map(|part| part.parse().unwrap_or(0));
        KernelVersion(numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }
}

pub(crate) fn kernel_release() -> String {
    rustix::system::uname().release().to_string_lossy().into_owned()
}

/// The kinds of file system that the engine distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileSystem {
    Ext4,
    Xfs,
    Btrfs,
    CopyOnWrite(&'static str),
    Memory(&'static str),
    Remote(&'static str),
    Other,
}

impl FileSystem {
    pub(crate) fn of(status: &rustix::fs::StatFs) -> FileSystem {
        // The field is signed on most machines, and the numbers have 32 bits. Source: statfs(2),
        // linux/magic.h.
        match i128::from(status.f_type) & 0xffff_ffff {
            0xef53 => FileSystem::Ext4,
            0x5846_5342 => FileSystem::Xfs,
            0x9123_683e => FileSystem::Btrfs,
            0x2fc1_2fc1 => FileSystem::CopyOnWrite("ZFS"),
            0xca45_1a4e => FileSystem::CopyOnWrite("bcachefs"),
            0x0102_1994 => FileSystem::Memory("tmpfs"),
            0x8584_58f6 => FileSystem::Memory("ramfs"),
            0x6969 => FileSystem::Remote("NFS"),
            0xff53_4d42 | 0xfe53_4d42 | 0x517b => FileSystem::Remote("SMB"),
            0x00c3_6400 => FileSystem::Remote("CephFS"),
            0x0102_1997 => FileSystem::Remote("9p"),
            0x6573_5546 => FileSystem::Remote("FUSE"),
            _ => FileSystem::Other,
        }
    }

    /// Returns whether `syncfs` is known to reach stable storage and to report failures. On FUSE it
    /// succeeds without calling the file system.
    pub(crate) fn has_reliable_syncfs(self, kernel: KernelVersion) -> bool {
        use FileSystem::{Btrfs, Ext4, Memory, Xfs};
        matches!(self, Ext4 | Xfs | Btrfs | Memory(_)) && kernel >= KernelVersion::SYNCFS_REPORTS
    }
}

/// A property of a data directory's storage that the operator should know about.
///
/// Its `Display` text completes a sentence that starts with "the data directory".
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StorageFinding {
    /// The files are in memory, and a restart of the machine loses them.
    #[non_exhaustive]
    InMemory {
        /// The name of the file system.
        file_system: &'static str,
    },
    /// The file system is remote or in user space, so its sync and lock semantics are unknown.
    #[non_exhaustive]
    NotLocal {
        /// The name of the file system.
        file_system: &'static str,
    },
    /// Before Linux 6.5, ext4 without a journal does not flush the device's volatile cache after an
    /// overwrite of existing blocks. Nearly all of the engine's writes are overwrites.
    CacheNotFlushed,
    /// With this mount option, a sync does not flush the device's volatile cache, or does nothing.
    #[non_exhaustive]
    FlushesTurnedOff {
        /// The mount option.
        option: &'static str,
    },
    /// One sector of the device holds several blocks of the log, so a write rewrites acknowledged
    /// neighbours.
    #[non_exhaustive]
    SectorsTooLarge {
        /// The logical sector size of the device.
        sector_bytes: u32,
    },
    /// Every write allocates new blocks, so preallocation reserves no space.
    #[non_exhaustive]
    CopyOnWrite {
        /// The name of the file system.
        file_system: &'static str,
    },
}

impl StorageFinding {
    /// Returns a stable name for scripts and alerts.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            StorageFinding::InMemory { .. } => "directory_in_memory",
            StorageFinding::NotLocal { .. } => "directory_on_network",
            StorageFinding::CacheNotFlushed | StorageFinding::FlushesTurnedOff { .. } => {
                "cache_not_flushed"
            }
            StorageFinding::SectorsTooLarge { .. } => "sectors_too_large",
            StorageFinding::CopyOnWrite { .. } => "copy_on_write",
        }
    }

    /// Returns whether a power cut can lose acknowledged records on this storage.
    #[must_use]
    pub fn endangers_records(&self) -> bool {
        !matches!(self, StorageFinding::CopyOnWrite { .. })
    }

    /// Returns whether this is a disk whose syncs are known not to flush, which the engine refuses
    /// by default. A file system in memory is not one: nobody expects it to survive a power cut.
    #[must_use]
    pub fn skips_flushes(&self) -> bool {
        matches!(self, StorageFinding::CacheNotFlushed | StorageFinding::FlushesTurnedOff { .. })
    }

    /// Returns what the operator can do about it.
    #[must_use]
    pub fn advice(&self) -> &'static str {
        match self {
            StorageFinding::InMemory { .. } | StorageFinding::NotLocal { .. } => {
                "put the data directory on a local disk with ext4 or XFS"
            }
            StorageFinding::CacheNotFlushed => {
                "give the file system a journal (tune2fs -O has_journal), or run Linux 6.5 or later"
            }
            StorageFinding::FlushesTurnedOff { .. } => {
                "mount the file system without that option, or use another one"
            }
            StorageFinding::SectorsTooLarge { .. } => {
                "use a device with sectors of at most 4096 bytes"
            }
            StorageFinding::CopyOnWrite { .. } => {
                "keep other programs from filling this file system, or use ext4 or XFS"
            }
        }
    }
}

impl fmt::Display for StorageFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StorageFinding::InMemory { file_system } => write!(
                f,
                "is on {file_system}, in memory: a restart of the machine loses every record"
            ),
            StorageFinding::NotLocal { file_system } => write!(
                f,
                "is on {file_system}, not on a local disk: a sync may not make records durable"
            ),
            StorageFinding::CacheNotFlushed => f.write_str(
                "is on ext4 without a journal, where this kernel does not flush the device's write \
                 cache: a power cut can lose acknowledged records",
            ),
            StorageFinding::FlushesTurnedOff { option } => write!(
                f,
                "is on a file system that is mounted with `{option}`, so a sync does not flush \
                 the disk: a power cut can lose acknowledged records"
            ),
            StorageFinding::SectorsTooLarge { sector_bytes } => write!(
                f,
                "is on a device with sectors of {sector_bytes} bytes: a power cut during a write \
                 can damage acknowledged records in the same sector"
            ),
            StorageFinding::CopyOnWrite { file_system } => write!(
                f,
                "is on {file_system}, which copies on write: a full disk can stop partitions \
                 instead of only refusing appends"
            ),
        }
    }
}

/// Examines the file system and the device that hold `directory`. An empty result means that no
/// problem is known.
///
/// The call blocks for a few system calls and writes nothing. `Engine::open` logs these findings,
/// and by default refuses a directory whose storage [skips flushes](StorageFinding::skips_flushes).
///
/// ```
/// # mod palisade_engine { pub use palisade_engine_io as io; }
/// for finding in palisade_engine::io::probe_storage(".".as_ref())? {
///     println!("the directory {finding}; {}", finding.advice());
/// }
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
///
/// The directory does not exist or is not accessible.
pub fn probe_storage(directory: &Path) -> io::Result<Vec<StorageFinding>> {
    Ok(Storage::under(directory)?.findings())
}

/// Facts about the storage. A field is `None` if sysfs does not provide it, as in some containers.
#[derive(Clone, Copy, Debug)]
struct Storage {
    file_system: FileSystem,
    kernel: KernelVersion,
    has_journal: Option<bool>,
    has_write_cache: Option<bool>,
    sector_bytes: Option<u32>,
    /// The mount option with which a sync does not flush the device's cache.
    skips_flushes_by: Option<&'static str>,
    /// The mount option with which a sync does nothing.
    skips_syncs_by: Option<&'static str>,
}

impl Storage {
    fn under(directory: &Path) -> io::Result<Storage> {
        let (storage, options) = Storage::of_mount(directory)?;
        // An overlay writes to another file system, which a container usually cannot see.
        let upper = options.upper_directory().and_then(|upper| Storage::of_mount(upper).ok());
        let below = upper.map_or(storage, |(upper, _)| upper);
        Ok(Storage { skips_syncs_by: storage.skips_syncs_by, ..below })
    }

    fn of_mount(directory: &Path) -> io::Result<(Storage, MountOptions)> {
        let number = fs::metadata(directory)?.st_dev();
        let device = BlockDevice::of(number);
        let mut options = MountOptions::of(directory, number);
        options.add_lines(&device.ext4_options().unwrap_or_default());
        let storage = Storage {
            file_system: FileSystem::of(&rustix::fs::statfs(directory)?),
            kernel: KernelVersion::running(),
            has_journal: device.has_ext4_journal(),
            has_write_cache: device.has_write_cache(),
            sector_bytes: device.sector_bytes(),
            skips_flushes_by: options.skipping_flushes(),
            skips_syncs_by: options.skipping_syncs(),
        };
        Ok((storage, options))
    }

    fn findings(self) -> Vec<StorageFinding> {
        let may_cache = self.has_write_cache != Some(false);
        let option = self.skips_syncs_by.or(self.skips_flushes_by.filter(|_| may_cache));
        let of_mount = option.map(|option| StorageFinding::FlushesTurnedOff { option });
        let skips_flushes = self.has_journal == Some(false)
            && may_cache
            && self.kernel < KernelVersion::EXT4_ALWAYS_FLUSHES;
        let of_file_system = match self.file_system {
            FileSystem::Ext4 => skips_flushes.then_some(StorageFinding::CacheNotFlushed),
            FileSystem::Btrfs => Some(StorageFinding::CopyOnWrite { file_system: "btrfs" }),
            FileSystem::CopyOnWrite(name) => {
                Some(StorageFinding::CopyOnWrite { file_system: name })
            }
            FileSystem::Memory(name) => Some(StorageFinding::InMemory { file_system: name }),
            FileSystem::Remote(name) => Some(StorageFinding::NotLocal { file_system: name }),
            FileSystem::Xfs | FileSystem::Other => None,
        };
        let too_large = self.sector_bytes.filter(|bytes| *bytes as usize > BLOCK_BYTES);
        let of_device =
            too_large.map(|bytes| StorageFinding::SectorsTooLarge { sector_bytes: bytes });
        of_mount.into_iter().chain(of_file_system).chain(of_device).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT_RISK: Storage = Storage {
        file_system: FileSystem::Ext4,
        kernel: KernelVersion(6, 1),
        has_journal: Some(false),
        has_write_cache: Some(true),
        sector_bytes: Some(4096),
        skips_flushes_by: None,
        skips_syncs_by: None,
    };

    fn codes(storage: Storage) -> Vec<&'static str> {
        storage.findings().iter().map(StorageFinding::code).collect()
    }

    #[test]
    fn ext4_skips_flushes_only_without_a_journal_on_an_old_kernel_with_a_write_cache() {
        assert_eq!(codes(AT_RISK), ["cache_not_flushed"]);
        assert_eq!(codes(Storage { has_write_cache: None, ..AT_RISK }), ["cache_not_flushed"]);

        for safe in [
            Storage { has_journal: Some(true), ..AT_RISK },
            Storage { kernel: KernelVersion(6, 5), ..AT_RISK },
            Storage { has_write_cache: Some(false), ..AT_RISK },
            Storage { file_system: FileSystem::Xfs, ..AT_RISK },
        ] {
            assert_eq!(safe.findings(), [], "{safe:?}");
        }
    }

    #[test]
    fn skipped_flushes_are_harmless_without_a_write_cache_but_skipped_syncs_are_not() {
        let safe = Storage { has_journal: Some(true), ..AT_RISK };
        let no_barrier = Storage { skips_flushes_by: Some("nobarrier"), ..safe };
        let volatile = Storage { skips_syncs_by: Some("volatile"), ..safe };
        let without_cache = |storage| Storage { has_write_cache: Some(false), ..storage };

        assert_eq!(codes(no_barrier), ["cache_not_flushed"]);
        assert_eq!(without_cache(no_barrier).findings(), []);
        assert_eq!(codes(without_cache(volatile)), ["cache_not_flushed"]);
    }

    #[test]
    fn remote_and_copying_file_systems_are_findings() {
        let on = |file_system| Storage { file_system, ..AT_RISK }.findings().remove(0);

        let fuse = on(FileSystem::Remote("FUSE"));
        let btrfs = on(FileSystem::Btrfs);

        assert_eq!((fuse.code(), fuse.endangers_records()), ("directory_on_network", true));
        assert_eq!((btrfs.code(), btrfs.endangers_records()), ("copy_on_write", false));
    }

    #[test]
    fn syncfs_is_trusted_on_local_file_systems_of_kernels_that_report_its_failures() {
        let kernel = KernelVersion::of("5.15.0-91-generic");

        assert!(FileSystem::Ext4.has_reliable_syncfs(kernel));
        assert!(!FileSystem::Ext4.has_reliable_syncfs(KernelVersion::of("5.4.0")));
        assert!(!FileSystem::Remote("FUSE").has_reliable_syncfs(kernel));
        assert!(!FileSystem::Other.has_reliable_syncfs(kernel));
    }
}
