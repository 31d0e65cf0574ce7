//! The settings of one voter or node, as a command line or as a library's configuration.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::Context;
use palisade_sidecar::{NodeConfig, Timings, VoterConfig};

use crate::Process;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Voter,
    Node,
}

/// A voter or a node. A changed setting takes effect at its next start.
#[derive(Debug)]
pub struct Member {
    pub role: Role,
    pub name: String,
    pub directory: PathBuf,
    pub listen: SocketAddr,
    pub admin: SocketAddr,
    /// The names and addresses of the initial voters. If it is empty, `flags` must say where they
    /// are.
    pub peers: Vec<(String, String)>,
    pub flags: Vec<OsString>,
    pub environment: BTreeMap<String, String>,
    /// The file for the process's output. Without one, it shares this process's standard error.
    pub log_path: Option<PathBuf>,
    pub process: Process,
}

impl Member {
    /// Starts nothing. The log is a file beside `directory`.
    pub fn new(
        role: Role,
        name: &str,
        directory: PathBuf,
        [listen, admin]: [SocketAddr; 2],
    ) -> Member {
        Member {
            role,
            name: name.to_owned(),
            log_path: Some(directory.with_extension("log")),
            directory,
            listen,
            admin,
            peers: Vec::new(),
            flags: Vec::new(),
            environment: BTreeMap::new(),
            process: Process::new(name),
        }
    }

    pub fn add_flags(&mut self, flags: &[&str]) {
        self.flags.extend(flags.iter().map(OsString::from));
    }

    /// Starts the member as a process, without waiting for it to respond. `command` runs `palisade`
    /// without arguments. The process is killed when the calling thread ends, even by a crash.
    pub fn start(&mut self, mut command: Command) -> anyhow::Result<()> {
        let (noun, flag, voters) = match self.role {
            Role::Voter => {
                let peers = self.peers.iter().map(|(name, address)| format!("{name}={address}"));
                ("sidecar", "--peers", peers.collect())
            }
            Role::Node => ("node", "--sidecars", self.sidecars()),
        };
        command.args([noun, "run", "--ends-with-parent", "--name", &self.name]);
        command.arg("--data-dir").arg(&self.directory);
        command.args(["--listen", &self.listen.to_string()]);
        command.args(["--admin-listen", &self.admin.to_string()]);
        if !voters.is_empty() {
            command.args([flag, &voters.join(",")]);
        }
        // These clusters hold only disposable data. An older release ignores the variable.
        command.env("PALISADE_ALLOW_UNFLUSHED_SYNCS", "true");
        command.args(&self.flags).envs(&self.environment).stdin(Stdio::null());
        match &self.log_path {
            Some(path) => {
                let log = File::options().create(true).append(true).open(path);
                let log = log.with_context(|| format!("opening {}", path.display()))?;
                command.stdout(log.try_clone()?).stderr(log)
            }
            None => command.stdout(Stdio::null()),
        };
        self.process.start(&mut command)
    }

    /// Returns everything that the member's processes have printed.
    pub fn log(&self) -> anyhow::Result<String> {
        let path = self.log_path.as_ref().with_context(|| format!("{} has no log", self.name))?;
        let bytes = std::fs::read(path).with_context(|| format!("reading {}", path.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn admin_url(&self) -> String {
        format!("http://{}", self.admin)
    }

    /// Returns the voters' addresses.
    pub fn sidecars(&self) -> Vec<String> {
        self.peers.iter().map(|(_, address)| address.clone()).collect()
    }

    /// Returns the settings for running a voter in this process.
    pub fn voter_config(&self, timings: Timings) -> VoterConfig {
        let directory = self.directory.clone();
        let config = VoterConfig::new(&self.name, directory, self.listen, self.peers.clone());
        VoterConfig { admin_listen: self.admin, timings, ..config }
    }

    /// Returns the settings for running a node in this process.
    pub fn node_config(&self) -> NodeConfig {
        let config = NodeConfig::new(&self.name, self.directory.clone(), self.sidecars());
        NodeConfig { listen: self.listen, admin_listen: self.admin, ..config }
    }
}
