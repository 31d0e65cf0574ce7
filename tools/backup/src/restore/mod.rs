//! Plans and checks a restore, and then creates, fills and opens its streams.
//!
//! No stream is opened before all are whole. The mark of the last stream then says so, and that
//! stream is opened last. A later attempt thus knows whether it may have opened the others.

mod clock;
pub(crate) mod fill;
#[cfg(feature = "cluster")]
mod jobs;
mod mark;
mod sources;
mod waves;

use std::collections::BTreeMap;

use futures_util::future::{BoxFuture, join_all};
use palisade_engine::id::StreamName;
use palisade_sidecar_metadata::state::{GROUPS_SUFFIX, KAFKA_GROUPS_STREAM};
use tokio::sync::Semaphore;

pub(crate) use self::clock::SiteClock;
pub(crate) use self::mark::Mark;
use self::sources::Sources;
use crate::BackupError::Refused;
use crate::error::describe;
use crate::lock::{Holder, Lock};
use crate::manifest::{Manifest, SavedStream};
use crate::repository::Repository;
use crate::site::{Existing, Target, stream_exists};
use crate::{LARGE_COPIES_MAX, LOGS_AT_ONCE, Result, Summary, run_all};

/// What to restore. Start from the default, which is the newest backup that has every stream.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// A backup's id or number. The default is the newest backup that has all the streams.
    pub backup: Option<String>,
    /// Take each stream from the newest backup that has it. Streams from different backups are not
    /// one cut, so consumers may skip records, and transactions may be torn.
    pub mix_backups: bool,
    /// Only these streams.
    pub streams: Vec<String>,
    /// Another name for the only stream.
    pub rename: Option<String>,
    /// The replicas of every stream in a cluster. The default is the saved number, or as many as
    /// the cluster can place.
    pub replicas: Option<u8>,
    /// The dead-letter stream of every queue in a cluster, instead of the saved one.
    pub dead_letter: Option<String>,
}

impl RestoreOptions {
    fn name_of<'a>(&'a self, saved_name: &'a str) -> &'a str {
        self.rename.as_deref().unwrap_or(saved_name)
    }
}

/// A restore that has been checked, and has changed nothing yet.
#[derive(Debug)]
#[must_use = "only `run` restores the streams"]
pub struct RestorePlan<'a> {
    repository: &'a Repository,
    target: &'a dyn Target,
    /// In the order of their creation.
    streams: Vec<PlannedStream>,
    summary: Summary,
}

#[derive(Debug)]
struct PlannedStream {
    saved: SavedStream,
    mark: Mark,
    /// What an interrupted restore has left.
    existing: Option<Existing>,
    /// The streams with the same number are created together, and opened together.
    wave: usize,
}

