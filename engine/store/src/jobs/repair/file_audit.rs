//! Checks that the files which a shard relies on exist and are long enough: at open, and every few
//! seconds. A write to a deleted file succeeds, so nothing else would notice.
//!
//! A file counts as lost only if it was needed both before and after its directory was listed.
//!
//! A round covers at most 512 of the partitions without an open segment file. inotify would miss
//! changes while the node is down, need a watch per partition, and bypass the `Disk` trait.

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::pack::Run;
use palisade_engine_format::{ClosedSegment, SegmentState};
use palisade_engine_io::disk::{DiskError, DiskOperation};

use crate::log::StoredLog;
use crate::parts::files::error::SharedError;
use crate::parts::files::listing::Listing;
use crate::parts::pack::{Pacer, Pack};
use crate::parts::segment::segment_path;
use crate::store::Store;

/// The seconds between two rounds.
const ROUND_BEATS: u32 = 5;

/// The partitions without an open segment file that one round visits.
const IDLE_PER_ROUND_MAX: usize = 512;

/// The packs that one round visits on average. More are listed only every few rounds.
const PACKS_PER_ROUND: usize = 4096;

/// The periodic audit of one shard.
pub(crate) struct FileAudit {
    /// The partitions that the next rounds visit.
    unvisited: Vec<Weak<StoredLog>>,
    rounds_without_packs: usize,
}

impl FileAudit {
    /// Audits the shard until it closes.
    pub(crate) fn start(store: &Rc<Store>) {
        let shard = Rc::downgrade(store);
        let beat = store.beat.clone();
        store.env.runtime.spawn(Box::pin(async move {
            let mut audit = FileAudit { unvisited: Vec::new(), rounds_without_packs: 0 };
            loop {
                beat.wait(ROUND_BEATS).await;
                let Some(store) = shard.upgrade().filter(|it| !it.env.is_closing()) else { return };
                audit.run_round(&store).await;
            }
        }));
    }

    async fn run_round(&mut self, store: &Rc<Store>) {
        warn_if_failed(audit_journal(store).await);
        self.rounds_without_packs += 1;
        if self.rounds_without_packs * PACKS_PER_ROUND >= store.packs.table.state().packs().len() {
            self.rounds_without_packs = 0;
            warn_if_failed(audit_shared_files(store).await);
        }
        if self.unvisited.is_empty() {
            self.unvisited = store.members.all().iter().map(Rc::downgrade).collect();
        }
        let mut logs =
            self.unvisited.split_off(self.unvisited.len().saturating_sub(IDLE_PER_ROUND_MAX));
        logs.retain(|log| {
            log.upgrade().is_some_and(|it| it.files.has_directory() && !it.files.is_hot())
        });
        logs.extend(store.hot.all());
        for log in logs.iter().filter_map(Weak::upgrade).take_while(|_| !store.env.is_closing()) {
            warn_if_failed(audit_partition(&log).await);
        }
    }
}

fn warn_if_failed(result: Result<(), SharedError>) {
    if let Err(error) = result {
        tracing::warn!(%error, "cannot check for lost files; retrying later");
    }
}

fn lost(path: &Path) -> Arc<DiskError> {
    let source =
        io::Error::new(io::ErrorKind::NotFound, "it was deleted or truncated while in use");
    Arc::new(DiskError::new(DiskOperation::Write, path, None, source))
}

/// Stops using a journal that has lost a file. Its entries are still in memory, and are written to
/// packs and segments.
async fn audit_journal(store: &Rc<Store>) -> Result<(), SharedError> {
    let files = || store.journal.borrow().files(&store.env.directory);
    let before = files();
    let Some(directory) = before.first().and_then(|(path, _)| path.parent()) else { return Ok(()) };
    let listing = Listing::read(&store.env.disk, directory).await?;
    let found = files().into_iter().find(|it| before.contains(it) && listing.lacks(&it.0, it.1));
    if let Some((path, _)) = found.filter(|_| !store.env.is_closing()) {
        tracing::error!(error = %lost(&path), "the shard has no journal until the next start");
        store.env.counters.lost_journals.add(1);
        store.submit_open_frame();
        let mut journal = store.journal.borrow_mut();
        journal.freeze();
        journal.free_sealed_frames();
        store.run_queue.push_journal();
    }
    Ok(())
}

