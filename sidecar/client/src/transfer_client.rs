//! The calls of [`palisade_engine::transfer`] on a cluster. They have no stable API.

#![expect(clippy::missing_errors_doc, reason = "internal to backups")]

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use palisade_engine::LogBounds;
use palisade_engine::id::PartitionId;
use palisade_engine::transfer::{Exported, Held, split};
use palisade_sidecar_metadata::wire::data::{Request, Response};
use palisade_sidecar_metadata::wire::reads::{CutAnswer, Transfer};

use crate::connection::Answer;
use crate::data_client::{bounds_of, unexpected};
use crate::{ClientError, DataClient};

/// One partition of the stream with a given id.
#[doc(hidden)]
#[derive(Debug)]
pub struct TransferClient {
    pub client: DataClient,
    pub stream: String,
    pub stream_id: u128,
    pub partition: u32,
}

impl TransferClient {
    pub async fn bounds(&self) -> Result<LogBounds, ClientError> {
        let bounds = self.client.bounds(&self.stream, self.partition).await?;
        if self.client.known_stream_id(&self.stream).await? == self.stream_id {
            Ok(bounds.to_log())
        } else {
            Err(ClientError::StreamReplaced { stream: self.stream.clone() })
        }
    }

    pub async fn stable_offset(&self) -> Result<Option<u64>, ClientError> {
        match self.call(Transfer::StableOffset, Bytes::new()).await?.0 {
            Response::Cut(CutAnswer::StableOffset(offset)) => Ok(offset),
            _ => Err(unexpected("a stable offset")),
        }
    }

    /// The partition must be one of the coordinators' stream.
    pub async fn hold_commits(&self, length: Duration) -> Result<Held, ClientError> {
        let length_ms = length.as_millis().try_into().unwrap_or(u32::MAX);
        match self.call(Transfer::HoldCommits { length_ms }, Bytes::new()).await?.0 {
            Response::Cut(CutAnswer::Held { mark, unfinished }) => Ok(Held { mark, unfinished }),
            _ => Err(unexpected("the state of a coordinator")),
        }
    }

    pub async fn export(&self, from: u64, bytes_max: u32) -> Result<Exported, ClientError> {
        self.read(Transfer::Export { from, bytes_max }).await
    }

    pub async fn export_raw(&self, from: u64, bytes_max: u32) -> Result<Exported, ClientError> {
        self.read(Transfer::ExportRaw { from, bytes_max }).await
    }

    async fn read(&self, export: Transfer) -> Result<Exported, ClientError> {
        let (response, payload) = self.call(export, Bytes::new()).await?;
        match (response, split(payload)) {
            (Response::Exported([purged, cleaned, horizon]), Ok(batches)) => {
                Ok(Exported { batches, purged, cleaned, horizon })
            }
            _ => Err(unexpected("intact batches")),
        }
    }

    pub async fn import(&self, start: u64, batches: Bytes) -> Result<(), ClientError> {
        bounds_of(self.call(Transfer::Import { start }, batches).await?.0).map(drop)
    }

    #[inline(never)]
    fn call(
        &self,
        transfer: Transfer,
        payload: Bytes,
    ) -> BoxFuture<'_, Result<Answer, ClientError>> {
        let make = move |mut partition: PartitionId| {
            partition.stream.0 = self.stream_id;
            Request::Transfer { partition, transfer }
        };
        Box::pin(self.client.ask_with(&self.stream, self.partition, make, payload, Duration::ZERO))
    }
}
