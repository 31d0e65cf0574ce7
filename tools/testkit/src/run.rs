//! One seeded run: clients work through rounds of faults, and their histories are checked.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use palisade_engine::Epoch;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, ChangeRequest};
use palisade_sidecar::client::Durability;
use palisade_sidecar::types::Policy;
use palisade_workload::clients::Clients;
use palisade_workload::log_history::LogHistory;
use palisade_workload::target::{ADMIN_DEADLINE, Target as _, until};
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, NODES};
use crate::faults::{self, Fault, Served};
use crate::operator;
use crate::world::World;

const ROUNDS: usize = 3;
const CLIENT_MACHINE: u8 = 100;

/// The pause between two appends of one writer.
const PACE: Duration = Duration::from_millis(100);

/// A failover takes up to a lease, and a client may first wait out one request's deadline.
const SERVED_WITHIN: Duration = Duration::from_secs(20);

/// The result of one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    pub virtual_time: Duration,
    pub acknowledged: usize,
    /// The operator's changes that were admitted.
    pub changes: usize,
    /// The epochs in which a self-elected successor has acknowledged a record.
    pub self_elections: usize,
    pub redelivered_by_successors: usize,
    pub dead_letters: usize,
    pub faults: BTreeMap<&'static str, u64>,
    /// The faults and changes, with their times.
    pub events: Vec<String>,
    pub violations: Vec<String>,
    /// A hash of every step and its time.
    pub fingerprint: u64,
}

/// Runs one seed. A panic, or a cluster that never serves, is a violation too.
#[must_use]
pub fn simulate(seed: u64) -> Report {
    simulate_with(seed, Durability::Committed, |_| true)
}

fn simulate_with(seed: u64, durability: Durability, may_inject: fn(Fault) -> bool) -> Report {
    let report = World::run(seed, move |world| {
        let mut cluster = Cluster::start(world);
        let report = world.block_on(&world.machine(CLIENT_MACHINE), async move {
            let run = Run::new(may_inject);
            let failure = run.drive(&mut cluster, durability).await.err();
            let mut report = run.report.into_inner();
            report.violations.extend(failure.map(|error| format!("{error:#}")));
            report
        });
        Report {
            virtual_time: world.runtime.now(),
            fingerprint: world.runtime.fingerprint(),
            ..report
        }
    });
    report.unwrap_or_else(|panic| Report { violations: vec![panic], ..Report::default() })
}

struct Run {
    started: Instant,
    /// Each seed has a subset of the faults, so that none always masks another.
    enabled: Vec<(Fault, &'static str, Served)>,
    has_operator: bool,
    report: RefCell<Report>,
}

impl Run {
    fn new(may_inject: fn(Fault) -> bool) -> Run {
        let faults = Fault::ALL.into_iter().filter(|(fault, ..)| may_inject(*fault));
        Run {
            started: Instant::now(),
            enabled: fastrand::choose_multiple(faults, fastrand::usize(2..=Fault::ALL.len())),
            has_operator: fastrand::bool(),
            report: RefCell::default(),
        }
    }

    fn note(&self, event: &str) {
        tracing::warn!("{event}");
        let seconds = self.started.elapsed().as_secs_f64();
        self.report.borrow_mut().events.push(format!("{seconds:7.3} s  {event}"));
    }

    async fn drive(&self, cluster: &mut Cluster, durability: Durability) -> anyhow::Result<()> {
        let formed = until(async || {
            let nodes = cluster.admin().nodes(ADMIN_DEADLINE).await?.len();
            ensure!(nodes == NODES.len(), "only {nodes} nodes have registered");
            Ok(())
        });
        let formed = formed.await;
        cluster.check_running().and(formed)?;
        let clients = Clients::start(cluster, durability, PACE, fastrand::u64(..)).await?;
        let survived = self.run_rounds(cluster, &clients).await;
        self.report.borrow_mut().self_elections = count_self_elections(&clients);
        let checked = clients.finish_and_check(cluster).await;
        let report = &mut *self.report.borrow_mut();
        [_, report.redelivered_by_successors, report.dead_letters] = checked.queue_coverage;
        (report.acknowledged, report.violations) = (checked.acknowledged, checked.violations);
        survived.and(cluster.check_running())
    }

