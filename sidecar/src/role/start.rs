//! Starts a voter: checks its configuration, opens its directory, starts the Raft core and the tasks around it.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::config::{StartError, VoterConfig, VoterOptions};
use super::context::{Voter, millis, supervise};
use super::diagnostics::host_info;
use super::diagnostics::last_seen::Sightings;
use super::diagnostics::stats::{Figures, run_figures};
use super::leadership::{duties, leader_check, pre_vote};
use super::membership::contacts::{Contacts, run_contacts};
use super::membership::members::Members;
use super::membership::{change, divergence};
use super::{listener, proposer};
use crate::raft::{
    DirectoryError, Followers, LogStore, Network, OwnAddress, Peers, Raft, RaftId, SnapshotError,
    StateMachine, VoterDirectory,
};
use crate::state::name::{check_address, check_node_name};

/// How many entries after the last snapshot the next one is written.
const SNAPSHOT_ENTRIES: u64 = 10_000;
/// How many entries in a snapshot stay in the log for voters that lag a little.
const KEPT_ENTRIES: u64 = 2_000;
/// A voter that lags so far gets a snapshot.
const LAG_ENTRIES: u64 = 20_000;
/// How much of a snapshot goes into one frame.
const SNAPSHOT_CHUNK_BYTES: u64 = 1 << 20;
/// How long a voter may take to store a chunk or a whole snapshot, in milliseconds.
const SNAPSHOT_WITHIN_MS: u64 = 10_000;
/// How many entries go into one append; bytes are bounded by the log store.
const APPEND_ENTRIES_MAX: u64 = 256;
/// How many connections of nodes may wait for the session server.
const SESSIONS_WAITING_MAX: usize = 1024;

/// After so long without a byte the system asks whether the other side is still there, and again at each interval.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// What the tasks receive from.
struct Queues {
    proposals: mpsc::Receiver<proposer::Waiting>,
    confirmations: mpsc::Receiver<leader_check::Waiter>,
}

pub(super) async fn start(
    config: VoterConfig,
    options: VoterOptions,
    listener: TcpListener,
) -> Result<Arc<Voter>, StartError> {
    let founder = check(&config, &options)?;
    let bound = notice_the_vanished(&listener).and_then(|()| listener.local_addr());
    let bound = bound.map_err(|source| StartError::Listen { address: config.listen, source })?;
    let (path, name) = (config.data_directory.clone(), config.name.clone());
    let opened = tokio::task::spawn_blocking(move || open(&path, &name, founder)).await;
    let (directory, mut log, machine) = opened.map_err(raft_error)??;
    let halt = directory.halt().map_err(|error| directory_error(error, &config.name))?;
    let (identity, followers) = (directory.identity().clone(), Followers::default());
    let (id, was_in_cluster) = (identity.id, identity.cluster.is_some());
    log.resign(id).await.map_err(raft_error)?;
    let peers = Peers::new(
        identity.clone(),
        machine.clone(),
        config.peers.iter().cloned().collect(),
        own_address(&config, &options, bound),
        config.timings.voter_silent / 2,
        config.timings.heartbeat,
    );
    let raft_config = Arc::new(raft_config(&config).validate().map_err(raft_error)?);
    let network = Network::new(peers.clone(), log.clone(), followers.clone(), halt.clone());
    let raft = Raft::new(id, raft_config, network, log.clone(), machine.clone());
    let raft = raft.await.map_err(raft_error)?;
    let is_member = raft.is_initialized().await.map_err(raft_error)?;
    let (proposals, proposals_queue) = mpsc::channel(proposer::WAITING_MAX);
    let (confirmations, confirmations_queue) = mpsc::channel(leader_check::WAITING_MAX);
    let (sessions, session_receiver) = mpsc::channel(SESSIONS_WAITING_MAX);
    let voter = Arc::new(Voter {
        core_words: Mutex::new((raft.metrics(), Instant::now())),
        id,
        storage: identity.storage,
        raft,
        machine,
        log,
        peers,
        followers,
        halt,
        digests: Mutex::default(),
        admin_address: options.advertise_admin.unwrap_or_else(|| config.admin_listen.to_string()),
        contacts: Contacts::new(),
        members: Mutex::default(),
        changing: tokio::sync::Mutex::default(),
        is_resigning: AtomicBool::new(false),
        gives_way: AtomicBool::new(false),
        superseded: watch::channel(None).0,
        drill_until: Mutex::default(),
        file_system: host_info::file_system(&config.data_directory),
        directory: Mutex::new(Some(directory)),
        proposals,
        throttled: AtomicU64::new(0),
        confirmations,
        sessions,
        session_receiver: Mutex::new(Some(session_receiver)),
        barrier: watch::channel(None).0,
        started: Instant::now(),
        ages: Mutex::default(),
        figures: Figures::default(),
        sightings: Sightings::default(),
        failure: OnceLock::new(),
        stop: watch::channel(false).0,
        stopped: watch::channel(false).0,
        config,
    });
    let queues = Queues { proposals: proposals_queue, confirmations: confirmations_queue };
    // The lowest-named voter forms the cluster; a directory that has been in one never does.
    let forms = founder == Some(1) && id == 1 && !was_in_cluster && !is_member;
    spawn_tasks(&voter, listener, queues, forms);
    Ok(voter)
}

