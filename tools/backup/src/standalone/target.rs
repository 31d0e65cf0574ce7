//! Restores streams to a standalone engine.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::id::{PartitionIndex, StreamName};
use palisade_engine::transfer::Restoring;
use palisade_engine::{Engine, Partition, PartitionSettings, RetentionLimits, Setting};

use crate::BackupError::Refused;
use crate::error::Context;
use crate::log::{LocalLog, Log};
use crate::manifest::{LogSettings, SavedLog, SavedStream};
use crate::restore::fill::Destination;
use crate::restore::{Mark, SiteClock};
use crate::site::{Existing, Target, check_space};
use crate::{LOGS_AT_ONCE, RestoreOptions, Result, run_all};

impl Target for Engine {
    fn existing<'a>(
        &'a self,
        names: &'a [String],
    ) -> BoxFuture<'a, Result<BTreeMap<String, Existing>>> {
        Box::pin(async move {
            let streams = self.streams();
            let mut existing = BTreeMap::new();
            for name in names {
                let mark = restoring(self, name)?.mark().await.cannot("read", name)?;
                if mark.is_some()
                    || streams.binary_search_by_key(&&**name, StreamName::as_str).is_ok()
                {
                    let mark = mark.as_deref().and_then(Mark::parse);
                    existing.insert(name.clone(), Existing { mark, stream_id: 0 });
                }
            }
            Ok(existing)
        })
    }

    fn fit<'a>(
        &'a self,
        streams: &'a mut Vec<SavedStream>,
        existing: &'a BTreeMap<String, Existing>,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async move {
            if options.replicas.is_some() || options.dead_letter.is_some() {
                return Err(Refused(
                    "only a cluster takes replicas or a dead-letter stream".into(),
                ));
            }
            // An engine on a simulated disk has no directory here.
            if let Ok(disk) = rustix::fs::statvfs(&self.config().data_directory) {
                let new = streams.iter().filter(|it| !existing.contains_key(&it.name));
                let needed_bytes = new.map(SavedStream::bytes).fold(0, u64::saturating_add);
                check_space(needed_bytes, disk.f_bavail.saturating_mul(disk.f_frsize))?;
            }
            let with_groups = streams.iter().filter(|it| !it.groups.is_empty());
            let note = |it: &SavedStream| {
                format!("the groups of {} can be restored only to a cluster", it.name)
            };
            Ok(with_groups.map(note).collect())
        })
    }

    fn clock(&self) -> BoxFuture<'_, Result<SiteClock>> {
        Box::pin(async move { Ok(SiteClock::showing(Engine::clock(self).wall())) })
    }

    fn create<'a>(
        &'a self,
        saved: &'a SavedStream,
        mark: Mark,
        _existing: Option<Existing>,
    ) -> BoxFuture<'a, Result<Vec<Destination>>> {
        let defaults = self.config().settings;
        let wanted = saved.partitions.iter().map(|log| {
            let segment_bytes = log.settings.segment_bytes.unwrap_or(defaults.segment_bytes);
            let retention = RetentionLimits::default();
            let settings = PartitionSettings { segment_bytes, retention, ..defaults };
            (PartitionIndex(log.index), settings)
        });
        let wanted: Vec<_> = wanted.collect();
        Box::pin(async move {
            let restoring = restoring(self, &saved.name)?;
            let partitions = restoring.begin(&mark.to_string(), &wanted).await;
            let mut destinations = Vec::new();
            for partition in partitions.cannot("create", &saved.name)? {
                destinations
                    .push(Destination::Log(Log::Local(LocalLog::open(self, partition).await?)));
            }
            Ok(destinations)
        })
    }

    fn remark<'a>(&'a self, saved: &'a SavedStream, mark: Mark) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let restoring = restoring(self, &saved.name)?;
            restoring.begin(&mark.to_string(), &[]).await.map(drop).cannot("mark", &saved.name)
        })
    }

    fn finish<'a>(
        &'a self,
        saved: &'a SavedStream,
        destinations: Vec<Destination>,
        has_expired_records: bool,
    ) -> BoxFuture<'a, Result<Option<String>>> {
        Box::pin(async move {
            let name = &saved.name;
            let mut changes = Vec::new();
            for (log, destination) in saved.partitions.iter().zip(destinations) {
                let Destination::Log(Log::Local(local)) = destination else {
                    unreachable!("an engine creates only local logs")
                };
                changes.push(configure(local.partition(), log, has_expired_records));
            }
            run_all(changes, LOGS_AT_ONCE).await?;
            restoring(self, name)?.finish().await.cannot("open", name)?;
            let limit_ms = saved.partitions.iter().find_map(|it| it.settings.retention_ms);
            Ok(limit_ms.filter(|_| has_expired_records).map(|limit_ms| {
                format!(
                    "{name} has no limit of age, because its saved limit of {limit_ms} ms would \
                     delete restored records at once"
                )
            }))
        })
    }
}

fn restoring(engine: &Engine, name: &str) -> Result<Restoring> {
    let stream = StreamName::new(name).cannot("create", name)?;
    Some(Restoring::new(engine.clone(), stream))
        .filter(|it| !it.is_marker())
        .ok_or_else(|| Refused(format!("the name {name} is reserved for unfinished restores")))
}

async fn configure(
    partition: Partition,
    saved: &SavedLog,
    has_expired_records: bool,
) -> Result<()> {
    let LogSettings { retention_bytes, retention_ms, compaction, .. } = saved.settings;
    let age_max = retention_ms.filter(|_| !has_expired_records).map(Duration::from_millis);
    let changes = [
        retention_bytes.map(|it| Setting::RetentionBytes(Some(it))),
        age_max.map(|it| Setting::RetentionAge(Some(it))),
        compaction.map(|it| Setting::Compaction(Some(it.resolved()))),
    ];
    for change in changes.into_iter().flatten() {
        partition.set(change).await.cannot("configure", partition.name())?;
    }
    Ok(())
}
