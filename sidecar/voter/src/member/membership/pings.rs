//! Pings the other members on dedicated connections, so that every voter knows which voters are
//! live without asking a leader. The set of pinged members follows the membership.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use palisade_sidecar_metadata::host::HashMap;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::contacts::Pong;
use super::progress::SAMPLES;
use crate::member::context::VoterContext;
use crate::member::diagnostics::host_info;
use crate::raft::{CallError, Connection, HelloRefusal, Member};

/// How often a voter with TLS checks that it can open a new connection to a member.
const HANDSHAKE_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Runs one ping task for each other member, and follows changes of the membership.
pub(crate) async fn run_pings(voter: Arc<VoterContext>) {
    let mut metrics = voter.node.metrics();
    let mut pings = JoinSet::new();
    let mut running: HashMap<String, (Member, AbortHandle)> = HashMap::default();
    loop {
        let members = voter.members();
        voter.peers.retain(|id| members.by_id(id).is_some());
        let wanted =
            |name: &str| members.by_name(name).filter(|member| member.id != voter.node.id());
        running.retain(|name, (member, task)| {
            let is_wanted = wanted(name) == Some(&*member);
            if !is_wanted {
                task.abort();
                voter.contacts.remove(name);
            }
            is_wanted
        });
        for member in members.all().filter(|member| member.id != voter.node.id()) {
            // If two members have the same name, this is the one that votes.
            let Some(member) = wanted(&member.name) else { continue };
            if !running.contains_key(&member.name) {
                voter.contacts.add(&member.name);
                let task = pings.spawn(ping_member(Arc::clone(&voter), member.clone()).boxed());
                running.insert(member.name.clone(), (member.clone(), task));
            }
        }
        while pings.try_join_next().is_some() {}
        let is_same = |voter: &VoterContext| *voter.members() == *members;
        while is_same(&voter) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Samples the applied indexes from the pings. Without a leader, no voter is expected to advance.
pub(crate) async fn run_progress_samples(voter: Arc<VoterContext>) {
    let timings = voter.config.timings;
    loop {
        sleep(timings.unresponsive() / SAMPLES).await;
        let live =
            voter.contacts.all().into_iter().filter(|(_, it)| it.is_live(timings.voter_silent));
        let mut applied: Vec<_> = live.map(|(name, it)| (name, it.report.applied_index)).collect();
        applied.push((voter.name().to_owned(), voter.node.view().index));
        voter.progress.sample(if voter.leader().is_some() { applied } else { Vec::new() });
    }
}

async fn ping_member(voter: Arc<VoterContext>, member: Member) {
    let timings = voter.config.timings;
    let mut last_error = String::new();
    let mut run = None;
    loop {
        let error = match voter.peers.connect(&member).await {
            Ok(connection) => {
                last_error.clear();
                // An earlier comparison of the metadata may not hold for a restarted process.
                if run.replace(connection.run()) != Some(connection.run()) {
                    voter.contacts.note_difference(&member.name, None);
                }
                let has_answered = tokio::select! {
                    has_answered = ping_until_lost(&voter, &member, connection) => has_answered,
                    never = check_handshakes(&voter, &member) => match never {},
                };
                voter.contacts.record_disconnect(&member.name);
                if !has_answered {
                    // A superseded voter accepts the handshake and then closes the connection.
                    // Pause, so that this loop does not spin.
                    sleep(timings.ping).await;
                }
                // The member was reachable a moment ago. Only a failed reconnect shows that it is
                // down.
                continue;
            }
            Err(error) => error,
        };
        warn_once(&error, &mut last_error);
        let refused = match error {
            CallError::Refused { source, .. } => Some(source),
            _ => None,
        };
        if let Some(HelloRefusal::OlderLineage { lineage }) = refused {
            voter.directory.supersede(lineage).await;
        }
        voter.contacts.record_failure(&member.name, refused);
        sleep(timings.ping).await;
    }
}

/// An open connection outlives the certificates that it was opened with. Only a new handshake shows
/// whether two voters would find each other again.
async fn check_handshakes(voter: &VoterContext, member: &Member) -> Infallible {
    loop {
        sleep(HANDSHAKE_CHECK_INTERVAL).await;
        if voter.security.tls().is_none() {
            continue;
        }
        let error = match voter.peers.connect(member).await {
            Err(CallError::Connect { source, .. }) if source.kind() == ErrorKind::InvalidData => {
                Some(source.to_string())
            }
            // The pings notice a member that is down, or that refuses this voter.
            _ => None,
        };
        voter.contacts.record_handshake(&member.name, error);
    }
}

/// Logs an error only when it differs from the previous one, not at every ping.
fn warn_once(error: &CallError, last_error: &mut String) {
    let text = error.to_string();
    if *last_error != text {
        tracing::warn!(reason = %text, "a voter cannot be reached");
        *last_error = text;
    }
}

/// Pings until the connection fails, and returns whether the member answered at least once.
async fn ping_until_lost(
    voter: &VoterContext,
    member: &Member,
    mut connection: Connection,
) -> bool {
    let timings = voter.config.timings;
    let name = &member.name;
    let mut has_answered = false;
    loop {
        let own = voter.report();
        let asked = Instant::now();
        let answered = timeout(timings.voter_silent, connection.ping(own)).await;
        let Ok(Ok((report, account))) = answered else { return has_answered };
        has_answered = true;
        let round_trip = asked.elapsed();
        let clock_ahead_ms = host_info::clock_ahead_ms(report.facts.clock_ms, round_trip);
        // Compare before the member counts as live. A diverged voter must not complete a majority
        // even briefly.
        voter.note_comparison(name, &account.history);
        let lost_index = voter.node.lost_by(member.id, connection.run());
        let own_lost_index = account.lost_index;
        voter.note_report(&report);
        let greeting = connection.greeting;
        let run = connection.run();
        let pong = Pong { report, account, greeting, run, round_trip, clock_ahead_ms, lost_index };
        voter.contacts.record_pong(name, pong);
        match own_lost_index {
            Some(index) => voter.halt_as_rolled_back(name, index).await,
            None => voter.halt_if_outvoted().await,
        }
        join_drill(voter);
        tokio::select! {
            () = sleep(timings.ping) => {}
            () = connection.closed() => return has_answered,
        }
    }
}

/// Joins the peers' drill, once every peer has been tried.
fn join_drill(voter: &VoterContext) {
    let contacts = voter.contacts.all();
    if contacts.values().all(|contact| contact.is_tried()) {
        let heard = contacts.values().filter(|contact| contact.heard.is_some());
        voter.drill.join(heard.map(|contact| contact.report.drill_ms_left));
    }
}
