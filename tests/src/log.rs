//! Reads a whole partition, and checks that every offset is either readable or reported as damaged.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::id::Position;
use palisade_engine::{Delivery, Offset, Partition, Read, StoredBatch, Subscription};

/// A damaged range, as a read reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub path: PathBuf,
    /// The damaged byte range.
    pub positions: Range<Position>,
    /// The offsets of the damaged records.
    pub offsets: Range<u64>,
}

/// The result of reading a whole partition.
#[derive(Clone, Debug, Default)]
pub struct ReadLog {
    /// The log start.
    pub log_start: u64,
    /// The committed offset, where reads stop.
    pub committed: u64,
    /// Its batches in order.
    pub batches: Vec<StoredBatch>,
    /// Its damaged ranges in order.
    pub damage: Vec<Damage>,
}

impl ReadLog {
    /// The readable records at or above the log start, by offset.
    #[must_use]
    pub fn records(&self) -> BTreeMap<u64, Bytes> {
        let record = |batch: &StoredBatch, (offset, record): (Offset, &[u8])| {
            (offset.0, batch.bytes().slice_ref(record))
        };
        let batches = self.batches.iter();
        let records = batches.flat_map(|batch| batch.iter().map(move |at| record(batch, at)));
        records.filter(|(offset, _)| *offset >= self.log_start).collect()
    }

    /// Returns all records in order. The log must start at 0 and have no damage.
    #[must_use]
    pub fn whole(&self) -> Vec<Bytes> {
        assert_eq!(self.log_start, 0);
        assert_eq!(self.damage, Vec::new());
        self.records().into_values().collect()
    }

    /// Asserts that every offset is either readable or reported as damaged.
    fn assert_nothing_is_missing(&self) {
        let mut expected = self.log_start;
        let records = self.records();
        while expected < self.committed {
            if records.contains_key(&expected) {
                expected += 1;
                continue;
            }
            let damage = self.damage.iter().find(|damage| damage.offsets.contains(&expected));
            let Some(damage) = damage else { panic!("offset {expected} is missing: {self:?}") };
            expected = damage.offsets.end;
        }
        assert_eq!(expected, self.committed, "{self:?}");
    }
}

/// Reads from the log start to the committed offset, and continues after each damaged range.
///
/// # Errors
///
/// Any read error other than corruption.
pub async fn read_log(partition: &Partition) -> Result<ReadLog, ReadError> {
    let start = partition.watermarks();
    let mut log = ReadLog {
        log_start: start.log_start.0,
        committed: start.committed.0,
        ..ReadLog::default()
    };
    let mut from = start.log_start;
    while from < start.committed {
        match partition.read(Read::from(from)).await {
            Ok(answer) => {
                assert!(answer.next_offset > from, "a read at {from} made no progress");
                // Copy the batches, so that the result does not pin the engine's memory.
                let copy = |batch: StoredBatch| {
                    let bytes = Bytes::copy_from_slice(batch.bytes());
                    StoredBatch::decode(&bytes).expect("a read returns valid batches")
                };
                log.batches.extend(answer.batches.into_iter().map(copy));
                from = answer.next_offset;
            }
            Err(ReadError::Corrupt { path, positions, offsets }) => {
                assert!(offsets.contains(&from), "{offsets:?} for a read at {from}");
                let offsets = from.0..offsets.end.0;
                from = Offset(offsets.end);
                log.damage.push(Damage { path, positions, offsets });
            }
            Err(error) => return Err(error),
        }
    }
    log.committed = log.committed.max(from.0);
    log.assert_nothing_is_missing();
    Ok(log)
}

/// Checks that one subscription finds what [`read_log`] has found in each partition, batches and
/// damage alike. The logs must not change meanwhile.
pub async fn check_subscription(logs: &[(Partition, ReadLog)]) {
    let mut subscription = Subscription::new();
    let mut rests = Vec::new();
    for (token, (partition, log)) in logs.iter().enumerate() {
        subscription.insert(token, partition, Offset(log.log_start));
        rests.push(log.batches.iter().map(StoredBatch::bytes));
    }
    while let deliveries = subscription.read().await
        && !deliveries.is_empty()
    {
        for Delivery { token, result, .. } in deliveries {
            let partition = &logs[token].0;
            match result {
                Ok(answer) => {
                    let is_next = |batch: &StoredBatch| rests[token].next() == Some(batch.bytes());
                    assert!(answer.batches.iter().all(is_next), "{} differs", partition.name());
                }
                Err(ReadError::Corrupt { offsets, .. }) => {
                    subscription.insert(token, partition, offsets.end)
                }
                Err(ReadError::Disk(_)) if partition.stopped().is_some() => {}
                Err(error) => panic!("{}: {error}", partition.name()),
            }
        }
    }
    assert_eq!(rests.iter().position(|rest| rest.len() > 0), None, "batches were left out");
}
