//! Transfers between accounts in transactions, a group that processes them exactly once, and
//! readers that follow each log.

#![expect(clippy::missing_errors_doc, reason = "every error fails the run")]

mod books;
pub mod history;
mod processor;
mod teller;

use std::sync::MutexGuard;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::future::join_all;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::client::{
    ClientError, DataClient, DataError, GroupClient, TransactionCalls, TransactionClient,
};
use palisade_sidecar::types::{CompactionConfig, GROUPS_SUFFIX, Policy, TRANSACTIONS_STREAM};

use self::books::{Books, READ_BYTES, records_of};
use self::history::{Content, Place, Records, TransferHistory, Violation};
use self::teller::Teller;
use crate::pace::Pace;
use crate::target::until;

/// The accounts whose entries the group processes.
pub const INPUT: Place = Place { stream: "accounts", partition: 0 };
/// The other accounts. A run may [trim](TransferHistory::allow_trim) them.
pub const TRIMMED: Place = Place { stream: "accounts", partition: 1 };
/// This log is compacted.
pub const BALANCES: Place = Place { stream: "balances", partition: 0 };
/// The results of the group.
pub const OUTPUT: Place = Place { stream: "statements", partition: 0 };
pub const PLACES: [Place; 4] = [INPUT, TRIMMED, BALANCES, OUTPUT];
pub const STREAMS: [&str; 3] = [INPUT.stream, BALANCES.stream, OUTPUT.stream];

pub const GROUP: &str = "auditors";

/// The transactional ids.
const TELLERS: [&str; 2] = ["teller 1", "teller 2"];
const PROCESSORS: [&str; 2] = ["auditor 1", "auditor 2"];
const VANISHED: &str = "vanished";

/// A transaction outlasts most failovers, but not all.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How many commits the tellers and the processors have been told of.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Commits([usize; 2]);

#[derive(Debug)]
pub struct TransferWorkload {
    books: Books,
    transferred: AtomicUsize,
    processed: AtomicUsize,
}

impl TransferWorkload {
    pub(crate) fn new(client: DataClient, pace: Pace) -> TransferWorkload {
        let books = Books::new(client, pace);
        TransferWorkload { books, transferred: 0.into(), processed: 0.into() }
    }

    /// Returns the requests that create the streams.
    #[must_use]
    pub fn creations() -> [ConfigureRequest; 3] {
        STREAMS.map(|name| {
            let mut request =
                ConfigureRequest::new(AdminChange::CreateStream(CreateStreamRequest {
                    name: name.to_owned(),
                    partitions: if name == TRIMMED.stream { 2 } else { 1 },
                    replicas: 3,
                    policy: Some(Policy::SelfElect),
                    segment_bytes: 64 << 10,
                    ..Default::default()
                }));
            if name == BALANCES.stream {
                // A pass is due in every round, and end batches have no delay.
                let config = request.compaction.insert(CompactionConfig::default());
                config.lag_min_ms = Some(0);
                config.lag_max_ms = Some(1);
                config.tombstone_delay_ms = Some(0);
            }
            request
        })
    }

