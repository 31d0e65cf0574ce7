//! The catalog: the open partitions by id and by name, and the choice of ids for new partitions.
//! Appends never change it.
//!
//! The catalog never chooses an id that was used before, so a repeated deletion cannot hit a newer
//! partition.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use palisade_engine_format::id::{
    PartitionId, PartitionIndex, PartitionName, StreamId, StreamName,
};
use palisade_engine_store::SetAside;

use super::restoring::marker_of;
use crate::partition::ReplicaFault;
use crate::shard::{CreateError, PartitionRecord};

/// The open partitions of one engine.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    /// True in a standalone engine. Under a coordinator only ids are unique, because a stream may
    /// be deleted and created again before its old files are gone.
    are_names_unique: bool,
    by_id: BTreeMap<PartitionId, Arc<PartitionRecord>>,
    creating: BTreeMap<PartitionId, Creation>,
    /// For each name, the partitions that have it or are being created with it, oldest first.
    names: BTreeMap<PartitionName, Vec<PartitionId>>,
    /// The ids of each stream, oldest first. A stream gets another id when one of its partitions is
    /// deleted and created again.
    streams: BTreeMap<StreamName, Vec<StreamId>>,
    /// Deleted partitions whose stream id is still in use.
    deleted: BTreeSet<PartitionId>,
    /// Partitions that exist in the data directory but could not be opened.
    offline: Vec<(PartitionId, SetAside)>,
    /// Replicas that this node is known to have had, but whose files are gone.
    missing: BTreeSet<PartitionId>,
}

/// A partition that a shard has been asked to create.
#[derive(Debug)]
struct Creation {
    name: PartitionName,
    /// The number of pending requests to create the partition.
    requests: usize,
}

/// The result of looking up a partition that the caller wants to open or create.
#[derive(Debug)]
pub(super) enum Entry {
    /// The partition exists.
    Found(Arc<PartitionRecord>),
    /// The partition's id and name are reserved until [`Catalog::end_creation`].
    Reserved(PartitionId),
}

impl Catalog {
    /// Creates an empty catalog.
    pub(super) fn new(are_names_unique: bool) -> Catalog {
        Catalog { are_names_unique, ..Catalog::default() }
    }

    /// Adds an open partition, unless it has been deleted or reopened since `record` was created.
    pub(super) fn insert(&mut self, record: Arc<PartitionRecord>) {
        let has_newer = self.by_id.get(&record.id).is_some_and(|it| it.slot.0 > record.slot.0);
        if has_newer || record.status.is_deleted() {
            return;
        }
        self.register_name(&record.name, record.id);
        self.missing.remove(&record.id);
        self.by_id.insert(record.id, record);
    }

    /// Records a partition that could not be opened and stays offline.
    pub(super) fn add_offline(&mut self, id: PartitionId, set_aside: SetAside) {
        if let Some(name) = &set_aside.partition {
            push_new(self.streams.entry(name.stream.clone()).or_default(), id.stream);
        }
        self.offline.push((id, set_aside));
    }

    /// Records a replica whose files are gone.
    pub(super) fn add_missing(&mut self, id: PartitionId) {
        self.missing.insert(id);
    }

    /// Records the partitions that were deleted before this start.
    pub(super) fn add_deleted(&mut self, ids: Vec<PartitionId>) {
        self.deleted.extend(ids);
    }

    pub(super) fn missing(&self) -> &BTreeSet<PartitionId> {
        &self.missing
    }

    /// Finds the partition with this name, or reserves an unused id for it. Uses the stream id
    /// `fresh` if no existing id of the stream is usable.
    pub(super) fn find_or_reserve_name(
        &mut self,
        name: &PartitionName,
        fresh: StreamId,
    ) -> Result<Entry, CreateError> {
        if let Some(record) = self.find(name)? {
            return Ok(Entry::Found(record.clone()));
        }
        let being_created = self.holders(name).next();
        let id = match being_created {
            Some(id) => id,
            None => {
                let stream = self.usable_stream(name);
                self.check_offline_names(name, stream.is_none())?;
                PartitionId { stream: stream.unwrap_or(fresh), index: name.index }
            }
        };
        Ok(self.reserve(name, id))
    }

