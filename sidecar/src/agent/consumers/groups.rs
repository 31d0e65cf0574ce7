//! Hosts the consumer groups of one stream: keeps their positions valid while the stream grows or
//! loses records, and measures lag.

mod informed;
mod known_stream;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, Weak};

use palisade_engine::Offset;
use palisade_engine::groups::{GroupError, Groups, Joined, Position};
use palisade_engine::keyed::{STATE_BYTES_MAX, StateError};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::state::GROUPS_SUFFIX;
use palisade_sidecar_metadata::status::{Consumers, GroupSummary};
use palisade_sidecar_metadata::wire::consumers::{LIST_MAX, StoredOffset};
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::reads::Origin;
use tokio::time::sleep;

use self::informed::Informed;
use self::known_stream::KnownStream;
use super::errors::{group_failed, state_failed};
use super::{ConsumerHost, Hosted, Hosting, MEASURE_EVERY};
use crate::agent::health::held_back::Hold;
use crate::agent::sync::lock;

/// Each time this many positions or partitions add one interval to the pause between measurements.
const MEASURED_PER_INTERVAL: usize = 5_000;
/// What a stored position takes beside its group's name and its metadata.
const POSITION_BYTES: usize = 28;
/// `doctor` warns once the positions take this much of the room that is promised to them.
const CROWDED_BYTES: usize = STATE_BYTES_MAX / 4 * 3;

/// The groups of one stream. A shard may call its methods.
#[derive(Debug)]
pub(crate) struct GroupService {
    pub(crate) groups: Groups,
    stream: Arc<KnownStream>,
    host: Weak<ConsumerHost>,
    /// The number of partitions that all groups know of.
    grown_to: AtomicU32,
    informed: Mutex<Informed>,
}

impl GroupService {
    pub(crate) async fn join(
        &self,
        group: &str,
        partitions: Vec<u32>,
    ) -> Result<Joined, DataError> {
        self.refresh(partitions.iter().copied().collect()).await?;
        self.follow_growth().await.map_err(state_failed)?;
        let groups = self.groups.against(self.stream.view(partitions.iter().copied()));
        groups.join(group, partitions).await.map_err(group_failed)
    }

    /// `groups` is this service's handle, or one of its tickets.
    pub(crate) async fn commit(
        &self,
        groups: &Groups,
        group: &str,
        generation: u64,
        offsets: &[(u32, u64)],
        origin: Origin,
    ) -> Result<(), DataError> {
        let (groups, offsets) = self.checked(groups, offsets).await?;
        in_order(groups, origin).commit(group, generation, offsets).await.map_err(group_failed)
    }

    pub(crate) async fn reset(&self, group: &str, offsets: &[(u32, u64)]) -> Result<(), DataError> {
        self.refresh(offsets.iter().map(|(partition, _)| *partition).collect()).await?;
        let (groups, offsets) = self.checked(&self.groups, offsets).await?;
        groups.reset(group, offsets).await.map_err(group_failed)
    }

    /// Stores a consumer's progress in a session. Without one, it sets the offsets like a reset.
    pub(crate) async fn store(
        &self,
        groups: &Groups,
        group: &str,
        offsets: Vec<(u32, Option<StoredOffset>)>,
        origin: Origin,
    ) -> Result<(), DataError> {
        let session = origin.session;
        let mut stored = BTreeSet::new();
        let mut unknown = BTreeSet::new();
        for (partition, new) in &offsets {
            let Some(new) = new else { continue };
            stored.insert(*partition);
            let is_known = session.is_some() && self.stream.covers(*partition, new.offset).await;
            if !is_known && !self.stream.is_silent(*partition) {
                unknown.insert(*partition);
            }
        }
        self.refresh(unknown).await?;
        self.follow_growth().await.map_err(state_failed)?;
        let view = self.stream.view(stored.iter().copied());
        stored.retain(|at| {
            session.is_some_and(|id| !lock(&self.informed).take(id, group, *at, &view))
        });
        let convert = |it: StoredOffset| (Offset(it.offset), it.metadata.into());
        let offsets = offsets.into_iter().map(|(at, it)| (at, it.map(convert))).collect();
        in_order(groups.against(view), origin)
            .store_unless_lost(group, offsets, stored)
            .await
            .map_err(group_failed)
    }

