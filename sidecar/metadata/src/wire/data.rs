//! The data port's requests and responses, and their frame.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the wire version of the message |
//! | 4 | length of the head, little endian |
//! | n | the head: the request's number, and the message's [tag and fields](super::Message) |
//! | rest | the payload, in the format of stored batches; records are never re-encoded |
//!
//! [`Request::WatchNodes`] and [`Response::Nodes`] have only the version, the tag and the fields.

use bytes::{Buf, Bytes};
use palisade_engine::id::PartitionId;
use serde::{Deserialize, Serialize};

use super::codec::{UNNUMBERED_VERSION, write_fields};
use super::consumers::{ConsumerCall, ConsumerRequest, ConsumerResponse};
use super::hello::{Hello, HelloAnswer};
use super::reads::{Bounds, CutAnswer, Guarantee, Origin, SharedPart, SharedRead, Transfer};
use super::session::{MetadataPoint, StreamOwners};
use super::transactions::{
    CoordinatorCall, ParticipantCall, TransactionRequest, TransactionResponse,
};
use super::{HELLO_VERSION, Message, NEWEST_VERSION, OLDEST_VERSION, WireError};
pub use crate::state::position::Watermarks;

/// The number of a request whose response nobody waits for.
pub const UNTRACKED: u64 = 0;
/// The most addresses in one [`Response::Nodes`]. A client needs only one that works.
pub const ADVERTISED_NODES_MAX: usize = 32;
/// The maximum size of a frame's head.
pub const HEAD_BYTES_MAX: usize = 4 << 20;
/// The most batch bytes in one read response, unless the first batch alone is larger.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// The version and the length of the head.
pub const PREFIX_BYTES: usize = 5;

/// Encodes the head of a frame. The payload, if any, follows as further parts.
///
/// # Panics
///
/// If the message exceeds [`HEAD_BYTES_MAX`]. Its lists are bounded where they are built.
#[must_use]
pub fn head(number: u64, message: &impl Message) -> Bytes {
    let mut bytes = Vec::with_capacity(128);
    push_head(&mut bytes, number, message);
    bytes.into()
}

/// Appends the head of a frame to `target`.
///
/// # Panics
///
/// As for [`head`].
pub fn push_head(target: &mut Vec<u8>, number: u64, message: &impl Message) {
    target.push(message.first_byte());
    if message.first_byte() == UNNUMBERED_VERSION {
        return message.write_body(target);
    }
    target.extend_from_slice(&[0; size_of::<u32>()]);
    let start = target.len();
    write_fields(target, &number);
    message.write_body(target);
    let head_bytes = target.len() - start;
    assert!(head_bytes <= HEAD_BYTES_MAX, "a head of {head_bytes} bytes");
    let length = u32::try_from(head_bytes).expect("bounded just above");
    target[start - size_of::<u32>()..start].copy_from_slice(&length.to_le_bytes());
}

/// Splits a frame into its request number, message and payload.
///
/// # Errors
///
/// [`WireError`] if the message is unknown or malformed.
pub fn split<M: Message>(mut frame: Bytes) -> Result<(u64, M, Bytes), WireError> {
    let (number, body, head_end) = split_head(&frame)?;
    let message = M::read_body(frame[0], body)?;
    frame.advance(head_end);
    Ok((number, message, frame))
}

/// Returns the request number of a frame whose message may be unknown.
#[must_use]
pub fn number_of(frame: &[u8]) -> Option<u64> {
    split_head(frame).ok().map(|(number, ..)| number)
}

