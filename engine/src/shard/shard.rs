//! A shard's event loop. Each iteration handles requests, lets the affected partitions submit their
//! writes, and sends replication messages. An idle shard parks; it polls only briefly, for a short
//! write.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::stream::{self, StreamExt};
use palisade_engine_format::id::{JournalId, Offset, PartitionId, StreamId};
use palisade_engine_format::usage::Usage;
use palisade_engine_format::{DirectoryMode, Identity};
use palisade_engine_io::runtime::Turn;
use palisade_engine_store::{
    ChangeError, CompactionError, FileBudget, FileIo, FoundPartition, JournalFault, Layout,
    OpenLogError, ParentSyncs, ReadError, SetAside, Setting, ShardLimits, Signal, StoreSetup,
    StoredLog, find_partitions, list_journals, remove_unfinished_journals, replica_lists,
};
use tokio::sync::{Semaphore, oneshot};

use super::call_order::CallOrder;
use super::claims::Claims;
use super::counters::ShardCounters;
use super::create::InitialState;
use super::feed::Feed;
use super::intake::Intake;
use super::local::{LocalShard, Registration, ShardKey};
use super::mailbox::Mailbox;
use super::record::{PartitionRecord, Slot};
use super::report::{PartitionOpened, ShardReport};
use super::request::{Caller, Change, OnDeleted, Reply, Request};
use super::watchdog::Watchdog;
use crate::partition::connections::Connections;
use crate::partition::{
    AppendError, Compactor, GateState, GrantError, LogContext, PartitionLog, Replayer,
    SelfElectError, SharedStatus, UsageKeeper,
};
use crate::replica::environment::ShardEnvironment;

/// The most requests that one loop iteration takes from the mailbox during a flush. The flush gets
/// one short step for each iteration, so a flood of requests would starve it until the journal was
/// full. With this limit the mailbox fills instead, and refuses the flood on the callers' threads.
const RECEIVED_BESIDE_FLUSH: usize = 64;

/// How many appends of one request ahead their partitions are loaded into the CPU cache.
const APPENDS_AHEAD: usize = 3;

/// How long a close waits for the next of the earlier calls to end.
const TURN_WAIT_MAX: Duration = Duration::from_secs(5);

/// The number of partitions that close concurrently, so that they share fsyncs.
const CLOSED_AT_ONCE: usize = 1024;

/// The number of partitions that are created concurrently, and so share a commit of the table.
pub(super) const CREATED_AT_ONCE: usize = 1024;

/// Returns the shard that a partition belongs to. The partitions of one stream are spread evenly.
pub(crate) fn shard_of(id: &PartitionId, shards: usize) -> usize {
    let stream = id.stream.0 % shards as u128;
    let place = (stream + u128::from(id.index.0)) % shards as u128;
    usize::try_from(place).expect("below the number of shards")
}

/// The configuration of one shard.
#[derive(Debug)]
pub(crate) struct ShardSetup {
    pub(crate) index: usize,
    pub(crate) shards: usize,
    /// How many partitions are opened at a time.
    pub(crate) opened_at_once: usize,
    /// `None` if files do not use this process's descriptors, as in a simulation.
    pub(crate) file_budget: Option<FileBudget>,
    pub(crate) key: ShardKey,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) counters: Arc<ShardCounters>,
    pub(crate) gate: Arc<GateState>,
    pub(crate) limits: ShardLimits,
    pub(crate) directory: PathBuf,
    /// Held while a shard creates the directory of its table.
    pub(crate) table_creation: Arc<tokio::sync::Mutex<ParentSyncs>>,
    pub(crate) seed: u64,
}

