//! A run: consecutive records that are in the same state, and its stored form.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | end offset |
//! | 8 | 8 | append time |
//! | 16 | 8 | offset of the copy, or 0 |
//! | 24 | 8 | due time, or 0 |
//! | 32 | 4 | deliveries |
//! | 36 | 1 | 0 alive, or dead: 1 rejected, 2 released, 3 timed out |

use std::time::Duration;

use bytes::{Buf, BufMut};
use palisade_engine_format::WallTime;

const RUN_BYTES: usize = 37;

/// Consecutive records of one batch. The table that holds it knows the first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) end: u64,
    pub(super) appended: WallTime,
    /// The attachment that holds the records, if they were copied so that the log can be trimmed.
    pub(super) copy: Option<u64>,
    pub(super) deliveries: u32,
    pub(super) phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Ready,
    /// Waits for its delay or its backoff.
    Delayed {
        due: WallTime,
    },
    /// Stored as `Ready`. `until` is monotonic time.
    Locked {
        lock: u64,
        until: Duration,
    },
    /// `is_stuck` says that the run could not be made into dead letters. It is not stored.
    Dead {
        reason: DeadReason,
        is_stuck: bool,
    },
}

/// How the last delivery of a dead record ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeadReason {
    Rejected = 1,
    Released = 2,
    TimedOut = 3,
}

impl DeadReason {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            DeadReason::Rejected => "rejected",
            DeadReason::Released => "released",
            DeadReason::TimedOut => "timed-out",
        }
    }
}

impl Phase {
    pub(super) fn dead(reason: DeadReason) -> Phase {
        Phase::Dead { reason, is_stuck: false }
    }
}

impl Run {
    pub(super) fn new(end: u64, appended: WallTime, phase: Phase) -> Run {
        Run { end, appended, copy: None, deliveries: 0, phase }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let (due, reason) = match self.phase {
            Phase::Ready | Phase::Locked { .. } => (0, 0),
            Phase::Delayed { due } => (due.0, 0),
            Phase::Dead { reason, .. } => (0, reason as u8),
        };
        let mut value = Vec::with_capacity(RUN_BYTES);
        for field in [self.end, self.appended.0, self.copy.unwrap_or(0), due] {
            value.put_u64_le(field);
        }
        value.put_u32_le(self.deliveries);
        value.put_u8(reason);
        value
    }

    pub(super) fn decode(value: &[u8]) -> Option<Run> {
        let mut value = Some(value).filter(|value| value.len() == RUN_BYTES)?;
        let [end, appended, copy, due] = [(); 4].map(|()| value.get_u64_le());
        let deliveries = value.get_u32_le();
        let phase = match (value.get_u8(), due) {
            (0, 0) => Phase::Ready,
            (0, due) => Phase::Delayed { due: WallTime(due) },
            (1, _) => Phase::dead(DeadReason::Rejected),
            (2, _) => Phase::dead(DeadReason::Released),
            (3, _) => Phase::dead(DeadReason::TimedOut),
            _ => return None,
        };
        let copy = Some(copy).filter(|copy| *copy > 0);
        Some(Run { end, appended: WallTime(appended), copy, deliveries, phase })
    }
}
