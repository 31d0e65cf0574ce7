//! The simulation of a cluster: the test kit, applied to Palisade itself through its public API.
//!
//! Each node runs the Kafka broker, which the kit's clients use. A [`Workload`] adds more clients
//! and an operator.

mod adoption;
mod backups;
mod calm;
mod compaction;
mod deletions;
mod disasters;
pub mod invariants;
mod kafka;
mod liveness;
mod node;
mod operator;
mod probes;
mod scratch;
mod script;
mod transfers;
mod truth;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use palisade_engine::io::as_other_thread;
use palisade_engine_format::rules::Rules;
use palisade_sidecar::types::Policy;
use palisade_testkit::{Fault, Report, Simulation};

pub use self::compaction::mutations::mutate_compaction;
pub use self::deletions::mutate_deletion;
pub use self::script::Reached;

/// What runs beside the kit's own clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Workload {
    /// The clients of `palisade torture`, backups, and the checks of liveness and truth.
    Clients,
    /// The same, with transfers between accounts.
    Transfers,
    /// Clients that call the engines directly, reckless elections, and failing disks and clocks.
    Probes,
}

impl Workload {
    /// Returns the workload of a seed, unless another is asked for.
    #[must_use]
    pub fn of(seed: u64) -> Workload {
        match seed % 4 {
            1 => Workload::Clients,
            3 => Workload::Probes,
            _ => Workload::Transfers,
        }
    }
}

/// Runs one seed with some of `faults`, on engines that enforce `rules`. With `is_safety_only`, it
/// does not wait to see whether the cluster is served during a fault, or what `doctor` says.
pub fn simulate(
    seed: u64,
    workload: Workload,
    faults: &[Fault],
    is_safety_only: bool,
    rules: Rules,
) -> (Report, Reached) {
    // A large node packs most of its replicas.
    let packs = workload == Workload::Probes && !seed.is_multiple_of(3);
    let rules = if packs { rules.packing_few_partitions() } else { rules };
    let mut random = fastrand::Rng::with_seed(seed);
    let reached = Arc::new(OnceLock::new());
    let result = reached.clone();
    let report = Simulation::new(move |config| node::run(config, rules), kafka::LogClient::default)
        .stream(kafka::TOPIC, if random.bool() { Policy::SelfElect } else { Policy::FailClosed })
        .nodes(if random.u8(..4) == 0 { 4 } else { 3 })
        .faults(faults)
        .script(async move |cluster| {
            let compacts = seed.is_multiple_of(3);
            let has_transfers = workload == Workload::Transfers;
            let mut running = pin!(async {
                match workload {
                    Workload::Probes => probes::run(cluster).await,
                    _ => script::run(cluster, is_safety_only, compacts, has_transfers).await,
                }
            });
            // A call to a replica would otherwise run the shard's code in the clients' process.
            let ran = poll_fn(|context| as_other_thread(|| running.as_mut().poll(context))).await;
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
        let run = |seed| {
            let workload = if seed == 1 { Workload::Transfers } else { Workload::Clients };
            simulate(seed, workload, &faults, false, Rules::default())
        };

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

    /// Runs seeds until every situation has been reached, which takes only a few.
    #[test]
    fn probes_reach_elections_device_errors_and_deletions_without_a_violation() {
        let mut unreached: Vec<fn(&Reached) -> usize> = vec![
            |reached| reached.self_elections,
            |reached| reached.fresh_reads,
            |reached| reached.seals,
            |reached| reached.stopped_replicas,
            |reached| reached.deletions,
        ];

        let is_reached = (1..20).any(|seed| {
            let (report, reached) =
                simulate(seed, Workload::Probes, Fault::ALL, false, Rules::default());
            assert_eq!(report.violations, [], "seed {seed}: {:#?}", report.events);
            unreached.retain(|count| count(&reached) == 0);
            unreached.is_empty()
        });

        assert!(is_reached);
    }
}
