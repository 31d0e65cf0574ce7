//! What happened in a run of a cluster: all that the checkers look at.
//!
//! Only notes what others saw. Instants are true time, which no node knows.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use palisade_engine::format::Policy;
use palisade_engine::id::Epoch;

/// A partition, by the order of creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Log(pub u32);

/// One run of one node on one storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeRun {
    /// The node's id.
    pub node: u32,
    /// Which storage it has: one more after each wipe.
    pub storage: u32,
    /// The run's number.
    pub incarnation: u32,
}

impl NodeRun {
    /// The copy that the run serves: it outlives the run and ends with the storage.
    #[must_use]
    pub fn copy(self) -> (u32, u32) {
        (self.node, self.storage)
    }
}

/// A batch, by who sent it and its number: the same bytes wherever it turns up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchName {
    /// The client.
    pub client: u32,
    /// The batch's number, from 0.
    pub number: u32,
}

/// A batch where it was found or acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Placed {
    /// Which; `None` for bytes that no client ever sent.
    pub batch: Option<BatchName>,
    /// The offset of its first record.
    pub start: u64,
    /// Behind its last record.
    pub end: u64,
    /// The epoch it was appended in.
    pub epoch: Epoch,
}

/// Behind a log's last entry, ordered as logs are compared.
pub type Point = (Epoch, u64);

/// What a read promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadKind {
    /// What was committed at some time.
    Committed,
    /// Everything acknowledged before it began.
    Fresh,
}

/// Batches as one look at a copy found them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Found {
    /// The partition.
    pub log: Log,
    /// Who answered.
    pub by: NodeRun,
    /// When the look began.
    pub began: Duration,
    /// The committed end that the answer named.
    pub committed: u64,
    /// What it held.
    pub batches: Vec<Placed>,
}

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// Something was broken or mended, or a node came or went: for people only.
    Happened(String),
    /// A majority admitted the partition.
    Admitted {
        /// It.
        log: Log,
        /// At which index of the metadata.
        index: u64,
        /// What goes on without the majority.
        policy: Policy,
    },
    /// The metadata as the majority has it in the end.
    Listed {
        /// Every partition in it.
        logs: Vec<Log>,
    },
    /// A run took up everything up to a point of the metadata.
    Applied {
        /// Who.
        by: NodeRun,
        /// Lineage and index.
        point: (u64, u64),
    },
    /// A run took up an epoch and may acknowledge in it.
    Owns {
        /// The partition.
        log: Log,
        /// Who.
        by: NodeRun,
        /// The epoch.
        epoch: Epoch,
        /// Lineage and index of the push that said so.
        point: (u64, u64),
    },
    /// A copy's durable promise, as it answered or as it was found at a start.
    Promised {
        /// The partition.
        log: Log,
        /// Who.
        by: NodeRun,
        /// The promise.
        epoch: Epoch,
    },
    /// Enough promises were gathered that nothing below `epoch` can commit again, unless the winner has it.
    Sealed {
        /// The partition.
        log: Log,
        /// What was promised.
        epoch: Epoch,
        /// The highest log among the answers.
        winner: Point,
    },
    /// A client handed a batch to a node.
    Asked {
        /// The partition.
        log: Log,
        /// To whom.
        of: NodeRun,
        /// The batch.
        batch: BatchName,
    },
    /// A node acknowledged a batch as committed.
    Acknowledged {
        /// The partition.
        log: Log,
        /// Who.
        by: NodeRun,
        /// Where it lies.
        placed: Placed,
        /// The offset the client asked for, if it did.
        expected: Option<u64>,
    },
    /// A read was answered.
    Read {
        /// What it promises.
        kind: ReadKind,
        /// The answer.
        found: Found,
    },
    /// The whole log of an owner, or of a copy in the end.
    Whole {
        /// The epoch it is the owner of, or the last one of the copy.
        epoch: Epoch,
        /// Its log start.
        log_start: u64,
        /// What it holds.
        found: Found,
    },
    /// A trim was asked for.
    TrimAsked {
        /// The partition.
        log: Log,
        /// Up to where.
        to: u64,
    },
    /// An epoch was given back.
    Released {
        /// The partition.
        log: Log,
        /// Who.
        by: NodeRun,
        /// The epoch.
        epoch: Epoch,
    },
    /// A copy is known to have met a device error.
    Stopped {
        /// The partition.
        log: Log,
        /// Whose copy.
        by: NodeRun,
    },
    /// Several runs would serve a partition at this instant.
    Rivals {
        /// The partition.
        log: Log,
        /// Those that would.
        owners: Vec<(NodeRun, Epoch)>,
    },
    /// Both lease clocks of a node stand still from now on: their drift is outside the bound.
    ClocksStand {
        /// The node's id.
        node: u32,
        /// When they run again, and the last lease that was counted by them meanwhile is over.
        until: Duration,
    },
    /// A copy was asked to cut below its committed end.
    Halted {
        /// The partition.
        log: Log,
        /// Whose copy.
        by: NodeRun,
    },
    /// Everything was mended, and still a client got no answer in time, or a member lacks what is committed.
    Unserved {
        /// The partition.
        log: Log,
        /// The last answer.
        last: String,
    },
}

