//! One partition of a broker that is sound, except for the mistake that it is told to make.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use palisade_engine::error::AppendError;
use palisade_engine::{
    Append, AppendOptions, Durability, Engine, Epoch, Offset, Partition, Producer, Read,
    RecordBatch,
};
use palisade_testkit::{Client as _, Error, Member, Outcome};
use tokio::time::{Instant, sleep, timeout};

use super::mistake::Mistake;
use crate::lines::{PipelinedClient, read, read_latest};

const APPEND_TIMEOUT: Duration = Duration::from_secs(1);
const PARKED_MAX: Duration = Duration::from_secs(2);
const CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(10);
const SHARED_FOR: Duration = Duration::from_millis(20);

/// Tells a forwarded record from a client's.
const FORWARDED: &str = "forwarded ";

pub(super) struct BrokenLog {
    engine: Engine,
    host: IpAddr,
    index: u32,
    mistake: Mistake,
    memory: Memory,
}

/// What the mistakes remember.
#[derive(Default)]
struct Memory {
    first_epoch: Cell<Option<Epoch>>,
    next_offset: Cell<Option<u64>>,
    next_sequence: Cell<u64>,
    end_after_append: Cell<Option<u64>>,
    confirmed_at: Cell<Option<Instant>>,
    last_answer: RefCell<Option<(u64, Instant, Vec<String>)>>,
    late_append: RefCell<Option<Append>>,
    refused: RefCell<Vec<String>>,
    in_flight: RefCell<Vec<String>>,
    written: RefCell<BTreeMap<u64, String>>,
}

impl BrokenLog {
    pub(super) fn new(engine: Engine, host: IpAddr, index: u32, mistake: Mistake) -> BrokenLog {
        BrokenLog { engine, host, index, mistake, memory: Memory::default() }
    }

    fn replica(&self) -> Option<Partition> {
        self.engine.find(&format!("lines/{}", self.index).parse().unwrap())
    }

    fn owned(&self) -> Option<(Partition, Epoch)> {
        let log = self.replica()?;
        let epoch = log.serving_epoch()?;
        let first = self.memory.first_epoch.get().unwrap_or(epoch);
        self.memory.first_epoch.set(Some(first));
        (self.mistake != Mistake::KeepsFirstEpoch || epoch == first).then_some((log, epoch))
    }

    /// Returns the record's offset, or `None` to refuse it.
    pub(super) async fn put(&self, line: &str) -> Result<Option<Offset>, Error> {
        let record = line.trim_start_matches(FORWARDED);
        let began = Instant::now();
        while self.mistake == Mistake::RetriesOutOfOrder
            && self.owned().is_none()
            && began.elapsed() < PARKED_MAX
        {
            sleep(Duration::from_millis(fastrand::u64(50..150))).await;
        }
        let Some((log, _)) = self.owned() else {
            if self.mistake == Mistake::ReplaysRefused && self.memory.first_epoch.get().is_some() {
                self.memory.refused.borrow_mut().push(record.to_owned());
            }
            return Ok(None);
        };
        for refused in self.memory.refused.take() {
            drop(log.append(RecordBatch::single(refused.as_bytes())?, AppendOptions::default()));
        }
        self.memory.in_flight.borrow_mut().push(record.to_owned());
        let offset = self.append(&log, record, record == line).await;
        self.memory.in_flight.borrow_mut().retain(|it| it != record);
        if let Ok(Some(offset)) = offset {
            self.memory.end_after_append.set(Some(offset.0 + 1));
        }
        offset
    }

    fn options(&self) -> AppendOptions {
        let mut options = AppendOptions::default();
        match self.mistake {
            Mistake::AcknowledgesLocalSync => options.durability = Durability::Local,
            Mistake::AcknowledgesBeforeSync => options.durability = Durability::Accepted,
            Mistake::ReusesProducerSequence => {
                let node = self.engine.config().coordinator.unwrap().node;
                let sequence = self.memory.next_sequence.get();
                self.memory.next_sequence.set(sequence + 1);
                options.producer = Producer { id: node.get().into(), epoch: 0, sequence };
            }
            _ => {}
        }
        options
    }

