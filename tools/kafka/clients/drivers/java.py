"""Kafka's Java client, through `Commands.java`."""

import json

from drivers import program
from member import Member
from records import Record

JAVA = ["env", f"LD_PRELOAD={program.BUILT}/steady_clock.so"]
JAVA += ["java", "-cp", f"{program.BUILT}/jars/*:{program.BUILT}/classes"]
JAVA += ["-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8"]
JAVA += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
# These flags halve the time that a short run takes.
BRIEF_JAVA = [*JAVA, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
PROGRAM = [*BRIEF_JAVA, "Commands"]


def produce(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*PROGRAM, "produce", bootstrap, topic], json.dumps(records))


def transact(bootstrap: str, topic: str, records: list[Record]) -> None:
    program.run([*PROGRAM, "transact", bootstrap, topic], json.dumps(records))


def consume(member: Member, settings: dict[str, str] | None = None) -> None:
    protocol = settings["group.protocol"] if settings else "classic"
    command = [*PROGRAM, "consume", member.bootstrap, member.topic, member.group]
    program.follow_json([*command, protocol, member.isolation], member)


def count(member: Member) -> None:
    """Keeps producing. The member's records are those that were acknowledged."""
    program.follow_json([*PROGRAM, "count", member.bootstrap, member.topic], member)


def follow(member: Member) -> None:
    """Reads with `auto.offset.reset=none`. A truncation takes the member's partition away."""
    program.follow_json([*PROGRAM, "follow", member.bootstrap, member.topic], member)


def count_words(member: Member, settings: dict[str, object]) -> None:
    """Runs Kafka Streams. The member's records are the new counts."""
    pairs = [f"{name}={value}" for name, value in settings.items()]
    program.follow_json([*BRIEF_JAVA, "WordCount", member.bootstrap, member.topic, *pairs], member)
