//! What a partition does when the process runs short of file descriptors: it answers its callers
//! with an error and goes on later. A shortage never stops a log, because nothing was asked of the
//! device.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::partition::api::append::{AppendError, Durability, UnknownReason};
use crate::partition::log::PartitionLog;

/// Descriptors of the process that started partitions leave to rolls, checkpoints, reads and the
/// host program.
const RESERVED_FILES: u64 = 24;

/// The same for each shard, which also has a ring, a journal and the files of its runtime.
const RESERVED_FILES_PER_SHARD: u64 = 8;

/// The partitions of all engines of this process that keep a segment open for appends.
static STARTED: AtomicU64 = AtomicU64::new(0);

/// How many partitions may keep a segment open. Were they to take every descriptor, none of them
/// could roll.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileBudget {
    reserved_files: u64,
}

/// One partition's place in the budget, until it is dropped.
#[derive(Debug)]
struct Place(());

impl FileBudget {
    pub(crate) fn for_shards(shards: usize) -> FileBudget {
        FileBudget { reserved_files: RESERVED_FILES + RESERVED_FILES_PER_SHARD * shards as u64 }
    }

    /// The limit is read each time: the host program or an operator may change it.
    fn take_place(self) -> Option<Place> {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let places = limit - self.reserved_files.min(limit / 2);
        let started = STARTED.fetch_add(1, Ordering::Relaxed);
        let place = Place(());
        (started < places).then_some(place)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        STARTED.fetch_sub(1, Ordering::Relaxed);
    }
}

/// One partition's use of file descriptors.
#[derive(Debug, Default)]
pub(crate) struct OpenFiles {
    place: RefCell<Option<Place>>,
    /// Why work in the background last gave up waiting for a descriptor.
    shortage: RefCell<Option<Arc<DiskError>>>,
}

impl OpenFiles {
    /// Returns the shortage that was met since the last call, if any.
    pub(crate) fn take_shortage(&self) -> Option<Arc<DiskError>> {
        self.shortage.take()
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Takes a place in the budget before the first segment is opened. Without one the error is the
    /// system's own for a process at its limit.
    pub(crate) fn take_file_place(&self) -> Result<(), DiskError> {
        let Some(budget) = self.context.patience.file_budget() else { return Ok(()) };
        let mut place = self.open_files.place.borrow_mut();
        *place = place.take().or_else(|| budget.take_place());
        if place.is_some() {
            return Ok(());
        }
        let source = io::Error::from(rustix::io::Errno::MFILE);
        let error = DiskError::new(DiskOperation::Open, &self.directory, None, source);
        self.context.warn_of_files(&error);
        Err(error)
    }

    /// Closes the segments of a log that is not running, and gives its place back.
    pub(crate) fn release_files(&self) {
        let mut state = self.state.borrow_mut();
        state.active.iter_mut().for_each(|active| active.file = None);
        state.next.iter_mut().for_each(|next| next.file = None);
        self.open_files.place.take();
    }

    /// Answers every caller that waits for work which has found no descriptor in time. The work is
    /// tried again.
    pub(crate) fn answer_shortage(&self, error: DiskError) {
        let error = Arc::new(error);
        self.refuse_waiting(&AppendError::TooFewFiles { error: error.clone() });
        let mut stuck = Vec::new();
        let mut state = self.state.borrow_mut();
        if state.needs_roll {
            // These have offsets, and are written once the roll succeeds.
            for durability in [Durability::Accepted, Durability::Local, Durability::Committed] {
                stuck.extend(state.acks_of(durability).drain(..));
            }
        }
        drop(state);
        self.uncount_appends(stuck.len());
        for ack in stuck {
            let reason = UnknownReason::TooFewFiles(error.clone());
            let base_offset = Some(ack.appended.base_offset);
            ack.reply.send(Err(AppendError::Unknown { base_offset, reason }));
        }
        self.open_files.shortage.replace(Some(error));
        self.progress.notify_waiters();
    }
}
