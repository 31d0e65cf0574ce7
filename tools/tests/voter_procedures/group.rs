//! Runs voter processes on a private loopback address, and drives them through the command line.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::link::Link;
use crate::harness::TIMEOUT;

/// These timings are short enough for tests, and long enough for a shared machine.
const TIMINGS: &str = "lease=3s,election-min=250ms,election-max=400ms,voter-silent=1s";

/// A set of numbered processes. Process N has the ports 7100 + N and 7200 + N, and the directory
/// `dN`.
pub(super) struct Group {
    running: BTreeMap<u16, Child>,
    scratch: tempfile::TempDir,
    pub(super) host: String,
    /// The `--peers` value for initial voters that start from now on.
    pub(super) peers: String,
    pub(super) has_default_timings: bool,
}

impl Group {
    /// Creates an empty group.
    pub(super) fn new() -> Group {
        static NEXT: AtomicU8 = AtomicU8::new(2);
        let [low, high, ..] = std::process::id().to_le_bytes();
        let host = format!("127.{}.{low}.{}", 1 + high % 250, NEXT.fetch_add(1, Ordering::Relaxed));
        let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let (running, peers) = (BTreeMap::new(), String::new());
        let mut group = Group { running, scratch, host, peers, has_default_timings: false };
        group.set_peers([1, 2, 3].map(|number| group.address(number)));
        group
    }

    pub(super) fn formed() -> Group {
        let mut group = Group::new();
        group.start_all();
        group
    }

    /// Puts a proxy in front of each initial voter. The voters reach each other through the
    /// proxies.
    pub(super) fn link(&mut self) -> [Link; 3] {
        let links = [1, 2, 3].map(|number| Link::before(self.address(number)));
        self.set_peers(links.each_ref().map(|link| link.address.clone()));
        links
    }

    pub(super) fn set_peers(&mut self, [first, second, third]: [String; 3]) {
        self.peers = format!("v1={first},v2={second},v3={third}");
    }

    pub(super) fn address(&self, number: u16) -> String {
        format!("{}:{}", self.host, 7100 + number)
    }

    pub(super) fn admin(&self, number: u16) -> String {
        format!("{}:{}", self.host, 7200 + number)
    }

    pub(super) fn directory(&self, number: u16) -> PathBuf {
        self.scratch.path().join(format!("d{number}"))
    }

    /// Replaces the directory of process `to` with a copy of that of process `from`.
    pub(super) fn copy(&self, from: u16, to: u16) {
        if self.directory(to).exists() {
            std::fs::remove_dir_all(self.directory(to)).unwrap();
        }
        let mut copy = Command::new("cp");
        copy.arg("-a").args([from, to].map(|number| self.directory(number)));
        assert!(copy.status().unwrap().success());
    }

    /// Starts the three initial voters, and waits until they have a majority.
    pub(super) fn start_all(&mut self) {
        (1..=3).for_each(|number| self.start(number));
        self.until_held(&[1, 2, 3], 3);
    }

    /// Starts the initial voter with this number.
    pub(super) fn start(&mut self, number: u16) {
        self.start_as(number, &format!("v{number}"), &["--peers", &self.peers.clone()]);
    }

    pub(super) fn start_as(&mut self, number: u16, name: &str, flags: &[&str]) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
        command.args(["sidecar", "run", "--name", name, "--failure-domain", name]).args(flags);
        if !self.has_default_timings {
            command.args(["--profile", "fast", "--timings", TIMINGS]);
        }
        self.spawn(number, command);
    }

    /// Runs `sidecar run` or `node run` with the directory and the addresses of that number.
    pub(super) fn spawn(&mut self, number: u16, mut command: Command) {
        let log = self.directory(number).with_extension("log");
        command
            .env("PALISADE_DATA_DIR", self.directory(number))
            .env("PALISADE_LISTEN", self.address(number))
            .env("PALISADE_ADMIN_LISTEN", self.admin(number))
            .stdout(Stdio::null())
            .stderr(File::options().create(true).append(true).open(log).unwrap());
        assert!(self.running.insert(number, command.spawn().unwrap()).is_none());
    }

    /// Kills processes with SIGKILL.
    pub(super) fn kill(&mut self, numbers: &[u16]) {
        self.end(numbers, Signal::KILL);
    }

    /// Stops processes gracefully.
    pub(super) fn stop(&mut self, numbers: &[u16]) {
        self.end(numbers, Signal::TERM);
    }

    fn end(&mut self, numbers: &[u16], signal: Signal) {
        for number in numbers {
            kill_process(Pid::from_child(&self.running[number]), signal).unwrap();
        }
        for number in numbers {
            self.running.remove(number).unwrap().wait().unwrap();
        }
    }

    pub(super) fn log(&self, number: u16) -> String {
        std::fs::read_to_string(self.directory(number).with_extension("log")).unwrap()
    }

    /// Runs a space-separated command against one process, and returns its exit code and JSON
    /// output.
    pub(super) fn ask(&self, number: u16, words: &str) -> (i32, Value) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
        command.env("PALISADE_ADMIN", self.admin(number)).arg("--json").args(words.split(' '));
        let output = command.output().unwrap();
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    /// Retries a command until it succeeds. On a busy machine, a voter may briefly not count as
    /// live.
    pub(super) fn retry(&self, number: u16, words: &str) {
        self.until(words, || self.ask(number, words).0 == 0);
    }

    /// Commits a setting value that [`Group::has`] can look for.
    pub(super) fn admit(&self, number: u16, value: &str) {
        self.retry(number, &format!("config set owners.return {value}"));
    }

    pub(super) fn has(&self, number: u16, value: &str) -> bool {
        let (code, answer) = self.ask(number, "config get owners.return");
        code == 0 && answer.to_string().contains(&format!("\"{value}\""))
    }

    pub(super) fn status(&self, number: u16) -> Value {
        self.ask(number, "status").1
    }

    /// Whether `doctor` has a finding with that code.
    pub(super) fn finds(&self, number: u16, code: &str) -> bool {
        let (exit, findings) = self.ask(number, "doctor");
        exit == 1 && findings.to_string().contains(&format!("\"{code}\""))
    }

    /// The names of the voters, as one of them lists them.
    pub(super) fn voters(&self, number: u16) -> Value {
        self.status(number)["membership"]["voters"].clone()
    }

    /// Makes v1 the leader.
    pub(super) fn lead_by_first(&self) {
        self.until("v1 leads", || {
            self.ask(1, "voter transfer v1").0 == 0 && self.status(1)["majority"]["leader"] == "v1"
        });
    }

    pub(super) fn until_held(&self, numbers: &[u16], live: u64) {
        self.until(&format!("{numbers:?} hold the majority with {live} live"), || {
            numbers.iter().all(|number| {
                let majority = &self.status(*number)["majority"];
                majority["held"] == true
                    && majority["live"] == live
                    && self.ask(*number, "voter list").0 == 0
            })
        });
    }

    pub(super) fn until(&self, what: &str, condition: impl Fn() -> bool) {
        let began = Instant::now();
        while !condition() {
            assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let numbers: Vec<u16> = self.running.keys().copied().collect();
        if std::thread::panicking() {
            for number in &numbers {
                let (status, log) = (self.status(*number), self.log(*number));
                eprintln!(
                    "== process {number}\n{}\n{}\n{log}",
                    status["majority"], status["voters"]
                );
            }
        }
        self.kill(&numbers);
    }
}
