//! Calls as careless users make them: without waiting for the previous one, with dropped futures and
//! dropped handles, and on partitions that hold state.
//!
//! The model applies each call when it is submitted. Every answer that is awaited, and the logs
//! after each burst and each restart, must equal the model's.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::{LocalBoxFuture, join, join_all, select};
use futures_util::{FutureExt, StreamExt};
use palisade_engine::error::{AppendError, ChangeError};
use palisade_engine::io::as_other_thread;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::keyed::{KeyedState, StateBatch};
use palisade_engine::transactions::Decision;
use palisade_engine::{AppendOptions, Bytes, Durability, Engine, Offset, Partition, Setting};
use palisade_tests::simulated::{Crash, FailureContext, seed_range};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, World, batch};

const RUNS: usize = 4;
const BURSTS: usize = 3;

/// Checks the answer to a call.
type Check = LocalBoxFuture<'static, ()>;

/// What a log holds once all submitted calls have taken effect.
#[derive(Default)]
struct LogModel {
    records: Vec<Bytes>,
    /// The offsets at which batches start.
    boundaries: Vec<usize>,
    start: usize,
}

#[derive(Default)]
struct Model {
    logs: [LogModel; 2],
    vote: Option<Bytes>,
}

fn offset(index: usize) -> Offset {
    Offset(index as u64)
}

fn expect<E: std::fmt::Debug>(
    call: impl Future<Output = Result<Offset, E>> + 'static,
    expected: usize,
    what: &'static str,
) -> Check {
    call.map(move |answer| assert_eq!(answer.expect(what), offset(expected), "{what}"))
        .boxed_local()
}

impl LogModel {
    /// Submits one random call.
    fn submit(&mut self, log: &Partition, random: &mut Rng) -> Check {
        let end = self.records.len();
        match random.u8(..16) {
            0 | 1 => {
                let cuts = self.boundaries.iter().copied().filter(|cut| *cut >= self.start);
                let to = random.choice(Vec::from_iter(cuts.chain([end]))).expect("there is one");
                self.records.truncate(to);
                self.boundaries.retain(|boundary| *boundary < to);
                expect(log.truncate(offset(to)), to, "a truncation")
            }
            2 => {
                self.start = random.usize(self.start..=end);
                expect(log.trim(offset(self.start)), self.start, "a trim")
            }
            3 => expect(log.roll(), end, "a roll"),
            4 => expect(log.sync(), end, "a sync"),
            5 => {
                let set = log.set(Setting::SegmentBytes(random.u64(..512 << 10)));
                set.map(|answer| answer.expect("a new setting")).boxed_local()
            }
            _ => self.append(log, random),
        }
    }

    fn append(&mut self, log: &Partition, random: &mut Rng) -> Check {
        let end = self.records.len();
        let bytes_max = if random.u8(..8) == 0 { 60_000 } else { 200 };
        let count = random.usize(1..4);
        let record =
            |_| Bytes::from(random.u64(..).to_le_bytes().repeat(random.usize(1..bytes_max / 8)));
        let records = Vec::from_iter((0..count).map(record));
        let durability = if random.bool() { Durability::Accepted } else { Durability::Committed };
        let options = AppendOptions { durability, ..AppendOptions::default() };
        let appended = if random.bool() {
            log.append(batch(&records), options).boxed_local()
        } else {
            let many = Partition::append_many([(log, batch(&records), options)]);
            many.map(|mut results| results.remove(0)).boxed_local()
        };
        self.boundaries.push(end);
        self.records.extend(records);
        expect(appended.map(|answer| answer.map(|it| it.base_offset)), end, "an append")
    }

    /// Compares the log with the model, once a sync has committed every call.
    async fn check(&self, log: &Partition, random: &mut Rng) {
        let end = self.records.len();
        assert_eq!(log.sync().await.expect("a sync"), offset(end));
        assert_eq!(log.watermarks().log_start, offset(self.start));
        let replayed = replay(log, self.start..end).await;
        assert!(replayed.as_deref() == Some(&self.records[self.start..]), "the log differs");
        let at = random.usize(self.start..end + 2);
        let found = log.get(offset(at)).await.expect("a lookup");
        assert!(found.as_ref().map(|it| it.value()) == self.records.get(at), "the record at {at}");
        let last = log.last().await.expect("a lookup");
        assert!(last.as_ref().map(|it| it.value()) == self.records[self.start..].last());
    }
}

/// Returns `None` if the replay has reported an error.
async fn replay(log: &Partition, range: std::ops::Range<usize>) -> Option<Vec<Bytes>> {
    let items: Vec<_> = log.records(offset(range.start)..offset(range.end)).collect().await;
    items.into_iter().map(|item| Some(item.ok()?.value().clone())).collect()
}

/// Makes a call that would damage the state in `log`.
fn misuse(log: &Partition, random: &mut Rng) -> Check {
    let is_refused = |error| assert!(matches!(error, Some(ChangeError::HoldsState)), "{error:?}");
    let marks = log.watermarks();
    match random.u8(..4) {
        0 => log.trim(marks.committed).map(Result::err).map(is_refused).boxed_local(),
        1 => log.truncate(marks.log_start).map(Result::err).map(is_refused).boxed_local(),
        2 => {
            log.set(Setting::RetentionBytes(Some(0))).map(Result::err).map(is_refused).boxed_local()
        }
        _ => {
            let stray = log.append(batch(&["stray".into()]), AppendOptions::default());
            stray
                .map(|it| assert!(matches!(it, Err(AppendError::HoldsState)), "{it:?}"))
                .boxed_local()
        }
    }
}

