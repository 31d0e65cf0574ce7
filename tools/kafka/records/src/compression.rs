//! Compresses and decompresses the records of a batch. Decompression stops at a limit.

use std::borrow::Cow;
use std::io::{self, Read, Write};

use crate::BatchError;

/// The most bytes that the records of a compressed batch may have.
pub const RECORDS_BYTES_MAX: usize = 32 << 20;

/// The code of [`Compression::Zstd`] in a batch's attributes.
pub(crate) const ZSTD_CODE: u8 = 4;

/// Java's Snappy library starts its framing with these bytes and two version numbers.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_BYTES: usize = 16;

/// The codec of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// No compression.
    None,
    /// Gzip.
    Gzip,
    /// One Snappy block, or several in the framing of Java's library.
    Snappy,
    /// An LZ4 frame.
    Lz4,
    /// A zstd frame.
    Zstd,
}

impl Compression {
    pub(crate) fn from_code(code: u8) -> Result<Compression, BatchError> {
        use Compression::{Gzip, Lz4, None, Snappy, Zstd};
        let known = [None, Gzip, Snappy, Lz4, Zstd].get(usize::from(code)).copied();
        known.ok_or(BatchError::Codec(code))
    }

    /// Appends the compressed records to `target`. It fails only if they exceed a codec's limit.
    pub(crate) fn compress(self, records: &[u8], target: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Compression::None => target.write_all(records),
            Compression::Gzip => {
                let mut encoder =
                    flate2::write::GzEncoder::new(target, flate2::Compression::default());
                encoder.write_all(records)?;
                encoder.try_finish()
            }
            Compression::Snappy => {
                target.write_all(&snap::raw::Encoder::new().compress_vec(records)?)
            }
            Compression::Lz4 => {
                let mut encoder = lz4_flex::frame::FrameEncoder::new(target);
                encoder.write_all(records)?;
                Ok(encoder.try_finish()?)
            }
            Compression::Zstd => target.write_all(&zstd::bulk::compress(records, 0)?),
        }
    }

    pub(crate) fn decompress(self, bytes: &[u8]) -> Result<Cow<'_, [u8]>, BatchError> {
        let records = match self {
            Compression::None => return Ok(Cow::Borrowed(bytes)),
            Compression::Gzip => read_all(flate2::bufread::MultiGzDecoder::new(bytes)),
            Compression::Snappy => read_snappy(bytes),
            Compression::Lz4 => read_all(lz4_flex::frame::FrameDecoder::new(bytes)),
            Compression::Zstd => {
                read_all(zstd::Decoder::with_buffer(bytes).or(Err(BatchError::Decompression))?)
            }
        };
        records.map(Cow::Owned)
    }
}

/// Appends the records to `target` in zstd, with a window that holds all of them. This is slow.
pub(crate) fn compress_hard(records: &[u8], target: &mut Vec<u8>) -> io::Result<()> {
    let mut compressor = zstd::bulk::Compressor::new(19)?;
    compressor.window_log(RECORDS_BYTES_MAX.ilog2())?;
    compressor.long_distance_matching(true)?;
    target.write_all(&compressor.compress(records)?)
}

fn read_all(decoder: impl Read) -> Result<Vec<u8>, BatchError> {
    let mut records = Vec::new();
    match decoder.take(RECORDS_BYTES_MAX as u64 + 1).read_to_end(&mut records) {
        Ok(bytes) if bytes > RECORDS_BYTES_MAX => Err(BatchError::TooLarge),
        Ok(_) => Ok(records),
        Err(_) => Err(BatchError::Decompression),
    }
}

fn read_snappy(bytes: &[u8]) -> Result<Vec<u8>, BatchError> {
    let mut records = Vec::new();
    if !bytes.starts_with(XERIAL_MAGIC) {
        return read_snappy_block(bytes, &mut records).map(|()| records);
    }
    let mut rest = bytes.get(XERIAL_HEADER_BYTES..).ok_or(BatchError::Decompression)?;
    while !rest.is_empty() {
        let split = rest.split_first_chunk();
        let split =
            split.and_then(|(size, it)| it.split_at_checked(u32::from_be_bytes(*size) as usize));
        let block;
        (block, rest) = split.ok_or(BatchError::Decompression)?;
        read_snappy_block(block, &mut records)?;
    }
    Ok(records)
}

fn read_snappy_block(block: &[u8], records: &mut Vec<u8>) -> Result<(), BatchError> {
    let start = records.len();
    let bytes = snap::raw::decompress_len(block);
    let end = start + bytes.or(Err(BatchError::Decompression))?;
    if end > RECORDS_BYTES_MAX {
        return Err(BatchError::TooLarge);
    }
    records.resize(end, 0);
    let written = snap::raw::Decoder::new().decompress(block, &mut records[start..]);
    written.map(drop).or(Err(BatchError::Decompression))
}
