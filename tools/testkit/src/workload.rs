//! Drives the user's clients: one writer that follows the owner, and one reader for each broker.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use palisade_workload::log_history::{Log, LogHistory, padded, unpadded};
use palisade_workload::pace::Pace;
use tokio::time::{Instant, sleep, timeout};

use crate::client::AnyClient;
use crate::report::SharedReport;
use crate::world::World;
use crate::{Check, Error, Member, Outcome};

const PAUSE: Duration = Duration::from_millis(200);

/// Most brokers refuse every read, so their readers ask less often.
const PAUSE_AFTER_FAILED_READ: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct Settings {
    pub(crate) new_client: Arc<dyn Fn() -> Box<dyn AnyClient> + Send + Sync>,
    pub(crate) nodes: u8,
    pub(crate) request_timeout: Duration,
    pub(crate) allows_stale_reads: bool,
}

pub(crate) struct Workload {
    settings: Settings,
    world: Rc<World>,
    report: SharedReport,
    pace: Pace,
    history: RefCell<LogHistory>,
    /// The number of the node that has acknowledged last.
    owner: Cell<Option<u8>>,
    /// Why each broker has not acknowledged its last append.
    append_errors: RefCell<Vec<String>>,
}

impl Workload {
    pub(crate) fn new(settings: Settings, world: Rc<World>, report: SharedReport) -> Workload {
        let append_errors = RefCell::new(vec![String::new(); settings.nodes.into()]);
        let (history, owner) = Default::default();
        Workload { settings, world, report, pace: Pace::new(PAUSE), history, owner, append_errors }
    }

    pub(crate) fn owner(&self) -> Option<u8> {
        self.owner.get()
    }

    pub(crate) fn hurry(&self) {
        self.pace.hurry();
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(&self) {
        let readers = (1..=self.settings.nodes).map(|node| self.follow(Member::Node(node)));
        tokio::join!(self.write(), join_all(readers));
    }

    pub(crate) async fn wait_until_served(&self, within: Duration) -> Result<(), Error> {
        let acknowledged = || self.history.borrow().acknowledged.len();
        let before = acknowledged();
        let deadline = Instant::now() + within;
        // The first acknowledgement may be for a record that was in flight already.
        while acknowledged() < before + 2 {
            if Instant::now() >= deadline {
                let errors = self.append_errors.borrow().join("; ");
                return Err(format!("the log took no appends for {within:?} ({errors})").into());
            }
            sleep(PAUSE / 4).await;
        }
        Ok(())
    }

    /// Reads the whole log, and compares it with the history.
    pub(crate) async fn check(&self, within: Duration) {
        let deadline = Instant::now() + within;
        let mut node = self.owner().unwrap_or(1);
        let mut client = (self.settings.new_client)();
        let mut log = Log::new();
        let end = self.history.borrow().acknowledged_end();
        let end = end.max(self.history.borrow().read.len() as u64);
        loop {
            let from = log.len() as u64;
            let is_late = Instant::now() >= deadline;
            match self.read(&mut client, Member::Node(node), from).await {
                Ok(records) if !records.is_empty() && !is_late => {
                    log.extend((from..).zip(records.into_iter().map(|record| (0, record))));
                }
                Ok(_) if from >= end || is_late => break,
                Err(error) if is_late => {
                    let text = format!("no broker can read offset {from} at the end: {error}");
                    return self.report.lock().fail(Check::Safety, text);
                }
                _ => {
                    node = node % self.settings.nodes + 1;
                    sleep(PAUSE).await;
                }
            }
        }
        for (_, text) in self.history.borrow().check(&log) {
            self.report.lock().fail(Check::Safety, text);
        }
    }

    async fn write(&self) {
        let mut client = (self.settings.new_client)();
        let mut node = 1;
        for number in 0.. {
            let broker = Member::Node(node);
            let record = padded(number);
            let outcome =
                self.call(&mut client, async |it| it.append(broker.host(), &record).await).await;
            if let Err(error) = self.note_append(node, number.to_string(), outcome) {
                self.note_failure(broker, number, &error);
                self.append_errors.borrow_mut()[usize::from(node - 1)] =
                    format!("{broker}: {error}");
                node = node % self.settings.nodes + 1;
            }
            self.pace.wait().await;
        }
    }

    /// Marks the start of each outage, so that a violation's record can be matched to a fault.
    fn note_failure(&self, broker: Member, number: u64, error: &Error) {
        let last =
            self.history.borrow().acknowledged.last().and_then(|it| it.2.parse::<u64>().ok());
        if last.is_some_and(|last| last + 1 == number) {
            let event = format!("{broker} does not acknowledge record {number}: {error}");
            self.report.note(self.world.runtime.now(), event);
        }
    }

    /// Fails unless the record was acknowledged.
    fn note_append(
        &self,
        node: u8,
        record: String,
        outcome: Result<Outcome, Error>,
    ) -> Result<(), Error> {
        let mut history = self.history.borrow_mut();
        match outcome {
            Ok(Outcome::Acknowledged(offset)) => history.acknowledged.push((offset, 0, record)),
            Ok(Outcome::Refused) => {
                history.refused.insert(record);
                return Err("refused".into());
            }
            unknown => {
                history.abandoned.insert(record);
                return unknown.and(Err("an unknown outcome".into()));
            }
        }
        self.report.lock().acknowledged += 1;
        let previous = self.owner.replace(Some(node));
        if previous != Some(node) {
            let owner = Member::Node(node);
            let offset = history.acknowledged_end() - 1;
            let event = format!("{owner} acknowledges from offset {offset}");
            self.report.note(self.world.runtime.now(), event);
            self.report.lock().failovers += usize::from(previous.is_some());
        }
        Ok(())
    }

    async fn follow(&self, broker: Member) {
        let mut client = (self.settings.new_client)();
        let mut next = 0;
        loop {
            let Ok(records) = self.read(&mut client, broker, next as u64).await else {
                self.pace.at_least(PAUSE_AFTER_FAILED_READ).wait().await;
                continue;
            };
            for record in records {
                let read = &mut self.history.borrow_mut().read;
                match read.get(next) {
                    None => read.push((next as u64, record)),
                    Some((_, earlier)) if *earlier == record => {}
                    Some((_, earlier)) => {
                        let text =
                            format!("{broker} has record {record} at offset {next}, not {earlier}");
                        self.report.lock().fail(Check::Safety, text);
                    }
                }
                next += 1;
            }
            self.pace.wait().await;
        }
    }

    async fn read(
        &self,
        client: &mut Box<dyn AnyClient>,
        broker: Member,
        from: u64,
    ) -> Result<Vec<String>, Error> {
        let expected = self.history.borrow().acknowledged_end();
        let records = self.call(client, async |it| it.read(broker.host(), from).await).await?;
        if records.is_empty()
            && !self.settings.allows_stale_reads
            && self.history.borrow_mut().found_end(from, expected)
        {
            self.report.note(self.world.runtime.now(), format!("{broker} serves a stale read"));
        }
        Ok(records.iter().map(|record| unpadded(record.as_bytes())).collect())
    }

    async fn call<T>(
        &self,
        client: &mut Box<dyn AnyClient>,
        call: impl AsyncFnOnce(&mut Box<dyn AnyClient>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let result = timeout(self.settings.request_timeout, call(client)).await;
        let result = result.unwrap_or_else(|_elapsed| Err("no answer".into()));
        result.inspect_err(|_| *client = (self.settings.new_client)())
    }
}
