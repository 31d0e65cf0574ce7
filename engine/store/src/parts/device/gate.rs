//! The gate through which a shard's reads and background writes reach the device.
//!
//! Nothing passes while a write of appends has the device to itself (`AppendPriority`). Reads are
//! also limited in number and size, by a `ReadWindow` while there are appends. Demand reads go
//! before others, but not for ever. A job writes one chunk at a time, so writes need no such limit.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_io::clock::Clock;
use tokio::sync::oneshot;

use super::append_priority::AppendPriority;
use super::read_window::ReadWindow;
use crate::limits::ShardLimits;
use crate::parts::device::scan_window::{PIECE_BYTES, PIECE_BYTES_BESIDE_APPENDS};
use crate::signal::Signal;

/// How long the lower limit stays in force after an append.
const RECENT_APPEND_WINDOW: Duration = Duration::from_millis(50);

/// How many demand reads in a row may overtake the oldest read. That is the guaranteed share of
/// read-ahead, compaction and repair.
const OVERTAKEN_MAX: usize = 7;

/// The priority of a disk read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPriority {
    /// A reader is waiting for the data.
    Demand,
    /// Read-ahead or other background work.
    Background,
}

/// The limits on disk reads in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadLimits {
    pub(crate) reads_max: usize,
    pub(crate) bytes_max: usize,
    pub(crate) bytes_during_appends_max: usize,
}

impl ReadLimits {
    /// Takes the shard's limits, capped at an eighth of its arena.
    pub(crate) fn of(limits: &ShardLimits, arena_bytes: usize) -> ReadLimits {
        let share = arena_bytes / 8;
        ReadLimits {
            reads_max: limits.cold_reads_in_flight_max,
            bytes_max: limits.cold_bytes_in_flight_max.min(share),
            bytes_during_appends_max: limits.cold_bytes_beside_appends_max.min(share),
        }
    }
}

/// The disk reads in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadLoad {
    reads: usize,
    bytes: usize,
}

impl ReadLoad {
    /// Returns whether a read of `bytes` may start. One read is always allowed, and more while they
    /// fit the limits.
    fn admits(self, bytes: usize, limits: &ReadLimits, window_bytes: Option<usize>) -> bool {
        let bytes_max = window_bytes.unwrap_or(limits.bytes_max);
        self.reads == 0
            || (self.reads < limits.reads_max && self.bytes.saturating_add(bytes) <= bytes_max)
    }
}

/// A queued read.
struct Waiter {
    bytes: usize,
    /// Shared, because a queued read-ahead becomes a demand read when its reader catches up.
    priority: Rc<Cell<ReadPriority>>,
    sender: oneshot::Sender<ReadPermit>,
}

#[derive(Default)]
struct Reads {
    load: ReadLoad,
    waiting: VecDeque<Waiter>,
    /// How many reads have overtaken the first waiting one.
    overtaken: usize,
}

/// One shard's gate.
pub(crate) struct IoGate {
    limits: ReadLimits,
    clock: Arc<dyn Clock>,
    appends: RefCell<AppendPriority>,
    /// Notified when background writes may start again.
    opened: Signal,
    window: RefCell<ReadWindow>,
    /// The most bytes in flight since the last write completed.
    peak_bytes: Cell<usize>,
    state: RefCell<Reads>,
}

/// A permit for one disk read in flight, released on drop.
pub(crate) struct ReadPermit {
    gate: Rc<IoGate>,
    bytes: usize,
}

impl IoGate {
    pub(crate) fn new(limits: ReadLimits, clock: Arc<dyn Clock>) -> Rc<IoGate> {
        Rc::new(IoGate {
            limits,
            clock,
            appends: RefCell::default(),
            opened: Signal::default(),
            window: RefCell::new(ReadWindow::new(
                limits.bytes_during_appends_max,
                limits.bytes_max,
            )),
            peak_bytes: Cell::new(0),
            state: RefCell::default(),
        })
    }

    /// Waits for a permit to read `bytes`.
    pub(crate) async fn acquire(
        self: &Rc<Self>,
        bytes: usize,
        priority: ReadPriority,
    ) -> ReadPermit {
        self.acquire_with_priority(bytes, Rc::new(Cell::new(priority))).await
    }

    /// Waits for a permit for a read whose priority may rise while it is queued.
    pub(crate) async fn acquire_with_priority(
        self: &Rc<Self>,
        bytes: usize,
        priority: Rc<Cell<ReadPriority>>,
    ) -> ReadPermit {
        let (sender, granted) = oneshot::channel();
        self.state.borrow_mut().waiting.push_back(Waiter { bytes, priority, sender });
        self.grant();
        granted.await.expect("the gate outlives its waiters")
    }

    pub(crate) fn has_waiters(&self) -> bool {
        !self.state.borrow().waiting.is_empty()
    }

