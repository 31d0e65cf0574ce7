//! Describes the partitions of a standalone engine.

mod target;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::error::ReadError;
use palisade_engine::transfer::{self, Held, Restoring};
use palisade_engine::{Engine, Partition, PartitionId};
use palisade_sidecar_metadata::state::CompactionConfig;

use crate::BackupError::{self, Refused};
use crate::Result;
use crate::error::Context;
use crate::log::{LocalLog, Log};
use crate::manifest::{LogSettings, SavedLog, SavedStream};
use crate::site::{Description, Source};

impl Source for Engine {
    fn describe<'a>(&'a self, chosen: &'a [String]) -> BoxFuture<'a, Result<Description>> {
        Box::pin(async move {
            let source = format!("data directory {:032x}", self.storage().0);
            let mut description = Description { source, ..Description::default() };
            let mut streams: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for partition in self.partitions().iter().filter_map(|it| self.partition(&it.id)) {
                streams.entry(partition.name().stream.clone()).or_default().push(partition);
            }
            let mut offline = BTreeMap::new();
            for id in offline_partitions(self) {
                let sibling =
                    streams.iter().find(|it| it.1.iter().any(|it| it.id().stream == id.stream));
                match transfer::offline_stream(self, id).or(sibling.map(|it| it.0.clone())) {
                    Some(stream) => {
                        streams.entry(stream.clone()).or_default();
                        offline.insert(stream, id);
                    }
                    None => {
                        let why = format!("the partition {id} is offline");
                        description.note_unnamed(id.to_string(), why, chosen.is_empty());
                    }
                }
            }
            for (stream, partitions) in streams {
                let lost = offline.get(&stream);
                let name = stream.to_string();
                let restoring = Restoring::new(self.clone(), stream);
                if restoring.is_marker() || !(chosen.is_empty() || chosen.contains(&name)) {
                    continue;
                }
                let described = match lost {
                    Some(id) => Err(Refused(format!("the partition {id} of {name} is offline"))),
                    None if restoring.is_unfinished() => {
                        Err(Refused(format!("the restore of {name} has not ended")))
                    }
                    None => describe_stream(self, &name, partitions).await,
                };
                match described {
                    // The stream was deleted meanwhile.
                    Ok((_, logs)) if logs.is_empty() => {}
                    Ok(stream) => description.streams.push(stream),
                    Err(error) => description.omitted.push((name, error)),
                }
            }
            Ok(description)
        })
    }

    fn hold_commits(&self, length: Duration) -> BoxFuture<'_, Result<Option<Vec<Held>>>> {
        Box::pin(async move {
            transfer::hold_commits(self, length).await.map(Some).cannot("hold", "the commits")
        })
    }

    fn ends_at_one_instant<'a>(
        &'a self,
        logs: Vec<&'a Log>,
    ) -> BoxFuture<'a, Option<Vec<Result<u64>>>> {
        Box::pin(async move {
            let partition = |log: &&Log| match log {
                Log::Local(it) => Some(it.partition()),
                #[cfg(feature = "cluster")]
                Log::Remote(_) => None,
            };
            let partitions: Vec<_> = logs.iter().map(partition).collect::<Option<_>>()?;
            let ends = transfer::ends_at_one_instant(&partitions).await;
            let ends = ends.into_iter().zip(&partitions).map(|(end, partition)| match end {
                // The copy starts again once it has opened the partition, and a new cut follows.
                Err(ReadError::Closed) => Ok(partition.watermarks().committed.0),
                end => Ok(end.cannot("read", partition.name())?.0),
            });
            Some(ends.collect())
        })
    }
}

fn offline_partitions(engine: &Engine) -> Vec<PartitionId> {
    let failed = engine.failed_copies().into_iter().map(|it| it.0);
    failed.filter(|id| engine.partition(id).is_none()).collect()
}

async fn describe_stream(
    engine: &Engine,
    name: &str,
    mut partitions: Vec<Partition>,
) -> Result<(SavedStream, Vec<Log>)> {
    partitions.sort_unstable_by_key(|it| it.name().index);
    let id = partitions.first().map(|it| it.id().stream.to_string());
    let mut saved = SavedStream { name: name.to_owned(), id, ..SavedStream::default() };
    let mut logs = Vec::new();
    for partition in partitions {
        let index = partition.name().index.0;
        let id = partition.id();
        let opening = async {
            let log = LocalLog::open(engine, partition).await?;
            Ok::<_, BackupError>((settings_of(&log.partition()).await?, log))
        };
        let (settings, log) = match opening.await {
            Err(_deleted) if engine.partition(&id).is_none() => continue,
            opened => opened?,
        };
        saved.partitions.push(SavedLog { index, settings, ..SavedLog::default() });
        logs.push(Log::Local(log));
    }
    Ok((saved, logs))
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
