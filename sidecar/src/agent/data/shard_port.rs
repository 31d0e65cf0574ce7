//! The part of the data port that lives on one shard: it finds partitions without a shared lock,
//! and turns requests into calls to the engine.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::id::PartitionId;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{
    Encoding, Engine, Epoch, Freshness, Offset, Partition, Read, ReadAnswer, RecordLayout,
    ShardIndex, Wait,
};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::state::{KAFKA_GROUPS_STREAM, StreamRole};
use palisade_sidecar_metadata::wire::data::{DataError, READ_BYTES_MAX, ReadRequest, Response};
use palisade_sidecar_metadata::wire::reads::{Bounds, Guarantee};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::convert::{read_answer, read_failed};
use super::outbox::Batches;
use super::server::DataService;

/// The longest time that a read waits for a record, whatever it requests. Its client may be gone.
pub(super) const READ_WAIT_MAX: Duration = Duration::from_secs(30);

/// How long one request waits for the end of a transaction.
pub(super) const TRANSACTION_WAIT: Duration = Duration::from_millis(500);

/// The batches that wait for a coordinator are outside the shard's arena, so they have a limit of
/// their own. Further ones are rejected as busy.
const JOINING_BYTES_MAX: usize = 32 << 20;

/// What the connections of one shard share.
pub(super) struct ShardPort {
    pub(super) service: DataService,
    pub(super) engine: Engine,
    pub(super) index: ShardIndex,
    pub(super) runtime: Rc<dyn Runtime>,
    /// The bytes of batches in the writes to clients that are in flight.
    pub(super) unsent_bytes: Cell<usize>,
    /// One permit for each byte of the batches that wait for a transaction's coordinator.
    pub(super) joining_budget: Semaphore,
    partitions: RefCell<HashMap<PartitionId, Rc<Partition>>>,
}

impl ShardPort {
    pub(super) fn new(
        service: DataService,
        engine: Engine,
        index: ShardIndex,
        runtime: Rc<dyn Runtime>,
    ) -> ShardPort {
        ShardPort {
            service,
            engine,
            index,
            runtime,
            unsent_bytes: Cell::new(0),
            joining_budget: Semaphore::new(JOINING_BYTES_MAX),
            partitions: RefCell::default(),
        }
    }

    /// Returns this node's replica of a partition.
    pub(super) fn lookup(&self, key: PartitionId) -> Result<Rc<Partition>, DataError> {
        let mut partitions = self.partitions.borrow_mut();
        Ok(match partitions.get(&key).filter(|partition| !partition.is_closed()) {
            Some(partition) => partition.clone(),
            None => {
                let partition = self.engine.partition(&key);
                let partition = Rc::new(partition.ok_or(DataError::NotOwner)?);
                if partitions.len() == partitions.capacity() {
                    partitions.retain(|_, partition| !partition.is_closed());
                }
                partitions.insert(key, partition.clone());
                partition
            }
        })
    }

    fn find(&self, key: PartitionId) -> Result<Rc<Partition>, DataError> {
        let partition = self.lookup(key)?;
        if partition.shard() != self.index {
            self.service.connections.count_forwarded();
        }
        Ok(partition)
    }

    /// Finds a partition that this node may read from.
    ///
    /// While the metadata majority is held, the client is redirected to the owner. A replica that
    /// cannot become the owner, for lack of a majority or of disk space, is left to prove that its
    /// log is complete.
    pub(super) fn find_to_read(&self, key: PartitionId) -> Result<Rc<Partition>, DataError> {
        let partition = self.find(key)?;
        let service = &self.service;
        let may_be_stale = || service.context.lifecycle().has_failed() || service.quorum.is_held();
        match partition.epoch() {
            None if may_be_stale() && !service.assignments.is_disk_full(key) => {
                Err(DataError::NotOwner)
            }
            _ => Ok(partition),
        }
    }

    pub(super) fn find_to_append(&self, key: PartitionId) -> Result<Rc<Partition>, DataError> {
        let partition = self.find(key)?;
        if partition.epoch().is_none() {
            if self.service.assignments.is_disk_full(key) {
                let available_bytes = self.service.load.latest().disk_free_bytes;
                return Err(DataError::DiskFull { available_bytes });
            }
            // A stalled shard would return this error only after it resumes.
            if self.engine.gate().stands_still(&partition.id()) {
                return Err(DataError::NotOwner);
            }
        }
        Ok(partition)
    }

    /// Checks that clients may append such a batch to this kind of stream.
    pub(super) fn check_role(
        &self,
        partition: &Partition,
        encoding: Encoding,
        bytes: usize,
    ) -> Result<(), DataError> {
        let refuse = |reason: &str| Err(DataError::Malformed { reason: reason.to_owned() });
        match StreamRole::of(partition.id().stream.0) {
            StreamRole::Log if partition.name().stream.as_str() != KAFKA_GROUPS_STREAM => Ok(()),
            StreamRole::Log | StreamRole::Groups => {
                refuse("this stream stores consumer groups or transactions, and accepts no records")
            }
            StreamRole::Queue if encoding.layout == RecordLayout::Opaque => {
                refuse("a queue does not accept opaque batches")
            }
            StreamRole::Queue => {
                self.service.consumers.admit(&partition.id(), encoding.layout)?;
                self.service.load.queue_reserve.admit(bytes as u64)
            }
        }
    }