    /// Waits until background work may start its next write or deletion. It takes no permit,
    /// because a read with a permit may be waiting for the memory that a flush frees.
    pub(crate) async fn yield_to_appends(&self) {
        if self.is_closed() {
            self.opened.notified().await;
        }
    }

    fn is_closed(&self) -> bool {
        self.appends.borrow().is_exclusive(|| self.clock.now().boottime)
    }

    /// Lets the waiting I/O start, unless appends have the device. The shard also calls this
    /// periodically, because a write may hang.
    pub(crate) fn admit_waiting(self: &Rc<Self>) {
        if !self.is_closed() {
            self.open();
        }
    }

    #[inline]
    fn open(self: &Rc<Self>) {
        self.opened.notify_waiters();
        if self.has_waiters() {
            self.grant();
        }
    }

    /// Hands out permits while the limits allow. Skips reads that were cancelled.
    fn grant(self: &Rc<Self>) {
        while self.has_waiters() && !self.is_closed() {
            let window_bytes = self.window_bytes();
            let waiter = {
                let mut state = self.state.borrow_mut();
                state.waiting.retain(|waiter| !waiter.sender.is_closed());
                let is_demanded = |waiter: &Waiter| waiter.priority.get() == ReadPriority::Demand;
                let demanded = state.waiting.iter().position(is_demanded);
                let next = demanded.filter(|_| state.overtaken < OVERTAKEN_MAX).unwrap_or(0);
                let admitted = state.waiting.get(next).is_some_and(|waiter| {
                    state.load.admits(waiter.bytes, &self.limits, window_bytes)
                });
                if !admitted {
                    return;
                }
                let waiter = state.waiting.remove(next).expect("the waiter is in the queue");
                state.overtaken = if next == 0 { 0 } else { state.overtaken + 1 };
                state.load.reads += 1;
                state.load.bytes += waiter.bytes;
                self.peak_bytes.update(|peak| peak.max(state.load.bytes));
                waiter
            };
            let permit = ReadPermit { gate: self.clone(), bytes: waiter.bytes };
            drop(waiter.sender.send(permit));
        }
    }

    /// Records that a group was submitted at `now`, as an owner or as a follower.
    pub(crate) fn note_append(&self, now: Duration) {
        self.appends.borrow_mut().note_submitted(now);
    }

    /// Records that a write of appends has left the device, even if it has failed or needs a sync.
    pub(crate) fn note_write_ended(self: &Rc<Self>) {
        self.appends.borrow_mut().end_exclusive();
        self.open();
    }

    /// Records that a write of appends has become durable.
    pub(crate) fn note_written(&self, bytes: usize, submitted: Duration, now: Duration) {
        let read_bytes = self.peak_bytes.replace(self.state.borrow().load.bytes);
        self.window.borrow_mut().record(bytes, now.saturating_sub(submitted), read_bytes);
        self.appends.borrow_mut().note_durable(submitted, now);
    }

    /// The limit on the bytes in flight, while there are appends.
    pub(crate) fn window_bytes(&self) -> Option<usize> {
        self.has_recent_appends().then(|| self.window.borrow().bytes())
    }

    /// The size of one read-ahead, so that two fit into the window.
    pub(crate) fn piece_bytes(&self) -> u64 {
        self.window_bytes().map_or(PIECE_BYTES, |bytes| {
            (bytes as u64 / 2).clamp(PIECE_BYTES_BESIDE_APPENDS, PIECE_BYTES)
        })
    }

    /// Returns whether the shard has had appends recently.
    pub(crate) fn has_recent_appends(&self) -> bool {
        let since = |at| self.clock.now().boottime.saturating_sub(at);
        self.appends.borrow().last_submitted().is_some_and(|at| since(at) < RECENT_APPEND_WINDOW)
    }
}

