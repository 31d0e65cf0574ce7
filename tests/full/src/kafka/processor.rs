//! Two Kafka consumers that process the transfers exactly once. Both have the same instance id, so
//! each makes a zombie of the other when it joins.

use std::cell::Cell;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::join_all;
use palisade_testkit::{Cluster, Error};
use palisade_workload::pace::Pace;
use palisade_workload::target::until;
use palisade_workload::transfers::history::{Content, Outcome, Place, Violation, text_of};
use palisade_workload::transfers::{INPUT, TransferWorkload};
use tokio::time::timeout;

use super::coordinator::Coordinator;
use super::group::GroupMember;
use super::topic::{Fetched, Topic, fetch};
use super::transactional_producer::{TIMEOUT, TransactionalProducer};

const GROUP: &str = "kafka-auditors";
const OUTPUT: Place = Place { stream: "kafka-statements", partition: 0 };
const NAMES: [&str; 2] = ["kafka auditor 1", "kafka auditor 2"];
const SESSION: Duration = Duration::from_secs(10);

pub(crate) struct Processors {
    output: Topic,
    commits: Cell<usize>,
}

impl Processors {
    pub(crate) fn new() -> Processors {
        Processors { output: Topic::new(OUTPUT.stream), commits: Cell::new(0) }
    }

    pub(crate) fn commits(&self) -> usize {
        self.commits.get()
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&self, cluster: &Cluster, transfers: &TransferWorkload, pace: &Pace) {
        self.output.create(cluster).await;
        let compete = async |name| {
            loop {
                // Errors are expected during a fault. A group that stays stuck makes no commits.
                drop(timeout(SESSION, self.work(name, transfers, pace)).await);
                for _ in 0..fastrand::u8(1..=4) {
                    pace.wait().await;
                }
            }
        };
        join_all(NAMES.map(compete)).await;
    }

    /// Joins the group, and works until anything fails.
    async fn work(
        &self,
        name: &str,
        transfers: &TransferWorkload,
        pace: &Pace,
    ) -> Result<(), Error> {
        let mut producer = TransactionalProducer::start(name, OUTPUT.stream, TIMEOUT).await?;
        let mut member = GroupMember::join(GROUP).await?;
        let mut position = member.coordinator.position(INPUT.stream).await?.try_into()?;
        loop {
            let Fetched { records, next, .. } = fetch(INPUT.stream, position).await?;
            transfers.history().read(INPUT, position..next, &records);
            if !records.is_empty() {
                let results = Vec::from_iter(records.into_keys().map(Content::ResultOf));
                let number = transfers.history().begin();
                let values = Vec::from_iter(results.iter().map(|it| text_of(number, *it)));
                producer.begin(Some(GROUP)).await?;
                let batch = producer.next_batch(&values);
                let (base, ()) = tokio::try_join!(
                    producer.send(batch),
                    producer.store((GROUP, &mut member), INPUT.stream, next.try_into()?)
                )?;
                transfers.history().appended(number, OUTPUT, base, &results);
                if fastrand::u8(..8) == 0 {
                    producer.end(false).await?;
                    continue;
                }
                transfers.history().decide(number, Outcome::Unknown);
                producer.end(true).await?;
                transfers.history().decide(number, Outcome::Committed);
                self.commits.set(self.commits() + 1);
                position = next;
            }
            pace.wait().await;
        }
    }

    /// Checks the results, once all transactions have ended.
    pub(crate) async fn check(
        &self,
        transfers: &TransferWorkload,
    ) -> anyhow::Result<Vec<Violation>> {
        if !self.output.exists() {
            return Ok(Vec::new());
        }
        let position = until(read_position).await?;
        let results = self.output.read_whole().await?;
        let mut history = transfers.history();
        let known = history.check();
        history.read(OUTPUT, 0..u64::MAX, &results);
        let mut violations = history.check();
        violations.retain(|it| !known.contains(it));
        violations.extend(history.check_processed([INPUT, OUTPUT], position, &results));
        Ok(violations)
    }
}

/// It fails while a transaction has a position pending.
pub(crate) async fn read_position() -> anyhow::Result<u64> {
    let reading = async { Coordinator::find(GROUP).await?.position(INPUT.stream).await };
    Ok(timeout(SESSION, reading).await?.map_err(|why| anyhow!("{why}"))?.try_into()?)
}
