//! The queue through which other threads send requests to a shard, and the waker that unparks it.
//!
//! Requests go into a bounded, lock-free ring. At its limit a sender chooses: it takes its request
//! back, or lets it wait in order behind the ring. Once the mailbox has ended, every queued or later
//! request fails with `Closed`.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::Waker;
use std::thread::ThreadId;
use std::time::Duration;

use atomic_waker::AtomicWaker;
use crossbeam::queue::ArrayQueue;
use tokio::sync::Notify;

use super::report::{CloseError, ShardReport};
use super::request::{Reply, Request};
use crate::partition::ShardTruncations;

/// The default of [`Engine::set_polling`](crate::Engine::set_polling).
const POLLING_GAP_MICROS: u64 = 250;

/// The result of a request that does not wait for room.
#[derive(Debug)]
pub(crate) enum Sent {
    /// The request is queued, or has already failed with `Closed`.
    Taken,
    /// The mailbox is full, and the request was dropped.
    Full,
}

/// One shard's mailbox, shared by all handles.
#[derive(Debug)]
pub(crate) struct Mailbox {
    requests: ArrayQueue<Request>,
    /// The requests that have found the ring full. No later one enters the ring before them.
    overflow: Mutex<VecDeque<Request>>,
    /// It changes only under the lock of `overflow`.
    has_overflow: AtomicBool,
    pub(crate) truncations: Arc<ShardTruncations>,
    shard: Arc<AtomicWaker>,
    /// Whether a sender has found the mailbox full since the shard last received from it.
    is_room_wanted: AtomicBool,
    room: Notify,
    polling_gap_micros: AtomicU64,
    close_asked: AtomicBool,
    /// The callers that are waiting for the close report. Locked only around the shard's close.
    closers: Mutex<Vec<Reply<ShardReport, CloseError>>>,
    ended: AtomicBool,
    /// The shard thread's runtime, which waits for its blocking tasks when it shuts down.
    runtime: OnceLock<tokio::runtime::Id>,
    /// The thread of a local engine.
    local_thread: OnceLock<ThreadId>,
}

impl Mailbox {
    pub(crate) fn new(slots: usize) -> Mailbox {
        Mailbox {
            requests: ArrayQueue::new(slots.max(1)),
            overflow: Mutex::default(),
            has_overflow: AtomicBool::new(false),
            truncations: Arc::default(),
            polling_gap_micros: AtomicU64::new(POLLING_GAP_MICROS),
            shard: Arc::new(AtomicWaker::new()),
            is_room_wanted: AtomicBool::new(false),
            room: Notify::new(),
            close_asked: AtomicBool::new(false),
            closers: Mutex::default(),
            ended: AtomicBool::new(false),
            runtime: OnceLock::new(),
            local_thread: OnceLock::new(),
        }
    }

    /// The longest gap between two writes for which the shard polls.
    pub(crate) fn polling_gap(&self) -> Duration {
        Duration::from_micros(self.polling_gap_micros.load(Ordering::Relaxed))
    }

