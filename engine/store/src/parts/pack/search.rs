//! Finds and reads the records of one packed segment.
//!
//! The segment's offsets rise from pack to pack. So a search bisects the packs whose times and
//! filters admit the segment, and then reads the following ones concurrently.
//!
//! Release 0.2.0 broke that order when it merged packs after a change of the shard count. It could
//! also end a segment's times before those of one of its packs. A search therefore asks every pack
//! that could fill a gap before it reports one.

use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::{self, StreamExt};
use palisade_engine_format::WallTime;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::pack::{Run, RunKey};
use palisade_engine_format::runs::BatchRuns;

use super::Pack;
use super::packs::Packs;
use super::reader::PackReader;
use super::run_parts::run_parts;
use super::run_reader::{JOINED_BYTES_TARGET, READS_AT_ONCE, gap_error, take_batches};
use crate::parts::files::error::SharedError;
use crate::parts::segment::SegmentReadError;

/// A read of one packed segment.
#[derive(Clone, Debug)]
pub struct PackedRead {
    pub segment: SegmentId,
    /// The segment's append times.
    pub times: RangeInclusive<WallTime>,
    /// The records to read, at least one. The first batch may start below them.
    pub offsets: Range<Offset>,
    /// The read stops before a batch that would exceed this, but returns at least one.
    pub bytes_max: usize,
}

/// What one pack has of a segment.
enum Probe {
    /// Runs at or after the target, but not necessarily all of them.
    Runs(Vec<Run>),
    /// Only runs before the target.
    Earlier,
    Absent,
}

/// The runs that a search found, and the first pack that it could not read.
#[derive(Default)]
struct Found<'p> {
    runs: Vec<(&'p Pack, Run)>,
    failure: Option<SharedError>,
}

impl Found<'_> {
    fn note_failure(&mut self, error: SharedError) {
        if self.failure.is_none() || error.is_inconclusive() {
            self.failure = Some(error);
        }
    }
}

impl PackedRead {
    /// Selects the packs that may hold the segment. Holding them keeps their files.
    pub fn candidates(&self, packs: &[Rc<Pack>]) -> Vec<Rc<Pack>> {
        packs.iter().filter(|pack| self.may_be_in(pack)).cloned().collect()
    }

    pub(crate) fn may_be_in(&self, pack: &Pack) -> bool {
        pack.entry.times.end() >= self.times.start()
            && pack.cached_summary().is_none_or(|summary| summary.may_have(self.segment))
    }

    /// Bisects the table's packs for the run with the start offset, or else for the first run at or
    /// after `time`. The table may change meanwhile, and a pack may be damaged or out of order, so
    /// only a search of all [`candidates`](Self::candidates) proves that there is no earlier run.
    pub(crate) async fn locate(&self, packs: &Packs, time: WallTime) -> Option<(Rc<Pack>, Run)> {
        let times = time.max(*self.times.start())..=*self.times.end();
        let Range { start: mut low, end: mut high } = packs.table.state().packs().during(times);
        // The first pack usually answers a search by time, or from the start of the segment.
        let mut middle = low;
        let mut next = low;
        let mut found = None;
        while low < high {
            let candidate = {
                let state = packs.table.state();
                let mut packs = state.packs().get(next..high)?.iter().zip(next..);
                packs.find(|(pack, _)| self.may_be_in(pack)).map(|(pack, at)| (pack.clone(), at))
            };
            match candidate {
                None => high = middle,
                Some((pack, at)) => match self.probe(&packs.reader, &pack, time).await.ok()? {
                    Probe::Runs(runs) if runs[0].base_offset <= self.offsets.start => {
                        return Some((pack, runs[0]));
                    }
                    Probe::Runs(runs) => (high, found) = (middle, Some((pack, runs[0]))),
                    Probe::Earlier => low = at + 1,
                    Probe::Absent => {
                        next = at + 1;
                        continue;
                    }
                },
            }
            middle = low.midpoint(high);
            next = middle;
        }
        found.filter(|_| time != WallTime::UNKNOWN)
    }

    /// Returns whether `pack` begins after the segment's times, so that only a gap justifies
    /// reading it.
    fn is_later(&self, pack: &Pack) -> bool {
        pack.entry.times.start() > self.times.end()
    }

