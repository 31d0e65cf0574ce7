//! Decides whether a node that registers gets a session.
//!
//! It must never let a second process replace a node whose session is alive.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::state::{Command, Done, Duty, Refusal, RegisterNode, View};
use palisade_sidecar_metadata::status::{Answer, Confirmed};
use palisade_sidecar_metadata::wire::session::{
    FromVoter, MetadataPoint, NotLeading, Registered, Registration, RegistrationRefusal,
    RenewalOutcome,
};

use super::lease::{self, micros};
use super::server::SessionContext;
use crate::controller::{Presence, Reading, Run};

/// The message that tells a node why it got no session.
type NoSession = FromVoter;

/// Admits the node's incarnation, and returns the parameters of its session. `known_as` is the id
/// that the node remembers, which a recovery of the metadata may have lost.
pub(super) async fn register(
    context: &Arc<SessionContext>,
    registration: &Registration,
    known_as: Option<NodeId>,
) -> Result<Registered, NoSession> {
    let confirmed = confirm(context).await;
    let confirmed = confirmed.map_err(FromVoter::NotLeading)?;
    let mut at = MetadataPoint { lineage: confirmed.lineage, index: confirmed.index };
    let view = context.role.view();
    let is_registered_start =
        |view: &View| view.is_registered_start(&registration.name, &registration.history);
    if !is_registered_start(&view) {
        check_name_is_free(context, &view, registration)?;
    }
    let is_current = MetadataPoint { lineage: view.lineage, index: view.index } >= at;
    if !(is_current && is_registered_start(&view) && is_unchanged(&view, registration)) {
        at.index = at.index.max(propose(context, registration, known_as, confirmed.term).await?);
    }
    let view = context.role.view();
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
    let run = Run { node: node.id, incarnation: node.incarnation };
    Ok(begin_session(context, run, cluster.as_u128(), at))
}

/// Proves that this voter leads, or names the leader. During an election the request waits here, so
/// that a thousand nodes do not retry at voters that are busy with it.
async fn confirm(context: &SessionContext) -> Result<Confirmed, NotLeading> {
    context.role.leader_known(context.timings.lease / 5).await;
    context.confirm().await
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
    if is_in_use { Err(FromVoter::InUse { address: node.data_address.clone() }) } else { Ok(()) }
}

/// Returns whether the metadata already has this registration, as when a node has only switched
/// voters.
fn is_unchanged(view: &View, registration: &Registration) -> bool {
    view.node_by_name(&registration.name).is_some_and(|node| {
        !node.gone
            && node.incarnation == registration.incarnation
            && node.storage.0 == registration.storage_id
            && node.data_address == registration.data_address
            && node.admin_address == registration.admin_address
            && node.rack == registration.rack
            && view.host(node.id) == Some(&registration.host)
    })
}

/// Commits the registration, waits until this voter has applied it, and returns its index.
async fn propose(
    context: &SessionContext,
    registration: &Registration,
    known_as: Option<NodeId>,
    term: u64,
) -> Result<u64, NoSession> {
    let register = RegisterNode {
        name: registration.name.clone(),
        rack: registration.rack.clone(),
        incarnation: registration.incarnation,
        storage: StorageId(registration.storage_id),
        data_address: registration.data_address.clone(),
        admin_address: registration.admin_address.clone(),
        known_as,
    };
    let timings = context.timings;
    let history = registration.history.clone();
    let command =
        Command::StartNode { node: register, history, host: Some(registration.host.clone()) };
    match context.role.propose_in(term, command, timings.lease / 2).await {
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
        incarnation: run.incarnation,
    }
}

fn refuse(reason: Refusal, retry_after: Duration) -> NoSession {
    let refusal = match reason {
        Refusal::DirectoryBehind { .. } => return FromVoter::Behind,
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
    FromVoter::Refused(refusal)
}

fn refuse_later(reason: &str, retry_after: Duration) -> NoSession {
    let retry_after_ms = u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX);
    let refusal = RegistrationRefusal::Later { reason: reason.to_owned(), retry_after_ms };
    FromVoter::Refused(refusal)
}
