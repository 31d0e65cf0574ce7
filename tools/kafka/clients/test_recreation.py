"""A topic is deleted and created again under a running producer or member of a group."""

from types import ModuleType

import pytest
from confluent_kafka import Producer

from cluster import Cluster
from drivers import confluent, java, kafka_go, sarama
from member import Member
from records import Record, numbered
from waiting import DEADLINE_S, wait_until


# The first two join again only when a heartbeat fails.
@pytest.mark.parametrize("client", [sarama, kafka_go, java])
def test_member_reads_and_commits_the_new_topic(
    client: ModuleType, unstarted: Cluster, name: str
) -> None:
    def has_committed(end: int) -> bool:
        return confluent.committed_offsets(admin, name) == dict.fromkeys(range(4), end)

    unstarted.start_single_broker("--kafka-auto-create-topics false")
    bootstrap, admin = unstarted.bootstrap, confluent.open_admin(unstarted.bootstrap)
    new = [Record(index, offset, "k", "new") for index in range(4) for offset in range(5)]
    confluent.create_topic(bootstrap, name, 4)
    confluent.produce(bootstrap, name, numbered(range(2)))
    with Member(client.consume, bootstrap, name) as member:
        wait_until("the old records are committed", lambda: has_committed(2))

        confluent.result(admin.delete_topics([name]))
        confluent.create_topic(bootstrap, name, 4)
        confluent.produce(bootstrap, name, new)

        wait_until("the new records are committed", lambda: has_committed(5), 2 * DEADLINE_S)
        wait_until("all of them were read", lambda: {*new} <= {*member.records})


def test_idempotent_producer_continues_in_the_new_topic(unstarted: Cluster, name: str) -> None:
    unstarted.start_single_broker("--kafka-auto-create-topics false")
    bootstrap, admin = unstarted.bootstrap, confluent.open_admin(unstarted.bootstrap)
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    confluent.create_topic(bootstrap, name)
    producer.produce(name, key="k", value="old")
    assert producer.flush(DEADLINE_S) == 0
    confluent.result(admin.delete_topics([name]))
    confluent.create_topic(bootstrap, name)
    confluent.produce(bootstrap, name, [Record(0, 0, "k", "first")])

    producer.produce(name, key="k", value="new")

    assert producer.flush(DEADLINE_S) == 0
    assert [record.value for record in confluent.read_log(bootstrap, name)] == ["first", "new"]
