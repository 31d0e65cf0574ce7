//! Runs the writes and syncs of a shard on its task pool, and delivers their completions.

use std::rc::Rc;
use std::task::{Context, Waker};

use palisade_engine_io::disk::{DiskFile, WriteMode};

use super::task_pool::TaskPool;
use super::work::WriteWork;
use crate::parts::journal::FrameWrite;
use crate::store::Store;

/// Whether the shard's next disk operation runs on a task, or on the stack of its caller.
#[derive(Default)]
pub(crate) enum NextWrite {
    #[default]
    OnTask,
    Inline,
    /// The operation waits until the caller has released its borrows.
    Held(WriteWork),
}

impl Store {
    /// Runs a loop iteration, and then starts its first disk operation without a task. A disk that
    /// blocks has then completed it.
    pub fn write_inline(self: &Rc<Self>, iteration: impl FnOnce()) {
        self.next_write.replace(NextWrite::Inline);
        iteration();
        let NextWrite::Held(work) = self.next_write.take() else { return };
        let store = self.clone();
        let mut write = Box::pin(async move { store.complete_work(work).await });
        if write.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            self.env.runtime.spawn(write);
        }
    }

    /// Starts a disk operation. Operations start in the order of these calls.
    pub(crate) fn run_write(self: &Rc<Self>, work: WriteWork) {
        if matches!(*self.next_write.borrow(), NextWrite::Inline) {
            self.next_write.replace(NextWrite::Held(work));
            return;
        }
        let runtime = self.env.runtime.as_ref();
        TaskPool::submit(self, |store| &store.tasks, runtime, work, Self::complete_work);
    }

    async fn complete_work(self: &Rc<Self>, work: WriteWork) {
        match work {
            WriteWork::Group { log, write } => log.write(write).await,
            WriteWork::Sync { log, file } => {
                let synced = file.sync().await;
                log.complete_sync(self.sync_failure(synced).await);
            }
            WriteWork::Frame(FrameWrite { file, bytes, position, sequence }) => {
                let written = file.write(bytes, position, WriteMode::Durable).await;
                self.complete_frame(sequence, written);
            }
            WriteWork::WriteBackSync(batch) => self.sync_write_back(batch).await,
        }
    }
}
