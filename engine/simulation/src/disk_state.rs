//! The state of one simulated device: its directories, files and requests in flight, and the
//! effects of crashes on them.
//!
//! It applies requests at the instants that `storage` chooses, and knows nothing of tasks or time.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use fastrand::Rng;
use palisade_engine_format::id::{BLOCK_BYTES, BootId};

use crate::directories::{DirectoryTree, Entry, Inode};
use crate::faults::{FaultKind, FaultPlan};
use crate::file_content::{FileContent, PowerLoss};
use crate::latency;
use crate::request::{Answer, Completion, OpenFile, Request};
use palisade_engine_io::FailedSyncs;
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{DirectoryEntry, DiskError, DiskSpace, OpenMode, WriteMode};

/// The capacity of a device unless a test sets one.
const CAPACITY_BYTES_DEFAULT: u64 = 1 << 40;

/// If this environment variable is set, every operation is printed. Use it to debug one seed.
const TRACE: &str = "PALISADE_SIMULATION_TRACE";

/// The granularity at which a read can see part of a write in flight.
const SECTOR_BYTES: usize = 512;

/// A request that has been submitted and has not completed.
#[derive(Debug)]
pub(crate) struct Submitted {
    process: u64,
    request: Request,
    fault: Option<FaultKind>,
    /// The latest write number at submission. A sync covers the writes up to this number.
    horizon: u64,
    completion: Rc<Completion>,
}

/// A result and the completion that receives it.
pub(crate) type Answered = (Rc<Completion>, Result<Answer, DiskError>);

/// A device and the file system on it.
#[derive(Debug)]
pub(crate) struct DiskState {
    pub(crate) random: Rng,
    pub(crate) faults: FaultPlan,
    pub(crate) capacity_bytes: u64,
    /// The space that other programs use.
    pub(crate) foreign_bytes: u64,
    pub(crate) open_files_max: usize,
    /// The numbers of the handles dropped since the last `note_closed`.
    pub(crate) closed: Rc<RefCell<Vec<u64>>>,
    names: DirectoryTree,
    files: BTreeMap<Inode, FileContent>,
    /// Open files: the process and the inode.
    handles: HashMap<u64, (u64, Inode)>,
    submitted: BTreeMap<u64, Submitted>,
    /// Counts the power cuts.
    pub(crate) boot: BootId,
    /// The running process. All earlier ones are dead.
    process: u64,
    /// The failed syncs that the running process has seen.
    pub(crate) failed_syncs: Arc<FailedSyncs>,
    operations: u64,
    /// How many of the operations were syncs.
    syncs: u64,
    pub(crate) written_bytes: u64,
    pub(crate) read_bytes: u64,
    crash_at: Option<u64>,
    /// Whether the crash point was reached. No request completes after that.
    is_frozen: bool,
    crash_watchers: Vec<Waker>,
    last_number: u64,
    is_traced: bool,
}

impl DiskState {
    pub(crate) fn new(random: Rng) -> DiskState {
        DiskState {
            random,
            faults: FaultPlan::default(),
            capacity_bytes: CAPACITY_BYTES_DEFAULT,
            foreign_bytes: 0,
            open_files_max: usize::MAX,
            closed: Rc::default(),
            names: DirectoryTree::new(),
            files: BTreeMap::new(),
            handles: HashMap::new(),
            submitted: BTreeMap::new(),
            boot: BootId(0),
            process: 1,
            failed_syncs: Arc::default(),
            operations: 0,
            syncs: 0,
            written_bytes: 0,
            read_bytes: 0,
            crash_at: None,
            is_frozen: false,
            crash_watchers: Vec::new(),
            last_number: 0,
            is_traced: std::env::var_os(TRACE).is_some(),
        }
    }

    /// Returns a second device, in a state that a power cut could leave this one in now.
    pub(crate) fn snapshot(&mut self) -> DiskState {
        let mut copy = DiskState {
            names: self.names.clone(),
            files: self.files.clone(),
            boot: self.boot,
            last_number: self.last_number,
            ..DiskState::new(self.random.fork())
        };
        copy.lose_power(PowerLoss::Random);
        copy
    }

    fn trace(&self, line: impl FnOnce(u64) -> String) {
        if self.is_traced {
            eprintln!("{}", line(self.operations));
        }
    }

    pub(crate) fn process(&self) -> u64 {
        self.process
    }

