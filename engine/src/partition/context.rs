//! What the logs of one shard share: the store, the gate, the connections and the duties.

use std::rc::Rc;
use std::sync::Arc;

use tokio::sync::Semaphore;

use super::fencing::admission_clock::AdmissionClock;
use super::fencing::gate::GateState;
use super::lifecycle::retention_scheduler::RetentionScheduler;
use super::log::PartitionLog;
use super::store::shard_store::{Store, StoreSetup};
use super::write::pipeline::SpareQueues;
use crate::format::{DirectoryMode, Identity};
use crate::io::clock::Clock;
use crate::io::runtime::Runtime;
use crate::resources::{Connections, Gauge, LogCounters, Members, ShardLimits, WatchLists};

/// The environment and the resources that the partitions of one shard share.
pub(crate) struct LogContext {
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) identity: Identity,
    pub(crate) gate: Arc<GateState>,
    pub(crate) limits: ShardLimits,
    pub(crate) counters: Arc<LogCounters>,
    pub(crate) admission_clock: AdmissionClock,
    pub(crate) load: ShardLoad,
    pub(crate) connections: Connections,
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
    ) -> Rc<LogContext> {
        let reads_max = setup.limits.reads_in_flight_max.clamp(1, Semaphore::MAX_PERMITS);
        Rc::new(LogContext {
            runtime: setup.runtime.clone(),
            clock: setup.clock.clone(),
            identity,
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
