"""kafka-python."""

from contextlib import closing

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition

from member import Member
from records import Record
from waiting import DEADLINE_S


def produce(bootstrap: str, topic: str, records: list[Record]) -> None:
    with closing(KafkaProducer(bootstrap_servers=bootstrap)) as producer:
        for delivery in [producer.send(topic, **record.encode()) for record in records]:
            delivery.get(DEADLINE_S)


def transact(bootstrap: str, topic: str, records: list[Record]) -> None:
    with closing(KafkaProducer(bootstrap_servers=bootstrap, transactional_id=topic)) as producer:
        producer.init_transactions()
        for record in records:
            producer.begin_transaction()
            producer.send(topic, **record.encode()).get(DEADLINE_S)
            stored = OffsetAndMetadata(record.offset, "", -1)
            offsets = {TopicPartition(topic, record.partition): stored}
            producer.send_offsets_to_transaction(offsets, f"{topic}-progress")
            if record.key == "abort":
                producer.abort_transaction()
            else:
                producer.commit_transaction()


def consume(member: Member) -> None:
    consumer = KafkaConsumer(
        member.topic,
        bootstrap_servers=member.bootstrap,
        group_id=member.group,
        auto_offset_reset="earliest",
        isolation_level=member.isolation,
    )
    with closing(consumer):
        # A consumer that joins without the topic's metadata joins again once it has that. If a poll
        # times out during such a join, kafka-python 3.0.13 never takes its assignment.
        consumer.partitions_for_topic(member.topic)
        while not member.stopping.is_set():
            for batch in consumer.poll(1000).values():
                member.records += [
                    Record.decode(m.partition, m.offset, m.key, m.value, m.headers) for m in batch
                ]
            member.note_assignment(each.partition for each in consumer.assignment())
