//! Answers who owns the partitions of a stream: from any voter that can be reached, else from what this node
//! knows of itself.

use std::collections::HashMap;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::agent::context::NodeContext;
use crate::agent::session::lookup::{LookupLink, Worth};
use crate::agent::session::quorum_view::QuorumView;
use crate::stop_flag::raised;
use crate::wire::data::DataError;
use crate::wire::session::{Lookup, LookupAnswer, MetadataPoint, PartitionOwner, StreamOwners};

/// Questions that may wait; beyond them clients are told that the node is busy.
const QUESTIONS_MAX: usize = 256;
/// After no voter could be reached, questions are answered locally for so long.
const DOWN_WAIT: Duration = Duration::from_millis(500);

/// A question on its way to the thread that may wait for voters; shards never do.
#[derive(Debug)]
pub(crate) struct Question {
    stream: String,
    reply: oneshot::Sender<Result<StreamOwners, DataError>>,
}

/// The sending side of the lookup queue.
#[derive(Clone, Debug)]
pub(crate) struct OwnerLookups(mpsc::Sender<Question>);

impl OwnerLookups {
    /// Creates the queue. Pass the receiver to [`run`].
    pub(crate) fn new() -> (OwnerLookups, mpsc::Receiver<Question>) {
        let (sender, receiver) = mpsc::channel(QUESTIONS_MAX);
        (OwnerLookups(sender), receiver)
    }

    /// Looks up the owners of a stream's partitions. Any thread may call this.
    pub(crate) async fn ask(&self, stream: String) -> Result<StreamOwners, DataError> {
        let (reply, answer) = oneshot::channel();
        match self.0.try_send(Question { stream, reply }) {
            Ok(()) => answer.await.unwrap_or(Err(DataError::Stopping)),
            Err(mpsc::error::TrySendError::Full(_)) => Err(DataError::Busy { retry_after_ms: 50 }),
            Err(mpsc::error::TrySendError::Closed(_)) => Err(DataError::Stopping),
        }
    }
}

/// Answers questions one after the other, over one connection, until the node stops. One answer does for all who had asked about
/// a stream before it was looked for: when an owner is gone every client asks.
pub(crate) async fn run(
    context: &NodeContext,
    quorum: &QuorumView,
    mut questions: mpsc::Receiver<Question>,
) {
    let mut stopping = context.lifecycle().watch_stop();
    let link = LookupLink::new(context.config().sidecars.clone());
    let mut voters = Voters { link, is_down_until: None };
    let mut waiting: Vec<Question> = Vec::new();
    loop {
        if waiting.is_empty() {
            let question = tokio::select! {
                question = questions.recv() => question,
                () = raised(&mut stopping) => return,
            };
            let Some(question) = question else { return };
            waiting.push(question);
        }
        while waiting.len() < QUESTIONS_MAX
            && let Ok(question) = questions.try_recv()
        {
            waiting.push(question);
        }
        let stream = waiting[0].stream.clone();
        let answer = voters.ask(context, quorum, stream.clone()).await;
        for question in waiting.extract_if(.., |question| question.stream == stream) {
            // A client that has left needs no answer.
            drop(question.reply.send(answer.clone()));
        }
    }
}

struct Voters {
    link: LookupLink,
    is_down_until: Option<Instant>,
}

impl Voters {
    async fn ask(
        &mut self,
        context: &NodeContext,
        quorum: &QuorumView,
        stream: String,
    ) -> Result<StreamOwners, DataError> {
        let own = own_partitions(context, &stream);
        // Successors and clients that look for an owner must not wait for voters that are known to
        // be silent.
        let is_only_witness = own.is_some() && quorum.is_silent();
        if is_only_witness || self.is_down_until.is_some_and(|until| Instant::now() < until) {
            return own.ok_or_else(nobody_answers);
        }
        // The one that sees most of the others.
        let voter = quorum.voter();
        voter.iter().for_each(|voter| self.link.follow(voter));
        match self.link.ask(context, &Lookup::Stream { name: stream }, |_answer| Worth::Good).await
        {
            Some(mut answer) => {
                if !quorum.is_held() {
                    doubt(
                        &mut answer,
                        context.directory().identity().membership.map(|place| place.node),
                    );
                }
                merge(answer, own)
            }
            None => {
                self.is_down_until = Some(Instant::now() + DOWN_WAIT);
                own.ok_or_else(nobody_answers)
            }
        }
    }
}

