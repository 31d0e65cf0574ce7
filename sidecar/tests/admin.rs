//! Tests the admin API over real sockets: responses, refusals and bad input.

use std::time::Duration;

use crate::harness::{TIMEOUT, TWO_SECONDS, Voters, admit, register, until};
use palisade_sidecar::Voter;
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminClient, AdminError, ConfigureRequest, CreateStreamRequest,
};
use palisade_sidecar::types::{OperationId, Policy, StreamKind, VoterChange};
use palisade_sidecar_metadata::state::Command;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

/// Three complete voters, with sessions and the admin API.
struct Cluster {
    voters: Voters,
    running: Vec<Option<Voter>>,
}

impl Cluster {
    async fn start() -> Cluster {
        let mut voters = Voters::new(3);
        // The node in these tests registers but never renews, and must not be declared gone.
        voters.configs.iter_mut().for_each(|config| config.timings.lease = 4 * TIMEOUT);
        let mut cluster = Cluster { voters, running: (0..3).map(|_| None).collect() };
        for position in 0..3 {
            cluster.start_one(position).await;
        }
        let role = cluster.running[0].as_ref().unwrap().role().clone();
        until("the majority is held", || role.quorum_status().majority.held).await;
        admit(&role, register("n1", 1)).await;
        cluster
    }

    async fn start_one(&mut self, position: usize) {
        let config = self.voters.configs[position].clone();
        self.running[position] = Some(Voter::start(config).await.unwrap());
    }

    async fn stop_one(&mut self, position: usize) {
        self.running[position].take().unwrap().stop().await;
    }

    fn url(&self, position: usize) -> String {
        format!("http://{}", self.voters.configs[position].admin_listen)
    }

    fn client(&self) -> AdminClient {
        AdminClient::new((0..3).map(|position| self.url(position)).collect())
    }

    /// Sends raw bytes and returns the whole response.
    async fn raw(&self, position: usize, text: &[u8]) -> String {
        let address = self.voters.configs[position].admin_listen;
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        // The server may answer and close before it has read everything.
        let _ = stream.write_all(text).await;
        let mut answer = Vec::new();
        let read = stream.read_to_end(&mut answer);
        let _ = tokio::time::timeout(TIMEOUT, read).await.unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    }

    async fn get(&self, position: usize, path: &str) -> String {
        let request =
            format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
        self.raw(position, request.as_bytes()).await
    }
}

