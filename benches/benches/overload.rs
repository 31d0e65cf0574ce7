//! Question: does a shard keep its rate when it is offered more than it can take, and beside
//! readers that have stopped reading?
//!
//! Workload: appends of 100 B, round-robin on 1 to 100,000 partitions of one shard. The top rate is
//! that of 256 callers who each wait for their append. The offered loads come from one thread that
//! never waits for an answer, and the goodput counts the acknowledged appends. Its plot goes to
//! `target/overload.svg`.
//!
//! Goals: 0.9 of the top rate at ten times that load, with 4,096 appends in flight, and one second
//! after an overload. 0.9 of the rate beside 1,000 stalled readers.

#![expect(clippy::cast_precision_loss, reason = "the figures are only displayed")]

#[path = "shared/chart.rs"]
mod chart;

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation, Spread};
use palisade_benches::load::{
    AppendWork, Caller, OpenLog, append_across, append_many, batch_of, create_partitions,
    tuned_engine,
};
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_wanted, rounds_or, scaled, scaled_time,
};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, pause};
use palisade_engine::{
    AppendOptions, Engine, Partition, PartitionSettings, RecordBatch, Subscription,
};
use plotters::prelude::RGBColor;

use crate::chart::{Chart, Line};

const PARTITIONS: [(&str, u64, RGBColor); 4] = [
    ("1 partition", 1, RGBColor(120, 120, 120)),
    ("100 partitions", 100, RGBColor(0, 114, 178)),
    ("10,000 partitions", 10_000, RGBColor(213, 94, 0)),
    ("100,000 partitions", 100_000, RGBColor(0, 158, 115)),
];

/// The offered loads, as multiples of the top rate.
const LOADS: [f64; 4] = [0.5, 1.0, 2.0, 10.0];
const LOAD_LABELS: [&str; 4] = ["0.5", "1", "2", "10"];

/// Each load runs this long before it is measured, so that the journal is full if it can fill.
const RAMP: Duration = Duration::from_millis(400);
const SAMPLE: Duration = Duration::from_millis(1_200);

const GOAL: Option<Goal> = Some(Goal::RelationAtLeast(0.9));

/// One shard with its partitions, all of which have started.
struct Shard {
    engine: Engine,
    partitions: Vec<Partition>,
    batch: RecordBatch,
    next: Cell<usize>,
}

impl Shard {
    fn open(directory: &Path, count: u64) -> Shard {
        let engine = tuned_engine(directory).open().expect("the engine opens");
        let partitions = create_partitions(&engine, count);
        let batch = batch_of(1, 100);
        block_on(append_across(
            partitions.clone(),
            batch.clone(),
            AppendWork { count, window: 256 },
        ));
        Shard { engine, partitions, batch, next: Cell::new(0) }
    }

    fn next_partition(&self) -> &Partition {
        &self.partitions[self.next.replace(self.next.get() + 1) % self.partitions.len()]
    }

    /// Runs `load` for the ramp and for the sample. Returns the acknowledgements per second in the
    /// sample, once the shard has answered everything.
    fn goodput(&self, load: impl Fn(Duration)) -> f64 {
        let metrics = || self.engine.metrics().shards[0];
        load(scaled_time(RAMP));
        let before = metrics().acknowledged;
        let watch = Stopwatch::start();
        load(scaled_time(SAMPLE));
        let rate = (metrics().acknowledged - before) as f64 / watch.elapsed().as_secs_f64();
        while metrics().appends_in_flight > 0 {
            pause(Duration::from_millis(1));
        }
        rate
    }

    /// The rate of `callers` who each wait for their append, and wait at a limit.
    fn rate_of_callers(&self, callers: usize) -> f64 {
        self.goodput(|length| {
            let watch = Stopwatch::start();
            let call = async || {
                while watch.elapsed() < length {
                    let mut appender = self.next_partition().appender();
                    let append = appender.append(self.batch.clone(), AppendOptions::default());
                    append.await.expect("free space").await.expect("free space");
                }
            };
            block_on(join_all((0..callers).map(|_| call())));
        })
    }

