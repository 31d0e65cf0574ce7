"""Runs the clients that are separate programs."""

import json
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

from member import Member
from records import Record
from waiting import DEADLINE_S, JVM_START_S, starting_jvms

# `.ci/kafka-clients` puts the Java and Go programs here.
BUILT = (Path(__file__).parent / "../../../../target/kafka-clients").resolve()


def run(command: list[str], stdin: str = "") -> str:
    timeout = DEADLINE_S + (JVM_START_S if "java" in command else 0)
    return subprocess.check_output(command, input=stdin, encoding="utf-8", timeout=timeout)


def follow(command: list[str], member: Member, on_line: Callable[[str], None]) -> None:
    """Passes on each line of both outputs, and sends SIGTERM when the member is stopping."""
    child = subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8"
    )
    if "java" in command:
        starting_jvms.add(child.pid)

    def read() -> None:
        for line in child.stdout or ():
            starting_jvms.discard(child.pid)
            print(f"{command[0]} {child.pid}: {line[:300].rstrip()}", file=sys.stderr)
            on_line(line)

    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    try:
        member.stopping.wait()
        child.terminate()
        # The member waits longer, so that a program that hangs is killed before the test ends.
        assert child.wait(DEADLINE_S - 5) == 0, f"{command[0]} exited with {child.returncode}"
    finally:
        child.kill()
        reader.join()
        starting_jvms.discard(child.pid)


def follow_json(command: list[str], member: Member) -> None:
    """Follows a program that prints `record` or `assigned`, and then JSON."""

    def on_line(line: str) -> None:
        kind, _, rest = line.partition(" ")
        if kind == "record":
            partition, offset, key, value, headers = json.loads(rest)
            member.records.append(Record(partition, offset, key, value, tuple(map(tuple, headers))))
        elif kind == "assigned":
            member.note_assignment(json.loads(rest))

    follow(command, member, on_line)
