//! Histories that each violate one invariant. They show that every checker can fail.

use super::*;

const LOG: Log = Log(0);
const OWNER: NodeRun = NodeRun { node: 1, storage: 0, incarnation: 1 };

fn epoch(term: u32) -> Epoch {
    Epoch::named(term, palisade_engine::id::NodeId::STANDALONE)
}

fn batch(number: u32) -> PlacedBatch {
    let batch = Some(BatchName { client: 1, number });
    PlacedBatch { batch, start: u64::from(number), end: u64::from(number) + 1, epoch: epoch(1) }
}

fn acknowledged(number: u32) -> Event {
    Event::Acknowledged { log: LOG, by: OWNER, placed: batch(number), expected: None }
}

fn owns(term: u32) -> Event {
    Event::Owns { log: LOG, by: OWNER, epoch: epoch(term) }
}

fn whole(batches: Vec<PlacedBatch>) -> Event {
    let committed = batches.last().map_or(0, |last| last.end);
    let found =
        ReadResult { log: LOG, by: OWNER, began: Duration::from_secs(9), committed, batches };
    Event::WholeLog { epoch: epoch(1), log_start: 0, found }
}

/// Checks a history that creates the partition and then has one event per millisecond.
fn found_in(events: impl IntoIterator<Item = Event>) -> Vec<Invariant> {
    let mut history = History::default();
    let admitted = Event::Created { log: LOG, policy: Policy::FailClosed };
    for (at, event) in (0..).zip([admitted].into_iter().chain(events)) {
        history.note(Duration::from_millis(at), event);
    }
    check(&history).iter().map(|violation| violation.invariant).collect()
}

#[test]
fn valid_history_has_no_violation() {
    let events = [owns(1), acknowledged(0), acknowledged(1), whole(vec![batch(0), batch(1)])];

    assert_eq!(found_in(events), []);
}

#[test]
fn lost_and_duplicated_batches_are_detected() {
    let again = PlacedBatch { start: 1, end: 2, ..batch(0) };

    assert_eq!(found_in([owns(1), acknowledged(0), whole(vec![])]), [Invariant::I2]);
    assert_eq!(found_in([owns(1), whole(vec![batch(0), again])]), [Invariant::I2]);
}

#[test]
fn deleted_records_that_return_are_detected() {
    let after_trim_in = |term| {
        let deleted = Event::Deleted { log: LOG, epoch: epoch(term), to: 1 };
        found_in([Event::TrimRequested { log: LOG, to: 1 }, deleted, whole(vec![batch(0)])])
    };

    assert_eq!(after_trim_in(1), [Invariant::I11]);
    assert_eq!(after_trim_in(2), [], "the log of a deposed owner");
}

#[test]
fn deletion_without_a_limit_or_by_a_lifted_one_is_detected() {
    let set = |is_limited| Event::RetentionSet { log: LOG, is_limited };
    let deleted = |to| Event::Deleted { log: LOG, epoch: epoch(1), to };
    let sent = || Event::AppendRequested {
        log: LOG,
        of: OWNER,
        batch: BatchName { client: 1, number: 1 },
    };

    assert_eq!(found_in([deleted(1)]), [Invariant::I12]);
    assert_eq!(
        found_in([set(true), set(false), sent(), acknowledged(1), deleted(2)]),
        [Invariant::I12]
    );
    assert_eq!(found_in([set(true), set(false), sent(), acknowledged(1), deleted(1)]), []);
    assert_eq!(found_in([set(true), sent(), set(false), acknowledged(1), deleted(2)]), []);
}

#[test]
fn refused_and_forgotten_partitions_are_detected() {
    let refused = || Event::CreationRefused { log: Log(1) };
    let on_a_node = Event::Promising { log: Log(1), by: OWNER, epoch: epoch(1) };

    assert_eq!(found_in([refused(), Event::Listed { logs: vec![LOG] }]), []);
    assert_eq!(found_in([refused(), Event::Listed { logs: vec![LOG, Log(1)] }]), [Invariant::I7]);
    assert_eq!(found_in([on_a_node, refused()]), [Invariant::I7]);
    assert_eq!(found_in([Event::Listed { logs: vec![] }]), [Invariant::I7]);
}

