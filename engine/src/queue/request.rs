//! The requests to a queue's task, and their results.

use std::time::Duration;

use tokio::sync::oneshot::Sender;

use super::machine::{QueueStats, Settlement};
use super::receipt::Receipt;
use crate::format::{RecordBatch, StoredRecord};
use crate::id::Offset;

/// The most records that one call receives. It also stops at about 1 MiB.
pub const RECEIVE_RECORDS_MAX: usize = 1024;

/// A record that is locked for one consumer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Delivery {
    /// The receipt that settles the record.
    pub receipt: Receipt,
    /// The number of this delivery, from 1.
    pub deliveries: u32,
    /// The record, which shares the shard's memory.
    pub record: StoredRecord,
}

/// Dead records, ready to be appended to a dead-letter stream.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DeadLetters {
    /// The records, with headers for their reason, their deliveries and their origin.
    pub batch: RecordBatch,
    pub(super) offsets: Vec<u64>,
}

#[derive(Debug)]
pub(super) enum Request {
    Receive {
        records_max: usize,
        reply: Sender<Vec<Delivery>>,
    },
    /// The reply says whether a record is ready.
    WaitReady {
        wait: Duration,
        reply: Sender<bool>,
    },
    /// The reply lists the stale receipts.
    Settle {
        receipts: Vec<Receipt>,
        how: Settlement,
        reply: Sender<Vec<Receipt>>,
    },
    Stats(Sender<QueueStats>),
    DeadLetters(Sender<DeadLetters>),
    Forwarded {
        offsets: Vec<u64>,
        reply: Sender<()>,
    },
    /// The reply counts the revived records.
    Redrive(Sender<u64>),
    NoteRedriven {
        records: u64,
        end: Offset,
        reply: Sender<()>,
    },
}