/// What a shard found when it opened.
#[derive(Debug, Default)]
pub(crate) struct ShardOpened {
    pub(crate) records: Vec<Arc<PartitionRecord>>,
    pub(crate) partitions: Vec<PartitionOpened>,
    pub(crate) set_aside: Vec<SetAside>,
    /// The entries of `set_aside` that are whole partitions, which are offline.
    pub(crate) offline: Vec<(PartitionId, SetAside)>,
    /// Deleted partitions whose stream id is still in use.
    pub(crate) deleted: Vec<PartitionId>,
    /// The streams whose directories have no partition.
    pub(crate) empty_streams: Vec<StreamId>,
    /// Whether a partition was ever created in the directory.
    pub(crate) had_streams: bool,
    /// The partitions whose files are missing.
    pub(crate) missing: Vec<PartitionId>,
    /// The journals of earlier incarnations, which can be deleted once all shards have opened.
    pub(crate) stale_journals: Vec<JournalId>,
    /// The journals that must be kept, because they may hold groups of an offline partition.
    pub(crate) needed_journals: Vec<JournalId>,
    /// The damage found in the journals that were replayed.
    pub(crate) journal_faults: Vec<JournalFault>,
    /// The promise batches of earlier incarnations. Their promises are in checkpoints once all
    /// shards have opened.
    pub(crate) stale_promise_batches: Vec<PathBuf>,
    /// Whether all old journals and promise batches must be kept, because a partition's checkpoint
    /// may not be durable.
    pub(crate) keeps_old_journals: bool,
    /// The replica lists of release 0.1.0, which can be deleted once all shards have imported them.
    pub(crate) replica_lists: Vec<PathBuf>,
}

/// A partition's log, and the record that other threads see.
struct OpenPartition {
    log: Rc<PartitionLog>,
    record: Arc<PartitionRecord>,
    stored: Rc<StoredLog>,
    status: Arc<SharedStatus>,
}

/// One shard: its partitions and their shared resources.
pub(crate) struct Shard {
    setup: ShardSetup,
    pub(super) context: Rc<LogContext>,
    environment: Box<dyn Any>,
    intake: Intake,
    order: CallOrder,
    /// Notified in each loop iteration.
    activity: Rc<Signal>,
    /// Indexed by slot. An entry is `None` after its partition was deleted or reopened.
    partitions: RefCell<Vec<Option<OpenPartition>>>,
    pub(super) slots: RefCell<BTreeMap<PartitionId, Slot>>,
    /// The offline partitions, which failed to open. No new partition may replace them.
    pub(super) offline: RefCell<Vec<PartitionId>>,
    /// The partitions whose files are gone, each with the highest loss generation that it may have
    /// promised.
    pub(super) missing: RefCell<BTreeMap<PartitionId, u64>>,
    pub(super) claims: Claims,
    /// Limits concurrent creations and reopens.
    pub(super) creators: Semaphore,
    pub(super) is_closing: Cell<bool>,
}

