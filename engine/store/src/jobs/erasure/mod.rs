//! Removes the bytes of trimmed, truncated and deleted records from the files that stay in use.
//!
//! Each round notes where such bytes may be, and the next round removes those that the normal
//! traffic has not. Source: `docs/STORAGE.md#shared-storage`.

pub(crate) mod journal;
pub(crate) mod segments;

use std::rc::Rc;
use std::time::Duration;

use crate::jobs::erasure::segments::{Remains, shrink_first_segment};
use crate::parts::journal::Lap;
use crate::store::Store;

/// The time between two rounds. Bytes stay for at most two.
const ROUND: Duration = Duration::from_secs(30 * 60);

/// The work that one round has left for the next.
struct Pending {
    lap: Option<Lap>,
    logs: Vec<Remains>,
}

/// The erasure of one shard.
pub(super) struct Eraser {
    pending: Option<Pending>,
    /// On CLOCK_BOOTTIME.
    next_round: Duration,
    /// The shard's count of drops at the last round, and at the last shortage of space.
    erased_drops: Option<u64>,
    shrunk_drops: Option<u64>,
}

impl Eraser {
    /// Runs rounds until the shard closes.
    pub(super) fn start(store: &Rc<Store>) {
        let shard = Rc::downgrade(store);
        let beat = store.beat.clone();
        let next_round = store.env.clock.now().boottime + ROUND;
        let mut eraser =
            Eraser { pending: None, next_round, erased_drops: None, shrunk_drops: None };
        store.env.runtime.spawn(Box::pin(async move {
            loop {
                beat.wait(1).await;
                let Some(store) = shard.upgrade().filter(|it| !it.env.is_closing()) else { return };
                eraser.shrink_if_short(&store).await;
                if store.env.clock.now().boottime >= eraser.next_round {
                    eraser.run_round(&store).await;
                }
            }
        }));
    }

    async fn shrink_if_short(&mut self, store: &Store) {
        let drops = Some(store.drops.get());
        if self.shrunk_drops == drops {
            return;
        }
        if drops > Some(0) {
            store.env.measure_space().await;
        }
        if store.env.space.is_enough() {
            return;
        }
        self.shrunk_drops = drops;
        for log in store.members.all().iter().filter(|log| log.files.has_directory()) {
            if let Err(error) = shrink_first_segment(log).await {
                tracing::warn!(partition = %log.id, %error, "cannot shrink a trimmed segment");
            }
        }
    }

    async fn run_round(&mut self, store: &Rc<Store>) {
        let now = store.env.clock.now().boottime;
        self.next_round = now + ROUND;
        let due = self.pending.take();
        let drops = store.drops.get();
        // The first round also looks for what earlier incarnations have dropped.
        let erased = self.erased_drops.replace(drops);
        if erased != Some(drops) {
            let mut logs = Vec::new();
            for log in store.members.all().iter().filter(|log| log.files.has_directory()) {
                logs.extend(Remains::find(log, erased.is_none()).await);
            }
            let lap = store.journal.borrow().lap().filter(|_| drops > 0);
            self.pending = Some(Pending { lap, logs });
        }
        let Some(Pending { lap, logs }) = due else { return };
        for remains in logs {
            remains.erase().await;
        }
        if drops > 0 {
            store.bulk_files.abandon(store).await;
        }
        if let Some(lap) = lap
            && !journal::overwrite(store, lap, now + ROUND / 2).await
        {
            tracing::warn!("the journal may still hold dropped records; retrying later");
            store.note_drop();
        }
        // This comes last, because the journal's records have just been flushed to a pack.
        if drops > 0 {
            store.collector.request_erasure();
        }
    }
}
