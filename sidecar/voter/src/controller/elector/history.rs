//! Adds to the history the successors that elected themselves and were replaced before any leader
//! heard of them.
//!
//! Each one that served has its marker in the log of every later owner, which reports it. No
//! election waits for this.

use palisade_engine::Epoch;
use palisade_sidecar_metadata::state::{HISTORY_MAX, PartitionId, View};

use super::Elector;

/// The number of epochs in one command, which is limited to 256 KiB.
const UNSEEN_MAX: usize = 4096;

impl Elector {
    /// Records the self-elected epochs in the log of an owner that serves.
    pub fn tell_self_elected(&mut self, id: PartitionId, epochs: impl IntoIterator<Item = Epoch>) {
        let told = self.unseen.entry(id).or_default();
        for epoch in epochs {
            told.insert(epoch);
            if told.len() > HISTORY_MAX {
                told.pop_first();
            }
        }
    }

    /// Forgets the epochs that the histories already have or would not keep, and returns those that
    /// can be added now.
    pub(super) fn find_unseen(&mut self, view: &View) -> Vec<(PartitionId, Epoch)> {
        let mut found = Vec::new();
        self.unseen.retain(|id, told| {
            let Some(partition) = view.partition(*id) else { return false };
            told.retain(|epoch| partition.history_lacks(*epoch));
            let over = told.iter().filter(|epoch| partition.has_owner_after(**epoch));
            found.extend(over.map(|epoch| (*id, *epoch)).take(UNSEEN_MAX - found.len()));
            !told.is_empty()
        });
        found
    }
}
