//! Prints the results of one run in the form that a manual needs: no goals, and a single commit.

use anyhow::{Context, ensure};
use palisade_benches::figure::{Figure, Relation, Spread};
use palisade_benches::machine::Machine;

/// Prints the machine, and a section for each benchmark.
pub(crate) fn print(machines: &[Machine], figures: &[Figure]) -> anyhow::Result<()> {
    let machine = machines.first().context("there are no results; run `benches/goals` first")?;
    for other in machines {
        let one = &machine.commit;
        let other = &other.commit;
        ensure!(one == other, "the results mix the commits {one} and {other}; run `benches/goals`");
    }
    println!("```text\n{machine}\n```");
    for section in figures.chunk_by(|one, other| one.bench == other.bench) {
        println!("\n### `{}`\n", section[0].bench);
        println!("| workload | result | baseline | comparison |\n|---|---|---|---|");
        let mut previous = "";
        for figure in section {
            print_row(&shortened(&figure.work, previous), figure);
            previous = &figure.work;
        }
    }
    Ok(())
}

/// Elides the start of a row's name if only its last part differs from the previous row's.
fn shortened(work: &str, previous: &str) -> String {
    match (work.rsplit_once(", "), previous.rsplit_once(", ")) {
        (Some((start, last)), Some((same, _))) if start == same => format!("… {last}"),
        _ => work.to_owned(),
    }
}

fn print_row(work: &str, figure: &Figure) {
    let Figure { unit, beside, .. } = figure;
    let own = Spread::of(&figure.engine).map(|spread| match figure.engine[..] {
        [only] => format!("{only:.2} {unit}, one sample"),
        _ => format!("{spread} {unit}"),
    });
    let baseline = Spread::of(&figure.compared).map(|spread| format!("{beside}: {spread}"));
    let comparison = Spread::of(&figure.relations()).map(|spread| match figure.relation {
        Relation::Ratio => format!("{spread} ×"),
        Relation::Difference => format!("{spread} {unit} more"),
    });
    let cells = [own, baseline, comparison].map(Option::unwrap_or_default);
    println!("| {work} | {} |", cells.join(" | "));
}
