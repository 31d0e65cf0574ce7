//! The data port's calls on queues and consumer groups, and their results.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::id::PartitionId;
use palisade_engine::queue::{Receipt, Settlement};
use serde::{Deserialize, Serialize};

use crate::millis::millis;
use crate::state::QueueConfig;

/// The most receipts in one request, and the most positions in one response.
pub const LIST_MAX: usize = 4096;

pub(crate) type ReceiptBytes = [u8; Receipt::BYTES];

/// A request from a client to a partition's owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct ConsumerRequest {
    pub partition: PartitionId,
    pub call: ConsumerCall,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum ConsumerCall {
    Queue(QueueCall),
    /// Goes to the partition that stores the groups.
    Groups(GroupCall),
    /// Creates the stream that stores the groups of this partition's stream.
    CreateGroups,
    /// Asks a Kafka group's coordinator whether the group has members that read the stream.
    HasKafkaMembers {
        group: String,
        stream: String,
    },
    /// Asks whether Kafka's clients manage this partition's stream.
    IsKafkaTopic,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum QueueCall {
    Receive { records_max: u32 },
    WaitReady { wait_ms: u32 },
    Settle { receipts: Vec<ReceiptBytes>, how: WireSettlement },
    Status,
    Redrive,
    NoteRedriven { records: u64, end: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum WireSettlement {
    Acknowledge,
    Release,
    Reject,
    Return,
    Extend { by_ms: Option<u64> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum GroupCall {
    Join { group: String, partitions: Vec<u32> },
    Commit { group: String, generation: u64, offsets: Vec<(u32, u64)> },
    Reset { group: String, offsets: Vec<(u32, u64)> },
    Delete { group: String },
    Positions { group: Option<String>, after: Option<(String, u32)> },
    Store { group: String, offsets: Vec<(u32, Option<StoredOffset>)> },
    Load { group: String, after: Option<u32> },
    StoreWithEpochs { group: String, offsets: Vec<(u32, Option<StoredOffset>)>, epochs: Epochs },
    LoadWithEpochs { group: String, after: Option<u32> },
}

impl GroupCall {
    /// Returns whether the call stores or loads leader epochs, which release 0.4.0 cannot.
    #[must_use]
    pub fn has_epochs(&self) -> bool {
        matches!(self, GroupCall::StoreWithEpochs { .. } | GroupCall::LoadWithEpochs { .. })
    }
}

/// The [epoch](StoredOffset::epoch) of each offset that has one, by partition.
pub type Epochs = BTreeMap<u32, u64>;

/// A node's response to a call that has succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum ConsumerResponse {
    Done,
    /// The values follow the head back to back, and have this CRC-32.
    Deliveries {
        records: Vec<DeliveryHead>,
        values_crc: u32,
    },
    IsReady(bool),
    Settled {
        stale: Vec<ReceiptBytes>,
    },
    Status {
        counts: QueueCounts,
        config: QueueConfig,
        redriven_end: u64,
    },
    Redriven {
        records: u64,
    },
    Joined {
        generation: u64,
        offsets: Vec<Option<u64>>,
    },
    Positions(Vec<GroupPosition>),
    Loaded {
        offsets: Vec<(u32, StoredOffset)>,
        /// The partition after which the next page starts, unless this is the last page.
        after: Option<u32>,
    },
    HasKafkaMembers(bool),
    IsKafkaTopic(bool),
    LoadedWithEpochs {
        offsets: Vec<(u32, StoredOffset)>,
        after: Option<u32>,
        epochs: Epochs,
    },
}

/// A delivered record without its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct DeliveryHead {
    pub receipt: ReceiptBytes,
    pub deliveries: u32,
    pub append_time_us: u64,
    pub timestamp_us: u64,
    pub key: Option<Vec<u8>>,
    pub headers: Vec<(String, Vec<u8>)>,
    pub value_bytes: u32,
}

/// The number of a queue's records in each state. It is sent as it is, so a new field needs a new
/// wire version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QueueCounts {
    /// Records that wait for a consumer.
    pub ready: u64,
    /// Records that a consumer has locked.
    pub in_flight: u64,
    /// Records that wait for their delay or their backoff.
    pub delayed: u64,
    /// Dead records that were not redriven, including those in the dead-letter stream.
    pub dead: u64,
    /// The age of the oldest record that is neither acknowledged nor dead.
    pub oldest_age_ms: Option<u64>,
}

/// A group's position in one partition. It is sent as it is, so a new field needs a new wire
/// version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupPosition {
    /// The group's name.
    pub group: String,
    /// The partition's index.
    pub partition: u32,
    /// The next offset to read, or `None` if the group has not committed one.
    pub offset: Option<u64>,
    /// The only generation that may commit.
    pub generation: u64,
}

impl GroupPosition {
    #[doc(hidden)]
    pub fn new(
        group: String,
        partition: u32,
        offset: Option<u64>,
        generation: u64,
    ) -> GroupPosition {
        GroupPosition { group, partition, offset, generation }
    }
}

/// An offset with a broker's own metadata. It is sent as it is, so its epoch travels beside it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoredOffset {
    /// The next offset to read.
    pub offset: u64,
    /// Up to 4,096 bytes that Palisade does not interpret.
    pub metadata: Vec<u8>,
    /// The packed epoch in which the consumer has read up to the offset. A load returns it only if
    /// it fits the partition's log. A node of release 0.4.0 or earlier does not store it.
    #[serde(skip)]
    pub epoch: Option<u64>,
}

impl StoredOffset {
    /// Pairs an offset with its metadata, which may be empty.
    #[must_use]
    pub fn new(offset: u64, metadata: Vec<u8>) -> StoredOffset {
        StoredOffset { offset, metadata, epoch: None }
    }
}

impl QueueCounts {
    #[doc(hidden)]
    pub fn of(stats: palisade_engine::queue::QueueStats) -> QueueCounts {
        let oldest_age_ms = stats.oldest_age.map(millis);
        let ready = stats.ready;
        let in_flight = stats.in_flight;
        let delayed = stats.delayed;
        let dead = stats.dead;
        QueueCounts { ready, in_flight, delayed, dead, oldest_age_ms }
    }

    /// Adds the counts of another partition.
    #[doc(hidden)]
    pub fn add(&mut self, other: QueueCounts) {
        self.ready = self.ready.saturating_add(other.ready);
        self.in_flight = self.in_flight.saturating_add(other.in_flight);
        self.delayed = self.delayed.saturating_add(other.delayed);
        self.dead = self.dead.saturating_add(other.dead);
        self.oldest_age_ms = self.oldest_age_ms.max(other.oldest_age_ms);
    }
}

#[expect(missing_docs, reason = "internal to the sidecar")]
impl WireSettlement {
    /// Returns `None` for a settlement that this version cannot express.
    pub fn of(how: Settlement) -> Option<WireSettlement> {
        Some(match how {
            Settlement::Acknowledge => WireSettlement::Acknowledge,
            Settlement::Release => WireSettlement::Release,
            Settlement::Reject => WireSettlement::Reject,
            Settlement::Return => WireSettlement::Return,
            Settlement::Extend(by) => WireSettlement::Extend { by_ms: by.map(millis) },
            _ => return None,
        })
    }

    pub fn settlement(self) -> Settlement {
        match self {
            WireSettlement::Acknowledge => Settlement::Acknowledge,
            WireSettlement::Release => Settlement::Release,
            WireSettlement::Reject => Settlement::Reject,
            WireSettlement::Return => Settlement::Return,
            WireSettlement::Extend { by_ms } => {
                Settlement::Extend(by_ms.map(Duration::from_millis))
            }
        }
    }
}
