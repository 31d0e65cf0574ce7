//! The simulated device and its test controls. It outlives processes, and a test can cut its power,
//! inject faults and inspect it.
//!
//! The engine accesses it through a [`SimulatedDisk`].

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use palisade_engine_format::id::{BootId, Position};

use crate::disk::SimulatedDisk;
use crate::disk_state::DiskState;
use crate::faults::{Fault, FaultKind};
use crate::file_content::PowerLoss;
use crate::request::{Answer, Completion, Request};
use crate::runtime::{Scheduler, SimulatedRuntime};
use palisade_engine_io::arena::Arena;
use palisade_engine_io::disk::{DiskError, DiskOperation, DiskSpace};
use palisade_engine_io::runtime::LocalFuture;

/// How long after the death of its process a write may still land.
const LATE_LANDING_MAX: Duration = Duration::from_millis(100);

/// A device with a file system. `Clone` shares it.
#[derive(Clone, Debug)]
pub struct SimulatedStorage {
    shared: Rc<Shared>,
}

#[derive(Debug)]
struct Shared {
    scheduler: Rc<Scheduler>,
    state: RefCell<DiskState>,
    /// While the device hangs, the operations that would have completed.
    held: RefCell<Option<Vec<u64>>>,
}

/// Makes the device complete no operation, or lets it continue with those that have waited.
pub fn set_hung(storage: &SimulatedStorage, is_hung: bool) {
    let held = &storage.shared.held;
    if is_hung {
        held.borrow_mut().get_or_insert_default();
    } else {
        held.take().into_iter().flatten().for_each(|number| storage.complete(number));
    }
}

impl SimulatedStorage {
    /// Creates a device with an empty root directory.
    #[must_use]
    pub fn new(runtime: &SimulatedRuntime) -> SimulatedStorage {
        let scheduler = runtime.scheduler();
        let state = RefCell::new(DiskState::new(scheduler.fork_random()));
        SimulatedStorage { shared: Rc::new(Shared { scheduler, state, held: RefCell::default() }) }
    }

    /// Takes a crash-consistent snapshot, like that of a virtual machine's disk.
    pub(crate) fn snapshot(&self) -> SimulatedStorage {
        let state = RefCell::new(self.shared.state.borrow_mut().snapshot());
        SimulatedStorage {
            shared: Rc::new(Shared {
                scheduler: self.shared.scheduler.clone(),
                state,
                held: RefCell::default(),
            }),
        }
    }

    /// Returns a disk on this device for the running process.
    ///
    /// Each shard of a process has its own disk and arena. After
    /// [`kill_process`](Self::kill_process) or [`lose_power`](Self::lose_power), operations on
    /// earlier disks never complete.
    #[must_use]
    pub fn disk(&self, arena: Arena) -> SimulatedDisk {
        let state = self.shared.state.borrow();
        SimulatedDisk::new(self.clone(), state.process(), arena, state.failed_syncs.clone())
    }

    /// Kills the process but not the machine. Completed writes stay readable. Each operation in
    /// flight takes effect immediately, late (possibly while the next process runs), or never.
    pub fn kill_process(&self) {
        let landings = self.shared.state.borrow_mut().kill_process(LATE_LANDING_MAX);
        for (number, late_by) in landings {
            self.complete_after(number, late_by);
        }
    }

    /// Cuts the power. `loss` selects which unsynced data and directory changes survive.
    pub fn lose_power(&self, loss: PowerLoss) {
        self.shared.state.borrow_mut().lose_power(loss);
    }

    /// Completes the writes to `path` that killed processes left in flight, as waiting for them
    /// would. Until then a read may see only some of their sectors.
    pub(crate) fn land_late_writes(&self, path: &Path) {
        let late = self.shared.state.borrow().late_writes(path);
        for number in late {
            // The process that submitted the write is gone, so its answer has no receiver.
            let answered = self.shared.state.borrow_mut().complete(number);
            drop(answered);
        }
    }

    pub(crate) fn boot(&self) -> BootId {
        self.shared.state.borrow().boot
    }

