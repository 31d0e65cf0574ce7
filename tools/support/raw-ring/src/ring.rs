//! A bare io_uring loop over one pre-written file, which shows the best that the device can do.
//!
//! It uses registered buffers, a registered file, `O_DIRECT` and one thread. It keeps `depth`
//! operations in flight and replaces each as soon as it completes. It does no framing, checksums or
//! bookkeeping, so it is an upper bound for a log that does the same I/O.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use io_uring::{IoUring, cqueue, opcode, squeue, types};
use memmap2::{Advice, MmapMut};
use palisade_engine::id::BLOCK_BYTES;
use palisade_engine_store::{UNDURABLE_SYNCS_MAX, UNSYNCED_BYTES_MAX};
use rustix::fs::OFlags;
use rustix::io::{Errno, ReadWriteFlags};

use crate::stopwatch::Stopwatch;

/// The unit in which files are pre-written.
const CHUNK_BYTES: usize = 1 << 20;
/// The size of the source buffer for copying runs, which is one batch of the benchmarks.
const SOURCE_BYTES: usize = 64 << 10;
/// The maximum number of operations in flight.
pub const DEPTH_MAX: u32 = 64;

#[derive(Clone)]
#[repr(align(4096))]
struct Block([u8; BLOCK_BYTES]);

/// The kind of operation in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RawOperation {
    /// A write that completes once it is durable (`RWF_DSYNC`).
    WriteDurable,
    /// A write, not synced.
    Write,
    /// A read.
    Read,
}

/// One run: `count` operations of `bytes` each, `depth` of them in flight.
#[derive(Clone, Copy, Debug)]
pub struct RawWork {
    /// The kind of operation.
    pub operation: RawOperation,
    /// The size of one operation, a multiple of the block size.
    pub bytes: usize,
    /// The number of operations in flight.
    pub depth: u32,
    /// The total number of operations.
    pub count: u64,
}

/// The results of a run.
#[derive(Debug)]
pub struct RawRun {
    /// The time from the first submission to the last completion.
    pub elapsed: Duration,
    /// The latency of each operation, in order of completion.
    pub latencies: Vec<Duration>,
    /// The bytes read or written.
    pub bytes: u64,
}

impl RawRun {
    /// Returns the rate in MB/s (10^6 bytes).
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
    pub fn mb_per_s(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.elapsed.as_secs_f64()
    }
}

/// A fully allocated file opened with `O_DIRECT`, and the position of the next operation.
#[derive(Debug)]
pub struct RawFile {
    file: File,
    path: PathBuf,
    length_bytes: u64,
    position: u64,
}

impl RawFile {
    /// Creates a file of `length_bytes` with every block written and synced, so that later writes
    /// change no metadata.
    ///
    /// # Errors
    ///
    /// Returns any I/O error.
    ///
    /// # Panics
    ///
    /// If the length is not a multiple of 1 MiB.
    pub fn prewritten(path: &Path, length_bytes: u64) -> io::Result<RawFile> {
        assert!(length_bytes.is_multiple_of(CHUNK_BYTES as u64));
        let file = create(path)?;
        let chunk = noise(CHUNK_BYTES);
        for position in (0..length_bytes).step_by(CHUNK_BYTES) {
            file.write_all_at(as_bytes(&chunk), position)?;
        }
        file.sync_all()?;
        Ok(RawFile { file, path: path.to_owned(), length_bytes, position: 0 })
    }

    /// Creates a file whose blocks are allocated but have never been written, like those that a
    /// growing log writes to.
    ///
    /// # Errors
    ///
    /// Returns any I/O error.
    pub fn allocated(path: &Path, length_bytes: u64) -> io::Result<RawFile> {
        let file = create(path)?;
        rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, length_bytes)?;
        file.sync_all()?;
        Ok(RawFile { file, path: path.to_owned(), length_bytes, position: 0 })
    }

    /// Opens an existing file for reading.
    ///
    /// # Errors
    ///
    /// Returns any I/O error.
    pub fn open(path: &Path) -> io::Result<RawFile> {
        let file = OpenOptions::new().read(true).custom_flags(direct_flag()).open(path)?;
        let length_bytes = file.metadata()?.len();
        Ok(RawFile { file, path: path.to_owned(), length_bytes, position: 0 })
    }

    /// Returns the file's length.
    #[must_use]
    pub fn length_bytes(&self) -> u64 {
        self.length_bytes
    }

    /// Returns the path it was opened by.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the next position, wrapping around at the end of the file.
    fn advance(&mut self, bytes: usize) -> u64 {
        let bytes = bytes as u64;
        if self.position + bytes > self.length_bytes {
            self.position = 0;
        }
        let position = self.position;
        self.position += bytes;
        position
    }
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).custom_flags(direct_flag()).open(path)
}

