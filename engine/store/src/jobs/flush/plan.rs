//! The journal entries that one flush takes, by partition, and how they are written as a pack.

use std::cell::Ref;
use std::rc::Weak;

use palisade_engine_format::WallTime;
use palisade_engine_format::id::SegmentId;
use palisade_engine_format::pack::{PackEntry, Run};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::DiskError;
use palisade_engine_io::prefetch::prefetch;

use super::traffic_share::Traffic;
use crate::log::{AHEAD, Access, StoredLog};
use crate::parts::files::file_io::FileIo;
use crate::parts::journal::{
    BatchesInFile, BulkFile, Entry, EntryId, LONG_ENTRY_BYTES_MIN, LiveFrames,
};
use crate::parts::pack::Pacer;
use crate::parts::pack::writer::{NewPack, PackWriter, describe_entry};

/// The bytes that are prefetched of each entry's batches.
const PREFETCHED_BYTES: usize = 192;

/// One partition's share of a flush.
pub(super) struct Member {
    pub(super) log: Weak<StoredLog>,
    segment: SegmentId,
    oldest: EntryId,
    newest: EntryId,
    /// Once its entries are in the pack: their earliest time, and all of them as one run.
    packed: Option<(WallTime, Run)>,
    pub(super) traffic: Traffic,
}

impl Member {
    pub(super) fn new(
        log: Weak<StoredLog>,
        segment: SegmentId,
        oldest: EntryId,
        newest: EntryId,
    ) -> Self {
        Member { log, segment, oldest, newest, packed: None, traffic: Traffic::default() }
    }

    /// The earliest time, and all batches as one run.
    pub(super) fn packed(&self) -> &(WallTime, Run) {
        self.packed.as_ref().expect("the pack has every member")
    }

    fn note_packed(&mut self, first_time: WallTime, run: Run) {
        if run.bytes as usize >= LONG_ENTRY_BYTES_MIN {
            self.traffic.long_bytes += run.bytes;
            self.traffic.long_entries += 1;
        } else {
            self.traffic.short_bytes += run.bytes;
        }
        match &mut self.packed {
            None => self.packed = Some((first_time, run)),
            Some((earliest, all)) => {
                // Reads select packs by these times, which can decrease after a truncation: a
                // follower gives a rebuilt marker the latest time that it has seen.
                *earliest = first_time.min(all.last_time).min(run.last_time).min(*earliest);
                let last_time = all.last_time.max(run.last_time);
                let base_offset = all.base_offset;
                let bytes = all.bytes + run.bytes;
                *all = Run { base_offset, bytes, last_time, ..run };
            }
        }
    }
}

/// The entries of one flush.
pub(super) struct FlushPlan {
    pub(super) members: Vec<Member>,
    pub(super) bytes: u64,
    /// The flush takes no entry from this one on.
    pub(super) end: EntryId,
    /// The file that can become the pack. All its frames are durable.
    bulk: Option<BulkFile<AnyFile>>,
    /// An upper bound on the runs that the long entries in that file add to the members' own.
    extra_runs: usize,
    in_place_bytes: u64,
}

impl FlushPlan {
    pub(super) fn new(end: EntryId, bulk: Option<BulkFile<AnyFile>>) -> FlushPlan {
        FlushPlan { members: Vec::new(), bytes: 0, end, bulk, extra_runs: 0, in_place_bytes: 0 }
    }

    pub(super) fn add<O>(&mut self, member: Member, bytes: usize, frames: &LiveFrames<O>) {
        if let Some(bulk) = &self.bulk {
            let mut count = 0;
            let mut in_place = 0;
            for (_, entry) in frames.chain(member.newest, member.oldest) {
                count += 1;
                if bulk.position_of(entry).is_some() {
                    in_place += 1;
                    self.in_place_bytes += entry.bytes() as u64;
                }
            }
            // Copied entries make one run before, between and after the others.
            self.extra_runs += (count - 1).min(2 * in_place);
        }
        self.members.push(member);
        self.bytes += bytes as u64;
    }

    /// Sorts by segment in slices, because one sort of 50,000 members would hold up appends.
    pub(super) async fn sort(&mut self, pacer: &mut Pacer<'_>) {
        const SORTED_AT_ONCE: usize = 4096;
        let mut unsorted = vec![self.members.as_mut_slice()];
        while let Some(part) = unsorted.pop() {
            let count = part.len();
            if count <= SORTED_AT_ONCE {
                part.sort_unstable_by_key(|member| member.segment);
            } else {
                let (low, _, high) = part.select_nth_unstable_by_key(count / 2, |it| it.segment);
                unsorted.extend([low, high]);
            }
            pacer.step(count).await;
        }
    }

