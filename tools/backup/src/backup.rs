//! Takes one backup: cuts all logs, copies them, and writes the manifest.
//!
//! The rule (`docs/RECOVERY.md#the-cut`): everything that says that a record is *done* is read
//! before the end of any log. That is a group's position, a queue's state, and a log's start. The
//! result of such a record was appended before it was done, and so lies below an end that is read
//! later. If a copy has to take in a later deletion, all ends are read again.
//!
//! If the logs have transactions, positions and ends are read while no transaction commits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use palisade_object_store::Listing;
use palisade_sidecar_metadata::state::GROUPS_SUFFIX;
use tokio::sync::Semaphore;

use crate::BackupError::{self, Refused};
use crate::copy::{CopyError, Copying, LogCopy};
use crate::error::describe;
use crate::lock::{Holder, Lock};
use crate::log::{Log, Stable};
use crate::manifest::{Manifest, SavedStream};
use crate::object_sizes::ObjectSizes;
use crate::repository::Repository;
use crate::site::{Description, Source};
use crate::{LARGE_COPIES_MAX, LOGS_AT_ONCE, Result, Summary, run_all};

/// The requests for bounds in flight. An unavailable partition holds one for the whole deadline.
const LOOKUPS_AT_ONCE: usize = 256;
/// How often the ends are read. Each pass copies only the records since the pass before.
const PASSES_MAX: usize = 8;
/// The longest that commits wait during each attempt at a cut. They go on as soon as it is taken.
const HOLDS_MS: [u64; 5] = [500, 1_000, 2_000, 4_000, 8_000];
/// From this hold on, a commit that some partition lacks counts as stuck, and is not waited for.
const STUCK_HOLD_MS: u64 = 2_000;

pub(crate) async fn create(
    repository: &Repository,
    source: &dyn Source,
    chosen: Vec<String>,
    sizes: ObjectSizes,
) -> Result<Summary> {
    let began = crate::now();
    let newest = repository.ids().await?.pop();
    let description = source.describe(&chosen).await?;
    if let Some(name) = chosen.iter().find(|name| !description.has(name)) {
        return Err(Refused(format!("there is no stream {name:?} to save")));
    }
    if let Some((_, id)) = &newest
        && let Manifest { source: theirs, .. } = repository.manifest(id).await?
        && theirs != description.source
    {
        let name = Manifest::name_of(id);
        let own = description.source;
        return Err(Refused(format!(
            "{name} is from the {theirs}; choose another place for the {own}"
        )));
    }
    let number = newest.map_or(1, |it| it.0 + 1);
    let id = format!("{number}-{}", began.format("%Y%m%dT%H%M%S%.3fZ"));
    let lock = Lock::new(&*repository.store, Holder::Backup);
    let large_copies = Semaphore::new(LARGE_COPIES_MAX);
    let shared = Copying { repository, lock: &lock, sizes, large_copies };
    let manifest = Manifest { id, chosen, ..Manifest::default() };
    let saved = save(&shared, source, description, manifest).await;
    let lock_note = lock.release().await;
    let manifest = saved?;
    let is_whole_site = manifest.chosen.is_empty();
    let mut summary = Summary::of(manifest);
    summary.notes.extend(lock_note);
    if !summary.omitted.is_empty() {
        return Err(BackupError::Incomplete { saved: Box::new(summary) });
    }
    if is_whole_site && let Err(error) = source.record_backup(began).await {
        summary.notes.push(describe(&error));
    }
    Ok(summary)
}

