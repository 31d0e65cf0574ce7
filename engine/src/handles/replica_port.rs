//! Serves inbound connections from other replicas, and routes each message to the shard of its
//! partition.
//!
//! This file contains no protocol rules. It holds a weak reference to the engine, so a connection
//! does not keep the engine open.

use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select;
use palisade_engine_format::DirectoryMode;
use palisade_engine_format::id::{Epoch, PartitionId};
use palisade_engine_io::disk::Disk;
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::tls::SecureConnection;
use palisade_engine_io::transport::{
    Connection, DetachedConnection, Listener, Transport, TransportError,
};
use palisade_engine_io::{Environment, ShardMain};
use palisade_engine_protocol::{Begin, Body, Hello, Message, Unable};
use palisade_engine_store::PartitionSettings;
use tokio::sync::oneshot;

use super::{Engine, EngineShared, ShardIndex, SpawnError};
use crate::partition::{GateState, PromiseError, PromiseRequest, Promised};
use crate::replica::connection::{HANDSHAKE_TIMEOUT, HELLO_BYTES_MAX, LinkError, run_connection};
use crate::replica::outbox::Outbox;
use crate::shard::{Request, find_local, shard_of};

/// How long to pause after `accept` fails.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// How long to back off after an I/O error prevented the creation of a replica.
const CREATE_RETRY_AFTER: Duration = Duration::from_secs(5);

/// Serves connections from other replicas. It is cheap to clone and does not keep the engine open.
#[derive(Clone, Debug)]
pub struct ReplicaPort {
    engine: Weak<EngineShared>,
    hello: Hello,
}

/// An error from [`Engine::listen_for_replicas`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The address could not be bound.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The listener task could not be started on the shard.
    #[error(transparent)]
    Shard(#[from] SpawnError),
}

impl Engine {
    /// Returns the handler of replica connections, for a process that runs its own listener.
    ///
    /// A connection comes from a replica if its first frame satisfies
    /// [`is_hello`](crate::cluster::is_hello).
    #[must_use]
    pub fn replica_port(&self) -> ReplicaPort {
        let identity = &self.shared.identity;
        let cluster = match identity.mode {
            DirectoryMode::Standalone => 0,
            DirectoryMode::Cluster { cluster } => cluster,
        };
        let hello = Hello { cluster, node: identity.node, storage: identity.storage };
        ReplicaPort { engine: Arc::downgrade(&self.shared.engine), hello }
    }

    /// Listens for other replicas on a dedicated port, and returns the bound address.
    ///
    /// Use this if the process has no listener of its own to share. Port 0 picks a free port. The
    /// listener closes with the engine.
    ///
    /// # Errors
    ///
    /// Returns a [`ListenError`] if the address cannot be bound or the shard cannot start the task.
    pub async fn listen_for_replicas(
        &self,
        address: SocketAddr,
    ) -> Result<SocketAddr, ListenError> {
        let (started, answer) = oneshot::channel();
        let listening =
            ReplicaTask { port: self.replica_port(), job: Job::Listen { address, started } };
        self.spawn(ShardIndex(0), self.shared.environment.replica_task(listening))?;
        match answer.await {
            Ok(listening) => Ok(listening?),
            Err(_dropped) => Err(SpawnError::Closed.into()),
        }
    }
}

impl ReplicaPort {
    /// Serves one connection until it ends. `first` is the connection's first frame, which the
    /// caller has already received. After
    /// [`Gate::secure_peers`](crate::cluster::Gate::secure_peers), pass a [`SecureConnection`].
    ///
    /// If the peer has as many shards as this engine, the connection moves to the shard of its
    /// partitions. Dropping the future still ends it.
    ///
    /// # Errors
    ///
    /// Returns a [`LinkError`] if the connection ended for any reason other than the peer closing
    /// it.
    pub async fn serve<C: Connection>(
        &self,
        runtime: Rc<dyn Runtime>,
        connection: C,
        first: Bytes,
    ) -> Result<(), LinkError> {
        let hello = Hello::decode(&first)?;
        if hello.cluster != self.hello.cluster {
            return Err(LinkError::OtherCluster { address: connection.peer() });
        }
        let Some(gate) = self.gate() else { return Ok(()) };
        let checked = gate.check_peer(hello.node, &connection.peer_identity());
        checked.map_err(|source| LinkError::NotAMember { address: connection.peer(), source })?;
        match self.move_to_shard(&connection, &first).await {
            Some(ended) => ended.await.unwrap_or(Ok(())),
            None => self.serve_here(runtime, connection).await,
        }
    }

