//! Valid, lying and mutated batches in every codec.

use std::io::Write;

use crate::batch::{LENGTH_END, set_crc};
use crate::{
    Batch, BatchBuilder, BatchError, Compression, HEADER_BYTES, RECORDS_BYTES_MAX, empty_batch,
    set_append_time,
};

fn plain() -> Vec<u8> {
    let mut builder = BatchBuilder::default();
    builder.push(900, Some(b"k"), Some(&[7; 200]), [("h", &b"1"[..]), ("h", b"2")].into_iter());
    builder.push(1_000, None, None, [].into_iter());
    builder.push(5, Some(b""), Some(b""), [].into_iter());
    builder.finish()
}

/// Returns batches with the header of `plain` around `records`, one for each codec and framing.
fn compressed(records: &[u8]) -> Vec<Vec<u8>> {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(records).unwrap();
    let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
    lz4.write_all(records).unwrap();
    let snappy = |bytes| snap::raw::Encoder::new().compress_vec(bytes).unwrap();
    let mut framed = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    for block in records.chunks(records.len() / 2).map(snappy) {
        framed.extend(u32::try_from(block.len()).unwrap().to_be_bytes().into_iter().chain(block));
    }
    let gzip = gzip.finish().unwrap();
    let lz4 = lz4.finish().unwrap();
    let zstd = zstd::encode_all(records, 1).unwrap();
    let batch = |(code, body): (u8, Vec<u8>)| {
        let mut batch = [&plain()[..HEADER_BYTES], &body].concat();
        batch[22] = code;
        reseal(batch)
    };
    [(1, gzip), (2, snappy(records)), (2, framed), (3, lz4), (4, zstd)].map(batch).into()
}

/// Corrects the length and the CRC, so that the checks behind them are reached.
fn reseal(mut batch: Vec<u8>) -> Vec<u8> {
    let length = u32::try_from(batch.len() - LENGTH_END).unwrap();
    batch[8..LENGTH_END].copy_from_slice(&length.to_be_bytes());
    set_crc(&mut batch);
    batch
}

fn validate(batch: &[u8]) -> Result<i64, BatchError> {
    Batch::parse(batch)?.validate()
}

#[test]
fn records_come_back_in_every_codec() {
    for batch in compressed(&plain()[HEADER_BYTES..]).into_iter().chain([plain()]) {
        let body = Batch::parse(&batch).unwrap().body().unwrap();

        let records: Vec<_> = body.records().map(Result::unwrap).collect();

        let fields: Vec<_> = records.iter().map(|it| (it.timestamp, it.key, it.value)).collect();
        let first = (900, Some(&b"k"[..]), Some(&[7; 200][..]));
        let empty = Some(&b""[..]);
        assert_eq!(fields, [first, (1_000, None, None), (5, empty, empty)]);
        let headers: Vec<_> = records[0].headers.clone().collect();
        assert_eq!(headers, [(&b"h"[..], Some(&b"1"[..])), (b"h", Some(b"2"))]);
        assert_eq!(validate(&batch), Ok(1_000));
    }
}

#[test]
fn append_time_replaces_every_timestamp() {
    let mut batch = plain();

    set_append_time(&mut batch, 42);

    assert_eq!(validate(&batch), Ok(42));
}

#[test]
fn lying_headers_are_refused() {
    let with = |changes: &[(usize, u8)]| {
        let mut batch = plain();
        changes.iter().for_each(|(at, byte)| batch[*at] = *byte);
        batch
    };

    assert_eq!(validate(&with(&[(70, 0)])), Err(BatchError::Crc));
    assert_eq!(validate(&with(&[(16, 1)])), Err(BatchError::Format(1)));
    assert_eq!(validate(&with(&[(22, 5)])), Err(BatchError::Codec(5)));
    assert_eq!(validate(&plain()[..100]), Err(BatchError::Truncated));
    assert_eq!(validate(&plain().repeat(2)), Err(BatchError::Trailing));
    for counts in [[(26, 2), (60, 9)], [(26, 8), (60, 9)], [(26, 1), (60, 2)]] {
        assert_eq!(validate(&reseal(with(&counts))), Err(BatchError::Count));
    }
}

#[test]
fn compression_bombs_are_refused() {
    for batch in compressed(&vec![0; RECORDS_BYTES_MAX + 2]) {
        assert_eq!(validate(&batch), Err(BatchError::TooLarge));
    }
}

