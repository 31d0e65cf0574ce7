//! `palisade group`: lists, shows, resets and deletes consumer groups.

use std::collections::BTreeMap;
use std::io::{Write, stdout};

use anyhow::{Context, bail};
use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_cli::{ClientArgs, GroupArgs, GroupCommand, GroupListArgs, GroupResetArgs};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{ClientError, DataClient, DataError, GroupClient, GroupPosition};
use palisade_sidecar::types::GROUPS_SUFFIX;
use serde::Serialize;

use super::positions::LOOKUPS_AT_ONCE;
use super::{classify, connect};
use crate::outcome::{Outcome, UsageError};

/// A group's progress in the partitions in which it has a position.
#[derive(Debug, Serialize)]
struct Progress {
    stream: String,
    group: String,
    lag: u64,
    partitions: Vec<PartitionProgress>,
}

#[derive(Debug, Serialize)]
struct PartitionProgress {
    partition: u32,
    /// `None` until the first commit.
    position: Option<u64>,
    end: u64,
    lag: u64,
    generation: u64,
}

pub(crate) async fn run(command: &GroupCommand, json: bool) -> anyhow::Result<Outcome> {
    let text = match command {
        GroupCommand::List(args) => return list(args, json).await,
        GroupCommand::Show(args) => {
            let (client, stream) = find(args).await?;
            show(&client, &stream, &args.name, json).await?
        }
        GroupCommand::Reset(args) => return reset(args, json).await,
        GroupCommand::Delete(args) => {
            let (client, stream) = find(args).await?;
            GroupClient::new(client, &stream).delete(&args.name).await.map_err(classify)?;
            if json {
                serde_json::json!({ "stream": stream, "deleted": args.name }).to_string()
            } else {
                format!("deleted the group {} of {stream}", args.name)
            }
        }
    };
    writeln!(stdout(), "{text}")?;
    Ok(Outcome::Done)
}

/// A stream that is unavailable does not hide the groups of the others.
async fn list(args: &GroupListArgs, json: bool) -> anyhow::Result<Outcome> {
    let streams = streams(args.stream.as_deref(), &args.client).await?;
    let mut all = Vec::new();
    let mut outcome = Outcome::Done;
    for stream in &streams {
        match async { progress(&connect(&args.client, stream).await?, stream, None).await }.await {
            Ok(groups) => all.extend(groups),
            Err(error) if streams.len() == 1 => return Err(error),
            Err(error) => {
                eprintln!("the groups of {stream} are missing from this list: {error:#}");
                outcome = Outcome::Unknown;
            }
        }
    }
    let row =
        |it: Progress| [it.group, it.stream, it.partitions.len().to_string(), it.lag.to_string()];
    let text = if json {
        serde_json::to_string(&all)?
    } else {
        table(["group", "stream", "partitions", "lag"], all.into_iter().map(row))
    };
    writeln!(stdout(), "{text}")?;
    Ok(outcome)
}

async fn show(
    client: &DataClient,
    stream: &str,
    group: &str,
    json: bool,
) -> anyhow::Result<String> {
    let found = progress(client, stream, Some(group)).await?.pop();
    let progress = found.ok_or_else(|| classify(DataError::UnknownGroup.into()))?;
    if json {
        return Ok(serde_json::to_string(&progress)?);
    }
    let row = |it: &PartitionProgress| {
        let position = it.position.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
        [it.partition.to_string(), position, it.end.to_string(), it.lag.to_string()]
    };
    let table = table(["partition", "position", "end", "lag"], progress.partitions.iter().map(row));
    Ok(format!("group {group} of {stream}, {} behind\n{table}", counted(progress.lag, "record")))
}

async fn reset(args: &GroupResetArgs, json: bool) -> anyhow::Result<Outcome> {
    let (client, stream) = find(&args.group).await?;
    let partitions =
        super::partitions(&client, &args.group.client, &stream, args.partition).await?;
    let resolve = |partition: &u32| args.to.offset_in(&client, &stream, *partition);
    let offsets =
        stream::iter(&partitions).map(resolve).buffered(LOOKUPS_AT_ONCE).try_collect::<Vec<_>>();
    let offsets: Vec<_> =
        partitions.iter().copied().zip(offsets.await.map_err(classify)?).collect();
    GroupClient::new(client.clone(), &stream)
        .reset(&args.group.name, &offsets)
        .await
        .map_err(classify)?;
    writeln!(stdout(), "{}", show(&client, &stream, &args.group.name, json).await?)?;
    // Without a voter, only the partitions that a node currently serves were reset.
    let count = client.partitions(&stream).await.map_err(classify)?;
    let is_complete =
        args.partition.is_some() || count.is_some_and(|all| all as usize == partitions.len());
    Ok(if is_complete { Outcome::Done } else { Outcome::Unknown })
}

