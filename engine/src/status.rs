//! Metrics, partition status, and the reports of opening and closing an engine.
//!
//! | call | result |
//! |---|---|
//! | [`Engine::metrics`](crate::Engine::metrics) | [`EngineMetrics`]: counters and gauges |
//! | [`Engine::partitions`](crate::Engine::partitions) | a [`PartitionStatus`] for each partition |
//! | [`Engine::report`](crate::Engine::report) | [`OpenReport`]: what recovery found and did |
//! | [`Engine::close`](crate::Engine::close) | [`CloseReport`]: which partitions closed cleanly |
//! | [`Engine::failed_copies`](crate::Engine::failed_copies) | [`ReplicaFault`]: offline replicas |
//! | [`Engine::lagging_replicas`](crate::Engine::lagging_replicas) | [`ReplicaLag`] |
//!
//! All of them are plain values. Except for `close`, these calls never wait for a shard.

#[doc(hidden)]
pub use crate::handles::PartitionCounts;
#[doc(inline)]
pub use crate::handles::{
    CloseReport, EngineMetrics, OpenReport, PartitionOpened, PartitionStatus, ProducerStatus,
    ShardMetrics,
};
#[doc(inline)]
pub use crate::partition::ReplicaFault;
#[doc(inline)]
pub use palisade_engine_protocol::ReplicaLag;
#[doc(inline)]
pub use palisade_engine_store::{JournalFault, JournalFaultKind};
#[doc(inline)]
pub use palisade_engine_store::{LostRecords, Recovery, SetAside, SetAsideReason};