    pub(crate) fn set_polling_gap(&self, gap: Duration) {
        self.polling_gap_micros
            .store(u64::try_from(gap.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Records the current runtime. The shard calls this; a simulated shard has no runtime.
    pub(crate) fn note_runtime(&self) {
        if let Ok(handle) = tokio::runtime::Handle::try_current() {
            self.runtime.get_or_init(|| handle.id());
        }
    }

    /// Records that the shard runs only while the current thread waits for it.
    pub(crate) fn make_local(&self) {
        self.local_thread.get_or_init(|| std::thread::current().id());
    }

    /// Returns whether the shard belongs to another thread's local engine, which may never run.
    #[inline]
    pub(crate) fn is_of_other_thread(&self) -> bool {
        self.local_thread.get().is_some_and(|local| *local != std::thread::current().id())
    }

    /// Returns whether the caller runs on the shard's runtime, including its blocking threads.
    pub(crate) fn is_on_shard_runtime(&self) -> bool {
        let own = tokio::runtime::Handle::try_current().map(|handle| handle.id()).ok();
        own.is_some() && own.as_ref() == self.runtime.get()
    }

    /// Queues a request behind all earlier ones, even if the mailbox is full.
    pub(crate) fn send(&self, request: Request) {
        let Err(request) = self.offer(request) else { return };
        let mut overflow = self.overflow();
        overflow.push_back(request);
        self.has_overflow.store(true, Ordering::SeqCst);
        drop(overflow);
        self.announce_request();
    }

    /// Returns whether the mailbox is still full after it has refused a request. Otherwise this
    /// reads no cache line that the shard writes.
    #[inline]
    pub(crate) fn is_flooded(&self) -> bool {
        self.is_room_wanted.load(Ordering::Relaxed) && self.is_full()
    }

    /// Queues a request, or returns it if the mailbox is full.
    #[expect(clippy::result_large_err, reason = "the caller retries with the returned request")]
    pub(crate) fn offer(&self, request: Request) -> Result<(), Request> {
        if self.ended.load(Ordering::Acquire) {
            request.refuse_closed();
            return Ok(());
        }
        if self.is_of_other_thread() {
            request.refuse_other_thread();
            return Ok(());
        }
        let pushed = if self.has_overflow() { Err(request) } else { self.requests.push(request) };
        match &pushed {
            Ok(()) => self.announce_request(),
            Err(_) => self.is_room_wanted.store(true, Ordering::Relaxed),
        }
        pushed
    }

    fn announce_request(&self) {
        // The shard may have ended since the sender's check, and would never see the request.
        if self.ended.load(Ordering::SeqCst) {
            self.refuse_all();
        }
        self.shard.wake();
    }

    /// Resolves when a request may fit, or the mailbox has ended.
    pub(crate) async fn room(&self) {
        let room = self.room.notified();
        self.is_room_wanted.store(true, Ordering::SeqCst);
        // If the queue is still full, the shard receives from it later, and then sees the flag.
        if self.is_full() && !self.is_ended() {
            room.await;
        }
    }

    /// Wakes the senders that wait for room. The shard calls this after it has received requests.
    pub(crate) fn announce_room(&self) {
        if self.is_room_wanted.load(Ordering::SeqCst) {
            self.is_room_wanted.store(false, Ordering::SeqCst);
            self.room.notify_waiters();
        }
    }

    /// Takes the next request.
    pub(crate) fn receive(&self) -> Option<Request> {
        self.requests.pop().or_else(|| self.receive_overflow())
    }

    /// Overflowed requests pass through the ring, because a sender's earlier request may have
    /// entered it since it was found empty.
    fn receive_overflow(&self) -> Option<Request> {
        if !self.has_overflow() {
            return None;
        }
        let mut overflow = self.overflow();
        while let Some(request) = overflow.pop_front() {
            if let Err(request) = self.requests.push(request) {
                overflow.push_front(request);
                return self.requests.pop();
            }
        }
        *overflow = VecDeque::new();
        self.has_overflow.store(false, Ordering::SeqCst);
        self.requests.pop()
    }

    /// Returns whether no request is queued.
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty() && !self.has_overflow()
    }

    /// Counts the queued requests.
    pub(crate) fn len(&self) -> usize {
        let overflow = self.overflow();
        self.requests.len() + overflow.len()
    }

    fn is_full(&self) -> bool {
        self.has_overflow() || self.requests.is_full()
    }

    #[inline]
    fn has_overflow(&self) -> bool {
        self.has_overflow.load(Ordering::SeqCst)
    }

    fn overflow(&self) -> MutexGuard<'_, VecDeque<Request>> {
        self.overflow.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers the shard's waker. Check the mailbox again afterwards, before parking.
    pub(crate) fn register(&self, waker: &Waker) {
        self.shard.register(waker);
    }

    /// Asks the shard to close, even if the mailbox is full. If the shard has already ended,
    /// `reply` is dropped.
    pub(crate) fn ask_to_close(&self, reply: Option<Reply<ShardReport, CloseError>>) {
        self.closers().extend(reply);
        self.close_asked.store(true, Ordering::Release);
        if self.is_ended() {
            self.closers().clear();
        }
        self.shard.wake();
    }

    /// Takes the reply channels that are waiting for the close report.
    pub(crate) fn take_closers(&self) -> Vec<Reply<ShardReport, CloseError>> {
        std::mem::take(&mut self.closers())
    }

    /// Returns whether a close has been requested.
    pub(crate) fn is_close_asked(&self) -> bool {
        self.close_asked.load(Ordering::Acquire)
    }

    /// Ends the mailbox: all queued and later requests fail with `Closed`.
    pub(crate) fn end(&self) {
        self.ended.store(true, Ordering::SeqCst);
        self.refuse_all();
        self.room.notify_waiters();
    }

    /// The waker of the shard's loop.
    pub(crate) fn waker(&self) -> Arc<AtomicWaker> {
        self.shard.clone()
    }

    /// Returns whether the shard has ended.
    pub(crate) fn is_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    fn closers(&self) -> MutexGuard<'_, Vec<Reply<ShardReport, CloseError>>> {
        self.closers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn refuse_all(&self) {
        while let Some(request) = self.receive() {
            request.refuse_closed();
        }
    }
}

/// Ends the mailbox when the shard's thread exits, even by a panic.
#[derive(Debug)]
pub(crate) struct EndOnDrop(pub(crate) Arc<Mailbox>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.end();
        self.0.take_closers();
    }
}
