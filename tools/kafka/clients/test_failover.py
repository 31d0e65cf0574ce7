"""One producer and one group run through a series of faults on three brokers."""

import time
from collections.abc import Callable
from signal import SIGKILL, SIGTERM

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.cimpl import NewTopic

from checker import find_violations
from cluster import Cluster, Process
from drivers import confluent
from member import Member, wait_until_shared
from records import Record
from steady_producer import ROUND_S, Partition, SteadyProducer
from waiting import wait_until

# The group reads the first topic, and has the same name.
TOPIC, SELF_ELECT_TOPIC = "orders", "elected"
PARTITIONS = [(TOPIC, index) for index in range(6)]
SELF_ELECT_PARTITION = (SELF_ELECT_TOPIC, 0)
# A rebalance may wait for a member's session to expire, which takes 45 s by default.
RECOVERY_S = 60
# The default lease lasts 4 s. Progress before its end would prove nothing about a lost majority.
ROUNDS_BEYOND_LEASE = int(5 / ROUND_S)


def numbers(records: list[Record], partition: int) -> list[int]:
    return [int(record.value or "") for record in records if record.partition == partition]


class Scenario:
    """The faults. Each method returns once the clients have made progress after its fault."""

    def __init__(
        self,
        cluster: Cluster,
        producer: SteadyProducer,
        members: list[Member],
        report: Callable[[str, object], None],
    ) -> None:
        self._cluster = cluster
        self._producer = producer
        self._members = members
        self._report = report

    def kill_and_restart(self, role: str, broker: Process) -> None:
        broker.stop(SIGKILL)
        self.expect_progress(f"killed {role}")
        broker.start()
        broker.wait_until_serving()
        self.expect_progress(f"restarted {role}")

    def restart_each_broker(self) -> None:
        for broker in self._cluster.brokers.values():
            assert broker.stop(SIGTERM) == 0
            broker.start()
            broker.wait_until_serving()
            self.expect_progress(f"rolling restart of {broker.data.name}")

    def lose_majority(self) -> None:
        self._cluster.lose_majority()
        self.expect_progress("lost majority", ROUNDS_BEYOND_LEASE)

        admin = confluent.open_admin(self._cluster.bootstrap)
        sent = self._producer.rounds
        wait_until(
            "the group commits without a majority",
            lambda: sum(o > sent for o in confluent.committed_offsets(admin, TOPIC).values()) == 6,
        )

        started = time.monotonic()
        with pytest.raises(KafkaException, match="live.*needed") as refusal:
            confluent.result(admin.create_topics([NewTopic("refused", 1)]))
        assert time.monotonic() - started < 2
        assert refusal.value.args[0].code() == KafkaError.REQUEST_TIMED_OUT

    def kill_self_elect_owner_and_restore_majority(self) -> None:
        # The broker's partitions of the other topic, and perhaps the group, wait for the majority.
        owner = self.owner(SELF_ELECT_TOPIC)
        owner.stop(SIGKILL)
        number = self._producer.rounds + 1
        self._wait_for_acknowledgement("self-election", [SELF_ELECT_PARTITION], number)
        assert number in numbers(confluent.read_log(self._cluster.bootstrap, SELF_ELECT_TOPIC), 0)

        for process in *self._cluster.voters[1:], owner:
            process.start()
        owner.wait_until_serving()
        wait_until("the majority is back", self._cluster.has_majority)
        self.expect_progress("return of the majority")
        confluent.create_topic(self._cluster.bootstrap, "admitted")

    def owner(self, topic: str) -> Process:
        return self._cluster.brokers[confluent.leader(self._cluster.bootstrap, topic)]

    def coordinator(self) -> Process:
        admin = confluent.open_admin(self._cluster.bootstrap)
        broker = confluent.result(admin.describe_consumer_groups([TOPIC])).coordinator
        return self._cluster.brokers[f"{broker.host}:{broker.port}"]

    def expect_progress(self, event: str, rounds: int = 10) -> None:
        """Waits until a round that is not yet sent is acknowledged and consumed everywhere."""
        number = self._producer.rounds + rounds
        self._wait_for_acknowledgement(event, [*PARTITIONS, SELF_ELECT_PARTITION], number)
        self.wait_until_consumed(event, number)

    def wait_until_consumed(self, event: str, number: int) -> None:
        def partitions() -> set[int]:
            return {r.partition for m in self._members for r in m.records if r.value == str(number)}

        wait_until(f"the group reads on ({event})", lambda: len(partitions()) == 6, RECOVERY_S)

    def _wait_for_acknowledgement(
        self, event: str, partitions: list[Partition], number: int
    ) -> None:
        def is_acknowledged() -> bool:
            assert not self._producer.errors, f"the producer has failed ({event})"
            return all(number in self._producer.acknowledged[each] for each in partitions)

        wait_until(f"the producer goes on ({event})", is_acknowledged, RECOVERY_S)
        pause = f"{self._producer.take_longest_pause_s():.2f} s"
        self._report(f"longest producer pause, {event}", pause)
        print(f"{time.strftime('%X')} {event}: the producer goes on after {pause}")


@pytest.mark.timeout(300)
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_acknowledged_records_survive_faults_once_and_in_order(
    protocol: str, cluster: Cluster, record_property: Callable[[str, object], None]
) -> None:
    bootstrap = cluster.bootstrap
    settled = {"palisade.majority.policy": "serve-settled"}
    confluent.create_topic(bootstrap, TOPIC, 6, replication_factor=3, config=settled)
    policy = {"palisade.majority.policy": "self-elect"}
    confluent.create_topic(bootstrap, SELF_ELECT_TOPIC, replication_factor=3, config=policy)

    with (
        Member(confluent.consume, bootstrap, TOPIC, {"group.protocol": protocol}) as first,
        Member(confluent.consume, bootstrap, TOPIC, {"group.protocol": protocol}) as second,
    ):
        wait_until_shared(first, second, partitions=6)
        with SteadyProducer(bootstrap, [*PARTITIONS, SELF_ELECT_PARTITION]) as producer:
            scenario = Scenario(cluster, producer, [first, second], record_property)
            scenario.expect_progress("no fault")
            scenario.kill_and_restart("owner", scenario.owner(TOPIC))
            scenario.kill_and_restart("coordinator", scenario.coordinator())
            scenario.restart_each_broker()
            scenario.lose_majority()
            scenario.kill_self_elect_owner_and_restore_majority()
        scenario.wait_until_consumed("the end", producer.rounds - 1)

    logs = {
        TOPIC: confluent.read_log(bootstrap, TOPIC, 6),
        SELF_ELECT_TOPIC: confluent.read_log(bootstrap, SELF_ELECT_TOPIC),
    }
    for (topic, index), acknowledged in producer.acknowledged.items():
        assert find_violations(acknowledged, numbers(logs[topic], index)) == [], (topic, index)
    # A group delivers at least once, so the members may have seen a record twice.
    assert {*first.records, *second.records} == {*logs[TOPIC]}
