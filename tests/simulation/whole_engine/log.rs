//! The actions on one log. Each tells the [`Model`] of its call before it waits, so a crash may
//! interrupt it anywhere. A method returns `None` if the disk is full.

use std::ops::RangeInclusive;

use fastrand::Rng;
use palisade_engine::error::{AppendError, ChangeError};
use palisade_engine::{
    AppendOptions, Appended, BATCH_BYTES_MAX, Durability, Engine, Offset, Partition, PartitionName,
    PartitionSettings, Producer, RecordBatch, RetentionLimits, Setting, StoredBatch, WallTime,
};
use palisade_tests::world::{name, small_segments};

use super::batches::Drawn;
use super::context::Context;
use super::machine::CLOCK_TRUSTED_AFTER;
use super::plan::{draw_settings, one_of};
use super::possible::Possible;
use super::reads::{found, probe, read_whole};
use super::retention::Deletions;
use crate::model::Model;

#[derive(Clone, Copy, Debug)]
pub(super) enum LogAction {
    Append,
    /// Keeps several appends in flight.
    Pipeline,
    Reserve,
    /// Appends a batch of up to 4 MiB.
    AppendLarge,
    /// Appends as an idempotent producer, and retries the producer's last batch.
    Produce,
    Read,
    Trim,
    Truncate,
    /// Appends some batches, and truncates all but the first.
    Rewind,
    Roll,
    Configure,
    ApplyRetention,
    StartAt,
    Close,
    Delete,
}

impl LogAction {
    pub(super) const WEIGHTS: &[(LogAction, usize)] = &[
        (Self::Append, 16),
        (Self::Pipeline, 12),
        (Self::Reserve, 4),
        (Self::Produce, 4),
        (Self::Read, 4),
        (Self::Trim, 4),
        (Self::Truncate, 3),
        (Self::Rewind, 5),
        (Self::Roll, 2),
        (Self::Configure, 4),
        (Self::ApplyRetention, 4),
        (Self::StartAt, 1),
        (Self::Close, 1),
        (Self::Delete, 1),
    ];
}

pub(super) struct Log {
    name: PartitionName,
    random: Rng,
    batch_bytes: RangeInclusive<usize>,
    largest_bytes: usize,
    exists: Possible<bool>,
    settings: Possible<PartitionSettings>,
    model: Model,
    deletions: Deletions,
    /// The offset of a `start_at` that may have taken effect.
    pending_start: Option<Offset>,
    /// The time of the last append. A segment expires by its newest entry, even if that was
    /// truncated, or is the marker before a refused batch.
    written_at: WallTime,
    /// The handle, once the log has been checked since it was last opened.
    partition: Option<Partition>,
}

impl Log {
    pub(super) fn new(text: &str, random: Rng, batch_bytes: RangeInclusive<usize>) -> Log {
        Log {
            name: name(text),
            random,
            batch_bytes,
            largest_bytes: 0,
            exists: Possible::only(false),
            settings: Possible::only(small_segments()),
            model: Model::default(),
            deletions: Deletions::default(),
            pending_start: None,
            written_at: WallTime::UNKNOWN,
            partition: None,
        }
    }

    pub(super) fn largest_bytes(&self) -> u64 {
        self.largest_bytes as u64
    }

    pub(super) fn detach(&mut self) {
        self.partition = None;
    }

    /// Returns the partition. After a restart, a close or a deletion, this opens and checks it.
    pub(super) async fn open(&mut self, cx: &Context, engine: &Engine) -> Option<Partition> {
        if self.partition.is_none() {
            self.exists.observe(engine.find(&self.name).is_some());
            if self.exists.values() == [false] {
                let batch_bytes = self.batch_bytes.clone();
                *self = Log::new(&self.name.to_string(), self.random.fork(), batch_bytes);
            }
            self.exists.allow(true);
            cx.budget.add_change();
            let partition = cx.accept(engine.open_partition(&self.name).await)?;
            self.exists.observe(true);
            self.check(cx, engine, &partition).await?;
            self.partition = Some(partition);
        }
        self.partition.clone()
    }

