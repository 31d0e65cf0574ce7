//! The tail cache stays small while a log has no tail reader, and grows when it has one.

use std::time::Duration;

use futures_util::future::join;
use palisade_engine::error::ReadError;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Offset, Partition, Read, Wait};
use palisade_tests::{SimulatedWorld, World, batch};

const MIB: u64 = 1 << 20;

/// Appends 1.5 MiB in groups of 64 KiB, which fits in the simulated shard's arena.
async fn append_much(partition: &Partition) {
    for _ in 0..24 {
        let record = bytes::Bytes::from(vec![7; 64 << 10]);
        partition
            .append(batch(&[record]), AppendOptions::default())
            .await
            .expect("no fault occurs");
    }
}

#[test]
fn tail_is_cached_while_it_has_a_reader() {
    let world = SimulatedWorld::new(29);
    let engine = world.open();
    let partition = world.partition(&engine);
    let shard = || engine.metrics().shards[0];

    world.run(append_much(&partition));
    let unread = shard();
    assert!(unread.tail_bytes <= MIB, "{}", unread.tail_bytes);

    world.run(async {
        let end = partition.watermarks().committed;
        partition.read(Read::from(end)).await.expect("the read succeeds");
        append_much(&partition).await;
        partition.read(Read::from(end)).await.expect("the read succeeds");
    });
    let read = shard();
    assert!(read.tail_bytes > MIB, "{}", read.tail_bytes);
    assert_eq!(read.cold_reads, unread.cold_reads, "all of it was in memory");

    world.run(async {
        world.runtime().sleep(Duration::from_secs(11)).await;
        append_much(&partition).await;
    });
    assert!(shard().tail_bytes <= MIB, "{}", shard().tail_bytes);
    world.close(engine);
}

/// By the time that a waiting reader is answered, the log may have grown past its offset again.
#[test]
fn reader_waiting_at_a_truncated_end_gets_an_error() {
    let world = SimulatedWorld::new(30);
    let engine = world.open();
    let partition = world.partition(&engine);
    world.run(async {
        for _ in 0..10 {
            let append = partition.append(batch(&["old".into()]), AppendOptions::default());
            append.await.expect("no fault occurs");
        }
        let waits = partition.read(Read { wait: Wait::Forever, ..Read::from(Offset(10)) });
        let cut = async {
            world.runtime().sleep(Duration::from_millis(1)).await;
            partition.truncate(Offset(5)).await.expect("a batch ends there");
            let records = vec![bytes::Bytes::from("new"); 20];
            partition.append(batch(&records), AppendOptions::default()).await
        };

        let (read, appended) = join(waits, cut).await;

        assert_eq!(appended.expect("no fault occurs").base_offset, Offset(5));
        assert!(matches!(read, Err(ReadError::BeyondEnd { from: Offset(10), .. })), "{read:?}");
    });
    world.close(engine);
}

/// Each small group pins one block of its write buffer. Together they leave no large free extent.
#[test]
fn tail_of_small_groups_is_evicted_for_a_large_disk_read() {
    let world = SimulatedWorld::new(31);
    let engine = world.open_as(|config| config.settings = Default::default());
    let engine = engine.expect("the engine opens");
    let partition = world.partition(&engine);
    let append = async |count, bytes| {
        for _ in 0..count {
            let records = batch(&[bytes::Bytes::from(vec![7; bytes])]);
            partition.append(records, AppendOptions::default()).await.expect("no fault occurs");
        }
    };
    world.run(append(4, 600_000));
    world.run(partition.read(Read::from(Offset(4)))).expect("the tail is readable");

    for from in [2, 0, 1, 0].map(Offset) {
        world.run(append(700, 100));
        let (answer, ()) = world.run(join(partition.read(Read::from(from)), append(20, 100)));

        assert_eq!(answer.expect("the tail is evicted").batches[0].base_offset(), from);
    }
}
