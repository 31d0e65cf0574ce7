//! The result of a seed, and the text of a failure.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_workload::timeline::{Injected, Timeline};

use crate::Fault;
use crate::fault_mix::FaultNumbers;
use crate::simulation::{FAULTS_VARIABLE, SEED_VARIABLE};

/// One lost record usually causes many violations.
const VIOLATIONS_SHOWN: usize = 10;

/// The kind of a [`Violation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Check {
    /// A record was lost, repeated or reordered, or an answer was wrong.
    Safety,
    /// Requests failed although enough machines were healthy.
    Liveness,
    /// The cluster's description of its own health was wrong.
    Truth,
    /// The run proves nothing: it panicked, its script failed, it acknowledged nothing, or it is
    /// not deterministic.
    Run,
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Check::Safety => "safety",
            Check::Liveness => "liveness",
            Check::Truth => "truth",
            Check::Run => "run",
        })
    }
}

/// A check that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// Its kind.
    pub check: Check,
    /// What was seen. The wording may change.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.check, self.text)
    }
}

/// The result of one seed.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[must_use = "a report may have violations"]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The seed has passed if this is empty.
    pub violations: Vec<Violation>,
    /// The faults, failovers and notes, each with its virtual time.
    pub events: Vec<String>,
    /// How often each fault was injected.
    pub faults: BTreeMap<Fault, u64>,
    /// How many records were acknowledged.
    pub acknowledged: usize,
    /// How often another broker took over acknowledging.
    pub failovers: usize,
    /// How many of those failovers have found a request at the old owner.
    pub overlapped_failovers: usize,
    /// How long the run would have taken on real machines.
    pub virtual_time: Duration,
    /// A hash of every step and its time.
    pub fingerprint: u64,
    /// The fingerprint at regular times.
    pub(crate) checkpoints: Vec<(Duration, u64)>,
    /// The random faults that were injected.
    pub(crate) fault_numbers: FaultNumbers,
    pub(crate) timeline: Timeline,
    pub(crate) healed: Vec<Injected>,
}

impl Report {
    /// Draws the faults, the log's owners and its throughput as a self-contained HTML page.
    #[must_use]
    pub fn timeline(&self) -> String {
        let mut faults = self.healed.clone();
        faults.sort_by_key(|(_, during)| during.start);
        self.timeline.page(&format!("seed {}", self.seed), &self.verdict(), &faults)
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.violations.is_empty()
    }

    pub(crate) fn fail(&mut self, check: Check, text: impl fmt::Display) {
        let violation = Violation { check, text: text.to_string() };
        if !self.violations.contains(&violation) {
            self.violations.push(violation);
        }
    }

    /// Fails unless `replay` has taken the same steps.
    pub(crate) fn compare(&mut self, replay: &Report) {
        if (self.fingerprint, &self.violations) == (replay.fingerprint, &replay.violations) {
            return;
        }
        let equal = self.checkpoints.iter().zip(&replay.checkpoints).take_while(|(a, b)| a == b);
        let seconds = equal.last().map_or(0.0, |((at, _), _)| at.as_secs_f64());
        let text = format!(
            "the run is not deterministic: a replay differs soon after {seconds:.1} s. Look for \
             the order of a HashMap, a system clock, a real file, a static variable, or random \
             values that are not from `fastrand`"
        );
        self.violations.insert(0, Violation { check: Check::Run, text });
    }

    fn verdict(&self) -> Vec<String> {
        let shown = self.violations.iter().take(VIOLATIONS_SHOWN).map(Violation::to_string);
        let more = self.violations.len().saturating_sub(VIOLATIONS_SHOWN);
        shown.chain((more > 0).then(|| format!("and {more} more"))).collect()
    }
}

/// A report that outlives a panic of the run that writes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedReport(Arc<Mutex<Report>>);

impl SharedReport {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Report> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note(&self, now: Duration, event: impl fmt::Display) {
        tracing::warn!("{event}");
        self.lock().events.push(format!("{:7.3} s  {event}", now.as_secs_f64()));
    }
}

/// The first seed that has failed. Both `Debug` and `Display` print its violations, its events and
/// the command that replays it.
#[non_exhaustive]
pub struct Failure {
    /// The report of that seed, with only the random faults that the failure needs.
    pub report: Box<Report>,
    /// The name of the test, which is that of its thread.
    test: String,
    /// The number of random faults before the shrinking, if any were left out.
    shrunk_from: Option<usize>,
}

impl Failure {
    pub(crate) fn new(report: Report, shrunk_from: Option<usize>) -> Failure {
        let test = std::thread::current().name().filter(|it| *it != "main").map(str::to_owned);
        Failure { report: Box::new(report), test: test.unwrap_or_default(), shrunk_from }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { report, test, shrunk_from } = self;
        writeln!(f, "seed {} has failed", report.seed)?;
        report.verdict().iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        match shrunk_from {
            Some(all) => writeln!(
                f,
                "events, with {} of the seed's {all} faults:",
                report.fault_numbers.len()
            )?,
            None => writeln!(f, "events:")?,
        }
        report.events.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        let numbers = Vec::from_iter(report.fault_numbers.iter().map(usize::to_string)).join(",");
        let faults = format!("{FAULTS_VARIABLE}={numbers}");
        writeln!(f, "replay: {faults} {SEED_VARIABLE}={} cargo test {test}", report.seed)?;
        f.write_str("PALISADE_SIMULATION_LOG=info adds logs, ")?;
        f.write_str("and PALISADE_SIMULATION_TIMELINE=FILE.html a timeline")
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}
