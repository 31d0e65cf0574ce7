//! The disk operations that a shard's write tasks wait for.

use std::rc::Rc;

use super::group::GroupWrite;
use crate::id::Position;
use crate::io::arena::SharedExtent;
use crate::io::disk::Disk;
use crate::journal::FrameNumber;
use crate::partition::store::journal::write_back_queue::SyncBatch;

/// One disk operation, and the partition that receives its completion.
pub(crate) enum WriteWork<D: Disk, L> {
    Group { log: Rc<L>, write: GroupWrite<D> },
    Sync { log: Rc<L>, file: D::File },
    Frame(FrameWrite<D>),
    WriteBackSync(SyncBatch<D, L>),
}

/// A sealed frame, ready to be written to the journal.
pub(crate) struct FrameWrite<D: Disk> {
    pub(crate) file: D::File,
    pub(crate) bytes: SharedExtent,
    pub(crate) position: Position,
    pub(crate) number: FrameNumber,
}
