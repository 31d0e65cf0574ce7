//! Forwards the engine's events to the leader: epochs that became ready or ended, and replicas that
//! failed.
//!
//! The newest report of each partition is retained and sent again in every session, because a
//! failed leader may not have acted on it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine::Engine;
use palisade_engine::cluster::GateEvent;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::wire::session::{FromNode, GrantReport, GrantReportOutcome};
use tokio::sync::mpsc;

use super::state::Assignments;

/// The pause after each message, during which events are batched. When a node fails, the other
/// nodes report thousands of epochs.
const BATCH_PAUSE: Duration = Duration::from_millis(5);
/// The most reports in one message.
const REPORTS_PER_MESSAGE_MAX: usize = 4096;

/// Sends the retained reports, then new events, until the session ends.
pub(crate) async fn run(
    assignments: Arc<Assignments>,
    engine: Engine,
    outbox: mpsc::Sender<FromNode>,
) {
    let retained = assignments.retained_reports();
    for part in retained.chunks(REPORTS_PER_MESSAGE_MAX) {
        if outbox.send(FromNode::Reports(part.to_vec())).await.is_err() {
            return;
        }
    }
    drop(retained);
    let events = engine.gate().events();
    let warning = RareWarning::default();
    while let Some(event) = events.next().await {
        let reports = batch_events(event, || events.next().now_or_never().flatten());
        if reports.is_empty() {
            continue;
        }
        let cut_off = reports.iter().find(|it| it.outcome == GrantReportOutcome::CutOff);
        if let Some(first) = cut_off.filter(|_| warning.is_due()) {
            tracing::warn!(
                partition = %first.partition,
                "too few replicas are reachable; appends are not acknowledged"
            );
        }
        assignments.retain_reports(&reports);
        if outbox.send(FromNode::Reports(reports)).await.is_err() {
            return;
        }
        tokio::time::sleep(BATCH_PAUSE).await;
    }
}

/// Collects the pending events into one message.
fn batch_events(first: GateEvent, mut next: impl FnMut() -> Option<GateEvent>) -> Vec<GrantReport> {
    let events = std::iter::once(first).chain(std::iter::from_fn(&mut next));
    events.take(REPORTS_PER_MESSAGE_MAX).filter_map(report_of).collect()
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
        GateEvent::CutOff { epoch, .. } => (epoch, GrantReportOutcome::CutOff),
        GateEvent::Stopped { epoch, reason, .. } | GateEvent::NotBegun { epoch, reason, .. } => {
            (epoch, GrantReportOutcome::Failed { reason })
        }
        GateEvent::NoSource { epoch, .. } => {
            let reason = "no replica can supply the records that the epoch starts from".to_owned();
            (epoch, GrantReportOutcome::Failed { reason })
        }
        GateEvent::TooLittleMemory { epoch, bytes, .. } => {
            let reason = format!(
                "a batch needs a buffer of {bytes} bytes: open the engine with a larger arena"
            );
            (epoch, GrantReportOutcome::Failed { reason })
        }
        GateEvent::Halted { committed, asked, .. } => {
            tracing::error!(
                partition = %id, %committed, %asked,
                "ALARM: this replica was asked to truncate committed records and has halted"
            );
            let reason = format!("asked to truncate to {asked}, below committed {committed}");
            (committed.epoch, GrantReportOutcome::Failed { reason })
        }
        _ => return None,
    };
    Some(GrantReport { partition: id, epoch: epoch.packed(), outcome })
}

#[cfg(test)]
mod tests {
    use super::*;
    use palisade_engine::id::{Epoch, NodeId, PartitionId, PartitionIndex, StreamId};

    #[test]
    fn thousands_of_events_are_batched_into_few_messages() {
        let fenced = |index| GateEvent::Fenced {
            partition: PartitionId { stream: StreamId(1), index: PartitionIndex(index) },
            epoch: Epoch::named(1, NodeId::STANDALONE),
            promised: Epoch::promise_of(2),
        };
        let mut events = (0..10_000).map(fenced);
        let mut messages = 0;
        let mut reported = 0;

        while let Some(first) = events.next() {
            messages += 1;
            reported += batch_events(first, || events.next()).len();
        }

        assert_eq!((messages, reported), (3, 10_000));
    }
}
