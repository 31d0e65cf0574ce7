"""Kafka clients and the `palisade` command see the same records and groups."""

import json

import pytest

from cluster import Cluster
from drivers import confluent
from member import Member
from records import Record, numbered

# The values repeat themselves, because producers skip compression that saves nothing.
RECORDS = [Record(0, n, f"key {n}", str(n) * 500, (("trace", "1"),)) for n in range(5)]


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_palisade_consume_prints_kafka_records(codec: str, broker: Cluster, topic: str) -> None:
    confluent.produce(broker.bootstrap, topic, RECORDS, {"compression.codec": codec})

    lines = map(json.loads, broker.palisade("consume", topic, "--json").splitlines())

    assert [(line["offset"], line["key"], line["record"], line["headers"]) for line in lines] == [
        (r.offset, r.key, r.value, [{"name": "trace", "value": "1"}]) for r in RECORDS
    ]


@pytest.mark.parametrize("codec", ["none", "lz4", "zstd"])
def test_kafka_client_fetches_palisade_records(codec: str, broker: Cluster, name: str) -> None:
    broker.palisade("stream", "create", name)
    flags = ["--key-separator", ":", "--header", "trace=1", "--compression", codec]

    broker.palisade("produce", name, *flags, stdin="".join(f"{r.key}:{r.value}\n" for r in RECORDS))

    assert confluent.read_log(broker.bootstrap, name) == RECORDS


def test_palisade_group_show_prints_kafka_offsets(broker: Cluster, topic: str) -> None:
    confluent.produce(broker.bootstrap, topic, numbered(range(3)))
    with Member(confluent.consume, broker.bootstrap, topic) as member:
        member.wait_for_records(12)

    shown = json.loads(broker.palisade("group", "show", member.group, "--stream", topic, "--json"))

    assert [(each["position"], each["lag"]) for each in shown["partitions"]] == [(3, 0)] * 4
