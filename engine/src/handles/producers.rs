//! Describes the producers that a partition remembers.

use std::collections::BTreeMap;

use palisade_engine_format::{Producer, ProducerEntry, WallTime};

/// The last committed batch of a producer in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerStatus {
    /// The producer, with the epoch and the sequence number of that batch.
    pub producer: Producer,
    /// The number of records in the batch.
    pub records: u32,
    /// When the batch was appended.
    pub append_time: WallTime,
}

impl ProducerStatus {
    /// Returns the last batch of each producer, ordered by id. `entries` are in log order.
    pub(super) fn last_of_each(entries: Vec<ProducerEntry>) -> Vec<ProducerStatus> {
        let mut last = BTreeMap::new();
        for ProducerEntry { producer, records, append_time, .. } in entries {
            last.insert(producer.id, ProducerStatus { producer, records, append_time });
        }
        // That entry only marks where producers were forgotten.
        last.remove(&0);
        last.into_values().collect()
    }
}
