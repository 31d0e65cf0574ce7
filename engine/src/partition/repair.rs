//! Repairs damaged segments with records from the other replicas. The store rebuilds the files.
//!
//! Logs that share a point are identical up to it (`PROTOCOL.md` 12), so any replica with the point
//! after the damage has the right records. Repair needs no epoch, because it changes no record.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{Either, select};
use palisade_engine_format::compaction::Marks;
use palisade_engine_format::entries::Entries;
use palisade_engine_format::id::{Epoch, NodeId, Offset};
use palisade_engine_format::{LogPoint, StoredBatch};
use palisade_engine_protocol::Body;
use palisade_engine_store::Restored;

use super::compactor::Compactor;
use super::gate::events::GateEvent;
use super::log::{LogState, PartitionLog};
use super::schedule::watch_lists::Duty;

/// The timeout for one replica's reply, including the time to connect.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The node that a repair has asked for records, and its answer once there is one.
#[derive(Debug, Default)]
pub(crate) struct RepairRequest {
    asked: Cell<Option<NodeId>>,
    answer: RefCell<Option<Box<Body>>>,
}

impl RepairRequest {
    fn ask(&self, node: Option<NodeId>) {
        self.asked.set(node);
        self.answer.take();
    }

    fn receive(&self, from: NodeId, body: Body) {
        if self.asked.get() == Some(from) {
            self.answer.replace(Some(Box::new(body)));
        }
    }

    fn take_answer(&self) -> Option<Body> {
        self.answer.take().map(|body| *body)
    }
}

impl PartitionLog {
    /// Starts the repair of the next damaged segment, if there is one and the partition has other
    /// replicas. The watchdog calls this again for as long as there is damage.
    pub(crate) fn repair_if_due(self: &Rc<Self>) {
        if self.stored.damage().is_none() || self.has_ended() {
            return;
        }
        self.watch(Duty::Repair);
        let log = self.clone();
        let fetch = move |offsets| log.clone().fetch_lost(offsets).boxed_local();
        if !self.sources(&self.state.borrow()).is_empty()
            && let Some(repair) = self.stored.begin_repair(Rc::new(fetch))
        {
            let log = self.clone();
            self.context.runtime.spawn(Box::pin(async move { log.end_repair(repair.await) }));
        }
    }

    fn end_repair(self: Rc<Self>, restored: Option<Restored>) {
        if let Some(Restored { offsets, records, from, .. }) = restored {
            let partition = self.id;
            let node = from.map(|from| self.context.gate.name_of(from));
            tracing::warn!(%partition, ?offsets, records, node, "repaired a damaged segment");
            self.context.gate.events.post(GateEvent::Repaired { partition, offsets, records });
        }
        if self.stored.damage().is_none() {
            Compactor(self.clone()).forget_failure();
        }
        self.repair_if_due();
    }

    pub(crate) fn publish_damage(&self, segments: usize, has_loss: bool) {
        self.status.set_damaged(segments);
        self.status.set_lost_files(has_loss && !self.sources(&self.state.borrow()).is_empty());
        if has_loss {
            self.watch(Duty::Repair);
        }
    }

    /// The other replicas' nodes, which may have the lost records.
    pub(super) fn sources(&self, state: &LogState) -> Vec<NodeId> {
        let own = Some(self.context.identity.node);
        state.fence.descriptor().map_or_else(Vec::new, |known| known.nodes_beside(own))
    }

    /// Asks the other replicas in turn for the records up to `until`. Returns the first non-empty
    /// reply, which may cover only some of them.
    async fn fetch_lost(
        self: Rc<Self>,
        Range { start, end: until }: Range<Offset>,
    ) -> Option<(NodeId, Marks, Vec<StoredBatch>)> {
        let (at, end, sources) = {
            let state = self.state.borrow();
            let at = if start <= state.sequencer.watermarks().log_start {
                state.sequencer.points().first()
            } else {
                LogPoint::new(state.sequencer.epochs().epoch_below(start), start)
            };
            let epochs = state.sequencer.epochs();
            // An epoch may have begun inside a hole, so only the entry after it is certain.
            let after_hole = epochs.epoch_at(until).filter(|_| self.stored.has_hole_until(until));
            let end = LogPoint::new(after_hole.unwrap_or(epochs.epoch_below(until)), until);
            (at, end, self.sources(&state))
        };
        for node in sources {
            let mut after = at;
            while let Some(entries) = self.fetch_lost_from(node, after, end).await {
                let marks = entries.marks.as_deref().copied().unwrap_or_default();
                if !self.may_take(start, marks) || self.may_lack_ends_of(&entries) {
                    break;
                }
                self.correct_epochs(&entries, end);
                let (batches, last) = records_of(&entries);
                if !batches.is_empty() {
                    return Some((node, marks, batches));
                }
                // A marker between the records arrives in a reply of its own. Ask again from after
                // it.
                if last <= after {
                    break;
                }
                after = last;
            }
        }
        None
    }

