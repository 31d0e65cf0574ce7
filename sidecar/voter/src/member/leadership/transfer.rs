//! Leadership transfer: the leader stops its heartbeats, and the target stands for election.
//!
//! openraft has no such command. The other voters reject candidates until the leader's last message
//! is old enough, so a transfer takes about the maximum election timeout.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use openraft::ServerState;
use tokio::time::{Instant, sleep, timeout};

use crate::member::context::VoterContext;
use crate::raft::{Member, Request, Response};

/// The target tries for this many maximum election timeouts. After that, a normal election follows.
const TRIES: u32 = 5;

/// Suppresses the leader's heartbeats. Dropping it turns them on again, however the transfer ended.
struct HeartbeatPause<'v>(&'v VoterContext);

impl<'v> HeartbeatPause<'v> {
    /// Returns `None` while another transfer is in progress.
    fn begin(voter: &'v VoterContext) -> Option<HeartbeatPause<'v>> {
        if !voter.leadership.begin_transfer() {
            return None;
        }
        voter.node.raft().runtime_config().heartbeat(false);
        Some(HeartbeatPause(voter))
    }
}

impl Drop for HeartbeatPause<'_> {
    fn drop(&mut self) {
        self.0.node.raft().runtime_config().heartbeat(true);
        self.0.leadership.end_transfer();
    }
}

impl VoterContext {
    /// Transfers the leadership to `target`. Returns whether this voter has ceased to lead.
    #[inline(never)]
    pub(crate) fn hand_over<'a>(&'a self, target: &'a Member) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let timings = self.config.timings;
            let Some(_pause) = HeartbeatPause::begin(self) else { return false };
            tracing::info!(to = %target.name, "transferring the leadership");
            match self.peers.call(target, Request::TakeOver, timings.voter_silent).await {
                Ok(Response::Understood) => {
                    let mut metrics = self.node.metrics();
                    let ceased = metrics.wait_for(|metrics| metrics.state != ServerState::Leader);
                    let within = timings.election_max * TRIES;
                    tokio::select! {
                        ceased = timeout(within, ceased) => matches!(ceased, Ok(Ok(_))),
                        // The other voters are being stopped too.
                        () = self.majority_lost() => false,
                    }
                }
                Ok(_) => false,
                Err(error) => {
                    tracing::warn!(%error, "cannot transfer the leadership");
                    false
                }
            }
        })
    }

    async fn majority_lost(&self) {
        while self.observed_quorum().0.is_held() {
            sleep(self.config.timings.heartbeat).await;
        }
    }
}

/// Stands for election as soon as the others would vote for this voter.
pub(crate) async fn take_over(voter: Arc<VoterContext>) {
    let timings = voter.config.timings;
    let term = voter.node.metrics().borrow().current_term;
    let until = Instant::now() + timings.election_max * TRIES;
    while Instant::now() < until && !voter.lifecycle.is_stopping() {
        let is_decided = {
            let metrics = voter.node.metrics();
            let metrics = metrics.borrow();
            metrics.state == ServerState::Leader
                || (metrics.current_term > term && metrics.current_leader.is_some())
        };
        if is_decided {
            return;
        }
        let stands = voter.pre_vote_and_stand().await;
        sleep(if stands { timings.election_min } else { timings.heartbeat / 4 }).await;
    }
}
