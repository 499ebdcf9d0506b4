import os
from collections.abc import Iterator

import pytest

from ottla import Cluster


def pytest_configure(config: pytest.Config) -> None:
    if not hasattr(config, "workerinput"):  # the workers of pytest-xdist inherit the variable
        cluster = Cluster(brokers=3, topics={"orders": 1})
        config.add_cleanup(cluster.close)
        os.environ["OTTLA_URL"] = cluster.lab_url


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    cluster = Cluster.attach(os.environ["OTTLA_URL"])
    yield cluster
    cluster.fault("reset")
