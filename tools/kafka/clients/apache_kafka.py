"""Runs Apache Kafka as a single broker on loopback."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster import free_address
from drivers import confluent, java, program

# Any 16 bytes in base64.
CLUSTER_ID = "cGFsaXNhZGUtY2xpZW50cw"
START_S = 120


@contextmanager
def apache_kafka(directory: Path, launcher: list[str] = java.BRIEF_JAVA) -> Iterator[str]:
    """Yields the broker's address."""
    address, controller = free_address(), free_address()
    settings = directory / "kafka.properties"
    settings.write_text(f"""
        process.roles=broker,controller
        node.id=1
        controller.quorum.voters=1@{controller}
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://{address},CONTROLLER://{controller}
        log.dirs={directory}/kafka
        log.retention.ms=-1
        log.cleaner.backoff.ms=200
        auto.create.topics.enable=false
        offsets.topic.replication.factor=1
        offsets.topic.num.partitions=1
        transaction.state.log.replication.factor=1
        transaction.state.log.min.isr=1
        transaction.state.log.num.partitions=1
        group.initial.rebalance.delay.ms=0
        group.consumer.assignment.interval.ms=0
        group.consumer.assignor.offload.enable=false
    """)
    flags = ["format", "--cluster-id", CLUSTER_ID, "--config", str(settings)]
    program.run([*java.BRIEF_JAVA, "kafka.tools.StorageTool", *flags])
    with (directory / "kafka.log").open("w") as log:
        child = subprocess.Popen([*launcher, "-Xmx1g", "kafka.Kafka", settings], stderr=log)
    try:
        confluent.open_admin(address).list_topics(timeout=START_S)
        yield address
    finally:
        child.kill()
        child.wait()
