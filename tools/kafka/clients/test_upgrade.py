"""Clients stay connected through a rolling upgrade from the binaries in `PALISADE_EARLIER_BIN`."""

import os
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from signal import SIGTERM

import pytest

from checker import find_violations
from cluster import BINARIES, Cluster
from drivers import aio_kafka, confluent, franz, java, kafka_go, kafka_python, sarama
from member import Member
from released_client import ReleasedClient
from steady_producer import SteadyProducer
from waiting import wait_until


@pytest.mark.timeout(600)
def test_clients_lose_nothing_in_a_rolling_upgrade(tmp_path: Path) -> None:
    def wait_for_progress() -> None:
        counted = len(counter.records) + 50
        wait_until("the Java producer goes on", lambda: len(counter.records) > counted, 90)
        wanted = {(0, str(counted)), (1, str(producer.rounds))}

        def has_read(member: Member) -> bool:
            return wanted <= {(record.partition, record.value) for record in member.records}

        for member in members:
            wait_until(f"{member.group} has read {wanted}", partial(has_read, member), 90)
        rounds = released.rounds + 2

        def has_gone_on() -> bool:
            released.check()
            return released.rounds >= rounds

        wait_until("the released command goes on", has_gone_on, 90)

    def change_metadata(name: str) -> None:
        """The commands of both builds create, use and delete a stream, whichever voter leads."""
        released.run(f"stream create {name}-old")
        cluster.palisade("stream", "create", f"{name}-new", "--deadline", "25s")
        released.run(f"produce {name}-new", "old\n")
        cluster.palisade("produce", f"{name}-old", "--deadline", "25s", stdin="new\n")
        assert released.run(f"consume {name}-old") == "new\n"
        assert cluster.palisade("consume", f"{name}-new", "--deadline", "25s") == "old\n"
        released.run(f"stream delete {name}-new")
        cluster.palisade("stream", "delete", f"{name}-old", "--deadline", "25s")

    earlier = Path(os.environ["PALISADE_EARLIER_BIN"])
    with closing(Cluster(tmp_path, earlier)) as cluster, ExitStack() as clients:
        clients.callback(cluster.print_logs)
        cluster.start_three_brokers()
        released = clients.enter_context(ReleasedClient(earlier, cluster))
        confluent.create_topic(cluster.bootstrap, "t", 2, replication_factor=3)
        counter = clients.enter_context(Member(java.count, cluster.bootstrap, "t"))
        producer = clients.enter_context(SteadyProducer(cluster.bootstrap, [("t", 1)]))
        members: list[Member] = []
        for client in java, franz, confluent, kafka_python, aio_kafka, sarama, kafka_go:
            member = Member(client.consume, cluster.bootstrap, "t")
            member.group = client.__name__
            members.append(clients.enter_context(member))
        wait_for_progress()

        for process in *cluster.voters, *cluster.brokers.values():
            assert process.stop(SIGTERM) == 0
            process.program = BINARIES / process.program.name
            process.start()
            if process not in cluster.voters:
                process.wait_until_serving()
            wait_until("the majority is held", cluster.has_majority)
            wait_for_progress()
            change_metadata(process.data.name)

        rounds = list(range(released.rounds))
        for stream in "plain", "atomic":
            numbers = [int(line) for line in released.run(f"consume {stream}").split()]
            assert find_violations(rounds, numbers) == [], stream
        jobs = released.run(f"queue work jobs --max {len(rounds)} -- xargs")
        assert sorted(int(job) for job in jobs.split()) == rounds

        acknowledged = [list(range(len(counter.records))), list(producer.acknowledged["t", 1])]
        log = confluent.read_log(cluster.bootstrap, "t", 2)
        wait_for_progress()

    for index, numbers in enumerate(acknowledged):
        stored = [int(record.value or "") for record in log if record.partition == index]
        assert find_violations(numbers, stored) == []
    for member in members:
        assert {*log} - {*member.records} == set(), member.group
