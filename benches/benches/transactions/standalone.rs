//! The throughput and the latency of a standalone engine's transactions, and reads past aborts.

use std::time::Duration;

use palisade_benches::executor::block_on;
use palisade_benches::figure::Goal;
use palisade_benches::load::{
    OpenLog, ScanWork, append_alone, batch_filling, batch_of, create_partitions, scan,
};
use palisade_benches::ratio::{RatioTable, is_wanted, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, quantile};
use palisade_engine::transactions::TransactionalProducer;
use palisade_engine::{AppendOptions, Isolation, Offset, Partition, PartitionSettings, Producer};

use super::row;

const BATCH_BYTES: usize = 16 << 10;
const COMMIT_EVERY: Duration = Duration::from_millis(100);
/// The batches of each transaction in the logs that are read.
const READ_TRANSACTION_BATCHES: u64 = 16;

fn batch_count() -> u64 {
    scaled(32_768)
}

fn megabytes_per_second(batches: u64, clock: Stopwatch) -> f64 {
    (batches * BATCH_BYTES as u64) as f64 / 1e6 / clock.elapsed().as_secs_f64()
}

async fn idempotent_throughput(partition: &Partition, epoch: u32) -> f64 {
    let batch = batch_filling(BATCH_BYTES);
    let mut appender = partition.appender();
    let clock = Stopwatch::start();
    for sequence in 0..batch_count() {
        let producer = Producer { id: 1, epoch, sequence };
        let options = AppendOptions { producer, ..AppendOptions::default() };
        appender.send(batch.clone(), options).await.expect("free space");
    }
    appender.flush().await.expect("free space");
    megabytes_per_second(batch_count(), clock)
}

async fn transactional_throughput(
    producer: &mut TransactionalProducer,
    partition: &Partition,
) -> f64 {
    let batch = batch_filling(BATCH_BYTES);
    let mut left = batch_count();
    let clock = Stopwatch::start();
    while left > 0 {
        let mut transaction = producer.begin();
        let open = Stopwatch::start();
        while left > 0 && open.elapsed() < COMMIT_EVERY {
            transaction.send(partition, batch.clone()).await.expect("free space");
            left -= 1;
        }
        transaction.commit().await.expect("free space");
    }
    megabytes_per_second(batch_count(), clock)
}

fn median_us(mut latencies: Vec<Duration>) -> f64 {
    quantile(&mut latencies, 0.5).as_secs_f64() * 1e6
}

async fn transaction_latency(
    producer: &mut TransactionalProducer,
    partitions: &[Partition],
) -> f64 {
    let batch = batch_of(1, 1024);
    let mut latencies = Vec::new();
    for _ in 0..scaled(500) {
        let clock = Stopwatch::start();
        let mut transaction = producer.begin();
        transaction.include(partitions).await.expect("free space");
        for partition in partitions {
            transaction.send(partition, batch.clone()).await.expect("free space");
        }
        transaction.commit().await.expect("free space");
        latencies.push(clock.elapsed());
    }
    median_us(latencies)
}

/// The logs grow in turns. A log that is written first gets the blocks that an earlier workload has
/// freed, and is read more slowly whatever it holds.
async fn fill(producer: &mut TransactionalProducer, with_aborts: &Partition, without: &Partition) {
    let batch = batch_filling(BATCH_BYTES);
    for number in 0..batch_count() / READ_TRANSACTION_BATCHES {
        for (partition, is_aborted) in [(with_aborts, number % 100 == 0), (without, false)] {
            let mut transaction = producer.begin();
            for _ in 1..READ_TRANSACTION_BATCHES {
                transaction.send(partition, batch.clone()).await.expect("free space");
            }
            transaction.append(partition, batch.clone()).await.expect("free space");
            if is_aborted {
                transaction.abort().await.expect("free space");
            } else {
                transaction.commit().await.expect("free space");
            }
        }
    }
}

/// Counts only the bytes that the reader gets.
async fn read_throughput(partition: &Partition) -> f64 {
    let work = ScanWork { from: Offset::ZERO, end: partition.stable_offset(), bytes_max: 1 << 20 };
    let clock = Stopwatch::start();
    scan(partition.clone(), work).await as f64 / 1e6 / clock.elapsed().as_secs_f64()
}

/// Aborts 1 GiB in one transaction.
async fn abort_gibibyte(producer: &mut TransactionalProducer, partition: &Partition) {
    let batch = batch_filling(BATCH_BYTES);
    let mut transaction = producer.begin();
    for _ in 0..2 * batch_count() {
        transaction.send(partition, batch.clone()).await.expect("free space");
    }
    transaction.append(partition, batch).await.expect("free space");
    transaction.abort().await.expect("free space");
}

async fn milliseconds_to_end(partition: &Partition, isolation: Isolation) -> f64 {
    let work = ScanWork { from: Offset::ZERO, end: partition.stable_offset(), bytes_max: 1 << 20 };
    let clock = Stopwatch::start();
    scan(partition.clone().with_isolation(isolation), work).await;
    clock.elapsed().as_secs_f64() * 1e3
}

pub(crate) fn measure(table: &mut RatioTable) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), PartitionSettings::default());
    let open = |name: &str| {
        block_on(log.engine.open_partition(&name.parse().expect("it is valid")))
            .expect("free space")
    };
    let mut producer = block_on(log.engine.producer("bench")).expect("free space");

    let small = create_partitions(&log.engine, 4);
    table.alternate(
        row(
            "p50 of a transaction with 1 KiB for each of three partitions",
            "us",
            "one append",
            Some(Goal::RelationAtMost(5.0)),
        ),
        || block_on(transaction_latency(&mut producer, &small[..3])),
        || median_us(block_on(append_alone(small[3].clone(), batch_of(1, 1024), scaled(500)))),
    );

    let mut epochs = 0..;
    table.alternate(
        row(
            "batches of 16 KiB, with a commit every 100 ms",
            "MB/s",
            "idempotent appends",
            Some(Goal::RelationAtLeast(0.9)),
        ),
        || {
            log.reset();
            block_on(transactional_throughput(&mut producer, &log.partition))
        },
        || {
            log.reset();
            block_on(idempotent_throughput(&log.partition, epochs.next().expect("it is endless")))
        },
    );
    log.reset();

    let work = "cold scan with 1 % of the transactions aborted";
    if is_wanted(work) {
        let [with_aborts, without] = ["aborts/0", "commits/0"].map(open);
        block_on(fill(&mut producer, &with_aborts, &without));
        log.settle();
        table.alternate(
            row(work, "MB/s", "none aborted", Some(Goal::RelationAtLeast(0.9))),
            || block_on(read_throughput(&with_aborts)),
            || block_on(read_throughput(&without)),
        );
    }

    let work = "time to pass 1 GiB of aborted records";
    if is_wanted(work) {
        let aborted = open("aborted/0");
        block_on(abort_gibibyte(&mut producer, &aborted));
        log.settle();
        table.alternate(
            row(work, "ms", "reading them", Some(Goal::RelationAtMost(0.05))),
            || block_on(milliseconds_to_end(&aborted, Isolation::Stable)),
            || block_on(milliseconds_to_end(&aborted, Isolation::Raw)),
        );
    }
    log.close();
}
