//! Decides when a replica compacts its log (`PROTOCOL.md`, "Compaction"). The store does the work.
//!
//! Only the owner applies the settings and the clock. A follower cleans as far as the owner has,
//! and removes the tombstones that the owner has given up.

use std::rc::Rc;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use palisade_engine_format::compaction::CompactionState;
use palisade_engine_format::id::{Epoch, NodeId, Offset};
use palisade_engine_format::rules::CompactionRule;
use palisade_engine_format::transaction::Aborts;
use palisade_engine_format::{Compaction, Member};
use palisade_engine_protocol::Body;
use palisade_engine_store::{ChangeError, CompactionError, DirtySegments, Pass, ReadError};

use super::gate::compactions::Shared;
use super::log::PartitionLog;
use super::read::ROUND_RETRY_AFTER;
use super::schedule::task_flags::Task;
use super::schedule::watch_lists::Duty;
use super::transactions::AbortSearch;
use crate::replica::outbox::Outbox;

/// The pause after a failed pass, because the next one may read the whole log before it fails too.
const FAILURE_PAUSE: Duration = Duration::from_secs(60);

/// How far one replica has compacted its log.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CompactionStatus {
    /// The settings, or `None` if compaction is off.
    pub settings: Option<Compaction>,
    /// Below this offset, each key has at most one record.
    pub cleaned: Offset,
    /// Below this offset, tombstones may be gone.
    pub purged: Offset,
    /// No record from this offset on was removed, or has caused a removal.
    pub horizon: Offset,
    /// On the owner, the replicas that are not known to have cleaned as far. Tombstones wait for
    /// them.
    pub waits_for: Vec<NodeId>,
    /// Why the last pass has failed, if it has.
    pub error: Option<CompactionError>,
}

/// Compacts one partition.
pub(crate) struct Compactor(pub(crate) Rc<PartitionLog>);

impl Compactor {
    pub(crate) fn status(&self) -> Result<CompactionStatus, ReadError> {
        let log = &self.0;
        if log.is_closed() {
            return Err(ReadError::Closed);
        }
        let CompactionState { settings, marks, .. } = log.stored.compaction();
        let state = log.state.borrow();
        let replicas = state.role.leader().into_iter().flat_map(|it| &it.progress().replicas);
        Ok(CompactionStatus {
            settings,
            cleaned: marks.cleaned,
            purged: marks.purged,
            horizon: marks.horizon,
            waits_for: replicas
                .filter(|it| it.cleaned() < marks.cleaned)
                .map(|it| it.member.node)
                .collect(),
            error: self.shared().failures.get(&log.id).map(|it| it.0.clone()),
        })
    }

    /// Durably changes the settings, and returns the log end.
    pub(crate) async fn set(&self, settings: Option<Compaction>) -> Result<Offset, ChangeError> {
        let log = &self.0;
        let change = log.stored.change().await;
        // A replica that had missed this change would go on compacting once it became the owner.
        if settings.is_none() && !log.context.is_standalone() {
            return Err(ChangeError::StandaloneOnly);
        }
        change.set_compaction(|it| it.settings = settings).await?;
        self.forget_failure();
        log.note_changed();
        self.announce();
        Ok(log.state.borrow().sequencer.watermarks().log_end)
    }

    /// Ends the pause after a failed pass, because its cause may be gone.
    pub(crate) fn forget_failure(&self) {
        self.shared().failures.remove(&self.0.id);
    }

    /// Rolls and cleans the owner's log, whatever share of it is dirty.
    pub(crate) async fn compact_now(&self) -> Result<Offset, CompactionError> {
        self.check_owner()?;
        self.note_result(self.lead(true).await)?;
        Ok(self.0.stored.compaction().marks.cleaned)
    }

    /// The periodic duty of an owner.
    pub(super) fn start_if_due(self) {
        let log = &self.0;
        if log.stored.needs_keys()
            && !log.has_ended()
            && log.state.borrow().role.follower().is_none()
        {
            log.watch(Duty::Compaction);
        }
        self.announce();
        if self.check_owner().is_ok() {
            self.start(async |own| own.lead(false).await);
        }
    }