    /// Finds the partition with an id that the caller chose, or reserves that id. Fails if the id
    /// conflicts with the name.
    pub(super) fn find_or_reserve_id(
        &mut self,
        name: &PartitionName,
        id: PartitionId,
    ) -> Result<Entry, CreateError> {
        if id.index != name.index {
            return Err(CreateError::IndexMismatch { name: name.clone(), id });
        }
        if let Some(other) = self.other_name_of(id, name) {
            return Err(CreateError::IdTaken { id, name: other.clone() });
        }
        if let Some(record) = self.get(&id) {
            return Ok(Entry::Found(record.clone()));
        }
        if self.are_names_unique {
            if let Some(other) = self.holders(name).find(|other| *other != id) {
                return Err(CreateError::NameTaken { name: name.clone(), id: other });
            }
            // For the id of an offline partition, the shard returns a more precise error.
            if !self.is_offline(&id) {
                self.check_offline_names(name, false)?;
            }
        }
        Ok(self.reserve(name, id))
    }

    /// Ends one reservation of `id`, and adds the partition if it was created.
    pub(super) fn end_creation(&mut self, id: &PartitionId, created: Option<Arc<PartitionRecord>>) {
        created.into_iter().for_each(|record| self.insert(record));
        let creation = self.creating.get_mut(id).expect("each reservation ends once");
        creation.requests -= 1;
        if creation.requests == 0 {
            let name = creation.name.clone();
            self.creating.remove(id);
            self.release_name(&name, id);
        }
    }

    /// Removes a deleted partition. Returns whether its stream id is now unused; the catalog never
    /// chooses that stream id again.
    pub(super) fn remove(&mut self, id: &PartitionId) -> bool {
        if self.missing.remove(id) {
            self.offline.retain(|(offline, _)| offline != id);
            self.deleted.insert(*id);
        }
        if let Some(record) = self.by_id.remove(id) {
            self.release_name(&record.name, id);
            self.deleted.insert(*id);
        }
        let is_used = self.has_stream(id.stream);
        if !is_used {
            self.deleted.retain(|deleted| deleted.stream != id.stream);
            self.streams.retain(|_, ids| {
                ids.retain(|stream| *stream != id.stream);
                !ids.is_empty()
            });
        }
        !is_used
    }

    /// Returns whether no partition, usable or not, has this id.
    pub(super) fn lacks(&self, id: &PartitionId) -> bool {
        !self.by_id.contains_key(id) && !self.missing.contains(id) && !self.is_offline(id)
    }

    /// Returns whether any partition, usable or not, has this stream id.
    pub(super) fn has_stream(&self, stream: StreamId) -> bool {
        self.by_id.range(all_of(stream)).next().is_some()
            || self.creating.range(all_of(stream)).next().is_some()
            || self.missing.range(all_of(stream)).next().is_some()
            || self.offline.iter().any(|(offline, _)| offline.stream == stream)
    }

    pub(super) fn get(&self, id: &PartitionId) -> Option<&Arc<PartitionRecord>> {
        self.by_id.get(id).filter(|record| !record.status.is_deleted())
    }

    /// Finds the open partition with this name. If several have it, returns the newest under a
    /// coordinator, and an error in a standalone engine.
    pub(super) fn find(
        &self,
        name: &PartitionName,
    ) -> Result<Option<&Arc<PartitionRecord>>, CreateError> {
        let open = || self.holders(name).filter_map(|id| self.get(&id));
        if self.are_names_unique && open().count() > 1 {
            let ids = open().map(|record| record.id).collect();
            return Err(CreateError::NameAmbiguous { name: name.clone(), ids });
        }
        Ok(open().last())
    }

    /// Returns whether a standalone engine has the marker of this stream's unfinished restore.
    pub(super) fn is_restoring(&self, stream: &StreamName) -> bool {
        self.are_names_unique
            && marker_of(stream).is_some_and(|marker| self.holders(&marker).next().is_some())
    }

    /// Returns an error for each name that several partitions share although names must be unique.
    pub(super) fn ambiguous_names(&self) -> impl Iterator<Item = CreateError> {
        let shared = self.names.iter().filter(|(_, holders)| holders.len() > 1);
        shared.filter_map(|(name, _)| self.find(name).err())
    }

    pub(super) fn offline_name(&self, id: PartitionId) -> Option<&PartitionName> {
        self.offline.iter().find(|it| it.0 == id)?.1.partition.as_ref()
    }

