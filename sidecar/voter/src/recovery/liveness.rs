//! Checks that the voters presumed lost really are, by pinging each once at its last known address.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use palisade_sidecar_metadata::security::Credentials;
use palisade_sidecar_metadata::wire::connector::Connector;

use super::new_lineage::RecoveryError;
use crate::raft::{
    CallError, HelloRefusal, Identity, Member, PeerReport, Peers, Request, Response, StateMachine,
};

/// How long each voter has to respond before it counts as lost.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of probing one voter.
#[derive(Debug)]
enum Liveness {
    /// The voter does not respond or has halted, or the address now has another voter, cluster or
    /// disk.
    Lost,
    /// The voter is running on its own disk.
    Live { leads: bool },
    /// The voter is running in this cluster and rejects the caller.
    Refused(HelloRefusal),
}

/// Checks that `members` cannot form a majority, with or without the calling directory, and that no
/// running member rejects that directory.
pub(super) async fn check_no_majority(
    directory: &Path,
    identity: Identity,
    machine: StateMachine,
    members: &[Member],
    credentials: Credentials,
) -> Result<(), RecoveryError> {
    let own_id = identity.id;
    let others = members.iter().filter(|member| member.id != own_id);
    let answers = probe_all(identity, machine, others, credentials).await;
    let mut live = Vec::new();
    for (name, liveness) in answers {
        match liveness {
            Liveness::Lost => {}
            Liveness::Live { leads: true } => return Err(RecoveryError::LeaderIsThere { name }),
            Liveness::Live { leads: false } => live.push(name),
            Liveness::Refused(HelloRefusal::OlderLineage { lineage }) => {
                let path = directory.to_owned();
                return Err(RecoveryError::Superseded { path, lineage });
            }
            Liveness::Refused(refusal) => {
                return Err(RecoveryError::KeptOut { name, reason: refusal.to_string() });
            }
        }
    }
    if live.len() + 1 > members.len() / 2 && !live.is_empty() {
        return Err(RecoveryError::MajorityIsThere { live });
    }
    Ok(())
}

/// Checks that none of `members` is running in the cluster that `identity` names.
pub(super) async fn check_none_running(
    identity: Identity,
    machine: StateMachine,
    members: &[Member],
) -> Result<(), RecoveryError> {
    // A voter that requires TLS refuses this probe, which also shows that it is running.
    let answers = probe_all(identity, machine, members.iter(), Credentials::default()).await;
    let is_live = |liveness: &Liveness| !matches!(liveness, Liveness::Lost);
    let live = answers.into_iter().filter(|(_, liveness)| is_live(liveness));
    let live: Vec<_> = live.map(|(name, _)| name).collect();
    if live.is_empty() { Ok(()) } else { Err(RecoveryError::ClusterIsThere { live }) }
}

async fn probe_all<'m>(
    identity: Identity,
    machine: StateMachine,
    members: impl Iterator<Item = &'m Member>,
    credentials: Credentials,
) -> Vec<(String, Liveness)> {
    let is_tls = credentials.tls().is_some();
    let [peers, plaintext] = [credentials, Credentials::default()].map(|credentials| {
        let connector = Connector::new(credentials);
        let wait = RESPONSE_TIMEOUT;
        Peers::new(identity.clone(), machine.clone(), BTreeMap::new(), None, connector, wait, wait)
    });
    let asked = members.map(async |member| {
        let liveness = match probe_member(&peers, member).await {
            Ok(liveness) => liveness,
            // The error does not tell a refused certificate from a proxy whose voter is gone: both
            // can break the connection. A running voter answers plaintext, if only to refuse it.
            Err(error) if is_tls => match probe_member(&plaintext, member).await {
                Ok(Liveness::Lost) | Err(_) => Liveness::Lost,
                Ok(_) => {
                    Liveness::Refused(HelloRefusal::Unauthenticated { reason: error.to_string() })
                }
            },
            Err(_) => Liveness::Lost,
        };
        (member.name.clone(), liveness)
    });
    futures_util::future::join_all(asked).await
}

async fn probe_member(peers: &Peers, member: &Member) -> Result<Liveness, CallError> {
    let ping = Request::Ping(PeerReport::default());
    liveness_of(peers.call(member, ping, RESPONSE_TIMEOUT).await)
}

/// Interprets the response to a ping. Returns the error if there was no response.
fn liveness_of(called: Result<Response, CallError>) -> Result<Liveness, CallError> {
    Ok(match called {
        Ok(Response::Ping(report)) => Liveness::Live { leads: report.leads },
        // The handshake succeeded, so the voter is running. A superseded voter closes the
        // connection at the first request.
        Ok(_)
        | Err(
            CallError::Lost { .. } | CallError::Unfitting { .. } | CallError::RolledBack { .. },
        ) => Liveness::Live { leads: false },
        Err(CallError::Refused { source, .. }) => match source {
            HelloRefusal::OtherVoter { .. }
            | HelloRefusal::OtherCluster { .. }
            | HelloRefusal::Halted { .. } => Liveness::Lost,
            refusal => Liveness::Refused(refusal),
        },
        // The response has another member's certificate, or another protocol.
        Err(CallError::Connect { source, .. }) if source.kind() == ErrorKind::Other => {
            Liveness::Lost
        }
        Err(CallError::NoAddress { .. } | CallError::Halted | CallError::NotTheMember { .. }) => {
            Liveness::Lost
        }
        Err(error @ (CallError::Connect { .. } | CallError::TimedOut { .. })) => return Err(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A voter that refuses a certificate can cause any of these errors.
    #[test]
    fn broken_connection_does_not_show_that_a_voter_is_lost() {
        use ErrorKind::{BrokenPipe, ConnectionReset, InvalidData, TimedOut, UnexpectedEof};
        for kind in [BrokenPipe, ConnectionReset, InvalidData, TimedOut, UnexpectedEof] {
            let name = "v1".to_owned();
            let address = "v1:7001".to_owned();

            let liveness =
                liveness_of(Err(CallError::Connect { name, address, source: kind.into() }));

            assert!(liveness.is_err(), "{kind}: {liveness:?}");
        }
    }
}
