//! Question: what do transactions cost, and do they slow down without the metadata majority?
//!
//! Workload: a standalone engine with one shard, and two clusters of three nodes in this process.
//! `benches/rivals --kafka` compares small transactions with Apache Kafka's.
//!
//! Goals: stated with each row below.

#![expect(clippy::cast_precision_loss, reason = "the figures are only displayed")]

mod aborts;
mod crowd;
mod majority;
mod standalone;

use palisade_benches::figure::{Goal, Relation};
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring};

fn row(work: &str, unit: &'static str, beside: &'static str, goal: Option<Goal>) -> Comparison {
    Comparison { work: work.to_owned(), unit, beside, relation: Relation::Ratio, goal }
}

fn main() {
    if !is_measuring() {
        return;
    }
    let mut table = RatioTable::new("transactions", env!("CARGO_TARGET_TMPDIR"));
    // This comes first, because the allocator would reuse the memory of the others.
    aborts::measure(&mut table);
    crowd::measure(&mut table);
    standalone::measure(&mut table);
    majority::measure(&mut table);
    table.finish();
}
