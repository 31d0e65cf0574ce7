//! Question: do large batches keep up with the device while the log grows?
//!
//! Workload: one partition with default settings and no retention, so that every byte goes to new
//! blocks. 16 batches of 64 KiB or 1 MiB are in flight, each acknowledged after its sync. The
//! baseline is a raw ring that overwrites one file. A second row runs the ring on new blocks, to
//! show what they cost without a log.
//!
//! Goal: at least 0.9 of the ring.

use std::time::Duration;

use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{AppendWork, Caller, OpenLog, append_many, batch_filling};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, scaled};
use palisade_benches::raw_ring::{DeviceCounter, RawFile, RawOperation, RawRing, RawWork};
use palisade_benches::scratch::Scratch;
use palisade_engine::PartitionSettings;

/// The bytes of one round: four segments of the default size.
const ROUND_BYTES: u64 = 256 << 20;
const DEPTH: u32 = 16;

/// The rate of `work` in MB/s.
#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn rate(work: RawWork, elapsed: Duration) -> f64 {
    (work.count * work.bytes as u64) as f64 / 1e6 / elapsed.as_secs_f64()
}

fn comparison(work: String, goal: Option<Goal>) -> Comparison {
    Comparison { work, unit: "MB/s", beside: "raw ring", relation: Relation::Ratio, goal }
}

fn compare(table: &mut RatioTable, batch_bytes: usize) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), PartitionSettings::default());
    let count = scaled(ROUND_BYTES / batch_bytes as u64);
    let work =
        RawWork { operation: RawOperation::WriteDurable, bytes: batch_bytes, depth: DEPTH, count };
    let run_ring = |file: &mut RawFile| {
        let _placed = Placed::beside_the_shard(&log.engine);
        let mut ring = RawRing::new(batch_bytes, DEPTH).expect("a ring with 16 MiB of buffers");
        rate(work, ring.run(file, work).expect("the raw ring writes").elapsed)
    };
    let mut old = RawFile::prewritten(&scratch.join("raw"), ROUND_BYTES).expect("free space");
    let device = DeviceCounter::of(scratch.path());
    let mut device_bytes = 0;
    let size = format!("{} KiB", batch_bytes >> 10);

    let grow = || {
        let _placed = Placed::off_the_shards(&log.engine);
        let batch = batch_filling(batch_bytes);
        let before = device.bytes();
        let appends = AppendWork { count, window: DEPTH as usize };
        let elapsed = log.run(Caller::OtherThread, move |log| append_many(log, batch, appends));
        log.settle();
        device_bytes += device.bytes_since(before).unwrap_or(0);
        rate(work, elapsed)
    };
    let name = format!("growing log, batches of {size}");
    let goal = Some(Goal::RelationAtLeast(0.9));
    table.alternate(comparison(name, goal), grow, || run_ring(&mut old));
    let appended = log.engine.metrics().shards[0].append_bytes;
    if let Some(percent) = (100 * device_bytes).checked_div(appended) {
        table.note(format!("{size}: the device transferred {percent} % of the appended bytes"));
    }

    let mut paths = (0..).map(|round| scratch.join(&format!("new-{round}")));
    let into_new_blocks = || {
        let path = paths.next().expect("the range has no end");
        run_ring(&mut RawFile::allocated(&path, ROUND_BYTES).expect("free space"))
    };
    let name = format!("a ring that writes {size} to new blocks");
    table.alternate(comparison(name, None), into_new_blocks, || run_ring(&mut old));
    log.close();
}

fn main() {
    if is_measuring() {
        let mut table = RatioTable::new("growing", env!("CARGO_TARGET_TMPDIR"));
        compare(&mut table, 64 << 10);
        compare(&mut table, 1 << 20);
        table.finish();
    }
}
