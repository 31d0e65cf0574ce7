"""Features that a client uses only with a setting or a call of their own."""

import time
from types import ModuleType

import pytest
from confluent_kafka import Producer, TopicPartition

from cluster import Cluster
from drivers import confluent, kcat
from member import Member, wait_until_shared
from records import Record, numbered
from waiting import DEADLINE_S


# librdkafka silently sends a batch uncompressed if it doubts that the broker knows the codec. Each
# of these records is too large for the topic unless it is compressed.
@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
@pytest.mark.parametrize("client", [confluent, kcat])
def test_compressed_records_return_unchanged(
    client: ModuleType, codec: str, broker: Cluster, name: str
) -> None:
    confluent.create_topic(broker.bootstrap, name, config={"max.message.bytes": "16384"})
    records = [Record(0, offset, "key", str(offset) * 32_000) for offset in range(4)]

    client.produce(broker.bootstrap, name, records, {"compression.codec": codec})

    assert confluent.read_log(broker.bootstrap, name) == records


@pytest.mark.parametrize("acks", ["0", "1", "all"])
def test_records_arrive_with_any_acks(acks: str, broker: Cluster, topic: str) -> None:
    records = numbered(range(50))

    confluent.produce(broker.bootstrap, topic, records, {"acks": acks})

    with Member(confluent.consume, broker.bootstrap, topic) as member:
        assert member.wait_for_records(len(records)) == records


def test_search_by_time_finds_the_first_record_that_is_not_older(
    broker: Cluster, topic: str
) -> None:
    base_ms = int(time.time() - 3600) * 1000
    producer = Producer({"bootstrap.servers": broker.bootstrap})
    for batch in [100, 300, 200], [400, 500]:
        for time_ms in batch:
            producer.produce(topic, b"value", partition=0, timestamp=base_ms + time_ms)
        assert producer.flush(DEADLINE_S) == 0

    with confluent.open_consumer(broker.bootstrap, topic) as consumer:
        for time_ms, offset in {0: 0, 100: 0, 200: 1, 301: 3, 500: 4, 501: -1}.items():
            query = [TopicPartition(topic, 0, base_ms + time_ms)]
            assert consumer.offsets_for_times(query, DEADLINE_S)[0].offset == offset, time_ms


def test_cooperative_member_keeps_its_share_through_rebalances(broker: Cluster, topic: str) -> None:
    settings = {"partition.assignment.strategy": "cooperative-sticky"}
    with Member(confluent.consume, broker.bootstrap, topic, settings) as first:
        wait_until_shared(first)

        with Member(confluent.consume, broker.bootstrap, topic, settings) as second:
            wait_until_shared(first, second)
        wait_until_shared(first)

        assert [len(partitions) for partitions in first.assignments] == [0, 4, 2, 4]


def test_static_member_restarts_without_a_rebalance(broker: Cluster, topic: str) -> None:
    def static(instance: str) -> Member:
        return Member(confluent.consume, broker.bootstrap, topic, {"group.instance.id": instance})

    with static("stays") as first:
        wait_until_shared(first)
        with static("restarts") as second:
            wait_until_shared(first, second)
            before = list(first.assignments)

        with static("restarts") as second:
            wait_until_shared(first, second)
            assert first.assignments == before
