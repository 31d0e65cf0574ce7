"""kcat."""

import json
import re
from itertools import groupby

from drivers import program
from member import Member
from records import Record


def produce(
    bootstrap: str, topic: str, records: list[Record], settings: dict[str, str] | None = None
) -> None:
    # One run has one partition and one set of headers. With -Z, an empty key or value is null.
    for (partition, headers), batch in groupby(records, lambda r: (r.partition, r.headers)):
        command = ["kcat", "-b", bootstrap, "-P", "-t", topic, "-p", str(partition), "-K|", "-Z"]
        command += [f"-H{name}={value}" for name, value in headers]
        command += [f"-X{name}={value}" for name, value in (settings or {}).items()]
        program.run(command, "".join(f"{r.key or ''}|{r.value or ''}\n" for r in batch))


def consume(member: Member) -> None:
    def on_line(line: str) -> None:
        if line.startswith("{"):
            m = json.loads(line)
            flat = m.get("headers", [])
            pairs = tuple(zip(flat[::2], flat[1::2], strict=True))
            record = Record(m["partition"], m["offset"], m["key"], m["payload"], pairs)
            member.records.append(record)
        elif "): assigned: " in line:
            member.note_assignment(map(int, re.findall(r"\[(\d+)\]", line)))
        elif "): revoked: " in line:
            member.note_assignment([])

    command = ["kcat", "-b", member.bootstrap, "-J", "-u", "-Xauto.offset.reset=earliest"]
    program.follow([*command, "-G", member.group, member.topic], member, on_line)
