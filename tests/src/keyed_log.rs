//! The model of a compacted partition: every record that was appended, and what must remain.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use fastrand::Rng;
use palisade_engine::compaction::{Compaction, OpaqueFormat, RecordKey};
use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::{
    AppendOptions, Compression, Offset, Partition, Record, RecordBatch, RecordLayout, Setting,
    StoredBatch,
};

/// A key and its value. The value 0 is a tombstone.
pub type Write = (u8, u8);

/// An opaque format with three bytes for each record: its offset delta, key and value.
#[derive(Debug)]
pub struct Triples;

impl OpaqueFormat for Triples {
    fn keys(
        &self,
        payload: &Bytes,
        each: &mut dyn FnMut(RecordKey<'_>),
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let (records, []) = payload.as_chunks() else { return Err("not triples".into()) };
        for &[delta, key, value] in records {
            each(RecordKey::new(delta.into(), Some(&[key]), value == 0));
        }
        Ok(())
    }

    fn retain(
        &self,
        payload: &Bytes,
        keep: &[bool],
    ) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
        Ok(payload.chunks(3).zip(keep).filter(|it| *it.1).flat_map(|it| it.0).copied().collect())
    }
}

/// Turns compaction on, with this tombstone delay.
#[must_use]
pub fn compacted(tombstone_delay: Duration) -> Setting {
    let mut settings = Compaction::default();
    settings.tombstone_delay = tombstone_delay;
    Setting::Compaction(Some(settings))
}

/// Turns compaction on, with random settings.
pub fn draw_compaction(random: &mut Rng) -> Setting {
    let mut settings = Compaction::default();
    settings.dirty_percent = random.u8(..=100);
    let mut duration = || Duration::from_secs([0, 0, 0, 3, 15][random.usize(..5)]);
    (settings.lag_min, settings.tombstone_delay) = (duration(), duration());
    settings.lag_max = Some(duration()).filter(|it| !it.is_zero());
    Setting::Compaction(Some(settings))
}

/// The records of one partition, by offset.
#[derive(Debug)]
pub struct KeyedLog {
    value_bytes: usize,
    writes: RefCell<Vec<Write>>,
}

impl KeyedLog {
    /// Each value repeats its byte `value_bytes` times.
    #[must_use]
    pub fn new(value_bytes: usize) -> KeyedLog {
        KeyedLog { value_bytes, writes: RefCell::default() }
    }

    /// Encodes records in the engine's keyed layout.
    #[must_use]
    pub fn batch(&self, writes: &[Write]) -> RecordBatch {
        let mut builder = RecordBatch::builder();
        for &(key, value) in writes {
            let key = [key];
            let bytes = vec![value; self.value_bytes];
            let record = if value == 0 {
                Record::tombstone(&key)
            } else {
                Record::new(&bytes).with_key(&key)
            };
            builder.push_record(&record).expect("the batch is small");
        }
        builder.finish()
    }

    /// Appends each record as a batch of its own.
    pub async fn append(&self, partition: &Partition, writes: impl IntoIterator<Item = Write>) {
        for write in writes {
            self.send(partition, &[write], self.batch(&[write]))
                .await
                .expect("the append succeeds");
        }
    }

    /// Appends one batch in a random encoding, with some of the first `keys` keys.
    ///
    /// # Errors
    ///
    /// As [`Partition::append`].
    pub async fn append_random(
        &self,
        partition: &Partition,
        random: &mut Rng,
        keys: u8,
    ) -> Result<(), AppendError> {
        let count = random.u8(1..5);
        let writes: Vec<_> =
            (0..count).map(|_| (random.u8(..keys), random.u8(..).saturating_sub(80))).collect();
        let batch = match random.u8(..6) {
            0 => self.batch(&writes).compressed(Compression::Lz4),
            1 => self.batch(&writes).compressed(Compression::Zstd),
            2 => RecordBatch::opaque(
                (0..).zip(&writes).flat_map(|(at, it)| [at, it.0, it.1]).collect(),
                count.into(),
            ),
            _ => Ok(self.batch(&writes)),
        };
        self.send(partition, &writes, batch.expect("the batch is small")).await
    }

