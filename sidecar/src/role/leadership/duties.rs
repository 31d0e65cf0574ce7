//! What a voter does of its own accord: form the cluster once, commit barriers, keep the canary, stop being a stale
//! leader.

use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use openraft::ServerState;
use openraft::error::{InitializeError, RaftError};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::raft::Member;
use crate::role::context::Voter;
use crate::role::membership::members::Members;
use crate::state::{ADMISSION, CANARY_INTERVAL, Command, MANUAL, OperationId, Proposal, StorageId};
use crate::status::Answer;

/// Forms the group once, on the lowest-named voter, when every voter has been met and none has been in a cluster.
pub(crate) async fn run_formation(voter: Arc<Voter>) {
    let mut contacts = voter.contacts.changed();
    let founders = Members::founding(&voter.config.peers);
    let mut told = false;
    loop {
        let met = voter.contacts.all();
        let formed = met.iter().find_map(|(name, c)| Some((name, c.greeting?.cluster?)));
        let is_met = |name: &str| met.get(name).is_some_and(|contact| contact.greeting.is_some());
        if let Some((name, cluster)) = formed
            && !told
        {
            told = true;
            tracing::error!(
                peer = %name, %cluster,
                "this directory has been in no cluster, but a peer has: start this voter on its \
                 own disk (never on a backup), or with --join for `palisade voter replace`"
            );
        }
        if formed.is_none() && founders.all().all(|m| m.id == voter.id || is_met(&m.name)) {
            break;
        }
        if contacts.changed().await.is_err() {
            return;
        }
    }
    match voter.raft.initialize(founders.nodes()).await {
        Ok(()) => tracing::info!(voters = voter.config.peers.len(), "the cluster is formed"),
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
            tracing::debug!("already a member");
        }
        Err(error) => tracing::error!(%error, "the cluster was not formed"),
    }
}

/// Notes in the directory which cluster it is in, once that is known.
pub(crate) async fn run_joining(voter: Arc<Voter>) {
    let mut applied = voter.machine.applied();
    let Ok(_) = applied.wait_for(|_| voter.machine.view().cluster.is_some()).await else { return };
    let Some(cluster) = voter.machine.view().cluster else { return };
    let noted = tokio::task::spawn_blocking(move || {
        let mut directory = voter.directory.lock().unwrap_or_else(PoisonError::into_inner);
        match directory.as_mut() {
            Some(directory) if directory.identity().cluster.is_none() => directory.join(cluster),
            _ => Ok(()),
        }
    });
    match noted.await {
        Ok(Err(error)) => tracing::error!(%error, "the voter's identity was not written"),
        Err(error) => tracing::debug!(%error, "stopped while joining"),
        Ok(Ok(())) => {}
    }
}

/// As the leader: a barrier at every gain of leadership, the cluster's identity, then the canary.
pub(crate) async fn run_leading(voter: Arc<Voter>) {
    let timings = voter.config.timings;
    let mut metrics = voter.raft.metrics();
    loop {
        match voter.leading_term() {
            None => {
                voter.barrier.send_replace(None);
                tokio::select! {
                    _ = metrics.changed() => {}
                    () = sleep(timings.heartbeat) => {}
                }
            }
            Some(term) if *voter.barrier.borrow() != Some(term) => {
                let is_committed = voter.commits_barrier(timings.lease).await;
                // The same term afterwards: the barrier was committed in it, by this process.
                if is_committed && voter.leading_term() == Some(term) {
                    tracing::info!(term, "leads the metadata role");
                    voter.barrier.send_replace(Some(term));
                } else {
                    sleep(timings.heartbeat).await;
                }
            }
            Some(_) if voter.machine.view().cluster.is_none() => {
                if let Some(voters) = all_storages(&voter) {
                    admit_by_hand(&voter).await;
                    let command = Command::FormCluster { cluster: Uuid::new_v4(), voters };
                    propose_own(&voter, command, timings.lease).await;
                }
                sleep(timings.heartbeat).await;
            }
            Some(_) => {
                let age = voter.ages().admitted.map(|admitted| admitted.elapsed());
                let interval = canary_interval(&voter);
                match age.and_then(|age| interval.checked_sub(age)) {
                    Some(rest) if !rest.is_zero() => sleep(rest.min(timings.heartbeat)).await,
                    _ => {
                        let patience = interval.max(timings.election_max);
                        let answer = propose_own(&voter, Command::Noop, patience).await;
                        // A refusal comes at once. Asked again without a pause, this thread would never look at its
                        // timers again, and the voter never learn that it leads no more.
                        if !matches!(answer, Answer::Admitted { .. }) {
                            sleep(timings.heartbeat).await;
                        }
                    }
                }
            }
        }
    }
}

