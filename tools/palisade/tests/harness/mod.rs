//! Runs real `palisade` processes, each on its own virtual host, in a network whose links can be
//! cut.
//!
//! ```ignore
//! let mut cluster = Cluster::formed(3, 1);       // v1 v2 v3 and n1, serving
//! cluster.network.isolate("v2");                 // call `network.can_cut_or_skips` first
//! cluster.kill("v1");                            // also: terminate, pause, resume, start
//! let answer = cluster.post("n1", "/v1/streams", &json!({"name": "s"}));
//! cluster.until("v3 leads", || cluster.status("v3")["majority"]["leader"] == "v3");
//! ```
//!
//! Use it from the test's own thread, because only that thread is in the network namespace.

#![allow(unreachable_pub, reason = "the harness is used only by these tests")]

pub mod group;
pub mod history;
mod http;
pub mod link;
mod network;
pub mod partitions;
pub mod pinned;

use std::cell::Cell;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use palisade_cluster::{Member, Members, Process};
use serde_json::Value;

pub use http::Answer;
pub use network::Network;

/// The timeout for any condition, generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The time within which a process must respond when there is no majority.
pub const TWO_SECONDS: Duration = Duration::from_secs(2);

/// A short lease, with heartbeats and pings at their default rates. At the rates of the profile
/// `fast`, a few unoptimised clusters saturate a core, and then miss their own timeouts.
const TIMINGS: &str = "lease=2s,renew=200ms,node-silent=1s,heartbeat=100ms,election-min=330ms,\
                       election-max=430ms,ping=250ms,voter-silent=1s";

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// Keeps the allocator from using huge pages. Zeroing them is a quarter of a short process's work.
const NO_HUGE_PAGES: (&str, &str) = ("MIMALLOC_ALLOW_THP", "0");

/// Adds a long deadline to an admin command that has none. On a busy machine, a change can outlast
/// the default deadline, and its outcome is then unknown.
pub fn with_deadline<'a>(arguments: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let mut arguments: Vec<_> = arguments.into_iter().collect();
    let is_admin =
        ["config", "drill", "node", "partition", "stream", "user"].contains(&arguments[0]);
    if is_admin && !arguments.contains(&"--deadline") {
        arguments.extend(["--deadline", "20s"]);
    }
    arguments
}

/// How much of a process's output a failed test prints.
const OUTPUT_TAIL_BYTES: usize = 4000;

/// Voters `v1`, `v2` .. and nodes `n1`, `n2` .., running or not. Dropping it kills them.
pub struct Cluster {
    // Fields are dropped in this order: the processes, then their network, then their files.
    members: Members,
    pub network: Network,
    _scratch: tempfile::TempDir,
    /// Whether `admission` has been set to `open`.
    is_open: Cell<bool>,
}

/// The result of a command.
#[derive(Debug)]
pub struct Finished {
    pub code: i32,
    /// Standard output parsed as JSON, or null if it is not JSON.
    pub json: Value,
    pub stderr: String,
    #[expect(dead_code, reason = "shown when an assertion about this command fails")]
    pub took: Duration,
}

impl Cluster {
    /// Reserves hosts for the voters and nodes, without starting them.
    pub fn new(voters: usize, nodes: usize) -> Cluster {
        let mut network = Network::new();
        let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let members = Members::new(scratch.path(), voters, nodes, |name| Ok(network.add(name)));
        let mut cluster = Cluster {
            members: members.unwrap(),
            network,
            _scratch: scratch,
            is_open: Cell::new(false),
        };
        cluster.members.add_node_flags(&["--shards", "1"]);
        cluster.set_environment(NO_HUGE_PAGES.0, NO_HUGE_PAGES.1);
        // Only the test can reach the addresses of its private network.
        cluster.set_environment("PALISADE_ALLOW_ANONYMOUS", "true");
        cluster.set_environment("PALISADE_PROFILE", "fast");
        cluster.set_environment("PALISADE_TIMINGS", TIMINGS);
        cluster
    }

    /// Starts all processes, and waits until there is a majority and every node is serving.
    pub fn formed(voters: usize, nodes: usize) -> Cluster {
        let mut cluster = Cluster::new(voters, nodes);
        cluster.start_all();
        cluster.until_held();
        cluster.until_serving();
        cluster
    }

    /// Sets the voters' names and addresses for processes that start from now on.
    pub fn set_peers(&mut self, peers: &[(String, String)]) {
        self.members.set_peers(peers);
    }

    /// Sets a variable for processes that start from now on.
    pub fn set_environment(&mut self, name: &str, value: &str) {
        self.members.set_environment(name, value);
    }

