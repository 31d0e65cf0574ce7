"""Compares the broker with Apache Kafka. `PALISADE_DIFFERENTIAL="FIRST COUNT"` sets the seeds."""

import os
import subprocess
from pathlib import Path

import pytest
from confluent_kafka.admin import ConfigResource, ResourceType

from apache_kafka import apache_kafka
from cluster import Cluster
from drivers import confluent, program

SEEDS = os.environ.get("PALISADE_DIFFERENTIAL", "0 4").split()
HISTORIES = os.environ.get("PALISADE_DIFFERENTIAL", "0 24").split()
FLAGS = "--kafka-auto-create-topics false --kafka-initial-rebalance-delay-ms 0"


@pytest.mark.timeout(300 + 30 * int(SEEDS[1]))
def test_answers_match_and_all_default_configs_are_accepted(
    unstarted: Cluster, tmp_path: Path
) -> None:
    unstarted.start_single_broker(FLAGS)
    with apache_kafka(tmp_path) as kafka:
        command = [str(program.BUILT / "bin/differential"), kafka, unstarted.bootstrap, *SEEDS]
        subprocess.run(command, check=True)

        admin, topic = (
            confluent.open_admin(kafka),
            ConfigResource(ResourceType.TOPIC, f"s{SEEDS[0]}-a"),
        )
        configs = confluent.result(admin.describe_configs([topic]))
    defaults = {name: each.value for name, each in configs.items() if each.value is not None}
    assert len(defaults) > 30
    confluent.create_topic(unstarted.bootstrap, "defaults", config=defaults)
    confluent.create_topic(unstarted.bootstrap, "plain")
    admin = confluent.open_admin(unstarted.bootstrap)
    own = confluent.result(admin.describe_configs([ConfigResource(ResourceType.TOPIC, "plain")]))
    assert own.keys() == defaults.keys() | {"palisade.majority.policy"}


@pytest.mark.alone
@pytest.mark.timeout(300 + 10 * int(HISTORIES[1]))
def test_outcomes_of_histories_match(unstarted: Cluster, tmp_path: Path) -> None:
    unstarted.start_single_broker(FLAGS)
    with apache_kafka(tmp_path) as kafka:
        command = [str(program.BUILT / "bin/outcomes"), kafka, unstarted.bootstrap, *HISTORIES]
        subprocess.run(command, check=True)
