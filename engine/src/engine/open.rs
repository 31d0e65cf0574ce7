//! Opens an engine: locks and claims the directory, starts the shards, and waits until all have recovered.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use tokio::sync::oneshot;

use super::catalog::Catalog;
use super::config::{ARENA_BYTES_MIN, EngineConfig, IoChoice, SHARDS_MAX};
use super::directory::{Lock, claim};
use super::open_error::OpenError;
use super::serving::EnvironmentType;
use super::shards::{ShardHandle, ShardIndex};
use super::{Engine, EngineShared, OpenEngine, Running};
use crate::format::Identity;
use crate::id::{PartitionId, StorageId};
use crate::io::blocking::BlockingRuntime;
use crate::io::clock::Clock;
use crate::io::cores::pin_to_core;
use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::io::probe::{Finding, probe, probe_storage, raise_open_files};
use crate::io::ring::RingRuntime;
use crate::io::transport::Transport;
use crate::io::{Environment, FailedSyncs, ShardMain, SystemClock, ThreadOptions};
use crate::journal::JournalFault;
use crate::partition::{Answers, FileBudget, GateState, SetAside};
use crate::replica::rules::Rule;
use crate::shard::{
    EndOnDrop, Mailbox, PartitionOpened, Request, Shard, ShardCounters, ShardKey, ShardOpened,
    ShardSetup,
};

/// What was found and done at open.
#[derive(Clone, Debug, Default)]
pub struct OpenReport {
    /// Whether the ring is used; `false` for blocking calls.
    pub is_ring: bool,
    /// The partitions that are open.
    pub partitions: Vec<PartitionOpened>,
    /// What was found and not understood; nothing of it was deleted.
    pub set_aside: Vec<SetAside>,
    /// Copies of a cluster node that were here and are gone: they take no part ([`Engine::missing_copies`]).
    pub missing: Vec<PartitionId>,
    /// What is not whole in the journals of earlier runs, as far as a partition needed them. Records that are lost with
    /// it are in the reports of their partitions.
    pub journal_faults: Vec<JournalFault>,
}

/// The most partitions that a shard opens at a time: they share syncs.
const OPENED_AT_ONCE_MAX: usize = 256;

/// The same in a simulation.
const SIMULATED_AT_ONCE: usize = 64;

/// Files for each of them: a recovery has up to three open, and others need some meanwhile.
const FILES_A_PARTITION: u64 = 8;

/// Tells the shards of all engines of the process apart.
static NEXT_KEY: AtomicU64 = AtomicU64::new(1);

type Claimed = Result<Identity, OpenError>;
type Opened = Result<ShardOpened, OpenError>;

impl Engine {
    /// Opens the engine on its data directory: makes the directory if needed, locks it, recovers every
    /// partition, and starts one pinned thread a shard. Blocks until all that is done, also inside an
    /// asynchronous runtime.
    ///
    /// A relative path is resolved now, so the process may change its working directory later. The
    /// engine raises the soft limit on open files of the whole process to the hard limit: each
    /// partition in use takes up to two.
    ///
    /// # Errors
    ///
    /// [`OpenError`] says what is missing or in the way. Partitions may have been recovered before; nothing is lost.
    ///
    /// # Panics
    ///
    /// If the system has no thread to wait on.
    pub fn open(config: EngineConfig) -> Result<Engine, OpenError> {
        Engine::open_with_clock(config, Arc::new(SystemClock))
    }

