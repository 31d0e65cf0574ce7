//! M1 with real processes: the disks of two of three voters are destroyed. The test uses only the
//! command line, as an operator would.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use palisade_cluster::{Members, free_address};
use serde_json::Value;

use crate::harness::{TIMEOUT, program};

struct Voters {
    members: Members,
    directory: tempfile::TempDir,
}

impl Voters {
    /// Plans three voters, without starting them.
    fn new() -> Voters {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut members = Members::on_loopback(directory.path(), 3, 0).unwrap();
        members.set_peers(&[]);
        Voters { members, directory }
    }

    fn peers(&self) -> String {
        let peers = self.members.iter().map(|voter| format!("{}={}", voter.name, voter.listen));
        peers.collect::<Vec<_>>().join(",")
    }

    fn path(&self, directory: &str) -> PathBuf {
        self.directory.path().join(directory)
    }

    /// Starts voter `v<number>` on the given directory.
    fn start(&mut self, number: usize, directory: &str, join_flags: &[&str]) {
        let directory = self.path(directory);
        let voter = &mut self.members[number - 1];
        (voter.directory, voter.flags) = (directory, join_flags.iter().map(Into::into).collect());
        voter.start(program()).unwrap();
    }

    /// Kills a voter, as a power cut would.
    fn kill(&mut self, name: &str) {
        self.members.named_mut(name).unwrap().process.kill().unwrap();
    }

    /// Checks that a voter exits with an error.
    fn expect_to_fail(&mut self, name: &str, why: &str) {
        let status = self.members.named_mut(name).unwrap().process.wait().expect(why);
        assert!(!status.success(), "{why}");
    }

    /// Runs a command against these voters, and returns its exit code and JSON output.
    fn ask(&self, voters: &[usize], arguments: &[&str]) -> (i32, Value) {
        let urls = voters.iter().map(|number| self.members[number - 1].admin_url());
        let urls: Vec<_> = urls.collect();
        run(program().env("PALISADE_ADMIN", urls.join(",")).arg("--json").args(arguments))
    }

    fn recover(&self, command: &str, directory: &Path, more: &[&str]) -> (i32, Value) {
        run(program().args(["--json", "recover", command, "--data-dir"]).arg(directory).args(more))
    }

    fn until(&self, voter: usize, what: &str, condition: impl Fn(&Value) -> bool) {
        let began = Instant::now();
        loop {
            let (code, status) = self.ask(&[voter], &["status"]);
            if code == 0 && condition(&status) {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}: {status}");
        }
    }
}

fn run(command: &mut Command) -> (i32, Value) {
    let output = command.output().unwrap();
    let answer = serde_json::from_slice(&output.stdout).unwrap_or(Value::Null);
    (output.status.code().unwrap(), answer)
}

fn is_held(status: &Value) -> bool {
    status["majority"]["held"] == true
}

/// Checks that every voter refuses a change within two seconds, and reports one live voter, two
/// needed, and the missing names.
fn expect_refused_everywhere(voters: &Voters) {
    let is_seen = |status: &Value| status["majority"]["missing"].as_array().unwrap().len() == 2;
    for voter in 1..=3 {
        voters.until(voter, "two are missing", is_seen);
        let asked = Instant::now();
        let (code, refusal) = voters.ask(&[voter], &["config", "set", "canary.interval", "1s"]);
        assert!(asked.elapsed() < Duration::from_secs(2), "{:?}", asked.elapsed());
        assert_eq!((code, &refusal["reason"]), (3, &Value::from("no_majority")), "{refusal}");
        assert_eq!((&refusal["live"], &refusal["needed"]), (&1.into(), &2.into()), "{refusal}");
        assert_eq!(refusal["missing"], serde_json::json!(["v2", "v3"]));
    }
}

/// While v1 leads lineage 2, neither v2's old disk nor a snapshot may start a second lineage with
/// that number.
fn expect_no_rivals(voters: &Voters) {
    let old = voters.path("v2-thought-lost");
    let (code, plan) = voters.recover("plan", &old, &[]);
    assert_eq!((code, &plan["new_lineage"]), (0, &2.into()), "{plan}");
    let (code, refusal) = voters.recover("apply", &old, &["--plan", plan["id"].as_str().unwrap()]);
    assert_eq!(code, 3, "{refusal}");

    let file = voters.path("metadata.snapshot");
    assert_eq!(voters.ask(&[1], &["snapshot", "save", file.to_str().unwrap()]).0, 0);
    let listen = free_address().unwrap().to_string();
    let (code, refusal) = run(program()
        .args(["--json", "snapshot", "restore", "--name", "v9", "--listen", &listen, "--data-dir"])
        .args([voters.path("v9"), file]));
    assert_eq!(code, 3, "{refusal}");
    assert!(!voters.path("v9").exists(), "a restore that was refused leaves nothing");
}

