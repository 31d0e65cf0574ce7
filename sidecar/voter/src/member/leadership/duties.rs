//! The background tasks around leadership. They form the cluster once, commit barriers and
//! canaries, and silence a leader that has lost its majority.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::error::{InitializeError, RaftError};
use palisade_engine::id::StorageId;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::state::{
    ADMISSION, CANARY_INTERVAL, Command, MANUAL, NEWEST_LAYOUT, OperationId, Proposal,
};
use palisade_sidecar_metadata::status::Answer;
use tokio::time::{Instant, sleep};

use crate::member::context::VoterContext;
use crate::member::membership::members::Members;
use crate::raft::Member;

/// The period over which the rate of changes is averaged.
const RATE_WINDOW: Duration = Duration::from_secs(2);

/// Returns the proposal that puts in force the newest layout that every voter reads, if any is due.
fn layout_upgrade(voter: &VoterContext) -> Option<Proposal> {
    let view = voter.node.view();
    // A silent member may be older than 0.4.0. Until it answers, the others can be downgraded.
    let is_any_silent =
        || voter.members().all().any(|member| voter.peers.introduction_of(member.id).is_none());
    let command = if voter.layout_read_by_all() >= NEWEST_LAYOUT && !view.has_defaults() {
        Command::BeginDefaults
    } else if view.has_safeguards() || is_any_silent() {
        return None;
    } else {
        Command::BeginSafeguards
    };
    Some(Proposal { operation: OperationId(uuid::Uuid::nil()), command })
}

/// Forms the Raft group on the voter with the lowest name, once it has reached every initial voter
/// and none of them has been in a cluster.
pub(crate) async fn run_formation(voter: Arc<VoterContext>) {
    let mut contacts = voter.contacts.changed();
    let founders = Members::founding(&voter.config.peers);
    let mut has_warned = false;
    loop {
        let met = voter.contacts.all();
        let formed = met.iter().find_map(|(name, c)| Some((name, c.greeting?.cluster?)));
        let is_met = |name: &str| met.get(name).is_some_and(|contact| contact.greeting.is_some());
        if let Some((name, cluster)) = formed
            && !has_warned
        {
            has_warned = true;
            tracing::error!(
                peer = %name, %cluster,
                "this directory has been in no cluster, but a peer has: start this voter on its \
                 own disk (never on a backup), or with --join for `palisade voter replace`"
            );
        }
        if formed.is_none() && founders.all().all(|m| m.id == voter.node.id() || is_met(&m.name)) {
            break;
        }
        if contacts.changed().await.is_err() {
            return;
        }
    }
    match voter.node.raft().initialize(founders.nodes()).await {
        Ok(()) => tracing::info!(voters = voter.config.peers.len(), "the cluster is formed"),
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
            tracing::debug!("already a member");
        }
        Err(error) => tracing::error!(%error, "cannot form the cluster"),
    }
}

/// Records the cluster's id in the directory as soon as it is known.
pub(crate) async fn run_joining(voter: Arc<VoterContext>) {
    let mut applied = voter.node.machine().applied();
    let Ok(_) = applied.wait_for(|_| voter.node.view().cluster.is_some()).await else { return };
    let Some(cluster) = voter.node.view().cluster else { return };
    voter.directory.join(cluster).await;
}

/// Runs the leader's duties in order: a barrier in each new term, the cluster's identity if it has
/// none, and then the periodic canary.
pub(crate) async fn run_leader_duties(voter: Arc<VoterContext>) {
    let timings = voter.config.timings;
    let mut metrics = voter.node.metrics();
    loop {
        match voter.leading_term() {
            None => {
                voter.leadership.clear_barrier();
                tokio::select! {
                    Ok(()) = metrics.changed() => {}
                    () = sleep(timings.heartbeat) => {}
                }
            }
            Some(term) if !voter.leadership.has_barrier(term) => {
                let is_committed = voter.commits_barrier(timings.lease).await;
                // If the term is unchanged, this process committed the barrier in that term.
                if is_committed && voter.leading_term() == Some(term) {
                    tracing::info!(term, "this voter leads the metadata role");
                    voter.leadership.record_barrier(term);
                } else {
                    sleep(timings.heartbeat).await;
                }
            }
            Some(term) if let Some(upgrade) = layout_upgrade(&voter) => {
                let answer = voter.propose_in(term, upgrade, timings.lease).await;
                if !matches!(answer, Answer::Admitted { .. }) {
                    sleep(timings.heartbeat).await;
                }
            }
            Some(_) if voter.node.view().cluster.is_none() => {
                if let Some(voters) = all_storages(&voter) {
                    require_manual_admission(&voter).await;
                    let command = Command::FormCluster { cluster: host::random_uuid(), voters };
                    propose_own(&voter, command, timings.lease).await;
                }
                sleep(timings.heartbeat).await;
            }
            Some(_) => {
                let age = voter.leadership.last_admitted().map(|admitted| admitted.elapsed());
                let interval = canary_interval(&voter);
                match age.and_then(|age| interval.checked_sub(age)) {
                    Some(rest) if !rest.is_zero() => sleep(rest.min(timings.heartbeat)).await,
                    _ => {
                        let timeout = interval.max(timings.election_max);
                        let answer = propose_own(&voter, Command::Noop, timeout).await;
                        // A refusal returns without yielding. Retrying without a pause would starve
                        // this thread's timers, and the voter would never notice that it has lost
                        // the leadership.
                        if !matches!(answer, Answer::Admitted { .. }) {
                            sleep(timings.heartbeat).await;
                        }
                    }
                }
            }
        }
    }
}