    pub(crate) fn operations(&self) -> u64 {
        self.operations
    }

    pub(crate) fn syncs(&self) -> u64 {
        self.syncs
    }

    pub(crate) fn open_files(&mut self) -> usize {
        self.note_closed();
        self.handles.len()
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.submitted.len()
    }

    pub(crate) fn set_crash_at(&mut self, operation: Option<u64>) {
        self.crash_at = operation;
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.is_frozen
    }

    pub(crate) fn watch_crash(&mut self, waker: &Waker) {
        self.crash_watchers.push(waker.clone());
    }

    pub(crate) fn names(&self) -> &DirectoryTree {
        &self.names
    }

    pub(crate) fn content(&mut self, path: &Path) -> io::Result<&mut FileContent> {
        let entry = self.names.find(path)?;
        self.files.get_mut(&entry.inode).ok_or_else(|| io::ErrorKind::IsADirectory.into())
    }

    /// Renames durably, independently of any process.
    pub(crate) fn move_away(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let number = self.next_number();
        self.names.rename(number, from, to)?;
        self.names.sync_all(number);
        Ok(())
    }

    /// Submits a request. Returns its number and latency, or `None` if it will never complete.
    pub(crate) fn submit(
        &mut self,
        process: u64,
        request: Request,
        completion: Rc<Completion>,
    ) -> Option<(u64, Duration)> {
        if process != self.process || self.is_frozen {
            return None;
        }
        self.check_overlap(&request);
        self.operations += 1;
        self.syncs += u64::from(request.operation().is_sync());
        self.written_bytes += request.written_range().map_or(0, |(_, it)| it.end - it.start);
        if let Request::Read { buffer, .. } = &request {
            self.read_bytes += buffer.len() as u64;
        }
        self.trace(|number| {
            let operation = request.operation();
            let path = request.path().display();
            format!("{number} process {process}: {operation:?} {path} {:?}", request.position())
        });
        let fault = self.faults.next_match(request.operation(), request.path());
        let mut duration = latency::draw(&request, &mut self.random);
        match fault {
            Some(FaultKind::Delay(delay)) => duration += delay,
            Some(FaultKind::CacheLostReportedLate(delay)) => {
                self.lose_cache();
                duration += delay;
            }
            _ => {}
        }
        let number = self.next_number();
        let submitted = Submitted { process, request, fault, horizon: number, completion };
        self.submitted.insert(number, submitted);
        if self.crash_at.is_some_and(|crash_at| self.operations >= crash_at) {
            self.is_frozen = true;
            self.crash_watchers.drain(..).for_each(Waker::wake);
            return None;
        }
        (fault != Some(FaultKind::Hang)).then_some((number, duration))
    }

    /// Applies a request whose latency has elapsed. Returns `None` if the request is gone or the
    /// device is frozen.
    ///
    /// This is never inlined, because the instruction-count benchmark stops counting at this
    /// symbol.
    #[inline(never)]
    pub(crate) fn complete(&mut self, number: u64) -> Option<Answered> {
        if self.is_frozen {
            return None;
        }
        let submitted = self.submitted.remove(&number)?;
        let operation = submitted.request.operation();
        let position = submitted.request.position();
        let path = submitted.request.path().to_path_buf();
        let is_dead = submitted.process != self.process;
        let completion = submitted.completion;
        let error = submitted.fault.and_then(FaultKind::error);
        let answer = match error {
            Some(error) => {
                if submitted.fault == Some(FaultKind::CacheLost) {
                    self.lose_cache();
                }
                self.fail(submitted.request, submitted.horizon);
                Err(error)
            }
            None => self.apply(submitted.request, submitted.horizon, is_dead),
        };
        let answer = answer.map_err(|source| DiskError { operation, path, position, source });
        Some((completion, answer))
    }

    fn lose_cache(&mut self) {
        let number = self.next_number();
        let random = &mut self.random;
        self.files.values_mut().for_each(|file| file.lose_unsynced(number, random));
    }