/// Where this voter tells the others that it is.
fn own_address(
    config: &VoterConfig,
    options: &VoterOptions,
    bound: SocketAddr,
) -> Option<OwnAddress> {
    let among_peers = config.peers.iter().find(|(name, _)| *name == config.name);
    let address = (options.advertise.clone())
        .or_else(|| among_peers.map(|(_, address)| address.clone()))
        .or_else(|| (!bound.ip().is_unspecified()).then(|| bound.to_string()))?;
    Some(OwnAddress { address, is_advertised: options.advertise.is_some() })
}

/// Ends connections whose other machine has lost its power: they would keep their places for ever, for nothing is said
/// on them from here.
fn notice_the_vanished(listener: &TcpListener) -> std::io::Result<()> {
    // Accepted sockets inherit it. Source: tcp(7).
    let keepalive =
        TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_INTERVAL);
    SockRef::from(listener).set_tcp_keepalive(&keepalive)
}

fn spawn_tasks(voter: &Arc<Voter>, listener: TcpListener, queues: Queues, forms: bool) {
    let mut tasks = JoinSet::new();
    let mut run = |task: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>| {
        tasks.spawn(task);
    };
    run(Box::pin(listener::run_listener(Arc::clone(voter), listener)));
    run(Box::pin(proposer::run_proposer(Arc::clone(voter), queues.proposals)));
    run(Box::pin(leader_check::run_confirmer(Arc::clone(voter), queues.confirmations)));
    run(Box::pin(pre_vote::run_candidacy(Arc::clone(voter))));
    run(Box::pin(duties::run_leading(Arc::clone(voter))));
    run(Box::pin(duties::run_fence(Arc::clone(voter))));
    run(Box::pin(duties::run_joining(Arc::clone(voter))));
    run(Box::pin(run_figures(Arc::clone(voter))));
    run(Box::pin(run_contacts(Arc::clone(voter))));
    run(Box::pin(change::run_promotion(Arc::clone(voter))));
    run(Box::pin(divergence::run_digests(Arc::clone(voter))));
    if let Some(reason) = voter.halt.reason() {
        tracing::error!(
            reason,
            "this voter has stopped voting for good; replace it: `palisade voter replace`"
        );
    }
    if forms {
        run(Box::pin(duties::run_formation(Arc::clone(voter))));
    }
    tokio::spawn(supervise(Arc::clone(voter), tasks));
}

/// Checks names and peers; returns the voter's Raft id if it is among the first ones.
fn check(config: &VoterConfig, options: &VoterOptions) -> Result<Option<RaftId>, StartError> {
    let mut advertised = options.advertise.iter().chain(&options.advertise_admin);
    if let Some(address) = advertised.find(|address| check_address(address).is_err()) {
        return Err(StartError::BadAddress { name: config.name.clone(), address: address.clone() });
    }
    let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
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
    let log = LogStore::open(&path).map_err(|source| match source.is_damage() {
        true => StartError::Damaged { path, what: source.to_string() },
        false => StartError::Store { path, source: Box::new(source) },
    })?;
    directory.expect_whole(&log, &machine).map_err(|error| directory_error(error, name))?;
    let log = log.purged_behind(&machine);
    Ok((directory, log, machine))
}

fn raft_config(config: &VoterConfig) -> Config {
    let timings = config.timings;
    Config {
        cluster_name: "palisade".into(),
        // `candidacy` says when.
        enable_elect: false,
        heartbeat_interval: millis(timings.heartbeat),
        // How long a vote may take.
        election_timeout_min: millis(timings.election_min),
        // For so long after its last word a leader keeps the votes of its followers.
        election_timeout_max: millis(timings.election_max),
        install_snapshot_timeout: SNAPSHOT_WITHIN_MS,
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
