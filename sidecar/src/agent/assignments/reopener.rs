//! Reopens stopped replicas, which recovers them as after a crash (`PROTOCOL.md` 17).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::status::ReplicaFault;
use palisade_engine::{Engine, PartitionId};
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::session::{GrantReport, GrantReportOutcome};
use tokio::time::{Instant, timeout};

use super::state::Assignments;
use crate::agent::context::NodeContext;

/// The wait before a replica is reopened. It doubles each time, because a device may fail again.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(20);

struct Reopener {
    assignments: Arc<Assignments>,
    /// When each replica's next attempt is due, and the pause after it.
    attempts: BTreeMap<PartitionId, (Instant, Duration)>,
    warning: Arc<RareWarning>,
}

/// Runs until the node stops or fails. It needs no session, because a reopened replica can follow
/// its owner without the majority.
pub(crate) async fn run(context: &NodeContext, assignments: Arc<Assignments>) {
    let mut reopener = Reopener { assignments, attempts: BTreeMap::new(), warning: Arc::default() };
    let mut stopping = context.lifecycle().watch_stop();
    while timeout(context.timings().renew, raised(&mut stopping)).await.is_err()
        && !context.lifecycle().has_failed()
    {
        if let Some(engine) = context.engine() {
            reopener.reopen_due(engine);
        }
    }
}

impl Reopener {
    /// Starts the attempts that are due. A lost file is no fault of the device, and needs no wait.
    fn reopen_due(&mut self, engine: &Engine) {
        let now = Instant::now();
        self.attempts.retain(|_, (due, _)| now < *due + PAUSE_MAX);
        for (id, fault) in engine.failed_copies() {
            let stopped = engine.partition(&id).and_then(|it| Some(it.stopped()?.is_missing()));
            let first = match stopped {
                Some(_) if fault == ReplicaFault::FilesLost => now,
                Some(false) => now + PAUSE_MIN,
                // Reopening would close the deleted file, which may hold the only copy.
                Some(true) | None => continue,
            };
            let (due, pause) = self.attempts.entry(id).or_insert((first, PAUSE_MIN));
            if *due <= now {
                (*due, *pause) = (now + *pause, PAUSE_MAX.min(*pause * 2));
                self.spawn(engine.clone(), id);
            }
        }
    }

    fn spawn(&self, engine: Engine, id: PartitionId) {
        let assignments = self.assignments.clone();
        let warning = self.warning.clone();
        tokio::spawn(async move {
            if let Err(error) = engine.reopen_partition(id).await {
                if warning.is_due() {
                    tracing::error!(partition = %id, %error, "cannot reopen a stopped replica");
                }
                return;
            }
            // An epoch is never resumed, so a sole replica needs a new one.
            let Some(epoch) = assignments.inbox().epoch_of(id) else { return };
            let outcome = GrantReportOutcome::Fenced { promised: epoch };
            assignments.queue_report(GrantReport { partition: id, epoch, outcome });
        });
    }
}
