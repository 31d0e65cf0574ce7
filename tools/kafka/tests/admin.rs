//! Topics, their configs and the binary's flags.

mod groups_stream;

use std::collections::BTreeMap;
use std::process::Command;

use palisade_kafka::messages::{
    AlterConfigsRequest, ChangedConfigs, ConfigChange, ConfigResource, CreatableTopic,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsPartition, DeleteRecordsRequest,
    DeleteRecordsTopic, DescribeConfigsRequest, ErrorCode, GrowableTopic,
    IncrementalAlterConfigsRequest, MetadataRequest, MetadataRequestTopic, ReplacedConfigs,
    ReplicaAssignment,
};

use crate::broker::Broker;
use crate::client::{Client, batch, creatable};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// Returns the configs of the topic `t` that were set.
fn overrides(client: &mut Client) -> BTreeMap<String, String> {
    described(client, |source| source == 1)
}

fn described(client: &mut Client, has_source: fn(i8) -> bool) -> BTreeMap<String, String> {
    let resources = vec![ConfigResource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        ..Default::default()
    }];
    let mut response = client.call(&DescribeConfigsRequest { resources, ..Default::default() });
    let configs = response.results.remove(0).configs.into_iter();
    configs
        .filter(|it| has_source(it.config_source))
        .map(|it| (it.name, it.value.unwrap()))
        .collect()
}

/// Returns the request that sets these configs of the topic `t`.
fn setting(configs: &[(&str, &str)]) -> IncrementalAlterConfigsRequest {
    let set = |&(name, value): &(&str, &str)| ConfigChange {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let configs = configs.iter().map(set).collect();
    let resources =
        vec![ChangedConfigs { resource_type: TOPIC, resource_name: "t".into(), configs }];
    IncrementalAlterConfigsRequest { resources, validate_only: false }
}

/// Returns the error code and the number of partitions of each topic.
fn topics(client: &mut Client, names: Option<&[&str]>) -> Vec<(i16, usize)> {
    let topic = |name: &&str| MetadataRequestTopic { name: Some((*name).into()), topic_id: 0 };
    let topics = names.map(|names| names.iter().map(topic).collect());
    let response = client.call(&MetadataRequest { topics, ..Default::default() });
    response.topics.iter().map(|topic| (topic.error_code.0, topic.partitions.len())).collect()
}

#[test]
fn illegal_topics_are_refused_with_a_reason() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("taken", 1, &[]);
    let assignments = vec![ReplicaAssignment { partition_index: 0, broker_ids: vec![99] }];
    let names = ["", ".", "a/b", "x.__groups", "__kafka_groups", &"x".repeat(192)];
    let bad_names = names.map(|name| (creatable(name, 1, &[]), 17));
    let others = [
        (creatable("taken", 1, &[]), 36),
        (creatable("t", 0, &[]), 37),
        (creatable("t", i32::MAX, &[]), 37),
        (CreatableTopic { replication_factor: 2, ..creatable("t", 1, &[]) }, 38),
        (CreatableTopic { assignments, ..creatable("t", -1, &[]) }, 39),
        (creatable("t", 1, &[("cleanup.policy", "compact,shred")]), 40),
        (creatable("t", 1, &[("min.cleanable.dirty.ratio", "1.5")]), 40),
        (creatable("t", 1, &[("retention.ms", "soon")]), 40),
        (creatable("t", 1, &[("made.up", "1")]), 40),
        (creatable("t", 1, &[("palisade.majority.policy", "self-elect")]), 40),
    ];

    for (topic, code) in bad_names.into_iter().chain(others) {
        let refusal = client.try_create(topic.clone());

        assert_eq!(refusal.error_code.0, code, "{topic:?}: {refusal:?}");
        assert!(refusal.error_message.is_some());
    }
    let twice =
        CreateTopicsRequest { topics: vec![creatable("t", 1, &[]); 2], ..Default::default() };
    assert_eq!(client.call(&twice).topics[0].error_code, ErrorCode::INVALID_REQUEST);
    assert_eq!(topics(&mut client, None), [(0, 1)]);
}

