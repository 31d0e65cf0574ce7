//! The backups in one place, and the operations on them.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use palisade_engine::StoredBatch;
use serde::Serialize;

use crate::BackupError::{self, Refused};
use crate::log::Log;
use crate::manifest::{self, Manifest};
use crate::object::{self, Object};
use crate::store::Store;
use crate::store::directory::Directory;
use crate::{RestoreOptions, Result, S3Options, Site, copy, run_all};

/// The backups of one cluster or engine. They share the objects that they have in common.
#[derive(Debug)]
pub struct Archive {
    store: Box<dyn Store>,
    transferred_bytes: AtomicU64,
    /// An object takes no further batch once it has this size.
    pub(crate) object_bytes: usize,
}

/// A backup, or the part of it that was restored.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// A sequence number, a dash, and the time at which the backup began.
    pub id: String,
    /// The names of the streams.
    pub streams: Vec<String>,
    /// The size of their batches.
    pub bytes: u64,
    /// What is left out, or differs from the original.
    pub notes: Vec<String>,
}

/// What [`Archive::prune`] has deleted.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Pruned {
    /// The ids of the backups.
    pub backups: Vec<String>,
    /// The size of the objects.
    pub bytes: u64,
}

impl Summary {
    fn of(manifest: Manifest) -> Summary {
        let bytes = manifest.objects().iter().map(|it| it.bytes).fold(0, u64::saturating_add);
        let streams = manifest.streams.into_iter().map(|it| it.name).collect();
        Summary { id: manifest.id, streams, bytes, notes: manifest.notes }
    }
}

impl Archive {
    /// The archive in a directory, which the first backup creates.
    pub fn in_directory(path: impl Into<PathBuf>) -> Archive {
        Archive::new(Directory(path.into()))
    }

    /// The archive at a path, at `file://PATH`, or with the feature `s3` at `s3://BUCKET/PREFIX`.
    ///
    /// # Errors
    ///
    /// The URL or the credentials cannot be used. Nothing is sent yet.
    #[cfg_attr(not(feature = "s3"), expect(unused_variables, reason = "only S3 has options"))]
    pub fn open(url: &str, options: &S3Options) -> Result<Archive> {
        match url.split_once("://").unwrap_or(("file", url)) {
            ("file", path) if !path.is_empty() => Ok(Archive::in_directory(path)),
            #[cfg(feature = "s3")]
            ("s3", location) => crate::store::s3::Bucket::open(location, options).map(Archive::new),
            #[cfg(not(feature = "s3"))]
            ("s3", _) => {
                Err(Refused("this program was built without the Cargo feature `s3`".to_owned()))
            }
            _ => Err(Refused(format!("{url:?} is neither a directory nor s3://BUCKET/PREFIX"))),
        }
    }

    pub(crate) fn new(store: impl Store + 'static) -> Archive {
        Archive {
            store: Box::new(store),
            transferred_bytes: AtomicU64::new(0),
            object_bytes: 16 << 20,
        }
    }

    /// Returns the size of the batches that this handle has written and read so far.
    pub fn transferred_bytes(&self) -> u64 {
        self.transferred_bytes.load(Ordering::Relaxed)
    }

