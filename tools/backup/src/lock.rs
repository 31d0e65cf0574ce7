//! Keeps `prune` from deleting the objects that a running backup reuses, or that a restore reads.
//!
//! Each side writes a lock of its own, and then lists the locks, so at least one sees the other. A
//! backup or restore then waits. `prune` stops, also if it sees another `prune`.
//! The lock of a program that was killed expires by the store's clock.

use std::time::{Duration, SystemTime};

use palisade_object_store::ObjectStore;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::{BackupError, Result};

const FOLDER: &str = "locks";
const RENEW_AFTER: Duration = Duration::from_secs(10);
/// How often a waiting backup looks again. A store cannot announce a change.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    /// A backup or a restore.
    Backup,
    Prune,
}

impl Holder {
    fn prefix(self) -> String {
        format!("{FOLDER}/{}-", if self == Holder::Backup { "backup" } else { "prune" })
    }

    /// A backup may wait long for a partition. A dead `prune` must not hold backups up for long.
    fn lifetime(self) -> Duration {
        Duration::from_mins(if self == Holder::Backup { 10 } else { 2 })
    }
}

#[derive(Debug)]
pub(crate) struct Lock<'a> {
    store: &'a dyn ObjectStore,
    holder: Holder,
    name: String,
    /// When the last renewal began that met no lock of the other side.
    renewed_at: Mutex<Option<Instant>>,
}

/// The result of [`Lock::renew_if_due`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewal {
    NotDue,
    /// The other side is not running now, but may have run since the last renewal.
    Renewed,
    /// The lock of a prune is reported before that of a backup.
    Contended(Holder),
}

impl<'a> Lock<'a> {
    /// The first renewal writes the lock.
    pub(crate) fn new(store: &'a dyn ObjectStore, holder: Holder) -> Lock<'a> {
        let name = format!("{}{:016x}", holder.prefix(), fastrand::u64(..));
        Lock { store, holder, name, renewed_at: Mutex::default() }
    }

    pub(crate) async fn renew_if_due(&self) -> Result<Renewal> {
        let mut renewed_at = self.renewed_at.lock().await;
        if renewed_at.is_some_and(|at| at.elapsed() < RENEW_AFTER) {
            return Ok(Renewal::NotDue);
        }
        let began = Instant::now();
        self.store.put(&self.name, Vec::new()).await?;
        let locks = self.store.list(FOLDER).await?;
        let now = locks.get(&self.name).map(|own| own.modified);
        let mut rival = None;
        for (name, lock) in locks.iter().filter(|it| *it.0 != self.name) {
            let mut holders = [Holder::Backup, Holder::Prune].into_iter();
            let Some(holder) = holders.find(|it| name.starts_with(&it.prefix())) else { continue };
            // A lock is from the future if the store's clock was set back.
            let age = |now: SystemTime| {
                now.duration_since(lock.modified).unwrap_or_else(|it| it.duration())
            };
            if now.is_some_and(|now| age(now) > holder.lifetime()) {
                self.store.delete(name).await?;
            } else if holder == Holder::Prune || self.holder == Holder::Prune {
                rival = rival.max(Some(holder));
            }
        }
        *renewed_at = rival.is_none().then_some(began);
        Ok(rival.map_or(Renewal::Renewed, Renewal::Contended))
    }

    pub(crate) async fn renew_next_time(&self) {
        *self.renewed_at.lock().await = None;
    }

    /// Renews the lock if that is due, and waits until the other side has ended.
    pub(crate) async fn hold(&self) -> Result<()> {
        while let Renewal::Contended(_) = self.renew_if_due().await? {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Renews the lock until this is dropped or a renewal fails.
    pub(crate) async fn keep_renewed(&self) -> BackupError {
        // A restore from a program's own store may run on another executor, which has no timers.
        if tokio::runtime::Handle::try_current().is_err() {
            std::future::pending::<()>().await;
        }
        loop {
            sleep(RENEW_AFTER).await;
            if let Err(error) = self.hold().await {
                return error;
            }
        }
    }

    /// Deletes the lock. Returns a note if that fails, because the holder's work is done anyway.
    pub(crate) async fn release(self) -> Option<String> {
        let error = self.store.delete(&self.name).await.err()?;
        let minutes = self.holder.lifetime().as_secs() / 60;
        Some(format!("{error}: {}; the lock expires in {minutes} minutes", error.source))
    }
}