    /// Returns the number of operations submitted since the device was created.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.shared.state.borrow().operations()
    }

    /// Returns the number of file, directory and file system syncs among those operations.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.shared.state.borrow().syncs()
    }

    /// Returns the total size of the writes among those operations.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.shared.state.borrow().written_bytes
    }

    /// Returns the total size of the reads from open files among those operations.
    #[must_use]
    pub fn read_bytes(&self) -> u64 {
        self.shared.state.borrow().read_bytes
    }

    /// Freezes the device at the operation with this number, as counted by
    /// [`operations`](Self::operations).
    ///
    /// That operation and all others in flight never complete. Wait for [`crashed`](Self::crashed),
    /// then call [`kill_process`](Self::kill_process) or [`lose_power`](Self::lose_power) to
    /// unfreeze the device.
    pub fn crash_at(&self, operation: u64) {
        self.shared.state.borrow_mut().set_crash_at(Some(operation));
    }

    /// Cancels a crash point that has not been reached.
    pub fn cancel_crash(&self) {
        self.shared.state.borrow_mut().set_crash_at(None);
    }

    /// Resolves when the crash point has been reached.
    #[must_use]
    pub fn crashed(&self) -> LocalFuture<()> {
        let storage = self.clone();
        Box::pin(std::future::poll_fn(move |context| {
            let mut state = storage.shared.state.borrow_mut();
            if state.is_frozen() {
                return Poll::Ready(());
            }
            state.watch_crash(context.waker());
            Poll::Pending
        }))
    }

    /// Returns whether the crash point has been reached.
    #[must_use]
    pub fn has_crashed(&self) -> bool {
        self.shared.state.borrow().is_frozen()
    }

    /// Plans a fault.
    pub fn inject(&self, fault: Fault) {
        self.shared.state.borrow_mut().faults.add(fault);
    }

    /// Makes the next sync of a file fail with EIO. Later syncs succeed.
    pub fn fail_sync_once(&self, path: &Path) {
        self.inject(Fault::new(DiskOperation::Sync, FaultKind::Io).under(path));
    }

    /// Removes all pending faults.
    pub fn clear_faults(&self) {
        self.shared.state.borrow_mut().faults.clear();
    }

    /// Sets the size of the file system. Holes use no space.
    pub fn set_capacity_bytes(&self, capacity_bytes: u64) {
        self.shared.state.borrow_mut().capacity_bytes = capacity_bytes;
    }

    /// Sets how much of the file system other programs use.
    pub fn set_foreign_bytes(&self, foreign_bytes: u64) {
        self.shared.state.borrow_mut().foreign_bytes = foreign_bytes;
    }

    /// Returns the free and total space.
    #[must_use]
    pub fn space(&self) -> DiskSpace {
        self.shared.state.borrow().space()
    }

    /// Lets the running process hold at most `files_max` files open (EMFILE).
    pub fn set_open_files_max(&self, files_max: usize) {
        self.shared.state.borrow_mut().open_files_max = files_max;
    }

    /// Counts the files that the running process holds open.
    #[must_use]
    pub fn open_files(&self) -> usize {
        self.shared.state.borrow_mut().open_files()
    }

    /// Counts the operations in flight, those of dead processes included.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.shared.state.borrow().in_flight()
    }

    /// Returns every file under `directory`, sorted by path.
    #[must_use]
    pub fn files(&self, directory: &Path) -> Vec<PathBuf> {
        let state = self.shared.state.borrow();
        let mut files = Vec::new();
        let mut visit = vec![directory.to_path_buf()];
        while let Some(directory) = visit.pop() {
            for (name, entry) in state.names().list(&directory).unwrap_or_default() {
                let path = directory.join(name);
                if entry.is_directory { visit.push(path) } else { files.push(path) }
            }
        }
        files.sort();
        files
    }

    /// Returns the file's currently visible content.
    ///
    /// # Errors
    ///
    /// The file does not exist.
    ///
    /// # Panics
    ///
    /// If the file does not fit in memory.
    pub fn read_file(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut state = self.shared.state.borrow_mut();
        let content = state.content(path)?;
        let length = usize::try_from(content.length_bytes()).expect("it fits memory");
        let mut bytes = vec![0; length];
        content.read(0, &mut bytes);
        Ok(bytes)
    }

    /// Overwrites bytes of a file, durably, as a bad device would.
    ///
    /// # Errors
    ///
    /// There is no such file.
    pub fn corrupt(&self, path: &Path, position: Position, bytes: &[u8]) -> io::Result<()> {
        self.shared.state.borrow_mut().content(path)?.corrupt(position.0, bytes);
        Ok(())
    }

    /// Flips the lowest bit of one byte of a file, durably.
    ///
    /// # Errors
    ///
    /// There is no such file, or no such byte in it.
    pub fn flip_bit(&self, path: &Path, position: Position) -> io::Result<()> {
        let bytes = self.read_file(path)?;
        let index = usize::try_from(position.0).unwrap_or(usize::MAX);
        let byte = *bytes.get(index).ok_or(io::ErrorKind::UnexpectedEof)?;
        self.corrupt(path, position, &[byte ^ 1])
    }

    /// Durably truncates a file, or extends it with zeros.
    ///
    /// # Errors
    ///
    /// The file does not exist.
    pub fn cut(&self, path: &Path, length_bytes: u64) -> io::Result<()> {
        self.shared.state.borrow_mut().content(path)?.corrupt_length(length_bytes);
        Ok(())
    }

    /// Durably renames a file or directory behind the engine's back, as an operator might.
    ///
    /// # Errors
    ///
    /// The source does not exist, or the target cannot be replaced.
    pub fn move_away(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.shared.state.borrow_mut().move_away(from, to)
    }

    /// Performs one operation for a process. Dropping the future does not cancel the operation.
    pub(crate) async fn perform(
        &self,
        process: u64,
        request: Request,
        has_latency: bool,
    ) -> Result<Answer, DiskError> {
        let completion = Rc::<Completion>::default();
        let submitted = self.shared.state.borrow_mut().submit(process, request, completion.clone());
        match submitted {
            Some((number, duration)) if has_latency => self.complete_after(number, duration),
            Some((number, _)) => self.complete(number),
            None => {}
        }
        std::future::poll_fn(|context| completion.poll(context)).await
    }

    fn complete_after(&self, number: u64, duration: Duration) {
        let storage = self.clone();
        self.shared.scheduler.call_after(duration, move || {
            match &mut *storage.shared.held.borrow_mut() {
                Some(held) => held.push(number),
                None => storage.complete(number),
            }
        });
    }

    fn complete(&self, number: u64) {
        let answered = self.shared.state.borrow_mut().complete(number);
        if let Some((completion, answer)) = answered {
            completion.fill(answer);
        }
    }
}
