//! Checks before startup whether the machine supports io_uring, and whether anything would slow it
//! down.
//!
//! This module only reports; the caller decides what to do. Each finding names the problem and its
//! fix.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use io_uring::{IoUring, opcode};
use palisade_engine_format::id::BLOCK_BYTES;
use rustix::fs::{AtFlags, Mode, OFlags, StatxFlags};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CapabilitySet, capabilities};

use super::disk_calls;
use super::file_system::{KernelVersion, kernel_release};

pub use super::file_system::{StorageFinding, probe_storage};

/// The io_uring operations that the ring's disk, transport and runtime use.
const OPERATIONS: [(u8, &str); 10] = [
    (opcode::Nop::CODE, "NOP"),
    (opcode::ReadFixed::CODE, "READ_FIXED"),
    (opcode::WriteFixed::CODE, "WRITE_FIXED"),
    (opcode::Read::CODE, "READ"),
    (opcode::Write::CODE, "WRITE"),
    (opcode::Fsync::CODE, "FSYNC"),
    (opcode::PollAdd::CODE, "POLL_ADD"),
    (opcode::Connect::CODE, "CONNECT"),
    (opcode::Recv::CODE, "RECV"),
    (opcode::SendMsg::CODE, "SENDMSG"),
];

/// The sysctl that restricts io_uring. Source: kernel sysctl documentation, since Linux 6.6.
const RING_SYSCTL: &str = "/proc/sys/kernel/io_uring_disabled";

/// The first kernel with io_uring. Source: io_uring_setup(2).
const RING_SINCE: KernelVersion = KernelVersion(5, 1);
/// The first kernel that reports whether a file supports direct I/O. Source: statx(2),
/// `STATX_DIOALIGN`.
const DIRECT_KNOWN_SINCE: KernelVersion = KernelVersion(6, 1);

/// A feature or resource that the machine lacks.
#[derive(Debug)]
#[non_exhaustive]
pub enum Finding {
    /// The kernel has no io_uring, or lacks a required operation.
    KernelTooOld {
        /// The running kernel.
        release: String,
        /// The missing feature: `io_uring_setup` itself, or an operation.
        lacks: &'static str,
    },
    /// An administrator disabled io_uring.
    RingDisabled {
        /// `kernel.io_uring_disabled`: 1 disables it for unprivileged processes, 2 for all.
        io_uring_disabled: u32,
    },
    /// A seccomp filter or a security module forbids io_uring, as default container profiles do.
    RingForbidden {
        /// The underlying OS error.
        source: io::Error,
    },
    /// The kernel supports io_uring, but creating a ring failed.
    RingRefused {
        /// The underlying OS error.
        source: io::Error,
    },
    /// The memlock limit is too low to register the arenas with their rings.
    MemlockTooLow {
        /// The limit of locked memory.
        limit_bytes: u64,
        /// The total size of the arenas.
        needed_bytes: u64,
    },
    /// The data directory's file system has no `O_DIRECT`.
    DirectRefused {
        /// The data directory.
        directory: PathBuf,
    },
    /// The device needs a larger alignment than the log's block size.
    AlignmentTooLarge {
        /// The data directory.
        directory: PathBuf,
        /// The `O_DIRECT` alignment that `statx` reports.
        alignment_bytes: u32,
    },
    /// No file can be created in the data directory.
    DirectoryUnusable {
        /// The data directory.
        directory: PathBuf,
        /// The underlying OS error.
        source: io::Error,
    },
    /// A kernel before 6.1 does not report whether writes really bypass the page cache, so the
    /// engine uses no shared syncs and zero-fills every new segment.
    #[non_exhaustive]
    DirectUnconfirmed {
        /// The running kernel.
        release: String,
    },
}

