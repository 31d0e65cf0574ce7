//! Pooled one-shot channels that carry replies from a shard to its callers, without allocating in
//! steady state.
//!
//! A [`Reply`] and an [`Answer`] share one slot, which returns to the pool when both are dropped.
//! The value sits in a queue of capacity one, so there is no lock and no unsafe code.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use atomic_waker::AtomicWaker;
use crossbeam::queue::ArrayQueue;
use tokio::task::coop::poll_proceed;

/// The most idle slots that the pool keeps. Further slots are allocated on demand.
const IDLE_MAX: usize = 4096;

/// A slot has two ends: the sender and the receiver.
const ENDS: u8 = 2;

type IdleSlots<T> = ArrayQueue<Arc<ReplySlot<T>>>;

/// One shard's pool of idle reply slots. Clones share the pool.
#[derive(Debug)]
pub(crate) struct ReplyPool<T> {
    idle: Arc<IdleSlots<T>>,
}

#[derive(Debug)]
struct ReplySlot<T> {
    answer: ArrayQueue<T>,
    /// Whether the sender has been dropped, with or without sending.
    is_ended: AtomicBool,
    waiter: AtomicWaker,
    /// How many of the two ends are alive.
    ends: AtomicU8,
    /// Where the slot returns. It is weak because the pool owns its idle slots.
    pool: Weak<IdleSlots<T>>,
}

impl<T> ReplySlot<T> {
    #[cold]
    fn new(pool: &Arc<IdleSlots<T>>) -> Arc<ReplySlot<T>> {
        Arc::new(ReplySlot {
            answer: ArrayQueue::new(1),
            is_ended: AtomicBool::new(false),
            waiter: AtomicWaker::new(),
            ends: AtomicU8::new(ENDS),
            pool: Arc::downgrade(pool),
        })
    }
}

impl<T> ReplyPool<T> {
    pub(crate) fn new() -> ReplyPool<T> {
        ReplyPool { idle: Arc::new(ArrayQueue::new(IDLE_MAX)) }
    }

    /// Returns the sender and the receiver of one reply.
    pub(crate) fn pair(&self) -> (Reply<T>, Answer<T>) {
        let slot = self.idle.pop().unwrap_or_else(|| ReplySlot::new(&self.idle));
        (Reply { end: End { slot: slot.clone() } }, Answer { end: End { slot } })
    }
}

impl<T> Clone for ReplyPool<T> {
    fn clone(&self) -> ReplyPool<T> {
        ReplyPool { idle: self.idle.clone() }
    }
}

/// A handle to one end of a slot.
#[derive(Debug)]
struct End<T> {
    slot: Arc<ReplySlot<T>>,
}

impl<T> Drop for End<T> {
    fn drop(&mut self) {
        // Release: this end's use of the slot happens before the other end recycles it. Acquire:
        // the same, when this end recycles it.
        if self.slot.ends.fetch_sub(1, Ordering::AcqRel) > 1 {
            return;
        }
        // Popping from an empty queue costs a memory fence.
        if !self.slot.answer.is_empty() {
            drop(self.slot.answer.pop());
        }
        drop(self.slot.waiter.take());
        self.slot.is_ended.store(false, Ordering::Relaxed);
        self.slot.ends.store(ENDS, Ordering::Relaxed);
        // If the pool is full or gone, the slot is freed.
        if let Some(pool) = self.slot.pool.upgrade() {
            drop(pool.push(self.slot.clone()));
        }
    }
}

/// The sending end. If it is dropped without sending, the receiver resolves to `None`.
#[derive(Debug)]
pub(crate) struct Reply<T> {
    end: End<T>,
}

impl<T> Reply<T> {
    /// Sends the reply. It is discarded if the receiver is gone.
    pub(crate) fn send(self, answer: T) {
        let slot = &self.end.slot;
        assert!(slot.answer.push(answer).is_ok(), "a slot holds only one reply");
    }
}

impl<T> Drop for Reply<T> {
    fn drop(&mut self) {
        // Release: the value, if one was sent, is visible before this flag.
        self.end.slot.is_ended.store(true, Ordering::Release);
        self.end.slot.waiter.wake();
    }
}

