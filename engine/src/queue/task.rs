//! The task that serves one queue partition. It connects the state machine to the log and the
//! clock, and holds no rules of its own.

use std::future::pending;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use palisade_engine_format::RecordBatch;
use palisade_engine_format::id::Offset;
use palisade_engine_io::runtime::Runtime;

use super::compaction::Compaction;
use super::error::QueueError;
use super::handouts::Handouts;
use super::headers::{
    DELIVERIES_HEADER, ORIGIN_HEADER, ORIGIN_ID_HEADER, REASON_HEADER, push_with,
};
use super::intake::Intake;
use super::lock_note;
use super::machine::{Machine, Now, QueueStats, Room, SETTINGS_KEY, Settlement};
use super::receipt::Receipt;
use super::records::{Records, size_of_record};
use super::request::{DeadLetters, Delivery, RECEIVE_RECORDS_MAX, Request};
use super::run::Phase;
use super::scanner::Scanner;
use super::settings::QueueSettings;
use super::waiters::Waiters;
use crate::handles::Partition;
use crate::keyed::StateError;
use crate::keyed::entry::Purpose;
use crate::keyed::log::StateLog;
use crate::keyed::task::{Inbox, Reply, StateTask};

/// A receive or a batch of dead letters takes no further record once it has this size.
const REPLY_BYTES_FULL: usize = 1 << 20;
/// Changes are written once they cover this many runs, which bounds the size of an entry.
const CHANGED_RUNS_FULL: usize = 1024;
/// The most requests, and the most batches to scan, between two writes.
const ROUND_STEPS_MAX: usize = 256;
/// The longest sleep before a timer. The wall clock can jump meanwhile.
const SLEEP_MAX: Duration = Duration::from_secs(5);
/// How often the changes that a full disk has refused are written again.
const RETRY_EVERY: Duration = Duration::from_millis(250);

pub(super) struct OpenOptions {
    /// `None` uses the stored settings.
    pub(super) settings: Option<QueueSettings>,
    /// Receives the settings that are in effect.
    pub(super) effective: Arc<OnceLock<QueueSettings>>,
    pub(super) intake: Arc<Intake>,
}

pub(super) struct QueueTask {
    partition: Partition,
    runtime: Rc<dyn Runtime>,
    machine: Machine,
    log: StateLog,
    scanner: Scanner,
    records: Records,
    compaction: Compaction,
    intake: Arc<Intake>,
    handouts: Handouts,
    waiters: Waiters,
    forwarders: Vec<Reply<DeadLetters>>,
}

impl StateTask for QueueTask {
    type Options = OpenOptions;
    type Request = Request;
    type OpenError = QueueError;

    async fn open(
        partition: Partition,
        runtime: Rc<dyn Runtime>,
        OpenOptions { settings, effective, intake }: OpenOptions,
    ) -> Result<QueueTask, QueueError> {
        let (mut log, replayed) =
            StateLog::open(partition.clone(), runtime.clone(), Purpose::Queue).await?;
        let stored = replayed.as_ref().and_then(|state| state.table.get(SETTINGS_KEY));
        let has_new_settings =
            settings.is_some() && settings != stored.and_then(|it| QueueSettings::decode(it));
        let machine = match replayed {
            None => Machine::new(
                settings.ok_or(QueueError::NoSettings)?,
                partition.watermarks().log_start.0,
            ),
            Some(state) => {
                let pairs = state.table.scan(&[], None).map(|(key, value)| (&key[..], &value[..]));
                Machine::load(pairs, settings, lock_note::decode(&state.notes), now_of(&partition))
                    .filter(|machine| machine.scanned() <= partition.watermarks().log_end.0)
                    .ok_or(StateError::Undecodable { offset: state.snapshot_start })?
            }
        };
        if has_new_settings {
            log.snapshot(machine.pairs()).await?;
        }
        effective.get_or_init(|| machine.settings().clone());
        intake.set_room(machine.room());
        Ok(QueueTask {
            scanner: Scanner::new(partition.clone(), machine.scanned()),
            records: Records::new(partition.clone()),
            partition,
            runtime,
            machine,
            log,
            compaction: Compaction::default(),
            intake,
            handouts: Handouts::default(),
            waiters: Waiters::default(),
            forwarders: Vec::new(),
        })
    }

