//! The path of a read: serves it from the store, or parks it until the high watermark moves. Reads
//! never go above the high watermark, and stable reads never above the stable offset.
//!
//! A linearizable read (Raft's ReadIndex) first confirms with an ack quorum that no newer owner can
//! have acknowledged anything (`PROTOCOL.md` 25).

use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine_format::compaction::Gap;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::rules::Rule;
use palisade_engine_format::transaction::Aborts;
use palisade_engine_format::{Policy, SuspectFlags, WallTime, Watermarks};
use palisade_engine_protocol::ConfirmationRound;
use palisade_engine_store::{Ended, LIMIT_RETRY_AFTER, MapSource, ReadError, StoredRead};
use tokio::sync::oneshot;

use super::api::bounds::LogBounds;
use super::api::read::{EpochEnd, Freshness, Isolation, Read, ReadMode, UncheckedAnswer, Wait};
use super::log::{LogState, PartitionLog};
use super::schedule::tail_signal::TailWatch;
use super::transactions::{AbortSearch, REPLAY_RETRY_AFTER, Replayer};

/// The reply channel of a read.
pub(crate) type ReadReply = oneshot::Sender<Result<UncheckedAnswer, ReadError>>;

/// The timeout of a confirmation round.
const ROUND_WAIT: Duration = Duration::from_secs(1);

/// The retry delay after a round that did not reach a quorum.
pub(crate) const ROUND_RETRY_AFTER: Duration = Duration::from_millis(50);

/// A dead range is skipped if it would take this many more reads, because a skip discards the
/// read-ahead.
const SKIPPED_READS_MIN: u64 = 4;

/// Where the next record of a subscription is.
pub(crate) enum Available {
    Cached(UncheckedAnswer),
    OnDisk,
    /// It is not committed yet. The watch fires when that may have changed.
    Later,
}

impl PartitionLog {
    /// Handles a read. A tail cache hit is answered at once; any other read runs on its own task.
    pub(crate) fn read(self: &Rc<Self>, read: Read, mode: ReadMode, reply: ReadReply) {
        // A standalone log has no other owner, so its reads are always linearizable, even before it
        // has an epoch.
        let freshness =
            if self.context.is_standalone() { Freshness::Known } else { read.freshness };
        let read = Read { freshness, ..read };
        let now = match read.freshness {
            Freshness::Known => {
                self.check_fence(mode).and_then(|()| self.read_now(&read, mode.isolation))
            }
            Freshness::Latest => Ok(None),
        };
        let now = match now {
            Err(ReadError::Busy { .. }) if mode.waits_for_room => Ok(None),
            now => now,
        };
        match now {
            Ok(Some(answer)) => drop(reply.send(Ok(answer))),
            Err(error) => drop(reply.send(Err(error))),
            Ok(None) => {
                let log = self.clone();
                self.context.runtime.spawn(Box::pin(async move {
                    let mut reply = reply;
                    let mut read_on = pin!(log.read_until_served(read, mode));
                    // Cancel the read when the caller drops its future, so that no waiter is left
                    // behind.
                    let answer = match select(read_on.as_mut(), pin!(reply.closed())).await {
                        Either::Left((answer, _)) => answer,
                        Either::Right(_) => return,
                    };
                    drop(reply.send(answer));
                }));
            }
        }
    }

    /// Serves a read from memory. Returns `None` if the read has to wait or go to disk.
    fn read_now(
        self: &Rc<Self>,
        read: &Read,
        isolation: Isolation,
    ) -> Result<Option<UncheckedAnswer>, ReadError> {
        let state = self.state.borrow();
        self.check_waiting_read(&state, read)?;
        let end = visible_end(&state, isolation);
        if read.from >= end {
            self.context.store.memory.want_tail();
            let awaits_replay = Replayer(self).start_if_due() && isolation == Isolation::Stable;
            return match read.wait {
                Wait::No if awaits_replay => {
                    Err(ReadError::Busy { retry_after: REPLAY_RETRY_AFTER })
                }
                Wait::No => Ok(Some(answer_of(&state, StoredRead::empty_at(read.from), isolation))),
                Wait::UpTo(_) | Wait::Forever => Ok(None),
            };
        }
        let Some(cached) = self.stored.read_cached(read.from..end, read.bytes_max) else {
            return Ok(None);
        };
        let mut answer = answer_of(&state, cached, isolation);
        if let Some(search) = self.search_aborts(&state, read, &answer, isolation) {
            let Some(aborts) = search.finish_now() else { return Ok(None) };
            skip_dead_range(&state, read.from, &aborts, &mut answer);
            answer.aborts = Some(aborts);
        }
        self.context.store.memory.want_tail();
        self.context.counters.tail_reads.add(1);
        Ok(Some(answer))
    }

