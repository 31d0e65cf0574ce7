//! `palisade backup` and `palisade restore`.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write, stderr, stdout};
use std::time::Duration;

use futures_util::future::BoxFuture;
use indicatif::{HumanBytes, HumanCount, HumanDuration, ProgressBar};
use palisade_backup::{
    Archive, BackupError, Progress, PruneOptions, Pruned, RestoreOptions, S3Options, Site, Summary,
};
use palisade_cli::{ArchiveArgs, BackupCommand, BackupCreateArgs, RestoreArgs};
use palisade_process::confirm::{confirm, is_interactive};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{DataClient, DataClientConfig};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use crate::outcome::{Outcome, Refusal};

/// A voter that hangs delays the command by this long.
const ADMIN_DEADLINE: Duration = Duration::from_secs(10);

pub(crate) async fn backup(command: &BackupCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        BackupCommand::Create { common: args, disk } => {
            let archive = open(&args.archive)?;
            check_disk(&args.archive, disk.allow_unflushed_syncs)?;
            let site = connect(args).await?;
            let created = with_progress(&archive, archive.create(&site, &args.stream)).await;
            let (summary, outcome) = match created {
                Ok(summary) => (summary, Outcome::Done),
                Err(BackupError::Incomplete { saved }) => (*saved, Outcome::Failed),
                Err(error) => return Err(classify(error)),
            };
            let mut value = json!(summary);
            let bytes = archive.transferred_bytes();
            value["written_bytes"] = bytes.into();
            value["place"] = archive.to_string().into();
            let text = format!("wrote {} to {archive} for {}", HumanBytes(bytes), line(&summary));
            print(json, &value, [text])?;
            if outcome == Outcome::Failed {
                eprintln!("error: the backup lacks {}", summary.omitted.join(", "));
            }
            Ok(outcome)
        }
        BackupCommand::List(args) => {
            let mut all = Vec::new();
            let mut outcome = Outcome::Done;
            let archive = open(args)?;
            if !archive.exists().await? {
                return Err(Refusal(format!("there is nothing at {archive}")).into());
            }
            for listed in archive.list().await? {
                match listed {
                    Ok(summary) => all.push(summary),
                    Err(error) => {
                        eprintln!("{:#}", classify(error));
                        outcome = Outcome::Failed;
                    }
                }
            }
            if all.is_empty() {
                eprintln!("{} has no finished backup", args.url);
            }
            print(json, &json!(all), all.iter().map(line)).map(|_| outcome)
        }
        BackupCommand::Verify { archive, backup } => {
            let archive = open(archive)?;
            let all = with_progress(&archive, archive.verify(backup.as_deref())).await;
            let all = all.map_err(classify)?;
            print(json, &json!(all), all.iter().map(|it| format!("verified {}", line(it))))
        }
        BackupCommand::Prune { archive, keep, forget, dry_run, confirm, disk } => {
            // A prune rewrites the manifests that it reduces.
            check_disk(archive, disk.allow_unflushed_syncs || *dry_run)?;
            let mut options = PruneOptions::new(*keep);
            options.forget.clone_from(forget);
            options.dry_run = *dry_run;
            prune(&open(archive)?, options, confirm.yes, json).await
        }
    }
}

async fn prune(
    archive: &Archive,
    options: PruneOptions,
    is_confirmed: bool,
    json: bool,
) -> anyhow::Result<Outcome> {
    if is_interactive() && !is_confirmed && !options.dry_run {
        let mut trial = options.clone();
        trial.dry_run = true;
        let Pruned { backups, bytes, .. } = archive.prune(trial).await.map_err(classify)?;
        if !backups.is_empty() || bytes > 0 {
            let count = counted(backups.len(), "backup");
            let ids: String = backups.iter().flat_map(|id| ["\n  ", id]).collect();
            confirm(&format!("this deletes {} and {count}{ids}", HumanBytes(bytes)), false)?;
        }
    }
    let is_dry_run = options.dry_run;
    let pruned = archive.prune(options).await.map_err(classify)?;
    let backups = counted(pruned.backups.len(), "backup");
    let bytes = HumanBytes(pruned.bytes);
    let text = if is_dry_run {
        format!("would delete {backups}, and free {bytes}")
    } else {
        format!("deleted {backups}, and freed {bytes}")
    };
    print(json, &json!(pruned), [indented(text, &pruned.notes)])
}

pub(crate) async fn restore(args: &RestoreArgs, json: bool) -> anyhow::Result<Outcome> {
    let archive = open(&args.common.archive)?;
    let site = connect(&args.common).await?;
    let mut options = RestoreOptions::default();
    options.backup.clone_from(&args.backup);
    options.mix_backups = args.mix_backups;
    options.streams.clone_from(&args.common.stream);
    options.rename.clone_from(&args.rename);
    options.replicas = args.replicas;
    options.dead_letter.clone_from(&args.dead_letter);
    let plan = archive.plan_restore(&site, &options).await.map_err(classify)?;
    if args.dry_run {
        return print(json, &json!(plan.summary()), [plan_text(plan.summary())]);
    }
    let noted = plan.summary().notes.len();
    if !json {
        writeln!(stdout(), "{}", plan_text(plan.summary()))?;
    }
    // Once streams exist, no failure counts as a refusal.
    let summary = with_progress(&archive, plan.run()).await.inspect_err(|_| {
        eprintln!(
            "warning: the streams that this restore has created may lack records, and refuse \
             clients. Run the same command again to continue, or delete them."
        );
    })?;
    let text = format!("restored {} in {}", HumanBytes(summary.bytes), names(&summary.streams));
    print(json, &json!(summary), [indented(text, &summary.notes[noted..])])
}

