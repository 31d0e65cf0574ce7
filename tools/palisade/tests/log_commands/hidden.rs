//! `palisade log read` and `log kept` print what `consume` would, and the rest only with `--raw`.

use std::ops::ControlFlow;
use std::path::Path;

use palisade_engine::{AppendOptions, Engine, IoChoice, Offset, RecordBatch, blocking, offline};

use super::{append, palisade, read, scratch};

/// Leaves a directory whose partition `s/0` has every kind of record.
fn write_all_kinds(directory: &Path) {
    assert!(append(directory, b"deleted\nplain\n").status.success());
    let engine = Engine::builder(directory).shards(1).io(IoChoice::Auto).open().unwrap();
    let record = |value: &str| RecordBatch::single(value.as_bytes()).unwrap();
    blocking::wait(async {
        let log = engine.open_partition(&"s/0".parse().unwrap()).await.unwrap();
        log.trim(Offset(1)).await.unwrap();
        let transactions = engine.transactions().await.unwrap();
        let mut producer = transactions.producer("billing").await.unwrap();
        let mut aborted = producer.begin();
        aborted.append(&log, record("aborted")).await.unwrap();
        aborted.abort().await.unwrap();
        let mut committed = producer.begin();
        committed.append(&log, record("committed")).await.unwrap();
        committed.commit().await.unwrap();
        let mut open = producer.begin();
        open.append(&log, record("open")).await.unwrap();
        log.append(record("behind"), AppendOptions::default()).await.unwrap();
        transactions.close().await;
        engine.close().await.unwrap();
    });
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
fn read_prints_hidden_records_only_with_raw() {
    let scratch = scratch();
    write_all_kinds(scratch.path());

    let plain = read(scratch.path(), &[]);
    let raw = read(scratch.path(), &["--raw"]);
    let json = read(scratch.path(), &["--raw", "--json", "--from", "2", "--limit", "1"]);

    assert_eq!([plain.status.code(), raw.status.code()], [Some(4), Some(0)], "{plain:?}");
    assert_eq!(text(&plain.stdout), "plain\ncommitted\n");
    assert!(text(&plain.stderr).contains("at offset 6 has no end"), "{plain:?}");
    assert_eq!(
        text(&raw.stdout),
        "[deleted] deleted\nplain\n[aborted] aborted\ncommitted\n[undecided] open\n\
         [held-back] behind\n"
    );
    let line: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!(line["state"], "aborted");
}

#[test]
fn kept_prints_hidden_records_only_with_raw() {
    let scratch = scratch();
    write_all_kinds(scratch.path());
    let (sender, batches) = std::sync::mpsc::channel();
    let saved =
        offline::read_raw(scratch.path(), &"s/0".parse().unwrap(), None, move |batch, _| {
            sender.send(batch.bytes().to_vec()).unwrap();
            ControlFlow::Continue(())
        });
    saved.unwrap();
    let path = scratch.path().join("s.0.1.00000000.records");
    std::fs::write(&path, Vec::from_iter(batches.try_iter().flatten())).unwrap();

    let plain = palisade(&["log", "kept", path.to_str().unwrap()], b"");
    let raw = palisade(&["log", "kept", path.to_str().unwrap(), "--raw"], b"");

    assert_eq!(text(&plain.stdout), "plain\ncommitted\nbehind\n");
    assert_eq!([plain.status.code(), raw.status.code()], [Some(4), Some(0)], "{plain:?}");
    assert!(text(&plain.stderr).contains("--raw"), "{plain:?}");
    assert_eq!(
        text(&raw.stdout),
        "[deleted] deleted\nplain\n[aborted] aborted\ncommitted\n[undecided] open\nbehind\n"
    );
}