/// An io_uring with registered buffers for up to [`DEPTH_MAX`] operations. Each thread needs its
/// own.
pub struct RawRing {
    ring: IoUring,
    /// This memory is leaked, so an operation that a failed run leaves in flight cannot touch
    /// memory that was reused.
    memory: &'static mut [u8],
    /// If this is set, each write is first copied from here.
    source: Option<Box<[Block]>>,
    /// The time between the scheduled starts of two operations, if there is a schedule.
    interval: Option<Duration>,
    operation_bytes_max: usize,
    depth_max: u32,
}

impl std::fmt::Debug for RawRing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RawRing")
            .field("operation_bytes_max", &self.operation_bytes_max)
            .field("depth_max", &self.depth_max)
            .finish_non_exhaustive()
    }
}

impl RawRing {
    /// Creates a ring for `depth_max` operations of at most `operation_bytes_max` each. Its memory
    /// is never freed.
    ///
    /// # Errors
    ///
    /// Fails if io_uring is unavailable, or if the memlock limit is too low for the buffers.
    ///
    /// # Panics
    ///
    /// If the size is not a multiple of the block size, or the depth is not between 1 and
    /// [`DEPTH_MAX`].
    pub fn new(operation_bytes_max: usize, depth_max: u32) -> io::Result<RawRing> {
        assert!(operation_bytes_max.is_multiple_of(BLOCK_BYTES));
        assert!((1..=DEPTH_MAX).contains(&depth_max));
        let ring = IoUring::builder()
            .setup_single_issuer()
            .setup_defer_taskrun()
            .build(2 * DEPTH_MAX)
            .or_else(|_| IoUring::new(2 * DEPTH_MAX))?;
        let memory = huge_memory(operation_bytes_max * depth_max as usize)?;
        let whole = io::IoSliceMut::new(memory);
        // SAFETY: std guarantees that an `IoSliceMut` has the layout of an iovec, and `whole`
        // outlives the slice.
        let iovecs = unsafe { std::slice::from_raw_parts((&raw const whole).cast(), 1) };
        // SAFETY: the iovec describes `memory`, which is `'static`, so it outlives the
        // registration.
        unsafe { ring.submitter().register_buffers(iovecs) }?;
        Ok(RawRing { ring, memory, source: None, interval: None, operation_bytes_max, depth_max })
    }

    /// Makes later runs start one operation per `interval`, and count each latency from its
    /// scheduled start. This needs Linux 5.11.
    pub fn set_interval(&mut self, interval: Duration) {
        self.interval = Some(interval);
    }

    /// Runs `work` on `file`, starting where the previous run stopped and wrapping around at the
    /// end.
    ///
    /// # Errors
    ///
    /// Returns the error of the first operation that failed or was short. The file's content is
    /// then unknown.
    ///
    /// # Panics
    ///
    /// If the work does not fit the ring or the file.
    pub fn run(&mut self, file: &mut RawFile, work: RawWork) -> io::Result<RawRun> {
        self.run_with(file, work, Syncs::default())
    }

    /// Runs `work` with one sync per [`UNSYNCED_BYTES_MAX`], so that a power cut would lose no more
    /// data than the log allows for accepted appends.
    ///
    /// # Errors
    ///
    /// See [`run`](Self::run). A failed sync is an error too.
    ///
    /// # Panics
    ///
    /// See [`run`](Self::run).
    pub fn run_bounded(&mut self, file: &mut RawFile, work: RawWork) -> io::Result<RawRun> {
        self.run_with(file, work, Syncs { is_bounded: true, ..Syncs::default() })
    }