async fn save(
    shared: &Copying<'_>,
    source: &dyn Source,
    description: Description,
    mut manifest: Manifest,
) -> Result<Manifest> {
    let Description {
        source: name,
        mut notes,
        streams,
        mut omitted,
        is_uncertain,
        has_coordinators,
    } = description;
    shared.lock.hold().await?;
    let listing = shared.repository.list_objects().await?;
    let mut cut = Cut::default();
    cut.add(source, streams, &listing).await?;
    let mut moved = Vec::new();
    for pass in 1..=PASSES_MAX {
        let failures = cut.failures();
        // A result may have gone to a stream or a partition that is newer than the description.
        match source.describe(&manifest.chosen).await {
            Ok(now) => cut.add(source, now.streams, &listing).await?,
            Err(error) => {
                notes.push(format!("the newest streams may be missing: {}", describe(&error)))
            }
        }
        cut.read_ends(source).await?;
        if cut.any_log(LogCopy::has_transactions) {
            cut.read_between_commits(source).await?;
            // The new positions may count a result that has gone to a new stream or partition.
            if pass < PASSES_MAX
                && source.describe(&manifest.chosen).await.is_ok_and(|now| cut.lacks(&now))
            {
                continue;
            }
        }
        moved = cut.copy(shared).await?;
        // A log may have failed because it was replaced, which the next description shows.
        if moved.is_empty() && cut.failures().is_subset(&failures) {
            break;
        }
    }
    notes.extend(cut.give_up_following(&moved));
    if has_coordinators && cut.any_log(|copy| copy.stable == Stable::Unknown) {
        let note = "a node runs release 0.4.0, so the transactions that ran during the backup may \
                    be torn; take another backup after the upgrade";
        notes.push(note.to_owned());
    }
    let (streams, mut failed) = cut.finish();
    omitted.retain(|(name, _)| {
        streams.iter().all(|it| it.name != *name) && failed.iter().all(|it| it.0 != *name)
    });
    if !failed.is_empty() {
        // A stream that was deleted meanwhile is not missing. If that is unknown, it counts.
        let now = source.describe(&manifest.chosen).await;
        failed.retain(|it| !now.as_ref().is_ok_and(|now| !now.has(&it.0)));
        omitted.append(&mut failed);
    }
    if streams.is_empty() {
        if !omitted.is_empty() {
            return Err(omitted.swap_remove(0).1);
        }
        if let Some(name) = manifest.chosen.first() {
            return Err(Refused(format!("there is no stream {name:?} to save")));
        }
    }
    omitted.sort_by(|one, other| one.0.cmp(&other.0));
    notes.extend(
        omitted.iter().map(|(name, why)| format!("{name} is not included: {}", describe(why))),
    );
    manifest.omitted = omitted.into_iter().map(|it| it.0).collect();
    manifest.source = name;
    manifest.is_uncertain = is_uncertain;
    manifest.notes = notes;
    manifest.streams = streams;
    shared.lock.hold().await?;
    shared.repository.check_listed(&manifest.objects()).await?;
    shared.repository.put_manifest(&manifest).await?;
    Ok(manifest)
}

/// The copies of all streams. A stream whose log fails drops out, and the others go on.
#[derive(Default)]
struct Cut(Vec<StreamCopy>);

#[derive(Default)]
struct StreamCopy {
    saved: SavedStream,
    /// The logs that the stream was described with, including those that have failed.
    ids: BTreeSet<(u128, u32)>,
    logs: Vec<LogCopy>,
    failure: OnceLock<BackupError>,
}

impl StreamCopy {
    fn fail(&self, why: &str) {
        self.failure.get_or_init(|| Refused(format!("cannot save {}: {why}", self.saved.name)));
    }
}

impl Cut {
    /// Takes in the logs that the cut lacks, and reads everything that says which of their records
    /// are done.
    async fn add(
        &mut self,
        source: &dyn Source,
        described: Vec<(SavedStream, Vec<Log>)>,
        listing: &Listing,
    ) -> Result<()> {
        let streams = &mut self.0;
        let ids: BTreeSet<_> = described.iter().flat_map(|it| &it.1).map(Log::id).collect();
        let names: BTreeSet<_> = described.iter().map(|it| &it.0.name).collect();
        // A stream that has lost one of its logs starts again.
        streams.retain(|it| it.ids.is_subset(&ids) || !names.contains(&it.saved.name));
        let known: BTreeMap<_, _> =
            streams.iter().map(|it| it.saved.name.clone()).zip(0..).collect();
        let mut logs = Vec::new();
        for (mut saved, its_logs) in described {
            let partitions = std::mem::take(&mut saved.partitions);
            let has_groups = saved.has_groups;
            let at = known.get(&saved.name).copied().unwrap_or_else(|| {
                streams.push(StreamCopy { saved, ..StreamCopy::default() });
                streams.len() - 1
            });
            streams[at].saved.has_groups |= has_groups;
            let new =
                its_logs.into_iter().zip(partitions).filter(|it| streams[at].ids.insert(it.0.id()));
            logs.extend(new.map(|it| (at, it)));
        }
        read_positions(source, &mut streams[known.len()..]).await?;
        let starts = logs.into_iter().map(|(at, (log, saved))| {
            let is_queue = streams[at].saved.queue.is_some();
            let begin =
                async move { Ok((at, LogCopy::begin(log, saved, is_queue, listing).await?)) };
            unless_failed(&streams[at].failure, begin)
        });
        for (at, copy) in run_all(starts.collect(), LOOKUPS_AT_ONCE).await?.into_iter().flatten() {
            streams[at].logs.push(copy);
        }
        Ok(())
    }

