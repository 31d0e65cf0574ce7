//! Reopens stopped replicas, which recovers them as after a crash (`PROTOCOL.md` 17).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::status::ReplicaFault;
use palisade_engine::{Engine, PartitionId};
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::wire::session::{
    FromNode, GrantReport, GrantReportOutcome, PartitionKey,
};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::state::Assignments;

/// The wait before a replica is reopened. It doubles each time, because a device may fail again.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(20);

pub(super) struct Reopener {
    engine: Engine,
    assignments: Arc<Assignments>,
    outbox: mpsc::Sender<FromNode>,
    /// When each replica's next attempt is due, and the pause after it.
    attempts: BTreeMap<PartitionId, (Instant, Duration)>,
    warning: Arc<RareWarning>,
}

impl Reopener {
    pub(super) fn new(
        engine: Engine,
        assignments: Arc<Assignments>,
        outbox: mpsc::Sender<FromNode>,
    ) -> Reopener {
        Reopener { engine, assignments, outbox, attempts: BTreeMap::new(), warning: Arc::default() }
    }

    /// Starts the attempts that are due. A lost file is no fault of the device, and needs no wait.
    pub(super) fn reopen_due(&mut self, faults: &[(PartitionId, ReplicaFault)]) {
        let now = Instant::now();
        self.attempts.retain(|_, (due, _)| now < *due + PAUSE_MAX);
        for &(id, fault) in faults {
            let stopped =
                self.engine.partition(&id).and_then(|it| Some(it.stopped()?.is_missing()));
            let first = match stopped {
                Some(_) if fault == ReplicaFault::FilesLost => now,
                Some(false) => now + PAUSE_MIN,
                // Reopening would close the deleted file, which may hold the only copy.
                Some(true) | None => continue,
            };
            let (due, pause) = self.attempts.entry(id).or_insert((first, PAUSE_MIN));
            if *due <= now {
                (*due, *pause) = (now + *pause, PAUSE_MAX.min(*pause * 2));
                self.spawn(id);
            }
        }
    }

    fn spawn(&self, id: PartitionId) {
        let (engine, assignments) = (self.engine.clone(), self.assignments.clone());
        let (outbox, warning) = (self.outbox.downgrade(), self.warning.clone());
        tokio::spawn(async move {
            if let Err(error) = engine.reopen_partition(id).await {
                if warning.is_due() {
                    tracing::error!(partition = %id, %error, "cannot reopen a stopped replica");
                }
                return;
            }
            // An epoch is never resumed, so a sole replica needs a new one.
            let partition = PartitionKey { stream: id.stream.0, index: id.index.0 };
            let Some(epoch) = assignments.inbox().epoch_of(partition) else { return };
            let outcome = GrantReportOutcome::Fenced { promised: epoch };
            let reports = vec![GrantReport { partition, epoch, outcome }];
            assignments.retain_reports(&reports);
            if let Some(outbox) = outbox.upgrade() {
                // If this session has ended, the next one sends the retained report.
                drop(outbox.send(FromNode::Reports(reports)).await);
            }
        });
    }
}
