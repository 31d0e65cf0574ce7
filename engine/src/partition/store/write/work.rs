//! The disk operations that a shard's write tasks wait for.

use std::rc::Rc;

use super::group::GroupWrite;
use crate::io::AnyFile;
use crate::journal::FrameWrite;
use crate::partition::store::journal::write_back_queue::SyncBatch;

/// One disk operation, and the partition that receives its completion.
pub(crate) enum WriteWork<L> {
    Group { log: Rc<L>, write: GroupWrite },
    Sync { log: Rc<L>, file: AnyFile },
    Frame(FrameWrite<AnyFile>),
    WriteBackSync(SyncBatch<L>),
}
