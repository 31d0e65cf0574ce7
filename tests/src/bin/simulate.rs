//! Runs the cluster simulation for many seeds, and reports each violation with its seed and trace.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::{Parser, ValueEnum as _};
use palisade_engine_format::rules::{Rule as EngineRule, Rules};
use palisade_full_simulation::{Reached, Workload, mutate_compaction, mutate_deletion, simulate};
use palisade_testkit::{Check, Fault, Report};
use palisade_tests::mutations::{LeaseRule, Mutation, mutate_engine, mutate_lease};
use serde_json::{Value, json};

/// With glibc's allocator, a sixth of a run's time goes to allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// One in this many seeds runs twice, to check that the run is deterministic.
const REPLAYED_ONE_OF: u64 = 25;

/// The usual stack of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// Runs real voters, nodes and clients in virtual time, under faults, and checks every history.
#[derive(Debug, Parser)]
struct Arguments {
    /// How many seeds to run.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    first_seed: u64,
    /// Runs this workload in every seed [default: each in turn].
    #[arg(long)]
    workload: Option<Workload>,
    /// Draws the random faults only from these kinds. Workloads add faults of their own.
    #[arg(long, value_delimiter = ',', value_parser = parse_fault)]
    faults: Vec<Fault>,
    /// Checks neither liveness nor truth.
    #[arg(long)]
    safety_only: bool,
    /// Also disables each safety rule in turn in a script, whose checkers must report a violation.
    #[arg(long)]
    mutations: bool,
    /// Disables this rule of the engine in all seeds, to see whether they find that.
    #[arg(long, value_name = "RULE", value_parser = parse_rule)]
    without: Option<EngineRule>,
    /// Writes the timeline of each failed seed to DIRECTORY/SEED.html.
    #[arg(long, value_name = "DIRECTORY")]
    timelines: Option<PathBuf>,
    /// How many seeds run at once [default: one per core].
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
    /// Prints one JSON object instead of text.
    #[arg(long)]
    json: bool,
}

/// The totals over all runs.
#[derive(Debug, Default)]
struct Total {
    seeds: u64,
    virtual_time: Duration,
    faults: BTreeMap<&'static str, u64>,
    /// The seed and the text of each violation.
    failures: Vec<(u64, String)>,
    replayed: u64,
    differed: Vec<u64>,
    /// Combines the seeds in any order, for a comparison with another process.
    fingerprint: u64,
    /// How often the runs have reached each situation.
    reached: BTreeMap<&'static str, usize>,
    on_leases: Tally,
    on_engines: Tally,
}

/// The number of mutations that ran, and the number that were caught without a false positive.
#[derive(Debug, Default)]
struct Tally {
    run: usize,
    caught: usize,
}

impl Tally {
    /// Counts the mutations, and prints those that were not caught.
    fn of(mutations: &[Mutation<impl Debug>]) -> Tally {
        let missed: Vec<_> = mutations.iter().filter(|mutation| !mutation.is_caught()).collect();
        missed.iter().for_each(|missed| eprintln!("not caught: {missed:?}"));
        Tally { run: mutations.len(), caught: mutations.len() - missed.len() }
    }
}

impl Total {
    fn add(&mut self, report: &Report, reached: Reached) {
        self.seeds += 1;
        self.fingerprint ^= report.fingerprint;
        self.virtual_time += report.virtual_time;
        for (situation, count) in [
            ("operations", report.acknowledged + reached.acknowledged),
            ("self_elections", reached.self_elections),
            ("redelivered_by_successors", reached.redelivered_by_successors),
            ("dead_letters", reached.dead_letters),
            ("transactions", reached.transactions),
            ("seals", reached.seals),
            ("fresh_reads", reached.fresh_reads),
            ("stopped_replicas", reached.stopped_replicas),
            ("deletions", reached.deletions),
        ] {
            *self.reached.entry(situation).or_default() += count;
        }
        for (fault, count) in &report.faults {
            *self.faults.entry(fault.name()).or_default() += count;
        }
        let violations = report.violations.iter();
        self.failures.extend(violations.map(|violation| (report.seed, violation.to_string())));
    }

    /// The sum of the lease and the engine mutations.
    fn mutations(&self) -> Tally {
        let Total { on_leases, on_engines, .. } = self;
        Tally { run: on_leases.run + on_engines.run, caught: on_leases.caught + on_engines.caught }
    }

    fn to_json(&self) -> Value {
        let failures =
            self.failures.iter().map(|(seed, what)| json!({ "seed": seed, "what": what }));
        json!({
            "seeds": self.seeds,
            "virtual_s": self.virtual_time.as_secs(),
            "faults": self.faults,
            "reached": self.reached,
            "violations": self.failures.len(),
            "failures": Vec::from_iter(failures),
            "replayed": self.replayed,
            "replayed_equal": self.differed.is_empty(),
            "fingerprint": format!("{:016x}", self.fingerprint),
            "mutations": self.mutations().run,
            "caught": self.mutations().caught,
            "lease_mutations": self.on_leases.run,
            "lease_caught": self.on_leases.caught,
            "engine_mutations": self.on_engines.run,
            "engine_caught": self.on_engines.caught,
        })
    }
}

