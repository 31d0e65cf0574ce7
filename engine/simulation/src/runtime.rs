//! The simulated runtime, which runs every task of every simulated process on one thread in virtual
//! time.
//!
//! The seed chooses the order of ready tasks, and time advances only when no task is ready. The
//! runtime never waits for a real event. If no task is ready and no timer is pending, it reports a
//! deadlock by panicking.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::Future;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use palisade_engine_io::runtime::{LocalFuture, Runtime, Turn};

/// The number of polls at one instant after which the run counts as a livelock.
const POLLS_PER_INSTANT_MAX: u64 = 2_000_000;

/// The task id of the future passed to [`SimulatedRuntime::block_on`]. It is scheduled like any
/// other task.
const MAIN_TASK: u64 = 0;

/// The group of tasks spawned on the runtime itself.
const ROOT_GROUP: u64 = 0;

/// The instant all simulated clocks derive from, in nanoseconds since the simulation began.
#[derive(Debug, Default)]
pub(crate) struct VirtualTime(AtomicU64);

impl VirtualTime {
    pub(crate) fn now(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }

    fn set(&self, now: Duration) {
        let nanoseconds = u64::try_from(now.as_nanos()).expect("a simulation of under 584 years");
        self.0.store(nanoseconds, Ordering::Relaxed);
    }
}

/// Owns every task of a simulation. Dropping the runtime drops them all.
///
/// Tasks hold [`TaskGroup`]s and never the runtime itself, which would create a reference cycle.
pub struct SimulatedRuntime {
    scheduler: Rc<Scheduler>,
}

impl SimulatedRuntime {
    /// Creates a runtime whose choices are all determined by `seed`.
    #[must_use]
    pub fn new(seed: u64) -> SimulatedRuntime {
        let groups = std::iter::once((ROOT_GROUP, GroupState::default())).collect();
        SimulatedRuntime {
            scheduler: Rc::new(Scheduler {
                seed,
                now: Arc::default(),
                random: RefCell::new(fastrand::Rng::with_seed(seed)),
                woken: Arc::default(),
                round: RefCell::default(),
                round_number: Cell::new(0),
                tasks: RefCell::default(),
                groups: RefCell::new(groups),
                alarms: RefCell::default(),
                last_id: Cell::new(0),
                fingerprint: Cell::new(seed),
                polls_at_this_instant: Cell::new(0),
                interruptions: RefCell::default(),
                is_running: Cell::new(false),
            }),
        }
    }

    /// The seed, for the message of a failed test.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.scheduler.seed
    }

    /// Virtual time since the simulation began.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.scheduler.now.now()
    }

    /// Returns a hash of every task poll so far and its time. Identical runs have the same
    /// fingerprint.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.scheduler.fingerprint.get()
    }

    /// Returns an independent random source derived from the seed.
    #[must_use]
    pub fn fork_random(&self) -> fastrand::Rng {
        self.scheduler.fork_random()
    }

    /// Calls `call` after `delay`. Use this to inject a fault at a given time.
    pub fn call_after(&self, delay: Duration, call: impl FnOnce() + 'static) {
        self.scheduler.call_after(delay, call);
    }

    /// Calls `call` after `polls` more task polls. Use this to inject a fault between two awaits
    /// within one instant.
    pub fn call_after_polls(&self, polls: u64, call: impl FnOnce() + 'static) {
        self.scheduler.interruptions.borrow_mut().push((polls, Box::new(call)));
    }

    /// Creates a task group. It models one process, whose tasks can be killed together.
    #[must_use]
    pub fn group(&self) -> TaskGroup {
        self.scheduler.clone().new_group()
    }

    /// Runs tasks until `future` resolves.
    ///
    /// # Panics
    ///
    /// On a deadlock (no task is ready and no timer is pending) or a livelock (too many polls at
    /// one instant), with the seed in the message. Also panics if called from inside a task.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        let scheduler = &self.scheduler;
        let _running = scheduler.enter();
        let mut future = pin!(future);
        let waker = scheduler.waker_of(MAIN_TASK);
        waker.wake_by_ref();
        loop {
            match scheduler.next_ready() {
                Some(MAIN_TASK) => {
                    let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
                    if let Poll::Ready(output) = polled {
                        return output;
                    }
                }
                Some(task) => scheduler.poll(task),
                None => assert!(
                    scheduler.advance(Duration::MAX),
                    "seed {}: deadlock at {:?}: {} tasks wait, nothing is ready and nothing is due",
                    scheduler.seed,
                    self.now(),
                    scheduler.tasks.borrow().len(),
                ),
            }
        }
    }

    /// Runs all tasks and timers up to `instant` of virtual time, then advances the time to
    /// `instant`.
    ///
    /// # Panics
    ///
    /// Like [`block_on`](Self::block_on), except that an idle runtime is not a deadlock.
    pub fn run_until(&self, instant: Duration) {
        let scheduler = &self.scheduler;
        let _running = scheduler.enter();
        loop {
            match scheduler.next_ready() {
                Some(MAIN_TASK) => {}
                Some(task) => scheduler.poll(task),
                None if scheduler.advance(instant) => {}
                None => break,
            }
        }
        if scheduler.now.now() < instant {
            scheduler.now.set(instant);
        }
    }

    /// [`run_until`](Self::run_until) `duration` from now.
    pub fn run_for(&self, duration: Duration) {
        self.run_until(self.now() + duration);
    }

    pub(crate) fn scheduler(&self) -> Rc<Scheduler> {
        self.scheduler.clone()
    }
}

