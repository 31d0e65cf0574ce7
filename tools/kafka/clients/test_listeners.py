"""Several listeners, each with its own advertised address and certificate."""

import json
import subprocess
from pathlib import Path

import pytest

from cluster import BINARIES, ENVIRONMENT, Cluster, free_address
from drivers import confluent, program
from member import Member
from records import numbered
from waiting import wait_until


def advertised(address: str, *flags: str) -> set[str]:
    metadata = json.loads(program.run(["kcat", "-b", address, "-L", "-J", "-m", "20", *flags]))
    return {broker["name"] for broker in metadata["brokers"]}


def test_client_stays_on_the_listener_through_which_it_has_come(unstarted: Cluster) -> None:
    addresses = [free_address() for _ in range(3)]
    flags = (f"--kafka-listener outside={each},advertise=localhost" for each in addresses)
    unstarted.start_three_brokers(lambda: next(flags))
    outside, admin = addresses[0], confluent.open_admin(addresses[0])

    confluent.create_topic(outside, "t", 4)
    confluent.produce(outside, "t", numbered(range(2)))

    with Member(confluent.consume, outside, "t") as member:
        assert member.wait_for_records(8) == numbered(range(2))
    assert confluent.result(admin.describe_consumer_groups(["t"])).coordinator.host == "localhost"
    assert advertised(outside) == {each.replace("127.0.0.1", "localhost") for each in addresses}
    assert advertised(unstarted.bootstrap) == set(unstarted.brokers)


def test_doctor_names_the_broker_that_lacks_a_listener(unstarted: Cluster) -> None:
    flags = ["", "--kafka-listener OUT=127.0.0.1:0", "--kafka-listener out=127.0.0.1:0"]

    unstarted.start_three_brokers(flags.pop)

    finding = "n3 lacks the Kafka listener out"
    wait_until(finding, lambda: finding in unstarted.palisade("doctor", "--json", check=False))


def test_listener_presents_a_certificate_of_another_authority(
    unstarted: Cluster, tmp_path: Path
) -> None:
    def tls(authority: str) -> list[str]:
        return ["-X", "security.protocol=ssl", "-X", f"ssl.ca.location={tmp_path}/{authority}.pem"]

    own, public, outside = tmp_path / "n1", tmp_path / "public", free_address()
    unstarted.palisade("cert", "init", "--dir", str(tmp_path))
    unstarted.palisade(
        "cert", "issue", "--member", "n1", "--dir", str(tmp_path), "--host", "127.0.0.1"
    )
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=public"
    request += f" -addext subjectAltName=IP:127.0.0.1 -out {public}.pem -keyout {public}.key"
    program.run(request.split())

    unstarted.start_single_broker(
        f"--tls-ca {tmp_path}/ca.pem --tls-cert {own}.pem --tls-key {own}.key --allow-anonymous "
        f"--kafka-listener outside={outside},cert={public}.pem,key={public}.key"
    )

    assert advertised(outside, *tls("public")) == {outside}
    assert advertised(unstarted.bootstrap, *tls("ca")) == {unstarted.bootstrap}


@pytest.mark.parametrize(
    ("flag", "advice"),
    [
        ("offsets-retention=10080", "write a number and"),
        ("session-timeout=45000", "write a number and"),
        ("listener=127.0.0.1:0", "NAME=IP:PORT"),
        ("listener=a=127.0.0.1:0;a=127.0.0.1:0", "repeated"),
        ("listener=a=127.0.0.1:0,cert=x", "go together"),
        ("listener=a=127.0.0.1:0,cert=x,key=y", "--tls-ca"),
    ],
)
def test_bad_flag_is_a_usage_error(flag: str, advice: str) -> None:
    command = [str(BINARIES / "palisade-kafka"), "run", f"--kafka-{flag}"]

    run = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False)

    assert run.returncode == 2 and advice in run.stderr, run.stderr