    /// Lists the offline replicas, each with its fault.
    pub(super) fn failed(&self, includes_open: bool) -> Vec<(PartitionId, ReplicaFault)> {
        let offline = self.offline.iter().filter(|(id, _)| !self.missing.contains(id));
        let offline = offline.map(|(id, _)| (*id, ReplicaFault::SetAside));
        let open = includes_open.then(|| self.records()).into_iter().flatten();
        let open = open.filter_map(|record| Some((record.id, record.status.fault()?)));
        let missing = self.missing().iter().map(|id| (*id, ReplicaFault::Missing));
        offline.chain(missing).chain(open).collect()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Arc<PartitionRecord>> {
        self.by_id.values().filter(|record| !record.status.is_deleted())
    }

    pub(super) fn records_of(&self, stream: StreamId) -> impl Iterator<Item = &PartitionRecord> {
        self.by_id.range(all_of(stream)).map(|(_, record)| &**record)
    }

    fn reserve(&mut self, name: &PartitionName, id: PartitionId) -> Entry {
        self.register_name(name, id);
        let creation = || Creation { name: name.clone(), requests: 0 };
        self.creating.entry(id).or_insert_with(creation).requests += 1;
        Entry::Reserved(id)
    }

    /// Registers `id` under its name and stream. The stream id stays registered if the creation
    /// fails, so that the next attempt finds any files that this one left behind.
    fn register_name(&mut self, name: &PartitionName, id: PartitionId) {
        push_new(self.streams.entry(name.stream.clone()).or_default(), id.stream);
        push_new(self.names.entry(name.clone()).or_default(), id);
    }

    fn release_name(&mut self, name: &PartitionName, id: &PartitionId) {
        if self.name_of(id) == Some(name) {
            return;
        }
        let Some(holders) = self.names.get_mut(name) else { return };
        holders.retain(|holder| holder != id);
        if holders.is_empty() {
            self.names.remove(name);
        }
    }

    /// Returns the name of a partition that is open or being created.
    fn name_of(&self, id: &PartitionId) -> Option<&PartitionName> {
        let open = self.get(id).map(|record| &record.name);
        open.or_else(|| self.creating.get(id).map(|creation| &creation.name))
    }

    fn holders(&self, name: &PartitionName) -> impl Iterator<Item = PartitionId> {
        let noted = self.names.get(name).into_iter().flatten();
        noted.copied().filter(|id| self.name_of(id).is_some())
    }

    fn is_offline(&self, id: &PartitionId) -> bool {
        self.offline.iter().any(|(offline, _)| offline == id)
    }

    /// Finds an id of the name's stream under which no partition has, or ever had, the name's
    /// index.
    fn usable_stream(&self, name: &PartitionName) -> Option<StreamId> {
        let is_unused = |stream: &StreamId| {
            let id = PartitionId { stream: *stream, index: name.index };
            !self.by_id.contains_key(&id)
                && !self.creating.contains_key(&id)
                && !self.deleted.contains(&id)
                && !self.is_offline(&id)
        };
        self.streams.get(&name.stream)?.iter().copied().find(is_unused)
    }

    /// Returns the name of a known partition that conflicts with giving `id`, or its stream id, to
    /// `name`.
    fn other_name_of(&self, id: PartitionId, name: &PartitionName) -> Option<&PartitionName> {
        if let Some(known) = self.name_of(&id) {
            return (known != name).then_some(known);
        }
        let open = self.by_id.range(all_of(id.stream)).map(|(id, _)| id);
        let creating = self.creating.range(all_of(id.stream)).map(|(id, _)| id);
        let mut names = open.chain(creating).filter_map(|id| self.name_of(id)).peekable();
        let first = *names.peek()?;
        names.all(|known| known.stream != name.stream).then_some(first)
    }

    /// Rejects a name that belongs, or may belong, to an offline partition.
    ///
    /// A partition that has lost its checkpoint has also lost its name, which can then only be
    /// inferred from the other partitions of its stream. If there are none, it could be any
    /// partition with its index that would need a fresh stream id.
    fn check_offline_names(&self, name: &PartitionName, is_fresh: bool) -> Result<(), CreateError> {
        let may_have_it = |(id, set_aside): &&(PartitionId, SetAside)| match &set_aside.partition {
            Some(known) => known == name,
            None => {
                let stream = self.streams.iter().find(|(_, ids)| ids.contains(&id.stream));
                id.index == name.index
                    && stream.map_or(is_fresh, |(known, _)| *known == name.stream)
            }
        };
        match self.offline.iter().find(may_have_it) {
            None => Ok(()),
            Some((_, SetAside { path, .. })) => {
                Err(CreateError::NameSetAside { name: name.clone(), path: path.clone() })
            }
        }
    }
}

/// Returns the range of all partition ids of `stream`.
fn all_of(stream: StreamId) -> RangeInclusive<PartitionId> {
    let id = |index| PartitionId { stream, index: PartitionIndex(index) };
    id(0)..=id(u32::MAX)
}

fn push_new<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}
