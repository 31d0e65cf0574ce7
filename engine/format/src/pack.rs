//! The format of a pack: an immutable file with the batches of many packed segments, sorted by
//! segment id and offset.
//!
//! | part | content |
//! |---|---|
//! | index | the summary, zero-padded to whole blocks, then the index blocks, then unused space |
//! | data | runs, back to back, then zeros to the end of the block |
//! | index | a second copy of the first part |
//!
//! A *run* is consecutive batches of one segment. The table has the positions of the parts. In a
//! pack that was a bulk file, the data starts with journal frames, and runs may lie inside them.
//!
//! | bytes | field of the summary (`PPSM`, wrapped) |
//! |---|---|
//! | 8 | pack id |
//! | 4 + n x 24 | for each index block, its last run's segment id, next offset and last time |
//! | 4 + n x 8 | the words of a Bloom filter over the segment ids |
//!
//! | bytes | field of an index block (`PPIX`, wrapped, one block) |
//! |---|---|
//! | 8, 8 | pack id, number of the block |
//! | 4 + n x 41 | runs: segment, base offset, records (4), position, bytes (4), time, flag (1) |
//!
//! An index block with a run above 1 MiB has version 2, with the same fields.
//!
//! Every index block but the last has 98 runs, of at most 8 MiB. A run has the append time of its
//! last batch, and the flag 1 if it has a marker or a producer's batch. In the Bloom filter, a
//! segment id sets five bits in word `id mod n`, numbered by the five groups of six bits from its
//! bit 34 on.

use std::fmt;
use std::ops::{Range, RangeInclusive};

use super::envelope::{Envelope, WRAPPED_HEADER_BYTES};
use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec};
use crate::WallTime;
use crate::id::{BLOCK_BYTES, Offset, Position, SegmentId};

const SUMMARY: Envelope = Envelope::of_payload(Structure::PackIndex, *b"PPSM", 1);
const INDEX_BLOCK: Envelope = Envelope::of_payload(Structure::PackIndex, *b"PPIX", 1);
const LARGE_INDEX_BLOCK: Envelope = Envelope { version: 2, ..INDEX_BLOCK };

const RUN_ENTRY_BYTES: usize = 41;
const RUN_KEY_BYTES: usize = 24;

/// The number of runs in every index block but the last.
pub const RUNS_PER_BLOCK: usize =
    (BLOCK_BYTES - WRAPPED_HEADER_BYTES - 8 - 8 - 4) / RUN_ENTRY_BYTES;

/// The largest valid run in each version.
const RUN_BYTES_MAX: u32 = 1 << 20;
const LARGE_RUN_BYTES_MAX: u32 = 8 << 20;

/// With four ids in a word, about one lookup in 200 is a false positive.
const IDS_PER_FILTER_WORD: usize = 4;

/// The random id of a pack, which is also its file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PackId(pub u64);

impl fmt::Display for PackId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// What the table knows about a pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackEntry {
    pub id: PackId,
    /// The order of the packs. A segment's offsets rise from pack to pack.
    pub sequence: u64,
    pub runs: u64,
    /// The size of the summary with its padding.
    pub summary_bytes: u64,
    pub data: Range<Position>,
    /// The range of its runs' last times.
    pub times: RangeInclusive<WallTime>,
    /// Whether the rows of the table include its runs, so that recovery need not read it.
    pub is_covered: bool,
    /// Whether its data starts with journal frames, in which the long runs have stayed. Its runs
    /// are then not in the order of the index.
    pub has_frames: bool,
}

impl PackEntry {
    pub fn data_bytes(&self) -> u64 {
        self.data.end.0 - self.data.start.0
    }

    pub fn index_blocks(&self) -> u64 {
        self.runs.div_ceil(RUNS_PER_BLOCK as u64)
    }

    /// Where the two copies of the index start.
    pub fn index_copies(&self) -> [Position; 2] {
        [Position::ZERO, Position(self.data.end.0.next_multiple_of(BLOCK_BYTES as u64))]
    }
}

/// Consecutive batches of one segment in a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    pub segment: SegmentId,
    pub base_offset: Offset,
    pub next_offset: Offset,
    pub position: Position,
    pub bytes: u32,
    /// The append time of its last batch.
    pub last_time: WallTime,
    /// Whether it has a marker or a producer's batch, whose header recovery needs.
    pub has_state: bool,
}

impl Run {
    pub fn positions(&self) -> Range<Position> {
        self.position..self.position.plus(u64::from(self.bytes))
    }

    /// Returns whether `next` continues this run, in the log and in the file.
    fn is_followed_by(&self, next: &Run) -> bool {
        (self.segment, self.next_offset) == (next.segment, next.base_offset)
            && self.positions().end == next.position
    }

