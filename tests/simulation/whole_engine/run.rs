//! One run: the users' actions, with restarts, crashes and full disks between and during them.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use palisade_engine::Engine;
use palisade_engine::status::OpenReport;
use palisade_tests::{Crash, crash_in};

use super::backups::Backups;
use super::context::Context;
use super::costs::check_empty;
use super::full_disk::fill_and_free;
use super::machine::Machine;
use super::plan::{Limits, Menu, one_of};
use super::users::Users;

/// The time between two rounds in which the engine erases deleted records.
const ERASURE_INTERVAL: Duration = Duration::from_mins(30);

/// The mechanisms that a run has reached.
pub(super) type Coverage = BTreeSet<&'static str>;

#[derive(Clone, Copy, Debug)]
enum Step {
    Act,
    AppendLarge,
    Pause,
    /// Idles until the engine erases deleted records, and acts while it does.
    Idle,
    Restart,
    /// Restarts with another number of shards and other limits.
    Reconfigure,
    /// Plans a crash at one of the next disk operations.
    Crash,
    /// Leaves little free space for the next steps.
    LimitDisk,
}

const WEIGHTS: &[(Step, usize)] = &[
    (Step::Act, 40),
    (Step::AppendLarge, 1),
    (Step::Pause, 4),
    (Step::Idle, 1),
    (Step::Restart, 3),
    (Step::Reconfigure, 3),
    (Step::Crash, 4),
    (Step::LimitDisk, 2),
];

pub(super) struct Run {
    random: Rng,
    users: Users,
    backups: Option<Backups>,
    limits: Limits,
    /// The largest value that each limit has had.
    largest: Limits,
    engine: Option<Engine>,
    coverage: Coverage,
    cx: Context,
}

impl Run {
    pub(super) fn new(seed: u64, machine: Machine, is_traced: bool) -> Run {
        let mut random = Rng::with_seed(seed);
        let users = Users::draw(random.fork());
        let limits = Limits::draw(&mut random);
        let cx = Context::new(machine, is_traced);
        let coverage = Coverage::new();
        Run { random, users, backups: None, limits, largest: limits, engine: None, coverage, cx }
    }

    pub(super) fn with_compacted_logs(mut self) -> Run {
        self.users.add_compacted_logs();
        self
    }

    pub(super) fn with_backups(mut self) -> Run {
        self.backups = Some(Backups::new(self.random.fork()));
        self
    }

    /// Takes all steps, and panics at the first difference from the model.
    pub(super) fn complete(mut self) -> Coverage {
        let menu = Menu::draw(&mut self.random, WEIGHTS);
        for _ in 0..self.random.usize(20..70) {
            let step = menu.pick(&mut self.random);
            if self.step(step).is_none() {
                self.crash();
            }
        }
        if let Some(world) = self.cx.machine.simulation() {
            world.storage().cancel_crash();
        }
        self.finish().expect("no crash is planned");
        self.coverage
    }

    /// Returns `None` if the step has reached a planned crash.
    fn step(&mut self, step: Step) -> Option<()> {
        let engine = self.open()?;
        self.back_up(&engine)?;
        let cx = &self.cx;
        cx.trace(format_args!("== {step:?}"));
        if self.random.u8(..6) == 0 {
            cx.machine.run(cx.restore_disk())?;
        }
        match step {
            Step::Act => cx.machine.run(self.users.act(cx, &engine))?,
            Step::AppendLarge => cx.machine.run(self.users.append_large(cx, &engine))?,
            Step::Pause => {
                let pause_ms = one_of(&mut self.random, &[5, 1100, 2500, 11_000, 61_000]);
                cx.machine.run(cx.machine.pause(Duration::from_millis(pause_ms)))?;
            }
            Step::Idle => self.idle(&engine)?,
            Step::Restart => self.close(&engine)?,
            Step::Reconfigure => {
                self.limits = Limits::draw(&mut self.random);
                self.largest = self.largest.max(self.limits);
                self.close(&engine)?;
            }
            Step::Crash => self.plan_crash(),
            Step::LimitDisk => cx.limit_disk(one_of(&mut self.random, &[0, 100 << 10, 1 << 20])),
        }
        Some(())
    }

    /// Sometimes checks a backup that is taken while the users act, and one that is taken at rest.
    fn back_up(&mut self, engine: &Engine) -> Option<()> {
        let Some(backups) = &mut self.backups else { return Some(()) };
        if !backups.is_due() {
            return Some(());
        }
        let cx = &self.cx;
        cx.trace(format_args!("== a backup"));
        cx.machine.run(cx.restore_disk())?;
        // A backup opens the partitions that were closed.
        engine.partitions().iter().for_each(|_| cx.budget.add_change());
        cx.machine.run(async { tokio::join!(backups.take(engine), self.users.act(cx, engine)) })?;
        backups.check(None);
        let content = cx.machine.run(backups.take_at_rest(engine))?;
        backups.check(Some(content));
        Some(())
    }

