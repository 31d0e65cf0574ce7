//! The start of a connection to the data port: TLS, and the first frames, which say whether a
//! client or another node has connected. Nothing is served before the peer is authenticated.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::cluster::{LinkError, is_hello};
use palisade_engine::io::tls::SecureConnection;
use palisade_engine::io::transport::{Connection, TransportError};
use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, ConnectionSlot};
use palisade_sidecar_metadata::net::refusals::log_refusal;
use palisade_sidecar_metadata::security::Caller;
use palisade_sidecar_metadata::wire::data::{Request, Response, head, split};
use palisade_sidecar_metadata::wire::directory::PeerRequest;
use palisade_sidecar_metadata::wire::frame::HELLO_BYTES_MAX;
use palisade_sidecar_metadata::wire::hello::{HelloAnswer, HelloRefusal, Lane, Welcome};
use palisade_sidecar_metadata::wire::port::Port;
use palisade_sidecar_metadata::wire::users::Login;
use palisade_sidecar_metadata::wire::{HELLO_VERSION, NEWEST_VERSION, WireError, decode, encode};

use super::client_session::Client;
use super::member_requests::MemberRequest;
use super::server::{ConnectionError, DataService};
use super::shard_port::ShardPort;
use crate::agent::directory::rollback;

/// The time for TLS and the hello together.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Handshake<'a> {
    pub(super) port: &'a ShardPort,
    pub(super) slot: ConnectionSlot,
}

/// A connection whose hello has arrived.
struct Opened<C> {
    connection: SecureConnection<C>,
    token: Option<String>,
    hello: Bytes,
}

impl Handshake<'_> {
    /// Returns a client that was welcomed. Any other connection is served to its end.
    pub(super) async fn run<C: Connection>(
        self,
        connection: C,
    ) -> Result<Option<(SecureConnection<C>, Client)>, ConnectionError> {
        let Handshake { port, slot } = self;
        let service = &port.service;
        let runtime = &port.runtime;
        let Opened { connection, token, hello } = tokio::select! {
            biased;
            opened = open(connection, service) => opened?,
            () = runtime.sleep(HELLO_TIMEOUT) => return Ok(None),
            () = slot.evicted() => return Ok(None),
        };
        if is_hello(&hello) {
            drop(slot);
            return serve_replica(port, connection, hello).await.map(|()| None);
        }
        if let Ok(request @ PeerRequest::Compare { from, .. }) = decode(&hello) {
            // A false comparison would make this node give up its replicas.
            let peer = connection.peer_identity();
            let name = service.peers.known_name(from);
            let checked = service.access.security().check_member(&peer, name.as_deref());
            checked
                .map_err(|error| ConnectionError::Refused(unauthenticated(&connection, &error)))?;
            if let Some(answer) = rollback::answer_peer(&service.context, request) {
                connection.send(vec![encode(&answer).into()]).await?;
                return Ok(None);
            }
        }
        if let Some(request) = MemberRequest::decode(&hello) {
            // This takes no client's place, so it works at the connection limit.
            let checked = service.access.security().check_member(&connection.peer_identity(), None);
            checked
                .map_err(|error| ConnectionError::Refused(unauthenticated(&connection, &error)))?;
            return tokio::select! {
                biased;
                answered = request.answer(&connection, port) => answered.map(|()| None),
                () = runtime.sleep(HELLO_TIMEOUT) => Ok(None),
                () = slot.evicted() => Ok(None),
            };
        }
        let caller = service.access.authenticate(&connection.peer_identity(), token.as_deref());
        let client = match caller {
            Ok(caller) => tokio::select! {
                biased;
                client = admit(port, caller) => client,
                () = slot.evicted() => return Ok(None),
            },
            Err(error) => Err(unauthenticated(&connection, &error)),
        };
        drop(slot);
        let client = answer_hello(&connection, service, hello, client).await?;
        Ok(Some((connection, client)))
    }
}

