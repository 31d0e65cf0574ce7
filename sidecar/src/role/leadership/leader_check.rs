//! Proves leadership: one round to a majority that begins after the requests it answers.
//!
//! A round of our own. That of openraft gives each voter one heartbeat to answer, and entries on their way to the disk take
//! longer than that now and then.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use openraft::Vote;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use crate::raft::{RaftId, Request, Response};
use crate::role::context::Voter;
use crate::role::membership::members::Quorum;
use crate::status::{Confirmed, NotLeading};

/// How many requests may wait for a round.
pub(crate) const WAITING_MAX: usize = 16_384;

/// Who waits for a round.
pub(crate) type Waiter = oneshot::Sender<Result<Confirmed, Unconfirmed>>;

/// Why a round confirmed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unconfirmed {
    /// Not the leader, or with no barrier in this term yet.
    NotLeading,
    /// Too few answered in time; another round may do.
    TooFew,
}

impl Voter {
    pub(crate) async fn confirm_leadership(
        &self,
        deadline: Duration,
    ) -> Result<Confirmed, NotLeading> {
        let until = Instant::now() + deadline;
        let mut barrier = self.barrier.subscribe();
        while let Some(term) = self.elected_term().filter(|_| self.drill_left().is_none()) {
            // A leader of a moment commits its barrier first; it cannot be confirmed before.
            let in_term = barrier.wait_for(|committed| *committed == Some(term));
            if timeout_at(until, in_term).await.is_err() {
                break;
            }
            let (waiter, answer) = oneshot::channel();
            if self.confirmations.try_send(waiter).is_err() {
                break;
            }
            match timeout_at(until, answer).await {
                Ok(Ok(Ok(confirmed))) => return Ok(confirmed),
                // Connections that are refused fail at once.
                Ok(Ok(Err(Unconfirmed::TooFew))) => sleep(self.config.timings.heartbeat / 4).await,
                _ => break,
            }
        }
        let Quorum { live, needed, .. } = self.quorum();
        let leader = self.likely_leader().filter(|leader| leader != self.name());
        Err(NotLeading { leader: leader.and_then(|leader| self.hint(&leader)), live, needed })
    }

    /// The vote this voter holds: the newest leader or candidate it has agreed to. `None` once its Raft core has stopped.
    pub(crate) async fn vote(&self) -> Option<Vote<RaftId>> {
        self.raft.with_raft_state(|state| *state.vote_ref()).await.ok()
    }

    /// A majority that still holds the vote of this leader has elected nobody else by now: whoever is elected later, is so
    /// after this round began.
    async fn confirm_once(&self) -> Result<Confirmed, Unconfirmed> {
        let own = self.vote().await.ok_or(Unconfirmed::NotLeading)?;
        let term = own.leader_id.term;
        if own != Vote::new_committed(term, self.id) || *self.barrier.borrow() != Some(term) {
            return Err(Unconfirmed::NotLeading);
        }
        let members = self.members();
        let within = self.config.timings.lease / 8;
        let others = members.voters().into_iter().filter(|member| member.id != self.id);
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
        self.ages().confirmed = Some((term, Instant::now()));
        // What is committed and not applied yet is not waited for (ADR-0018): whoever could push it is this voter, later.
        let view = self.machine.view();
        Ok(Confirmed { lineage: view.lineage, index: view.index, term })
    }
}

/// Runs rounds, one at a time, each for everybody who waits when it begins.
pub(crate) async fn run_confirmer(voter: Arc<Voter>, mut queue: mpsc::Receiver<Waiter>) {
    while let Some(first) = queue.recv().await {
        let mut waiters = vec![first];
        while let Ok(next) = queue.try_recv() {
            waiters.push(next);
        }
        let confirmed = voter.confirm_once().await;
        for waiter in waiters {
            // A waiter that has gone needs no answer.
            let _ = waiter.send(confirmed);
        }
    }
}
