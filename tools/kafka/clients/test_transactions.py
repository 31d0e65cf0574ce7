"""Each client writes and reads transactions, and a zombie is fenced."""

import os
import subprocess
from collections.abc import Callable
from types import ModuleType

import pytest
from confluent_kafka import KafkaError, KafkaException

from cluster import Cluster
from drivers import (
    aio_kafka,
    confluent,
    franz,
    java,
    kafka_go,
    kafka_python,
    kafkajs,
    kcat,
    program,
    sarama,
)
from member import Member
from records import Record
from waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.timeout(300)

# Each end of a transaction takes an offset.
KEYS = ["abort", "commit", "abort", "abort", "commit", "abort"]
RECORDS = [Record(0, 2 * number, key, str(number)) for number, key in enumerate(KEYS)]
COMMITTED = [record for record in RECORDS if record.key == "commit"]


@pytest.mark.parametrize(
    ("writer", "reader"),
    [
        *((each, each) for each in (kafkajs, confluent, kafka_python, aio_kafka, java, sarama)),
        *((confluent, each) for each in (kcat, franz, kafka_go)),
    ],
)
def test_only_committed_records_and_offsets_show(
    writer: ModuleType, reader: ModuleType, broker: Cluster, topic: str
) -> None:
    member = Member(reader.consume, broker.bootstrap, topic)
    member.reads_committed = True
    plain = Record(0, 2 * len(RECORDS), "plain", "after the last abort")
    admin = confluent.open_admin(broker.bootstrap)

    writer.transact(broker.bootstrap, topic, RECORDS)

    with member:
        member.wait_for_records(len(COMMITTED))
        # It waits for the last end, which follows the response to the abort.
        confluent.open_transactional(broker.bootstrap, topic)
        confluent.produce(broker.bootstrap, topic, [plain])
        wait_until("the plain record arrives", lambda: plain in member.records)
    # As on Kafka, kafka-go delivers a control batch as a record.
    received = [it for it in member.records if reader is not kafka_go or it.key != "\0\0\0\1"]
    assert received == [*COMMITTED, plain]
    assert confluent.committed_offsets(admin, f"{topic}-progress") == {0: COMMITTED[-1].offset}


def test_kcat_commits_its_input(broker: Cluster, topic: str) -> None:
    records = [Record(0, offset, "key", "value") for offset in range(3)]

    kcat.produce(broker.bootstrap, topic, records, {"transactional.id": topic})

    wait_until("it shows", lambda: confluent.read_committed(broker.bootstrap, topic) == records)


def fence_with_confluent(bootstrap: str, topic: str, records: list[Record]) -> None:
    zombie = confluent.open_transactional(bootstrap, topic, {"batch.num.messages": 1})
    confluent.begin(zombie, topic, records)

    successor = confluent.open_transactional(bootstrap, topic)
    with pytest.raises(KafkaException) as refusal:
        zombie.commit_transaction(DEADLINE_S)
    assert refusal.value.args[0].code() == KafkaError._FENCED
    confluent.begin(successor, topic, [Record(0, 0, None, "successor")])
    successor.commit_transaction(DEADLINE_S)


@pytest.mark.parametrize(
    ("fence", "reader"), [(fence_with_confluent, confluent), (kafkajs.fence, kafkajs)]
)
def test_zombie_is_fenced_and_readers_pass_its_long_transaction(
    fence: Callable[..., None], reader: ModuleType, broker: Cluster, name: str
) -> None:
    # These are more batches than a search for the last record passes, and more bytes than a fetch.
    aborted = [Record(0, offset, None, "zombie" * 2000) for offset in range(300)]
    confluent.create_topic(broker.bootstrap, name)

    fence(broker.bootstrap, name, aborted)

    with Member(reader.consume, broker.bootstrap, name) as member:
        assert member.wait_for_records(1) == [Record(0, len(aborted) + 1, None, "successor")]
    assert broker.stored_offsets(name) == [len(aborted) + 1]


@pytest.mark.timeout(900)
def test_transactional_etl_of_franz_go_passes_without_a_skip(cluster: Cluster) -> None:
    settings = {
        "KGO_SEEDS": cluster.bootstrap,
        "KGO_TEST_RF": "3",
        "KGO_TEST_RECORDS": os.environ.get("KGO_TEST_RECORDS", "20000"),
        "KGO_LOG_LEVEL": "none",
    }
    command = [str(program.BUILT / "bin/kgo.test"), "-test.v", "-test.run=^TestTxnEtl$"]

    run = subprocess.run(command, env=settings, stdout=subprocess.PIPE, text=True, check=False)

    assert (run.returncode, "--- SKIP" in run.stdout) == (0, False), run.stdout
    assert "--- PASS: TestTxnEtl/" in run.stdout