async fn open<C: Connection>(
    connection: C,
    service: &DataService,
) -> Result<Opened<C>, ConnectionError> {
    let peer = connection.peer();
    let accepted = SecureConnection::accept(connection, service.access.security().tls()).await;
    let connection = accepted.inspect_err(|error| log_refusal(peer, error))?;
    let first = receive_small(&connection).await?;
    Ok(match decode(&first) {
        Ok(Login { token }) => {
            Opened { hello: receive_small(&connection).await?, token: Some(token), connection }
        }
        Err(_) => Opened { connection, token: None, hello: first },
    })
}

async fn receive_small(connection: &impl Connection) -> Result<Bytes, ConnectionError> {
    let frame = connection.receive_up_to(HELLO_BYTES_MAX).await;
    // The first bytes of another port's protocol were parsed as a length. The oversized frame has
    // closed the connection, so the caller cannot be sent this refusal.
    if let Err(TransportError::FrameTooLarge { bytes, .. }) = frame
        && let Some(wanted) =
            u32::try_from(bytes).ok().and_then(|it| Port::wanted_by(it.to_le_bytes()))
    {
        return Err(ConnectionError::Refused(HelloRefusal::OtherPort {
            reached: Port::Data,
            wanted,
        }));
    }
    Ok(frame?.ok_or(WireError::Closed)?)
}

async fn serve_replica<C: Connection>(
    port: &ShardPort,
    connection: SecureConnection<C>,
    hello: Bytes,
) -> Result<(), ConnectionError> {
    let links = &port.service.connections.links;
    let Some(_slot) = links.reserve() else {
        return Err(ConnectionError::Refused(HelloRefusal::TooMany { connections: links.limit() }));
    };
    let served = port.engine.replica_port().serve(port.runtime.clone(), connection, hello).await;
    if let Err(LinkError::NotAMember { address, source }) = &served {
        log_refusal(*address, source);
    }
    Ok(served?)
}

async fn admit(port: &ShardPort, caller: Caller) -> Result<Client, HelloRefusal> {
    let clients = &port.service.connections.clients;
    let sleep = |pause| port.runtime.sleep(pause);
    let admitted = clients.admit(ConnectionLimit::ADMIT_WITHIN, sleep).await;
    let is_full = HelloRefusal::TooMany { connections: clients.limit() };
    Ok(Client { admitted: admitted.ok_or(is_full)?, caller })
}

fn unauthenticated(connection: &impl Connection, error: &dyn std::fmt::Display) -> HelloRefusal {
    log_refusal(connection.peer(), error);
    HelloRefusal::Unauthenticated { reason: error.to_string() }
}

/// Validates a client's hello and answers it. After an error the connection must be closed.
async fn answer_hello(
    connection: &impl Connection,
    service: &DataService,
    hello: Bytes,
    client: Result<Client, HelloRefusal>,
) -> Result<Client, ConnectionError> {
    let identity = service.context.directory().identity();
    let membership = identity.membership;
    let (cluster, node) = membership.map_or((0, 0), |known| (known.cluster, known.node.get()));
    let (number, checked) = match split::<Request>(hello) {
        Ok((number, Request::Hello(hello), _)) => (number, hello.check(cluster, &[Lane::Data])),
        Ok((number, ..)) => (number, Err(HelloRefusal::Lane { asked: Lane::Control })),
        // A client of another release learns this node's wire version from the first byte of the
        // response.
        Err(WireError::UnknownMessage { version }) => {
            (0, Err(HelloRefusal::Version { yours: version, mine: HELLO_VERSION }))
        }
        Err(error) => return Err(error.into()),
    };
    let client = match client {
        // Another refusal would tell a stranger the cluster's id.
        Err(HelloRefusal::Unauthenticated { .. }) => client,
        _ => checked.and(client),
    };
    let answer = match &client {
        Ok(_) => HelloAnswer::Welcome(Welcome {
            cluster,
            name: identity.name,
            node,
            incarnation: identity.incarnation,
            version: NEWEST_VERSION,
        }),
        Err(refusal) => HelloAnswer::Refused(refusal.clone()),
    };
    connection.send(vec![head(number, &Response::Hello(answer))]).await?;
    client.map_err(ConnectionError::Refused)
}