    async fn run(mut self, inbox: &mut Inbox<Request>) -> Result<(), StateError> {
        loop {
            let timeout = self.next_timeout();
            let scanned = self.machine.scanned();
            let may_scan = self.machine.may_scan() && self.log.refusal().is_none();
            let timer = async {
                match timeout {
                    Some(timeout) => self.runtime.sleep(timeout).await,
                    None => pending().await,
                }
            };
            let first = tokio::select! {
                biased;
                request = inbox.next() => match request {
                    Some(request) => Some(request),
                    None => break,
                },
                committed = self.log.committed() => committed.map(|()| None)?,
                ready = self.scanner.ready(scanned), if may_scan => {
                    ready.map(|()| None)?
                }
                () = timer => None,
            };
            // The machine is paused while the disk refuses its changes, which bounds them.
            self.log.retry_refused().await?;
            if let Some(refusal) = self.log.refusal() {
                first.into_iter().for_each(|request| request.refuse(refusal.clone()));
                self.waiters.wake(false, self.now().monotonic);
                continue;
            }
            self.return_withdrawn().await?;
            self.scan_what_is_read().await?;
            while self.expire() {
                self.write_if_full().await?;
            }
            let queued = std::iter::from_fn(|| inbox.try_next());
            for request in first.into_iter().chain(queued).take(ROUND_STEPS_MAX) {
                self.serve(request).await?;
            }
            self.offer_dead_letters().await?;
            self.waiters.wake(self.is_ready(), self.now().monotonic);
            self.write().await?;
            self.log.count_records(self.scanner.take_record_bytes());
            let now = self.now().monotonic;
            let log_end = self.partition.watermarks().log_end;
            let parts = (&mut self.machine, &mut self.log, &mut self.records);
            self.compaction.run(parts, log_end, now).await?;
        }
        self.close(inbox.is_handing_over()).await
    }
}

fn now_of(partition: &Partition) -> Now {
    let clock = partition.clock();
    Now { wall: clock.wall(), monotonic: clock.now().monotonic_raw }
}

impl QueueTask {
    fn now(&self) -> Now {
        now_of(&self.partition)
    }

    async fn close(mut self, is_handing_over: bool) -> Result<(), StateError> {
        self.log.retry_refused().await?;
        // Any other reply can share its commit with the locks, and a handover has little time.
        while self.handouts.oldest().is_some() {
            if !self.handouts.has_withdrawn() {
                self.log.committed().await?;
            }
            self.return_withdrawn().await?;
        }
        let locks = if is_handing_over { self.machine.locks(self.now()) } else { Vec::new() };
        if locks.is_empty() {
            self.write().await?;
            return self.log.flush().await;
        }
        // This change cancels the notes of an earlier handover.
        self.stage();
        self.log.close_with_notes(lock_note::encode(&locks)).await
    }

    fn next_timeout(&mut self) -> Option<Duration> {
        if self.log.refusal().is_some() {
            return Some(RETRY_EVERY);
        }
        if self.handouts.has_withdrawn() {
            return Some(Duration::ZERO);
        }
        let now = self.now();
        let log_end = self.partition.watermarks().log_end;
        let pass = self.compaction.schedule(&self.machine, log_end, now.monotonic);
        let deadlines = pass.into_iter().chain(self.waiters.first_deadline());
        let timeouts = deadlines.map(|deadline| deadline.saturating_sub(now.monotonic));
        // The commit of an unanswered receive wakes the task.
        let expiry = self.machine.next_expiry(now).filter(|_| self.handouts.oldest().is_none());
        timeouts.chain(expiry).min().map(|timeout| timeout.min(SLEEP_MAX))
    }

    fn expire(&mut self) -> bool {
        let now = self.now();
        self.machine
            .expire(Now { monotonic: self.handouts.oldest().unwrap_or(now.monotonic), ..now })
    }

    async fn return_withdrawn(&mut self) -> Result<(), StateError> {
        while let Some((monotonic, receipts)) = self.handouts.take_withdrawn() {
            self.settle(receipts, Settlement::Return, Now { monotonic, ..self.now() }).await?;
        }
        Ok(())
    }

    fn is_ready(&self) -> bool {
        self.machine.next_ready().is_some() || self.machine.next_waiting().is_some()
    }

    /// Passes the machine's changes to the log. A reply that follows is sent after their commit.
    fn stage(&mut self) {
        self.intake.set_room(self.machine.room());
        self.machine.take_changes(|key, value| self.log.change(key, value));
    }

    async fn write(&mut self) -> Result<(), StateError> {
        if self.machine.changed_runs() > 0 {
            self.stage();
        }
        self.log.write().await
    }

    async fn write_if_full(&mut self) -> Result<(), StateError> {
        if self.machine.changed_runs() >= CHANGED_RUNS_FULL { self.write().await } else { Ok(()) }
    }

