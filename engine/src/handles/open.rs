//! Opens an engine: locks the data directory, checks its identity, starts the shards, and waits
//! until all of them have recovered.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{JournalId, PartitionId, StorageId, StreamId};
use palisade_engine_format::rules::{CompactionRule, Rule, StorageRule};
use palisade_engine_format::{IDENTITY, Identity};
use palisade_engine_io::blocking::BlockingRuntime;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::cores::pin_to_core;
use palisade_engine_io::disk::{Disk, DiskError, DiskOperation};
use palisade_engine_io::probe::{Finding, probe, probe_storage};
use palisade_engine_io::ring::RingRuntime;
use palisade_engine_io::runtime::LocalFuture;
use palisade_engine_io::transport::Transport;
use palisade_engine_io::{
    Environment, FailedSyncs, ShardMain, StartError, SystemClock, ThreadOptions, UnflushedSyncs,
};
use palisade_engine_store::{
    FileBudget, FileIo, JournalFault, OpenLogError, ParentSyncs, SetAside, reshard,
};
use rustix::process::{Resource, getrlimit};
use tokio::sync::oneshot;

use super::catalog::Catalog;
use super::config::{ARENA_BYTES_MIN, EngineConfig, IoChoice, SHARDS_MAX};
use super::directory::{Lock, claim};
use super::open_error::OpenError;
use super::registry::Registry;
use super::shard_task::EnvironmentType;
use super::shards::{ShardHandle, ShardIndex};
use super::{CloseLocal, Engine, EngineShared, OpenEngine, Running};
use crate::partition::{GateState, ReplyPool};
use crate::replica::environment::ShardEnvironment;
use crate::shard::{
    EndOnDrop, Mailbox, PartitionOpened, Request, Shard, ShardCounters, ShardKey, ShardOpened,
    ShardSetup, shard_of,
};
use crate::transactions::end_last_run;

/// The report of what the engine found and recovered when it opened.
#[derive(Clone, Debug, Default)]
pub struct OpenReport {
    /// Whether the engine uses io_uring; `false` for blocking I/O.
    pub is_ring: bool,
    /// The partitions that were opened.
    pub partitions: Vec<PartitionOpened>,
    /// Partitions that could not be opened, and orphaned files. None of them was deleted.
    pub set_aside: Vec<SetAside>,
    /// Partitions whose files are gone. They are offline; see [`Engine::missing_copies`].
    pub missing: Vec<PartitionId>,
    /// Faults in the earlier journals that recovery needed. Records that were lost as a result are
    /// listed in the reports of their partitions.
    pub journal_faults: Vec<JournalFault>,
}

/// The maximum number of partitions that a shard opens concurrently. They share their syncs.
const OPENED_AT_ONCE_MAX: usize = 256;

/// The number of partitions that a shard opens concurrently under [`Engine::open_on`].
const SIMULATED_AT_ONCE: usize = 64;

/// File descriptors budgeted for each partition that is being opened. Its recovery holds up to
/// three, and the rest of the process needs some too.
const FILES_PER_PARTITION: u64 = 8;

/// The next key that identifies a shard among all engines of the process.
static NEXT_KEY: AtomicU64 = AtomicU64::new(1);

/// The shard of a local engine.
#[derive(Debug)]
pub(crate) struct LocalShardTask {
    mailbox: Arc<Mailbox>,
    task: tokio::task::JoinHandle<()>,
}

impl LocalShardTask {
    pub(crate) fn is_closing(&self) -> bool {
        self.mailbox.is_close_asked() || self.mailbox.is_ended()
    }

    /// Waits until the shard has ended and unlocked its directory.
    pub(crate) async fn join(self) {
        if self.task.await.is_err() {
            tracing::error!("the shard of a local engine panicked");
        }
    }
}

type Claimed = Result<Identity, OpenError>;
type Opened = Result<ShardOpened, OpenError>;

