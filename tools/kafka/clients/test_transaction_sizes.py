"""One Java producer commits many transactions, or a wide one.

`PALISADE_TRANSACTIONS=70000` makes the producer's epoch overflow twice, and
`PALISADE_PARTITIONS=100000` spans the largest topic.
"""

import json
import os
import subprocess

import pytest
from confluent_kafka.cimpl import NewTopic

from cluster import BINARIES, Cluster
from drivers import confluent, java

TRANSACTIONS = int(os.environ.get("PALISADE_TRANSACTIONS", "200"))
PARTITIONS = int(os.environ.get("PALISADE_PARTITIONS", "200"))
LIMIT_S = 300 + max(TRANSACTIONS, PARTITIONS) // 30


@pytest.mark.timeout(LIMIT_S)
@pytest.mark.parametrize(
    ("transactions", "partitions"), [(TRANSACTIONS, 1), (1, PARTITIONS)], ids=["many", "wide"]
)
def test_every_record_is_committed_once(
    transactions: int, partitions: int, unstarted: Cluster
) -> None:
    unstarted.start_single_broker()
    admin = confluent.open_admin(unstarted.bootstrap)
    topics = [NewTopic("t", partitions)]
    admin.create_topics(topics, request_timeout=LIMIT_S // 2)["t"].result()

    # The second run starts its producer, which waits until the last transaction has ended.
    for count in transactions, 0:
        arguments = ["commit", unstarted.bootstrap, "t", str(count), str(partitions)]
        subprocess.run([*java.PROGRAM, *arguments], check=True)

    command = [str(BINARIES / "palisade"), "consume", "t", "--json"]
    lines = subprocess.check_output(command, env=unstarted.environment).splitlines()
    stored = sorted(
        (each["partition"], each["offset"], each["record"]) for each in map(json.loads, lines)
    )
    assert stored == [(p, 2 * n, str(n)) for p in range(partitions) for n in range(transactions)]
