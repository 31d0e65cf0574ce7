//! Hosts one partition of a queue: opens it, forwards its dead letters and measures it.

use std::convert::Infallible;
use std::time::Duration;

use palisade_engine::Offset;
use palisade_engine::id::StreamId;
use palisade_engine::queue::{Queue, QueueError};
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::state::LETTERS_PARTITION;
use palisade_sidecar_metadata::status::{Consumers, QueueSummary};
use palisade_sidecar_metadata::wire::consumers::QueueCounts;
use palisade_sidecar_metadata::wire::data::DataError;
use tokio::time::sleep;

use super::errors::{queue_failed, state_failed};
use super::{Hosted, Hosting, MEASURE_EVERY, voters};
use crate::agent::sync::lock;
use crate::client::{AppendOptions, ClientError, DataClient};

/// The pause after dead letters could not be forwarded.
const FORWARD_PAUSE: Duration = Duration::from_secs(1);

/// Serves the queue until it closes, and returns the reason. An open queue is never given up,
/// because that would end its locks.
pub(super) async fn host(hosting: &Hosting) -> DataError {
    let queue = match open(hosting).await {
        Ok(queue) => queue,
        Err(error) => return error,
    };
    hosting.publish(Ok(Hosted::Queue(queue.clone())));
    tokio::select! {
        closed = queue.closed() => state_failed(closed),
        never = forward_dead_letters(hosting, &queue) => match never {},
        never = measure(hosting, &queue) => match never {},
    }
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

async fn forward_dead_letters(hosting: &Hosting, queue: &Queue) -> Infallible {
    let Some(target) = &queue.settings().dead_letter else { return std::future::pending().await };
    let mut client = hosting.new_client();
    let warning = RareWarning::default();
    loop {
        match forward(queue, &client, target.as_str()).await {
            Ok(()) => {}
            // A client never switches to a new stream of the same name.
            Err(ClientError::StreamReplaced { .. }) => client = hosting.new_client(),
            Err(error) => {
                if !queue.is_closed() && warning.is_due() {
                    let partition = hosting.partition.name();
                    tracing::warn!(%partition, %target, %error, "cannot forward dead records yet");
                }
                sleep(FORWARD_PAUSE).await;
            }
        }
    }
}

/// Waits for dead records, and moves one batch of them to the stream `target`.
async fn forward(queue: &Queue, client: &DataClient, target: &str) -> Result<(), ClientError> {
    let letters = queue.dead_letters().await.map_err(queue_failed)?;
    // A redrive must never find the letters together with its position in an earlier log.
    let end = Offset(client.watermarks(target, LETTERS_PARTITION).await?.log_end);
    let unknown = || ClientError::UnknownStream { stream: target.to_owned() };
    let stream = StreamId(client.stream_id(target).ok_or_else(unknown)?);
    queue.note_letter_stream(stream, end).await.map_err(queue_failed)?;
    let batch = letters.batch.clone();
    client.append(target, LETTERS_PARTITION, batch, AppendOptions::default()).await?;
    Ok(queue.forwarded(letters).await.map_err(queue_failed)?)
}

async fn measure(hosting: &Hosting, queue: &Queue) -> Infallible {
    let id = hosting.partition.id();
    let partition = hosting.partition.name();
    let warning = RareWarning::default();
    loop {
        match queue.stats().await {
            Ok(stats) => {
                let name = partition.stream.to_string();
                let counts = QueueCounts::of(stats);
                let queues = vec![QueueSummary::new(name, 1, counts)];
                hosting.publish_measured(Consumers::new(queues, Vec::new()));
                if stats.is_stalled {
                    lock(&hosting.host.stalled).insert(id, partition.clone())
                } else {
                    lock(&hosting.host.stalled).remove(&id)
                };
            }
            Err(error) => {
                hosting.host.forget_measured(&id);
                if !queue.is_closed() && warning.is_due() {
                    tracing::warn!(%partition, %error, "cannot serve a queue for now");
                }
            }
        }
        sleep(MEASURE_EVERY).await;
    }
}
