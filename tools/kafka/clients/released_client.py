"""The `palisade` command of the last release, as a client that keeps working during an upgrade."""

import subprocess
import threading
from pathlib import Path
from typing import Self

from cluster import Cluster

COMMAND_TIMEOUT_S = 120


class ReleasedClient:
    """In each round, passes the round's number through a log, a transaction and a queue."""

    def __init__(self, binaries: Path, cluster: Cluster) -> None:
        self.rounds = 0
        self._program = binaries / "palisade"
        self._environment = cluster.environment
        self._error: Exception | None = None
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def run(self, command: str, stdin: str = "") -> str:
        """Returns the standard output of a command that must succeed."""
        words, separator, program = command.partition(" -- ")
        arguments = f"{words} --deadline 60s {separator} {program}".split()
        return subprocess.run(
            [self._program, *arguments],
            env=self._environment,
            input=stdin,
            stdout=subprocess.PIPE,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=True,
        ).stdout

    def __enter__(self) -> Self:
        for stream in "plain", "atomic", "jobs --kind queue":
            self.run(f"stream create {stream} --replicas 3")
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join()
        self.check()

    def check(self) -> None:
        """Raises the error of the command that has failed, if any."""
        if self._error:
            raise self._error

    def _run(self) -> None:
        try:
            while not self._stopping.wait(0.1):
                line = f"{self.rounds}\n"
                self.run("produce plain", line)
                self.run("produce atomic --transaction import", line)
                self.run("produce jobs", line)
                self.rounds += 1
        except Exception as error:  # noqa: BLE001 (`check` raises it in the test's thread)
            self._error = error