/// Returns the partitions of a stream that this node owns itself, if there are any.
fn own_partitions(context: &NodeContext, stream: &str) -> Option<StreamOwners> {
    let engine = context.engine()?;
    let node = context.directory().identity().membership?.node;
    let address = context.addresses().advertised_data_if_open()?;
    let mut owners =
        StreamOwners { stream: 0, at: MetadataPoint::default(), partitions: 0, owners: Vec::new() };
    for (id, epoch) in engine.owned(stream) {
        owners.stream = id.stream.0;
        owners.owners.push(PartitionOwner {
            index: id.index.0,
            epoch: epoch.packed(),
            node,
            address: address.clone(),
        });
    }
    (!owners.owners.is_empty()).then_some(owners)
}

/// Without a majority, successors elect themselves and no voter knows: its word is that of one of many, and says nothing
/// of this node, which knows better. Nor does it say that there is no stream: others may have admitted it.
fn doubt(answer: &mut LookupAnswer, own: Option<u32>) {
    match answer {
        LookupAnswer::Stream(told) => {
            told.at = MetadataPoint::default();
            told.owners.retain(|owner| Some(owner.node) != own);
        }
        LookupAnswer::UnknownStream { at } => *at = MetadataPoint::default(),
        LookupAnswer::Quorum(_) => {}
    }
}

/// A voter may lag behind: what this node owns for certain is never taken back by an older answer.
fn merge(answer: LookupAnswer, own: Option<StreamOwners>) -> Result<StreamOwners, DataError> {
    match (answer, own) {
        (LookupAnswer::Stream(mut told), Some(own)) if told.stream == own.stream => {
            // By their places: streams have thousands of partitions, and clients ask for all at the worst moment.
            let places = told.owners.iter().enumerate().map(|(place, known)| (known.index, place));
            let places: HashMap<u32, usize> = places.collect();
            for owner in own.owners {
                match places.get(&owner.index) {
                    Some(place) if told.owners[*place].epoch <= owner.epoch => {
                        told.owners[*place] = owner;
                    }
                    Some(_) => {}
                    None => told.owners.push(owner),
                }
            }
            Ok(told)
        }
        (LookupAnswer::Stream(told), _) => Ok(told),
        (LookupAnswer::UnknownStream { .. }, Some(own)) => Ok(own),
        (LookupAnswer::UnknownStream { at }, None) if at == MetadataPoint::default() => {
            Err(nobody_answers())
        }
        (LookupAnswer::UnknownStream { at }, None) => Err(DataError::UnknownStream { at }),
        (LookupAnswer::Quorum(_), own) => own.ok_or_else(nobody_answers),
    }
}

fn nobody_answers() -> DataError {
    let reason = "no majority of voters answers, and this node owns nothing of the stream";
    let reason = reason.to_owned();
    DataError::Unavailable { reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owners(index: u64, epoch: u64, address: &str) -> StreamOwners {
        StreamOwners {
            stream: 1,
            at: MetadataPoint { lineage: 0, index },
            partitions: if index == 0 { 0 } else { 1 },
            owners: vec![PartitionOwner { index: 0, epoch, node: 1, address: address.to_owned() }],
        }
    }

    #[test]
    fn a_lagging_voter_does_not_hide_what_the_node_owns() {
        let told = LookupAnswer::Stream(owners(5, 3, "old"));

        let merged = merge(told, Some(owners(0, 4, "mine"))).unwrap();

        assert_eq!(merged.owners[0].address, "mine");
        assert_eq!((merged.at.index, merged.partitions), (5, 1));
        let unknown = LookupAnswer::UnknownStream { at: MetadataPoint::default() };
        assert_eq!(merge(unknown, Some(owners(0, 4, "mine"))).unwrap().owners.len(), 1);
    }

    #[test]
    fn without_a_majority_a_voter_says_nothing_of_the_node_and_clients_ask_on() {
        let mut told = LookupAnswer::Stream(owners(5, 3, "old"));

        doubt(&mut told, Some(2));
        assert_eq!(
            told,
            LookupAnswer::Stream(StreamOwners { partitions: 1, ..owners(0, 3, "old") })
        );
        doubt(&mut told, Some(1));
        assert!(merge(told, None).unwrap().owners.is_empty());
    }

    #[test]
    fn a_newer_owner_wins_over_what_the_node_thinks() {
        let told = LookupAnswer::Stream(owners(5, 6, "new"));

        let merged = merge(told, Some(owners(0, 4, "mine"))).unwrap();

        assert_eq!(merged.owners[0].address, "new");
    }
}
