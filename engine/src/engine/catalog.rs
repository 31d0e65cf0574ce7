//! Which partitions are open, by id and by name, and which id a new one gets. Appends never change
//! it.
//!
//! An id that the catalog chooses was never used before: a repeated deletion must not hit a newer
//! partition.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::id::{PartitionId, PartitionIndex, PartitionName, StreamId, StreamName};
use crate::partition::{CopyFault, SetAside};
use crate::shard::{CreateError, PartitionRecord};

/// The open partitions of one engine.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    /// True without a coordinator. Under one, ids tell partitions apart and names only describe
    /// them: a stream may be deleted and created again before its old files are gone.
    are_names_unique: bool,
    by_id: BTreeMap<PartitionId, Arc<PartitionRecord>>,
    creating: BTreeMap<PartitionId, Creation>,
    /// The partitions that have each name or are being created with it, oldest first.
    names: BTreeMap<PartitionName, Vec<PartitionId>>,
    /// The ids of each stream, oldest first. A stream gets another id when a deleted partition of
    /// it is created again.
    streams: BTreeMap<StreamName, Vec<StreamId>>,
    /// Deleted partitions whose stream id is still in use.
    deleted: BTreeSet<PartitionId>,
    /// Partitions that lie in the directory and are not open.
    refused: Vec<(PartitionId, SetAside)>,
    /// Copies that were here and are gone.
    missing: BTreeSet<PartitionId>,
}

/// A partition that a shard has been asked to create.
#[derive(Debug)]
struct Creation {
    name: PartitionName,
    /// How many requests for it are unanswered.
    requests: usize,
}

/// What the catalog has for a partition that a caller wants.
#[derive(Debug)]
pub(super) enum Entry {
    /// It exists.
    Found(Arc<PartitionRecord>),
    /// Its id and name are reserved until [`Catalog::end_creation`].
    Reserved(PartitionId),
}

impl Catalog {
    /// An empty one.
    pub(super) fn new(are_names_unique: bool) -> Catalog {
        Catalog { are_names_unique, ..Catalog::default() }
    }

    /// Notes an open partition, unless it has been deleted or opened again since the record was
    /// made.
    pub(super) fn insert(&mut self, record: Arc<PartitionRecord>) {
        let has_newer = self.by_id.get(&record.id).is_some_and(|it| it.slot.0 > record.slot.0);
        if has_newer || record.status.is_deleted() {
            return;
        }
        self.note_name(&record.name, record.id);
        self.missing.remove(&record.id);
        self.by_id.insert(record.id, record);
    }

    /// Notes a partition that was set aside at open.
    pub(super) fn refuse(&mut self, id: PartitionId, set_aside: SetAside) {
        if let Some(name) = &set_aside.partition {
            push_new(self.streams.entry(name.stream.clone()).or_default(), id.stream);
        }
        self.refused.push((id, set_aside));
    }

    /// Notes a copy that was here and is gone.
    pub(super) fn miss(&mut self, id: PartitionId) {
        self.missing.insert(id);
    }

    /// Notes partitions that earlier runs deleted.
    pub(super) fn note_deleted(&mut self, ids: Vec<PartitionId>) {
        self.deleted.extend(ids);
    }

    pub(super) fn missing(&self) -> &BTreeSet<PartitionId> {
        &self.missing
    }

