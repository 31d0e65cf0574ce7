//! The lane on which a shard reads from its disk: so many reads and bytes at once, and fewer beside appends, so that a
//! scan does not stand between an append and the device. The others queue: what a reader waits for goes first, in the
//! order of asking.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::limits::ShardLimits;
use crate::io::clock::Clock;

/// How long after an append the lane stays narrow.
const APPENDS_LINGER: Duration = Duration::from_millis(50);

/// Whether somebody waits for a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// A reader does.
    Demanded,
    /// It is read ahead.
    Ahead,
}

/// How wide the lane is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LaneLimits {
    pub(crate) reads_max: usize,
    pub(crate) bytes_max: usize,
    pub(crate) bytes_beside_appends_max: usize,
}

impl LaneLimits {
    /// The limits of a shard, and never more than an eighth of its memory.
    pub(crate) fn of(limits: &ShardLimits, arena_bytes: usize) -> LaneLimits {
        let share = arena_bytes / 8;
        LaneLimits {
            reads_max: limits.cold_reads_in_flight_max,
            bytes_max: limits.cold_bytes_in_flight_max.min(share),
            bytes_beside_appends_max: limits.cold_bytes_beside_appends_max.min(share),
        }
    }
}

/// What is in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LaneLoad {
    reads: usize,
    bytes: usize,
}

impl LaneLoad {
    /// The rule: one read may always go; more while they fit. Beside appends that have `append_bytes` in flight as many fit: that
    /// at most doubles their wait, and with less the readers of a busy device would starve.
    fn admits(self, bytes: usize, limits: &LaneLimits, append_bytes: Option<usize>) -> bool {
        let bytes_max = match append_bytes {
            Some(appended) => appended.min(limits.bytes_max).max(limits.bytes_beside_appends_max),
            None => limits.bytes_max,
        };
        self.reads == 0
            || (self.reads < limits.reads_max && self.bytes.saturating_add(bytes) <= bytes_max)
    }
}

/// A read that waits for its turn.
struct Waiter {
    bytes: usize,
    /// A reader may come to what is read ahead of it before that has had its turn.
    urgency: Rc<Cell<Urgency>>,
    turn: oneshot::Sender<Passage>,
}

#[derive(Default)]
struct LaneState {
    load: LaneLoad,
    waiting: VecDeque<Waiter>,
}

/// The lane of one shard.
pub(crate) struct ColdLane {
    limits: LaneLimits,
    clock: Arc<dyn Clock>,
    /// When the last group went to the device, on CLOCK_BOOTTIME.
    appended_at: Cell<Option<Duration>>,
    /// About how many bytes of groups were in flight then.
    append_bytes: Cell<usize>,
    state: RefCell<LaneState>,
}

/// The right to have one read in flight, until dropped.
pub(crate) struct Passage {
    lane: Rc<ColdLane>,
    bytes: usize,
}

impl ColdLane {
    pub(crate) fn new(limits: LaneLimits, clock: Arc<dyn Clock>) -> Rc<ColdLane> {
        Rc::new(ColdLane {
            limits,
            clock,
            appended_at: Cell::default(),
            append_bytes: Cell::new(0),
            state: RefCell::default(),
        })
    }

    /// Waits for the turn of a read of `bytes`.
    pub(crate) async fn enter(self: &Rc<Self>, bytes: usize, urgency: Urgency) -> Passage {
        self.enter_as(bytes, Rc::new(Cell::new(urgency))).await
    }

    /// The same for a read whose urgency may rise while it waits.
    pub(crate) async fn enter_as(
        self: &Rc<Self>,
        bytes: usize,
        urgency: Rc<Cell<Urgency>>,
    ) -> Passage {
        let (turn, granted) = oneshot::channel();
        self.state.borrow_mut().waiting.push_back(Waiter { bytes, urgency, turn });
        self.grant();
        granted.await.expect("a lane outlives its queue")
    }

    /// Lets go whoever may. Those who have given up waiting are passed over.
    fn grant(self: &Rc<Self>) {
        loop {
            let append_bytes = self.is_beside_appends().then(|| self.append_bytes.get());
            let waiter = {
                let mut state = self.state.borrow_mut();
                state.waiting.retain(|waiter| !waiter.turn.is_closed());
                let is_demanded = |waiter: &Waiter| waiter.urgency.get() == Urgency::Demanded;
                let next = state.waiting.iter().position(is_demanded).unwrap_or(0);
                let admitted = state.waiting.get(next).is_some_and(|waiter| {
                    state.load.admits(waiter.bytes, &self.limits, append_bytes)
                });
                if !admitted {
                    return;
                }
                let waiter = state.waiting.remove(next).expect("it was just seen");
                state.load.reads += 1;
                state.load.bytes += waiter.bytes;
                waiter
            };
            let passage = Passage { lane: self.clone(), bytes: waiter.bytes };
            drop(waiter.turn.send(passage));
        }
    }

    /// Notes that a group goes to the device `now`: of a caller, or of an owner that this shard follows.
    pub(crate) fn note_append(&self, now: Duration, in_flight_bytes: usize) {
        self.append_bytes.set(in_flight_bytes);
        self.appended_at.set(Some(now));
    }

