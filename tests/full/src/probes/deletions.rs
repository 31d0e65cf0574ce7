//! Trims a log, and runs more retention passes than an engine would start in a short run.

use std::time::Duration;

use palisade_engine::Offset;
use tokio::time::{sleep, timeout};

use super::recorder::{Recorder, TIMEOUT};
use crate::invariants::history::{Event, Log};

/// Works until it is dropped.
pub(super) async fn delete(recorder: &Recorder<'_>, log: Log) {
    loop {
        sleep(Duration::from_millis(fastrand::u64(100..2_000))).await;
        let Some(replica) = recorder.choose(log) else { continue };
        let partition = replica.partition;
        let before = partition.watermarks();
        let served = partition.serving_epoch();
        let deleted = if fastrand::u8(..8) == 0 {
            let to = fastrand::u64(before.log_start.0..=before.committed.0);
            recorder.note(Event::TrimRequested { log, to });
            timeout(TIMEOUT, partition.trim(Offset(to))).await
        } else {
            timeout(TIMEOUT, partition.apply_retention()).await
        };
        if let Ok(Ok(to)) = deleted
            && let Some(epoch) = served.filter(|_| to > before.log_start)
            && partition.epoch() == served
        {
            recorder.note(Event::Deleted { log, epoch, to: to.0 });
        }
    }
}
