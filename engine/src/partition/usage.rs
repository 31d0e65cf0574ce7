//! Records which standalone partitions hold state, so that ordinary calls cannot damage it.

use std::rc::Rc;

use palisade_engine_format::Watermarks;
use palisade_engine_format::id::Offset;
use palisade_engine_format::usage::{Purpose, Usage};
use palisade_engine_store::ChangeError;

use super::api::read::Read;
use super::log::PartitionLog;

pub(crate) struct UsageKeeper<'a>(pub(crate) &'a Rc<PartitionLog>);

impl UsageKeeper<'_> {
    /// Durably reserves the log for the state that its task has found up to `end`. Fails if another
    /// caller has changed the log's end since.
    pub(crate) async fn claim(&self, purpose: Purpose, end: Offset) -> Result<Offset, ChangeError> {
        let log = self.0;
        let change = log.stored.change().await;
        log.stored.lifecycle().check_open()?;
        let Watermarks { log_start, log_end, .. } = log.state.borrow().sequencer.watermarks();
        let usage = Usage::State(purpose);
        if (log_end != end && !usage.takes_records()) || log.has_transactions() {
            return Err(ChangeError::NotEmpty { log_start, log_end });
        }
        change.set_usage(usage).await?;
        log.status.set_usage(usage);
        Ok(log_end)
    }

    /// Takes the usage from the last batch, for a log that an older release or a restore has
    /// written. A log that cannot be read or saved now is examined again at the next open.
    pub(crate) async fn examine(&self) {
        let log = self.0;
        let change = log.stored.change().await;
        if log.has_ended() || log.stored.usage().is_state() {
            return;
        }
        let Watermarks { log_start, committed, .. } = log.state.borrow().sequencer.watermarks();
        let mut usage = Usage::Records;
        if committed > log_start && !log.has_transactions() {
            let last = Read { bytes_max: 1, ..Read::from(Offset(committed.0 - 1)) };
            match log.read_with_retries(last).await {
                Ok(answer) => usage = answer.batches.first().map_or(usage, Usage::of_last),
                Err(error) => {
                    return tracing::warn!(partition = %log.id, %error,
                        "cannot tell whether the partition holds state");
                }
            }
        }
        if usage == log.stored.usage() {
            return;
        }
        log.stored.assume_usage(usage);
        log.status.set_usage(usage);
        // The next write of the row is early enough for ordinary records.
        if usage.is_state()
            && let Err(error) = change.save().await
        {
            tracing::warn!(partition = %log.id, %error, "cannot save what the partition holds");
        }
    }
}
