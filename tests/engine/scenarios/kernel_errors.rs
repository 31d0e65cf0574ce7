//! Rare responses from the real kernel and from unusual file systems: a failed write-back, a
//! refused submission, a closed peer, and a file system without a size.

use std::io::{ErrorKind, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::error::OpenError;
use palisade_engine::io::disk::{Disk, DiskFile, OpenMode};
use palisade_engine::io::transport::{Connection, Transport};
use palisade_engine::io::{Environment, ShardMain, StorageFinding, ThreadOptions, probe_storage};
use palisade_engine::{AppendOptions, Engine, IoChoice};
use palisade_engine_io::blocking::BlockingRuntime;
use palisade_engine_io::probe::{Finding, probe};
use palisade_engine_io::ring::RingRuntime;
use palisade_tests::mounted::{EXT4, FileSystem, Mounted, XFS};
use palisade_tests::real::run_real;
use palisade_tests::world::name;
use palisade_tests::{Child, RealWorld, batch, skipped};

use crate::TARGET;

const ARENA_BYTES: usize = 8 << 20;

fn has_ring() -> bool {
    let has_ring = !probe(Path::new(TARGET), 0).iter().any(Finding::forbids_ring);
    if !has_ring {
        skipped("there is no io_uring here");
    }
    has_ring
}

/// Returns whether a command succeeds. A failure is reported as a skip.
fn succeeds(command: &mut Command) -> bool {
    let is_done = command.output().is_ok_and(|output| output.status.success());
    if !is_done {
        skipped(&format!("{command:?} fails here"));
    }
    is_done
}

/// A file system without a device, mounted until dropped.
struct WithoutDevice(tempfile::TempDir);

impl WithoutDevice {
    fn mount(kind: &str, options: &str) -> Option<WithoutDevice> {
        let at = tempfile::tempdir_in(TARGET).expect("the target directory takes files");
        succeeds(Command::new("mount").args(["-t", kind, "-o", options, kind]).arg(at.path()))
            .then(|| WithoutDevice(at))
    }
}

impl Drop for WithoutDevice {
    fn drop(&mut self) {
        succeeds(Command::new("umount").arg("--lazy").arg(self.0.path()));
    }
}

fn codes(directory: &Path) -> Vec<&'static str> {
    probe_storage(directory).expect("it exists").iter().map(StorageFinding::code).collect()
}

#[test]
fn memory_file_system_without_a_size_is_reported_and_is_not_full() {
    for (kind, options) in [("tmpfs", "size=0"), ("ramfs", "rw")] {
        let Some(mounted) = WithoutDevice::mount(kind, options) else { return };
        let mut config = RealWorld::config(&mounted.0.path().join("data"));
        config.io = IoChoice::Auto;
        let engine = Engine::open(config).expect("the open succeeds");

        let partition = run_real(engine.open_partition(&name("s/0"))).expect("the open succeeds");
        let appended =
            run_real(partition.append(batch(&["kept".into()]), AppendOptions::default()));

        assert!(appended.is_ok(), "{kind}: {appended:?}");
        assert_eq!(codes(mounted.0.path()), ["directory_in_memory"]);
        run_real(engine.close()).expect("it closes");
    }
}

#[test]
fn large_sectors_are_reported_and_ordinary_ext4_is_not() {
    let arguments = &["-q", "-f", "-b", "size=8192", "-s", "size=8192"];
    let Some(ordinary) = Mounted::make(EXT4, TARGET) else { return };
    assert_eq!(codes(ordinary.path()), [""; 0]);

    let large = FileSystem { arguments, sector_bytes: 8192, ..XFS };
    let Some(large) = Mounted::make(large, TARGET) else { return };
    assert_eq!(codes(large.path()), ["sectors_too_large"]);
}

