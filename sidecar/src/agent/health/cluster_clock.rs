//! The engine's clock on a node. Its wall time is the cluster's time, not the machine's.
//!
//! Wall time is the cluster's time at which this machine booted, plus `CLOCK_BOOTTIME`. Setting the
//! machine's clock therefore has no effect, even while no voter answers.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use palisade_engine::io::clock::{Clock, ClockReading, WallTime};
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_sidecar_metadata::wire::session::health::CLOCKS_AGREE_WITHIN;

use crate::agent::sync::lock;

/// A cluster time that moves ahead by more than this has jumped.
const JUMP_MIN: Duration = Duration::from_secs(60);
/// How long retention does not trust the time after a jump.
const JUMP_IGNORED_FOR: Duration = Duration::from_hours(1);

/// How long a voter's answer stays valid.
const ANSWER_VALID_FOR: Duration = Duration::from_secs(3);

/// The boot time of this machine according to some clock, in microseconds since 1970. Unlike a
/// clock reading it stays constant, so it is used to compare clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BootedAt(pub(super) u64);

impl BootedAt {
    /// Returns the boot time according to a clock that showed `time` at `boottime`.
    pub(super) fn of(time: Duration, boottime: Duration) -> BootedAt {
        BootedAt(micros(time.saturating_sub(boottime)).max(1))
    }

    /// Returns the boot time according to this machine's wall clock.
    pub(super) fn by_machine() -> BootedAt {
        // Preemption between the two clock readings can only make the result earlier.
        let read = || BootedAt::of(Duration::from_micros(HostClock.wall().0), HostClock.boottime());
        read().max(read())
    }

    pub(super) fn agrees_with(self, other: BootedAt) -> bool {
        self.0.abs_diff(other.0) <= micros(CLOCKS_AGREE_WITHIN)
    }

    fn has_jumped_from(self, earlier: BootedAt) -> bool {
        self.0.saturating_sub(earlier.0) > micros(JUMP_MIN)
    }
}

/// A forward jump of the cluster's time. All clocks may be wrong together, for example through
/// their time server, so the voters' agreement does not rule out a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Jump {
    before: BootedAt,
    after: BootedAt,
    /// On `CLOCK_BOOTTIME`.
    pub(super) ignored_until: Duration,
}

impl Jump {
    pub(super) fn size(&self) -> Duration {
        Duration::from_micros(self.after.0 - self.before.0)
    }
}

/// The cluster's time on this node. Until it is known, this is the machine's clock, untrusted.
#[derive(Debug, Default)]
pub(super) struct ClusterClock {
    /// A [`BootedAt`]; 0 until one is known.
    booted_at_us: AtomicU64,
    is_confirmed: AtomicBool,
    last_jump: Mutex<Option<Jump>>,
    /// The last answer of each voter by name, and its CLOCK_BOOTTIME.
    answers: Mutex<BTreeMap<String, (BootedAt, Duration)>>,
}

impl ClusterClock {
    /// Resumes with the time that an earlier process stored since the last boot. That time is used
    /// for append timestamps, but retention trusts it only if the machine's clock, `own`, agrees.
    pub(super) fn resume(&self, stored: BootedAt, own: BootedAt) {
        if stored.agrees_with(own) {
            self.confirm(own)
        } else {
            self.booted_at_us.store(stored.0, Ordering::Relaxed)
        }
    }

    /// Records the cluster's time as `voter` reported it. `now` is on `CLOCK_BOOTTIME`.
    pub(super) fn learn(&self, voter: &str, reported: BootedAt, own: BootedAt, now: Duration) {
        let mut answers = lock(&self.answers);
        answers.retain(|_, (_, at)| now.saturating_sub(*at) <= ANSWER_VALID_FOR);
        answers.insert(voter.to_owned(), (reported, now));
        let mut all: Vec<_> = answers.values().map(|(reported, _)| *reported).collect();
        all.sort();
        // A correct local clock is more precise than an answer that has crossed the network.
        let is_right = all.iter().any(|reported| reported.agrees_with(own));
        let agreed = if is_right { own } else { all[all.len() / 2] };
        // The engine must never see the new time without the jump.
        *lock(&self.last_jump) = self.jump_to(agreed, now);
        self.confirm(agreed);
    }

    /// Returns the jump that is ignored once the time is `after`. A further jump starts the hour
    /// again, and a correction ends it.
    fn jump_to(&self, after: BootedAt, now: Duration) -> Option<Jump> {
        let current = self.booted_at()?;
        let earlier = self.ignored_jump(now);
        let before = earlier.map_or(current, |jump| jump.before);
        let ignored_until = match earlier {
            Some(jump) if !after.has_jumped_from(current) => jump.ignored_until,
            _ => now + JUMP_IGNORED_FOR,
        };
        after.has_jumped_from(before).then_some(Jump { before, after, ignored_until })
    }

    fn confirm(&self, booted_at: BootedAt) {
        self.booted_at_us.store(booted_at.0, Ordering::Release);
        self.is_confirmed.store(true, Ordering::Release);
    }

    /// Returns whether a majority of the cluster's clocks has confirmed the time.
    pub(super) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    pub(super) fn ignored_jump(&self, now: Duration) -> Option<Jump> {
        lock(&self.last_jump).filter(|jump| now < jump.ignored_until)
    }

