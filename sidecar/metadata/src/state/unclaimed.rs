//! The storage that nodes have and that recovered metadata does not know (metadata layout 11).
//!
//! After a recovery, every node reports its streams. One rule then covers streams, added
//! partitions, consumer groups and transaction coordinators: no partition is created under a name
//! while a node has, or may have, unclaimed partitions of that name.

use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::shared_map::SharedMap;
use super::{Duty, GROUPS_SUFFIX, Node, Refusal, Stream, StreamRole, View};

/// The most streams in one part of an inventory, so that the part fits a log entry.
const PART_STREAMS_MAX: usize = 512;

/// A stream of which a node has replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldStream {
    /// The stream's id.
    pub uuid: Uuid,
    /// The stream's name.
    pub name: String,
    /// The highest index among the node's partitions of the stream.
    pub index_last: u32,
}

/// A part of the list of a node's streams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    streams: Vec<HeldStream>,
    is_last: bool,
}

impl Inventory {
    /// Splits a node's streams into parts. There is at least one.
    #[must_use]
    pub fn parts(streams: &[HeldStream]) -> Vec<Inventory> {
        let part = |streams: &[HeldStream]| Inventory { streams: streams.to_vec(), is_last: false };
        let mut parts = Vec::from_iter(streams.chunks(PART_STREAMS_MAX).map(part));
        parts.push(Inventory { streams: Vec::new(), is_last: true });
        parts
    }
}

/// One directory's share of an unclaimed stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Holding {
    node: NodeId,
    storage: StorageId,
    stream: HeldStream,
}

impl Holding {
    /// A holding stops counting with its disk or its node, and counts again if they return.
    fn holder<'a>(&self, view: &'a View) -> Option<&'a Node> {
        let node = view.node(self.node)?;
        let is_present = node.storage == self.storage && !is_given_up(node);
        (is_present && is_unknown(&self.stream, view)).then_some(node)
    }
}

/// What the nodes have reported since a recovery. It is empty in a cluster that has had none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unclaimed {
    /// The nodes that have not reported all their streams.
    awaited: SharedMap<NodeId, ()>,
    by_name: SharedMap<String, Vec<Holding>>,
}

impl Unclaimed {
    /// Returns the nodes whose reports keep all new partitions from being created.
    pub fn awaited<'a>(&'a self, view: &'a View) -> impl Iterator<Item = &'a Node> {
        self.awaited.keys().filter_map(|id| view.node(*id)).filter(|node| !is_given_up(node))
    }