    /// Returns whether the site has logs or groups that the cut has not taken in.
    fn lacks(&self, description: &Description) -> bool {
        let known = BTreeMap::from_iter(self.0.iter().map(|stream| (&stream.saved.name, stream)));
        description.streams.iter().any(|(saved, logs)| {
            known.get(&saved.name).is_none_or(|known| {
                (saved.has_groups && !known.saved.has_groups)
                    || logs.iter().any(|log| !known.ids.contains(&log.id()))
            })
        })
    }

    /// Reads all positions and ends again, while the coordinators decide no commit. The streams that
    /// may have a part of a transaction all the same drop out.
    async fn read_between_commits(&mut self, source: &dyn Source) -> Result<()> {
        let mut problem = "transactions kept committing while its cut was taken".to_owned();
        for length_ms in HOLDS_MS {
            let before = match source.hold_commits(Duration::from_millis(length_ms)).await {
                Ok(Some(held)) => held,
                Ok(None) => {
                    // The copies then wait for the open transactions, so that no result is skipped.
                    self.logs().for_each(|(copy, _)| copy.stable = Stable::Unknown);
                    return Ok(());
                }
                Err(error) => {
                    problem = describe(&error);
                    break;
                }
            };
            read_positions(source, &mut self.0).await?;
            self.read_ends(source).await?;
            let after = match source.hold_commits(Duration::ZERO).await {
                Ok(held) => held.unwrap_or_default(),
                Err(error) => {
                    problem = describe(&error);
                    continue;
                }
            };
            if !before.iter().map(|held| held.mark).eq(after.iter().map(|held| held.mark)) {
                continue;
            }
            if before.is_empty() {
                let why = "it has an open transaction, and no coordinator runs that knows its end";
                self.streams_with(LogCopy::has_open_transaction).for_each(|torn| torn.fail(why));
                return Ok(());
            }
            let unfinished = before.iter().flat_map(|held| &held.unfinished);
            let names = unfinished.map(|name| name.strip_suffix(GROUPS_SUFFIX).unwrap_or(name));
            let names = BTreeSet::from_iter(names);
            let torn =
                self.streams_with(|_| true).filter(|stream| names.contains(&*stream.saved.name));
            let torn = Vec::from_iter(torn);
            if torn.is_empty() || length_ms >= STUCK_HOLD_MS {
                let why = "a commit has not reached all of its partitions; see `transaction list`";
                torn.into_iter().for_each(|stream| stream.fail(why));
                return Ok(());
            }
        }
        self.streams_with(LogCopy::has_transactions).for_each(|stream| stream.fail(&problem));
        Ok(())
    }

    /// Compacted logs come first, because programs such as Kafka Connect keep positions in them.
    async fn read_ends(&mut self, source: &dyn Source) -> Result<()> {
        for is_compacted in [true, false] {
            let logs = self.logs().filter(|(copy, _)| copy.is_compacted() == is_compacted);
            let cuts =
                logs.map(|(copy, failure)| unless_failed(failure, async { Ok(copy.cut().await?) }));
            run_all(cuts.collect(), LOOKUPS_AT_ONCE).await?;
        }
        let copies: Vec<_> = self.logs().collect();
        let ends = source.ends_at_one_instant(copies.iter().map(|it| &it.0.log).collect()).await;
        for ((copy, failure), end) in copies.into_iter().zip(ends.into_iter().flatten()) {
            match end {
                Ok(end) => copy.set_end(end),
                Err(error) => _ = failure.get_or_init(|| error),
            }
        }
        // This follows the ends, so that it notices a log's first transaction below them.
        let lookups = self.logs().map(|(copy, failure)| {
            unless_failed(failure, async {
                copy.stable = copy.log.stable().await?;
                Ok(())
            })
        });
        run_all(lookups.collect(), LOOKUPS_AT_ONCE).await.map(drop)
    }

