//! The messages between replicas. One frame carries messages for many partitions.
//!
//! A connection starts with a [`Hello`] from each side: the magic `PREPLICA`, a version byte, and
//! the sender's identity. Every later frame has a `u32` length of the message heads, a `u32` count
//! of messages, the heads back to back, and then their entries in the same order. Every length is
//! checked against the available bytes before anything is allocated.

use bytes::Bytes;
use palisade_engine_format::compaction::{CompactionState, Marks};
use palisade_engine_format::entries::{Entries, Reset};
use palisade_engine_format::fields::{FieldReader, FieldVec};
use palisade_engine_format::id::{
    Epoch, NodeId, Offset, PartitionId, PartitionIndex, PartitionName, StorageId, StreamId,
    StreamName,
};
use palisade_engine_format::{
    BatchHeader, BatchKind, BatchStamp, Descriptor, FormatError, LogPoint, PRODUCER_ENTRY_BYTES,
    StoredSettings, Structure, decode_producer, decode_settings, encode_producer, encode_settings,
};

const MAGIC: [u8; 8] = *b"PREPLICA";
const VERSION: u8 = 1;
/// The version whose hello ends with the sender's shard and its number of shards, each a `u32`.
const VERSION_WITH_SHARD: u8 = 2;
const HELLO_BYTES: usize = MAGIC.len() + 1 + 16 + 4 + 16;
/// Set in the size of a message's entries if compaction marks follow it.
const HAS_MARKS: u32 = 1 << 31;
const WHAT: Structure = Structure::ReplicaMessage;

/// The minimum size of a message head: a kind, a partition and an epoch.
const HEAD_BYTES_MIN: usize = 1 + 20 + 8;

/// Returns whether the first frame of a connection comes from a replica rather than a client.
#[must_use]
pub fn is_hello(frame: &[u8]) -> bool {
    frame.starts_with(&MAGIC)
}

/// The handshake message, which identifies its sender.
///
/// Each side sends the newest version that it supports, and both then use the lower one. A later
/// version may only append fields to the hello, so that this version can still answer it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    pub cluster: u128,
    pub node: NodeId,
    pub storage: StorageId,
}

impl Hello {
    pub fn encode(&self) -> Bytes {
        let mut fields = FieldVec::default();
        fields.raw(&MAGIC);
        fields.u8(VERSION);
        fields.u128(self.cluster);
        fields.u32(self.node.get());
        fields.u128(self.storage.0);
        fields.bytes.into()
    }

    /// Encodes the hello of a connection that carries the partitions of one shard.
    pub fn encode_from(&self, (shard, shards): (u32, u32)) -> Bytes {
        let mut bytes = [&self.encode()[..], &shard.to_le_bytes(), &shards.to_le_bytes()].concat();
        bytes[MAGIC.len()] = VERSION_WITH_SHARD;
        bytes.into()
    }

    /// Returns the sender's shard and its number of shards, if a valid hello names them.
    pub fn shard_of(frame: &[u8]) -> Option<(u32, u32)> {
        let mut fields = FieldReader::at(frame, HELLO_BYTES, WHAT);
        fields.u32().ok().zip(fields.u32().ok())
    }

    pub fn decode(frame: &[u8]) -> Result<Hello, FormatError> {
        let mut fields = FieldReader::at(frame, 0, WHAT);
        if fields.raw(MAGIC.len())? != MAGIC {
            return Err(fields.refuse("magic", 0));
        }
        let version = fields.u8()?;
        if version < VERSION {
            return Err(fields.refuse("version", u64::from(version)));
        }
        let cluster = fields.u128()?;
        let node = decode_node(&mut fields)?;
        let storage = StorageId(fields.u128()?);
        if version == VERSION {
            fields.end()?;
        }
        Ok(Hello { cluster, node, storage })
    }
}

/// An owner's request to start an epoch on a replica, which must promise that epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Begin {
    pub name: PartitionName,
    pub descriptor: Descriptor,
    pub settings: StoredSettings,
}

/// An owner's replication request to a follower, like Raft's AppendEntries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    /// The message's sequence number for this follower in this epoch.
    pub number: u64,
    pub entries: Entries,
    pub committed: LogPoint,
    pub log_start: Offset,
    /// Whether the follower must reply immediately, and not only when the entries are durable.
    pub wants_report: bool,
}

/// The reason why a replica cannot serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unable {
    /// The epoch has not been started on the replica, or the replica has forgotten it.
    NotBegun,
    /// The replica's log does not contain the requested point.
    NotThere,
    /// The replica is offline: it is stopped or closed, or the content of its log is unknown.
    Offline,
    /// The replica is at a resource limit. Retry later.
    Busy,
}

