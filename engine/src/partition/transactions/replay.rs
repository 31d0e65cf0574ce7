//! Brings a log's transaction table up to its committed end, by reading the batches that its row
//! did not cover. Until then, the stable offset stays below them.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_format::StoredBatch;
use palisade_engine_format::id::Offset;
use palisade_engine_store::{PayloadCheck, ReadBound, ReadError};

use crate::partition::PartitionLog;
use crate::partition::schedule::task_flags::Task;

/// The retry delay of a request that has met a replay.
pub(crate) const REPLAY_RETRY_AFTER: Duration = Duration::from_millis(5);

/// The pause after a failed read, such as one of a range that awaits its repair.
const FAILURE_PAUSE: Duration = Duration::from_millis(200);

const READ_BYTES: usize = 1 << 20;

pub(crate) struct Replayer<'a>(pub(crate) &'a Rc<PartitionLog>);

impl Replayer<'_> {
    /// Starts the replay in the background unless it is running. Returns whether one is due.
    #[inline]
    pub(crate) fn start_if_due(&self) -> bool {
        let is_due = self.due().is_some();
        if is_due && self.0.tasks.claim(Task::Replay) {
            self.0.context.runtime.spawn(Box::pin(replay_until_done(self.0.clone())));
        }
        is_due
    }

    /// Replays a log that was just opened. A standalone one has all its records committed, and its
    /// readers must find them as soon as the open returns.
    pub(crate) async fn run_at_open(&self) {
        // The background task meets a failure again, and reports it.
        if !self.0.context.is_standalone() || self.run().await.is_err() {
            self.start_if_due();
        }
    }

    /// Replays all that is committed, as far as it can be read.
    async fn run(&self) -> Result<(), ReadError> {
        let log = self.0;
        while let Some(Range { start, end }) = self.due() {
            let _permit = log.context.load.disk_reads.acquire().await;
            // The roles are in the batch headers, which are always verified.
            let payloads = PayloadCheck::Later;
            match log.stored.read_from_disk(start, READ_BYTES, payloads, ReadBound::Committed).await
            {
                Ok(read) => self.apply(&read.runs.decode(), read.next_offset.min(end)),
                // No repair will come. A transaction whose end is lost stays open.
                Err(ReadError::Corrupt { offsets, .. })
                    if offsets.end > start && log.sources(&log.state.borrow()).is_empty() =>
                {
                    self.apply(&[], offsets.end.min(end));
                }
                Err(ReadError::Busy { retry_after }) => {
                    log.context.store.wait_to_read_again(retry_after).await;
                }
                // The trim has moved the start of the replay.
                Err(ReadError::BelowLogStart { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the committed offsets that have not been replayed.
    #[inline]
    fn due(&self) -> Option<Range<Offset>> {
        let sequencer = &self.0.state.borrow().sequencer;
        let Range { start, end } = sequencer.transactions()?.unreplayed()?;
        let offsets = start..end.min(sequencer.watermarks().committed);
        (!offsets.is_empty() && !self.0.is_closed()).then_some(offsets)
    }

    fn apply(&self, batches: &[StoredBatch], end: Offset) {
        let log = self.0;
        log.state.borrow_mut().sequencer.change_transactions(|table| table.replay(batches, end));
        log.publish_watermarks(&log.state.borrow());
        log.tail_moved.notify_waiters();
    }
}

async fn replay_until_done(log: Rc<PartitionLog>) {
    let mut has_warned = false;
    while let Err(error) = Replayer(&log).run().await
        && !log.has_ended()
    {
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(partition = %log.id, %error,
                "cannot read the log's transactions yet; stable reads wait for them");
        }
        log.context.runtime.sleep(FAILURE_PAUSE).await;
    }
    log.tasks.finish(Task::Replay);
}
