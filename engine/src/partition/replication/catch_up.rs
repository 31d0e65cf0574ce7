//! Sends a follower what is not in memory any more, piece by piece from the segments, until it can follow.

use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::select;

use super::entries::Piece;
use super::entry_source::NoEntries;
use crate::format::Member;
use crate::id::Offset;
use crate::io::disk::Disk;
use crate::partition::log::PartitionLog;
use crate::replica::LogPoint;
use crate::replica::message::{Body, Reset};
use crate::replica::progress::{Copy, Stage};

/// What is read at a time.
const PIECE_BYTES: usize = 512 << 10;

/// How long to wait at most before looking again: whatever is waited for tells before.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(20);

/// The longest pause after a piece could not be read: damaged records stay damaged.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// How far a copy had been sent the log when a piece for it was begun.
#[derive(Clone, Copy)]
struct Sent {
    member: Member,
    number: u64,
    to: LogPoint,
}

/// By how many records a copy has been behind at the least. Only what it gains beyond that is held to a rate: what comes in
/// meanwhile it must be sent anyway, or it would never catch up with a stream that is faster.
#[derive(Default)]
struct Lag(Option<u64>);

impl Lag {
    /// Notes that `offsets` were sent, in `bytes`; returns how many of those have brought the copy nearer than it was before.
    fn gained_bytes(&mut self, offsets: Range<Offset>, bytes: usize, log_end: Offset) -> usize {
        let records = offsets.end.0.saturating_sub(offsets.start.0);
        let behind = log_end.0.saturating_sub(offsets.end.0);
        let least = self.0.unwrap_or(u64::MAX);
        self.0 = Some(least.min(behind));
        let gained = least.saturating_sub(behind).min(records);
        let share = bytes as u128 * u128::from(gained) / u128::from(records.max(1));
        usize::try_from(share).expect("no more than all of them")
    }
}

/// What the task does next.
enum Next {
    Send(Sent),
    Wait,
    Over,
}

impl<D: Disk> PartitionLog<D> {
    pub(crate) fn catch_up_in_background(self: &Rc<Self>, member: Member) {
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move { log.catch_up(member).await }));
    }

    /// Feeds a copy until the memory has what it needs next, or it is not to be caught up any more.
    async fn catch_up(self: &Rc<Self>, member: Member) {
        let mut pause = LOOK_AGAIN_AFTER;
        let mut lag = Lag::default();
        loop {
            let progress = self.progress.notified();
            match self.next_for(member) {
                Next::Over => return,
                Next::Wait => {
                    select(pin!(progress), self.context.runtime.sleep(LOOK_AGAIN_AFTER)).await;
                    continue;
                }
                Next::Send(sent) => match self.send_piece(sent, &mut lag).await {
                    Ok(()) => pause = LOOK_AGAIN_AFTER,
                    Err(error) => {
                        if pause == LOOK_AGAIN_AFTER {
                            let node = self.context.gate.name_of(member.node);
                            tracing::warn!(partition = %self.id, node, %error,
                                "a replica cannot be caught up now");
                        }
                        self.context.runtime.sleep(pause).await;
                        pause = (2 * pause).min(PAUSE_MAX);
                    }
                },
            }
        }
    }

    fn next_for(self: &Rc<Self>, member: Member) -> Next {
        let link = self.context.link(member.node);
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let Some(leading) = state.role.leader_mut() else { return Next::Over };
        let copy = leading.replica(member);
        let Some(copy) = copy.filter(|copy| copy.stage == Stage::CatchingUp) else {
            return Next::Over;
        };
        if state.store.cache().reaches(copy.sent) {
            copy.resume_streaming();
            self.context.note_news(self);
            return Next::Over;
        }
        match copy.has_room() && !self.context.connections.is_full(&link) {
            true => Next::Send(Sent { member, number: copy.number, to: copy.sent }),
            false => Next::Wait,
        }
    }

    /// Sends one piece.
    async fn send_piece(self: &Rc<Self>, sent: Sent, lag: &mut Lag) -> Result<(), NoEntries> {
        let piece = match self.entries_after(sent.to, None, PIECE_BYTES).await {
            Err(NoEntries::Trimmed { first }) => {
                self.reset_copy(sent, first);
                return Ok(());
            }
            piece => piece?,
        };
        if piece.entries.parts.is_empty() {
            // On its way from memory to a segment: it will be in one of them.
            self.context.runtime.sleep(LOOK_AGAIN_AFTER).await;
            return Ok(());
        }
        let offsets = sent.to.end..piece.after.end;
        if let Some(bytes) = self.hand_over(sent, piece) {
            let log_end = self.state.borrow().sequencer.watermarks().log_end;
            self.rest_after(lag.gained_bytes(offsets, bytes, log_end)).await;
        }
        Ok(())
    }

    /// Puts a piece on the link, unless the copy was sent something else while it was read.
    fn hand_over(&self, sent: Sent, piece: Piece) -> Option<usize> {
        let mut state = self.state.borrow_mut();
        let (committed, log_start) =
            (state.sequencer.committed_point(), state.sequencer.watermarks().log_start);
        let leading = state.role.leader_mut()?;
        let epoch = leading.epoch();
        let copy = leading.replica(sent.member)?;
        if !sent.is_current(copy) {
            return None;
        }
        let bytes = piece.entries.bytes();
        self.context.counters.caught_up_bytes.add(bytes as u64);
        let append = copy.append(piece.entries, piece.after, committed, log_start);
        self.context.link(sent.member.node).send(self.message(epoch, Body::Append(append)));
        Some(bytes)
    }

    /// Leaves the device and the network to appends, if there are any.
    pub(crate) async fn rest_after(&self, sent_bytes: usize) {
        let context = &self.context;
        if sent_bytes > 0 && context.cold_lane.is_beside_appends() {
            let rate = context.limits.catch_up_bytes_per_second.max(1) as u64;
            let microseconds = sent_bytes as u64 * 1_000_000 / rate;
            context.runtime.sleep(Duration::from_micros(microseconds)).await;
        }
    }

    /// What the copy needs next is gone here: it begins anew where this log begins (`PROTOCOL.md` 16).
    fn reset_copy(self: &Rc<Self>, sent: Sent, to: LogPoint) {
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let Some(leading) = state.role.leader_mut() else { return };
        let epoch = leading.epoch();
        let copy = leading.replica(sent.member);
        let Some(copy) = copy.filter(|copy| sent.is_current(copy)) else { return };
        let number = copy.begin_reset(to);
        let producers = state.sequencer.producers().entries_below(to.end);
        let body = Body::Reset { number, reset: Reset { to, producers } };
        self.context.link(sent.member.node).send(self.message(epoch, body));
    }
}

impl Sent {
    /// Tells whether the copy has been sent nothing else since.
    fn is_current(&self, copy: &Copy) -> bool {
        copy.number == self.number && copy.sent == self.to && copy.stage == Stage::CatchingUp
    }
}
