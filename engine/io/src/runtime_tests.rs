//! Tests of both real runtimes as a shard uses them: disk, transport and shutdown.

use std::any::Any;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use palisade_engine_format::id::{BLOCK_BYTES, Position};
use rustix::process::{Resource, Rlimit, setrlimit};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use super::blocking::BlockingRuntime;
use super::probe::{Finding, probe};
use super::ring::{Caching, RingDisk, RingRuntime};
use crate::arena::{Region, SharedExtent};
use crate::disk::{Disk, DiskFile, OpenMode, WriteMode};
use crate::environment::{Environment, ShardMain, StartError, ThreadOptions};
use crate::runtime::LocalFuture;
use crate::transport::{Connection, Listener, Transport, TransportError};
use crate::{AnyDisk, conformance};

fn options(arena_bytes: usize) -> ThreadOptions {
    ThreadOptions::new(arena_bytes)
}

struct CheckDisk<'a> {
    directory: &'a Path,
}

impl ShardMain for CheckDisk<'_> {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        conformance::check_disk(&environment.disk, self.directory).await;
        let directory = conformance::scratch_directory();
        conformance::check_disk(&AnyDisk::new(environment.disk), directory.path()).await;
    }
}

#[test]
fn direct_disk_conforms() {
    if !conformance::has_ring() {
        return;
    }
    let directory = conformance::scratch_directory();

    RingRuntime::run(options(2 << 20), CheckDisk { directory: directory.path() }).unwrap();
}

#[test]
fn cached_disk_conforms() {
    if !conformance::has_ring() {
        return;
    }
    let directory = conformance::scratch_directory();

    let main = CheckDisk { directory: directory.path() };
    RingRuntime::run_cached(options(2 << 20), Caching::Buffered, main).unwrap();
}

fn loopback() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 0).into()
}

struct CheckTransport;

impl ShardMain for CheckTransport {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        conformance::check_transport(&environment.transport, loopback()).await;
    }
}

#[test]
fn ring_transport_conforms() {
    if !conformance::has_ring() {
        return;
    }
    RingRuntime::run(options(1 << 20), CheckTransport).unwrap();
}

#[test]
fn blocking_transport_conforms() {
    BlockingRuntime::run(options(1 << 20), CheckTransport).unwrap();
}

struct CheckRuntime;

impl ShardMain for CheckRuntime {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        conformance::check_runtime(&environment.runtime).await;
        wakes_come_from_any_thread().await;
    }
}

async fn wakes_come_from_any_thread() {
    for _ in 0..100 {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let other = std::thread::spawn(move || sender.send(()));
        receiver.await.unwrap();
        other.join().unwrap().unwrap();
    }
}

#[test]
fn runtimes_conform() {
    BlockingRuntime::run(options(1 << 20), CheckRuntime).unwrap();
    if conformance::has_ring() {
        RingRuntime::run(options(1 << 20), CheckRuntime).unwrap();
    }
}

/// One peer sends an invalid length, then another disconnects in the middle of a frame.
struct BadPeers;

impl ShardMain for BadPeers {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let listener = environment.transport.listen(loopback()).await.unwrap();

        let mut peer = std::net::TcpStream::connect(listener.local_address()).unwrap();
        peer.write_all(&u32::MAX.to_le_bytes()).unwrap();
        let connection = listener.accept().await.unwrap();
        assert_eq!(connection.peer(), peer.local_addr().unwrap());
        let refused = connection.receive().await.unwrap_err();
        let TransportError::FrameTooLarge { bytes, .. } = refused else {
            panic!("expected FrameTooLarge: {refused}");
        };
        assert_eq!(bytes, u64::from(u32::MAX));
        assert!(connection.send(vec![]).await.is_err(), "the connection is closed");

