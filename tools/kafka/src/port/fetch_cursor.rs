//! A consumer's position in one partition, and the batches that were read for it but not yet sent.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::{Epoch, Offset, Partition, ReadAnswer, StoredBatch, Subscription};
use palisade_kafka_records::{Batch, Compression, REWRITTEN_BYTES, end_marker};

use super::fetch::FetchedPartition;
use super::shard::FetchedBytes;
use super::trailing_gap::batch_over_gap;
use crate::cluster::topic_key::TopicKey;
use crate::cluster::{confirm, leader_epoch};
use crate::stored::{as_kafka, read_failed};
use crate::wire::{ErrorCode, Records};

/// A backlog holds at most about this many responses. The rest is read again later.
const BACKLOG_RESPONSES_MAX: usize = 4;

/// The largest read of one partition, whatever the client allows.
const READ_BYTES_MAX: usize = 1 << 20;

pub(super) type Served = Result<(Partition, Epoch), ErrorCode>;

/// What follows the backlog.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Subscribed,
    Paused,
    /// The backlog is sent first. The client's next request then gets the error.
    Failed(ErrorCode),
}

/// What one response may still take.
pub(super) struct Room<'a> {
    pub(super) bytes: FetchedBytes<'a>,
    pub(super) bytes_max: usize,
    pub(super) allows_zstd: bool,
}

pub(super) struct Cursor {
    pub(super) topic: TopicKey,
    pub(super) index: i32,
    token: usize,
    /// The client's last word on the offset and on the bytes in one response.
    pub(super) asked: (i64, usize),
    asked_epoch: i32,
    served: Served,
    /// When this broker last proved that it leads the partition.
    confirmed_at: Option<Duration>,
    /// The offset after the batches that were sent or are in `parts`.
    next: Offset,
    /// The offset at which the backlog begins. The offsets from `next` to it have no records.
    backlog_start: Offset,
    /// The last batch that was sent belongs to a transaction, or the end of one has followed it.
    is_after_transaction: bool,
    /// The epoch of the offset before `backlog_start`.
    last_epoch: Epoch,
    /// The log start that the client was last told.
    told_start: Option<Offset>,
    backlog: VecDeque<StoredBatch>,
    backlog_bytes: usize,
    source: Source,
    parts: Vec<Bytes>,
    parts_bytes: usize,
}

impl Cursor {
    pub(super) fn new(topic: TopicKey, index: i32, token: usize) -> Cursor {
        Cursor {
            topic,
            index,
            token,
            asked: (0, 0),
            asked_epoch: leader_epoch::UNKNOWN,
            served: Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            confirmed_at: None,
            next: Offset::ZERO,
            backlog_start: Offset::ZERO,
            is_after_transaction: false,
            last_epoch: Epoch::NONE,
            told_start: None,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            source: Source::Paused,
            parts: Vec::new(),
            parts_bytes: 0,
        }
    }

    /// Notes the leader epoch that the client knows. Another one calls for a new confirmation.
    pub(super) fn ask_in_epoch(&mut self, epoch: i32) {
        if std::mem::replace(&mut self.asked_epoch, epoch) != epoch {
            self.forget_partition();
        }
    }

    pub(super) fn partition(&self) -> Option<&Partition> {
        self.served.as_ref().ok().map(|(partition, _)| partition)
    }

    pub(super) fn backlog_bytes(&self) -> usize {
        self.backlog_bytes
    }