/// One message about one partition in one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub partition: PartitionId,
    pub epoch: Epoch,
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    Begin(Box<Begin>),
    /// The reply to `Begin`: the promise is durable, and this is the state of the replica's log.
    /// An owner repeats `Begin` to learn how far the replica has trimmed.
    Begun {
        last: LogPoint,
        committed: LogPoint,
        log_start: Offset,
        /// Whether the replica lost records that it had acknowledged. If so, this reply does not
        /// count towards a seal.
        has_lost_end: bool,
    },
    /// The replica has promised a higher epoch.
    Refused {
        promised: Epoch,
        descriptor: Option<Box<Descriptor>>,
    },
    Unable(Unable),
    Append(Append),
    /// The follower has matched and synced the log up to `durable`. `number` is the last message
    /// that it received.
    Report {
        number: u64,
        durable: LogPoint,
    },
    /// The follower lacks the point before the entries of message `number`. `has` is its highest
    /// point below that.
    Missing {
        number: u64,
        has: LogPoint,
    },
    /// A request for the entries after `after`, up to `until`.
    Fetch {
        after: LogPoint,
        until: LogPoint,
    },
    Fetched(Entries),
    /// Tells a replica to discard its log and restart at a new point. An owner sends it to a
    /// follower, and a replica sends it with number 0 in reply to a fetch.
    Reset {
        number: u64,
        reset: Reset,
    },
    /// The owner's compaction state, or a follower's in reply to it.
    Compaction(Box<CompactionState>),
}

impl Message {
    /// Returns the size of the message's entries.
    pub fn entries_bytes(&self) -> usize {
        self.entries().map_or(0, Entries::bytes)
    }

    /// Returns the variable part of the message's size in a frame: its entries, or a reset's
    /// producer state.
    pub fn frame_bytes(&self) -> usize {
        let producers = match &self.body {
            Body::Reset { reset, .. } => reset.producers.len(),
            _ => 0,
        };
        self.entries_bytes() + producers * PRODUCER_ENTRY_BYTES
    }

    fn entries(&self) -> Option<&Entries> {
        match &self.body {
            Body::Append(append) => Some(&append.entries),
            Body::Fetched(entries) => Some(entries),
            _ => None,
        }
    }

    fn encode_head(&self, fields: &mut FieldVec) {
        fields.u8(self.body.kind());
        fields.u128(self.partition.stream.0);
        fields.u32(self.partition.index.0);
        fields.u64(self.epoch.packed());
        match &self.body {
            Body::Begin(begin) => encode_begin(fields, begin),
            Body::Begun { last, committed, log_start, has_lost_end } => {
                encode_point(fields, last);
                encode_point(fields, committed);
                fields.u64(log_start.0);
                fields.u8(u8::from(*has_lost_end));
            }
            Body::Refused { promised, descriptor } => {
                fields.u64(promised.packed());
                encode_bytes(
                    fields,
                    &descriptor.as_ref().map_or(Vec::new(), |known| known.encode()),
                );
            }
            Body::Unable(unable) => fields.u8(*unable as u8),
            Body::Append(append) => {
                fields.u64(append.number);
                encode_point(fields, &append.committed);
                fields.u64(append.log_start.0);
                fields.u8(u8::from(append.wants_report));
                encode_entries(fields, &append.entries);
            }
            Body::Report { number, durable: point } | Body::Missing { number, has: point } => {
                fields.u64(*number);
                encode_point(fields, point);
            }
            Body::Reset { number, reset } => {
                fields.u64(*number);
                encode_point(fields, &reset.to);
                fields.count(reset.producers.len());
                reset.producers.iter().for_each(|entry| encode_producer(fields, entry));
            }
            Body::Fetch { after, until } => {
                encode_point(fields, after);
                encode_point(fields, until);
            }
            Body::Fetched(entries) => encode_entries(fields, entries),
            Body::Compaction(state) => state.encode(fields),
        }
    }

