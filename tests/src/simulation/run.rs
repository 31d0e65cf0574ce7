//! One run: start a cluster, run clients under faults, heal everything, and check the history.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine::io::runtime::Runtime;
use palisade_engine_simulation::SimulatedRuntime;
use palisade_sidecar::types::Policy;
use palisade_sidecar_metadata::state::StorageId;

use super::backups::Backups;
use super::checkers::{self, Violation};
use super::clients::{self, Deduplication, ProducerTask};
use super::content::BULK_CLIENT_FIRST;
use super::deletions;
use super::faults::{FaultCounts, Faults};
use super::grants;
use super::history::{Event, History, Log, ReadKind};
use super::trace;
use super::world::{Cluster, KnownLog};

pub(super) const NODES: u8 = 3;

/// The default number of partitions that are replicated on every node.
pub const REPLICATED: u32 = 4;

/// The streams that get those partitions in turn.
pub(super) const REPLICATED_STREAMS: [(&str, Policy); 3] = [
    ("copied-electing", Policy::SelfElect),
    ("copied-closed", Policy::FailClosed),
    ("copied-settled", Policy::ServeSettled),
];

/// The number of faults in a run.
const FAULTS: std::ops::Range<u32> = 15..45;

/// The time between two faults, in milliseconds.
const FAULT_INTERVAL_MS: std::ops::Range<u64> = 5..900;

/// After all faults end, clients must get their responses within this time.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// How often the metadata checks leases. Every few ticks it also pushes to all nodes.
const METADATA_TICK: Duration = Duration::from_millis(100);
const PUSH_EVERY_TICKS: u32 = 8;

/// How often the simulation checks for concurrent owners.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The result of one run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The virtual duration of the run.
    pub virtual_time: Duration,
    /// The number of client requests.
    pub operations: u64,
    /// The injected faults.
    pub faults: FaultCounts,
    /// The rare paths that the run reached.
    pub reached: Coverage,
    /// Each violation with its trace.
    pub failures: Vec<(String, Vec<String>)>,
    /// A hash that is equal for two runs of the same seed.
    pub fingerprint: u64,
}

/// How often runs reached the paths that faults only make likely. A count of zero means that the
/// path was not tested.
#[derive(Clone, Copy, Debug, Default)]
pub struct Coverage {
    /// Epochs in which a self-elected successor served.
    pub self_elections: usize,
    /// Linearizable reads that replicated partitions answered.
    pub fresh_reads: usize,
    /// Replicas on wiped or restored disks that are members at the end of the run.
    pub replaced_copies: usize,
    /// The bytes of packs that were bulk files, in the engines that run at the end.
    pub in_place_bytes: u64,
    /// Records of a queue that more than one owner has delivered.
    pub redelivered_by_successors: usize,
    /// Records of a queue that were forwarded as dead letters.
    pub dead_letters: usize,
    /// Transactions that have taken effect.
    pub transactions: usize,
    /// Retention passes that moved a log start.
    pub expirations: usize,
}

impl Coverage {
    /// Adds another run.
    pub fn add(&mut self, other: Coverage) {
        self.self_elections += other.self_elections;
        self.fresh_reads += other.fresh_reads;
        self.replaced_copies += other.replaced_copies;
        self.in_place_bytes += other.in_place_bytes;
        self.redelivered_by_successors += other.redelivered_by_successors;
        self.dead_letters += other.dead_letters;
        self.transactions += other.transactions;
        self.expirations += other.expirations;
    }

    fn of(cluster: &Cluster, history: &History) -> Coverage {
        let mut elected = BTreeSet::new();
        let mut fresh_reads = 0;
        for entry in history.entries() {
            match &entry.event {
                Event::Owns { log, epoch, .. } if epoch.ballot() > 0 => {
                    elected.insert((log, epoch));
                }
                Event::Read { kind: ReadKind::Fresh, found } => {
                    fresh_reads += usize::from(cluster.is_replicated(found.log));
                }
                _ => {}
            }
        }
        let metadata = cluster.metadata();
        let members =
            metadata.view().partitions().flat_map(|(_, _, it)| &it.descriptor.replica_set);
        let is_replaced = |storage: &StorageId| {
            let mut directories = cluster.nodes.iter().map(|node| node.directory());
            directories.any(|it| it.history.storage() == *storage && it.storage > 0)
        };
        let replaced_copies = members.filter(|(_, storage)| is_replaced(storage)).count();
        let engines = cluster.nodes.iter().filter_map(|node| node.running());
        let in_place_bytes =
            engines.flat_map(|it| it.engine.metrics().shards).map(|it| it.in_place_bytes).sum();
        Coverage {
            self_elections: elected.len(),
            fresh_reads,
            replaced_copies,
            in_place_bytes,
            expirations: cluster.expirations.get(),
            ..Coverage::default()
        }
    }
}

