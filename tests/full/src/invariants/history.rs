//! The history of a cluster run, which is the checkers' only input.
//!
//! It has only events that the engine's API shows. Timestamps are true time, which no node knows.

use std::fmt;
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::cluster::Policy;

/// A partition, numbered in order of creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Log(pub u32);

/// One incarnation of a node on one storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeRun {
    /// The node's id.
    pub node: u32,
    /// Counts the node's earlier replicas of the partition, which were wiped, lost or removed.
    pub storage: u32,
    /// The incarnation number.
    pub incarnation: u32,
}

impl NodeRun {
    /// Identifies the replica. A replica outlives the incarnation and ends with the storage.
    #[must_use]
    pub fn replica(self) -> (u32, u32) {
        (self.node, self.storage)
    }
}

/// Identifies a batch by its client and number. The name determines the batch's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BatchName {
    /// The client.
    pub client: u32,
    /// The batch's number, from 0.
    pub number: u32,
}

/// A batch and the offsets at which it was read or acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacedBatch {
    /// The batch's name, or `None` for bytes that no client sent.
    pub batch: Option<BatchName>,
    /// The offset of its first record.
    pub start: u64,
    /// The offset after its last record.
    pub end: u64,
    /// The epoch it was appended in.
    pub epoch: Epoch,
}

/// The epoch and end offset of a log's last entry. Elections compare logs in this order.
pub type Point = (Epoch, u64);

/// The guarantee of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadKind {
    /// It returns committed records, which may be stale.
    Committed,
    /// It is linearizable: it sees everything acknowledged before it began.
    Fresh,
}

/// The result of one read from a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadResult {
    /// The partition.
    pub log: Log,
    /// The node that answered.
    pub by: NodeRun,
    /// When the read began.
    pub began: Duration,
    /// The committed offset in the response.
    pub committed: u64,
    /// The batches in the response.
    pub batches: Vec<PlacedBatch>,
}

/// One event of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A free-text note for traces, such as an election. The checkers ignore it.
    Note(String),
    /// The metadata majority committed the partition's creation.
    Created {
        /// The partition.
        log: Log,
        /// The partition's policy for a lost majority.
        policy: Policy,
    },
    /// The voters answered that the partition was not created, and never will be.
    CreationRefused {
        /// The partition.
        log: Log,
    },
    /// The committed metadata at the end of the run.
    Listed {
        /// Every partition in it.
        logs: Vec<Log>,
    },
    /// A node applied all pushes up to a metadata point.
    Applied {
        /// The node incarnation.
        by: NodeRun,
        /// Lineage and index.
        point: (u64, u64),
    },
    /// A node activated an epoch and may acknowledge in it.
    Owns {
        /// The partition.
        log: Log,
        /// The node incarnation.
        by: NodeRun,
        /// The epoch.
        epoch: Epoch,
    },
    /// A replica's durable promise.
    Promised {
        /// The partition.
        log: Log,
        /// The node incarnation.
        by: NodeRun,
        /// The promise.
        epoch: Epoch,
    },
    /// The promise in a replica's memory, which a crash may still undo.
    Promising {
        /// The partition.
        log: Log,
        /// The node incarnation.
        by: NodeRun,
        /// The promise.
        epoch: Epoch,
    },
    /// A seal quorum has promised `epoch`. No entry of a lower epoch can commit unless the winning
    /// log has it.
    Sealed {
        /// The partition.
        log: Log,
        /// The promised epoch.
        epoch: Epoch,
        /// The highest log among the answers.
        winner: Point,
    },
    /// A client sent a batch to a node.
    AppendRequested {
        /// The partition.
        log: Log,
        /// The receiving node.
        of: NodeRun,
        /// The batch.
        batch: BatchName,
    },
    /// A node acknowledged a batch as committed.
    Acknowledged {
        /// The partition.
        log: Log,
        /// The node incarnation.
        by: NodeRun,
        /// The batch and its offsets.
        placed: PlacedBatch,
        /// The offset the client asked for, if it did.
        expected: Option<u64>,
    },
    /// A read was answered.
    Read {
        /// The read's guarantee.
        kind: ReadKind,
        /// The answer.
        found: ReadResult,
    },
    /// The whole log of an owner, or of a replica at the end of the run.
    WholeLog {
        /// The owner's epoch, or the replica's last epoch.
        epoch: Epoch,
        /// Its log start.
        log_start: u64,
        /// The log's batches.
        found: ReadResult,
    },
    /// A client requested a trim.
    TrimRequested {
        /// The partition.
        log: Log,
        /// The requested log start.
        to: u64,
    },
    /// An owner confirmed a trim, or answered a retention pass with a new log start.
    Deleted {
        /// The partition.
        log: Log,
        /// The owner's epoch.
        epoch: Epoch,
        /// The records below this offset are deleted.
        to: u64,
    },
    /// The metadata majority committed a partition's retention limits.
    RetentionSet {
        /// The partition.
        log: Log,
        /// Whether records may expire from now on.
        is_limited: bool,
    },
    /// An owner released its epoch.
    Released {
        /// The partition.
        log: Log,
        /// The node incarnation.
        by: NodeRun,
        /// The epoch.
        epoch: Epoch,
    },
    /// A replica is known to have stopped after a device error.
    Stopped {
        /// The partition.
        log: Log,
        /// The replica's node.
        by: NodeRun,
    },
    /// Several nodes would serve a partition at this instant.
    ConcurrentOwners {
        /// The partition.
        log: Log,
        /// Those nodes and their epochs.
        owners: Vec<(NodeRun, Epoch)>,
    },
    /// Both lease clocks of a node stop, so their drift exceeds the assumed bound.
    ClocksStopped {
        /// The node's id.
        node: u32,
        /// When the clocks run again and the last lease that they measured has expired.
        until: Duration,
    },
    /// A replica was asked to truncate below its committed offset.
    Halted {
        /// The partition.
        log: Log,
        /// The replica's node.
        by: NodeRun,
    },
}

