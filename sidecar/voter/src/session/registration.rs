//! Decides whether a node that registers gets a session.
//!
//! It must never let a second process replace a node whose session is alive.

use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar_metadata::state::{
    Command, DirectoryCommand, DirectoryHistory, Done, Duty, NodeId, Refusal, RegisterNode,
    StorageId, View,
};
use palisade_sidecar_metadata::status::{Answer, Confirmed};
use palisade_sidecar_metadata::wire::directory::DirectoryAnswer;
use palisade_sidecar_metadata::wire::session::{
    FromVoter, MetadataPoint, NotLeading, Registered, Registration, RegistrationRefusal,
    RenewalOutcome,
};
use palisade_sidecar_metadata::wire::version::{VERSION_17, Versioned};

use super::lease::{self, micros};
use super::server::SessionContext;
use crate::controller::{Presence, Reading, Run};

/// The message that tells a node why it got no session.
pub(super) type NoSession = palisade_sidecar_metadata::wire::directory::VoterMessage;

/// A node that asks for a session.
#[derive(Debug)]
pub(super) struct Applicant {
    pub(super) registration: Registration,
    /// The id that the node remembers. A recovery of the metadata may have lost it.
    pub(super) known_as: Option<NodeId>,
    /// `None` from a node that speaks wire version 9 only.
    pub(super) history: Option<DirectoryHistory>,
    /// `None` from a node of an earlier release.
    pub(super) host: Option<String>,
    /// The node's newest wire version. Releases before version 16 do not say, and count as 9.
    pub(super) version: u8,
}

/// Admits the node's incarnation, and returns it with the parameters of its session.
pub(super) async fn register(
    context: &Arc<SessionContext>,
    applicant: &Applicant,
) -> Result<(Run, Registered), NoSession> {
    let confirmed = confirm(context).await;
    let confirmed = confirmed.map_err(|hint| Versioned::V9(FromVoter::NotLeading(hint)))?;
    let mut at = MetadataPoint { lineage: confirmed.lineage, index: confirmed.index };
    let history = applicant.history.as_ref().filter(|_| context.role.tracks_directories());
    let registration = &applicant.registration;
    let view = context.role.view();
    check_version(&view, applicant)?;
    let host = applicant.host.as_deref().filter(|_| context.role.stores_hosts());
    if host.is_none() && applicant.host.as_ref().is_some_and(|host| !host.is_empty()) {
        return Err(refuse_later(
            "a node's host needs every voter to run this release",
            context.timings.retry_after,
        ));
    }
    let is_registered_start =
        |view: &View| history.is_none_or(|it| view.is_registered_start(&registration.name, it));
    if !is_registered_start(&view) {
        check_name_is_free(context, &view, registration)?;
    }
    let is_current = MetadataPoint { lineage: view.lineage, index: view.index } >= at;
    if !(is_current && is_registered_start(&view) && is_unchanged(&view, registration, host)) {
        at.index = at.index.max(propose(context, applicant, history, host, confirmed.term).await?);
    }
    let view = context.role.view();
    // If the transactions are created after this point, their creation sees this incarnation.
    check_version(&view, applicant)?;
    let node = view.node_by_name(&registration.name).filter(|_| is_registered_start(&view));
    let (Some(node), Some(cluster)) = (node, view.cluster) else {
        return Err(refuse_later(
            "another process has registered meanwhile",
            context.timings.renew,
        ));
    };
    if node.duty == Duty::Waiting {
        let reason = format!("it waits to be admitted: palisade node admit {}", registration.name);
        return Err(refuse_later(&reason, context.timings.retry_after));
    }
    let incarnation = history.map_or(registration.incarnation, |_| node.incarnation);
    let run = Run { node: node.id.0, incarnation };
    Ok((run, begin_session(context, run, cluster.as_u128(), at)))
}

/// Proves that this voter leads, or names the leader. During an election the request waits here, so
/// that a thousand nodes do not retry at voters that are busy with it.
async fn confirm(context: &SessionContext) -> Result<Confirmed, NotLeading> {
    context.role.leader_known(context.timings.lease / 5).await;
    context.confirm().await
}

/// Refuses a node that could not follow the logs with transactions.
fn check_version(view: &View, applicant: &Applicant) -> Result<(), NoSession> {
    if applicant.version < VERSION_17 && view.has_transactions() {
        let name = applicant.registration.name.clone();
        return Err(refuse(Refusal::NodeTooOld { name }, Duration::ZERO));
    }
    Ok(())
}

