"""Kafka Streams restores its state from a compacted changelog."""

from pathlib import Path
from signal import SIGKILL

import pytest

from cluster import Cluster
from drivers import confluent, java
from member import Member
from records import Record
from waiting import wait_until

CHANGELOG = "words-counts-changelog"
POLICY = {"palisade.majority.policy": "self-elect"}
SETTINGS = {
    "statestore.cache.max.bytes": 0,
    "session.timeout.ms": 6000,
    "topic.max.compaction.lag.ms": 1,
    "topic.palisade.majority.policy": "self-elect",
}


@pytest.mark.timeout(400)
def test_counts_survive_a_lost_directory_owner_and_majority(
    cluster: Cluster, tmp_path: Path
) -> None:
    def count(directory: str) -> dict:
        confluent.produce(bootstrap, "words", [Record(0, 0, None, "to be or not to be")] * 50)
        settings = SETTINGS | {"state.dir": tmp_path / directory}
        with Member(java.count_words, bootstrap, "words", settings) as counter:
            wait_until("all are counted", lambda: len(counter.records) >= 300, 90)
        wait_until("it is clean", lambda: len(cluster.stored_offsets(CHANGELOG)) == 4, 60)
        return {record.key: record.value for record in counter.records}

    bootstrap = cluster.bootstrap
    confluent.create_topic(bootstrap, "words", config=POLICY)
    assert count("first") == {"to": "100", "be": "100", "or": "50", "not": "50"}

    owner = cluster.brokers[confluent.leader(bootstrap, CHANGELOG)]
    cluster.lose_majority()
    owner.stop(SIGKILL)

    assert count("second") == {"to": "200", "be": "200", "or": "100", "not": "100"}