/// Sets manual admission if any voter has a non-loopback address, because anyone who can reach the
/// voters could otherwise register a node. This runs once, before any node is served.
/// `palisade config set admission open` reverts it.
async fn require_manual_admission(voter: &VoterContext) {
    let is_local = |address: &str| {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    if !voter.config.peers.iter().all(|(_, address)| is_local(address)) {
        let key = ADMISSION.to_owned();
        let value = MANUAL.to_owned();
        let command = Command::SetConfig { key, value, expected_version: Some(0) };
        // This is refused if an earlier leader has already set the key.
        propose_own(voter, command, voter.config.timings.lease).await;
    }
}

async fn propose_own(voter: &VoterContext, command: Command, deadline: Duration) -> Answer {
    voter.propose(Proposal { operation: OperationId::random(), command }, deadline).await
}

/// Returns the storage ids of all voters, once each has completed a handshake.
fn all_storages(voter: &VoterContext) -> Option<Vec<(String, StorageId)>> {
    let storage = |member: &Member| {
        let storage = if member.id == voter.node.id() {
            voter.directory.storage()
        } else {
            voter.contacts.get(&member.name)?.greeting?.storage
        };
        Some((member.name.clone(), storage))
    };
    voter.members().voters().into_iter().map(storage).collect()
}

pub(crate) fn canary_interval(voter: &VoterContext) -> Duration {
    let view = voter.node.view();
    let set = view.config().find(|(key, _)| *key == CANARY_INTERVAL);
    set.and_then(|(_, entry)| palisade_sidecar_metadata::state::name::parse_duration(&entry.value))
        .unwrap_or(voter.config.timings.canary)
}

/// Turns off the heartbeats of a leader that has lost its majority, and tracks who leads.
///
/// An openraft leader never steps down by itself. A follower that still hears it would reject other
/// candidates, and so keep the rest from electing a new leader (a bridge partition).
pub(crate) async fn run_stale_leader_guard(voter: Arc<VoterContext>) {
    let timings = voter.config.timings;
    let mut acknowledged = Instant::now();
    let mut is_off = false;
    loop {
        let leads = voter.node.metrics().borrow().state == ServerState::Leader;
        if !leads || voter.members().voters().len() == 1 {
            acknowledged = Instant::now();
        } else if let Some(at) = voter.acknowledged() {
            acknowledged = acknowledged.max(at);
        }
        // By then no voter treats it as the leader. Leases keep running out, so the next leader
        // should be elected before they expire.
        let is_stale = leads && acknowledged.elapsed() > timings.voter_silent * 2;
        // A leadership transfer controls the heartbeats itself.
        if is_stale != is_off && !voter.leadership.is_transferring() {
            is_off = is_stale;
            if is_off {
                tracing::warn!("a leader without a majority stops its heartbeats")
            } else {
                tracing::info!("this voter resumes its heartbeats")
            }
            voter.node.raft().runtime_config().heartbeat(!is_off);
        }
        note_leader(&voter);
        sleep(timings.heartbeat).await;
    }
}

fn note_leader(voter: &VoterContext) {
    let leader = voter.leader().filter(|_| !voter.drill.is_active());
    let now = Instant::now();
    if leader.as_deref() == Some(voter.name()) {
        voter.leadership.record_led(now);
    }
    voter.leadership.observe_leader(leader, now);
}

/// Samples the rate of changes and the fill level of the proposal queue while this voter leads.
pub(crate) async fn run_rate_sampler(voter: Arc<VoterContext>) {
    let mut changes_before = 0;
    loop {
        sleep(RATE_WINDOW).await;
        let changes = voter.stats.changes();
        if voter.leading_term().is_some() {
            let changes_per_s = (changes - changes_before).div_ceil(RATE_WINDOW.as_secs());
            voter.stats.set_rates(changes_per_s, voter.proposals.fill_percent());
        }
        changes_before = changes;
    }
}
