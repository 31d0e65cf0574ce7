"""confluent-kafka. The tests also use this client to prepare and inspect topics."""

from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from member import Member
from records import Record
from waiting import DEADLINE_S, wait_until

Settings = dict[str, Any] | None


def produce(bootstrap: str, topic: str, records: list[Record], settings: Settings = None) -> None:
    errors = []
    producer = Producer({"bootstrap.servers": bootstrap, **(settings or {})})
    for record in records:
        producer.produce(
            topic, **record.encode(), on_delivery=lambda e, _: errors.append(e and e.name())
        )
    producer.flush(DEADLINE_S)
    assert errors == [None] * len(records), errors


def open_transactional(bootstrap: str, name: str, settings: Settings = None) -> Producer:
    producer = Producer(
        {"bootstrap.servers": bootstrap, "transactional.id": name} | (settings or {})
    )
    producer.init_transactions(DEADLINE_S)
    return producer


def begin(producer: Producer, topic: str, records: list[Record]) -> None:
    """Begins a transaction, and returns once the broker has answered for these records."""
    producer.begin_transaction()
    for record in records:
        producer.produce(topic, **record.encode())
    assert producer.flush(DEADLINE_S) == 0


def transact(bootstrap: str, topic: str, records: list[Record]) -> None:
    producer = open_transactional(bootstrap, topic)
    with open_consumer(bootstrap, f"{topic}-progress") as consumer:
        group = consumer.consumer_group_metadata()
    for record in records:
        begin(producer, topic, [record])
        offsets = [TopicPartition(topic, record.partition, record.offset)]
        producer.send_offsets_to_transaction(offsets, group, DEADLINE_S)
        if record.key == "abort":
            producer.abort_transaction(DEADLINE_S)
        else:
            producer.commit_transaction(DEADLINE_S)


def consume(member: Member, settings: Settings = None) -> None:
    def add(_: Consumer, changed: list[TopicPartition]) -> None:
        member.note_assignment(member.partitions | {each.partition for each in changed})

    def remove(_: Consumer, changed: list[TopicPartition]) -> None:
        member.note_assignment(member.partitions - {each.partition for each in changed})

    with open_consumer(member.bootstrap, member.group, settings) as consumer:
        consumer.subscribe([member.topic], on_assign=add, on_revoke=remove)
        while not member.stopping.is_set():
            if (message := consumer.poll(0.05)) is not None:
                member.records.append(decode(message))


def follow(member: Member) -> None:
    """Reads the first partition from its start, without a group."""
    with open_consumer(member.bootstrap, "unused", {"enable.auto.commit": False}) as consumer:
        consumer.assign([TopicPartition(member.topic, 0, OFFSET_BEGINNING)])
        while not member.stopping.is_set():
            member.records += map(decode, consumer.consume(10_000, 0.05))


def open_consumer(bootstrap: str, group: str, settings: Settings = None) -> Consumer:
    basics = {"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
    return Consumer(basics | (settings or {}))


def decode(m: Any) -> Record:
    assert m.error() is None, m.error()
    return Record.decode(m.partition(), m.offset(), m.key(), m.value(), m.headers())


def read_log(bootstrap: str, topic: str, partitions: int = 1) -> list[Record]:
    records = map(decode, read_messages(bootstrap, topic, partitions))
    return sorted(records, key=lambda record: record.partition)


def read_messages(bootstrap: str, topic: str, partitions: int = 1) -> list[Any]:
    """Reads each partition up to its present end, with a new consumer that needs no coordinator."""
    messages: list[Any] = []

    def has_read_all() -> bool:
        for message in consumer.consume(10_000, 0.05):
            assert message.error() is None, message.error()
            messages.append(message)
        positions = {message.partition(): message.offset() + 1 for message in messages}
        return all(positions.get(index, 0) >= end for index, end in enumerate(ends))

    settings = {"enable.auto.commit": False, "check.crcs": True}
    with open_consumer(bootstrap, "unused", settings) as consumer:
        assigned = [TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(partitions)]
        ends = [consumer.get_watermark_offsets(each, DEADLINE_S)[1] for each in assigned]
        consumer.assign(assigned)
        wait_until(f"{topic} is read to its end", has_read_all)
    return messages


def read_committed(bootstrap: str, topic: str, partitions: int = 1) -> list[Record]:
    """Like `read_log`, but it stops at the first open transaction, or after a transaction's end."""
    records: list[Record] = []
    unfinished = set(range(partitions))

    def has_read_all() -> bool:
        for message in consumer.consume(10_000, 0.05):
            if (error := message.error()) and error.code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
            else:
                records.append(decode(message))
        return not unfinished

    settings = {"enable.auto.commit": False, "check.crcs": True, "enable.partition.eof": True}
    with open_consumer(bootstrap, "unused", settings) as consumer:
        consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in unfinished])
        wait_until(f"{topic} is read to its end", has_read_all, 4 * DEADLINE_S)
    return sorted(records, key=lambda record: record.partition)


def open_admin(bootstrap: str) -> AdminClient:
    return AdminClient({"bootstrap.servers": bootstrap})


def result(futures: dict[Any, Any]) -> Any:
    """Returns the result of an admin call about one topic, partition or group."""
    (future,) = futures.values()
    return future.result(DEADLINE_S)


def create_topic(bootstrap: str, topic: str, partitions: int = 1, **options: Any) -> None:
    admin = open_admin(bootstrap)
    result(admin.create_topics([NewTopic(topic, partitions, **options)]))


def committed_offsets(admin: AdminClient, group: str) -> dict[int, int]:
    answer = result(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
    return {each.partition: each.offset for each in answer.topic_partitions}


def leader(bootstrap: str, topic: str) -> str:
    """Returns the address of the first partition's leader."""
    metadata = open_admin(bootstrap).list_topics(topic, DEADLINE_S)
    broker = metadata.brokers[metadata.topics[topic].partitions[0].leader]
    return f"{broker.host}:{broker.port}"