/// Checks that a new data directory under `mounted` opens only if the caller accepts the risk.
fn check_refused(mounted: &Path, option: &str) {
    let directory = mounted.join("new/data");
    let mut config = RealWorld::config(&directory);
    config.io = IoChoice::Auto;

    let refused = Engine::open(config.clone()).expect_err("the syncs do not flush");

    assert!(matches!(refused, OpenError::UnflushedSyncs(_)), "{refused:?}");
    assert!(refused.to_string().contains(option), "{refused}");
    assert!(!mounted.join("new").exists(), "the refusal has changed the disk");
    config.allows_unflushed_syncs = true;
    let engine = Engine::open(config).expect("the risk is accepted");
    run_real(engine.close()).expect("it closes");
}

#[test]
fn ext4_without_barriers_is_refused_unless_the_caller_allows_it() {
    let ext4 = FileSystem { bytes: 256 << 20, ..EXT4 };
    for options in ["nobarrier", "barrier=0"] {
        let Some(mounted) = Mounted::make(FileSystem { options, ..ext4 }, TARGET) else { return };
        check_refused(mounted.path(), "nobarrier");
    }

    // The mount table does not show an option that is the file system's default.
    let Some(mounted) = Mounted::make(ext4, TARGET) else { return };
    let source = Command::new("findmnt").args(["-no", "SOURCE"]).arg(mounted.path()).output();
    let device = String::from_utf8(source.expect("findmnt runs").stdout).expect("it is UTF-8");
    if succeeds(Command::new("umount").arg(mounted.path()))
        && succeeds(Command::new("tune2fs").args(["-o", "nobarrier", device.trim()]))
        && succeeds(Command::new("mount").arg(device.trim()).arg(mounted.path()))
    {
        check_refused(mounted.path(), "nobarrier");
    }
}

#[test]
fn overlay_is_refused_if_it_or_its_upper_file_system_skips_flushes() {
    for (below, own, cause) in [("rw", "volatile", "volatile"), ("nobarrier", "rw", "nobarrier")] {
        let ext4 = FileSystem { options: below, bytes: 256 << 20, ..EXT4 };
        let Some(mounted) = Mounted::make(ext4, TARGET) else { return };
        let layers = ["lowerdir", "upperdir", "workdir"].map(|layer| {
            let directory = mounted.path().join(layer);
            std::fs::create_dir(&directory).expect("the file system is new");
            format!("{layer}={}", directory.display())
        });
        let options = format!("{own},{}", layers.join(","));
        let Some(overlay) = WithoutDevice::mount("overlay", &options) else { return };

        check_refused(overlay.0.path(), cause);
    }
}

/// Writes through the page cache to a full thin-provisioned device, and lets another program
/// consume the error.
struct LosesWriteBack {
    directory: PathBuf,
    /// The file that fills the file system under the device's image.
    filler: PathBuf,
}

impl ShardMain for LosesWriteBack {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let disk = environment.disk;
        let sound = self.directory.join("sound");
        let lost = self.directory.join("lost");
        disk.open(&sound, OpenMode::CreateNew).await.expect("it is created");
        let file = disk.open(&lost, OpenMode::CreateNew).await.expect("it is created");
        disk.sync_all(vec![sound.clone()]).await.expect("no fault has occurred yet");
        std::fs::write(&self.filler, vec![1; 16 << 20]).expect_err("the file system fills up");
        let cached = std::fs::File::options().write(true).open(&lost).expect("it exists");
        (&cached).write_all(&vec![7; 1 << 20]).expect("it is cached");
        let other = || rustix::fs::syncfs(std::fs::File::open(&sound).expect("it exists"));
        other().expect_err("the write-back fails");
        std::fs::remove_file(&self.filler).expect("it exists");
        assert!((0..5).any(|_| other().is_ok()), "the other program has consumed every error");

        let first = disk.sync_all(vec![sound.clone(), lost.clone()]).await;
        let later = disk.sync_all(vec![sound, lost]).await;

        first.expect_err("a file of this sync was not written");
        assert_eq!(
            later.expect_err("the file is still unwritten").source.kind(),
            ErrorKind::Unsupported
        );
        assert_eq!(disk.failed_syncs().count(), 1);
        file.sync().await.expect_err("the file's own sync identifies it");
    }
}

