//! Carries out the elector's decisions: requests promises from nodes, starts new terms and records
//! owners.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use palisade_sidecar_metadata::state::{Adopted, Command, CopiesTold, SetStep, View, encode};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::stop_flag::raised;
use palisade_sidecar_metadata::wire::grant_ranges::GrantRanges;
use palisade_sidecar_metadata::wire::session::{FromVoter, GRANTS_PER_PUSH_MAX};
use tokio::sync::watch;

use super::convert::{key_of, terms_of};
use super::server::SessionContext;
use crate::controller::{Conditions, Decisions, Reading, chunk_grants, split_chunks};

/// The number of terms in one command, which is limited to 256 KiB.
const TERMS_MAX: usize = 4096;
/// The number of owners that one command records, each with its evidence.
const OWNERS_MAX: usize = 512;
/// The bytes of recovered terms that one command adopts.
const ADOPTED_BYTES_MAX: usize = 128 << 10;
/// The minimum pause between two passes of the elector. Events within it are handled together.
const PASS_PAUSE: Duration = Duration::from_millis(2);

/// Runs the elector while this voter leads: after each change of the metadata, after each report
/// from a node, and periodically.
pub(super) async fn run(context: Arc<SessionContext>, mut stopped: watch::Receiver<bool>) {
    let mut applied = context.role.applied();
    let mut conditions = Conditions::default();
    let mut examined = Reading::now();
    loop {
        tokio::select! {
            () = context.elector_wakeup.notified() => {}
            changed = applied.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(context.timings.heartbeat) => {}
            () = raised(&mut stopped) => return,
        }
        if !*context.leading.borrow() {
            continue;
        }
        let view = context.role.view();
        let now = Reading::now();
        let silent = context.leases().silent(now);
        if now.since(examined) >= context.timings.heartbeat {
            conditions = context.role.health().conditions(context.timings.unresponsive());
            examined = now;
        }
        let decisions = {
            let mut elector = context.elector();
            elector.expect_leases(context.longest_wait());
            elector.look_with(&view, &silent, &conditions, now)
        };
        // With ten thousand partitions a pass is slow and reports arrive constantly, so pause for
        // at least as long as the pass took.
        let pause = PASS_PAUSE.max(Reading::now().since(now));
        note_stranded(&context, decisions.stranded);
        let replica_faults = context.replica_health().pending_changes(&view);
        act(&context, &view, decisions, replica_faults).await;
        change_sets(&context).await;
        tokio::time::sleep(pause).await;
    }
}

fn note_stranded(context: &SessionContext, stranded: usize) {
    let before = context.stranded.swap(stranded, Ordering::Relaxed);
    if stranded > before {
        tracing::warn!(
            partitions = stranded,
            "too few replicas answer to elect an owner; waiting for one to come back"
        );
    }
}

async fn change_sets(context: &SessionContext) {
    let changes = context.elector().take_set_changes();
    let term = context.leases().leading_term();
    let Some(term) = term.filter(|_| !changes.is_empty()) else { return };
    let fallbacks = changes.iter().filter(|it| matches!(it.step, SetStep::FallBack(_))).count();
    tracing::info!(partitions = changes.len(), fallbacks, "changing replica sets");
    let command = Command::Reconcile(changes);
    let deadline = context.timings.lease / 4;
    let answer = context.role.propose_in(term, command, deadline).await;
    if !matches!(answer, Answer::Admitted { .. }) {
        tracing::debug!(?answer, "a change of replica sets was not admitted");
    }
}

async fn act(
    context: &SessionContext,
    view: &View,
    decisions: Decisions,
    replica_faults: Vec<CopiesTold>,
) {
    for (node, partitions) in &decisions.ask {
        for part in chunk_grants(terms_of(view, partitions)) {
            context.send_request(*node, FromVoter::Promise(GrantRanges::of(&part)));
        }
    }
    for (node, partitions) in &decisions.describe {
        for part in partitions.chunks(GRANTS_PER_PUSH_MAX) {
            let keys = part.iter().map(|id| key_of(*id)).collect();
            context.send_request(*node, FromVoter::Describe(keys));
        }
    }
    let Decisions { elect, record, unseen, settle, moved, join, adopt, .. } = decisions;
    if !elect.is_empty() || !record.is_empty() {
        tracing::info!(terms = elect.len(), owners = record.len(), "elections");
    }
    let mut commands = Vec::new();
    commands.extend(elect.chunks(TERMS_MAX).map(|part| Command::ElectOwners(part.to_vec())));
    commands.extend(record.chunks(OWNERS_MAX).map(|part| Command::RecordOwners(part.to_vec())));
    commands.extend(settle.chunks(TERMS_MAX).map(|part| Command::SettleTerms(part.to_vec())));
    if !unseen.is_empty() {
        commands.push(Command::RecordUnseen(unseen));
    }
    if !replica_faults.is_empty() {
        commands.push(Command::NoteCopies(replica_faults));
    }
    if !moved.is_empty() {
        commands.push(Command::MoveReplicas(moved));
    }
    commands.extend(join.chunks(TERMS_MAX).map(|part| Command::JoinReplicas(part.to_vec())));
    let bytes_of = |adopted: &Adopted| encode(adopted).len();
    let adopt = split_chunks(adopt, TERMS_MAX, ADOPTED_BYTES_MAX, bytes_of);
    commands.extend(adopt.into_iter().map(Command::AdoptTerms));
    if commands.is_empty() {
        return;
    }
    // These decisions rest on reports to this leader and must not outlive its term. The next leader
    // receives its own reports.
    let Some(term) = context.leases().leading_term() else { return };
    let deadline = context.timings.lease / 4;
    let proposed = commands.into_iter().map(|it| context.role.propose_in(term, it, deadline));
    for answer in futures_util::future::join_all(proposed).await {
        // The next pass repeats any decision that had no effect.
        if !matches!(answer, Answer::Admitted { .. }) {
            tracing::debug!(?answer, "a command of an election was not admitted");
        }
    }
}
