//! What a backup is taken from, or restored to.

use std::fmt::Debug;
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::Engine;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::DataClient;

use crate::cluster::Cluster;
use crate::log::Log;
use crate::manifest::Manifest;
use crate::{Archive, BackupError, Result};

/// A cluster or a standalone engine.
#[derive(Debug)]
pub struct Site(pub(crate) Box<dyn Streams>);

impl Site {
    /// A standalone engine. Its queues and keyed state are saved and restored with their logs.
    pub fn engine(engine: Engine) -> Site {
        Site(Box::new(engine))
    }

    /// A cluster. A call survives an outage that is shorter than the deadline of `client`.
    pub fn cluster(admin: AdminClient, client: DataClient, admin_deadline: Duration) -> Site {
        Site(Box::new(Cluster { admin, client, deadline: admin_deadline }))
    }
}

pub(crate) trait Streams: Debug + Send + Sync {
    /// Sets the source and the chosen streams without their objects, and returns their logs in the
    /// same order.
    fn describe<'a>(&'a self, manifest: &'a mut Manifest) -> BoxFuture<'a, Result<Vec<Log>>>;

    /// Creates all streams of the manifest, and returns how they differ from the originals.
    fn restore<'a>(
        &'a self,
        archive: &'a Archive,
        manifest: &'a Manifest,
    ) -> BoxFuture<'a, Result<Vec<String>>>;
}

pub(crate) fn stream_exists(name: &str) -> BackupError {
    BackupError::Refused(format!(
        "the stream {name} exists, and a restore never overwrites one; delete it, or restore \
         under another name"
    ))
}
