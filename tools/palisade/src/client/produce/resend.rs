//! Recognises the input that an earlier run with the same `--producer` has stored.
//!
//! The log does not compare the content of batches. So the input must begin with all the batches
//! that the producer's epoch has in the log, and no other batch is sent until those have been read
//! back and compared.

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use palisade_cli::{ProduceArgs, ProducerName};
use palisade_engine::RecordLayout;
use palisade_sidecar::client::{
    ClientError, DataClient, DataError, Producer, RecordBatch, TransferClient,
};
use tokio::sync::mpsc::Receiver;

use super::fingerprint::Fingerprint;
use super::probe::Probe;
use super::writers::{UNANSWERED_BYTES_MAX, cost_bytes};
use crate::client::classify;
use crate::outcome::AnsweredRefusal;

/// The most partitions that are asked at once.
const PARTITIONS_AT_ONCE: usize = 32;
/// An earlier run can have left out only the batches that it had in flight. Input with more new
/// batches among the stored ones is other input.
const HELD_BYTES_MAX: usize = 2 * UNANSWERED_BYTES_MAX;
const READ_BYTES: u32 = 1 << 20;

const DIFFERS: &str = "the input differs from it";

/// What to do with the start of the input.
#[derive(Default)]
pub(super) struct Resumed {
    /// The batches that each partition already has.
    pub(super) repeated: BTreeMap<u32, Fingerprint>,
    /// The batches that were taken from the input and are new, each with its partition.
    pub(super) new: Vec<(u32, RecordBatch)>,
}

/// The input that claims to repeat the batches of one partition.
#[derive(Clone, Copy, Default)]
struct Claim {
    stored_batches: u64,
    input: Fingerprint,
    last_records: u32,
}

/// Compares input with the log for one producer epoch.
pub(super) struct Resend<'a> {
    pub(super) client: &'a DataClient,
    pub(super) args: &'a ProduceArgs,
    pub(super) name: ProducerName,
}

