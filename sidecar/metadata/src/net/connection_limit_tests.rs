//! Tests the rule for idle connections, with a timer that only yields.

use std::cell::Cell;

use futures_util::FutureExt;
use tokio::task::yield_now;

use super::*;

/// Stands in for a timer. An evicted connection closes during these turns.
async fn pause() {
    for _ in 0..4 {
        yield_now().await;
    }
}

async fn admit(limit: &ConnectionLimit) -> Option<ConnectionSlot> {
    limit.admit(ConnectionLimit::ADMIT_WITHIN, |_| pause()).await
}

fn fill<const N: usize>(limit: &ConnectionLimit) -> [ConnectionSlot; N] {
    std::array::from_fn(|_| limit.try_acquire().unwrap())
}

fn is_evicted(slot: &ConnectionSlot) -> bool {
    slot.evicted().now_or_never().is_some()
}

async fn hold_until_evicted(slot: ConnectionSlot) {
    slot.evicted().await;
}

#[tokio::test]
async fn idlest_connection_is_evicted_and_a_busy_one_stays() {
    let limit = ConnectionLimit::new(3);
    let [busy, active, idle] = fill(&limit);
    busy.set_busy(true);
    active.touch();

    let (new, ()) = tokio::join!(admit(&limit), hold_until_evicted(idle));

    assert!(new.is_some());
    assert!(!is_evicted(&busy) && !is_evicted(&active));
    assert_eq!((limit.evicted(), limit.refused()), (1, 0));
}

#[tokio::test]
async fn refusal_is_recent_for_five_minutes() {
    let limit = ConnectionLimit::new(1);
    let _busy = limit.reserve().unwrap();
    limit.sweep();

    assert!(admit(&limit).await.is_none());
    assert!(limit.reserve().is_none());

    (0..RECENT_SWEEPS).for_each(|_| limit.sweep());
    assert_eq!(limit.refused_recently(), 2);
    limit.sweep();
    assert_eq!((limit.refused_recently(), limit.refused()), (0, 2));
}

#[tokio::test]
async fn connection_that_ends_within_the_grace_period_saves_the_others() {
    let limit = ConnectionLimit::new(2);
    let [young, ending] = fill(&limit);
    let admitting = limit.admit(ConnectionLimit::ADMIT_WITHIN, |_| std::future::pending());

    let (new, ()) = tokio::join!(admitting, async { drop(ending) });

    assert!(new.is_some() && !is_evicted(&young));
}

#[tokio::test]
async fn backlog_of_silent_connections_is_cleared_within_a_second_at_any_limit() {
    for slots in [8, 64, 256, 1_024] {
        let limit = ConnectionLimit::new(slots);
        let slept = &Cell::new(Duration::ZERO);
        let sleep = |grace| async move {
            pause().await;
            slept.set(slept.get() + grace);
        };

        for _ in 0..4_096 {
            let slot = limit.admit(ConnectionLimit::ADMIT_WITHIN, sleep).await.unwrap();
            tokio::spawn(hold_until_evicted(slot));
        }

        assert!(slept.get() < Duration::from_secs(1), "{slots} slots: {:?}", slept.get());
    }
}

#[test]
fn only_a_connection_that_is_idle_for_ten_minutes_is_closed() {
    let limit = ConnectionLimit::new(8);
    let [idle, active, busy] = fill(&limit);
    busy.set_busy(true);
    (0..IDLE_SWEEPS_MAX).for_each(|_| limit.sweep());
    assert!(!is_evicted(&idle));
    active.touch();

    limit.sweep();

    assert_eq!([&idle, &active, &busy].map(is_evicted), [true, false, false]);
    busy.set_busy(false);
    limit.sweep();
    assert!(!is_evicted(&busy), "the idle time starts with the response");
}

#[test]
fn lower_limit_evicts_the_idlest_connections_unless_a_request_comes_first() {
    let limit = ConnectionLimit::new(8);
    let slots: [_; 4] = fill(&limit);
    slots[0].touch();

    limit.set_limit(2);
    slots[2].touch();

    assert_eq!(slots.each_ref().map(is_evicted), [false, true, false, false]);
    assert!(limit.try_acquire().is_none());
}

#[test]
fn dropped_slot_is_free_and_is_not_evicted() {
    let limit = ConnectionLimit::new(1);
    let [slot] = fill(&limit);
    let evicted = slot.evicted();

    drop(slot);
    limit.evict_idlest(1);

    assert!(evicted.now_or_never().is_none());
    assert!(limit.all_closed().now_or_never().is_some());
}
