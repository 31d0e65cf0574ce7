//! Chooses the replica that serves a partition's stale reads, and sends them to it.

use palisade_engine::id::PartitionId;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::wire::data::{DataError, Request, Response};
use tokio::time::timeout;

use crate::connection::Answer;
use crate::data_client::bounds_of;
use crate::nodes::Nodes;

/// The most nodes that one choice asks at a time.
const QUERIES_MAX: usize = 16;
/// At this number of choices, all are forgotten.
const CHOICES_MAX: usize = 100_000;

/// The address of the chosen replica of each partition.
#[derive(Debug, Default)]
pub(crate) struct StaleReplicas(Mutex<HashMap<PartitionId, String>>);

impl StaleReplicas {
    /// Returns the chosen replica's answer, or `None` if no replica could give one. A query for the
    /// bounds chooses again, so that the reads after it go to a replica that has those records.
    pub(crate) async fn ask(
        &self,
        nodes: &Nodes,
        key: PartitionId,
        request: Request,
        wait: Duration,
    ) -> Option<Answer> {
        let is_query = matches!(request, Request::Bounds { .. });
        let chosen = self.choices().remove(&key).filter(|_| !is_query);
        let address = match chosen {
            Some(address) => address,
            None => most_advanced(nodes, key).await?,
        };
        let answer = ask_at(nodes, &address, key, request, nodes.config.deadline + wait).await?;
        let mut choices = self.choices();
        if choices.len() >= CHOICES_MAX {
            choices.clear();
        }
        choices.insert(key, address);
        Some(answer)
    }

    fn choices(&self) -> MutexGuard<'_, HashMap<PartitionId, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn most_advanced(nodes: &Nodes, partition: PartitionId) -> Option<String> {
    let ask = |address: String| async move {
        let query = Request::Bounds { partition, is_stale: true };
        let answer = ask_at(nodes, &address, partition, query, nodes.config.connect_wait).await?;
        let bounds = bounds_of(answer.0).ok()?;
        // A replica that an unclean election has left behind may be the longest.
        Some((bounds.epoch(), bounds.watermarks.committed, address))
    };
    let answers = stream::iter(nodes.addresses()).map(ask).buffer_unordered(QUERIES_MAX);
    let (.., address) = answers.collect::<Vec<_>>().await.into_iter().flatten().max()?;
    Some(address)
}

/// Returns `None` if the node is down, silent or stopping, or has no replica.
async fn ask_at(
    nodes: &Nodes,
    address: &str,
    key: PartitionId,
    request: Request,
    within: Duration,
) -> Option<Answer> {
    let asking = async {
        let connection = nodes.connection(address, key).await.ok()?;
        loop {
            let mut submitted = connection.submit(&request, Bytes::new(), None).await?;
            let answer = submitted.answer().await.ok()?;
            match answer.0 {
                Response::Failed(DataError::Busy { retry_after_ms }) => {
                    tokio::time::sleep(Duration::from_millis(retry_after_ms)).await;
                }
                Response::Failed(DataError::NotOwner | DataError::Stopping) => {
                    return None;
                }
                _ => return Some(answer),
            }
        }
    };
    timeout(within, asking).await.ok()?
}
