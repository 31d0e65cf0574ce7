//! `palisade produce` and `palisade consume` against three real voters and two real nodes.

mod complete_reads;
mod group_outages;
mod keyed_records;
mod limited_memory;
mod resent_input;
mod running_clients;

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use palisade_cluster::Members;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::{Clock, ClockReading};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::harness::{program, with_deadline};

/// The timeout for any step, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The processes of one cluster. Dropping it kills them.
struct Cluster {
    members: Members,
    _scratch: tempfile::TempDir,
}

impl Cluster {
    fn start() -> Cluster {
        let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut members = Members::on_loopback(scratch.path(), 3, 2).unwrap();
        members.iter_mut().for_each(|member| member.start(program()).unwrap());
        let cluster = Cluster { members, _scratch: scratch };
        cluster.until_nodes_are_registered();
        cluster
    }

    /// Waits for both nodes. A stream created while only one is registered would have all its
    /// partitions there.
    fn until_nodes_are_registered(&self) {
        let started = SystemClock.now();
        loop {
            let output = self.run(&["node", "list", "--json"], b"");
            let nodes: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let count = nodes.as_array().map_or(0, Vec::len);
            if output.status.success() && count == 2 {
                return;
            }
            assert!(!is_over(started), "{output:?}");
        }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program();
        command
            .args(with_deadline(arguments.iter().copied()))
            .env("PALISADE_ADMIN", self.members.admin_urls().join(","));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn run(&self, arguments: &[&str], input: &[u8]) -> Output {
        let mut child = self.command(arguments).spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        let input = input.to_vec();
        // A command that refuses at once does not read its input, so a broken pipe is expected.
        let feeding = std::thread::spawn(move || drop(stdin.write_all(&input)));
        let output = child.wait_with_output().unwrap();
        feeding.join().unwrap();
        output
    }

    /// Retries a command until it succeeds.
    fn run_until_done(&self, arguments: &[&str]) {
        let started = SystemClock.now();
        loop {
            let output = self.run(arguments, b"");
            if output.status.success() {
                return;
            }
            assert!(!is_over(started), "{output:?}");
        }
    }

    fn consume(&self, more: &[&str]) -> Vec<u8> {
        let output = self.run(&[&["consume", "orders"], more].concat(), b"");
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        output.stdout
    }

    fn produce(&self, more: &[&str], input: &[u8]) {
        let output = self.run(&[&["produce", "orders", "--deadline", "60s"], more].concat(), input);
        assert_eq!(output.status.code(), Some(0), "{output:?}");
    }
}

/// Returns whether [`TIMEOUT`] has passed since `started`.
fn is_over(started: ClockReading) -> bool {
    SystemClock.now().elapsed_for_holder(started) > TIMEOUT
}

fn lines(count: u32) -> Vec<u8> {
    (0..count).flat_map(|line| format!("line {line}\n").into_bytes()).collect()
}

#[test]
fn records_pass_through_a_cluster_exactly_once() {
    let mut cluster = Cluster::start();
    cluster.run_until_done(&["stream", "create", "orders", "--partitions", "2", "--replicas", "1"]);

    let many = lines(3_000);
    let few = lines(200);
    cluster.produce(&["--partition", "0"], &many);
    // Twenty batches are more than a partition remembers individually.
    let named = ["--partition", "1", "--producer", "7", "--batch", "10"];
    cluster.produce(&named, &few);
    cluster.produce(&named, &few);
    long_records_between_short_ones(&cluster);
    follow_a_stream_that_grows(&cluster);

    assert!(cluster.consume(&["--partition", "0"]) == many, "partition 0 is not what was sent");
    assert_eq!(String::from_utf8(cluster.consume(&["--partition", "1"])), String::from_utf8(few));
    assert_eq!(cluster.consume(&["--partition", "1", "--from", "199"]), b"line 199\n");
    assert_eq!(cluster.consume(&["--from", "end"]), b"");
    assert_eq!(cluster.consume(&["--from", "@4000000000"]), b"");
    assert!(cluster.consume(&["--partition", "0", "--from", "@1"]) == many, "time 1 is the start");
    let unknown = cluster.run(&["consume", "nothing"], b"");
    assert_eq!(unknown.status.code(), Some(3), "{unknown:?}");

    follow_the_end(&cluster);
    follow_beyond_the_end_of_one_partition(&cluster);
    interrupt(&cluster);
    outlive_both_nodes(&mut cluster);
    lose_an_owner_mid_stream(&mut cluster);
    run_without_voters(&mut cluster);
}

/// A record that does not fit the current batch goes into a batch of its own. A record that fits no
/// batch ends the command, after the earlier records are appended.
fn long_records_between_short_ones(cluster: &Cluster) {
    cluster.run_until_done(&["stream", "create", "long", "--replicas", "1"]);
    let produce = |input: &[u8]| cluster.run(&["produce", "long"], input);
    let mut input = lines(10_000);
    input.extend(vec![b'x'; 4_000_000]);
    input.extend(b"\nlast\n");

    let output = produce(&input);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let too_long = [&b"before\n"[..], &vec![b'y'; 5 << 20], b"\n"].concat();
    let output = produce(&too_long);
    assert_eq!(output.status.code(), Some(1), "{output:?}");

    input.extend(b"before\n");
    let read = cluster.run(&["consume", "long"], b"").stdout;
    assert!(read == input, "{} bytes of {}", read.len(), input.len());
}

fn follow_a_stream_that_grows(cluster: &Cluster) {
    cluster.run_until_done(&["stream", "create", "grown", "--replicas", "1"]);
    let mut following = cluster.command(&["consume", "grown", "--follow"]).spawn().unwrap();
    let output = BufReader::new(following.stdout.take().unwrap());

    cluster.run_until_done(&["stream", "grow", "grown", "--partitions", "2"]);
    let appended = cluster.run(&["produce", "grown", "--partition", "1"], b"new\n");
    assert_eq!(appended.status.code(), Some(0), "{appended:?}");

    assert_eq!(output.lines().next().unwrap().unwrap(), "new");
    following.kill().unwrap();
    following.wait().unwrap();
}

/// Starts `consume --follow` and returns its output line by line.
fn follow(cluster: &Cluster, more: &[&str]) -> (Child, Receiver<String>) {
    let arguments = [&["consume", "orders", "--follow"], more].concat();
    let mut following = cluster.command(&arguments).spawn().unwrap();
    let output = BufReader::new(following.stdout.take().unwrap());
    let (say, printed) = channel();
    std::thread::spawn(move || {
        output.lines().map_while(Result::ok).try_for_each(|line| say.send(line))
    });
    (following, printed)
}

/// A consumer that starts at the end receives a record that is appended later.
fn follow_the_end(cluster: &Cluster) {
    let (mut following, printed) = follow(cluster, &["--from", "end", "--partition", "0"]);
    let started = SystemClock.now();
    let line = loop {
        // Records appended before the consumer has resolved the end offset are skipped, so keep
        // appending.
        cluster.produce(&["--partition", "0"], b"live\n");
        match printed.recv_timeout(Duration::from_millis(500)) {
            Ok(line) => break line,
            Err(_) => assert!(!is_over(started), "the consumer printed nothing"),
        }
    };
    following.kill().unwrap();
    following.wait().unwrap();
    assert_eq!(line, "live");
}

/// Partition 1 ends long before the offset, but new records of partition 0 are still printed.
fn follow_beyond_the_end_of_one_partition(cluster: &Cluster) {
    let (mut following, printed) = follow(cluster, &["--from", "2999"]);
    assert_eq!(printed.recv_timeout(TIMEOUT).as_deref(), Ok("line 2999"));

    cluster.produce(&["--partition", "0"], b"later\n");

    let mut lines = std::iter::from_fn(|| printed.recv_timeout(TIMEOUT).ok());
    assert!(lines.any(|line| line == "later"), "the consumer has exited");
    following.kill().unwrap();
    following.wait().unwrap();
}

/// A signal ends a producer that is waiting for input, and the producer reports its totals.
fn interrupt(cluster: &Cluster) {
    let before = cluster.consume(&["--partition", "1"]).len();
    let mut producing =
        cluster.command(&["produce", "orders", "--partition", "1"]).spawn().unwrap();
    let mut stdin = producing.stdin.take().unwrap();
    stdin.write_all(b"typed\n").unwrap();
    let started = SystemClock.now();
    while cluster.consume(&["--partition", "1"]).len() == before {
        assert!(!is_over(started), "a record waits for more input");
    }
    kill_process(Pid::from_child(&producing), Signal::INT).unwrap();
    let output = producing.wait_with_output().unwrap();
    drop(stdin);

    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(printed.contains("orders: 1 record acknowledged"), "{printed}");
}

/// A record sent while the owners are down is appended exactly once when they return.
fn outlive_both_nodes(cluster: &mut Cluster) {
    let before = cluster.consume(&["--partition", "1"]);
    for member in cluster.members.nodes_mut() {
        member.process.kill().unwrap();
    }
    let node = cluster.members.nodes()[0].listen.to_string();
    let arguments =
        ["produce", "orders", "--partition", "1", "--deadline", "60s", "--nodes", &node];
    let mut producing = cluster.command(&arguments).spawn().unwrap();
    producing.stdin.take().unwrap().write_all(b"late\n").unwrap();
    for member in cluster.members.nodes_mut() {
        member.start(program()).unwrap();
    }
    let output = producing.wait_with_output().unwrap();

    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(cluster.consume(&["--partition", "1"]), [before.as_slice(), b"late\n"].concat());
}

/// One of two owners stays down while records are sent. The acknowledged records are reported and
/// are in the log.
fn lose_an_owner_mid_stream(cluster: &mut Cluster) {
    let count = |cluster: &Cluster| cluster.consume(&[]).iter().filter(|b| **b == b'\n').count();
    let before = count(cluster);
    let arguments = ["produce", "orders", "--deadline", "3s", "--batch", "1", "--json"];
    let mut producing = cluster.command(&arguments).spawn().unwrap();
    let mut stdin = producing.stdin.take().unwrap();
    // The feeder ends when the command closes the pipe. The timeout ends it if the command hangs,
    // so that the test can fail.
    let started = SystemClock.now();
    let feeding =
        std::thread::spawn(
            move || while !is_over(started) && stdin.write_all(b"more\n").is_ok() {},
        );
    while count(cluster) < before + 4 {
        assert!(!is_over(started), "nothing is appended");
    }
    let member = &mut cluster.members[4];
    member.process.kill().unwrap();
    let output = producing.wait_with_output().unwrap();
    member.start(program()).unwrap();
    feeding.join().unwrap();

    let told: Value = serde_json::from_slice(&output.stdout).unwrap();
    let is_outcome_unknown = told["outcome"] == "unknown";
    let code = if is_outcome_unknown { 4 } else { 1 };
    assert_eq!(output.status.code(), Some(code), "something was appended: {output:?}");
    assert!(told["error"].is_string(), "{told}");
    let acknowledged = usize::try_from(told["records"].as_u64().unwrap()).unwrap();
    // Each partition may have five single-record batches with an unknown outcome.
    let found = count(cluster) - before;
    assert!((acknowledged..=acknowledged + 10).contains(&found), "{found} found, {told}");
}

/// Appends and reads work without voters, but commands that need the partition count do not guess
/// it.
fn run_without_voters(cluster: &mut Cluster) {
    let before = cluster.consume(&["--partition", "0"]);
    for member in &mut cluster.members[..3] {
        member.process.kill().unwrap();
    }
    let nodes = cluster.members.data_addresses().join(",");

    cluster.produce(&["--nodes", &nodes, "--partition", "0"], b"alone\n");
    let after = cluster.consume(&["--nodes", &nodes, "--partition", "0"]);
    assert_eq!(after, [before.as_slice(), b"alone\n"].concat());
    let keyed = cluster.run(&["produce", "orders", "--nodes", &nodes, "--key", "k"], b"x\n");
    assert_eq!(keyed.status.code(), Some(3), "{keyed:?}");
    let all = cluster.run(&["consume", "orders", "--nodes", &nodes], b"");
    let printed = String::from_utf8_lossy(&all.stderr);
    assert_eq!(all.status.code(), Some(4), "there may be more partitions: {printed}");
    assert!(all.stdout.windows(6).any(|line| line == b"alone\n"), "{printed}");
}
