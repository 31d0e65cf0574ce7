//! Polls the voters for the state of the metadata majority, and records it in the [`QuorumView`].

use std::time::Duration;

use palisade_engine::io::clock::ClockReading;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};

use super::lookup::{AnswerQuality, LookupConnection};
use super::quorum_view::QuorumView;
use crate::agent::context::NodeContext;
use crate::agent::lifecycle::Phase;

/// How long all voters must be unreachable before a warning is logged.
const SILENCE_WARNING_DELAY: Duration = Duration::from_secs(3);
/// The interval at which that warning is repeated.
const SILENCE_WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// Polls the voters at the renewal interval until the node stops. Calls `on_tick` at that
/// interval.
pub(crate) async fn run(context: &NodeContext, quorum: &QuorumView, on_tick: impl Fn()) {
    let mut stopping = context.lifecycle().watch_stop();
    let mut link = LookupConnection::new(context.config().sidecars.clone());
    let mut warned_at = None;
    let mut pause = Duration::ZERO;
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => on_tick(),
            // Otherwise a node that is ready would still refuse changes for lack of voters.
            () = quorum.session_opened() => {}
            () = raised(&mut stopping) => return,
        }
        pause = context.timings().renew;
        let answer = link.ask(context, &Lookup::Quorum, quality).await;
        let voter = link.voter().map(str::to_owned);
        let now = context.now();
        let silent_since = match answer {
            Some(LookupAnswer::Quorum(status)) => {
                quorum.record_answer(*status, voter, now);
                None
            }
            _ => Some(quorum.record_silence(now)),
        };
        if is_warning_due(silent_since, &mut warned_at, now) {
            let why = match context.lifecycle().phase() {
                Phase::Waiting { reason } => reason,
                _ => String::new(),
            };
            let voters = context.config().sidecars.join(",");
            tracing::warn!(voters, why, "no voter answers; the node keeps trying");
        }
    }
}

/// Returns whether to warn now that no voter answers.
fn is_warning_due(
    silent_since: Option<ClockReading>,
    warned_at: &mut Option<ClockReading>,
    now: ClockReading,
) -> bool {
    let Some(silent_since) = silent_since else {
        *warned_at = None;
        return false;
    };
    let is_due = match *warned_at {
        None => now.elapsed_for_holder(silent_since) >= SILENCE_WARNING_DELAY,
        Some(warned_at) => now.elapsed_for_holder(warned_at) >= SILENCE_WARNING_INTERVAL,
    };
    if is_due {
        *warned_at = Some(now);
    }
    is_due
}

/// A voter that is partitioned from the others sees no majority, although the others may hold one.
fn quality(answer: &LookupAnswer) -> AnswerQuality {
    match answer {
        LookupAnswer::Quorum(status) if status.majority.held => AnswerQuality::Authoritative,
        LookupAnswer::Quorum(status) => AnswerQuality::Uncertain(1 + status.majority.live),
        _ => AnswerQuality::Uncertain(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> ClockReading {
        let now = Duration::from_millis(milliseconds);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    #[test]
    fn unreachable_voters_are_logged_soon_and_then_rarely() {
        let mut warned_at = None;
        let mut is_due_at = |since, now| is_warning_due(since, &mut warned_at, at(now));

        assert!(!is_due_at(Some(at(0)), 1000));
        assert!(is_due_at(Some(at(0)), 3500));
        assert!(!is_due_at(Some(at(0)), 60_000));
        assert!(is_due_at(Some(at(0)), 604_000));
        assert!(!is_due_at(None, 605_000));
        assert!(is_due_at(Some(at(606_000)), 610_000), "this is a new outage");
    }
}
