//! The coordinator's table of transactional ids. No I/O.
//!
//! | key | value |
//! |---|---|
//! | `i`, the transactional id | its record (`record.rs`) |
//! | `u`, the transactional id | empty; it exists while a transaction is open or ending |
//! | `p`, ... | the participants of such a transaction (`participants.rs`) |

use std::time::Duration;

use bytes::Bytes;
use palisade_engine_format::WallTime;
use palisade_engine_format::transaction::TransactionId;

use super::participants::{Participant, StoredParticipants};
use super::record::{Phase, Record, Session};
use super::{STREAMS_MAX, TransactionError};
use crate::keyed::StateError;
use crate::keyed::table::Table;
use crate::keyed::table_task::TableTask;

const RECORD: u8 = b'i';
const UNFINISHED: u8 = b'u';

/// An id is forgotten after this long without a transaction. Source: Kafka's
/// `transactional.id.expiration.ms`.
const IDLE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// The most ids that one write forgets, and the most that one step looks at for that.
const FORGOTTEN_MAX: usize = 128;
const SCANNED_MAX: usize = 4096;

type Change = (Vec<u8>, Option<Vec<u8>>);

/// A transactional id and its last transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionStatus {
    /// The transactional id.
    pub name: String,
    /// The user that the id belongs to. It is empty in a standalone engine.
    pub user: String,
    /// The session of its current producer.
    pub session: Session,
    /// The last transaction, as its partitions know it.
    pub transaction: TransactionId,
    /// How far that transaction has come.
    pub phase: Phase,
    /// When it began, or else when the producer started.
    pub since: WallTime,
    /// How long a transaction may stay open.
    pub timeout: Duration,
    /// The participants of an open or ending transaction.
    pub participants: Vec<Participant>,
}

/// Reads the table.
#[derive(Clone, Copy)]
pub(super) struct Ledger<'a>(pub(super) &'a Table);

impl Ledger<'_> {
    pub(super) fn record(self, name: &str) -> Result<Option<Record>, StateError> {
        let value = self.0.get(&key(RECORD, name));
        value.map(|value| Record::decode(value).ok_or_else(|| undecodable(name))).transpose()
    }

    pub(super) fn status(self, name: &str) -> Result<Option<TransactionStatus>, StateError> {
        let Some(record) = self.record(name)? else { return Ok(None) };
        let participants = StoredParticipants::of(self.0, record.transaction).list();
        let Record { session, transaction, phase, timeout, since, user, .. } = record;
        Ok(Some(TransactionStatus {
            name: name.to_owned(),
            user,
            session,
            transaction,
            phase,
            since,
            timeout,
            participants: participants.ok_or_else(|| undecodable(name))?,
        }))
    }

    /// Returns the first ids after `after`, of all producers or of the unfinished transactions.
    pub(super) fn names(self, is_all: bool, after: &str, count_max: usize) -> Vec<String> {
        let letter = [if is_all { RECORD } else { UNFINISHED }];
        let after = key(letter[0], after);
        let keys = self.0.scan(&letter, Some(&after)).take(count_max);
        keys.map(|(key, _)| String::from_utf8_lossy(&key[1..]).into_owned()).collect()
    }

    /// Returns the changes that add participants to a transaction.
    pub(super) fn adding(
        self,
        id: TransactionId,
        participants: &[Participant],
    ) -> Result<Vec<Change>, TransactionError> {
        let stored = StoredParticipants::of(self.0, id);
        let changed = stored.with(participants);
        let added = changed.keys().filter(|key| self.0.get(key).is_none()).count();
        if added > 0 && stored.keys().count() + added > STREAMS_MAX {
            return Err(TransactionError::TooLarge);
        }
        Ok(changed.into_iter().map(|(key, value)| (key, Some(value))).collect())
    }

    /// Returns the changes that replace an id's record, which was `before`.
    pub(super) fn replacing(
        self,
        name: &str,
        before: Option<&Record>,
        new: &Record,
    ) -> Vec<Change> {
        if let Some(before) = before {
            assert!(new.may_follow(before), "T1: {name:?} goes from {before:?} to {new:?}");
        }
        let mut changes = Vec::new();
        if before != Some(new) {
            changes.push((key(RECORD, name), Some(new.encode())));
        }
        match (before.filter(|before| before.is_unfinished()), new.is_unfinished()) {
            (None, true) => changes.push((key(UNFINISHED, name), Some(Vec::new()))),
            (Some(before), false) => {
                changes.push((key(UNFINISHED, name), None));
                let participants = StoredParticipants::of(self.0, before.transaction);
                changes.extend(participants.keys().map(|key| (key, None)));
            }
            _ => {}
        }
        changes
    }

    /// Iterates over the keys after `after`, each with its age unless it has a transaction.
    fn idle_ages(self, after: &[u8], now: WallTime) -> Vec<(Bytes, Option<Duration>)> {
        let age =
            |value| Record::decode(value).filter(|it| !it.is_unfinished()).map(|it| it.age(now));
        let pairs = self.0.scan(&[RECORD], Some(after)).take(SCANNED_MAX);
        pairs.map(|(key, value)| (key.clone(), age(value))).collect()
    }
}

