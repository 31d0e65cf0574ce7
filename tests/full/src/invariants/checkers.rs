//! The invariants of docs/PROTOCOL.md as pure functions over a history. Each checker reports the
//! violations that it finds.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::cluster::Policy;

use super::history::{
    BatchName, Entry, Event, History, Log, NodeRun, PlacedBatch, ReadKind, ReadResult,
};

/// A property that every history must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// An epoch has one owner, and epochs never decrease along a log.
    I1,
    /// An acknowledged batch is in the log of every later owner: once, in order, at its offset.
    I2,
    /// A batch that a seal quorum did not have is never acknowledged.
    I3,
    /// A promise never decreases.
    I4,
    /// A `fail-closed` partition has one serving owner at a time, and linearizable reads are never
    /// stale.
    I5,
    /// Reads return only committed records, and committed records never change.
    I6,
    /// A committed metadata change is never lost, and an uncommitted one is never visible.
    I7,
    /// Pushes take effect in order.
    I8,
    /// No acknowledgement after a device error or a release.
    I9,
    /// No replica truncates below its committed offset.
    I10,
    /// Deleted records are in the log of no later owner.
    I11,
    /// A record is deleted only by a trim, or by a retention limit that applied after its append.
    I12,
}

/// One violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated invariant.
    pub invariant: Invariant,
    /// The index of the history entry that reveals the violation.
    pub entry: usize,
    /// The affected partition and offset, if any.
    pub place: Option<(Log, Option<u64>)>,
    /// A description of the violation.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.invariant, self.what)
    }
}

/// Runs every checker.
#[must_use]
pub fn check(history: &History) -> Vec<Violation> {
    let checkers: [fn(&mut Findings<'_>); 13] = [
        one_owner_in_each_epoch,
        acknowledged_stays,
        acknowledged_was_sealed,
        promises_never_decrease,
        one_authority_at_a_time,
        linearizable_reads_are_not_stale,
        committed_never_changes,
        created_partitions_stay,
        pushes_take_effect_in_order,
        no_acknowledgement_after_stop,
        committed_is_never_truncated,
        deleted_records_never_return,
        deletions_are_deliberate,
    ];
    let mut findings = Findings::new(history.entries());
    checkers.iter().for_each(|checker| checker(&mut findings));
    findings.violations.sort_by_key(|violation| (violation.entry, violation.invariant));
    findings.violations
}

/// The history being checked, and the violations found so far.
struct Findings<'a> {
    entries: &'a [Entry],
    /// The index and the epoch of each `Event::Owns`.
    activations: BTreeMap<(Log, NodeRun), Vec<(usize, Epoch)>>,
    violations: Vec<Violation>,
}