/// An event and when it happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// True time since the run began.
    pub at: Duration,
    /// The event.
    pub event: Event,
}

/// Everything that happened, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    entries: Vec<Entry>,
}

impl History {
    /// Records an event. `at` must not precede the previous event.
    ///
    /// # Panics
    ///
    /// If time went backwards.
    pub fn note(&mut self, at: Duration, event: Event) {
        assert!(self.entries.last().is_none_or(|last| last.at <= at), "time goes backwards");
        self.entries.push(Entry { at, event });
    }

    /// The entries in order.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }
}

impl Event {
    /// The partition that the event concerns, if any.
    #[must_use]
    pub fn log(&self) -> Option<Log> {
        match self {
            Event::Note(_)
            | Event::Listed { .. }
            | Event::Applied { .. }
            | Event::ClocksStopped { .. } => None,
            Event::Created { log, .. }
            | Event::CreationRefused { log }
            | Event::Owns { log, .. }
            | Event::Promising { log, .. }
            | Event::Promised { log, .. }
            | Event::Sealed { log, .. }
            | Event::AppendRequested { log, .. }
            | Event::Acknowledged { log, .. }
            | Event::TrimRequested { log, .. }
            | Event::Deleted { log, .. }
            | Event::RetentionSet { log, .. }
            | Event::Released { log, .. }
            | Event::Stopped { log, .. }
            | Event::ConcurrentOwners { log, .. }
            | Event::Halted { log, .. } => Some(*log),
            Event::Read { found, .. } | Event::WholeLog { found, .. } => Some(found.log),
        }
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", self.0)
    }
}

impl fmt::Display for NodeRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.node)?;
        if self.storage > 0 {
            write!(f, "/{}", self.storage)?;
        }
        write!(f, "#{}", self.incarnation)
    }
}

impl fmt::Display for BatchName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c{}.{}", self.client, self.number)
    }
}

impl fmt::Display for PlacedBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.batch {
            Some(batch) => write!(f, "{batch}")?,
            None => f.write_str("foreign bytes")?,
        }
        write!(f, " at {}..{} of {}", self.start, self.end, self.epoch)
    }
}

impl fmt::Display for ReadResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (start, end) = match &self.batches[..] {
            [] => return write!(f, "nothing of {}, committed {}", self.log, self.committed),
            [first, .., last] => (first.start, last.end),
            [only] => (only.start, only.end),
        };
        write!(f, "{} {start}..{end}, committed {}", self.log, self.committed)
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Note(what) => f.write_str(what),
            Event::Created { log, policy } => write!(f, "{log} is created, {policy:?}"),
            Event::CreationRefused { log } => write!(f, "the creation of {log} is refused"),
            Event::Listed { logs } => write!(f, "the metadata has {} partitions", logs.len()),
            Event::Applied { by, point } => write!(f, "{by} has applied {}.{}", point.0, point.1),
            Event::Owns { log, by, epoch, .. } => write!(f, "{by} owns {log} in {epoch}"),
            Event::Promised { log, by, epoch } => write!(f, "{by} has promised {epoch} for {log}"),
            Event::Promising { log, by, epoch } => write!(f, "{by} promises {epoch} for {log}"),
            Event::Sealed { log, epoch, winner } => {
                write!(f, "{log} is sealed for {epoch}; the highest log ends at {winner:?}")
            }
            Event::AppendRequested { log, of, batch } => {
                write!(f, "{of} is asked to append {batch} to {log}")
            }
            Event::Acknowledged { log, by, placed, .. } => {
                write!(f, "{by} acknowledges {placed} in {log}")
            }
            Event::Read { kind, found } => {
                write!(f, "{} answers a {kind:?} read: {found}", found.by)
            }
            Event::WholeLog { epoch, log_start, found } => {
                write!(f, "the log of {} in {epoch}, from {log_start}: {found}", found.by)
            }
            Event::TrimRequested { log, to } => write!(f, "a client asks to trim {log} to {to}"),
            Event::Deleted { log, epoch, to } => {
                write!(f, "{log} is deleted up to {to} in {epoch}")
            }
            Event::RetentionSet { log, is_limited: true } => {
                write!(f, "{log} has a retention limit")
            }
            Event::RetentionSet { log, is_limited: false } => write!(f, "{log} retains everything"),
            Event::Released { log, by, epoch } => write!(f, "{by} releases {log} in {epoch}"),
            Event::Stopped { log, by } => write!(f, "{log} has stopped on {by}"),
            Event::ConcurrentOwners { log, owners } => {
                write!(f, "{log} would be served by {owners:?}")
            }
            Event::ClocksStopped { node, until } => {
                write!(f, "the leases of n{node} may overrun until {until:?}")
            }
            Event::Halted { log, by } => {
                write!(f, "{by} is asked to truncate {log} below its committed offset")
            }
        }
    }
}
