//! Monitors the node's clock, its disk and its followers' lag, and reports them to every voter. It
//! needs no session, so it continues while the majority is lost.

mod client_ports;
mod clock_file;
mod cluster_clock;
mod disk_watch;
mod findings;
pub(crate) mod held_back;
mod lags;
mod lost_records;
mod prober;
mod reachability;
mod state;
mod successions;
mod voter_connections;

pub(crate) use state::Health;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::status::ReplicaFault;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::status::NodeLoad;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::session::health::{DiskCondition, HealthReport};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::cluster_clock::BootedAt;
use self::findings::Findings;
use self::lags::LagSample;
use self::voter_connections::VoterConnections;
use super::assignments::state::Assignments;
use super::consumers::ConsumerHost;
use super::context::NodeContext;
use super::disk_usage::FREE_PERCENT_MIN;
use super::peers::PeerTable;
use super::session::quorum_view::QuorumView;
use super::stalls::Yields;
use crate::agent::load::LoadMeter;

/// A node reports at each renewal, but no more often than this.
const REPORT_EVERY_MIN: Duration = Duration::from_millis(250);
/// How often the disk is probed.
const PROBE_EVERY: Duration = Duration::from_secs(2);

/// The components that the health monitor uses.
#[derive(Clone, Debug)]
pub(crate) struct HealthMonitor {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) health: Arc<Health>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) consumers: Arc<ConsumerHost>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) load: Arc<LoadMeter>,
}

/// Measures and reports until the node stops.
pub(crate) async fn run(monitor: HealthMonitor) {
    let stored =
        clock_file::load(&monitor.context.config().data_directory).unwrap_or_else(|error| {
            tracing::warn!(%error, "ignoring the file `clock`; waiting for the voters' time");
            None
        });
    if let Some(stored) = stored {
        monitor.health.cluster_clock().resume(stored, BootedAt::by_machine());
    }
    let mut stopping = monitor.context.lifecycle().watch_stop();
    tokio::select! {
        () = keep_reporting(&monitor) => {}
        () = keep_checking_stalls(&monitor) => {}
        () = keep_probing(&monitor) => {}
        never = monitor.health.ports().close_idle_connections() => match never {},
        () = prober::run(&monitor.context, &monitor.health, &monitor.peers) => {}
        () = keep_examining_files(&monitor) => {}
        () = keep_watching_transactions(&monitor) => {}
        () = keep_losses_reported(&monitor) => {}
        () = keep_time_stored(&monitor, stored) => {}
        () = raised(&mut stopping) => {}
    }
}

/// Ends when the node has failed permanently, because the cluster no longer relies on it.
async fn keep_reporting(monitor: &HealthMonitor) {
    let mut connections = VoterConnections::default();
    let mut findings = Findings::new(monitor.context.now().boottime);
    let mut opened_at = None;
    let mut lags = LagSample::default();
    while !monitor.context.lifecycle().has_failed() {
        opened_at = opened_at.or(monitor.context.addresses().bound_data().map(|_| Instant::now()));
        let is_starting = !monitor.load.has_measured()
            || opened_at.is_none_or(|at| at.elapsed() < monitor.context.timings().unresponsive());
        lags.refresh(&monitor.assignments, monitor.context.engine());
        monitor.health.publish(measure(monitor, &lags, &mut findings, is_starting));
        let deletions = &monitor.assignments.deletions;
        connections.follow_voters(&monitor.context, &monitor.health, &monitor.quorum, deletions);
        tokio::select! {
            () = sleep(monitor.context.timings().renew.max(REPORT_EVERY_MIN)) => {}
            () = monitor.health.report_requested() => {}
        }
    }
}

