"""Waits for conditions. A deadline only ends a test that would otherwise hang."""

import time
from collections.abc import Callable

DEADLINE_S = 30
# A JVM needs seconds of CPU time to start, and other tests can leave it a tenth of a core.
JVM_START_S = 90

# The ids of this worker's JVMs that have printed nothing yet.
starting_jvms: set[int] = set()


def wait_until(goal: str, is_reached: Callable[[], object], deadline_s: int = DEADLINE_S) -> None:
    """The deadline counts from the moment at which all JVMs have started."""
    began = time.monotonic()
    end = began + deadline_s
    while not is_reached():
        now = time.monotonic()
        if starting_jvms and now < began + JVM_START_S:
            end = now + deadline_s
        assert now < end, f"waited {now - began:.0f} s until {goal}"
        time.sleep(0.05)