#[test]
fn configs_are_stored_changed_and_replaced() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let mut expected = vec![
        ("palisade.majority.policy", "fail-closed"),
        ("max.message.bytes", "900"),
        ("retention.ms", "5000"),
        ("cleanup.policy", "delete"),
    ];
    let map = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|it| (it.0.into(), it.1.into())).collect::<BTreeMap<_, _>>()
    };
    client.create("t", 1, &expected);
    assert_eq!(overrides(&mut client), map(&expected));

    let configs = vec![
        ConfigChange { name: "retention.ms".into(), config_operation: 1, value: None },
        ConfigChange {
            name: "retention.bytes".into(),
            config_operation: 0,
            value: Some("70".into()),
        },
    ];
    let resources =
        vec![ChangedConfigs { resource_type: TOPIC, resource_name: "t".into(), configs }];
    client.call(&IncrementalAlterConfigsRequest { resources, validate_only: false });
    expected[2] = ("retention.bytes", "70");
    assert_eq!(overrides(&mut client), map(&expected));

    let configs = creatable("t", 1, &[("segment.ms", "9")]).configs;
    let resources =
        vec![ReplacedConfigs { resource_type: TOPIC, resource_name: "t".into(), configs }];
    client.call(&AlterConfigsRequest { resources: resources.clone(), validate_only: true });
    assert_eq!(overrides(&mut client), map(&expected));
    client.call(&AlterConfigsRequest { resources, validate_only: false });
    assert_eq!(overrides(&mut client), map(&[("segment.ms", "9")]));
}

#[test]
fn retention_of_all_brokers_goes_to_new_topics_that_delete_and_name_none() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let mut set_for_all = |value| {
        let mut request = setting(&[("log.retention.ms", value)]);
        request.resources[0].resource_type = BROKER;
        request.resources[0].resource_name.clear();
        client.call(&request).responses[0].error_code
    };

    assert_eq!(set_for_all("soon"), ErrorCode::INVALID_CONFIG);
    assert_eq!(set_for_all("86400000"), ErrorCode::NONE);

    client.create("t", 1, &[]);
    client.create("kept", 1, &[("retention.ms", "-1")]);
    client.create("compacted", 1, &[("cleanup.policy", "compact")]);
    let resource = |name: &str| ConfigResource {
        resource_type: TOPIC,
        resource_name: name.into(),
        configuration_keys: Some(vec!["retention.ms".into()]),
    };
    let resources = ["t", "kept", "compacted"].map(resource).into();
    let results = client.call(&DescribeConfigsRequest { resources, ..Default::default() }).results;
    let limits = results.iter().map(|result| result.configs[0].value.as_deref().unwrap());
    assert_eq!(Vec::from_iter(limits), ["86400000", "-1", "-1"]);
}

#[test]
fn concurrent_changes_of_different_configs_all_take_effect() {
    let broker = Broker::start(&[]);
    broker.connect().create("t", 1, &[]);

    std::thread::scope(|scope| {
        for name in ["max.message.bytes", "retention.ms", "retention.bytes", "segment.ms"] {
            let mut client = broker.connect();
            scope.spawn(move || {
                for value in (1000..1010).map(|value| value.to_string()) {
                    let response = client.call(&setting(&[(name, &value)]));

                    assert_eq!(response.responses[0].error_message, None);
                    assert_eq!(overrides(&mut client).get(name), Some(&value), "{name}");
                }
            });
        }
    });
}

#[test]
fn negative_limit_is_reported_as_it_was_set() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();

    client.create("t", 1, &[("retention.bytes", "-2")]);

    assert_eq!(overrides(&mut client)["retention.bytes"], "-2");
}

#[test]
fn value_out_of_range_is_adjusted_at_creation_and_refused_as_a_change() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let created = [("segment.bytes", "100"), ("max.message.bytes", "99000000")];
    client.create("t", 1, &created);
    let in_force = overrides(&mut client);
    assert_eq!(Vec::from_iter(in_force.values()), ["4193280", "65536"]);

    for config in [("segment.bytes", "9000000000"), ("min.insync.replicas", "2")] {
        let response = client.call(&setting(&[("retention.ms", "5"), config])).responses.remove(0);

        assert_eq!(response.error_code, ErrorCode::INVALID_CONFIG, "{config:?}");
        let message = response.error_message.unwrap();
        assert!(message.starts_with(config.0) && message.contains("expected"), "{message}");
        assert_eq!(overrides(&mut client), in_force);
    }
    assert_eq!(client.call(&setting(&created)).responses[0].error_message, None);
    let configs = creatable("t", 1, &created).configs;
    let resources =
        vec![ReplacedConfigs { resource_type: TOPIC, resource_name: "t".into(), configs }];
    let repeated = client.call(&AlterConfigsRequest { resources, validate_only: false });
    assert_eq!(repeated.responses[0].error_message, None);
}