    /// Opens the engine like [`Engine::open`], and takes append times and the time of retention
    /// from `clock`. Its other readings must be those of [`SystemClock`].
    ///
    /// # Errors
    ///
    /// As [`Engine::open`].
    ///
    /// # Panics
    ///
    /// As [`Engine::open`].
    pub fn open_with_clock(
        config: EngineConfig,
        clock: Arc<dyn Clock>,
    ) -> Result<Engine, OpenError> {
        report_rules(&config);
        // A thread of our own may wait where the caller's runtime forbids it.
        let open = || Engine::open_here(config, clock);
        let opened = std::thread::scope(|scope| scope.spawn(open).join());
        opened.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn open_here(config: EngineConfig, clock: Arc<dyn Clock>) -> Result<Engine, OpenError> {
        let mut config = bounded(config);
        config.data_directory = absolute(&config.data_directory)?;
        let lock = Arc::new(Lock::take(&config.data_directory)?);
        let opened_at_once = opened_at_once(raise_open_files(), config.shards);
        let is_ring = choose(&config)?;
        let plan = Plan::new(config, clock, opened_at_once, EnvironmentType::of_threads(is_ring));
        let mut threads = Vec::new();
        let opened = plan.start_threads(is_ring, &lock, &mut threads);
        match opened {
            Ok((identity, opened)) => {
                let running = Running { threads };
                Ok(plan.finish(identity, opened, is_ring, running))
            }
            Err(error) => {
                plan.abandon(threads);
                Err(error)
            }
        }
    }

    /// Opens the engine on environments that exist already, one shard on each, all on this thread.
    ///
    /// This is how a simulation runs a whole engine in virtual time. The directory is not locked,
    /// and its path is passed to the disks as it is.
    ///
    /// # Errors
    ///
    /// As [`Engine::open`].
    ///
    /// # Panics
    ///
    /// Without any environment.
    pub async fn open_on<D: Disk, T: Transport>(
        environments: Vec<Environment<D, T>>,
        mut config: EngineConfig,
    ) -> Result<Engine, OpenError> {
        let first = environments.first().expect("an engine has at least one shard");
        config.shards = environments.len();
        let clock = first.clock.clone();
        report_rules(&config);
        let plan =
            Plan::new(bounded(config), clock, SIMULATED_AT_ONCE, EnvironmentType::of::<D, T>());
        let storage = plan.new_storage();
        let identity = claim(&first.disk, &plan.config, storage).await?;
        let mut opened = Vec::new();
        for (index, environment) in environments.into_iter().enumerate() {
            let (started, answer) = oneshot::channel();
            let main = ShardThread {
                setup: plan.setup(index),
                identity: Identification::Known(identity),
                started: Arc::new(Mutex::new(Some(started))),
            };
            let runtime = environment.runtime.clone();
            runtime.spawn(Box::pin(main.run(environment)));
            match answer.await.unwrap_or(Err(OpenError::ShardEnded { shard: index })) {
                Ok(shard) => opened.push(shard),
                Err(error) => {
                    plan.abandon(Vec::new());
                    return Err(error);
                }
            }
        }
        Ok(plan.finish(identity, opened, false, Running::default()))
    }
}

/// How many partitions each of `shards` opens at a time, where the process may have `files_max` files open. `None` is no limit.
fn opened_at_once(files_max: Option<u64>, shards: usize) -> usize {
    let fitting = files_max.map_or(u64::MAX, |files| files / (FILES_A_PARTITION * shards as u64));
    usize::try_from(fitting).unwrap_or(usize::MAX).clamp(1, OPENED_AT_ONCE_MAX)
}

/// Resolves a relative path against the present working directory. Symbolic links stay as they are.
fn absolute(directory: &Path) -> Result<PathBuf, DiskError> {
    if directory.is_absolute() {
        return Ok(directory.to_owned());
    }
    // The empty path means the working directory, too.
    std::path::absolute(Path::new(".").join(directory))
        .map_err(|source| DiskError::new(DiskOperation::Open, directory, None, source))
}

/// Logs an error for each safety rule that is switched off. Only tests of the protocol may do that.
fn report_rules(config: &EngineConfig) {
    for rule in Rule::ALL.into_iter().filter(|rule| !config.rules.keeps(*rule)) {
        tracing::error!(?rule, "a safety rule is switched off: acknowledged records can be lost");
    }
}

fn bounded(mut config: EngineConfig) -> EngineConfig {
    config.shards = config.shards.clamp(1, SHARDS_MAX);
    config.arena_bytes = config.arena_bytes.max(ARENA_BYTES_MIN);
    config.settings = config.settings.bounded();
    config
}

/// Decides between the ring and blocking calls, and says loudly what will make either slow.
fn choose(config: &EngineConfig) -> Result<bool, OpenError> {
    report_storage(&config.data_directory);
    if config.io == IoChoice::Blocking {
        return Ok(false);
    }
    let arenas_bytes = (config.arena_bytes * config.shards) as u64;
    let findings = probe(&config.data_directory, arenas_bytes);
    let (missing, slow): (Vec<_>, Vec<_>) = findings.into_iter().partition(Finding::forbids_ring);
    for finding in slow {
        tracing::warn!(%finding, "the engine opens, but this makes it slower");
    }
    if missing.is_empty() {
        return Ok(true);
    }
    let missing: Vec<_> = missing.iter().map(ToString::to_string).collect();
    if config.io == IoChoice::Auto {
        tracing::warn!(?missing, "no io_uring here: using blocking I/O, which is slower");
        return Ok(false);
    }
    Err(OpenError::ProbeFailed { missing })
}

/// Logs how the storage below the data directory weakens durability, whichever kind of I/O is used.
fn report_storage(directory: &std::path::Path) {
    let path = directory.display();
    match probe_storage(directory) {
        Ok(findings) => {
            for finding in findings {
                let (code, advice) = (finding.code(), finding.advice());
                tracing::warn!(%path, code, "the data directory {finding}; {advice}");
            }
        }
        Err(error) => tracing::warn!(%path, %error, "the data directory's file system is unknown"),
    }
}

/// Everything that exists before the shards do.
struct Plan {
    config: EngineConfig,
    clock: Arc<dyn Clock>,
    gate: Arc<GateState>,
    failed_syncs: Arc<FailedSyncs>,
    shards: Vec<ShardHandle>,
    counters: Vec<Arc<ShardCounters>>,
    seed: u64,
    opened_at_once: usize,
    environment: EnvironmentType,
}

impl Plan {
    fn new(
        config: EngineConfig,
        clock: Arc<dyn Clock>,
        opened_at_once: usize,
        environment: EnvironmentType,
    ) -> Plan {
        let shards: Vec<_> = (0..config.shards)
            .map(|index| ShardHandle {
                index: ShardIndex(index),
                key: ShardKey(NEXT_KEY.fetch_add(1, Ordering::Relaxed)),
                mailbox: Arc::new(Mailbox::new(config.limits.mailbox_slots)),
                appends: Answers::new(),
                reservations: Answers::new(),
            })
            .collect();
        let counters = shards.iter().map(|_| Arc::default()).collect();
        let seed = config.seed.unwrap_or_else(system_seed);
        let gate = Arc::new(GateState::with_rules(config.rules));
        let failed_syncs = Arc::default();
        Plan {
            config,
            clock,
            gate,
            failed_syncs,
            shards,
            counters,
            seed,
            opened_at_once,
            environment,
        }
    }