/// Returns the request number, the message's body, and where the payload starts.
#[inline]
fn split_head(frame: &[u8]) -> Result<(u64, &[u8], usize), WireError> {
    let (&version, rest) = frame.split_first().ok_or(WireError::Empty)?;
    match version {
        UNNUMBERED_VERSION => return Ok((UNTRACKED, rest, frame.len())),
        HELLO_VERSION..=NEWEST_VERSION => {}
        _ => return Err(WireError::UnknownMessage { version }),
    }
    let (length, rest) = rest.split_first_chunk().ok_or(WireError::Closed)?;
    let head_bytes = u32::from_le_bytes(*length) as usize;
    let limit = rest.len().min(HEAD_BYTES_MAX);
    if head_bytes > limit {
        return Err(WireError::TooLarge {
            what: "a head",
            found: head_bytes as u64,
            limit: limit as u64,
        });
    }
    let (number, body) = postcard::take_from_bytes(&rest[..head_bytes])?;
    Ok((number, body, PREFIX_BYTES + head_bytes))
}

/// A request from a client to a node.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum Request {
    /// The first message of a connection.
    Hello(Hello),
    /// Asks to be served by this shard. It must be the first request after the hello, and the
    /// client sends nothing more before the response.
    Attach {
        shard: u32,
    },
    /// Asks for a sign of life, which is a [`Response::Rejected`].
    Ping,
    /// Asks for [`Response::Nodes`] now, and again whenever the addresses change.
    WatchNodes,
    /// Asks for the owners of a stream's partitions.
    Owners {
        stream: String,
    },
    /// Appends the payload as one batch.
    Append(AppendRequest),
    /// Reads committed batches.
    Read {
        request: ReadRequest,
        guarantee: Guarantee,
    },
    ReadShared(SharedRead),
    /// Asks for a log's bounds. Any replica answers a stale request.
    Bounds {
        partition: PartitionId,
        is_stale: bool,
    },
    /// A call on a queue or on consumer groups.
    Consumer(ConsumerRequest),
    /// A call on groups that says where it comes from.
    ConsumerWithOrigin {
        origin: Origin,
        request: ConsumerRequest,
    },
    Transfer {
        partition: PartitionId,
        transfer: Transfer,
    },
    /// It is boxed, so that other requests stay small.
    Transaction(Box<TransactionRequest>),
}

impl Request {
    /// Returns the wire version that the node must have.
    #[must_use]
    pub fn needed_version(&self) -> u8 {
        let is_new = match self {
            Request::Consumer(request) | Request::ConsumerWithOrigin { request, .. } => {
                match &request.call {
                    ConsumerCall::HasKafkaMembers { .. } | ConsumerCall::IsKafkaTopic => true,
                    ConsumerCall::Groups(call) => call.has_epochs(),
                    ConsumerCall::Queue(_) | ConsumerCall::CreateGroups => false,
                }
            }
            Request::Transfer { transfer, .. } => {
                !matches!(transfer, Transfer::Export { .. } | Transfer::Import { .. })
            }
            Request::Transaction(request) => match &**request {
                TransactionRequest::Coordinator(_, call) => {
                    matches!(call, CoordinatorCall::Abort { .. } | CoordinatorCall::Assign { .. })
                }
                TransactionRequest::Participant(_, ParticipantCall::Store { call, .. }) => {
                    call.has_epochs()
                }
                _ => false,
            },
            _ => false,
        };
        if is_new { NEWEST_VERSION } else { OLDEST_VERSION }
    }
}

/// Appends the payload as one batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendRequest {
    /// The partition.
    pub partition: PartitionId,
    /// The number of records in the payload.
    pub records: u32,
    /// The CRC-32 of the payload, computed by the client.
    pub payload_crc: u32,
    /// When the append is acknowledged.
    pub durability: Durability,
    /// Append only if this is the log's end offset.
    pub expected_offset: Option<u64>,
    /// The client's timestamp in microseconds since the Unix epoch, or 0 if unknown.
    pub client_time_us: u64,
    /// The producer and sequence number, for deduplication.
    pub producer: Option<Producer>,
    /// Whether the batch has never been sent before, by any process.
    pub is_first_try: bool,
    /// The byte of the payload's encoding.
    pub encoding: u8,
}

/// Identifies a batch for deduplication: producer id, producer epoch and sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Producer {
    /// The producer id. It must be unique and not 0, so choose it at random.
    pub id: u64,
    /// The producer epoch. A later epoch fences the earlier ones.
    pub epoch: u32,
    /// The batch's sequence number within the producer epoch, from 0.
    pub sequence: u64,
}