fn measure(
    monitor: &HealthMonitor,
    lags: &LagSample,
    findings: &mut Findings,
    is_starting: bool,
) -> HealthReport {
    let shards = monitor.context.engine().map(Engine::metrics).unwrap_or_default().shards;
    let now = monitor.context.now().boottime;
    let stalled = monitor.health.disk().stalled(&shards, now);
    let name = &monitor.context.config().name;
    let load = monitor.load.latest();
    let disk = disk_condition(monitor, &load);
    let of_space =
        [findings::check_space(name, disk, &load), monitor.load.queue_reserve.finding(name)];
    let blocked_port = findings::check_client_ports(name, monitor.health.client_ports());
    let held_back = monitor.health.held_back().finding();
    let (fenced, deleted) = monitor.assignments.deletions.confirmed();
    HealthReport {
        applied: lags.applied,
        disk,
        is_starting,
        disk_usage: monitor.load.disk_usage(),
        probes: monitor.health.reachability().results(),
        unreached_by: monitor.health.reachability().unreached_by(),
        is_client_port_blocked: blocked_port.is_some(),
        follows_crash: monitor.health.follows_crash(),
        successions: successions::list(&monitor.context.owners().latest().successions),
        learners: monitor.assignments.learners(),
        fenced,
        deleted: Some(deleted),
        data_address: monitor.context.addresses().advertised_data(),
        admin_address: monitor.context.addresses().advertised_admin(),
        disk_stalled_ms: stalled.map(millis),
        is_stall_partial: stalled.is_some() && monitor.health.disk().serves_a_shard(&shards, now),
        lagging: lags.lagging.clone(),
        findings: findings
            .examine(
                &monitor.context,
                &monitor.health,
                stalled,
                of_space,
                load.disk_free_bytes,
                now,
            )
            .into_iter()
            .chain(blocked_port)
            .chain(monitor.health.ports().findings(name))
            .chain(monitor.consumers.findings())
            .chain(held_back)
            .chain(findings::check_unclaimed(&monitor.context, &monitor.assignments.unclaimed()))
            .collect(),
        consumers: monitor.consumers.measured().worst(),
    }
}

fn disk_condition(monitor: &HealthMonitor, load: &NodeLoad) -> DiskCondition {
    let faults = monitor.context.engine().map(Engine::failed_copies).unwrap_or_default();
    let is_full = faults.iter().any(|(_, fault)| *fault == ReplicaFault::DiskFull)
        || !monitor.assignments.disk_full_partitions().is_empty();
    match monitor.health.disk().error() {
        Some(_) => DiskCondition::Failing,
        None if is_full => DiskCondition::Full,
        None if load.disk_free_bytes < load.disk_bytes / 100 * FREE_PERCENT_MIN => {
            DiskCondition::NearlyFull
        }
        None => DiskCondition::Good,
    }
}

async fn keep_checking_stalls(monitor: &HealthMonitor) {
    let context = &monitor.context;
    loop {
        sleep(context.timings().renew).await;
        let Some(engine) = context.engine() else { continue };
        let now = context.now();
        let probe_age = monitor.health.disk().probe_age(now.boottime);
        let limit = context.timings().lease.min(context.timings().unresponsive());
        let disk = monitor.health.report().disk;
        let reachability = monitor.health.reachability();
        // If no disk has space, the owner stays and serves reads.
        let gives_way = probe_age > limit
            || reachability.is_unreachable()
            || monitor.health.report().is_client_port_blocked
            || (disk >= DiskCondition::Full && reachability.has_writable_neighbour());
        let yields = if gives_way {
            Yields::Everything
        } else if reachability.reached().has_all_links {
            Yields::Nothing
        } else {
            Yields::GroupsTo(reachability.fully_linked())
        };
        context.stalls().check(engine, yields, now, limit);
    }
}

async fn keep_probing(monitor: &HealthMonitor) {
    loop {
        sleep(PROBE_EVERY).await;
        monitor
            .health
            .disk()
            .probe(&monitor.context.config().data_directory, monitor.context.now().boottime)
            .await;
    }
}

