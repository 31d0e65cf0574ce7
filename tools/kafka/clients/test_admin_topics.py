"""Each client takes a topic from creation to deletion, and sees every change at once."""

import asyncio
import json
from contextlib import closing

import aiokafka.admin
import confluent_kafka.admin
import kafka.admin
import pytest
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.cimpl import NewPartitions

from cluster import Cluster
from drivers import aio_kafka, confluent, kafkajs, program
from drivers.confluent import result
from records import numbered
from waiting import DEADLINE_S

RECORDS = numbered(range(5), [0])
ONE_HOUR = {"retention.ms": "3600000"}
TWO_HOURS = {"retention.ms": "7200000"}


def test_confluent_kafka_administers_a_topic(broker: Cluster, name: str) -> None:
    api = confluent_kafka.admin
    admin = confluent.open_admin(broker.bootstrap)

    def describe() -> tuple[int, str]:
        configs = result(admin.describe_configs([api.ConfigResource("topic", name)]))
        partitions = admin.list_topics(name, DEADLINE_S).topics[name].partitions
        return len(partitions), configs["retention.ms"].value

    confluent.create_topic(broker.bootstrap, name, 2, config=ONE_HOUR)
    assert describe() == (2, "3600000")

    result(admin.create_partitions([NewPartitions(name, 3)]))
    entry = api.ConfigEntry(
        "retention.ms", "7200000", incremental_operation=api.AlterConfigOpType.SET
    )
    change = api.ConfigResource("topic", name, incremental_configs=[entry])
    result(admin.incremental_alter_configs([change]))
    assert describe() == (3, "7200000")

    confluent.produce(broker.bootstrap, name, RECORDS)
    assert result(admin.delete_records([TopicPartition(name, 0, 3)])).low_watermark == 3
    assert confluent.read_log(broker.bootstrap, name) == RECORDS[3:]

    result(admin.delete_topics([name]))
    assert name not in admin.list_topics(timeout=DEADLINE_S).topics


def test_kafka_python_administers_a_topic(broker: Cluster, name: str) -> None:
    def describe() -> tuple[int, str]:
        configs = admin.describe_configs([kafka.admin.ConfigResource("topic", name)])
        partitions = admin.describe_topics([name])[0]["partitions"]
        return len(partitions), configs["topic"][name]["retention.ms"]["value"]

    with closing(kafka.KafkaAdminClient(bootstrap_servers=broker.bootstrap)) as admin:
        options = {"num_partitions": 2, "replication_factor": 1, "configs": ONE_HOUR}
        admin.create_topics({name: options})
        assert describe() == (2, "3600000")

        admin.create_partitions({name: 3})
        change = kafka.admin.ConfigResource("topic", name, dict(TWO_HOURS))
        assert admin.alter_configs([change]) == {"topic": {name: "OK"}}
        assert describe() == (3, "7200000")

        confluent.produce(broker.bootstrap, name, RECORDS)
        admin.delete_records({kafka.TopicPartition(name, 0): 3})
        assert confluent.read_log(broker.bootstrap, name) == RECORDS[3:]

        admin.delete_topics([name])
        assert name not in admin.list_topics()


def test_aiokafka_administers_a_topic(broker: Cluster, name: str) -> None:
    api = aiokafka.admin

    async def describe(admin: aiokafka.admin.AIOKafkaAdminClient) -> tuple[int, str]:
        (answer,) = await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, name)])
        configs = {entry[0]: entry[1] for entry in answer.resources[0][4]}
        return len((await admin.describe_topics([name]))[0]["partitions"]), configs["retention.ms"]

    async def run() -> None:
        async with aio_kafka.open_admin(broker.bootstrap) as admin:
            await admin.create_topics([api.NewTopic(name, 2, 1, topic_configs=ONE_HOUR)])
            assert await describe(admin) == (2, "3600000")

            await admin.create_partitions({name: api.NewPartitions(3)})
            await admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, name, TWO_HOURS)])
            assert await describe(admin) == (3, "7200000")

            confluent.produce(broker.bootstrap, name, RECORDS)
            await admin.delete_records({aiokafka.TopicPartition(name, 0): api.RecordsToDelete(3)})
            assert confluent.read_log(broker.bootstrap, name) == RECORDS[3:]

            await admin.delete_topics([name])
            assert name not in await admin.list_topics()

    asyncio.run(run())


def test_kafkajs_administers_a_topic(broker: Cluster, name: str) -> None:
    program.run([*kafkajs.SCRIPT, "administer-topic", broker.bootstrap, name], json.dumps(RECORDS))


def test_kcat_lists_the_broker_and_a_topic(broker: Cluster, topic: str) -> None:
    listing = json.loads(program.run(["kcat", "-b", broker.bootstrap, "-L", "-J"]))

    (listed,) = listing["brokers"]
    assert listed["name"] == broker.bootstrap
    (partitions,) = (each["partitions"] for each in listing["topics"] if each["topic"] == topic)
    assert [each["leader"] for each in partitions] == [listed["id"]] * 4


def test_unknown_cleanup_policy_is_refused(broker: Cluster, name: str) -> None:
    with pytest.raises(KafkaException) as refusal:
        confluent.create_topic(broker.bootstrap, name, config={"cleanup.policy": "shred"})

    assert refusal.value.args[0].code() == KafkaError.INVALID_CONFIG
