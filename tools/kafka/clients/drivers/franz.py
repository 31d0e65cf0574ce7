"""franz-go, through the program in `go/franz`."""

import json

from drivers import program
from member import Member
from records import Record

PROGRAM = [str(program.BUILT / "bin/franz")]


def produce(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*PROGRAM, "produce", bootstrap, topic], json.dumps(records))


def consume(member: Member, settings: dict[str, str] | None = None) -> None:
    protocol = settings["group.protocol"] if settings else "classic"
    command = [*PROGRAM, "consume", member.bootstrap, member.topic, member.group]
    program.follow_json([*command, protocol, member.isolation], member)
