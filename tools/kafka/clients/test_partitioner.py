"""`palisade produce --partitioner` places keys as Kafka's clients do."""

import subprocess

import pytest

from cluster import Cluster
from drivers import confluent, program


@pytest.mark.parametrize(
    ("own", "other"), [("murmur2", "murmur2_random"), ("crc32", "consistent_random")]
)
def test_key_goes_to_one_partition_through_both_ports(
    own: str, other: str, broker: Cluster, name: str
) -> None:
    confluent.create_topic(broker.bootstrap, name, 7)
    lines = "".join(f"{'é' * (number % 5)}{number}:{number}\n" for number in range(100))

    broker.palisade("produce", name, "--partitioner", own, "--key-separator", ":", stdin=lines)
    broker.palisade("produce", name, "--partitioner", own, "--key", "5", stdin="5")
    program.run(
        ["kcat", "-b", broker.bootstrap, "-P", "-t", name, "-K:", "-X", f"partitioner={other}"],
        lines,
    )

    records = confluent.read_log(broker.bootstrap, name, 7)
    assert (len(records), len({(each.value, each.partition) for each in records})) == (201, 100)


@pytest.mark.parametrize("keys", ["--key-separator=:", "--key=a"])
def test_keyed_input_for_a_topic_needs_a_partitioner(keys: str, broker: Cluster, name: str) -> None:
    confluent.create_topic(broker.bootstrap, name, 2)

    with pytest.raises(subprocess.CalledProcessError) as refused:
        broker.palisade("produce", name, keys, stdin="a:1")

    assert refused.value.returncode == 3
    assert broker.palisade("consume", name) == ""