    /// Learns where epochs began from the entries of a log that has the point `shared`.
    fn correct_epochs(&self, entries: &Entries, shared: LogPoint) {
        let sequencer = &mut self.state.borrow_mut().sequencer;
        // A truncation may have removed that point during the request.
        if sequencer.points().has(shared) {
            entries.batches().for_each(|it| sequencer.correct_epoch(it.epoch(), it.base_offset()));
        }
    }

    /// Returns whether batches from `start` on may come from a log with the marks `sender`. Across
    /// an unclean election, that log may have removed records because of others that are now lost.
    fn may_take(&self, start: Offset, sender: Marks) -> bool {
        let fence = &self.state.borrow().fence;
        let is_current = fence.is_confirmed() && sender.generation == fence.loss_generation();
        // The store deals with the tombstones that only the sender has purged.
        let sender = Marks { purged: Offset::ZERO, ..sender };
        (is_current || sender.horizon <= start)
            && self.stored.compaction().marks.after_taking(start, sender).is_some()
    }

    /// Returns whether the entries have data of a transaction whose end this log may not have seen.
    /// The log may have received those batches only after their compaction.
    fn may_lack_ends_of(&self, entries: &Entries) -> bool {
        let committed = self.state.borrow().sequencer.watermarks().committed;
        committed < self.stored.compaction().marks.horizon
            && entries.batches().any(|batch| batch.role().is_some())
    }

    /// Fetches the entries between two points from one replica. Returns `None` if it lacks them or
    /// times out.
    async fn fetch_lost_from(
        self: &Rc<Self>,
        node: NodeId,
        after: LogPoint,
        until: LogPoint,
    ) -> Option<Entries> {
        let connection = self.context.connection(node);
        self.context.connections.subscribe(self.id, self);
        self.repair_request.ask(Some(node));
        let answered = async {
            let mut is_sent = false;
            loop {
                let progress = self.stored.progress().notified();
                let answer = self.repair_request.take_answer();
                if answer.is_some() {
                    return answer;
                }
                let is_there = connection.storage().is_some();
                if self.is_closed() || (is_sent && !is_there) {
                    return None;
                }
                if is_there && !is_sent {
                    connection.send(self.message(Epoch::NONE, Body::Fetch { after, until }));
                    is_sent = true;
                }
                progress.await;
            }
        };
        let answer = match select(pin!(answered), self.context.runtime.sleep(REPLY_TIMEOUT)).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => None,
        };
        self.repair_request.ask(None);
        if !self.state.borrow().role.needs_connections() {
            self.context.connections.unsubscribe(self.id);
        }
        match answer {
            Some(Body::Fetched(entries)) => Some(entries),
            _ => None,
        }
    }

    /// Handles the reply to [`fetch_lost_from`](Self::fetch_lost_from), which carries no epoch.
    pub(crate) fn handle_repair_reply(&self, node: NodeId, body: Body) {
        self.repair_request.receive(node, body);
        self.stored.progress().notify_waiters();
    }
}

/// Splits entries into their record batches, skipping markers. Also returns the point after the
/// last entry.
fn records_of(entries: &Entries) -> (Vec<StoredBatch>, LogPoint) {
    let mut batches: Vec<_> = entries.batches().collect();
    let last =
        batches.last().map_or(entries.before, |it| LogPoint::new(it.epoch(), it.next_offset()));
    batches.retain(|batch| !batch.is_marker());
    (batches, last)
}