    /// Starts the search for the transactions that a read must hide, if it has to hide any.
    #[inline]
    fn search_aborts(
        &self,
        state: &LogState,
        read: &Read,
        answer: &UncheckedAnswer,
        isolation: Isolation,
    ) -> Option<AbortSearch> {
        let table = state.sequencer.transactions().filter(|_| isolation == Isolation::Stable)?;
        let purged = self.stored.compaction().marks.purged;
        Some(AbortSearch::new(table, read.from..answer.read.next_offset, purged))
    }

    /// Returns whether a reader that waits here must move when the ownership ends.
    pub(crate) fn is_cluster_owner(&self) -> bool {
        !self.context.is_standalone() && self.status.owned().is_some()
    }

    /// Serves a subscription from memory, or else tells it how to go on.
    pub(crate) fn read_or_watch(
        self: &Rc<Self>,
        read: Read,
        isolation: Isolation,
        was_owner: bool,
        watch: &Rc<TailWatch>,
    ) -> Result<Available, ReadError> {
        match self.read_now(&Read { wait: Wait::Forever, ..read }, isolation) {
            Ok(Some(answer)) => return Ok(Available::Cached(answer)),
            // A new owner is busy until its marker is committed.
            Ok(None) | Err(ReadError::Busy { .. }) => {}
            Err(error) => return Err(error),
        }
        if read.from < visible_end(&self.state.borrow(), isolation) {
            return Ok(Available::OnDisk);
        }
        self.check_growing(was_owner)?;
        self.tail_moved.add(watch);
        Ok(Available::Later)
    }

    /// Fails if waiting for more records is pointless.
    fn check_growing(&self, was_owner: bool) -> Result<(), ReadError> {
        match self.stored.lifecycle().check_open() {
            Err(Ended::Stopped(error)) => Err(ReadError::Disk(error)),
            _ if was_owner && self.status.owned().is_none() => Err(ReadError::NotOwner),
            _ => Ok(()),
        }
    }

    /// Checks that the batches from `from` on, which a scan has just read, may be served (I5).
    pub(crate) fn admit_scanned(&self, from: Offset) -> Result<Watermarks, ReadError> {
        let state = self.state.borrow();
        self.check_read(&state, from)?;
        self.context.counters.cold_reads.add(1);
        Ok(state.sequencer.watermarks())
    }

    /// Fails unless this node owns the partition in the epoch of a fenced read.
    fn check_fence(&self, mode: ReadMode) -> Result<(), ReadError> {
        let Some(epoch) = mode.fence else { return Ok(()) };
        let state = self.state.borrow();
        self.check_read(&state, state.sequencer.watermarks().log_start)?;
        let is_served = self.owned_epoch(&state)? == epoch && self.status.served() == Some(epoch);
        if is_served { Ok(()) } else { Err(ReadError::NotOwner) }
    }

    /// Resolves once this node is confirmed to own the partition in `epoch`.
    pub(crate) async fn confirm_epoch(self: &Rc<Self>, epoch: Epoch) -> Result<(), ReadError> {
        let mode = ReadMode { fence: Some(epoch), ..ReadMode::ORDINARY };
        self.check_fence(mode)?;
        self.confirm_ownership().await?;
        self.check_fence(mode)
    }

