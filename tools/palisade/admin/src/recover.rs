//! `palisade recover` and `palisade snapshot`: calls the sidecar's recovery functions and prints
//! their results.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::Context;
use palisade_cli::{AdminArgs, RecoverCommand, SnapshotCommand, SnapshotRestoreArgs};
use palisade_process::outcome::{Outcome, Refusal, UsageError};
use palisade_process::quantities::counted;
use palisade_sidecar::recovery::{self, RecoveryError, RestoreTarget, Survivor};

use crate::new_file::{SECRET, directory_of};

const USERS_PAUSED: &str = "any users are paused until every node has reported its own, or until you run \
                            `palisade user confirm`";
const CREATION_PAUSED: &str = "no partition is created until every node has reported its streams; \
                               `palisade doctor` then names those to adopt";
const RETENTION_PAUSED: &str =
    "retention is paused until you confirm its limits with `palisade recover retention`";

pub(crate) async fn recover(command: &RecoverCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        RecoverCommand::Retention(args) => return crate::paused_retention::run(args, json).await,
        RecoverCommand::Probe { data_dir } => {
            let mut survivors = Vec::new();
            for directory in data_dir {
                survivors.push(recovery::probe(directory).await.map_err(classify)?);
            }
            recovery::rank(&mut survivors);
            if json {
                println!("{}", serde_json::to_string(&survivors)?);
            } else {
                survivors.iter().for_each(print_survivor);
            }
        }
        RecoverCommand::Plan { data_dir } => {
            let plan = recovery::plan(data_dir).await.map_err(classify)?;
            if json {
                println!("{}", serde_json::to_string(&plan)?);
                return Ok(Outcome::Done);
            }
            print_survivor(&plan.survivor);
            println!("it would continue as the only voter, in lineage {}:", plan.new_lineage);
            plan.losses.iter().for_each(|loss| println!("  {loss}"));
            if plan.unsure_entries > 0 {
                let count = plan.unsure_entries;
                println!("  its last {count} entries may never have been admitted; they are kept");
            }
            println!("if no other voter will ever run on its old directory again, run:");
            println!(
                "  palisade recover apply --data-dir {} --plan {}",
                data_dir.display(),
                plan.id
            );
        }
        RecoverCommand::Apply { data_dir, plan, credentials, disk } => {
            Refusal::check_flushes(data_dir, disk.allow_unflushed_syncs)?;
            let applied = recovery::apply(data_dir, plan, credentials.load()?).await;
            let plan = applied.map_err(classify)?;
            if json {
                println!("{}", serde_json::to_string(&plan)?);
            } else {
                let name = &plan.survivor.name;
                let lineage = plan.new_lineage;
                println!("{name} is the only voter of lineage {lineage}; start it as before");
                println!("then add new voters on empty directories with `palisade voter add`");
                println!("{RETENTION_PAUSED}\n{USERS_PAUSED}\n{CREATION_PAUSED}");
            }
        }
    }
    Ok(Outcome::Done)
}

fn print_survivor(survivor: &Survivor) {
    println!(
        "{} in {}: lineage {}, last entry {} of term {}, committed up to {}",
        survivor.name,
        survivor.data_dir.display(),
        survivor.lineage,
        survivor.log_index,
        survivor.log_term,
        survivor.committed_index,
    );
    println!(
        "  {} with {}, {}, voters {}",
        counted(survivor.streams, "stream"),
        counted(survivor.partitions, "partition"),
        counted(survivor.nodes, "node"),
        survivor.voters.join(", ")
    );
}

pub(crate) async fn snapshot(command: &SnapshotCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        SnapshotCommand::Save { file, admin, disk } => {
            Refusal::check_flushes(file, disk.allow_unflushed_syncs)?;
            save(file, admin, json).await
        }
        SnapshotCommand::Inspect { file, against } => inspect(file, against.as_deref(), json),
        SnapshotCommand::Restore(args) => restore(args, json).await,
    }
}

async fn save(path: &Path, admin: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = admin.client()?;
    let bytes = client.snapshot(admin.deadline).await.context("requesting a snapshot")?;
    let writing = || format!("writing {}", path.display());
    // A snapshot has the hashes of the users' tokens.
    let created = File::options().write(true).create_new(true).mode(SECRET).open(path);
    let mut file = created.with_context(writing)?;
    file.write_all(&bytes).with_context(writing)?;
    file.sync_all().with_context(writing)?;
    File::open(directory_of(path)).and_then(|parent| parent.sync_all()).with_context(writing)?;
    // Verify the saved file now, with the same checks that a restore will apply.
    inspect(path, None, json)
}

fn inspect(file: &Path, against: Option<&Path>, json: bool) -> anyhow::Result<Outcome> {
    let (summary, view) = recovery::inspect(file).map_err(classify)?;
    let other = against.map(recovery::inspect).transpose().map_err(classify)?;
    let differences = other.map(|(_, other)| recovery::differences(&view, &other));
    if json {
        println!("{}", serde_json::json!({ "snapshot": summary, "differences": differences }));
        return Ok(Outcome::Done);
    }
    println!(
        "{}: valid; lineage {}, index {}, {} with {}, {}, voters {}",
        file.display(),
        summary.lineage,
        summary.index,
        counted(summary.streams, "stream"),
        counted(summary.partitions, "partition"),
        counted(summary.nodes, "node"),
        summary.voters.join(", ")
    );
    for difference in differences.iter().flatten() {
        let text = |side: &Option<String>| side.clone().unwrap_or_else(|| "absent".to_owned());
        println!("{}: {}", difference.what, text(&difference.first));
        println!("  in the other snapshot: {}", text(&difference.second));
    }
    if differences.is_some_and(|differences| differences.is_empty()) {
        println!("no differences");
    }
    Ok(Outcome::Done)
}

async fn restore(args: &SnapshotRestoreArgs, json: bool) -> anyhow::Result<Outcome> {
    Refusal::check_flushes(&args.data_dir, args.disk.allow_unflushed_syncs)?;
    let target = RestoreTarget {
        data_dir: args.data_dir.clone(),
        name: args.name.clone(),
        address: args.listen.clone(),
        lineage_before: args.lineage_before,
    };
    let lineage = recovery::restore(&args.file, &target).await.map_err(classify)?;
    if json {
        println!("{}", serde_json::json!({ "outcome": "restored", "lineage": lineage }));
    } else {
        println!("{} is the only voter of lineage {lineage}; start it with --join", args.name);
        println!("{RETENTION_PAUSED}\n{USERS_PAUSED}\n{CREATION_PAUSED}");
    }
    Ok(Outcome::Done)
}

/// Treats an unreadable file as a failure, and every other recovery error as a refusal.
fn classify(error: RecoveryError) -> anyhow::Error {
    match error {
        RecoveryError::Unreadable { .. } => anyhow::Error::new(error),
        RecoveryError::BadTarget { .. } => UsageError(error.to_string()).into(),
        refusal => anyhow::Error::new(Refusal(refusal.to_string())),
    }
}
