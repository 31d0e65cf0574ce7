//! A Kafka producer whose transactions have several batches in flight, and the check that a
//! committed one has each of them once, in order.
//!
//! Like librdkafka, it counts all earlier batches as delivered once a later one is acknowledged.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use anyhow::anyhow;
use palisade_testkit::{Cluster, Error};
use palisade_workload::pace::Pace;
use palisade_workload::target::until;
use palisade_workload::transfers::history::{Outcome, TransferFault, Violation};
use tokio::time::{sleep, timeout};

use super::connection::any_broker;
use super::topic::Topic;
use super::transactional_producer::{TIMEOUT, TransactionalProducer};

pub(crate) const LOADS: &str = "kafka-loads";
const SESSION: Duration = Duration::from_secs(10);
const RETRIES: usize = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// What happens to the first attempt of a transaction's batches.
#[derive(Clone, Copy, Debug)]
enum Mishap {
    /// The first batch goes to any broker, which is rarely the leader.
    WrongBroker,
    /// The first batch has a wrong checksum.
    Damaged,
    LostAnswers,
}

struct Load {
    batches: usize,
    outcome: Outcome,
}

pub(crate) struct Loads {
    topic: Topic,
    /// Each batch has one record: the index of its load here, and its own index in the load.
    loads: RefCell<Vec<Load>>,
    commits: Cell<usize>,
}

impl Loads {
    pub(crate) fn new() -> Loads {
        Loads { topic: Topic::new(LOADS), loads: RefCell::default(), commits: Cell::new(0) }
    }

    pub(crate) fn commits(&self) -> usize {
        self.commits.get()
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&self, cluster: &Cluster, pace: &Pace) {
        self.topic.create(cluster).await;
        loop {
            // Errors are expected during a fault. A producer that stays stuck makes no commits.
            drop(timeout(SESSION, self.work(pace)).await);
            pace.wait().await;
        }
    }

    /// Runs a few transactions under one of many ids, so that some producers are new to the log.
    async fn work(&self, pace: &Pace) -> Result<(), Error> {
        let name = format!("loader {}", fastrand::u8(..16));
        let mut producer = TransactionalProducer::start(&name, LOADS, TIMEOUT).await?;
        for _ in 0..fastrand::u8(1..=3) {
            let mishap = [Mishap::WrongBroker, Mishap::Damaged, Mishap::LostAnswers];
            let mishap = mishap[fastrand::usize(..mishap.len())];
            let number = self.load(&mut producer, mishap, async { Ok(()) }).await?;
            if fastrand::u8(..8) == 0 {
                producer.end(false).await?;
            } else {
                self.commit(&mut producer, number).await?;
            }
            pace.wait().await;
        }
        Ok(())
    }

    /// Commits a transaction whose answers are lost, and whose retries come after `meanwhile`.
    pub(crate) async fn retry_after(
        &self,
        cluster: &Cluster,
        meanwhile: impl Future<Output = Result<(), Error>>,
    ) -> anyhow::Result<()> {
        self.topic.create(cluster).await;
        let start = async || {
            let started = TransactionalProducer::start("patient", LOADS, Duration::from_hours(1));
            started.await.map_err(|error| anyhow!("{error}"))
        };
        let mut producer = until(start).await?;
        let failed = |error| anyhow!("a transaction with late retries has failed: {error}");
        let loaded = self.load(&mut producer, Mishap::LostAnswers, meanwhile).await;
        let number = loaded.map_err(failed)?;
        until(async || {
            producer.find_coordinator().await.map_err(failed)?;
            self.commit(&mut producer, number).await.map_err(failed)
        })
        .await
    }