    /// The goodput while appends are offered at `rate`, or as fast as one thread can offer them.
    fn rate_under_load(&self, rate: f64) -> f64 {
        const OFFERED_AT_ONCE: u32 = 64;
        self.goodput(|length| {
            let watch = Stopwatch::start();
            let mut offered = 0.0;
            while let elapsed = watch.elapsed()
                && elapsed < length
            {
                if offered > rate * elapsed.as_secs_f64() {
                    pause(Duration::from_micros(100));
                    continue;
                }
                for _ in 0..OFFERED_AT_ONCE {
                    drop(
                        self.next_partition()
                            .try_append(self.batch.clone(), AppendOptions::default()),
                    );
                }
                offered += f64::from(OFFERED_AT_ONCE);
            }
        })
    }
}

fn row(work: String, unit: &'static str, beside: &'static str, goal: Option<Goal>) -> Comparison {
    Comparison { work, unit, beside, relation: Relation::Ratio, goal }
}

/// Adds the rows for one number of partitions. Returns the goodput at each load, against the top
/// rate of the same round.
fn measure_loads(table: &mut RatioTable, name: &str, count: u64) -> Vec<Spread> {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let shard = Shard::open(&scratch.join("log"), scaled(count));
    let before = BusyTime::now();
    let [mut top, mut deep, mut after] = [const { Vec::new() }; 3];
    let mut loaded = LOADS.map(|_| Vec::new());
    for _ in 0..rounds_or(5) {
        let top_rate = shard.rate_of_callers(256);
        top.push(top_rate);
        deep.push(shard.rate_of_callers(4096));
        for (rates, load) in loaded.iter_mut().zip(LOADS) {
            rates.push(shard.rate_under_load(load * top_rate));
        }
        after.push(shard.rate_of_callers(256));
    }
    block_on(shard.engine.close()).expect("a clean close");

    let mut add = |load: &str, rates: &[f64], goal| {
        let row = row(format!("{name}, {load}"), "appends/s", "the top rate", goal);
        table.gathered_beside(row, rates.to_vec(), top.clone(), before);
    };
    add("4,096 in flight", &deep, GOAL);
    for (rates, load) in loaded.iter().zip(LOADS) {
        add(&format!("{load} times the top rate"), rates, GOAL.filter(|_| load >= 10.0));
    }
    add("after the overload", &after, GOAL);
    let shares = |rates: &Vec<f64>| {
        let shares: Vec<_> = rates.iter().zip(&top).map(|(rate, top)| rate / top).collect();
        Spread::of(&shares).expect("there is a round")
    };
    loaded.iter().map(shares).collect()
}

/// Returns the MB/s of 900 kB batches, after `readers` have subscribed to another partition one
/// after the other, and have stopped reading.
fn rate_beside_stalled(log: &OpenLog, readers: u64) -> f64 {
    let topic = block_on(log.engine.open_partition(&"topic/0".parse().expect("a name")));
    let topic = topic.expect("free space");
    let mut stalled = Vec::new();
    for number in 0..scaled(1_000) {
        if number < readers {
            let mut subscription = Subscription::new();
            subscription.insert(0, &topic, topic.watermarks().committed);
            block_on(subscription.read());
            stalled.push(subscription);
        }
        block_on(topic.append(batch_of(1, 100_000), AppendOptions::default())).expect("free space");
    }
    block_on(topic.trim(topic.watermarks().committed)).expect("a trim to the committed end");
    log.reset();
    let work = AppendWork { count: scaled(500), window: 8 };
    let elapsed =
        log.run(Caller::OtherThread, move |it| append_many(it, batch_of(1, 900_000), work));
    work.count as f64 * 0.9 / elapsed.as_secs_f64()
}

fn main() -> anyhow::Result<()> {
    if !is_measuring() {
        return Ok(());
    }
    let mut table = RatioTable::new("overload", env!("CARGO_TARGET_TMPDIR"));
    let mut lines = Vec::new();
    for (name, count, colour) in PARTITIONS.into_iter().filter(|it| is_wanted(it.0)) {
        lines.push(Line(name, colour, measure_loads(&mut table, name, count)));
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), PartitionSettings::default());
    table.alternate(
        row("beside 1,000 stalled readers".into(), "MB/s", "no readers", GOAL),
        || rate_beside_stalled(&log, scaled(1_000)),
        || rate_beside_stalled(&log, 0),
    );
    log.close();
    table.finish();

    if !lines.is_empty() {
        let chart = Chart {
            caption: "Goodput of one shard: median and range",
            x_name: "offered load, in multiples of the top rate",
            x_labels: &LOAD_LABELS,
            y_name: "goodput against the top rate",
            y_decimals: 1,
        };
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("overload.svg");
        chart.draw(&path, &lines)?;
        println!("plotted in {}", path.display());
    }
    Ok(())
}
