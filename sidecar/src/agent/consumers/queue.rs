//! Hosts one partition of a queue: opens it, forwards its dead letters and measures it.

use std::convert::Infallible;
use std::time::Duration;

use palisade_engine::queue::{Queue, QueueError};
use tokio::time::sleep;

use super::errors::{queue_failed, state_failed};
use super::{Hosted, Hosting, MEASURE_EVERY, voters};
use crate::client::{AppendOptions, ClientError};
use crate::rare_warning::RareWarning;
use crate::state::LETTERS_PARTITION;
use crate::status::{Consumers, QueueSummary};
use crate::wire::consumers::QueueCounts;
use crate::wire::data::DataError;

/// The pause after the dead-letter stream has not accepted a batch.
const FORWARD_PAUSE: Duration = Duration::from_secs(1);

/// Serves the queue until it fails, and returns the reason.
pub(super) async fn host(hosting: &Hosting) -> DataError {
    let queue = match open(hosting).await {
        Ok(queue) => queue,
        Err(error) => return error,
    };
    hosting.publish(Ok(Hosted::Queue(queue.clone())));
    let Err(error) = tokio::select! {
        closed = queue.closed() => return state_failed(closed),
        failed = forward_dead_letters(hosting, &queue) => failed,
        failed = measure(hosting, &queue) => failed,
    };
    queue_failed(error)
}

/// Only a partition's first owner needs a voter, because it stores the settings in the log.
async fn open(hosting: &Hosting) -> Result<Queue, DataError> {
    let partition = &hosting.partition;
    match Queue::reopen(partition.clone()).await {
        Err(QueueError::NoSettings) => {}
        opened => return opened.map_err(queue_failed),
    }
    let config = voters::queue_config(&hosting.context, partition.id().stream.0).await?;
    let settings =
        config.settings().map_err(|error| DataError::Stopped { reason: error.to_string() })?;
    Queue::open(partition.clone(), settings).await.map_err(queue_failed)
}

async fn forward_dead_letters(hosting: &Hosting, queue: &Queue) -> Result<Infallible, QueueError> {
    let Some(target) = &queue.settings().dead_letter else { return std::future::pending().await };
    let (mut client, warning) = (hosting.new_client(), RareWarning::default());
    loop {
        let letters = queue.dead_letters().await?;
        let batch = letters.batch.clone().into();
        match client
            .append(target.as_str(), LETTERS_PARTITION, batch, AppendOptions::default())
            .await
        {
            Ok(_) => queue.forwarded(letters).await?,
            // A client never switches to a new stream of the same name.
            Err(ClientError::StreamReplaced { .. }) => client = hosting.new_client(),
            Err(error) => {
                if warning.is_due() {
                    let partition = hosting.partition.name();
                    tracing::warn!(%partition, %target, %error, "cannot forward dead records yet");
                }
                sleep(FORWARD_PAUSE).await;
            }
        }
    }
}

async fn measure(hosting: &Hosting, queue: &Queue) -> Result<Infallible, QueueError> {
    let name = hosting.partition.name().stream.to_string();
    loop {
        let counts = QueueCounts::of(queue.stats().await?);
        let queues = vec![QueueSummary { name: name.clone(), partitions_counted: 1, counts }];
        hosting.publish_measured(Consumers { queues, groups: Vec::new() });
        sleep(MEASURE_EVERY).await;
    }
}