    /// The clients wait while it is held.
    pub fn history(&self) -> MutexGuard<'_, TransferHistory> {
        self.books.history()
    }

    /// Runs all clients until they are stopped.
    pub(crate) async fn run(&self, seed: u64) {
        let count = |commits: &AtomicUsize| _ = commits.fetch_add(1, Ordering::Relaxed);
        let tellers = (0..).zip(TELLERS).map(|(index, name)| {
            Teller::new(&self.books, name, seed ^ index).run(|| count(&self.transferred))
        });
        let processors = (2..).zip(PROCESSORS).map(|(index, name)| {
            processor::run(&self.books, name, seed ^ index, || count(&self.processed))
        });
        let readers = PLACES.map(|place| self.follow(place));
        tokio::join!(join_all(tellers), join_all(processors), join_all(readers));
    }

    pub(crate) fn stop(&self) {
        self.books.stop();
    }

    pub(crate) fn commits(&self) -> Commits {
        Commits([&self.transferred, &self.processed].map(|it| it.load(Ordering::Relaxed)))
    }

    /// Returns the partitions that the clients need, unless they have been served since `before`.
    pub(crate) fn unserved(&self, before: Commits) -> Option<Vec<String>> {
        // A client's first answer may be for a request that was in flight already.
        let mut counts = self.commits().0.into_iter().zip(before.0).zip([TELLERS, PROCESSORS]);
        if counts.all(|((now, before), clients)| now > before + clients.len()) {
            return None;
        }
        let coordinator =
            |name| format!("{TRANSACTIONS_STREAM}/{}", TransactionCalls::partition_of(name));
        let mut needed = Vec::from_iter(PLACES.map(|place| place.to_string()));
        needed.push(format!("{}{GROUPS_SUFFIX}/0", INPUT.stream));
        needed.extend(TELLERS.into_iter().chain(PROCESSORS).map(coordinator));
        Some(needed)
    }

    async fn follow(&self, place: Place) {
        let mut next = 0;
        while !self.books.is_over() {
            match self.books.read(place, next).await {
                Ok((_, end)) => next = end,
                // The last read finds a trim that was not allowed.
                Err(ClientError::Data(DataError::BelowLogStart { log_start })) => next = log_start,
                // Errors are expected during a fault.
                Err(_) => self.books.pace.wait().await,
            }
        }
    }

    /// Waits until every transaction has ended, and checks the history. The clients must have ended,
    /// and the cluster must be calm. An error means that some transaction never ends.
    pub(crate) async fn check(&self, operator: &DataClient) -> anyhow::Result<Vec<Violation>> {
        let books = &self.books;
        // Only its timeout can end this transaction.
        let short = Duration::from_millis(500);
        let mut vanished = until(async || Ok(books.start(VANISHED, short).await?)).await?;
        let left_open = vanished.begin().await?;
        let number = self.history().begin();
        drop(books.append(&left_open, number, INPUT, &[Content::Amount(1)]).await);

        let (logs, position) = until(async || {
            let unfinished = TransactionClient::list(operator.clone()).await?;
            ensure!(unfinished.is_empty(), "some transactions never end: {unfinished:?}");
            let mut logs = Vec::new();
            for place in PLACES {
                logs.push((place, read_whole(&books.client, place).await?));
            }
            Ok((logs, read_position(&books.client).await?))
        })
        .await?;
        let mut history = self.history();
        logs.iter().for_each(|(place, records)| history.read(*place, 0..u64::MAX, records));
        let mut violations = history.check();
        for (_, results) in logs.iter().filter(|(place, _)| *place == OUTPUT) {
            violations.extend(history.check_processed([INPUT, OUTPUT], position, results));
        }
        Ok(violations)
    }
}

/// Reads a log to its committed end. It fails while a transaction holds the reader back.
pub async fn read_whole(client: &DataClient, place: Place) -> anyhow::Result<Records> {
    let Place { stream, partition } = place;
    let marks = client.watermarks(stream, partition).await?;
    let mut records = Records::new();
    let mut next = marks.log_start;
    while next < marks.committed {
        let read = client.read(stream, partition, next, READ_BYTES, Duration::ZERO).await;
        let read = read.with_context(|| format!("{place} cannot be read"))?;
        ensure!(read.next_offset > next, "a transaction stays open at {place}@{next}");
        records.extend(records_of(&read, next));
        next = read.next_offset;
    }
    Ok(records)
}

/// Returns the position of the group. It fails while a transaction has one pending.
pub async fn read_position(client: &DataClient) -> anyhow::Result<u64> {
    let groups = GroupClient::new(client.clone(), INPUT.stream);
    ensure!(groups.pending(GROUP).await?.is_empty(), "a position of {GROUP} stays pending");
    Ok(groups.load(GROUP).await?.get(&INPUT.partition).map_or(0, |stored| stored.offset))
}