/// An event and when it happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// True time since the run began.
    pub at: Duration,
    /// What.
    pub event: Event,
}

/// Everything that happened, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct History {
    entries: Vec<Entry>,
}

impl History {
    /// Adds what happened `at` some instant, not before the last one.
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

    /// A number that two equal histories share, on every machine.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        // `DefaultHasher::new` has fixed keys; only `RandomState` draws some.
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }
}

impl Event {
    /// The partition it is about.
    #[must_use]
    pub fn log(&self) -> Option<Log> {
        match self {
            Event::Happened(_)
            | Event::Listed { .. }
            | Event::Applied { .. }
            | Event::ClocksStand { .. } => None,
            Event::Admitted { log, .. }
            | Event::Owns { log, .. }
            | Event::Promised { log, .. }
            | Event::Sealed { log, .. }
            | Event::Asked { log, .. }
            | Event::Acknowledged { log, .. }
            | Event::TrimAsked { log, .. }
            | Event::Released { log, .. }
            | Event::Stopped { log, .. }
            | Event::Rivals { log, .. }
            | Event::Halted { log, .. }
            | Event::Unserved { log, .. } => Some(*log),
            Event::Read { found, .. } | Event::Whole { found, .. } => Some(found.log),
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

impl fmt::Display for Placed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.batch {
            Some(batch) => write!(f, "{batch}")?,
            None => f.write_str("foreign bytes")?,
        }
        write!(f, " at {}..{} of {}", self.start, self.end, self.epoch)
    }
}

impl fmt::Display for Found {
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
            Event::Happened(what) => f.write_str(what),
            Event::Admitted { log, index, policy } => {
                write!(f, "{log} is admitted at index {index}, {policy:?}")
            }
            Event::Listed { logs } => write!(f, "the metadata has {} partitions", logs.len()),
            Event::Applied { by, point } => write!(f, "{by} has applied {}.{}", point.0, point.1),
            Event::Owns { log, by, epoch, .. } => write!(f, "{by} owns {log} in {epoch}"),
            Event::Promised { log, by, epoch } => write!(f, "{by} has promised {epoch} for {log}"),
            Event::Sealed { log, epoch, winner } => {
                write!(f, "{log} is sealed for {epoch}; the highest log ends at {winner:?}")
            }
            Event::Asked { log, of, batch } => {
                write!(f, "{of} is asked to append {batch} to {log}")
            }
            Event::Acknowledged { log, by, placed, .. } => {
                write!(f, "{by} acknowledges {placed} in {log}")
            }
            Event::Read { kind, found } => {
                write!(f, "{} answers a {kind:?} read: {found}", found.by)
            }
            Event::Whole { epoch, log_start, found } => {
                write!(f, "the log of {} in {epoch}, from {log_start}: {found}", found.by)
            }
            Event::TrimAsked { log, to } => write!(f, "{log} is to be trimmed to {to}"),
            Event::Released { log, by, epoch } => write!(f, "{by} releases {log} in {epoch}"),
            Event::Stopped { log, by } => write!(f, "{log} has stopped on {by}"),
            Event::Rivals { log, owners } => write!(f, "{log} would be served by {owners:?}"),
            Event::ClocksStand { node, until } => {
                write!(f, "the leases of n{node} may last too long until {until:?}")
            }
            Event::Halted { log, by } => write!(f, "{by} is asked to cut {log} below committed"),
            Event::Unserved { log, last } => write!(f, "{log} is not served again: {last}"),
        }
    }
}