    /// Handles the state of the owner of `epoch`, and replies once this replica has followed it.
    pub(crate) fn follow(self, epoch: Epoch, owner: CompactionState, outbox: Arc<Outbox>) {
        self.start(async move |own| {
            let log = &own.0;
            let is_current = || log.reject_stale_epoch(epoch).is_none();
            // A replica that is catching up may not have the owner's records at those offsets.
            let has_matched = || {
                let committed = log.state.borrow().sequencer.committed_point();
                let needed = owner.marks.cleaned.max(log.stored.compaction().marks.horizon);
                is_current() && committed.epoch == epoch && committed.end >= needed
            };
            let adopt = |state: &mut CompactionState| match has_matched() {
                true => state.follow(&owner),
                false if is_current() => state.settings = owner.settings.or(state.settings),
                false => {}
            };
            // Tombstones can go only below `cleaned`, so they may need a second round.
            for _ in 0..2 {
                own.save(adopt).await?;
                if !has_matched() {
                    return Ok(());
                }
                own.clean_to(owner.marks.cleaned).await?;
            }
            if has_matched() {
                outbox
                    .send(log.message(epoch, Body::Compaction(Box::new(log.stored.compaction()))));
            }
            Ok(())
        });
    }

    /// Runs `work` in the background, unless other work is running or has just failed.
    fn start(self, work: impl AsyncFnOnce(&Self) -> Result<(), CompactionError> + 'static) {
        let log = self.0.clone();
        let now = self.0.context.clock.now().boottime;
        let is_paused =
            self.shared().failures.get(&log.id).is_some_and(|it| now < it.1 + FAILURE_PAUSE);
        if is_paused || !log.tasks.claim(Task::Compaction) {
            return;
        }
        log.context.runtime.spawn(Box::pin(async move {
            if let Err(error) = self.note_result(work(&self).await) {
                tracing::debug!(partition = %self.0.id, %error, "a compaction pass has stopped");
            }
            self.0.tasks.finish(Task::Compaction);
        }));
    }

    /// Keeps an error for the status, unless it only says that the partition has changed.
    fn note_result(&self, result: Result<(), CompactionError>) -> Result<(), CompactionError> {
        use ChangeError::{Busy, Closed, Fenced, LeaseExpired, NotOwner};
        use CompactionError::{Change, Interrupted, NoOpaqueFormat, NotEnabled};

        let log = &self.0;
        match &result {
            Ok(()) => self.forget_failure(),
            Err(
                Interrupted
                | NotEnabled
                | Change(Busy { .. } | Closed | Fenced { .. } | LeaseExpired | NotOwner),
            ) => {}
            // The format has arrived during the pass.
            Err(NoOpaqueFormat { .. }) if self.shared().opaque_format.is_some() => {}
            Err(error) => {
                let failure = (error.clone(), log.context.clock.now().boottime);
                if self.shared().failures.insert(log.id, failure).is_none() {
                    tracing::warn!(partition = %log.id, %error, "cannot compact the log for now");
                }
            }
        }
        result
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.context.gate.compactions.lock()
    }

    fn check_owner(&self) -> Result<Compaction, CompactionError> {
        let log = &self.0;
        let state = self.0.state.borrow();
        log.check_change(&state)?;
        let is_ready = state.sequencer.committed_point().epoch == state.fence.promised();
        if !is_ready && !log.context.is_standalone() {
            return Err(ChangeError::Busy { retry_after: ROUND_RETRY_AFTER }.into());
        }
        log.stored.compaction().settings.ok_or(CompactionError::NotEnabled)
    }

    async fn lead(&self, is_forced: bool) -> Result<(), CompactionError> {
        let log = &self.0;
        let measure = || {
            self.check_owner()
                .map(|it| DirtySegments::of(&log.stored, &it, log.context.retention_time()))
        };
        if is_forced || measure()?.is_roll_due {
            log.roll().await?;
        }
        let before = log.stored.compaction();
        let dirty = measure()?;
        if is_forced || dirty.is_pass_due {
            self.clean_to(dirty.end.min(self.stable())).await?;
        }
        // An earlier owner has cleaned further, or a repair has brought records back.
        self.clean_to(self.reports().into_iter().fold(before.floor, Offset::max)).await?;
        self.save(|state| {
            let now = log.context.retention_time();
            // A delay that began while the clock was held back would end too early.
            let is_held_back = log.context.retention.is_ignoring_jump();
            if self.check_owner().is_ok_and(|it| it.tombstone_delay.is_zero() || !is_held_back) {
                let waits = CompactionRule::TombstonesWait.is_in(log.context.gate.rules);
                let floor = self
                    .reports()
                    .into_iter()
                    .filter(|_| waits)
                    .fold(state.marks.cleaned, Offset::min);
                state.age_tombstones(floor, now);
            }
        })
        .await?;
        if is_forced || log.stored.compaction() != before {
            self.announce();
        }
        self.clean_to(Offset::ZERO).await
    }

