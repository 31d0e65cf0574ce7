//! The appends that are on their way to one follower.
//!
//! openraft waits one heartbeat for the answer to an append and then asks again, so a follower that
//! is further away would never be seen to answer. Here an append outlives that wait, and its answer
//! goes to a later call that it also answers.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::LogId;
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};

use super::followers::Followers;
use super::message::{Request, Response};
use super::peer::{Call, CallError, Peers};
use super::types::{Member, RaftId, TypeConfig};

/// How many appends with entries may be on their way at once. The second carries what was proposed
/// meanwhile.
const BATCHES_MAX: usize = 2;
/// How many heartbeats may be on their way at once.
const HEARTBEATS_MAX: usize = 8;
/// The longest wait for a batch. The wait doubles after each that ran out, so that a slow link
/// carries a full batch.
const PATIENCE_MAX: Duration = Duration::from_secs(20);

/// What the follower's Raft core answered.
pub(super) type Answer = Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>>;

/// The entries that an append is about: those behind `previous`, up to `last`. The two are equal in
/// a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    previous: Option<LogId<RaftId>>,
    last: Option<LogId<RaftId>>,
}

#[derive(Debug)]
struct Sent {
    span: Span,
    /// What the follower had acknowledged before this was sent.
    acknowledged: Option<u64>,
    call: Call,
}

/// See the module. openraft makes one for each follower and leadership.
#[derive(Debug)]
pub(super) struct Appends {
    peers: Peers,
    followers: Followers,
    member: Member,
    batches: Vec<Sent>,
    heartbeats: Vec<Sent>,
    batch_patience: Duration,
}

impl Appends {
    pub(super) fn new(peers: Peers, followers: Followers, member: Member) -> Appends {
        let (batches, heartbeats, batch_patience) = (Vec::new(), Vec::new(), peers.patience());
        Appends { peers, followers, member, batches, heartbeats, batch_patience }
    }

    /// Sends an append unless it is on its way, and waits for an answer that holds for it. `None`:
    /// there is none yet. The future may be dropped at any time without losing an answer.
    pub(super) async fn append(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
    ) -> Result<Option<Answer>, CallError> {
        let (vote, id, previous) = (rpc.vote, self.member.id, rpc.prev_log_id);
        let span = Span { previous, last: rpc.entries.last().map(|it| it.log_id).or(previous) };
        let is_heartbeat = rpc.entries.is_empty();
        // Behind a slow answer a heartbeat does not wait for its own: that would hold back the next
        // entries.
        let may_wait = !is_heartbeat || (self.batches.is_empty() && self.heartbeats.is_empty());
        self.send(span, rpc);
        loop {
            let queue = if is_heartbeat { &mut self.heartbeats } else { &mut self.batches };
            let next = poll_fn(|context| {
                let finished = queue.iter_mut().enumerate().rev().find_map(|(place, sent)| {
                    let Poll::Ready(called) = sent.call.poll_unpin(context) else { return None };
                    Some((place, called))
                });
                match finished {
                    // The newest answer makes the older ones needless.
                    Some((place, called)) => {
                        Poll::Ready(queue.drain(..=place).next_back().map(|sent| (sent, called)))
                    }
                    None if may_wait && !queue.is_empty() => Poll::Pending,
                    None => Poll::Ready(None),
                }
            });
            let Some((sent, called)) = next.await else { return Ok(None) };
            if !is_heartbeat {
                self.batch_patience = match called {
                    Err(CallError::TimedOut { .. }) => PATIENCE_MAX.min(self.batch_patience * 2),
                    _ => self.peers.patience(),
                };
            }
            let (Response::Append(answer), run) = called? else {
                return Err(CallError::Unfitting { name: self.member.name.clone() });
            };
            let lacked = sent.span.previous.map(|id| id.index);
            let answer = match answer {
                Ok(AppendEntriesResponse::Success) => {
                    if let Some(last) = sent.span.last {
                        self.followers.note_acknowledged(vote, id, last.index);
                    }
                    success_for(span, sent.span.last).map(Ok)
                }
                Ok(AppendEntriesResponse::Conflict) if lacked <= sent.acknowledged => {
                    self.followers.note_lost(id, run);
                    return Err(CallError::RolledBack { name: self.member.name.clone() });
                }
                Ok(AppendEntriesResponse::Conflict) => {
                    let is_current = lacked > self.followers.acknowledged(vote, id);
                    Some(answer).filter(|_| is_current && sent.span.previous == span.previous)
                }
                other => Some(other),
            };
            if answer.is_some() {
                return Ok(answer);
            }
        }
    }

    fn send(&mut self, span: Span, rpc: AppendEntriesRequest<TypeConfig>) {
        // An append that ends before this one begins can answer nothing any more.
        self.heartbeats.retain(|sent| sent.span.last >= span.previous);
        self.batches.retain(|sent| sent.span.last > span.previous);
        let is_sent = |sent: &Sent| sent.span == span;
        let (queue, patience) = match rpc.entries.is_empty() {
            true if self.heartbeats.len() >= HEARTBEATS_MAX => return,
            true => (&mut self.heartbeats, self.peers.patience()),
            false if self.batches.len() >= BATCHES_MAX || self.batches.iter().any(is_sent) => {
                return;
            }
            false => (&mut self.batches, self.batch_patience),
        };
        let acknowledged = self.followers.acknowledged(rpc.vote, self.member.id);
        let call = self.peers.begin_call(&self.member, Request::Append(rpc), patience);
        queue.push(Sent { span, acknowledged, call });
    }
}

/// What it means for an append of `span` that the follower has the leader's log up to `reached`.
fn success_for(
    span: Span,
    reached: Option<LogId<RaftId>>,
) -> Option<AppendEntriesResponse<RaftId>> {
    if reached >= span.last {
        return Some(AppendEntriesResponse::Success);
    }
    (reached > span.previous).then_some(AppendEntriesResponse::PartialSuccess(reached))
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    #[test]
    fn a_late_answer_counts_only_for_the_entries_that_it_was_about() {
        let id = |index| Some(LogId::new(CommittedLeaderId::new(1, 1), index));
        let span = Span { previous: id(4), last: id(8) };

        assert_eq!(success_for(span, id(4)), None);
        assert_eq!(success_for(span, id(6)), Some(AppendEntriesResponse::PartialSuccess(id(6))));
        assert_eq!(success_for(span, id(8)), Some(AppendEntriesResponse::Success));
        assert_eq!(success_for(span, id(9)), Some(AppendEntriesResponse::Success));
    }
}
