//! Small scopes of the protocol model: clean with every rule, and broken without each one.

use palisade_model::{Mutation, Outcome, Scope, ScopeError, Violation, explore};
use palisade_test_host::sweep::Sweep;

const PRE_VOTES: &str = "4w2 terms=1 appends=0 self-elections=2 pre-votes=1";

fn violation(scope: &str, mutation: Option<Mutation>) -> Option<Violation> {
    let report = explore(&scope.parse().expect("the scope is valid"), mutation);
    println!("{scope} with {mutation:?}: {report}");
    match report.outcome {
        Outcome::Exhausted => None,
        Outcome::Violated(counterexample) => Some(counterexample.violation),
        Outcome::Stopped => panic!("{scope} has too many states"),
    }
}

/// A small scope in which the mutation breaks an invariant.
fn scope_of(mutation: Mutation) -> &'static str {
    match mutation {
        Mutation::SmallSealQuorum
        | Mutation::SecondOwnerInTerm
        | Mutation::CountLateSync
        | Mutation::CountUnsyncedOwner
        | Mutation::StartFromOwnLog
        | Mutation::CommitUnmatched
        | Mutation::CutBehindDuplicate => "3w2",
        Mutation::VolatilePromise => "3w2 crashes=1",
        Mutation::ResumeEpoch => "3w2 terms=1 appends=2 crashes=1",
        Mutation::CommitBeforeMarker => "3w2 terms=1 self-elections=3 sync-at-once=1",
        Mutation::CompareEndOnly => "3w2 terms=3 sync-at-once=1",
        Mutation::ReadBeforeReady => "3w2 reads=1",
        Mutation::ReadBySealQuorum => "drop-owner reads=1",
        Mutation::AnswerByNode => "new-follower-disk wipes=1",
        Mutation::OverlappingChanges => "swap-shrink terms=3",
        Mutation::ChangeSealsNewOnly | Mutation::CountLearner => "swap",
        Mutation::ElectionSealsNewOnly => "swap terms=3",
        Mutation::ElectionSealsOldOnly => "swap terms=3 appends=0",
        Mutation::RemovedCopyForgets => "shrink",
        Mutation::SuccessorSealsNewOnly => "shrink self-elections=1",
        Mutation::CountOnOldSet => "shrink terms=3 appends=0",
        Mutation::LateSettledReport => "shrink terms=4 appends=0",
        Mutation::SuccessorSealsOldOnly => "lower-w self-elections=1 appends=0",
        Mutation::PromiseWithoutDescriptor => "lower-w self-elections=1",
        Mutation::StandWithoutPreVote | Mutation::PreVoteOnOwnPromise => PRE_VOTES,
        Mutation::CountOnLatestSet => "lower-w pushes=1",
        Mutation::RestoreKeepsStorageId | Mutation::CloneSharesIncarnation => {
            "new-owner-disk starts=1"
        }
    }
}

#[test]
fn elections_crashes_and_changes_of_set_break_no_invariant() {
    for scope in [
        "3w2 crashes=1",
        "3w2 self-elections=1 appends=0",
        "3w2 reads=1",
        "3w2 terms=1 self-elections=2 pre-votes=1",
        "shrink terms=3 appends=0 pushes=1 withdrawals=1",
        "new-follower-disk wipes=1",
    ] {
        assert_eq!(violation(scope, None), None, "{scope}");
    }
    // Four replicas have four times as many states as those scopes together.
    if Sweep::chosen() == Sweep::Full {
        assert_eq!(violation(PRE_VOTES, None), None);
    }
}

#[test]
fn continuing_with_fewer_replicas_breaks_no_invariant() {
    for name in ["pair-alone", "move-single"] {
        assert_eq!(violation(&format!("{name} terms=3 fallbacks=1"), None), None, "{name}");
    }

    let without_the_first_set = Some(Mutation::OverlappingChanges);
    assert!(violation("swap-alone terms=3", without_the_first_set).is_some());
}

#[test]
fn restored_and_cloned_directories_break_no_invariant() {
    for scope in [
        "new-owner-disk starts=1",
        "new-owner-disk terms=1 starts=1 self-elections=1",
        "new-follower-disk starts=1 sync-at-once=1",
    ] {
        assert_eq!(violation(scope, None), None, "{scope}");
    }
}

#[test]
fn every_mutation_has_a_counterexample() {
    for (mutation, name) in Mutation::ALL {
        assert!(violation(scope_of(*mutation), Some(*mutation)).is_some(), "{name}");
    }
}

#[test]
fn incarnations_keep_granted_epochs_apart_if_no_clone_is_detected() {
    let scope = "new-owner-disk starts=1 appends=0 unwitnessed=1";

    assert_eq!(violation(scope, None), None);
    let shared = violation(scope, Some(Mutation::CloneSharesIncarnation));
    assert_eq!(shared, Some(Violation::TwoOwners));
}

/// The reason for rule 32: no incarnation protects an epoch that the metadata does not grant.
#[test]
fn undetected_clone_that_may_self_elect_shares_an_epoch() {
    let scope = "new-follower-disk terms=1 appends=0 starts=1 self-elections=2 unwitnessed=1";

    assert_eq!(violation(scope, None), Some(Violation::TwoOwners));
}

#[test]
fn search_stopped_at_its_limit_is_not_reported_as_exhaustive() {
    let report = explore(&"3w2 states=100".parse().expect("the scope is valid"), None);

    assert!(matches!(report.outcome, Outcome::Stopped), "{report}");
}

#[test]
fn scopes_that_the_model_cannot_hold_are_refused() {
    let error = |text: &str| text.parse::<Scope>().err();

    assert_eq!(error("9w9"), Some(ScopeError::UnknownName("9w9".to_owned())));
    assert_eq!(error("3w2 terms=x"), Some(ScopeError::BadLimit("terms=x".to_owned())));
    assert_eq!(error("3w2 appends=6"), Some(ScopeError::TooLarge));
}