impl Shard {
    /// Opens the shard's partitions, recovering the unclean ones.
    pub(crate) async fn open(
        environment: ShardEnvironment,
        setup: ShardSetup,
        identity: Identity,
    ) -> Result<(Rc<Shard>, ShardOpened), OpenLogError> {
        let io = FileIo::new(&environment.disk, &environment.runtime, None);
        let layout = Layout::find(&io, &setup.directory).await?;
        let index = u32::try_from(setup.index).expect("there are few shards");
        let current = layout.unwrap_or(Layout::first(setup.shards));
        let mut directory = current.shard(&setup.directory, index);
        directory.creation = setup.table_creation.clone();
        let connections = Connections::new(&environment, &identity, directory.shard_and_count());
        let store = StoreSetup {
            disk: environment.disk,
            runtime: environment.runtime,
            clock: environment.clock,
            directory: setup.directory.clone(),
            shard: directory,
            is_standalone: identity.mode == DirectoryMode::Standalone,
            rules: setup.gate.rules,
            limits: setup.limits,
            counters: setup.counters.log.clone(),
            waker: setup.mailbox.waker(),
            seed: setup.seed,
        };
        let gate = setup.gate.clone();
        let truncations = setup.mailbox.truncations.clone();
        let context = LogContext::new(store, connections, identity, gate, truncations);
        let store = context.store.clone();
        remove_unfinished_journals(&store.env.disk, &store.env.directory).await?;
        let stale_journals = list_journals(&store.env.disk, &store.env.directory).await?;
        let stale_promise_batches = store.read_promise_batches().await?;
        let is_ours = |id: &PartitionId| shard_of(id, setup.shards) == setup.index;
        let found = find_partitions(&store, &is_ours).await?;
        let shard = Rc::new(Shard {
            setup,
            context,
            environment: environment.original,
            intake: Intake::default(),
            order: CallOrder::default(),
            activity: Rc::default(),
            partitions: RefCell::default(),
            slots: RefCell::default(),
            offline: RefCell::default(),
            missing: RefCell::new(found.missing),
            claims: Claims::default(),
            creators: Semaphore::new(CREATED_AT_ONCE),
            is_closing: Cell::new(false),
        });
        let mut opened = shard.open_all(found.partitions).await?;
        (opened.deleted, opened.had_streams) = (found.deleted, found.had_streams);
        opened.journal_faults = store.recoverer.forget_replays().await;
        opened.missing = shard.report_missing();
        let needed = store.needed_journals(&stale_journals, &opened.offline, &opened.missing);
        opened.needed_journals = needed.await?;
        opened.stale_journals = stale_journals;
        opened.stale_promise_batches = stale_promise_batches;
        opened.keeps_old_journals = store.keeps_old_journals();
        opened.empty_streams = found.empty_streams;
        opened.replica_lists = replica_lists(&store.env.disk, &store.env.directory).await?;
        store.open_packs().await?;
        store.end_opening(shard.setup.file_budget);
        let logs = shard.logs().into_iter().filter(|log| log.has_transactions());
        let replay = async |log| Replayer(&log).run_at_open().await;
        stream::iter(logs).for_each_concurrent(shard.setup.opened_at_once, replay).await;
        if shard.context.is_standalone() {
            shard.examine_unknown_logs().await;
        }
        Ok((shard, opened))
    }

    /// Finds the state that older releases have stored, before any call or retention can touch it.
    async fn examine_unknown_logs(&self) {
        let logs = self.logs().into_iter().filter(|log| log.stored.usage() == Usage::Unknown);
        let examine = async |log| UsageKeeper(&log).examine().await;
        stream::iter(logs).for_each_concurrent(self.setup.opened_at_once, examine).await;
    }

    async fn open_all(&self, found: Vec<FoundPartition>) -> Result<ShardOpened, OpenLogError> {
        let mut opened = ShardOpened::default();
        let context = &self.context;
        let attach = |(log, recovery, set_aside)| {
            (PartitionLog::new(context.clone(), log), recovery, set_aside)
        };
        let open = async |found: FoundPartition| {
            (found.id, StoredLog::open(context.store.clone(), found).await.map(attach))
        };
        let mut logs = Vec::with_capacity(found.len());
        let mut with_files = Vec::new();
        for found in found {
            if found.is_only_a_row() {
                // This hardly ever waits, and 100,000 concurrent futures would cost more than it.
                logs.push(open(found).await)
            } else {
                with_files.push(found)
            }
        }

        let opens = stream::iter(with_files).map(open).buffer_unordered(self.setup.opened_at_once);
        logs.extend(opens.collect::<Vec<_>>().await);
        logs.sort_by_key(|(id, _)| *id);
        for (id, log) in logs {
            match log {
                Ok((log, recovery, set_aside)) => {
                    opened.partitions.push(PartitionOpened {
                        id,
                        name: log.name().clone(),
                        log_end: log.status().watermarks.load().log_end,
                        recovery,
                    });
                    opened.set_aside.extend(set_aside);
                    opened.records.push(self.add(log));
                }
                Err(OpenLogError::SetAside(set_aside)) => {
                    tracing::error!(partition = %id, path = %set_aside.path.display(),
                        reason = %set_aside.reason, "the partition failed to open and is offline");
                    opened.offline.push((id, set_aside.clone()));
                    opened.set_aside.push(set_aside);
                    self.offline.borrow_mut().push(id);
                }
                Err(error) => return Err(error),
            }
        }
        context.check_clock();
        Ok(opened)
    }