/// One run of the program, from its open to the end of its handles.
struct Run<'a> {
    world: &'a SimulatedWorld,
    engine: Engine,
    logs: [Partition; 2],
    state_log: Partition,
    state: KeyedState,
}

impl<'a> Run<'a> {
    async fn start(world: &'a SimulatedWorld, engine: Engine) -> Run<'a> {
        let open = async |text| engine.open_partition(&name(text)).await.expect("it opens");
        let logs = [open("logs/0").await, open("logs/1").await];
        let state_log = open("meta/0").await;
        let state = engine.state("meta").await.expect("the state opens");
        Run { world, engine, logs, state_log, state }
    }

    async fn check(&self, model: &Model, random: &mut Rng) {
        for (log, expected) in self.logs.iter().zip(&model.logs) {
            expected.check(log, random).await;
        }
        assert_eq!(self.state.get("vote").await.expect("the state is open"), model.vote);
    }

    /// Submits calls without waiting for them, and returns the futures that it has not dropped.
    async fn burst(&self, model: &mut Model, random: &mut Rng) -> Vec<Check> {
        let mut kept = Vec::new();
        for _ in 0..random.usize(..20) {
            let check = match random.usize(..5) {
                0 => misuse(&self.state_log, random),
                index => model.logs[index % 2].submit(&self.logs[index % 2], random),
            };
            kept.extend(random.bool().then_some(check));
            if random.u8(..6) == 0 {
                self.world.runtime().sleep(Duration::from_micros(random.u64(..500))).await;
            }
        }
        random.shuffle(&mut kept);
        kept
    }

    /// Changes the state alone or in a transaction, which may be dropped or cancelled.
    async fn vote(&self, model: &mut Model, random: &mut Rng) {
        let vote = Bytes::from(random.u64(..).to_string());
        let write = StateBatch::new().expect("vote", model.vote.as_deref()).put("vote", &vote);
        if random.bool() {
            self.state.write(write).await.expect("the state is open");
            model.vote = Some(vote);
            return;
        }
        let mut producer = self.engine.producer("voter").await.expect("the producer starts");
        let mut transaction = producer.begin();
        transaction.write(&self.state, write).await.expect("no other transaction is open");
        let timeout = self.world.runtime().sleep(Duration::from_micros(random.u64(..1_000)));
        if random.u8(..4) > 0 {
            drop(select(timeout, pin!(transaction.commit())).await);
        } else {
            drop(transaction);
        }
        let outcome = producer.outcome().await.expect("the coordinator is open");
        if outcome == Decision::Commit {
            model.vote = Some(vote);
        }
    }

    /// Returns whether the engine has closed gracefully.
    async fn work(self, model: &mut Model, random: &mut Rng) -> bool {
        self.check(model, random).await;
        for _ in 0..BURSTS {
            let checks = self.burst(model, random).await;
            self.vote(model, random).await;
            join_all(checks).await;
            if random.bool() {
                self.check(model, random).await;
            }
        }
        let checks = self.burst(model, random).await;
        let world = self.world;
        match random.u8(..3) {
            0 => {
                for log in &self.logs {
                    log.sync().await.expect("a sync");
                }
                // The power fails before the engine gets another turn.
                return false;
            }
            1 => {
                let LogModel { records, start, .. } = &model.logs[0];
                self.logs[0].sync().await.expect("a sync");
                let (closed, replayed) =
                    join(self.engine.close(), replay(&self.logs[0], *start..records.len())).await;
                closed.expect("the engine closes");
                assert!(
                    replayed.is_none_or(|all| all == records[*start..]),
                    "a replay was cut short"
                );
            }
            _ => drop(self),
        }
        join_all(checks).await;
        world.runtime().sleep(Duration::from_secs(1)).await;
        true
    }
}

fn run_seed(seed: u64) {
    let _context = FailureContext::new(format!("seed {seed}"));
    let mut random = Rng::with_seed(seed);
    let world = SimulatedWorld::new(seed);
    let mut model = Model::default();
    let mut was_closed = true;
    for _ in 0..RUNS {
        let engine = world.open_as(|config| {
            config.limits.mailbox_slots = random.choice([2, 4096]).expect("there is one");
            config.limits.gathered_bytes_max =
                random.choice([64 << 10, 8 << 20]).expect("there is one");
            config.limits.journal_bytes = random.choice([0, 1 << 20]).expect("there is one");
        });
        let engine = engine.expect("the engine opens");
        let is_clean = engine.report().partitions.iter().all(|opened| opened.recovery.is_none());
        assert!(is_clean || !was_closed, "the last handle has not closed the engine");
        // The program runs either on its shard, or on a thread of its own.
        let uses_mailbox = random.bool();
        let mut work = Box::pin(async {
            Run::start(&world, engine).await.work(&mut model, &mut random).await
        });
        was_closed = world.run(poll_fn(|task| {
            let mut poll = || work.as_mut().poll(task);
            if uses_mailbox { as_other_thread(poll) } else { poll() }
        }));
        drop(work);
        world.crash(Crash::LoseUnsynced);
    }
}

#[test]
fn careless_calls_take_effect_in_their_order() {
    seed_range(0..40).for_each(run_seed);
}
