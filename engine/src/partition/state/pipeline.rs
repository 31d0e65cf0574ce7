//! The appends of one partition that are waiting for admission or for their acknowledgement.
//!
//! A partition has queues only while it has such appends. It borrows them from its shard, so they
//! are in the CPU cache however many partitions there are.

use std::cell::RefCell;
use std::collections::VecDeque;

use palisade_engine_format::id::Offset;
use palisade_engine_protocol::{AppendTerms, Durability};
use palisade_engine_store::AppendBatch;

use crate::partition::api::append::Appended;
use crate::partition::api::append_reply::AppendReply;

/// A queued append that has no offset yet.
#[derive(Debug)]
pub(crate) struct QueuedAppend {
    pub(crate) batch: AppendBatch,
    pub(crate) terms: AppendTerms,
    pub(crate) reply: AppendReply,
}

/// An admitted append that waits for its acknowledgement.
#[derive(Debug)]
pub(crate) struct PendingAck {
    pub(crate) appended: Appended,
    pub(crate) end: Offset,
    pub(crate) reply: AppendReply,
}

/// What an admitted append waits for before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AckAt {
    /// Less buffered data: this is the backpressure on `Durability::Accepted`.
    Accepted,
    /// Durability on this node.
    Durable,
    /// Durability on the ack quorum.
    Quorum,
}

impl AckAt {
    /// Returns the queue for a durability level. A replica without followers is its own quorum.
    pub(crate) fn of(durability: Durability, is_leader: bool) -> AckAt {
        match durability {
            Durability::Accepted => AckAt::Accepted,
            Durability::Committed if is_leader => AckAt::Quorum,
            Durability::Committed | Durability::Local => AckAt::Durable,
        }
    }
}

/// The most unused queues that a shard keeps.
const SPARE_QUEUES_MAX: usize = 4096;

#[derive(Debug, Default)]
struct Queues {
    waiting: VecDeque<QueuedAppend>,
    waiting_bytes: usize,
    /// One queue for each [`AckAt`], ordered by offset.
    acks: [VecDeque<PendingAck>; 3],
}

/// The unused queues of a shard. The one returned last is lent first.
#[derive(Debug, Default)]
#[expect(clippy::vec_box, reason = "the boxes move to partitions and back")]
pub(crate) struct SpareQueues(RefCell<Vec<Box<Queues>>>);

/// The pending appends of one partition.
#[derive(Debug, Default)]
pub(crate) struct WritePipeline {
    queues: Option<Box<Queues>>,
}

impl WritePipeline {
    #[inline]
    fn queues(&mut self, spare: &SpareQueues) -> &mut Queues {
        self.queues.get_or_insert_with(|| spare.0.borrow_mut().pop().unwrap_or_default())
    }

    /// Returns the queues to the shard if no append is pending.
    #[inline]
    pub(crate) fn release_if_idle(&mut self, spare: &SpareQueues) {
        let is_idle =
            |it: &mut Box<Queues>| it.waiting.is_empty() && it.acks.iter().all(VecDeque::is_empty);
        let mut spare = spare.0.borrow_mut();
        let released = self.queues.take_if(is_idle).filter(|_| spare.len() < SPARE_QUEUES_MAX);
        spare.extend(released);
    }

    /// Queues an append that cannot get its offset yet.
    pub(crate) fn push_waiting(&mut self, append: QueuedAppend, spare: &SpareQueues) {
        let queues = self.queues(spare);
        queues.waiting_bytes += append.batch.bytes();
        queues.waiting.push_back(append);
    }

    /// Returns an append to the front of the queue, because memory is short.
    pub(crate) fn put_back(&mut self, append: QueuedAppend, spare: &SpareQueues) {
        let queues = self.queues(spare);
        queues.waiting_bytes += append.batch.bytes();
        queues.waiting.push_front(append);
    }

    /// The append that is admitted next.
    pub(crate) fn next_waiting(&self) -> Option<&QueuedAppend> {
        self.queues.as_ref()?.waiting.front()
    }

    pub(crate) fn pop_waiting(&mut self) -> Option<QueuedAppend> {
        let Queues { waiting, waiting_bytes, .. } = self.queues.as_deref_mut()?;
        let append = waiting.pop_front()?;
        *waiting_bytes -= append.batch.bytes();
        assert!(!waiting.is_empty() || *waiting_bytes == 0, "every batch is counted once");
        Some(append)
    }

    pub(crate) fn take_waiting(&mut self) -> VecDeque<QueuedAppend> {
        let Some(queues) = &mut self.queues else { return VecDeque::new() };
        queues.waiting_bytes = 0;
        std::mem::take(&mut queues.waiting)
    }

    #[inline]
    pub(crate) fn waiting(&self) -> usize {
        self.queues.as_ref().map_or(0, |queues| queues.waiting.len())
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        self.queues.as_ref().map_or(0, |queues| queues.waiting_bytes)
    }

