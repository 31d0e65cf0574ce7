//! The disk operations that a shard's write tasks wait for.

use std::rc::Rc;

use super::group::GroupWrite;
use crate::io::disk::Disk;
use crate::journal::FrameWrite;
use crate::partition::store::journal::write_back_queue::SyncBatch;

/// One disk operation, and the partition that receives its completion.
pub(crate) enum WriteWork<D: Disk, L> {
    Group { log: Rc<L>, write: GroupWrite<D> },
    Sync { log: Rc<L>, file: D::File },
    Frame(FrameWrite<D::File>),
    WriteBackSync(SyncBatch<D, L>),
}
