"""The groups of KIP-848, with each client that has them."""

import subprocess
from signal import SIGKILL
from types import ModuleType

import pytest

from cluster import Cluster
from drivers import confluent, franz, java, kafka_go, program, sarama
from member import Member, wait_until_shared
from records import numbered
from waiting import wait_until

CONSUMER = {"group.protocol": "consumer"}


@pytest.mark.parametrize("client", [confluent, java, franz])
def test_group_changes_its_protocol_and_a_new_member_takes_only_its_share(
    client: ModuleType, broker: Cluster, topic: str
) -> None:
    bootstrap, admin = broker.bootstrap, confluent.open_admin(broker.bootstrap)
    confluent.produce(bootstrap, topic, numbered(range(2)))
    with Member(confluent.consume, bootstrap, topic) as classic:
        classic.wait_for_records(8)

    with Member(client.consume, bootstrap, topic, CONSUMER) as first:
        wait_until_shared(first)
        with Member(client.consume, bootstrap, topic, CONSUMER) as second:
            wait_until_shared(first, second)
            assert confluent.result(admin.describe_consumer_groups([topic])).type.name == "CONSUMER"
            confluent.produce(bootstrap, topic, numbered(range(2, 5)))
            for member in first, second:
                share = numbered(range(2, 5), sorted(member.partitions))
                assert member.wait_for_records(len(share)) == share
        wait_until_shared(first)
        assert [len(held) for held in first.assignments] == [0, 4, 2, 4]

    assert confluent.committed_offsets(admin, topic) == dict.fromkeys(range(4), 5)


@pytest.mark.parametrize(
    ("old", "new"),
    [(java, confluent), (confluent, franz), (franz, java), (sarama, java), (kafka_go, java)],
)
def test_running_group_changes_its_protocol_and_back(
    old: ModuleType, new: ModuleType, broker: Cluster, topic: str
) -> None:
    def wait_for_type(kind: str) -> None:
        def has_type() -> bool:
            group = confluent.result(admin.describe_consumer_groups([topic]))
            return (group.type.name, group.state.name) == (kind, "STABLE")

        wait_until(f"the group is {kind}", has_type)

    bootstrap, admin = broker.bootstrap, confluent.open_admin(broker.bootstrap)
    with Member(old.consume, bootstrap, topic) as classic:
        wait_until_shared(classic)

        with Member(new.consume, bootstrap, topic, CONSUMER) as consumer:
            wait_until_shared(classic, consumer)
            wait_for_type("CONSUMER")
            confluent.produce(bootstrap, topic, numbered(range(3)))
            for member in classic, consumer:
                assert member.wait_for_records(6) == numbered(range(3), sorted(member.partitions))

        wait_for_type("CLASSIC")
        wait_until_shared(classic)
        confluent.produce(bootstrap, topic, numbered([3]))
        assert [r for r in classic.wait_for_records(10) if r.offset == 3] == numbered([3])

    assert len(classic.records) == 10
    assert confluent.committed_offsets(admin, topic) == dict.fromkeys(range(4), 4)


def test_member_joins_after_the_majority_and_the_coordinator_are_lost(cluster: Cluster) -> None:
    bootstrap, admin = cluster.bootstrap, confluent.open_admin(cluster.bootstrap)
    confluent.create_topic(bootstrap, "t", 4, config={"palisade.majority.policy": "self-elect"})
    with Member(java.consume, bootstrap, "t", CONSUMER) as first:
        wait_until_shared(first)
        coordinator = confluent.result(admin.describe_consumer_groups(["t"])).coordinator

        cluster.lose_majority()
        cluster.brokers[f"{coordinator.host}:{coordinator.port}"].stop(SIGKILL)

        with Member(confluent.consume, bootstrap, "t", CONSUMER) as second:
            wait_until_shared(first, second)
            confluent.produce(bootstrap, "t", numbered(range(3)))
            for member in first, second:
                assert member.wait_for_records(6) == numbered(range(3), sorted(member.partitions))
            assert [len(held) for held in first.assignments] == [0, 4, 2]


@pytest.mark.timeout(600)
def test_group_etl_of_franz_go_passes_without_a_skip(cluster: Cluster) -> None:
    settings = {
        "KGO_SEEDS": cluster.bootstrap,
        "KGO_TEST_RF": "3",
        "KGO_TEST_RECORDS": "20000",
        "KGO_LOG_LEVEL": "none",
    }
    command = [str(program.BUILT / "bin/kgo.test"), "-test.v", "-test.run=^TestGroupETL$"]

    run = subprocess.run(command, env=settings, stdout=subprocess.PIPE, text=True, check=False)

    assert (run.returncode, run.stdout.count("--- PASS: TestGroupETL/")) == (0, 6), run.stdout
