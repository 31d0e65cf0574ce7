//! The sessions that have loaded a position after its partition lost records. Any other session
//! may still count the lost records, so it must not store a position there. No I/O.

use palisade_engine::groups::{Position, StreamView};
use palisade_sidecar_metadata::host::HashMap;

/// At this size the table is cleared. A forgotten session is refused once, and loads again.
const ENTRIES_MAX: usize = 100_000;

/// The loss generation that each session has seen, by group and partition.
#[derive(Debug, Default)]
pub(super) struct Informed(HashMap<(u64, String, u32), u64>);

impl Informed {
    /// Records that a session has loaded these positions under `view`.
    pub(super) fn note(&mut self, session: u64, positions: &[Position], view: &StreamView) {
        if self.0.len() >= ENTRIES_MAX {
            self.0.clear();
        }
        for Position { group, partition, .. } in positions.iter().filter(|it| it.predates_loss) {
            let seen = view.logs[partition].loss_generation;
            self.0.insert((session, group.clone(), *partition), seen);
        }
    }

    /// Returns whether the session knows of the partition's last loss. That counts for one store.
    pub(super) fn take(
        &mut self,
        session: u64,
        group: &str,
        partition: u32,
        view: &StreamView,
    ) -> bool {
        let seen = self.0.remove(&(session, group.to_owned(), partition));
        seen.is_some() && seen == view.logs.get(&partition).map(|log| log.loss_generation)
    }
}
