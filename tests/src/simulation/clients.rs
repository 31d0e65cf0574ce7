//! The simulated clients: producers that retry by sequence number or append at an expected offset,
//! and three kinds of reads.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::{Either, select};
use palisade_engine::error::{AppendError, ReadError};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Freshness, Offset, Partition, Producer, Read, Wait};

use super::content;
use super::history::{BatchName, Event, Log, PlacedBatch, ReadKind, ReadResult};
use super::world::{Cluster, KnownLog, OpenReplica};

/// How long a client waits for a response before it tries another replica.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

/// The pause before a retry.
const RETRY_MS: std::ops::Range<u64> = 1..120;

/// How many batches each producer sends after all faults have ended.
const LAST_BATCHES: u32 = 2;

/// One in this many responses is lost.
const LOST_ONE_OF: u32 = 30;

/// How a producer avoids duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deduplication {
    /// It numbers its batches and retries each one until it is acknowledged.
    Sequence,
    /// It passes an expected offset, and never retries a batch that may have been appended.
    Expected,
}

/// The outcome of one append attempt.
enum Attempt {
    Done,
    /// The batch was not appended, or is safe to retry.
    Again(String),
    /// The batch may have been appended.
    Unknown(String),
}

/// A producer of one partition.
pub(super) struct ProducerTask {
    pub(super) cluster: Rc<Cluster>,
    pub(super) client: u32,
    pub(super) log: Log,
    pub(super) deduplication: Deduplication,
    pub(super) random: Rng,
}

impl ProducerTask {
    /// Appends until all faults have ended and the last batches are acknowledged.
    pub(super) async fn run(mut self) {
        self.cluster.count_producer(self.log, 1);
        let mut number = 0;
        let mut last_batches = LAST_BATCHES;
        while last_batches > 0 {
            if self.cluster.is_healed.get() {
                last_batches -= 1;
            }
            self.send(BatchName { client: self.client, number }).await;
            number += 1;
            self.pause(1..40).await;
        }
        self.cluster.count_producer(self.log, -1);
    }

    async fn send(&mut self, batch: BatchName) {
        loop {
            let attempt = match self.cluster.choose_replica(self.log) {
                Some(replica) => self.attempt(&replica, batch).await,
                None => {
                    self.pause(RETRY_MS).await;
                    continue;
                }
            };
            match attempt {
                Attempt::Done => return,
                Attempt::Unknown(_) if self.deduplication == Deduplication::Expected => return,
                Attempt::Again(why) | Attempt::Unknown(why) => {
                    self.cluster.refused(self.log, why);
                    self.pause(RETRY_MS).await;
                }
            }
        }
    }

    async fn attempt(&mut self, replica: &OpenReplica, batch: BatchName) -> Attempt {
        let cluster = self.cluster.clone();
        cluster.network_delay().await;
        if replica.partition.stopped().is_some() {
            cluster.note_stopped(self.log, replica.run);
        }
        cluster.note(Event::AppendRequested { log: self.log, of: replica.run, batch });
        cluster.operations.set(cluster.operations.get() + 1);
        let options = self.options(replica, batch);
        let records = content::batch_of(batch);
        let append = pin!(if batch.number.is_multiple_of(3) {
            let results = Partition::append_many([(&replica.partition, records, options)]);
            Either::Left(async { results.await.remove(0) })
        } else {
            Either::Right(replica.partition.append(records, options))
        });
        let answer = match select(append, cluster.outside.sleep(TIMEOUT)).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => return Attempt::Unknown("no answer".to_owned()),
        };
        let attempt = match answer {
            Ok(appended) => {
                let start = appended.base_offset.0;
                let end = start + u64::from(appended.records);
                let placed = PlacedBatch { batch: Some(batch), start, end, epoch: appended.epoch };
                let expected = options.expected_offset.map(|offset| offset.0);
                // A later gate event can replace `Ready` before it is received. An owner that
                // repeats an earlier epoch's acknowledgement is ready, so record its epoch here.
                if let Some(epoch) = replica.partition.epoch().filter(|it| *it > appended.epoch) {
                    let point = cluster.metadata().point();
                    cluster.note(Event::Owns { log: self.log, by: replica.run, epoch, point });
                }
                cluster.note(Event::Acknowledged {
                    log: self.log,
                    by: replica.run,
                    placed,
                    expected,
                });
                Attempt::Done
            }
            Err(error @ AppendError::Unknown { .. }) => Attempt::Unknown(error.to_string()),
            Err(error) => Attempt::Again(error.to_string()),
        };
        cluster.network_delay().await;
        if self.random.u32(..LOST_ONE_OF) == 0 {
            return Attempt::Unknown("the answer was lost".to_owned());
        }
        attempt
    }

    fn options(&self, replica: &OpenReplica, batch: BatchName) -> AppendOptions {
        match self.deduplication {
            Deduplication::Sequence => {
                let id = u64::from(self.client);
                let sequence = u64::from(batch.number);
                AppendOptions {
                    producer: Producer { id, epoch: 1, sequence },
                    ..AppendOptions::default()
                }
            }
            Deduplication::Expected => AppendOptions {
                expected_offset: Some(replica.partition.watermarks().log_end),
                ..AppendOptions::default()
            },
        }
    }

    async fn pause(&mut self, milliseconds: std::ops::Range<u64>) {
        let pause = Duration::from_millis(self.random.u64(milliseconds));
        self.cluster.outside.sleep(pause).await;
    }
}

/// Reads one partition until all faults have ended.
pub(super) async fn read(cluster: Rc<Cluster>, known: KnownLog, mut random: Rng) {
    let log = known.log;
    let mut next = Offset::ZERO;
    while !cluster.is_healed.get() {
        let pause = Duration::from_millis(random.u64(1..150));
        cluster.outside.sleep(pause).await;
        let Some(replica) = cluster.choose_replica(log) else { continue };
        cluster.network_delay().await;
        let watermarks = replica.partition.watermarks();
        let is_owner = replica.partition.epoch().is_some();
        let (kind, read) = match random.u8(..3) {
            0 => (ReadKind::Committed, Read { wait: Wait::UpTo(TIMEOUT / 4), ..Read::from(next) }),
            // With several replicas, the owner cannot tell locally whether it is still the owner.
            1 if known.is_replicated => {
                let freshness = Freshness::Latest;
                (ReadKind::Fresh, Read { freshness, ..Read::from(watermarks.committed) })
            }
            1 if is_owner => (ReadKind::Fresh, Read::from(watermarks.committed)),
            _ => {
                let from = random.u64(watermarks.log_start.0..=watermarks.committed.0);
                (ReadKind::Committed, Read::from(Offset(from)))
            }
        };
        next = read_once(&cluster, log, &replica, kind, read).await.unwrap_or(next);
    }
}

/// Returns the next offset to read, if the replica responded.
async fn read_once(
    cluster: &Cluster,
    log: Log,
    replica: &OpenReplica,
    kind: ReadKind,
    read: Read,
) -> Option<Offset> {
    let began = cluster.now();
    cluster.operations.set(cluster.operations.get() + 1);
    let answer =
        match select(pin!(replica.partition.read(read)), cluster.outside.sleep(TIMEOUT)).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => return None,
        };
    match answer {
        Ok(answer) => {
            let batches = answer.batches.iter().map(content::placed).collect();
            let committed = answer.watermarks.committed.0;
            let found = ReadResult { log, by: replica.run, began, committed, batches };
            cluster.note(Event::Read { kind, found });
            Some(answer.next_offset)
        }
        Err(ReadError::BelowLogStart { log_start, .. }) => Some(log_start),
        Err(_) => None,
    }
}
