//! Catch-up: sends a lagging follower entries from the segments, chunk by chunk, until the tail
//! cache has the entries that it needs next.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use palisade_engine_format::entries::{Entries, EntryChunk, Reset};
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::{
    BATCH_HEADER_BYTES, BatchHeader, BatchStamp, LogPoint, Member, StoredBatch,
};
use palisade_engine_protocol::{Body, ReplicaProgress, Stage};
use palisade_engine_store::ReadError;

use super::log::PartitionLog;
use crate::replica::catch_up_window::CHUNK_BYTES;

/// The first backoff after a read that has found no entries.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// The longest backoff after a failed read. Retrying damaged records quickly does not help.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A replica's send position when the read of a chunk began.
#[derive(Clone, Copy)]
pub(super) struct SendPosition {
    member: Member,
    number: u64,
    pub(super) to: LogPoint,
}

/// The smallest lag, in records, that the replica has had during this catch-up.
///
/// Only progress beyond it is throttled. Records appended in the meantime are sent unthrottled, or
/// the replica could never catch up with a stream that is faster than the limit.
#[derive(Default)]
pub(super) struct Lag(Option<u64>);

impl Lag {
    /// Records that `offsets` were sent as `bytes`. Returns how many of those bytes reduced the lag
    /// below its previous minimum.
    pub(super) fn gained_bytes(
        &mut self,
        offsets: Range<Offset>,
        bytes: usize,
        log_end: Offset,
    ) -> usize {
        let records = offsets.end.0.saturating_sub(offsets.start.0);
        let behind = log_end.0.saturating_sub(offsets.end.0);
        let least = self.0.unwrap_or(u64::MAX);
        self.0 = Some(least.min(behind));
        let gained = least.saturating_sub(behind).min(records);
        let share = bytes as u128 * u128::from(gained) / u128::from(records.max(1));
        usize::try_from(share).expect("the share is at most `bytes`")
    }
}

/// The next step of the catch-up task.
enum Next {
    Send(SendPosition),
    Wait,
    Over,
}

