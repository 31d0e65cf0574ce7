//! The AppendEntries requests in flight to one follower.
//!
//! openraft waits one heartbeat interval for a response and then retries, so it would never see a
//! response from a more distant follower. Here a request outlives that timeout, and its response is
//! given to a later call that it also answers.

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

/// The maximum number of requests with entries in flight. The second one carries the entries that
/// were proposed in the meantime.
const BATCHES_MAX: usize = 2;
/// The maximum number of heartbeats in flight.
const HEARTBEATS_MAX: usize = 8;
/// The longest timeout for a batch. The timeout doubles each time it expires, so that a slow link
/// can carry a full batch.
const BATCH_TIMEOUT_MAX: Duration = Duration::from_secs(20);

/// The response of the follower's Raft core.
pub(super) type Answer = Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>>;

/// The entries that a request covers: those after `previous`, up to and including `last`. The two
/// are equal in a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    previous: Option<LogId<RaftId>>,
    last: Option<LogId<RaftId>>,
}

#[derive(Debug)]
struct Sent {
    span: Span,
    /// The highest index that the follower had acknowledged before this was sent.
    acknowledged: Option<u64>,
    call: Call,
}

/// The requests in flight to one follower. openraft creates one for each follower and term.
#[derive(Debug)]
pub(super) struct Appends {
    peers: Peers,
    followers: Followers,
    member: Member,
    batches: Vec<Sent>,
    heartbeats: Vec<Sent>,
    batch_timeout: Duration,
}

impl Appends {
    pub(super) fn new(peers: Peers, followers: Followers, member: Member) -> Appends {
        let batches = Vec::new();
        let heartbeats = Vec::new();
        let batch_timeout = peers.response_timeout();
        Appends { peers, followers, member, batches, heartbeats, batch_timeout }
    }

    /// Sends a request unless it is already in flight, and waits for a response that applies to it.
    /// Returns `None` if there is no response yet. This is cancel safe.
    pub(super) async fn append(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
    ) -> Result<Option<Answer>, CallError> {
        let vote = rpc.vote;
        let id = self.member.id;
        let previous = rpc.prev_log_id;
        let span = Span { previous, last: rpc.entries.last().map(|it| it.log_id).or(previous) };
        let is_heartbeat = rpc.entries.is_empty();
        // While an earlier request is outstanding, a heartbeat does not wait for its response,
        // because that would delay the next entries.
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
                    // The newest response supersedes the older requests.
                    Some((place, called)) => {
                        Poll::Ready(queue.drain(..=place).next_back().map(|sent| (sent, called)))
                    }
                    None if may_wait && !queue.is_empty() => Poll::Pending,
                    None => Poll::Ready(None),
                }
            });
            let Some((sent, called)) = next.await else { return Ok(None) };
            if !is_heartbeat {
                self.batch_timeout = match called {
                    Err(CallError::TimedOut { .. }) => {
                        BATCH_TIMEOUT_MAX.min(self.batch_timeout * 2)
                    }
                    _ => self.peers.response_timeout(),
                };
            }
            let (Response::Append(answer), run) = called? else {
                return Err(CallError::Unfitting { name: self.member.name.clone() });
            };
            let missing_index = sent.span.previous.map(|id| id.index);
            let answer = match answer {
                Ok(AppendEntriesResponse::Success) => {
                    if let Some(last) = sent.span.last {
                        self.followers.note_acknowledged(vote, id, last.index);
                    }
                    success_for(span, sent.span.last).map(Ok)
                }
                Ok(AppendEntriesResponse::Conflict) if missing_index <= sent.acknowledged => {
                    self.followers.note_lost(id, run);
                    return Err(CallError::RolledBack { name: self.member.name.clone() });
                }
                Ok(AppendEntriesResponse::Conflict) => {
                    let is_current = missing_index > self.followers.acknowledged(vote, id);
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
        // A request that ends before this one starts can no longer answer any call.
        self.heartbeats.retain(|sent| sent.span.last >= span.previous);
        self.batches.retain(|sent| sent.span.last > span.previous);
        let is_sent = |sent: &Sent| sent.span == span;
        let (queue, response_timeout) = match rpc.entries.is_empty() {
            true if self.heartbeats.len() >= HEARTBEATS_MAX => return,
            true => (&mut self.heartbeats, self.peers.response_timeout()),
            false if self.batches.len() >= BATCHES_MAX || self.batches.iter().any(is_sent) => {
                return;
            }
            false => (&mut self.batches, self.batch_timeout),
        };
        let acknowledged = self.followers.acknowledged(rpc.vote, self.member.id);
        let call = self.peers.begin_call(&self.member, Request::Append(rpc), response_timeout);
        queue.push(Sent { span, acknowledged, call });
    }
}

/// Returns the response to a request for `span`, given that the follower's log matches the leader's
/// up to `reached`.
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
    fn late_response_counts_only_for_the_entries_that_it_covers() {
        let id = |index| Some(LogId::new(CommittedLeaderId::new(1, 1), index));
        let span = Span { previous: id(4), last: id(8) };

        assert_eq!(success_for(span, id(4)), None);
        assert_eq!(success_for(span, id(6)), Some(AppendEntriesResponse::PartialSuccess(id(6))));
        assert_eq!(success_for(span, id(8)), Some(AppendEntriesResponse::Success));
        assert_eq!(success_for(span, id(9)), Some(AppendEntriesResponse::Success));
    }
}
