//! Entry points for `tests/fuzz` into parsers that are private. Each panics on a finding.

use std::path::Path;

use futures_util::FutureExt as _;
use openraft::{Entry, EntryPayload};
use palisade_sidecar_metadata::state::{View, decode};

use crate::raft::{self, TypeConfig};

/// Decodes the payload of a frame as each message between voters.
pub fn voter_frame(payload: &[u8]) {
    let length = u32::try_from(payload.len()).expect("inputs are small");
    let head = [length, crc32fast::hash(payload)].map(u32::to_le_bytes);
    let frame = [&head.concat(), payload].concat();
    let limit = raft::FRAME_BYTES_MAX;
    drop(raft::read_hello(&mut &frame[..]).now_or_never());
    drop(raft::read_frame::<raft::Request>(&mut &frame[..], limit).now_or_never());
    drop(raft::read_frame::<raft::Response>(&mut &frame[..], limit).now_or_never());
}

/// Decodes a log entry, and applies it to `view`. The result must survive a snapshot.
pub fn log_entry(view: &View, bytes: &[u8]) {
    if let Ok(Entry { payload: EntryPayload::Normal(change), .. }) =
        decode::<Entry<TypeConfig>>(bytes)
    {
        let mut view = view.clone();
        view.apply(view.index + 1, &change.proposals);
        let encoded = view.encode();
        assert!(View::decode(&encoded).expect("an encoded view decodes").encode() == encoded);
    }
}

/// Decodes a snapshot file, after correcting its checksum.
#[must_use]
pub fn snapshot(bytes: &[u8]) -> Option<View> {
    raft::decode_snapshot(&sealed(bytes)?).ok().map(|(_, view)| view)
}

/// Corrects the checksum of a voter's file.
fn sealed(bytes: &[u8]) -> Option<Vec<u8>> {
    let crc = crc32fast::hash(bytes.get(16..)?).to_le_bytes();
    Some([&bytes[..12], &crc, &bytes[16..]].concat())
}

/// Decodes a voter's identity file, after correcting its checksum.
pub fn identity_file(bytes: &[u8]) {
    drop(sealed(bytes).map(|file| raft::directory::decode(&file, Path::new("voter"), Some(1))));
}
