//! Compresses and decompresses a batch's payload. Decompression never allocates more than the size
//! limit of a batch.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 4 | uncompressed bytes |
//! | 4 | | one LZ4 block or one zstd frame |

use std::fmt;

use super::batch::{BATCH_BYTES_MAX, BATCH_HEADER_BYTES};
use super::record_batch::BatchError;

const SIZE_BYTES: usize = size_of::<u32>();

/// The compression of a batch. LZ4 and zstd need the Cargo features `lz4` and `zstd`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// LZ4, which is the faster one.
    Lz4,
    /// zstd at its default level, which compresses better.
    Zstd,
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Compression::None => "none",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
        })
    }
}

impl Compression {
    /// Returns whether this build has the codec.
    #[must_use]
    pub fn is_available(self) -> bool {
        self == Compression::None || self.codec().is_ok()
    }

    /// Compresses a payload that is within the size limit of a batch.
    pub(crate) fn compress(self, payload: &[u8]) -> Result<Vec<u8>, BatchError> {
        let size = u32::try_from(payload.len()).expect("below BATCH_BYTES_MAX").to_le_bytes();
        Ok([&size[..], &(self.codec()?.compress)(payload)].concat())
    }

    pub(crate) fn decompress(self, payload: &[u8]) -> Result<Vec<u8>, BatchError> {
        let codec = self.codec()?;
        let invalid = |stated_bytes| BatchError::Decompression { compression: self, stated_bytes };
        let (size, block) = payload.split_first_chunk::<SIZE_BYTES>().ok_or(invalid(0))?;
        let stated_bytes = u32::from_le_bytes(*size) as usize;
        let bytes = BATCH_HEADER_BYTES.saturating_add(stated_bytes);
        if bytes > BATCH_BYTES_MAX {
            return Err(BatchError::BatchTooLarge { bytes, bytes_max: BATCH_BYTES_MAX });
        }
        let mut output = vec![0; stated_bytes];
        match (codec.decompress)(block, &mut output) {
            Some(written) if written == stated_bytes => Ok(output),
            _ => Err(invalid(stated_bytes)),
        }
    }

    fn codec(self) -> Result<Codec, BatchError> {
        match self {
            #[cfg(feature = "lz4")]
            Compression::Lz4 => Ok(Codec {
                compress: lz4_flex::block::compress,
                decompress: |block, output| lz4_flex::block::decompress_into(block, output).ok(),
            }),
            #[cfg(feature = "zstd")]
            Compression::Zstd => Ok(Codec {
                compress: |payload| {
                    let compressed = zstd::bulk::compress(payload, zstd::DEFAULT_COMPRESSION_LEVEL);
                    compressed.expect("zstd accepts any input at its default level")
                },
                decompress: |frame, output| zstd::bulk::decompress_to_buffer(frame, output).ok(),
            }),
            compression => Err(BatchError::CompressionUnavailable { compression }),
        }
    }
}

#[derive(Clone, Copy)]
struct Codec {
    compress: fn(&[u8]) -> Vec<u8>,
    /// Returns the bytes written, or `None` if the input is invalid or the output too short.
    decompress: fn(&[u8], &mut [u8]) -> Option<usize>,
}
