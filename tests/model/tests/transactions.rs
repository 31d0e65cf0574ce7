//! The model of transactions: clean with every rule, and broken without each one.

use palisade_model::transactions::{Mutation, Scope, explore};

#[test]
fn reads_return_exactly_the_committed_records_and_every_transaction_ends() {
    for scope in [Scope::Replicated, Scope::TwoPartitions] {
        let states = explore(scope, None).unwrap_or_else(|found| panic!("{found:#?}"));
        assert!(states > 100_000, "{states}");
    }
}

#[test]
fn every_mutation_has_a_counterexample() {
    for mutation in Mutation::ALL {
        assert!(explore(Scope::Replicated, Some(*mutation)).is_err(), "{mutation:?}");
    }
}
