"""Producing and consuming in a group, with each client in its default settings."""

from types import ModuleType

import pytest

from cluster import Cluster
from drivers import aio_kafka, confluent, franz, java, kafka_go, kafka_python, kafkajs, kcat, sarama
from member import Member, wait_until_shared
from records import Record, numbered
from waiting import wait_until

pytestmark = pytest.mark.parametrize(
    "client", [kafkajs, kcat, confluent, kafka_python, aio_kafka, java, franz, sarama, kafka_go]
)


def test_records_return_unchanged_from_a_topic_created_on_first_use(
    client: ModuleType, broker: Cluster, name: str
) -> None:
    records = [
        Record(0, 0, "key", "value", (("trace", "1"), ("unit", "µs"))),
        Record(0, 1, None, "no key"),
        Record(0, 2, "no value", None),
        Record(0, 3, "large", "0123456789" * 20_000),
    ]

    client.produce(broker.bootstrap, name, records)

    with Member(client.consume, broker.bootstrap, name) as member:
        assert member.wait_for_records(len(records)) == records


def test_group_resumes_from_its_committed_offsets(
    client: ModuleType, broker: Cluster, topic: str
) -> None:
    for records in numbered(range(5)), numbered(range(5, 8)):
        client.produce(broker.bootstrap, topic, records)

        with Member(client.consume, broker.bootstrap, topic) as member:
            assert member.wait_for_records(len(records)) == records


def test_partitions_are_split_with_a_second_member_and_return_when_it_leaves(
    client: ModuleType, broker: Cluster, topic: str
) -> None:
    with Member(client.consume, broker.bootstrap, topic) as first:
        wait_until_shared(first)

        with Member(client.consume, broker.bootstrap, topic) as second:
            wait_until_shared(first, second)
            client.produce(broker.bootstrap, topic, numbered(range(3)))
            for member in first, second:
                share = numbered(range(3), sorted(member.partitions))
                assert member.wait_for_records(len(share)) == share

        wait_until_shared(first)
        later = numbered(range(3, 6))
        client.produce(broker.bootstrap, topic, later)
        wait_until("the first member reads all partitions", lambda: {*later} <= {*first.records})
