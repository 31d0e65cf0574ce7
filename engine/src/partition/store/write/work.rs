//! The disk operations that a shard's write tasks wait for.

use std::rc::Rc;

use super::group::GroupWrite;
use crate::io::AnyFile;
use crate::journal::FrameWrite;
use crate::partition::store::journal::write_back_queue::SyncBatch;
use crate::partition::store::stored_log::StoredLog;

/// One disk operation, and the partition that receives its completion.
pub(crate) enum WriteWork {
    Group { log: Rc<StoredLog>, write: GroupWrite },
    Sync { log: Rc<StoredLog>, file: AnyFile },
    Frame(FrameWrite<AnyFile>),
    WriteBackSync(SyncBatch),
}
