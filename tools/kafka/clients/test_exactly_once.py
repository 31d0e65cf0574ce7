"""Kafka's copier and Kafka Streams deliver each input once, through a series of faults.

`PALISADE_FAULT_ROUNDS` sets how often a coordinator is killed and the clients are paused.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from signal import SIGCONT, SIGKILL, SIGSTOP

import pytest

from cluster import Cluster, Process
from drivers import confluent, java, program
from member import Member
from records import Record
from steady_producer import SteadyProducer
from waiting import wait_until

ROUNDS = int(os.environ.get("PALISADE_FAULT_ROUNDS", "1"))
RECOVERY_S = 180
POLICY = {"palisade.majority.policy": "self-elect"}
# The copier exits at the end of its input, so it gets more than it can copy during the faults.
ORIGINALS = [Record(0, offset, None, str(offset)) for offset in range(50_000 * ROUNDS)]
# Each word is sent once to each partition.
WORD_PARTITIONS = 2
CHANGELOG = "words-counts-changelog"
STREAMS = {
    "processing.guarantee": "exactly_once_v2",
    "output.topic": "counts",
    "statestore.cache.max.bytes": 0,
    "session.timeout.ms": 6000,
    "acceptable.recovery.lag": 1_000_000,
    "topic.max.compaction.lag.ms": 1000,
    "topic.palisade.majority.policy": "self-elect",
}


class Clients:
    """Starts the Java programs. Each has a log beside those of the brokers."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._bootstrap = cluster.bootstrap
        self._directory = directory
        self._children: list[subprocess.Popen[bytes]] = []

    def start_copier(self, transaction_size: int) -> subprocess.Popen[bytes]:
        flags = f"--broker-list {self._bootstrap} --input-topic originals --input-partition 0"
        flags += " --output-topic copies --transactional-id copier --consumer-group copier"
        flags += f" --transaction-size {transaction_size} --enable-random-aborts"
        return self._start("org.apache.kafka.tools.TransactionalMessageCopier", *flags.split())

    def start_counter(self) -> subprocess.Popen[bytes]:
        settings = STREAMS | {"state.dir": self._directory / f"state-{len(self._children)}"}
        pairs = [f"{name}={value}" for name, value in settings.items()]
        return self._start("WordCount", self._bootstrap, "words", *pairs)

    def _start(self, *arguments: str) -> subprocess.Popen[bytes]:
        command = [*java.BRIEF_JAVA, *arguments]
        with (self._directory / f"client-{len(self._children)}.log").open("w") as log:
            self._children.append(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=log))
        return self._children[-1]

    def close(self) -> None:
        for child in self._children:
            child.kill()
            child.wait()
        for log in sorted(self._directory.glob("*.log")):
            print(f"--- the end of {log}", *log.read_text().splitlines()[-40:], sep="\n")


@pytest.fixture
def clients(cluster: Cluster, tmp_path: Path) -> Iterator[Clients]:
    with closing(Clients(cluster, tmp_path)) as clients:
        yield clients


def coordinator_of_copier(cluster: Cluster) -> Process:
    tool = [*java.BRIEF_JAVA, "org.apache.kafka.tools.TransactionsCommand"]
    flags = f"--bootstrap-server {cluster.bootstrap} describe --transactional-id copier"
    number = int(program.run([*tool, *flags.split()]).splitlines()[1].split()[0])
    broker = confluent.open_admin(cluster.bootstrap).list_topics().brokers[number]
    return cluster.brokers[f"{broker.host}:{broker.port}"]


@pytest.mark.timeout(600 + 300 * ROUNDS)
def test_each_input_is_delivered_once(cluster: Cluster, clients: Clients) -> None:
    def has_counted(word: int) -> bool:
        return any(each[2:4] == (str(word), str(WORD_PARTITIONS)) for each in counts.records)

    def expect_progress(event: str) -> None:
        word, copied = feeder.rounds, len(copies.records)
        wait_until(f"Streams goes on ({event})", lambda: has_counted(word), RECOVERY_S)
        # Some of these may have been committed before the event.
        wanted = min(copied + 20, len(ORIGINALS))
        wait_until(
            f"the copier goes on ({event})", lambda: len(copies.records) >= wanted, RECOVERY_S
        )

    bootstrap = cluster.bootstrap
    for topic in "originals", "copies", "counts":
        confluent.create_topic(bootstrap, topic, config=POLICY)
    confluent.create_topic(bootstrap, "words", WORD_PARTITIONS, config=POLICY)
    settings = {"enable.idempotence": True, "queue.buffering.max.messages": len(ORIGINALS)}
    confluent.produce(bootstrap, "originals", ORIGINALS, settings)
    copier, counter = clients.start_copier(transaction_size=1), clients.start_counter()

    with (
        Member(confluent.follow, bootstrap, "copies") as copies,
        Member(confluent.follow, bootstrap, "counts") as counts,
    ):
        with SteadyProducer(bootstrap, [("words", p) for p in range(WORD_PARTITIONS)]) as feeder:
            expect_progress("no fault")
            cluster.lose_majority()
            expect_progress("lost majority")
            for _ in range(ROUNDS):
                coordinator = coordinator_of_copier(cluster)
                coordinator.stop(SIGKILL)
                expect_progress("killed coordinator")
                coordinator.start()
                coordinator.wait_until_serving()

                zombie_copier, zombie_counter = copier, counter
                for zombie in zombie_copier, zombie_counter:
                    zombie.send_signal(SIGSTOP)
                copier, counter = clients.start_copier(transaction_size=1), clients.start_counter()
                expect_progress("paused clients")
                for zombie in zombie_copier, zombie_counter:
                    zombie.send_signal(SIGCONT)
                zombie_copier.wait(RECOVERY_S)
                expect_progress("resumed clients")
                zombie_counter.terminate()

        copier.kill()
        assert clients.start_copier(transaction_size=10_000).wait(RECOVERY_S) == 0
        words = range(feeder.rounds)
        expected = [(str(word), str(n + 1)) for word in words for n in range(WORD_PARTITIONS)]
        wait_until("all are counted", lambda: len(counts.records) >= len(expected), RECOVERY_S)
        copies.wait_for_records(len(ORIGINALS))

    assert [record.value for record in copies.records] == [record.value for record in ORIGINALS]
    assert sorted((record.key, record.value) for record in counts.records) == sorted(expected)
    wait_until(
        "the store's changelog is compacted",
        lambda: len(confluent.read_committed(bootstrap, CHANGELOG, WORD_PARTITIONS)) == len(words),
        RECOVERY_S,
    )
