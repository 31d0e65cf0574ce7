//! A quickstart node. It runs as a child process so that it can really be killed or paused.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::cli::Io;

/// The nodes' log filter, unless `PALISADE_LOG` is set. Replication errors are expected in the
/// demo, so they are hidden.
const EVENTS: &str = "error,palisade_engine::replica=off";

/// The settings of a node, and its process while it runs.
#[derive(Debug)]
pub(crate) struct NodeProcess {
    pub(super) name: String,
    pub(super) directory: PathBuf,
    pub(super) listen: SocketAddr,
    pub(super) admin: SocketAddr,
    pub(super) sidecars: String,
    pub(super) io: Io,
    pub(super) running: Option<Child>,
}

impl NodeProcess {
    /// Starts the node. It exits when this process does, even after a crash.
    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        ensure!(self.running.is_none(), "node {} is already running", self.name);
        let program = std::env::current_exe().context("finding the path of this program")?;
        let mut command = Command::new(program);
        // Do not pass on settings that are meant for other Palisade processes.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("PALISADE_") && name != "PALISADE_LOG" {
                command.env_remove(name);
            }
        }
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
            .arg(&self.directory)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            // Ctrl-C should reach only this process, which then stops its nodes gracefully.
            .process_group(0);
        let child = command.spawn().with_context(|| format!("starting node {}", self.name))?;
        self.running = Some(child);
        Ok(())
    }

    /// Kills the node, as in a crash. Its connections close.
    pub(super) fn kill(&mut self) -> anyhow::Result<()> {
        let Some(mut child) = self.running.take() else { return Ok(()) };
        child.kill().with_context(|| format!("killing node {}", self.name))?;
        child.wait().with_context(|| format!("waiting for node {}", self.name))?;
        Ok(())
    }

    /// Pauses or resumes the node. While it is paused, its connections stay open but get no
    /// responses.
    pub(super) fn set_paused(&self, is_paused: bool) -> anyhow::Result<()> {
        self.signal(if is_paused { Signal::STOP } else { Signal::CONT })
    }

    /// Stops the node gracefully and waits for it to exit.
    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        if self.running.is_none() {
            return Ok(());
        }
        self.signal(Signal::TERM)?;
        // A paused process handles the signal only after it is resumed.
        self.signal(Signal::CONT)?;
        let name = self.name.clone();
        let waiting =
            tokio::task::spawn_blocking(move || self.running.as_mut().map(Child::wait).transpose());
        let ended = waiting.await.context("waiting for a node")?;
        let ended = ended.with_context(|| format!("waiting for node {name}"))?;
        ensure!(ended.is_none_or(|status| status.success()), "node {name} ended with {ended:?}");
        Ok(())
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let Some(child) = &self.running else { return Ok(()) };
        kill_process(Pid::from_child(child), signal)
            .with_context(|| format!("signalling node {}", self.name))
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            tracing::warn!("{error:#}");
        }
    }
}
