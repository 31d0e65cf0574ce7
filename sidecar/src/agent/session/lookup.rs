//! A lookup connection to any voter that answers. It connects on demand, and moves to the next
//! voter after a failure.

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::hello::{self, Hello};
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};

use super::connect::{self, ConnectError};
use super::voter_choice::VoterChoice;
use crate::agent::context::NodeContext;

/// The timeout for one voter.
const VOTER_TIMEOUT: Duration = Duration::from_millis(400);

/// How much an answer can be trusted.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AnswerQuality {
    /// No other voter can give a better answer.
    Authoritative,
    /// Another voter may know more. The answer with the highest rank is used.
    Uncertain(usize),
}

/// A connection to some voter, for requests that do not need the leader.
#[derive(Debug)]
pub(crate) struct LookupConnection {
    voters: VoterChoice,
    count: usize,
    open: Option<OpenConnection>,
}

#[derive(Debug)]
struct OpenConnection {
    voter: String,
    stream: Stream,
}

impl LookupConnection {
    pub(crate) fn new(voters: Vec<String>) -> LookupConnection {
        LookupConnection { count: voters.len(), voters: VoterChoice::new(voters, 0), open: None }
    }

    /// The voter that answered last.
    pub(crate) fn voter(&self) -> Option<&str> {
        self.open.as_ref().map(|connection| connection.voter.as_str())
    }

    /// Sends the next request to this voter.
    pub(crate) fn follow(&mut self, voter: &str) {
        if self.voter() != Some(voter) {
            self.open = None;
            self.voters.succeeded(voter);
        }
    }

    /// Asks the voters in turn until one gives an authoritative answer, because the first one may
    /// be partitioned from the others. Otherwise returns the best answer, or `None` if no voter
    /// answers.
    pub(crate) async fn ask(
        &mut self,
        context: &NodeContext,
        request: &Lookup,
        quality: impl Fn(&LookupAnswer) -> AnswerQuality,
    ) -> Option<LookupAnswer> {
        let mut best: Option<(usize, LookupAnswer)> = None;
        // One extra attempt, because the open connection may have closed since the last request.
        for _ in 0..=self.count {
            let answer = match self.ask_one(context, request).await {
                Ok(answer) => answer,
                Err(error) => {
                    tracing::debug!(%error, "a voter did not answer a lookup");
                    continue;
                }
            };
            match quality(&answer) {
                AnswerQuality::Authoritative => return Some(answer),
                AnswerQuality::Uncertain(rank) => {
                    self.open = None;
                    if best.as_ref().is_none_or(|(known, _)| rank > *known) {
                        best = Some((rank, answer));
                    }
                }
            }
        }
        best.map(|(_, answer)| answer)
    }

    /// A connection that fails is dropped, so that a late answer is not mistaken for the next one.
    async fn ask_one(
        &mut self,
        context: &NodeContext,
        request: &Lookup,
    ) -> Result<LookupAnswer, ConnectError> {
        let mut connection = match self.open.take() {
            Some(connection) => connection,
            None => self.connect(context).await?,
        };
        let asking = async {
            send(&mut connection.stream, request).await?;
            receive(&mut connection.stream, MESSAGE_BYTES_MAX).await
        };
        let answer = within(VOTER_TIMEOUT, asking).await?;
        self.open = Some(connection);
        Ok(answer)
    }

    async fn connect(&mut self, context: &NodeContext) -> Result<OpenConnection, ConnectError> {
        let voter = self.voters.next().ok_or(WireError::Closed)?;
        let hello = hello_of(context);
        let (stream, _welcome) =
            connect::open(context.connector(), &voter, &hello, VOTER_TIMEOUT).await?;
        Ok(OpenConnection { voter, stream })
    }
}

/// Returns this incarnation's hello for a lookup connection.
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
