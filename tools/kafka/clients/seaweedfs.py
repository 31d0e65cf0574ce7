"""Runs SeaweedFS as an S3 server on loopback."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster import free_address
from waiting import DEADLINE_S, wait_until

BUCKET, KEY, SECRET = "bucket", "test-key", "test-secret"


@contextmanager
def seaweedfs(directory: Path) -> Iterator[dict[str, str]]:
    """Yields the variables with which a client reaches `BUCKET`."""
    keys = [{"accessKey": KEY, "secretKey": SECRET}]
    users = {"identities": [{"name": "test", "credentials": keys, "actions": ["Admin"]}]}
    (directory / "s3.json").write_text(json.dumps(users))
    ports = {
        f"{server}.{port}": free_address().split(":")[1]
        for server in ("master", "volume", "filer", "s3")
        for port in ("port", "port.grpc")
    }
    flags = "-dir=. -ip=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64"
    flags += " -volume.max=32 -volume.minFreeSpace=0 -s3 -s3.config=s3.json -s3.port.iceberg=0"
    command = [
        "weed",
        "-logtostderr",
        "server",
        *flags.split(),
        *(f"-{name}={port}" for name, port in ports.items()),
    ]
    endpoint = f"http://127.0.0.1:{ports['s3.port']}"

    def put(path: str) -> bool:
        curl = f"curl -sf -m 20 -X PUT --aws-sigv4 aws:amz:us-east-1:s3 -u {KEY}:{SECRET}"
        return subprocess.call([*curl.split(), f"{endpoint}/{path}"]) == 0

    with (directory / "weed.log").open("w") as log:
        child = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)
    try:
        wait_until("the bucket exists", lambda: put(BUCKET), 2 * DEADLINE_S)
        yield {
            "AWS_ENDPOINT_URL": endpoint,
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
        }
    finally:
        child.kill()
        child.wait()
