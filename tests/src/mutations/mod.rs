//! Mutation tests for the checkers: a safety rule is disabled, and they must report a violation.
//! Each script also runs with all rules enabled, and must then have none. The model covers the
//! rules that neither the leases nor the engine can disable.

mod driver;
mod engine_scripts;
mod leases;

use palisade_engine_format::rules::{Rule as EngineRule, Rules};
use palisade_full_simulation::invariants::checkers::{self, Violation};

/// A rule of the leases that can be disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRule {
    /// The leader's wait allows for clocks that drift.
    DriftMargin,
    /// A lease counts from before its request was sent.
    FromSending,
    /// A majority confirms each renewal.
    Confirmed,
    /// The next owner waits until the old lease has ended.
    Wait,
    /// A node uses a lease only once it has applied the index that the lease names.
    IndexApplied,
}

impl LeaseRule {
    /// Every rule.
    pub const ALL: [LeaseRule; 5] = [
        LeaseRule::DriftMargin,
        LeaseRule::FromSending,
        LeaseRule::Confirmed,
        LeaseRule::Wait,
        LeaseRule::IndexApplied,
    ];
}

/// The checkers' results for one rule.
#[derive(Clone, Debug)]
pub struct Mutation<R> {
    /// The rule.
    pub rule: R,
    /// The violations with the rule disabled. There must be at least one.
    pub disabled: Vec<Violation>,
    /// The violations with all rules enabled. Any violation here is a false positive.
    pub enabled: Vec<Violation>,
}

impl<R> Mutation<R> {
    /// Whether the mutation was caught without a false positive.
    #[must_use]
    pub fn is_caught(&self) -> bool {
        !self.disabled.is_empty() && self.enabled.is_empty()
    }
}

/// Disables one rule of the leases.
#[must_use]
pub fn mutate_lease(rule: LeaseRule) -> Mutation<LeaseRule> {
    let disabled = checkers::check(&leases::run_script(Some(rule)));
    let enabled = checkers::check(&leases::run_script(None));
    Mutation { rule, disabled, enabled }
}

/// Disables one rule in real engines. The result does not depend on the seed.
#[must_use]
pub fn mutate_engine(rule: EngineRule, seed: u64) -> Mutation<EngineRule> {
    let disabled = checkers::check(&engine_scripts::run_script(rule, Rules::without(rule), seed));
    let enabled = checkers::check(&engine_scripts::run_script(rule, Rules::default(), seed));
    Mutation { rule, disabled, enabled }
}