/// `PALISADE_FUZZ_SEEDS` sets how many mutations are tried.
#[test]
fn mutated_batches_are_refused_or_readable() {
    let seeds = std::env::var("PALISADE_FUZZ_SEEDS").map_or(20_000, |it| it.parse().unwrap());
    let mut samples = compressed(&plain()[HEADER_BYTES..]);
    samples.push(plain());
    let mut refused = 0;
    for seed in 0..seeds {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut batch = samples[random.usize(..samples.len())].clone();
        if random.u8(..4) == 0 {
            batch.truncate(random.usize(HEADER_BYTES..batch.len()));
        }
        for _ in 0..random.u8(1..4) {
            let at = random.usize(..batch.len());
            batch[at] = [0, 1, 0x7f, 0xff, random.u8(..)][random.usize(..5)];
        }
        let batch = reseal(batch);

        if validate(&batch).is_err() {
            refused += 1;
            continue;
        }

        let batch = Batch::parse(&batch).unwrap();
        let read = batch.body().unwrap().records().flatten().count();
        assert_eq!(read, batch.count() as usize, "seed {seed}");
    }
    assert!(refused > seeds / 2 && refused < seeds, "{refused} of {seeds} were refused");
}

#[test]
fn retained_records_keep_their_offsets_in_every_codec() {
    for code in 0..5 {
        let mut builder = BatchBuilder::default();
        (0..5).for_each(|key| builder.push(key.into(), Some(&[key]), None, std::iter::empty()));
        let mut bytes = builder.finish();
        let records = bytes.split_off(HEADER_BYTES);
        Compression::from_code(code).unwrap().compress(&records, &mut bytes).unwrap();
        (bytes[11], bytes[22]) = (u8::try_from(bytes.len() - 12).unwrap(), code);

        for keep in [&[true, true, false, true, false][..], &[false, true, true]] {
            bytes = Batch::parse_compacted(&bytes).unwrap().retain(keep).unwrap();
        }

        let batch = Batch::parse_compacted(&bytes).unwrap();
        let left: Vec<_> = batch
            .body()
            .unwrap()
            .records()
            .flatten()
            .map(|it| (it.offset_delta, it.timestamp))
            .collect();
        assert_eq!((left, batch.span(), batch.validate_keyed()), (vec![(1, 1), (3, 3)], 4, Ok(3)));
        assert_eq!(Batch::parse(&bytes).err(), Some(BatchError::Count), "no producer may send it");
    }
}

#[test]
fn stretched_batch_keeps_its_records_and_an_empty_one_takes_one_offset() {
    let bytes = plain();
    let batch = Batch::parse(&bytes).unwrap();

    let stretched = batch.stretched(900);
    let empty = empty_batch(7, 3);

    let parsed = Batch::parse_compacted(&stretched).unwrap();
    assert_eq!((parsed.span(), parsed.count()), (900, batch.count()));
    assert_eq!(parsed.validate(), batch.validate());
    assert_eq!(batch.stretched(0), bytes);
    assert_eq!(empty[..17], *b"\0\0\0\0\0\0\0\x07\0\0\0\x31\0\0\0\x03\x02");
    assert_eq!((&empty[21..27], &empty[57..]), (&[0; 6][..], &[0; 4][..]));
    assert_eq!(reseal(empty.clone()), empty);
}

/// The second half of the records repeats the first, further back than zstd looks by default.
#[test]
fn retained_batch_does_not_outgrow_the_limit_if_its_producer_compressed_better() {
    let mut builder = BatchBuilder::default();
    for key in 0..52u8 {
        let mut image = vec![0; 100_000];
        fastrand::Rng::with_seed(u64::from(key % 26)).fill(&mut image);
        builder.push(0, Some(&[key]), Some(&image), std::iter::empty());
    }
    let mut bytes = builder.finish();
    let records = bytes.split_off(HEADER_BYTES);
    bytes.extend(zstd::bulk::compress(&records, 12).unwrap());
    bytes[22] = 4;
    let bytes = reseal(bytes);
    let keep = Vec::from_iter((0..52).map(|key| key > 0));

    let retained = Batch::parse(&bytes).unwrap().retain(&keep).unwrap();

    assert!(retained.len() < 3 << 20, "{} bytes from {}", retained.len(), bytes.len());
    let body = Batch::parse_compacted(&retained).unwrap().body().unwrap();
    assert_eq!(body.records().flatten().count(), 51);
}
