//! The calls that the clients of the transfers share. Each notes its result in the history.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use palisade_sidecar::client::{
    ClientError, DataClient, DataError, Decision, ReadOutcome, Record, RecordBatch, Transaction,
    TransactionClient,
};

use super::history::{Content, Outcome, Place, Records, TransferHistory, text_of};
use crate::lock;
use crate::pace::Pace;

pub(super) const READ_BYTES: usize = 1 << 20;

/// Every eighth transaction has records of this size, so that segments fill up.
const LARGE_RECORD_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub(super) struct Books {
    pub(super) client: DataClient,
    pub(super) pace: Pace,
    history: Mutex<TransferHistory>,
    is_over: AtomicBool,
}

impl Books {
    pub(super) fn new(client: DataClient, pace: Pace) -> Books {
        Books { client, pace, history: Mutex::default(), is_over: false.into() }
    }

    pub(super) fn history(&self) -> MutexGuard<'_, TransferHistory> {
        lock(&self.history)
    }

    pub(super) fn stop(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    pub(super) async fn start(
        &self,
        name: &str,
        timeout: Duration,
    ) -> Result<TransactionClient, ClientError> {
        TransactionClient::start_with_timeout(self.client.clone(), name, timeout).await
    }

    /// Appends one batch in the transaction `number`, and returns its offset.
    pub(super) async fn append(
        &self,
        transaction: &Transaction<'_>,
        number: usize,
        place: Place,
        contents: &[Content],
    ) -> Result<u64, ClientError> {
        let width = if number.is_multiple_of(8) { LARGE_RECORD_BYTES } else { 0 };
        let mut batch = RecordBatch::builder();
        for content in contents {
            let text = text_of(number, *content);
            match content {
                Content::Amount(_) => batch.push(format!("{text:width$}").as_bytes())?,
                Content::ResultOf(_) => batch.push(text.as_bytes())?,
                Content::Balance(account) => {
                    batch.push_record(&Record::new(text.as_bytes()).with_key(&[*account]))?;
                }
            }
        }
        let appended = transaction.append(place.stream, place.partition, batch.finish()).await?;
        self.history().appended(number, place, appended.base_offset, contents);
        Ok(appended.base_offset)
    }

    /// Returns the decision, if the answer tells it.
    pub(super) async fn commit(
        &self,
        transaction: Transaction<'_>,
        number: usize,
    ) -> Option<Decision> {
        self.history().decide(number, Outcome::Unknown);
        let decision = match transaction.commit().await {
            Ok(()) | Err(ClientError::CommitUnfinished { .. }) => Decision::Commit,
            Err(error) if error.may_have_committed() => return None,
            Err(_) => Decision::Abort,
        };
        self.note(number, decision);
        Some(decision)
    }

    /// Asks how a commit without an answer has ended, until the producer is told or is fenced.
    pub(super) async fn settle(
        &self,
        producer: &mut TransactionClient,
        number: usize,
    ) -> Option<Decision> {
        while !self.is_over() {
            match producer.settle().await {
                Ok(decision) => return decision.inspect(|it| self.note(number, *it)),
                Err(ClientError::Data(DataError::TransactionFenced)) => break,
                Err(_) => self.pace.wait().await,
            }
        }
        None
    }

    fn note(&self, number: usize, decision: Decision) {
        let has_committed = decision == Decision::Commit;
        let outcome = if has_committed { Outcome::Committed } else { Outcome::Aborted };
        self.history().decide(number, outcome);
    }

    /// Waits for the records from `from` on. Also returns the offset after them.
    pub(super) async fn read(
        &self,
        place: Place,
        from: u64,
    ) -> Result<(Records, u64), ClientError> {
        let wait = Duration::from_millis(200).max(2 * self.pace.interval());
        let read = self.client.read(place.stream, place.partition, from, READ_BYTES, wait).await?;
        let records = records_of(&read, from);
        self.history().read(place, from..read.next_offset.max(from), &records);
        Ok((records, read.next_offset))
    }
}

pub(super) fn records_of(read: &ReadOutcome, from: u64) -> Records {
    let records = read.batches.iter().flat_map(|batch| batch.records());
    records
        .filter(|(offset, _)| *offset >= from)
        .map(|(offset, value)| (offset, String::from_utf8_lossy(value).trim_end().to_owned()))
        .collect()
}
