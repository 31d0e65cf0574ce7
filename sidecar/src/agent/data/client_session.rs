//! Serves one client connection after its handshake, on one task, and moves it to the shard that
//! the client asks for.

use std::convert::Infallible;
use std::rc::Rc;

use palisade_engine::io::ByteStream;
use palisade_engine::io::transport::{Connection, DetachedConnection};
use palisade_sidecar_metadata::net::connection_limit::ConnectionSlot;
use palisade_sidecar_metadata::security::{Action, Caller};
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::data::{ADVERTISED_NODES_MAX, Response, UNTRACKED};
use tokio::sync::{Notify, mpsc};

use super::requests::{Requests, RequestsEnd};
use super::responses::{REQUESTS_IN_FLIGHT_MAX, Responses};
use super::server::ConnectionError;
use super::shard_port::ShardPort;

/// What a client has gained in its handshake.
#[derive(Debug)]
pub(super) struct Client {
    /// The slot is held until the last response is sent, because a stopping node waits for all
    /// slots.
    pub(super) admitted: ConnectionSlot,
    pub(super) caller: Caller,
}

/// A client's connection that is being moved to another shard.
#[derive(Debug)]
pub(super) struct Handover {
    pub(super) connection: DetachedConnection,
    pub(super) client: Client,
    /// The number of the request that asked for the shard.
    pub(super) number: u64,
}

/// One client's connection.
pub(super) struct ClientSession<C> {
    stream: ByteStream<C>,
    port: Rc<ShardPort>,
    client: Client,
}

impl<C: Connection> ClientSession<C> {
    pub(super) fn new(connection: C, port: Rc<ShardPort>, client: Client) -> ClientSession<C> {
        ClientSession { stream: ByteStream::new(connection), port, client }
    }

    /// Serves a connection that this shard has accepted. `shards` has the inbox of each shard,
    /// which the limit on clients bounds.
    pub(super) async fn serve(
        mut self,
        shards: &[mpsc::UnboundedSender<Handover>],
    ) -> Result<(), ConnectionError> {
        let RequestsEnd::Attach { shard, number } = self.run(None).await? else { return Ok(()) };
        let may_move = shard != self.port.index.0 && self.stream.buffered_bytes() == 0;
        if let Some(inbox) = shards.get(shard).filter(|_| may_move)
            && let Some(connection) = self.stream.connection().detach()
        {
            // If the shard has ended, the connection closes.
            drop(inbox.send(Handover { connection, client: self.client, number }));
            return Ok(());
        }
        self.serve_attached(number).await
    }

    /// Responds to the request `number`, which asked for a shard, and serves the rest.
    pub(super) async fn serve_attached(mut self, number: u64) -> Result<(), ConnectionError> {
        self.run(Some(number)).await.map(drop)
    }

    async fn run(&mut self, attached: Option<u64>) -> Result<RequestsEnd, ConnectionError> {
        let ClientSession { stream, port, client: Client { admitted, caller } } = self;
        let connection = stream.connection().clone();
        let responses = Responses::new(admitted);
        if let Some(number) = attached {
            let shards = u32::try_from(port.engine.shards()).expect("there are few shards");
            responses.respond(number, Response::Attached { shards });
        }
        let watch_nodes = Notify::new();
        let mut stopping = port.service.context.lifecycle().watch_stop();
        let receiving = async {
            let requests = Requests::new(stream, port, caller, &responses);
            tokio::select! {
                biased;
                () = raised(&mut stopping) => {}
                end = requests.receive(admitted, &watch_nodes, attached.is_none()) => return end,
                never = send_node_lists(port, caller, &responses, &watch_nodes) => match never {},
            }
            responses.wait_below(1).await;
            Ok(RequestsEnd::Closed)
        };
        tokio::select! {
            biased;
            end = receiving => end,
            failed = responses.send(&connection, port) => failed.map(|never| match never {}),
            () = admitted.evicted() => Ok(RequestsEnd::Closed),
        }
    }
}

/// Once the client has `asked`, sends it the addresses of the other nodes, and again after each
/// change, while it has the right to know them.
async fn send_node_lists(
    port: &ShardPort,
    caller: &Caller,
    responses: &Responses<'_>,
    asked: &Notify,
) -> Infallible {
    asked.notified().await;
    let mut peers = port.service.peers.watch();
    let mut sent = Vec::new();
    loop {
        responses.wait_below(REQUESTS_IN_FLIGHT_MAX).await;
        let addresses: Vec<String> = {
            let peers = peers.borrow_and_update();
            // The newest nodes are the least likely to have been retired.
            let newest = peers.values().rev().take(ADVERTISED_NODES_MAX);
            newest.map(|peer| peer.address.clone()).collect()
        };
        if addresses != sent && caller.check(Action::FindNodes).is_ok() {
            sent.clone_from(&addresses);
            responses.respond(UNTRACKED, Response::Nodes(addresses));
        }
        if peers.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
