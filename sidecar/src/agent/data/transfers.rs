//! Serves the requests of backups and restores.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use palisade_engine::Offset;
use palisade_engine::error::{AppendError, ChangeError};
use palisade_engine::transfer::{self, AppendTimes, Exported, ImportError};
use palisade_sidecar_metadata::state::StreamRole;
use palisade_sidecar_metadata::wire::data::{DataError, READ_BYTES_MAX, Response};
use palisade_sidecar_metadata::wire::encoded::Reply;
use palisade_sidecar_metadata::wire::reads::Transfer;
use palisade_sidecar_metadata::wire::session::PartitionKey;
use tokio::sync::Semaphore;

use super::convert::{append_failed, read_failed};
use super::outbox::Batches;
use super::shard_port::{ShardPort, TRANSACTION_WAIT};

pub(super) fn serve(
    port: Rc<ShardPort>,
    (key, transfer, payload): (PartitionKey, Transfer, Bytes),
    budget: Arc<Semaphore>,
) -> LocalBoxFuture<'static, (Reply, Batches)> {
    // Only an import may keep memory while it waits.
    let payload = if matches!(transfer, Transfer::Import { .. }) { payload } else { Bytes::new() };
    Box::pin(async move {
        let served = match transfer {
            Transfer::Export { from, bytes_max } => {
                export(&port, key, from, bytes_max, budget).await
            }
            Transfer::Import { start } => {
                import(&port, key, start, payload).await.map(|it| (it, Batches::default()))
            }
        };
        served.unwrap_or_else(|error| (Response::Failed(error).into(), Batches::default()))
    })
}

async fn export(
    port: &ShardPort,
    key: PartitionKey,
    from: u64,
    bytes_max: u32,
    budget: Arc<Semaphore>,
) -> Result<(Reply, Batches), DataError> {
    let partition = port.find_to_read(key)?;
    // A transaction may stay open for an hour, and the client may be gone long before.
    if (partition.stable_offset()..partition.watermarks().committed).contains(&Offset(from)) {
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
    let exported = transfer::export(&partition, Offset(from), bytes_max as usize).await;
    let Exported { batches, purged, cleaned, horizon } =
        exported.map_err(|it| read_failed(it, true))?;
    let payloads = batches.iter().map(|it| it.bytes().clone()).collect();
    Ok((
        Reply::Exported([purged, cleaned, horizon]),
        Batches { payloads, permit, ..Batches::default() },
    ))
}

async fn import(
    port: &ShardPort,
    key: PartitionKey,
    start: u64,
    batches: Bytes,
) -> Result<Reply, DataError> {
    use ChangeError::{Busy, Closed, Fenced, LeaseExpired, NotOwner};

    if StreamRole::of(key.stream) != StreamRole::Log {
        return Err(DataError::NotALog);
    }
    let partition = port.find_to_append(key)?;
    port.check_role(&partition, Default::default(), 0)?;
    let is_closed = port.service.assignments.restoring.contains(key.stream);
    let times = if is_closed { AppendTimes::Original } else { AppendTimes::New };
    match transfer::import(&partition, Offset(start), batches, times).await {
        Ok(()) => port.bounds(key, true).await.map(Reply::Bounds),
        // The mismatch may come from an earlier attempt. The next one finds any other writer.
        Err(
            error @ (ImportError::Append(AppendError::OffsetMismatch { .. })
            | ImportError::Change(
                Busy { .. } | Closed | Fenced { .. } | LeaseExpired | NotOwner,
            )),
        ) => Err(DataError::Unavailable { reason: error.to_string() }),
        Err(ImportError::Append(error)) => Ok(append_failed(error).into()),
        Err(ImportError::Read(error)) => Err(read_failed(error, true)),
        Err(error) => Err(DataError::Invalid { reason: error.to_string() }),
    }
}
