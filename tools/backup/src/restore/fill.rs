//! Writes the objects of one saved log into a new log or queue.

use bytes::{Buf, Bytes};
use futures_util::future::{BoxFuture, OptionFuture, join};
use palisade_engine::StoredBatch;
#[cfg(feature = "cluster")]
use palisade_sidecar::client::TransferClient;
use tokio::sync::Semaphore;

use super::SiteClock;
use crate::Result;
use crate::error::Context;
use crate::log::Log;
use crate::manifest::SavedLog;
use crate::repository::Repository;

/// A request takes no further batch once it has this size.
const IMPORT_BYTES_FULL: usize = 4 << 20;
/// A log with a larger object needs a permit, which bounds the memory of a restore.
const SMALL_OBJECT_BYTES_MAX: u64 = 1 << 20;

/// Where one saved log goes.
pub(crate) enum Destination {
    Log(Log),
    /// A node starts a new queue's log with its own state, so the jobs cannot keep their offsets.
    #[cfg(feature = "cluster")]
    Queue {
        queue: TransferClient,
        producer_id: u64,
    },
}

impl Destination {
    /// Continues where an earlier attempt has stopped. Returns whether the saved limit of age would
    /// delete restored records at once.
    pub(crate) fn fill<'a>(
        &'a self,
        repository: &'a Repository,
        saved: &'a SavedLog,
        large_copies: &'a Semaphore,
        clock: SiteClock,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let is_large = saved.objects.iter().any(|it| it.bytes > SMALL_OBJECT_BYTES_MAX);
            let _permit = OptionFuture::from(is_large.then(|| large_copies.acquire())).await;
            match self {
                Destination::Log(log) => {
                    restore_log(repository, saved, log).await?;
                    has_expired_records(saved, log, clock).await
                }
                #[cfg(feature = "cluster")]
                Destination::Queue { queue, producer_id } => {
                    super::jobs::restore_jobs(repository, saved, queue, *producer_id, clock)
                        .await?;
                    Ok(false)
                }
            }
        })
    }
}

/// Continues at the end of `log`, which must hold only a part of `saved`.
pub(crate) async fn restore_log(
    repository: &Repository,
    saved: &SavedLog,
    log: &Log,
) -> Result<()> {
    let done = log.bounds().await?.watermarks.committed.0;
    // The import compares the last batch that the log already has.
    let (earlier, objects) =
        saved.objects.split_at(saved.objects.partition_point(|it| it.end < done));
    earlier.iter().for_each(|it| repository.counters.advance(it.records()));
    let load = |at: usize| OptionFuture::from(objects.get(at).map(|it| repository.load(*it)));
    let mut current = load(0).await;
    for (at, object) in objects.iter().enumerate() {
        let content = current.expect("the object at this index was loaded")?;
        let (next, imported) = join(load(at + 1), import(log, saved.start, content)).await;
        current = imported.map(|()| next)?;
        repository.counters.advance(object.records());
    }
    if saved.objects.is_empty() {
        log.import(saved.start, Bytes::new()).await?;
    }
    let marks = log.bounds().await?.watermarks;
    if marks.committed.0 != saved.end() {
        return Err("another writer has changed the log").cannot("restore", log);
    }
    if marks.log_start.0 > saved.start {
        let why = "restored records have been deleted; delete the stream, and restore it again";
        return Err(why).cannot("restore", log);
    }
    Ok(())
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

async fn has_expired_records(saved: &SavedLog, log: &Log, clock: SiteClock) -> Result<bool> {
    let Some(age_max_ms) = saved.settings.retention_ms.filter(|_| !saved.objects.is_empty()) else {
        return Ok(false);
    };
    let Some(read) = log.export(saved.start, 1).await? else { return Ok(false) };
    Ok(clock.now().0.saturating_sub(read.batches[0].append_time().0) / 1000 >= age_max_ms)
}