impl Engine {
    /// Opens the engine on a path or with an [`EngineConfig`]: creates the data directory if needed,
    /// locks it, starts one thread for each shard, and recovers every partition. It also ends the
    /// [transactions](crate::transactions) that the last run has left unfinished.
    ///
    /// The call blocks until recovery is done, even inside an asynchronous runtime. A relative path
    /// is resolved now, so the process may change its working directory later.
    ///
    /// # Errors
    ///
    /// Returns an [`OpenError`] that names the cause and its remedy. Some partitions may already
    /// have been recovered; no data is lost.
    ///
    /// # Panics
    ///
    /// Panics if the system cannot start the helper thread that waits for the shards.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// let engine = Engine::open(directory.path())?;
    /// assert!(engine.report().partitions.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub fn open(config: impl Into<EngineConfig>) -> Result<Engine, OpenError> {
        Engine::open_with_clock(config.into(), Arc::new(SystemClock))
    }

    /// Opens the engine like [`Engine::open`], but takes the wall time for appends and retention
    /// from `clock`. The clock's other readings must be those of [`SystemClock`].
    ///
    /// # Errors
    ///
    /// The same as for [`Engine::open`].
    ///
    /// # Panics
    ///
    /// The same as for [`Engine::open`].
    pub fn open_with_clock(
        config: EngineConfig,
        clock: Arc<dyn Clock>,
    ) -> Result<Engine, OpenError> {
        report_rules(&config);
        // Block on a helper thread, because the caller's runtime may forbid blocking on this one.
        let open = || Engine::open_here(config, clock);
        let opened = std::thread::scope(|scope| scope.spawn(open).join());
        opened.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn open_here(config: EngineConfig, clock: Arc<dyn Clock>) -> Result<Engine, OpenError> {
        let (config, lock) = lock_directory(config)?;
        let is_ring = choose_io(&config)?;
        let plan = Plan::on_real_disk(config, clock, is_ring);
        let mut threads = Vec::new();
        let opened = futures_executor::block_on(plan.start_shards(|index, shard| {
            threads.push(plan.start_thread(index, shard, is_ring, lock.clone())?);
            Ok(())
        }));
        match opened {
            Ok((identity, opened)) => {
                let running = Running { threads, close_local: None };
                let engine = plan.finish(identity, opened, is_ring, running);
                futures_executor::block_on(end_last_run(&engine));
                Ok(engine)
            }
            Err(error) => {
                plan.abandon(threads);
                Err(error)
            }
        }
    }

    /// Opens an engine whose one shard is a task of the current `LocalSet`. That task unlocks the
    /// directory when it ends. The last handle closes it through `close`.
    pub(crate) async fn open_local(
        config: EngineConfig,
        close: CloseLocal,
    ) -> Result<(Engine, LocalShardTask), OpenError> {
        report_rules(&config);
        let (config, lock) = lock_directory(EngineConfig { shards: 1, ..config })?;
        report_storage(&config.data_directory);
        let plan = Plan::on_real_disk(config, Arc::new(SystemClock), false);
        let mailbox = plan.shards[0].mailbox.clone();
        mailbox.make_local();
        let mut task = None;
        let opened = plan.start_shards(|index, shard| {
            let options = plan.thread_options();
            let lock = lock.clone();
            task = Some(tokio::task::spawn_local(async move {
                let _lock = lock;
                let _end = EndOnDrop(shard.setup.mailbox.clone());
                let started = shard.started.clone();
                let ended = BlockingRuntime::run_for_caller(options, shard).await;
                report_failed_start(index, ended, &started);
            }));
            Ok(())
        });
        let opened = opened.await;
        let task = task.expect("the first shard is always started");
        match opened {
            Ok((identity, opened)) => {
                let running = Running { close_local: Some(close), ..Running::default() };
                let engine = plan.finish(identity, opened, false, running);
                end_last_run(&engine).await;
                Ok((engine, LocalShardTask { mailbox, task }))
            }
            Err(error) => {
                plan.abandon(Vec::new());
                // The task has already reported its own panic.
                drop(task.await);
                Err(error)
            }
        }
    }

    /// Opens the engine on existing environments, with one shard for each, all on the current
    /// thread.
    ///
    /// Use this to supply a custom [`Disk`] or [`Transport`], or to simulate a whole engine in
    /// virtual time. The directory is not locked, and its path is passed to the disks unchanged.
    ///
    /// # Errors
    ///
    /// The same as for [`Engine::open`].
    ///
    /// # Panics
    ///
    /// Panics if `environments` is empty.
    pub async fn open_on<D: Disk, T: Transport>(
        environments: Vec<Environment<D, T>>,
        config: EngineConfig,
    ) -> Result<Engine, OpenError> {
        let environments = environments.into_iter().map(ShardEnvironment::new).collect();
        Engine::open_erased(environments, config, EnvironmentType::of::<D, T>()).await
    }

    /// The future is boxed here, so that the caller's crate does not compile the engine again.
    #[inline(never)]
    fn open_erased(
        environments: Vec<ShardEnvironment>,
        mut config: EngineConfig,
        environment_type: EnvironmentType,
    ) -> LocalFuture<Result<Engine, OpenError>> {
        Box::pin(async move {
            let first = environments.first().expect("an engine has at least one shard");
            config.shards = environments.len();
            let clock = first.clock.clone();
            report_rules(&config);
            let plan = Plan::new(bounded(config), clock, SIMULATED_AT_ONCE, environment_type);
            let storage = plan.new_storage();
            let identity = prepare_directory(first, &plan.config, storage).await?;
            let mut opened = Vec::new();
            for (index, environment) in environments.into_iter().enumerate() {
                let (started, answer) = oneshot::channel();
                let main = ShardThread {
                    setup: plan.setup(index),
                    identity: Identification::Known(identity),
                    started: Arc::new(Mutex::new(Some(started))),
                };
                let runtime = environment.runtime.clone();
                runtime.spawn(main.into_future(environment));
                match answer.await.unwrap_or(Err(OpenError::ShardEnded { shard: index })) {
                    Ok(shard) => opened.push(shard),
                    Err(error) => {
                        plan.abandon(Vec::new());
                        return Err(error);
                    }
                }
            }
            let engine = plan.finish(identity, opened, false, Running::default());
            end_last_run(&engine).await;
            Ok(engine)
        })
    }
}

