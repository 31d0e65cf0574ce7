//! Reads on in sessions that are over, only to count the pushes that a deposed leader had on their way (SCENARIOS M20).
//!
//! Nothing that is read here takes effect, and nobody waits for it. The node's own half of the connection is closed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::agent::assignments::state::Assignments;
use crate::wire::WireError;
use crate::wire::session::{FromVoter, Push};

/// How many connections are read on; the oldest gives way.
const CONNECTIONS_MAX: usize = 4;
/// For how long, unless the voter closes first: the longest pause before TCP sends again. Source: Linux, `TCP_RTO_MAX`.
const READ_ON_MAX: Duration = Duration::from_secs(120);

/// The connections of sessions that are over. Dropping it closes them.
#[derive(Debug, Default)]
pub(crate) struct LatePushes {
    /// One task each, oldest first.
    counting: VecDeque<JoinSet<()>>,
}

impl LatePushes {
    /// Counts the pushes that a session has left `queued`, and those that `listening` still puts into `messages`.
    pub(crate) fn count(
        &mut self,
        assignments: Arc<Assignments>,
        mut queued: mpsc::Receiver<Push>,
        mut messages: mpsc::Receiver<Result<FromVoter, WireError>>,
        listening: JoinSet<()>,
    ) {
        while let Ok(push) = queued.try_recv() {
            assignments.drop_late(&push);
        }
        self.counting.retain_mut(|task| task.try_join_next().is_none());
        if self.counting.len() == CONNECTIONS_MAX {
            self.counting.pop_front();
        }
        let read_on = async move {
            let _listening = listening;
            while let Some(Ok(message)) = messages.recv().await {
                if let FromVoter::Push(push) = message {
                    assignments.drop_late(&push);
                }
            }
        };
        let mut task = JoinSet::new();
        task.spawn(async {
            if tokio::time::timeout(READ_ON_MAX, read_on).await.is_err() {
                tracing::debug!("the voter of an earlier session never closed it");
            }
        });
        self.counting.push_back(task);
    }
}
