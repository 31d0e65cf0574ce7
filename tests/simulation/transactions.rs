//! Transfers between accounts in a standalone engine that crashes, compacts, trims and runs out of
//! space. The books (`books.rs`) detect aborted reads, torn transactions and lost writes.

mod bank;
mod books;
mod janitor;
mod readers;
mod tellers;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use fastrand::Rng;
use futures_util::FutureExt;
use futures_util::future::{join_all, select};
use palisade_engine::EngineConfig;
use palisade_engine::io::runtime::Runtime;
use palisade_engine_simulation::SimulatedClockKind::{Boottime, MonotonicRaw, Wall};
use palisade_tests::simulated::{DIRECTORY, open_simulated, seed_range};
use palisade_tests::world::small_segments;
use palisade_tests::{Crash, FailureContext, SimulatedWorld, Sweep, World, crash_in};

use self::bank::{Bank, DISK_BYTES, LOGS};
use self::books::Books;
use self::tellers::TELLERS;

const LIVES: usize = 5;

struct Run {
    world: SimulatedWorld,
    books: Books,
    random: Rng,
    is_packed: bool,
    has_many_aborts: bool,
}

impl Run {
    fn new(seed: u64) -> Run {
        let world = SimulatedWorld::new(seed);
        // Compaction ignores the wall clock for an hour after a boot.
        for kind in [Boottime, MonotonicRaw, Wall] {
            world.machine().clock().jump(kind, Duration::from_hours(1));
        }
        Run {
            world,
            books: Books::default(),
            random: Rng::with_seed(seed),
            is_packed: seed.is_multiple_of(2),
            has_many_aborts: seed.is_multiple_of(3),
        }
    }

    async fn open(&self, random: &mut Rng) -> Bank<'_> {
        let mut config = EngineConfig::new(DIRECTORY);
        config.seed = Some(random.u64(..));
        config.settings = small_segments();
        config.arena_bytes = 16 << 20;
        config.limits.journal_bytes = 1 << 20;
        config.limits.tail_bytes_max = [0, 64 << 10, 1 << 20][random.usize(..3)];
        if self.is_packed {
            config.rules = config.rules.packing_few_partitions();
        }
        let environment = |_| self.world.machine().environment(config.arena_bytes);
        let shards = (0..random.usize(1..=2)).map(environment).collect();
        let engine = open_simulated(shards, config).await.expect("the engine opens");
        Bank::open(&self.world, &self.books, engine, random).await
    }

    /// Opens the engine, lets everybody work for a while, and ends with a crash or a close.
    fn live(&mut self) {
        let mut random = self.random.fork();
        if random.bool() {
            let operations_max = [60, 600, 3_000][random.usize(..3)];
            crash_in(&self.world, random.u64(1..operations_max));
        }
        let has_crashed = self.world.run_to_crash(async {
            let bank = self.open(&mut random).await;
            if random.u8(..3) == 0 {
                readers::audit(&bank).await;
            }
            let mut users = vec![
                janitor::run(&bank, random.fork()).boxed_local(),
                janitor::repeat_ends(&bank, random.fork()).boxed_local(),
                readers::subscribe(&bank, random.fork()).boxed_local(),
                tellers::append_plain(&bank, random.fork()).boxed_local(),
            ];
            users.extend((0..LOGS).map(|it| readers::tail(&bank, it, random.fork()).boxed_local()));
            // The first teller runs twice, so that one instance keeps fencing the other.
            let tellers = (0..TELLERS).chain(random.bool().then_some(0));
            users.extend(tellers.map(|it| tellers::run(&bank, it, random.fork()).boxed_local()));
            if self.has_many_aborts {
                users.push(tellers::abort_many(&bank, random.fork()).boxed_local());
            }
            let time = self.world.runtime().sleep(Duration::from_millis(random.u64(50..2_000)));
            drop(select(pin!(join_all(users)), time).await);
            if random.u8(..3) == 0 {
                // Nobody needs a restart to end the transactions that were dropped just now.
                bank.recover().await;
                self.world.runtime().sleep(Duration::from_secs(3)).await;
                readers::audit(&bank).await;
            }
            if random.u8(..4) == 0 {
                drop(bank.engine.close().await);
            }
        });
        if has_crashed {
            self.books.reach("crash during a disk operation");
        }
        self.world.crash(Crash::ALL[random.usize(..Crash::ALL.len())]);
        self.world.storage().set_capacity_bytes(DISK_BYTES);
        self.world.runtime().run_for(Duration::from_secs(1));
    }

    fn complete(mut self) -> BTreeSet<&'static str> {
        for _ in 0..LIVES {
            self.live();
        }
        let mut random = self.random.fork();
        self.world.run(async { readers::audit(&self.open(&mut random).await).await });
        self.books.reached()
    }
}

#[test]
fn transfers_keep_their_sum_and_readers_see_only_commits() {
    const SEEDS: std::ops::Range<u64> = 0..40;
    let mut reached = BTreeSet::new();

    for seed in seed_range(Sweep::chosen().seeds(SEEDS)) {
        let _context = FailureContext::new(format!("PALISADE_SIMULATION_SEED={seed}"));
        reached.extend(Run::new(seed).complete());
    }

    if seed_range(SEEDS) == SEEDS {
        let all = [
            "commit",
            "compaction",
            "crash during a disk operation",
            "expired",
            "fenced",
            "full disk",
            "refused trim",
            "repeated end",
            "retention",
            "trim",
            "unfinished",
        ];
        assert_eq!(reached, all.into());
    }
}
