//! Takes up what pushes change: revocations first, then the point is reached as far as leases go, then grants.
//!
//! Never deletes: a partition that is no longer granted stays where it is, with its promise.

use std::pin::pin;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_engine::engine::{Engine, Gate, Partition};
use palisade_engine::format::{Descriptor, Member, Policy, ReplicaSet};
use palisade_engine::id::{
    Epoch, NodeId, Offset, PartitionId, PartitionIndex, PartitionName, StorageId, StreamId,
    StreamName,
};
use palisade_engine::partition::{
    ChangeError, Grant, GrantError, PartitionSettings, PartitionSpec, PromiseError, RetentionLimits,
};
use palisade_engine::replica::LogPoint;
use palisade_engine::shard::CreateError;
use tokio::sync::watch;
use tokio::time::timeout;

use super::promises::request_of;
use crate::wire::session::{
    self, GrantFrame, GrantReport, GrantReportOutcome, MetadataPoint, PartitionKey, Revocation,
};

/// Epochs given back at a time.
const GIVEN_BACK_AT_A_TIME: usize = 256;
/// Grants taken up at a time: they share the writes of their promises.
const TAKEN_UP_AT_A_TIME: usize = 1024;
/// How often a grant is tried again when the shard is at a limit.
pub(crate) const BUSY_ATTEMPTS_MAX: u32 = 200;
/// The time between two looks whether a shard stands still: after a pause of the whole process it needs a moment to turn.
const LOOK_EVERY: Duration = Duration::from_millis(150);

/// A grant that is left to the next push.
#[derive(Debug)]
pub(crate) enum Left {
    /// Nobody was asked to take it up.
    Untried(PartitionKey),
    /// Its shard stands still, and may take it up when it goes on.
    InDoubt(PartitionKey),
}

/// Gives epochs back, many at a time: each may have to drain and to wait for its replicas. Resolves once nothing more
/// is acknowledged in any of them.
pub(crate) async fn revoke_all(gate: &Gate, revoked: Vec<Revocation>) -> Vec<GrantReport> {
    let revoking = stream::iter(revoked).map(|revocation| revoke(gate, revocation));
    revoking.buffer_unordered(GIVEN_BACK_AT_A_TIME).collect().await
}

/// Waits for the answer of a partition's shard, unless that stands still: others are well, and wait for their turn. `None`: it
/// does what it was asked when it goes on.
pub(crate) async fn unless_still<T>(
    gate: &Gate,
    partition: &PartitionId,
    answer: impl Future<Output = T>,
) -> Option<T> {
    let mut answer = pin!(answer);
    loop {
        let was_still = gate.stands_still(partition);
        if let Ok(answer) = timeout(LOOK_EVERY, answer.as_mut()).await {
            return Some(answer);
        }
        if was_still && gate.stands_still(partition) {
            return None;
        }
    }
}

async fn is_still(gate: &Gate, partition: &PartitionId) -> bool {
    if !gate.stands_still(partition) {
        return false;
    }
    tokio::time::sleep(LOOK_EVERY).await;
    gate.stands_still(partition)
}

/// Takes up grants, and returns what became of each, or which it was if `is_over` said so before its turn or its shard stands
/// still. To be called once everything has been given back that the state `at` takes from this node.
pub(crate) async fn take_up_all(
    engine: &Engine,
    granted: Vec<GrantFrame>,
    at: MetadataPoint,
    is_over: &watch::Receiver<bool>,
) -> Vec<Result<GrantReport, Left>> {
    let gate = engine.gate();
    // A lease waits for what was taken from this node, and not for what it is given (ADR-0018): that may be thousands.
    gate.applied(at.lineage, at.index);
    let taking = stream::iter(granted).map(|grant| {
        let gate = &gate;
        async move {
            let (partition, id) = (grant.partition, partition_id(grant.partition));
            let is_over = *is_over.borrow();
            if is_over || is_still(gate, &id).await {
                return Err(Left::Untried(partition));
            }
            let taken = unless_still(gate, &id, take_up(engine, gate, grant, at)).await;
            taken.ok_or(Left::InDoubt(partition))
        }
    });
    taking.buffer_unordered(TAKEN_UP_AT_A_TIME).collect().await
}

