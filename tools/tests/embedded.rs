//! Tests voters embedded in nodes. Four nodes have the same flags apart from their names and
//! addresses, and three of them vote.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::harness::TIMEOUT;

struct Nodes {
    directory: tempfile::TempDir,
    host: String,
    running: Vec<(u16, Child)>,
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for (_, child) in &mut self.running {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Nodes {
    /// Uses a loopback address of its own, so that no other connection can take one of its ports.
    fn new() -> Nodes {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let [low, high, ..] = std::process::id().to_le_bytes();
        let host = format!("127.{}.{low}.3", 1 + high % 250);
        Nodes { directory, host, running: Vec::new() }
    }

    fn command(&self, number: u16, voters: &[u16]) -> Command {
        let name = format!("n{number}");
        let voters = voters.iter().map(|number| format!("n{number}={}:710{number}", self.host));
        let path: PathBuf = self.directory.path().join(&name);
        let mut command = Command::new(env!("CARGO_BIN_EXE_palisade"));
        command
            .args(["node", "run", "--profile", "fast", "--shards", "1", "--name", &name])
            .arg("--data-dir")
            .arg(path)
            .args(["--voters", &voters.collect::<Vec<_>>().join(",")])
            .args(["--listen", &format!("{}:730{number}", self.host)])
            .args(["--admin-listen", &format!("{}:740{number}", self.host)])
            .args(["--voter-admin-listen", &format!("{}:720{number}", self.host)])
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        command
    }

    fn start(&mut self, number: u16) {
        let child = self.command(number, &[1, 2, 3]).spawn().unwrap();
        self.running.push((number, child));
    }

    /// Stops a process gracefully and returns its exit code.
    fn terminate(&mut self, number: u16) -> Option<i32> {
        let place = self.running.iter().position(|(running, _)| *running == number).unwrap();
        let (_, mut child) = self.running.remove(place);
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        child.wait().unwrap().code()
    }

    /// Runs a command against the admin API of a node.
    fn ask(&self, number: u16, arguments: &[&str]) -> (i32, Value) {
        let output = Command::new(env!("CARGO_BIN_EXE_palisade"))
            .env("PALISADE_ADMIN", format!("http://{}:740{number}", self.host))
            .arg("--json")
            .args(arguments)
            .output()
            .unwrap();
        let answer = serde_json::from_slice(&output.stdout).unwrap_or(Value::Null);
        (output.status.code().unwrap(), answer)
    }

    /// Waits until the fourth node, which has no voter, sees these numbers of live voters and
    /// nodes.
    fn until_live(&self, voters: u16, live: usize) {
        let began = Instant::now();
        loop {
            let (_, status) = self.ask(4, &["status"]);
            let (_, nodes) = self.ask(4, &["node", "list"]);
            let is_live = |node: &&Value| node["gone"] == false;
            let found = nodes.as_array().map_or(0, |nodes| nodes.iter().filter(is_live).count());
            let majority = &status["majority"];
            if majority["held"] == true && majority["live"] == voters && found == live {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "not {voters} and {live}: {majority} {nodes}");
        }
    }
}

#[test]
fn embedded_voters_serve_all_nodes() {
    let mut nodes = Nodes::new();
    let even = nodes.command(1, &[1, 2]).stderr(Stdio::null()).status().unwrap();
    assert_eq!(even.code(), Some(2), "two votes are no better than one");
    (1..=4).for_each(|number| nodes.start(number));

    nodes.until_live(3, 4);
    let create = ["stream", "create", "orders", "--replicas", "3", "--deadline", "20s"];
    let (code, created) = nodes.ask(4, &create);
    assert_eq!(code, 0, "{created}");

    assert_eq!(nodes.terminate(1), Some(0));
    nodes.until_live(2, 3);
    nodes.start(1);
    nodes.until_live(3, 4);
}
