//! Newtypes for offsets, file positions, epochs, ids and names.
//!
//! These types provide only ordering, arithmetic and conversion to and from text.

use std::fmt;
use std::str::FromStr;

/// The size of a disk block in bytes. Every write group starts and ends on a block boundary.
///
/// Source: `statx(STATX_DIOALIGN)` reports 512 or 4096 on common devices, and 4096 satisfies both.
pub const BLOCK_BYTES: usize = 4096;

/// The index of a record in its partition, starting at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Offset(pub u64);

impl Offset {
    /// The first offset of every partition.
    pub const ZERO: Offset = Offset(0);

    /// Adds `records` to the offset. Returns `None` on overflow.
    #[must_use]
    pub fn checked_add(self, records: u64) -> Option<Offset> {
        self.0.checked_add(records).map(Offset)
    }

    /// Counts the records from `start` (inclusive) to this offset (exclusive).
    ///
    /// # Panics
    ///
    /// Panics if `start` is above this offset.
    #[must_use]
    pub fn records_since(self, start: Offset) -> u64 {
        assert!(start <= self, "offset {start} is above {self}");
        self.0 - start.0
    }
}

impl std::ops::Add<u64> for Offset {
    type Output = Offset;

    /// Panics on overflow; see [`checked_add`](Self::checked_add).
    fn add(self, records: u64) -> Offset {
        self.checked_add(records).expect("the offset does not overflow")
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The index of a byte in a file, starting at 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position(pub u64);

impl Position {
    /// The first byte of a file.
    pub const ZERO: Position = Position(0);

    /// Adds `bytes` to the position.
    ///
    /// # Panics
    ///
    /// Panics on overflow, which indicates a bug because no file is that long.
    #[must_use]
    pub fn plus(self, bytes: u64) -> Position {
        Position(self.0.checked_add(bytes).expect("file position overflowed"))
    }

    /// Returns whether the position is on a block boundary.
    #[must_use]
    pub fn is_block_aligned(self) -> bool {
        self.0.is_multiple_of(BLOCK_BYTES as u64)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The id of a node, a process that serves records. It starts at 1 and fits the 24 bits that an
/// [`Epoch`] has for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(try_from = "u32"))]
pub struct NodeId(u32);

impl NodeId {
    /// The highest node id.
    pub const MAX: u32 = (1 << 24) - 1;
    /// The node id of a standalone engine.
    pub const STANDALONE: NodeId = NodeId(1);

    /// Creates a node id. Returns `None` for 0 and for ids above [`NodeId::MAX`].
    #[must_use]
    pub fn new(id: u32) -> Option<NodeId> {
        (1..=Self::MAX).contains(&id).then_some(NodeId(id))
    }

    /// Returns the id with a number that is known to be valid, such as a constant.
    ///
    /// # Panics
    ///
    /// Unless `id` is between 1 and [`NodeId::MAX`].
    #[must_use]
    pub const fn of(id: u32) -> NodeId {
        assert!(1 <= id && id <= Self::MAX, "node ids start at 1 and fit 24 bits");
        NodeId(id)
    }

    /// Returns the id as an integer.
    #[must_use]
    pub fn get(self) -> u32 {
        self.0
    }
}

impl TryFrom<u32> for NodeId {
    type Error = &'static str;

    fn try_from(id: u32) -> Result<NodeId, Self::Error> {
        NodeId::new(id).ok_or("node ids start at 1 and fit 24 bits")
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// The fencing token of a partition's owner, like Kafka's leader epoch.
///
/// An epoch is `(term, ballot, node)`, compared in that order and packed into a `u64` (32, 8 and 24
/// bits). The coordinator assigns the term. Ballot 0 belongs to the owner that the coordinator
/// named, and higher ballots to self-elected owners (`PROTOCOL.md` 1).
///
/// Node 0 means that there is no owner yet: `(t, 0, 0)` is the promise requested for term `t`, and
/// is below the epoch of any owner in that term.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Epoch(u64);

impl Epoch {
    /// An epoch below every epoch that can be granted.
    pub const NONE: Epoch = Epoch(0);

    /// Returns the epoch of `node` as the owner that the coordinator named for `term`.
    #[must_use]
    pub fn named(term: u32, node: NodeId) -> Epoch {
        Epoch(u64::from(term) << 32 | u64::from(node.0))
    }

    /// Returns the epoch of `node` as the self-elected owner at `ballot` of `term`.
    #[must_use]
    pub fn self_elected(term: u32, ballot: u8, node: NodeId) -> Epoch {
        Epoch(u64::from(term) << 32 | u64::from(ballot) << 24 | u64::from(node.0))
    }

    /// Returns the epoch that the coordinator asks replicas to promise for `term`: `(term, 0, 0)`.
    #[must_use]
    pub fn promise_of(term: u32) -> Epoch {
        Epoch(u64::from(term) << 32)
    }

    /// Unpacks the form that is used on disk and on the wire. Every `u64` is a valid epoch.
    #[must_use]
    pub fn from_packed(packed: u64) -> Epoch {
        Epoch(packed)
    }

    /// Parses the display form, `TERM.BALLOT.NODE`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Epoch> {
        let mut parts = text.split('.');
        let term: u32 = parts.next()?.parse().ok()?;
        let ballot: u8 = parts.next()?.parse().ok()?;
        let node: u32 = parts.next()?.parse().ok()?;
        let is_valid = parts.next().is_none() && node <= NodeId::MAX;
        is_valid.then(|| Epoch(u64::from(term) << 32 | u64::from(ballot) << 24 | u64::from(node)))
    }

    /// Packs the epoch into a `u64`, preserving the order of epochs.
    #[must_use]
    pub fn packed(self) -> u64 {
        self.0
    }

    /// Returns the term.
    #[must_use]
    pub fn term(self) -> u32 {
        let [a, b, c, d, ..] = self.0.to_be_bytes();
        u32::from_be_bytes([a, b, c, d])
    }

    /// Returns the ballot, which is 0 for an owner that the coordinator named.
    #[must_use]
    pub fn ballot(self) -> u8 {
        self.0.to_be_bytes()[4]
    }

    /// Returns the node, or `None` in `(term, ballot, 0)`.
    #[must_use]
    pub fn node(self) -> Option<NodeId> {
        let [.., a, b, c] = self.0.to_be_bytes();
        NodeId::new(u32::from_be_bytes([0, a, b, c]))
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.term(), self.ballot(), self.0 & 0xff_ffff)
    }
}

impl fmt::Debug for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Epoch({self})")
    }
}

/// The id of a stream: a UUID as an integer. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct StreamId(pub u128);

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The id of a data directory. A wiped or restored directory gets a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(from = "uuid::Uuid", into = "uuid::Uuid"))]
pub struct StorageId(pub u128);

