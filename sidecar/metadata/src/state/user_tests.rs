//! Tests the rules for rights before and in layout 11, and the users' pause after a recovery.

use proptest::prelude::*;

use super::apply_tests::{Log, register};
use super::{Command, Outcome, Recovery, Refusal, View};
use crate::security::{Rights, User, UserChange};
use crate::wire::users::{TableVersion, UserOffer, UserTable};

const NODES: [&str; 3] = ["a", "b", "c"];

fn cluster() -> View {
    let mut log = Log::formed();
    for (storage, name) in (0..).zip(NODES) {
        log.apply(register(name, 1, storage));
    }
    log.view
}

fn change(view: &mut View, change: UserChange) -> Result<(), Refusal> {
    match view.apply_next(Command::ChangeUser(change)) {
        Outcome::Done(_) => Ok(()),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn create(name: &str, pattern: &str) -> UserChange {
    let rights = Rights { consume: vec![pattern.to_owned()], ..Rights::default() };
    UserChange::Create(User::new(name, rights, None))
}

fn confirm(without: &[&str]) -> UserChange {
    UserChange::Confirm { without: without.iter().map(|name| (*name).to_owned()).collect() }
}

fn table(view: &View) -> UserTable {
    UserTable::newer_than(TableVersion::default(), view).unwrap()
}

/// Returns the metadata of a voter that has been restored from `view`, and has restarted.
fn recovered(view: &View) -> View {
    let mut view = view.clone();
    let recovery =
        Recovery { lineage: view.lineage + 1, index: view.index + 1, ..Recovery::default() };
    view.begin_lineage(recovery);
    View::decode(&view.encode()).unwrap()
}

fn offer(view: &mut View, node: &str, offer: UserOffer) {
    let command = Command::OfferUsers { node: node.to_owned(), offer };
    view.apply_next(command);
}

fn offer_all(view: &mut View, node: &str, table: &UserTable) {
    table.offers().into_iter().for_each(|part| offer(view, node, part));
}

fn names(view: &View) -> Vec<String> {
    view.users().iter().map(|user| user.name.clone()).collect()
}

#[test]
fn right_on_one_stream_is_refused_as_in_earlier_releases_until_its_layout_is_in_force() {
    let mut view = cluster();
    let rule = "\"=s\" is neither the start of a stream's name, nor `*` for all streams".to_owned();

    assert_eq!(change(&mut view, create("exact", "s")), Err(Refusal::BadUser { rule }));
    assert_eq!(change(&mut view, create("prefix", "s*")), Ok(()));
    change(&mut view, confirm(&[])).unwrap();

    assert_eq!(change(&mut view, create("exact", "s")), Ok(()));
    assert_eq!(View::decode(&view.encode()).unwrap().users(), view.users());
}

fn recreate(name: &str) -> UserChange {
    UserChange::Recreate(User::new(name, Rights::default(), None))
}

#[test]
fn name_of_a_deleted_user_is_reused_only_on_purpose_once_the_layout_is_in_force() {
    let mut view = cluster();
    let delete = || UserChange::Delete { name: "ada".into() };
    for earlier in [create("ada", "*"), delete(), create("ada", "*"), confirm(&[]), delete()] {
        change(&mut view, earlier).unwrap();
    }
    let mut view = View::decode(&view.encode()).unwrap();

    let refused = change(&mut view, create("ada", "*"));

    assert!(matches!(refused, Err(Refusal::BadUser { rule }) if rule.contains("--reuse-name")));
    assert_eq!(change(&mut view, recreate("ada")), Ok(()));
    assert!(matches!(change(&mut view, recreate("ada")), Err(Refusal::UserExists { .. })));
}

#[test]
fn recovery_from_metadata_with_paused_users_awaits_every_node_again() {
    let mut view = cluster();
    change(&mut view, create("deleted", "*")).unwrap();
    let stale = table(&view);
    let mut view = recovered(&view);
    offer_all(&mut view, "a", &stale);
    offer_all(&mut view, "b", &stale);

    let mut view = recovered(&view);
    offer_all(&mut view, "c", &stale);

    assert_eq!(view.paused_users().unwrap().awaited().collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn users_stay_paused_while_a_node_is_missing_until_they_are_confirmed() {
    let mut view = cluster();
    for name in ["deleted", "doubtful", "kept"] {
        change(&mut view, create(name, "*")).unwrap();
    }
    let snapshot = view.clone();
    let stale = table(&view);
    change(&mut view, UserChange::Delete { name: "deleted".into() }).unwrap();
    let newest = table(&view);

    // A second recovery must not make the snapshot's table look newer.
    let mut view = recovered(&recovered(&snapshot));
    assert_eq!(UserTable::newer_than((1, 0), &view), None);
    offer_all(&mut view, "a", &newest);
    offer_all(&mut view, "b", &stale);

    assert_eq!(view.paused_users().unwrap().awaited().collect::<Vec<_>>(), ["c"]);
    assert_eq!(UserTable::newer_than(stale.version(), &view).as_ref(), Some(&newest));
    assert_eq!(UserTable::newer_than(TableVersion::default(), &view), None);
    assert!(change(&mut view, create("new", "*")).is_err());
    assert!(change(&mut view, confirm(&["misspelt"])).is_err() && view.paused_users().is_some());
    change(&mut view, confirm(&["doubtful"])).unwrap();
    offer_all(&mut view, "c", &newest);
    assert_eq!(names(&view), ["kept"]);
    for name in ["deleted", "doubtful"] {
        assert!(matches!(change(&mut view, create(name, "*")), Err(Refusal::BadUser { .. })));
    }
    assert!(UserTable::newer_than(newest.version(), &view).is_some());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each node stops following at some point of a history of changes. Their offers interleave.
    #[test]
    fn recovery_ends_with_the_newest_table_of_any_node(
        toggled in proptest::collection::vec(0..90u8, 1..40),
        points in any::<[prop::sample::Index; 3]>(),
        turns in proptest::collection::vec(0..3usize, 0..12),
    ) {
        let mut view = cluster();
        for number in 0..70 {
            change(&mut view, create(&number.to_string(), "*")).unwrap();
        }
        let mut restored = recovered(&view);
        let mut history = vec![table(&view)];
        for name in toggled.iter().map(u8::to_string) {
            if change(&mut view, recreate(&name)).is_err() {
                change(&mut view, UserChange::Delete { name }).unwrap();
            }
            history.push(table(&view));
        }
        let held = points.map(|point| point.get(&history));
        let mut offers = held.map(|table| table.offers().into_iter());

        for node in turns.into_iter().chain((0..3).cycle().take(9)) {
            if let Some(part) = offers[node].next() {
                prop_assert!(restored.paused_users().is_some());
                offer(&mut restored, NODES[node], part);
            }
        }

        let newest = held.into_iter().max_by_key(|table| table.version()).unwrap();
        prop_assert!(restored.paused_users().is_none());
        prop_assert!(restored.users().iter().eq(newest.users.iter()));
        prop_assert!(table(&restored).version() > newest.version());
    }
}
