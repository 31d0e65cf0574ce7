//! A run with queues in place of logs: producers, competing consumers and a dead-letter forwarder
//! for each policy, and a counter in keyed state, under the same faults.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine::RecordBatch;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::queue::{Delivery, Queue, QueueError, QueueSettings, Settlement, delayed};
use palisade_engine_simulation::SimulatedRuntime;
use palisade_sidecar::types::Policy;
use palisade_workload::queue_history::QueueHistory;

use super::counter::Counter;
use super::history::{Log, NodeRun};
use super::run::{self, NODES, Outcome, RECOVERY_TIMEOUT, REPLICATED_STREAMS};
use super::world::Cluster;

const VISIBILITY: Duration = Duration::from_millis(800);
/// A node's clock may run fast.
const LOCK_MIN: Duration = Duration::from_millis(600);
const DELIVERIES_MAX: u32 = 4;
const CONSUMERS: u32 = 3;
/// How long a client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The longest delay. It outlasts several passes of compaction, so that records are copied.
const DELAY_MS_MAX: u64 = 9_000;

/// A defect that is injected between a queue and its consumers, to show that a checker finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueDefect {
    /// A record counts as finished as soon as it is delivered.
    ForgetsDelivered,
    /// An acknowledgement is answered without being stored.
    DropsAcknowledgements,
    /// A delivered record is not locked.
    IgnoresLocks,
    /// A release does not count as a delivery.
    ForgetsCounts,
}

/// Runs one seed. A panic in the code under test counts as a failure.
#[must_use]
pub fn simulate_queues(seed: u64, defect: Option<QueueDefect>) -> Outcome {
    run::catching_panics(seed, || {
        let runtime = SimulatedRuntime::new(seed);
        let cluster = Cluster::new(&runtime, NODES);
        run::start_nodes(&runtime, &cluster, || {});
        let create = |name, policy| {
            assert!(
                cluster.create_stream(name, 1, policy, NODES),
                "no fault has been injected yet"
            );
            cluster.logs().into_iter().map(|(_, known)| known.log).max().expect("it was created")
        };
        let queues = REPLICATED_STREAMS
            .map(|(name, policy)| Clients::start(&cluster, create(name, policy), defect));
        let counter = Counter::start(&cluster, create("counter", Policy::SelfElect));
        let faults = run::inject_faults(&runtime, &cluster, runtime.fork_random());
        let deadline = runtime.now() + RECOVERY_TIMEOUT;
        let is_done = || counter.is_done() && queues.iter().all(|it| it.unfinished().is_none());
        while !is_done() && runtime.now() < deadline {
            runtime.run_for(Duration::from_millis(100));
        }
        let mut failures: Vec<_> = counter.violations();
        let mut outcome = Outcome { seed, faults, ..Outcome::default() };
        for queue in queues {
            let history = queue.history.borrow();
            let violations = history.check(LOCK_MIN, DELIVERIES_MAX).into_iter();
            failures.extend(violations.map(|(rule, what)| format!("{rule:?}: {what}")));
            failures.extend(queue.unfinished().map(|what| format!("Served: {what}")));
            let [_, moved, dead] = history.coverage();
            outcome.reached.redelivered_by_successors += moved;
            outcome.reached.dead_letters += dead;
            queue.open.borrow_mut().clear();
        }
        Outcome {
            virtual_time: runtime.now(),
            operations: cluster.operations.get(),
            failures: failures.into_iter().map(|what| (what, Vec::new())).collect(),
            fingerprint: runtime.fingerprint(),
            ..outcome
        }
    })
}

/// Makes one call over the simulated network. Returns `None` if its response is late.
pub(super) async fn call<T>(cluster: &Cluster, work: impl Future<Output = T>) -> Option<T> {
    cluster.operations.set(cluster.operations.get() + 1);
    cluster.network_delay().await;
    let answer = match select(pin!(work), cluster.outside.sleep(TIMEOUT)).await {
        Either::Left((answer, _)) => Some(answer),
        Either::Right(_) => None,
    };
    cluster.network_delay().await;
    answer
}