/// Runs one seed with `copied` replicated partitions, in addition to the unreplicated ones. A panic
/// in the code under test counts as a failure.
#[must_use]
pub fn simulate(seed: u64, copied: u32) -> Outcome {
    catching_panics(seed, || run(seed, copied))
}

pub(super) fn catching_panics(seed: u64, run: impl FnOnce() -> Outcome) -> Outcome {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let what = panic.downcast_ref::<String>().cloned();
        let what = what.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        let what = what.unwrap_or_else(|| "a panic without a message".to_owned());
        Outcome { seed, failures: vec![(what, Vec::new())], ..Outcome::default() }
    })
}

fn run(seed: u64, copied: u32) -> Outcome {
    let runtime = SimulatedRuntime::new(seed);
    let cluster = Cluster::new(&runtime, NODES);
    let random = runtime.fork_random();
    start(&runtime, &cluster, copied);
    let faults = inject_faults(&runtime, &cluster, random);
    settle(&runtime, &cluster);
    let history = cluster.take_history();
    let violations = checkers::check(&history);
    Outcome {
        seed,
        virtual_time: runtime.now(),
        operations: cluster.operations.get(),
        faults,
        reached: Coverage::of(&cluster, &history),
        failures: violations.iter().map(|violation| failure(&history, violation)).collect(),
        fingerprint: runtime.fingerprint() ^ history.fingerprint(),
    }
}

/// Injects the faults of one run, and then heals them all.
pub(super) fn inject_faults(
    runtime: &SimulatedRuntime,
    cluster: &Rc<Cluster>,
    random: fastrand::Rng,
) -> FaultCounts {
    let counts = FaultCounts::default();
    let backups = Backups::default();
    let mut faults = Faults { runtime, cluster: cluster.clone(), random, counts, backups };
    for _ in 0..faults.random.u32(FAULTS) {
        runtime.run_for(Duration::from_millis(faults.random.u64(FAULT_INTERVAL_MS)));
        faults.inject();
    }
    runtime.run_for(Duration::from_millis(faults.random.u64(FAULT_INTERVAL_MS)));
    faults.heal_all();
    faults.counts
}

fn failure(history: &History, violation: &Violation) -> (String, Vec<String>) {
    (violation.to_string(), trace::trace_of(history, violation))
}

/// Starts the nodes, creates the streams, and spawns the clients.
fn start(runtime: &SimulatedRuntime, cluster: &Rc<Cluster>, copied: u32) {
    let create = |name, partitions, policy, replicas| {
        let is_created = cluster.create_stream(name, partitions, policy, replicas);
        assert!(is_created, "no fault has been injected yet");
    };
    start_nodes(runtime, cluster, || {
        // The last node then holds no sole replica, and can be wiped.
        create("closed", 2, Policy::FailClosed, 1);
        create("settled", 2, Policy::ServeSettled, 1);
    });
    for (turn, (name, policy)) in (0..copied).zip(REPLICATED_STREAMS) {
        create(name, (copied - turn).div_ceil(3), policy, NODES);
    }
    // These seeds have packed partitions and a journal with bulk files.
    let mut client = if cluster.seed() % 6 == 2 { BULK_CLIENT_FIRST } else { 0 };
    for (_, known) in cluster.logs() {
        for deduplication in
            [Deduplication::Sequence, Deduplication::Sequence, Deduplication::Expected]
        {
            client += 1;
            spawn_producer(cluster, known.log, client, deduplication);
        }
        spawn_readers(cluster, known);
    }
    // Retention leaves fewer records to check, so half of the runs have none.
    if cluster.random().bool() {
        let fork = || cluster.random().fork();
        cluster.outside.spawn(Box::pin(deletions::change_settings(cluster.clone(), fork())));
        for (_, known) in cluster.logs() {
            cluster.outside.spawn(Box::pin(deletions::expire(cluster.clone(), known.log, fork())));
        }
    }
}

/// Starts the metadata and the nodes, in sequence so that each node's id equals its number.
pub(super) fn start_nodes(
    runtime: &SimulatedRuntime,
    cluster: &Rc<Cluster>,
    before_last: impl Fn(),
) {
    spawn_metadata(cluster);
    for (number, node) in (1..).zip(&cluster.nodes) {
        if number == NODES {
            before_last();
        }
        node.start(cluster);
        while node.running().is_none() {
            runtime.run_for(POLL_INTERVAL);
        }
    }
}

