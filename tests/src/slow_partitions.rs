//! Partitions that share their shard's table and packs, with a record of what each must hold.
//!
//! The content of a record follows from its partition and offset, so any process can check it.

use std::cell::Cell;
use std::ops::Range;

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::{AppendOptions, Engine, EngineConfig, Offset, Partition, PartitionName};

use crate::log::{Damage, check_subscription, read_log};
use crate::workload::batch;
use crate::world::name;

/// A shard with at most this many partitions packs none of them.
pub const FEW_PARTITIONS: usize = 4;

/// Makes the journal so small that a few appends fill a pack, and a few packs make a merge.
pub fn small_journal(config: &mut EngineConfig) {
    config.limits.journal_bytes = 128 << 10;
}

/// Makes the journal the smallest that has bulk files.
pub fn medium_journal(config: &mut EngineConfig) {
    config.limits.journal_bytes = 1 << 20;
}

/// The partitions `s/0`, `s/1` and so on.
#[derive(Debug)]
pub struct SlowPartitions {
    record_bytes: usize,
    /// The probability that a record has only 100 bytes.
    short_share: f64,
    /// For each partition, the offsets that must be readable: from the highest trim that was
    /// requested to the last acknowledgement. `None` once its deletion was requested.
    required: Vec<Cell<Option<(u64, u64)>>>,
}

impl SlowPartitions {
    /// Describes `count` empty partitions.
    #[must_use]
    pub fn new(count: usize, record_bytes: usize) -> SlowPartitions {
        let required = vec![Cell::new(Some((0, 0))); count];
        SlowPartitions { record_bytes, short_share: 0.0, required }
    }

    /// Makes about this share of the records 100 bytes long.
    #[must_use]
    pub fn with_short_records(self, short_share: f64) -> SlowPartitions {
        SlowPartitions { short_share, ..self }
    }

    /// The name of a partition.
    #[must_use]
    pub fn name(index: usize) -> PartitionName {
        name(&format!("s/{index}"))
    }

    /// The record that a partition has at `offset`.
    #[must_use]
    pub fn record(&self, index: usize, offset: u64) -> Bytes {
        let seed = (index as u64) << 40 | offset;
        let is_short = fastrand::Rng::with_seed(!seed).f64() < self.short_share;
        let mut record = vec![0; if is_short { 100 } else { self.record_bytes }];
        fastrand::Rng::with_seed(seed).fill(&mut record);
        record.into()
    }

    /// Opens the partitions that were not deleted, after enough others to make these packed.
    pub async fn open(&self, engine: &Engine) -> Vec<Partition> {
        for index in 0..FEW_PARTITIONS * engine.config().shards {
            engine.open_partition(&name(&format!("empty/{index}"))).await.expect("it opens");
        }
        let open = async |index| engine.open_partition(&Self::name(index)).await.expect("it opens");
        let is_kept = |index: &usize| self.required[*index].get().is_some();
        join_all((0..self.required.len()).filter(is_kept).map(open)).await
    }

    fn index_of(partition: &Partition) -> usize {
        partition.id().index.0 as usize
    }

    fn update(&self, partition: &Partition, change: impl FnOnce(u64, u64) -> (u64, u64)) {
        let required = &self.required[Self::index_of(partition)];
        required.set(required.get().map(|(start, end)| change(start, end)));
    }

    /// Appends one record to a partition.
    ///
    /// # Errors
    ///
    /// The append's error.
    pub async fn append(&self, partition: &Partition) -> Result<(), AppendError> {
        let offset = partition.watermarks().log_end.0;
        let record = self.record(Self::index_of(partition), offset);
        let appended = partition.append(batch(&[record]), AppendOptions::default()).await?;
        assert_eq!(appended.base_offset.0, offset);
        self.note_acknowledged(Self::index_of(partition), offset + 1);
        Ok(())
    }

    /// Records that another process had a partition's records acknowledged up to `end`.
    pub fn note_acknowledged(&self, index: usize, end: u64) {
        let required = &self.required[index];
        required.set(required.get().map(|(start, known)| (start, known.max(end))));
    }

    /// Records that a trim to `to` was requested.
    pub fn note_trim(&self, index: usize, to: u64) {
        let required = &self.required[index];
        required.set(required.get().map(|(start, end)| (start.max(to), end)));
    }

    /// Appends one record to each of `partitions` at once, `rounds` times.
    pub async fn append_rounds(&self, partitions: &[Partition], rounds: u64) {
        for _ in 0..rounds {
            let appended = join_all(partitions.iter().map(|it| self.append(it))).await;
            appended.into_iter().for_each(|appended| appended.expect("the append succeeds"));
        }
    }

    /// Trims a partition.
    pub async fn trim(&self, partition: &Partition, to: u64) {
        self.note_trim(Self::index_of(partition), to);
        partition.trim(Offset(to)).await.expect("the trim succeeds");
    }

    /// Truncates a partition. Later records get the same content again.
    pub async fn truncate(&self, partition: &Partition, to: u64) {
        self.update(partition, |start, end| (start, end.min(to)));
        partition.truncate(Offset(to)).await.expect("the truncation succeeds");
    }

    /// Deletes a partition.
    pub async fn delete(&self, engine: &Engine, partition: &Partition) {
        self.required[Self::index_of(partition)].set(None);
        engine.delete_partition(partition.id()).await.expect("the deletion succeeds");
    }

    /// Checks every record of every partition. Returns the damaged ranges, with their partitions.
    pub async fn check_readable(&self, engine: &Engine) -> Vec<(usize, Damage)> {
        let mut damage = Vec::new();
        let mut logs = Vec::new();
        for (index, required) in self.required.iter().enumerate() {
            let Some(partition) = engine.find(&Self::name(index)) else {
                assert!(required.get().is_none_or(|(_, end)| end == 0), "s/{index} is gone");
                continue;
            };
            let log = read_log(&partition).await.expect("the read succeeds");
            if let Some((start, end)) = required.get() {
                let found: Range<u64> = log.log_start..log.committed;
                assert!(found.start <= start && found.end >= end, "s/{index}: {found:?}, {end}");
            }
            for (offset, record) in log.records() {
                assert!(record == self.record(index, offset), "s/{index} differs at {offset}");
            }
            // Records that were served must stay, too.
            self.note_acknowledged(index, log.committed);
            damage.extend(log.damage.iter().map(|range| (index, range.clone())));
            logs.push((partition, log));
        }
        check_subscription(&logs).await;
        damage
    }

    /// Checks that the engine opened without a loss, and has every record.
    pub async fn check(&self, engine: &Engine) {
        let report = engine.report();
        assert!(report.set_aside.is_empty(), "{:?}", report.set_aside);
        for recovery in report.partitions.iter().filter_map(|opened| opened.recovery.as_ref()) {
            assert!(recovery.lost.is_empty(), "{recovery:?}");
        }
        assert_eq!(self.check_readable(engine).await, Vec::new());
    }
}