impl Resend<'_> {
    /// Takes batches from `input` until it has matched all that the producer has in `partitions`.
    pub(super) async fn skip_repeated(
        &self,
        partitions: &[u32],
        input: &mut Receiver<(u32, RecordBatch)>,
    ) -> anyhow::Result<Resumed> {
        let Some(first) = input.recv().await else { return Ok(Resumed::default()) };
        let mut claims = self.count_stored(partitions).await.map_err(classify)?;
        let mut missing: u64 = claims.values().map(|claim| claim.stored_batches).sum();
        let mut new = Vec::new();
        let mut held_bytes = 0;
        let mut next = Some(first);
        while let Some((partition, batch)) = next.filter(|_| held_bytes <= HELD_BYTES_MAX) {
            match claims.get_mut(&partition) {
                Some(claim) if claim.input.batches < claim.stored_batches => {
                    claim.input.include(Fingerprint::of_input(claim.input.batches, &batch)?);
                    claim.last_records = batch.records();
                    missing -= 1;
                }
                _ => {
                    held_bytes += cost_bytes(&batch);
                    new.push((partition, batch));
                }
            }
            if missing == 0 {
                let checks = stream::iter(claims).map(|(at, claim)| self.check(at, claim));
                let repeated = checks.buffer_unordered(PARTITIONS_AT_ONCE).try_collect().await?;
                return Ok(Resumed { repeated, new });
            }
            next = input.recv().await;
        }
        Err(self.refusal("the input is shorter, or differs from it"))
    }

    async fn count_stored(&self, partitions: &[u32]) -> Result<BTreeMap<u32, Claim>, ClientError> {
        let count = |partition| async move {
            (partition, self.probe(partition).stored_batches(self.name).await)
        };
        let mut counts = stream::iter(partitions.iter().copied())
            .map(count)
            .buffer_unordered(PARTITIONS_AT_ONCE);
        let mut claims = BTreeMap::new();
        while let Some((partition, stored_batches)) = counts.next().await {
            let stored_batches = stored_batches?;
            if stored_batches > 0 {
                claims.insert(partition, Claim { stored_batches, ..Claim::default() });
            }
        }
        Ok(claims)
    }

    /// Fails unless the partition has the claimed batches, and returns them with the partition.
    async fn check(&self, partition: u32, claim: Claim) -> anyhow::Result<(u32, Fingerprint)> {
        let last =
            Producer { id: self.name.id, epoch: self.name.run, sequence: claim.stored_batches - 1 };
        let found = self.probe(partition).offset_of(last, claim.last_records).await;
        let Some(last_offset) = found.map_err(classify)? else { return Err(self.refusal(DIFFERS)) };
        let end = last_offset + u64::from(claim.last_records);
        match self.read_back(partition, end, claim.input.records).await {
            Ok(Some(stored)) if stored == claim.input => Ok((partition, stored)),
            Ok(Some(_)) => Err(self.refusal(DIFFERS)),
            Ok(None) | Err(ClientError::Data(DataError::BelowLogStart { .. })) => {
                Err(self
                    .refusal("some of it has been deleted since, so the input cannot be compared"))
            }
            Err(ClientError::Data(DataError::Denied { .. })) => {
                Err(self
                    .refusal("comparing the input with it needs the right --consume on the stream"))
            }
            Err(error) => Err(classify(error)),
        }
    }

    /// Searches backwards from `end` for the producer's batches. The first step assumes that they
    /// have `records` and no other batch between them. Returns `None` if any are gone.
    async fn read_back(
        &self,
        partition: u32,
        mut end: u64,
        records: u64,
    ) -> Result<Option<Fingerprint>, ClientError> {
        let stream = &self.args.stream;
        let log_start = self.client.watermarks(stream, partition).await?.log_start;
        // Unlike a read, an export names each batch's producer, and also works on a queue.
        let log = TransferClient {
            client: self.client.clone(),
            stream: stream.clone(),
            stream_id: self.client.known_stream_id(stream).await?,
            partition,
        };
        let mut all = Fingerprint::default();
        let mut step = records;
        while end > log_start {
            let start = end.saturating_sub(step).max(log_start);
            let found = self.scan(&log, start..end).await?;
            all.include(found.batches);
            if found.is_compacted || found.has_first {
                return Ok((!found.is_compacted).then_some(all));
            }
            end = start;
            step = step.saturating_mul(2);
        }
        Ok(None)
    }

    /// Finds the producer's batches that start within `offsets`.
    async fn scan(&self, log: &TransferClient, offsets: Range<u64>) -> Result<Found, ClientError> {
        let mut found = Found::default();
        let mut next = offsets.start;
        while next < offsets.end {
            let batches = log.export(next, READ_BYTES).await?.batches;
            let Some(last) = batches.last() else { break };
            next = last.next_offset().0;
            for batch in &batches {
                let producer = batch.producer();
                let is_own = producer.id == self.name.id && producer.epoch == self.name.run;
                if !is_own || !offsets.contains(&batch.base_offset().0) {
                    continue;
                }
                // A producer that the partition had forgotten starts at 0 again.
                if producer.sequence == 0 {
                    found = Found { has_first: true, ..Found::default() };
                }
                found.is_compacted |= is_compacted(batch.encoding().layout);
                found.batches.include(Fingerprint::of_stored(batch)?);
            }
        }
        Ok(found)
    }

    fn probe(&self, partition: u32) -> Probe {
        Probe::new(self.client, self.args, partition)
    }

    fn refusal(&self, why: &str) -> anyhow::Error {
        let ProducerName { id, run } = self.name;
        let stream = &self.args.stream;
        let later = u64::from(run) + 1;
        let text = format!(
            "epoch {run} of this producer has already stored input in {stream}, and {why}. Nothing \
             was appended. For new input, raise the epoch: --producer {id}:{later}. To resend, \
             repeat the whole input with the same flags. If the earlier input ended too soon, send \
             only the records that it lacked, under the raised epoch"
        );
        AnsweredRefusal::new("producer_reused", &text).into()
    }
}

/// A producer's batches within some offsets.
#[derive(Default)]
struct Found {
    batches: Fingerprint,
    has_first: bool,
    is_compacted: bool,
}

fn is_compacted(layout: RecordLayout) -> bool {
    matches!(layout, RecordLayout::Sparse | RecordLayout::Gap)
}
