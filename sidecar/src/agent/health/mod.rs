//! A node's health: its clock, its disk and the lag of its followers, measured here and reported to
//! every voter. It needs no session, so it goes on while the majority is lost.

mod clock_file;
mod cluster_clock;
mod disk_watch;
mod findings;
mod lags;
mod voter_connections;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use palisade_engine::engine::Engine;
use palisade_engine::io::clock::Clock;
use palisade_engine::offline::kept_files;
use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout_at};

use self::cluster_clock::{BootedAt, ClusterClock};
use self::disk_watch::DiskWatch;
use self::findings::Findings;
use self::voter_connections::VoterLanes;
use super::context::NodeState;
use crate::role::Finding;
use crate::stop_flag::raised;
use crate::wire::session::health::HealthReport;

/// A node reports at each renewal, but no more often than this.
const REPORT_EVERY_MIN: Duration = Duration::from_millis(250);
/// How often the disk is probed.
const PROBE_EVERY: Duration = Duration::from_secs(2);

/// What the rest of the node may know of its health.
#[derive(Debug, Default)]
pub(crate) struct Health {
    clock: Arc<ClusterClock>,
    disk: DiskWatch,
    /// Files with records that a replica dropped after an accepted loss.
    kept_files: AtomicUsize,
    /// What endangers records on the file system of the data directory.
    storage_findings: OnceLock<Vec<Finding>>,
    report: watch::Sender<Arc<HealthReport>>,
    /// Asks for a report before the next one is due.
    report_now: Notify,
    time_learnt: Notify,
    /// Until when grants wait for the cluster's time; set by the first that does.
    grants_wait_until: OnceLock<Instant>,
}

impl Health {
    /// The clock for the engine.
    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }

    /// How far the machine's clock is ahead of the cluster's time, if that is known.
    pub(crate) fn clock_ahead_ms(&self) -> Option<i64> {
        self.clock.machine_ahead_ms()
    }

    /// How many files hold records that were dropped after an accepted loss.
    pub(crate) fn kept_files(&self) -> usize {
        self.kept_files.load(Ordering::Relaxed)
    }

    /// The latest report.
    pub(crate) fn report(&self) -> Arc<HealthReport> {
        Arc::clone(&self.report.borrow())
    }

    /// Waits until the cluster's time is known: a new owner stamps a marker at once, and append
    /// times never fall along a log. A run waits `patience` in all, as the clocks may never agree.
    pub(crate) async fn until_time_is_known(&self, patience: Duration) {
        let learnt = self.time_learnt.notified();
        if self.clock.is_wall_trusted() {
            return;
        }
        let until = *self.grants_wait_until.get_or_init(|| Instant::now() + patience);
        self.report_now.notify_one();
        if timeout_at(until, learnt).await.is_err() {
            tracing::debug!("grants are taken up although the cluster's time is not known");
        }
    }

    fn learn_time(&self, voter: &str, told: BootedAt, now: Duration) {
        self.clock.learn(voter, told, BootedAt::by_machine(), now);
        self.time_learnt.notify_waiters();
    }
}

/// Measures and reports until the node stops.
pub(crate) async fn run(state: Arc<NodeState>) {
    let stored = clock_file::load(&state.config.data_directory).unwrap_or_else(|error| {
        tracing::warn!(%error, "the file `clock` is not used; the voters tell the time again");
        None
    });
    if let Some(stored) = stored {
        state.health.clock.resume(stored, BootedAt::by_machine());
    }
    let mut stopping = state.stopping.subscribe();
    tokio::select! {
        () = keep_reporting(&state) => {}
        () = keep_probing(&state) => {}
        () = keep_examining_files(&state) => {}
        () = keep_time_stored(&state, stored) => {}
        () = raised(&mut stopping) => {}
    }
}

/// Ends when the node has given up: the cluster does not count on it any more.
async fn keep_reporting(state: &Arc<NodeState>) {
    let mut lanes = VoterLanes::default();
    let mut findings = Findings::new(state.clock.now().boottime);
    while !state.has_failed() {
        state.health.report.send_replace(Arc::new(measure(state, &mut findings)));
        lanes.follow_voters(state);
        tokio::select! {
            () = sleep(state.timings().renew.max(REPORT_EVERY_MIN)) => {}
            () = state.health.report_now.notified() => {}
        }
    }
}

