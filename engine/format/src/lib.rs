//! The engine's ids and values, and their formats on disk and on the wire. No I/O and no clock.
//!
//! Decoders accept untrusted bytes: they return a [`FormatError`] and never panic. `docs/FORMAT.md`
//! documents every byte, and the files in `engine/tests/golden` ensure that each version stays
//! readable.
//!
//! This crate is a part of `palisade-engine`, and has no stable API of its own.
#![forbid(unsafe_code)]

pub mod batch;
pub mod checkpoint;
#[doc(hidden)]
mod checkpoint_fields;
pub mod checkpoint_slots;
#[doc(hidden)]
pub mod compaction;
mod compression;
pub mod copy_list;
pub mod descriptor;
mod encoded_row;
mod encoding;
#[cfg(test)]
mod encoding_tests;
#[doc(hidden)]
pub mod entries;
mod envelope;
pub mod epoch_history;
pub mod error;
#[doc(hidden)]
pub mod fields;
pub mod footer;
pub mod group;
pub mod id;
pub mod identity;
pub mod journal;
pub mod ledger;
#[doc(hidden)]
pub mod pack;
mod packed_segment;
mod point;
pub mod producers;
mod record;
pub mod record_batch;
mod record_batch_builder;
#[doc(hidden)]
pub mod row;
#[doc(hidden)]
pub mod row_patch;
pub mod rules;
#[doc(hidden)]
pub mod runs;
pub mod segment_header;
pub mod stored_batch;
#[doc(hidden)]
pub mod table;
mod time;
#[doc(hidden)]
pub mod transaction;
#[doc(hidden)]
pub mod usage;
pub mod watermarks;

pub use batch::{
    BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp, Producer,
};
pub use checkpoint::{
    ActiveSegment, Checkpoint, ClosedSegment, EpochStart, LostEnd, NextSegment, ProducerEntry,
    QuarantinedRange, SegmentPoint, SegmentState, StoredSettings, SuspectFlags,
};
pub use checkpoint_fields::{
    PRODUCER_ENTRY_BYTES, decode_producer, decode_settings, encode_producer, encode_settings,
};
pub use checkpoint_slots::{
    BelievedCheckpoint, PlacedSlot, SLOT_BYTES_MIN, SlotWrite, SlotsError, believe_slots,
    place_checkpoint,
};
pub use compaction::Compaction;
pub use compression::Compression;
pub use copy_list::{CopyList, GENERATION_UNKNOWN, decode_copy_list, encode_copy_list};
pub use descriptor::{Descriptor, Member, Policy, REPLICAS_MAX, ReplicaSet};
pub use encoding::{Encoding, PayloadRecords, RecordLayout};
pub use error::{FormatError, Structure};
pub use footer::{BatchStart, Footer, INDEX_ENTRIES_MAX, IndexEntry};
pub use group::{Chain, DurableMark, GROUP_BYTES_MAX, GROUP_HEADER_BYTES, GroupHeader};
pub use identity::IDENTITY;
pub use identity::{DirectoryMode, Identity};
pub use journal::{
    FIRST_FRAME_POSITION, FRAME_BYTES_MAX, FRAME_ENTRY_BYTES, FRAME_HEADER_BYTES, FrameEntry,
    FrameHeader, FrameSequence, JournalHeader, JournalMark,
};
pub use ledger::{LedgerEntry, decode_ledger, encode_ledger};
pub use packed_segment::PackedSegment;
pub use point::LogPoint;
pub use record::{
    HEADERS_BYTES_MAX, Headers, KEY_BYTES_MAX, Record, StoredRecord, TOMBSTONE_HEADER,
};
pub use record_batch::PayloadSummary;
pub use record_batch::{BatchError, RECORDS_PER_BATCH_MAX, RecordBatch, RecordBatchBuilder};
pub use segment_header::{FIRST_GROUP_POSITION, SegmentHeader};
pub use stored_batch::{FullRecords, Records, StoredBatch};
pub use stored_batch::{OwnedRecords, RecordPlace};
pub use time::{ClockReading, WallTime};
pub use watermarks::Watermarks;

/// Compares the encoding of a private structure with its file in `engine/tests/golden`.
#[cfg(test)]
fn assert_golden(name: &str, bytes: &[u8]) {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/golden").join(name);
    assert!(std::fs::read(&path).unwrap() == bytes, "{name} differs");
}
