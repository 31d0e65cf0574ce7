//! Tests of keyed, compressed and opaque batches.

use bytes::Bytes;
use proptest::prelude::{any, prop, proptest};

use super::{
    BatchError, BatchStamp, Compression, Encoding, HEADERS_BYTES_MAX, KEY_BYTES_MAX, Record,
    RecordBatch, RecordLayout, StoredBatch, TOMBSTONE_HEADER,
};
use crate::WallTime;
use crate::id::Offset;

fn stored(batch: &RecordBatch) -> StoredBatch {
    let stamp =
        BatchStamp { base_offset: Offset(40), client_time: WallTime(5), ..BatchStamp::default() };
    let mut bytes = vec![0; batch.bytes()];
    batch.write_into(&mut bytes, &stamp);
    StoredBatch::decode(&bytes.into()).unwrap()
}

/// Returns whether the record is a tombstone once it is stored, and the names of its headers.
fn stored_tombstone(record: Record<'_>) -> (bool, Vec<String>) {
    let mut builder = RecordBatch::builder();
    builder.push_record(&record).unwrap();
    let batch = stored(&builder.finish());
    let (_, record) = batch.full_records().unwrap().next().unwrap();
    (record.is_tombstone(), record.headers().map(|(name, _)| name.to_owned()).collect())
}

#[test]
fn record_with_a_value_or_a_false_header_is_no_tombstone() {
    let is_tombstone = |value: &str, header: &str| {
        let headers = [(TOMBSTONE_HEADER, header.as_bytes())];
        stored_tombstone(Record::new(value.as_bytes()).with_key(b"k").with_headers(&headers)).0
    };

    assert_eq!(["", "true", "1"].map(|header| is_tombstone("", header)), [true; 3]);
    assert_eq!(["false", "0", "no"].map(|header| is_tombstone("", header)), [false; 3]);
    assert_eq!(["", "true"].map(|header| is_tombstone("tea", header)), [false; 2]);
    assert!(is_tombstone("\r", ""), "input with CRLF has such tombstones");
}

#[test]
fn tombstone_that_gets_headers_stays_one() {
    let tombstone = Record::tombstone(b"k").with_headers(&[("source", b"web")]);
    let own_headers: Vec<_> = tombstone.headers().collect();

    let expected = (true, vec!["source".to_owned(), TOMBSTONE_HEADER.to_owned()]);
    assert_eq!(stored_tombstone(tombstone), expected);
    assert_eq!(stored_tombstone(tombstone.with_headers(&own_headers)), expected);
}

fn keyed() -> RecordBatch {
    let mut builder = RecordBatch::builder();
    builder.push(b"plain").unwrap();
    let headers: [(&str, &[u8]); 2] = [("a", b"1"), ("a", b"")];
    let record =
        Record::new(b"v").with_key(b"k").with_headers(&headers).with_timestamp(WallTime(7));
    builder.push_record(&record).unwrap();
    builder.push_record(&Record::new(&[b'x'; 200]).with_key(b"")).unwrap();
    builder.finish()
}

fn assert_is_keyed(batch: &StoredBatch) {
    let records: Vec<_> = batch.full_records().unwrap().collect();
    let keys: Vec<_> = records.iter().map(|(offset, record)| (offset.0, record.key())).collect();
    assert_eq!(keys, [(40, None), (41, Some(&b"k"[..])), (42, Some(&b""[..]))]);
    assert_eq!(records[1].1.headers().collect::<Vec<_>>(), [("a", &b"1"[..]), ("a", &b""[..])]);
    assert_eq!([records[0].1.timestamp(), records[1].1.timestamp()], [WallTime(5), WallTime(7)]);
    let values: Vec<_> = batch.iter().map(|(_, value)| value).collect();
    assert_eq!(values, [&b"plain"[..], b"v", &[b'x'; 200]]);
}

fn codecs() -> impl Iterator<Item = Compression> {
    [Compression::Lz4, Compression::Zstd].into_iter().filter(|codec| codec.is_available())
}

fn receive(encoding: Encoding, payload: Vec<u8>, records: u32) -> Result<RecordBatch, BatchError> {
    let crc = crc32fast::hash(&payload);
    RecordBatch::from_encoded(encoding, payload.into(), records, crc)
}

#[test]
fn keyed_records_are_read_without_a_copy() {
    let batch = stored(&keyed());

    assert_is_keyed(&batch);
    let (_, record) = batch.full_records().unwrap().nth(1).unwrap();
    assert!(batch.bytes().as_ptr_range().contains(&record.key().unwrap().as_ptr()));
    assert_eq!(batch.record_bytes(Offset(41)).unwrap(), "v");
}

