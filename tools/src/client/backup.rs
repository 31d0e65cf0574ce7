//! `palisade backup` and `palisade restore`.

use std::io::{IsTerminal, Write, stderr, stdout};
use std::time::Duration;

use futures_util::future::BoxFuture;
use indicatif::{HumanBytes, ProgressBar};
use palisade_backup::{Archive, BackupError, RestoreOptions, S3Options, Site, Summary};
use palisade_cli::{ArchiveArgs, BackupCommand, BackupCreateArgs, RestoreArgs};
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
        BackupCommand::Create(args) => {
            let archive = open(&args.archive)?;
            let site = connect(args).await?;
            let summary = with_progress(&archive, archive.create(&site, &args.stream)).await?;
            let mut value = json!(summary);
            let bytes = archive.transferred_bytes();
            value["written_bytes"] = bytes.into();
            print(json, &value, [format!("wrote {} for {}", HumanBytes(bytes), line(&summary))])
        }
        BackupCommand::List(args) => {
            let mut all = Vec::new();
            let mut outcome = Outcome::Done;
            for listed in open(args)?.list().await? {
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
            let all = with_progress(&archive, archive.verify(backup.as_deref())).await?;
            print(json, &json!(all), all.iter().map(|it| format!("verified {}", line(it))))
        }
        BackupCommand::Prune { archive, keep } => {
            let pruned = open(archive)?.prune(*keep).await.map_err(classify)?;
            let backups = counted(pruned.backups.len(), "backup");
            let bytes = HumanBytes(pruned.bytes);
            print(json, &json!(pruned), [format!("deleted {backups}, and freed {bytes}")])
        }
    }
}

pub(crate) async fn restore(args: &RestoreArgs, json: bool) -> anyhow::Result<Outcome> {
    let archive = open(&args.common.archive)?;
    let site = connect(&args.common).await?;
    let mut options = RestoreOptions::default();
    (options.backup, options.rename) = (args.backup.clone(), args.rename.clone());
    options.streams.clone_from(&args.common.stream);
    let restored = with_progress(&archive, archive.restore(&site, &options)).await;
    let summary = restored.inspect_err(|error| {
        if !error.is::<Refusal>() {
            eprintln!(
                "warning: any stream that this restore has created may lack records, so keep \
                 clients away. Delete any that a client has written to, and run the same command \
                 again. It continues in unfinished logs, and asks you to delete the other streams."
            );
        }
    })?;
    print(json, &json!(summary), [format!("restored {}", line(&summary))])
}

fn open(args: &ArchiveArgs) -> anyhow::Result<Archive> {
    let mut options = S3Options::default();
    (options.endpoint, options.instance_credentials) =
        (args.s3_endpoint.clone(), args.s3_instance_credentials);
    Archive::open(&args.url, &options).map_err(classify)
}

async fn connect(args: &BackupCreateArgs) -> anyhow::Result<Site> {
    let credentials = args.credentials.load()?;
    let admin_deadline = args.deadline.min(ADMIN_DEADLINE);
    let admin = AdminClient::with_credentials(args.admin.clone(), credentials.clone());
    let nodes = super::listed_nodes(&admin, admin_deadline).await?;
    let config = DataClientConfig { deadline: args.deadline, ..DataClientConfig::new(nodes) };
    let client = DataClient::with_credentials(config, credentials);
    client.find_nodes_through(admin.clone());
    Ok(Site::cluster(admin, client, admin_deadline))
}

/// Shows a spinner on a terminal, and otherwise prints a line every ten seconds.
async fn with_progress<T>(
    archive: &Archive,
    mut work: BoxFuture<'_, Result<T, BackupError>>,
) -> anyhow::Result<T> {
    let spinner = stderr().is_terminal().then(ProgressBar::new_spinner);
    let started = Instant::now();
    let interval = Duration::from_millis(if spinner.is_some() { 200 } else { 10_000 });
    loop {
        if let Ok(result) = timeout(interval, &mut work).await {
            return result.map_err(classify);
        }
        let text = format!(
            "{} in {} s",
            HumanBytes(archive.transferred_bytes()),
            started.elapsed().as_secs()
        );
        match &spinner {
            Some(spinner) => spinner.set_message(text),
            None => eprintln!("{text}"),
        }
    }
}

fn line(Summary { id, streams, bytes, notes, .. }: &Summary) -> String {
    let names = if (1..=5).contains(&streams.len()) {
        streams.join(", ")
    } else {
        counted(streams.len(), "stream")
    };
    notes.iter().fold(format!("backup {id}: {} in {names}", HumanBytes(*bytes)), |text, note| {
        text + "\n  " + note
    })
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