fn request(name: &str) -> CreateStreamRequest {
    CreateStreamRequest { name: name.into(), partitions: 3, ..CreateStreamRequest::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_are_created_listed_shown_and_deleted_through_any_voter() {
    let cluster = Cluster::start().await;
    let client = cluster.client();

    let operation = OperationId::random();
    let request = CreateStreamRequest { operation_id: Some(operation), ..request("orders") };
    let created = client.create_stream(&request, TIMEOUT).await.unwrap();
    let AdminAnswer::Admitted { stream: Some(uuid), .. } = created else { panic!("{created:?}") };
    for position in 0..3 {
        let one = AdminClient::new(vec![cluster.url(position)]);
        let again = one.create_stream(&request, TIMEOUT).await.unwrap();
        assert!(matches!(again, AdminAnswer::Admitted { stream, .. } if stream == Some(uuid)));
        let role = cluster.running[position].as_ref().unwrap().role();
        until("it is applied", || role.view().stream_by_name("orders").is_some()).await;
        assert_eq!(one.streams(TWO_SECONDS).await.unwrap()[0].partitions, 3);
        let partitions = one.partitions(Some("orders"), TWO_SECONDS).await.unwrap();
        assert_eq!(partitions.len(), 3);
        assert_eq!(partitions[2].owner.as_deref(), Some("n1"));
        assert_eq!(partitions[2].history.len(), 1);
        let operation = one.operation(operation, TWO_SECONDS).await.unwrap().unwrap();
        assert_eq!((operation.outcome.as_str(), operation.stream), ("admitted", Some(uuid)));
        assert_eq!(one.nodes(TWO_SECONDS).await.unwrap()[0].partitions_owned, 3);
    }

    let shown = client.stream("orders", TWO_SECONDS).await.unwrap().unwrap();
    assert_eq!((shown.kind, shown.policy), (StreamKind::Log, Policy::ServeSettled));
    let stale = client.delete_stream("orders", Some(shown.version + 1), TIMEOUT).await.unwrap();
    assert!(matches!(stale, AdminAnswer::Refused { reason, .. } if reason == "version_mismatch"));
    // The owner never reports, so the deletion commits without succeeding.
    let within = 3 * TWO_SECONDS;
    let deleted = client.delete_stream("orders", Some(shown.version), within).await.unwrap();
    let AdminAnswer::Unknown { unconfirmed, .. } = deleted else { panic!("{deleted:?}") };
    assert_eq!(unconfirmed, ["n1"]);
    let last = AdminClient::new(vec![cluster.url(2)]);
    let gone = last.delete_stream("orders", None, TIMEOUT).await.unwrap();
    assert!(matches!(gone, AdminAnswer::Refused { reason, .. } if reason == "stream_not_found"));
    assert_eq!(last.stream("orders", TWO_SECONDS).await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_every_call_on_every_process_answers_within_two_seconds() {
    let mut cluster = Cluster::start().await;
    let client = cluster.client();
    let created = client.create_stream(&request("before"), TIMEOUT).await.unwrap();
    assert!(matches!(created, AdminAnswer::Admitted { .. }), "{created:?}");
    let role = cluster.running[2].as_ref().unwrap().role().clone();
    until("it is applied", || role.view().stream_by_name("before").is_some()).await;
    cluster.stop_one(0).await;
    cluster.stop_one(1).await;

    let asked = Instant::now();
    let refused = client.create_stream(&request("later"), TWO_SECONDS).await.unwrap();
    assert!(asked.elapsed() < TWO_SECONDS);
    let json = serde_json::to_value(&refused).unwrap();
    assert_eq!(json["outcome"], "refused");
    assert_eq!(json["reason"], "no_majority");
    assert_eq!((json["live"].as_u64(), json["needed"].as_u64()), (Some(1), Some(2)));
    assert_eq!(json["missing"], serde_json::json!(["v1", "v2"]));
    assert!(json["retry_after_ms"].as_u64().unwrap() > 0);
    // An address that accepts connections but never responds does not obscure the refusal.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = format!("http://{}", silent.local_addr().unwrap());
    for urls in [[silent.clone(), cluster.url(2)], [cluster.url(2), silent]] {
        let client = AdminClient::new(urls.into());
        let refused = client.create_stream(&request("later"), TWO_SECONDS).await.unwrap();
        assert!(matches!(refused, AdminAnswer::Refused { reason, .. } if reason == "no_majority"));
    }
    for name in ["before", "never-was"] {
        let asked = Instant::now();
        let refused = client.delete_stream(name, None, TWO_SECONDS).await.unwrap();
        assert!(asked.elapsed() < TWO_SECONDS);
        assert!(matches!(refused, AdminAnswer::Refused { reason, .. } if reason == "no_majority"));
    }

    let asked = Instant::now();
    let status = client.status(TWO_SECONDS).await.unwrap();
    assert!(!status.majority.held && status.majority.leader.is_none());
    assert_eq!(client.streams(TWO_SECONDS).await.unwrap().len(), 1);
    assert!(cluster.get(2, "/ready/voter").await.starts_with("HTTP/1.1 503"));
    assert!(cluster.get(2, "/ready/admin").await.starts_with("HTTP/1.1 503"));
    assert!(cluster.get(2, "/ready/data").await.starts_with("HTTP/1.1 404"));
    assert!(cluster.get(2, "/metrics").await.contains("palisade_majority_held 0"));
    assert!(asked.elapsed() < TWO_SECONDS, "lists and status need no majority");

    cluster.start_one(0).await;
    cluster.start_one(1).await;
    until("the majority is back", || role.quorum_status().majority.held).await;
    let admitted = client.create_stream(&request("later"), TIMEOUT).await.unwrap();
    assert!(matches!(admitted, AdminAnswer::Admitted { .. }), "{admitted:?}");
    assert!(cluster.get(2, "/ready/admin").await.starts_with("HTTP/1.1 200"));
    let page = cluster.get(2, "/").await;
    assert!(page.contains("id=\"majority\"") && !page.contains("src=\"http"));
}

#[test]
fn a_majority_of_the_replicas_acknowledges_unless_another_number_is_named() {
    let of = |request: CreateStreamRequest| match request.command() {
        Command::CreateStream(create) => create.ack_quorum,
        other => panic!("{other:?}"),
    };

    let defaults =
        [1, 2, 3, 5].map(|replicas| of(CreateStreamRequest { replicas, ..request("s") }));

    assert_eq!(defaults, [1, 2, 2, 3]);
    assert_eq!(of(CreateStreamRequest { replicas: 3, ack_quorum: Some(3), ..request("s") }), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_requests_get_typed_refusals_and_change_nothing() {
    let cluster = Cluster::start().await;
    let client = cluster.client();
    let refusals = [
        (CreateStreamRequest { name: "a/b".into(), ..request("") }, "bad_name"),
        (CreateStreamRequest { name: "x".repeat(300), ..request("") }, "bad_name"),
        (CreateStreamRequest { name: "日本".into(), ..request("") }, "bad_name"),
        (request("__transactions"), "bad_name"),
        (CreateStreamRequest { partitions: 0, ..request("s") }, "bad_partition_count"),
        (CreateStreamRequest { partitions: 1_000_000, ..request("s") }, "bad_partition_count"),
        (
            CreateStreamRequest { kind: StreamKind::Queue, retention_ms: Some(1), ..request("s") },
            "bad_queue",
        ),
        (CreateStreamRequest { replicas: 3, ..request("s") }, "too_few_nodes"),
        (CreateStreamRequest { ack_quorum: Some(2), ..request("s") }, "bad_ack_quorum"),
        (
            CreateStreamRequest { policy: Some(Policy::SelfElect), ..request("s") },
            "self_elect_not_allowed",
        ),
    ];
    for (request, expected) in refusals {
        for dry_run in [true, false] {
            let request = CreateStreamRequest { dry_run, ..request.clone() };
            let answer = client.create_stream(&request, TIMEOUT).await.unwrap();
            let AdminAnswer::Refused { reason, retry_after_ms, .. } = answer else {
                panic!("{request:?}: {answer:?}");
            };
            assert_eq!((reason.as_str(), retry_after_ms), (expected, 0));
        }
    }
    let tried = CreateStreamRequest { dry_run: true, ..request("s") };
    let tried = client.create_stream(&tried, TIMEOUT).await.unwrap();
    assert!(matches!(tried, AdminAnswer::Admitted { dry_run: true, .. }), "{tried:?}");
    assert!(client.streams(TWO_SECONDS).await.unwrap().is_empty());

    let post = |body: &str| {
        let bytes = body.len();
        format!(
            "POST /v1/streams HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
             content-length: {bytes}\r\n\r\n{body}"
        )
    };
    let empty = |request: &str| {
        format!("{request} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
    };
    for (text, status) in [
        (post("{\"name\":\"s\",\"no_such_setting\":1}"), "400"),
        (post("{\"name\":"), "400"),
        (post(&"[".repeat(60_000)), "400"),
        (post(&"x".repeat(70_000)), "413"),
        (empty("DELETE /v1/streams/s?deadline_ms=soon"), "400"),
        (empty("GET /v1/operations/7"), "400"),
        (empty("GET /v1/no-such"), "404"),
        (empty("PUT /v1/streams"), "405"),
        ("\u{1}\u{2} nonsense\r\n\r\n".into(), "400"),
    ] {
        let answer = cluster.raw(0, text.as_bytes()).await;
        let wanted = format!("HTTP/1.1 {status}");
        assert!(answer.starts_with(&wanted), "{:?}: {answer}", &text[..text.len().min(80)]);
    }
    assert!(client.streams(TWO_SECONDS).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unfinished_requests_do_not_block_other_clients() {
    let cluster = Cluster::start().await;
    let address = cluster.voters.configs[0].admin_listen;
    let post = "POST /v1/changes HTTP/1.1\r\nhost: localhost\r\ncontent-length: 50\r\n\r\n{";

    for beginning in ["G", post] {
        let mut unfinished = Vec::new();
        for _ in 0..300 {
            let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
            stream.write_all(beginning.as_bytes()).await.unwrap();
            unfinished.push(stream);
        }
        let status = AdminClient::new(vec![cluster.url(0)]).status(TIMEOUT).await;
        assert!(status.is_ok(), "{beginning}: {status:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_voter_does_not_show_an_empty_cluster() {
    let mut cluster = Cluster::start().await;
    let created = cluster.client().create_stream(&request("orders"), TIMEOUT).await.unwrap();
    assert!(matches!(created, AdminAnswer::Admitted { .. }), "{created:?}");
    let role = cluster.running[1].as_ref().unwrap().role().clone();
    until("it is applied", || role.view().stream_by_name("orders").is_some()).await;
    cluster.stop_one(0).await;
    std::fs::remove_dir_all(&cluster.voters.configs[0].data_directory).unwrap();
    cluster.start_one(0).await;

    let alone = AdminClient::new(vec![cluster.url(0)]);
    let listed = alone.streams(TWO_SECONDS).await;
    let saved = cluster.get(0, "/v1/snapshot").await;
    let others = AdminClient::new(vec![cluster.url(0), cluster.url(1)]);

    assert!(matches!(listed, Err(AdminError::Refused { .. })), "{listed:?}");
    assert!(saved.starts_with("HTTP/1.1 503"), "{saved}");
    assert_eq!(others.streams(TWO_SECONDS).await.unwrap().len(), 1);
    let wiped = cluster.running[0].as_ref().unwrap().role().clone();
    until("it is rejected", || wiped.rejection().is_some()).await;
    assert!(alone.nodes(TWO_SECONDS).await.is_err());
    assert_eq!(alone.status(TWO_SECONDS).await.unwrap().seen_by, "v1");
    assert_first_voter_is_passed_over(&cluster, "orders").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_voter_does_not_show_its_old_metadata() {
    let mut cluster = Cluster::start().await;
    cluster.stop_one(0).await;
    let others = AdminClient::new(vec![cluster.url(1), cluster.url(2)]);
    let until_removed = Instant::now() + TIMEOUT;
    let removal = || VoterChange::Remove { name: "v1".to_owned(), force: true };
    while !matches!(
        others.change_voters(removal(), TIMEOUT).await,
        Ok(AdminAnswer::Admitted { .. })
    ) {
        assert!(Instant::now() < until_removed, "v1 was not removed");
    }
    let created = others.create_stream(&request("orders"), TIMEOUT).await.unwrap();
    assert!(matches!(created, AdminAnswer::Admitted { .. }), "{created:?}");
    let role = cluster.running[1].as_ref().unwrap().role().clone();
    until("it is applied", || role.view().stream_by_name("orders").is_some()).await;

    cluster.start_one(0).await;

    let old = cluster.running[0].as_ref().unwrap().role().clone();
    until("it is rejected", || old.rejection().is_some()).await;
    assert_eq!(cluster.client().voters(TIMEOUT).await.unwrap().len(), 2);
    assert_first_voter_is_passed_over(&cluster, "orders").await;
}

/// Checks that a client whose first address is `v1` gets the answers of the cluster.
async fn assert_first_voter_is_passed_over(cluster: &Cluster, stream: &str) {
    let client = cluster.client();
    assert_eq!(client.streams(TIMEOUT).await.unwrap()[0].name, stream);
    assert_eq!(client.nodes(TIMEOUT).await.unwrap().len(), 1);
    assert_eq!(client.status(TIMEOUT).await.unwrap().seen_by, "v2");
    for kind in [StreamKind::Log, StreamKind::Queue] {
        let request = CreateStreamRequest { kind, partitions: 1, ..request(&format!("{kind:?}")) };
        let created = client.create_stream(&request, TIMEOUT).await.unwrap();
        assert!(matches!(created, AdminAnswer::Admitted { .. }), "{created:?}");
    }
}

// A snapshot of a few hundred thousand partitions with their histories has this size.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_snapshots_are_read() {
    const BYTES: usize = 65 << 20;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = AdminClient::new(vec![format!("http://{}", listener.local_addr().unwrap())]);
    let served = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = [0; 1024];
        assert!(stream.read(&mut request).await.unwrap() > 0);
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {BYTES}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.write_all(&vec![7; BYTES]).await.unwrap();
    });

    assert_eq!(client.snapshot(TIMEOUT).await.unwrap().len(), BYTES);
    served.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_says_why_there_is_no_answer() {
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();

    let none = AdminClient::new(vec![]).status(TWO_SECONDS).await.unwrap_err();
    let bad = AdminClient::new(vec!["ftp://x:1".into()]).status(TWO_SECONDS).await.unwrap_err();
    let away = AdminClient::new(vec![format!("http://{closed}")]);
    let away = away.create_stream(&request("s"), TWO_SECONDS).await.unwrap_err();

    assert!(matches!(none, AdminError::NoAddress), "{none}");
    assert!(matches!(bad, AdminError::BadUrl { .. }), "{bad}");
    assert!(matches!(&away, AdminError::Unreachable { tried } if tried.len() == 1), "{away}");

    // An address that accepts connections but never responds gives an unknown outcome at the
    // deadline.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = AdminClient::new(vec![format!("http://{}", silent.local_addr().unwrap())]);
    let asked = Instant::now();
    let answer = silent.create_stream(&request("s"), Duration::from_millis(300)).await.unwrap();
    assert!(matches!(answer, AdminAnswer::Unknown { .. }), "{answer:?}");
    assert!(asked.elapsed() < TWO_SECONDS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_streams_are_configured_in_few_requests_and_each_has_its_own_answer() {
    let cluster = Cluster::start().await;
    let name = |number| if number == 7 { "not a name".to_owned() } else { format!("s{number}") };
    let creation =
        |number| ConfigureRequest::new(AdminChange::CreateStream(request(&name(number))));
    let requests: Vec<_> = (0..300).map(creation).collect();

    let mut answers = Vec::new();
    let mut calls = 0;
    while let rest @ [_, ..] = &requests[answers.len()..] {
        answers.extend(cluster.client().configure_many(rest, TIMEOUT).await.unwrap());
        calls += 1;
    }

    assert_eq!(calls, 2);
    for (number, answer) in answers.iter().enumerate() {
        assert_eq!(matches!(answer, AdminAnswer::Admitted { .. }), number != 7, "{answer:?}");
    }
    assert_eq!(cluster.client().streams(TIMEOUT).await.unwrap().len(), 299);
    assert_eq!(cluster.client().configure_many(&[], TIMEOUT).await.unwrap(), []);
}
