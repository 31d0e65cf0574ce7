//! Tests the coordinator's rules on one record.

use palisade_engine_format::transaction::Decision::{Abort, Commit};

use super::SessionRule::{KeepSession, NewSession};
use super::*;

const TIMEOUT: Duration = Duration::from_micros(50);

fn at(micros: u64) -> Moment {
    Moment { now: WallTime(micros), fresh_producer: 1000 + micros }
}

/// A record with an open transaction, and its session.
fn open() -> (Record, Session) {
    let mut record = Record::new("ann".to_owned(), TIMEOUT, at(100));
    let session = record.session;
    record.join(session, Joining::Begin, WallTime(100)).unwrap();
    (record, session)
}

#[test]
fn record_keeps_its_bytes() {
    let (mut record, session) = open();
    record.decide(session, Commit, NewSession, at(101)).unwrap();
    let id = 1100u64.to_le_bytes();
    let times = [50u64, 100].map(u64::to_le_bytes).concat();

    let bytes = record.encode();

    let parts = [&id[..], &[1, 0], &id, &[1, 0, 0, 0, 2], &id, &[0, 0, 1], &times, b"ann"];
    assert_eq!(bytes, parts.concat());
    assert_eq!(Record::decode(&bytes), Some(record));
    assert!((0..bytes.len() - 3).all(|end| Record::decode(&bytes[..end]).is_none()));
}

#[test]
fn decision_never_changes() {
    for renewal in [KeepSession, NewSession] {
        let (mut record, session) = open();
        let first = record.decide(session, Commit, renewal, at(101)).unwrap();

        record.expire(at(900));
        assert_eq!(record.decide(session, Abort, renewal, at(901)).unwrap(), first);
        record.complete();
        assert_eq!(record.decide(session, Commit, renewal, at(902)).unwrap(), first);
        assert_eq!(first.decision, Commit);
    }
}

#[test]
fn new_producer_aborts_and_fences_its_predecessor() {
    let (mut record, old) = open();

    record.restart(None, TIMEOUT, at(101)).unwrap();

    assert_eq!(record.phase, Phase::Ending(Abort));
    let fenced = |error| assert!(matches!(error, Some(TransactionError::Fenced)));
    fenced(record.decide(old, Commit, NewSession, at(102)).err());
    fenced(record.join(old, Joining::Begin, WallTime(102)).err());
    fenced(record.restart(Some(old), TIMEOUT, at(102)).err());
}

#[test]
fn retry_of_a_restart_gets_the_same_session() {
    let (mut record, old) = open();
    record.restart(Some(old), TIMEOUT, at(101)).unwrap();
    let restarted = record.clone();

    record.restart(Some(old), TIMEOUT, at(102)).unwrap();

    assert_eq!(record, restarted);
}

#[test]
fn timeout_aborts_even_if_the_clock_has_jumped_back() {
    for now in [150, 50] {
        let (mut record, session) = open();
        record.expire(at(149));
        assert_eq!(record.phase, Phase::Open);

        record.expire(at(now));

        let joined = record.join(session, Joining::Begin, WallTime(now));
        assert!(matches!(joined, Err(TransactionError::Expired)));
        let outcome = record.decide(session, Commit, NewSession, at(now)).unwrap();
        assert_eq!((outcome.decision, outcome.has_expired), (Abort, true));
        assert_ne!(outcome.next, session);
    }
}

#[test]
fn late_request_cannot_begin_a_transaction_that_has_ended() {
    let mut record = Record::new(String::new(), TIMEOUT, at(100));
    let session = record.session;

    record.decide(session, Abort, NewSession, at(101)).unwrap();

    let joined = record.join(session, Joining::Begin, WallTime(102));
    assert!(matches!(joined, Err(TransactionError::NotOpen)));
}

#[test]
fn retry_is_recognised_across_the_overflow_of_the_epoch() {
    let (mut record, first) = open();
    let mut session = first;
    for _ in 0..70_000 {
        record.join(session, Joining::Begin, WallTime(100)).unwrap();
        let moment = at(u64::from(record.transaction.number));
        let outcome = record.decide(session, Commit, NewSession, moment).unwrap();

        assert_eq!(record.transaction.producer, session.producer);
        assert_eq!(record.decide(session, Commit, NewSession, at(0)).unwrap(), outcome);
        assert!(outcome.next.epoch <= EPOCH_LAST);
        record.complete();
        session = outcome.next;
    }
    assert_ne!(session.producer, first.producer);
}

#[test]
fn operator_aborts_only_the_open_transaction_that_was_named() {
    let moment = Moment { now: WallTime(1), fresh_producer: 9 };
    let mut open = Record::new(String::new(), Duration::from_secs(60), moment);
    let session = open.session;
    let earlier = open.transaction;
    open.join(session, Joining::Begin, moment.now).unwrap();
    let id = open.transaction;
    let mut committed = open.clone();
    committed.decide(session, Decision::Commit, SessionRule::NewSession, moment).unwrap();
    let before = (open.clone(), committed.clone());

    assert_eq!(open.abort(earlier, moment), None);
    assert_eq!(committed.abort(id, moment), Some(Decision::Commit));
    assert_eq!((&open, &committed), (&before.0, &before.1));
    assert_eq!([open.abort(id, moment), open.abort(id, moment)], [Some(Decision::Abort); 2]);

    let late = open.decide(session, Decision::Commit, SessionRule::NewSession, moment);
    assert!(matches!(late, Err(TransactionError::Fenced)));
    committed.complete();
    committed.restart(None, Duration::from_secs(60), moment).unwrap();
    assert_eq!(committed.abort(id, moment), None, "a forgotten commit is no abort");
}
