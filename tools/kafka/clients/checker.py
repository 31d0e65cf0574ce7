"""Compares a partition's log with the acknowledgements that its producer has received."""

from collections import Counter
from itertools import pairwise


def find_violations(acknowledged: list[int], log: list[int]) -> list[str]:
    """Takes the records' numbers, which rise in the order of sending.

    A record that was never acknowledged may be in the log, but only once and in its place.
    """
    counts = Counter(log)
    return (
        [f"{number} is lost" for number in acknowledged if number not in counts]
        + [f"{number} is duplicated" for number, count in counts.items() if count > 1]
        + [f"{later} follows {earlier}" for earlier, later in pairwise(counts) if later < earlier]
    )
