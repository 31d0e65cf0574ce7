//! One partition that is saved or restored, in this process or in a cluster.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::transfer::{self, AppendTimes, Exported, Truncations};
use palisade_engine::{Engine, Freshness, LogBounds, Offset, Partition, StoredBatch};
#[cfg(feature = "cluster")]
use palisade_sidecar::client::{ClientError, DataError, TransferClient};

use crate::Result;
use crate::error::Context;

const BUSY_ATTEMPTS_MAX: usize = 10_000;

/// What a log says about its transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stable {
    NoTransactions,
    /// The transactions that have batches below this offset have ended.
    Below(u64),
    /// The log's owner runs release 0.4.0 or an earlier one.
    Unknown,
}

pub(crate) enum Log {
    Local(LocalLog),
    #[cfg(feature = "cluster")]
    Remote(TransferClient),
}

/// A partition of a standalone engine. It is opened again if the program has closed it.
pub(crate) struct LocalLog {
    engine: Engine,
    open: Mutex<OpenLog>,
}

struct OpenLog {
    partition: Partition,
    truncations: Truncations,
    /// The truncations before the partition was opened again are unknown.
    was_closed: bool,
}

impl OpenLog {
    fn new(partition: Partition, was_closed: bool) -> OpenLog {
        OpenLog { truncations: Truncations::of(&partition), partition, was_closed }
    }
}

impl LocalLog {
    /// Returns the log of a partition, which is open afterwards.
    pub(crate) async fn open(engine: &Engine, partition: Partition) -> Result<LocalLog> {
        let log = LocalLog { engine: engine.clone(), open: OpenLog::new(partition, false).into() };
        log.reopened().await?;
        log.lock().was_closed = false;
        Ok(log)
    }

    pub(crate) fn partition(&self) -> Partition {
        self.lock().partition.clone()
    }

    async fn reopened(&self) -> Result<Partition> {
        let partition = self.partition();
        if !partition.is_closed() {
            return Ok(partition);
        }
        let open = self.engine.reopen_partition(partition.id()).await;
        let open = open.cannot("open", partition.name())?;
        *self.lock() = OpenLog::new(open.clone(), true);
        Ok(open)
    }

    fn may_be_truncated_below(&self, end: Offset) -> bool {
        let mut open = self.lock();
        let lowest = open.truncations.take();
        std::mem::take(&mut open.was_closed) || lowest.is_some_and(|to| to < end)
    }

    fn lock(&self) -> MutexGuard<'_, OpenLog> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    /// Returns whether records below `end` may have been replaced between these two bounds.
    pub(crate) fn has_lost(&self, end: Offset, before: &LogBounds, now: &LogBounds) -> bool {
        matches!(self, Log::Local(it) if it.may_be_truncated_below(end))
            || now.loss_generation != before.loss_generation
            || now.resume_offset(end, before) < end
    }

    pub(crate) fn has_open_state(&self) -> bool {
        matches!(self, Log::Local(it) if transfer::has_open_state(&it.partition()))
    }

    pub(crate) fn id(&self) -> (u128, u32) {
        match self {
            Log::Local(it) => {
                let id = it.partition().id();
                (id.stream.0, id.index.0)
            }
            #[cfg(feature = "cluster")]
            Log::Remote(it) => (it.stream_id, it.partition),
        }
    }

    /// The committed end covers all that was committed before the call.
    pub(crate) async fn bounds(&self) -> Result<LogBounds> {
        match self {
            Log::Local(it) => {
                let mut partition = it.reopened().await?;
                let mut bounds = unless_busy(|| partition.bounds(Freshness::Latest)).await;
                if let Err(ReadError::Closed) = bounds {
                    partition = it.reopened().await?;
                    bounds = unless_busy(|| partition.bounds(Freshness::Latest)).await;
                }
                bounds.cannot("read", self)
            }
            #[cfg(feature = "cluster")]
            Log::Remote(it) => it.bounds().await.cannot("read", self),
        }
    }

    pub(crate) async fn stable(&self) -> Result<Stable> {
        let offset = match self {
            Log::Local(log) => transfer::stable_offset(&log.partition()).map(|offset| offset.0),
            #[cfg(feature = "cluster")]
            Log::Remote(log) => match log.stable_offset().await {
                Err(ClientError::NodeTooOld { .. }) => return Ok(Stable::Unknown),
                offset => offset.cannot("read", self)?,
            },
        };
        Ok(offset.map_or(Stable::NoTransactions, Stable::Below))
    }

    /// Returns `None` if the log no longer has the offset, or was closed.
    pub(crate) async fn export(&self, from: u64, bytes_max: u32) -> Result<Option<Exported>> {
        self.read(from, bytes_max, false).await
    }

    /// Like [`export`](Self::export), with the batches of open and aborted transactions.
    pub(crate) async fn export_raw(&self, from: u64, bytes_max: u32) -> Result<Option<Exported>> {
        self.read(from, bytes_max, true).await
    }

    async fn read(&self, from: u64, bytes_max: u32, is_raw: bool) -> Result<Option<Exported>> {
        use ReadError::{BelowLogStart, BeyondEnd, Closed};

        let read = match self {
            Log::Local(it) => {
                let partition = &it.partition();
                let export = || async move {
                    if is_raw {
                        transfer::export_raw(partition, Offset(from), bytes_max as usize).await
                    } else {
                        transfer::export(partition, Offset(from), bytes_max as usize).await
                    }
                };
                let read = match unless_busy(export).await {
                    Err(BelowLogStart { .. } | BeyondEnd { .. } | Closed) => return Ok(None),
                    read => read.cannot("read", self)?,
                };
                // Whole objects would otherwise hold the memory that appends need.
                Exported { batches: read.batches.iter().map(StoredBatch::copied).collect(), ..read }
            }
            #[cfg(feature = "cluster")]
            Log::Remote(log) => {
                let read = if is_raw {
                    log.export_raw(from, bytes_max).await
                } else {
                    log.export(from, bytes_max).await
                };
                match read {
                    Err(ClientError::Data(
                        DataError::BelowLogStart { .. } | DataError::BeyondEnd { .. },
                    )) => return Ok(None),
                    read => read.cannot("read", self)?,
                }
            }
        };
        Ok(Some(read).filter(|it| !it.batches.is_empty()))
    }

    pub(crate) async fn import(&self, start: u64, batches: Bytes) -> Result<()> {
        match self {
            Log::Local(it) => {
                transfer::import(&it.partition(), Offset(start), batches, AppendTimes::Original)
                    .await
                    .cannot("restore", self)
            }
            #[cfg(feature = "cluster")]
            Log::Remote(it) => it.import(start, batches).await.cannot("restore", self),
        }
    }
}

/// Repeats a read that a shard has refused for now.
async fn unless_busy<T, F: Future<Output = Result<T, ReadError>>>(
    read: impl Fn() -> F,
) -> Result<T, ReadError> {
    for _ in 0..BUSY_ATTEMPTS_MAX {
        match read().await {
            Err(ReadError::Busy { retry_after }) if retry_after.is_zero() => {}
            Err(ReadError::Busy { retry_after }) => tokio::time::sleep(retry_after).await,
            answer => return answer,
        }
    }
    read().await
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Log::Local(it) => it.partition().name().fmt(f),
            #[cfg(feature = "cluster")]
            Log::Remote(it) => write!(f, "{}/{}", it.stream, it.partition),
        }
    }
}
