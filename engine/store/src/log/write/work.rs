//! The disk operations that a shard's write tasks wait for.

use std::rc::Rc;

use palisade_engine_io::AnyFile;

use super::group::GroupWrite;
use crate::log::StoredLog;
use crate::log::journaling::write_back_queue::SyncBatch;
use crate::parts::journal::FrameWrite;

/// One disk operation, and the partition that receives its completion.
pub(crate) enum WriteWork {
    Group { log: Rc<StoredLog>, write: GroupWrite },
    Sync { log: Rc<StoredLog>, file: AnyFile },
    Frame(FrameWrite<AnyFile>),
    WriteBackSync(SyncBatch),
}
