//! Runs the same workloads on Palisade, on other embedded logs and on a raw ring, in alternation,
//! and prints a table.
//!
//! Each sample is a separate process in an empty directory, so no system inherits another's memory,
//! files or threads.

mod child;
mod cold;
mod gauge;
mod report;
mod systems;
mod work;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand};
use palisade_benches::machine::{BusyTime, Machine};

use child::Child;
use gauge::Limits;
use report::{Outcome, Report};
use systems::System;
use work::{SHORT, WORKS, Work};

/// The warm-up and span of a sample with `--short`.
const SHORT_SECONDS: (f64, f64) = (1.0, 5.0);

/// Run the same appends on Palisade, on other embedded logs and on a raw ring.
#[derive(Debug, Parser)]
struct Arguments {
    /// The systems to run (default: all). Ratios need `raw` and `palisade`.
    #[arg(long, value_enum, value_delimiter = ',')]
    system: Vec<System>,
    /// The workloads to run, by name (default: all).
    #[arg(long, value_delimiter = ',')]
    work: Vec<String>,
    /// Run only the main workloads, with samples of five seconds.
    #[arg(long, conflicts_with_all = ["work", "seconds", "warm_up"])]
    short: bool,
    /// The measured seconds of each sample.
    #[arg(long, default_value_t = 30.0)]
    seconds: f64,
    /// The seconds of warm-up before each sample.
    #[arg(long, default_value_t = 2.0)]
    warm_up: f64,
    /// The number of samples per system and workload. The systems alternate within a round.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// End the sample of a log without retention after this many MiB of records.
    #[arg(long, default_value_t = 1_024)]
    mib_max: u64,
    /// Abort a sample after this many seconds.
    #[arg(long, default_value_t = 600)]
    give_up: u64,
    /// The directory for the logs (default: next to this program). It must not be a tmpfs.
    #[arg(long)]
    directory: Option<PathBuf>,
    /// The output file for the results (default: `compare.json` next to this program).
    #[arg(long)]
    json: Option<PathBuf>,
    /// List the workloads and exit.
    #[arg(long)]
    list: bool,
    #[command(subcommand)]
    part: Option<Part>,
}

/// The hidden subcommands that this program runs in child processes.
#[derive(Debug, Subcommand)]
enum Part {
    /// Takes one sample in an empty directory and prints it as JSON.
    #[command(hide = true)]
    Sample(Target),
    /// Appends some batches, prints their digest, and exits without closing the log.
    #[command(hide = true)]
    Write(Target),
    /// Reads all records back and prints their digest.
    #[command(hide = true)]
    Read(Target),
}

/// The arguments of a hidden subcommand.
#[derive(Debug, clap::Args)]
struct Target {
    #[arg(value_enum)]
    system: System,
    directory: PathBuf,
    work: String,
}

impl Arguments {
    fn limits(&self) -> Limits {
        let (warm_up, seconds) =
            if self.short { SHORT_SECONDS } else { (self.warm_up, self.seconds) };
        Limits {
            warm_up: Duration::from_secs_f64(warm_up),
            span: Duration::from_secs_f64(seconds),
            bytes_max: self.mib_max << 20,
        }
    }

    fn systems(&self) -> Vec<System> {
        match self.system.as_slice() {
            [] => <System as clap::ValueEnum>::value_variants().to_vec(),
            chosen => chosen.to_vec(),
        }
    }

    fn works(&self) -> Result<Vec<Work>> {
        match self.work.as_slice() {
            [] if self.short => SHORT.iter().map(|name| find(name)).collect(),
            [] => Ok(WORKS.to_vec()),
            chosen => chosen.iter().map(|name| find(name)).collect(),
        }
    }
}

fn find(name: &str) -> Result<Work> {
    Work::named(name).with_context(|| format!("unknown workload {name}; see --list"))
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    match &arguments.part {
        Some(Part::Sample(target)) => {
            let work = find(&target.work)?;
            let sample = target.system.sample(&target.directory, &work, arguments.limits())?;
            println!("{}", serde_json::to_string(&sample)?);
            // Exit directly, because some systems have threads that never end.
            std::process::exit(0)
        }
        Some(Part::Write(target)) => {
            let written = child::write(target.system, &target.directory, &find(&target.work)?)?;
            println!("{}", serde_json::to_string(&written)?);
            // Exit without running destructors, so that a close cannot save what an acknowledgement
            // did not.
            std::process::exit(0)
        }
        Some(Part::Read(target)) => {
            let read = child::read(target.system, &target.directory, &find(&target.work)?)?;
            println!("{}", serde_json::to_string(&read)?);
            std::process::exit(0)
        }
        None if arguments.list => {
            WORKS.iter().for_each(|work| println!("{:14} {}", work.name, work.describe()));
            Ok(())
        }
        None => compare(&arguments),
    }
}

fn compare(arguments: &Arguments) -> Result<()> {
    let program = std::env::current_exe()?;
    let beside = program.parent().unwrap_or(Path::new("."));
    let directory = arguments.directory.clone().unwrap_or_else(|| beside.to_owned());
    if arguments.rounds == 0 {
        bail!("--rounds must be at least 1");
    }
    let child = Child { program: &program, give_up: Duration::from_secs(arguments.give_up) };
    let mut report = Report::new(Machine::of(&directory), arguments.limits());
    for work in arguments.works()? {
        let began = BusyTime::now();
        for round in 0..arguments.rounds {
            for system in arguments.systems() {
                let outcome = match system.skip_reason(&work) {
                    Some(skip_reason) => Outcome::Excused(skip_reason.into()),
                    None => one(&child, &directory, arguments, system, &work)?,
                };
                eprintln!("{} round {} {}: {outcome}", work.name, round + 1, system.name());
                report.push(&work, system, outcome);
            }
        }
        report.print(&work);
        println!("\n{}", began.steal_line());
    }
    report.print_goals();
    let path = arguments.json.clone().unwrap_or_else(|| beside.join("compare.json"));
    report.save(&path)?;
    println!("\nwritten to {}", path.display());
    Ok(())
}

/// Takes one sample in a temporary directory.
fn one(
    child: &Child<'_>,
    parent: &Path,
    arguments: &Arguments,
    system: System,
    work: &Work,
) -> Result<Outcome> {
    let scratch = tempfile::Builder::new().prefix("compare-").tempdir_in(parent)?;
    Ok(child.sample(system, scratch.path(), work, arguments.limits()))
}
