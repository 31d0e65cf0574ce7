//! Asks a partition's owner how it would treat a batch. A probe is an append that expects an offset
//! which no log reaches, so it must never store anything.

use std::time::Duration;

use palisade_cli::{ProduceArgs, ProducerName};
use palisade_sidecar::client::{
    AppendOptions, Appended, ClientError, DataClient, DataError, Producer, Record, RecordBatch,
};
use tokio::time::Instant;

use crate::client::is_missing_key;

/// Sends probes to one partition.
pub(super) struct Probe {
    client: DataClient,
    stream: String,
    partition: u32,
    deadline: Duration,
    has_keys: bool,
}

impl Probe {
    pub(super) fn new(client: &DataClient, args: &ProduceArgs, partition: u32) -> Probe {
        Probe {
            client: client.clone(),
            stream: args.stream.clone(),
            partition,
            deadline: args.client.deadline,
            has_keys: args.key_separator.is_some(),
        }
    }

    /// Returns how many batches the partition has from a producer's epoch.
    pub(super) async fn stored_batches(&self, name: ProducerName) -> Result<u64, ClientError> {
        let beyond_all = Producer { id: name.id, epoch: name.run, sequence: u64::MAX };
        match self.send(self.filler(1)?, Some(beyond_all)).await {
            Ok(_) | Err(ClientError::Data(DataError::OffsetMismatch { .. })) => Ok(0),
            Err(ClientError::Data(DataError::OutOfOrder { expected, .. })) => Ok(expected),
            Err(error) => Err(error),
        }
    }

    /// Returns the first offset of a producer's recent batch, or `None` if the partition remembers
    /// no batch with this sequence number and this many records.
    pub(super) async fn offset_of(
        &self,
        producer: Producer,
        records: u32,
    ) -> Result<Option<u64>, ClientError> {
        match self.send(self.filler(records)?, Some(producer)).await {
            Ok(appended) => Ok(Some(appended.base_offset)),
            Err(ClientError::Data(
                DataError::OutOfOrder { .. }
                | DataError::AlreadyAppended { .. }
                | DataError::OffsetMismatch { .. },
            )) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Fails with `ProducerForgotten` if the partition may have had batches of this producer, and
    /// has evicted it.
    pub(super) async fn check_not_forgotten(&self, name: ProducerName) -> Result<(), ClientError> {
        self.offset_of(Producer { id: name.id, epoch: name.run, sequence: 0 }, 1).await.map(drop)
    }

    /// Returns whether the stream refuses records without a key, as a compacted one does.
    pub(super) async fn needs_keys(&self) -> Result<bool, ClientError> {
        let mut keyless = RecordBatch::builder();
        keyless.push(b"")?;
        match self.send(keyless.finish(), None).await {
            Ok(_) | Err(ClientError::Data(DataError::OffsetMismatch { .. })) => Ok(false),
            Err(error) if is_missing_key(&error) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Returns a batch of empty records that the stream accepts if it accepts the input.
    fn filler(&self, records: u32) -> Result<RecordBatch, ClientError> {
        let empty = Record::new(b"");
        let record = if self.has_keys { empty.with_key(b"") } else { empty };
        let mut batch = RecordBatch::builder();
        (0..records).try_for_each(|_| batch.push_record(&record))?;
        Ok(batch.finish())
    }

    async fn send(
        &self,
        batch: RecordBatch,
        producer: Option<Producer>,
    ) -> Result<Appended, ClientError> {
        let options =
            AppendOptions { expected_offset: Some(u64::MAX), producer, ..Default::default() };
        let give_up_at = Instant::now() + self.deadline;
        loop {
            match self.client.append(&self.stream, self.partition, batch.clone(), options).await {
                // After an attempt without a response, the client hides the next owner's refusal.
                Err(ClientError::Unknown { .. } | ClientError::Data(DataError::Unknown))
                    if Instant::now() < give_up_at => {}
                answer => return answer,
            }
        }
    }
}
