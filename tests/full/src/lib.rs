//! `simulate --full`: the test kit, applied to Palisade itself through the kit's public API.
//!
//! Each node runs the Kafka broker, which the kit's clients use. The script adds the clients of
//! `palisade torture`, an operator, backups, and the checks of liveness and truth.

mod adoption;
mod backups;
mod calm;
mod compaction;
mod deletions;
mod disasters;
mod kafka;
mod liveness;
mod node;
mod operator;
mod scratch;
mod script;
mod transfers;
mod truth;

use std::sync::{Arc, OnceLock};

use palisade_engine_format::rules::Rules;
use palisade_sidecar::types::Policy;
use palisade_testkit::{Fault, Report, Simulation};

pub use self::compaction::mutations::mutate_compaction;
pub use self::deletions::mutate_deletion;
pub use self::script::Reached;

/// Runs one seed with some of `faults`. With `is_safety_only`, it does not wait to see whether the
/// cluster is served during a fault, or what `doctor` says.
pub fn simulate(
    seed: u64,
    faults: &[Fault],
    is_safety_only: bool,
    has_transfers: bool,
) -> (Report, Reached) {
    let mut random = fastrand::Rng::with_seed(seed);
    let reached = Arc::new(OnceLock::new());
    let result = reached.clone();
    let report =
        Simulation::new(|config| node::run(config, Rules::default()), kafka::LogClient::default)
            .stream(
                kafka::TOPIC,
                if random.bool() { Policy::SelfElect } else { Policy::FailClosed },
            )
            .nodes(if random.u8(..4) == 0 { 4 } else { 3 })
            .faults(faults)
            .script(async move |cluster| {
                let compacts = seed.is_multiple_of(3);
                let ran = script::run(cluster, is_safety_only, compacts, has_transfers).await;
                let reached = ran.map_err(|error| format!("{error:#}"))?;
                result.get_or_init(|| reached);
                Ok(())
            })
            .run_seed(seed);
    (report, reached.get().copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_pass_and_replay_after_other_seeds() {
        let faults = [Fault::Kill, Fault::Pause, Fault::PowerCut];
        let run = |seed| simulate(seed, &faults, false, seed == 1);

        let runs = [1, 2, 3, 1].map(run);

        for (report, reached) in &runs {
            assert_eq!(report.violations, [], "{:#?}", report.events);
            assert!(report.acknowledged > 0 && reached.acknowledged > 0 && reached.backups > 0);
        }
        assert!(runs.iter().any(|(_, reached)| reached.changes > 0));
        assert!(runs[0].1.transactions > 0);
        assert_ne!(runs[0].0.fingerprint, runs[1].0.fingerprint);
        assert_eq!(runs[0].0.fingerprint, runs[3].0.fingerprint);
    }
}