    /// Returns the boot time for a later process to resume with. That is the time before an ignored
    /// jump, so that the process notices the jump too.
    pub(super) fn settled_booted_at(&self, now: Duration) -> Option<BootedAt> {
        self.ignored_jump(now).map(|jump| jump.before).or(self.booted_at())
    }

    /// Returns the boot time that the engine uses, or `None` while it falls back to the machine's
    /// clock.
    fn booted_at(&self) -> Option<BootedAt> {
        Some(BootedAt(self.booted_at_us.load(Ordering::Acquire))).filter(|at| at.0 != 0)
    }

    /// How far the machine's clock is ahead of the cluster's time, if that is known.
    pub(super) fn machine_ahead_ms(&self) -> Option<i64> {
        Some(BootedAt::by_machine().0.checked_signed_diff(self.booted_at()?.0)? / 1000)
    }
}

impl Clock for ClusterClock {
    fn now(&self) -> ClockReading {
        HostClock.now()
    }

    fn tick(&self) -> Duration {
        HostClock.tick()
    }

    fn wall(&self) -> WallTime {
        match self.booted_at() {
            Some(booted_at) => WallTime(booted_at.0.saturating_add(micros(HostClock.boottime()))),
            None => HostClock.wall(),
        }
    }

    fn is_wall_trusted(&self) -> bool {
        self.is_confirmed() && self.ignored_jump(HostClock.boottime()).is_none()
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use palisade_engine::{AppendOptions, Engine, EngineConfig, IoChoice, RecordBatch};

    use super::*;

    const RIGHT: BootedAt = BootedAt(1_800_000_000_000_000);
    const AHEAD: BootedAt = BootedAt(RIGHT.0 + 18_000_000_000);
    const BEHIND: BootedAt = BootedAt(RIGHT.0 - 18_000_000_000);

    fn state(clock: &ClusterClock) -> (Option<BootedAt>, bool) {
        (clock.booted_at(), clock.is_confirmed())
    }

    #[test]
    fn machine_clock_is_not_trusted_until_a_voter_has_answered() {
        for own in [AHEAD, BEHIND] {
            let clock = ClusterClock::default();
            assert_eq!(state(&clock), (None, false));

            clock.learn("v1", RIGHT, own, Duration::ZERO);

            assert_eq!(state(&clock), (Some(RIGHT), true));
            assert!(clock.wall().0.abs_diff(RIGHT.0 + micros(HostClock.boottime())) < 60_000_000);
        }
    }

    #[test]
    fn jump_of_all_clocks_is_ignored_for_an_hour_and_after_a_restart() {
        let now = HostClock.boottime();
        let clock = ClusterClock::default();
        clock.learn("v1", RIGHT, RIGHT, now);
        assert!(clock.is_wall_trusted());

        clock.learn("v1", AHEAD, AHEAD, now);
        clock.learn("v1", AHEAD, AHEAD, now + JUMP_IGNORED_FOR / 2);
        let restarted = ClusterClock::default();
        restarted.resume(clock.settled_booted_at(now).unwrap(), AHEAD);
        restarted.learn("v1", AHEAD, AHEAD, now);

        assert!(!clock.is_wall_trusted() && !restarted.is_wall_trusted());
        assert_eq!(clock.settled_booted_at(now + JUMP_IGNORED_FOR), Some(AHEAD));
        restarted.learn("v1", RIGHT, RIGHT, now);
        assert!(restarted.is_wall_trusted(), "the clocks were corrected");
    }

    #[test]
    fn right_machine_clock_is_kept_against_one_late_answer() {
        let clock = ClusterClock::default();
        let own = BootedAt(RIGHT.0 + 700);

        clock.learn("v1", RIGHT, own, Duration::ZERO);
        clock.learn("v2", BEHIND, own, Duration::from_secs(1));

        assert_eq!(state(&clock), (Some(own), true));
    }

    #[test]
    fn stored_time_is_trusted_only_if_the_machine_clock_agrees() {
        let agreeing = ClusterClock::default();
        let differing = ClusterClock::default();

        agreeing.resume(RIGHT, RIGHT);
        differing.resume(RIGHT, AHEAD);

        assert_eq!(state(&agreeing), (Some(RIGHT), true));
        assert_eq!(state(&differing), (Some(RIGHT), false));
    }

    #[tokio::test]
    async fn retention_ignores_an_unconfirmed_time() {
        let directory = tempfile::tempdir().unwrap();
        let clock = Arc::new(ClusterClock::default());
        let mut config = EngineConfig::new(directory.path());
        (config.shards, config.pin_shards, config.io) = (1, false, IoChoice::Blocking);
        config.settings.retention.age_max = Some(Duration::from_secs(10));
        let engine = Engine::open_with_clock(config, clock.clone()).unwrap();
        let partition = engine.open_partition(&"s/0".parse().unwrap()).await.unwrap();
        let mut batch = RecordBatch::builder();
        batch.push(b"record").unwrap();
        partition.append(batch.finish(), AppendOptions::default()).await.unwrap();
        let own = BootedAt::by_machine();
        let later = BootedAt(own.0 + 20_000_000);

        clock.resume(later, own);
        assert_eq!(partition.apply_retention().await.unwrap().0, 0);
        clock.learn("v1", later, own, Duration::ZERO);

        assert_eq!(partition.apply_retention().await.unwrap().0, 1);
        engine.close().await.unwrap();
    }
}
