//! Prepares a log for transactions, and answers the questions of their writers and coordinators.

use std::rc::Rc;

use palisade_engine_format::RecordBatch;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::transaction::{Spans, TransactionId, control_batch};
use palisade_engine_protocol::TransactionTerms;
use palisade_engine_store::{ChangeError, ReadError};

use super::{REPLAY_RETRY_AFTER, Replayer};
use crate::partition::append::check_epoch;
use crate::partition::{AppendError, PartitionLog};

/// A transaction that holds back the stable reads of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenTransaction {
    /// The transaction.
    pub id: TransactionId,
    /// The offset of its first record in the partition.
    pub first_offset: Offset,
}

/// An abort list for the owner of `epoch` to append.
#[derive(Debug)]
pub(crate) struct DueList {
    pub(crate) batch: RecordBatch,
    pub(crate) below: Offset,
    pub(crate) epoch: Epoch,
}

pub(crate) struct JoinedLog(pub(crate) Rc<PartitionLog>);

impl JoinedLog {
    /// Durably adds the transactions to the log's row, unless it has them. This precedes the log's
    /// first batch with a role, so that every later open knows that it has to replay.
    pub(crate) async fn prepare(&self) -> Result<(), ChangeError> {
        let log = &self.0;
        let change = log.stored.change().await;
        if log.status.has_transactions() {
            return Ok(());
        }
        log.stored.lifecycle().check_open()?;
        if log.stored.usage().is_state() {
            return Err(ChangeError::HoldsState);
        }
        let set = |spans| log.state.borrow_mut().sequencer.set_transactions(spans);
        let log_end = log.state.borrow().sequencer.watermarks().log_end;
        set(Some(Spans::starting_at(log_end)));
        change.save().await.inspect_err(|_| set(None))?;
        log.status.set_has_transactions();
        Ok(())
    }

    /// Prepares the log, and returns the epoch for the writer's appends and the ticket. `named` is
    /// the epoch to which the writer's handle is bound, if any.
    pub(crate) async fn ticket(&self, named: Epoch) -> Result<(Epoch, u32), AppendError> {
        let log = &self.0;
        if !log.status.has_transactions() {
            self.epoch()?;
            self.prepare().await.map_err(as_append_error)?;
        }
        let epoch = match self.epoch()? {
            Epoch::NONE => named,
            owned => check_epoch(named, owned)?,
        };
        let ticket = log.state.borrow().sequencer.transactions().map(|table| table.ticket());
        Ok((epoch, ticket.expect("the log is prepared")))
    }

    pub(crate) fn takes_data(&self, terms: TransactionTerms, producer: u64) -> bool {
        let sequencer = &self.0.state.borrow().sequencer;
        let log_end = sequencer.watermarks().log_end;
        sequencer.transactions().is_some_and(|table| table.check(terms, producer, log_end).is_ok())
    }

    pub(crate) fn take_list(&self) -> Result<Option<DueList>, AppendError> {
        let epoch = self.epoch()?;
        let sequencer = &mut self.0.state.borrow_mut().sequencer;
        let log_start = sequencer.watermarks().log_start;
        let due = sequencer.change_transactions(|table| table.take_list(log_start)).flatten();
        Ok(due.map(|(list, below)| DueList {
            batch: control_batch(list.encode().into()),
            below,
            epoch,
        }))
    }

    /// Returns the open transactions among the committed batches, the oldest first.
    pub(crate) fn open(&self) -> Result<Vec<OpenTransaction>, ReadError> {
        if Replayer(&self.0).start_if_due() {
            return Err(ReadError::Busy { retry_after: REPLAY_RETRY_AFTER });
        }
        let state = self.0.state.borrow();
        let log_start = state.sequencer.watermarks().log_start;
        self.0.check_read(&state, log_start)?;
        let spans = state.sequencer.transactions().into_iter().flat_map(|it| it.spans().open());
        let mut open = Vec::from_iter(spans.map(|(id, offsets)| OpenTransaction {
            id: *id,
            first_offset: offsets.start.max(log_start),
        }));
        open.sort_by_key(|it| it.first_offset);
        Ok(open)
    }

    /// A standalone log keeps its table across its epochs, so any epoch will do.
    fn epoch(&self) -> Result<Epoch, AppendError> {
        let log = &self.0;
        log.stored.lifecycle().check_open()?;
        if log.context.is_standalone() {
            Ok(Epoch::NONE)
        } else {
            log.check_gate(&log.state.borrow())
        }
    }
}

/// Converts the error of saving a row.
pub(crate) fn as_append_error(error: ChangeError) -> AppendError {
    match error {
        ChangeError::DiskFull { path, available_bytes, needed_bytes } => {
            AppendError::DiskFull { path, available_bytes, needed_bytes }
        }
        ChangeError::TooFewFiles { error } => AppendError::TooFewFiles { error },
        ChangeError::Stopped { error } => AppendError::Stopped { error },
        ChangeError::Closed => AppendError::Closed,
        ChangeError::HoldsState => AppendError::HoldsState,
        ChangeError::Busy { retry_after } => AppendError::Busy { retry_after },
        ChangeError::NotOwner | ChangeError::LeaseExpired => AppendError::NotOwner,
        ChangeError::Fenced { promised } => AppendError::Fenced { promised },
        ChangeError::OtherThread => AppendError::OtherThread,
        other => unreachable!("only a trim, a truncation or a claim fails so: {other}"),
    }
}
