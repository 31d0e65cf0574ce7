"""A producer that keeps sending while a test injects faults."""

import threading
import time
from functools import partial
from typing import Self

from confluent_kafka import KafkaError, Producer

from waiting import DEADLINE_S

ROUND_S = 0.02
Partition = tuple[str, int]


class SteadyProducer:
    """In each round, sends the round's number to every partition."""

    def __init__(
        self, bootstrap: str, partitions: list[Partition], is_idempotent: bool = True
    ) -> None:
        self.rounds = 0
        self.acknowledged: dict[Partition, list[int]] = {each: [] for each in partitions}
        self.errors: list[KafkaError] = []
        self._acknowledged_at: dict[Partition, float] = {}
        self._pause_s_max = 0.0
        self._producer = Producer(
            {"bootstrap.servers": bootstrap, "enable.idempotence": is_idempotent}
        )
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join()
        unanswered = self._producer.flush(DEADLINE_S)
        assert not self.errors, self.errors[:5]
        assert unanswered == 0, f"{unanswered} records have no answer"

    def take_longest_pause_s(self) -> float:
        """Returns the longest gap between a partition's acknowledgements since the last call."""
        pause_s, self._pause_s_max = self._pause_s_max, 0.0
        return pause_s

    def _run(self) -> None:
        while not self._stopping.wait(ROUND_S):
            for topic, index in self.acknowledged:
                report = partial(self._on_delivery, (topic, index), self.rounds)
                self._producer.produce(topic, str(self.rounds), partition=index, on_delivery=report)
            self.rounds += 1
            self._producer.poll(0)

    def _on_delivery(
        self, partition: Partition, number: int, error: KafkaError | None, _: object
    ) -> None:
        if error:
            self.errors.append(error)
            return
        now = time.monotonic()
        self._pause_s_max = max(self._pause_s_max, now - self._acknowledged_at.get(partition, now))
        self._acknowledged_at[partition] = now
        self.acknowledged[partition].append(number)