    /// Tells whether there were appends a short while ago.
    pub(crate) fn is_beside_appends(&self) -> bool {
        self.has_append_within(APPENDS_LINGER)
    }

    pub(crate) fn has_append_within(&self, past: Duration) -> bool {
        let since = |at| self.clock.now().boottime.saturating_sub(at);
        self.appended_at.get().is_some_and(|at| since(at) < past)
    }
}

impl Drop for Passage {
    fn drop(&mut self) {
        {
            let mut state = self.lane.state.borrow_mut();
            state.load.reads -= 1;
            state.load.bytes -= self.bytes;
        }
        self.lane.grant();
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::io::simulated::{SimulatedClock, SimulatedRuntime};

    const LIMITS: LaneLimits =
        LaneLimits { reads_max: 3, bytes_max: 100, bytes_beside_appends_max: 10 };

    fn lane() -> Rc<ColdLane> {
        ColdLane::new(LIMITS, Arc::new(SimulatedClock::new(&SimulatedRuntime::new(1))))
    }

    fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    fn expect_turn<F: Future<Output = Passage>>(future: Pin<&mut F>) -> Passage {
        match poll(future) {
            Poll::Ready(passage) => passage,
            Poll::Pending => panic!("the read should have its turn"),
        }
    }

    #[test]
    fn one_read_may_always_go_and_more_while_they_fit() {
        let load = |reads, bytes| LaneLoad { reads, bytes };

        assert!(load(0, 0).admits(1000, &LIMITS, Some(1)));
        assert!(load(1, 60).admits(40, &LIMITS, None));
        assert!(!load(1, 60).admits(41, &LIMITS, None));
        assert!(!load(1, 6).admits(5, &LIMITS, Some(1)));
        assert!(load(1, 6).admits(44, &LIMITS, Some(50)));
        assert!(!load(1, 60).admits(41, &LIMITS, Some(500)));
        assert!(!load(3, 3).admits(1, &LIMITS, None));
        assert!(!load(1, 1).admits(usize::MAX, &LIMITS, None));
    }

    #[test]
    fn what_a_reader_waits_for_goes_before_what_is_read_ahead() {
        let lane = lane();
        let first = expect_turn(pin!(lane.enter(100, Urgency::Ahead)));
        let mut ahead = pin!(lane.enter(100, Urgency::Ahead));
        let mut demanded = pin!(lane.enter(100, Urgency::Demanded));
        assert!(poll(ahead.as_mut()).is_pending());
        assert!(poll(demanded.as_mut()).is_pending());

        drop(first);

        assert!(poll(ahead.as_mut()).is_pending());
        let second = expect_turn(demanded.as_mut());
        drop(second);
        drop(expect_turn(ahead.as_mut()));
        assert_eq!(lane.state.borrow().load, LaneLoad::default());
    }

    // Others may never leave the lane without somebody who waits.
    #[test]
    fn what_is_read_ahead_keeps_its_place_once_a_reader_waits_for_it() {
        let lane = lane();
        let first = expect_turn(pin!(lane.enter(100, Urgency::Demanded)));
        let urgency = Rc::new(Cell::new(Urgency::Ahead));
        let mut ahead = pin!(lane.enter_as(100, urgency.clone()));
        assert!(poll(ahead.as_mut()).is_pending());
        let mut later = pin!(lane.enter(100, Urgency::Demanded));
        assert!(poll(later.as_mut()).is_pending());

        urgency.set(Urgency::Demanded);
        drop(first);

        assert!(poll(later.as_mut()).is_pending());
        drop(expect_turn(ahead.as_mut()));
        drop(expect_turn(later.as_mut()));
    }

    #[test]
    fn reader_that_went_away_holds_nobody_up() {
        let lane = lane();
        let first = expect_turn(pin!(lane.enter(100, Urgency::Demanded)));
        {
            let mut gone = pin!(lane.enter(100, Urgency::Demanded));
            assert!(poll(gone.as_mut()).is_pending());
        }
        let mut next = pin!(lane.enter(1, Urgency::Ahead));
        assert!(poll(next.as_mut()).is_pending());

        drop(first);

        drop(expect_turn(next.as_mut()));
        assert_eq!(lane.state.borrow().load, LaneLoad::default());
    }

    #[test]
    fn appends_of_long_ago_do_not_count_at_the_first_look() {
        let runtime = SimulatedRuntime::new(1);
        let lane = ColdLane::new(LIMITS, Arc::new(SimulatedClock::new(&runtime)));
        lane.note_append(lane.clock.now().boottime, 1);

        runtime.run_for(2 * APPENDS_LINGER);

        assert!(!lane.is_beside_appends());
    }

    #[test]
    fn lane_is_narrow_beside_appends() {
        let lane = lane();
        lane.note_append(lane.clock.now().boottime, 1);
        let first = expect_turn(pin!(lane.enter(8, Urgency::Demanded)));
        let mut second = pin!(lane.enter(8, Urgency::Demanded));

        assert!(poll(second.as_mut()).is_pending());

        drop(first);
        drop(expect_turn(second.as_mut()));
    }
}
