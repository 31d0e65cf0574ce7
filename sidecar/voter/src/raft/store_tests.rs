//! Runs openraft's storage suite on the redb log and the snapshot files, and tests what the suite
//! misses.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::time::Duration;

use openraft::entry::RaftEntry as _;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _, RaftStateMachine as _};
use openraft::testing::{StoreBuilder, Suite};
use openraft::{
    CommittedLeaderId, EntryPayload, LogId, Membership, RaftLogReader as _,
    RaftSnapshotBuilder as _, StorageError,
};
use palisade_sidecar_metadata::state::{Command, OperationId, Proposal};
use tempfile::TempDir;

use super::log_store::LogStore;
use super::snapshot;
use super::state_machine::StateMachine;
use super::types::{Change, RaftId, TypeConfig, VoterNode};

struct Directories;

pub(super) fn scratch() -> TempDir {
    tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap()
}

fn open(directory: &TempDir) -> (LogStore, StateMachine) {
    let log = LogStore::open(&directory.path().join("log.redb")).unwrap();
    (log, StateMachine::open(directory.path().to_owned()).unwrap())
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Directories {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<RaftId>> {
        let directory = scratch();
        let (log, machine) = open(&directory);
        Ok((directory, log, machine))
    }
}

#[test]
fn the_storage_suite_of_openraft_passes() {
    Suite::test_all(Directories).unwrap();
}

pub(super) fn id(index: u64) -> LogId<RaftId> {
    LogId::new(CommittedLeaderId::new(1, 1), index)
}

pub(super) fn entry(index: u64) -> openraft::Entry<TypeConfig> {
    let operation = OperationId(uuid::Uuid::from_u128(index.into()));
    let proposals = vec![Proposal { operation, command: Command::Noop }];
    openraft::Entry { log_id: id(index), payload: EntryPayload::Normal(Change { proposals }) }
}

fn membership(index: u64) -> openraft::Entry<TypeConfig> {
    let node = VoterNode { name: "v1".into(), address: "127.0.0.1:1".into() };
    let nodes = BTreeMap::from([(1, node)]);
    openraft::Entry::new_membership(id(index), Membership::new(vec![[1].into()], nodes))
}

// The suite never purges a log whose snapshot is only in memory. Such a voter could not restart.
#[tokio::test]
async fn a_voter_restarts_after_its_log_was_purged() {
    let directory = scratch();
    {
        let (mut log, mut machine) = open(&directory);
        let entries: Vec<_> = std::iter::once(membership(0)).chain((1..10).map(entry)).collect();
        log.blocking_append(entries.clone()).await.unwrap();
        machine.apply(entries).await.unwrap();
        machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
        log.purge(id(7)).await.unwrap();
        log.close();
    }

    let (mut log, mut machine) = open(&directory);

    let state = log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(7)), Some(id(9))));
    assert_eq!(log.try_get_log_entries(0..100).await.unwrap().len(), 2);
    let (applied, members) = machine.applied_state().await.unwrap();
    assert_eq!(applied, Some(id(9)));
    assert_eq!(members.log_id(), &Some(id(0)));
    assert_eq!(machine.view().index, 9);
}

#[tokio::test]
async fn purged_entries_are_never_read_again_although_they_are_removed_later() {
    let directory = scratch();
    let (mut log, _) = open(&directory);
    log.blocking_append((0..300).map(entry)).await.unwrap();

    log.purge(id(249)).await.unwrap();

    assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 50);
    log.close();
    let (mut log, _) = open(&directory);
    assert_eq!(log.try_get_log_entries(..).await.unwrap().len(), 50);
    // This happens after installing a snapshot that extends beyond the log.
    log.purge(id(400)).await.unwrap();
    let state = log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(400)), Some(id(400))));
}

#[tokio::test]
async fn replaced_snapshot_can_still_be_sent() {
    let directory = scratch();
    let (_log, mut machine) = open(&directory);
    machine.apply([membership(0), entry(1)]).await.unwrap();
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    machine.apply([entry(2)]).await.unwrap();

    // The newer snapshot is on disk and the older one is removed, but the machine does not know
    // yet.
    let newer = machine.encode_now();
    let (meta, _) = snapshot::decode(&newer).unwrap();
    snapshot::store(directory.path(), &meta, &newer).unwrap();

    let sent = machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(sent.meta.last_log_id, Some(id(1)));
    assert_eq!(snapshot::decode(sent.snapshot.get_ref()).unwrap().1.index, 1);
}

