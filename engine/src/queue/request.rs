//! The requests to a queue's task, and their results.

use std::time::Duration;

use palisade_engine_format::id::{Offset, StreamId};
use palisade_engine_format::{RecordBatch, StoredRecord};

use super::machine::{QueueStats, Settlement};
use super::receipt::Receipt;
use crate::keyed::StateError;
use crate::keyed::task::Reply;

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
        /// The monotonic time of the call.
        asked: Duration,
        reply: Reply<Vec<Delivery>>,
    },
    /// The reply says whether a record is ready.
    WaitReady {
        wait: Duration,
        reply: Reply<bool>,
    },
    /// The reply lists the stale receipts.
    Settle {
        receipts: Vec<Receipt>,
        how: Settlement,
        reply: Reply<Vec<Receipt>>,
    },
    Stats(Reply<QueueStats>),
    DeadLetters(Reply<DeadLetters>),
    Forwarded {
        offsets: Vec<u64>,
        reply: Reply<()>,
    },
    /// The reply counts the revived records.
    Redrive(Reply<u64>),
    NoteLetterStream {
        stream: StreamId,
        end: Offset,
        reply: Reply<()>,
    },
    NoteRedriven {
        records: u64,
        end: Offset,
        reply: Reply<()>,
    },
}

impl Request {
    pub(super) fn refuse(self, error: StateError) {
        // The caller may have stopped waiting.
        match self {
            Request::Receive { reply, .. } => drop(reply.send(Err(error))),
            Request::WaitReady { reply, .. } => drop(reply.send(Err(error))),
            Request::Settle { reply, .. } => drop(reply.send(Err(error))),
            Request::Stats(reply) => drop(reply.send(Err(error))),
            Request::DeadLetters(reply) => drop(reply.send(Err(error))),
            Request::Redrive(reply) => drop(reply.send(Err(error))),
            Request::Forwarded { reply, .. }
            | Request::NoteLetterStream { reply, .. }
            | Request::NoteRedriven { reply, .. } => drop(reply.send(Err(error))),
        }
    }
}
