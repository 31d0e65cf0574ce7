//! Proves that the checkers can fail: every rule of PROTOCOL 9 is left out once, and what happens then is caught.
//!
//! The rules are played on paper, by the engine's own judgements where these are pure. Those that the engine has a
//! switch for are played by real engines, too. Each play runs with all rules kept as well, and then nothing may be found.

mod engine_plays;
mod leases;
mod paper;
mod plays;
mod stage;

use palisade_engine::replica::rules::{Rule as EngineRule, Rules};

use super::checkers::{self, Violation};
use super::history::History;

/// A rule that can be left out, in the order of PROTOCOL 9.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the names are the rules; `plays` shows what each prevents")]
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

/// What the checkers said of one play.
#[derive(Clone, Debug)]
pub struct Mutation<R = Rule> {
    /// The rule.
    pub rule: R,
    /// Found with the rule left out: at least one thing, or the checkers are blind.
    pub left_out: Vec<Violation>,
    /// Found with every rule kept: nothing, or the checkers cry wolf.
    pub kept: Vec<Violation>,
}

impl<R> Mutation<R> {
    /// Whether the broken rule was caught, and only that.
    #[must_use]
    pub fn is_caught(&self) -> bool {
        !self.left_out.is_empty() && self.kept.is_empty()
    }
}

/// Leaves one rule out, on paper.
#[must_use]
pub fn leave_out(rule: Rule) -> Mutation {
    let left_out = checkers::check(&play(rule, Some(rule)));
    let kept = checkers::check(&play(rule, None));
    Mutation { rule, left_out, kept }
}

/// Has real engines leave one rule out. Any seed will do.
#[must_use]
pub fn switch_off(rule: EngineRule, seed: u64) -> Mutation<EngineRule> {
    let left_out = checkers::check(&engine_plays::play(rule, Rules::without(rule), seed));
    let kept = checkers::check(&engine_plays::play(rule, Rules::default(), seed));
    Mutation { rule, left_out, kept }
}

fn play(rule: Rule, left_out: Option<Rule>) -> History {
    match plays::play(rule, left_out) {
        Some(paper) => paper.into_history(),
        None => leases::play(left_out),
    }
}
