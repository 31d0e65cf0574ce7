//! A consumer's position in one partition, and the batches that were read for it but not yet sent.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::{Epoch, Offset, Partition, ReadAnswer, StoredBatch, Subscription};
use palisade_kafka_records::{Batch, Compression, REWRITTEN_BYTES, placeholder};

use super::fetch::FetchedPartition;
use super::shard::FetchedBytes;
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
                (self.next, self.source) = (from, Source::Subscribed);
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
        let mut served_end = self.next.0;
        let mut epoch = Epoch::NONE;
        while let Some(stored) = self.backlog.front() {
            let next = stored.next_offset();
            let bytes = stored.bytes().len();
            let stored_epoch = stored.epoch();
            if let Some((base, batch)) = as_kafka(stored)? {
                let parsed = Batch::parse_compacted(&batch).expect("it is valid");
                if parsed.compression() == Compression::Zstd && !room.allows_zstd {
                    return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE);
                }
                let room_bytes = room
                    .bytes
                    .room(room.bytes_max)
                    .min(self.asked.1.saturating_sub(self.parts_bytes));
                // The first batch is sent whatever its size, or the client would be stuck.
                if room.bytes.get() > 0 && batch.len() > room_bytes {
                    break;
                }
                let end = base + u64::from(parsed.span());
                if end > served_end {
                    self.serve(&batch, base, stored_epoch, room);
                    served_end = end;
                }
            }
            self.backlog_bytes -= bytes;
            (self.next, epoch) = (next, stored_epoch);
            self.backlog.pop_front();
        }
        // Compaction has removed the last records. A consumer must still get past their offsets.
        if served_end < self.next.0 {
            self.serve(&placeholder().into(), self.next.0 - 1, epoch, room);
        }
        Ok(())
    }

    /// The batch gets a new prefix with its offset. Its records are not copied.
    fn serve(&mut self, batch: &Bytes, base: u64, epoch: Epoch, room: &mut Room<'_>) {
        let prefix = Batch::parse_compacted(batch)
            .expect("it is valid")
            .prefix_in_epoch(base, leader_epoch::of(epoch));
        self.parts.extend([Bytes::copy_from_slice(&prefix), batch.slice(REWRITTEN_BYTES..)]);
        room.bytes.add(batch.len());
        self.parts_bytes += batch.len();
    }

    /// Returns the cursor's token if this broker turns out not to lead the partition.
    pub(super) async fn confirm(&mut self, now: Duration) -> Option<usize> {
        let (partition, epoch) = self.served.as_ref().ok()?;
        let Err(code) = confirm(partition, *epoch, self.asked_epoch).await else {
            self.confirmed_at = Some(now);
            return None;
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
        let watermarks = self.partition().expect("it has not failed").watermarks();
        FetchedPartition {
            high_watermark: watermarks.committed.0.cast_signed(),
            last_stable_offset: watermarks.committed.0.cast_signed(),
            log_start_offset: watermarks.log_start.0.cast_signed(),
            records: Records(parts),
            ..response
        }
    }
}
