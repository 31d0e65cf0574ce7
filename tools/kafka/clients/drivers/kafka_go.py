"""segmentio/kafka-go, through the program in `go/kafkago`."""

import json

from drivers import program
from member import Member
from records import Record

PROGRAM = [str(program.BUILT / "bin/kafkago")]


def produce(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*PROGRAM, "produce", bootstrap, topic], json.dumps(records))


def consume(member: Member) -> None:
    command = [*PROGRAM, "consume", member.bootstrap, member.topic, member.group]
    program.follow_json([*command, "classic", member.isolation], member)
