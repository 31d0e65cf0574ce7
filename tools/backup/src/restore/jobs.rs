//! Sends the saved jobs of one partition to a new queue in a cluster.

use futures_util::stream;
use palisade_engine::Offset;
use palisade_engine::transfer::QueueReplay;
use palisade_sidecar::client::{AppendOptions, ProducerClient};

use super::SiteClock;
use crate::Result;
use crate::error::Context;
use crate::manifest::SavedLog;
use crate::repository::Repository;

/// Sends the jobs that were unfinished when the queue's state was read, and all later ones.
pub(super) async fn restore_jobs(
    repository: &Repository,
    saved: &SavedLog,
    mut producer: ProducerClient,
    name: &str,
    clock: SiteClock,
) -> Result<()> {
    let state_end = Offset(saved.state_end.unwrap_or(u64::MAX));
    let mut replay = QueueReplay::new(Offset(saved.start));
    for object in saved.objects.iter().filter(|it| it.start < state_end.0) {
        let batches = repository.load(*object).await?.1;
        let mut state = batches.iter().filter(|it| it.base_offset() < state_end);
        state.try_for_each(|it| replay.apply(it)).cannot("restore", name)?;
    }
    let unfinished = replay.finish().cannot("restore", name)?;
    for object in &saved.objects {
        let mut batches = Vec::new();
        for stored in repository.load(*object).await?.1 {
            let jobs = unfinished.jobs_in(&stored, clock.now()).cannot("restore", name)?;
            if !jobs.is_empty() {
                let jobs =
                    jobs.compressed(stored.encoding().compression).cannot("restore", name)?;
                batches.push((jobs.into(), ()));
            }
        }
        let sent = producer.append_all(stream::iter(batches), AppendOptions::default(), |(), _| {});
        sent.await.cannot("restore", name)?;
        repository.counters.advance(object.records());
    }
    Ok(())
}
