//! An operator who takes, interrupts and prunes backups during faults, on a store with faults of its
//! own. At the end, the clients' streams are deleted, restored, and checked again.

mod dying_jobs;
mod lost_stream;
mod promise;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use palisade_backup::{Archive, BackupError, RestoreOptions, Site};
use palisade_object_store::{Faults, SimulatedStore};
use palisade_sidecar::admin::{AdminAnswer, AdminChange, ChangeRequest};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use palisade_testkit::{Check, Cluster};
use palisade_workload::clients::Clients;
use palisade_workload::target::{ADMIN_DEADLINE, until};
use tokio::time::{sleep, timeout};

pub(crate) use self::dying_jobs::back_up_dying_jobs;
use self::lost_stream::LostStream;
use self::promise::Promises;
use crate::node;

/// A backup leaves out a stream that is unavailable for this long.
const DEADLINE: Duration = Duration::from_secs(1);

pub(crate) struct Backups<'a> {
    cluster: &'a Cluster,
    store: Arc<SimulatedStore>,
    archive: Archive,
    promises: RefCell<Promises>,
    lost_stream: Option<LostStream>,
    finished: Cell<usize>,
}

impl<'a> Backups<'a> {
    /// Takes the first backup. The cluster must be healthy.
    pub(crate) async fn start(
        cluster: &'a Cluster,
        clients: &Clients,
    ) -> anyhow::Result<Backups<'a>> {
        let store = Arc::new(SimulatedStore::new(fastrand::u64(..)));
        let archive = Archive::in_store(store.clone());
        let lost_stream =
            if fastrand::bool() { Some(LostStream::create(cluster).await?) } else { None };
        let promises = Promises::new(clients).into();
        let backups =
            Backups { cluster, store, archive, promises, lost_stream, finished: 0.into() };
        until(async || Ok(backups.take(&[]).await?)).await?;
        Ok(backups)
    }

    pub(crate) fn finished(&self) -> usize {
        self.finished.get()
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&self) {
        let mut faults = Faults::default();
        faults.delay_max = Duration::from_millis(1 << fastrand::u32(..8));
        let share = if fastrand::bool() { 0.01 } else { 0.0 };
        faults.failures = share;
        faults.lost_answers = share;
        faults.hangs = share / 4.0;
        self.store.set_faults(faults);
        let losing = async {
            if let Some(stream) = &self.lost_stream {
                stream.run(self.cluster, &self.archive).await;
            }
        };
        tokio::join!(self.keep_taking(), self.keep_pruning(), losing);
    }

    /// Ends the faults of the store, and the restore that they may have interrupted.
    pub(crate) async fn finish_restore(&self) {
        self.store.set_faults(Faults::default());
        if let Some(stream) = &self.lost_stream
            && let Err(error) = stream.check(self.cluster, &self.archive).await
        {
            self.cluster.fail(Check::Safety, format!("{error:#}"));
        }
    }

    /// Restores the streams in place of the originals, whose clients must have ended.
    pub(crate) async fn check(&self) {
        let promises = self.promises.take();
        let checking = async {
            self.archive.verify(None).await?;
            promises.check(self.cluster, &self.archive).await
        };
        if let Err(error) = checking.await {
            self.cluster.fail(Check::Safety, format!("the backups are not restored: {error:#}"));
        }
    }

    async fn keep_taking(&self) {
        loop {
            tokio::select! {
                () = pause() => {}
                () = self.cluster.before_fault() => {}
            }
            let chosen =
                if fastrand::u8(..4) == 0 { self.promises.borrow().choose() } else { Vec::new() };
            interruptibly(self.cluster, "a backup", self.take(&chosen)).await;
        }
    }

    async fn keep_pruning(&self) {
        let keep = NonZeroUsize::new(fastrand::usize(1..=2)).expect("it is at least 1");
        loop {
            pause().await;
            interruptibly(self.cluster, "a prune", self.archive.prune(keep)).await;
        }
    }

    async fn take(&self, chosen: &[String]) -> Result<(), BackupError> {
        let promise = self.promises.borrow().now();
        let created = self.archive.create(&site(self.cluster), chosen).await;
        let saved = match &created {
            Ok(saved) => saved,
            Err(BackupError::Incomplete { saved }) => saved,
            Err(_) => return created.map(drop),
        };
        self.cluster.note(format!("backup {} is saved without {:?}", saved.id, saved.omitted));
        self.promises.borrow_mut().keep(promise, &saved.streams);
        self.finished.set(self.finished.get() + 1);
        created.map(drop)
    }
}

/// A client never switches to a new stream of the same name, so each command gets its own.
fn site(cluster: &Cluster) -> Site {
    let addresses = node::all(cluster).into_iter().map(|node| node.address().to_string());
    let config =
        DataClientConfig { deadline: DEADLINE, ..DataClientConfig::new(addresses.collect()) };
    Site::cluster(cluster.admin().clone(), DataClient::new(config), DEADLINE)
}

/// Repeats a restore until it has finished. Returns the backup of each stream.
async fn restore(
    cluster: &Cluster,
    archive: &Archive,
    options: &RestoreOptions,
) -> anyhow::Result<BTreeMap<String, String>> {
    let mut sources = BTreeMap::new();
    until(async || {
        let site = site(cluster);
        let plan = match archive.plan_restore(&site, options).await {
            // An attempt has succeeded, and lost its last answer.
            Err(BackupError::Refused(why)) if !sources.is_empty() && why.contains("exists") => {
                return Ok(());
            }
            plan => plan?,
        };
        sources.clone_from(&plan.summary().sources);
        Ok(plan.run().await.map(drop)?)
    })
    .await?;
    Ok(sources)
}

async fn pause() {
    sleep(Duration::from_millis(fastrand::u64(200..3_000))).await;
}

/// Runs a command until it ends, or until the operator kills it.
async fn interruptibly<T>(
    cluster: &Cluster,
    what: &str,
    command: impl Future<Output = Result<T, BackupError>>,
) {
    let limit_ms = if fastrand::u8(..4) == 0 { 1 << fastrand::u32(2..10) } else { 10_000 };
    match timeout(Duration::from_millis(limit_ms), command).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => {
            cluster.note(format!("{what} has failed: {:#}", anyhow::Error::new(error)))
        }
        Err(_) => cluster.note(format!("{what} is interrupted")),
    }
}

/// Repeats the same request until the stream is gone, so that no late one deletes its successor.
async fn delete(cluster: &Cluster, request: &ChangeRequest) -> anyhow::Result<()> {
    until(async || match cluster.admin().change(request, ADMIN_DEADLINE).await? {
        AdminAnswer::Admitted { .. } => Ok(()),
        answer => anyhow::bail!("{:?} was not admitted: {answer:?}", request.change),
    })
    .await
}

fn deletion_of(name: &str) -> ChangeRequest {
    let change = AdminChange::DeleteStream { name: name.to_owned(), expected_version: None };
    ChangeRequest {
        operation_id: Some(palisade_sidecar::types::OperationId::random()),
        ..ChangeRequest::new(change)
    }
}
