//! Splits the bytes of a run into intact batches and damaged ranges. No I/O.

use std::ops::Range;

use palisade_engine_format::BatchHeader;
use palisade_engine_format::id::{Offset, Position};
use palisade_engine_format::pack::Run;

/// One batch of a run, or a damaged range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RunPart {
    /// `None` for a damaged range.
    pub(super) header: Option<BatchHeader>,
    pub(super) offsets: Range<Offset>,
    /// Its place in the run's bytes.
    pub(super) range: Range<usize>,
}

impl RunPart {
    pub(super) fn positions(&self, run: &Run) -> Range<Position> {
        run.position.plus(self.range.start as u64)..run.position.plus(self.range.end as u64)
    }
}

/// Yields the parts of `run`, which cover all its bytes. `bytes` may be cut short.
pub(super) fn run_parts(run: &Run, bytes: &[u8]) -> impl Iterator<Item = RunPart> {
    let mut at = 0;
    let mut offset = run.base_offset;
    std::iter::from_fn(move || {
        let start = at;
        let base = offset;
        if start == run.bytes as usize {
            return None;
        }
        let header = header_at(run, bytes, start).filter(|it| it.stamp.base_offset == base);
        (at, offset) = match header {
            Some(header) => (start + header.total_bytes(), header.next_offset()),
            None => next_intact(run, bytes, start, base),
        };
        let header = header.filter(|header| header.check_payload(&bytes[start..]).is_ok());
        Some(RunPart { header, offsets: base..offset, range: start..at })
    })
}

/// Removes the batches of `run` that lie wholly outside `offsets`.
pub(super) fn narrow<'a>(run: &Run, bytes: &'a [u8], offsets: &Range<Offset>) -> (Run, &'a [u8]) {
    if *offsets == (run.base_offset..run.next_offset) {
        return (*run, bytes);
    }
    let overlaps = |it: &RunPart| it.offsets.end > offsets.start && it.offsets.start < offsets.end;
    let mut parts = run_parts(run, bytes).filter(overlaps);
    let Some(first) = parts.next() else { return (*run, bytes) };
    let last = parts.last().unwrap_or_else(|| first.clone());
    let kept = &bytes[first.range.start..last.range.end];
    let narrowed = Run {
        base_offset: first.offsets.start,
        next_offset: last.offsets.end,
        bytes: u32::try_from(kept.len()).expect("it is part of a run"),
        ..*run
    };
    (narrowed, kept)
}

fn header_at(run: &Run, bytes: &[u8], at: usize) -> Option<BatchHeader> {
    let header = BatchHeader::decode(bytes.get(at..)?).ok()?;
    let end = at + header.total_bytes();
    let is_inside = match end.cmp(&(run.bytes as usize)) {
        std::cmp::Ordering::Less => header.next_offset() <= run.next_offset,
        std::cmp::Ordering::Equal => header.next_offset() == run.next_offset,
        std::cmp::Ordering::Greater => false,
    };
    is_inside.then_some(header)
}

/// Finds the first batch after a damaged header. Records can contain bytes that look like a batch,
/// so it counts only if consecutive headers lead from it to the exact end of the run.
fn next_intact(run: &Run, bytes: &[u8], damaged: usize, offset: Offset) -> (usize, Offset) {
    let leads_to_end = |start: usize| {
        let base = header_at(run, bytes, start)?.stamp.base_offset;
        let mut at = start;
        let mut next = base;
        while at < run.bytes as usize {
            let header = header_at(run, bytes, at).filter(|it| it.stamp.base_offset == next)?;
            (at, next) = (at + header.total_bytes(), header.next_offset());
        }
        (base >= offset).then_some((start, base))
    };
    let found = (damaged + 1..bytes.len()).find_map(leads_to_end);
    found.unwrap_or((run.bytes as usize, run.next_offset))
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::SegmentId;
    use palisade_engine_format::{BATCH_HEADER_BYTES, BatchKind, BatchStamp};

    use super::*;
    use crate::parts::pack::writer::describe_batches;

    fn batch(offset: u64, record: &[u8]) -> Vec<u8> {
        let payload = [&u32::try_from(record.len()).unwrap().to_le_bytes(), record].concat();
        let mut batch = [&[0; BATCH_HEADER_BYTES], payload.as_slice()].concat();
        let stamp = BatchStamp { base_offset: Offset(offset), ..BatchStamp::default() };
        BatchHeader::write(&mut batch, BatchKind::Records, 1, crc32fast::hash(&payload), &stamp);
        batch
    }

    fn intact(run: &Run, bytes: &[u8]) -> Vec<u64> {
        run_parts(run, bytes).filter_map(|part| Some(part.header?.stamp.base_offset.0)).collect()
    }

    #[test]
    fn damage_anywhere_costs_only_its_batch() {
        // Each record contains a valid batch with the offset that comes next.
        let record = |offset| [batch(offset + 1, b"forged"), vec![0]].concat();
        let batches: Vec<_> = (0..3).map(|offset| batch(offset, &record(offset))).collect();
        let bytes = batches.concat();
        let (_, run) = describe_batches(SegmentId(1), &bytes);

        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x10;
            let lost = (at / batches[0].len()) as u64;

            let others: Vec<_> = (0..3).filter(|offset| *offset != lost).collect();
            assert_eq!(intact(&run, &damaged), others, "byte {at}");
            assert_eq!(intact(&run, &bytes[..at]), Vec::from_iter(0..lost), "{at} bytes");
            assert_eq!(run_parts(&run, &bytes[..at]).last().unwrap().offsets.end, Offset(3));
        }
    }
}
