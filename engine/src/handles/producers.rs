//! Describes the producers that a partition remembers.

use std::collections::BTreeMap;

use palisade_engine_format::{Producer, ProducerEntry, WallTime};
use palisade_engine_store::ReadError;

use super::partition::Partition;
use crate::shard::Query;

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

impl Partition {
    /// Returns the producers that this replica remembers, ordered by their ids. A follower answers
    /// too, and may lag behind its owner.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Closed`].
    pub async fn producers(&self) -> Result<Vec<ProducerStatus>, ReadError> {
        let mut last = BTreeMap::new();
        // The entries are in log order, and the one with id 0 stands for no producer.
        for entry in self.query(Query::ProducerEntries).await? {
            let ProducerEntry { producer, records, append_time, .. } = entry;
            last.insert(producer.id, ProducerStatus { producer, records, append_time });
        }
        last.remove(&0);
        Ok(last.into_values().collect())
    }
}
