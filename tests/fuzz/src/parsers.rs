//! The targets that call public parsers. They correct checksums first, which a fuzzer cannot guess.

use std::hint::black_box;
use std::sync::LazyLock;

use bytes::Bytes;
use palisade_engine::{RecordBatch, StoredBatch};
use palisade_engine_format as f;
use palisade_engine_format::BATCH_HEADER_BYTES;
use palisade_engine_format::compaction::without_role;
use palisade_engine_format::id::Offset;
use palisade_engine_format::row::{encode_row, tail_of_row};
use palisade_engine_format::transaction::{Abort, AbortList, Aborts, Decision, Role};
use palisade_kafka_records::{Batch, HEADER_BYTES, set_append_time};
use palisade_sidecar::fuzzing as sidecar;
use palisade_sidecar_metadata::state::View;

use crate::seeds;

/// Corrects the checksum of an envelope that covers `covered` bytes, or its own header.
fn sealed(input: &[u8], covered: Option<usize>) -> Vec<u8> {
    let mut bytes = input.to_vec();
    let header_bytes = || input.get(6..8).map(|it| usize::from(u16::from_le_bytes([it[0], it[1]])));
    if let Some(rest) = covered.or_else(header_bytes).and_then(|end| input.get(12..end)) {
        let crc = crc32fast::hash(&[&input[..8], rest].concat());
        bytes[8..12].copy_from_slice(&crc.to_le_bytes());
    }
    bytes
}

/// A stored batch, and its payload as a client would send it.
pub(crate) fn batch(input: &[u8]) {
    let bytes = Bytes::from(sealed(input, None));
    if let Ok(checked) = StoredBatch::decode(&bytes) {
        check_role(checked);
    }
    let Ok(stored) = StoredBatch::decode_trusted(&bytes) else { return };
    black_box((stored.descriptor().is_ok(), stored.next_offset(), stored.iter().count()));
    black_box(stored.record_bytes(stored.base_offset()));
    for (offset, record) in stored.full_records().into_iter().flatten() {
        black_box((offset, record.timestamp(), record.headers().count()));
    }
    let payload = bytes.slice(BATCH_HEADER_BYTES..);
    let encoding = stored.encoding();
    let records = stored.records();
    let crc = crc32fast::hash(&payload);
    let sent = RecordBatch::from_encoded(encoding, payload.clone(), records, crc);
    if let Ok(received) = RecordBatch::decode_stored(encoding, payload.clone(), records, crc) {
        let mut found = received.iter().expect("it is decompressed").with_offsets(0);
        assert!(found.all(|(offset, _)| offset < u64::from(records)), "a record is in its batch");
    }
    let decoded = RecordBatch::decode(encoding, payload, records, crc);
    assert_eq!(sent.is_ok(), decoded.is_ok(), "what a node accepts, a reader can decode");
    if let Some(iterated) = decoded.as_ref().ok().and_then(|batch| batch.iter().ok()) {
        let is_opaque = encoding.layout == f::RecordLayout::Opaque;
        assert_eq!(iterated.count(), if is_opaque { 1 } else { records as usize });
    }
}

/// What a read, an export and compaction make of a batch of a transaction.
fn check_role(batch: StoredBatch) {
    let Some(role) = batch.role() else { return };
    if let Role::List { .. } = role {
        AbortList::decode(&batch.payload()).expect("the check of the batch has decoded it");
    }
    let plain = StoredBatch::decode(without_role(&batch).bytes()).expect("it is valid");
    assert_eq!((plain.role(), plain.next_offset()), (None, batch.next_offset()));
    assert!(plain.iter().eq(batch.iter()));
    let Role::Data(id) = role else { return };
    let abort = Abort { id, first: batch.base_offset(), end: batch.next_offset() };
    let mut hidden = [batch];
    Aborts::new(vec![abort]).hide(&mut hidden);
    assert_eq!(hidden[0].iter().count(), 0);
}