    /// Runs the event loop until a close is requested, then closes the shard.
    pub(crate) async fn run(self: Rc<Self>) {
        let registration = Registration::new(self.setup.key, self.clone());
        self.context.store.scrub_in_background();
        self.context.save_committed_in_background();
        let runtime = self.context.runtime.clone();
        let has_partitions = !self.slots.borrow().is_empty();
        let counters = self.setup.counters.clone();
        let watchdog =
            Watchdog::new(&self.context, counters, self.activity.clone(), has_partitions);
        runtime.spawn(Box::pin(watchdog.run()));
        loop {
            let is_last = self.setup.mailbox.is_close_asked();
            self.run_iteration(is_last);
            if is_last {
                break;
            }
            let is_idle = !self.has_requests() && !self.context.store.run_queue.has_lingering();
            if is_idle && !self.context.store.keeps_polling(self.setup.mailbox.polling_gap()) {
                self.park().await;
            } else if self.intake.has_deferred() {
                runtime.busy_turn().await;
            } else {
                // More requests have arrived or are expected. The ring submits nothing while a task
                // is runnable, so yield through it.
                self.turn().await;
            }
        }
        self.close().await;
        drop(registration);
    }

    /// Lets the other tasks run, and other threads too unless they would keep the core.
    fn turn(&self) -> Turn {
        let LogContext { runtime, clock, store, .. } = &*self.context;
        let began = clock.now().boottime;
        if store.polling.is_core_shared(began) {
            return runtime.busy_turn();
        }
        let turn = runtime.turn();
        store.polling.note_yield(began, clock.now().boottime);
        turn
    }

    /// Runs one loop iteration: handles requests up to the intake limit, then submits group writes,
    /// journal frames and replication messages. The last iteration handles every request sent
    /// before the close.
    fn run_iteration(self: &Rc<Self>, is_last: bool) {
        self.setup.counters.turns.add(1);
        self.activity.notify_waiters();
        self.context.store.begin_iteration();
        self.receive_requests(is_last);
        self.setup.mailbox.announce_room();
        while (is_last || !self.intake.is_full())
            && let Some(request) = self.intake.take_deferred()
        {
            self.clone().handle(request);
        }
        self.intake.end_iteration();
        self.context.store.end_iteration();
        self.context.send_scheduled();
    }

    /// Dispatches the requests in the mailbox. Each partition is loaded into the CPU cache while
    /// the request before it is handled.
    fn receive_requests(self: &Rc<Self>, is_last: bool) {
        let count = if is_last {
            // The senders that wait for room may be many, but must not keep the shard open.
            self.setup.mailbox.len()
        } else if self.context.store.is_flushing() {
            RECEIVED_BESIDE_FLUSH
        } else {
            self.setup.limits.mailbox_slots
        };
        let mut received = 0;
        let requests = std::iter::from_fn(|| {
            let request = (received < count).then(|| self.setup.mailbox.receive())??;
            received += match &request {
                Request::Appends(appends) if !is_last => appends.len(),
                _ => 1,
            };
            Some(request)
        });
        let mut requests = requests.inspect(|request| self.prefetch(request)).peekable();
        while let Some(request) = requests.next() {
            requests.peek();
            self.clone().pass_any(request);
        }
    }

    #[inline]
    fn pass_any(self: Rc<Self>, request: Request) {
        match request {
            Request::Appends(appends) => self.pass_each(appends),
            request => self.pass(request),
        }
    }

    fn pass_each(self: Rc<Self>, appends: Vec<Request>) {
        appends.iter().take(APPENDS_AHEAD).for_each(|append| self.prefetch(append));
        let mut appends = appends.into_iter();
        while let Some(append) = appends.next() {
            if let Some(ahead) = appends.as_slice().get(APPENDS_AHEAD - 1) {
                self.prefetch(ahead);
            }
            self.clone().pass(append);
        }
    }