    /// The first round has a single fault, because only a settled cluster must serve through one.
    async fn run_rounds(&self, cluster: &mut Cluster, clients: &Clients) -> anyhow::Result<()> {
        let served = self.check_liveness(cluster, clients).await;
        self.heal(cluster);
        served.context("while the first fault lasts")?;
        let admin = cluster.admin().clone();
        for _ in 0..ROUNDS {
            tokio::select! {
                () = self.overlap_faults(cluster) => self.heal(cluster),
                () = self.operate(&admin), if self.has_operator => {}
            }
            sleep(random_pause()).await;
        }
        clients.wait_for_recovery(cluster).await.context("after the last fault")
    }

    async fn check_liveness(&self, cluster: &mut Cluster, clients: &Clients) -> anyhow::Result<()> {
        let only = match self.begin_fault(cluster, SERVED_WITHIN) {
            Served::All => None,
            Served::SelfElect => Some(Policy::SelfElect),
            Served::Unchecked => return Ok(()),
        };
        let deadline = Instant::now() + SERVED_WITHIN;
        // The leases from before the fault would hide a cluster that cannot renew them.
        sleep(palisade_sidecar::Timings::default().lease).await;
        let before = clients.progress();
        while clients.check_progress(&before, only).is_err() && Instant::now() < deadline {
            sleep(PACE).await;
        }
        clients.check_progress(&before, only)
    }

    async fn overlap_faults(&self, cluster: &mut Cluster) {
        for _ in 0..fastrand::u8(1..=3) {
            sleep(random_pause()).await;
            self.begin_fault(cluster, 2 * random_pause());
        }
        sleep(2 * random_pause()).await;
    }

    fn begin_fault(&self, cluster: &mut Cluster, longest: Duration) -> Served {
        let (fault, name, served) = self.enabled[fastrand::usize(..self.enabled.len())];
        self.note(&format!("{name}: {}", fault.begin(cluster, longest).join(", ")));
        *self.report.borrow_mut().faults.entry(name).or_default() += 1;
        served
    }

    fn heal(&self, cluster: &mut Cluster) {
        self.note("the faults end");
        faults::heal(cluster);
    }

    async fn operate(&self, admin: &AdminClient) {
        loop {
            let (pause, change) = operator::next_change();
            sleep(pause).await;
            self.note(&format!("{change:?}"));
            let answer = admin.change(&ChangeRequest::new(change), ADMIN_DEADLINE).await;
            tracing::info!(?answer, "the operator's change has ended");
            self.report.borrow_mut().changes +=
                usize::from(matches!(answer, Ok(AdminAnswer::Admitted { .. })));
        }
    }
}

fn count_self_elections(clients: &Clients) -> usize {
    let count = |history: &LogHistory| {
        let epochs = history.acknowledged.chunk_by(|one, next| one.1 == next.1);
        epochs.filter(|records| Epoch::from_packed(records[0].1).ballot() > 0).count()
    };
    clients.logs().iter().map(|log| log.histories().iter().map(count).sum::<usize>()).sum()
}

/// Short pauses hit a failover in progress, and long ones let it finish.
fn random_pause() -> Duration {
    Duration::from_millis(fastrand::u64(..[30, 1_000, 4_000][fastrand::usize(..3)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_pass_and_replay_after_other_seeds() {
        let reports = [1, 2, 3].map(simulate);

        assert!(
            reports.iter().all(|it| it.violations.is_empty() && it.acknowledged > 100),
            "{reports:#?}"
        );
        assert!(reports.iter().any(|report| report.changes > 0));
        assert_ne!(reports[0].fingerprint, reports[1].fingerprint);
        assert_eq!(simulate(1), reports[0]);
    }

    #[test]
    fn acknowledging_after_a_local_sync_is_caught() {
        let run = |seed| simulate_with(seed, Durability::Local, |fault| fault == Fault::Isolation);

        assert!((0..20).flat_map(|seed| run(seed).violations).any(|text| text.contains("is lost")));
    }
}
