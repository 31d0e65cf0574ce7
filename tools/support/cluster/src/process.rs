//! A child process that can be killed, paused, stopped and started again.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdout, Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Gid, Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit};
use rustix::thread::set_thread_gid;
use tokio::time::Instant;

/// A process that takes longer than this to exit counts as hung.
const EXIT_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A process, running or not. Dropping this kills it.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Option<Child>,
}

impl Process {
    /// Starts nothing. Errors mention `name`.
    pub fn new(name: &str) -> Process {
        Process { name: name.to_owned(), child: None }
    }

    pub fn spawn(name: &str, command: &mut Command) -> anyhow::Result<Process> {
        let mut process = Process::new(name);
        process.start(command)?;
        Ok(process)
    }

    pub fn start(&mut self, command: &mut Command) -> anyhow::Result<()> {
        ensure!(self.child.is_none(), "{} is already running", self.name);
        let child = command.spawn();
        let program = command.get_program().display();
        self.child = Some(child.with_context(|| format!("starting {} as {program}", self.name))?);
        Ok(())
    }

    /// Returns whether the process was started, and has not been seen to exit.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Returns the standard output, if the command has piped it.
    pub fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.child.as_mut()?.stdout.take()
    }

    /// Returns a size from proc_pid_status(5), such as `VmRSS`.
    pub fn memory_bytes(&self, field: &str) -> anyhow::Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child()?.id()))?;
        let mut values = status.lines().filter_map(|line| line.strip_prefix(field));
        let value = values.find_map(|rest| rest.strip_prefix(':')?.strip_suffix("kB"));
        let value = value.with_context(|| format!("{} has no {field}", self.name))?;
        Ok(value.trim().parse::<u64>()? << 10)
    }

    /// Returns `utime` plus `stime` of proc_pid_stat(5), which count in ticks of usually 10 ms.
    pub fn cpu_time(&self) -> anyhow::Result<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child()?.id()))?;
        let (_, fields) = stat.rsplit_once(") ").context("a process has no name")?;
        let times = fields.split(' ').skip(11).take(2).map(str::parse::<u64>);
        let ticks = times.sum::<Result<u64, _>>()?;
        Ok(Duration::from_millis(ticks * 1000 / rustix::param::clock_ticks_per_second()))
    }

    pub fn open_files(&self) -> anyhow::Result<usize> {
        Ok(std::fs::read_dir(format!("/proc/{}/fd", self.child()?.id()))?.count())
    }

    /// Fails if the process has ended by itself.
    pub fn check_running(&mut self) -> anyhow::Result<()> {
        let Some(status) = self.try_wait()? else { return Ok(()) };
        bail!("{} has ended by itself, with {status}", self.name)
    }

    /// Kills the process, as in a crash. Its connections close.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        let Some(mut child) = self.child.take() else { bail!("{} is not running", self.name) };
        child.kill().with_context(|| format!("killing {}", self.name))?;
        child.wait().with_context(|| format!("waiting for {}", self.name))?;
        Ok(())
    }

    /// Pauses or resumes the process. While it is paused, its connections stay open but get no
    /// responses.
    pub fn set_paused(&self, is_paused: bool) -> anyhow::Result<()> {
        self.signal(if is_paused { Signal::STOP } else { Signal::CONT })
    }

    /// Makes every write of the process to a file fail, through its file size limit, or ends that.
    pub fn set_writes_failing(&self, is_failing: bool) -> anyhow::Result<()> {
        let inherited = getrlimit(Resource::Fsize);
        let limit = if is_failing { Rlimit { current: Some(0), ..inherited } } else { inherited };
        let child = self.child()?;
        let pid = Pid::from_child(child);
        let group = std::fs::metadata(format!("/proc/{}", child.id()))?.gid();
        // The caller must be in the group of the process, which may have been given its own.
        let setting = std::thread::spawn(move || {
            set_thread_gid(Gid::from_raw(group))?;
            prlimit(Some(pid), Resource::Fsize, limit)
        });
        let set = setting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        set.map(drop).with_context(|| format!("limiting the file size of {}", self.name))
    }

    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        kill_process(Pid::from_child(self.child()?), signal)
            .with_context(|| format!("signalling {}", self.name))
    }

    /// Stops the process gracefully, if it runs. It must exit with success.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        if !self.is_started() {
            return Ok(());
        }
        self.request_stop()?;
        let started = Instant::now();
        loop {
            match self.poll_exit(started)? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => bail!("{} has stopped with {status}", self.name),
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Sends SIGTERM, and blocks until the process exits.
    pub fn terminate(&mut self) -> anyhow::Result<ExitStatus> {
        self.request_stop()?;
        self.wait()
    }

    /// Blocks until the process exits.
    pub fn wait(&mut self) -> anyhow::Result<ExitStatus> {
        let started = Instant::now();
        loop {
            match self.poll_exit(started)? {
                Some(status) => return Ok(status),
                None => std::thread::park_timeout(POLL_INTERVAL),
            }
        }
    }

    fn request_stop(&self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)?;
        // A paused process handles the signal only after it is resumed.
        self.set_paused(false)
    }

    fn poll_exit(&mut self, started: Instant) -> anyhow::Result<Option<ExitStatus>> {
        let status = self.try_wait()?;
        let is_hung = status.is_none() && started.elapsed() > EXIT_TIMEOUT;
        ensure!(!is_hung, "{} has not stopped within {EXIT_TIMEOUT:?}", self.name);
        Ok(status)
    }

    fn try_wait(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        let Some(child) = &mut self.child else { bail!("{} is not running", self.name) };
        let status = child.try_wait().with_context(|| format!("waiting for {}", self.name))?;
        Ok(status.inspect(|_| self.child = None))
    }

    fn child(&self) -> anyhow::Result<&Child> {
        self.child.as_ref().with_context(|| format!("{} is not running", self.name))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.is_started()
            && let Err(error) = self.kill()
        {
            tracing::warn!("{error:#}");
        }
    }
}

/// Runs a system tool to its end.
pub(crate) fn run(program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let output = Command::new(program).args(arguments).output();
    let output = output.with_context(|| format!("running {program}"))?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program}: {}", printed.trim());
    Ok(())
}

/// Returns a command for this program, without arguments.
pub fn own_command() -> anyhow::Result<Command> {
    let program = std::env::current_exe().context("finding the path of this program")?;
    let mut command = Command::new(program);
    // Do not pass on settings that are meant for other Palisade processes.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("PALISADE_") && name != "PALISADE_LOG" {
            command.env_remove(name);
        }
    }
    // Ctrl-C should reach only this process, which then stops its children.
    command.process_group(0);
    Ok(command)
}
