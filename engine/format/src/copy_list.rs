//! The replica list: the partitions of which one shard of a cluster node holds a replica.
//!
//! | bytes | field |
//! |---|---|
//! | 24 | wrapped header, magic `PCPY`, version 1 |
//! | 4 + 28 n | replicas: partition 16 + 4, loss generation 8 |
//!
//! Like a promise batch, the file holds this structure twice, because without the list a missing
//! replica cannot be detected.

use std::collections::BTreeMap;

use super::envelope::Envelope;
use super::error::{FormatError, Structure};
use super::fields::FieldVec;
use super::ledger::{duplicate, read_either};
use crate::id::{PartitionId, PartitionIndex, StreamId};

const ENVELOPE: Envelope = Envelope::of_payload(Structure::CopyList, *b"PCPY", 1);

const ENTRY_BYTES: usize = 28;

/// The loss generation recorded for a replica whose checkpoint is unreadable.
pub const GENERATION_UNKNOWN: u64 = u64::MAX;

/// The local replicas by partition, each with the highest loss generation that it may have
/// promised.
pub type CopyList = BTreeMap<PartitionId, u64>;

/// Encodes the whole file of a replica list.
#[must_use]
pub fn encode_copy_list(replicas: &CopyList) -> Vec<u8> {
    let mut fields = FieldVec::default();
    fields.count(replicas.len());
    for (partition, loss_generation) in replicas {
        fields.u128(partition.stream.0);
        fields.u32(partition.index.0);
        fields.u64(*loss_generation);
    }
    duplicate(ENVELOPE.wrap(&fields.bytes))
}

/// Decodes a whole file from whichever half is intact.
///
/// # Errors
///
/// [`FormatError`]: both halves are corrupt, so it is unknown whether a replica is missing.
pub fn decode_copy_list(file: &[u8]) -> Result<CopyList, FormatError> {
    read_either(file, |copy| {
        let mut fields = ENVELOPE.unwrap(copy)?;
        let entries = fields.list(ENTRY_BYTES, |fields| {
            let stream = StreamId(fields.u128()?);
            let partition = PartitionId { stream, index: PartitionIndex(fields.u32()?) };
            Ok((partition, fields.u64()?))
        })?;
        fields.end()?;
        Ok(entries.into_iter().collect())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_survives_corruption_in_one_half() {
        let copy = |index| {
            let stream = StreamId(7 << 70);
            (PartitionId { stream, index: PartitionIndex(index) }, u64::from(index) * 3)
        };
        let list: CopyList = (0..400).map(copy).collect();
        let file = encode_copy_list(&list);
        for half in [0, file.len() / 2] {
            let mut damaged = file.clone();
            damaged[half + 100] ^= 1;

            assert_eq!(decode_copy_list(&damaged), Ok(list.clone()));

            damaged[file.len() / 2 - half + 100] ^= 1;
            assert!(decode_copy_list(&damaged).is_err());
        }
        assert!(decode_copy_list(&[]).is_err());
    }
}
