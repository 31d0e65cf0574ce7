//! Deletes old backups, and the objects that no other backup needs.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;

use palisade_object_store::Listing;
use serde::Serialize;

use crate::lock::{Holder, Lock, Renewal};
use crate::manifest::{self, Manifest, SavedStream};
use crate::object::Object;
use crate::repository::{Repository, ids_in};
use crate::{BackupError, LOGS_AT_ONCE, Result, run_all};

/// What [`Archive::prune`](crate::Archive::prune) has deleted.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Pruned {
    /// The ids of the backups.
    pub backups: Vec<String>,
    /// The size of the objects.
    pub bytes: u64,
    /// What was kept although it is old, and why.
    pub notes: Vec<String>,
}

/// What to prune.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PruneOptions {
    /// How many complete backups of each choice of streams to keep.
    pub keep: NonZeroUsize,
    /// The streams whose last copies may be deleted with their backups.
    pub forget: Vec<String>,
    /// Only report what would be deleted.
    pub dry_run: bool,
}

impl PruneOptions {
    /// Keeps so many backups, and the last copy of every stream.
    #[must_use]
    pub fn new(keep: NonZeroUsize) -> PruneOptions {
        PruneOptions { keep, forget: Vec::new(), dry_run: false }
    }
}

impl From<NonZeroUsize> for PruneOptions {
    fn from(keep: NonZeroUsize) -> PruneOptions {
        PruneOptions::new(keep)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Kept,
    /// The backup is too old, but stays with these streams.
    Reduced(BTreeSet<String>),
    Deleted,
}

struct KeptCopy {
    id: Option<String>,
    partitions: usize,
    is_uncertain: bool,
}

#[derive(Default)]
struct Count {
    all: usize,
    complete: usize,
}

/// Decides on the backups, newest first. No I/O.
struct Policy<'a> {
    options: &'a PruneOptions,
    /// The backups so far of each source and choice of streams. Uncertain ones count apart.
    counts: BTreeMap<(String, Vec<String>, bool), Count>,
    /// The kept copies of each stream name.
    copies: BTreeMap<String, Vec<KeptCopy>>,
    /// The streams that a kept backup has had to leave out.
    omitted: BTreeSet<String>,
}