    /// Runs writes whose bytes are first copied from another buffer, as a log copies its callers'
    /// data. Each write is submitted right after its copy.
    ///
    /// # Errors
    ///
    /// See [`run`](Self::run).
    ///
    /// # Panics
    ///
    /// See [`run`](Self::run).
    pub fn run_copying(&mut self, file: &mut RawFile, work: RawWork) -> io::Result<RawRun> {
        self.source = Some(noise(SOURCE_BYTES));
        let outcome = self.run(file, work);
        self.source = None;
        outcome
    }

    fn run_with(&mut self, file: &mut RawFile, work: RawWork, syncs: Syncs) -> io::Result<RawRun> {
        assert!(work.bytes.is_multiple_of(BLOCK_BYTES));
        assert!(work.bytes <= self.operation_bytes_max);
        assert!((1..=self.depth_max).contains(&work.depth));
        assert!(work.bytes as u64 <= file.length_bytes);
        self.ring.submitter().register_files(&[file.file.as_raw_fd()])?;
        let outcome = self.run_loop(file, work, syncs);
        self.ring.submitter().unregister_files()?;
        outcome
    }

    /// Runs the submission loop. After a failure, it submits nothing more and waits for the
    /// operations in flight.
    fn run_loop(
        &mut self,
        file: &mut RawFile,
        work: RawWork,
        mut syncs: Syncs,
    ) -> io::Result<RawRun> {
        let capacity = usize::try_from(work.count).expect("a count of this run");
        let mut latencies = Vec::with_capacity(capacity);
        let mut begun = vec![Duration::ZERO; work.depth as usize];
        let mut failed = None;
        let mut submitted = 0;
        let mut idle: Vec<u64> = (0..u64::from(work.depth)).rev().collect();
        let mut completed: Vec<cqueue::Entry> = Vec::with_capacity(work.depth as usize + 1);
        let clock = Stopwatch::start();
        let mut ended = Duration::ZERO;
        let mut due = Duration::ZERO;
        loop {
            let now = clock.elapsed();
            let mut until_due = None;
            while failed.is_none() && submitted < work.count && syncs.has_capacity() {
                if due > now {
                    until_due = Some(due - now);
                    break;
                }
                let Some(slot) = idle.pop() else { break };
                begun[index_of(slot)] = if self.interval.is_some() { due } else { now };
                due += self.interval.unwrap_or_default();
                let is_copied = self.copy(work, slot);
                self.push(file, work, slot);
                if is_copied {
                    self.ring.submit()?;
                }
                syncs.note_submitted(work.bytes);
                submitted += 1;
            }
            if syncs.begin() {
                self.push_sync();
            }
            if idle.len() == work.depth as usize && !syncs.is_syncing && until_due.is_none() {
                break;
            }
            self.submit_and_wait(until_due)?;
            completed.extend(self.ring.completion());
            let now = clock.elapsed();
            for entry in completed.drain(..) {
                let slot = entry.user_data();
                let expected_bytes = if slot == SYNC { syncs.end() } else { work.bytes };
                if let Err(error) = outcome_of(&entry, expected_bytes) {
                    failed.get_or_insert(error);
                }
                if slot != SYNC {
                    latencies.push(now.saturating_sub(begun[index_of(slot)]));
                    syncs.note_written(work.bytes);
                    idle.push(slot);
                    ended = now;
                }
            }
        }
        match failed {
            Some(error) => Err(error),
            None => Ok(RawRun { elapsed: ended, latencies, bytes: work.count * work.bytes as u64 }),
        }
    }

