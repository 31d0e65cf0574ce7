//! Proves leadership with a round trip to a majority that begins after the requests it answers.
//!
//! openraft's own check gives each voter only one heartbeat interval to answer. Entries that are
//! being written to disk sometimes delay the answer for longer, so this check replaces it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use openraft::Vote;
use palisade_sidecar_metadata::status::{Confirmed, NotLeading};
use tokio::time::{Instant, sleep, timeout_at};

use super::check_queue::{CheckRounds, Unconfirmed};
use crate::member::context::VoterContext;
use crate::member::membership::members::Quorum;
use crate::raft::{Request, Response};

impl VoterContext {
    #[inline(never)]
    pub(crate) fn confirm_leadership(
        &self,
        deadline: Duration,
    ) -> BoxFuture<'_, Result<Confirmed, NotLeading>> {
        Box::pin(async move {
            let until = Instant::now() + deadline;
            while let Some(term) = self.elected_term().filter(|_| !self.drill.is_active()) {
                // A new leader cannot be confirmed until it has committed its barrier.
                if timeout_at(until, self.leadership.barrier_committed(term)).await.is_err() {
                    break;
                }
                let Some(answer) = self.leader_checks.request() else { break };
                match timeout_at(until, answer).await {
                    Ok(Ok(Ok(confirmed))) => return Ok(confirmed),
                    // Refused connections fail at once, so pause before the next round.
                    Ok(Ok(Err(Unconfirmed::TooFew))) => {
                        sleep(self.config.timings.heartbeat / 4).await
                    }
                    _ => break,
                }
            }
            let Quorum { live, needed, .. } = self.quorum();
            let leader = self.likely_leader().filter(|leader| leader != self.name());
            Err(NotLeading { leader: leader.and_then(|leader| self.hint(&leader)), live, needed })
        })
    }

    /// Runs one round. A majority that still holds this leader's vote has not elected another
    /// voter, so any later leader is elected after this round began.
    async fn confirm_once(&self) -> Result<Confirmed, Unconfirmed> {
        let own = self.node.vote().await.ok_or(Unconfirmed::NotLeading)?;
        let term = own.leader_id.term;
        if own != Vote::new_committed(term, self.node.id()) || !self.leadership.has_barrier(term) {
            return Err(Unconfirmed::NotLeading);
        }
        let members = self.members();
        let within = self.config.timings.lease / 8;
        let others = members.voters().into_iter().filter(|member| member.id != self.node.id());
        let mut asked: FuturesUnordered<_> = others
            .map(|member| async {
                (&member.name, self.peers.call(member, Request::Follows, within).await)
            })
            .collect();
        let mut following = vec![self.name()];
        while !members.quorum(|name| following.contains(&name)).is_held() {
            match asked.next().await {
                Some((name, Ok(Response::Follows(Some(vote))))) if vote == own => {
                    following.push(name);
                }
                Some(_) => {}
                None => return Err(Unconfirmed::TooFew),
            }
        }
        self.leadership.record_confirmed(term, Instant::now());
        // There is no need to wait for committed entries to be applied: only this voter could push
        // them, and it does so later. See `docs/PROTOCOL.md#the-metadata-raft-group`.
        let view = self.node.view();
        Ok(Confirmed { lineage: view.lineage, index: view.index, term })
    }
}

/// Runs one round at a time. Each round answers the requests that were queued when it began.
pub(crate) async fn run_leader_checks(voter: Arc<VoterContext>, mut rounds: CheckRounds) {
    while let Some(round) = rounds.begin().await {
        round.finish(voter.confirm_once().await);
    }
}
