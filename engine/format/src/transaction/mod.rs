//! The part that a batch has in a transaction, and what a log remembers of its transactions.
//! Source: `docs/PROTOCOL.md#transactions`.
//!
//! Such a batch has version 4. Byte 78 of its header holds its role, which decides what the three
//! producer fields mean:
//!
//! | role | at 48 | at 56 | at 64 | layout |
//! |---|---|---|---|---|
//! | 1, data | producer id | sequence (4), number (4) | producer epoch | any |
//! | 2, commit; 3, abort | producer id | first offset of the transaction | number | gap |
//! | 4, abort list | 0 | offset below which the listed aborts lie | 0 | gap, with a payload |
//!
//! All but data take one offset, and count as batches without a producer.

mod aborts;
mod spans;

use bytes::Bytes;

pub use self::aborts::{Abort, AbortList, Aborts};
pub use self::spans::{ListPointer, Spans};
use crate::id::Offset;
use crate::{Encoding, PayloadSummary, Producer, RecordBatch, RecordLayout};

pub(crate) const NONE: u8 = 0;
pub(crate) const DATA: u8 = 1;
const COMMIT: u8 = 2;
const ABORT: u8 = 3;
pub(crate) const LIST: u8 = 4;

/// Names one transaction in all its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct TransactionId {
    /// The id of its producer, which is not 0.
    pub producer: u64,
    /// The number of the transaction. It rises with each transaction of that producer.
    pub number: u32,
}

impl TransactionId {
    /// Names the transaction `number` of `producer`.
    #[must_use]
    pub const fn new(producer: u64, number: u32) -> TransactionId {
        TransactionId { producer, number }
    }
}

impl std::fmt::Display for TransactionId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.producer, self.number)
    }
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Decision {
    /// Its records become readable, and its positions take effect.
    Commit,
    /// Readers skip its records, and its positions are dropped.
    Abort,
}

impl std::fmt::Display for Decision {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if *self == Decision::Commit { "commit" } else { "abort" })
    }
}

/// What a batch does in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It holds records of the transaction.
    Data(TransactionId),
    /// It ends the transaction, whose records in this log start at `first`.
    End { id: TransactionId, decision: Decision, first: Offset },
    /// It holds an [`AbortList`] with the aborts below this offset that no earlier list has.
    List { below: Offset },
}

impl Role {
    /// Decodes the role byte and the producer fields of a header.
    pub(crate) fn decode(byte: u8, fields: Producer) -> Option<Role> {
        let end = |decision| Role::End {
            id: TransactionId::new(fields.id, fields.epoch),
            decision,
            first: Offset(fields.sequence),
        };
        match byte {
            DATA => Some(Role::Data(TransactionId::new(fields.id, (fields.sequence >> 32) as u32))),
            COMMIT => Some(end(Decision::Commit)),
            ABORT => Some(end(Decision::Abort)),
            LIST => Some(Role::List { below: Offset(fields.sequence) }),
            _ => None,
        }
    }

    /// Returns the role byte and the producer fields of a header. `sender` counts only for data.
    ///
    /// # Panics
    ///
    /// If the sequence number of data has more than 32 bits.
    pub(crate) fn encode(self, sender: Producer) -> (u8, Producer) {
        match self {
            Role::Data(id) => {
                let sequence = u32::try_from(sender.sequence).expect("the sequencer checks it");
                let sequence = u64::from(id.number) << 32 | u64::from(sequence);
                (DATA, Producer { id: id.producer, epoch: sender.epoch, sequence })
            }
            Role::End { id, decision, first } => {
                let byte = if decision == Decision::Commit { COMMIT } else { ABORT };
                (byte, Producer { id: id.producer, epoch: id.number, sequence: first.0 })
            }
            Role::List { below } => (LIST, Producer { sequence: below.0, ..Producer::default() }),
        }
    }
}

/// Returns the batch that an end or an abort list is appended as.
#[must_use]
pub fn control_batch(payload: Bytes) -> RecordBatch {
    let crc = crc32fast::hash(&payload);
    let encoding = Encoding::of(RecordLayout::Gap);
    RecordBatch::of(payload, PayloadSummary { records: 1, crc, encoding, ..Default::default() })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::compaction::without_role;
    use crate::{BatchStamp, StoredBatch, assert_golden};

    const SENDER: Producer = Producer { id: 7, epoch: 2, sequence: 5 };

    pub(crate) fn stored(mut batch: RecordBatch, role: Role, offset: u64) -> StoredBatch {
        let producer = batch.summary_mut().set_role(role, SENDER);
        let stamp = BatchStamp { base_offset: Offset(offset), producer, ..BatchStamp::default() };
        let mut bytes = vec![0; batch.bytes()];
        batch.write_into(&mut bytes, &stamp);
        StoredBatch::decode(&bytes.into()).unwrap()
    }

    #[test]
    fn data_keeps_its_bytes_and_its_producer() {
        let role = Role::Data(TransactionId::new(7, u32::MAX));

        let batch = stored(RecordBatch::single(b"tea").unwrap(), role, 10);

        assert_golden("transaction-data-v4.bin", batch.bytes());
        assert_eq!((batch.role(), batch.producer()), (Some(role), SENDER));
        let plain = StoredBatch::decode(without_role(&batch).bytes()).unwrap();
        assert_eq!((plain.role(), plain.producer()), (None, SENDER));
        assert!(plain.iter().eq(batch.iter()));
    }

    #[test]
    fn ends_keep_their_bytes_and_have_neither_records_nor_a_producer() {
        for (decision, name) in [(Decision::Commit, "commit"), (Decision::Abort, "abort")] {
            let role = Role::End { id: TransactionId::new(7, 3), decision, first: Offset(4) };

            let batch = stored(control_batch(Bytes::new()), role, 10);

            assert_golden(&format!("transaction-{name}-v4.bin"), batch.bytes());
            assert_eq!((batch.role(), batch.producer()), (Some(role), Producer::default()));
            assert_eq!((batch.iter().count(), batch.next_offset()), (0, Offset(11)));
        }
    }
}
