//! The requests that ask about a partition and change none of its records.

use std::ops::Range;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::{Either, select};
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::{ProducerEntry, WallTime, Watermarks};
use palisade_engine_io::disk::DiskSpace;
use palisade_engine_protocol::TransactionTerms;
use palisade_engine_store::{MapSource, PartitionSettings, ReadError};

use super::record::Slot;
use super::request::Reply;
use super::shard::Shard;
use crate::partition::{
    AppendError, CompactionStatus, Compactor, DueList, EpochEnd, Freshness, Isolation, JoinedLog,
    LogBounds, OpenTransaction,
};

/// A question about one partition, with its reply channel.
pub(crate) enum Query {
    Map(Offset, Reply<Option<MapSource>, ReadError>),
    OffsetAt(WallTime, Reply<Offset, ReadError>),
    TimestampCandidates(Offset, WallTime, Reply<Option<Range<Offset>>, ReadError>),
    WaitFor(Offset, Isolation, Reply<Watermarks, ReadError>),
    EpochEnd(Epoch, Reply<Option<EpochEnd>, ReadError>),
    Bounds(Freshness, Reply<LogBounds, ReadError>),
    Confirm(Epoch, Reply<(), ReadError>),
    Settings(Reply<PartitionSettings, ReadError>),
    Compaction(Reply<CompactionStatus, ReadError>),
    UsableSpace(Reply<(Arc<Path>, DiskSpace), ReadError>),
    ProducerEntries(Reply<Vec<ProducerEntry>, ReadError>),
    Ticket(Epoch, Reply<(Epoch, u32), AppendError>),
    TakesData(TransactionTerms, u64, Reply<bool, AppendError>),
    DueAbortList(Reply<Option<DueList>, AppendError>),
    OpenTransactions(Reply<Vec<OpenTransaction>, ReadError>),
}

impl Shard {
    /// Answers a query. Without a reply, the caller sees the partition as closed.
    pub(super) fn query(self: &Rc<Self>, slot: Slot, query: Query) {
        let Some(log) = self.log(slot) else { return };
        match query {
            Query::Map(offset, reply) => {
                self.answer(reply, async move { log.map_source(offset).await });
            }
            Query::OffsetAt(time, reply) => {
                self.answer(reply, async move { log.offset_at(time).await });
            }
            Query::TimestampCandidates(from, time, reply) => {
                self.answer(reply, async move { log.timestamp_candidates(from, time).await });
            }
            Query::WaitFor(offset, isolation, mut reply) => {
                self.context.runtime.spawn(Box::pin(async move {
                    let readable = pin!(log.wait_for(offset, isolation));
                    // Leave no waiter behind if the caller drops its future.
                    let answer = match select(readable, pin!(reply.closed())).await {
                        Either::Left((answer, _)) => answer,
                        Either::Right(_) => return,
                    };
                    drop(reply.send(answer));
                }));
            }
            Query::EpochEnd(epoch, reply) => drop(reply.send(log.epoch_end(epoch))),
            Query::Bounds(freshness, reply) => {
                self.answer(reply, async move { log.bounds(freshness).await });
            }
            Query::Confirm(epoch, reply) => {
                self.answer(reply, async move { log.confirm_epoch(epoch).await });
            }
            Query::Settings(reply) => drop(reply.send(log.settings())),
            Query::Compaction(reply) => drop(reply.send(Compactor(log).status())),
            Query::UsableSpace(reply) => {
                self.answer(reply, async move { log.stored.usable_space().await })
            }
            Query::ProducerEntries(reply) => drop(reply.send(Ok(log.producer_entries()))),
            Query::Ticket(named, reply) => {
                self.answer(reply, async move { JoinedLog(log).ticket(named).await });
            }
            Query::TakesData(terms, producer, reply) => {
                drop(reply.send(Ok(JoinedLog(log).takes_data(terms, producer))));
            }
            Query::DueAbortList(reply) => drop(reply.send(JoinedLog(log).take_list())),
            Query::OpenTransactions(reply) => drop(reply.send(JoinedLog(log).open())),
        }
    }
}
