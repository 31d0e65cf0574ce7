//! The store's periodic checks: of the free disk space, the garbage in packs, and idle files.

use std::cell::Cell;
use std::rc::Rc;

use crate::jobs::erasure::Eraser;
use crate::jobs::repair::file_audit::FileAudit;
use crate::parts::files::disk_account::Pressure;
use crate::store::Store;

/// The number of seconds between two checks for idle partitions with segment files.
const IDLE_TICKS: u32 = 30;

/// Starts the periodic jobs of a shard.
#[derive(Debug, Default)]
pub(crate) struct Tick {
    is_started: Cell<bool>,
}

impl Tick {
    /// Starts the jobs unless they are running. They end when the shard closes.
    pub(crate) fn start(&self, store: &Rc<Store>) {
        if self.is_started.replace(true) {
            return;
        }
        FileAudit::start(store);
        Eraser::start(store);
        let shard = Rc::downgrade(store);
        let beat = store.beat.clone();
        store.env.runtime.spawn(Box::pin(async move {
            for tick in (1..=IDLE_TICKS).cycle() {
                beat.wait(1).await;
                let Some(store) = shard.upgrade().filter(|it| !it.env.is_closing()) else { return };
                check_space(&store, tick == 1).await;
                if tick == IDLE_TICKS {
                    store.hot.demote_idle(&store);
                }
                store.bulk_files.expire(&store).await;
                store.collector.collect_if_due();
            }
        }));
    }
}

/// Measures the free space if it may matter, and gives up recycled files if it is short.
async fn check_space(store: &Store, is_forced: bool) {
    let space = &store.env.space;
    let has_recycled = store.env.counters.recycled_bytes.get() > 0;
    let has_garbage = store.env.counters.pack_garbage_bytes.get() > 0;
    let has_large_file = store.journal.borrow().bulk.has_large_file();
    if is_forced || has_recycled || has_garbage || has_large_file || !space.is_enough() {
        store.env.measure_space().await;
    }
    if has_recycled && !space.is_enough() {
        // Neither the table nor a pack can use those files.
        store.release_recycled().await;
    } else if space.pressure() != Pressure::None {
        store.bulk_files.release_recycled(store).await;
    }
}
