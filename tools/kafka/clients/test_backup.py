"""A backup of three brokers, restored onto one."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from signal import SIGKILL
from typing import Any

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import ConfigResource

from cluster import ENVIRONMENT, Cluster
from drivers import confluent, java
from member import Member
from records import Record
from seaweedfs import BUCKET, seaweedfs
from waiting import wait_until

pytestmark = pytest.mark.timeout(400)


@pytest.fixture
def small(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("small"))) as cluster:
        cluster.start_single_broker()
        yield cluster
        cluster.print_logs()


@pytest.fixture
def bucket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    with seaweedfs(tmp_path) as variables:
        for name, value in variables.items():
            monkeypatch.setitem(ENVIRONMENT, name, value)
        yield f"s3://{BUCKET}/some/prefix"


def run(cluster: Cluster, command: str) -> list[Any]:
    return [json.loads(line) for line in cluster.palisade(*command.split(), "--json").splitlines()]


def records(cluster: Cluster, stream: str) -> list[str]:
    return sorted(str(record) for record in run(cluster, f"consume {stream}"))


def configs(cluster: Cluster, topic: str) -> list[str]:
    admin = confluent.open_admin(cluster.bootstrap)
    found = confluent.result(admin.describe_configs([ConfigResource("topic", topic)]))
    return [found[name].value for name in ("retention.ms", "max.message.bytes", "cleanup.policy")]


def test_groups_resume_after_a_restore_from_s3(
    cluster: Cluster, small: Cluster, bucket: str
) -> None:
    config = {
        "retention.ms": "7200000",
        "max.message.bytes": "2000000",
        "palisade.majority.policy": "self-elect",
    }
    confluent.create_topic(cluster.bootstrap, "t", config=config)
    sent = [Record(0, at, f"k{at}", "v" * 9000) for at in range(2500)]
    confluent.produce(cluster.bootstrap, "t", sent)
    admin = confluent.open_admin(cluster.bootstrap)
    confluent.result(admin.delete_records([TopicPartition("t", 0, 333)]))
    with confluent.open_consumer(cluster.bootstrap, "t") as consumer:
        consumer.commit(offsets=[TopicPartition("t", 0, 2490)], asynchronous=False)
    run(cluster, "stream create keyed --replicas 3 --compact --compact-lag-max 1ms")
    for lines in "a:1", "a:2\nb:3\nc:4\na:5\nc:":
        cluster.palisade("produce", "keyed", "--key-separator=:", "--tombstones", stdin=lines)
    wait_until("it is clean", lambda: cluster.stored_offsets("keyed") == [2, 4, 5])
    expected = [(records(cluster, name), configs(cluster, name)) for name in ("t", "keyed")]

    [first] = run(cluster, f"backup create {bucket}")
    for name, (before, _) in zip(("t", "keyed"), expected, strict=True):
        run(cluster, f"restore {bucket} --stream {name} --as {name}-copy")
        assert records(cluster, f"{name}-copy") == before
        confluent.result(admin.delete_topics([f"{name}-copy"]))
    cluster.brokers[confluent.leader(cluster.bootstrap, "t")].stop(SIGKILL)
    [second] = run(cluster, f"backup create {bucket}")
    cluster.close()

    assert second["written_bytes"] < 1000 < first["written_bytes"]
    assert run(small, f"backup prune {bucket} --keep 1")[0]["backups"] == [first["id"]]
    assert [each["id"] for each in run(small, f"backup verify {bucket}")[0]] == [second["id"]]
    assert run(small, f"restore {bucket}")[0]["streams"] == ["keyed", "t"]
    assert [(records(small, name), configs(small, name)) for name in ("t", "keyed")] == expected
    with Member(java.consume, small.bootstrap, "t") as member:
        assert member.wait_for_records(10) == sent[2490:]
    with pytest.raises(subprocess.CalledProcessError, match="status 3"):
        run(small, f"restore {bucket}")


def test_only_unfinished_jobs_are_restored(
    broker: Cluster, small: Cluster, name: str, tmp_path: Path
) -> None:
    run(broker, f"stream create {name}-dead --kind queue")
    run(broker, f"stream create {name} --kind queue --visibility 1h --dead-letter {name}-dead")
    broker.palisade("produce", name, "--delay=1h", stdin="delayed")
    broker.palisade("produce", name, stdin="held\n" + ("done" * 9000 + "\n") * 200)
    jobs: list[Any] = []
    while len(jobs) < 201:
        jobs += run(broker, f"queue receive {name} --max 999 --wait 5s")
    broker.palisade("queue", "ack", name, *(job["receipt"] for job in jobs[1:]))
    broker.palisade("produce", name, stdin="ready")
    create = f"backup create {tmp_path} --stream {name},{name}-dead"
    wait_until(
        "the queue has copied its jobs, and trimmed",
        lambda: run(broker, create)[0]["bytes"] < 99_000,
    )

    run(small, f"restore {tmp_path}")
    run(small, f"restore {tmp_path} --backup 1 --stream {name} --as untrimmed")

    for queue in name, "untrimmed":
        [counts] = run(small, f"queue show {queue}")
        assert (counts["ready"], counts["delayed"]) == (2, 1)
        jobs = run(small, f"queue receive {queue} --max 9 --wait 5s")
        assert sorted(job["record"] for job in jobs) == ["held", "ready"]


def test_restore_continues_after_a_damaged_object(
    broker: Cluster, name: str, tmp_path: Path
) -> None:
    run(broker, f"stream create {name}")
    # The first object is too large to be joined with the second.
    lines = ["a" * 150_000, "a" * 150_000, "b"]
    for part in lines[:2], lines[2:]:
        broker.palisade("produce", name, stdin="\n".join(part))
        run(broker, f"backup create {tmp_path} --stream {name}")
    last = max((tmp_path / "batches").iterdir())
    intact, restore = last.read_bytes(), f"restore {tmp_path} --as {name}-copy"

    last.write_bytes(intact[:-1] + b"?")
    with pytest.raises(subprocess.CalledProcessError, match="status 1"):
        run(broker, restore)
    assert "restore_unfinished" in broker.palisade("doctor", "--json", check=False)
    last.write_bytes(intact)
    run(broker, restore)

    assert broker.palisade("consume", f"{name}-copy").split() == lines


def test_incomplete_queue_is_reported_and_continued_but_not_saved(
    small: Cluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    run(small, "stream create jobs --kind queue")
    small.palisade("produce", "jobs", stdin="a")
    run(small, f"backup create {tmp_path}")
    last = max((tmp_path / "batches").iterdir())
    intact, restore = last.read_bytes(), f"restore {tmp_path} --as copy"

    last.write_bytes(bytes(len(intact)))
    with pytest.raises(subprocess.CalledProcessError, match="status 1"):
        run(small, restore)
    last.write_bytes(intact)

    with pytest.raises(subprocess.CalledProcessError, match="status 1"):
        run(small, f"backup create {tmp_path}/other")
    assert "restore_unfinished" in small.palisade("doctor", "--json", check=False)
    assert "may lack records" in capfd.readouterr().err
    run(small, restore)
    assert run(small, "queue show copy")[0]["ready"] == 1
    assert "restore_unfinished" not in small.palisade("doctor", "--json", check=False)


def test_group_keeps_the_lag_of_unread_partitions(
    broker: Cluster, topic: str, tmp_path: Path
) -> None:
    confluent.produce(broker.bootstrap, topic, [Record(at, 0, "k", "v") for at in range(4)])
    run(broker, f"consume {topic} --group {topic} --max 1")

    run(broker, f"backup create {tmp_path} --stream {topic}")
    run(broker, f"restore {tmp_path} --as {topic}-copy")

    assert run(broker, f"group show {topic} --stream {topic}-copy")[0]["lag"] == 3
