//! The entry point: the settings of a test, and the loop over its seeds.

use std::fmt;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use palisade_sidecar::NodeConfig;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::Policy;

use crate::fault_mix::FaultNumbers;
use crate::run::Run;
use crate::seeds::{run_all, show_progress};
use crate::shrink::shrink;
use crate::{Check, Client, Cluster, Error, Failure, Fault, Report, workload};

pub(crate) const SEED_VARIABLE: &str = "PALISADE_SIMULATION_SEED";
pub(crate) const FAULTS_VARIABLE: &str = "PALISADE_SIMULATION_FAULTS";
const TIMELINE_VARIABLE: &str = "PALISADE_SIMULATION_TIMELINE";

/// One in this many seeds runs twice, to check that the run is deterministic.
const REPLAYED_ONE_OF: u64 = 25;

/// A test of a broker on three voters and three nodes, with default timings.
#[derive(Clone)]
#[must_use = "a simulation does nothing until it is run"]
pub struct Simulation {
    run: Run,
    threads: Option<NonZeroUsize>,
    shrinking_max: Duration,
}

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
        let run = Run {
            broker: Arc::new(move |config| Box::pin(broker(config))),
            clients: workload::Settings {
                new_client: Arc::new(move |_| Box::new(new_client())),
                nodes: 3,
                partitions: 1,
                request_timeout: Duration::from_secs(5),
                allows_stale_reads: false,
                allows_other_records: false,
            },
            has_voters: true,
            stream: None,
            faults: Fault::ALL.into(),
            has_random_faults: true,
            kept_faults: None,
            script: None,
        };
        Simulation { run, threads: None, shrinking_max: Duration::from_secs(60) }
    }

    /// Has the kit create the clients' stream, with one partition and three replicas. With
    /// [`Policy::SelfElect`], it must also be served without the majority.
    pub fn stream(self, name: &str, policy: Policy) -> Simulation {
        let name = name.to_owned();
        let policy = Some(policy);
        let creation = CreateStreamRequest { name, policy, replicas: 3, ..Default::default() };
        self.stream_with(ConfigureRequest::new(AdminChange::CreateStream(creation)))
    }

    /// Like [`stream`](Self::stream), with any settings. The stream must keep all records, so give
    /// each record of a compacted one its own key.
    ///
    /// Unless the stream can both commit and elect an owner without one node, no random fault
    /// destroys data, and the stream need not be served during the first fault.
    ///
    /// # Panics
    ///
    /// Unless the request creates a stream.
    pub fn stream_with(mut self, request: ConfigureRequest) -> Simulation {
        let creates = matches!(request.change, AdminChange::CreateStream(_));
        assert!(creates, "the request must be an `AdminChange::CreateStream`");
        self.run.stream = Some(request);
        self
    }

    /// Runs clients on `count` partitions, and gives the kit's stream at least so many.
    /// `new_client` makes a client of the partition with that index, in place of the function that
    /// [`new`](Self::new) was given.
    ///
    /// # Panics
    ///
    /// If `count` is 0.
    pub fn partitions<C: Client>(
        mut self,
        count: u32,
        new_client: impl Fn(u32) -> C + Send + Sync + 'static,
    ) -> Simulation {
        assert!(count > 0, "a simulation needs a partition");
        self.run.clients.partitions = count;
        self.run.clients.new_client = Arc::new(move |index| Box::new(new_client(index)));
        self
    }

    /// Sets how many seeds run at the same time. The default is one for each core.
    pub fn threads(mut self, threads: NonZeroUsize) -> Simulation {
        self.threads = Some(threads);
        self
    }

    /// Sets for how much real time a failure is shrunk. The default is a minute.
    pub fn shrink_for(mut self, time_max: Duration) -> Simulation {
        self.shrinking_max = time_max;
        self
    }

    /// Sets the number of nodes.
    ///
    /// # Panics
    ///
    /// Unless it is between 3 and 7.
    pub fn nodes(mut self, nodes: u8) -> Simulation {
        assert!((3..=7).contains(&nodes), "a simulation has 3 to 7 nodes, not {nodes}");
        self.run.clients.nodes = nodes;
        self
    }

    /// Runs no voters and creates no stream, for a broker with its own coordinator. Such a broker
    /// calls [`open_engine`](crate::open_engine).
    pub fn without_voters(mut self) -> Simulation {
        self.run.has_voters = false;
        self
    }

    /// Limits the random faults to these kinds. Each seed enables a few of them.
    pub fn faults(mut self, faults: &[Fault]) -> Simulation {
        self.run.faults = faults.into();
        self
    }

    /// Sets how long the kit waits for a call of the [`Client`]. The default is five seconds. The
    /// writers that stay with one broker wait eight times as long.
    pub fn request_timeout(mut self, timeout: Duration) -> Simulation {
        self.run.clients.request_timeout = timeout;
        self
    }

    /// Accepts a read that ends before an acknowledged record, for a broker whose reads are not
    /// linearizable.
    pub fn allow_stale_reads(mut self) -> Simulation {
        self.run.clients.allows_stale_reads = true;
        self
    }

    /// Replaces the random faults by a script, which starts once the log is served. Afterwards the
    /// kit heals the cluster and checks the log. An error of the script fails the run.
    pub fn script(
        self,
        script: impl AsyncFn(&Cluster) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Simulation {
        let mut simulation = self.script_beside_faults(script);
        simulation.run.has_random_faults = false;
        simulation
    }

    /// Like [`script`](Self::script), but the random faults and their checks run beside it.
    ///
    /// Either kind of script may append records of its own, if they are not plain numbers.
    pub fn script_beside_faults(
        mut self,
        script: impl AsyncFn(&Cluster) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Simulation {
        let script = Arc::new(script);
        self.run.script = Some(Arc::new(move |cluster| {
            let script = script.clone();
            Box::pin(async move { script(cluster).await })
        }));
        self.run.has_random_faults = true;
        self.run.clients.allows_other_records = true;
        self
    }

    /// Runs the seeds on all cores, and returns their reports in order. It replays some, including
    /// the first one and one that fails, to check that they are deterministic.
    ///
    /// `PALISADE_SIMULATION_SEED`, which is a number or a range such as `1..100`, replaces `seeds`.
    /// `PALISADE_SIMULATION_FAULTS` lists the random faults to keep, as a [`Failure`] prints it.
    /// `PALISADE_SIMULATION_TIMELINE` names a file for the [timeline](Report::timeline) of the last
    /// seed, or of the failure.
    ///
    /// # Errors
    ///
    /// The lowest seed that has a violation, shrunk to the faults that it needs. With random
    /// faults and several replicas, it is also an error if no failover of any seed has overlapped a
    /// request.
    ///
    /// # Panics
    ///
    /// If there are no seeds, or a variable is malformed.
    pub fn run(&self, seeds: Range<u64>) -> Result<Vec<Report>, Failure> {
        let chosen_seeds = variable(SEED_VARIABLE, "7 or 1..100", parse_seeds);
        let kept = variable(FAULTS_VARIABLE, "0,4,5", parse_faults);
        let seeds = chosen_seeds.clone().unwrap_or(seeds);
        assert!(!seeds.is_empty(), "the range {seeds:?} has no seeds");
        let threads = self.threads.or_else(|| std::thread::available_parallelism().ok());
        let mut reports = run_all(seeds.clone(), threads.map_or(1, NonZeroUsize::get), |seed| {
            let mut report = self.run_with(seed, kept.clone());
            if (seed - seeds.start).is_multiple_of(REPLAYED_ONE_OF) || report.has_failed() {
                report.compare(&self.run_with(seed, kept.clone()));
            }
            report
        });
        let could_find_races = reports.iter().any(|report| report.overlapped_failovers > 0);
        let mut last = reports.pop().expect("there is a seed");
        let faults = last.fault_numbers.len();
        if last.has_failed() && kept.is_none() && faults > 0 {
            let (seed, first) = (last.seed, &last.violations[0]);
            show_progress(&format!("seed {seed} has failed: {first}; shrinking {faults} faults"));
            last = shrink(last, self.shrinking_max, |kept| self.run_with(seed, Some(kept)));
        }
        // One replayed seed need not have a failover.
        let is_replay = chosen_seeds.is_some() && reports.is_empty();
        let needs_failover = self.run.has_random_faults && self.run.can_fail_over();
        if needs_failover && !could_find_races && !is_replay && !last.has_failed() {
            let text = "no seed has reached a failover that overlapped a request, so this run could \
                        not have found a race: run more seeds, enable faults that stop an owner, \
                        and send each append to the broker that the kit names";
            last.fail(Check::Run, text);
        }
        if let Some(path) = std::env::var_os(TIMELINE_VARIABLE)
            && let Err(error) = std::fs::write(&path, last.timeline())
        {
            last.fail(Check::Run, format!("cannot write {}: {error}", path.display()));
        }
        if last.has_failed() {
            let shrunk_from = (last.fault_numbers.len() < faults).then_some(faults);
            return Err(Failure::new(last, shrunk_from));
        }
        reports.push(last);
        Ok(reports)
    }

    /// Runs one seed once, on a new thread. Several threads may call this at the same time.
    pub fn run_seed(&self, seed: u64) -> Report {
        self.run_with(seed, None)
    }

    fn run_with(&self, seed: u64, kept_faults: Option<FaultNumbers>) -> Report {
        if cfg!(tokio_unstable) {
            return Run { kept_faults, ..self.run.clone() }.execute(seed);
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
        f.debug_struct("Simulation").field("faults", &self.run.faults).finish_non_exhaustive()
    }
}

fn variable<T>(name: &str, example: &str, parse: fn(&str) -> Option<T>) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(parse(&text).unwrap_or_else(|| panic!("{name} is {text:?}, but must be like {example}")))
}

fn parse_faults(text: &str) -> Option<FaultNumbers> {
    text.split_terminator(',').map(|number| number.parse().ok()).collect()
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    match text.split_once("..") {
        Some((first, end)) => Some(first.parse().ok()?..end.parse().ok()?),
        None => text.parse().ok().and_then(|seed: u64| Some(seed..seed.checked_add(1)?)),
    }
}
