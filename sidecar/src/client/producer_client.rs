//! `ProducerClient`: appends to one partition, each batch once, whatever happens to connections and nodes.
//!
//! It counts; that the log knows a batch again is the engine's part. One batch at a time.

use super::data_client::{AppendOptions, DataClient};
use super::error::ClientError;
use super::retry::may_be_done;
use crate::wire::data::{Appended, DataError, Producer};
use crate::wire::records::RecordBatch;

/// Appends to one partition as one producer.
#[derive(Debug)]
pub struct ProducerClient {
    client: DataClient,
    stream: String,
    partition: u32,
    next: Producer,
    /// Nobody has sent anything as this producer and run.
    is_new: bool,
    /// Whoever gave the name gives the runs their numbers, too.
    is_named: bool,
    /// The fate of the batch sent last is not known.
    is_in_doubt: bool,
    /// The later run that has taken this one's place.
    fenced_by: Option<u32>,
}

impl ProducerClient {
    /// Begins a producer nobody has been before.
    #[must_use]
    pub fn new(client: DataClient, stream: &str, partition: u32) -> ProducerClient {
        let named = ProducerClient::named(client, stream, partition, fastrand::u64(1..), 0);
        ProducerClient { is_new: true, is_named: false, ..named }
    }

    /// Goes on as a producer that has a name, from its first batch: what it sends again is in the log once.
    ///
    /// The batches must be the same ones in the same order. An append that is answered with
    /// [`DataError::AlreadyAppended`] is done; the next one may follow. [`DataError::ProducerForgotten`] of the first one asks whether
    /// it was ever sent: [`never_sent`](Self::never_sent). After a batch whose fate is not known, or once the log
    /// has forgotten the producer, every append is refused with [`ClientError::RunOver`]: `run` has to be a later one then.
    #[must_use]
    pub fn named(
        client: DataClient,
        stream: &str,
        partition: u32,
        id: u64,
        run: u32,
    ) -> ProducerClient {
        ProducerClient {
            client,
            stream: stream.to_owned(),
            partition,
            next: Producer { id, epoch: run, sequence: 0 },
            is_new: false,
            is_named: true,
            is_in_doubt: false,
            fenced_by: None,
        }
    }

    /// Says that nobody has sent anything as this producer and run yet. A log that has forgotten producers takes a first batch only
    /// then: it cannot tell whether it had that one.
    #[must_use]
    pub fn never_sent(self) -> ProducerClient {
        ProducerClient { is_new: true, ..self }
    }

    /// Appends one batch and waits until it is acknowledged. It is sent again until the client's deadline and is in
    /// the log at most once.
    ///
    /// `options` may name a condition; their producer is not looked at. A batch whose future was dropped, or ended
    /// with [`ClientError::Unknown`], is given up: unless the producer has a name, the next one begins a new run, which fences
    /// late copies of it.
    ///
    /// # Errors
    ///
    /// As [`DataClient::append`]. After [`DataError::ProducerFenced`] every further append is refused like that:
    /// somebody else goes on under this name.
    pub async fn append(
        &mut self,
        batch: RecordBatch,
        options: AppendOptions,
    ) -> Result<Appended, ClientError> {
        if let Some(epoch) = self.fenced_by {
            return Err(DataError::ProducerFenced { epoch }.into());
        }
        loop {
            if self.is_in_doubt {
                if self.is_named {
                    // The next number may be somebody's who goes on under this name, and each would swallow the other's batches.
                    return Err(ClientError::RunOver { run: self.next.epoch });
                }
                self.begin_run();
            }
            let producer = self.next;
            let is_first_try = self.is_new && producer.sequence == 0;
            let options = AppendOptions { producer: Some(producer), is_first_try, ..options };
            // Stays in doubt if this future is dropped.
            self.is_in_doubt = true;
            let answer = self.client.append(&self.stream, self.partition, batch.clone(), options);
            let answer = answer.await;
            self.is_in_doubt = answer.as_ref().is_err_and(is_run_over);
            match &answer {
                Ok(_) | Err(ClientError::Data(DataError::AlreadyAppended { .. })) => {
                    self.next.sequence += 1;
                }
                // The log has forgotten a producer that was silent for long. Nothing of it is in flight.
                Err(ClientError::Data(DataError::OutOfOrder { expected: 0, .. }))
                    if producer.sequence > 0 =>
                {
                    continue;
                }
                // The log has another batch under this sequence: the name was used for other input.
                Err(ClientError::Data(DataError::OutOfOrder { expected, got }))
                    if got < expected =>
                {
                    return Err(ClientError::RunOver { run: producer.epoch });
                }
                Err(ClientError::Data(DataError::ProducerFenced { epoch })) => {
                    self.fenced_by = Some(*epoch);
                }
                Err(_) => {}
            }
            return answer;
        }
    }

    fn begin_run(&mut self) {
        self.next = match self.next.epoch.checked_add(1) {
            Some(epoch) => Producer { epoch, sequence: 0, ..self.next },
            None => Producer { id: fastrand::u64(1..), epoch: 0, sequence: 0 },
        };
    }
}

/// Tells whether no further batch can follow in the run.
fn is_run_over(error: &ClientError) -> bool {
    may_be_done(error) || matches!(error, ClientError::Data(DataError::OutOfOrder { .. }))
}