#[test]
fn out_of_order_pushes_are_detected() {
    let applied = |index| Event::Applied { by: OWNER, point: (0, index) };

    assert_eq!(found_in([applied(5), applied(4)]), [Invariant::I8]);
    assert_eq!(found_in([owns(2), owns(1)]), [Invariant::I4, Invariant::I8]);
    assert_eq!(found_in([applied(5), owns(1), applied(6), owns(2)]), []);
}

#[test]
fn acknowledgement_after_a_device_error_or_a_release_is_detected() {
    let stopped = Event::Stopped { log: LOG, by: OWNER };
    let asked =
        Event::AppendRequested { log: LOG, of: OWNER, batch: BatchName { client: 1, number: 0 } };
    let released = Event::Released { log: LOG, by: OWNER, epoch: epoch(1) };

    assert_eq!(found_in([owns(1), stopped, asked, acknowledged(0)]), [Invariant::I9]);
    assert_eq!(found_in([owns(1), released, acknowledged(0)]), [Invariant::I9]);
}

#[test]
fn stopped_clocks_excuse_only_their_own_deposed_owner_and_only_temporarily() {
    let next = NodeRun { node: 2, ..OWNER };
    let concurrent_owners =
        || Event::ConcurrentOwners { log: LOG, owners: vec![(OWNER, epoch(1)), (next, epoch(2))] };
    let stop_clocks = |of: NodeRun, until| Event::ClocksStopped {
        node: of.node,
        until: Duration::from_millis(until),
    };
    let began = Duration::from_millis(4);
    let found = ReadResult { log: LOG, by: OWNER, began, committed: 0, batches: vec![] };
    let stale = Event::Read { kind: ReadKind::Fresh, found };

    assert_eq!(found_in([stop_clocks(OWNER, 9), concurrent_owners()]), []);
    assert_eq!(found_in([stop_clocks(OWNER, 2), concurrent_owners()]), [Invariant::I5]);
    assert_eq!(found_in([stop_clocks(next, 9), concurrent_owners()]), [Invariant::I5]);
    assert_eq!(found_in([stop_clocks(OWNER, 9), owns(1), acknowledged(0), stale]), [Invariant::I5]);
}

#[test]
fn second_owner_of_an_epoch_and_epochs_that_fall_are_detected() {
    let by = NodeRun { node: 2, ..OWNER };
    let second = Event::Owns { log: LOG, by, epoch: epoch(1) };
    let falling = vec![PlacedBatch { epoch: epoch(2), ..batch(0) }, batch(1)];

    assert_eq!(found_in([owns(1), second]), [Invariant::I1]);
    assert_eq!(found_in([whole(falling)]), [Invariant::I1]);
}

#[test]
fn acknowledgement_that_a_seal_has_missed_is_detected() {
    let sealed_at = |end| Event::Sealed { log: LOG, epoch: epoch(2), winner: (epoch(1), end) };

    assert_eq!(found_in([owns(1), sealed_at(0), acknowledged(0)]), [Invariant::I3]);
    assert_eq!(found_in([owns(1), sealed_at(1), acknowledged(0)]), []);
}

#[test]
fn promise_that_decreases_is_detected() {
    let promised = |term| Event::Promised { log: LOG, by: OWNER, epoch: epoch(term) };

    assert_eq!(found_in([promised(2), promised(1)]), [Invariant::I4]);
}

#[test]
fn crash_undoes_only_a_promise_that_was_not_durable() {
    let promising = |by, term| Event::Promising { log: LOG, by, epoch: epoch(term) };
    let restarted = NodeRun { incarnation: 2, ..OWNER };

    assert_eq!(found_in([promising(OWNER, 2), promising(restarted, 1)]), []);
    assert_eq!(found_in([promising(OWNER, 2), promising(OWNER, 1)]), [Invariant::I4]);
    assert_eq!(found_in([owns(2), promising(restarted, 1)]), [Invariant::I4]);
}

#[test]
fn read_of_an_uncommitted_record_is_detected() {
    let batches = vec![batch(0)];
    let found = ReadResult { log: LOG, by: OWNER, began: Duration::ZERO, committed: 0, batches };

    assert_eq!(found_in([owns(1), Event::Read { kind: ReadKind::Fresh, found }]), [Invariant::I6]);
}

#[test]
fn truncation_of_committed_records_is_detected() {
    assert_eq!(found_in([Event::Halted { log: LOG, by: OWNER }]), [Invariant::I10]);
}
