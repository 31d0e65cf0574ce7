//! Reads and writes the manifests and objects of one archive. It decides nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine::StoredBatch;
use palisade_object_store::{Listing, ObjectStore};

use crate::BackupError::{self, Refused};
use crate::Result;
use crate::manifest::{self, Manifest};
use crate::object::{self, Object};
use crate::progress::Counters;

/// The first read of a manifest has at most this size, and each further one four times as much.
const MANIFEST_FIRST_READ_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(crate) struct Repository {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) counters: Counters,
}

impl Repository {
    /// Returns the numbers and ids of the backups, oldest first.
    pub(crate) async fn ids(&self) -> Result<Vec<(u64, String)>> {
        Ok(ids_in(&self.store.list(manifest::FOLDER).await?))
    }

    /// Returns the ids of one backup or of all, newest first. There is at least one.
    pub(crate) async fn find(&self, backup: Option<&str>) -> Result<Vec<String>> {
        let mut ids = self.ids().await?;
        ids.retain(|(number, id)| backup.is_none_or(|it| it == id || it.parse() == Ok(*number)));
        match (ids.is_empty(), backup) {
            (false, _) => Ok(ids.into_iter().rev().map(|it| it.1).collect()),
            (true, Some(id)) => Err(Refused(format!("there is no backup {id:?}"))),
            (true, None) => Err(self.no_backup()),
        }
    }

    pub(crate) fn no_backup(&self) -> BackupError {
        Refused(format!("there is no finished backup in {}", self.store))
    }

    pub(crate) async fn manifest(&self, id: &str) -> Result<Manifest> {
        let name = Manifest::name_of(id);
        // A manifest has no size limit, so a large file is read only while it looks like one.
        let mut bytes_max = MANIFEST_FIRST_READ_BYTES;
        loop {
            let bytes = self.store.get_prefix(&name, bytes_max).await?;
            let bytes = bytes.ok_or_else(|| BackupError::bad_object(&name, "is missing"))?;
            if bytes.len() < bytes_max || !Manifest::may_start_with(&bytes) {
                return Manifest::decode(id, &bytes);
            }
            bytes_max = bytes_max.saturating_mul(4);
        }
    }

    pub(crate) async fn put_manifest(&self, manifest: &Manifest) -> Result<()> {
        let name = Manifest::name_of(&manifest.id);
        Ok(self.store.put(&name, vec![manifest.encode().into()]).await?)
    }

    pub(crate) async fn list_objects(&self) -> Result<Listing> {
        Ok(self.store.list(object::FOLDER).await?)
    }

    /// Checks that the objects exist and have their sizes, without reading them.
    pub(crate) async fn check_listed(&self, objects: &[Object]) -> Result<()> {
        let listing = self.list_objects().await?;
        objects.iter().try_for_each(|it| it.check_listed(&listing))
    }

    pub(crate) async fn put(&self, object: Object, batches: Vec<StoredBatch>) -> Result<()> {
        let parts = batches.into_iter().map(|it| it.bytes().clone()).collect();
        self.store.put(&object.to_string(), parts).await?;
        self.counters.add_transferred(object.bytes);
        Ok(())
    }

    /// Returns the verified content, and its batches.
    pub(crate) async fn load(&self, object: Object) -> Result<(Bytes, Vec<StoredBatch>)> {
        // One more byte shows that the file is too long.
        let bytes_max = usize::try_from(object.bytes).unwrap_or(usize::MAX).saturating_add(1);
        let content =
            object.verify(self.store.get_prefix(&object.to_string(), bytes_max).await?)?;
        self.counters.add_transferred(object.bytes);
        Ok(content)
    }
}

/// Returns the numbers and ids in a listing of the manifests, oldest first.
pub(crate) fn ids_in(listing: &Listing) -> Vec<(u64, String)> {
    let ids: BTreeSet<_> = listing.keys().filter_map(|it| Manifest::parse_name(it)).collect();
    ids.into_iter().collect()
}
