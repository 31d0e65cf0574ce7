//! Drives the queue's state machine without a log, and reloads it from the pairs that it stores.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine_format::{Record, WallTime};

use super::headers::{DEAD_HEADER, Death};
use super::machine::{Machine, Now, RUNS_MAX, Room, Settlement};
use super::run::DeadReason;
use super::settings::QueueSettings;

const SECOND: Duration = Duration::from_secs(1);

fn at(seconds: u64) -> Now {
    Now { wall: WallTime(seconds * 1_000_000), monotonic: Duration::from_secs(seconds) }
}

fn with_backlog(records: u64) -> Machine {
    let mut machine = Machine::new(QueueSettings::default(), 0);
    machine.scan(records, records);
    machine
}

#[test]
fn backlog_takes_no_runs() {
    let mut machine = with_backlog(10_000_000);

    machine.admit(100, 100, WallTime(1));

    assert_eq!((machine.run_count(), machine.stats(at(1)).ready), (1, 10_000_000));
}

#[test]
fn due_record_in_the_backlog_waits_for_the_cursor() {
    let mut machine = with_backlog(1);
    machine.scan_delayed(2, WallTime(0), SECOND);
    machine.scan(1, 3);

    assert!(machine.expire(at(1)));

    assert_eq!(machine.next_ready(), None);
    machine.admit(3, 3, WallTime(0));
    assert_eq!(machine.next_waiting(), Some(2), "the cursor skips the delayed record");
}

#[test]
fn header_of_a_dead_job_counts_only_from_the_producer_that_restores_it() {
    let death = Death { reason: DeadReason::Rejected, deliveries: 3 };
    let value = death.to_value(7);
    let headers = [(DEAD_HEADER, value.as_bytes())];

    let job = Record::new(b"job").with_headers(&headers);

    assert_eq!(
        [7, 8, 0].map(|producer_id| Death::of(&job, producer_id)),
        [Some(death), None, None]
    );
}

#[test]
fn record_that_arrives_dead_is_forwarded_only_behind_the_cursor() {
    let mut machine = with_backlog(1);

    machine.scan_dead(2, WallTime(0), Death { reason: DeadReason::Rejected, deliveries: 3 });

    assert_eq!((machine.stats(at(1)).dead, machine.next_dead(0)), (1, None));
    machine.admit(2, 2, WallTime(0));
    assert_eq!(machine.next_dead(0).map(|(start, run)| (start, run.deliveries)), Some((1, 3)));
}

#[test]
fn lock_is_stale_at_its_deadline_even_before_it_is_expired() {
    let mut machine = with_backlog(2);
    machine.admit(2, 2, WallTime(0));
    machine.deliver(0..2, 7, at(0));

    assert_eq!(machine.settle(0..1, 8, Settlement::Acknowledge, at(1)), 0);
    assert_eq!(machine.settle(0..1, 7, Settlement::Acknowledge, at(29)), 1);
    assert_eq!(machine.settle(1..2, 7, Settlement::Acknowledge, at(30)), 0);
}

#[test]
fn wait_starts_again_when_the_clock_goes_back() {
    let mut machine = Machine::new(QueueSettings::default(), 0);
    machine.scan_delayed(1, at(9000).wall, 10 * SECOND);
    assert!(!machine.expire(at(9000)));

    assert!(machine.expire(at(100)));

    assert_eq!(machine.next_expiry(at(100)), Some(10 * SECOND));
}

#[test]
fn full_table_admits_nothing_until_a_run_is_finished() {
    let runs = RUNS_MAX as u64;
    let mut machine = with_backlog(runs + 1);
    (1..=runs).for_each(|end| machine.admit(end, end, WallTime(0)));
    assert_eq!(machine.next_waiting(), None);

    machine.discard(0..1);

    assert_eq!(machine.next_waiting(), Some(runs));
}