    /// Decodes one message head, and splits its entries off the front of `bodies`.
    fn decode(fields: &mut FieldReader<'_>, bodies: &mut Bytes) -> Result<Message, FormatError> {
        let kind = fields.u8()?;
        let stream = StreamId(fields.u128()?);
        let partition = PartitionId { stream, index: PartitionIndex(fields.u32()?) };
        let epoch = Epoch::from_packed(fields.u64()?);
        let body = match kind {
            1 => Body::Begin(Box::new(decode_begin(fields)?)),
            2 => Body::Begun {
                last: decode_point(fields)?,
                committed: decode_point(fields)?,
                log_start: Offset(fields.u64()?),
                has_lost_end: fields.u8()? != 0,
            },
            3 => Body::Refused {
                promised: Epoch::from_packed(fields.u64()?),
                descriptor: match decode_bytes(fields)? {
                    [] => None,
                    known => Some(Box::new(Descriptor::decode(known)?)),
                },
            },
            4 => Body::Unable(decode_unable(fields)?),
            5 => {
                let number = fields.u64()?;
                let committed = decode_point(fields)?;
                let log_start = Offset(fields.u64()?);
                let wants_report = fields.u8()? != 0;
                let entries = decode_entries(fields, bodies)?;
                Body::Append(Append { number, entries, committed, log_start, wants_report })
            }
            6 => Body::Report { number: fields.u64()?, durable: decode_point(fields)? },
            7 => Body::Missing { number: fields.u64()?, has: decode_point(fields)? },
            8 => Body::Fetch { after: decode_point(fields)?, until: decode_point(fields)? },
            9 => Body::Fetched(decode_entries(fields, bodies)?),
            10 => Body::Reset {
                number: fields.u64()?,
                reset: Reset {
                    to: decode_point(fields)?,
                    producers: fields.list(PRODUCER_ENTRY_BYTES, decode_producer)?,
                },
            },
            11 => Body::Compaction(Box::new(CompactionState::decode(fields)?)),
            other => return Err(fields.refuse("kind", u64::from(other))),
        };
        Ok(Message { partition, epoch, body })
    }
}

impl Body {
    fn kind(&self) -> u8 {
        match self {
            Body::Begin(_) => 1,
            Body::Begun { .. } => 2,
            Body::Refused { .. } => 3,
            Body::Unable(_) => 4,
            Body::Append(_) => 5,
            Body::Report { .. } => 6,
            Body::Missing { .. } => 7,
            Body::Fetch { .. } => 8,
            Body::Fetched(_) => 9,
            Body::Reset { .. } => 10,
            Body::Compaction(_) => 11,
        }
    }
}

/// Encodes messages as one frame, without copying their entries.
pub fn encode_frame(messages: Vec<Message>) -> Vec<Bytes> {
    let mut heads = FieldVec::default();
    heads.u32(0);
    heads.count(messages.len());
    messages.iter().for_each(|message| message.encode_head(&mut heads));
    let heads_bytes = u32::try_from(heads.bytes.len() - 4).expect("a frame is far shorter");
    heads.bytes[..4].copy_from_slice(&heads_bytes.to_le_bytes());
    let mut frame = vec![Bytes::from(heads.bytes)];
    for message in messages {
        if let Body::Append(Append { entries, .. }) | Body::Fetched(entries) = message.body {
            frame.extend(entries.parts);
        }
    }
    frame
}

/// Decodes a frame. The entries are slices of it.
pub fn decode_frame(frame: &Bytes) -> Result<Vec<Message>, FormatError> {
    let heads_bytes = FieldReader::at(frame, 0, WHAT).u32()? as usize;
    let heads = FieldReader::at(frame, 4, WHAT).raw(heads_bytes)?;
    let mut bodies = frame.slice(4 + heads_bytes..);
    let mut fields = FieldReader::at(heads, 0, WHAT);
    let messages = fields.list(HEAD_BYTES_MIN, |fields| Message::decode(fields, &mut bodies))?;
    fields.end()?;
    match bodies.len() {
        0 => Ok(messages),
        left => Err(fields.refuse("bytes after the last entry", left as u64)),
    }
}

fn encode_point(fields: &mut FieldVec, point: &LogPoint) {
    fields.u64(point.epoch.packed());
    fields.u64(point.end.0);
}

fn decode_point(fields: &mut FieldReader<'_>) -> Result<LogPoint, FormatError> {
    Ok(LogPoint::new(Epoch::from_packed(fields.u64()?), Offset(fields.u64()?)))
}

fn encode_bytes(fields: &mut FieldVec, bytes: &[u8]) {
    fields.count(bytes.len());
    fields.raw(bytes);
}

fn decode_bytes<'a>(fields: &mut FieldReader<'a>) -> Result<&'a [u8], FormatError> {
    let bytes = fields.u32()? as usize;
    fields.raw(bytes)
}

