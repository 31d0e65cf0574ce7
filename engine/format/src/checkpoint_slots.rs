//! The checkpoint file: two slots that hold the same state. This module decides where a checkpoint
//! is written and which slot is current. It does no I/O.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | half the file | slot 0: the last checkpoint with an even sequence, then zeros |
//! | middle | half the file | slot 1: the last checkpoint with an odd sequence, then zeros |
//!
//! A crash during the write of one slot leaves the other intact. A slot that is corrupted *later*
//! looks the same as a torn one, so every state is written to both slots, under consecutive
//! sequence numbers, before it is relied on; see `docs/STORAGE.md#format-and-checkpoints`. A new
//! file starts with both slots filled, so an empty slot always means corruption.

use super::checkpoint::{CHECKPOINT_BYTES_MAX, Checkpoint};
use super::error::FormatError;
use crate::id::{BLOCK_BYTES, Position};

/// The size of a slot in a new partition's file.
pub const SLOT_BYTES_MIN: usize = 2 * BLOCK_BYTES;

/// An encoded checkpoint and the position of its slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacedSlot {
    /// Where the slot starts.
    pub position: Position,
    /// The encoded checkpoint, padded to whole blocks.
    pub bytes: Vec<u8>,
}

/// How to write a checkpoint to both slots. The second write has the next sequence number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotWrite {
    /// Overwrite the existing slots with two durable writes, one after the other.
    InPlace {
        /// The slots, in write order.
        slots: [PlacedSlot; 2],
    },
    /// Write a new, larger file and rename it over the old one.
    NewFile {
        /// The content of the new file.
        bytes: Vec<u8>,
    },
}

/// The result of reading a checkpoint file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BelievedCheckpoint {
    /// The valid checkpoint with the highest sequence number.
    pub checkpoint: Checkpoint,
    /// The error of the other slot, if a crash tore it or it is corrupt. The caller should log it.
    pub damaged: Option<FormatError>,
}

/// The reason why neither slot of a checkpoint file can be used. The partition must go offline,
/// because its promise is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SlotsError {
    /// Neither slot is valid.
    #[error("neither slot is valid: first {first}; second {second}")]
    BothDamaged {
        /// The error of the first slot.
        first: FormatError,
        /// The error of the second slot.
        second: FormatError,
    },
    /// A newer release wrote one slot, so the other slot is outdated.
    #[error("{newer}")]
    Newer {
        /// The version found and the one supported.
        newer: FormatError,
    },
    /// Both slots have the same sequence number.
    #[error("both slots have the sequence number {sequence}")]
    SameSequence {
        /// The duplicate sequence number.
        sequence: u64,
    },
}

/// Plans the write of `checkpoint` to a file of `file_bytes`, which is 0 if the file does not exist
/// yet.
///
/// # Panics
///
/// If the encoded checkpoint exceeds [`CHECKPOINT_BYTES_MAX`]. The limits on its lists keep it far
/// smaller.
#[must_use]
pub fn place_checkpoint(checkpoint: &Checkpoint, file_bytes: u64) -> SlotWrite {
    let again = Checkpoint { sequence: checkpoint.sequence + 1, ..checkpoint.clone() };
    let encoded = [checkpoint, &again].map(|checkpoint| {
        let mut bytes = checkpoint.encode();
        assert!(bytes.len() <= CHECKPOINT_BYTES_MAX);
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        (checkpoint.sequence % 2, bytes)
    });
    let padded_bytes = encoded[0].1.len();
    let slot_bytes = file_bytes / 2;
    if padded_bytes as u64 <= slot_bytes {
        let slots = encoded.map(|(slot, bytes)| {
            let position = Position(slot * slot_bytes);
            PlacedSlot { position, bytes }
        });
        return SlotWrite::InPlace { slots };
    }
    let slot_bytes = (2 * padded_bytes).next_power_of_two().max(SLOT_BYTES_MIN);
    let mut file = vec![0; 2 * slot_bytes];
    for (slot, bytes) in encoded {
        let start = if slot == 0 { 0 } else { slot_bytes };
        file[start..start + bytes.len()].copy_from_slice(&bytes);
    }
    SlotWrite::NewFile { bytes: file }
}

/// Selects the current checkpoint from the whole `file`: the valid slot with the highest sequence
/// number.
///
/// # Errors
///
/// [`SlotsError`]: no slot can be used. Take the partition offline and leave its files unchanged.
pub fn believe_slots(file: &[u8]) -> Result<BelievedCheckpoint, SlotsError> {
    let (first, second) = file.split_at(file.len() / 2);
    let newer = |slot: &Result<Checkpoint, FormatError>| match slot {
        Err(newer @ FormatError::NewerVersion { .. }) => Some(newer.clone()),
        _ => None,
    };
    let first_slot = decode_slot(first, 0);
    let second_slot = decode_slot(second, 1);
    if let Some(newer) = newer(&first_slot).or_else(|| newer(&second_slot)) {
        return Err(SlotsError::Newer { newer });
    }
    match (first_slot, second_slot) {
        (Ok(one), Ok(other)) if one.sequence == other.sequence => {
            Err(SlotsError::SameSequence { sequence: one.sequence })
        }
        (Ok(one), Ok(other)) => {
            let checkpoint = if one.sequence > other.sequence { one } else { other };
            Ok(BelievedCheckpoint { checkpoint, damaged: None })
        }
        (Ok(checkpoint), Err(error)) | (Err(error), Ok(checkpoint)) => {
            Ok(BelievedCheckpoint { checkpoint, damaged: Some(error) })
        }
        (Err(first), Err(second)) => Err(SlotsError::BothDamaged { first, second }),
    }
}

