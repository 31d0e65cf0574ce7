//! Prints the results of the last `benches/goals` as a Markdown table.
//!
//! It reads `target/palisade-benches/*.jsonl`, or the directory given as an argument. `--goals`
//! omits the rows without a goal. `--manual` prints one section for each benchmark, without goals.

mod manual;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context;
use palisade_benches::figure::{Figure, Line, load, write_table};

/// The order of the benchmarks in the table.
const ORDER: [&str; 7] = ["append", "growing", "partitions", "packs", "read", "gate", "recovery"];

fn main() -> anyhow::Result<()> {
    let mut arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let mut take = |flag: &str| arguments.extract_if(.., |argument| argument == flag).count() > 0;
    let goals_only = take("--goals");
    let is_manual = take("--manual");
    let directory = arguments.pop().map_or_else(default_directory, PathBuf::from);
    let entries = std::fs::read_dir(&directory)
        .with_context(|| format!("{}: run `benches/goals` first", directory.display()))?;
    let mut paths = entries
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<std::io::Result<Vec<PathBuf>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "jsonl"));
    paths.sort_by_key(|path| sort_key(path));

    let mut machines = Vec::new();
    let mut figures = Vec::new();
    let mut notes = Vec::new();
    for path in &paths {
        for line in load(path).with_context(|| path.display().to_string())? {
            match line {
                Line::Machine(found) => machines.push(found),
                Line::Figure(figure) => figures.push(figure),
                Line::Note(note) => notes.push(note),
            }
        }
    }
    if goals_only {
        figures.retain(|figure: &Figure| figure.goal.is_some());
    }
    if is_manual {
        return manual::print(&machines, &figures);
    }
    if let Some(machine) = machines.last() {
        println!("```text\n{machine}\n```\n");
    }
    write_table(&figures, &mut std::io::stdout())?;
    println!();
    for note in notes {
        println!("- {note}");
    }
    Ok(())
}

/// Returns the sort key: the benchmarks in [`ORDER`] come first, then the others by name.
fn sort_key(path: &Path) -> (usize, PathBuf) {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let index = ORDER.iter().position(|bench| *bench == stem).unwrap_or(ORDER.len());
    (index, path.to_owned())
}

fn default_directory() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    PathBuf::from(target).join("palisade-benches")
}
