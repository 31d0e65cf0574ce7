//! Keeps a node's picture of the metadata majority fresh: any voter's word, or that none can be reached.

use std::time::Duration;

use palisade_engine::io::clock::ClockReading;

use super::lookup::{LookupLink, Worth};
use super::quorum_view::QuorumView;
use crate::agent::context::NodeContext;
use crate::agent::lifecycle::Phase;
use crate::stop_flag::raised;
use crate::wire::session::{Lookup, LookupAnswer};

/// How long no voter answers before that is said.
const SILENCE_SAID_AFTER: Duration = Duration::from_secs(3);
/// How long until it is said again.
const SILENCE_SAID_AGAIN: Duration = Duration::from_secs(600);

/// Polls the voters at the renewal interval until the node stops. Calls `on_tick` before each poll.
pub(crate) async fn run(context: &NodeContext, quorum: &QuorumView, on_tick: impl Fn()) {
    let mut stopping = context.lifecycle().watch_stop();
    let mut link = LookupLink::new(context.config().sidecars.clone());

    let mut said = None;
    let mut pause = Duration::ZERO;
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = raised(&mut stopping) => return,
        }
        pause = context.timings().renew;
        on_tick();
        let answer = link.ask(context, &Lookup::Quorum, worth).await;
        let voter = link.voter().map(str::to_owned);
        let now = context.now();
        let silent_since = match answer {
            Some(LookupAnswer::Quorum(status)) => {
                quorum.record_answer(*status, voter, now);
                None
            }
            _ => Some(quorum.record_silence(now)),
        };
        if is_worth_saying(silent_since, &mut said, now) {
            let why = match context.lifecycle().phase() {
                Phase::Waiting { reason } => reason,
                _ => String::new(),
            };
            let voters = context.config().sidecars.join(",");
            tracing::warn!(voters, why, "no voter answers; the node goes on trying");
        }
    }
}

/// Whether to say now that no voter answers: soon, and then seldom.
fn is_worth_saying(
    silent_since: Option<ClockReading>,
    said: &mut Option<ClockReading>,
    now: ClockReading,
) -> bool {
    let Some(silent_since) = silent_since else {
        *said = None;
        return false;
    };
    let is_due = match *said {
        None => now.elapsed_for_holder(silent_since) >= SILENCE_SAID_AFTER,
        Some(said) => now.elapsed_for_holder(said) >= SILENCE_SAID_AGAIN,
    };
    if is_due {
        *said = Some(now);
    }
    is_due
}

/// One voter that is cut off from the others sees no majority, and has not lost it for everybody.
fn worth(answer: &LookupAnswer) -> Worth {
    match answer {
        LookupAnswer::Quorum(status) if status.majority.held => Worth::Good,
        LookupAnswer::Quorum(status) => Worth::Doubtful(1 + status.majority.live),
        _ => Worth::Doubtful(0),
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
    fn silence_is_said_within_seconds_and_then_seldom() {
        let mut said = None;
        let mut is_said = |since, now| is_worth_saying(since, &mut said, at(now));

        assert!(!is_said(Some(at(0)), 1000));
        assert!(is_said(Some(at(0)), 3500));
        assert!(!is_said(Some(at(0)), 60_000));
        assert!(is_said(Some(at(0)), 604_000));
        assert!(!is_said(None, 605_000));
        assert!(is_said(Some(at(606_000)), 610_000), "it is another silence");
    }
}
