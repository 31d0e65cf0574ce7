//! Writes the objects of one saved log into a new one.

use bytes::{Buf, Bytes};
use futures_util::future::{OptionFuture, join};
use futures_util::stream;
use palisade_engine::transfer::QueueReplay;
use palisade_engine::{Offset, StoredBatch, WallTime};
use palisade_sidecar::client::{AppendOptions, DataClient, ProducerClient};

use crate::error::Context;
use crate::log::Log;
use crate::manifest::SavedLog;
use crate::{Archive, Result};

/// A request takes no further batch once it has this size.
const IMPORT_BYTES_FULL: usize = 4 << 20;

/// What to restore. Start from the default, which is all of the newest backup.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// A backup's id or number. The default is the newest that has the streams.
    pub backup: Option<String>,
    /// Only these streams.
    pub streams: Vec<String>,
    /// Another name for the only stream.
    pub rename: Option<String>,
}

/// Continues at the end of `log`, which must hold only a part of `saved`.
pub(crate) async fn restore_log(archive: &Archive, saved: &SavedLog, log: Log) -> Result<()> {
    let done = log.bounds().await?.watermarks.committed.0;
    // The import compares the last batch that the log already has.
    let mut objects = saved.objects[saved.objects.partition_point(|it| it.end < done)..].iter();
    let mut load_next = || OptionFuture::from(objects.next().map(|it| archive.load(*it)));
    let mut current = load_next().await;
    while let Some(content) = current.transpose()? {
        let (next, imported) = join(load_next(), import(&log, saved.start, content)).await;
        current = imported.map(|()| next)?;
    }
    if saved.objects.is_empty() {
        log.import(saved.start, Bytes::new()).await?;
    }
    if log.bounds().await?.watermarks.committed.0 == saved.end() {
        Ok(())
    } else {
        Err("another writer has changed the log").cannot("restore", log)
    }
}

async fn import(
    log: &Log,
    start: u64,
    (mut content, batches): (Bytes, Vec<StoredBatch>),
) -> Result<()> {
    let mut bytes = 0;
    for batch in batches {
        bytes += batch.bytes().len();
        if batch.next_offset().0 <= start {
            content.advance(std::mem::take(&mut bytes));
        } else if bytes >= IMPORT_BYTES_FULL || bytes == content.len() {
            log.import(start, content.split_to(std::mem::take(&mut bytes))).await?;
        }
    }
    Ok(())
}

/// Sends the unfinished jobs again. A node starts a new queue's log with its own state, so their
/// offsets cannot be kept.
pub(crate) async fn restore_jobs(
    archive: &Archive,
    saved: &SavedLog,
    client: &DataClient,
    queue: &str,
) -> Result<()> {
    let start = Offset(saved.start);
    let name = format!("{queue}/{}", saved.index);
    let mut replay = QueueReplay::new(start);
    for object in &saved.objects {
        let batches = archive.load(*object).await?.1;
        batches.iter().try_for_each(|it| replay.apply(it)).cannot("restore", &name)?;
    }
    let unfinished = replay.finish().cannot("restore", &name)?;
    let mut producer = ProducerClient::new(client.clone(), queue, saved.index);
    for object in &saved.objects {
        let now = WallTime(crate::now().timestamp_micros().try_into().unwrap_or(0));
        let mut batches = Vec::new();
        for stored in archive.load(*object).await?.1 {
            let jobs = unfinished.jobs_in(&stored, now).cannot("restore", &name)?;
            if !jobs.is_empty() {
                let jobs =
                    jobs.compressed(stored.encoding().compression).cannot("restore", &name)?;
                batches.push((jobs.into(), ()));
            }
        }
        let sent = producer.append_all(stream::iter(batches), AppendOptions::default(), |(), _| {});
        sent.await.cannot("restore", &name)?;
    }
    Ok(())
}