    /// The offsets up to which the other members and the learners have cleaned.
    fn reports(&self) -> Vec<Offset> {
        let state = self.0.state.borrow();
        let replicas = state.role.leader().into_iter().flat_map(|it| &it.progress().replicas);
        replicas.map(|it| it.cleaned()).collect()
    }

    /// Sends the owner's state to the replicas that have not reached it.
    fn announce(&self) {
        self.announce_to(|_| true);
    }

    pub(super) fn announce_to(&self, is_chosen: impl Fn(Member) -> bool) {
        let log = &self.0;
        let own = self.0.stored.compaction();
        let state = self.0.state.borrow();
        let Some(leader) = state.role.leader().filter(|_| own.settings.is_some()) else { return };
        for replica in
            leader.progress().replicas.iter().filter(|it| it.is_receiving() && is_chosen(it.member))
        {
            if replica.compaction.as_ref().is_none_or(|it| !it.has_reached(&own)) {
                let message = log.message(leader.epoch(), Body::Compaction(Box::new(own)));
                log.context.connection(replica.member.node).send(message);
            }
        }
    }

    /// Runs passes until the log is clean up to `end`, and has no expired tombstone.
    async fn clean_to(&self, end: Offset) -> Result<(), CompactionError> {
        let stored = &self.0.stored;
        while let state = stored.compaction()
            && (state.marks.cleaned < end || state.has_expired_tombstones())
        {
            let end = end.max(state.marks.cleaned);
            if stored.ranges().last().is_none_or(|closed| closed.end < end) {
                let change = stored.change().await;
                stored.lifecycle().check_open().map_err(ChangeError::from)?;
                change.roll().await?;
            }
            let clock = &self.0.context.clock;
            let partition = self.0.id;
            let began = clock.now();
            self.plan_pass(end).await?.run(stored).await?;
            let elapsed_ms = clock.now().elapsed_for_waiter(began).as_millis();
            tracing::info!(%partition, elapsed_ms, "a compaction pass has ended");
        }
        Ok(())
    }

    fn committed(&self) -> Offset {
        let watermarks = self.0.state.borrow().sequencer.watermarks();
        if CompactionRule::OnlyCommittedReplaces.is_in(self.0.context.gate.rules) {
            watermarks.committed
        } else {
            watermarks.durable
        }
    }

    /// The offset below which the outcome of every transaction is known.
    fn stable(&self) -> Offset {
        let first_unstable = self.0.state.borrow().sequencer.transactions().map(|table| {
            // The horizon must cover the ends that a pass relies on.
            let is_committed = table.spans().end() <= self.committed();
            if is_committed { table.first_unstable() } else { Some(Offset::ZERO) }
        });
        first_unstable.flatten().map_or(self.committed(), |first| first.min(self.committed()))
    }

    async fn plan_pass(&self, end: Offset) -> Result<Pass, CompactionError> {
        let log = &self.0;
        let committed = self.committed();
        let mut pass = {
            let state = log.state.borrow();
            let stable = self.stable().max(state.sequencer.watermarks().log_start);
            if end > stable || !state.fence.is_confirmed() {
                return Err(CompactionError::Interrupted);
            }
            Pass {
                end,
                committed,
                loss_generation: state.fence.loss_generation(),
                producers: state.sequencer.producers().entries_below(committed),
                aborts: Aborts::default(),
                opaque_format: self.shared().opaque_format.clone(),
            }
        };
        if let Some(search) = self.search_aborts(end) {
            pass.aborts = search.finish(log).await.map_err(|error| match error {
                ReadError::Corrupt { offsets, .. } => {
                    CompactionError::Damaged { offset: offsets.start }
                }
                ReadError::Disk(error) => CompactionError::Disk(error),
                _ => CompactionError::Interrupted,
            })?;
        }
        Ok(pass)
    }

    /// Forgets the aborts whose records are gone everywhere, and starts a search for the others.
    fn search_aborts(&self, end: Offset) -> Option<AbortSearch> {
        let purged = self.0.stored.compaction().marks.purged;
        let sequencer = &mut self.0.state.borrow_mut().sequencer;
        sequencer.change_transactions(|table| table.forget_below(purged))?;
        let offsets = sequencer.watermarks().log_start..end;
        Some(AbortSearch::new(sequencer.transactions()?, offsets, purged))
    }

    async fn save(&self, change: impl FnOnce(&mut CompactionState)) -> Result<(), ChangeError> {
        self.0.stored.change().await.set_compaction(change).await
    }
}