    /// Returns each stream that has unclaimed partitions, once for each node that has some.
    pub fn streams<'a>(&'a self, view: &'a View) -> impl Iterator<Item = (NodeId, Uuid)> {
        let holdings = self.by_name.values().flatten();
        holdings.filter_map(|holding| Some((holding.holder(view)?.id, holding.stream.uuid)))
    }

    /// Returns the names of the streams that have unclaimed partitions.
    pub fn names<'a>(&'a self, view: &'a View) -> impl Iterator<Item = &'a str> {
        self.by_name
            .keys()
            .map(String::as_str)
            .filter(|name| self.held(view, name).next().is_some())
    }

    /// Returns whether a node has, or may have, consumer groups of the log `name` that the metadata
    /// does not know. No group may then count as having no position. The log may be unclaimed too,
    /// and served by a node that has elected itself.
    pub fn hides_groups_of(&self, view: &View, name: &str) -> bool {
        let lacks_groups =
            |stream: &Stream| stream.role() == StreamRole::Log && view.groups_of(stream).is_none();
        let is_in_doubt = || {
            let name = format!("{name}{GROUPS_SUFFIX}");
            self.held(view, &name).next().is_some() || self.awaited(view).next().is_some()
        };
        !(self.by_name.is_empty() && self.awaited.is_empty())
            && view.stream_by_name(name).is_none_or(lacks_groups)
            && is_in_doubt()
    }

    /// Returns a node that has another stream with the name of the known `stream`.
    pub fn holder_of_namesake<'a>(&'a self, view: &'a View, stream: &Stream) -> Option<&'a Node> {
        let mut held = self.held(view, &stream.name);
        held.find(|(held, _)| held.uuid != stream.uuid).map(|(_, node)| node)
    }

    /// Returns as much of a node's report as would change this record, if anything would.
    #[must_use]
    pub fn news_in(&self, view: &View, node: NodeId, mut part: Inventory) -> Option<Inventory> {
        let storage = view.node(node)?.storage;
        part.streams.retain(|stream| {
            let holding = Holding { node, storage, stream: stream.clone() };
            is_unknown(stream, view) && !self.holdings(&stream.name).contains(&holding)
        });
        let ends_wait = part.is_last && self.awaited.get(&node).is_some();
        (ends_wait || !part.streams.is_empty()).then_some(part)
    }

    /// Refuses new partitions of the stream `name` if they might replace those on a node.
    pub(super) fn check_free(&self, view: &View, name: &str) -> Result<(), Refusal> {
        // A stream grows regardless of a namesake, whose partitions have other ids.
        let current = view.stream_by_name(name);
        let is_replaced = |held: &HeldStream| current.is_none_or(|stream| stream.uuid == held.uuid);
        let found = self.held(view, name).find(|(held, _)| is_replaced(held));
        if let Some((_, Node { name: node, .. })) = found {
            let adopted = name.strip_suffix(GROUPS_SUFFIX).unwrap_or(name);
            let rule = format!(
                "node {node} has partitions of {name} that the recovered metadata does not know, \
                 and this change would hide them; take them back with `palisade stream adopt \
                 {adopted}`"
            );
            return Err(Refusal::BadChange { rule });
        }
        let Some(Node { name: node, .. }) = self.awaited(view).next() else { return Ok(()) };
        let what = format!(
            "whether node {node} has partitions of {name} that the recovered metadata lacks; \
             start that node with this release, or give it up with `palisade node drain {node} \
             --replicas`"
        );
        Err(Refusal::CannotKnow { what })
    }

    /// Refuses to delete a stream without its unclaimed groups, which the next stream of that name
    /// could adopt. If a node has such a stream already, the groups may be its own.
    pub(super) fn check_deletion(&self, view: &View, stream: &Stream) -> Result<(), Refusal> {
        if !self.hides_groups_of(view, &stream.name)
            || self.holder_of_namesake(view, stream).is_some()
        {
            return Ok(());
        }
        self.check_free(view, &format!("{}{GROUPS_SUFFIX}", stream.name))
    }

    /// Returns the known streams whose names a node, in its first report since the recovery, has for
    /// other streams. A lost change has probably deleted them.
    pub(super) fn superseded_by(&self, view: &View, node: NodeId, part: &Inventory) -> Vec<Uuid> {
        let reported = part.streams.iter().filter(|_| self.awaited.get(&node).is_some());
        let known = |held: &HeldStream| {
            let stream = view.stream_by_name(&held.name)?;
            (stream.uuid != held.uuid && stream.role() != StreamRole::Groups).then_some(stream.uuid)
        };
        reported.filter(|held| is_unknown(held, view)).filter_map(known).collect()
    }

    /// Returns whether a node has reported the stream, and no other node remains to be heard.
    pub(super) fn is_complete_for(&self, view: &View, name: &str, uuid: Uuid) -> bool {
        self.holdings(name).iter().any(|holding| holding.stream.uuid == uuid)
            && self.awaited(view).next().is_none()
    }

    pub(super) fn expect(&mut self, node: NodeId) {
        self.awaited.insert(node, ());
    }

    pub(super) fn take(&mut self, node: NodeId, storage: StorageId, part: &Inventory) {
        for stream in &part.streams {
            let mut holdings = self.holdings(&stream.name).to_vec();
            holdings.retain(|known| {
                (known.node, known.storage, known.stream.uuid) != (node, storage, stream.uuid)
            });
            holdings.push(Holding { node, storage, stream: stream.clone() });
            self.by_name.insert(stream.name.clone(), holdings);
        }
        if part.is_last {
            self.awaited.remove(&node);
        }
    }

    /// Forgets the holdings of a stream that now has `partitions`.
    pub(super) fn claim(&mut self, name: &str, uuid: Uuid, partitions: u32) {
        let Some(mut holdings) = self.by_name.remove(name) else { return };
        holdings.retain(|Holding { stream, .. }| {
            stream.uuid != uuid || stream.index_last >= partitions
        });
        if !holdings.is_empty() {
            self.by_name.insert(name.to_owned(), holdings);
        }
    }

    /// Returns the unclaimed streams of that name, once for each node that has some of one.
    fn held<'a>(
        &'a self,
        view: &'a View,
        name: &str,
    ) -> impl Iterator<Item = (&'a HeldStream, &'a Node)> + use<'a> {
        let holdings = self.holdings(name).iter();
        holdings.filter_map(|holding| Some((&holding.stream, holding.holder(view)?)))
    }

    fn holdings(&self, name: &str) -> &[Holding] {
        self.by_name.get(name).map_or(&[], Vec::as_slice)
    }
}

fn is_unknown(held: &HeldStream, view: &View) -> bool {
    let known = view.stream(held.uuid).map_or(0, |stream| stream.partitions.len());
    held.index_last as usize >= known && view.tombstone(held.uuid).is_none()
}

fn is_given_up(node: &Node) -> bool {
    node.duty == Duty::Retired || (node.gone && node.duty == Duty::Emptying)
}

#[cfg(test)]
#[path = "unclaimed_tests.rs"]
mod tests;
