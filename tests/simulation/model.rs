//! An in-memory model of one partition: the records that its log must, may and must not hold.
//!
//! The model knows nothing about files. A run appends, reads, trims and truncates. After a crash,
//! the recovered log is checked against the acknowledged, served and merely submitted records.

use std::collections::BTreeMap;

use bytes::Bytes;

/// One append that was submitted in this run.
#[derive(Clone, Debug)]
struct Submitted {
    records: Vec<Bytes>,
    outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// There was no response, or the outcome is unknown. The batch may be in the log.
    Open,
    /// It is in the log, from this offset on.
    At(u64),
    /// It is not in the log.
    Refused,
}

/// One batch found in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FoundBatch {
    /// The offset of its first record.
    pub(crate) base_offset: u64,
    /// Its packed epoch.
    pub(crate) epoch: u64,
    /// The append time, in microseconds.
    pub(crate) append_time: u64,
    /// Its records.
    pub(crate) records: Vec<Bytes>,
}

/// A log as a reader found it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The log start.
    pub(crate) log_start: u64,
    /// The committed offset.
    pub(crate) committed: u64,
    /// Its batches, in order.
    pub(crate) batches: Vec<FoundBatch>,
}

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Violation {
    /// An acknowledged or served record is not there.
    Lost { offset: u64 },
    /// An acknowledged or served record was replaced by another.
    Changed { offset: u64 },
    /// A batch was never appended at this offset, or overtook an earlier one.
    Invented { offset: u64 },
    /// A batch does not start where the previous one ended, or the last one does not end at the
    /// committed offset.
    Gap { expected: u64, found: u64 },
    /// An acknowledged offset contradicts the order of calls.
    Misplaced { expected: u64, acknowledged: u64 },
    /// The log start does not match the trims.
    LogStart { least: u64, most: u64, found: u64 },
    /// An epoch decreased along the log.
    EpochDecreased { offset: u64 },
    /// The append time decreased along the log.
    TimeDecreased { offset: u64 },
}

/// What one partition's log must look like.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    /// The records that were acknowledged as durable or served. They must stay until trimmed or
    /// truncated.
    required: BTreeMap<u64, Bytes>,
    /// Where the log ended when this run began.
    run_base: u64,
    /// The appends of this run, in the order of calls.
    submitted: Vec<Submitted>,
    trim_acknowledged: u64,
    trim_submitted: u64,
    /// A truncation without a response, which may or may not have happened.
    pending_truncation: Option<u64>,
}

impl Model {
    /// Starts from a log that has been checked.
    pub(crate) fn of(found: &Found) -> Model {
        let mut model = Model::default();
        model.submit_trim(found.log_start);
        model.acknowledge_trim(found.log_start);
        model.settle(found);
        model
    }

    /// Records an append at the time of the call. Returns its number in this run.
    pub(crate) fn submit(&mut self, records: Vec<Bytes>) -> usize {
        self.submitted.push(Submitted { records, outcome: Outcome::Open });
        self.submitted.len() - 1
    }

    /// Records an acknowledgement. `is_durable` says whether it guarantees that the batch survives
    /// a crash.
    ///
    /// # Errors
    ///
    /// Another record was already served at that offset.
    pub(crate) fn acknowledge(
        &mut self,
        number: usize,
        base_offset: u64,
        is_durable: bool,
    ) -> Result<(), Violation> {
        self.submitted[number].outcome = Outcome::At(base_offset);
        if !is_durable {
            return Ok(());
        }
        for (offset, record) in (base_offset..).zip(self.submitted[number].records.clone()) {
            self.require(offset, record)?;
        }
        Ok(())
    }

    /// Records a response that says that the batch is not in the log.
    pub(crate) fn refuse(&mut self, number: usize) {
        self.submitted[number].outcome = Outcome::Refused;
    }

    /// Records that a reader was served a record, which must never be lost afterwards.
    ///
    /// # Errors
    ///
    /// Another record was acknowledged or served at that offset.
    pub(crate) fn serve(&mut self, offset: u64, record: Bytes) -> Result<(), Violation> {
        self.require(offset, record)
    }

    /// Records a trim at the time of the call.
    pub(crate) fn submit_trim(&mut self, to: u64) {
        self.trim_submitted = self.trim_submitted.max(to);
    }

    /// Records a completed trim and the resulting log start.
    pub(crate) fn acknowledge_trim(&mut self, log_start: u64) {
        self.trim_acknowledged = self.trim_acknowledged.max(log_start);
    }

    /// Records a truncation at the time of the call. No append may be in flight.
    pub(crate) fn submit_truncation(&mut self, to: u64) {
        self.pending_truncation = Some(to);
    }

    /// Records that the truncation succeeded (`true`) or was refused.
    pub(crate) fn finish_truncation(&mut self, is_done: bool) {
        let to = self.pending_truncation.take().expect("a truncation is pending");
        if is_done {
            self.truncate(to);
        }
    }

