//! `palisade log delete`: deletes one partition of a standalone directory.

use std::io::Write;

use anyhow::{Context, anyhow};
use palisade_cli::{Io, LogDeleteArgs};
use palisade_engine::offline;

use super::{close_engine, offline_error, open_standalone, parse_name};
use crate::outcome::{Outcome, Refusal};

pub(crate) async fn run(args: &LogDeleteArgs, json: bool) -> anyhow::Result<Outcome> {
    let directory = &args.directory;
    let name = parse_name(&args.partition)?;
    let contents = offline::inspect(directory).map_err(offline_error)?;
    let id = contents.id_of(directory, &name).map_err(offline_error)?;
    let engine = open_standalone(directory, Io::Auto, args.disk)?;
    let deleted = engine.delete_partition(id).await;
    let is_offline = engine.failed_copies().iter().any(|(failed, _)| *failed == id);
    let closed = close_engine(engine).await;
    deleted.with_context(|| format!("deleting {name}"))?;
    closed?;
    if is_offline {
        return Err(anyhow!(Refusal(format!(
            "{name} is offline, and its files are kept; move streams/{id} away, then delete it"
        ))));
    }
    let line = if json {
        serde_json::json!({ "outcome": "done", "partition": name.to_string() }).to_string()
    } else {
        format!("{name}: deleted")
    };
    super::print(|out| writeln!(out, "{line}"))?;
    Ok(Outcome::Done)
}