#[test]
fn file_system_sync_reports_a_failure_that_another_program_has_consumed() {
    let Some(thin) = WithoutDevice::mount("tmpfs", "size=8m") else { return };
    // Without a journal, the failure does not make the whole file system read-only.
    let arguments = &["-q", "-F", "-b", "4096", "-O", "^has_journal"];
    let kind = FileSystem { arguments, options: "errors=continue", ..EXT4 };
    let below = thin.0.path().to_str().expect("the target path is UTF-8");
    let Some(mounted) = Mounted::make(kind, below) else { return };

    let directory = mounted.path().to_owned();
    let filler = thin.0.path().join("filler");
    BlockingRuntime::run(ThreadOptions::new(ARENA_BYTES), LosesWriteBack { directory, filler })
        .expect("it starts");
}

/// Takes this many turns at once.
struct TakesTurns(usize);

impl ShardMain for TakesTurns {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        join_all((0..self.0).map(|_| environment.runtime.busy_turn())).await;
    }
}

/// The child process: submits operations to a ring that has nothing else to wake it. Its directory
/// argument is their number.
#[test]
fn child_takes_turns() {
    if let Some(turns) = Child::directory() {
        let turns = TakesTurns(turns.to_string_lossy().parse().expect("it is a number"));
        RingRuntime::run(ThreadOptions::new(ARENA_BYTES), turns).expect("it starts");
        Child::report("done");
    }
}

#[test]
fn submission_that_the_kernel_refuses_is_retried() {
    let inject = "--inject=io_uring_enter:error=EAGAIN:when=1..8";
    // With `-D` the traced program is the child itself, so that it ends with the test.
    let strace = ["strace", "-D", "-f", "-o", "/dev/null", "--trace=io_uring_enter", inject];
    if !has_ring() || !succeeds(Command::new("strace").args(&strace[1..]).arg("true")) {
        return;
    }

    // The larger number overfills the submission queue.
    for turns in ["1", "2000"] {
        let child = Child::start_under(&strace, "kernel_errors::child_takes_turns", turns);

        assert_eq!(child.next(), "done", "{turns} turns");
    }
}

struct SendsToClosedPeer;

impl ShardMain for SendsToClosedPeer {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has a port");
        let address = listener.local_addr().expect("it is bound");
        let connection = environment.transport.connect(address).await.expect("it listens");
        drop(listener.accept().expect("the peer has connected"));

        let mut failures = 0;
        for _ in 0..100 {
            let sent = connection.send(vec![Bytes::from_static(b"frame")]).await;
            failures += u32::from(sent.is_err());
        }

        let status = std::fs::read_to_string("/proc/thread-self/status").expect("/proc is mounted");
        let pending = status.lines().find_map(|line| line.strip_prefix("SigPnd:"));
        let pending = u64::from_str_radix(pending.expect("it is listed").trim(), 16);
        Child::report(&format!("failed: {}, signals: {pending:?}", failures > 1));
    }
}

/// The child process: sends to a closed connection. Its directory argument selects the transport.
#[test]
fn child_sends_to_a_closed_peer() {
    let options = ThreadOptions::new(ARENA_BYTES);
    match Child::directory() {
        Some(way) if way == Path::new("ring") => RingRuntime::run(options, SendsToClosedPeer),
        Some(_) => BlockingRuntime::run(options, SendsToClosedPeer),
        None => return,
    }
    .expect("it starts");
}

// SIGPIPE ends a host program that has not turned it off. Rust programs ignore it, but a blocked
// signal stays pending all the same, which shows that it was raised.
#[test]
fn send_to_a_closed_peer_raises_no_signal() {
    let blocked = ["env", "--block-signal=PIPE"];
    for way in ["blocking", "ring"].into_iter().filter(|way| *way != "ring" || has_ring()) {
        let child =
            Child::start_under(&blocked, "kernel_errors::child_sends_to_a_closed_peer", way);

        assert_eq!(child.next(), "failed: true, signals: Ok(0)", "{way}");
    }
}
