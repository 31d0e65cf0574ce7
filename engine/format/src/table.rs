//! The format of a shard's table: a sequence of commits, each padded to whole blocks. The first
//! commits are a snapshot, and the later ones change it.
//!
//! | bytes | field of a commit (`PTBL`, wrapped) |
//! |---|---|
//! | 8 | table id: random, and the same in every generation |
//! | 8 | generation: rises with each snapshot |
//! | 4, 4 | shard, number of shards |
//! | 8 | position of this commit in the file |
//! | 1 | 1 if the snapshot continues in the next commit |
//! | 4 + n | entries, each a kind (1) and its fields |
//!
//! | kind | entry | fields |
//! |---|---|---|
//! | 1 | row | partition 16 + 4; the [row](crate::row) 4 + n |
//! | 2 | deleted partition | partition 16 + 4 |
//! | 3 | pack | id, sequence, runs, summary bytes, data start, end, first, last time; flags |
//! | 4 | removed pack | id |
//! | 5 | covered packs | the sequence below which all packs are covered |
//! | 6 | lost replica | partition 16 + 4; the highest loss generation that it may have promised |
//! | 7 | changed row | partition 16 + 4; a [patch](crate::row_patch) 4 + n |
//!
//! A commit with a changed row has version 2.
//!
//! A pack's fields have 8 bytes each, and its times are the lowest and highest last time of its
//! runs. Its flags (1) are 1 if the rows include its batches, and 2 if it was a bulk file.

use std::borrow::Cow;

use super::envelope::Envelope;
use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec};
use super::pack::{PackEntry, PackId};
use crate::WallTime;
use crate::id::{BLOCK_BYTES, PartitionId, PartitionIndex, Position, StreamId};

const ENVELOPE: Envelope = Envelope::of_payload(Structure::Table, *b"PTBL", 1);
const WITH_PATCHES: Envelope = Envelope { version: 2, ..ENVELOPE };

/// The size of the smallest entry.
const ENTRY_BYTES_MIN: usize = 9;

/// The size of the largest entry, without the checkpoint of a row.
pub const ENTRY_BYTES_MAX: usize = 66;

/// No position or size in a valid pack reaches this, so sums of them cannot overflow.
const PACK_BYTES_MAX: u64 = 1 << 48;

/// The fields that all commits of one table file have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableVersion {
    pub table: u64,
    pub generation: u64,
    pub shard: u32,
    pub shards: u32,
}

/// One change to a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TableEntry<'a> {
    /// A partition and its encoded checkpoint.
    Row(PartitionId, Cow<'a, [u8]>),
    /// A partition and the difference from its previous row.
    Patch(PartitionId, &'a [u8]),
    Deleted(PartitionId),
    Pack(PackEntry),
    PackRemoved(PackId),
    /// The packs below this sequence are covered.
    Covered(u64),
    /// A replica without a row, and the highest loss generation that it may have promised.
    Lost(PartitionId, u64),
}

/// Entries that take effect together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit<'a> {
    pub version: TableVersion,
    pub position: Position,
    /// Whether the snapshot continues in the next commit.
    pub is_partial: bool,
    pub entries: Vec<TableEntry<'a>>,
}

impl<'a> Commit<'a> {
    /// Encodes the commit, padded to whole blocks.
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = FieldVec::default();
        fields.u64(self.version.table);
        fields.u64(self.version.generation);
        fields.u32(self.version.shard);
        fields.u32(self.version.shards);
        fields.u64(self.position.0);
        fields.u8(u8::from(self.is_partial));
        fields.count(self.entries.len());
        self.entries.iter().for_each(|entry| entry.encode(&mut fields));
        let bytes = usize::from(ENVELOPE.header_bytes) + fields.bytes.len();
        let mut padded = vec![0; bytes.next_multiple_of(BLOCK_BYTES)];
        let has_patch = self.entries.iter().any(|entry| matches!(entry, TableEntry::Patch(..)));
        let envelope = if has_patch { WITH_PATCHES } else { ENVELOPE };
        envelope.wrap_into(&fields.bytes, &mut padded);
        padded
    }

    /// Decodes the commit at position `at` of a whole file. Also returns its padded size.
    pub fn decode(file: &'a [u8], at: usize) -> Result<(Commit<'a>, usize), FormatError> {
        let bytes = file.get(at..).unwrap_or_default();
        let envelope = WITH_PATCHES.or_earlier(bytes);
        let mut fields = envelope.unwrap(bytes)?;
        let version = TableVersion {
            table: fields.u64()?,
            generation: fields.bounded("generation")?,
            shard: fields.u32()?,
            shards: fields.u32()?,
        };
        let position = Position(fields.u64()?);
        let is_partial = fields.u8()? != 0;
        if position.0 != at as u64 {
            return Err(fields.refuse("position", position.0));
        }
        let entries = fields.list(ENTRY_BYTES_MIN, TableEntry::decode)?;
        fields.end()?;
        let padded_bytes = envelope.wrapped_bytes(bytes)?.next_multiple_of(BLOCK_BYTES);
        Ok((Commit { version, position, is_partial, entries }, padded_bytes))
    }
}

