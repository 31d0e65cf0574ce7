//! The clients of one partition. One writer follows the owner. Each broker also has readers and
//! writers that stay with it, so an old and a new owner both have waiting clients. An old owner is
//! also asked for the records that follow its last acknowledgement.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_workload::log_history::padded;
use tokio::time::{Instant, sleep};

use super::connection::Connection;
use super::history::{Answer, History};
use super::{PAUSE, Shared};
use crate::{Check, Error, Member, Outcome};

/// Most brokers refuse every request, so their clients ask less often.
const SLOW_PAUSE: Duration = Duration::from_secs(1);

/// A writer that stays with a broker waits for this many timeouts. It is then still waiting when an
/// isolated owner learns of its successor.
const PATIENCE: u32 = 8;

const PIPELINE_MAX: usize = 3;

/// How far a reader may go back to read records again.
const REREAD_MAX: u64 = 30;

pub(super) struct LogClients {
    shared: Rc<Shared>,
    index: u32,
    history: RefCell<History>,
    /// The acknowledgement of the record that was sent last, and when that was.
    served: Cell<Option<(Answer, Duration)>>,
    /// The offset after the last record that each broker has acknowledged.
    acknowledged_ends: RefCell<BTreeMap<Member, u64>>,
    /// Why each broker has not acknowledged the last append of the writer that follows the owner.
    append_errors: RefCell<Vec<String>>,
}

impl LogClients {
    pub(super) fn new(shared: Rc<Shared>, index: u32) -> LogClients {
        let append_errors = RefCell::new(vec![String::new(); shared.settings.nodes.into()]);
        LogClients {
            shared,
            index,
            history: RefCell::default(),
            served: Cell::new(None),
            acknowledged_ends: RefCell::default(),
            append_errors,
        }
    }

    pub(super) fn owner(&self) -> Option<u8> {
        self.served.get().map(|(answer, _)| answer.broker.number())
    }

    /// Runs until it is dropped.
    pub(super) async fn run(&self) {
        let at_brokers = (1..=self.shared.settings.nodes).map(Member::Node).map(async |broker| {
            tokio::join!(
                self.read_at(broker),
                self.read_after_ownership(broker),
                self.pipeline_at(broker),
                self.write_at(broker),
                self.read_own_writes_at(broker),
            );
        });
        tokio::join!(self.follow_owner(), join_all(at_brokers));
    }

    pub(super) async fn append_once(&self, broker: Member) -> Outcome {
        self.append(&mut self.connect(PATIENCE), broker, 1).await.unwrap_or(Outcome::Unknown)
    }

    pub(super) async fn wait_until_served(&self, within: Duration) -> Result<(), Error> {
        let began_at = self.now();
        let deadline = Instant::now() + within;
        while self.served.get().is_none_or(|(_, sent_at)| sent_at <= began_at) {
            if Instant::now() >= deadline {
                let errors = self.append_errors.borrow().join("; ");
                let text = format!("the log took no appends for {within:?} ({errors})");
                return Err(self.named(text).into());
            }
            sleep(PAUSE / 4).await;
        }
        Ok(())
    }

    /// Reads the whole log, and compares it with the history.
    pub(super) async fn check(&self, within: Duration) {
        let deadline = Instant::now() + within;
        let mut broker = Member::Node(self.owner().unwrap_or(1));
        let mut connection = self.connect(1);
        let mut log = Vec::new();
        let end = self.history.borrow().end();
        let fail = |text: String| self.shared.report.lock().fail(Check::Safety, self.named(text));
        loop {
            let from = log.len() as u64;
            let is_late = Instant::now() >= deadline;
            match connection.read(broker, from).await {
                Ok(records) if !records.is_empty() && !is_late => {
                    log.extend(records.into_iter().map(|record| (record, self.answer(broker))));
                }
                Ok(_) if from >= end || is_late => break,
                Err(error) if is_late => {
                    fail(format!("no broker can read offset {from} at the end: {error}"));
                    return;
                }
                _ => {
                    // The last attempt goes to the owner, which is the likeliest to answer.
                    sleep(PAUSE).await;
                    let owner = self.owner().filter(|_| Instant::now() >= deadline);
                    broker = owner.map_or_else(|| self.after(broker), Member::Node);
                }
            }
        }
        let allows_other_records = self.shared.settings.allows_other_records;
        self.history.borrow().check(&log, allows_other_records).into_iter().for_each(fail);
    }

    async fn follow_owner(&self) {
        let mut connection = self.connect(1);
        let mut broker = Member::Node(1);
        let mut is_served = false;
        loop {
            let failure = match self.append(&mut connection, broker, 1).await {
                Ok(Outcome::Acknowledged(_)) => None,
                Ok(Outcome::Refused) => Some("refused".to_owned()),
                Ok(Outcome::Unknown) => Some("an unknown outcome".to_owned()),
                Err(error) => Some(error.to_string()),
            };
            let was_served = std::mem::replace(&mut is_served, failure.is_none());
            if let Some(failure) = failure {
                if was_served {
                    self.note(format!("{broker} does not acknowledge: {failure}"));
                }
                self.append_errors.borrow_mut()[usize::from(broker.number() - 1)] =
                    format!("{broker}: {failure}");
                broker = self.after(broker);
            }
            self.shared.pace.wait().await;
        }
    }

    fn note_owner(&self, broker: Member, offset: u64, sent_at: Duration) {
        // An old owner's acknowledgement can arrive late.
        if self.served.get().is_some_and(|(_, latest)| latest > sent_at) {
            return;
        }
        let previous = self.served.replace(Some((self.answer(broker), sent_at))).map(|it| it.0);
        if previous.is_some_and(|it| it.broker == broker) {
            return;
        }
        self.note(format!("{broker} acknowledges offset {offset}"));
        if let Some(old) = previous {
            let overlaps = self.history.borrow().had_request_after(old.broker, old.at);
            let mut report = self.shared.report.lock();
            report.failovers += 1;
            report.overlapped_failovers += usize::from(overlaps);
        }
    }