fn lock_directory(config: EngineConfig) -> Result<(EngineConfig, Arc<Lock>), OpenError> {
    let mut config = bounded(config);
    config.data_directory = absolute(&config.data_directory)?;
    // Any other error shows when the file is opened.
    if config.must_exist && matches!(config.data_directory.join(IDENTITY).try_exists(), Ok(false)) {
        return Err(OpenError::Missing { path: config.data_directory });
    }
    if !config.allows_unflushed_syncs {
        UnflushedSyncs::check(&config.data_directory, probe_storage)
            .map_err(OpenError::UnflushedSyncs)?;
    }
    let lock = Arc::new(Lock::take(&config.data_directory)?);
    Ok((config, lock))
}

/// Checks or writes the directory's identity, and divides its tables among this engine's shards.
fn prepare_directory<'a>(
    environment: &'a ShardEnvironment,
    config: &'a EngineConfig,
    storage: StorageId,
) -> LocalBoxFuture<'a, Result<Identity, OpenError>> {
    Box::pin(async move {
        let identity = claim(&environment.disk, config, storage).await?;
        let io = FileIo::new(&environment.disk, &environment.runtime, None);
        let seed = config.seed.unwrap_or_else(system_seed) ^ environment.clock.wall().0;
        let directory = &config.data_directory;
        let random = fastrand::Rng::with_seed(seed);
        let resharded = reshard(&io, directory, config.shards, shard_of, random).await;
        resharded.map_err(OpenLogError::from)?;
        Ok(identity)
    })
}

/// Returns how many partitions each shard opens concurrently if the process may have `files_max`
/// open files. `None` means no limit.
fn opened_at_once(files_max: Option<u64>, shards: usize) -> usize {
    let fitting = files_max.map_or(u64::MAX, |files| files / (FILES_PER_PARTITION * shards as u64));
    usize::try_from(fitting).unwrap_or(usize::MAX).clamp(1, OPENED_AT_ONCE_MAX)
}

/// Resolves a relative path against the current working directory, without following symbolic
/// links.
fn absolute(directory: &Path) -> Result<PathBuf, DiskError> {
    if directory.is_absolute() {
        return Ok(directory.to_owned());
    }
    // The empty path also means the working directory.
    std::path::absolute(Path::new(".").join(directory))
        .map_err(|source| DiskError::new(DiskOperation::Open, directory, None, source))
}