pub(super) async fn pause(cluster: &Cluster, milliseconds: std::ops::Range<u64>) {
    let pause = Duration::from_millis(cluster.random().u64(milliseconds));
    cluster.outside.sleep(pause).await;
}

/// The clients of one queue.
struct Clients {
    cluster: Rc<Cluster>,
    log: Log,
    defect: Option<QueueDefect>,
    /// The queue on each node that has opened it.
    open: RefCell<BTreeMap<u32, (NodeRun, Queue)>>,
    history: RefCell<QueueHistory>,
    is_drained: Cell<bool>,
    consumers_running: Cell<u32>,
}

impl Clients {
    fn start(cluster: &Rc<Cluster>, log: Log, defect: Option<QueueDefect>) -> Rc<Clients> {
        let (open, history, is_drained) = Default::default();
        let clients = Rc::new(Clients {
            cluster: cluster.clone(),
            log,
            defect,
            open,
            history,
            is_drained,
            consumers_running: Cell::new(CONSUMERS),
        });
        cluster.outside.spawn(Box::pin(clients.clone().produce()));
        cluster.outside.spawn(Box::pin(clients.clone().forward()));
        (0..CONSUMERS).for_each(|_| cluster.outside.spawn(Box::pin(clients.clone().consume())));
        clients
    }

    /// Returns why the history is not complete yet. The queue can be empty before a consumer has
    /// the response to its last acknowledgement.
    fn unfinished(&self) -> Option<String> {
        let state = match (self.is_drained.get(), self.consumers_running.get()) {
            (true, 0) => return None,
            (true, _) => "has a consumer that has not finished",
            (false, _) => "is not drained",
        };
        Some(format!("{:?} {state}: {}", self.log, self.cluster.last_refusal(self.log)))
    }

    /// Returns the queue on some node that believes that it is the owner.
    async fn find(&self) -> Queue {
        loop {
            pause(&self.cluster, 1..60).await;
            let Some(replica) = self.cluster.choose_replica(self.log) else { continue };
            let known = self.open.borrow().get(&replica.run.node).cloned();
            if let Some((_, queue)) =
                known.filter(|(run, queue)| *run == replica.run && !queue.is_closed())
            {
                return queue;
            }
            let mut settings = QueueSettings::default();
            (settings.visibility, settings.deliveries_max) = (VISIBILITY, DELIVERIES_MAX);
            settings.retry_backoff = Duration::from_millis(50);
            match call(&self.cluster, Queue::open(replica.partition, settings)).await {
                Some(Ok(queue)) => {
                    drop(self.open.borrow_mut().insert(replica.run.node, (replica.run, queue)))
                }
                failed => self.cluster.refused(self.log, format!("{failed:?}")),
            }
        }
    }

    /// Sends each record once, and after the faults waits until the queue is empty.
    async fn produce(self: Rc<Self>) {
        let cluster = &self.cluster;
        let mut next = 0_u64;
        while !cluster.is_healed.get() {
            let queue = self.find().await;
            let records = next..next + cluster.random().u64(1..5);
            let mut batch = RecordBatch::builder();
            records
                .clone()
                .for_each(|record| batch.push(&record.to_le_bytes()).expect("it is small"));
            next = records.end;
            let delay = Duration::from_millis(cluster.random().u64(..DELAY_MS_MAX));
            let is_delayed = cluster.random().u8(..20) == 0;
            let batch = if is_delayed {
                delayed(batch.finish(), delay).expect("it is small")
            } else {
                batch.finish()
            };
            if let Some(Ok(_)) = call(cluster, queue.send(batch)).await {
                records.for_each(|record| self.history.borrow_mut().sent(record));
            }
        }
        while !self.is_drained.get() {
            let queue = self.find().await;
            // The forwarded records must not count as dead.
            let stats = call(cluster, async {
                queue.note_redriven(u64::MAX, Default::default()).await.and(queue.stats().await)
            })
            .await;
            cluster.refused(self.log, format!("{stats:?}"));
            let left =
                stats.and_then(Result::ok).map(|it| it.ready + it.in_flight + it.delayed + it.dead);
            self.is_drained.set(left == Some(0));
        }
    }

