//! The header of a group, which frames the batches of one write in a local segment file.
//!
//! A group starts on a block boundary and is zero-padded to the next one. Its header carries a hash
//! chain over all earlier groups, so a group that survived beyond a hole never validates.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 12 | envelope, magic `PGRP`, version 1, header bytes 96 |
//! | 12 | 4 | batches |
//! | 16 | 8 | segment id |
//! | 24 | 8 | position of this header in the file |
//! | 32 | 8 | number of the group in its segment, from 0 |
//! | 40 | 4 | length in bytes, header included, before padding |
//! | 44 | 4 | 0 |
//! | 48 | 8 | base offset: the log end before the group |
//! | 56 | 8 | next offset: the log end after the group |
//! | 64 | 8 | durable offset when the group was submitted |
//! | 72 | 8 | durable position in this segment at that time; 0 if in an earlier segment |
//! | 80 | 8 | chain over everything before the group |
//! | 88 | 8 | 0 |
//! | 96 | | batches, back to back |
//!
//! To compute the chain after a group, start with the chain before it, mix in each batch's header
//! crc (which covers the payload crc), and then mix in this header's crc.
//!
//! Before a segment's first group, the chain is a fixed seed, mixed with the segment's id and then
//! with the chain at the end of the preceding segment, or 0.

use super::batch::BATCH_BYTES_MAX;
use super::envelope::{ENVELOPE_BYTES, Envelope};
use super::error::{FormatError, Structure};
use super::fields::FieldWriter;
use crate::id::{BLOCK_BYTES, Offset, Position, SegmentId};

/// The size of a group header. A write buffer reserves this much at its start.
pub const GROUP_HEADER_BYTES: usize = 96;

/// The maximum size of a group, including header and padding. The largest batch fits with space to
/// spare.
pub const GROUP_BYTES_MAX: usize = 2 * BATCH_BYTES_MAX;

const ENVELOPE: Envelope =
    Envelope { what: Structure::Group, magic: *b"PGRP", version: 1, header_bytes: 96 };

const _: () = assert!(ENVELOPE.header_bytes as usize == GROUP_HEADER_BYTES);
const _: () = assert!(GROUP_BYTES_MAX >= BATCH_BYTES_MAX + GROUP_HEADER_BYTES);

/// The positions of three fields in the header.
const SEGMENT_AT: usize = 16;
const POSITION_AT: usize = 24;
const CHAIN_AT: usize = 80;

/// The running hash that links each group to all earlier groups of the partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Chain(pub u64);

impl Chain {
    /// Returns the chain before a segment's first group. It depends on the segment's random id and
    /// on all earlier segments.
    #[must_use]
    pub fn seed(segment: SegmentId, before: Chain) -> Chain {
        Chain(mix(mix(0x7061_6c69_7361_6465, segment.0), before.0))
    }

    /// Returns the chain with one more crc mixed in.
    #[must_use]
    pub fn with_crc(self, crc: u32) -> Chain {
        Chain(mix(self.0, u64::from(crc)))
    }
}

/// Mixes two words. The result is a bijection of either argument if the other is fixed, and every
/// output bit depends on every input bit. Source: the finaliser of SplitMix64.
fn mix(state: u64, value: u64) -> u64 {
    let mut mixed = state.rotate_left(29) ^ value.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// The durable end of a log at the time when a group was submitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurableMark {
    /// Records below this offset are durable.
    pub offset: Offset,
    /// Bytes of the group's segment below this position are durable. It is 0 if the durable end is
    /// in an earlier segment.
    pub position: Position,
}

/// The decoded header of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupHeader {
    /// The segment the group was written for.
    pub segment: SegmentId,
    /// The group's position in the segment file.
    pub position: Position,
    /// The group's number within the segment.
    pub number: u64,
    /// The number of batches in the group.
    pub batches: u32,
    /// The size of the header and batches, without padding.
    pub length_bytes: u32,
    /// The log end offset before the group.
    pub base_offset: Offset,
    /// The log end offset after the group.
    pub next_offset: Offset,
    /// The durable end of the log when the group was submitted.
    pub durable: DurableMark,
    /// The chain over all earlier groups.
    pub chain: Chain,
}

