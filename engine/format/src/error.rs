//! Decoding errors, by structure and condition.

use crate::id::NameError;

/// The structures of `docs/FORMAT.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Structure {
    /// A batch of records, or a marker.
    Batch,
    /// A group of batches in a segment.
    Group,
    /// The first block of a segment file.
    SegmentHeader,
    /// The last blocks of a closed segment file.
    Footer,
    /// The first block of a journal.
    JournalHeader,
    /// One durable write of a journal.
    JournalFrame,
    /// The authoritative state of a partition.
    Checkpoint,
    /// A promise batch: the promises of many partitions, written together.
    Ledger,
    /// The list of the partitions of which a node has a replica.
    CopyList,
    /// The replica set and rules of a term.
    Descriptor,
    /// The block that identifies a data directory.
    Identity,
    /// A frame between replicas.
    ReplicaMessage,
    /// One commit of a shard's table.
    Table,
    /// The summary or one block of a pack's index.
    PackIndex,
}

impl std::fmt::Display for Structure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Structure::Batch => "batch",
            Structure::Group => "group header",
            Structure::SegmentHeader => "segment header",
            Structure::Footer => "segment footer",
            Structure::JournalHeader => "journal header",
            Structure::JournalFrame => "journal frame",
            Structure::Checkpoint => "checkpoint",
            Structure::Ledger => "promise batch",
            Structure::CopyList => "replica list",
            Structure::Descriptor => "descriptor",
            Structure::Identity => "data directory identity",
            Structure::ReplicaMessage => "replica message",
            Structure::Table => "table",
            Structure::PackIndex => "pack index",
        })
    }
}

/// The reason why bytes could not be decoded. None of them were used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FormatError {
    /// The input is shorter than the structure.
    #[error("{what}: {bytes} bytes, {needed} needed")]
    Truncated {
        /// The structure that was being decoded.
        what: Structure,
        /// The number of bytes available.
        bytes: usize,
        /// The minimum number of bytes needed.
        needed: usize,
    },
    /// The first four bytes are not the structure's magic number.
    #[error("{what}: unexpected magic {found:#010x}")]
    Magic {
        /// The structure that was expected.
        what: Structure,
        /// The bytes found, as a little-endian number.
        found: u32,
    },
    /// The structure is intact but was written by a newer release. Use that release.
    #[error("{what}: version {found} is newer than {supported}, the newest this release reads")]
    NewerVersion {
        /// The structure that was being decoded.
        what: Structure,
        /// The version found.
        found: u16,
        /// The newest version this release reads.
        supported: u16,
    },
    /// The header's checksum does not match, so the header is corrupt or torn.
    #[error("{what}: header crc {stored:#010x}, computed {computed:#010x}")]
    HeaderCrc {
        /// The structure that was being decoded.
        what: Structure,
        /// The stored checksum.
        stored: u32,
        /// The checksum computed from the header.
        computed: u32,
    },
    /// The payload's checksum does not match, so the payload is corrupt or torn.
    #[error("{what}: payload crc {stored:#010x}, computed {computed:#010x}")]
    PayloadCrc {
        /// The structure that was being decoded.
        what: Structure,
        /// The checksum in the header.
        stored: u32,
        /// The checksum of the payload.
        computed: u32,
    },
    /// A field is outside its limits or contradicts another one.
    #[error("{what}: {field} is {value}")]
    Field {
        /// The structure that was being decoded.
        what: Structure,
        /// The field, as `docs/FORMAT.md` names it.
        field: &'static str,
        /// The field's value. A wider value is truncated to its low 64 bits.
        value: u64,
    },
    /// A stream name is invalid.
    #[error("{what}: {source}")]
    Name {
        /// The structure that was being decoded.
        what: Structure,
        /// The reason why the name is invalid.
        source: Box<NameError>,
    },
}