    /// Overrides some of the tests' timings for processes that start from now on.
    pub fn change_timings(&mut self, changes: &str) {
        self.set_environment("PALISADE_TIMINGS", &format!("{TIMINGS},{changes}"));
    }

    /// Adds a flag for the next start of one process. It replaces the value of an earlier call.
    pub fn add_flag(&mut self, name: &str, flag: &str, value: &str) {
        let member = self.member_mut(name);
        match member.flags.iter().position(|it| it == flag) {
            Some(at) => member.flags[at + 1] = value.into(),
            None => member.add_flags(&[flag, value]),
        }
    }

    fn member(&self, name: &str) -> &Member {
        self.members.named(name).unwrap()
    }

    fn member_mut(&mut self, name: &str) -> &mut Member {
        self.members.named_mut(name).unwrap()
    }

    /// Starts a process, without waiting for it to respond.
    pub fn start(&mut self, name: &str) {
        let binary = env!("CARGO_BIN_EXE_palisade");
        let command = self.network.command_at(name, binary);
        self.member_mut(name).start(command).unwrap();
    }

    /// Starts every process that is not running.
    pub fn start_all(&mut self) {
        for name in self.names() {
            if !self.is_running(&name) {
                self.start(&name);
            }
        }
    }

    pub fn process(&self, name: &str) -> &Process {
        &self.member(name).process
    }

    /// Kills a process with SIGKILL.
    pub fn kill(&mut self, name: &str) {
        self.member_mut(name).process.kill().unwrap();
    }

    /// Sends SIGTERM to a process and waits for it to exit.
    pub fn terminate(&mut self, name: &str) -> ExitStatus {
        self.member_mut(name).process.terminate().unwrap()
    }

    /// Waits until a process exits by itself. Returns its status and the end of its output.
    pub fn until_ended(&mut self, name: &str) -> (ExitStatus, String) {
        let member = self.member_mut(name);
        (member.process.wait().unwrap(), output_tail(member))
    }

    /// Pauses a process with SIGSTOP. Its connections stay open.
    pub fn pause(&self, name: &str) {
        self.member(name).process.set_paused(true).unwrap();
    }

    /// Resumes a paused process.
    pub fn resume(&self, name: &str) {
        self.member(name).process.set_paused(false).unwrap();
    }

    pub fn is_running(&self, name: &str) -> bool {
        self.member(name).process.is_started()
    }

    /// Returns the names of all processes, running or not.
    pub fn names(&self) -> Vec<String> {
        self.members.nodes().iter().chain(self.members.voters()).map(|it| it.name.clone()).collect()
    }

    /// Returns the names of the running processes.
    pub fn running(&self) -> Vec<String> {
        self.names().into_iter().filter(|name| self.is_running(name)).collect()
    }

    /// Returns the data directory of a process.
    pub fn directory(&self, name: &str) -> PathBuf {
        self.member(name).directory.clone()
    }

    /// Returns the most memory that a running process has had resident.
    pub fn peak_mebibytes(&self, name: &str) -> u64 {
        self.member(name).process.memory_bytes("VmHWM").unwrap() >> 20
    }

    /// Returns everything that a process has printed.
    pub fn output(&self, name: &str) -> String {
        self.member(name).log().unwrap()
    }

    /// Returns the `--listen` address of a process.
    pub fn address(&self, name: &str) -> String {
        self.member(name).listen.to_string()
    }

    /// Returns the admin URL of a process.
    pub fn admin(&self, name: &str) -> String {
        self.member(name).admin_url()
    }

    pub fn get(&self, name: &str, path: &str) -> Answer {
        http::ask(self.member(name).admin, "GET", path, None)
    }

    pub fn post(&self, name: &str, path: &str, body: &Value) -> Answer {
        http::ask(self.member(name).admin, "POST", path, Some(body))
    }

    pub fn delete(&self, name: &str, path: &str) -> Answer {
        http::ask(self.member(name).admin, "DELETE", path, None)
    }

    /// Returns the body of `GET /v1/status`, or null if there is no response.
    pub fn status(&self, name: &str) -> Value {
        self.get(name, "/v1/status").json
    }

    /// Returns a value from `/metrics`, by its name without the `palisade_` prefix.
    pub fn metric(&self, name: &str, metric: &str) -> Option<u64> {
        let text = self.get(name, "/metrics").text;
        let begins = format!("palisade_{metric} ");
        text.lines().find_map(|line| line.strip_prefix(&begins)?.parse().ok())
    }

