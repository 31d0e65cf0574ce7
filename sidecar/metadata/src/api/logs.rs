//! The bodies of the routes at which a node describes and trims its logs.

use super::AdminAnswer;
use palisade_engine::Engine;
use palisade_engine::status::PartitionStatus;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The most partitions in one call of `AdminClient::trim_many`.
pub const TRIMS_MAX: usize = 256;

/// One partition of `GET /v1/logs/{uuid}`, as its owner has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogEntry {
    /// The partition's index in its stream.
    pub index: u32,
    /// The first offset that is still in the log.
    pub log_start: u64,
    /// The offset after the last committed record.
    pub committed: u64,
    /// The first offset that an open transaction hides, or else `committed`. A node of release
    /// 0.4.0 does not report it.
    #[serde(default)]
    pub stable: Option<u64>,
    /// The size of the owner's log, without the newest records if only the journal has them yet.
    pub bytes: u64,
    /// The state of compaction, if it is on.
    pub compaction: Option<LogCompaction>,
}

impl LogEntry {
    /// Returns `None` if the partition has just been closed.
    #[doc(hidden)]
    pub async fn of(engine: &Engine, status: &PartitionStatus) -> Option<LogEntry> {
        let partition = engine.partition(&status.id)?;
        let state = partition.compaction().await.ok()?;
        Some(LogEntry {
            index: status.id.index.0,
            log_start: status.watermarks.log_start.0,
            committed: status.watermarks.committed.0,
            stable: Some(partition.stable_offset().min(status.watermarks.committed).0),
            bytes: status.segment_bytes,
            compaction: state.settings.map(|_| LogCompaction {
                cleaned: state.cleaned.0,
                purged: state.purged.0,
                replicas_behind: state.waits_for.len(),
                error: state.error.map(|error| error.to_string()),
            }),
        })
    }
}

/// How far an owner has compacted its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogCompaction {
    /// Below this offset, each key has at most one record.
    pub cleaned: u64,
    /// Below this offset, tombstones may be gone.
    pub purged: u64,
    /// How many other replicas have not cleaned as far. Tombstones wait for them.
    pub replicas_behind: usize,
    /// Why the last pass has failed, if it has.
    pub error: Option<String>,
}

/// The body of `POST /v1/trim`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrimRequest {
    /// The stream's id.
    pub stream: Uuid,
    /// The partition's index in the stream.
    pub index: u32,
    /// The records below this offset are deleted.
    pub before: u64,
}

/// The outcome of one trim.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum TrimAnswer {
    /// The new start of the log.
    LogStart(u64),
    /// Why the log was not trimmed.
    Refused(Box<AdminAnswer>),
}
