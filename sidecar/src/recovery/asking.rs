//! Whether the voters that are thought to be lost are: each is asked once where it was last known to be.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::new_lineage::RecoveryError;
use crate::raft::{
    CallError, HelloRefusal, Identity, Member, PeerReport, Peers, Request, Response, StateMachine,
};

/// How long each voter has to answer before it counts as lost.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// What became of one voter.
#[derive(Debug)]
enum Heard {
    /// Nobody answers there, or somebody else: another voter, another cluster, a new disk. Or it
    /// has halted.
    Lost,
    /// It runs on its own disk.
    Live { leads: bool },
    /// It runs in this cluster and keeps the one who asks out.
    Refused(HelloRefusal),
}

/// Checks that `members` cannot be a majority without the directory that asks, nor with it, and that none of them knows a
/// history in which that directory has no place.
pub(super) async fn expect_no_majority(
    directory: &Path,
    identity: Identity,
    machine: StateMachine,
    members: &[Member],
) -> Result<(), RecoveryError> {
    let own_id = identity.id;
    let answers = ask_all(identity, machine, members.iter().filter(|m| m.id != own_id)).await;
    let mut live = Vec::new();
    for (name, heard) in answers {
        match heard {
            Heard::Lost => {}
            Heard::Live { leads: true } => return Err(RecoveryError::LeaderIsThere { name }),
            Heard::Live { leads: false } => live.push(name),
            Heard::Refused(HelloRefusal::OlderLineage { lineage }) => {
                let path = directory.to_owned();
                return Err(RecoveryError::Superseded { path, lineage });
            }
            Heard::Refused(refusal) => {
                return Err(RecoveryError::KeptOut { name, reason: refusal.to_string() });
            }
        }
    }
    if live.len() + 1 > members.len() / 2 && !live.is_empty() {
        return Err(RecoveryError::MajorityIsThere { live });
    }
    Ok(())
}

/// Checks that none of `members` runs in the cluster that `identity` names.
pub(super) async fn expect_nobody(
    identity: Identity,
    machine: StateMachine,
    members: &[Member],
) -> Result<(), RecoveryError> {
    let answers = ask_all(identity, machine, members.iter()).await;
    let is_live = |heard: &Heard| !matches!(heard, Heard::Lost);
    let live = answers.into_iter().filter(|(_, heard)| is_live(heard));
    let live: Vec<_> = live.map(|(name, _)| name).collect();
    if live.is_empty() { Ok(()) } else { Err(RecoveryError::ClusterIsThere { live }) }
}

async fn ask_all<'m>(
    identity: Identity,
    machine: StateMachine,
    members: impl Iterator<Item = &'m Member>,
) -> Vec<(String, Heard)> {
    let peers = Peers::new(identity, machine, BTreeMap::new(), None, ANSWER_WITHIN, ANSWER_WITHIN);
    let asked = members.map(async |member| (member.name.clone(), ask(&peers, member).await));
    futures_util::future::join_all(asked).await
}

async fn ask(peers: &Peers, member: &Member) -> Heard {
    let ping = Request::Ping(PeerReport::default());
    match peers.call(member, ping, ANSWER_WITHIN).await {
        Ok(Response::Ping(report)) => Heard::Live { leads: report.leads },
        // It greeted, so it runs; a voter that has given way closes at the first question.
        Ok(_)
        | Err(
            CallError::Lost { .. } | CallError::Unfitting { .. } | CallError::RolledBack { .. },
        ) => Heard::Live { leads: false },
        Err(CallError::Refused { source, .. }) => match source {
            HelloRefusal::OtherVoter { .. }
            | HelloRefusal::OtherCluster { .. }
            | HelloRefusal::Halted { .. } => Heard::Lost,
            refusal => Heard::Refused(refusal),
        },
        Err(
            CallError::Connect { .. }
            | CallError::TimedOut { .. }
            | CallError::NoAddress { .. }
            | CallError::Halted
            | CallError::NotTheMember { .. },
        ) => Heard::Lost,
    }
}