    async fn append(
        &self,
        log: &Partition,
        record: &str,
        may_forward: bool,
    ) -> Result<Option<Offset>, Error> {
        let memory = &self.memory;
        let batch = RecordBatch::single(record.as_bytes())?;
        let end = log.watermarks().log_end;
        let counted = memory.next_offset.get().unwrap_or(end.0);
        memory.next_offset.set(Some(counted + 1));
        let own = log.append(batch.clone(), self.options());
        let mut append = memory.late_append.take().unwrap_or(own);
        let appended = match (timeout(APPEND_TIMEOUT, &mut append).await, self.mistake) {
            (Ok(appended), _) => appended,
            (Err(_), Mistake::RetriesWithoutProducer) => log.append(batch, self.options()).await,
            (Err(_), Mistake::RefusesAfterTimeout) => return Ok(None),
            (Err(elapsed), Mistake::CrossesReplies) => {
                memory.late_append.replace(Some(append));
                return Err(elapsed.into());
            }
            (Err(_), _) => append.await,
        };
        let error = match (appended, self.mistake) {
            (Ok(_), Mistake::PredictsOffset) => return Ok(Some(end)),
            (Ok(_), Mistake::KeepsOffsetCounter) => return Ok(Some(Offset(counted))),
            (Ok(appended), _) => return Ok(Some(appended.base_offset)),
            (Err(error), _) => error,
        };
        memory.next_offset.set(None);
        match (&error, self.mistake) {
            (_, Mistake::RefusesAfterAnyError) => return Ok(None),
            (AppendError::Unknown { .. }, Mistake::ForwardsUnknown) if may_forward => {
                return self.forward(record).await.map(Some);
            }
            (
                &AppendError::Unknown { base_offset: Some(at), .. },
                Mistake::WaitsForUnknownOffset,
            ) => {
                log.wait_for(at).await?;
                return Ok(Some(at));
            }
            (
                &AppendError::Unknown { base_offset: Some(at), .. },
                Mistake::KeepsCacheAcrossEpochs,
            ) => {
                memory.written.borrow_mut().insert(at.0, record.to_owned());
            }
            (AppendError::AlreadyAppended { .. }, _) => return Ok(Some(end)),
            (AppendError::OutOfOrder { expected, .. }, _) => memory.next_sequence.set(*expected),
            _ => {}
        }
        Err(error.into())
    }

    async fn forward(&self, record: &str) -> Result<Offset, Error> {
        let others =
            (1..=3).map(|it| Member::Node(it).address().ip()).filter(|it| *it != self.host);
        let line = format!("{FORWARDED}{record}");
        for other in others.cycle().take(8) {
            let sending = async { PipelinedClient(self.index).append(other, &line).await };
            if let Ok(Ok(Outcome::Acknowledged(offset))) = timeout(APPEND_TIMEOUT, sending).await {
                return Ok(Offset(offset));
            }
            sleep(APPEND_TIMEOUT / 4).await;
        }
        Err("no broker has taken the record".into())
    }

    pub(super) async fn get(&self, from: u64) -> Result<Vec<String>, Error> {
        let memory = &self.memory;
        let local = Read::from(Offset(from));
        let Some((log, _)) = self.owned() else {
            let serves = self.mistake == Mistake::ReadsAtFollower
                || (self.mistake == Mistake::ChecksOwnershipPerStream
                    && !self.engine.owned("lines").is_empty());
            let log = self.replica().filter(|_| serves).ok_or("not the owner")?;
            return Ok(read(&log.read(local).await?, from));
        };
        let is_trusted = match self.mistake {
            Mistake::ReadsWithoutConfirmation => true,
            Mistake::ReadsEndFromCache => memory.end_after_append.get() == Some(from),
            Mistake::TrustsOldConfirmation => {
                memory.confirmed_at.get().is_some_and(|at| at.elapsed() < CONFIRMATION_AGE_MAX)
            }
            _ => false,
        };
        if is_trusted {
            return Ok(read(&log.read(local).await?, from));
        }
        let in_flight = memory.in_flight.borrow().clone();
        let watermarks = log.watermarks();
        if self.mistake == Mistake::ServesUncommitted
            && from == watermarks.committed.0
            && !in_flight.is_empty()
            && watermarks.log_end.0 - from == in_flight.len() as u64
        {
            return Ok(in_flight);
        }
        if let Some((offset, at, records)) = &*memory.last_answer.borrow()
            && (*offset, self.mistake) == (from, Mistake::SharesAnswers)
            && at.elapsed() < SHARED_FOR
        {
            return Ok(records.clone());
        }
        let records = read_latest(&log, from).await?;
        memory.last_answer.replace(Some((from, Instant::now(), records.clone())));
        memory.confirmed_at.set(Some(Instant::now()));
        let written = memory.written.borrow();
        let cached = |(offset, record)| written.get(&offset).cloned().unwrap_or(record);
        Ok((from..).zip(records).map(cached).collect())
    }
}