        let mut peer = std::net::TcpStream::connect(listener.local_address()).unwrap();
        peer.write_all(&[10, 0, 0, 0, 1]).unwrap();
        drop(peer);
        let connection = listener.accept().await.unwrap();
        let broken = connection.receive().await.unwrap_err();
        let TransportError::Io { source, .. } = broken else {
            panic!("expected an I/O error: {broken}")
        };
        assert_eq!(source.kind(), std::io::ErrorKind::UnexpectedEof);
    }
}

#[test]
fn bad_peers_end_only_their_own_connection() {
    BlockingRuntime::run(options(1 << 20), BadPeers).unwrap();
    if conformance::has_ring() {
        RingRuntime::run(options(1 << 20), BadPeers).unwrap();
    }
}

const BUSY_OPERATIONS: u8 = 32;
const BUSY_BYTES: usize = 16 * BLOCK_BYTES;

/// Exits with reads, writes and socket operations in flight. Some futures are held by a task, some
/// are dropped, and some are awaited.
struct ExitBusy<'a> {
    path: PathBuf,
    region: &'a mut Weak<Region>,
    panics: bool,
}

impl ShardMain for ExitBusy<'_> {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let Environment { disk, transport, runtime, .. } = &environment;
        *self.region = Arc::downgrade(disk.arena().region());
        let file = disk.open(&self.path, OpenMode::CreateNew).await.unwrap();
        let mut begun = Vec::new();
        for number in 0..BUSY_OPERATIONS {
            let position = Position(u64::from(number) * BUSY_BYTES as u64);
            let write = file.clone();
            let bytes = filled(disk, number);
            begun.push(begin(async move {
                write.write(bytes, position, WriteMode::Durable).await.unwrap();
            }));
            let read = file.clone();
            let buffer = disk.arena().allocate(BUSY_BYTES).unwrap();
            begun.push(begin(async move {
                read.read(buffer, position).await.unwrap();
            }));
        }
        drop(begun.split_off(BUSY_OPERATIONS.into()));
        for operation in begun.split_off(BUSY_OPERATIONS as usize / 2) {
            operation.await;
        }
        runtime.spawn(Box::pin(async move {
            futures_util::future::join_all(begun).await;
            std::future::pending::<()>().await;
        }));

        let listener = transport.listen(loopback()).await.unwrap();
        let dialled = transport.connect(listener.local_address()).await.unwrap();
        let accepted = listener.accept().await.unwrap();
        runtime.spawn(Box::pin(async move {
            let waits = (dialled.receive(), accepted.receive(), listener.accept());
            let ended = futures_util::future::join3(waits.0, waits.1, waits.2).await;
            drop(ended);
        }));
        runtime.turn().await;
        assert!(!self.panics, "injected panic");
    }
}

fn filled<D: Disk>(disk: &D, number: u8) -> SharedExtent {
    let mut extent = disk.arena().allocate(BUSY_BYTES).unwrap();
    extent.as_mut_slice().fill(number + 1);
    extent.freeze()
}

/// Polls an operation once, which submits it.
fn begin(operation: impl Future<Output = ()> + 'static) -> LocalFuture<()> {
    let mut operation: LocalFuture<()> = Box::pin(operation);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    if operation.as_mut().poll(&mut context).is_ready() {
        // A helper thread already finished it.
        return Box::pin(std::future::ready(()));
    }
    operation
}

