//! The actions on a queue, checked against [`Jobs`]. A method returns `None` if the disk is full.

use std::time::Duration;

use fastrand::Rng;
use futures_util::future::join_all;
use palisade_engine::queue::{Queue, QueueError, QueueSettings, QueueStats, Settlement, delayed};
use palisade_engine::{Engine, Offset, Record, RecordBatch, WallTime};
use palisade_tests::world::name;

use super::batches::noise;
use super::context::Context;
use super::costs::{Live, SETTLE_AFTER, at_most};
use super::jobs::{DELIVERIES_MAX, Jobs, State};
use super::plan::{Menu, one_of};

const DAY: Duration = Duration::from_hours(24);
const MILLISECOND: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug)]
enum Action {
    Send,
    SendDelayed,
    /// Sends many batches that wait for a day, once in a run.
    Backlog,
    /// Sends much data, and acknowledges all that is ready.
    Churn,
    Work(Settlement),
    Forward,
    Redrive,
    Close,
}

const WEIGHTS: &[(Action, usize)] = &[
    (Action::Send, 6),
    (Action::SendDelayed, 2),
    (Action::Backlog, 2),
    (Action::Churn, 3),
    (Action::Work(Settlement::Acknowledge), 4),
    (Action::Work(Settlement::Release), 3),
    (Action::Work(Settlement::Reject), 1),
    (Action::Work(Settlement::Return), 1),
    // This lock expires before the next action.
    (Action::Work(Settlement::Extend(Some(MILLISECOND))), 2),
    (Action::Forward, 1),
    (Action::Redrive, 1),
    (Action::Close, 1),
];

pub(super) struct Worker {
    random: Rng,
    menu: Menu<Action>,
    jobs: Jobs,
    /// The size of the backlog that has not been sent yet.
    backlog_batches: usize,
    /// Whether the last `receive` is unanswered.
    is_receiving: bool,
    /// Whether the queue may count forwarded jobs as dead.
    has_forwarded: bool,
    queue: Option<Queue>,
}

impl Worker {
    pub(super) fn new(mut random: Rng) -> Worker {
        let menu = Menu::draw(&mut random, WEIGHTS);
        let backlog_batches = one_of(&mut random, &[30, 300, 1200]);
        let (jobs, is_receiving, has_forwarded, queue) = Default::default();
        Worker { random, menu, jobs, backlog_batches, is_receiving, has_forwarded, queue }
    }

    pub(super) fn detach(&mut self) {
        self.queue = None;
    }

    /// Opens the queue if necessary, waits until its locks have expired, and checks its counts.
    async fn check(&mut self, cx: &Context, engine: &Engine) -> Option<(Queue, QueueStats)> {
        if std::mem::take(&mut self.is_receiving) {
            self.jobs.allow_delivery(engine.clock().wall());
        }
        if self.queue.as_ref().is_none_or(Queue::is_closed) {
            let mut settings = QueueSettings::default();
            (settings.deliveries_max, settings.retry_backoff) = (DELIVERIES_MAX, MILLISECOND);
            cx.budget.add_change();
            let partition = cx.accept(engine.open_partition(&name("jobs/0")).await)?;
            self.queue = cx.accept(Queue::open(partition, settings).await);
        }
        let queue = self.queue.clone()?;
        let mut pause = MILLISECOND;
        if self.has_forwarded {
            cx.accept(queue.note_redriven(u64::MAX, Offset(0)).await)?;
            self.has_forwarded = false;
        }
        loop {
            let stats = cx.accept(queue.stats().await)?;
            if stats.in_flight == 0 {
                self.jobs.check(stats);
                return Some((queue, stats));
            }
            cx.machine.pause(pause).await;
            pause *= 2;
        }
    }

    pub(super) async fn act(&mut self, cx: &Context, engine: &Engine) -> Option<()> {
        let (ref queue, stats) = self.check(cx, engine).await?;
        let action = self.menu.pick(&mut self.random);
        let few = self.random.usize(1..8);
        cx.trace(format_args!("jobs/0 {action:?} {stats:?} {:?}", queue.partition().watermarks()));
        match action {
            Action::Send => self.send(cx, engine, queue, (few, 2000), Duration::ZERO).await?,
            Action::SendDelayed => {
                let delay = one_of(&mut self.random, &[MILLISECOND, 3000 * MILLISECOND, DAY]);
                self.send(cx, engine, queue, (few, 2000), delay).await?;
            }
            Action::Backlog => {
                let batches = std::mem::take(&mut self.backlog_batches);
                self.send(cx, engine, queue, (batches, 8), DAY).await?;
            }
            Action::Churn => {
                self.send(cx, engine, queue, (8 * few, 20_000), Duration::ZERO).await?;
                self.drain(cx, engine, queue).await?;
            }
            Action::Work(how) => {
                let received = self.work(cx, engine, queue, few, how).await?;
                assert!(received <= few && (received > 0 || stats.ready == 0), "{stats:?}");
            }
            Action::Forward if stats.dead == 0 => {}
            Action::Forward => self.forward(cx, queue).await?,
            Action::Redrive => assert_eq!(self.redrive(cx, queue).await?, stats.dead),
            Action::Close => {
                self.detach();
                queue.close().await;
            }
        }
        Some(())
    }

