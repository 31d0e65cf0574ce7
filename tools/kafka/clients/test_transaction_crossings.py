"""Transactions meet timeouts, changes of their topics, compaction and failures."""

import time
from signal import SIGKILL

import pytest
from confluent_kafka import IsolationLevel, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import OffsetSpec
from confluent_kafka.cimpl import NewPartitions

from cluster import Cluster
from drivers import confluent
from records import Record
from waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.timeout(300)

# The timeout must not end a transaction while a test waits.
PATIENT = {"transaction.timeout.ms": 600_000}


def records(*values: str | None, key: str = "key", partition: int = 0) -> list[Record]:
    return [Record(partition, 0, key, value) for value in values]


def begin(cluster: Cluster, topic: str, *values: str | None, key: str = "key") -> Producer:
    """Starts a producer whose id depends on the key, and leaves its transaction open."""
    producer = confluent.open_transactional(cluster.bootstrap, f"{topic}-{key}", PATIENT)
    confluent.begin(producer, topic, records(*values, key=key))
    return producer


def expect(cluster: Cluster, topic: str, *values: str | None, partitions: int = 1) -> None:
    """Waits until a committed read has as many values, and compares them."""

    def read() -> list[str | None]:
        return [it.value for it in confluent.read_committed(cluster.bootstrap, topic, partitions)]

    wait_until(f"{topic} shows {values}", lambda: len(read()) >= len(values))
    assert read() == [*values]


def test_open_transaction_holds_later_records_back(broker: Cluster, topic: str) -> None:
    first = begin(broker, topic, "aborted", key="first")
    begin(broker, topic, "committed", key="second").commit_transaction(DEADLINE_S)
    confluent.produce(broker.bootstrap, topic, records("plain"))
    expect(broker, topic)

    first.abort_transaction(DEADLINE_S)

    expect(broker, topic, "committed", "plain")


def test_timeout_aborts_and_fences(broker: Cluster, topic: str) -> None:
    producer = confluent.open_transactional(
        broker.bootstrap, topic, {"transaction.timeout.ms": 5000}
    )
    confluent.begin(producer, topic, records("expired"))
    confluent.produce(broker.bootstrap, topic, records("plain"))

    expect(broker, topic, "plain")

    with pytest.raises(KafkaException):
        producer.commit_transaction(DEADLINE_S)
    expect(broker, topic, "plain")


def test_reader_beyond_the_stable_offset_waits(broker: Cluster, topic: str) -> None:
    producer = begin(broker, topic, "skipped", "skipped")
    with confluent.open_consumer(broker.bootstrap, topic, {"auto.offset.reset": "error"}) as reader:
        reader.assign([TopicPartition(topic, 0, 2)])
        assert reader.poll(1) is None

        producer.produce(topic, "read", partition=0)
        producer.commit_transaction(DEADLINE_S)

        assert confluent.decode(reader.poll(DEADLINE_S)) == Record(0, 2, None, "read")


def test_offsets_are_listed_by_isolation_level(broker: Cluster, topic: str) -> None:
    def listed(level: IsolationLevel) -> list[int]:
        specs = OffsetSpec.latest(), OffsetSpec.for_timestamp(now_ms), OffsetSpec.max_timestamp()
        asked = [{TopicPartition(topic, 0): spec} for spec in specs]
        answers = [admin.list_offsets(each, isolation_level=level) for each in asked]
        return [confluent.result(each).offset for each in answers]

    admin, now_ms = confluent.open_admin(broker.bootstrap), int(time.time()) * 1000
    producer = confluent.open_transactional(broker.bootstrap, topic, PATIENT)
    producer.begin_transaction()
    producer.produce(topic, "old", partition=0, timestamp=now_ms - 60_000)
    producer.commit_transaction(DEADLINE_S)
    confluent.begin(producer, topic, records("new"))

    assert listed(IsolationLevel.READ_UNCOMMITTED) == [3, 2, 2]
    assert listed(IsolationLevel.READ_COMMITTED) == [2, -1, 0]
    producer.abort_transaction(DEADLINE_S)
    wait_until("it has ended", lambda: listed(IsolationLevel.READ_COMMITTED)[0] == 4)
    assert listed(IsolationLevel.READ_COMMITTED) == [4, -1, 0]