/// Logs an error for each safety rule that is switched off. Only tests of the protocol may do that.
fn report_rules(config: &EngineConfig) {
    let report = |rule: &dyn std::fmt::Debug| {
        tracing::error!(?rule, "a safety rule is switched off: acknowledged records can be lost");
    };
    let rules = config.rules;
    Rule::ALL.iter().filter(|rule| !rules.keeps(**rule)).for_each(|rule| report(rule));
    let storage_rules = StorageRule::ALL.iter().filter(|rule| !rules.keeps_storage_rule(**rule));
    storage_rules.for_each(|rule| report(rule));
    CompactionRule::ALL.iter().filter(|rule| !rule.is_in(rules)).for_each(|rule| report(rule));
}

fn bounded(mut config: EngineConfig) -> EngineConfig {
    config.shards = config.shards.clamp(1, SHARDS_MAX);
    config.arena_bytes = config.arena_bytes.max(ARENA_BYTES_MIN);
    config.settings = config.settings.bounded();
    config
}

/// Returns whether to use io_uring, and logs a warning for each finding that will slow the engine
/// down.
fn choose_io(config: &EngineConfig) -> Result<bool, OpenError> {
    report_storage(&config.data_directory);
    if config.io == IoChoice::Blocking {
        return Ok(false);
    }
    let arenas_bytes = (config.arena_bytes * config.shards) as u64;
    let findings = probe(&config.data_directory, arenas_bytes);
    let (missing, slow): (Vec<_>, Vec<_>) = findings.into_iter().partition(Finding::forbids_ring);
    for finding in slow {
        tracing::warn!(%finding, "the engine will run, but with reduced performance");
    }
    if missing.is_empty() {
        return Ok(true);
    }
    let missing: Vec<_> = missing.iter().map(ToString::to_string).collect();
    if config.io == IoChoice::Auto {
        tracing::warn!(?missing, "io_uring is unavailable: using blocking I/O, which is slower");
        return Ok(false);
    }
    Err(OpenError::ProbeFailed { missing })
}

/// Logs a warning for each way in which the data directory's storage weakens durability. This
/// applies to both kinds of I/O.
fn report_storage(directory: &std::path::Path) {
    let path = directory.display();
    match probe_storage(directory) {
        Ok(findings) => {
            for finding in findings {
                let code = finding.code();
                let advice = finding.advice();
                tracing::warn!(%path, code, "the data directory {finding}; {advice}");
            }
        }
        Err(error) => {
            tracing::warn!(%path, %error, "cannot probe the data directory's file system")
        }
    }
}

