"""The fixtures. They always print the logs, and pytest shows that output if the test failed."""

import uuid
from collections.abc import Iterator

import pytest

from cluster import Cluster
from drivers import confluent


@pytest.fixture(scope="session")
def shared_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path_factory.mktemp("single"))
    try:
        cluster.start_single_broker()
        yield cluster
    finally:
        cluster.close()
        cluster.print_logs()


@pytest.fixture
def broker(shared_broker: Cluster) -> Iterator[Cluster]:
    """A single broker, shared by the tests of one worker."""
    yield shared_broker
    shared_broker.print_logs()


@pytest.fixture
def unstarted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster that the test starts with its own flags."""
    cluster = Cluster(tmp_path_factory.mktemp("cluster"))
    yield cluster
    cluster.close()
    cluster.print_logs()


@pytest.fixture
def cluster(unstarted: Cluster) -> Cluster:
    """Three brokers and three separate voters."""
    unstarted.start_three_brokers()
    return unstarted


@pytest.fixture
def name() -> str:
    """An unused name. A test gives it to both its topic and its group."""
    return f"test-{uuid.uuid4().hex[:12]}"


@pytest.fixture
def topic(broker: Cluster, name: str) -> str:
    """An empty topic with four partitions."""
    confluent.create_topic(broker.bootstrap, name, partitions=4)
    return name


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Starts the longest tests first, so that the other tests run beside them."""
    longest = (
        "test_exactly_once.py",
        "test_failover.py",
        "test_streams.py",
        "test_connect.py",
        "test_backup.py",
        "test_migration.py",
    )
    items.sort(key=lambda item: item.path.name not in longest)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Prints the measurements of the tests that passed."""
    for report in terminalreporter.getreports("passed"):
        for label, value in report.user_properties:
            terminalreporter.write_line(f"{label}: {value}")
