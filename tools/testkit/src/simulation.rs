//! The entry point: the settings of a test, and the loop over its seeds.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar::NodeConfig;
use palisade_sidecar::types::Policy;

use crate::run::Run;
use crate::{Check, Client, Cluster, Error, Failure, Fault, Report, workload};

const SEED_VARIABLE: &str = "PALISADE_SIMULATION_SEED";
const TIMELINE_VARIABLE: &str = "PALISADE_SIMULATION_TIMELINE";

/// One in this many seeds runs twice, to check that the run is deterministic.
const REPLAYED_ONE_OF: usize = 25;

/// So many seeds with random faults must reach a failover.
const SEEDS_FOR_A_FAILOVER: usize = 20;

/// A test of a broker on three voters and three nodes, with default timings.
#[derive(Clone)]
#[must_use = "a simulation does nothing until it is run"]
pub struct Simulation(Run);

impl Simulation {
    /// Prepares a test with random faults of every kind.
    ///
    /// `broker` is the main function of each node's process. It is called at every start, with one
    /// or two shards, and runs until the process is killed. If it returns, the process restarts;
    /// an error also fails the run, unless the machine's disk has been full or has lost data.
    pub fn new<B, C>(
        broker: impl Fn(NodeConfig) -> B + Send + Sync + 'static,
        new_client: impl Fn() -> C + Send + Sync + 'static,
    ) -> Simulation
    where
        B: Future<Output = Result<(), Error>> + 'static,
        C: Client,
    {
        Simulation(Run {
            broker: Arc::new(move |config| Box::pin(broker(config))),
            clients: workload::Settings {
                new_client: Arc::new(move || Box::new(new_client())),
                nodes: 3,
                request_timeout: Duration::from_secs(5),
                allows_stale_reads: false,
            },
            has_voters: true,
            stream: None,
            faults: Fault::ALL.into(),
            script: None,
        })
    }

    /// Has the kit create the clients' stream, with one partition and three replicas. With
    /// [`Policy::SelfElect`], it must also be served without the majority.
    pub fn stream(mut self, name: &str, policy: Policy) -> Simulation {
        self.0.stream = Some((name.to_owned(), policy));
        self
    }

    /// Sets the number of nodes.
    ///
    /// # Panics
    ///
    /// Unless it is between 3 and 7.
    pub fn nodes(mut self, nodes: u8) -> Simulation {
        assert!((3..=7).contains(&nodes), "a simulation has 3 to 7 nodes, not {nodes}");
        self.0.clients.nodes = nodes;
        self
    }

    /// Runs no voters and creates no stream, for a broker with its own coordinator. Such a broker
    /// calls [`open_engine`](crate::open_engine).
    pub fn without_voters(mut self) -> Simulation {
        self.0.has_voters = false;
        self
    }

    /// Limits the random faults to these kinds. Each seed enables a few of them.
    pub fn faults(mut self, faults: &[Fault]) -> Simulation {
        self.0.faults = faults.into();
        self
    }

    /// Sets how long the kit waits for a call of the [`Client`]. The default is five seconds.
    pub fn request_timeout(mut self, timeout: Duration) -> Simulation {
        self.0.clients.request_timeout = timeout;
        self
    }

    /// Accepts a read that ends before an acknowledged record, for a broker whose reads are not
    /// linearizable.
    pub fn allow_stale_reads(mut self) -> Simulation {
        self.0.clients.allows_stale_reads = true;
        self
    }

    /// Replaces the random faults by a script, which starts once the log is served. Afterwards the
    /// kit heals the cluster and checks the log. An error of the script fails the run.
    pub fn script(
        mut self,
        script: impl AsyncFn(&Cluster) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Simulation {
        let script = Arc::new(script);
        self.0.script = Some(Arc::new(move |cluster| {
            let script = script.clone();
            Box::pin(async move { script(cluster).await })
        }));
        self
    }

    /// Runs the seeds in turn, and returns their reports. It replays some, including the first one
    /// and one that fails, to check that they are deterministic.
    ///
    /// `PALISADE_SIMULATION_SEED`, which is a number or a range such as `1..100`, replaces `seeds`.
    /// `PALISADE_SIMULATION_TIMELINE` names a file for the [timeline](Report::timeline) of the last
    /// seed that has run.
    ///
    /// # Errors
    ///
    /// A seed has a violation, or the first 20 seeds with random faults have caused no failover.
    ///
    /// # Panics
    ///
    /// If there are no seeds, or the variable is not a number or a range.
    pub fn run(&self, seeds: Range<u64>) -> Result<Vec<Report>, Failure> {
        let seeds = std::env::var(SEED_VARIABLE).map_or(seeds, |text| {
            parse_seeds(&text).unwrap_or_else(|| {
                panic!("{SEED_VARIABLE} is {text:?}, but must be like 7 or 1..100")
            })
        });
        assert!(!seeds.is_empty(), "the range {seeds:?} has no seeds");
        let mut reports = Vec::new();
        let mut failovers = 0;
        for (index, seed) in seeds.enumerate() {
            let mut report = self.run_seed(seed);
            if index.is_multiple_of(REPLAYED_ONE_OF) || !report.violations.is_empty() {
                report.compare(&self.run_seed(seed));
            }
            failovers += report.failovers;
            if index + 1 == SEEDS_FOR_A_FAILOVER && failovers == 0 && self.0.script.is_none() {
                let text = "no seed has reached a failover: enable faults that stop an owner, and \
                            send each append to the broker that the kit names";
                report.fail(Check::Run, text);
            }
            if let Some(path) = std::env::var_os(TIMELINE_VARIABLE)
                && let Err(error) = std::fs::write(&path, report.timeline())
            {
                report.fail(Check::Run, format!("cannot write {}: {error}", path.display()));
            }
            if !report.violations.is_empty() {
                return Err(Failure::new(report));
            }
            reports.push(report);
        }
        Ok(reports)
    }

    /// Runs one seed once, on a new thread. Several threads may call this at the same time.
    pub fn run_seed(&self, seed: u64) -> Report {
        if cfg!(tokio_unstable) {
            return self.0.clone().execute(seed);
        }
        let mut report = Report { seed, ..Report::default() };
        let text = "tokio cannot be seeded in this build: put `rustflags = [\"--cfg\", \
                    \"tokio_unstable\"]` under `[build]` in `.cargo/config.toml`, or add `--cfg \
                    tokio_unstable` to RUSTFLAGS if that is set";
        report.fail(Check::Run, text);
        report
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").field("faults", &self.0.faults).finish_non_exhaustive()
    }
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    match text.split_once("..") {
        Some((first, end)) => Some(first.parse().ok()?..end.parse().ok()?),
        None => text.parse().ok().and_then(|seed: u64| Some(seed..seed.checked_add(1)?)),
    }
}