    fn gate(&self) -> Option<Arc<GateState>> {
        Some(self.engine.upgrade()?.gate.clone())
    }

    /// Passes a connection to the shard of its partitions, if that is another thread.
    async fn move_to_shard(
        &self,
        connection: &impl Connection,
        hello: &[u8],
    ) -> Option<oneshot::Receiver<Result<(), LinkError>>> {
        let engine = self.engine.upgrade()?;
        let (shard, shards) = Hello::shard_of(hello)?;
        let target = engine.shards.get(shard as usize)?;
        if shards as usize != engine.shards.len() || find_local(target.key).is_some() {
            return None;
        }
        let (ended, result) = oneshot::channel();
        let job = Job::Serve { connection: connection.detach()?, ended };
        let task = engine.environment.replica_task(ReplicaTask { port: self.clone(), job });
        target.send(Request::Spawn(task));
        Some(result)
    }

    async fn serve_here<C: Connection>(
        &self,
        runtime: Rc<dyn Runtime>,
        connection: C,
    ) -> Result<(), LinkError> {
        connection.send(vec![self.hello.encode()]).await?;
        let outbox = Arc::new(Outbox::default());
        let received = async |messages| self.dispatch(&runtime, messages, &outbox).await;
        let ended = run_connection(&connection, runtime.as_ref(), &outbox, || {}, received).await;
        outbox.close();
        connection.close();
        ended
    }

    /// Routes each message to the shard of its partition, in order. Waits while a mailbox is full.
    async fn dispatch(
        &self,
        runtime: &Rc<dyn Runtime>,
        messages: Vec<Message>,
        outbox: &Arc<Outbox>,
    ) {
        let Some(engine) = self.engine.upgrade() else {
            outbox.close();
            return;
        };
        let mut beginning = Vec::new();
        let mut by_shard: Vec<Vec<Message>> = engine.shards.iter().map(|_| Vec::new()).collect();
        for message in messages {
            let Message { partition, epoch, body } = message;
            match body {
                Body::Begin(begin) => beginning.push(promise_request(partition, epoch, *begin)),
                body => {
                    let shard = shard_of(&partition, engine.shards.len());
                    by_shard[shard].push(Message { partition, epoch, body });
                }
            }
        }
        if !beginning.is_empty() {
            runtime.spawn(Box::pin(begin(
                engine.clone(),
                runtime.clone(),
                beginning,
                outbox.clone(),
            )));
        }
        for (shard, messages) in by_shard.into_iter().enumerate() {
            if messages.is_empty() {
                continue;
            }
            let request = Request::Replicate { messages, outbox: outbox.clone() };
            engine.shards[shard].send_when_room(request).await;
        }
    }
}

fn promise_request(partition: PartitionId, epoch: Epoch, begin: Begin) -> PromiseRequest {
    let Begin { name, descriptor, settings } = begin;
    let settings = PartitionSettings::from_stored(settings);
    PromiseRequest { partition, name, epoch, descriptor, settings }
}

/// Handles `Begin` messages: promises their epochs and replies to each.
async fn begin(
    engine: Arc<EngineShared>,
    runtime: Rc<dyn Runtime>,
    requests: Vec<PromiseRequest>,
    outbox: Arc<Outbox>,
) {
    let asked: Vec<_> = requests.iter().map(|asked| (asked.partition, asked.epoch)).collect();
    let answers = engine.promise(requests).await;
    let is_here = |id| engine.catalog(|catalog| catalog.get(&id).is_some());
    let mut not_created = Vec::new();
    for ((partition, epoch), answer) in asked.into_iter().zip(answers) {
        let body = match answer {
            Ok(Promised { last, committed, log_start, has_lost_end, .. }) => {
                Body::Begun { last, committed, log_start, has_lost_end }
            }
            Err(PromiseError::Refused { promised, descriptor }) => {
                Body::Refused { promised, descriptor }
            }
            Err(PromiseError::Busy { .. } | PromiseError::DiskFull) => Body::Unable(Unable::Busy),
            // The replica does not exist, so nothing reports it as failed. Make the owner retry: if
            // it gave up, the partition would be under-replicated unnoticed.
            Err(PromiseError::Stopped { error }) if !is_here(partition) => {
                tracing::warn!(%partition, %epoch, %error, "cannot create the replica; will retry");
                not_created.push(Message { partition, epoch, body: Body::Unable(Unable::Busy) });
                continue;
            }
            Err(error) => {
                tracing::warn!(%partition, %epoch, %error, "this replica cannot join the epoch");
                Body::Unable(Unable::Offline)
            }
        };
        outbox.send(Message { partition, epoch, body });
    }
    drop(engine);
    if !not_created.is_empty() {
        runtime.sleep(CREATE_RETRY_AFTER).await;
        not_created.into_iter().for_each(|message| outbox.send(message));
    }
}

