//! The process that works on one record.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus};

use palisade_cli::QueueWorkArgs;
use palisade_process::security::TOKEN_VARIABLE;
use palisade_sidecar::client::QueueRecord;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::task::{JoinHandle, spawn_blocking};

/// A command in a process group of its own, which a Ctrl-C in the terminal does not reach. If this
/// is dropped while the command runs, the group gets SIGTERM.
pub(super) struct RunningCommand {
    group: Pid,
    waiting: JoinHandle<io::Result<ExitStatus>>,
}

impl RunningCommand {
    pub(super) fn start(args: &QueueWorkArgs, record: &QueueRecord) -> io::Result<RunningCommand> {
        // If the worker died, a pipe would end in the middle of the record as if that were all.
        let input = File::from(memfd_create("record", MemfdFlags::CLOEXEC)?);
        input.write_all_at(&record.value, 0)?;
        let mut command = Command::new(&args.command[0]);
        command.args(&args.command[1..]).stdin(input).process_group(0).env_remove("PALISADE_KEY");
        // A program may log its environment. The other settings name files, and hold no secret.
        command.env_remove(TOKEN_VARIABLE);
        command.env("PALISADE_QUEUE", &args.queue.name);
        command.env("PALISADE_RECEIPT", record.receipt.to_string());
        command.env("PALISADE_DELIVERIES", record.deliveries.to_string());
        // A variable cannot hold a zero byte.
        if let Some(key) = record.key.as_ref().filter(|key| !key.contains(&0)) {
            command.env("PALISADE_KEY", OsStr::from_bytes(key));
        }
        let mut child = command.spawn()?;
        let group = Pid::from_child(&child);
        Ok(RunningCommand { group, waiting: spawn_blocking(move || child.wait()) })
    }

    /// This is cancel safe.
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        (&mut self.waiting).await?
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if !self.waiting.is_finished()
            && let Err(error) = kill_process_group(self.group, Signal::TERM)
        {
            eprintln!("cannot stop the process group {}: {error}", self.group.as_raw_nonzero());
        }
    }
}
