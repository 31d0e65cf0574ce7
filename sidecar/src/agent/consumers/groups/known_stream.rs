//! What the host of a stream's groups knows about that stream, and the lookups that refresh it.
//! The knowledge may be out of date, but it never goes back to an older state.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use palisade_engine::groups::StreamView;
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Engine, Freshness, LogBounds, PartitionId};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::wire::data::{DataError, Watermarks};
use palisade_sidecar_metadata::wire::reads::Bounds;
use tokio::time::{Instant, timeout_at};

use crate::Routes;
use crate::agent::sync::lock;
use crate::client::{ClientError, DataClient};

/// The most lookups of a partition's bounds in flight.
const LOOKUPS_IN_FLIGHT_MAX: usize = 256;
/// A refresh ends when no owner has answered for this long, so that a partition that is down does
/// not stop the consumers of the others.
const SILENCE_MAX: Duration = Duration::from_millis(1500);

#[derive(Debug)]
pub(super) struct KnownStream {
    name: String,
    client: DataClient,
    engine: Engine,
    routes: Routes,
    logs: Mutex<Logs>,
}

#[derive(Debug, Default)]
struct Logs {
    bounds: HashMap<u32, Arc<LogBounds>>,
    /// The partitions that the last refresh did not reach.
    silent: BTreeSet<u32>,
    /// Counts the times that a partition was found in another epoch.
    epochs_seen: u64,
}

impl KnownStream {
    pub(super) fn new(name: &str, client: DataClient, engine: Engine, routes: Routes) -> Self {
        KnownStream { name: name.to_owned(), client, engine, routes, logs: Mutex::default() }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of partitions, or 0 if no voter has reported it.
    pub(super) fn partitions(&self) -> u32 {
        let routed = self.routes.current().stream(&self.name).map_or(0, |it| it.partitions.len());
        u32::try_from(routed).unwrap_or(u32::MAX).max(self.client.known_partitions(&self.name))
    }

    /// Returns a number that changes whenever a partition may have lost records.
    pub(super) fn epochs_seen(&self) -> u64 {
        lock(&self.logs).epochs_seen
    }

    pub(super) fn is_silent(&self, partition: u32) -> bool {
        lock(&self.logs).silent.contains(&partition)
    }

    pub(super) fn view(&self, partitions: impl IntoIterator<Item = u32>) -> StreamView {
        let mut view = StreamView::default();
        view.partitions = Some(self.partitions()).filter(|count| *count > 0);
        let known = &lock(&self.logs).bounds;
        view.logs
            .extend(partitions.into_iter().filter_map(|at| Some((at, known.get(&at)?.clone()))));
        view
    }

    pub(super) fn whole_view(&self) -> StreamView {
        let partitions: Vec<_> = lock(&self.logs).bounds.keys().copied().collect();
        self.view(partitions)
    }

    /// Returns whether an offset is known not to lie beyond its partition's end. It asks no other
    /// node.
    pub(super) async fn covers(&self, partition: u32, offset: u64) -> bool {
        let Some(known) = lock(&self.logs).bounds.get(&partition).cloned() else { return false };
        if offset <= known.watermarks.committed.0 {
            return true;
        }
        let id =
            |stream| PartitionId { stream: StreamId(stream), index: PartitionIndex(partition) };
        let local = self.client.stream_id(&self.name).and_then(|it| self.engine.partition(&id(it)));
        let Some(local) = local.filter(|it| offset <= it.watermarks().committed.0) else {
            return false;
        };
        // In any other epoch, the replica's log may differ from the owner's.
        let local = local.bounds(Freshness::Known).await.ok();
        let Some(local) = local.filter(|it| it.epoch() == known.epoch()) else { return false };
        self.learn(
            partition,
            LogBounds::new(local.watermarks, local.epochs, known.loss_generation),
        );
        true
    }

    /// Asks the partitions' owners, and keeps the last known bounds of those that do not answer.
    pub(super) async fn refresh(&self, mut partitions: BTreeSet<u32>) {
        let mut order = Vec::from_iter(partitions.iter().copied());
        // Silent partitions must not take the places of the others, nor always of the same ones.
        fastrand::shuffle(&mut order);
        order.sort_by_cached_key(|partition| self.is_silent(*partition));
        let mut lookups = self.look_up(order);
        let mut heard_at = Instant::now();
        while let Ok(Some((partition, found))) =
            timeout_at(heard_at + SILENCE_MAX, lookups.next()).await
        {
            match found {
                Ok(_) => {
                    partitions.remove(&partition);
                    heard_at = Instant::now();
                }
                Err(error) => {
                    tracing::debug!(self.name, partition, %error, "a log's end is unknown")
                }
            }
        }
        let existing = partitions.range(..self.partitions());
        lock(&self.logs).silent.extend(existing);
    }

    /// Asks the partitions' owners, and refuses an offset beyond its partition's end.
    pub(super) async fn check(&self, offsets: HashMap<u32, u64>) -> Result<(), DataError> {
        let mut lookups = self.look_up(offsets.keys().copied().collect());
        while let Some((partition, end)) = lookups.next().await {
            let offset = offsets[&partition];
            match end {
                Ok(marks) if offset <= marks.committed => {}
                // The records exist, and may be committed in a moment.
                Ok(marks) if offset <= marks.log_end => {
                    return Err(DataError::Busy { retry_after_ms: 20 });
                }
                Ok(Watermarks { committed, .. }) => {
                    return Err(DataError::PositionBeyondEnd { partition, offset, committed });
                }
                Err(error @ ClientError::UnknownPartition { .. }) => {
                    return Err(DataError::Invalid { reason: error.to_string() });
                }
                Err(error) => {
                    let reason = format!("the end of partition {partition} is unknown: {error}");
                    return Err(DataError::Unavailable { reason });
                }
            }
        }
        Ok(())
    }

    fn look_up(
        &self,
        partitions: Vec<u32>,
    ) -> impl Stream<Item = (u32, Result<Watermarks, ClientError>)> + Send + Unpin {
        let look_up = move |partition| async move {
            let found = match self.own_bounds(partition).await {
                Some(bounds) => Ok(bounds),
                None => self.client.bounds(&self.name, partition).await,
            };
            let found = found.inspect(|bounds| self.learn(partition, bounds.to_log()));
            (partition, found.map(|bounds| bounds.watermarks))
        };
        stream::iter(partitions).map(look_up).buffer_unordered(LOOKUPS_IN_FLIGHT_MAX)
    }

    /// Returns the confirmed bounds of a partition that this node owns, which needs no request.
    /// After a failure here, the client finds its cause or the new owner.
    async fn own_bounds(&self, partition: u32) -> Option<Bounds> {
        let stream = StreamId(self.client.stream_id(&self.name)?);
        let id = PartitionId { stream, index: PartitionIndex(partition) };
        let owned = self.engine.partition(&id).filter(|log| log.serving_epoch().is_some())?;
        owned.bounds(Freshness::Latest).await.ok().map(|log| Bounds::of(&log))
    }

    fn learn(&self, partition: u32, log: LogBounds) {
        let logs = &mut *lock(&self.logs);
        let age = |it: &LogBounds| (it.epoch(), it.watermarks.committed);
        logs.silent.remove(&partition);
        let known = logs.bounds.get(&partition);
        // Answers can overtake each other, but one without epochs has no age to compare.
        if log.epochs.is_empty() || known.is_none_or(|known| age(known) <= age(&log)) {
            logs.epochs_seen += u64::from(known.is_none_or(|known| known.epoch() != log.epoch()));
            logs.bounds.insert(partition, Arc::new(log));
        }
    }
}
