//! A promise batch (ledger): the promises of many partitions in one write. Each entry is needed
//! until its partition's checkpoint contains the promise.
//!
//! | bytes | field |
//! |---|---|
//! | 24 | wrapped header, magic `PLDG`, version 1 |
//! | 4 + n | promises: partition 16 + 4, epoch 8, descriptor of its term 4 + n |
//!
//! The file holds this structure twice, once in each half, zero-padded to whole blocks. A promise
//! must survive corruption in one place.

use super::descriptor::Descriptor;
use super::envelope::Envelope;
use super::error::{FormatError, Structure};
use super::fields::FieldVec;
use crate::id::{BLOCK_BYTES, Epoch, PartitionId, PartitionIndex, StreamId};

const ENVELOPE: Envelope = Envelope::of_payload(Structure::Ledger, *b"PLDG", 1);

/// The size of an entry without its descriptor.
const ENTRY_BYTES_MIN: usize = 20 + 8 + 4;

/// One partition's promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerEntry {
    /// The partition.
    pub partition: PartitionId,
    /// The promised epoch.
    pub epoch: Epoch,
    /// The descriptor of the epoch's term.
    pub descriptor: Descriptor,
}

/// Encodes the whole file of a promise batch.
#[must_use]
pub fn encode_ledger(entries: &[LedgerEntry]) -> Vec<u8> {
    let mut fields = FieldVec::default();
    fields.count(entries.len());
    for LedgerEntry { partition, epoch, descriptor } in entries {
        fields.u128(partition.stream.0);
        fields.u32(partition.index.0);
        fields.u64(epoch.packed());
        let descriptor = descriptor.encode();
        fields.count(descriptor.len());
        fields.raw(&descriptor);
    }
    duplicate(ENVELOPE.wrap(&fields.bytes))
}

/// Builds a file that holds a structure twice, once in each half, zero-padded to whole blocks.
pub(crate) fn duplicate(mut copy: Vec<u8>) -> Vec<u8> {
    copy.resize(copy.len().next_multiple_of(BLOCK_BYTES), 0);
    copy.repeat(2)
}

/// Decodes a file built by [`duplicate`] from whichever half is intact.
pub(crate) fn read_either<T>(
    file: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, FormatError>,
) -> Result<T, FormatError> {
    let (first, second) = file.split_at(file.len() / 2);
    match decode(first) {
        Ok(content) => Ok(content),
        Err(damaged) => {
            tracing::warn!(%damaged, "the first half of a file is corrupt; reading its duplicate");
            decode(second)
        }
    }
}

/// Decodes the promises of a whole file from whichever half is intact.
///
/// # Errors
///
/// [`FormatError`]: both halves are corrupt, so the promises are unknown.
pub fn decode_ledger(file: &[u8]) -> Result<Vec<LedgerEntry>, FormatError> {
    read_either(file, decode_copy)
}

fn decode_copy(copy: &[u8]) -> Result<Vec<LedgerEntry>, FormatError> {
    let mut fields = ENVELOPE.unwrap(copy)?;
    let entries = fields.list(ENTRY_BYTES_MIN, |fields| {
        let stream = StreamId(fields.u128()?);
        let partition = PartitionId { stream, index: PartitionIndex(fields.u32()?) };
        let epoch = Epoch::from_packed(fields.u64()?);
        let descriptor_bytes = fields.u32()? as usize;
        let descriptor = Descriptor::decode(fields.raw(descriptor_bytes)?)?;
        Ok(LedgerEntry { partition, epoch, descriptor })
    })?;
    fields.end()?;
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::super::descriptor::tests::descriptor;
    use super::*;

    fn entries() -> Vec<LedgerEntry> {
        let entry = |index| LedgerEntry {
            partition: PartitionId { stream: StreamId(7 << 70), index: PartitionIndex(index) },
            epoch: Epoch::promise_of(descriptor().term),
            descriptor: descriptor(),
        };
        (0..40).map(entry).collect()
    }

    #[test]
    fn promises_survive_corruption_in_one_half() {
        let file = encode_ledger(&entries());
        assert_eq!(decode_ledger(&file), Ok(entries()));
        for half in [0, file.len() / 2] {
            let mut damaged = file.clone();
            damaged[half + 100] ^= 1;

            assert_eq!(decode_ledger(&damaged), Ok(entries()));

            damaged[file.len() / 2 - half + 100] ^= 1;
            assert!(decode_ledger(&damaged).is_err());
        }
        assert!(decode_ledger(&[]).is_err());
    }
}