    /// Returns the streams whose copies have taken in deletions from after the cut.
    async fn copy(&mut self, shared: &Copying<'_>) -> Result<Vec<String>> {
        shared.repository.counters.set_left(self.logs().map(|it| it.0.records_left()));
        let copies = self.logs().map(|(copy, failure)| unless_failed(failure, copy.run(shared)));
        run_all(copies.collect(), LOGS_AT_ONCE).await?;
        let mut moved = Vec::new();
        for stream in self.0.iter_mut().filter(|it| it.failure.get().is_none()) {
            if stream.logs.iter_mut().map(LogCopy::take_moved).filter(|it| *it).count() > 0 {
                moved.push(stream.saved.name.clone());
            }
        }
        Ok(moved)
    }

    /// Handles the streams whose copies still reach past the cut, and returns the notes about them.
    /// Those with transactions drop out, because the other streams lack the rest of their last ones.
    fn give_up_following(&self, moved: &[String]) -> Vec<String> {
        let is_moved = |stream: &&StreamCopy| moved.contains(&stream.saved.name);
        let why = "it deleted records faster than they were copied, so its last transactions would \
                   be torn; raise its retention or its compaction lag above the time of a backup";
        self.streams_with(LogCopy::has_transactions)
            .filter(is_moved)
            .for_each(|torn| torn.fail(why));
        let note = |stream: &StreamCopy| {
            format!(
                "{} kept deleting records during the backup; what its consumers made of the last \
                 of them may be missing",
                stream.saved.name
            )
        };
        self.streams_with(|_| true).filter(is_moved).map(note).collect()
    }

    fn finish(self) -> (Vec<SavedStream>, Vec<(String, BackupError)>) {
        let mut streams = Vec::new();
        let mut failed = Vec::new();
        for StreamCopy { saved, logs, failure, .. } in self.0 {
            match failure.into_inner() {
                Some(error) => failed.push((saved.name, error)),
                None => {
                    let mut partitions = Vec::from_iter(logs.into_iter().map(LogCopy::into_saved));
                    partitions.sort_by_key(|it| it.index);
                    streams.push(SavedStream { partitions, ..saved });
                }
            }
        }
        streams.sort_by(|one, other| one.name.cmp(&other.name));
        (streams, failed)
    }

    /// Returns the logs of the streams that have failed.
    fn failures(&self) -> BTreeSet<(u128, u32)> {
        self.0
            .iter()
            .filter(|it| it.failure.get().is_some())
            .flat_map(|it| &it.ids)
            .copied()
            .collect()
    }

    /// Returns the streams that have not failed, and that have such a log.
    fn streams_with(&self, is_such: fn(&LogCopy) -> bool) -> impl Iterator<Item = &StreamCopy> {
        let healthy = self.0.iter().filter(|stream| stream.failure.get().is_none());
        healthy.filter(move |stream| stream.logs.iter().any(is_such))
    }

    fn any_log(&self, is_such: fn(&LogCopy) -> bool) -> bool {
        self.streams_with(is_such).next().is_some()
    }

    /// Returns the logs of the streams that have not failed.
    fn logs(&mut self) -> impl Iterator<Item = (&mut LogCopy, &OnceLock<BackupError>)> {
        let healthy = self.0.iter_mut().filter(|it| it.failure.get().is_none());
        healthy.flat_map(|StreamCopy { logs, failure, .. }| {
            let failure = &*failure;
            logs.iter_mut().map(move |copy| (copy, failure))
        })
    }
}

async fn read_positions(source: &dyn Source, streams: &mut [StreamCopy]) -> Result<()> {
    let lookups = streams.iter_mut().map(|StreamCopy { saved, failure, .. }| {
        let failure = &*failure;
        unless_failed(failure, async move { Ok(source.read_positions(saved).await?) })
    });
    run_all(lookups.collect(), LOOKUPS_AT_ONCE).await.map(drop)
}

/// Runs a step of a stream that has not failed yet. Only the archive's errors end the backup.
fn unless_failed<'a, T>(
    failure: &'a OnceLock<BackupError>,
    step: impl Future<Output = Result<T, CopyError>> + Send + 'a,
) -> BoxFuture<'a, Result<Option<T>>> {
    async move {
        if failure.get().is_some() {
            return Ok(None);
        }
        match step.await {
            Ok(value) => Ok(Some(value)),
            Err(CopyError::Archive(error)) => Err(error),
            Err(CopyError::Log(error)) => {
                failure.get_or_init(|| error);
                Ok(None)
            }
        }
    }
    .boxed()
}