    async fn scan_what_is_read(&mut self) -> Result<(), StateError> {
        for _ in 0..ROUND_STEPS_MAX {
            let ready = self.scanner.ready(self.machine.scanned()).now_or_never().transpose()?;
            if ready.is_none() || !self.scan_step(u64::MAX).await? {
                break;
            }
        }
        Ok(())
    }

    /// Scans a little further if the scan is below `end`, and returns whether it did.
    async fn scan_step(&mut self, end: u64) -> Result<bool, StateError> {
        if self.machine.scanned() >= end || !self.machine.may_scan() {
            return Ok(false);
        }
        self.scanner.ready(self.machine.scanned()).await?;
        let now = self.now();
        self.scanner.step(&mut self.machine, now);
        self.write_if_full().await.map(|()| true)
    }

    /// Works through the log up to `end` until a run is ready, and returns whether one is.
    async fn make_ready(&mut self, end: u64) -> Result<bool, StateError> {
        while self.machine.next_ready().is_none() {
            let now = self.now();
            if let Some(offset) = self.machine.next_waiting() {
                let chunk = self.records.in_backlog(offset).await?;
                let first = chunk.records(offset..chunk.offsets.end).next();
                let appended = first.map_or(now.wall, |record| record.append_time());
                if chunk.is_damaged {
                    self.machine.admit_unreadable(chunk.offsets.end, now)
                } else {
                    self.machine.admit(chunk.records_end(), chunk.offsets.end, appended)
                }
            } else if !self.expire() && !self.scan_step(end).await? {
                return Ok(false);
            }
            self.write_if_full().await?;
        }
        Ok(true)
    }

    async fn serve(&mut self, request: Request) -> Result<(), StateError> {
        // Every record whose append was acknowledged before the request counts.
        let committed = self.partition.watermarks().committed.0;
        match request {
            Request::Receive { reply, .. } if reply.is_closed() => {}
            Request::Receive { records_max, asked, reply } => {
                self.serve_receive(records_max, asked, reply, committed).await?;
            }
            Request::WaitReady { wait, reply } => {
                while !self.is_ready() && self.scan_step(committed).await? {}
                self.waiters.add(self.now().monotonic + wait, reply);
            }
            Request::Settle { receipts, how, reply } => {
                let stale = self.settle(receipts, how, self.now()).await?;
                self.log.reply(reply, stale);
            }
            Request::Stats(reply) => {
                let stats = self.stats(committed).await?;
                self.log.reply(reply, stats);
            }
            Request::DeadLetters(reply) => {
                self.forwarders.retain(|forwarder| !forwarder.is_closed());
                self.forwarders.push(reply);
            }
            Request::Forwarded { offsets, reply } => {
                offsets.into_iter().for_each(|offset| self.machine.forwarded(offset));
                self.log.reply(reply, ());
            }
            Request::Redrive(reply) => {
                let mut from = 0;
                let mut count = 0;
                while let Some(revived) = self.machine.redrive(from) {
                    (from, count) = (revived.end, count + revived.end - revived.start);
                    self.write_if_full().await?;
                }
                self.log.reply(reply, count);
            }
            Request::NoteLetterStream { stream, end, reply } => {
                if self.machine.note_letter_stream(stream, end) {
                    self.stage();
                }
                self.log.reply(reply, ());
            }
            Request::NoteRedriven { records, end, reply } => {
                self.machine.note_redriven(records, end);
                self.stage();
                self.log.reply(reply, ());
            }
        }
        self.write_if_full().await
    }

    async fn stats(&mut self, end: u64) -> Result<QueueStats, StateError> {
        while self.scan_step(end).await? {}
        self.make_ready(end).await?;
        let unscanned = self.scanner.count_unscanned(self.machine.scanned(), end).await?;
        let mut stats = self.machine.stats(self.now());
        // These records wait behind the runs that have paused the scan.
        match self.machine.room() {
            Room::Any => stats.ready += unscanned,
            Room::Undelayed | Room::None => stats.delayed += unscanned,
        }
        Ok(stats)
    }