/// Gives one epoch back; resolves once nothing more is acknowledged in it.
async fn revoke(gate: &Gate, revocation: Revocation) -> GrantReport {
    let partition = partition_id(revocation.partition);
    let epoch = Epoch::from_packed(revocation.epoch);
    let giving_back = async {
        let mut outcome = gate.revoke(partition, epoch).await;
        for _ in 0..BUSY_ATTEMPTS_MAX {
            let Err(GrantError::Busy { retry_after }) = outcome else { break };
            tokio::time::sleep(retry_after).await;
            outcome = gate.revoke(partition, epoch).await;
        }
        outcome
    };
    let outcome = unless_still(gate, &partition, giving_back).await;
    // Its shard may not have come to it, or be about to take up this very epoch.
    gate.take_back(partition, epoch);
    let outcome = match outcome {
        None | Some(Ok(_) | Err(GrantError::Busy { .. })) => GrantReportOutcome::Released,
        // Whoever does not own the epoch acknowledges nothing in it either.
        Some(Err(GrantError::NotOwner { .. } | GrantError::UnknownPartition { .. })) => {
            GrantReportOutcome::Released
        }
        Some(Err(error)) => GrantReportOutcome::Failed { reason: error.to_string() },
    };
    GrantReport { partition: revocation.partition, epoch: revocation.epoch, outcome }
}