    /// Finds the partition of a name, or reserves an unused id for it. `fresh` is taken if no id of
    /// its stream will do.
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
                self.check_set_aside(name, stream.is_none())?;
                PartitionId { stream: stream.unwrap_or(fresh), index: name.index }
            }
        };
        Ok(self.reserve(name, id))
    }

    /// Finds the partition of an id that the caller chose, or reserves the id, if it agrees with
    /// the name.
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
            // The shard has a more exact error for the id of a partition that was set aside.
            if !self.is_refused(&id) {
                self.check_set_aside(name, false)?;
            }
        }
        Ok(self.reserve(name, id))
    }

    /// Ends one reservation of `id`, with the partition if it was created.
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

    /// Takes out a partition that was deleted. Returns whether its stream id is unused now; the
    /// catalog never chooses that stream id again.
    pub(super) fn remove(&mut self, id: &PartitionId) -> bool {
        self.missing.remove(id);
        if let Some(record) = self.by_id.remove(id) {
            self.release_name(&record.name, id);
            self.deleted.insert(*id);
        }
        let is_used = self.by_id.range(all_of(id.stream)).next().is_some()
            || self.creating.range(all_of(id.stream)).next().is_some()
            || self.missing.range(all_of(id.stream)).next().is_some()
            || self.refused.iter().any(|(refused, _)| refused.stream == id.stream);
        if !is_used {
            self.deleted.retain(|deleted| deleted.stream != id.stream);
            self.streams.retain(|_, ids| {
                ids.retain(|stream| *stream != id.stream);
                !ids.is_empty()
            });
        }
        !is_used
    }

    pub(super) fn get(&self, id: &PartitionId) -> Option<&Arc<PartitionRecord>> {
        self.by_id.get(id).filter(|record| !record.status.is_deleted())
    }

    /// The open partition of a name. Of several, the last one counts under a coordinator, and none
    /// without.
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

    /// One error for each name that several partitions have although names must be unique.
    pub(super) fn ambiguous_names(&self) -> impl Iterator<Item = CreateError> {
        let shared = self.names.iter().filter(|(_, holders)| holders.len() > 1);
        shared.filter_map(|(name, _)| self.find(name).err())
    }

    /// The copies that take no part in their partition.
    pub(super) fn failed(&self) -> Vec<(PartitionId, CopyFault)> {
        let refused = self.refused.iter().map(|(id, _)| (*id, CopyFault::SetAside));
        let open = self.records().filter_map(|record| Some((record.id, record.status.fault()?)));
        let missing = self.missing().iter().map(|id| (*id, CopyFault::Missing));
        refused.chain(missing).chain(open).collect()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Arc<PartitionRecord>> {
        self.by_id.values().filter(|record| !record.status.is_deleted())
    }

    fn reserve(&mut self, name: &PartitionName, id: PartitionId) -> Entry {
        self.note_name(name, id);
        let creation = || Creation { name: name.clone(), requests: 0 };
        self.creating.entry(id).or_insert_with(creation).requests += 1;
        Entry::Reserved(id)
    }

    /// The stream id stays noted if the creation fails: the next attempt then meets whatever files
    /// this one left.
    fn note_name(&mut self, name: &PartitionName, id: PartitionId) {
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

    /// The name of a partition that is open or being created.
    fn name_of(&self, id: &PartitionId) -> Option<&PartitionName> {
        let open = self.get(id).map(|record| &record.name);
        open.or_else(|| self.creating.get(id).map(|creation| &creation.name))
    }

    fn holders(&self, name: &PartitionName) -> impl Iterator<Item = PartitionId> {
        let noted = self.names.get(name).into_iter().flatten();
        noted.copied().filter(|id| self.name_of(id).is_some())
    }

    fn is_refused(&self, id: &PartitionId) -> bool {
        self.refused.iter().any(|(refused, _)| refused == id)
    }

    /// An id of the name's stream under which no partition has, or ever had, the name's index.
    fn usable_stream(&self, name: &PartitionName) -> Option<StreamId> {
        let is_unused = |stream: &StreamId| {
            let id = PartitionId { stream: *stream, index: name.index };
            !self.by_id.contains_key(&id)
                && !self.creating.contains_key(&id)
                && !self.deleted.contains(&id)
                && !self.is_refused(&id)
        };
        self.streams.get(&name.stream)?.iter().copied().find(is_unused)
    }

    /// The name of a partition which shows that `id`, or its stream id, does not belong to `name`.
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

    /// Refuses a name that a partition set aside has, or may have. One that has lost its checkpoint
    /// has lost its name too, and only its stream's other partitions tell. If there are none, it
    /// may be any partition that would need a fresh stream id.
    fn check_set_aside(&self, name: &PartitionName, is_fresh: bool) -> Result<(), CreateError> {
        let may_have_it = |(id, set_aside): &&(PartitionId, SetAside)| match &set_aside.partition {
            Some(known) => known == name,
            None => {
                let stream = self.streams.iter().find(|(_, ids)| ids.contains(&id.stream));
                id.index == name.index
                    && stream.map_or(is_fresh, |(known, _)| *known == name.stream)
            }
        };
        match self.refused.iter().find(may_have_it) {
            None => Ok(()),
            Some((_, SetAside { path, .. })) => {
                Err(CreateError::NameSetAside { name: name.clone(), path: path.clone() })
            }
        }
    }
}

/// Every id that a partition of `stream` can have.
fn all_of(stream: StreamId) -> RangeInclusive<PartitionId> {
    let id = |index| PartitionId { stream, index: PartitionIndex(index) };
    id(0)..=id(u32::MAX)
}

fn push_new<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}