    /// Begins a transaction, and returns its number once all of its batches count as delivered.
    async fn load(
        &self,
        producer: &mut TransactionalProducer,
        mishap: Mishap,
        meanwhile: impl Future<Output = Result<(), Error>>,
    ) -> Result<usize, Error> {
        let count = fastrand::usize(1..=4);
        let number = self.loads.borrow().len();
        self.loads.borrow_mut().push(Load { batches: count, outcome: Outcome::Open });
        producer.begin(None).await?;
        let batch = |index| producer.next_batch(&[format!("{number} {index}")]);
        let batches = Vec::from_iter((0..count).map(batch));

        let mut delivered = send_from(producer, &batches, 0, Some(mishap)).await;
        meanwhile.await?;
        for _ in 0..RETRIES {
            delivered = send_from(producer, &batches, delivered, None).await;
            if delivered == count {
                return Ok(number);
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(format!("only {delivered} of {count} batches are delivered").into())
    }

    async fn commit(
        &self,
        producer: &mut TransactionalProducer,
        number: usize,
    ) -> Result<(), Error> {
        self.loads.borrow_mut()[number].outcome = Outcome::Unknown;
        producer.end(true).await?;
        self.loads.borrow_mut()[number].outcome = Outcome::Committed;
        self.commits.set(self.commits() + 1);
        Ok(())
    }

    /// Checks the topic, once all transactions have ended.
    pub(crate) async fn check(&self) -> anyhow::Result<Vec<Violation>> {
        let loads = self.loads.take();
        let mut found = vec![Vec::new(); loads.len()];
        for value in self.topic.read_whole().await?.into_values() {
            let Some((number, index)) = value.split_once(' ') else { continue };
            found[number.parse::<usize>()?].push(index.parse::<usize>()?);
        }
        let judge = |(number, (load, found)): (usize, (&Load, Vec<usize>))| {
            let Load { batches, outcome } = load;
            let text = format!("load {number} is {outcome:?}, and has {found:?} of 0..{batches}");
            Some((load.fault(&found)?, text))
        };
        Ok(loads.iter().zip(found).enumerate().filter_map(judge).collect())
    }
}

impl Load {
    fn fault(&self, found: &[usize]) -> Option<TransferFault> {
        match self.outcome {
            Outcome::Committed if found.is_empty() => Some(TransferFault::Lost),
            _ if found.is_empty() => None,
            Outcome::Open | Outcome::Aborted => Some(TransferFault::AbortedRead),
            _ if found.len() < self.batches => Some(TransferFault::Torn),
            _ if found.iter().copied().eq(0..self.batches) => None,
            _ => Some(TransferFault::Misplaced),
        }
    }
}

/// Sends each batch that is not `delivered` yet. Returns how many count as delivered afterwards.
async fn send_from(
    producer: &TransactionalProducer,
    batches: &[Vec<u8>],
    mut delivered: usize,
    mishap: Option<Mishap>,
) -> usize {
    for (index, batch) in batches.iter().enumerate().skip(delivered) {
        let mut batch = batch.clone();
        let sent = match (mishap, index) {
            (Some(Mishap::WrongBroker), 0) => producer.send_to(any_broker(), batch).await,
            (Some(Mishap::Damaged), 0) => {
                *batch.last_mut().expect("a batch has a header") ^= 1;
                producer.send(batch).await
            }
            _ => producer.send(batch).await,
        };
        if sent.is_ok() && !matches!(mishap, Some(Mishap::LostAnswers)) {
            delivered = index + 1;
        }
    }
    delivered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_load_has_each_batch_once_and_in_order() {
        let fault = |outcome, found: &[usize]| Load { batches: 2, outcome }.fault(found);

        assert_eq!(fault(Outcome::Committed, &[0, 1]), None);
        assert_eq!(fault(Outcome::Unknown, &[]), None);
        assert_eq!(fault(Outcome::Committed, &[]), Some(TransferFault::Lost));
        assert_eq!(fault(Outcome::Unknown, &[1]), Some(TransferFault::Torn));
        assert_eq!(fault(Outcome::Committed, &[0, 0, 1]), Some(TransferFault::Misplaced));
        assert_eq!(fault(Outcome::Committed, &[1, 0]), Some(TransferFault::Misplaced));
        assert_eq!(fault(Outcome::Open, &[0, 1]), Some(TransferFault::AbortedRead));
    }
}
