//! A subscription's partitions on one shard. Drops the answers that a seek or a truncation has
//! outdated, and verifies the others.

use std::sync::Arc;

use palisade_engine_format::id::{Epoch, Offset, PartitionId};
use palisade_engine_io::prefetch::prefetch;
use palisade_engine_store::{PayloadCheck, ReadError};
use tokio::sync::mpsc;

use super::OpenEngine;
use super::partition::Partition;
use super::shards::ShardHandle;
use crate::partition::{ReadAnswer, ShardTruncationWatch, SharedStatus};
use crate::shard::Request;
use crate::shard::feed_link::{Answer, Batches, Command, CursorId, FeedLink, Response, Start};

/// The shard gets the changes in parts of this size, and works on them while more are made.
const CHANGES_AT_ONCE: usize = 256;

/// The next batches of one partition of a [`Subscription`](crate::Subscription).
#[derive(Debug)]
#[non_exhaustive]
pub struct Delivery {
    /// The token with which the partition was inserted.
    pub token: usize,
    /// At least one batch, or the error that has removed the partition from the subscription.
    pub result: Result<ReadAnswer, ReadError>,
    /// The size of the aborted records that were read for it, and are delivered as gaps.
    pub aborted_bytes: usize,
}

struct Entry {
    token: usize,
    generation: u64,
    /// Its offset follows the deliveries.
    start: Start,
    partition: PartitionId,
    /// The epoch to which the partition's handle is bound, if any.
    fence: Option<Box<(Epoch, Arc<SharedStatus>)>>,
    /// The lowest truncation since its last answer.
    truncated_to: Option<Offset>,
    /// The index of its last delivery, in this response or an earlier one.
    delivered_at: usize,
}

pub(super) struct FeedHandle {
    shard: ShardHandle,
    engine: Arc<OpenEngine>,
    truncations: ShardTruncationWatch,
    commands: mpsc::UnboundedSender<Command>,
    /// The request that starts the feed, which goes with its first changes.
    unsent: Option<Request>,
    entries: Vec<Option<Entry>>,
    free_keys: Vec<usize>,
    changes: Vec<(CursorId, Option<Start>)>,
    generations: u64,
    /// An entry may have had records delivered that were truncated since.
    has_new_truncations: bool,
    has_ended: bool,
    /// The number of the last probe, and whether the feed has answered it.
    probe: (u64, bool),
}

impl FeedHandle {
    pub(super) fn new(
        partition: &Partition,
        number: usize,
        responses: mpsc::UnboundedSender<(usize, Response)>,
    ) -> FeedHandle {
        let (sender, commands) = mpsc::unbounded_channel();
        FeedHandle {
            shard: partition.shard.clone(),
            engine: partition.engine.clone(),
            truncations: partition.shard.mailbox.truncations.watch(),
            commands: sender,
            unsent: Some(Request::Subscribe(FeedLink { number, commands, responses })),
            entries: Vec::new(),
            free_keys: Vec::new(),
            changes: Vec::new(),
            generations: 0,
            has_new_truncations: false,
            has_ended: false,
            probe: (0, false),
        }
    }

    pub(super) fn serves(&self, partition: &Partition) -> bool {
        Arc::ptr_eq(&self.shard.mailbox, &partition.shard.mailbox)
    }

    /// Returns the partition's key.
    pub(super) fn insert(
        &mut self,
        token: usize,
        partition: &Partition,
        from: Offset,
        bytes_max: usize,
    ) -> usize {
        let key = self.free_keys.pop().unwrap_or_else(|| {
            self.entries.push(None);
            self.entries.len() - 1
        });
        let Partition { slot, isolation, .. } = *partition;
        let start = Start { slot, from, bytes_max, isolation, payloads: PayloadCheck::Later };
        self.apply_truncations();
        self.entries[key] = Some(Entry {
            token,
            generation: 0,
            start,
            partition: partition.id(),
            fence: partition
                .fence()
                .map(|epoch| Box::new((epoch, partition.record.status.clone()))),
            truncated_to: None,
            delivered_at: usize::MAX,
        });
        self.restart(key, PayloadCheck::Later);
        key
    }

    pub(super) fn remove(&mut self, key: usize) {
        self.entries[key] = None;
        self.free_keys.push(key);
        self.restart(key, PayloadCheck::Later);
    }

    /// Makes the feed continue from the entry at `key`, and outdates what it has sent for that key.
    fn restart(&mut self, key: usize, payloads: PayloadCheck) {
        self.generations += 1;
        let start = self.entries[key].as_mut().map(|entry| {
            entry.generation = self.generations;
            Start { payloads, ..entry.start }
        });
        if self.changes.len() == CHANGES_AT_ONCE {
            self.send_changes(false);
        }
        self.changes.push((CursorId { key, generation: self.generations }, start));
    }

    /// Sends the changes, and starts the feed if necessary.
    pub(super) fn send_changes(&mut self, is_last: bool) {
        if !self.changes.is_empty() {
            let changes = std::mem::take(&mut self.changes);
            self.send(Command::Change { changes, is_last });
        }
        if let Some(request) = self.unsent.take() {
            self.shard.send(request);
        }
    }

    /// A feed that has ended says so in a response.
    fn send(&self, command: Command) {
        drop(self.commands.send(command));
    }

