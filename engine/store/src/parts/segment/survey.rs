//! Looks ahead from a position where no group validates, to find the next valid group and the
//! durable marks in later headers. It trusts only headers whose segment id and position match.

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::{
    DurableMark, FIRST_GROUP_POSITION, Footer, GroupHeader, SegmentPoint,
};
use palisade_engine_io::disk::{Disk, DiskFile};

use super::group_check::{FoundGroup, check_group, find_group};
use super::scan::ScanError;
use super::window::Window;

/// The result of looking ahead from an invalid group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Survey {
    /// The first later group that is valid and could continue the log.
    pub(super) readable: Option<FoundGroup>,
    /// The highest durable mark in the headers.
    pub(super) durable: DurableMark,
    /// The highest durable offset in headers that were written before any of this segment was
    /// durable.
    pub(super) durable_before: Offset,
    /// The base offset of the segment's first group, if its header was found.
    pub(super) first_offset: Option<Offset>,
    /// The position after the last non-zero block, or the start position if there is none.
    pub(super) written_end: Position,
    /// The position after the last block that this segment may have written. In a recycled file,
    /// only headers count as evidence.
    pub(super) own_end: Position,
}

/// How far a survey looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SurveyDepth {
    /// Stop at the first valid group.
    FirstReadable,
    /// Continue to the end.
    Whole,
}

/// Surveys `segment` from the block at `start` up to `end` or the end of the file.
pub(super) async fn survey<D: Disk>(
    window: &mut Window<'_, D>,
    segment: SegmentId,
    start: &SegmentPoint,
    end: Position,
    depth: SurveyDepth,
) -> Result<Survey, ScanError> {
    let mut survey = Survey { written_end: start.position, ..Survey::default() };
    let mut headers_end = start.position;
    let mut is_recycled = false;
    let mut position = start.position;
    while position < end {
        let bytes = window.at(position, BLOCK_BYTES).await?;
        let block = &bytes[..bytes.len().min(BLOCK_BYTES)];
        if block.is_empty() {
            break;
        }
        let mut next_position = position.plus(BLOCK_BYTES as u64);
        if !is_zero(block) {
            survey.written_end = next_position;
            is_recycled = is_recycled || is_leftover(block, segment, position);
        }
        if let Ok(found) = find_group(block, segment, position) {
            survey.note_header(&found.header);
            headers_end = headers_end.max(found.header.end_position().min(end));
            let is_later = position > start.position;
            if is_later && is_readable(window, &found, start, end).await? {
                next_position = found.header.end_position();
                survey.written_end = next_position;
                survey.readable.get_or_insert(found);
                if depth == SurveyDepth::FirstReadable {
                    break;
                }
            }
        } else if GroupHeader::is_remnant(block, segment, position) {
            headers_end = headers_end.max(next_position);
        }
        position = next_position;
    }
    survey.own_end = if is_recycled { headers_end } else { survey.written_end };
    Ok(survey)
}

impl Survey {
    fn note_header(&mut self, header: &GroupHeader) {
        let claim = header.durable;
        if claim.position <= FIRST_GROUP_POSITION {
            self.durable_before = self.durable_before.max(claim.offset);
        }
        if header.number == 0 {
            self.first_offset = Some(header.base_offset);
        }
        self.durable.offset = self.durable.offset.max(claim.offset);
        self.durable.position = self.durable.position.max(claim.position);
    }
}

async fn is_readable<D: Disk>(
    window: &mut Window<'_, D>,
    found: &FoundGroup,
    start: &SegmentPoint,
    end: Position,
) -> Result<bool, ScanError> {
    let header = &found.header;
    let follows = header.base_offset >= start.offset && header.number > start.group;
    if !follows || header.end_position() > end {
        return Ok(false);
    }
    let group = window.at(header.position, header.length_bytes as usize).await?;
    Ok(check_group(group, found, |_| {}).is_ok())
}

/// The durable marks recorded in a segment's group headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurableClaim {
    /// The highest durable mark in the segment's headers.
    pub own: DurableMark,
    /// Every record below this offset, in earlier segments, was durable.
    pub before: Offset,
    /// Whether the segment has no groups, so that the file holds only zeros or stale data from
    /// recycling.
    pub is_empty: bool,
}

impl DurableClaim {
    /// The claim of a segment without groups.
    pub const EMPTY: DurableClaim = DurableClaim {
        own: DurableMark { offset: Offset::ZERO, position: Position::ZERO },
        before: Offset::ZERO,
        is_empty: true,
    };
}

/// Reads the durable marks of the groups in the first `bytes_max` of `segment`, even if earlier
/// groups are unreadable.
///
/// Recovery calls this on the preallocated next segment, whose groups prove how much of the
/// previous segment was durable.
///
/// # Errors
///
/// [`ScanError`]: the file could not be read.
pub async fn durable_claim<D: Disk>(
    disk: &D,
    file: &D::File,
    segment: SegmentId,
    bytes_max: u64,
) -> Result<DurableClaim, ScanError> {
    let end = Position(file.length().await.map_err(ScanError::Disk)?.min(bytes_max));
    let start = SegmentPoint { position: FIRST_GROUP_POSITION, ..SegmentPoint::default() };
    let mut window = Window::new(disk, file);
    let found = survey(&mut window, segment, &start, end, SurveyDepth::Whole).await?;
    // If part of this segment was durable, so was every record before its first one.
    let before = if found.durable.position > FIRST_GROUP_POSITION {
        found.first_offset.unwrap_or(found.durable_before)
    } else {
        found.durable_before
    };
    let is_empty = found.own_end == FIRST_GROUP_POSITION;
    Ok(DurableClaim { own: found.durable, before, is_empty })
}

/// Returns whether a block starts a group or footer of another segment, which means that the file
/// was recycled.
fn is_leftover(block: &[u8], segment: SegmentId, position: Position) -> bool {
    let group = GroupHeader::decode(block).ok().filter(|(header, _)| header.position == position);
    let of_group = group.map(|(header, _)| header.segment);
    let former = of_group.or_else(|| Footer::segment_of(block));
    former.is_some_and(|former| former != segment)
}

fn is_zero(block: &[u8]) -> bool {
    let is_zero = |bytes: &[u8]| bytes.iter().fold(0, |all, byte| all | byte) == 0;
    block.chunks(128).all(is_zero)
}
