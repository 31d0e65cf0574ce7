//! Collects the stamps that nodes report for their directories, and commits them in batches.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Command, Stamp};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::stop_flag::raised;
use tokio::sync::{Notify, watch};

use super::server::SessionContext;
use crate::controller::Run;

/// The number of stamps in one command, which is limited to 256 KiB.
const STAMPS_MAX: usize = 4096;

/// The newest stamp of each incarnation that has not been proposed yet.
#[derive(Debug, Default)]
pub(super) struct ReportedStamps {
    stamps: Mutex<BTreeMap<Run, Stamp>>,
    reported: Notify,
}

impl ReportedStamps {
    pub(super) fn report(&self, run: Run, stamp: Stamp) {
        self.stamps.lock().unwrap_or_else(PoisonError::into_inner).insert(run, stamp);
        self.reported.notify_one();
    }

    /// Waits for a report, and then takes all pending stamps.
    async fn take(&self) -> Vec<(NodeId, u64, Stamp)> {
        self.reported.notified().await;
        let taken =
            std::mem::take(&mut *self.stamps.lock().unwrap_or_else(PoisonError::into_inner));
        taken.into_iter().map(|(run, stamp)| (run.node, run.incarnation, stamp)).collect()
    }
}

/// Commits the reported stamps, at most once per renewal interval, until the server stops.
pub(super) async fn commit(context: Arc<SessionContext>, mut stopped: watch::Receiver<bool>) {
    let committing = async {
        loop {
            let stamps = context.stamps.take().await;
            let term = context.leases().leading_term();
            if let Some(term) = term {
                for part in stamps.chunks(STAMPS_MAX) {
                    let command = Command::NoteStamps(part.to_vec());
                    let deadline = context.timings.lease / 4;
                    let answer = context.role.propose_in(term, command, deadline).await;
                    if !matches!(answer, Answer::Admitted { .. }) {
                        tracing::debug!(
                            ?answer,
                            "directory stamps were not admitted; later ones replace them"
                        );
                    }
                }
            }
            tokio::time::sleep(context.timings.renew).await;
        }
    };
    tokio::select! {
        () = committing => {}
        () = raised(&mut stopped) => {}
    }
}
