//! A shard's environment without its type parameters.

use std::any::Any;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use crate::io::clock::Clock;
use crate::io::disk::Disk;
use crate::io::runtime::Runtime;
use crate::io::transport::Transport;
use crate::io::{AnyDisk, Environment};
use crate::replica::connection::{ConnectionOwner, PeerConnection, maintain_connection};
use crate::replica::message::Hello;

/// How a shard introduces itself to a peer: its node, its index and the number of shards.
pub(super) type Introduction = (Hello, (u32, u32));

/// Spawns the task that keeps a connection open.
pub(super) type Connector = Rc<dyn Fn(Introduction, Rc<PeerConnection>, Weak<dyn ConnectionOwner>)>;

/// What a shard needs of an [`Environment`].
pub(crate) struct ShardEnvironment {
    pub(crate) disk: AnyDisk,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(super) connector: Connector,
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