fn decode_slot(slot: &[u8], parity: u64) -> Result<Checkpoint, FormatError> {
    let checkpoint = Checkpoint::decode(slot)?;
    if checkpoint.sequence % 2 != parity {
        let sequence = checkpoint.sequence;
        return Err(super::checkpoint::ENVELOPE.field("sequence of the other slot", sequence));
    }
    Ok(checkpoint)
}

#[cfg(test)]
mod tests {
    use super::super::checkpoint::tests::checkpoint;
    use super::*;

    fn write(file: &mut Vec<u8>, checkpoint: &Checkpoint) {
        match place_checkpoint(checkpoint, file.len() as u64) {
            SlotWrite::NewFile { bytes } => *file = bytes,
            SlotWrite::InPlace { slots } => slots.iter().for_each(|slot| write_slot(file, slot)),
        }
    }

    fn write_slot(file: &mut [u8], PlacedSlot { position, bytes }: &PlacedSlot) {
        let start = usize::try_from(position.0).unwrap();
        file[start..start + bytes.len()].copy_from_slice(bytes);
    }

    /// Returns the checkpoint as the second write stores it.
    fn again(checkpoint: Checkpoint) -> Checkpoint {
        Checkpoint { sequence: checkpoint.sequence + 1, ..checkpoint }
    }

    #[test]
    fn latest_checkpoint_is_current_and_in_both_slots() {
        let mut file = Vec::new();
        for sequence in [1, 3, 5] {
            write(&mut file, &checkpoint(sequence));

            let believed = believe_slots(&file).unwrap();

            assert_eq!(believed.checkpoint, again(checkpoint(sequence)));
            assert_eq!(believed.damaged, None);
            for slot in [0, SLOT_BYTES_MIN] {
                let mut wiped = file.clone();
                wiped[slot..slot + SLOT_BYTES_MIN].fill(0);
                let believed = believe_slots(&wiped).unwrap();
                let state = Checkpoint { sequence, ..believed.checkpoint };
                assert_eq!(state, checkpoint(sequence));
                assert!(believed.damaged.is_some(), "a slot is never empty");
            }
        }
        assert_eq!(file.len(), 2 * SLOT_BYTES_MIN);
    }

    #[test]
    fn torn_write_leaves_the_checkpoint_before_it() {
        let mut file = Vec::new();
        [1, 3].iter().for_each(|sequence| write(&mut file, &checkpoint(*sequence)));
        let SlotWrite::InPlace { slots } = place_checkpoint(&checkpoint(5), file.len() as u64)
        else {
            panic!("it fits its slot");
        };
        write_slot(&mut file, &slots[0]);
        file[SLOT_BYTES_MIN + 100..].fill(0);

        let believed = believe_slots(&file).unwrap();

        assert_eq!(believed.checkpoint, again(checkpoint(3)));
        assert!(believed.damaged.is_some());
    }

    #[test]
    fn corruption_in_both_slots_is_an_error() {
        let mut file = Vec::new();
        write(&mut file, &checkpoint(1));
        file[30] ^= 1;
        file[SLOT_BYTES_MIN + 30] ^= 1;

        assert!(matches!(believe_slots(&file), Err(SlotsError::BothDamaged { .. })));
        assert!(matches!(believe_slots(&[]), Err(SlotsError::BothDamaged { .. })));
    }

    #[test]
    fn slot_of_a_newer_release_hides_the_older_slot() {
        let mut file = Vec::new();
        write(&mut file, &checkpoint(1));
        let mut envelope = super::super::checkpoint::WITH_TRANSACTIONS;
        envelope.version += 1;
        envelope.seal(&mut file[..24]);

        assert!(matches!(believe_slots(&file), Err(SlotsError::Newer { .. })));
    }

    #[test]
    fn checkpoint_that_outgrows_its_slot_goes_to_a_larger_file() {
        let mut file = Vec::new();
        write(&mut file, &checkpoint(1));
        let mut grown = checkpoint(3);
        let last = *grown.closed.last().unwrap();
        grown.closed.extend(vec![
            super::super::ClosedSegment {
                base_offset: last.end_offset,
                ..last
            };
            1
        ]);
        grown.epochs.clear();
        let entry = grown.producers.to_vec()[0];
        grown.producers = vec![entry; 1000].into();

        write(&mut file, &grown);

        assert!(file.len() > 2 * 48_000);
        assert_eq!(believe_slots(&file).unwrap().checkpoint, again(grown));
        write(&mut file, &checkpoint(5));
        assert_eq!(believe_slots(&file).unwrap().checkpoint, again(checkpoint(5)));
    }
}