    pub(super) fn confirmed_at(&self) -> Option<Duration> {
        if self.served.is_ok() { self.confirmed_at } else { Some(Duration::MAX) }
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.source, Source::Failed(_))
    }

    /// Returns whether the client has all that was read, so that only a delivery can change
    /// anything.
    pub(super) fn is_waiting(&self) -> bool {
        self.source == Source::Subscribed
            && self.served.is_ok()
            && self.backlog.is_empty()
            && self.next == self.backlog_start
            && self.asked.0 == self.next.0.cast_signed()
    }

    fn is_leading(&self) -> bool {
        self.served
            .as_ref()
            .is_ok_and(|(it, epoch)| it.serving_epoch() == Some(*epoch) && !it.is_closed())
    }

    /// Moves to the offset that the client has asked for. Usually it is there already.
    pub(super) fn seek(
        &mut self,
        subscription: &mut Subscription,
        serve: impl FnOnce(&TopicKey, i32) -> Served,
    ) {
        let from = u64::try_from(self.asked.0).map(Offset).or(Err(ErrorCode::OFFSET_OUT_OF_RANGE));
        let is_leading = self.is_leading();
        if !is_leading {
            self.served = serve(&self.topic, self.index).and_then(|(partition, epoch)| {
                leader_epoch::check(self.asked_epoch, epoch).map(|()| (partition, epoch))
            });
            self.confirmed_at = None;
        }
        if !is_leading || from != Ok(self.next) {
            self.pause(subscription);
        }
        match self.served.as_ref().map_err(|code| *code).and_then(|(it, _)| Ok((it, from?))) {
            Ok((partition, from))
                if self.source != Source::Subscribed && self.backlog.is_empty() =>
            {
                subscription.insert_sized(
                    self.token,
                    partition,
                    from,
                    self.asked.1.clamp(1, READ_BYTES_MAX),
                );
                self.next = from;
                self.backlog_start = from;
                self.is_after_transaction = false;
                self.source = Source::Subscribed;
            }
            Ok(_) => {}
            Err(code) => self.source = Source::Failed(code),
        }
    }

    /// Drops what was read ahead. The next seek starts again.
    pub(super) fn pause(&mut self, subscription: &mut Subscription) {
        subscription.remove(self.token);
        self.drop_backlog(Source::Paused);
    }

    /// Makes the next seek look the partition up again.
    pub(super) fn forget_partition(&mut self) {
        self.served = Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }

    fn drop_backlog(&mut self, source: Source) {
        (self.backlog, self.backlog_bytes, self.source) = (VecDeque::new(), 0, source);
    }

    pub(super) fn receive(
        &mut self,
        subscription: &mut Subscription,
        result: Result<ReadAnswer, ReadError>,
    ) {
        match result {
            _ if self.source != Source::Subscribed => {}
            Ok(answer) => {
                for batch in answer.batches {
                    if self.backlog_bytes > BACKLOG_RESPONSES_MAX * self.asked.1 {
                        self.source = Source::Paused;
                        break;
                    }
                    self.backlog_bytes += batch.bytes().len();
                    self.backlog.push_back(batch);
                }
            }
            // The client must learn of a new epoch first, or it would not look for a truncation.
            Err(_) if !self.is_leading() => {
                self.source = Source::Failed(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            }
            Err(error) => {
                // "Out of range" makes a consumer skip or repeat records. A leader that was
                // replaced without knowing it must not say that, so it first asks the other
                // replicas.
                self.confirmed_at.take_if(|_| matches!(error, ReadError::BeyondEnd { .. }));
                self.source = Source::Failed(read_failed(error));
            }
        }
        if self.source != Source::Subscribed {
            subscription.remove(self.token);
        }
    }

    /// Moves as much of the backlog into the response as fits.
    pub(super) fn fill(&mut self, room: &mut Room<'_>) {
        if !self.backlog.is_empty()
            && let Err(code) = self.try_fill(room)
        {
            self.drop_backlog(Source::Failed(code));
        }
    }

    fn try_fill(&mut self, room: &mut Room<'_>) -> Result<(), ErrorCode> {
        // The backlog may have been read long ago.
        let partition = self.partition().filter(|_| self.is_leading());
        if self.next < partition.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?.watermarks().log_start {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        while let Some(stored) = self.backlog.front() {
            let next = stored.next_offset();
            let bytes = stored.bytes().len();
            let epoch = stored.epoch();
            if let Some((base, batch)) = as_kafka(stored)? {
                let parsed = Batch::parse_compacted(&batch).expect("it is valid");
                if parsed.compression() == Compression::Zstd && !room.allows_zstd {
                    return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE);
                }
                if !self.has_room(room, batch.len()) {
                    break;
                }
                let end = Offset(base + u64::from(parsed.span()));
                if end > self.next {
                    // The batch gets a new prefix with its offset. Its records are not copied.
                    let prefix = parsed.prefix_in_epoch(base, leader_epoch::of(epoch));
                    self.serve(Bytes::copy_from_slice(&prefix), room);
                    self.serve(batch.slice(REWRITTEN_BYTES..), room);
                    self.next = end;
                    self.is_after_transaction = parsed.is_transactional();
                }
            } else if stored.role().is_some() {
                self.is_after_transaction = true;
            }
            self.backlog_bytes -= bytes;
            self.backlog_start = next;
            self.last_epoch = epoch;
            self.backlog.pop_front();
        }
        // The end of a transaction goes with its records, which saves the client a request.
        if self.is_after_transaction && self.backlog.is_empty() && self.next < self.backlog_start {
            let marker = end_marker(self.backlog_start.0 - 1, leader_epoch::of(self.last_epoch));
            if self.has_room(room, marker.len()) {
                self.serve(marker.into(), room);
                self.next = self.backlog_start;
            }
        }
        Ok(())
    }

    /// The first batch of a response is sent whatever its size, or the client would be stuck.
    fn has_room(&self, room: &Room<'_>, bytes: usize) -> bool {
        let own_bytes = self.asked.1.saturating_sub(self.parts_bytes);
        room.bytes.get() == 0 || bytes <= room.bytes.room(room.bytes_max).min(own_bytes)
    }

    fn serve(&mut self, part: Bytes, room: &mut Room<'_>) {
        room.bytes.add(part.len());
        self.parts_bytes += part.len();
        self.parts.push(part);
    }

    /// Returns whether all that was read for this response are offsets without records.
    pub(super) fn is_at_gap(&self) -> bool {
        self.next < self.backlog_start
            && self.parts.is_empty()
            && self.backlog.is_empty()
            && !self.has_failed()
    }

    /// Gives the client a batch that moves it past those offsets.
    pub(super) async fn pass_gap(&mut self, room: &mut Room<'_>) {
        let Some(partition) = self.partition() else { return };
        let epoch = leader_epoch::of(self.last_epoch);
        let end = self.backlog_start;
        let batch = if self.is_after_transaction {
            Ok(end_marker(end.0 - 1, epoch).into())
        } else {
            batch_over_gap(partition, self.next, end, epoch, room.allows_zstd).await
        };
        match batch {
            Ok(batch) if self.has_room(room, batch.len()) => {
                self.serve(batch, room);
                self.next = end;
            }
            Ok(_) => {}
            Err(code) => self.drop_backlog(Source::Failed(code)),
        }
    }

    /// Returns the cursor's token if the client must be told something: that this broker does not
    /// lead the partition, or that its log starts later.
    pub(super) async fn confirm(&mut self, now: Duration) -> Option<usize> {
        let (partition, epoch) = self.served.as_ref().ok()?;
        let Err(code) = confirm(partition, *epoch, self.asked_epoch).await else {
            self.confirmed_at = Some(now);
            let start = partition.watermarks().log_start;
            return self.told_start.is_some_and(|told| told != start).then_some(self.token);
        };
        self.parts.clear();
        self.forget_partition();
        self.drop_backlog(Source::Failed(code));
        Some(self.token)
    }

    pub(super) fn take_response(&mut self) -> FetchedPartition {
        let response = FetchedPartition { partition_index: self.index, ..Default::default() };
        let parts = std::mem::take(&mut self.parts);
        self.parts_bytes = 0;
        if let Source::Failed(error_code) = self.source
            && parts.is_empty()
            && self.backlog.is_empty()
        {
            return FetchedPartition { error_code, ..response };
        }
        let partition = self.partition().expect("it has not failed");
        // It is read first, so that it cannot have passed the high watermark.
        let stable = (!partition.is_replaying_transactions()).then(|| partition.stable_offset());
        let watermarks = partition.watermarks();
        self.told_start = Some(watermarks.log_start);
        FetchedPartition {
            high_watermark: watermarks.committed.0.cast_signed(),
            last_stable_offset: stable.map_or(-1, |stable| stable.0.cast_signed()),
            log_start_offset: watermarks.log_start.0.cast_signed(),
            records: Records(parts),
            ..response
        }
    }
}
