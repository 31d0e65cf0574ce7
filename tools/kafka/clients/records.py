"""Records in a form that is the same for every client."""

from collections.abc import Iterable
from typing import Any, NamedTuple


class Record(NamedTuple):
    """A record. A producer ignores `offset`, which is where the test expects the record."""

    partition: int
    offset: int
    key: str | None
    value: str | None
    headers: tuple[tuple[str, str], ...] = ()

    @classmethod
    def decode(cls, partition: int, offset: int, key: Any, value: Any, headers: Any) -> "Record":
        key, value = (None if field is None else field.decode() for field in (key, value))
        pairs = tuple((name, content.decode()) for name, content in headers or ())
        return cls(partition, offset, key, value, pairs)

    def encode(self) -> dict[str, Any]:
        """Returns the keyword arguments that all three Python producers take."""
        return {
            "partition": self.partition,
            "key": None if self.key is None else self.key.encode(),
            "value": None if self.value is None else self.value.encode(),
            "headers": [(name, content.encode()) for name, content in self.headers],
        }


def numbered(offsets: Iterable[int], partitions: Iterable[int] = range(4)) -> list[Record]:
    return [Record(p, o, f"key {o}", f"value {p}/{o}") for p in partitions for o in offsets]
