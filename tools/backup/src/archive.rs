//! The backups in one place, and the operations on them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use palisade_object_store::{Directory, ObjectStore};
use serde::Serialize;

use crate::manifest::{Manifest, SavedStream};
use crate::object_sizes::ObjectSizes;
use crate::progress::Counters;
use crate::repository::Repository;
use crate::{
    LARGE_COPIES_MAX, Progress, PruneOptions, Pruned, RestoreOptions, RestorePlan, Result,
    S3Options, Site, backup, prune, run_all,
};

/// The backups of one cluster or engine. They share the objects that they have in common.
///
/// It displays as its absolute path or its URL.
#[derive(Debug)]
pub struct Archive {
    pub(crate) repository: Repository,
    pub(crate) sizes: ObjectSizes,
}

/// A backup, or the streams of a restore.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// A sequence number, a dash, and the time at which the backup began. For a restore, this is
    /// the newest backup that it reads.
    pub id: String,
    /// The names of the streams.
    pub streams: Vec<String>,
    /// The size of their batches.
    pub bytes: u64,
    /// What is left out, or differs from the original.
    pub notes: Vec<String>,
    /// The streams that the backup could not save.
    pub omitted: Vec<String>,
    /// For a restore, the id of each stream's backup.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<String, String>,
}

impl Summary {
    pub(crate) fn of(manifest: Manifest) -> Summary {
        Summary {
            bytes: manifest.streams.iter().map(SavedStream::bytes).fold(0, u64::saturating_add),
            omitted: manifest.omitted().map(str::to_owned).collect(),
            streams: manifest.streams.into_iter().map(|it| it.name).collect(),
            id: manifest.id,
            notes: manifest.notes,
            sources: BTreeMap::new(),
        }
    }
}

impl Archive {
    /// The archive in a directory, which the first backup creates.
    pub fn in_directory(path: impl Into<PathBuf>) -> Archive {
        Archive::in_store(Arc::new(Directory::new(path)))
    }

    /// The archive in any store.
    pub fn in_store(store: Arc<dyn ObjectStore>) -> Archive {
        let repository = Repository { store, counters: Counters::default() };
        Archive { repository, sizes: ObjectSizes::default() }
    }

    /// The archive at a path, at `file://PATH`, or with the feature `s3` at `s3://BUCKET/PREFIX`.
    ///
    /// # Errors
    ///
    /// The URL or the credentials cannot be used. Nothing is sent yet.
    pub fn open(url: &str, options: &S3Options) -> Result<Archive> {
        Ok(Archive::in_store(palisade_object_store::open(url, options)?))
    }

    /// Returns whether the directory exists, or whether any object has the bucket's prefix.
    pub fn exists(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.repository.store.exists().await?) })
    }

    /// Returns the size of the batches that this handle has written and read so far.
    pub fn transferred_bytes(&self) -> u64 {
        self.repository.counters.transferred_bytes()
    }

    /// Returns how far this handle's latest backup, restore or verification has come.
    pub fn progress(&self) -> Progress {
        self.repository.counters.progress()
    }

    /// Saves `streams`, or all if there are none. It copies only what the archive lacks.
    ///
    /// # Errors
    ///
    /// After [`BackupError::Incomplete`](crate::BackupError::Incomplete), the backup exists, but
    /// lacks some streams. The next call reuses the objects of any other failed call.
    pub fn create<'a>(
        &'a self,
        site: &'a Site,
        streams: &[String],
    ) -> BoxFuture<'a, Result<Summary>> {
        let chosen = BTreeSet::from_iter(streams).into_iter().cloned().collect();
        self.repository.counters.reset();
        Box::pin(backup::create(&self.repository, &*site.0, chosen, self.sizes))
    }

    /// Returns the backups, oldest first. A manifest that cannot be read does not hide the others.
    pub fn list(&self) -> BoxFuture<'_, Result<Vec<Result<Summary>>>> {
        Box::pin(async move {
            let mut all = Vec::new();
            for (_, id) in self.repository.ids().await? {
                all.push(self.repository.manifest(&id).await.map(Summary::of));
            }
            Ok(all)
        })
    }

    /// Reads and checks every object of one backup, or of all, newest first. Returns the backups.
    pub fn verify<'a>(&'a self, backup: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Summary>>> {
        let repository = &self.repository;
        Box::pin(async move {
            let mut all = Vec::new();
            let mut seen = BTreeSet::new();
            repository.counters.reset();
            for id in repository.find(backup).await? {
                let manifest = repository.manifest(&id).await?;
                let mut objects = manifest.objects();
                objects.retain(|it| seen.insert(it.to_string()));
                repository.counters.set_left(objects.iter().map(|it| it.records()));
                let loads = objects.into_iter().map(|object| async move {
                    repository.load(object).await?;
                    repository.counters.advance(object.records());
                    Ok(())
                });
                run_all(loads.collect(), LARGE_COPIES_MAX).await.map_err(|it| it.in_backup(&id))?;
                all.push(Summary::of(manifest));
            }
            Ok(all)
        })
    }

    /// Keeps the newest complete backups of each choice of streams, and the newest copy of every
    /// stream. `options` is their number, or [`PruneOptions`]. It is safe beside a running backup,
    /// but then leaves the objects to a later call.
    pub fn prune(&self, options: impl Into<PruneOptions>) -> BoxFuture<'_, Result<Pruned>> {
        let options = options.into();
        Box::pin(async move { prune::prune(&self.repository, &options).await })
    }

    /// Chooses the backup, and checks that the site can take the streams.
    ///
    /// # Errors
    ///
    /// Nothing has been created. The restore is refused if one of the streams exists.
    pub fn plan_restore<'a>(
        &'a self,
        site: &'a Site,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<RestorePlan<'a>>> {
        Box::pin(RestorePlan::new(&self.repository, &*site.0, options))
    }

    /// [Plans](Self::plan_restore) a restore, and runs it. After a failure, the same call continues
    /// it.
    pub fn restore<'a>(
        &'a self,
        site: &'a Site,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Summary>> {
        Box::pin(async move { self.plan_restore(site, options).await?.run().await })
    }
}

impl fmt::Display for Archive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.repository.store, f)
    }
}