impl<'a> TableEntry<'a> {
    fn encode(&self, fields: &mut FieldVec) {
        let mut of_partition = |kind, partition: &PartitionId| {
            fields.u8(kind);
            fields.u128(partition.stream.0);
            fields.u32(partition.index.0);
        };
        match self {
            TableEntry::Row(partition, row) => {
                of_partition(1, partition);
                fields.count(row.len());
                fields.raw(row);
            }
            TableEntry::Patch(partition, patch) => {
                of_partition(7, partition);
                fields.count(patch.len());
                fields.raw(patch);
            }
            TableEntry::Deleted(partition) => of_partition(2, partition),
            TableEntry::Lost(partition, loss_generation) => {
                of_partition(6, partition);
                fields.u64(*loss_generation);
            }
            TableEntry::Pack(pack) => {
                let PackEntry { id, sequence, runs, summary_bytes, data, times, .. } = pack;
                fields.u8(3);
                [id.0, *sequence, *runs, *summary_bytes, data.start.0, data.end.0]
                    .into_iter()
                    .chain([times.start().0, times.end().0])
                    .for_each(|field| fields.u64(field));
                fields.u8(u8::from(pack.is_covered) * COVERED + u8::from(pack.has_frames) * FRAMES);
            }
            TableEntry::PackRemoved(id) => {
                fields.u8(4);
                fields.u64(id.0);
            }
            TableEntry::Covered(sequence_end) => {
                fields.u8(5);
                fields.u64(*sequence_end);
            }
        }
    }

    fn decode(fields: &mut FieldReader<'a>) -> Result<TableEntry<'a>, FormatError> {
        Ok(match fields.u8()? {
            kind @ (1 | 7) => {
                let partition = decode_partition(fields)?;
                let count = fields.u32()?;
                let bytes = fields.raw(count as usize)?;
                match kind {
                    1 => TableEntry::Row(partition, bytes.into()),
                    _ => TableEntry::Patch(partition, bytes),
                }
            }
            2 => TableEntry::Deleted(decode_partition(fields)?),
            3 => TableEntry::Pack(decode_pack(fields)?),
            4 => TableEntry::PackRemoved(PackId(fields.u64()?)),
            5 => TableEntry::Covered(fields.u64()?),
            6 => TableEntry::Lost(decode_partition(fields)?, fields.u64()?),
            other => return Err(fields.refuse("entry kind", u64::from(other))),
        })
    }
}

fn decode_partition(fields: &mut FieldReader<'_>) -> Result<PartitionId, FormatError> {
    Ok(PartitionId { stream: StreamId(fields.u128()?), index: PartitionIndex(fields.u32()?) })
}

/// The flags of a pack.
const COVERED: u8 = 1;
const FRAMES: u8 = 2;

fn decode_pack(fields: &mut FieldReader<'_>) -> Result<PackEntry, FormatError> {
    let mut pack = PackEntry {
        id: PackId(fields.u64()?),
        sequence: fields.u64()?,
        runs: fields.u64()?,
        summary_bytes: fields.u64()?,
        data: Position(fields.u64()?)..Position(fields.u64()?),
        times: WallTime(fields.u64()?)..=WallTime(fields.u64()?),
        is_covered: false,
        has_frames: false,
    };
    let flags = fields.u8()?;
    if flags & !(COVERED | FRAMES) != 0 {
        return Err(fields.refuse("flags of a pack", u64::from(flags)));
    }
    (pack.is_covered, pack.has_frames) = (flags & COVERED != 0, flags & FRAMES != 0);
    let is_ordered = pack.summary_bytes.max(pack.runs) <= pack.data.start.0
        && pack.data.start <= pack.data.end
        && pack.data.end.0.max(pack.sequence) < PACK_BYTES_MAX;
    if is_ordered { Ok(pack) } else { Err(fields.refuse("end of a pack", pack.data.end.0)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit() -> Commit<'static> {
        let partition = PartitionId { stream: StreamId(7 << 70), index: PartitionIndex(3) };
        Commit {
            version: TableVersion { table: 11, generation: 2, shard: 1, shards: 4 },
            position: Position::ZERO,
            is_partial: true,
            entries: vec![
                TableEntry::Row(partition, b"a checkpoint".into()),
                TableEntry::Deleted(partition),
                TableEntry::Pack(super::super::pack::tests::entry()),
                TableEntry::PackRemoved(PackId(9)),
                TableEntry::Covered(8),
            ],
        }
    }

    #[test]
    fn commit_of_version_1_keeps_its_bytes() {
        let bytes = commit().encode();

        crate::assert_golden("table_commit.v1.bin", &bytes);
        assert_eq!(Commit::decode(&bytes, 0), Ok((commit(), BLOCK_BYTES)));
    }

    #[test]
    fn moved_or_flipped_commit_is_rejected() {
        let bytes = commit().encode();
        assert!(Commit::decode(&bytes.repeat(2), BLOCK_BYTES).is_err());
        for at in 0..ENVELOPE.wrapped_bytes(&bytes).unwrap() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 4;
            assert!(Commit::decode(&flipped, 0).is_err(), "byte {at}");
        }
    }

    #[test]
    fn commit_of_version_2_keeps_its_bytes() {
        let partition = PartitionId { stream: StreamId(7 << 70), index: PartitionIndex(3) };
        let patch = TableEntry::Patch(partition, b"\x02\0\0\0\x1e\0\0\0\x03\0\0\0new");
        let commit = Commit { entries: vec![patch], ..commit() };
        let bytes = commit.encode();

        crate::assert_golden("table_commit.v2.bin", &bytes);
        assert_eq!(Commit::decode(&bytes, 0), Ok((commit, BLOCK_BYTES)));
    }
}
