"""Measures the broker with real clients: `benchmark.py DIRECTORY [WORKLOAD...]`.

Each figure is the median of five rounds, with its range. `throughput` compares this build with the
binaries in `PALISADE_EARLIER_BIN`.
"""

import json
import os
import random
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from signal import SIGKILL

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import ConfigResource, OffsetSpec
from confluent_kafka.cimpl import NewTopic

from apache_kafka import apache_kafka
from cluster import BINARIES, ENVIRONMENT, Cluster
from drivers import confluent, java
from member import Member, wait_until_shared
from waiting import DEADLINE_S, wait_until

ROUNDS = range(5)
RECORDS, RECORD_BYTES = 50_000, 10_000
# Both brokers still work for a while after they have created or deleted topics.
SETTLE_S = 4
# A join takes up to one heartbeat interval of 3 s.
WINDOW_S = 4


def report(label: str, values: list[float]) -> None:
    print(f"{label}: {statistics.median(values):.2f} ({min(values):.2f}-{max(values):.2f})")


def compare(label: str, pairs: list[tuple[float, float]]) -> None:
    report(label, [own for own, _ in pairs])
    report("  baseline", [other for _, other in pairs])
    report("  ratio", [own / other for own, other in pairs])


def seconds(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started


@contextmanager
def scratch() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir=Path(sys.argv[1]).resolve()) as directory:
        yield Path(directory)


@contextmanager
def single_broker(binaries: Path = BINARIES) -> Iterator[str]:
    with scratch() as directory, closing(Cluster(directory, binaries)) as cluster:
        cluster.start_single_broker()
        yield cluster.bootstrap