#[test]
fn delays_are_refused_before_the_scan_pauses_and_due_runs_stay_bounded() {
    let mut machine = Machine::new(QueueSettings::default(), 0);
    let mut rooms = Vec::new();
    while machine.may_scan() {
        machine.scan_delayed(machine.scanned() + 1, WallTime(0), SECOND);
        rooms.push(machine.room());
    }
    rooms.dedup();
    assert_eq!(rooms, [Room::Any, Room::Undelayed, Room::None]);
    assert!(machine.stats(at(0)).is_stalled);

    while machine.expire(at(1)) {}

    assert_eq!((machine.room(), machine.may_scan()), (Room::Any, false));
    assert!(!machine.stats(at(1)).is_stalled);
}

#[test]
fn pairs_keep_their_bytes() {
    let mut machine = with_backlog(9);
    machine.admit(2, 2, WallTime(5));
    let lock = machine.new_lock();
    machine.deliver(0..2, lock, at(0));
    machine.settle(0..2, lock, Settlement::Reject, at(0));
    let words =
        |words: &[u64]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<_>>();

    let pairs: Vec<_> = machine.pairs().collect();

    let settings = [words(&[30_000_000, 1_000_000]), vec![5, 0, 0, 0]].concat();
    let run = [words(&[2, 5, 0, 0]), vec![1, 0, 0, 0, 1]].concat();
    let run_key = b"r\0\0\0\0\0\0\0\0".to_vec();
    assert_eq!(
        pairs,
        [(b"p".to_vec(), words(&[2, 9, 7, 1, 0, 0])), (b"s".to_vec(), settings), (run_key, run)]
    );
}

/// Random calls on a log of one-record batches. After each, the stored changes must rebuild the
/// same state as a snapshot, and every record must be counted exactly once.
#[test]
fn changes_and_snapshots_agree_and_no_record_is_lost() {
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut machine = Machine::new(QueueSettings::default(), 0);
        let mut stored: BTreeMap<_, _> = machine.pairs().collect();
        let mut seconds = 1;
        let mut acknowledged = 0;
        let mut held = Vec::new();
        for _ in 0..300 {
            let now = at(seconds);
            let end = machine.scanned() + random.u64(1..4);
            match random.u8(..10) {
                0 => machine.scan(end - machine.scanned(), end),
                1 => machine.scan_delayed(end, now.wall, SECOND * random.u32(..40)),
                2 if machine.next_waiting().is_some() => machine.admit(end, end, now.wall),
                3 | 4 if let Some((start, run)) = machine.next_ready() => {
                    let offsets = start..random.u64(start + 1..=run.end);
                    let lock = machine.new_lock();
                    assert!(machine.deliver(offsets.clone(), lock, now) <= 5, "seed {seed}");
                    held.extend(offsets.map(|offset| (offset, lock)));
                }
                5 | 6 if let Some((offset, lock)) = random.choice(held.iter().copied()) => {
                    use Settlement::{Acknowledge, Extend, Reject, Release, Return};
                    let how = [Acknowledge, Release, Release, Reject, Return, Extend(None)]
                        [random.usize(..6)];
                    acknowledged += machine.settle(offset..offset + 1, lock, how, now)
                        * u64::from(how == Acknowledge);
                }
                7 => seconds += random.u64(..20),
                8 if random.u8(..10) == 0 => {
                    let pairs = stored.iter().map(|(key, value)| (&key[..], &value[..]));
                    let locks = if random.bool() { machine.locks(now) } else { Vec::new() };
                    machine = Machine::load(pairs, None, locks.iter().copied(), now).unwrap();
                    assert_eq!(machine.locks(now).len(), locks.len(), "seed {seed}");
                    stored = machine.pairs().collect();
                }
                _ => _ = machine.expire(now),
            }
            machine.take_changes(|key, value| match value {
                Some(value) => drop(stored.insert(key.to_vec(), value.to_vec())),
                None => drop(stored.remove(key)),
            });

            assert_eq!(stored, machine.pairs().collect(), "seed {seed}");
            let stats = machine.stats(now);
            let counted = stats.ready + stats.in_flight + stats.delayed + stats.dead;
            assert_eq!(counted + acknowledged, machine.scanned(), "seed {seed}");
        }
    }
}
