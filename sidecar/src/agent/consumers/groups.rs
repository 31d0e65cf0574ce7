//! Hosts the consumer groups of one stream: checks positions against its ends, and measures lag.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, OnceLock};

use futures_util::stream::{self, StreamExt};
use palisade_engine::groups::{GroupError, Groups, Position};
use palisade_engine::id::{PartitionIndex, StreamId};
use palisade_engine::{Engine, PartitionId};
use tokio::time::sleep;

use super::errors::{group_failed, state_failed};
use super::{Hosted, Hosting, MEASURE_EVERY};
use crate::agent::sync::lock;
use crate::client::{ClientError, DataClient};
use crate::state::GROUPS_SUFFIX;
use crate::status::{Consumers, GroupSummary};
use crate::wire::consumers::LIST_MAX;
use crate::wire::data::{DataError, Watermarks};

/// The most lookups of a partition's end in flight.
const LOOKUPS_IN_FLIGHT_MAX: usize = 64;
/// Each time this many positions or partitions add one interval to the pause between measurements.
const MEASURED_PER_INTERVAL: usize = 5_000;

/// The groups of one stream, and what is known about the ends of its partitions.
#[derive(Debug)]
pub(crate) struct GroupService {
    pub(crate) groups: Groups,
    stream: String,
    stream_id: OnceLock<StreamId>,
    client: DataClient,
    /// The log start and the committed end that each partition's owner has last reported.
    bounds: Mutex<HashMap<u32, (u64, u64)>>,
}

impl GroupService {
    /// Returns whether an offset is known not to lie beyond its partition's end.
    pub(crate) fn is_within(&self, engine: &Engine, (index, offset): (u32, u64)) -> bool {
        let local = |stream: &StreamId| {
            engine.partition(&PartitionId { stream: *stream, index: PartitionIndex(index) })
        };
        lock(&self.bounds).get(&index).is_some_and(|(_, end)| offset <= *end)
            || self
                .stream_id
                .get()
                .and_then(local)
                .is_some_and(|it| offset <= it.watermarks().committed.0)
    }

    /// Asks the partitions' owners, and refuses an offset beyond its partition's end.
    pub(crate) async fn check(self: Arc<Self>, offsets: Vec<(u32, u64)>) -> Result<(), DataError> {
        let ends = stream::iter(offsets).map(|(partition, offset)| {
            let service = &self;
            async move { (partition, offset, service.refresh(partition).await) }
        });
        let mut ends = ends.buffer_unordered(LOOKUPS_IN_FLIGHT_MAX);
        while let Some((partition, offset, end)) = ends.next().await {
            match end {
                Ok(marks) if offset <= marks.committed => {}
                // A new owner's committed end lags until its epoch has started.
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

    /// Returns a partition's watermarks, as its owner reports them now.
    async fn refresh(&self, partition: u32) -> Result<Watermarks, ClientError> {
        let marks = self.client.watermarks(&self.stream, partition).await?;
        if let Some(id) = self.client.stream_id(&self.stream) {
            self.stream_id.get_or_init(|| StreamId(id));
        }
        lock(&self.bounds).insert(partition, (marks.log_start, marks.committed));
        Ok(marks)
    }

    async fn all_positions(&self) -> Result<Vec<Position>, GroupError> {
        let mut all: Vec<Position> = Vec::new();
        loop {
            let after = all.last().map(|last| (last.group.as_str(), last.partition));
            let page = self.groups.positions(None, after, LIST_MAX).await?;
            let is_last = page.len() < LIST_MAX;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// A partition whose owner does not answer counts with its last known end.
    async fn lags(&self, positions: &[Position]) -> Vec<GroupSummary> {
        let partitions: BTreeSet<_> = positions.iter().map(|position| position.partition).collect();
        let refresh = |partition| async move {
            if let Err(error) = self.refresh(partition).await {
                tracing::debug!(self.stream, partition, %error, "a lag is out of date");
            }
        };
        stream::iter(partitions).for_each_concurrent(LOOKUPS_IN_FLIGHT_MAX, refresh).await;
        let bounds = lock(&self.bounds).clone();
        let lag = |position: &Position| {
            let (start, end) = bounds.get(&position.partition).copied().unwrap_or_default();
            end.saturating_sub(position.offset.map_or(0, |offset| offset.0).max(start))
        };
        let summary = |group: &[Position]| GroupSummary {
            stream: self.stream.clone(),
            group: group[0].group.clone(),
            lag: group.iter().map(lag).fold(0, u64::saturating_add),
        };
        positions.chunk_by(|one, next| one.group == next.group).map(summary).collect()
    }
}

/// Serves the groups until they fail, and returns the reason.
pub(super) async fn host(hosting: &Hosting) -> DataError {
    let groups = match Groups::open(hosting.partition.clone()).await {
        Ok(groups) => groups,
        Err(error) => return state_failed(error),
    };
    let name = hosting.partition.name().stream.as_str();
    let service = Arc::new(GroupService {
        groups,
        stream: name.strip_suffix(GROUPS_SUFFIX).unwrap_or(name).to_owned(),
        stream_id: OnceLock::new(),
        client: hosting.new_client(),
        bounds: Mutex::default(),
    });
    hosting.publish(Ok(Hosted::Groups(service.clone())));
    tokio::select! {
        closed = service.groups.closed() => state_failed(closed),
        Err(error) = measure(hosting, &service) => group_failed(error),
    }
}

async fn measure(hosting: &Hosting, service: &GroupService) -> Result<Infallible, GroupError> {
    loop {
        let positions = service.all_positions().await?;
        let groups = service.lags(&positions).await;
        hosting.publish_measured(Consumers { queues: Vec::new(), groups });
        let intervals = 1 + positions.len() / MEASURED_PER_INTERVAL;
        sleep(MEASURE_EVERY.saturating_mul(u32::try_from(intervals).unwrap_or(u32::MAX))).await;
    }
}