impl Drop for SimulatedRuntime {
    fn drop(&mut self) {
        let groups: Vec<u64> = self.scheduler.groups.borrow().keys().copied().collect();
        for group in groups {
            self.scheduler.kill(group);
        }
        // Alarms own their callbacks, which own the scheduler. Break that cycle.
        let alarms = std::mem::take(&mut *self.scheduler.alarms.borrow_mut());
        drop(alarms);
        drop(self.scheduler.interruptions.take());
    }
}

impl fmt::Debug for SimulatedRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedRuntime").field("scheduler", &self.scheduler).finish()
    }
}

impl Runtime for SimulatedRuntime {
    fn spawn(&self, task: LocalFuture<()>) {
        self.scheduler.spawn(ROOT_GROUP, task);
    }

    fn sleep(&self, duration: Duration) -> LocalFuture<()> {
        self.scheduler.clone().sleep(duration)
    }

    fn turn(&self) -> Turn {
        Turn::new(self.scheduler.clone().turn())
    }
}

/// The tasks of one simulated process. `Clone` shares it.
#[derive(Clone, Debug)]
pub struct TaskGroup {
    scheduler: Rc<Scheduler>,
    group: u64,
}

impl TaskGroup {
    /// Drops every task of the group, and every task that is spawned on it later.
    pub fn kill(&self) {
        self.scheduler.kill(self.group);
    }

    /// Pauses the group's tasks (SIGSTOP). Time advances and their timers fire, but they are not
    /// polled.
    pub fn pause(&self) {
        if let Some(state) = self.scheduler.groups.borrow_mut().get_mut(&self.group) {
            state.is_paused = true;
        }
    }

    /// Resumes the group's tasks (SIGCONT), starting with those that were woken during the pause.
    pub fn resume(&self) {
        let held = match self.scheduler.groups.borrow_mut().get_mut(&self.group) {
            Some(state) => {
                state.is_paused = false;
                std::mem::take(&mut state.held)
            }
            None => return,
        };
        self.scheduler.woken.add(held);
    }

    /// Returns whether [`kill`](Self::kill) has been called.
    #[must_use]
    pub fn is_killed(&self) -> bool {
        !self.scheduler.groups.borrow().contains_key(&self.group)
    }

    /// Counts the tasks that have not ended.
    #[must_use]
    pub fn tasks(&self) -> usize {
        self.scheduler.tasks.borrow().values().filter(|task| task.group == self.group).count()
    }
}

impl Runtime for TaskGroup {
    fn spawn(&self, task: LocalFuture<()>) {
        self.scheduler.spawn(self.group, task);
    }

    fn sleep(&self, duration: Duration) -> LocalFuture<()> {
        self.scheduler.clone().sleep(duration)
    }

    fn turn(&self) -> Turn {
        Turn::new(self.scheduler.clone().turn())
    }
}

/// The woken tasks that are not yet in a round.
#[derive(Debug, Default)]
struct Woken(Mutex<Vec<u64>>);

impl Woken {
    fn add(&self, tasks: impl IntoIterator<Item = u64>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(tasks);
    }

