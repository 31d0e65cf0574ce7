"""Waits for conditions. A deadline only ends a test that would otherwise hang."""

import time
from collections.abc import Callable

DEADLINE_S = 30


def wait_until(goal: str, is_reached: Callable[[], object], deadline_s: int = DEADLINE_S) -> None:
    end = time.monotonic() + deadline_s
    while not is_reached():
        assert time.monotonic() < end, f"waited {deadline_s} s until {goal}"
        time.sleep(0.05)
