//! TLS, SASL and rights on the Kafka port. `.ci/security-smoke` runs SCRAM with a real client.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use kafka_protocol::messages as m;
use palisade_kafka::messages::{self as p, ErrorCode, Request, encode_request};
use palisade_process::certificates::Holder;
use palisade_sidecar::admin::{AdminAnswer, AdminClient, UserRequest};
use palisade_sidecar::security::{Token, User, UserChange};
use rustls::{ClientConnection, StreamOwned};
use serde_json::json;

use crate::broker::Broker;
use crate::client::{Client, base_offsets, batch, creatable, fetch, produce};
use crate::current::join;
use crate::pki::Pki;

type TlsClient = Client<StreamOwned<ClientConnection, TcpStream>>;

const TOPIC: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;

macro_rules! with {
    ($message:ident { $($field:ident: $value:expr),* }) => {{
        let mut message = p::$message::default();
        $(message.$field = $value.into();)*
        message
    }};
}

/// A broker of two shards, with one record in each of the topics `mine` and `other`.
struct Secured {
    broker: Broker,
    pki: Pki,
}

impl Secured {
    fn start() -> Secured {
        let pki = Pki::new();
        pki.issue(Holder::Member("local", &[]));
        let flags = pki.flags("local");
        let flags: Vec<_> = flags.iter().map(String::as_str).chain(["--shards", "2"]).collect();
        let secured = Secured { broker: Broker::start(&flags), pki };
        let mut member = secured.connect(Some("local"));
        for topic in ["mine", "other"] {
            member.create(topic, 8, &[]);
            assert_eq!(member.produce(topic, 0, batch(None, &[1], 1)).error_code, ErrorCode::NONE);
        }
        secured
    }

    fn connect(&self, certificate: Option<&str>) -> TlsClient {
        Client::over(self.pki.connect(&self.broker.address, certificate))
    }

    fn change(&self, change: UserChange) {
        let urls = vec![self.broker.admin.clone()];
        let member = self.pki.credentials(Some("local"));
        let admin = AdminClient::with_credentials(urls, member);
        let request = UserRequest::new(change);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let answer = runtime.block_on(admin.change_user(&request, Duration::from_mins(1)));
        assert!(matches!(answer, Ok(AdminAnswer::Admitted { .. })), "{answer:?}");
    }

    /// Creates a user, and returns a client that has logged in as that user.
    fn user(&self, name: &str, rights: serde_json::Value) -> TlsClient {
        let token = Token::generate(name).unwrap();
        let rights = serde_json::from_value(rights).unwrap();
        self.pki.issue(Holder::User(name));
        self.change(UserChange::Create(User::new(name, rights, Some(token.verifier()))));
        let attempt = |_: &mut Client| match self.log_in(name, token.expose()) {
            (ErrorCode::NONE, client) => (ErrorCode::NONE, client),
            (_, client) => (ErrorCode::LEADER_NOT_AVAILABLE, client),
        };
        self.broker.connect().until(attempt).1
    }