impl Finding {
    /// Returns whether this finding rules out io_uring. Other findings either only cost performance
    /// or affect every I/O mode.
    #[must_use]
    pub fn forbids_ring(&self) -> bool {
        match self {
            Finding::KernelTooOld { .. }
            | Finding::RingDisabled { .. }
            | Finding::RingForbidden { .. }
            | Finding::RingRefused { .. }
            | Finding::AlignmentTooLarge { .. } => true,
            Finding::MemlockTooLow { .. }
            | Finding::DirectRefused { .. }
            | Finding::DirectUnconfirmed { .. }
            | Finding::DirectoryUnusable { .. } => false,
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::KernelTooOld { release, lacks } => write!(
                f,
                "kernel {release} lacks io_uring's {lacks}: run Linux 5.15 or later, or choose \
                 blocking I/O"
            ),
            Finding::RingDisabled { io_uring_disabled } => write!(
                f,
                "kernel.io_uring_disabled is {io_uring_disabled}: set it to 0 \
                 (sysctl kernel.io_uring_disabled=0), or choose blocking I/O"
            ),
            Finding::RingForbidden { source } if source.kind() == io::ErrorKind::Unsupported => {
                write!(
                    f,
                    "io_uring_setup is missing ({source}): a container's seccomp profile hides \
                     it, or the kernel was built without it; allow io_uring_setup, io_uring_enter \
                     and io_uring_register, or choose blocking I/O"
                )
            }
            Finding::DirectUnconfirmed { release } => write!(
                f,
                "kernel {release} does not report whether writes bypass the page cache, so each \
                 file is synced separately and new segments are zero-filled: run Linux 6.1 or \
                 later"
            ),
            Finding::RingForbidden { source } => write!(
                f,
                "io_uring_setup is forbidden ({source}), probably by a container's seccomp \
                 profile: allow io_uring_setup, io_uring_enter and io_uring_register, or choose \
                 blocking I/O"
            ),
            Finding::RingRefused { source } => write!(
                f,
                "cannot create an io_uring instance ({source}): check the limits on open files \
                 and locked memory, or choose blocking I/O"
            ),
            Finding::MemlockTooLow { limit_bytes, needed_bytes } => write!(
                f,
                "the memlock limit is {limit_bytes} bytes but the arenas need {needed_bytes}, so \
                 they are not registered and writes are slightly slower: raise memlock (ulimit \
                 -l, LimitMEMLOCK=)"
            ),
            Finding::DirectRefused { directory } => write!(
                f,
                "the file system of {} does not support O_DIRECT, so files go through the page \
                 cache: put the data directory on ext4 or xfs",
                directory.display()
            ),
            Finding::AlignmentTooLarge { directory, alignment_bytes } => write!(
                f,
                "O_DIRECT needs blocks of {alignment_bytes} bytes under {}, but the log uses \
                 {BLOCK_BYTES}: use another device, or choose blocking I/O",
                directory.display()
            ),
            Finding::DirectoryUnusable { directory, source } => write!(
                f,
                "cannot create a file in {} ({source}): create the directory and give this user \
                 write access",
                directory.display()
            ),
        }
    }
}

impl std::error::Error for Finding {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Finding::RingForbidden { source }
            | Finding::RingRefused { source }
            | Finding::DirectoryUnusable { source, .. } => Some(source),
            _ => None,
        }
    }
}

/// Runs all checks. An empty result means that io_uring can run at full speed.
///
/// `arenas_bytes` is the total size of all shards' arenas. The data directory must exist; the probe
/// creates an anonymous temporary file in it. The call blocks briefly, so make it before the shards
/// start.
#[must_use]
pub fn probe(data_directory: &Path, arenas_bytes: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.extend(probe_ring());
    findings.extend(probe_kernel(kernel_release()));
    findings.extend(probe_memlock(arenas_bytes));
    findings.extend(probe_direct(data_directory));
    findings
}

fn probe_ring() -> Option<Finding> {
    let ring = match IoUring::new(8) {
        Ok(ring) => ring,
        Err(refused) => return Some(ring_refused(refused, ring_sysctl(), kernel_release())),
    };
    let mut known = io_uring::Probe::new();
    if ring.submitter().register_probe(&mut known).is_err() {
        return Some(Finding::KernelTooOld { release: kernel_release(), lacks: "REGISTER_PROBE" });
    }
    let (_, lacks) = OPERATIONS.into_iter().find(|(code, _)| !known.is_supported(*code))?;
    Some(Finding::KernelTooOld { release: kernel_release(), lacks })
}