    async fn send(
        &mut self,
        cx: &Context,
        engine: &Engine,
        queue: &Queue,
        (batches, bytes_max): (usize, usize),
        delay: Duration,
    ) -> Option<()> {
        let delay_us = u64::try_from(delay.as_micros()).expect("it is short");
        let due = WallTime(engine.clock().wall().0 + delay_us);
        let mut sends = Vec::new();
        for _ in 0..batches {
            let mut builder = RecordBatch::builder();
            let mut ids = Vec::new();
            for _ in 0..if batches < 8 { self.random.usize(1..4) } else { 1 } {
                let bytes = self.random.usize(..=bytes_max);
                let value = noise(&mut self.random, bytes);
                let id = self.jobs.add(value.clone(), due);
                let key = id.to_le_bytes();
                builder.push_record(&Record::new(&value).with_key(&key)).expect("it fits");
                ids.push(id);
            }
            let mut batch = builder.finish();
            if !delay.is_zero() {
                batch = delayed(batch, delay).expect("it fits");
            }
            cx.budget.add_append(batch.bytes());
            sends.push(async move { (ids, cx.accept(queue.send(batch).await)) });
        }
        let answers = join_all(sends).await;
        for (ids, answer) in &answers {
            let state = if answer.is_some() { State::NEW } else { State::Gone };
            ids.iter().for_each(|id| self.jobs.observe(*id, state));
        }
        answers.iter().all(|(_, answer)| answer.is_some()).then_some(())
    }

    /// Receives and settles some jobs, and returns their number.
    async fn work(
        &mut self,
        cx: &Context,
        engine: &Engine,
        queue: &Queue,
        records_max: usize,
        how: Settlement,
    ) -> Option<usize> {
        cx.budget.add_append(4096);
        self.is_receiving = true;
        let deliveries = cx.accept(queue.receive(records_max, Duration::ZERO).await)?;
        self.is_receiving = false;
        let now = engine.clock().wall();
        let mut settled = Vec::new();
        for delivery in &deliveries {
            let state = match how {
                Settlement::Acknowledge => State::Gone,
                Settlement::Reject => State::Dead,
                Settlement::Return => State::Waiting { deliveries: delivery.deliveries - 1 },
                _ => State::after_failure(delivery.deliveries),
            };
            let id = self.jobs.deliver(delivery, now);
            self.jobs.allow(id, state);
            settled.push((id, state));
        }
        let receipts: Vec<_> = deliveries.into_iter().map(|delivery| delivery.receipt).collect();
        cx.accept(queue.settle(receipts.clone(), how).await)?;
        settled.into_iter().for_each(|(id, state)| self.jobs.observe(id, state));
        if !receipts.is_empty() && !matches!(how, Settlement::Extend(_)) {
            match queue.settle(vec![receipts[0]], Settlement::Acknowledge).await {
                Err(QueueError::Stale { .. }) => {}
                answer => assert_eq!(cx.accept(answer), None, "a receipt was used twice"),
            }
        }
        Some(receipts.len())
    }

    async fn drain(&mut self, cx: &Context, engine: &Engine, queue: &Queue) -> Option<()> {
        while self.work(cx, engine, queue, 1000, Settlement::Acknowledge).await? > 0 {}
        Some(())
    }

    async fn forward(&mut self, cx: &Context, queue: &Queue) -> Option<()> {
        let letters = cx.accept(queue.dead_letters().await)?;
        let records = letters.batch.iter().expect("it decodes");
        let ids: Vec<_> = records.map(|record| self.jobs.identify(&record)).collect();
        for id in &ids {
            self.jobs.observe(*id, State::Dead);
            self.jobs.allow(*id, State::Gone);
        }
        self.has_forwarded = true;
        cx.accept(queue.forwarded(letters).await)?;
        ids.into_iter().for_each(|id| self.jobs.observe(id, State::Gone));
        Some(())
    }

    async fn redrive(&mut self, cx: &Context, queue: &Queue) -> Option<u64> {
        self.jobs.allow_redrive();
        cx.accept(queue.redrive().await).inspect(|_| self.jobs.finish_redrive())
    }

    /// Checks that the log shrinks to the delayed and dead jobs, and that a trickle of other jobs
    /// does not write those again and again. Nothing else may append meanwhile.
    pub(super) async fn audit(&mut self, cx: &Context, engine: &Engine) -> Option<()> {
        let (ref queue, _) = self.check(cx, engine).await?;
        self.drain(cx, engine, queue).await?;
        cx.machine.pause(SETTLE_AFTER).await;
        let live = Live::of(queue.partition()).await;
        let unfinished = self.jobs.unfinished_bytes();
        at_most("the queue's log holds", live.bytes, 4 * unfinished + (256 << 10));

        let appended = || engine.metrics().shards.iter().map(|it| it.append_bytes).sum::<u64>();
        let before = appended();
        for _ in 0..12 {
            self.send(cx, engine, queue, (1, 8), Duration::ZERO).await?;
            self.drain(cx, engine, queue).await?;
            cx.machine.pause(Duration::from_millis(2100)).await;
        }
        at_most("a slow queue has appended", appended() - before, 2 * unfinished + (32 << 10));
        Some(())
    }

    /// Receives every job that is left, which shows that none was lost or changed.
    pub(super) async fn finish(&mut self, cx: &Context, engine: &Engine) -> Option<()> {
        let (ref queue, _) = self.check(cx, engine).await?;
        self.redrive(cx, queue).await?;
        cx.machine.skip(2 * DAY);
        self.drain(cx, engine, queue).await?;
        let (_, stats) = self.check(cx, engine).await?;
        assert!(stats.ready + stats.delayed == 0 || cx.machine.simulation().is_none(), "{stats:?}");
        Some(())
    }
}
