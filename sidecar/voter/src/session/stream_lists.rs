//! The lists of streams that one session has been sent. No I/O.

use palisade_sidecar_metadata::state::View;
use palisade_sidecar_metadata::wire::session::FromVoter;
use palisade_sidecar_metadata::wire::session::MetadataPoint;

/// Each list is `None` until its first message, which replaces that of the node's last session.
#[derive(Debug, Default)]
pub(super) struct SentStreamLists {
    restoring: Option<Vec<u128>>,
    unclaimed: Option<Vec<u128>>,
}

impl SentStreamLists {
    /// Returns a message for each list that has changed.
    pub(super) fn bring_to(&mut self, view: &View, unclaimed: Vec<u128>) -> Vec<FromVoter> {
        let has_changed = self.unclaimed.replace(unclaimed.clone()).as_ref() != Some(&unclaimed);
        let unclaimed = has_changed.then_some(FromVoter::Unclaimed(unclaimed));
        self.restoring(view).into_iter().chain(unclaimed).collect()
    }

    /// Every node gets the whole list, since it may serve a stream that the metadata does not grant
    /// it: until it has applied a revocation, or after it has elected itself.
    fn restoring(&mut self, view: &View) -> Option<FromVoter> {
        let streams: Vec<_> = view.closed_for_restore().map(|stream| stream.as_u128()).collect();
        let at = MetadataPoint { lineage: view.lineage, index: view.index };
        (self.restoring.replace(streams.clone()).as_ref() != Some(&streams))
            .then_some(FromVoter::Restoring { at, streams })
    }
}
