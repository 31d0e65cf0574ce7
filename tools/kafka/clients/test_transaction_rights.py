"""A transactional id belongs to its first user, and a transaction gives no further rights."""

from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer, TopicPartition

from cluster import Cluster
from drivers import confluent
from records import Record
from waiting import DEADLINE_S

USERS = {
    "shop": "--produce orders --consume orders",
    "rival": "--produce orders",
    "reader": "--consume orders",
    "root": "--administer",
}
RECORD = Record(0, 0, None, "order")


def start_secured(cluster: Cluster, directory: Path) -> None:
    """Starts a broker with the topics `orders` and `other`, and saves the users' tokens."""
    cluster.palisade("cert", "init", "--dir", str(directory))
    cluster.palisade(*f"cert issue --member n1 --dir {directory} --host 127.0.0.1".split())
    tls = f"--tls-ca {directory}/ca.pem --tls-cert {directory}/n1.pem --tls-key {directory}/n1.key"
    cluster.start_single_broker(tls)
    commands = [f"user create {n} {r} --save-token {directory}/{n}.token" for n, r in USERS.items()]
    for command in *commands, "stream create orders", "stream create other":
        cluster.palisade(*command.split(), *tls.split())


def refusal_of(call: Callable[[], object]) -> int:
    with pytest.raises(KafkaException) as refusal:
        call()
    return refusal.value.args[0].code()


@pytest.mark.timeout(300)
def test_only_its_first_user_or_an_administrator_takes_an_id(
    unstarted: Cluster, tmp_path: Path
) -> None:
    def login(user: str) -> dict[str, str]:
        return {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": f"{tmp_path}/ca.pem",
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": user,
            "sasl.password": (tmp_path / f"{user}.token").read_text().strip(),
        }

    def start(user: str, name: str) -> Producer:
        return confluent.open_transactional(unstarted.bootstrap, name, login(user))

    def store(producer: Producer, topic: str) -> None:
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, 1)], group, DEADLINE_S)

    start_secured(unstarted, tmp_path)
    with confluent.open_consumer(unstarted.bootstrap, "g", login("shop")) as consumer:
        group = consumer.consumer_group_metadata()
    denied = KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    shop = start("shop", "billing")
    confluent.begin(shop, "orders", [RECORD])

    assert refusal_of(lambda: start("rival", "billing")) == denied
    assert refusal_of(lambda: start("reader", "unused")) == denied
    store(shop, "orders")
    shop.commit_transaction(DEADLINE_S)

    shop.begin_transaction()
    assert refusal_of(lambda: store(shop, "other")) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    shop.abort_transaction(DEADLINE_S)
    rival = start("rival", "own")
    rival.begin_transaction()
    assert refusal_of(lambda: store(rival, "orders")) == KafkaError.GROUP_AUTHORIZATION_FAILED

    confluent.begin(shop, "orders", [RECORD])
    start("root", "billing")
    assert refusal_of(lambda: shop.commit_transaction(DEADLINE_S)) == KafkaError._FENCED
    assert refusal_of(lambda: start("rival", "billing")) == denied
    start("shop", "billing")
