//! A look-up lane to whichever voter answers: opened when it is needed, moved on when it fails.

use std::time::Duration;

use tokio::net::TcpStream;

use super::connect::{self, LinkError};
use super::voter_choice::VoterChoice;
use crate::agent::context::NodeContext;
use crate::wire::WireError;
use crate::wire::frame::{MESSAGE_BYTES_MAX, receive, send, within};
use crate::wire::hello::{self, Hello};
use crate::wire::session::{Lookup, LookupAnswer};

/// How long one voter may take.
const VOTER_WAIT: Duration = Duration::from_millis(400);

/// What an answer is worth.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Worth {
    /// No other voter can say more.
    Good,
    /// Another voter may know better; the higher of two is taken.
    Doubtful(usize),
}

/// A lane to some voter, for questions that need no leader.
#[derive(Debug)]
pub(crate) struct LookupLink {
    voters: VoterChoice,
    count: usize,
    open: Option<Lane>,
}

#[derive(Debug)]
struct Lane {
    voter: String,
    stream: TcpStream,
}

impl LookupLink {
    pub(crate) fn new(voters: Vec<String>) -> LookupLink {
        LookupLink { count: voters.len(), voters: VoterChoice::new(voters, 0), open: None }
    }

    /// The voter that answered last.
    pub(crate) fn voter(&self) -> Option<&str> {
        self.open.as_ref().map(|lane| lane.voter.as_str())
    }

    /// Goes to this voter with the next question, if it is not there already.
    pub(crate) fn follow(&mut self, voter: &str) {
        if self.voter() != Some(voter) {
            self.open = None;
            self.voters.succeeded(voter);
        }
    }

    /// Asks one voter after the other until an answer is good: the first may be the one that is cut off from all others.
    /// Otherwise the answer that was worth most; `None` if nobody answers.
    pub(crate) async fn ask(
        &mut self,
        context: &NodeContext,
        question: &Lookup,
        worth: impl Fn(&LookupAnswer) -> Worth,
    ) -> Option<LookupAnswer> {
        let mut best: Option<(usize, LookupAnswer)> = None;
        // One more than there are: the open lane may have ended since the last question.
        for _ in 0..=self.count {
            let answer = match self.ask_one(context, question).await {
                Ok(answer) => answer,
                Err(error) => {
                    tracing::debug!(%error, "a voter did not answer a look-up");
                    continue;
                }
            };
            match worth(&answer) {
                Worth::Good => return Some(answer),
                Worth::Doubtful(rank) => {
                    self.open = None;
                    if best.as_ref().is_none_or(|(known, _)| rank > *known) {
                        best = Some((rank, answer));
                    }
                }
            }
        }
        best.map(|(_, answer)| answer)
    }

    /// A lane that fails is dropped: an answer that comes late must not answer the next question.
    async fn ask_one(
        &mut self,
        context: &NodeContext,
        question: &Lookup,
    ) -> Result<LookupAnswer, LinkError> {
        let mut lane = match self.open.take() {
            Some(lane) => lane,
            None => self.connect(context).await?,
        };
        let asking = async {
            send(&mut lane.stream, question).await?;
            receive(&mut lane.stream, MESSAGE_BYTES_MAX).await
        };
        let answer = within(VOTER_WAIT, asking).await?;
        self.open = Some(lane);
        Ok(answer)
    }

    async fn connect(&mut self, context: &NodeContext) -> Result<Lane, LinkError> {
        let voter = self.voters.next().ok_or(WireError::Closed)?;
        let hello = hello_of(context);
        let (stream, _welcome) =
            connect::open(context.resolver(), &voter, &hello, VOTER_WAIT).await?;
        Ok(Lane { voter, stream })
    }
}

/// What this run says first on a look-up lane.
pub(crate) fn hello_of(context: &NodeContext) -> Hello {
    let identity = context.directory().identity();
    Hello {
        lane: hello::Lane::Lookup,
        cluster: identity.membership.map(|membership| membership.cluster),
        name: identity.name,
        node: identity.membership.map(|membership| membership.node),
        incarnation: identity.incarnation,
    }
}