/// The point at which an append is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Durability {
    /// The batch is in the owner's memory.
    Accepted,
    /// The owner has synced the batch.
    Local,
    /// The ack quorum of replicas has synced the batch, and the lease was checked again.
    #[default]
    Committed,
}

/// Reads committed batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadRequest {
    /// The partition.
    pub partition: PartitionId,
    /// The first offset to read. The first batch may start below it.
    pub from: u64,
    /// The approximate size limit. At least one batch is returned, if there is one.
    pub bytes_max: u32,
    /// How long to wait for a record, in milliseconds, or 0 to return at once.
    pub wait_ms: u32,
}

/// A response from a node to a client.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum Response {
    /// The result of the handshake.
    Hello(HelloAnswer),
    /// The node's number of shards. If the connection could not move, it still serves everything.
    Attached {
        shards: u32,
    },
    /// The data addresses of other nodes, so that a client still reaches the cluster after nodes
    /// move. A node knows them only in a cluster with replicated streams.
    Nodes(Vec<String>),
    Owners(StreamOwners),
    /// The batch has reached the requested durability.
    Appended(Appended),
    /// The batches, whose records are in the frame's payload.
    Read(ReadAnswer),
    Shared(Vec<SharedPart>),
    Bounds(Bounds),
    Consumer(ConsumerResponse),
    /// The marks `purged`, `cleaned` and `horizon`. The batches are in the frame's payload.
    Exported([u64; 3]),
    Cut(CutAnswer),
    Transaction(TransactionResponse),
    /// The request failed.
    Failed(DataError),
    /// A refusal that every release can read. It answers a ping, and an unknown request.
    Rejected(DataError),
}

/// The acknowledgement of an appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub base_offset: u64,
    /// The number of records in the batch.
    pub records: u32,
    /// The packed epoch in which the batch was appended.
    pub epoch: u64,
    /// The server's append time, in microseconds since the Unix epoch.
    pub append_time_us: u64,
}

/// The response to a read. The batches' payloads follow the head back to back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadAnswer {
    /// One entry per batch.
    pub batches: Vec<BatchHead>,
    /// The offset at which to continue reading.
    pub next_offset: u64,
    /// The partition's watermarks at the time of the response.
    pub watermarks: Watermarks,
    /// The time since the node last heard from the metadata majority, in milliseconds.
    pub metadata_age_ms: u64,
    /// One entry per batch.
    pub formats: Vec<BatchFormat>,
}

/// How to decode a batch that was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchFormat {
    /// The byte of the payload's encoding.
    pub encoding: u8,
    /// The client's timestamp in microseconds since the Unix epoch, or 0 if unknown.
    pub client_time_us: u64,
}

/// The header of a batch that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchHead {
    /// The offset of the batch's first record.
    pub base_offset: u64,
    /// The number of records in the batch.
    pub records: u32,
    /// The packed epoch in which the batch was appended.
    pub epoch: u64,
    /// The server's append time, in microseconds since the Unix epoch.
    pub append_time_us: u64,
    /// The length of the batch's payload.
    pub payload_bytes: u32,
    /// The CRC-32 of the batch's payload.
    pub payload_crc: u32,
}

