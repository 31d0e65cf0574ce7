//! Prints the results of one run in the form that a manual needs: no goals, and a single commit.

use anyhow::{Context, ensure};
use palisade_benches::figure::{Figure, Relation, Spread};
use palisade_benches::machine::Machine;

/// Prints the machine, and a section for each benchmark.
pub(crate) fn print(machines: &[Machine], figures: &[Figure]) -> anyhow::Result<()> {
    let machine = machines.first().context("there are no results; run `benches/goals` first")?;
    for other in machines {
        let (one, other) = (&machine.commit, &other.commit);
        ensure!(one == other, "the results mix the commits {one} and {other}; run `benches/goals`");
    }
    println!("```text\n{machine}\n```");
    for section in figures.chunk_by(|one, other| one.bench == other.bench) {
        println!("\n### `{}`\n", section[0].bench);
        println!("| workload | Palisade | baseline | comparison |\n|---|---|---|---|");
        section.iter().for_each(print_row);
    }
    Ok(())
}

fn print_row(figure: &Figure) {
    let Figure { work, unit, beside, .. } = figure;
    let own = Spread::of(&figure.engine).map(|spread| format!("{spread} {unit}"));
    let baseline = Spread::of(&figure.compared).map(|spread| format!("{beside}: {spread}"));
    let comparison = Spread::of(&figure.relations()).map(|spread| match figure.relation {
        Relation::Ratio => format!("{spread} ×"),
        Relation::Difference => format!("{spread} {unit} more"),
    });
    let cells = [own, baseline, comparison].map(Option::unwrap_or_default);
    println!("| {work} | {} |", cells.join(" | "));
}
