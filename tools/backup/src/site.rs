//! What a backup is taken from, or restored to.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::ready;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures_util::future::BoxFuture;
use palisade_engine::Engine;
use palisade_engine::transfer::Held;
#[cfg(feature = "cluster")]
use palisade_sidecar::{admin::AdminClient, client::DataClient};

use crate::log::Log;
use crate::manifest::SavedStream;
use crate::restore::fill::Destination;
use crate::restore::{Mark, RestoreOptions, SiteClock};
use crate::{BackupError, Result};

/// A cluster or a standalone engine.
#[derive(Debug)]
pub struct Site(pub(crate) Box<dyn Streams>);

impl Site {
    /// A standalone engine. Its queues and keyed state are saved and restored with their logs.
    pub fn engine(engine: Engine) -> Site {
        Site(Box::new(engine))
    }

    /// A cluster. A call survives an outage that is shorter than the deadline of `client`.
    #[cfg(feature = "cluster")]
    pub fn cluster(admin: AdminClient, client: DataClient, admin_deadline: Duration) -> Site {
        Site(Box::new(crate::cluster::Cluster { admin, client, deadline: admin_deadline }))
    }
}

pub(crate) trait Streams: Source + Target {}

impl<T: Source + Target> Streams for T {}

/// The streams of a site that a backup is to save.
#[derive(Default)]
pub(crate) struct Description {
    /// The cluster or the data directory.
    pub(crate) source: String,
    pub(crate) notes: Vec<String>,
    /// Each stream's settings, and its logs in the order of its partitions.
    pub(crate) streams: Vec<(SavedStream, Vec<Log>)>,
    /// The streams that cannot be saved now.
    pub(crate) omitted: Vec<(String, BackupError)>,
    /// See [`Manifest::is_uncertain`](crate::manifest::Manifest::is_uncertain).
    pub(crate) is_uncertain: bool,
    /// Whether a cluster has ever had a transactional producer.
    pub(crate) has_coordinators: bool,
}

impl Description {
    /// Notes storage that cannot be saved, and that may belong to any stream.
    pub(crate) fn note_unnamed(&mut self, what: String, why: String, wants_all_streams: bool) {
        self.is_uncertain = true;
        if wants_all_streams {
            self.omitted.push((what, BackupError::Refused(why)));
        } else {
            self.notes.push(format!("{why}, and is not included"));
        }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.streams.iter().any(|it| it.0.name == name)
            || self.omitted.iter().any(|it| it.0 == name)
    }
}

/// The calls of a backup.
pub(crate) trait Source: Debug + Send + Sync {
    /// Describes the chosen streams, or all if there are none.
    fn describe<'a>(&'a self, chosen: &'a [String]) -> BoxFuture<'a, Result<Description>>;

    /// Adds the positions of a stream's groups, unless they are in a log of their own.
    fn read_positions<'a>(&'a self, _stream: &'a mut SavedStream) -> BoxFuture<'a, Result<()>> {
        Box::pin(ready(Ok(())))
    }

    /// Returns the ends that the logs had at one instant, if they share a clock.
    fn ends_at_one_instant<'a>(
        &'a self,
        _logs: Vec<&'a Log>,
    ) -> BoxFuture<'a, Option<Vec<Result<u64>>>> {
        Box::pin(ready(None))
    }

    /// Makes new commits wait for at most `length`, or lets them go on if that is zero. Returns the
    /// state of each coordinator, or `None` if one runs release 0.4.0.
    fn hold_commits(&self, length: Duration) -> BoxFuture<'_, Result<Option<Vec<Held>>>>;

    /// Reports a complete backup of all streams, for the site's metrics.
    fn record_backup(&self, _began: DateTime<Utc>) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }
}

/// A stream that has the name of one that is to be restored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Existing {
    /// `None` unless its restore is unfinished.
    pub(crate) mark: Option<Mark>,
    /// Only a cluster needs it.
    pub(crate) stream_id: u128,
}

/// The calls of a restore, in their order.
pub(crate) trait Target: Debug + Send + Sync {
    fn existing<'a>(
        &'a self,
        names: &'a [String],
    ) -> BoxFuture<'a, Result<BTreeMap<String, Existing>>>;

    /// Adapts the streams to this site, sorts them for their creation, and checks that it would
    /// succeed. It changes nothing, and returns how the streams will differ from the originals.
    fn fit<'a>(
        &'a self,
        streams: &'a mut Vec<SavedStream>,
        existing: &'a BTreeMap<String, Existing>,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Vec<String>>>;

    fn clock(&self) -> BoxFuture<'_, Result<SiteClock>>;

    /// Creates a closed stream, or takes up that of an earlier attempt. Returns a destination for
    /// each saved partition.
    fn create<'a>(
        &'a self,
        saved: &'a SavedStream,
        mark: Mark,
        existing: Option<Existing>,
    ) -> BoxFuture<'a, Result<Vec<Destination>>>;

    /// Checks that the disks which have got the streams have room for the rest of their records.
    fn check_placement<'a>(
        &'a self,
        _streams: Vec<(&'a SavedStream, &'a [Destination])>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(ready(Ok(())))
    }

    /// Replaces the mark of a closed stream.
    fn remark<'a>(&'a self, saved: &'a SavedStream, mark: Mark) -> BoxFuture<'a, Result<()>>;

    /// Starts retention and compaction, and opens the stream. If retention would delete restored
    /// records at once, it is left off, and the result is a note.
    fn finish<'a>(
        &'a self,
        saved: &'a SavedStream,
        destinations: Vec<Destination>,
        has_expired_records: bool,
    ) -> BoxFuture<'a, Result<Option<String>>>;
}

pub(crate) fn stream_exists(name: &str) -> BackupError {
    BackupError::Refused(format!(
        "the stream {name} exists, and a restore never overwrites one; delete it, or restore \
         under another name"
    ))
}

/// Refuses a restore that cannot fit.
pub(crate) fn check_space(needed_bytes: u64, free_bytes: u64) -> Result<()> {
    if needed_bytes <= free_bytes {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "the streams need {} MiB with all their replicas, and {} MiB are free; add space, or choose \
         fewer streams",
        needed_bytes.div_ceil(1 << 20),
        free_bytes >> 20
    )))
}