    /// Adds this run to `runs`. It extends the last one if it follows it, and that one is still
    /// shorter than `bytes_target`.
    pub fn push_joined(self, runs: &mut Vec<Run>, bytes_target: usize) {
        match runs.last_mut() {
            Some(last) if last.is_followed_by(&self) && (last.bytes as usize) < bytes_target => {
                last.next_offset = self.next_offset;
                last.bytes += self.bytes;
                last.last_time = last.last_time.max(self.last_time);
                last.has_state |= self.has_state;
            }
            _ => runs.push(self),
        }
    }

    pub fn key(&self) -> RunKey {
        RunKey { segment: self.segment, next_offset: self.next_offset, last_time: self.last_time }
    }
}

/// The fields by which runs are searched. Within a segment, neither of the last two decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunKey {
    pub segment: SegmentId,
    pub next_offset: Offset,
    pub last_time: WallTime,
}

/// The part of a pack's index that stays in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackSummary {
    /// The key of the last run in each index block.
    pub last_keys: Vec<RunKey>,
    filter: Vec<u64>,
}

impl PackSummary {
    pub fn of(runs: &[Run]) -> PackSummary {
        let segments = || runs.chunk_by(|one, other| one.segment == other.segment);
        let mut filter = vec![0; segments().count().div_ceil(IDS_PER_FILTER_WORD)];
        for same in segments() {
            let (word, bits) = filter_bits(same[0].segment, filter.len());
            filter[word] |= bits;
        }
        let last_keys = runs.chunks(RUNS_PER_BLOCK).map(|block| block[block.len() - 1].key());
        PackSummary { last_keys: last_keys.collect(), filter }
    }

    /// Returns `false` if the pack certainly has no run of `segment`.
    pub fn may_have(&self, segment: SegmentId) -> bool {
        let (word, bits) = filter_bits(segment, self.filter.len());
        self.filter[word] & bits == bits
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.last_keys) + size_of_val(&*self.filter)
    }

    /// Encodes the summary, padded to whole blocks.
    pub fn encode(&self, pack: PackId) -> Vec<u8> {
        let mut fields = FieldVec::default();
        fields.u64(pack.0);
        fields.count(self.last_keys.len());
        for key in &self.last_keys {
            fields.u64(key.segment.0);
            fields.u64(key.next_offset.0);
            fields.u64(key.last_time.0);
        }
        fields.count(self.filter.len());
        self.filter.iter().for_each(|word| fields.u64(*word));
        let mut bytes = SUMMARY.wrap(&fields.bytes);
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        bytes
    }

    pub fn decode(bytes: &[u8], pack: &PackEntry) -> Result<PackSummary, FormatError> {
        let mut fields = SUMMARY.unwrap(bytes)?;
        expect(&mut fields, "pack id", pack.id.0)?;
        let last_keys = fields.list(RUN_KEY_BYTES, |fields| {
            Ok(RunKey {
                segment: SegmentId(fields.u64()?),
                next_offset: Offset(fields.u64()?),
                last_time: WallTime(fields.u64()?),
            })
        })?;
        let filter = fields.list(8, FieldReader::u64)?;
        fields.end()?;
        if filter.is_empty() || last_keys.len() as u64 != pack.index_blocks() {
            return Err(fields.refuse("index blocks", last_keys.len() as u64));
        }
        Ok(PackSummary { last_keys, filter })
    }
}

/// The word of a filter that stands for `segment`, and five bits in it. Segment ids are random, so
/// they need no hash.
fn filter_bits(segment: SegmentId, words: usize) -> (usize, u64) {
    let word = usize::try_from(segment.0 % words as u64).expect("below the number of words");
    (word, (0..5).fold(0, |bits, part| bits | 1 << (segment.0 >> (34 + 6 * part) & 63)))
}

/// The space to reserve for one copy of an index of up to `runs_max` runs.
pub fn index_bytes_max(runs_max: usize) -> u64 {
    let blocks = runs_max.div_ceil(RUNS_PER_BLOCK);
    let lists = blocks * RUN_KEY_BYTES + runs_max.div_ceil(IDS_PER_FILTER_WORD) * 8;
    let summary = WRAPPED_HEADER_BYTES + 8 + 4 + 4 + lists;
    (summary.next_multiple_of(BLOCK_BYTES) + blocks * BLOCK_BYTES) as u64
}

/// Appends index block `number`, which lists `runs`, to `index`.
pub fn encode_index_block(index: &mut Vec<u8>, pack: PackId, number: u64, runs: &[Run]) {
    let mut fields = FieldVec { bytes: Vec::with_capacity(BLOCK_BYTES) };
    fields.u64(pack.0);
    fields.u64(number);
    fields.count(runs.len());
    for run in runs {
        let records = run.next_offset.0 - run.base_offset.0;
        fields.u64(run.segment.0);
        fields.u64(run.base_offset.0);
        fields.u32(u32::try_from(records).expect("a record takes several bytes of its run"));
        fields.u64(run.position.0);
        fields.u32(run.bytes);
        fields.u64(run.last_time.0);
        fields.u8(u8::from(run.has_state));
    }
    let start = index.len();
    index.resize(start + BLOCK_BYTES, 0);
    let is_large = runs.iter().any(|run| run.bytes > RUN_BYTES_MAX);
    let envelope = if is_large { LARGE_INDEX_BLOCK } else { INDEX_BLOCK };
    envelope.wrap_into(&fields.bytes, &mut index[start..]);
}

