//! Lists what a log remembers of its producers.

use palisade_engine_format::ProducerEntry;

use super::PartitionLog;

impl PartitionLog {
    /// Returns the remembered batches that are committed, in log order.
    pub(crate) fn producer_entries(&self) -> Vec<ProducerEntry> {
        let sequencer = &self.state.borrow().sequencer;
        sequencer.producers().entries_below(sequencer.watermarks().committed)
    }
}