/// A node's reason for refusing a request. Nothing was written, unless the variant says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum DataError {
    /// The partition has another owner, or none. Look up the owner again.
    #[error("this node does not own the partition")]
    NotOwner,
    /// The node's lease has expired, and the stream is `fail-closed`.
    #[error("the owner's lease has expired")]
    LeaseExpired,
    /// The owner's epoch has ended, because a higher epoch was promised.
    #[error("fenced: epoch {promised:x} is promised")]
    Fenced {
        /// The packed epoch that was promised.
        promised: u64,
    },
    /// The node is applying backpressure. Retry later.
    #[error("busy; retry in {retry_after_ms} ms")]
    Busy {
        /// The suggested delay.
        retry_after_ms: u64,
    },
    /// The batch is too large. Split it.
    #[error("the batch has {bytes} bytes; at most {bytes_max} are allowed")]
    BatchTooLarge {
        /// The actual size.
        bytes: u64,
        /// The maximum size.
        bytes_max: u64,
    },
    /// The batch has no records.
    #[error("the batch has no records")]
    EmptyBatch,
    /// The payload does not match the record count or the checksum in its header.
    #[error("malformed: {reason}")]
    Malformed {
        /// A human-readable description.
        reason: String,
    },
    /// The log does not end at the append's expected offset.
    #[error("expected offset {expected}; the log ends at {log_end}")]
    OffsetMismatch {
        /// The expected offset.
        expected: u64,
        /// The log's end offset.
        log_end: u64,
    },
    /// The owner's disk is full. Retry after space is freed.
    #[error("the disk is full: {available_bytes} bytes left")]
    DiskFull {
        /// The free space.
        available_bytes: u64,
    },
    /// The replica rejects appends until it is reopened and verified. Another replica may become
    /// the owner.
    #[error("the partition has stopped: {reason}")]
    Stopped {
        /// A description of the device error that stopped the replica.
        reason: String,
    },
    /// The batch was written, but its epoch ended before the acknowledgement. It may or may not be
    /// in the log.
    #[error("unknown outcome")]
    Unknown,
    /// The records below `log_start` have been deleted.
    #[error("the log starts at {log_start}")]
    BelowLogStart {
        /// The first offset that can be read.
        log_start: u64,
    },
    /// The offset is beyond the committed end of the log.
    #[error("the committed records end at {committed}")]
    BeyondEnd {
        /// The committed end.
        committed: u64,
    },
    /// The stored records are damaged.
    #[error("corrupt: {reason}; the next readable offset is {next_offset}")]
    Corrupt {
        /// A description with the file and position.
        reason: String,
        /// The next readable offset.
        next_offset: u64,
        /// Whether other replicas may have the records. If so, they are being repaired, which
        /// usually takes under a second.
        may_be_mended: bool,
    },
    /// The stream does not exist as of `at`.
    #[error("no such stream as of index {}", at.index)]
    UnknownStream {
        /// The metadata position at which the stream does not exist.
        at: MetadataPoint,
    },
    /// The node could not reach any process that knows the answer. Try another node.
    #[error("unavailable: {reason}")]
    Unavailable {
        /// A description of what the node tried.
        reason: String,
    },
    /// The node is shutting down. Retry after it restarts or fails over.
    #[error("the node is stopping")]
    Stopping,
    /// Earlier batches of the producer are missing. If `got` is below `expected`, the log instead
    /// has a different batch with that sequence number, and `expected` is only a lower bound.
    #[error("expected producer sequence {expected}, but got {got}")]
    OutOfOrder {
        /// The expected sequence number, or 0 if the log has no state for the producer.
        expected: u64,
        /// The sequence number that was sent.
        got: u64,
    },
    /// A later epoch of the producer has appended.
    #[error("the producer is fenced: producer epoch {epoch} has started")]
    ProducerFenced {
        /// The later producer epoch.
        epoch: u32,
    },
    /// The batch is in the log, but was appended too long ago for its offset to be known.
    #[error("sequence {got} was already appended; the oldest one remembered is {oldest}")]
    AlreadyAppended {
        /// The oldest sequence number whose offset is known.
        oldest: u64,
        /// The sequence number that was sent.
        got: u64,
    },
    /// The log has evicted the state of some producers, possibly this one. This attempt was not
    /// appended, but an earlier attempt may have been.
    #[error(
        "the log has evicted producers that appended below offset {below}, so this batch may be a \
         duplicate"
    )]
    ProducerForgotten {
        /// The evicted producers last appended below this offset.
        below: u64,
    },
    /// The node's data port is only for other nodes. Use the protocol of the broker that embeds it.
    #[error("this node does not serve clients on its data port")]
    ClientsRefused,
    /// A queue call has reached a log stream.
    #[error("the stream is not a queue; read it with `consume`, or create one with `--kind queue`")]
    NotAQueue,
    /// A queue cannot be read by offset, and has no consumer groups.
    #[error("the stream is not a log; take records from a queue with `queue receive`")]
    NotALog,
    /// A receipt comes from another queue.
    #[error("the receipt {receipt} belongs to another queue; settle it where it was received")]
    ForeignReceipt {
        /// The first such receipt.
        receipt: String,
    },
    /// The consumer no longer holds a partition of its group. Stop reading, or join again.
    #[error(
        "another consumer has taken over partition {partition}, or the group was reset or deleted, \
         or the partition has lost records"
    )]
    GroupFenced {
        /// The first such partition.
        partition: u32,
    },
    /// The consumer group does not exist.
    #[error("the stream has no such group")]
    UnknownGroup,
    /// A position lies beyond the committed end of its partition.
    #[error(
        "offset {offset} is beyond the end of partition {partition}, which is at {committed}; each \
         partition has its own offsets"
    )]
    PositionBeyondEnd {
        /// The partition.
        partition: u32,
        /// The refused offset.
        offset: u64,
        /// The committed end.
        committed: u64,
    },
    /// The voters did not create the stream that stores a stream's consumer groups.
    #[error(
        "the first consumer group of a stream changes the metadata, which was refused: {reason}"
    )]
    GroupsNotCreated {
        /// The [code](crate::state::Refusal::code) of the voters' refusal.
        code: String,
        /// Its description.
        reason: String,
    },
    /// An argument of a call on a queue or a group is invalid, or a limit was reached.
    #[error("{reason}")]
    Invalid {
        /// The rule that was broken.
        reason: String,
    },
    /// The client's user lacks the right, was deleted, or has got another token.
    #[error("{reason}")]
    Denied {
        /// The user and the missing right.
        reason: String,
    },
    /// A newer producer has the transactional id, or the id was idle for a week and is forgotten.
    /// This producer must stop.
    #[error(
        "the producer is fenced: a newer one has its transactional id, or the id was forgotten"
    )]
    TransactionFenced,
    /// The transaction stayed open for longer than its timeout. The producer may begin another.
    #[error("the transaction was aborted, because it has exceeded its timeout")]
    TransactionExpired,
    /// The transaction has ended, has not begun, or does not include the partition.
    #[error("the producer has no open transaction that includes this partition")]
    TransactionNotOpen,
    /// The previous transaction of this id is decided, but one of its partitions has not learned
    /// that. No other can begin until that partition is back, or its stream is deleted.
    #[error("{reason}")]
    TransactionUnfinished {
        /// The partition, and why it was not reached.
        reason: String,
    },
    /// The voters did not create the stream that stores the transactions.
    #[error("the first transactional producer changes the metadata, which was refused: {reason}")]
    TransactionsNotCreated {
        /// The [code](crate::state::Refusal::code) of the voters' refusal.
        code: String,
        /// Its description.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_comes_out_of_its_frame_uncopied() {
        let payload = Bytes::from_static(b"payload");
        let frame: Vec<u8> = [head(9, &Request::Attach { shard: 2 }), payload].concat();
        let frame = Bytes::from(frame);

        let (request, message, rest) = split::<Request>(frame.clone()).unwrap();

        assert_eq!(request, 9);
        assert_eq!(message, Request::Attach { shard: 2 });
        assert_eq!(rest, "payload");
        assert_eq!(rest.as_ptr(), frame[frame.len() - 7..].as_ptr());
    }

    #[test]
    fn a_head_longer_than_its_frame_is_refused() {
        let mut frame = head(9, &Request::Owners { stream: "s".to_owned() }).to_vec();
        frame[1] += 1;

        assert!(matches!(
            split::<Request>(frame.into()),
            Err(WireError::TooLarge { what: "a head", .. })
        ));
    }
}
