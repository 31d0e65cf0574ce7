//! The headline loads. Each sample starts new processes in a new directory.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use palisade_benches::scratch::Scratch;
use serde_json::Value;

use crate::cluster;

/// A load, and the figures that one run of it gives.
pub(crate) struct Load {
    pub(crate) name: &'static str,
    pub(crate) measures: &'static [Measure],
    work: Work,
}

enum Work {
    /// `palisade bench` with these arguments, and the JSON pointer of each figure in its report.
    Bench(&'static str, &'static [&'static str]),
    /// A function of the program and a directory, which returns the figures.
    Cluster(fn(&Path, &Path) -> anyhow::Result<Vec<f64>>),
}

/// A kind of figure.
pub(crate) struct Measure {
    pub(crate) unit: &'static str,
    is_rate: bool,
}

impl Measure {
    const fn rate(unit: &'static str) -> Measure {
        Measure { unit, is_rate: true }
    }

    const fn time(unit: &'static str) -> Measure {
        Measure { unit, is_rate: false }
    }

    /// Returns how many times as fast `after` is as `before`.
    pub(crate) fn speed(&self, before: f64, after: f64) -> f64 {
        if self.is_rate { after / before } else { before / after }
    }
}

const fn records(name: &'static str, arguments: &'static str) -> Load {
    const MEASURES: &[Measure] = &[Measure::rate("records/s")];
    Load { name, measures: MEASURES, work: Work::Bench(arguments, &["/records_per_s"]) }
}

const fn megabytes(name: &'static str, arguments: &'static str) -> Load {
    const MEASURES: &[Measure] = &[Measure::rate("MB/s")];
    Load { name, measures: MEASURES, work: Work::Bench(arguments, &["/mb_per_s"]) }
}

pub(crate) const LOADS: &[Load] = &[
    records("one writer of 1 KiB", "append --depth 1"),
    records("64 writers of 1 KiB", "append --depth 64"),
    megabytes("batches of 64 KiB", "append --batch 63"),
    records("100 B on 10,000 partitions", "append --depth 64 --size 100 --partitions 10k"),
    megabytes("reads from disk", "read --data 128m"),
    Load {
        name: "a drain beside appends",
        measures: &[Measure::rate("MB/s of the drain"), Measure::time("p99 of the appends in us")],
        work: Work::Bench("steady --keep 32m --backlog 128m", &["/drain_mb_per_s", "/ack_us/p99"]),
    },
    records("100 B over TCP", "produce --depth 64 --size 100"),
    megabytes("three replicas", "produce --replicas 3 --batch 16"),
    Load {
        name: "failover of a killed node",
        measures: &[Measure::time("ms")],
        work: Work::Cluster(cluster::failover_ms),
    },
    Load {
        name: "a cluster of 10,000 partitions",
        measures: &[Measure::time("% of a core while idle"), Measure::time("ms of a failover")],
        work: Work::Cluster(cluster::wide_idle_and_failover),
    },
    Load {
        name: "metadata",
        measures: &[Measure::rate("changes/s")],
        work: Work::Cluster(cluster::changes_per_s),
    },
];

impl Load {
    /// Runs the load once with the `palisade` at `program`, and returns a figure for each measure.
    pub(crate) fn sample(&self, program: &Path) -> anyhow::Result<Vec<f64>> {
        let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
        let figures = match self.work {
            Work::Bench(arguments, pointers) => {
                let report = bench(program, arguments, scratch.path())?;
                let figure = |pointer: &&str| {
                    let figure = report.pointer(pointer).and_then(Value::as_f64);
                    figure.with_context(|| format!("{pointer} is not in {report}"))
                };
                pointers.iter().map(figure).collect::<anyhow::Result<_>>()?
            }
            Work::Cluster(measure) => measure(program, scratch.path())?,
        };
        ensure!(figures.iter().all(|it| *it > 0.0), "the load made no progress: {figures:?}");
        Ok(figures)
    }
}

fn bench(program: &Path, arguments: &str, directory: &Path) -> anyhow::Result<Value> {
    let output = Command::new(program)
        .arg("bench")
        .args(arguments.split_whitespace())
        .args(["--runtime", "500ms", "--ramp", "150ms", "--quiet", "--json", "--data-dir"])
        .arg(directory)
        .env_remove("PALISADE_ADMIN")
        .output()?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    ensure!(output.status.success(), "bench {arguments}: {stdout}{stderr}");
    Ok(serde_json::from_str(&stdout)?)
}
