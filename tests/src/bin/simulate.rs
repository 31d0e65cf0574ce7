//! Runs the cluster simulation for many seeds, and reports each violation with its seed and trace.

use std::fmt::Debug;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Parser;
use palisade_engine_format::rules::Rule as EngineRule;
use palisade_testkit::{Check, Fault};
use palisade_tests::simulation::mutations::{LeaseRule, Mutation, mutate_engine, mutate_lease};
use palisade_tests::simulation::{
    Coverage, FaultCounts, Outcome, REPLICATED, simulate, simulate_queues,
};
use serde_json::{Value, json};

/// With glibc's allocator, a sixth of a run's time goes to allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// One in this many seeds runs twice, to check that the run is deterministic.
const REPLAYED_ONE_OF: u64 = 25;

/// The usual stack of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// Runs real engines and the real metadata state machine in virtual time, under faults, and checks
/// every history.
#[derive(Debug, Parser)]
struct Arguments {
    /// How many seeds to run.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    first_seed: u64,
    /// The number of partitions that are replicated on every node, in addition to four unreplicated
    /// ones. They use the policies self-elect, fail-closed and serve-settled in turn.
    #[arg(long, default_value_t = REPLICATED, value_name = "N")]
    copied: u32,
    /// Also disables each protocol rule in turn, and verifies that the checkers report a violation.
    /// With --full, this includes the rules of compaction.
    #[arg(long)]
    mutations: bool,
    /// Runs queues and keyed state in place of logs.
    #[arg(long, conflicts_with = "copied")]
    queues: bool,
    /// Run real voters, node agents and clients instead of stand-ins.
    #[arg(long, conflicts_with_all = ["copied", "queues"])]
    full: bool,
    /// With --full, injects only these kinds of fault [default: all].
    #[arg(long, requires = "full", value_delimiter = ',', value_parser = parse_fault)]
    faults: Vec<Fault>,
    /// With --full, checks neither liveness nor truth.
    #[arg(long, requires = "full")]
    safety_only: bool,
    /// With --full, runs the transfers between accounts in every seed, not only in the even ones.
    #[arg(long, requires = "full")]
    transfers: bool,
    /// With --full, writes the timeline of each failed seed to DIRECTORY/SEED.html.
    #[arg(long, requires = "full", value_name = "DIRECTORY")]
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
    operations: u64,
    faults: FaultCounts,
    failures: Vec<(u64, String, Vec<String>)>,
    replayed: u64,
    differed: Vec<u64>,
    /// Combines the seeds in any order, for a comparison with another process.
    fingerprint: u64,
    reached: Coverage,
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
    fn add(&mut self, outcome: Outcome) {
        self.seeds += 1;
        self.fingerprint ^= outcome.fingerprint;
        self.virtual_time += outcome.virtual_time;
        self.operations += outcome.operations;
        self.reached.add(outcome.reached);
        for (fault, count) in outcome.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        let failures = outcome.failures.into_iter();
        self.failures.extend(failures.map(|(what, trace)| (outcome.seed, what, trace)));
    }

    /// The sum of the lease and the engine mutations.
    fn mutations(&self) -> Tally {
        let Total { on_leases, on_engines, .. } = self;
        Tally { run: on_leases.run + on_engines.run, caught: on_leases.caught + on_engines.caught }
    }

