//! The replica list: records which replicas this storage holds, outside their own directories. A
//! replica whose files are lost must not return as an empty one that has promised nothing
//! (`PROTOCOL.md` 8).
//!
//! Each shard has one file, which it rewrites on every change. A standalone engine has none.

use std::cell::RefCell;
use std::path::PathBuf;

use crate::format::{CopyList, GENERATION_UNKNOWN, encode_copy_list};
use crate::id::PartitionId;
use crate::io::disk::{Disk, DiskError};
use crate::partition::{
    LIST_EXTENSION, LogContext, REPLICA_LISTS_DIRECTORY, ReplicaListError, lists_in, read_list,
    replace_file,
};

/// One shard's replica list.
#[derive(Debug)]
pub(super) struct ReplicaList {
    /// `None` in a standalone engine.
    path: Option<PathBuf>,
    known: RefCell<CopyList>,
    /// The list as it is on disk.
    written: RefCell<CopyList>,
}

/// The replica lists that earlier incarnations left.
#[derive(Debug)]
pub(super) struct FoundReplicas {
    pub(super) replica_list: ReplicaList,
    /// Lists written with a different shard count. They can be deleted once every shard has written
    /// its own.
    pub(super) stale: Vec<PathBuf>,
}

impl ReplicaList {
    /// Reads the entries that match `is_ours` from a data directory's replica lists.
    ///
    /// # Errors
    ///
    /// If a list is unreadable, because it may name a missing replica.
    pub(super) async fn find<D: Disk>(
        context: &LogContext<D>,
        (index, shards): (usize, usize),
        is_ours: impl Fn(&PartitionId) -> bool,
    ) -> Result<FoundReplicas, ReplicaListError> {
        let directory = context.directory.join(REPLICA_LISTS_DIRECTORY);
        let path = directory.join(format!("{index}-of-{shards}.{LIST_EXTENSION}"));
        let is_kept = !context.is_standalone();
        let mut found = FoundReplicas {
            replica_list: ReplicaList {
                path: is_kept.then(|| path.clone()),
                known: RefCell::default(),
                written: RefCell::default(),
            },
            stale: Vec::new(),
        };
        if !is_kept {
            return Ok(found);
        }
        let suffix = format!("-of-{shards}.{LIST_EXTENSION}");
        let mut known = CopyList::new();
        for list in lists_in(&context.disk, &directory).await? {
            let is_stale = !list.to_string_lossy().ends_with(&suffix);
            if is_stale || list == path {
                let replicas = read_list(&context.disk, &list).await?;
                let ours: CopyList = replicas.into_iter().filter(|(id, _)| is_ours(id)).collect();
                if !is_stale {
                    found.replica_list.written.replace(ours.clone());
                }
                known.extend(ours);
            }
            if is_stale {
                found.stale.push(list);
            }
        }
        found.replica_list.known.replace(known);
        Ok(found)
    }

    /// Adds a replica in memory, or raises its loss generation before an unclean election. The
    /// entry is durable only after the next [`write`](Self::write).
    pub(super) fn note(&self, id: PartitionId, loss_generation: u64) {
        if self.path.is_some() {
            let mut known = self.known.borrow_mut();
            let noted = known.entry(id).or_insert(loss_generation);
            *noted = match *noted {
                GENERATION_UNKNOWN => loss_generation,
                noted => noted.max(loss_generation),
            };
        }
    }

    /// Adds a replica whose checkpoint is unreadable.
    pub(super) fn note_unreadable(&self, id: PartitionId) {
        if self.path.is_some() {
            self.known.borrow_mut().entry(id).or_insert(GENERATION_UNKNOWN);
        }
    }

    /// Removes a replica that was deleted on request.
    pub(super) fn forget(&self, id: &PartitionId) {
        self.known.borrow_mut().remove(id);
    }

    /// Returns the highest loss generation that a listed replica may have promised.
    pub(super) fn generation(&self, id: &PartitionId) -> Option<u64> {
        self.known.borrow().get(id).copied()
    }

    /// Returns the listed replicas for which `is_there` is false.
    pub(super) fn missing(&self, is_there: impl Fn(&PartitionId) -> bool) -> Vec<PartitionId> {
        self.known.borrow().keys().filter(|id| !is_there(id)).copied().collect()
    }

    /// Returns whether the replica's entry on disk is up to date.
    pub(super) fn is_listed(&self, id: &PartitionId) -> bool {
        self.known.borrow().get(id) == self.written.borrow().get(id)
    }

    /// Returns whether the whole list on disk is up to date.
    pub(super) fn is_written(&self) -> bool {
        *self.known.borrow() == *self.written.borrow()
    }

    /// Durably writes the list. The caller ensures that writes do not overlap.
    pub(super) async fn write<D: Disk>(&self, context: &LogContext<D>) -> Result<(), DiskError> {
        let Some(path) = &self.path else { return Ok(()) };
        let replicas = self.known.borrow().clone();
        context.disk.create_directory(&context.directory.join(REPLICA_LISTS_DIRECTORY)).await?;
        context.disk.sync_directory(&context.directory).await?;
        replace_file(context, path, &encode_copy_list(&replicas)).await?;
        self.written.replace(replicas);
        Ok(())
    }
}
