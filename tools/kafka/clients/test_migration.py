"""MirrorMaker 2 moves topics, configs and offsets from Kafka to three brokers, and back."""

import re
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from signal import SIGTERM

import pytest
from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from apache_kafka import apache_kafka
from cluster import Cluster
from drivers import confluent, java, program
from member import Member
from records import Record, numbered
from waiting import wait_until

# MirrorMaker starts slowly on a busy machine.
START_S = 240
SET = AlterConfigOpType.SET
MANUAL = (Path(__file__).parent / "../../../docs/MIGRATION.md").read_text()
# The test's Kafka is a single broker, and the test does not wait for minutes.
FOR_THE_TEST = """
kafka.offset.storage.replication.factor=1
kafka.status.storage.replication.factor=1
kafka.config.storage.replication.factor=1
palisade->kafka.replication.factor=1
palisade->kafka.checkpoints.topic.replication.factor=1
palisade->kafka.heartbeats.topic.replication.factor=1
kafka->palisade.offset-syncs.topic.replication.factor=1
plugin.discovery=service_load
refresh.topics.interval.seconds=1
sync.topic.configs.interval.seconds=1
sync.group.offsets.interval.seconds=1
emit.checkpoints.interval.seconds=1
offset.flush.interval.ms=500
"""
CONFIGS = {
    "cleanup.policy": "compact,delete",
    "local.retention.ms": "60000",
    "max.message.bytes": "10485760",
    "message.timestamp.before.max.ms": "86400000",
    "retention.ms": "86400000",
    "segment.ms": "3600000",
}


@contextmanager
def mirror_maker(file: Path, kafka: str, cluster: Cluster, flow: str) -> Iterator[None]:
    """Runs the manual's settings in one direction."""
    (settings,) = re.findall(r"```properties\n(.*?)```", MANUAL, re.DOTALL)
    settings = settings.replace("kafka->palisade", flow).replace("KAFKA_BROKERS", kafka)
    file.write_text(settings.replace("PALISADE_BROKERS", cluster.bootstrap) + FOR_THE_TEST)
    command = [*java.BRIEF_JAVA, "-cp", f"{program.BUILT}/mirror-maker/*"]
    log = file.with_suffix(".log")
    with log.open("w") as output:
        child = subprocess.Popen(
            [*command, "org.apache.kafka.connect.mirror.MirrorMaker", file], stderr=output
        )
    try:
        yield
        assert not re.findall(r".*\bERROR\b.*", log.read_text())
    finally:
        child.kill()
        child.wait()
        print(log.read_text()[-6000:])


def overrides(admin: AdminClient, topic: str) -> dict[str, str]:
    try:
        configs = confluent.result(admin.describe_configs([ConfigResource("topic", topic)]))
    except KafkaException:
        return {}
    return {name: each.value for name, each in configs.items() if each.source == 1}


def commit(bootstrap: str, group: str, topic: str, offset: int) -> None:
    with confluent.open_consumer(bootstrap, group) as consumer:
        offsets = [TopicPartition(topic, index, offset) for index in range(4)]
        consumer.commit(offsets=offsets, asynchronous=False)


def offset_syncs(source: str, target_name: str, topic: str) -> dict[int, list[int]]:
    """Returns the offsets that MirrorMaker has noted as copied, by partition and in its order."""
    syncs: dict[int, list[int]] = {index: [] for index in range(4)}
    for message in confluent.read_messages(source, f"mm2-offset-syncs.{target_name}.internal"):
        name, index = struct.unpack(f">2x{len(message.key()) - 6}si", message.key())
        if name.decode() == topic:
            syncs[index].append(struct.unpack(">qq", message.value())[1])
    return syncs


def wait_for_offsets(source: str, target: str, target_name: str, group: str, end: int) -> None:
    """Waits until a group is at the end of the topic with its name, as MirrorMaker translates it.

    Two of MirrorMaker's threads write the offset syncs, so an earlier one can be written last. It
    then puts the group just after that one.
    """
    admin = confluent.open_admin(target)

    def is_translated() -> bool:
        offsets = confluent.committed_offsets(admin, group)
        return len(offsets) == 4 and all(
            end - 1 in syncs and offsets[index] in (end, syncs[-1] + 1)
            for index, syncs in offset_syncs(source, target_name, group).items()
        )

    wait_until(f"the offsets of {group} arrive", is_translated, START_S)


def pay(bootstrap: str, topic: str) -> None:
    confluent.create_topic(bootstrap, topic)
    confluent.transact(bootstrap, topic, [Record(0, 0, key, "1") for key in ("abort", "commit")])


def expect_only_committed_payment(bootstrap: str, topic: str) -> None:
    wait_until(
        "it is created", lambda: topic in confluent.open_admin(bootstrap).list_topics().topics
    )
    with Member(confluent.follow, bootstrap, topic) as member:
        assert member.wait_for_records(1) == [Record(0, 0, "commit", "1")]


@pytest.mark.timeout(900)
def test_application_moves_in_and_out_again(cluster: Cluster, tmp_path: Path) -> None:
    palisade, file = cluster.bootstrap, tmp_path / "mm2.properties"
    in_force = CONFIGS | {"max.message.bytes": "4193280"}
    with apache_kafka(tmp_path) as kafka:
        old, new = confluent.open_admin(kafka), confluent.open_admin(palisade)
        confluent.create_topic(kafka, "orders", 4, config=CONFIGS)
        confluent.produce(kafka, "orders", numbered(range(5)))
        commit(kafka, "orders", "orders", 5)
        pay(kafka, "payments")

        with mirror_maker(file, kafka, cluster, "kafka->palisade"):
            wait_for_offsets(kafka, palisade, "palisade", "orders", 5)
            assert overrides(new, "orders") == in_force
            expect_only_committed_payment(palisade, "payments")
            raised = ConfigEntry("retention.ms", "99000000", incremental_operation=SET)
            resource = ConfigResource("topic", "orders", incremental_configs=[raised])
            confluent.result(old.incremental_alter_configs([resource]))
            in_force["retention.ms"] = "99000000"
            wait_until("the change arrives", lambda: overrides(new, "orders") == in_force)

        confluent.produce(palisade, "orders", numbered(range(5, 7)))
        starts = confluent.committed_offsets(new, "orders")
        unread = [each for each in numbered(range(7)) if each.offset >= starts[each.partition]]
        with Member(java.consume, palisade, "orders") as member:
            assert member.wait_for_records(len(unread)) == unread
        confluent.create_topic(palisade, "invoices", 4, config=in_force)
        confluent.produce(palisade, "invoices", numbered(range(7)))
        commit(palisade, "invoices", "invoices", 7)
        pay(palisade, "refunds")
        confluent.result(old.delete_topics(["orders"]))
        wait_until("its offsets are gone", lambda: not confluent.committed_offsets(old, "orders"))

        with mirror_maker(file, kafka, cluster, "palisade->kafka"):
            for topic in "orders", "invoices":
                wait_for_offsets(palisade, kafka, "kafka", topic, 7)
                assert overrides(old, topic) == in_force
                assert confluent.read_log(kafka, topic, 4) == numbered(range(7))
            expect_only_committed_payment(kafka, "refunds")

    assert cluster.brokers[confluent.leader(palisade, "orders")].stop(SIGTERM) == 0
    confluent.produce(palisade, "orders", [Record(index, 7, "k", "v") for index in range(4)])