    async fn read_until_served(
        self: &Rc<Self>,
        read: Read,
        mode: ReadMode,
    ) -> Result<UncheckedAnswer, ReadError> {
        loop {
            let retry_after = match self.read_later(read, mode).await {
                Err(ReadError::Busy { retry_after }) if mode.waits_for_room => retry_after,
                answer => return self.check_fence(mode).and(answer),
            };
            self.wait_to_read_again(&read, retry_after).await;
            if read.freshness == Freshness::Known {
                match self.read_now(&read, mode.isolation) {
                    Ok(None) | Err(ReadError::Busy { .. }) => {}
                    Ok(Some(answer)) => return self.check_fence(mode).map(|()| answer),
                    Err(error) => return Err(error),
                }
            }
        }
    }

    /// Waits until the cause of a read's `Busy` may have ended.
    async fn wait_to_read_again(&self, read: &Read, retry_after: Duration) {
        let awaits_marker = {
            let state = self.state.borrow();
            let is_beyond = read.from > state.sequencer.watermarks().committed;
            let is_unready = state.role.leader().is_some_and(|leader| !leader.is_ready());
            is_unready && (is_beyond || read.freshness == Freshness::Latest)
        };
        if awaits_marker {
            // The timeout lets the read notice that the lease has expired.
            let timeout = self.context.runtime.sleep(ROUND_WAIT);
            let progress = pin!(self.stored.progress().notified());
            select(select(progress, pin!(self.tail_moved.notified())), timeout).await;
        } else {
            self.context.store.wait_to_read_again(retry_after).await;
        }
    }

    async fn read_later(
        self: &Rc<Self>,
        read: Read,
        mode: ReadMode,
    ) -> Result<UncheckedAnswer, ReadError> {
        if read.freshness == Freshness::Latest {
            self.confirm_ownership().await?;
            let answer = self.read_now(&read, mode.isolation)?;
            // The lease or the epoch may have ended since the high watermark was read
            // (`PROTOCOL.md` 25).
            self.owned_epoch(&self.state.borrow())?;
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
        self.check_waiting_read(&self.state.borrow(), &read)?;
        if visible_end(&self.state.borrow(), mode.isolation) <= read.from {
            // A read that does not wait gets here only if it has met a replay.
            if read.wait != Wait::No {
                self.wait_for_more(&read, mode).await?;
            }
            let state = self.state.borrow();
            if state.sequencer.watermarks().committed < read.from {
                self.check_waiting_read(&state, &read)?;
                return Ok(answer_of(&state, StoredRead::empty_at(read.from), mode.isolation));
            }
            drop(state);
            if let Some(answer) = self.read_now(&Read { wait: Wait::No, ..read }, mode.isolation)? {
                return Ok(answer);
            }
        }
        let disk_reads = &self.context.load.disk_reads;
        let permit = if mode.waits_for_room {
            disk_reads.acquire().await.ok()
        } else {
            disk_reads.try_acquire().ok()
        };
        let _permit = permit.ok_or(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })?;
        self.context.counters.cold_reads.add(1);
        self.read_from_disk(&read, mode).await
    }

    pub(crate) async fn read_from_disk(
        &self,
        read: &Read,
        ReadMode { payloads, isolation, .. }: ReadMode,
    ) -> Result<UncheckedAnswer, ReadError> {
        let purged = || self.stored.compaction().marks.purged;
        let purged_before = purged();
        let Read { from, bytes_max, .. } = *read;
        let found =
            self.stored.read_from_disk(from, bytes_max, payloads, isolation.bound()).await?;
        let mut answer = answer_of(&self.state.borrow(), found, isolation);
        let search = self.search_aborts(&self.state.borrow(), read, &answer, isolation);
        if let Some(search) = search {
            let aborts = Box::pin(search.finish(self)).await?;
            skip_dead_range(&self.state.borrow(), from, &aborts, &mut answer);
            answer.aborts = Some(aborts);
            // Compaction may have removed both an aborted batch that was read, and its abort.
            if purged() != purged_before {
                return Err(ReadError::Busy { retry_after: Duration::ZERO });
            }
        }
        // Check the lease again, because the read may have been slow (I5).
        self.check_read(&self.state.borrow(), from)?;
        Ok(answer)
    }