/// Refuses a new process while the registered one may still be running.
fn check_name_is_free(
    context: &SessionContext,
    view: &View,
    registration: &Registration,
) -> Result<(), NoSession> {
    let Some(node) = view.node_by_name(&registration.name) else { return Ok(()) };
    let is_in_use = match context.leases().presence(node.id, Reading::now()) {
        Presence::Connected => true,
        // Two processes cannot serve at one address, so a plain restart need not wait.
        Presence::Expected => node.data_address != registration.data_address,
        Presence::Absent => false,
    };
    if is_in_use {
        Err(Versioned::V10(DirectoryAnswer::InUse { address: node.data_address.clone() }))
    } else {
        Ok(())
    }
}

/// Returns whether the metadata already has this registration, as when a node has only switched
/// voters.
fn is_unchanged(view: &View, registration: &Registration, host: Option<&str>) -> bool {
    view.node_by_name(&registration.name).is_some_and(|node| {
        !node.gone
            && node.incarnation == registration.incarnation
            && node.storage.0.as_u128() == registration.storage_id
            && node.data_address == registration.data_address
            && node.admin_address == registration.admin_address
            && node.rack == registration.rack
            && view.host(node.id) == host
    })
}

/// Commits the registration, waits until this voter has applied it, and returns its index.
async fn propose(
    context: &SessionContext,
    applicant: &Applicant,
    history: Option<&DirectoryHistory>,
    host: Option<&str>,
    term: u64,
) -> Result<u64, NoSession> {
    let registration = &applicant.registration;
    let register = RegisterNode {
        name: registration.name.clone(),
        rack: registration.rack.clone(),
        incarnation: registration.incarnation,
        storage: StorageId(uuid::Uuid::from_u128(registration.storage_id)),
        data_address: registration.data_address.clone(),
        admin_address: registration.admin_address.clone(),
        known_as: applicant.known_as,
    };
    let timings = context.timings;
    let answer = match history {
        Some(history) => {
            let command = match host {
                Some(host) => {
                    DirectoryCommand::RegisterOnHost(register, history.clone(), host.to_owned())
                }
                None => DirectoryCommand::Register(register, history.clone()),
            };
            context.role.propose_directory_in(term, command, timings.lease / 2).await
        }
        None => {
            context.role.propose_in(term, Command::RegisterNode(register), timings.lease / 2).await
        }
    };
    match answer {
        Answer::Admitted { index, response: Done::NodeRegistered { .. }, .. } => Ok(index),
        Answer::Admitted { .. } => {
            Err(refuse_later("the registration got an unexpected answer", timings.retry_after))
        }
        Answer::Refused { reason: reason @ Refusal::NodeRunning { .. }, .. } => {
            Err(refuse_later(&reason.to_string(), timings.renew))
        }
        Answer::Refused { reason, retry_after, .. } => Err(refuse(reason, retry_after)),
        Answer::Unknown { .. } => Err(refuse_later("the answer was lost", timings.renew)),
    }
}

fn begin_session(
    context: &SessionContext,
    run: Run,
    cluster: u128,
    at: MetadataPoint,
) -> Registered {
    context.leases().register(run, Reading::now());
    // A majority has confirmed this leader since the request arrived, which is all that a renewal
    // needs.
    let lease_at = match lease::renew(context, run) {
        RenewalOutcome::Renewed { at, .. } => Some(at),
        _ => None,
    };
    Registered {
        node: run.node,
        cluster,
        at,
        lease_us: micros(context.timings.lease),
        renew_every_us: micros(context.timings.renew),
        lease_at,
    }
}

fn refuse(reason: Refusal, retry_after: Duration) -> NoSession {
    let refusal = match reason {
        Refusal::DirectoryBehind { .. } => return Versioned::V10(DirectoryAnswer::Behind),
        Refusal::StaleIncarnation { found, given } if found == given => {
            RegistrationRefusal::DeclaredGone
        }
        Refusal::StaleIncarnation { found, .. } => {
            RegistrationRefusal::Superseded { current: found }
        }
        reason if retry_after.is_zero() => {
            RegistrationRefusal::Never { reason: reason.to_string() }
        }
        reason => return refuse_later(&reason.to_string(), retry_after),
    };
    Versioned::V9(FromVoter::Refused(refusal))
}

fn refuse_later(reason: &str, retry_after: Duration) -> NoSession {
    let retry_after_ms = u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX);
    let refusal = RegistrationRefusal::Later { reason: reason.to_owned(), retry_after_ms };
    Versioned::V9(FromVoter::Refused(refusal))
}
