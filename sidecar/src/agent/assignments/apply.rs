//! Applies a push to the engine: first its revocations, then its metadata point (which leases wait
//! for), then its grants.
//!
//! This module never deletes data. A partition that is no longer granted keeps its records and its
//! promise.

use std::pin::pin;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_engine::cluster::{
    Descriptor, Gate, Grant, GrantError, LogPoint, Member, PromiseError, ReplicaSet, RetentionGate,
};
use palisade_engine::error::{ChangeError, CreateError};
use palisade_engine::id::{Epoch, Offset, PartitionId, PartitionName, StreamName};
use palisade_engine::{
    Engine, Partition, PartitionSettings, PartitionSpec, RetentionLimits, Setting, transfer,
};
use palisade_sidecar_metadata::wire::session;
use palisade_sidecar_metadata::wire::session::{
    GrantFrame, GrantReport, GrantReportOutcome, MetadataPoint, Revocation,
};
use tokio::sync::watch;
use tokio::time::timeout;

use super::promises::request_of;
use super::state::Assignments;

/// The most revocations in flight.
const REVOCATIONS_IN_FLIGHT_MAX: usize = 256;
/// The most grants in flight. Concurrent grants share the writes of their promises.
const GRANTS_IN_FLIGHT_MAX: usize = 1024;
/// The most retries of a request while its shard is busy.
pub(crate) const BUSY_ATTEMPTS_MAX: u32 = 200;
/// The interval between two checks for a stalled shard. After the whole process was paused, a
/// healthy shard needs a moment to run again.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(150);

/// A grant that is deferred to the next push.
#[derive(Debug)]
pub(crate) enum Deferred {
    /// The grant was not sent to its shard.
    Untried(PartitionId),
    /// The grant's shard is stalled, and may apply the grant when it resumes.
    Unknown(PartitionId),
}

/// Releases epochs concurrently, because each may have to drain and wait for its replicas. When
/// this resolves, none of the epochs acknowledges appends.
pub(crate) async fn revoke_all(gate: &Gate, revoked: Vec<Revocation>) -> Vec<GrantReport> {
    let revoking = stream::iter(revoked).map(|revocation| revoke(gate, revocation));
    revoking.buffer_unordered(REVOCATIONS_IN_FLIGHT_MAX).collect().await
}

/// Waits for a response from a partition's shard. Returns `None` if the shard is stalled, so that
/// it does not delay the healthy shards. The stalled shard still executes the request when it
/// resumes.
pub(crate) async fn unless_stalled<T>(
    gate: &Gate,
    partition: &PartitionId,
    answer: impl Future<Output = T>,
) -> Option<T> {
    let mut answer = pin!(answer);
    loop {
        let was_stalled = gate.stands_still(partition);
        if let Ok(answer) = timeout(STALL_CHECK_INTERVAL, answer.as_mut()).await {
            return Some(answer);
        }
        if was_stalled && gate.stands_still(partition) {
            return None;
        }
    }
}

async fn is_stalled(gate: &Gate, partition: &PartitionId) -> bool {
    if !gate.stands_still(partition) {
        return false;
    }
    tokio::time::sleep(STALL_CHECK_INTERVAL).await;
    gate.stands_still(partition)
}

/// Applies grants and returns the result of each. A grant is deferred if the session ends before
/// its turn, if its stream has been deleted since, or if its shard is stalled. Call this only after
/// every revocation up to `at` is complete.
pub(crate) async fn apply_grants(
    assignments: &Assignments,
    engine: &Engine,
    granted: Vec<GrantFrame>,
    at: MetadataPoint,
    is_over: &watch::Receiver<bool>,
) -> Vec<Result<GrantReport, Deferred>> {
    let gate = engine.gate();
    let retention = RetentionGate::enable(&gate);
    for grant in &granted {
        let limits = settings_of(engine.config().settings, grant).retention;
        retention.set(grant.partition, limits);
    }
    // A lease waits for revocations but not for grants, of which there may be thousands
    // (`docs/PROTOCOL.md#the-metadata-raft-group`).
    gate.applied(at.lineage, at.index);
    let taking = stream::iter(granted).map(|grant| {
        let gate = &gate;
        async move {
            let id = grant.partition;
            let is_over = *is_over.borrow();
            let is_deleted = assignments.deletions.is_deleted(id.stream.0);
            if is_over || is_deleted || is_stalled(gate, &id).await {
                return Err(Deferred::Untried(id));
            }
            let taken =
                unless_stalled(gate, &id, apply_grant(assignments, engine, gate, grant, at)).await;
            taken.ok_or(Deferred::Unknown(id))
        }
    });
    taking.buffer_unordered(GRANTS_IN_FLIGHT_MAX).collect().await
}

