//! Runs every request other than Produce, Fetch and those of the login. These requests wait for
//! other processes, so they run on a Tokio runtime and never on a shard.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::api::{Call, Peer, dispatch};
use crate::cluster::Cluster;
use crate::decompressor::Decompressor;
use crate::groups::Groups;
use crate::provisioner::Provisioner;
use crate::wire::{DecodeError, Decoder, Header, Reply};

#[derive(Debug)]
pub(crate) struct Control {
    pub(crate) decompressor: Decompressor,
    cluster: Arc<Cluster>,
    groups: Arc<Groups>,
    provisioner: Provisioner,
    runtime: Handle,
    stopping: watch::Receiver<()>,
}

impl Control {
    /// Adds the background work of groups and topics to `tasks`.
    pub(crate) fn start(
        cluster: Arc<Cluster>,
        stopping: watch::Receiver<()>,
        tasks: &mut JoinSet<()>,
    ) -> Control {
        let groups = Groups::start(cluster.clone(), tasks);
        let provisioner = Provisioner::start(cluster.clone(), groups.clone(), tasks);
        let decompressor = Decompressor::new();
        let runtime = Handle::current();
        Control { decompressor, cluster, groups, provisioner, runtime, stopping }
    }

    /// Returns the response to a request, or `None` if the broker stops first.
    pub(crate) async fn answer(
        self: Arc<Self>,
        header: Header,
        body: Decoder,
        peer: Peer,
    ) -> Option<Result<Reply, DecodeError>> {
        let runtime = self.runtime.clone();
        let mut stopping = self.stopping.clone();
        let answering = async move {
            let Control { cluster, groups, provisioner, decompressor, .. } = &*self;
            let call = Call { cluster, groups, provisioner, decompressor, header, peer };
            tokio::select! {
                response = dispatch(&call, body) => Some(response),
                _ = stopping.changed() => None,
            }
        };
        runtime.spawn(answering).await.ok()?
    }
}