/// Classifies a failure of `io_uring_setup`. Source: io_uring_setup(2).
fn ring_refused(refused: io::Error, sysctl: Option<u32>, release: String) -> Finding {
    match (Errno::from_io_error(&refused), sysctl) {
        (Some(Errno::NOSYS), _) if KernelVersion::of(&release) < RING_SINCE => {
            Finding::KernelTooOld { release, lacks: "io_uring_setup" }
        }
        (Some(Errno::PERM), Some(io_uring_disabled @ 1..)) => {
            Finding::RingDisabled { io_uring_disabled }
        }
        // Podman's default profile returns ENOSYS, and Docker's returns EPERM.
        (Some(Errno::PERM | Errno::ACCESS | Errno::NOSYS), _) => {
            Finding::RingForbidden { source: refused }
        }
        _ => Finding::RingRefused { source: refused },
    }
}

fn ring_sysctl() -> Option<u32> {
    std::fs::read_to_string(RING_SYSCTL).ok()?.trim().parse().ok()
}

fn probe_kernel(release: String) -> Option<Finding> {
    (KernelVersion::of(&release) < DIRECT_KNOWN_SINCE)
        .then_some(Finding::DirectUnconfirmed { release })
}

fn probe_memlock(needed_bytes: u64) -> Option<Finding> {
    let is_unlimited = capabilities(None)
        .is_ok_and(|capabilities| capabilities.effective.contains(CapabilitySet::IPC_LOCK));
    let limit_bytes = getrlimit(Resource::Memlock).current?;
    (!is_unlimited && limit_bytes < needed_bytes)
        .then_some(Finding::MemlockTooLow { limit_bytes, needed_bytes })
}

fn probe_direct(directory: &Path) -> Option<Finding> {
    match direct_alignment(directory) {
        Ok(None) => Some(Finding::DirectRefused { directory: directory.to_path_buf() }),
        Ok(Some(alignment_bytes)) => (alignment_bytes as usize > BLOCK_BYTES).then(|| {
            Finding::AlignmentTooLarge { directory: directory.to_path_buf(), alignment_bytes }
        }),
        Err(source) => {
            Some(Finding::DirectoryUnusable { directory: directory.to_path_buf(), source })
        }
    }
}

/// Returns the alignment that `O_DIRECT` needs for positions and memory, or `None` if `O_DIRECT` is
/// unsupported. Kernels before 6.1 do not report it. They are assumed to need at most a block, like
/// every device tested so far.
fn direct_alignment(directory: &Path) -> io::Result<Option<u32>> {
    let file = scratch_file(directory)?;
    if !disk_calls::set_direct(&file)? {
        return Ok(None);
    }
    let asked = StatxFlags::DIOALIGN;
    let status = match rustix::fs::statx(&file, c"", AtFlags::EMPTY_PATH, asked) {
        Ok(status) if status.stx_mask & asked.bits() != 0 => status,
        Ok(_) | Err(Errno::NOSYS) => return Ok(Some(1)),
        Err(failed) => return Err(failed.into()),
    };
    let alignment = status.stx_dio_offset_align.max(status.stx_dio_mem_align);
    Ok((alignment > 0).then_some(alignment))
}

/// Creates an anonymous file that is deleted when it is closed.
fn scratch_file(directory: &Path) -> io::Result<rustix::fd::OwnedFd> {
    let access = OFlags::RDWR | OFlags::CLOEXEC;
    let permissions = Mode::RUSR | Mode::WUSR;
    match rustix::fs::open(directory, access | OFlags::TMPFILE, permissions) {
        // The file system lacks O_TMPFILE (open(2)), so create a named file and unlink it.
        Err(Errno::OPNOTSUPP | Errno::ISDIR) => {
            let path = directory.join(format!(".probe-{:016x}", fastrand::u64(..)));
            let file =
                rustix::fs::open(&path, access | OFlags::CREATE | OFlags::EXCL, permissions)?;
            std::fs::remove_file(&path)?;
            Ok(file)
        }
        answer => Ok(answer?),
    }
}

