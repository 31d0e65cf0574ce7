//! A voter or a node as a child process, so that it can really be killed or paused.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{sleep, timeout};

/// A process that takes longer than this to stop gracefully counts as hung.
const STOP_WAIT: Duration = Duration::from_secs(120);

/// A process, while it runs. Dropping this kills it.
#[derive(Debug)]
pub(crate) struct ChildProcess {
    name: String,
    running: Option<Child>,
}

impl ChildProcess {
    pub(crate) fn new(name: &str) -> ChildProcess {
        ChildProcess { name: name.to_owned(), running: None }
    }

    /// Returns a command for this program, without arguments.
    pub(crate) fn command() -> anyhow::Result<Command> {
        let program = std::env::current_exe().context("finding the path of this program")?;
        let mut command = Command::new(program);
        // Do not pass on settings that are meant for other Palisade processes.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("PALISADE_") && name != "PALISADE_LOG" {
                command.env_remove(name);
            }
        }
        // Ctrl-C should reach only this process, which then stops its children.
        command.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0);
        Ok(command)
    }

    pub(crate) fn start(&mut self, mut command: Command) -> anyhow::Result<()> {
        ensure!(self.running.is_none(), "{} is already running", self.name);
        self.running = Some(command.spawn().with_context(|| format!("starting {}", self.name))?);
        Ok(())
    }

    /// Fails if the process has ended by itself.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        let Some(child) = &mut self.running else { bail!("{} is not running", self.name) };
        let Some(status) = child.try_wait()? else { return Ok(()) };
        self.running = None;
        bail!("{} has ended by itself, with {status}", self.name)
    }

    /// Kills the process, as in a crash. Its connections close.
    pub(crate) fn kill(&mut self) -> anyhow::Result<()> {
        let Some(mut child) = self.running.take() else { return Ok(()) };
        child.kill().with_context(|| format!("killing {}", self.name))?;
        child.wait().with_context(|| format!("waiting for {}", self.name))?;
        Ok(())
    }

    /// Pauses or resumes the process. While it is paused, its connections stay open but get no
    /// responses.
    pub(crate) fn set_paused(&self, is_paused: bool) -> anyhow::Result<()> {
        self.signal(if is_paused { Signal::STOP } else { Signal::CONT })
    }

    /// Stops the process gracefully and waits for it to exit.
    pub(crate) async fn stop(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)?;
        // A paused process handles the signal only after it is resumed.
        self.signal(Signal::CONT)?;
        let Some(child) = &mut self.running else { return Ok(()) };
        let exited = async {
            loop {
                match child.try_wait().transpose() {
                    Some(status) => return status,
                    None => sleep(Duration::from_millis(5)).await,
                }
            }
        };
        let hung = || format!("{} has not stopped within {STOP_WAIT:?}", self.name);
        let status = timeout(STOP_WAIT, exited).await.with_context(hung)?;
        let status = status.with_context(|| format!("waiting for {}", self.name))?;
        self.running = None;
        ensure!(status.success(), "{} has stopped with {status}", self.name);
        Ok(())
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let Some(child) = &self.running else { return Ok(()) };
        kill_process(Pid::from_child(child), signal)
            .with_context(|| format!("signalling {}", self.name))
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        if let Err(error) = self.kill() {
            tracing::warn!("{error:#}");
        }
    }
}