    fn prefetch(&self, request: &Request) {
        if let Request::Append { slot, .. } = request
            && let Some(Some(open)) = self.partitions.borrow().get(slot.0)
        {
            open.log.prefetch(&open.stored, &open.status);
        }
    }

    /// Handles a request now, or defers it to the next loop iteration.
    #[inline]
    fn pass(self: Rc<Self>, request: Request) {
        match self.intake.pass(request, self.setup.limits.mailbox_slots) {
            Some(request) => self.handle(request),
            None => self.context.store.run_queue.wake(),
        }
    }

    fn has_requests(&self) -> bool {
        self.intake.has_deferred() || !self.setup.mailbox.is_empty()
    }

    /// Parks the loop until there is work.
    async fn park(&self) {
        std::future::poll_fn(|task| {
            self.setup.mailbox.register(task.waker());
            let is_idle = !self.has_requests()
                && !self.context.store.run_queue.has_work()
                && !self.context.store.run_queue.has_lingering()
                && !self.context.connections.has_senders()
                && !self.setup.mailbox.is_close_asked();
            if is_idle { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    /// Rejects further requests, then writes the appends of every partition and marks it clean.
    async fn close(&self) {
        self.is_closing.set(true);
        self.setup.mailbox.end();
        let mut report = ShardReport::default();
        let closes = async {
            self.finish_turns().await;
            let admit = |log: Rc<PartitionLog>| async move { log.admit_before_close().await };
            stream::iter(self.logs()).for_each_concurrent(None, admit).await;
            self.context.store.begin_closing();
            let retain = async |log: Rc<PartitionLog>| log.finish_retention().await;
            stream::iter(self.logs()).for_each_concurrent(CLOSED_AT_ONCE, retain).await;
            // Wait for the creations in progress, which may carry a promise, and for deletions,
            // which drain their logs. No new one starts after this point.
            self.claims.all_freed().await;
            let closes =
                stream::iter(self.logs()).map(|log| async move { (log.id(), log.close().await) });
            closes.buffer_unordered(CLOSED_AT_ONCE).collect::<Vec<_>>().await
        };
        let closed = match select(pin!(closes), pin!(self.context.store.run_alone())).await {
            Either::Left((closed, _)) => closed,
            Either::Right((never, _)) => match never {},
        };
        for (id, closed) in closed {
            match closed {
                Ok(_) | Err(ChangeError::Closed) => report.clean += 1,
                Err(_) => report.unclean.push(id),
            }
        }
        self.context.connections.close();
        self.context.store.close(report.unclean.is_empty()).await;
        report.unclean.sort();
        for reply in self.setup.mailbox.take_closers() {
            drop(reply.send(Ok(report.clone())));
        }
    }

    /// Lets the calls from before a close take effect. It gives up if their turns stop ending.
    async fn finish_turns(&self) {
        while self.order.has_turns() {
            let ended = pin!(self.order.turn_ended.notified());
            if let Either::Right(_) = select(ended, self.context.runtime.sleep(TURN_WAIT_MAX)).await
            {
                return self.order.refuse_held();
            }
        }
    }

    pub(super) fn add(&self, log: Rc<PartitionLog>) -> Arc<PartitionRecord> {
        let mut partitions = self.partitions.borrow_mut();
        let slot = Slot(partitions.len());
        let record = Arc::new(PartitionRecord {
            id: log.id(),
            name: log.name().clone(),
            slot,
            status: log.status().clone(),
            timestamps: std::sync::OnceLock::new(),
        });
        self.slots.borrow_mut().insert(log.id(), slot);
        let stored = log.stored.clone();
        let status = record.status.clone();
        partitions.push(Some(OpenPartition { log, record: record.clone(), stored, status }));
        record
    }

    pub(super) fn log(&self, slot: Slot) -> Option<Rc<PartitionLog>> {
        let partitions = self.partitions.borrow();
        partitions.get(slot.0)?.as_ref().map(|open| open.log.clone())
    }

    pub(super) fn logs(&self) -> Vec<Rc<PartitionLog>> {
        self.partitions.borrow().iter().flatten().map(|open| open.log.clone()).collect()
    }

    /// Returns the shared record of an open partition.
    pub(super) fn record(&self, id: &PartitionId) -> Option<Arc<PartitionRecord>> {
        let slot = self.slots.borrow().get(id).copied()?;
        self.partitions.borrow()[slot.0].as_ref().map(|open| open.record.clone())
    }

    /// Removes a partition that was deleted or reopened. Its slot is never reused, so stale handles
    /// find nothing.
    pub(super) fn remove_partition(&self, id: PartitionId) {
        let slot = self.slots.borrow_mut().remove(&id);
        let deleted = slot.and_then(|slot| self.partitions.borrow_mut()[slot.0].take());
        drop(deleted);
    }
}

impl LocalShard for Shard {
    fn dispatch(self: Rc<Self>, request: Request) {
        self.prefetch(&request);
        self.pass_any(request);
    }

    fn run_inline(self: Rc<Self>) {
        // A flush needs a turn with each append, or the journal would fill up.
        if self.is_closing.get() || self.context.store.is_flushing() {
            return;
        }
        let iteration = || self.context.store.write_inline(|| self.run_iteration(false));
        if let Err(panic) = catch_unwind(AssertUnwindSafe(iteration)) {
            // The panic ends the shard, like one in its own task.
            self.context.runtime.spawn(Box::pin(async move { resume_unwind(panic) }));
        }
        // The loop may be parked, and must see what this iteration has left for the next.
        self.context.store.run_queue.wake();
    }
}

impl Shard {
    fn handle(self: Rc<Self>, request: Request) {
        if self.is_closing.get() {
            return request.refuse_closed();
        }
        let request = match self.order.has_turns().then(|| self.slot_of_call(&request)).flatten() {
            Some(slot) => self.order.hold(slot, request, &self.setup.limits),
            None => Some(request),
        };
        if let Some(request) = request {
            self.start_request(request);
        }
    }

    /// Returns the partition in whose order a request has its place.
    fn slot_of_call(&self, request: &Request) -> Option<Slot> {
        match request {
            Request::Append { slot, .. }
            | Request::Sync { slot, .. }
            | Request::Read { slot, .. }
            | Request::Query { slot, .. }
            | Request::Change { slot, .. }
            | Request::Compact { slot, .. } => Some(*slot),
            Request::Delete { id, .. } | Request::Reopen { id, .. } => {
                self.slots.borrow().get(id).copied()
            }
            _ => None,
        }
    }

    /// Runs `call` in a turn of the partition. `call` must end the turn.
    fn in_turn<F: Future<Output = ()> + 'static>(
        self: &Rc<Self>,
        slot: Slot,
        call: impl FnOnce(CallTurn) -> F,
    ) {
        self.order.begin_turn(slot);
        self.context.runtime.spawn(Box::pin(call(CallTurn { shard: self.clone(), slot })));
    }

    #[inline]
    fn start_request(self: Rc<Self>, request: Request) {
        match request {
            Request::Append { slot, batch, terms, reply } => match self.log(slot) {
                Some(log) => {
                    if !batch.is_in_place() {
                        self.intake.note_batch(batch.bytes());
                    }
                    log.append(batch, terms, reply);
                }
                None => reply.send(Err(AppendError::Closed)),
            },
            Request::Reserve { slot, payload_bytes, reply } => match self.log(slot) {
                Some(log) => {
                    // The caller may fill the reservation on this thread, which costs as much as a
                    // copy.
                    self.intake.note_batch(payload_bytes);
                    log.reserve(payload_bytes, reply);
                }
                None => reply.send(Err(AppendError::Closed)),
            },
            Request::Read { slot, read, mode, reply } => match self.log(slot) {
                Some(log) => log.read(read, mode, reply),
                None => drop(reply.send(Err(ReadError::Closed))),
            },
            Request::Sync { slot, epoch, reply } => match self.log(slot) {
                Some(log) if log.has_queued() => self.in_turn(slot, |turn| async move {
                    log.queue_emptied().await;
                    log.sync(epoch, reply);
                    turn.end();
                }),
                Some(log) => log.sync(epoch, reply),
                None => reply.send(Err(AppendError::Closed)),
            },
            Request::Query { slot, query } => self.query(slot, query),
            Request::Replicate { messages, outbox } => self.replicate(messages, &outbox),
            other => self.change(other),
        }
    }

    fn compact(self: Rc<Self>, slot: Slot, caller: Caller, reply: Reply<Offset, CompactionError>) {
        let Some(log) = self.log(slot) else { return };
        self.in_turn(slot, |turn| async move {
            log.queue_emptied().await;
            // A pass takes long, and appends go on beside it.
            let compact = async {
                log.check_bound(caller.epoch)?;
                Compactor(log).compact_now().await
            };
            drop(reply.send(turn.end_once_started(compact).await));
        });
    }

    fn change_log(
        self: Rc<Self>,
        slot: Slot,
        change: Change,
        caller: Caller,
        reply: Reply<Offset, ChangeError>,
    ) {
        let Some(log) = self.log(slot) else { return };
        // The partition must not stall while a deletion waits for other machines, or only tidies up.
        let runs_aside = (!self.context.is_standalone() || caller.is_state)
            && matches!(change, Change::Trim(_) | Change::ApplyRetention);
        self.in_turn(slot, |turn| async move {
            if change == Change::Close {
                log.admit_before_close().await;
            } else {
                log.queue_emptied().await;
            }
            let change = apply_change(log, change, caller);
            let changed = if runs_aside {
                turn.end_once_started(change).await
            } else {
                turn.end_after(change).await
            };
            drop(reply.send(changed));
        });
    }

    fn delete_log(
        self: Rc<Self>,
        id: PartitionId,
        forget: OnDeleted,
        reply: Reply<(), ChangeError>,
    ) {
        let slot = self.slots.borrow().get(&id).copied();
        let shard = self.clone();
        let delete = async move { shard.delete(id, forget).await };
        match slot {
            Some(slot) => self.in_turn(slot, |turn| async move {
                drop(reply.send(turn.end_after(delete).await));
            }),
            None => self.answer(reply, delete),
        }
    }

    /// Handles a request that is neither an append nor a read.
    fn change(self: Rc<Self>, request: Request) {
        match request {
            Request::Change { slot, change, caller, reply } => {
                self.change_log(slot, change, caller, reply)
            }
            Request::Compact { slot, caller, reply } => self.compact(slot, caller, reply),
            Request::Grant { slot, grant, reply } => {
                self.start(reply, GrantError::Closed, slot, move |log| async move {
                    log.grant(*grant).await
                });
            }
            Request::Promise { requests, reply } => {
                let shard = self.clone();
                self.answer(reply, async move { shard.promise_all(requests).await });
            }
            Request::RemoveReplica { request, reply } => {
                let shard = self.clone();
                self.answer(reply, async move { shard.remove_replica(*request).await });
            }
            Request::Terms { partitions, reply } => drop(reply.send(self.terms(&partitions))),
            Request::Learners { slot, epoch, learners, reply } => {
                self.start(reply, GrantError::Closed, slot, move |log| async move {
                    log.set_learners(epoch, &learners).await
                });
            }
            Request::SelfElect { slot, reply } => {
                self.start(reply, SelfElectError::Closed, slot, move |log| async move {
                    log.self_elect().await
                });
            }
            Request::Revoke { slot, epoch, reply } => {
                self.start(reply, GrantError::Closed, slot, move |log| async move {
                    log.revoke(epoch).await
                });
            }
            Request::Create { spec, done } => {
                let create =
                    async move |shard: Rc<Self>| shard.create(*spec, InitialState::Nothing).await;
                self.open_one(done, create);
            }
            Request::Reopen { id, done } => {
                self.open_one(done, async move |shard| shard.reopen(id).await);
            }
            Request::Delete { id, forget, reply } => self.delete_log(id, forget, reply),
            Request::RemoveOldJournals { damaged, whole, imported } => {
                let runtime = self.context.runtime.clone();
                runtime.spawn(Box::pin(async move {
                    self.context.store.remove_imported_files(&imported).await;
                    self.context.store.remove_old_journals(&damaged, &whole).await;
                }));
            }
            Request::ForgetStreams(streams) => {
                let runtime = self.context.runtime.clone();
                runtime.spawn(Box::pin(async move { self.forget_streams(streams).await }));
            }
            Request::Subscribe(link) => Feed::start(&self, link),
            Request::Spawn(task) => {
                let task = task(self.environment.as_ref());
                self.context.runtime.spawn_guest(task);
            }
            Request::Append { .. }
            | Request::Appends(_)
            | Request::Reserve { .. }
            | Request::Read { .. }
            | Request::Sync { .. }
            | Request::Query { .. }
            | Request::Replicate { .. } => unreachable!("these requests are handled by the caller"),
        }
    }

    /// Spawns a task, and replies with its result.
    pub(super) fn answer<A: 'static>(
        &self,
        reply: oneshot::Sender<A>,
        task: impl Future<Output = A> + 'static,
    ) {
        self.context.runtime.spawn(Box::pin(async move { drop(reply.send(task.await)) }));
    }

    /// Spawns a task for the partition in `slot`, and replies with its result. Replies with
    /// `closed` if the slot is empty.
    pub(super) fn start<A, E, F, T>(&self, reply: Reply<A, E>, closed: E, slot: Slot, task: F)
    where
        A: 'static,
        E: 'static,
        F: FnOnce(Rc<PartitionLog>) -> T,
        T: Future<Output = Result<A, E>> + 'static,
    {
        let Some(log) = self.log(slot) else {
            drop(reply.send(Err(closed)));
            return;
        };
        self.answer(reply, task(log));
    }
}

/// A call's turn on its partition. It has no destructor, because a task is dropped only with its
/// shard, where no further call may start.
#[must_use = "the partition's later calls wait until the turn ends"]
struct CallTurn {
    shard: Rc<Shard>,
    slot: Slot,
}

impl CallTurn {
    fn end(self) {
        self.shard.order.end_turn(self.slot, |call| self.shard.clone().start_request(call));
    }

    async fn end_after<T>(self, work: impl Future<Output = T>) -> T {
        let result = work.await;
        self.end();
        result
    }

    /// Ends the turn when `work` first waits. By then it has its place in the queue of the log's
    /// changes.
    async fn end_once_started<T>(self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut turn = Some(self);
        std::future::poll_fn(|task| {
            let polled = work.as_mut().poll(task);
            turn.take().into_iter().for_each(CallTurn::end);
            polled
        })
        .await
    }
}

async fn apply_change(
    log: Rc<PartitionLog>,
    change: Change,
    caller: Caller,
) -> Result<Offset, ChangeError> {
    log.check_bound(caller.epoch)?;
    if log.stored.usage().is_state() && change.deletes_records() && !caller.is_state {
        return Err(ChangeError::HoldsState);
    }
    match change {
        Change::Claim(purpose, end) => UsageKeeper(&log).claim(purpose, end).await,
        Change::Examine => {
            UsageKeeper(&log).examine().await;
            Ok(log.status().watermarks.load().log_end)
        }
        Change::Trim(to) => log.trim(to, caller.epoch).await,
        Change::Truncate(to) => log.truncate(to, caller.epoch).await,
        Change::Roll => log.roll().await,
        Change::ApplyRetention => log.apply_retention().await,
        Change::Alter(settings) => log.alter(|_| settings).await,
        Change::Set(Setting::Compaction(settings)) => Compactor(log).set(settings).await,
        Change::Set(setting) => log.alter(|settings| settings.with(setting)).await,
        Change::StartAt(start) => log.start_at(start).await,
        Change::Close => log.close().await,
    }
}

impl std::fmt::Debug for Shard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shard").field("setup", &self.setup).finish_non_exhaustive()
    }
}