    async fn serve_receive(
        &mut self,
        records_max: usize,
        asked: Duration,
        reply: Reply<Vec<Delivery>>,
        end: u64,
    ) -> Result<(), StateError> {
        if !self.make_ready(end).await? {
            self.log.reply(reply, Vec::new());
            return Ok(());
        }
        // A count that is written without a quorum may commit later, with nobody waiting for it.
        match self.log.ownership().check_quorum(asked).await {
            Ok(()) => {
                let deliveries = self.receive(records_max, end).await?;
                self.handouts.answer(&mut self.log, asked, reply, deliveries);
            }
            Err(error) if error.is_unconfirmed() => drop(reply.send(Err(error))),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn receive(&mut self, records_max: usize, end: u64) -> Result<Vec<Delivery>, StateError> {
        let mut deliveries = Vec::new();
        let mut bytes = 0;
        let id = self.partition.id();
        let lock = self.machine.new_lock();
        while deliveries.len() < records_max
            && bytes < REPLY_BYTES_FULL
            && self.make_ready(end).await?
        {
            let (start, run) = self.machine.next_ready().expect("a run was made ready");
            let now = self.now();
            let chunk = self.records.of_run(start, run).await?;
            let offsets = start..run.end.min(chunk.offsets.end);
            let fits = |record: &_| {
                let fits = bytes < REPLY_BYTES_FULL;
                bytes += size_of_record(record);
                fits
            };
            let records = chunk.records(offsets.clone()).take(records_max - deliveries.len());
            let records: Vec<_> = records.take_while(fits).collect();
            match records.len() {
                0 if chunk.is_damaged => self.machine.postpone(offsets, now),
                0 => self.machine.discard(offsets),
                count => {
                    let number = self.machine.deliver(start..start + count as u64, lock, now);
                    deliveries.extend(records.into_iter().map(|record| Delivery {
                        receipt: Receipt::new(id, record.offset(), lock),
                        deliveries: number,
                        record,
                    }));
                }
            }
            self.write_if_full().await?;
        }
        Ok(deliveries)
    }

    /// Returns the stale receipts.
    async fn settle(
        &mut self,
        mut receipts: Vec<Receipt>,
        how: Settlement,
        now: Now,
    ) -> Result<Vec<Receipt>, StateError> {
        receipts.sort_unstable();
        receipts.dedup();
        let mut stale = Vec::new();
        let follows = |one: &Receipt, next: &Receipt| {
            one.lock == next.lock && one.offset().checked_add(1) == Some(next.offset())
        };
        for mut group in receipts.chunk_by(follows) {
            while let Some(first) = group.first() {
                let Offset(start) = first.offset();
                let offsets = start..start.saturating_add(group.len() as u64);
                let count = self.machine.settle(offsets, first.lock, how, now);
                if count == 0 {
                    stale.push(*first);
                }
                group = &group[usize::try_from(count).expect("at most the group").max(1)..];
                self.write_if_full().await?;
            }
        }
        Ok(stale)
    }

    async fn offer_dead_letters(&mut self) -> Result<(), StateError> {
        if self.forwarders.is_empty() || self.machine.next_dead(0).is_none() {
            return Ok(());
        }
        let mut batch = RecordBatch::builder();
        let mut offsets = Vec::new();
        let mut from = 0;
        // In a standalone engine, the program that forwards the letters knows their queue.
        let id =
            (!self.log.ownership().is_standalone()).then(|| self.partition.id().stream.to_string());
        while let Some((start, run)) = self.machine.next_dead(from) {
            let Phase::Dead { reason, .. } = run.phase else { unreachable!("{run:?} is not dead") };
            let offset = start.max(from);
            let record = self.records.of_run(offset, run).await?.records(offset..run.end).next();
            let bytes = batch.bytes() + record.as_ref().map_or(0, size_of_record);
            if offsets.len() == RECEIVE_RECORDS_MAX
                || (!offsets.is_empty() && bytes > REPLY_BYTES_FULL)
            {
                break;
            }
            let count = run.deliveries.to_string();
            let origin = format!("{}@{offset}", self.partition.name());
            let headers = [
                (REASON_HEADER, reason.as_str()),
                (DELIVERIES_HEADER, &count),
                (ORIGIN_HEADER, &origin),
            ];
            let headers = headers.into_iter().chain(id.as_deref().map(|id| (ORIGIN_ID_HEADER, id)));
            let headers: Vec<_> = headers.map(|(name, value)| (name, value.as_bytes())).collect();
            match record.map(|record| push_with(&mut batch, &record.as_record(), &headers)) {
                Some(Ok(())) => offsets.push(offset),
                failed => {
                    let error = failed.and_then(Result::err).map(tracing::field::display);
                    tracing::warn!(
                        origin,
                        error,
                        "a dead record cannot be forwarded, and stays in its queue"
                    );
                    self.machine.mark_stuck(offset..offset + 1);
                    self.write_if_full().await?;
                }
            }
            from = offset + 1;
        }
        if !offsets.is_empty() {
            let forwarder = self.forwarders.remove(0);
            self.log.reply(forwarder, DeadLetters { batch: batch.finish(), offsets });
        }
        Ok(())
    }
}