impl GroupHeader {
    /// Writes the header at the start of `group` and returns its crc, which is mixed into the
    /// chain.
    ///
    /// # Panics
    ///
    /// If `group` is shorter than [`GROUP_HEADER_BYTES`].
    pub fn write(&self, group: &mut [u8]) -> u32 {
        let header = &mut group[..GROUP_HEADER_BYTES];
        let mut fields = FieldWriter::at(header, ENVELOPE_BYTES);
        fields.u32(self.batches);
        fields.u64(self.segment.0);
        fields.u64(self.position.0);
        fields.u64(self.number);
        fields.u32(self.length_bytes);
        fields.u32(0);
        fields.u64(self.base_offset.0);
        fields.u64(self.next_offset.0);
        fields.u64(self.durable.offset.0);
        fields.u64(self.durable.position.0);
        fields.u64(self.chain.0);
        fields.u64(0);
        debug_assert!(fields.position() == GROUP_HEADER_BYTES);
        ENVELOPE.seal(header)
    }

    /// Decodes the header at the start of `bytes`, and returns it with its crc. The batches are not
    /// checked.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: no valid group starts here.
    pub fn decode(bytes: &[u8]) -> Result<(GroupHeader, u32), FormatError> {
        let (mut fields, crc) = ENVELOPE.open(bytes)?;
        let batches = fields.u32()?;
        let segment = SegmentId(fields.u64()?);
        let position = Position(fields.u64()?);
        let number = fields.bounded("number")?;
        let length_bytes = fields.u32()?;
        let reserved = fields.u32()?;
        let base_offset = Offset(fields.u64()?);
        let next_offset = Offset(fields.u64()?);
        let durable =
            DurableMark { offset: Offset(fields.u64()?), position: Position(fields.u64()?) };
        let chain = Chain(fields.u64()?);
        if reserved != 0 || fields.u64()? != 0 {
            return Err(ENVELOPE.field("reserved", u64::from(reserved)));
        }
        let header = GroupHeader {
            segment,
            position,
            number,
            batches,
            length_bytes,
            base_offset,
            next_offset,
            durable,
            chain,
        };
        header.check_limits()?;
        Ok((header, crc))
    }

    /// Returns whether `bytes` hold the corrupt header of a group that was written for `segment` at
    /// `position`.
    #[must_use]
    pub fn is_remnant(bytes: &[u8], segment: SegmentId, position: Position) -> bool {
        ENVELOPE.is_remnant(bytes, (SEGMENT_AT, segment.0), (POSITION_AT, position.0))
            && GroupHeader::decode(bytes).is_err()
    }

    /// Returns whether the chain field of a header at the start of `bytes` equals `chain`. No other
    /// field is checked.
    #[must_use]
    pub fn carries(bytes: &[u8], chain: Chain) -> bool {
        bytes.get(CHAIN_AT..).is_some_and(|field| field.starts_with(&chain.0.to_le_bytes()))
    }

    /// Returns the size including padding, which is the distance to the next group.
    #[must_use]
    pub fn padded_bytes(&self) -> usize {
        (self.length_bytes as usize).next_multiple_of(BLOCK_BYTES)
    }

    /// Returns the position after the group and its padding.
    #[must_use]
    pub fn end_position(&self) -> Position {
        // Decoding has checked that the sum fits.
        Position(self.position.0 + self.padded_bytes() as u64)
    }

