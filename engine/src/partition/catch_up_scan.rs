//! Catches up many packed partitions of one node together, with one scan of the packs.
//!
//! It sends only intact, committed records within one epoch. For anything else, a partition returns
//! to its own catch-up task.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine_format::entries::{Entries, EntryChunk};
use palisade_engine_format::id::{Epoch, NodeId};
use palisade_engine_format::{LogPoint, Member};
use palisade_engine_store::{PackScan, ScanEvent};
use tokio::sync::{SemaphorePermit, mpsc, oneshot};

use super::catch_up::Lag;
use super::context::LogContext;
use super::log::PartitionLog;
use crate::replica::catch_up_window::CHUNK_BYTES;
use crate::replica::connection::PeerConnection;

/// How long a new scan waits for more partitions.
const GATHER_TIME: Duration = Duration::from_millis(5);

/// One lagging replica. Dropping it lets the partition's own task continue.
struct Lagging {
    log: Rc<PartitionLog>,
    member: Member,
    epoch: Epoch,
    sent: LogPoint,
    lag: Lag,
    _left: oneshot::Sender<()>,
}

/// A shard's scans, one for each lagging node.
#[derive(Default)]
pub(super) struct CatchUpScans(RefCell<BTreeMap<NodeId, mpsc::UnboundedSender<Lagging>>>);

impl CatchUpScans {
    /// Lets a scan send as much as it can, if the node lags on many partitions.
    pub(super) async fn take_part(&self, log: &Rc<PartitionLog>, member: Member) {
        if let Some(left) = self.join(log, member) {
            _ = left.await;
        }
    }

    fn join(&self, log: &Rc<PartitionLog>, member: Member) -> Option<oneshot::Receiver<()>> {
        let (epoch, position) =
            log.scan_position(member).filter(|(_, it)| PackScan::covers(&log.stored, it.to.end))?;
        let mut scans = self.0.borrow_mut();
        let connection = log.context.connection(member.node);
        scans.retain(|_, scan| !scan.is_closed());
        if !scans.contains_key(&member.node) && connection.catch_up.is_half_used() {
            let context = log.context.clone();
            let (sender, joins) = mpsc::unbounded_channel();
            scans.insert(member.node, sender);
            log.context.runtime.spawn(Box::pin(async move {
                let scan = PackScan::new(context.store.clone());
                let (replicas, free_keys, in_flight) = Default::default();
                NodeScan {
                    context,
                    connection: &connection,
                    scan,
                    joins,
                    replicas,
                    free_keys,
                    in_flight,
                }
                .run()
                .await;
            }));
        }
        let (_left, left) = oneshot::channel();
        let replica = Lagging {
            log: log.clone(),
            member,
            epoch,
            sent: position.to,
            lag: Lag::default(),
            _left,
        };
        scans.get(&member.node)?.send(replica).ok().map(|()| left)
    }
}

/// A message that the node has not reported yet, with its part of the window.
struct InFlight<'a> {
    log: Rc<PartitionLog>,
    member: Member,
    after: LogPoint,
    _bytes: Option<SemaphorePermit<'a>>,
}

struct NodeScan<'a> {
    context: Rc<LogContext>,
    connection: &'a PeerConnection,
    scan: PackScan,
    joins: mpsc::UnboundedReceiver<Lagging>,
    replicas: Vec<Option<Lagging>>,
    free_keys: Vec<usize>,
    in_flight: Vec<InFlight<'a>>,
}

