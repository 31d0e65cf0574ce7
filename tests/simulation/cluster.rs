//! A few seeds of the cluster simulation. The `simulate` binary runs any number.

use palisade_engine_format::rules::Rule as EngineRule;
use palisade_tests::simulation::mutations::{LeaseRule, mutate_engine, mutate_lease};
use palisade_tests::simulation::{Coverage, REPLICATED, simulate};

use crate::world::seeds;

#[test]
fn cluster_under_faults_breaks_no_invariant() {
    for seed in seeds(1..5) {
        // Only even seeds have replicated partitions.
        let outcome = simulate(seed, if seed.is_multiple_of(2) { REPLICATED } else { 0 });

        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
        assert!(outcome.operations > 0, "seed {seed} made no request");
    }
}

/// In this seed, a follower truncates its log, packs entries whose times decrease, and is then the
/// only replica that has them.
#[test]
fn packed_records_are_found_although_their_times_decrease() {
    let outcome = simulate(360_007_774, REPLICATED);

    assert!(outcome.failures.is_empty(), "{:#?}", outcome.failures);
}

/// Runs seeds until every path has been reached, which takes only a few.
#[test]
fn successors_elect_themselves_and_wiped_replicas_are_replaced() {
    let mut reached = Coverage::default();

    let is_reached = (5..45).any(|seed| {
        let outcome = simulate(seed, REPLICATED);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
        reached.add(outcome.reached);
        reached.self_elections > 0
            && reached.fresh_reads > 0
            && reached.replaced_copies > 0
            && reached.expirations > 0
    });

    assert!(is_reached, "{reached:?}");
}

/// Runs seeds until every fault has occurred.
#[test]
fn restored_and_cloned_directories_lose_no_record() {
    let mut missing = vec!["restores", "clones_refused", "originals_back", "reshardings"];

    let is_reached = (45..145).any(|seed| {
        let outcome = simulate(seed, REPLICATED);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
        missing.retain(|fault| !outcome.faults.contains_key(fault));
        missing.is_empty()
    });

    assert!(is_reached, "never happened: {missing:?}");
}

#[test]
fn same_seed_gives_the_same_history() {
    let first = simulate(3, REPLICATED).fingerprint;

    assert_eq!(first, simulate(3, REPLICATED).fingerprint);
    assert_ne!(first, simulate(4, REPLICATED).fingerprint);
}

#[test]
fn every_lease_mutation_is_caught_without_false_positives() {
    for rule in LeaseRule::ALL {
        let mutation = mutate_lease(rule);

        assert!(mutation.is_caught(), "{mutation:#?}");
    }
}

#[test]
fn every_engine_mutation_is_caught_without_false_positives() {
    for seed in seeds(0..3) {
        for rule in EngineRule::ALL {
            let mutation = mutate_engine(rule, seed);

            assert!(mutation.is_caught(), "seed {seed}: {mutation:#?}");
        }
    }
}