    /// Runs a `palisade` command against the admin APIs of the named processes.
    pub fn palisade(&self, asked: &[&str], arguments: &[&str]) -> Finished {
        let admin: Vec<String> = asked.iter().map(|name| self.admin(name)).collect();
        let started = Instant::now();
        let output = program()
            .args(with_deadline(arguments.iter().copied()))
            .arg("--json")
            .env("PALISADE_ADMIN", admin.join(","))
            .stdin(Stdio::null())
            .output()
            .unwrap();
        Finished {
            code: output.status.code().unwrap_or(-1),
            json: serde_json::from_slice(&output.stdout).unwrap_or_default(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            took: started.elapsed(),
        }
    }

    /// Waits for a condition.
    pub fn until(&self, what: &str, condition: impl Fn() -> bool) {
        self.until_within(TIMEOUT, what, condition);
    }

    /// Waits for a condition that must come true within `limit`, and returns how long it took.
    pub fn until_within(
        &self,
        limit: Duration,
        what: &str,
        condition: impl Fn() -> bool,
    ) -> Duration {
        let started = Instant::now();
        while !condition() {
            assert!(started.elapsed() < limit, "not within {limit:?}: {what}");
            // Many conditions start a process, so polling them takes CPU time from the cluster.
            sleep((started.elapsed() / 8).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX));
        }
        started.elapsed()
    }

    /// Waits until all running voters see a majority with the same leader, and returns the leader.
    pub fn until_held(&self) -> String {
        let voters: Vec<String> =
            self.running().into_iter().filter(|name| name.starts_with('v')).collect();
        let voters: Vec<&str> = voters.iter().map(String::as_str).collect();
        self.until_led(&voters)
    }

    /// Waits until these voters all see a majority with the same leader, which must be one of them.
    /// Returns the leader.
    pub fn until_led(&self, voters: &[&str]) -> String {
        let leader = std::cell::RefCell::new(String::new());
        self.until("one leader is seen by all", || {
            let seen: Vec<Value> =
                voters.iter().map(|name| self.status(name)["majority"].clone()).collect();
            let first = seen[0]["leader"].as_str().unwrap_or_default().to_owned();
            let is_agreed = seen.iter().all(|seen| seen["held"] == true && seen["leader"] == first);
            let is_met = is_agreed && voters.contains(&first.as_str());
            *leader.borrow_mut() = first;
            is_met
        });
        leader.into_inner()
    }

    /// Sets `admission` to `open`, once. Most tests run voters on non-loopback addresses, where
    /// nodes are not admitted automatically.
    fn open_admission(&self) {
        if self.is_open.replace(true) {
            return;
        }
        let voters = self.running().into_iter().filter(|name| name.starts_with('v'));
        let voters: Vec<String> = voters.collect();
        let asked: Vec<&str> = voters.iter().map(String::as_str).collect();
        let set = ["config", "set", "admission", "open", "--deadline", "20s"];
        let finished = self.palisade(&asked, &set);
        assert_eq!(finished.code, 0, "{}", finished.stderr);
        // Nodes that registered before this change still have to be admitted.
        let nodes = self.names().into_iter().filter(|name| name.starts_with('n'));
        for name in nodes.filter(|name| self.is_running(name)) {
            self.until(&format!("{name} is admitted"), || {
                self.palisade(&asked, &["node", "admit", &name]).code == 0
            });
        }
    }

    /// Waits until every running node serves records.
    pub fn until_serving(&self) {
        self.open_admission();
        for name in self.running().iter().filter(|name| name.starts_with('n')) {
            self.until(&format!("{name} serves"), || {
                self.get(name, "/ready/data").status == 200
                    && self.get(name, "/v1/node").json["lease"]["is_usable"] == true
            });
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for member in self.members.iter() {
                eprintln!("== the end of the output of {}\n{}", member.name, output_tail(member));
            }
        }
    }
}

fn output_tail(member: &Member) -> String {
    let log = member.log().unwrap_or_else(|error| format!("{error:#}"));
    log[log.floor_char_boundary(log.len().saturating_sub(OUTPUT_TAIL_BYTES))..].to_owned()
}

/// Returns a command for `palisade`, without arguments.
pub fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
    command.envs([NO_HUGE_PAGES]);
    command
}

/// Returns whether io_uring with `O_DIRECT` is available. If not, reports `what` as skipped.
pub fn writes_directly_or_skips(what: &str) -> bool {
    use rustix::fs::{AtFlags, StatxFlags, statx};

    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = tempfile::tempfile_in(directory).unwrap();
    let told = statx(&file, c"", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN);
    let findings = palisade_engine_io::probe::probe(directory, 0);
    let is_direct = told.is_ok_and(|told| told.stx_dio_offset_align > 0)
        && !findings.iter().any(|found| found.forbids_ring());
    if !is_direct {
        palisade_test_host::skipped(&format!("{what}: no io_uring with O_DIRECT"));
    }
    is_direct
}
