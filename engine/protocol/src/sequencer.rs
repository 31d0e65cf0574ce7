//! Assigns offsets to entries, and tracks how far the log is durable and committed.
//!
//! The sequencer does no I/O and does not know where the bytes of an entry are stored.

#[cfg(test)]
mod producer_tests;

use palisade_engine_format::epoch_history::EpochHistory;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::producers::{Producers, Verdict, has_open_transaction};
use palisade_engine_format::transaction::{Role, Spans};
use palisade_engine_format::{
    BatchHeader, BatchKind, BatchStamp, LogPoint, ProducerEntry, WallTime, Watermarks,
};

use crate::log_match::Points;
use crate::options::{AppendOptions, AppendTerms, Sequences, TransactionTerms};
use crate::transaction_table::TransactionTable;

/// The order of one log: its watermarks, epochs, producers, transactions and append time.
#[derive(Debug)]
pub struct Sequencer {
    watermarks: Watermarks,
    /// The epoch of the last durable entry.
    durable_epoch: Epoch,
    /// The epoch of the last entry known to be committed. It may be too low, but never too high.
    committed_epoch: Epoch,
    epochs: EpochHistory,
    producers: Producers,
    /// `None` until the log is prepared for its first transaction.
    transactions: Option<Box<TransactionTable>>,
    /// The latest append time. Append times never decrease along a log.
    last_time: WallTime,
}

/// The epochs of a log before a truncation that may have to be undone.
#[derive(Debug)]
pub struct SavedEpochs(EpochHistory, Epoch, Epoch);

/// Why a batch gets no offset. The engine's `AppendError` explains each variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceError {
    ProducerForgotten { below: Offset },
    TooManyProducers,
    SequenceReused { sequence: u64, records: u32 },
    OutOfOrder { expected: u64, got: u64 },
    ProducerFenced { epoch: u32 },
    AlreadyAppended { oldest: u64, got: u64 },
    OffsetMismatch { expected: Offset, log_end: Offset },
    OffsetsExhausted { log_end: Offset },
    NoTransactionalProducer,
    TransactionEnded,
    Replaying,
}

impl Sequencer {
    /// The sequencer of a recovered log, all of which is durable.
    pub fn new(
        watermarks: Watermarks,
        epochs: EpochHistory,
        producers: Producers,
        last_time: WallTime,
    ) -> Sequencer {
        assert!(watermarks.durable == watermarks.log_end, "a recovered log is durable");
        Sequencer {
            durable_epoch: epochs.last().map_or(Epoch::NONE, |last| last.epoch),
            committed_epoch: epochs.epoch_below(watermarks.committed),
            watermarks,
            epochs,
            producers,
            transactions: None,
            last_time,
        }
    }

    pub fn watermarks(&self) -> Watermarks {
        self.watermarks
    }

    pub fn epochs(&self) -> &EpochHistory {
        &self.epochs
    }

    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    #[inline]
    pub fn transactions(&self) -> Option<&TransactionTable> {
        self.transactions.as_deref()
    }

    /// Starts or stops tracking transactions. The batches that `spans` lack must be replayed.
    pub fn set_transactions(&mut self, spans: Option<Spans>) {
        let log = self.watermarks.log_start..self.watermarks.log_end;
        self.transactions = spans.map(|spans| Box::new(TransactionTable::new(spans, log)));
    }

    /// Changes the transaction table, if there is one, and then applies the committed batches.
    pub fn change_transactions<T>(
        &mut self,
        change: impl FnOnce(&mut TransactionTable) -> T,
    ) -> Option<T> {
        let result = change(self.transactions.as_mut()?);
        self.apply_committed();
        Some(result)
    }

    /// The end of the committed records that no open transaction holds back.
    #[inline]
    pub fn stable(&self) -> Offset {
        let Watermarks { log_start, committed, .. } = self.watermarks;
        let first_unstable = self.transactions().and_then(TransactionTable::first_unstable);
        first_unstable.map_or(committed, |first| first.clamp(log_start, committed))
    }