@pytest.mark.parametrize("is_created_again", [False, True])
def test_transaction_outlives_one_of_its_topics(
    is_created_again: bool, broker: Cluster, topic: str
) -> None:
    doomed, admin = f"{topic}-doomed", confluent.open_admin(broker.bootstrap)
    confluent.create_topic(broker.bootstrap, doomed)
    producer = begin(broker, topic, "first")
    producer.produce(doomed, "deleted")
    producer.flush(DEADLINE_S)
    confluent.result(admin.delete_topics([doomed]))
    if is_created_again:
        confluent.create_topic(broker.bootstrap, doomed)

    producer.commit_transaction(DEADLINE_S)
    confluent.begin(producer, topic, records("second"))
    producer.commit_transaction(DEADLINE_S)

    expect(broker, topic, "first", "second")
    if is_created_again:
        confluent.produce(broker.bootstrap, doomed, records("plain"))
        expect(broker, doomed, "plain")


def test_transaction_reaches_an_added_partition(broker: Cluster, topic: str) -> None:
    producer, admin = begin(broker, topic, "old"), confluent.open_admin(broker.bootstrap)
    confluent.result(admin.create_partitions([NewPartitions(topic, 5)]))
    wait_until("it is known", lambda: len(producer.list_topics(topic).topics[topic].partitions) > 4)

    producer.produce(topic, "new", partition=4)
    producer.commit_transaction(DEADLINE_S)

    expect(broker, topic, "old", "new", partitions=5)


@pytest.mark.parametrize("commits", [False, True])
def test_records_are_deleted_only_after_their_transaction_has_ended(
    commits: bool, broker: Cluster, topic: str
) -> None:
    producer, admin = (
        begin(broker, topic, "deleted", "kept"),
        confluent.open_admin(broker.bootstrap),
    )
    confluent.produce(broker.bootstrap, topic, records("plain"))

    with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
        confluent.result(admin.delete_records([TopicPartition(topic, 0, 1)]))

    expect(broker, topic)
    (producer.commit_transaction if commits else producer.abort_transaction)(DEADLINE_S)
    expect(broker, topic, *["deleted", "kept"] * commits, "plain")
    confluent.result(admin.delete_records([TopicPartition(topic, 0, 1)]))
    expect(broker, topic, *["kept"] * commits, "plain")


def test_compaction_keeps_the_last_committed_value(broker: Cluster, name: str) -> None:
    config = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "delete.retention.ms": "1"}
    confluent.create_topic(broker.bootstrap, name, config=config)
    begin(broker, name, "old", "committed").commit_transaction(DEADLINE_S)
    begin(broker, name, "aborted", None).abort_transaction(DEADLINE_S)
    producer = begin(broker, name, "open")

    wait_until("it is clean", lambda: len(confluent.read_committed(broker.bootstrap, name)) < 2, 90)

    expect(broker, name, "committed")
    producer.commit_transaction(DEADLINE_S)
    last = [Record(0, 6, "key", "open")]
    wait_until("it is clean", lambda: confluent.read_committed(broker.bootstrap, name) == last, 90)


def test_transaction_continues_on_the_next_leader(cluster: Cluster) -> None:
    confluent.create_topic(cluster.bootstrap, "t")
    committing = begin(cluster, "t", "before", key="commits")
    aborting = begin(cluster, "t", "aborted", key="aborts")

    cluster.brokers[confluent.leader(cluster.bootstrap, "t")].stop(SIGKILL)
    committing.produce("t", "after")
    committing.commit_transaction(4 * DEADLINE_S)
    aborting.abort_transaction(4 * DEADLINE_S)

    expect(cluster, "t", "before", "after")
