//! Question: how does the throughput of durable appends depend on the size of a batch and on the
//! number of partitions? The answer is the README's plot, which this writes to
//! `target/throughput.svg`.
//!
//! Workload: `palisade bench sweep`, with 16 appends in flight. The baseline is a raw ring that
//! writes each batch separately to one file.

#[path = "shared/chart.rs"]
mod chart;

use std::path::Path;

use anyhow::{Context, ensure};
use palisade_benches::built_program;
use palisade_benches::figure::Spread;
use palisade_benches::ratio::{is_measuring, rounds_or, scaled};
use palisade_benches::scratch::Scratch;
use plotters::prelude::RGBColor;
use serde_json::Value;

use crate::chart::{Chart, Line};

const BATCH_SIZES: [&str; 5] = ["1 KiB", "4 KiB", "16 KiB", "64 KiB", "256 KiB"];

fn main() -> anyhow::Result<()> {
    if !is_measuring() {
        return Ok(());
    }
    let report = sweep()?;
    let lines = [
        Line("bare io_uring loop, one file", RGBColor(120, 120, 120), series(&report, 1, true)?),
        Line("Palisade, 1 partition", RGBColor(0, 114, 178), series(&report, 1, false)?),
        Line("Palisade, 10,000 partitions", RGBColor(213, 94, 0), series(&report, 10_000, false)?),
    ];
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("throughput.svg");
    let chart = Chart {
        caption: "Synced appends on one shard: median and range",
        x_name: "size of a batch, with 16 in flight",
        x_labels: &BATCH_SIZES,
        y_name: "MB/s",
        y_decimals: 0,
    };
    chart.draw(&path, &lines)?;
    println!("written to {}", path.display());
    Ok(())
}

fn sweep() -> anyhow::Result<Value> {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let output = built_program("palisade")
        .args(["bench", "sweep", "--json", "--quiet", "--partitions", "1,10k", "--skews", "even"])
        .args(["--batch-sizes", &BATCH_SIZES.join(",").replace(" KiB", "k")])
        .args(["--rounds", &rounds_or(5).to_string()])
        .args(["--runtime", &format!("{}ms", scaled(2_000)), "--data-dir"])
        .arg(scratch.path())
        .output()
        .context("running `palisade`, which `cargo build --release` builds")?;
    ensure!(output.status.success(), "{output:?}");
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Returns the MB/s of the log or the raw ring for each batch size.
fn series(report: &Value, partitions: u64, is_raw: bool) -> anyhow::Result<Vec<Spread>> {
    let of_size = |size: &str| {
        let mut cells = report["cells"].as_array()?.iter();
        let cell = cells.find(|it| it["batch_size"] == size && it["partitions"] == partitions)?;
        let rates = &cell["append"][if is_raw { "raw_mb_per_s" } else { "mb_per_s" }];
        let [median, least, greatest] = ["median", "min", "max"].map(|key| rates[key].as_f64());
        Some(Spread { median: median?, least: least?, greatest: greatest? })
    };
    let spreads = BATCH_SIZES.map(|size| of_size(size).with_context(|| format!("no {size} cell")));
    spreads.into_iter().collect()
}
