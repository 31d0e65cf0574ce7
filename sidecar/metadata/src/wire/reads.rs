//! The parts of the data port's messages for reads, subscriptions and the transfers of backups.

#![expect(missing_docs, reason = "internal to the sidecar")]

use std::collections::BTreeSet;

use palisade_engine::groups::CommitOrder;
use palisade_engine::id::PartitionId;
use palisade_engine::{Epoch, LogBounds, Offset};
use palisade_engine_format::EpochStart;
use serde::{Deserialize, Serialize};

use super::data::{ReadAnswer, Watermarks};

/// The most epochs in one response, which keeps it below the limit of a head. Older epochs are left
/// out, as if they had been trimmed.
const EPOCHS_MAX: usize = 100_000;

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

/// The answer to one of the calls with which a backup takes its cut.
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
    pub partition: PartitionId,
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
    pub answer: Option<ReadAnswer>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guarantee {
    /// The owner serves the read, and confirms that it is still the owner before it reports the end
    /// of the log.
    Complete,
    /// The same, but the response has the log's bounds instead unless this is its newest epoch.
    InEpoch(u64),
    /// Any replica serves the records that it knows to be committed.
    Stale,
}

/// The engine's [`LogBounds`].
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
    use crate::wire::data::{Request, Response};
    use crate::wire::encode;

    #[test]
    fn bounds_survive_the_conversion_to_those_of_the_engine() {
        let watermarks = Watermarks { log_start: 1, durable: 3, committed: 2, log_end: 4 };
        let bounds = Bounds { watermarks, epochs: vec![(5, 6)], loss_generation: 7 };

        assert_eq!(Bounds::of(&bounds.to_log()), bounds);
    }

    #[test]
    fn transfers_keep_their_bytes() {
        let partition = PartitionId::new(7, 3);
        let bytes = |transfer| encode(&Request::Transfer { partition, transfer });

        assert_eq!(bytes(Transfer::ExportRaw { from: 5, bytes_max: 6 }), [14, 4, 7, 3, 2, 5, 6]);
        assert_eq!(bytes(Transfer::StableOffset), [14, 4, 7, 3, 3]);
        assert_eq!(bytes(Transfer::HoldCommits { length_ms: 5 }), [14, 4, 7, 3, 4, 5]);
        let held = CutAnswer::Held { mark: 4, unfinished: ["s".to_owned()].into() };
        assert_eq!(encode(&Response::Cut(held)), [14, 3, 1, 4, 1, 1, b's']);
    }
}