    pub(crate) async fn delete(&self, group: &str) -> Result<(), DataError> {
        self.groups.delete(group).await.map_err(group_failed)
    }

    /// Returns a page of positions, after comparing them with the logs as they are now.
    pub(crate) async fn positions(
        &self,
        group: Option<&str>,
        after: Option<(&str, u32)>,
        count_max: usize,
        session: Option<u64>,
    ) -> Result<Vec<Position>, DataError> {
        self.follow_growth().await.map_err(state_failed)?;
        let stored = self.groups.positions(group, after, count_max).await.map_err(group_failed)?;
        if stored.is_empty() {
            return Ok(stored);
        }
        self.refresh(partitions_of(&stored)).await?;
        let view = self.stream.whole_view();
        let page = self.groups.against(view.clone()).positions(group, after, count_max).await;
        let page = page.map_err(group_failed)?;
        if let Some(session) = session {
            lock(&self.informed).note(session, &page, &view);
        }
        Ok(page)
    }

    /// Refuses an offset beyond its partition's end. Usually that end is known without a request.
    async fn checked(
        &self,
        groups: &Groups,
        offsets: &[(u32, u64)],
    ) -> Result<(Groups, Vec<(u32, Offset)>), DataError> {
        let mut unknown = HashMap::default();
        for &(partition, offset) in offsets {
            if !self.stream.covers(partition, offset).await {
                unknown.insert(partition, offset);
            }
        }
        if !unknown.is_empty() {
            let stream = self.stream.clone();
            self.host()?.off_shard(async move { stream.check(unknown).await }).await?;
        }
        let groups = groups.against(self.stream.view(offsets.iter().map(|it| it.0)));
        Ok((groups, offsets.iter().map(|&(at, offset)| (at, Offset(offset))).collect()))
    }

