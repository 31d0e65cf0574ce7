//! Which nodes were asked something, when, and how often without an answer. Pure.
//!
//! A node that makes ten thousand partitions answers late. Asked again at each turn it would soon do nothing but look for what
//! it is doing already, so each wait is twice as long as the one before.

use std::collections::BTreeMap;

use super::clock_reading::Reading;
use super::input::Sight;
use crate::state::NodeId;

/// A wait is at most so many times the first one.
const PATIENCE_MAX: u32 = 16;

/// One question, put to several nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Questions(BTreeMap<NodeId, Asked>);

#[derive(Clone, Copy, Debug)]
struct Asked {
    at: Reading,
    /// How many times the first wait the next one is.
    patience: u32,
}

impl Questions {
    /// Whether it is time to ask a node, for the first time or again.
    pub(crate) fn is_due(&self, node: NodeId, sight: Sight) -> bool {
        let is_over = |asked: &Asked| {
            sight.now.since(asked.at) > sight.rules.retry * asked.patience.clamp(1, PATIENCE_MAX)
        };
        self.0.get(&node).is_none_or(is_over)
    }

    pub(crate) fn put(&mut self, node: NodeId, now: Reading) {
        let patience = self.0.get(&node).map_or(1, |asked| (2 * asked.patience).min(PATIENCE_MAX));
        self.0.insert(node, Asked { at: now, patience: patience.max(1) });
    }

    /// A node answered, though not what is needed: it is asked again after the first wait.
    pub(crate) fn note_answer(&mut self, node: NodeId) {
        if let Some(asked) = self.0.get_mut(&node) {
            asked.patience = 0;
        }
    }

    /// What a node was asked may never have reached it.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }
}