    async fn consume(self: Rc<Self>) {
        while !self.is_drained.get() {
            let queue = self.find().await;
            let asked = self.cluster.now();
            let count = self.cluster.random().usize(1..6);
            let received =
                call(&self.cluster, queue.receive(count, Duration::from_millis(200))).await;
            let Some(Ok(mut deliveries)) = received else { continue };
            for delivery in &deliveries {
                let during = asked..self.cluster.now();
                self.history.borrow_mut().delivered(
                    number_of(delivery.record.value()),
                    delivery.receipt,
                    delivery.deliveries,
                    during,
                );
            }
            let hidden = match self.defect {
                Some(QueueDefect::ForgetsDelivered) => Some(Settlement::Acknowledge),
                Some(QueueDefect::IgnoresLocks) => Some(Settlement::Release),
                _ => None,
            };
            if let Some(how) = hidden {
                drop(
                    call(
                        &self.cluster,
                        queue.settle(deliveries.iter().map(|it| it.receipt).collect(), how),
                    )
                    .await,
                );
            }
            while !deliveries.is_empty() {
                // After a planned handover, the next owner accepts the receipts.
                let queue = if queue.is_closed() { self.find().await } else { queue.clone() };
                let (from, choice) = {
                    let mut random = self.cluster.random();
                    (random.usize(..deliveries.len()), random.u8(..20))
                };
                let how = match choice {
                    // The consumer has crashed.
                    0 => break,
                    1 => Settlement::Reject,
                    2..5 => Settlement::Release,
                    5..7 => Settlement::Extend(None),
                    _ => Settlement::Acknowledge,
                };
                self.settle(&queue, &deliveries[from..], how).await;
                match how {
                    Settlement::Extend(_) => pause(&self.cluster, 0..700).await,
                    _ => deliveries.truncate(from),
                }
            }
        }
        self.consumers_running.set(self.consumers_running.get() - 1);
    }

    async fn settle(&self, queue: &Queue, deliveries: &[Delivery], how: Settlement) {
        let asked = self.cluster.now();
        let receipts = deliveries.iter().map(|it| it.receipt).collect();
        let answer = match (self.defect, how) {
            (Some(QueueDefect::DropsAcknowledgements), Settlement::Acknowledge) => Some(Ok(())),
            (Some(QueueDefect::ForgetsCounts), Settlement::Release) => {
                call(&self.cluster, queue.settle(receipts, Settlement::Return)).await
            }
            _ => call(&self.cluster, queue.settle(receipts, how)).await,
        };
        let (is_confirmed, stale) = match answer {
            Some(Ok(())) => (true, Vec::new()),
            Some(Err(QueueError::Stale { receipts })) => (true, receipts),
            _ => (false, Vec::new()),
        };
        for delivery in deliveries.iter().filter(|it| !stale.contains(&it.receipt)) {
            let record = number_of(delivery.record.value());
            let during = asked..self.cluster.now();
            self.history.borrow_mut().settled(
                record,
                (delivery.receipt, how),
                is_confirmed,
                during,
            );
        }
    }

    async fn forward(self: Rc<Self>) {
        while !self.is_drained.get() {
            let queue = self.find().await;
            let Some(Ok(letters)) = call(&self.cluster, queue.dead_letters()).await else {
                continue;
            };
            for letter in letters.batch.iter().expect("it is not compressed") {
                self.history.borrow_mut().dead_lettered(number_of(letter.value()));
            }
            // After a failure, the same letters come again.
            drop(call(&self.cluster, queue.forwarded(letters)).await);
        }
    }
}

pub(super) fn number_of(value: &[u8]) -> u64 {
    u64::from_le_bytes(*value.first_chunk().expect("a value starts with its number"))
}
