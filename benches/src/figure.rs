//! Benchmark results: the engine's samples, the baseline's samples, their spread, and whether a
//! goal is met.
//!
//! They are stored as JSON lines under `target/palisade-benches`, and printed as a table for the
//! docs.

use std::fmt;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::machine::Machine;

/// The median, minimum and maximum of some samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    /// The median.
    pub median: f64,
    /// The minimum.
    pub least: f64,
    /// The maximum.
    pub greatest: f64,
}

impl Spread {
    /// Summarises samples; `None` when there are none.
    #[must_use]
    pub fn of(samples: &[f64]) -> Option<Spread> {
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        let least = *sorted.first()?;
        let greatest = *sorted.last()?;
        let middle = sorted.len() / 2;
        let median = if sorted.len().is_multiple_of(2) {
            f64::midpoint(sorted[middle - 1], sorted[middle])
        } else {
            sorted[middle]
        };
        Some(Spread { median, least, greatest })
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |value| Rounded(value);
        write!(f, "{} ({}–{})", show(self.median), show(self.least), show(self.greatest))
    }
}

/// Displays a number with about three significant digits.
struct Rounded(f64);

impl fmt::Display for Rounded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = match self.0.abs() {
            size if size >= 100.0 => 0,
            size if size >= 10.0 => 1,
            _ => 2,
        };
        write!(f, "{:.digits$}", self.0)
    }
}

/// How each of the engine's samples is compared with the baseline's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Relation {
    /// The engine's value divided by the baseline's.
    Ratio,
    /// The engine's value minus the baseline's, in the figure's unit.
    Difference,
}

/// The goal for a figure.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// The median of the relation is at least this.
    RelationAtLeast(f64),
    /// The median of the relation is at most this.
    RelationAtMost(f64),
    /// The engine's own median is at least this.
    AtLeast(f64),
    /// The engine's own median is at most this.
    AtMost(f64),
}

/// One row of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Figure {
    /// The benchmark that produced it, for example `append`.
    pub bench: String,
    /// The name of the workload.
    pub work: String,
    /// The unit of every sample.
    pub unit: String,
    /// The engine's samples, in the order of the rounds.
    pub engine: Vec<f64>,
    /// The name of the baseline, for example `raw ring`.
    pub beside: String,
    /// The baseline's samples. Sample `i` was taken right after the engine's sample `i`. Empty if
    /// there is no baseline.
    pub compared: Vec<f64>,
    /// How the two sides are compared.
    pub relation: Relation,
    /// The goal, if there is one.
    pub goal: Option<Goal>,
    /// The fraction of the machine's CPU time that other processes used during the run.
    pub used_by_others: f64,
}

impl Figure {
    /// Returns the relation of each pair.
    #[must_use]
    pub fn relations(&self) -> Vec<f64> {
        let pairs = self.engine.iter().zip(&self.compared);
        pairs
            .map(|(engine, other)| match self.relation {
                Relation::Ratio => engine / other,
                Relation::Difference => engine - other,
            })
            .collect()
    }

    /// Returns whether the goal is met, or `None` if there is no goal or no sample.
    #[must_use]
    pub fn is_met(&self) -> Option<bool> {
        let own = Spread::of(&self.engine)?.median;
        let relation = Spread::of(&self.relations()).map(|spread| spread.median);
        match self.goal? {
            Goal::RelationAtLeast(bound) => relation.map(|value| value >= bound),
            Goal::RelationAtMost(bound) => relation.map(|value| value <= bound),
            Goal::AtLeast(bound) => Some(own >= bound),
            Goal::AtMost(bound) => Some(own <= bound),
        }
    }

    fn goal_text(&self) -> String {
        let unit = match self.relation {
            Relation::Ratio => "x",
            Relation::Difference => &self.unit,
        };
        let goal = match self.goal {
            None => return "–".into(),
            Some(Goal::RelationAtLeast(bound)) => format!("≥ {bound} {unit}"),
            Some(Goal::RelationAtMost(bound)) => format!("≤ {bound} {unit}"),
            Some(Goal::AtLeast(bound)) => format!("≥ {bound} {}", self.unit),
            Some(Goal::AtMost(bound)) => format!("≤ {bound} {}", self.unit),
        };
        match self.is_met() {
            Some(true) => format!("{goal}: met"),
            Some(false) => format!("{goal}: **missed**"),
            None => goal,
        }
    }
}

