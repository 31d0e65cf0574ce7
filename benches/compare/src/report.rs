//! Collects the samples by workload and system. Prints them as a Markdown table with per-round
//! ratios, and saves them as JSON.

use std::fmt;
use std::fs;
use std::path::Path;

use anyhow::Result;
use palisade_benches::figure::Spread;
use palisade_benches::machine::Machine;
use serde::Serialize;

use crate::gauge::{Limits, Sample};
use crate::systems::System;
use crate::work::Work;

/// The outcome of one sample.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The sample succeeded.
    Measured(Sample),
    /// The sample was skipped, because the system does not support the workload.
    Excused(String),
    /// The sample failed.
    Failed(String),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Measured(sample) => write!(
                f,
                "{:.0} records/s (ready after {:.1} s)",
                sample.records_per_s, sample.setup_s
            ),
            Outcome::Excused(why) => write!(f, "no: {why}"),
            Outcome::Failed(why) => write!(f, "failed: {why}"),
        }
    }
}

/// The role of a system in the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Raw,
    Own,
    Rival,
}

/// Which ways of calling are compared. With the same way on both sides, the goal is parity.
struct Pairing {
    name: &'static str,
    has_own_threads: bool,
    has_rival_threads: bool,
}

const PAIRINGS: [Pairing; 3] = [
    Pairing { name: "tasks against threads", has_own_threads: false, has_rival_threads: true },
    Pairing { name: "threads against threads", has_own_threads: true, has_rival_threads: true },
    Pairing { name: "one thread on both sides", has_own_threads: false, has_rival_threads: false },
];

/// The rounds of one system on one workload.
#[derive(Clone, Debug, Serialize)]
struct Row {
    work: &'static str,
    description: String,
    system: &'static str,
    #[serde(skip)]
    role: Role,
    #[serde(skip)]
    has_thread_per_caller: bool,
    #[serde(skip)]
    goal: f64,
    outcomes: Vec<Outcome>,
}

/// Everything measured so far.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    machine: Machine,
    seconds: f64,
    rows: Vec<Row>,
}

impl Report {
    /// Creates an empty report, and prints the machine and the table header.
    pub fn new(machine: Machine, limits: Limits) -> Report {
        println!("{machine}\n");
        println!(
            "| work | system | records/s | MB/s | ack p50 us | p99 us | of raw | of Palisade | \
             device B/record | disk MB | others' CPU |"
        );
        println!("|---|---|---|---|---|---|---|---|---|---|---|");
        Report { machine, seconds: limits.span.as_secs_f64(), rows: Vec::new() }
    }

    /// Adds the outcome of a round.
    pub fn push(&mut self, work: &Work, system: System, outcome: Outcome) {
        match self.row_mut(work.name, system.name()) {
            Some(row) => row.outcomes.push(outcome),
            None => self.rows.push(Row {
                work: work.name,
                description: work.describe(),
                system: system.name(),
                role: match system {
                    System::Raw => Role::Raw,
                    own if own.is_own() => Role::Own,
                    _ => Role::Rival,
                },
                has_thread_per_caller: system.has_thread_per_caller(),
                goal: work.goal(),
                outcomes: vec![outcome],
            }),
        }
    }

    fn row_mut(&mut self, work: &str, system: &str) -> Option<&mut Row> {
        self.rows.iter_mut().find(|row| row.work == work && row.system == system)
    }

    fn row(&self, work: &str, system: System) -> Option<&Row> {
        self.rows.iter().find(|row| row.work == work && row.system == system.name())
    }

    /// Prints the rows of one workload.
    pub fn print(&self, work: &Work) {
        for row in self.rows.iter().filter(|row| row.work == work.name) {
            println!("{}", self.line(row));
        }
    }

