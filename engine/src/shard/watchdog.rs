//! The periodic task of a shard. It proves that the shard runs, updates its gauges, and starts the
//! duties that depend on time: lag samples, repairs, retention and compaction.
//!
//! An idle shard of a standalone engine has only one round a second, on the store's beat.

use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine_store::Signal;

use super::counters::ShardCounters;
use crate::partition::LogContext;

/// The pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// The rounds in a second. A shard is idle after so many without a loop iteration.
const ROUNDS_PER_BEAT: u32 = 10;

/// Rounds between two samples of replica lag: 0.5 s.
const LAG_EVERY: u64 = 5;

/// Rounds between two attempts to repair damaged segments: 1 s.
const REPAIR_EVERY: u64 = 10;

/// Rounds between two checks of retention and compaction: 10 s.
const RETENTION_EVERY: u64 = 100;

/// The check is also due after this time, because a local engine has rounds only during calls.
const RETENTION_OVERDUE_AFTER: Duration = Duration::from_secs(15);

/// The rounds of further checks after a node's restart, because it owns its partitions only once
/// it has been granted them.
const ROUNDS_AFTER_RESTART: [u64; 4] = [5, 10, 20, 50];

/// The watchdog of one shard. It does not keep the shard alive.
pub(super) struct Watchdog {
    context: Weak<LogContext>,
    counters: Arc<ShardCounters>,
    /// Notified in each iteration of the shard's loop.
    activity: Rc<Signal>,
    round: u64,
    /// The rounds since the loop's last iteration.
    quiet_rounds: u32,
    /// When replica lag was last sampled, on CLOCK_BOOTTIME.
    lag_sampled_at: Duration,
    /// When retention was last checked, on the same clock.
    retention_checked_at: Duration,
    has_opaque_format: bool,
    awaits_grants: bool,
}

impl Watchdog {
    pub(super) fn new(
        context: &Rc<LogContext>,
        counters: Arc<ShardCounters>,
        activity: Rc<Signal>,
        has_partitions: bool,
    ) -> Watchdog {
        Watchdog {
            context: Rc::downgrade(context),
            awaits_grants: has_partitions && !context.is_standalone(),
            counters,
            activity,
            round: 0,
            quiet_rounds: 0,
            lag_sampled_at: Duration::ZERO,
            retention_checked_at: Duration::ZERO,
            has_opaque_format: false,
        }
    }

    /// Runs rounds until the shard closes.
    pub(super) async fn run(mut self) {
        let mut rounds = 1;
        while let Some(context) = self.context.upgrade().filter(|it| !it.store.env.is_closing()) {
            self.time_no_op(&context).await;
            context.store.do_duties(rounds);
            self.do_duties(&context);
            let is_idle = self.quiet_rounds >= ROUNDS_PER_BEAT
                && context.is_standalone()
                && context.store.is_at_rest();
            let runtime = context.runtime.clone();
            let beat = context.store.beat.clone();
            drop(context);
            let turns = self.counters.turns.get();
            if is_idle
                && let Either::Left(_) =
                    select(pin!(beat.wait(1)), pin!(self.activity.notified())).await
            {
                self.round = self.round.next_multiple_of(ROUNDS_PER_BEAT.into());
                rounds = ROUNDS_PER_BEAT;
            } else {
                rounds = 1;
                runtime.rest(ROUND_PAUSE).await;
            }
            let is_quiet = self.counters.turns.get() == turns;
            self.quiet_rounds = if is_quiet { self.quiet_rounds.saturating_add(1) } else { 0 };
        }
    }

    /// Sends a no-op through the ring. It counts as a loop iteration, or a parked shard would look
    /// like a stalled one.
    async fn time_no_op(&self, context: &LogContext) {
        let before = context.clock.now();
        context.runtime.turn().await;
        self.counters.turns.add(1);
        self.counters.note_turn(before, context.clock.now());
    }

    fn do_duties(&mut self, context: &LogContext) {
        // The inspection comes first, because it lists partitions for the other duties.
        context.inspect_changed();
        let now = context.clock.now().boottime;
        if self.round.is_multiple_of(LAG_EVERY) {
            context.sample_lag(std::mem::replace(&mut self.lag_sampled_at, now), now);
        }
        if self.round.is_multiple_of(REPAIR_EVERY) {
            context.start_repairs();
        }
        // The first round counts too, or a program with short runs would never get to them.
        let is_due = self.round.is_multiple_of(RETENTION_EVERY)
            || now.saturating_sub(self.retention_checked_at) >= RETENTION_OVERDUE_AFTER
            || (self.awaits_grants && ROUNDS_AFTER_RESTART.contains(&self.round));
        if is_due {
            self.retention_checked_at = now;
            context.start_retention();
        }
        // A program can supply the format of its opaque batches only after the open.
        let has_format = context.gate.compactions.lock().opaque_format.is_some();
        if std::mem::replace(&mut self.has_opaque_format, has_format) != has_format || is_due {
            context.start_compaction();
        }
        self.round += 1;
    }
}
