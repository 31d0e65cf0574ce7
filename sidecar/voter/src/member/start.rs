//! Starts and stops a voter. It validates the configuration, opens the directory, and runs the Raft
//! core and the tasks around it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::{Config, SnapshotPolicy};
use palisade_sidecar_metadata::host::net::Listener;
use palisade_sidecar_metadata::host::task::spawn_blocking;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::net::ports::Ports;
use palisade_sidecar_metadata::state::name::{check_address, check_node_name};
use palisade_sidecar_metadata::wire::connector::Connector;
use socket2::{SockRef, TcpKeepalive};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::config::{StartError, VoterConfig};
use super::context::VoterContext;
use super::diagnostics::host_info;
use super::diagnostics::last_seen::LastSeen;
use super::diagnostics::stats::Stats;
use super::directory::LocalDirectory;
use super::drill::Drill;
use super::health::HealthBoard;
use super::leadership::check_queue::{CheckQueue, CheckRounds};
use super::leadership::state::Leadership;
use super::leadership::{duties, leader_check, pre_vote};
use super::lifecycle::Lifecycle;
use super::membership::contacts::Contacts;
use super::membership::digest_log::DigestLog;
use super::membership::members::Members;
use super::membership::progress::Progress;
use super::membership::roster::Roster;
use super::membership::{change, divergence, pings};
use super::proposal_queue::{ProposalBatches, ProposalQueue};
use super::raft_node::RaftNode;
use super::session_queue::SessionQueue;
use super::{listener, proposer};
use crate::raft::{
    DirectoryError, Followers, LogStore, Network, OwnAddress, Peers, Raft, RaftId, SnapshotError,
    StateMachine, VoterDirectory,
};

/// The number of entries between two snapshots.
const SNAPSHOT_ENTRIES: u64 = 10_000;
/// The number of entries that stay in the log behind a snapshot, for voters that lag slightly.
const KEPT_ENTRIES: u64 = 2_000;
/// A voter that lags by this many entries receives a snapshot.
const LAG_ENTRIES: u64 = 20_000;
/// The number of snapshot bytes in one frame.
const SNAPSHOT_CHUNK_BYTES: u64 = 1 << 20;
/// The time that a voter has to store a chunk or a whole snapshot, in milliseconds.
const SNAPSHOT_TIMEOUT_MS: u64 = 10_000;
/// The number of entries in one append. The log store limits the bytes.
const APPEND_ENTRIES_MAX: u64 = 256;

/// TCP keepalive probes start after this idle time and repeat at the interval below.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Starts a voter on a bound listener.
///
/// The body of an `async fn` is compiled in the crate that polls it. Boxing the future here keeps
/// openraft and the voter's tasks from being compiled again in every crate that starts a voter.
#[inline(never)]
pub(super) fn start(
    config: VoterConfig,
    version: &'static str,
    listener: Listener,
) -> BoxFuture<'static, Result<Arc<VoterContext>, StartError>> {
    Box::pin(open_and_spawn(config, version, listener))
}

async fn open_and_spawn(
    config: VoterConfig,
    version: &'static str,
    listener: Listener,
) -> Result<Arc<VoterContext>, StartError> {
    let founder = check(&config)?;
    let bound = enable_keepalive(&listener).and_then(|()| listener.address());
    let bound = bound.map_err(|source| StartError::Listen { address: config.listen, source })?;
    let path = config.data_directory.clone();
    let name = config.name.clone();
    let opened = spawn_blocking(move || open(&path, &name, founder)).await;
    let (directory, mut log, machine) = opened.map_err(raft_error)??;
    let halt = directory.halt().map_err(|error| directory_error(error, &config.name))?;
    let identity = directory.identity().clone();
    let followers = Followers::default();
    let id = identity.id;
    let was_in_cluster = identity.cluster.is_some();
    log.resign(id).await.map_err(raft_error)?;
    let peers = Peers::new(
        identity.clone(),
        machine.clone(),
        config.peers.iter().cloned().collect(),
        own_address(&config, bound),
        Connector::new(config.security.credentials()),
        config.timings.voter_silent / 2,
        config.timings.heartbeat,
    );
    let raft_config = Arc::new(raft_config(&config).validate().map_err(raft_error)?);
    let network = Network::new(peers.clone(), log.clone(), followers.clone(), halt.clone());
    let raft = Raft::new(id, raft_config, network, log.clone(), machine.clone());
    let raft = raft.await.map_err(raft_error)?;
    let is_member = raft.is_initialized().await.map_err(raft_error)?;
    let (proposals, batches) = ProposalQueue::new();
    let (leader_checks, rounds) = CheckQueue::new();
    let file_system = host_info::file_system(&config.data_directory);
    let voter = Arc::new(VoterContext {
        admin_address: config
            .advertise_admin
            .clone()
            .unwrap_or_else(|| config.admin_listen.to_string()),
        security: config.security.clone(),
        version,
        lifecycle: Lifecycle::new(),
        directory: LocalDirectory::new(directory, halt, file_system),
        unflushed_syncs: host_info::unflushed_syncs(&config.name, &config.data_directory),
        node: RaftNode::new(id, raft, machine, log, followers),
        peers,
        roster: Roster::new(config.peers.clone()),
        contacts: Contacts::new(),
        digests: DigestLog::default(),
        progress: Progress::default(),
        leadership: Leadership::new(Instant::now()),
        proposals,
        leader_checks,
        drill: Drill::default(),
        sessions: SessionQueue::new(),
        last_seen: LastSeen::default(),
        health_reports: HealthBoard::default(),
        stats: Stats::default(),
        ports: Ports::default(),
        config,
    });
    // The voter with the lowest name forms the cluster, unless its directory has been in one
    // before.
    let forms = founder == Some(1) && id == 1 && !was_in_cluster && !is_member;
    spawn_tasks(&voter, listener, batches, rounds, forms);
    Ok(voter)
}