impl<'a> NodeScan<'a> {
    async fn run(mut self) {
        self.context.runtime.sleep(GATHER_TIME).await;
        while !(self.scan.is_empty() && self.joins.is_empty()) {
            let mut reserved = self.reserve().await;
            let mut events = poll_fn(|task| self.poll_events(task)).await;
            events.sort_by_key(|(key, _)| *key);
            let mut gained_bytes = 0;
            for events in events.chunk_by(|one, other| one.0 == other.0) {
                let key = events[0].0;
                let gained = self.send(events, &mut reserved);
                gained_bytes += gained.unwrap_or(0);
                if gained.is_none() || !matches!(events.last(), Some((_, ScanEvent::Run(_)))) {
                    self.remove(key);
                }
            }
            drop((reserved, events));
            self.context.runtime.busy_turn().await;
            self.context.store.throttle_catch_up(gained_bytes).await;
        }
        self.joins.close();
        self.release_reported();
        while !self.in_flight.is_empty() {
            self.connection.changed.notified().await;
            self.release_reported();
        }
    }

    fn release_reported(&mut self) {
        self.in_flight.retain(|it| it.log.is_in_flight(it.member, it.after));
    }

    async fn reserve(&mut self) -> SemaphorePermit<'a> {
        let context = self.context.clone();
        let connection = self.connection;
        let mut reserving = pin!(async {
            while context.connections.is_full(connection) && !context.store.env.is_closing() {
                connection.changed.notified().await;
            }
            connection.catch_up.reserve().await
        });
        loop {
            self.release_reported();
            if let Either::Left((reserved, _)) =
                select(&mut reserving, pin!(connection.changed.notified())).await
            {
                return reserved;
            }
        }
    }

    fn poll_events(&mut self, task: &mut Context<'_>) -> Poll<Vec<(usize, ScanEvent)>> {
        while let Ok(replica) = self.joins.try_recv() {
            let key = self.free_keys.pop().unwrap_or(self.replicas.len());
            self.replicas.resize_with(self.replicas.len().max(key + 1), || None);
            if self.scan.insert(key, &replica.log.stored, replica.sent.end) {
                self.replicas[key] = Some(replica)
            } else {
                self.free_keys.push(key)
            }
        }
        let mut events = Vec::new();
        // The last run may exceed the limit, and should still fit into the reservation.
        let has_more = self.scan.poll(task, CHUNK_BYTES as usize / 4 * 3, &mut events);
        if has_more || !events.is_empty() || self.scan.is_empty() {
            Poll::Ready(events)
        } else {
            Poll::Pending
        }
    }

    fn remove(&mut self, key: usize) {
        self.scan.remove(key);
        self.replicas[key] = None;
        self.free_keys.push(key);
    }

    /// Sends one partition's batches as one message. Returns the bytes by which its replica has
    /// gained on the log, or `None` if nothing was sent.
    fn send(
        &mut self,
        events: &[(usize, ScanEvent)],
        reserved: &mut SemaphorePermit<'a>,
    ) -> Option<usize> {
        let Lagging { log, member, epoch, sent, lag, .. } = self.replicas[events[0].0].as_mut()?;
        // An owner truncates nothing during its epoch, so what the scan has read is still valid.
        let (_, position) =
            log.scan_position(*member).filter(|(now, it)| (*now, it.to) == (*epoch, *sent))?;
        let before = *sent;
        let mut after = *sent;
        let mut parts = Vec::new();
        for (_, event) in events {
            let ScanEvent::Run(run) = event else { break };
            for batch in run.clone() {
                if LogPoint::new(batch.epoch(), batch.base_offset()) != after
                    || batch.check_payload().is_err()
                {
                    return None;
                }
                after.end = batch.next_offset();
                parts.push(batch.bytes().clone());
            }
            if after.end < run.offsets().end {
                return None;
            }
        }
        let chunk = (after != before)
            .then_some(EntryChunk { entries: Entries::new(before, parts), after })?;
        let bytes = log.queue_chunk(position, chunk)?;
        *sent = after;
        let _bytes = reserved.split(bytes.min(reserved.num_permits()));
        self.in_flight.push(InFlight { log: log.clone(), member: *member, after, _bytes });
        Some(lag.gained_bytes(before.end..after.end, bytes, log.status.watermarks.load().log_end))
    }
}
