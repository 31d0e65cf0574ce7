//! What `quickstart` and `torture` need for a cluster on this machine: a directory, and the command
//! that starts its members.

mod scratch;

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::Context;
pub(crate) use scratch::Scratch;

/// Returns a command for this program, without arguments.
pub(crate) fn own_command() -> anyhow::Result<Command> {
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
