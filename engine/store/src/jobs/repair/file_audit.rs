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
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::pack::Run;
use palisade_engine_format::{ClosedSegment, SegmentState};
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation, Listed};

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
        let mut audits = Vec::from_iter(Audit::of_journal(store));
        self.rounds_without_packs += 1;
        if self.rounds_without_packs * PACKS_PER_ROUND >= store.packs.table.state().packs().len() {
            self.rounds_without_packs = 0;
            audits.extend(Audit::of_shared_files(store));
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
        audits.extend(logs.iter().filter_map(|log| Audit::of_partition(&log.upgrade()?)));
        if !audits.is_empty() {
            warn_if_failed(run_together(store, audits).await);
        }
    }
}

/// Lists all directories in one call, because each call wakes a helper thread and the shard.
async fn run_together(store: &Rc<Store>, audits: Vec<Audit>) -> Result<(), SharedError> {
    let directories = audits.iter().map(|audit| audit.directory.clone()).collect();
    let listings = store.env.disk.list_all(directories).await?;
    let mut pacer = Pacer::new(store.env.runtime.as_ref());
    for (audit, listed) in audits.into_iter().zip(listings) {
        if store.env.is_closing() {
            break;
        }
        let files = listed.as_ref().map_or(0, Vec::len);
        warn_if_failed(audit.compare(store, listed).await);
        pacer.step(files).await;
    }
    Ok(())
}

/// The audit of one directory, which is yet to be listed.
struct Audit {
    directory: PathBuf,
    needed: Needed,
}

/// The files that were needed before the listing.
enum Needed {
    /// With the least length of each.
    Journal(Vec<(PathBuf, u64)>),
    TableAndPacks(Vec<Weak<Pack>>),
    Segments(Weak<StoredLog>, Vec<ClosedSegment>),
}

impl Audit {
    fn of_journal(store: &Store) -> Option<Audit> {
        let files = store.journal.borrow().files(&store.env.directory);
        let directory = files.first()?.0.parent()?.to_owned();
        Some(Audit { directory, needed: Needed::Journal(files) })
    }

    fn of_shared_files(store: &Store) -> Option<Audit> {
        let table = &store.packs.table;
        table.exists().then(|| {
            let packs = table.state().packs().iter().map(Rc::downgrade).collect();
            Audit {
                directory: table.directory().path.clone(),
                needed: Needed::TableAndPacks(packs),
            }
        })
    }

    fn of_partition(log: &Rc<StoredLog>) -> Option<Audit> {
        let state = log.state.borrow();
        let segments: Vec<_> =
            state.segments.durable_parts().filter(|part| !part.is_packed()).collect();
        drop(state);
        (!segments.is_empty() && !log.has_ended()).then(|| Audit {
            directory: log.directory.to_path_buf(),
            needed: Needed::Segments(Rc::downgrade(log), segments),
        })
    }

    async fn compare(self, store: &Rc<Store>, listed: Listed) -> Result<(), SharedError> {
        let listing = Listing::from_result(listed)?;
        match self.needed {
            Needed::Journal(files) => audit_journal(store, &files, &listing),
            Needed::TableAndPacks(packs) => audit_table_and_packs(store, &packs, &listing).await?,
            Needed::Segments(log, segments) => {
                if let Some(log) = log.upgrade() {
                    audit_segments(&log, &segments, &listing);
                }
            }
        }
        Ok(())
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
fn audit_journal(store: &Rc<Store>, before: &[(PathBuf, u64)], listing: &Listing) {
    let files = store.journal.borrow().files(&store.env.directory);
    let is_lost = |file: &(PathBuf, u64)| before.contains(file) && listing.lacks(&file.0, file.1);
    if let Some((path, _)) = files.into_iter().find(is_lost) {
        tracing::error!(error = %lost(&path), "the shard has no journal until the next start");
        store.env.counters.lost_journals.add(1);
        store.submit_open_frame();
        let mut journal = store.journal.borrow_mut();
        journal.freeze();
        journal.free_sealed_frames();
        store.run_queue.push_journal();
    }
}

/// Checks the table and the packs. An open that lacks a pack calls this before it answers anything.
pub(crate) fn audit_shared_files(store: &Rc<Store>) -> LocalBoxFuture<'_, Result<(), SharedError>> {
    Box::pin(async move {
        let Some(audit) = Audit::of_shared_files(store) else { return Ok(()) };
        let listed = store.env.disk.list(&audit.directory).await;
        audit.compare(store, listed).await
    })
}

async fn audit_table_and_packs(
    store: &Store,
    before: &[Weak<Pack>],
    listing: &Listing,
) -> Result<(), SharedError> {
    let table = &store.packs.table;
    match table.restore_lost_copies(listing).await {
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
