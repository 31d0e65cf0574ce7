"""A consumer group gets every record that is appended after an unclean election."""

import json
import shutil
import signal

from confluent_kafka import Consumer

from cluster import Cluster
from waiting import wait_until


def test_groups_go_back_to_the_point_of_the_loss(cluster: Cluster) -> None:
    def shown(stream: str) -> dict:
        return json.loads(cluster.palisade("partition", "show", f"{stream}/0", "--json"))

    def produce(values: list[str]) -> None:
        cluster.palisade("produce", "t", "--deadline", "25s", stdin="\n".join(values))

    def join(group: str) -> Consumer:
        settings = {"group.id": group, "auto.offset.reset": "earliest"}
        settings |= {"bootstrap.servers": cluster.bootstrap, "auto.commit.interval.ms": "100"}
        consumer = Consumer(settings)
        consumer.subscribe(["t"])
        return consumer

    def read(consumer: Consumer, values: list[str]) -> None:
        missing = set(values)

        def has_all() -> bool:
            records = [record for record in consumer.consume(100, 0.1) if not record.error()]
            missing.difference_update((record.value() or b"").decode() for record in records)
            return not missing

        wait_until("the group has every record", has_all)

    def is_recovered() -> bool:
        flags = ["--from", lost, "--expected-epoch", shown("t")["epoch"]]
        cluster.palisade("partition", "recover", "t/0", *flags, check=False)
        return shown("t")["loss_generation"] > 0

    def lags() -> list[int]:
        return [group["lag"] for group in json.loads(cluster.palisade("group", "list", "--json"))]

    old, new = [f"old{index}" for index in range(10)], [f"new{index}" for index in range(15)]
    cluster.palisade("stream", "create", "t", "--replicas", "1")
    produce(old)
    running, stopped = join("running"), join("stopped")
    read(running, old)
    read(stopped, old)
    stopped.close()
    wait_until("both groups have committed", lambda: lags() == [0, 0])
    # Without the pause, the consumer would find its offset out of range and start over by itself.
    running.pause(running.assignment())
    lost = shown("t")["owner"]
    safe = "n2" if lost == "n1" else "n1"
    cluster.palisade("partition", "replicas", "t.__groups/0", "--nodes", safe)
    wait_until("the offsets have moved", lambda: shown("t.__groups")["replicas"] == [safe])
    assert lags() == [0, 0]

    broker = next(broker for broker in cluster.brokers.values() if broker.data.name == lost)
    broker.stop(signal.SIGKILL)
    shutil.rmtree(broker.data)
    broker.start()
    broker.wait_until_serving()
    wait_until("the loss is accepted", is_recovered)
    produce(new)

    assert lags() == [15, 15]
    running.resume(running.assignment())
    read(running, new)

    def has_committed() -> bool:
        running.consume(100, 0.1)
        return sorted(lags()) == [0, 15]

    # The leader epoch makes the consumer go back by itself. Its first commit is still refused.
    wait_until("the running group has joined again and committed", has_committed)
    running.close()
    restarted = join("stopped")
    read(restarted, new)
    restarted.close()
    assert lags() == [0, 0]