/// The parts of an engine that are created before its shards start.
struct Plan {
    config: EngineConfig,
    clock: Arc<dyn Clock>,
    gate: Arc<GateState>,
    failed_syncs: Arc<FailedSyncs>,
    shards: Vec<ShardHandle>,
    counters: Vec<Arc<ShardCounters>>,
    table_creation: Arc<tokio::sync::Mutex<ParentSyncs>>,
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
                appends: ReplyPool::new(),
                reservations: ReplyPool::new(),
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
            table_creation: Arc::default(),
            shards,
            counters,
            seed,
            opened_at_once,
            environment,
        }
    }

    fn on_real_disk(config: EngineConfig, clock: Arc<dyn Clock>, is_ring: bool) -> Plan {
        let opened_at_once = opened_at_once(getrlimit(Resource::Nofile).current, config.shards);
        Plan::new(config, clock, opened_at_once, EnvironmentType::of_threads(is_ring))
    }

    fn new_storage(&self) -> StorageId {
        let drawn = StorageId(fastrand::Rng::with_seed(self.seed ^ 0x5354_4f52).u128(..));
        self.config.storage.unwrap_or(drawn)
    }

    /// Creates the generator of new stream ids. If the directory has had streams, the time is mixed
    /// in, so that a fixed seed does not repeat the ids of an earlier start.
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
            table_creation: self.table_creation.clone(),
            seed: self.seed.wrapping_add(0x9e37_79b9_7f4a_7c15u64.wrapping_mul(index as u64 + 1)),
        }
    }

    /// Starts the first shard, waits until it has checked the directory's identity, then starts the
    /// others and waits for all of them to recover.
    async fn start_shards(
        &self,
        mut start: impl FnMut(usize, ShardThread) -> Result<(), OpenError>,
    ) -> Result<(Identity, Vec<ShardOpened>), OpenError> {
        let mut start = |index, identity| {
            let (started, answer) = oneshot::channel();
            let started = Arc::new(Mutex::new(Some(started)));
            let file_budget = Some(FileBudget::for_shards(self.config.shards));
            let setup = ShardSetup { file_budget, ..self.setup(index) };
            start(index, ShardThread { setup, identity, started }).map(|()| answer)
        };
        let (claimed, claim_answer) = oneshot::channel();
        let identification = Identification::Claim {
            config: Box::new(self.config.clone()),
            storage: self.new_storage(),
            claimed,
        };
        let mut answers = vec![start(0, identification)?];
        let identity = match claim_answer.await {
            Ok(claimed) => claimed?,
            // The shard failed before it read the identity. Its start result has the reason.
            Err(_gone) => {
                return Err(match answers.remove(0).await {
                    Ok(Err(error)) => error,
                    _ => OpenError::ShardEnded { shard: 0 },
                });
            }
        };
        for index in 1..self.config.shards {
            answers.push(start(index, Identification::Known(identity))?);
        }
        let mut opened = Vec::new();
        for (shard, answer) in answers.into_iter().enumerate() {
            opened.push(answer.await.unwrap_or(Err(OpenError::ShardEnded { shard }))?);
        }
        Ok((identity, opened))
    }

    fn thread_options(&self) -> ThreadOptions {
        ThreadOptions {
            arena_bytes: self.config.arena_bytes,
            clock: self.clock.clone(),
            failed_syncs: self.failed_syncs.clone(),
        }
    }

    fn start_thread(
        &self,
        index: usize,
        shard: ShardThread,
        is_ring: bool,
        lock: Arc<Lock>,
    ) -> Result<std::thread::JoinHandle<()>, OpenError> {
        let options = self.thread_options();
        let is_pinned = self.config.pin_shards;
        std::thread::Builder::new()
            .name(format!("palisade-{index}"))
            .spawn(move || {
                // Dropped last, so the directory stays locked until every shard has exited.
                let _lock = lock;
                let ShardSetup { mailbox, counters, directory, .. } = &shard.setup;
                let _end = EndOnDrop(mailbox.clone());
                counters.note_core(is_pinned.then(|| pin_to_core(index, directory)).flatten());
                let started = shard.started.clone();
                let ended = if is_ring {
                    RingRuntime::run(options, shard)
                } else {
                    BlockingRuntime::run(options, shard)
                };
                report_failed_start(index, ended, &started);
            })
            .map_err(|source| OpenError::Thread { shard: index, source: Arc::new(source) })
    }

    /// Lets each shard remove what is left of the streams that no shard has any more.
    fn forget_deleted_streams(&self, deleted: Vec<BTreeSet<StreamId>>, catalog: &Catalog) {
        for (shard, mut streams) in self.shards.iter().zip(deleted) {
            streams.retain(|stream| !catalog.has_stream(*stream));
            if !streams.is_empty() {
                // If the shard has already ended, the next open finds them again.
                shard.mailbox.send(Request::ForgetStreams(streams));
            }
        }
    }

    fn remove_old_files(
        &self,
        report: &OpenReport,
        journals: Vec<JournalId>,
        imported: Vec<PathBuf>,
    ) {
        if !journals.is_empty() || !imported.is_empty() {
            let faults = report.journal_faults.iter().filter(|fault| fault.kind.is_damage());
            let kept: HashSet<_> = faults.map(|fault| fault.journal).collect();
            let (damaged, whole) = journals.into_iter().partition(|id| kept.contains(id));
            let retire = Request::RemoveOldJournals { damaged, whole, imported };
            // If the shard has already ended, the next open removes these files.
            self.shards[0].mailbox.send(retire);
        }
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
        let mut promise_batches =
            first.map(|shard| shard.stale_promise_batches.clone()).unwrap_or_default();
        let lists = first.map(|shard| shard.replica_lists.clone());
        // Partitions that had no space for their checkpoint need all journals and promise batches.
        let keeps_all = opened.iter().any(|shard| shard.keeps_old_journals);
        let random = self.stream_ids(opened.iter().any(|shard| shard.had_streams));
        let mut deleted_streams = Vec::new();
        for shard in opened {
            records.extend(shard.records);
            let streams = shard.deleted.iter().map(|id| id.stream).chain(shard.empty_streams);
            deleted_streams.push(streams.collect::<BTreeSet<_>>());
            catalog.add_deleted(shard.deleted);
            shard.missing.iter().for_each(|id| catalog.add_missing(*id));
            report.missing.extend(shard.missing);
            report.partitions.extend(shard.partitions);
            for (id, set_aside) in shard.offline {
                catalog.add_offline(id, set_aside);
            }
            report.set_aside.extend(shard.set_aside);
            report.journal_faults.extend(shard.journal_faults);
            // An offline partition may open next time, so keep the journals that it needs.
            journals.retain(|journal| !shard.needed_journals.contains(journal));
        }
        // If several partitions share a name, the one with the highest promise gets it.
        records.sort_by_key(|record| record.status.promised());
        records.into_iter().for_each(|record| catalog.insert(record));
        self.forget_deleted_streams(deleted_streams, &catalog);
        catalog.ambiguous_names().for_each(|error| tracing::error!("{error}"));
        // After a change in the number of shards, several shards can report the same journal.
        report
            .journal_faults
            .sort_by_key(|fault| (fault.journal, fault.positions.start, fault.kind));
        report.journal_faults.dedup();
        for JournalFault { path, positions, kind, .. } in &report.journal_faults {
            tracing::warn!(path = %path.display(), ?positions, "{kind}");
        }
        report.partitions.sort_by_key(|partition| partition.id);
        report.missing.sort();
        // The promise batches may hold the promise of an offline or missing partition.
        if !report.set_aside.is_empty() || !report.missing.is_empty() || keeps_all {
            promise_batches.clear();
        }
        if keeps_all {
            journals.clear();
        }
        let imported = [promise_batches, lists.unwrap_or_default()].concat();
        self.remove_old_files(&report, journals, imported);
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
            state_claims: Default::default(),
            components: Registry::new(),
        };
        let running = Mutex::new(running);
        Engine {
            shared: Arc::new(OpenEngine {
                engine: Arc::new(shared),
                running,
                closing: Default::default(),
                is_detached: false,
            }),
        }
    }

    /// Closes the shards that have started and waits for their threads.
    fn abandon(&self, threads: Vec<std::thread::JoinHandle<()>>) {
        for shard in &self.shards {
            shard.mailbox.ask_to_close(None);
        }
        for thread in threads {
            // The thread has already reported its own panic.
            drop(thread.join());
        }
    }
}

