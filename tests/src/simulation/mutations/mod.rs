//! Mutation tests for the checkers: each rule of PROTOCOL section 11 is disabled in turn, and the
//! checkers must report a violation.
//!
//! Every rule has an abstract script, which uses the engine's pure decision functions where
//! possible. The rules that the engine can disable also have a script for real engines. Each script
//! also runs with all rules enabled, and must then have no violation.

mod abstract_protocol;
mod driver;
mod engine_scripts;
mod leases;
mod scripts;

use palisade_engine_format::rules::{Rule as EngineRule, Rules};

use super::checkers::{self, Violation};
use super::history::History;

/// A rule that can be disabled, in the order of PROTOCOL section 11.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(
    missing_docs,
    reason = "each variant names a rule; its script shows what the rule prevents"
)]
pub enum Rule {
    PromiseDurable,
    MarkerFirst,
    SealQuorum,
    StorageInAnswers,
    OneChangeAtATime,
    OldSetSealed,
    NewSetSealed,
    SettledInItsTerm,
    MarkerOnNewSet,
    DescriptorWithPromise,
    OneOwnerInATerm,
    NoResuming,
    LateOwnWrites,
    WinnersLog,
    PromiseOutlivesCopy,
    CommittedIsMatched,
    CutAtDifference,
    EpochBeforeEnd,
    LearnersDoNotCount,
    FreshByAckQuorum,
    FreshWhenReady,
    LeaseDriftMargin,
    LeaseFromSending,
    LeaseConfirmed,
    LeaseWait,
    LeaseIndexApplied,
}

impl Rule {
    /// Every rule.
    pub const ALL: [Rule; 26] = [
        Rule::PromiseDurable,
        Rule::MarkerFirst,
        Rule::SealQuorum,
        Rule::StorageInAnswers,
        Rule::OneChangeAtATime,
        Rule::OldSetSealed,
        Rule::NewSetSealed,
        Rule::SettledInItsTerm,
        Rule::MarkerOnNewSet,
        Rule::DescriptorWithPromise,
        Rule::OneOwnerInATerm,
        Rule::NoResuming,
        Rule::LateOwnWrites,
        Rule::WinnersLog,
        Rule::PromiseOutlivesCopy,
        Rule::CommittedIsMatched,
        Rule::CutAtDifference,
        Rule::EpochBeforeEnd,
        Rule::LearnersDoNotCount,
        Rule::FreshByAckQuorum,
        Rule::FreshWhenReady,
        Rule::LeaseDriftMargin,
        Rule::LeaseFromSending,
        Rule::LeaseConfirmed,
        Rule::LeaseWait,
        Rule::LeaseIndexApplied,
    ];
}

/// The checkers' results for one rule.
#[derive(Clone, Debug)]
pub struct Mutation<R = Rule> {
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

/// Disables one rule in the abstract protocol.
#[must_use]
pub fn mutate_abstract(rule: Rule) -> Mutation {
    let disabled = checkers::check(&run_script(rule, Some(rule)));
    let enabled = checkers::check(&run_script(rule, None));
    Mutation { rule, disabled, enabled }
}

/// Disables one rule in real engines. The result does not depend on the seed.
#[must_use]
pub fn mutate_engine(rule: EngineRule, seed: u64) -> Mutation<EngineRule> {
    let disabled = checkers::check(&engine_scripts::run_script(rule, Rules::without(rule), seed));
    let enabled = checkers::check(&engine_scripts::run_script(rule, Rules::default(), seed));
    Mutation { rule, disabled, enabled }
}

fn run_script(rule: Rule, disabled: Option<Rule>) -> History {
    match scripts::run_script(rule, disabled) {
        Some(protocol) => protocol.into_history(),
        None => leases::run_script(disabled),
    }
}
