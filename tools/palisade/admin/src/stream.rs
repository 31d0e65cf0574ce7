//! `palisade stream`: creates, shows, changes and deletes streams.

use std::io::{Write as _, stdout};
use std::num::NonZeroU8;

use anyhow::Context;
use comfy_table::Table;
use comfy_table::presets::UTF8_FULL_CONDENSED;
use humantime::format_duration;
use palisade_cli::{
    AdminArgs, ChangeArgs, CompactionArgs, StreamCommand, StreamCreateArgs, StreamGrowArgs,
    StreamSetArgs, StreamShowArgs,
};
use palisade_process::outcome::{Outcome, UsageError};
use palisade_process::quantities::counted;
use palisade_sidecar::admin::{
    AdminChange, ConfigureRequest, CreateQueueRequest, CreateStreamRequest, LogCompaction,
    LogEntry, PartitionEntry, SafeguardRequest, StreamHealth,
};
use palisade_sidecar::types::{CompactionConfig, OperationId, QueueConfig, StreamKind};
use serde::de::IntoDeserializer;
use serde::de::value::{Error as ValueError, StrDeserializer};
use serde::{Deserialize, Serialize};

use super::{api_name, classify, not_found, print_answer, show, submit_and_print};
use crate::logs::Logs;
use crate::losses::{Before, warn_and_confirm};
use crate::partition::describe_replicas;
use crate::{status_page, tolerance_page};

/// `stream show` must also work with a hung owner.
const OWNER_WAIT: std::time::Duration = std::time::Duration::from_secs(2);

pub(crate) async fn run(command: &StreamCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        StreamCommand::Create(args) => create(args, json).await,
        StreamCommand::List(args) => list(args, json).await,
        StreamCommand::Show(args) => show_one(args, json).await,
        StreamCommand::Set(args) => set(args, json).await,
        StreamCommand::Grow(args) => grow(args, json).await,
        StreamCommand::Trim(args) => crate::logs::trim(args, json).await,
        StreamCommand::Delete(args) => crate::deletion::run(args, json).await,
        StreamCommand::Adopt(args) => crate::rescue::adopt(args, json).await,
    }
}

async fn create(args: &StreamCreateArgs, json: bool) -> anyhow::Result<Outcome> {
    let mut request = CreateStreamRequest {
        name: args.name.clone(),
        kind: word("kind", &args.kind)?,
        partitions: args.partitions,
        replicas: args.replicas.map_or(0, NonZeroU8::get),
        ack_quorum: args.ack_quorum,
        policy: args.policy.as_deref().map(|policy| word("policy", policy)).transpose()?,
        segment_bytes: args.segment_bytes.unwrap_or(0),
        retention_bytes: args.retention_bytes,
        retention_ms: args.retention_ms,
        ..CreateStreamRequest::default()
    };
    let has_queue_flags = args.visibility.or(args.retry_backoff).is_some()
        || args.max_deliveries.is_some()
        || args.dead_letter.is_some();
    match request.kind {
        StreamKind::Queue if args.min_replicas.is_some() => {
            let text = "create the queue first, and then run `palisade stream set --min-replicas`";
            Err(UsageError(text.to_owned()).into())
        }
        StreamKind::Queue if args.compact => {
            Err(UsageError("a queue cannot be compacted".to_owned()).into())
        }
        StreamKind::Queue => create_queue(request, args, json).await,
        StreamKind::Log if has_queue_flags => {
            let text = "--visibility, --max-deliveries, --retry-backoff and --dead-letter need \
                        --kind queue";
            Err(UsageError(text.to_owned()).into())
        }
        StreamKind::Log => {
            let labels = crate::old_voters::fill_in(&mut request, &args.change.admin).await?;
            let mut request = ConfigureRequest::new(AdminChange::CreateStream(request));
            request.labels.extend(labels);
            request.min_replicas = args.min_replicas;
            request.compaction = args.compact.then(|| compaction_of(&args.compaction));
            configure(request, &args.change, json).await
        }
    }
}

async fn create_queue(
    mut stream: CreateStreamRequest,
    args: &StreamCreateArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    let millis = |time: std::time::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let mut config = QueueConfig::default();
    config.visibility_ms = args.visibility.map_or(config.visibility_ms, millis);
    config.max_deliveries = args.max_deliveries.unwrap_or(config.max_deliveries);
    config.retry_backoff_ms = args.retry_backoff.map_or(config.retry_backoff_ms, millis);
    config.dead_letter.clone_from(&args.dead_letter);
    let change = &args.change;
    let admin = &args.change.admin;
    let operation_id = change.operation_id.map(OperationId);
    let labels = crate::old_voters::fill_in(&mut stream, admin).await?;
    let stream = CreateStreamRequest { dry_run: change.dry_run, operation_id, ..stream };
    let request = CreateQueueRequest::new(stream, config);
    let answer = if labels.is_empty() {
        admin.client()?.create_queue(&request, admin.deadline).await
    } else {
        let mut labelled = SafeguardRequest::create_queue(&request, labels);
        labelled.dry_run = change.dry_run;
        labelled.operation_id = operation_id;
        admin.client()?.safeguard(&labelled, admin.deadline).await
    };
    print_answer(&answer.map_err(classify)?, json)
}