    /// Prints, for each workload, Palisade's throughput relative to the fastest other log, in each
    /// of the [`PAIRINGS`].
    pub fn print_goals(&self) {
        println!(
            "\n| work | callers | Palisade | fastest rival | times as many records/s | goal |"
        );
        println!("|---|---|---|---|---|---|");
        let mut works: Vec<&str> = self.rows.iter().map(|row| row.work).collect();
        works.dedup();
        for work in works {
            let lines = PAIRINGS.iter().filter_map(|pairing| self.goal_line(work, pairing));
            lines.for_each(|line| println!("{line}"));
        }
    }

    fn goal_line(&self, work: &str, pairing: &Pairing) -> Option<String> {
        let own = self.fastest(work, Role::Own, pairing.has_own_threads)?;
        let rival = self.fastest(work, Role::Rival, pairing.has_rival_threads)?;
        let times = own.ratio_to(rival)?;
        let goal =
            if pairing.has_own_threads == pairing.has_rival_threads { 1.0 } else { own.goal };
        let verdict = if times.median >= goal { "met" } else { "**missed**" };
        Some(format!(
            "| {} | {} | {} | {} | {} | ≥ {goal}: {verdict} |",
            own.description,
            pairing.name,
            own.system,
            rival.system,
            shown(times),
        ))
    }

    fn fastest(&self, work: &str, role: Role, has_threads: bool) -> Option<&Row> {
        let rows = self.rows.iter().filter(|row| row.work == work && row.role == role);
        let rows = rows.filter(|row| row.has_thread_per_caller == has_threads);
        let records = |row: &&Row| row.spread(|sample| Some(sample.records_per_s));
        let measured = rows.filter_map(|row| Some((row, records(&row)?.median)));
        measured.max_by(|(_, one), (_, other)| one.total_cmp(other)).map(|(row, _)| row)
    }

    fn line(&self, row: &Row) -> String {
        let head = format!("| {} | {} |", row.description, row.system);
        let Some(records) = row.spread(|sample| Some(sample.records_per_s)) else {
            let why = row.outcomes.last().map(ToString::to_string).unwrap_or_default();
            return format!("{head} {why} | | | | | | | | |");
        };
        let exact = |of: fn(&Sample) -> Option<f64>| {
            row.spread(of).map_or("–".into(), |spread| spread.to_string())
        };
        let median = |of: fn(&Sample) -> Option<f64>| {
            row.spread(of).map_or("–".into(), |spread| format!("{:.0}", spread.median))
        };
        let ratio = |beside| match self.row(row.work, beside).and_then(|other| row.ratio_to(other))
        {
            Some(spread) => shown(spread),
            None => "–".into(),
        };
        format!(
            "{head} {} | {} | {} | {} | {} | {} | {} | {} | {} % |",
            shown(records),
            exact(|sample| Some(sample.mb_per_s)),
            median(|sample| sample.ack_p50_us),
            median(|sample| sample.ack_p99_us),
            ratio(System::Raw),
            ratio(System::Palisade),
            median(|sample| sample.device_bytes_per_record),
            median(|sample| Some(sample.disk_bytes? as f64 / 1e6)),
            median(|sample| Some(sample.used_by_others * 100.0)),
        )
    }

    /// Writes the report as JSON.
    ///
    /// # Errors
    ///
    /// Returns any I/O error.
    pub fn save(&self, path: &Path) -> Result<()> {
        Ok(fs::write(path, serde_json::to_string_pretty(self)?)?)
    }
}

impl Row {
    fn samples(&self) -> impl Iterator<Item = Option<&Sample>> {
        self.outcomes.iter().map(|outcome| match outcome {
            Outcome::Measured(sample) => Some(sample),
            Outcome::Excused(_) | Outcome::Failed(_) => None,
        })
    }

    /// Returns the spread of the samples that have this value. Reads, for example, have no
    /// latencies.
    fn spread(&self, of: fn(&Sample) -> Option<f64>) -> Option<Spread> {
        let values: Vec<f64> = self.samples().flatten().filter_map(of).collect();
        Spread::of(&values)
    }