fn plan_text(summary: &Summary) -> String {
    let mut by_backup: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (stream, id) in &summary.sources {
        by_backup.entry(id).or_default().push(stream.as_str());
    }
    let sources =
        by_backup.iter().map(|(id, names)| format!("from backup {id}: {}", names.join(", ")));
    let lines: Vec<_> = sources.chain(summary.notes.iter().cloned()).collect();
    let streams = counted(summary.streams.len(), "stream");
    indented(format!("the plan is to restore {} in {streams}", HumanBytes(summary.bytes)), &lines)
}

fn open(args: &ArchiveArgs) -> anyhow::Result<Archive> {
    let mut options = S3Options::default();
    options.endpoint.clone_from(&args.s3_endpoint);
    options.instance_credentials = args.s3_instance_credentials;
    options.deadline = Some(args.deadline);
    Archive::open(&args.url, &options).map_err(classify)
}

/// Refuses an archive in a directory whose syncs are known not to flush.
fn check_disk(args: &ArchiveArgs, is_accepted: bool) -> Result<(), Refusal> {
    match args.url.split_once("://") {
        Some(("file", path)) => Refusal::check_flushes(path.as_ref(), is_accepted),
        Some(_) => Ok(()),
        None => Refusal::check_flushes(args.url.as_ref(), is_accepted),
    }
}

async fn connect(args: &BackupCreateArgs) -> anyhow::Result<Site> {
    let credentials = args.credentials.load()?;
    let deadline = args.archive.deadline;
    let admin_deadline = deadline.min(ADMIN_DEADLINE);
    let admin = AdminClient::with_credentials(args.admin.clone(), credentials.clone());
    let nodes = super::listed_nodes(&admin, admin_deadline).await?;
    let config = DataClientConfig { deadline, ..DataClientConfig::new(nodes) };
    let client = DataClient::with_credentials(config, credentials);
    client.find_nodes_through(admin.clone());
    Ok(Site::cluster(admin, client, admin_deadline))
}

/// Shows a spinner on a terminal, and otherwise prints a line every ten seconds.
async fn with_progress<T>(
    archive: &Archive,
    mut work: BoxFuture<'_, Result<T, BackupError>>,
) -> Result<T, BackupError> {
    let spinner = stderr().is_terminal().then(ProgressBar::new_spinner);
    let started = Instant::now();
    let interval = Duration::from_millis(if spinner.is_some() { 200 } else { 10_000 });
    loop {
        if let Ok(result) = timeout(interval, &mut work).await {
            spinner.inspect(ProgressBar::finish_and_clear);
            return result;
        }
        let Progress { records, records_total, .. } = archive.progress();
        let text =
            progress_text(archive.transferred_bytes(), records, records_total, started.elapsed());
        match &spinner {
            Some(spinner) => spinner.set_message(text),
            None => eprintln!("{text}"),
        }
    }
}

fn progress_text(bytes: u64, records: u64, records_total: u64, elapsed: Duration) -> String {
    let copied = format!("{} in {} s", HumanBytes(bytes), elapsed.as_secs());
    if records_total == 0 {
        return copied;
    }
    let done =
        format!("{copied}, {} of {} records", HumanCount(records), HumanCount(records_total));
    let left_ms =
        (elapsed.as_millis() * u128::from(records_total - records)).checked_div(records.into());
    match left_ms.and_then(|ms| u64::try_from(ms).ok()) {
        Some(ms) => format!("{done}, about {} left", HumanDuration(Duration::from_millis(ms))),
        None => done,
    }
}

fn line(Summary { id, streams, bytes, notes, .. }: &Summary) -> String {
    indented(format!("backup {id}: {} in {}", HumanBytes(*bytes), names(streams)), notes)
}

fn names(streams: &[String]) -> String {
    if (1..=5).contains(&streams.len()) {
        streams.join(", ")
    } else {
        counted(streams.len(), "stream")
    }
}

fn indented(head: String, lines: &[String]) -> String {
    lines.iter().fold(head, |text, line| text + "\n  " + line)
}

fn print(
    json: bool,
    value: &Value,
    lines: impl IntoIterator<Item = String>,
) -> anyhow::Result<Outcome> {
    if json {
        writeln!(stdout(), "{value}")?
    } else {
        lines.into_iter().try_for_each(|line| writeln!(stdout(), "{line}"))?
    }
    Ok(Outcome::Done)
}

fn classify(error: BackupError) -> anyhow::Error {
    match error {
        BackupError::Refused(text) => Refusal(text).into(),
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_has_a_total_and_the_time_left() {
        let text = progress_text(3 << 20, 1_000, 4_000, Duration::from_secs(10));

        assert_eq!(text, "3.00 MiB in 10 s, 1,000 of 4,000 records, about 30 seconds left");
    }
}