async fn list(args: &AdminArgs, json: bool) -> anyhow::Result<Outcome> {
    let streams = args.client()?.streams(args.deadline).await.map_err(classify)?;
    show(&streams, json, |streams| {
        let mut table = Table::new();
        table.load_preset(UTF8_FULL_CONDENSED);
        table.set_header([
            "stream",
            "partitions",
            "replicas",
            "ack quorum",
            "policy",
            "version",
            "kind",
        ]);
        for stream in streams {
            table.add_row([
                stream.name.clone(),
                stream.partitions.to_string(),
                stream.replicas.to_string(),
                stream.ack_quorum.to_string(),
                api_name(&stream.policy),
                stream.version.to_string(),
                api_name(&stream.kind),
            ]);
        }
        format!("{table}\n")
    })
}

/// A stream with its partitions.
#[derive(Debug, Serialize)]
struct StreamDetails {
    #[serde(flatten)]
    stream: StreamHealth,
    owners: Vec<PartitionEntry>,
    /// The logs whose owners have answered.
    logs: Vec<LogEntry>,
}

async fn show_one(args: &StreamShowArgs, json: bool) -> anyhow::Result<Outcome> {
    let client = args.admin.client()?;
    let deadline = args.admin.deadline / 2;
    let stream = client.stream_health(&args.name, deadline).await.map_err(classify)?;
    let stream = stream.ok_or_else(|| not_found("stream", &args.name))?;
    let owners = client.partitions(Some(&args.name), deadline).await.map_err(classify)?;
    let Logs { found, errors } = Logs::ask(&owners, &args.admin, deadline.min(OWNER_WAIT)).await?;
    errors.iter().for_each(|error| eprintln!("palisade: {error}"));
    let logs = found.into_values().map(|(log, _)| log).collect();
    show(&StreamDetails { stream, owners, logs }, json, text_of)
}

fn text_of(details: &StreamDetails) -> String {
    let StreamHealth { entry: stream, min_replicas, survives, compaction, .. } = &details.stream;
    let fewer =
        min_replicas.map_or_else(String::new, |min| format!(", or by {min} after failures"));
    let survives = survives.as_ref().map_or_else(|| "unknown".to_owned(), tolerance_page::describe);
    let bytes = |bytes, none: &str| match bytes {
        0 => none.to_owned(),
        bytes => format!("{bytes} bytes"),
    };
    let age = match stream.retention_ms {
        0 => "any age".to_owned(),
        ms => format!("{ms} ms"),
    };
    let size = status_page::bytes(details.logs.iter().map(|log| log.bytes).sum());
    let size = match stream.partitions.saturating_sub(details.logs.len()) {
        0 => format!("{size} for each copy"),
        unknown => format!("{size} for each copy, without {}", counted(unknown, "partition")),
    };
    let lines = [
        format!("stream {} ({}), version {}", stream.name, api_name(&stream.kind), stream.version),
        format!("  uuid        {}", stream.uuid),
        format!("  partitions  {}", stream.partitions),
        format!("  size        {size}"),
        format!("  replicas    {}, acknowledged by {}{fewer}", stream.replicas, stream.ack_quorum),
        format!("  survives    {survives}"),
        format!("  policy      {}", api_name(&stream.policy)),
        format!("  segments    {}", bytes(stream.segment_bytes, "of the default size")),
        format!("  keeps       {}, {age}", bytes(stream.retention_bytes, "any size")),
        format!(
            "  compacted   {}",
            compaction.map_or_else(|| "no".to_owned(), describe_compaction)
        ),
    ];
    let mut table = Table::new();
    table.load_preset(UTF8_FULL_CONDENSED);
    let head = ["partition", "owner", "epoch", "replicas", "start", "end", "size"];
    table.set_header(head.into_iter().chain(compaction.map(|_| "compacted")));
    for partition in &details.owners {
        let owner = match (&partition.owner, partition.owner_gone) {
            (Some(owner), true) => format!("{owner} (gone)"),
            (Some(owner), false) => owner.clone(),
            (None, _) => "none".to_owned(),
        };
        let mut row = vec![
            partition.name.clone(),
            owner,
            partition.epoch.clone(),
            describe_replicas(partition),
        ];
        if let Ok(at) = details.logs.binary_search_by_key(&partition.index, |log| log.index) {
            let log = &details.logs[at];
            row.extend([
                log.log_start.to_string(),
                log.committed.to_string(),
                status_page::bytes(log.bytes),
            ]);
            row.extend(log.compaction.as_ref().map(describe_progress));
        }
        table.add_row(row);
    }
    let more = match stream.partitions.saturating_sub(details.owners.len()) {
        0 => String::new(),
        more => format!("and {more} more: `palisade partition show {}/NUMBER`\n", stream.name),
    };
    format!("{}\n{table}\n{more}", lines.join("\n"))
}