/// The receiving end. Resolves to `None` if the sender is dropped without sending.
#[derive(Debug)]
#[must_use = "a reply is lost unless it is awaited"]
pub(crate) struct Answer<T> {
    end: End<T>,
}

impl<T> Answer<T> {
    fn try_take(&self) -> Poll<Option<T>> {
        let slot = &self.end.slot;
        // Sending drops the sender, so the flag follows every value.
        if slot.is_ended.load(Ordering::Acquire) {
            Poll::Ready(slot.answer.pop())
        } else {
            Poll::Pending
        }
    }
}

impl<T> Future for Answer<T> {
    type Output = Option<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        // Cooperative yielding: a task whose replies are always ready must still let other tasks
        // run and the ring submit.
        let budget = ready!(poll_proceed(context));
        let mut answer = self.try_take();
        if answer.is_pending() {
            self.end.slot.waiter.register(context.waker());
            answer = self.try_take();
        }
        if answer.is_ready() {
            budget.made_progress();
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::task::{Wake, Waker};

    use super::*;

    fn pool() -> ReplyPool<u64> {
        ReplyPool::new()
    }

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn reply_wakes_the_receiver_and_frees_the_slot() {
        let answers = pool();
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        let context = &mut Context::from_waker(&waker);
        let (reply, mut answer) = answers.pair();

        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Pending);
        reply.send(7);

        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Ready(Some(7)));
        assert_eq!(answers.idle.len(), 0);
        drop(answer);
        assert_eq!(answers.idle.len(), 1);
    }

    #[test]
    fn dropped_sender_ends_the_wait() {
        let answers = pool();
        let context = &mut Context::from_waker(Waker::noop());
        let (reply, mut answer) = answers.pair();
        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Pending);

        drop(reply);

        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Ready(None));
    }

    #[test]
    fn reply_arrives_after_its_pool_is_gone_and_no_slot_leaks() {
        let answers = pool();
        let context = &mut Context::from_waker(Waker::noop());
        let (reply, mut answer) = answers.pair();
        let idle_slot = Arc::downgrade(&answers.pair().0.end.slot);
        let used_slot = Arc::downgrade(&reply.end.slot);

        drop(answers);
        reply.send(7);

        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Ready(Some(7)));
        drop(answer);
        assert_eq!((idle_slot.strong_count(), used_slot.strong_count()), (0, 0));
    }

    #[test]
    fn reused_slot_starts_empty() {
        let answers = pool();
        let context = &mut Context::from_waker(Waker::noop());
        let (reply, answer) = answers.pair();
        drop(answer);
        reply.send(7);
        let (reply, answer) = answers.pair();
        drop(reply);
        drop(answer);

        let (reply, mut answer) = answers.pair();

        assert_eq!(Arc::strong_count(&reply.end.slot), 2, "both ends share the only slot");
        assert_eq!(answers.idle.len(), 0);
        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Pending);
        reply.send(8);
        assert_eq!(Pin::new(&mut answer).poll(context), Poll::Ready(Some(8)));
    }

    #[test]
    fn every_reply_reaches_its_own_receiver_across_threads() {
        const COUNT: u64 = 20_000;
        let answers = pool();
        let (sender, receiver) = std::sync::mpsc::sync_channel::<(u64, Reply<u64>)>(16);
        let shard = std::thread::spawn(move || {
            for (number, reply) in receiver {
                // Some senders are dropped without a reply.
                match number % 7 {
                    0 => drop(reply),
                    _ => reply.send(number),
                }
            }
        });

        let mut asked = std::collections::VecDeque::new();
        for number in 0..COUNT {
            let (reply, answer) = answers.pair();
            sender.send((number, reply)).unwrap();
            // Some receivers are dropped without waiting.
            if number % 5 > 0 {
                asked.push_back((number, answer));
            }
            if asked.len() > 8 {
                let (number, answer) = asked.pop_front().unwrap();
                let expected = (number % 7 > 0).then_some(number);
                assert_eq!(futures_executor::block_on(answer), expected);
            }
        }
        drop(sender);
        shard.join().unwrap();

        drop(asked);
        assert!(answers.idle.len() <= 64, "slots were not reused: {}", answers.idle.len());
    }
}