    /// Returns a log's bounds. Unless `is_stale`, they cover every acknowledged record.
    pub(super) async fn bounds(
        &self,
        key: PartitionId,
        is_stale: bool,
    ) -> Result<Bounds, DataError> {
        let bounds = if is_stale {
            self.find(key)?.bounds(Freshness::Known).await
        } else {
            self.find_to_read(key)?.bounds(Freshness::Latest).await
        };
        bounds.map(|log| Bounds::of(&log)).map_err(|error| read_failed(error, false))
    }

    /// Serves a read within `budget`, which has one permit for each byte.
    pub(super) async fn read(
        &self,
        request: ReadRequest,
        guarantee: Guarantee,
        budget: Arc<Semaphore>,
    ) -> Result<(Response, Batches), DataError> {
        let key = request.partition;
        let is_stale = guarantee == Guarantee::Stale;
        let partition = if is_stale { self.find(key)? } else { self.find_to_read(key)? };
        if StreamRole::of(request.partition.stream.0) != StreamRole::Log {
            return Err(DataError::NotALog);
        }
        let mut epoch = partition.serving_epoch().map(Epoch::packed);
        let is_expected = |epoch: Option<u64>| match guarantee {
            Guarantee::InEpoch(expected) => epoch.unwrap_or(0) == expected,
            Guarantee::Complete | Guarantee::Stale => true,
        };
        if !is_stale && (epoch.is_none() || !is_expected(epoch)) {
            let bounds = self.bounds(key, false).await?;
            epoch = bounds.epoch();
            if !is_expected(epoch) {
                return Ok((Response::Bounds(bounds), Batches::default()));
            }
        }
        let mut read = read_within(&partition, request, budget).await;
        if !is_stale && reports_end(read.as_ref().map(|(answer, _)| answer), request) {
            // The confirmation may be slow, so it holds only the budget that the batches need.
            if let Ok((answer, Some(permit))) = &mut read {
                let bytes = answer.batches.iter().map(|batch| batch.payload().len()).sum();
                drop(permit.split(permit.num_permits().saturating_sub(bytes)));
            }
            if self.bounds(key, false).await?.epoch() != epoch {
                return Err(DataError::NotOwner);
            }
        }
        let (answer, permit) = read.map_err(|error| {
            // A self-elected owner has no grant, and always has other replicas.
            let replicas = self.service.assignments.inbox().replica_count(request.partition);
            read_failed(error, replicas != Some(1))
        })?;
        let metadata_age = self.service.session.metadata_age(self.service.context.now());
        let (answer, batches) = read_answer(&answer, metadata_age);
        self.service.connections.count_read(batches.payloads.iter().map(Bytes::len).sum());
        Ok((Response::Read(answer), Batches { permit, ..batches }))
    }
}

/// Returns whether a reader would conclude that the log has no further records. A long poll that
/// gets records does not, so tailing pays for no confirmation.
fn reports_end(read: Result<&ReadAnswer, &ReadError>, request: ReadRequest) -> bool {
    match read {
        Ok(answer) if request.wait_ms > 0 => answer.batches.is_empty(),
        Ok(answer) => answer.next_offset >= answer.watermarks.committed,
        Err(error) => matches!(error, ReadError::BeyondEnd { .. }),
    }
}

/// Reads once `budget` allows it. A long poll takes no budget while it waits for a record.
async fn read_within(
    partition: &Partition,
    request: ReadRequest,
    budget: Arc<Semaphore>,
) -> Result<(ReadAnswer, Option<OwnedSemaphorePermit>), ReadError> {
    let bytes_max = (request.bytes_max as usize).clamp(1, READ_BYTES_MAX);
    let permits = u32::try_from(bytes_max).expect("at most READ_BYTES_MAX");
    let read = Read { bytes_max, ..Read::from(Offset(request.from)) };
    if request.wait_ms > 0 && read.from >= partition.stable_offset() {
        let wait = Wait::UpTo(Duration::from_millis(u64::from(request.wait_ms)).min(READ_WAIT_MAX));
        let answer = partition.try_read(Read { wait, ..read }).await?;
        let permit = budget.clone().try_acquire_many_owned(permits).ok();
        if answer.batches.is_empty() || permit.is_some() {
            return Ok((answer, permit));
        }
    }
    // The semaphore is never closed.
    let permit = budget.acquire_many_owned(permits).await.ok();
    Ok((partition.try_read(read).await?, permit))
}
