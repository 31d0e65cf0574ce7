"""aiokafka."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient

from member import Member
from records import Record


def produce(bootstrap: str, topic: str, records: list[Record]) -> None:
    async def run() -> None:
        async with AIOKafkaProducer(bootstrap_servers=bootstrap) as producer:
            await asyncio.gather(*[await producer.send(topic, **r.encode()) for r in records])

    asyncio.run(run())


def transact(bootstrap: str, topic: str, records: list[Record]) -> None:
    async def run() -> None:
        async with AIOKafkaProducer(
            bootstrap_servers=bootstrap, transactional_id=topic
        ) as producer:
            for record in records:
                await producer.begin_transaction()
                await producer.send_and_wait(topic, **record.encode())
                offsets = {TopicPartition(topic, record.partition): record.offset}
                await producer.send_offsets_to_transaction(offsets, f"{topic}-progress")
                if record.key == "abort":
                    await producer.abort_transaction()
                else:
                    await producer.commit_transaction()

    asyncio.run(run())


def consume(member: Member) -> None:
    async def run() -> None:
        async with AIOKafkaConsumer(
            member.topic,
            bootstrap_servers=member.bootstrap,
            group_id=member.group,
            auto_offset_reset="earliest",
            isolation_level=member.isolation,
        ) as consumer:
            while not member.stopping.is_set():
                for batch in (await consumer.getmany(timeout_ms=200)).values():
                    member.records += [
                        Record.decode(m.partition, m.offset, m.key, m.value, m.headers)
                        for m in batch
                    ]
                member.note_assignment(each.partition for each in consumer.assignment())

    asyncio.run(run())


@asynccontextmanager
async def open_admin(bootstrap: str) -> AsyncIterator[AIOKafkaAdminClient]:
    admin = AIOKafkaAdminClient(bootstrap_servers=bootstrap)
    await admin.start()
    try:
        yield admin
    finally:
        await admin.close()
