//! Starts, signals and stops one `palisade` process.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::TIMEOUT;

/// How much of a process's output a failed test prints.
const OUTPUT_TAIL_BYTES: usize = 4000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Voter,
    Node,
}

pub struct Process {
    pub role: Role,
    pub directory: PathBuf,
    pub listen: SocketAddr,
    pub admin: SocketAddr,
    pub environment: BTreeMap<String, String>,
    pub flags: Vec<String>,
    /// `--peers` of a voter, `--sidecars` of a node.
    voters: String,
    child: Option<Child>,
}

impl Process {
    pub fn new(role: Role, directory: PathBuf, listen: SocketAddr, admin: SocketAddr) -> Process {
        Process {
            role,
            directory,
            listen,
            admin,
            environment: BTreeMap::new(),
            flags: Vec::new(),
            voters: String::new(),
            child: None,
        }
    }

    pub fn set_peers(&mut self, peers: &[(String, String)]) {
        let peers: Vec<String> = match self.role {
            Role::Voter => peers.iter().map(|(name, at)| format!("{name}={at}")).collect(),
            Role::Node => peers.iter().map(|(_, at)| at.clone()).collect(),
        };
        self.voters = peers.join(",");
    }

    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    pub fn start(&mut self, name: &str, mut command: Command) {
        assert!(self.child.is_none(), "{name} is already running");
        let (kind, voters) = match self.role {
            Role::Voter => ("sidecar", "--peers"),
            Role::Node => ("node", "--sidecars"),
        };
        let printed = File::options().create(true).append(true).open(self.output_path()).unwrap();
        command
            .args([kind, "run", "--name", name, voters, &self.voters, "--data-dir"])
            .arg(&self.directory)
            .args(["--listen", &self.listen.to_string()])
            .args(["--admin-listen", &self.admin.to_string()])
            .args(&self.flags)
            .envs(&self.environment)
            .stdin(Stdio::null())
            .stdout(printed.try_clone().unwrap())
            .stderr(printed);
        if self.role == Role::Node {
            command.args(["--shards", "1"]);
        }
        self.child = Some(command.spawn().unwrap());
    }

    pub fn id(&self) -> u32 {
        self.child.as_ref().expect("a running process").id()
    }

    pub fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("a running process");
        let id = Pid::from_child(child);
        kill_process(id, signal).unwrap();
    }

    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("a running process");
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub fn terminate(&mut self, name: &str) -> ExitStatus {
        self.signal(Signal::TERM);
        self.until_ended(name)
    }

    pub fn until_ended(&mut self, name: &str) -> ExitStatus {
        let started = Instant::now();
        loop {
            if let Some(status) = self.child.as_mut().unwrap().try_wait().unwrap() {
                self.child = None;
                return status;
            }
            assert!(started.elapsed() < TIMEOUT, "{name} does not exit");
            sleep(Duration::from_millis(10));
        }
    }

    pub fn output_tail(&self) -> String {
        let printed = std::fs::read(self.output_path()).unwrap_or_default();
        String::from_utf8_lossy(&printed[printed.len().saturating_sub(OUTPUT_TAIL_BYTES)..])
            .into_owned()
    }

    /// The output file is next to the data directory, not inside it.
    pub fn output_path(&self) -> PathBuf {
        self.directory.with_extension("said")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            // The process may have exited already. Tests that care check for that themselves.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
