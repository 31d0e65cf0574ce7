//! An open detects missing system features, reports them with advice, and falls back if the
//! configuration allows it.
//!
//! Each test that disables a feature runs in its own child process. If the feature cannot be
//! disabled on this machine, the test is reported as skipped.

use palisade_engine::error::OpenError;
use palisade_engine::{AppendOptions, Engine, IoChoice};
use palisade_engine_io::probe::{Finding, probe};
use palisade_tests::mounted::{EXT4, FileSystem, Mounted, XFS};
use palisade_tests::real::run_real;
use palisade_tests::world::name;
use palisade_tests::{Child, RealWorld, batch, read_log, skipped};

use crate::TARGET;

/// Execs a command for which `io_uring_setup` fails with the given errno. It sets no_new_privs,
/// then installs a seccomp filter of four instructions. Source: seccomp(2); the syscall numbers are
/// for x86-64.
const WITHOUT_RING: &str = r"
    my ($errno, @command) = @ARGV;
    my @filter = ([0x20, 0, 0, 0], [0x15, 0, 1, 425],
                  [6, 0, 0, 0x50000 | $errno], [6, 0, 0, 0x7fff0000]);
    my $filter = join '', map { pack 'SCCL', @$_ } @filter;
    my $program = pack 'S x6 P', scalar(@filter), $filter;
    syscall(157, 38, 1, 0, 0, 0) == 0 or die qq(no_new_privs: $!);
    syscall(317, 1, 0, $program) == 0 or die qq(seccomp: $!);
    exec @command or die qq(exec: $!);
";

const EPERM: &str = "1";
const ENOSYS: &str = "38";

fn has(command: &str) -> bool {
    let found = std::process::Command::new(command).arg("--version").output().is_ok();
    if !found {
        skipped(&format!("there is no {command} here"));
    }
    found
}

/// The child process: opens once with io_uring required, then with automatic choice, and appends.
#[test]
fn child_opens_with_ring_and_auto() {
    let Some(directory) = Child::directory() else { return };
    let open = |io| {
        let mut config = RealWorld::config(&directory);
        config.io = io;
        Engine::open(config)
    };
    match open(IoChoice::Uring) {
        Ok(engine) => {
            Child::report("ring");
            run_real(engine.close()).expect("it closes");
        }
        Err(OpenError::ProbeFailed { missing }) => Child::report(&missing.join("; ")),
        Err(error) => panic!("{error}"),
    }
    let engine = open(IoChoice::Auto).expect("blocking I/O is always available");
    let partition = run_real(engine.open_partition(&name("s/0"))).expect("the open succeeds");
    let append = partition.append(batch(&["kept".into()]), AppendOptions::default());
    run_real(append).expect("no fault occurs");
    let log = run_real(read_log(&partition)).expect("the read succeeds");
    let is_ring = engine.report().is_ring;
    Child::report(&format!("{} records, ring: {is_ring}", log.whole().len()));
    run_real(engine.close()).expect("it closes");
}

/// Runs the child under a wrapper, and returns its messages about the ring and the records.
fn messages_under(wrapper: &[&str]) -> (String, String) {
    let scratch = tempfile::tempdir_in(TARGET).expect("the target directory takes files");
    let directory = scratch.path().join("data");
    let child = Child::start_under(wrapper, "probe::child_opens_with_ring_and_auto", &directory);
    (child.next(), child.next())
}

#[test]
fn forbidden_ring_is_reported_and_replaced_by_blocking_calls() {
    if !cfg!(target_arch = "x86_64") || !has("perl") {
        skipped("io_uring_setup cannot be forbidden here");
        return;
    }
    for (errno, reason) in [(EPERM, "is forbidden"), (ENOSYS, "is missing")] {
        let (missing, used) = messages_under(&["perl", "-e", WITHOUT_RING, errno]);

        assert!(missing.contains(reason) && missing.contains("choose blocking I/O"), "{missing}");
        assert!(missing.contains("seccomp"), "{missing}");
        assert_eq!(used, "1 records, ring: false");
    }
}

/// If memory cannot be locked, the buffers stay unregistered and the ring still works.
#[test]
fn low_memlock_limit_is_reported_and_the_ring_still_works() {
    if !has("prlimit") || !has("setpriv") {
        return;
    }
    let limited = ["prlimit", "--memlock=65536:65536", "setpriv", "--bounding-set=-ipc_lock"];
    let scratch = tempfile::tempdir_in(TARGET).expect("the target directory takes files");
    let child = Child::start_under(&limited, "probe::child_reports_probe_findings", scratch.path());
    let findings = child.next();
    let (ring, used) = messages_under(&limited);

    assert!(findings.contains("raise memlock"), "{findings}");
    if ring != "ring" {
        eprintln!("no io_uring here: {ring}");
        return;
    }
    assert_eq!(used, "1 records, ring: true");
}

/// The child process: reports the probe's findings.
#[test]
fn child_reports_probe_findings() {
    let Some(directory) = Child::directory() else { return };
    let findings = probe(&directory, 64 << 20);
    let findings: Vec<_> = findings.iter().map(ToString::to_string).collect();
    Child::report(&findings.join("; "));
}

/// Probes a file system, and tries to open an engine on it that requires io_uring.
fn found_on(kind: FileSystem) -> Option<(Vec<Finding>, Result<Engine, OpenError>, Mounted)> {
    let mounted = Mounted::make(kind, TARGET)?;
    let findings = probe(mounted.path(), 0);
    let mut config = RealWorld::config(&mounted.path().join("data"));
    config.io = IoChoice::Uring;
    Some((findings, Engine::open(config), mounted))
}

/// With `data=journal`, ext4 does not really support `O_DIRECT`. That is slower but still correct.
#[test]
fn file_system_without_direct_io_is_reported_and_still_serves() {
    let journaling = FileSystem { options: "data=journal", ..EXT4 };
    let Some((findings, opened, mounted)) = found_on(journaling) else { return };

    let is_refused = |finding: &Finding| matches!(finding, Finding::DirectRefused { .. });
    assert!(findings.iter().any(is_refused), "{findings:?}");
    match opened {
        Ok(engine) => {
            let partition =
                run_real(engine.open_partition(&name("s/0"))).expect("the open succeeds");
            let append = partition.append(batch(&["kept".into()]), AppendOptions::default());
            run_real(append).expect("no fault occurs");
            run_real(engine.close()).expect("it closes");
        }
        Err(OpenError::ProbeFailed { missing }) => eprintln!("no io_uring here: {missing:?}"),
        Err(error) => panic!("{error}"),
    }
    drop(mounted);
}

#[test]
fn device_with_sectors_larger_than_a_log_block_is_refused() {
    let long = FileSystem {
        arguments: &["-q", "-f", "-b", "size=8192", "-s", "size=8192"],
        sector_bytes: 8192,
        ..XFS
    };
    let Some((findings, opened, mounted)) = found_on(long) else { return };

    let is_too_long = |finding: &Finding| {
        matches!(finding, Finding::AlignmentTooLarge { alignment_bytes: 8192, .. })
    };
    assert!(findings.iter().any(is_too_long), "{findings:?}");
    let Err(OpenError::ProbeFailed { missing }) = opened else { panic!("{opened:?}") };
    assert!(missing.iter().any(|text| text.contains("8192")), "{missing:?}");
    drop(mounted);
}
