//! Where other replicas come in: one conversation a connection, each message handed to the shard of its partition.
//!
//! Owns no rule. It holds the engine weakly, so that a connection keeps nothing open.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select;
use tokio::sync::oneshot;

use super::{Engine, EngineShared, ShardIndex, SpawnError};
use crate::format::DirectoryMode;
use crate::id::{Epoch, PartitionId};
use crate::io::disk::Disk;
use crate::io::runtime::Runtime;
use crate::io::transport::{Connection, Listener, Transport, TransportError};
use crate::io::{Environment, ShardMain};
use crate::partition::{PartitionSettings, PromiseError, PromiseRequest, Promised};
use crate::replica::link::{GREETING_WAIT, HELLO_BYTES_MAX, LinkError, converse};
use crate::replica::message::{Begin, Body, Hello, Message, Unable};
use crate::replica::outbox::Outbox;
use crate::shard::{Request, shard_of};

/// How long to wait before a full mailbox is tried again: a few turns of a busy shard.
const MAILBOX_PAUSE: Duration = Duration::from_micros(200);

/// How long to pause after the system refused to accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// How long a device that failed to make a copy is left alone.
const MAKE_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// Takes the connections of other replicas. `Clone` counts a reference; does not keep the engine open.
#[derive(Clone, Debug)]
pub struct ReplicaPort {
    engine: Weak<EngineShared>,
    hello: Hello,
}

/// Why an engine does not listen for other replicas.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The address cannot be listened on.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The shard did not take the task.
    #[error(transparent)]
    Shard(#[from] SpawnError),
}

impl Engine {
    /// What serves the connections of other replicas, for whoever listens. A connection is theirs if its first frame
    /// [`is_hello`](crate::replica::is_hello).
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

    /// Listens for other replicas on a port of its own, for an engine whose process has no other. Returns the address;
    /// port 0 takes a free one. Ends with the engine.
    ///
    /// # Errors
    ///
    /// [`ListenError`]: the address cannot be listened on, or the shard takes no task now.
    pub async fn listen_for_replicas(
        &self,
        address: SocketAddr,
    ) -> Result<SocketAddr, ListenError> {
        let (started, answer) = oneshot::channel();
        let listening = Listening { port: self.replica_port(), address, started };
        self.spawn(ShardIndex(0), self.shared.environment.listening(listening))?;
        match answer.await {
            Ok(listening) => Ok(listening?),
            Err(_dropped) => Err(SpawnError::Closed.into()),
        }
    }
}

