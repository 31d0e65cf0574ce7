//! Runs the writes and syncs of a shard on its task pool, and delivers their completions.

use std::rc::Rc;

use super::work::{FrameWrite, Work};
use crate::io::disk::DiskFile;
use crate::io::disk::{Disk, WriteMode};
use crate::partition::log::{LogContext, PartitionLog};
use crate::resources::TaskPool;

impl<D: Disk> LogContext<D> {
    /// Starts a disk operation. Operations start in the order of these calls.
    pub(in crate::partition::store) fn carry_out(self: &Rc<Self>, work: Work<D, PartitionLog<D>>) {
        let runtime = self.runtime.as_ref();
        TaskPool::submit(self, |context| &context.store.tasks, runtime, work, Self::complete_work);
    }

    async fn complete_work(self: &Rc<Self>, work: Work<D, PartitionLog<D>>) {
        match work {
            Work::Group { log, write } => log.write(write).await,
            Work::Sync { log, file } => {
                let synced = file.sync().await;
                log.complete_sync(synced);
            }
            Work::Frame(FrameWrite { file, bytes, position, number }) => {
                let written = file.write(bytes, position, WriteMode::Durable).await;
                self.complete_frame(number, written);
            }
            Work::StoredSync(batch) => self.sync_stored(batch).await,
        }
    }
}