fn spawn_metadata(cluster: &Rc<Cluster>) {
    let ticking = cluster.clone();
    cluster.outside.spawn(Box::pin(async move {
        for tick in 1u32.. {
            ticking.outside.sleep(METADATA_TICK).await;
            let gone = ticking.metadata().tick();
            for run in &gone {
                ticking.note_text(format!("n{}#{} is declared gone", run.node, run.incarnation));
            }
            if tick.is_multiple_of(PUSH_EVERY_TICKS) || !gone.is_empty() {
                ticking.push_to_all();
            }
        }
    }));
    cluster.outside.spawn(Box::pin(cluster.clone().hold_elections()));
    let looking = cluster.clone();
    cluster.outside.spawn(Box::pin(async move {
        loop {
            looking.outside.sleep(POLL_INTERVAL).await;
            looking.note_concurrent_owners();
        }
    }));
}

fn spawn_producer(cluster: &Rc<Cluster>, log: Log, client: u32, deduplication: Deduplication) {
    let random = cluster.random().fork();
    let task = ProducerTask { cluster: cluster.clone(), client, log, deduplication, random };
    cluster.outside.spawn(Box::pin(task.run()));
}

fn spawn_readers(cluster: &Rc<Cluster>, known: KnownLog) {
    let random = cluster.random().fork();
    cluster.outside.spawn(Box::pin(clients::read(cluster.clone(), known, random)));
    let random = cluster.random().fork();
    cluster.outside.spawn(Box::pin(deletions::trim(cluster.clone(), known.log, random)));
}

/// Waits until every client has its last response and every member has caught up, then reads every
/// log once more.
fn settle(runtime: &SimulatedRuntime, cluster: &Rc<Cluster>) {
    let deadline = runtime.now() + RECOVERY_TIMEOUT;
    let lacking = || {
        let logs = cluster.logs().into_iter();
        logs.filter_map(|(_, known)| Some((known.log, cluster.replication_gap(known.log)?)))
    };
    let is_settled = || cluster.waiting().is_empty() && lacking().next().is_none();
    while !is_settled() && runtime.now() < deadline {
        runtime.run_for(METADATA_TICK);
    }
    lacking().for_each(|(log, last)| cluster.note(Event::Unserved { log, last }));
    for (_, KnownLog { log, is_replicated, .. }) in cluster.logs() {
        // A serving owner's lease may have just expired. Retry until the new leader renews it.
        let read = pin!(async {
            while !read_owner(cluster, log).await {
                cluster.outside.sleep(METADATA_TICK).await;
            }
            true
        });
        let timeout = cluster.outside.sleep(RECOVERY_TIMEOUT);
        let is_read = match runtime.block_on(select(read, timeout)) {
            Either::Left((is_read, _)) => is_read,
            Either::Right(_) => {
                let replicas = cluster.replicas(log);
                let ends =
                    replicas.iter().map(|replica| (replica.run, replica.partition.watermarks()));
                let ends: Vec<_> = ends.collect();
                cluster.refused(log, format!("reading the whole log timed out: {ends:?}"));
                false
            }
        };
        if !is_read || cluster.waiting().contains(&log) {
            let last = cluster.last_refusal(log);
            cluster.note(Event::Unserved { log, last });
        }
        if is_replicated {
            let timeout = cluster.outside.sleep(RECOVERY_TIMEOUT);
            // Ignore a replica that does not respond. Availability was checked above.
            let _ = runtime.block_on(select(pin!(cluster.note_replicas(log)), timeout));
        }
    }
    let view = cluster.metadata().view().clone();
    let listed = view.partitions().map(|(id, _, _)| grants::id_of(id));
    let logs = listed.filter_map(|id| cluster.log_of(&id)).collect();
    cluster.note(Event::Listed { logs });
}

async fn read_owner(cluster: &Cluster, log: Log) -> bool {
    // A deposed owner may not know that it was deposed, so take the highest epoch.
    let owners = cluster
        .replicas(log)
        .into_iter()
        .filter_map(|replica| Some((replica.partition.epoch()?, replica)));
    match owners.max_by_key(|(epoch, _)| *epoch) {
        Some((epoch, replica)) if cluster.is_ready(log, epoch) => {
            cluster.note_whole(log, &replica, epoch).await
        }
        _ => false,
    }
}