async fn keep_watching_transactions(monitor: &HealthMonitor) {
    loop {
        sleep(PROBE_EVERY).await;
        let mut sample = monitor.context.engine().map(held_back::sample).unwrap_or_default();
        sample.extend(monitor.consumers.waiting_groups());
        monitor.health.held_back().update(sample, monitor.context.now().boottime);
    }
}

/// Runs separately from the disk probe, which must start even if one of these calls hangs.
async fn keep_examining_files(monitor: &HealthMonitor) {
    let found = findings::check_storage(&monitor.context).await;
    monitor.health.set_storage_findings(found);
    loop {
        sleep(PROBE_EVERY).await;
        if monitor.context.engine().is_some() {
            count_kept_files(monitor).await;
        }
    }
}

/// Stores the losses that the engine has found, and reports those that are stored.
async fn keep_losses_reported(monitor: &HealthMonitor) {
    let config = monitor.context.config();
    let mut unstored = match monitor.context.engine() {
        Some(engine) => lost_records::find(engine).await,
        // A node that is not a member yet has no records.
        None => return std::future::pending().await,
    };
    loop {
        let directory = config.data_directory.clone();
        let lines = unstored.clone();
        let updating = blocking(move || {
            if !lines.is_empty() {
                lost_records::append(&directory, &lines)?;
            }
            lost_records::read(&directory)
        });
        let stored = updating.await.inspect(|_| unstored.clear());
        let lines = stored.as_deref().unwrap_or(&unstored);
        monitor.health.set_lost_records(lost_records::finding(&config.name, lines));
        match stored {
            Ok(lines) if lines.is_empty() => return std::future::pending().await,
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "cannot update the file `records-lost`"),
        }
        sleep(PROBE_EVERY).await;
    }
}

async fn count_kept_files(monitor: &HealthMonitor) {
    let directory = monitor.context.config().data_directory.clone();
    match blocking(move || host::files().count_kept_files(&directory)).await {
        Ok(files) => monitor.health.set_kept_files(files),
        // The probe reports a failing disk. The previous count stays.
        Err(error) => tracing::debug!(%error, "the files of kept records were not counted"),
    }
}

/// Writes the file `clock` whenever the cluster's time differs from what the file says.
async fn keep_time_stored(monitor: &HealthMonitor, mut stored: Option<BootedAt>) {
    let mut is_failing = false;
    loop {
        monitor.health.time_learnt().await;
        let now = monitor.context.now().boottime;
        let Some(known) = monitor.health.cluster_clock().settled_booted_at(now) else { continue };
        if stored.is_some_and(|stored| stored.agrees_with(known)) {
            continue;
        }
        let directory = monitor.context.config().data_directory.clone();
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

/// Builds the key `health` of `/v1/node`. Unlike a report, it lists every lagging replica.
pub(crate) fn describe(context: &NodeContext, health: &Health, peers: &PeerTable) -> Value {
    let report = health.report();
    let lagging = context.engine().map_or_else(Vec::new, |engine| {
        let names: BTreeMap<_, _> =
            engine.partitions().into_iter().map(|it| (it.id, it.name)).collect();
        let lags = engine.lagging_replicas().into_iter().map(|(id, lag)| {
            json!({
                "partition": names.get(&id).map(ToString::to_string),
                "node": peers.name_of( lag.node),
                "is_reached": lag.is_reached,
                "lag_records": lag.records,
                "lag_ms": millis(lag.duration),
            })
        });
        lags.collect()
    });
    json!({
        "clock_ahead_ms": health.clock_ahead_ms(),
        "is_clock_confirmed": health.is_clock_confirmed(),
        "disk_stalled_ms": report.disk_stalled_ms,
        "lagging_replicas": lagging,
        "findings": report.findings,
    })
}

/// Runs blocking disk I/O on the blocking thread pool.
async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(call).await.unwrap_or_else(|ended| Err(io::Error::other(ended)))
}
