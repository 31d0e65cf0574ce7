//! Accepts the connections of nodes, checks their hello, and passes each to the handler for its
//! kind, within that kind's connection limit.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, ConnectionSlot};
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::net::handshakes::serve_handshake;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::net::refusals::log_refusal;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::state::{Node, View};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer, HelloRefusal, Lane, Welcome};
use palisade_sidecar_metadata::wire::{HELLO_VERSION, WireError};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::server::SessionContext;
use super::{control, lease, lookup};
use crate::member::IncomingSessions;

/// The number of connections of each kind that one voter serves: enough for a thousand nodes, and
/// as many that are about to close. Each kind has its own slots. A low limit on open files reduces
/// the number.
pub const LANES_MAX: usize = 2_048;
/// The number of connections that may be waiting for their hello.
const PENDING_HANDSHAKES_MAX: usize = 1_024;
/// The time that a new connection has to send its hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection slots for each kind of connection.
#[derive(Debug)]
pub(super) struct ConnectionSlots {
    lease: ConnectionLimit,
    control: ConnectionLimit,
    lookup: ConnectionLimit,
    full: RareWarning,
}

impl ConnectionSlots {
    pub(super) fn new(ports: &Ports) -> ConnectionSlots {
        let descriptors = Descriptors::of_process();
        let limit = |lanes_max| ports.add_limit("voter", descriptors.for_lane(lanes_max));
        ConnectionSlots {
            lease: limit(LANES_MAX),
            control: limit(LANES_MAX),
            // Each node has an extra look-up connection to every voter for its health reports.
            lookup: limit(2 * LANES_MAX),
            full: RareWarning::default(),
        }
    }

    fn of(&self, lane: Lane) -> &ConnectionLimit {
        match lane {
            Lane::Lease => &self.lease,
            Lane::Control => &self.control,
            Lane::Lookup | Lane::Data => &self.lookup,
        }
    }
}

/// Serves connections until the server stops.
pub(super) async fn run(
    context: Arc<SessionContext>,
    mut connections: IncomingSessions,
    mut stopped: watch::Receiver<bool>,
) {
    let handshakes_max = Descriptors::of_process().for_handshakes(PENDING_HANDSHAKES_MAX);
    let handshakes = context.role.ports().add_limit("voter", handshakes_max);
    let mut lanes = JoinSet::new();
    loop {
        let connection = tokio::select! {
            connection = connections.next() => connection,
            () = raised(&mut stopped) => break,
            Some(_ended) = lanes.join_next() => continue,
        };
        let Some((stream, from)) = connection else { break };
        let context = context.clone();
        serve_handshake(&handshakes, &mut lanes, |handshake| async move {
            if let Err(error) = serve(&context, (stream, from), handshake).await {
                tracing::debug!(%from, %error, "a session connection ended");
            }
        })
        .await;
    }
    lanes.shutdown().await;
}

async fn serve(
    context: &Arc<SessionContext>,
    (mut stream, from): (Stream, SocketAddr),
    handshake: ConnectionSlot,
) -> Result<(), WireError> {
    let hello: Hello = match within(HELLO_TIMEOUT, receive(&mut stream, HELLO_BYTES_MAX)).await {
        // The node runs another release. The first byte of the answer tells it this voter's
        // version.
        Err(WireError::UnknownMessage { version }) => {
            let refusal = HelloRefusal::Version { yours: version, mine: HELLO_VERSION };
            return send(&mut stream, &HelloAnswer::Refused(refusal)).await;
        }
        hello => hello?,
    };
    let security = context.role.security();
    if let Err(error) = security.check_member(&stream.peer_identity(), Some(&hello.name)) {
        log_refusal(from, &error);
        let refusal = HelloRefusal::Unauthenticated { reason: error.to_string() };
        return send(&mut stream, &HelloAnswer::Refused(refusal)).await;
    }
    let view = context.role.view();
    let Some(cluster) = view.cluster.map(|cluster| cluster.as_u128()) else {
        return send(&mut stream, &HelloAnswer::Refused(HelloRefusal::NotReady)).await;
    };
    if let Err(refusal) = check(&hello, cluster, &view) {
        tracing::warn!(name = ?hello.name, %refusal, "refused a session");
        return send(&mut stream, &HelloAnswer::Refused(refusal)).await;
    }
    // Any client may open a look-up connection and leave it idle, so it stays evictable unless it
    // belongs to a node.
    let _handshake = (hello.lane == Lane::Lookup && hello.node.is_none()).then_some(handshake);
    let Some(_slot) = context.slots.of(hello.lane).reserve() else {
        if context.slots.full.is_due() {
            tracing::warn!(
                name = ?hello.name, lane = ?hello.lane,
                "refused a session: too many connections; a higher limit on open files may \
                 allow more"
            );
        }
        let refusal = HelloRefusal::TooMany { connections: context.slots.of(hello.lane).limit() };
        return send(&mut stream, &HelloAnswer::Refused(refusal)).await;
    };
    let welcome = Welcome::of_voter(cluster, context.role.name());
    send(&mut stream, &HelloAnswer::Welcome(welcome)).await?;
    match hello.lane {
        Lane::Control => {
            on_side_runtime(context, control::serve(context.clone(), stream, hello)).await
        }
        Lane::Lease => lease::serve(context, stream, &hello).await,
        Lane::Lookup => {
            on_side_runtime(context, lookup::serve(context.clone(), stream, hello)).await
        }
        Lane::Data => Ok(()),
    }
}

/// Serves a connection on the side runtime, where it cannot delay a lease. Dropping the future
/// aborts it.
async fn on_side_runtime(
    context: &SessionContext,
    lane: impl Future<Output = Result<(), WireError>> + Send + 'static,
) -> Result<(), WireError> {
    let mut task = JoinSet::new();
    task.spawn_on(lane.boxed(), &context.side);
    match task.join_next().await {
        Some(Err(error)) => Err(WireError::Io(std::io::Error::other(error))),
        Some(Ok(outcome)) => outcome,
        None => Ok(()),
    }
}

fn check(hello: &Hello, cluster: u128, view: &View) -> Result<(), HelloRefusal> {
    hello.check(cluster, &[Lane::Control, Lane::Lease, Lane::Lookup])?;
    let known = hello.node.and_then(|node| view.node(node));
    // A restored directory has an old incarnation. Its registration decides whether it is accepted.
    let is_old = |node: &Node| hello.lane != Lane::Control && node.incarnation > hello.incarnation;
    match known {
        Some(node) if node.name != hello.name || is_old(node) => {
            Err(HelloRefusal::Incarnation { incarnation: hello.incarnation })
        }
        _ => Ok(()),
    }
}
