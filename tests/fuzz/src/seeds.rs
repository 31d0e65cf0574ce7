//! Valid inputs, most of them from the golden files.

use std::path::{Path, PathBuf};

use palisade_kafka::fuzzing::served_versions;
use palisade_kafka_records::BatchBuilder;

type Seeds = Vec<Vec<u8>>;

fn golden(directory: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory)
}

/// Reads the files whose names contain `part`, in the order of their names.
pub(crate) fn files(directory: &Path, part: &str) -> Seeds {
    let entries = std::fs::read_dir(directory).expect("the directory exists");
    let mut names: Vec<_> =
        entries.map(|entry| entry.expect("it is readable").file_name()).collect();
    names.retain(|name| name.to_string_lossy().contains(part));
    names.sort();
    names.iter().map(|name| std::fs::read(directory.join(name)).expect("it is readable")).collect()
}

/// Reads the bytes in those lines of a sidecar's golden file that start with `kind`.
fn samples(file: &str, kind: &str) -> Seeds {
    let text =
        std::fs::read_to_string(golden("sidecar/voter/src/golden").join(file)).expect("it exists");
    let bytes = |hex: &str| {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("it is hexadecimal");
        (0..hex.len()).step_by(2).map(byte).collect()
    };
    let lines = text.lines().filter(|line| line.starts_with(kind));
    lines.filter_map(|line| line.split(' ').nth(1)).map(bytes).collect()
}

pub(crate) fn batches() -> Seeds {
    ["batch", "marker", "transaction-", "abort-list"]
        .map(|part| files(&golden("engine/tests/golden"), part))
        .concat()
}

pub(crate) fn structures() -> Seeds {
    files(&golden("engine/tests/golden"), ".v")
}

pub(crate) fn row_tails() -> Seeds {
    let [spans, state, index] = ["transaction_spans", "compaction_state", "timestamp_index"]
        .map(|part| files(&golden("engine/tests/golden"), part).concat());
    let compacted = [&[2][..], &state, &index].concat();
    vec![[&[3][..], &spans, &compacted].concat(), compacted, index]
}

pub(crate) fn replica_frames() -> Seeds {
    files(&golden("engine/tests/golden"), "replica")
}

pub(crate) fn wire_frames() -> Seeds {
    samples("wire9.txt", "")
}

/// The target adds the length and the checksum.
pub(crate) fn voter_frames() -> Seeds {
    samples("voters6.txt", "").into_iter().map(|mut frame| frame.split_off(8)).collect()
}

pub(crate) fn log_entries() -> Seeds {
    let log = files(&golden("sidecar/voter/src/golden"), "state2.log").concat();
    let mut rest = &log[..];
    let mut entries = samples("state2.txt", "Entry");
    while let Some((length, behind)) = rest.split_first_chunk() {
        let entry;
        (entry, rest) = behind.split_at(u32::from_le_bytes(*length) as usize);
        entries.push(entry.to_vec());
    }
    entries
}

pub(crate) fn snapshots() -> Seeds {
    files(&golden("sidecar/voter/src/golden"), ".snapshot")
}

/// The start of each kind of file, before fields that are all zero.
pub(crate) fn member_files() -> Seeds {
    let starts: [&[u8]; 5] = [b"PALVOTER\x01", b"PALVOTER\x02", b"PALNODE1", b"\x01\x10", b""];
    starts.map(|start| [start, &[0; 48]].concat()).into()
}

/// A header for each version of each API, before a body whose arrays have one item or none.
pub(crate) fn kafka_requests() -> Seeds {
    let request = |(key, version): (i16, i16)| {
        [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0; 6], &[0, 0, 0, 1], &[0; 64]].concat()
    };
    served_versions().into_iter().map(request).collect()
}

pub(crate) fn kafka_batches() -> Seeds {
    let mut builder = BatchBuilder::default();
    builder.push(1, Some(b"key"), Some(b"value"), [].into_iter());
    builder.push(9, None, None, [].into_iter());
    vec![builder.finish()]
}
