"""Compacted topics with every client, and with the `palisade` command."""

import json
import subprocess
from contextlib import ExitStack
from functools import partial

import pytest
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from cluster import Cluster
from drivers import aio_kafka, confluent, franz, java, kafka_go, kafka_python, kafkajs, kcat, sarama
from member import Member
from records import Record
from waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.timeout(300)

EAGER = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "delete.retention.ms": "0"}
# A capital letter is a tombstone. Batches lose their head, middle, tail or all, and so does the log.
BATCHES = ["x", "xaxbx", "xx", "c", "X"]
END = len("".join(BATCHES))
SURVIVORS = {2: "a", 4: "b", 8: "c"}
# These clients commit only the records that they have delivered.
COMMIT_ONLY_RECORDS = kafkajs, kcat, confluent, franz, sarama, kafka_go


def write_and_clean(broker: Cluster, topic: str, codecs: list[str]) -> None:
    """Gives the topic one partition for each codec."""
    confluent.create_topic(broker.bootstrap, topic, len(codecs), config=EAGER)
    for index, codec in enumerate(codecs):
        settings = {"bootstrap.servers": broker.bootstrap, "linger.ms": "1000"}
        producer = Producer(settings | {"compression.type": codec})
        for batch in BATCHES:
            for key in batch:
                producer.produce(topic, key * 99 if key.islower() else None, key.lower(), index)
            assert producer.flush(DEADLINE_S) == 0
    expected = sorted([*SURVIVORS] * len(codecs))
    wait_until("it is clean", lambda: broker.stored_offsets(topic) == expected, 2 * DEADLINE_S)


def survivors(partition: int, start: int = 0) -> list[Record]:
    return [Record(partition, at, key, key * 99) for at, key in SURVIVORS.items() if at >= start]


def test_every_client_reads_to_the_end_from_every_offset(broker: Cluster, name: str) -> None:
    def is_at_end(group: str) -> bool:
        return set(confluent.committed_offsets(admin, group).values()) == {END}

    # Partition N is read from offset N.
    write_and_clean(broker, name, ["none"] * END)
    expected = [record for start in range(END) for record in survivors(start, start)]
    admin = confluent.open_admin(broker.bootstrap)

    for client in *COMMIT_ONLY_RECORDS, kafka_python, aio_kafka, java:
        member = Member(client.consume, broker.bootstrap, name)
        member.group = f"{name}-{client.__name__}"
        with confluent.open_consumer(broker.bootstrap, member.group) as consumer:
            starts = [TopicPartition(name, start, start) for start in range(END)]
            consumer.commit(offsets=starts, asynchronous=False)
        with member:
            member.wait_for_records(len(expected))
            if client not in COMMIT_ONLY_RECORDS:
                wait_until(f"{client} is at the end", partial(is_at_end, member.group))
        assert member.wait_for_records(0) == expected, client

    later = [Record(partition, END, "z", "later") for partition in range(END)]
    confluent.produce(broker.bootstrap, name, later)
    for client in COMMIT_ONLY_RECORDS:
        member = Member(client.consume, broker.bootstrap, name)
        member.group = f"{name}-{client.__name__}"
        with member:
            assert member.wait_for_records(END) == later, client


def test_no_client_goes_back_after_the_removed_end(broker: Cluster, name: str) -> None:
    write_and_clean(broker, name, ["none"])
    later = Record(0, END, "z", "later")

    with ExitStack() as running:
        members = []
        for client in COMMIT_ONLY_RECORDS:
            member = Member(client.consume, broker.bootstrap, name)
            member.group = f"{name}-{client.__name__}"
            members.append(running.enter_context(member))
        for member in members:
            member.wait_for_records(len(SURVIVORS))
        confluent.produce(broker.bootstrap, name, [later])

        for member in members:
            assert member.wait_for_records(len(SURVIVORS) + 1) == [*survivors(0), later]


def test_batches_keep_their_codec(broker: Cluster, name: str) -> None:
    write_and_clean(broker, name, ["gzip", "snappy", "lz4", "zstd"])

    for client in confluent, java, franz, sarama, kafka_go:
        member = Member(client.consume, broker.bootstrap, name)
        member.group = f"{name}-{client.__name__}"
        with member:
            assert member.wait_for_records(12) == [r for p in range(4) for r in survivors(p)]


def test_records_of_the_command_are_compacted_for_kafka_too(broker: Cluster, name: str) -> None:
    broker.palisade("stream", "create", name, "--compact", "--compact-lag-max", "1ms")
    with pytest.raises(subprocess.CalledProcessError):
        broker.palisade("produce", name, stdin="no key")
    with pytest.raises(AssertionError, match="INVALID_RECORD"):
        confluent.produce(broker.bootstrap, name, [Record(0, 0, None, "no key")])

    broker.palisade("produce", name, "--key-separator=:", "--tombstones", stdin="a:1\nb:2\na:3\na:")

    wait_until("it is clean", lambda: broker.stored_offsets(name) == [1, 3])
    assert confluent.read_log(broker.bootstrap, name) == [
        Record(0, 1, "b", "2"),
        Record(0, 3, "a", None),
    ]


def test_retention_applies_only_while_the_policy_deletes(broker: Cluster, name: str) -> None:
    def change(operation: AlterConfigOpType, item: str) -> tuple[str, str, int]:
        entry = ConfigEntry("cleanup.policy", item, incremental_operation=operation)
        resource = ConfigResource("topic", name, incremental_configs=[entry])
        confluent.result(admin.incremental_alter_configs([resource]))
        configs = confluent.result(admin.describe_configs([ConfigResource("topic", name)]))
        stream = json.loads(broker.palisade("stream", "show", name, "--json"))
        assert stream["compaction"]["lag_min_ms"] == 7
        return (
            configs["cleanup.policy"].value,
            configs["retention.ms"].value,
            stream["retention_ms"],
        )

    admin = confluent.open_admin(broker.bootstrap)
    confluent.create_topic(
        broker.bootstrap, name, config={"retention.ms": "5000", "min.compaction.lag.ms": "7"}
    )

    assert change(AlterConfigOpType.SET, "compact") == ("compact", "5000", 0)
    assert change(AlterConfigOpType.APPEND, "delete") == ("compact,delete", "5000", 5000)
    assert change(AlterConfigOpType.SUBTRACT, "delete") == ("compact", "5000", 0)
    with pytest.raises(KafkaException, match="cannot be turned off"):
        change(AlterConfigOpType.SET, "delete")
