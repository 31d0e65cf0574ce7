//! Asks the owners of a stream about their logs, and `palisade stream trim`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use palisade_cli::{AdminArgs, StreamTrimArgs};
use palisade_process::confirm::{confirm, is_interactive};
use palisade_process::outcome::{Outcome, Refusal, UnknownOutcome};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::{
    AdminAnswer, AdminClient, AdminError, LogEntry, PartitionEntry, RESTORING_LABEL,
};
use serde_json::json;

use crate::{classify, not_found, show};

/// The logs of one stream, as their owners have described them.
#[derive(Default)]
pub(crate) struct Logs {
    /// Each log with a client of its owner, by index.
    pub(crate) found: BTreeMap<u32, (LogEntry, AdminClient)>,
    /// Why some owners have not answered.
    pub(crate) errors: Vec<String>,
}

impl Logs {
    pub(crate) async fn ask(
        partitions: &[PartitionEntry],
        admin: &AdminArgs,
        deadline: Duration,
    ) -> anyhow::Result<Logs> {
        let Some(first) = partitions.first() else { return Ok(Logs::default()) };
        let credentials = admin.credentials.load()?;
        let owners: BTreeSet<_> = partitions.iter().filter_map(|it| it.owner.as_ref()).collect();
        let mut nodes = admin.client()?.nodes(deadline).await.map_err(classify)?;
        nodes.retain(|node| owners.contains(&node.name) && !node.gone);
        let asking = nodes.iter().map(async |node| {
            let client = AdminClient::with_credentials(
                vec![node.admin_address.clone()],
                credentials.clone(),
            );
            (&node.name, client.logs(first.stream, deadline).await, client)
        });
        let owner_of: BTreeMap<_, _> =
            partitions.iter().map(|it| (it.index, it.owner.as_ref())).collect();
        let mut logs = Logs::default();
        for (node, answer, client) in join_all(asking).await {
            match answer {
                // A deposed owner may not know of its successor yet.
                Ok(entries) => logs.found.extend(
                    entries
                        .into_iter()
                        .filter(|it| {
                            owner_of.get(&it.index).is_none_or(|owner| *owner == Some(node))
                        })
                        .map(|it| (it.index, (it, client.clone()))),
                ),
                Err(error) => {
                    logs.errors.push(format!("node {node} has not described its logs: {error}"))
                }
            }
        }
        Ok(logs)
    }
}

pub(crate) async fn trim(args: &StreamTrimArgs, json: bool) -> anyhow::Result<Outcome> {
    let StreamTrimArgs { name, admin, .. } = args;
    let client = admin.client()?;
    let catalog = client.catalog(admin.deadline).await.map_err(classify)?;
    let stream = catalog.streams.into_iter().find(|it| it.stream.name == *name);
    let stream = stream.ok_or_else(|| not_found("stream", name))?;
    if stream.queue.is_some() || stream.labels.contains_key(RESTORING_LABEL) {
        return Err(Refusal(format!("{name} is a queue, or is being restored")).into());
    }
    let count = u32::try_from(stream.stream.partitions)?;
    let indexes = match args.partition {
        Some(index) if index < count => index..index + 1,
        Some(index) => return Err(not_found("partition", &format!("{name}/{index}"))),
        None if args.all || count == 1 => 0..count,
        None => {
            let why =
                format!("each of the {count} partitions has its own offsets; pass --partition");
            return Err(Refusal(why).into());
        }
    };
    let partitions = client.partitions(Some(name), admin.deadline).await.map_err(classify)?;
    let logs = Logs::ask(&partitions, admin, admin.deadline).await?;
    let mut planned = Vec::new();
    for index in indexes {
        let missing =
            || Refusal(format!("no owner of {name}/{index} answers. {}", logs.errors.join("; ")));
        let (log, owner) = logs.found.get(&index).ok_or_else(missing)?;
        let before = args.before.unwrap_or(log.committed);
        if before > log.committed {
            return Err(Refusal(format!("{name}/{index} ends at offset {}", log.committed)).into());
        }
        planned.push((log, owner, before.max(log.log_start)));
    }
    let offsets: u64 = planned.iter().map(|(log, _, before)| before - log.log_start).sum();
    if offsets > 0 && (!json || is_interactive()) {
        let keys = planned.iter().any(|it| it.0.compaction.is_some());
        let keys = if keys { ", even if they are the latest of their keys" } else { "" };
        let loss =
            format!("this deletes the oldest {} of {name}{keys}", counted(offsets, "record"));
        confirm(&loss, args.confirm.yes || args.dry_run)?;
    }
    let mut starts = Vec::new();
    for (log, owner, mut log_start) in planned {
        let partition = format!("{name}/{}", log.index);
        if !args.dry_run {
            let trimmed =
                owner.trim(stream.stream.uuid, log.index, log_start, admin.deadline).await;
            log_start = trimmed.map_err(|error| trim_error(error, &partition, starts.len()))?;
        }
        starts.push((partition, log_start));
    }
    let verb = if args.dry_run { "would start" } else { "starts" };
    let entry =
        |(partition, start): &(String, u64)| json!({ "partition": partition, "log_start": start });
    show(&Vec::from_iter(starts.iter().map(entry)), json, |_| {
        starts
            .iter()
            .map(|(partition, start)| format!("{partition} {verb} at offset {start}\n"))
            .collect()
    })
}

/// A refusal says that nothing has changed, so it holds only for the first partition.
fn trim_error(error: AdminError, partition: &str, trimmed: usize) -> anyhow::Error {
    let text = format!("trimming {partition}, after {trimmed} others");
    let is_refused = matches!(&error, AdminError::Refused { answer, .. }
        if matches!(&**answer, AdminAnswer::Refused { reason, .. } if reason != "not_trimmed"));
    match (is_refused, trimmed) {
        (true, 0) => classify(error).context(text),
        (true, _) => anyhow::anyhow!("{text}: {error}"),
        (false, _) => UnknownOutcome(format!("{text}: {error}")).into(),
    }
}