impl Drop for ReadPermit {
    fn drop(&mut self) {
        {
            let mut state = self.gate.state.borrow_mut();
            state.load.reads -= 1;
            state.load.bytes -= self.bytes;
        }
        self.gate.grant();
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use palisade_engine_simulation::{SimulatedClock, SimulatedRuntime};

    use super::*;

    const LIMITS: ReadLimits =
        ReadLimits { reads_max: 3, bytes_max: 100, bytes_during_appends_max: 10 };

    fn gate() -> Rc<IoGate> {
        IoGate::new(LIMITS, Arc::new(SimulatedClock::new(&SimulatedRuntime::new(1))))
    }

    fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    fn expect_permit<F: Future<Output = ReadPermit>>(future: Pin<&mut F>) -> ReadPermit {
        match poll(future) {
            Poll::Ready(permit) => permit,
            Poll::Pending => panic!("the read should have its permit"),
        }
    }

    #[test]
    fn one_read_is_always_admitted_and_more_while_they_fit() {
        let load = |reads, bytes| ReadLoad { reads, bytes };

        assert!(load(0, 0).admits(1000, &LIMITS, Some(1)));
        assert!(load(1, 60).admits(40, &LIMITS, None));
        assert!(!load(1, 60).admits(41, &LIMITS, None));
        assert!(!load(1, 6).admits(5, &LIMITS, Some(1)));
        assert!(load(1, 6).admits(44, &LIMITS, Some(50)));
        assert!(!load(3, 3).admits(1, &LIMITS, None));
        assert!(!load(1, 1).admits(usize::MAX, &LIMITS, None));
    }

    #[test]
    fn demand_read_goes_before_read_ahead() {
        let gate = gate();
        let first = expect_permit(pin!(gate.acquire(100, ReadPriority::Background)));
        let mut ahead = pin!(gate.acquire(100, ReadPriority::Background));
        let mut demanded = pin!(gate.acquire(100, ReadPriority::Demand));
        assert!(poll(ahead.as_mut()).is_pending());
        assert!(poll(demanded.as_mut()).is_pending());

        drop(first);

        assert!(poll(ahead.as_mut()).is_pending());
        let second = expect_permit(demanded.as_mut());
        drop(second);
        drop(expect_permit(ahead.as_mut()));
        assert_eq!(gate.state.borrow().load, ReadLoad::default());
    }

    #[test]
    fn background_read_gets_its_turn_in_a_steady_flow_of_demand_reads() {
        let gate = gate();
        let mut current = expect_permit(pin!(gate.acquire(100, ReadPriority::Demand)));
        let mut background = pin!(gate.acquire(100, ReadPriority::Background));
        assert!(poll(background.as_mut()).is_pending());
        for _ in 0..OVERTAKEN_MAX {
            let mut next = pin!(gate.acquire(100, ReadPriority::Demand));
            assert!(poll(next.as_mut()).is_pending());
            drop(current);
            current = expect_permit(next);
        }
        let mut next = pin!(gate.acquire(100, ReadPriority::Demand));
        assert!(poll(next.as_mut()).is_pending());

        drop(current);

        assert!(poll(next).is_pending());
        drop(expect_permit(background));
    }

    #[test]
    fn reads_and_background_writes_start_between_the_writes_of_appends() {
        let gate = gate();
        let now = gate.clock.now().boottime;
        gate.note_append(now);
        gate.note_written(4096, now, now);
        gate.note_append(now);
        let mut read = pin!(gate.acquire(1, ReadPriority::Demand));
        let mut write = pin!(gate.yield_to_appends());
        assert!(poll(read.as_mut()).is_pending() && poll(write.as_mut()).is_pending());

        gate.note_write_ended();

        assert!(poll(read).is_ready() && poll(write).is_ready());
    }

    // Otherwise a steady flow of demand reads could starve it.
    #[test]
    fn promoted_read_ahead_keeps_its_queue_position() {
        let gate = gate();
        let first = expect_permit(pin!(gate.acquire(100, ReadPriority::Demand)));
        let priority = Rc::new(Cell::new(ReadPriority::Background));
        let mut ahead = pin!(gate.acquire_with_priority(100, priority.clone()));
        assert!(poll(ahead.as_mut()).is_pending());
        let mut later = pin!(gate.acquire(100, ReadPriority::Demand));
        assert!(poll(later.as_mut()).is_pending());

        priority.set(ReadPriority::Demand);
        drop(first);

        assert!(poll(later.as_mut()).is_pending());
        drop(expect_permit(ahead.as_mut()));
        drop(expect_permit(later.as_mut()));
    }

    #[test]
    fn cancelled_read_does_not_block_the_queue() {
        let gate = gate();
        let first = expect_permit(pin!(gate.acquire(100, ReadPriority::Demand)));
        {
            let mut gone = pin!(gate.acquire(100, ReadPriority::Demand));
            assert!(poll(gone.as_mut()).is_pending());
        }
        let mut next = pin!(gate.acquire(1, ReadPriority::Background));
        assert!(poll(next.as_mut()).is_pending());

        drop(first);

        drop(expect_permit(next.as_mut()));
        assert_eq!(gate.state.borrow().load, ReadLoad::default());
    }

    #[test]
    fn old_appends_do_not_count_as_recent() {
        let runtime = SimulatedRuntime::new(1);
        let gate = IoGate::new(LIMITS, Arc::new(SimulatedClock::new(&runtime)));
        gate.note_append(gate.clock.now().boottime);

        runtime.run_for(2 * RECENT_APPEND_WINDOW);

        assert!(!gate.has_recent_appends());
    }

    #[test]
    fn recent_appends_lower_the_read_limit() {
        let gate = gate();
        gate.note_append(gate.clock.now().boottime);
        let first = expect_permit(pin!(gate.acquire(8, ReadPriority::Demand)));
        let mut second = pin!(gate.acquire(8, ReadPriority::Demand));

        assert!(poll(second.as_mut()).is_pending());

        drop(first);
        drop(expect_permit(second.as_mut()));
    }
}
