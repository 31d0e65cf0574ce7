//! The calls of [`palisade_engine::transfer`] on a cluster. They have no stable API.

#![expect(clippy::missing_errors_doc, reason = "internal to backups")]

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use palisade_engine::LogBounds;
use palisade_engine::transactions::TIMEOUT_MAX;
use palisade_engine::transfer::{Exported, split};
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::wire::encoded::Reply;
use palisade_sidecar_metadata::wire::reads::{RequestV14, Transfer};
use palisade_sidecar_metadata::wire::session::PartitionKey;
use tokio::time::Instant;

use super::connection::{Answer, Outgoing};
use super::data_client::{bounds_of, unexpected};
use super::{ClientError, DataClient, TransactionCalls};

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

    /// Beyond the client's deadline, this waits for a transaction that holds `from` back.
    pub async fn export(&self, from: u64, bytes_max: u32) -> Result<Exported, ClientError> {
        let give_up_at = Instant::now() + TIMEOUT_MAX;
        let export = || self.call(Transfer::Export { from, bytes_max }, Bytes::new());
        let mut answer = export().await;
        let mut is_waiting = true;
        let warning = RareWarning::default();
        while is_waiting
            && matches!(answer, Err(ClientError::NotServed { .. } | ClientError::Unknown { .. }))
        {
            let calls = TransactionCalls(self.client.clone());
            let Ok(holder) = calls.holding_back(&self.stream, self.partition, from).await else {
                break;
            };
            // The owner answers, so a transaction may have ended just now. That gets one attempt.
            is_waiting = holder.is_some() && Instant::now() < give_up_at;
            if is_waiting && warning.is_due() {
                let TransferClient { stream, partition, .. } = self;
                tracing::warn!("waiting for an open transaction in {stream}/{partition}");
            }
            answer = export().await;
        }
        let (reply, payload) = answer?;
        match (reply, split(payload.bytes)) {
            (Reply::Exported([purged, cleaned, horizon]), Ok(batches)) => {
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
        let make = move |mut partition: PartitionKey| {
            partition.stream = self.stream_id;
            Outgoing::V14(RequestV14::Transfer { partition, transfer })
        };
        Box::pin(self.client.ask_with(&self.stream, self.partition, make, payload, Duration::ZERO))
    }
}
