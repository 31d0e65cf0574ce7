//! Tests a node that starts on a disk that another program has filled.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_sidecar::client::{
    AppendOptions, ClientError, DataClient, DataClientConfig, DataError, RecordBatch,
};
use palisade_test_host::files_below;
use palisade_test_host::mounted::{EXT4, FileSystem, Mounted};

use crate::harness::{Cluster, TIMEOUT};

/// Fills all free space with one file.
pub(crate) fn fill(path: &Path) {
    let mut file = File::create(path).unwrap();
    for length in [1 << 20, 4 << 10, 1] {
        while file.write_all(&vec![7; length]).and_then(|()| file.sync_data()).is_ok() {}
    }
}

async fn append(client: &DataClient, record: &[u8]) -> Result<u64, ClientError> {
    let mut batch = RecordBatch::builder();
    batch.push(record).unwrap();
    let appended = client.append("orders", 0, batch.finish(), AppendOptions::default()).await;
    appended.map(|appended| appended.base_offset)
}

#[test]
fn node_on_a_full_disk_serves_reads_and_refuses_appends() {
    let kind = FileSystem { bytes: 64 << 20, ..EXT4 };
    let Some(disk) = Mounted::make(kind, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(1, 1);
    symlink(disk.path(), cluster.directory("n1")).unwrap();
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    assert_eq!(cluster.palisade(&["v1"], &["stream", "create", "orders"]).code, 0);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let config = DataClientConfig::new(vec![cluster.address("n1")]);
    let connect = || DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config.clone() });
    runtime.block_on(append(&connect(), b"before")).unwrap();

    cluster.terminate("n1");
    let filler = disk.path().join("filler");
    fill(&filler);
    cluster.start("n1");
    // The table takes the space of one of its old copies, and the segment has room.
    runtime.block_on(append(&connect(), b"full")).unwrap();

    cluster.terminate("n1");
    let is_copy = |path: &PathBuf| path.ends_with("b.table");
    let copies = files_below(&disk.path().join("shared")).into_iter().filter(is_copy);
    copies.for_each(|copy| std::fs::remove_file(copy).unwrap());
    fill(&disk.path().join("more"));
    cluster.start("n1");
    cluster.until("the status says that the disk is full", || {
        cluster.status("v1")["failed_copies"]["first"][0]["fault"] == "disk-full"
    });

    let client = connect();
    let read = runtime.block_on(client.read("orders", 0, 0, 1 << 20, Duration::ZERO)).unwrap();
    let records: Vec<_> = read.batches.iter().flat_map(|batch| batch.records()).collect();
    assert_eq!(records, [(0, &b"before"[..]), (1, &b"full"[..])]);
    let refused = runtime.block_on(append(&client, b"during"));
    assert!(matches!(refused, Err(ClientError::Data(DataError::DiskFull { .. }))), "{refused:?}");
    let found = cluster.palisade(&["v1"], &["doctor"]).json.to_string();
    assert!(found.contains("copy_failed") && found.contains("disk is full"), "{found}");

    std::fs::remove_file(&filler).unwrap();
    cluster
        .until("there is free space again", || runtime.block_on(append(&client, b"after")).is_ok());
}