impl<'a> RestorePlan<'a> {
    pub(crate) async fn new(
        repository: &'a Repository,
        target: &'a dyn Target,
        options: &RestoreOptions,
    ) -> Result<RestorePlan<'a>> {
        let mut sources = Sources::find(repository, options).await?;
        if let Some(name) = &options.rename {
            check_new_name(name, sources.streams.len())?;
        }
        let names_in = |sources: &Sources| {
            Vec::from_iter(sources.streams.keys().map(|name| options.name_of(name).to_owned()))
        };
        let mut existing = target.existing(&names_in(&sources)).await?;
        sources.settle(repository, &existing, options).await?;
        let names = names_in(&sources);
        let Sources { id, streams, notes, saved_notes } = sources;
        let notes = [saved_notes, notes].concat();
        let (mut streams, ids): (Vec<_>, Vec<_>) = streams.into_values().unzip();
        streams.iter_mut().zip(&names).for_each(|(stream, name)| stream.name.clone_from(name));
        let mut marks: BTreeMap<_, _> = names.iter().cloned().zip(Mark::of_all(&streams)).collect();
        let manifest = Manifest { id, notes, streams, ..Manifest::default() };
        repository.check_listed(&manifest.objects()).await?;
        let mut streams = manifest.streams.clone();
        let mut summary = Summary::of(manifest);
        summary.sources = names.iter().cloned().zip(ids).collect();
        summary.notes.extend(target.fit(&mut streams, &existing, options).await?);
        let last_mark =
            streams.last().and_then(|last| marks.get_mut(&last.name).zip(existing.get(&last.name)));
        let mut may_be_open = false;
        if let Some((mark, _)) = last_mark.filter(|it| it.1.mark == Some(it.0.whole())) {
            *mark = mark.whole();
            may_be_open = true;
        }
        let mut planned = Vec::new();
        // An earlier attempt has opened no wave after one that has a closed stream.
        let mut closed_wave = None;
        let waves = waves::of_all(&streams);
        for (saved, wave) in streams.into_iter().zip(waves) {
            let mark = marks[&saved.name];
            let existing = existing.remove(&saved.name);
            match existing.map(|it| it.mark) {
                None => {}
                Some(Some(earlier)) if mark.continues(earlier, saved.queue.is_some()) => {
                    closed_wave.get_or_insert(wave);
                }
                Some(Some(_)) => {
                    return Err(Refused(format!(
                        "{} is being restored from a backup that is gone or was not chosen, or by an \
                         earlier release; delete the stream to start again",
                        saved.name
                    )));
                }
                Some(None) if may_be_open && closed_wave.is_none_or(|closed| closed == wave) => {
                    summary.notes.push(format!("an earlier attempt has finished {}", saved.name));
                    continue;
                }
                Some(None) => return Err(stream_exists(&saved.name)),
            }
            planned.push(PlannedStream { saved, mark, existing, wave });
        }
        Ok(RestorePlan { repository, target, streams: planned, summary })
    }

    /// Returns the streams, the backup of each, and how they will differ from the originals.
    #[must_use]
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Creates the streams. Clients cannot use them until all are whole.
    ///
    /// # Errors
    ///
    /// The streams stay closed. A new plan with the same options continues them.
    pub fn run(self) -> BoxFuture<'a, Result<Summary>> {
        Box::pin(async move {
            let lock = Lock::new(&*self.repository.store, Holder::Backup);
            // A restore needs only the right to read, so it goes on if it cannot write its lock.
            let mut failure = lock.hold().await.err();
            let is_locked = failure.is_none();
            let renewing = async {
                if is_locked {
                    failure = Some(lock.keep_renewed().await);
                }
                std::future::pending().await
            };
            let restored = tokio::select! {
                restored = self.restore() => restored,
                never = renewing => never,
            };
            let note = if is_locked { lock.release().await } else { None };
            let mut summary = restored?;
            let unprotected =
                |error| format!("the restore ran without a lock: {}", describe(&error));
            summary.notes.extend(failure.map(unprotected).into_iter().chain(note));
            Ok(summary)
        })
    }

    async fn restore(self) -> Result<Summary> {
        let RestorePlan { repository, target, streams, mut summary } = self;
        let logs = streams.iter().flat_map(|it| &it.saved.partitions);
        repository.counters.reset();
        repository.counters.set_left(logs.flat_map(|it| &it.objects).map(|it| it.records()));
        let clock = target.clock().await?;
        let waves: Vec<_> = streams.chunk_by(|one, next| one.wave == next.wave).collect();
        let mut destinations = Vec::new();
        for wave in &waves {
            let mut creations = Vec::new();
            for PlannedStream { saved, mark, existing, .. } in *wave {
                creations.push(target.create(saved, *mark, *existing));
            }
            destinations.extend(run_wave(creations).await?);
        }
        let placed = streams.iter().map(|stream| &stream.saved).zip(&destinations);
        target.check_placement(placed.map(|(saved, logs)| (saved, &logs[..])).collect()).await?;
        let large_copies = &Semaphore::new(LARGE_COPIES_MAX);
        let mut fills = Vec::new();
        for (stream, destinations) in streams.iter().zip(&destinations) {
            for (saved, destination) in stream.saved.partitions.iter().zip(destinations) {
                // The large future of a fill is allocated only when its turn has come.
                fills.push(async move {
                    destination.fill(repository, saved, large_copies, clock).await
                });
            }
        }
        let mut have_expired = run_all(fills, LOGS_AT_ONCE).await?.into_iter();
        if let [_, .., last] = &streams[..] {
            target.remark(&last.saved, last.mark.whole()).await?;
        }
        let mut destinations = destinations.into_iter();
        for wave in waves {
            let mut openings = Vec::new();
            for (PlannedStream { saved, .. }, logs) in wave.iter().zip(&mut destinations) {
                let expired = have_expired.by_ref().take(logs.len()).filter(|has| *has).count();
                openings.push(target.finish(saved, logs, expired > 0));
            }
            summary.notes.extend(run_wave(openings).await?.into_iter().flatten());
        }
        Ok(summary)
    }
}

/// Lets every change of a wave end, even if one fails, so that none is left half done.
async fn run_wave<T>(changes: Vec<BoxFuture<'_, Result<T>>>) -> Result<Vec<T>> {
    join_all(changes).await.into_iter().collect()
}

fn check_new_name(name: &str, streams: usize) -> Result<()> {
    if streams != 1 {
        return Err(Refused("choose one stream to restore under another name".to_owned()));
    }
    StreamName::new(name).map_err(|error| Refused(format!("cannot use {name:?}: {error}")))?;
    if name.ends_with(GROUPS_SUFFIX) || name == KAFKA_GROUPS_STREAM {
        return Err(Refused(format!("the name {name} is reserved for consumer groups")));
    }
    Ok(())
}
