//! The lists of streams that one session of wire version 16 has been sent. No I/O.

use palisade_sidecar_metadata::state::{NodeId, View};
use palisade_sidecar_metadata::wire::directory::DirectoryAnswer;
use palisade_sidecar_metadata::wire::session::MetadataPoint;

/// Each list is `None` until its first message, which replaces that of the node's last session.
#[derive(Debug, Default)]
pub(super) struct SentStreamLists {
    grants_index: Option<u64>,
    restoring: Option<Vec<u128>>,
    unclaimed: Option<Vec<u128>>,
}

impl SentStreamLists {
    /// Returns a message for each list that has changed.
    pub(super) fn bring_to(
        &mut self,
        view: &View,
        node: NodeId,
        unclaimed: Vec<u128>,
    ) -> Vec<DirectoryAnswer> {
        let has_changed = self.unclaimed.replace(unclaimed.clone()).as_ref() != Some(&unclaimed);
        let unclaimed = has_changed.then_some(DirectoryAnswer::Unclaimed(unclaimed));
        self.restoring(view, node).into_iter().chain(unclaimed).collect()
    }

    fn restoring(&mut self, view: &View, node: NodeId) -> Option<DirectoryAnswer> {
        let grants_index = view.node(node).map(|it| it.grants_index);
        let has_same_grants =
            std::mem::replace(&mut self.grants_index, grants_index) == grants_index;
        // A restore begins with a change of the grants, but a label can be removed without one.
        if has_same_grants && self.restoring.as_ref().is_some_and(Vec::is_empty) {
            return None;
        }
        let mut owned: Vec<_> = view.owned(node).map(|it| it.stream).collect();
        owned.dedup();
        let restoring = owned.into_iter().filter(|stream| view.is_closed_for_restore(*stream));
        let streams: Vec<_> = restoring.map(|stream| stream.as_u128()).collect();
        let at = MetadataPoint { lineage: view.lineage, index: view.index };
        (self.restoring.replace(streams.clone()).as_ref() != Some(&streams))
            .then_some(DirectoryAnswer::Restoring { at, streams })
    }
}