/// Prints `figures` as a Markdown table.
///
/// # Errors
///
/// Returns any error of `out`.
pub fn write_table(figures: &[Figure], out: &mut impl Write) -> std::io::Result<()> {
    writeln!(out, "| bench | work | unit | engine | beside it | relation | goal | others' CPU |")?;
    writeln!(out, "|---|---|---|---|---|---|---|---|")?;
    for figure in figures {
        let text = |samples: &[f64]| Spread::of(samples).map_or("–".into(), |s| s.to_string());
        let beside = match Spread::of(&figure.compared) {
            Some(spread) => format!("{}: {spread}", figure.beside),
            None => "–".into(),
        };
        let sign = match figure.relation {
            Relation::Ratio => "x",
            Relation::Difference => "difference",
        };
        let relation = match Spread::of(&figure.relations()) {
            Some(spread) => format!("{spread} {sign}"),
            None => "–".into(),
        };
        writeln!(
            out,
            "| `{}` | {} | {} | {} | {beside} | {relation} | {} | {:.0} % |",
            figure.bench,
            figure.work,
            figure.unit,
            text(&figure.engine),
            figure.goal_text(),
            figure.used_by_others * 100.0,
        )?;
    }
    Ok(())
}

/// One line of a results file. The machine comes first, then the figures and notes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// The machine that the figures were measured on.
    Machine(Machine),
    /// A figure.
    Figure(Figure),
    /// A remark to print below the table.
    Note(String),
}

/// Writes the figures and notes to `directory/<bench>.jsonl`, replacing the previous run's, and
/// returns the path.
///
/// # Errors
///
/// Returns any I/O error.
pub fn save(
    directory: &Path,
    bench: &str,
    machine: &Machine,
    figures: &[Figure],
    notes: &[String],
) -> std::io::Result<PathBuf> {
    fs::create_dir_all(directory)?;
    let path = directory.join(format!("{bench}.jsonl"));
    let mut file = fs::File::create(&path)?;
    let first = std::iter::once(Line::Machine(machine.clone()));
    let rest = figures.iter().cloned().map(Line::Figure);
    for line in first.chain(rest).chain(notes.iter().cloned().map(Line::Note)) {
        serde_json::to_writer(&mut file, &line)?;
        writeln!(file)?;
    }
    Ok(path)
}

/// Reads a file written by [`save`].
///
/// # Errors
///
/// Fails on an I/O error or an invalid line.
pub fn load(path: &Path) -> std::io::Result<Vec<Line>> {
    let text = fs::read_to_string(path)?;
    Ok(text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(relation: Relation, goal: Goal) -> Figure {
        Figure {
            bench: "append".into(),
            work: "one batch".into(),
            unit: "us".into(),
            engine: vec![90.0, 100.0, 400.0],
            beside: "raw ring".into(),
            compared: vec![50.0, 80.0, 100.0],
            relation,
            goal: Some(goal),
            used_by_others: 0.0,
        }
    }

    #[test]
    fn spread_of_an_even_number_of_samples_takes_the_mean_of_the_middle_two() {
        let spread = Spread::of(&[4.0, 1.0, 3.0, 2.0]).unwrap();

        assert_eq!(spread, Spread { median: 2.5, least: 1.0, greatest: 4.0 });
        assert_eq!(Spread::of(&[]), None);
    }

    #[test]
    fn goals_use_the_median_of_the_pairs() {
        assert_eq!(figure(Relation::Difference, Goal::RelationAtMost(40.0)).is_met(), Some(true));
        assert_eq!(figure(Relation::Difference, Goal::RelationAtMost(39.0)).is_met(), Some(false));
        assert_eq!(figure(Relation::Ratio, Goal::RelationAtLeast(1.8)).is_met(), Some(true));
        assert_eq!(figure(Relation::Ratio, Goal::AtMost(99.0)).is_met(), Some(false));
    }

    #[test]
    fn saved_figures_load_again() {
        let directory = tempfile::tempdir().unwrap();
        let machine = Machine::of(directory.path());
        let figures = [figure(Relation::Ratio, Goal::AtLeast(1.0))];

        let path = save(directory.path(), "append", &machine, &figures, &[]).unwrap();
        let lines = load(&path).unwrap();

        assert!(
            matches!(&lines[0], Line::Machine(loaded) if loaded.host.kernel == machine.host.kernel)
        );
        assert!(matches!(&lines[1], Line::Figure(loaded) if loaded.engine == figures[0].engine));
    }
}
