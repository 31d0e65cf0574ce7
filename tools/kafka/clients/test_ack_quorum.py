"""`min.insync.replicas` takes effect or is refused, and a topic reports the value in force."""

import json
from signal import SIGKILL

import pytest
from confluent_kafka import KafkaException
from confluent_kafka import admin as api

from cluster import Cluster
from drivers import confluent
from drivers.confluent import result
from records import numbered
from waiting import DEADLINE_S, wait_until

KEY = "min.insync.replicas"
RECORDS = numbered(range(10), [0])


def change(bootstrap: str, topic: str, value: str) -> None:
    admin = confluent.open_admin(bootstrap)
    entry = api.ConfigEntry(KEY, value, incremental_operation=api.AlterConfigOpType.SET)
    resource = api.ConfigResource("topic", topic, incremental_configs=[entry])
    result(admin.incremental_alter_configs([resource]))


def reported(bootstrap: str, topic: str) -> str:
    admin = confluent.open_admin(bootstrap)
    return result(admin.describe_configs([api.ConfigResource("topic", topic)]))[KEY].value


def wait_for_two_brokers(admin: api.AdminClient, topic: str) -> None:
    def has_two() -> bool:
        # A request that the client has given to the killed broker stays there until its timeout.
        try:
            return len(admin.list_topics(topic, 2).brokers) == 2
        except KafkaException:
            return False

    wait_until("the broker is gone", has_two)


def test_lowering_the_quorum_ends_an_outage(cluster: Cluster, name: str) -> None:
    bootstrap = cluster.bootstrap
    confluent.create_topic(bootstrap, "pair", replication_factor=2, config={KEY: "1"})
    confluent.create_topic(bootstrap, name, replication_factor=3, config={KEY: "1"})
    assert [reported(bootstrap, topic) for topic in ("pair", name)] == ["1", "2"]
    change(bootstrap, name, "1")
    change(bootstrap, name, "3")
    for value in ("1", "4"):
        with pytest.raises(KafkaException, match="INVALID_CONFIG"):
            change(bootstrap, name, value)
    show = ("partition", "show", f"{name}/0", "--json")
    wait_until("the quorum is 3", lambda: json.loads(cluster.palisade(*show))["ack_quorum"] == 3)
    confluent.produce(bootstrap, name, RECORDS[:5])
    admin = confluent.open_admin(bootstrap)
    listing = admin.list_topics(name, DEADLINE_S)
    leader = listing.brokers[listing.topics[name].partitions[0].leader]
    cluster.brokers[f"{leader.host}:{leader.port}"].stop(SIGKILL)
    wait_for_two_brokers(admin, name)

    change(bootstrap, name, "2")

    confluent.produce(bootstrap, name, RECORDS[5:])
    assert confluent.read_log(bootstrap, name) == RECORDS
    assert reported(bootstrap, name) == "2"


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_replacing_the_configs_keeps_the_quorum_of_a_stream(cluster: Cluster, name: str) -> None:
    cluster.palisade("stream", "create", name, "--replicas", "3", "--ack-quorum", "3")
    confluent.produce(cluster.bootstrap, name, RECORDS)
    admin = confluent.open_admin(cluster.bootstrap)

    result(admin.alter_configs([api.ConfigResource("topic", name, {"segment.ms": "9"})]))

    assert reported(cluster.bootstrap, name) == "3"


def test_repeating_the_reported_value_keeps_any_quorum(cluster: Cluster, name: str) -> None:
    cluster.palisade("stream", "create", name, "--replicas", "2", "--ack-quorum", "1")
    confluent.produce(cluster.bootstrap, name, RECORDS)

    change(cluster.bootstrap, name, reported(cluster.bootstrap, name))

    assert json.loads(cluster.palisade("stream", "show", name, "--json"))["ack_quorum"] == 1


def test_both_members_of_a_pair_acknowledge_by_default(cluster: Cluster, name: str) -> None:
    confluent.create_topic(cluster.bootstrap, name, replication_factor=2)

    assert reported(cluster.bootstrap, name) == "2"


def test_one_lost_broker_stops_no_lenient_pair_and_no_new_topic(
    cluster: Cluster, name: str
) -> None:
    bootstrap = cluster.bootstrap
    confluent.create_topic(bootstrap, name, replication_factor=2, config={KEY: "1"})
    confluent.produce(bootstrap, name, RECORDS[:5])
    admin = confluent.open_admin(bootstrap)
    listing = admin.list_topics(name, DEADLINE_S)
    leader = listing.brokers[listing.topics[name].partitions[0].leader]

    cluster.brokers[f"{leader.host}:{leader.port}"].stop(SIGKILL)
    wait_for_two_brokers(admin, name)

    confluent.produce(bootstrap, name, RECORDS[5:])
    assert confluent.read_log(bootstrap, name) == RECORDS
    confluent.produce(bootstrap, "meanwhile", RECORDS)
    created = admin.list_topics("meanwhile", DEADLINE_S).topics["meanwhile"].partitions[0]
    assert (len(created.replicas), len(created.isrs)) == (3, 2)
