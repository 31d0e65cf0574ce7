"""Distributed Kafka Connect keeps its connectors and offsets in compacted topics."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from signal import SIGKILL
from typing import Any

import pytest

from cluster import Cluster, free_address
from drivers import confluent, java
from waiting import DEADLINE_S, wait_until

SETTINGS = """
group.id=connect
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
plugin.discovery=service_load
offset.flush.interval.ms=200
offset.storage.partitions=1
status.storage.partitions=1
scheduled.rebalance.max.delay.ms=0
"""


def call(address: str, method: str, path: str, body: object = None) -> Any:
    """Returns `None` while the worker cannot answer."""
    with closing(HTTPConnection(address, timeout=DEADLINE_S)) as connection:
        try:
            connection.request(
                method,
                path,
                json.dumps(body) if body else None,
                {"Content-Type": "application/json"},
            )
            response = connection.getresponse()
        except (ConnectionError, TimeoutError):
            return None
        return json.load(response) if response.status < 300 else None


@contextmanager
def worker(cluster: Cluster, file: Path) -> Iterator[str]:
    address = free_address()
    lines = [SETTINGS, f"bootstrap.servers={cluster.bootstrap}", f"listeners=http://{address}"]
    for kind in "config", "offset", "status":
        lines += [f"{kind}.storage.topic={kind}", f"{kind}.storage.max.compaction.lag.ms=1"]
    file.write_text("\n".join(lines))
    child = subprocess.Popen(
        [*java.BRIEF_JAVA, "org.apache.kafka.connect.cli.ConnectDistributed", file]
    )
    try:
        wait_until("the worker runs", lambda: call(address, "GET", "/health"), 120)
        yield address
        child.terminate()
        child.wait(2 * DEADLINE_S)
    finally:
        child.kill()


@pytest.mark.timeout(500)
def test_connector_and_offset_survive_a_pass_and_a_restart(
    cluster: Cluster, tmp_path: Path
) -> None:
    def configure(batch_size: int) -> None:
        config = {"connector.class": "LineSource", "file": str(source), "topic": "lines"}
        config["batch.size"] = str(batch_size)
        wait_until("it is stored", lambda: call(address, "PUT", "/connectors/file/config", config))

    def copy(line: str) -> None:
        with source.open("a") as file:
            print(line, file=file)
        position = f"'position': {source.stat().st_size}"
        wait_until(
            "it is copied",
            lambda: position in str(call(address, "GET", "/connectors/file/offsets")),
            90,
        )

    def is_clean(topic: str) -> bool:
        records = confluent.read_log(cluster.bootstrap, topic)
        return len({record.key for record in records}) == len(records) <= records[-1].offset

    source = tmp_path / "source"
    source.touch()
    with worker(cluster, tmp_path / "worker") as address:
        configure(1)
        copy("one")
        configure(2)
        copy("two")
    wait_until("they are clean", lambda: is_clean("config") and is_clean("offset"), 60)
    for broker in cluster.brokers.values():
        broker.stop(SIGKILL)
        broker.start()
        broker.wait_until_serving()

    with worker(cluster, tmp_path / "worker") as address:
        copy("three")
        assert call(address, "GET", "/connectors/file/config")["batch.size"] == "2"

    assert [r.value for r in confluent.read_log(cluster.bootstrap, "lines")] == [
        "one",
        "two",
        "three",
    ]
