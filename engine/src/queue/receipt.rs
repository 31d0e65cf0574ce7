//! The receipt that identifies one delivery of one record.

use std::fmt;
use std::str::FromStr;

use bytes::{Buf, BufMut};
use palisade_engine_format::id::{Offset, PartitionId, StreamId};

use super::error::QueueError;

/// The bits of a lock number that count within one generation.
pub(super) const GENERATION_SHIFT: u32 = 32;

/// Proves that a consumer holds the lock on a record. It converts to and from text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Receipt {
    /// A hash of the stream's id, which detects a receipt of another queue.
    tag: u32,
    partition: u32,
    offset: u64,
    pub(super) lock: u64,
}

impl Receipt {
    /// The size of [`to_bytes`](Self::to_bytes).
    pub const BYTES: usize = 24;

    pub(super) fn new(partition: PartitionId, offset: Offset, lock: u64) -> Receipt {
        Receipt {
            tag: tag_of(partition.stream),
            partition: partition.index.0,
            offset: offset.0,
            lock,
        }
    }

    /// Returns the index of the record's partition.
    #[must_use]
    pub fn partition(self) -> u32 {
        self.partition
    }

    /// Returns the record's offset, which is the same in every delivery.
    #[must_use]
    pub fn offset(self) -> Offset {
        Offset(self.offset)
    }

    /// Returns a number that rises when the queue is opened again, for example by a new owner. A
    /// receipt of an earlier generation can hold a lock only after a planned handover.
    #[must_use]
    pub fn generation(self) -> u64 {
        self.lock >> GENERATION_SHIFT
    }

    /// Returns whether the queue with this id has issued the receipt.
    #[must_use]
    pub fn is_from(self, stream: StreamId) -> bool {
        self.tag == tag_of(stream)
    }

    /// Encodes the receipt for a binary protocol.
    #[must_use]
    pub fn to_bytes(self) -> [u8; Receipt::BYTES] {
        let mut bytes = [0; Receipt::BYTES];
        let mut rest = &mut bytes[..];
        rest.put_u32_le(self.tag);
        rest.put_u32_le(self.partition);
        rest.put_u64_le(self.offset);
        rest.put_u64_le(self.lock);
        bytes
    }

    /// Reverses [`to_bytes`](Self::to_bytes).
    #[must_use]
    pub fn from_bytes(bytes: [u8; Receipt::BYTES]) -> Receipt {
        let mut rest = &bytes[..];
        let tag = rest.get_u32_le();
        let partition = rest.get_u32_le();
        Receipt { tag, partition, offset: rest.get_u64_le(), lock: rest.get_u64_le() }
    }
}

fn tag_of(StreamId(id): StreamId) -> u32 {
    let words = id.to_le_bytes();
    words.as_chunks().0.iter().fold(0, |tag, word| tag ^ u32::from_le_bytes(*word))
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}-{}-{}-{:x}", self.tag, self.partition, self.offset, self.lock)
    }
}

impl FromStr for Receipt {
    type Err = QueueError;

    fn from_str(text: &str) -> Result<Receipt, QueueError> {
        let parse = || {
            let mut parts = text.split('-');
            let receipt = Receipt {
                tag: u32::from_str_radix(parts.next()?, 16).ok()?,
                partition: parts.next()?.parse().ok()?,
                offset: parts.next()?.parse().ok()?,
                lock: u64::from_str_radix(parts.next()?, 16).ok()?,
            };
            (receipt.to_string() == text).then_some(receipt)
        };
        parse()
            .ok_or_else(|| QueueError::MalformedReceipt { text: text.chars().take(80).collect() })
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::PartitionIndex;

    use super::*;

    #[test]
    fn receipt_survives_text_and_bytes() {
        let id = PartitionId { stream: StreamId(0xab << 32), index: PartitionIndex(2) };
        let receipt = Receipt::new(id, Offset(30), 4);

        assert_eq!(receipt.to_string(), "000000ab-2-30-4");
        assert_eq!("000000ab-2-30-4".parse::<Receipt>().unwrap(), receipt);
        assert_eq!(Receipt::from_bytes(receipt.to_bytes()), receipt);
        assert!(receipt.is_from(id.stream) && !receipt.is_from(StreamId(1)));
    }

    #[test]
    fn other_text_is_refused() {
        for text in ["", "ab-2-30-4", "000000ab-2-30", "000000ab-2-30-4-5", "000000ab-2-+30-4", "é"]
        {
            assert!(text.parse::<Receipt>().is_err(), "{text}");
        }
    }
}
