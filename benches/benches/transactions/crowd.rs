//! The rate and the memory of a partition that remembers 100,000 producers.

use palisade_benches::executor::block_on;
use palisade_benches::figure::Goal;
use palisade_benches::load::{OpenLog, batch_filling, batch_of};
use palisade_benches::machine::{BusyTime, resident_kib};
use palisade_benches::ratio::{RatioTable, is_wanted, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::{AppendOptions, Partition, PartitionSettings, Producer, RecordBatch};

use super::row;

const BATCH_BYTES: usize = 16 << 10;

async fn send_all(
    partition: &Partition,
    batch: RecordBatch,
    producers: impl Iterator<Item = Producer>,
) {
    let mut appender = partition.appender();
    for producer in producers {
        let options = AppendOptions { producer, ..AppendOptions::default() };
        appender.send(batch.clone(), options).await.expect("free space");
    }
    appender.flush().await.expect("free space");
}

/// The log rolls several segments, each of which writes the producers into a checkpoint.
fn megabytes_per_second(log: &OpenLog, epoch: u32) -> f64 {
    log.reset();
    let batches = scaled(32_768);
    let producers = (0..batches).map(|sequence| Producer { id: 1, epoch, sequence });
    let clock = Stopwatch::start();
    block_on(send_all(&log.partition, batch_filling(BATCH_BYTES), producers));
    (batches * BATCH_BYTES as u64) as f64 / 1e6 / clock.elapsed().as_secs_f64()
}

pub(crate) fn measure(table: &mut RatioTable) {
    let work = "after 100,000 producers";
    if !is_wanted(work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let crowded = OpenLog::open(&scratch.join("crowded"), PartitionSettings::default());
    let usual = OpenLog::open(&scratch.join("usual"), PartitionSettings::default());
    // This fills the engine's buffers.
    megabytes_per_second(&crowded, 0);

    let began = BusyTime::now();
    let before = resident_kib();
    let mut random = fastrand::Rng::with_seed(1);
    let first = |_| Producer { id: random.u64(2..), epoch: 0, sequence: 0 };
    block_on(send_all(&crowded.partition, batch_of(1, 100), (0..scaled(100_000)).map(first)));
    crowded.reset();
    let grown_mib = (resident_kib() - before) / 1024.0;
    let memory = row(&format!("{work}, memory growth"), "MiB", "", Some(Goal::AtMost(100.0)));
    table.gathered(memory, vec![grown_mib], began);

    let goal = Some(Goal::RelationAtLeast(0.9));
    let mut crowded_epochs = 1..;
    let mut usual_epochs = 1..;
    table.alternate(
        row(&format!("{work}, batches of 16 KiB"), "MB/s", "after one producer", goal),
        || megabytes_per_second(&crowded, crowded_epochs.next().expect("it is endless")),
        || megabytes_per_second(&usual, usual_epochs.next().expect("it is endless")),
    );
    crowded.close();
    usual.close();
}
