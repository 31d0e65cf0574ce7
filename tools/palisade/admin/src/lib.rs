//! The administrator's commands. Most build a request to the admin API and print the response. No
//! record passes through this crate, so it is compiled without optimisation.
//!
//! To add a change, define its arguments in `palisade-cli`, then write a function here that builds
//! the `AdminChange` and calls `submit_and_print`.
//!
//! This crate is internal to the `palisade` command. Its API may change.

#![expect(clippy::missing_errors_doc, reason = "every error here is a message for the user")]

pub mod cert;
mod config;
mod consumers_page;
mod deletion;
mod doctor;
mod logs;
mod losses;
mod new_file;
mod node;
mod old_voters;
mod op;
mod partition;
mod paused_retention;
mod rebalance;
mod recover;
mod rescue;
mod status;
mod status_page;
mod stream;
mod tolerance_page;
mod transaction;
mod unclean_election;
mod user;
mod verdict_page;
mod voter;
mod watch_page;
mod what_if;

use std::io::{ErrorKind, Write as _, stdout};

use anyhow::Context;
use palisade_cli::{AdminCommand, ChangeArgs, NodeAdminCommand};
use palisade_process::outcome::{AnsweredRefusal, Outcome, UsageError};
use palisade_process::runtime::{run_here, run_threaded};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, AdminError, ChangeRequest};
use palisade_sidecar::types::OperationId;
use serde::Serialize;

/// Runs a command to its end.
pub fn run(command: &AdminCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        AdminCommand::Status(args) => run_here(status::run(args, json)),
        AdminCommand::Stream(command) => run_here(stream::run(command, json)),
        AdminCommand::Partition(command) => run_here(partition::run(command, json)),
        AdminCommand::Transaction(command) => run_here(transaction::run(command, json)),
        AdminCommand::Rebalance(args) => run_here(rebalance::run(args, json)),
        AdminCommand::Config(command) => run_here(config::run(command, json)),
        AdminCommand::Voter(command) => run_here(voter::run(command, json)),
        AdminCommand::User(command) => run_here(user::run(command, json)),
        AdminCommand::CanStop(args) => run_here(what_if::can_stop(args, json)),
        AdminCommand::Explain(args) => run_here(what_if::explain(args, json)),
        AdminCommand::Doctor(args) => run_here(doctor::run(args, json)),
        AdminCommand::Drill(command) => run_here(what_if::drill(command, json)),
        AdminCommand::Op(command) => run_here(op::run(command, json)),
        AdminCommand::Cert(command) => cert::run(command, json),
        AdminCommand::Recover(command) => run_threaded(recover::recover(command, json)),
        AdminCommand::Snapshot(command) => run_threaded(recover::snapshot(command, json)),
    }
}

/// Runs a subcommand of `palisade node` to its end.
pub fn run_node(command: &NodeAdminCommand, json: bool) -> anyhow::Result<Outcome> {
    run_here(node::run(command, json))
}

/// Submits a change and prints the result.
async fn submit_and_print(
    change: AdminChange,
    args: &ChangeArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    print_answer(&submit(change, args).await?, json)
}

/// Submits a change and returns the response.
async fn submit(change: AdminChange, args: &ChangeArgs) -> anyhow::Result<AdminAnswer> {
    let request = ChangeRequest {
        change,
        dry_run: args.dry_run,
        operation_id: args.operation_id.map(OperationId),
    };
    let response = args.admin.client()?.change(&request, args.admin.deadline).await;
    response.map_err(classify)
}

/// Wraps an admin client error in the error type that selects its exit code.
pub fn classify(error: AdminError) -> anyhow::Error {
    match &error {
        AdminError::BadUrl { .. } | AdminError::NoAddress | AdminError::NoAuthority { .. } => {
            anyhow::Error::new(UsageError(error.to_string()))
        }
        AdminError::Refused { answer, .. } => AnsweredRefusal(answer.clone()).into(),
        _ => anyhow::Error::new(error),
    }
}

/// Prints `value` as JSON, or as formatted by `text`, which must include the final newline.
fn show<T: Serialize>(
    value: &T,
    json: bool,
    text: impl FnOnce(&T) -> String,
) -> anyhow::Result<Outcome> {
    let text = if json {
        serde_json::to_string(value).context("writing JSON")? + "\n"
    } else {
        text(value)
    };
    // `print!` would panic if the reader has closed the pipe. That is not a failure, and it must
    // not change the exit code.
    match stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
        written => written.context("writing the output")?,
    }
    Ok(Outcome::Done)
}

/// Returns the columns and rows of the terminal on standard output, if there is one.
fn terminal_size() -> Option<(u16, u16)> {
    let size = rustix::termios::tcgetwinsize(stdout()).ok()?;
    (size.ws_col > 0 && size.ws_row > 0).then_some((size.ws_col, size.ws_row))
}

/// Returns the refusal for an object that does not exist.
fn not_found(what: &str, name: &str) -> anyhow::Error {
    let reason = format!("{what}_not_found");
    AnsweredRefusal::new(&reason, &format!("there is no {what} {name:?}")).into()
}

/// Returns the name that the admin API uses for an enum value.
fn api_name<T: Serialize>(value: &T) -> String {
    match serde_json::to_value(value) {
        Ok(serde_json::Value::String(word)) => word,
        Ok(other) => other.to_string(),
        Err(error) => error.to_string(),
    }
}

/// Prints the response to a change and returns the matching outcome.
fn print_answer(answer: &AdminAnswer, json: bool) -> anyhow::Result<Outcome> {
    if json {
        writeln!(stdout(), "{}", serde_json::to_string(answer)?)?;
    }
    Ok(match answer {
        AdminAnswer::Admitted { index, dry_run, operation_id, keeps, .. } => {
            if !json && *dry_run {
                writeln!(stdout(), "would be admitted; nothing was changed")?;
            } else if !json {
                writeln!(stdout(), "admitted at index {index}, operation {operation_id}")?;
            }
            if !json {
                keeps
                    .iter()
                    .try_for_each(|kept| writeln!(stdout(), "  still on the node: {kept}"))?;
            }
            Outcome::Done
        }
        AdminAnswer::Refused { reason, message, live, needed, missing, retry_after_ms } => {
            if !json {
                eprintln!("refused ({reason}): {message}");
                if live < needed {
                    let missing = missing.join(", ");
                    eprintln!("  live {live}, needed {needed}, missing {missing}");
                }
                if *retry_after_ms > 0 {
                    eprintln!("  nothing was changed; retry in {retry_after_ms} ms");
                }
            }
            Outcome::Refused
        }
        AdminAnswer::Unknown { operation_id, unconfirmed } => {
            if !json && !unconfirmed.is_empty() {
                eprintln!(
                    "the stream's name is free, but {} have not deleted their replicas, and could \
                     still serve the stream until they reach the voters. Bring them back, and \
                     repeat the request with --operation-id {operation_id}",
                    unconfirmed.join(", ")
                );
            } else if !json {
                eprintln!(
                    "the outcome is unknown; check it later with `palisade op show \
                     {operation_id}`, or safely repeat the request with --operation-id \
                     {operation_id}"
                );
            }
            Outcome::Unknown
        }
    })
}
