//! Says what an irreversible command will delete, and asks a user at a terminal to confirm it.

use std::io::{IsTerminal, stderr, stdin};

use rustix::process::{getpgrp, getpid};
use rustix::termios::tcgetpgrp;

use crate::outcome::Refusal;

/// Returns whether a person has typed this command. A shell gives each typed command a process
/// group of its own, while the commands of a script share the script's.
#[must_use]
pub fn is_interactive() -> bool {
    let is_in_script = tcgetpgrp(stdin()).is_ok() && getpgrp() != getpid();
    stdin().is_terminal() && stderr().is_terminal() && !is_in_script
}

/// Prints `loss` as a warning. If the command is interactive and `is_confirmed` is false, it also
/// waits for an answer.
///
/// # Errors
///
/// The user has answered anything but yes.
pub fn confirm(loss: &str, is_confirmed: bool) -> anyhow::Result<()> {
    eprintln!("warning: {loss}");
    if is_confirmed || !is_interactive() {
        return Ok(());
    }
    eprint!("This cannot be undone. Go on? [y/N] ");
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Refusal("not confirmed; nothing was changed".to_owned()).into()),
    }
}