/// Releases one epoch. When this resolves, the epoch no longer acknowledges appends.
async fn revoke(gate: &Gate, revocation: Revocation) -> GrantReport {
    let partition = revocation.partition;
    let epoch = Epoch::from_packed(revocation.epoch);
    RetentionGate::enable(gate).clear(partition);
    let releasing = async {
        let mut outcome = gate.revoke(partition, epoch).await;
        for _ in 0..BUSY_ATTEMPTS_MAX {
            let Err(GrantError::Busy { retry_after }) = outcome else { break };
            tokio::time::sleep(retry_after).await;
            outcome = gate.revoke(partition, epoch).await;
        }
        outcome
    };
    let outcome = unless_stalled(gate, &partition, releasing).await;
    // The shard may not have processed the revocation yet, or may be about to activate this epoch.
    gate.take_back(partition, epoch);
    let outcome = match outcome {
        None | Some(Ok(_) | Err(GrantError::Busy { .. })) => GrantReportOutcome::Released,
        // A node that does not own the epoch cannot acknowledge in it.
        Some(Err(GrantError::NotOwner { .. } | GrantError::UnknownPartition { .. })) => {
            GrantReportOutcome::Released
        }
        Some(Err(error)) => GrantReportOutcome::Failed { reason: error.to_string() },
    };
    GrantReport { partition: revocation.partition, epoch: revocation.epoch, outcome }
}

