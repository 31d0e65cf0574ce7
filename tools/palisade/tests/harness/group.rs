//! Runs numbered processes on a private loopback address, and drives them through the command line.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use palisade_cluster::{Member, Role, private_host};
use rustix::process::Signal;
use serde_json::Value;

use super::link::Link;
use super::{TIMEOUT, program};

/// These timings are short enough for tests, and long enough for a shared machine.
const TIMINGS: &str = "lease=3s,renew=200ms,heartbeat=100ms,election-min=330ms,\
                       election-max=430ms,ping=250ms,voter-silent=1s";

/// A set of numbered processes. Process N has the ports 7100 + N and 7200 + N, and the directory
/// `dN`.
pub struct Group {
    running: BTreeMap<u16, Member>,
    scratch: tempfile::TempDir,
    pub host: String,
    /// The `--peers` value for initial voters that start from now on.
    pub peers: String,
    pub has_default_timings: bool,
}

impl Group {
    /// Creates an empty group.
    pub fn new() -> Group {
        let host = private_host().to_string();
        let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let running = BTreeMap::new();
        let peers = String::new();
        let mut group = Group { running, scratch, host, peers, has_default_timings: false };
        group.set_peers([1, 2, 3].map(|number| group.address(number)));
        group
    }

    pub fn formed() -> Group {
        let mut group = Group::new();
        group.start_all();
        group
    }

    /// Puts a proxy in front of each initial voter. The voters reach each other through the
    /// proxies.
    pub fn link(&mut self) -> [Link; 3] {
        let links = [1, 2, 3].map(|number| Link::before(self.address(number)));
        self.set_peers(links.each_ref().map(|link| link.address.clone()));
        links
    }

    pub fn set_peers(&mut self, [first, second, third]: [String; 3]) {
        self.peers = format!("v1={first},v2={second},v3={third}");
    }

    pub fn set_writes_failing(&self, number: u16, is_failing: bool) {
        self.running[&number].process.set_writes_failing(is_failing).unwrap();
    }

    pub fn address(&self, number: u16) -> String {
        format!("{}:{}", self.host, 7100 + number)
    }

    pub fn admin(&self, number: u16) -> String {
        format!("{}:{}", self.host, 7200 + number)
    }

    pub fn directory(&self, number: u16) -> PathBuf {
        self.scratch.path().join(format!("d{number}"))
    }

    /// Replaces the directory of process `to` with a copy of that of process `from`.
    pub fn copy(&self, from: u16, to: u16) {
        if self.directory(to).exists() {
            std::fs::remove_dir_all(self.directory(to)).unwrap();
        }
        let mut copy = Command::new("cp");
        copy.arg("-a").args([from, to].map(|number| self.directory(number)));
        assert!(copy.status().unwrap().success());
    }

    /// Starts the three initial voters, and waits until they have a majority.
    pub fn start_all(&mut self) {
        (1..=3).for_each(|number| self.start(number));
        self.until_held(&[1, 2, 3], 3);
    }

    /// Starts the initial voter with this number.
    pub fn start(&mut self, number: u16) {
        self.start_as(number, &format!("v{number}"), &["--peers", &self.peers.clone()]);
    }

    pub fn start_as(&mut self, number: u16, name: &str, flags: &[&str]) {
        self.spawn(
            number,
            self.member(number, Role::Voter, name),
            &[&["--failure-domain", name], flags].concat(),
        );
    }

    /// Returns a member with the directory and the addresses of that number.
    pub fn member(&self, number: u16, role: Role, name: &str) -> Member {
        let addresses = [self.address(number), self.admin(number)].map(|it| it.parse().unwrap());
        let mut member = Member::new(role, name, self.directory(number), addresses);
        if !self.has_default_timings {
            member.add_flags(&["--profile", "fast", "--timings", TIMINGS]);
        }
        member
    }

    /// Starts a member as the process with that number.
    pub fn spawn(&mut self, number: u16, mut member: Member, flags: &[&str]) {
        member.add_flags(flags);
        member.start(program()).unwrap();
        assert!(self.running.insert(number, member).is_none());
    }

    /// Waits until a process exits, and returns its exit code.
    pub fn until_ended(&mut self, number: u16) -> Option<i32> {
        self.running.remove(&number).unwrap().process.wait().unwrap().code()
    }

    /// Kills processes with SIGKILL.
    pub fn kill(&mut self, numbers: &[u16]) {
        self.end(numbers, Signal::KILL);
    }

    /// Stops processes gracefully, and returns their exit codes.
    pub fn stop(&mut self, numbers: &[u16]) -> Vec<Option<i32>> {
        self.end(numbers, Signal::TERM)
    }

    fn end(&mut self, numbers: &[u16], signal: Signal) -> Vec<Option<i32>> {
        for number in numbers {
            self.running[number].process.signal(signal).unwrap();
        }
        numbers.iter().map(|number| self.until_ended(*number)).collect()
    }

    pub fn log(&self, number: u16) -> String {
        std::fs::read_to_string(self.directory(number).with_extension("log")).unwrap()
    }

    /// Runs a space-separated command against one process, and returns its exit code and JSON
    /// output.
    pub fn ask(&self, number: u16, words: &str) -> (i32, Value) {
        let mut command = program();
        command.env("PALISADE_ADMIN", self.admin(number)).arg("--json").args(words.split(' '));
        let output = command.output().unwrap();
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    /// Retries a command until it succeeds. On a busy machine, a voter may briefly not count as
    /// live.
    pub fn retry(&self, number: u16, words: &str) {
        self.until(words, || self.ask(number, words).0 == 0);
    }

    /// Commits a setting value that [`Group::has`] can look for.
    pub fn admit(&self, number: u16, value: &str) {
        self.retry(number, &format!("config set owners.return {value}"));
    }

    pub fn has(&self, number: u16, value: &str) -> bool {
        let (code, answer) = self.ask(number, "config get owners.return");
        code == 0 && answer.to_string().contains(&format!("\"{value}\""))
    }

    pub fn status(&self, number: u16) -> Value {
        self.ask(number, "status").1
    }

    /// Whether `doctor` has a finding with that code.
    pub fn finds(&self, number: u16, code: &str) -> bool {
        let (exit, findings) = self.ask(number, "doctor");
        exit == 1 && findings.to_string().contains(&format!("\"{code}\""))
    }

    /// The names of the voters, as one of them lists them.
    pub fn voters(&self, number: u16) -> Value {
        self.status(number)["membership"]["voters"].clone()
    }

    /// Makes v1 the leader.
    pub fn lead_by_first(&self) {
        self.until("v1 leads", || {
            self.ask(1, "voter transfer v1").0 == 0 && self.status(1)["majority"]["leader"] == "v1"
        });
    }

    pub fn until_held(&self, numbers: &[u16], live: u64) {
        self.until(&format!("{numbers:?} hold the majority with {live} live"), || {
            numbers.iter().all(|number| {
                let majority = &self.status(*number)["majority"];
                majority["held"] == true
                    && majority["live"] == live
                    && self.ask(*number, "voter list").0 == 0
            })
        });
    }

    pub fn until(&self, what: &str, condition: impl Fn() -> bool) {
        let began = Instant::now();
        while !condition() {
            assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for number in self.running.keys() {
                let status = self.status(*number);
                let log = self.log(*number);
                eprintln!(
                    "== process {number}\n{}\n{}\n{log}",
                    status["majority"], status["voters"]
                );
            }
        }
    }
}