async fn take_up(
    engine: &Engine,
    gate: &Gate,
    frame: GrantFrame,
    at: MetadataPoint,
) -> GrantReport {
    let (partition, epoch) = (frame.partition, frame.epoch);
    let mut attempt = 0;
    let outcome = loop {
        match try_take_up(engine, gate, &frame, at).await {
            Err(TakeUpError::Busy(retry_after)) if attempt < BUSY_ATTEMPTS_MAX => {
                attempt += 1;
                tokio::time::sleep(retry_after).await;
            }
            Ok(outcome) => break outcome,
            Err(TakeUpError::Fenced(promised)) => {
                break GrantReportOutcome::Fenced { promised: promised.packed() };
            }
            Err(TakeUpError::Grant(GrantError::DiskFull)) => break GrantReportOutcome::DiskFull,
            Err(error) => break GrantReportOutcome::Failed { reason: error.to_string() },
        }
    };
    GrantReport { partition, epoch, outcome }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TakeUpError {
    #[error("the shard is at a limit; retry in {0:?}")]
    Busy(Duration),
    #[error("epoch {0} has been promised")]
    Fenced(Epoch),
    #[error("the grant makes no sense: {0}")]
    Malformed(&'static str),
    #[error("bad stream name: {0}")]
    Name(#[from] palisade_engine::id::NameError),
    #[error(transparent)]
    Create(CreateError),
    #[error(transparent)]
    Promise(PromiseError),
    #[error(transparent)]
    Grant(GrantError),
}

async fn try_take_up(
    engine: &Engine,
    gate: &Gate,
    frame: &GrantFrame,
    at: MetadataPoint,
) -> Result<GrantReportOutcome, TakeUpError> {
    let id = partition_id(frame.partition);
    if let Some(partition) = engine.partition(&id) {
        retune(&partition, settings_of(engine.config().settings, frame)).await?;
    } else {
        let name = name_of(frame)?;
        let settings = settings_of(engine.config().settings, frame);
        match engine.create_partition(PartitionSpec { id, name, settings }).await {
            Ok(_) => {}
            // An operator has the partition go on from this copy, which is gone: it begins anew if that was accepted.
            Err(CreateError::Missing { .. }) => begin_anew(engine, gate, frame).await?,
            Err(error) => return Err(TakeUpError::from_create(error)),
        }
    }
    let descriptor = descriptor_of(frame)?;
    let grant = Grant {
        partition: id,
        epoch: Epoch::from_packed(frame.epoch),
        policy: descriptor.policy,
        descriptor,
        lineage: at.lineage,
        index: at.index,
        start: frame
            .start
            .map(|start| LogPoint::new(Epoch::from_packed(start.epoch), Offset(start.end))),
    };
    let taken = gate.grant(grant).await.map_err(TakeUpError::from_grant)?;
    Ok(if taken.ready { GrantReportOutcome::Ready } else { GrantReportOutcome::Taken })
}

/// Has an empty copy promise the term of a grant in the place of one that is gone.
async fn begin_anew(engine: &Engine, gate: &Gate, frame: &GrantFrame) -> Result<(), TakeUpError> {
    let mut request = request_of(engine, frame)?;
    request.epoch = Epoch::promise_of(request.descriptor.term);
    match gate.promise(vec![request]).await.remove(0) {
        Ok(_) => Ok(()),
        Err(PromiseError::Busy { retry_after }) => Err(TakeUpError::Busy(retry_after)),
        Err(PromiseError::Refused { promised, .. }) => Err(TakeUpError::Fenced(promised)),
        Err(error) => Err(TakeUpError::Promise(error)),
    }
}

/// What people call the partition.
pub(crate) fn name_of(frame: &GrantFrame) -> Result<PartitionName, TakeUpError> {
    let stream = StreamName::new(frame.stream_name.clone())?;
    Ok(PartitionName { stream, index: PartitionIndex(frame.partition.index) })
}

/// Gives a partition the settings of its grant. It is served with its old ones rather than not at all.
async fn retune(partition: &Partition, settings: PartitionSettings) -> Result<(), TakeUpError> {
    match partition.alter(settings).await {
        Ok(()) => Ok(()),
        Err(ChangeError::Busy { retry_after }) => Err(TakeUpError::Busy(retry_after)),
        Err(error) => {
            tracing::error!(partition = %partition.name(), %error, "its new settings were not stored");
            Ok(())
        }
    }
}

impl TakeUpError {
    fn from_create(error: CreateError) -> TakeUpError {
        match error {
            CreateError::Busy { retry_after } => TakeUpError::Busy(retry_after),
            error => TakeUpError::Create(error),
        }
    }

    fn from_grant(error: GrantError) -> TakeUpError {
        match error {
            GrantError::Busy { retry_after } => TakeUpError::Busy(retry_after),
            GrantError::Fenced { promised } => TakeUpError::Fenced(promised),
            error => TakeUpError::Grant(error),
        }
    }
}

pub(crate) fn settings_of(defaults: PartitionSettings, frame: &GrantFrame) -> PartitionSettings {
    let retention = frame.retention;
    let settings = PartitionSettings {
        segment_bytes: retention.segment_bytes.unwrap_or(defaults.segment_bytes),
        retention: RetentionLimits {
            bytes_max: retention.bytes,
            age_max: retention.age_ms.map(Duration::from_millis),
        },
        ..defaults
    };
    settings.bounded()
}

pub(crate) fn descriptor_of(frame: &GrantFrame) -> Result<Descriptor, TakeUpError> {
    let successors: Option<Vec<NodeId>> =
        frame.successors.iter().map(|node| NodeId::new(*node)).collect();
    Ok(Descriptor {
        term: Epoch::from_packed(frame.epoch).term(),
        set: set_of(&frame.replicas, frame.ack_quorum)?,
        seal_sets: frame
            .seal_sets
            .iter()
            .map(|set| set_of(&set.replicas, set.ack_quorum))
            .collect::<Result<_, _>>()?,
        policy: match frame.policy {
            session::Policy::FailClosed => Policy::FailClosed,
            session::Policy::ServeSettled => Policy::ServeSettled,
            session::Policy::SelfElect => Policy::SelfElect,
        },
        loss_generation: u64::from(frame.loss_generation),
        successors: successors.ok_or(TakeUpError::Malformed("a successor without an id"))?,
    })
}

fn set_of(replicas: &[session::Replica], ack_quorum: u8) -> Result<ReplicaSet, TakeUpError> {
    let members: Option<Vec<Member>> = replicas
        .iter()
        .map(|replica| {
            let storage = StorageId(replica.storage_id);
            NodeId::new(replica.node).map(|node| Member { node, storage })
        })
        .collect();
    let members = members.ok_or(TakeUpError::Malformed("a replica without an id"))?;
    if members.is_empty() || members.len() > palisade_engine::format::REPLICAS_MAX {
        return Err(TakeUpError::Malformed("an empty or oversized replica set"));
    }
    if !(1..=members.len()).contains(&usize::from(ack_quorum)) {
        return Err(TakeUpError::Malformed("an ack quorum outside its set"));
    }
    Ok(ReplicaSet { members, ack_quorum })
}

/// The engine's id of a partition.
pub(crate) fn partition_id(key: PartitionKey) -> PartitionId {
    PartitionId { stream: StreamId(key.stream), index: PartitionIndex(key.index) }
}
