//! A quickstart node, which runs as a child process.

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::cli::Io;
use crate::local::ChildProcess;

/// The nodes' log filter, unless `PALISADE_LOG` is set. Replication errors are expected in the
/// demo, so they are hidden.
const EVENTS: &str = "error,palisade_engine::replica=off";

/// The settings of a node, and its process.
#[derive(Debug)]
pub(crate) struct NodeProcess {
    pub(super) name: String,
    pub(super) directory: PathBuf,
    pub(super) listen: SocketAddr,
    pub(super) admin: SocketAddr,
    pub(super) sidecars: String,
    pub(super) io: Io,
    pub(super) process: ChildProcess,
}

impl NodeProcess {
    /// Starts the node. It exits when this process does, even after a crash.
    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        let mut command = ChildProcess::command()?;
        if std::env::var_os("PALISADE_LOG").is_none() {
            command.env("PALISADE_LOG", EVENTS);
        }
        command
            .args(["node", "run", "--ends-with-parent", "--shards", "1", "--name", &self.name])
            .args(["--unpinned", "--sidecars", &self.sidecars])
            .args(["--listen", &self.listen.to_string()])
            .args(["--admin-listen", &self.admin.to_string()])
            .args(["--io", self.io.word()])
            .arg("--data-dir")
            .arg(&self.directory);
        self.process.start(command)
    }
}
