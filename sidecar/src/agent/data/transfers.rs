//! Serves the requests of backups and restores.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use palisade_engine::error::{AppendError, ChangeError};
use palisade_engine::id::PartitionId;
use palisade_engine::transfer::{self, AppendTimes, Exported, Held, ImportError};
use palisade_engine::{Isolation, Offset};
use palisade_sidecar_metadata::state::StreamRole;
use palisade_sidecar_metadata::wire::data::{DataError, READ_BYTES_MAX, Response};
use palisade_sidecar_metadata::wire::reads::{CutAnswer, Transfer};
use tokio::sync::Semaphore;

use super::consumer_calls::hosted;
use super::convert::{append_failed, read_failed};
use super::outbox::Batches;
use super::shard_port::{ShardPort, TRANSACTION_WAIT};
use crate::agent::consumers::Hosted;
use crate::agent::consumers::errors::state_failed;

pub(super) fn serve(
    port: Rc<ShardPort>,
    (key, transfer, payload): (PartitionId, Transfer, Bytes),
    budget: Arc<Semaphore>,
) -> LocalBoxFuture<'static, (Response, Batches)> {
    // Only an import may keep memory while it waits.
    let payload = if matches!(transfer, Transfer::Import { .. }) { payload } else { Bytes::new() };
    Box::pin(async move {
        let alone = |response| (response, Batches::default());
        let served = match transfer {
            Transfer::Export { from, bytes_max } => {
                export(&port, key, Isolation::Stable, from, bytes_max, budget).await
            }
            Transfer::ExportRaw { from, bytes_max } => {
                export(&port, key, Isolation::Raw, from, bytes_max, budget).await
            }
            Transfer::Import { start } => import(&port, key, start, payload).await.map(alone),
            Transfer::StableOffset => stable_offset(&port, key).await.map(alone),
            Transfer::HoldCommits { length_ms } => {
                hold_commits(&port, key, Duration::from_millis(length_ms.into())).await.map(alone)
            }
        };
        served.unwrap_or_else(|error| (Response::Failed(error), Batches::default()))
    })
}

async fn stable_offset(port: &ShardPort, key: PartitionId) -> Result<Response, DataError> {
    // A replaced owner may not know that the log has transactions by now.
    port.bounds(key, false).await?;
    let stable = transfer::stable_offset(&*port.find_to_read(key)?);
    Ok(Response::Cut(CutAnswer::StableOffset(stable.map(|offset| offset.0))))
}

async fn hold_commits(
    port: &ShardPort,
    key: PartitionId,
    length: Duration,
) -> Result<Response, DataError> {
    let partition = port.find_to_read(key)?;
    if StreamRole::of(key.stream.0) == StreamRole::Groups
        && let Hosted::Transactions(coordinator) = hosted(port, &partition)?
    {
        let Held { mark, unfinished } =
            coordinator.hold_commits(length).await.map_err(state_failed)?;
        return Ok(Response::Cut(CutAnswer::Held { mark, unfinished }));
    }
    Err(DataError::Invalid {
        reason: format!("{} stores no transactions", partition.name().stream),
    })
}

async fn export(
    port: &ShardPort,
    key: PartitionId,
    isolation: Isolation,
    from: u64,
    bytes_max: u32,
    budget: Arc<Semaphore>,
) -> Result<(Response, Batches), DataError> {
    let partition = port.find_to_read(key)?;
    let held_back = partition.stable_offset()..partition.watermarks().committed;
    // A transaction may stay open for an hour, and the client may be gone long before.
    if isolation == Isolation::Stable && held_back.contains(&Offset(from)) {
        tokio::select! {
            biased;
            ended = partition.wait_for(Offset(from)) => {
                ended.map_err(|it| read_failed(it, true))?;
            }
            () = port.runtime.sleep(TRANSACTION_WAIT) => {
                let reason = format!("an open transaction holds back offset {from}");
                return Err(DataError::Unavailable { reason });
            }
        }
    }
    let bytes_max = bytes_max.clamp(1, u32::try_from(READ_BYTES_MAX).expect("it is small"));
    // The semaphore is never closed.
    let permit = budget.acquire_many_owned(bytes_max).await.ok();
    // A backup asks only for committed offsets, so a replica without them is not the owner yet.
    if partition.watermarks().committed.0 <= from {
        port.bounds(key, false).await?;
    }
    let exported = if isolation == Isolation::Raw {
        transfer::export_raw(&partition, Offset(from), bytes_max as usize).await
    } else {
        transfer::export(&partition, Offset(from), bytes_max as usize).await
    };
    let Exported { batches, purged, cleaned, horizon } =
        exported.map_err(|it| read_failed(it, true))?;
    let payloads = batches.iter().map(|it| it.bytes().clone()).collect();
    Ok((Response::Exported([purged, cleaned, horizon]), Batches { payloads, permit }))
}

async fn import(
    port: &ShardPort,
    key: PartitionId,
    start: u64,
    batches: Bytes,
) -> Result<Response, DataError> {
    use ChangeError::{Busy, Closed, Fenced, LeaseExpired, NotOwner};

    if StreamRole::of(key.stream.0) != StreamRole::Log {
        return Err(DataError::NotALog);
    }
    let partition = port.find_to_append(key)?;
    port.check_role(&partition, Default::default(), 0)?;
    let is_closed = port.service.assignments.restoring.contains(key.stream.0);
    let times = if is_closed { AppendTimes::Original } else { AppendTimes::New };
    match transfer::import(&partition, Offset(start), batches, times).await {
        Ok(()) => port.bounds(key, true).await.map(Response::Bounds),
        // The mismatch may come from an earlier attempt. The next one finds any other writer.
        Err(
            error @ (ImportError::Append(AppendError::OffsetMismatch { .. })
            | ImportError::Change(
                Busy { .. } | Closed | Fenced { .. } | LeaseExpired | NotOwner,
            )),
        ) => Err(DataError::Unavailable { reason: error.to_string() }),
        Err(ImportError::Append(error)) => Ok(append_failed(error)),
        Err(ImportError::Read(error)) => Err(read_failed(error, true)),
        Err(error) => Err(DataError::Invalid { reason: error.to_string() }),
    }
}
