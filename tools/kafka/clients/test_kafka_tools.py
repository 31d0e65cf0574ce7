"""Kafka's own command-line tools. Some exit with 0 after an error, so their output is checked."""

import json
import re
from pathlib import Path

import pytest

from cluster import Cluster
from drivers import confluent, java, program
from member import Member
from records import Record, numbered
from waiting import wait_until

pytestmark = pytest.mark.timeout(300)


def run(cluster: Cluster, command: str) -> str:
    """Returns the output with single spaces."""
    tool, *flags = command.split()
    launcher = [
        *java.BRIEF_JAVA,
        f"org.apache.kafka.tools.{tool}",
        "--bootstrap-server",
        cluster.bootstrap,
    ]
    output = program.run([*launcher, *flags])
    print(command, output, sep="\n")
    return " ".join(output.split())


def test_topics_configs_offsets_and_log_dirs(broker: Cluster, name: str, tmp_path: Path) -> None:
    topic, file = f"--topic {name}", tmp_path / "offsets.json"
    file.write_text(json.dumps({"partitions": [{"topic": name, "partition": 0, "offset": 3}]}))

    run(broker, f"TopicCommand --create {topic}")
    run(broker, f"TopicCommand --alter {topic} --partitions 4")
    assert "PartitionCount: 4" in run(broker, f"TopicCommand --describe {topic}")
    run(broker, f"ConfigCommand --alter {topic} --add-config retention.ms=7200000")
    assert "retention.ms=7200000" in run(broker, f"ConfigCommand --describe {topic}")
    confluent.produce(broker.bootstrap, name, numbered(range(5)))
    # Sizes omit the journal. This much is flushed, whatever earlier tests have left there.
    confluent.produce(broker.bootstrap, name, [Record(1, 0, None, "x" * 500_000)] * 80)
    size = re.compile(f'"{name}-1","size":[1-9]')
    wait_until("it has a size", lambda: size.search(run(broker, "LogDirsCommand --describe")))
    assert "low_watermark: 3" in run(broker, f"DeleteRecordsCommand --offset-json-file {file}")
    assert f"{name}:0:3" in run(broker, f"GetOffsetShell {topic} --time earliest")
    run(broker, f"TopicCommand --delete {topic}")
    assert name not in run(broker, "TopicCommand --list")


def test_consumer_groups(broker: Cluster, topic: str) -> None:
    tool = "consumer.group.ConsumerGroupCommand"
    confluent.produce(broker.bootstrap, topic, numbered(range(5)))
    with Member(confluent.consume, broker.bootstrap, topic, {"group.protocol": "consumer"}) as one:
        one.wait_for_records(20)
        assert "uniform Stable 1" in run(broker, f"{tool} --describe --group {topic} --state")
        assert f"{topic} Consumer" in run(broker, f"{tool} --list --type")

    run(broker, f"{tool} --reset-offsets --group {topic} --all-topics --shift-by -2 --execute")
    assert f"{topic} 0 3 5 2" in run(broker, f"{tool} --describe --group {topic}")
    assert "was successful" in run(broker, f"{tool} --delete --group {topic}")


def test_reassignment_election_and_quorum(cluster: Cluster, tmp_path: Path) -> None:
    def shown() -> dict:
        return json.loads(cluster.palisade("partition", "show", "t/0", "--json"))

    file, records = tmp_path / "plan.json", numbered(range(5), [0])
    plan = {"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [3, 2]}]}
    file.write_text(json.dumps(plan))
    reassign = f"reassign.ReassignPartitionsCommand --reassignment-json-file {file}"
    confluent.create_topic(cluster.bootstrap, "t", replication_factor=1)
    confluent.produce(cluster.bootstrap, "t", records)

    assert "Successfully started" in run(cluster, f"{reassign} --execute")
    wait_until("it has moved", lambda: "t-0 is completed" in run(cluster, f"{reassign} --verify"))
    assert confluent.read_log(cluster.bootstrap, "t") == records

    first, second = shown()["replicas"]
    cluster.palisade("partition", "move", "t/0", "--to", second)
    wait_until("the second replica leads", lambda: shown()["owner"] == second)
    election = "LeaderElectionCommand --election-type preferred --all-topic-partitions"
    assert "t-0" in run(cluster, election)
    wait_until("the first replica leads", lambda: shown()["owner"] == first)

    status = run(cluster, "MetadataQuorumCommand describe --status")
    assert re.findall(r"(V\d)://", status) == ["V1", "V2", "V3"]
    assert run(cluster, "MetadataQuorumCommand describe --replication").count("Follower") == 2


def test_transactions(broker: Cluster, topic: str) -> None:
    tool, partition = "TransactionsCommand", f"--topic {topic} --partition 1"
    producer = confluent.open_transactional(
        broker.bootstrap, topic, {"transaction.timeout.ms": 600_000}
    )
    confluent.begin(producer, topic, numbered(range(2), [1]))

    listed = re.search(rf"{topic} 1 (\d+) Ongoing", run(broker, f"{tool} list"))
    assert listed
    described = run(broker, f"{tool} describe --transactional-id {topic}")
    assert re.search(rf"{listed[1]} 0 Ongoing 600000 \d+ \d+ {topic}-1$", described)
    producers = run(broker, f"{tool} describe-producers {partition}")
    assert re.search(rf"{listed[1]} 0 -1 1 \d+ 0$", producers)
    # With this limit, the tool asks the coordinator about every open transaction.
    hanging = run(broker, f"{tool} find-hanging {partition} --max-transaction-timeout 0")
    assert hanging.endswith("Duration(min)")

    run(broker, f"{tool} forceTerminateTransaction --transactionalId {topic}")
    producers = run(broker, f"{tool} describe-producers {partition}")
    assert re.search(rf"{listed[1]} 0 -1 1 \d+ None$", producers)


def test_every_replica_describes_its_producers(cluster: Cluster) -> None:
    tool, partition = "TransactionsCommand", "--topic t --partition 0"
    confluent.create_topic(cluster.bootstrap, "t", replication_factor=3)
    producer = confluent.open_transactional(
        cluster.bootstrap, "t", {"transaction.timeout.ms": 600_000}
    )
    confluent.begin(producer, "t", numbered(range(2), [0]))

    def has_open_transaction(broker_id: int) -> bool:
        producers = run(cluster, f"{tool} describe-producers {partition} --broker-id {broker_id}")
        return re.search(r" 0 -1 1 \d+ 0$", producers) is not None

    wait_until("each replica has it", lambda: all(map(has_open_transaction, [1, 2, 3])), 120)