    /// Saves `streams`, or all if there are none. It copies only what the archive lacks.
    pub fn create<'a>(
        &'a self,
        site: &'a Site,
        streams: &[String],
    ) -> BoxFuture<'a, Result<Summary>> {
        let chosen = BTreeSet::from_iter(streams).into_iter().cloned().collect();
        Box::pin(async move {
            let newest = self.ids().await?.pop();
            let number = newest.as_ref().map_or(1, |it| it.0 + 1);
            let id = format!("{number}-{}", crate::now().format("%Y%m%dT%H%M%S%.3fZ"));
            let blank = Manifest { id, chosen, ..Manifest::default() };
            let (mut manifest, mut logs) = describe(site, blank.clone()).await?;
            if let Some((_, id)) = newest
                && let Manifest { source, .. } = self.manifest(&id).await?
                && source != manifest.source
            {
                let name = Manifest::name_of(&id);
                let own = manifest.source;
                return Err(Refused(format!(
                    "{name} is from the {source}; choose another place for the {own}"
                )));
            }
            loop {
                let ids: BTreeSet<_> = logs.iter().map(Log::id).collect();
                let Err(error) = self.save_logs(logs, &mut manifest).await else { break };
                // If a stream was deleted meanwhile, the backup goes on without it.
                (manifest, logs) = match describe(site, blank.clone()).await {
                    Ok(now) if !ids.is_subset(&now.1.iter().map(Log::id).collect()) => now,
                    _ => return Err(error),
                };
            }
            self.check_complete(&manifest).await?;
            self.store.put(Manifest::name_of(&manifest.id), vec![manifest.encode().into()]).await?;
            Ok(Summary::of(manifest))
        })
    }

    async fn save_logs(&self, logs: Vec<Log>, manifest: &mut Manifest) -> Result<()> {
        let listing = self.store.list(object::FOLDER).await?;
        let saved = manifest.streams.iter_mut().flat_map(|it| &mut it.partitions);
        let copies = saved.zip(logs).map(|(saved, log)| copy::save(self, &listing, log, saved));
        run_all(copies.collect()).await.map(drop)
    }

    /// Returns the backups, oldest first. A manifest that cannot be read does not hide the others.
    pub fn list(&self) -> BoxFuture<'_, Result<Vec<Result<Summary>>>> {
        Box::pin(async move {
            let mut all = Vec::new();
            for (_, id) in self.ids().await? {
                all.push(self.manifest(&id).await.map(Summary::of));
            }
            Ok(all)
        })
    }

    /// Reads and checks every object of one backup, or of all, newest first. Returns the backups.
    pub fn verify<'a>(&'a self, backup: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Summary>>> {
        Box::pin(async move {
            let mut all = Vec::new();
            let mut seen = BTreeSet::new();
            for id in self.find(backup).await?.into_iter().rev() {
                let manifest = self.manifest(&id).await?;
                let mut objects = manifest.objects();
                objects.retain(|it| seen.insert(it.to_string()));
                run_all(
                    objects
                        .into_iter()
                        .map(|it| async move { self.load(it).await.map(drop) })
                        .collect(),
                )
                .await
                .map_err(|error| error.in_backup(&id))?;
                all.push(Summary::of(manifest));
            }
            Ok(all)
        })
    }

    /// Keeps the newest `keep` backups of each choice of streams. Do not call it during a backup.
    pub fn prune(&self, keep: NonZeroUsize) -> BoxFuture<'_, Result<Pruned>> {
        Box::pin(async move {
            let listing = self.store.list(object::FOLDER).await?;
            let newest =
                self.store.list(manifest::FOLDER).await?.values().map(|it| it.modified).max();
            let mut pruned = Pruned::default();
            let mut counts = BTreeMap::new();
            let mut needed = BTreeSet::new();
            for id in self.find(None).await?.into_iter().rev() {
                let manifest = self.manifest(&id).await?;
                let objects = manifest.objects();
                let count = counts.entry((manifest.source, manifest.chosen)).or_insert(0);
                *count += 1;
                if *count > keep.get() {
                    pruned.backups.insert(0, id);
                    continue;
                }
                // A backup that is incomplete must not take the place of an older one.
                objects.iter().try_for_each(|it| it.check_listed(&listing))?;
                needed.extend(objects.iter().map(Object::to_string));
            }
            for id in &pruned.backups {
                self.store.delete(Manifest::name_of(id)).await?;
            }
            for (name, file) in listing {
                let own_name = name.split('.').next().filter(|_| name.ends_with(".new"));
                let is_own = Object::parse(own_name.unwrap_or(&name)).is_some();
                // A newer object belongs to a backup that has not finished.
                if is_own && !needed.contains(&name) && Some(file.modified) <= newest {
                    self.store.delete(name).await?;
                    pruned.bytes += file.bytes;
                }
            }
            Ok(pruned)
        })
    }

    /// Creates the streams of a backup. It is refused if one of them exists.
    ///
    /// After a failure, the same call continues the logs of a cluster. Queues, and the streams of a
    /// standalone engine, must be deleted first.
    pub fn restore<'a>(
        &'a self,
        site: &'a Site,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Summary>> {
        Box::pin(async move {
            let mut manifest = self.choose(options).await?;
            manifest
                .streams
                .retain(|it| options.streams.is_empty() || options.streams.contains(&it.name));
            match (&options.rename, &mut manifest.streams[..]) {
                (None, _) => {}
                (Some(name), [only]) => only.name.clone_from(name),
                _ => {
                    return Err(Refused(
                        "choose one stream to restore under another name".to_owned(),
                    ));
                }
            }
            self.check_complete(&manifest).await?;
            let notes = site.0.restore(self, &manifest).await?;
            // The notes of a backup are about the streams that it lacks.
            manifest.notes.retain(|_| options.streams.is_empty());
            manifest.notes.extend(notes);
            Ok(Summary::of(manifest))
        })
    }

    /// Without chosen streams, a backup of all streams counts before a newer one of some.
    async fn choose(&self, options: &RestoreOptions) -> Result<Manifest> {
        let mut partial = None;
        for id in self.find(options.backup.as_deref()).await?.into_iter().rev() {
            let manifest = self.manifest(&id).await?;
            if options.streams.is_empty() && !manifest.chosen.is_empty() {
                partial.get_or_insert(manifest);
            } else if manifest.lacks(&options.streams).is_none() {
                return Ok(manifest);
            }
        }
        partial
            .ok_or_else(|| Refused(format!("found no backup of {}", options.streams.join(" and "))))
    }

    /// Returns the numbers and ids of the backups, in order.
    async fn ids(&self) -> Result<Vec<(u64, String)>> {
        let listing = self.store.list(manifest::FOLDER).await?;
        let ids: BTreeSet<_> = listing.keys().filter_map(|it| Manifest::parse_name(it)).collect();
        Ok(ids.into_iter().collect())
    }

    /// Returns at least one id.
    async fn find(&self, backup: Option<&str>) -> Result<Vec<String>> {
        let mut ids = self.ids().await?;
        ids.retain(|(number, id)| backup.is_none_or(|it| it == id || it.parse() == Ok(*number)));
        match (ids.is_empty(), backup) {
            (false, _) => Ok(ids.into_iter().map(|it| it.1).collect()),
            (true, Some(id)) => Err(Refused(format!("there is no backup {id:?}"))),
            (true, None) => {
                Err(Refused("there is no finished backup at this path or URL".to_owned()))
            }
        }
    }

    async fn manifest(&self, id: &str) -> Result<Manifest> {
        let name = Manifest::name_of(id);
        let bytes = self.store.get(name.clone()).await?;
        Manifest::decode(id, &bytes.ok_or_else(|| BackupError::bad_object(&name, "is missing"))?)
    }

    async fn check_complete(&self, manifest: &Manifest) -> Result<()> {
        let listing = self.store.list(object::FOLDER).await?;
        manifest.objects().iter().try_for_each(|it| it.check_listed(&listing))
    }

    pub(crate) async fn put(&self, object: Object, batches: Vec<StoredBatch>) -> Result<()> {
        let parts = batches.into_iter().map(|it| it.bytes().clone()).collect();
        self.store.put(object.to_string(), parts).await?;
        self.transferred_bytes.fetch_add(object.bytes, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) async fn load(&self, object: Object) -> Result<(Bytes, Vec<StoredBatch>)> {
        let content = object.load(&*self.store).await?;
        self.transferred_bytes.fetch_add(object.bytes, Ordering::Relaxed);
        Ok(content)
    }
}

/// Adds the site's streams to `manifest`, and returns it with their logs.
async fn describe(site: &Site, mut manifest: Manifest) -> Result<(Manifest, Vec<Log>)> {
    let logs = site.0.describe(&mut manifest).await?;
    match manifest.lacks(&manifest.chosen) {
        Some(name) => Err(Refused(format!("there is no stream {name:?} to save"))),
        None => Ok((manifest, logs)),
    }
}
