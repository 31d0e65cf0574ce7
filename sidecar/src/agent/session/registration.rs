//! Registers the node with one voter: sends the directory's history, and records the answer.

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::hello::{Hello, Lane};
use palisade_sidecar_metadata::wire::session::{
    FromNode, FromVoter, Registered, Registration, RegistrationRefusal,
};
use palisade_sidecar_metadata::wire::{NEWEST_VERSION, WireError};

use super::connect;
use super::connect::ConnectError;
use super::lease::use_lease;
use super::state::{SessionEnd, SessionState, SessionTarget};
use crate::agent::config::NodeError;
use crate::agent::context::NodeContext;
use crate::agent::directory::identity::{Membership, NodeIdentity};

/// The reason why a session failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SessionError {
    #[error(transparent)]
    Link(#[from] ConnectError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("the data directory is an old copy")]
    Behind,
    /// Retrying cannot help.
    #[error(transparent)]
    Final(#[from] NodeError),
}

/// An accepted registration.
pub(crate) struct Session {
    pub(crate) stream: Stream,
    pub(crate) generation: u64,
    /// The lineage of the voter's metadata.
    pub(crate) lineage: u64,
    /// The data address that was registered.
    pub(crate) data_address: String,
    /// Whether the voter's metadata has been recovered, and takes a list of the node's streams.
    pub(crate) takes_inventory: bool,
}

pub(crate) fn control_hello(identity: &NodeIdentity) -> Hello {
    Hello {
        lane: Lane::Control,
        cluster: identity.membership.map(|membership| membership.cluster),
        name: identity.name.clone(),
        node: identity.membership.map(|membership| membership.node),
        incarnation: identity.incarnation,
    }
}

/// Registers with a voter. The inner error says why the voter did not open a session.
pub(crate) async fn register(
    context: &NodeContext,
    session: &SessionState,
    voter: &str,
) -> Result<Result<Session, SessionEnd>, SessionError> {
    let identity = context.directory().identity();
    let timings = context.timings();
    let hello = control_hello(&identity);
    let (mut stream, welcome) =
        connect::open(context.connector(), voter, &hello, timings.lease / 4).await?;
    let own = registration(context, &identity);
    let data_address = own.data_address.clone();
    let sent = context.now();
    send(&mut stream, &FromNode::Register(own)).await?;
    // Half a lease is left for finding another voter.
    let registered =
        match within(timings.lease / 2, receive(&mut stream, MESSAGE_BYTES_MAX)).await? {
            FromVoter::Registered(registered) => registered,
            other => return no_session(other).map(Err),
        };
    let incarnation = registered.incarnation;
    let membership = Membership { cluster: registered.cluster, node: registered.node };
    context.directory().record_registration(membership, incarnation).map_err(NodeError::from)?;

    let lineage = registered.at.lineage;
    let Registered { cluster, node, lease_us, renew_every_us, lease_at, .. } = registered;
    let lease = Duration::from_micros(lease_us);
    let renew_every = Duration::from_micros(renew_every_us);
    context.adopt_timings(lease, renew_every);
    // From now on, the lease thread renews with this voter.
    let generation = session.begin(|generation| SessionTarget {
        generation,
        address: voter.to_owned(),
        voter: welcome.name,
        cluster,
        node,
        incarnation,
        lease,
        renew_every,
    });
    if let Some(at) = lease_at {
        use_lease(context, session, sent, at, lease);
    }
    // A new cluster has lineage 1.
    let takes_inventory = lineage > 1 && welcome.version >= NEWEST_VERSION;
    Ok(Ok(Session { stream, generation, lineage, data_address, takes_inventory }))
}

fn registration(context: &NodeContext, identity: &NodeIdentity) -> Registration {
    // Until the data port is open, its address is the configured one. If that has port 0, the node
    // registers again with the port that it got.
    Registration {
        name: identity.name.clone(),
        incarnation: identity.incarnation,
        storage_id: identity.storage_id,
        data_address: context.addresses().advertised_data(),
        admin_address: context.addresses().advertised_admin(),
        rack: context.config().rack.clone(),
        history: context.directory().history().history(),
        host: context.config().host.clone().unwrap_or_default(),
        version: NEWEST_VERSION,
    }
}

fn no_session(answer: FromVoter) -> Result<SessionEnd, SessionError> {
    let reason = match answer {
        FromVoter::Behind => return Err(SessionError::Behind),
        FromVoter::InUse { address } => return Ok(SessionEnd::InUse { address }),
        FromVoter::NotLeading(hint) => return Ok(SessionEnd::NotLeading(hint.leader)),
        #[deny(clippy::wildcard_enum_match_arm, reason = "each refusal needs its own arm")]
        FromVoter::Refused(refusal) => match refusal {
            RegistrationRefusal::Later { reason, retry_after_ms } => {
                return Ok(SessionEnd::Later {
                    pause: Duration::from_millis(retry_after_ms),
                    reason,
                });
            }
            RegistrationRefusal::DeclaredGone => return Ok(SessionEnd::DeclaredGone),
            RegistrationRefusal::Never { reason } => reason,
            RegistrationRefusal::Superseded { .. } => {
                "another process has registered under this name since; stop one of the two"
                    .to_owned()
            }
            other => other.to_string(),
        },
        _ => return Err(WireError::Unexpected { expected: "an answer to the registration" }.into()),
    };
    Err(NodeError::Refused { reason }.into())
}