    /// Moves the tasks to an empty round. They are sorted, so the order of wake-ups, even from
    /// several threads, cannot affect the run.
    fn move_to(&self, round: &mut Vec<u64>) {
        std::mem::swap(round, &mut self.0.lock().unwrap_or_else(PoisonError::into_inner));
        round.sort_unstable();
        round.dedup();
    }
}

struct TaskWaker {
    task: u64,
    woken: Arc<Woken>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.add([self.task]);
    }
}

struct Task {
    group: u64,
    waker: Waker,
    /// `None` while it runs.
    future: Option<LocalFuture<()>>,
}

#[derive(Debug, Default)]
struct GroupState {
    is_paused: bool,
    /// Tasks that became ready during the pause.
    held: BTreeSet<u64>,
}

type Interruption = Box<dyn FnOnce()>;

/// The action of a timer.
enum Alarm {
    Wake(Waker),
    Call(Box<dyn FnOnce()>),
}

/// The state behind a runtime and its groups.
pub(crate) struct Scheduler {
    seed: u64,
    now: Arc<VirtualTime>,
    random: RefCell<fastrand::Rng>,
    woken: Arc<Woken>,
    /// The tasks left in this round. Each ready task runs once per round, in an order that the seed
    /// chooses.
    round: RefCell<Vec<u64>>,
    round_number: Cell<u64>,
    tasks: RefCell<BTreeMap<u64, Task>>,
    /// The live groups. Killing a group removes it.
    groups: RefCell<BTreeMap<u64, GroupState>>,
    alarms: RefCell<BTreeMap<(Duration, u64), Alarm>>,
    last_id: Cell<u64>,
    fingerprint: Cell<u64>,
    polls_at_this_instant: Cell<u64>,
    /// Callbacks to run between two polls, each with the number of polls until it is due.
    interruptions: RefCell<Vec<(u64, Interruption)>>,
    is_running: Cell<bool>,
}

impl Scheduler {
    pub(crate) fn virtual_time(&self) -> Arc<VirtualTime> {
        self.now.clone()
    }

    pub(crate) fn fork_random(&self) -> fastrand::Rng {
        self.random.borrow_mut().fork()
    }

    pub(crate) fn new_group(self: Rc<Self>) -> TaskGroup {
        let group = self.next_id();
        self.groups.borrow_mut().insert(group, GroupState::default());
        TaskGroup { scheduler: self, group }
    }

    /// Calls `call` after `delay`, even if the requesting task has ended.
    pub(crate) fn call_after(&self, delay: Duration, call: impl FnOnce() + 'static) {
        let key = (self.now.now() + delay, self.next_id());
        self.alarms.borrow_mut().insert(key, Alarm::Call(Box::new(call)));
    }