    /// Returns the engine. If a full disk keeps it or a partition from opening, this frees space.
    fn open(&mut self) -> Option<Engine> {
        while self.engine.is_none() {
            let cx = &self.cx;
            cx.trace(format_args!("opens with {:?}", self.limits));
            if let Some(world) = cx.machine.simulation() {
                cx.budget.add_open(world, self.limits);
            }
            self.engine = cx.accept(cx.machine.open(self.limits, self.random.u64(..))?);
            let Some(engine) = self.engine.clone() else {
                cx.machine.run(cx.restore_disk())?;
                continue;
            };
            let OpenReport { set_aside, missing, journal_faults, .. } = engine.report();
            assert!(missing.is_empty(), "{missing:?}");
            assert!(!journal_faults.iter().any(|it| it.kind.is_damage()), "{journal_faults:?}");
            if !set_aside.is_empty() {
                for offline in set_aside {
                    cx.accept::<()>(Err(offline.reason.clone()));
                }
                cx.machine.run(cx.restore_disk())?;
                self.close(&engine)?;
            }
        }
        self.engine.clone()
    }

    fn close(&mut self, engine: &Engine) -> Option<()> {
        self.cx.machine.run(engine.close())?.expect("the engine closes");
        self.detach();
        if let Some(world) = self.cx.machine.simulation() {
            // The process exits. That cancels a planned crash.
            world.crash(Crash::Kill);
        }
        Some(())
    }

    fn idle(&mut self, engine: &Engine) -> Option<()> {
        let cx = &self.cx;
        let Some(world) = cx.machine.simulation() else { return Some(()) };
        cx.machine.run(cx.restore_disk())?;
        for _ in 0..2 {
            // A round may copy all data and roll every log.
            cx.budget.add_open(world, self.largest);
            engine.partitions().iter().for_each(|_| cx.budget.add_change());
            cx.machine.run(cx.machine.pause(Duration::from_secs(2)))?;
            cx.machine.skip(ERASURE_INTERVAL);
        }
        let operations = world.storage().operations();
        cx.machine.run(async {
            for _ in (0..600).take_while(|_| world.storage().operations() < operations + 6) {
                cx.machine.pause(Duration::from_millis(2)).await;
            }
        })?;
        if self.random.bool() {
            self.plan_crash();
        }
        self.step(Step::Act)
    }

    fn plan_crash(&mut self) {
        if let Some(world) = self.cx.machine.simulation() {
            crash_in(world, self.random.u64(1..150));
        }
    }

    fn crash(&mut self) {
        let crash = one_of(&mut self.random, &Crash::ALL);
        self.cx.trace(format_args!("crashes: {crash:?}"));
        self.cx.machine.simulation().expect("only a simulation crashes").crash(crash);
        self.coverage.insert("crash");
        self.detach();
        if self.random.u8(..4) == 0 {
            self.limits = Limits::draw(&mut self.random);
            self.largest = self.largest.max(self.limits);
        }
        if self.random.u8(..4) == 0 {
            self.plan_crash();
        }
    }

    fn detach(&mut self) {
        self.users.detach();
        let Some(engine) = self.engine.take() else { return };
        for shard in engine.metrics().shards {
            let counts = [
                ("flush", shard.flushes),
                ("rewrite", shard.rewritten_bytes),
                ("promotion", shard.promotions),
                ("recycling", shard.recycled_segments),
                ("full disk", self.cx.was_disk_full().into()),
            ];
            self.coverage.extend(counts.iter().filter(|it| it.1 > 0).map(|it| it.0));
        }
    }

    fn finish(&mut self) -> Option<()> {
        self.cx.machine.run(self.cx.restore_disk())?;
        let engine = self.open()?;
        let cx = &self.cx;
        // The engine's reserve must hold its journals, and a simulated disk must be small.
        let journal_bytes = self.largest.shard.journal_bytes * self.limits.shards as u64;
        if journal_bytes <= 256 << 10 && self.random.u8(..4) == 0 {
            cx.machine.run(fill_and_free(cx, &engine, self.random.fork()))?;
        }
        cx.trace(format_args!("== the final checks"));
        cx.machine.run(self.users.finish(cx, &engine, self.largest))?;
        for stream in engine.streams() {
            cx.accept(cx.machine.run(engine.delete_stream(stream.as_str()))?);
        }
        self.users.detach();
        if let Some(world) = cx.machine.simulation() {
            cx.machine.run(check_empty(world, &engine, self.largest))?;
            cx.budget.check(world);
        }
        self.close(&engine)
    }
}