/// A task of the replica port, which needs its shard's transport.
#[derive(Debug)]
pub(super) struct ReplicaTask {
    port: ReplicaPort,
    job: Job,
}

#[derive(Debug)]
enum Job {
    /// Accept connections for [`Engine::listen_for_replicas`].
    Listen { address: SocketAddr, started: oneshot::Sender<Result<SocketAddr, TransportError>> },
    /// Serve a connection that another shard has accepted.
    Serve { connection: DetachedConnection, ended: oneshot::Sender<Result<(), LinkError>> },
}

impl ShardMain for ReplicaTask {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        match self.job {
            Job::Listen { address, started } => {
                self.port.listen(environment, address, started).await
            }
            Job::Serve { connection, mut ended } => {
                let serving = async {
                    let connection = SecureConnection::attach(&environment.transport, connection)?;
                    self.port.serve_here(environment.runtime.clone(), connection).await
                };
                let result = match select(pin!(serving), pin!(ended.closed())).await {
                    futures_util::future::Either::Left((result, _)) => result,
                    futures_util::future::Either::Right(_) => return,
                };
                drop(ended.send(result));
            }
        }
    }
}

impl ReplicaPort {
    async fn listen<D: Disk, T: Transport>(
        &self,
        environment: Environment<D, T>,
        address: SocketAddr,
        started: oneshot::Sender<Result<SocketAddr, TransportError>>,
    ) {
        let listener = match environment.transport.listen(address).await {
            Ok(listener) => listener,
            Err(error) => {
                drop(started.send(Err(error)));
                return;
            }
        };
        if started.send(Ok(listener.local_address())).is_err() {
            return;
        }
        let runtime = environment.runtime;
        while self.engine.strong_count() > 0 {
            match listener.accept().await {
                Ok(connection) => {
                    let task = handshake_and_serve(self.clone(), runtime.clone(), connection);
                    runtime.spawn(Box::pin(task));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection from a replica");
                    runtime.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

async fn handshake_and_serve<C: Connection>(
    port: ReplicaPort,
    runtime: Rc<dyn Runtime>,
    connection: C,
) {
    let tls = port.gate().and_then(|gate| gate.tls());
    let greeting = pin!(async {
        let connection = SecureConnection::accept(connection, tls.as_ref()).await?;
        connection.receive_up_to(HELLO_BYTES_MAX).await.map(|first| (connection, first))
    });
    let (connection, first) = match select(greeting, runtime.sleep(HANDSHAKE_TIMEOUT)).await {
        futures_util::future::Either::Left((Ok((connection, Some(first))), _)) => {
            (connection, first)
        }
        _ => return,
    };
    let peer = connection.peer();
    if let Err(error) = port.serve(runtime, connection.clone(), first).await {
        tracing::debug!(%peer, %error, "a connection from a replica ended");
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::NodeId;

    use super::*;
    use crate::handles::{Coordinator, IoChoice, scratch_directory};

    /// A promise for another node may still be in flight when the last handle is dropped.
    #[test]
    fn last_handle_unlocks_the_directory_while_a_replica_request_is_pending() {
        let directory = scratch_directory();
        let coordinator = Coordinator { node: NodeId::STANDALONE, cluster: 7 };
        let open = || {
            let builder = Engine::builder(directory.path()).shards(1).io(IoChoice::Blocking);
            builder.coordinator(coordinator).open()
        };
        let engine = open().unwrap();
        // This is the reference that `dispatch` and `begin` hold while they work.
        let answering = engine.replica_port().engine.upgrade().unwrap();

        drop(engine);

        open().unwrap();
        drop(answering);
    }
}