/// Checks the table and the packs. An open that lacks a pack calls this before it answers anything.
pub(crate) fn audit_shared_files(store: &Store) -> LocalBoxFuture<'_, Result<(), SharedError>> {
    Box::pin(async move {
        let table = &store.packs.table;
        if !table.exists() {
            return Ok(());
        }
        let before: Vec<_> = table.state().packs().iter().map(Rc::downgrade).collect();
        let listing = Listing::read(&store.env.disk, &table.directory().path).await?;
        match table.restore_lost_copies(&listing).await {
            // No promise and no new segment can become durable any more.
            Err(error) if error.is_missing() => {
                let error = lost(&table.directory().path);
                store.members.all().iter().for_each(|log| log.stop(error.clone()));
                return Ok(());
            }
            restored => restored?,
        }
        let length_of = |pack: &Pack| listing.length_bytes(&pack.path).unwrap_or(0);
        let has_shrunk = |pack: &Rc<Pack>| {
            length_of(pack) < pack.reported_bytes.get().unwrap_or(pack.entry.data.end.0)
                && table.state().packs().iter().any(|named| Rc::ptr_eq(named, pack))
        };
        let shrunk: Vec<_> = before.iter().filter_map(Weak::upgrade).filter(has_shrunk).collect();
        if shrunk.is_empty() {
            return Ok(());
        }
        for pack in &shrunk {
            tracing::error!(path = %pack.path.display(), "a pack is missing or too short");
            pack.reported_bytes.set(Some(length_of(pack)));
            // A repair would otherwise find the records intact, through the open file.
            store.packs.reader.close(pack.entry.id);
        }
        let reported = report_incomplete_segments(store).await;
        reported.inspect_err(|_| shrunk.iter().for_each(|pack| pack.reported_bytes.set(None)))
    })
}

/// The offsets of a segment that have not been trimmed.
fn live_offsets(log: &StoredLog, part: &ClosedSegment) -> Range<Offset> {
    part.base_offset.max(log.offsets.start())..part.end_offset
}

/// Finds the packed segments that lack records. The index of a lost pack is gone with it, so this
/// counts the records in all the others.
async fn report_incomplete_segments(store: &Store) -> Result<(), SharedError> {
    let packs = &store.packs;
    let logs = store.members.all();
    let count = |offsets: Range<Offset>| offsets.end.0.saturating_sub(offsets.start.0);
    let mut lacking: HashMap<SegmentId, (Range<Offset>, u64)> = HashMap::new();
    for log in &logs {
        for part in log.state.borrow().segments.durable_parts().filter(|it| it.is_packed()) {
            let offsets = live_offsets(log, &part);
            lacking.insert(part.segment, (offsets.clone(), count(offsets)));
        }
    }
    let listed = packs.table.state().packs().to_vec();
    for pack in listed {
        let length_bytes = pack.reported_bytes.get().unwrap_or(u64::MAX);
        let subtract = |run: Run| {
            if let Some((live, records)) = lacking.get_mut(&run.segment)
                && run.positions().end.0 <= length_bytes
            {
                let found = count(run.base_offset.max(live.start)..run.next_offset.min(live.end));
                *records = records.saturating_sub(found);
            }
        };
        match packs.reader.for_each_run(&pack, subtract).await {
            Err(error) if error.is_inconclusive() => return Err(error),
            // The records behind an unreadable index stay among the lacking ones.
            _ => {}
        }
    }
    let mut pacer = Pacer::new(store.env.runtime.as_ref());
    for log in logs {
        let lacks =
            |it: &ClosedSegment| lacking.get(&it.segment).is_some_and(|(_, records)| *records > 0);
        for part in log.state.borrow().segments.durable_parts().filter(lacks) {
            log.report_loss(part.segment);
        }
        pacer.step(1).await;
    }
    Ok(())
}

async fn audit_partition(log: &StoredLog) -> Result<(), SharedError> {
    let before = segment_files(log);
    if !before.is_empty() && !log.has_ended() {
        audit_segments(log, &before, &Listing::read(&log.store.env.disk, &log.directory).await?);
    }
    Ok(())
}

/// The segments of a log that have files of their own.
fn segment_files(log: &StoredLog) -> Vec<ClosedSegment> {
    log.state.borrow().segments.durable_parts().filter(|it| !it.is_packed()).collect()
}

/// Has the lost ones among `segments` repaired. If one of them takes appends, the log stops.
pub(crate) fn audit_segments(log: &StoredLog, segments: &[ClosedSegment], listing: &Listing) {
    for part in segments {
        let path = segment_path(&log.directory, part.segment);
        // A quarantined range at the end of a segment may have no blocks.
        let bytes_min = if part.state == SegmentState::Healthy { part.end_position.0 } else { 0 };
        if !listing.lacks(&path, bytes_min)
            || log.has_ended()
            || !log.state.borrow().segments.contains(part)
        {
            continue;
        }
        if log.state.borrow().segments.find_written(part.segment).is_some() {
            log.stop(lost(&path));
        } else if !live_offsets(log, part).is_empty() {
            log.report_loss(part.segment);
        }
    }
}