fn measure(state: &NodeState, findings: &mut Findings) -> HealthReport {
    // Read first: the lags below then cover every grant up to this point.
    let applied = state.applied();
    let shards = state.engine().map(Engine::metrics).unwrap_or_default().shards;
    let now = state.clock.now().boottime;
    let stalled = state.health.disk.stalled(&shards, now);
    let lags = state.engine().map(|engine| lags::list(state, engine));
    HealthReport {
        applied,
        data_address: state.advertised_address(),
        admin_address: state.advertised_admin_address(),
        disk_stalled_ms: stalled.map(millis),
        lagging: lags::by_peer(lags.unwrap_or_default()),
        findings: findings.examine(state, stalled, now),
    }
}

async fn keep_probing(state: &NodeState) {
    loop {
        sleep(PROBE_EVERY).await;
        state.health.disk.probe(&state.config.data_directory, state.clock.now().boottime).await;
    }
}

/// Runs apart from the probe, which has to begin even if one of these calls hangs.
async fn keep_examining_files(state: &NodeState) {
    let found = findings::check_storage(state).await;
    state.health.storage_findings.get_or_init(|| found);
    loop {
        sleep(PROBE_EVERY).await;
        if state.engine().is_some() {
            count_kept_files(state).await;
        }
    }
}

async fn count_kept_files(state: &NodeState) {
    let directory = state.config.data_directory.clone();
    match blocking(move || kept_files(&directory).map_err(io::Error::other)).await {
        Ok(files) => state.health.kept_files.store(files.len(), Ordering::Relaxed),
        // The probe reports a disk that fails, and the last count stands.
        Err(error) => tracing::debug!(%error, "the files of kept records were not counted"),
    }
}

/// Writes the file `clock` whenever the cluster's time differs from what the file says.
async fn keep_time_stored(state: &NodeState, mut stored: Option<BootedAt>) {
    let mut is_failing = false;
    loop {
        state.health.time_learnt.notified().await;
        let Some(known) = state.health.clock.booted_at() else { continue };
        if stored.is_some_and(|stored| stored.agrees_with(known)) {
            continue;
        }
        let directory = state.config.data_directory.clone();
        match blocking(move || clock_file::store(&directory, known)).await {
            Ok(()) => (stored, is_failing) = (Some(known), false),
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    tracing::warn!(%error, "the cluster's time was not stored; trying again");
                }
                sleep(PROBE_EVERY).await;
            }
        }
    }
}

/// The key `health` of `/v1/node`. Unlike a report it lists every lagging replica.
pub(crate) fn describe(state: &NodeState) -> Value {
    let report = state.health.report();
    let lagging = state.engine().map_or_else(Vec::new, |engine| {
        let names: BTreeMap<_, _> =
            engine.partitions().into_iter().map(|it| (it.id, it.name)).collect();
        let lags = engine.lagging_replicas().into_iter().map(|(id, lag)| {
            json!({
                "partition": names.get(&id).map(ToString::to_string),
                "node": peer_name(state, lag.node.get()),
                "is_reached": lag.is_reached,
                "lag_records": lag.records,
                "lag_ms": millis(lag.duration),
            })
        });
        lags.collect()
    });
    json!({
        "clock_ahead_ms": state.health.clock_ahead_ms(),
        "is_clock_confirmed": state.health.clock.is_wall_trusted(),
        "disk_stalled_ms": report.disk_stalled_ms,
        "lagging_replicas": lagging,
        "findings": report.findings,
    })
}

/// The name of another node, or its id until the voters have told the name.
pub(crate) fn peer_name(state: &NodeState, node: u32) -> String {
    state.peers.borrow().get(&node).map_or_else(|| node.to_string(), |peer| peer.name.clone())
}

/// Runs a call that waits for the disk on a thread where that delays nothing else.
async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(call).await.unwrap_or_else(|ended| Err(io::Error::other(ended)))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
