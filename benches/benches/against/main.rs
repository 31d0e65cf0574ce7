//! Question: is this build slower than another one?
//!
//! Workload: the [`LOADS`](loads::LOADS), each on both builds in turn. `benches/against` builds the
//! other `palisade` and names it in `PALISADE_BENCH_BASELINE`. The loads use only flags, JSON keys
//! and protocols, which every later release keeps.
//!
//! Goal: no figure is marked as a loss.

mod cluster;
mod loads;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, ensure};
use palisade_benches::built_program;
use palisade_benches::figure::Spread;
use palisade_benches::machine::{BusyTime, Machine};
use palisade_benches::ratio::{is_measuring, is_trial, is_wanted, rounds_or};
use palisade_benches::verdict::Verdict;

use self::loads::{LOADS, Load};

/// Single rounds differ by a fifth on a virtual disk, so five cannot show a loss of that size.
const ROUNDS: usize = 18;

fn main() -> anyhow::Result<ExitCode> {
    let own = PathBuf::from(built_program("palisade").get_program());
    let baseline = match std::env::var_os("PALISADE_BENCH_BASELINE") {
        Some(path) => PathBuf::from(path),
        None if is_trial() && is_measuring() => own.clone(),
        None => {
            println!("against: nothing to compare with; run `benches/against COMMIT`");
            return Ok(ExitCode::SUCCESS);
        }
    };
    let loads: Vec<&Load> = LOADS.iter().filter(|load| is_wanted(load.name)).collect();
    ensure!(!loads.is_empty(), "PALISADE_BENCH_ONLY matches no load");

    println!("{}", Machine::of(Path::new(env!("CARGO_TARGET_TMPDIR"))));
    println!("baseline: {}\nthis build: {}\n", version(&baseline)?, version(&own)?);
    println!("Each cell is the median and range of {} rounds.", rounds_or(ROUNDS));
    println!("A speed above 1 means that this build is faster.\n");
    println!("| load | baseline | this build | speed | verdict |\n|---|---|---|---|---|");
    let began = BusyTime::now();
    let mut losses = 0;
    for load in loads {
        losses += compare(load, &baseline, &own).context(load.name)?;
    }
    println!("\n{}\nlosses: {losses}", began.steal_line());
    Ok(if losses == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn version(program: &Path) -> anyhow::Result<String> {
    let output = Command::new(program).arg("--version").output();
    let output = output.with_context(|| format!("running {}", program.display()))?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Runs a load on both builds, prints a row for each of its figures, and counts the losses.
fn compare(load: &Load, baseline: &Path, own: &Path) -> anyhow::Result<usize> {
    let mut baseline_rounds = Vec::new();
    let mut own_rounds = Vec::new();
    for round in 0..rounds_or(ROUNDS) {
        // The builds take turns at going first, because a run can leave work for the disk.
        let mut sides = [(baseline, &mut baseline_rounds), (own, &mut own_rounds)];
        sides.rotate_left(round % 2);
        for (program, rounds) in sides {
            rounds.push(load.sample(program).with_context(|| program.display().to_string())?);
        }
    }

    let mut losses = 0;
    for (index, measure) in load.measures.iter().enumerate() {
        let before: Vec<f64> = baseline_rounds.iter().map(|round| round[index]).collect();
        let after: Vec<f64> = own_rounds.iter().map(|round| round[index]).collect();
        let pairs = before.iter().zip(&after);
        let speeds: Vec<f64> =
            pairs.map(|(before, after)| measure.speed(*before, *after)).collect();
        let verdict = Verdict::of(&speeds);
        let [before, after, speeds] =
            [before, after, speeds].map(|it| Spread::of(&it).expect("there is a round"));
        println!("| {}, {} | {before} | {after} | {speeds} | {verdict} |", load.name, measure.unit);
        losses += usize::from(verdict == Verdict::Loss);
    }
    Ok(losses)
}
