"""Each client lists and describes a group, reads its offsets, and deletes it if it has the call."""

import asyncio
from contextlib import closing

import pytest
from confluent_kafka import KafkaError, KafkaException
from kafka import KafkaAdminClient

from cluster import Cluster
from drivers import aio_kafka, confluent, kafkajs, program
from drivers.confluent import result
from member import Member, wait_until_shared
from records import numbered
from waiting import DEADLINE_S


@pytest.fixture
def group(broker: Cluster, topic: str) -> str:
    """A group without members that has committed offset 2 in four partitions."""
    confluent.produce(broker.bootstrap, topic, numbered(range(2)))
    with Member(confluent.consume, broker.bootstrap, topic) as member:
        member.wait_for_records(8)
    return member.group


def test_confluent_kafka_administers_a_group(broker: Cluster, group: str) -> None:
    admin = confluent.open_admin(broker.bootstrap)

    def listed() -> list[str]:
        return [each.group_id for each in admin.list_consumer_groups().result(DEADLINE_S).valid]

    assert group in listed()
    assert confluent.committed_offsets(admin, group) == dict.fromkeys(range(4), 2)

    with Member(confluent.consume, broker.bootstrap, group) as member:
        wait_until_shared(member)
        (described,) = result(admin.describe_consumer_groups([group])).members
        assert len(described.assignment.topic_partitions) == 4
        with pytest.raises(KafkaException) as refusal:
            result(admin.delete_consumer_groups([group]))
        assert refusal.value.args[0].code() == KafkaError.NON_EMPTY_GROUP

    result(admin.delete_consumer_groups([group]))
    assert group not in listed()
    assert confluent.committed_offsets(admin, group) == {}


def test_kafka_python_administers_a_group(broker: Cluster, group: str) -> None:
    with closing(KafkaAdminClient(bootstrap_servers=broker.bootstrap)) as admin:
        assert group in [each["group_id"] for each in admin.list_groups()]
        assert admin.describe_groups([group])[group]["group_state"] == "Empty"
        assert [each.offset for each in admin.list_group_offsets(group)[group].values()] == [2] * 4

        assert admin.delete_groups([group]) == {group: "OK"}
        assert group not in [each["group_id"] for each in admin.list_groups()]


def test_aiokafka_inspects_a_group(broker: Cluster, group: str) -> None:
    async def run() -> None:
        async with aio_kafka.open_admin(broker.bootstrap) as admin:
            assert group in [each[0] for each in await admin.list_consumer_groups()]
            (answer,) = await admin.describe_consumer_groups([group])
            assert answer.groups[0][:3] == (0, group, "Empty")
            offsets = await admin.list_consumer_group_offsets(group)
            assert [each.offset for each in offsets.values()] == [2] * 4

    asyncio.run(run())


def test_kafkajs_administers_a_group(broker: Cluster, topic: str, group: str) -> None:
    program.run([*kafkajs.SCRIPT, "administer-group", broker.bootstrap, topic, group])
