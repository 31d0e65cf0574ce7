//! Asks the owners of a stream about their logs, and `palisade stream trim`.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_cli::{AdminArgs, StreamTrimArgs};
use palisade_process::confirm::{confirm, is_interactive};
use palisade_process::outcome::{Outcome, Refusal, UnknownOutcome};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::{
    AdminAnswer, AdminClient, AdminError, LogEntry, PartitionEntry, RESTORING_LABEL, TRIMS_MAX,
};
use serde::Serialize;
use uuid::Uuid;

use crate::{classify, not_found, show};

/// An owner gets one `--deadline` to describe this many logs.
const LOGS_PER_DEADLINE: u32 = 10_000;

/// The logs of one stream, as their owners have described them.
#[derive(Default)]
pub(crate) struct Logs {
    /// Each log with a client of its owner, by index.
    pub(crate) found: BTreeMap<u32, (LogEntry, Arc<AdminClient>)>,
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
        let owner = |partition: &PartitionEntry| (partition.index, partition.owner.clone());
        Logs::ask_owners(first.stream, &partitions.iter().map(owner).collect(), admin, deadline)
            .await
    }

    /// `owner_of` has the name of each wanted partition's owner, by index.
    async fn ask_owners(
        stream: Uuid,
        owner_of: &BTreeMap<u32, Option<String>>,
        admin: &AdminArgs,
        deadline: Duration,
    ) -> anyhow::Result<Logs> {
        let credentials = admin.credentials.load()?;
        let owners: BTreeSet<_> = owner_of.values().flatten().collect();
        let mut nodes = admin.client()?.nodes(deadline).await.map_err(classify)?;
        nodes.retain(|node| owners.contains(&node.name) && !node.gone);
        let asking = nodes.iter().map(async |node| {
            let client = AdminClient::with_credentials(
                vec![node.admin_address.clone()],
                credentials.clone(),
            );
            (&node.name, client.logs(stream, deadline).await, Arc::new(client))
        });
        let mut logs = Logs::default();
        for (node, answer, client) in join_all(asking).await {
            match answer {
                // A deposed owner may not know of its successor yet.
                Ok(entries) => logs.found.extend(
                    entries
                        .into_iter()
                        .filter(|it| {
                            owner_of.get(&it.index).is_none_or(|owner| owner.as_ref() == Some(node))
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

/// Where a partition starts after the trim.
#[derive(Serialize)]
struct Start {
    partition: String,
    log_start: u64,
}

/// What the owners have answered so far. The first error ends the trims of all owners.
#[derive(Default)]
struct Trimmed {
    /// The new log starts, by index.
    starts: BTreeMap<u32, u64>,
    /// Each error with the first partition that it concerns.
    errors: Vec<(u32, AdminError)>,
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
    let mut owner_of = BTreeMap::new();
    let listing = client.for_each_partition(Some(name), admin.deadline, |partition| {
        if indexes.contains(&partition.entry.index) {
            owner_of.insert(partition.entry.index, partition.entry.owner);
        }
    });
    listing.await.map_err(classify)?;
    // An owner describes all its logs of the stream in one answer, so a large stream takes longer.
    let deadline = admin.deadline * (1 + count / LOGS_PER_DEADLINE);
    let logs = Logs::ask_owners(stream.stream.uuid, &owner_of, admin, deadline).await?;
    let mut planned = Vec::new();
    for index in indexes {
        let missing =
            || Refusal(format!("no owner of {name}/{index} answers. {}", logs.errors.join("; ")));
        let (log, owner) = logs.found.get(&index).ok_or_else(missing)?;
        let before = args.before.unwrap_or(log.committed);
        if before > log.committed {
            return Err(Refusal(format!("{name}/{index} ends at offset {}", log.committed)).into());
        }
        // The owner checks this too, but by then other partitions may have been trimmed.
        if let Some(stable) = log.stable.filter(|stable| before > log.log_start.max(*stable)) {
            let why = format!(
                "an open transaction hides the records of {name}/{index} from offset {stable} on; \
                 `palisade transaction list` shows it"
            );
            return Err(Refusal(why).into());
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
    let starts = if args.dry_run {
        planned.iter().map(|(log, _, before)| (log.index, *before)).collect()
    } else {
        let mut by_owner = BTreeMap::new();
        for (log, owner, before) in planned {
            let (_, trims) = by_owner.entry(Arc::as_ptr(owner)).or_insert((&**owner, Vec::new()));
            trims.push((log.index, before));
        }
        let trims = by_owner.into_values();
        trim_all(trims, stream.stream.uuid, admin.deadline).await.into_starts(name)?
    };
    print_starts(name, starts, args.dry_run, json)
}

/// Trims on all owners in parallel. Each has the indexes and the offsets for its partitions.
async fn trim_all(
    owners: impl Iterator<Item = (&AdminClient, Vec<(u32, u64)>)>,
    stream: Uuid,
    deadline: Duration,
) -> Trimmed {
    let has_failed = &Cell::new(false);
    let trimming = owners.map(|(owner, trims)| async move {
        let mut results = Vec::new();
        for some in trims.chunks(TRIMS_MAX).take_while(|_| !has_failed.get()) {
            let answers = owner.trim_many(stream, some, deadline).await;
            let answers = answers.unwrap_or_else(|error| vec![Err(error)]);
            has_failed.set(has_failed.get() || answers.iter().any(Result::is_err));
            results.extend(some.iter().map(|(index, _)| *index).zip(answers));
        }
        results
    });
    let mut trimmed = Trimmed::default();
    for (index, result) in join_all(trimming).await.into_iter().flatten() {
        match result {
            Ok(log_start) => _ = trimmed.starts.insert(index, log_start),
            Err(error) => trimmed.errors.push((index, error)),
        }
    }
    trimmed
}

impl Trimmed {
    /// A refusal says that nothing has changed, so it holds only if no trim can have taken effect.
    fn into_starts(self, name: &str) -> anyhow::Result<BTreeMap<u32, u64>> {
        let is_refused = |error: &AdminError| {
            let AdminError::Refused { answer, .. } = error else { return false };
            matches!(&**answer, AdminAnswer::Refused { reason, .. } if reason != "not_trimmed")
        };
        let worst =
            self.errors.into_iter().min_by_key(|(index, error)| (is_refused(error), *index));
        let Some((index, error)) = worst else { return Ok(self.starts) };
        let text = format!("trimming {name}/{index}, after {} others", self.starts.len());
        Err(match (is_refused(&error), self.starts.len()) {
            (true, 0) => classify(error).context(text),
            (true, _) => anyhow::anyhow!("{text}: {error}"),
            (false, _) => UnknownOutcome(format!("{text}: {error}")).into(),
        })
    }
}

fn print_starts(
    name: &str,
    starts: BTreeMap<u32, u64>,
    dry_run: bool,
    json: bool,
) -> anyhow::Result<Outcome> {
    let verb = if dry_run { "would start" } else { "starts" };
    let start = |(index, log_start)| Start { partition: format!("{name}/{index}"), log_start };
    let line = |Start { partition, log_start }: &Start| {
        format!("{partition} {verb} at offset {log_start}\n")
    };
    show(&Vec::from_iter(starts.into_iter().map(start)), json, |starts| {
        starts.iter().map(line).collect()
    })
}