    fn log_in(&self, user: &str, password: &str) -> (ErrorCode, TlsClient) {
        let mut client = self.connect(None);
        client.call(&with!(SaslHandshakeRequest { mechanism: "PLAIN" }));
        let login = with!(SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0{password}") });
        (client.call(&login).error_code, client)
    }

    fn assert_unchanged(&self) {
        let mut member = self.connect(Some("local"));
        let topics = member.call(&p::MetadataRequest::default()).topics;
        assert_eq!(topics.iter().map(|it| it.partitions.len()).collect::<Vec<_>>(), [8, 8]);
        for topic in ["mine", "other"] {
            assert_eq!([-2, -1].map(|time| member.offset(topic, 0, time).0), [0, 1]);
        }
    }
}

/// Returns whether the broker closes the connection instead of answering a Produce request.
fn is_closed_on(mut stream: impl Read + Write) -> bool {
    let request = encode_request(&produce("mine", 0, batch(None, &[1], 1)), 8, 1).concat();
    let answered = stream.write_all(&request).and_then(|()| stream.read_exact(&mut [0]));
    answered.is_err_and(|error| error.kind() != std::io::ErrorKind::WouldBlock)
}

/// Returns whether the response has `code`.
fn refuses(
    client: &mut TlsClient,
    request: &impl Request<Response: std::fmt::Debug>,
    code: ErrorCode,
) -> bool {
    format!("{:?}", client.call(request)).contains(&format!("{code:?}"))
}

#[test]
fn client_without_valid_credentials_is_served_nothing() {
    let secured = Secured::start();
    secured.user("root", json!({ "admin": true }));
    secured.pki.issue(Holder::User("unknown"));

    assert!(is_closed_on(secured.broker.connect().stream));
    for certificate in [None, Some("unknown"), Some("root-expired"), Some("root-foreign")] {
        assert!(is_closed_on(secured.connect(certificate).stream), "{certificate:?}");
    }
    for password in ["", "secret", Token::generate("root").unwrap().expose()] {
        let (code, client) = secured.log_in("root", password);
        assert!(code == ErrorCode::SASL_AUTHENTICATION_FAILED && is_closed_on(client.stream));
    }
    let mut unfinished = secured.connect(None);
    unfinished.call(&with!(SaslHandshakeRequest { mechanism: "SCRAM-SHA-256" }));
    let challenge =
        unfinished.call(&with!(SaslAuthenticateRequest { auth_bytes: "n,,n=root,r=a" }));
    assert!(challenge.auth_bytes.starts_with(b"r=a") && is_closed_on(unfinished.stream));
    let offered =
        secured.broker.connect().call(&with!(SaslHandshakeRequest { mechanism: "PLAIN" }));
    assert_eq!(
        (offered.error_code, offered.mechanisms),
        (ErrorCode::UNSUPPORTED_SASL_MECHANISM, vec![])
    );

    secured.assert_unchanged();
    assert!(!is_closed_on(secured.connect(Some("root")).stream));
}

#[test]
fn only_an_administrator_changes_topics() {
    let secured = Secured::start();
    let client =
        &mut secured.user("app", json!({ "status": true, "produce": ["*"], "consume": ["*"] }));
    let partitions = vec![with!(DeleteRecordsPartition { offset: 1 })];
    let trimmed = p::DeleteRecordsTopic { name: "mine".into(), partitions };
    let replaced = with!(ReplacedConfigs { resource_type: 2i8, resource_name: "mine" });
    let changed = with!(ChangedConfigs { resource_type: 2i8, resource_name: "mine" });
    let grown = with!(GrowableTopic { name: "mine", count: 9 });

    assert_eq!(client.try_create(creatable("new", 1, &[])).error_code, TOPIC);
    assert!(refuses(client, &with!(DeleteTopicsRequest { topic_names: ["mine".into()] }), TOPIC));
    assert!(refuses(client, &with!(CreatePartitionsRequest { topics: [grown] }), TOPIC));
    assert!(refuses(client, &with!(DeleteRecordsRequest { topics: [trimmed] }), TOPIC));
    assert!(refuses(client, &with!(AlterConfigsRequest { resources: [replaced] }), TOPIC));
    assert!(refuses(
        client,
        &with!(IncrementalAlterConfigsRequest { resources: [changed] }),
        TOPIC
    ));
    assert!(refuses(client, &p::DeleteGroupsRequest { groups_names: vec!["g".into()] }, GROUP));
    let first_use = with!(MetadataRequest {
        topics: vec![p::MetadataRequestTopic { name: Some("new".into()), topic_id: 0 }]
    });
    assert!(refuses(client, &first_use, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));

    secured.assert_unchanged();
    let is_logged = |line: &str| {
        ["user app", r#""from":"127."#, "DeleteTopics"].iter().all(|it| line.contains(it))
    };
    assert!(secured.broker.log().lines().any(is_logged));
}

#[test]
fn rights_on_topics_follow_the_names_and_prefixes() {
    let secured = Secured::start();
    let reader = &mut secured.user("reader", json!({ "consume": ["mi*"] }));
    let writer = &mut secured.user("writer", json!({ "produce": ["mine", "othe"] }));
    let commit = |name: &str| {
        let topic = p::CommitTopic { name: name.into(), partitions: vec![Default::default()] };
        with!(OffsetCommitRequest { group_id: "g", topics: [topic] })
    };
    let listed = p::ListOffsetsTopic { name: "other".into(), partitions: vec![Default::default()] };
    let named = vec![p::MetadataRequestTopic { name: Some("other".into()), topic_id: 0 }];

    assert_eq!(writer.produce("other", 0, batch(None, &[1], 1)).error_code, TOPIC);
    assert_eq!(reader.produce("mine", 0, batch(None, &[1], 1)).error_code, TOPIC);
    assert!(
        refuses(writer, &fetch("mine", &[0], 99), TOPIC)
            && refuses(reader, &fetch("other", &[0], 99), TOPIC)
    );
    assert!(refuses(writer, &commit("mine"), TOPIC) && refuses(reader, &commit("other"), TOPIC));
    assert!(refuses(writer, &with!(JoinGroupRequest { group_id: "g" }), GROUP));
    assert!(refuses(reader, &with!(ListOffsetsRequest { topics: [listed] }), TOPIC));
    assert!(refuses(reader, &with!(MetadataRequest { topics: named }), TOPIC));
    assert_eq!(reader.call(&p::MetadataRequest::default()).topics.len(), 1);
    secured.assert_unchanged();

    // Ten requests in a row move the connection, with its TLS session, to the partition's shard.
    for (partition, round) in
        (1..8).flat_map(|partition| (0..10).map(move |round| (partition, round)))
    {
        assert_eq!(
            writer.produce("mine", partition, batch(None, &[1], 100_000)).base_offset,
            round
        );
    }
    let fetched =
        reader.call(&fetch("mine", &[1, 0], 2 << 20)).responses.remove(0).partitions.remove(1);
    assert_eq!(base_offsets(&fetched.records), Vec::from_iter(0..10));
    secured.change(UserChange::Delete { name: "reader".into() });
    reader.until(|reader| {
        if refuses(reader, &fetch("mine", &[0], 99), TOPIC) {
            (ErrorCode::NONE, ())
        } else {
            (ErrorCode::LEADER_NOT_AVAILABLE, ())
        }
    });
    reader.send(&p::MetadataRequest::default());
    assert_eq!(reader.receive_frame(), None, "a deleted user learns no broker's address");
}

#[test]
fn patterns_offsets_and_cluster_apis_follow_the_rights() {
    let secured = Secured::start();
    let mut reader = secured.user("reader", json!({ "consume": ["mine"] }));
    let mut writer = secured.user("writer", json!({ "produce": ["mine"] }));

    assert_eq!(join(&mut reader, "m", ".*"), (ErrorCode::NONE, 8));
    assert_eq!(join(&mut writer, "m", ".*").0, GROUP);
    let describe =
        m::ConsumerGroupDescribeRequest::default().with_group_ids(vec![m::GroupId("g".into())]);
    assert_eq!(writer.call_in(1, &describe).groups[0].error_code, GROUP.0);
    let topics = vec![with!(OffsetFetchTopic { name: "mine", partition_indexes: [0] })];
    assert!(refuses(&mut writer, &with!(OffsetFetchRequest { topics: topics }), TOPIC));
    assert!(refuses(&mut writer, &p::OffsetFetchRequest::default(), GROUP));
    let codes = [
        reader.call_in(2, &m::ElectLeadersRequest::default()).error_code,
        reader.call_in(1, &m::AlterPartitionReassignmentsRequest::default()).error_code,
        reader.call_in(0, &m::ListPartitionReassignmentsRequest::default()).error_code,
        reader.call_in(3, &m::DescribeLogDirsRequest::default()).error_code,
        reader.call_in(2, &m::DescribeQuorumRequest::default()).error_code,
    ];
    assert_eq!(codes.map(ErrorCode), [ErrorCode::CLUSTER_AUTHORIZATION_FAILED; 5]);
}

/// Returns a classic member's first JoinGroup request, which subscribes to `topic`.
fn classic_join(group: &str, protocol_type: &str, topic: &str) -> p::JoinGroupRequest {
    let length = u8::try_from(topic.len()).unwrap();
    let metadata = [&[0, 0, 0, 0, 0, 1, 0, length], topic.as_bytes(), &[0xff; 4]].concat();
    let protocols = [with!(GroupProtocol { name: "range", metadata: metadata })];
    with!(JoinGroupRequest {
        group_id: group,
        session_timeout_ms: 60_000,
        protocol_type: protocol_type,
        protocols: protocols
    })
}

fn commit_in_g(topic: &str) -> p::OffsetCommitRequest {
    let topic = p::CommitTopic { name: topic.into(), partitions: vec![Default::default()] };
    with!(OffsetCommitRequest { group_id: "g", topics: [topic] })
}

/// Asserts that every call on the group `g` is refused to a user with rights only on `other`.
fn assert_kept_out(client: &mut TlsClient) {
    let group = || m::GroupId("g".into());
    let describe = m::DescribeGroupsRequest::default().with_groups(vec![group()]);
    let describe_current = m::ConsumerGroupDescribeRequest::default().with_group_ids(vec![group()]);
    let leave = m::LeaveGroupRequest::default().with_group_id(group());

    assert_eq!(join(client, "stranger", ".*").0, GROUP);
    assert!(refuses(client, &classic_join("g", "consumer", "other"), GROUP));
    assert!(refuses(client, &with!(HeartbeatRequest { group_id: "g" }), GROUP));
    assert!(refuses(client, &with!(SyncGroupRequest { group_id: "g" }), GROUP));
    assert!(refuses(client, &commit_in_g("other"), GROUP));
    let pending =
        p::PendingTopic { name: "other".into(), topic_id: 0, partitions: vec![Default::default()] };
    let in_transaction = with!(TxnOffsetCommitRequest {
        transactional_id: "t",
        group_id: "g",
        producer_id: 1,
        topics: [pending]
    });
    assert!(refuses(client, &in_transaction, GROUP));
    assert!(refuses(client, &with!(OffsetFetchRequest { group_id: "g" }), GROUP));
    assert!(refuses(client, &with!(OffsetDeleteRequest { group_id: "g" }), GROUP));
    assert_eq!(client.call_in(2, &leave).error_code, GROUP.0);
    assert_eq!(client.call_in(5, &describe).groups[0].error_code, GROUP.0);
    assert_eq!(client.call_in(1, &describe_current).groups[0].error_code, GROUP.0);
    assert_eq!(listed_groups(client), 0);
}

fn listed_groups(client: &mut TlsClient) -> usize {
    let list = |client: &mut TlsClient| {
        let response = client.call(&p::ListGroupsRequest::default());
        (response.error_code, response.groups.len())
    };
    client.until(list).1
}

#[test]
fn group_is_protected_by_the_topics_of_its_members() {
    let secured = Secured::start();
    let owner = &mut secured.user("owner", json!({ "consume": ["mine"] }));
    let stranger =
        &mut secured.user("stranger", json!({ "consume": ["other"], "produce": ["other"] }));
    let watcher = &mut secured.user("watcher", json!({ "status": true }));

    assert_eq!(join(owner, "m", ".*"), (ErrorCode::NONE, 8));

    assert_kept_out(stranger);
    assert_eq!([listed_groups(owner), listed_groups(watcher)], [1, 1]);
    assert!(refuses(stranger, &classic_join("own", "consumer", "mine"), GROUP));
    assert!(refuses(stranger, &classic_join("workers", "connect", ""), GROUP));
    assert!(!refuses(stranger, &classic_join("other", "connect", ""), GROUP));
}

#[test]
fn group_without_members_is_protected_by_the_topics_of_its_commits() {
    let secured = Secured::start();
    let owner = &mut secured.user("owner", json!({ "consume": ["mine"] }));
    let stranger =
        &mut secured.user("stranger", json!({ "consume": ["other"], "produce": ["other"] }));
    let commit = |owner: &mut TlsClient| {
        (owner.call(&commit_in_g("mine")).topics[0].partitions[0].error_code, ())
    };

    assert_eq!(owner.until(commit).0, ErrorCode::NONE);

    assert_kept_out(stranger);
    assert_eq!(join(owner, "m", ".*"), (ErrorCode::NONE, 8));
}

#[test]
fn acls_show_the_rights_and_cannot_be_changed() {
    let secured = Secured::start();
    let mut user = secured.user("app", json!({"produce": ["mi*", "oth"], "consume": ["*"]}));
    let mut member = secured.connect(Some("local"));
    // The numbers are those of the resource type, the pattern type and the operation.
    let filter = |resource_type, name: Option<&'static str>, pattern_type, operation| {
        m::DescribeAclsRequest::default()
            .with_resource_type_filter(resource_type)
            .with_resource_name_filter(name.map(Into::into))
            .with_pattern_type_filter(pattern_type)
            .with_principal_filter(Some("User:app".into()))
            .with_host_filter(None)
            .with_operation(operation)
            .with_permission_type(1)
    };
    let mut found = |request: m::DescribeAclsRequest| {
        let resources = member.call_in(3, &request).resources.into_iter();
        let all = resources.map(|it| {
            let operations: Vec<_> = it.acls.iter().map(|acl| acl.operation).collect();
            format!("{} {} {} {operations:?}", it.resource_type, it.resource_name, it.pattern_type)
        });
        all.collect::<Vec<_>>()
    };

    assert_eq!(
        found(filter(1, None, 1, 1)),
        ["2 * 3 [3, 10]", "2 mi 4 [4, 10]", "2 oth 3 [4, 10]", "3 * 3 [3]"]
    );
    assert_eq!(found(filter(2, Some("mine"), 2, 4)), ["2 mi 4 [4]"]);
    assert_eq!(found(filter(2, Some("other"), 2, 1)), ["2 * 3 [3, 10]"]);
    assert_eq!(found(filter(2, Some("mine"), 3, 1)), [""; 0]);
    assert_eq!(user.call_in(3, &filter(1, None, 1, 1)).error_code, 31);
    let create = m::CreateAclsRequest::default().with_creations(vec![Default::default()]);
    let delete = m::DeleteAclsRequest::default().with_filters(vec![Default::default()]);
    let messages = [
        member.call_in(3, &create).results.remove(0).error_message,
        member.call_in(3, &delete).filter_results.remove(0).error_message,
    ];
    assert!(messages.into_iter().all(|it| it.unwrap().contains("`palisade user`")));
}

#[test]
fn further_listener_requires_tls_and_doctor_reports_its_expired_certificate() {
    let pki = Pki::new();
    let address = palisade_cluster::free_address().unwrap().to_string();
    pki.issue(Holder::Member("local", &[]));
    pki.issue(Holder::User("public"));
    let mut flags = pki.flags("local");
    let stem = pki.path("public-expired");
    flags.push(format!("--kafka-listener=outside={address},cert={stem}.pem,key={stem}.key"));

    let broker = Broker::start(&flags.iter().map(String::as_str).collect::<Vec<_>>());

    assert!(is_closed_on(Client::connect(&address).stream));
    let admin =
        AdminClient::with_credentials(vec![broker.admin.clone()], pki.credentials(Some("local")));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    broker.connect().wait_until(|_| {
        let findings = runtime.block_on(admin.doctor(Duration::from_mins(1))).unwrap();
        findings.iter().any(|finding| finding.code == "kafka_listener_certificate")
    });
}

/// The address is reserved for documentation, so a broker that tried it could not bind it.
#[test]
fn kafka_port_off_loopback_needs_credentials_or_consent() {
    for flag in ["--kafka-listen=192.0.2.1:9092", "--kafka-listener=outside=192.0.2.1:9094"] {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_palisade-kafka"));

        let output = command.env_clear().arg(flag).current_dir(directory.path()).output().unwrap();

        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("--allow-anonymous"));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