    pub(super) fn probe(&mut self) {
        self.probe = (self.probe.0 + 1, false);
        self.send(Command::Probe(self.probe.0));
    }

    /// Returns whether all partitions were at their ends at some time since the last probe.
    pub(super) fn is_idle(&self) -> bool {
        self.probe.1 || self.has_ended
    }

    /// Fails the partitions whose delivered records were truncated, or all if the shard has closed.
    pub(super) fn report_failures(&mut self) -> Vec<Delivery> {
        self.apply_truncations();
        self.take_failed()
    }

    /// The feed may never answer for a truncated partition: if it had no credit, it finds the log
    /// grown back to where it was.
    fn take_failed(&mut self) -> Vec<Delivery> {
        if !std::mem::take(&mut self.has_new_truncations) && !self.has_ended {
            return Vec::new();
        }
        let has_ended = self.has_ended;
        let fail = |slot: &mut Option<Entry>| {
            let Entry { token, start: Start { from, .. }, truncated_to, .. } = *slot.as_ref()?;
            let truncated = truncated_to.filter(|to| *to < from);
            let error = truncated.map(|to| ReadError::Truncated { from, to });
            let error = error.or(has_ended.then_some(ReadError::Closed))?;
            *slot = None;
            Some(Delivery { token, result: Err(error), aborted_bytes: 0 })
        };
        self.entries.iter_mut().filter_map(fail).collect()
    }

    pub(super) fn receive(&mut self, response: Response) -> Vec<Delivery> {
        self.apply_truncations();
        let mut deliveries = Vec::new();
        match response {
            Response::Idle(number) => self.probe.1 = number == self.probe.0,
            Response::Ended => self.has_ended = true,
            Response::Answers(answers) => {
                self.send(Command::Credit);
                deliveries = self.accept_all(answers);
            }
        }
        deliveries.append(&mut self.take_failed());
        deliveries
    }

    /// Joins the batches of each partition into one delivery.
    fn accept_all(&mut self, answers: Vec<Answer>) -> Vec<Delivery> {
        let mut deliveries = Vec::with_capacity(answers.len());
        let mut rest = answers.into_iter();
        while let Some(answer) = rest.next() {
            rest.as_slice().first().inspect(|next| self.prefetch(next));
            let key = answer.0.key;
            let Some(mut delivery) = self.accept(answer) else { continue };
            if let (Some(entry), Ok(later)) = (&mut self.entries[key], &mut delivery.result) {
                if let Some(Delivery { token, result: Ok(earlier), aborted_bytes }) =
                    deliveries.get_mut(entry.delivered_at)
                    && *token == entry.token
                {
                    *aborted_bytes += delivery.aborted_bytes;
                    earlier.batches.append(&mut later.batches);
                    (earlier.next_offset, earlier.watermarks) =
                        (later.next_offset, later.watermarks);
                    continue;
                }
                entry.delivered_at = deliveries.len();
            }
            deliveries.push(delivery);
        }
        deliveries
    }

    fn prefetch(&self, (id, result): &Answer) {
        prefetch(&raw const self.entries[id.key], size_of::<Entry>());
        if let Ok(Batches::Scanned(run, _)) = result {
            run.prefetch();
        }
    }

    fn apply_truncations(&mut self) {
        let Some(truncated) = self.truncations.take() else { return };
        self.has_new_truncations = true;
        for entry in self.entries.iter_mut().flatten() {
            let to = truncated.get(&entry.partition).copied();
            entry.truncated_to = entry.truncated_to.into_iter().chain(to).min();
        }
    }

    fn accept(&mut self, (CursorId { key, generation }, mut result): Answer) -> Option<Delivery> {
        let entry = self.entries[key].as_mut().filter(|entry| entry.generation == generation)?;
        let token = entry.token;
        let from = entry.start.from;
        match entry.truncated_to.take() {
            Some(to) if to < from => result = Err(ReadError::Truncated { from, to }),
            Some(_) => {
                self.restart(key, PayloadCheck::Later);
                return None;
            }
            None => {}
        }
        if entry.fence.as_deref().is_some_and(|(epoch, status)| status.served() != Some(*epoch)) {
            result = Err(ReadError::NotOwner);
        }
        let read_bytes = result.as_ref().ok().and_then(Batches::bytes_before_hiding);
        let decoded = result.and_then(|batches| {
            let end = batches.end();
            let answer = batches.decode(self.engine.config.verify_payloads);
            Ok((end, answer.map(|answer| answer.iterable_from(from)).transpose()?))
        });
        let (end, answer) = match decoded {
            Ok(decoded) => decoded,
            Err(error) => {
                self.entries[key] = None;
                return Some(Delivery { token, result: Err(error), aborted_bytes: 0 });
            }
        };
        entry.start.from = answer.as_ref().map_or(from, |answer| answer.next_offset);
        if entry.start.from < end {
            // The shard reads the damaged batch again, and locates the damage.
            self.restart(key, PayloadCheck::Now);
        }
        let answer = answer.filter(|answer| !answer.batches.is_empty())?;
        let aborted_bytes = read_bytes.map_or(0, |read_bytes| {
            read_bytes - answer.batches.iter().map(|batch| batch.bytes().len()).sum::<usize>()
        });
        Some(Delivery { token, result: Ok(answer), aborted_bytes })
    }
}
