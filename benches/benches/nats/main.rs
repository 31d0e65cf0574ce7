//! Question: how does one Palisade node compare with one NATS JetStream server?
//!
//! Workload: each side is one process with a server and its own client, connected over loopback.
//! Every writer appends single records, and waits for each acknowledgement. A JetStream stream
//! stands for a partition. JetStream runs once with a sync for each write, and once with its default
//! of one sync in two minutes. `benches/rivals --nats` builds the program in `load/` and runs this.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use palisade_benches::built_program;
use palisade_benches::figure::Relation;
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_trial, is_wanted, rounds};
use palisade_benches::scratch::Scratch;
use serde::Deserialize;

/// A row's name, and the flags that both sides get for it.
const LOADS: [(&str, &str); 4] = [
    ("1 KiB, 1 writer", "--size 1024 --depth 1 --partitions 1"),
    ("100 B, 64 writers", "--size 100 --depth 64 --partitions 1"),
    ("100 B, 64 writers, 100 partitions", "--size 100 --depth 64 --partitions 100"),
    ("16 KiB, 16 writers", "--size 16384 --depth 16 --partitions 1"),
];

/// The part of the JSON report that both sides print.
#[derive(Deserialize)]
struct Report {
    records_per_s: f64,
}

/// Runs one side on an empty directory, and returns its records per second.
fn rate_of(mut side: Command, flags: &str) -> f64 {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let runtime = Duration::from_millis(if is_trial() { 500 } else { 2_000 });
    side.args(flags.split(' ')).arg("--data-dir").arg(scratch.path());
    side.arg(format!("--runtime={runtime:?}")).arg(format!("--ramp={:?}", runtime / 4));
    let output = side.output().unwrap_or_else(|error| panic!("{side:?}: {error}"));
    assert!(output.status.success(), "{side:?}: {}", String::from_utf8_lossy(&output.stderr));
    // Otherwise the next side would wait for writes that this one has left in the page cache.
    let directory = std::fs::File::open(scratch.path()).expect("the directory exists");
    rustix::fs::syncfs(directory).expect("no fault occurs");
    serde_json::from_slice::<Report>(&output.stdout).expect("a report").records_per_s
}

fn sides(nats: &Path) -> [Command; 3] {
    let mut sides = [built_program("palisade"), Command::new(nats), Command::new(nats)];
    sides[0].args(["bench", "produce", "--quiet", "--json"]);
    sides[1].arg("--sync");
    sides
}

fn main() {
    if !is_measuring() {
        return;
    }
    let Some(nats) = std::env::var_os("PALISADE_BENCH_NATS") else {
        println!("skipped: `benches/rivals --nats` runs the comparison with NATS JetStream");
        return;
    };
    let mut table = RatioTable::new("nats", env!("CARGO_TARGET_TMPDIR"));
    for (name, flags) in LOADS.into_iter().filter(|(name, _)| is_wanted(name)) {
        let before = BusyTime::now();
        let round = |_| sides(Path::new(&nats)).map(|side| rate_of(side, flags));
        let rates: Vec<[f64; 3]> = (0..rounds()).map(round).collect();
        let of = |side: usize| rates.iter().map(|round| round[side]).collect();
        for (side, beside) in [(1, "JetStream with syncs"), (2, "JetStream's default")] {
            let comparison = Comparison {
                work: name.into(),
                unit: "records/s",
                beside,
                relation: Relation::Ratio,
                goal: None,
            };
            table.gathered_beside(comparison, of(0), of(side), before);
        }
    }
    table.finish();
}