fn encode_entries(fields: &mut FieldVec, entries: &Entries) {
    encode_point(fields, &entries.before);
    let Some(marks) = &entries.marks else { return fields.count(entries.bytes()) };
    fields.count(entries.bytes() | HAS_MARKS as usize);
    marks.encode(fields);
}

fn decode_entries(
    fields: &mut FieldReader<'_>,
    bodies: &mut Bytes,
) -> Result<Entries, FormatError> {
    let before = decode_point(fields)?;
    let size = fields.u32()?;
    let marks = (size & HAS_MARKS != 0).then(|| Marks::decode(fields).map(Box::new)).transpose()?;
    let bytes = (size & !HAS_MARKS) as usize;
    if bytes > bodies.len() {
        return Err(fields.refuse("entries", bytes as u64));
    }
    let parts = if bytes == 0 { Vec::new() } else { vec![bodies.split_to(bytes)] };
    parts.iter().try_for_each(|entries| check_entries(before, entries))?;
    Ok(Entries { before, parts, marks })
}

/// Checks that `entries` are valid batches and markers that continue from `before` without a gap.
fn check_entries(mut before: LogPoint, entries: &[u8]) -> Result<(), FormatError> {
    let mut at = 0;
    while at < entries.len() {
        let header = BatchHeader::decode(&entries[at..])?;
        header.check_payload(&entries[at..])?;
        let BatchStamp { base_offset, epoch, .. } = header.stamp;
        let is_next = match header.kind {
            BatchKind::Marker => epoch > before.epoch,
            BatchKind::Records => epoch == before.epoch,
        };
        if base_offset != before.end || !is_next {
            let fields = FieldReader::at(entries, at, WHAT);
            return Err(fields.refuse("entry out of order", base_offset.0));
        }
        before = LogPoint::new(epoch, header.next_offset());
        at += header.total_bytes();
    }
    Ok(())
}

fn encode_begin(fields: &mut FieldVec, begin: &Begin) {
    encode_bytes(fields, begin.name.stream.as_str().as_bytes());
    fields.u32(begin.name.index.0);
    encode_bytes(fields, &begin.descriptor.encode());
    encode_settings(fields, &begin.settings);
}

fn decode_begin(fields: &mut FieldReader<'_>) -> Result<Begin, FormatError> {
    let name = String::from_utf8_lossy(decode_bytes(fields)?).into_owned();
    let stream = StreamName::new(name).map_err(|source| fields.refuse_name(source))?;
    let name = PartitionName { stream, index: PartitionIndex(fields.u32()?) };
    let descriptor = Descriptor::decode(decode_bytes(fields)?)?;
    let settings = decode_settings(fields)?;
    Ok(Begin { name, descriptor, settings })
}

fn decode_node(fields: &mut FieldReader<'_>) -> Result<NodeId, FormatError> {
    let node = fields.u32()?;
    NodeId::new(node).ok_or_else(|| fields.refuse("node", u64::from(node)))
}