def throughput() -> None:
    def megabytes_per_s(binaries: Path) -> list[float]:
        def produce() -> None:
            producer, value = Producer({"bootstrap.servers": address}), bytes(RECORD_BYTES)
            for _ in range(RECORDS):
                producer.produce("t", value)
            assert producer.flush(DEADLINE_S) == 0

        def consume() -> None:
            consumer.assign([TopicPartition("t", 0, 0)])
            for _ in range(RECORDS // 500):
                assert len(consumer.consume(500, DEADLINE_S)) == 500

        # By default, librdkafka pauses for a second whenever its queue is full.
        settings = {"fetch.queue.backoff.ms": 1, "enable.auto.commit": False}
        with (
            single_broker(binaries) as address,
            confluent.open_consumer(address, "g", settings) as consumer,
        ):
            confluent.create_topic(address, "t")
            return [RECORDS * RECORD_BYTES / 1e6 / seconds(work) for work in (produce, consume)]

    builds, rounds = [BINARIES, Path(os.environ["PALISADE_EARLIER_BIN"])], []
    for number in ROUNDS:
        order = -1 if number % 2 else 1
        rounds.append([megabytes_per_s(build) for build in builds[::order]][::order])
    for at, label in enumerate(["produce", "fetch"]):
        compare(f"{label}, MB/s", [(own[at], earlier[at]) for own, earlier in rounds])


def topics() -> None:
    def create(address: str, number: int) -> list[float]:
        def wait(futures: dict) -> None:
            for future in futures.values():
                future.result()

        def wait_until_served() -> None:
            ends = {TopicPartition(name, 0): OffsetSpec.latest() for name in names}
            while any(each.exception() for each in admin.list_offsets(ends).values()):
                time.sleep(0.05)

        admin, names = confluent.open_admin(address), [f"t{number}-{at}" for at in range(1000)]
        admin.list_topics(timeout=DEADLINE_S)
        answered = seconds(lambda: wait(admin.create_topics([NewTopic(n, 1, 1) for n in names])))
        served = answered + seconds(wait_until_served)
        time.sleep(SETTLE_S)
        wait(admin.delete_topics(names))
        time.sleep(SETTLE_S)
        return [answered, served]

    with (
        single_broker() as own,
        scratch() as directory,
        apache_kafka(directory, java.JAVA) as kafka,
    ):
        # The first round warms up the JVM.
        rounds = [(create(own, number), create(kafka, number)) for number in (-1, *ROUNDS)][1:]
    for at, label in enumerate(["the response", "all are served"]):
        compare(f"1,000 topics, s until {label}", [(a[at], b[at]) for a, b in rounds])


def join() -> None:
    def round_trips_per_s(member: Member) -> float:
        """Keeps one record in flight, so that the member cannot make up for a pause."""
        before, end = len(member.records), time.monotonic() + WINDOW_S
        while time.monotonic() < end:
            seen = len(member.records)
            producer.produce("t", b"x", partition=0)
            while len(member.records) == seen and time.monotonic() < end + DEADLINE_S:
                producer.poll(0.001)
        return (len(member.records) - before) / WINDOW_S

    with single_broker() as address:
        confluent.create_topic(address, "t", 4)
        producer, pairs = Producer({"bootstrap.servers": address}), []
        member = partial(Member, confluent.consume, address, "t", {"group.protocol": "consumer"})
        with member() as first:
            for _ in ROUNDS:
                wait_until_shared(first)
                alone = round_trips_per_s(first)
                with member() as second:
                    pairs.append((round_trips_per_s(first), alone))
                    assert second.partitions == {2, 3}
    compare("round trips per s while a member joins", pairs)


def failover() -> None:
    def pause_s() -> float:
        # This gives a restarted replica the time to catch up.
        consumer.wait_for_records(len(producer.records) + 200)
        leader = cluster.brokers[confluent.leader(cluster.bootstrap, "t")]
        leader.stop(SIGKILL)
        pause = seconds(lambda: consumer.wait_for_records(len(producer.records) + 2))
        leader.start()
        leader.wait_until_serving()
        return pause

    with scratch() as directory, closing(Cluster(directory)) as cluster:
        cluster.start_three_brokers()
        policy = {"palisade.majority.policy": "self-elect"}
        confluent.create_topic(cluster.bootstrap, "t", config=policy)
        with (
            Member(java.count, cluster.bootstrap, "t") as producer,
            Member(java.follow, cluster.bootstrap, "t") as consumer,
        ):
            report("s until Java resumes", [pause_s() for _ in ROUNDS])
            cluster.lose_majority()
            report("s until Java resumes, without the majority", [pause_s() for _ in ROUNDS])


def cleaning() -> None:
    def pass_time(address: str, log: Path, pattern: str, topic: str) -> float:
        """Returns the time of one pass from the broker's log."""

        def passes() -> list[str]:
            return re.findall(pattern, log.read_text())

        confluent.create_topic(address, topic)
        producer, admin = Producer({"bootstrap.servers": address}), confluent.open_admin(address)
        for _ in range(11):
            for key in random.sample(range(RECORDS), RECORDS):
                producer.produce(topic, bytes(1024), str(key))
            assert producer.flush(DEADLINE_S) == 0
        os.sync()
        # Kafka closes its segment only for a later record.
        for config in (
            {"segment.ms": "1"},
            {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"},
        ):
            time.sleep(1)
            producer.produce(topic, b"", "last")
            assert producer.flush(DEADLINE_S) == 0
            before = len(passes())
            confluent.result(admin.alter_configs([ConfigResource("topic", topic, config)]))
        wait_until("a pass has ended", lambda: len(passes()) > before, 120)
        confluent.result(admin.delete_topics([topic]))
        return float(passes()[before])

    ENVIRONMENT["PALISADE_LOG"], pairs = "info", []
    launcher = [*java.JAVA, "-Dorg.slf4j.simpleLogger.defaultLogLevel=info"]
    with scratch() as path, closing(Cluster(path)) as own, apache_kafka(path, launcher) as kafka:
        own.start_single_broker()
        for topic in (f"t{number}" for number in (-1, *ROUNDS)):
            own_ms = pass_time(own.bootstrap, path / "n1.log", r"pass has ended.*ms=(\d+)", topic)
            kafka_s = pass_time(
                kafka, path / "kafka.log", r"\d{3}\.\d MB of log processed in (\S+)", topic
            )
            megabytes = 11 * RECORDS * 1024 / 1e6
            pairs.append((megabytes / own_ms * 1000, megabytes / kafka_s))
    compare("cleaning, MB/s", pairs[1:])


def codecs() -> None:
    def fill(topic: str, codec: str) -> None:
        confluent.create_topic(address, topic)
        settings = {"bootstrap.servers": address, "compression.type": codec, "linger.ms": 1000}
        producer = Producer(settings)
        for _ in range(4):
            for _ in range(RECORDS):
                value = random.randbytes(64).hex() * 8
                producer.produce(topic, value, str(random.randrange(RECORDS * 4)))
            assert producer.flush(DEADLINE_S) == 0
        os.sync()

    def append_us() -> float:
        time.sleep(0.002)
        writer.produce("other", b"x")
        return seconds(partial(writer.flush, DEADLINE_S)) * 1e6

    def passes() -> int:
        return (path / "n1.log").read_text().count("pass has ended")

    def one_round(topic: str, codec: str) -> tuple[float, float]:
        """Returns the appends' p50 during a pass, and before it."""
        fill(topic, codec)
        alone, before = [append_us() for _ in range(200)], passes()
        config = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1"}
        confluent.result(admin.alter_configs([ConfigResource("topic", topic, config)]))
        samples, deadline = [], time.monotonic() + 120
        while passes() == before:
            samples.append((time.monotonic(), append_us()))
            assert time.monotonic() < deadline, "no pass has ended"
        pass_ms = re.findall(r"pass has ended.*ms=(\d+)", (path / "n1.log").read_text())[before]
        began = samples[-1][0] - int(pass_ms) / 1000
        confluent.result(admin.delete_topics([topic]))
        return statistics.median(us for at, us in samples if at >= began), statistics.median(alone)

    ENVIRONMENT["PALISADE_LOG"] = "info"
    with scratch() as path, closing(Cluster(path)) as cluster:
        cluster.start_single_broker()
        address = cluster.bootstrap
        confluent.create_topic(address, "other")
        admin = confluent.open_admin(address)
        writer = Producer({"bootstrap.servers": address, "linger.ms": 0})
        for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
            pairs = [one_round(f"{codec}{number}", codec) for number in ROUNDS]
            compare(f"append p50 during a pass, {codec}, us", pairs)


def backup() -> None:
    def one_round(partitions: int) -> list[tuple[float, float]]:
        def speed(script: str) -> float:
            run = partial(subprocess.check_output, script, shell=True, cwd=path, env=environment)
            return RECORDS * RECORD_BYTES / 1e6 / seconds(run)

        with scratch() as path, closing(Cluster(path)) as cluster:
            cluster.start_single_broker()
            environment = cluster.environment | {"PATH": f"{BINARIES.resolve()}:{os.defpath}"}
            line = "x" * RECORD_BYTES + "\n"
            (path / "input").write_text(line * RECORDS)
            cluster.palisade("stream", "create", "s", f"--partitions={partitions}")
            # Every partition has an owner when this returns.
            cluster.palisade("consume", "s")
            os.sync()
            produce, create = speed("palisade produce s <input"), speed("palisade backup create b")
            # Like a backup, the copy reads from the disk and syncs.
            copy = speed("dd if=input of=copy bs=16M iflag=direct conv=fsync status=none")
            restore = speed("palisade restore b --as restored")
            cluster.palisade("produce", "s", stdin=line * 1000)
            second = json.loads(
                cluster.palisade("backup", "create", str(path / "b"), "--stream=s", "--json")
            )
        return [(create, copy), (restore, produce), (second["written_bytes"], RECORD_BYTES * 1000)]

    for partitions in 1, 1000:
        rounds = [one_round(partitions) for _ in ROUNDS]
        for at, label in enumerate(["backup, MB/s", "restore, MB/s", "a second backup, bytes"]):
            compare(f"{label}, partitions: {partitions}", [each[at] for each in rounds])


if __name__ == "__main__":
    workloads = {
        work.__name__: work
        for work in (throughput, topics, join, failover, cleaning, codecs, backup)
    }
    for workload in sys.argv[2:] or ["topics", "join", "failover"]:
        workloads[workload]()
