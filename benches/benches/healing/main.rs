//! Question: how soon is a half-working owner replaced, what do a broken link and a rebuild cost,
//! and does overload move owners?
//!
//! Workload: three voters and three or four nodes as processes, with the default timings. The
//! partial faults need root. Each round has a new cluster.
//!
//! Goals: stated with each row.

mod broken_link;
mod cluster;
mod overload;
mod partial_faults;
mod rebuild;

use palisade_benches::figure::{Goal, Relation};
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring};
use palisade_cluster::PrivateNetwork;

fn row(work: String, unit: &'static str, beside: &'static str, goal: Goal) -> Comparison {
    Comparison { work, unit, beside, relation: Relation::Ratio, goal: Some(goal) }
}

fn main() -> anyhow::Result<()> {
    if !is_measuring() {
        return Ok(());
    }
    // This may replace the process, so it comes first.
    let network = PrivateNetwork::enter();
    let mut table = RatioTable::new("healing", env!("CARGO_TARGET_TMPDIR"));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        match &network {
            Ok(network) => {
                partial_faults::measure(&mut table, network).await?;
                broken_link::measure(&mut table, network).await?;
            }
            Err(reason) => table.note(format!("the partial faults were skipped: {reason}")),
        }
        rebuild::measure(&mut table).await?;
        overload::measure(&mut table).await
    })?;
    table.finish();
    Ok(())
}