#[tokio::test]
async fn the_vote_and_the_entries_are_there_after_a_kill() {
    let directory = scratch();
    let log = LogStore::open(&directory.path().join("log.redb")).unwrap();
    let mut writer = log.clone();
    writer.save_vote(&openraft::Vote::new(3, 2)).await.unwrap();
    writer.blocking_append([entry(0), entry(1)]).await.unwrap();
    // A killed process leaves the file exactly as it is now.
    let copy = scratch();
    std::fs::copy(directory.path().join("log.redb"), copy.path().join("log.redb")).unwrap();

    let (mut log, _) = open(&copy);

    assert_eq!(log.read_vote().await.unwrap(), Some(openraft::Vote::new(3, 2)));
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), [entry(0), entry(1)]);
}

#[tokio::test]
async fn a_snapshot_with_any_flipped_bit_is_refused() {
    let directory = scratch();
    let (_log, mut machine) = open(&directory);
    machine.apply([membership(0), entry(1)]).await.unwrap();
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let (meta, view, file) = snapshot::load(directory.path()).unwrap().unwrap();
    let path = file.path;
    assert_eq!((meta.last_log_id, view.index), (Some(id(1)), 1));

    let bytes = std::fs::read(&path).unwrap();
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(snapshot::decode(&flipped).is_err(), "bit {bit}");
    }
    for cut in 0..bytes.len() {
        assert!(snapshot::decode(&bytes[..cut]).is_err(), "cut at {cut}");
    }
    std::fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
    assert!(StateMachine::open(directory.path().to_owned()).is_err());
}

// openraft requests both concurrently. A voter that crashed between them would have neither the old
// log nor the new snapshot.
#[tokio::test]
async fn the_log_is_kept_until_the_snapshot_that_replaces_it_is_on_disk() {
    let elsewhere = scratch();
    let directory = scratch();
    let (_log, mut ahead) = open(&elsewhere);
    let entries = std::iter::once(membership(0)).chain((1..10).map(entry));
    ahead.apply(entries.collect::<Vec<_>>()).await.unwrap();
    let bytes = ahead.encode_now();
    let (meta, _) = snapshot::decode(&bytes).unwrap();
    let (log, mut machine) = open(&directory);
    let mut log = log.with_purge_limit(&machine);
    log.blocking_append((0..5).map(entry)).await.unwrap();

    log.purge(id(9)).await.unwrap();
    let mut behind = log.clone();
    let mut appending = Box::pin(behind.blocking_append([entry(10)]));
    let early = tokio::time::timeout(Duration::from_millis(200), &mut appending).await;
    assert!(early.is_err(), "there would be a gap between the two");
    assert_eq!(log.first_index(), 0);
    machine.install_snapshot(&meta, Box::new(Cursor::new(bytes.clone()))).await.unwrap();
    appending.await.unwrap();
    assert_eq!(log.first_index(), 10);

    // A snapshot that differs from its announcement is not written.
    let announced = snapshot::Meta { last_log_id: Some(id(20)), ..meta };
    machine.install_snapshot(&announced, Box::new(Cursor::new(bytes))).await.unwrap_err();
    log.purge(id(20)).await.unwrap();
    log.blocking_append([entry(21)]).await.unwrap_err();
    assert_eq!(log.first_index(), 10);
}

// The voter would vote twice in a term, or replicate entries that were never written.
#[tokio::test]
async fn damaged_log_is_refused_or_intact() {
    let directory = scratch();
    let path = directory.path().join("log.redb");
    let entries: Vec<_> = (0..50).map(entry).collect();
    {
        let mut log = LogStore::open(&path).unwrap();
        log.save_vote(&openraft::Vote::new(3, 2)).await.unwrap();
        log.blocking_append(entries.clone()).await.unwrap();
        log.close();
    }
    let whole = std::fs::read(&path).unwrap();
    let mut refused = 0;

    for position in (100..whole.len()).step_by(1021) {
        let mut flipped = whole.clone();
        flipped[position] ^= 0x20;
        std::fs::write(&path, flipped).unwrap();
        let Ok(mut log) = LogStore::open(&path) else {
            refused += 1;
            continue;
        };
        assert_eq!(log.read_vote().await.unwrap(), Some(openraft::Vote::new(3, 2)), "{position}");
        assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries, "{position}");
        log.close();
    }
    assert!(refused > 0, "no flipped bit was detected in {} bytes", whole.len());
    std::fs::write(&path, []).unwrap();
    LogStore::open(&path).unwrap_err();
}