/// Applies changes. A decision may use the disk's reserve.
pub(super) fn write(
    task: &mut TableTask,
    changes: &[Change],
    now: WallTime,
    random: u64,
) -> Result<(), StateError> {
    write_or_make_room(task, changes, now, random)?;
    let records = changes.iter().filter(|(key, _)| key.first() == Some(&RECORD));
    let mut records = records.filter_map(|(_, value)| Record::decode(value.as_deref()?));
    if records.any(|record| matches!(record.phase, Phase::Ending(_))) {
        task.use_reserve();
    }
    Ok(())
}

/// If the table is full, this first forgets ids that have long been idle.
fn write_or_make_room(
    task: &mut TableTask,
    changes: &[Change],
    now: WallTime,
    random: u64,
) -> Result<(), StateError> {
    let full = match task.write(changes) {
        Err(full @ StateError::Full { .. }) => full,
        written => return written,
    };
    // A sample keeps the shard from scanning the whole table.
    let ledger = Ledger(task.table());
    let mut sample = ledger.idle_ages(&[RECORD, random.to_le_bytes()[0] & 0x7f], now);
    if sample.len() < SCANNED_MAX {
        sample = ledger.idle_ages(&[], now);
    }
    sample.retain(|(_, age)| age.is_some());
    sample.sort_by_key(|(_, age)| std::cmp::Reverse(*age));
    if sample.is_empty() {
        return Err(full);
    }
    forget(task, sample.into_iter().map(|(key, _)| key).take(FORGOTTEN_MAX))?;
    task.write(changes)
}

/// Records that all participants have the transaction's end.
pub(super) fn complete(
    task: &mut TableTask,
    name: &str,
    id: TransactionId,
) -> Result<(), StateError> {
    let ledger = Ledger(task.table());
    let Some(before) = ledger.record(name)? else { return Ok(()) };
    let mut record = before.clone();
    if record.transaction == id {
        record.complete();
    }
    task.write(&ledger.replacing(name, Some(&before), &record))?;
    task.use_reserve();
    Ok(())
}

/// Forgets some of the idle ids after `after`. Returns the key after which the next step starts.
pub(super) fn forget_idle(
    task: &mut TableTask,
    after: &[u8],
    now: WallTime,
) -> Result<Option<Bytes>, StateError> {
    let scanned = Ledger(task.table()).idle_ages(after, now);
    let idle = scanned.iter().filter(|(_, age)| *age >= Some(IDLE_MAX)).map(|(key, _)| key.clone());
    let idle = Vec::from_iter(idle.take(FORGOTTEN_MAX));
    let last = idle.get(FORGOTTEN_MAX - 1).or(scanned.last().map(|(key, _)| key)).cloned();
    forget(task, idle.into_iter())?;
    Ok(last)
}

fn forget(task: &mut TableTask, keys: impl Iterator<Item = Bytes>) -> Result<(), StateError> {
    task.write(&Vec::from_iter(keys.map(|key| (key, None::<Bytes>))))
}

fn key(letter: u8, name: &str) -> Vec<u8> {
    [&[letter], name.as_bytes()].concat()
}

fn undecodable(name: &str) -> StateError {
    StateError::UndecodableTransaction { name: name.to_owned() }
}