    /// Queues the acknowledgement of the append at the log end.
    #[inline]
    pub(crate) fn push_ack(&mut self, at: AckAt, ack: PendingAck, spare: &SpareQueues) {
        let acks = &mut self.queues(spare).acks[at as usize];
        debug_assert!(acks.back().is_none_or(|last| last.end <= ack.end), "ordered by offset");
        acks.push_back(ack);
    }

    /// Queues the acknowledgement of a retry, after that of its first attempt.
    pub(crate) fn insert_ack(&mut self, at: AckAt, ack: PendingAck, spare: &SpareQueues) {
        let acks = &mut self.queues(spare).acks[at as usize];
        acks.insert(acks.partition_point(|earlier| earlier.end <= ack.end), ack);
    }

    /// Takes the oldest acknowledgement if its append ends at or below `reached`.
    #[inline]
    pub(crate) fn pop_ack(&mut self, at: AckAt, reached: Offset) -> Option<PendingAck> {
        self.queues.as_mut()?.acks[at as usize].pop_front_if(|ack| ack.end <= reached)
    }

    pub(crate) fn take_acks(&mut self, at: AckAt) -> VecDeque<PendingAck> {
        let acks = self.queues.as_mut().map(|queues| &mut queues.acks[at as usize]);
        acks.map(std::mem::take).unwrap_or_default()
    }

    /// Counts the appends that wait at `at`.
    #[inline]
    pub(crate) fn acks(&self, at: AckAt) -> usize {
        self.queues.as_ref().map_or(0, |queues| queues.acks[at as usize].len())
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::Epoch;
    use palisade_engine_format::{RecordBatch, WallTime};

    use super::*;
    use crate::partition::api::reply::ReplyPool;

    fn ack(end: u64) -> PendingAck {
        let appended = Appended {
            base_offset: Offset(end - 1),
            records: 1,
            epoch: Epoch::NONE,
            append_time: WallTime::UNKNOWN,
        };
        PendingAck {
            appended,
            end: Offset(end),
            reply: AppendReply::new(ReplyPool::new().pair().0),
        }
    }

    #[test]
    fn acknowledgements_leave_in_offset_order_and_only_up_to_the_watermark() {
        let mut pipeline = WritePipeline::default();
        let spare = SpareQueues::default();
        for end in [1, 2, 3] {
            pipeline.push_ack(AckAt::Durable, ack(end), &spare);
        }
        pipeline.insert_ack(AckAt::Durable, ack(1), &spare);
        pipeline.push_ack(AckAt::Quorum, ack(1), &spare);

        let due = std::iter::from_fn(|| pipeline.pop_ack(AckAt::Durable, Offset(2)));

        assert_eq!(due.map(|ack| ack.end.0).collect::<Vec<_>>(), [1, 1, 2]);
        assert_eq!((pipeline.acks(AckAt::Durable), pipeline.acks(AckAt::Quorum)), (1, 1));
    }

    #[test]
    fn queues_return_to_the_shard_only_when_they_are_empty() {
        let mut pipeline = WritePipeline::default();
        let spare = SpareQueues::default();
        pipeline.push_ack(AckAt::Quorum, ack(1), &spare);

        pipeline.release_if_idle(&spare);
        assert!(pipeline.pop_ack(AckAt::Quorum, Offset(1)).is_some());
        pipeline.release_if_idle(&spare);

        assert!(pipeline.queues.is_none());
        assert_eq!(spare.0.borrow().len(), 1);
    }

    #[test]
    fn committed_append_waits_for_the_quorum_only_on_a_leader() {
        assert_eq!(AckAt::of(Durability::Committed, true), AckAt::Quorum);
        assert_eq!(AckAt::of(Durability::Committed, false), AckAt::Durable);
        assert_eq!(AckAt::of(Durability::Local, true), AckAt::Durable);
    }

    #[test]
    fn waiting_bytes_follow_the_queue() {
        let mut pipeline = WritePipeline::default();
        let spare = SpareQueues::default();
        let mut builder = RecordBatch::builder();
        builder.push(b"record").unwrap();
        let batch = AppendBatch::CallerOwned(builder.finish());
        let bytes = batch.bytes();
        let reply = ReplyPool::new().pair().0;

        pipeline.push_waiting(
            QueuedAppend {
                batch,
                terms: AppendTerms {
                    options: Default::default(),
                    sequences: Default::default(),
                    append_time_max: AppendTerms::NOW,
                    epoch: Epoch::NONE,
                    transaction: None,
                },
                reply: AppendReply::new(reply),
            },
            &spare,
        );

        assert_eq!(
            (pipeline.waiting_bytes(), pipeline.next_waiting().map(|next| next.batch.bytes())),
            (bytes, Some(bytes))
        );
        assert!(pipeline.pop_waiting().is_some());
        assert_eq!((pipeline.waiting(), pipeline.waiting_bytes()), (0, 0));
    }
}