    pub fn last_time(&self) -> WallTime {
        self.last_time
    }

    /// The points of the log, for log matching.
    #[inline]
    pub fn points(&self) -> Points<'_> {
        Points::new(&self.epochs, self.watermarks.log_start, self.watermarks.log_end)
    }

    /// The point after the last durable entry.
    pub fn durable_point(&self) -> LogPoint {
        LogPoint::new(self.durable_epoch, self.watermarks.durable)
    }

    /// The point after the last entry known to be committed.
    pub fn committed_point(&self) -> LogPoint {
        LogPoint::new(self.committed_epoch, self.watermarks.committed)
    }

    /// Checks the producer and the expected offset of a batch that would be appended at `now`.
    /// Returns the earlier attempt if the batch is a retry that the log already has.
    #[inline]
    pub fn check_batch(
        &self,
        records: u32,
        terms: &AppendTerms,
        now: WallTime,
    ) -> Result<Option<ProducerEntry>, SequenceError> {
        let options = &terms.options;
        let got = options.producer.sequence;
        if terms.is_transactional() && (options.producer.id == 0 || u32::try_from(got).is_err()) {
            return Err(SequenceError::NoTransactionalProducer);
        }
        if self.producers.is_unknown(options.producer.id) {
            self.check_unknown_producer(terms, now)?;
        }
        let verdict = match terms.sequences {
            Sequences::CountBatches => self.producers.judge(options.producer),
            Sequences::CountRecords => self.producers.judge_by_records(options.producer),
        };
        match verdict {
            Verdict::New => {}
            // A batch that was never sent cannot be in the log, so another sender has its sequence.
            Verdict::Repeated(first) if first.records != records || options.is_first_try => {
                let sequence = first.producer.sequence;
                let records = first.records;
                return Err(SequenceError::SequenceReused { sequence, records });
            }
            Verdict::Repeated(first) => return Ok(Some(first)),
            Verdict::Gap { expected } => return Err(SequenceError::OutOfOrder { expected, got }),
            Verdict::Fenced { epoch } => return Err(SequenceError::ProducerFenced { epoch }),
            Verdict::Forgotten { oldest } => {
                return Err(SequenceError::AlreadyAppended { oldest, got });
            }
        }
        let log_end = self.watermarks.log_end;
        if let Some(expected) = options.expected_offset
            && expected != log_end
        {
            return Err(SequenceError::OffsetMismatch { expected, log_end });
        }
        if log_end.checked_add(u64::from(records)).is_none() {
            return Err(SequenceError::OffsetsExhausted { log_end });
        }
        Ok(None)
    }

    /// Refuses a producer that the table lacks, if the table is full or may have forgotten it.
    fn check_unknown_producer(
        &self,
        terms: &AppendTerms,
        now: WallTime,
    ) -> Result<(), SequenceError> {
        let spans = self.transactions().map(TransactionTable::spans);
        if !self.producers.has_room(now, spans) {
            return Err(SequenceError::TooManyProducers);
        }
        let Some(below) = self.producers.forgotten_below() else { return Ok(()) };
        let AppendOptions { producer, is_first_try, .. } = terms.options;
        let counts_records = terms.sequences == Sequences::CountRecords;
        let is_in_doubt = if producer.sequence > 0 {
            // Otherwise the answer is a gap, after which such a producer begins a new epoch.
            counts_records
        } else if is_first_try {
            false
        } else if terms.is_transactional() {
            // Only release 0.4.0 forgets a producer during its transaction.
            has_open_transaction(spans, producer.id)
        } else {
            // Kafka's clients cannot declare a first try, but they stop retrying in time.
            !counts_records
        };
        if is_in_doubt { Err(SequenceError::ProducerForgotten { below }) } else { Ok(()) }
    }

    /// Checks a batch of a transaction that passed [`check_batch`](Self::check_batch), and returns
    /// its role.
    ///
    /// # Panics
    ///
    /// If the log was not prepared for transactions.
    pub fn check_role(
        &self,
        terms: TransactionTerms,
        options: &AppendOptions,
    ) -> Result<Role, SequenceError> {
        let table = self.transactions().expect("a ticket has prepared the log");
        table.check(terms, options.producer.id, self.watermarks.log_end)
    }

    /// Records the role of the last batch, which starts at `base_offset`.
    ///
    /// # Panics
    ///
    /// If the log was not prepared for transactions.
    pub fn note_role(&mut self, base_offset: Offset, role: Role) {
        let table = self.transactions.as_mut().expect("the log is prepared for transactions");
        table.note(base_offset..self.watermarks.log_end, role);
    }

    /// Assigns offsets and an append time to a batch that passed
    /// [`check_batch`](Self::check_batch).
    #[inline]
    pub fn assign(
        &mut self,
        epoch: Epoch,
        records: u32,
        options: &AppendOptions,
        now: WallTime,
    ) -> BatchStamp {
        self.last_time = self.last_time.max(now);
        let stamp = BatchStamp {
            base_offset: self.watermarks.log_end,
            epoch,
            append_time: self.last_time,
            client_time: options.client_time,
            producer: options.producer,
        };
        self.epochs.begin(epoch, stamp.base_offset);
        self.push_records(&stamp, records);
        stamp
    }

    /// Assigns the offset and the append time of the marker that begins `epoch`.
    ///
    /// A replicated log keeps epochs without records, because other replicas may hold their
    /// markers.
    pub fn assign_marker(
        &mut self,
        epoch: Epoch,
        now: WallTime,
        is_replicated: bool,
    ) -> BatchStamp {
        self.last_time = self.last_time.max(now);
        let base_offset = self.watermarks.log_end;
        if is_replicated {
            self.epochs.push(epoch, base_offset)
        } else {
            self.epochs.begin(epoch, base_offset)
        }
        BatchStamp { base_offset, epoch, append_time: self.last_time, ..BatchStamp::default() }
    }

    /// Appends an entry at the offset that the owner assigned.
    pub fn accept(&mut self, header: &BatchHeader) {
        let stamp = &header.stamp;
        assert!(stamp.base_offset == self.watermarks.log_end, "a log has no gaps");
        self.last_time = self.last_time.max(stamp.append_time);
        if header.kind == BatchKind::Marker {
            self.epochs.push(stamp.epoch, stamp.base_offset)
        } else {
            self.push_records(stamp, header.records)
        }
    }

    #[inline]
    fn push_records(&mut self, stamp: &BatchStamp, records: u32) {
        let BatchStamp { producer, base_offset, append_time, epoch, .. } = *stamp;
        self.producers.note(ProducerEntry { producer, base_offset, records, append_time, epoch });
        self.watermarks.admit(u64::from(records));
    }

    /// Records that the log is durable on this node up to `point`.
    #[inline]
    pub fn mark_durable(&mut self, point: LogPoint) {
        assert!(point.epoch <= self.points().last().epoch, "a durable entry is in the log");
        self.watermarks.make_durable(point.end);
        self.durable_epoch = self.durable_epoch.max(point.epoch);
    }

    /// Advances the committed offset (the high watermark) to `point`. An earlier point changes
    /// nothing.
    #[inline]
    pub fn commit(&mut self, point: LogPoint) {
        assert!(point.epoch <= self.durable_epoch, "a committed entry is durable");
        self.watermarks.commit(point.end);
        self.committed_epoch = self.committed_epoch.max(point.epoch);
        self.apply_committed();
    }

    /// Brings the tables of producers and transactions up to the committed offset.
    ///
    /// Replicas commit in different steps. They still forget the same producers, because each does
    /// so before every batch, at that batch's time.
    #[inline]
    fn apply_committed(&mut self) {
        let Watermarks { committed, log_end, .. } = self.watermarks;
        while let Some(next) = self.producers.next_to_settle(committed) {
            self.forget_idle_producers(next.base_offset, next.append_time);
            self.producers.settle(next.base_offset);
        }
        if let Some(table) = &mut self.transactions {
            table.commit(committed);
        }
        if committed == log_end {
            self.forget_idle_producers(committed, self.last_time);
        }
    }

    /// Forgets the producers that are idle when the log ends at `end`, at the time `now`. During a
    /// replay it is unknown which have an open transaction, so all stay until its end.
    #[inline]
    fn forget_idle_producers(&mut self, end: Offset, now: WallTime) {
        if !self.producers.is_crowded() {
            return;
        }
        match &mut self.transactions {
            None => self.producers.forget_idle(now, None),
            Some(table) if table.unreplayed().is_some() => {}
            Some(table) => {
                table.commit(end);
                self.producers.forget_idle(now, Some(table.spans()));
            }
        }
    }

    /// Discards the entries that are not durable, because the disk has failed.
    pub fn stop_at_durable(&mut self) {
        self.watermarks.stop_at_durable();
    }

    /// Drops the records below `start`.
    pub fn trim(&mut self, start: Offset) {
        self.watermarks.trim(start);
        self.epochs.trim(start);
        self.change_transactions(|table| table.forget_below(start));
    }

    /// Returns where the log would end after a truncation that also drops the markers at `to`.
    pub fn end_after_truncation(&self, to: Offset) -> LogPoint {
        let mut epochs = self.epochs.clone();
        epochs.truncate(to);
        LogPoint::new(epochs.last().map_or(Epoch::NONE, |last| last.epoch), to)
    }

    /// Drops the epochs that a truncation to `to` removes. With `last`, that entry stays; without
    /// it, the markers at `to` go too.
    pub fn truncate_epochs(&mut self, to: Offset, last: Option<LogPoint>) {
        assert!(self.watermarks.durable == self.watermarks.log_end, "the log must be drained");
        if let Some(last) = last {
            self.epochs.cut(last);
            self.durable_epoch = last.epoch;
        } else {
            self.epochs.truncate(to);
            self.durable_epoch = self.epochs.last().map_or(Epoch::NONE, |last| last.epoch);
        }
        self.committed_epoch = self.committed_epoch.min(self.durable_epoch);
    }

    /// See [`EpochHistory::correct`].
    pub fn correct_epoch(&mut self, epoch: Epoch, offset: Offset) {
        self.epochs.correct(epoch, offset);
    }

    pub fn save_epochs(&self) -> SavedEpochs {
        SavedEpochs(self.epochs.clone(), self.durable_epoch, self.committed_epoch)
    }

    pub fn restore_epochs(&mut self, saved: SavedEpochs) {
        SavedEpochs(self.epochs, self.durable_epoch, self.committed_epoch) = saved;
    }

    /// Drops the records from `to` on; `last` is as in [`truncate_epochs`](Self::truncate_epochs).
    ///
    /// Committed batches may have displaced others from the producer table, so a truncation below the
    /// committed offset replaces the table with `rebuilt()`.
    pub fn truncate(
        &mut self,
        to: Offset,
        last: Option<LogPoint>,
        rebuilt: impl FnOnce() -> Producers,
    ) {
        if to < self.watermarks.committed {
            self.producers = rebuilt();
        }
        self.producers.truncate(to);
        self.truncate_epochs(to, last);
        self.watermarks.truncate(to);
        let log_start = self.watermarks.log_start;
        self.change_transactions(|table| table.truncate(log_start..to));
    }

    /// Drops every entry. The log continues at `start`.
    pub fn reset(&mut self, start: LogPoint, producers: Producers) {
        self.watermarks = Watermarks::recovered(start.end, start.end, start.end);
        (self.durable_epoch, self.committed_epoch) = (start.epoch, start.epoch);
        self.epochs = EpochHistory::starting_at(start);
        self.producers = producers;
        self.change_transactions(|table| table.truncate(start.end..start.end));
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::Producer;
    use palisade_engine_format::id::NodeId;

    use super::*;

    fn terms(options: AppendOptions) -> AppendTerms {
        AppendTerms {
            options,
            sequences: Sequences::CountBatches,
            append_time_max: AppendTerms::NOW,
            epoch: Epoch::NONE,
            transaction: None,
        }
    }

    fn epoch(term: u32) -> Epoch {
        Epoch::named(term, NodeId::STANDALONE)
    }

    fn no_producers() -> Producers {
        Producers::from_entries(&[], 8)
    }

    fn empty() -> Sequencer {
        Sequencer::new(
            Watermarks::default(),
            EpochHistory::default(),
            no_producers(),
            WallTime::UNKNOWN,
        )
    }

    /// Ten committed records in each of the terms 1 and 2.
    fn two_terms() -> Sequencer {
        let mut sequencer = empty();
        for term in [1, 2] {
            sequencer.assign(epoch(term), 10, &AppendOptions::default(), WallTime(1));
        }
        sequencer.mark_durable(sequencer.points().last());
        sequencer.commit(sequencer.durable_point());
        sequencer
    }

    #[test]
    fn offsets_are_contiguous_and_time_never_goes_back() {
        let mut sequencer = empty();
        let options = AppendOptions::default();

        let first = sequencer.assign(epoch(1), 3, &options, WallTime(20));
        let second = sequencer.assign(epoch(1), 2, &options, WallTime(10));

        assert_eq!((first.base_offset, second.base_offset), (Offset(0), Offset(3)));
        assert_eq!(second.append_time, WallTime(20));
        assert_eq!(sequencer.watermarks().durable, Offset(0));
    }

    #[test]
    fn retry_finds_its_first_attempt_and_a_gap_is_refused() {
        let options = |sequence| AppendOptions {
            producer: Producer { id: 7, epoch: 0, sequence },
            ..AppendOptions::default()
        };
        let mut sequencer = two_terms();
        sequencer.assign(epoch(2), 3, &options(0), WallTime(1));

        let first = sequencer.check_batch(3, &terms(options(0)), WallTime(1)).unwrap().unwrap();

        assert_eq!(first.base_offset, Offset(20));
        assert!(matches!(
            sequencer.check_batch(4, &terms(options(0)), WallTime(1)),
            Err(SequenceError::SequenceReused { .. })
        ));
        assert!(matches!(
            sequencer.check_batch(
                3,
                &terms(AppendOptions { is_first_try: true, ..options(0) }),
                WallTime(1)
            ),
            Err(SequenceError::SequenceReused { .. })
        ));
        assert!(matches!(
            sequencer.check_batch(1, &terms(options(2)), WallTime(1)),
            Err(SequenceError::OutOfOrder { expected: 1, .. })
        ));
    }

    #[test]
    #[should_panic(expected = "a committed entry is durable")]
    fn marker_cannot_be_committed_before_it_is_durable() {
        let mut sequencer = two_terms();
        sequencer.assign_marker(epoch(3), WallTime(1), true);

        sequencer.commit(sequencer.points().last());
    }

    #[test]
    fn truncation_moves_every_point_back() {
        let mut sequencer = two_terms();

        sequencer.truncate(Offset(10), None, no_producers);

        let end = LogPoint::new(epoch(1), Offset(10));
        assert_eq!(sequencer.points().last(), end);
        assert_eq!((sequencer.durable_point(), sequencer.committed_point()), (end, end));
    }

    /// This happens after an unclean election. A committed point beyond the log would halt the
    /// replica at its next truncation.
    #[test]
    fn truncation_to_a_point_below_the_committed_epoch_lowers_that_epoch() {
        let mut sequencer = two_terms();
        let end = LogPoint::new(epoch(1), Offset(4));

        sequencer.truncate(end.end, Some(end), no_producers);

        assert_eq!(sequencer.committed_point(), end);
    }

    #[test]
    fn reset_continues_at_the_given_point() {
        let mut sequencer = two_terms();
        let start = LogPoint::new(epoch(5), Offset(100));

        sequencer.reset(start, no_producers());

        assert_eq!((sequencer.points().last(), sequencer.committed_point()), (start, start));
        assert_eq!(sequencer.watermarks().log_start, Offset(100));
    }
}