    fn submit_and_wait(&self, timeout: Option<Duration>) -> io::Result<usize> {
        let Some(timeout) = timeout.map(types::Timespec::from) else {
            return self.ring.submit_and_wait(1);
        };
        match self
            .ring
            .submitter()
            .submit_with_args(1, &types::SubmitArgs::new().timespec(&timeout))
        {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::TIME) => Ok(0),
            submitted => submitted,
        }
    }

    /// Copies the source into a slot's buffer, if there is a source. Returns whether it did.
    fn copy(&mut self, work: RawWork, slot: u64) -> bool {
        let Some(source) = &self.source else { return false };
        let start = index_of(slot) * work.bytes;
        for part in self.memory[start..start + work.bytes].chunks_mut(SOURCE_BYTES) {
            part.copy_from_slice(&as_bytes(source)[..part.len()]);
        }
        true
    }

    fn push(&mut self, file: &mut RawFile, work: RawWork, slot: u64) {
        let start = index_of(slot) * work.bytes;
        let buffer = self.memory[start..start + work.bytes].as_mut_ptr();
        let length = u32::try_from(work.bytes).expect("an operation is below 4 GiB");
        let position = file.advance(work.bytes);
        let fd = types::Fixed(0);
        let entry = match work.operation {
            RawOperation::Read => {
                opcode::ReadFixed::new(fd, buffer, length, 0).offset(position).build()
            }
            RawOperation::Write => {
                opcode::WriteFixed::new(fd, buffer, length, 0).offset(position).build()
            }
            RawOperation::WriteDurable => opcode::WriteFixed::new(fd, buffer, length, 0)
                .offset(position)
                .rw_flags(dsync_flag())
                .build(),
        };
        self.submit_later(&entry.user_data(slot));
    }

    fn push_sync(&mut self) {
        let sync = opcode::Fsync::new(types::Fixed(0)).flags(types::FsyncFlags::DATASYNC).build();
        self.submit_later(&sync.user_data(SYNC));
    }

    fn submit_later(&mut self, entry: &squeue::Entry) {
        // SAFETY: the entry refers to no memory, or to one slot of `self.memory`, which is
        // `'static` and has no live references. That slot has no other operation in flight, because
        // it is only pushed while idle.
        let pushed = unsafe { self.ring.submission().push(entry) };
        pushed.expect("the ring has an entry for each slot and one for a sync");
    }
}

/// The `user_data` of a sync, which no slot uses.
const SYNC: u64 = u64::MAX;

/// Bounds the unsynced bytes as the log does: one sync per [`UNSYNCED_BYTES_MAX`], and one sync at
/// a time.
#[derive(Debug, Default)]
struct Syncs {
    is_bounded: bool,
    is_syncing: bool,
    /// Bytes written since the last sync started.
    written_bytes: usize,
    /// Bytes submitted and not yet covered by a completed sync.
    undurable_bytes: usize,
    syncing_bytes: usize,
}

impl Syncs {
    fn has_capacity(&self) -> bool {
        !self.is_bounded || self.undurable_bytes < UNDURABLE_SYNCS_MAX * UNSYNCED_BYTES_MAX
    }

    fn note_submitted(&mut self, bytes: usize) {
        self.undurable_bytes += bytes;
    }

    fn note_written(&mut self, bytes: usize) {
        self.written_bytes += bytes;
    }

    /// Begins a sync if one is due.
    fn begin(&mut self) -> bool {
        let is_due = self.is_bounded && self.written_bytes >= UNSYNCED_BYTES_MAX;
        if !is_due || self.is_syncing {
            return false;
        }
        self.is_syncing = true;
        self.syncing_bytes = std::mem::take(&mut self.written_bytes);
        true
    }

    /// Records the completion of a sync. Returns its expected result, which is 0 bytes.
    fn end(&mut self) -> usize {
        self.is_syncing = false;
        self.undurable_bytes -= std::mem::take(&mut self.syncing_bytes);
        0
    }
}

fn outcome_of(entry: &cqueue::Entry, bytes: usize) -> io::Result<()> {
    match usize::try_from(entry.result()) {
        Ok(moved) if moved == bytes => Ok(()),
        Ok(_) => Err(io::ErrorKind::WriteZero.into()),
        Err(_) => Err(io::Error::from_raw_os_error(-entry.result())),
    }
}

fn index_of(slot: u64) -> usize {
    usize::try_from(slot).expect("a slot is below DEPTH_MAX")
}

fn direct_flag() -> i32 {
    OFlags::DIRECT.bits().cast_signed()
}

fn dsync_flag() -> i32 {
    ReadWriteFlags::DSYNC.bits().cast_signed()
}

