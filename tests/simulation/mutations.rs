//! The checkers of the invariants report each disabled rule, and nothing else.

use palisade_engine_format::rules::Rule as EngineRule;
use palisade_tests::mutations::{LeaseRule, mutate_engine, mutate_lease};

use crate::world::seeds;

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
