"""One producer commits many transactions, or a wide one.

`PALISADE_TRANSACTIONS=70000` makes the producer's epoch overflow twice, and
`PALISADE_PARTITIONS=100000` spans the largest topic.
"""

import json
import os
import subprocess

import pytest
from confluent_kafka.cimpl import NewTopic

from cluster import Cluster
from drivers import confluent, franz, java
from records import Record

TRANSACTIONS = int(os.environ.get("PALISADE_TRANSACTIONS", "200"))
PARTITIONS = int(os.environ.get("PALISADE_PARTITIONS", "200"))
LIMIT_S = 300 + max(TRANSACTIONS, PARTITIONS) // 30

pytestmark = pytest.mark.timeout(LIMIT_S)


def test_java_producer_commits_many_transactions(broker: Cluster, topic: str) -> None:
    command = [*java.PROGRAM, "commit", broker.bootstrap, topic, str(TRANSACTIONS)]

    subprocess.run(command, check=True)

    # A new producer starts only once the last transaction of its id has ended everywhere.
    confluent.open_transactional(broker.bootstrap, topic)
    expected = [Record(0, 2 * number, None, str(number)) for number in range(TRANSACTIONS)]
    assert confluent.read_committed(broker.bootstrap, topic) == expected


# The Java producer copies its map of partitions for each new one, which takes too long here.
def test_transaction_spans_many_partitions(unstarted: Cluster) -> None:
    unstarted.start_single_broker()
    admin = confluent.open_admin(unstarted.bootstrap)
    admin.create_topics([NewTopic("t", PARTITIONS)], request_timeout=LIMIT_S // 2)["t"].result()
    records = [Record(index, 0, None, "wide") for index in range(PARTITIONS)]
    command = [*franz.PROGRAM, "commit", unstarted.bootstrap, "t"]

    lines = subprocess.check_output(command, input=json.dumps(records), text=True).splitlines()

    read = [Record(*json.loads(line.removeprefix("record "))[:4]) for line in lines]
    assert sorted(read) == records