/// Runs the seeds on `threads` threads. A run uses only its own thread, so a seed gives the same
/// history with any number of them.
fn run_seeds(arguments: &Arguments, threads: usize) -> Total {
    let total = Mutex::new(Total::default());
    let started = AtomicU64::new(0);
    let work = || {
        let numbers = std::iter::repeat_with(|| started.fetch_add(1, Ordering::Relaxed));
        for number in numbers.take_while(|number| *number < arguments.seeds) {
            let seed = arguments.first_seed.wrapping_add(number);
            let (report, reached) = run_seed(seed, arguments);
            let replay = seed.is_multiple_of(REPLAYED_ONE_OF).then(|| run_seed(seed, arguments).0);
            let mut total = total.lock().expect("no thread panics with the lock");
            total.replayed += u64::from(replay.is_some());
            if replay.is_some_and(|replay| replay.fingerprint != report.fingerprint) {
                total.differed.push(seed);
            }
            if !report.violations.is_empty() {
                print_failure(&report, arguments);
            }
            total.add(&report, reached);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
            thread.spawn_scoped(scope, work).expect("a thread can be started");
        }
    });
    let mut total = total.into_inner().expect("no thread has panicked");
    total.failures.sort_by_key(|(seed, _)| *seed);
    total
}

fn parse_fault(name: &str) -> Result<Fault, String> {
    let found = Fault::ALL.iter().copied().find(|fault| fault.name() == name);
    found.ok_or_else(|| format!("the faults are {}", list_faults(Fault::ALL)))
}

fn list_faults(faults: &[Fault]) -> String {
    faults.iter().map(|fault| fault.name()).collect::<Vec<_>>().join(",")
}

fn parse_rule(name: &str) -> Result<EngineRule, String> {
    let found = EngineRule::ALL.into_iter().find(|rule| format!("{rule:?}") == name);
    found.ok_or_else(|| format!("the rules are {:?}", EngineRule::ALL))
}

fn run_seed(seed: u64, arguments: &Arguments) -> (Report, Reached) {
    let Arguments { workload, faults, safety_only, without, .. } = arguments;
    let faults = if faults.is_empty() { Fault::ALL } else { faults };
    let rules = without.map(Rules::without).unwrap_or_default();
    let workload = workload.unwrap_or(Workload::of(seed));
    let (mut report, reached) = simulate(seed, workload, faults, *safety_only, rules);
    report.violations.retain(|violation| !safety_only || violation.check != Check::Liveness);
    (report, reached)
}

fn print_failure(report: &Report, arguments: &Arguments) {
    let seed = report.seed;
    report.violations.iter().for_each(|violation| eprintln!("seed {seed}: {violation}"));
    report.events.iter().for_each(|event| eprintln!("  {event}"));
    let mut replay = format!("simulate --seeds 1 --first-seed {seed}");
    if let Some(workload) = arguments.workload.and_then(|workload| workload.to_possible_value()) {
        replay += &format!(" --workload {}", workload.get_name());
    }
    if !arguments.faults.is_empty() {
        replay += &format!(" --faults {}", list_faults(&arguments.faults));
    }
    if arguments.safety_only {
        replay += " --safety-only";
    }
    if let Some(rule) = arguments.without {
        replay += &format!(" --without {rule:?}");
    }
    eprintln!("  replay: {replay}");
    if let Some(directory) = &arguments.timelines
        && let Err(error) =
            std::fs::write(directory.join(format!("{seed}.html")), report.timeline())
    {
        eprintln!("cannot write a timeline to {}: {error}", directory.display());
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let threads = arguments.threads.or(std::thread::available_parallelism().ok());
    let mut total = run_seeds(&arguments, threads.map_or(1, NonZeroUsize::get));
    total.differed.iter().for_each(|seed| eprintln!("seed {seed}: a second run took other steps"));
    if arguments.mutations {
        total.on_leases = Tally::of(&LeaseRule::ALL.map(mutate_lease));
        total.on_engines =
            Tally::of(&EngineRule::ALL.map(|rule| mutate_engine(rule, arguments.first_seed)));
        let deletion = mutate_deletion(arguments.first_seed);
        let compaction = mutate_compaction(arguments.first_seed);
        for result in compaction.chain([deletion]) {
            total.on_engines.run += 1;
            match result {
                Ok(()) => total.on_engines.caught += 1,
                Err(missed) => eprintln!("not caught: {missed}"),
            }
        }
    }
    if arguments.json {
        println!("{}", total.to_json());
    } else {
        println!(
            "{} seeds, {} s of virtual time, {} operations, {} self-elections, {} violations; \
             mutations caught: {} of {} on engines, {} of {} on leases",
            total.seeds,
            total.virtual_time.as_secs(),
            total.reached.get("operations").unwrap_or(&0),
            total.reached.get("self_elections").unwrap_or(&0),
            total.failures.len(),
            total.on_engines.caught,
            total.on_engines.run,
            total.on_leases.caught,
            total.on_leases.run,
        );
    }
    let Tally { run, caught } = total.mutations();
    let is_sound = total.failures.is_empty() && total.differed.is_empty() && caught == run;
    if is_sound { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