#[cfg(feature = "serde")]
impl From<uuid::Uuid> for StorageId {
    fn from(uuid: uuid::Uuid) -> StorageId {
        StorageId(uuid.as_u128())
    }
}

#[cfg(feature = "serde")]
impl From<StorageId> for uuid::Uuid {
    fn from(id: StorageId) -> uuid::Uuid {
        uuid::Uuid::from_u128(id.0)
    }
}

impl fmt::Display for StorageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The random id of a segment, never reused for another file. It seeds the checksum chain of the
/// segment's groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentId(pub u64);

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The random id of a shard's journal. Each start of the engine uses new journals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JournalId(pub u64);

impl fmt::Display for JournalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The random id of one boot of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BootId(pub u128);

/// The index of a partition in its stream, starting at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PartitionIndex(pub u32);

impl fmt::Display for PartitionIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The id of a partition. Unlike a [`PartitionName`], it is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PartitionId {
    /// The stream's id.
    pub stream: StreamId,
    /// The partition's index in the stream.
    pub index: PartitionIndex,
}

impl PartitionId {
    /// Returns the id of partition `index` of the stream whose id is `stream`.
    #[must_use]
    pub const fn new(stream: u128, index: u32) -> PartitionId {
        PartitionId { stream: StreamId(stream), index: PartitionIndex(index) }
    }
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.stream, self.index)
    }
}

/// The name of a partition, written `STREAM/INDEX`. A stream is like a Kafka topic.
///
/// A stream name has 1 to [`StreamName::BYTES_MAX`] bytes of `a-z A-Z 0-9 . _ -` and does not start
/// with a dot.
///
/// # Examples
///
/// ```
/// # use palisade_engine_format::id as palisade_engine;
/// use palisade_engine::PartitionName;
///
/// let name: PartitionName = "orders/3".parse()?;
/// assert_eq!((name.stream.as_str(), name.index.0), ("orders", 3));
/// assert!("orders".parse::<PartitionName>().is_err());
/// # Ok::<(), palisade_engine::NameError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionName {
    /// The stream's name.
    pub stream: StreamName,
    /// The partition's index in the stream.
    pub index: PartitionIndex,
}

