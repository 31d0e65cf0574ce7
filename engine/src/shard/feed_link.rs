//! The messages between a subscription and its feed on one shard. Credits bound the responses, and
//! the consumer's calls bound the commands.

use std::task::{Context, Poll};

use palisade_engine_format::id::Offset;
use palisade_engine_store::{PayloadCheck, ReadError, ScannedRun};
use tokio::sync::mpsc;

use super::record::Slot;
use crate::Watermarks;
use crate::partition::{Isolation, ReadAnswer, UncheckedAnswer};

/// Names one partition of a feed, from one seek to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CursorId {
    pub(crate) key: usize,
    pub(crate) generation: u64,
}

/// Where and how a feed reads a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    pub(crate) slot: Slot,
    pub(crate) from: Offset,
    pub(crate) bytes_max: usize,
    pub(crate) isolation: Isolation,
    /// For the first read. The consumer verifies the later ones.
    pub(crate) payloads: PayloadCheck,
}

pub(crate) type Answer = (CursorId, Result<Batches, ReadError>);

/// The next batches of one partition.
#[derive(Debug)]
pub(crate) enum Batches {
    Read(UncheckedAnswer),
    Scanned(ScannedRun, Watermarks),
}

impl Batches {
    /// The offset at which the feed continues.
    pub(crate) fn end(&self) -> Offset {
        match self {
            Batches::Read(answer) => answer.read.next_offset,
            Batches::Scanned(run, _) => run.offsets().end,
        }
    }

    /// The size of the batches, if some may be replaced by gaps.
    pub(crate) fn bytes_before_hiding(&self) -> Option<usize> {
        match self {
            Batches::Read(answer) if answer.aborts.is_some() => Some(answer.read.runs.bytes()),
            _ => None,
        }
    }

    /// Damage makes the answer end early. If the first batch is damaged, there may be no answer.
    pub(crate) fn decode(self, checks_payloads: bool) -> Option<ReadAnswer> {
        match self {
            Batches::Read(answer) if checks_payloads => answer.check(),
            Batches::Read(answer) => Some(answer.decode()),
            Batches::Scanned(run, watermarks) => {
                // Most runs are one batch.
                let mut batches = Vec::with_capacity(1);
                batches.extend(run.take_while(|it| !checks_payloads || it.check_payload().is_ok()));
                let next_offset = batches.last()?.next_offset();
                Some(ReadAnswer { batches, next_offset, watermarks })
            }
        }
    }
}

#[derive(Debug)]
pub(crate) enum Command {
    /// Adds, moves or removes partitions.
    Change { changes: Vec<(CursorId, Option<Start>)>, is_last: bool },
    /// The consumer has taken a response with answers.
    Credit,
    /// Asks for `Idle` with this number, once every partition is at its end.
    Probe(u64),
}

#[derive(Debug)]
pub(crate) enum Response {
    Answers(Vec<Answer>),
    Idle(u64),
    /// The shard has closed.
    Ended,
}

/// The shard's end. All feeds of a subscription share the channel for responses.
#[derive(Debug)]
pub(crate) struct FeedLink {
    pub(crate) number: usize,
    pub(crate) commands: mpsc::UnboundedReceiver<Command>,
    pub(crate) responses: mpsc::UnboundedSender<(usize, Response)>,
}

impl FeedLink {
    pub(super) fn poll_command(&mut self, task: &mut Context<'_>) -> Poll<Option<Command>> {
        self.commands.poll_recv(task)
    }

    /// An error means only that the subscription was dropped.
    pub(super) fn send(&self, response: Response) {
        drop(self.responses.send((self.number, response)));
    }
}

impl Drop for FeedLink {
    fn drop(&mut self) {
        self.send(Response::Ended);
    }
}