    /// Writes the sorted members as `pack`. Returns it with the bytes that were not copied. Only
    /// the first attempt uses the bulk file.
    pub(super) async fn write<'f, O: 'f>(
        &mut self,
        io: &FileIo,
        pack: &NewPack,
        frames: impl Fn() -> Ref<'f, LiveFrames<O>>,
    ) -> Result<(PackEntry, u64), DiskError> {
        let (mut writer, bulk) = self.open_writer(io, pack).await?;
        let mut entries = Vec::new();
        let mut pacer = Pacer::new(io.runtime.as_ref());
        for some in self.members.chunks_mut(AHEAD) {
            list_entries(&frames(), some, &mut entries);
            while let Some((at, id)) = entries.pop() {
                let evicted = {
                    let frames = frames();
                    let member = &mut some[at];
                    let entry = frames.entry(id);
                    let (first_time, run) = describe_entry(member.segment, &frames, entry);
                    member.note_packed(first_time, run);
                    if let Some(position) = bulk.as_ref().and_then(|it| it.position_of(entry)) {
                        writer.push_in_place(&Run { position, ..run });
                        None
                    } else if let Some(BatchesInFile { file, .. }) = entry.in_file() {
                        Some((file.clone(), run))
                    } else {
                        writer.push(&run, frames.batches(entry));
                        None
                    }
                };
                if let Some((file, run)) = evicted {
                    writer.push(&run, &read_back(io, &file, &run).await?);
                }
                if writer.is_write_due() {
                    writer.write().await?;
                }
                pacer.step(1).await;
            }
        }
        Ok((writer.finish(false).await?, bulk.map_or(0, |_| self.in_place_bytes)))
    }

    async fn open_writer<'a>(
        &mut self,
        io: &'a FileIo,
        pack: &'a NewPack,
    ) -> Result<(PackWriter<'a>, Option<BulkFile<AnyFile>>), DiskError> {
        let is_half_live = |bulk: &BulkFile<AnyFile>| {
            2 * self.in_place_bytes >= bulk.used().end.0 - bulk.used().start.0
        };
        if let Some(bulk) = self.bulk.take().filter(is_half_live) {
            let stretches = self.members.len() + self.extra_runs;
            let copied_bytes = self.bytes - self.in_place_bytes;
            let file = (&bulk.file, bulk.used());
            match PackWriter::adopt(io, pack, file, stretches, copied_bytes).await {
                Ok(Some(writer)) => return Ok((writer, Some(bulk))),
                Ok(None) => {}
                Err(error) => tracing::debug!(%error, "cannot link a bulk file; copying instead"),
            }
        }
        Ok((PackWriter::create(io, pack, self.members.len(), self.bytes).await?, None))
    }
}

/// Prepares the end of the flush for the members that come next. A log is loaded first, and a few
/// members later the memory that it points to.
pub(super) fn prefetch_members<O>(members: &[Member], frames: &LiveFrames<O>) {
    if let Some(member) = members.get(AHEAD) {
        StoredLog::prefetch(member.log.as_ptr(), Access::FinishFlush);
        prefetch(frames.entry(member.newest), size_of::<Entry<O>>());
    }
    if let Some(log) = members.get(AHEAD / 2).and_then(|member| member.log.upgrade()) {
        log.prefetch_listener();
    }
}

/// Reads a run from a bulk file. Any damage is copied with it, and a read of the pack reports that.
async fn read_back(io: &FileIo, file: &AnyFile, run: &Run) -> Result<Vec<u8>, DiskError> {
    let mut batches = Vec::with_capacity(run.bytes as usize);
    io.read(file, run.position.0..run.positions().end.0, &mut batches).await?;
    batches.resize(run.bytes as usize, 0);
    Ok(batches)
}

/// Lists the entries of `members`, each with its member's index, so that the first is last.
fn list_entries<O>(
    frames: &LiveFrames<O>,
    members: &mut [Member],
    entries: &mut Vec<(usize, EntryId)>,
) {
    members.iter().for_each(|member| prefetch(frames.entry(member.newest), 1));
    for (at, member) in members.iter_mut().enumerate().rev() {
        (member.packed, member.traffic) = (None, Traffic::default());
        for (id, entry) in frames.chain(member.newest, member.oldest) {
            if entry.in_file().is_none() {
                prefetch(frames.batches(entry).as_ptr(), PREFETCHED_BYTES);
            }
            entries.push((at, id));
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{Offset, Position};

    use super::*;

    #[test]
    fn packed_times_cover_entries_whose_times_decrease() {
        let segment = SegmentId(1);
        let mut member = Member::new(Weak::new(), segment, EntryId::FIRST, EntryId::FIRST);

        for (offset, time) in (0..).zip([50, 90, 20, 30].map(WallTime)) {
            let run = Run {
                segment,
                base_offset: Offset(offset),
                next_offset: Offset(offset + 1),
                position: Position(offset),
                bytes: 1,
                last_time: time,
                has_state: false,
            };
            member.note_packed(time, run);
        }

        let (earliest, all) = member.packed();
        assert_eq!((*earliest, all.last_time), (WallTime(20), WallTime(90)));
    }
}