    /// Returns the offset of the first record appended at or after `time`.
    pub(crate) async fn offset_at(&self, time: WallTime) -> Result<Offset, ReadError> {
        let log_start = self.state.borrow().sequencer.watermarks().log_start;
        self.check_read(&self.state.borrow(), log_start)?;
        self.stored.offset_at(time).await
    }

    /// Returns the next offsets that a search for a client timestamp has to read.
    pub(crate) async fn timestamp_candidates(
        &self,
        from: Offset,
        time: WallTime,
    ) -> Result<Option<Range<Offset>>, ReadError> {
        loop {
            let log_start = self.state.borrow().sequencer.watermarks().log_start;
            self.check_read(&self.state.borrow(), log_start)?;
            match self.stored.timestamp_candidates(from, time).await {
                Err(ReadError::Busy { retry_after }) => {
                    self.context.store.wait_to_read_again(retry_after).await
                }
                found => return found,
            }
        }
    }

    /// Finds the closed segment that contains `offset`, for a caller to map.
    pub(crate) async fn map_source(&self, offset: Offset) -> Result<Option<MapSource>, ReadError> {
        self.check_read(&self.state.borrow(), offset)?;
        let source = self.stored.map_source(offset).await;
        self.check_read(&self.state.borrow(), offset).and(source)
    }

    /// Waits until the record at `offset` can be read, even if it has not been appended yet.
    pub(crate) async fn wait_for(
        self: &Rc<Self>,
        offset: Offset,
        isolation: Isolation,
    ) -> Result<Watermarks, ReadError> {
        Replayer(self).start_if_due();
        let was_owner = self.is_cluster_owner();
        loop {
            let moved = self.tail_moved.notified();
            {
                let state = self.state.borrow();
                let watermarks = state.sequencer.watermarks();
                if visible_end(&state, isolation) > offset {
                    return Ok(watermarks);
                }
                self.check_read(&state, watermarks.committed)?;
            }
            self.check_growing(was_owner)?;
            moved.await;
        }
    }

    /// Finds the end of the highest epoch that is not above `epoch`.
    pub(crate) fn epoch_end(&self, epoch: Epoch) -> Result<Option<EpochEnd>, ReadError> {
        let state = self.state.borrow();
        let watermarks = state.sequencer.watermarks();
        self.check_read(&state, watermarks.log_start)?;
        let starts = state.sequencer.epochs().entries();
        let (earlier, later) = starts.split_at(starts.partition_point(|it| it.epoch <= epoch));
        let end_offset = later.first().map_or(watermarks.log_end, |next| next.start);
        let found = earlier.last().filter(|found| found.epoch != Epoch::NONE);
        Ok(found.map(|found| EpochEnd { epoch: found.epoch, end_offset }))
    }

