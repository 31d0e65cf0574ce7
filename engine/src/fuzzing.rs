//! Entry points for `tests/fuzz` into parsers that are private. Each panics on a finding.

use bytes::Bytes;
use palisade_engine_protocol::{Hello, decode_frame, encode_frame};

/// Decodes a replica's hello and frame. A frame that is accepted must survive a round trip.
pub fn replica_frame(bytes: &[u8]) {
    drop((Hello::decode(bytes), Hello::shard_of(bytes)));
    if let Ok(messages) = decode_frame(&Bytes::copy_from_slice(bytes)) {
        let encoded = Bytes::from(encode_frame(messages).concat());
        let again = decode_frame(&encoded).expect("an encoded frame decodes");
        assert!(encode_frame(again).concat() == encoded);
    }
}
