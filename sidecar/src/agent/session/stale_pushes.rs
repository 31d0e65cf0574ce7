//! Keeps reading the connections of ended sessions, only to count the pushes that a deposed leader
//! still had in flight (scenario M20).
//!
//! These pushes have no effect, and no task waits for them. The node's write half is already
//! closed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::session::{FromVoter, Push};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::agent::assignments::state::Assignments;

/// The most connections that are still read. The oldest is closed first.
const CONNECTIONS_MAX: usize = 4;
/// How long a connection is read unless the voter closes it: TCP's longest retransmission timeout.
/// Source: Linux, `TCP_RTO_MAX`.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// The connections of ended sessions. Dropping it closes them.
#[derive(Debug, Default)]
pub(crate) struct StalePushes {
    /// One task each, oldest first.
    counting: VecDeque<JoinSet<()>>,
}

impl StalePushes {
    /// Counts the pushes that an ended session left in `queued`, and those that `reader_task` still
    /// delivers to `messages`.
    pub(crate) fn count(
        &mut self,
        assignments: Arc<Assignments>,
        mut queued: mpsc::Receiver<Push>,
        mut messages: mpsc::Receiver<Result<FromVoter, WireError>>,
        reader_task: JoinSet<()>,
    ) {
        while let Ok(push) = queued.try_recv() {
            assignments.drop_stale(&push);
        }
        self.counting.retain_mut(|task| task.try_join_next().is_none());
        if self.counting.len() == CONNECTIONS_MAX {
            self.counting.pop_front();
        }
        let reading = async move {
            let _listening = reader_task;
            while let Some(Ok(message)) = messages.recv().await {
                if let FromVoter::Push(push) = message {
                    assignments.drop_stale(&push);
                }
            }
        };
        let mut task = JoinSet::new();
        task.spawn(async {
            if tokio::time::timeout(READ_TIMEOUT, reading).await.is_err() {
                tracing::debug!("the voter of an earlier session never closed it");
            }
        });
        self.counting.push_back(task);
    }
}
