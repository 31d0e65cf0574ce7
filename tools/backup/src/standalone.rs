//! Describes and creates the partitions of a standalone engine.

use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::{Engine, Partition, PartitionSettings, RetentionLimits, Setting};
use palisade_sidecar::types::CompactionConfig;

use crate::error::Context;
use crate::log::Log;
use crate::manifest::{LogSettings, Manifest, SavedLog, SavedStream};
use crate::restore::restore_log;
use crate::site::{Streams, stream_exists};
use crate::{Archive, BackupError, Result, run_all};

impl Streams for Engine {
    fn describe<'a>(&'a self, manifest: &'a mut Manifest) -> BoxFuture<'a, Result<Vec<Log>>> {
        Box::pin(async move {
            let Manifest { source, chosen, streams, notes, .. } = manifest;
            *source = format!("data directory {:032x}", self.storage().0);
            let offline = self
                .missing_copies()
                .into_iter()
                .chain(self.failed_copies().into_iter().map(|it| it.0));
            for id in offline.filter(|id| self.partition(id).is_none()) {
                if chosen.is_empty() {
                    return Err(BackupError::Refused(format!(
                        "the partition {id} is offline; choose the streams to save"
                    )));
                }
                notes.push(format!("the partition {id} was offline, and is not included"));
            }
            let mut all = self.partitions();
            let mut logs = Vec::new();
            all.sort_unstable_by(|one, other| one.name.cmp(&other.name));
            for status in all {
                let name = status.name.stream.to_string();
                if !chosen.is_empty() && !chosen.contains(&name) {
                    continue;
                }
                let Some(partition) = self.partition(&status.id) else { continue };
                let settings = settings_of(&partition).await?;
                let log = SavedLog { index: status.name.index.0, settings, ..SavedLog::default() };
                match streams.last_mut().filter(|it| it.name == name) {
                    Some(stream) => stream.partitions.push(log),
                    None => streams.push(SavedStream {
                        name,
                        partitions: vec![log],
                        ..SavedStream::default()
                    }),
                }
                logs.push(Log::local(partition));
            }
            Ok(logs)
        })
    }

    fn restore<'a>(
        &'a self,
        archive: &'a Archive,
        manifest: &'a Manifest,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async move {
            let mut notes = Vec::new();
            let mut work = Vec::new();
            for SavedStream { name, groups, partitions, .. } in &manifest.streams {
                if !self.stream_partitions(name).is_empty() {
                    return Err(stream_exists(name));
                }
                if !groups.is_empty() {
                    notes.push(format!("the groups of {name} can be restored only to a cluster"));
                }
                work.extend(partitions.iter().map(|it| restore_partition(self, archive, name, it)));
            }
            run_all(work).await.map(|_| notes)
        })
    }
}

async fn settings_of(partition: &Partition) -> Result<LogSettings> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let settings = partition.settings().await.cannot("read", partition.name())?;
    let compaction = partition.compaction().await.cannot("read", partition.name())?.settings;
    Ok(LogSettings {
        segment_bytes: Some(settings.segment_bytes),
        retention_bytes: settings.retention.bytes_max,
        retention_ms: settings.retention.age_max.map(millis),
        compaction: compaction.map(|it| {
            let mut config = CompactionConfig::default();
            config.dirty_percent = Some(it.dirty_percent.into());
            config.lag_min_ms = Some(millis(it.lag_min));
            config.lag_max_ms = it.lag_max.map(|lag| millis(lag).max(1));
            config.tombstone_delay_ms = Some(millis(it.tombstone_delay));
            config
        }),
    })
}

/// Retention and compaction begin only when the log is whole.
async fn restore_partition(
    engine: &Engine,
    archive: &Archive,
    stream: &str,
    saved: &SavedLog,
) -> Result<()> {
    let LogSettings { segment_bytes, retention_bytes, retention_ms, compaction } = saved.settings;
    let name = format!("{stream}/{}", saved.index).parse().cannot("create", stream)?;
    let mut settings =
        PartitionSettings { retention: RetentionLimits::default(), ..engine.config().settings };
    settings.segment_bytes = segment_bytes.unwrap_or(settings.segment_bytes);
    let partition = engine.open_partition_with(&name, settings).await.cannot("create", &name)?;
    restore_log(archive, saved, Log::local(partition.clone())).await?;
    let changes = [
        retention_bytes.map(|it| Setting::RetentionBytes(Some(it))),
        retention_ms.map(|it| Setting::RetentionAge(Some(Duration::from_millis(it)))),
        compaction.map(|it| Setting::Compaction(Some(it.resolved()))),
    ];
    for change in changes.into_iter().flatten() {
        partition.set(change).await.cannot("configure", &name)?;
    }
    Ok(())
}