/// Where other machines reach the voters, whoever finds them could register as a node. Decided once, before any node is
/// served; `palisade config set admission open` takes it back.
async fn admit_by_hand(voter: &Voter) {
    let is_local = |address: &str| {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    if !voter.config.peers.iter().all(|(_, address)| is_local(address)) {
        let (key, value) = (ADMISSION.to_owned(), MANUAL.to_owned());
        let command = Command::SetConfig { key, value, expected_version: Some(0) };
        // Refused if a leader before has set it.
        propose_own(voter, command, voter.config.timings.lease).await;
    }
}

async fn propose_own(voter: &Voter, command: Command, deadline: Duration) -> Answer {
    voter.propose(Proposal { operation: OperationId::random(), command }, deadline).await
}

/// The directories of all voters, once all have been met.
fn all_storages(voter: &Voter) -> Option<Vec<(String, StorageId)>> {
    let storage = |member: &Member| {
        let storage = if member.id == voter.id {
            voter.storage
        } else {
            voter.contacts.get(&member.name)?.greeting?.storage
        };
        Some((member.name.clone(), storage))
    };
    voter.members().voters().into_iter().map(storage).collect()
}

pub(crate) fn canary_interval(voter: &Voter) -> Duration {
    let view = voter.machine.view();
    let set = view.config().find(|(key, _)| *key == CANARY_INTERVAL);
    set.and_then(|(_, entry)| crate::state::name::parse_duration(&entry.value))
        .unwrap_or(voter.config.timings.canary)
}

/// Switches a stale leader's heartbeats off, and keeps the ages of leadership.
///
/// openraft's leader never steps down by itself: seen by a follower that still hears it, it would keep the rest from
/// electing another (a bridge partition).
pub(crate) async fn run_fence(voter: Arc<Voter>) {
    let timings = voter.config.timings;
    let mut acknowledged = Instant::now();
    let mut is_off = false;
    loop {
        let leads = voter.raft.metrics().borrow().state == ServerState::Leader;
        if !leads || voter.members().voters().len() == 1 {
            acknowledged = Instant::now();
        } else if let Some(at) = voter.acknowledged() {
            acknowledged = acknowledged.max(at);
        }
        // By then nobody takes it for the leader any more. Leases run on meanwhile, so the next one should be there before they end.
        let is_stale = leads && acknowledged.elapsed() > timings.voter_silent * 2;
        // A hand-over switches them off and on by itself.
        if is_stale != is_off && !voter.is_resigning.load(Ordering::Relaxed) {
            is_off = is_stale;
            match is_off {
                true => tracing::warn!("a leader without a majority stops its heartbeats"),
                false => tracing::info!("heartbeats are no longer held back"),
            }
            voter.raft.runtime_config().heartbeat(!is_off);
        }
        note_leader(&voter);
        sleep(timings.heartbeat).await;
    }
}

fn note_leader(voter: &Voter) {
    let leader = voter.leader().filter(|_| voter.drill_left().is_none());
    let now = Instant::now();
    let mut ages = voter.ages();
    if leader.as_deref() == Some(voter.name()) {
        ages.led = Some(now);
    }
    if ages.leader.as_ref().is_none_or(|(known, _)| *known != leader) {
        ages.leader = Some((leader, now));
    }
}