    /// Waits, without polling, until the record at `from` can be read or the read times out.
    async fn wait_for_more(&self, read: &Read, mode: ReadMode) -> Result<(), ReadError> {
        // A read that is never refused would take the same memory if it waited for a place.
        let readers_max =
            if mode.waits_for_room { usize::MAX } else { self.context.limits.readers_waiting_max };
        let counted = self.context.load.waiting_readers.try_enter(readers_max);
        let _counted = counted.ok_or(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })?;
        let was_owner = !self.context.is_standalone() && {
            let state = self.state.borrow();
            // This includes an epoch that another thread has revoked before the shard has processed
            // the revocation.
            state.role.owned().is_some_and(|owned| owned.epoch >= state.fence.promised())
        };
        let more = async {
            loop {
                let moved = self.tail_moved.notified();
                {
                    let state = self.state.borrow();
                    self.check_waiting_read(&state, read)?;
                    if visible_end(&state, mode.isolation) > read.from {
                        return Ok(());
                    }
                }
                // The next owner's appends may never reach this replica.
                if was_owner && self.status.owned().is_none() {
                    return Err(ReadError::NotOwner);
                }
                moved.await;
            }
        };
        match read.wait {
            Wait::UpTo(duration) => {
                let over = self.context.runtime.sleep(duration);
                match select(pin!(more), over).await {
                    Either::Left((more, _)) => more,
                    Either::Right(_) => Ok(()),
                }
            }
            Wait::No | Wait::Forever => more.await,
        }
    }

    /// Like [`check_read`](Self::check_read), but a read that waits may start up to the log end.
    fn check_waiting_read(&self, state: &LogState, read: &Read) -> Result<(), ReadError> {
        let is_coming = read.wait != Wait::No && read.from <= state.sequencer.watermarks().log_end;
        match self.check_read(state, read.from) {
            Err(ReadError::BeyondEnd { .. }) if is_coming => Ok(()),
            checked => checked,
        }
    }

    pub(crate) fn check_read(&self, state: &LogState, from: Offset) -> Result<(), ReadError> {
        if self.is_closed() {
            return Err(ReadError::Closed);
        }
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        if self.standing(state).read(lease).is_err() {
            return Err(ReadError::LeaseExpired);
        }
        let log_start = state.sequencer.watermarks().log_start;
        let committed = state.sequencer.watermarks().committed;
        if from < log_start {
            return Err(ReadError::BelowLogStart { from, log_start });
        }
        if from > committed {
            // A new owner learns the true high watermark only when its marker is committed.
            return Err(match state.role.leader() {
                Some(leader)
                    if !leader.is_ready() && from <= state.sequencer.watermarks().log_end =>
                {
                    ReadError::Busy { retry_after: ROUND_RETRY_AFTER }
                }
                _ => ReadError::BeyondEnd { from, committed },
            });
        }
        Ok(())
    }

    /// Serves [`Partition::bounds`](crate::Partition::bounds).
    pub(crate) async fn bounds(
        self: &Rc<Self>,
        freshness: Freshness,
    ) -> Result<LogBounds, ReadError> {
        let check =
            |state: &LogState| self.check_read(state, state.sequencer.watermarks().log_start);
        if freshness == Freshness::Latest {
            check(&self.state.borrow())?;
            self.confirm_complete().await?;
        }
        let state = self.state.borrow();
        check(&state)?;
        let epochs = state.sequencer.epochs().entries().to_vec();
        Ok(LogBounds::new(state.sequencer.watermarks(), epochs, state.fence.loss_generation()))
    }

    /// Like [`confirm_ownership`](Self::confirm_ownership), but also succeeds where the log is
    /// complete and merely cannot grow: without its followers, or on a sole replica's full disk.
    pub(crate) async fn confirm_complete(self: &Rc<Self>) -> Result<(), ReadError> {
        if self.context.is_standalone() || self.is_idle_sole_replica() {
            return Ok(());
        }
        let epoch = self.owned_epoch(&self.state.borrow())?;
        if self.status.served() != Some(epoch) {
            return Err(ReadError::NotConfirmed { retry_after: ROUND_RETRY_AFTER });
        }
        let round = pin!(self.confirm_ownership());
        let renewal = pin!(self.lease_renewed());
        if let Either::Left((confirmed, _)) = select(round, renewal).await {
            confirmed?;
        }
        if self.status.owned() == Some(epoch) { Ok(()) } else { Err(ReadError::NotOwner) }
    }

    /// Returns whether this intact replica is the only one, and owns no epoch. No other node can
    /// become the owner without its promise.
    fn is_idle_sole_replica(&self) -> bool {
        let state = self.state.borrow();
        let fence = &state.fence;
        let watermarks = state.sequencer.watermarks();
        let is_sole = fence.descriptor().is_some_and(|term| {
            let mut members = term.seal_sets.iter().chain([&term.set]).flat_map(|it| &it.members);
            members.all(|member| member.storage == self.context.identity.storage)
        });
        is_sole
            && state.role.owned().is_none()
            && fence.suspect_flags() == SuspectFlags::default()
            && watermarks.committed == watermarks.log_end
    }

    /// Resolves when a lease that was requested after the call takes effect. By then the node has
    /// applied every earlier revocation. That proves nothing if a successor may elect itself.
    async fn lease_renewed(&self) {
        let asked = self.context.clock.now();
        let policy = self.state.borrow().fence.descriptor().map(|term| term.policy);
        if policy.is_none_or(|policy| policy == Policy::SelfElect) {
            return std::future::pending().await;
        }
        while !self.context.gate.lease.was_requested_after(asked) {
            self.context.runtime.sleep(ROUND_RETRY_AFTER).await;
        }
    }

    /// Resolves once `committed` covers every record acknowledged before the call. It starts a
    /// round in which an ack quorum confirms this node's epoch. A sole replica needs no round.
    pub(crate) async fn confirm_ownership(self: &Rc<Self>) -> Result<(), ReadError> {
        let (epoch, ask) = {
            let mut state = self.state.borrow_mut();
            let epoch = self.owned_epoch(&state)?;
            let Some(leader) = state.role.leader_mut() else { return Ok(()) };
            if !leader.is_ready() {
                return Err(ReadError::Busy { retry_after: ROUND_RETRY_AFTER });
            }
            (epoch, leader.begin_confirmation())
        };
        self.context.schedule_send(self);
        let round = self.confirmed(epoch, &ask);
        match select(pin!(round), self.context.runtime.sleep(ROUND_WAIT)).await {
            Either::Left((confirmed, _)) => confirmed,
            Either::Right(_) => Err(ReadError::NotConfirmed { retry_after: ROUND_RETRY_AFTER }),
        }
    }

    async fn confirmed(&self, epoch: Epoch, ask: &ConfirmationRound) -> Result<(), ReadError> {
        let needs_quorum = self.context.gate.rules.keeps(Rule::FreshReadAsksQuorum);
        loop {
            let progress = self.stored.progress().notified();
            {
                let state = self.state.borrow();
                if self.owned_epoch(&state)? != epoch {
                    return Err(ReadError::NotOwner);
                }
                let leader = state.role.leader().ok_or(ReadError::NotOwner)?;
                if leader.progress().is_answered(ask, needs_quorum) {
                    return Ok(());
                }
            }
            progress.await;
        }
    }

    pub(crate) fn owned_epoch(&self, state: &LogState) -> Result<Epoch, ReadError> {
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        self.standing(state).admit(lease).map_err(|_shut| ReadError::NotOwner)
    }
}