impl<'a> Policy<'a> {
    fn new(options: &'a PruneOptions) -> Policy<'a> {
        Policy {
            options,
            counts: BTreeMap::new(),
            copies: BTreeMap::new(),
            omitted: BTreeSet::new(),
        }
    }

    fn decide(&mut self, manifest: &Manifest) -> Fate {
        let keep = self.options.keep.get();
        let count = self
            .counts
            .entry((manifest.source.clone(), manifest.chosen.clone(), manifest.is_uncertain))
            .or_default();
        // Only a complete backup is one cut through all streams, so no other takes its place.
        let newer = if manifest.is_complete() { count.complete } else { count.all };
        let is_kept = newer < keep && !manifest.is_remnant;
        count.all += usize::from(!manifest.is_remnant);
        count.complete += usize::from(manifest.is_complete());
        let kept = manifest.streams.iter().filter(|it| is_kept || self.is_needed(it, manifest));
        let kept: Vec<_> = kept.collect();
        for stream in &kept {
            self.copies.entry(stream.name.clone()).or_default().push(KeptCopy {
                id: stream.id.clone(),
                partitions: stream.partitions.len(),
                is_uncertain: manifest.is_uncertain,
            });
        }
        let kept: BTreeSet<_> = kept.into_iter().map(|it| it.name.clone()).collect();
        if is_kept {
            self.omitted.extend(manifest.omitted().map(str::to_owned));
            return Fate::Kept;
        }
        if kept.is_empty() { Fate::Deleted } else { Fate::Reduced(kept) }
    }

    /// Returns whether too few newer copies replace this one. A new stream of the same name does
    /// not, and neither does one whose metadata has lost partitions.
    fn is_needed(&self, stream: &SavedStream, manifest: &Manifest) -> bool {
        let replaces = |newer: &&KeptCopy| {
            newer.id.as_ref().zip(stream.id.as_ref()).is_none_or(|(one, other)| one == other)
                && newer.partitions >= stream.partitions.len()
                && (!newer.is_uncertain || manifest.is_uncertain)
        };
        let newer = self.copies.get(&stream.name).into_iter().flatten().filter(replaces).count();
        let wanted = if self.omitted.contains(&stream.name) { self.options.keep.get() } else { 1 };
        newer < wanted && !self.options.forget.contains(&stream.name)
    }
}

pub(crate) async fn prune(repository: &Repository, options: &PruneOptions) -> Result<Pruned> {
    let manifests = repository.store.list(manifest::FOLDER).await?;
    let ids = ids_in(&manifests);
    if ids.is_empty() {
        return Err(repository.no_backup());
    }
    let mut unneeded = repository.list_objects().await?;
    let mut policy = Policy::new(options);
    let mut pruned = Pruned::default();
    let mut reduced = Vec::new();
    let mut needed = BTreeSet::new();
    let mut unknown: BTreeSet<_> = options.forget.iter().collect();
    for (_, id) in ids.iter().rev() {
        let mut manifest = repository.manifest(id).await?;
        manifest.streams.iter().for_each(|it| _ = unknown.remove(&it.name));
        let is_changed = match policy.decide(&manifest) {
            Fate::Kept => false,
            Fate::Reduced(names) => {
                let list = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
                pruned
                    .notes
                    .push(format!("backup {id} stays for {list}, which newer backups lack"));
                manifest.reduce_to(&names)
            }
            Fate::Deleted => {
                pruned.backups.insert(0, id.clone());
                continue;
            }
        };
        // A backup that has lost objects must not take the place of an older one.
        let objects = manifest.objects();
        objects.iter().try_for_each(|it| it.check_listed(&unneeded))?;
        needed.extend(objects.iter().map(Object::to_string));
        reduced.extend(is_changed.then_some(manifest));
    }
    if let Some(name) = unknown.first() {
        return Err(BackupError::Refused(format!("no backup has the stream {name:?}")));
    }
    // A newer object belongs to an interrupted backup, and the next one can reuse it.
    let newest = manifests.values().map(|it| it.modified).max();
    unneeded
        .retain(|name, it| is_own(name) && !needed.contains(name) && Some(it.modified) <= newest);
    if options.dry_run {
        pruned.bytes = unneeded.values().map(|it| it.bytes).sum();
        return Ok(pruned);
    }
    if pruned.backups.is_empty() && reduced.is_empty() && unneeded.is_empty() {
        return Ok(pruned);
    }
    let lock = Lock::new(&*repository.store, Holder::Prune);
    let deleting = async {
        let renewal = lock.renew_if_due().await?;
        let now = repository.ids().await?;
        if renewal == Renewal::Contended(Holder::Prune)
            || ids.iter().any(|it| now.binary_search(it).is_err())
        {
            let why = "another prune is running, or was killed in the last two minutes; try again";
            return Err(BackupError::Refused(why.to_owned()));
        }
        for manifest in &reduced {
            repository.put_manifest(manifest).await?;
        }
        for id in &pruned.backups {
            repository.store.delete(&Manifest::name_of(id)).await?;
        }
        lock.renew_next_time().await;
        delete_objects(repository, &lock, &ids, &unneeded, &mut pruned).await
    };
    let deleted = deleting.await;
    pruned.notes.extend(lock.release().await);
    deleted.map(|()| pruned)
}

/// Stops if a backup is running, or has finished since the backups `known` were listed. Such a
/// backup may have reused any of the objects.
async fn delete_objects(
    repository: &Repository,
    lock: &Lock<'_>,
    known: &[(u64, String)],
    unneeded: &Listing,
    pruned: &mut Pruned,
) -> Result<()> {
    for objects in Vec::from_iter(unneeded).chunks(LOGS_AT_ONCE) {
        let is_safe = match lock.renew_if_due().await? {
            Renewal::NotDue => true,
            Renewal::Renewed => {
                repository.ids().await?.iter().all(|it| known.binary_search(it).is_ok())
            }
            Renewal::Contended(_) => false,
        };
        if !is_safe {
            let note = "a backup or restore is running, or was interrupted; the next prune frees \
                        the objects";
            pruned.notes.push(note.to_owned());
            break;
        }
        let deletions =
            objects.iter().map(|it| async move { Ok(repository.store.delete(it.0).await?) });
        run_all(deletions.collect(), LOGS_AT_ONCE).await?;
        pruned.bytes += objects.iter().map(|it| it.1.bytes).sum::<u64>();
    }
    Ok(())
}

/// Returns whether this is an object, or what an interrupted write of one has left.
fn is_own(name: &str) -> bool {
    let unfinished = name.split('.').next().filter(|_| name.ends_with(".new"));
    Object::parse(unfinished.unwrap_or(name)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::SavedLog;

    fn backup(streams: &str, omitted: &str) -> Manifest {
        let stream = |name: char| SavedStream { name: name.into(), ..SavedStream::default() };
        Manifest {
            streams: streams.chars().map(stream).collect(),
            omitted: omitted.chars().map(String::from).collect(),
            ..Manifest::default()
        }
    }

    fn fates(options: &PruneOptions, newest_first: &[Manifest]) -> Vec<Fate> {
        let mut policy = Policy::new(options);
        newest_first.iter().map(|it| policy.decide(it)).collect()
    }

    fn only(name: &str) -> Fate {
        Fate::Reduced(BTreeSet::from([name.to_owned()]))
    }

    #[test]
    fn incomplete_backups_do_not_replace_complete_ones() {
        use Fate::{Deleted, Kept};
        let options = PruneOptions::new(2.try_into().unwrap());
        let backups = [("a", "b"), ("a", "b"), ("a", "b"), ("ab", ""), ("ab", ""), ("ab", "")];

        let fates = fates(&options, &backups.map(|(streams, omitted)| backup(streams, omitted)));

        assert_eq!(fates, [Kept, Kept, Deleted, Kept, Kept, Deleted]);
    }

    #[test]
    fn omitted_stream_keeps_all_of_its_copies() {
        let options = PruneOptions::new(2.try_into().unwrap());
        let backups = [("a", "b"), ("a", "b"), ("ab", "c"), ("ab", "c"), ("ab", "c")];

        let fates = fates(&options, &backups.map(|it| backup(it.0, it.1)));

        assert_eq!(fates, [Fate::Kept, Fate::Kept, only("b"), only("b"), Fate::Deleted]);
    }

    #[test]
    fn copy_is_not_replaced_by_another_stream_or_by_fewer_partitions() {
        let copy = |id: &str, partitions| {
            let mut manifest = backup("a", "");
            manifest.streams[0].id = Some(id.to_owned());
            manifest.streams[0].partitions = vec![SavedLog::default(); partitions];
            manifest
        };
        let backups = [copy("new", 1), copy("new", 3), copy("new", 2), copy("old", 1)];

        let fates = fates(&PruneOptions::new(NonZeroUsize::MIN), &backups);

        assert_eq!(fates, [Fate::Kept, only("a"), Fate::Deleted, only("a")]);
    }

    #[test]
    fn uncertain_backups_replace_only_each_other() {
        let uncertain = Manifest { is_uncertain: true, ..backup("a", "") };
        let backups = [uncertain.clone(), uncertain, backup("a", ""), backup("a", "")];

        let fates = fates(&PruneOptions::new(NonZeroUsize::MIN), &backups);

        assert_eq!(fates, [Fate::Kept, Fate::Deleted, Fate::Kept, Fate::Deleted]);
    }

    #[test]
    fn deleted_stream_keeps_its_last_copy_until_it_is_forgotten() {
        let mut options = PruneOptions::new(NonZeroUsize::MIN);
        let backups = [backup("a", ""), backup("ab", ""), backup("ab", "")];
        assert_eq!(fates(&options, &backups), [Fate::Kept, only("b"), Fate::Deleted]);

        options.forget.push("b".to_owned());

        assert_eq!(fates(&options, &backups), [Fate::Kept, Fate::Deleted, Fate::Deleted]);
    }
}
