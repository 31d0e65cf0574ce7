//! One partition that is saved or restored, in this process or in a cluster.

use std::fmt;

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::transfer::{self, Exported, Truncations};
use palisade_engine::{Freshness, LogBounds, Offset, Partition, StoredBatch};
use palisade_sidecar::client::{ClientError, DataError, TransferClient};

use crate::Result;
use crate::error::Context;

pub(crate) enum Log {
    Local(Partition, Truncations),
    Remote(TransferClient),
}

impl Log {
    pub(crate) fn local(partition: Partition) -> Log {
        let truncations = Truncations::of(&partition);
        Log::Local(partition, truncations)
    }

    /// Returns whether records below `end` may have been replaced since the log had these bounds.
    pub(crate) async fn has_lost(&self, end: Offset, before: &LogBounds) -> Result<bool> {
        let now = self.bounds().await?;
        let is_truncated =
            matches!(self, Log::Local(_, it) if it.take().is_some_and(|to| to < end));
        Ok(is_truncated
            || now.loss_generation != before.loss_generation
            || now.resume_offset(end, before) < end)
    }

    pub(crate) fn id(&self) -> (u128, u32) {
        match self {
            Log::Local(it, _) => (it.id().stream.0, it.id().index.0),
            Log::Remote(it) => (it.stream_id, it.partition),
        }
    }

    /// The committed end covers all that was committed before the call.
    pub(crate) async fn bounds(&self) -> Result<LogBounds> {
        match self {
            Log::Local(it, _) => it.bounds(Freshness::Latest).await.cannot("read", self),
            Log::Remote(it) => it.bounds().await.cannot("read", self),
        }
    }

    /// Returns `None` if the log no longer has the offset.
    pub(crate) async fn export(&self, from: u64, bytes_max: u32) -> Result<Option<Exported>> {
        let read = match self {
            Log::Local(it, _) => match transfer::export(it, Offset(from), bytes_max as usize).await
            {
                Err(ReadError::BelowLogStart { .. } | ReadError::BeyondEnd { .. }) => {
                    return Ok(None);
                }
                read => {
                    let read = read.cannot("read", self)?;
                    // Whole objects would otherwise hold the memory that appends need.
                    Exported {
                        batches: read.batches.iter().map(StoredBatch::copied).collect(),
                        ..read
                    }
                }
            },
            Log::Remote(it) => match it.export(from, bytes_max).await {
                Err(ClientError::Data(
                    DataError::BelowLogStart { .. } | DataError::BeyondEnd { .. },
                )) => return Ok(None),
                read => read.cannot("read", self)?,
            },
        };
        Ok(Some(read).filter(|it| !it.batches.is_empty()))
    }

    pub(crate) async fn import(&self, start: u64, batches: Bytes) -> Result<()> {
        match self {
            Log::Local(it, _) => {
                transfer::import(it, Offset(start), batches).await.cannot("restore", self)
            }
            Log::Remote(it) => it.import(start, batches).await.cannot("restore", self),
        }
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Log::Local(it, _) => it.name().fmt(f),
            Log::Remote(it) => write!(f, "{}/{}", it.stream, it.partition),
        }
    }
}