/// Why the entries after a point are unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoEntries {
    /// The entries were trimmed. The other replica must reset its log to `first`, the start of the
    /// remaining entries.
    #[error("the entries were trimmed up to {first}")]
    Trimmed { first: LogPoint },
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl PartitionLog {
    pub(crate) fn catch_up_in_background(self: &Rc<Self>, member: Member) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move { log.catch_up(member).await }));
    }

    /// Sends chunks to a replica until it can follow from the tail cache or leaves the catch-up
    /// stage.
    async fn catch_up(self: &Rc<Self>, member: Member) {
        let mut pause = PAUSE_MIN;
        let mut lag = Lag::default();
        let connection = self.context.connection(member.node);
        let mut share = connection.catch_up.share();
        loop {
            if share.is_empty() {
                self.context.catch_up_scans.take_part(self, member).await;
            }
            let reserved = share.reserve().await;
            match (self.next_for(member), reserved) {
                (Next::Over, _) => break,
                (Next::Send(sent), Some(reserved)) => {
                    let note_sent = |after, bytes| share.push(after, bytes, reserved);
                    match self.send_chunk(sent, &mut lag, note_sent).await {
                        Ok(()) => pause = PAUSE_MIN,
                        Err(error) => {
                            if pause == PAUSE_MIN {
                                let node = self.context.gate.name_of(member.node);
                                tracing::warn!(partition = %self.id, node, %error,
                                "cannot read the entries that a lagging replica needs; retrying");
                            }
                            self.context.runtime.sleep(pause).await;
                            pause = (2 * pause).min(PAUSE_MAX);
                        }
                    }
                }
                // The reservation is kept, or every partition would check a full connection in
                // turn.
                _waiting => self.stored.progress().notified().await,
            }
            share.release(|after| self.is_in_flight(member, after));
        }
        loop {
            share.release(|after| self.is_in_flight(member, after));
            if share.is_empty() {
                return;
            }
            self.stored.progress().notified().await;
        }
    }

    /// Wakes the catch-up of a replica that has left without a report or a disconnect.
    pub(super) fn wake_catch_up(&self) {
        self.stored.progress().notify_waiters();
        self.context.connections.note_abandoned();
    }

    pub(super) fn is_in_flight(&self, member: Member, after: LogPoint) -> bool {
        let mut state = self.state.borrow_mut();
        let replica = state.role.leader_mut().and_then(|leader| leader.replica(member));
        replica.is_some_and(|replica| replica.is_in_flight(after))
    }

    /// This owner's epoch and a lagging replica's position, if records come next and the replica
    /// has room for them.
    pub(super) fn scan_position(&self, member: Member) -> Option<(Epoch, SendPosition)> {
        let state = &mut *self.state.borrow_mut();
        let leader = state.role.leader_mut()?;
        let epoch = leader.epoch();
        let replica = leader.replica(member)?;
        let is_ready = replica.stage == Stage::CatchingUp
            && replica.has_window()
            && replica.in_flight_bytes() < CHUNK_BYTES as usize
            && replica.sent.end >= state.sequencer.watermarks().log_start
            // A scan may have read its batches before a compaction pass.
            && replica.sent.end >= self.stored.compaction().marks.horizon
            && state.sequencer.points().marker_after(replica.sent).is_none();
        is_ready
            .then_some((epoch, SendPosition { member, number: replica.number, to: replica.sent }))
    }

    fn next_for(self: &Rc<Self>, member: Member) -> Next {
        let connection = self.context.connection(member.node);
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let Some(leader) = state.role.leader_mut() else { return Next::Over };
        let replica = leader.replica(member);
        let Some(replica) = replica.filter(|replica| replica.stage == Stage::CatchingUp) else {
            return Next::Over;
        };
        if self.stored.cached_after(replica.sent, Some(replica.sent), 0).is_some() {
            replica.resume_streaming();
            self.context.schedule_send(self);
            return Next::Over;
        }
        if self.context.connections.is_full(&connection) {
            self.context.connections.push_blocked(self);
            Next::Wait
        } else if replica.has_window() {
            Next::Send(SendPosition { member, number: replica.number, to: replica.sent })
        } else {
            Next::Wait
        }
    }

    /// Reads and sends one chunk, then throttles.
    async fn send_chunk(
        self: &Rc<Self>,
        sent: SendPosition,
        lag: &mut Lag,
        note_sent: impl FnOnce(LogPoint, usize),
    ) -> Result<(), NoEntries> {
        let chunk = match self.entries_after(sent.to, None, CHUNK_BYTES as usize).await {
            Err(NoEntries::Trimmed { first }) => {
                self.reset_replica(sent, first);
                return Ok(());
            }
            chunk => chunk?,
        };
        if chunk.entries.parts.is_empty() {
            // The entries are moving from memory to a segment. A later read finds them in one or
            // the other.
            self.context.runtime.sleep(PAUSE_MIN).await;
            return Ok(());
        }
        let offsets = sent.to.end..chunk.after.end;
        let after = chunk.after;
        if let Some(bytes) = self.queue_chunk(sent, chunk) {
            note_sent(after, bytes);
            let log_end = self.state.borrow().sequencer.watermarks().log_end;
            self.context.store.throttle_catch_up(lag.gained_bytes(offsets, bytes, log_end)).await;
        }
        Ok(())
    }

    /// Queues a chunk on the connection and returns its size. Returns `None` if the replica's send
    /// position changed during the read.
    pub(super) fn queue_chunk(&self, sent: SendPosition, chunk: EntryChunk) -> Option<usize> {
        let mut state = self.state.borrow_mut();
        let committed = state.sequencer.committed_point();
        let leader = state.role.leader_mut()?;
        let epoch = leader.epoch();
        let log_start = leader.log_start().target();
        let replica = leader.replica(sent.member)?;
        if !sent.is_current(replica) {
            return None;
        }
        let bytes = chunk.entries.bytes();
        let append = replica.append(chunk.entries, chunk.after, committed, log_start);
        self.context.connection(sent.member.node).send(self.message(epoch, Body::Append(append)));
        Some(bytes)
    }

    /// Resets a replica to this log's start, because the entries that it needs next have been
    /// trimmed (`PROTOCOL.md` 16).
    fn reset_replica(self: &Rc<Self>, sent: SendPosition, to: LogPoint) {
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let Some(leader) = state.role.leader_mut() else { return };
        let epoch = leader.epoch();
        let replica = leader.replica(sent.member);
        let Some(replica) = replica.filter(|replica| sent.is_current(replica)) else { return };
        let number = replica.begin_reset(to);
        let producers = state.sequencer.producers().entries_for_reset(to.end);
        let body = Body::Reset { number, reset: Reset { to, producers } };
        self.context.connection(sent.member.node).send(self.message(epoch, body));
    }

    /// Returns a chunk of the entries after `point` and up to `until`. The chunk is empty if there
    /// are none.
    ///
    /// Another log's point may fall inside one of this log's batches. The chunk then starts with
    /// that batch, and its start point says so.
    ///
    /// Markers of past epochs are rebuilt from the epoch history, without their descriptor. Nothing
    /// reads that descriptor any more, and the segments may lack the marker, because a checkpoint
    /// also makes an epoch durable.
    pub(crate) async fn entries_after(
        self: &Rc<Self>,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Result<EntryChunk, NoEntries> {
        loop {
            let marks = self.stored.compaction().marks;
            let chunk = match until.filter(|until| until.end < marks.horizon) {
                Some(until) => self.whole_entries(point, None, bytes_max).await?.clipped(until),
                None => self.whole_entries(point, until, bytes_max).await?,
            };
            // The message will carry the current marks, which must be true of these entries.
            if self.stored.compaction().marks == marks {
                return Ok(chunk);
            }
        }
    }

    /// Like [`entries_after`](Self::entries_after), but leaves out a gap that contains `until`.
    async fn whole_entries(
        self: &Rc<Self>,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Result<EntryChunk, NoEntries> {
        let first = {
            let state = self.state.borrow();
            if let Some(chunk) = self.stored.cached_after(point, until, bytes_max) {
                return Ok(chunk);
            }
            (point.end < state.sequencer.watermarks().log_start)
                .then(|| state.sequencer.points().first())
        };
        let Some(first) = first else {
            return Ok(self.stored_entries(point, until, bytes_max).await?);
        };
        let in_memory = self.stored.cached_after(first, until, bytes_max);
        let chunk = match in_memory {
            Some(chunk) => chunk,
            None => self.stored_entries(first, until, bytes_max).await?,
        };
        if chunk.entries.parts.is_empty() && self.state.borrow().sequencer.points().last() != first
        {
            // The entries are moving from memory to a segment. A later read finds where the first
            // one starts.
            return Ok(EntryChunk { entries: Entries::new(point, Vec::new()), after: point });
        }
        // The log start may fall inside a batch. A replica that ends just before that batch lacks
        // nothing, or only markers, and those are kept only at offset 0.
        match chunk.entries.before {
            before if before.end <= point.end && before.epoch <= point.epoch => Ok(chunk),
            before if before.end == Offset::ZERO => {
                Ok(self.stored_entries(point, until, bytes_max).await?)
            }
            first => Err(NoEntries::Trimmed { first }),
        }
    }

    async fn stored_entries(
        self: &Rc<Self>,
        point: LogPoint,
        until: Option<LogPoint>,
        bytes_max: usize,
    ) -> Result<EntryChunk, ReadError> {
        let (marker, records_end) = {
            let state = self.state.borrow();
            let points = state.sequencer.points();
            (points.marker_after(point), points.records_end(point))
        };
        let is_wanted = |after: &LogPoint| until.is_none_or(|until| *after <= until);
        if let Some(after) = marker.filter(is_wanted) {
            let parts = vec![bare_marker(after)];
            return Ok(EntryChunk { entries: Entries::new(point, parts), after });
        }
        let end = until.map_or(records_end, |until| until.end.min(records_end));
        let mut chunk = EntryChunk { entries: Entries::new(point, Vec::new()), after: point };
        if marker.is_some() || point.end >= end {
            return Ok(chunk);
        }
        let batches = self.stored.read_for_replica(point.end, bytes_max).await?;
        if let Some(first) = batches.first() {
            chunk.entries.before.end = first.base_offset();
        }
        for batch in batches.iter().take_while(|batch| batch.next_offset() <= end) {
            chunk.after = LogPoint::new(batch.epoch(), batch.next_offset());
            chunk.entries.parts.push(StoredBatch::bytes(batch).clone());
        }
        Ok(chunk)
    }
}

impl SendPosition {
    /// Returns whether the replica is still catching up from this send position.
    fn is_current(&self, replica: &ReplicaProgress) -> bool {
        replica.number == self.number
            && replica.sent == self.to
            && replica.stage == Stage::CatchingUp
    }
}

fn bare_marker(point: LogPoint) -> Bytes {
    let mut bytes = BytesMut::zeroed(BATCH_HEADER_BYTES);
    let stamp = BatchStamp { base_offset: point.end, epoch: point.epoch, ..BatchStamp::default() };
    BatchHeader::write_marker(&mut bytes, &[], &stamp);
    bytes.freeze()
}