    /// Returns the per-round ratios of this system's records per second to those of `other`.
    fn ratio_to(&self, other: &Row) -> Option<Spread> {
        let pairs = self.samples().zip(other.samples());
        let ratios: Vec<f64> = pairs
            .filter_map(|(own, other)| Some(own?.records_per_s / other?.records_per_s))
            .collect();
        Spread::of(&ratios)
    }
}

/// Formats a spread with about three digits, using `k` and `M` for large values.
fn shown(spread: Spread) -> String {
    let (divisor, unit) = match spread.median {
        median if median >= 1e6 => (1e6, " M"),
        median if median >= 1e3 => (1e3, " k"),
        _ => (1.0, ""),
    };
    let scaled = Spread {
        median: spread.median / divisor,
        least: spread.least / divisor,
        greatest: spread.greatest / divisor,
    };
    format!("{scaled}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(records_per_s: f64) -> Outcome {
        Outcome::Measured(Sample {
            records_per_s,
            mb_per_s: 1.0,
            ack_p50_us: None,
            ack_p99_us: None,
            setup_s: 0.0,
            used_by_others: 0.0,
            device_bytes_per_record: None,
            disk_bytes: None,
        })
    }

    fn row(outcomes: Vec<Outcome>) -> Row {
        row_of("s", Role::Own, outcomes)
    }

    fn row_of(system: &'static str, role: Role, outcomes: Vec<Outcome>) -> Row {
        let description = "w".into();
        let has_thread_per_caller = system.contains("threads");
        Row { work: "w", description, system, role, has_thread_per_caller, goal: 3.0, outcomes }
    }

    #[test]
    fn each_pairing_compares_its_fastest_variant_with_its_fastest_rival() {
        let rows = vec![
            row_of("raw", Role::Raw, vec![outcome(500.0)]),
            row_of("slow tasks", Role::Own, vec![outcome(100.0)]),
            row_of("fast tasks", Role::Own, vec![outcome(300.0)]),
            row_of("own threads", Role::Own, vec![outcome(202.0)]),
            row_of("slow threads", Role::Rival, vec![outcome(10.0)]),
            row_of("fast threads", Role::Rival, vec![outcome(101.0)]),
            row_of("broken threads", Role::Rival, vec![Outcome::Failed("no".into())]),
            row_of("batched", Role::Rival, vec![outcome(400.0)]),
        ];
        let machine = Machine::of(Path::new("."));
        let report = Report { machine, seconds: 1.0, rows };

        let lines = PAIRINGS.each_ref().map(|pairing| report.goal_line("w", pairing).unwrap());

        assert!(
            lines[0].ends_with("fast tasks | fast threads | 2.97 (2.97–2.97) | ≥ 3: **missed** |")
        );
        assert!(lines[1].ends_with("own threads | fast threads | 2.00 (2.00–2.00) | ≥ 1: met |"));
        assert!(lines[2].ends_with("fast tasks | batched | 0.75 (0.75–0.75) | ≥ 1: **missed** |"));
    }

    #[test]
    fn ratios_pair_rounds_and_leave_out_failed_ones() {
        let own = row(vec![outcome(10.0), Outcome::Failed("no".into()), outcome(90.0)]);
        let other = row(vec![outcome(5.0), outcome(1.0), outcome(30.0)]);

        let ratio = own.ratio_to(&other);

        assert_eq!(ratio, Some(Spread { median: 2.5, least: 2.0, greatest: 3.0 }));
    }

    #[test]
    fn value_without_samples_has_no_spread() {
        assert!(row(vec![outcome(1.0)]).spread(|sample| sample.ack_p50_us).is_none());
    }

    #[test]
    fn large_figures_are_shortened() {
        let spread = Spread { median: 2_500_000.0, least: 2_000_000.0, greatest: 3_000_000.0 };

        assert_eq!(shown(spread), "2.50 (2.00–3.00) M");
    }
}
