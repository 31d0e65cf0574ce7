//! Reads a whole log, and checks that every other way to read or search it gives the same answer.

use fastrand::Rng;
use palisade_engine::error::ReadError;
use palisade_engine::{Offset, Partition, Read, StoredBatch, WallTime};

use super::batches::{digest, digests_of};
use super::plan::one_of;
use crate::model::{Found, FoundBatch};

/// Returns the log start, and copies of the committed batches from there on.
pub(super) async fn read_whole(partition: &Partition) -> (Offset, Vec<StoredBatch>) {
    let mut start = partition.watermarks().log_start;
    let mut batches = Vec::new();
    let mut reader = partition.reader(start);
    while let Some(batch) = reader.next().await {
        match batch {
            Ok(batch) => batches.push(batch.copied()),
            // Retention has overtaken the reader.
            Err(ReadError::BelowLogStart { log_start, .. }) if log_start > start => {
                (start, batches) = (log_start, Vec::new());
                reader.seek(start);
            }
            Err(error) => panic!("{} is unreadable: {error}", partition.name()),
        }
    }
    (start, batches)
}

pub(super) fn found(start: Offset, end: Offset, batches: &[StoredBatch]) -> Found {
    let describe = |batch: &StoredBatch| FoundBatch {
        base_offset: batch.base_offset().0,
        epoch: batch.epoch().packed(),
        append_time: batch.append_time().0,
        records: digests_of(batch),
    };
    Found { log_start: start.0, committed: end.0, batches: batches.iter().map(describe).collect() }
}

/// Compares reads and searches with `batches`, the content of a log that does not change.
pub(super) async fn probe(log: &Partition, batches: &[StoredBatch], random: &mut Rng, maps: bool) {
    let start = log.watermarks().log_start;
    let end = log.watermarks().committed;
    let beyond = log.read(Read::from(Offset(end.0 + 1))).await;
    assert!(matches!(beyond, Err(ReadError::BeyondEnd { .. })), "a read beyond {end}");
    if let Some(deleted) = start.0.checked_sub(1) {
        let below = log.read(Read::from(Offset(deleted))).await;
        assert!(matches!(below, Err(ReadError::BelowLogStart { .. })), "a read below {start}");
    }
    if start == end {
        return;
    }
    let from = Offset(random.u64(start.0..end.0));
    let rest = &batches[batches.partition_point(|batch| batch.next_offset() <= from)..];

    let read = Read { bytes_max: one_of(random, &[1, 5000, 1 << 20]), ..Read::from(from) };
    let read = log.read(read).await.expect("a read succeeds").batches;
    let expected = rest[..read.len().max(1)].iter().map(StoredBatch::bytes);
    assert!(read.iter().map(StoredBatch::bytes).eq(expected), "a read from {from}");
    if maps {
        let mapped = log.reader(from).mapping_closed().next().await.expect("there is a batch");
        assert!(mapped.expect("it maps").bytes() == rest[0].bytes(), "a map from {from}");
    }
    let record = log.records(from).next().await.expect("the log is open").expect("it reads");
    let index = usize::try_from(from.0 - rest[0].base_offset().0).expect("batches are short");
    assert_eq!(digest(&record.as_record()), digests_of(&rest[0])[index], "the record at {from}");
    let single = log.get(from).await.expect("it reads").expect("the offset has a record");
    assert_eq!((single.offset(), single.value()), (record.offset(), record.value()));
    let last = log.last().await.expect("it reads").expect("the log has records");
    let digests = digests_of(batches.last().expect("the log has records"));
    assert_eq!(Some(&digest(&last.as_record())), digests.last(), "the last record");
    assert_eq!(log.wait_for(from).await.expect("it is committed").committed, end);

    let first = |is_wanted: &dyn Fn(&StoredBatch) -> bool| {
        batches.iter().find(|it| is_wanted(it)).map_or(end, |it| it.base_offset().max(start))
    };
    let time = WallTime(rest[0].append_time().0 + random.u64(..2));
    let epoch = rest[0].epoch();
    let at_time = log.offset_at(time).await.expect("the search succeeds");
    assert_eq!(at_time, first(&|batch| batch.append_time() >= time), "the offset at {time:?}");
    let epoch_end = log.epoch_end(epoch).await.expect("the search succeeds");
    assert_eq!(epoch_end.map(|it| it.end_offset), Some(first(&|batch| batch.epoch() > epoch)));

    let timestamp = WallTime(random.u64(1..1000));
    let mut records = batches.iter().flat_map(|it| it.full_records().expect("it decodes"));
    let expected = records.find(|(at, record)| *at >= start && record.timestamp() >= timestamp);
    let at_timestamp = log.offset_at_timestamp(timestamp).await.expect("the search succeeds");
    assert_eq!(at_timestamp, expected.map(|(at, _)| at), "the offset at {timestamp:?}");
}
