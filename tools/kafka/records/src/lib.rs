//! Reads and writes Kafka's record batches of format 2. No input makes it panic, and none makes it
//! allocate much more than [`RECORDS_BYTES_MAX`].
//!
//! ```
//! use palisade_kafka_records::{Batch, BatchBuilder};
//!
//! let mut builder = BatchBuilder::default();
//! builder.push(1_700_000_000_000, Some(b"ada"), Some(b"tea"), [].into_iter());
//! let bytes = builder.finish();
//!
//! let body = Batch::parse(&bytes)?.body()?;
//! let record = body.records().next().ok_or("the batch is empty")??;
//! assert_eq!(record.value, Some(&b"tea"[..]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#![deny(unsafe_code)]
#![warn(missing_docs)]

mod batch;
mod builder;
mod compression;
mod record;
#[cfg(test)]
mod tests;

pub use batch::{
    Batch, HEADER_BYTES, Producer, REWRITTEN_BYTES, empty_batch, end_marker, placeholder,
    set_append_time,
};
pub use builder::BatchBuilder;
pub use compression::{Compression, RECORDS_BYTES_MAX};
pub use record::{Body, Headers, Record};

/// Why some bytes are not a valid batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The bytes end inside the batch.
    #[error("the batch is truncated")]
    Truncated,
    /// More bytes follow the batch.
    #[error("expected exactly one batch")]
    Trailing,
    /// The magic byte is not 2.
    #[error("only record batches of format 2 are supported, not format {0}")]
    Format(u8),
    /// A record for a compacted topic has no key.
    #[error("every record in a compacted topic needs a key")]
    MissingKey,
    /// The CRC does not match.
    #[error("the batch does not match its CRC")]
    Crc,
    /// The header's count differs from its offsets or from the records.
    #[error("the batch does not have the number of records that it states")]
    Count,
    /// A record does not follow the format.
    #[error("a record is malformed")]
    Record,
    /// The attributes name no known codec.
    #[error("the compression codec {0} is unknown")]
    Codec(u8),
    /// The codec has rejected the bytes.
    #[error("the records cannot be decompressed")]
    Decompression,
    /// The records exceed [`RECORDS_BYTES_MAX`] once they are decompressed.
    #[error("the decompressed records exceed {RECORDS_BYTES_MAX} bytes")]
    TooLarge,
}
