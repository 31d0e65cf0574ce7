//! The users of one run: some logs, and perhaps keyed state, consumer groups and a queue.

use fastrand::Rng;
use futures_util::future::{LocalBoxFuture, join_all};
use palisade_engine::Engine;
use palisade_tests::world::name;

use super::compacted::Compacted;
use super::context::Context;
use super::costs::check_space;
use super::groups::Positions;
use super::keyed::Keyed;
use super::log::{Log, LogAction};
use super::plan::{Limits, Menu, one_of};
use super::queue::Worker;
use super::subscriber::Subscriber;

pub(super) struct Users {
    random: Rng,
    menu: Menu<LogAction>,
    logs: Vec<Log>,
    compacted: Vec<Compacted>,
    keyed: Option<Keyed>,
    positions: Option<Positions>,
    worker: Option<Worker>,
    subscriber: Subscriber,
}

impl Users {
    pub(super) fn draw(mut random: Rng) -> Users {
        // A shard packs its partitions only if it has more than four.
        let count = one_of(&mut random, &[2, 8, 18, 18]);
        let sizes = [4, 300, 3000, 3000, 12_000, 30_000, 80_000];
        let sizes = [(); 2].map(|()| one_of(&mut random, &sizes).min(500_000 / count));
        let log =
            |index: usize| Log::new(&format!("s/{index}"), random.fork(), 1..=sizes[index / 3 % 2]);
        Users {
            logs: (0..count).map(log).collect(),
            compacted: Vec::new(),
            menu: Menu::draw(&mut random, LogAction::WEIGHTS),
            keyed: (random.u8(..3) == 0).then(|| Keyed::new(random.fork())),
            positions: (random.u8(..4) == 0).then(|| Positions::new(random.fork())),
            worker: random.bool().then(|| Worker::new(random.fork())),
            subscriber: Subscriber::new(Rng::with_seed(!random.get_seed()), count),
            random,
        }
    }

    pub(super) fn add_compacted_logs(&mut self) {
        for index in 0..self.random.u8(1..5) {
            self.compacted
                .push(Compacted::new(name(&format!("compacted/{index}")), self.random.fork()));
        }
    }

    /// Drops the handles of an engine that has ended.
    pub(super) fn detach(&mut self) {
        self.logs.iter_mut().for_each(Log::detach);
        self.keyed.iter_mut().for_each(Keyed::detach);
        self.positions.iter_mut().for_each(Positions::detach);
        self.worker.iter_mut().for_each(Worker::detach);
        self.subscriber.detach();
    }

    /// Lets about half of the logs and all other users take one action each, concurrently.
    pub(super) async fn act(&mut self, cx: &Context, engine: &Engine) {
        let mut actions: Vec<LocalBoxFuture<'_, Option<()>>> = Vec::new();
        for log in &mut self.logs {
            if self.random.bool() {
                actions.push(Box::pin(log.act(cx, engine, self.menu.pick(&mut self.random))));
            }
        }
        actions.extend(self.keyed.as_mut().map(|it| Box::pin(it.act(cx, engine)) as _));
        actions.extend(self.positions.as_mut().map(|it| Box::pin(it.act(cx, engine)) as _));
        actions.extend(self.worker.as_mut().map(|it| Box::pin(it.act(cx, engine)) as _));
        actions.extend(self.compacted.iter_mut().map(|it| Box::pin(it.act(cx, engine)) as _));
        join_all(actions).await;
        self.subscriber.act(engine).await;
    }

    pub(super) async fn append_large(&mut self, cx: &Context, engine: &Engine) {
        let index = self.random.usize(..self.logs.len());
        self.logs[index].act(cx, engine, LogAction::AppendLarge).await;
    }

    /// Checks the costs and all content. The disk must have space.
    pub(super) async fn finish(&mut self, cx: &Context, engine: &Engine, largest: Limits) {
        self.act(cx, engine).await;
        join_all(self.logs.iter_mut().map(|log| log.open(cx, engine))).await;
        if let Some(world) = cx.machine.simulation() {
            if let Some(worker) = &mut self.worker {
                worker.audit(cx, engine).await;
            }
            let oversize_bytes = self.logs.iter().map(Log::largest_bytes).sum();
            check_space(world, engine, largest, oversize_bytes).await;
        }
        join_all(self.logs.iter_mut().map(|log| log.act(cx, engine, LogAction::Read))).await;
        if let Some(keyed) = &mut self.keyed {
            keyed.audit(cx, engine).await;
        }
        if let Some(worker) = &mut self.worker {
            worker.finish(cx, engine).await;
        }
    }
}
