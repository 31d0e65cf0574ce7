//! The data port's messages of wire version 14: stale reads, shared reads, and reads that notice a
//! loss.
//!
//! Their frames have the layout in `data.rs`. Only [`ResponseV14`] is sent in this version; any
//! other response has the version that introduced it.

#![expect(missing_docs, reason = "internal to the sidecar")]

use std::collections::BTreeSet;

use palisade_engine::groups::CommitOrder;
use palisade_engine::{Epoch, LogBounds, Offset};
use palisade_engine_format::EpochStart;
use serde::{Deserialize, Serialize};

use super::consumers::{ConsumerCall, ConsumerRequest};
use super::data::{ReadAnswer, ReadRequest, Watermarks};
use super::encoded::BatchFormat;
use super::session::PartitionKey;
use super::version::{VERSION_14, VERSION_18};

/// The most epochs in one response, which keeps it below the limit of a head. Older epochs are left
/// out, as if they had been trimmed.
const EPOCHS_MAX: usize = 100_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestV14<C = ConsumerCall> {
    /// Asks for a log's bounds. Any replica answers a stale request.
    Bounds {
        partition: PartitionKey,
        is_stale: bool,
    },
    Read {
        request: ReadRequest,
        guarantee: Guarantee,
    },
    /// A call on groups that says where it comes from.
    WithOrigin {
        origin: Origin,
        request: ConsumerRequest<C>,
    },
    ReadShared(SharedRead),
    Transfer {
        partition: PartitionKey,
        transfer: Transfer,
    },
}

/// A call of [`palisade_engine::transfer`]. Batches follow the head as they are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transfer {
    Export {
        from: u64,
        bytes_max: u32,
    },
    Import {
        start: u64,
    },
    ExportRaw {
        from: u64,
        bytes_max: u32,
    },
    StableOffset,
    /// A call to a coordinator of transactions. A length of 0 ends the hold.
    HoldCommits {
        length_ms: u32,
    },
}

impl Transfer {
    /// Returns the wire version that the node must support.
    pub fn version(self) -> u8 {
        match self {
            Transfer::Export { .. } | Transfer::Import { .. } => VERSION_14,
            _ => VERSION_18,
        }
    }
}

/// The answer to one of the calls with which a backup takes its cut (version 18).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CutAnswer {
    StableOffset(Option<u64>),
    Held { mark: u64, unfinished: BTreeSet<String> },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The session of the consumer for which a broker makes the call.
    pub session: Option<u64>,
    order: Option<[u64; 3]>,
}

impl Origin {
    pub fn set_order(&mut self, order: CommitOrder) {
        self.order = Some([order.writer, order.epoch, order.sequence]);
    }

    pub fn order(self) -> Option<CommitOrder> {
        self.order.map(|[writer, epoch, sequence]| CommitOrder::new(writer, epoch, sequence))
    }
}

/// Changes the connection's subscription, and waits for its next batches. A connection subscribes
/// to one stream, and has one such request in flight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedRead {
    /// Any partition of the stream that the node has.
    pub partition: PartitionKey,
    /// For each partition's index, where to read it from now on, if at all.
    pub changes: Vec<(u32, Option<SharedStart>)>,
    pub wait_ms: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedStart {
    pub from: u64,
    /// The packed epoch in which the node must own the partition.
    pub epoch: u64,
}