    async fn refresh(&self, partitions: BTreeSet<u32>) -> Result<(), DataError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let stream = self.stream.clone();
        let refreshing = async move {
            stream.refresh(partitions).await;
            Ok(())
        };
        self.host()?.off_shard(refreshing).await
    }

    fn host(&self) -> Result<Arc<ConsumerHost>, DataError> {
        self.host.upgrade().ok_or(DataError::Stopping)
    }

    async fn follow_growth(&self) -> Result<(), StateError> {
        let has_grown = self.stream.partitions() > self.grown_to.load(Ordering::Acquire);
        if has_grown { self.catch_up().await } else { Ok(()) }
    }

    async fn catch_up(&self) -> Result<(), StateError> {
        let view = self.stream.whole_view();
        let partitions = view.partitions.unwrap_or(0);
        match self.groups.against(view).catch_up().await {
            // The groups must stay available, or nobody could find and delete the unused ones.
            Err(error @ StateError::Full { .. }) => tracing::warn!(stream = self.stream.name(),
                %error, "some consumer groups may skip records in new or recovered partitions"),
            done => done?,
        }
        self.grown_to.fetch_max(partitions, Ordering::AcqRel);
        Ok(())
    }

    /// Refreshes the ends of all logs that have a position, and returns the positions.
    async fn measure(&self, epochs_seen: &mut u64) -> Result<Vec<Position>, GroupError> {
        self.follow_growth().await?;
        let positions = self.all_positions().await?;
        self.stream.refresh(partitions_of(&positions)).await;
        let seen_now = self.stream.epochs_seen();
        if seen_now == *epochs_seen {
            return Ok(positions);
        }
        self.catch_up().await?;
        *epochs_seen = seen_now;
        self.all_positions().await
    }

    async fn all_positions(&self) -> Result<Vec<Position>, GroupError> {
        let groups = self.groups.against(self.stream.whole_view());
        let mut all: Vec<Position> = Vec::new();
        loop {
            let after = all.last().map(|last| (last.group.as_str(), last.partition));
            let page = groups.positions(None, after, LIST_MAX).await?;
            let is_last = page.len() < LIST_MAX;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// A partition whose owner does not answer counts with its last known end.
    fn lags(&self, positions: &[Position]) -> Vec<GroupSummary> {
        let logs = self.stream.whole_view().logs;
        let lag = |position: &Position| {
            let marks = logs.get(&position.partition).map(|log| log.watermarks).unwrap_or_default();
            let next = position.offset.unwrap_or(Offset::ZERO).max(marks.log_start);
            marks.committed.0.saturating_sub(next.0)
        };
        let summary = |group: &[Position]| {
            let total = group.iter().map(lag).fold(0, u64::saturating_add);
            GroupSummary::new(self.stream.name().to_owned(), group[0].group.clone(), total)
        };
        positions.chunk_by(|one, next| one.group == next.group).map(summary).collect()
    }
}

fn in_order(groups: Groups, origin: Origin) -> Groups {
    match origin.order() {
        Some(order) => groups.in_order(order),
        None => groups,
    }
}

fn partitions_of(positions: &[Position]) -> BTreeSet<u32> {
    positions.iter().map(|position| position.partition).collect()
}

/// Serves the groups until they fail, and returns the reason.
pub(super) async fn host(hosting: &Hosting) -> DataError {
    let Some(engine) = hosting.context.engine().cloned() else { return DataError::Stopping };
    let routes = hosting.host.routes.subscribe();
    let groups = match Groups::open(hosting.partition.clone()).await {
        Ok(groups) => groups,
        Err(error) => return state_failed(error),
    };
    let name = hosting.partition.name().stream.as_str();
    let name = name.strip_suffix(GROUPS_SUFFIX).unwrap_or(name);
    let service = Arc::new(GroupService {
        groups,
        stream: Arc::new(KnownStream::new(name, hosting.new_client(), engine, routes)),
        host: Arc::downgrade(&hosting.host),
        grown_to: AtomicU32::new(0),
        informed: Mutex::default(),
    });
    hosting.publish(Ok(Hosted::Groups(service.clone())));
    tokio::select! {
        closed = service.groups.closed() => state_failed(closed),
        never = publish_lags(hosting, &service) => match never {},
    }
}

async fn publish_lags(hosting: &Hosting, service: &GroupService) -> Infallible {
    let mut epochs_seen = 0;
    loop {
        // State that has closed has no waiting consumers, and its end is reported by the caller.
        let waiting = service.groups.waiting_groups().await.unwrap_or_default();
        let stream = service.stream.name();
        hosting.publish_waiting(Vec::from_iter(waiting.into_iter().map(|(group, transaction)| {
            Hold::Group { stream: stream.to_owned(), group, transaction }
        })));
        // An owner that cannot confirm its positions reports none, because a successor may.
        let positions = service.measure(&mut epochs_seen).await.unwrap_or_else(|error| {
            tracing::debug!(stream = service.stream.name(), %error, "the lags are unknown");
            Vec::new()
        });
        let bytes = positions.iter().map(|it| POSITION_BYTES + it.group.len() + it.metadata.len());
        let crowded = &hosting.host.crowded;
        let id = hosting.partition.id();
        if bytes.sum::<usize>() >= CROWDED_BYTES {
            lock(crowded).insert(id, service.stream.name().to_owned())
        } else {
            lock(crowded).remove(&id)
        };
        let groups = service.lags(&positions);
        hosting.publish_measured(Consumers::new(Vec::new(), groups));
        let intervals = 1 + positions.len() / MEASURED_PER_INTERVAL;
        sleep(MEASURE_EVERY.saturating_mul(u32::try_from(intervals).unwrap_or(u32::MAX))).await;
    }
}