    async fn send(
        &self,
        partition: &Partition,
        writes: &[Write],
        batch: RecordBatch,
    ) -> Result<(), AppendError> {
        // A crash or a truncation may have dropped the model's last records.
        let end = partition.watermarks().log_end;
        self.writes.borrow_mut().splice(index(end).., writes.iter().copied());
        let options = AppendOptions { expected_offset: Some(end), ..AppendOptions::default() };
        partition.append(batch, options).await.map(drop)
    }

    /// Checks a replica that has caught up, and returns the offsets that still have a record.
    ///
    /// # Errors
    ///
    /// As [`Partition::read`].
    pub async fn check(&self, partition: &Partition) -> Result<Vec<usize>, ReadError> {
        let position = async || {
            let status = partition.compaction().await?;
            let watermarks = partition.watermarks();
            Ok::<_, ReadError>([
                watermarks.log_start,
                status.purged,
                status.cleaned,
                watermarks.committed,
            ])
        };
        let ([start, purged, cleaned, end], found) = loop {
            let before = position().await?;
            let found = self.read(partition, before[0]).await;
            if position().await? == before {
                break (before.map(index), found?);
            }
        };
        let writes = self.writes.borrow();
        let mut clean_keys = BTreeSet::new();
        for (&at, write) in &found {
            assert_eq!(*write, writes[at], "the record at {at} has changed");
            assert!(
                at >= cleaned || clean_keys.insert(write.0),
                "{at} repeats a key below {cleaned}"
            );
        }
        let latest: BTreeMap<_, _> = (start..end).map(|at| (writes[at].0, at)).collect();
        let replayed: BTreeMap<_, _> = found.iter().map(|(at, write)| (write.0, *at)).collect();
        for (key, at) in latest {
            let is_purged = writes[at].1 == 0 && at < purged && !replayed.contains_key(&key);
            assert!(
                is_purged || replayed.get(&key) == Some(&at),
                "{:?} at {at} is missing from {found:?}",
                writes[at]
            );
        }
        Ok(found.into_keys().collect())
    }

    /// The offsets from `start` on that have a key's current value.
    #[must_use]
    pub fn live_offsets(&self, start: Offset) -> Vec<usize> {
        let writes = self.writes.borrow();
        let is_live = |&at: &usize| {
            writes[at].1 != 0 && writes[at + 1..].iter().all(|it| it.0 != writes[at].0)
        };
        (index(start)..writes.len()).filter(is_live).collect()
    }

    async fn read(
        &self,
        partition: &Partition,
        mut next: Offset,
    ) -> Result<BTreeMap<usize, Write>, ReadError> {
        let mut reader = partition.reader(next);
        let mut found = BTreeMap::new();
        while let Some(batch) = reader.next().await.transpose()? {
            assert!(
                (batch.base_offset()..batch.next_offset()).contains(&next),
                "a log has no holes"
            );
            found.extend(self.decode(&batch).into_iter().filter(|(at, _)| *at >= index(next)));
            next = batch.next_offset();
        }
        Ok(found)
    }

    fn decode(&self, batch: &StoredBatch) -> Vec<(usize, Write)> {
        if batch.encoding().layout == RecordLayout::Opaque {
            let decode =
                |it: &[u8]| (index(batch.base_offset()) + usize::from(it[0]), (it[1], it[2]));
            return batch.payload().chunks(3).map(decode).collect();
        }
        let decode = |(offset, record): (Offset, Record<'_>)| {
            let value = record.value().first().copied().unwrap_or(0);
            assert!(record.is_tombstone() || record.value() == vec![value; self.value_bytes]);
            (index(offset), (record.key().expect("it has a key")[0], value))
        };
        batch.full_records().expect("the build has every codec").map(decode).collect()
    }
}

fn index(offset: Offset) -> usize {
    usize::try_from(offset.0).expect("the log is short")
}
