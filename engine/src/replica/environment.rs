//! A shard's environment without its type parameters.

use std::any::Any;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::Disk;
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::transport::Transport;
use palisade_engine_io::{AnyDisk, Environment};
use palisade_engine_protocol::Hello;

use super::connection::{ConnectionOwner, PeerConnection, maintain_connection};

/// How a shard introduces itself to a peer: its node, its index and the number of shards.
pub(crate) type Introduction = (Hello, (u32, u32));

/// Spawns the task that keeps a connection open.
pub(crate) type Connector = Rc<dyn Fn(Introduction, Rc<PeerConnection>, Weak<dyn ConnectionOwner>)>;

/// What a shard needs of an [`Environment`].
pub(crate) struct ShardEnvironment {
    pub(crate) disk: AnyDisk,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) connector: Connector,
    /// The [`Environment`] itself, for the tasks that a program spawns on the shard.
    pub(crate) original: Box<dyn Any>,
}

impl ShardEnvironment {
    pub(crate) fn new<D: Disk, T: Transport>(environment: Environment<D, T>) -> ShardEnvironment {
        let Environment { disk, transport, runtime, clock } = environment.clone();
        ShardEnvironment {
            disk: AnyDisk::new(disk),
            runtime: runtime.clone(),
            clock,
            connector: Rc::new(move |introduction, connection, owner| {
                let task = maintain_connection(
                    transport.clone(),
                    runtime.clone(),
                    introduction,
                    connection,
                    owner,
                );
                runtime.spawn(Box::pin(task));
            }),
            original: Box::new(environment),
        }
    }
}