/// Decodes index block `number` at the start of `bytes`.
pub fn decode_index_block(
    bytes: &[u8],
    pack: &PackEntry,
    number: u64,
) -> Result<Vec<Run>, FormatError> {
    let envelope = LARGE_INDEX_BLOCK.or_earlier(bytes);
    let bytes_max = if envelope.version == 1 { RUN_BYTES_MAX } else { LARGE_RUN_BYTES_MAX };
    let mut fields = envelope.unwrap(bytes)?;
    expect(&mut fields, "pack id", pack.id.0)?;
    expect(&mut fields, "block number", number)?;
    let runs = fields.list(RUN_ENTRY_BYTES, |fields| {
        let segment = SegmentId(fields.u64()?);
        let base_offset = Offset(fields.u64()?);
        let next_offset = base_offset.checked_add(u64::from(fields.u32()?));
        let next_offset = next_offset.ok_or_else(|| fields.refuse("base offset", base_offset.0))?;
        let position = Position(fields.u64()?);
        let bytes = fields.u32()?;
        let end = position.0.saturating_add(u64::from(bytes));
        if bytes > bytes_max || position < pack.data.start || end > pack.data.end.0 {
            return Err(fields.refuse("position", position.0));
        }
        let last_time = WallTime(fields.u64()?);
        let has_state = fields.u8()? != 0;
        Ok(Run { segment, base_offset, next_offset, position, bytes, last_time, has_state })
    })?;
    fields.end()?;
    Ok(runs)
}

fn expect(
    fields: &mut FieldReader<'_>,
    field: &'static str,
    value: u64,
) -> Result<(), FormatError> {
    match fields.u64()? {
        found if found == value => Ok(()),
        found => Err(fields.refuse(field, found)),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn entry() -> PackEntry {
        PackEntry {
            id: PackId(0x1122_3344_5566_7788),
            sequence: 7,
            runs: RUNS_PER_BLOCK as u64,
            summary_bytes: 4096,
            data: Position(8192)..Position(100_000),
            times: WallTime(5)..=WallTime(500),
            is_covered: true,
            has_frames: false,
        }
    }

    fn runs() -> Vec<Run> {
        let run = |number: u64| Run {
            segment: SegmentId((number / 2 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)),
            base_offset: Offset(number << 33),
            next_offset: Offset((number << 33) + 3),
            position: Position(8192 + number * 200),
            bytes: 200,
            last_time: WallTime(5 + number),
            has_state: number == 1,
        };
        (0..RUNS_PER_BLOCK as u64).map(run).collect()
    }

    #[test]
    fn index_of_version_1_keeps_its_bytes() {
        let summary = PackSummary::of(&runs());
        let mut index = summary.encode(entry().id);
        encode_index_block(&mut index, entry().id, 0, &runs());

        crate::assert_golden("pack_index.v1.bin", &index);
        assert_eq!(index.len() as u64, index_bytes_max(RUNS_PER_BLOCK));
        assert_eq!(PackSummary::decode(&index, &entry()), Ok(summary));
        assert_eq!(decode_index_block(&index[BLOCK_BYTES..], &entry(), 0), Ok(runs()));
    }

    #[test]
    fn block_of_another_pack_or_place_is_rejected() {
        let mut block = Vec::new();
        encode_index_block(&mut block, entry().id, 0, &runs());
        let shorter = PackEntry { data: Position(8192)..Position(9000), ..entry() };

        assert!(decode_index_block(&block, &entry(), 1).is_err());
        assert!(decode_index_block(&block, &PackEntry { id: PackId(1), ..entry() }, 0).is_err());
        assert!(decode_index_block(&block, &shorter, 0).is_err());
    }

    #[test]
    fn filter_has_every_segment_and_few_others() {
        let summary = PackSummary::of(&runs());
        let mut random = fastrand::Rng::with_seed(1);

        let others = (0..10_000).filter(|_| summary.may_have(SegmentId(random.u64(..)))).count();

        assert!(runs().iter().all(|run| summary.may_have(run.segment)));
        assert!(others < 200, "{others}");
    }

    #[test]
    fn index_block_of_version_2_keeps_its_bytes() {
        let runs = vec![Run { bytes: 4 << 20, ..runs()[1] }];
        let mut block = Vec::new();
        let pack = PackEntry { data: Position(8192)..Position(5 << 20), ..entry() };

        encode_index_block(&mut block, pack.id, 0, &runs);

        crate::assert_golden("pack_index_block.v2.bin", &block);
        assert_eq!(decode_index_block(&block, &pack, 0), Ok(runs));
    }
}
