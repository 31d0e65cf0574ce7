//! What the logs of one shard share: the store, the gate, the connections and the duties.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::{DirectoryMode, Identity};
use palisade_engine_io::admission_clock::AdmissionClock;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::runtime::Runtime;
use palisade_engine_store::{Gauge, LogCounters, Members, ShardLimits, Store, StoreSetup};
use tokio::sync::Semaphore;

use super::ShardTruncations;
use super::catch_up_scan::CatchUpScans;
use super::connections::Connections;
use super::gate::state::GateState;
use super::log::PartitionLog;
use super::schedule::retention_scheduler::RetentionScheduler;
use super::schedule::watch_lists::WatchLists;
use super::state::pipeline::SpareQueues;

/// The environment and the resources that the partitions of one shard share.
pub(crate) struct LogContext {
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) identity: Identity,
    /// When the shard opened, on CLOCK_BOOTTIME.
    pub(super) opened_at: Duration,
    pub(crate) gate: Arc<GateState>,
    pub(crate) limits: ShardLimits,
    pub(crate) counters: Arc<LogCounters>,
    pub(crate) admission_clock: AdmissionClock,
    pub(crate) load: ShardLoad,
    pub(crate) connections: Connections,
    pub(super) catch_up_scans: CatchUpScans,
    pub(super) truncations: Arc<ShardTruncations>,
    pub(crate) store: Rc<Store>,
    pub(crate) retention: RetentionScheduler<PartitionLog>,
    pub(crate) members: Members<PartitionLog>,
    pub(crate) watched: WatchLists<PartitionLog>,
}

/// The requests in flight on a shard. Each kind has its limit in [`ShardLimits`].
#[derive(Debug)]
pub(crate) struct ShardLoad {
    pub(crate) appends: Gauge,
    pub(crate) spare_queues: SpareQueues,
    /// One permit for each read that is served from the disk. Readers queue for them in order.
    pub(crate) disk_reads: Semaphore,
    pub(crate) waiting_readers: Gauge,
}

impl LogContext {
    /// Creates the context, and its store from `setup`.
    pub(crate) fn new(
        setup: StoreSetup,
        connections: Connections,
        identity: Identity,
        gate: Arc<GateState>,
        truncations: Arc<ShardTruncations>,
    ) -> Rc<LogContext> {
        let reads_max = setup.limits.reads_in_flight_max.clamp(1, Semaphore::MAX_PERMITS);
        Rc::new(LogContext {
            runtime: setup.runtime.clone(),
            clock: setup.clock.clone(),
            identity,
            opened_at: setup.clock.now().boottime,
            gate,
            limits: setup.limits,
            counters: setup.counters.clone(),
            admission_clock: AdmissionClock::new(setup.clock.clone()),
            load: ShardLoad {
                appends: Gauge::default(),
                spare_queues: SpareQueues::default(),
                disk_reads: Semaphore::new(reads_max),
                waiting_readers: Gauge::default(),
            },
            connections,
            catch_up_scans: CatchUpScans::default(),
            truncations,
            store: Store::new(setup),
            retention: RetentionScheduler::default(),
            members: Members::default(),
            watched: WatchLists::default(),
        })
    }

    /// Returns whether the engine runs without a coordinator and grants its own epochs.
    pub(crate) fn is_standalone(&self) -> bool {
        self.identity.mode == DirectoryMode::Standalone
    }
}