#[test]
fn every_reported_value_can_be_repeated() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let created = [
        ("cleanup.policy", "compact"),
        ("max.message.bytes", "99000000"),
        ("message.timestamp.difference.max.ms", "70"),
        ("min.compaction.lag.ms", "900000000"),
        ("retention.ms", "0"),
    ];
    client.create("t", 1, &created);
    let reported = described(&mut client, |_| true);
    let configs: Vec<_> = reported.iter().map(|(name, value)| (&**name, &**value)).collect();

    let incremental = client.call(&setting(&configs));
    let configs = creatable("t", 1, &configs).configs;
    let resources =
        vec![ReplacedConfigs { resource_type: TOPIC, resource_name: "t".into(), configs }];
    let replacing = client.call(&AlterConfigsRequest { resources, validate_only: false });

    assert_eq!(incremental.responses[0].error_message, None);
    assert_eq!(replacing.responses[0].error_message, None);
    assert_eq!((reported.len(), described(&mut client, |_| true)), (39, reported));
}

#[test]
fn only_a_policy_with_compact_alone_refuses_a_trim() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: -1 }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let trim = DeleteRecordsRequest { topics, timeout_ms: 60_000 };

    let codes = ["delete", "", "compact", "compact,delete"].map(|policy| {
        let changed = client.call(&setting(&[("cleanup.policy", policy)]));
        assert_eq!(changed.responses[0].error_message, None);
        assert_eq!(overrides(&mut client)["cleanup.policy"], policy);
        client.call(&trim).topics[0].partitions[0].error_code.0
    });

    assert_eq!(codes, [0, 0, ErrorCode::POLICY_VIOLATION.0, 0]);
}

#[test]
fn topic_has_its_configs_if_the_broker_dies_as_soon_as_it_exists() {
    let mut broker = Broker::start(&[]);
    let mut creator = broker.connect();
    let mut watcher = broker.connect();
    let topic = creatable("t", 1, &[("message.timestamp.type", "LogAppendTime")]);

    creator.send(&CreateTopicsRequest { topics: vec![topic], ..Default::default() });
    assert!((0..1_000_000).any(|_| !topics(&mut watcher, None).is_empty()));
    broker.kill_and_restart();

    let mut client = broker.connect();
    assert!((0..1_000_000).any(|_| !topics(&mut client, None).is_empty()));
    client.offset("t", 0, -1);
    assert!(client.produce("t", 0, batch(None, &[1], 1)).log_append_time_ms > 0);
}

#[test]
fn topic_with_an_assignment_is_created_and_grows() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let assignment = |partition_index| ReplicaAssignment { partition_index, broker_ids: vec![1] };
    let topic =
        CreatableTopic { assignments: [1, 0].map(assignment).into(), ..creatable("t", -1, &[]) };
    assert_eq!(client.try_create(topic).error_message, None);

    let codes = [3, 3].map(|count| {
        let topics = vec![GrowableTopic { name: "t".into(), count, assignments: None }];
        client.call(&CreatePartitionsRequest { topics, ..Default::default() }).results[0].error_code
    });

    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::INVALID_PARTITIONS]);
    assert_eq!(topics(&mut client, None), [(0, 3)]);
}

#[test]
fn creation_on_first_use_is_a_setting() {
    let names = ["new", "a b", "new"];
    for (setting, expected) in [("true", (0, 4)), ("false", (3, 0))] {
        let broker =
            Broker::start(&["--kafka-auto-create-topics", setting, "--kafka-partitions=4"]);

        assert_eq!(topics(&mut broker.connect(), Some(&names)), [expected, (17, 0)]);
    }
}

#[test]
fn configuration_file_takes_the_keys_of_both_halves() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "rack = \"r7\"\nkafka-advertise = \"kafka.example:19092\"\n").unwrap();

    let broker = Broker::start(&["--config", file.path().to_str().unwrap()]);

    let listed = broker.connect().call(&MetadataRequest::default()).brokers.remove(0);
    assert_eq!(
        (&*listed.host, listed.port, listed.rack),
        ("kafka.example", 19092, Some("r7".into()))
    );
}

#[test]
fn listening_on_every_address_needs_an_advertised_one() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_palisade-kafka"));

    let output = command.env_clear().args(["run", "--kafka-listen", "0.0.0.0:0"]).output().unwrap();

    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("--kafka-advertise"));
}