    /// Returns `None` if the action was refused.
    pub(super) async fn act(
        &mut self,
        cx: &Context,
        engine: &Engine,
        action: LogAction,
    ) -> Option<()> {
        let log = &self.open(cx, engine).await?;
        cx.trace(format_args!("{} {action:?} {:?}", self.name, log.watermarks()));
        match action {
            LogAction::Append | LogAction::Reserve | LogAction::AppendLarge => {
                return self.append(cx, engine, log, action).await;
            }
            LogAction::Pipeline => return self.pipeline(cx, engine, log).await,
            LogAction::Produce => return self.produce(cx, engine, log).await,
            LogAction::Read => return self.read(cx, engine, log).await,
            _ => cx.budget.add_change(),
        }
        match action {
            LogAction::Trim => {
                let to =
                    self.random.u64(log.watermarks().log_start.0..=log.watermarks().committed.0);
                self.trim(cx, log, Offset(to)).await
            }
            LogAction::Truncate => {
                let batches = self.check(cx, engine, log).await?;
                let chosen = batches.get(self.random.usize(..=batches.len()));
                let to = chosen.map_or(log.watermarks().log_end, StoredBatch::base_offset);
                self.truncate(cx, engine, log, to).await
            }
            LogAction::Rewind => {
                self.append(cx, engine, log, LogAction::Append).await?;
                let to = Offset(self.model.expected_end());
                self.pipeline(cx, engine, log).await?;
                self.check(cx, engine, log).await?;
                self.truncate(cx, engine, log, to).await
            }
            LogAction::Roll => cx.accept(log.roll().await).map(|end| self.assert_end(end)),
            LogAction::Configure => self.configure(cx, engine, log).await,
            LogAction::ApplyRetention => self.apply_retention(cx, engine, log).await,
            LogAction::StartAt => self.start_at(cx, engine, log).await,
            LogAction::Close => {
                self.detach();
                cx.accept(log.close_partition().await).map(|end| self.assert_end(end))
            }
            _ => {
                self.detach();
                self.exists.allow(false);
                cx.accept(engine.delete_partition(log.id()).await)?;
                self.exists.observe(false);
                Some(())
            }
        }
    }

    #[track_caller]
    fn assert_end(&self, end: Offset) {
        assert_eq!(end.0, self.model.expected_end(), "the end of {}", self.name);
    }

    /// Reads the whole log, compares it with the model, and makes it the model's new base.
    async fn check(
        &mut self,
        cx: &Context,
        engine: &Engine,
        log: &Partition,
    ) -> Option<Vec<StoredBatch>> {
        if log.watermarks().committed < log.watermarks().log_end {
            cx.accept(log.sync().await)?;
        }
        let settings = log.settings().await.expect("the partition is open");
        assert!(self.settings.values().contains(&settings), "{}: {settings:?}", self.name);
        let (start, batches) = read_whole(log).await;
        let found = found(start, log.watermarks().committed, &batches);
        if self.pending_start.take() == Some(start) {
            assert_eq!((found.committed, batches.len()), (start.0, 0));
        } else {
            self.deletions.check(start.0, self.settings.values(), engine.clock().wall());
            self.model.submit_trim(start.0);
            assert_eq!(self.model.check(&found), Ok(()), "{} {:?}", self.name, log.watermarks());
        }
        (self.model, self.deletions) = (Model::of(&found), Deletions::of(start.0, &batches));
        Some(batches)
    }

    async fn read(&mut self, cx: &Context, engine: &Engine, log: &Partition) -> Option<()> {
        // Only a crash may lose a batch that was merely accepted.
        self.assert_end(log.watermarks().log_end);
        let batches = self.check(cx, engine, log).await?;
        if self.settings.values().iter().all(|it| it.retention == RetentionLimits::default()) {
            // A simulated file cannot be mapped.
            probe(log, &batches, &mut self.random, cx.machine.simulation().is_none()).await;
        }
        Some(())
    }

    fn draw(&mut self) -> Drawn {
        let bytes = self.random.usize(self.batch_bytes.clone());
        Drawn::new(&mut self.random, bytes)
    }