/// Returns the address that this voter advertises to the others.
fn own_address(config: &VoterConfig, bound: SocketAddr) -> Option<OwnAddress> {
    let among_peers = config.peers.iter().find(|(name, _)| *name == config.name);
    let address = (config.advertise.clone())
        .or_else(|| among_peers.map(|(_, address)| address.clone()))
        .or_else(|| (!bound.ip().is_unspecified()).then(|| bound.to_string()))?;
    Some(OwnAddress { address, is_advertised: config.advertise.is_some() })
}

/// Enables TCP keepalive. This side never writes first, so a connection from a machine that lost
/// power would otherwise hold its slot forever.
fn enable_keepalive(listener: &Listener) -> std::io::Result<()> {
    let Listener::Tcp(listener) = listener else { return Ok(()) };
    // Accepted sockets inherit the option. Source: tcp(7).
    let keepalive =
        TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_INTERVAL);
    SockRef::from(listener).set_tcp_keepalive(&keepalive)
}

fn spawn_tasks(
    voter: &Arc<VoterContext>,
    listener: Listener,
    batches: ProposalBatches,
    rounds: CheckRounds,
    forms: bool,
) {
    let mut tasks = JoinSet::new();
    let ports = voter.ports.clone();
    tasks.spawn(async move { match ports.close_idle_connections().await {} }.boxed());
    tasks.spawn(listener::run_listener(Arc::clone(voter), listener).boxed());
    tasks.spawn(proposer::run_proposer(Arc::clone(voter), batches).boxed());
    tasks.spawn(leader_check::run_leader_checks(Arc::clone(voter), rounds).boxed());
    tasks.spawn(pre_vote::run_elections(Arc::clone(voter)).boxed());
    tasks.spawn(duties::run_leader_duties(Arc::clone(voter)).boxed());
    tasks.spawn(duties::run_stale_leader_guard(Arc::clone(voter)).boxed());
    tasks.spawn(duties::run_joining(Arc::clone(voter)).boxed());
    tasks.spawn(duties::run_rate_sampler(Arc::clone(voter)).boxed());
    tasks.spawn(pings::run_pings(Arc::clone(voter)).boxed());
    tasks.spawn(pings::run_progress_samples(Arc::clone(voter)).boxed());
    tasks.spawn(change::run_promotion(Arc::clone(voter)).boxed());
    tasks.spawn(divergence::run_digests(Arc::clone(voter)).boxed());
    if let Some(reason) = voter.directory.halt_reason() {
        tracing::error!(
            reason,
            "this voter has stopped voting permanently; replace it: `palisade voter replace`"
        );
    }
    if forms {
        tasks.spawn(duties::run_formation(Arc::clone(voter)).boxed());
    }
    tokio::spawn(supervise(Arc::clone(voter), tasks).boxed());
}

/// Waits for a stop request or a failure of the Raft core, then shuts the voter down.
async fn supervise(voter: Arc<VoterContext>, mut tasks: JoinSet<()>) {
    let mut metrics = voter.node.metrics();
    tokio::select! {
        () = voter.lifecycle.stop_requested() => {}
        failed = metrics.wait_for(|metrics| metrics.running_state.is_err()) => {
            // A failed write is never retried, because its effect is unknown. The voter stops.
            if let Ok(metrics) = failed
                && let Err(error) = &metrics.running_state
            {
                tracing::error!(%error, "the raft core has failed; this voter stops");
                voter.lifecycle.fail(error.to_string());
            }
        }
    }
    voter.lifecycle.request_stop();
    tasks.shutdown().await;
    if let Err(error) = voter.node.raft().shutdown().await {
        tracing::error!(%error, "the raft core did not shut down cleanly");
    }
    voter.peers.close();
    let log = voter.node.log().clone();
    if let Err(error) = spawn_blocking(move || log.close()).await {
        tracing::error!(%error, "the log store did not close cleanly");
    }
    voter.directory.close();
    voter.lifecycle.mark_stopped();
}

