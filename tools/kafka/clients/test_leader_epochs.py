"""A Java consumer detects a truncation after a loss of records, and only then."""

import json
import shutil
from signal import SIGKILL

import pytest

from cluster import Cluster
from drivers import confluent, java
from member import Member
from records import numbered
from waiting import wait_until


@pytest.mark.timeout(300)
def test_elections_with_and_without_the_majority_truncate_nothing(cluster: Cluster) -> None:
    bootstrap = cluster.bootstrap
    confluent.create_topic(bootstrap, "t", config={"palisade.majority.policy": "self-elect"})
    with (
        Member(java.count, bootstrap, "t") as producer,
        Member(java.follow, bootstrap, "t") as consumer,
    ):
        for election in range(3):
            consumer.wait_for_records(len(producer.records) + 100)
            leader = cluster.brokers[confluent.leader(bootstrap, "t")]
            if election == 1:
                cluster.lose_majority()
            leader.stop(SIGKILL)
            read = consumer.wait_for_records(len(producer.records) + 10)
            leader.start()
            leader.wait_until_serving()

    assert [record.value for record in read] == [str(number) for number in range(len(read))]
    assert consumer.assignments == [set(), {0}]


def test_unclean_election_raises_a_truncation(cluster: Cluster) -> None:
    def shown() -> dict:
        return json.loads(cluster.palisade("partition", "show", "t/0", "--json"))

    def is_recovered() -> bool:
        flags = ["--from", leader.data.name, "--expected-epoch", shown()["epoch"]]
        cluster.palisade("partition", "recover", "t/0", *flags, check=False)
        return shown()["loss_generation"] > 0

    bootstrap = cluster.bootstrap
    confluent.create_topic(bootstrap, "t", replication_factor=1)
    confluent.produce(bootstrap, "t", numbered(range(5), [0]))
    leader = cluster.brokers[confluent.leader(bootstrap, "t")]
    with Member(java.follow, bootstrap, "t") as consumer:
        consumer.wait_for_records(5)

        leader.stop(SIGKILL)
        shutil.rmtree(leader.data)
        leader.start()
        wait_until("the loss is accepted", is_recovered)
        confluent.produce(bootstrap, "t", numbered(range(9), [0]))

        wait_until("it is detected", lambda: consumer.assignments == [set(), {0}, set()])
    assert len(consumer.records) == 5


def test_metadata_recovery_truncates_nothing(cluster: Cluster) -> None:
    def epoch() -> str:
        return json.loads(cluster.palisade("partition", "show", "t/0", "--json"))["epoch"]

    bootstrap = cluster.bootstrap
    confluent.create_topic(bootstrap, "t")
    with (
        Member(java.count, bootstrap, "t") as producer,
        Member(java.follow, bootstrap, "t") as consumer,
    ):
        consumer.wait_for_records(50)
        before = epoch()
        cluster.lose_majority()
        cluster.recover_majority()
        wait_until("a new term has begun", lambda: epoch() != before)
        consumer.wait_for_records(len(producer.records) + 50)
        cluster.brokers[confluent.leader(bootstrap, "t")].stop(SIGKILL)
        read = consumer.wait_for_records(len(producer.records) + 10)

    assert [record.value for record in read] == [str(number) for number in range(len(read))]
    assert consumer.assignments == [set(), {0}]