    /// Reads record batches and verifies their checksums. Also returns the offset after them. An
    /// error about records that no pack has names `directory`.
    pub fn read<'a>(
        &'a self,
        reader: &'a PackReader,
        packs: &'a [Rc<Pack>],
        directory: &'a Path,
    ) -> LocalBoxFuture<'a, Result<(BatchRuns, Offset), SegmentReadError>> {
        Box::pin(async move {
            let Range { start: from, end } = self.offsets;
            let Found { runs, failure } = self.find(reader, packs, WallTime::UNKNOWN).await;
            let first = runs.first().map_or(end, |(_, run)| run.base_offset.min(end));
            if first > from {
                return Err(gap_error(failure, directory, from..first));
            }
            let read = async |(pack, run): (&Pack, Run)| {
                (pack.path.clone(), run, reader.run(pack, &run).await)
            };
            let loaded = stream::iter(runs).map(read).buffered(READS_AT_ONCE);
            let (batches, next_offset) = take_batches(loaded, from..end, self.bytes_max).await?;
            if batches.is_empty() {
                // Only an index that contradicts itself gets here.
                Err(gap_error(None, directory, from..end))
            } else {
                Ok((batches, next_offset))
            }
        })
    }

    /// Returns the size of the batches, from the indexes and the last run. Unreadable batches do
    /// not count.
    pub(crate) async fn stored_bytes(mut self, reader: &PackReader, packs: &[Rc<Pack>]) -> u64 {
        let end = self.offsets.end;
        let mut total = 0;
        while !self.offsets.is_empty() {
            let Found { runs, .. } = self.find(reader, packs, WallTime::UNKNOWN).await;
            let next = runs.last().map(|(_, run)| run.next_offset);
            self.offsets.start = next.filter(|next| *next > self.offsets.start).unwrap_or(end);
            for (pack, run) in runs {
                if run.next_offset <= end {
                    total += u64::from(run.bytes);
                } else if let Ok(bytes) =
                    reader.bytes(pack, run.position.0..run.positions().end.0).await
                {
                    let kept = run_parts(&run, &bytes).take_while(|part| part.offsets.start < end);
                    total += kept.last().map_or(0, |part| part.range.end as u64);
                }
            }
        }
        total
    }

    /// Skips the runs that were appended before `time`. Returns the offset at which to continue the
    /// search, or `None` if the segment has no later record.
    pub(crate) async fn skip_before(
        &self,
        reader: &PackReader,
        packs: &[Rc<Pack>],
        time: WallTime,
    ) -> Result<Option<Offset>, SegmentReadError> {
        let Range { start, end } = self.offsets;
        let first = self.first_run(reader, packs, time).await?;
        let mut found = first.map_or(end, |run| run.base_offset.min(end));
        // Only a search by offset asks the later packs, so confirm that the run before is too
        // early.
        while found > start {
            let before = PackedRead { offsets: Offset(found.0 - 1)..found, ..self.clone() };
            match before.first_run(reader, packs, WallTime::UNKNOWN).await? {
                Some(run) if run.base_offset < found && run.last_time >= time => {
                    found = run.base_offset;
                }
                _ => break,
            }
        }
        Ok(Some(found.max(start)).filter(|found| *found < end))
    }

    /// The first run that [`find`](Self::find) gives. Damaged records have no time, and are
    /// skipped.
    async fn first_run(
        &self,
        reader: &PackReader,
        packs: &[Rc<Pack>],
        time: WallTime,
    ) -> Result<Option<Run>, SegmentReadError> {
        let Found { runs, failure } = self.find(reader, packs, time).await;
        match failure.map(|it| gap_error(Some(it), Path::new(""), self.offsets.clone())) {
            None | Some(SegmentReadError::Corrupt { .. }) => Ok(runs.first().map(|(_, run)| *run)),
            Some(error) => Err(error),
        }
    }

    /// Finds gapless runs, from the first that ends after the start offset and at or after `time`.
    async fn find<'p>(
        &self,
        reader: &PackReader,
        packs: &'p [Rc<Pack>],
        time: WallTime,
    ) -> Found<'p> {
        let mut found = self.find_in_order(reader, packs, time).await;
        for pack in packs {
            let first = found.runs.first().map(|(_, run)| *run);
            if first.is_some_and(|first| first.base_offset <= self.offsets.start) {
                break;
            }
            let times = &pack.entry.times;
            let is_late =
                self.is_later(pack) || first.is_some_and(|it| it.last_time < *times.start());
            if *times.end() < time || (is_late && time != WallTime::UNKNOWN) {
                continue;
            }
            match self.probe(reader, pack, time).await {
                Ok(Probe::Runs(runs))
                    if first.is_none_or(|first| runs[0].base_offset < first.base_offset) =>
                {
                    found.runs = vec![(pack, runs[0])];
                }
                Ok(_) => {}
                Err(error) => found.note_failure(error),
            }
        }
        found
    }

    /// Like [`find`](Self::find), but may miss the runs of a pack that is out of order.
    async fn find_in_order<'p>(
        &self,
        reader: &PackReader,
        packs: &'p [Rc<Pack>],
        time: WallTime,
    ) -> Found<'p> {
        let mut packs: Vec<&Pack> =
            packs.iter().map(Rc::as_ref).filter(|pack| !self.is_later(pack)).collect();
        let mut low = 0;
        let mut high = packs.len();
        // A pack that cannot be read is no guide. It stays in the list, in case it is needed.
        let mut unreadable = 0;
        while high - low > READS_AT_ONCE + 2 * unreadable {
            let middle = (low + high) / 2 + unreadable;
            match self.probe(reader, packs[middle], time).await {
                Ok(Probe::Runs(runs)) if runs[0].base_offset <= self.offsets.start => {
                    (low, high) = (middle, middle);
                }
                Ok(Probe::Runs(_)) => (high, unreadable) = (middle, 0),
                Ok(Probe::Earlier) => (low, unreadable) = (middle + 1, 0),
                Ok(Probe::Absent) => {
                    packs.remove(middle);
                    high -= 1;
                }
                Err(_) => unreadable += 1,
            }
        }
        let probe = async |pack: &'p Pack| (pack, self.probe(reader, pack, time).await);
        let mut probes = stream::iter(packs.split_off(low)).map(probe).buffered(READS_AT_ONCE);
        let mut found = Found::default();
        let mut bytes = 0;
        while let Some((pack, probed)) = probes.next().await {
            match probed {
                Ok(Probe::Runs(runs)) => {
                    for run in runs {
                        let last = found.runs.last().map(|(_, last)| last.next_offset);
                        if last.is_some_and(|last| last != run.base_offset) {
                            return found;
                        }
                        found.runs.push((pack, run));
                        bytes += run.bytes as usize;
                        if bytes >= self.bytes_max || run.next_offset >= self.offsets.end {
                            return found;
                        }
                    }
                }
                // An unreadable pack before this one cannot have held the target.
                Ok(Probe::Earlier) => found.failure = None,
                Ok(Probe::Absent) => {}
                Err(error) => found.note_failure(error),
            }
        }
        found
    }

    async fn probe(
        &self,
        reader: &PackReader,
        pack: &Pack,
        time: WallTime,
    ) -> Result<Probe, SharedError> {
        let segment = self.segment;
        let is_before = |key: &RunKey| {
            let is_earlier = key.next_offset <= self.offsets.start || key.last_time < time;
            key.segment < segment || (key.segment == segment && is_earlier)
        };
        let summary = reader.summary(pack).await?;
        if !summary.may_have(segment) {
            return Ok(Probe::Absent);
        }
        let block = summary.last_keys.partition_point(is_before);
        let runs = if block < summary.last_keys.len() {
            reader.cached_index_block(pack, block as u64).await?
        } else {
            Rc::default()
        };
        let has_earlier = summary.last_keys[..block].last().is_some_and(|it| it.segment == segment)
            || runs.iter().any(|run| run.segment == segment);
        let is_wanted = |run: &&Run| run.segment == segment && !is_before(&run.key());
        let mut joined = Vec::new();
        for run in runs.iter().filter(is_wanted) {
            run.push_joined(&mut joined, self.bytes_max.min(JOINED_BYTES_TARGET));
        }
        Ok(match (joined.is_empty(), has_earlier) {
            (false, _) => Probe::Runs(joined),
            (true, true) => Probe::Earlier,
            (true, false) => Probe::Absent,
        })
    }
}
