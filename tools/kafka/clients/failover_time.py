"""Kills a partition's owner five times, and prints how long a default producer pauses."""

import statistics
import sys
import tempfile
from pathlib import Path
from signal import SIGKILL

from cluster import Cluster
from drivers import confluent
from steady_producer import SteadyProducer
from waiting import DEADLINE_S, wait_until

ROUNDS = 5
PARTITION = ("orders", 0)


def pause_s(cluster: Cluster, producer: SteadyProducer) -> float:
    def wait_for_progress(rounds: int) -> None:
        number = producer.rounds + rounds
        wait_until("the producer goes on", lambda: number in producer.acknowledged[PARTITION])

    # This gives a restarted replica the time to catch up.
    wait_for_progress(100)
    metadata = confluent.open_admin(cluster.bootstrap).list_topics(PARTITION[0], DEADLINE_S)
    leader = metadata.brokers[metadata.topics[PARTITION[0]].partitions[0].leader]
    owner = cluster.brokers[f"{leader.host}:{leader.port}"]
    producer.take_longest_pause_s()
    owner.stop(SIGKILL)
    wait_for_progress(1)
    pause = producer.take_longest_pause_s()
    owner.start()
    owner.wait_until_serving()
    return pause


def main() -> None:
    with tempfile.TemporaryDirectory(dir=sys.argv[1]) as directory:
        cluster = Cluster(Path(directory))
        try:
            cluster.start_three_brokers()
            confluent.create_topic(cluster.bootstrap, PARTITION[0], replication_factor=3)
            pauses = []
            for _ in range(ROUNDS):
                # librdkafka avoids a broker for up to 10 s after it has failed to reach it. An old
                # producer would wait that long for the broker that the last round has killed.
                with SteadyProducer(cluster.bootstrap, [PARTITION], is_idempotent=False) as each:
                    pauses.append(pause_s(cluster, each))
        finally:
            cluster.close()
    print(f"pause: {statistics.median(pauses):.2f} ({min(pauses):.2f}-{max(pauses):.2f}) s")


if __name__ == "__main__":
    main()
