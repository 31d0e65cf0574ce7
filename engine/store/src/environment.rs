//! What every part of a shard's store may use: the disk, the runtime, the clock and the limits, and
//! the queues in which it waits for the device, disk space and file descriptors.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use atomic_waker::AtomicWaker;
use palisade_engine_format::id::SegmentId;
use palisade_engine_format::rules::{Rules, StorageRule};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::{Disk, DiskError, DiskSpace};
use palisade_engine_io::runtime::Runtime;

use crate::counters::LogCounters;
use crate::error::ChangeError;
use crate::limits::{LIMIT_RETRY_AFTER, ShardLimits};
use crate::parts::device::gate::{IoGate, ReadLimits};
use crate::parts::files::descriptor_queue::DescriptorQueue;
use crate::parts::files::disk_account::DiskAccount;
use crate::parts::files::file_io::{FileIo, Reclaim};
use crate::parts::files::layout::ShardDirectory;
use crate::parts::files::resource_wait::{
    DESCRIPTOR_RETRY_AFTER, DescriptorWait, RUNNING_WAIT_MAX, ResourceWaits,
};

/// How often a shard measures the disk while any of its work waits for space. Other shards and
/// processes free space without notice.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// What a store is built from.
pub struct StoreSetup {
    pub disk: AnyDisk,
    pub runtime: Rc<dyn Runtime>,
    pub clock: Arc<dyn Clock>,
    /// The data directory.
    pub directory: PathBuf,
    pub shard: ShardDirectory,
    /// The logs have no other replicas and no coordinator.
    pub is_standalone: bool,
    pub rules: Rules,
    pub limits: ShardLimits,
    pub counters: Arc<LogCounters>,
    /// Woken when the store needs another iteration of the shard's loop.
    pub waker: Arc<AtomicWaker>,
    pub seed: u64,
}

/// The environment of one shard.
pub struct ShardEnv {
    pub disk: AnyDisk,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    /// The data directory.
    pub directory: PathBuf,
    pub(crate) rules: Rules,
    pub(crate) limits: ShardLimits,
    pub(crate) counters: Arc<LogCounters>,
    pub(crate) waits: ResourceWaits,
    pub(crate) gate: Rc<IoGate>,
    pub(crate) space: Rc<DiskAccount>,
    descriptors: DescriptorQueue,
    is_standalone: bool,
    random: RefCell<fastrand::Rng>,
    /// The caches that give up memory and descriptors when those run short.
    caches: Option<Weak<dyn Reclaim>>,
}

impl ShardEnv {
    pub(crate) fn new(setup: &StoreSetup, caches: Option<Weak<dyn Reclaim>>) -> Rc<ShardEnv> {
        // Mix in the time, so that an incarnation with a fixed seed does not generate its
        // predecessor's file names.
        let seed = setup.seed ^ setup.clock.wall().0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let read_limits = ReadLimits::of(&setup.limits, setup.disk.arena().capacity_bytes());
        Rc::new(ShardEnv {
            disk: setup.disk.clone(),
            runtime: setup.runtime.clone(),
            clock: setup.clock.clone(),
            directory: setup.directory.clone(),
            rules: setup.rules,
            limits: setup.limits,
            counters: setup.counters.clone(),
            waits: ResourceWaits::default(),
            gate: IoGate::new(read_limits, setup.clock.clone()),
            space: Rc::default(),
            descriptors: DescriptorQueue::default(),
            is_standalone: setup.is_standalone,
            random: RefCell::new(fastrand::Rng::with_seed(seed)),
            caches,
        })
    }

    pub(crate) fn file_io(&self) -> FileIo {
        FileIo::new(&self.disk, &self.runtime, self.caches.clone()).with_gate(self.gate.clone())
    }

    /// Returns whether the engine enforces `rule`. Only tests disable one.
    pub(crate) fn keeps(&self, rule: StorageRule) -> bool {
        self.rules.keeps_storage_rule(rule)
    }

    /// Returns 64 random bits, of which at least one is set.
    pub(crate) fn new_id(&self) -> u64 {
        self.random.borrow_mut().u64(1..)
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.is_standalone
    }

    pub(crate) fn new_segment_id(&self) -> SegmentId {
        SegmentId(self.new_id())
    }

    pub(crate) fn new_hash_key(&self) -> [u8; 16] {
        self.random.borrow_mut().u128(..).to_le_bytes()
    }

    pub fn is_closing(&self) -> bool {
        self.waits.is_closing()
    }

    /// Returns whether background work may keep waiting for descriptors or disk space.
    pub(crate) fn may_wait(&self) -> bool {
        self.waits.may_wait(self.clock.now().boottime)
    }

