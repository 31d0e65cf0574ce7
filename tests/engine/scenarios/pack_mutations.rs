//! Each rule of the shared store is switched off in turn, and a scenario must then fail. Other
//! tests show that the same scenarios pass with every rule.

use std::panic::{AssertUnwindSafe, catch_unwind};

use palisade_engine_format::rules::{Rules, StorageRule};
use palisade_tests::simulated::crash_in_sweep;
use palisade_tests::{Crash, SimulatedWorld, Sweep};

use crate::bulk_files::crash_while_files_become_packs;
use crate::pack_damage::damage_an_index_for_a_while;
use crate::packs::crash_in_flush_or_merge;

/// The texts with which a scenario reports a short log, unreadable records, a loss found by
/// recovery, or a damaged journal.
const LOSSES: [&str; 4] = ["s/0", "Damage {", "LostRecords {", "JournalFault {"];

fn run_without(rule: StorageRule) {
    let rules = Rules::without_storage_rule(rule);
    let sweep = |scenario: fn(&SimulatedWorld, u64, Crash) -> bool| {
        // A missing rule may show at only one operation.
        crash_in_sweep(Sweep::Full, |world, operation, crash| {
            world.set_rules(rules);
            scenario(world, operation, crash)
        });
    };
    match rule {
        StorageRule::SegmentNamedFirst
        | StorageRule::RowsSavedBeforeCover
        | StorageRule::CommitBeforeDelete => sweep(crash_in_flush_or_merge),
        StorageRule::BulkFileKept => sweep(crash_while_files_become_packs),
        StorageRule::UnreadablePackKept => {
            let world = SimulatedWorld::new(3);
            world.set_rules(rules);
            damage_an_index_for_a_while(world);
        }
        // A rule without a scenario counts as not caught.
        _ => {}
    }
}

#[test]
fn every_storage_rule_is_needed() {
    for rule in StorageRule::ALL {
        let failure = catch_unwind(AssertUnwindSafe(|| run_without(*rule))).err();

        // Any other panic would be a fault of the scenario, and prove nothing about the rule.
        let text =
            failure.and_then(|payload| payload.downcast::<String>().ok()).unwrap_or_default();
        let is_loss = LOSSES.iter().any(|sign| text.contains(sign));
        assert!(is_loss, "without {rule:?}, the scenario ends with {text:?}");
    }
}