/// The offset at which a read ends.
#[inline]
fn visible_end(state: &LogState, isolation: Isolation) -> Offset {
    match isolation {
        Isolation::Stable => state.sequencer.stable(),
        Isolation::Raw => state.sequencer.watermarks().committed,
    }
}

/// Returns an answer that hides no transaction yet.
#[inline]
fn answer_of(state: &LogState, read: StoredRead, isolation: Isolation) -> UncheckedAnswer {
    let mut watermarks = state.sequencer.watermarks();
    // A reader takes an answer that ends below `committed` as a sign to read on at once.
    let end = visible_end(state, isolation).max(read.next_offset);
    watermarks.committed = watermarks.committed.min(end);
    let aborts = state.sequencer.transactions().map(|_| Aborts::default());
    UncheckedAnswer { read, watermarks, aborts }
}

/// Extends an answer that ends within a dead range to the end of that range, with gaps in the place
/// of the batches that it has not read.
fn skip_dead_range(state: &LogState, from: Offset, aborts: &Aborts, answer: &mut UncheckedAnswer) {
    let read = &mut answer.read;
    let start = read.next_offset;
    let Some(end) = aborts.dead_until(start) else { return };
    if end > answer.watermarks.committed || (end.0 - start.0) / SKIPPED_READS_MIN < start.0 - from.0
    {
        return;
    }
    let Some(last) = read.runs.last_header() else { return };
    let epochs = state.sequencer.epochs().entries();
    let epoch_ends = epochs.iter().skip(1).map(|next| next.start).chain([end]);
    for (epoch, epoch_end) in epochs.iter().zip(epoch_ends) {
        let offsets = read.next_offset..epoch_end.min(end);
        for gap in Gap::covering(offsets, epoch.epoch, last.stamp.append_time) {
            read.runs.push(&gap.to_batch());
            read.next_offset = gap.offsets().end;
        }
    }
}
