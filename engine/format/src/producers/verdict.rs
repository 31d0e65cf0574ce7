//! The sequence rules: whether a batch is next, given the last batches of its producer.
//!
//! Every producer epoch starts at sequence 0. If it could start anywhere, a batch could overtake a
//! refused one, whose retry would then be refused too, or be reported as already appended.

use crate::{Producer, ProducerEntry};

/// Sequence numbers that count records wrap at this value. Source: Kafka,
/// `DefaultRecordBatch.incrementSequence`.
const RECORD_SEQUENCE_END: u64 = 1 << 31;

/// The result of a producer sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The batch is new; append it.
    New,
    /// The batch is a duplicate; acknowledge it with the original's result.
    Repeated(ProducerEntry),
    /// Earlier batches of the producer are missing.
    Gap {
        /// The next sequence number that the log accepts.
        expected: u64,
    },
    /// The producer has appended with a higher producer epoch.
    Fenced {
        /// The higher producer epoch.
        epoch: u32,
    },
    /// The batch is a duplicate, but too old for its offset to be known.
    Forgotten {
        /// The oldest sequence number that the log remembers for this producer.
        oldest: u64,
    },
}

/// Judges a batch whose sequence number counts batches.
pub(super) fn by_batches<'a>(
    producer: Producer,
    newest_first: impl Iterator<Item = &'a ProducerEntry>,
) -> Verdict {
    let mut batches = newest_first.peekable();
    let expected = match last_in_epoch(producer, batches.peek().copied()) {
        Ok(last) => last.producer.sequence.wrapping_add(1),
        Err(verdict) => return verdict,
    };
    if producer.sequence == expected {
        return Verdict::New;
    }
    if producer.sequence > expected {
        return Verdict::Gap { expected };
    }
    let mut oldest = expected;
    for entry in batches.filter(|entry| entry.producer.epoch == producer.epoch) {
        if entry.producer.sequence == producer.sequence {
            return Verdict::Repeated(*entry);
        }
        oldest = entry.producer.sequence;
    }
    Verdict::Forgotten { oldest }
}

/// Judges a batch whose sequence number counts records. `is_committed` tells whether the batch is
/// known to be committed, and is called only for one that is older than the given ones.
pub(super) fn by_records<'a>(
    producer: Producer,
    newest_first: impl Iterator<Item = &'a ProducerEntry>,
    is_committed: impl FnOnce() -> bool,
) -> Verdict {
    let next = |entry: &ProducerEntry| {
        entry.producer.sequence.wrapping_add(u64::from(entry.records)) % RECORD_SEQUENCE_END
    };
    let mut batches = newest_first.peekable();
    let expected = match last_in_epoch(producer, batches.peek().copied()) {
        Ok(last) => next(last),
        Err(verdict) => return verdict,
    };
    if producer.sequence == expected {
        return Verdict::New;
    }
    let mut oldest = expected;
    for entry in batches {
        // Java's producer may start at 0 again in the same epoch, once an owner has forgotten it.
        // A replica that remembers more must not take its new batches for the old ones.
        if entry.producer.epoch != producer.epoch || next(entry) != oldest {
            break;
        }
        if entry.producer.sequence == producer.sequence {
            return Verdict::Repeated(*entry);
        }
        oldest = entry.producer.sequence;
    }
    if distance(producer.sequence, oldest) < RECORD_SEQUENCE_END / 2 && is_committed() {
        Verdict::Forgotten { oldest }
    } else {
        Verdict::Gap { expected }
    }
}

/// Returns whether a sequence number that counts records lies from `first` to `last`.
pub(super) fn is_between(sequence: u64, first: u64, last: u64) -> bool {
    distance(sequence, last) <= distance(first, last).min(RECORD_SEQUENCE_END / 2)
}

fn distance(from: u64, to: u64) -> u64 {
    to.wrapping_sub(from) % RECORD_SEQUENCE_END
}

/// Returns the producer's last batch if that has the same epoch, and otherwise the verdict.
fn last_in_epoch(
    producer: Producer,
    last: Option<&ProducerEntry>,
) -> Result<&ProducerEntry, Verdict> {
    match last {
        Some(last) if last.producer.epoch == producer.epoch => Ok(last),
        Some(last) if last.producer.epoch > producer.epoch => {
            Err(Verdict::Fenced { epoch: last.producer.epoch })
        }
        _ if producer.sequence == 0 => Err(Verdict::New),
        _ => Err(Verdict::Gap { expected: 0 }),
    }
}