#[test]
fn last_of_three_voters_continues_in_a_new_lineage() {
    let mut voters = Voters::new();
    let peers = voters.peers();
    let initial_peers = ["--peers", &*peers];
    for number in 1..=3 {
        voters.start(number, &format!("v{number}"), &initial_peers);
    }
    voters.until(1, "the cluster is formed", is_held);
    let setting = ["config", "set", "canary.interval", "400ms", "--deadline", "30s"];
    assert_eq!(voters.ask(&[1, 2, 3], &setting).0, 0);
    // With each entry, a voter durably records that the earlier ones are committed. The old disk
    // needs that to know its cluster.
    let applied = |status: &Value| {
        let voters = status["voters"].as_array().unwrap();
        let indexes = voters.iter().map(|voter| voter["applied_index"].as_u64().unwrap());
        indexes.min().unwrap() > 9
    };
    voters.until(1, "all have applied it", applied);

    // Empty disks replace those of v2 and v3. v2's old disk is kept, to turn up later.
    voters.kill("v2");
    voters.kill("v3");
    std::fs::rename(voters.path("v2"), voters.path("v2-thought-lost")).unwrap();
    std::fs::remove_dir_all(voters.path("v3")).unwrap();
    voters.start(2, "v2", &initial_peers);
    voters.start(3, "v3", &initial_peers);
    expect_refused_everywhere(&voters);

    let survivor = voters.path("v1");
    assert_eq!(voters.recover("plan", &survivor, &[]).0, 1, "a running voter is left alone");
    voters.kill("v1");
    let (code, plan) = voters.recover("plan", &survivor, &[]);
    assert_eq!((code, &plan["new_lineage"]), (0, &2.into()), "{plan}");
    assert_eq!(plan["refused"], serde_json::json!(["v2", "v3"]));
    assert_eq!(voters.recover("apply", &survivor, &["--plan", "no-such"]).0, 3);
    let id = plan["id"].as_str().unwrap();
    let (code, applied) = voters.recover("apply", &survivor, &["--plan", id]);
    assert_eq!(code, 0, "{applied}");
    voters.start(1, "v1", &initial_peers);
    voters.until(1, "it continues as the only voter", is_held);
    expect_no_rivals(&voters);
    let (_, setting) = voters.ask(&[1], &["config", "get", "canary.interval"]);
    assert_eq!(setting["value"], "400ms", "nothing it had is lost");

    // v2 joins with an empty directory, and its old disk is locked out permanently.
    voters.kill("v2");
    voters.kill("v3");
    assert_eq!(voters.recover("probe", &voters.path("v3"), &[]).0, 3, "it has no metadata");
    std::fs::remove_dir_all(voters.path("v2")).unwrap();
    voters.start(2, "v2", &["--join"]);
    let address = voters.members[1].listen.to_string();
    let began = Instant::now();
    while voters.ask(&[1], &["voter", "add", "v2", &address]).0 != 0 {
        assert!(began.elapsed() < TIMEOUT, "v2 was not added");
    }
    voters.until(2, "both vote", |status| is_held(status) && status["majority"]["needed"] == 2);
    voters.start(3, "v2-thought-lost", &initial_peers);
    voters.expect_to_fail("v3", "the directory is v2's, not v3's");
    voters.kill("v2");
    voters.start(2, "v2-thought-lost", &initial_peers);
    voters.until(2, "the old disk is refused", |status| {
        let is_explained =
            |voter: &Value| voter["refused"].as_str().is_some_and(|w| w.contains("lineage 2"));
        !is_held(status) && status["voters"].as_array().unwrap().iter().any(is_explained)
    });
    voters.kill("v2");
    voters.start(2, "v2-thought-lost", &initial_peers);
    voters.expect_to_fail("v2", "it remembers that it was refused");
    voters.start(2, "v2", &["--join"]);
    voters.until(1, "the new one is back", is_held);
}