/// The validated name of a stream; see [`PartitionName`] for the rules.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamName(String);

impl StreamName {
    /// The maximum length of a name, in bytes.
    pub const BYTES_MAX: usize = 200;

    /// Validates a stream name.
    ///
    /// # Errors
    ///
    /// Returns a [`NameError`] that names the violated rule.
    pub fn new(name: impl Into<String>) -> Result<StreamName, NameError> {
        let name = name.into();
        if name.is_empty() {
            return Err(NameError::Empty);
        }
        if name.len() > Self::BYTES_MAX {
            return Err(NameError::TooLong { bytes: name.len(), bytes_max: Self::BYTES_MAX });
        }
        if name.starts_with('.') {
            return Err(NameError::LeadingDot);
        }
        match name.chars().find(|c| !(c.is_ascii_alphanumeric() || "._-".contains(*c))) {
            Some(character) => Err(NameError::Character { character }),
            None => Ok(StreamName(name)),
        }
    }

    /// Returns the name as a string slice.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for StreamName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.stream, self.index)
    }
}

impl FromStr for PartitionName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<PartitionName, NameError> {
        let (stream, index) = text.rsplit_once('/').ok_or(NameError::NoPartition)?;
        let index = index
            .parse()
            .map_err(|source| NameError::PartitionNumber { text: index.to_owned(), source })?;
        Ok(PartitionName { stream: StreamName::new(stream)?, index: PartitionIndex(index) })
    }
}

/// An invalid stream or partition name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NameError {
    /// The stream name is empty.
    #[error("the stream name is empty")]
    Empty,
    /// The stream name is too long.
    #[error("the stream name has {bytes} bytes; at most {bytes_max} are allowed")]
    TooLong {
        /// The name's length.
        bytes: usize,
        /// The maximum length.
        bytes_max: usize,
    },
    /// The stream name starts with a dot, which would make it a hidden file name.
    #[error("a stream name must not start with a dot")]
    LeadingDot,
    /// The stream name contains a character that is not allowed.
    #[error("{character:?} is not allowed in a stream name; use a-z A-Z 0-9 . _ -")]
    Character {
        /// The first such character.
        character: char,
    },
    /// The stream name is not followed by `/` and an index.
    #[error("a partition is written STREAM/NUMBER, for example orders/3")]
    NoPartition,
    /// The text after the `/` is not a partition index.
    #[error("{text:?} is not a partition number")]
    PartitionNumber {
        /// The text after the `/`.
        text: String,
        /// The parse error.
        source: std::num::ParseIntError,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsed_epoch_is_displayed_unchanged() {
        for text in ["0.0.0", "7.0.0", "7.3.0", "7.3.2", "4294967295.255.16777215"] {
            assert_eq!(Epoch::parse(text).unwrap().to_string(), text);
        }
        for text in ["7.0", "7.0.1.1", "7.256.1", "7.0.16777216"] {
            assert_eq!(Epoch::parse(text), None, "{text}");
        }
    }

    #[test]
    fn packed_epochs_order_by_term_then_ballot_then_node() {
        let node = |id| NodeId::new(id).unwrap();

        let ordered = [
            Epoch::NONE,
            Epoch::promise_of(1),
            Epoch::named(1, node(1)),
            Epoch::named(1, node(NodeId::MAX)),
            Epoch::self_elected(1, 1, node(1)),
            Epoch::self_elected(1, 255, node(1)),
            Epoch::promise_of(2),
            Epoch::named(u32::MAX, node(7)),
        ];

        assert!(ordered.is_sorted());
        let last = ordered[7];
        assert_eq!((last.term(), last.ballot(), last.node()), (u32::MAX, 0, NodeId::new(7)));
        assert_eq!(ordered[5].ballot(), 255);
        assert_eq!(Epoch::promise_of(3).node(), None);
    }

    #[test]
    fn names_that_could_leave_the_data_directory_are_refused() {
        for name in ["", ".", "..", ".hidden", "a/b", "a\0b", "naïve", &"x".repeat(201)] {
            assert!(StreamName::new(name).is_err(), "{name:?}");
        }
        assert_eq!("s/0".parse::<PartitionName>().unwrap().to_string(), "s/0");
        assert!("s".parse::<PartitionName>().is_err());
        assert!("s/-1".parse::<PartitionName>().is_err());
    }
}
