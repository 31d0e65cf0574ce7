//! Makes the tail of a crashed incarnation's segment durable by rewriting it.
//!
//! A killed process can leave writes in flight. Their bytes are readable, but an fsync does not
//! cover them, and a power cut can still lose them. So the groups that may have been in flight are
//! rewritten with the same verified bytes and then fsynced, which makes a late write harmless.
//! Groups that a later header marks as durable are not touched.

use std::time::Duration;

use futures_util::TryStreamExt;
use futures_util::stream::iter;
use palisade_engine_format::GroupHeader;
use palisade_engine_format::id::SegmentId;
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, WriteMode};

use crate::parts::segment::group_check::{check_group, find_group};
use crate::store::Store;

/// The most attempts to read a group. A read that races with a write in flight may see only some of
/// its blocks.
const READS_MAX: u32 = 200;

/// The delay between two attempts.
const READ_AGAIN_AFTER: Duration = Duration::from_millis(5);

/// The number of groups that are rewritten concurrently.
const REWRITTEN_AT_ONCE: usize = 4;

/// Rewrites and fsyncs the groups of `segment` that may have been in flight at the crash.
pub(crate) async fn rewrite_tail_groups(
    store: &Store,
    file: &AnyFile,
    segment: SegmentId,
    in_flight: impl Iterator<Item = &GroupHeader> + Clone,
) -> Result<(), DiskError> {
    let rewrite = async |header: &GroupHeader| {
        let mut group = read_checked(store, file, segment, header).await?;
        group.as_mut_slice()[header.length_bytes as usize..].fill(0);
        file.write(group.freeze(), header.position, WriteMode::Written).await.map(drop)
    };
    let write = async || {
        iter(in_flight.clone().map(Ok))
            .try_for_each_concurrent(REWRITTEN_AT_ONCE, &rewrite)
            .await?;
        store.syncs.sync_file(file).await
    };
    store.env.disk.failed_syncs().repeat_if_any_fails(file.path(), write).await
}

/// Reads a group that the scan has accepted. Fails if the group is no longer valid, which happens
/// when a failed fsync drops it. The recovered log would otherwise end after a hole.
async fn read_checked(
    store: &Store,
    file: &AnyFile,
    segment: SegmentId,
    header: &GroupHeader,
) -> Result<Extent, DiskError> {
    let position = header.position;
    let bytes = header.padded_bytes();
    for _ in 0..READS_MAX {
        let extent = store.memory.allocate_waiting(bytes).await;
        let extent = file.read(extent, position).await?;
        if let Ok(found) = find_group(extent.as_slice(), segment, position)
            && extent.len() == bytes
            && found.header == *header
            && check_group(extent.as_slice(), &found, |_| {}).is_ok()
        {
            return Ok(extent);
        }
        drop(extent);
        store.env.runtime.sleep(READ_AGAIN_AFTER).await;
    }
    let source = std::io::Error::other("a group that recovery has accepted is no longer readable");
    Err(DiskError::new(DiskOperation::Read, file.path(), Some(position), source))
}