    async fn pipeline_at(&self, broker: Member) {
        let mut connection = self.connect(PATIENCE);
        loop {
            // The history has the outcome.
            drop(self.append(&mut connection, broker, fastrand::usize(1..=PIPELINE_MAX)).await);
            self.shared.pace.at_least(SLOW_PAUSE).wait().await;
        }
    }

    /// This writer is not hurried, so its request reaches an owner after a fault has begun.
    async fn write_at(&self, broker: Member) {
        let mut connection = self.connect(PATIENCE);
        loop {
            sleep(SLOW_PAUSE.mul_f64(fastrand::f64())).await;
            if self.owner() == Some(broker.number()) {
                drop(self.append(&mut connection, broker, 1).await);
            }
        }
    }

    /// Appends while a second reader asks for the end of the log, and reads the record back as soon
    /// as it is acknowledged. Both reads usually have the same offset, but need different answers.
    async fn read_own_writes_at(&self, broker: Member) {
        let mut writer = self.connect(1);
        let mut reader = self.connect(1);
        loop {
            sleep(SLOW_PAUSE.mul_f64(1.0 + fastrand::f64())).await;
            if self.owner() != Some(broker.number()) {
                continue;
            }
            let end = self.history.borrow().end();
            let read_back = async {
                if let Ok(Outcome::Acknowledged(offset)) = self.append(&mut writer, broker, 1).await
                {
                    drop(self.read(&mut writer, broker, offset).await);
                }
            };
            // The history has the records, and a refusal is correct.
            drop(tokio::join!(self.read(&mut reader, broker, end), read_back));
        }
    }

    /// Appends `count` new records, and returns the outcome of the last.
    async fn append(
        &self,
        connection: &mut Connection,
        broker: Member,
        count: usize,
    ) -> Result<Outcome, Error> {
        let first = self.shared.next_record.get();
        let numbers = first..first + count as u64;
        self.shared.next_record.set(numbers.end);
        let names: Vec<_> = numbers.clone().map(|number| number.to_string()).collect();
        let sent_at = self.now();
        self.history.borrow_mut().send(&names, broker, sent_at);
        let outcomes = connection.append(broker, &Vec::from_iter(numbers.map(padded))).await;
        let mut last = Outcome::Unknown;
        for (place, name) in names.iter().enumerate() {
            last = outcomes.iter().flatten().nth(place).copied().unwrap_or(Outcome::Unknown);
            self.history.borrow_mut().end_append(name, last, self.answer(broker));
            if let Outcome::Acknowledged(offset) = last {
                self.shared.report.lock().acknowledged += 1;
                self.acknowledged_ends.borrow_mut().insert(broker, offset.saturating_add(1));
                self.note_owner(broker, offset, sent_at);
            }
        }
        outcomes.map(|_| last)
    }

    async fn read_at(&self, broker: Member) {
        let mut connection = self.connect(1);
        let mut next = 0_u64;
        loop {
            let back = if fastrand::u8(..8) == 0 { fastrand::u64(..=REREAD_MAX) } else { 0 };
            let from = next.saturating_sub(back);
            let Ok(end) = self.read(&mut connection, broker, from).await else {
                self.shared.pace.at_least(SLOW_PAUSE).wait().await;
                continue;
            };
            next = next.max(end);
            self.shared.pace.wait().await;
        }
    }

    /// Reads at the offset at which an old owner believes that the log ends. The broker's other
    /// reader rarely gets there, because it waits in a read that the old owner cannot confirm.
    async fn read_after_ownership(&self, broker: Member) {
        let mut connection = self.connect(1);
        loop {
            sleep(PAUSE).await;
            let end = self.acknowledged_ends.borrow().get(&broker).copied();
            if let Some(end) = end.filter(|_| self.owner() != Some(broker.number())) {
                // The history has the records, and a refusal is correct.
                drop(self.read(&mut connection, broker, end).await);
                self.shared.pace.at_least(SLOW_PAUSE).wait().await;
            }
        }
    }

    /// Records one read in the history, and returns the offset after its records.
    async fn read(
        &self,
        connection: &mut Connection,
        broker: Member,
        from: u64,
    ) -> Result<u64, Error> {
        let due = self.history.borrow().latest();
        let due = due.filter(|_| !self.shared.settings.allows_stale_reads);
        let records = connection.read(broker, from).await?;
        self.history.borrow_mut().end_read(from, &records, self.answer(broker), due);
        Ok(from.saturating_add(records.len() as u64))
    }

    fn connect(&self, timeouts: u32) -> Connection {
        let settings = &self.shared.settings;
        let timeout = settings.request_timeout.saturating_mul(timeouts);
        Connection::new(settings.new_client.clone(), self.index, timeout)
    }

    fn after(&self, broker: Member) -> Member {
        Member::Node(broker.number() % self.shared.settings.nodes + 1)
    }

    fn now(&self) -> Duration {
        self.shared.world.runtime.now()
    }

    fn answer(&self, broker: Member) -> Answer {
        Answer { broker, at: self.now() }
    }

    fn note(&self, event: String) {
        self.shared.report.note(self.now(), self.named(event));
    }

    /// Adds the partition, if there are several.
    fn named(&self, text: impl Display) -> String {
        match self.shared.settings.partitions {
            1 => text.to_string(),
            _ => format!("partition {}: {text}", self.index),
        }
    }
}