impl<'a> Findings<'a> {
    fn new(entries: &'a [Entry]) -> Findings<'a> {
        let mut activations = BTreeMap::<_, Vec<_>>::new();
        for (index, entry) in entries.iter().enumerate() {
            if let Event::Owns { log, by, epoch } = entry.event {
                activations.entry((log, by)).or_default().push((index, epoch));
            }
        }
        Findings { entries, activations, violations: Vec::new() }
    }

    fn events(&self) -> impl Iterator<Item = (usize, Duration, &'a Event)> + use<'a> {
        let entries = self.entries;
        entries.iter().enumerate().map(|(index, entry)| (index, entry.at, &entry.event))
    }

    fn report(&mut self, invariant: Invariant, entry: usize, log: Log, what: String) {
        let place = Some((log, None));
        self.violations.push(Violation { invariant, entry, place, what });
    }

    fn report_at(&mut self, invariant: Invariant, entry: usize, at: (Log, u64), what: String) {
        let place = Some((at.0, Some(at.1)));
        self.violations.push(Violation { invariant, entry, place, what });
    }

    /// The last epoch that a node incarnation had activated before the entry at `index`.
    fn owned_at(&self, log: Log, by: NodeRun, index: usize) -> Option<Epoch> {
        let mut activations = self.activations.get(&(log, by))?.iter();
        activations.rfind(|(activated, _)| *activated < index).map(|(_, epoch)| *epoch)
    }
}

fn one_owner_in_each_epoch(findings: &mut Findings<'_>) {
    let mut owners: BTreeMap<(Log, Epoch), NodeRun> = BTreeMap::new();
    for (index, _, event) in findings.events() {
        match event {
            Event::Owns { log, by, epoch } => {
                let first = *owners.entry((*log, *epoch)).or_insert(*by);
                if first != *by {
                    let what = format!("{log}: {first} and {by} both own {epoch}");
                    findings.report(Invariant::I1, index, *log, what);
                }
            }
            Event::WholeLog { found, .. } => {
                let falls = found.batches.windows(2).find(|pair| pair[1].epoch < pair[0].epoch);
                if let Some([before, after]) = falls {
                    let what = format!("{}: {after} follows {before}", found.log);
                    findings.report_at(Invariant::I1, index, (found.log, after.start), what);
                }
            }
            _ => {}
        }
    }
}

/// The batches acknowledged or read in each partition, each with the time and the highest epoch
/// that had an owner by then.
type Claims = BTreeMap<Log, Vec<(Duration, Epoch, PlacedBatch)>>;

/// Returns the first claimed batch that an owner's log lacks. Claims from a later epoch than the
/// owner's do not apply.
fn broken_claim(
    claims: &Claims,
    epoch: Epoch,
    log_start: u64,
    found: &ReadResult,
) -> Option<PlacedBatch> {
    let is_due = |(at, newest, placed): &&(Duration, Epoch, PlacedBatch)| {
        *at < found.began && *newest <= epoch && placed.start >= log_start
    };
    let due = claims.get(&found.log)?.iter().filter(is_due).map(|(_, _, placed)| *placed);
    due.into_iter().find(|placed| !holds(found, placed))
}

/// Checks I2, and that each client's batches appear once and in order.
fn acknowledged_stays(findings: &mut Findings<'_>) {
    let mut acknowledged = Claims::new();
    let mut newest: BTreeMap<Log, Epoch> = BTreeMap::new();
    for (index, at, event) in findings.events() {
        match event {
            Event::Owns { log, epoch, .. } => raise(&mut newest, *log, *epoch),
            Event::Acknowledged { log, by, placed, expected } => {
                if expected.is_some_and(|expected| expected != placed.start) {
                    let what = format!(
                        "{log}: {by} appended {placed}, but the expected offset was {expected:?}"
                    );
                    findings.report_at(Invariant::I2, index, (*log, placed.start), what);
                }
                raise(&mut newest, *log, placed.epoch);
                let newest = newest[log];
                acknowledged.entry(*log).or_default().push((at, newest, *placed));
            }
            Event::WholeLog { epoch, log_start, found } => {
                if let Some(lost) = broken_claim(&acknowledged, *epoch, *log_start, found) {
                    let what = format!(
                        "{}: {lost} was acknowledged and is not in the log of {} in {epoch}",
                        found.log, found.by
                    );
                    findings.report_at(Invariant::I2, index, (found.log, lost.start), what);
                }
                check_clients_order(findings, index, found);
            }
            _ => {}
        }
    }
}

fn raise(newest: &mut BTreeMap<Log, Epoch>, log: Log, epoch: Epoch) {
    let highest = newest.entry(log).or_default();
    *highest = (*highest).max(epoch);
}

fn holds(found: &ReadResult, placed: &PlacedBatch) -> bool {
    let place = found.batches.binary_search_by_key(&placed.start, |batch| batch.start);
    place.is_ok_and(|place| found.batches[place] == *placed)
}

fn check_clients_order(findings: &mut Findings<'_>, index: usize, found: &ReadResult) {
    let mut last: BTreeMap<u32, BatchName> = BTreeMap::new();
    for placed in &found.batches {
        let Some(batch) = placed.batch else { continue };
        let before = last.insert(batch.client, batch);
        if let Some(before) = before.filter(|before| before.number >= batch.number) {
            let what = format!("{}: {placed} follows {before}", found.log);
            findings.report_at(Invariant::I2, index, (found.log, placed.start), what);
        }
    }
}

/// Checks I3: an acknowledged batch is in one of the seal's answers, even if the acknowledgement
/// came after the seal.
fn acknowledged_was_sealed(findings: &mut Findings<'_>) {
    let seals: Vec<_> = findings
        .events()
        .filter_map(|(index, _, event)| match event {
            Event::Sealed { log, epoch, winner } => Some((index, *log, *epoch, *winner)),
            _ => None,
        })
        .collect();
    if seals.is_empty() {
        return;
    }
    for (index, _, event) in findings.events() {
        let Event::Acknowledged { log, by, placed, .. } = event else { continue };
        // An owner acknowledges in the batch's epoch, or repeats an earlier owner's
        // acknowledgement.
        let owned = findings.owned_at(*log, *by, index).unwrap_or_default().max(placed.epoch);
        let missed = seals.iter().find(|(_, sealed, epoch, winner)| {
            sealed == log && owned < *epoch && (placed.epoch, placed.end) > *winner
        });
        if let Some((seal, _, epoch, _)) = missed {
            let what =
                format!("{log}: {placed} is acknowledged, but the seal of {epoch} missed it");
            findings.report_at(Invariant::I3, index.max(*seal), (*log, placed.start), what);
        }
    }
}

/// What one replica has promised.
#[derive(Default)]
struct Promises {
    incarnation: u32,
    durable: Epoch,
    highest: Epoch,
}

fn promises_never_decrease(findings: &mut Findings<'_>) {
    let mut replicas: BTreeMap<(Log, (u32, u32)), Promises> = BTreeMap::new();
    for (index, _, event) in findings.events() {
        let (Event::Owns { log, by, epoch }
        | Event::Promised { log, by, epoch }
        | Event::Promising { log, by, epoch }) = event
        else {
            continue;
        };
        let promises = replicas.entry((*log, by.replica())).or_default();
        if std::mem::replace(&mut promises.incarnation, by.incarnation) != by.incarnation {
            // A replica does not persist the named owner of a term whose promise is already on disk
            // (`docs/PROTOCOL.md#replication`).
            if promises.durable.ballot() == 0 {
                promises.durable = Epoch::promise_of(promises.durable.term());
            }
            promises.highest = promises.durable;
        }
        if *epoch < promises.highest {
            let what = format!("{log}: {by} is at {epoch}, but had promised {}", promises.highest);
            findings.report(Invariant::I4, index, *log, what);
        }
        promises.highest = promises.highest.max(*epoch);
        if !matches!(event, Event::Promising { .. }) {
            promises.durable = promises.durable.max(*epoch);
        }
    }
}

fn fail_closed(findings: &Findings<'_>) -> BTreeSet<Log> {
    let logs = findings.events().filter_map(|(_, _, event)| match event {
        Event::Created { log, policy: Policy::FailClosed } => Some(*log),
        _ => None,
    });
    logs.collect()
}

fn one_authority_at_a_time(findings: &mut Findings<'_>) {
    let fail_closed = fail_closed(findings);
    let mut served: BTreeMap<Log, (Epoch, Duration, NodeRun)> = BTreeMap::new();
    let mut unbounded: BTreeMap<u32, Duration> = BTreeMap::new();
    for (index, at, event) in findings.events() {
        // Only a deposed owner's own stopped clocks excuse it. They never excuse a stale read,
        // because a linearizable read asks the replicas.
        let is_excused = |run: &NodeRun| unbounded.get(&run.node).is_some_and(|until| at < *until);
        match event {
            Event::ClocksStopped { node, until } => drop(unbounded.insert(*node, *until)),
            Event::ConcurrentOwners { log, owners } if fail_closed.contains(log) => {
                let newest = owners.iter().map(|(_, epoch)| epoch).max();
                let counts =
                    |(run, epoch): &&(NodeRun, Epoch)| Some(epoch) == newest || !is_excused(run);
                if owners.iter().filter(counts).count() < 2 {
                    continue;
                }
                let what = format!("{log} has several owners at once: {owners:?}");
                findings.report(Invariant::I5, index, *log, what);
            }
            Event::Acknowledged { log, by, placed, .. } if fail_closed.contains(log) => {
                let Some(epoch) = findings.owned_at(*log, *by, index) else { continue };
                let newest = served.entry(*log).or_insert((epoch, at, *by));
                if epoch < newest.0 && newest.1 < at && newest.2 != *by && !is_excused(by) {
                    let what = format!("{log}: {by} acknowledges {placed} after {}", newest.2);
                    findings.report_at(Invariant::I5, index, (*log, placed.start), what);
                } else if epoch > newest.0 {
                    *newest = (epoch, at, *by);
                }
            }
            _ => {}
        }
    }
}

fn linearizable_reads_are_not_stale(findings: &mut Findings<'_>) {
    // The highest acknowledged end offset over time. It never decreases.
    let mut ends: BTreeMap<Log, Vec<(Duration, u64)>> = BTreeMap::new();
    for (index, at, event) in findings.events() {
        match event {
            Event::Acknowledged { log, placed, .. } => {
                let ends = ends.entry(*log).or_default();
                let highest = ends.last().map_or(0, |(_, end)| *end);
                ends.push((at, highest.max(placed.end)));
            }
            Event::Read { kind: ReadKind::Fresh, found } => {
                let ends = ends.get(&found.log).map_or(&[][..], Vec::as_slice);
                let before = ends.partition_point(|(at, _)| *at < found.began);
                let due = before.checked_sub(1).map_or(0, |last| ends[last].1);
                if found.committed < due {
                    let what = format!(
                        "{}: a linearizable read from {} ends at {}, but {due} was acknowledged",
                        found.log, found.by, found.committed
                    );
                    findings.report_at(Invariant::I5, index, (found.log, found.committed), what);
                }
            }
            _ => {}
        }
    }
}

/// Checks I6: all replicas always return the same record for an offset, and a record that was read
/// is in every later owner's log.
fn committed_never_changes(findings: &mut Findings<'_>) {
    let mut known: BTreeMap<Log, BTreeMap<u64, PlacedBatch>> = BTreeMap::new();
    let mut newest: BTreeMap<Log, Epoch> = BTreeMap::new();
    let mut shown = Claims::new();
    for (index, at, event) in findings.events() {
        match event {
            Event::Owns { log, epoch, .. } => raise(&mut newest, *log, *epoch),
            Event::Acknowledged { log, placed, .. } => {
                check_known(findings, index, *log, known.entry(*log).or_default(), placed);
            }
            Event::Read { found, .. } => {
                let known = known.entry(found.log).or_default();
                let last = found.batches.last().map_or(Epoch::NONE, |last| last.epoch);
                raise(&mut newest, found.log, last);
                let newest = newest[&found.log];
                for placed in &found.batches {
                    check_known(findings, index, found.log, known, placed);
                    if placed.end > found.committed {
                        let what =
                            format!("{}: {placed} was read above the committed offset", found.log);
                        findings.report_at(Invariant::I6, index, (found.log, placed.start), what);
                    }
                    shown.entry(found.log).or_default().push((at, newest, *placed));
                }
            }
            Event::WholeLog { found, log_start, epoch } => {
                if let Some(lost) = broken_claim(&shown, *epoch, *log_start, found) {
                    let what = format!("{}: {lost} was read, but {} lacks it", found.log, found.by);
                    findings.report_at(Invariant::I6, index, (found.log, lost.start), what);
                }
            }
            _ => {}
        }
    }
}

fn check_known(
    findings: &mut Findings<'_>,
    index: usize,
    log: Log,
    known: &mut BTreeMap<u64, PlacedBatch>,
    placed: &PlacedBatch,
) {
    if placed.batch.is_none() {
        let what = format!("{log}: {placed}");
        findings.report_at(Invariant::I6, index, (log, placed.start), what);
    }
    let below = known.range(..placed.end).next_back().map(|(_, below)| *below);
    match below.filter(|below| below.end > placed.start) {
        None => drop(known.insert(placed.start, *placed)),
        Some(other) if other == *placed => {}
        Some(other) => {
            let what = format!("{log}: {placed}, where {other} had been seen");
            findings.report_at(Invariant::I6, index, (log, placed.start), what);
        }
    }
}

fn created_partitions_stay(findings: &mut Findings<'_>) {
    let mut created = BTreeSet::new();
    let mut refused = BTreeSet::new();
    let mut visible = BTreeMap::new();
    for (index, _, event) in findings.events() {
        match event {
            Event::Created { log, .. } => drop(created.insert(*log)),
            Event::CreationRefused { log } => drop(refused.insert(*log)),
            Event::Promising { log, .. } => drop(visible.insert(*log, index)),
            Event::Listed { logs } => {
                visible.extend(logs.iter().map(|log| (*log, index)));
                for lost in created.iter().filter(|log| !logs.contains(log)) {
                    let what = format!("{lost} was created but is missing from the metadata");
                    findings.report(Invariant::I7, index, *lost, what);
                }
            }
            _ => {}
        }
    }
    for (log, index) in visible.into_iter().filter(|(log, _)| refused.contains(log)) {
        let what = format!("{log} exists, although its creation was refused");
        findings.report(Invariant::I7, index, log, what);
    }
}

/// Checks I8: a node goes back neither to an earlier push, nor to a grant that has ended.
fn pushes_take_effect_in_order(findings: &mut Findings<'_>) {
    let mut applied: BTreeMap<NodeRun, (u64, u64)> = BTreeMap::new();
    for (index, _, event) in findings.events() {
        match event {
            Event::Applied { by, point } => {
                let highest = applied.entry(*by).or_default();
                if point < highest {
                    let what = format!("{by} went back from {highest:?} to {point:?}");
                    let violation =
                        Violation { invariant: Invariant::I8, entry: index, place: None, what };
                    findings.violations.push(violation);
                }
                *highest = (*highest).max(*point);
            }
            Event::Owns { log, by, epoch } => {
                if let Some(later) = findings.owned_at(*log, *by, index).filter(|last| last > epoch)
                {
                    let what = format!("{log}: {by} activated {epoch} after {later}");
                    findings.report(Invariant::I8, index, *log, what);
                }
            }
            _ => {}
        }
    }
}

fn no_acknowledgement_after_stop(findings: &mut Findings<'_>) {
    // Each stopped replica, with the batches that were sent to it since.
    let mut stopped: BTreeMap<(Log, NodeRun), BTreeSet<BatchName>> = BTreeMap::new();
    let mut released: BTreeMap<(Log, NodeRun), (Epoch, Duration)> = BTreeMap::new();
    for (index, at, event) in findings.events() {
        match event {
            Event::Stopped { log, by } => drop(stopped.insert((*log, *by), BTreeSet::new())),
            // The node has recovered the replica, and has begun a new epoch.
            Event::Owns { log, by, .. } => drop(stopped.remove(&(*log, *by))),
            Event::AppendRequested { log, of, batch } => {
                stopped.entry((*log, *of)).and_modify(|later| later.extend([*batch]));
            }
            Event::Released { log, by, epoch } => {
                released.insert((*log, *by), (*epoch, at));
            }
            Event::Acknowledged { log, by, placed, .. } => {
                let later = stopped.get(&(*log, *by)).zip(placed.batch);
                if later.is_some_and(|(later, batch)| later.contains(&batch)) {
                    let what = format!("{log}: {by} acknowledges {placed} after a device error");
                    findings.report_at(Invariant::I9, index, (*log, placed.start), what);
                }
                let ended = released.get(&(*log, *by)).filter(|(_, since)| *since < at);
                if ended
                    .is_some_and(|(epoch, _)| findings.owned_at(*log, *by, index) == Some(*epoch))
                {
                    let what = format!("{log}: {by} acknowledges {placed} after its release");
                    findings.report_at(Invariant::I9, index, (*log, placed.start), what);
                }
            }
            _ => {}
        }
    }
}

fn committed_is_never_truncated(findings: &mut Findings<'_>) {
    for (index, _, event) in findings.events() {
        if let Event::Halted { log, .. } = event {
            findings.report(Invariant::I10, index, *log, event.to_string());
        }
    }
}

/// Checks I11. A deposed owner may still have the records.
fn deleted_records_never_return(findings: &mut Findings<'_>) {
    let mut deleted: BTreeMap<Log, Vec<(Duration, Epoch, u64)>> = BTreeMap::new();
    for (index, at, event) in findings.events() {
        match event {
            Event::Deleted { log, epoch, to } => {
                deleted.entry(*log).or_default().push((at, *epoch, *to))
            }
            Event::WholeLog { epoch, log_start, found } => {
                let ReadResult { log, by, began, .. } = found;
                let deleted = deleted.entry(*log).or_default();
                let earlier = deleted.iter().filter(|(at, since, _)| at < began && since <= epoch);
                if let Some(to) = earlier.map(|(_, _, to)| to).max().filter(|to| *to > log_start) {
                    let what = format!("{log}: {by} starts at {log_start} in {epoch}, not at {to}");
                    findings.report(Invariant::I11, index, *log, what);
                }
                // A start that an owner has shown is final too, whatever has moved it.
                deleted.push((at, *epoch, *log_start));
            }
            _ => {}
        }
    }
}

/// How far the records of one partition may be deleted.
#[derive(Default)]
struct Deletable {
    trimmed_end: u64,
    expired_end: u64,
    /// The history entry since which there has been no retention limit, if there ever was one.
    lifted_at: Option<usize>,
}

/// Checks I12. A batch that is first sent after a limit was lifted cannot have expired by it.
fn deletions_are_deliberate(findings: &mut Findings<'_>) {
    let mut logs: BTreeMap<Log, Deletable> = BTreeMap::new();
    let mut first_sent: BTreeMap<(Log, BatchName), usize> = BTreeMap::new();
    for (index, _, event) in findings.events() {
        let Some(log) = event.log() else { continue };
        let deletable = logs.entry(log).or_default();
        let end = deletable.trimmed_end.max(deletable.expired_end);
        match event {
            Event::TrimRequested { to, .. } => {
                deletable.trimmed_end = deletable.trimmed_end.max(*to)
            }
            Event::RetentionSet { is_limited: true, .. } => {
                (deletable.expired_end, deletable.lifted_at) = (u64::MAX, None);
            }
            Event::RetentionSet { .. } => deletable.lifted_at = deletable.lifted_at.or(Some(index)),
            Event::AppendRequested { batch, .. } => {
                first_sent.entry((log, *batch)).or_insert(index);
            }
            Event::Acknowledged { placed, .. } => {
                let sent = placed.batch.and_then(|batch| first_sent.get(&(log, batch)));
                if sent.zip(deletable.lifted_at).is_some_and(|(sent, lifted)| *sent > lifted) {
                    deletable.expired_end = deletable.expired_end.min(placed.start);
                }
            }
            Event::Deleted { to, .. } | Event::WholeLog { log_start: to, .. } if *to > end => {
                let what = format!("{log} is deleted up to {to}, but only {end} is justified");
                findings.report(Invariant::I12, index, log, what);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
#[path = "checkers_tests.rs"]
mod tests;