    fn check_limits(&self) -> Result<(), FormatError> {
        if !(GROUP_HEADER_BYTES + 1..=GROUP_BYTES_MAX).contains(&(self.length_bytes as usize)) {
            return Err(ENVELOPE.field("length", u64::from(self.length_bytes)));
        }
        if self.batches == 0 {
            return Err(ENVELOPE.field("batches", 0));
        }
        let position_fits = self.position.0.checked_add(self.padded_bytes() as u64).is_some();
        if !self.position.is_block_aligned() || !position_fits {
            return Err(ENVELOPE.field("position", self.position.0));
        }
        if self.next_offset < self.base_offset {
            return Err(ENVELOPE.field("next offset", self.next_offset.0));
        }
        if self.durable.offset > self.base_offset {
            return Err(ENVELOPE.field("durable offset", self.durable.offset.0));
        }
        if self.durable.position > self.position {
            return Err(ENVELOPE.field("durable position", self.durable.position.0));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, proptest};

    use super::*;

    fn header() -> GroupHeader {
        GroupHeader {
            segment: SegmentId(0x1122_3344_5566_7788),
            position: Position(8192),
            number: 1,
            batches: 2,
            length_bytes: 5000,
            base_offset: Offset(10),
            next_offset: Offset(12),
            durable: DurableMark { offset: Offset(10), position: Position(4096) },
            chain: Chain(99),
        }
    }

    #[test]
    fn header_round_trips() {
        let mut bytes = [0xff; 200];

        let crc = header().write(&mut bytes);

        assert_eq!(GroupHeader::decode(&bytes), Ok((header(), crc)));
        assert_eq!(header().end_position(), Position(8192 + 8192));
    }

    // L32
    #[test]
    fn offsets_and_positions_above_32_bits_round_trip() {
        let mut header = header();
        header.position = Position(5 << 32);
        header.base_offset = Offset(1 << 40);
        header.next_offset = Offset((1 << 40) + (1 << 33));
        header.durable = DurableMark { offset: Offset(1 << 40), position: Position(5 << 32) };
        let mut bytes = [0; GROUP_HEADER_BYTES];

        header.write(&mut bytes);

        assert_eq!(GroupHeader::decode(&bytes).unwrap().0, header);
    }

    #[test]
    fn contradicting_fields_are_refused() {
        let broken: [fn(&mut GroupHeader); 7] = [
            |header| header.position = Position(8191),
            |header| header.position = Position(u64::MAX - 4095),
            |header| header.next_offset = Offset(9),
            |header| header.durable.offset = Offset(11),
            |header| header.durable.position = Position(12_288),
            |header| header.batches = 0,
            |header| header.length_bytes = 8 * 1024 * 1024 + 1,
        ];
        for change in broken {
            let mut bytes = [0; GROUP_HEADER_BYTES];
            let mut header = header();
            change(&mut header);
            header.write(&mut bytes);
            let found = GroupHeader::decode(&bytes);
            assert!(matches!(found, Err(FormatError::Field { .. })), "{header:?}");
        }
    }

    #[test]
    fn chain_depends_on_segment_and_on_all_before() {
        let seeds = [
            Chain::seed(SegmentId(1), Chain(0)),
            Chain::seed(SegmentId(2), Chain(0)),
            Chain::seed(SegmentId(1), Chain(1)),
            Chain::seed(SegmentId(0), Chain(1)),
            Chain::seed(SegmentId(1), Chain(0)).with_crc(0),
            Chain::seed(SegmentId(1), Chain(0)).with_crc(0).with_crc(0),
        ];
        for (place, seed) in seeds.iter().enumerate() {
            assert!(!seeds[..place].contains(seed), "{place}");
        }
    }

    proptest! {
        #[test]
        fn random_fields_never_panic(mut bytes in prop::collection::vec(any::<u8>(), 96..200)) {
            let _ = GroupHeader::decode(&bytes);
            ENVELOPE.seal(&mut bytes[..GROUP_HEADER_BYTES]);
            let _ = GroupHeader::decode(&bytes);
        }

        #[test]
        fn flipped_or_truncated_header_is_detected(bit in 0..96 * 8usize, cut in 0..96usize) {
            let mut bytes = [0; GROUP_HEADER_BYTES];
            header().write(&mut bytes);
            assert!(GroupHeader::decode(&bytes[..cut]).is_err());
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(GroupHeader::decode(&bytes).is_err());
        }
    }
}