/// Validates the names and addresses. Returns the voter's Raft id if it is an initial voter.
fn check(config: &VoterConfig) -> Result<Option<RaftId>, StartError> {
    let own_name = config.security.check_own_name(&config.name);
    own_name.map_err(|problem| StartError::Certificate { problem })?;
    let mut advertised = config.advertise.iter().chain(&config.advertise_admin);
    if let Some(address) = advertised.find(|address| check_address(address).is_err()) {
        return Err(StartError::BadAddress { name: config.name.clone(), address: address.clone() });
    }
    let mut names = BTreeSet::new();
    let mut addresses = BTreeSet::new();
    for (name, address) in &config.peers {
        if check_node_name(name).is_err() {
            return Err(StartError::BadName { name: name.clone() });
        }
        if check_address(address).is_err() {
            return Err(StartError::BadAddress { name: name.clone(), address: address.clone() });
        }
        if !names.insert(name) || !addresses.insert(address) {
            return Err(StartError::DuplicatePeer { name: name.clone() });
        }
    }
    if check_node_name(&config.name).is_err() {
        return Err(StartError::BadName { name: config.name.clone() });
    }
    if !config.failure_domain.is_empty() && check_node_name(&config.failure_domain).is_err() {
        return Err(StartError::BadFailureDomain { name: config.failure_domain.clone() });
    }
    config.security.check_port(config.listen)?;
    config.security.check_port(config.admin_listen)?;
    if config.peers.is_empty() {
        return Ok(None);
    }
    match Members::founding(&config.peers).by_name(&config.name) {
        Some(own) => Ok(Some(own.id)),
        None => Err(StartError::NotAPeer { name: config.name.clone() }),
    }
}

fn open(
    path: &std::path::Path,
    name: &str,
    founder: Option<RaftId>,
) -> Result<(VoterDirectory, LogStore, StateMachine), StartError> {
    let directory =
        VoterDirectory::open(path, name, founder).map_err(|e| directory_error(e, name))?;
    let machine = StateMachine::open(directory.snapshots_path())
        .map_err(|error| snapshot_error(error, directory.snapshots_path()))?;
    let path = directory.log_path();
    let log = LogStore::open(&path).map_err(|source| {
        if source.is_damage() {
            StartError::Damaged { path, what: source.to_string() }
        } else {
            StartError::Store { path, source: Box::new(source) }
        }
    })?;
    directory
        .check_snapshot_covers_purge(&log, &machine)
        .map_err(|error| directory_error(error, name))?;
    let log = log.with_purge_limit(&machine);
    Ok((directory, log, machine))
}

fn raft_config(config: &VoterConfig) -> Config {
    let timings = config.timings;
    Config {
        cluster_name: "palisade".into(),
        // `leadership::pre_vote` triggers the elections.
        enable_elect: false,
        heartbeat_interval: millis(timings.heartbeat),
        // openraft uses this as the timeout of a vote request.
        election_timeout_min: millis(timings.election_min),
        // Followers reject other candidates for this long after the leader's last message.
        election_timeout_max: millis(timings.election_max),
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: APPEND_ENTRIES_MAX,
        replication_lag_threshold: LAG_ENTRIES,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_ENTRIES),
        snapshot_max_chunk_size: SNAPSHOT_CHUNK_BYTES,
        max_in_snapshot_log_to_keep: KEPT_ENTRIES,
        ..Config::default()
    }
}

fn raft_error(source: impl std::error::Error + Send + Sync + 'static) -> StartError {
    StartError::Raft { source: Box::new(source) }
}

fn directory_error(error: DirectoryError, name: &str) -> StartError {
    match error {
        DirectoryError::Io { path, source } => StartError::Io { path, source },
        DirectoryError::NotADirectory { path } => StartError::NotADirectory { path },
        DirectoryError::Locked { path } => StartError::Locked { path },
        DirectoryError::Damaged { path, what } => StartError::Damaged { path, what },
        DirectoryError::NewerVersion { path, found, supported } => {
            StartError::NewerVersion { path, found, supported }
        }
        DirectoryError::OtherVoter { path, found } => {
            StartError::OtherVoter { path, found, expected: name.to_owned() }
        }
        DirectoryError::Superseded { path, lineage } => StartError::Superseded { path, lineage },
    }
}

fn snapshot_error(error: SnapshotError, directory: std::path::PathBuf) -> StartError {
    match error {
        SnapshotError::Io { path, source } => StartError::Io { path, source },
        SnapshotError::Damaged { path, source } => match *source {
            SnapshotError::NewerVersion { found, supported } => {
                StartError::NewerVersion { path, found, supported }
            }
            source => StartError::Damaged { path, what: source.to_string() },
        },
        other => StartError::Damaged { path: directory, what: other.to_string() },
    }
}