    fn to_json(&self) -> Value {
        let mut failures = Vec::new();
        for (seed, what, trace) in &self.failures {
            failures.push(json!({ "seed": seed, "what": what, "story": trace }));
        }
        json!({
            "seeds": self.seeds,
            "virtual_s": self.virtual_time.as_secs(),
            "operations": self.operations,
            "faults": self.faults,
            "self_elections": self.reached.self_elections,
            "fresh_reads": self.reached.fresh_reads,
            "replaced_copies": self.reached.replaced_copies,
            "in_place_bytes": self.reached.in_place_bytes,
            "redelivered_by_successors": self.reached.redelivered_by_successors,
            "expirations": self.reached.expirations,
            "dead_letters": self.reached.dead_letters,
            "transactions": self.reached.transactions,
            "violations": self.failures.len(),
            "failures": failures,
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
    let run = |seed| match arguments.queues {
        true => simulate_queues(seed, None),
        false if arguments.full => simulate_full(seed, arguments),
        false => simulate(seed, arguments.copied),
    };
    let work = || {
        let numbers = std::iter::repeat_with(|| started.fetch_add(1, Ordering::Relaxed));
        for number in numbers.take_while(|number| *number < arguments.seeds) {
            let seed = arguments.first_seed.wrapping_add(number);
            let outcome = run(seed);
            let replay = seed.is_multiple_of(REPLAYED_ONE_OF).then(|| run(seed).fingerprint);
            let mut total = total.lock().expect("no thread panics with the lock");
            total.replayed += u64::from(replay.is_some());
            total.differed.extend(replay.filter(|it| *it != outcome.fingerprint).map(|_| seed));
            for failures in outcome.failures.chunk_by(|one, next| one.1 == next.1) {
                failures.iter().for_each(|(what, _)| eprintln!("seed {seed}: {what}"));
                failures[0].1.iter().for_each(|line| eprintln!("  {line}"));
            }
            total.add(outcome);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
            thread.spawn_scoped(scope, work).expect("a thread can be started");
        }
    });
    let mut total = total.into_inner().expect("no thread has panicked");
    total.failures.sort_by_key(|(seed, ..)| *seed);
    total
}

fn parse_fault(name: &str) -> Result<Fault, String> {
    let found = Fault::ALL.iter().copied().find(|fault| fault.name() == name);
    found.ok_or_else(|| format!("the faults are {}", list_faults(Fault::ALL)))
}

fn list_faults(faults: &[Fault]) -> String {
    faults.iter().map(|fault| fault.name()).collect::<Vec<_>>().join(",")
}

fn simulate_full(seed: u64, arguments: &Arguments) -> Outcome {
    let Arguments { faults, safety_only, transfers, timelines, .. } = arguments;
    let enabled = if faults.is_empty() { Fault::ALL } else { faults };
    let has_transfers = *transfers || seed.is_multiple_of(2);
    let (mut report, reached) =
        palisade_full_simulation::simulate(seed, enabled, *safety_only, has_transfers);
    let mut replay = format!("replay: simulate --full --seeds 1 --first-seed {seed}");
    if !faults.is_empty() {
        replay += &format!(" --faults {}", list_faults(faults));
    }
    if *transfers {
        replay += " --transfers";
    }
    if *safety_only {
        replay += " --safety-only";
        report.violations.retain(|violation| violation.check != Check::Liveness);
    }
    if let Some(directory) = timelines.as_ref().filter(|_| !report.violations.is_empty())
        && let Err(error) =
            std::fs::write(directory.join(format!("{seed}.html")), report.timeline())
    {
        eprintln!("cannot write a timeline to {}: {error}", directory.display());
    }
    report.events.push(replay);
    Outcome {
        seed,
        virtual_time: report.virtual_time,
        operations: (report.acknowledged + reached.acknowledged) as u64,
        faults: report.faults.iter().map(|(fault, count)| (fault.name(), *count)).collect(),
        reached: Coverage {
            self_elections: reached.self_elections,
            redelivered_by_successors: reached.redelivered_by_successors,
            dead_letters: reached.dead_letters,
            transactions: reached.transactions,
            ..Coverage::default()
        },
        failures: report
            .violations
            .iter()
            .map(|it| (it.to_string(), report.events.clone()))
            .collect(),
        fingerprint: report.fingerprint,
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
    }
    if arguments.mutations && arguments.full {
        let deletion = palisade_full_simulation::mutate_deletion(arguments.first_seed);
        let compaction = palisade_full_simulation::mutate_compaction(arguments.first_seed);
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
            total.operations,
            total.reached.self_elections,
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