/// Every structure that starts with an envelope.
pub(crate) fn structure(input: &[u8]) {
    for bytes in [sealed(input, None), sealed(input, Some(input.len()))] {
        black_box([
            f::Checkpoint::decode(&bytes).is_ok(),
            f::Descriptor::decode(&bytes).is_ok(),
            f::Footer::decode(&bytes).is_ok(),
            f::FrameHeader::decode_table(&bytes).is_ok(),
            f::GroupHeader::decode(&bytes).is_ok(),
            f::Identity::decode(&bytes).is_ok(),
            f::JournalHeader::decode(&bytes).is_ok(),
            f::SegmentHeader::decode(&bytes).is_ok(),
            f::decode_copy_list(&bytes).is_ok(),
            f::decode_ledger(&bytes).is_ok(),
        ]);
    }
}

/// The transactions, the compaction state and the timestamp index after a row's checkpoint.
pub(crate) fn row_tail(input: &[u8]) {
    const CHECKPOINT: &[u8] = include_bytes!("../../../engine/tests/golden/checkpoint.v4.bin");
    let checkpoint = f::Checkpoint::decode(CHECKPOINT).expect("it is valid");
    let Ok(mut tail) = tail_of_row(&[&checkpoint.encode(), input].concat()) else { return };
    if let Some(state) = &mut tail.compaction {
        state.age_tombstones(state.marks.horizon, state.floor_time);
    }
    if let Some(spans) = &mut tail.transactions {
        let open = Vec::from_iter(spans.open().iter().map(|(id, it)| (*id, it.start)));
        for (id, first) in open {
            let Some(end) = spans.covered().checked_add(2) else { break };
            let list = Offset(end.0 - 1);
            spans.apply(spans.covered()..list, Role::End { id, decision: Decision::Abort, first });
            spans.apply(list..end, Role::List { below: first });
        }
        spans.forget_below(Offset(2));
        black_box(spans.lists_for(Offset(2)..spans.covered()).count());
    }
    let again = tail_of_row(&encode_row(&checkpoint, tail.clone()).whole())
        .expect("an encoded row decodes");
    assert_eq!((again.transactions, again.compaction), (tail.transactions, tail.compaction));
}

/// A log entry, applied to each of the golden snapshots.
pub(crate) fn command(input: &[u8]) {
    static VIEWS: LazyLock<Vec<View>> = LazyLock::new(|| {
        seeds::snapshots().iter().map(|it| sidecar::snapshot(it).expect("it is valid")).collect()
    });
    VIEWS.iter().for_each(|view| sidecar::log_entry(view, input));
}

pub(crate) fn snapshot(input: &[u8]) {
    if let Some(view) = sidecar::snapshot(input) {
        black_box(view.nodes().map(|node| view.grants_for(node.id).len()).sum::<usize>());
        let encoded = view.encode();
        assert!(View::decode(&encoded).expect("an encoded view decodes").encode() == encoded);
    }
}

/// What a voter, a node or a broker stores beside the logs.
pub(crate) fn member_file(input: &[u8]) {
    sidecar::member_file(input);
    black_box(palisade_kafka::fuzzing::is_stored_group(Bytes::copy_from_slice(input)));
}

pub(crate) fn kafka_request(input: &[u8]) {
    palisade_kafka::fuzzing::request(Bytes::copy_from_slice(input));
}

pub(crate) fn kafka_batch(input: &[u8]) {
    let mut bytes = input.to_vec();
    if let Ok(length) = u32::try_from(input.len().saturating_sub(12))
        && input.len() >= HEADER_BYTES
    {
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        // This also corrects the checksum.
        set_append_time(&mut bytes, 1);
    }
    for batch in [input, &bytes].into_iter().filter_map(|bytes| Batch::parse(bytes).ok()) {
        let is_valid = batch.validate().is_ok();
        let records = batch.body().ok().map(|body| body.records().map_while(Result::ok).count());
        assert!(!is_valid || records == Some(batch.count() as usize));
    }
    let keep = [false, true, true, false];
    if let Ok(kept) = Batch::parse_compacted(&bytes).and_then(|batch| batch.retain(&keep)) {
        black_box(Batch::parse_compacted(&kept).is_ok());
    }
}
