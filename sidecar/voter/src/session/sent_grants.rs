//! The grants that one session has been sent, and the metadata that they were made from. No I/O.
//!
//! A node may own 100,000 partitions, of which a change affects a few. Views share their unchanged
//! partitions, so comparing addresses finds the few without building every grant again.

use std::sync::Arc;

use palisade_sidecar_metadata::state::{Partition, PartitionId, StreamSettings, View};
use palisade_sidecar_metadata::wire::session::{GrantFrame, Push};

use super::convert::{frame_of, key_of, point_of};
use crate::controller::{GrantSet, Run};

/// Everything that can change in a grant.
#[derive(Debug)]
struct Source {
    id: PartitionId,
    partition: Arc<Partition>,
    settings: StreamSettings,
}

#[derive(Debug, Default)]
pub(super) struct SentGrants {
    grants: GrantSet,
    grants_index: Option<u64>,
    /// Sorted by id.
    sources: Vec<Source>,
}

impl SentGrants {
    /// Returns the pushes that bring the node's `run` to `view`.
    pub(super) fn bring_to(&mut self, view: &View, run: Run) -> Vec<Push> {
        let at = point_of(view);
        let grants_index = view.node(run.node).map(|node| node.grants_index);
        match self.grants.pushed() {
            Some(pushed) if at <= pushed => return Vec::new(),
            Some(_) if grants_index == self.grants_index => return self.grants.change(at, []),
            _ => self.grants_index = grants_index,
        }
        let changed = self.find_changes(view, run).into_iter();
        let pushes = self.grants.change(at, changed.map(|id| (key_of(id), grant(view, run, id))));
        debug_assert!(self.grants.held().cloned().eq(all_grants(view, run)));
        pushes
    }

    /// Returns the partitions that the node has gained or lost, or whose source has changed.
    fn find_changes(&mut self, view: &View, run: Run) -> Vec<PartitionId> {
        let mut changed = Vec::new();
        let room = Vec::with_capacity(self.sources.len());
        let mut earlier = std::mem::replace(&mut self.sources, room).into_iter().peekable();
        let mut stream = None;
        for id in owned(view, run) {
            while let Some(lost) = earlier.next_if(|source| source.id < id) {
                changed.push(lost.id);
            }
            if stream.is_none_or(|(uuid, _)| uuid != id.stream) {
                stream = view.stream(id.stream).map(|found| (id.stream, found));
            }
            let (_, stream) = stream.expect("an owned partition has a stream");
            let partition = &stream.partitions[id.index as usize];
            let settings = stream.settings_in_force();
            let unchanged = earlier.next_if(|source| source.id == id).filter(|source| {
                Arc::ptr_eq(&source.partition, partition) && source.settings == settings
            });
            self.sources.push(unchanged.unwrap_or_else(|| {
                changed.push(id);
                Source { id, partition: partition.clone(), settings }
            }));
        }
        changed.extend(earlier.map(|lost| lost.id));
        changed
    }
}

/// A run that another has replaced owns nothing.
fn owned(view: &View, run: Run) -> impl Iterator<Item = PartitionId> {
    let node = view.node(run.node).filter(|node| node.incarnation == run.incarnation);
    node.into_iter().flat_map(|node| view.owned(node.id))
}

fn grant(view: &View, run: Run, id: PartitionId) -> Option<GrantFrame> {
    let is_current = view.node(run.node)?.incarnation == run.incarnation;
    let grant = view.grant(id).filter(|grant| grant.epoch.node() == Some(run.node))?;
    // An epoch belongs to one incarnation (`PROTOCOL.md` 3), so skip the grants of any other.
    (is_current && grant.incarnation == run.incarnation).then(|| frame_of(grant))
}

fn all_grants(view: &View, run: Run) -> impl Iterator<Item = GrantFrame> {
    let grants = view.grants_for(run.node).into_iter();
    grants.filter(move |grant| grant.incarnation == run.incarnation).map(frame_of)
}
