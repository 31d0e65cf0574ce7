//! A stream of a standalone engine that is being restored from a backup.
//!
//! The partition `STREAM.__restoring/0` marks such a stream. While it exists, the stream cannot be
//! opened or found by its name. Its last record identifies the restore.

#![expect(clippy::missing_errors_doc, reason = "internal to backups")]

use futures_util::future::{join_all, try_join_all};
use palisade_engine_format::id::{
    Offset, PartitionId, PartitionIndex, PartitionName, StreamId, StreamName,
};
use palisade_engine_store::{ChangeError, PartitionSettings, PartitionSpec, RetentionLimits};

use super::{Engine, Partition};
use crate::transfer::ImportError;
use crate::{AppendOptions, Read, RecordBatch};

const MARKER_SUFFIX: &str = ".__restoring";
/// The creations in flight, which share their commits of the table.
const CREATED_AT_ONCE: usize = 128;

pub(super) fn is_marker(stream: &StreamName) -> bool {
    stream.as_str().ends_with(MARKER_SUFFIX)
}

/// Returns `None` for a marker. The end of a long name is replaced by its checksum.
pub(super) fn marker_of(stream: &StreamName) -> Option<PartitionName> {
    const KEPT_BYTES: usize = StreamName::BYTES_MAX - MARKER_SUFFIX.len() - 8;

    let name = Some(stream.as_str()).filter(|_| !is_marker(stream))?;
    let marker = match name.split_at_checked(KEPT_BYTES) {
        Some((kept, rest)) => {
            format!("{kept}{:08x}{MARKER_SUFFIX}", crc32fast::hash(rest.as_ref()))
        }
        None => format!("{name}{MARKER_SUFFIX}"),
    };
    let stream = StreamName::new(marker).expect("the parts are valid, and fit");
    Some(PartitionName { stream, index: PartitionIndex(0) })
}

/// The calls with which a restore writes a stream. They have no stable API.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Restoring {
    engine: Engine,
    stream: StreamName,
}

impl Restoring {
    pub fn new(engine: Engine, stream: StreamName) -> Restoring {
        Restoring { engine, stream }
    }

    /// Returns whether this is the name of a marker, which is no stream of its own.
    pub fn is_marker(&self) -> bool {
        is_marker(&self.stream)
    }

    pub fn is_unfinished(&self) -> bool {
        self.marker().is_some()
    }

    /// Returns the text that [`begin`](Self::begin) has stored.
    pub async fn mark(&self) -> Result<Option<String>, ImportError> {
        let Some(marker) = self.marker() else { return Ok(None) };
        let Some(last) = marker.watermarks().committed.0.checked_sub(1) else { return Ok(None) };
        let read = marker.read(Read::from(Offset(last))).await?;
        Ok(read.batches.first().map(|batch| String::from_utf8_lossy(&batch.payload()).into_owned()))
    }

    /// Hides the stream, and returns a partition for each index. Those that an earlier attempt has
    /// not created get these settings. The handles may write to a log that already holds a part of
    /// its state.
    pub async fn begin(
        &self,
        mark: &str,
        wanted: &[(PartitionIndex, PartitionSettings)],
    ) -> Result<Vec<Partition>, ImportError> {
        let earlier = self.hide(mark).await?;
        let stream = match earlier.first() {
            Some(partition) => partition.id().stream,
            None => StreamId(self.engine.shared.random_u128()),
        };
        self.engine.shared.gate.backdated.set(stream, true);
        let mut partitions = Vec::new();
        for some in wanted.chunks(CREATED_AT_ONCE) {
            let creations = some.iter().map(|&(index, settings)| {
                let name = PartitionName { stream: self.stream.clone(), index };
                let id = PartitionId { stream, index };
                self.engine.create_partition(PartitionSpec { id, name, settings })
            });
            for created in join_all(creations).await {
                partitions.push(Partition { may_change_state: true, ..created? });
            }
        }
        Ok(partitions)
    }

    /// Lets programs use the stream.
    pub async fn finish(&self) -> Result<(), ChangeError> {
        let Some(marker) = self.marker() else { return Ok(()) };
        let partitions = self.engine.stored_partitions(self.stream.as_str());
        if let Some(partition) = partitions.first() {
            self.engine.shared.gate.backdated.set(partition.id().stream, false);
        }
        for some in partitions.chunks(CREATED_AT_ONCE) {
            try_join_all(some.iter().map(Partition::examine)).await?;
        }
        self.engine.delete_partition(marker.id()).await
    }

    /// Returns the partitions of an earlier attempt.
    async fn hide(&self, mark: &str) -> Result<Vec<Partition>, ImportError> {
        let name = marker_of(&self.stream).ok_or(ImportError::NameTaken)?;
        let stored = || self.engine.stored_partitions(self.stream.as_str());
        let earlier = self.mark().await?;
        if earlier.is_none() && !stored().is_empty() {
            return Err(ImportError::NameTaken);
        }
        let retention = RetentionLimits::default();
        let settings = PartitionSettings { retention, ..self.engine.config().settings };
        let marker = self.engine.open_partition_with(&name, settings).await?;
        // The program may have created the stream while it was not hidden yet.
        if earlier.is_none() && !stored().is_empty() {
            self.finish().await?;
            return Err(ImportError::NameTaken);
        }
        if earlier.as_deref() != Some(mark) {
            let batch = RecordBatch::opaque(mark.as_bytes().to_vec().into(), 1)?;
            marker.append(batch, AppendOptions::default()).await?;
        }
        Ok(stored())
    }

    fn marker(&self) -> Option<Partition> {
        self.engine.find(&marker_of(&self.stream)?)
    }
}