impl ReplicaPort {
    /// Serves one connection until it ends. `first` is the frame it began with.
    ///
    /// # Errors
    ///
    /// [`LinkError`]: why it ended, unless the other side closed it.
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
        connection.send(vec![self.hello.encode()]).await?;
        let outbox = Arc::new(Outbox::default());
        let received = async |messages| self.dispatch(&runtime, messages, &outbox).await;
        let ended = converse(&connection, runtime.as_ref(), &outbox, || {}, received).await;
        outbox.close();
        connection.close();
        ended
    }

    /// Hands each message to the shard of its partition, in order; waits while a mailbox is full.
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
        let mut by_shard: BTreeMap<usize, Vec<Message>> = BTreeMap::new();
        for message in messages {
            let Message { partition, epoch, body } = message;
            match body {
                Body::Begin(begin) => beginning.push(request(partition, epoch, *begin)),
                body => {
                    let shard = shard_of(&partition, engine.shards.len());
                    by_shard.entry(shard).or_default().push(Message { partition, epoch, body });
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
        for (shard, messages) in by_shard {
            let mut request = Request::Replicate { messages, outbox: outbox.clone() };
            while let Err(refused) = engine.shards[shard].offer(request) {
                request = refused;
                runtime.sleep(MAILBOX_PAUSE).await;
            }
        }
    }
}

fn request(partition: PartitionId, epoch: Epoch, begin: Begin) -> PromiseRequest {
    let Begin { name, descriptor, settings } = begin;
    let settings = PartitionSettings::from_stored(settings);
    PromiseRequest { partition, name, epoch, descriptor, settings }
}

/// Has epochs promised, and answers each.
async fn begin(
    engine: Arc<EngineShared>,
    runtime: Rc<dyn Runtime>,
    requests: Vec<PromiseRequest>,
    outbox: Arc<Outbox>,
) {
    let asked: Vec<_> = requests.iter().map(|asked| (asked.partition, asked.epoch)).collect();
    let answers = engine.promise(requests).await;
    let is_here = |id| engine.catalog(|catalog| catalog.get(&id).is_some());
    let mut unmade = Vec::new();
    for ((partition, epoch), answer) in asked.into_iter().zip(answers) {
        let body = match answer {
            Ok(Promised { last, committed, log_start, has_lost_end, .. }) => {
                Body::Begun { last, committed, log_start, has_lost_end }
            }
            Err(PromiseError::Refused { promised, descriptor }) => {
                Body::Refused { promised, descriptor }
            }
            Err(PromiseError::Busy { .. } | PromiseError::DiskFull) => Body::Unable(Unable::Busy),
            // No copy has stopped, so none is listed as failed: an owner that gave up would leave the set short unnoticed.
            Err(PromiseError::Stopped { error }) if !is_here(partition) => {
                tracing::warn!(%partition, %epoch, %error, "a copy cannot be made now");
                unmade.push(Message { partition, epoch, body: Body::Unable(Unable::Busy) });
                continue;
            }
            Err(error) => {
                tracing::warn!(%partition, %epoch, %error, "this replica takes no part in an epoch");
                Body::Unable(Unable::Out)
            }
        };
        outbox.send(Message { partition, epoch, body });
    }
    drop(engine);
    if !unmade.is_empty() {
        runtime.sleep(MAKE_AGAIN_AFTER).await;
        unmade.into_iter().for_each(|message| outbox.send(message));
    }
}

/// A port of the engine's own.
#[derive(Debug)]
pub(super) struct Listening {
    port: ReplicaPort,
    address: SocketAddr,
    started: oneshot::Sender<Result<SocketAddr, TransportError>>,
}

impl ShardMain for Listening {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let listener = match environment.transport.listen(self.address).await {
            Ok(listener) => listener,
            Err(error) => {
                drop(self.started.send(Err(error)));
                return;
            }
        };
        if self.started.send(Ok(listener.local_address())).is_err() {
            return;
        }
        let runtime = environment.runtime;
        while self.port.engine.strong_count() > 0 {
            match listener.accept().await {
                Ok(connection) => {
                    let task = meet(self.port.clone(), runtime.clone(), connection);
                    runtime.spawn(Box::pin(task));
                }
                Err(error) => {
                    tracing::warn!(%error, "no replica was accepted");
                    runtime.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

async fn meet<C: Connection>(port: ReplicaPort, runtime: Rc<dyn Runtime>, connection: C) {
    let greeting = pin!(connection.receive_up_to(HELLO_BYTES_MAX));
    let first = match select(greeting, runtime.sleep(GREETING_WAIT)).await {
        futures_util::future::Either::Left((Ok(Some(first)), _)) => first,
        _ => return,
    };
    let peer = connection.peer();
    if let Err(error) = port.serve(runtime, connection.clone(), first).await {
        tracing::debug!(%peer, %error, "a connection from a replica ended");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Coordinator, IoChoice};
    use crate::id::NodeId;
    use crate::io::conformance;

    /// A promise may be on its way to the disk for another node when the last handle goes.
    #[test]
    fn directory_is_free_once_the_last_handle_is_dropped_whoever_is_being_answered() {
        let directory = conformance::scratch_directory();
        let coordinator = Coordinator { node: NodeId::STANDALONE, cluster: 7 };
        let open = || {
            let builder = Engine::builder(directory.path()).shards(1).io(IoChoice::Blocking);
            builder.coordinator(coordinator).open()
        };
        let engine = open().unwrap();
        // What `dispatch` and `begin` hold meanwhile.
        let answering = engine.replica_port().engine.upgrade().unwrap();

        drop(engine);

        open().unwrap();
        drop(answering);
    }
}