#[test]
fn encoded_batches_keep_their_bytes() {
    let opaque = RecordBatch::opaque(Bytes::from_static(b"abc"), 1000).unwrap();
    super::assert_golden("keyed-batch-v2.bin", stored(&keyed()).bytes());
    super::assert_golden("opaque-batch-v2.bin", stored(&opaque).bytes());
    // A codec may compress differently in its next version, so these files are only read.
    for codec in codecs() {
        let name = format!("{}/../tests/golden/{codec}-batch-v2.bin", env!("CARGO_MANIFEST_DIR"));
        let batch = StoredBatch::decode(&std::fs::read(name).unwrap().into()).unwrap();
        assert_eq!(batch.encoding().compression, codec);
        assert_is_keyed(&batch);
    }
}

#[test]
fn records_with_only_a_value_stay_plain() {
    let mut builder = RecordBatch::builder();

    builder.push_record(&Record::new(b"tea")).unwrap();

    assert_eq!(builder.finish(), RecordBatch::single(b"tea").unwrap());
}

#[test]
fn oversized_keys_and_headers_leave_the_builder_unchanged() {
    let mut builder = RecordBatch::builder();
    let large = vec![0; HEADERS_BYTES_MAX + 1];
    builder.push(b"first").unwrap();

    let key = builder.push_record(&Record::new(b"").with_key(&large[..=KEY_BYTES_MAX]));
    let headers = builder.push_record(&Record::new(b"").with_headers(&[("", &large[4..])]));

    assert!(matches!(key, Err(BatchError::KeyTooLarge { .. })), "{key:?}");
    assert!(matches!(headers, Err(BatchError::HeadersTooLarge { .. })), "{headers:?}");
    assert_eq!(builder.clone().finish(), RecordBatch::single(b"first").unwrap());
    let headers = [("", &large[5..])];
    builder
        .push_record(&Record::new(b"").with_key(&large[..KEY_BYTES_MAX]).with_headers(&headers))
        .unwrap();
    assert_eq!(stored(&builder.finish()).full_records().unwrap().count(), 2);
}

#[test]
fn compressed_batch_round_trips_or_names_the_missing_feature() {
    for compression in [Compression::Lz4, Compression::Zstd] {
        match keyed().compressed(compression) {
            Ok(batch) => {
                assert!(batch.bytes() < keyed().bytes());
                assert_is_keyed(&stored(&batch));
                assert_eq!(batch.decompressed().unwrap(), keyed());
            }
            Err(error) => assert_eq!(error, BatchError::CompressionUnavailable { compression }),
        }
    }
}

#[test]
fn compressed_batch_that_lies_about_its_size_is_refused() {
    for codec in codecs() {
        let batch = keyed().compressed(codec).unwrap();
        let real = u32::try_from(keyed().payload().len()).unwrap();
        let stating = |bytes: u32, records| {
            receive(
                batch.encoding(),
                [&bytes.to_le_bytes(), &batch.payload()[4..]].concat(),
                records,
            )
        };

        assert!(stating(real, 3).is_ok());
        for bytes in [0, real - 1, real + 1, 1 << 20] {
            assert!(matches!(stating(bytes, 3), Err(BatchError::Decompression { .. })), "{bytes}");
        }
        assert!(matches!(stating(u32::MAX, 3), Err(BatchError::BatchTooLarge { .. })));
        assert!(matches!(stating(real, 4), Err(BatchError::Malformed { .. })));
    }
}

#[test]
fn opaque_batch_takes_more_offsets_than_it_has_bytes() {
    let batch = stored(&RecordBatch::opaque(Bytes::from_static(b"abc"), 1000).unwrap());

    assert_eq!((batch.next_offset(), batch.payload()), (Offset(1040), Bytes::from_static(b"abc")));
    assert_eq!(batch.encoding().layout, RecordLayout::Opaque);
    assert_eq!(batch.iter().collect::<Vec<_>>(), [(Offset(40), &b"abc"[..])]);
}

proptest! {
    #[test]
    fn damaged_keyed_payload_is_refused_or_fully_readable(
        changes in prop::collection::vec((0..60usize, any::<u8>()), 1..4),
    ) {
        let mut payload = keyed().payload().to_vec();
        changes.into_iter().for_each(|(at, byte)| payload[at] = byte);

        if let Ok(batch) = receive(keyed().encoding(), payload, 3) {
            let mut copy = RecordBatch::builder();
            batch.iter().unwrap().for_each(|record| copy.push_record(&record).unwrap());
            assert_eq!(copy.finish().payload(), batch.payload());
        }
    }
}
