"""Runs brokers and voters as processes on loopback. It signals only the processes it started."""

import json
import os
import random
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable
from pathlib import Path

from waiting import DEADLINE_S, wait_until

BINARIES = Path(os.environ.get("PALISADE_BIN", Path(__file__).parent / "../../../target/release"))
# These variables are settings, and must not reach the processes from outside.
ENVIRONMENT = {
    name: text for name, text in os.environ.items() if not name.startswith(("PALISADE_", "AWS_"))
}

# The ports are below the ephemeral range, so that no connection takes the port of a stopped
# process. Each pytest worker has ports of its own.
WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
PORTS = iter(random.sample(range(22000 + WORKER, 32000, WORKERS), 500))


def free_address() -> str:
    for port in PORTS:
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return f"127.0.0.1:{port}"
    raise RuntimeError("no port is free")


class Process:
    """A broker or a voter. A restart keeps its addresses and its data, and extends its log."""

    def __init__(self, directory: Path, name: str, program: Path, flags: str) -> None:
        self.data = directory / name
        self.log = directory / f"{name}.log"
        self.program = program
        self._flags = flags.split()
        self._flags += ["--name", name, "--data-dir", str(self.data)]
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self._log_position = log.tell()
            command = [str(self.program), *self._flags]
            self._child = subprocess.Popen(command, stdout=log, stderr=log, env=ENVIRONMENT)

    def wait_until_serving(self) -> None:
        def is_serving() -> bool:
            assert self._child.poll() is None, f"{self.data.name} has exited"
            return b"\nKafka broker " in b"\n" + self.log.read_bytes()[self._log_position :]

        wait_until(f"{self.data.name} serves", is_serving)

    def stop(self, how: signal.Signals) -> int:
        self._child.send_signal(how)
        return self._child.wait(DEADLINE_S)


class Cluster:
    """The processes of one cluster. `brokers` is keyed by the address of the Kafka port."""

    def __init__(self, directory: Path, binaries: Path = BINARIES) -> None:
        self._binaries = binaries
        self.brokers: dict[str, Process] = {}
        self.voters: list[Process] = []
        self._directory = directory
        self._admin_addresses: list[str] = []

    @property
    def bootstrap(self) -> str:
        return ",".join(self.brokers)

    @property
    def environment(self) -> dict[str, str]:
        admin = ",".join(f"http://{address}" for address in self._admin_addresses)
        return ENVIRONMENT | {"PALISADE_ADMIN": admin}

    def start_single_broker(self, flags: str = "") -> None:
        admin = free_address()
        self._admin_addresses.append(admin)
        self._start_brokers(1, f"--voters n1={free_address()} --voter-admin-listen {admin} {flags}")

    def start_three_brokers(self, more: Callable[[], str] = str) -> None:
        """`more` returns further flags for each broker."""
        addresses = {f"v{number}": free_address() for number in (1, 2, 3)}
        peers = ",".join(f"{name}={address}" for name, address in addresses.items())
        for name, address in addresses.items():
            admin = free_address()
            self._admin_addresses.append(admin)
            flags = f"sidecar run --peers {peers} --listen {address} --admin-listen {admin}"
            self.voters.append(Process(self._directory, name, self._binaries / "palisade", flags))
        self._start_brokers(3, f"--sidecars {','.join(addresses.values())}", more)

    def _start_brokers(self, count: int, voter_flags: str, more: Callable[[], str] = str) -> None:
        for number in range(1, count + 1):
            address = free_address()
            flags = f"run --listen {free_address()} --admin-listen {free_address()} {voter_flags}"
            flags += f" --kafka-listen {address} --shards 1 --unpinned {more()}"
            self.brokers[address] = Process(
                self._directory, f"n{number}", self._binaries / "palisade-kafka", flags
            )
        for broker in self.brokers.values():
            broker.wait_until_serving()

    def palisade(self, *arguments: str, stdin: str = "", check: bool = True) -> str:
        """Runs the `palisade` command against this cluster, and returns its standard output."""
        return subprocess.run(
            [BINARIES / "palisade", *arguments],
            env=self.environment,
            input=stdin,
            stdout=subprocess.PIPE,
            text=True,
            timeout=DEADLINE_S,
            check=check,
        ).stdout

    def stored_offsets(self, stream: str) -> list[int]:
        """Returns the offsets that still have a record, in all partitions."""
        lines = self.palisade("consume", stream, "--json").splitlines()
        return sorted(json.loads(line)["offset"] for line in lines)

    def lose_majority(self) -> None:
        for voter in self.voters[1:]:
            voter.stop(signal.SIGKILL)
        wait_until("the majority is lost", lambda: not self.has_majority())

    def recover_majority(self) -> None:
        """Makes the voter that `lose_majority` has left the only one."""
        survivor = self.voters[0]
        survivor.stop(signal.SIGTERM)
        data = f"--data-dir={survivor.data}"
        plan = json.loads(self.palisade("recover", "plan", data, "--json"))["id"]
        self.palisade("recover", "apply", data, "--plan", plan)
        survivor.start()
        wait_until("the majority is held", self.has_majority)

    def has_majority(self) -> bool:
        status = json.loads(self.palisade("status", "--json", check=False) or "{}")
        return "majority" in status and status["majority"]["held"]

    def print_logs(self) -> None:
        for log in sorted(self._directory.glob("*.log")):
            print(f"--- the end of {log}", *log.read_text().splitlines()[-60:], sep="\n")

    def close(self) -> None:
        """Kills the processes and deletes their data. The logs stay."""
        for process in [*self.brokers.values(), *self.voters]:
            process.stop(signal.SIGKILL)
            shutil.rmtree(process.data, ignore_errors=True)
