//! Handing the leadership over: the leader falls silent, the target stands for election.
//!
//! openraft has no such command. The others refuse votes until the silent leader's last word is old enough, so a hand-over takes
//! about the longest election timeout.

use std::sync::Arc;

use openraft::ServerState;
use tokio::time::{Instant, sleep, timeout};

use crate::raft::{Member, Request, Response};
use crate::role::context::VoterContext;

/// For how many of the longest election timeouts the target tries before it leaves the matter to the others.
const TRIES: u32 = 5;

/// A leader's silence. However it ends, the heartbeats are on again for the next time it leads.
struct Silence<'v>(&'v VoterContext);

impl<'v> Silence<'v> {
    /// `None` while another hand-over is under way.
    fn begin(voter: &'v VoterContext) -> Option<Silence<'v>> {
        if !voter.leadership.begin_transfer() {
            return None;
        }
        voter.node.raft().runtime_config().heartbeat(false);
        Some(Silence(voter))
    }
}

impl Drop for Silence<'_> {
    fn drop(&mut self) {
        self.0.node.raft().runtime_config().heartbeat(true);
        self.0.leadership.end_transfer();
    }
}

impl VoterContext {
    /// Hands the leadership to another voter. Tells whether this one has ceased to lead.
    pub(crate) async fn hand_over(&self, target: &Member) -> bool {
        let timings = self.config.timings;
        let Some(_silence) = Silence::begin(self) else { return false };
        tracing::info!(to = %target.name, "hands the leadership over");
        match self.peers.call(target, Request::TakeOver, timings.voter_silent).await {
            Ok(Response::Understood) => {
                let mut metrics = self.node.metrics();
                let ceased = metrics.wait_for(|metrics| metrics.state != ServerState::Leader);
                let within = timings.election_max * TRIES;
                tokio::select! {
                    ceased = timeout(within, ceased) => matches!(ceased, Ok(Ok(_))),
                    // The others are being stopped too.
                    () = self.majority_lost() => false,
                }
            }
            Ok(_) => false,
            Err(error) => {
                tracing::warn!(%error, "the leadership was not handed over");
                false
            }
        }
    }

    async fn majority_lost(&self) {
        while self.seen().0.is_held() {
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
        let stands = voter.stand_if_wanted().await;
        sleep(if stands { timings.election_min } else { timings.heartbeat / 4 }).await;
    }
}