    /// Returns whether an error is a file descriptor shortage that should be retried.
    pub(crate) fn is_shortage(&self, error: &DiskError) -> bool {
        error.is_out_of_files() && self.may_wait()
    }

    /// Runs an operation that opens a file, and retries it until a timeout while the process has no
    /// free descriptor. For background work only.
    pub async fn with_file_descriptor<T>(
        self: &Rc<Self>,
        operation: impl AsyncFn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let mut wait = DescriptorWait::default();
        loop {
            match operation().await {
                Err(error) if error.is_out_of_files() => {
                    if !self.wait_for_descriptors(&error, &mut wait).await {
                        return Err(error);
                    }
                }
                answer => {
                    self.note_descriptor_free();
                    return answer;
                }
            }
        }
    }

    /// Records that an operation has got its descriptors, or that the shard has closed a file.
    pub(crate) fn note_descriptor_free(&self) {
        self.waits.note_progress();
        self.descriptors.note_free();
    }

    /// Waits until an operation that has failed with `error` may try again. Returns `false` once
    /// the operation, or the whole shard, has waited too long.
    pub(crate) async fn wait_for_descriptors(
        self: &Rc<Self>,
        error: &DiskError,
        wait: &mut DescriptorWait,
    ) -> bool {
        let now = self.clock.now().boottime;
        let Some(deadline) = self.waits.deadline(wait, now) else { return false };
        self.waits.warn(error, now);
        self.join_descriptor_queue(deadline).await;
        true
    }

    /// Waits until work that never gives up may try again to get a descriptor. The wait has a
    /// timeout all the same, so that the work can fail the requests that have arrived meanwhile.
    pub fn wait_for_descriptor(self: &Rc<Self>) -> impl Future<Output = ()> + use<> {
        self.join_descriptor_queue(self.clock.now().boottime + RUNNING_WAIT_MAX)
    }

    fn join_descriptor_queue(
        self: &Rc<Self>,
        deadline: Duration,
    ) -> impl Future<Output = ()> + use<> {
        if self.descriptors.probing.request() {
            let env = self.clone();
            self.runtime.spawn(Box::pin(async move {
                while env.descriptors.probing.next_run() {
                    env.probe_descriptors().await;
                }
            }));
        }
        self.descriptors.join(deadline)
    }

    async fn probe_descriptors(&self) {
        while !self.descriptors.is_empty() {
            self.caches.as_ref().and_then(Weak::upgrade).inspect(|it| it.close_cached_files());
            self.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
            // A closing shard has shorter deadlines than its waiters know.
            let now = if self.is_closing() { Duration::MAX } else { self.clock.now().boottime };
            self.descriptors.probe(now);
        }
    }

    pub(crate) async fn measure_space(&self) {
        match self.disk.space(&self.directory).await {
            Ok(space) => self.space.update(space),
            Err(error) => {
                tracing::warn!(%error, "cannot measure the free disk space");
                // Their own attempts will show what is wrong with the disk.
                self.space.wake_all();
            }
        }
    }

    /// Waits until a measurement finds space that `is_enough`, or the shard is closing.
    pub(crate) async fn wait_for_space(
        self: &Rc<Self>,
        is_enough: impl Fn(DiskSpace) -> bool + 'static,
    ) {
        if self.space.watching.request() {
            let env = self.clone();
            self.runtime.spawn(Box::pin(async move {
                while env.space.watching.next_run() {
                    env.watch_space().await;
                }
            }));
        }
        self.space.join(Box::new(is_enough)).await;
    }

    async fn watch_space(&self) {
        while self.space.is_awaited() {
            self.runtime.sleep(MEASURE_EVERY).await;
            self.measure_space().await;
            if self.is_closing() {
                self.space.wake_all();
            }
        }
    }

    /// Waits until a change that has failed with `error` is worth repeating.
    pub async fn wait_to_retry(self: &Rc<Self>, error: &ChangeError) {
        match error {
            &ChangeError::DiskFull { needed_bytes, .. } => {
                // The change may only have waited for a flush, which can do with less.
                let counters = self.counters.clone();
                let flushes = counters.packs_written.get();
                let is_enough = move |space: DiskSpace| {
                    space.available_bytes >= needed_bytes || counters.packs_written.get() > flushes
                };
                self.wait_for_space(is_enough).await;
            }
            ChangeError::TooFewFiles { .. } => self.wait_for_descriptor().await,
            // No resource is short: the change has lost a race with another one.
            _ => self.runtime.sleep(LIMIT_RETRY_AFTER).await,
        }
    }
}
