//! `palisade queue work` when it is signalled or killed, and when a partition is down.

use std::io::{BufRead, BufReader, Lines};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;

use super::{counts, create, ok, run};
use crate::harness::Cluster;
use crate::harness::partitions::owner;

const RECORD_BYTES: usize = 200_000;

/// A worker whose command has started, and reads its input only once `hold` is gone.
struct Worker {
    cluster: Cluster,
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
    hold: Option<tempfile::NamedTempFile>,
}

impl Worker {
    fn start() -> Worker {
        let cluster = Cluster::formed(1, 1);
        let hold = tempfile::NamedTempFile::new().unwrap();
        create(&cluster, "jobs --kind queue --max-deliveries 1");
        ok(&cluster, "produce jobs", &"x".repeat(RECORD_BYTES));
        let script = r#"echo began; while [ -e "$0" ]; do sleep 0.05; done; wc -c"#;
        let mut process = Command::new(env!("CARGO_BIN_EXE_palisade"))
            .args(["queue", "work", "jobs", "--nodes", &cluster.address("n1")])
            .args(["--", "sh", "-c", script])
            .arg(hold.path())
            .process_group(0)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut worker = Worker { cluster, process, output, hold: Some(hold) };
        assert_eq!(worker.next_line().as_deref(), Some("began"));
        worker
    }

    fn next_line(&mut self) -> Option<String> {
        self.output.next().map(Result::unwrap)
    }

    /// Does what Ctrl-C does in a terminal.
    fn interrupt(&self) {
        kill_process_group(Pid::from_child(&self.process), Signal::INT).unwrap();
    }

    fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.kill();
    }
}

#[test]
fn interrupted_worker_finishes_its_job() {
    let mut worker = Worker::start();

    worker.interrupt();
    worker.hold = None;

    assert_eq!(worker.next_line(), Some(RECORD_BYTES.to_string()));
    assert!(worker.process.wait().unwrap().success());
    assert_eq!(counts(&worker.cluster, "jobs"), json!([0, 0, 0, 0]));
}

#[test]
fn second_interrupt_ends_the_command_too() {
    let mut worker = Worker::start();
    let stat = format!("/proc/{}/stat", worker.process.id());

    // Signals in quick succession count as one.
    worker.cluster.until("the worker has ended", || {
        worker.interrupt();
        std::fs::read_to_string(&stat).unwrap().contains(") Z ")
    });
    worker.hold = None;

    assert_eq!((worker.process.wait().unwrap().code(), worker.next_line()), (Some(1), None));
}

#[test]
fn command_of_a_killed_worker_gets_its_whole_record() {
    let mut worker = Worker::start();

    worker.kill();
    worker.hold = None;

    assert_eq!(worker.next_line(), Some(RECORD_BYTES.to_string()));
}

#[test]
fn worker_starts_while_a_partition_is_down() {
    let mut cluster = Cluster::formed(1, 2);
    create(&cluster, "jobs --kind queue --partitions 2 --replicas 1");
    ok(&cluster, "produce jobs --partition 0", "0\n");
    ok(&cluster, "produce jobs --partition 1", "1\n");

    cluster.kill(&owner(&cluster, "v1", "jobs"));

    assert_eq!(ok(&cluster, "queue work jobs --max 1 -- cat", ""), [1]);
}

#[test]
fn commands_that_cover_only_a_part_of_a_queue_exit_with_4() {
    let mut cluster = Cluster::formed(1, 2);
    create(&cluster, "jobs --kind queue --partitions 2 --replicas 1");
    ok(&cluster, "produce jobs --partition 1", "1\n");
    let lost = cluster.palisade(&["v1"], &["partition", "show", "jobs/1"]).json["owner"].clone();
    let idle =
        ["queue work jobs --wait 0s --deadline 2s -- cat", "queue receive jobs --deadline 2s"];

    cluster.kill(lost.as_str().unwrap());
    assert_eq!(idle.map(|command| run(&cluster, command, "").0), [4, 4]);

    cluster.kill("v1");
    assert_eq!(idle.map(|command| run(&cluster, command, "").0), [4, 4]);
    let whole = ["queue show jobs", "queue redrive jobs"];
    assert_eq!(whole.map(|command| run(&cluster, command, "").0), [4, 4]);
}