/// Maps memory that is never freed, using huge pages if possible, and fills it with random bytes.
/// With scattered 4 KiB pages, a 1 MiB read becomes hundreds of device segments and takes twice as
/// long.
fn huge_memory(bytes: usize) -> io::Result<&'static mut [u8]> {
    let memory = Box::leak(Box::new(MmapMut::map_anon(bytes)?));
    // Without huge pages, the ring is slower but still correct.
    memory.advise(Advice::HugePage).ok();
    fill_with_noise(memory, 1);
    Ok(memory)
}

/// Allocates random blocks, which no layer can compress or recognise as zeros.
fn noise(bytes: usize) -> Box<[Block]> {
    let mut blocks = vec![Block([0; BLOCK_BYTES]); bytes.div_ceil(BLOCK_BYTES)].into_boxed_slice();
    for (block, seed) in blocks.iter_mut().zip(1..) {
        fill_with_noise(&mut block.0, seed);
    }
    blocks
}

/// Fills `bytes` with deterministic pseudo-random data from `seed` (splitmix64).
pub fn fill_with_noise(bytes: &mut [u8], seed: u64) {
    let mut state = seed.wrapping_mul(0xd6e8_feb8_6659_fd93);
    for chunk in bytes.chunks_mut(8) {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        chunk.copy_from_slice(&(mixed ^ (mixed >> 31)).to_le_bytes()[..chunk.len()]);
    }
}

fn as_bytes(blocks: &[Block]) -> &[u8] {
    // SAFETY: a `Block` is exactly its 4096 initialised bytes, without padding, and the borrow is
    // the slice's.
    unsafe { std::slice::from_raw_parts(blocks.as_ptr().cast(), size_of_val(blocks)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_for_syncs_only_where_they_are_bounded() {
        let mut free = Syncs::default();
        let mut bounded = Syncs { is_bounded: true, ..Syncs::default() };
        for syncs in [&mut free, &mut bounded] {
            for _ in 0..UNDURABLE_SYNCS_MAX {
                syncs.note_submitted(UNSYNCED_BYTES_MAX);
                syncs.note_written(UNSYNCED_BYTES_MAX);
            }
        }

        assert!(free.has_capacity() && !free.begin());
        assert!(!bounded.has_capacity() && bounded.begin());
        assert!(!bounded.begin(), "one at a time");
        bounded.end();
        assert!(bounded.has_capacity());
    }

    /// Returns a directory below the target directory, because `/tmp` may be a tmpfs without
    /// `O_DIRECT`.
    fn beside_this_binary() -> PathBuf {
        std::env::current_exe().unwrap().parent().unwrap().to_owned()
    }

    #[test]
    fn every_operation_completes_and_is_counted_once() {
        let directory = tempfile::tempdir_in(beside_this_binary()).unwrap();
        let mut file = RawFile::prewritten(&directory.path().join("raw"), 1 << 20).unwrap();
        let mut ring = RawRing::new(2 * BLOCK_BYTES, 4).unwrap();

        for operation in [RawOperation::WriteDurable, RawOperation::Write, RawOperation::Read] {
            let work = RawWork { operation, bytes: 2 * BLOCK_BYTES, depth: 4, count: 300 };
            let run = ring.run(&mut file, work).unwrap();

            assert_eq!(run.latencies.len(), 300);
            assert_eq!(run.bytes, 300 * 2 * BLOCK_BYTES as u64);
        }
        let operation = RawOperation::Write;
        let count = 3_000;
        let work = RawWork { operation, bytes: 2 * BLOCK_BYTES, depth: 4, count };
        assert_eq!(ring.run_bounded(&mut file, work).unwrap().latencies.len(), 3_000);
    }

    #[test]
    fn read_past_the_end_is_an_error_not_a_result() {
        let directory = tempfile::tempdir_in(beside_this_binary()).unwrap();
        let path = directory.path().join("raw");
        let mut file = RawFile::prewritten(&path, 1 << 20).unwrap();
        file.file.set_len(BLOCK_BYTES as u64).unwrap();
        let mut ring = RawRing::new(BLOCK_BYTES, 2).unwrap();

        let work =
            RawWork { operation: RawOperation::Read, bytes: BLOCK_BYTES, depth: 2, count: 9 };

        assert!(ring.run(&mut file, work).is_err());
    }
}