fn system_seed() -> u64 {
    fastrand::u64(..)
}

/// The sender of a shard's start result. The shard takes it when it runs, or its thread does if the
/// shard never ran.
type Started = Arc<Mutex<Option<oneshot::Sender<Opened>>>>;

fn take(started: &Started) -> Option<oneshot::Sender<Opened>> {
    started.lock().unwrap_or_else(PoisonError::into_inner).take()
}

fn report_failed_start(index: usize, ended: Result<(), StartError>, started: &Started) {
    if let (Err(error), Some(started)) = (ended, take(started)) {
        drop(started.send(Err(OpenError::start(index, error))));
    }
}

/// How a shard gets the identity of the data directory.
enum Identification {
    /// The identity has already been checked.
    Known(Identity),
    /// This shard checks or writes the identity, and sends it to the opening thread.
    Claim { config: Box<EngineConfig>, storage: StorageId, claimed: oneshot::Sender<Claimed> },
}

/// The main task of a shard's thread.
struct ShardThread {
    setup: ShardSetup,
    identity: Identification,
    started: Started,
}

impl ShardMain for ShardThread {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        self.into_future(ShardEnvironment::new(environment)).await;
    }
}

impl ShardThread {
    /// If this were inlined, the shard would be compiled once for each caller.
    #[inline(never)]
    fn into_future(self, environment: ShardEnvironment) -> LocalFuture<()> {
        Box::pin(self.serve(environment))
    }

    async fn serve(self, environment: ShardEnvironment) {
        let started = take(&self.started).expect("a shard runs once");
        self.setup.mailbox.note_runtime();
        let identity = match self.identity {
            Identification::Known(identity) => identity,
            Identification::Claim { config, storage, claimed } => {
                let answer = prepare_directory(&environment, &config, storage).await;
                let identity = answer.as_ref().ok().copied();
                // The opening thread is waiting for this before it starts the other shards.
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