// L35. When `run` returns, every started write must be complete, and neither the ring nor a buffer
// may still reference the arena.
fn assert_clean_exit(run: impl FnOnce(ExitBusy<'_>)) {
    let directory = conformance::scratch_directory();
    let path = directory.path().join("busy");
    let mut region = Weak::new();

    run(ExitBusy { path: path.clone(), region: &mut region, panics: false });

    assert!(region.upgrade().is_none(), "the arena is still referenced");
    assert_whole(&path);
}

fn assert_whole(path: &Path) {
    let bytes = std::fs::read(path).unwrap();
    assert_eq!(bytes.len(), BUSY_BYTES * usize::from(BUSY_OPERATIONS));
    for (number, chunk) in (0..BUSY_OPERATIONS).zip(bytes.chunks(BUSY_BYTES)) {
        assert!(chunk.iter().all(|byte| *byte == number + 1), "write {number} is incomplete");
    }
}

#[test]
fn ring_runtime_exits_with_nothing_in_flight() {
    if !conformance::has_ring() {
        return;
    }
    assert_clean_exit(|main| RingRuntime::run(options(16 << 20), main).unwrap());
    assert_clean_exit(|main| {
        RingRuntime::run_cached(options(16 << 20), Caching::Buffered, main).unwrap();
    });
}

#[test]
fn blocking_runtime_exits_with_nothing_in_flight() {
    assert_clean_exit(|main| BlockingRuntime::run(options(16 << 20), main).unwrap());
}

#[test]
fn panic_resumes_after_operations_complete() {
    if !conformance::has_ring() {
        return;
    }
    let directory = conformance::scratch_directory();
    let path = directory.path().join("busy");
    let mut region = Weak::new();
    let main = ExitBusy { path: path.clone(), region: &mut region, panics: true };

    let ended = catch_unwind(AssertUnwindSafe(|| RingRuntime::run(options(16 << 20), main)));

    assert!(ended.is_err(), "the panic was swallowed");
    assert!(region.upgrade().is_none(), "the arena is still referenced");
    assert_whole(&path);
}

/// Asserts that the arena is not registered, then runs the disk conformance checks.
struct CheckUnregistered;

impl ShardMain for CheckUnregistered {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let disk: &dyn Any = &environment.disk;
        let disk = disk.downcast_ref::<RingDisk>().unwrap();
        disk.register().await;
        assert!(!disk.is_registered(), "the memlock limit had no effect");
        let directory = conformance::scratch_directory();
        conformance::check_disk(disk, directory.path()).await;
    }
}

/// Reruns the test `name` alone in a child process, and returns whether this is the child. Limits
/// and capabilities are per process, so a test that lowers them needs its own.
fn is_second_process(name: &str) -> bool {
    const SECOND: &str = "PALISADE_TEST_SECOND_PROCESS";
    if std::env::var_os(SECOND).is_some() {
        return true;
    }
    let second = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &format!("runtime_tests::{name}"), "--nocapture"])
        .env(SECOND, "1")
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&second.stdout);
    assert!(second.status.success() && output.contains("1 passed"), "{output}");
    false
}

fn limit(resource: Resource, most: u64) {
    setrlimit(resource, Rlimit { current: Some(most), maximum: Some(most) }).unwrap();
}

#[test]
fn little_memlock_means_unregistered_buffers() {
    if !conformance::has_ring() || !is_second_process("little_memlock_means_unregistered_buffers") {
        return;
    }
    let directory = conformance::scratch_directory();
    limit(Resource::Memlock, 64 << 10);
    let mut held = capabilities(None).unwrap();
    held.effective.remove(CapabilitySet::IPC_LOCK);
    set_capabilities(None, held).unwrap();

    let findings = probe(directory.path(), 2 << 20);

    let is_found = findings.iter().any(|finding| {
        matches!(finding, Finding::MemlockTooLow { limit_bytes: 65_536, needed_bytes: 2_097_152 })
    });
    assert!(is_found, "{findings:?}");
    assert!(!findings.iter().any(Finding::forbids_ring), "{findings:?}");
    RingRuntime::run(options(2 << 20), CheckUnregistered).unwrap();
}

#[test]
fn ring_refused_is_a_finding_and_an_error_before_anything_runs() {
    if !conformance::has_ring()
        || !is_second_process("ring_refused_is_a_finding_and_an_error_before_anything_runs")
    {
        return;
    }
    let directory = conformance::scratch_directory();
    limit(Resource::Nofile, 3);

    let findings = probe(directory.path(), 0);
    let started = RingRuntime::run(options(1 << 20), CheckTransport);

    assert!(
        matches!(findings[0], Finding::RingRefused { ref source }
            if source.raw_os_error() == Some(24)),
        "{findings:?}"
    );
    assert!(matches!(started, Err(StartError::Ring { .. })), "{started:?}");
}
