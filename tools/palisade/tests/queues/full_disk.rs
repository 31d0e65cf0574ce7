//! Checks that a queue can still be drained when it has filled its disk.

use std::os::unix::fs::symlink;
use std::time::Duration;

use palisade_sidecar::client::{
    AppendOptions, ClientError, DataClient, DataClientConfig, DataError, QueueClient, RecordBatch,
    Settlement,
};
use palisade_test_host::mounted::{EXT4, FileSystem, Mounted};
use tokio::runtime::Runtime;

use super::{counts, create};
use crate::harness::Cluster;

#[test]
fn queue_that_has_filled_its_disk_can_be_drained() {
    let kind = FileSystem { bytes: 256 << 20, ..EXT4 };
    let Some(disk) = Mounted::make(kind, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(1, 1);
    symlink(disk.path(), cluster.directory("n1")).unwrap();
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "jobs --kind queue --segment-bytes 4M");
    let client = DataClient::new(DataClientConfig::new(vec![cluster.address("n1")]));
    let runtime = Runtime::new().unwrap();
    let mut batch = RecordBatch::builder();
    batch.push(&vec![7; 512 << 10]).unwrap();
    let batch = batch.finish();
    let send =
        || runtime.block_on(client.append("jobs", 0, batch.clone(), AppendOptions::default()));
    let mut sent = 0;
    let refusal = loop {
        match send() {
            Ok(_) => sent += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(refusal, ClientError::Data(DataError::DiskFull { .. })), "{refusal}");

    let mut queue = QueueClient::new(client.clone(), "jobs");
    for _ in 0..sent {
        let received = runtime.block_on(queue.receive(1, Duration::ZERO)).unwrap();
        runtime.block_on(queue.settle(&[received[0].receipt], Settlement::Acknowledge)).unwrap();
    }

    assert_eq!(counts(&cluster, "jobs"), serde_json::json!([0, 0, 0, 0]));
    cluster.until("the queue accepts records again", || send().is_ok());
}
