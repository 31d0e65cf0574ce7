//! The model of compaction: clean with every rule, and broken without each one.

use palisade_model::compaction::{Mutation, explore};

/// Replicas and records.
const SCOPES: [(usize, u8); 2] = [(2, 3), (3, 2)];

#[test]
fn deleted_key_never_returns_and_no_member_is_emptied() {
    for (replicas, records) in SCOPES {
        let states = explore(replicas, records, None).unwrap_or_else(|found| panic!("{found:#?}"));
        assert!(states > 100_000, "{states}");
    }
}

#[test]
fn every_mutation_has_a_counterexample() {
    for mutation in Mutation::ALL {
        let is_caught = |(replicas, records)| explore(replicas, records, Some(mutation)).is_err();
        assert!(SCOPES.into_iter().any(is_caught), "{mutation:?}");
    }
}
