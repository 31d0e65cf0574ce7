"""kafkajs, through the script `kafkajs_commands.js`."""

import json
from pathlib import Path

from drivers import program
from member import Member
from records import Record

SCRIPT = ["node", str(Path(__file__).with_name("kafkajs_commands.js"))]


def produce(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*SCRIPT, "produce", bootstrap, topic], json.dumps(records))


def transact(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*SCRIPT, "transact", bootstrap, topic], json.dumps(records))


def fence(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*SCRIPT, "fence", bootstrap, topic], json.dumps(records))


def consume(member: Member) -> None:
    command = [*SCRIPT, "consume", member.bootstrap, member.topic, member.group]
    program.follow_json(command, member)
