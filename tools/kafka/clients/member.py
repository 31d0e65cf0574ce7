"""A member of a consumer group that runs in the background, and what it has received so far."""

import threading
from collections.abc import Callable, Iterable
from typing import Any, Self

from records import Record
from waiting import DEADLINE_S, wait_until


class Member:
    """Runs a driver's `consume` in a thread. The end of the `with` block closes the consumer."""

    def __init__(
        self, consume: Callable[..., None], bootstrap: str, name: str, *settings: dict[str, Any]
    ) -> None:
        self.bootstrap = bootstrap
        self.topic = self.group = name
        self.reads_committed = False
        self.records: list[Record] = []
        self.assignments: list[set[int]] = [set()]
        self.stopping = threading.Event()
        self._driver = consume.__module__
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._run, args=(consume, *settings), daemon=True)

    def _run(self, consume: Callable[..., None], *settings: dict[str, Any]) -> None:
        try:
            consume(self, *settings)
        except Exception as error:  # noqa: BLE001 (`__exit__` raises it in the test's thread)
            self._error = error

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self._thread.join(DEADLINE_S)
        if self._error:
            raise self._error
        assert not self._thread.is_alive(), "the consumer did not close"

    @property
    def partitions(self) -> set[int]:
        return self.assignments[-1]

    @property
    def isolation(self) -> str:
        """Returns the level for a client that reads uncommitted records by default."""
        return "read_committed" if self.reads_committed else "read_uncommitted"

    def note_assignment(self, partitions: Iterable[int]) -> None:
        if (assignment := set(partitions)) != self.partitions:
            self.assignments.append(assignment)

    def wait_for_records(self, count: int) -> list[Record]:
        """Returns all records by partition, and within a partition in the order of arrival."""
        try:
            wait_until(f"{count} records have arrived", lambda: len(self.records) >= count)
        except AssertionError as error:
            last = [(record.partition, record.offset) for record in self.records[-30:]]
            error.add_note(f"{self._driver} was assigned {self.assignments}")
            error.add_note(f"it has {len(self.records)} records, the last at {last}")
            raise
        return sorted(self.records, key=lambda record: record.partition)


def wait_until_shared(*members: Member, partitions: int = 4) -> None:
    def is_shared() -> bool:
        shares = [member.partitions for member in members]
        return all(shares) and sorted(p for share in shares for p in share) == [*range(partitions)]

    wait_until(f"{len(members)} members share the partitions", is_shared)