    /// Describes the appends of this run for a failure message: outcome, offset and record sizes.
    pub(crate) fn summary(&self) -> String {
        let submitted = self.submitted.iter().map(|submitted| {
            let sizes: Vec<usize> = submitted.records.iter().map(Bytes::len).collect();
            format!("{:?} {sizes:?}", submitted.outcome)
        });
        let submitted: Vec<String> = submitted.collect();
        format!(
            "run base {}, truncation {:?}, submitted {submitted:#?}",
            self.run_base, self.pending_truncation
        )
    }

    /// Where the log ends if every append of this run that was not refused is in it.
    pub(crate) fn expected_end(&self) -> u64 {
        self.run_base + self.accepted().map(|submitted| submitted.records.len() as u64).sum::<u64>()
    }

    /// Checks a log against every guarantee.
    ///
    /// # Errors
    ///
    /// The first violation.
    pub(crate) fn check(&self, found: &Found) -> Result<(), Violation> {
        match self.pending_truncation {
            // A truncation is atomic.
            Some(to) if found.committed == to => {
                let mut after = self.clone();
                after.pending_truncation = None;
                after.truncate(to);
                after.check(found)
            }
            _ => self.check_untruncated(found),
        }
    }

    /// Adopts a checked log as the base of the next run. It was read, so it must stay.
    pub(crate) fn settle(&mut self, found: &Found) {
        self.required.retain(|offset, _| *offset < found.committed);
        for batch in &found.batches {
            self.required.extend((batch.base_offset..).zip(batch.records.iter().cloned()));
        }
        self.run_base = found.committed;
        self.submitted.clear();
        self.pending_truncation = None;
    }

    fn check_untruncated(&self, found: &Found) -> Result<(), Violation> {
        let least = self.trim_acknowledged;
        let most = self.trim_submitted;
        if found.log_start < least || found.log_start > most {
            return Err(Violation::LogStart { least, most, found: found.log_start });
        }
        check_order(found)?;
        let mut records = BTreeMap::new();
        for batch in &found.batches {
            records.extend((batch.base_offset..).zip(&batch.records));
        }
        for (offset, required) in self.required.range(found.log_start..) {
            match records.get(offset) {
                None => return Err(Violation::Lost { offset: *offset }),
                Some(record) if *record != required => {
                    return Err(Violation::Changed { offset: *offset });
                }
                Some(_) => {}
            }
        }
        self.check_new(found)
    }

    /// Checks that the batches since the start of the run are a prefix of the submitted ones, with
    /// no invented batch, hole or partial batch.
    fn check_new(&self, found: &Found) -> Result<(), Violation> {
        let mut expected = self.run_base;
        let mut new = found.batches.iter().filter(|batch| {
            batch.base_offset >= self.run_base
                || batch.base_offset + batch.records.len() as u64 > self.run_base
        });
        for submitted in self.accepted() {
            if let Outcome::At(acknowledged) = submitted.outcome
                && acknowledged != expected
            {
                return Err(Violation::Misplaced { expected, acknowledged });
            }
            let end = expected + submitted.records.len() as u64;
            // A trimmed batch may be absent.
            if end > found.log_start {
                let Some(batch) = new.next() else { return Ok(()) };
                if batch.base_offset != expected || batch.records != submitted.records {
                    return Err(Violation::Invented { offset: batch.base_offset });
                }
            }
            expected = end;
        }
        match new.next() {
            Some(batch) => Err(Violation::Invented { offset: batch.base_offset }),
            None => Ok(()),
        }
    }

    fn accepted(&self) -> impl Iterator<Item = &Submitted> {
        self.submitted.iter().filter(|submitted| submitted.outcome != Outcome::Refused)
    }

    fn require(&mut self, offset: u64, record: Bytes) -> Result<(), Violation> {
        match self.required.get(&offset) {
            Some(required) if *required != record => Err(Violation::Changed { offset }),
            Some(_) => Ok(()),
            None => {
                self.required.insert(offset, record);
                Ok(())
            }
        }
    }

    fn truncate(&mut self, to: u64) {
        self.required.retain(|offset, _| *offset < to);
        self.run_base = to;
        self.submitted.clear();
    }
}

fn check_order(found: &Found) -> Result<(), Violation> {
    let mut expected = None;
    let mut epoch = 0;
    let mut append_time = 0;
    for batch in &found.batches {
        let offset = batch.base_offset;
        match expected {
            // The first batch may start below the log start, but must contain it.
            None if offset > found.log_start => {
                return Err(Violation::Gap { expected: found.log_start, found: offset });
            }
            Some(expected) if offset != expected => {
                return Err(Violation::Gap { expected, found: offset });
            }
            _ => {}
        }
        if batch.epoch < epoch {
            return Err(Violation::EpochDecreased { offset });
        }
        if batch.append_time < append_time {
            return Err(Violation::TimeDecreased { offset });
        }
        (epoch, append_time) = (batch.epoch, batch.append_time);
        expected = Some(offset + batch.records.len() as u64);
    }
    let end = expected.unwrap_or(found.log_start);
    if end != found.committed {
        return Err(Violation::Gap { expected: found.committed, found: end });
    }
    Ok(())
}