async fn apply_grant(
    assignments: &Assignments,
    engine: &Engine,
    gate: &Gate,
    frame: GrantFrame,
    at: MetadataPoint,
) -> GrantReport {
    let partition = frame.partition;
    let epoch = frame.epoch;
    let mut attempt = 0;
    let outcome = loop {
        match try_apply_grant(assignments, engine, gate, &frame, at).await {
            Err(ApplyError::Busy(retry_after)) if attempt < BUSY_ATTEMPTS_MAX => {
                attempt += 1;
                tokio::time::sleep(retry_after).await;
            }
            Ok(outcome) => break outcome,
            Err(ApplyError::Fenced(promised)) => {
                break GrantReportOutcome::Fenced { promised: promised.packed() };
            }
            Err(ApplyError::Grant(GrantError::DiskFull)) => break GrantReportOutcome::DiskFull,
            Err(error) => break GrantReportOutcome::Failed { reason: error.to_string() },
        }
    };
    GrantReport { partition, epoch, outcome }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    #[error("the shard is busy; retry in {0:?}")]
    Busy(Duration),
    #[error("epoch {0} has been promised")]
    Fenced(Epoch),
    #[error("the grant is malformed: {0}")]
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

async fn try_apply_grant(
    assignments: &Assignments,
    engine: &Engine,
    gate: &Gate,
    frame: &GrantFrame,
    at: MetadataPoint,
) -> Result<GrantReportOutcome, ApplyError> {
    let id = frame.partition;
    transfer::set_backdated(gate, id.stream, assignments.restoring.contains(id.stream.0));
    if let Some(partition) = engine.partition(&id) {
        if !is_stored(
            &partition,
            partition.alter(settings_of(engine.config().settings, frame)).await,
        )? {
            assignments.mark_unknown(frame.partition);
        }
    } else {
        let name = name_of(frame)?;
        let settings = settings_of(engine.config().settings, frame);
        match engine.create_partition(PartitionSpec { id, name, settings }).await {
            Ok(_) => {}
            // An unclean election has chosen this replica, but its files are missing. It restarts
            // empty if the operator accepted that loss.
            Err(CreateError::Missing { .. }) => recreate_missing(engine, gate, frame).await?,
            Err(error) => return Err(ApplyError::Create(error)),
        }
    }
    let compaction = assignments.inbox().compaction(frame.partition.stream.0);
    if let Some(config) = compaction
        && let Some(partition) = engine.partition(&id)
        && !is_stored(
            &partition,
            partition.set(Setting::Compaction(Some(config.resolved()))).await,
        )?
    {
        assignments.mark_unknown(frame.partition);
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
    let taken = gate.grant(grant).await.map_err(ApplyError::from_grant)?;
    Ok(if taken.ready { GrantReportOutcome::Ready } else { GrantReportOutcome::Taken })
}

/// Replaces a missing replica with an empty one that promises the grant's term.
async fn recreate_missing(
    engine: &Engine,
    gate: &Gate,
    frame: &GrantFrame,
) -> Result<(), ApplyError> {
    let mut request = request_of(engine, frame)?;
    request.epoch = Epoch::promise_of(request.descriptor.term);
    match gate.promise(vec![request]).await.remove(0) {
        Ok(_) => Ok(()),
        Err(PromiseError::Busy { retry_after }) => Err(ApplyError::Busy(retry_after)),
        Err(PromiseError::Refused { promised, .. }) => Err(ApplyError::Fenced(promised)),
        Err(error) => Err(ApplyError::Promise(error)),
    }
}

/// Returns the partition's human-readable name.
pub(crate) fn name_of(frame: &GrantFrame) -> Result<PartitionName, ApplyError> {
    let stream = StreamName::new(frame.stream_name.clone())?;
    Ok(PartitionName { stream, index: frame.partition.index })
}

/// Returns whether a change to a grant's settings was stored. If not, the
/// partition is served with its old settings, and the next push must offer the grant again.
fn is_stored(partition: &Partition, changed: Result<(), ChangeError>) -> Result<bool, ApplyError> {
    match changed {
        Ok(()) => Ok(true),
        Err(ChangeError::Busy { retry_after }) => Err(ApplyError::Busy(retry_after)),
        Err(error) => {
            tracing::error!(partition = %partition.name(), %error, "cannot store the new settings");
            Ok(false)
        }
    }
}

impl ApplyError {
    fn from_grant(error: GrantError) -> ApplyError {
        match error {
            GrantError::Busy { retry_after } => ApplyError::Busy(retry_after),
            GrantError::Fenced { promised } => ApplyError::Fenced(promised),
            error => ApplyError::Grant(error),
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

pub(crate) fn descriptor_of(frame: &GrantFrame) -> Result<Descriptor, ApplyError> {
    Ok(Descriptor {
        term: Epoch::from_packed(frame.epoch).term(),
        set: set_of(&frame.replicas, frame.ack_quorum)?,
        seal_sets: frame
            .seal_sets
            .iter()
            .map(|set| set_of(&set.replicas, set.ack_quorum))
            .collect::<Result<_, _>>()?,
        policy: frame.policy,
        loss_generation: u64::from(frame.loss_generation),
        successors: frame.successors.clone(),
    })
}

fn set_of(replicas: &[session::Replica], ack_quorum: u8) -> Result<ReplicaSet, ApplyError> {
    let members: Vec<Member> = replicas.iter().map(session::Replica::member).collect();
    if members.is_empty() || members.len() > palisade_engine::cluster::REPLICAS_MAX {
        return Err(ApplyError::Malformed("an empty or oversized replica set"));
    }
    if !(1..=members.len()).contains(&usize::from(ack_quorum)) {
        return Err(ApplyError::Malformed("an ack quorum outside its set"));
    }
    Ok(ReplicaSet { members, ack_quorum })
}