/// Connects to the chosen stream, or to the only one that has the group.
async fn find(args: &GroupArgs) -> anyhow::Result<(DataClient, String)> {
    let mut found = Vec::new();
    for stream in streams(args.stream.as_deref(), &args.client).await? {
        let client = connect(&args.client, &stream).await?;
        let groups = GroupClient::new(client.clone(), &stream);
        if args.stream.is_some()
            || !groups.positions(Some(&args.name)).await.map_err(classify)?.is_empty()
        {
            found.push((client, stream));
        }
    }
    if found.len() > 1 {
        let names: Vec<_> = found.into_iter().map(|(_, stream)| stream).collect();
        bail!(UsageError(format!(
            "{} have a group {}; choose one with --stream",
            names.join(", "),
            args.name
        )));
    }
    let text =
        format!("no stream has a group {:?}; `group reset` with --stream creates one", args.name);
    found.pop().ok_or_else(|| crate::outcome::AnsweredRefusal::new("group_not_found", &text).into())
}

/// Returns the chosen stream, or all streams that have consumer groups.
async fn streams(chosen: Option<&str>, args: &ClientArgs) -> anyhow::Result<Vec<String>> {
    if let Some(stream) = chosen {
        return Ok(vec![stream.to_owned()]);
    }
    if args.admin.is_empty() {
        bail!(UsageError("pass --stream, or --admin to search all streams".to_owned()));
    }
    let admin = AdminClient::with_credentials(args.admin.clone(), args.credentials.load()?);
    let all = admin.streams(args.deadline).await;
    let all =
        all.map_err(
            |error| if error.is_denied() { palisade_admin::classify(error) } else { error.into() },
        );
    let all = all.context("cannot list the streams, so name one with --stream")?;
    let names: std::collections::BTreeSet<_> =
        all.iter().map(|stream| stream.name.as_str()).collect();
    let with_groups = names.iter().filter_map(|name| name.strip_suffix(GROUPS_SUFFIX));
    Ok(with_groups.filter(|name| names.contains(name)).map(str::to_owned).collect())
}

async fn progress(
    client: &DataClient,
    stream: &str,
    group: Option<&str>,
) -> anyhow::Result<Vec<Progress>> {
    let positions =
        GroupClient::new(client.clone(), stream).positions(group).await.map_err(classify)?;
    let partitions: std::collections::BTreeSet<_> =
        positions.iter().map(|it| it.partition).collect();
    let marks = |partition| async move {
        Ok::<_, ClientError>((partition, client.watermarks(stream, partition).await?))
    };
    let marks = stream::iter(partitions).map(marks).buffer_unordered(LOOKUPS_AT_ONCE);
    let marks: BTreeMap<_, _> = marks.try_collect().await.map_err(classify)?;
    let partition = |it: &GroupPosition| {
        let start = marks[&it.partition].log_start;
        let end = marks[&it.partition].committed;
        let lag = end.saturating_sub(it.offset.unwrap_or(0).max(start));
        PartitionProgress {
            partition: it.partition,
            position: it.offset,
            end,
            lag,
            generation: it.generation,
        }
    };
    let progress = |group: &[GroupPosition]| {
        let partitions: Vec<_> = group.iter().map(partition).collect();
        let lag = partitions.iter().map(|it| it.lag).fold(0, u64::saturating_add);
        Progress { stream: stream.to_owned(), group: group[0].group.clone(), lag, partitions }
    };
    Ok(positions.chunk_by(|one, next| one.group == next.group).map(progress).collect())
}

fn table(header: [&str; 4], rows: impl Iterator<Item = [String; 4]>) -> String {
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED).set_header(header).add_rows(rows);
    table.to_string()
}
