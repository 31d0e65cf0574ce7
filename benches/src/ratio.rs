//! Runs the two sides of a comparison in alternation, so that noise on the machine affects both
//! alike.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::figure::{Figure, Goal, Relation, Spread, save, write_table};
use crate::machine::{BusyTime, Machine};

/// The default number of rounds. It is odd, so that the median is an actual sample.
pub const ROUNDS: usize = 7;

/// A trial run divides its counts by this. It shows that everything works, but its results are
/// meaningless.
const TRIAL_DIVISOR: u32 = 32;

/// Returns whether this is a trial run, which `PALISADE_BENCH_TRIAL` selects.
#[must_use]
pub fn is_trial() -> bool {
    std::env::var_os("PALISADE_BENCH_TRIAL").is_some()
}

/// Returns the number of rounds: `PALISADE_BENCH_ROUNDS` if it is set, 2 in a trial run, and
/// otherwise [`ROUNDS`].
///
/// # Panics
///
/// If the variable is not a positive number.
#[must_use]
pub fn rounds() -> usize {
    rounds_or(ROUNDS)
}

/// Like [`rounds`], with another default.
///
/// # Panics
///
/// If the variable is not a positive number.
#[must_use]
pub fn rounds_or(default: usize) -> usize {
    match std::env::var("PALISADE_BENCH_ROUNDS") {
        Ok(rounds) => rounds.parse::<std::num::NonZeroUsize>().expect("a number of rounds").get(),
        Err(_) if is_trial() => 2,
        Err(_) => default,
    }
}

/// Returns `count`, or a small fraction of it in a trial run.
#[must_use]
pub fn scaled(count: u64) -> u64 {
    if is_trial() { (count / u64::from(TRIAL_DIVISOR)).max(1) } else { count }
}

/// Returns `time`, or a small fraction of it in a trial run.
#[must_use]
pub fn scaled_time(time: Duration) -> Duration {
    if is_trial() { time / TRIAL_DIVISOR } else { time }
}

/// Returns whether to run criterion too. `PALISADE_BENCH_TABLE` turns that off.
#[must_use]
pub fn is_tracking() -> bool {
    std::env::var_os("PALISADE_BENCH_TABLE").is_none()
}

/// Returns whether to run this workload: `PALISADE_BENCH_ONLY` is unset, or one of its parts
/// (`a|b`) occurs in the name.
#[must_use]
pub fn is_wanted(work: &str) -> bool {
    let parts = std::env::var("PALISADE_BENCH_ONLY");
    parts.map_or(true, |parts| parts.split('|').any(|part| work.contains(part)))
}

/// A comparison to be run.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The name of the workload.
    pub work: String,
    /// The unit of both sides' samples.
    pub unit: &'static str,
    /// The name of the baseline.
    pub beside: &'static str,
    /// How the two sides are compared.
    pub relation: Relation,
    /// The goal, if there is one.
    pub goal: Option<Goal>,
}

/// Collects the figures of one benchmark, prints them at the end and saves them as JSON lines.
#[derive(Debug)]
pub struct RatioTable {
    bench: &'static str,
    machine: Machine,
    began: BusyTime,
    output: PathBuf,
    figures: Vec<Figure>,
    notes: Vec<String>,
}

impl RatioTable {
    /// Starts the table of `bench` and prints the machine. `target_tmpdir` is
    /// `env!("CARGO_TARGET_TMPDIR")`. The results are saved next to it, in `palisade-benches`.
    #[must_use]
    pub fn new(bench: &'static str, target_tmpdir: &str) -> RatioTable {
        let machine = Machine::of(Path::new(target_tmpdir));
        println!("\n{bench}\n{machine}\n");
        let output = Path::new(target_tmpdir).with_file_name("palisade-benches");
        let began = BusyTime::now();
        RatioTable { bench, machine, began, output, figures: Vec::new(), notes: Vec::new() }
    }

    /// Runs both sides [`rounds`] times in alternation, engine first, after one unmeasured round.
    pub fn alternate(
        &mut self,
        comparison: Comparison,
        mut engine: impl FnMut() -> f64,
        mut other: impl FnMut() -> f64,
    ) {
        if !is_wanted(&comparison.work) {
            return;
        }
        engine();
        other();
        let before = BusyTime::now();
        let mut own = Vec::new();
        let mut compared = Vec::new();
        for _ in 0..rounds() {
            own.push(engine());
            compared.push(other());
        }
        self.push(comparison, own, compared, BusyTime::now().used_by_others_since(before));
    }

    /// Runs a workload that has no baseline [`rounds`] times, after one unmeasured round.
    pub fn alone(&mut self, comparison: Comparison, mut engine: impl FnMut() -> f64) {
        if !is_wanted(&comparison.work) {
            return;
        }
        engine();
        let before = BusyTime::now();
        let own = (0..rounds()).map(|_| engine()).collect();
        self.push(comparison, own, Vec::new(), BusyTime::now().used_by_others_since(before));
    }

    /// Adds samples that the caller has collected since `before`, for runs that produce several
    /// figures.
    pub fn gathered(&mut self, comparison: Comparison, own: Vec<f64>, before: BusyTime) {
        self.push(comparison, own, Vec::new(), BusyTime::now().used_by_others_since(before));
    }

    /// Adds samples of both sides that the caller has collected since `before`.
    pub fn gathered_beside(
        &mut self,
        comparison: Comparison,
        own: Vec<f64>,
        compared: Vec<f64>,
        before: BusyTime,
    ) {
        self.push(comparison, own, compared, BusyTime::now().used_by_others_since(before));
    }

    fn push(
        &mut self,
        comparison: Comparison,
        engine: Vec<f64>,
        compared: Vec<f64>,
        used_by_others: f64,
    ) {
        let Comparison { work, unit, beside, relation, goal } = comparison;
        let figure = Figure {
            bench: self.bench.into(),
            work,
            unit: unit.into(),
            engine,
            beside: beside.into(),
            compared,
            relation,
            goal,
            used_by_others,
        };
        let relation =
            Spread::of(&figure.relations()).map_or_else(String::new, |of| of.to_string());
        let own = Spread::of(&figure.engine).map_or_else(String::new, |of| of.to_string());
        println!("measured: {}: {own} {}; relation {relation}", figure.work, figure.unit);
        self.figures.push(figure);
    }

    /// Adds a remark to print below the table.
    pub fn note(&mut self, text: String) {
        println!("{text}");
        self.notes.push(text);
    }

    /// Prints the steal time and the table, and writes the JSON lines.
    ///
    /// # Panics
    ///
    /// If either cannot be written.
    pub fn finish(mut self) {
        self.note(format!("`{}`, {}", self.bench, self.began.steal_line()));
        println!();
        write_table(&self.figures, &mut std::io::stdout())
            .expect("the table is written to standard output");
        let path = save(&self.output, self.bench, &self.machine, &self.figures, &self.notes);
        println!(
            "\nwritten to {}\n",
            path.expect("the results are saved in the target directory").display()
        );
    }
}

/// Returns whether to produce the table. `cargo bench` passes `--bench`. With a criterion filter,
/// `--test` or `--list`, only criterion runs.
#[must_use]
pub fn is_measuring() -> bool {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
    let is_filtered = arguments.iter().any(|argument| !argument.starts_with('-'));
    has("--bench") && !is_filtered && !has("--test") && !has("--list")
}
