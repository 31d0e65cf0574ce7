//! Decides whether to accept a connection from another voter, by its name, cluster, directory and
//! process.

use std::sync::Arc;

use crate::member::context::VoterContext;
use crate::raft::{Greeting, Hello, HelloRefusal, Introduction, check_identity, id_of_storage};

/// The voter at the other end of an incoming connection.
#[derive(Debug)]
pub(crate) struct Caller {
    pub(crate) hello: Hello,
    pub(crate) introduction: Introduction,
}

impl Caller {
    /// Decides the answer to the hello.
    pub(crate) async fn greet(&self, voter: &Arc<VoterContext>) -> Result<Greeting, HelloRefusal> {
        let hello = &self.hello;
        if let Some(lineage) = newer_lineage(voter, &hello.greeting) {
            voter.directory.supersede(lineage).await;
        }
        let refusal = match check_caller(voter, hello) {
            _ if hello.to != voter.name() => HelloRefusal::OtherVoter { name: voter.name().into() },
            Err(refusal) if !may_be_new_member(voter, &hello.greeting, &refusal) => refusal,
            _ if self.is_duplicate(voter) => HelloRefusal::Duplicate { name: hello.from.clone() },
            _ => match voter.directory.halt_refusal() {
                Some(refusal) => refusal,
                None => return Ok(voter.peers.greeting()),
            },
        };
        Err(refusal)
    }

    /// Returns whether another process answers this voter's pings as the same member. The two would
    /// share one vote.
    pub(crate) fn is_duplicate(&self, voter: &VoterContext) -> bool {
        voter.contacts.get(&self.hello.from).is_some_and(|contact| {
            contact.answers(voter.config.timings.voter_silent)
                && contact
                    .greeting
                    .is_some_and(|known| known.storage == self.hello.greeting.storage)
                && contact.run.is_some_and(|run| run != self.introduction.run)
        })
    }
}

/// Checks that the caller is the member that it claims to be, according to this voter's membership.
fn check_caller(voter: &VoterContext, hello: &Hello) -> Result<(), HelloRefusal> {
    let members = voter.members();
    let known = members.by_name(&hello.from).map(|member| member.id);
    // A voter that is waiting to be added knows no members yet, so any member of a cluster may add
    // it.
    let is_waiting = members.all().next().is_none() && hello.greeting.cluster.is_some();
    let view = voter.node.view();
    let Some(id) = known.or_else(|| is_waiting.then_some(hello.greeting.id)) else {
        // A newer lineage is a more useful reason than an unknown name.
        let refusal = check_identity(&view, hello.greeting.id, &hello.from, &hello.greeting).err();
        let name = palisade_sidecar_metadata::state::name::shorten(&hello.from);
        return Err(match refusal {
            Some(refusal @ HelloRefusal::OlderLineage { .. }) => refusal,
            _ => HelloRefusal::UnknownVoter { name },
        });
    };
    check_identity(&view, id, &hello.from, &hello.greeting)
}

/// Returns whether a rejected caller knows a newer membership than this voter, and so may have been
/// added in the meantime. It may be the leader, and the only voter that can bring this one up to
/// date. A removed voter either knows no newer membership or is harmless, because Raft does not
/// count its vote.
fn may_be_new_member(voter: &VoterContext, theirs: &Greeting, refusal: &HelloRefusal) -> bool {
    let ours = voter.peers.greeting();
    let is_about_members =
        matches!(refusal, HelloRefusal::UnknownVoter { .. } | HelloRefusal::OtherStorage { .. });
    is_about_members
        && ours.cluster.is_some()
        && (ours.cluster, ours.lineage) == (theirs.cluster, theirs.lineage)
        && theirs.membership > ours.membership
        && theirs.id == id_of_storage(theirs.storage)
}

/// Returns the lineage of a caller from the same cluster if it is newer than this voter's. That
/// means that the cluster was recovered without this voter.
fn newer_lineage(voter: &VoterContext, theirs: &Greeting) -> Option<u64> {
    let ours = voter.peers.greeting();
    let is_same_cluster = ours.cluster.is_some() && ours.cluster == theirs.cluster;
    (is_same_cluster && theirs.lineage > ours.lineage).then_some(theirs.lineage)
}