async fn set(args: &StreamSetArgs, json: bool) -> anyhow::Result<Outcome> {
    let change = AdminChange::AlterStream {
        name: args.name.clone(),
        expected_version: args.expected_version,
        policy: args.policy.as_deref().map(|policy| word("policy", policy)).transpose()?,
        segment_bytes: args.segment_bytes,
        retention_bytes: args.retention_bytes,
        retention_ms: args.retention_ms,
    };
    if args.compact || args.retention_bytes.or(args.retention_ms).is_some() {
        let loss = Before::look_up(&args.name, &args.change).await?.loss_of_settings(args);
        warn_and_confirm(loss, &args.change, &args.confirm, json)?;
    }
    let mut request = ConfigureRequest::new(change);
    (request.replicas, request.ack_quorum, request.min_replicas) =
        (args.replicas, args.ack_quorum, args.min_replicas);
    request.compaction = args.compact.then(|| compaction_of(&args.compaction));
    configure(request, &args.change, json).await
}

fn compaction_of(args: &CompactionArgs) -> CompactionConfig {
    let mut config = CompactionConfig::default();
    (config.dirty_percent, config.tombstone_delay_ms) =
        (args.compact_dirty_percent, args.tombstone_delay);
    (config.lag_min_ms, config.lag_max_ms) = (args.compact_lag_min, args.compact_lag_max);
    config
}

fn describe_compaction(config: CompactionConfig) -> String {
    let settings = config.resolved();
    let late = settings.lag_max.map(|lag| format!(" or after {}", format_duration(lag)));
    format!(
        "at {} % new data{}; records stay for at least {}, and tombstones for {}",
        settings.dirty_percent,
        late.unwrap_or_default(),
        format_duration(settings.lag_min),
        format_duration(settings.tombstone_delay)
    )
}

fn describe_progress(compaction: &LogCompaction) -> String {
    let mut text = format!("below {}", compaction.cleaned);
    if compaction.replicas_behind > 0 {
        text +=
            &format!("; tombstones wait for {}", counted(compaction.replicas_behind, "replica"));
    }
    if let Some(error) = &compaction.error {
        text += &format!("; stopped: {error}");
    }
    text
}

async fn configure(
    mut request: ConfigureRequest,
    args: &ChangeArgs,
    json: bool,
) -> anyhow::Result<Outcome> {
    // Voters of earlier releases have only the plain route.
    if request.replicas.or(request.ack_quorum).or(request.min_replicas).is_none()
        && request.compaction.is_none()
        && request.labels.is_empty()
    {
        return submit_and_print(request.change, args, json).await;
    }
    (request.dry_run, request.operation_id) = (args.dry_run, args.operation_id.map(OperationId));
    let answer = args.admin.client()?.configure(&request, args.admin.deadline).await;
    print_answer(&answer.map_err(classify)?, json)
}

async fn grow(args: &StreamGrowArgs, json: bool) -> anyhow::Result<Outcome> {
    let before = Before::look_up(&args.name, &args.change).await?;
    warn_and_confirm(before.loss_of_growth(&args.name), &args.change, &args.confirm, false)?;
    let before = before.stream().map(|stream| stream.entry.partitions);
    let change = AdminChange::GrowStream {
        name: args.name.clone(),
        partitions: args.partitions,
        expected_version: args.expected_version,
    };
    let outcome = submit_and_print(change, &args.change, json).await?;
    if outcome == Outcome::Done && before != Some(args.partitions as usize) {
        let before = before.map_or_else(|| "FORMER_COUNT".to_owned(), |count| count.to_string());
        if !json {
            let has = if args.change.dry_run { "would have" } else { "now has" };
            writeln!(stdout(), "  {} {has} {}", args.name, counted(args.partitions, "partition"))?;
        }
        eprintln!(
            "warning: most keys now hash to a different partition. A key's new records are not \
             ordered after its old ones, and input that is resent with the same --producer is \
             refused. `palisade produce --partitions {before}` keeps the previous mapping."
        );
    }
    Ok(outcome)
}

/// Parses the value of a flag by the name that the admin API uses for it.
fn word<'de, T: Deserialize<'de>>(flag: &str, text: &'de str) -> anyhow::Result<T> {
    let deserializer: StrDeserializer<'de, ValueError> = text.into_deserializer();
    let word = T::deserialize(deserializer);
    word.map_err(|error| UsageError(format!("--{flag} {text}: {error}"))).context("palisade stream")
}