fn decode_unable(fields: &mut FieldReader<'_>) -> Result<Unable, FormatError> {
    match fields.u8()? {
        0 => Ok(Unable::NotBegun),
        1 => Ok(Unable::NotThere),
        2 => Ok(Unable::Offline),
        3 => Ok(Unable::Busy),
        other => Err(fields.refuse("reason", u64::from(other))),
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::NameError;
    use palisade_engine_format::{Member, Policy, Producer, ProducerEntry, ReplicaSet, WallTime};
    use proptest::prelude::*;

    use super::*;

    fn point(term: u32, end: u64) -> LogPoint {
        LogPoint::new(Epoch::promise_of(term), Offset(end))
    }

    fn marker(at: LogPoint) -> Bytes {
        let stamp = BatchStamp { base_offset: at.end, epoch: at.epoch, ..BatchStamp::default() };
        let mut bytes = vec![0; 80];
        BatchHeader::write_marker(&mut bytes, &[], &stamp);
        bytes.into()
    }

    fn messages() -> Vec<Message> {
        let member = Member { node: NodeId::STANDALONE, storage: StorageId(9) };
        let descriptor = Descriptor {
            term: 7,
            set: ReplicaSet { members: vec![member], ack_quorum: 1 },
            seal_sets: Vec::new(),
            policy: Policy::SelfElect,
            loss_generation: 0,
            successors: vec![NodeId::STANDALONE],
        };
        let settings = StoredSettings {
            segment_bytes: 1 << 20,
            first_segment_bytes: 1 << 16,
            retention_bytes: Some(5),
            retention_age: None,
        };
        let name = "orders/3".parse().unwrap();
        let entries = |terms: &[u32]| {
            Entries::new(point(6, 12), terms.iter().map(|term| marker(point(*term, 12))).collect())
        };
        let append = |number, terms: &[u32]| {
            let committed = point(5, 11);
            let log_start = Offset(2);
            Append {
                number,
                entries: entries(terms),
                committed,
                log_start,
                wants_report: number == 2,
            }
        };
        let last = point(6, 12);
        let committed = point(5, 11);
        let log_start = Offset(3);
        let remembered = ProducerEntry {
            producer: Producer { id: 8, epoch: 1, sequence: 40 },
            base_offset: Offset(9),
            records: 3,
            append_time: WallTime(77),
            epoch: last.epoch,
        };
        let bodies = vec![
            Body::Begin(Box::new(Begin { name, descriptor: descriptor.clone(), settings })),
            Body::Begun { last, committed, log_start, has_lost_end: true },
            Body::Refused {
                promised: Epoch::promise_of(9),
                descriptor: Some(Box::new(descriptor)),
            },
            Body::Refused { promised: Epoch::promise_of(9), descriptor: None },
            Body::Unable(Unable::Busy),
            Body::Append(append(1, &[7])),
            Body::Append(append(2, &[])),
            Body::Report { number: 4, durable: last },
            Body::Missing { number: 5, has: committed },
            Body::Fetch { after: committed, until: last },
            Body::Fetched(entries(&[9])),
            Body::Reset { number: 6, reset: Reset { to: last, producers: vec![remembered] } },
        ];
        let id = |index| PartitionId { stream: StreamId(77), index: PartitionIndex(index) };
        let message = |(index, body)| Message {
            partition: id(index),
            epoch: Epoch::named(7, NodeId::STANDALONE),
            body,
        };
        (0..).zip(bodies).map(message).collect()
    }

    fn frame() -> Bytes {
        encode_frame(messages()).concat().into()
    }

    #[test]
    fn every_message_round_trips_in_one_frame() {
        assert_eq!(decode_frame(&frame()).unwrap(), messages());
        assert!(!is_hello(&frame()));
    }

    #[test]
    fn hello_identifies_a_replica_connection() {
        let hello = Hello { cluster: 3, node: NodeId::STANDALONE, storage: StorageId(4) };

        let frame = hello.encode();

        assert!(is_hello(&frame));
        assert_eq!(Hello::decode(&frame), Ok(hello));
        assert!(Hello::decode(&frame[..frame.len() - 1]).is_err());
    }

    #[test]
    fn hello_of_a_later_version_is_read_as_far_as_it_is_known() {
        let hello = Hello { cluster: 3, node: NodeId::STANDALONE, storage: StorageId(4) };
        let mut frame = [&hello.encode()[..], b"a later field"].concat();
        assert!(Hello::decode(&frame).is_err());

        frame[MAGIC.len()] = VERSION + 1;

        assert_eq!(Hello::decode(&frame), Ok(hello));
    }

    #[test]
    fn entries_that_do_not_follow_each_other_are_refused() {
        let frame = |terms: &[u32]| {
            let parts = terms.iter().map(|term| marker(point(*term, 12))).collect();
            let body = Body::Fetched(Entries::new(point(6, 12), parts));
            let message = Message { body, ..messages().remove(0) };
            Bytes::from(encode_frame(vec![message]).concat())
        };

        assert!(decode_frame(&frame(&[7, 8])).is_ok());
        assert!(decode_frame(&frame(&[8, 7])).is_err());
        assert!(decode_frame(&frame(&[6])).is_err());
    }

    #[test]
    fn invalid_name_reports_its_cause() {
        let mut fields = FieldVec::default();
        encode_bytes(&mut fields, b"a/b");

        let refused = decode_begin(&mut FieldReader::at(&fields.bytes, 0, WHAT)).unwrap_err();

        let source = Box::new(NameError::Character { character: '/' });
        assert_eq!(refused, FormatError::Name { what: WHAT, source });
    }

    proptest! {
        #[test]
        fn damaged_frames_are_refused_and_never_panic(
            at: prop::sample::Index, with: u8, cut: prop::sample::Index,
        ) {
            let mut bytes = frame().to_vec();
            let short = Bytes::copy_from_slice(&bytes[..cut.index(bytes.len())]);
            prop_assert!(decode_frame(&short).is_err());
            let place = at.index(bytes.len());
            bytes[place] = with;
            let _ = decode_frame(&bytes.into());
        }
    }
}
