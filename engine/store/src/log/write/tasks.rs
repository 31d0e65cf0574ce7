//! Runs the writes and syncs of a shard on its task pool, and delivers their completions.

use std::rc::Rc;

use palisade_engine_io::disk::{DiskFile, WriteMode};

use super::task_pool::TaskPool;
use super::work::WriteWork;
use crate::parts::journal::FrameWrite;
use crate::store::Store;

impl Store {
    /// Starts a disk operation. Operations start in the order of these calls.
    pub(crate) fn run_write(self: &Rc<Self>, work: WriteWork) {
        let runtime = self.env.runtime.as_ref();
        TaskPool::submit(self, |store| &store.tasks, runtime, work, Self::complete_work);
    }

    async fn complete_work(self: &Rc<Self>, work: WriteWork) {
        match work {
            WriteWork::Group { log, write } => log.write(write).await,
            WriteWork::Sync { log, file } => {
                let synced = file.sync().await;
                log.complete_sync(synced);
            }
            WriteWork::Frame(FrameWrite { file, bytes, position, sequence }) => {
                let written = file.write(bytes, position, WriteMode::Durable).await;
                self.complete_frame(sequence, written);
            }
            WriteWork::WriteBackSync(batch) => self.sync_write_back(batch).await,
        }
    }
}