/// Raises the process's soft limit on open files to its hard limit. Each busy partition needs up to
/// two files, so a program with hundreds of them calls this before it opens the engine.
pub fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if limit.current != limit.maximum
        && let Err(error) = setrlimit(Resource::Nofile, raised)
    {
        tracing::warn!(%error, ?limit.current, "cannot raise the limit on open files");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance;

    fn refused(errno: Errno, sysctl: Option<u32>) -> Finding {
        ring_refused(errno.into(), sysctl, "4.19.0".to_owned())
    }

    #[test]
    fn ring_setup_errors_are_classified() {
        assert!(matches!(refused(Errno::NOSYS, None), Finding::KernelTooOld { .. }));
        assert!(matches!(
            refused(Errno::PERM, Some(2)),
            Finding::RingDisabled { io_uring_disabled: 2 }
        ));
        assert!(matches!(refused(Errno::PERM, Some(0)), Finding::RingForbidden { .. }));
        assert!(matches!(refused(Errno::PERM, None), Finding::RingForbidden { .. }));
        assert!(matches!(refused(Errno::ACCESS, Some(0)), Finding::RingForbidden { .. }));
        assert!(matches!(refused(Errno::NOMEM, Some(0)), Finding::RingRefused { .. }));
    }

    #[test]
    fn finding_names_what_is_missing_and_what_to_do() {
        let old = refused(Errno::NOSYS, None);
        assert!(old.forbids_ring());
        assert_eq!(
            old.to_string(),
            "kernel 4.19.0 lacks io_uring's io_uring_setup: run Linux 5.15 or later, or choose \
             blocking I/O"
        );

        let memlock = Finding::MemlockTooLow { limit_bytes: 65_536, needed_bytes: 67_108_864 };
        assert!(!memlock.forbids_ring());
        assert!(memlock.to_string().contains("raise memlock"));
    }

    #[test]
    fn missing_call_on_a_recent_kernel_is_blamed_on_seccomp() {
        let hidden = ring_refused(Errno::NOSYS.into(), None, "6.8.0-31-generic".to_owned());

        assert!(hidden.forbids_ring());
        let text = hidden.to_string();
        assert!(text.contains("seccomp") && !text.contains("5.15"), "{text}");
    }

    #[test]
    fn kernel_before_6_1_is_reported_as_slower() {
        let old = probe_kernel("5.15.0".to_owned()).unwrap();

        assert!(!old.forbids_ring() && old.to_string().contains("6.1 or later"));
        assert!(probe_kernel("6.1.0-59-amd64".to_owned()).is_none());
    }

    #[test]
    fn missing_directory_is_reported() {
        let directory = conformance::scratch_directory().path().join("missing");

        let findings = probe(&directory, 0);

        let is_named = findings.iter().any(|finding| {
            matches!(finding, Finding::DirectoryUnusable { directory: named, .. }
                if *named == directory)
        });
        assert!(is_named, "{findings:?}");
    }

    #[test]
    fn probing_leaves_nothing_in_the_directory() {
        let directory = conformance::scratch_directory();

        let findings = probe(directory.path(), 0);

        assert!(!findings.iter().any(|finding| matches!(finding, Finding::MemlockTooLow { .. })));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn memlock_counts_only_without_the_capability() {
        let is_unlimited = capabilities(None).unwrap().effective.contains(CapabilitySet::IPC_LOCK)
            || getrlimit(Resource::Memlock).current.is_none();

        assert_eq!(probe_memlock(u64::MAX).is_none(), is_unlimited);
    }

    #[test]
    fn open_file_limit_is_raised_to_the_hard_limit() {
        raise_open_files();

        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
    }
}