    /// Kills the process but not the machine. Returns the operations in flight that still take
    /// effect, with their delays.
    ///
    /// Only writes land late, because the device completes them on its own. Every other operation
    /// runs on a thread of the process, and the directory lock is not released until the last
    /// thread has exited.
    pub(crate) fn kill_process(&mut self, late_max: Duration) -> Vec<(u64, Duration)> {
        let (left_behind, earlier): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.submitted)
                .into_iter()
                .partition(|(_, submitted)| submitted.process == self.process);
        self.submitted = earlier;
        let mut landings = Vec::new();
        for submitted in left_behind.into_values() {
            let is_hung = submitted.fault == Some(FaultKind::Hang);
            let is_write = matches!(submitted.request, Request::Write { .. });
            match self.random.u8(..4) {
                0 => {}
                _ if !is_write && is_hung => {}
                _ if !is_write => {
                    let _ = self.apply(submitted.request, submitted.horizon, true);
                }
                kind => {
                    // The write lands immediately, during the next process's recovery, or long
                    // after that process has started serving.
                    let late_max = late_max / [1, 1024, 32, 1][usize::from(kind)];
                    let nanoseconds = u64::try_from(late_max.as_nanos()).expect("short");
                    let late_by = Duration::from_nanos(self.random.u64(..=nanoseconds));
                    // Renumber the request, so that its original completion finds nothing.
                    let number = self.next_number();
                    if !is_hung {
                        landings.push((number, late_by));
                    }
                    self.submitted.insert(number, submitted);
                }
            }
        }
        self.trace(|number| format!("{number} process {} killed", self.process));
        self.start_next_process();
        landings
    }

    /// Returns the writes to `path` that killed processes left in flight and that will land.
    pub(crate) fn late_writes(&self, path: &Path) -> Vec<u64> {
        let Ok(entry) = self.names.find(path) else { return Vec::new() };
        let is_late = |submitted: &Submitted| {
            submitted.process != self.process
                && submitted.fault != Some(FaultKind::Hang)
                && matches!(&submitted.request,
                    Request::Write { file, .. } if file.inode == entry.inode)
        };
        self.submitted.iter().filter(|(_, it)| is_late(it)).map(|(number, _)| *number).collect()
    }

    /// Cuts the power. `loss` decides which unsynced changes survive, and no request stays in
    /// flight.
    pub(crate) fn lose_power(&mut self, loss: PowerLoss) {
        let loss = match (loss, self.random.u8(..8)) {
            (PowerLoss::Random, 0) => PowerLoss::LoseUnsynced,
            (PowerLoss::Random, 1) => PowerLoss::KeepUnsynced,
            (PowerLoss::Random, _) => PowerLoss::Mixed,
            (loss, _) => loss,
        };
        for (_, submitted) in std::mem::take(&mut self.submitted) {
            if loss != PowerLoss::LoseUnsynced && changes_the_medium(&submitted.request) {
                // Apply the request unsynced, so that the loss below decides how much of it
                // survives.
                let _ = self.apply(submitted.request, submitted.horizon, true);
            }
        }
        self.names.lose_power(loss, &mut self.random);
        for content in self.files.values_mut() {
            content.lose_power(loss, &mut self.random);
        }
        self.handles.clear();
        self.boot.0 += 1;
        self.trace(|number| format!("{number} power lost: {loss:?}"));
        self.start_next_process();
        self.collect();
    }

    fn start_next_process(&mut self) {
        let dead = self.process;
        self.handles.retain(|_, (process, _)| *process != dead);
        self.process += 1;
        self.failed_syncs = Arc::default();
        self.crash_at = None;
        self.is_frozen = false;
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn check_overlap(&self, request: &Request) {
        let Some((inode, range)) = request.written_range() else { return };
        for other in self.submitted.values().filter(|other| other.process == self.process) {
            let Some((other_inode, other_range)) = other.request.written_range() else { continue };
            assert!(
                inode != other_inode
                    || range.end <= other_range.start
                    || other_range.end <= range.start,
                "{}: a write of {range:?} while one of {other_range:?} is in flight",
                request.path().display(),
            );
        }
    }

    fn apply(&mut self, request: Request, horizon: u64, is_dead: bool) -> io::Result<Answer> {
        let number = self.next_number();
        match request {
            Request::Open { path, mode } => return self.open(number, &path, mode),
            Request::Read { file, buffer, position } => {
                return Ok(Answer::Read(self.read(file.inode, buffer, position.0)));
            }
            Request::Write { file, bytes, position, mode } => {
                let bytes = bytes.as_slice();
                self.check_space(file.inode, position.0, bytes.len())?;
                let Some(content) = self.files.get_mut(&file.inode) else {
                    return Ok(Answer::Done);
                };
                content.write(number, position.0, bytes);
                // A dead process's write is never acknowledged, so the worst case is that it is not
                // durable.
                if mode == WriteMode::Durable && !is_dead {
                    content.make_range_durable(number, position.0, bytes.len());
                }
            }
            Request::Sync { file } => {
                if let Some(content) = self.files.get_mut(&file.inode) {
                    content.sync(horizon);
                }
            }
            Request::SyncInPlace { files } => {
                for file in files {
                    if let Some(content) = self.files.get_mut(&file.inode) {
                        content.sync_in_place(horizon);
                    }
                }
            }
            Request::Length { file } => {
                return Ok(Answer::Length(self.files[&file.inode].length_bytes()));
            }
            Request::SetLength { file, length_bytes } => {
                if let Some(content) = self.files.get_mut(&file.inode) {
                    content.set_length(number, length_bytes);
                }
            }
            Request::Allocate { file, length_bytes } => {
                self.allocate(number, &file, length_bytes)?
            }
            Request::CreateDirectory { path } => self.names.create_directory(number, &path)?,
            Request::ReadFile { path } => return Ok(Answer::Content(self.read_file(&path)?)),
            Request::List { path } => {
                return Ok(Answer::Entries(self.list(&path)?));
            }
            Request::Rename { from, to } => self.names.rename(number, &from, &to)?,
            Request::Link { from, to } => self.names.link(number, &from, &to)?,
            Request::Remove { path, is_directory } => {
                self.names.remove(number, &path, is_directory)?;
            }
            Request::SyncDirectory { path } => {
                let directory = self.names.directory(&path)?;
                self.names.sync(horizon, directory);
                self.collect();
            }
            Request::SyncAll { files } => {
                for file in files {
                    self.names.find(&file)?;
                }
                self.files.values_mut().for_each(|content| content.sync(horizon));
                self.names.sync_all(horizon);
                self.collect();
            }
            Request::Space { path } => {
                self.names.find(&path)?;
                return Ok(Answer::Space(self.space()));
            }
        }
        Ok(Answer::Done)
    }

    fn allocate(&mut self, number: u64, file: &OpenFile, length_bytes: u64) -> io::Result<()> {
        self.check_space(file.inode, 0, usize::try_from(length_bytes).map_err(io::Error::other)?)?;
        if let Some(content) = self.files.get_mut(&file.inode) {
            content.allocate(number, length_bytes);
        }
        Ok(())
    }

    /// Applies the partial effects of a failed operation.
    fn fail(&mut self, request: Request, horizon: u64) {
        let number = self.next_number();
        match request {
            Request::Write { file, bytes, position, .. } => {
                if let Some(content) = self.files.get_mut(&file.inode) {
                    let random = &mut self.random;
                    content.write_in_part(number, position.0, bytes.as_slice(), random);
                }
            }
            Request::Sync { file } => {
                if let Some(content) = self.files.get_mut(&file.inode) {
                    content.fail_sync(horizon, &mut self.random);
                }
            }
            Request::SyncInPlace { files } => {
                for file in files {
                    if let Some(content) = self.files.get_mut(&file.inode) {
                        content.fail_sync(horizon, &mut self.random);
                    }
                }
            }
            Request::SyncDirectory { path } => {
                if let Ok(directory) = self.names.directory(&path) {
                    self.names.fail_sync(horizon, directory, &mut self.random);
                }
            }
            // A failed `SyncAll` does not say which file is affected; syncing each file finds out.
            _ => {}
        }
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirectoryEntry>> {
        let entries = self.names.list(path)?.into_iter();
        let entries = entries.map(|(name, Entry { inode, is_directory })| {
            let length_bytes = self.files.get(&inode).map_or(0, FileContent::length_bytes);
            DirectoryEntry { name, is_directory, length_bytes, file_system: 0 }
        });
        Ok(entries.collect())
    }

    fn read_file(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        if self.open_files() >= self.open_files_max {
            return Err(rustix::io::Errno::MFILE.into());
        }
        let inode = self.names.find(path)?.inode;
        let length_bytes = self.content(path)?.length_bytes();
        self.land_in_part(inode, 0..length_bytes);
        let length = usize::try_from(length_bytes).map_err(io::Error::other)?;
        let mut bytes = vec![0; length];
        self.content(path)?.read(0, &mut bytes);
        Ok(bytes)
    }

    fn open(&mut self, number: u64, path: &Path, mode: OpenMode) -> io::Result<Answer> {
        if self.open_files() >= self.open_files_max {
            return Err(rustix::io::Errno::MFILE.into());
        }
        let inode = match mode {
            OpenMode::CreateNew => {
                let inode = self.names.create_file(number, path)?;
                self.files.insert(inode, FileContent::default());
                inode
            }
            OpenMode::Read | OpenMode::Write => {
                let entry = self.names.find(path)?;
                if entry.is_directory {
                    return Err(io::ErrorKind::IsADirectory.into());
                }
                entry.inode
            }
        };
        self.handles.insert(number, (self.process, inode));
        Ok(Answer::Opened(OpenFile {
            handle: number,
            inode,
            path: path.to_path_buf(),
            is_writable: mode != OpenMode::Read,
            has_one_name: mode == OpenMode::Write && self.names.count_names(inode) == 1,
            is_prewritten: self.files.get(&inode).is_none_or(FileContent::is_prewritten).into(),
            closed: self.closed.clone(),
        }))
    }

    fn read(&mut self, inode: Inode, mut buffer: Extent, position: u64) -> Extent {
        self.land_in_part(inode, position..position + buffer.len() as u64);
        let count = self.files.get(&inode).map_or(0, |c| c.read(position, buffer.as_mut_slice()));
        buffer.truncate(count);
        buffer
    }

    /// Lets a read see a random subset of the sectors of writes in flight. A sector that was seen
    /// once has landed: later reads see it, and a later sync covers it.
    fn land_in_part(&mut self, inode: Inode, read: std::ops::Range<u64>) {
        let number = self.next_number();
        let Some(content) = self.files.get_mut(&inode) else { return };
        for other in self.submitted.values() {
            let Request::Write { file, bytes, position, .. } = &other.request else { continue };
            if file.inode != inode {
                continue;
            }
            let blocks = bytes.as_slice().chunks(BLOCK_BYTES);
            for (start, block) in (position.0..).step_by(BLOCK_BYTES).zip(blocks) {
                let end = start + BLOCK_BYTES as u64;
                if start >= read.end || end <= read.start || end > content.length_bytes() {
                    continue;
                }
                let mut landed = vec![0; BLOCK_BYTES];
                content.read(start, &mut landed);
                let old = landed.clone();
                let sectors = landed.chunks_mut(SECTOR_BYTES).zip(block.chunks(SECTOR_BYTES));
                for (landed, sector) in sectors {
                    if self.random.bool() {
                        landed.copy_from_slice(sector);
                    }
                }
                if landed != old {
                    content.write(number, start, &landed);
                }
            }
        }
    }

    fn check_space(&self, inode: Inode, position: u64, length: usize) -> io::Result<()> {
        let Some(content) = self.files.get(&inode) else { return Ok(()) };
        let needed_bytes = content.bytes_to_allocate(position, length);
        if needed_bytes > 0 && needed_bytes > self.space().available_bytes {
            return Err(rustix::io::Errno::NOSPC.into());
        }
        Ok(())
    }

    pub(crate) fn space(&self) -> DiskSpace {
        let used: u64 = self.files.values().map(FileContent::allocated_bytes).sum();
        DiskSpace {
            available_bytes: self.capacity_bytes.saturating_sub(used + self.foreign_bytes),
            total_bytes: self.capacity_bytes,
        }
    }

    fn note_closed(&mut self) {
        for handle in self.closed.borrow_mut().drain(..) {
            self.handles.remove(&handle);
        }
    }

    /// Frees the files that are neither linked nor open.
    fn collect(&mut self) {
        self.note_closed();
        let live = self.names.collect();
        let handles = &self.handles;
        self.files.retain(|inode, _| {
            live.contains(inode) || handles.values().any(|(_, open)| open == inode)
        });
    }
}

fn changes_the_medium(request: &Request) -> bool {
    match request {
        Request::Write { .. }
        | Request::SetLength { .. }
        | Request::Allocate { .. }
        | Request::CreateDirectory { .. }
        | Request::Rename { .. }
        | Request::Link { .. }
        | Request::Remove { .. } => true,
        Request::Open { mode, .. } => *mode == OpenMode::CreateNew,
        _ => false,
    }
}
