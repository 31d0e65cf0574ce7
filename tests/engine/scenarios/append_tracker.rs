//! Tracks which appends a log must keep. All crash scenarios share this check.

use bytes::Bytes;
use palisade_engine::error::AppendError;
use palisade_engine::{AppendOptions, Partition};
use palisade_tests::{ReadLog, Workload, batch};

/// The appends of a partition in call order, and how many records are guaranteed.
///
/// The log must hold a prefix of them, in whole batches, that includes every guaranteed record.
#[derive(Debug, Default)]
pub(crate) struct AppendTracker {
    submitted: Vec<Vec<Bytes>>,
    /// The number of records that were acknowledged as durable or served to a reader.
    guaranteed: u64,
}

impl AppendTracker {
    /// Appends batches sequentially, each after the previous one is acknowledged.
    pub(crate) async fn append(
        &mut self,
        partition: &Partition,
        workload: &mut Workload,
        batches: usize,
    ) {
        for _ in 0..batches {
            self.append_at_once(partition, vec![workload.some()]).await.expect("no fault occurs");
        }
    }

    /// Appends batches without waiting between them, and returns the first error. After a device
    /// error, no later batch may be acknowledged (L22).
    pub(crate) async fn append_at_once(
        &mut self,
        partition: &Partition,
        batches: Vec<Vec<Bytes>>,
    ) -> Result<(), AppendError> {
        let mut expected = self.submitted_end();
        self.submitted.extend(batches.iter().cloned());
        let append =
            |records: &Vec<Bytes>| partition.append(batch(records), AppendOptions::default());
        let appends: Vec<_> = batches.iter().map(append).collect();
        let mut refused = None;
        for (append, records) in appends.into_iter().zip(&batches) {
            match (append.await, &refused) {
                (Ok(appended), None) => {
                    assert_eq!(appended.base_offset.0, expected);
                    expected += records.len() as u64;
                    self.guaranteed = expected;
                }
                (Ok(appended), Some(AppendError::Unknown { .. } | AppendError::Stopped { .. })) => {
                    panic!("{appended:?} was acknowledged after {refused:?}")
                }
                // After `Busy`, a later batch may succeed.
                (Ok(_), Some(_)) => {}
                (Err(error), _) => {
                    refused.get_or_insert(error);
                }
            }
        }
        refused.map_or(Ok(()), Err)
    }

    /// Checks a log. All records in it are guaranteed from now on, because they were read.
    pub(crate) fn check(&mut self, log: &ReadLog) {
        let found = log.whole();
        let end = found.len() as u64;
        assert!(
            end >= self.guaranteed,
            "{} records were guaranteed, {end} are left",
            self.guaranteed
        );
        let mut submitted = self.submitted.iter();
        let mut known = Vec::new();
        while (known.len() as u64) < end {
            let batch = submitted.next();
            known.extend_from_slice(batch.expect("the log holds more than was ever appended"));
        }
        assert!(known == found, "the log holds wrong records or a partial batch");
        let kept = self.submitted.len() - submitted.count();
        self.submitted.truncate(kept);
        self.guaranteed = end;
    }

    /// The log end if every submitted batch is in the log.
    pub(crate) fn submitted_end(&self) -> u64 {
        self.submitted.iter().map(|records| records.len() as u64).sum()
    }
}