    fn next_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    fn enter(&self) -> Running<'_> {
        assert!(!self.is_running.replace(true), "a simulated runtime does not run inside itself");
        Running(self)
    }

    fn waker_of(&self, task: u64) -> Waker {
        Waker::from(Arc::new(TaskWaker { task, woken: self.woken.clone() }))
    }

    fn spawn(&self, group: u64, future: LocalFuture<()>) {
        if !self.groups.borrow().contains_key(&group) {
            return;
        }
        let id = self.next_id();
        let waker = self.waker_of(id);
        self.tasks.borrow_mut().insert(id, Task { group, waker, future: Some(future) });
        self.woken.add([id]);
    }

    pub(crate) fn sleep(self: Rc<Self>, duration: Duration) -> LocalFuture<()> {
        let deadline = self.now.now().saturating_add(duration);
        let key = (deadline, self.next_id());
        Box::pin(Sleep { scheduler: self, key })
    }

    fn turn(self: Rc<Self>) -> LocalFuture<()> {
        // A task that is ready now runs in this round, or in the next one if it was woken during
        // this round.
        let round_end = self.round_number.get() + 2;
        Box::pin(std::future::poll_fn(move |context| {
            if self.round_number.get() >= round_end {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        }))
    }

    fn kill(&self, group: u64) {
        self.groups.borrow_mut().remove(&group);
        let killed: Vec<Task> = {
            let mut tasks = self.tasks.borrow_mut();
            let ids: Vec<u64> =
                tasks.iter().filter(|(_, task)| task.group == group).map(|(id, _)| *id).collect();
            ids.iter().filter_map(|id| tasks.remove(id)).collect()
        };
        // Dropping a future can re-enter the scheduler, so no borrow may be held here.
        drop(killed);
    }

    fn next_ready(&self) -> Option<u64> {
        let mut round = self.round.borrow_mut();
        if round.is_empty() {
            self.woken.move_to(&mut round);
            self.round_number.set(self.round_number.get() + 1);
        }
        if round.is_empty() {
            return None;
        }
        let chosen = self.random.borrow_mut().usize(..round.len());
        Some(round.swap_remove(chosen))
    }

    fn poll(&self, id: u64) {
        self.interrupt();
        let (mut future, waker) = {
            let mut tasks = self.tasks.borrow_mut();
            let Some(task) = tasks.get_mut(&id) else { return };
            let mut groups = self.groups.borrow_mut();
            let group = groups.get_mut(&task.group).expect("killed groups have no tasks");
            if group.is_paused {
                group.held.insert(id);
                return;
            }
            (task.future.take().expect("a task runs once at a time"), task.waker.clone())
        };
        self.record_poll(id);
        let is_done = future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready();
        let mut tasks = self.tasks.borrow_mut();
        if is_done {
            tasks.remove(&id);
        } else if let Some(task) = tasks.get_mut(&id) {
            task.future = Some(future);
            return;
        }
        // The task finished, or was killed while it ran.
        drop(tasks);
        drop(future);
    }

    /// Runs the callbacks that are due before the next poll.
    fn interrupt(&self) {
        let mut due = Vec::new();
        self.interruptions.borrow_mut().retain_mut(|(polls, call)| {
            *polls = polls.saturating_sub(1);
            if *polls == 0 {
                due.push(std::mem::replace(call, Box::new(|| {})));
            }
            *polls > 0
        });
        due.into_iter().for_each(|call| call());
    }

    fn record_poll(&self, id: u64) {
        let polls = self.polls_at_this_instant.get() + 1;
        self.polls_at_this_instant.set(polls);
        assert!(
            polls <= POLLS_PER_INSTANT_MAX,
            "seed {}: spinning at {:?}: time never moves",
            self.seed,
            self.now.now()
        );
        let mut mixed = self.fingerprint.get() ^ id;
        mixed ^= self.now.0.load(Ordering::Relaxed).rotate_left(32);
        self.fingerprint.set(mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29));
    }

    /// Advances time to the next alarm at or before `limit`, and fires every alarm due then.
    /// Returns `false` if there is none.
    fn advance(&self, limit: Duration) -> bool {
        let instant = match self.alarms.borrow().first_key_value() {
            Some((&(instant, _), _)) if instant <= limit => instant,
            _ => return false,
        };
        // Time must not move backwards, even for an alarm that was set in the past.
        self.now.set(instant.max(self.now.now()));
        self.polls_at_this_instant.set(0);
        loop {
            let due = {
                let mut alarms = self.alarms.borrow_mut();
                match alarms.first_key_value() {
                    Some((&key, _)) if key.0 <= instant => alarms.remove(&key),
                    _ => None,
                }
            };
            match due {
                Some(Alarm::Wake(waker)) => waker.wake(),
                Some(Alarm::Call(call)) => call(),
                None => return true,
            }
        }
    }
}

impl fmt::Debug for Scheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scheduler")
            .field("seed", &self.seed)
            .field("now", &self.now.now())
            .finish_non_exhaustive()
    }
}

/// Marks the scheduler as running, and names the seed when a panic passes through.
struct Running<'a>(&'a Scheduler);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.is_running.set(false);
        if std::thread::panicking() {
            eprintln!("simulation failed with seed {} at {:?}", self.0.seed, self.0.now.now());
        }
    }
}

struct Sleep {
    scheduler: Rc<Scheduler>,
    key: (Duration, u64),
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.scheduler.now.now() >= self.key.0 {
            return Poll::Ready(());
        }
        let alarm = Alarm::Wake(context.waker().clone());
        self.scheduler.alarms.borrow_mut().insert(self.key, alarm);
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        let alarm = self.scheduler.alarms.borrow_mut().remove(&self.key);
        drop(alarm);
    }
}

#[cfg(test)]
#[path = "runtime_tests.rs"]
mod tests;