    /// Tells the model of an append. Returns its number, and the options to append it with.
    fn submit(&mut self, cx: &Context, engine: &Engine, drawn: &Drawn) -> (usize, AppendOptions) {
        let expected_offset =
            Some(Offset(self.model.expected_end())).filter(|_| self.random.bool());
        let number = self.model.submit(drawn.digests.clone());
        let bytes = drawn.batch.bytes();
        self.written_at = engine.clock().wall();
        self.deletions.append(self.model.expected_end(), bytes, engine.clock().wall());
        self.largest_bytes = self.largest_bytes.max(bytes);
        cx.budget.add_append(bytes);
        let levels = [Durability::Accepted, Durability::Local, Durability::Committed];
        let durability = one_of(&mut self.random, &levels);
        cx.trace(format_args!("{} appends {bytes} bytes, {durability:?}", self.name));
        (number, AppendOptions { durability, expected_offset, ..AppendOptions::default() })
    }

    fn answer(
        &mut self,
        (number, options): (usize, AppendOptions),
        answer: Option<Appended>,
    ) -> Option<()> {
        let Some(Appended { base_offset, .. }) = answer else {
            self.model.refuse(number);
            return None;
        };
        let is_durable = options.durability != Durability::Accepted;
        assert_eq!(self.model.acknowledge(number, base_offset.0, is_durable), Ok(()));
        Some(())
    }

    async fn append(
        &mut self,
        cx: &Context,
        engine: &Engine,
        log: &Partition,
        action: LogAction,
    ) -> Option<()> {
        let drawn = match (action, self.random.u32(..6)) {
            (LogAction::AppendLarge, 0) => Drawn::largest(&mut self.random),
            (LogAction::AppendLarge, shift) => {
                let bytes = self.random.usize(1..BATCH_BYTES_MAX >> shift);
                Drawn::new(&mut self.random, bytes)
            }
            _ => self.draw(),
        };
        let submitted = self.submit(cx, engine, &drawn);
        let answer = append(cx, log, &drawn.batch, submitted.1, action).await;
        self.answer(submitted, cx.accept(answer))
    }

    async fn pipeline(&mut self, cx: &Context, engine: &Engine, log: &Partition) -> Option<()> {
        let mut appender = log.appender();
        let mut sent = Vec::new();
        let mut outcome = Some(());
        for _ in 0..self.random.usize(2..8) {
            let drawn = self.draw();
            let submitted = self.submit(cx, engine, &drawn);
            sent.push((submitted, appender.append(drawn.batch, submitted.1).await));
        }
        for (submitted, append) in sent {
            let answer = async { append?.await }.await;
            assert!(outcome.is_some() || answer.is_err(), "a batch overtook a refused one");
            outcome = self.answer(submitted, outcome.and_then(|()| cx.accept(answer)));
        }
        outcome
    }

    async fn produce(&mut self, cx: &Context, engine: &Engine, log: &Partition) -> Option<()> {
        let batches = self.check(cx, engine, log).await?;
        let mut producer = Producer { id: self.random.u64(1..), epoch: 0, sequence: 0 };
        let is_kept = |it: &&StoredBatch| it.base_offset() >= log.watermarks().log_start;
        if let Some(last) = batches.iter().filter(is_kept).rfind(|it| it.producer().id != 0) {
            // The log compares a retry with its original only by the number of records.
            let retry = RecordBatch::opaque("retry".into(), last.records()).expect("it fits");
            let options = AppendOptions { producer: last.producer(), ..AppendOptions::default() };
            let answer = cx.accept(append(cx, log, &retry, options, LogAction::Append).await)?;
            assert_eq!(answer.base_offset, last.base_offset(), "a retry on {}", self.name);
            producer = Producer { sequence: last.producer().sequence + 1, ..last.producer() };
        }
        let drawn = self.draw();
        let submitted = self.submit(cx, engine, &drawn);
        let options = AppendOptions { producer, is_first_try: true, ..submitted.1 };
        let answer = append(cx, log, &drawn.batch, options, LogAction::Append).await;
        self.answer(submitted, cx.accept(answer))
    }

    async fn trim(&mut self, cx: &Context, log: &Partition, to: Offset) -> Option<()> {
        self.deletions.trim(to.0);
        let start = cx.accept(log.trim(to).await)?;
        self.model.acknowledge_trim(start.max(to).0);
        Some(())
    }