    fn new_storage(&self) -> StorageId {
        let drawn = StorageId(fastrand::Rng::with_seed(self.seed ^ 0x5354_4f52).u128(..));
        self.config.storage.unwrap_or(drawn)
    }

    /// The source of new stream ids. Once the directory has had streams the time is mixed in, so
    /// that a run with a fixed seed does not draw the ids of an earlier run.
    fn stream_ids(&self, had_streams: bool) -> fastrand::Rng {
        let time = if had_streams { self.clock.wall().0 } else { 0 };
        fastrand::Rng::with_seed(self.seed ^ 0x4e41_4d45 ^ time.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    fn setup(&self, index: usize) -> ShardSetup {
        ShardSetup {
            opened_at_once: self.opened_at_once,
            file_budget: None,
            index,
            shards: self.config.shards,
            key: self.shards[index].key,
            mailbox: self.shards[index].mailbox.clone(),
            counters: self.counters[index].clone(),
            gate: self.gate.clone(),
            limits: self.config.limits,
            directory: self.config.data_directory.clone(),
            seed: self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15u64.wrapping_mul(index as u64 + 1)),
        }
    }

    /// Starts the threads one after the other until the first knows whose directory it is, then all.
    fn start_threads(
        &self,
        is_ring: bool,
        lock: &Arc<Lock>,
        threads: &mut Vec<std::thread::JoinHandle<()>>,
    ) -> Result<(Identity, Vec<ShardOpened>), OpenError> {
        let (claimed, claim_answer) = oneshot::channel();
        let identification = Identification::Claim {
            config: Box::new(self.config.clone()),
            storage: self.new_storage(),
            claimed,
        };
        let mut answers = vec![self.start_thread(0, identification, is_ring, lock, threads)?];
        let identity = match claim_answer.blocking_recv() {
            Ok(claimed) => claimed?,
            // The thread could not even start; its own answer says why.
            Err(_gone) => {
                let answer = answers.remove(0).blocking_recv();
                return Err(match answer {
                    Ok(Err(error)) => error,
                    _ => OpenError::ShardEnded { shard: 0 },
                });
            }
        };
        for index in 1..self.config.shards {
            let known = Identification::Known(identity);
            answers.push(self.start_thread(index, known, is_ring, lock, threads)?);
        }
        let mut opened = Vec::new();
        for (shard, answer) in answers.into_iter().enumerate() {
            opened.push(answer.blocking_recv().unwrap_or(Err(OpenError::ShardEnded { shard }))?);
        }
        Ok((identity, opened))
    }

    fn start_thread(
        &self,
        index: usize,
        identity: Identification,
        is_ring: bool,
        lock: &Arc<Lock>,
        threads: &mut Vec<std::thread::JoinHandle<()>>,
    ) -> Result<oneshot::Receiver<Opened>, OpenError> {
        let (started, answer) = oneshot::channel();
        let started = Arc::new(Mutex::new(Some(started)));
        let file_budget = Some(FileBudget::for_shards(self.config.shards));
        let setup = ShardSetup { file_budget, ..self.setup(index) };
        let main = ShardThread { setup, identity, started: started.clone() };
        let options = ThreadOptions {
            arena_bytes: self.config.arena_bytes,
            clock: self.clock.clone(),
            failed_syncs: self.failed_syncs.clone(),
        };
        let mailbox = self.shards[index].mailbox.clone();
        let counters = self.counters[index].clone();
        let (directory, lock) = (self.config.data_directory.clone(), lock.clone());
        let is_pinned = self.config.pin_shards;
        let thread = std::thread::Builder::new()
            .name(format!("palisade-{index}"))
            .spawn(move || {
                // Dropped last: until every shard has left, nobody else may open the directory.
                let _lock = lock;
                let _end = EndOnDrop(mailbox);
                counters.note_core(is_pinned.then(|| pin_to_core(index, &directory)).flatten());
                let ended = match is_ring {
                    true => RingRuntime::run(options, main),
                    false => BlockingRuntime::run(options, main),
                };
                if let (Err(error), Some(started)) = (ended, take(&started)) {
                    drop(started.send(Err(OpenError::start(index, error))));
                }
            })
            .map_err(|source| OpenError::Thread { shard: index, source: Arc::new(source) })?;
        threads.push(thread);
        Ok(answer)
    }

    fn finish(
        self,
        identity: Identity,
        opened: Vec<ShardOpened>,
        is_ring: bool,
        running: Running,
    ) -> Engine {
        let mut report = OpenReport { is_ring, ..OpenReport::default() };
        let mut catalog = Catalog::new(self.config.coordinator.is_none());
        let mut records = Vec::new();
        let first = opened.first();
        let mut journals = first.map(|shard| shard.stale_journals.clone()).unwrap_or_default();
        let mut ledgers = first.map(|shard| shard.stale_ledgers.clone()).unwrap_or_default();
        let mut lists = first.map(|shard| shard.stale_lists.clone()).unwrap_or_default();
        // What earlier runs left besides partitions is needed again by copies whose files may come back, nobody can tell what of
        // it, and by partitions that found no room for their checkpoint.
        let keeps_all = opened.iter().any(|shard| !shard.missing.is_empty() || shard.has_unstored);
        let random = self.stream_ids(opened.iter().any(|shard| shard.had_streams));
        for shard in opened {
            records.extend(shard.records);
            catalog.note_deleted(shard.deleted);
            shard.missing.iter().for_each(|id| catalog.miss(*id));
            report.missing.extend(shard.missing);
            report.partitions.extend(shard.partitions);
            for (id, set_aside) in shard.refused {
                catalog.refuse(id, set_aside);
            }
            report.set_aside.extend(shard.set_aside);
            report.journal_faults.extend(shard.journal_faults);
            // What was set aside may open the next time, and then needs what they hold: they stay where they are.
            journals.retain(|journal| !shard.needed_journals.contains(journal));
        }
        // Of several with one name the highest promise has it.
        records.sort_by_key(|record| record.status.promised());
        records.into_iter().for_each(|record| catalog.insert(record));
        catalog.ambiguous_names().for_each(|error| tracing::error!("{error}"));
        // A directory may be opened with another number of shards, and then several need the same journal.
        report
            .journal_faults
            .sort_by_key(|fault| (fault.journal, fault.positions.start, fault.kind));
        report.journal_faults.dedup();
        for JournalFault { path, positions, kind, .. } in &report.journal_faults {
            tracing::warn!(path = %path.display(), ?positions, "{kind}");
        }
        report.partitions.sort_by_key(|partition| partition.id);
        report.missing.sort_unstable();
        // The same holds for promises, which a partition that was set aside may have given with others.
        if !report.set_aside.is_empty() || keeps_all {
            ledgers.clear();
        }
        if keeps_all {
            journals.clear();
        }
        ledgers.append(&mut lists);
        if !journals.is_empty() || !ledgers.is_empty() {
            let faults = report.journal_faults.iter().filter(|fault| fault.kind.is_damage());
            let kept: BTreeSet<_> = faults.map(|fault| fault.journal).collect();
            let (damaged, whole) = journals.into_iter().partition(|id| kept.contains(id));
            let retire = Request::RetireJournals { damaged, whole, ledgers };
            // A shard that has ended already leaves them to the next open.
            let _ = self.shards[0].mailbox.send(retire);
        }
        let shared = EngineShared {
            random: Mutex::new(random),
            environment: self.environment,
            config: self.config,
            clock: self.clock,
            gate: self.gate,
            identity,
            report,
            shards: self.shards,
            counters: self.counters,
            catalog: RwLock::new(catalog),
        };
        let running = Mutex::new(running);
        Engine {
            shared: Arc::new(OpenEngine {
                engine: Arc::new(shared),
                running,
                closing: Default::default(),
            }),
        }
    }

    /// Closes the shards that have started and waits for their threads.
    fn abandon(&self, threads: Vec<std::thread::JoinHandle<()>>) {
        for shard in &self.shards {
            shard.mailbox.ask_to_close(None);
        }
        for thread in threads {
            // A panic has been reported by the thread itself.
            drop(thread.join());
        }
    }
}

fn system_seed() -> u64 {
    fastrand::u64(..)
}

/// Where a shard says that it has opened. Taken by the shard when it runs, or by its thread if it never did.
type Started = Arc<Mutex<Option<oneshot::Sender<Opened>>>>;

fn take(started: &Started) -> Option<oneshot::Sender<Opened>> {
    started.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// How a shard learns whose directory it works in.
enum Identification {
    /// It has been claimed already.
    Known(Identity),
    /// This shard claims it and tells the opener.
    Claim { config: Box<EngineConfig>, storage: StorageId, claimed: oneshot::Sender<Claimed> },
}

/// What one shard's thread runs.
struct ShardThread {
    setup: ShardSetup,
    identity: Identification,
    started: Started,
}

impl ShardMain for ShardThread {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let started = take(&self.started).expect("a shard runs once");
        self.setup.mailbox.note_runtime();
        let identity = match self.identity {
            Identification::Known(identity) => identity,
            Identification::Claim { config, storage, claimed } => {
                let answer = claim(&environment.disk, &config, storage).await;
                let identity = answer.as_ref().ok().copied();
                // The opener waits for nothing else before this.
                drop(claimed.send(answer));
                let Some(identity) = identity else { return };
                identity
            }
        };
        match Shard::open(environment, self.setup, identity).await {
            Ok((shard, opened)) => {
                if started.send(Ok(opened)).is_ok() {
                    shard.run().await;
                }
            }
            Err(error) => drop(started.send(Err(error.into()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recoveries_leave_files_for_others() {
        assert_eq!(opened_at_once(None, 64), OPENED_AT_ONCE_MAX);
        assert_eq!(opened_at_once(Some(1 << 20), 2), OPENED_AT_ONCE_MAX);
        assert_eq!(opened_at_once(Some(4_096), 20), 25);
        assert_eq!(opened_at_once(Some(256), 64), 1);
    }
}
