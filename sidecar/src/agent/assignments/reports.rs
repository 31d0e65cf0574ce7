//! Tells the leader what the engine tells by itself: epochs that are ready or have ended, copies that failed.
//!
//! The newest of each partition is kept and told again in every session: a leader that is gone may not have acted on it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::engine::Engine;
use palisade_engine::partition::GateEvent;
use tokio::sync::mpsc;

use super::state::Assignments;
use crate::wire::session::{FromNode, GrantReport, GrantReportOutcome, PartitionKey};

/// What happens within so long of a message goes together into the next: when a node fails, the others have thousands of
/// epochs to tell of.
const TELL_PAUSE: Duration = Duration::from_millis(5);
/// What one message tells at most.
const REPORTS_TOGETHER_MAX: usize = 4096;

/// Tells everything that stands, then what happens, until the session ends.
pub(crate) async fn tell(
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let retained = assignments.retained_reports();
    for part in retained.chunks(REPORTS_TOGETHER_MAX) {
        if outbox.send(FromNode::Reports(part.to_vec())).await.is_err() {
            return;
        }
    }
    drop(retained);
    let events = engine.gate().events();
    while let Some(event) = events.next().await {
        let reports = gather(event, || events.next().now_or_never().flatten());
        if reports.is_empty() {
            continue;
        }
        assignments.retain_reports(&reports);
        if outbox.send(FromNode::Reports(reports)).await.is_err() {
            return;
        }
        tokio::time::sleep(TELL_PAUSE).await;
    }
}

/// Puts what has happened by now into one message.
fn gather(first: GateEvent, mut next: impl FnMut() -> Option<GateEvent>) -> Vec<GrantReport> {
    let events = std::iter::once(first).chain(std::iter::from_fn(&mut next));
    events.take(REPORTS_TOGETHER_MAX).filter_map(report_of).collect()
}

fn report_of(event: GateEvent) -> Option<GrantReport> {
    let id = event.partition();
    let (epoch, outcome) = match event {
        GateEvent::Ready { epoch, self_elected, .. } if !self_elected.is_empty() => {
            let self_elected = self_elected.iter().map(|epoch| epoch.packed()).collect();
            (epoch, GrantReportOutcome::ReadyWith { self_elected })
        }
        GateEvent::Ready { epoch, .. } => (epoch, GrantReportOutcome::Ready),
        GateEvent::Fenced { epoch, promised, .. } | GateEvent::Refused { epoch, promised, .. } => {
            (epoch, GrantReportOutcome::Fenced { promised: promised.packed() })
        }
        GateEvent::CutOff { epoch, .. } => {
            tracing::warn!(partition = %id, %epoch, "too few copies can be reached: nothing is acknowledged");
            (epoch, GrantReportOutcome::CutOff)
        }
        GateEvent::Stopped { epoch, reason, .. } | GateEvent::NotBegun { epoch, reason, .. } => {
            (epoch, GrantReportOutcome::Failed { reason })
        }
        GateEvent::NoSource { epoch, .. } => {
            let reason = "nobody can supply the records it starts from".to_owned();
            (epoch, GrantReportOutcome::Failed { reason })
        }
        GateEvent::TooLittleMemory { epoch, bytes, .. } => {
            let reason = format!(
                "a batch takes a piece of memory of {bytes} bytes: open the engine with a larger arena"
            );
            (epoch, GrantReportOutcome::Failed { reason })
        }
        GateEvent::Halted { committed, asked, .. } => {
            tracing::error!(
                partition = %id, %committed, %asked,
                "ALARM: this copy was asked to cut committed records and has halted itself"
            );
            let reason = format!("asked to cut to {asked} below committed {committed}");
            (committed.epoch, GrantReportOutcome::Failed { reason })
        }
        _ => return None,
    };
    let partition = PartitionKey { stream: id.stream.0, index: id.index.0 };
    Some(GrantReport { partition, epoch: epoch.packed(), outcome })
}

#[cfg(test)]
mod tests {
    use super::*;
    use palisade_engine::id::{Epoch, NodeId, PartitionId, PartitionIndex, StreamId};

    #[test]
    fn what_thousands_of_partitions_have_to_tell_takes_few_messages() {
        let fenced = |index| GateEvent::Fenced {
            partition: PartitionId { stream: StreamId(1), index: PartitionIndex(index) },
            epoch: Epoch::named(1, NodeId::STANDALONE),
            promised: Epoch::promise_of(2),
        };
        let mut events = (0..10_000).map(fenced);
        let (mut messages, mut told) = (0, 0);

        while let Some(first) = events.next() {
            messages += 1;
            told += gather(first, || events.next()).len();
        }

        assert_eq!((messages, told), (3, 10_000));
    }
}
