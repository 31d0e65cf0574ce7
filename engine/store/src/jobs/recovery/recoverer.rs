//! What the recoveries of a shard's partitions share: the files of earlier incarnations, which are
//! read once for all of them, and what the shard must remember of them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::JournalId;
use palisade_engine_io::disk::{Disk, DiskError};
use tokio::sync::{Mutex, MutexGuard};

use crate::environment::ShardEnv;
use crate::parts::files::resource_wait::DescriptorWait;
use crate::parts::journal::{JournalFault, Replay, ReplayError, replay};
use crate::upgrade::promise_batches::FoundPromises;

pub struct Recoverer {
    env: Rc<ShardEnv>,
    /// The journals of earlier incarnations, while partitions are recovered from them.
    replays: Mutex<BTreeMap<JournalId, Rc<Replay>>>,
    pub(crate) found_promises: FoundPromises,
    large_scan: Mutex<()>,
    has_unsaved: Cell<bool>,
    has_missed_packs: Cell<bool>,
}

impl Recoverer {
    pub(crate) fn new(env: Rc<ShardEnv>) -> Recoverer {
        Recoverer {
            env,
            replays: Mutex::default(),
            found_promises: FoundPromises::default(),
            large_scan: Mutex::default(),
            has_unsaved: Cell::new(false),
            has_missed_packs: Cell::new(false),
        }
    }

    /// Returns the contents of an earlier incarnation's journal, reading it on first use.
    pub(super) fn replay(
        &self,
        journal: JournalId,
    ) -> LocalBoxFuture<'_, Result<Rc<Replay>, ReplayError>> {
        Box::pin(async move {
            let mut held = self.replays.lock().await;
            if let Some(replay) = held.get(&journal) {
                return Ok(replay.clone());
            }
            let mut wait = DescriptorWait::default();
            let read = loop {
                match self.read_journal(journal).await {
                    Err(ReplayError::Disk(error))
                        if error.is_out_of_files()
                            && self.env.wait_for_descriptors(&error, &mut wait).await => {}
                    read => break Rc::new(read?),
                }
            };
            self.env.note_descriptor_free();
            held.insert(journal, read.clone());
            Ok(read)
        })
    }

    /// Reads a journal. If its last frame is torn, waits for any write still in flight and reads it
    /// again.
    async fn read_journal(&self, journal: JournalId) -> Result<Replay, ReplayError> {
        let read = || replay(&self.env.disk, &self.env.directory, journal);
        let first = read().await?;
        if !first.has_torn_tail() {
            return Ok(first);
        }
        for path in first.files() {
            self.env.disk.wait_for_writes(path).await?;
        }
        drop(first);
        read().await
    }

    /// Frees the unused disk space of the journals that have been read.
    pub(super) async fn release_unused_space(&self) -> Result<(), DiskError> {
        for replay in self.replays.lock().await.values() {
            replay.release_unused_space(&self.env.disk).await?;
        }
        Ok(())
    }

    /// Frees the cached journals once all partitions have opened. Returns the damage found in them.
    pub async fn forget_replays(&self) -> Vec<JournalFault> {
        let replays = std::mem::take(&mut *self.replays.lock().await);
        replays.values().flat_map(|replay| replay.faults()).collect()
    }

    /// Held by a scan that is short of memory, so that such scans run one at a time.
    pub(super) async fn lock_large_scan(&self) -> MutexGuard<'_, ()> {
        self.large_scan.lock().await
    }

    /// Records that a recovered partition found no disk space for its checkpoint.
    pub(super) fn note_unsaved(&self) {
        self.has_unsaved.set(true);
    }

    pub(super) fn has_unsaved(&self) -> bool {
        self.has_unsaved.get()
    }

    /// Records whether the file of any pack was missing or too short at the open.
    pub(super) fn set_missed_packs(&self, has_missed_packs: bool) {
        self.has_missed_packs.set(has_missed_packs);
    }

    pub(crate) fn has_missed_packs(&self) -> bool {
        self.has_missed_packs.get()
    }
}
