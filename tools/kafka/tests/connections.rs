//! The Kafka port at its connection limit, under a low limit on open files.

use std::time::Duration;

use palisade_kafka::messages::{FetchRequest, MetadataRequest};
use palisade_sidecar::admin::AdminClient;

use crate::broker::Broker;
use crate::client::{Client, fetch};

const TIMEOUT: Duration = Duration::from_mins(1);
const OPEN_FILES: u32 = 384;
/// The port gets a sixth of the descriptors.
const CONNECTIONS_MAX: usize = 64;

#[test]
fn idle_connections_give_way_to_a_working_client() {
    let broker = Broker::start_with_open_files(OPEN_FILES);
    let connect = |number: usize| {
        let mut client = broker.connect();
        if number.is_multiple_of(2) {
            client.call(&MetadataRequest::default());
        }
        client
    };
    let mut idle: Vec<Client> = (0..3 * CONNECTIONS_MAX).map(connect).collect();

    broker.connect().create("t", 1, &[]);

    assert!(idle[0].receive_frame().is_none() && idle[1].receive_frame().is_none());
}

#[test]
fn waiting_clients_stay_and_doctor_reports_the_refusals() {
    let broker = Broker::start_with_open_files(OPEN_FILES);
    broker.connect().create("t", 1, &[]);
    let long_poll = FetchRequest { max_wait_ms: 600_000, min_bytes: 1, ..fetch("t", &[0], 1_000) };
    let wait = |_| {
        let mut client = broker.connect();
        client.call(&MetadataRequest::default());
        client.send(&long_poll);
        client
    };
    let _waiting: Vec<Client> = (0..CONNECTIONS_MAX).map(wait).collect();

    assert!(broker.connect().receive_frame().is_none());

    let admin = AdminClient::new(vec![broker.admin.clone()]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let reported = async {
        let is_refusal = |what: &str| what.starts_with("the kafka port of");
        while !admin.doctor(TIMEOUT).await.unwrap().iter().any(|found| is_refusal(&found.what)) {
            tokio::time::sleep(TIMEOUT / 600).await;
        }
    };
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, reported).await }).unwrap();
}