/// One partition's part of a response. The payloads of all parts follow the head in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedPart {
    pub index: u32,
    /// `None` if the partition has left the subscription. A read of its own tells why.
    pub answer: Option<(ReadAnswer, Vec<BatchFormat>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guarantee {
    /// The owner serves the read, and confirms that it is still the owner before it reports the end
    /// of the log. The reads of earlier versions get this.
    Complete,
    /// The same, but the response has the log's bounds instead unless this is its newest epoch.
    InEpoch(u64),
    /// Any replica serves the records that it knows to be committed.
    Stale,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResponseV14 {
    Bounds(Bounds),
    Shared(Vec<SharedPart>),
    /// The marks `purged`, `cleaned` and `horizon`.
    Exported([u64; 3]),
    Cut(CutAnswer),
}

/// The engine's [`LogBounds`]. An older node reports no epochs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub watermarks: Watermarks,
    /// Each packed epoch with its first offset.
    pub epochs: Vec<(u64, u64)>,
    pub loss_generation: u64,
}

impl Bounds {
    pub fn of(log: &LogBounds) -> Bounds {
        let marks = log.watermarks;
        let [log_start, durable, committed, log_end] =
            [marks.log_start, marks.durable, marks.committed, marks.log_end].map(|it| it.0);
        let newest = &log.epochs[log.epochs.len().saturating_sub(EPOCHS_MAX)..];
        Bounds {
            watermarks: Watermarks { log_start, durable, committed, log_end },
            epochs: newest.iter().map(|it| (it.epoch.packed(), it.start.0)).collect(),
            loss_generation: log.loss_generation,
        }
    }

    pub fn to_log(&self) -> LogBounds {
        let marks = self.watermarks;
        let [log_start, durable, committed, log_end] =
            [marks.log_start, marks.durable, marks.committed, marks.log_end].map(Offset);
        let start =
            |it: &(u64, u64)| EpochStart { epoch: Epoch::from_packed(it.0), start: Offset(it.1) };
        LogBounds::new(
            palisade_engine::Watermarks { log_start, durable, committed, log_end },
            self.epochs.iter().map(start).collect(),
            self.loss_generation,
        )
    }

    pub fn epoch(&self) -> Option<u64> {
        self.epochs.last().map(|(epoch, _start)| *epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode_as;

    #[test]
    fn messages_keep_their_bytes() {
        let partition = PartitionKey { stream: 7, index: 3 };
        let request = ReadRequest { partition, from: 4, bytes_max: 5, wait_ms: 6 };
        let call = ConsumerRequest { partition, call: ConsumerCall::CreateGroups };
        let watermarks = Watermarks { log_start: 1, durable: 3, committed: 2, log_end: 4 };
        let bounds = Bounds { watermarks, epochs: vec![(5, 6)], loss_generation: 7 };

        let requests = [
            RequestV14::Bounds { partition, is_stale: true },
            RequestV14::Read { request, guarantee: Guarantee::InEpoch(9) },
            RequestV14::WithOrigin {
                origin: Origin { session: Some(8), order: Some([4, 5, 6]) },
                request: call,
            },
        ];

        let expected: [&[u8]; 3] =
            [&[14, 0, 7, 3, 1], &[14, 1, 7, 3, 4, 5, 6, 1, 9], &[14, 2, 1, 8, 1, 4, 5, 6, 7, 3, 2]];
        assert_eq!(requests.map(|request| encode_as(14, &request)), expected);
        assert_eq!(Bounds::of(&bounds.to_log()), bounds);
        assert_eq!(encode_as(14, &ResponseV14::Bounds(bounds)), [14, 0, 1, 3, 2, 4, 1, 5, 6, 7]);
    }

    #[test]
    fn transfers_keep_their_bytes() {
        let partition = PartitionKey { stream: 7, index: 3 };
        let encode =
            |transfer| encode_as(14, &RequestV14::<ConsumerCall>::Transfer { partition, transfer });

        assert_eq!(encode(Transfer::Export { from: 5, bytes_max: 6 }), [14, 4, 7, 3, 0, 5, 6]);
        assert_eq!(encode(Transfer::Import { start: 5 }), [14, 4, 7, 3, 1, 5]);
        assert_eq!(encode(Transfer::ExportRaw { from: 5, bytes_max: 6 }), [14, 4, 7, 3, 2, 5, 6]);
        assert_eq!(encode(Transfer::StableOffset), [14, 4, 7, 3, 3]);
        assert_eq!(encode(Transfer::HoldCommits { length_ms: 5 }), [14, 4, 7, 3, 4, 5]);
        let held = CutAnswer::Held { mark: 4, unfinished: ["s".to_owned()].into() };
        assert_eq!(encode_as(14, &ResponseV14::Cut(held)), [14, 3, 1, 4, 1, 1, b's']);
        assert_eq!(encode_as(14, &ResponseV14::Exported([4, 5, 6])), [14, 2, 4, 5, 6]);
    }

    #[test]
    fn shared_reads_keep_their_bytes() {
        let partition = PartitionKey { stream: 7, index: 3 };
        let changes = vec![(4, Some(SharedStart { from: 5, epoch: 6 })), (8, None)];
        let request: RequestV14 =
            RequestV14::ReadShared(SharedRead { partition, changes, wait_ms: 9 });
        let response = ResponseV14::Shared(vec![SharedPart { index: 4, answer: None }]);

        assert_eq!(encode_as(14, &request), [14, 3, 7, 3, 2, 4, 1, 5, 6, 8, 0, 9]);
        assert_eq!(encode_as(14, &response), [14, 1, 1, 4, 0]);
    }
}
