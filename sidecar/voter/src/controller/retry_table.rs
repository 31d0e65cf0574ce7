//! Tracks when each node was last sent a request, and backs off exponentially.
//!
//! A node that is creating ten thousand partitions answers late. If every pass repeated the
//! request, the node would soon spend all its time on duplicates, so each wait is twice the
//! previous one.

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::host::HashMap;

use super::clock_reading::Reading;
use super::input::ElectorInput;

/// The longest wait, as a multiple of the first.
const BACKOFF_MAX: u32 = 16;

/// The retry state of one request that is sent to several nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct RetryTable(HashMap<NodeId, LastRequest>);

#[derive(Clone, Copy, Debug)]
struct LastRequest {
    at: Reading,
    /// The next wait, as a multiple of the first.
    backoff: u32,
}

impl RetryTable {
    /// Returns whether it is time to send the request to a node, for the first time or again.
    pub(crate) fn is_due(&self, node: NodeId, input: ElectorInput) -> bool {
        let is_over = |asked: &LastRequest| {
            input.now.since(asked.at) > input.rules.retry * asked.backoff.clamp(1, BACKOFF_MAX)
        };
        self.0.get(&node).is_none_or(is_over)
    }

    pub(crate) fn put(&mut self, node: NodeId, now: Reading) {
        let backoff = self.0.get(&node).map_or(1, |asked| (2 * asked.backoff).min(BACKOFF_MAX));
        self.0.insert(node, LastRequest { at: now, backoff: backoff.max(1) });
    }

    /// Resets the backoff of a node that answered but could not comply yet.
    pub(crate) fn note_answer(&mut self, node: NodeId) {
        if let Some(asked) = self.0.get_mut(&node) {
            asked.backoff = 0;
        }
    }

    /// Makes the request due at once, because it may never have reached the node.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}