    /// Truncates a log that has just been checked.
    async fn truncate(
        &mut self,
        cx: &Context,
        engine: &Engine,
        log: &Partition,
        to: Offset,
    ) -> Option<()> {
        self.model.submit_truncation(to.0);

        let end = match log.truncate(to).await {
            Err(ChangeError::OutOfRange { .. }) if to < log.watermarks().log_start => None,
            answer => cx.accept(answer),
        };
        self.model.finish_truncation(end.is_some());
        self.assert_end(end?);
        self.check(cx, engine, log).await.map(drop)
    }

    async fn configure(&mut self, cx: &Context, engine: &Engine, log: &Partition) -> Option<()> {
        let drawn = draw_settings(&mut self.random);
        let single = [
            None,
            Some(Setting::SegmentBytes(drawn.segment_bytes)),
            Some(Setting::RetentionBytes(drawn.retention.bytes_max)),
            Some(Setting::RetentionAge(drawn.retention.age_max)),
        ];
        let single = one_of(&mut self.random, &single);
        let old = log.settings().await.expect("the partition is open");
        let new = single.map_or(drawn, |setting| old.with(setting)).bounded();
        self.settings.allow(new);
        cx.accept(match single {
            Some(setting) => log.set(setting).await,
            None => log.alter(drawn).await,
        })?;
        // The old limits account for no deletion after this one.
        let start = log.watermarks().log_start.0;
        self.deletions.check(start, self.settings.values(), engine.clock().wall());
        self.settings.observe(new);
        Some(())
    }

    /// Applies retention, which must empty a log whose newest record has expired.
    async fn apply_retention(
        &mut self,
        cx: &Context,
        engine: &Engine,
        log: &Partition,
    ) -> Option<()> {
        let batches = self.check(cx, engine, log).await?;
        let now = engine.clock().wall();
        let limits = log.settings().await.expect("the partition is open").retention;
        let is_clock_trusted = engine.clock().now().boottime >= CLOCK_TRUSTED_AFTER;
        let start = cx.accept(log.apply_retention().await)?;
        self.model.acknowledge_trim(start.0);
        if let Some((last, age_max)) = batches.last().zip(limits.age_max)
            && is_clock_trusted
            && u128::from(now.0.saturating_sub(last.append_time().max(self.written_at).0))
                > 2 * age_max.as_micros()
        {
            assert_eq!(start, last.next_offset(), "{} keeps expired records", self.name);
        }
        Some(())
    }

    async fn start_at(&mut self, cx: &Context, engine: &Engine, log: &Partition) -> Option<()> {
        self.check(cx, engine, log).await?;
        let end = log.watermarks().log_end;
        self.trim(cx, log, end).await?;
        let start = Offset(end.0 + one_of(&mut self.random, &[1, 1000, 1 << 33]));
        self.pending_start = Some(start);
        let answer = cx.accept(log.start_at(start).await);
        self.check(cx, engine, log).await?;
        self.assert_end(answer.map_or(end, |()| start));
        answer
    }
}

/// Appends a batch, directly or through a reservation, and waits while there is backpressure.
async fn append(
    cx: &Context,
    log: &Partition,
    batch: &RecordBatch,
    options: AppendOptions,
    action: LogAction,
) -> Result<Appended, AppendError> {
    let attempt = async || {
        if !matches!(action, LogAction::Reserve) {
            return if batch.bytes().is_multiple_of(3) {
                Partition::append_many([(log, batch.clone(), options)]).await.remove(0)
            } else {
                log.append(batch.clone(), options).await
            };
        }
        let mut reservation = log.reserve(batch.payload().len()).await?;
        reservation.as_mut_slice().copy_from_slice(batch.payload());
        let encoding = batch.encoding();
        let crc = reservation.payload_crc();
        let append = reservation.commit_encoded(encoding, batch.records(), crc, options);
        append.expect("the batch is valid").await
    };
    loop {
        match attempt().await {
            Err(AppendError::Busy { retry_after }) => cx.machine.pause(retry_after).await,
            answer => return answer,
        }
    }
}
